/* The cluster at a glance: its sentences before, during and after a failure, and who learns what. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "clusterd/daemon/overview_reply.h"
#include "lib/base/limits.h"
#include "lib/view/overview.h"
#include "tests/unit/large_cluster.h"
#include "tests/unit/project_world.h"

#define SEVERITY(x) GANTRY__EVENT_SEVERITY__EVENT_##x

static struct large l;
static Gantry__Overview *o;

static void fetch_as(const struct fixture *f, const char *name, bool quorate)
{
	Gantry__CtlStatus status = GANTRY__CTL_STATUS__INIT;

	status.host = f->m.state->hosts[0]->name;
	status.quorate = quorate;
	gantry__overview__free_unpacked(o, NULL);
	o = overview_reply_build(&f->m, &(struct soft_state){0}, &status, access_find_user(&f->m, name), f->time_ms);
}

static void expect(const char *health, const char *incident)
{
	fetch_as(&l.f, "root", true);
	_cleanup_free_ char *reported =
		o->incident ? str_printf("%s: %s", o->incident->title, o->incident->text) : str_dup("");

	assert_string_equal(o->health->text, health);
	assert_string_equal(reported, incident);
}

static void expect_next(Gantry__EventSeverity severity, const char *text)
{
	fetch_as(&l.f, "root", true);
	assert_string_equal(o->next_failure->text, text);
	assert_int_equal(o->next_failure->severity, severity);
}

/* Up to five hosts vote. */
static void start(size_t hosts, size_t domains)
{
	large_start(&l, hosts, domains);
	Gantry__ClusterModel *s = l.f.m.state;

	s->voters = mem_realloc(s->voters, hosts * sizeof(*s->voters));
	for (; s->n_voters < hosts && s->n_voters < 5; s->n_voters++)
		s->voters[s->n_voters] = s->hosts[s->n_voters]->node_id;
}

static int end(void **state)
{
	gantry__overview__free_unpacked(TAKE_PTR(o), NULL);
	large_end(&l);
	return 0;
}

static void boot_guests(uint64_t after_ms)
{
	l.f.time_ms = l.now_ms += after_ms;
	for (size_t i = 0; i < l.f.m.state->n_domains; i++)
		if (l.f.m.state->domains[i]->state == DOM(STARTING))
			large_report(&l, l.f.m.state->domains[i], DOM(RUNNING));
}

static void test_failover_is_reported_at_each_stage_and_apart_from_next_failure(void **state)
{
	start(3, 5);
	boot_guests(0);
	expect("All is well: 3 hosts are online, and 5 domains are running.", "");
	expect_next(SEVERITY(INFO), "If any one host fails, its HA domains restart on the others.");
	large_members(&l, 1);
	large_settle(&l);
	expect("host1 is down; vm00001, vm00002 and vm00004 may be down with their host.",
	       "host1 stopped responding: host1 has to be fenced before its HA domains can restart");
	assert_int_equal(o->health->severity, SEVERITY(ERROR));
	large_fail(&l, 1);
	expect("host1 is down; 3 domains are starting.", "host1 failed: vm00001, vm00002 and vm00004 are restarting");
	assert_true(o->incident->ongoing);
	boot_guests(14000);
	expect("host1 is down, but every domain that should run is running.",
	       "host1 failed: all 3 of its domains were running again after 14.0 s (since the failure was detected)");
	assert_false(o->incident->ongoing);
	assert_int_equal(o->health->severity, SEVERITY(WARNING));
	expect_next(SEVERITY(WARNING),
		    "If host0 or host2 fails, the cluster loses its quorum, and no domain restarts.");
}

static void test_domain_that_stays_down_is_named(void **state)
{
	start(3, 5);
	l.f.m.state->domains[2]->ha = false;
	boot_guests(0);
	large_fail(&l, 1);
	boot_guests(9000);
	expect("host1 is down; vm00002 is not running.",
	       "host1 failed: 2 of its 3 domains were running again after "
	       "9.0 s (since the failure was detected); vm00002 stayed down because it has no HA");
}

static void test_lost_domain_is_a_problem_until_it_is_stopped_even_if_its_host_is_back(void **state)
{
	start(3, 5);
	l.f.m.state->domains[2]->ha = false;
	boot_guests(0);
	large_fail(&l, 1);
	boot_guests(0);
	l.f.m.state->hosts[1]->state = HOST(ONLINE);
	l.f.m.state->hosts[1]->agent_connected = true;
	fetch_as(&l.f, "root", true);
	assert_string_equal(o->health->text, "vm00002 is not running.");
	assert_non_null(strstr(o->findings[0]->remedy, "clusterctl shutdown vm00002"));
	fixture_ok(&l.f, "{'domain_goal': {'domain': 'vm00002', 'goal': 'stopped', 'how': 'shutdown'}}");
	fetch_as(&l.f, "root", true);
	assert_int_equal(o->health->severity, SEVERITY(INFO));
}

static void test_crashed_guest_that_is_kept_is_a_problem_but_a_paused_one_is_not(void **state)
{
	start(3, 5);
	boot_guests(0);
	Gantry__Domain *d = l.f.m.state->domains[2];

	d->state = DOM(PAUSED);
	d->goal = GOAL(PAUSED);
	expect("All is well: 3 hosts are online, and 4 domains are running.", "");
	pb_set_string(&d->kept, "crash");
	expect("vm00002 is not running.", "");
}

static void test_evicted_domain_does_not_count_as_running(void **state)
{
	start(3, 5);
	large_fail(&l, 1);
	boot_guests(0);
	l.f.m.state->domains[0]->state = DOM(STOPPING);
	pb_set_string(&l.f.m.state->domains[0]->evicted, "its pool is lost");
	fetch_as(&l.f, "root", true);
	assert_string_equal(o->health->text, "host1 is down.");
}

static void test_second_failure_joins_only_an_incident_that_goes_on(void **state)
{
	for (int over = 0; over < 2; over++) {
		start(5, 4);
		boot_guests(0);
		large_fail(&l, 1);
		if (over)
			boot_guests(5000);
		large_fail(&l, 2);
		fetch_as(&l.f, "root", true);
		assert_string_equal(o->incident->title, over ? "host2 failed" : "host1 and host2 failed");
		end(state);
	}
}

static void test_missing_fence_device_is_a_risk_and_a_step_but_no_problem(void **state)
{
	struct buf open = {0};

	start(3, 5);
	fixture_ok(&l.f, "{'fence_set': {'host': 'host1'}}");
	expect_next(SEVERITY(WARNING),
		    "If host1 fails, it cannot be fenced, so its domains wait for an administrator.");
	assert_int_equal(o->health->severity, SEVERITY(INFO));
	assert_string_equal(o->findings[0]->kind, "no-fence-device");
	assert_true(o->findings[0]->risk);
	for (size_t i = 0; i < o->n_checklist; i++)
		if (!o->checklist[i]->done)
			buf_printf(&open, "%s ", o->checklist[i]->id);
	assert_string_equal(buf_str(&open), "link fencing backup selftest ");
	buf_free(&open);
}

static void test_lack_of_capacity_is_predicted(void **state)
{
	start(3, 5);
	l.f.m.state->hosts[0]->memory_bytes = 9ull << 30;
	l.f.m.state->hosts[2]->memory_bytes = 5ull << 30;
	expect_next(SEVERITY(WARNING), "If host1 fails, no other host can take 2 HA domains.");
}

static void test_host_without_quorum_claims_nothing(void **state)
{
	start(3, 5);
	fetch_as(&l.f, "root", false);
	assert_non_null(strstr(o->health->text, "host0 has no quorum"));
	assert_string_equal(o->domains[0]->state, "unknown");
	assert_null(o->next_failure);
}

static void test_overview_of_large_cluster_is_small(void **state)
{
	start(100, 1000);
	expect_next(SEVERITY(INFO), "If the fullest host fails, its HA domains restart on the others.");
	end(state);
	start(300, 10000);
	expect_next(SEVERITY(INFO), "If a host fails, its HA domains restart where there is capacity; 'clusterctl "
				    "cluster verify' checks that.");
	assert_in_range(gantry__overview__get_packed_size(o), 1, 4096);
	for (size_t i = 0; i < l.f.m.state->n_domains; i++)
		l.f.m.state->domains[i]->still = true;
	expect("vm00000, vm00001, vm00002 and 9997 more are stalled.", "");
	assert_int_equal(o->problem_count, 10000);
	assert_int_equal(o->n_findings, OVERVIEW_FINDINGS_MAX);
}

static void test_tenant_learns_only_of_own_domains(void **state)
{
	static const char *const hidden[] = {"victim", "secret", "hostA", "hostB", "fenc"};
	struct buf packed = {0};
	struct fixture f;

	world_start(&f);
	world_expect(&f, "bert", NULL, "{'domain_goal': {'domain': 'victim', 'goal': 'stopped', 'how': 'shutdown'}}");
	fetch_as(&f, "anna", true);
	assert_string_equal(o->health->text, "All is well: 1 domain is running.");
	fixture_ok(&f, "{'host_state': {'name': 'hostA', 'state': 'lost', 'incarnation': 1}}");
	fetch_as(&f, "bert", true);
	assert_string_equal(o->tasks[0]->text, "stop victim");
	fetch_as(&f, "anna", true);
	assert_string_equal(o->health->text, "mine may be down with its host.");
	assert_int_equal(o->memory_bytes + o->task_count + o->risk_count + o->problem_count, 0);
	pb_pack(o, &packed);
	for (size_t i = 0; i < ARRAY_SIZE(hidden); i++)
		assert_null(memmem(packed.data, packed.len, hidden[i], strlen(hidden[i])));
	buf_free(&packed);
	gantry__overview__free_unpacked(TAKE_PTR(o), NULL);
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(test_failover_is_reported_at_each_stage_and_apart_from_next_failure, end),
		cmocka_unit_test_teardown(test_domain_that_stays_down_is_named, end),
		cmocka_unit_test_teardown(test_lost_domain_is_a_problem_until_it_is_stopped_even_if_its_host_is_back,
					  end),
		cmocka_unit_test_teardown(test_crashed_guest_that_is_kept_is_a_problem_but_a_paused_one_is_not, end),
		cmocka_unit_test_teardown(test_evicted_domain_does_not_count_as_running, end),
		cmocka_unit_test(test_second_failure_joins_only_an_incident_that_goes_on),
		cmocka_unit_test_teardown(test_missing_fence_device_is_a_risk_and_a_step_but_no_problem, end),
		cmocka_unit_test_teardown(test_lack_of_capacity_is_predicted, end),
		cmocka_unit_test_teardown(test_host_without_quorum_claims_nothing, end),
		cmocka_unit_test_teardown(test_overview_of_large_cluster_is_small, end),
		cmocka_unit_test(test_tenant_learns_only_of_own_domains),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
