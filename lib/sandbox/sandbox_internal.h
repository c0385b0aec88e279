/* The steps of sandbox_enter(). Errors of all functions: the errno of mount(2), or of another system call. */
#pragma once

#include <errno.h>
#include <string.h>

#include "lib/sandbox/sandbox.h"

/* Gives the process a mount namespace that has only these paths, /proc and SANDBOX_TMP. */
int sandbox__replace_root(const struct sandbox_path *paths, size_t n, struct err *err);
/* Lets the process open only these paths; only_writes: it can read others. Does nothing if the kernel has no Landlock.
 */
int sandbox__apply_landlock(const struct sandbox_path *paths, size_t n, bool only_writes, struct err *err);
/* acts_as_root: its file system user is root. */
int sandbox__filter_system_calls(unsigned flags, bool acts_as_root, struct err *err);

static inline int sandbox__fail(const char *step, const char *object, struct err *err)
{
	return err_set(err, errno, "the sandbox cannot %s %s: %s", step, object, strerror(errno));
}
