#include "agent/daemon/host/domain_actions.h"

#include <signal.h>
#include <string.h>

#include "agent/daemon/domain/domain_call.h"
#include "agent/daemon/domain/domain_event.h"
#include "agent/daemon/domain/domain_hotplug.h"
#include "agent/daemon/domain/domain_launch.h"
#include "agent/daemon/domain/domain_leases.h"
#include "agent/daemon/domain/domain_plugs.h"
#include "agent/daemon/domain/domain_record.h"
#include "agent/daemon/domain/ended_record.h"
#include "agent/daemon/guest/console.h"
#include "agent/daemon/guest/domain_backup.h"
#include "agent/daemon/guest/domain_fill.h"
#include "agent/daemon/guest/domain_io.h"
#include "agent/daemon/guest/domain_last.h"
#include "agent/daemon/guest/domain_restore.h"
#include "agent/daemon/guest/domain_snapshot.h"
#include "agent/daemon/guest/guest_begin.h"
#include "agent/daemon/guest/guest_disks.h"
#include "agent/daemon/guest/vnc_relay.h"
#include "agent/daemon/migration/migration_host.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/fault.h"
#include "lib/base/log.h"
#include "hypervisor/qemu/qmp.h"

/* ---- start ---- */

static void do_check(struct domain *d)
{
	domain_restore_plan(d);
	domain_launch_check(d);
}

/* The disks may have to be reverted, backed up or served first. */
static void do_launch(struct domain *d)
{
	if (d->life.run.incoming || (!domain_snapshot_first(d) && !domain_backup_first(d) && !domain_fill_first(d)))
		domain_launch(d);
}

/* ---- run and pause ---- */

static void answered(struct domain *d, enum life_event_kind kind, int rc, const struct err *err)
{
	domain_event(d, (struct life_event){.kind = kind, .rc = rc, .text = rc < 0 ? err->text : ""}, NULL);
}

static void tell(struct domain *d, const char *command, enum life_event_kind kind, qmp_reply_cb cb)
{
	struct err err;
	int rc = domain_ask(d, command, NULL, cb);

	if (rc < 0)
		answered(d, kind, rc, (err_set(&err, -rc, "QEMU cannot be told to '%s'", command), &err));
}

static void on_runs(void *data, int rc, json_t *ret, const struct err *err)
{
	if (domain_is_alive(data))
		answered(data, LIFE_RUNS, rc, err);
}

static void do_cont(struct domain *d)
{
	tell(d, "cont", LIFE_RUNS, on_runs);
	domain_io_goes_on(d);
}

static void on_stopped(void *data, int rc, json_t *ret, const struct err *err)
{
	if (domain_is_alive(data))
		answered(data, LIFE_STOPPED, rc, err);
}

static void do_stop(struct domain *d)
{
	tell(d, "stop", LIFE_STOPPED, on_stopped);
}

static void do_stop_again(struct domain *d)
{
	log_error("domain %s: QEMU resumed an undecided source: stopped again", d->name);
	domain_ask(d, "stop", NULL, domain_minor_done);
}

static void do_powerdown(struct domain *d)
{
	domain_ask(d, "system_powerdown", NULL, domain_minor_done);
}

static void do_kill(struct domain *d)
{
	if (domain_has_qemu(d))
		qemu_process_kill(d->qemu, SIGKILL);
}

static void do_quit(struct domain *d)
{
	struct qmp *qmp = domain_qmp(d);

	if (!qmp || qmp_execute(qmp, "quit", NULL, NULL, NULL) < 0)
		do_kill(d);
}

/* ---- QEMU's status ---- */

/* Updates the state, and handles what only the status shows. */
static void look(struct domain *d, const char *status)
{
	if (strcmp(status, "io-error") == 0)
		domain_io_error_found(d);
	else if (d->life.actual == ACTUAL_PAUSED &&
		 (strcmp(status, "watchdog") != 0 || !migration_host_awaits_memory(d)))
		domain_last_found(d, status);
}

static void on_status(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	const char *status = rc == 0 ? json_string_value(json_object_get(ret, "status")) : NULL;
	bool runs = status && strcmp(status, "running") == 0;

	/* Usually nothing has changed, and a hundred domains ask often: that needs no pass. */
	if (runs && d->life.actual == ACTUAL_RUNNING && !d->life.error)
		return;
	if (!domain_is_alive(d) || !status || (d->life.actual != ACTUAL_RUNNING && d->life.actual != ACTUAL_PAUSED))
		return;
	domain_event(d, (struct life_event){.kind = LIFE_STATUS, .runs = runs}, NULL);
	if (runs)
		str_set(&d->life.error, NULL);
	else
		look(d, status);
}

static void do_ask_status(struct domain *d)
{
	domain_ask(d, "query-status", NULL, on_status);
}

static void on_found(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	const char *status = rc == 0 ? json_string_value(json_object_get(ret, "status")) : NULL;

	if (!domain_is_alive(d))
		return;
	log_info("domain %s: QEMU says '%s'", d->name, status ? status : err->text);
	domain_event(d,
		     (struct life_event){.kind = LIFE_FOUND,
					 .rc = rc,
					 .text = rc < 0 ? err->text : "",
					 .runs = status && strcmp(status, "running") == 0},
		     NULL);
	if (status)
		look(d, status);
	if (d->life.actual == ACTUAL_RUNNING || d->life.actual == ACTUAL_PAUSED)
		guest_begin_ask_vnc(d);
}

static void do_ask_found(struct domain *d)
{
	tell(d, "query-status", LIFE_FOUND, on_found);
}

/* ---- migration ---- */

static void do_tell_activating(struct domain *d)
{
	fault_point("migrate.destination.activation");
	migration_host_activating(d);
}

static void do_leave(struct domain *d)
{
	const Gantry__MigrationGoal *goal = host_migration_goal(d->host, d->uuid);
	_cleanup_free_ char *why = str_printf("the domain has moved to %s", goal ? goal->peer_host : "its host");

	console_detach(d, why);
	vnc_relay_detach(d, why);
	log_notice("domain %s: %s; its QEMU stays here until all of its memory has arrived there", d->name, why);
}

/* ---- records and the end ---- */

static int do_record(struct domain *d, const struct life_event *e, struct err *err)
{
	struct err local;
	int rc = domain_record_write(d, &local);

	if (rc < 0)
		log_error("domain %s: its state could not be put on record: %s", d->name, local.text);
	if (rc < 0 && err)
		*err = local;
	return rc;
}

static int do_record_end(struct domain *d, const struct life_event *e, struct err *err)
{
	struct err local;

	if (ended_record_write(d, &local) < 0) {
		/* An end that is not on record is not reported: the domain is started here again, which is safe. */
		log_error("domain %s: its end cannot be put on record, and so not be reported: %s", d->name,
			  local.text);
		d->life.ended.generation = 0;
	}
	return 0;
}

static void do_detach(struct domain *d)
{
	_cleanup_free_ char *why = !d->life.goal ? str_dup("the domain is no longer on this host")
						 : str_printf("the domain ended: %s", d->life.run.end_reason);

	console_detach(d, why);
}

static void do_remove(struct domain *d)
{
	domain_launch_remove(d);
	str_set(&d->vnc, NULL);
	domain_parts_forget(d);
	d->status_at_ms = 0;
}

/* ---- the table ---- */

static void release(void *d, int rc, const struct err *err)
{
	domain_leases_release(d, false);
}

static void drop(void *d, int rc, const struct err *err)
{
	domain_leases_release(d, true);
}

/* Scripts remove their devices before the end is reported: the next host may need them. */
static void unplug(struct domain *d, storage_cb then)
{
	domain_plugs_drop(d, NULL);
	if (!domain_hotplug_run(d, JOB_NONE, then))
		then(d, 0, NULL);
}

static void do_release(struct domain *d)
{
	unplug(d, release);
}

static void do_drop(struct domain *d)
{
	unplug(d, drop);
}

static int do_tell_reserved(struct domain *d, const struct life_event *e, struct err *err)
{
	struct err why = {0};

	if (e->rc < 0)
		err_set(&why, -e->rc, "%s", e->text);
	migration_host_reserved(d, e->rc, &why);
	return 0;
}

static const struct {
	void (*fn)(struct domain *d);
	int (*with)(struct domain *d, const struct life_event *e, struct err *err);
} table[LIFE_ACTIONS] = {
	[DO_CHECK] = {do_check},
	[DO_TAKE_LEASES] = {domain_leases_take},
	[DO_TAKE_LEASES_BACK] = {domain_leases_take_back},
	[DO_RELEASE_LEASES] = {do_release},
	[DO_DROP_LEASES] = {do_drop},
	[DO_LAUNCH] = {do_launch},
	[DO_RESTORE] = {domain_restore_begin},
	[DO_PREPARE] = {guest_begin_prepare},
	[DO_CONT] = {do_cont},
	[DO_STOP] = {do_stop},
	[DO_STOP_AGAIN] = {do_stop_again},
	[DO_POWERDOWN] = {do_powerdown},
	[DO_QUIT] = {do_quit},
	[DO_KILL] = {do_kill},
	[DO_ASK_STATUS] = {do_ask_status},
	[DO_ASK_FOUND] = {do_ask_found},
	[DO_TAKE_DISKS] = {guest_disks_take},
	[DO_ARRIVED] = {guest_begin_arrived},
	[DO_RECORD] = {.with = do_record},
	[DO_RECORD_END] = {.with = do_record_end},
	[DO_DETACH] = {do_detach},
	[DO_REMOVE] = {do_remove},
	[DO_TELL_RESERVED] = {.with = do_tell_reserved},
	[DO_TELL_ACTIVATING] = {do_tell_activating},
	[DO_TELL_ACTIVATED] = {migration_host_activated},
	[DO_UNDO_MIGRATION] = {migration_host_abort_source},
	[DO_LEAVE] = {do_leave},
};

int domain_actions_do(struct domain *d, enum life_action action, const struct life_event *e, struct err *err)
{
	if (table[action].with)
		return table[action].with(d, e, err);
	table[action].fn(d);
	return 0;
}
