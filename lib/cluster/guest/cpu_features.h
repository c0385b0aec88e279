/* Sets of x86 CPU features, by QEMU's names. Pure. A feature that cpu_features.c does not list is in no set, so guests
 * get it only if a user names it. */
#pragma once

#include <protobuf-c/protobuf-c.h>
#include <stdint.h>

#include "lib/base/buf.h"

#define CPU_FEATURES_CHUNKS 8

struct cpu_features {
	uint64_t chunks[CPU_FEATURES_CHUNKS];
};

enum cpu_features_kind {
	/* Updates of microcode or newer processors take it away (TSX, MPX), or it only costs time (5-level paging). */
	CPU_FEATURES_TRANSIENT = 1 << 0,
	/* It restricts migration (invtsc, SGX) or needs further options of QEMU (the PMU). */
	CPU_FEATURES_BY_NAME = 1 << 1,
	CPU_FEATURES_NESTED = 1 << 2,	  /* VMX, SVM and their capabilities */
	CPU_FEATURES_MITIGATION = 1 << 3, /* controls speculation, or says that the CPU is not vulnerable */
};

static inline struct cpu_features cpu_features_union(struct cpu_features a, struct cpu_features b)
{
	for (size_t i = 0; i < CPU_FEATURES_CHUNKS; i++)
		a.chunks[i] |= b.chunks[i];
	return a;
}

static inline struct cpu_features cpu_features_intersection(struct cpu_features a, struct cpu_features b)
{
	for (size_t i = 0; i < CPU_FEATURES_CHUNKS; i++)
		a.chunks[i] &= b.chunks[i];
	return a;
}

/* Returns the features of `a` that `b` lacks. */
static inline struct cpu_features cpu_features_difference(struct cpu_features a, struct cpu_features b)
{
	for (size_t i = 0; i < CPU_FEATURES_CHUNKS; i++)
		a.chunks[i] &= ~b.chunks[i];
	return a;
}

static inline size_t cpu_features_count(struct cpu_features set)
{
	size_t n = 0;

	for (size_t i = 0; i < CPU_FEATURES_CHUNKS; i++)
		n += set.chunks[i] ? (size_t)__builtin_popcountll(set.chunks[i]) : 0;
	return n;
}

/* Adds a feature, in any spelling that QEMU accepts. Returns false if the name is unknown. */
bool cpu_features_add(struct cpu_features *set, const char *name);
bool cpu_features_has(struct cpu_features set, const char *name);
struct cpu_features cpu_features_remove(struct cpu_features set, const char *name);
/* Returns all features of these kinds (enum cpu_features_kind). */
struct cpu_features cpu_features_of_kind(unsigned kinds);
/* Returns the set without the features whose prerequisite it lacks: mds-no needs arch-capabilities. */
struct cpu_features cpu_features_drop_dependents(struct cpu_features set);
/* Returns the microarchitecture level of the x86-64 psABI, 1 to 4, or 0 for a CPU without 64 bits. */
unsigned cpu_features_level(struct cpu_features set);
/* Appends the first `most` names, each after the prefix, and the number of the others: " aes avx and 3 more". */
void cpu_features_format(struct cpu_features set, const char *prefix, size_t most, struct buf *out);

/* In messages, feature n is bit n % 8 of byte n / 8. */
struct cpu_features cpu_features_unpack(ProtobufCBinaryData bytes);
void cpu_features_pack(struct cpu_features set, ProtobufCBinaryData *ret);
