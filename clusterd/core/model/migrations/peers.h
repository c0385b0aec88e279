/* Migrations between clusters: what the source asks, and what the destination answers. Pure. docs/internals/peers.md
 * has the protocol. */
#pragma once

#include "clusterd/core/model/model.h"

#define PEER_STATE(x) GANTRY__PEER_STATE__PEER_STATE_##x
#define PEER_VERB(x) GANTRY__PEER_VERB__PEER_VERB_##x

/* Returns whether the task sends a domain to a peer, and only that knows whether the domain may run here again. task
 * may be NULL. */
static inline bool peer_migration_in_doubt(const Gantry__Task *task)
{
	return task && task->remote && !task->remote->incoming && task->remote->released &&
	       task->state == GANTRY__TASK_STATE__TASK_STATE_RUNNING;
}

/* Returns whether the task sends a domain to a peer that has not accepted it yet. */
static inline bool peer_migration_offer_is_pending(const Gantry__Task *task)
{
	return task->remote && !task->remote->incoming && !*task->remote->host;
}

/* Look-ups; borrowed, NULL if there is none. */
Gantry__Peer *model_peer_cluster(const struct model *m, const char *name);
Gantry__Peer *model_peer_cluster_by_token_hash(const struct model *m, const char *secret_hash);
/* Returns whether any other cluster may send domains here. */
bool model_accepts_remote_migrations(const struct model *m);

/* ---- the source */
/* Returns what the peer has to be asked about this task now; CHECK: nothing. */
Gantry__PeerVerb peer_next_migration_request_type(const struct model *m, const Gantry__Task *task);
/* Returns that request. The caller owns it. */
Gantry__PeerRequest *peer_next_migration_request(const struct model *m, const Gantry__Task *task);
/* Returns whether the answer has to be proposed: otherwise it would change nothing. */
bool peer_reply_changes_state(const struct model *m, const Gantry__CmdPeerReply *c);

/* ---- the destination */
/* Returns whether the request has to be proposed before it is answered. */
bool peer_request_changes_state(const struct model *m, const Gantry__Peer *peer, const Gantry__PeerRequest *request);
/* Returns what this cluster knows of the peer's migration. The caller owns it. */
Gantry__PeerReply *peer_build_migration_reply(const struct model *m, const Gantry__Peer *peer, const char *id);
/* Returns the labels of the offer that the peer may not bring, as a text; empty: none. The caller owns it. */
char *peer_rejected_domain_labels(const Gantry__Peer *peer, const Gantry__PeerOffer *o);
/* Returns the answer to a request that was refused with this text, without the names of this cluster's domains. The
 * caller owns it. */
Gantry__PeerReply *peer_build_migration_refusal(const struct model *m, const Gantry__PeerRequest *request,
						const char *text);
