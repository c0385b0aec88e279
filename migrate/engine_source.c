/* The source: reads QEMU's stream, sends it, and pauses where the other host may take over. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "lib/cluster/feature_level.h"
#include "lib/base/buf.h"
#include "lib/base/clock.h"
#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "migrate/engine_internal.h"
#include "migrate/pci_bars.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/qemu_backup.h"
#include "hypervisor/qemu/qemu_migration.h"

/* ---- QEMU's stream ---- */

static void send_end_of_migration_stream(struct engine *en)
{
	Gantry__MigrationEnd end = GANTRY__MIGRATION_END__INIT;
	Gantry__MigrationSourceFigures figures = GANTRY__MIGRATION_SOURCE_FIGURES__INIT;
	uint8_t digest[STREAM_DIGEST_BYTES];

	figures.transferred_bytes = engine_channels__ram_stream_bytes(en);
	figures.active_ms = uv_now(en->loop) - en->copying_ms;
	figures.rounds = en->figures.rounds;
	figures.way_bytes_per_s = engine_converge__measured_bandwidth(en);
	figures.prediction = en->figures.prediction;
	end.figures = &figures;
	engine_channels__stream_sha256(en, &end, digest);
	if (en->test_damage_end)
		digest[0] ^= 1;
	end.paused_us = en->stopped_ns ? ((en->sent_ns ?: uv_hrtime()) - en->stopped_ns) / 1000 : 0;
	engine__send_to_peer_host(en, GANTRY__MIGRATION_MESSAGE__BODY_END, &end);
	en->progress.remaining_bytes = 0;
	engine_converge__query_final_stats(en);
}

static void on_outgoing_stream_ended(struct engine *en)
{
	if (en->post_copy || !en->qemu_completed || en->n_ended < en->n_channels)
		return;
	if (en->state == ENGINE_HANDING_OVER && !en->sent_ns)
		en->sent_ns = uv_hrtime();
	if (en->state != ENGINE_SWITCHING)
		return;
	/* Only QEMU has counted the bytes, and a short migration can complete before its first reply. */
	if (en->direct && !en->qemu_bytes && en->querying_progress)
		return;
	send_end_of_migration_stream(en);
	engine__set_migration_state(en, ENGINE_VERIFYING);
	engine__report_migration(en);
}

/* ---- preparing QEMU ---- */

/* PAUSE: only for a migration that is not live. */
enum { STEP_STATUS, STEP_PAUSE, STEP_BITMAPS, STEP_CAPABILITIES, STEP_PARAMETERS, STEP_PLUG, STEP_MIGRATE };

static void run_next_outgoing_setup_step(struct engine *en);

/* During post-copy QEMU can receive the dirty bitmaps of only one disk; otherwise the guest is lost. So those of
 * several stay behind, and the next backup reads everything. */
static void plan_bitmaps(struct engine *en, json_t *nodes)
{
	en->leaves_bitmaps = engine__can_post_copy(en) && qemu_backup_count_nodes_with_bitmaps(nodes) > 1;
	en->bitmap_bits = en->leaves_bitmaps ? 0 : qemu_backup_total_bitmap_bits(nodes);
}

static void on_outgoing_setup_step_reply(struct engine *en, int rc, json_t *ret, const struct err *err)
{
	if (en->state != ENGINE_PREPARING)
		return;
	if (rc < 0) {
		engine__fail_migration(en, "%s", err->text);
		return;
	}
	if (en->step == STEP_STATUS) {
		if (!engine__record_run_state(en, ret))
			return;
		en->step += !en->goal->task->options->offline;
	}
	if (en->step == STEP_BITMAPS)
		plan_bitmaps(en, ret);
	if (en->step++ == STEP_MIGRATE) {
		engine__set_migration_state(en, ENGINE_COPYING);
		en->copying_ms = uv_now(en->loop);
		engine__report_migration(en);
		return;
	}
	run_next_outgoing_setup_step(en);
}

static void run_next_outgoing_setup_step(struct engine *en)
{
	switch (en->step) {
	case STEP_STATUS:
		engine__send_qmp(en, "query-status", NULL, on_outgoing_setup_step_reply);
		break;
	case STEP_PAUSE:
		engine__send_qmp(en, "stop", NULL, on_outgoing_setup_step_reply);
		break;
	case STEP_BITMAPS:
		engine__send_qmp(en, "query-named-block-nodes", json_pack("{s:b}", "flat", 1),
				 on_outgoing_setup_step_reply);
		break;
	case STEP_CAPABILITIES:
		engine__send_qmp(en, "migrate-set-capabilities", engine__migration_capabilities(en),
				 on_outgoing_setup_step_reply);
		break;
	case STEP_PARAMETERS:
		engine__send_qmp(en, "migrate-set-parameters", engine_converge__init_get_qmp_params(en),
				 on_outgoing_setup_step_reply);
		break;
	case STEP_PLUG:
		en->qemu_touched = true;
		engine_stream__prepare_qemu_socket(en, on_outgoing_setup_step_reply);
		break;
	case STEP_MIGRATE:
		engine__send_qmp(en, "migrate", json_pack("{s:o}", "uri", engine_stream__migration_uri(en)),
				 on_outgoing_setup_step_reply);
		break;
	}
}

/* ---- the peer ---- */

/* A device that cannot be migrated: known before the destination has copied anything, and reported with QEMU's text. */
static void on_migration_blockers(struct engine *en, int rc, json_t *ret, const struct err *err)
{
	const char *reason =
		rc == 0 ? json_string_value(json_array_get(json_object_get(ret, "blocked-reasons"), 0)) : NULL;

	if (reason && en->state < ENGINE_COPYING)
		engine__fail_migration(en, "QEMU cannot migrate it as it is: %.400s", reason);
}

static void on_outgoing_migration_open(struct engine *en)
{
	engine__send_migration_hello(en, en->conn, 0);
	if (en->state == ENGINE_HANDSHAKE)
		engine__send_qmp(en, "query-migrate", NULL, on_migration_blockers);
}

static void on_migration_query_pci(struct engine *en, int rc, json_t *ret, const struct err *err)
{
	Gantry__MigrationReserve *reserve;
	Gantry__DomainSpec spec = *en->goal->spec;

	if (en->state != ENGINE_RESERVING)
		return;
	reserve = PB_NEW(Gantry__MigrationReserve, gantry__migration_reserve__init);
	spec.tpm_key.len = 0; /* the destination may be in another cluster */
	reserve->spec = pb_clone(&spec);
	reserve->full = en->full;
	reserve->allocated = en->allocated;
	reserve->facts = en->facts ? pb_clone(en->facts) : NULL;
	pci_bars_parse_query_pci(rc == 0 ? ret : NULL, reserve);
	engine__send_to_peer_host(en, GANTRY__MIGRATION_MESSAGE__BODY_RESERVE, reserve);
	gantry__migration_reserve__free_unpacked(reserve, NULL);
}

static void request_destination_reservation(struct engine *en)
{
	struct err err = {0};

	engine__set_migration_state(en, ENGINE_RESERVING);
	if (en->way != MODE_SHARED_MEMORY && engine_channels__connect(en, &err) < 0) {
		engine__fail_connection(en, "no data channel to", err.text);
		return;
	}
	engine__report_migration(en);
	engine__send_qmp(en, "query-pci", NULL, on_migration_query_pci);
}

static void on_outgoing_migration_message(struct engine *en, const Gantry__MigrationMessage *m)
{
	Gantry__MigrationEnd sent = GANTRY__MIGRATION_END__INIT;
	uint8_t digest[STREAM_DIGEST_BYTES];

	if (m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_AHEAD) { /* the last one may arrive in any state */
		engine_flow_control__on_window_update(en, m->ahead);
	} else if (en->state == ENGINE_POST_COPY) {
		engine_post_copy__on_message(en, m);
	} else if (m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_WELCOME && en->state == ENGINE_HANDSHAKE) {
		request_destination_reservation(en);
	} else if (m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_RESERVED && en->state == ENGINE_RESERVING) {
		/* A destination of release 1.0 prepares for post-copy unasked, or not at all without userfaultfd. */
		en->peer_expects_post_copy = m->reserved->post_copy;
		if (engine__can_post_copy(en) && !m->reserved->post_copy)
			en->way = MODE_PRE_COPY;
		engine_channels__set_count_for_mode(en);
		if (en->n_disks) {
			engine__set_migration_state(en, ENGINE_MIRRORING);
			engine_disks__begin_mirrors(en);
		} else {
			engine__set_migration_state(en, ENGINE_PREPARING);
			run_next_outgoing_setup_step(en);
		}
	} else if (m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_COMPLETE && en->state == ENGINE_VERIFYING) {
		engine_channels__stream_sha256(en, &sent, digest);
		if (m->complete->digest.len != sizeof(digest) ||
		    memcmp(m->complete->digest.data, digest, sizeof(digest)) != 0) {
			engine__fail_migration(en, "host '%s' confirmed another image than the one that was sent",
					       en->goal->peer_host);
			return;
		}
		en->figures.total_ms = uv_now(en->loop) - en->started_ms;
		engine__set_migration_state(en, ENGINE_COMPLETE);
		engine__report_migration(en);
	} else {
		engine__fail_migration(en, "host '%s' sent message %d in the wrong state", en->goal->peer_host,
				       (int)m->body_case);
	}
}

/* ---- switchover ---- */

/* Asks how much was sent, because the destination may run before the last figures are here. Not earlier: QEMU reads its
 * commands byte by byte, and would continue later. */
static void on_migrate_continue_reply(struct engine *en, int rc, json_t *ret, const struct err *err)
{
	if (rc < 0)
		engine__fail_migration(en, "%s", err->text);
	else if (en->state < ENGINE_FAILED)
		engine_converge__poll_progress(en);
}

/* QEMU sends the rest while the leases are handed over: neither waits for the other, and the copy is complete when both
 * are done. */
static void begin_migration_switchover(struct engine *en)
{
	if (!en->stopped_ns) /* the guest may have been paused before the migration */
		en->stopped_ns = uv_hrtime();
	en->leases_gone = true;
	engine__set_migration_state(en, ENGINE_HANDING_OVER);
	engine__send_qmp(en, "migrate-continue", qemu_migration_continue_args("pre-switchover"),
			 on_migrate_continue_reply);
	en->cb.on_hand_over(en->data, en);
	engine__report_migration(en);
}

static void continue_after_disk_mirrors(struct engine *en)
{
	if (!engine_disks__advance_mirrors(en))
		return;
	if (en->disks_end) {
		begin_migration_switchover(en);
		return;
	}
	engine__set_migration_state(en, ENGINE_PREPARING);
	run_next_outgoing_setup_step(en);
}

/* Post-copy: the device state is being sent, and the destination can run as soon as the log says so. */
static void on_post_copy_started(struct engine *en)
{
	engine_post_copy__on_start(en);
	if (en->state != ENGINE_SWITCHING)
		return;
	engine__set_migration_state(en, ENGINE_COMPLETE);
	engine__report_migration(en);
}

void engine_send_guest_state(struct engine *en, const Gantry__MigrationGuestState *state)
{
	if (en->state == ENGINE_HANDING_OVER)
		engine__send_to_peer_host(en, GANTRY__MIGRATION_MESSAGE__BODY_GUEST_STATE, (void *)state);
}

void engine_on_disk_leases_handed_over(struct engine *en, int rc, const struct err *err)
{
	Gantry__MigrationStopped stopped = GANTRY__MIGRATION_STOPPED__INIT;

	if (en->state != ENGINE_HANDING_OVER)
		return;
	if (rc < 0) {
		engine__fail_migration(en, "the leases could not be handed over: %s", err ? err->text : strerror(-rc));
		return;
	}
	stopped.stopped_at_ms = clock_wall_ms();
	stopped.rounds = en->figures.rounds;
	stopped.paused_us = (uint32_t)((uv_hrtime() - en->stopped_ns) / 1000);
	engine__send_to_peer_host(en, GANTRY__MIGRATION_MESSAGE__BODY_STOPPED, &stopped);
	engine__set_migration_state(en, ENGINE_SWITCHING);
	engine__report_migration(en);
	if (en->post_copy)
		on_post_copy_started(en);
	else
		on_outgoing_stream_ended(en);
}

/* ---- events and progress ---- */

/* An error on the return path has no description in QEMU 7.2, and only a number in 10. */
static bool is_destination_error(const char *desc)
{
	return !desc || strstr(desc, "Sibling indicated error") || strstr(desc, " socket: ");
}

static void on_migration_failure_details(struct engine *en, int rc, json_t *ret, const struct err *err)
{
	const char *desc = rc < 0 ? err->text : json_string_value(json_object_get(ret, "error-desc"));
	struct err why;

	err_set(&why, EIO, "QEMU's migration failed on host '%s': %s", en->host, desc ?: "no reason given");
	/* In post-copy the source could become complete while it waits. */
	if (is_destination_error(desc) && !en->post_copy)
		engine__fail_unless_peer_does(en, &why);
	else
		engine__fail_migration(en, "%s", why.text);
}

static void on_outgoing_qemu_event(struct engine *en, const char *event, json_t *event_data)
{
	const char *status = json_string_value(json_object_get(event_data, "status")) ?: "";
	const char *action = json_string_value(json_object_get(event_data, "action")) ?: "";
	bool alive = en->state >= ENGINE_COPYING && en->state < ENGINE_COMPLETE;

	continue_after_disk_mirrors(en);
	if (!strcmp(event, "BLOCK_IO_ERROR") && !strcmp(action, "stop") && en->state <= ENGINE_COPYING)
		engine__fail_for_storage_error(en);
	if (!strcmp(event, "STOP") && en->state <= ENGINE_HANDING_OVER) {
		en->stopped_ns = uv_hrtime();
		engine_converge__on_guest_paused(en);
	}
	if (!strcmp(event, "MIGRATION_PASS") && en->state == ENGINE_COPYING)
		engine_converge__on_precopy_round(en);
	/* From the hand-over on only a decision may resume this guest: if QEMU resumes it, it is paused again. */
	if (!strcmp(event, "RESUME") && en->leases_gone && (en->state <= ENGINE_FAILED || en->committed))
		engine__send_qmp(en, "stop", NULL, NULL);
	if (strcmp(event, "MIGRATION") != 0)
		return;
	if (!strcmp(status, "pre-switchover") && en->state <= ENGINE_COPYING) {
		if (en->state == ENGINE_PREPARING) /* the answer to `migrate` is still missing */
			engine__set_migration_state(en, ENGINE_COPYING);
		if (en->n_disks)
			engine_disks__end_mirrors(en);
		else
			begin_migration_switchover(en);
	} else if (!strcmp(status, "completed")) {
		if (en->post_copy) {
			engine_converge__on_qemu_completed(en);
			return;
		}
		en->qemu_completed = true;
		on_outgoing_stream_ended(en);
	} else if (!strcmp(status, "postcopy-active") &&
		   (en->state == ENGINE_HANDING_OVER || en->state == ENGINE_SWITCHING)) {
		on_post_copy_started(en);
	} else if (!strcmp(status, "postcopy-paused") && en->state == ENGINE_POST_COPY) {
		engine__drop_post_copy_connections(en, "QEMU has lost its stream");
	} else if ((!strcmp(status, "failed") || !strcmp(status, "cancelled")) && alive) {
		engine__send_qmp(en, "query-migrate", NULL, on_migration_failure_details);
	}
}

/* ---- the end ---- */

static void on_source_rollback_done(void *data, int rc, const struct err *err)
{
	struct engine *en = data;

	en->rescue = NULL;
	engine__schedule_migration_end(en, rc, err);
}

bool engine_source_needs_rollback(const struct engine *en)
{
	return en->qemu && en->qemu_touched;
}

static void commit_or_abort_outgoing_migration(struct engine *en, bool commit)
{
	struct err err = {0};

	/* COMMIT: QEMU has a copy of our end, so that closing ours changes nothing for it until the agent kills it. */
	engine__record_commit_or_abort(en, commit);
	if (!en->committed && engine_source_needs_rollback(en)) {
		struct rollback_facts facts = {
			.keep_paused = en->was_paused, .continued = en->leases_gone, .post_copy = en->post_copy};

		en->rescue =
			source_recovery_roll_back_migration(en->loop, en->qemu, facts, on_source_rollback_done, en);
		return;
	}
	if (!en->committed && !en->qemu)
		err_set(&err, ESRCH, "QEMU of the source has ended");
	engine__schedule_migration_end(en, err.text[0] ? -ESRCH : 0, &err);
}

int engine_roll_back_migration_source(uv_loop_t *loop, struct qemu_process *qemu, bool keep_paused,
				      void (*cb)(void *data, int rc, const struct err *err), void *data,
				      struct err *err)
{
	if (!qemu_process_alive(qemu))
		return err_set(err, ESRCH, "QEMU of the source has ended");
	source_recovery_roll_back_migration(loop, qemu, (struct rollback_facts){.keep_paused = keep_paused}, cb, data);
	return 0;
}

static void on_outgoing_migration_tick(struct engine *en)
{
	engine_post_copy__tick(en);
	engine_channels__reopen_dropped(en);
	engine_disks__poll_mirrors(en);
	continue_after_disk_mirrors(en);
	engine_converge__tick(en);
}

const struct engine_side engine__source = {
	.on_open = on_outgoing_migration_open,
	.on_message = on_outgoing_migration_message,
	.on_event = on_outgoing_qemu_event,
	.on_tick = on_outgoing_migration_tick,
	.on_ended = on_outgoing_stream_ended,
	.decide = commit_or_abort_outgoing_migration,
};

int engine_source_start_migration(uv_loop_t *loop, const struct engine_options *o, struct qemu_process *qemu,
				  const struct engine_callbacks *cb, void *data, struct engine **ret, struct err *err)
{
	struct engine *en;
	int rc;

	if (!qemu_process_qmp(qemu))
		return err_set(err, ENOTCONN, "domain '%s': QEMU does not answer", o->goal->spec->name);
	en = engine__new_migration(&engine__source, loop, o, cb, data);
	en->qemu = qemu;
	if (o->follow) {
		en->post_copy = en->leases_gone = true;
		engine_post_copy__on_committed(en);
		*ret = en;
		return 0;
	}
	engine_disks__count_disks_to_mirror(en);
	rc = engine__connect_to_destination(en, err);
	if (rc < 0) {
		engine_free_migration(en);
		return rc;
	}
	*ret = en;
	return 0;
}
