/* Identifies the current boot of the host. */
#pragma once

#include "lib/base/err.h"

#define BOOT_ID_CHARS 16

/* Returns the same text until the host boots again, when /run is empty. In a container the kernel's own boot id would
 * be that of the machine. -EIO: there are no random numbers. Also fails like atomic_file_read() or
 * atomic_file_write(). */
int boot_id_load_or_create(char ret[BOOT_ID_CHARS + 1], struct err *err);
