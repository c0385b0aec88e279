#include "agent/core/resource_rule.h"

#define MIB (1ull << 20)
#define LINUX_WEIGHT 100
#define LINUX_WEIGHT_MAX 10000
#define XEN_WEIGHT 256
#define QEMU_MIB 512  /* program, device models, queues, buffers of a migration */
#define QEMU_SHARE 32 /* plus this share of the guest's memory: page tables, dirty bitmaps, caches of disk formats */
#define TCG_MIB 1024  /* QEMU's largest buffer of translated code */

struct resource_limits resource_compute_cgroup_limits(const Gantry__DomainSpec *spec, bool moving, bool tcg)
{
	uint64_t weight = spec->cpu_weight ? (uint64_t)spec->cpu_weight * LINUX_WEIGHT / XEN_WEIGHT : LINUX_WEIGHT;
	uint64_t guest = spec->max_memory_bytes > spec->memory_bytes ? spec->max_memory_bytes : spec->memory_bytes;
	struct resource_limits limits = {.cpu_weight = (uint32_t)weight};

	if (weight < 1)
		limits.cpu_weight = 1;
	else if (weight > LINUX_WEIGHT_MAX)
		limits.cpu_weight = LINUX_WEIGHT_MAX;
	if (!moving)
		limits.cpu_quota_us = (uint64_t)spec->cap_percent * (RESOURCE_PERIOD_US / 100);
	limits.memory_bytes =
		guest + guest / QEMU_SHARE + (spec->video_memory_mib + QEMU_MIB + (tcg ? TCG_MIB : 0)) * MIB;
	return limits;
}

bool resource_soft_affinity_step(const struct cpu_mask *hard, const struct cpu_mask *soft, unsigned cpu,
				 struct cpu_mask *ret)
{
	struct cpu_mask both = *hard;

	cpu_mask_intersect(&both, soft);
	if (cpu_mask_is_empty(&both) || cpu_mask_has(&both, cpu))
		return false;
	*ret = both;
	return true;
}
