/* The state machine of a domain (agent/core/domain_life.h), step by step with the required actions. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include "agent/core/domain_life.h"
#include "agent/core/shutdown_rule.h"

#define STATE(x) GANTRY__DOMAIN_STATE__DOMAIN_STATE_##x
#define GOAL(x) GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_##x

static Gantry__DomainGoal goal;
static Gantry__MigrationGoal migration;
static Gantry__Task task;
static struct domain_life life;
static struct life_host host;

static int setup(void **state)
{
	domain_life_free(&life);
	life = (struct domain_life){0};
	gantry__domain_goal__init(&goal);
	gantry__migration_goal__init(&migration);
	gantry__task__init(&task);
	goal.generation = 3;
	goal.goal = GOAL(RUNNING);
	migration.task = &task;
	task.id = 7;
	task.state = GANTRY__TASK_STATE__TASK_STATE_RUNNING;
	life.goal = &goal;
	host = (struct life_host){
		.now_ms = 1000, .name = "hostA", .knows_goals = true, .may_start = true, .qmp_connected = true};
	return 0;
}

/* The actions must be these, in this order; the list ends with DO_NOTHING. */
static void is(struct life_todo todo, const enum life_action *wanted)
{
	unsigned n = 0;

	for (; wanted[n] != DO_NOTHING; n++) {
		assert_true(n < todo.n);
		assert_int_equal(todo.list[n], wanted[n]);
	}
	assert_int_equal(todo.n, n);
}
#define DOES(todo, ...) is(todo, (const enum life_action[]){__VA_ARGS__ __VA_OPT__(, ) DO_NOTHING})

static struct life_todo pass(void)
{
	return domain_life_reconcile(&life, &host);
}

static struct life_todo on(enum life_event_kind kind, int rc)
{
	return domain_life_handle_event(&life, &(struct life_event){.kind = kind,
								    .rc = rc,
								    .text = rc < 0 ? "no luck" : "",
								    .now_ms = host.now_ms,
								    .qmp_connected = host.qmp_connected,
								    .generation = 3,
								    .task_id = 7});
}

static void start(void)
{
	DOES(pass(), DO_CHECK);
	DOES(on(LIFE_CHECKED, 0), DO_ACQUIRE_LEASES);
	DOES(on(LIFE_LEASED, 0), DO_LAUNCH);
	DOES(on(LIFE_LAUNCHED, 0));
	DOES(on(LIFE_READY, 0), DO_PREPARE, DO_CONT);
	DOES(on(LIFE_RUNS, 0), DO_RECORD, DO_ARRIVED);
	assert_int_equal(life.actual, ACTUAL_RUNNING);
	DOES(pass());
}

static void finish(void)
{
	DOES(on(LIFE_EXITED, 0));
	DOES(on(LIFE_REAP, 0));
	assert_int_equal(life.actual, ACTUAL_ENDED);
}

static void test_domain_acquires_leases_at_start_and_releases_them_at_stop(void **state)
{
	start();
	goal.goal = GOAL(STOPPED);
	goal.stop_how = (char *)"destroy";
	DOES(pass(), DO_QUIT);
	DOES(on(LIFE_REAP, 0)); /* the process lives */
	finish();
	DOES(pass(), DO_DETACH, DO_RELEASE_LEASES);
	DOES(on(LIFE_RELEASED, 0), DO_REMOVE, DO_RECORD_END);
	assert_int_equal(life.actual, ACTUAL_ABSENT);
	assert_int_equal(life.ended.state, STATE(STOPPED));
	DOES(pass());
}

static void test_qemu_that_does_not_quit_is_killed(void **state)
{
	start();
	goal.goal = GOAL(STOPPED);
	goal.stop_how = (char *)"destroy";
	DOES(pass(), DO_QUIT);
	host.now_ms += 5000;
	DOES(on(LIFE_REAP, 0), DO_KILL);
	DOES(on(LIFE_REAP, 0));
	assert_null(life.error);
}

/* Its disks do not answer, and no signal ends a process that waits for them. */
static void test_unkillable_qemu_is_reported(void **state)
{
	start();
	domain_life_handle_event(&life, &(struct life_event){.kind = LIFE_END, .end = END_CRASHED, .text = "fenced"});
	for (int i = 0; i < 3; i++) {
		on(LIFE_REAP, 0);
		host.now_ms += 5000;
	}
	assert_string_equal(life.error, "QEMU was killed, but cannot exit until its storage answers");
	finish();
	pass();
	on(LIFE_RELEASED, 0);
	assert_null(life.error);
}

static void test_transient_start_failure_is_retried(void **state)
{
	DOES(pass(), DO_CHECK);
	DOES(on(LIFE_CHECKED, -ETIMEDOUT));
	DOES(on(LIFE_REAP, 0));
	DOES(pass(), DO_DETACH, DO_RELEASE_LEASES);
	DOES(on(LIFE_RELEASED, 0), DO_REMOVE);
	assert_string_equal(life.error, "no luck");
	DOES(pass()); /* not at once */
	assert_true(domain_life_next_deadline_ms(&life, host.now_ms) > host.now_ms);
	host.now_ms = domain_life_next_deadline_ms(&life, host.now_ms);
	DOES(pass(), DO_CHECK);
	host.now_ms += 60000;
	DOES(on(LIFE_CHECKED, -ETIMEDOUT));
	assert_int_equal(life.run.end, END_FAILED);
}

static void test_aborted_start_releases_leases(void **state)
{
	DOES(pass(), DO_CHECK);
	DOES(on(LIFE_CHECKED, 0), DO_ACQUIRE_LEASES);
	life.pending = 1;
	life.goal = NULL;
	DOES(pass());
	DOES(on(LIFE_REAP, 0)); /* the answer is awaited */
	assert_int_equal(life.actual, ACTUAL_STOPPING);
	life.pending = 0;
	DOES(on(LIFE_LEASED, 0)); /* no launch */
	assert_int_equal(life.run.leases, LEASES_HELD);
}

static void leaves(void)
{
	start();
	DOES(on(LIFE_OUTGOING_BEGINS, 0), DO_RECORD);
	assert_int_equal(life.actual, ACTUAL_OUTGOING);
	host.migration = &migration;
}

/* QEMU gives a migration up by itself and lets the guest go on: right before the leases were offered, wrong after. */
static void test_migration_source_resumes_only_on_cluster_decision(void **state)
{
	leaves();
	DOES(on(LIFE_GUEST_STOPS, 0));
	assert_int_equal(life.actual, ACTUAL_OUTGOING_HELD);
	DOES(on(LIFE_GUEST_RESUMES, 0));
	assert_int_equal(life.actual, ACTUAL_OUTGOING);
	DOES(on(LIFE_HANDS_OVER, 0));
	DOES(on(LIFE_GUEST_RESUMES, 0), DO_STOP_AGAIN);
	assert_int_equal(life.actual, ACTUAL_OUTGOING_HELD);
	life.run.leases = LEASES_HELD;
	life.run.adopted = true; /* what the old agent had offered is not known */
	DOES(on(LIFE_GUEST_RESUMES, 0), DO_STOP_AGAIN);
	life.run.settling = true;
	DOES(on(LIFE_GUEST_RESUMES, 0));
	life.actual = ACTUAL_SERVING;
	DOES(on(LIFE_GUEST_RESUMES, 0), DO_KILL);
	assert_int_equal(life.run.end, END_GONE);
}

static void test_aborted_migration_reacquires_leases_before_resuming(void **state)
{
	leaves();
	DOES(on(LIFE_HANDS_OVER, 0));
	DOES(pass());
	host.migration = NULL;
	DOES(pass(), DO_RECLAIM_LEASES);
	DOES(on(LIFE_LEASED, -ETIMEDOUT));
	DOES(pass());
	host.now_ms += 1000;
	DOES(pass(), DO_RECLAIM_LEASES);
	DOES(on(LIFE_LEASED, 0), DO_UNDO_MIGRATION);
	DOES(on(LIFE_ROLLED_BACK, 0), DO_RECORD, DO_QUERY_STATUS);
	assert_int_equal(life.actual, ACTUAL_PAUSED);
	DOES(pass(), DO_CONT);
}

static struct life_todo pass_going_down(uint32_t order)
{
	host.stop = shutdown_rule_decide(
		&life,
		&(struct shutdown_input){.now_ms = host.now_ms, .order = order, .memory_bytes = UINT64_C(100) << 30});
	return pass();
}

static void test_host_that_goes_down_alone_shuts_guest_down_in_its_turn_and_time(void **state)
{
	Gantry__HaPolicy policy = GANTRY__HA_POLICY__INIT;

	policy.order = 1;
	goal.policy = &policy;
	start();
	DOES(pass_going_down(2));
	host.now_ms += 900000;
	DOES(pass_going_down(1), DO_POWERDOWN);
	host.now_ms += 279000;
	DOES(pass_going_down(1), DO_POWERDOWN);
	host.now_ms += 1000;
	DOES(pass_going_down(1), DO_QUIT);
}

static void test_guest_that_shuts_down_with_its_host_has_not_ended_by_itself(void **state)
{
	start();
	DOES(pass_going_down(0), DO_POWERDOWN);
	life.run.guest_shutdown = true;
	finish();
	DOES(pass_going_down(0), DO_DETACH, DO_RELEASE_LEASES);
	DOES(on(LIFE_RELEASED, 0), DO_REMOVE, DO_RECORD_END);
	assert_int_equal(life.ended.state, STATE(STOPPED));
	assert_false(life.ended.guest_shutdown);
	goal.generation++;
	DOES(pass_going_down(0));
}

static void test_host_that_goes_down_alone_gives_migration_up_only_before_the_handover(void **state)
{
	task.kind = GANTRY__TASK_KIND__TASK_KIND_MIGRATE;
	leaves();
	DOES(pass_going_down(0), DO_UNDO_MIGRATION);
	setup(state);
	task.kind = GANTRY__TASK_KIND__TASK_KIND_MIGRATE;
	leaves();
	DOES(on(LIFE_HANDS_OVER, 0));
	DOES(pass_going_down(0));
}

static void test_migration_destination_runs_only_after_commit(void **state)
{
	life.goal = NULL;
	host.migration = &migration;
	migration.incoming = true;
	DOES(on(LIFE_INCOMING_WANTED, 0), DO_CHECK);
	DOES(on(LIFE_CHECKED, 0), DO_LAUNCH); /* the leases are its source's */
	DOES(on(LIFE_LAUNCHED, 0));
	DOES(on(LIFE_READY, 0), DO_REPORT_RESERVED);
	DOES(pass());
	DOES(on(LIFE_INCOMING_COMPLETE, 0), DO_RECORD);
	DOES(pass());
	life.goal = &goal;
	task.committed = true;
	DOES(pass(), DO_REPORT_ACTIVATING, DO_ACQUIRE_LEASES);
	DOES(on(LIFE_LEASED, -ENOSPC)); /* a full pool is waited for */
	assert_int_equal(life.actual, ACTUAL_COMPLETE);
	host.now_ms += 300000;
	DOES(pass(), DO_REPORT_ACTIVATING, DO_ACQUIRE_LEASES);
	DOES(on(LIFE_LEASED, -ETIMEDOUT)); /* and so is a NAS that fails over */
	host.now_ms += 1000;
	DOES(pass(), DO_REPORT_ACTIVATING, DO_ACQUIRE_LEASES);
	DOES(on(LIFE_LEASED, 0), DO_PREPARE, DO_CONT);
	DOES(on(LIFE_RUNS, 0), DO_REPORT_ACTIVATED, DO_RECORD, DO_ARRIVED);
	assert_int_equal(life.actual, ACTUAL_RUNNING);
}

/* QEMU of the destination does not use its disks before `cont`, which a paused guest does not get. */
static void test_paused_guest_activates_disks_on_destination(void **state)
{
	host.migration = &migration;
	migration.incoming = true;
	goal.goal = GOAL(PAUSED);
	life.run.incoming = true;
	life.run.task_id = 7;
	life.generation = 3;
	life.actual = ACTUAL_INCOMING;
	DOES(on(LIFE_INCOMING_COMPLETE, 0), DO_RECORD);
	task.committed = true;
	DOES(pass(), DO_REPORT_ACTIVATING, DO_ACQUIRE_LEASES);
	DOES(on(LIFE_LEASED, 0), DO_PREPARE, DO_REPORT_ACTIVATED, DO_RECORD, DO_ARRIVED);
	assert_int_equal(life.actual, ACTUAL_PAUSED);
	assert_true(life.run.disks_away);
	DOES(pass(), DO_ACTIVATE_DISKS);
	DOES(on(LIFE_DISKS_ACTIVATED, -EIO));
	assert_string_equal(life.error, "no luck");
	DOES(pass()); /* not at once */
	host.now_ms += 5000;
	DOES(pass(), DO_ACTIVATE_DISKS);
	DOES(on(LIFE_DISKS_ACTIVATED, 0));
	assert_false(life.run.disks_away);
	assert_null(life.error);
	DOES(pass());
	/* Its memory goes into an image, and the disks with it. */
	DOES(on(LIFE_SAVES, 0));
	DOES(on(LIFE_SAVE_OVER, 0));
	DOES(pass(), DO_ACTIVATE_DISKS);
	DOES(on(LIFE_DISKS_ACTIVATED, 0));
	assert_true(life.run.memory_sent);
	goal.goal = GOAL(RUNNING);
	DOES(pass(), DO_CONT);
	DOES(on(LIFE_RUNS, 0));
	assert_false(life.run.memory_sent);
}

static void test_adopted_domain_state_follows_qemu_run_state(void **state)
{
	static const struct {
		enum record_stage stage;
		bool runs;
		enum actual_state then;
	} rows[] = {
		{RECORD_RUNNING, true, ACTUAL_RUNNING},	  {RECORD_RUNNING, false, ACTUAL_PAUSED},
		{RECORD_STARTING, true, ACTUAL_RUNNING},  {RECORD_STARTING, false, ACTUAL_STOPPING},
		{RECORD_OUTGOING, true, ACTUAL_OUTGOING}, {RECORD_OUTGOING, false, ACTUAL_OUTGOING_HELD},
		{RECORD_SERVING, true, ACTUAL_STOPPING},  {RECORD_SERVING, false, ACTUAL_SERVING},
	};

	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		setup(state);
		life.generation = 3;
		domain_life_adopt_running_qemu(&life, rows[i].stage, true);
		DOES(on(LIFE_READY, 0), DO_QUERY_ADOPTED);
		domain_life_handle_event(&life,
					 &(struct life_event){.kind = LIFE_ADOPTED_STATUS, .runs = rows[i].runs});
		assert_int_equal(life.actual, rows[i].then);
	}
	setup(state);
	life.generation = 3;
	life.left = true; /* as its record says */
	domain_life_adopt_running_qemu(&life, RECORD_RUNNING, true);
	domain_life_handle_event(&life, &(struct life_event){.kind = LIFE_ADOPTED_STATUS, .runs = true});
	DOES(pass(), DO_ACQUIRE_LEASES);
	DOES(on(LIFE_LEASED, -ESTALE), DO_KILL);
}

static void test_stopping_domain_ignores_late_lifecycle_events(void **state)
{
	start();
	DOES(domain_life_handle_event(&life, &(struct life_event){.kind = LIFE_END, .end = END_CRASHED, .text = "x"}),
	     DO_KILL);
	for (enum life_event_kind kind = LIFE_CHECKED; kind <= LIFE_ADOPTED_STATUS; kind++)
		if (kind != LIFE_RELEASED) {
			DOES(on(kind, 0));
			DOES(on(kind, -EIO));
			assert_int_equal(life.actual, ACTUAL_STOPPING);
		}
}

static void test_refused_save_remembers_that_memory_was_sent(void **state)
{
	goal.goal = GOAL(PAUSED);
	life.generation = 3;
	life.actual = ACTUAL_PAUSED;
	DOES(on(LIFE_SAVES, 0));
	DOES(on(LIFE_SAVE_OVER, 0));
	DOES(on(LIFE_SAVES, 0));
	DOES(on(LIFE_SAVE_MISSED, 0));
	pass();
	assert_true(life.run.memory_sent);
	assert_int_equal(life.actual, ACTUAL_PAUSED);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(test_domain_acquires_leases_at_start_and_releases_them_at_stop, setup),
		cmocka_unit_test_setup(test_qemu_that_does_not_quit_is_killed, setup),
		cmocka_unit_test_setup(test_unkillable_qemu_is_reported, setup),
		cmocka_unit_test_setup(test_transient_start_failure_is_retried, setup),
		cmocka_unit_test_setup(test_aborted_start_releases_leases, setup),
		cmocka_unit_test_setup(test_migration_source_resumes_only_on_cluster_decision, setup),
		cmocka_unit_test_setup(test_aborted_migration_reacquires_leases_before_resuming, setup),
		cmocka_unit_test_setup(test_host_that_goes_down_alone_shuts_guest_down_in_its_turn_and_time, setup),
		cmocka_unit_test_setup(test_guest_that_shuts_down_with_its_host_has_not_ended_by_itself, setup),
		cmocka_unit_test_setup(test_host_that_goes_down_alone_gives_migration_up_only_before_the_handover,
				       setup),
		cmocka_unit_test_setup(test_migration_destination_runs_only_after_commit, setup),
		cmocka_unit_test_setup(test_paused_guest_activates_disks_on_destination, setup),
		cmocka_unit_test_setup(test_adopted_domain_state_follows_qemu_run_state, setup),
		cmocka_unit_test_setup(test_stopping_domain_ignores_late_lifecycle_events, setup),
		cmocka_unit_test_setup(test_refused_save_remembers_that_memory_was_sent, setup),
	};
	int rc = cmocka_run_group_tests(tests, NULL, NULL);

	domain_life_free(&life);
	return rc;
}
