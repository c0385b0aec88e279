/* The fast path for leases with libnfs, against the export GANTRY_TEST_NFS=URL. */
#include <errno.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/cleanup.h"
#include "storage/lease.h"

#define ID(volume, host, generation)                                                                                   \
	(&(struct lease_id){volume, host, "6c0e9a52-1f4b-4d7e-8a33-5b2f7c9d0e11", "web", generation})

static struct pool_fs *a, *b;
static struct err err;

/* Since the last call. Each request is one TCP segment, as the next one waits for its reply. */
static unsigned count_requests(void)
{
	static unsigned total;
	unsigned before = total;

	total = 0;
	for (int fd = 0; fd < 64; fd++) {
		struct tcp_info info;

		if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof(info)}) == 0)
			total += info.tcpi_data_segs_out - info.tcpi_total_retrans;
	}
	return total - before;
}

static void test_hand_over_takes_five_requests_on_any_connection(void **state)
{
	assert_int_equal(lease_acquire_on_volume(a, ID("given", "hostA", 1), NULL, &err), 0);
	count_requests();
	assert_int_equal(lease_hand_over_volume(b, ID("given", "hostA", 1), "hostB", 2, &err), 0);
	assert_int_equal(count_requests(), 5);
}

static void test_acquisition_takes_seven_requests(void **state)
{
	assert_int_equal(lease_acquire_on_volume(a, ID("taken", "hostA", 1), NULL, &err), 0);
	assert_int_equal(lease_hand_over_volume(a, ID("taken", "hostA", 1), "hostB", 2, &err), 0);
	count_requests();
	assert_int_equal(lease_acquire_on_volume(b, ID("taken", "hostB", 2), NULL, &err), 0);
	assert_int_equal(count_requests(), 7);
}

static void test_holder_notices_replaced_lease_directory(void **state)
{
	assert_int_equal(lease_acquire_on_volume(a, ID("moved", "hostA", 1), NULL, &err), 0);
	assert_int_equal(pool_fs_rename(b, LEASE_DIRECTORY "/moved", "aside", &err), 0);
	assert_int_equal(lease_acquire_on_volume(b, ID("moved", "hostB", 2), NULL, &err), 0);
	assert_int_equal(lease_renew_on_volume(a, ID("moved", "hostA", 1), &err), -ESTALE);
}

static void test_record_is_created_exclusively_and_missed_after_removal(void **state)
{
	const char *name = LEASE_DIRECTORY "/record";

	assert_int_equal(pool_fs_create_file(a, name, "a", 1, &err), 0);
	assert_int_equal(pool_fs_create_file(b, name, "b", 1, &err), -EEXIST);
	assert_int_equal(pool_fs_remove_file(b, name, &err), 0);
	assert_int_equal(pool_fs_overwrite(a, name, "c", 1, &err), -ENOENT);
}

static void test_listing_longer_than_one_reply_is_complete(void **state)
{
	char **names;
	size_t n;

	assert_int_equal(pool_fs_mkdir(a, LEASE_DIRECTORY "/long", &err), 0);
	for (int i = 0; i < 100; i++) {
		_cleanup_free_ char *name = str_printf(LEASE_DIRECTORY "/long/%0100d", i);

		assert_int_equal(pool_fs_create_file(a, name, "a", 1, &err), 0);
	}
	assert_int_equal(pool_fs_list(b, LEASE_DIRECTORY "/long", &names, &n, &err), 0);
	assert_int_equal(n, 100);
	pool_fs_free_list(names, n);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_hand_over_takes_five_requests_on_any_connection),
		cmocka_unit_test(test_acquisition_takes_seven_requests),
		cmocka_unit_test(test_holder_notices_replaced_lease_directory),
		cmocka_unit_test(test_record_is_created_exclusively_and_missed_after_removal),
		cmocka_unit_test(test_listing_longer_than_one_reply_is_complete),
	};
	Gantry__Pool pool = GANTRY__POOL__INIT;
	int failed;

	pool.type = GANTRY__POOL_TYPE__POOL_TYPE_NFS;
	pool.target = getenv("GANTRY_TEST_NFS");
	assert_non_null(pool.target);
	assert_int_equal(pool_fs_open(&pool, &a, &err) ?: pool_fs_open(&pool, &b, &err), 0);
	failed = cmocka_run_group_tests(tests, NULL, NULL);
	pool_fs_close(a);
	pool_fs_close(b);
	return failed;
}
