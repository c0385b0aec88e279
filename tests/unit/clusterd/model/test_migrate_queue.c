/* The number of concurrent migrations, the queue, and how the cluster's settings limit a user's options. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "lib/base/cleanup.h"
#include "lib/cluster/migration.h"
#include "lib/cluster/reason.h"
#include "clusterd/core/model/migrations/migration_check.h"
#include "tests/unit/model_fixture.h"

#define STAGE(x) GANTRY__MIGRATION_STAGE__STAGE_##x
#define MIB (1ull << 20)

/* A running domain of 1 GiB; its uuid ends in n. */
static void add_domain(struct fixture *f, unsigned n, const char *name, const char *host)
{
	const char *uuid = "00000000-0000-4000-8000-0000000000";
	char text[512];

	snprintf(text, sizeof(text),
		 "{'domain_create': {'spec': {'name': '%s', 'uuid': '%s%02u', 'memory_bytes': 1073741824, 'vcpus': 1}, "
		 "'start': true, 'host': '%s'}}",
		 name, uuid, n, host);
	fixture_ok(f, text);
	snprintf(text, sizeof(text), "{'domain_place': {'uuid': '%s%02u', 'host': '%s', 'generation': 1}}", uuid, n,
		 host);
	fixture_ok(f, text);
	snprintf(text, sizeof(text),
		 "{'domain_report': {'uuid': '%s%02u', 'host': '%s', 'generation': 1, 'state': 'running'}}", uuid, n,
		 host);
	fixture_ok(f, text);
}

/* The task's number. */
static uint64_t move(struct fixture *f, const char *domain, const char *to)
{
	char text[256];

	snprintf(text, sizeof(text), "{'migrate_start': {'domain': '%s', 'destination': '%s'}}", domain, to);
	fixture_ok(f, text);
	return f->result->task_id;
}

static void abort_task(struct fixture *f, uint64_t id)
{
	char text[128];

	snprintf(text, sizeof(text), "{'migrate_abort': {'task_id': %llu, 'reason': 'a test'}}",
		 (unsigned long long)id);
	fixture_ok(f, text);
}

static void expect_task(struct fixture *f, uint64_t id, Gantry__MigrationStage stage, const char *reason)
{
	Gantry__Task *task = model_task(&f->m, id);

	reason_render_into_object(task);
	assert_int_equal(task->stage, stage);
	assert_string_equal(task->reason, reason);
}

static size_t moves_of(struct fixture *f, const char *host)
{
	Gantry__AgentGoals *goals = model_build_agent_goals(&f->m, host, 1, 1);
	size_t n = goals->n_migrations;

	gantry__agent_goals__free_unpacked(goals, NULL);
	return n;
}

static void five_on_a(struct fixture *f)
{
	static const char *const names[] = {"a1", "a2", "a3", "a4", "a5"};

	fixture_start(f);
	fixture_three_hosts(f);
	for (unsigned i = 0; i < 5; i++)
		add_domain(f, i + 1, names[i], "hostA");
	add_domain(f, 6, "c1", "hostC");
}

static void test_third_migration_is_queued_and_starts_automatically(void **state)
{
	uint64_t first, second, third, fourth, memory;
	struct fixture f;

	five_on_a(&f);
	first = move(&f, "a1", "hostB");
	second = move(&f, "a2", "hostC");
	third = move(&f, "a3", "hostB");
	fourth = move(&f, "a4", "hostB");
	expect_task(&f, first, STAGE(PRE_MIGRATION), "");
	expect_task(&f, second, STAGE(PRE_MIGRATION), "");
	expect_task(&f, third, STAGE(NONE), "queued: 2 migrations running on hostA");
	expect_task(&f, fourth, STAGE(NONE), "queued behind 1 other: 2 migrations running on hostA");
	assert_int_equal(moves_of(&f, "hostA"), 2);
	assert_int_equal(moves_of(&f, "hostB"), 1);
	/* The capacity is allocated from the beginning. */
	model_host_allocation(&f.m, "hostB", &memory, NULL);
	assert_int_equal(memory, 3ull << 30);
	f.m.own_host = "hostB";
	f.m.touched = false;
	abort_task(&f, second);
	expect_task(&f, third, STAGE(PRE_MIGRATION), "");
	expect_task(&f, fourth, STAGE(NONE), "queued: 2 migrations running on hostA");
	assert_int_equal(moves_of(&f, "hostB"), 2);
	/* hostB had no part in what ended, and has to hear of it all the same. */
	assert_true(f.m.touched);
	fixture_end(&f);
}

static void test_migration_queued_for_busy_source_does_not_block_others(void **state)
{
	struct fixture f;

	five_on_a(&f);
	move(&f, "a1", "hostC");
	move(&f, "a2", "hostB");
	uint64_t waits = move(&f, "a3", "hostB"), other = move(&f, "c1", "hostB");
	expect_task(&f, waits, STAGE(NONE), "queued: 2 migrations running on hostA");
	expect_task(&f, other, STAGE(PRE_MIGRATION), "");
	fixture_end(&f);
}

/* What a new leader, or a host that was restarted, finds. */
static void test_migration_queue_survives_state_snapshot(void **state)
{
	struct buf snapshot = {0};
	struct err err = {0};
	struct fixture f;

	five_on_a(&f);
	uint64_t first = move(&f, "a1", "hostB");
	move(&f, "a2", "hostB");
	uint64_t third = move(&f, "a3", "hostB");
	model_serialize(&f.m, &snapshot);
	assert_int_equal(model_load_snapshot(&f.m, snapshot.data, snapshot.len, &err), 0);
	buf_free(&snapshot);
	f.epoch = 7;
	abort_task(&f, first);
	expect_task(&f, third, STAGE(PRE_MIGRATION), "");
	fixture_end(&f);
}

static void test_queued_migration_can_be_cancelled_or_its_domain_stopped(void **state)
{
	struct fixture f;
	char text[96];

	five_on_a(&f);
	move(&f, "a1", "hostB");
	move(&f, "a2", "hostB");
	uint64_t third = move(&f, "a3", "hostB"), fourth = move(&f, "a4", "hostB");
	snprintf(text, sizeof(text), "{'task_cancel': {'task_id': %llu}}", (unsigned long long)third);
	fixture_ok(&f, text);
	assert_int_equal(model_task(&f.m, third)->state, GANTRY__TASK_STATE__TASK_STATE_CANCELLED);
	assert_int_equal(model_domain(&f.m, "a3")->task_id, 0);
	expect_task(&f, fourth, STAGE(NONE), "queued: 2 migrations running on hostA");
	/* A guest that is being moved is not shut down; one that only shall be is. */
	fixture_refused(&f, STATUS(RETRY), "being migrated",
			"{'domain_goal': {'domain': 'a1', 'goal': 'stopped', 'how': 'shutdown'}}");
	fixture_ok(&f, "{'domain_goal': {'domain': 'a4', 'goal': 'stopped', 'how': 'shutdown'}}");
	assert_int_equal(model_task(&f.m, fourth)->state, GANTRY__TASK_STATE__TASK_STATE_CANCELLED);
	fixture_end(&f);
}

static void test_raising_limit_starts_queued_migrations(void **state)
{
	struct fixture f;

	five_on_a(&f);
	for (unsigned i = 0; i < 5; i++)
		move(&f, (const char *const[]){"a1", "a2", "a3", "a4", "a5"}[i], "hostB");
	assert_int_equal(moves_of(&f, "hostA"), 2);
	assert_int_equal(fixture_set(&f, "migration-concurrent", "4"), 0);
	assert_int_equal(moves_of(&f, "hostA"), 4);
	/* What is under way goes on. */
	assert_int_equal(fixture_set(&f, "migration-concurrent", "1"), 0);
	assert_int_equal(moves_of(&f, "hostA"), 4);
	fixture_end(&f);
}

/* The leader empties a host with more at once: who waits for it as well is not overtaken. */
static void test_drain_may_exceed_default_migration_concurrency(void **state)
{
	struct fixture f;

	five_on_a(&f);
	for (unsigned i = 0; i < 3; i++)
		move(&f, (const char *const[]){"a1", "a2", "a3"}[i], "hostB");
	assert_int_equal(moves_of(&f, "hostA"), 2);
	fixture_ok(&f, "{'migrate_start': {'domain': 'a4', 'destination': 'hostC', 'drain': true, 'at_once': 4}}");
	assert_int_equal(moves_of(&f, "hostA"), 3);
	assert_int_equal(moves_of(&f, "hostB"), 2);
	/* Somebody's limit is kept. */
	assert_int_equal(fixture_set(&f, "migration-concurrent", "2"), 0);
	fixture_ok(&f, "{'migrate_start': {'domain': 'a5', 'destination': 'hostC', 'drain': true, 'at_once': 4}}");
	assert_int_equal(moves_of(&f, "hostA"), 3);
	fixture_end(&f);
}

static void test_host_failure_ends_its_queued_migrations(void **state)
{
	struct fixture f;

	five_on_a(&f);
	move(&f, "a1", "hostB");
	move(&f, "a2", "hostB");
	uint64_t to_b = move(&f, "a3", "hostB"), to_c = move(&f, "a4", "hostC");
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'lost', 'incarnation': 1, 'reason': 'x'}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'fencing', 'incarnation': 1, 'reason': 'x'}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'dead', 'incarnation': 1, 'confirmation': 'x'}}");
	assert_int_equal(model_task(&f.m, to_b)->state, GANTRY__TASK_STATE__TASK_STATE_FAILED);
	/* It never began in between. */
	assert_int_equal(model_task(&f.m, to_b)->stage, STAGE(NONE));
	expect_task(&f, to_c, STAGE(PRE_MIGRATION), "");
	fixture_end(&f);
}

/* ---- limits of the network ------------------------------------------------------ */

static uint64_t bandwidth(struct fixture *f, const char *host, uint64_t id)
{
	Gantry__AgentGoals *goals = model_build_agent_goals(&f->m, host, 1, 1);
	uint64_t found = UINT64_MAX;

	for (size_t i = 0; i < goals->n_migrations; i++)
		if (goals->migrations[i]->task->id == id)
			found = goals->migrations[i]->bandwidth_bytes_per_s;
	gantry__agent_goals__free_unpacked(goals, NULL);
	return found;
}

static void test_migrations_out_of_a_host_share_its_bandwidth(void **state)
{
	struct fixture f;

	five_on_a(&f);
	uint64_t first = move(&f, "a1", "hostB");
	assert_int_equal(bandwidth(&f, "hostA", first), 0);
	assert_int_equal(fixture_set(&f, "migration-bandwidth", "100M"), 0);
	assert_int_equal(bandwidth(&f, "hostA", first), 100 * MIB);
	fixture_ok(&f, "{'migrate_start': {'domain': 'a2', 'destination': 'hostB', 'options': "
		       "{'bandwidth_bytes_per_s': 10485760}}}");
	uint64_t second = f.result->task_id, waits = move(&f, "a3", "hostC");
	assert_int_equal(bandwidth(&f, "hostA", first), 50 * MIB);
	assert_int_equal(bandwidth(&f, "hostA", second), 10 * MIB);
	assert_int_equal(bandwidth(&f, "hostB", second), 0);
	assert_int_equal(bandwidth(&f, "hostA", waits), UINT64_MAX);
	/* One that is only thought of would be the third. */
	assert_int_equal(migration_bandwidth_limit(&f.m, "hostA", NULL), 100 * MIB / 3);
	assert_int_equal(migration_bandwidth_limit(&f.m, "hostB", NULL), 100 * MIB);
	fixture_end(&f);
}

static void test_migration_uses_peer_address_on_migration_network(void **state)
{
	Gantry__AgentGoals *goals;
	struct fixture f;

	five_on_a(&f);
	fixture_ok(&f, "{'host_info': {'host': {'name': 'hostB', 'memory_bytes': 8589934592, 'cpus': 4, 'accel': "
		       "'tcg', 'agent_connected': true, 'migration_address': '10.81.0.2'}}}");
	move(&f, "a1", "hostB");
	goals = model_build_agent_goals(&f.m, "hostA", 1, 1);
	assert_string_equal(goals->migrations[0]->peer_address, "10.81.0.2");
	assert_string_equal(goals->migrations[0]->other_address, "10.79.0.2");
	assert_string_equal(goals->peers[0]->migration_address, "10.81.0.2");
	gantry__agent_goals__free_unpacked(goals, NULL);
	goals = model_build_agent_goals(&f.m, "hostB", 1, 1);
	assert_string_equal(goals->migrations[0]->peer_address, "10.79.0.1");
	assert_string_equal(goals->migrations[0]->other_address, "");
	gantry__agent_goals__free_unpacked(goals, NULL);
	fixture_end(&f);
}

/* ---- options ------------------------------------------------------------------------ */

static void test_migration_options_default_to_cluster_settings(void **state)
{
	const Gantry__MigrationOptions *o;
	struct fixture f;

	five_on_a(&f);
	o = model_task(&f.m, move(&f, "a1", "hostB"))->options;
	assert_int_equal(o->max_downtime_ms, 100);
	assert_int_equal(o->plane, GANTRY__DATA_PLANE__DATA_PLANE_SECURE);
	assert_int_equal(o->compression, GANTRY__COMPRESSION__COMPRESSION_OFF);
	fixture_refused(&f, STATUS(CONSTRAINT), "in the clear",
			"{'migrate_start': {'domain': 'a2', 'destination': 'hostB', 'options': {'plane': 'direct'}}}");
	assert_int_equal(fixture_set(&f, "migration-plane", "direct"), STATUS(CONSTRAINT));
	fixture_refused(&f, STATUS(BAD_DATA), "9 channels",
			"{'migrate_start': {'domain': 'a2', 'destination': 'hostB', 'options': {'channels': 9}}}");
	fixture_refused(
		&f, STATUS(BAD_DATA), "600000 ms of downtime",
		"{'migrate_start': {'domain': 'a2', 'destination': 'hostB', 'options': {'max_downtime_ms': 600001}}}");
	assert_int_equal(fixture_set(&f, "migration-trusted", "yes"), 0);
	assert_int_equal(fixture_set(&f, "migration-plane", "direct"), 0);
	assert_int_equal(fixture_set(&f, "migration-compression", "auto"), 0);
	assert_int_equal(fixture_set(&f, "migration-trusted", "no"), STATUS(CONSTRAINT));
	o = model_task(&f.m, move(&f, "a2", "hostB"))->options;
	assert_int_equal(o->plane, GANTRY__DATA_PLANE__DATA_PLANE_DIRECT);
	assert_int_equal(o->compression, GANTRY__COMPRESSION__COMPRESSION_AUTO);
	fixture_ok(&f, "{'migrate_start': {'domain': 'a3', 'destination': 'hostB', 'options': {'plane': 'secure', "
		       "'compression': 'off', 'max_downtime_ms': 30}}}");
	o = model_task(&f.m, f.result->task_id)->options;
	assert_int_equal(o->plane, GANTRY__DATA_PLANE__DATA_PLANE_SECURE);
	assert_int_equal(o->compression, GANTRY__COMPRESSION__COMPRESSION_OFF);
	assert_int_equal(o->max_downtime_ms, 30);
	fixture_end(&f);
}

static void test_migration_option_leaves_guest_paused_on_destination(void **state)
{
	struct fixture f;

	five_on_a(&f);
	fixture_ok(&f,
		   "{'migrate_start': {'domain': 'a1', 'destination': 'hostB', 'options': {'arrive_paused': true}}}");
	assert_int_equal(model_domain(&f.m, "a1")->goal, GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_RUNNING);
	char *commit = str_printf("{'migrate_commit': {'task_id': %llu, 'generation': 2}}",
				  (unsigned long long)f.result->task_id);
	fixture_ok(&f, commit);
	free(commit);
	assert_int_equal(model_domain(&f.m, "a1")->goal, GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_PAUSED);
	fixture_end(&f);
}

/* ---- without a destination ------------------------------------------------------------ */

static void test_migration_destination_is_chosen_and_explained(void **state)
{
	struct fixture f;

	five_on_a(&f);
	move(&f, "a1", "");
	assert_string_equal(model_task(&f.m, f.result->task_id)->destination, "hostB");
	assert_string_equal(f.result->text, "hostB is the best of 2 hosts with capacity (7168 MiB remain free there)");
	/* hostB emulates. */
	pb_set_string(&model_domain(&f.m, "a2")->run->accel, "kvm");
	fixture_ok(&f, "{'host_state': {'name': 'hostC', 'state': 'lost', 'incarnation': 1, 'reason': 'x'}}");
	fixture_refused(&f, STATUS(CONSTRAINT),
			"no other host can run domain 'a2': hostA: it runs there; hostB: the guest runs with KVM, "
			"which does not work there; hostC: lost",
			"{'migrate_start': {'domain': 'a2'}}");
	fixture_end(&f);
}

static void test_migration_to_draining_host_is_rejected(void **state)
{
	struct fixture f;

	five_on_a(&f);
	add_domain(&f, 7, "b1", "hostB");
	fixture_ok(&f, "{'migrate_start': {'domain': 'a1', 'destination': 'hostB', 'drain': true}}");
	uint64_t drain = f.result->task_id;
	fixture_refused(&f, STATUS(CONSTRAINT),
			"domain 'b1' cannot migrate to hostA: it is being drained itself (task 8)",
			"{'migrate_start': {'domain': 'b1', 'destination': 'hostA', 'drain': true}}");
	fixture_ok(&f, "{'migrate_start': {'domain': 'b1', 'drain': true}}");
	assert_string_equal(model_task(&f.m, f.result->task_id)->destination, "hostC");
	/* Now both are, and hostC is all that is left; whoever names a host himself knows what he does. */
	fixture_refused(&f, STATUS(CONSTRAINT), "hostB: it is being drained itself",
			"{'migrate_start': {'domain': 'c1'}}");
	move(&f, "c1", "hostA");
	abort_task(&f, drain);
	fixture_end(&f);
}

static const Gantry__Task *lose_connection(struct fixture *f, uint64_t id)
{
	fixture_okf(f, "{'migrate_abort': {'task_id': %llu, 'retry_id': %llu, 'connection_lost': true}}",
		    (unsigned long long)id, (unsigned long long)model_task(&f->m, id)->retry_id);
	return model_task(&f->m, id);
}

static void test_lost_connection_is_retried_a_few_times_and_only_with_another_link(void **state)
{
	struct fixture f;
	uint64_t id;

	five_on_a(&f);
	assert_int_equal(lose_connection(&f, move(&f, "a1", "hostB"))->state, GANTRY__TASK_STATE__TASK_STATE_FAILED);
	fixture_second_link(&f);
	id = move(&f, "a1", "hostB");
	for (unsigned i = 1; i <= MIGRATION_RETRIES_MAX; i++) {
		assert_int_equal(lose_connection(&f, id)->retries, i);
		expect_task(&f, id, STAGE(PRE_MIGRATION), "");
	}
	assert_int_equal(lose_connection(&f, id)->state, GANTRY__TASK_STATE__TASK_STATE_FAILED);
	/* Neither another failure is retried, nor a migration that is being cancelled. */
	abort_task(&f, move(&f, "a1", "hostB"));
	id = move(&f, "a1", "hostB");
	fixture_okf(&f, "{'task_cancel': {'task_id': %llu}}", (unsigned long long)id);
	assert_int_equal(lose_connection(&f, id)->retries, 0);
	fixture_end(&f);
}

/* The source has continued the guest since, so a COMMIT would lose what it has done. */
static void test_late_commands_of_an_interrupted_attempt_are_refused(void **state)
{
	static const char *const late[] = {
		"'migrate_commit': {'generation': 2",
		"'migrate_abort': {'reason': 'late'",
		"'task_stage': {'host': 'hostB', 'stage': 'pre_copy'",
	};
	unsigned long long id, retry_id;
	struct fixture f;
	char text[128];

	five_on_a(&f);
	fixture_second_link(&f);
	id = move(&f, "a1", "hostB");
	retry_id = lose_connection(&f, id)->retry_id;
	for (size_t i = 0; i < ARRAY_SIZE(late); i++) {
		snprintf(text, sizeof(text), "{%s, 'task_id': %llu}}", late[i], id);
		fixture_refused(&f, GANTRY__STATUS__STATUS_RETRY, "retried", text);
	}
	fixture_okf(&f, "{%s, 'task_id': %llu, 'retry_id': %llu}}", late[0], id, retry_id);
	assert_string_equal(model_domain(&f.m, "a1")->host, "hostB");
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_third_migration_is_queued_and_starts_automatically),
		cmocka_unit_test(test_migration_queued_for_busy_source_does_not_block_others),
		cmocka_unit_test(test_migration_queue_survives_state_snapshot),
		cmocka_unit_test(test_queued_migration_can_be_cancelled_or_its_domain_stopped),
		cmocka_unit_test(test_raising_limit_starts_queued_migrations),
		cmocka_unit_test(test_drain_may_exceed_default_migration_concurrency),
		cmocka_unit_test(test_host_failure_ends_its_queued_migrations),
		cmocka_unit_test(test_migrations_out_of_a_host_share_its_bandwidth),
		cmocka_unit_test(test_migration_uses_peer_address_on_migration_network),
		cmocka_unit_test(test_migration_options_default_to_cluster_settings),
		cmocka_unit_test(test_migration_option_leaves_guest_paused_on_destination),
		cmocka_unit_test(test_migration_destination_is_chosen_and_explained),
		cmocka_unit_test(test_migration_to_draining_host_is_rejected),
		cmocka_unit_test(test_lost_connection_is_retried_a_few_times_and_only_with_another_link),
		cmocka_unit_test(test_late_commands_of_an_interrupted_attempt_are_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
