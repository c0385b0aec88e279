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

#define ASK_MS 250
#define FIGURES_MS 500
#define RELINK_DEADLINE_MS 10000

static void settle(struct engine *en)
{
	en->committed = true;
	engine__move(en, ENGINE_SETTLING);
	engine__settle_later(en, 0, NULL);
}

/* Only the destination's QEMU knows when nothing is missing any more: it has requested each page. The source's figures
 * are in transit then, and are waited for a moment. */
static void complete(struct engine *en)
{
	Gantry__MigrationComplete word = GANTRY__MIGRATION_COMPLETE__INIT;

	en->report->complete = true;
	en->progress.remaining_bytes = 0;
	en->figures.total_ms = uv_now(en->loop) - en->started_ms;
	engine__send(en, GANTRY__MIGRATION_MESSAGE__BODY_COMPLETE, &word);
	engine__report(en);
	settle(en);
}

void engine_post_copy__completed(struct engine *en)
{
	if (!en->qemu_completed)
		en->completed_ms = uv_now(en->loop);
	en->qemu_completed = true;
	if (en->state == ENGINE_FOLLOWING &&
	    (en->figures.active_ms || !en->linked || uv_now(en->loop) - en->completed_ms >= FIGURES_MS))
		complete(en);
}

/* Events may have been missed: an agent that was restarted, or whose QEMU was blocked, asks. */
static void on_asked(struct engine *en, int rc, json_t *ret, const struct err *err)
{
	const char *status = json_string_value(json_object_get(ret, "status"));

	en->asking_progress = false;
	if (rc == 0 && status && !strcmp(status, "completed"))
		engine_post_copy__completed(en);
}

/* ---- broken and replaced connections ---- */

static void relinked(struct engine *en)
{
	en->relinking = false;
	en->linked = true;
	engine__note(en, "the connection to host '%s' is back", en->goal->peer_host);
	engine__report(en);
}

static void on_resumed(struct engine *en, int rc, json_t *ret, const struct err *err)
{
	Gantry__MigrationReserved reserved = GANTRY__MIGRATION_RESERVED__INIT;
	struct err lost = {0};

	if (en->state != ENGINE_FOLLOWING || !en->relinking)
		return;
	if (rc < 0) {
		engine__unlink(en, err->text);
		return;
	}
	if (engine__is_incoming(en)) {
		if (engine_plug__connect(en, &lost) < 0) {
			engine__unlink(en, lost.text);
			return;
		}
		engine__send(en, GANTRY__MIGRATION_MESSAGE__BODY_RESERVED, &reserved);
	}
	relinked(en);
}

static void on_plugged(struct engine *en, int rc, json_t *ret, const struct err *err)
{
	if (en->state != ENGINE_FOLLOWING || !en->relinking)
		return;
	if (rc < 0)
		engine__unlink(en, err->text);
	else
		engine__qmp(en, "migrate", json_pack("{s:o, s:b}", "uri", engine_plug__uri(en), "resume", 1),
			    on_resumed);
}

void engine_post_copy__on_channel(struct engine *en)
{
	if (!engine_channels__are_open(en) || !en->qemu)
		return;
	/* The guest's processor may wait for a page while it holds QEMU's lock: only the out-of-band session answers
	 * then. */
	if (engine__is_incoming(en))
		engine__qmp_oob(en, "migrate-recover", json_pack("{s:o}", "uri", engine_plug__uri(en)), on_resumed);
	else
		engine_plug__prepare(en, on_plugged);
}

int engine_post_copy__accept(struct engine *en, struct rpc_conn *conn, struct err *err)
{
	Gantry__MigrationWelcome welcome = GANTRY__MIGRATION_WELCOME__INIT;

	if (en->state != ENGINE_FOLLOWING || !en->qemu)
		return err_set(err, EAGAIN, "task %" PRIu64 ": not yet committed here", en->goal->task->id);
	/* The source notices first that a connection is dead. */
	engine__unlink(en, "the source has opened a new connection");
	en->conn = conn;
	en->conn_open = en->relinking = true;
	en->relink_ms = uv_now(en->loop) + RELINK_DEADLINE_MS;
	rpc_conn_set_callbacks(conn, &engine__rpc_callbacks, en);
	welcome.qemu_version = en->qemu_version;
	welcome.level = level_supported();
	engine__send(en, GANTRY__MIGRATION_MESSAGE__BODY_WELCOME, &welcome);
	return 0;
}

static void relink(struct engine *en)
{
	struct err err = {0};

	en->relinking = true;
	en->relinks++;
	en->relink_ms = uv_now(en->loop) + RELINK_DEADLINE_MS;
	if (engine__connect(en, &err) < 0)
		engine__unlink(en, err.text);
}

void engine_post_copy__tick(struct engine *en)
{
	if (en->state != ENGINE_FOLLOWING)
		return;
	if (engine__is_incoming(en) && en->qemu && qemu_process_qmp(en->qemu) && !en->asking_progress &&
	    uv_now(en->loop) - en->asked_ms >= ASK_MS) {
		en->asked_ms = uv_now(en->loop);
		en->asking_progress = true;
		engine__qmp(en, "query-migrate", NULL, on_asked);
	}
	if (en->state != ENGINE_FOLLOWING)
		return;
	if (en->linked || en->qemu_completed || uv_now(en->loop) < en->relink_ms)
		return;
	if (en->relinking)
		engine__unlink(en, "it did not answer in time");
	else if (!engine__is_incoming(en) && en->qemu)
		relink(en);
}

/* ---- messages ---- */

void engine_post_copy__on_message(struct engine *en, const Gantry__MigrationMessage *m)
{
	struct err err = {0};

	if (m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_WELCOME && en->relinking) {
		if (engine_channels__connect(en, &err) < 0)
			engine__unlink(en, err.text);
	} else if (m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_RESERVED && en->relinking &&
		   engine_channels__are_open(en)) {
		engine_post_copy__on_channel(en);
	} else if (m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_COMPLETE) {
		settle(en);
	}
}

/* ---- the beginning ---- */

void engine_post_copy__begins(struct engine *en)
{
	en->post_copy = true;
	en->progress.post_copy = true;
	engine_plug__set_ahead(en);
	en->figures.post_copy = true;
}

void engine_post_copy__follow(struct engine *en)
{
	engine__move(en, ENGINE_FOLLOWING);
	en->linked = true;
	/* Lost while waiting for the decision, or never opened because the agent was restarted. */
	if (!en->conn_open || en->error.text[0] || !engine_channels__are_open(en))
		engine__unlink(en, en->error.text[0] ? en->error.text : "it was closed");
	engine__report(en);
	if (en->qemu_completed && engine__is_incoming(en))
		engine_post_copy__completed(en);
	else if (en->qemu_completed)
		engine_converge__completed(en);
}

void engine_serve(struct engine *en)
{
	if (en->state == ENGINE_COMPLETE && en->post_copy)
		engine_post_copy__follow(en);
}
