/* Volumes that are on two hosts: who creates, writes and deletes which replica, and from which one a domain starts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/sync_replica.h"
#include "tests/unit/manager_fixture.h"

#define SECONDARY(x) GANTRY__SECONDARY_STATE__SECONDARY_STATE_##x
#define VOL(x) GANTRY__VOLUME_STATE__VOLUME_STATE_##x
#define DOM(x) GANTRY__DOMAIN_STATE__DOMAIN_STATE_##x
#define TASK(x) GANTRY__TASK_STATE__TASK_STATE_##x
#define STATUS(x) GANTRY__STATUS__STATUS_##x
#define UUID "00000000-0000-4000-8000-000000000001"

static Gantry__Volume *db1(struct fixture *f)
{
	return model_volume(&f->m, "ssd", "db1");
}

/* The host answers everything that its goals ask of volumes. */
static void work(struct fixture *f, const char *host, bool ok)
{
	Gantry__AgentGoals *goals = model_build_agent_goals(&f->m, host, 1, f->index);

	for (size_t i = 0; i < goals->n_volumes; i++) {
		const Gantry__Volume *v = goals->volumes[i]->volume;
		Gantry__VolumeReport reported = GANTRY__VOLUME_REPORT__INIT, *list[] = {&reported};
		Gantry__AgentReport report = GANTRY__AGENT_REPORT__INIT;
		Gantry__Command **commands;
		size_t n;

		reported.pool = v->pool;
		reported.name = v->name;
		reported.task_id = v->task_id;
		reported.ok = ok;
		reported.reason = ok ? (char *)"" : (char *)"no space";
		report.volumes = list;
		report.n_volumes = 1;
		model_commands_from_agent_report(&f->m, host, &report, &commands, &n);
		assert_int_equal(n, 1);
		assert_int_equal(fixture_apply(f, commands[0]), 0);
		gantry__command__free_unpacked(commands[0], NULL);
		free(commands);
	}
	gantry__agent_goals__free_unpacked(goals, NULL);
}

static size_t work_of(struct fixture *f, const char *host)
{
	Gantry__AgentGoals *goals = model_build_agent_goals(&f->m, host, 1, f->index);
	size_t n = goals->n_volumes;

	gantry__agent_goals__free_unpacked(goals, NULL);
	return n;
}

/* The host asks for a state of the other replica, as of this index. Returns false if clusterd proposes nothing. */
static bool request_replica_state(struct fixture *f, const char *host, Gantry__SecondaryState state, uint64_t index,
				  int status)
{
	Gantry__SecondaryReport reported = GANTRY__SECONDARY_REPORT__INIT, *list[] = {&reported};
	Gantry__AgentReport report = GANTRY__AGENT_REPORT__INIT;
	Gantry__Command **commands;
	size_t n;

	reported.pool = (char *)"ssd";
	reported.volume = (char *)"db1";
	reported.state = state;
	reported.index = index;
	reported.reason = (char *)"it does not answer";
	report.replicas = list;
	report.n_replicas = 1;
	model_commands_from_agent_report(&f->m, host, &report, &commands, &n);
	for (size_t i = 0; i < n; i++) {
		assert_int_equal(fixture_apply(f, commands[i]), status);
		gantry__command__free_unpacked(commands[i], NULL);
	}
	free(commands);
	return n > 0;
}

static void replica_is(struct fixture *f, const char *host, const char *other, Gantry__SecondaryState state)
{
	assert_string_equal(db1(f)->host, host);
	assert_non_null(db1(f)->replica);
	assert_string_equal(db1(f)->replica->host, other);
	assert_int_equal(db1(f)->replica->state, state);
}

static void place(struct fixture *f, const char *host, unsigned generation)
{
	fixture_okf(f, "{'domain_place': {'uuid': '" UUID "', 'host': '%s', 'generation': %u}}", host, generation);
	fixture_okf(f, "{'domain_report': {'uuid': '" UUID "', 'host': '%s', 'generation': %u, 'state': 'running'}}",
		    host, generation);
}

static void dies(struct fixture *f, const char *host)
{
	fixture_okf(f, "{'host_state': {'name': '%s', 'state': 'lost', 'incarnation': 1, 'reason': 'silent'}}", host);
	fixture_okf(f, "{'host_state': {'name': '%s', 'state': 'fencing', 'incarnation': 1, 'reason': 'silent'}}",
		    host);
	fixture_okf(f,
		    "{'host_state': {'name': '%s', 'state': 'dead', 'incarnation': 1, 'reason': 'off', 'confirmation': "
		    "'off'}}",
		    host);
}

/* A domain with the disk ssd/db1, which is on hostA, and its replica on hostB. */
static void start(struct fixture *f)
{
	fixture_start(f);
	fixture_three_hosts(f);
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'ssd', 'type': 'dir', 'target': '/srv/vm', 'replicas': 2}}}");
	fixture_ok(f, "{'volume_create': {'volume': {'pool': 'ssd', 'name': 'db1', 'format': 'qcow2', 'size_bytes': "
		      "1048576, 'host': 'hostA'}}}");
	work(f, "hostA", true);
	work(f, "hostB", true);
	fixture_ok(f, "{'domain_create': {'spec': {'name': 'db1', 'uuid': '" UUID
		      "', 'memory_bytes': 1073741824, 'vcpus': 1, 'disks': [{'vdev': 'xvda', 'pool': 'ssd', 'volume': "
		      "'db1'}]}}}");
}

static void test_replicated_volume_is_created_and_deleted_on_both_hosts(void **state)
{
	struct fixture f;

	start(&f);
	replica_is(&f, "hostA", "hostB", SECONDARY(CURRENT));
	assert_int_equal(db1(&f)->format, GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2);
	fixture_ok(&f, "{'domain_undefine': {'domain': 'db1'}}");
	fixture_ok(&f, "{'volume_delete': {'pool': 'ssd', 'name': 'db1'}}");
	assert_int_equal(work_of(&f, "hostB"), 1);
	work(&f, "hostA", true);
	assert_null(db1(&f));
	/* hostB still has its replica, which a new volume of that name must not become. */
	fixture_refused(&f, STATUS(RETRY), "still deleting",
			"{'volume_create': {'volume': {'pool': 'ssd', 'name': 'db1', 'size_bytes': 512, 'host': "
			"'hostB'}}}");
	work(&f, "hostB", true);
	assert_int_equal(work_of(&f, "hostB"), 0);
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'ssd', 'name': 'db1', 'size_bytes': 512, 'host': "
		       "'hostB'}}}");
	fixture_end(&f);
}

static void test_only_new_local_volumes_can_be_replicated(void **state)
{
	struct fixture f;

	start(&f);
	fixture_refused(&f, STATUS(BAD_DATA), "all hosts share it",
			"{'pool_create': {'pool': {'name': 'nas', 'type': 'dir', 'target': '/nas', 'shared': true, "
			"'replicas': 2}}}");
	fixture_refused(
		&f, STATUS(BAD_DATA), "cannot hold data",
		"{'pool_create': {'pool': {'name': 'x', 'type': 'dir', 'target': '/var/lib/gantry/replicas'}}}");
	fixture_refused(&f, STATUS(BAD_DATA), "too many",
			"{'pool_create': {'pool': {'name': 'x', 'type': 'dir', 'target': '/x', 'replicas': 3}}}");
	fixture_refused(&f, STATUS(CONSTRAINT), "vol import",
			"{'volume_adopt': {'pool': 'ssd', 'name': 'old', 'host': 'hostA'}}");
	fixture_end(&f);
}

/* The one rule. */
static void test_domain_never_starts_from_stale_replica(void **state)
{
	struct fixture f;
	uint64_t index;

	start(&f);
	fixture_ok(&f, "{'domain_start': {'domain': 'db1'}}");
	place(&f, "hostA", 1);
	index = db1(&f)->replica->index;
	assert_true(request_replica_state(&f, "hostA", SECONDARY(OLD), index, 0));
	replica_is(&f, "hostA", "hostB", SECONDARY(OLD));
	assert_true(db1(&f)->replica->index > index);
	/* What it asked for before it lost the other replica comes too late. */
	assert_false(request_replica_state(&f, "hostA", SECONDARY(CURRENT), index, 0));
	fixture_refused(&f, STATUS(RETRY), "meanwhile",
			"{'secondary_state': {'pool': 'ssd', 'volume': 'db1', 'host': 'hostA', 'state': 'current', "
			"'index': 1}}");
	dies(&f, "hostA");
	fixture_refused(&f, STATUS(CONSTRAINT), "only an old replica of volume ssd/db1, since 00:00 UTC; hostA has",
			"{'domain_place': {'uuid': '" UUID "', 'host': 'hostB', 'generation': 2}}");
	fixture_refused(&f, STATUS(CONSTRAINT), "only on hostA and hostB",
			"{'domain_place': {'uuid': '" UUID "', 'host': 'hostC', 'generation': 2}}");
	fixture_end(&f);
}

static void test_domain_fails_over_to_host_of_its_replica(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'domain_start': {'domain': 'db1'}}");
	place(&f, "hostA", 1);
	dies(&f, "hostA");
	place(&f, "hostB", 2);
	replica_is(&f, "hostB", "hostA", SECONDARY(OLD));
	assert_int_equal(db1(&f)->replica->generation, 2);
	/* The dead host cannot say anything about the replicas any more. */
	assert_false(request_replica_state(&f, "hostA", SECONDARY(CURRENT), db1(&f)->replica->index, 0));
	assert_true(request_replica_state(&f, "hostB", SECONDARY(CURRENT), db1(&f)->replica->index, 0));
	replica_is(&f, "hostB", "hostA", SECONDARY(CURRENT));
	fixture_end(&f);
}

static void test_replicas_swap_roles_when_domain_starts_on_secondary(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'domain_start': {'domain': 'db1'}}");
	place(&f, "hostA", 1);
	fixture_ok(&f, "{'domain_goal': {'domain': 'db1', 'goal': 'stopped', 'how': 'shutdown'}}");
	fixture_ok(&f, "{'domain_report': {'uuid': '" UUID "', 'host': 'hostA', 'generation': 1, 'state': 'stopped'}}");
	fixture_ok(&f, "{'domain_start': {'domain': 'db1'}}");
	place(&f, "hostB", 2);
	replica_is(&f, "hostB", "hostA", SECONDARY(CURRENT));
	/* After a crash the last writes may be on one host alone. */
	fixture_ok(&f, "{'domain_report': {'uuid': '" UUID
		       "', 'host': 'hostB', 'generation': 2, 'state': 'crashed', 'reason': 'QEMU died'}}");
	if (model_domain(&f.m, "db1")->state != DOM(WAITING))
		fixture_ok(&f, "{'domain_start': {'domain': 'db1'}}");
	place(&f, "hostA", 3);
	replica_is(&f, "hostA", "hostB", SECONDARY(OLD));
	fixture_end(&f);
}

static const Gantry__Task *migrate(struct fixture *f, const char *to)
{
	fixture_okf(f, "{'migrate_start': {'domain': 'db1', 'destination': '%s'}}", to);
	return model_task(&f->m, f->result->task_id);
}

static void test_migration_to_secondary_swaps_replica_roles_and_fails_if_replica_is_stale(void **state)
{
	const Gantry__Task *task;
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'domain_start': {'domain': 'db1'}}");
	place(&f, "hostA", 1);
	task = migrate(&f, "hostB");
	fixture_okf(&f, "{'migrate_commit': {'task_id': %llu, 'generation': 2}}", (unsigned long long)task->id);
	replica_is(&f, "hostB", "hostA", SECONDARY(CURRENT));
	fixture_okf(&f, "{'task_done': {'task_id': %llu}}", (unsigned long long)task->id);
	/* The way back is closed while the replica there becomes old. */
	task = migrate(&f, "hostA");
	assert_true(request_replica_state(&f, "hostB", SECONDARY(OLD), db1(&f)->replica->index, 0));
	assert_int_equal(model_task(&f.m, task->id)->state, TASK(FAILED));
	assert_string_equal(model_domain(&f.m, "db1")->host, "hostB");
	fixture_end(&f);
}

static void runs_on_a(struct fixture *f)
{
	start(f);
	fixture_ok(f, "{'domain_start': {'domain': 'db1'}}");
	place(f, "hostA", 1);
}

static bool waits(struct fixture *f, uint64_t id)
{
	const Gantry__Task *task = model_task(&f->m, id);

	assert_int_equal(task->state, TASK(RUNNING));
	return task->stage == GANTRY__MIGRATION_STAGE__STAGE_NONE;
}

static void test_migration_to_third_host_waits_for_replica_there(void **state)
{
	struct fixture f;
	uint64_t id;

	runs_on_a(&f);
	id = migrate(&f, "hostC")->id;
	replica_is(&f, "hostA", "hostC", SECONDARY(NEW));
	assert_true(waits(&f, id));
	work(&f, "hostC", true);
	assert_true(request_replica_state(&f, "hostA", SECONDARY(OLD), db1(&f)->replica->index, 0));
	assert_true(waits(&f, id));
	/* hostB deletes its replica only when hostC has a complete one. */
	assert_int_equal(work_of(&f, "hostB"), 0);
	assert_true(request_replica_state(&f, "hostA", SECONDARY(CURRENT), db1(&f)->replica->index, 0));
	assert_false(waits(&f, id));
	assert_int_equal(work_of(&f, "hostB"), 1);
	fixture_okf(&f, "{'migrate_commit': {'task_id': %llu, 'generation': 2}}", (unsigned long long)id);
	replica_is(&f, "hostC", "hostA", SECONDARY(CURRENT));
	fixture_end(&f);
}

static void test_kept_replica_survives_a_cluster_recovery(void **state)
{
	struct fixture f;

	runs_on_a(&f);
	migrate(&f, "hostC");
	work(&f, "hostC", true);
	fixture_ok(&f, "{'epoch_start': {'epoch': 1, 'leader': 2, 'voters': [2], 'synced': [2], 'recovery_ms': 5}}");
	fixture_ok(&f, "{'host_remove': {'name': 'hostA', 'node_id': 1, 'lost': true}}");
	assert_non_null(db1(&f));
	assert_string_equal(db1(&f)->host, "hostB");
	assert_int_equal(work_of(&f, "hostB"), 0);
	fixture_end(&f);
}

static void runs_on_worker_a(struct fixture *f)
{
	start(f);
	fixture_ok(f, "{'host_role': {'name': 'hostA', 'worker': true}}");
	fixture_ok(f, "{'host_demote': {'node_id': 1}}");
	fixture_ok(f, "{'host_demote': {'node_id': 1}}");
	assert_true(model_host(&f->m, "hostA")->worker);
	fixture_ok(f, "{'domain_start': {'domain': 'db1'}}");
	place(f, "hostA", 1);
}

#define RECOVER_ON_B "{'epoch_start': {'epoch': 1, 'leader': 2, 'voters': [2], 'synced': [2], 'recovery_ms': 5}}"

/* Only the lost members may have known that hostA went on alone. */
static void test_secondary_of_worker_is_old_after_a_cluster_recovery(void **state)
{
	struct fixture f;

	runs_on_worker_a(&f);
	fixture_ok(&f, RECOVER_ON_B);
	dies(&f, "hostA");
	lead(&f, 5);
	assert_string_equal(model_domain(&f.m, "db1")->host, "");
	replica_is(&f, "hostA", "hostB", SECONDARY(OLD));
	fixture_end(&f);
}

static void test_cluster_recovery_ends_migration_to_secondary_of_worker(void **state)
{
	struct fixture f;
	uint64_t id, pair;

	runs_on_worker_a(&f);
	pair = db1(&f)->replica->id;
	id = migrate(&f, "hostB")->id;
	fixture_ok(&f, RECOVER_ON_B);
	assert_int_equal(model_task(&f.m, id)->state, TASK(FAILED));
	assert_true(request_replica_state(&f, "hostA", SECONDARY(CURRENT), db1(&f)->replica->index, 0));
	assert_int_equal(db1(&f)->replica->id, pair);
	fixture_end(&f);
}

static void test_migration_waits_for_replica_resync(void **state)
{
	struct fixture f;
	uint64_t id;

	runs_on_a(&f);
	assert_true(request_replica_state(&f, "hostA", SECONDARY(OLD), db1(&f)->replica->index, 0));
	id = migrate(&f, "hostB")->id;
	assert_true(waits(&f, id) && db1(&f)->replica->awaited);
	assert_true(request_replica_state(&f, "hostA", SECONDARY(CURRENT), db1(&f)->replica->index, 0));
	assert_false(waits(&f, id) || db1(&f)->replica->awaited);
	fixture_end(&f);
}

static void test_migration_is_retried_when_replica_has_caught_up_over_the_next_link(void **state)
{
	struct fixture f;
	uint64_t id;

	runs_on_a(&f);
	fixture_second_link(&f);
	id = migrate(&f, "hostB")->id;
	assert_false(waits(&f, id));
	assert_true(request_replica_state(&f, "hostA", SECONDARY(OLD), db1(&f)->replica->index, 0));
	assert_true(waits(&f, id));
	assert_true(request_replica_state(&f, "hostA", SECONDARY(CURRENT), db1(&f)->replica->index, 0));
	assert_false(waits(&f, id));
	fixture_end(&f);
}

static void test_replica_moves_back_if_migration_does_not_start(void **state)
{
	for (int how = 0; how < 4; how++) {
		struct fixture f;
		uint64_t id;

		runs_on_a(&f);
		id = migrate(&f, "hostC")->id;
		work(&f, "hostC", how != 0);
		if (how == 1)
			fixture_okf(&f, "{'task_cancel': {'task_id': %llu}}", (unsigned long long)id);
		else if (how == 2)
			dies(&f, "hostC");
		else if (how == 3)
			fixture_okf(&f,
				    "{'secondary_state': {'pool': 'ssd', 'volume': 'db1', 'host': 'hostA', 'state': "
				    "'old', 'stuck': true, 'index': %llu}}",
				    (unsigned long long)db1(&f)->replica->index);
		assert_int_equal(model_task(&f.m, id)->state, how == 1 ? TASK(CANCELLED) : TASK(FAILED));
		replica_is(&f, "hostA", "hostB", SECONDARY(OLD));
		assert_int_equal(work_of(&f, "hostB"), 0);
		assert_int_equal(work_of(&f, "hostC"), how != 0);
		fixture_end(&f);
	}
}

static void test_never_synced_replica_is_not_promoted(void **state)
{
	struct fixture f;

	runs_on_a(&f);
	migrate(&f, "hostC");
	work(&f, "hostC", true);
	dies(&f, "hostA");
	fixture_ok(&f, "{'host_remove': {'name': 'hostA', 'node_id': 1, 'lost': true}}");
	assert_string_equal(db1(&f)->host, "hostB");
	assert_int_equal(work_of(&f, "hostB"), 0);
	assert_int_equal(work_of(&f, "hostC"), 1);
	fixture_end(&f);
}

static void test_disk_replica_on_dead_host_is_discarded_only_after_new_one_is_synced(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'domain_start': {'domain': 'db1'}}");
	place(&f, "hostA", 1);
	dies(&f, "hostB");
	assert_true(request_replica_state(&f, "hostA", SECONDARY(OLD), db1(&f)->replica->index, 0));
	fixture_ok(&f, "{'replica_place': {'pool': 'ssd', 'volume': 'db1', 'host': 'hostC', 'instead_of': 'hostB'}}");
	replica_is(&f, "hostA", "hostC", SECONDARY(NEW));
	work(&f, "hostC", true);
	/* It exists, and has nothing yet. */
	replica_is(&f, "hostA", "hostC", SECONDARY(OLD));
	assert_int_equal(work_of(&f, "hostB"), 0);
	assert_true(request_replica_state(&f, "hostA", SECONDARY(CURRENT), db1(&f)->replica->index, 0));
	assert_int_equal(work_of(&f, "hostB"), 1);
	fixture_ok(&f, "{'host_remove': {'name': 'hostB', 'node_id': 2, 'lost': true}}");
	assert_int_equal(f.m.state->n_former_replicas, 0);
	fixture_end(&f);
}

static void test_removing_dead_primary_host_promotes_stale_replica_without_autostart(void **state)
{
	struct buf alone = {0};
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'domain_start': {'domain': 'db1'}}");
	place(&f, "hostA", 1);
	assert_true(request_replica_state(&f, "hostA", SECONDARY(OLD), db1(&f)->replica->index, 0));
	dies(&f, "hostA");
	assert_true(model_host_has_unique_data(&f.m, "hostA", &alone));
	assert_non_null(strstr(buf_str(&alone), "ssd/db1"));
	buf_free(&alone);
	pb_set_string(&f.m.state->domains[0]->spec->vm_genid, "8b1e44d0-27c3-4f59-b0aa-6c9d3e5f7201");
	fixture_ok(&f, "{'host_remove': {'name': 'hostA', 'node_id': 1, 'lost': true}}");
	assert_string_equal(f.m.state->domains[0]->spec->vm_genid, "");
	assert_string_equal(db1(&f)->host, "hostB");
	assert_null(db1(&f)->replica);
	/* That is for a person to decide. */
	assert_int_equal(model_domain(&f.m, "db1")->goal, GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED);
	fixture_ok(&f, "{'domain_start': {'domain': 'db1'}}");
	place(&f, "hostB", 2);
	fixture_end(&f);
}

static void test_volume_whose_replica_creation_fails_is_ready_and_gets_another(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'ssd', 'name': 'db2', 'size_bytes': 512, 'host': "
		       "'hostA'}}}");
	work(&f, "hostA", true);
	assert_non_null(model_volume(&f.m, "ssd", "db2")->replica);
	work(&f, "hostB", false);
	work(&f, "hostC", false);
	assert_null(model_volume(&f.m, "ssd", "db2")->replica);
	assert_int_equal(model_volume(&f.m, "ssd", "db2")->state, VOL(READY));
	lead(&f, 1);
	assert_non_null(model_volume(&f.m, "ssd", "db2")->replica);
	fixture_end(&f);
}

static void test_partial_replica_is_deleted_before_its_host_gets_another(void **state)
{
	const Gantry__Volume *v, *deleted;
	Gantry__AgentGoals *goals;
	struct fixture f;
	uint64_t id;

	start(&f);
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'ssd', 'name': 'db2', 'size_bytes': 512, 'host': "
		       "'hostA'}}}");
	work(&f, "hostA", true);
	v = model_volume(&f.m, "ssd", "db2");
	id = v->replica->id;
	fixture_okf(
		&f,
		"{'volume_report': {'pool': 'ssd', 'name': 'db2', 'host': 'hostB', 'task_id': %u, 'partial': true}}",
		(unsigned)id);
	goals = model_build_agent_goals(&f.m, "hostB", 1, f.index);
	assert_int_equal(goals->n_volumes, 1);
	deleted = goals->volumes[0]->volume;
	assert_true(deleted->state == VOL(DELETING) && deleted->half);
	assert_int_equal(deleted->half_of, id);
	gantry__agent_goals__free_unpacked(goals, NULL);
	assert_false(model_can_host_hold_replica(&f.m, model_host(&f.m, "hostB"), v));
	work(&f, "hostB", true);
	assert_true(model_can_host_hold_replica(&f.m, model_host(&f.m, "hostB"), v));
	fixture_end(&f);
}

/* The primary of ssd/db2 on hostA fails with a partial image after another host has created the secondary replica. */
static void check_secondary_of_partial_primary_is_deleted(struct fixture *f)
{
	const Gantry__Volume *v = model_volume(&f->m, "ssd", "db2");
	const char *secondary = model_host(&f->m, v->replica->host)->name;

	work(f, secondary, true);
	fixture_okf(
		f, "{'volume_report': {'pool': 'ssd', 'name': 'db2', 'host': 'hostA', 'task_id': %u, 'partial': true}}",
		(unsigned)v->task_id);
	assert_int_equal(v->state, VOL(DELETING));
	assert_int_equal(work_of(f, secondary), 1);
}

static void test_secondary_replica_of_failed_creation_is_deleted_at_once(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'ssd', 'name': 'db2', 'size_bytes': 512, 'host': "
		       "'hostA'}}}");
	check_secondary_of_partial_primary_is_deleted(&f);
	fixture_end(&f);
}

static void test_secondary_replica_of_failed_move_is_deleted_at_once(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'pool_create': {'pool': {'name': 'hdd', 'type': 'dir', 'target': '/hdd'}}}");
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'hdd', 'name': 'db2', 'size_bytes': 512, 'host': "
		       "'hostA'}}}");
	work(&f, "hostA", true);
	fixture_ok(&f, "{'volume_move': {'pool': 'hdd', 'name': 'db2', 'to': 'ssd'}}");
	check_secondary_of_partial_primary_is_deleted(&f);
	fixture_end(&f);
}

static void fail_on_host_c(struct fixture *f)
{
	work(f, "hostB", true);
	work(f, "hostC", false);
}

static void test_best_host_that_cannot_create_replica_is_passed_over(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'domain_start': {'domain': 'db1'}}");
	place(&f, "hostA", 1);
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'ssd', 'name': 'db2', 'size_bytes': 512, 'host': "
		       "'hostA'}}}");
	work(&f, "hostA", true);
	assert_string_equal(model_volume(&f.m, "ssd", "db2")->replica->host, "hostC");
	lead_with_agents(&f, 70, fail_on_host_c);
	assert_true(model_volume_is_on_host(model_volume(&f.m, "ssd", "db2"), "hostB"));
	fixture_end(&f);
}

/* Cordons hostB, which has the secondary replica of the first disk. */
static const Gantry__Volume *attach_second_disk(struct fixture *f, const char *primary, const char *secondary)
{
	fixture_ok(f, "{'host_mode': {'host': 'hostB', 'mode': 'cordoned'}}");
	fixture_okf(f, "{'volume_create': {'volume': {'pool': 'ssd', 'name': 'db2', 'size_bytes': 512, 'host': '%s'}}}",
		    primary);
	work(f, primary, true);
	work(f, secondary, true);
	fixture_ok(f, "{'domain_change': {'domain': 'db1', 'attach_disk': {'vdev': 'xvdb', 'pool': 'ssd', 'volume': "
		      "'db2'}}}");
	assert_true(model_volume_is_on_host(model_volume(&f->m, "ssd", "db2"), secondary));
	return model_volume(&f->m, "ssd", "db2");
}

static void test_replica_stays_on_the_only_host_with_all_disks_of_a_stopped_domain(void **state)
{
	const Gantry__Volume *v;
	struct fixture f;

	start(&f);
	v = attach_second_disk(&f, "hostC", "hostA");
	fixture_ok(&f, "{'host_mode': {'host': 'hostB', 'mode': 'active'}}");
	lead(&f, 5);
	assert_true(model_volume_is_on_host(v, "hostA"));
	fixture_end(&f);
}

/* The first disk that hostA lacks is replicated; the one after it is not. */
static void test_dead_secondary_stays_on_the_host_with_a_local_disk_of_a_stopped_domain(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'cluster_set': {'settings': [{'key': 'replica_timeout', 'number': 60}]}}");
	fixture_ok(&f, "{'host_mode': {'host': 'hostA', 'mode': 'cordoned'}}");
	fixture_ok(&f, "{'pool_create': {'pool': {'name': 'local', 'type': 'dir', 'target': '/srv/local'}}}");
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'ssd', 'name': 'db2', 'size_bytes': 512, 'host': "
		       "'hostC'}}}");
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'local', 'name': 'db3', 'size_bytes': 512, 'host': "
		       "'hostB'}}}");
	work(&f, "hostC", true);
	work(&f, "hostB", true);
	fixture_ok(&f, "{'domain_change': {'domain': 'db1', 'attach_disk': {'vdev': 'xvdb', 'pool': 'ssd', 'volume': "
		       "'db2'}}}");
	fixture_ok(&f, "{'domain_change': {'domain': 'db1', 'attach_disk': {'vdev': 'xvdc', 'pool': 'local', "
		       "'volume': 'db3'}}}");
	dies(&f, "hostB");
	lead_without(&f, 70, 2);
	replica_is(&f, "hostA", "hostB", SECONDARY(CURRENT));
	fixture_ok(&f, "{'domain_change': {'domain': 'db1', 'detach_disk': 'xvdc'}}");
	lead_without(&f, 70, 2);
	assert_string_equal(db1(&f)->replica->host, "hostC");
	fixture_end(&f);
}

static void test_current_replica_moves_only_to_the_other_replicas_of_its_domain(void **state)
{
	const Gantry__Volume *v;
	struct fixture f;

	start(&f);
	v = attach_second_disk(&f, "hostA", "hostC");
	fixture_ok(&f, "{'host_add': {'host': {'node_id': 4, 'name': 'hostD', 'address': '10.79.0.4'}}}");
	lead(&f, 1);
	fixture_ok(&f,
		   "{'host_info': {'host': {'name': 'hostD', 'memory_bytes': 8589934592, 'agent_connected': true}}}");
	lead(&f, 5);
	assert_string_equal(v->replica->host, "hostC");
	fixture_ok(&f, "{'host_mode': {'host': 'hostB', 'mode': 'active'}}");
	lead(&f, 5);
	assert_string_equal(v->replica->host, "hostB");
	fixture_end(&f);
}

static void test_each_replica_on_host_has_its_own_port(void **state)
{
	struct fixture f;
	uint64_t first;

	start(&f);
	first = db1(&f)->replica->id;
	f.m.state->next_task_id = first + PORT_REPLICAS_N;
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'ssd', 'name': 'db2', 'size_bytes': 512, 'host': "
		       "'hostA'}}}");
	work(&f, "hostA", true);
	assert_int_not_equal(model_volume(&f.m, "ssd", "db2")->replica->id % PORT_REPLICAS_N, first % PORT_REPLICAS_N);
	fixture_end(&f);
}

static void test_secondary_is_not_replaced_while_primary_is_away(void **state)
{
	struct fixture f;

	start(&f);
	dies(&f, "hostA");
	dies(&f, "hostB");
	fixture_refused(&f, STATUS(RETRY), "while hostA is away",
			"{'replica_place': {'pool': 'ssd', 'volume': 'db1', 'host': 'hostC', 'instead_of': 'hostB'}}");
	replica_is(&f, "hostA", "hostB", SECONDARY(CURRENT));
	fixture_end(&f);
}

/* ---- images that fail, and verification ---- */

static const Gantry__ReplicaSet *set_of(struct fixture *f)
{
	return sync_replica_set(db1(f));
}

/* fields: of the ReplicaStatus, in JSON. */
static void reports(struct fixture *f, const char *host, const char *fields)
{
	fixture_okf(f, "{'replica_status': {'pool': 'ssd', 'volume': 'db1', 'host': '%s', 'status': {'id': %llu, %s}}}",
		    host, (unsigned long long)sync_replica_status(db1(f), host)->id, fields);
}

#define WORKS "'generation': 1"
#define FAILS "'fault': 'cannot write'"
#define IS_LOST "'fault': 'it is missing', 'lost': true"

static bool has_condition(struct fixture *f, Gantry__ConditionType type)
{
	return condition_find(db1(f)->conditions, db1(f)->n_conditions, type);
}

static void secondary_becomes(struct fixture *f, Gantry__SecondaryState state)
{
	assert_true(request_replica_state(f, db1(f)->host, state, db1(f)->replica->index, 0));
}

static void test_lost_secondary_is_rebuilt_only_after_primary_has_shown_that_it_works(void **state)
{
	struct fixture f;
	uint64_t pair;

	runs_on_a(&f);
	pair = db1(&f)->replica->id;
	reports(&f, "hostB", "'generation': 7");
	reports(&f, "hostB", IS_LOST);
	assert_true(has_condition(&f, CONDITION(REPLICA_MISSING)));
	assert_false(model_volume_is_on_host(db1(&f), "hostB"));
	assert_int_equal(set_of(&f)->secondary->generation, 7);
	secondary_becomes(&f, SECONDARY(OLD));
	assert_true(request_replica_state(&f, "hostA", SECONDARY(CURRENT), db1(&f)->replica->index, STATUS(RETRY)));
	reports(&f, "hostA", WORKS);
	assert_true(db1(&f)->replica->partial && db1(&f)->replica->id != pair && !set_of(&f)->secondary->generation);
	assert_true(has_condition(&f, CONDITION(REPLICA_STALE)) && !has_condition(&f, CONDITION(REPLICA_MISSING)));
	fixture_refused(&f, STATUS(CONSTRAINT), "no complete replica",
			"{'volume_promote': {'pool': 'ssd', 'name': 'db1', 'host': 'hostB', 'force': true}}");
	secondary_becomes(&f, SECONDARY(CURRENT));
	assert_int_equal(db1(&f)->n_conditions, 0);
	fixture_end(&f);
}

static void test_failed_primary_of_stopped_domain_leaves_volume_to_secondary(void **state)
{
	struct fixture f;

	start(&f);
	reports(&f, "hostA", IS_LOST);
	replica_is(&f, "hostB", "hostA", SECONDARY(OLD));
	assert_false(model_volume_is_on_host(db1(&f), "hostA"));
	fixture_end(&f);
}

/* Both had lost their disks for a while, and that of the first one returns. */
static void test_nothing_is_overwritten_while_both_images_are_lost(void **state)
{
	struct fixture f;

	start(&f);
	reports(&f, "hostA", "'generation': 7");
	reports(&f, "hostA", IS_LOST);
	reports(&f, "hostB", IS_LOST);
	assert_int_equal(sync_replica_status(db1(&f), "hostA")->generation, 7);
	assert_false(model_volume_is_on_host(db1(&f), "hostA") || model_volume_is_on_host(db1(&f), "hostB"));
	reports(&f, "hostA", "'generation': 7");
	replica_is(&f, "hostA", "hostB", SECONDARY(OLD));
	assert_true(model_volume_is_on_host(db1(&f), "hostA"));
	fixture_end(&f);
}

static void test_diskless_domain_keeps_its_secondary_and_migrates_there(void **state)
{
	const Gantry__Task *task;
	struct fixture f;

	runs_on_a(&f);
	reports(&f, "hostA", FAILS);
	assert_true(set_of(&f)->diskless && has_condition(&f, CONDITION(REPLICA_FAILING)));
	/* The image is old now, even if it works again; and the other one is the last. */
	reports(&f, "hostA", WORKS);
	assert_true(set_of(&f)->diskless);
	assert_true(request_replica_state(&f, "hostA", SECONDARY(OLD), db1(&f)->replica->index, STATUS(RETRY)));
	fixture_refused(&f, STATUS(RETRY), "keeps its replica on hostB",
			"{'replica_place': {'pool': 'ssd', 'volume': 'db1', 'host': 'hostC', 'instead_of': 'hostB'}}");
	fixture_refused(&f, STATUS(CONSTRAINT), "has failed",
			"{'migrate_start': {'domain': 'db1', 'destination': 'hostC'}}");
	lead(&f, 2);
	task = model_domain_migration(&f.m, model_domain(&f.m, "db1"));
	assert_non_null(task);
	fixture_okf(&f, "{'migrate_commit': {'task_id': %llu, 'generation': 2}}", (unsigned long long)task->id);
	replica_is(&f, "hostB", "hostA", SECONDARY(OLD));
	/* Its failure does not make the old image current again. */
	reports(&f, "hostB", FAILS);
	replica_is(&f, "hostB", "hostA", SECONDARY(OLD));
	fixture_end(&f);
}

static void test_host_that_serves_a_diskless_domain_is_not_maintained(void **state)
{
	struct fixture f;

	runs_on_a(&f);
	reports(&f, "hostA", FAILS);
	fixture_ok(&f, "{'roll_start': {'hosts': ['hostB'], 'reboot': true}}");
	lead(&f, 2);
	assert_non_null(strstr(f.m.state->roll->why_paused, "db1 would lose its disk without hostB"));
	assert_int_equal(model_host(&f.m, "hostB")->mode, MODE(ACTIVE));
	fixture_refused(&f, STATUS(CONSTRAINT), "db1 would lose its disk",
			"{'host_mode': {'host': 'hostB', 'mode': 'draining'}}");
	fixture_ok(&f, "{'host_mode': {'host': 'hostB', 'mode': 'draining', 'until_boot': true}}");
	fixture_end(&f);
}

static void test_unused_diskless_volume_does_not_hide_a_used_one(void **state)
{
	struct fixture f;
	Gantry__Volume *unused;

	runs_on_a(&f);
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'ssd', 'name': 'archive', 'size_bytes': 1048576, "
		       "'host': 'hostA'}}}");
	reports(&f, "hostA", FAILS);
	unused = f.m.state->volumes[0];
	assert_string_equal(unused->name, "archive");
	pb_set_string(&unused->replica->host, "hostB");
	unused->replica->state = SECONDARY(CURRENT);
	model__replica_set(unused)->diskless = true;
	fixture_refused(&f, STATUS(CONSTRAINT), "db1 would lose its disk",
			"{'host_mode': {'host': 'hostB', 'mode': 'draining'}}");
	fixture_end(&f);
}

static void test_roll_of_host_that_serves_a_diskless_domain_is_refused(void **state)
{
	Gantry__CmdRollStart roll = GANTRY__CMD_ROLL_START__INIT;
	struct buf why = {0};
	struct fixture f;

	runs_on_a(&f);
	reports(&f, "hostA", FAILS);
	assert_false(manager_precheck_rolling_maint(&f.m, &roll, &why));
	assert_non_null(strstr(buf_str(&why), "db1 would lose its disk without hostB"));
	buf_free(&why);
	fixture_end(&f);
}

static void test_roll_does_not_reboot_host_that_has_begun_to_serve_a_diskless_domain(void **state)
{
	struct fixture f;

	runs_on_a(&f);
	fixture_ok(&f, "{'roll_start': {'hosts': ['hostB'], 'reboot': true}}");
	lead(&f, 2);
	lead(&f, 2);
	fixture_okf(&f, "{'roll_report': {'host': 'hostB', 'step_index': %llu, 'ok': true}}",
		    (unsigned long long)f.m.state->roll->step_index);
	lead(&f, 2);
	reports(&f, "hostA", FAILS);
	assert_int_equal(f.m.state->roll->step, GANTRY__ROLL_STEP__ROLL_STEP_REBOOT);
	assert_null(model__build_host_maintenance_goal(&f.m, "hostB"));
	lead(&f, 2);
	assert_true(f.m.state->roll->paused);
	fixture_end(&f);
}

static void test_old_secondary_replaces_lost_primary_only_with_confirmation(void **state)
{
	struct fixture f;

	start(&f);
	secondary_becomes(&f, SECONDARY(OLD));
	reports(&f, "hostA", IS_LOST);
	replica_is(&f, "hostA", "hostB", SECONDARY(OLD));
	pb_set_string(&f.m.state->domains[0]->spec->vm_genid, "8b1e44d0-27c3-4f59-b0aa-6c9d3e5f7201");
	fixture_refused(&f, STATUS(NEEDS_FORCE), "recent writes are lost",
			"{'volume_promote': {'pool': 'ssd', 'name': 'db1', 'host': 'hostB'}}");
	fixture_ok(&f, "{'volume_promote': {'pool': 'ssd', 'name': 'db1', 'host': 'hostB', 'force': true}}");
	assert_string_equal(f.m.state->domains[0]->spec->vm_genid, "");
	replica_is(&f, "hostB", "hostA", SECONDARY(OLD));
	reports(&f, "hostB", WORKS);
	assert_true(db1(&f)->replica->partial);
	fixture_end(&f);
}

static const Gantry__Snapshot *add_snapshot(struct fixture *f, const char *name)
{
	Gantry__Snapshot *s = PB_NEW(Gantry__Snapshot, gantry__snapshot__init);

	pb_set_string(&s->domain_uuid, UUID);
	pb_set_string(&s->name, name);
	s->state = GANTRY__SNAPSHOT_STATE__SNAPSHOT_STATE_READY;
	s->spec = pb_clone(model_domain(&f->m, "db1")->spec);
	s->created_ms = f->time_ms + 1000;
	f->time_ms += 2000;
	PB_APPEND(f->m.state, snapshots, s);
	return s;
}

static void test_promoted_old_secondary_lacks_newer_snapshots(void **state)
{
	const Gantry__Snapshot *older, *newer;
	struct fixture f;

	start(&f);
	older = add_snapshot(&f, "s1");
	secondary_becomes(&f, SECONDARY(OLD));
	newer = add_snapshot(&f, "s2");
	dies(&f, "hostA");
	fixture_ok(&f, "{'volume_promote': {'pool': 'ssd', 'name': 'db1', 'host': 'hostB', 'force': true}}");
	assert_int_equal(older->state, GANTRY__SNAPSHOT_STATE__SNAPSHOT_STATE_READY);
	assert_int_equal(newer->state, GANTRY__SNAPSHOT_STATE__SNAPSHOT_STATE_INCOMPLETE);
	fixture_end(&f);
}

static uint64_t verify(struct fixture *f, bool repair)
{
	fixture_okf(f, "{'volume_verify': {'pool': 'ssd', 'name': 'db1', 'repair': %s}}", repair ? "true" : "false");
	return f->result->task_id;
}

static Gantry__TaskState verified(struct fixture *f, uint64_t task, unsigned differing_bytes)
{
	fixture_okf(f,
		    "{'replica_status': {'pool': 'ssd', 'volume': 'db1', 'host': '%s', 'status': {'id': %llu}, "
		    "'verify_task': %llu, 'differing_bytes': %u}}",
		    db1(f)->host, (unsigned long long)set_of(f)->primary->id, (unsigned long long)task,
		    differing_bytes);
	return model_task(&f->m, task)->state;
}

static void test_differing_replicas_are_damaged_until_repaired(void **state)
{
	struct fixture f;
	uint64_t task;

	runs_on_a(&f);
	task = verify(&f, false);
	fixture_refused(&f, STATUS(RETRY), "is being verified", "{'volume_verify': {'pool': 'ssd', 'name': 'db1'}}");
	assert_int_equal(verified(&f, task, 4096), TASK(FAILED));
	secondary_becomes(&f, SECONDARY(OLD));
	fixture_refused(&f, STATUS(RETRY), "two current replicas", "{'volume_verify': {'pool': 'ssd', 'name': 'db1'}}");
	secondary_becomes(&f, SECONDARY(CURRENT));
	assert_true(has_condition(&f, CONDITION(REPLICA_DAMAGED)));
	assert_int_equal(verified(&f, verify(&f, true), 4096), TASK(DONE));
	assert_int_equal(db1(&f)->n_conditions, 0);
	fixture_end(&f);
}

/* The user has chosen the replica of hostA. */
static void test_repair_does_not_change_direction_after_migration(void **state)
{
	struct fixture f;
	uint64_t task;

	runs_on_a(&f);
	task = verify(&f, true);
	fixture_okf(&f, "{'migrate_commit': {'task_id': %llu, 'generation': 2}}",
		    (unsigned long long)migrate(&f, "hostB")->id);
	assert_false(set_of(&f)->repair);
	assert_int_equal(verified(&f, task, 4096), TASK(FAILED));
	fixture_end(&f);
}

static void test_verification_ends_with_either_replica(void **state)
{
	for (int how = 0; how < 6; how++) {
		struct fixture f;
		uint64_t task;

		start(&f);
		task = verify(&f, false);
		fixture_ok(&f, "{'domain_undefine': {'domain': 'db1'}}");
		if (how == 0)
			secondary_becomes(&f, SECONDARY(OLD));
		else if (how == 1)
			reports(&f, "hostA", FAILS);
		else if (how == 2)
			dies(&f, "hostA");
		else if (how == 3)
			fixture_ok(&f, "{'volume_delete': {'pool': 'ssd', 'name': 'db1'}}");
		else if (how == 4)
			fixture_ok(&f, "{'volume_delete': {'pool': 'ssd', 'name': 'db1', 'forget': true}}");
		else
			fixture_ok(&f, "{'pool_delete': {'name': 'ssd', 'forget': true}}");
		if (model_task(&f.m, task)->state != TASK(FAILED))
			fail_msg("it still runs in case %d", how);
		fixture_end(&f);
	}
}

static void test_verification_is_scheduled_even_after_clock_was_ahead(void **state)
{
	struct fixture f;

	start(&f);
	assert_int_equal(fixture_set(&f, "replica-verify-every", "100"), 0);
	lead(&f, 90);
	assert_int_equal(set_of(&f)->verify_task, 0);
	lead(&f, 10);
	assert_true(set_of(&f)->verify_task && !set_of(&f)->repair);
	f.time_ms += 86400000;
	assert_int_equal(verified(&f, set_of(&f)->verify_task, 0), TASK(DONE));
	f.time_ms -= 86400000;
	lead(&f, 110);
	assert_int_not_equal(set_of(&f)->verify_task, 0);
	fixture_end(&f);
}

static void test_pool_is_deleted_only_after_its_last_replica(void **state)
{
	for (int forget = 0; forget <= 1; forget++) {
		struct fixture f;

		runs_on_a(&f);
		fixture_ok(&f, "{'domain_report': {'uuid': '" UUID
			       "', 'host': 'hostA', 'generation': 1, 'state': 'stopped'}}");
		fixture_ok(&f, "{'domain_goal': {'domain': 'db1', 'goal': 'stopped', 'how': 'destroy'}}");
		fixture_ok(&f, "{'domain_undefine': {'domain': 'db1'}}");
		fixture_ok(&f, "{'volume_delete': {'pool': 'ssd', 'name': 'db1'}}");
		work(&f, "hostA", true);
		fixture_refused(&f, STATUS(RETRY), "hostB still has to delete", "{'pool_delete': {'name': 'ssd'}}");
		if (!forget)
			work(&f, "hostB", true);
		fixture_okf(&f, "{'pool_delete': {'name': 'ssd', 'forget': %s}}", forget ? "true" : "false");
		assert_int_equal(f.m.state->n_former_replicas, 0);
		fixture_end(&f);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_pool_is_deleted_only_after_its_last_replica),
		cmocka_unit_test(test_replicated_volume_is_created_and_deleted_on_both_hosts),
		cmocka_unit_test(test_only_new_local_volumes_can_be_replicated),
		cmocka_unit_test(test_domain_never_starts_from_stale_replica),
		cmocka_unit_test(test_domain_fails_over_to_host_of_its_replica),
		cmocka_unit_test(test_replicas_swap_roles_when_domain_starts_on_secondary),
		cmocka_unit_test(test_migration_to_secondary_swaps_replica_roles_and_fails_if_replica_is_stale),
		cmocka_unit_test(test_migration_to_third_host_waits_for_replica_there),
		cmocka_unit_test(test_kept_replica_survives_a_cluster_recovery),
		cmocka_unit_test(test_secondary_of_worker_is_old_after_a_cluster_recovery),
		cmocka_unit_test(test_cluster_recovery_ends_migration_to_secondary_of_worker),
		cmocka_unit_test(test_migration_waits_for_replica_resync),
		cmocka_unit_test(test_migration_is_retried_when_replica_has_caught_up_over_the_next_link),
		cmocka_unit_test(test_replica_moves_back_if_migration_does_not_start),
		cmocka_unit_test(test_never_synced_replica_is_not_promoted),
		cmocka_unit_test(test_disk_replica_on_dead_host_is_discarded_only_after_new_one_is_synced),
		cmocka_unit_test(test_removing_dead_primary_host_promotes_stale_replica_without_autostart),
		cmocka_unit_test(test_volume_whose_replica_creation_fails_is_ready_and_gets_another),
		cmocka_unit_test(test_partial_replica_is_deleted_before_its_host_gets_another),
		cmocka_unit_test(test_secondary_replica_of_failed_creation_is_deleted_at_once),
		cmocka_unit_test(test_secondary_replica_of_failed_move_is_deleted_at_once),
		cmocka_unit_test(test_best_host_that_cannot_create_replica_is_passed_over),
		cmocka_unit_test(test_replica_stays_on_the_only_host_with_all_disks_of_a_stopped_domain),
		cmocka_unit_test(test_dead_secondary_stays_on_the_host_with_a_local_disk_of_a_stopped_domain),
		cmocka_unit_test(test_current_replica_moves_only_to_the_other_replicas_of_its_domain),
		cmocka_unit_test(test_each_replica_on_host_has_its_own_port),
		cmocka_unit_test(test_secondary_is_not_replaced_while_primary_is_away),
		cmocka_unit_test(test_lost_secondary_is_rebuilt_only_after_primary_has_shown_that_it_works),
		cmocka_unit_test(test_failed_primary_of_stopped_domain_leaves_volume_to_secondary),
		cmocka_unit_test(test_nothing_is_overwritten_while_both_images_are_lost),
		cmocka_unit_test(test_diskless_domain_keeps_its_secondary_and_migrates_there),
		cmocka_unit_test(test_host_that_serves_a_diskless_domain_is_not_maintained),
		cmocka_unit_test(test_unused_diskless_volume_does_not_hide_a_used_one),
		cmocka_unit_test(test_roll_of_host_that_serves_a_diskless_domain_is_refused),
		cmocka_unit_test(test_roll_does_not_reboot_host_that_has_begun_to_serve_a_diskless_domain),
		cmocka_unit_test(test_old_secondary_replaces_lost_primary_only_with_confirmation),
		cmocka_unit_test(test_promoted_old_secondary_lacks_newer_snapshots),
		cmocka_unit_test(test_differing_replicas_are_damaged_until_repaired),
		cmocka_unit_test(test_repair_does_not_change_direction_after_migration),
		cmocka_unit_test(test_verification_ends_with_either_replica),
		cmocka_unit_test(test_verification_is_scheduled_even_after_clock_was_ahead),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
