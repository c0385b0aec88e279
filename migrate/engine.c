#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "hypervisor/qemu/qemu_migration.h"
#include "hypervisor/qemu/run_state.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/fault.h"
#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "lib/cluster/feature_level.h"
#include "lib/cluster/migration.h"
#include "lib/pb/pb.h"
#include "migrate/engine_internal.h"
#include "migrate/qemu_channel.h"
#include "lib/rpc/address_list.h"

#define TICK_MS 100
#define REPORT_MS 250
#define PEER_REASON_WAIT_MS 400
#define CONNECT_TIMEOUT_MS LIMIT_RPC_HANDSHAKE_MS
#define RECONNECT_TIMEOUT_MS 3000 /* the guest is paused meanwhile */
#define RECONNECT_EVERY_MS 1000
#define EXPORTER "EXPORTER-gantry-migration"
#define DROPS_MAX 3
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
	[ENGINE_HANDSHAKE] = {"waiting for the other host",
			      GANTRY__MIGRATION_STAGE__STAGE_PRE_MIGRATION,
			      "migrate.source.pre-migration",
			      "migrate.destination.pre-migration",
			      NEXT(ENGINE_RESERVING) | NEXT(ENGINE_POST_COPY) | ENDINGS,
			      {15000, 0}},
	[ENGINE_RESERVING] = {"reserving capacity on the destination",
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
	[ENGINE_VERIFYING] = {"verifying the memory",
			      GANTRY__MIGRATION_STAGE__STAGE_STOP_AND_COPY,
			      "migrate.source.verification",
			      "migrate.destination.verification",
			      NEXT(ENGINE_COMPLETE) | ENDINGS,
			      {30000, 15000}},
	[ENGINE_COMPLETE] = {"waiting for the cluster's decision",
			     GANTRY__MIGRATION_STAGE__STAGE_COMMITMENT,
			     "migrate.source.commitment",
			     "migrate.destination.commitment",
			     NEXT(ENGINE_POST_COPY) | ENDINGS,
			     {0, 0}},
	[ENGINE_POST_COPY] = {"copying the rest of the memory",
			      GANTRY__MIGRATION_STAGE__STAGE_ACTIVATION,
			      "migrate.source.post-copy",
			      "migrate.destination.post-copy",
			      NEXT(ENGINE_SETTLING),
			      {0, 0}},
	[ENGINE_FAILED] = {"failed", GANTRY__MIGRATION_STAGE__STAGE_NONE, NULL, NULL, NEXT(ENGINE_SETTLING), {0, 0}},
	[ENGINE_SETTLING] = {"settling", GANTRY__MIGRATION_STAGE__STAGE_NONE, NULL, NULL, NEXT(ENGINE_SETTLED), {0, 0}},
	[ENGINE_SETTLED] = {"settled", GANTRY__MIGRATION_STAGE__STAGE_NONE, NULL, NULL, 0, {0, 0}},
};

bool engine__is_incoming_migration(const struct engine *en)
{
	return en->goal->incoming;
}

/* ---- states and reports ---- */

void engine__set_progress_message(struct engine *en, const char *fmt, ...)
{
	char text[ERR_TEXT_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	pb_set_string(&en->note, text);
	en->progress.note = en->note;
}

void engine__report_migration(struct engine *en)
{
	uint64_t now = uv_now(en->loop), took_ms;

	en->reported_ms = now;
	en->progress.elapsed_ms = now - en->started_ms;
	en->progress.transferred_bytes = en->figures.transferred_bytes = engine_channels__ram_stream_bytes(en);
	/* A kind of connection that was used once is reported to the end: a later connection may be of another kind. */
	if (en->figures.compression != GANTRY__COMPRESSION__COMPRESSION_ZSTD)
		en->figures.compression = engine_channels__compression(en);
	took_ms = en->figures.total_ms ? en->figures.total_ms : en->progress.elapsed_ms;
	if (took_ms) /* the amount that QEMU has sent by itself may be known only after the end */
		en->figures.throughput_bytes_per_s = en->figures.transferred_bytes * 1000 / took_ms;
	en->progress.throughput_bytes_per_s = en->figures.throughput_bytes_per_s;
	if (en->stopped_ns && !en->was_paused && en->state < ENGINE_POST_COPY)
		en->progress.downtime_ms = (uv_hrtime() - en->stopped_ns) / 1000000;
	if (en->cb.on_report)
		en->cb.on_report(en->data, en, en->report);
}

void engine__set_migration_state(struct engine *en, enum engine_state state)
{
	const char *fault =
		engine__is_incoming_migration(en) ? states[state].fault_destination : states[state].fault_source;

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

void engine__fail_migration(struct engine *en, const char *fmt, ...)
{
	Gantry__MigrationFailed failed = GANTRY__MIGRATION_FAILED__INIT;
	enum engine_state was = en->state;
	struct err why;
	char *reason = why.text;
	va_list args;

	/* A complete destination does not fail because of the source or the connection: the log decides. */
	if (en->state >= ENGINE_COMPLETE)
		return;
	va_start(args, fmt);
	vsnprintf(why.text, sizeof(why.text), fmt, args);
	va_end(args);
	/* A QEMU that cannot load the guest says why only in its log. */
	if (engine__is_incoming_migration(en) && en->qemu)
		qemu_process_add_log_to_error(en->qemu, &why);
	if (engine__is_incoming_migration(en) && strstr(why.text, "load vhost-user-fs-backend"))
		err_set(&why, EIO,
			"virtiofsd does not find the guest's files: each shared directory must be on the same file "
			"system "
			"as on the source, and the guest must have no deleted file open; the domain's log there has "
			"details");
	engine__set_migration_state(en, ENGINE_FAILED);
	en->report->failed = true;
	pb_set_string(&en->report->reason, reason);
	engine_channels__close(en);
	failed.reason = reason;
	engine__send_to_peer_host(en, GANTRY__MIGRATION_MESSAGE__BODY_FAILED, &failed);
	/* Before the leases were offered the guest runs here and can run nowhere else: the useless copying stops at
	 * once. Later QEMU is left as it is, paused, with its stream open and idle, until the log has decided. */
	if (!engine__is_incoming_migration(en) && (was == ENGINE_PREPARING || was == ENGINE_COPYING) && en->qemu &&
	    qemu_process_qmp(en->qemu)) {
		engine__send_qmp(en, "migrate_cancel", NULL, NULL);
		engine__send_qmp(en, "migrate-continue", qemu_migration_continue_args("cancelling"), NULL);
	}
	engine__report_migration(en);
}

void engine__fail_unless_peer_does(struct engine *en, const struct err *err)
{
	if (!en->conn_open) {
		engine__fail_migration(en, "%s", err->text);
	} else if (!en->error.text[0]) {
		en->error = *err;
		en->error_ms = uv_now(en->loop);
	}
}

void engine__fail_for_storage_error(struct engine *en)
{
	engine__fail_migration(
		en, "the guest is paused by a storage error, such as a full pool: migrate it when it runs again");
}

bool engine__record_run_state(struct engine *en, const json_t *status)
{
	const enum run_rule rule = run_state_from_status(status).rule;

	en->was_paused = rule != RUN_RULE_RUNS;
	if (rule == RUN_RULE_IO_ERROR)
		engine__fail_for_storage_error(en);
	return rule != RUN_RULE_IO_ERROR;
}

/* ---- QMP ---- */

static void on_migration_qmp_reply(void *data, int rc, json_t *ret, const struct err *err)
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

static struct engine_call *migration_qmp_call_new(struct engine *en, engine_reply_cb fn)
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

static void fail_migration_on_unsent_qmp(struct engine *en, struct engine_call *call, const char *what, int rc)
{
	*call->at = call->next;
	if (call->next)
		call->next->at = call->at;
	free(call);
	engine__fail_migration(en, "QEMU cannot be asked to '%s': %s", what, strerror(-rc));
}

static void execute_migration_qmp(struct engine *en, struct qmp *qmp, bool oob, const char *command, json_t *args,
				  engine_reply_cb fn)
{
	struct engine_call *call = migration_qmp_call_new(en, fn);
	int rc = -ENOTCONN;

	if (qmp)
		rc = (oob ? qmp_execute_oob : qmp_execute)(qmp, command, args, on_migration_qmp_reply, call);
	else
		json_decref(args);
	if (rc < 0)
		fail_migration_on_unsent_qmp(en, call, command, rc);
}

void engine__send_qmp(struct engine *en, const char *command, json_t *args, engine_reply_cb fn)
{
	execute_migration_qmp(en, en->qemu ? qemu_process_qmp(en->qemu) : NULL, false, command, args, fn);
}

void engine__send_qmp_oob(struct engine *en, const char *command, json_t *args, engine_reply_cb fn)
{
	execute_migration_qmp(en, en->qemu ? qemu_process_qmp_oob(en->qemu) : NULL, true, command, args, fn);
}

void engine__pass_fd_to_qemu(struct engine *en, const char *fdname, int fd, engine_reply_cb fn)
{
	struct qmp *qmp = en->qemu ? qemu_process_qmp(en->qemu) : NULL;
	struct engine_call *call = migration_qmp_call_new(en, fn);
	int rc = qmp ? qmp_send_fd(qmp, fdname, fd, on_migration_qmp_reply, call) : -ENOTCONN;

	if (rc < 0)
		fail_migration_on_unsent_qmp(en, call, "getfd", rc);
}

json_t *engine__migration_capabilities(const struct engine *en)
{
	unsigned mask = QEMU_CAP_LATE_BLOCK_ACTIVATE | QEMU_CAP_RETURN_PATH | QEMU_CAP_PAUSE_BEFORE_SWITCHOVER;

	if (!en->leaves_bitmaps)
		mask |= QEMU_CAP_DIRTY_BITMAPS;
	mask |= engine__can_post_copy(en) ? QEMU_CAP_POSTCOPY_RAM : QEMU_CAP_AUTO_CONVERGE;
	if (en->peer_expects_post_copy)
		mask |= QEMU_CAP_POSTCOPY_RAM;
	if (en->way == MODE_MULTIFD)
		mask |= QEMU_CAP_MULTIFD;
	if (en->way == MODE_SHARED_MEMORY)
		mask |= QEMU_CAP_IGNORE_SHARED;
	return qemu_migration_capabilities(mask);
}

/* ---- the peer ---- */

static void deliver_local_messages(uv_timer_t *later)
{
	struct engine *en = later->data;

	while (en->n_inbox > 0 && en->state < ENGINE_FAILED) {
		en->side->on_message(en, en->inbox[0]);
		PB_REMOVE(en, inbox, 0);
	}
}

void engine__send_to_peer_host(struct engine *en, Gantry__MigrationMessage__BodyCase which, void *body)
{
	Gantry__MigrationMessage m = GANTRY__MIGRATION_MESSAGE__INIT;

	m.body_case = which;
	m.hello = body; /* all members of the union are pointers to a message */
	if (en->local_peer && which != GANTRY__MIGRATION_MESSAGE__BODY_FAILED) { /* their owner has both reports */
		PB_APPEND(en->local_peer, inbox, pb_clone(&m));
		uv_timer_start(&en->local_peer->later, deliver_local_messages, 0, 0);
	}
	/* The end of a connection is reported by on_close. */
	if (en->conn_open)
		(void)rpc_send_message(en->conn, FRAME_MIGRATION, &m.base);
}

static void on_migration_peer_failed(struct engine *en, const Gantry__MigrationFailed *failed)
{
	en->report->peer_reply = en->state < ENGINE_COMPLETE;
	engine__fail_migration(en, "%s: %.400s", en->goal->peer_host, failed->reason);
}

static void handle_migration_peer_message(struct engine *en, const struct frame *frame)
{
	Gantry__MigrationMessage *m = pb_unpack(&gantry__migration_message__descriptor, frame->len, frame->payload);

	if (!m) {
		engine__fail_migration(en, "host '%s' sent an invalid message", en->goal->peer_host);
		return;
	}
	if (m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_FAILED && en->state != ENGINE_POST_COPY)
		on_migration_peer_failed(en, m->failed);
	else
		en->side->on_message(en, m);
	gantry__migration_message__free_unpacked(m, NULL);
}

static void on_migration_control_open(struct rpc_conn *conn, void *data)
{
	struct engine *en = data;

	en->conn_open = true;
	if (en->side->on_open)
		en->side->on_open(en);
}

static void on_migration_control_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct engine *en = data;

	/* After a failure no received data may reach QEMU: the log decides. */
	if (en->state > ENGINE_POST_COPY)
		return;
	en->moved_ms = uv_now(en->loop);
	handle_migration_peer_message(en, frame);
}

void engine__fail_connection(struct engine *en, const char *what, const char *why)
{
	if (en->state >= ENGINE_COMPLETE)
		return;
	en->report->connection_lost = true;
	engine__fail_migration(en, "%s host '%s': %s", what, en->goal->peer_host, why);
}

static void on_migration_control_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct engine *en = data;
	bool open = en->conn_open;

	en->conn = NULL;
	en->conn_open = false;
	if (en->state == ENGINE_POST_COPY)
		engine__drop_post_copy_connections(en, err->text[0] ? err->text : "closed by the other side");
	if (!(engine__is_incoming_migration(en) && en->state == ENGINE_HANDSHAKE))
		engine__fail_connection(en, open ? "lost the connection to" : "no connection to",
					err->text[0] ? err->text : "closed by the other side");
}

const struct rpc_callbacks engine__rpc_callbacks = {.on_open = on_migration_control_open,
						    .on_frame = on_migration_control_frame,
						    .on_close = on_migration_control_close};

void engine__close_control_connection(struct engine *en)
{
	static const struct rpc_callbacks nobody = {0};

	if (!en->conn)
		return;
	rpc_conn_set_callbacks(en->conn, &nobody, NULL);
	rpc_conn_close(en->conn, NULL);
	en->conn = NULL;
	en->conn_open = false;
}

void engine__send_migration_hello(struct engine *en, struct rpc_conn *conn, uint32_t channel)
{
	Gantry__MigrationMessage m = GANTRY__MIGRATION_MESSAGE__INIT;
	Gantry__MigrationHello hello = GANTRY__MIGRATION_HELLO__INIT;
	const Gantry__Task *task = en->goal->task;

	hello.task_id = task->remote ? task->remote->task_id : migration_attempt_id(task);
	hello.domain_uuid = task->domain_uuid;
	hello.generation = task->generation;
	hello.source = en->host;
	hello.destination = en->goal->peer_host;
	hello.channel = channel;
	hello.again = en->state == ENGINE_POST_COPY;
	hello.token = task->token;
	hello.cluster_uuid = en->cluster_uuid;
	hello.qemu_version = en->qemu_version;
	hello.level = feature_level_newest_supported();
	m.body_case = GANTRY__MIGRATION_MESSAGE__BODY_HELLO;
	m.hello = &hello;
	(void)rpc_send_message(conn, FRAME_MIGRATION, &m.base);
}

/* A connection that was lost in post-copy is opened again alternately on the migration network and, if that does not
 * answer, on the cluster's links. Data channels take the link of the control connection, because only that is
 * watched. */
static int connect_migration_peer(const struct engine *en, const struct rpc_callbacks *cb, void *data,
				  struct rpc_conn **ret, struct err *err)
{
	const Gantry__MigrationGoal *g = en->goal;
	bool other = *g->other_address && en->relinks && en->relinks % 2 == 0;
	size_t n_links = other || !*g->other_address ? g->n_peer_links : 0;
	_cleanup_free_ char *link = en->conn_open ? rpc_conn_remote_ip(en->conn) : NULL;
	_cleanup_free_ char *addresses =
		address_list_new(other ? g->other_address : g->peer_address, g->peer_links, n_links);

	return rpc_connect_tls(en->loop, link ?: addresses, PORT_MIGRATION, en->tls,
			       g->task->remote ? g->task->remote->host : g->peer_host,
			       en->relinks ? RECONNECT_TIMEOUT_MS : CONNECT_TIMEOUT_MS, 1u << FRAME_MIGRATION, cb, data,
			       ret, err);
}

int engine__connect_to_destination(struct engine *en, struct err *err)
{
	return connect_migration_peer(en, &engine__rpc_callbacks, en, &en->conn, err);
}

void engine__drop_post_copy_connections(struct engine *en, const char *why)
{
	/* Tells QEMU that its stream is broken. A source keeps its stream open by copies, and in `direct` mode only
	 * QEMU has it: it would wait for a dead peer. An error means that it has noticed by itself, or is complete. A
	 * destination in `secure` mode sees the end of its stream, and QEMU 7.2 can crash if it is told at the same
	 * moment. */
	bool notify_qemu = !engine__is_incoming_migration(en) || en->direct;

	if (en->state != ENGINE_POST_COPY || (!en->linked && !en->relinking))
		return;
	engine__close_control_connection(en);
	engine_channels__close(en);
	en->linked = en->relinking = false;
	en->direct = false; /* a descriptor cannot be passed out of band */
	en->relink_ms = uv_now(en->loop) + RECONNECT_EVERY_MS;
	engine__set_progress_message(
		en, "the connection to host '%s' is lost (%s): the guest may be blocked; connecting again",
		en->goal->peer_host, why);
	if (notify_qemu && en->qemu && qemu_process_qmp_oob(en->qemu) && !en->qemu_completed)
		engine__send_qmp_oob(en, "migrate-pause", NULL, NULL);
	engine__report_migration(en);
}

/* ---- time ---- */

static void on_migration_tick(uv_timer_t *tick)
{
	struct engine *en = tick->data;
	uint64_t now = uv_now(en->loop), moved = engine_channels__total_bytes(en);
	uint32_t deadline_ms = states[en->state].deadline_ms[engine__is_incoming_migration(en)];

	if (moved != en->moved_bytes) {
		en->moved_bytes = moved;
		en->moved_ms = now;
	}
	if (deadline_ms && now - en->moved_ms >= deadline_ms) {
		engine__fail_migration(en, "no progress for %u s while %s", deadline_ms / 1000, states[en->state].name);
		return;
	}
	if (en->error.text[0] && now - en->error_ms >= PEER_REASON_WAIT_MS)
		engine__fail_migration(en, "%s", en->error.text);
	if (en->state >= ENGINE_FAILED)
		return;
	en->side->on_tick(en);
	if (en->state < ENGINE_FAILED && now - en->reported_ms >= REPORT_MS)
		engine__report_migration(en);
}

static void on_migration_finish_timer(uv_timer_t *later)
{
	struct engine *en = later->data;

	engine__set_migration_state(en, ENGINE_SETTLED);
	uv_timer_stop(&en->tick);
	en->report->settled = true;
	engine__report_migration(en);
	if (en->cb.on_settled)
		en->cb.on_settled(en->data, en, en->settle_rc, &en->settle_err);
}

void engine__schedule_migration_end(struct engine *en, int rc, const struct err *err)
{
	en->settle_rc = rc;
	if (rc < 0 && err)
		en->settle_err = *err;
	uv_timer_start(&en->later, on_migration_finish_timer, 0, 0);
}

/* ---- the engine's life ---- */

struct engine *engine__new_migration(const struct engine_side *side, uv_loop_t *loop, const struct engine_options *o,
				     const struct engine_callbacks *cb, void *data)
{
	struct engine *en = mem_alloc(sizeof(*en));

	en->side = side;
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
	en->way = engine_channels__migration_mode(en);
	engine_channels__set_count_for_mode(en);
	en->note = str_dup("");
	en->report = PB_NEW(Gantry__MigrationReport, gantry__migration_report__init);
	gantry__migration_progress__init(&en->progress);
	gantry__migration_figures__init(&en->figures);
	en->figures.plane = en->direct ? GANTRY__DATA_PLANE__DATA_PLANE_DIRECT : GANTRY__DATA_PLANE__DATA_PLANE_SECURE;
	en->full = o->full;
	en->allocated = o->allocated;
	en->facts = o->facts ? pb_clone(o->facts) : NULL;
	en->slow_start = o->slow_start;
	en->figures.prediction = o->prediction ? pb_clone(o->prediction) : NULL;
	en->report->progress = &en->progress;
	en->report->figures = &en->figures;
	en->report->task_id = migration_attempt_id(en->goal->task);
	en->progress.task_id = en->goal->task->id;
	en->report->incoming = en->goal->incoming;
	en->report->stage = en->progress.stage = states[ENGINE_HANDSHAKE].stage;
	fault_point(engine__is_incoming_migration(en) ? states[ENGINE_HANDSHAKE].fault_destination
						      : states[ENGINE_HANDSHAKE].fault_source);
	uv_update_time(loop);
	en->started_ms = en->state_since_ms = en->moved_ms = uv_now(loop);
	uv_timer_init(loop, &en->tick);
	uv_timer_init(loop, &en->later);
	uv_timer_init(loop, &en->poll_timer);
	en->tick.data = en->later.data = en->poll_timer.data = en;
	en->open_handles = 3;
	uv_timer_start(&en->tick, on_migration_tick, TICK_MS, TICK_MS);
	return en;
}

static void on_migration_handle_closed(uv_handle_t *handle)
{
	struct engine *en = handle->data;

	if (--en->open_handles == 0)
		free(en);
}

void engine_free_migration(struct engine *en)
{
	if (!en)
		return;
	engine__close_control_connection(en);
	source_recovery_cancel_rollback(en->rescue);
	engine_channels__close(en);
	if (en->local_peer)
		en->local_peer->local_peer = NULL;
	while (en->n_inbox > 0)
		PB_REMOVE(en, inbox, 0);
	free(en->inbox);
	json_decref(en->bar_commands);
	gantry__migration_checked__free_unpacked(en->facts, NULL);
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
	uv_close((uv_handle_t *)&en->tick, on_migration_handle_closed);
	uv_close((uv_handle_t *)&en->later, on_migration_handle_closed);
	uv_close((uv_handle_t *)&en->poll_timer, on_migration_handle_closed);
}

const Gantry__MigrationReport *engine_get_migration_report(const struct engine *en)
{
	return en->report;
}

void engine_on_qemu_event(struct engine *en, const char *event, json_t *event_data)
{
	json_t *pass = json_object_get(event_data, "pass");

	/* A round is reported when it begins: a short migration would be over before the next request. */
	if (!strcmp(event, "MIGRATION_PASS") && json_is_integer(pass))
		en->progress.round = en->figures.rounds = (uint32_t)json_integer_value(pass);
	en->side->on_event(en, event, event_data);
}

/* After COMMIT in post-copy: the missing memory is lost for good. */
static __attribute__((format(printf, 2, 3))) void report_post_copy_memory_lost(struct engine *en, const char *fmt, ...)
{
	char reason[ERR_TEXT_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(reason, sizeof(reason), fmt, args);
	va_end(args);
	en->report->lost = true;
	pb_set_string(&en->report->reason, reason);
	engine__report_migration(en);
}

void engine_qemu_died(struct engine *en, const char *log_tail)
{
	struct err ended;

	if (en->rescue) {
		source_recovery_cancel_rollback(en->rescue);
		en->rescue = NULL;
		err_set(&ended, ESRCH, "QEMU of the source has ended");
		engine__schedule_migration_end(en, -ESRCH, &ended);
	}
	en->qemu = NULL;
	/* The missing memory, or the guest, was in that QEMU: the cluster restarts the domain. */
	if (en->state == ENGINE_POST_COPY) {
		report_post_copy_memory_lost(en, "QEMU on host '%s' ended before all memory was copied", en->host);
		return;
	}
	/* A destination whose QEMU has died is not complete any more, whatever was reported. */
	if (engine__is_incoming_migration(en) && en->state == ENGINE_COMPLETE) {
		engine__set_migration_state(en, ENGINE_FAILED);
		en->report->ready_to_commit = false;
		en->report->failed = true;
		pb_set_string(&en->report->reason, "the destination QEMU has ended");
		engine__report_migration(en);
		return;
	}
	engine__fail_migration(en, "QEMU on host '%s' has ended: %s", en->host,
			       log_tail && *log_tail ? log_tail : "no reason given");
}

void engine__record_commit_or_abort(struct engine *en, bool commit)
{
	en->committed = commit;
	en->report->ready_to_commit = false;
	/* The guest stays paused: no RESUME event marks the end. */
	if (commit && engine__is_incoming_migration(en) && !en->figures.total_ms) {
		en->figures.total_ms = uv_now(en->loop) - en->started_ms;
		engine__report_migration(en);
	}
	engine__set_migration_state(en, ENGINE_SETTLING);
	engine__close_control_connection(en);
	engine_channels__close(en);
}

void engine_commit_or_abort_migration(struct engine *en, bool commit)
{
	if (en->state < ENGINE_SETTLING)
		en->side->decide(en, commit);
}

/* ---- data channels ---- */

/* The data channels: each begins like the control channel (TLS 1.3, both certificates, hello with the task's token) and
 * is then taken over, either by a data channel (`secure`) or by QEMU itself (`direct`). */

/* ---- opening ---- */

static int detach_data_channel_socket(struct engine_channel *c, struct rpc_conn *conn, struct err *err)
{
	static const struct rpc_callbacks nobody = {0};
	int rc = rpc_conn_detach_socket(conn, EXPORTER, c->secret, sizeof(c->secret), &c->net_fd, err);

	if (rc < 0)
		return rc;
	rpc_conn_set_callbacks(conn, &nobody, NULL);
	qemu_channel_set_tcp_window(c->net_fd);
	c->open = true;
	return 0;
}

uint32_t engine_channels__channel_id(const struct engine_channel *c)
{
	return (uint32_t)(c - c->en->channels) + 1;
}

/* Both sides compute the same number from the task's options. */
enum engine_way engine_channels__migration_mode(const struct engine *en)
{
	const Gantry__MigrationOptions *o = en->goal->task->options;

	if (o->channels > 1 && !en->direct)
		return MODE_MULTIFD;
	return o->post_copy == GANTRY__POST_COPY__POST_COPY_ALLOW ? MODE_POST_COPY : MODE_PRE_COPY;
}

static unsigned migration_channel_count(const struct engine *en)
{
	unsigned wanted = en->goal->task->options->channels;

	if (en->way != MODE_MULTIFD)
		return 1;
	return wanted < LIMIT_MIGRATION_CHANNELS
		       ? wanted + 1
		       : LIMIT_MIGRATION_CHANNELS; /* the main channel, and those for memory */
}

static void on_data_channel_open_failed(struct engine *en, const char *why)
{
	if (en->state == ENGINE_POST_COPY)
		engine__drop_post_copy_connections(en, why);
	else
		engine__fail_connection(en, "no data channel to", why);
}

static void on_migration_channel_open(struct rpc_conn *conn, void *data)
{
	struct engine_channel *c = data;
	struct err err = {0};

	engine__send_migration_hello(c->en, conn, engine_channels__channel_id(c));
	c->conn = NULL;
	if (detach_data_channel_socket(c, conn, &err) < 0) {
		rpc_conn_close(conn, NULL);
		on_data_channel_open_failed(c->en, err.text);
	}
}

static void on_migration_channel_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct engine_channel *c = data;

	/* The channel is in use, or belongs to an earlier attempt. */
	if (c->conn != conn)
		return;
	c->conn = NULL;
	on_data_channel_open_failed(c->en, err->text[0] ? err->text : "closed by the other side");
}

/* The channels of the memory come first, then those of the disks. */
static struct engine_channel *migration_channel_at(const struct engine *en, unsigned i)
{
	const struct engine_channel *c = en->channels;

	return (struct engine_channel *)(i < en->n_channels ? c + i
							    : c + LIMIT_MIGRATION_CHANNELS + i - en->n_channels);
}

bool engine_channels__is_valid_id(const struct engine *en, uint32_t number)
{
	return number <= en->n_channels ||
	       (number > LIMIT_MIGRATION_CHANNELS && number <= LIMIT_MIGRATION_CHANNELS + en->n_disks);
}

static int connect_migration_channel(struct engine_channel *c, struct err *err)
{
	static const struct rpc_callbacks callbacks = {.on_open = on_migration_channel_open,
						       .on_close = on_migration_channel_close};

	return connect_migration_peer(c->en, &callbacks, c, &c->conn, err);
}

int engine_channels__connect(struct engine *en, struct err *err)
{
	for (unsigned i = 0; i < en->n_channels + en->n_disks; i++) {
		int rc = connect_migration_channel(migration_channel_at(en, i), err);

		if (rc < 0)
			return rc;
	}
	return 0;
}

/* The hello of a data channel gets no answer. If the destination drops the connection, as it does with a handshake that
 * takes too long on a busy host, only the socket shows it. */
void engine_channels__reopen_dropped(struct engine *en)
{
	for (unsigned i = 0; en->state == ENGINE_RESERVING && i < en->n_channels + en->n_disks; i++) {
		struct engine_channel *c = migration_channel_at(en, i);
		struct pollfd closed = {.fd = c->net_fd, .events = POLLRDHUP};
		struct err err = {0};

		if (!c->open || poll(&closed, 1, 0) != 1)
			continue;
		close(c->net_fd);
		c->net_fd = -1;
		c->open = false;
		if (++c->drops == DROPS_MAX)
			on_data_channel_open_failed(en,
						    "it has closed each new connection; the log of its agent says why");
		else if (connect_migration_channel(c, &err) < 0)
			on_data_channel_open_failed(en, err.text);
	}
}

int engine_channels__accept(struct engine *en, struct rpc_conn *conn, uint32_t n, struct err *err)
{
	struct engine_channel *c = &en->channels[n - 1];

	if (c->open || (en->state != ENGINE_HANDSHAKE && en->state != ENGINE_RESERVING && !en->relinking))
		return err_set(err, EALREADY, "task %" PRIu64 ": channel %u is open already, or was",
			       en->goal->task->id, n);
	return detach_data_channel_socket(c, conn, err);
}

bool engine_channels__are_open(const struct engine *en)
{
	for (unsigned i = 0; i < en->n_channels + en->n_disks; i++)
		if (!migration_channel_at(en, i)->open)
			return false;
	return true;
}

/* ---- totals ---- */

uint64_t engine_channels__ram_stream_bytes(const struct engine *en)
{
	uint64_t bytes = en->closed_bytes + (en->direct ? en->qemu_bytes : 0);

	for (unsigned i = 0; i < en->n_channels; i++)
		bytes += en->channels[i].data_channel ? data_channel_payload_bytes(en->channels[i].data_channel) : 0;
	return bytes;
}

uint64_t engine_channels__total_bytes(const struct engine *en)
{
	uint64_t bytes = engine_channels__ram_stream_bytes(en);

	for (unsigned i = 0; i < en->n_channels + en->n_disks; i++) {
		const struct data_channel *l = migration_channel_at(en, i)->data_channel;

		bytes += l ? data_channel_return_path_bytes(l) : 0;
		bytes += l && i >= en->n_channels ? data_channel_payload_bytes(l) : 0;
	}
	return bytes;
}

uint64_t engine_channels__busy_ns(const struct engine *en)
{
	uint64_t ns = 0;

	for (unsigned i = 0; i < en->n_channels; i++)
		ns += en->channels[i].data_channel ? data_channel_busy_ns(en->channels[i].data_channel) : 0;
	return ns / en->n_channels; /* the channels work in parallel */
}

uint64_t engine_channels__transfer_rate(const struct engine *en)
{
	uint64_t busy = engine_channels__busy_ns(en);

	return busy ? (uint64_t)((double)(engine_channels__ram_stream_bytes(en) - en->closed_bytes) * 1e9 /
				 (double)busy)
		    : 0;
}

uint64_t engine_channels__buffered_bytes(const struct engine *en)
{
	uint64_t bytes = 0;

	for (unsigned i = 0; i < en->n_channels; i++)
		bytes += en->channels[i].data_channel ? data_channel_buffered_bytes(en->channels[i].data_channel) : 0;
	return bytes;
}

Gantry__Compression engine_channels__compression(const struct engine *en)
{
	for (unsigned i = 0; i < en->n_channels; i++)
		if (en->channels[i].data_channel && data_channel_is_compressed(en->channels[i].data_channel))
			return GANTRY__COMPRESSION__COMPRESSION_ZSTD;
	return GANTRY__COMPRESSION__COMPRESSION_OFF;
}

void engine_channels__stream_sha256(const struct engine *en, Gantry__MigrationEnd *ret, uint8_t *digest)
{
	EVP_MD_CTX *md = EVP_MD_CTX_new();

	if (!md || EVP_DigestInit_ex(md, EVP_sha256(), NULL) != 1)
		abort();
	for (unsigned i = 0; i < en->n_channels; i++) {
		const struct stream_sum *sum =
			en->channels[i].data_channel ? data_channel_digest(en->channels[i].data_channel) : NULL;

		if (!sum)
			continue;
		stream_digest_get(sum, digest);
		ret->bytes += sum->bytes;
		ret->chunks += sum->chunks;
		if (EVP_DigestUpdate(md, digest, STREAM_DIGEST_BYTES) != 1)
			abort();
	}
	if (EVP_DigestFinal_ex(md, digest, NULL) != 1)
		abort();
	EVP_MD_CTX_free(md);
	ret->digest = (ProtobufCBinaryData){STREAM_DIGEST_BYTES, digest};
}

/* ---- closing ---- */

void engine_channels__close(struct engine *en)
{
	static const struct rpc_callbacks nobody = {0};

	for (unsigned i = 0; i < en->n_channels + en->n_disks; i++) {
		struct engine_channel *c = migration_channel_at(en, i);

		if (c->conn) {
			rpc_conn_set_callbacks(c->conn, &nobody, NULL);
			rpc_conn_close(c->conn, NULL);
			c->conn = NULL;
		}
		if (c->net_fd >= 0)
			close(c->net_fd);
		c->net_fd = -1;
		if (c->data_channel && i < en->n_channels)
			en->closed_bytes += data_channel_payload_bytes(c->data_channel);
		data_channel_free(c->data_channel);
		c->data_channel = NULL;
		c->open = false;
		OPENSSL_cleanse(c->secret, sizeof(c->secret));
	}
	en->n_ended = en->n_disks = 0;
	engine_stream__close_listener(en);
}

void engine_channels__set_count_for_mode(struct engine *en)
{
	unsigned n = migration_channel_count(en);

	for (unsigned i = n; i < en->n_channels; i++) {
		struct engine_channel *c = &en->channels[i];

		if (c->net_fd >= 0)
			close(c->net_fd);
		*c = (struct engine_channel){.en = en, .net_fd = -1};
	}
	en->n_channels = n;
}

static void on_migration_listener_closed(uv_handle_t *handle)
{
	free(handle);
}

void engine_stream__close_listener(struct engine *en)
{
	if (en->listener)
		uv_close((uv_handle_t *)en->listener, on_migration_listener_closed);
	en->listener = NULL;
	if (en->listen_fd >= 0)
		close(en->listen_fd);
	en->listen_fd = -1;
	if (en->listen_path)
		unlink(en->listen_path);
	free(en->listen_path);
	en->listen_path = NULL;
	en->n_plugged = 0;
}
