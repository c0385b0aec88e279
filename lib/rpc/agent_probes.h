/* Connections that greet the agents of other hosts again and again: the leader's probes of silent workers
 * (docs/internals/workers.md), and the heartbeats of docs/internals/self-fence.md. A connection stays open while the
 * probes go on, because a thousand workers may be without clusterd during an upgrade. */
#pragma once

#include <stdint.h>
#include <uv.h>

#include "proto/agent.pb-c.h"

struct agent_probes;

/* reply: borrowed; NULL if the host's kernel has said that no agent runs. Silence causes no call. */
typedef void (*agent_probes_cb)(void *data, uint32_t node_id, const Gantry__AgentHello *reply);

struct agent_probes *agent_probes_new(uv_loop_t *loop, agent_probes_cb cb, void *data);
/* Greets the host's agent once. addresses: a list (address_list.h). */
void agent_probes_send(struct agent_probes *probes, uint32_t node_id, const char *name, const char *addresses,
		       const Gantry__AgentHello *hello);
/* Closes the connections that have had no probe, or no reply, for some seconds. Call this at each tick. */
void agent_probes_close_unused(struct agent_probes *probes);
/* Closes all connections, frees probes, and then calls on_closed once, perhaps before it returns. */
void agent_probes_close(struct agent_probes *probes, void (*on_closed)(void *data), void *data);
