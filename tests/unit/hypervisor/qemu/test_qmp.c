/* The QMP client: the same tests with a fake peer and with a real QEMU, and errors that only the fake makes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/qemu_error.h"
#include "hypervisor/qemu/guest_end.h"
#include "hypervisor/qemu/qmp.h"
#include "hypervisor/qemu/qmp_parser.h"
#include "tests/unit/qmp_peer.h"

#define DEADLINE_MS 10000

struct session {
	int timeouts;
	uv_loop_t loop;
	uv_timer_t guard;
	struct qmp *qmp;
	pid_t peer;
	char path[64];
	bool ready, closed;
	int close_rc;
	struct err close_err;
	int events, replies;
	char trace[512];
	int rc[16];
	struct err err[16];
};

static void note(struct session *s, const char *name)
{
	strcat(s->trace, name);
	strcat(s->trace, " ");
}

static void on_ready(void *data, struct qmp *qmp)
{
	struct session *s = data;

	s->ready = true;
	note(s, "ready");
}

static void on_event(void *data, struct qmp *qmp, const char *event, json_t *event_data)
{
	struct session *s = data;

	s->events++;
	note(s, event);
}

static void on_close(void *data, int rc, const struct err *err)
{
	struct session *s = data;

	s->closed = true;
	s->close_rc = rc;
	s->close_err = *err;
	s->qmp = NULL;
	note(s, "close");
}

static void on_reply(void *data, int rc, json_t *ret, const struct err *err)
{
	struct session *s = data;

	assert_true(rc < 0 || json_is_object(ret));
	s->rc[s->replies] = rc;
	s->err[s->replies++] = *err;
	note(s, rc == 0 ? "ok" : rc == -EREMOTEIO ? "refused" : rc == -ECONNRESET ? "reset" : "other");
}

static void on_guard(uv_timer_t *timer)
{
	fail_msg("the loop did not get there in %d ms", DEADLINE_MS);
}

static bool must_hold(void *data, const char *command, const json_t *args, int fd)
{
	return strcmp(command, "held") == 0;
}

static const struct qmp_callbacks callbacks = {
	.must_hold = must_hold, .on_ready = on_ready, .on_event = on_event, .on_close = on_close};

static void session_open(struct session *s, int fault, bool real, bool oob, uint32_t timeout_ms)
{
	struct err err;

	*s = (struct session){0};
	snprintf(s->path, sizeof(s->path), "/tmp/test_qmp.%d.sock", (int)getpid());
	unlink(s->path);
	s->peer = real ? real_start(s->path) : fake_start(s->path, (enum fake_fault)fault);
	uv_loop_init(&s->loop);
	uv_timer_init(&s->loop, &s->guard);
	uv_timer_start(&s->guard, on_guard, DEADLINE_MS, 0);
	assert_int_equal(qmp_connect(&s->loop, s->path, timeout_ms, oob, &callbacks, s, &s->qmp, &err), 0);
}

#define RUN_UNTIL(s, condition)                                                                                        \
	do {                                                                                                           \
		while (!(condition))                                                                                   \
			uv_run(&(s)->loop, UV_RUN_ONCE);                                                               \
	} while (0)

static void session_end(struct session *s)
{
	if (s->qmp)
		qmp_close(s->qmp);
	RUN_UNTIL(s, s->closed);
	uv_close((uv_handle_t *)&s->guard, NULL);
	uv_run(&s->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&s->loop), 0);
	peer_stop(s->peer);
	unlink(s->path);
}

/* ---- the conformance suite: *state says whether the peer is real ---- */

static bool is_real(void **state)
{
	return *(bool *)*state;
}

static void test_qmp_replies_arrive_in_order(void **state)
{
	struct session s;

	session_open(&s, FAKE_NONE, is_real(state), false, 5000);
	RUN_UNTIL(&s, s.ready);
	assert_int_equal(qmp_execute(s.qmp, "query-version", NULL, on_reply, &s), 0);
	assert_int_equal(qmp_execute(s.qmp, "no-such-command", json_pack("{s:i}", "x", 1), on_reply, &s), 0);
	assert_int_equal(qmp_execute(s.qmp, "query-version", NULL, on_reply, &s), 0);
	assert_int_equal(s.replies, 0);
	RUN_UNTIL(&s, s.replies == 3);
	assert_string_equal(s.trace, "ready ok refused ok ");
	assert_int_equal(s.rc[1], -EREMOTEIO);
	assert_non_null(strstr(s.err[1].text, "'no-such-command'"));
	assert_non_null(strstr(s.err[1].text, "has not been found"));
	assert_non_null(strstr(s.err[1].text, "CommandNotFound"));
	session_end(&s);
	assert_int_equal(s.close_rc, 0);
}

static void test_held_qmp_command_delays_later_ones_until_released(void **state)
{
	struct session s;

	session_open(&s, FAKE_NONE, false, false, 5000);
	RUN_UNTIL(&s, s.ready);
	qmp_execute(s.qmp, "query-version", NULL, on_reply, &s);
	qmp_execute(s.qmp, "held", NULL, on_reply, &s);
	qmp_execute(s.qmp, "query-version", NULL, on_reply, &s);
	RUN_UNTIL(&s, s.replies > 0);
	usleep(100000);
	uv_run(&s.loop, UV_RUN_NOWAIT);
	assert_int_equal(s.replies, 1);
	qmp_release_held(s.qmp);
	RUN_UNTIL(&s, s.replies == 3);
	assert_string_equal(s.trace, "ready ok refused ok ");
	session_end(&s);
}

static void test_qmp_events_are_delivered_before_reply(void **state)
{
	struct session s;

	session_open(&s, FAKE_NONE, is_real(state), false, 5000);
	RUN_UNTIL(&s, s.ready);
	qmp_execute(s.qmp, "cont", NULL, on_reply, &s);
	RUN_UNTIL(&s, s.replies == 1);
	assert_string_equal(s.trace, "ready RESUME ok ");
	session_end(&s);
}

static void test_qmp_passes_file_descriptor(void **state)
{
	int fds[2];
	struct session s;

	assert_int_equal(pipe2(fds, O_CLOEXEC), 0);
	session_open(&s, FAKE_NONE, is_real(state), false, 5000);
	RUN_UNTIL(&s, s.ready);
	assert_int_equal(qmp_send_fd(s.qmp, "gantry-test", fds[1], on_reply, &s), 0);
	assert_int_equal(qmp_execute(s.qmp, "getfd", json_pack("{s:s}", "fdname", "none"), on_reply, &s), 0);
	RUN_UNTIL(&s, s.replies == 2);
	assert_int_equal(s.rc[0], 0);
	assert_int_equal(s.rc[1], -EREMOTEIO);
	assert_true(fcntl(fds[1], F_GETFD) >= 0);
	session_end(&s);
	close(fds[0]);
	close(fds[1]);
}

static void test_qmp_runs_out_of_band_command(void **state)
{
	struct session s;

	session_open(&s, FAKE_NONE, is_real(state), true, 5000);
	RUN_UNTIL(&s, s.ready);
	/* migrate-pause may run out of band; without a migration a real QEMU refuses it, but understands it. */
	assert_int_equal(qmp_execute_oob(s.qmp, "migrate-pause", NULL, on_reply, &s), 0);
	RUN_UNTIL(&s, s.replies == 1);
	if (is_real(state))
		assert_non_null(strstr(s.err[0].text, "(GenericError)"));
	else
		assert_int_equal(s.rc[0], 0);
	session_end(&s);
}

static void test_qmp_close_fails_pending_commands(void **state)
{
	struct session s;

	session_open(&s, FAKE_NONE, is_real(state), false, 5000);
	RUN_UNTIL(&s, s.ready);
	qmp_execute(s.qmp, "query-version", NULL, on_reply, &s);
	qmp_close(s.qmp);
	qmp_close(s.qmp);
	assert_int_equal(qmp_execute(s.qmp, "query-version", json_pack("{s:i}", "x", 1), on_reply, &s), -ENOTCONN);
	session_end(&s);
	assert_string_equal(s.trace, "ready reset close ");
	assert_non_null(strstr(s.err[0].text, "'query-version'"));
}

static void test_qemu_death_fails_pending_qmp_commands(void **state)
{
	struct session s;

	session_open(&s, FAKE_NONE, is_real(state), false, 5000);
	RUN_UNTIL(&s, s.ready);
	kill(s.peer, SIGKILL);
	qmp_execute(s.qmp, "query-version", NULL, on_reply, &s);
	RUN_UNTIL(&s, s.closed);
	assert_string_equal(s.trace, "ready reset close ");
	assert_true(s.close_rc < 0);
	session_end(&s);
}

/* ---- only with a real QEMU ---- */

/* Another release may word its errors differently: lib/base/qemu_error.c has to follow. */
static void test_qemu_error_messages_are_classified(void **state)
{
	static const struct {
		const char *command, *args;
		int rc;
	} steps[] = {
		{"device_del", "{'id': 'x'}", -ENOENT},
		{"blockdev-del", "{'node-name': 'x'}", -ENOENT},
		{"blockdev-add", "{'driver': 'null-co', 'node-name': 'n'}", 0},
		{"blockdev-add", "{'driver': 'null-co', 'node-name': 'n'}", -EEXIST},
		{"device_add", "{'driver': 'virtio-rng-pci', 'id': 'r'}", 0},
		{"device_add", "{'driver': 'virtio-rng-pci', 'id': 'r'}", -EEXIST},
		{"netdev_add", "{'type': 'hubport', 'hubid': 1, 'id': 'u'}", 0},
		{"netdev_add", "{'type': 'hubport', 'hubid': 1, 'id': 'u'}", -EEXIST},
		{"blockdev-remove-medium", "{'id': 'cd'}", -EAGAIN},
		{"blockdev-add", "{'driver': 'qcow2', 'node-name': 'd', 'file': {'driver': 'file', 'filename': '%s'}}",
		 0},
		{"blockdev-snapshot-delete-internal-sync", "{'device': 'd', 'name': 'x'}", -ENOENT},
		{"blockdev-snapshot-delete-internal-sync", "{'device': 'n', 'name': 'x'}", -EREMOTEIO},
	};
	char image[64], command[160], text[1024] = "";
	struct session s;
	FILE *out;

	snprintf(image, sizeof(image), "/tmp/test_qmp.%d.qcow2", (int)getpid());
	snprintf(command, sizeof(command), "qemu-img create -q -f qcow2 %s 1M", image);
	assert_int_equal(system(command), 0);
	session_open(&s, FAKE_NONE, true, false, 5000);
	RUN_UNTIL(&s, s.ready);
	for (int i = 0; i < (int)ARRAY_SIZE(steps); i++) {
		char args[200];

		snprintf(args, sizeof(args), steps[i].args, image);
		for (char *at = args; (at = strchr(at, '\''));)
			*at = '"';
		qmp_execute(s.qmp, steps[i].command, json_loads(args, 0, NULL), on_reply, &s);
		RUN_UNTIL(&s, s.replies == i + 1);
		if (s.rc[i] != steps[i].rc)
			fail_msg("%s %s: %d: %s", steps[i].command, args, s.rc[i], s.err[i].text);
	}
	snprintf(command, sizeof(command), "qemu-img snapshot -d x %s 2>&1", image);
	for (int ended = 0; ended < 2; ended++) {
		out = popen(command, "r");
		text[fread(text, 1, sizeof(text) - 1, out)] = '\0';
		assert_int_equal(WEXITSTATUS(pclose(out)), 1);
		assert_int_equal(qemu_error_to_errno(text), ended ? ENOENT : EAGAIN);
		if (!ended)
			session_end(&s);
	}
	unlink(image);
}

/* ---- only with a fake ---- */

static void expect_failure(int fault, int rc, const char *text)
{
	struct session s;

	session_open(&s, fault, false, false, fault == FAKE_ENDLESS ? 5000 : 300);
	RUN_UNTIL(&s, s.ready || s.closed);
	if (s.ready)
		qmp_execute(s.qmp, "query-version", NULL, on_reply, &s);
	RUN_UNTIL(&s, s.closed);
	assert_int_equal(s.close_rc, rc);
	assert_non_null(strstr(s.close_err.text, text));
	session_end(&s);
}

static void test_qmp_protocol_violations_close_connection(void **state)
{
	expect_failure(FAKE_SILENT, -ETIMEDOUT, "frozen");
	expect_failure(FAKE_GARBAGE, -EPROTO, "not JSON");
	expect_failure(FAKE_UNKNOWN_ID, -EPROTO, "not sent");
	expect_failure(FAKE_HALF_REPLY, -ECONNRESET, "closed");
	expect_failure(FAKE_TWO_GREETINGS, -EPROTO, "second greeting");
	expect_failure(FAKE_ENDLESS, -EFBIG, "line of more than");
}

static void test_qmp_connect_fails_without_listener(void **state)
{
	struct session s = {0};
	struct err err;

	snprintf(s.path, sizeof(s.path), "/tmp/test_qmp.%d.none", (int)getpid());
	uv_loop_init(&s.loop);
	assert_int_equal(qmp_connect(&s.loop, s.path, 100, 0, &callbacks, &s, &s.qmp, &err), 0);
	uv_run(&s.loop, UV_RUN_DEFAULT);
	assert_true(s.closed);
	assert_int_equal(s.close_rc, -ETIMEDOUT);
	assert_non_null(strstr(s.close_err.text, s.path));
	uv_loop_close(&s.loop);
}

static bool keep_waiting_three_times(void *data)
{
	return ++((struct session *)data)->timeouts <= 3;
}

static void test_qmp_keeps_its_connection_while_the_owner_waits_for_the_greeting(void **state)
{
	struct qmp_callbacks patient = callbacks;
	struct session s = {0};
	int first, listener = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0);
	struct sockaddr_un address = {.sun_family = AF_UNIX};

	snprintf(address.sun_path, sizeof(address.sun_path), "/tmp/test_qmp.%d.silent", (int)getpid());
	assert_int_equal(bind(listener, (struct sockaddr *)&address, sizeof(address)), 0);
	assert_int_equal(listen(listener, 8), 0);
	patient.keep_waiting = keep_waiting_three_times;
	uv_loop_init(&s.loop);
	assert_int_equal(qmp_connect(&s.loop, address.sun_path, 10, 0, &patient, &s, &s.qmp, NULL), 0);
	uv_run(&s.loop, UV_RUN_DEFAULT);
	assert_int_equal(s.close_rc, -ETIMEDOUT);
	assert_int_equal(s.timeouts, 4);
	assert_true((first = accept(listener, NULL, NULL)) >= 0);
	assert_int_equal(accept(listener, NULL, NULL), -1);
	close(first);
	close(listener);
	unlink(address.sun_path);
	uv_loop_close(&s.loop);
}

static void test_qmp_handles_late_socket_and_fragmented_input(void **state)
{
	static const int faults[] = {FAKE_LATE_SOCKET, FAKE_DRIP};
	struct session s;

	for (int i = 0; i < 2; i++) {
		session_open(&s, faults[i], false, true, 5000);
		RUN_UNTIL(&s, s.ready);
		qmp_execute(s.qmp, "query-version", NULL, on_reply, &s);
		RUN_UNTIL(&s, s.replies == 1);
		assert_string_equal(s.trace, "ready ok ");
		session_end(&s);
	}
}

static void test_pending_qmp_commands_are_limited(void **state)
{
	struct session s;
	int rc = 0, n = 0;

	session_open(&s, FAKE_NO_REPLY, false, false, 5000);
	RUN_UNTIL(&s, s.ready);
	while ((rc = qmp_execute(s.qmp, "query-version", NULL, NULL, NULL)) == 0 && n < 10000)
		n++;
	assert_int_equal(rc, -ENOBUFS);
	assert_int_equal(n, 256);
	session_end(&s);
}

static void test_qmp_parser_limits_line_length(void **state)
{
	struct qmp_parser p;
	struct qmp_message m;
	struct err err;

	qmp_parser_init(&p, 64);
	for (int i = 0; i < 8; i++) {
		qmp_parser_feed(&p, "12345678", 8);
		assert_int_equal(qmp_parser_next(&p, &m, &err), 0);
	}
	qmp_parser_feed(&p, "9", 1);
	assert_int_equal(qmp_parser_next(&p, &m, &err), -EFBIG);
	qmp_parser_free(&p);
	qmp_parser_init(&p, 64);
	qmp_parser_feed(&p, "\r\n{\"event\":\"A\"}\n{\"return\":1,\"id\":7}\n[]\n", 39);
	assert_int_equal(qmp_parser_next(&p, &m, &err), 1);
	assert_int_equal(m.kind, QMP_MESSAGE_EVENT);
	qmp_message_clear(&m);
	assert_int_equal(qmp_parser_next(&p, &m, &err), 1);
	assert_true(m.kind == QMP_MESSAGE_RETURN && m.has_id && m.id == 7);
	qmp_message_clear(&m);
	assert_int_equal(qmp_parser_next(&p, &m, &err), -EPROTO);
	qmp_parser_free(&p);
}

static void test_windows_crash_with_kernel_addresses_is_described(void **state)
{
	static const char line[] = "{\"event\": \"GUEST_PANICKED\", \"data\": {\"action\": \"\\\" "
				   "18446744073709551615\", \"info\": {\"type\": \"hyper-v\", \"arg1\": 209, \"arg2\": "
				   "18446744073709551615, \"arg3\": 2, \"arg4\": 0, \"arg5\": 9223372036854775808}}}\n";
	static const char too_large[] = "{\"return\": 18446744073709551616}\n";
	struct qmp_parser p;
	struct qmp_message m;
	struct err err;

	qmp_parser_init(&p, 0);
	qmp_parser_feed(&p, line, strlen(line));
	assert_int_equal(qmp_parser_next(&p, &m, &err), 1);
	_cleanup_free_ char *text = guest_end_describe_panic(m.body);
	assert_string_equal(
		text, "the guest crashed with stop code 0x000000D1 (0xFFFFFFFFFFFFFFFF, 0x2, 0x0, 0x8000000000000000)");
	assert_string_equal(json_string_value(json_object_get(m.body, "action")), "\" 18446744073709551615");
	json_object_del(m.body, "info");
	assert_null(guest_end_describe_panic(m.body));
	qmp_message_clear(&m);
	qmp_parser_feed(&p, too_large, strlen(too_large));
	assert_int_equal(qmp_parser_next(&p, &m, &err), -EPROTO);
	qmp_parser_free(&p);
}

int main(void)
{
	static bool fake = false, real = true;
#define CONFORMANCE(peer)                                                                                              \
	cmocka_unit_test_prestate(test_qmp_replies_arrive_in_order, peer),                                             \
		cmocka_unit_test_prestate(test_qmp_events_are_delivered_before_reply, peer),                           \
		cmocka_unit_test_prestate(test_qmp_passes_file_descriptor, peer),                                      \
		cmocka_unit_test_prestate(test_qmp_runs_out_of_band_command, peer),                                    \
		cmocka_unit_test_prestate(test_qmp_close_fails_pending_commands, peer),                                \
		cmocka_unit_test_prestate(test_qemu_death_fails_pending_qmp_commands, peer)
	const struct CMUnitTest tests[] = {
		CONFORMANCE(&fake),
		CONFORMANCE(&real),
		cmocka_unit_test(test_held_qmp_command_delays_later_ones_until_released),
		cmocka_unit_test(test_qemu_error_messages_are_classified),
		cmocka_unit_test(test_qmp_protocol_violations_close_connection),
		cmocka_unit_test(test_qmp_connect_fails_without_listener),
		cmocka_unit_test(test_qmp_keeps_its_connection_while_the_owner_waits_for_the_greeting),
		cmocka_unit_test(test_qmp_handles_late_socket_and_fragmented_input),
		cmocka_unit_test(test_pending_qmp_commands_are_limited),
		cmocka_unit_test(test_qmp_parser_limits_line_length),
		cmocka_unit_test(test_windows_crash_with_kernel_addresses_is_described),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
