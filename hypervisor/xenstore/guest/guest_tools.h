/* What gantry-guest does as a client of its own relay: it answers control/shutdown, and publishes the guest's
 * addresses under attr/vif. */
#pragma once

#include "hypervisor/xenstore/guest/relay.h"

struct guest_tools {
	struct relay_client *client;
	struct buf addresses; /* as last seen */
	uint64_t next_check_ms;
};

void guest_tools_init(struct guest_tools *duties, struct relay *relay);
/* Handles the client's answers and events. Returns whether the relay has to take another step. */
bool guest_tools_handle_xs_messages(struct guest_tools *duties, uint64_t now_ms);
void guest_tools_free(struct guest_tools *duties);
