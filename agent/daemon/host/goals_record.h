/* The newest (epoch, index) of goals that this host has ever applied, kept in PATH_AGENT_STATE so that outdated goals
 * are refused after a restart too; and the state of the self-fence, kept in PATH_RUN so that a restart of the agent
 * neither restarts its countdowns nor ends its heartbeats. */
#pragma once

#include "agent/daemon/host/agent_state.h"

/* Reads the record. A missing one is no error. -EINVAL: it is damaged. Also fails like path_make_dirs() or
 * atomic_file_read(). */
int goals_record_load_version(struct agent *a, struct err *err);
/* 0: apply the goals; -ESTALE with a text: they are older than those on record. */
int goals_record_check_version(const struct agent *a, const Gantry__AgentGoals *goals, struct err *err);
/* Remembers the goals at once, and writes the newest ones a moment later, in the thread pool. */
void goals_record_save_version(struct agent *a, const Gantry__AgentGoals *goals);
/* Initializes a->selffence, a->heard and a->self_fence_goal with what the agent before has left. */
void goals_record_load_self_fence(struct agent *a);
/* Writes the times of the first two if they have changed. Returns whether they are on record. */
bool goals_record_save_self_fence(struct agent *a);
/* Keeps the goal (NULL: none) as a->self_fence_goal. */
void goals_record_save_self_fence_goal(struct agent *a, const Gantry__SelfFenceGoal *goal);
