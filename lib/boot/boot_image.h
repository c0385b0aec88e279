/* The binary formats between a disk and a running kernel. Pure. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"
#include "lib/base/limits.h"

/* A disk or a file. */
struct boot_image {
	/* Fills a buffer of zeros, as far as the image reaches. Returns 0 or a negative errno. */
	int (*read)(void *data, void *buffer, size_t len, uint64_t offset, struct err *err);
	void *data;
};

struct boot_layout {
	/* Where file systems may begin, in bytes: the disk itself, its active partition, then the others. */
	uint64_t offsets[LIMIT_BOOT_PARTITIONS];
	size_t n;
};

/* Reads an MBR with its logical partitions, or a GPT. Fails like disk->read(). */
int boot_image_read_layout(const struct boot_image *disk, struct boot_layout *ret, struct err *err);
/* Sets *ret to whether a BIOS finds code on the disk, or UEFI a partition table. Reads whole sectors. Fails like
 * disk->read(). */
int boot_image_check_boot_sector(const struct boot_image *disk, bool uefi, bool *ret, struct err *err);
/* Checks that QEMU can start a kernel. needs_virtio_1: the machine has no legacy virtio devices. -ENOEXEC: the text
 * says why not, with this name. Also fails like kernel->read(). */
int boot_image_check_kernel(const struct boot_image *kernel, const char *name, bool needs_virtio_1, struct err *err);

#define BOOT_RESET_KERNEL_BYTES 4096
/* Writes a kernel in Linux's format that only resets the machine. */
void boot_image_make_reset_kernel(uint8_t ret[BOOT_RESET_KERNEL_BYTES]);
