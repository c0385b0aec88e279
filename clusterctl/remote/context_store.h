/* The user's contexts: one file of JSON for each, in gantry/contexts below XDG_CONFIG_HOME, which only the user can
 * read. Errors of all functions: -EINVAL: the name or the file is invalid; -ENOENT: there is no such context, or no
 * home directory; those of atomic_file.h. */
#pragma once

#include "lib/base/err.h"
#include "proto/ctl.pb-c.h"

#define CONTEXT_LOCAL "local" /* this host's clusterd; it has no file */

/* Checks that a context could be stored under this name. */
int context_store_check_name(const char *name, struct err *err);
/* Owner of *ret: caller. Its `cluster` is never NULL. */
int context_store_load(const char *name, Gantry__ClientContext **ret, struct err *err);
int context_store_save(const char *name, const Gantry__ClientContext *context, struct err *err);
/* If it was the current context, CONTEXT_LOCAL becomes that. */
int context_store_delete(const char *name, struct err *err);
/* Appends the sorted names. Owner: caller. */
void context_store_list(char ***names, size_t *n);
/* Returns the name of the current context. Owner: caller. */
char *context_store_current(void);
int context_store_set_current(const char *name, struct err *err);
