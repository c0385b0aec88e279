/* Plans where the domains of drained hosts migrate. The leader, the dry runs and the checks of a roll all use this
 * plan, so they agree. Each domain gets the best host in turn. If that leaves some without one, the domains are packed
 * as in a failover. Pure. */
#pragma once

#include "clusterd/core/manager/planner.h"

struct drain_move {
	const Gantry__Domain *domain;
	const Gantry__Host *to; /* NULL: it cannot migrate */
	char *why;		/* this host, or none */
	bool begun;		/* the model has this migration already */
	bool follows;		/* a rule keeps it with the domain of the previous move */
};
struct drain_plan {
	struct drain_move *moves; /* without the domains that the drain stops in any case */
	size_t n_moves;
	size_t n_blocked; /* moves without a host */
	bool packed;	  /* other destinations would leave domains behind */
};

enum drain_plan_kind {
	DRAIN_PLAN_EXACT,
	DRAIN_PLAN_ANY_HOSTS, /* only who stays matters; in a huge cluster the destinations need not be the best ones */
};

/* Plans for these hosts, by position, with the options of their drains. A host without one gets the defaults. Busy
 * domains are judged as they will be after their tasks. The planner has the moves allocated afterwards. Owner of the
 * result: caller. */
struct drain_plan drain_plan_make(struct planner *planner, const struct model *m, const struct sched_hosts *hosts,
				  enum drain_plan_kind kind);
/* The same for one host. */
struct drain_plan drain_plan_make_for_host(struct planner *planner, const struct model *m, const Gantry__Host *h,
					   enum drain_plan_kind kind);
void drain_plan_clear(struct drain_plan *plan);

/* Returns whether the drain (NULL: one without options) tries to migrate the domain. */
bool drain_plan_migrates_domain(const struct model *m, const Gantry__HostDrain *drain, const Gantry__Domain *d);
/* Returns whether a drain waits for work on the domain, after which it still runs. */
bool drain_plan_is_domain_busy(const struct model *m, const Gantry__Domain *d);
/* Counts the failed moves of the domain in its host's drain to the destination; NULL: to any. */
unsigned drain_plan_count_failures(const struct model *m, const Gantry__Domain *d, const char *destination);
/* Returns the host (NULL: the best one) if the domain and its group could move there; otherwise NULL and the reason.
 * once_idle: after the present work on the domain. */
const Gantry__Host *drain_plan_find_target(struct planner *planner, const struct model *m, const Gantry__Domain *d,
					   const char *host, bool once_idle, struct buf *ret_why);
