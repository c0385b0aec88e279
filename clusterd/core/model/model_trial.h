/* The model's part of a dry run. */
#pragma once

#include "clusterd/core/model/model.h"

/* Applies the command to a copy of the model, after creating its planned volumes there. Returns its result, marked as
 * that of a dry run, and without a task. Owner: caller. */
Gantry__CommandResult *model_try_command(const struct model *m, const Gantry__Command *command);
