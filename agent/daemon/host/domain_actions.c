#include "agent/daemon/host/domain_actions.h"

#include <signal.h>
#include <string.h>

#include "agent/daemon/domain/domain_call.h"
#include "agent/daemon/domain/domain_event.h"
#include "agent/daemon/domain/domain_hotplug.h"
#include "agent/daemon/domain/domain_launch.h"
#include "agent/daemon/domain/domain_leases.h"
#include "agent/daemon/domain/hotplug_devs.h"
#include "agent/daemon/domain/domain_record.h"
#include "agent/daemon/domain/exit_record.h"
#include "agent/daemon/guest/console.h"
#include "agent/daemon/guest/domain_backup.h"
#include "agent/daemon/guest/domain_live_restore.h"
#include "agent/daemon/guest/domain_io.h"
#include "agent/daemon/guest/domain_restore.h"
#include "agent/daemon/guest/domain_snapshot.h"
#include "agent/daemon/guest/guest_exit.h"
#include "agent/daemon/guest/guest_start.h"
#include "agent/daemon/guest/guest_disks.h"
#include "agent/daemon/guest/vnc_relay.h"
#include "agent/daemon/migration/migration_host.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/fault.h"
#include "lib/base/log.h"
#include "hypervisor/qemu/qmp.h"
#include "agent/daemon/guest/guest_run_state.h"

/* ---- start ---- */

static void do_prelaunch_check(struct domain *d)
{
	domain_restore_plan_from_save_file(d);
	domain_launch_precheck(d);
}

/* The disks may have to be reverted, backed up or served first. */
static void do_launch_domain(struct domain *d)
{
	if (d->life.run.incoming || (!domain_snapshot_begin_offline_job(d) && !domain_backup_begin_if_offline(d) &&
				     !domain_live_restore_prepare(d)))
		domain_launch(d);
}

/* ---- run and pause ---- */

static void emit_qmp_result_event(struct domain *d, enum life_event_kind kind, int rc, const struct err *err)
{
	domain_handle_event(d, (struct life_event){.kind = kind, .rc = rc, .text = rc < 0 ? err->text : ""}, NULL);
}

static void send_lifecycle_qmp_command(struct domain *d, const char *command, enum life_event_kind kind,
				       qmp_reply_cb cb)
{
	struct err err;
	int rc = domain_qmp_execute(d, command, NULL, cb);

	if (rc < 0)
		emit_qmp_result_event(d, kind, rc, (err_set(&err, -rc, "QEMU cannot be told to '%s'", command), &err));
}

static void on_qmp_cont_reply(void *data, int rc, json_t *ret, const struct err *err)
{
	if (domain_is_alive(data))
		emit_qmp_result_event(data, LIFE_RUNS, rc, err);
}

static void do_resume_guest(struct domain *d)
{
	guest_exit_prepare_resume(d);
	send_lifecycle_qmp_command(d, "cont", LIFE_RUNS, on_qmp_cont_reply);
	domain_io_on_guest_resumed(d);
}

static void on_qmp_stop_reply(void *data, int rc, json_t *ret, const struct err *err)
{
	if (domain_is_alive(data))
		emit_qmp_result_event(data, LIFE_STOPPED, rc, err);
}

static void do_pause_guest(struct domain *d)
{
	send_lifecycle_qmp_command(d, "stop", LIFE_STOPPED, on_qmp_stop_reply);
}

static void do_repause_migration_source(struct domain *d)
{
	log_error("domain %s: QEMU resumed an undecided source: stopped again", d->name);
	domain_qmp_execute(d, "stop", NULL, domain_log_qmp_failure);
}

static void do_acpi_powerdown(struct domain *d)
{
	domain_qmp_execute(d, "system_powerdown", NULL, domain_log_qmp_failure);
}

static void do_kill_qemu(struct domain *d)
{
	if (domain_has_qemu(d))
		qemu_process_kill(d->qemu, SIGKILL);
}

static void do_quit_qemu(struct domain *d)
{
	struct qmp *qmp = domain_qmp(d);

	if (!qmp || qmp_execute(qmp, "quit", NULL, NULL, NULL) < 0)
		do_kill_qemu(d);
}

/* ---- QEMU's status ---- */

static void on_adopted_qemu_status(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	struct run_state state = run_state_from_status(ret);

	if (!domain_is_alive(d))
		return;
	log_info("domain %s: QEMU says '%s'", d->name, rc == 0 ? state.name : err->text);
	domain_handle_event(d,
			    (struct life_event){.kind = LIFE_ADOPTED_STATUS,
						.rc = rc,
						.text = rc < 0 ? err->text : "",
						.runs = state.rule == RUN_RULE_RUNS},
			    NULL);
	if (rc == 0)
		guest_run_state_apply(d, &state);
	if (d->life.actual == ACTUAL_RUNNING || d->life.actual == ACTUAL_PAUSED)
		guest_start_query_vnc_address(d);
}

static void do_query_adopted_qemu_status(struct domain *d)
{
	send_lifecycle_qmp_command(d, "query-status", LIFE_ADOPTED_STATUS, on_adopted_qemu_status);
}

/* ---- migration ---- */

static void do_report_migration_activating(struct domain *d)
{
	fault_point("migrate.destination.activation");
	migration_host_on_dest_activating(d);
}

static void do_detach_migrated_consoles(struct domain *d)
{
	const Gantry__MigrationGoal *goal = host_find_migration_goal(d->host, d->uuid);
	_cleanup_free_ char *why = str_printf("the domain has moved to %s", goal ? goal->peer_host : "its host");

	console_detach_from_qemu(d, why);
	vnc_relay_detach_viewers(d, why);
	log_notice("domain %s: %s; its QEMU stays here until all of its memory has arrived there", d->name, why);
}

/* ---- records and the end ---- */

static int do_write_domain_state_file(struct domain *d, const struct life_event *e, struct err *err)
{
	struct err local;
	int rc = domain_record_write_state_file(d, &local);

	if (rc < 0)
		log_error("domain %s: its state could not be put on record: %s", d->name, local.text);
	if (rc < 0 && err)
		*err = local;
	return rc;
}

static int do_write_domain_exit_record(struct domain *d, const struct life_event *e, struct err *err)
{
	struct err local;

	if (exit_record_write_for_domain(d, &local) < 0) {
		/* An end that is not on record is not reported: the domain is started here again, which is safe. */
		log_error("domain %s: its end cannot be put on record, and so not be reported: %s", d->name,
			  local.text);
		d->life.ended.generation = 0;
	}
	return 0;
}

static void do_detach_console(struct domain *d)
{
	_cleanup_free_ char *why = !d->life.goal ? str_dup("the domain is no longer on this host")
						 : str_printf("the domain ended: %s", d->life.run.end_reason);

	console_detach_from_qemu(d, why);
}

static void do_clean_up_ended_domain(struct domain *d)
{
	domain_launch_cleanup(d);
	str_set(&d->vnc, NULL);
	domain_reset_subsystems(d);
	d->status_at_ms = 0;
}

/* ---- the table ---- */

static void release_disk_leases(void *d, int rc, const struct err *err)
{
	domain_leases_release_disks(d, false);
}

static void drop_stale_disk_leases(void *d, int rc, const struct err *err)
{
	domain_leases_release_disks(d, true);
}

/* Scripts remove their devices before the end is reported: the next host may need them. */
static void run_unplug_scripts(struct domain *d, storage_cb then)
{
	hotplug_devs_mark_for_removal(d, NULL);
	if (!domain_hotplug_run_scripts(d, JOB_NONE, then))
		then(d, 0, NULL);
}

static void do_release_disk_leases(struct domain *d)
{
	run_unplug_scripts(d, release_disk_leases);
}

static void do_drop_stale_disk_leases(struct domain *d)
{
	run_unplug_scripts(d, drop_stale_disk_leases);
}

static int do_report_destination_reserved(struct domain *d, const struct life_event *e, struct err *err)
{
	struct err why = {0};

	if (e->rc < 0)
		err_set(&why, -e->rc, "%s", e->text);
	else
		guest_start_set_io_limits(d);
	migration_host_on_dest_qemu_started(d, e->rc, &why);
	return 0;
}

static const struct {
	void (*fn)(struct domain *d);
	int (*with)(struct domain *d, const struct life_event *e, struct err *err);
} table[LIFE_ACTIONS] = {
	[DO_CHECK] = {do_prelaunch_check},
	[DO_ACQUIRE_LEASES] = {domain_leases_acquire_disks},
	[DO_RECLAIM_LEASES] = {domain_leases_reclaim_disks},
	[DO_RELEASE_LEASES] = {do_release_disk_leases},
	[DO_DROP_LEASES] = {do_drop_stale_disk_leases},
	[DO_LAUNCH] = {do_launch_domain},
	[DO_RESTORE] = {domain_restore_begin},
	[DO_PREPARE] = {guest_start_prepare},
	[DO_CONT] = {do_resume_guest},
	[DO_STOP] = {do_pause_guest},
	[DO_STOP_AGAIN] = {do_repause_migration_source},
	[DO_POWERDOWN] = {do_acpi_powerdown},
	[DO_QUIT] = {do_quit_qemu},
	[DO_KILL] = {do_kill_qemu},
	[DO_QUERY_STATUS] = {guest_run_state_query},
	[DO_QUERY_ADOPTED] = {do_query_adopted_qemu_status},
	[DO_ACTIVATE_DISKS] = {guest_disks_activate},
	[DO_ARRIVED] = {guest_start_on_running},
	[DO_RECORD] = {.with = do_write_domain_state_file},
	[DO_RECORD_END] = {.with = do_write_domain_exit_record},
	[DO_DETACH] = {do_detach_console},
	[DO_REMOVE] = {do_clean_up_ended_domain},
	[DO_REPORT_RESERVED] = {.with = do_report_destination_reserved},
	[DO_REPORT_ACTIVATING] = {do_report_migration_activating},
	[DO_REPORT_ACTIVATED] = {migration_host_on_dest_activated},
	[DO_UNDO_MIGRATION] = {migration_host_abort_source},
	[DO_DETACH_MIGRATED] = {do_detach_migrated_consoles},
};

int domain_actions_run_lifecycle_step(struct domain *d, enum life_action action, const struct life_event *e,
				      struct err *err)
{
	if (table[action].with)
		return table[action].with(d, e, err);
	table[action].fn(d);
	return 0;
}
