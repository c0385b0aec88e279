/* Plans the self-test of a cluster, and decides when its steps begin and how they have ended. Pure.
 * clusterd/core/model/cluster/model_selftest.h does their work. */
#pragma once

#include "clusterd/core/model/cluster/model_selftest.h"

/* What the leader's host knows about the present step besides the model. */
struct selftest_observation {
	uint64_t step_ms;  /* since it has seen the step get its present state */
	uint64_t quiet_ms; /* since then, or since its last proposal */
	/* Why the model has refused its last proposal for this step, or NULL; temporary: it may accept it later. */
	const char *refusal;
	bool temporary;
	/* QUERY_FENCE: the device's answer, "on" or "off", or why there is none; NULL: it has not answered yet. */
	const char *fence_status, *fence_error;
};

/* Returns the steps for the cluster as it is now. fence_host: "" for no failover. uuid: a new one. kernel: the path of
 * the guest on the hosts. The model refuses a plan that lacks a host for the start or the failover. Owner: caller. */
Gantry__Selftest *selftest_plan(const struct model *m, const char *fence_host, const char *uuid, const char *kernel);
/* Returns the fence device that the leader's host has to query now, or NULL. */
Gantry__FenceDevice *selftest_device_to_query(const struct model *m, const Gantry__Task *task);
/* Returns what to propose for the running self-test, without a token; or NULL if it has to wait. Owner: caller. */
Gantry__CmdSelftestAdvance *selftest_decide(const struct model *m, const Gantry__Task *task,
					    const struct selftest_observation *seen);
