/* The leader's decisions, pure: events about the model, the membership and time lead to commands to propose and hosts
 * to fence. It runs only on the leader of a NORMAL epoch. A new leader starts with a new manager, because the model
 * contains everything it needs. Every command has the epoch and a reason. */
#pragma once

#include <stdint.h>

#include "clusterd/core/manager/planner.h"
#include "clusterd/core/model/model.h"
#include "lib/base/time_zone.h"

struct manager;
struct sched_plan;

enum manager_event_type {
	MANAGER_EVENT_MODEL,   /* a command changed the model */
	MANAGER_EVENT_MEMBERS, /* the node ids in the quorate view, synced or not, and the workers that they hear */
	MANAGER_EVENT_FENCED,  /* a fence run has a result */
	MANAGER_EVENT_TICK,    /* at least once a second */
	MANAGER_EVENT_REFUSED, /* a proposed command was refused or dropped: decide again */
	MANAGER_EVENT_LOADS,   /* the hosts' loads. Without them nothing is balanced */
};
/* A host that is alive outside of the ring. Nothing is decided about it until then (monotonic; lib/base/deadlines.h).
 */
struct manager_returning {
	uint32_t node_id;
	uint64_t until_ms;
	bool split; /* its corosync is cut off or hangs; otherwise it has ended */
};
struct manager_event {
	enum manager_event_type type;
	uint64_t now_ms;    /* monotonic */
	uint64_t wall_ms;   /* as in this host's commands */
	utc_offset_fn zone; /* the cluster's time zone */
	uint64_t epoch;	    /* in which this node is the leader */
	/* Until then this host could not have heard a missing one, so every grace time begins anew (monotonic). */
	uint64_t deaf_ms;
	/* Which workers are present is not known yet, so no host is chosen for anything in this step. */
	bool awaits_rosters;
	union {
		/* nodes: whose corosync is in the ring, even if clusterd does not run there (none: the members), and
		 * the workers that are heard or awaited. */
		struct {
			const uint32_t *members;
			size_t n_members;
			const uint32_t *synced;
			size_t n_synced;
			const uint32_t *nodes;
			size_t n_nodes;
			const uint32_t *answering; /* the workers whose clusterd or agent answers */
			size_t n_answering;
			/* Until then hosts that have not been seen since the quorum formed are not lost, and not
			 * switched off because they may be booting (monotonic; 0: do not wait). */
			uint64_t patience_until_ms, boot_until_ms;
			uint64_t formed_ms; /* when the quorum formed after a time without one; 0: with this epoch */
			const uint32_t *seen;
			size_t n_seen;
			const struct manager_returning *returning;
			size_t n_returning;
		} members;
		/* rc 0: text is the confirmation, and confirmed_by its kind. Otherwise text is the error. A query has
		 * -EBUSY if `level` (counted from 1) reports the host as on, or -EINPROGRESS if other levels have yet
		 * to answer. */
		struct {
			const char *host;
			int rc;
			const char *text;
			Gantry__FenceMethod confirmed_by;
			uint32_t level;
		} fenced;
		struct planner_loads loads;
	} u;
};

/* A run of a host's fence devices ends with MANAGER_EVENT_FENCED, unless it is cancelled. */
enum manager_action_type {
	MANAGER_ACTION_PROPOSE,
	MANAGER_ACTION_FENCE,
	MANAGER_ACTION_FENCE_QUERY, /* only ask whether the host is off */
	MANAGER_ACTION_FENCE_CANCEL,
	MANAGER_ACTION_SWITCH_ON,
};
struct manager_action {
	enum manager_action_type type;
	const char *reason;		/* for users, in the event history */
	const Gantry__Command *command; /* PROPOSE: complete except for proposer and time_ms */
	const char *host;		/* of the others */
	uint32_t level;			/* FENCE: the first level that has answered, counted from 1; 0: none */
	bool by_time;			/* FENCE: a confirmation by timeout would count */
};

struct manager *manager_new(void);
void manager_free(struct manager *mgr);
/* Returns whether one of these hosts is being switched off. */
bool manager_is_switching_off_any(const struct manager *mgr, const uint32_t *node_ids, size_t n);
/* A new manager takes over the fence runs of the one (NULL: none) that has led the epoch before on the same node. */
void manager_inherit_fencing(struct manager *mgr, struct manager *former);
/* Processes one event. Actions are valid until the next step. There is at most one outstanding proposal per domain and
 * host. */
void manager_step(struct manager *mgr, const struct model *m, const struct manager_event *event,
		  const struct manager_action **ret, size_t *ret_n);
/* Returns when (monotonic) to repeat a MANAGER_EVENT_MODEL whose decisions the manager has postponed, or UINT64_MAX. */
uint64_t manager_next_deadline_ms(const struct manager *mgr);
/* Returns whether what the manager keeps between its steps is what it would derive from the model now. For tests. */
bool manager_cache_is_valid(struct manager *mgr, const struct model *m);
/* Lists the steps with which a drain of the host would move or stop each of its domains now. blocked: the domains that
 * cannot move, and why. */
void manager_drain_predict(const struct model *m, struct planner *planner, const struct planner_loads *loads,
			   const Gantry__Host *h, Gantry__CtlPlanned *planned);
/* Lists what the host's present mode means for its domains. */
void manager_predict_host_mode_change(const struct model *m, struct planner *planner, const struct planner_loads *loads,
				      const Gantry__Host *h, Gantry__CtlPlanned *planned);
/* Plans the moves that the cluster's balancing policy requires now. plan: must be empty. Returns 0 or -ENOMEM. */
int manager_balance_plan(const struct model *m, struct planner *planner, struct sched_plan *plan);
/* Returns why nobody may start moves for balancing now, for users, or NULL. */
const char *manager_balance_blocker(const struct model *m);
/* Returns why the leader does not balance now, for users, or NULL. */
const char *manager_balance_wait_reason(const struct model *m, const struct planner_loads *loads);
/* Returns whether all domains could move away from each host of a rolling maintenance in its turn. ret_stays: the
 * domains that cannot, and why; a roll that may stop domains continues anyway. A dry run also lists the hosts that lack
 * steps. First fills in how many hosts are maintained at once. */
bool manager_precheck_rolling_maint(const struct model *m, Gantry__CmdRollStart *c, struct buf *ret_stays);
