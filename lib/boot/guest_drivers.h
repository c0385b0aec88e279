/* Looks for proof that a guest of Xen would not find its disks as virtio devices. Only for use in the sandbox. Errors
 * of all functions: -ENOEXEC, with the remedy. */
#pragma once

#include "lib/boot/guest_fs.h"

/* Examines the configuration beside the kernel, and the modules in the initrd. */
int guest_drivers_check_virtio(struct guest_fs *fs, const char *kernel, const struct buf *initrd, struct err *err);
/* Examines /etc/fstab, if this file system has it. */
int guest_drivers_check_fstab(struct guest_fs *fs, struct err *err);
