/* Describes running and finished tasks as text and as JSON. Pure. */
#pragma once

#include <jansson.h>

#include "proto/ctl.pb-c.h"

#define TASK_STAGES 6

const char *task_stage_to_string(Gantry__MigrationStage stage);
/* Returns the name of the domain, volume or repository that the task works on. The task owns it. */
const char *task_target_object_name(const Gantry__Task *task);
/* Returns the stage of a migration, from the latest report of the cluster or the agents. */
Gantry__MigrationStage task_migration_stage(const Gantry__CtlTask *now);
/* Returns "stage 3/6 pre-copy, round 2, 512 MiB remaining, ...", or the reason why it waits. Owner: caller. */
char *task_migration_progress_text(const Gantry__CtlTask *now);
/* Returns a line such as "web3: no capacity" for each clone that failed, and "14 of 20 clones are created". Owner:
 * caller.
 */
char *task_failed_clones_text(const Gantry__Task *task);
char *task_clone_progress_text(const Gantry__Task *task);
/* Returns what the start or the shutdown of a domain waits for, or "". Owner: caller. */
char *task_domain_wait_reason(const Gantry__CtlTask *now);
/* Returns whether the text begins with this name, so that it needs no prefix. */
bool task_message_has_name_prefix(const char *name, const char *text);
/* Returns "web1 migrated from hostA to hostB in 3.2 s, ..." for a migration, with lines for the parts of its downtime
 * and for the prediction. Owner: caller. */
char *task_result_summary_text(const Gantry__CtlTask *end);
/* Returns an object for `--progress json`. docs/admin/migration.md lists its fields, which are stable. New reference.
 */
json_t *task_progress_to_json(const Gantry__CtlTask *now);
