/* Shared by the node*.c files:
 *   node.c          events in, the queue, the log's actions
 *   node_propose.c  commands of this node and their answers
 *   node_choose.c   questions to the planner before a command is proposed
 *   node_lead.c     the leader's tasks: the manager, new voters
 *   node_agent.c    goals and heartbeats for this host's agent, commands that its reports require
 *   node_audit.c    compares the members' states
 *   node_tie.c      exactly half of the voters are present
 *   node_level.c    the feature level that all hosts support
 *   node_place.c    whether this host is still in the cluster
 *   node_recover.c  most hosts are permanently lost
 *   node_text.c     the state for users */
#pragma once

#include "clusterd/core/manager/manager.h"
#include "clusterd/core/member/node.h"
#include "clusterd/core/model/goals_sent.h"
#include "clusterd/core/model/model_commands.h"
#include "lib/limits.h"
#include "lib/mutant.h"
#include "proto/pb.h"

/* A copy of a log event that arrived while another one was processed. */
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

struct node_lead {
	struct manager *manager; /* NULL: this node is not the leader */
	uint64_t epoch;
	bool refused;
	bool cold;	    /* there was no quorum before, or this process has just started */
	bool members_known; /* the manager knows the current members */
	uint64_t patience_until_ms;
	uint32_t seen[LIMIT_MEMBERS]; /* in the ring since the quorum formed */
	size_t n_seen;
	bool ring_seen;	 /* all hosts of the present ring are in `seen` */
	uint32_t adding; /* node id of the host that is becoming a voter; 0: none */
	uint64_t add_not_before_ms, raise_not_before_ms, due_ms;
	struct {
		char host[LIMIT_NAME_CHARS + 1], text[256];
		int rc;
		Gantry__FenceProof proof_by;
	} fenced[LIMIT_MEMBERS]; /* completed runs, for the manager */
	size_t n_fenced;
};

struct node_agent {
	bool connected, sent_quorate;
	uint64_t quorate_ms;	     /* when the agent was last notified of a quorum */
	Gantry__AgentReport *report; /* the newest one of this connection */
	uint64_t gone_since_ms;	     /* the agent has been missing since then */
	struct goals_sent goals_sent;
	struct node_agent_request *requests;
	bool evaluating, evaluate_again;
	uint64_t due_ms;
};

#define NODE_AUDITS_KEPT 16

struct node_audit_claim {
	uint32_t node_id;
	uint64_t index, hash;
};

struct node_audit {
	struct {
		uint64_t index, hash;
	} own[NODE_AUDITS_KEPT];
	size_t next_own;
	struct node_audit_claim claims[LIMIT_MEMBERS * 4]; /* of the other members, a ring buffer */
	size_t next_claim;
	uint64_t last_index;
	size_t packed_len;
};

/* Why this half of the voters does not continue alone. */
enum node_tie_wait {
	NODE_TIE_NONE,	       /* not exactly half, or there is a quorum */
	NODE_TIE_PROOF,	       /* the others are being fenced */
	NODE_TIE_DECISION,     /* they are proven dead, and the log decides */
	NODE_TIE_CLUSTERD,     /* the other host's corosync is in the ring; only its clusterd is missing */
	NODE_TIE_RETURN,       /* only the other host's corosync has ended, usually to restart */
	NODE_TIE_OTHERS,       /* another node speaks for this half */
	NODE_TIE_CONFIRMATION, /* this process has just started: an administrator has to confirm */
	NODE_TIE_COROSYNC,     /* corosync has not reported yet whether there is a quorum device */
	NODE_TIE_DEVICE,       /* the quorum device does not vote for this side */
	NODE_TIE_NO_DEVICE,    /* two of four voters and no quorum device */
	NODE_TIE_DISARMED,     /* automatic action is off */
	NODE_TIE_OTHER_FIRST,  /* the other half may fence first */
};

struct node_tie {
	bool was_normal; /* this process has seen the log of the others */
	bool running;	 /* fence devices are running or due */
	uint64_t view, since_ms, again_ms;
	unsigned failures;
	uint32_t proven[LIMIT_MEMBERS], fencing[LIMIT_MEMBERS];
	size_t n_proven, n_fencing;
	uint32_t seen[LIMIT_MEMBERS]; /* in the ring since corosync connected */
	size_t n_seen;
	char failure[ERR_TEXT_MAX]; /* of the last fence run */
	bool noted, given;
	bool looked, looking;  /* the fence device was asked whether the others are off */
	uint64_t look_took_ms; /* time until it answered that they are on */
	struct {
		bool known, quorate, device_configured, device_votes;
	} corosync;
};

struct node_place {
	bool silent;		       /* this process has just started and sends nothing to the group yet */
	uint32_t asked[LIMIT_MEMBERS]; /* have not answered yet */
	size_t n_asked;
	uint64_t began_ms, due_ms;
};

struct node_recover {
	proposal_cb cb; /* NULL: no recovery is in progress */
	void *data;
	uint32_t hosts[LIMIT_MEMBERS],
		asked[LIMIT_MEMBERS]; /* hosts that were given up; those of them that may still answer */
	size_t n_hosts, n_asked;
	uint64_t time_ms, until_ms, try_ms;
};

struct node {
	node_act_fn act;
	void *act_data;
	uint64_t snapshot_every, audit_every;
	uint64_t now_ms, wall_ms;
	int32_t zone_s; /* as in the event */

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
	uint32_t ring[LIMIT_MEMBERS];
	size_t n_ring;
	struct manager_returning returning[LIMIT_MEMBERS]; /* hosts whose corosync has ended */
	size_t n_returning;
	struct node_heard heard[LIMIT_MEMBERS];
	size_t n_heard;
	uint64_t snapshot_index; /* of the newest snapshot, stored or in progress */
	bool snapshot_running, applied_since_tick;
	enum clog_phase noted_phase;

	struct proposals proposals;
	struct node_lead lead;
	struct node_agent agent;
	struct node_audit audit;
	struct node_tie tie;
	struct node_place place;
	struct node_recover recover;
	uint64_t current_wall_ms; /* when this node was last current */

	struct node_queued *head, **tail;
	bool pumping, model_changed, membership_changed, review_wanted;
};

/* ---- node.c */
/* Passes an event to the log. If the log is processing another one, the event is copied and queued. */
void node__clog(struct node *n, struct clog_event *event);
void node__note(struct node *n, enum node_level level, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
void node__act(struct node *n, const struct node_action *action);

/* ---- node_ring.c */
void node__ring(struct node *n, const struct node_event *e);
/* The corosync of this node has ended; its host still runs. */
void node__corosync_ended(struct node *n, uint32_t node_id);

/* ---- node_choose.c */
bool node__asks_planner(const Gantry__Command *c, unsigned by);
/* Fills in what the command leaves open. Returns false if that fails; the proposal has then been answered. */
bool node__choose(struct node *n, struct proposal *p);

/* ---- node_propose.c */
/* Proposes a command of this node. by: the proposer (enum command_proposer). free_data: frees data after cb. */
void node__propose(struct node *n, unsigned by, Gantry__Command *command, bool patient, proposal_cb cb, void *data,
		   bool free_data);
void node__committed(struct node *n, uint64_t cookie, const Gantry__CommandResult *result);
void node__dropped(struct node *n, uint64_t cookie, int rc);
/* Sends or refuses waiting proposals after the membership has changed. */
void node__proposals_review(struct node *n);
bool node__proposals_wait(const struct node *n);

/* ---- node_lead.c */
void node__lead_model(struct node *n);
void node__lead_membership(struct node *n);
void node__lead_tick(struct node *n);
void node__lead_fenced(struct node *n, const char *host, int rc, const char *text, Gantry__FenceProof proof_by);
void node__lead_loads(struct node *n, const struct planner_loads *loads);
void node__lead_free(struct node *n);

/* ---- node_agent.c */
void node__agent_model(struct node *n);
void node__agent_membership(struct node *n);
void node__agent_tick(struct node *n);
void node__agent_connected(struct node *n, bool connected);
void node__agent_report(struct node *n, Gantry__AgentReport *report);
void node__agent_free(struct node *n);

/* ---- node_audit.c */
/* Called after each applied command. */
void node__audit_applied(struct node *n, bool epoch_start);
/* Reports faults of the state and keeps them for node_faults(). */
void node__look_at_state(struct node *n);
void node__audit_heard(struct node *n, uint32_t sender, const uint8_t *data, size_t len);

/* ---- node_level.c */
/* Returns the level that every host of the cluster supports, including those that are off, if it is higher than the
 * cluster's; otherwise 0. */
uint32_t node__level_next(const struct node *n);

/* ---- node_tie.c */
void node__tie_membership(struct node *n);
void node__tie_ring(struct node *n);
void node__tie_tick(struct node *n);
enum node_tie_wait node__tie_waits_for(const struct node *n, const struct clog_status *st);
/* Returns true if node_tie.c requested this run. */
bool node__tie_fenced(struct node *n, const char *host, int rc, const char *text, Gantry__FenceProof proof_by);
/* An administrator confirms that a host is off, while no quorum can record it in the log. */
void node__tie_confirm(struct node *n, const char *host);

/* ---- node_place.c */
void node__place_begin(struct node *n);
void node__remember(struct node *n);
void node__place_ring(struct node *n);
void node__place_tick(struct node *n);
void node__place_answered(struct node *n, uint32_t node_id, int rc, bool out, const char *text);
void node__ask(struct node *n, const Gantry__Host *host);

/* ---- node_recover.c */
void node__recover(struct node *n, char *const *hosts, size_t n_hosts, proposal_cb cb, void *data);
void node__recover_answered(struct node *n, uint32_t node_id, int rc);
void node__recover_tick(struct node *n);

/* ---- node_text.c */
/* Returns whether the members of the view include a quorum of the voters. */
bool node__view_has_quorum(const struct node *n, const struct clog_status *st);
bool node__listed(const uint32_t *list, size_t n, uint32_t node_id);
