/* The host's side of a guest's memory: private to its QEMU, or shared (hypervisor/qemu/shared_memory.h). */
#pragma once

#include "agent/daemon/domain/domain.h"
#include "lib/base/sys_usage.h"

/* Decides by the goals whether the QEMU that starts next gets shared memory, and creates that. *ret_fd: the caller's;
 * -1: the memory is private. Fails like shared_memory_create(). */
int domain_memory_create(struct domain *d, int *ret_fd, struct err *err);
/* Returns the memory that its QEMU has allocated; zeros without a QEMU. */
struct sys_process_memory domain_memory_usage(const struct domain *d);
