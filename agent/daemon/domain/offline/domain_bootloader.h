/* The kernel of a domain with a bootloader (lib/boot). It is read from the disk for each boot, and deleted when QEMU
 * has loaded it. A QEMU that receives a guest gets a kernel that only resets the machine: if the guest was still in its
 * firmware, the domain then boots anew. */
#pragma once

#include "agent/daemon/domain/domain.h"
#include "hypervisor/qemu/qemu_args.h"

/* Returns whether the QEMU that is being launched needs a kernel from the disk. */
bool domain_bootloader_is_needed(const struct domain *d);
/* Reads it; the domain has its leases. cb is called later, once, and gets -ENOEXEC if the disk does not boot. -ENOEXEC:
 * there is no disk. Also fails like disk_server_add_disk() or subprocess_run(). */
int domain_bootloader_run(struct domain *d, storage_cb cb, void *data, struct err *err);
/* Returns the kernel for the domain's next QEMU, borrowed; all NULL if it has no bootloader. */
struct qemu_args_kernel domain_bootloader_kernel(const struct domain *d);
/* Creates the kernel that resets, if the domain may need it. Fails like atomic_file_write(). */
int domain_bootloader_write_reset_kernel(const struct domain *d, struct err *err);
