/* Two hosts on one loop for the tests of the migration engine: real QEMUs under TCG, real TLS on loopback, and hands
 * that cut, kill and damage. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "hypervisor/qemu/qemu_args.h"
#include "lib/base/buf.h"
#include "lib/base/paths.h"
#include "migrate/engine_internal.h"
#include "migrate/qemu_channel.h"
#include "lib/pb/pb.h"
#include "lib/rpc/tls.h"
#include "tests/unit/temp_dir.h"

/* No program needs all of it. */
#pragma GCC diagnostic ignored "-Wunused-function"

#define FIXTURE_DEADLINE_MS 45000
#define FIXTURE_TICK_MS 10
#define FIXTURE_UUID "01234567-89ab-cdef-0123-456789abcdef"
#define FIXTURE_CLUSTER "c1c1c1c1-0000-4000-8000-000000000001"
#define FIXTURE_RAM_MIB 160
#define FIXTURE_DATA_MIB 96 /* random bytes at 16 MiB of the guest's memory */

struct side {
	struct pair *pair;
	const char *name;
	char dir[96], log[128], sockets[2][200];
	struct tls_context *tls;
	struct qemu_process *qemu;
	struct engine *engine;
	Gantry__MigrationGoal *goal;
	int readies, exits, settled, settle_rc, hand_overs, reserves;
	bool ready_reported, failed_reported, follow;
	Gantry__MigrationStage stage;
	char reason[600], log_tail[600];
	struct err settle_err;
};

struct pair {
	uv_loop_t loop;
	uv_timer_t guard;
	uint64_t deadline_ms;
	char dir[64], address[32];
	struct rpc_listener *listener;
	struct side source, destination;
	char refusal[600];
	unsigned drops; /* the destination closes this many data channels without a word */
	/* behaviour */
	int lease_rc, reserve_rc;
	bool hold_hand_over; /* the leases' answer is given by the test */
	void (*at_hand_over)(struct pair *p);
	bool drains_stream; /* see abandoned_source_runs() */
};

#define RUN_UNTIL(p, condition)                                                                                        \
	do {                                                                                                           \
		while (!(condition))                                                                                   \
			uv_run(&(p)->loop, UV_RUN_ONCE);                                                               \
	} while (0)

static bool drain_stream_socket(int fd, void *data)
{
	struct sockaddr_un address = {0};
	socklen_t len = sizeof(address);
	char waste[65536];

	if (getsockname(fd, (struct sockaddr *)&address, &len) == 0 &&
	    memmem(address.sun_path, sizeof(address.sun_path), QEMU_CHANNEL_NAME, strlen(QEMU_CHANNEL_NAME)))
		while (recv(fd, waste, sizeof(waste), MSG_DONTWAIT) > 0)
			continue;
	return false;
}

/* Ticks all the time: UV_RUN_ONCE runs due timers first and then sleeps, so that the loop must never be without a next
 * one. */
static void guard_fired(uv_timer_t *timer)
{
	struct pair *p = timer->data;

	if (p->drains_stream)
		(void)qemu_process_dup_matching_socket(p->source.qemu, drain_stream_socket, NULL);
	if (uv_now(&p->loop) < p->deadline_ms)
		return;
	print_error("source QEMU: %d exits, %d times ready, %d rollbacks; its last output: %s\n", p->source.exits,
		    p->source.readies, p->source.settled, p->source.log_tail);
	fail_msg("not there in %d ms; source: stage %d %s (%s); destination: stage %d %s (%s)", FIXTURE_DEADLINE_MS,
		 p->source.stage, p->source.reason, p->source.engine ? p->source.engine->note : "",
		 p->destination.stage, p->destination.reason, p->destination.engine ? p->destination.engine->note : "");
}

/* Of the migrations that are opened from now on. */
static uint64_t fixture_bandwidth;
static Gantry__MigrationOptions fixture_options = GANTRY__MIGRATION_OPTIONS__INIT;
static bool fixture_full;	   /* the destination allocates the memory in advance */
static char fixture_blob[64];	   /* what fills the guests' memory, made once */
static const char *fixture_device; /* one more, of the sources that are started from now on */

/* ---- PKI ---- */

static struct buf fixture_ca, fixture_ca_key;

static struct tls_context *fixture_tls(const char *dir, const char *host)
{
	struct buf csr = {0}, key = {0}, cert = {0};
	const struct buf *parts[] = {&fixture_ca, &cert, &key};
	struct tls_context *tls = NULL;
	char paths[3][128];
	struct err err;

	assert_int_equal(pki_generate_key_and_csr(host, &csr, &key, &err), 0);
	assert_int_equal(
		pki_sign_host_csr(&fixture_ca, &fixture_ca_key, &csr, host, NULL, FIXTURE_CLUSTER, &cert, &err), 0);
	for (int i = 0; i < 3; i++) {
		snprintf(paths[i], sizeof(paths[i]), "%s/%s.%d.pem", dir, host, i);
		FILE *f = fopen(paths[i], "w");
		assert_int_equal(fwrite(parts[i]->data, 1, parts[i]->len, f), parts[i]->len);
		fclose(f);
		chmod(paths[i], 0600);
	}
	if (tls_context_load(paths[0], paths[1], paths[2], &tls, &err) < 0)
		fail_msg("%s", err.text);
	for (int i = 0; i < 3; i++)
		unlink(paths[i]);
	buf_free(&csr);
	buf_free(&key);
	buf_free(&cert);
	return tls;
}

/* ---- QEMU ---- */

static void side_on_ready(void *data, struct qemu_process *qp)
{
	((struct side *)data)->readies++;
}

static void side_on_event(void *data, struct qemu_process *qp, const char *event, json_t *event_data)
{
	struct side *s = data;

	if (s->engine)
		engine_on_qemu_event(s->engine, event, event_data);
}

static void side_on_exit(void *data, struct qemu_process *qp, int exit_status, const char *log_tail)
{
	struct side *s = data;

	s->exits++;
	snprintf(s->log_tail, sizeof(s->log_tail), "%s", log_tail);
	if (s->engine)
		engine_qemu_died(s->engine, log_tail);
}

static const struct qemu_process_callbacks side_callbacks = {
	.on_ready = side_on_ready, .on_event = side_on_event, .on_exit = side_on_exit};

static void side_start_qemu(struct side *s, bool incoming)
{
	char memory[32], loader[160];
	const char *argv[] = {"qemu-system-x86_64",
			      "-name",
			      "web1,debug-threads=on",
			      "-machine",
			      "pc-q35-7.2",
			      "-accel",
			      "tcg",
			      "-nodefaults",
			      "-no-user-config",
			      "-display",
			      "none",
			      "-S",
			      "-m",
			      memory,
			      "-device",
			      loader,
			      "-chardev",
			      s->sockets[0],
			      "-mon",
			      "chardev=qmp,mode=control",
			      "-chardev",
			      s->sockets[1],
			      "-mon",
			      "chardev=oob,mode=control",
			      incoming	       ? "-incoming"
			      : fixture_device ? "-device"
					       : NULL,
			      incoming ? "defer" : fixture_device,
			      NULL};
	struct err err;

	snprintf(memory, sizeof(memory), "%dK", FIXTURE_RAM_MIB * 1024 - 8);
	snprintf(loader, sizeof(loader), "loader,file=%s,addr=0x1000000,force-raw=on", fixture_blob);
	if (qemu_process_create(
		    &s->pair->loop,
		    &(struct qemu_process_options){(char *const *)argv, s->dir, s->log, qemu_process_log_size(s->log)},
		    &side_callbacks, s, &s->qemu, &err) < 0)
		fail_msg("%s", err.text);
	qemu_process_run(s->qemu);
	s->readies = 0;
	RUN_UNTIL(s->pair, s->readies || s->exits);
	assert_int_equal(s->exits, 0);
}

struct reply {
	bool come;
	int rc;
	char text[64];
	bool running;
};

static void on_status(void *data, int rc, json_t *ret, const struct err *err)
{
	struct reply *a = data;

	a->come = true;
	a->rc = rc;
	a->running = json_is_true(json_object_get(ret, "running"));
	snprintf(a->text, sizeof(a->text), "%s",
		 rc == 0 && json_object_get(ret, "status") ? json_string_value(json_object_get(ret, "status")) : "");
}

/* One command to the side's QEMU, waited for. */
static struct reply side_run_qmp(struct side *s, const char *command, json_t *args)
{
	struct reply a = {0};

	assert_int_equal(qmp_execute(qemu_process_qmp(s->qemu), command, args, on_status, &a), 0);
	RUN_UNTIL(s->pair, a.come);
	return a;
}

static bool side_runs(struct side *s)
{
	return side_run_qmp(s, "query-status", NULL).running;
}

static void side_kill(struct side *s)
{
	if (!s->qemu)
		return;
	qemu_process_kill(s->qemu, SIGKILL);
	RUN_UNTIL(s->pair, s->exits || !qemu_process_alive(s->qemu));
	qemu_process_free(s->qemu);
	s->qemu = NULL;
}

/* ---- the agent's part ---- */

static void side_on_report(void *data, struct engine *en, const Gantry__MigrationReport *r)
{
	struct side *s = data;

	assert_int_equal(r->task_id, 7);
	assert_false(r->failed && r->ready_to_commit);
	if (r->incoming && r->complete) /* the source may be gone before QEMU has told it its own figures */
		assert_true(r->figures->active_ms > 0 && r->figures->transferred_bytes > 0);
	s->stage = r->stage;
	s->ready_reported |= r->ready_to_commit;
	if (r->failed && !s->failed_reported) {
		s->failed_reported = true;
		snprintf(s->reason, sizeof(s->reason), "%s", r->reason);
	}
}

static void side_on_hand_over(void *data, struct engine *en)
{
	struct side *s = data;
	struct pair *p = s->pair;
	struct err err;

	s->hand_overs++;
	if (p->at_hand_over)
		p->at_hand_over(p);
	if (p->hold_hand_over)
		return;
	err_set(&err, EIO, "the pool is away");
	engine_on_disk_leases_handed_over(en, p->lease_rc, &err);
}

static void side_on_reserve(void *data, struct engine *en)
{
	((struct side *)data)->reserves++; /* acted on by the test's loop: starting QEMU runs the loop itself */
}

static void side_on_settled(void *data, struct engine *en, int rc, const struct err *err)
{
	struct side *s = data;

	s->settled++;
	s->settle_rc = rc;
	s->settle_err = *err;
}

static const struct engine_callbacks side_engine_callbacks = {
	.on_report = side_on_report,
	.on_hand_over = side_on_hand_over,
	.on_reserve = side_on_reserve,
	.on_settled = side_on_settled,
};

static void pair_on_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	Gantry__MigrationMessage *m = gantry__migration_message__unpack(NULL, frame->len, frame->payload);
	struct pair *p = data;
	struct err err = {0};

	assert_non_null(m);
	assert_int_equal(m->body_case, GANTRY__MIGRATION_MESSAGE__BODY_HELLO);
	if (m->hello->channel && p->drops > 0) {
		p->drops--;
		rpc_conn_close(conn, NULL);
	} else if (engine_destination_accept_connection(p->destination.engine, conn, m->hello, &err) < 0) {
		snprintf(p->refusal, sizeof(p->refusal), "%s", err.text);
		rpc_conn_close(conn, err.text);
	}
	gantry__migration_message__free_unpacked(m, NULL);
}

static void pair_on_accept(struct rpc_conn *conn, void *data)
{
	static const struct rpc_callbacks callbacks = {.on_frame = pair_on_frame};

	rpc_conn_set_callbacks(conn, &callbacks, data);
}

static Gantry__MigrationGoal *goal_new(struct pair *p, bool incoming)
{
	Gantry__MigrationGoal *g = PB_NEW(Gantry__MigrationGoal, gantry__migration_goal__init);

	g->task = PB_NEW(Gantry__Task, gantry__task__init);
	g->spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	g->task->id = 7;
	g->task->options = pb_clone(&fixture_options);
	g->bandwidth_bytes_per_s = fixture_bandwidth;
	g->task->generation = 4;
	pb_set_string(&g->task->domain_uuid, FIXTURE_UUID);
	pb_set_string(&g->spec->uuid, FIXTURE_UUID);
	pb_set_string(&g->spec->name, "web1");
	pb_set_bytes(&g->task->token, "sixteen bytes ok", 16);
	g->incoming = incoming;
	g->source_generation = 3;
	pb_set_string(&g->peer_host, incoming ? "hostA" : "hostB");
	pb_set_string(&g->peer_address, p->address);
	return g;
}

static void side_make_engine(struct side *s)
{
	struct engine_options o = {.goal = s->goal,
				   .cluster_uuid = FIXTURE_CLUSTER,
				   .host = s->name,
				   .qemu_version_text = "7.2.22",
				   .tls = s->tls,
				   .full = fixture_full,
				   .allocated = fixture_full,
				   .slow_start = fixture_full,
				   .follow = s->follow};
	struct err err = {0};
	int rc;

	if (s->goal->incoming)
		rc = engine_destination_new(&s->pair->loop, &o, s->follow ? s->qemu : NULL, &side_engine_callbacks, s,
					    &s->engine, &err);
	else
		rc = engine_source_start_migration(&s->pair->loop, &o, s->qemu, &side_engine_callbacks, s, &s->engine,
						   &err);
	if (rc < 0)
		fail_msg("%s", err.text);
}

static void side_open(struct pair *p, struct side *s, const char *name, bool incoming)
{
	s->pair = p;
	s->name = name;
	snprintf(s->dir, sizeof(s->dir), "%s/%s", p->dir, name);
	assert_int_equal(mkdir(s->dir, 0700), 0);
	snprintf(s->log, sizeof(s->log), "%s/qemu.log", s->dir);
	snprintf(s->sockets[0], sizeof(s->sockets[0]), "socket,id=qmp,path=%s/qmp.sock," QEMU_MONITOR_SOCKET_OPTIONS,
		 s->dir);
	snprintf(s->sockets[1], sizeof(s->sockets[1]), "socket,id=oob,path=%s/oob.sock," QEMU_MONITOR_SOCKET_OPTIONS,
		 s->dir);
	s->tls = fixture_tls(p->dir, name);
	s->goal = goal_new(p, incoming);
}

static void fixture_make_blob(void)
{
	uint64_t x = 88172645463325252u, *block;
	char directory[sizeof(fixture_blob) - 5];
	FILE *f;

	if (*fixture_blob)
		return;
	temp_dir_make(directory, sizeof(directory));
	snprintf(fixture_blob, sizeof(fixture_blob), "%s/blob", directory);
	f = fopen(fixture_blob, "w");
	assert_non_null(f);
	block = mem_alloc(1 << 20);
	for (int mib = 0; mib < FIXTURE_DATA_MIB; mib++) {
		for (int i = 0; i < (1 << 20) / 8; i++) {
			x ^= x << 13;
			x ^= x >> 7;
			x ^= x << 17;
			block[i] = x;
		}
		assert_int_equal(fwrite(block, 1 << 20, 1, f), 1);
	}
	fclose(f);
	free(block);
}

/* The hosts, a running guest on hostA, a listener and the destination's engine on hostB. */
static struct pair *pair_open(void)
{
	struct pair *p = mem_alloc(sizeof(*p));
	struct err err;

	temp_dir_make(p->dir, sizeof(p->dir));
	fixture_make_blob();
	/* The port is fixed: an address of its own keeps this test apart from all others on loopback. */
	static int nth;
	snprintf(p->address, sizeof(p->address), "127.%d.%d.%d", 10 + ++nth, (getpid() >> 8) & 255, 1 + getpid() % 254);
	uv_loop_init(&p->loop);
	uv_timer_init(&p->loop, &p->guard);
	p->guard.data = p;
	p->deadline_ms = uv_now(&p->loop) + FIXTURE_DEADLINE_MS;
	uv_timer_start(&p->guard, guard_fired, FIXTURE_TICK_MS, FIXTURE_TICK_MS);
	if (!fixture_ca.len)
		assert_int_equal(pki_generate_ca("test", FIXTURE_CLUSTER, &fixture_ca, &fixture_ca_key, &err), 0);
	side_open(p, &p->source, "hostA", false);
	side_open(p, &p->destination, "hostB", true);
	side_start_qemu(&p->source, false);
	side_run_qmp(&p->source, "cont", NULL);
	if (rpc_listen_tls(&p->loop, p->address, PORT_MIGRATION, p->destination.tls, true, 1u << FRAME_MIGRATION,
			   pair_on_accept, p, &p->listener, &err) < 0)
		fail_msg("%s", err.text);
	side_make_engine(&p->destination);
	return p;
}

/* What the destination's agent does when it is asked for capacity. */
static void pair_reserve(struct pair *p)
{
	struct side *d = &p->destination;
	struct err err;

	RUN_UNTIL(p, d->reserves || p->source.failed_reported);
	if (!d->reserves)
		return;
	if (p->reserve_rc < 0) {
		err_set(&err, ENOMEM, "there is no capacity for domain 'web1'");
		engine_on_destination_reserved(d->engine, p->reserve_rc, NULL, &err);
		return;
	}
	side_start_qemu(d, true);
	engine_on_destination_reserved(d->engine, 0, d->qemu, NULL);
}

static void pair_start(struct pair *p)
{
	side_make_engine(&p->source);
	pair_reserve(p);
}

static void side_decide(struct side *s, bool commit)
{
	engine_commit_or_abort_migration(s->engine, commit);
	RUN_UNTIL(s->pair, s->settled);
	assert_int_equal(s->settled, 1);
}

static void side_free_engine(struct side *s)
{
	if (s->engine)
		engine_free_migration(s->engine);
	s->engine = NULL;
}

static void side_close(struct side *s)
{
	side_free_engine(s);
	side_kill(s);
	tls_context_free(s->tls);
	gantry__migration_goal__free_unpacked(s->goal, NULL);
	unlink(s->log);
	rmdir(s->dir);
}

static void pair_close(struct pair *p)
{
	side_close(&p->source);
	side_close(&p->destination);
	rpc_listener_close(p->listener);
	uv_close((uv_handle_t *)&p->guard, NULL);
	uv_run(&p->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&p->loop), 0);
	assert_int_equal(rmdir(p->dir), 0);
	free(p);
}

/* The cable is cut: neither side hears of the other again. */
static void pair_cut(struct pair *p)
{
	if (p->source.engine && p->source.engine->conn)
		rpc_conn_close(p->source.engine->conn, NULL);
	else if (p->destination.engine && p->destination.engine->conn)
		rpc_conn_close(p->destination.engine->conn, NULL);
}

/* ABORT: the source goes on, the destination QEMU is killed. */
static void pair_abort(struct pair *p)
{
	side_decide(&p->source, false);
	if (p->source.settle_rc < 0)
		fail_msg("%s", p->source.settle_err.text);
	side_decide(&p->destination, false);
	side_free_engine(&p->destination);
	side_kill(&p->destination);
	assert_true(side_runs(&p->source));
}

/* ---- for several of the tests ---- */

static void on_alarm(uv_timer_t *alarm)
{
	*(bool *)alarm->data = true;
}

static void run_for(struct pair *p, uint64_t ms)
{
	uv_timer_t *alarm = mem_alloc(sizeof(*alarm));
	bool rung = false;

	uv_update_time(&p->loop);
	uv_timer_init(&p->loop, alarm);
	alarm->data = &rung;
	uv_timer_start(alarm, on_alarm, ms, 0);
	RUN_UNTIL(p, rung);
	uv_close((uv_handle_t *)alarm, (uv_close_cb)free);
}

/* Returns whether the guest runs a moment after its engine has failed or is gone. Nobody reads the stream then, and
 * QEMU does not answer while its final copy waits for space in the socket. So the stream is discarded meanwhile. */
static bool abandoned_source_runs(struct pair *p)
{
	bool runs;

	p->drains_stream = true;
	RUN_UNTIL(p, p->source.readies);
	run_for(p, 300);
	runs = side_runs(&p->source);
	p->drains_stream = false;
	return runs;
}

static void save_memory(struct side *s, const char *path)
{
	struct reply a = side_run_qmp(s, "pmemsave",
				      json_pack("{s:I, s:I, s:s}", "val", (json_int_t)(1 << 20), "size",
						(json_int_t)(FIXTURE_DATA_MIB + 20) << 20, "filename", path));

	assert_int_equal(a.rc, 0);
}

static void on_value(void *data, int rc, json_t *ret, const struct err *err)
{
	*(json_t **)data = rc == 0 ? json_incref(ret) : json_null();
}

/* Returns QEMU's answer to one command. Owner: caller. */
static json_t *side_value(struct side *s, const char *command, json_t *args)
{
	json_t *value = NULL;

	assert_int_equal(qmp_execute(qemu_process_qmp(s->qemu), command, args, on_value, &value), 0);
	RUN_UNTIL(s->pair, value);
	return value;
}

static bool side_is_preallocated(struct side *s)
{
	return json_is_true(
		side_value(s, "qom-get", json_pack("{s:s, s:s}", "path", "/objects/pc.ram", "property", "prealloc")));
}

static void assert_same_memory(struct pair *p)
{
	size_t size = (size_t)(FIXTURE_DATA_MIB + 20) << 20;
	uint8_t *bytes[2];
	char path[2][128];

	for (int i = 0; i < 2; i++) {
		struct side *s = i ? &p->destination : &p->source;
		FILE *f;

		snprintf(path[i], sizeof(path[i]), "%s/memory", s->dir);
		save_memory(s, path[i]);
		bytes[i] = mem_alloc(size);
		f = fopen(path[i], "r");
		assert_int_equal(fread(bytes[i], 1, size, f), size);
		fclose(f);
		unlink(path[i]);
	}
	assert_true(memcmp(bytes[0], bytes[1], size) == 0);
	assert_true(bytes[0][20 << 20] || bytes[0][(20 << 20) + 1]);
	free(bytes[0]);
	free(bytes[1]);
}

/* The agent dies: engine and QMP sessions are gone without a word. */
static void agent_restarts(struct side *s)
{
	struct err err;

	side_free_engine(s);
	qemu_process_free(s->qemu);
	s->readies = 0;
	run_for(s->pair, 200);
	if (qemu_process_adopt(&s->pair->loop, s->dir, s->log, &side_callbacks, s, &s->qemu, &err) < 0)
		fail_msg("%s", err.text);
}

static void on_rescued(void *data, int rc, const struct err *err)
{
	struct side *s = data;

	s->settled++;
	s->settle_rc = rc;
	s->settle_err = *err;
}

/* What a new agent does with a source after ABORT. */
static void rescue(struct side *s)
{
	struct err err;

	assert_int_equal(engine_roll_back_migration_source(&s->pair->loop, s->qemu, false, on_rescued, s, &err), 0);
	RUN_UNTIL(s->pair, s->settled);
	if (s->settle_rc < 0)
		fail_msg("%s", s->settle_err.text);
	assert_true(side_runs(s));
}

/* One test by its name, with GANTRY_TEST: each takes seconds. */
static int fixture_run(const struct CMUnitTest *tests, size_t n)
{
	int failures;

	signal(SIGPIPE, SIG_IGN);
	cmocka_set_test_filter(getenv("GANTRY_TEST"));
	failures = _cmocka_run_group_tests("tests", tests, n, NULL, NULL);
	buf_free(&fixture_ca);
	buf_free(&fixture_ca_key);
	return failures;
}
