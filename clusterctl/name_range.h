/* Ranges of names or addresses. Pure. */
#pragma once

#include <stddef.h>

#include "lib/base/err.h"

/* Expands "web[1-20]" to web1 to web20, and "web[01-20]" to web01 to web20; a word without brackets stays as it is. The
 * limit is LIMIT_CLONES names. -EINVAL names the word. Owner of *ret and each name: caller. */
int name_range_expand(const char *text, char ***ret, size_t *ret_n, struct err *err);
