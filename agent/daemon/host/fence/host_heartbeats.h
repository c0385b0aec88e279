/* The heartbeats of a host without a quorum, to the voters' agents and to shared pools, and a voter's part in them
 * (docs/internals/self-fence.md). */
#pragma once

#include "agent/daemon/host/agent_state.h"

/* Called once per pass, after the self-fence: sends the heartbeats that are due. */
void host_heartbeats_update(struct agent *a);
/* Fills in the reply to a hello. peer: the name in the sender's certificate, or NULL. The caller frees reply->heard. */
void host_heartbeats_on_hello(struct agent *a, const char *peer, bool is_worker, const Gantry__AgentHello *hello,
			      Gantry__AgentHello *reply);
