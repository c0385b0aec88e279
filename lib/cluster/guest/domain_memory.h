/* The memory that a domain can use. Placement and the limit of its control group build on this. Pure. */
#pragma once

#include <stdint.h>

#include "proto/domain.pb-c.h"

#define DOMAIN_OVERHEAD_MIB 96	  /* QEMU's program, device models and queues */
#define DOMAIN_OVERHEAD_SHARE 128 /* and this share of the guest's memory: page tables, EPT, dirty bitmaps */
#define BALLOON_NEAR_BYTES (1u << 20)

/* Returns what the guest can take if its balloon holds nothing. */
static inline uint64_t domain_memory_max(const Gantry__DomainSpec *spec)
{
	return spec->max_memory_bytes > spec->memory_bytes ? spec->max_memory_bytes : spec->memory_bytes;
}

/* Returns what QEMU and the kernel need for it besides, in the long run. */
static inline uint64_t domain_memory_overhead(const Gantry__DomainSpec *spec)
{
	return ((uint64_t)(DOMAIN_OVERHEAD_MIB + spec->video_memory_mib) << 20) +
	       domain_memory_max(spec) / DOMAIN_OVERHEAD_SHARE;
}

/* Returns whether a balloon that leaves so much to the guest has reached the specification's goal. */
static inline bool domain_memory_balloon_obeys(const Gantry__DomainSpec *spec, uint64_t balloon_bytes)
{
	return balloon_bytes <= spec->memory_bytes + BALLOON_NEAR_BYTES;
}
