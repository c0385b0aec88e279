#include "agent/daemon/migration/live_update.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <string.h>

#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/domain/domain_event.h"
#include "agent/daemon/domain/domain_firewall.h"
#include "agent/daemon/domain/domain_launch.h"
#include "agent/daemon/domain/domain_ports.h"
#include "agent/daemon/domain/domain_profile.h"
#include "agent/daemon/domain/domain_record.h"
#include "agent/daemon/domain/domain_run.h"
#include "agent/daemon/domain/host_probe.h"
#include "agent/daemon/domain/job_slot.h"
#include "hypervisor/qemu/qemu_args.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/fault.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"
#include "migrate/engine.h"

#define BEGIN_TIMEOUT_MS 60000 /* for the job slot, the storage, and the probe of the installed QEMU */

enum update_phase {
	UPDATE_NONE,
	UPDATE_WAITING,
	UPDATE_UNDECIDED, /* the successor starts, and gets the state of the devices */
	UPDATE_RESUMING,  /* the guest is about to continue: in the successor, or with `error` in its old QEMU */
	UPDATE_ENDED,
};

struct live_update {
	enum update_phase phase;
	Gantry__MigrationGoal *migration; /* with the task */
	uint64_t requested_ms;
	struct engine *source, *destination;
	/* The QEMU that is not the domain's: the successor, and after the commit its predecessor. */
	struct qemu_process *spare;
	struct domain_call *spare_exit; /* it was killed */
	bool clean;			/* nothing is left of a spare QEMU, not even by the previous agent */
	bool passes_locks;		/* the guest waits for storage_leases_pass_to_successor() */
	char *error;
	Gantry__MigrationFigures *figures;
};

DOMAIN_PART_DATA(struct live_update, update_of, live_update)

/* Callbacks only record a failure. The pass acts on it. */
static void fail_update(struct domain *d, const char *reason)
{
	struct live_update *u = update_of(d);

	if (u->phase > UPDATE_UNDECIDED || u->error)
		return;
	u->error = str_dup(reason);
	log_error("domain %s: its QEMU is not replaced: %s", d->name, reason);
	host_schedule_reconcile(d->host);
}

static void free_engines(struct live_update *u)
{
	engine_free_migration(TAKE_PTR(u->source));
	engine_free_migration(TAKE_PTR(u->destination));
}

/* ---- the engines ---- */

static void on_engine_report(void *data, struct engine *en, const Gantry__MigrationReport *report)
{
	struct domain *d = data;

	if (report->failed)
		fail_update(d, report->reason);
	else if (report->ready_to_commit)
		host_schedule_reconcile(d->host);
}

static void on_engine_reserve(void *data, struct engine *en)
{
	engine_on_destination_reserved(en, 0, update_of(data)->spare, NULL);
}

/* The leases stay. The firewall tracks connections for each tap. */
static void on_engine_hand_over(void *data, struct engine *en)
{
	const struct domain *d = data, successor = domain_successor_view(d);
	char **from = domain_tap_names(d), **to = domain_tap_names(&successor);
	Gantry__MigrationConnections *list = domain_firewall_export_conntrack(d, from);

	if (list)
		domain_firewall_import_conntrack(d, to, list);
	gantry__migration_connections__free_unpacked(list, NULL);
	strv_free(from);
	strv_free(to);
	engine_on_disk_leases_handed_over(en, 0, NULL);
}

void live_update_on_qemu_event(struct domain *d, const char *event, json_t *event_data)
{
	struct engine *en = update_of(d)->source ?: update_of(d)->destination;

	if (en)
		engine_on_qemu_event(en, event, event_data);
}

void live_update_on_qemu_exit(struct domain *d)
{
	if (update_of(d)->phase != UPDATE_NONE)
		fail_update(d, "its QEMU has ended");
	free_engines(update_of(d));
}

/* ---- the spare QEMU ---- */

static void on_successor_ready(void *data, struct qemu_process *qp)
{
	static const struct engine_callbacks callbacks = {
		.on_report = on_engine_report, .on_reserve = on_engine_reserve, .on_hand_over = on_engine_hand_over};
	struct domain *d = data;
	struct live_update *u = update_of(d);
	const struct engine_options options = {
		.goal = u->migration, .cluster_uuid = "", .host = d->host->conf.name, .qemu_version_text = ""};
	struct err err;

	if (u->phase != UPDATE_UNDECIDED || u->error || u->source)
		return;
	if (engine_start_local_migration(d->host->loop, &options, d->qemu, &callbacks, d, &u->source, &u->destination,
					 &err) < 0)
		fail_update(d, err.text);
}

static void on_successor_event(void *data, struct qemu_process *qp, const char *event, json_t *event_data)
{
	struct live_update *u = update_of(data);

	if (u->source)
		engine_on_qemu_event(u->destination, event, event_data);
}

static void on_successor_error(void *data, struct qemu_process *qp, const struct err *err)
{
	struct err why = *err;

	qemu_process_add_log_to_error(qp, &why);
	err_prefix(&why, -EIO, "the new QEMU does not answer");
	fail_update(data, why.text);
}

static void on_spare_exit(void *data, struct qemu_process *qp, int exit_status, const char *log_tail)
{
	struct live_update *u = update_of(data);
	_cleanup_free_ char *reason = str_printf("the new QEMU has ended%s%s", *log_tail ? ": " : "", log_tail);

	if (u->spare_exit)
		domain_call_run_callback(TAKE_PTR(u->spare_exit), 0, NULL);
	else
		fail_update(data, reason);
}

static const struct qemu_process_callbacks spare_callbacks = {.on_ready = on_successor_ready,
							      .on_event = on_successor_event,
							      .on_error = on_successor_error,
							      .on_exit = on_spare_exit};

/* The call keeps the domain's leases, and other jobs waiting, until the process has exited. */
static void kill_spare(struct domain *d)
{
	struct live_update *u = update_of(d);

	if (!u->spare || !qemu_process_alive(u->spare))
		return;
	qemu_process_kill(u->spare, SIGKILL);
	u->spare_exit = domain_call_new_async(d, JOB_NONE, NULL);
}

/* ---- the beginning ---- */

static void launch_successor(void *data, int rc, const struct err *err)
{
	struct domain *d = data;
	struct live_update *u = update_of(d);
	struct err local;

	if (u->phase != UPDATE_UNDECIDED || u->error)
		return;
	if (rc < 0)
		fail_update(d, err->text);
	else if (domain_launch_successor(d, &spare_callbacks, &u->spare, &local) < 0)
		fail_update(d, local.text);
	fault_point("live-update.launched");
}

static void on_profile_loaded(void *data, int rc, const struct err *err)
{
	struct domain *d = data;

	if (rc < 0 || update_of(d)->phase != UPDATE_UNDECIDED)
		launch_successor(d, rc, err);
	else
		storage_prepare_volumes_for_successor(d->host->storage, d->spec, domain_call_run_callback,
						      domain_call_new_async(d, JOB_NONE, launch_successor));
}

/* -EAGAIN: it may be possible later. */
static int check_update_can_begin(struct domain *d, struct err *err)
{
	enum job_kind blocker = domain_job_find_blocker(d, JOB_MIGRATION);
	enum host_probe_state probe = host_probe_refresh(d->host);
	const char *io_error = d->host->parts[PART_domain_io]->reason(d);

	if (probe == HOST_PROBE_FAILED)
		return err_set(err, ENOEXEC, "the installed QEMU is unusable: %s", d->host->accel_error);
	if (probe == HOST_PROBE_PENDING)
		return err_set(err, EAGAIN, "the installed QEMU is still being probed: try again");
	if (io_error)
		return err_set(err, EAGAIN, "it is paused: %s", io_error);
	if (blocker != JOB_NONE)
		return err_set(err, EAGAIN, "an earlier %s has not ended: check the domain's storage",
			       job_kind_name(blocker));
	if (update_of(d)->spare || !update_of(d)->clean || d->life.run.leases != LEASES_HELD ||
	    !domain_job_may_begin(d, JOB_MIGRATION, false))
		return err_set(err, EAGAIN, "its QEMU or its storage does not answer: see 'clusterctl cluster verify'");
	if (!d->run->shared_memory || d->spec->n_held || d->spec->n_shares)
		return err_set(err, ENOTSUP, "it needs shared memory, and neither shares nor devices of the host");
	return d->life.run.memory_sent ? err_set(err, EBUSY, DOMAIN_MEMORY_SENT) : 0;
}

static void try_begin_update(struct domain *d)
{
	struct live_update *u = update_of(d);
	const struct life_event begins = {.kind = LIFE_OUTGOING_BEGINS, .task_id = u->migration->task->id};
	struct err err;
	int rc = check_update_can_begin(d, &err);

	if (rc == -EAGAIN && host_now_ms(d->host) - u->requested_ms < BEGIN_TIMEOUT_MS)
		return;
	if (rc < 0 || domain_handle_event(d, begins, &err) < 0) {
		fail_update(d, err.text);
		return;
	}
	log_notice("task %" PRIu64 ": live update of domain %s from QEMU %s to %s", begins.task_id, d->name,
		   d->run->qemu_version, d->host->accel.qemu_version_text);
	u->phase = UPDATE_UNDECIDED;
	u->clean = false;
	fault_point("live-update.begun");
	domain_profile_load(d, on_profile_loaded);
}

static void clear_result(struct live_update *u)
{
	gantry__migration_goal__free_unpacked(TAKE_PTR(u->migration), NULL);
	gantry__migration_figures__free_unpacked(TAKE_PTR(u->figures), NULL);
	str_set(&u->error, NULL);
	u->phase = UPDATE_NONE;
}

/* An update that the previous agent has not committed is rolled back like a migration, and then repeated. */
static void accept_task(struct domain *d, const Gantry__Task *task)
{
	struct live_update *u = update_of(d);

	u->migration = PB_NEW(Gantry__MigrationGoal, gantry__migration_goal__init);
	u->migration->task = pb_clone(task);
	u->migration->spec = pb_clone(d->spec);
	pb_set_string(&u->migration->peer_host, d->host->conf.name);
	u->requested_ms = host_now_ms(d->host);
	u->phase = task->id == d->updated_task ? UPDATE_RESUMING : UPDATE_WAITING;
}

/* ---- the decision ---- */

/* Without its migration the domain's life rolls the old QEMU back, once the successor has exited. That ends a QEMU
 * which does not answer, as in an outage of its storage, so it is skipped if there is nothing to undo. */
static void abort_update(struct domain *d)
{
	struct live_update *u = update_of(d);
	bool needs_rollback = u->source && engine_source_needs_rollback(u->source);

	if (u->phase == UPDATE_WAITING) {
		u->phase = UPDATE_ENDED;
		return;
	}
	free_engines(u);
	kill_spare(d);
	u->phase = UPDATE_RESUMING;
	if (!needs_rollback)
		domain_handle_event(d, (struct life_event){.kind = LIFE_OUTGOING_FAILED}, NULL);
}

/* The point of no return: the next agent continues the QEMU that the record names. */
static int record_commit(struct domain *d, struct err *err)
{
	struct domain committed = domain_successor_view(d);
	int rc;

	committed.life.stage = RECORD_RUNNING;
	committed.life.run.task_id = 0;
	committed.updated_task = update_of(d)->migration->task->id;
	rc = domain_record_write_state_file(&committed, err);
	if (rc < 0)
		return rc;
	d->instance = committed.instance;
	d->updated_task = committed.updated_task;
	return 0;
}

static void on_locks_passed(void *data, int rc, const struct err *err)
{
	struct domain *d = data;

	update_of(d)->passes_locks = false;
	if (rc < 0)
		log_warning("domain %s: its first writes may have to wait: %s", d->name, err->text);
}

static void pass_locks(struct domain *d)
{
	struct domain_call *call = domain_call_new_async(d, JOB_NONE, on_locks_passed);
	int rc = d->leases ? storage_leases_pass_to_successor(d->leases, domain_call_run_callback, call) : -ENOLCK;

	update_of(d)->passes_locks = domain_call_end_if_start_failed(call, rc) == 0;
}

bool live_update_pauses_guest(const struct domain *d)
{
	return update_of(d)->passes_locks;
}

/* Leaves the domain paused. Its life resumes it if it should run, usually in the same pass. */
static void commit_update(struct domain *d)
{
	struct live_update *u = update_of(d);
	struct qemu_process *successor = u->spare;
	struct err err;

	if (!qemu_process_is_responsive(successor))
		return; /* a callback will say why */
	if (record_commit(d, &err) < 0) {
		fail_update(d, err.text);
		return;
	}
	fault_point("live-update.committed");
	engine_record_dest_activation_time(u->destination);
	engine_free_migration(TAKE_PTR(u->source));
	u->phase = UPDATE_RESUMING;
	u->spare = d->qemu;
	d->qemu = successor;
	kill_spare(d);
	qemu_process_swap(successor, u->spare);
	fault_point("live-update.replaced");
	pass_locks(d);
	domain_conditions_resolve_all(d);
	d->program_replaced = false;
	for (size_t i = 0; i < N_DOMAIN_PARTS; i++)
		if (d->host->parts[i]->on_qemu_replaced)
			d->host->parts[i]->on_qemu_replaced(d);
	domain_handle_event(d, (struct life_event){.kind = LIFE_QEMU_REPLACED}, NULL);
}

/* ---- the end ---- */

/* Whether the guest runs again, or is not going to. */
static bool is_guest_settled(const struct domain *d)
{
	bool should_run = d->life.goal && d->life.goal->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_RUNNING;

	return d->life.actual == ACTUAL_RUNNING ||
	       (d->life.actual == ACTUAL_PAUSED &&
		(!should_run || update_of(d)->error || d->life.run.resume_refused || !d->life.run.disks_away));
}

static void end_update(struct domain *d)
{
	struct live_update *u = update_of(d);

	if (u->destination) {
		u->figures = pb_clone(engine_get_migration_report(u->destination)->figures);
		u->figures->total_ms = host_now_ms(d->host) - u->requested_ms;
	}
	free_engines(u);
	domain_run_on_qmp_ready(d, domain_qmp(d));
	u->phase = UPDATE_ENDED;
	fault_point("live-update.ended");
}

/* Deleting a tap takes some ms, so it comes after the pause. The bridge then forgets that the guest was behind it. */
static void clean_up_spare(struct domain *d)
{
	update_of(d)->clean = true;
	if (!d->run->shared_memory)
		return;
	domain_ports_delete_spare_taps(d);
	domain_record_remove_spare_files(d);
	domain_record_try_write_state_file(d);
}

static void reconcile_live_update(struct domain *d)
{
	const Gantry__DomainGoal *goal = d->life.goal;
	const Gantry__Task *task = goal && goal->generation == d->life.generation ? goal->live_update : NULL;
	struct live_update *u = update_of(d);

	if (u->spare && u->phase != UPDATE_UNDECIDED && !qemu_process_alive(u->spare))
		qemu_process_free(TAKE_PTR(u->spare));
	if (u->phase == UPDATE_RESUMING && is_guest_settled(d))
		end_update(d);
	if (!u->clean && u->phase != UPDATE_RESUMING &&
	    (d->life.actual == ACTUAL_RUNNING || d->life.actual == ACTUAL_PAUSED))
		clean_up_spare(d);
	if (u->phase == UPDATE_ENDED && (!task || task->id != u->migration->task->id))
		clear_result(u);
	if (u->phase == UPDATE_NONE && task && domain_is_alive(d))
		accept_task(d, task);
	if (u->phase != UPDATE_WAITING && u->phase != UPDATE_UNDECIDED)
		return;
	if (!task || task->id != u->migration->task->id || task->cancel_requested || !domain_is_alive(d))
		fail_update(d, "it was cancelled");
	if (u->error)
		abort_update(d);
	else if (u->phase == UPDATE_WAITING)
		try_begin_update(d);
	else if (u->destination && engine_get_migration_report(u->destination)->ready_to_commit &&
		 d->life.actual == ACTUAL_OUTGOING_HELD)
		commit_update(d);
}

const Gantry__MigrationGoal *live_update_get_migration(const struct domain *d)
{
	return update_of(d)->phase == UPDATE_UNDECIDED ? update_of(d)->migration : NULL;
}

static void report_live_update(const struct domain *d, Gantry__DomainReport *report)
{
	const struct live_update *u = update_of(d);

	if (u->phase != UPDATE_ENDED)
		return;
	report->live_update_task = u->migration->task->id;
	pb_set_string(&report->live_update_error, u->error);
	report->live_update_figures = u->figures ? pb_clone(u->figures) : NULL;
}

static void forget_live_update(struct domain *d)
{
	free_engines(update_of(d));
	qemu_process_free(update_of(d)->spare);
	clear_result(update_of(d));
}

const struct domain_part live_update_part = {.size = sizeof(struct live_update),
					     .reconcile = reconcile_live_update,
					     .report = report_live_update,
					     .forget = forget_live_update};
