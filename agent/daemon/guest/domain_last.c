#include "agent/daemon/guest/domain_last.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/core/guest_restarts.h"
#include "agent/core/migration_rule.h"
#include "agent/daemon/domain/domain_call.h"
#include "agent/daemon/domain/domain_event.h"
#include "agent/daemon/guest/core_file.h"
#include "agent/daemon/guest/domain_fill.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"

#define ASK_EVERY_MS 10000

/* ---- the end of a guest ---- */

static const char *const said[] = {
	[GUEST_END_POWEROFF] = "the guest shut down",
	[GUEST_END_REBOOT] = "the guest restarted and on_reboot ends it",
	[GUEST_END_CRASH] = "the guest panicked",
	[GUEST_END_WATCHDOG] = DOMAIN_END_WATCHDOG_FIRED,
};

struct last {
	bool held;  /* the guest has ended, and QEMU is paused */
	char *kept; /* Domain.kept; NULL: it is not kept */
	enum { REBOOT_NONE, REBOOT_ASKED, REBOOT_RESETS } reboot;
	unsigned resets;
	struct guest_restarts restarts; /* by the guest itself */
	bool restarting;		/* from the shutdown of the guest until it runs again */
};

DOMAIN_PART_DATA(struct last, last_of, domain_last)

struct last_core {
	struct domain *domain;
	enum guest_end end;
	char *reason, *path;
};

static void domain_last_finish(struct domain *d, enum guest_end end, const char *reason)
{
	if (end == GUEST_END_WATCHDOG)
		domain_end_hung(d, reason);
	else if (end == GUEST_END_CRASH)
		domain_end(d, END_CRASHED, reason);
	else
		domain_quit(d, reason);
}

static void domain_last_on_core(void *data, int rc, const struct err *err)
{
	struct last_core *core = data;
	struct domain *d = core->domain;
	_cleanup_free_ char *reason =
		rc == 0 ? str_printf("%s; its memory is in %s on %s", core->reason, core->path, d->host->conf.name)
			: str_printf("%s; there is no core: %s", core->reason, err->text);

	if (rc < 0)
		unlink(core->path);
	if (d->life.actual != ACTUAL_STOPPING)
		domain_last_finish(d, core->end, reason);
	free(core->path);
	free(core->reason);
	free(core);
}

static void domain_last_take_core(struct domain *d, enum guest_end end, const char *reason)
{
	struct last_core *core = mem_alloc(sizeof(*core));
	_cleanup_close_ int fd = -1;
	_cleanup_free_ char *text = NULL;
	struct err err;
	int rc;

	*core = (struct last_core){.domain = d, .end = end, .reason = str_dup(reason)};
	rc = core_file_create(d, &fd, &core->path, &err);
	if (rc == 0) {
		log_notice("domain %s: %s; its memory is written to %s", d->name, reason, core->path);
		rc = core_file_write(d, fd, domain_last_on_core, core, &err);
	}
	if (rc == 0) {
		text = str_printf("%s; its memory is being written to %s", reason, core->path);
		str_set(&d->life.error, text);
		return;
	}
	text = str_printf("%s; there is no core: %s", reason, err.text);
	if (core->path)
		unlink(core->path);
	free(core->path);
	free(core->reason);
	free(core);
	domain_last_finish(d, end, text);
}

static void domain_last_keep(struct domain *d, enum guest_end end, const char *reason)
{
	log_notice("domain %s: %s; it is kept as it is", d->name, reason);
	str_set(&last_of(d)->kept, guest_end_word(end));
	str_set(&d->life.error, reason);
	domain_ask(d, "stop", NULL, domain_minor_done);
}

void domain_last_ended(struct domain *d, enum guest_end end, const char *reason)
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
	reason = reason ? reason : said[end];
	host_wake(d->host);
	switch (at_home && !requested ? guest_end_act(d->spec, end) : GUEST_END_GO) {
	case GUEST_END_GO:
		domain_last_finish(d, end, reason);
		return;
	case GUEST_END_CORE:
		domain_last_take_core(d, end, reason);
		return;
	case GUEST_END_KEEP:
		domain_last_keep(d, end, reason);
		return;
	}
}

/* The guest has shut down. Returns true if it was asked to restart, and does. */
static bool goes_down(struct domain *d)
{
	if (last_of(d)->reboot != REBOOT_ASKED || d->life.run.stop_asked)
		return false;
	log_notice("domain %s: its guest has shut down and restarts", d->name);
	/* If QEMU cannot be reached now, its status will show this state again. */
	if (domain_ask(d, "system_reset", NULL, domain_minor_done) == 0)
		last_of(d)->reboot = REBOOT_RESETS;
	last_of(d)->restarting = true;
	return true;
}

void domain_last_found(struct domain *d, const char *status)
{
	if (last_of(d)->held || last_of(d)->reboot == REBOOT_RESETS)
		return;
	if (strcmp(status, "watchdog") == 0) {
		domain_last_ended(d, GUEST_END_WATCHDOG, NULL);
	} else if (strcmp(status, "guest-panicked") == 0) {
		d->life.run.guest_panicked = true;
		domain_last_ended(d, GUEST_END_CRASH, NULL);
	} else if (strcmp(status, "shutdown") == 0) {
		/* Unless the specification holds an ended guest, only a restart leaves QEMU in this state: the previous
		 * agent had requested it. */
		if (!guest_end_is_held(d->spec))
			last_of(d)->reboot = REBOOT_ASKED;
		if (goes_down(d))
			return;
		d->life.run.guest_shutdown = true;
		domain_last_ended(d, GUEST_END_POWEROFF, NULL);
	}
}

bool domain_last_holds(const struct domain *d)
{
	return last_of(d)->held || core_file_is_written(d) || last_of(d)->reboot == REBOOT_RESETS ||
	       d->life.run.guest_shutdown || d->life.run.guest_reboot || d->life.run.guest_panicked;
}

bool domain_last_is_kept(const struct domain *d)
{
	return last_of(d)->kept;
}

bool domain_last_has_ended(const struct domain *d)
{
	return last_of(d)->held;
}

unsigned domain_last_resets(const struct domain *d)
{
	return last_of(d)->resets;
}

/* ---- restart ---- */

static int domain_last_on_shutdown(struct domain *d, const char *action)
{
	return domain_ask(d, "set-action", json_pack("{s:s}", "shutdown", action), domain_minor_done);
}

int domain_last_reboot(struct domain *d, struct err *err)
{
	if (d->life.actual != ACTUAL_RUNNING)
		return err_set(err, EAGAIN,
			       "domain '%s' is %s on host '%s': only a running guest can be asked to restart", d->name,
			       reconcile_state_word(d->life.actual), d->host->conf.name);
	/* In this order: QEMU must not exit when the guest has shut down. */
	if (domain_last_on_shutdown(d, "pause") < 0 || domain_ask(d, "system_powerdown", NULL, domain_minor_done) < 0)
		return err_set(err, ENOTCONN, "domain '%s': its QEMU does not answer", d->name);
	last_of(d)->reboot = REBOOT_ASKED;
	d->life.run.powerdown_at_ms = host_now_ms(d->host);
	return 0;
}

/* Asks a guest again that was not listening yet. */
static void tend(struct domain *d)
{
	uint64_t now = host_now_ms(d->host);

	if (d->life.actual != ACTUAL_RUNNING && d->life.actual != ACTUAL_PAUSED)
		return;
	guest_restarts_tick(&last_of(d)->restarts, now, clock_wall_ms());
	if (last_of(d)->reboot == REBOOT_NONE && d->life.actual == ACTUAL_RUNNING)
		last_of(d)->restarting = false;
	if (last_of(d)->reboot != REBOOT_ASKED || d->life.actual != ACTUAL_RUNNING || d->life.run.stop_asked ||
	    now - d->life.run.powerdown_at_ms < ASK_EVERY_MS)
		return;
	d->life.run.powerdown_at_ms = now;
	domain_ask(d, "system_powerdown", NULL, domain_minor_done);
}

/* The guest restarts, whoever caused it. */
static void on_reset(struct domain *d, json_t *event)
{
	bool by_guest = json_is_true(json_object_get(event, "guest"));

	last_of(d)->resets++;
	guest_restarts_reset(&last_of(d)->restarts, by_guest, host_now_ms(d->host), clock_wall_ms());
	if (last_of(d)->reboot != REBOOT_NONE && !guest_end_is_held(d->spec))
		domain_last_on_shutdown(d, "poweroff");
	last_of(d)->reboot = REBOOT_NONE;
	d->life.run.cont_at_ms = d->life.run.powerdown_at_ms = 0;
}

/* ---- QEMU's events ---- */

static void on_shutdown(struct domain *d, json_t *event)
{
	const char *reason = json_string_value(json_object_get(event, "reason"));
	bool reboot = reason && (strcmp(reason, "guest-reset") == 0 || strcmp(reason, "host-qmp-system-reset") == 0);
	bool panic = reason && strcmp(reason, "guest-panic") == 0;
	bool held = guest_end_is_held(d->spec) || last_of(d)->reboot != REBOOT_NONE;

	if (!reason || (!reboot && !json_is_true(json_object_get(event, "guest"))))
		return;
	if (!reboot && !panic && goes_down(d))
		return;
	d->life.run.guest_reboot |= reboot;
	d->life.run.guest_panicked |= panic;
	d->life.run.guest_shutdown |= !reboot && !panic;
	if (held)
		domain_last_ended(d, panic ? GUEST_END_CRASH : reboot ? GUEST_END_REBOOT : GUEST_END_POWEROFF, NULL);
}

static void on_panic(struct domain *d, json_t *event)
{
	d->life.run.guest_panicked = true;
	if (guest_end_is_held(d->spec))
		domain_last_ended(d, GUEST_END_CRASH, NULL);
}

/* A watchdog that fires while the guest waits for its memory or its backup proves nothing, and the guest is resumed.
 */
static void on_watchdog(struct domain *d, json_t *event)
{
	if (!migration_rule_memory_is_awaited(host_migration_goal(d->host, d->uuid)) && !domain_fill_waits(d))
		domain_last_ended(d, GUEST_END_WATCHDOG, NULL);
}

/* ---- the part ---- */

/* Whether the guest is down, and begins again in the same QEMU. */
static bool is_restarting(const struct domain *d)
{
	return last_of(d)->restarting && d->life.actual == ACTUAL_PAUSED;
}

static const char *reason(const struct domain *d)
{
	return is_restarting(d) ? "its guest restarts" : NULL;
}

static void report(const struct domain *d, Gantry__DomainReport *report)
{
	const struct last *last = last_of(d);

	report->guest_restarts = last->restarts.reported;
	report->guest_restarts_ms = last->restarts.reported_wall;
	pb_set_string(&report->kept, last->kept);
	report->restarting = is_restarting(d);
}

static void forget(struct domain *d)
{
	free(last_of(d)->kept);
}

static const struct qemu_event events[] = {
	{"SHUTDOWN", on_shutdown}, {"GUEST_PANICKED", on_panic}, {"WATCHDOG", on_watchdog}, {"RESET", on_reset}, {0}};

const struct domain_part domain_last_part = {
	.size = sizeof(struct last),
	.events = events,
	.tend = tend,
	.reason = reason,
	.report = report,
	.forget = forget,
};
