/* Running programs: output, input, deadlines, and child processes. */
#include <errno.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>
#include <cmocka.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/subprocess.h"

struct run {
	uv_loop_t loop;
	int calls, rc, exit_status;
	struct buf out, err_out;
	uint64_t begun, took_ms;
};

static void on_done(void *data, const struct subprocess_result *result)
{
	struct run *r = data;

	r->calls++;
	r->rc = result->rc;
	r->exit_status = result->exit_status;
	buf_append(&r->out, result->out, strlen(result->out));
	buf_append(&r->err_out, result->err_out, strlen(result->err_out));
	r->took_ms = (uv_hrtime() - r->begun) / 1000000;
}

static void run_begin(struct run *r)
{
	*r = (struct run){0};
	uv_loop_init(&r->loop);
	r->begun = uv_hrtime();
}

static void run_end(struct run *r)
{
	uv_run(&r->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&r->loop), 0);
}

static void run_free(struct run *r)
{
	buf_free(&r->out);
	buf_free(&r->err_out);
}

/* A shell only here, where it stands for any program that has children. */
static struct run run_script(const char *script, const char *stdin_text, uint32_t timeout_ms)
{
	const char *const argv[] = {"sh", "-c", script, NULL};
	struct run r;
	struct err err = {0};

	run_begin(&r);
	assert_int_equal(subprocess_run(&r.loop,
					&(struct subprocess_options){
						.argv = argv, .stdin_text = stdin_text, .timeout_ms = timeout_ms},
					on_done, &r, NULL, &err),
			 0);
	run_end(&r);
	assert_int_equal(r.calls, 1);
	return r;
}

static void test_subprocess_returns_output_and_exit_status(void **state)
{
	struct run r = run_script("echo out; echo err >&2; exit 3", NULL, 5000);

	assert_int_equal(r.rc, 0);
	assert_int_equal(r.exit_status, 3);
	assert_string_equal(buf_str(&r.out), "out\n");
	assert_string_equal(buf_str(&r.err_out), "err\n");
	run_free(&r);
}

static void test_subprocess_receives_stdin(void **state)
{
	struct run r = run_script("cat; echo end", "action=status\nplug=1\n", 5000);

	assert_string_equal(buf_str(&r.out), "action=status\nplug=1\nend\n");
	run_free(&r);
	/* Without a text it is empty, not our terminal. */
	r = run_script("cat; echo end", NULL, 5000);
	assert_string_equal(buf_str(&r.out), "end\n");
	run_free(&r);
}

static void test_subprocess_stdin_may_contain_nul_bytes(void **state)
{
	const char *const argv[] = {"od", "-An", "-tx1", NULL};
	struct run r;

	run_begin(&r);
	assert_int_equal(
		subprocess_run(&r.loop,
			       &(struct subprocess_options){
				       .argv = argv, .stdin_text = "a\0b", .stdin_bytes = 3, .timeout_ms = 5000},
			       on_done, &r, NULL, NULL),
		0);
	run_end(&r);
	assert_string_equal(buf_str(&r.out), " 61 00 62\n");
	run_free(&r);
}

/* The program notices by the end of its input that it is no longer wanted, and may still tidy up. */
static void test_subprocess_stdin_stays_open_until_cancel(void **state)
{
	const char *const argv[] = {"sh", "-c", "trap '' TERM; read a; echo $a; read b; echo over", NULL};
	struct subprocess *sp;
	struct run r;

	run_begin(&r);
	assert_int_equal(
		subprocess_run(&r.loop,
			       &(struct subprocess_options){.argv = argv, .stdin_text = "go\n", .stdin_stays = true},
			       on_done, &r, &sp, NULL),
		0);
	for (int i = 0; i < 20; i++) {
		uv_run(&r.loop, UV_RUN_NOWAIT);
		uv_sleep(10);
	}
	assert_int_equal(r.calls, 0);
	subprocess_stop_gracefully(sp);
	run_end(&r);
	assert_int_equal(r.rc, -ECANCELED);
	assert_string_equal(buf_str(&r.out), "go\nover\n");
	run_free(&r);
}

static void test_subprocess_may_ignore_stdin(void **state)
{
	char *big = mem_alloc((1 << 20) + 1);
	struct run r;

	signal(SIGPIPE, SIG_IGN);
	memset(big, 'x', 1 << 20);
	r = run_script("exit 0", big, 5000);
	assert_int_equal(r.rc, 0);
	assert_int_equal(r.exit_status, 0);
	run_free(&r);
	free(big);
}

static void test_subprocess_output_is_bounded_and_drained(void **state)
{
	struct run r = run_script("head -c 3000000 /dev/zero | tr '\\0' x; head -c 100 /dev/zero | tr '\\0' y >&2",
				  NULL, 20000);

	assert_int_equal(r.rc, 0);
	assert_int_equal(r.exit_status, 0);
	assert_int_equal(r.out.len, LIMIT_SUBPROCESS_OUTPUT_BYTES);
	assert_int_equal(r.err_out.len, 100);
	run_free(&r);
}

static void test_subprocess_death_by_signal_is_reported(void **state)
{
	struct run r = run_script("kill -9 $$", NULL, 5000);

	assert_int_equal(r.rc, 0);
	assert_int_equal(r.exit_status, 128 + 9);
	run_free(&r);
}

static void test_subprocess_timeout_kills_process_group(void **state)
{
	/* The child has its own child, and both would outlive a signal to the leader alone. */
	struct run r = run_script("sleep 1000 & echo $!; wait", NULL, 200);
	pid_t grandchild = (pid_t)atoi(buf_str(&r.out));

	assert_int_equal(r.rc, -ETIMEDOUT);
	assert_in_range(r.took_ms, 190, 1500);
	assert_true(grandchild > 1);
	for (int i = 0; i < 50 && kill(grandchild, 0) == 0; i++)
		uv_sleep(20);
	/* An orphan that nobody reaps in a container is still a number: ask whether it runs. */
	char path[64], line[256] = "";
	snprintf(path, sizeof(path), "/proc/%d/stat", grandchild);
	FILE *stat = fopen(path, "r");
	if (stat) {
		assert_non_null(fgets(line, sizeof(line), stat));
		fclose(stat);
		assert_non_null(strstr(line, ") Z "));
	}
	run_free(&r);
}

static void test_subprocess_timeout_escalates_to_sigkill(void **state)
{
	struct run r = run_script("trap '' TERM; echo up; while :; do sleep 0.1; done", NULL, 200);

	assert_int_equal(r.rc, -ETIMEDOUT);
	assert_in_range(r.took_ms, 1150, 3000);
	assert_string_equal(buf_str(&r.out), "up\n");
	run_free(&r);
}

static void test_background_child_does_not_delay_subprocess_completion(void **state)
{
	struct run r = run_script("sleep 3 & echo started", NULL, 10000);

	assert_int_equal(r.rc, 0);
	assert_string_equal(buf_str(&r.out), "started\n");
	assert_true(r.took_ms < 2000);
	run_free(&r);
}

static void test_subprocess_error_names_missing_executable(void **state)
{
	const char *const argv[] = {"fence_nonexistent", NULL};
	struct run r;
	struct err err = {0};

	run_begin(&r);
	assert_int_equal(subprocess_run(&r.loop, &(struct subprocess_options){.argv = argv}, on_done, &r, NULL, &err),
			 -ENOENT);
	assert_string_equal(err.text,
			    "cannot run fence_nonexistent: No such file or directory: is its package installed?");
	run_end(&r);
	assert_int_equal(r.calls, 0);
}

static void test_subprocess_gets_given_environment(void **state)
{
	const char *const argv[] = {"env", NULL}, *const env[] = {"PATH=/usr/bin:/bin", "A=b", NULL};
	struct run r;

	run_begin(&r);
	assert_int_equal(subprocess_run(&r.loop, &(struct subprocess_options){.argv = argv, .env = env}, on_done, &r,
					NULL, NULL),
			 0);
	run_end(&r);
	assert_string_equal(buf_str(&r.out), "PATH=/usr/bin:/bin\nA=b\n");
	run_free(&r);
}

static void test_subprocess_can_be_cancelled(void **state)
{
	const char *const argv[] = {"sleep", "1000", NULL};
	struct subprocess *sp = NULL;
	struct run r;

	run_begin(&r);
	assert_int_equal(subprocess_run(&r.loop, &(struct subprocess_options){.argv = argv, .timeout_ms = 60000},
					on_done, &r, &sp, NULL),
			 0);
	subprocess_cancel(sp);
	assert_int_equal(r.calls, 0);
	run_end(&r);
	assert_int_equal(r.calls, 1);
	assert_int_equal(r.rc, -ECANCELED);
	assert_true(r.took_ms < 2000);
	run_free(&r);
}

static void on_checked(void *data, const struct subprocess_result *result)
{
	subprocess_check_exit(result, "it", data);
}

/* Whatever a program does, there are words for it: a reason is never empty. */
static void test_subprocess_failure_message_is_never_empty(void **state)
{
	static const struct {
		const char *script, *reason;
	} ends[] = {
		{"exit 0", ""},
		{"exit 3", "it failed with status 3 and does not say why"},
		{"echo >&2; exit 1", "it failed with status 1 and does not say why"},
		{"printf '\\n  no capacity\\nmore\\n' >&2; exit 1", "no capacity"},
		{"kill -9 $$", "it was killed by signal 9 (Killed) and does not say why"},
		{"echo half >&2; kill -15 $$", "it was killed by signal 15 (Terminated): half"},
		{"exec sleep 60", "it did not end within 1 s"},
	};
	uv_loop_t loop;

	uv_loop_init(&loop);
	for (size_t i = 0; i < ARRAY_SIZE(ends); i++) {
		const char *const argv[] = {"sh", "-c", ends[i].script, NULL};
		struct err err = {0};

		assert_int_equal(subprocess_run(&loop, &(struct subprocess_options){.argv = argv, .timeout_ms = 1000},
						on_checked, &err, NULL, NULL),
				 0);
		uv_run(&loop, UV_RUN_DEFAULT);
		assert_string_equal(err.text, ends[i].reason);
	}
	assert_int_equal(uv_loop_close(&loop), 0);
}

struct slow {
	struct run run;
	struct subprocess *sp;
	uv_timer_t timer;
	size_t heard;
};

static void on_output(void *data, const char *text, size_t len)
{
	struct slow *s = data;

	if (!s->heard)
		subprocess_pause_output(s->sp, true);
	s->heard += len;
}

static void go_on(uv_timer_t *timer)
{
	struct slow *s = timer->data;

	assert_int_equal(s->run.calls, 0);
	subprocess_pause_output(s->sp, false);
	uv_close((uv_handle_t *)timer, NULL);
}

/* The subprocess's own timer is then due before the loop can read. */
static void go_on_and_stall(uv_timer_t *timer)
{
	go_on(timer);
	usleep(600000);
	uv_update_time(timer->loop);
}

static void assert_paused_output_is_complete(uv_timer_cb resume)
{
	static const char *const argv[] = {"sh", "-c", "head -c 50000 /dev/zero", NULL};
	struct slow s = {0};
	struct err err = {0};

	run_begin(&s.run);
	uv_timer_init(&s.run.loop, &s.timer);
	s.timer.data = &s;
	uv_timer_start(&s.timer, resume, 1500, 0);
	assert_int_equal(subprocess_run(&s.run.loop, &(struct subprocess_options){.argv = argv, .on_output = on_output},
					on_done, &s, &s.sp, &err),
			 0);
	run_end(&s.run);
	assert_int_equal(s.run.rc, 0);
	assert_int_equal(s.heard, 50000);
	run_free(&s.run);
}

/* Also if the program has ended long before that. */
static void test_subprocess_output_waits_for_slow_reader(void **state)
{
	assert_paused_output_is_complete(go_on);
}

static void test_subprocess_output_is_not_truncated_by_stalled_loop(void **state)
{
	assert_paused_output_is_complete(go_on_and_stall);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_subprocess_returns_output_and_exit_status),
		cmocka_unit_test(test_subprocess_receives_stdin),
		cmocka_unit_test(test_subprocess_stdin_may_contain_nul_bytes),
		cmocka_unit_test(test_subprocess_stdin_stays_open_until_cancel),
		cmocka_unit_test(test_subprocess_may_ignore_stdin),
		cmocka_unit_test(test_subprocess_output_is_bounded_and_drained),
		cmocka_unit_test(test_subprocess_death_by_signal_is_reported),
		cmocka_unit_test(test_subprocess_timeout_kills_process_group),
		cmocka_unit_test(test_subprocess_timeout_escalates_to_sigkill),
		cmocka_unit_test(test_background_child_does_not_delay_subprocess_completion),
		cmocka_unit_test(test_subprocess_error_names_missing_executable),
		cmocka_unit_test(test_subprocess_gets_given_environment),
		cmocka_unit_test(test_subprocess_can_be_cancelled),
		cmocka_unit_test(test_subprocess_failure_message_is_never_empty),
		cmocka_unit_test(test_subprocess_output_waits_for_slow_reader),
		cmocka_unit_test(test_subprocess_output_is_not_truncated_by_stalled_loop),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
