#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/fault.h"
#include "lib/base/limits.h"
#include "migrate/engine_internal.h"
#include "lib/pb/pb.h"

#define TICK_MS 100
#define REPORT_MS 250
#define PEER_WORD_MS 400
#define NEXT(state) (1u << (state))
#define ENDINGS (NEXT(ENGINE_FAILED) | NEXT(ENGINE_SETTLING))

/* The states of an engine. deadline_ms: the longest time in the state without a byte moved; 0: none. The last states
 * only wait for the log. */
static const struct {
	const char *name;
	Gantry__MigrationStage stage;
	const char *fault_source, *fault_destination;
	uint32_t next;
	uint32_t deadline_ms[2]; /* source, destination */
} states[ENGINE_STATES] = {
	[ENGINE_GREETING] = {"waiting for the other host",
			     GANTRY__MIGRATION_STAGE__STAGE_PRE_MIGRATION,
			     "migrate.source.pre-migration",
			     "migrate.destination.pre-migration",
			     NEXT(ENGINE_RESERVING) | NEXT(ENGINE_FOLLOWING) | ENDINGS,
			     {15000, 0}},
	[ENGINE_RESERVING] = {"reserving room on the destination",
			      GANTRY__MIGRATION_STAGE__STAGE_RESERVATION,
			      "migrate.source.reservation",
			      "migrate.destination.reservation",
			      NEXT(ENGINE_MIRRORING) | NEXT(ENGINE_PREPARING) | ENDINGS,
			      {90000, 75000}},
	[ENGINE_MIRRORING] = {"copying the disks",
			      GANTRY__MIGRATION_STAGE__STAGE_PRE_COPY,
			      "migrate.source.disks",
			      NULL,
			      NEXT(ENGINE_PREPARING) | ENDINGS,
			      {30000, 0}},
	[ENGINE_PREPARING] = {"preparing QEMU",
			      GANTRY__MIGRATION_STAGE__STAGE_RESERVATION,
			      NULL,
			      NULL,
			      NEXT(ENGINE_COPYING) | ENDINGS,
			      {15000, 15000}},
	[ENGINE_COPYING] = {"copying memory",
			    GANTRY__MIGRATION_STAGE__STAGE_PRE_COPY,
			    "migrate.source.pre-copy",
			    "migrate.destination.pre-copy",
			    NEXT(ENGINE_HANDING_OVER) | NEXT(ENGINE_SWITCHING) | ENDINGS,
			    {30000, 75000}},
	[ENGINE_HANDING_OVER] = {"handing the leases over",
				 GANTRY__MIGRATION_STAGE__STAGE_STOP_AND_COPY,
				 "migrate.source.hand-over",
				 NULL,
				 NEXT(ENGINE_SWITCHING) | ENDINGS,
				 {30000, 0}},
	[ENGINE_SWITCHING] = {"copying the last bytes",
			      GANTRY__MIGRATION_STAGE__STAGE_STOP_AND_COPY,
			      "migrate.source.stop-and-copy",
			      "migrate.destination.stop-and-copy",
			      NEXT(ENGINE_VERIFYING) | NEXT(ENGINE_COMPLETE) | ENDINGS,
			      {30000, 30000}},
	[ENGINE_VERIFYING] = {"verifying the copy",
			      GANTRY__MIGRATION_STAGE__STAGE_STOP_AND_COPY,
			      "migrate.source.verification",
			      "migrate.destination.verification",
			      NEXT(ENGINE_COMPLETE) | ENDINGS,
			      {30000, 15000}},
	[ENGINE_COMPLETE] = {"waiting for the cluster's decision",
			     GANTRY__MIGRATION_STAGE__STAGE_COMMITMENT,
			     "migrate.source.commitment",
			     "migrate.destination.commitment",
			     NEXT(ENGINE_FOLLOWING) | ENDINGS,
			     {0, 0}},
	[ENGINE_FOLLOWING] = {"copying the rest of the memory",
			      GANTRY__MIGRATION_STAGE__STAGE_ACTIVATION,
			      "migrate.source.post-copy",
			      "migrate.destination.post-copy",
			      NEXT(ENGINE_SETTLING),
			      {0, 0}},
	[ENGINE_FAILED] = {"failed", GANTRY__MIGRATION_STAGE__STAGE_NONE, NULL, NULL, NEXT(ENGINE_SETTLING), {0, 0}},
	[ENGINE_SETTLING] = {"settling", GANTRY__MIGRATION_STAGE__STAGE_NONE, NULL, NULL, NEXT(ENGINE_SETTLED), {0, 0}},
	[ENGINE_SETTLED] = {"settled", GANTRY__MIGRATION_STAGE__STAGE_NONE, NULL, NULL, 0, {0, 0}},
};

bool engine__is_incoming(const struct engine *en)
{
	return en->goal->incoming;
}

/* ---- states and reports ---- */

void engine__note(struct engine *en, const char *fmt, ...)
{
	char text[ERR_TEXT_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	pb_set_string(&en->note, text);
	en->progress.note = en->note;
}

void engine__report(struct engine *en)
{
	uint64_t now = uv_now(en->loop), took_ms;

	en->reported_ms = now;
	en->progress.elapsed_ms = now - en->started_ms;
	en->progress.transferred_bytes = en->figures.transferred_bytes = engine_channels__bytes(en);
	/* A kind of connection that was used once is reported to the end: a later connection may be of another kind. */
	if (en->figures.compression != GANTRY__COMPRESSION__COMPRESSION_ZSTD)
		en->figures.compression = engine_channels__compression(en);
	took_ms = en->figures.total_ms ? en->figures.total_ms : en->progress.elapsed_ms;
	if (took_ms) /* the amount that QEMU has sent by itself may be known only after the end */
		en->figures.throughput_bytes_per_s = en->figures.transferred_bytes * 1000 / took_ms;
	en->progress.throughput_bytes_per_s = en->figures.throughput_bytes_per_s;
	if (en->stopped_ns && !en->was_paused && en->state < ENGINE_FOLLOWING)
		en->progress.downtime_ms = (uv_hrtime() - en->stopped_ns) / 1000000;
	if (en->cb.on_report)
		en->cb.on_report(en->data, en, en->report);
}

void engine__move(struct engine *en, enum engine_state state)
{
	const char *fault = engine__is_incoming(en) ? states[state].fault_destination : states[state].fault_source;

	assert(states[en->state].next & NEXT(state));
	assert(state != ENGINE_SETTLED || !en->rescue);
	assert(!en->report->ready_to_commit || state > ENGINE_COMPLETE);
	en->state = state;
	en->state_since_ms = en->moved_ms = uv_now(en->loop);
	/* The report keeps the stage at which the migration failed. */
	if (states[state].stage > en->report->stage)
		en->report->stage = en->progress.stage = states[state].stage;
	if (fault)
		fault_point(fault);
}

void engine__fail(struct engine *en, const char *fmt, ...)
{
	Gantry__MigrationFailed failed = GANTRY__MIGRATION_FAILED__INIT;
	enum engine_state was = en->state;
	char reason[ERR_TEXT_MAX];
	va_list args;

	/* A complete copy does not fail because of the source or the connection: the log decides. */
	if (en->state >= ENGINE_COMPLETE)
		return;
	va_start(args, fmt);
	vsnprintf(reason, sizeof(reason), fmt, args);
	va_end(args);
	engine__move(en, ENGINE_FAILED);
	en->report->failed = true;
	pb_set_string(&en->report->reason, reason);
	engine_channels__close(en);
	failed.reason = reason;
	engine__send(en, GANTRY__MIGRATION_MESSAGE__BODY_FAILED, &failed);
	if (!engine__is_incoming(en))
		engine_source__on_fail(en, was);
	engine__report(en);
}

/* ---- QMP ---- */

static void on_qmp_answer(void *data, int rc, json_t *ret, const struct err *err)
{
	struct engine_call *call = data;
	struct engine *en = call->en;

	if (en) {
		*call->at = call->next;
		if (call->next)
			call->next->at = call->at;
		if (call->fn)
			call->fn(en, rc, ret, err);
	}
	free(call);
}

static struct engine_call *call_new(struct engine *en, engine_answer fn)
{
	struct engine_call *call = mem_alloc(sizeof(*call));

	call->en = en;
	call->fn = fn;
	call->next = en->calls;
	call->at = &en->calls;
	if (en->calls)
		en->calls->at = &call->next;
	en->calls = call;
	return call;
}

static void call_drop(struct engine *en, struct engine_call *call, const char *what, int rc)
{
	*call->at = call->next;
	if (call->next)
		call->next->at = call->at;
	free(call);
	engine__fail(en, "QEMU cannot be asked to '%s': %s", what, strerror(-rc));
}

static void execute(struct engine *en, struct qmp *qmp, bool oob, const char *command, json_t *args, engine_answer fn)
{
	struct engine_call *call = call_new(en, fn);
	int rc = -ENOTCONN;

	if (qmp)
		rc = (oob ? qmp_execute_oob : qmp_execute)(qmp, command, args, on_qmp_answer, call);
	else
		json_decref(args);
	if (rc < 0)
		call_drop(en, call, command, rc);
}

void engine__qmp(struct engine *en, const char *command, json_t *args, engine_answer fn)
{
	execute(en, en->qemu ? qemu_process_qmp(en->qemu) : NULL, false, command, args, fn);
}

void engine__qmp_oob(struct engine *en, const char *command, json_t *args, engine_answer fn)
{
	execute(en, en->qemu ? qemu_process_qmp_oob(en->qemu) : NULL, true, command, args, fn);
}

void engine__qmp_fd(struct engine *en, const char *fdname, int fd, engine_answer fn)
{
	struct qmp *qmp = en->qemu ? qemu_process_qmp(en->qemu) : NULL;
	struct engine_call *call = call_new(en, fn);
	int rc = qmp ? qmp_send_fd(qmp, fdname, fd, on_qmp_answer, call) : -ENOTCONN;

	if (rc < 0)
		call_drop(en, call, "getfd", rc);
}

/* late-block-activate: the destination opens its disks for writing at `cont`, not before. return-path: `completed`
 * means that the destination has everything. pause-before-switchover: the source waits, paused, for the leases.
 * dirty-bitmaps: the next backup reads only what has changed. A destination accepts them without the capability. */
json_t *engine__capabilities(enum engine_way way)
{
	bool post_copy = way == WAY_POST_COPY;
	const struct {
		const char *name;
		bool on;
	} wanted[] = {
		{"late-block-activate", true},	   {"return-path", true},
		{"pause-before-switchover", true}, {"events", true},
		{"postcopy-ram", post_copy},	   {"multifd", way == WAY_MULTIFD},
		{"auto-converge", !post_copy},	   {"dirty-bitmaps", true},
	};
	json_t *list = json_array();

	for (size_t i = 0; i < sizeof(wanted) / sizeof(wanted[0]); i++)
		json_array_append_new(list,
				      json_pack("{s:s, s:b}", "capability", wanted[i].name, "state", wanted[i].on));
	return json_pack("{s:o}", "capabilities", list);
}

/* ---- the peer ---- */

void engine__send(struct engine *en, Gantry__MigrationMessage__BodyCase which, void *body)
{
	Gantry__MigrationMessage m = GANTRY__MIGRATION_MESSAGE__INIT;

	m.body_case = which;
	m.hello = body; /* all members of the union are pointers to a message */
	/* The end of a connection is reported by on_close. */
	if (en->conn_open)
		(void)rpc_send_message(en->conn, FRAME_MIGRATION, &m.base);
}

static void on_failed(struct engine *en, const Gantry__MigrationFailed *failed)
{
	en->report->peer_said = en->state < ENGINE_COMPLETE;
	engine__fail(en, "%s: %.400s", en->goal->peer_host, failed->reason);
}

static void take_message(struct engine *en, const struct frame *frame)
{
	Gantry__MigrationMessage *m = pb_unpack(&gantry__migration_message__descriptor, frame->len, frame->payload);

	if (!m) {
		engine__fail(en, "host '%s' sent an invalid message", en->goal->peer_host);
		return;
	}
	if (m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_AHEAD) /* the last message may arrive in any state */
		engine_catch_up__on_ahead(en, m->ahead);
	else if (en->state == ENGINE_FOLLOWING)
		engine_post_copy__on_message(en, m);
	else if (m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_FAILED)
		on_failed(en, m->failed);
	else if (engine__is_incoming(en))
		engine_destination__on_message(en, m);
	else
		engine_source__on_message(en, m);
	gantry__migration_message__free_unpacked(m, NULL);
}

static void on_open(struct rpc_conn *conn, void *data)
{
	struct engine *en = data;

	en->conn_open = true;
	if (!engine__is_incoming(en))
		engine_source__on_open(en);
}

static void on_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct engine *en = data;

	/* After a failure no received data may reach QEMU: the log decides. */
	if (en->state > ENGINE_FOLLOWING)
		return;
	en->moved_ms = uv_now(en->loop);
	take_message(en, frame);
}

static void on_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct engine *en = data;
	bool open = en->conn_open;

	en->conn = NULL;
	en->conn_open = false;
	if (en->state == ENGINE_FOLLOWING)
		engine_post_copy__unlink(en, err->text[0] ? err->text : "closed by the other side");
	if (en->state < ENGINE_COMPLETE && !(engine__is_incoming(en) && en->state == ENGINE_GREETING))
		engine__fail(en, "%s host '%s': %s", open ? "lost the connection to" : "no connection to",
			     en->goal->peer_host, err->text[0] ? err->text : "closed by the other side");
}

const struct rpc_callbacks engine__rpc_callbacks = {.on_open = on_open, .on_frame = on_frame, .on_close = on_close};

void engine__close_peer(struct engine *en)
{
	static const struct rpc_callbacks nobody = {0};

	if (!en->conn)
		return;
	rpc_conn_set_callbacks(en->conn, &nobody, NULL);
	rpc_conn_close(en->conn, NULL);
	en->conn = NULL;
	en->conn_open = false;
}

/* ---- time ---- */

static void on_tick(uv_timer_t *tick)
{
	struct engine *en = tick->data;
	uint64_t now = uv_now(en->loop), moved = engine_channels__moved(en);
	uint32_t deadline_ms = states[en->state].deadline_ms[engine__is_incoming(en)];

	if (moved != en->moved_bytes) {
		en->moved_bytes = moved;
		en->moved_ms = now;
	}
	if (deadline_ms && now - en->moved_ms >= deadline_ms) {
		engine__fail(en, "no progress for %u s while %s", deadline_ms / 1000, states[en->state].name);
		return;
	}
	if (en->state == ENGINE_FOLLOWING)
		engine_post_copy__tick(en);
	else if (en->error.text[0] && now - en->error_ms >= PEER_WORD_MS)
		engine__fail(en, "%s", en->error.text);
	if (en->state >= ENGINE_FAILED)
		return;
	if (!engine__is_incoming(en)) {
		engine_channels__tick(en);
		engine_disks__tick(en);
		engine_converge__tick(en);
	}
	if (en->state < ENGINE_FAILED && now - en->reported_ms >= REPORT_MS)
		engine__report(en);
}

static void on_later(uv_timer_t *later)
{
	struct engine *en = later->data;

	engine__move(en, ENGINE_SETTLED);
	uv_timer_stop(&en->tick);
	en->report->settled = true;
	engine__report(en);
	if (en->cb.on_settled)
		en->cb.on_settled(en->data, en, en->settle_rc, &en->settle_err);
}

void engine__settle_later(struct engine *en, int rc, const struct err *err)
{
	en->settle_rc = rc;
	if (rc < 0 && err)
		en->settle_err = *err;
	uv_timer_start(&en->later, on_later, 0, 0);
}

/* ---- the engine's life ---- */

struct engine *engine__new(uv_loop_t *loop, const struct engine_options *o, const struct engine_callbacks *cb,
			   void *data)
{
	struct engine *en = mem_alloc(sizeof(*en));

	en->loop = loop;
	en->cb = *cb;
	en->data = data;
	en->goal = pb_clone(o->goal);
	if (!en->goal->task->options)
		en->goal->task->options = PB_NEW(Gantry__MigrationOptions, gantry__migration_options__init);
	en->cluster_uuid = str_dup(o->cluster_uuid);
	en->host = str_dup(o->host);
	en->qemu_version = str_dup(o->qemu_version_text);
	en->tls = o->tls;
	en->listen_fd = -1;
	en->direct = en->goal->task->options->plane == GANTRY__DATA_PLANE__DATA_PLANE_DIRECT;
	for (unsigned i = 0; i < ARRAY_SIZE(en->channels); i++)
		en->channels[i] = (struct engine_channel){.en = en, .net_fd = -1};
	en->way = engine_channels__best_way(en);
	engine_channels__use(en);
	if (!o->follow)
		engine_disks__init(en);
	en->note = str_dup("");
	en->report = PB_NEW(Gantry__MigrationReport, gantry__migration_report__init);
	gantry__migration_progress__init(&en->progress);
	gantry__migration_figures__init(&en->figures);
	en->figures.plane = en->direct ? GANTRY__DATA_PLANE__DATA_PLANE_DIRECT : GANTRY__DATA_PLANE__DATA_PLANE_SECURE;
	en->full = o->full;
	en->slow_start = o->slow_start;
	en->figures.prediction = o->prediction ? pb_clone(o->prediction) : NULL;
	en->report->progress = &en->progress;
	en->report->figures = &en->figures;
	en->report->task_id = en->progress.task_id = en->goal->task->id;
	en->report->incoming = en->goal->incoming;
	en->report->stage = en->progress.stage = states[ENGINE_GREETING].stage;
	fault_point(engine__is_incoming(en) ? states[ENGINE_GREETING].fault_destination
					    : states[ENGINE_GREETING].fault_source);
	uv_update_time(loop);
	en->started_ms = en->state_since_ms = en->moved_ms = uv_now(loop);
	uv_timer_init(loop, &en->tick);
	uv_timer_init(loop, &en->later);
	uv_timer_init(loop, &en->look);
	en->tick.data = en->later.data = en->look.data = en;
	en->open_handles = 3;
	uv_timer_start(&en->tick, on_tick, TICK_MS, TICK_MS);
	return en;
}

static void on_handle_closed(uv_handle_t *handle)
{
	struct engine *en = handle->data;

	if (--en->open_handles == 0)
		free(en);
}

void engine_free(struct engine *en)
{
	if (!en)
		return;
	engine__close_peer(en);
	rescue_cancel(en->rescue);
	engine_channels__close(en);
	json_decref(en->bar_commands);
	if (en->end)
		gantry__migration_end__free_unpacked(en->end, NULL);
	for (struct engine_call *call = en->calls; call; call = call->next)
		call->en = NULL;
	en->report->progress = NULL;
	en->report->figures = NULL;
	gantry__migration_prediction__free_unpacked(en->figures.prediction, NULL);
	gantry__migration_report__free_unpacked(en->report, NULL);
	gantry__migration_goal__free_unpacked(en->goal, NULL);
	free(en->note);
	free(en->cluster_uuid);
	free(en->host);
	free(en->qemu_version);
	uv_close((uv_handle_t *)&en->tick, on_handle_closed);
	uv_close((uv_handle_t *)&en->later, on_handle_closed);
	uv_close((uv_handle_t *)&en->look, on_handle_closed);
}

const Gantry__MigrationReport *engine_report(const struct engine *en)
{
	return en->report;
}

void engine_qemu_event(struct engine *en, const char *event, json_t *event_data)
{
	const char *status = json_string_value(json_object_get(event_data, "status"));
	json_t *pass = json_object_get(event_data, "pass");

	/* A round is reported when it begins: a short migration would be over before the next request. */
	if (!strcmp(event, "MIGRATION_PASS") && json_is_integer(pass))
		en->progress.round = en->figures.rounds = (uint32_t)json_integer_value(pass);
	if (engine__is_incoming(en)) {
		engine_destination__on_event(en, event, status ? status : "");
	} else {
		engine_disks__on_event(en, event, event_data);
		engine_source__on_event(en, event, status ? status : "");
	}
}

/* After COMMIT in post-copy: the missing memory is lost for good. */
static __attribute__((format(printf, 2, 3))) void lose(struct engine *en, const char *fmt, ...)
{
	char reason[ERR_TEXT_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(reason, sizeof(reason), fmt, args);
	va_end(args);
	en->report->lost = true;
	pb_set_string(&en->report->reason, reason);
	engine__report(en);
}

void engine_qemu_died(struct engine *en, const char *log_tail)
{
	struct err ended;

	if (en->rescue) {
		rescue_cancel(en->rescue);
		en->rescue = NULL;
		err_set(&ended, ESRCH, "QEMU of the source has ended");
		engine__settle_later(en, -ESRCH, &ended);
	}
	en->qemu = NULL;
	/* The missing memory, or the guest, was in that QEMU: the cluster restarts the domain. */
	if (en->state == ENGINE_FOLLOWING) {
		lose(en, "QEMU on host '%s' ended before all memory was copied", en->host);
		return;
	}
	/* A destination whose QEMU has died has no complete copy any more, whatever was reported. */
	if (engine__is_incoming(en) && en->state == ENGINE_COMPLETE) {
		engine__move(en, ENGINE_FAILED);
		en->report->ready_to_commit = false;
		en->report->failed = true;
		pb_set_string(&en->report->reason, "QEMU of the complete copy has ended");
		engine__report(en);
		return;
	}
	engine__fail(en, "QEMU on host '%s' has ended: %.350s", en->host,
		     log_tail && *log_tail ? log_tail : "no reason given");
}

void engine_decide(struct engine *en, bool commit)
{
	if (en->state >= ENGINE_SETTLING)
		return;
	/* The guest runs here, and its memory follows. */
	if (commit && engine__is_incoming(en) && en->post_copy && !en->report->complete) {
		if (en->state == ENGINE_COMPLETE)
			engine_post_copy__follow(en);
		return;
	}
	en->committed = commit;
	en->report->ready_to_commit = false;
	/* The guest stays paused: no RESUME event marks the end. */
	if (commit && engine__is_incoming(en) && !en->figures.total_ms) {
		en->figures.total_ms = uv_now(en->loop) - en->started_ms;
		engine__report(en);
	}
	engine__move(en, ENGINE_SETTLING);
	engine__close_peer(en);
	if (!engine__is_incoming(en)) {
		engine_source__decide(en);
		return;
	}
	/* The agent is in charge of the destination's guest: resumed on COMMIT, killed on ABORT. */
	engine_channels__close(en);
	engine__settle_later(en, 0, NULL);
}
