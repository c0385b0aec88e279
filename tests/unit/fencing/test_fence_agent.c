/* What counts as confirmation that a host is off, and the input of fence agents. */
#include "fencing/fence_verdict.h"
#include "tests/unit/fence_fixture.h"

#define BY(x) GANTRY__FENCE_METHOD__FENCE_METHOD_##x

static void test_fencing_is_confirmed_by_off_then_status(void **state)
{
	struct bench *b = *state;

	/* It is on until it is told to go off. */
	agent(b, "fence_good", "case $A in off) : >$D/is_off;; status) [ -e $D/is_off ] && exit 2;; esac\nexit 0\n");
	device(b, "fence_good", 1, 5, NULL);
	assert_int_equal(fence(b), 0);
	assert_file(b, "calls", "fence_good off\nfence_good status\n");
	assert_has(b->confirmation, "fence_good fenced it in ");
	assert_int_equal(b->confirmed_by, BY(DEVICE));
}

static void test_already_off_host_counts_as_fenced(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_good", "case $A in off) echo 'Success: Already OFF'; exit 0;; status) exit 2;; esac\n");
	device(b, "fence_good", 1, 5, NULL);
	assert_int_equal(fence(b), 0);
}

static void test_fence_status_is_polled_until_off(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_slow",
	      "[ $A = off ] && exit 0\n[ -e $D/second ] && exit 2\n[ -e $D/first ] && : >$D/second\n: >$D/first\nexit "
	      "0\n");
	device(b, "fence_slow", 1, 10, NULL);
	assert_int_equal(fence(b), 0);
	assert_file(b, "calls", "fence_slow off\nfence_slow status\nfence_slow status\nfence_slow status\n");
	assert_true(b->took_ms >= 900 && b->took_ms < 8000);
}

static void test_fencing_fails_if_host_stays_on(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_liar", "exit 0\n");
	device(b, "fence_liar", 1, 1, NULL);
	assert_int_equal(fence(b), -EHOSTUNREACH);
	assert_string_equal(
		b->err,
		"hostB is not confirmed off: fence_liar (level 1): it was told to switch off and still reports on");
	assert_true(b->took_ms >= 1000 && b->took_ms < 4000);
}

static void test_fence_agent_error_output_is_reported(void **state)
{
	struct bench *b = *state;

	/* The status would say off: after an `off` that failed it is not asked. */
	agent(b, "fence_bad",
	      "[ $A = status ] && exit 2\necho noise >&2\necho 'ERROR: no route to 192.0.2.7' >&2\n"
	      "printf '\\n ERROR: Please use -h for usage\\n\\n' >&2\nexit 1\n");
	device(b, "fence_bad", 3, 5, NULL);
	assert_int_equal(fence(b), -EHOSTUNREACH);
	assert_string_equal(b->err, "hostB is not confirmed off: fence_bad (level 3): 'off' failed with status 1: "
				    "ERROR: no route to 192.0.2.7");
	assert_file(b, "calls", "fence_bad off\n");
	/* Says nothing at all; and a status that fails is no confirmation either. */
	bench_forget_devices(b);
	agent(b, "fence_mute", "[ $A = off ] && exit 0\nexit 7\n");
	device(b, "fence_mute", 1, 5, NULL);
	assert_int_equal(fence(b), -EHOSTUNREACH);
	assert_string_equal(b->err, "hostB is not confirmed off: fence_mute (level 1): 'status' failed with status 7");
}

static void test_fence_agent_output_is_sanitized(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_bad", "printf 'a\\033[2Jb\\303\\244' >&2; printf '%0200d\\n' 7 >&2\nexit 1\n");
	device(b, "fence_bad", 1, 5, NULL);
	assert_int_equal(fence(b), -EHOSTUNREACH);
	assert_has(b->err, "status 1: a?[2Jb??000");
	assert_true(strlen(b->err) < 240);
}

static void test_killed_fence_agent_does_not_confirm_fencing(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_dies", "kill -KILL $$\n");
	device(b, "fence_dies", 1, 5, NULL);
	assert_int_equal(fence(b), -EHOSTUNREACH);
	assert_has(b->err, "'off' was killed by signal 9 (Killed)");
}

static void test_missing_fence_agent_is_reported(void **state)
{
	struct bench *b = *state;

	device(b, "fence_nowhere", 1, 5, NULL);
	assert_int_equal(fence(b), -EHOSTUNREACH);
	assert_has(b->err, "fence_nowhere (level 1): cannot run fence_nowhere: No such file");
	assert_has(b->err, "is its package installed?");
}

static void assert_gone(struct bench *b)
{
	_cleanup_free_ char *pid = file_text(b, "pid");

	assert_true(atoi(pid) > 1);
	assert_int_equal(kill(atoi(pid), 0), -1);
	assert_int_equal(errno, ESRCH);
}

static void test_hung_fence_agent_is_killed(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_hangs", "echo $$ >$D/pid\nsleep 30\n");
	device(b, "fence_hangs", 1, 1, NULL);
	assert_int_equal(fence(b), -EHOSTUNREACH);
	assert_has(b->err, "fence_hangs (level 1): 'off' did not end within 1 s");
	assert_true(b->took_ms >= 1000 && b->took_ms < 4500);
	assert_gone(b);
	/* The same for the status. */
	bench_forget_devices(b);
	agent(b, "fence_hangs2", "[ $A = off ] && exit 0\nsleep 30\n");
	device(b, "fence_hangs2", 1, 1, NULL);
	assert_int_equal(fence(b), -EHOSTUNREACH);
	assert_has(b->err, "'status' did not end within 1 s");
}

static void test_large_fence_timeout_does_not_overflow(void **state)
{
	struct bench *b = *state;

	/* 704 ms, if it were told in milliseconds of 32 bits. */
	agent(b, "fence_good", "[ $A = off ] && sleep 1\n" OFF);
	device(b, "fence_good", 1, 4294968, NULL);
	assert_int_equal(fence(b), 0);
}

static void test_all_devices_of_fence_level_must_succeed(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_psu1", OFF);
	agent(b, "fence_psu2", OFF);
	device(b, "fence_psu1", 1, 5, NULL);
	device(b, "fence_psu2", 1, 5, NULL);
	assert_int_equal(fence(b), 0);
	assert_file(b, "calls", "fence_psu1 off\nfence_psu1 status\nfence_psu2 off\nfence_psu2 status\n");
	assert_has(b->confirmation, "fence_psu1 fenced it");
	assert_has(b->confirmation, "; fence_psu2 fenced it");
}

static void test_one_failing_device_fails_its_fence_level(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_psu1", OFF);
	agent(b, "fence_psu2", "echo 'no answer' >&2; exit 1\n");
	device(b, "fence_psu1", 1, 5, NULL);
	device(b, "fence_psu2", 1, 5, NULL);
	assert_int_equal(fence(b), -EHOSTUNREACH);
	assert_string_equal(b->err,
			    "hostB is not confirmed off: fence_psu2 (level 1): 'off' failed with status 1: no answer");
}

static void test_next_fence_level_is_tried_after_failure(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_good", OFF);
	agent(b, "fence_bad", "exit 1\n");
	agent(b, "fence_never", OFF);
	agent(b, "fence_last", OFF);
	/* Given in any order; fence_never stands behind fence_bad in a level that has failed already. */
	device(b, "fence_last", 2, 5, NULL);
	device(b, "fence_good", 1, 5, NULL);
	device(b, "fence_bad", 1, 5, NULL);
	device(b, "fence_never", 1, 5, NULL);
	assert_int_equal(fence(b), 0);
	assert_file(b, "calls",
		    "fence_good off\nfence_good status\nfence_bad off\nfence_last off\nfence_last status\n");
	/* What the failed level said is no part of the confirmation. */
	assert_int_equal(strncmp(b->confirmation, "fence_last (level 2) fenced it", 30), 0);
	assert_has_not(b->confirmation, "fence_good");
}

static void test_every_failed_fence_level_is_reported(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_bad", "exit 1\n");
	device(b, "fence_nowhere", 1, 5, NULL);
	device(b, "fence_bad", 2, 5, NULL);
	assert_int_equal(fence(b), -EHOSTUNREACH);
	assert_has(b->err, "fence_nowhere (level 1)");
	assert_has(b->err, "; fence_bad (level 2): 'off' failed");
}

static void test_missing_fence_device_error_suggests_fix(void **state)
{
	struct bench *b = *state;
	struct fence_target target = target_of(b);
	struct err err = {0};

	assert_int_equal(fence_power_off_host(&b->loop, &target, on_end, b, NULL, &err), -ENODEV);
	assert_has(err.text, "hostB has no fence device");
	assert_has(err.text, "clusterctl fence set hostB");
	uv_run(&b->loop, UV_RUN_DEFAULT);
	assert_int_equal(b->calls, 0);
}

static void test_fence_parameters_are_passed_only_on_stdin(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_good", "[ $# = 0 ] || exit 9\nenv | grep -q geheim && exit 9\n" OFF);
	device(b, "fence_good", 1, 5, "ip=192.0.2.7", "!password=geheim = 1", NULL);
	assert_int_equal(fence(b), 0);
	assert_file(b, "fence_good.stdin",
		    "action=off\nip=192.0.2.7\npassword=geheim = 1\nplug=hostB\n"
		    "action=status\nip=192.0.2.7\npassword=geheim = 1\nplug=hostB\n");
	assert_has_not(b->confirmation, "geheim");
}

static void test_explicit_fence_plug_is_not_overridden(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_plug", OFF);
	agent(b, "fence_port", OFF);
	device(b, "fence_plug", 1, 5, "plug=7", NULL);
	device(b, "fence_port", 1, 5, "port=8", NULL);
	assert_int_equal(fence(b), 0);
	assert_file(b, "fence_plug.stdin", "action=off\nplug=7\naction=status\nplug=7\n");
	assert_file(b, "fence_port.stdin", "action=off\nport=8\naction=status\nport=8\n");
}

static void test_fence_action_cannot_be_overridden(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_good", OFF);
	device(b, "fence_good", 1, 5, "action=on", "option=on", "ip=192.0.2.7", NULL);
	assert_int_equal(fence(b), 0);
	assert_file(b, "calls", "fence_good off\nfence_good status\n");
	assert_file(b, "fence_good.stdin",
		    "action=off\nip=192.0.2.7\nplug=hostB\naction=status\nip=192.0.2.7\nplug=hostB\n");
}

static void test_fence_parameter_injection_is_rejected(void **state)
{
	static const char *const bad[] = {"ip=a\naction=on",
					  "ip=a\raction=on",
					  "!password=geheim\naction=on",
					  " action=on",
					  "action =on",
					  "\taction=on",
					  "#x=y",
					  "=y",
					  "a\nb=c"};
	struct bench *b = *state;

	agent(b, "fence_good", OFF);
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		device(b, "fence_good", 1, 5, bad[i], NULL);
		assert_int_equal(fence(b), -EHOSTUNREACH);
		assert_has(b->err, "fence_good (level 1): fence_good: the ");
		assert_has_not(b->err, "geheim");
		assert_has_not(b->err, "\n");
		bench_forget_devices(b);
	}
	assert_file(b, "calls", "");
}

static void test_secrets_are_redacted_from_fence_agent_output(void **state)
{
	struct bench *b = *state;

	/* An agent that says what it was given, as Debian's do with an option that they do not know. */
	agent(b, "fence_chatty",
	      "while read -r line; do echo \"$line\"; done <$D/$N.stdin | tr '\\n' ' ' >&2\nexit 1\n");
	device(b, "fence_chatty", 1, 5, "ip=192.0.2.7", "!passwd=geheim", "!snmp_priv_passwd=geheimer", NULL);
	/* Its script says what the first was told, too. */
	device(b, "fence_chatty", 2, 5, "!passwd=geheim  ", NULL);
	assert_int_equal(fence(b), -EHOSTUNREACH);
	assert_has(b->err, "ip=192.0.2.7 passwd=*** snmp_priv_passwd=*** plug=hostB");
	assert_has_not(b->err, "er plug"); /* the longer one as a whole */
	bench_forget_devices(b);
	/* Where it begins before the end of the quote, and where the agent takes quotes off. */
	agent(b, "fence_long", "printf '%0155d%s\\n' 0 geheim >&2\nexit 1\n");
	device(b, "fence_long", 1, 5, "!passwd=\"geheim\"", NULL);
	assert_int_equal(fence(b), -EHOSTUNREACH);
	assert_has_not(b->err, "0g");
	assert_has(b->err, "0***");
}

static void on_cancel_timer(uv_timer_t *timer)
{
	struct bench *b = timer->data;
	_cleanup_free_ char *calls = file_text(b, "calls");

	/* Not before the agent runs. */
	if (!*calls)
		return;
	uv_close((uv_handle_t *)timer, NULL);
	fence_cancel(b->run);
	fence_cancel(b->run);
}

static void test_cancel_kills_running_fence_agent(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_hangs", "echo $$ >$D/pid\necho ready >>$D/calls\nsleep 30\n");
	agent(b, "fence_good", OFF);
	device(b, "fence_hangs", 1, 20, NULL);
	device(b, "fence_good", 2, 20, NULL);
	begin(b);
	uv_timer_init(&b->loop, &b->cancel);
	b->cancel.data = b;
	uv_timer_start(&b->cancel, on_cancel_timer, 100, 100);
	end(b);
	assert_int_equal(b->rc, -ECANCELED);
	assert_has(b->err, "hostB: fencing was cancelled");
	assert_true(b->took_ms < 5000);
	assert_file(b, "fence_good.stdin", ""); /* no other is tried */
	assert_gone(b);
}

static void test_fencing_can_be_cancelled_before_it_starts(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_good", OFF);
	device(b, "fence_good", 1, 5, NULL);
	begin(b);
	fence_cancel(b->run);
	fence_cancel(b->run);
	end(b);
	assert_int_equal(b->rc, -ECANCELED);
	assert_file(b, "calls", "");
}

static void test_fencing_can_be_cancelled_between_status_polls(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_slow", "exit 0\n");
	device(b, "fence_slow", 1, 20, NULL);
	begin(b);
	/* Until the loop has nothing but the timer: both agents ended, the next look is 500 ms away. */
	for (;;) {
		_cleanup_free_ char *calls = file_text(b, "calls");
		uv_run(&b->loop, UV_RUN_NOWAIT);
		if (strstr(calls, "status") && uv_backend_timeout(&b->loop) > 100)
			break;
		usleep(2000);
	}
	fence_cancel(b->run);
	end(b);
	assert_int_equal(b->rc, -ECANCELED);
}

static void test_fence_agent_name_with_path_or_without_fence_prefix_is_rejected(void **state)
{
	static const char *const bad[] = {
		"sh", "", "fence-good", "FENCE_good", "./fence_good", "fence_/../good", "/bin/fence_good"};
	struct bench *b = *state;

	agent(b, "good", OFF);
	agent(b, "fence_good", OFF);
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		device(b, bad[i], 1, 5, NULL);
		assert_int_equal(fence(b), -EHOSTUNREACH);
		assert_has(b->err, "is not a fence agent");
		bench_forget_devices(b);
	}
	assert_file(b, "calls", "");
}

static int status_of(struct bench *b, const char *name)
{
	struct fence_target target;
	struct err err = {0};

	device(b, name, 1, 5, NULL);
	target = target_of(b);
	b->calls = 0;
	assert_int_equal(fence_query_host_power(&b->loop, &target, on_end, b, &b->run, &err), 0);
	bench_forget_devices(b); /* it has its own copy */
	end(b);
	return b->rc;
}

static void test_fence_status_does_not_change_power(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_off", "exit 2\n");
	agent(b, "fence_on", "exit 0\n");
	agent(b, "fence_bad", "exit 1\n");
	assert_int_equal(status_of(b, "fence_off"), 0);
	assert_string_equal(b->confirmation, "off");
	assert_int_equal(status_of(b, "fence_on"), 0);
	assert_string_equal(b->confirmation, "on");
	assert_int_equal(status_of(b, "fence_bad"), -EHOSTUNREACH);
	assert_string_equal(
		b->err, "the status of hostB cannot be determined: fence_bad (level 1): 'status' failed with status 1");
	assert_file(b, "calls", "fence_off status\nfence_on status\nfence_bad status\n");
}

static int query_power_status(struct bench *b)
{
	struct fence_target target = target_of(b);
	struct err err = {0};

	b->calls = 0;
	assert_int_equal(fence_verify_host_is_off(&b->loop, &target, on_end, b, &b->run, &err), 0);
	end(b);
	return b->rc;
}

/* A host with two power supplies is off when both are. */
static void test_power_status_confirms_fencing_only_if_all_devices_of_level_are_off(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_psu1", "exit 2\n");
	agent(b, "fence_psu2", "[ -e $D/both ] && exit 2\nexit 0\n");
	device(b, "fence_psu1", 1, 5, NULL);
	device(b, "fence_psu2", 1, 5, NULL);
	assert_int_equal(query_power_status(b), -EBUSY);
	assert_string_equal(b->err, "hostB is not confirmed off: fence_psu2 (level 1): it is on");
	agent(b, "both", "");
	assert_int_equal(query_power_status(b), 0);
	assert_has(b->confirmation, "fence_psu1 found it already off");
	assert_file(b, "calls", "fence_psu1 status\nfence_psu2 status\nfence_psu1 status\nfence_psu2 status\n");
}

static int switch_on(struct bench *b)
{
	struct fence_target target = target_of(b);
	struct err err = {0};

	b->calls = 0;
	uv_update_time(&b->loop);
	assert_int_equal(fence_power_on_host(&b->loop, &target, on_end, b, &b->run, &err), 0);
	end(b);
	return b->rc;
}

static void test_power_on_polls_status_until_on(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_good", "[ $A = on ] && exit 0\n[ -e $D/first ] && exit 0\n: >$D/first\nexit 2\n");
	device(b, "fence_good", 1, 5, NULL);
	assert_int_equal(switch_on(b), 0);
	assert_has(b->confirmation, "fence_good switched it on in ");
	assert_file(b, "calls", "fence_good on\nfence_good status\nfence_good status\n");
	bench_forget_devices(b);
	agent(b, "fence_dead", "[ $A = on ] && exit 0\nexit 2\n");
	device(b, "fence_dead", 1, 1, NULL);
	assert_int_equal(switch_on(b), -EHOSTUNREACH);
	assert_string_equal(
		b->err,
		"hostB is not confirmed on: fence_dead (level 1): it was told to switch on and still reports off");
	bench_forget_devices(b);
	agent(b, "fence_bad", "exit 1\n");
	device(b, "fence_bad", 1, 5, NULL);
	assert_int_equal(switch_on(b), -EHOSTUNREACH);
	assert_has(b->err, "'on' failed with status 1");
}

/* The timer that waits for longest is the watchdog's. */
static void find_wait(uv_handle_t *handle, void *arg)
{
	uv_timer_t **longest = arg, *timer = (uv_timer_t *)handle;

	if (handle->type == UV_TIMER && uv_is_active(handle) &&
	    (!*longest || uv_timer_get_due_in(timer) > uv_timer_get_due_in(*longest)))
		*longest = timer;
}

/* Runs until the watchdog is waited for, and checks for how long. */
static uv_timer_t *run_until_watchdogs_wait(struct bench *b)
{
	uv_timer_t *wait = NULL;

	for (int i = 0; i < 1000 && (!wait || uv_timer_get_due_in(wait) < 40000); i++) {
		uv_run(&b->loop, UV_RUN_NOWAIT);
		wait = NULL;
		uv_walk(&b->loop, find_wait, &wait);
		usleep(2000);
	}
	assert_non_null(wait);
	uv_update_time(&b->loop);
	assert_in_range(uv_timer_get_due_in(wait), DEADLINE_WATCHDOG_FENCE_MS - 200, DEADLINE_WATCHDOG_FENCE_MS);
	return wait;
}

static void pass_the_watchdogs_time(struct bench *b)
{
	uv_timer_t *wait = run_until_watchdogs_wait(b);

	uv_timer_start(wait, wait->timer_cb, 0, 0);
}

static bool has_an_agent_run(struct bench *b)
{
	_cleanup_free_ char *calls = file_text(b, "calls");

	return *calls;
}

static void test_watchdog_confirms_fencing_after_its_timeout(void **state)
{
	struct bench *b = *state;
	_cleanup_free_ char *confirmation = str_printf("watchdog (level 2) reset it after %d s without a keepalive",
						       DEADLINE_WATCHDOG_FENCE_MS / 1000);

	/* Behind a device that fails, it has its full time. */
	agent(b, "fence_bad", "exit 1\n");
	b->watchdog = "/dev/watchdog";
	device(b, "fence_bad", 1, 5, NULL);
	device(b, "watchdog", 2, 1, NULL);
	begin(b);
	uv_timer_t *wait = run_until_watchdogs_wait(b);

	for (int i = 0; i < 5000 && !has_an_agent_run(b); i++) {
		uv_run(&b->loop, UV_RUN_NOWAIT);
		usleep(2000);
	}
	uv_timer_start(wait, wait->timer_cb, 0, 0);
	end(b);
	assert_int_equal(b->rc, 0);
	assert_int_equal(b->confirmed_by, BY(TIME));
	assert_string_equal(b->confirmation, confirmation);
	assert_file(b, "calls", "fence_bad off\n");
	begin(b);
	pass_the_watchdogs_time(b);
	fence_cancel(b->run);
	end(b);
	assert_int_equal(b->rc, -ECANCELED);
	assert_int_equal(b->confirmed_by, BY(DEVICE));
}

static void test_timeout_does_not_confirm_fencing_without_watchdog(void **state)
{
	struct bench *b = *state;

	device(b, "watchdog", 1, 1, NULL);
	for (int i = 0; i < 2; i++) {
		b->watchdog = i ? "" : NULL;
		assert_int_equal(fence(b), -EHOSTUNREACH);
		assert_string_equal(b->err, "hostB is not confirmed off: watchdog (level 1): hostB has reported no "
					    "watchdog, so time alone does not confirm that it is off");
	}
	/* The level that failed leaves no mark on the next one. */
	agent(b, "fence_good", OFF);
	device(b, "fence_good", 2, 5, NULL);
	assert_int_equal(fence(b), 0);
	assert_int_equal(b->confirmed_by, BY(DEVICE));
}

static void test_fence_level_with_watchdog_counts_as_time_based(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_good", OFF);
	b->watchdog = "/dev/watchdog";
	device(b, "watchdog", 1, 1, NULL);
	device(b, "fence_good", 1, 5, NULL);
	begin(b);
	pass_the_watchdogs_time(b);
	end(b);
	assert_int_equal(b->rc, 0);
	assert_int_equal(b->confirmed_by, BY(TIME));
	assert_has(b->confirmation, "watchdog reset it");
	assert_has(b->confirmation, "fence_good fenced it");
	bench_forget_devices(b);
	/* One that agreed by time in a level that then failed does not make a later one rest on it. */
	agent(b, "fence_bad", "exit 1\n");
	device(b, "watchdog", 1, 1, NULL);
	device(b, "fence_bad", 1, 5, NULL);
	device(b, "fence_good", 2, 5, NULL);
	begin(b);
	pass_the_watchdogs_time(b);
	end(b);
	assert_int_equal(b->rc, 0);
	assert_int_equal(b->confirmed_by, BY(DEVICE));
}

/* A host that its disks alone hold off may still run. */
static void test_storage_fencing_does_not_confirm_power_off(void **state)
{
	static const struct {
		const char *first, *second;
		Gantry__FenceMethod by;
	} rows[] = {
		{"fence_pool", NULL, BY(DISKS)},
		{"fence_pool", "fence_good", BY(DEVICE)},
		{"fence_good", "fence_pool", BY(DEVICE)},
	};
	struct bench *b = *state;

	agent(b, "fence_good", OFF);
	agent(b, "fence_pool", OFF);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		bench_forget_devices(b);
		device(b, rows[i].first, 1, 5, NULL);
		if (rows[i].second)
			device(b, rows[i].second, 1, 5, NULL);
		assert_int_equal(fence(b), 0);
		assert_int_equal(b->confirmed_by, rows[i].by);
	}
}

/* A management controller without power, and an outlet. */
static void add_silent_and_working_level(struct bench *b)
{
	agent(b, "fence_silent", "sleep 100\n");
	agent(b, "fence_outlet", OFF);
	device(b, "fence_silent", 1, 0, NULL);
	device(b, "fence_outlet", 2, 0, NULL);
}

static void test_silent_level_does_not_delay_query_of_the_next(void **state)
{
	struct bench *b = *state;

	add_silent_and_working_level(b);
	b->begun = uv_hrtime();
	assert_int_equal(query_power_status(b), 0);
	assert_string_equal(b->confirmation, "fence_outlet (level 2) found it already off");
	assert_true(b->took_ms < 5000);
}

static void test_earlier_level_that_reports_on_overrules_a_later_one(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_bmc", "exit 0\n");
	agent(b, "fence_outlet", "sleep 1\nexit 2\n");
	device(b, "fence_bmc", 1, 5, NULL);
	device(b, "fence_outlet", 2, 5, NULL);
	assert_int_equal(query_power_status(b), -EBUSY);
	/* A host that has switched itself off still has power at its outlet. */
	agent(b, "fence_bmc", "sleep 1\nexit 2\n");
	agent(b, "fence_outlet", "exit 0\n");
	assert_int_equal(query_power_status(b), 0);
}

static void test_device_that_has_failed_its_test_waits_for_earlier_levels(void **state)
{
	struct bench *b = *state;
	struct fence_target target;

	add_silent_and_working_level(b);
	agent(b, "fence_silent", "sleep 11\nexit 0\n"); /* longer than FENCE_NEXT_LEVEL_MS */
	target = target_of(b);
	target.doubts_off = true;
	assert_int_equal(fence_verify_host_is_off(&b->loop, &target, on_end, b, &b->run, NULL), 0);
	end(b);
	assert_int_equal(b->rc, -EBUSY);
}

static void test_level_that_has_replied_does_not_wait_for_silent_one(void **state)
{
	struct bench *b = *state;

	add_silent_and_working_level(b);
	b->responsive_level = 2;
	assert_int_equal(fence(b), 0);
	assert_has(b->confirmation, "fence_outlet (level 2) fenced it");
	assert_true(b->took_ms < 5000);
}

static void test_next_level_begins_beside_one_that_takes_long(void **state)
{
	struct bench *b = *state;

	add_silent_and_working_level(b);
	assert_int_equal(fence(b), 0);
	assert_in_range(b->took_ms, FENCE_NEXT_LEVEL_MS - 100, FENCE_NEXT_LEVEL_MS + 5000);
}

static void on_level_reply(void *data, uint32_t level)
{
	struct bench *b = data;

	b->responsive_level = level;
	fence_cancel(b->run);
}

static void test_reply_is_reported_while_another_level_is_silent(void **state)
{
	struct bench *b = *state;
	struct fence_target target;

	add_silent_and_working_level(b);
	agent(b, "fence_outlet", "exit 0\n");
	target = target_of(b);
	target.on_reply = on_level_reply;
	assert_int_equal(fence_verify_host_is_off(&b->loop, &target, on_end, b, &b->run, NULL), 0);
	end(b);
	assert_int_equal(b->responsive_level, 2);
}

static void test_missing_key_on_disks_does_not_confirm_that_host_is_off(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_pool", OFF);
	device(b, "fence_pool", 1, 5, NULL);
	assert_int_equal(query_power_status(b), -EBUSY);
}

static void test_power_on_uses_all_levels(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_bmc", "exit 0\n");
	agent(b, "fence_outlet", "sleep 0.3\n");
	device(b, "fence_bmc", 1, 5, NULL);
	device(b, "fence_outlet", 2, 5, "plug=4", NULL);
	assert_int_equal(switch_on(b), 0);
	assert_file(b, "fence_outlet.stdin", "action=on\nplug=4\naction=status\nplug=4\n");
}

static void test_watchdog_whose_time_would_not_count_does_not_end_slow_device(void **state)
{
	struct bench *b = *state;

	agent(b, "fence_slow", "sleep 0.5\n" OFF);
	b->watchdog = "/dev/watchdog";
	b->prefers_devices = true;
	device(b, "fence_slow", 1, 5, NULL);
	device(b, "watchdog", 2, 1, NULL);
	begin(b);
	pass_the_watchdogs_time(b);
	end(b);
	assert_int_equal(b->rc, 0);
	assert_int_equal(b->confirmed_by, BY(DEVICE));
}

static void test_fencing_is_unavailable_only_if_no_level_is_left(void **state)
{
	struct bench *b = *state;
	Gantry__ClusterModel m = GANTRY__CLUSTER_MODEL__INIT;
	Gantry__Host h = GANTRY__HOST__INIT;
	struct fence_verdict v = {0};

	device(b, "fence_bmc", 1, 0, NULL);
	device(b, "fence_psu1", 2, 0, NULL);
	device(b, "fence_psu2", 2, 0, NULL);
	device(b, "watchdog", 3, 0, NULL);
	h.fence = b->devices;
	h.n_fence = b->n;
	m.n_voters = 3;
	fence_verdict_add_failure(&v, 0, "no route");
	assert_false(fence_verdict_to_report(&v, &m, &h).unavailable);
	fence_verdict_add_failure(&v, 2, "wrong password");
	assert_true(fence_verdict_to_report(&v, &m, &h).unavailable);
	assert_string_equal(v.failure, "no route; wrong password");
	h.watchdog = (char *)"/dev/watchdog";
	assert_false(fence_verdict_to_report(&v, &m, &h).unavailable);
	m.n_voters = 2;
	assert_true(fence_verdict_to_report(&v, &m, &h).unavailable);
	/* Only the outlets, of which the second one fails. */
	h.fence++;
	v = (struct fence_verdict){0};
	fence_verdict_add_failure(&v, 1, "no route");
	h.n_fence = 2;
	assert_true(fence_verdict_to_report(&v, &m, &h).unavailable);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, bench_new, bench_free)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(test_fencing_is_confirmed_by_off_then_status),
		CASE(test_already_off_host_counts_as_fenced),
		CASE(test_fence_status_is_polled_until_off),
		CASE(test_fencing_fails_if_host_stays_on),
		CASE(test_fence_agent_error_output_is_reported),
		CASE(test_fence_agent_output_is_sanitized),
		CASE(test_killed_fence_agent_does_not_confirm_fencing),
		CASE(test_missing_fence_agent_is_reported),
		CASE(test_hung_fence_agent_is_killed),
		CASE(test_large_fence_timeout_does_not_overflow),
		CASE(test_all_devices_of_fence_level_must_succeed),
		CASE(test_one_failing_device_fails_its_fence_level),
		CASE(test_next_fence_level_is_tried_after_failure),
		CASE(test_every_failed_fence_level_is_reported),
		CASE(test_missing_fence_device_error_suggests_fix),
		CASE(test_fence_parameters_are_passed_only_on_stdin),
		CASE(test_explicit_fence_plug_is_not_overridden),
		CASE(test_fence_action_cannot_be_overridden),
		CASE(test_fence_parameter_injection_is_rejected),
		CASE(test_secrets_are_redacted_from_fence_agent_output),
		CASE(test_cancel_kills_running_fence_agent),
		CASE(test_fencing_can_be_cancelled_before_it_starts),
		CASE(test_fencing_can_be_cancelled_between_status_polls),
		CASE(test_fence_agent_name_with_path_or_without_fence_prefix_is_rejected),
		CASE(test_fence_status_does_not_change_power),
		CASE(test_power_status_confirms_fencing_only_if_all_devices_of_level_are_off),
		CASE(test_power_on_polls_status_until_on),
		CASE(test_watchdog_confirms_fencing_after_its_timeout),
		CASE(test_timeout_does_not_confirm_fencing_without_watchdog),
		CASE(test_fence_level_with_watchdog_counts_as_time_based),
		CASE(test_storage_fencing_does_not_confirm_power_off),
		CASE(test_silent_level_does_not_delay_query_of_the_next),
		CASE(test_level_that_has_replied_does_not_wait_for_silent_one),
		CASE(test_next_level_begins_beside_one_that_takes_long),
		CASE(test_reply_is_reported_while_another_level_is_silent),
		CASE(test_missing_key_on_disks_does_not_confirm_that_host_is_off),
		CASE(test_power_on_uses_all_levels),
		CASE(test_earlier_level_that_reports_on_overrules_a_later_one),
		CASE(test_device_that_has_failed_its_test_waits_for_earlier_levels),
		CASE(test_fencing_is_unavailable_only_if_no_level_is_left),
		CASE(test_watchdog_whose_time_would_not_count_does_not_end_slow_device),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
