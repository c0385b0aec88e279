/* When a host may register its key with a disk again: never while it may count as fenced. The test controls the clock
 * and the program. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "agent/daemon/host/fence_keys.c"

static uint64_t now_ms;
static bool has_key;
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
	ended = cb;
	ended_data = data;
	return 0;
}

static void end_program(void)
{
	struct subprocess_result result = {0};
	subprocess_cb cb = ended;

	ended = NULL;
	if (strcmp(ran, "keep") == 0)
		result.exit_status = has_key ? 0 : 2;
	else
		has_key = strcmp(ran, "register") == 0;
	if (cb)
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

static void test_scsi_key_is_reregistered_only_after_safe_delay(void **state)
{
	char *pools[] = {(char *)"san"};
	Gantry__AgentGoals goals = GANTRY__AGENT_GOALS__INIT;
	struct agent a = {.host = {.goals = &goals}};
	struct domain foreign = {.qemu = (struct qemu_process *)&a};

	goals.disk_fences = pools;
	goals.n_disk_fences = 1;
	now_ms = 1000000;
	pass(&a, 8, true);
	assert_false(has_key);
	pass(&a, 4, true);
	assert_true(has_key);

	/* It is cut off, and does not know for a moment; its key is taken away. */
	has_key = false;
	pass(&a, 7, true);
	pass(&a, 60, false);
	assert_false(has_key);
	/* It is back, and a guest of its earlier life is still there. */
	a.host.domains = &foreign;
	pass(&a, 30, true);
	assert_false(has_key);
	assert_true(reported_missing);
	a.host.domains = NULL;
	pass(&a, 2, true);
	assert_true(has_key);
	pass(&a, 2, true);
	assert_false(reported_missing);

	goals.n_disk_fences = 0;
	pass(&a, 12, true);
	assert_string_equal(ran, "clear");
	assert_null(a.disk_keys);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_scsi_key_is_reregistered_only_after_safe_delay),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
