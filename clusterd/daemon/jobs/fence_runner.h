/* Runs fence devices for the leader: one run at a time for each host, with the devices from the model. They are
 * copied, because the model may change meanwhile. */
#pragma once

#include <uv.h>

#include "lib/base/err.h"
#include "proto/model.pb-c.h"

struct fence_runner;

enum fence_run_kind {
	FENCE_RUN_OFF,
	FENCE_RUN_CHECK, /* only checks: fails unless the host is already off */
	FENCE_RUN_ON,
};

/* rc 0: text is the confirmation, and confirmed_by is as in fence_cb (fencing/fence_agent.h). Otherwise text is the
 * error. Not called for cancelled runs. */
typedef void (*fence_runner_cb)(void *data, const char *host, int rc, Gantry__FenceMethod confirmed_by,
				const char *text);

struct fence_runner *fence_runner_new(uv_loop_t *loop, fence_runner_cb cb, void *data);
/* Always calls back later, even if the run cannot start (no device). Does nothing if the host already has a run. */
void fence_runner_start(struct fence_runner *fr, const Gantry__Host *host, enum fence_run_kind kind);
/* Cancels all runs as far as possible, because this node is no longer the leader. */
void fence_runner_cancel_all(struct fence_runner *fr);
/* Cancels all runs, and frees fr when the last one has ended. */
void fence_runner_free(struct fence_runner *fr);
