/* Bounds what a user's command adds to the log and to the state, which keeps parts of it in hundreds of finished tasks.
 * The bound follows from the right that the command needs, so a new command or field is covered. Pure. */
#pragma once

#include "lib/base/err.h"
#include "proto/command.pb-c.h"

/* Checks a user's command before it is proposed. A text has at most LIMIT_PATH_CHARS, and it sets at most LIMIT_LABELS
 * labels. A command that a tenant can have the right for has LIMIT_COMMAND_BYTES when packed, and more for each
 * specification and new volume in it. Unknown fields count; pb_pack() drops them. -E2BIG: the text names the limit. */
int command_size_check(const Gantry__Command *command, struct err *err);
/* Returns whether a worker's command is small enough. No report of an agent comes near these bounds. */
bool command_size_fits_report(const Gantry__Command *command);
