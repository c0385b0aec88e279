/* The destination: feeds QEMU with the received data, and reports when it has all of them. */
#include <errno.h>
#include <inttypes.h>
#include <openssl/crypto.h>
#include <string.h>
#include <time.h>

#include "lib/base/cleanup.h"
#include "lib/base/paths.h"
#include "lib/cluster/feature_level.h"
#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "lib/cluster/migration.h"
#include "lib/rpc/address_list.h"
#include "migrate/engine_internal.h"
#include "migrate/pci_bars.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/run_state.h"

/* ---- preparing QEMU ---- */

/* Only a test shows whether this host supports post-copy (userfaultfd). */
enum { STEP_CAPABILITIES, STEP_PARAMETERS, STEP_PLUG, STEP_DISKS, STEP_INCOMING };

static void run_next_incoming_setup_step(struct engine *en);

static void on_incoming_qemu_ready(struct engine *en)
{
	Gantry__MigrationReserved reserved = GANTRY__MIGRATION_RESERVED__INIT;
	struct err err = {0};

	if ((en->n_disks ? engine_disks__connect_nbd(en, &err) : engine_stream__connect_to_qemu(en, &err)) < 0) {
		engine__fail_migration(en, "%s", err.text);
		return;
	}
	engine__set_migration_state(en, ENGINE_COPYING);
	reserved.prepared_ms = uv_now(en->loop) - en->started_ms;
	reserved.post_copy = engine__can_post_copy(en);
	engine__send_to_peer_host(en, GANTRY__MIGRATION_MESSAGE__BODY_RESERVED, &reserved);
	engine__report_migration(en);
	engine_flow_control__begin(en);
}

static void on_incoming_setup_step_reply(struct engine *en, int rc, json_t *ret, const struct err *err)
{
	if (en->state != ENGINE_PREPARING)
		return;
	if (rc < 0 && en->step == STEP_CAPABILITIES && engine__can_post_copy(en)) {
		engine__fail_migration(
			en,
			"post-copy needs userfaultfd: migrate without --post-copy, or use QEMU 8 and Linux 6.1 or "
			"later, or the sysctl vm.unprivileged_userfaultfd=1 (%s)",
			err->text);
		return;
	} else if (rc < 0) {
		engine__fail_migration(en, "%s", err->text);
		return;
	} else if (en->step++ == STEP_INCOMING) {
		on_incoming_qemu_ready(en);
		return;
	}
	run_next_incoming_setup_step(en);
}

static void run_next_incoming_setup_step(struct engine *en)
{
	switch (en->step) {
	case STEP_CAPABILITIES:
		engine__send_qmp(en, "migrate-set-capabilities", engine__migration_capabilities(en),
				 on_incoming_setup_step_reply);
		break;
	case STEP_PARAMETERS:
		engine_channels__set_count_for_mode(en);
		engine__send_qmp(
			en, "migrate-set-parameters",
			json_pack("{s:i}", "multifd-channels", en->way == MODE_MULTIFD ? (int)en->n_channels - 1 : 2),
			on_incoming_setup_step_reply);
		break;
	case STEP_PLUG:
		engine_stream__prepare_qemu_socket(en, on_incoming_setup_step_reply);
		break;
	case STEP_DISKS:
		engine_disks__export_over_nbd(en, on_incoming_setup_step_reply);
		break;
	case STEP_INCOMING:
		engine__send_qmp(en, "migrate-incoming", json_pack("{s:o}", "uri", engine_stream__migration_uri(en)),
				 on_incoming_setup_step_reply);
		break;
	}
}

/* QEMU executes commands in order, so these are done before it begins to load. */
static void map_pci_bars(struct engine *en)
{
	json_t *command;
	size_t i;

	json_array_foreach (en->bar_commands, i, command)
		engine__send_qmp(en, "human-monitor-command", json_pack("{s:O}", "command-line", command), NULL);
}

static void try_prepare_incoming_migration(struct engine *en)
{
	if (en->state != ENGINE_RESERVING || !en->qemu || !engine_channels__are_open(en))
		return;
	engine__set_migration_state(en, ENGINE_PREPARING);
	map_pci_bars(en);
	run_next_incoming_setup_step(en);
}

const Gantry__MigrationChecked *engine_get_source_facts(const struct engine *en)
{
	return en->facts;
}

void engine_on_destination_reserved(struct engine *en, int rc, struct qemu_process *qemu, const struct err *err)
{
	if (en->state != ENGINE_RESERVING)
		return;
	if (rc < 0) {
		engine__fail_migration(en, "%s", err ? err->text : strerror(-rc));
		return;
	}
	en->qemu = qemu;
	try_prepare_incoming_migration(en);
}

/* ---- the end of the stream ---- */

/* Only the decision of the log is missing. */
static void report_migration_ready_to_commit(struct engine *en)
{
	engine__set_migration_state(en, ENGINE_COMPLETE);
	en->complete_ns = uv_hrtime();
	en->report->ready_to_commit = true;
	en->report->post_copy = en->post_copy;
	engine__report_migration(en);
}

static void confirm_migration_if_complete(struct engine *en)
{
	Gantry__MigrationComplete complete = GANTRY__MIGRATION_COMPLETE__INIT;
	Gantry__MigrationEnd come = GANTRY__MIGRATION_END__INIT;
	uint8_t digest[STREAM_DIGEST_BYTES];

	if (en->state != ENGINE_VERIFYING || !en->destination_waits)
		return;
	engine_channels__stream_sha256(en, &come, digest);
	complete.bytes = come.bytes;
	complete.chunks = come.chunks;
	complete.digest = come.digest;
	en->report->complete = true;
	report_migration_ready_to_commit(en);
	engine__send_to_peer_host(en, GANTRY__MIGRATION_MESSAGE__BODY_COMPLETE, &complete);
}

/* QEMU has read the whole device state, and the exports of its disks are closed. */
static void on_device_state_loaded(struct engine *en, int rc, json_t *ret, const struct err *err)
{
	if (en->state > ENGINE_VERIFYING)
		return;
	if (rc < 0) {
		engine__fail_migration(en, "%s", err->text);
	} else if (en->post_copy) {
		report_migration_ready_to_commit(en);
	} else {
		en->destination_waits = true;
		confirm_migration_if_complete(en);
	}
}

static void on_incoming_qemu_status(struct engine *en, int rc, json_t *ret, const struct err *err)
{
	struct run_state state = run_state_from_status(ret);

	if (en->post_copy ? en->state != ENGINE_SWITCHING : en->state > ENGINE_VERIFYING)
		return;
	if (rc < 0) {
		engine__fail_migration(en, "%s", err->text);
		return;
	}
	/* QEMU reports `completed` a moment before the machine has left this state. */
	if (state.rule == RUN_RULE_BUSY) {
		engine__send_qmp(en, "query-status", NULL, on_incoming_qemu_status);
		return;
	}
	/* It takes over the state of a source that did not run. */
	if (state.rule != RUN_RULE_PAUSED) {
		engine__fail_migration(en, "the destination QEMU is '%s' and should be paused", state.name);
		return;
	}
	/* Not earlier: QEMU 7.2 hangs if it gets this command while it reads the device state. */
	if (en->n_disks)
		engine__send_qmp(en, "nbd-server-stop", NULL, on_device_state_loaded);
	else
		on_device_state_loaded(en, 0, NULL, NULL);
}

/* Post-copy: the device state is here, and missing memory is fetched on demand. */
static void query_status_on_post_copy_start(struct engine *en)
{
	if (en->state == ENGINE_SWITCHING && en->post_copy)
		engine__send_qmp(en, "query-status", NULL, on_incoming_qemu_status);
}

static int verify_migration_stream_digest(const struct engine *en, struct err *err)
{
	const Gantry__MigrationEnd *end = en->end;
	Gantry__MigrationEnd come = GANTRY__MIGRATION_END__INIT;
	uint8_t digest[STREAM_DIGEST_BYTES];

	engine_channels__stream_sha256(en, &come, digest);
	if (end->bytes != come.bytes || end->chunks != come.chunks)
		return err_set(err, EBADMSG,
			       "%" PRIu64 " bytes in %" PRIu64 " chunks arrived, %" PRIu64 " in %" PRIu64 " were sent",
			       come.bytes, come.chunks, end->bytes, end->chunks);
	if (end->digest.len != sizeof(digest) || memcmp(end->digest.data, digest, sizeof(digest)) != 0)
		return err_set(err, EBADMSG, "the image that arrived differs from the one that was sent (digest)");
	return 0;
}

/* The message about the end and the last bytes arrive on different connections: either may be first. */
static void on_incoming_stream_ended(struct engine *en)
{
	struct err err;

	if (en->state != ENGINE_SWITCHING || !en->end || en->n_ended < en->n_channels)
		return;
	if (verify_migration_stream_digest(en, &err) < 0) {
		engine__fail_migration(en, "%s", err.text);
		return;
	}
	engine__set_migration_state(en, ENGINE_VERIFYING);
	confirm_migration_if_complete(en);
}

/* ---- the peer ---- */

static void handle_migration_reserve_request(struct engine *en, const Gantry__MigrationReserve *reserve)
{
	if (!reserve->spec || strcmp(reserve->spec->uuid, en->goal->task->domain_uuid) != 0) {
		engine__fail_migration(en, "host '%s' requests capacity for another domain than the task's",
				       en->goal->peer_host);
		return;
	}
	en->full = reserve->full;
	en->allocated = reserve->allocated;
	en->facts = reserve->facts ? pb_clone(reserve->facts) : NULL;
	en->bar_commands = pci_bars_build_hmp_map_commands(reserve);
	engine__set_migration_state(en, ENGINE_RESERVING);
	engine__report_migration(en);
	en->cb.on_reserve(en->data, en);
}

static void handle_migration_source_stats(struct engine *en, const Gantry__MigrationSourceFigures *f)
{
	en->figures.active_ms = f->active_ms;
	en->figures.rounds = f->rounds;
	if (f->way_bytes_per_s)
		en->figures.way_bytes_per_s = f->way_bytes_per_s;
	if (f->prediction && !en->figures.prediction)
		en->figures.prediction = pb_clone(f->prediction);
	if (en->direct)
		en->qemu_bytes = f->transferred_bytes;
}

static void handle_migration_source_message(struct engine *en, const Gantry__MigrationMessage *m)
{
	if (m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_RESERVE && en->state == ENGINE_HANDSHAKE) {
		handle_migration_reserve_request(en, m->reserve);
	} else if (m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_DISKS_COPIED && en->state == ENGINE_COPYING) {
		engine_disks__on_mirrors_ready(en);
	} else if (m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_ROUND &&
		   (en->state == ENGINE_COPYING || en->post_copy)) {
		en->progress.round = en->figures.rounds = m->round->round;
		en->progress.remaining_bytes = m->round->remaining_bytes;
	} else if (m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_GUEST_STATE && en->state == ENGINE_COPYING) {
		if (en->cb.on_guest_state)
			en->cb.on_guest_state(en->data, en, m->guest_state);
	} else if (m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_STOPPED && en->state == ENGINE_COPYING) {
		engine_flow_control__on_guest_paused(en);
		en->figures.rounds = m->stopped->rounds;
		en->stopped_ns = uv_hrtime() - (uint64_t)m->stopped->paused_us * 1000;
		engine__set_migration_state(en, ENGINE_SWITCHING);
		engine__report_migration(en);
		query_status_on_post_copy_start(en);
	} else if (m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_FIGURES) {
		handle_migration_source_stats(en, m->figures);
	} else if (m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_END && en->state == ENGINE_SWITCHING && !en->end) {
		en->figures.last_copy_us = m->end->paused_us;
		en->end = pb_clone(m->end);
		if (m->end->figures)
			handle_migration_source_stats(en, m->end->figures);
		on_incoming_stream_ended(en);
	} else {
		engine__fail_migration(en, "host '%s' sent message %d in the wrong state", en->goal->peer_host,
				       (int)m->body_case);
	}
}

static void on_incoming_migration_message(struct engine *en, const Gantry__MigrationMessage *m)
{
	if (en->state != ENGINE_POST_COPY) {
		handle_migration_source_message(en, m);
	} else if (m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_ROUND ||
		   m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_FIGURES) {
		handle_migration_source_message(en, m);
		if (en->qemu_completed)
			engine_post_copy__on_qemu_completed(en);
	}
}

/* The parts of the downtime: what the source reported of its own part, and what was measured here after that. */
static void record_migration_downtime(struct engine *en, uint64_t now)
{
	Gantry__MigrationFigures *f = &en->figures;
	uint64_t whole = (now - en->stopped_ns) / 1000, complete = (en->complete_ns - en->stopped_ns) / 1000;
	uint64_t activating = en->activating_ns ? (en->activating_ns - en->stopped_ns) / 1000 : complete;

	f->downtime_ms = (whole + 500) / 1000;
	if (f->last_copy_us > complete)
		f->last_copy_us = complete;
	f->verify_us = complete - f->last_copy_us;
	f->commit_us = activating - complete;
	f->activation_us = whole - activating;
}

void engine_record_dest_activation_time(struct engine *en)
{
	en->activating_ns = uv_hrtime();
}

static void on_incoming_qemu_event(struct engine *en, const char *event, json_t *event_data)
{
	const char *status = json_string_value(json_object_get(event_data, "status")) ?: "";

	if (!strcmp(event, "MIGRATION") && !strcmp(status, "completed")) {
		if (en->post_copy) {
			engine_post_copy__on_qemu_completed(en);
			return;
		}
		engine__send_qmp(en, "query-status", NULL, on_incoming_qemu_status);
	} else if (!strcmp(event, "MIGRATION") && !strcmp(status, "postcopy-active")) {
		engine_post_copy__on_start(en);
		query_status_on_post_copy_start(en);
	} else if (!strcmp(event, "MIGRATION") && !strcmp(status, "postcopy-paused") && en->state == ENGINE_POST_COPY) {
		engine__drop_post_copy_connections(en, "QEMU has lost its stream");
	} else if (!strcmp(event, "MIGRATION") && !strcmp(status, "failed")) {
		engine__fail_migration(en, "the destination QEMU could not read the image");
	} else if (!strcmp(event, "RESUME") && !en->report->running &&
		   (en->state == ENGINE_COMPLETE || en->committed)) {
		en->report->running = true;
		en->report->stage = en->progress.stage = GANTRY__MIGRATION_STAGE__STAGE_ACTIVATION;
		record_migration_downtime(en, uv_hrtime());
		en->figures.total_ms = uv_now(en->loop) - en->started_ms;
		engine__report_migration(en);
	}
}

static void commit_or_abort_incoming_migration(struct engine *en, bool commit)
{
	/* The guest runs here, and its memory follows. */
	if (commit && en->post_copy && !en->report->complete) {
		if (en->state == ENGINE_COMPLETE)
			engine_post_copy__on_committed(en);
		return;
	}
	/* The agent is in charge of the guest: resumed on COMMIT, killed on ABORT. */
	engine__record_commit_or_abort(en, commit);
	engine__schedule_migration_end(en, 0, NULL);
}

const struct engine_side engine__destination = {
	.on_message = on_incoming_migration_message,
	.on_event = on_incoming_qemu_event,
	.on_tick = engine_post_copy__tick,
	.on_ended = on_incoming_stream_ended,
	.decide = commit_or_abort_incoming_migration,
};

/* ---- the beginning ---- */

static int check_migration_hello_hosts(const struct engine *en, const struct rpc_conn *conn,
				       const Gantry__MigrationHello *hello, struct err *err)
{
	const Gantry__Task *task = en->goal->task;
	const char *peer = rpc_conn_remote_cert_hostname(conn);

	if (!peer || strcmp(peer, hello->source) || strcmp(peer, en->goal->peer_host))
		return err_set(err, EACCES, "task %" PRIu64 ": host '%s' says it is '%.64s'; the source is '%s'",
			       task->id, peer ? peer : "(unknown)", hello->source, en->goal->peer_host);
	if (strcmp(hello->cluster_uuid, en->cluster_uuid) || strcmp(hello->destination, en->host))
		return err_set(err, EACCES,
			       "task %" PRIu64 ": the hello is for host '%.64s' of another cluster or another host",
			       task->id, hello->destination);
	return 0;
}

static int check_migration_hello(const struct engine *en, const struct rpc_conn *conn,
				 const Gantry__MigrationHello *hello, struct err *err)
{
	const Gantry__Task *task = en->goal->task;
	/* A host of another cluster has no certificate of this one, only the token. */
	int rc = task->remote ? 0 : check_migration_hello_hosts(en, conn, hello, err);

	if (rc < 0)
		return rc;
	if (hello->task_id != migration_attempt_id(task) || hello->generation != task->generation ||
	    strcmp(hello->domain_uuid, task->domain_uuid))
		return err_set(err, ESTALE, "task %" PRIu64 ": the hello is of another task, domain or generation",
			       task->id);
	if (!task->token.len || hello->token.len != task->token.len ||
	    CRYPTO_memcmp(hello->token.data, task->token.data, task->token.len) != 0)
		return err_set(err, EACCES, "task %" PRIu64 ": wrong token", task->id);
	if (!engine_channels__is_valid_id(en, hello->channel))
		return err_set(err, EPROTO, "task %" PRIu64 ": there is no channel %u", task->id, hello->channel);
	return 0;
}

/* A source that has switched to post-copy reports no failure any more, although its guest is paused and the device
 * state may not have arrived. */
static void watch_links_of_source(struct engine *en)
{
	const Gantry__MigrationGoal *g = en->goal;
	_cleanup_free_ char *addresses = address_list_new(g->peer_address, g->peer_links, g->n_peer_links);

	if (!*g->other_address)
		rpc_conn_watch_links(en->conn, addresses, PORT_MIGRATION);
}

int engine_destination_accept_connection(struct engine *en, struct rpc_conn *conn, const Gantry__MigrationHello *hello,
					 struct err *err)
{
	Gantry__MigrationWelcome welcome = GANTRY__MIGRATION_WELCOME__INIT;
	int rc = check_migration_hello(en, conn, hello, err);

	if (rc == 0)
		rpc_conn_set_authenticated(conn);
	if (rc == 0 && hello->channel)
		rc = engine_channels__accept(en, conn, hello->channel, err);
	if (rc == 0 && hello->channel && en->relinking)
		engine_post_copy__resume_if_connected(en);
	else if (rc == 0 && hello->channel)
		try_prepare_incoming_migration(en);
	if (rc < 0 || hello->channel)
		return rc;
	if (hello->again)
		return engine_post_copy__accept_reconnect(en, conn, err);
	if (en->conn || en->state != ENGINE_HANDSHAKE)
		return err_set(err, EALREADY, "task %" PRIu64 ": the channel is open already, or was",
			       en->goal->task->id);
	en->conn = conn;
	en->conn_open = true;
	rpc_conn_set_callbacks(conn, &engine__rpc_callbacks, en);
	watch_links_of_source(en);
	welcome.qemu_version = en->qemu_version;
	welcome.level = feature_level_newest_supported();
	engine__send_to_peer_host(en, GANTRY__MIGRATION_MESSAGE__BODY_WELCOME, &welcome);
	return 0;
}

int engine_destination_new(uv_loop_t *loop, const struct engine_options *o, struct qemu_process *qemu,
			   const struct engine_callbacks *cb, void *data, struct engine **ret, struct err *err)
{
	if (!o->goal->task->token.len)
		return err_set(err, EINVAL, "task %" PRIu64 ": has no token", o->goal->task->id);
	*ret = engine__new_migration(&engine__destination, loop, o, cb, data);
	if (o->follow) {
		(*ret)->qemu = qemu;
		(*ret)->post_copy = true;
		engine_post_copy__on_committed(*ret);
	} else {
		engine_disks__count_disks_to_mirror(*ret);
	}
	return 0;
}
