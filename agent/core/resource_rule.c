#include "agent/core/resource_rule.h"

#include "agent/core/pre_copy_rule.h"
#include "lib/base/limits.h"
#include "lib/cluster/guest/domain_memory.h"

#define MIB (1ull << 20)
#define LINUX_WEIGHT 100
#define LINUX_WEIGHT_MAX 10000
#define XEN_WEIGHT 256
/* The limit is for peaks: it adds these to the overhead that placement counts. */
#define QEMU_PEAK_MIB 416
#define QEMU_PEAK_SHARES 3 /* of DOMAIN_OVERHEAD_SHARE */
#define TCG_MIB 1024	   /* QEMU's largest buffer of translated code */
/* Up to 32 MiB each for the L2 caches of a qcow2 image and of its backing image, and 32 MiB for a Ceph client and the
 * buffers of a backup or a mirror. Twelve Ceph disks under write load needed 11 MiB each during a backup. */
#define DISK_MIB 96
#define CHANNEL_MIB 8 /* socket buffers of a migration channel */
#define TPM_MIB 64    /* swtpm, its relay, and the qemu-img that stores its state */

/* The jobs are always included, so that the limit need not rise before one begins. */
static uint64_t qemu_peak_mib(const Gantry__DomainSpec *spec, bool tcg)
{
	return QEMU_PEAK_MIB + spec->n_disks * DISK_MIB + LIMIT_MIGRATION_CHANNELS * CHANNEL_MIB + PRE_COPY_BUFFER_MIB +
	       (spec->tpm ? TPM_MIB : 0) + (tcg ? TCG_MIB : 0);
}

struct resource_limits resource_compute_cgroup_limits(const Gantry__DomainSpec *spec, bool moving, bool tcg)
{
	uint64_t weight = spec->cpu_weight ? (uint64_t)spec->cpu_weight * LINUX_WEIGHT / XEN_WEIGHT : LINUX_WEIGHT;
	uint64_t guest = domain_memory_max(spec);
	struct resource_limits limits = {.cpu_weight = (uint32_t)weight};

	if (weight < 1)
		limits.cpu_weight = 1;
	else if (weight > LINUX_WEIGHT_MAX)
		limits.cpu_weight = LINUX_WEIGHT_MAX;
	if (!moving)
		limits.cpu_quota_us = (uint64_t)spec->cap_percent * (RESOURCE_PERIOD_US / 100);
	limits.memory_bytes = guest + domain_memory_overhead(spec) + guest / DOMAIN_OVERHEAD_SHARE * QEMU_PEAK_SHARES +
			      qemu_peak_mib(spec, tcg) * MIB;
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
