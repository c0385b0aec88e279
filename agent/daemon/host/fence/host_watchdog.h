/* This host's own watchdog (host.yaml: watchdog): the device resets the host unless it gets keepalives, which end when
 * the host is expelled (agent/core/selffence.h). So such a host is certainly off in time, whatever hangs on it.
 *
 * The watchdog is armed with the first quorum, not before: a host that boots into a partition must not reset itself for
 * ever. From then on a record on /run says so, and a restarted agent continues with the armed watchdog. */
#pragma once

#include "agent/daemon/host/agent_state.h"

/* Sets up the watchdog's state. Called after host.yaml was read. Never fails: without a watchdog these functions do
 * nothing. */
void host_watchdog_init(struct agent *a);
/* Called once per pass, before the self-fence: reports the faults of the device, and returns whether the others may
 * rely on it. If they cannot, it resets only a host that hangs as a whole. */
bool host_watchdog_guards(struct agent *a);
/* Called once per pass, after the self-fence: extends the keepalives. */
void host_watchdog_arm_and_feed(struct agent *a);
/* The device's path while the cluster may rely on it, otherwise "". */
const char *host_watchdog_device_if_armed(const struct agent *a);
/* The agent wants to end: asks the cluster not to rely on the watchdog any more. Returns whether it is worth waiting
 * for the answer, and calling this again. */
bool host_watchdog_withdraw(struct agent *a);
/* The agent ends in an orderly way: disarms the watchdog, unless the cluster relies on it for domains that are left
 * here. Then it stays armed for the next agent. */
void host_watchdog_shutdown(struct agent *a);
