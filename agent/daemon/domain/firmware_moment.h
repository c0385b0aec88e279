/* Gets a domain's firmware store as it was at the moment of a snapshot or backup of its disks. The guest may run
 * meanwhile, so the store is read before and after that moment: if nothing has changed, it belongs to the disks.
 * Otherwise the caller begins again, which is rare, as a guest seldom changes its variables or its TPM. */
#pragma once

#include <string.h>

#include "lib/base/buf.h"

#define NVRAM_COPY_TRIES 8
#define NVRAM_COPY_FAILED "the guest keeps changing its UEFI variables or its TPM: try again when it has booted"

static inline bool firmware_nvram_copy_is_consistent(const void *before, size_t len, const struct buf *after)
{
	return len == after->len && (len == 0 || memcmp(before, after->data, len) == 0);
}
