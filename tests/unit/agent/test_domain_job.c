/* The job slot of a domain, and the table of conflicts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "agent/core/domain_life.h"

#define BIT(kind) (1u << (kind))

static const struct job_slot free_slot;
static const struct job_requests no_requests;

static struct job_requests requests_of(unsigned kinds)
{
	static Gantry__MigrationGoal migration;
	static Gantry__DomainGoal goal;
	static Gantry__SavedImage image;
	static Gantry__Task task;

	goal.volume_move = kinds & BIT(JOB_VOLUME_MOVE) ? &task : NULL;
	goal.save = kinds & BIT(JOB_SAVE) ? &image : NULL;
	goal.snapshot_work = kinds & BIT(JOB_SNAPSHOT) ? GANTRY__SNAPSHOT_WORK__SNAPSHOT_WORK_CREATE : 0;
	goal.change_task = kinds & BIT(JOB_CHANGE);
	goal.backup = kinds & BIT(JOB_BACKUP) ? &task : NULL;
	return (struct job_requests){&goal, kinds & BIT(JOB_MIGRATION) ? &migration : NULL};
}

static void test_domain_jobs_are_mutually_exclusive_except_live_restore(void **state)
{
	for (enum job_kind active = JOB_MIGRATION; active < JOB_KINDS; active++) {
		struct job_slot slot = {0};

		slot.active[active] = true;
		for (enum job_kind job = JOB_MIGRATION; job <= JOB_REPLICATION; job++) {
			bool shares = active == JOB_LIVE_RESTORE && (job == JOB_CHANGE || job == JOB_VOLUME_MOVE);

			assert_int_equal(job_find_blocking_job(&slot, no_requests, job), shares ? JOB_NONE : active);
		}
	}
}

static void test_exactly_one_of_several_requested_domain_jobs_may_start(void **state)
{
	for (unsigned kinds = 0; kinds < BIT(JOB_KINDS); kinds++) {
		struct job_requests requests = requests_of(kinds);
		unsigned requested = 0, admitted = 0;

		for (enum job_kind job = JOB_MIGRATION; job < JOB_KINDS; job++) {
			bool may_begin = job_find_blocking_job(&free_slot, requests, job) == JOB_NONE;

			requested += job_kind_has_pending_request(requests, job);
			admitted += job_kind_has_pending_request(requests, job) && may_begin;
			assert_false(may_begin && job_is_preempted(requests, job));
		}
		assert_int_equal(admitted, requested > 0);
	}
}

static void test_domain_config_change_waits_for_requested_volume_move(void **state)
{
	assert_int_equal(job_find_blocking_job(&free_slot, requests_of(BIT(JOB_VOLUME_MOVE)), JOB_CHANGE),
			 JOB_VOLUME_MOVE);
}

static void test_replication_yields_to_a_snapshot_but_not_to_a_queued_backup(void **state)
{
	assert_true(job_is_preempted(requests_of(BIT(JOB_SNAPSHOT)), JOB_REPLICATION));
	assert_int_equal(job_find_blocking_job(&free_slot, requests_of(BIT(JOB_BACKUP)), JOB_REPLICATION), JOB_NONE);
}

static void test_domain_job_waits_for_leases_disks_and_pending_operations(void **state)
{
	struct domain_life life = {.goal = requests_of(0).goal, .actual = ACTUAL_PAUSED};

	assert_true(domain_life_is_ready_for_job(&life, JOB_SAVE, true, true));
	assert_false(domain_life_is_ready_for_job(&life, JOB_BACKUP, true, false));
	life.run.leases = LEASES_HELD;
	assert_true(domain_life_is_ready_for_job(&life, JOB_BACKUP, true, false));
	assert_false(domain_life_is_ready_for_job(&life, JOB_BACKUP, false, false));
	assert_false(domain_life_is_ready_for_job(&life, JOB_BACKUP, true, true));
	life.pending = 1;
	assert_false(domain_life_is_ready_for_job(&life, JOB_BACKUP, true, false));
	assert_true(domain_life_is_ready_for_job(&life, JOB_CHANGE, true, false));
	life.run.disks_away = true;
	assert_false(domain_life_is_ready_for_job(&life, JOB_CHANGE, true, false));
}

static void test_domain_jobs_wait_for_cleanup_after_agent_restart(void **state)
{
	struct domain_life life = {0};

	domain_life_adopt_running_qemu(&life, RECORD_RUNNING, true);
	assert_int_equal(job_find_blocking_job(&life.run.jobs, no_requests, JOB_MIGRATION), JOB_CLEANUP);
}

static void test_domain_jobs_wait_for_cleanup_after_aborted_migration(void **state)
{
	struct domain_life life = {.actual = ACTUAL_RUNNING};

	domain_life_handle_event(&life, &(struct life_event){.kind = LIFE_OUTGOING_BEGINS, .task_id = 7});
	assert_int_equal(job_find_blocking_job(&life.run.jobs, no_requests, JOB_BACKUP), JOB_MIGRATION);
	domain_life_handle_event(&life, &(struct life_event){.kind = LIFE_ROLLED_BACK});
	assert_int_equal(job_find_blocking_job(&life.run.jobs, no_requests, JOB_BACKUP), JOB_CLEANUP);
}

static void assert_has_table(const char *path)
{
	static const char *const names[] = {
		[JOB_REFUSED] = "refused", [JOB_WAITS] = "waits", [JOB_PREEMPTS] = "preempts", [JOB_RUNS] = "runs"};
	static char page[1 << 17];
	FILE *file = fopen(path, "re");

	assert_non_null(file);
	page[fread(page, 1, sizeof(page) - 1, file)] = '\0';
	fclose(file);
	for (enum job_kind active = JOB_NONE; active < JOB_KINDS; active++) {
		char row[256];
		int n = sprintf(row, "\n| %s |", active ? job_kind_name(active) : "in progress");

		for (enum job_kind job = JOB_MIGRATION; job <= JOB_REPLICATION; job++)
			n += sprintf(row + n, " %s |",
				     active ? names[job_kinds_conflict(active, job)] : job_kind_name(job));
		if (!strstr(page, row))
			fail_msg("%s lacks this row:%s", path, row);
	}
}

static void test_documented_job_concurrency_tables_match_code(void **state)
{
	assert_has_table(DOCS "/admin/concurrent-operations.md");
	assert_has_table(DOCS "/internals/agent.md");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_domain_jobs_are_mutually_exclusive_except_live_restore),
		cmocka_unit_test(test_exactly_one_of_several_requested_domain_jobs_may_start),
		cmocka_unit_test(test_domain_config_change_waits_for_requested_volume_move),
		cmocka_unit_test(test_replication_yields_to_a_snapshot_but_not_to_a_queued_backup),
		cmocka_unit_test(test_domain_job_waits_for_leases_disks_and_pending_operations),
		cmocka_unit_test(test_domain_jobs_wait_for_cleanup_after_agent_restart),
		cmocka_unit_test(test_domain_jobs_wait_for_cleanup_after_aborted_migration),
		cmocka_unit_test(test_documented_job_concurrency_tables_match_code),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
