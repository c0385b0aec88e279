/* Imports in the model. gantry-import sends ordinary commands, which name its task (Command.import_task). The task owns
 * the volumes that they create until its domain exists, and deletes them if it fails. */
#pragma once

#include "clusterd/core/model/model_internal.h"

/* Refuses, with STATUS_CONSTRAINT, a command of an import that has ended or is being cancelled. */
int model__admit_import_command(struct model_apply *a);
/* Gives the import what its command has created. */
void model__import_command_applied(struct model_apply *a);
/* Deletes what failed imports have left, and ends their tasks. */
void model__advance_imports(struct model_apply *a);
/* STATUS_CONSTRAINT: its domain exists already. */
int model__import_cancel(struct model_apply *a, Gantry__Task *task);
/* Cancels a VOLUME_CREATE. STATUS_CONSTRAINT: it copies no file or upload. */
int model__volume_import_cancel(struct model_apply *a, Gantry__Task *task);
void model__import_host_died(struct model_apply *a, Gantry__Task *task, const char *host);
/* Returns whether an import or export would fail if the host were switched off. */
bool model_is_host_copying_images(const struct model *m, const char *host);
