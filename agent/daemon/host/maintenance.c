#include "agent/daemon/host/maintenance.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/wait.h>
#include <unistd.h>

#include "agent/daemon/domain/host_probe.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/base/spawn.h"
#include "lib/base/subprocess.h"
#include "lib/pb/pb.h"

#define POLL_MS 500
#define RESULT_MAX 4096
#define REBOOT_TAKES_MS 30000 /* for the request of the reboot, not for the reboot itself */

/* ---- steps ------------------------------------------------------------------------------ */

/* Reads the result of the run with this number, "ID ok TEXT" or "ID failed TEXT" (maintenance_run.c). */
static bool maintenance_read_hook_result(uint64_t id, Gantry__MaintenanceReport *ret)
{
	struct buf text = {0};
	uint64_t of = 0;
	int at = 0;
	char status[8];
	bool found = atomic_file_read(PATH_MAINTENANCE_STATE "/result", RESULT_MAX, &text, NULL) == 0 &&
		     sscanf(buf_str(&text), "%" SCNu64 " %7s %n", &of, status, &at) >= 2 && of == id;

	if (found) {
		ret->ok = strcmp(status, "ok") == 0;
		pb_set_string(&ret->text, buf_str(&text) + at);
	}
	buf_free(&text);
	return found;
}

static bool have_maintenance_hooks_started(uint64_t id)
{
	struct buf text = {0};
	bool begun = atomic_file_read(PATH_MAINTENANCE_STATE "/begun", RESULT_MAX, &text, NULL) == 0 &&
		     strtoull(buf_str(&text), NULL, 10) == id;

	buf_free(&text);
	return begun;
}

static bool are_maintenance_hooks_running(void)
{
	int fd = open(PATH_MAINTENANCE_STATE "/lock", O_RDWR | O_CLOEXEC);
	bool held = fd >= 0 && flock(fd, LOCK_SH | LOCK_NB) < 0;

	if (fd >= 0)
		close(fd);
	return held;
}

static int maintenance_spawn_hook_runner(struct agent *a, uint64_t id, struct err *err)
{
	_cleanup_free_ char *number = str_printf("%" PRIu64, id);
	const char *argv[] = {"gantry-agent", "--maintenance", number, NULL};
	const struct spawn_options options = {.argv = argv, .program = "/proc/self/exe", .new_session = true};

	return spawn_start(&options, &a->maintenance.child, err);
}

static void maintenance_set_report(struct agent *a, uint64_t id, bool ok, const char *text)
{
	Gantry__MaintenanceReport *update = PB_NEW(Gantry__MaintenanceReport, gantry__maintenance_report__init);

	update->id = id;
	update->ok = ok;
	pb_set_string(&update->text, text);
	if (a->maintenance.report)
		gantry__maintenance_report__free_unpacked(a->maintenance.report, NULL);
	a->maintenance.report = update;
	host_schedule_reconcile(&a->host);
}

static void maintenance_run_hooks(struct agent *a, uint64_t id)
{
	Gantry__MaintenanceReport result = GANTRY__MAINTENANCE_REPORT__INIT;
	struct err err;

	if (a->maintenance.child || are_maintenance_hooks_running())
		return;
	if (maintenance_read_hook_result(id, &result)) {
		log_notice("maintenance: %s", result.text);
		/* If a step has upgraded QEMU, the roll must learn of that together with the result. */
		host_probe_refresh(&a->host);
		maintenance_set_report(a, id, result.ok, result.text);
		pb_set_string(&result.text, NULL);
		return;
	}
	/* The steps are not repeated automatically: one that takes the host down would do so for ever. */
	if (have_maintenance_hooks_started(id)) {
		maintenance_set_report(a, id, false,
				       "its maintenance steps were interrupted: see " PATH_MAINTENANCE_STATE
				       "/log there");
		return;
	}
	if (maintenance_spawn_hook_runner(a, id, &err) < 0)
		maintenance_set_report(a, id, false, err.text);
}

/* ---- reboot ------------------------------------------------------------------------------------ */

static void maintenance_on_reboot_sent(void *data, const struct subprocess_result *result)
{
	struct agent *a = data;
	struct err err;

	if (subprocess_check_exit(result, "systemctl reboot", &err) == 0 || !a->host.goals ||
	    !a->host.goals->maintenance)
		return;
	log_error("the host cannot be rebooted: %s", err.text);
	maintenance_set_report(a, a->host.goals->maintenance->id, false, err.text);
}

static void maintenance_reboot_host(struct agent *a, const Gantry__MaintenanceGoal *goal)
{
	static const char *const argv[] = {"systemctl", "reboot", NULL};
	const struct subprocess_options options = {.argv = argv, .timeout_ms = REBOOT_TAKES_MS};
	struct err err;

	/* The reboot is done: the cluster does not know yet. */
	if (strcmp(goal->reboot, a->boot) != 0 || a->maintenance.rebooted == goal->id)
		return;
	a->maintenance.rebooted = goal->id;
	log_notice("a rolling maintenance reboots this host");
	if (subprocess_run(a->host.loop, &options, maintenance_on_reboot_sent, a, NULL, &err) < 0)
		maintenance_set_report(a, goal->id, false, err.text);
}

/* ---- the goals ------------------------------------------------------------------------------------ */

void maintenance_apply_goals(struct agent *a)
{
	const Gantry__MaintenanceGoal *goal = a->host.goals ? a->host.goals->maintenance : NULL;
	uint64_t now = host_now_ms(&a->host);

	if (a->maintenance.child && waitpid(a->maintenance.child, NULL, WNOHANG) != 0) {
		a->maintenance.child = 0;
		a->maintenance.check_ms = 0;
	}
	if (!goal || (a->maintenance.report && a->maintenance.report->id == goal->id) || now < a->maintenance.check_ms)
		return;
	a->maintenance.check_ms = now + POLL_MS;
	if (goal->reboot[0] != '\0')
		maintenance_reboot_host(a, goal);
	else
		maintenance_run_hooks(a, goal->id);
}

void maintenance_report(const struct agent *a, Gantry__AgentReport *report)
{
	const Gantry__MaintenanceGoal *goal = a->host.goals ? a->host.goals->maintenance : NULL;

	if (goal && a->maintenance.report && a->maintenance.report->id == goal->id)
		report->maintenance = pb_clone(a->maintenance.report);
}
