/* When a host may register its key with a disk again: never while it may count as fenced. The test controls the clock
 * and the program. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "agent/daemon/host/fence_keys.c"

static uint64_t now_ms;
static bool has_key, is_reserved, is_unreachable;
static bool deferred;
static char ran[16]; /* the last action */

int __wrap_clock_gettime(clockid_t clock, struct timespec *ret)
{
	assert_int_equal(clock, CLOCK_BOOTTIME);
	*ret = (struct timespec){.tv_sec = now_ms / 1000, .tv_nsec = now_ms % 1000 * 1000000};
	return 0;
}

const Gantry__MigrationGoal *host_find_migration_goal(const struct host *h, const char *uuid)
{
	return NULL;
}

static bool reported_missing;

void host_condition_set(struct host *h, Gantry__ConditionType type, const char *message)
{
	reported_missing = message;
}

static subprocess_cb ended;
static void *ended_data;

int subprocess_run(uv_loop_t *loop, const struct subprocess_options *options, subprocess_cb cb, void *data,
		   struct subprocess **ret, struct err *err)
{
	sscanf(options->stdin_text, "action=%15s", ran);
	deferred = strstr(options->stdin_text, "defer=1");
	ended = cb;
	ended_data = data;
	return 0;
}

static void end_program(void)
{
	struct subprocess_result result = {0};
	subprocess_cb cb = ended;

	ended = NULL;
	if (!cb)
		return;
	if (is_unreachable)
		result.exit_status = 1;
	else if (strcmp(ran, "register") == 0)
		has_key = true;
	else if (!has_key && is_reserved)
		result.exit_status = 3;
	else if (strcmp(ran, "keep") == 0)
		result.exit_status = has_key ? 0 : 2;
	else if (has_key && deferred)
		result.exit_status = 1;
	else
		has_key = is_reserved = false;
	cb(ended_data, &result);
}

int subprocess_check_exit(const struct subprocess_result *result, const char *program, struct err *err)
{
	return result->exit_status == 0 ? 0 : -EIO;
}

/* quorate: its clusterd says so all the time. */
static void pass(struct agent *a, unsigned seconds, bool quorate)
{
	for (unsigned i = 0; i < seconds * 2; i++) {
		now_ms += 500;
		selffence_on_quorum_heartbeat(&a->selffence, quorate, now_ms);
		fence_keys_update_scsi_reservations(a);
		end_program();
	}
}

static Gantry__Pool pool;
static Gantry__AgentGoals goals;

/* The goals have the iSCSI pool "san". Set n_disk_fences to 1 if a fence device uses it. */
static int set_up(void **state)
{
	static Gantry__Pool *pools[] = {&pool};
	static char *names[] = {(char *)"san"};

	gantry__pool__init(&pool);
	pool.name = names[0];
	pool.lun = (char *)"iscsi://192.0.2.1/iqn.2026-01.example:san/1";
	gantry__agent_goals__init(&goals);
	goals.pools = pools;
	goals.n_pools = 1;
	goals.disk_fences = names;
	has_key = is_reserved = is_unreachable = false;
	now_ms = 1000000;
	return 0;
}

static void delete_pool(struct agent *a)
{
	goals.n_pools = goals.n_disk_fences = 0;
	pass(a, 1, true);
	assert_null(a->disk_keys);
}

static bool is_pool_usable(const struct agent *a)
{
	Gantry__PoolReport *report = PB_NEW(Gantry__PoolReport, gantry__pool_report__init);
	bool ok;

	pb_set_string(&report->name, "san");
	report->ok = true;
	fence_keys_amend_pool_report(a, report);
	ok = report->ok;
	gantry__pool_report__free_unpacked(report, NULL);
	return ok;
}

static void test_scsi_key_is_reregistered_only_after_safe_delay(void **state)
{
	struct agent a = {.host = {.goals = &goals}};
	struct domain foreign = {.qemu = (struct qemu_process *)&a};

	goals.n_disk_fences = 1;
	pass(&a, 8, true);
	assert_false(has_key);
	assert_true(is_pool_usable(&a));
	pass(&a, 4, true);
	assert_true(has_key);

	/* It is cut off, and does not know for a moment; its key is taken away. */
	has_key = false;
	is_reserved = true;
	pass(&a, 7, true);
	pass(&a, 60, false);
	assert_false(has_key);
	/* It is back, and a guest of its earlier life is still there. */
	a.host.domains = &foreign;
	pass(&a, 30, true);
	assert_false(has_key);
	assert_true(reported_missing);
	assert_false(is_pool_usable(&a));
	a.host.domains = NULL;
	pass(&a, 2, true);
	assert_true(has_key);
	pass(&a, 2, true);
	assert_false(reported_missing);
	assert_true(is_pool_usable(&a));

	goals.n_disk_fences = 0;
	pass(&a, 1, true);
	assert_string_equal(ran, "clear");
	delete_pool(&a);
}

static void test_failed_removal_of_reservation_is_retried(void **state)
{
	struct agent a = {.host = {.goals = &goals}};

	goals.n_disk_fences = 1;
	has_key = is_reserved = true;
	pass(&a, 2, true);
	goals.n_disk_fences = 0;
	is_unreachable = true;
	pass(&a, 30, true);
	is_unreachable = false;
	pass(&a, 2, true);
	assert_false(is_reserved);

	*ran = '\0';
	pass(&a, 30, true);
	assert_string_equal(ran, "");
	delete_pool(&a);
}

/* The goals may be out of date, and the reservation may be what fences this host. */
static void test_host_without_key_removes_unused_reservation_only_after_safe_delay(void **state)
{
	struct agent a = {.host = {.goals = &goals}};
	struct domain foreign = {.qemu = (struct qemu_process *)&a};

	is_reserved = true;
	pass(&a, 60, false);
	pass(&a, 8, true);
	a.host.domains = &foreign;
	pass(&a, 30, true);
	assert_true(is_reserved && !has_key);
	assert_true(reported_missing);
	assert_false(is_pool_usable(&a));

	a.host.domains = NULL;
	pass(&a, 4, true);
	assert_false(is_reserved || has_key);
	assert_false(reported_missing);
	assert_true(is_pool_usable(&a));
	delete_pool(&a);
}

/* A fence device may have been added meanwhile, and have fenced another host. */
static void test_returning_host_does_not_remove_reservation_at_once(void **state)
{
	struct agent a = {.host = {.goals = &goals}};

	has_key = is_reserved = is_unreachable = true;
	pass(&a, 30, true);
	pass(&a, 60, false);
	is_unreachable = false;
	pass(&a, 6, true);
	assert_true(is_reserved);
	pass(&a, 6, true);
	assert_false(is_reserved);
	delete_pool(&a);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(test_scsi_key_is_reregistered_only_after_safe_delay, set_up),
		cmocka_unit_test_setup(test_returning_host_does_not_remove_reservation_at_once, set_up),
		cmocka_unit_test_setup(test_failed_removal_of_reservation_is_retried, set_up),
		cmocka_unit_test_setup(test_host_without_key_removes_unused_reservation_only_after_safe_delay, set_up),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
