/* This host's own watchdog (host.yaml: watchdog): the device resets the host unless it gets keepalives, which the agent
 * sends only while its loop runs and the host is not self-fenced (or automatic action is off). So a host that lost its
 * quorum is certainly off in time, whatever hangs on it.
 *
 * The watchdog is armed with the first quorum, not before: a host that boots into a partition must not reset itself for
 * ever. From then on a record on /run says so, and a restarted agent continues with the armed watchdog. */
#pragma once

#include "agent/daemon/host/agent_state.h"

/* Sets up the watchdog's state. Called after host.yaml was read. Never fails: without a watchdog these functions do
 * nothing. */
void host_watchdog_init(struct agent *a);
/* Called once per pass, after the self-fence: opens the device if needed (repeatedly, with the reason logged once), and
 * sends keepalives. */
void host_watchdog_arm_and_feed(struct agent *a);
/* The device's path while it guards this host, otherwise "". */
const char *host_watchdog_device_if_armed(const struct agent *a);
/* The agent ends in an orderly way: disarms the watchdog if no domain is left here or HA is disarmed; otherwise it
 * stays armed for the next agent. */
void host_watchdog_shutdown(struct agent *a);
