#include "agent/core/domain_life.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "agent/core/selffence.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/mutant.h"
#include "lib/cluster/migration.h"

#define START_RETRY_MS 30000
#define START_PAUSE_MS 500
#define START_PAUSE_MAX_MS 5000
#define CONT_EVERY_MS 1000
#define POWERDOWN_EVERY_MS 10000
#define LEASE_AGAIN_MS 2000
#define DISKS_AGAIN_MS 2000
#define ACTIVATE_AGAIN_MS 200
#define ACTIVATE_RETRY_MS 600000 /* the only copy of a guest must outlast the takeover of a NAS */
#define SETTLE_AGAIN_MS 500
#define KILL_TIMEOUT_MS 5000 /* a killed process that lives longer than this is held up by the kernel */
#define DESTROY_QUIT_MS 1500 /* below SELFFENCE_KILL_TAKES_MS: a fence never waits longer for a QEMU that hangs */
static_assert(DESTROY_QUIT_MS < SELFFENCE_KILL_TAKES_MS, "a destroy under way must not outlast the self-fence");

/* Conditions that a row of the table may require. */
enum fact {
	FAILED = 1 << 0, /* the event's rc is negative */
	QMP_UP = 1 << 1, /* QMP */
	DUE = 1 << 2,	 /* not_before_ms has passed */
	RUNS = 1 << 3,	 /* QEMU reports a running guest */
	HELD = 1 << 4,	 /* the guest must not continue now */
	PAUSED = 1 << 5, /* the goal is a paused guest */
	DESTINATION = 1 << 6,
	ACTIVATING = 1 << 7,
	SETTLING = 1 << 8,
	HAS_RUN = 1 << 9,
	ADOPTED = 1 << 10,
	CUT_SHORT = 1 << 11,
	IMAGE = 1 << 12,    /* the QEMU restores an image */
	OFFERED = 1 << 13,  /* the leases are offered to a destination */
	CONT_DUE = 1 << 14, /* the last attempt is long enough ago */
	IDLE = 1 << 15,	    /* no operation is pending */
	DISOWNED = 1 << 16,
	QEMU_ALIVE = 1 << 17, /* the process is alive */
	QUIT_DUE = 1 << 18,   /* it was asked to quit, and the time for that is over */
	DISKS_INACTIVE = 1 << 19,
	MEMORY_SENT = 1 << 20,
};

#define IS(state) (1u << ACTUAL_##state)
#define IS_HERE                                                                                                        \
	(IS(STARTING) | IS(RUNNING) | IS(PAUSED) | IS(INCOMING) | IS(COMPLETE) | IS(OUTGOING) | IS(OUTGOING_HELD) |    \
	 IS(SERVING) | IS(SAVING))
#define INACTIVATES_DISKS (IS(INCOMING) | IS(COMPLETE) | IS(OUTGOING) | IS(OUTGOING_HELD) | IS(SAVING))
#define IS_ANY (IS_HERE | IS(STOPPING) | IS(ENDED))
#define STAYS ((enum actual_state) - 1)

typedef void (*life_fn)(struct domain_life *l, const struct life_event *e, struct life_todo *todo);

struct transition {
	enum life_event_kind event;
	unsigned from;	      /* states */
	unsigned need, never; /* facts */
	enum actual_state to;
	enum life_action todo[3];
	life_fn also;	     /* called after the state has changed; its own actions come after `todo` */
	enum domain_end end; /* END_NONE: the QEMU continues */
	const char *reason;  /* the reason of that end; NULL: the event's text */
};

/* ---- helpers ---- */

/* Errors that may be gone a moment later. */
static bool is_transient_error(int rc)
{
	switch (-rc) {
	case EAGAIN:
	case EBUSY:
	case EIO:
	case ETIMEDOUT:
	case EHOSTUNREACH:
	case ENETUNREACH:
	case ECONNREFUSED:
	case ECONNRESET:
	case ENOTCONN:
		return true;
	default:
		return false;
	}
}

/* Errors that last until somebody frees space. */
static bool is_out_of_space_error(int rc)
{
	return rc == -ENOSPC || rc == -EDQUOT;
}

static void add_lifecycle_action(struct life_todo *todo, enum life_action action)
{
	assert(todo->n < LIFE_TODO_MAX);
	if (action != DO_NOTHING)
		todo->list[todo->n++] = action;
}

static void set_persisted_domain_stage(struct domain_life *l, enum record_stage stage, struct life_todo *todo)
{
	l->stage = stage;
	add_lifecycle_action(todo, DO_RECORD);
}

/* ---- ends ---- */

static void set_domain_stop_reason(struct domain_life *l, enum domain_end end, const char *reason)
{
	if (l->run.end != END_NONE)
		return;
	l->run.end = end;
	str_set(&l->run.end_reason, reason);
}

static void terminate_domain(struct domain_life *l, enum domain_end end, const char *reason, struct life_todo *todo)
{
	if (l->actual == ACTUAL_ABSENT)
		return;
	set_domain_stop_reason(l, end, reason);
	if (l->actual == ACTUAL_ENDED)
		return;
	l->actual = ACTUAL_STOPPING;
	if (l->run.lives)
		add_lifecycle_action(todo, DO_KILL);
}

static void on_domain_terminate(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	terminate_domain(l, e->end, e->text, todo);
}

/* Asks QEMU to quit first, if it can be asked, so that it writes its caches. */
static void on_domain_quit_request(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	if (l->pending > 0 || !e->qmp_connected) {
		terminate_domain(l, e->end, e->text, todo);
		return;
	}
	set_domain_stop_reason(l, e->end, e->text);
	l->actual = ACTUAL_STOPPING;
	l->run.quit_at_ms = e->now_ms + DESTROY_QUIT_MS;
	add_lifecycle_action(todo, DO_QUIT);
}

/* Finds out why a QEMU ended that nobody had told to. */
static void on_unexpected_qemu_exit(struct domain_life *l, const struct life_event *e)
{
	struct life_run *run = &l->run;
	enum domain_end end = domain_outcome_of_exit(&(struct domain_exit){
		.actual = l->actual,
		.incoming = run->incoming,
		.activating = run->activating,
		.has_run = run->has_run,
		.guest_shutdown = run->guest_shutdown,
		.guest_reboot = run->guest_reboot,
		.guest_panicked = run->guest_panicked,
	});
	_cleanup_free_ char *text = NULL;

	if (end == END_GONE)
		text = str_printf("the %s QEMU ended %s", l->actual == ACTUAL_SERVING ? "serving" : "incoming",
				  e->text);
	else if (run->guest_panicked)
		text = str_dup("the guest panicked");
	else if (end == END_STOPPED)
		text = str_dup(run->guest_reboot ? "the guest restarted and on_reboot ends it" : "the guest shut down");
	else
		text = str_printf("QEMU ended %s", e->text);
	set_domain_stop_reason(l, end, text);
}

static void on_domain_start_failed(struct domain_life *l, const struct life_event *e, struct life_todo *todo);

/* A QEMU that fails closes its sockets first, so the agent may have given the start up before QEMU has exited. */
static void add_output_to_start_failure(struct life_run *run, const char *output)
{
	bool failed = run->end == END_FAILED || run->end == END_RETRY || (run->end == END_CRASHED && run->activating);
	char *reason;

	if (!failed || !output || !*output || strstr(run->end_reason, output))
		return;
	reason = str_printf("%.150s; QEMU's last output: %s", run->end_reason, output);
	free(run->end_reason);
	run->end_reason = reason;
}

static void on_qemu_exited(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	l->run.lives = false;
	add_output_to_start_failure(&l->run, e->output);
	if (e->rc < 0 && l->run.end == END_NONE && l->actual == ACTUAL_STARTING && !l->run.incoming && !l->run.has_run)
		on_domain_start_failed(l, e, todo);
	if (l->run.end == END_NONE)
		on_unexpected_qemu_exit(l, e);
	l->actual = ACTUAL_STOPPING;
}

static void record_final_domain_state(struct domain_life *l, uint64_t generation, Gantry__DomainState state,
				      const char *reason, struct life_todo *todo)
{
	l->ended.generation = generation;
	l->ended.state = state;
	/* A guest that has obeyed its host starts again, unlike one that has ended by itself. */
	l->ended.guest_shutdown = l->run.guest_shutdown && !l->run.host_stop_ms;
	l->ended.guest_reboot = l->run.guest_reboot && !l->run.host_stop_ms;
	l->ended.hung = l->run.hung;
	str_set(&l->ended.reason, reason);
	add_lifecycle_action(todo, DO_RECORD_END);
}

/* The last step: nothing of this QEMU is left. */
static void on_ended_domain_leases_released(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	static const Gantry__DomainState states[] = {
		[END_STOPPED] = GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED,
		[END_CRASHED] = GANTRY__DOMAIN_STATE__DOMAIN_STATE_CRASHED,
		[END_FAILED] = GANTRY__DOMAIN_STATE__DOMAIN_STATE_FAILED,
	};
	enum domain_end end = l->run.end;

	if (end == END_STOPPED || end == END_CRASHED || end == END_FAILED)
		record_final_domain_state(l, l->generation, states[end], l->run.end_reason, todo);
	str_set(&l->error, end == END_RETRY ? l->run.end_reason : NULL);
	if (end != END_RETRY)
		l->retry_until_ms = l->tries = 0;
	free(l->run.end_reason);
	l->run = (struct life_run){0};
}

static void on_incoming_guest_lost(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	record_final_domain_state(l, l->goal->generation, GANTRY__DOMAIN_STATE__DOMAIN_STATE_CRASHED, e->text, todo);
}

/* Not even SIGKILL ends a process before the kernel has an answer to each of its disk requests. */
static void on_qemu_kill_overdue(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	if (l->run.killed)
		str_set(&l->error, "QEMU was killed, but cannot exit until its storage answers");
	l->run.killed = true;
	l->run.quit_at_ms = e->now_ms + KILL_TIMEOUT_MS;
}

static void set_qemu_kill_deadline(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	if (l->run.quit_at_ms == 0)
		l->run.quit_at_ms = e->now_ms + KILL_TIMEOUT_MS;
}

static void apply_domain_ha_policy(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	const Gantry__HaPolicy *policy = l->goal->policy;
	bool left = !policy || policy->isolation != GANTRY__ISOLATION__ISOLATION_STOP;

	if (l->ha == l->goal->ha && l->left == left)
		return;
	l->ha = l->goal->ha;
	l->left = left;
	if (l->actual == ACTUAL_RUNNING || l->actual == ACTUAL_PAUSED)
		set_persisted_domain_stage(l, RECORD_RUNNING, todo);
}

/* ---- starts ---- */

static void begin_domain_start(struct domain_life *l, uint64_t generation, struct life_todo *todo)
{
	l->generation = generation;
	l->actual = ACTUAL_STARTING;
	add_lifecycle_action(todo, DO_CHECK);
}

static void on_domain_start(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	if (l->retry_until_ms == 0 || l->generation != l->goal->generation) {
		l->retry_until_ms = e->now_ms + START_RETRY_MS;
		l->tries = 0;
	}
	/* The disks are in use by this very generation: its guest may have run. */
	l->run.from_image = l->goal->restore && l->goal->restore->used_generation != l->goal->generation;
	begin_domain_start(l, l->goal->generation, todo);
	apply_domain_ha_policy(l, e, todo);
}

static void on_incoming_migration_wanted(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	l->run.incoming = true;
	l->run.task_id = e->task_id;
	begin_domain_start(l, e->generation, todo);
}

/* A snapshot of a stopped domain fails at once if there is no capacity, instead of waiting. */
static bool domain_goal_has_snapshot_work(const struct domain_life *l)
{
	return l->goal && l->goal->snapshot_work != GANTRY__SNAPSHOT_WORK__SNAPSHOT_WORK_NONE;
}

static void on_domain_start_failed(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	uint64_t pause = START_PAUSE_MS << (l->tries < 4 ? l->tries : 4);
	bool no_space = is_out_of_space_error(e->rc) && !domain_goal_has_snapshot_work(l);
	_cleanup_free_ char *text = NULL;

	if (l->run.incoming) {
		add_lifecycle_action(todo, DO_REPORT_RESERVED);
		terminate_domain(l, END_GONE, e->text, todo);
		return;
	}
	if (!no_space && (!is_transient_error(e->rc) || e->now_ms >= l->retry_until_ms)) {
		terminate_domain(l, END_FAILED, e->text, todo);
		return;
	}
	if (no_space)
		l->retry_until_ms = e->now_ms + START_RETRY_MS;
	l->tries++;
	l->not_before_ms = MUTANT(start_not_retried)
				   ? UINT64_MAX
				   : e->now_ms + (pause < START_PAUSE_MAX_MS ? pause : START_PAUSE_MAX_MS);
	text = str_printf("%s%s", e->text, no_space ? "; it starts when there is capacity" : "");
	terminate_domain(l, END_RETRY, text, todo);
}

/* The guest runs, or is paused as requested. */
static void on_guest_running(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	l->run.activating = l->run.resuming = l->run.resume_refused = false;
	l->run.has_run = true;
	str_set(&l->error, NULL);
	l->retry_until_ms = l->tries = l->not_before_ms = 0;
}

static void on_guest_first_run(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	on_guest_running(l, e, todo);
	set_persisted_domain_stage(l, RECORD_RUNNING, todo);
	add_lifecycle_action(todo, DO_ARRIVED);
}

/* ---- run and pause ---- */

static void on_domain_unpause(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	l->run.cont_at_ms = e->now_ms;
	l->run.resuming = true;
}

static void on_domain_unpause_failed(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	l->run.resuming = false;
	l->run.resume_refused = true;
	free(l->error);
	l->error = str_printf("QEMU does not resume it: %s", e->text);
}

static void on_domain_pause_failed(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	str_set(&l->error, e->text);
	l->not_before_ms = e->now_ms + CONT_EVERY_MS;
}

static void on_disks_activated(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	l->run.disks_away = false;
	str_set(&l->error, NULL);
}

static void on_disk_activation_failed(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	str_set(&l->error, e->text);
	l->not_before_ms = e->now_ms + DISKS_AGAIN_MS;
}

static void on_domain_shutdown_request(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	l->run.stop_requested = true;
	if (l->run.powerdown_at_ms != 0 && MUTANT(shutdown_requested_once))
		return;
	if (l->run.powerdown_at_ms != 0 && e->now_ms - l->run.powerdown_at_ms < POWERDOWN_EVERY_MS)
		return;
	l->run.powerdown_at_ms = e->now_ms;
	add_lifecycle_action(todo, DO_POWERDOWN);
}

static void on_domain_save_finished(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	l->run.memory_sent = true;
	l->run.cont_at_ms = 0;
}

/* ---- leases ---- */

static void acquire_disk_leases(struct domain_life *l, enum life_event_kind purpose, struct life_todo *todo)
{
	l->run.leases_for = purpose;
	add_lifecycle_action(todo, DO_ACQUIRE_LEASES);
}

static void acquire_disk_leases_for_start(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	if (MUTANT(starts_without_leases)) {
		add_lifecycle_action(todo, DO_LAUNCH);
		return;
	}
	acquire_disk_leases(l, LIFE_LEASED_START, todo);
}

static void reacquire_disk_leases(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	if (l->run.leases == LEASES_NONE && l->run.leases_for == LIFE_NOTHING && e->now_ms >= l->run.lease_retry_ms)
		acquire_disk_leases(l, LIFE_LEASED_AGAIN, todo);
}

static void on_disk_lease_reacquire_failed(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	if (e->rc == -ESTALE) {
		terminate_domain(l, END_CRASHED, e->text, todo);
		return;
	}
	str_set(&l->error, e->text);
	l->run.lease_retry_ms = e->now_ms + LEASE_AGAIN_MS;
}

/* ---- the destination after COMMIT ---- */

static void on_incoming_activation_failed(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	/* If the pool is full, the complete guest waits in memory for as long as needed: ending it would free
	 * nothing. */
	if (!is_out_of_space_error(e->rc) && (!is_transient_error(e->rc) || e->now_ms >= l->retry_until_ms)) {
		terminate_domain(l, END_CRASHED, e->text, todo);
		return;
	}
	str_set(&l->error, e->text);
	l->not_before_ms = e->now_ms + ACTIVATE_AGAIN_MS;
	l->actual = ACTUAL_COMPLETE;
}

static void on_activate_incoming_domain(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	if (!l->run.activating)
		l->retry_until_ms = e->now_ms + ACTIVATE_RETRY_MS;
	l->run.activating = true;
	add_lifecycle_action(todo, DO_REPORT_ACTIVATING);
	/* After a restart of the agent there may be no QMP session yet; QEMU itself waits paused. */
	if (e->qmp_connected && MUTANT(destination_runs_unleased))
		add_lifecycle_action(todo, DO_CONT);
	else if (e->qmp_connected)
		acquire_disk_leases(l, LIFE_LEASED_ACTIVATE, todo);
	else
		on_incoming_activation_failed(
			l, &(struct life_event){.rc = -EAGAIN, .text = "QEMU does not answer yet", .now_ms = e->now_ms},
			todo);
}

/* The state changes before QEMU answers `cont`: a running guest must not be reported as starting. */
static void on_incoming_guest_resumed(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	l->run.has_run = true;
}

static void on_incoming_domain_activated(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	on_guest_running(l, e, todo);
	add_lifecycle_action(todo, DO_REPORT_ACTIVATED);
	set_persisted_domain_stage(l, RECORD_RUNNING, todo);
	add_lifecycle_action(todo, DO_ARRIVED);
}

/* ---- the source ---- */

static void on_outgoing_migration_started(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	l->run.task_id = e->task_id;
	l->run.jobs.active[JOB_MIGRATION] = true;
	set_persisted_domain_stage(l, RECORD_OUTGOING, todo);
}

static void on_outgoing_migration_ended(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	l->run.task_id = 0;
	l->run.jobs.active[JOB_MIGRATION] = false;
	set_persisted_domain_stage(l, RECORD_RUNNING, todo);
}

static void on_qemu_replaced(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	l->run.task_id = l->run.cont_at_ms = 0;
	l->run.jobs.active[JOB_MIGRATION] = false;
	l->stage = RECORD_RUNNING;
}

static void on_disk_lease_handover(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	/* Set when the attempt begins: a record that may have been written must be taken back. */
	if (!MUTANT(offer_forgotten))
		l->run.leases = LEASES_OFFERED;
}

static void roll_back_migration(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	l->run.settling = true;
	add_lifecycle_action(todo, DO_UNDO_MIGRATION);
}

static void on_migration_aborted(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	if (l->run.leases == LEASES_HELD || MUTANT(resumes_before_its_leases)) {
		roll_back_migration(l, e, todo);
		return;
	}
	l->run.leases_for = LIFE_LEASES_RECLAIMED;
	add_lifecycle_action(todo, l->run.leases == LEASES_NONE ? DO_ACQUIRE_LEASES : DO_RECLAIM_LEASES);
}

static void on_disk_lease_reclaim_failed(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	if (!is_transient_error(e->rc) && !is_out_of_space_error(e->rc)) {
		terminate_domain(l, END_CRASHED, e->text, todo);
		return;
	}
	str_set(&l->error, e->text);
	l->not_before_ms = e->now_ms + SETTLE_AGAIN_MS;
	l->actual = ACTUAL_OUTGOING_HELD;
}

static void on_migration_rollback_failed(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	_cleanup_free_ char *why = str_printf("the aborted migration could not be undone: %s", e->text);

	l->run.settling = false;
	terminate_domain(l, END_CRASHED, why, todo);
}

static void on_migration_rollback_done(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	l->run.settling = false;
	str_set(&l->error, NULL);
	on_outgoing_migration_ended(l, e, todo);
	l->run.jobs.active[JOB_CLEANUP] = true;
	add_lifecycle_action(todo, DO_QUERY_STATUS);
}

static void on_source_enters_post_copy(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	set_persisted_domain_stage(l, RECORD_SERVING, todo);
	add_lifecycle_action(todo, DO_DETACH_MIGRATED);
}

static void on_incoming_migration_complete(struct domain_life *l, const struct life_event *e, struct life_todo *todo)
{
	l->run.post_copy = e->post_copy;
	set_persisted_domain_stage(l, RECORD_COMPLETE, todo);
}

/* ---- the table ---- */

/* The whole life of a domain; the first matching row is used, and an event without a row changes nothing. Answers have
 * rows for every state that has a QEMU, because something else may have happened in the meantime. */
static const struct transition table[] = {
	/* start */
	{LIFE_START, IS(ABSENT), DUE | IDLE, 0, STAYS, .also = on_domain_start},
	{LIFE_INCOMING_WANTED, IS(ABSENT), IDLE, 0, STAYS, .also = on_incoming_migration_wanted},
	{LIFE_CHECKED, IS(STARTING), FAILED, 0, STAYS, .also = on_domain_start_failed},
	/* The leases belong to the source until the hand-over. */
	{LIFE_CHECKED, IS(STARTING), DESTINATION, 0, STAYS, {DO_LAUNCH}},
	{LIFE_CHECKED, IS(STARTING), 0, 0, STAYS, .also = acquire_disk_leases_for_start},
	{LIFE_LEASED_START, IS(STARTING), FAILED, 0, STAYS, .also = on_domain_start_failed},
	{LIFE_LEASED_START, IS(STARTING), 0, 0, STAYS, {DO_LAUNCH}},
	{LIFE_LAUNCHED, IS(STARTING), FAILED, 0, STAYS, .also = on_domain_start_failed},
	{LIFE_START_FAILED, IS_HERE, 0, 0, STAYS, .also = on_domain_start_failed},
	{LIFE_READY, IS(STARTING), DESTINATION, ADOPTED, ACTUAL_INCOMING, {DO_REPORT_RESERVED}},
	{LIFE_READY, IS(STARTING), IMAGE, ADOPTED, STAYS, {DO_RESTORE}},
	{LIFE_READY, IS(STARTING), PAUSED, ADOPTED, ACTUAL_PAUSED, {DO_PREPARE}, on_guest_first_run},
	{LIFE_READY, IS(STARTING), 0, ADOPTED, STAYS, {DO_PREPARE, DO_CONT}},
	{LIFE_RESTORED, IS(STARTING), PAUSED, 0, ACTUAL_PAUSED, {DO_PREPARE}, on_guest_first_run},
	{LIFE_RESTORED, IS(STARTING), 0, 0, STAYS, {DO_PREPARE, DO_CONT}},

	/* a new agent has found this QEMU: its status decides */
	{LIFE_READY, IS(INCOMING) | IS(COMPLETE), ADOPTED, 0, STAYS},
	{LIFE_READY, IS_HERE, ADOPTED, 0, STAYS, {DO_QUERY_ADOPTED}},
	{LIFE_ADOPTED_STATUS, IS_HERE, FAILED, 0, STAYS, .end = END_CRASHED},
	{LIFE_ADOPTED_STATUS, IS(SERVING), RUNS, 0, STAYS, .end = END_GONE,
	 .reason = "it has served memory and runs again"},
	{LIFE_ADOPTED_STATUS, IS(SERVING), 0, 0, STAYS},
	{LIFE_ADOPTED_STATUS, IS(OUTGOING_HELD), RUNS, 0, ACTUAL_OUTGOING},
	{LIFE_ADOPTED_STATUS, IS(OUTGOING_HELD), 0, 0, STAYS},
	{LIFE_ADOPTED_STATUS, IS_HERE, RUNS, 0, ACTUAL_RUNNING},
	{LIFE_ADOPTED_STATUS, IS_HERE, CUT_SHORT, 0, STAYS, .end = END_RETRY,
	 .reason = "the start was interrupted by a restart of gantry-agent"},
	{LIFE_ADOPTED_STATUS, IS_HERE, 0, 0, ACTUAL_PAUSED},
	{LIFE_LEASE_AGAIN, IS(RUNNING) | IS(PAUSED), ADOPTED, 0, STAYS, .also = reacquire_disk_leases},
	{LIFE_LEASED_AGAIN, IS_HERE, FAILED, 0, STAYS, .also = on_disk_lease_reacquire_failed},

	/* run and pause */
	{LIFE_RUNS, IS_HERE, FAILED | ACTIVATING, 0, STAYS, .end = END_CRASHED},
	{LIFE_RUNS, IS_HERE, FAILED, HAS_RUN | ADOPTED, STAYS, .end = END_FAILED},
	{LIFE_RUNS, IS_HERE, FAILED, 0, ACTUAL_PAUSED, {DO_QUERY_STATUS}, on_domain_unpause_failed},
	{LIFE_RUNS, IS_HERE, ACTIVATING, 0, ACTUAL_RUNNING, .also = on_incoming_domain_activated},
	{LIFE_RUNS, IS_HERE, 0, HAS_RUN, ACTUAL_RUNNING, .also = on_guest_first_run},
	{LIFE_RUNS, IS_HERE, 0, 0, ACTUAL_RUNNING, .also = on_guest_running},
	{LIFE_PAUSE, IS(RUNNING), QMP_UP | DUE, 0, ACTUAL_STARTING, {DO_STOP}},
	{LIFE_STOPPED, IS_HERE, FAILED, 0, ACTUAL_RUNNING, .also = on_domain_pause_failed},
	{LIFE_STOPPED, IS_HERE, 0, 0, ACTUAL_PAUSED},
	{LIFE_UNPAUSE, IS(PAUSED), QMP_UP | CONT_DUE, HELD, ACTUAL_STARTING, {DO_CONT}, on_domain_unpause},
	{LIFE_SHUTDOWN, IS(RUNNING), 0, 0, STAYS, .also = on_domain_shutdown_request},
	{LIFE_DISKS_INACTIVE, IS(PAUSED), DISKS_INACTIVE | QMP_UP | DUE | IDLE, 0, STAYS, {DO_ACTIVATE_DISKS}},
	{LIFE_DISKS_ACTIVATED, IS(PAUSED), FAILED, 0, STAYS, .also = on_disk_activation_failed},
	{LIFE_DISKS_ACTIVATED, IS(PAUSED), 0, 0, STAYS, .also = on_disks_activated},
	{LIFE_POLICY, IS_ANY, 0, 0, STAYS, .also = apply_domain_ha_policy},
	{LIFE_STATUS, IS_HERE, FAILED, 0, STAYS},
	{LIFE_STATUS, IS(RUNNING) | IS(PAUSED), RUNS, 0, ACTUAL_RUNNING},
	{LIFE_STATUS, IS(RUNNING) | IS(PAUSED), 0, 0, ACTUAL_PAUSED},

	/* Changes that QEMU makes by itself. A source that resumes on its own has given up its migration: before its
	 * leases were offered no destination QEMU can be complete, and after that only the log may let it continue. */
	{LIFE_GUEST_STOPS, IS(RUNNING), 0, 0, ACTUAL_PAUSED},
	{LIFE_GUEST_STOPS, IS(OUTGOING), 0, 0, ACTUAL_OUTGOING_HELD},
	{LIFE_GUEST_RESUMES, IS(PAUSED), 0, 0, ACTUAL_RUNNING},
	{LIFE_GUEST_RESUMES, IS(STARTING), ACTIVATING, 0, STAYS, .also = on_incoming_guest_resumed},
	{LIFE_GUEST_RESUMES, IS(OUTGOING_HELD), 0, SETTLING | OFFERED | ADOPTED, ACTUAL_OUTGOING},
	{LIFE_GUEST_RESUMES, IS(OUTGOING_HELD), 0, SETTLING, STAYS, {DO_STOP_AGAIN}},
	{LIFE_GUEST_RESUMES, IS(SERVING), 0, 0, STAYS, .end = END_GONE,
	 .reason = "QEMU resumed a guest that belongs to another host"},

	/* the source of a migration; after ABORT it settles, after COMMIT it may have to serve its memory */
	{LIFE_OUTGOING_BEGINS, IS(RUNNING), 0, 0, ACTUAL_OUTGOING, .also = on_outgoing_migration_started},
	{LIFE_OUTGOING_BEGINS, IS(PAUSED), 0, 0, ACTUAL_OUTGOING_HELD, .also = on_outgoing_migration_started},
	{LIFE_OUTGOING_FAILED, IS(OUTGOING), 0, 0, ACTUAL_RUNNING, .also = on_outgoing_migration_ended},
	{LIFE_OUTGOING_FAILED, IS(OUTGOING_HELD), 0, 0, ACTUAL_PAUSED, .also = on_outgoing_migration_ended},
	{LIFE_HANDS_OVER, IS(OUTGOING), 0, 0, ACTUAL_OUTGOING_HELD, .also = on_disk_lease_handover},
	{LIFE_HANDS_OVER, IS_HERE, 0, 0, STAYS, .also = on_disk_lease_handover},
	{LIFE_SETTLE, IS(OUTGOING) | IS(OUTGOING_HELD), DUE | IDLE, 0, ACTUAL_STARTING, .also = on_migration_aborted},
	{LIFE_LEASES_RECLAIMED, IS_HERE, FAILED, 0, STAYS, .also = on_disk_lease_reclaim_failed},
	{LIFE_LEASES_RECLAIMED, IS_HERE, 0, 0, STAYS, .also = roll_back_migration},
	{LIFE_ROLLED_BACK, IS_HERE, FAILED, 0, STAYS, .also = on_migration_rollback_failed},
	{LIFE_ROLLED_BACK, IS_HERE, 0, 0, ACTUAL_PAUSED, .also = on_migration_rollback_done},
	{LIFE_QEMU_REPLACED, IS(OUTGOING_HELD), 0, 0, ACTUAL_PAUSED, .also = on_qemu_replaced},
	{LIFE_SERVE, IS(OUTGOING_HELD) | IS(PAUSED), 0, 0, ACTUAL_SERVING, .also = on_source_enters_post_copy},

	/* the destination; after COMMIT it takes the leases and resumes the guest */
	{LIFE_INCOMING_COMPLETE, IS(INCOMING), 0, 0, ACTUAL_COMPLETE, .also = on_incoming_migration_complete},
	{LIFE_ACTIVATE, IS(COMPLETE), DUE, 0, ACTUAL_STARTING, .also = on_activate_incoming_domain},
	{LIFE_LEASED_ACTIVATE, IS_HERE, FAILED, 0, STAYS, .also = on_incoming_activation_failed},
	{LIFE_LEASED_ACTIVATE, IS_HERE, PAUSED, 0, ACTUAL_PAUSED, {DO_PREPARE}, on_incoming_domain_activated},
	{LIFE_LEASED_ACTIVATE, IS_HERE, 0, 0, STAYS, {DO_PREPARE, DO_CONT}},

	/* a save: the memory is written into an image */
	{LIFE_SAVES, IS(RUNNING) | IS(PAUSED), 0, 0, ACTUAL_SAVING},
	{LIFE_SAVE_MISSED, IS(SAVING), MEMORY_SENT, 0, ACTUAL_PAUSED},
	{LIFE_SAVE_MISSED, IS(SAVING), 0, 0, ACTUAL_RUNNING},
	{LIFE_SAVE_OVER, IS(SAVING), 0, 0, ACTUAL_PAUSED, .also = on_domain_save_finished},

	/* end */
	{LIFE_END, IS_ANY, 0, 0, STAYS, .also = on_domain_terminate},
	{LIFE_QUIT, IS_ANY, 0, 0, STAYS, .also = on_domain_quit_request},
	{LIFE_LEASE_LOST, IS_ANY, 0, OFFERED, STAYS, .end = END_CRASHED},
	{LIFE_EXITED, IS_ANY, 0, 0, STAYS, .also = on_qemu_exited},
	{LIFE_REAP, IS(STOPPING), IDLE, QEMU_ALIVE, ACTUAL_ENDED},
	{LIFE_REAP, IS(STOPPING), QEMU_ALIVE | QUIT_DUE, 0, STAYS, {DO_KILL}, on_qemu_kill_overdue},
	{LIFE_REAP, IS(STOPPING), QEMU_ALIVE, 0, STAYS, .also = set_qemu_kill_deadline},
	{LIFE_INCOMING_LOST, IS(ABSENT), 0, 0, STAYS, .also = on_incoming_guest_lost},
	/* The domain no longer belongs to this host: the records on the volumes are the next generation's. */
	{LIFE_CLEAN, IS(ENDED), IDLE | DISOWNED, 0, ACTUAL_STOPPING, {DO_DETACH, DO_DROP_LEASES}},
	{LIFE_CLEAN, IS(ENDED), IDLE, 0, ACTUAL_STOPPING, {DO_DETACH, DO_RELEASE_LEASES}},
	{LIFE_RELEASED, IS(STOPPING), 0, 0, ACTUAL_ABSENT, {DO_REMOVE}, on_ended_domain_leases_released},
};

static unsigned evaluate_lifecycle_guards(const struct domain_life *l, const struct life_event *e)
{
	const struct life_run *run = &l->run;
	bool paused = l->goal && l->goal->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_PAUSED;

	return (e->rc < 0 ? FAILED : 0) | (e->qmp_connected ? QMP_UP : 0) | (l->not_before_ms <= e->now_ms ? DUE : 0) |
	       (e->runs ? RUNS : 0) | (e->held ? HELD : 0) | (paused ? PAUSED : 0) | (run->incoming ? DESTINATION : 0) |
	       (run->activating ? ACTIVATING : 0) | (run->settling ? SETTLING : 0) | (run->has_run ? HAS_RUN : 0) |
	       (run->adopted ? ADOPTED : 0) | (run->cut_short ? CUT_SHORT : 0) | (run->from_image ? IMAGE : 0) |
	       (run->leases == LEASES_OFFERED ? OFFERED : 0) |
	       (run->cont_at_ms == 0 || e->now_ms - run->cont_at_ms >= CONT_EVERY_MS ? CONT_DUE : 0) |
	       (l->pending == 0 ? IDLE : 0) | (e->disowned ? DISOWNED : 0) |
	       (run->lives && !MUTANT(end_not_awaited) ? QEMU_ALIVE : 0) |
	       (run->quit_at_ms != 0 && e->now_ms >= run->quit_at_ms ? QUIT_DUE : 0) |
	       (run->disks_away ? DISKS_INACTIVE : 0) | (run->memory_sent ? MEMORY_SENT : 0);
}

static const struct transition *find_lifecycle_transition(const struct domain_life *l, const struct life_event *e)
{
	unsigned facts = evaluate_lifecycle_guards(l, e);

	for (size_t i = 0; i < sizeof(table) / sizeof(table[0]); i++) {
		const struct transition *r = &table[i];
		if (r->event == e->kind && (r->from & (1u << l->actual)) && (facts & r->need) == r->need &&
		    !(facts & r->never))
			return r;
	}
	return NULL;
}

/* Holds in every state: nothing that was taken or created may be forgotten. */
static void track_acquired_domain_resources(struct domain_life *l, struct life_event *e)
{
	if (e->kind == LIFE_LAUNCHED && e->rc == 0)
		l->run.lives = true;
	if (e->kind != LIFE_LEASED)
		return;
	e->kind = l->run.leases_for;
	l->run.leases_for = LIFE_NOTHING;
	if (e->rc == 0)
		l->run.leases = LEASES_HELD;
}

/* Only a running guest is sure to have its disks. After a missed save QEMU is asked whether the guest runs. */
static void track_disk_activation(struct domain_life *l, const struct life_event *e)
{
	if ((1u << l->actual) & INACTIVATES_DISKS || (l->actual == ACTUAL_STARTING && l->run.from_image))
		l->run.disks_away = true;
	else if (l->actual == ACTUAL_RUNNING && e->kind != LIFE_SAVE_MISSED)
		l->run.disks_away = l->run.memory_sent = false;
}

struct life_todo domain_life_handle_event(struct domain_life *l, const struct life_event *event)
{
	struct life_todo todo = {0};
	struct life_event e = *event;
	const struct transition *r;

	track_acquired_domain_resources(l, &e);
	if (MUTANT(memory_source_goes_on) && e.kind == LIFE_UNPAUSE && l->actual == ACTUAL_SERVING)
		l->actual = ACTUAL_PAUSED;
	if (MUTANT(adopted_not_queried) && e.kind == LIFE_READY && l->run.adopted)
		return todo;
	if (MUTANT(crash_not_noticed) && e.kind == LIFE_EXITED && l->actual == ACTUAL_RUNNING)
		return todo;
	r = find_lifecycle_transition(l, &e);
	if (!r)
		return todo;
	if (r->to != STAYS)
		l->actual = r->to;
	for (size_t i = 0; i < sizeof(r->todo) / sizeof(r->todo[0]); i++)
		add_lifecycle_action(&todo, r->todo[i]);
	if (r->end != END_NONE)
		terminate_domain(l, r->end, r->reason ? r->reason : e.text, &todo);
	if (r->also)
		r->also(l, &e, &todo);
	track_disk_activation(l, &e);
	return todo;
}

static uint64_t earlier_deadline(uint64_t at, uint64_t other, uint64_t now)
{
	return other > now && other < at ? other : at;
}

uint64_t domain_life_next_deadline_ms(const struct domain_life *l, uint64_t now_ms)
{
	const struct life_run *run = &l->run;
	uint64_t at = earlier_deadline(UINT64_MAX, l->not_before_ms, now_ms);

	at = earlier_deadline(at, run->quit_at_ms, now_ms);
	at = earlier_deadline(at, run->lease_retry_ms, now_ms);
	at = earlier_deadline(at, run->cont_at_ms + CONT_EVERY_MS, now_ms);
	return earlier_deadline(at, run->powerdown_at_ms + POWERDOWN_EVERY_MS, now_ms);
}

/* ---- once per pass ---- */

static void apply_lifecycle_event(struct domain_life *l, const struct life_host *host, struct life_event e,
				  struct life_todo *todo)
{
	struct life_todo more;

	e.now_ms = host->now_ms;
	e.qmp_connected = host->qmp_connected;
	e.held = host->held;
	e.disowned = host->knows_goals && !l->goal;
	more = domain_life_handle_event(l, &e);
	assert(todo->n + more.n <= LIFE_TODO_MAX);
	for (unsigned i = 0; i < more.n; i++)
		todo->list[todo->n++] = more.list[i];
}

bool domain_life_is_self_fenced(const struct domain_life *l, const struct life_host *host)
{
	const struct reconcile_input in = {
		.goal = l->goal, .actual = l->actual, .fenced = host->fenced, .expelled = host->expelled};

	if ((1u << l->actual) & (IS(ABSENT) | IS(STOPPING) | IS(ENDED)))
		return false;
	if (host->knows_goals)
		return reconcile_is_domain_fenced(&in);
	return host->fenced && !MUTANT(new_agent_lets_run) && l->ha && (!l->left || host->expelled) &&
	       l->actual != ACTUAL_SERVING;
}

void domain_life_count_guest(const struct domain_life *l, const struct life_host *host, bool blocked,
			     struct selffence_guests *guests)
{
	bool down = blocked || (1u << l->actual) & (IS(ABSENT) | IS(STOPPING) | IS(ENDED));
	bool wanted = host->knows_goals ? l->goal && l->goal->goal != GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED
					: l->actual != ACTUAL_ABSENT || l->ended.generation;

	if (host->fenced && wanted && l->ha && (!l->left || host->expelled))
		guests->fenced++;
	else if (!down)
		guests->running++;
	else if (host->fenced && wanted && l->ha)
		guests->waiting++;
}

/* Until the agent has received goals it knows only which domains run: they continue, unless the self-fence ends them. A
 * guest that belongs to another host does not run here, but its memory may still be needed there. */
static struct life_event reconcile_domain_without_goals(const struct domain_life *l, const struct life_host *host)
{
	if (l->actual == ACTUAL_ENDED)
		return (struct life_event){.kind = LIFE_CLEAN};
	if (domain_life_is_self_fenced(l, host))
		return (struct life_event){.kind = LIFE_END,
					   .end = END_CRASHED,
					   .text = "self-fence: no quorum since before the agent's restart"};
	if (host->stop == HOST_STOP_SHUTDOWN)
		return (struct life_event){.kind = LIFE_SHUTDOWN};
	return (struct life_event){0};
}

/* A destination QEMU in progress, and a source that has not settled yet, take part in their own task only: a newer one
 * waits until they have ended. */
static bool is_domain_in_stale_migration(const struct domain_life *l, const Gantry__MigrationGoal *migration)
{
	bool source = l->actual == ACTUAL_OUTGOING || l->actual == ACTUAL_OUTGOING_HELD;

	return migration && l->run.task_id != migration_attempt_id(migration->task) &&
	       (source || (l->run.incoming && l->actual != ACTUAL_ABSENT));
}

/* Another job may have paused the guest. It is resumed, instead of staying paused for the whole migration. */
static bool domain_waits_for_job_slot(const struct domain_life *l, const Gantry__MigrationGoal *migration)
{
	return migration && !migration->incoming && !migration->task->committed && l->actual == ACTUAL_PAUSED &&
	       !l->run.jobs.active[JOB_MIGRATION];
}

/* No decision will come. Before the leases are offered, the destination cannot be complete, so the source may go on. */
static bool gives_migration_up(const struct domain_life *l, const struct life_host *host)
{
	return host->stop == HOST_STOP_SHUTDOWN && host->migration && !host->migration->incoming &&
	       host->migration->task->kind == GANTRY__TASK_KIND__TASK_KIND_MIGRATE &&
	       !host->migration->task->committed && l->run.leases == LEASES_HELD;
}

static struct life_event make_domain_kill_event(const struct reconcile_input *in, const char *reason,
						const struct life_host *host, char **owned)
{
	struct domain_kill kill = domain_outcome_of_kill(in);

	if (kill.fenced)
		reason = *owned = str_printf("self-fence: host '%s' had no quorum for %d s", host->name,
					     SELFFENCE_KILL_MS / 1000);
	return (struct life_event){.kind = kill.quit ? LIFE_QUIT : LIFE_END, .end = kill.end, .text = reason};
}

static struct life_event choose_next_lifecycle_event(struct domain_life *l, const struct life_host *host, char **owned,
						     struct life_todo *todo)
{
	static const enum life_event_kind kinds[] = {
		[OP_NONE] = LIFE_NOTHING,      [OP_START] = LIFE_START,		[OP_PAUSE] = LIFE_PAUSE,
		[OP_UNPAUSE] = LIFE_UNPAUSE,   [OP_SHUTDOWN] = LIFE_SHUTDOWN,	[OP_CLEAN] = LIFE_CLEAN,
		[OP_ACTIVATE] = LIFE_ACTIVATE, [OP_SETTLE_ABORT] = LIFE_SETTLE, [OP_SERVE] = LIFE_SERVE,
	};
	bool ended = l->goal && l->ended.generation == l->goal->generation;
	struct reconcile_input in = {
		.goal = l->goal,
		.migration = host->migration,
		.actual = l->actual,
		.actual_generation = l->generation,
		.fenced = host->fenced,
		.expelled = host->expelled,
	};
	struct reconcile_decision decision;
	Gantry__DomainGoal stopped;

	if (l->goal && host->stop == HOST_STOP_SHUTDOWN) {
		stopped = *l->goal;
		stopped.goal = GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED;
		stopped.stop_how = l->goal->goal == stopped.goal ? stopped.stop_how : NULL;
		in.goal = &stopped;
	}
	if (domain_outcome_is_incoming_lost(&in, ended)) {
		apply_lifecycle_event(
			l, host,
			(struct life_event){
				.kind = LIFE_INCOMING_LOST,
				.text = "the guest was lost on its new host after the migration was committed"},
			todo);
		ended = true;
	}
	if (is_domain_in_stale_migration(l, host->migration) || domain_waits_for_job_slot(l, host->migration) ||
	    gives_migration_up(l, host))
		in.migration = NULL;
	in.failed_this_generation = ended;
	decision = reconcile_choose_domain_op(&in);
	if (decision.op == OP_KILL)
		return make_domain_kill_event(&in, decision.reason, host, owned);
	if (decision.op == OP_START && (!host->may_start || host->stop != HOST_STOP_NONE || l->goal->start_held))
		return (struct life_event){0};
	return (struct life_event){.kind = kinds[decision.op]};
}

struct life_todo domain_life_reconcile(struct domain_life *l, const struct life_host *host)
{
	bool current = l->goal && l->goal->generation == l->generation;
	_cleanup_free_ char *owned = NULL;
	struct life_todo todo = {0};

	if (host->stop == HOST_STOP_SHUTDOWN && !l->run.host_stop_ms && !l->run.guest_shutdown)
		l->run.host_stop_ms = host->now_ms;
	if (host->stop == HOST_STOP_DESTROY && (1u << l->actual) & IS_HERE)
		apply_lifecycle_event(
			l, host,
			(struct life_event){.kind = LIFE_QUIT, .end = END_STOPPED, .text = "its host is going down"},
			&todo);
	if (!host->knows_goals) {
		apply_lifecycle_event(l, host, reconcile_domain_without_goals(l, host), &todo);
		return todo;
	}
	if (current && l->actual != ACTUAL_ABSENT)
		apply_lifecycle_event(l, host, (struct life_event){.kind = LIFE_POLICY}, &todo);
	apply_lifecycle_event(l, host, choose_next_lifecycle_event(l, host, &owned, &todo), &todo);
	if (l->goal && l->goal->generation == l->generation)
		apply_lifecycle_event(l, host, (struct life_event){.kind = LIFE_LEASE_AGAIN}, &todo);
	if (l->run.leases == LEASES_HELD)
		apply_lifecycle_event(l, host, (struct life_event){.kind = LIFE_DISKS_INACTIVE}, &todo);
	return todo;
}

bool domain_life_is_ready_for_job(const struct domain_life *l, enum job_kind job, bool qmp_connected, bool io_error)
{
	bool guest = l->goal && l->goal->generation == l->generation && qmp_connected &&
		     (l->actual == ACTUAL_RUNNING || (l->actual == ACTUAL_PAUSED && !l->run.disks_away));
	unsigned has = (guest ? JOB_NEEDS_GUEST : 0) | (l->pending == 0 ? JOB_NEEDS_IDLE : 0) |
		       (l->run.leases == LEASES_HELD ? JOB_NEEDS_LEASES : 0) | (io_error ? 0 : JOB_NEEDS_STORAGE);

	return (job_prerequisites(job) & ~has) == 0;
}

/* ---- a new agent ---- */

void domain_life_adopt_running_qemu(struct domain_life *l, enum record_stage stage, bool lives)
{
	static const char *const texts[] = {
		[END_GONE] = "the destination QEMU ended while gantry-agent was not running",
		[END_RETRY] = "the start was interrupted by a restart of gantry-agent",
		[END_CRASHED] = "QEMU ended while gantry-agent was not running",
	};
	enum domain_end outcome = domain_outcome_of_missed_exit(stage);

	l->stage = stage;
	l->run.incoming = stage == RECORD_INCOMING || stage == RECORD_COMPLETE;
	l->run.adopted = true;
	l->run.cut_short = stage == RECORD_STARTING;
	l->run.lives = lives;
	l->run.jobs.active[JOB_MIGRATION] = stage == RECORD_OUTGOING;
	l->run.jobs.active[JOB_CLEANUP] = true;
	l->run.disks_away = true; /* perhaps */
	l->actual = domain_outcome_of_adoption(stage);
	/* Ends through the ordinary steps, as if the QEMU had just ended. */
	if (!lives)
		domain_life_handle_event(
			l, &(struct life_event){.kind = LIFE_END, .end = outcome, .text = texts[outcome]});
}

void domain_life_free(struct domain_life *l)
{
	free(l->run.end_reason);
	free(l->ended.reason);
	free(l->error);
}
