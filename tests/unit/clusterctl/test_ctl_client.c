/* clusterctl's connection to a scripted clusterd in another thread: lost answers, refusals, silence, finished tasks,
 * daemons that disappear. */
#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>
#include <cmocka.h>

#include "clusterctl/commands/cluster/settings_write.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/rpc/frame.h"
#include "lib/pb/pb.h"

/* What the fake does with each request in turn. */
enum act {
	HANG_UP,
	REPLY,
	APPLIED_REFUSAL,
	OVERTAKEN,
	RETRY_ERROR,
	PLAN_ERROR,
	SILENCE,
	SLOW_REPLY,
	TASK_RUNS,
	TASK_DONE,
	TASK_FAILED,
	TASK_UNKNOWN,
	STEPS_OK,
	STEPS_FAILED,
	STEPS_CUT,
	MODEL,
	EVENTS_OTHER,
	EVENTS_DEAD,
	EVENTS_GONE,
	EVENTS_BACK,
	END
};

struct fake {
	char path[108];
	int listener, fd;
	const enum act *script;
	pthread_t thread;
	char clients[16][40];
	uint64_t seqs[16];
	size_t n_proposed, n_requests;
	uint64_t after_id; /* of the last watch of events */
};

static void send_message(struct fake *f, uint64_t id, Gantry__CtlMessage *message)
{
	struct buf payload = {0}, out = {0};

	message->id = id;
	pb_pack(message, &payload);
	frame_append_to_buffer(&out, FRAME_CTL, payload.data, payload.len);
	assert_int_equal(write(f->fd, out.data, out.len), out.len);
	buf_free(&payload);
	buf_free(&out);
}

static void send_result(struct fake *f, uint64_t id, Gantry__Status status, const char *text, bool overtaken)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlResult body = GANTRY__CTL_RESULT__INIT;
	Gantry__CommandResult result = GANTRY__COMMAND_RESULT__INIT;

	result.status = status;
	result.text = (char *)text;
	result.log_index = 9;
	result.overtaken = overtaken;
	result.task_id = overtaken ? 0 : 5;
	body.result = &result;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_RESULT;
	message.result = &body;
	send_message(f, id, &message);
}

static void send_error(struct fake *f, uint64_t id, Gantry__Status status, const char *text)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlError body = GANTRY__CTL_ERROR__INIT;

	body.status = status;
	body.text = (char *)text;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_ERROR;
	message.error = &body;
	send_message(f, id, &message);
}

static void send_task(struct fake *f, uint64_t id, Gantry__TaskState state)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlTask body = GANTRY__CTL_TASK__INIT;
	Gantry__Task task = GANTRY__TASK__INIT;

	task.id = 5;
	task.kind = GANTRY__TASK_KIND__TASK_KIND_START;
	task.state = state;
	task.domain_name = (char *)"web1";
	task.reason = (char *)(state == GANTRY__TASK_STATE__TASK_STATE_FAILED ? "no kernel" : "");
	body.task = &task;
	body.ended = state != GANTRY__TASK_STATE__TASK_STATE_RUNNING;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_TASK;
	message.task = &body;
	send_message(f, id, &message);
}

static void send_step(struct fake *f, uint64_t id, bool ok, bool ended)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlFenceTested body = GANTRY__CTL_FENCE_TESTED__INIT;

	body.agent = (char *)"fence_x";
	body.action = (char *)"status";
	body.ok = ok;
	body.ended = ended;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_FENCE_TESTED;
	message.fence_tested = &body;
	send_message(f, id, &message);
}

/* hostA, who answers, and hostB; the newest event is 7. */
static void send_model(struct fake *f, uint64_t id)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlModel body = GANTRY__CTL_MODEL__INIT;
	Gantry__ClusterModel model = GANTRY__CLUSTER_MODEL__INIT;
	Gantry__Host a = GANTRY__HOST__INIT, b = GANTRY__HOST__INIT, *hosts[] = {&a, &b};
	Gantry__Event event = GANTRY__EVENT__INIT, *events[] = {&event};

	a.name = (char *)"hostA";
	b.name = (char *)"hostB";
	event.id = 7;
	model.hosts = hosts;
	model.n_hosts = 2;
	model.events = events;
	model.n_events = 1;
	body.model = &model;
	body.host = a.name;
	body.quorate = true;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_MODEL;
	message.model = &body;
	send_message(f, id, &message);
}

static void send_event(struct fake *f, uint64_t id, uint64_t event_id, const char *subject, const char *kind,
		       const char *text)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlEvents body = GANTRY__CTL_EVENTS__INIT;
	Gantry__Event event = GANTRY__EVENT__INIT, *events[] = {&event};

	event.id = event_id;
	event.subject = (char *)subject;
	event.kind = (char *)kind;
	event.text = (char *)text;
	body.events = events;
	body.n_events = 1;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_EVENTS;
	message.events = &body;
	send_message(f, id, &message);
}

/* False: hang up. */
static bool act_on_ha(struct fake *f, const Gantry__CtlMessage *m, enum act act)
{
	switch (act) {
	case STEPS_OK:
		send_step(f, m->id, true, false);
		send_step(f, m->id, true, true);
		return true;
	case STEPS_FAILED:
		send_step(f, m->id, false, false);
		send_step(f, m->id, false, true);
		return true;
	case STEPS_CUT:
		send_step(f, m->id, true, false);
		return false;
	case MODEL:
		send_model(f, m->id);
		return true;
	case EVENTS_OTHER:
		send_event(f, m->id, 8, "host hostA", "host-dead", "hostA is confirmed dead");
		send_event(f, m->id, 9, "host hostB", "fence-failed", "no answer");
		return *f->script != HANG_UP;
	case EVENTS_DEAD:
		send_event(f, m->id, 10, "host hostB", "host-dead", "hostB is confirmed dead: fence_x");
		return true;
	case EVENTS_BACK:
		send_event(f, m->id, 10, "host hostB", "fence-failed", "no answer");
		send_event(f, m->id, 11, "host hostB", "host-online", "hostB is online again");
		return true;
	case EVENTS_GONE:
		send_event(f, m->id, 10, "host hostB", "host-removed", "hostB is removed");
		return true;
	default:
		return false;
	}
}

/* False: hang up. */
static bool act_on(struct fake *f, const Gantry__CtlMessage *m)
{
	f->n_requests++;
	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_PROPOSE) {
		snprintf(f->clients[f->n_proposed], sizeof(f->clients[0]), "%s", m->propose->command->client);
		f->seqs[f->n_proposed++] = m->propose->command->seq;
	}
	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_WATCH_EVENTS)
		f->after_id = m->watch_events->after_id;
	enum act act = *f->script == END ? END : *f->script++;
	switch (act) {
	case REPLY:
		send_result(f, m->id, GANTRY__STATUS__STATUS_OK, "", false);
		return true;
	case APPLIED_REFUSAL:
		send_result(f, m->id, GANTRY__STATUS__STATUS_RETRY, "being migrated by task 4", false);
		return true;
	case OVERTAKEN:
		send_result(f, m->id, GANTRY__STATUS__STATUS_RETRY, "changed in between", true);
		return true;
	case RETRY_ERROR:
		send_error(f, m->id, GANTRY__STATUS__STATUS_RETRY, "syncing");
		return true;
	case PLAN_ERROR:
		send_error(f, m->id, GANTRY__STATUS__STATUS_FAILED, "no plan");
		return true;
	case SLOW_REPLY:
		usleep(200000);
		send_result(f, m->id, GANTRY__STATUS__STATUS_OK, "", false);
		return true;
	case SILENCE:
		return true;
	case TASK_RUNS:
		send_task(f, m->id, GANTRY__TASK_STATE__TASK_STATE_RUNNING);
		return *f->script != HANG_UP;
	case TASK_DONE:
		send_task(f, m->id, GANTRY__TASK_STATE__TASK_STATE_DONE);
		return true;
	case TASK_FAILED:
		send_task(f, m->id, GANTRY__TASK_STATE__TASK_STATE_FAILED);
		return true;
	case TASK_UNKNOWN:
		send_error(f, m->id, GANTRY__STATUS__STATUS_NO_SUCH, "no task 5");
		return true;
	default:
		return act_on_ha(f, m, act);
	}
}

static void serve(struct fake *f)
{
	struct frame_parser parser;
	struct frame frame;
	char data[4096];
	bool go_on = true;

	frame_parser_init(&parser, 1 << 20, 1u << FRAME_CTL);
	while (go_on) {
		ssize_t n = read(f->fd, data, sizeof(data));
		if (n <= 0)
			break;
		frame_parser_feed(&parser, data, (size_t)n);
		while (go_on && frame_parser_next(&parser, &frame, NULL) == 1) {
			Gantry__CtlMessage *m = gantry__ctl_message__unpack(NULL, frame.len, frame.payload);
			go_on = act_on(f, m);
			gantry__ctl_message__free_unpacked(m, NULL);
		}
	}
	frame_parser_free(&parser);
	/* A hang-up is an act of its own where it follows something that was said. */
	if (!go_on && *f->script == HANG_UP)
		f->script++;
}

static void *fake_main(void *data)
{
	struct fake *f = data;

	while ((f->fd = accept(f->listener, NULL, NULL)) >= 0) {
		serve(f);
		close(f->fd);
	}
	return NULL;
}

static void fake_start(struct fake *f, const enum act *script)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};

	*f = (struct fake){.script = script};
	snprintf(f->path, sizeof(f->path), "ctl-test-%d.sock", (int)getpid());
	unlink(f->path);
	snprintf(address.sun_path, sizeof(address.sun_path), "%.107s", f->path);
	f->listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	assert_int_equal(bind(f->listener, (struct sockaddr *)&address, sizeof(address)), 0);
	assert_int_equal(listen(f->listener, 8), 0);
	assert_int_equal(pthread_create(&f->thread, NULL, fake_main, f), 0);
}

static void fake_stop(struct fake *f)
{
	shutdown(f->listener, SHUT_RDWR);
	pthread_join(f->thread, NULL);
	close(f->listener);
	unlink(f->path);
}

static int propose(const struct fake *f, uint32_t timeout_ms, struct err *err)
{
	struct ctl_options options = {.socket = f->path, .timeout_ms = timeout_ms};
	Gantry__CmdDomainUndefine body = GANTRY__CMD_DOMAIN_UNDEFINE__INIT;
	struct ctl_client *c;

	assert_int_equal(ctl_client_new(&options, &c, err), 0);
	int rc = ctl_propose_command(c, &body.base, NULL, err);
	ctl_client_free(c);
	return rc;
}

static void test_request_is_retried_with_same_id_after_lost_reply(void **state)
{
	static const enum act lost[] = {HANG_UP, HANG_UP, REPLY, END};
	struct err err = {0};
	struct fake f;

	fake_start(&f, lost);
	assert_int_equal(propose(&f, 5000, &err), 0);
	fake_stop(&f);
	assert_true(f.n_proposed >= 2);
	assert_int_equal(strlen(f.clients[0]), 32);
	for (size_t i = 1; i < f.n_proposed; i++) {
		assert_string_equal(f.clients[i], f.clients[0]);
		assert_int_equal(f.seqs[i], f.seqs[0]);
	}
	assert_int_equal(f.seqs[0], 1);
}

static void test_clusterctl_retries_command_after_transient_error(void **state)
{
	static const enum act script[] = {RETRY_ERROR, RETRY_ERROR, REPLY, END};
	struct err err = {0};
	struct fake f;

	fake_start(&f, script);
	assert_int_equal(propose(&f, 5000, &err), 0);
	fake_stop(&f);
	assert_int_equal(f.n_proposed, 3);
	assert_int_equal(f.seqs[2], f.seqs[0]);
}

/* The model has decided: asking again would give the same answer for ever. */
static void test_rejected_command_is_not_retried(void **state)
{
	static const enum act script[] = {APPLIED_REFUSAL, REPLY, END};
	struct err err = {0};
	struct fake f;

	fake_start(&f, script);
	assert_int_equal(propose(&f, 5000, &err), -EREMOTEIO);
	fake_stop(&f);
	assert_int_equal(err.status, GANTRY__STATUS__STATUS_RETRY);
	assert_string_equal(err.text, "being migrated by task 4");
	assert_int_equal(f.n_proposed, 1);
}

static int attempt(struct invocation *inv)
{
	Gantry__CmdClusterApply body = GANTRY__CMD_CLUSTER_APPLY__INIT;

	return ctl_propose_command(inv->client, &body.base, NULL, &inv->err);
}

/* Another command each time, made of what there is then; any other refusal is the end. */
static void test_settings_update_is_rebased_after_conflict(void **state)
{
	static const enum act twice[] = {OVERTAKEN, OVERTAKEN, REPLY, END},
			      refused[] = {OVERTAKEN, APPLIED_REFUSAL, END};

	for (int i = 0; i < 2; i++) {
		struct invocation inv = {0};
		struct fake f;

		fake_start(&f, i == 0 ? twice : refused);
		struct ctl_options options = {.socket = f.path, .timeout_ms = 5000};
		assert_int_equal(ctl_client_new(&options, &inv.client, &inv.err), 0);
		assert_int_equal(settings_write_with_retry(&inv, attempt), i == 0 ? 0 : -EREMOTEIO);
		ctl_client_free(inv.client);
		fake_stop(&f);
		assert_int_equal(f.n_proposed, i == 0 ? 3 : 2);
		assert_int_equal(f.seqs[1], 2);
	}
}

static void test_clusterctl_stops_retrying_at_timeout(void **state)
{
	static const enum act script[] = {RETRY_ERROR, RETRY_ERROR, RETRY_ERROR, RETRY_ERROR,
					  RETRY_ERROR, RETRY_ERROR, RETRY_ERROR, END};
	struct err err = {0};
	struct fake f;

	fake_start(&f, script);
	assert_int_equal(propose(&f, 700, &err), -EAGAIN);
	fake_stop(&f);
	assert_int_equal(err.status, GANTRY__STATUS__STATUS_RETRY);
	assert_string_equal(err.text, "syncing");
	assert_true(f.n_proposed >= 2 && f.n_proposed <= 5);
}

static void test_unresponsive_clusterd_causes_timeout(void **state)
{
	static const enum act script[] = {SILENCE, END};
	struct err err = {0};
	struct fake f;

	fake_start(&f, script);
	assert_int_equal(propose(&f, 300, &err), -ETIMEDOUT);
	fake_stop(&f);
	assert_int_equal(err.status, GANTRY__STATUS__STATUS_TIMEOUT);
}

/* 'cluster apply' reads the model before clusterd logs in to a SAN. */
static void test_clusterctl_pool_command_raises_timeout_of_existing_client(void **state)
{
	static const enum act script[] = {SLOW_REPLY, END};
	Gantry__CmdDomainUndefine body = GANTRY__CMD_DOMAIN_UNDEFINE__INIT;
	struct invocation inv = {0};
	struct ctl_client *c;
	struct fake f;

	fake_start(&f, script);
	struct ctl_options options = {.socket = f.path, .timeout_ms = 50};
	assert_int_equal(ctl_client_new(&options, &inv.client, &inv.err), 0);
	assert_int_equal(cmd_client_with_pool_timeout(&inv, &c), 0);
	assert_int_equal(ctl_propose_command(c, &body.base, NULL, &inv.err), 0);
	ctl_client_free(c);
	fake_stop(&f);
}

static void test_missing_socket_reports_clusterd_not_running(void **state)
{
	struct fake f = {.path = "no-such.sock"};
	struct err err = {0};
	uint64_t began = clock_monotonic_ms();

	assert_int_equal(propose(&f, 5000, &err), -ECONNREFUSED);
	assert_int_equal(err.status, GANTRY__STATUS__STATUS_UNAVAILABLE);
	assert_string_equal(err.text,
			    "clusterd is not running on this host (no no-such.sock): systemctl start clusterd");
	assert_true(clock_monotonic_ms() - began < 1000);
}

static void *listen_soon(void *data)
{
	struct fake *f = data;

	usleep(500000);
	assert_int_equal(listen(f->listener, 8), 0);
	assert_int_equal(pthread_create(&f->thread, NULL, fake_main, f), 0);
	return NULL;
}

/* A socket without a listener: what a killed clusterd leaves. */
static void test_clusterctl_waits_for_restarting_clusterd(void **state)
{
	static const enum act script[] = {REPLY, END};
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	struct err err = {0};
	struct fake f = {.script = script};
	pthread_t thread;

	snprintf(f.path, sizeof(f.path), "ctl-test-%d.sock", (int)getpid());
	unlink(f.path);
	snprintf(address.sun_path, sizeof(address.sun_path), "%.107s", f.path);
	f.listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	assert_int_equal(bind(f.listener, (struct sockaddr *)&address, sizeof(address)), 0);
	uint64_t began = clock_monotonic_ms();
	assert_int_equal(propose(&f, 5000, &err), -ECONNREFUSED);
	assert_int_equal(err.status, GANTRY__STATUS__STATUS_UNAVAILABLE);
	assert_true(clock_monotonic_ms() - began >= CTL_RESTART_MS);
	assert_int_equal(pthread_create(&thread, NULL, listen_soon, &f), 0);
	assert_int_equal(propose(&f, 5000, &err), 0);
	pthread_join(thread, NULL);
	fake_stop(&f);
}

static int wait_task(const enum act *script, uint32_t timeout_s, struct invocation *inv, size_t *requests)
{
	Gantry__CtlTask *end = NULL;
	struct fake f;

	fake_start(&f, script);
	*inv = (struct invocation){.socket = f.path, .timeout_s = timeout_s};
	int rc = task_wait(inv, 5, &end);
	struct err err = inv->err;
	if (end) {
		assert_int_equal(rc, 0);
		gantry__ctl_task__free_unpacked(end, NULL);
	}
	invocation_clear(inv);
	inv->err = err;
	fake_stop(&f);
	*requests = f.n_requests;
	return rc;
}

static void test_task_watch_survives_reconnect(void **state)
{
	static const enum act script[] = {TASK_RUNS, HANG_UP, TASK_DONE, END};
	struct invocation inv;
	size_t requests;

	assert_int_equal(wait_task(script, 0, &inv, &requests), 0);
	assert_int_equal(requests, 2);
}

static void test_task_wait_retries_unknown_task_only_after_clusterd_restart(void **state)
{
	static const enum act restarted[] = {TASK_RUNS, HANG_UP, TASK_UNKNOWN, TASK_DONE, END};
	static const enum act mistyped[] = {TASK_UNKNOWN, TASK_DONE, END};
	struct invocation inv;
	size_t requests;

	assert_int_equal(wait_task(restarted, 0, &inv, &requests), 0);
	assert_int_equal(wait_task(mistyped, 0, &inv, &requests), -EREMOTEIO);
	assert_int_equal(requests, 1);
}

static void test_failed_task_reports_reason(void **state)
{
	static const enum act script[] = {TASK_FAILED, END};
	struct invocation inv;
	size_t requests;

	assert_int_equal(wait_task(script, 0, &inv, &requests), -EREMOTEIO);
	assert_int_equal(inv.err.status, GANTRY__STATUS__STATUS_FAILED);
	assert_string_equal(inv.err.text, "web1: task 5 (start) failed: no kernel");
}

static void test_task_wait_times_out(void **state)
{
	static const enum act script[] = {TASK_RUNS, END};
	struct invocation inv;
	size_t requests;

	assert_int_equal(wait_task(script, 1, &inv, &requests), GANTRY__STATUS__STATUS_TIMEOUT);
}

static void *interrupt_soon(void *data)
{
	usleep(200000);
	kill(getpid(), SIGINT);
	return NULL;
}

static void test_ctrl_c_leaves_task_running(void **state)
{
	static const enum act script[] = {TASK_RUNS, END};
	struct invocation inv;
	pthread_t thread;
	size_t requests;

	assert_int_equal(pthread_create(&thread, NULL, interrupt_soon, NULL), 0);
	assert_int_equal(wait_task(script, 0, &inv, &requests), 130);
	pthread_join(thread, NULL);
}

/* ---- commands that follow what comes */

static int run_command(const enum act *script, struct fake *f, struct err *err, char *const *argv)
{
	struct invocation inv = {0};
	int argc = 0;

	while (argv[argc])
		argc++;
	if (script)
		fake_start(f, script);
	assert_int_equal(command_parse_argv(argc, argv, &inv, err), 0);
	inv.socket = f->path;
	int rc = inv.command->run(&inv);
	*err = inv.err;
	invocation_clear(&inv);
	if (script)
		fake_stop(f);
	return rc;
}

#define RUN(script, f, err, ...) run_command(script, f, err, (char *const[]){__VA_ARGS__, NULL})

static void test_fence_test_command_fails_on_failed_step_disconnect_or_timeout(void **state)
{
	static const enum act good[] = {STEPS_OK, END}, bad[] = {STEPS_FAILED, END}, cut[] = {STEPS_CUT, END},
			      slow[] = {SILENCE, END};
	struct fake f = {.path = "no-such.sock"};
	struct err err = {0};

	assert_int_equal(RUN(good, &f, &err, "fence", "test", "hostB"), 0);
	assert_int_equal(RUN(bad, &f, &err, "fence", "test", "hostB", "-o", "json"), -EREMOTEIO);
	assert_int_equal(err.status, GANTRY__STATUS__STATUS_FAILED);
	assert_string_equal(err.text, "some fence devices of host 'hostB' do not work");
	assert_true(RUN(cut, &f, &err, "fence", "test", "hostB") < 0);
	assert_int_equal(RUN(slow, &f, &err, "fence", "test", "hostB", "--timeout", "1"), -ETIMEDOUT);
	/* Nothing is even asked. */
	assert_int_equal(RUN(NULL, &f, &err, "fence", "test", "hostB", "--really"), -EPERM);
	assert_int_equal(err.status, GANTRY__STATUS__STATUS_NEEDS_FORCE);
}

static void test_fence_command_waits_until_host_is_confirmed_off(void **state)
{
	static const enum act dead[] = {MODEL, REPLY, EVENTS_OTHER, HANG_UP, EVENTS_DEAD, END},
			      gone[] = {MODEL, REPLY, EVENTS_GONE, END}, back[] = {MODEL, REPLY, EVENTS_BACK, END},
			      never[] = {MODEL, REPLY, EVENTS_OTHER, END}, own[] = {MODEL, END},
			      unknown[] = {MODEL, END};
	struct fake f = {.path = "no-such.sock"};
	struct err err = {0};

	/* Over a connection that is lost: it goes on behind what it has heard. */
	assert_int_equal(RUN(dead, &f, &err, "fence", "run", "hostB", "--yes"), 0);
	assert_int_equal(f.n_proposed, 1);
	assert_int_equal(f.after_id, 9);
	assert_int_equal(RUN(gone, &f, &err, "fence", "run", "hostB", "--yes"), -EREMOTEIO);
	assert_int_equal(f.after_id, 7);
	assert_string_equal(err.text,
			    "host hostB was not fenced: hostB is removed; see 'clusterctl fence history hostB'");
	assert_int_equal(RUN(back, &f, &err, "fence", "run", "hostB", "--yes"), -EREMOTEIO);
	assert_int_equal(err.status, GANTRY__STATUS__STATUS_FAILED);
	assert_int_equal(RUN(never, &f, &err, "fence", "run", "hostB", "--yes", "--timeout", "1"),
			 GANTRY__STATUS__STATUS_TIMEOUT);
	assert_int_equal(RUN(own, &f, &err, "fence", "run", "hostA", "--yes"), -EINVAL);
	assert_int_equal(err.status, GANTRY__STATUS__STATUS_CONSTRAINT);
	assert_int_equal(RUN(unknown, &f, &err, "fence", "run", "hostZ", "--yes"), -ENOENT);
	assert_int_equal(f.n_proposed, 0);
	assert_int_equal(RUN(NULL, &f, &err, "fence", "run", "hostB"), -EPERM);
	assert_int_equal(err.status, GANTRY__STATUS__STATUS_NEEDS_FORCE);
}

static void test_failed_prediction_does_not_abort_drain(void **state)
{
	static const enum act script[] = {MODEL, PLAN_ERROR, REPLY, END};
	struct err err = {0};
	struct fake f;

	assert_int_equal(RUN(script, &f, &err, "host", "drain", "hostB", "--no-wait"), 0);
	assert_int_equal(f.n_proposed, 1);
	assert_int_equal(RUN(script, &f, &err, "host", "drain", "hostB", "--dry-run"), -EREMOTEIO);
	assert_int_equal(f.n_proposed, 0);
}

static void delay_loop(uv_timer_t *timer)
{
	++*(int *)timer->data;
	uv_sleep(60);
	uv_update_time(timer->loop);
}

/* The timer's repetition would end a poll that has missed the deadline. */
static void test_wait_ends_if_its_deadline_passes_before_the_loop_polls(void **state)
{
	struct ctl_client *c;
	int calls = 0;
	uv_timer_t timer = {.data = &calls};

	assert_int_equal(ctl_client_new(&(struct ctl_options){0}, &c, NULL), 0);
	uv_timer_init(ctl_client_get_event_loop(c), &timer);
	uv_timer_start(&timer, delay_loop, 0, 20000);
	assert_int_equal(ctl_sleep(c, 50, NULL), 0);
	assert_true(calls <= 1);
	uv_close((uv_handle_t *)&timer, NULL);
	ctl_client_free(c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_wait_ends_if_its_deadline_passes_before_the_loop_polls),
		cmocka_unit_test(test_request_is_retried_with_same_id_after_lost_reply),
		cmocka_unit_test(test_clusterctl_retries_command_after_transient_error),
		cmocka_unit_test(test_rejected_command_is_not_retried),
		cmocka_unit_test(test_settings_update_is_rebased_after_conflict),
		cmocka_unit_test(test_clusterctl_stops_retrying_at_timeout),
		cmocka_unit_test(test_unresponsive_clusterd_causes_timeout),
		cmocka_unit_test(test_clusterctl_pool_command_raises_timeout_of_existing_client),
		cmocka_unit_test(test_missing_socket_reports_clusterd_not_running),
		cmocka_unit_test(test_clusterctl_waits_for_restarting_clusterd),
		cmocka_unit_test(test_task_watch_survives_reconnect),
		cmocka_unit_test(test_task_wait_retries_unknown_task_only_after_clusterd_restart),
		cmocka_unit_test(test_failed_task_reports_reason),
		cmocka_unit_test(test_task_wait_times_out),
		cmocka_unit_test(test_ctrl_c_leaves_task_running),
		cmocka_unit_test(test_fence_test_command_fails_on_failed_step_disconnect_or_timeout),
		cmocka_unit_test(test_fence_command_waits_until_host_is_confirmed_off),
		cmocka_unit_test(test_failed_prediction_does_not_abort_drain),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
