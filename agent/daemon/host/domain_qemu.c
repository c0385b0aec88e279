#include "agent/daemon/host/domain_qemu.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/wait.h>

#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/domain/domain_event.h"
#include "agent/daemon/domain/domain_profile.h"
#include "agent/daemon/domain/domain_run.h"
#include "agent/daemon/guest/console.h"
#include "agent/daemon/guest/core_dump.h"
#include "agent/daemon/guest/domain_growth.h"
#include "agent/daemon/guest/domain_save.h"
#include "agent/daemon/guest/guest_agent.h"
#include "agent/daemon/migration/live_update.h"
#include "agent/daemon/migration/migration_host.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/log.h"
#include "lib/base/qemu_error.h"

/* ---- events ---- */

/* The guest may come from another host, where its disks had thresholds. */
static void on_qemu_resume_event(struct domain *d, json_t *event_data)
{
	domain_handle_event(d, (struct life_event){.kind = LIFE_GUEST_RESUMES}, NULL);
	domain_growth_recheck_thin_disks(d);
}

static void on_qemu_stop_event(struct domain *d, json_t *event_data)
{
	domain_handle_event(d, (struct life_event){.kind = LIFE_GUEST_STOPS}, NULL);
}

static void on_qmp_event(void *data, struct qemu_process *qp, const char *event, json_t *event_data)
{
	struct domain *d = data;

	for (size_t i = 0; i < N_DOMAIN_PARTS; i++)
		for (const struct qemu_event *e = d->host->parts[i]->events; e && e->name; e++)
			if (strcmp(e->name, event) == 0)
				e->fn(d, event_data);
	migration_host_qemu_event(d, event, event_data);
	live_update_on_qemu_event(d, event, event_data);
	host_schedule_reconcile(d->host);
}

static void on_qmp_ready(void *data, struct qemu_process *qp)
{
	struct domain *d = data;
	bool first = !d->qmp_ready;

	d->qmp_ready = true;
	domain_run_on_qmp_ready(d, qemu_process_qmp(qp));
	domain_growth_recheck_thin_disks(d);
	str_set(&d->life.error, NULL);
	host_schedule_reconcile(d->host);
	if (!first) {
		d->status_at_ms = 0;
		guest_agent_query_port_open(d);
		return;
	}
	if (d->life.run.adopted && d->life.actual != ACTUAL_SERVING && d->life.actual != ACTUAL_STOPPING)
		console_connect_to_qemu(d, true);
	domain_handle_event(d, (struct life_event){.kind = LIFE_READY}, NULL);
}

static void on_qmp_error(void *data, struct qemu_process *qp, const struct err *err)
{
	struct domain *d = data;

	if (!d->qmp_ready && !d->life.run.adopted) {
		struct err why = *err;

		qemu_process_add_log_to_error(qp, &why);
		domain_start_failed(d, -ENOTCONN, &why);
		return;
	}
	/* A running guest is not ended because QMP does not answer: the last bytes of a migration may block it for
	 * long. */
	log_warning("domain %s: QEMU does not answer: %s", d->name, err->text);
	core_dump_on_qemu_lost(d, "QEMU stopped answering");
	str_set(&d->life.error, err->text);
	host_schedule_reconcile(d->host);
}

/* ---- the end of the process ---- */

static char *describe_qemu_exit(int status, const char *log_tail)
{
	bool tail = log_tail && log_tail[0] != '\0';
	_cleanup_free_ char *how = NULL;

	if (status >= 0 && WIFSIGNALED(status))
		how = str_printf(
			"by signal %d%s", WTERMSIG(status),
			WTERMSIG(status) == SIGKILL ? " (the kernel sends it when memory runs out: see its log)" : "");
	else if (status >= 0 && WIFEXITED(status))
		how = str_printf("with status %d", WEXITSTATUS(status));
	else
		how = str_dup("unseen");
	return str_printf("%s%s%s", how, tail ? "; its last output: " : " without any output", tail ? log_tail : "");
}

/* Whether QEMU exited because of a locked image. The leases are held here, so the lock belongs to an older QEMU that is
 * ending, or the server still remembers one of a host that died (an NFS server keeps such locks for a while). Only
 * QEMU's output tells. */
static bool was_disk_image_locked(const struct domain *d, const char *log_tail)
{
	const struct life_run *run = &d->life.run;

	return !run->incoming && !run->has_run && run->end == END_NONE && d->life.actual == ACTUAL_STARTING &&
	       qemu_error_to_errno(log_tail) == EAGAIN;
}

static void on_qemu_exit(void *data, struct qemu_process *qp, int exit_status, const char *log_tail)
{
	struct domain *d = data;
	bool busy = was_disk_image_locked(d, log_tail);
	_cleanup_free_ char *text =
		busy ? str_printf("domain '%s': another process still holds an image of it: %s", d->name, log_tail)
		     : describe_qemu_exit(exit_status, log_tail);
	char errors[QEMU_QUOTE_BYTES];

	qemu_process_quote_log(qp, false, errors);
	d->qemu_dead = true;
	domain_save_qemu_died(d);
	live_update_on_qemu_exit(d);
	core_dump_on_qemu_lost(d, "QEMU ended");
	domain_handle_event(
		d, (struct life_event){.kind = LIFE_EXITED, .rc = busy ? -EBUSY : 0, .text = text, .output = errors},
		NULL);
	migration_host_qemu_died(d, d->life.run.end_reason);
}

const struct qemu_process_callbacks domain_qemu_callbacks = {
	.on_ready = on_qmp_ready,
	.on_event = on_qmp_event,
	.on_exit = on_qemu_exit,
	.on_error = on_qmp_error,
	.must_hold = domain_profile_must_hold,
};

/* ---- once per pass ---- */

void domain_qemu_reap(struct domain *d)
{
	if (d->qemu && d->qemu_dead) {
		migration_host_on_qemu_reaped(d);
		qemu_process_free(d->qemu);
		d->qemu = NULL;
		d->qemu_dead = d->qmp_ready = false;
		domain_conditions_resolve_all(d);
	}
	if (d->life.actual == ACTUAL_STOPPING)
		domain_handle_event(d, (struct life_event){.kind = LIFE_REAP}, NULL);
}

static const char *qemu_status_reason(const struct domain *d)
{
	return d->life.error;
}

static Gantry__StallCause qemu_stall_cause(const struct domain *d)
{
	return d->life.run.resume_refused ? STALL(REFUSED) : STALL(NONE);
}

const struct domain_part domain_qemu_part = {
	.events = (const struct qemu_event[]){{"STOP", on_qemu_stop_event}, {"RESUME", on_qemu_resume_event}, {0}},
	.reason = qemu_status_reason,
	.stall_cause = qemu_stall_cause};
