/* Backups in the model: what a host gets in its goals, what ends a backup, and what waits for one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "lib/base/cleanup.h"
#include "proto/agent.pb-c.h"
#include "tests/unit/model_fixture.h"

#define WEB "00000000-0000-4000-8000-000000000001"
#define CREATE "{'backup_create': {'domain': 'web'}}"
#define SYNC(from, into, every_s)                                                                                      \
	"{'repository_sync_set': {'name': '" from "', 'into': '" into "', 'every_s': " every_s "}}"
#define REPOSITORY(name) "{'repository_create': {'repository': {'name': '" name "', 'url': 'dir:/srv/" name "'}}}"

static const Gantry__Domain *web(const struct fixture *f)
{
	return model_domain(&f->m, "web");
}

/* `web` runs on hostA, and there is a repository. */
static void start(struct fixture *f)
{
	fixture_start(f);
	fixture_three_hosts(f);
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'vms', 'type': 'nfs', 'target': 'nfs://10.0.0.9/vms'}}}");
	fixture_ok(f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'web', 'format': 'qcow2', 'size_bytes': "
		      "1048576, 'host': 'hostA'}}}");
	fixture_okf(f,
		    "{'volume_report': {'pool': 'vms', 'name': 'web', 'host': 'hostA', 'task_id': %llu, 'ok': true}}",
		    (unsigned long long)f->result->task_id);
	fixture_ok(f, "{'domain_create': {'spec': {'name': 'web', 'uuid': '" WEB
		      "', 'memory_bytes': 1073741824, 'vcpus': 1, 'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': "
		      "'web', 'format': 'qcow2'}]}}}");
	fixture_ok(f, REPOSITORY("nas"));
	fixture_ok(f, "{'domain_start': {'domain': 'web', 'host': 'hostA'}}");
	fixture_ok(f, "{'domain_place': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 1}}");
	fixture_ok(f, "{'domain_report': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 1, 'state': 'running'}}");
}

/* Gives the model what an agent says of `web`, and applies what that requires. Returns the number of commands. */
static size_t report(struct fixture *f, const char *host, const char *domain)
{
	_cleanup_free_ char *text =
		str_printf("{\"host\": {\"name\": \"%s\"}, \"goals_index\": %llu, \"domains\": [{\"uuid\": \"" WEB
			   "\", \"generation\": 1, \"state\": \"running\"%s}]}",
			   host, (unsigned long long)f->index, domain);
	json_t *json = fixture_json(text);
	Gantry__AgentReport *reported = fixture_message(json, &gantry__agent_report__descriptor);
	Gantry__Command **commands = NULL;
	size_t n = 0, backups = 0;

	model_commands_from_agent_report(&f->m, host, reported, &commands, &n);
	for (size_t i = 0; i < n; i++) {
		if (commands[i]->body_case == GANTRY__COMMAND__BODY_BACKUP_REPORT) {
			assert_int_equal(fixture_apply(f, commands[i]), 0);
			backups++;
		}
		gantry__command__free_unpacked(commands[i], NULL);
	}
	free(commands);
	gantry__agent_report__free_unpacked(reported, NULL);
	json_decref(json);
	return backups;
}

/* Returns the number of the backup in the host's goals; 0: none. */
static uint64_t wanted(const struct fixture *f, const char *host)
{
	Gantry__AgentGoals *goals = model_build_agent_goals(&f->m, host, 1, f->index);
	const Gantry__Task *task = goals->n_domains ? goals->domains[0]->backup : NULL;
	uint64_t id = task ? task->id : 0;

	assert_int_equal(goals->n_repositories, task != NULL);
	if (task) {
		assert_string_equal(goals->repositories[0]->name, "nas");
		assert_int_equal(goals->repositories[0]->key.len, 32);
		assert_string_equal(task->repository, "nas");
	}
	gantry__agent_goals__free_unpacked(goals, NULL);
	return id;
}

static const Gantry__Task *last_task(const struct fixture *f, Gantry__TaskKind kind)
{
	for (size_t i = f->m.state->n_tasks; i-- > 0;)
		if (f->m.state->tasks[i]->kind == kind)
			return f->m.state->tasks[i];
	fail_msg("no task");
	return NULL;
}

static Gantry__TaskState backup_state(const struct fixture *f)
{
	return last_task(f, GANTRY__TASK_KIND__TASK_KIND_BACKUP)->state;
}

static void test_backup_task_runs_on_host_of_domain_and_blocks_conflicting_changes(void **state)
{
	_cleanup_free_ char *done = NULL;
	struct fixture f;
	uint64_t task;

	start(&f);
	assert_int_equal(wanted(&f, "hostA"), 0);
	fixture_ok(&f, CREATE);
	task = f.result->task_id;
	assert_int_equal(wanted(&f, "hostA"), task);
	assert_int_equal(wanted(&f, "hostB"), 0);
	fixture_refused(&f, GANTRY__STATUS__STATUS_RETRY, "being backed up", CREATE);
	fixture_refused(&f, GANTRY__STATUS__STATUS_RETRY, "being backed up",
			"{'domain_change': {'domain': 'web', 'memory_bytes': 536870912}}");
	fixture_refused(&f, GANTRY__STATUS__STATUS_CONSTRAINT, "in use by task",
			"{'repository_delete': {'name': 'nas'}}");

	assert_int_equal(report(&f, "hostA", ", \"backup_task\": 99, \"backup\": {\"time_ms\": 5000}"), 0);
	assert_int_equal(report(&f, "hostA", ""), 0);
	done = str_printf(", \"backup_task\": %llu, \"backup\": {\"time_ms\": 5000}", (unsigned long long)task);
	assert_int_equal(report(&f, "hostA", done), 1);
	assert_int_equal(backup_state(&f), GANTRY__TASK_STATE__TASK_STATE_DONE);
	assert_int_equal(wanted(&f, "hostA"), 0);
	assert_int_equal(web(&f)->n_backups, 1);
	assert_int_equal(web(&f)->backups[0]->good_ms, 5000);
	assert_int_equal(web(&f)->backups[0]->kept, 1);
	assert_int_equal(report(&f, "hostA", done), 0);
	fixture_ok(&f, "{'repository_delete': {'name': 'nas'}}");
	assert_int_equal(web(&f)->n_backups, 0);
	fixture_end(&f);
}

static void test_failed_backup_keeps_record_of_last_good_one(void **state)
{
	const Gantry__BackupRecord *r;
	struct fixture f;

	start(&f);
	fixture_ok(&f, CREATE);
	fixture_okf(
		&f,
		"{'backup_report': {'task_id': %llu, 'host': 'hostA', 'generation': 1, 'ok': true, 'time_ms': 5000}}",
		(unsigned long long)f.result->task_id);
	fixture_ok(&f, CREATE);
	f.time_ms = 9000;
	fixture_okf(&f,
		    "{'backup_report': {'task_id': %llu, 'host': 'hostA', 'generation': 1, 'reason': 'nas is full'}}",
		    (unsigned long long)f.result->task_id);
	assert_int_equal(backup_state(&f), GANTRY__TASK_STATE__TASK_STATE_FAILED);
	r = web(&f)->backups[0];
	assert_int_equal(r->good_ms, 5000);
	assert_int_equal(r->tried_ms, 9000);
	assert_int_equal(r->kept, 1);
	assert_string_equal(r->reason, "nas is full");
	fixture_end(&f);
}

/* What preempts or ends a backup. */
static void test_backup_is_cancelled_by_migration_save_or_eviction(void **state)
{
	static const struct {
		const char *command;
		Gantry__TaskState state;
	} rows[] = {
		{"{'migrate_start': {'domain': 'web', 'destination': 'hostB', 'drain': true}}",
		 GANTRY__TASK_STATE__TASK_STATE_CANCELLED},
		{"{'domain_save': {'domain': 'web', 'host_stops': true}}", GANTRY__TASK_STATE__TASK_STATE_CANCELLED},
		{"{'domain_evict': {'uuid': '" WEB
		 "', 'host': 'hostA', 'generation': 1, 'reason': 'its pool is lost'}}",
		 GANTRY__TASK_STATE__TASK_STATE_CANCELLED},
		{"{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'shutdown'}}",
		 GANTRY__TASK_STATE__TASK_STATE_CANCELLED},
		{"{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'destroy'}}",
		 GANTRY__TASK_STATE__TASK_STATE_CANCELLED},
		{"{'domain_report': {'uuid': '" WEB
		 "', 'host': 'hostA', 'generation': 1, 'state': 'crashed', 'reason': 'QEMU has ended'}}",
		 GANTRY__TASK_STATE__TASK_STATE_FAILED},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct fixture f;

		start(&f);
		fixture_ok(&f, CREATE);
		fixture_ok(&f, rows[i].command);
		if (backup_state(&f) != rows[i].state)
			fail_msg("%s: the backup is in state %d", rows[i].command, backup_state(&f));
		assert_int_equal(wanted(&f, "hostA"), 0);
		assert_non_null(web(&f)->backups[0]->why);
		fixture_end(&f);
	}
}

static void test_backup_fails_when_its_host_dies(void **state)
{
	static const char *const states[] = {"lost", "fencing", "dead"};
	struct fixture f;

	start(&f);
	fixture_ok(&f, CREATE);
	for (size_t i = 0; i < ARRAY_SIZE(states); i++) {
		assert_int_equal(backup_state(&f), GANTRY__TASK_STATE__TASK_STATE_RUNNING);
		fixture_okf(&f,
			    "{'host_state': {'name': 'hostA', 'state': '%s', 'incarnation': 1, 'confirmation': 'off "
			    "confirmed'}}",
			    states[i]);
	}
	assert_int_equal(backup_state(&f), GANTRY__TASK_STATE__TASK_STATE_FAILED);
	fixture_ok(&f, "{'repository_delete': {'name': 'nas'}}");
	fixture_end(&f);
}

/* It gets a host for its disks alone, and is as stopped afterwards as before. */
static void test_offline_backup_leaves_domain_stopped(void **state)
{
	static const char *const ends[] = {
		"{'backup_report': {'task_id': %llu, 'host': 'hostB', 'generation': 2, 'ok': true, 'time_ms': 5000}}",
		"{'backup_report': {'task_id': %llu, 'host': 'hostB', 'generation': 2, 'reason': 'nas is full'}}",
		"{'task_cancel': {'task_id': %llu}}"};
	static const Gantry__TaskState states[] = {GANTRY__TASK_STATE__TASK_STATE_DONE,
						   GANTRY__TASK_STATE__TASK_STATE_FAILED,
						   GANTRY__TASK_STATE__TASK_STATE_CANCELLED};

	for (size_t i = 0; i < ARRAY_SIZE(ends); i++) {
		char text[256];
		struct fixture f;

		start(&f);
		fixture_ok(&f, "{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'destroy'}}");
		fixture_ok(&f, "{'domain_report': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 1, 'state': "
			       "'stopped'}}");
		fixture_ok(&f, CREATE);
		fixture_refused(&f, GANTRY__STATUS__STATUS_RETRY, "being backed up",
				"{'domain_start': {'domain': 'web'}}");
		fixture_ok(&f, "{'domain_place': {'uuid': '" WEB "', 'host': 'hostB', 'generation': 2}}");
		assert_int_equal(wanted(&f, "hostB"), web(&f)->task_id);
		assert_true(web(&f)->disks_only);
		snprintf(text, sizeof(text), ends[i], (unsigned long long)web(&f)->task_id);
		fixture_ok(&f, text);
		assert_int_equal(wanted(&f, "hostB"), 0);
		fixture_ok(&f, "{'domain_report': {'uuid': '" WEB "', 'host': 'hostB', 'generation': 2, 'state': "
			       "'stopped'}}");
		assert_int_equal(backup_state(&f), states[i]);
		/* No guest has run, so none was powered off. */
		assert_string_not_equal(f.m.state->events[f.m.state->n_events - 1]->kind, "domain-stopped");
		assert_int_equal(web(&f)->state, GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED);
		fixture_end(&f);
	}
}

/* Nor does it start when its backup is cancelled before it has a host. */
static void test_cancelling_unplaced_offline_backup_does_not_start_domain(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'destroy'}}");
	fixture_ok(&f, "{'domain_report': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 1, 'state': 'stopped'}}");
	fixture_ok(&f, CREATE);
	fixture_okf(&f, "{'task_cancel': {'task_id': %llu}}", (unsigned long long)web(&f)->task_id);
	assert_int_equal(web(&f)->state, GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED);
	assert_int_equal(web(&f)->goal, GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED);
	fixture_end(&f);
}

#define HOST_A(mode) "{'host_mode': {'host': 'hostA', 'mode': '" mode "'}}"
#define PLACE_ON_B "{'domain_place': {'uuid': '" WEB "', 'host': 'hostB', 'generation': 2}}"
#define ENDED_ON_B "{'domain_report': {'uuid': '" WEB "', 'host': 'hostB', 'generation': 2, 'state': 'stopped'}}"
#define BACKED_UP "{'backup_report': {'task_id': %llu, 'host': 'hostB', 'generation': 2, 'ok': true, 'time_ms': 5000}}"
#define CANCEL "{'task_cancel': {'task_id': %llu}}"
#define STOP "{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'destroy'}}"

/* Applies commands up to a NULL. A %llu in them is the task of `web`. */
static void apply_all(struct fixture *f, const char *const *commands)
{
	for (; *commands; commands++)
		fixture_okf(f, *commands, (unsigned long long)web(f)->task_id);
}

/* `web` has autostart but no HA, and is shut down for a drain of hostA. */
static void start_drained(struct fixture *f)
{
	start(f);
	model_domain(&f->m, "web")->ha = false;
	web(f)->spec->autostart = true;
	fixture_ok(f, HOST_A("draining"));
	fixture_ok(f, "{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'shutdown', 'host_stops': true}}");
	fixture_ok(f, "{'domain_report': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 1, 'state': 'stopped'}}");
}

static void test_domain_starts_with_its_host_despite_task_on_its_disks(void **state)
{
	static const char *const rows[][6] = {
		{CREATE, PLACE_ON_B, BACKED_UP, ENDED_ON_B, HOST_A("active")},
		{CREATE, PLACE_ON_B, HOST_A("active"), BACKED_UP, ENDED_ON_B},
		{CREATE, PLACE_ON_B, CANCEL, HOST_A("active"), ENDED_ON_B},
		{CREATE, PLACE_ON_B, ENDED_ON_B, HOST_A("active")},
		{CREATE, HOST_A("active"), CANCEL},
		{"{'snapshot_create': {'domain': 'web', 'name': 's'}}", PLACE_ON_B, ENDED_ON_B, HOST_A("active")},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const Gantry__Task *task;
		struct fixture f;

		start_drained(&f);
		apply_all(&f, rows[i]);
		task = model_task(&f.m, web(&f)->task_id);
		if (!task || !task->with_host)
			fail_msg("row %zu: it does not start", i);
		assert_string_equal(task->destination, "hostA");
		fixture_end(&f);
	}
}

static void test_autostart_waits_for_export_or_copy(void **state)
{
	static const struct {
		const char *command, *volume;
	} rows[] = {
		{"{'volume_export': {'domain': 'web', 'host': 'hostB', 'file': {'path': '/a', 'format': 'ova'}}}",
		 "web"},
		{"{'volume_export': {'pool': 'vms', 'name': 'web', 'host': 'hostB', "
		 "'file': {'path': '/a', 'format': 'raw'}}}",
		 "web"},
		{"{'volume_create': {'volume': {'pool': 'vms', 'name': 'copy', 'copy_of': 'web', "
		 "'format': 'qcow2', 'host': 'hostB'}}}",
		 "copy"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const Gantry__Volume *v;
		struct fixture f;

		start_drained(&f);
		fixture_ok(&f, rows[i].command);
		fixture_ok(&f, HOST_A("active"));
		assert_int_equal(web(&f)->state, GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED);
		v = model_volume(&f.m, "vms", rows[i].volume);
		fixture_okf(
			&f,
			"{'volume_report': {'pool': 'vms', 'name': '%s', 'host': '%s', 'task_id': %llu, 'ok': true}}",
			v->name, v->host, (unsigned long long)v->task_id);
		assert_int_equal(web(&f)->state, GANTRY__DOMAIN_STATE__DOMAIN_STATE_WAITING);
		fixture_end(&f);
	}
}

static void test_offline_backup_starts_no_domain_that_must_stay_down(void **state)
{
	static const char *const rows[][6] = {
		{CREATE, PLACE_ON_B, BACKED_UP, ENDED_ON_B},
		{CREATE, HOST_A("active"), HOST_A("cordoned"), CANCEL},
		{CREATE, HOST_A("active"), STOP},
		{CREATE, PLACE_ON_B, STOP, ENDED_ON_B, HOST_A("active")},
		{STOP, CREATE, PLACE_ON_B, ENDED_ON_B}, /* hostB has ended the work, as for a self-fence */
		{STOP, CREATE, PLACE_ON_B,
		 "{'domain_report': {'uuid': '" WEB "', 'host': 'hostB', 'generation': 2, 'state': 'failed'}}",
		 "{'domain_wait': {'uuid': '" WEB "', 'generation': 2, 'reason': 'no other host has its pool'}}"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct fixture f;

		start_drained(&f);
		apply_all(&f, rows[i]);
		if (web(&f)->state != GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED)
			fail_msg("row %zu: it is in state %d", i, web(&f)->state);
		fixture_end(&f);
	}
}

static void test_late_stop_of_drain_does_not_restart_destroyed_domain(void **state)
{
	struct fixture f;

	start(&f);
	web(&f)->spec->autostart = true;
	fixture_ok(&f, HOST_A("draining"));
	fixture_ok(&f, STOP);
	fixture_ok(&f, "{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'shutdown', 'host_stops': true}}");
	fixture_ok(&f, "{'domain_report': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 1, 'state': 'stopped'}}");
	fixture_ok(&f, HOST_A("active"));
	assert_int_equal(web(&f)->state, GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED);
	fixture_end(&f);
}

static void test_ha_domain_does_not_wait_for_deleted_host(void **state)
{
	struct fixture f;

	start_drained(&f);
	model_domain(&f.m, "web")->ha = true;
	fixture_ok(&f, "{'host_remove': {'name': 'hostA', 'node_id': 1}}");
	assert_int_equal(web(&f)->state, GANTRY__DOMAIN_STATE__DOMAIN_STATE_WAITING);
	fixture_end(&f);
}

static void test_gc_lets_backups_be_counted_again(void **state)
{
	struct fixture f;

	start_drained(&f);
	apply_all(&f, (const char *[]){CREATE, PLACE_ON_B, BACKED_UP, ENDED_ON_B, NULL});
	web(&f)->backups[0]->counted = true;
	fixture_ok(&f, "{'repository_report': {'name': 'nas', 'verb': 'gc'}}");
	assert_false(web(&f)->backups[0]->counted);
	fixture_end(&f);
}

static void test_prune_failure_is_resolved_with_the_last_count(void **state)
{
	struct fixture f;

	start_drained(&f);
	apply_all(&f, (const char *[]){CREATE, PLACE_ON_B, BACKED_UP, ENDED_ON_B, NULL});
	fixture_ok(&f, "{'repository_report': {'name': 'nas', 'verb': 'delete', 'error': 'read-only'}}");
	assert_int_equal(f.m.state->repositories[0]->status->n_conditions, 1);
	fixture_okf(&f, "{'backup_counted': {'uuid': '%s', 'repository': 'nas', 'seen_ms': %llu}}", web(&f)->spec->uuid,
		    (unsigned long long)web(&f)->backups[0]->good_ms);
	assert_int_equal(f.m.state->repositories[0]->status->n_conditions, 0);
	fixture_end(&f);
}

static void test_offline_backup_does_not_hide_crash(void **state)
{
	struct fixture f;

	start(&f);
	model_domain(&f.m, "web")->ha = false;
	fixture_ok(&f, "{'domain_report': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 1, 'state': 'crashed'}}");
	f.time_ms = 9000;
	apply_all(&f, (const char *[]){CREATE, PLACE_ON_B, BACKED_UP, ENDED_ON_B, NULL});
	assert_int_equal(web(&f)->state, GANTRY__DOMAIN_STATE__DOMAIN_STATE_CRASHED);
	assert_int_equal(web(&f)->why->codes[0], GANTRY__REASON_CODE__REASON_CRASHED);
	assert_int_equal(web(&f)->state_since_ms, 1000);
	fixture_end(&f);
}

static void test_balancing_does_not_interrupt_backup(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, CREATE);
	fixture_refused(&f, GANTRY__STATUS__STATUS_RETRY, "being backed up",
			"{'migrate_start': {'domain': 'web', 'destination': 'hostB', 'balance': true}}");
	fixture_okf(&f, "{'task_cancel': {'task_id': %llu}}", (unsigned long long)web(&f)->task_id);
	assert_int_equal(backup_state(&f), GANTRY__TASK_STATE__TASK_STATE_CANCELLED);
	assert_int_equal(wanted(&f, "hostA"), 0);
	fixture_end(&f);
}

static void test_backup_repository_url_can_change_but_encryption_key_cannot(void **state)
{
	const Gantry__Repository *r;
	struct fixture f;

	start(&f);
	fixture_ok(&f, CREATE); /* a running backup does not prevent it */
	fixture_ok(&f,
		   "{'repository_create': {'change': true, 'repository': {'name': 'nas', 'url': 'dir:/new', 'id': '" WEB
		   "'}}}");
	r = f.m.state->repositories[0];
	assert_string_equal(r->url, "dir:/new");
	assert_true(r->status->last_gc_ms > 0);
	fixture_ok(&f, "{'repository_create': {'change': true, 'repository': {'name': 'nas', 'url': 'dir:/newer'}}}");
	assert_string_equal(f.m.state->repositories[0]->id, WEB);
	fixture_refused(
		&f, GANTRY__STATUS__STATUS_CONSTRAINT, "the key cannot be changed",
		"{'repository_create': {'change': true, 'repository': {'name': 'nas', 'url': 'dir:/newer', 'key': "
		"'00000000000000000000000000000000000000000000000000000000000000ff'}}}");
	fixture_refused(&f, GANTRY__STATUS__STATUS_NO_SUCH, "no repository 'x'",
			"{'repository_create': {'change': true, 'repository': {'name': 'x', 'url': 'dir:/x'}}}");
	fixture_end(&f);
}

static void test_duplicate_invalid_or_ambiguous_backup_repository_is_rejected(void **state)
{
	struct fixture f;

	start(&f);
	fixture_refused(&f, GANTRY__STATUS__STATUS_EXISTS, "exists already", REPOSITORY("nas"));
	fixture_refused(&f, GANTRY__STATUS__STATUS_EXISTS, "already added as 'nas'",
			"{'repository_create': {'repository': {'name': 'same', 'url': 'dir:/srv/nas'}}}");
	fixture_refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "needs a name", REPOSITORY("a/b"));
	fixture_refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "invalid repository",
			"{'repository_create': {'repository': {'name': 'x', 'url': 'ftp://192.0.2.9/x'}}}");
	fixture_refused(&f, GANTRY__STATUS__STATUS_NO_SUCH, "no repository 'x'",
			"{'backup_create': {'domain': 'web', 'repository': 'x'}}");
	fixture_ok(&f, REPOSITORY("far"));
	assert_string_equal(f.m.state->repositories[0]->name, "far");
	fixture_refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "name one with --to", CREATE);
	fixture_ok(&f, "{'backup_create': {'domain': 'web', 'repository': 'nas'}}");
	fixture_end(&f);
}

static void test_recovery_objectives_are_sorted_and_follow_rename(void **state)
{
	static const char *const bad[][2] = {
		{"{'objective_set': {'objective': {'who': '', 'rpo_s': 60, 'rto_s': 60}}}", "neither a domain name"},
		{"{'objective_set': {'objective': {'who': '@', 'rpo_s': 60, 'rto_s': 60}}}", "neither a domain name"},
		{"{'objective_set': {'objective': {'who': 'web', 'rto_s': 60}}}", "needs both times"},
		{"{'objective_set': {'objective': {'who': 'web', 'rpo_s': 60, 'rto_s': 60, 'at_minutes': [1440]}}}",
		 "times of a day"},
		{"{'objective_set': {}}", "is missing"},
	};
	struct fixture f;

	start(&f);
	for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
		fixture_refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, bad[i][1], bad[i][0]);
	fixture_ok(&f, "{'objective_set': {'objective': {'who': 'web', 'rpo_s': 60, 'rto_s': 60}}}");
	fixture_ok(&f, "{'objective_set': {'objective': {'who': 'lost', 'rpo_s': 60, 'rto_s': 60}}}");
	fixture_ok(&f, "{'objective_set': {'objective': {'who': '@all', 'rpo_s': 60, 'rto_s': 60}}}");
	fixture_ok(&f, "{'objective_set': {'objective': {'who': 'web', 'rpo_s': 90, 'rto_s': 60}}}");
	assert_int_equal(f.m.state->n_objectives, 3);
	assert_string_equal(f.m.state->objectives[0]->who, "@all");
	assert_string_equal(f.m.state->objectives[1]->who, "lost");
	assert_int_equal(f.m.state->objectives[2]->rpo_s, 90);
	fixture_ok(&f, "{'domain_rename': {'domain': 'web', 'name': 'lost'}}");
	assert_int_equal(f.m.state->n_objectives, 2);
	assert_string_equal(f.m.state->objectives[1]->who, "lost");
	assert_int_equal(f.m.state->objectives[1]->rpo_s, 90);
	fixture_refused(&f, GANTRY__STATUS__STATUS_NO_SUCH, "no recovery objective 'web'",
			"{'objective_delete': {'who': 'web'}}");
	fixture_ok(&f, "{'objective_delete': {'who': 'lost'}}");
	fixture_end(&f);
}

static void test_repository_has_one_sync_target(void **state)
{
	const Gantry__Repository *nas;
	struct fixture f;

	start(&f);
	fixture_ok(&f, REPOSITORY("far"));
	fixture_ok(&f, REPOSITORY("further"));
	nas = f.m.state->repositories[2];
	fixture_refused(&f, GANTRY__STATUS__STATUS_NO_SUCH, "no repository 'x'", SYNC("nas", "x", "3600"));
	fixture_refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "to itself", SYNC("nas", "nas", "3600"));
	fixture_refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "from 10 minutes", SYNC("nas", "far", "1"));
	fixture_refused(&f, GANTRY__STATUS__STATUS_NO_SUCH, "is not synced", SYNC("nas", "far", "0"));
	fixture_ok(&f, SYNC("nas", "far", "3600"));
	fixture_refused(&f, GANTRY__STATUS__STATUS_EXISTS, "synced to 'far' already", SYNC("nas", "further", "3600"));
	fixture_ok(&f, "{'repository_synced': {'name': 'nas', 'into': 'far', 'begun_ms': 5000}}");
	fixture_ok(&f, SYNC("nas", "far", "7200"));
	assert_int_equal(nas->sync->every_s, 7200);
	assert_int_equal(nas->sync->good_ms, 5000);
	fixture_refused(&f, GANTRY__STATUS__STATUS_CONSTRAINT, "is the sync target of 'nas'",
			"{'repository_delete': {'name': 'far'}}");
	fixture_ok(&f, SYNC("nas", "far", "0"));
	assert_null(nas->sync);
	fixture_ok(&f, "{'repository_synced': {'name': 'nas', 'into': 'far', 'begun_ms': 6000}}");
	fixture_ok(&f, "{'repository_delete': {'name': 'far'}}");
	fixture_end(&f);
}

static void test_user_starts_repo_sync_on_demand(void **state)
{
	static const char now[] = "{'repository_sync': {'name': 'nas', 'into': 'far'}}";
	const Gantry__Repository *nas;
	const Gantry__Task *task;
	struct fixture f;
	uint64_t id;

	start(&f);
	fixture_refused(&f, GANTRY__STATUS__STATUS_NO_SUCH, "no repository 'far'", now);
	fixture_ok(&f, REPOSITORY("far"));
	nas = f.m.state->repositories[1];
	fixture_refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "to itself",
			"{'repository_sync': {'name': 'nas', 'into': 'nas'}}");
	fixture_ok(&f, SYNC("nas", "far", "3600"));
	fixture_ok(&f, now);
	task = f.m.state->tasks[f.m.state->n_tasks - 1];
	id = task->id;
	fixture_refused(&f, GANTRY__STATUS__STATUS_RETRY, "is being synced to 'far' already", now);
	fixture_refused(&f, GANTRY__STATUS__STATUS_CONSTRAINT, "in use by task",
			"{'repository_delete': {'name': 'nas'}}");
	/* This one was due. */
	fixture_ok(&f, "{'repository_synced': {'name': 'nas', 'into': 'far', 'begun_ms': 5000}}");
	assert_int_equal(task->state, GANTRY__TASK_STATE__TASK_STATE_RUNNING);
	fixture_okf(&f,
		    "{'repository_synced': {'name': 'nas', 'into': 'far', 'begun_ms': 6000, 'task_id': %u, 'result': "
		    "'2 backups were copied'}}",
		    (unsigned)id);
	assert_int_equal(task->state, GANTRY__TASK_STATE__TASK_STATE_DONE);
	assert_string_equal(task->reason, "2 backups were copied");
	assert_int_equal(nas->sync->good_ms, 6000);

	fixture_ok(&f, now);
	task = f.m.state->tasks[f.m.state->n_tasks - 1];
	fixture_okf(&f, "{'repository_synced': {'name': 'nas', 'into': 'far', 'task_id': %u, 'reason': 'no capacity'}}",
		    (unsigned)task->id);
	assert_int_equal(task->state, GANTRY__TASK_STATE__TASK_STATE_FAILED);
	fixture_ok(&f, now);
	task = f.m.state->tasks[f.m.state->n_tasks - 1];
	fixture_okf(&f, "{'task_cancel': {'task_id': %u}}", (unsigned)task->id);
	assert_int_equal(task->state, GANTRY__TASK_STATE__TASK_STATE_CANCELLED);
	fixture_end(&f);
}

/* Names `web` in everything that can name a domain. */
static void refer_to_web(struct fixture *f)
{
	fixture_ok(f, "{'rule_create': {'rule': {'name': 'r', 'kind': 'hosts', 'who': ['web'], 'hosts': ['hostA']}}}");
	fixture_ok(f, "{'firewall_set': {'set': 's', 'who': ['web'], 'rules': [{'direction': 'out', 'protocol': 'any', "
		      "'peer': 'web'}]}}");
	fixture_ok(f, "{'backup_plan_set': {'plan': {'name': 'p', 'who': ['web'], 'at_minutes': [60], 'repository': "
		      "'nas'}}}");
	fixture_ok(f, "{'objective_set': {'objective': {'who': 'web', 'rpo_s': 86400, 'rto_s': 3600}}}");
	assert_int_equal(fixture_set(f, "balance-never", "web"), 0);
}

static void assert_references(const struct fixture *f, const char *expected)
{
	const Gantry__ClusterModel *s = f->m.state;

	assert_int_equal(s->n_rules, 1);
	assert_string_equal(s->rules[0]->who[0], expected);
	assert_string_equal(s->firewall_sets[0]->who[0], expected);
	assert_string_equal(s->firewall_sets[0]->rules[0]->peer, expected);
	assert_string_equal(s->plans[0]->who[0], expected);
	assert_string_equal(s->objectives[0]->who, expected);
	assert_string_equal(s->settings[0]->names[0], expected);
}

static void define(struct fixture *f, const char *name, const char *uuid)
{
	fixture_okf(f,
		    "{'domain_create': {'spec': {'name': '%s', 'uuid': '%s', 'memory_bytes': 1073741824, 'vcpus': 1}}}",
		    name, uuid);
}

static void stop_and_undefine_web(struct fixture *f)
{
	fixture_ok(f, "{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'destroy'}}");
	fixture_ok(f, "{'domain_report': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 1, 'state': 'stopped'}}");
	fixture_ok(f, "{'domain_undefine': {'domain': 'web'}}");
}

static void test_references_to_deleted_domain_return_with_its_uuid_not_its_name(void **state)
{
	struct fixture f;

	start(&f);
	refer_to_web(&f);
	fixture_ok(&f, CREATE);
	fixture_okf(&f,
		    "{'backup_report': {'task_id': %llu, 'host': 'hostA', 'generation': 1, 'ok': true, 'time_ms': 5}}",
		    (unsigned long long)f.result->task_id);
	stop_and_undefine_web(&f);
	assert_non_null(strstr(f.result->text, "placement rule r, firewall rule set s, backup plan p"));
	define(&f, "web", "00000000-0000-4000-8000-000000000002");
	assert_references(&f, WEB);
	fixture_ok(&f, "{'firewall_rule_create': {'set': 's', 'rule': {'direction': 'in', 'protocol': 'any', 'peer': "
		       "'any'}}}");
	define(&f, "back", WEB);
	assert_references(&f, "back");
	/* As after a restore that has failed. */
	fixture_ok(&f, "{'domain_undefine': {'domain': 'back'}}");
	assert_references(&f, WEB);
	/* The firewall would read this name as all addresses. */
	define(&f, "any", WEB);
	assert_string_equal(f.m.state->firewall_sets[0]->rules[0]->peer, WEB);
	fixture_end(&f);
}

static void test_rules_forget_deleted_domain_without_backups(void **state)
{
	struct fixture f;

	start(&f);
	refer_to_web(&f);
	stop_and_undefine_web(&f);
	assert_non_null(strstr(f.result->text, "removed from placement rule r, firewall rule set s."));
	assert_int_equal(f.m.state->n_rules, 0);
	assert_int_equal(f.m.state->firewall_sets[0]->n_who, 0);
	assert_string_equal(f.m.state->plans[0]->who[0], WEB);
	fixture_end(&f);
}

static void test_rules_remember_deleted_domain_whose_repository_was_removed(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, CREATE);
	fixture_okf(&f,
		    "{'backup_report': {'task_id': %llu, 'host': 'hostA', 'generation': 1, 'ok': true, 'time_ms': 5}}",
		    (unsigned long long)f.result->task_id);
	fixture_ok(&f, "{'firewall_set': {'set': 's', 'who': ['web']}}");
	fixture_ok(&f, "{'repository_delete': {'name': 'nas'}}");
	stop_and_undefine_web(&f);
	assert_int_equal(f.m.state->firewall_sets[0]->n_who, 1);
	fixture_end(&f);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_backup_task_runs_on_host_of_domain_and_blocks_conflicting_changes),
		cmocka_unit_test(test_failed_backup_keeps_record_of_last_good_one),
		cmocka_unit_test(test_backup_is_cancelled_by_migration_save_or_eviction),
		cmocka_unit_test(test_backup_fails_when_its_host_dies),
		cmocka_unit_test(test_offline_backup_leaves_domain_stopped),
		cmocka_unit_test(test_domain_starts_with_its_host_despite_task_on_its_disks),
		cmocka_unit_test(test_autostart_waits_for_export_or_copy),
		cmocka_unit_test(test_offline_backup_starts_no_domain_that_must_stay_down),
		cmocka_unit_test(test_late_stop_of_drain_does_not_restart_destroyed_domain),
		cmocka_unit_test(test_ha_domain_does_not_wait_for_deleted_host),
		cmocka_unit_test(test_gc_lets_backups_be_counted_again),
		cmocka_unit_test(test_prune_failure_is_resolved_with_the_last_count),
		cmocka_unit_test(test_offline_backup_does_not_hide_crash),
		cmocka_unit_test(test_cancelling_unplaced_offline_backup_does_not_start_domain),
		cmocka_unit_test(test_balancing_does_not_interrupt_backup),
		cmocka_unit_test(test_backup_repository_url_can_change_but_encryption_key_cannot),
		cmocka_unit_test(test_duplicate_invalid_or_ambiguous_backup_repository_is_rejected),
		cmocka_unit_test(test_repository_has_one_sync_target),
		cmocka_unit_test(test_user_starts_repo_sync_on_demand),
		cmocka_unit_test(test_recovery_objectives_are_sorted_and_follow_rename),
		cmocka_unit_test(test_references_to_deleted_domain_return_with_its_uuid_not_its_name),
		cmocka_unit_test(test_rules_forget_deleted_domain_without_backups),
		cmocka_unit_test(test_rules_remember_deleted_domain_whose_repository_was_removed),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
