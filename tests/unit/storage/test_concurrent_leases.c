/* The leases of a domain are written at the same time: each write waits at a barrier until all have arrived.
 * GANTRY_TEST_NFS=URL runs the first test with that server. */
#include <stdatomic.h>

#include "lib/base/cleanup.h"
#include "storage/drivers/drivers_internal.h"
#include "storage/lease_record.h"
#include "tests/unit/storage_async_fixture.h"

#define DISKS 8
#define GIVE_UP_MS 10000

static atomic_uint arrived, expected; /* at the barrier */
static atomic_uint opened;
static atomic_bool in_helper, refuses_connections;
static atomic_int results[DISKS]; /* of the next write to each lease */
static atomic_uint skipped_s;
static Gantry__DomainSpec *spec;

typeof(pool_fs_overwrite) __real_pool_fs_overwrite, __wrap_pool_fs_overwrite;
typeof(dir__open_pool) __real_dir__open_pool, __wrap_dir__open_pool;
typeof(clock_gettime) __real_clock_gettime, __wrap_clock_gettime;

int __wrap_clock_gettime(clockid_t clock, struct timespec *ret)
{
	int rc = __real_clock_gettime(clock, ret);

	ret->tv_sec += skipped_s;
	return rc;
}

int __wrap_pool_fs_overwrite(struct pool_fs *fs, const char *name, const void *data, size_t len, struct err *e)
{
	struct lease_record record = {0};
	unsigned disk = DISKS;
	int rc;

	lease_record_parse_file_name(strrchr(name, '/') + 1, &record);
	lease_record_parse(data, len, &record);
	if (record.state == LEASE_HELD && record.renewals > 0)
		return __real_pool_fs_overwrite(fs, name, data, len, e);
	arrived++;
	sscanf(name, LEASE_DIRECTORY "/disk%u", &disk);
	rc = disk < DISKS ? atomic_exchange(&results[disk], 0) : 0;
	if (rc < 0)
		return err_set(e, -rc, "disk%u fails", disk);
	for (unsigned ms = 0; arrived < expected; ms++, usleep(1000))
		if (ms == GIVE_UP_MS)
			return err_set(e, EDEADLK, "only %u of %u writes overlap", arrived,
				       atomic_exchange(&expected, 0));
	return __real_pool_fs_overwrite(fs, name, data, len, e);
}

/* in_helper: opens the directory like a mount of NFS. */
int __wrap_dir__open_pool(const Gantry__Pool *pool, struct pool_fs **ret, struct err *e)
{
	Gantry__Pool mounted = *pool;

	opened++;
	if (refuses_connections)
		return err_set(e, EAGAIN, "too many connections");
	mounted.shared = true;
	return in_helper && !pool->shared ? dir_process__open_pool(&mounted, 60, ret, e)
					  : __real_dir__open_pool(pool, ret, e);
}

static void set_barrier(unsigned writes)
{
	arrived = 0;
	expected = writes;
}

static struct reply *new_reply(void)
{
	replies[0] = (struct reply){0};
	return &replies[0];
}

static void assert_reply(int rc)
{
	if (wait_reply(&replies[0], 60) != rc)
		fail_msg("%d instead of %d: %s", replies[0].rc, rc, replies[0].err.text);
}

/* dead: the holder of the previous generation, or NULL. */
static struct storage_lease_set *start_acquire(struct storage *st, uint64_t generation, const char *dead)
{
	struct storage_lease_request rq = {spec, generation, dead, generation - 1, "fenced"};
	struct storage_lease_set *ls;

	assert_int_equal(storage_leases_acquire(st, &rq, on_reply, new_reply(), &ls, &err), 0);
	return ls;
}

static struct storage_lease_set *acquire(struct storage *st, uint64_t generation, const char *dead, int rc)
{
	struct storage_lease_set *ls = start_acquire(st, generation, dead);

	assert_reply(rc);
	return ls;
}

static void add_disks(const char *pool, unsigned n)
{
	while (n-- > 0) {
		_cleanup_free_ char *name = str_printf("disk%zu", spec->n_disks);

		spec_add(spec, pool, name);
	}
}

static void assert_all_leases(const char *part)
{
	struct pool_fs *fs;

	assert_int_equal(pool_fs_open(pools[0], &fs, &err), 0);
	for (size_t i = 0; i < spec->n_disks; i++) {
		struct buf text = {0};

		assert_int_equal(lease_describe_for_volume(fs, spec->disks[i]->volume, &text, &err), 0);
		if (!strstr(buf_str(&text), part))
			fail_msg("disk%zu is %s", i, buf_str(&text));
		buf_free(&text);
	}
	pool_fs_close(fs);
}

/* Runs the loop until so many writes have arrived, and checks that no further one does. */
static void assert_writes_stop_at(unsigned writes)
{
	for (unsigned ms = 0; ms < GIVE_UP_MS && (arrived < writes || ms < 200); ms++, usleep(1000))
		uv_run(&loop, UV_RUN_NOWAIT);
	assert_int_equal(arrived, writes);
	assert_int_equal(replies[0].calls, 0);
}

static void test_migration_and_failover_write_all_leases_concurrently(void **state)
{
	struct storage_lease_set *a, *b;

	add_disks("one", DISKS - 2);
	add_disks("two", 2);
	set_barrier(DISKS);
	a = acquire(host_a, 1, NULL, 0);
	set_barrier(DISKS);
	storage_leases_hand_over(a, "hostB", 2, on_reply, new_reply());
	assert_reply(0);
	set_barrier(DISKS);
	b = acquire(host_b, 2, NULL, 0);
	storage_leases_abandon(a);
	storage_leases_abandon(b);
	set_barrier(DISKS);
	storage_leases_abandon(acquire(host_a, 3, "hostB", 0));
	assert_int_equal(arrived, DISKS);
}

static void test_failed_acquisition_waits_for_all_leases_and_releases_them(void **state)
{
	add_disks("one", DISKS);
	results[2] = -ETIMEDOUT;
	set_barrier(DISKS + 1);
	start_acquire(host_a, 1, NULL);
	assert_writes_stop_at(DISKS);
	expected = 0;
	assert_reply(-ETIMEDOUT);
	assert_all_leases("free");
}

static void test_lost_lease_outranks_other_failures(void **state)
{
	add_disks("one", DISKS);
	results[1] = results[6] = -ENOSPC;
	results[3] = results[5] = -ESTALE;
	acquire(host_a, 1, NULL, -ESTALE);
	assert_string_equal(replies[0].err.text, "disk3 fails");
}

static void test_partly_failed_hand_over_is_taken_back_with_new_connection(void **state)
{
	struct storage_lease_set *a;

	add_disks("one", DISKS);
	a = acquire(host_a, 1, NULL, 0);
	results[4] = -EIO;
	opened = 0;
	storage_leases_hand_over(a, "hostB", 2, on_reply, new_reply());
	assert_reply(-EIO);
	storage_leases_reacquire(a, on_reply, new_reply());
	assert_reply(0);
	assert_true(opened > 0);
	acquire(host_b, 2, NULL, -EBUSY);
	assert_all_leases("held by hostA");
	storage_leases_abandon(a);
}

static void test_disks_beyond_the_thread_limit_wait(void **state)
{
	struct storage_lease_set *a;

	add_disks("one", LIMIT_DOMAIN_DISKS);
	set_barrier(LIMIT_DOMAIN_DISKS);
	a = start_acquire(host_a, 1, NULL);
	assert_writes_stop_at(POOL_QUEUE_THREADS);
	expected = 0;
	assert_reply(0);
	assert_all_leases("held by hostA");
	storage_leases_abandon(a);
}

static void test_many_domains_release_more_leases_than_the_queue_limit(void **state)
{
	struct storage_lease_set *sets[LIMIT_POOL_QUEUE / LIMIT_DOMAIN_DISKS + 1];

	add_disks("one", LIMIT_DOMAIN_DISKS);
	for (size_t i = 0; i < ARRAY_SIZE(sets); i++)
		sets[i] = acquire(host_a, 1, NULL, 0);
	for (size_t i = 1; i < ARRAY_SIZE(sets); i++)
		storage_leases_release(sets[i], NULL, NULL);
	storage_leases_release(sets[0], on_reply, new_reply());
	assert_reply(0);
}

static void test_operations_on_one_volume_never_overlap(void **state)
{
	struct storage_lease_set *a;

	add_disks("one", 1);
	a = acquire(host_a, 1, NULL, 0);
	set_barrier(2);
	storage_leases_release(a, NULL, NULL);
	spec->disks[0]->format = GANTRY__DISK_FORMAT__DISK_FORMAT_RAW;
	a = start_acquire(host_a, 2, NULL);
	assert_writes_stop_at(1);
	expected = 0;
	assert_reply(0);
	storage_leases_abandon(a);
}

static void test_refused_additional_connection_fails_no_lease(void **state)
{
	add_disks("one", DISKS);
	refuses_connections = true;
	storage_leases_abandon(acquire(host_a, 1, NULL, 0));
	refuses_connections = false;
	assert_true(opened > 0);
	assert_all_leases("held by hostA");
}

static void test_refused_connection_is_tried_again_only_outside_the_pause(void **state)
{
	struct storage_lease_set *a;

	test_refused_additional_connection_fails_no_lease(state);
	a = acquire(host_a, 1, NULL, 0);
	skipped_s += 120;
	opened = 0;
	storage_leases_hand_over(a, "hostB", 2, on_reply, new_reply());
	assert_reply(0);
	assert_int_equal(opened, 0);
	storage_leases_share_for_migration(a);
	set_barrier(DISKS);
	storage_leases_reacquire(a, on_reply, new_reply());
	assert_reply(0);
	storage_leases_abandon(a);
}

static void test_destination_opens_no_connection_while_guest_is_paused(void **state)
{
	add_disks("one", DISKS);
	for (unsigned i = 0; i < DISKS; i++) {
		_cleanup_free_ char *path = str_printf("%s/disk%u.qcow2", pools[0]->target, i);

		assert_int_equal(mknod(path, S_IFREG | 0600, 0), 0);
	}
	storage_activate_incoming_volumes(host_b, spec, on_reply, new_reply(), &err);
	assert_reply(0);
	assert_int_equal(opened, DISKS - 1);
	storage_leases_abandon(acquire(host_b, 2, NULL, 0));
	assert_int_equal(opened, DISKS - 1);
}

static void wait_for_pools(struct storage *st)
{
	Gantry__PoolReport *const *reports;

	while (storage_pool_reports(st, &reports) && !(reports[0]->checked && reports[1]->checked))
		uv_run(&loop, UV_RUN_ONCE);
}

/* *state: "directory", "helper", or the URL of the first pool. */
static int setup_pools(void **state)
{
	const char *kind = *state;

	in_helper = strcmp(kind, "helper") == 0;
	opened = 0;
	setup(state);
	if (strchr(kind, ':')) {
		pools[0]->type = GANTRY__POOL_TYPE__POOL_TYPE_NFS;
		pb_set_string(&pools[0]->target, kind);
		storage_set_pools(host_a, pools, 2);
		storage_set_pools(host_b, pools, 2);
	}
	wait_for_pools(host_a);
	wait_for_pools(host_b);
	/* Both hosts open both directories a second time, to repair their modes. */
	while (!strchr(kind, ':') && opened < 2 * 2 * 2)
		usleep(1000);
	opened = 0;
	spec = spec_new();
	return 0;
}

static int teardown_pools(void **state)
{
	expected = 0;
	gantry__domain_spec__free_unpacked(spec, NULL);
	return teardown(state);
}

#define WITH(kind, f) cmocka_unit_test_prestate_setup_teardown(f, setup_pools, teardown_pools, (void *)(kind))

int main(void)
{
	const struct CMUnitTest tests[] = {
		WITH(getenv("GANTRY_TEST_NFS") ?: "directory",
		     test_migration_and_failover_write_all_leases_concurrently),
		WITH("helper", test_migration_and_failover_write_all_leases_concurrently),
		WITH("directory", test_failed_acquisition_waits_for_all_leases_and_releases_them),
		WITH("directory", test_lost_lease_outranks_other_failures),
		WITH("directory", test_partly_failed_hand_over_is_taken_back_with_new_connection),
		WITH("directory", test_disks_beyond_the_thread_limit_wait),
		WITH("directory", test_many_domains_release_more_leases_than_the_queue_limit),
		WITH("directory", test_operations_on_one_volume_never_overlap),
		WITH("helper", test_refused_additional_connection_fails_no_lease),
		WITH("helper", test_refused_connection_is_tried_again_only_outside_the_pause),
		WITH("helper", test_destination_opens_no_connection_while_guest_is_paused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
