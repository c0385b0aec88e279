#include "agent/daemon/migration/migration_host.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "agent/core/migration_rule.h"
#include "agent/daemon/domain/domain_event.h"
#include "agent/daemon/domain/domain_firewall.h"
#include "agent/daemon/domain/domain_launch.h"
#include "agent/daemon/domain/domain_ports.h"
#include "agent/daemon/domain/domain_shares.h"
#include "agent/daemon/domain/domain_run.h"
#include "agent/daemon/domain/host_probe.h"
#include "agent/daemon/domain/job_slot.h"
#include "agent/daemon/migration/dirty_rate.h"
#include "agent/daemon/migration/migration_precheck.h"
#include "lib/cluster/guest/run_record.h"
#include "lib/cluster/guest/tcg_quirks.h"
#include "lib/base/buf.h"
#include "lib/base/log.h"
#include "lib/cluster/migration.h"
#include "migrate/engine.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/qemu_args.h"

#define JOB_SLOT_MS 30000   /* how long to wait for another job of the domain */
#define OLDER_QEMU_MS 30000 /* how long to wait for an older QEMU of the same domain that is ending */

struct migration {
	struct migration *next;
	struct host *host;
	uint64_t attempt_id;
	bool incoming;
	Gantry__MigrationGoal *goal; /* the newest task seen */
	char *uuid;
	struct engine *engine;		 /* NULL: not created yet, or already freed */
	struct tls_context *peer_tls;	 /* source: trusts the destination's cluster; NULL: that is this one */
	Gantry__MigrationReport *report; /* the engine's last report, completed by the agent */
	bool tried;			 /* the engine was created, or that has failed: there is never a second one */
	bool reserve_wanted, hand_over_wanted, shares_flushed;
	struct migration_precheck precheck;
	uint64_t reserve_ms;		/* the engine has requested capacity for the guest */
	bool decided, settled;		/* engine_commit_or_abort_migration() was called; on_settled was called */
	bool guest_ended;		/* it has powered off, rebooted or panicked, and its QEMU has exited */
	bool aborting;			/* the domain waits for on_settled */
	uint64_t waits_ms;		/* since when it waits for the job slot */
	uint64_t checked_ms, silent_ms; /* the QEMU was found by this agent, and QMP has not answered yet */
	int settle_rc;
	struct err settle_err;
};

static struct migration *find_migration(const struct host *h, uint64_t attempt_id)
{
	for (struct migration *m = h->migrations; m; m = m->next)
		if (m->attempt_id == attempt_id)
			return m;
	return NULL;
}

static struct migration *migration_of_domain(const struct domain *d)
{
	for (struct migration *m = d->host->migrations; m; m = m->next)
		if (strcmp(m->uuid, d->uuid) == 0 && m->attempt_id == d->life.run.task_id)
			return m;
	return NULL;
}

static struct domain *domain_of_migration(const struct migration *m)
{
	struct domain *d = host_find_domain(m->host, m->uuid);

	return d && d->life.run.task_id == m->attempt_id ? d : NULL;
}

static void fail_migration(struct migration *m, const char *reason)
{
	if (!m->report->failed) {
		m->report->failed = true;
		pb_set_string(&m->report->reason, reason);
		log_error("task %" PRIu64 ": %s", m->goal->task->id, reason);
	}
	host_schedule_reconcile(m->host);
}

/* ---- callbacks of the engine: they only record what happened; the pass acts on it ---- */

static int record_migration_transfer_done(struct domain *d, bool post_copy, struct err *err)
{
	if (!d || d->life.actual == ACTUAL_STOPPING || d->life.actual == ACTUAL_ENDED ||
	    d->life.actual == ACTUAL_ABSENT)
		return err_set(err, ESRCH, "the destination QEMU has ended");
	return domain_handle_event(d, (struct life_event){.kind = LIFE_INCOMING_COMPLETE, .post_copy = post_copy}, err);
}

static void on_migration_engine_report(void *data, struct engine *en, const Gantry__MigrationReport *report)
{
	struct migration *m = data;
	struct domain *d = domain_of_migration(m);
	bool running = m->report->running, failed = m->report->failed;
	Gantry__MigrationReport *copy = pb_clone(report);
	struct err err;

	if (failed && !copy->failed) {
		copy->failed = true;
		pb_set_string(&copy->reason, m->report->reason);
	}
	copy->running |= running;
	/* The record comes before the report: after the report COMMIT may be applied at any time, also while this agent
	 * restarts. */
	if (copy->ready_to_commit && record_migration_transfer_done(d, copy->post_copy, &err) < 0) {
		copy->ready_to_commit = false;
		copy->failed = true;
		pb_set_string(&copy->reason, err.text);
	}
	if (copy->failed && !failed)
		log_error("task %" PRIu64 ": %s", m->goal->task->id, copy->reason);
	gantry__migration_report__free_unpacked(m->report, NULL);
	m->report = copy;
	host_schedule_reconcile(m->host);
}

static void on_disk_lease_handover_due(void *data, struct engine *en)
{
	struct migration *m = data;

	m->hand_over_wanted = true;
	host_schedule_reconcile(m->host);
}

static void on_migration_reserve_request(void *data, struct engine *en)
{
	struct migration *m = data;

	m->reserve_wanted = true;
	m->reserve_ms = host_now_ms(m->host);
	host_schedule_reconcile(m->host);
}

static void on_migration_engine_finished(void *data, struct engine *en, int rc, const struct err *err)
{
	struct migration *m = data;

	m->settled = true;
	m->settle_rc = rc;
	if (rc < 0 && err)
		m->settle_err = *err;
	host_schedule_reconcile(m->host);
}

/* Acts at once, so that the state is known before the guest is recorded as complete, and continues. */
static void on_guest_state_received(void *data, struct engine *en, const Gantry__MigrationGuestState *state)
{
	struct domain *d = domain_of_migration(data);
	char **taps;

	if (!d || !d->spec)
		return;
	d->reboot_requested = state->reboot_requested;
	if (!state->connections)
		return;
	taps = domain_tap_names(d);
	domain_firewall_import_conntrack(d, taps, state->connections);
	strv_free(taps);
}

static const struct engine_callbacks engine_callbacks = {
	.on_report = on_migration_engine_report,
	.on_hand_over = on_disk_lease_handover_due,
	.on_reserve = on_migration_reserve_request,
	.on_guest_state = on_guest_state_received,
	.on_settled = on_migration_engine_finished,
};

/* ---- engines ---- */

static struct engine_options build_migration_engine_options(const struct migration *m)
{
	const struct accel_info *here = &m->host->accel;
	const Gantry__RunRecord *run = m->goal->run;
	const char *source_version = run ? run->qemu_version : here->qemu_version_text;

	return (struct engine_options){
		.slow_start =
			tcg_needs_unaligned_ram(run ? run->accel : here->accel, qemu_release(source_version) / 100),
		.goal = m->goal,
		.cluster_uuid = m->host->goals->cluster_uuid,
		.host = m->host->conf.name,
		.qemu_version_text = m->goal->incoming ? here->qemu_version_text : source_version,
		.tls = m->peer_tls ?: m->host->tls,
	};
}

/* Returns 0 if the source can begin, -EAGAIN if it has to wait, or another error with err. It does not wait for ever: a
 * migration has a place in the cluster's queue, and reserves memory. */
static int check_migration_source_can_start(struct migration *m, struct domain *d, struct err *err)
{
	enum job_kind blocker;

	if (!d || d->life.actual == ACTUAL_STARTING)
		return -EAGAIN;
	/* An older migration was aborted, and is being undone. */
	if (domain_job_is_active(d, JOB_MIGRATION) && d->life.run.task_id != m->attempt_id && domain_is_alive(d))
		return -EAGAIN;
	if (d->life.actual == ACTUAL_OUTGOING || d->life.actual == ACTUAL_OUTGOING_HELD)
		return err_set(err, EINTR, "the agent of the source was restarted during the migration");
	if ((d->life.actual != ACTUAL_RUNNING && d->life.actual != ACTUAL_PAUSED && d->life.actual != ACTUAL_SAVING) ||
	    d->life.generation != m->goal->source_generation)
		return err_set(err, ESRCH, "the domain is not running on the source");
	blocker = domain_job_find_blocker(d, JOB_MIGRATION);
	if (blocker != JOB_NONE) {
		m->waits_ms = m->waits_ms ?: host_now_ms(m->host);
		if (host_now_ms(m->host) - m->waits_ms < JOB_SLOT_MS)
			return -EAGAIN;
		return err_set(err, EBUSY, "an earlier %s has not ended within %d s: check the domain's storage",
			       job_kind_name(blocker), JOB_SLOT_MS / 1000);
	}
	/* Without a QMP session the engine fails at once. */
	if (!domain_life_is_ready_for_job(&d->life, JOB_MIGRATION, true, false))
		return -EAGAIN;
	return d->life.run.memory_sent ? err_set(err, EBUSY, DOMAIN_MEMORY_SENT) : 0;
}

static void start_outgoing_migration(struct migration *m)
{
	struct domain *d = host_find_domain(m->host, m->uuid);
	struct engine_options options;
	const Gantry__MigrationChecked *facts = NULL;
	Gantry__MigrationPrediction *prediction;
	struct err err;
	int rc = check_migration_source_can_start(m, d, &err);

	if (rc == 0)
		rc = migration_precheck_collect(&m->precheck, m->host, m->goal, &facts, &err);
	if (rc == -EAGAIN)
		return;
	m->tried = true;
	if (rc == 0 && m->goal->task->remote)
		rc = tls_context_for_peer_cluster(m->goal->peer_fingerprint, &m->peer_tls, &err);
	if (rc < 0) {
		fail_migration(m, err.text);
		return;
	}
	options = build_migration_engine_options(m);
	options.facts = facts;
	options.full = guest_memory_is_mostly_resident(d);
	options.allocated = guest_memory_is_all_resident(d);
	rc = domain_handle_event(d, (struct life_event){.kind = LIFE_OUTGOING_BEGINS, .task_id = m->attempt_id}, &err);
	options.prediction = prediction = dirty_rate_predict_migration(
		d, m->goal->known_bandwidth_bytes_per_s, m->goal->bandwidth_bytes_per_s, m->goal->task->options, NULL);
	if (rc == 0)
		rc = engine_source_start_migration(m->host->loop, &options, d->qemu, &engine_callbacks, m, &m->engine,
						   &err);
	gantry__migration_prediction__free_unpacked(prediction, NULL);
	if (rc < 0) {
		m->engine = NULL;
		domain_handle_event(d, (struct life_event){.kind = LIFE_OUTGOING_FAILED}, NULL);
		fail_migration(m, err.text);
		return;
	}
	if (d->leases)
		storage_leases_share_for_migration(d->leases);
	log_notice("task %" PRIu64 ": domain %s goes to %s", m->goal->task->id, d->name, m->goal->peer_host);
}

/* A destination QEMU that this agent has found instead of creating: its report depends on how far the previous agent
 * came. */
static void report_adopted_incoming_qemu(struct migration *m, const struct domain *d)
{
	/* Found by its record; QMP has not reported its status yet. */
	if (d->life.actual == ACTUAL_STARTING)
		return;
	m->tried = true;
	if (d->life.actual == ACTUAL_COMPLETE) {
		m->report->stage = GANTRY__MIGRATION_STAGE__STAGE_COMMITMENT;
		m->report->ready_to_commit = true;
		m->report->post_copy = d->life.run.post_copy;
	} else if (d->life.actual != ACTUAL_RUNNING && d->life.actual != ACTUAL_PAUSED && !d->life.run.activating) {
		fail_migration(m, "the agent of the destination was restarted during the migration");
	}
}

static void create_incoming_migration_engine(struct migration *m)
{
	struct engine_options options = build_migration_engine_options(m);
	struct domain *d = domain_of_migration(m);
	struct err err;

	if (d && d->life.run.adopted && d->life.actual != ACTUAL_ABSENT) {
		report_adopted_incoming_qemu(m, d);
		return;
	}
	m->tried = true;
	if (engine_destination_new(m->host->loop, &options, NULL, &engine_callbacks, m, &m->engine, &err) < 0) {
		m->engine = NULL;
		fail_migration(m, err.text);
	}
}

/* Reserves capacity for the guest by starting its QEMU; migration_host_on_dest_qemu_started() tells the engine. */
static int start_incoming_qemu(struct domain *d, const Gantry__MigrationGoal *goal, struct err *err)
{
	uint64_t free_bytes = host_free_memory_bytes(d->host, goal->spec->huge_pages);
	int rc;

	if (d->life.actual != ACTUAL_ABSENT || d->life.pending > 0)
		return err_set(err, EBUSY, "domain '%s': an older QEMU of it is still on host '%s' (%s)",
			       goal->spec->name, d->host->conf.name, reconcile_state_to_string(d->life.actual));
	if (goal->spec->memory_bytes > free_bytes)
		return err_set(err, ENOMEM, "domain '%s' needs %" PRIu64 " MiB, host '%s' has %" PRIu64 " MiB free%s",
			       goal->spec->name, goal->spec->memory_bytes >> 20, d->host->conf.name, free_bytes >> 20,
			       goal->spec->huge_pages ? " in such huge pages" : "");
	domain_launch_set_spec(d, goal->task->arrives_as ? goal->task->arrives_as : goal->spec, goal->run);
	rc = domain_run_check_host(d, err);
	if (rc < 0)
		return rc;
	return domain_handle_event(d,
				   (struct life_event){.kind = LIFE_INCOMING_WANTED,
						       .generation = goal->task->generation,
						       .task_id = migration_attempt_id(goal->task)},
				   err);
}

static void reserve_migration_destination(struct migration *m)
{
	struct domain *d;
	struct err err;
	int rc = m->engine && !m->decided ? migration_precheck_judge(&m->precheck, m->host, m->goal,
								     engine_get_source_facts(m->engine), &err)
					  : 0;

	if (rc == -EAGAIN)
		return;
	rc = rc ?: host_find_or_add_domain(m->host, m->uuid, m->goal->spec->name, &d, &err);
	if (rc == 0 && m->engine && !m->decided)
		rc = start_incoming_qemu(d, m->goal, &err);
	/* The domain returns before the remains of its last stay have ended. */
	if (rc == -EBUSY && host_now_ms(m->host) - m->reserve_ms < OLDER_QEMU_MS)
		return;
	m->reserve_wanted = false;
	if (!m->engine || m->decided)
		return;
	if (rc < 0)
		engine_on_destination_reserved(m->engine, rc, NULL, &err);
}

void migration_host_on_dest_qemu_started(struct domain *d, int rc, const struct err *err)
{
	struct migration *m = migration_of_domain(d);

	if (!m || !m->engine || m->decided)
		return;
	engine_on_destination_reserved(m->engine, rc, rc == 0 ? d->qemu : NULL, err);
}

static void on_disk_leases_handed_over(void *data, int rc, const struct err *err)
{
	struct domain *d = data;
	struct migration *m = migration_of_domain(d);

	if (m && m->engine && !m->decided)
		engine_on_disk_leases_handed_over(m->engine, rc, err);
}

static void send_guest_state(struct migration *m, const struct domain *d)
{
	Gantry__MigrationGuestState state = GANTRY__MIGRATION_GUEST_STATE__INIT;
	char **taps = domain_tap_names(d);

	state.connections = domain_firewall_export_conntrack(d, taps);
	state.reboot_requested = d->reboot_requested;
	engine_send_guest_state(m->engine, &state);
	gantry__migration_connections__free_unpacked(state.connections, NULL);
	strv_free(taps);
}

static void on_shares_flushed(void *data, int rc, const struct err *err)
{
	struct migration *m = migration_of_domain(data);

	if (rc < 0)
		on_disk_leases_handed_over(data, rc, err);
	else if (m)
		m->shares_flushed = m->hand_over_wanted = true;
}

static void hand_over_disk_leases(struct migration *m)
{
	struct domain_call *call;
	struct domain *d = domain_of_migration(m);
	struct err err;
	int rc;

	m->hand_over_wanted = false;
	if (!m->engine || m->decided || !d)
		return;
	if (d->spec->n_shares && !m->shares_flushed) {
		domain_shares_flush(d, on_shares_flushed);
		return;
	}
	if (!d->leases) {
		rc = err_set(&err, ENOLCK, "domain '%s': this agent does not hold its leases", d->name);
	} else {
		/* No host of another cluster ever uses these volumes. */
		const char *next = m->goal->task->remote ? m->host->conf.name : m->goal->peer_host;

		domain_handle_event(d, (struct life_event){.kind = LIFE_HANDS_OVER}, NULL);
		call = domain_call_new_async(d, JOB_NONE, on_disk_leases_handed_over);
		rc = domain_call_end_if_start_failed(call, storage_leases_hand_over(d->leases, next,
										    m->goal->task->generation,
										    domain_call_run_callback, call));
		if (rc == 0) {
			send_guest_state(m, d); /* while the storage works */
			return;
		}
		err_set(&err, -rc, "domain '%s': its leases cannot be handed over: %s", d->name, strerror(-rc));
	}
	engine_on_disk_leases_handed_over(m->engine, rc, &err);
}

/* ---- decisions ---- */

static void commit_or_abort_migration(struct migration *m, bool commit)
{
	if (m->decided)
		return;
	m->decided = true;
	log_notice("task %" PRIu64 ": %s", m->goal->task->id, commit ? "committed" : "aborted");
	if (m->engine)
		engine_commit_or_abort_migration(m->engine, commit);
	else
		m->settled = true;
}

void migration_host_on_dest_activating(struct domain *d)
{
	struct migration *m = migration_of_domain(d);

	if (m && m->engine)
		engine_record_dest_activation_time(m->engine);
}

void migration_host_on_dest_activated(struct domain *d)
{
	struct migration *m = migration_of_domain(d);

	if (!m)
		return;
	m->report->running = true;
	m->report->stage = GANTRY__MIGRATION_STAGE__STAGE_ACTIVATION;
	commit_or_abort_migration(m, true);
	host_schedule_reconcile(d->host);
}

static void finish_migration_rollback(struct domain *d, int rc, const struct err *err)
{
	if (d->qemu)
		domain_handle_event(
			d, (struct life_event){.kind = LIFE_ROLLED_BACK, .rc = rc, .text = rc < 0 ? err->text : ""},
			NULL);
}

static void on_migration_source_recovered(void *data, int rc, const struct err *err)
{
	struct domain *d = data;

	finish_migration_rollback(d, rc, err);
}

void migration_host_abort_source(struct domain *d)
{
	bool paused = d->life.goal && d->life.goal->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_PAUSED;
	struct domain_call *call;
	struct migration *m = migration_of_domain(d);
	struct err err;
	int rc;

	if (m && m->engine) {
		m->aborting = true;
		commit_or_abort_migration(m, false);
		return;
	}
	call = domain_call_new_async(d, JOB_NONE, on_migration_source_recovered);
	rc = domain_call_end_if_start_failed(call,
					     engine_roll_back_migration_source(d->host->loop, d->qemu, paused,
									       domain_call_run_callback, call, &err));
	if (rc == 0)
		return;
	finish_migration_rollback(d, rc, &err);
}

/* The destination's engine learns of COMMIT when the guest runs (migration_host_on_activated): nothing may delay that.
 * The source's engine learns of ABORT when its leases are back (OP_SETTLE_ABORT). */
static void apply_migration_commit_decision(struct migration *m)
{
	enum migration_decision decision;

	if (m->decided)
		return;
	decision = migration_rule_commit_or_abort(&(struct migration_facts){
		.task_id = m->attempt_id,
		.incoming = m->incoming,
		.source_generation = m->goal->source_generation,
		.domain_here = domain_of_migration(m) != NULL,
		.goal = host_find_migration_goal(m->host, m->uuid),
		.owner = host_find_domain_goal(m->host, m->uuid),
	});
	if (decision == MIGRATION_COMMITTED || decision == MIGRATION_ABORTED)
		commit_or_abort_migration(m, decision == MIGRATION_COMMITTED);
	else if (decision == MIGRATION_SERVES && m->engine)
		engine_serve_post_copy_pages(m->engine);
}

/* ---- after a COMMIT in post-copy ---- */

/* The engine of this task ended with the previous agent. */
static void resume_post_copy(struct migration *m, struct domain *d)
{
	struct engine_options options = build_migration_engine_options(m);
	struct err err;
	int rc;

	/* The out-of-band session belongs to the previous agent: it answers although QEMU may be blocked by a guest
	 * that waits for its memory. */
	if (!m->host->tls || !qemu_process_qmp_oob(d->qemu))
		return;
	options.follow = m->tried = true;
	if (m->incoming)
		rc = engine_destination_new(m->host->loop, &options, d->qemu, &engine_callbacks, m, &m->engine, &err);
	else
		rc = engine_source_start_migration(m->host->loop, &options, d->qemu, &engine_callbacks, m, &m->engine,
						   &err);
	if (rc < 0) {
		m->engine = NULL;
		log_error("task %" PRIu64 ": the rest of the memory cannot follow: %s", m->goal->task->id, err.text);
	}
}

/* Counts passes and not only time: time in which this agent itself did not run is not held against QEMU. */
static uint64_t qmp_unresponsive_ms(struct migration *m, const struct domain *d)
{
	uint64_t now = host_now_ms(m->host), gap = m->checked_ms != 0 ? now - m->checked_ms : 0;

	m->checked_ms = now;
	if (!d || !d->life.run.adopted || d->qmp_ready || !m->incoming)
		m->silent_ms = 0;
	else
		m->silent_ms += gap < 1000 ? gap : 1000;
	return m->silent_ms;
}

static void reconcile_post_copy(struct migration *m)
{
	struct domain *d = domain_of_migration(m);
	bool here = d && d->qemu && !d->qemu_dead && d->life.actual != ACTUAL_STOPPING;
	bool runs = here && (d->life.actual == ACTUAL_RUNNING || d->life.actual == ACTUAL_PAUSED), whole;
	uint64_t silent_ms;

	if (!m->goal->task->committed || !m->goal->task->post_copy)
		return;
	if (here && !m->engine && !m->settled && (runs || !m->incoming || d->life.run.adopted))
		resume_post_copy(m, d);
	/* Not only after the answer to `cont`: QEMU may be blocked by a guest that waits for its first page. */
	if (m->incoming && (runs || m->report->running) && !m->decided)
		migration_host_on_dest_activated(d);
	silent_ms = qmp_unresponsive_ms(m, d);
	whole = m->incoming ? m->report->complete || (!m->engine && silent_ms == 0) : here;
	if (!m->report->lost && migration_rule_post_copy_is_lost(m->goal, whole, silent_ms)) {
		m->report->lost = true;
		pb_set_string(&m->report->reason, !m->incoming ? "the QEMU that had the rest of its memory has ended"
						  : silent_ms != 0 ? "its QEMU does not answer a new agent"
								   : m->goal->task->source_lost);
		host_schedule_reconcile(m->host);
	}
}

static void finalize_migration(struct migration *m)
{
	struct domain *d = domain_of_migration(m);

	if (m->engine) {
		engine_free_migration(m->engine);
		m->engine = NULL;
		m->report->settled = true;
	}
	if (m->aborting) {
		m->aborting = false;
		if (d)
			finish_migration_rollback(d, m->settle_rc, &m->settle_err);
	} else if (m->settle_rc < 0) {
		log_warning("task %" PRIu64 ": %s", m->goal->task->id, m->settle_err.text);
	}
}

/* ---- the pass ---- */

static void apply_migration_goal(struct host *h, const Gantry__MigrationGoal *goal)
{
	struct migration *m = find_migration(h, migration_attempt_id(goal->task));

	if (!m) {
		m = mem_alloc(sizeof(*m));
		m->host = h;
		m->attempt_id = migration_attempt_id(goal->task);
		m->incoming = goal->incoming;
		m->uuid = str_dup(goal->task->domain_uuid);
		m->report = PB_NEW(Gantry__MigrationReport, gantry__migration_report__init);
		m->report->task_id = m->attempt_id;
		m->report->incoming = m->incoming;
		m->next = h->migrations;
		h->migrations = m;
	} else {
		gantry__migration_goal__free_unpacked(m->goal, NULL);
	}
	m->goal = pb_clone(goal);
	if (m->engine)
		engine_set_migration_bandwidth(m->engine, goal->bandwidth_bytes_per_s);
}

static void begin_migration_on_this_host(struct migration *m)
{
	/* A guest can leave whatever has become of the installed QEMU. */
	if (m->tried || m->decided || !m->host->tls ||
	    ((m->incoming || !m->goal->run) && host_probe_get_state(m->host) == HOST_PROBE_PENDING))
		return;
	if (m->goal->task->committed || m->goal->task->state != GANTRY__TASK_STATE__TASK_STATE_RUNNING) {
		struct domain *d = domain_of_migration(m);
		if (m->incoming && d && d->life.run.adopted)
			report_adopted_incoming_qemu(m, d);
		return;
	}
	if (m->incoming)
		create_incoming_migration_engine(m);
	else
		start_outgoing_migration(m);
}

static void check_migration_destination_lost(struct migration *m)
{
	if (m->incoming && m->engine && !m->decided && !m->report->failed &&
	    migration_rule_destination_is_lost(m->goal->task, m->report->stage))
		fail_migration(m, "the destination was restarted during the migration");
}

static void free_host_migration_state(struct migration *m)
{
	if (m->engine)
		engine_free_migration(m->engine);
	tls_context_free(m->peer_tls);
	migration_precheck_end(&m->precheck);
	gantry__migration_goal__free_unpacked(m->goal, NULL);
	gantry__migration_report__free_unpacked(m->report, NULL);
	free(m->uuid);
	free(m);
}

void migration_host_reconcile_all(struct host *h)
{
	if (!h->goals)
		return;
	for (size_t i = 0; i < h->goals->n_migrations; i++)
		apply_migration_goal(h, h->goals->migrations[i]);
	for (struct migration **p = &h->migrations; *p;) {
		struct migration *m = *p;
		const Gantry__MigrationGoal *goal = host_find_migration_goal(h, m->uuid);
		bool listed = goal && migration_attempt_id(goal->task) == m->attempt_id;
		if (listed)
			begin_migration_on_this_host(m);
		check_migration_destination_lost(m);
		if (m->reserve_wanted)
			reserve_migration_destination(m);
		if (m->decided || m->report->failed || m->report->stage >= GANTRY__MIGRATION_STAGE__STAGE_PRE_COPY)
			migration_precheck_end(&m->precheck);
		if (m->hand_over_wanted)
			hand_over_disk_leases(m);
		apply_migration_commit_decision(m);
		if (listed)
			reconcile_post_copy(m);
		if (m->settled)
			finalize_migration(m);
		if (!listed && m->settled && !m->engine) {
			*p = m->next;
			free_host_migration_state(m);
			continue;
		}
		p = &m->next;
	}
}

bool migration_host_has_migrations(const struct host *h)
{
	for (struct migration *m = h->migrations; m; m = m->next)
		if (m->engine)
			return true;
	return false;
}

void migration_host_report(const struct host *h, Gantry__AgentReport *report, bool changing)
{
	for (struct migration *m = h->migrations; m; m = m->next) {
		Gantry__MigrationReport shown = *m->report;
		const struct domain *d = domain_of_migration(m);

		/* `running` ends the task. The domain accepts the next request only after QEMU's reply to `cont`. */
		if (d && d->life.actual == ACTUAL_STARTING && d->life.run.activating)
			shown.running = false;
		/* Such a guest lacks no memory. The report on its domain ends the task, and on_poweroff applies. */
		if (m->incoming && m->guest_ended)
			shown.lost = false;
		/* Progress can wait for the next regular report: each one is work for all hosts, and some would come
		 * while the guest is paused. */
		if (!changing && shown.stage >= GANTRY__MIGRATION_STAGE__STAGE_PRE_COPY && !shown.running) {
			shown.stage = GANTRY__MIGRATION_STAGE__STAGE_PRE_COPY;
			shown.progress = NULL;
			shown.figures = NULL;
		}
		PB_APPEND(report, migrations, pb_clone(&shown));
	}
}

int migration_host_accept_channel(struct host *h, struct rpc_conn *conn, const Gantry__MigrationHello *hello,
				  struct err *err)
{
	struct migration *m = find_migration(h, hello->task_id);

	/* A host without a certificate learns nothing about the migrations within this cluster. */
	if (!m || (!m->tried && m->incoming) || (!rpc_conn_remote_cert_hostname(conn) && !m->goal->task->remote))
		return 1;
	if (!m->engine || !m->incoming || (m->decided && !m->goal->task->post_copy))
		return err_set(err, ENOENT, "task %" PRIu64 " is not (or no longer) to be received by host '%s'",
			       hello->task_id, h->conf.name);
	return engine_destination_accept_connection(m->engine, conn, hello, err);
}

void migration_host_qemu_event(struct domain *d, const char *event, json_t *event_data)
{
	struct migration *m = migration_of_domain(d);

	if (m && m->engine)
		engine_on_qemu_event(m->engine, event, event_data);
}

void migration_host_qemu_died(struct domain *d, const char *why)
{
	struct migration *m = migration_of_domain(d);

	if (m)
		m->guest_ended = d->life.run.guest_shutdown || d->life.run.guest_reboot || d->life.run.guest_panicked;
	if (m && m->engine)
		engine_qemu_died(m->engine, why);
}

/* The engine knows that its QEMU has died and must not use it again; the abort of a dead source is complete. */
void migration_host_on_qemu_reaped(struct domain *d)
{
	struct migration *m = migration_of_domain(d);

	if (m && m->engine && m->decided && !m->settled && m->aborting)
		m->aborting = false;
}
