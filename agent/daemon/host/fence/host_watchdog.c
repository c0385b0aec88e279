#include "agent/daemon/host/fence/host_watchdog.h"

#include <unistd.h>

#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/host/goals_record.h"
#include "agent/daemon/host/fence/watchdog_device.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"

#define ARMED_FILE PATH_RUN "/agent-watchdog"

void host_watchdog_init(struct agent *a)
{
	if (a->host.conf.watchdog[0] == '\0')
		return;
	/* No keepalive here: whether this host is fenced is known in the first pass. */
	a->watchdog.was_armed = a->watchdog.wanted = access(ARMED_FILE, F_OK) == 0;
	a->watchdog.device = watchdog_device_start(a->host.conf.watchdog, a->host.conf.watchdog_timeout_s, ARMED_FILE);
}

bool host_watchdog_guards(struct agent *a)
{
	const Gantry__SelfFenceGoal *goal = a->self_fence_goal;
	const bool needed = selffence_is_watchdog_used(goal, a->host.goals && a->host.goals->disarmed);
	struct host_watchdog *w = &a->watchdog;
	struct err fault = {0};

	if (w->device) {
		watchdog_device_set_relied_on(w->device, needed);
		w->armed = watchdog_device_is_armed(w->device, &fault);
	}
	if (w->armed && !w->was_armed)
		log_notice("watchdog %s resets this host after %u s without a keepalive", a->host.conf.watchdog,
			   a->host.conf.watchdog_timeout_s);
	w->was_armed |= w->armed;
	if (!w->device || w->armed || *fault.text)
		host_condition_set(&a->host, CONDITION(HOST_WATCHDOG_UNAVAILABLE), *fault.text ? fault.text : NULL);
	/* Nobody counts the timeout of a watchdog that has not been reported. */
	return w->device && needed && (w->was_armed || !goal || goal->watchdog_recorded);
}

void host_watchdog_arm_and_feed(struct agent *a)
{
	struct host_watchdog *w = &a->watchdog;

	if (a->stopping || !w->device)
		return;
	w->wanted |= a->selffence.ever_quorate;
	watchdog_device_feed_until(w->device, w->wanted ? selffence_feed_until_ms(&a->selffence) : 0);
}

const char *host_watchdog_device_if_armed(const struct agent *a)
{
	return a->watchdog.armed && !a->watchdog.withdrawing ? a->host.conf.watchdog : "";
}

/* Only the change counts: before it was recorded, a report with the watchdog may still be on its way into the log. */
static bool is_watchdog_withdrawn(const struct agent *a)
{
	return a->watchdog.withdrawing && a->self_fence_goal && !a->self_fence_goal->watchdog_recorded;
}

/* A confirmation by timeout releases all domains of the host, not only the HA domains. */
static bool is_watchdog_needed_without_agent(const struct agent *a)
{
	if (!a->selffence.guarded || is_watchdog_withdrawn(a))
		return false;
	for (const struct domain *d = a->host.domains; d; d = d->next)
		if (d->life.actual != ACTUAL_ABSENT)
			return true;
	return a->unmanaged;
}

bool host_watchdog_withdraw(struct agent *a)
{
	if (!a->watchdog.armed || !a->self_fence_goal || !is_watchdog_needed_without_agent(a))
		return false;
	a->watchdog.withdrawing |= a->host.goals && a->self_fence_goal->watchdog_recorded;
	host_schedule_reconcile(&a->host);
	return !selffence_needs_heartbeats(&a->selffence, clock_boot_ms());
}

void host_watchdog_shutdown(struct agent *a)
{
	bool needed = is_watchdog_needed_without_agent(a);

	if (!a->watchdog.device)
		return;
	if (needed && a->watchdog.armed)
		log_notice("watchdog %s stays armed: domains are running, and the next agent must continue "
			   "the keepalives",
			   a->host.conf.watchdog);
	if (!needed) {
		selffence_set_guarded(&a->selffence, false, clock_boot_ms());
		goals_record_save_self_fence(a);
	}
	watchdog_device_stop(a->watchdog.device, !needed);
	a->watchdog = (struct host_watchdog){0};
}
