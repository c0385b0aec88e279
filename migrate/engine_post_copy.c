/* After a COMMIT in post-copy: the guest runs on the destination, its memory follows, and nothing can be undone. A
 * broken connection is replaced, for as long as it takes: QEMU pauses both ends (`postcopy-paused`), the guest is
 * blocked where it needs a missing page, and continues when that arrives.
 *
 *   source:      connect, hello(again) -> WELCOME -> data channels -> RESERVED -> migrate resume=true
 *   destination: hello(again) -> WELCOME; data channels are open -> migrate-recover, out of band -> RESERVED */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "lib/cluster/feature_level.h"
#include "migrate/engine_internal.h"
#include "lib/pb/pb.h"

#define QUERY_MS 250
#define FINAL_STATS_WAIT_MS 500
#define RECONNECT_DEADLINE_MS 10000

static void finalize_post_copy_migration(struct engine *en)
{
	en->committed = true;
	engine__set_migration_state(en, ENGINE_SETTLING);
	engine__schedule_migration_end(en, 0, NULL);
}

/* Only the destination's QEMU knows when nothing is missing any more: it has requested each page. The source's figures
 * are in transit then, and are waited for a moment. */
static void complete_post_copy(struct engine *en)
{
	Gantry__MigrationComplete notice = GANTRY__MIGRATION_COMPLETE__INIT;

	en->report->complete = true;
	en->progress.remaining_bytes = 0;
	en->figures.total_ms = uv_now(en->loop) - en->started_ms;
	engine__send_to_peer_host(en, GANTRY__MIGRATION_MESSAGE__BODY_COMPLETE, &notice);
	engine__report_migration(en);
	finalize_post_copy_migration(en);
}

void engine_post_copy__on_qemu_completed(struct engine *en)
{
	if (!en->qemu_completed)
		en->completed_ms = uv_now(en->loop);
	en->qemu_completed = true;
	if (en->state == ENGINE_POST_COPY &&
	    (en->figures.active_ms || !en->linked || uv_now(en->loop) - en->completed_ms >= FINAL_STATS_WAIT_MS))
		complete_post_copy(en);
}

/* Events may have been missed: an agent that was restarted, or whose QEMU was blocked, asks. */
static void on_post_copy_status(struct engine *en, int rc, json_t *ret, const struct err *err)
{
	const char *status = json_string_value(json_object_get(ret, "status"));

	en->querying_progress = false;
	if (rc == 0 && status && !strcmp(status, "completed"))
		engine_post_copy__on_qemu_completed(en);
}

/* ---- broken and replaced connections ---- */

static void on_post_copy_reconnected(struct engine *en)
{
	en->relinking = false;
	en->linked = true;
	engine__set_progress_message(en, "the connection to host '%s' is back", en->goal->peer_host);
	engine__report_migration(en);
}

static void on_post_copy_resumed(struct engine *en, int rc, json_t *ret, const struct err *err)
{
	Gantry__MigrationReserved reserved = GANTRY__MIGRATION_RESERVED__INIT;
	struct err lost = {0};

	if (en->state != ENGINE_POST_COPY || !en->relinking)
		return;
	if (rc < 0) {
		engine__drop_post_copy_connections(en, err->text);
		return;
	}
	if (engine__is_incoming_migration(en)) {
		if (engine_stream__connect_to_qemu(en, &lost) < 0) {
			engine__drop_post_copy_connections(en, lost.text);
			return;
		}
		engine__send_to_peer_host(en, GANTRY__MIGRATION_MESSAGE__BODY_RESERVED, &reserved);
	}
	on_post_copy_reconnected(en);
}

static void on_post_copy_recovery_stream_ready(struct engine *en, int rc, json_t *ret, const struct err *err)
{
	if (en->state != ENGINE_POST_COPY || !en->relinking)
		return;
	if (rc < 0)
		engine__drop_post_copy_connections(en, err->text);
	else
		engine__send_qmp(en, "migrate",
				 json_pack("{s:o, s:b}", "uri", engine_stream__migration_uri(en), "resume", 1),
				 on_post_copy_resumed);
}

void engine_post_copy__resume_if_connected(struct engine *en)
{
	if (!engine_channels__are_open(en) || !en->qemu)
		return;
	/* The guest's processor may wait for a page while it holds QEMU's lock: only the out-of-band session answers
	 * then. */
	if (engine__is_incoming_migration(en))
		engine__send_qmp_oob(en, "migrate-recover", json_pack("{s:o}", "uri", engine_stream__migration_uri(en)),
				     on_post_copy_resumed);
	else
		engine_stream__prepare_qemu_socket(en, on_post_copy_recovery_stream_ready);
}

int engine_post_copy__accept_reconnect(struct engine *en, struct rpc_conn *conn, struct err *err)
{
	Gantry__MigrationWelcome welcome = GANTRY__MIGRATION_WELCOME__INIT;

	if (en->state != ENGINE_POST_COPY || !en->qemu)
		return err_set(err, EAGAIN, "task %" PRIu64 ": not yet committed here", en->goal->task->id);
	/* The source notices first that a connection is dead. */
	engine__drop_post_copy_connections(en, "the source has opened a new connection");
	en->conn = conn;
	en->conn_open = en->relinking = true;
	en->relink_ms = uv_now(en->loop) + RECONNECT_DEADLINE_MS;
	rpc_conn_set_callbacks(conn, &engine__rpc_callbacks, en);
	welcome.qemu_version = en->qemu_version;
	welcome.level = feature_level_newest_supported();
	engine__send_to_peer_host(en, GANTRY__MIGRATION_MESSAGE__BODY_WELCOME, &welcome);
	return 0;
}

static void reconnect_post_copy_peer(struct engine *en)
{
	struct err err = {0};

	en->relinking = true;
	en->relinks++;
	en->relink_ms = uv_now(en->loop) + RECONNECT_DEADLINE_MS;
	if (engine__connect_to_destination(en, &err) < 0)
		engine__drop_post_copy_connections(en, err.text);
}

void engine_post_copy__tick(struct engine *en)
{
	if (en->state != ENGINE_POST_COPY)
		return;
	if (engine__is_incoming_migration(en) && en->qemu && qemu_process_qmp(en->qemu) && !en->querying_progress &&
	    uv_now(en->loop) - en->requested_ms >= QUERY_MS) {
		en->requested_ms = uv_now(en->loop);
		en->querying_progress = true;
		engine__send_qmp(en, "query-migrate", NULL, on_post_copy_status);
	}
	if (en->state != ENGINE_POST_COPY)
		return;
	if (en->linked || en->qemu_completed || uv_now(en->loop) < en->relink_ms)
		return;
	if (en->relinking)
		engine__drop_post_copy_connections(en, "it did not answer in time");
	else if (!engine__is_incoming_migration(en) && en->qemu)
		reconnect_post_copy_peer(en);
}

/* ---- messages ---- */

void engine_post_copy__on_message(struct engine *en, const Gantry__MigrationMessage *m)
{
	struct err err = {0};

	if (m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_WELCOME && en->relinking) {
		if (engine_channels__connect(en, &err) < 0)
			engine__drop_post_copy_connections(en, err.text);
	} else if (m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_RESERVED && en->relinking &&
		   engine_channels__are_open(en)) {
		engine_post_copy__resume_if_connected(en);
	} else if (m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_COMPLETE) {
		finalize_post_copy_migration(en);
	}
}

/* ---- the beginning ---- */

void engine_post_copy__on_start(struct engine *en)
{
	en->post_copy = true;
	en->progress.post_copy = true;
	engine_stream__set_socket_buffers(en);
	en->figures.post_copy = true;
}

void engine_post_copy__on_committed(struct engine *en)
{
	engine__set_migration_state(en, ENGINE_POST_COPY);
	en->linked = true;
	/* Lost while waiting for the decision, or never opened because the agent was restarted. */
	if (!en->conn_open || en->error.text[0] || !engine_channels__are_open(en))
		engine__drop_post_copy_connections(en, en->error.text[0] ? en->error.text : "it was closed");
	engine__report_migration(en);
	if (en->qemu_completed && engine__is_incoming_migration(en))
		engine_post_copy__on_qemu_completed(en);
	else if (en->qemu_completed)
		engine_converge__on_qemu_completed(en);
}

void engine_serve_post_copy_pages(struct engine *en)
{
	if (en->state == ENGINE_COMPLETE && en->post_copy)
		engine_post_copy__on_committed(en);
}
