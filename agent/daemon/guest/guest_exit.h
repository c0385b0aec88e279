/* What follows the end of a guest: its QEMU stays paused (hypervisor/qemu/guest_end.h) until its memory is written to a
 * core, or for as long as somebody wants to examine it. Also the guest's restart by `reboot`, which is a shutdown after
 * which its QEMU boots again. The request is in the domain's record, and follows the guest into another QEMU. */
#pragma once

#include "agent/daemon/domain/domain.h"
#include "hypervisor/qemu/guest_end.h"
#include "hypervisor/qemu/run_state.h"

/* Called when QEMU is held because its guest has ended. reason: for people; NULL: the default text. May be called
 * repeatedly. */
void guest_exit_run_lifecycle_action(struct domain *d, enum guest_end end, const char *reason);
/* Finds the same by QEMU's run state, for an agent that has missed the event of a shutdown, a panic or a watchdog.
 * Other rules are ignored. */
void guest_exit_detect_from_run_state(struct domain *d, enum run_rule rule);
/* Whether a watchdog that fires now proves nothing, because the guest waits for its memory or its backup. It is resumed
 * then. */
bool guest_exit_ignores_watchdog(const struct domain *d);
/* Asks the guest to shut down, and restarts it then. -EAGAIN: the guest is not running; -ENOTCONN: QEMU has no QMP
 * session. */
int guest_request_reboot(struct domain *d, struct err *err);
/* Called before each "cont": a QEMU that has received the guest must not exit at the shutdown of a requested reboot. */
void guest_exit_prepare_resume(struct domain *d);
/* Whether the guest must not be resumed now. */
bool guest_exit_blocks_resume(const struct domain *d);
/* Whether the guest has ended while QEMU stays paused; and whether it is kept so for somebody to examine. */
bool guest_exit_has_occurred(const struct domain *d);
bool guest_exit_is_preserved(const struct domain *d);
/* How often the guest has restarted in this QEMU. */
unsigned guest_reset_count(const struct domain *d);
