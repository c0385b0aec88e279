#include "clusterd/daemon/corosync/cmap_string.h"

#include <stdio.h>
#include <stdlib.h>

/* cmap_get_string() asks for the length, and then for the value. If a reload deletes the key in between, it fails and
 * leaves a pointer to freed memory in its result. */
cs_error_t cmap_string_read(cmap_handle_t handle, const char *key, char *ret, size_t size)
{
	char *value;
	cs_error_t rc = cmap_get_string(handle, key, &value);

	if (rc != CS_OK)
		return rc;
	snprintf(ret, size, "%s", value);
	free(value);
	return CS_OK;
}
