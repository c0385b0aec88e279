/* The clients of the agent: clusterd and consoles of this host over PATH_AGENT_SOCKET, and over TLS on PORT_MIGRATION
 * the agents of other hosts (migration channels, probes) and their clusterds (consoles, checks before a migration).
 * Goals, heartbeats and the like are accepted only from the local socket. Limits: LIMIT_RPC_CLIENTS,
 * LIMIT_AGENT_CHANNELS_HELD. */
#pragma once

#include "agent/daemon/domain/client.h"
#include "agent/daemon/host/agent_state.h"

/* Listens on the agent's unix socket. Fails like rpc_listen_unix(). */
int agent_clients_listen_unix(struct agent *a, struct err *err);
/* Tries to load the certificate and to listen for other hosts; called in every pass until it works. */
void agent_clients_listen_remote(struct agent *a);
/* Offers waiting channels to their engines again, or refuses them when their time is over. */
void agent_clients_retry_migration_channels(struct agent *a);
/* After new goals: disconnects hosts that no longer belong to the cluster. */
void agent_clients_drop_removed_hosts(struct agent *a);
void agent_clients_close(struct agent *a);
