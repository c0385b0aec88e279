#include "agent/daemon/guest/guest_exit.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/core/guest_restarts.h"
#include "agent/core/migration_rule.h"
#include "agent/daemon/domain/domain_call.h"
#include "agent/daemon/domain/domain_event.h"
#include "agent/daemon/domain/domain_record.h"
#include "agent/daemon/guest/core_dump.h"
#include "agent/daemon/guest/domain_live_restore.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"

#define QUERY_EVERY_MS 10000

/* ---- the end of a guest ---- */

static const char *const reasons[] = {
	[GUEST_END_POWEROFF] = "the guest shut down",
	[GUEST_END_REBOOT] = "the guest restarted and on_reboot ends it",
	[GUEST_END_CRASH] = "the guest panicked",
	[GUEST_END_WATCHDOG] = DOMAIN_END_WATCHDOG_FIRED,
};

struct guest_exit_state {
	bool held;	/* the guest has ended, and QEMU is paused */
	char *reason;	/* why QEMU is held, while that lasts */
	char *kept;	/* Domain.kept; NULL: it is not kept */
	bool resetting; /* for a requested reboot: from "system_reset" until its event */
	unsigned resets;
	bool watchdog_ignored;		/* until the guest is resumed */
	struct guest_restarts restarts; /* by the guest itself */
	bool restarting;		/* from the shutdown of the guest until it runs again */
};

DOMAIN_PART_DATA(struct guest_exit_state, last_of, domain_last)

struct exit_core_dump {
	struct domain *domain;
	enum guest_end end;
	char *reason, *path;
};

static void terminate_domain_on_guest_exit(struct domain *d, enum guest_end end, const char *reason)
{
	if (end == GUEST_END_WATCHDOG)
		domain_terminate_hung(d, reason);
	else
		domain_quit_qemu(d, end == GUEST_END_CRASH ? END_CRASHED : END_STOPPED, reason);
}

static void guest_exit_on_core_dumped(void *data, int rc, const struct err *err)
{
	struct exit_core_dump *core = data;
	struct domain *d = core->domain;
	_cleanup_free_ char *reason =
		rc == 0 ? str_printf("%s; its memory is in %s on %s", core->reason, core->path, d->host->conf.name)
			: str_printf("%s; there is no core: %s", core->reason, err->text);

	if (rc < 0)
		unlink(core->path);
	if (d->life.actual != ACTUAL_STOPPING)
		terminate_domain_on_guest_exit(d, core->end, reason);
	free(core->path);
	free(core->reason);
	free(core);
}

static void guest_exit_dump_core(struct domain *d, enum guest_end end, const char *reason)
{
	struct exit_core_dump *core = mem_alloc(sizeof(*core));
	_cleanup_close_ int fd = -1;
	_cleanup_free_ char *text = NULL;
	struct err err;
	int rc;

	*core = (struct exit_core_dump){.domain = d, .end = end, .reason = str_dup(reason)};
	rc = core_dump_create_file(d, &fd, &core->path, &err);
	if (rc == 0) {
		log_notice("domain %s: %s; its memory is written to %s", d->name, reason, core->path);
		rc = core_dump_write(d, fd, guest_exit_on_core_dumped, core, &err);
	}
	if (rc == 0) {
		text = str_printf("%s; its memory is being written to %s", reason, core->path);
		str_set(&last_of(d)->reason, text);
		return;
	}
	text = str_printf("%s; there is no core: %s", reason, err.text);
	if (core->path)
		unlink(core->path);
	free(core->path);
	free(core->reason);
	free(core);
	terminate_domain_on_guest_exit(d, end, text);
}

static void guest_exit_preserve_domain(struct domain *d, enum guest_end end, const char *reason)
{
	log_notice("domain %s: %s; it is kept as it is", d->name, reason);
	str_set(&last_of(d)->kept, guest_end_to_string(end));
	str_set(&last_of(d)->reason, reason);
	domain_qmp_execute(d, "stop", NULL, domain_log_qmp_failure);
}

void guest_exit_run_lifecycle_action(struct domain *d, enum guest_end end, const char *reason)
{
	const Gantry__DomainGoal *goal = d->life.goal;
	/* For a guest that is being migrated or saved nothing is kept: the other side learns of the end at once. */
	bool at_home = d->life.actual == ACTUAL_RUNNING || d->life.actual == ACTUAL_PAUSED ||
		       d->life.actual == ACTUAL_STARTING;
	bool requested = goal && goal->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED;

	if (last_of(d)->held || d->life.actual == ACTUAL_STOPPING || d->life.actual == ACTUAL_ABSENT ||
	    d->life.actual == ACTUAL_ENDED)
		return;
	last_of(d)->held = true;
	reason = reason ? reason : reasons[end];
	host_schedule_reconcile(d->host);
	switch (at_home && !requested ? guest_end_lifecycle_action(d->spec, end) : GUEST_END_DESTROY) {
	case GUEST_END_DESTROY:
		terminate_domain_on_guest_exit(d, end, reason);
		return;
	case GUEST_END_COREDUMP:
		guest_exit_dump_core(d, end, reason);
		return;
	case GUEST_END_PRESERVE:
		guest_exit_preserve_domain(d, end, reason);
		return;
	}
}

/* The guest has shut down. Returns true if it was asked to restart, and does. */
static bool reboot_guest_if_requested(struct domain *d)
{
	if (!d->reboot_requested || last_of(d)->resetting || d->life.run.stop_requested)
		return false;
	log_notice("domain %s: its guest has shut down and restarts", d->name);
	/* If QEMU cannot be reached now, its status will show this state again. */
	last_of(d)->resetting = domain_qmp_execute(d, "system_reset", NULL, domain_log_qmp_failure) == 0;
	last_of(d)->restarting = true;
	return true;
}

void guest_exit_detect_from_run_state(struct domain *d, enum run_rule rule)
{
	if (last_of(d)->held || last_of(d)->resetting)
		return;
	if (rule == RUN_RULE_WATCHDOG) {
		guest_exit_run_lifecycle_action(d, GUEST_END_WATCHDOG, NULL);
	} else if (rule == RUN_RULE_PANICKED) {
		d->life.run.guest_panicked = true;
		guest_exit_run_lifecycle_action(d, GUEST_END_CRASH, NULL);
	} else if (rule == RUN_RULE_SHUTDOWN) {
		if (reboot_guest_if_requested(d))
			return;
		d->life.run.guest_shutdown = true;
		guest_exit_run_lifecycle_action(d, GUEST_END_POWEROFF, NULL);
	}
}

bool guest_exit_blocks_resume(const struct domain *d)
{
	return last_of(d)->held || core_dump_is_in_progress(d) || last_of(d)->resetting || d->life.run.guest_shutdown ||
	       d->life.run.guest_reboot || d->life.run.guest_panicked;
}

bool guest_exit_is_preserved(const struct domain *d)
{
	return last_of(d)->kept;
}

bool guest_exit_has_occurred(const struct domain *d)
{
	return last_of(d)->held;
}

unsigned guest_reset_count(const struct domain *d)
{
	return last_of(d)->resets;
}

/* ---- restart ---- */

static int set_qemu_shutdown_action(struct domain *d, const char *action)
{
	return domain_qmp_execute(d, "set-action", json_pack("{s:s}", "shutdown", action), domain_log_qmp_failure);
}

static void press_power_button(struct domain *d)
{
	d->life.run.powerdown_at_ms = host_now_ms(d->host);
	domain_qmp_execute(d, "system_powerdown", NULL, domain_log_qmp_failure);
}

static void record_reboot_request(struct domain *d, bool requested)
{
	d->reboot_requested = requested;
	domain_record_try_write_state_file(d);
}

int guest_request_reboot(struct domain *d, struct err *err)
{
	if (d->life.actual != ACTUAL_RUNNING)
		return err_set(err, EAGAIN,
			       "domain '%s' is %s on host '%s': only a running guest can be asked to restart", d->name,
			       reconcile_state_to_string(d->life.actual), d->host->conf.name);
	if (set_qemu_shutdown_action(d, "pause") < 0)
		return err_set(err, ENOTCONN, "domain '%s': its QEMU does not answer", d->name);
	/* In this order: when the guest has shut down, QEMU must not exit, and any agent must know why. */
	record_reboot_request(d, true);
	press_power_button(d);
	return 0;
}

void guest_exit_prepare_resume(struct domain *d)
{
	if (d->reboot_requested)
		set_qemu_shutdown_action(d, "pause");
}

/* Asks a guest again that was not listening yet. */
static void reconcile_guest_reboot(struct domain *d)
{
	uint64_t now = host_now_ms(d->host);

	if (d->life.actual != ACTUAL_RUNNING && d->life.actual != ACTUAL_PAUSED)
		return;
	guest_restarts_publish_count(&last_of(d)->restarts, now, clock_wall_ms());
	if (d->life.actual != ACTUAL_RUNNING)
		return;
	if (!d->reboot_requested)
		last_of(d)->restarting = false;
	else if (!last_of(d)->resetting && !d->life.run.stop_requested &&
		 now - d->life.run.powerdown_at_ms >= QUERY_EVERY_MS)
		press_power_button(d);
}

/* The guest restarts, whoever caused it. */
static void on_guest_reset_event(struct domain *d, json_t *event)
{
	bool by_guest = json_is_true(json_object_get(event, "guest"));

	last_of(d)->resets++;
	guest_restarts_count_reset(&last_of(d)->restarts, by_guest, host_now_ms(d->host), clock_wall_ms());
	if (d->reboot_requested) {
		record_reboot_request(d, false);
		if (!guest_end_pauses_qemu(d->spec))
			set_qemu_shutdown_action(d, "poweroff");
	}
	last_of(d)->resetting = false;
	d->life.run.cont_at_ms = d->life.run.powerdown_at_ms = 0;
}

/* ---- QEMU's events ---- */

static void on_guest_shutdown_event(struct domain *d, json_t *event)
{
	const char *reason = json_string_value(json_object_get(event, "reason"));
	bool reboot = reason && (strcmp(reason, "guest-reset") == 0 || strcmp(reason, "host-qmp-system-reset") == 0);
	bool panic = reason && strcmp(reason, "guest-panic") == 0;
	bool held = guest_end_pauses_qemu(d->spec) || d->reboot_requested;

	if (!reason || (!reboot && !json_is_true(json_object_get(event, "guest"))))
		return;
	if (!reboot && !panic && reboot_guest_if_requested(d))
		return;
	d->life.run.guest_reboot |= reboot;
	d->life.run.guest_panicked |= panic;
	d->life.run.guest_shutdown |= !reboot && !panic;
	if (held)
		guest_exit_run_lifecycle_action(d,
						panic	 ? GUEST_END_CRASH
						: reboot ? GUEST_END_REBOOT
							 : GUEST_END_POWEROFF,
						NULL);
}

static void on_guest_panic(struct domain *d, json_t *event)
{
	_cleanup_free_ char *reason = guest_end_describe_panic(event);

	d->life.run.guest_panicked = true;
	if (reason || guest_end_pauses_qemu(d->spec))
		guest_exit_run_lifecycle_action(d, GUEST_END_CRASH, reason);
}

bool guest_exit_ignores_watchdog(const struct domain *d)
{
	return last_of(d)->watchdog_ignored ||
	       migration_rule_post_copy_is_pending(host_find_migration_goal(d->host, d->uuid)) ||
	       domain_live_restore_is_stalled(d);
}

static void on_guest_watchdog_fired(struct domain *d, json_t *event)
{
	last_of(d)->watchdog_ignored = guest_exit_ignores_watchdog(d);
	if (!last_of(d)->watchdog_ignored)
		guest_exit_run_lifecycle_action(d, GUEST_END_WATCHDOG, NULL);
}

static void on_guest_resumed(struct domain *d, json_t *event)
{
	last_of(d)->watchdog_ignored = false;
}

/* ---- the part ---- */

/* Whether the guest is down, and begins again in the same QEMU. */
static bool is_guest_restarting(const struct domain *d)
{
	return last_of(d)->restarting && (d->life.actual == ACTUAL_PAUSED || d->life.run.resuming);
}

static const char *guest_exit_status_reason(const struct domain *d)
{
	return is_guest_restarting(d) ? "its guest restarts" : last_of(d)->reason;
}

static Gantry__StallCause guest_exit_stall_cause(const struct domain *d)
{
	return last_of(d)->reason && !last_of(d)->kept ? STALL(CORE_DUMP) : STALL(NONE);
}

static void report_guest_exit_status(const struct domain *d, Gantry__DomainReport *report)
{
	const struct guest_exit_state *last = last_of(d);

	report->guest_restarts = last->restarts.reported;
	report->guest_restarts_ms = last->restarts.reported_wall;
	pb_set_string(&report->kept, last->kept);
	report->restarting = is_guest_restarting(d);
}

static void clear_guest_exit_state(struct domain *d)
{
	free(last_of(d)->kept);
	free(last_of(d)->reason);
	d->reboot_requested = false;
}

static const struct qemu_event events[] = {{"SHUTDOWN", on_guest_shutdown_event}, {"GUEST_PANICKED", on_guest_panic},
					   {"WATCHDOG", on_guest_watchdog_fired}, {"RESET", on_guest_reset_event},
					   {"RESUME", on_guest_resumed},	  {0}};

const struct domain_part domain_last_part = {
	.size = sizeof(struct guest_exit_state),
	.events = events,
	.reconcile = reconcile_guest_reboot,
	.reason = guest_exit_status_reason,
	.stall_cause = guest_exit_stall_cause,
	.report = report_guest_exit_status,
	.forget = clear_guest_exit_state,
};
