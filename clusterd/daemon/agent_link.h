/* The connection to this host's agent: sends goals and receives reports, which clusterd/core/member/node_agent.c
 * evaluates. Connects to PATH_AGENT_SOCKET, and reconnects until this member has left the cluster. Sends gossip
 * about the host to the other members. */
#pragma once

#include <uv.h>

#include "clusterd/daemon/cluster_node.h"
#include "clusterd/daemon/corosync/quorum_link.h"

#define AGENT_LINK_RETRY_MS 500

struct agent_link;
struct api;
struct role_controller;
struct repo_syncer;
struct usage_sync;

/* Creates the link to this host's agent. syncer: its progress belongs to the gossip. usage: gets the agent's
 * measurements. */
struct agent_link *agent_link_new(uv_loop_t *loop, const char *socket_path, struct cluster_node *node,
				  const struct repo_syncer *syncer, struct usage_sync *usage,
				  struct role_controller *role);
/* The progress of its imports belongs to the gossip, too. */
void agent_link_set_api(struct agent_link *al, const struct api *api);
/* Stores the state of the quorum device. If the device gives this host no vote, that becomes a condition of the
 * host. */
void agent_link_set_quorum(struct agent_link *al, const struct quorum_info *info);
bool agent_link_is_connected(const struct agent_link *al);
/* Call this before closing the node. Frees al later, on the loop. */
void agent_link_close(struct agent_link *al);
