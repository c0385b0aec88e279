/* The help. */
#pragma once

#include "clusterctl/command.h"

void command_help_overview(struct buf *out);
void command_help_for_subcommand(const struct command *command, struct buf *out);
/* Prints text to stdout, wrapped to the terminal's width, and frees it. */
void command_help_print(struct buf *text);
/* Fails like command_find_by_argv(). */
int cmd_help(struct invocation *inv);
