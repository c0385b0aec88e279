/* Shared by the node*.c files:
 *   node.c             events in, the log's actions. Only this file steps the log
 *   node_state.c       what all others need: actions, that queue, queries
 *   node_send.c        messages between members and workers
 *   node_snapshot.c    applies entries and snapshots to the model, and takes snapshots
 *   node_propose.c     commands of this node and their answers
 *   node_schedule.c    questions to the planner before a command is proposed
 *   node_leader.c        the leader's tasks: the manager, new voters
 *   node_agent.c       goals and heartbeats for this host's agent, commands that its reports require
 *   node_checksum.c    compares the members' states
 *   node_tiebreak.c         exactly half of the voters are present
 *   node_heartbeats.c  what the voters have heard of the hosts that corosync has lost
 *   node_level.c       the feature level that all hosts support
 *   node_membership.c  whether this host is still in the cluster
 *   node_recover.c     most hosts are permanently lost
 *   node_worker.c      this node is a worker: its member and its lease
 *   node_serve.c       the workers that follow this member
 *   node_secrets.c     the secrets that a worker needs for its goals
 *   node_roster.c      what the members tell each other of their workers
 *   node_status_text.c the state for users */
#pragma once

#include "clusterd/core/manager/fence_sequence.h"
#include "clusterd/core/manager/manager.h"
#include "clusterd/core/member/node.h"
#include "clusterd/core/model/goals_sent.h"
#include "clusterd/core/model/model_commands.h"
#include "lib/base/limits.h"
#include "lib/base/mutant.h"
#include "lib/pb/pb.h"
#include "proto/worker.pb-c.h"

/* A copy of a log event that waits for its turn. */
struct node_queued {
	struct node_queued *next;
	struct clog_event event;
	struct buf bytes;
	uint32_t *ids;
};

struct node_heard {
	uint32_t node_id;
	uint64_t ms;
};

/* A command that was proposed for the agent's last report. It is not repeated while it is in progress or was just
 * refused. */
struct node_agent_request {
	struct node_agent_request *next;
	struct node *node;
	struct buf body;
	bool in_flight;
	uint64_t not_before_ms;
};

struct node_fenced {
	char host[LIMIT_NAME_CHARS + 1], text[256];
	int rc;
	Gantry__FenceMethod confirmed_by;
	uint32_t level;
	uint64_t ended_ms;
};

/* One boot of a host, in one of its incarnations. */
struct node_host_boot {
	uint32_t node_id;
	uint64_t incarnation, boot_hash;
};

struct node_lead {
	struct manager *manager; /* NULL: this node is not the leader */
	struct manager *former;	 /* of `epoch`, while its fence runs wait for the result of an election */
	uint64_t epoch;
	bool refused;
	bool cold;				    /* there was no quorum before, or this process has just started */
	uint64_t led_ms;			    /* when it last found that it leads */
	uint64_t listens_until_ms;		    /* see manager_event.awaits_rosters */
	bool members_known;			    /* the manager knows the current members */
	uint64_t formed_ms;			    /* when the quorum last formed after a cold time */
	struct node_host_boot boots[LIMIT_MEMBERS]; /* of its members that were online in the model then */
	size_t n_boots;
	bool rebooted;		      /* one of them had booted unnoticed, so the quorum was lost in a power failure */
	uint32_t seen[LIMIT_MEMBERS]; /* in the ring since the quorum formed */
	size_t n_seen;
	bool ring_seen;	 /* all hosts of the present ring are in `seen` */
	uint32_t adding; /* node id of the host that is getting or losing its vote; 0: none */
	uint64_t layout; /* model_layout_version() when the workers were last compared with the model */
	uint64_t add_not_before_ms, leaving_until_ms, raise_not_before_ms, due_ms;
	struct node_fenced *fenced; /* completed runs, for the manager */
	size_t n_fenced;
};

struct node_agent {
	bool connected, sent_quorate;
	bool runs_guests;	     /* by its last report, also of an earlier connection */
	uint64_t quorate_ms;	     /* when the agent was last notified of a quorum */
	Gantry__AgentReport *report; /* the newest one of this connection */
	uint64_t gone_since_ms;	     /* the agent has been missing since then */
	struct goals_sent goals_sent;
	struct node_agent_request *requests;
	bool evaluating, evaluate_again;
	uint64_t due_ms;
};

#define NODE_CHECKSUMS_KEPT 16

struct node_checksum_claim {
	uint32_t node_id;
	uint64_t index, hash;
};

struct node_checksum {
	struct {
		uint64_t index, hash, public_hash; /* public_hash: without the secrets */
	} own[NODE_CHECKSUMS_KEPT];
	size_t next_own;
	struct node_checksum_claim claims[LIMIT_MEMBERS * 4]; /* of the other members, a ring buffer */
	size_t next_claim;
	uint64_t last_index;
	size_t packed_len;
};

/* Why this half of the voters does not continue alone. */
enum node_tie_wait {
	NODE_TIE_NONE,	       /* not exactly half, or there is a quorum */
	NODE_TIE_FENCING,      /* the others are being fenced */
	NODE_TIE_DECISION,     /* they are confirmed dead, and the log decides */
	NODE_TIE_CLUSTERD,     /* the other host's corosync is in the ring; only its clusterd is missing */
	NODE_TIE_RETURN,       /* only the other host's corosync has ended, usually to restart */
	NODE_TIE_SPLIT,	       /* the other host's clusterd still responds, so the rings may merge */
	NODE_TIE_HEARD,	       /* the other hosts keep their domains */
	NODE_TIE_OTHERS,       /* another node speaks for this half */
	NODE_TIE_CONFIRMATION, /* this process has just started: an administrator has to confirm */
	NODE_TIE_COROSYNC,     /* corosync has not reported yet whether there is a quorum device */
	NODE_TIE_DEVICE,       /* the quorum device does not vote for this side */
	NODE_TIE_NO_DEVICE,    /* two of four voters and no quorum device */
	NODE_TIE_DISARMED,     /* automatic action is off */
};

/* A voter of the other half. */
struct node_tie_target {
	uint32_t node_id;
	struct fence_sequence sequence;
};

struct node_tie {
	bool was_normal; /* this process has seen the log of the others */
	uint64_t view, since_ms;
	uint64_t heartbeat_ms;	 /* when the last split heartbeat of a voter arrived */
	uint64_t merge_until_ms; /* the rings may merge until then */
	struct node_tie_target targets[LIMIT_MEMBERS];
	uint32_t fenced[LIMIT_MEMBERS];
	size_t n_targets, n_fenced;
	/* Those that were on until this node had them switched off. It proposes that when it leads. */
	struct node_host_boot switched_off[LIMIT_MEMBERS];
	size_t n_switched_off;
	uint32_t seen[LIMIT_MEMBERS]; /* in the ring since corosync connected */
	size_t n_seen;
	char failure[ERR_TEXT_MAX]; /* of the last fence run */
	bool noted, given;
	struct {
		bool known, quorate, device_configured, device_votes;
	} corosync;
};

struct node_heartbeats {
	uint64_t due_ms;
	uint64_t agent_replied_ms; /* this host's agent; or it was not asked then */
	bool missed;		   /* a host was missing at the last turn */
	struct node_heard_hosts {
		uint32_t node_id;
		uint64_t sent_ms, received_ms;
		Gantry__HeardHosts *heard; /* NULL: the slot is free */
	} replies[LIMIT_MEMBERS];	   /* the newest one of each voter */
};

struct node_membership {
	bool silent;			   /* this process has just started and sends nothing to the group yet */
	uint32_t requested[LIMIT_MEMBERS]; /* have not answered yet */
	size_t n_requested;
	uint64_t began_ms, requested_ms;
};

struct node_recover {
	proposal_cb cb; /* NULL: no recovery is in progress */
	void *data;
	uint32_t hosts[LIMIT_MEMBERS],
		requested[LIMIT_MEMBERS]; /* hosts that were given up; those of them that may still answer */
	size_t n_hosts, n_requested;
	uint64_t time_ms, until_ms, try_ms;
};

/* A worker that is connected to this member. */
struct node_served {
	uint32_t node_id;
	uint32_t link_no; /* tells its proposals from those of earlier connections */
	bool listens;
	uint64_t requested_ms; /* when its last ping of any kind arrived */
	bool knows_more;       /* than this member's log has, according to that ping */
	uint64_t heard_ms;     /* when its last recent ping arrived that said it follows; 0: none */
	uint64_t ping_ms;      /* that ping's sent_ms */
	bool pinged;	       /* since the last roster */
	uint64_t applied;      /* according to that ping */
	/* What it is sent: entries from `next` on, or else the snapshot once it is its turn. */
	uint64_t next;
	bool needs_snapshot, gets_snapshot;
	size_t snapshot_sent;
	size_t bytes; /* of the entries from `mark` on */
	uint64_t mark;
	/* The ping that is in the rosters from this serial on (0: none), and the newest one that has earned a lease. */
	uint64_t requested_serial, requested_ping_ms;
	uint64_t lease_ms, lease_index;
};

/* The rate limit of a worker. It outlives the worker's connections. */
struct node_worker_rate {
	uint32_t node_id;
	uint64_t paid_ms; /* when its messages so far are paid for */
	uint64_t warn_ms; /* no warning before this time */
};

struct node_serve {
	struct node_worker_rate *rates; /* sorted by node id */
	size_t n_rates;
	struct node_served *workers; /* sorted by node id */
	size_t n;
	uint32_t next_link_no;
	struct buf snapshot; /* one for all workers that need it */
	uint64_t snapshot_index, snapshot_used_ms;
	struct node_outcome {
		uint64_t index;
		Gantry__Status status;
	} * outcomes; /* of the newest entries, a ring buffer */
};

enum node_presence {
	NODE_ABSENT,
	NODE_AWAITED,	 /* nobody has heard it lately, but it may be restarting or looking for a member */
	NODE_AGENT_ONLY, /* its clusterd is silent, but its agent answers */
	NODE_PRESENT,
	NODE_REJOINED, /* present, and it has applied the command that made it lost or dead */
};

/* What the rosters say of a worker. */
struct node_listed {
	uint32_t node_id;
	uint64_t heard_ms, awaited_until_ms, applied; /* heard_ms: in a roster; 0: never */
	uint64_t probed_ms, agent_until_ms;
	bool seen;		     /* since the quorum formed */
	enum node_presence presence; /* as the manager knows it */
};

#define NODE_ROSTERS_KEPT 32

struct node_roster {
	uint64_t epoch, epoch_began_ms; /* of `members` */
	struct node_roster_member {
		uint32_t node_id;
		uint64_t serial, last_index; /* of its newest roster */
		uint64_t echoed;	     /* our newest roster that it has heard */
	} members[LIMIT_MEMBERS];
	size_t n_members;
	uint64_t serial, sent_ms[NODE_ROSTERS_KEPT]; /* of our rosters, by serial */
	uint64_t confirmed_ms; /* when the newest one was sent that a quorum and the leader have heard */
	uint64_t due_ms, needed_until_ms;
	Gantry__Roster *next; /* what waits for the next one; NULL: nothing */
	size_t gossip_bytes;
	struct node_listed *listed; /* sorted by node id */
	size_t n_listed;
};

/* Node ids for the manager. */
struct node_ids {
	uint32_t *ids;
	size_t n;
};

struct node_member_link {
	Gantry__Host *host; /* node id, name, address and links */
	enum { UNLINKED, CONNECTING, LINKED } link;
	uint64_t tried_ms, replied_ms;
	uint64_t pong_ms; /* on its clock */
};

/* A lease whose entries are on their way, as in the pong. */
struct node_lease_offer {
	uint64_t lease_ms, lease_index, epoch;
};

struct node_worker {
	struct node_member_link members[LIMIT_MEMBERS];
	size_t n_members;
	uint64_t layout; /* model_layout_version() when they were taken from the model */
	uint32_t followed;
	Gantry__WorkerPong *pong; /* the newest one of the member that it follows or followed; NULL: none */
	bool serves;
	bool state_is_wrong;
	struct buf snapshot; /* in progress */
	struct node_lease_offer offer;
	uint64_t lease_until_ms;
	bool had_lease;
	uint64_t ping_due_ms, connected_ms, listens_until_ms;
	Gantry__WorkerSecrets *secrets; /* those of its goals */
	bool lacks_secrets;		/* so its goals wait */
	uint64_t secrets_due_ms;	/* no request for them is sent earlier */
};

struct node {
	node_act_fn act;
	void *act_data;
	uint64_t snapshot_every, checksum_every;
	uint64_t now_ms, wall_ms;
	uint64_t deaf_ms;   /* until then it could hear no missing host: it was stopped, or no agent listened */
	utc_offset_fn zone; /* as in the event */

	char *host;
	uint32_t node_id;
	struct model model;
	struct clog *clog; /* NULL: not started */
	bool connected;
	char *disconnected_why;
	char *stopped; /* why this node has stepped out */
	bool out;      /* it stepped out because the cluster continues without this host */
	char *faults;  /* of the state, from the last check; NULL: none */
	bool forgetful;
	uint64_t adoption_serial; /* of the last batch that removes the mark of a lost log from the disk */
	uint32_t ring[LIMIT_MEMBERS];
	size_t n_ring;
	struct manager_returning returning[LIMIT_MEMBERS]; /* hosts that are alive outside of the ring */
	size_t n_returning;
	uint64_t split_heartbeat_ms; /* when the last ones were due */
	struct node_heard heard[LIMIT_MEMBERS];
	size_t n_heard;
	uint64_t snapshot_index; /* of the newest snapshot, stored or in progress */
	bool snapshot_running, applied_since_tick;
	enum clog_phase noted_phase;

	struct proposals proposals;
	struct node_lead lead;
	struct node_agent agent;
	struct node_checksum checksum;
	struct node_tie tie;
	struct node_heartbeats heartbeats;
	struct node_membership membership;
	struct node_recover recover;
	struct node_worker *worker; /* NULL: this node is a member */
	struct node_serve serve;
	struct node_roster roster;
	bool role_changed;
	uint64_t current_wall_ms; /* when this node was last current */

	struct node_queued *head, **tail;
	bool pumping, model_changed, membership_changed, review_wanted;
};

/* ---- node_snapshot.c */
/* Returns the result, which the caller owns, or NULL if this node has stepped out. refusal: as for
 * model_apply_or_refuse(). */
Gantry__CommandResult *node__apply_log_entry(struct node *n, uint64_t index, uint64_t epoch, const uint8_t *command,
					     size_t len, Gantry__Status refusal);
void node__install_model_snapshot(struct node *n, const uint8_t *data, size_t len);
/* Answers CLOG_ACTION_NEED_SNAPSHOT. */
void node__provide_model_snapshot(struct node *n);
void node__snapshot_model_if_due(struct node *n);
void node__model_snapshot_tick(struct node *n);
void node__on_model_snapshot_written(struct node *n, uint64_t index, int rc);

/* ---- node_worker.c */
void node__worker_tick(struct node *n);
void node__on_upstream_conn_change(struct node *n, uint32_t member, bool up);
void node__on_upstream_message(struct node *n, uint32_t member, const Gantry__WorkerMessage *m);
bool node__worker_can_propose(const struct node *n);
void node__worker_propose(struct node *n, const struct proposal *p);
void node__worker_send_gossip(struct node *n, uint32_t kind, const uint8_t *data, size_t len);
void node__worker_subscribe_gossip(struct node *n);
/* A former member has named these. */
void node__add_upstream_candidates(struct node *n, Gantry__Host *const *members, size_t count);
void node__worker_state_text(const struct node *n, struct buf *out);
void node__worker_free(struct node *n);

/* ---- node_serve.c */
void node__serve_workers_tick(struct node *n);
void node__on_worker_conn_change(struct node *n, uint32_t worker, bool up, bool closed);
/* Charges a message of len bytes to the worker's rate limit. Returns false if the message has to be dropped; the worker
 * has no connection then. */
bool node__admit_worker_message(struct node *n, uint32_t worker, size_t len);
void node__on_worker_message(struct node *n, uint32_t worker, const Gantry__WorkerMessage *m);
/* Sends the command that was just applied to the workers that wait for it. */
void node__stream_log_to_workers(struct node *n, Gantry__Status status);
/* Answers a command that was committed (result) or dropped (rc). Returns false if it is not a worker's. */
bool node__reply_to_worker(struct node *n, uint64_t cookie, const Gantry__CommandResult *result, int rc);
enum node_worker_log { NODE_WORKER_LOG_UNKNOWN, NODE_WORKER_LOG_AHEAD, NODE_WORKER_LOG_NOT_AHEAD };
/* Returns whether a worker knows of commands that this member's log lacks. */
enum node_worker_log node__check_worker_log_ahead(const struct node *n, uint32_t worker);
void node__serve_workers_free(struct node *n);

/* ---- node_secrets.c */
/* On a member: answers with those of the secrets that are in the worker's goals. */
void node__send_worker_secrets(struct node *n, uint32_t worker, const Gantry__WorkerSecrets *wanted);
/* On a worker: replaces the masks in the goals, which are on the heap. If it lacks a secret, asks for it and returns
 * false. */
bool node__unmask_goals(struct node *n, Gantry__AgentGoals *goals);
void node__store_worker_secrets(struct node *n, const Gantry__WorkerSecrets *given);

/* ---- node_roster.c */
/* For arrays that are sorted by the node id with which each item begins. Returns NULL if there is no such item. */
void *node__array_find_by_node_id(const void *items, size_t n, size_t size, uint32_t node_id);
/* Returns a new item, zero except for its id. The array must have capacity for it. */
void *node__array_insert_by_node_id(void *items, size_t n, size_t size, uint32_t node_id);
bool node__is_worker_roster_due(struct node *n);
/* echoes: whether it acknowledges the rosters of the other members. */
void node__send_worker_roster(struct node *n, bool echoes);
void node__on_worker_roster(struct node *n, uint32_t sender, const uint8_t *data, size_t len);
/* Adds to the next roster. */
void node__queue_worker_gossip(struct node *n, uint32_t worker, const Gantry__WorkerGossip *gossip);
void node__announce_worker_disconnect(struct node *n, uint32_t worker);
/* Returns whether a quorum and the leader have lately heard this member's rosters. */
bool node__is_worker_roster_acked(const struct node *n);
/* Returns whether the host follows as a worker, and has applied the last change of its state. */
bool node__has_worker_rejoined(const struct node *n, const Gantry__Host *h);
/* For a new leader: awaits the workers that are online, lost or being fenced. */
void node__start_worker_grace_periods(struct node *n);
/* For the leader: asks the agents of the workers that no roster lists any more. */
void node__probe_silent_workers(struct node *n);
/* Returns whether no roster has listed the worker lately. */
bool node__is_worker_silent(const struct node *n, uint32_t node_id);
/* As node__on_member_heard(). */
void node__on_worker_heard(struct node *n, uint32_t node_id, uint64_t until_ms);
void node__on_worker_agent_probed(struct node *n, uint32_t node_id, bool keeps_domains);
/* Updates the presence of each worker. Returns whether any has changed. */
bool node__update_worker_liveness(struct node *n);
/* Returns these ids, followed by the workers of at least this presence. The caller frees .ids. */
struct node_ids node__member_and_worker_ids(const struct node *n, const uint32_t *ids, size_t count,
					    enum node_presence least);
/* The same with the workers that were seen since the quorum formed. */
struct node_ids node__member_and_seen_worker_ids(const struct node *n, const uint32_t *ids, size_t count);
void node__clear_worker_seen_flags(struct node *n);
void node__free_worker_roster(struct node *n);

/* ---- node_ring.c */
void node__on_ring_change(struct node *n, const struct node_event *e);
/* The corosync of this node has ended; its host still runs. */
void node__on_peer_corosync_exit(struct node *n, uint32_t node_id);
/* A heartbeat of its agent shows until then that a member outside of the ring keeps its domains. */
void node__on_member_heard(struct node *n, uint32_t node_id, uint64_t until_ms);
void node__send_split_heartbeats(struct node *n);
void node__on_split_heartbeat(struct node *n, uint32_t node_id, bool may_defer);

/* ---- node_schedule.c */
bool node__command_needs_planner(const Gantry__Command *c, unsigned by);
/* Fills in what the command leaves open. Returns false if that fails; the proposal has then been answered. */
bool node__check_command_placement(struct node *n, struct proposal *p);

/* ---- node_propose.c */
/* Proposes a command of this node. by: the proposer (enum command_proposer). free_data: frees data after cb. */
void node__propose(struct node *n, unsigned by, Gantry__Command *command, bool patient, proposal_cb cb, void *data,
		   bool free_data);
/* Sends or refuses waiting proposals after the membership has changed. */
void node__dispatch_proposals(struct node *n);
bool node__has_unsent_proposals(const struct node *n);

/* ---- node_leader.c */
void node__leader_on_model_change(struct node *n);
void node__leader_on_membership(struct node *n);
void node__leader_tick(struct node *n);
void node__leader_on_fence_result(struct node *n, const struct node_event *e);
void node__leader_on_host_loads(struct node *n, const struct planner_loads *loads);
/* Tells the manager of the workers that have come or gone. Returns false if this node cannot act as the leader now. */
bool node__leader_on_workers_change(struct node *n);
void node__leader_free(struct node *n);

/* ---- node_agent.c */
void node__agent_on_model_change(struct node *n);
void node__agent_on_membership(struct node *n);
void node__agent_tick(struct node *n);
void node__on_agent_connection_change(struct node *n, bool connected);
void node__on_host_condition(struct node *n, Gantry__ConditionType type, const char *message);
void node__on_agent_report(struct node *n, Gantry__AgentReport *report);
void node__agent_free(struct node *n);

/* ---- node_checksum.c */
/* Called after each applied command. */
void node__checksum_state_after_apply(struct node *n, bool epoch_start);
/* Returns the hash that hosts compare. Every release has to calculate the same one (tests/compat). */
uint64_t node__hash_state(const struct model *m, bool whole, size_t *len, uint64_t *ret_secrets);
/* Reports faults of the state and keeps them for node_invariant_violations(). */
void node__check_state_invariants(struct node *n);
/* Returns this node's newest hash without the secrets, and its index in ret_index; 0: none. */
uint64_t node__newest_state_checksum(const struct node *n, uint64_t *ret_index);
/* Returns whether this node has another hash for that entry. */
bool node__state_checksum_differs(const struct node *n, uint64_t index, uint64_t hash);
void node__on_peer_checksum(struct node *n, uint32_t sender, const uint8_t *data, size_t len);

/* ---- node_heartbeats.c */
void node__query_heartbeats(struct node *n);
/* Records a reply of an agent. Returns false if it does not count, because its host is no voter. */
bool node__on_heard_hosts(struct node *n, uint32_t node_id, const Gantry__AgentHello *reply);
/* Returns until when a heartbeat in a reply that has just arrived keeps the host (or NULL) from being fenced; 0: not.
 */
uint64_t node__heartbeat_valid_until_ms(const struct node *n, const Gantry__Host *h, const Gantry__HeardHost *heard);
/* Returns until when a missing host (or NULL) is known to keep its domains, and need not be fenced; 0: it is not. */
uint64_t node__host_heard_until_ms(const struct node *n, const Gantry__Host *h);
enum node_timeout_verdict { NODE_TIMEOUT_UNDECIDED, NODE_TIMEOUT_CONFIRMS, NODE_TIMEOUT_VOID };
/* Returns whether the host's watchdog has certainly reset it. expired_ms: when the wait for that ended. */
enum node_timeout_verdict node__judge_watchdog_timeout(const struct node *n, const char *host, uint64_t expired_ms);
void node__free_heartbeats(struct node *n);

/* ---- node_level.c */
/* Returns the level that every host of the cluster supports, including those that are off, if it is higher than the
 * cluster's; otherwise 0. */
uint32_t node__next_feature_level(const struct node *n);

/* ---- node_tiebreak.c */
void node__tiebreak_on_membership(struct node *n);
void node__tiebreak_on_ring_change(struct node *n);
/* Returns what a split heartbeat tells this peer: whether it may defer its tiebreak. */
bool node__tiebreak_may_peer_defer(const struct node *n, uint32_t node_id);
void node__tiebreak_on_split_heartbeat(struct node *n, uint32_t node_id, bool may_defer);
void node__tiebreak_tick(struct node *n);
enum node_tie_wait node__tiebreak_wait_reason(const struct node *n, const struct clog_status *st);
/* Returns true if node_tiebreak.c requested this run. */
bool node__tiebreak_on_fenced(struct node *n, const struct node_event *e);
/* An administrator confirms that a host is off, while no quorum can record it in the log. */
void node__tiebreak_confirm_host_off(struct node *n, const char *host);

/* ---- node_membership.c */
void node__begin_membership_check(struct node *n);
void node__mark_log_complete(struct node *n);
void node__membership_on_ring_change(struct node *n);
void node__membership_tick(struct node *n);
void node__on_membership_reply(struct node *n, const struct node_event *e);
void node__switch_member_worker_role(struct node *n);
void node__query_own_membership(struct node *n, const Gantry__Host *host);

/* ---- node_recover.c */
void node__recover_quorum(struct node *n, char *const *hosts, size_t n_hosts, proposal_cb cb, void *data);
void node__on_quorum_recovery_reply(struct node *n, uint32_t node_id, int rc);
void node__quorum_recovery_tick(struct node *n);

/* ---- node_status_text.c */
/* Returns whether the members of the view include a quorum of the voters. */
bool node__membership_has_quorum(const struct node *n, const struct clog_status *st);

/* ---- node_state.c */
void node__log_message(struct node *n, enum node_level level, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
void node__emit_action(struct node *n, const struct node_action *action);
/* Queues a copy of an event for the log, which gets it before node_step() returns. Does nothing without a log. */
void node__enqueue_clog_event(struct node *n, const struct clog_event *event);
bool node__worker_has_lease(const struct node *n);
struct node_member_link *node__find_upstream_conn(const struct node_worker *w, uint32_t node_id);
bool node__is_upstream_responsive(const struct node *n, const struct node_member_link *m);
void node__on_proposal_committed(struct node *n, uint64_t cookie, const Gantry__CommandResult *result);
void node__on_proposal_dropped(struct node *n, uint64_t cookie, int rc);

/* ---- node_send.c */
/* Forwards gossip to a worker. to 0: to all workers that listen. */
void node__relay_gossip(struct node *n, uint32_t to, uint32_t sender, uint32_t kind, const uint8_t *data, size_t len);
/* Passes gossip on to the daemon, and to the workers that listen. */
void node__on_gossip(struct node *n, uint32_t sender, uint32_t kind, const uint8_t *data, size_t len);
/* Sends a message between a worker and a member. */
void node__send_worker_message(struct node *n, uint32_t node_id, const Gantry__WorkerMessage *m, bool may_wait);
void node__send_packed_worker_message(struct node *n, uint32_t to, const struct buf *packed, bool may_wait);
