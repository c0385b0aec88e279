/* How much capacity a pool of Ceph has, from what its monitors say. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>
#include <jansson.h>

#include "lib/cluster/pool_full.h"
#include "storage/drivers/ceph_capacity.h"

#define GIB (1ull << 30)

static struct ceph_capacity parse_capacity(json_t *df, json_t *health)
{
	struct ceph_capacity capacity;

	ceph_capacity_parse(df, health, "vms", &capacity);
	json_decref(df);
	json_decref(health);
	return capacity;
}

/* Sizes in GiB: of all disks, and of the pool, which keeps three copies. */
static json_t *df_of(json_int_t raw, json_int_t raw_free, json_int_t stored, json_int_t free, json_int_t quota)
{
	return json_pack("{s:{s:I, s:I}, s:[{s:s, s:{s:I, s:I}}, {s:s, s:{s:I, s:I, s:I}}]}", "stats", "total_bytes",
			 raw * (json_int_t)GIB, "total_avail_bytes", raw_free * (json_int_t)GIB, "pools", "name",
			 "other", "stats", "stored", (json_int_t)1, "max_avail", (json_int_t)1, "name", "vms", "stats",
			 "stored", stored * (json_int_t)GIB, "max_avail", free * (json_int_t)GIB, "quota_bytes",
			 quota * (json_int_t)GIB);
}

static bool nearly_full(const struct ceph_capacity *capacity)
{
	Gantry__PoolReport report = GANTRY__POOL_REPORT__INIT;

	report.ok = true;
	report.capacity_bytes = capacity->total_bytes;
	report.free_bytes = capacity->free_bytes;
	return pool_is_nearly_full(&report, false);
}

static void test_ceph_capacity_accounts_for_other_pools(void **state)
{
	struct ceph_capacity capacity = parse_capacity(df_of(3000, 1500, 10, 500, 0), json_object());

	assert_true(capacity.known);
	assert_int_equal(capacity.free_bytes / GIB, 500);
	assert_int_equal(capacity.total_bytes / GIB, 1000);
	assert_string_equal(capacity.warning, "");
	assert_false(nearly_full(&capacity));
	capacity = parse_capacity(df_of(3000, 240, 10, 80, 0), json_object());
	assert_true(nearly_full(&capacity));
}

static struct ceph_capacity half_full_with(const char *check, const char *message)
{
	return parse_capacity(df_of(3000, 1500, 10, 500, 0),
			      json_pack("{s:{s:{s:{s:s}}}}", "checks", check, "summary", "message", message));
}

static void test_ceph_quota_of_other_pool_is_ignored(void **state)
{
	struct ceph_capacity capacity = half_full_with("POOL_FULL", "1 pool(s) full");

	assert_false(capacity.nearly_full);
	assert_false(nearly_full(&capacity));
}

static void test_one_nearfull_or_full_osd_raises_ceph_pool_warning(void **state)
{
	struct ceph_capacity capacity = half_full_with("OSD_NEARFULL", "1 nearfull osd(s)");

	assert_true(capacity.nearly_full);
	assert_true(nearly_full(&capacity));
	assert_string_equal(capacity.warning, "Ceph is nearly full (1 nearfull osd(s))");
	capacity = half_full_with("OSD_FULL", "1 full osd(s)");
	assert_string_equal(capacity.warning, "Ceph is full (1 full osd(s))");
}

static void test_ceph_quota_limits_pool_capacity(void **state)
{
	struct ceph_capacity capacity = parse_capacity(df_of(3000, 1500, 95, 500, 100), json_object());

	assert_int_equal(capacity.total_bytes / GIB, 100);
	assert_int_equal(capacity.free_bytes / GIB, 5);
	capacity = parse_capacity(df_of(3000, 1500, 110, 500, 100), json_object());
	assert_int_equal(capacity.free_bytes, 0);
	assert_true(nearly_full(&capacity));
}

static void test_full_ceph_pool_still_reports_size(void **state)
{
	struct ceph_capacity capacity = parse_capacity(df_of(3000, 0, 900, 0, 0), json_object());

	assert_int_equal(capacity.total_bytes / GIB, 900);
	assert_true(nearly_full(&capacity));
}

static void test_ceph_capacity_is_unknown_without_mgr(void **state)
{
	struct ceph_capacity capacity = parse_capacity(df_of(0, 0, 0, 0, 0), json_object());

	assert_false(capacity.known);
	assert_non_null(strstr(capacity.warning, "ceph-mgr"));
	assert_false(nearly_full(&capacity));
	capacity = parse_capacity(json_object(), json_object());
	assert_false(capacity.known);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_ceph_capacity_accounts_for_other_pools),
		cmocka_unit_test(test_one_nearfull_or_full_osd_raises_ceph_pool_warning),
		cmocka_unit_test(test_ceph_quota_of_other_pool_is_ignored),
		cmocka_unit_test(test_ceph_quota_limits_pool_capacity),
		cmocka_unit_test(test_full_ceph_pool_still_reports_size),
		cmocka_unit_test(test_ceph_capacity_is_unknown_without_mgr),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
