/* Files of xm, Xen's older tool, are Python programs. `create --python` runs them with the system's python3, without
 * the user's modules and root's rights, and with limits on time and memory (clusterctl/import/xm_program.py). */
#pragma once

#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"

/* Runs an xm configuration, which is a Python program. variables: n "name=value" from the command line. *ret: the
 * program's variables, for xlcfg_parse_xm(). -EINVAL, status 65: it has failed, and the text names file and line;
 * -ENOENT, status 69: python3 is missing. */
int xm_run_config(const char *path, const struct buf *program, const char *const *variables, size_t n, struct buf *ret,
		  struct err *err);
