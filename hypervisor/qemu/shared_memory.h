/* A guest's memory as a file, which a second QEMU can map (docs/internals/live-update.md). It is in no directory of the
 * host, and is freed when the last QEMU that has it exits. */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "lib/base/err.h"

struct shared_memory_id {
	uint64_t device, inode;
};

/* Creates sparse memory of this size. huge_page_bytes: the size of the reserved huge pages that it consists of; 0:
 * ordinary pages and transparent huge pages. Returns a descriptor, which the caller owns. Fails with the errno of
 * fsopen(2), memfd_create(2) or ftruncate(2). */
int shared_memory_create(uint64_t bytes, uint64_t huge_page_bytes, struct shared_memory_id *ret, struct err *err);
/* Returns an O_PATH descriptor of the memory that a QEMU has as QEMU_MEMORY_FD, which the caller owns.
 * -ESTALE: that is another file than `id`; -ENOENT: there is none. */
int shared_memory_open(pid_t qemu, struct shared_memory_id id, struct err *err);
