/* A domain's specification in terms of Linux's control groups (cgroup v2): pure. */
#pragma once

#include <stdint.h>

#include "lib/base/cpu_mask.h"
#include "proto/domain.pb-c.h"

#define RESOURCE_PERIOD_US 100000 /* period of cpu.max, the kernel's default */

struct resource_limits {
	uint32_t cpu_weight;   /* 1 to 10000; Linux's default is 100, Xen's is 256 */
	uint64_t cpu_quota_us; /* per RESOURCE_PERIOD_US; 0: no limit */
	uint64_t memory_bytes; /* memory of the guest and of QEMU itself */
};

/* moving: a migration or a save is in progress; that work is QEMU's and not the guest's, so no cap applies. tcg: QEMU
 * translates the guest's code, and caches the result. */
struct resource_limits resource_compute_cgroup_limits(const Gantry__DomainSpec *spec, bool moving, bool tcg);

/* Emulates soft affinity, which Linux lacks. A thread that runs outside the preferred processors (on `cpu`) is moved
 * back: for a moment it may run only on *ret, and then on all of `hard` again. False: the thread needs no move, or the
 * two sets have nothing in common. */
bool resource_soft_affinity_step(const struct cpu_mask *hard, const struct cpu_mask *soft, unsigned cpu,
				 struct cpu_mask *ret);
