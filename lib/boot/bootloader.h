/* Reads kernel, initrd and command line from a guest's disk, as Xen's pygrub does. A child process interprets the disk,
 * in a sandbox without files or network; it asks its parent for each part. */
#pragma once

#include "lib/base/buf.h"
#include "lib/boot/boot_image.h"

#define BOOTLOADER_CHUNK_BYTES (512u << 10) /* size and alignment of all reads */

/* gantry-bootloader KERNEL-FILE INITRD-FILE MAX-BYTES KERNEL RAMDISK ARGS OPTIONS EXPORT SERVER...
 * SERVER is the command of an NBD server, which gets its listening socket as descriptor 3. The program writes the files
 * that the guest has, and prints the command line; or, with the status EX_DATAERR, why the disk does not boot. */
#define BOOTLOADER_PROGRAM "gantry-bootloader"

struct boot_request {
	const char *kernel, *ramdisk; /* paths in the guest, in place of its menu; or "" */
	const char *args;	      /* appended to the command line */
	const char *options;	      /* pygrub's: --entry, --kernel, --ramdisk, --args and --offset count */
	uint64_t max_bytes;	      /* of kernel and initrd; at most LIMIT_BOOT_FILES_BYTES counts */
	uint32_t timeout_ms;
	bool only_check;     /* returns no files, but also checks that the guest would find its disks */
	bool needs_virtio_1; /* see boot_image_check_kernel() */
	bool only_fstab;     /* with only_check: the kernel comes from elsewhere */
};

/* With pv-grub as `kernel` the other keys are meant for that program. */
#define BOOT_REQUEST_OF_SPEC(spec)                                                                                     \
	((struct boot_request){.kernel = *(spec)->bootloader ? (spec)->kernel : "",                                    \
			       .ramdisk = *(spec)->bootloader ? (spec)->ramdisk : "",                                  \
			       .args = *(spec)->bootloader ? (spec)->cmdline : "",                                     \
			       .options = (spec)->bootloader_args,                                                     \
			       .max_bytes = (spec)->memory_bytes,                                                      \
			       .timeout_ms = LIMIT_BOOT_MS})

/* Without a kernel, the disk has no menu that is readable here, but a boot sector for the firmware. */
struct boot_result {
	struct buf kernel, initrd;
	struct buf cmdline; /* printable ASCII */
};

/* Blocks. The caller frees *ret, which begins as zeros, also after an error. -ENOEXEC: the disk does not boot, or
 * exceeds a limit; the text is printable ASCII. Also fails like disk->read(), socketpair(2) or fork(2). */
int bootloader_read(const struct boot_image *disk, const struct boot_request *request, struct boot_result *ret,
		    struct err *err);
void boot_result_free(struct boot_result *result);
