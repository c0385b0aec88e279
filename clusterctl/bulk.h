/* Runs a command for each selected object. A command's function knows only one object, and blocks until it is done, so
 * actions run in a process each. One that fails is reported on stderr, and does not stop the others.
 *
 * Queries print one table, or one array of their objects. For programs, actions print an array of
 * {name, exit_status, error, result}, where `result` is what the command prints for one name. */
#pragma once

#include "clusterctl/selection.h"

/* Returns the exit status: that of the failures if they all have the same, otherwise 1. Fails like confirm_selection()
 * or output_print_object(), or with the errno of mmap(2). */
int bulk_run(struct invocation *inv, const struct selection *s);
