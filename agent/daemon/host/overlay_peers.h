/* The address at which the overlay networks reach each other host: that of its first link that works. VXLAN has no
 * connection that could notice a dead link, so the links are probed while the cluster has an overlay network. */
#pragma once

#include "agent/daemon/host/agent_state.h"

/* Call this in each pass, with goals. Returns whether the choice has changed since the last call. */
bool overlay_peers_update(struct agent *a);
/* Returns a string of `peer`. */
const char *overlay_peer_address(const struct agent *a, const Gantry__PeerHost *peer);
/* Returns a hash of the addresses of the first n peers in the goals. */
uint64_t overlay_peers_hash(const struct agent *a, size_t n);
