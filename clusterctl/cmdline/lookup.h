/* Finds the command that a command line means. */
#pragma once

#include "clusterctl/command.h"

#define LOOKUP_TOKENS_MAX 2

/* Finds a command by its words, which may be abbreviated if unique. *ret_used: number of words used. -EINVAL: it is
 * unknown or ambiguous. */
int command_find_by_argv(const char *const *tokens, size_t n, const struct command **ret, size_t *ret_used,
			 struct err *err);
