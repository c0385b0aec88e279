/* A set of hosts, by their positions in the planner's snapshot. {0} is the empty set. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define SCHED_HOSTS_MAX 1024

struct sched_hosts {
	uint64_t bits[SCHED_HOSTS_MAX / 64];
};

/* A negative host is in no set. */
static inline bool sched_hosts_contains(const struct sched_hosts *set, int host)
{
	return host >= 0 && set->bits[host / 64] >> host % 64 & 1;
}

/* Adds the host to the set (in) or removes it. */
static inline void sched_hosts_add_or_remove(struct sched_hosts *set, int host, bool in)
{
	uint64_t bit = UINT64_C(1) << host % 64;

	set->bits[host / 64] = in ? set->bits[host / 64] | bit : set->bits[host / 64] & ~bit;
}

/* Returns the set with one more host. */
static inline struct sched_hosts sched_hosts_plus_host(struct sched_hosts set, int host)
{
	sched_hosts_add_or_remove(&set, host, true);
	return set;
}

/* Returns the hosts of a that are not in b. */
static inline struct sched_hosts sched_hosts_difference(struct sched_hosts a, const struct sched_hosts *b)
{
	for (size_t i = 0; i < SCHED_HOSTS_MAX / 64; i++)
		a.bits[i] &= ~b->bits[i];
	return a;
}

static inline size_t sched_hosts_count(const struct sched_hosts *set)
{
	size_t n = 0;

	for (size_t i = 0; i < SCHED_HOSTS_MAX / 64; i++)
		n += set->bits[i] ? (size_t)__builtin_popcountll(set->bits[i]) : 0;
	return n;
}
