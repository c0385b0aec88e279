/* The leader's connections to the agents of workers whose clusterd is silent (docs/internals/workers.md). A connection
 * stays open while the probes go on, because a thousand workers may be without clusterd during an upgrade. */
#pragma once

#include <stdint.h>
#include <uv.h>

#include "proto/host.pb-c.h"

struct agent_probes;

/* keeps_domains: the agent has said so. Otherwise the host's kernel has said that no agent runs. Silence, and an agent
 * that has fenced itself, cause no call. */
typedef void (*agent_probes_cb)(void *data, uint32_t node_id, bool keeps_domains);

struct agent_probes *agent_probes_new(uv_loop_t *loop, agent_probes_cb cb, void *data);
/* Asks the host's agent once. */
void agent_probes_send(struct agent_probes *probes, const Gantry__Host *host);
/* Closes the connections that have had no probe for some seconds. Call this at each tick. */
void agent_probes_close_unused(struct agent_probes *probes);
/* Closes all connections, frees probes, and then calls on_closed once, perhaps before it returns. */
void agent_probes_close(struct agent_probes *probes, void (*on_closed)(void *data), void *data);
