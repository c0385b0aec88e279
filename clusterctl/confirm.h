/* Asks before a command destroys data: once, on the terminal, naming what is lost. --yes answers in advance; without
 * it and without a terminal the command is refused. The row of the command says when (struct command_confirm).
 *
 * A command may first run as a trial (inv->trial), so without inv->yes it must change nothing except by task_run().
 *
 * Errors of all functions: -EPERM with STATUS_NEEDS_FORCE: the loss is not confirmed, and nothing was changed. */
#pragma once

#include "clusterctl/selection.h"

/* Runs a command for one object or none, and asks if necessary. Also returns and fails like the command. */
int confirm_and_run(struct invocation *inv);
/* Asks for all selected objects before any is changed. ret_yes[i]: the loss of the i-th is confirmed. Also fails like
 * the command, if a name is unknown or the cluster does not answer. */
int confirm_selection(struct invocation *inv, const struct selection *s, bool *ret_yes);
