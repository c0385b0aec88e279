/* The runs of backup plans: each domain once for each moment, whoever leads, and not too many at the same time. And the
 * restore tests for objectives. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "clusterd/core/manager/whatif.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/backup_plan.h"
#include "tests/unit/manager_fixture.h"

#define HOUR UINT64_C(3600000)
/* 2026-12-22, 00:00 UTC */
#define MIDNIGHT (UINT64_C(1797897600) * 1000)
#define BACKUP GANTRY__TASK_KIND__TASK_KIND_BACKUP
#define RUNNING GANTRY__TASK_STATE__TASK_STATE_RUNNING

/* vmN with a disk, which is running (on the host) or stopped (host is NULL). */
static void add_domain_in_pool(struct fixture *f, unsigned n, const char *host, const char *pool)
{
	char uuid[40];

	snprintf(uuid, sizeof(uuid), "00000000-0000-4000-8000-0000000000%02u", n);
	fixture_okf(f,
		    "{'volume_create': {'volume': {'pool': '%s', 'name': 'vm%u', 'format': 'qcow2', "
		    "'size_bytes': 1048576, 'host': 'hostA'}}}",
		    pool, n);
	fixture_okf(f,
		    "{'volume_report': {'pool': '%s', 'name': 'vm%u', 'host': 'hostA', 'task_id': %llu, 'ok': true}}",
		    pool, n, (unsigned long long)f->result->task_id);
	fixture_okf(
		f,
		"{'domain_create': {'spec': {'name': 'vm%u', 'uuid': '%s', 'memory_bytes': 134217728, 'vcpus': 1, "
		"'disks': "
		"[{'vdev': 'xvda', 'pool': '%s', 'volume': 'vm%u', 'format': 'qcow2'}]}, 'start': %s, 'host': '%s'}}",
		n, uuid, pool, n, host ? "true" : "false", host ? host : "");
	if (!host)
		return;
	fixture_okf(f, "{'domain_place': {'uuid': '%s', 'host': '%s', 'generation': 1}}", uuid, host);
	fixture_okf(f, "{'domain_report': {'uuid': '%s', 'host': '%s', 'generation': 1, 'state': 'running'}}", uuid,
		    host);
}

static void add_domain(struct fixture *f, unsigned n, const char *host)
{
	add_domain_in_pool(f, n, host, "vms");
}

static void start(struct fixture *f)
{
	fixture_start(f);
	f->time_ms = MIDNIGHT - 12 * HOUR;
	fixture_three_hosts(f);
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'vms', 'type': 'nfs', 'target': 'nfs://10.0.0.9/vms'}}}");
	fixture_ok(f, "{'repository_create': {'repository': {'name': 'nas', 'url': 'dir:/srv/nas'}}}");
	fixture_ok(f, "{'backup_plan_set': {'plan': {'name': 'nightly', 'who': ['@all'], 'at_minutes': [120]}}}");
}

static size_t count(const struct fixture *f, const char *host, bool is_running)
{
	size_t n = 0;

	for (size_t i = 0; i < f->m.state->n_tasks; i++) {
		const Gantry__Task *t = f->m.state->tasks[i];

		n += t->kind == BACKUP && (!is_running || t->state == RUNNING) && (!host || !strcmp(t->source, host));
	}
	return n;
}

static void end_all(struct fixture *f, bool good)
{
	for (size_t i = 0; i < f->m.state->n_tasks; i++) {
		const Gantry__Task *t = f->m.state->tasks[i];

		if (t->kind == BACKUP && t->state == RUNNING)
			fixture_okf(f,
				    "{'backup_report': {'task_id': %llu, 'host': '%s', 'generation': 1, 'ok': %s, "
				    "'time_ms': "
				    "%llu}}",
				    (unsigned long long)t->id, t->source, good ? "true" : "false",
				    (unsigned long long)f->time_ms);
	}
}

static void test_backup_plan_runs_once_per_domain_and_scheduled_time(void **state)
{
	struct fixture f;

	start(&f);
	for (unsigned i = 1; i <= 5; i++)
		add_domain(&f, i, i % 2 ? "hostA" : "hostB");
	/* The plan is new, and its last moment was before it. */
	lead(&f, 5);
	assert_int_equal(count(&f, NULL, false), 0);
	f.time_ms = MIDNIGHT + 2 * HOUR - 3000;
	lead(&f, 1);
	assert_int_equal(count(&f, NULL, false), 0);
	/* Two at a time, under several leaders, whether they succeed or not. Retries come later. */
	for (unsigned i = 0; i < 5; i++) {
		lead(&f, 10);
		assert_in_range(count(&f, NULL, true), 0, 2);
		end_all(&f, i % 2);
	}
	assert_int_equal(count(&f, NULL, false), 5);
	for (size_t i = 0; i < f.m.state->n_domains; i++)
		assert_int_equal(f.m.state->domains[i]->backups[0]->planned_ms, MIDNIGHT + 2 * HOUR);
	f.time_ms = MIDNIGHT + 26 * HOUR;
	lead(&f, 20);
	assert_int_equal(count(&f, NULL, false), 7);
	fixture_end(&f);
}

static void test_scheduled_backups_obey_concurrency_and_bandwidth_limits(void **state)
{
	struct fixture f;

	start(&f);
	for (unsigned i = 1; i <= 6; i++)
		add_domain(&f, i, i % 2 ? "hostA" : "hostB");
	assert_int_equal(fixture_set(&f, "backup-per-repository", "5"), 0);
	assert_int_equal(fixture_set(&f, "backup-start-within", "5m"), 0);
	assert_int_equal(fixture_set(&f, "backup-bandwidth", "100M"), 0);
	f.time_ms = MIDNIGHT + 2 * HOUR;
	lead(&f, 20);
	assert_int_equal(count(&f, "hostA", true), 2);
	assert_int_equal(count(&f, "hostB", true), 2);
	assert_int_equal(f.m.state->tasks[f.m.state->n_tasks - 1]->bandwidth_bytes_per_s, 50 << 20);
	assert_int_equal(fixture_set(&f, "backup-per-host", "3"), 0);
	lead(&f, 20);
	assert_int_equal(count(&f, NULL, true), 5);
	end_all(&f, true);
	f.time_ms = MIDNIGHT + 2 * HOUR + 301000;
	lead(&f, 20);
	assert_int_equal(count(&f, NULL, false), 5);
	fixture_end(&f);
}

static void test_long_overdue_scheduled_backup_is_skipped(void **state)
{
	struct fixture f;

	start(&f);
	add_domain(&f, 1, "hostA");
	f.time_ms = MIDNIGHT + 11 * HOUR;
	lead(&f, 20);
	assert_int_equal(count(&f, NULL, false), 0);
	fixture_end(&f);
}

/* A drain cancels the backup. The same run begins again on the domain's new host. */
static void test_backup_cancelled_by_drain_restarts_on_new_host(void **state)
{
	const Gantry__Task *t;
	struct fixture f;

	start(&f);
	add_domain(&f, 1, "hostA");
	f.time_ms = MIDNIGHT + 2 * HOUR;
	lead(&f, 3);
	assert_int_equal(count(&f, "hostA", true), 1);
	fixture_ok(&f, "{'host_mode': {'host': 'hostA', 'mode': 'draining'}}");
	lead(&f, 3);
	assert_int_equal(count(&f, NULL, true), 0);
	t = f.m.state->tasks[f.m.state->n_tasks - 1];
	assert_int_equal(t->kind, GANTRY__TASK_KIND__TASK_KIND_MIGRATE);
	fixture_okf(&f, "{'migrate_commit': {'task_id': %llu, 'generation': 2}}", (unsigned long long)t->id);
	fixture_okf(&f, "{'task_done': {'task_id': %llu}}", (unsigned long long)t->id);
	lead(&f, 70);
	assert_int_equal(count(&f, "hostA", true), 0);
	assert_int_equal(count(&f, NULL, true), 1);
	fixture_end(&f);
}

/* Its last changes are backed up, and then nothing more until it runs again. */
static void test_stopped_domain_gets_only_one_scheduled_backup(void **state)
{
	const Gantry__Domain *d;
	struct fixture f;

	start(&f);
	add_domain(&f, 1, NULL);
	d = f.m.state->domains[0];
	f.time_ms = MIDNIGHT + 2 * HOUR;
	lead(&f, 20);
	assert_int_equal(count(&f, NULL, true), 1);
	assert_true(d->disks_only);
	end_all(&f, true);
	fixture_okf(&f, "{'domain_report': {'uuid': '%s', 'host': '%s', 'generation': 1, 'state': 'stopped'}}",
		    d->spec->uuid, d->host);
	assert_int_equal(d->state, GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED);
	f.time_ms = MIDNIGHT + 26 * HOUR;
	lead(&f, 20);
	assert_int_equal(count(&f, NULL, false), 1);
	fixture_ok(&f, "{'domain_start': {'domain': 'vm1'}}");
	lead(&f, 3);
	assert_false(d->backups[0]->at_rest);
	fixture_end(&f);
}

static void test_refused_backup_under_two_plans_does_not_starve_other_domains(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'backup_plan_set': {'plan': {'name': 'earlier', 'who': ['@all'], 'at_minutes': [110]}}}");
	fixture_ok(&f, "{'pool_create': {'pool': {'name': 'local', 'type': 'dir', 'target': '/srv/vm'}}}");
	add_domain_in_pool(&f, 1, NULL, "local");
	add_domain(&f, 2, "hostB");
	fixture_ok(&f, "{'host_mode': {'host': 'hostA', 'mode': 'draining'}}");
	f.time_ms = MIDNIGHT + 2 * HOUR;
	lead(&f, 20);
	assert_int_equal(count(&f, NULL, false), 1);
	assert_int_equal(count(&f, "hostB", true), 1);
	fixture_end(&f);
}

/* Trying each of them takes longer than the pause after a refusal. */
static void test_many_refused_backups_do_not_starve_other_domains(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'pool_create': {'pool': {'name': 'local', 'type': 'dir', 'target': '/srv/vm'}}}");
	for (unsigned i = 10; i < 80; i++)
		add_domain_in_pool(&f, i, NULL, "local");
	add_domain(&f, 99, "hostB");
	fixture_ok(&f, "{'host_mode': {'host': 'hostA', 'mode': 'draining'}}");
	f.time_ms = MIDNIGHT + 2 * HOUR;
	lead(&f, 150);
	assert_int_equal(count(&f, "hostB", true), 1);
	fixture_end(&f);
}

static void test_refused_start_on_another_host_is_announced_once(void **state)
{
	struct fixture f;
	unsigned n = 0;

	start(&f);
	add_domain(&f, 1, NULL);
	f.m.state->domains[0]->ha = f.m.state->domains[0]->ended_by_host = true;
	pb_set_string(&f.m.state->domains[0]->last_host, "hostC");
	fixture_ok(&f, "{'host_mode': {'host': 'hostC', 'mode': 'cordoned'}}");
	fixture_ok(&f, "{'volume_export': {'pool': 'vms', 'name': 'vm1', 'host': 'hostB', 'file': {'path': '/a', "
		       "'format': 'raw'}}}");
	lead(&f, 700);
	for (size_t i = 0; i < f.m.state->n_events; i++)
		if (strcmp(f.m.state->events[i]->kind, "domain-waits-no-longer") == 0)
			n += f.m.state->events[i]->count ?: 1;
	assert_int_equal(n, 1);
	assert_int_equal(f.m.state->domains[0]->state, GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED);
	fixture_end(&f);
}

/* No QEMU starts for it, so it does not matter where the domain may run. */
static void test_placement_rules_do_not_block_offline_backup(void **state)
{
	const Gantry__Domain *d;
	struct fixture f;

	start(&f);
	add_domain(&f, 1, NULL);
	d = f.m.state->domains[0];
	fixture_ok(&f,
		   "{'rule_create': {'rule': {'name': 'only', 'kind': 'hosts', 'who': ['vm1'], 'hosts': ['hostC']}}}");
	fixture_ok(&f, "{'host_mode': {'host': 'hostC', 'mode': 'cordoned'}}");
	fixture_ok(&f, "{'backup_create': {'domain': 'vm1', 'repository': 'nas'}}");
	lead(&f, 3);
	assert_int_equal(d->state, GANTRY__DOMAIN_STATE__DOMAIN_STATE_STARTING);
	assert_true(d->disks_only);
	assert_string_not_equal(d->host, "hostC");
	fixture_end(&f);
}

/* A host that only reads a domain's disks does not run it: others that must be apart from it may start there. */
static void test_offline_backup_is_ignored_by_anti_affinity_rules(void **state)
{
	struct fixture f;

	start(&f);
	add_domain(&f, 1, NULL);
	add_domain(&f, 2, NULL);
	fixture_ok(&f, "{'rule_create': {'rule': {'name': 'pair', 'kind': 'apart', 'who': ['vm1', 'vm2']}}}");
	fixture_ok(&f, "{'host_mode': {'host': 'hostB', 'mode': 'cordoned'}}");
	fixture_ok(&f, "{'host_mode': {'host': 'hostC', 'mode': 'cordoned'}}");
	fixture_ok(&f, "{'backup_create': {'domain': 'vm1', 'repository': 'nas'}}");
	lead(&f, 3);
	assert_string_equal(f.m.state->domains[0]->host, "hostA");
	fixture_ok(&f, "{'domain_start': {'domain': 'vm2'}}");
	lead(&f, 3);
	assert_string_equal(f.m.state->domains[1]->host, "hostA");
	fixture_end(&f);
}

static void test_user_cannot_forge_scheduled_backup_run(void **state)
{
	struct fixture f;

	start(&f);
	add_domain(&f, 1, "hostA");
	fixture_refused(&f, GANTRY__STATUS__STATUS_PERMISSION, "only the cluster",
			"{'backup_create': {'domain': 'vm1', 'repository': 'nas', 'plan': 'nightly', 'planned_ms': "
			"9000000000000}}");
	fixture_refused(&f, GANTRY__STATUS__STATUS_CONSTRAINT, "used by plan 'nightly'",
			"{'repository_delete': {'name': 'nas'}}");
	fixture_ok(&f, "{'domain_rename': {'domain': 'vm1', 'name': 'vm9'}}");
	fixture_end(&f);
}

/* ---- restore tests for objectives ------------------------------------------------------------ */

#define SUBJECT "00000000-0000-4000-8000-0000000000"

/* vm1 and vm2 with a backup each, and a recovery objective for both. */
static void start_with_objective(struct fixture *f)
{
	start(f);
	for (unsigned i = 1; i <= 2; i++) {
		add_domain(f, i, i % 2 ? "hostA" : "hostB");
		fixture_okf(f, "{'backup_create': {'domain': 'vm%u', 'repository': 'nas'}}", i);
	}
	end_all(f, true);
	fixture_ok(f, "{'objective_set': {'objective': {'who': '@all', 'rpo_s': 86400, 'rto_s': 900}}}");
	f->time_ms = MIDNIGHT + 3 * HOUR;
}

static const Gantry__Domain *tried(const struct fixture *f)
{
	for (size_t i = 0; i < f->m.state->n_domains; i++)
		if (f->m.state->domains[i]->restore_test && f->m.state->domains[i]->restore_test->begun_ms)
			return f->m.state->domains[i];
	return NULL;
}

/* The leader's host restores the backup. error: why that fails; NULL: the domain starts. */
static const Gantry__Domain *restore(struct fixture *f, const char *error)
{
	const Gantry__Volume *v;

	fixture_okf(
		f,
		"{'epoch': 1, 'backup_restore': {'restore_test_of': '%s', 'start': true, 'policy': {'priority': 100}, "
		"'spec': {'name': 'restore-test-%s', 'uuid': '" SUBJECT
		"09', 'isolated': true, 'memory_bytes': 134217728, 'vcpus': 1, 'disks': "
		"[{'vdev': 'xvda', 'pool': 'vms', 'volume': 'vm9', 'format': 'qcow2'}]}, 'volumes': [{'pool': 'vms', "
		"'name': 'vm9', 'format': 'qcow2', 'size_bytes': 1048576, 'host': 'hostC', 'backup': {'repository': "
		"'nas', "
		"'domain_uuid': '%s', 'time_ms': 5000}}]}}",
		tried(f)->spec->uuid, tried(f)->spec->name, tried(f)->spec->uuid);
	lead(f, 3);
	v = f->m.state->volumes[f->m.state->n_volumes - 1];
	assert_string_equal(v->name, "vm9");
	fixture_okf(f,
		    "{'volume_report': {'pool': 'vms', 'name': 'vm9', 'host': 'hostC', 'task_id': %llu, 'ok': %s, "
		    "'reason': "
		    "'%s'}}",
		    (unsigned long long)v->task_id, error ? "false" : "true", error ? error : "");
	lead(f, 3);
	return f->m.state->domains[f->m.state->n_domains - 1];
}

static void report_restored(struct fixture *f, const Gantry__Domain *d, const char *state, bool ready)
{
	fixture_okf(f,
		    "{'domain_report': {'uuid': '" SUBJECT
		    "09', 'host': '%s', 'generation': 1, 'state': '%s', 'ready': %s}}",
		    d->host, state, ready ? "true" : "false");
}

static void test_what_if_omits_the_domain_of_a_restore_test(void **state)
{
	Gantry__CtlPlan *plan;
	const Gantry__Domain *test_domain;
	struct fixture f;

	start_with_objective(&f);
	f.time_ms -= 5000;
	lead(&f, 2);
	lead(&f, 5);
	test_domain = restore(&f, NULL);
	report_restored(&f, test_domain, "running", false);
	assert_int_equal(whatif_fail_hosts(&f.m, &test_domain->host, 1, &plan, NULL), 0);
	for (size_t i = 0; i < plan->n_moves; i++)
		assert_string_not_equal(plan->moves[i]->domain, test_domain->spec->name);
	gantry__ctl_plan__free_unpacked(plan, NULL);
	fixture_end(&f);
}

static void test_restore_tests_run_sequentially_and_clean_up(void **state)
{
	const Gantry__Domain *first, *second, *test_domain;
	struct fixture f;

	start_with_objective(&f);
	f.time_ms -= 5000;
	lead(&f, 2);
	assert_null(tried(&f));
	lead(&f, 5);
	first = tried(&f);
	assert_non_null(first);
	test_domain = restore(&f, NULL);
	assert_false(test_domain->ha);
	assert_string_equal(test_domain->host, "hostC");
	lead(&f, 50);
	assert_ptr_equal(tried(&f), first);
	report_restored(&f, test_domain, "running", true);
	lead(&f, 3);
	assert_null(tried(&f));
	assert_in_range(first->restore_test->took_ms, 50000, 75000);
	assert_int_equal(first->restore_test->planned_ms, MIDNIGHT + 3 * HOUR);

	/* The next one only begins when nothing is left. */
	assert_int_equal(f.m.state->n_domains, 3);
	report_restored(&f, test_domain, "stopped", false);
	lead(&f, 3);
	assert_int_equal(f.m.state->n_domains, 2);
	for (size_t i = 0; i < f.m.state->n_volumes; i++)
		assert_int_equal(f.m.state->volumes[i]->state == GANTRY__VOLUME_STATE__VOLUME_STATE_DELETING,
				 strcmp(f.m.state->volumes[i]->name, "vm9") == 0);
	second = tried(&f);
	assert_non_null(second);
	assert_ptr_not_equal(second, first);
	fixture_end(&f);
}

/* A restore test that does not end counts as a failure, and its domain goes, whoever leads. */
static void test_restore_test_timeout_violates_recovery_objective(void **state)
{
	const Gantry__Domain *d, *test_domain;
	struct fixture f;

	start_with_objective(&f);
	lead(&f, 3);
	d = tried(&f);
	test_domain = restore(&f, NULL);
	f.time_ms += HOUR / 2;
	lead(&f, 3);
	assert_ptr_not_equal(tried(&f), d);
	assert_string_equal(d->restore_test->reason, "it was not ready after 30 min");
	assert_int_equal(d->restore_test->good_ms, 0);
	assert_int_equal(test_domain->goal, GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED);
	lead(&f, 61);
	assert_int_equal(d->objective, GANTRY__OBJECTIVE_STATE__OBJECTIVE_STATE_VIOLATED);
	fixture_end(&f);
}

static void test_unreadable_backup_violates_recovery_objective(void **state)
{
	const Gantry__Domain *d;
	struct fixture f;

	start_with_objective(&f);
	lead(&f, 3);
	d = tried(&f);
	restore(&f, "chunk 7 is damaged");
	assert_ptr_not_equal(tried(&f), d);
	if (!strstr(d->restore_test->reason, "chunk 7 is damaged"))
		fail_msg("%s", d->restore_test->reason);
	assert_int_equal(f.m.state->n_domains, 2);
	fixture_end(&f);
}

static void test_restore_test_is_preempted_when_capacity_is_needed(void **state)
{
	const Gantry__Domain *d;
	struct fixture f;

	start_with_objective(&f);
	lead(&f, 3);
	d = tried(&f);
	restore(&f, NULL);
	fixture_ok(&f, "{'host_mode': {'host': 'hostC', 'mode': 'draining'}}");
	lead(&f, 1);
	assert_ptr_not_equal(tried(&f), d);
	assert_string_equal(d->restore_test->reason, "");
	assert_int_equal(d->restore_test->planned_ms, 0);
	assert_int_equal(d->restore_test->tried_ms, 0);
	fixture_end(&f);
}

/* It meets nothing of the old domain, and says when it is ready. */
static void test_restore_test_domain_is_isolated(void **state)
{
	static const struct {
		const char *by;
		bool agent;
		Gantry__ReadyBy expected;
	} rows[] = {{"agent", false, GANTRY__READY_BY__READY_BY_AGENT},
		    {"time", true, GANTRY__READY_BY__READY_BY_TIME},
		    {"port", true, GANTRY__READY_BY__READY_BY_AGENT},
		    {"port", false, GANTRY__READY_BY__READY_BY_TIME},
		    {"running", false, GANTRY__READY_BY__READY_BY_TIME}};
	static const uint8_t random[64] = {1};

	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		char text[1024];
		struct err err = {0};
		Gantry__CmdBackupRestore *c;
		Gantry__Backup *b;
		struct fixture f;
		json_t *json;

		start_with_objective(&f);
		snprintf(text, sizeof(text),
			 "{\"domain_uuid\": \"" SUBJECT "01\", \"domain_name\": \"vm1\", \"time_ms\": 5000, "
			 "\"guest_frozen\": %s, \"policy\": {\"ready_by\": \"%s\"}, \"disks\": [{\"vdev\": \"xvda\", "
			 "\"pool\": \"vms\", \"volume\": \"vm1\", \"size_bytes\": 1048576}], \"spec\": {\"name\": "
			 "\"vm1\", \"memory_bytes\": 134217728, \"vcpus\": 1, \"disks\": [{\"vdev\": \"xvda\"}], "
			 "\"nics\": [{\"mac\": \"00:16:3e:aa:bb:cc\", \"bridge\": \"br0\", \"ip\": \"192.0.2.7\"}], "
			 "\"displays\": [{\"vnc\": true, \"vnc_display\": 7}]}}",
			 rows[i].agent ? "true" : "false", rows[i].by);
		json = fixture_json(text);
		b = fixture_message(json, &gantry__backup__descriptor);
		if (model_restore_test_plan(&f.m, b, "nas", random, &c, &err) < 0)
			fail_msg("%s", err.text);
		assert_true(c->start && c->spec->isolated && c->spec->nomigrate);
		assert_string_equal(c->spec->name, "restore-test-vm1");
		assert_string_equal(c->spec->nics[0]->bridge, "");
		assert_string_equal(c->spec->nics[0]->ip, "");
		assert_string_not_equal(c->spec->nics[0]->mac, "00:16:3e:aa:bb:cc");
		assert_int_equal(c->spec->n_displays, 0);
		assert_string_equal(c->spec->vga, "stdvga");
		assert_string_equal(c->volumes[0]->host, "hostC");
		assert_string_equal(c->restore_test_of, b->domain_uuid);
		assert_int_equal(c->policy->ready_by, rows[i].expected);
		gantry__cmd_backup_restore__free_unpacked(c, NULL);
		gantry__backup__free_unpacked(b, NULL);
		json_decref(json);
		fixture_end(&f);
	}
}

static void test_restore_test_needs_no_default_bridge(void **state)
{
	json_t *json = fixture_json("{\"name\": \"copy\", \"isolated\": true, \"nics\": [{}]}");
	Gantry__DomainSpec *spec = fixture_message(json, &gantry__domain_spec__descriptor);
	struct fixture f;

	start_with_objective(&f);
	for (size_t i = 0; i < f.m.state->n_hosts; i++)
		pb_string_append(&f.m.state->hosts[i]->lost_networks, &f.m.state->hosts[i]->n_lost_networks, "");
	assert_non_null(model_choose_restore_test_host(&f.m, spec));
	spec->isolated = false;
	assert_null(model_choose_restore_test_host(&f.m, spec));
	gantry__domain_spec__free_unpacked(spec, NULL);
	json_decref(json);
	fixture_end(&f);
}

/* What the leader alone may do, and only while it tries this backup. */
static void test_only_leader_may_start_restore_test_and_only_without_network(void **state)
{
#define RESTORE(epoch, isolated)                                                                                       \
	"{'epoch': " epoch ", 'backup_restore': {'restore_test_of': '" SUBJECT                                         \
	"01', 'spec': {'name': 'x', 'isolated': " isolated "}}}"
	struct fixture f;

	start_with_objective(&f);
	fixture_refused(&f, GANTRY__STATUS__STATUS_PERMISSION, "only the cluster", RESTORE("0", "true"));
	fixture_refused(&f, GANTRY__STATUS__STATUS_RETRY, "out of date", RESTORE("1", "true"));
	lead(&f, 3);
	assert_string_equal(tried(&f)->spec->uuid, SUBJECT "01");
	fixture_refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "may reach no network", RESTORE("1", "false"));
	fixture_end(&f);
}

/* After the loss of a host, the last one needs capacity for its HA domain. */
static void test_restore_test_does_not_use_ha_reserve(void **state)
{
	static const uint64_t mib[] = {300, 200};
	struct fixture f;

	for (size_t i = 0; i < 2; i++) {
		start_with_objective(&f);
		for (size_t k = 0; k < f.m.state->n_hosts; k++)
			f.m.state->hosts[k]->memory_bytes = (k < 2 ? 200 : mib[i]) << 20;
		lead(&f, 10);
		assert_int_equal(tried(&f) != NULL, i == 0);
		fixture_end(&f);
	}
}

static void test_postponed_restore_test_under_two_objectives_does_not_starve_other_domains(void **state)
{
	struct fixture f;

	start_with_objective(&f);
	f.time_ms = MIDNIGHT;
	fixture_ok(&f, "{'label_set': {'domain': 'vm1', 'labels': ['a=b']}}");
	fixture_ok(
		&f,
		"{'objective_set': {'objective': {'who': '@a=b', 'rpo_s': 86400, 'rto_s': 900, 'at_minutes': [170]}}}");
	assert_string_equal(f.m.state->objectives[0]->who, "@a=b");
	fixture_ok(&f, "{'domain_goal': {'domain': 'vm1', 'how': 'destroy'}}");
	fixture_ok(&f, "{'domain_report': {'uuid': '" SUBJECT
		       "01', 'host': 'hostA', 'generation': 1, 'state': 'stopped'}}");
	f.m.state->domains[0]->spec->memory_bytes = f.m.state->hosts[0]->memory_bytes * 2;
	f.time_ms = MIDNIGHT + 3 * HOUR;
	lead(&f, 10);
	assert_ptr_equal(tried(&f), f.m.state->domains[1]);
	fixture_end(&f);
}

static void test_domain_cannot_be_renamed_to_selector(void **state)
{
	struct fixture f;

	start(&f);
	add_domain(&f, 1, NULL);
	fixture_refused(&f, STATUS(BAD_DATA), "is not a valid name",
			"{'domain_rename': {'domain': 'vm1', 'name': '@all'}}");
	fixture_refused(&f, STATUS(BAD_DATA), "is not a valid name",
			"{'template_create': {'domain': 'vm1', 'name': '@all'}}");
	fixture_end(&f);
}

static void test_failed_scheduled_backup_is_retried_with_back_off(void **state)
{
	static const unsigned minutes[] = {1, 5, 20};
	struct fixture f;

	start(&f);
	add_domain(&f, 1, "hostA");
	f.time_ms = MIDNIGHT + 2 * HOUR;
	lead(&f, 3);
	for (size_t i = 0; i < 3; i++) {
		end_all(&f, false);
		lead(&f, minutes[i] * 60 - 10);
		assert_int_equal(count(&f, NULL, true), 0);
		lead(&f, 20);
		assert_int_equal(count(&f, NULL, true), 1);
	}
	end_all(&f, true);
	f.time_ms += 4 * HOUR;
	lead(&f, 3);
	assert_int_equal(count(&f, NULL, false), 4);
	fixture_end(&f);
}

static void test_plan_continues_after_clock_was_ahead(void **state)
{
	static const unsigned days[] = {0, 30, 1, 2};
	struct fixture f;

	start(&f);
	add_domain(&f, 1, "hostA");
	for (size_t i = 0; i < 4; i++) {
		f.time_ms = MIDNIGHT + (days[i] * 24 + 2) * HOUR;
		lead(&f, 3);
		end_all(&f, true);
		lead(&f, 3);
		assert_int_equal(count(&f, NULL, false), i + 1);
	}
	fixture_end(&f);
}

static void test_repository_condition_lasts_until_its_own_job_succeeds(void **state)
{
	const Gantry__RepositoryStatus *status;
	struct fixture f;
	size_t events;

	start(&f);
	status = f.m.state->repositories[0]->status;
	events = f.m.state->n_events;
	fixture_ok(&f, "{'repository_report': {'name': 'nas', 'verb': 'gc', 'error': 'first'}}");
	f.time_ms += HOUR;
	fixture_ok(&f, "{'repository_report': {'name': 'nas', 'verb': 'gc', 'error': 'second'}}");
	fixture_ok(&f, "{'repository_report': {'name': 'nas', 'verb': 'probe'}}");
	assert_int_equal(status->n_conditions, 1);
	assert_string_equal(status->conditions[0]->message, "second");
	assert_true(status->conditions[0]->since_ms <= f.time_ms - HOUR);
	fixture_ok(&f, "{'repository_report': {'name': 'nas', 'verb': 'gc'}}");
	assert_int_equal(status->n_conditions, 0);
	assert_int_equal(f.m.state->n_events, events + 2);
	fixture_end(&f);
}

static void test_verifying_one_backup_keeps_damage_of_others(void **state)
{
	const Gantry__RepositoryStatus *status;
	struct fixture f;

	start(&f);
	status = f.m.state->repositories[0]->status;
	fixture_ok(&f, "{'repository_report': {'name': 'nas', 'verb': 'verify', 'damaged': [{'domain_uuid': '" SUBJECT
		       "01', 'time_ms': 1}, {'domain_uuid': '" SUBJECT "01', 'time_ms': 2}]}}");
	fixture_ok(&f, "{'repository_report': {'name': 'nas', 'verb': 'verify', 'domain_uuid': '" SUBJECT "02'}}");
	fixture_ok(&f, "{'repository_report': {'name': 'nas', 'verb': 'verify', 'time_ms': 1, 'domain_uuid': '" SUBJECT
		       "01'}}");
	assert_int_equal(status->n_damaged, 1);
	assert_int_equal(status->n_conditions, 1);
	fixture_ok(&f, "{'repository_report': {'name': 'nas', 'verb': 'delete', 'time_ms': 2, 'domain_uuid': '" SUBJECT
		       "01'}}");
	assert_int_equal(status->n_conditions, 0);
	fixture_end(&f);
}

static void report_first_domain_stopped(struct fixture *f)
{
	const Gantry__Domain *d = f->m.state->domains[0];

	fixture_okf(f, "{'domain_report': {'uuid': '%s', 'host': '%s', 'generation': %llu, 'state': 'stopped'}}",
		    d->spec->uuid, d->host, (unsigned long long)d->generation);
}

static void test_backups_that_wait_for_a_lost_host_do_not_block_others(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'pool_create': {'pool': {'name': 'local', 'type': 'dir', 'target': '/srv/vm'}}}");
	add_domain_in_pool(&f, 1, NULL, "local");
	add_domain_in_pool(&f, 2, NULL, "local");
	add_domain(&f, 3, "hostB");
	f.time_ms = MIDNIGHT + 2 * HOUR;
	lead(&f, 10);
	assert_int_equal(count(&f, "hostA", true), 2);
	assert_int_equal(count(&f, "hostB", true), 0);
	fixture_ok(&f, "{'host_state': {'name': 'hostA', 'state': 'lost', 'incarnation': 1}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostA', 'state': 'fencing', 'incarnation': 1}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostA', 'state': 'dead', 'incarnation': 1, 'confirmation': 'off'}}");
	f.time_ms += 24 * HOUR;
	lead_without(&f, 10, 1);
	assert_int_equal(f.m.state->domains[0]->state, DOM(WAITING));
	assert_int_equal(count(&f, "hostB", true), 1);
	fixture_end(&f);
}

static void test_backups_on_an_unfenced_host_do_not_block_others(void **state)
{
	struct fixture f;

	start(&f);
	add_domain(&f, 1, "hostA");
	add_domain(&f, 2, "hostA");
	add_domain(&f, 3, "hostB");
	f.time_ms = MIDNIGHT + 2 * HOUR;
	lead(&f, 10);
	assert_int_equal(count(&f, "hostB", true), 0);
	lead_without(&f, 10, 1);
	assert_int_equal(count(&f, "hostA", true), 2);
	assert_int_equal(count(&f, "hostB", true), 1);
	fixture_end(&f);
}

static void test_run_continues_after_plan_gets_other_retention(void **state)
{
	struct fixture f;

	start(&f);
	for (unsigned i = 1; i <= 4; i++)
		add_domain(&f, i, "hostA");
	f.time_ms = MIDNIGHT + 2 * HOUR;
	lead(&f, 10);
	fixture_ok(&f, "{'backup_plan_set': {'plan': {'name': 'nightly', 'who': ['@all'], 'at_minutes': [120], "
		       "'keep': {'daily': 30}}}}");
	end_all(&f, true);
	lead(&f, 10);
	assert_int_equal(count(&f, NULL, false), 4);
	fixture_end(&f);
}

static void test_crashed_domain_gets_scheduled_backup(void **state)
{
	struct fixture f;

	start(&f);
	add_domain(&f, 1, "hostA");
	f.m.state->domains[0]->ha = false;
	fixture_ok(&f, "{'domain_report': {'uuid': '" SUBJECT
		       "01', 'host': 'hostA', 'generation': 1, 'state': 'crashed'}}");
	f.time_ms = MIDNIGHT + 2 * HOUR;
	lead(&f, 10);
	assert_int_equal(count(&f, NULL, true), 1);
	fixture_okf(&f, "{'backup_report': {'task_id': %llu, 'host': '%s', 'generation': 2, 'ok': true, 'time_ms': 1}}",
		    (unsigned long long)f.m.state->domains[0]->task_id, f.m.state->domains[0]->host);
	report_first_domain_stopped(&f);
	f.time_ms += 24 * HOUR;
	lead(&f, 10);
	assert_int_equal(f.m.state->domains[0]->state, DOM(CRASHED));
	assert_int_equal(count(&f, NULL, false), 1);
	fixture_end(&f);
}

static void test_work_on_disks_of_stopped_domain_does_not_violate_rpo(void **state)
{
	struct fixture f;

	start(&f);
	add_domain(&f, 1, NULL);
	f.time_ms = MIDNIGHT + 2 * HOUR;
	lead(&f, 5);
	end_all(&f, true);
	report_first_domain_stopped(&f);
	f.time_ms += 36 * HOUR;
	fixture_ok(&f, "{'objective_set': {'objective': {'who': '@all', 'rpo_s': 86400, 'rto_s': 900}}}");
	fixture_ok(&f, "{'backup_create': {'domain': 'vm1', 'repository': 'nas'}}");
	fixture_okf(&f, "{'task_cancel': {'task_id': %llu}}", (unsigned long long)f.result->task_id);
	lead(&f, 5);
	assert_int_equal(f.m.state->domains[0]->objective, GANTRY__OBJECTIVE_STATE__OBJECTIVE_STATE_MET);
	fixture_end(&f);
}

static void test_restore_test_ends_when_clock_is_set_back(void **state)
{
	struct fixture f;
	const Gantry__Domain *test_domain;

	start_with_objective(&f);
	f.time_ms += 30 * 24 * HOUR;
	lead(&f, 3);
	test_domain = restore(&f, NULL);
	f.time_ms -= 29 * 24 * HOUR;
	lead(&f, 3);
	assert_int_equal(test_domain->goal, GOAL(STOPPED));
	fixture_end(&f);
}

/* Returns whether the plan would keep a backup of that time beside a newer one. */
static bool keeps_older_backup(const struct fixture *f, uint64_t time_ms)
{
	struct backup_entry list[] = {{.time_ms = f->time_ms + HOUR}, {.time_ms = time_ms}};

	backup_plan_apply_retention(f->m.state->plans[0], list, ARRAY_SIZE(list), f->time_ms + HOUR, NULL);
	return list[1].retained;
}

static void test_plan_prunes_no_backups_of_its_namesake_or_its_former_repository(void **state)
{
	const char *set = "{'backup_plan_set': {'plan': {'name': 'nightly', 'who': ['@all'], 'at_minutes': [180], "
			  "'repository': 'nas', 'keep': {'last': 1}}}}";
	struct fixture f;

	start(&f);
	uint64_t backup_ms = f.time_ms + HOUR;
	f.time_ms += 24 * HOUR;
	fixture_ok(&f, set);
	assert_false(keeps_older_backup(&f, backup_ms));
	fixture_ok(&f, "{'backup_plan_delete': {'name': 'nightly'}}");
	fixture_ok(&f, set);
	assert_true(keeps_older_backup(&f, backup_ms));

	backup_ms = f.time_ms + HOUR;
	f.time_ms += 24 * HOUR;
	assert_false(keeps_older_backup(&f, backup_ms));
	fixture_ok(&f, "{'repository_create': {'repository': {'name': 'new', 'url': 'dir:/new'}}}");
	fixture_ok(&f, "{'backup_plan_set': {'plan': {'name': 'nightly', 'who': ['@all'], 'at_minutes': [180], "
		       "'repository': 'new', 'keep': {'last': 1}}}}");
	assert_true(keeps_older_backup(&f, backup_ms));
	fixture_end(&f);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_backup_plan_runs_once_per_domain_and_scheduled_time),
		cmocka_unit_test(test_scheduled_backups_obey_concurrency_and_bandwidth_limits),
		cmocka_unit_test(test_long_overdue_scheduled_backup_is_skipped),
		cmocka_unit_test(test_backup_cancelled_by_drain_restarts_on_new_host),
		cmocka_unit_test(test_stopped_domain_gets_only_one_scheduled_backup),
		cmocka_unit_test(test_refused_backup_under_two_plans_does_not_starve_other_domains),
		cmocka_unit_test(test_many_refused_backups_do_not_starve_other_domains),
		cmocka_unit_test(test_refused_start_on_another_host_is_announced_once),
		cmocka_unit_test(test_placement_rules_do_not_block_offline_backup),
		cmocka_unit_test(test_offline_backup_is_ignored_by_anti_affinity_rules),
		cmocka_unit_test(test_user_cannot_forge_scheduled_backup_run),
		cmocka_unit_test(test_what_if_omits_the_domain_of_a_restore_test),
		cmocka_unit_test(test_restore_tests_run_sequentially_and_clean_up),
		cmocka_unit_test(test_restore_test_timeout_violates_recovery_objective),
		cmocka_unit_test(test_unreadable_backup_violates_recovery_objective),
		cmocka_unit_test(test_restore_test_is_preempted_when_capacity_is_needed),
		cmocka_unit_test(test_restore_test_domain_is_isolated),
		cmocka_unit_test(test_restore_test_needs_no_default_bridge),
		cmocka_unit_test(test_only_leader_may_start_restore_test_and_only_without_network),
		cmocka_unit_test(test_restore_test_does_not_use_ha_reserve),
		cmocka_unit_test(test_postponed_restore_test_under_two_objectives_does_not_starve_other_domains),
		cmocka_unit_test(test_domain_cannot_be_renamed_to_selector),
		cmocka_unit_test(test_failed_scheduled_backup_is_retried_with_back_off),
		cmocka_unit_test(test_plan_continues_after_clock_was_ahead),
		cmocka_unit_test(test_repository_condition_lasts_until_its_own_job_succeeds),
		cmocka_unit_test(test_verifying_one_backup_keeps_damage_of_others),
		cmocka_unit_test(test_backups_that_wait_for_a_lost_host_do_not_block_others),
		cmocka_unit_test(test_backups_on_an_unfenced_host_do_not_block_others),
		cmocka_unit_test(test_run_continues_after_plan_gets_other_retention),
		cmocka_unit_test(test_crashed_domain_gets_scheduled_backup),
		cmocka_unit_test(test_work_on_disks_of_stopped_domain_does_not_violate_rpo),
		cmocka_unit_test(test_restore_test_ends_when_clock_is_set_back),
		cmocka_unit_test(test_plan_prunes_no_backups_of_its_namesake_or_its_former_repository),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
