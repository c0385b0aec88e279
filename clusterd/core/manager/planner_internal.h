/* Shared by planner_snapshot.c, which makes the snapshot and keeps it up to date, and planner.c, which asks it. */
#pragma once

#include "clusterd/core/manager/planner.h"
#include "clusterd/core/model/model_internal.h"
#include "clusterd/core/sched/sched.h"

#define PLANNER_WHY_MAX 256

struct planner_host {
	char mode_why[PLANNER_WHY_MAX];
	uint64_t memory[SCHED_PAGES_KINDS]; /* promised but not in the model yet */
	uint32_t vcpus;
};

struct planner_promise {
	size_t domain;
	int host;
};

struct planner {
	const struct model *m;
	uint64_t layout; /* model_layout() */
	uint64_t wall_ms;
	struct sched_hosts absent;
	struct sched_hosts emptied; /* by the migrations of a drain */
	struct sched *sched;
	struct sched_cluster cluster;
	struct sched_host *hosts;     /* as in the model */
	struct planner_host *more;    /* of each of them */
	struct sched_domain *domains; /* as in the model */
	const Gantry__Domain *newcomer;
	struct sched_rule *rules; /* of the model, and one that is being checked */
	struct planner_promise *promises;
	size_t n_promises;
	struct planner_constraints *all_constraints; /* NULL: not needed yet */
	uint8_t *devices;			     /* planner_devices.h */
	/* of the current question */
	const Gantry__Domain *asked;
	const struct planner_request *request; /* NULL: none is open */
	struct sched_result *results;	       /* by host */
};

/* Unknown page sizes of a newer release count as ordinary pages. */
static inline enum sched_pages planner__pages(Gantry__HugePages pages)
{
	return (unsigned)pages < SCHED_PAGES_KINDS ? (enum sched_pages)pages : SCHED_PAGES_NORMAL;
}

static inline int planner__position(const struct model *m, const char *host)
{
	size_t i = model_empty(host) ? m->state->n_hosts : model_host_position(m, host);

	return i < m->state->n_hosts ? (int)i : SCHED_NOWHERE;
}

/* ---- planner_snapshot.c */
/* Returns a planner with one more rule, or NULL: none. */
struct planner *planner__new_with_rule(const struct model *m, const Gantry__PlacementRule *rule);
/* Opens or closes hosts that an administrator has cordoned. */
void planner__open_cordoned(struct planner *p, bool open);

/* ---- planner.c */
sched_constraint_fn planner__constraint;
