/* The values that an argument can have, for completion. Those of objects come from their `list` commands, so a user is
 * offered only what that user may see. */
#pragma once

#include "clusterctl/command.h"

/* Appends a line for each value, and nothing if the cluster refuses or does not answer. inv: the command line so far;
 * placeholder: the argument in the usage, such as "POOL/NAME"; typed: its beginning, which not all lines match. */
void candidates_append(struct invocation *inv, enum arg_kind kind, const char *placeholder, const char *typed,
		       struct buf *out);
