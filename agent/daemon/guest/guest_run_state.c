#include "agent/daemon/guest/guest_run_state.h"

#include <stdlib.h>
#include <string.h>

#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/domain/domain_call.h"
#include "agent/daemon/domain/domain_event.h"
#include "agent/daemon/domain/job_slot.h"
#include "agent/daemon/guest/domain_io.h"
#include "agent/daemon/guest/guest_exit.h"
#include "hypervisor/qemu/qemu_migration.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

#define QUERY_EVERY_MS 10000 /* in case an event was missed */
#define QUERY_BUSY_MS 200
#define REPLY_MS 3000 /* QEMU answers later if it waits for its storage; the guest is then reported as paused */
#define WAKE_EVERY_MS 1000
#define UNRESPONSIVE_MS 30000

struct guest_run_state {
	struct run_state last;
	char *reason;	  /* why `last` keeps the guest stopped; NULL: it does not, or another part says why */
	unsigned queries; /* without an answer */
	bool reported_paused;
	bool paused_asleep; /* a user has paused the suspended guest */
	uint64_t woken_ms;
	uint64_t silent_since_ms; /* 0: QEMU owes no reply */
};

DOMAIN_PART_DATA(struct guest_run_state, run_state_of, guest_run_state)

static bool is_settled(const struct domain *d)
{
	return d->life.actual == ACTUAL_RUNNING || d->life.actual == ACTUAL_PAUSED;
}

/* Before COMMIT a destination only has a copy of the guest, and after it the source has. */
static bool has_guest(const struct domain *d)
{
	return domain_is_alive(d) && d->life.actual != ACTUAL_INCOMING && d->life.actual != ACTUAL_COMPLETE &&
	       d->life.actual != ACTUAL_SERVING;
}

/* ---- the rules ---- */

static void crash_on_accelerator_error(struct domain *d)
{
	char output[QEMU_QUOTE_BYTES];

	qemu_process_quote_log(d->qemu, false, output);
	_cleanup_free_ char *reason = str_printf("QEMU has stopped the guest after an internal error%s%s",
						 *output ? ": " : ", without any output", output);
	guest_exit_run_lifecycle_action(d, GUEST_END_CRASH, reason);
}

/* A previous agent has died at the switchover of a snapshot, where QEMU would wait for ever. This needs no goals,
 * because the guest cannot be on another host: the source of a migration is not ACTUAL_PAUSED. */
static void cancel_orphaned_switchover(struct domain *d, const struct run_state *state)
{
	if (d->life.actual == ACTUAL_PAUSED && strcmp(state->name, "finish-migrate") == 0 &&
	    !domain_job_is_active(d, JOB_SAVE) && !domain_job_is_active(d, JOB_MIGRATION)) {
		domain_qmp_execute(d, "migrate_cancel", NULL, domain_log_qmp_failure);
		domain_qmp_execute(d, "migrate-continue", qemu_migration_continue_args("cancelling"), NULL);
	}
}

void guest_run_state_apply(struct domain *d, const struct run_state *state)
{
	struct guest_run_state *s = run_state_of(d);

	s->last = *state;
	str_set(&s->reason, NULL);
	if (!has_guest(d))
		return;
	switch (state->rule) {
	case RUN_RULE_RUNS:
	case RUN_RULE_PAUSED:
		break;
	case RUN_RULE_IO_ERROR:
		domain_io_record_missed_error(d);
		break;
	case RUN_RULE_SUSPENDED:
		s->reason = str_dup("the guest has suspended itself to RAM");
		break;
	case RUN_RULE_BUSY:
		cancel_orphaned_switchover(d, state);
		[[fallthrough]];
	case RUN_RULE_FOREIGN:
		s->reason = str_printf("QEMU is in the run state '%s', from which the agent does not resume it",
				       state->name);
		break;
	case RUN_RULE_FAILED:
		/* At once, also in a migration or a save: they would replace the state, and pass the guest on. */
		crash_on_accelerator_error(d);
		break;
	case RUN_RULE_WATCHDOG:
		if (guest_exit_ignores_watchdog(d))
			s->last.rule = RUN_RULE_PAUSED;
		[[fallthrough]];
	case RUN_RULE_SHUTDOWN:
	case RUN_RULE_PANICKED:
		if (d->life.actual == ACTUAL_PAUSED)
			guest_exit_detect_from_run_state(d, s->last.rule);
		break;
	}
}

/* ---- querying ---- */

/* Not a domain_call: a QEMU that a stalled migration blocks answers only after the abort, which waits for all calls. */
struct status_query {
	struct host *host;
	char *uuid;
	pid_t pid;
};

static void on_run_state_known(struct domain *d, const json_t *status)
{
	struct run_state state = run_state_from_status(status);
	bool runs = state.rule == RUN_RULE_RUNS;

	/* Usually nothing has changed, and a hundred domains ask often: that needs no pass. */
	if (!runs || d->life.actual != ACTUAL_RUNNING || d->life.error) {
		domain_handle_event(d, (struct life_event){.kind = LIFE_STATUS, .runs = runs}, NULL);
		if (runs && is_settled(d))
			str_set(&d->life.error, NULL);
	}
	guest_run_state_apply(d, &state);
}

static void on_status_reply(void *data, int rc, json_t *ret, const struct err *err)
{
	struct status_query *query = data;
	struct domain *d = host_find_domain(query->host, query->uuid);

	if (d && d->qemu && qemu_process_pid(d->qemu) == query->pid) {
		run_state_of(d)->queries--;
		if (rc == 0 && domain_is_alive(d))
			on_run_state_known(d, ret);
	}
	free(query->uuid);
	free(query);
}

void guest_run_state_query(struct domain *d)
{
	struct qmp *qmp = domain_qmp(d);
	struct status_query *query;

	if (!qmp)
		return;
	d->status_at_ms = host_now_ms(d->host);
	query = mem_alloc(sizeof(*query));
	*query = (struct status_query){.host = d->host, .uuid = str_dup(d->uuid), .pid = qemu_process_pid(d->qemu)};
	if (qmp_execute(qmp, "query-status", NULL, on_status_reply, query) == 0) {
		run_state_of(d)->queries++;
		return;
	}
	free(query->uuid);
	free(query);
}

/* A QEMU whose guest is known to have ended is not asked: it may be exiting. */
static void on_run_state_event(struct domain *d, json_t *event)
{
	if (has_guest(d) && !guest_exit_blocks_resume(d))
		guest_run_state_query(d);
}

/* A reset ends each state but that of a running guest. */
static void on_reset_event(struct domain *d, json_t *event)
{
	if (run_state_of(d)->last.rule != RUN_RULE_RUNS)
		on_run_state_event(d, event);
}

static void on_resume_event(struct domain *d, json_t *event)
{
	guest_run_state_apply(d, &(struct run_state){.rule = RUN_RULE_RUNS});
}

/* ---- the part ---- */

bool guest_run_state_blocks_resume(const struct domain *d)
{
	return run_state_of(d)->queries > 0 || !run_rule_allows_cont(run_state_of(d)->last.rule);
}

enum actual_state guest_run_state_to_report(struct domain *d, enum actual_state actual)
{
	struct guest_run_state *s = run_state_of(d);
	bool querying = s->queries > 0 && host_now_ms(d->host) - d->status_at_ms < REPLY_MS;
	/* Such a guest may never have run here. */
	bool is_to_pause = d->life.goal && d->life.goal->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_PAUSED;

	if ((actual == ACTUAL_PAUSED && querying && !is_to_pause && !domain_io_error_message(d)) ||
	    (actual == ACTUAL_STARTING && d->life.run.resuming))
		return s->reported_paused ? ACTUAL_PAUSED : ACTUAL_RUNNING;
	s->reported_paused = actual == ACTUAL_PAUSED;
	return actual;
}

/* A suspended guest sleeps on, unless a user has asked for what only a running one can do: to shut down, or to end a
 * pause. */
static void wake_guest_if_needed(struct domain *d)
{
	struct guest_run_state *s = run_state_of(d);
	const Gantry__DomainGoal *goal = d->life.goal;
	uint64_t now = host_now_ms(d->host);

	if (s->last.rule != RUN_RULE_SUSPENDED || !goal) {
		s->paused_asleep = false;
	} else if (goal->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_PAUSED) {
		s->paused_asleep = true;
	} else if ((s->paused_asleep || goal->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED) &&
		   now - s->woken_ms >= WAKE_EVERY_MS) {
		s->woken_ms = now;
		domain_qmp_execute(d, "system_wakeup", NULL, domain_log_qmp_failure);
	}
}

static void detect_unresponsive_qemu(struct domain *d)
{
	struct guest_run_state *s = run_state_of(d);
	bool silent = !domain_qmp(d) || s->queries > 0 || domain_has_pending_qmp_call(d);
	uint64_t now = host_now_ms(d->host);

	s->silent_since_ms = silent && is_settled(d) ? s->silent_since_ms ?: now : 0;
	if (!silent)
		domain_condition_set(d, CONDITION(QEMU_UNRESPONSIVE), NULL);
	else if (s->silent_since_ms && now - s->silent_since_ms >= UNRESPONSIVE_MS)
		domain_condition_set(d, CONDITION(QEMU_UNRESPONSIVE), "its QEMU does not answer");
}

static void reconcile_run_state(struct domain *d)
{
	const struct guest_run_state *s = run_state_of(d);

	detect_unresponsive_qemu(d);
	if (!is_settled(d) || d->life.pending != 0 || s->queries > 0)
		return;
	if (host_now_ms(d->host) - d->status_at_ms >= (s->last.rule == RUN_RULE_BUSY ? QUERY_BUSY_MS : QUERY_EVERY_MS))
		guest_run_state_query(d);
	wake_guest_if_needed(d);
}

static const char *run_state_reason(const struct domain *d)
{
	return d->life.actual == ACTUAL_PAUSED ? run_state_of(d)->reason : NULL;
}

static Gantry__StallCause run_state_stall_cause(const struct domain *d)
{
	return run_state_of(d)->last.rule == RUN_RULE_SUSPENDED ? STALL(SUSPENDED) : STALL(RUN_STATE);
}

static void clear_run_state(struct domain *d)
{
	free(run_state_of(d)->reason);
	*run_state_of(d) = (struct guest_run_state){0};
}

static const struct qemu_event events[] = {
	{"STOP", on_run_state_event}, {"SUSPEND", on_run_state_event}, {"WAKEUP", on_run_state_event},
	{"RESET", on_reset_event},    {"RESUME", on_resume_event},     {0},
};

const struct domain_part guest_run_state_part = {
	.size = sizeof(struct guest_run_state),
	.events = events,
	.reconcile = reconcile_run_state,
	.reason = run_state_reason,
	.stall_cause = run_state_stall_cause,
	.on_qemu_replaced = clear_run_state,
	.forget = clear_run_state,
};
