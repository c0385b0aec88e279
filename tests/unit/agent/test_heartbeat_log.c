#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <string.h>

#include "agent/core/heartbeat_log.h"
#include "lib/base/deadlines.h"
#include "lib/base/limits.h"

constexpr uint64_t NOT_HEARD = UINT64_MAX;

static uint64_t age_ms(const struct heartbeat_log *log, const char *host, bool by_storage, uint64_t now_ms)
{
	Gantry__HeardHosts *heard = heartbeat_log_to_message(log, now_ms);
	uint64_t age = NOT_HEARD;

	for (size_t i = 0; i < heard->n_hosts; i++)
		if (strcmp(heard->hosts[i]->name, host) == 0 && heard->hosts[i]->by_storage == by_storage)
			age = heard->hosts[i]->age_ms;
	gantry__heard_hosts__free_unpacked(heard, nullptr);
	return age;
}

static uint64_t complete_ms(const struct heartbeat_log *log, uint64_t now_ms)
{
	Gantry__HeardHosts *heard = heartbeat_log_to_message(log, now_ms);
	uint64_t ms = heard->complete_ms;

	gantry__heard_hosts__free_unpacked(heard, nullptr);
	return ms;
}

static void test_accepted_heartbeat_is_listed_for_as_long_as_the_log_claims_to_be_complete(void **state)
{
	struct heartbeat_log log;

	heartbeat_log_init(&log, 1000);
	assert_int_equal(complete_ms(&log, 3000), 2000);
	assert_true(heartbeat_log_accept(&log, nullptr, "hostB", 5000));
	assert_int_equal(log.accepted_ms, 5000);
	for (uint64_t age = 0; age < 10ULL * DEADLINE_WATCHDOG_FENCE_MS; age += 500)
		if (age <= complete_ms(&log, 5000 + age))
			assert_int_equal(age_ms(&log, "hostB", false, 5000 + age), age);
	assert_true(complete_ms(&log, 1'000'000) > DEADLINE_WATCHDOG_FENCE_MS);
	assert_int_equal(age_ms(&log, "hostC", false, 5000), NOT_HEARD);
	heartbeat_log_free(&log);
}

static void test_heartbeat_of_a_host_that_was_given_up_is_refused(void **state)
{
	Gantry__SelfFenceGoal goal = GANTRY__SELF_FENCE_GOAL__INIT;
	struct heartbeat_log log;

	goal.given_up = (char *[]){"hostB"};
	goal.n_given_up = 1;
	heartbeat_log_init(&log, 1000);
	assert_false(heartbeat_log_accept(&log, &goal, "hostB", 2000));
	assert_int_equal(age_ms(&log, "hostB", false, 2000), NOT_HEARD);
	assert_true(heartbeat_log_accept(&log, &goal, "hostC", 2000));
	heartbeat_log_free(&log);
}

static void test_full_log_refuses_heartbeats_and_forgets_none(void **state)
{
	struct heartbeat_log log;
	char name[16];

	heartbeat_log_init(&log, 1000);
	for (int i = 0; i < LIMIT_HOSTS; i++) {
		snprintf(name, sizeof(name), "host%d", i);
		assert_true(heartbeat_log_accept(&log, nullptr, name, 2000));
	}
	assert_false(heartbeat_log_accept(&log, nullptr, "late", 3000));
	assert_int_equal(age_ms(&log, "host0", false, 3000), 1000);
	assert_true(heartbeat_log_accept(&log, nullptr, "late", 1'000'000));
	heartbeat_log_free(&log);
}

static void read_stamp(struct heartbeat_log *log, const char *host, size_t pool, uint64_t stamp, uint64_t now_ms)
{
	heartbeat_log_on_pool_read(log, nullptr, host, pool, &(struct pool_heartbeat){.stamp = stamp}, now_ms);
}

static void test_heartbeat_in_a_pool_counts_only_if_it_has_just_changed(void **state)
{
	struct heartbeat_log log;

	heartbeat_log_init(&log, 1000);
	read_stamp(&log, "hostB", 0, 77, 2000);
	read_stamp(&log, "hostB", 0, 77, 3000);
	read_stamp(&log, "hostB", 1, 88, 3000);
	read_stamp(&log, "hostB", 0, 78, 60'000);
	assert_int_equal(age_ms(&log, "hostB", true, 60'000), NOT_HEARD);
	read_stamp(&log, "hostB", 0, 79, 61'000);
	assert_int_equal(age_ms(&log, "hostB", true, 61'500), 500);
	assert_int_equal(age_ms(&log, "hostB", false, 61'500), 500);
	read_stamp(&log, "hostB", 0, 79, 62'000);
	assert_int_equal(age_ms(&log, "hostB", true, 62'000), 1000);
	read_stamp(&log, "hostB", 0, 79, 64'000);
	assert_int_equal(age_ms(&log, "hostB", true, 64'000), NOT_HEARD);
	heartbeat_log_free(&log);
}

static void test_host_learns_from_the_pool_which_of_its_heartbeats_was_accepted(void **state)
{
	struct heartbeat_log sender, voter, rebooted;
	struct pool_heartbeat sent, reply;

	heartbeat_log_init(&sender, 1000);
	heartbeat_log_init(&voter, 1000);
	heartbeat_log_init(&rebooted, 1000);
	assert_true(heartbeat_log_fill_pool_heartbeat(&sender, 77, 2000, &sent));
	heartbeat_log_on_pool_read(&voter, nullptr, "hostB", 0, &sent, 2100);
	assert_false(heartbeat_log_fill_pool_heartbeat(&voter, 0, 2200, &reply));
	heartbeat_log_fill_pool_heartbeat(&sender, 88, 3000, &sent);
	heartbeat_log_on_pool_read(&voter, nullptr, "hostB", 0, &sent, 3100);
	heartbeat_log_fill_pool_heartbeat(&sender, 99, 4000, &sent);
	assert_true(heartbeat_log_fill_pool_heartbeat(&voter, 0, 4100, &reply));
	assert_int_equal(heartbeat_log_on_pool_read(&sender, nullptr, "hostA", 0, &reply, 4200), 3000);
	/* The reply is no heartbeat of the voter, and means nothing to a later boot of the sender. */
	assert_int_equal(age_ms(&sender, "hostA", false, 4200), NOT_HEARD);
	assert_int_equal(heartbeat_log_on_pool_read(&rebooted, nullptr, "hostA", 0, &reply, 4200), 0);
	heartbeat_log_free(&sender);
	heartbeat_log_free(&voter);
	heartbeat_log_free(&rebooted);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_accepted_heartbeat_is_listed_for_as_long_as_the_log_claims_to_be_complete),
		cmocka_unit_test(test_heartbeat_of_a_host_that_was_given_up_is_refused),
		cmocka_unit_test(test_full_log_refuses_heartbeats_and_forgets_none),
		cmocka_unit_test(test_heartbeat_in_a_pool_counts_only_if_it_has_just_changed),
		cmocka_unit_test(test_host_learns_from_the_pool_which_of_its_heartbeats_was_accepted),
	};
	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
