/* What `cluster verify` says about backups. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "lib/view/cluster_verify.h"
#include "lib/view/objective_view.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/condition.h"
#include "tests/unit/model_fixture.h"

#define DAY UINT64_C(86400000)
#define BEGINNING "1970-01-01T00:00:01Z" /* of the fixture's time */

static void add_domain(struct fixture *f, unsigned n)
{
	_cleanup_free_ char *text = str_printf(
		"{'domain_create': {'spec': {'name': 'vm%u', 'uuid': '00000000-0000-4000-8000-0000000000%02u', "
		"'memory_bytes': 134217728, 'vcpus': 1, 'disks': [{'vdev': 'xvda', 'path': '/srv/vm%u', 'format': "
		"'raw'}]}}}",
		n, n, n);

	fixture_ok(f, text);
}

/* Only for verify_backups_rpo_and_replicas(): the model itself would need a whole start. */
static void set_hosts(const struct fixture *f, const char *host)
{
	for (size_t i = 0; i < f->m.state->n_domains; i++)
		pb_set_string(&f->m.state->domains[i]->host, host);
}

static void print_condition(void *out, const char *name, const Gantry__Condition *c)
{
	buf_printf(out, "%s %s: %s\n", condition_kind_of(c->type)->name, name, c->message);
}

/* Returns what is found at this time, a line each. */
static char *verify(const struct fixture *f, uint64_t now_ms)
{
	Gantry__CtlModel m = GANTRY__CTL_MODEL__INIT;
	Gantry__HostSoft soft = GANTRY__HOST_SOFT__INIT, *list = &soft;
	struct verify_input in = {.m = &m};
	struct findings found = {0};
	struct buf out = {0};
	char *text;

	soft.heard_ms = now_ms;
	m.model = f->m.state;
	m.soft = &list;
	m.n_soft = 1;
	set_hosts(f, "hostA");
	verify_backups_rpo_and_replicas(&in, &found);
	set_hosts(f, "");
	condition_for_each(f->m.state, print_condition, &out);
	for (size_t i = 0; i < found.n; i++)
		buf_printf(&out, "%s: %s\n", found.list[i].subject, found.list[i].text);
	text = str_dup(buf_str(&out));
	findings_free_health_report(&found);
	buf_free(&out);
	return text;
}

/* The leader has updated the conditions at this time. */
static void expect(struct fixture *f, uint64_t now_ms, const char *want)
{
	_cleanup_free_ char *text = NULL;

	if (now_ms)
		fixture_okf(f, "{'time_ms': %llu, 'staleness_check': {}}", (unsigned long long)now_ms);
	text = verify(f, now_ms);
	assert_string_equal(text, want);
}

static void test_verify_reports_domains_without_backups(void **state)
{
	Gantry__BackupRecord *r = PB_NEW(Gantry__BackupRecord, gantry__backup_record__init);
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	add_domain(&f, 1);
	add_domain(&f, 2);
	fixture_ok(&f, "{'repository_create': {'repository': {'name': 'nas', 'url': 'dir:/srv/nas'}}}");
	expect(&f, 100 * DAY, "");
	fixture_ok(&f, "{'backup_plan_set': {'plan': {'name': 'nightly', 'who': ['vm1'], 'at_minutes': [120]}}}");
	expect(&f, DAY, "cluster test: no backup plan has vm2\n");
	fixture_ok(&f, "{'backup_plan_set': {'plan': {'name': 'nightly', 'who': ['@all'], 'at_minutes': [120]}}}");
	expect(&f, DAY, "");

	pb_set_string(&r->repository, "nas");
	pb_set_string(&r->plan, "nightly");
	pb_set_string(&r->reason, "nas is full");
	r->good_ms = 9 * DAY;
	PB_APPEND(f.m.state->domains[0], backups, r);
	expect(&f, 10 * DAY, "backup-old vm2: plan nightly has made no backup since " BEGINNING "\n");
	expect(&f, 12 * DAY,
	       "backup-old vm1: plan nightly has made no backup since 1970-01-10T00:00:00Z: nas is full\n"
	       "backup-old vm2: plan nightly has made no backup since " BEGINNING "\n");
	fixture_ok(&f, "{'backup_plan_delete': {'name': 'nightly'}}");
	expect(&f, 12 * DAY, "");
	fixture_end(&f);
}

static void start_with_plan(struct fixture *f, const char *who)
{
	fixture_start(f);
	fixture_three_hosts(f);
	add_domain(f, 1);
	fixture_ok(f, "{'repository_create': {'repository': {'name': 'nas', 'url': 'dir:/srv/nas'}}}");
	fixture_okf(f, "{'backup_plan_set': {'plan': {'name': 'nightly', 'who': ['%s'], 'at_minutes': [120]}}}", who);
}

static void test_domain_that_just_got_label_of_plan_has_no_old_backup(void **state)
{
	static const char old[] = "backup-old vm1: plan nightly has made no backup since 1970-01-11T00:00:00Z\n";
	struct fixture f;

	start_with_plan(&f, "@tier=db");
	f.time_ms = 10 * DAY;
	fixture_ok(&f, "{'label_set': {'domain': 'vm1', 'labels': ['tier=db']}}");
	expect(&f, 12 * DAY, "");
	/* Another label puts nothing off. */
	f.time_ms = 12 * DAY;
	fixture_ok(&f, "{'label_set': {'domain': 'vm1', 'labels': ['owner=anna']}}");
	expect(&f, 13 * DAY, old);
	fixture_end(&f);
}

static void test_time_in_future_is_an_alarm(void **state)
{
	Gantry__BackupRecord *r = PB_NEW(Gantry__BackupRecord, gantry__backup_record__init);
	Gantry__Domain *d;
	struct fixture f;

	start_with_plan(&f, "@all");
	fixture_ok(&f, "{'objective_set': {'objective': {'who': 'vm1', 'rpo_s': 86400, 'rto_s': 900}}}");
	d = f.m.state->domains[0];
	pb_set_string(&r->repository, "nas");
	pb_set_string(&r->plan, "nightly");
	PB_APPEND(d, backups, r);
	d->restore_test = PB_NEW(Gantry__RestoreTest, gantry__restore_test__init);
	r->good_ms = d->restore_test->good_ms = 30 * DAY;
	/* No host has reported yet, so the time is unknown. */
	expect(&f, 0, "");
	expect(&f, DAY,
	       "backup-old vm1: plan nightly has made no backup for an unknown time, because the last one is dated in "
	       "the future\n"
	       "domain vm1: the age of its last backup is unknown, because that is dated in the future\n"
	       "domain vm1: its last restore test is dated in the future\n"
	       "domain vm1: its last backup is dated 29 d 0 h in the future, so its age is unknown\n");
	/* Everything was set up under the wrong clock, and nothing has run since. */
	r->good_ms = d->restore_test->good_ms = 0;
	d->created_ms = f.m.state->plans[0]->created_ms = f.m.state->objectives[0]->created_ms = 30 * DAY;
	expect(&f, DAY,
	       "backup-old vm1: plan nightly has made no backup yet, and its beginning is dated in the future\n"
	       "domain vm1: it has no backup, and its creation is dated in the future\n"
	       "domain vm1: its objective is dated in the future\n");
	fixture_end(&f);
}

static void test_verify_reports_template_without_backup(void **state)
{
	Gantry__BackupRecord *r = PB_NEW(Gantry__BackupRecord, gantry__backup_record__init);
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	add_domain(&f, 1);
	fixture_ok(&f, "{'template_create': {'domain': 'vm1', 'name': 'debian'}}");
	fixture_ok(&f, "{'repository_create': {'repository': {'name': 'nas', 'url': 'dir:/srv/nas'}}}");
	fixture_ok(&f, "{'backup_plan_set': {'plan': {'name': 'nightly', 'who': ['@a=b'], 'at_minutes': [120]}}}");
	expect(&f, DAY, "cluster test: no backup plan has debian\n");
	fixture_ok(&f, "{'backup_plan_set': {'plan': {'name': 'nightly', 'who': ['@all'], 'at_minutes': [120]}}}");
	expect(&f, 10 * DAY, "backup-old debian: plan nightly has made no backup since " BEGINNING "\n");

	/* One backup is enough, also that of a user. */
	fixture_ok(&f, "{'backup_plan_set': {'plan': {'name': 'nightly', 'who': ['@a=b'], 'at_minutes': [120]}}}");
	r->at_rest = true;
	PB_APPEND(f.m.state->domains[0], backups, r);
	expect(&f, DAY, "");
	fixture_end(&f);
}

/* Each reason for which the next loss would violate a recovery objective, and what is no reason. */
static void test_verify_reports_recovery_objectives_at_risk(void **state)
{
	Gantry__BackupRecord *r = PB_NEW(Gantry__BackupRecord, gantry__backup_record__init);
	Gantry__RestoreTest *p = PB_NEW(Gantry__RestoreTest, gantry__restore_test__init);
	const uint64_t hour = DAY / 24;
	Gantry__Domain *d;
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	add_domain(&f, 1);
	fixture_ok(&f, "{'repository_create': {'repository': {'name': 'nas', 'url': 'dir:/srv/nas'}}}");
	fixture_ok(&f, "{'backup_plan_set': {'plan': {'name': 'nightly', 'who': ['@all'], 'at_minutes': [120]}}}");
	fixture_ok(&f, "{'objective_set': {'objective': {'who': 'vm1', 'rpo_s': 86400, 'rto_s': 900}}}");
	expect(&f, DAY + 2 * hour, "");
	expect(&f, DAY + 3 * hour,
	       "domain vm1: a loss would cost the work of 1 d 2 h, and its RPO is 1 d 0 h: it has no backup\n");
	d = f.m.state->domains[0];
	pb_set_string(&r->repository, "nas");
	pb_set_string(&r->plan, "nightly");
	PB_APPEND(d, backups, r);
	r->good_ms = 9 * DAY;
	expect(&f, 9 * DAY + hour, "domain vm1: no restore of it has succeeded for 9 d 0 h\n");
	d->restore_test = p;
	p->good_ms = 9 * DAY;
	p->took_ms = 250000;
	expect(&f, 10 * DAY, "");
	p->took_ms = 960000;
	expect(&f, 10 * DAY, "domain vm1: its restore took 16 min 0 s, and its RTO is 15 min 0 s\n");
	pb_set_string(&p->reason, "no bootable disk");
	expect(&f, 10 * DAY, "domain vm1: its last backup could not be restored in a restore test: no bootable disk\n");
	pb_set_string(&p->reason, NULL);
	p->took_ms = 250000;

	/* The strictest objective counts. */
	fixture_ok(&f, "{'objective_set': {'objective': {'who': '@all', 'rpo_s': 43200, 'rto_s': 900}}}");
	expect(&f, 9 * DAY + hour, "domain vm1: up to 1 d 0 h pass between its backups, and its RPO is 12 h 0 min\n");
	fixture_ok(&f, "{'objective_delete': {'who': '@all'}}");
	fixture_ok(&f, "{'objective_set': {'objective': {'who': 'gone', 'rpo_s': 43200, 'rto_s': 900}}}");
	expect(&f, 10 * DAY, "objective gone: there is no such domain\n");
	fixture_end(&f);
}

static void test_recovery_objective_is_shown_per_domain(void **state)
{
	const uint64_t now_ms = 10 * DAY;
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	add_domain(&f, 1);
	add_domain(&f, 2);
	fixture_ok(&f, "{'repository_create': {'repository': {'name': 'nas', 'url': 'dir:/srv/nas'}}}");
	fixture_ok(&f, "{'backup_plan_set': {'plan': {'name': 'nightly', 'who': ['@all'], 'at_minutes': [120]}}}");
	fixture_ok(&f, "{'objective_set': {'objective': {'who': '@all', 'rpo_s': 86400, 'rto_s': 900}}}");
	fixture_ok(&f,
		   "{'objective_set': {'objective': {'who': 'gone', 'rpo_s': 60, 'rto_s': 60, 'at_minutes': [0]}}}");
	for (size_t i = 0; i < 2; i++) {
		Gantry__RestoreTest *restore_test = PB_NEW(Gantry__RestoreTest, gantry__restore_test__init);

		restore_test->good_ms = now_ms;
		restore_test->took_ms = 5000;
		f.m.state->domains[i]->restore_test = restore_test;
	}
	pb_set_string(&f.m.state->domains[0]->restore_test->reason, "no disk");
	json_t *all = view_recovery_objective_json(f.m.state, f.m.state->objectives[0], now_ms),
	       *gone = view_recovery_objective_json(f.m.state, f.m.state->objectives[1], now_ms), *breaches;
	const char *at, *who;
	int met, first, second, took_ms;
	assert_int_equal(json_unpack(all, "{s:s, s:s, s:b, s:[{s:b, s:o}, {s:b, s:i}!]}", "who", &who, "at", &at, "met",
				     &met, "domains", "met", &first, "breaches", &breaches, "met", &second, "took_ms",
				     &took_ms),
			 0);
	assert_string_equal(who, "@all");
	assert_string_equal(at, "03:00");
	assert_false(met || first);
	assert_true(second);
	assert_int_equal(took_ms, 5000);
	assert_non_null(strstr(json_string_value(json_array_get(breaches, 0)), "restore test: no disk"));
	assert_int_equal(json_unpack(gone, "{s:s, s:b, s:[!]}", "at", &at, "met", &met, "domains"), 0);
	assert_string_equal(at, "00:00");
	assert_false(met);
	json_decref(all);
	json_decref(gone);
	fixture_end(&f);
}

static void test_verify_reports_overdue_repo_sync(void **state)
{
	Gantry__RepositorySync *sync;
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_ok(&f, "{'repository_create': {'repository': {'name': 'nas', 'url': 'dir:/srv/nas'}}}");
	fixture_ok(&f, "{'repository_create': {'repository': {'name': 'far', 'url': 'dir:/srv/far'}}}");
	fixture_ok(&f, "{'repository_sync_set': {'name': 'nas', 'into': 'far', 'every_s': 86400}}");
	sync = f.m.state->repositories[1]->sync;
	expect(&f, sync->since_ms + 2 * DAY, "");
	expect(&f, sync->since_ms + 3 * DAY,
	       "repository-sync-old nas: it has had no complete sync to far since " BEGINNING "\n");
	fixture_ok(&f, "{'repository_synced': {'name': 'nas', 'into': 'far', 'begun_ms': 864000000}}");
	expect(&f, 12 * DAY, "");
	fixture_ok(&f,
		   "{'repository_synced': {'name': 'nas', 'into': 'far', 'begun_ms': 950400000, 'reason': 'full'}}");
	expect(&f, 13 * DAY,
	       "repository-sync-old nas: it has had no complete sync to far since 1970-01-11T00:00:00Z: full\n");
	expect(&f, DAY,
	       "repository-sync-old nas: it has had no complete sync to far for an unknown time, because the last one "
	       "is dated in the future\n");
	fixture_ok(&f, "{'repository_sync_set': {'name': 'nas', 'into': 'far'}}");
	expect(&f, 13 * DAY, "");
	fixture_end(&f);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_verify_reports_domains_without_backups),
		cmocka_unit_test(test_domain_that_just_got_label_of_plan_has_no_old_backup),
		cmocka_unit_test(test_verify_reports_template_without_backup),
		cmocka_unit_test(test_time_in_future_is_an_alarm),
		cmocka_unit_test(test_verify_reports_recovery_objectives_at_risk),
		cmocka_unit_test(test_recovery_objective_is_shown_per_domain),
		cmocka_unit_test(test_verify_reports_overdue_repo_sync)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
