/* Sets of host CPUs in xl's notation ("0-3,^2", "node:1", "all"), for `cpus` in xl.cfg and for `vcpu-pin`. Pure. The
 * items are separated by commas and applied from left to right: [^][node:|nodes:](all|N[-M]). */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/limits.h"

struct cpu_mask {
	uint8_t bits[LIMIT_HOST_CPUS / 8];
	bool others; /* includes CPUs with unknown numbers: those of a node, or beyond LIMIT_HOST_CPUS */
};
/* The CPUs of one host. */
struct cpu_host {
	struct cpu_mask online;
	struct cpu_mask *nodes; /* [i]: those of NUMA node i; NULL: not known */
	size_t n_nodes;
};

/* Parses a text. Returns NULL, or a static text with the error: a wrong format, or no CPU left. Without `host` it can
 * be any host, and every node has some CPUs; with it *ret only contains existing CPUs. ret may be NULL. */
const char *cpu_mask_parse(const char *text, const struct cpu_host *host, struct cpu_mask *ret);
bool cpu_mask_is_empty(const struct cpu_mask *m);
bool cpu_mask_has(const struct cpu_mask *m, unsigned cpu);
void cpu_mask_set(struct cpu_mask *m, unsigned cpu);
/* Adds the CPUs of `more`; removes those that are not in `of`. */
void cpu_mask_union(struct cpu_mask *m, const struct cpu_mask *more);
void cpu_mask_intersect(struct cpu_mask *m, const struct cpu_mask *of);
/* Returns the pins of vCPU number `vcpu` from a specification's list (cpus, cpus_soft): a single text applies to all
 * vCPUs, otherwise text i to vCPU i; "all" without a text. Borrowed. */
const char *cpu_mask_text_of_vcpu(char *const *texts, size_t n, unsigned vcpu);
