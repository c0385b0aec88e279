/* The rules of leases, one by one, in a real directory. test_lease_model.c has the races. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "storage/lease.h"
#include "storage/lease_record.h"
#include "storage/driver.h"
#include "tests/unit/temp_dir.h"

static char directory[64];
static struct pool_fs *fs;
static struct err err;

static int open_pool(void **state)
{
	Gantry__Pool pool = GANTRY__POOL__INIT;

	temp_dir_make(directory, sizeof(directory));
	pool.name = (char *)"fast";
	pool.target = directory;
	return pool_fs_open(&pool, &fs, &err);
}

static int close_pool(void **state)
{
	pool_fs_close(fs);
	temp_dir_remove(directory);
	return 0;
}

static struct lease_id id_of(const char *host, uint64_t generation)
{
	return (struct lease_id){
		.volume = "disk", .host = host, .domain_uuid = "d-1", .domain_name = "web1", .generation = generation};
}

static int take(const char *host, uint64_t generation)
{
	struct lease_id id = id_of(host, generation);

	return lease_acquire_on_volume(fs, &id, NULL, &err);
}

static int take_breaking(const char *host, uint64_t generation, const char *dead, uint64_t dead_generation)
{
	struct lease_id id = id_of(host, generation);

	return lease_acquire_on_volume(
		fs, &id, &(struct lease_break){.host = dead, .generation = dead_generation, .confirmation = "off"},
		&err);
}

static int renew(const char *host, uint64_t generation)
{
	struct lease_id id = id_of(host, generation);

	return lease_renew_on_volume(fs, &id, &err);
}

static int release(const char *host, uint64_t generation)
{
	struct lease_id id = id_of(host, generation);

	return lease_release_on_volume(fs, &id, &err);
}

static int hand_over(const char *host, uint64_t generation, const char *next, uint64_t next_generation)
{
	struct lease_id id = id_of(host, generation);

	return lease_hand_over_volume(fs, &id, next, next_generation, &err);
}

static void assert_described(const char *part)
{
	struct buf text = {0};

	assert_int_equal(lease_describe_for_volume(fs, "disk", &text, &err), 0);
	if (!strstr(buf_str(&text), part))
		fail_msg("'%s' is not in '%s'", part, buf_str(&text));
	buf_free(&text);
}

/* A record as another host's crash may have left it. */
static void put(const char *host, uint64_t generation, uint64_t incarnation, enum lease_state state)
{
	struct lease_record r = {.owner.generation = generation, .incarnation = incarnation, .state = state};
	char name[LEASE_FILE_CHARS + 1], content[LEASE_RECORD_BYTES], path[300];

	pool_fs_mkdir(fs, ".gantry", NULL);
	pool_fs_mkdir(fs, ".gantry/disk", NULL);
	strcpy(r.owner.host, host);
	strcpy(r.uuid, "d-1");
	lease_record_file_name(&r, name);
	lease_record_serialize(&r, content);
	snprintf(path, sizeof(path), ".gantry/disk/%s", name);
	assert_int_equal(pool_fs_create_file(fs, path, content, sizeof(content), &err), 0);
}

static size_t count_records(void)
{
	char **names;
	size_t n;

	assert_int_equal(pool_fs_list(fs, ".gantry/disk", &names, &n, &err), 0);
	pool_fs_free_list(names, n);
	return n;
}

/* Spoils every record there is: what a torn write leaves. */
static void tear_records(void)
{
	char **names, path[400];
	size_t n;

	assert_int_equal(pool_fs_list(fs, ".gantry/disk", &names, &n, &err), 0);
	for (size_t i = 0; i < n; i++) {
		snprintf(path, sizeof(path), ".gantry/disk/%s", names[i]);
		assert_int_equal(pool_fs_overwrite(fs, path, "gantry-lease 1 0000", 19, &err), 0);
	}
	pool_fs_free_list(names, n);
}

static void test_lease_conflict_names_holder_domain_and_generation(void **state)
{
	assert_int_equal(take("hostA", 3), 0);
	assert_described("held by hostA for domain web1 (generation 3)");
	assert_int_equal(take("hostB", 4), -EBUSY);
	assert_non_null(strstr(err.text, "'disk' is held by hostA"));
	assert_non_null(strstr(err.text, "'web1' (generation 3"));
	assert_int_equal(renew("hostA", 3), 0); /* a refused claim harms nobody */
	assert_int_equal(renew("hostB", 4), -ESTALE);
}

static void test_released_lease_is_free_for_the_next_generation(void **state)
{
	assert_int_equal(take("hostA", 1), 0);
	assert_int_equal(release("hostA", 1), 0);
	assert_int_equal(release("hostA", 1), 0);
	assert_int_equal(renew("hostA", 1), -ESTALE);
	assert_described("free");
	assert_int_equal(take("hostB", 2), 0);
	assert_int_equal(take("hostA", 1), -ESTALE);
	assert_non_null(strstr(err.text, "hostB has generation 2"));
}

static void test_reacquiring_own_lease_is_idempotent(void **state)
{
	assert_int_equal(take("hostA", 1), 0);
	for (int i = 0; i < 20; i++)
		assert_int_equal(take("hostA", 1), 0);
	assert_int_equal(renew("hostA", 1), 0);
	assert_int_equal(count_records(), 1);
	assert_int_equal(take("hostB", 2), -EBUSY);
	assert_int_equal(release("hostA", 1), 0);
	assert_int_equal(take("hostB", 2), 0);
}

static void test_volume_with_void_lease_is_free_without_a_write(void **state)
{
	Gantry__VoidLease other = {.domain_uuid = (char *)"d-2", .generation = 2};
	Gantry__VoidLease own = {.domain_uuid = (char *)"d-1", .generation = 1}, *leases[] = {&other, &own};
	const Gantry__Volume volume = {.name = (char *)"disk", .void_leases = leases, .n_void_leases = 2};

	assert_int_equal(take("hostA", 2), 0);
	assert_int_equal(lease_check_volume_free(fs, &volume, &err), -EBUSY);
	own.generation = 2;
	assert_int_equal(lease_check_volume_free(fs, &volume, &err), 0);
	assert_int_equal(count_records(), 1);
}

static void test_lease_of_deleted_domain_is_void(void **state)
{
	assert_int_equal(take("hostA", 1), 0);
	assert_int_equal(lease_purge_void(fs, "disk", "d-1", 1, &err), 0);
	assert_int_equal(renew("hostA", 1), -ESTALE);
}

static void test_lease_handover_is_for_one_host_and_generation(void **state)
{
	assert_int_equal(take("hostA", 1), 0);
	assert_int_equal(hand_over("hostA", 1, "hostB", 2), 0);
	assert_int_equal(hand_over("hostA", 1, "hostB", 2), 0);
	assert_described("handed over by hostA");
	assert_int_equal(renew("hostA", 1), -ESTALE);
	assert_int_equal(take("hostC", 2), -EBUSY);
	assert_int_equal(take("hostB", 3), -EBUSY);
	assert_int_equal(take("hostB", 2), 0);
	assert_int_equal(take("hostA", 1), -ESTALE);
	assert_int_equal(hand_over("hostA", 1, "hostC", 3), -ESTALE);
}

static void test_lease_handover_can_be_reverted(void **state)
{
	assert_int_equal(take("hostA", 1), 0);
	assert_int_equal(hand_over("hostA", 1, "hostB", 2), 0);
	assert_int_equal(take("hostA", 1), 0);
	assert_int_equal(renew("hostA", 1), 0);
	assert_int_equal(take("hostB", 2), -EBUSY);
	assert_int_equal(hand_over("hostA", 1, "hostC", 2), 0);
	assert_int_equal(take("hostB", 2), -EBUSY);
	assert_int_equal(take("hostC", 2), 0);
}

static void test_only_lease_of_fenced_host_is_broken(void **state)
{
	assert_int_equal(take("hostA", 5), 0);
	assert_int_equal(take_breaking("hostB", 6, "hostC", 5), -EBUSY);
	assert_int_equal(take_breaking("hostB", 6, "hostA", 4), -EBUSY);
	assert_int_equal(take_breaking("hostB", 6, "hostA", 5), 0);
	assert_int_equal(renew("hostA", 5), -ESTALE);
	assert_int_equal(take_breaking("hostA", 5, "hostB", 6), -ESTALE);
}

/* hostB died before it held: who breaks hostB may also pass hostA, whom hostB was allowed to break. */
static void test_retried_lease_acquire_reuses_earlier_fence_confirmation(void **state)
{
	assert_int_equal(take("hostA", 1), 0);
	put("hostX", 9, 7, LEASE_CLAIM); /* makes the next taking fail after its claim */
	assert_int_equal(take_breaking("hostB", 2, "hostA", 1), -ESTALE);
	assert_int_equal(pool_fs_remove_file(fs, ".gantry/disk/lease.9.7.d-1.hostX", &err), 0);
	assert_int_equal(take("hostB", 2), 0);
}

static void test_lease_handed_to_fenced_host_can_be_broken(void **state)
{
	assert_int_equal(take("hostA", 1), 0);
	assert_int_equal(hand_over("hostA", 1, "hostB", 2), 0);
	assert_int_equal(take("hostC", 3), -EBUSY);
	assert_int_equal(take_breaking("hostC", 3, "hostB", 2), 0);
	assert_int_equal(take("hostA", 1), -ESTALE);
}

/* A claim that is given up says nothing about those before it. */
static void test_withdrawn_claim_does_not_release_lease_of_holder(void **state)
{
	assert_int_equal(take("hostA", 1), 0);
	put("hostB", 2, 7, LEASE_CLAIM);
	assert_int_equal(release("hostB", 2), 0);
	assert_int_equal(take("hostC", 3), -EBUSY);
	assert_non_null(strstr(err.text, "held by hostA"));
	assert_int_equal(renew("hostA", 1), 0);
}

static void test_obsolete_lease_records_are_ignored(void **state)
{
	put("hostA", 1, 7, LEASE_HELD);
	put("hostB", 2, 7, LEASE_HELD);
	put("hostB", 2, 8, LEASE_RELEASED);
	assert_described("free");
	assert_int_equal(take("hostC", 3), 0);
	assert_int_equal(renew("hostC", 3), 0);
	assert_int_equal(count_records(), 1);
}

static void test_torn_lease_record_counts_as_held(void **state)
{
	assert_int_equal(take("hostA", 1), 0);
	tear_records();
	assert_int_equal(take("hostB", 2), -EBUSY);
	assert_non_null(strstr(err.text, "not readable"));
	assert_int_equal(renew("hostA", 1), -EIO); /* not -ESTALE: the domain lives on */
	assert_int_equal(lease_remove_all_of_volume(fs, "disk", NULL, &err), -EBUSY);
	assert_int_equal(take_breaking("hostB", 2, "hostA", 1), 0);
}

static void test_torn_lease_record_is_repaired_by_reacquire(void **state)
{
	assert_int_equal(take("hostA", 1), 0);
	tear_records();
	assert_int_equal(take("hostA", 1), 0);
	assert_int_equal(renew("hostA", 1), 0);
	assert_int_equal(release("hostA", 1), 0);
	assert_int_equal(take("hostB", 2), 0);
}

static void test_lease_generations_are_compared_only_within_domain(void **state)
{
	struct lease_id other = {
		.volume = "disk", .host = "hostB", .domain_uuid = "d-2", .domain_name = "db1", .generation = 1};

	assert_int_equal(take("hostA", 7), 0);
	assert_int_equal(lease_acquire_on_volume(fs, &other, NULL, &err), -EBUSY);
	assert_int_equal(
		lease_acquire_on_volume(fs, &other, &(struct lease_break){.host = "hostA", .generation = 7}, &err),
		-EBUSY);
	assert_int_equal(release("hostA", 7), 0);
	assert_int_equal(lease_acquire_on_volume(fs, &other, NULL, &err), 0);
	assert_int_equal(take("hostA", 8), -EBUSY);
	assert_non_null(strstr(err.text, "db1"));
	assert_int_equal(lease_renew_on_volume(fs, &other, &err), 0);
	assert_int_equal(lease_release_on_volume(fs, &other, &err), 0);
	assert_int_equal(take("hostA", 8), 0);
}

static void test_lease_retries_do_not_accumulate_records(void **state)
{
	assert_int_equal(take("hostA", 1), 0);
	for (int i = 0; i < 50; i++)
		assert_int_equal(take("hostB", 2), -EBUSY);
	assert_true(count_records() <= 3);
}

static void test_lease_tolerates_clock_going_backwards(void **state)
{
	put("hostA", 1, UINT64_MAX / 2, LEASE_HANDED);
	assert_int_equal(take("hostA", 1), 0);
	assert_int_equal(renew("hostA", 1), 0);
	assert_int_equal(take("hostB", 2), -EBUSY);
}

static void test_lease_records_are_deleted_with_volume(void **state)
{
	assert_int_equal(lease_remove_all_of_volume(fs, "disk", NULL, &err), 0);
	assert_int_equal(take("hostA", 1), 0);
	assert_int_equal(lease_remove_all_of_volume(fs, "disk", NULL, &err), -EBUSY);
	assert_non_null(strstr(err.text, "hostA"));
	assert_int_equal(release("hostA", 1), 0);
	assert_int_equal(lease_remove_all_of_volume(fs, "disk", NULL, &err), 0);
	assert_int_equal(pool_fs_file_exists(fs, ".gantry/disk", NULL, NULL), -ENOENT);
	assert_int_equal(renew("hostA", 1), -ESTALE);
	assert_int_equal(take("hostB", 1), 0);
}

static void test_lease_rejects_invalid_names(void **state)
{
	struct lease_id id = {.volume = "../x", .host = "hostA", .domain_uuid = "d-1", .generation = 1};

	assert_int_equal(lease_acquire_on_volume(fs, &id, NULL, &err), -EINVAL);
	assert_int_equal(take("host/A", 1), -EINVAL);
	assert_int_equal(take("", 1), -EINVAL);
	assert_int_equal(take("hostA", 0), -EINVAL);
}

static void test_lease_record_round_trips(void **state)
{
	struct lease_record r = {.state = LEASE_HANDED,
				 .next = {"hostB", UINT64_MAX},
				 .breaks = {"hostC", 1},
				 .time_ms = 5,
				 .renewals = 6},
			    got = {0};
	char content[LEASE_RECORD_BYTES];

	memset(r.next.host, 'n', LIMIT_LEASE_HOST_CHARS);
	memset(r.breaks.host, 'b', LIMIT_LEASE_HOST_CHARS);
	memset(r.confirmation, 'p', sizeof(r.confirmation) - 1);
	memset(r.domain_name, 'd', sizeof(r.domain_name) - 1);
	r.breaks.generation = r.time_ms = r.renewals = UINT64_MAX;
	lease_record_serialize(&r, content);
	lease_record_parse(content, sizeof(content), &got);
	assert_true(got.readable);
	r.readable = true;
	assert_memory_equal(&r, &got, sizeof(r));
	for (size_t i = 0; i < sizeof(content); i++) {
		content[i] ^= 1;
		lease_record_parse(content, sizeof(content), &got);
		assert_false(got.readable);
		assert_int_equal(got.state, LEASE_CLAIM);
		content[i] ^= 1;
	}
	lease_record_parse(content, sizeof(content) - 1, &got);
	assert_false(got.readable);
}

static void test_lease_file_names_are_parsed_strictly(void **state)
{
	static const char *const bad[] = {"lease.1.2.u",
					  "lease.01.2.u.h",
					  "lease.x.2.u.h",
					  "lease.1.2.u.",
					  "lease.1.2..h",
					  "lease.1.2.u.h/x",
					  "lease.99999999999999999999.1.u.h",
					  "Lease.1.2.u.h",
					  "lease.1.2.u.a b",
					  ""};
	struct lease_record r;
	char name[LEASE_FILE_CHARS + 1];

	assert_true(lease_record_parse_file_name("lease.18446744073709551615.2.0f-1.host.a", &r));
	assert_true(r.owner.generation == UINT64_MAX && r.incarnation == 2);
	assert_string_equal(r.owner.host, "host.a");
	lease_record_file_name(&r, name);
	assert_string_equal(name, "lease.18446744073709551615.2.0f-1.host.a");
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
		if (lease_record_parse_file_name(bad[i], &r))
			fail_msg("'%s' was taken for a record", bad[i]);
}

#define WITH_POOL(f) cmocka_unit_test_setup_teardown(f, open_pool, close_pool)

int main(void)
{
	const struct CMUnitTest tests[] = {
		WITH_POOL(test_lease_conflict_names_holder_domain_and_generation),
		WITH_POOL(test_released_lease_is_free_for_the_next_generation),
		WITH_POOL(test_reacquiring_own_lease_is_idempotent),
		WITH_POOL(test_lease_of_deleted_domain_is_void),
		WITH_POOL(test_volume_with_void_lease_is_free_without_a_write),
		WITH_POOL(test_lease_handover_is_for_one_host_and_generation),
		WITH_POOL(test_lease_handover_can_be_reverted),
		WITH_POOL(test_only_lease_of_fenced_host_is_broken),
		WITH_POOL(test_retried_lease_acquire_reuses_earlier_fence_confirmation),
		WITH_POOL(test_lease_handed_to_fenced_host_can_be_broken),
		WITH_POOL(test_withdrawn_claim_does_not_release_lease_of_holder),
		WITH_POOL(test_obsolete_lease_records_are_ignored),
		WITH_POOL(test_torn_lease_record_counts_as_held),
		WITH_POOL(test_torn_lease_record_is_repaired_by_reacquire),
		WITH_POOL(test_lease_generations_are_compared_only_within_domain),
		WITH_POOL(test_lease_retries_do_not_accumulate_records),
		WITH_POOL(test_lease_tolerates_clock_going_backwards),
		WITH_POOL(test_lease_records_are_deleted_with_volume),
		WITH_POOL(test_lease_rejects_invalid_names),
		cmocka_unit_test(test_lease_record_round_trips),
		cmocka_unit_test(test_lease_file_names_are_parsed_strictly),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
