/* How much space a pool of Ceph has and where its daemons are, by the answers of the monitors. Pure. */
#pragma once

#include <jansson.h>
#include <stdint.h>

struct ceph_capacity {
	bool known; /* false: no manager is active, which would count it */
	uint64_t total_bytes, free_bytes;
	bool nearly_full;
	char warning[200]; /* empty: none */
};

/* Ceph stops all writes when its fullest disk is full, however much space others have: when it warns of that, at most 5
 * % count as free. */
void ceph_capacity_parse(const json_t *df, const json_t *health, const char *pool, struct ceph_capacity *ret);
/* Appends the IP addresses of the "mons" of `mon dump` or the "osds" of `osd dump`, unless the list has them. */
void ceph_daemons_parse(const json_t *daemons, char ***list, size_t *n);
