/* One member of the cluster, pure: the log, the model, this node's commands in progress, the leader's manager, the
 * goals and reports of this host's agent. It makes all decisions of clusterd; the daemon and the simulator (tests/sim)
 * only carry them out.
 *
 *   corosync, disk, clients, agent, fences, clock -> node_step(event) -> act(action), one by one
 *
 * Ownership: an action's pointers are valid during the call of act(). act() may call node_step() again; that event is
 * processed after the present one. The caller owns an event's pointers unless stated otherwise.
 *
 * A *worker* is a node without corosync and without a log (node_start_as_worker()). It gets the committed entries from
 * any member, applies them to a model of its own, and proposes through that member (docs/internals/workers.md).
 *
 * A member *steps out* (STOPPED) when it must not decide any more: its disk failed, its state differs from that of the
 * others, its program is too old, or it was removed. It leaves the group and its agent, whose domains continue, and
 * still answers queries. */
#pragma once

#include <stdint.h>

#include "clusterd/core/log/clog.h"
#include "clusterd/core/manager/planner.h"
#include "clusterd/core/member/proposals.h"
#include "clusterd/core/model/model.h"
#include "lib/base/err.h"
#include "lib/base/time_zone.h"

#define NODE_HOLD_MS 5000 /* a client's command waits this long for a sync to end */
#define NODE_TICK_MS 50	  /* NODE_EVENT_TICK arrives at least this often */
#define NODE_REJOIN_HINT                                                                                               \
	"to let it in again: 'clusterctl cluster join ADDRESS --replace --token ...' here, with ADDRESS and the "      \
	"token of 'clusterctl cluster token' on a host of the cluster"
/* Kinds of ClogSoft that the node handles itself; all others are NODE_ACTION_GOSSIP. */
#define NODE_GOSSIP_KIND_CHECKSUM 2
#define NODE_GOSSIP_KIND_COROSYNC_ENDED 3 /* about the sender; only over direct connections */
/* Only over direct connections (node_ring.c). One byte: node__tiebreak_may_peer_defer(). */
#define NODE_GOSSIP_KIND_SPLIT_HEARTBEAT 4
#define NODE_GOSSIP_KIND_ROSTER 16
/* A NODE_ACTION_GOSSIP without data, on a member: this worker has begun to listen, and needs the gossip that it missed.
 */
#define NODE_GOSSIP_KIND_LISTENS 17
#define NODE_LISTEN_MS 60000

struct node;

enum node_event_type {
	NODE_EVENT_TICK,
	NODE_EVENT_CONNECTED,	 /* this node has joined the corosync group */
	NODE_EVENT_DISCONNECTED, /* corosync has ended; text: the reason */
	NODE_EVENT_VIEW,	 /* a new configuration of the group */
	NODE_EVENT_RING,	 /* node ids whose corosync is in the ring, even if their clusterd does not run */
	NODE_EVENT_VOTEQUORUM, /* the quorum according to corosync; only a quorum device's vote counts (node_tiebreak.c)
				*/
	NODE_EVENT_MESSAGE,    /* from the group or over a direct connection */
	NODE_EVENT_LINK,       /* a direct connection to another member began or ended */
	NODE_EVENT_DISK_DONE,  /* for NODE_ACTION_DISK, in order */
	NODE_EVENT_SNAPSHOT_DONE, /* for NODE_ACTION_SNAPSHOT */
	NODE_EVENT_PROPOSE,
	NODE_EVENT_GOSSIP,  /* gossip to send */
	NODE_EVENT_AGENT,   /* this host's agent has connected or disconnected */
	NODE_EVENT_REPORT,  /* from this host's agent */
	NODE_EVENT_FENCED,  /* a fence run has a result, as in MANAGER_EVENT_FENCED */
	NODE_EVENT_LOADS,   /* the loads of all hosts, every DEADLINE_LOADS_MS */
	NODE_EVENT_REPLY,   /* to NODE_ACTION_REQUEST, exactly one each, within 3 s */
	NODE_EVENT_RECOVER, /* an administrator gives hosts up, so that the others continue without a quorum */
	/* The connections between workers and members: at most one to each node. Messages keep their order. */
	NODE_EVENT_WORKER_LINK, /* one began or ended, or NODE_ACTION_WORKER_CONNECT failed */
	NODE_EVENT_WORKER_MESSAGE,
	NODE_EVENT_AGENT_PROBED, /* a result of NODE_ACTION_PROBE_AGENT; silence has none */
	NODE_EVENT_CONDITION,	 /* clusterd has observed that this host has a condition, or not */
	NODE_EVENT_LISTEN,	 /* a worker wants the other hosts' gossip for the next NODE_LISTEN_MS */
};

struct node_event {
	enum node_event_type type;
	uint64_t now_ms;    /* monotonic */
	uint64_t wall_ms;   /* for commands and users */
	utc_offset_fn zone; /* the cluster's time zone */
	union {
		/* message NULL or "": it does not have it. */
		struct {
			Gantry__ConditionType type;
			const char *message;
		} condition;
		/* ended: only the process; the host still runs. */
		struct {
			bool ended;
			const char *text;
		} disconnected;
		struct {
			uint64_t id;
			const uint32_t *members;
			size_t n_members;
		} view;
		/* ended: the node whose corosync has just left the ring in an orderly way, usually to restart. */
		struct {
			const uint32_t *nodes;
			size_t n;
			const uint32_t *ended;
			size_t n_ended;
		} ring;
		/* device: a quorum device is configured and votes for this side. */
		struct {
			bool known, quorate, device_configured, device_votes;
		} votequorum;
		struct {
			uint32_t sender;
			const uint8_t *data;
			size_t len;
			const Gantry__ClogMessage *read; /* see clog.h */
			bool direct;
		} message;
		struct {
			uint32_t node_id;
			bool up;
			bool closed; /* WORKER_LINK: the other side's process or kernel ended it, not a timeout */
		} link;
		struct {
			uint64_t serial;
			int rc;
			const char *text;
		} disk_done;
		struct {
			uint64_t index;
			int rc;
		} snapshot_done;
		/* command: owned by the caller; its header is filled in. cb: called exactly once, unless the node is
		 * freed before. patient: waits for a sync to end (clients); others get STATUS_RETRY immediately. */
		struct {
			Gantry__Command *command;
			bool patient;
			proposal_cb cb;
			void *data;
		} propose;
		/* to: only for this worker, as the gossip of `sender`; 0: this host's gossip, for all. */
		struct {
			uint32_t kind;
			const uint8_t *data;
			size_t len;
			uint32_t to, sender;
		} soft;
		/* keeps_domains: the agent has said so; false: the host's kernel has said that no agent runs. */
		struct {
			uint32_t node_id;
			const Gantry__AgentHello *reply; /* NULL: the host's kernel says that no agent runs */
		} probed;
		struct {
			bool connected;
		} agent;
		struct {
			Gantry__AgentReport *report;
		} report; /* ownership passes to the node */
		/* rc 0: text is the confirmation; otherwise the error. */
		struct {
			const char *host;
			int rc;
			const char *text;
			Gantry__FenceMethod confirmed_by;
			uint32_t level;
		} fenced;
		struct planner_loads loads;
		/* rc < 0: no answer. out: this host is no longer in the cluster; text: the reason, and how to
		 * rejoin. worker: it was demoted. members: those that the other host knows, if it is a worker. */
		struct {
			uint32_t node_id;
			int rc;
			bool out, worker;
			Gantry__Host *const *members;
			size_t n_members;
			const char *text;
		} reply;
		/* hosts must name every missing host. cb: called exactly once, unless the node is freed before. */
		struct {
			char *const *hosts;
			size_t n;
			proposal_cb cb;
			void *data;
		} recover;
	} u;
};

enum node_action_type {
	NODE_ACTION_SEND,     /* to the group, or to one member over the direct connection */
	NODE_ACTION_DISK,     /* one durable transaction; batches are done in order */
	NODE_ACTION_SNAPSHOT, /* store the model's state beside the log; older entries may then be removed */
	NODE_ACTION_FENCE,    /* run the host's fence devices, or only query them (check); at most one run per host */
	NODE_ACTION_FENCE_CANCEL, /* cancel the run for u.fence.host, or all if that is NULL */
	NODE_ACTION_REQUEST,	  /* ask another host's clusterd over TLS whether this host is still in the cluster
				     (node_is_host_expelled() there) */
	NODE_ACTION_EXPELLED,	 /* this host is out: record it on the disk, so that the next start calls node_stop() */
	NODE_ACTION_RANDOM,	 /* fill these bytes with random ones immediately */
	NODE_ACTION_GOALS,	 /* to the agent */
	NODE_ACTION_QUORUM,	 /* to the agent, every DEADLINE_HEARTBEAT_MS */
	NODE_ACTION_GOSSIP,	 /* gossip received */
	NODE_ACTION_APPLIED,	 /* a command was applied (for the audit log and the simulator's checkers) */
	NODE_ACTION_CHANGED,	 /* the model or the membership has changed */
	NODE_ACTION_STOPPED,	 /* leave the group and the agent until the process restarts */
	NODE_ACTION_LOG_MESSAGE, /* for the journal */
	NODE_ACTION_WORKER_CONNECT, /* a worker connects to the member u.connect. NODE_EVENT_WORKER_LINK follows */
	NODE_ACTION_WORKER_CLOSE,   /* end or give up the connection to u.send.to. No event follows */
	NODE_ACTION_WORKER_SEND,    /* u.send; nothing happens without a connection */
	NODE_ACTION_PROBE_AGENT,    /* greet the agent of another host, or of this one */
	/* This host has the other role now (once). Outside of this step: end the node, delete the log, and begin anew
	 * with node_start_as_worker() or node_start_as_member(). The node continues until then. A worker must first
	 * check that its promotion has not been taken back. */
	NODE_ACTION_ROLE,
};

enum node_level { NODE_ERROR, NODE_WARNING, NODE_NOTICE, NODE_INFO, NODE_DEBUG };

struct node_action {
	enum node_action_type type;
	union {
		struct {
			const uint8_t *data;
			size_t len;
			const char *reason;
			uint32_t to;   /* 0: to the group */
			bool may_wait; /* see struct clog_action */
		} send;
		const struct clog_disk_batch *disk;
		struct {
			uint64_t index, epoch;
			const uint8_t *data;
			size_t len;
			const uint32_t *voters;
			size_t n_voters;
		} snapshot;
		struct {
			const Gantry__Host *host;
			bool check;
			bool on;	/* switch the host on */
			uint32_t level; /* this and by_time: as in struct manager_action */
			bool by_time;
		} fence;
		struct {
			const Gantry__Host *host;
			const Gantry__CtlMembershipCheck *query;
		} request;
		struct {
			uint8_t *data;
			size_t len;
			bool *done; /* set to true */
		} random;
		const Gantry__Host *connect;
		struct {
			const Gantry__Host *host;
			const Gantry__AgentHello *hello; /* NULL: it only asks whether the agent keeps its domains */
		} probe;
		struct {
			bool worker;
		} role;
		const Gantry__AgentGoals *goals;
		struct {
			bool quorate;
			uint64_t epoch;
		} quorum;
		struct {
			uint32_t sender, kind;
			const uint8_t *data;
			size_t len;
		} soft;
		struct {
			uint64_t index, epoch;
			const uint8_t *command;
			size_t len;
			const Gantry__CommandResult *result;
			bool installed;
		} applied;
		struct {
			bool model, membership;
		} changed;
		struct {
			const char *why;
		} stopped;
		struct {
			enum node_level level;
			const char *text;
		} note;
	} u;
};

typedef void (*node_act_fn)(void *data, const struct node_action *action);

struct node_options {
	const char *host; /* own name, copied */
	node_act_fn act;
	void *data;
	uint64_t snapshot_every; /* applied commands between two snapshots; 0: LIMIT_STORE_SNAPSHOT_EVERY */
	uint64_t checksum_every; /* applied commands between two comparisons of the state; 0: LIMIT_CHECKSUM_EVERY */
	uint32_t max_level;	 /* the newest feature level of this program; 0: feature_level_newest_supported() */
};

struct node *node_new(const struct node_options *options);
void node_free(struct node *n); /* does not answer pending proposals */
/* Loads the model as of the snapshot on the disk. Call it before node_start_as_member(). Fails like
 * model_load_snapshot(). */
int node_load_model_snapshot(struct node *n, const uint8_t *snapshot, size_t len, struct err *err);
/* Starts the log. Takes ownership of disk->entries and disk->voters. forgetful: the log was lost and must not take part
 * in decisions before it has been copied from the others. */
void node_start_as_member(struct node *n, uint32_t node_id, struct clog_disk_state *disk, bool forgetful,
			  uint64_t now_ms);
/* Starts as a worker, instead of node_start_as_member(). members: node id, name and addresses of those that it tries
 * until it has the cluster's state; copied. It needs no disk, and ignores the events of corosync. */
void node_start_as_worker(struct node *n, uint32_t node_id, Gantry__Host *const *members, size_t n_members,
			  uint64_t now_ms);
void node_step(struct node *n, const struct node_event *event);
/* Steps out permanently, as after a fault. */
void node_stop(struct node *n, const char *why);
/* The same, because the cluster continues without this host. */
void node_stop_as_expelled(struct node *n, const char *why);

/* ---- queries */
const struct model *node_model(const struct node *n);
const char *node_own_host_name(const struct node *n);
uint32_t node_id(const struct node *n); /* 0: not started */
bool node_is_stopped(const struct node *n);
bool node_is_expelled(const struct node *n); /* after node_stop_as_expelled() */
/* Returns the faults of the state (model_check_invariants()), as of the start or the last snapshot; "": none. */
const char *node_invariant_violations(const struct node *n);
/* Returns whether the agent has the goals that follow from the model; true without an agent or quorum. For tests, as it
 * derives all goals again. */
bool node_agent_goals_are_current(const struct node *n);
/* The same for what the manager keeps between its steps; true unless this node leads. */
bool node_manager_cache_is_valid(const struct node *n);
bool node_has_replicated_log(const struct node *n);
bool node_is_worker(const struct node *n);
/* Returns the node id of the member that this worker follows; 0: none. */
uint32_t node_upstream_member(const struct node *n);
/* Returns the i-th member that this worker knows; NULL: there are no more, or this node is a member. */
const Gantry__Host *node_upstream_candidate_at(const struct node *n, size_t i);
/* Returns zeros (phase IDLE) before the start. A worker returns what its member last said, and NORMAL while it has a
 * lease. Workers are never among the members. */
void node_clog_status(const struct node *n, struct clog_status *ret);
/* Returns whether this node is in the quorum and has applied everything committed before this epoch, so that the
 * model's goals and owners are current. */
bool node_is_caught_up(const struct node *n);
/* Returns whether the node is current and a quorum has answered within the last seconds. The agent receives this. A
 * hanging corosync delivers nothing, and own messages alone do not count. */
bool node_is_quorate(const struct node *n);
/* Returns true if this host knows that the asking host is out of the cluster, and appends the reason to why. */
bool node_is_host_expelled(const struct node *n, const Gantry__CtlMembershipCheck *request, struct buf *why);
/* Returns true if this host knows that the asking host is a worker. */
bool node_is_host_demoted(const struct node *n, const Gantry__CtlMembershipCheck *request);
/* Returns the time up to which this host knows the cluster's state (wall clock, ms). */
uint64_t node_last_in_sync_ms(const struct node *n);
bool node_is_agent_reporting(const struct node *n);
const Gantry__AgentReport *node_last_agent_report(const struct node *n); /* NULL: none on this connection yet */
/* Returns whether the agent will end HA domains because this host has no quorum, and in how many ms. */
bool node_agent_will_self_fence(const struct node *n, uint64_t *ret_ms);
/* Returns the state for users: "normal", "no quorum: 1 of 3 voters is here (hostA); hostB, hostC are missing", ... */
const char *node_state_text(const struct node *n, struct buf *out);
/* Returns which hosts keep the cluster below a feature level: "hostB runs 1.0.0, hostC was never seen"; "": none. */
const char *node_list_hosts_below_level(const struct node *n, uint32_t level, struct buf *out);
