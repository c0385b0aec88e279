/* Strings in corosync's configuration map. */
#pragma once

#include <corosync/cmap.h>

/* Copies a key's value into the `size` bytes of `ret`, truncated if necessary. Returns the error of cmap_get_string(),
 * and then leaves `ret` alone. Blocks. */
cs_error_t cmap_string_read(cmap_handle_t handle, const char *key, char *ret, size_t size);
