/* Applies the rules for QEMU's run states (hypervisor/qemu/run_state.h) to a domain. QEMU's STOP event does not say why
 * the guest has stopped, so the agent asks before it resumes the guest or reports a pause. */
#pragma once

#include "agent/daemon/domain/domain.h"
#include "hypervisor/qemu/run_state.h"

/* Asks QEMU for its state, and acts on the answer. Does nothing without a QMP session. */
void guest_run_state_query(struct domain *d);
/* Acts on a state that the caller has asked for, after domain_life has been told whether the guest runs. */
void guest_run_state_apply(struct domain *d, const struct run_state *state);
/* Whether the guest must not be resumed now: its state forbids that, or is not known yet. */
bool guest_run_state_blocks_resume(const struct domain *d);
/* Returns what the cluster is told of a domain in this state. While QEMU has not said why the guest has stopped, or
 * whether it resumes it, that is the same as in the last call, unless the goal is a pause. */
enum actual_state guest_run_state_to_report(struct domain *d, enum actual_state actual);
