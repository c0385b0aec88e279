#include "storage/drivers/ceph_capacity.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

static uint64_t get_json_integer(const json_t *object, const char *key)
{
	json_int_t n = json_integer_value(json_object_get(object, key));

	return n > 0 ? (uint64_t)n : 0;
}

static const json_t *find_ceph_pool_stats(const json_t *df, const char *name)
{
	const json_t *pools = json_object_get(df, "pools");

	for (size_t i = 0; i < json_array_size(pools); i++) {
		const json_t *pool = json_array_get(pools, i);
		const char *is = json_string_value(json_object_get(pool, "name"));

		if (is && strcmp(is, name) == 0)
			return json_object_get(pool, "stats");
	}
	return NULL;
}

/* Returns the message of a health check that has failed; NULL: it has not. Borrowed. */
static const char *ceph_health_check_message(const json_t *health, const char *name)
{
	const json_t *check = json_object_get(json_object_get(health, "checks"), name);

	return json_string_value(json_object_get(json_object_get(check, "summary"), "message"));
}

static uint64_t min_u64(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

void ceph_capacity_parse(const json_t *df, const json_t *health, const char *pool, struct ceph_capacity *ret)
{
	const json_t *all = json_object_get(df, "stats"), *its = find_ceph_pool_stats(df, pool);
	uint64_t raw = get_json_integer(all, "total_bytes"), raw_free = get_json_integer(all, "total_avail_bytes");
	uint64_t stored = get_json_integer(its, "stored"), quota = get_json_integer(its, "quota_bytes");
	/* Not POOL_FULL: it is also about the quotas of other pools. */
	const char *full = ceph_health_check_message(health, "OSD_FULL");
	const char *backfill_full = ceph_health_check_message(health, "OSD_BACKFILLFULL");
	const char *filling = full ?: backfill_full ?: ceph_health_check_message(health, "OSD_NEARFULL");

	*ret = (struct ceph_capacity){.known = raw > 0 && its, .free_bytes = get_json_integer(its, "max_avail")};
	/* Other pools are on the same disks: the whole is to what is free here as it is for the disks. */
	if (raw_free > 0)
		ret->total_bytes = (uint64_t)((double)ret->free_bytes * (double)raw / (double)raw_free);
	if (ret->total_bytes < stored + ret->free_bytes)
		ret->total_bytes = stored + ret->free_bytes;
	if (quota > 0) {
		ret->total_bytes = min_u64(ret->total_bytes, quota);
		ret->free_bytes = min_u64(ret->free_bytes, quota > stored ? quota - stored : 0);
	}
	if (!ret->known)
		snprintf(ret->warning, sizeof(ret->warning),
			 "Ceph has no active manager, and does not know how much capacity it has: start ceph-mgr");
	if (!filling)
		return;
	ret->nearly_full = true;
	ret->free_bytes = min_u64(ret->free_bytes, ret->total_bytes / 20);
	snprintf(ret->warning, sizeof(ret->warning), "Ceph is %s (%.100s)", full ? "full" : "nearly full", filling);
}

/* endpoint: "192.0.2.1:6800" or "[fd00::1]:6800". A daemon that has never run has port 0. */
static void add_daemon_address(const char *endpoint, char ***list, size_t *n)
{
	const char *port = endpoint ? strrchr(endpoint, ':') : NULL;
	const int bracket = port && *endpoint == '[';
	_cleanup_free_ char *address = NULL;

	if (!port || strcmp(port, ":0") == 0)
		return;
	address = str_printf("%.*s", (int)(port - endpoint) - 2 * bracket, endpoint + bracket);
	if (!pb_strings_contain(*list, *n, address))
		pb_string_append(list, n, address);
}

void ceph_daemons_parse(const json_t *daemons, char ***list, size_t *n)
{
	static const char *const networks[] = {"public_addrs", "cluster_addrs"};

	for (size_t i = 0; i < json_array_size(daemons); i++) {
		for (size_t k = 0; k < ARRAY_SIZE(networks); k++) {
			const json_t *all =
				json_object_get(json_object_get(json_array_get(daemons, i), networks[k]), "addrvec");

			for (size_t at = 0; at < json_array_size(all); at++)
				add_daemon_address(json_string_value(json_object_get(json_array_get(all, at), "addr")),
						   list, n);
		}
	}
}
