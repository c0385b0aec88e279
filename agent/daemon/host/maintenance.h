/* What a rolling maintenance does on this host: the administrator's own steps, which are the executables in
 * PATH_MAINTENANCE, or a reboot.
 *
 * The steps run in a process of their own, which outlives the agent: a step may upgrade it. PATH_MAINTENANCE_STATE has
 * the outcome: `begun` (the number of the run), `result`, and `log` with their output. */
#pragma once

#include "agent/daemon/host/agent_state.h"

/* Called in each pass: begins what the goals request, and checks whether it has ended. */
void maintenance_apply_goals(struct agent *a);
void maintenance_report(const struct agent *a, Gantry__AgentReport *report);
/* Adds the names of the steps, and those of scripts that are not executable, to the host. */
void maintenance_list_steps(Gantry__Host *ret);
/* The process of one run, `gantry-agent --maintenance ID`. Returns its exit status, EXIT_SUCCESS or EXIT_FAILURE. */
int maintenance_hook_runner_main(const char *id);
