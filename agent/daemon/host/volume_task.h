/* Volumes that the goals ask this host to create or delete: each once per task, reported until the goal is gone. Work
 * that a restart of the agent has interrupted starts again; storage/ finds what exists already. */
#pragma once

#include "agent/daemon/host/agent_state.h"

void volume_task_reconcile_all(struct agent *a);
/* Appends to the report, which owns the messages. */
void volume_task_report(const struct agent *a, Gantry__AgentReport *report);
