/* The files of one layer of a disk on ESXi: a descriptor, and the extent that it names. The base is flat; each snapshot
 * adds a delta with what was written since. Errors in the files are -EINVAL with status 65. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"

#define VMDK_NO_PARENT 0xffffffffu
#define VMDK_NAME_CHARS 255

enum vmdk_kind { VMDK_FLAT, VMDK_VMFS_SPARSE, VMDK_SE_SPARSE };

struct vmdk_descriptor {
	uint32_t cid, parent_cid; /* ESXi draws a new content ID at the first write after it opens a layer */
	enum vmdk_kind kind;
	uint64_t size_bytes;
	char extent[VMDK_NAME_CHARS + 1]; /* a file beside the descriptor */
};

/* Parses a descriptor. -EINVAL: it is invalid. -ENOTSUP if the data is not in a single file beside the descriptor, as
 * on vSAN and vVols. */
int vmdk_descriptor_read(const char *text, size_t len, struct vmdk_descriptor *ret, struct err *err);

/* Receives len bytes for the disk at offset; data NULL: zeros. A result other than 0 ends the walk. */
typedef int (*vmdk_write_fn)(void *user, uint64_t offset, const void *data, size_t len);
/* Passes everything that the delta in fd changes to write(), in ascending order and within d->size_bytes. -EINVAL: the
 * delta is invalid; otherwise the errno of pread(2), or what the callback returns. */
int vmdk_delta_walk(int fd, const struct vmdk_descriptor *d, vmdk_write_fn write, void *user, struct err *err);
