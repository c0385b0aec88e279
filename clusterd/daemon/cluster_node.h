/* One member of the cluster: connects the pure core (clusterd/core/member/node.h) with corosync, the disk, fence
 * devices and the clock. It carries out the core's decisions and informs listeners of changes, but decides nothing
 * itself.
 *
 *   corosync, disk, clients, agent, clock -> node_step() -> send | write | fence | answer | inform
 *
 * The caller closes it with cluster_node_close(), and then frees it. Everything runs on the loop. */
#pragma once

#include <stdint.h>
#include <uv.h>

#include "clusterd/core/member/node.h"
#include "clusterd/daemon/corosync/quorum_link.h"
#include "clusterd/daemon/soft_state.h"
#include "lib/base/err.h"

#define CLUSTER_NODE_LISTENERS 8

struct audit_log;
struct cluster_node;
struct rpc_conn;
struct worker_file;

struct cluster_node_listener {
	void (*on_model)(void *data);	   /* one or more commands were applied */
	void (*on_membership)(void *data); /* phase, view, leader or synced members changed */
	void (*on_soft)(void *data);	   /* the hosts' reports have changed; at most once in NODE_TICK_MS */
	/* Gossip of another kind than SOFT_KIND_HOST, including this member's own. */
	void (*on_gossip)(void *data, uint32_t node_id, uint32_t kind, const uint8_t *bytes, size_t len);
	void (*on_goals)(void *data, const Gantry__AgentGoals *goals); /* for this host's agent */
	void (*on_quorum)(void *data, bool quorate, uint64_t epoch);   /* for this host's agent */
	void (*on_stopped)(void *data); /* this member has left the cluster until clusterd restarts */
	void *data;
};

struct cluster_node_options {
	const char *host; /* name of this host */
	const char *address;
	const char *db_path;
	const char *corosync_path;	  /* corosync.conf */
	struct audit_log *audit;	  /* gets the applied commands; must outlive the node */
	const struct worker_file *worker; /* NULL: this host is a member */
};

/* Opens the log and starts to join the group; a worker does neither. Fails like replicated_log_file_open() or
 * model_load_snapshot(). Owner of *ret: caller. */
int cluster_node_new(uv_loop_t *loop, const struct cluster_node_options *options, struct cluster_node **ret,
		     struct err *err);
void cluster_node_add_listener(struct cluster_node *node, const struct cluster_node_listener *listener);
/* Leaves the group, completes pending writes, and calls on_closed once. From now on the node ignores requests and calls
 * neither listeners nor the callbacks of proposals, but its state can still be read. */
void cluster_node_close(struct cluster_node *node, void (*on_closed)(void *data), void *data);
/* Frees the node, only after on_closed. */
void cluster_node_free(struct cluster_node *node);

/* ---- state: see node.h */
const struct node *cluster_node_state_machine(const struct cluster_node *node);
const struct model *cluster_node_model(const struct cluster_node *node);
const struct soft_state *cluster_node_host_reports(const struct cluster_node *node);
const char *cluster_node_local_host_name(const struct cluster_node *node);
uint32_t cluster_node_id(const struct cluster_node *node);	     /* 0: not known yet */
bool cluster_node_is_leader(const struct cluster_node *node);	     /* and has applied what its predecessors decided */
bool cluster_node_has_role_changed(const struct cluster_node *node); /* since NODE_ACTION_ROLE */
/* Returns whether the log is no longer written because its disk was full. Only a new node continues. */
bool cluster_node_stopped_for_full_disk(const struct cluster_node *node);
/* Returns whether this host knows that a node is no member any more. An outdated model does not know the newest
 * members, nor whether a worker has been promoted. */
bool cluster_node_is_former_member(const struct cluster_node *node, uint32_t node_id);
/* Returns the number of nodes in corosync's last ring, at most LIMIT_MEMBERS, and their IDs. */
size_t cluster_node_ring(const struct cluster_node *node, uint32_t *ret);

/* ---- requests */
/* Proposes a client's command. Calls cb exactly once, perhaps before this returns. Fills in the header (version,
 * proposer, time); the caller frees the command. The result has the model's refusal, or STATUS_NO_QUORUM,
 * STATUS_UNAVAILABLE or STATUS_RETRY if the log cannot take the command. */
void cluster_node_propose(struct cluster_node *node, Gantry__Command *command, proposal_cb cb, void *data);
/* Continues the cluster without these hosts (NODE_EVENT_RECOVER). Calls cb exactly once, unless the node is closed
 * before. */
void cluster_node_recover_quorum(struct cluster_node *node, char *const *hosts, size_t n, proposal_cb cb, void *data);
/* Sends gossip to all members. */
void cluster_node_gossip(struct cluster_node *node, uint32_t kind, const uint8_t *data, size_t len);
/* Makes a worker follow the reports of all hosts for NODE_LISTEN_MS. Returns false if cluster_node_host_reports() does
 * not have them yet; then on_soft follows within SOFT_STATE_TABLE_MS. */
bool cluster_node_subscribe_host_reports(struct cluster_node *node);
/* Call these when this host's agent has connected or disconnected, and with each of its reports. Takes ownership of
 * report. */
void cluster_node_set_agent_connected(struct cluster_node *node, bool connected);
void cluster_node_on_agent_report(struct cluster_node *node, Gantry__AgentReport *report);
/* Has the cluster record that this host has a condition that only clusterd can observe; message NULL or "": that it has
 * not. Call it periodically, because the command may be lost. */
void cluster_node_observe_condition(struct cluster_node *node, Gantry__ConditionType type, const char *message);
/* Takes over a direct connection that another member or a worker has opened: see member_links_accept(). */
void cluster_node_adopt_connection(struct cluster_node *node, uint32_t node_id, bool worker, struct rpc_conn *conn);
/* Passes on the state of corosync's votequorum. Its quorum counts only if it belongs to the current ring. */
void cluster_node_on_votequorum_state(struct cluster_node *node, const struct quorum_info *info);
