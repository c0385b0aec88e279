/* Placement on degraded hosts, their evacuation, and the comparison of clocks. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "agent/core/host_pressure.h"
#include "clusterd/core/manager/manager.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/hosts/host_health.h"
#include "clusterd/core/sched/sched.h"
#include "lib/cluster/condition.h"
#include "tests/unit/leader_fixture.h"

#define GIB (UINT64_C(1) << 30)
#define NIC(n, bridge) ", 'nics': [{'mac': '02:00:00:00:00:0" #n "', 'bridge': '" bridge "'}]"
#define MIGRATE(domain, host, options)                                                                                 \
	"{'migrate_start': {'domain': '" domain "', 'destination': '" host "', 'options': {" options "}}}"

static void set_condition(struct cluster *c, const char *host, const char *type, const char *message)
{
	fixture_okf(&c->f, "{'host_condition': {'host': '%s', 'condition': {'type': '%s', 'message': '%s'}}}", host,
		    type, message);
}

static void set_disk_full(struct cluster *c, const char *host, bool full)
{
	set_condition(c, host, "host_system_disk_full", full ? "the disk is nearly full" : "");
}

static void cut_uplink(struct cluster *c, const char *host, const char *bridge)
{
	Gantry__Host *h = model_host(&c->f.m, host);

	pb_string_append(&h->dead_uplinks, &h->n_dead_uplinks, bridge);
	model__index_layout_changed(&c->f.m);
}

/* Returns "" if the domain is not migrating. */
static const char *destination_of(struct cluster *c, const char *domain)
{
	const Gantry__Task *task = model_domain_migration(&c->f.m, model_domain(&c->f.m, domain));

	return task ? task->destination : "";
}

static void test_host_without_a_bridge_of_others_is_not_degraded(void **state)
{
	struct cluster *c = *state;
	Gantry__Host *h = model_host(&c->f.m, "hostB");

	pb_string_append(&h->lost_networks, &h->n_lost_networks, "br9");
	assert_false(host_health_is_degraded(h));
	cut_uplink(c, "hostB", "br0");
	assert_true(host_health_is_degraded(h));
}

static void test_migration_to_degraded_host_needs_force(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostA", NIC(1, "br0"));
	fixture_running_domain(&c->f, 2, 1, "hostA", NIC(2, "br1"));
	cut_uplink(c, "hostB", "br0");
	fixture_refused(&c->f, STATUS(CONSTRAINT), "hostB is degraded: the uplink of br0 is down",
			MIGRATE("vm1", "hostB", ""));
	fixture_ok(&c->f, MIGRATE("vm2", "hostB", ""));
	fixture_ok(&c->f, MIGRATE("vm1", "hostB", "'to_cordoned': true"));
	pass_seconds(c, 2);
	assert_string_equal(destination_of(c, "vm1"), "hostB");
}

static void test_fault_of_all_hosts_blocks_no_drain_and_moves_nothing(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostA", NIC(1, "br0"));
	set_disk_full(c, "hostA", true);
	set_disk_full(c, "hostB", true);
	set_disk_full(c, "hostC", true);
	cut_uplink(c, "hostB", "br0");
	pass_seconds(c, 120);
	assert_string_equal(destination_of(c, "vm1"), "");
	fixture_ok(&c->f, "{'host_mode': {'host': 'hostA', 'mode': 'draining'}}");
	pass_seconds(c, 1);
	assert_string_equal(destination_of(c, "vm1"), "hostC");
}

static void test_dead_uplink_evacuates_only_its_domains(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostA", NIC(1, "br0"));
	fixture_running_domain(&c->f, 2, 1, "hostA", NIC(2, "br1"));
	fixture_running_domain(&c->f, 3, 4, "hostC", "");
	cut_uplink(c, "hostA", "br0");
	cut_uplink(c, "hostB", "br0");
	pass_seconds(c, 59);
	assert_string_equal(destination_of(c, "vm1"), "");
	pass_seconds(c, 2);
	assert_string_equal(destination_of(c, "vm1"), "hostC");
	assert_string_equal(destination_of(c, "vm2"), "");
}

static void test_evacuation_obeys_its_setting_and_disarmed_ha(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostA", "");
	assert_int_equal(fixture_set(&c->f, "evacuate-after", "never"), 0);
	set_disk_full(c, "hostA", true);
	pass_seconds(c, 120);
	assert_int_equal(fixture_set(&c->f, "evacuate-after", "5s"), 0);
	fixture_ok(&c->f, "{'ha_arm': {'armed': false, 'for_ms': 60000}}");
	pass_seconds(c, 50);
	assert_string_equal(destination_of(c, "vm1"), "");
	pass_seconds(c, 20);
	assert_string_equal(destination_of(c, "vm1"), "hostB");
}

static void test_domain_that_cannot_be_evacuated_keeps_running_and_is_reported(void **state)
{
	struct cluster *c = *state;
	const Gantry__Event *last;

	fixture_running_domain(&c->f, 1, 1, "hostA", ", 'nomigrate': true");
	set_disk_full(c, "hostA", true);
	pass_seconds(c, 120);
	last = c->f.m.state->events[c->f.m.state->n_events - 1];
	assert_string_equal(last->kind, "evacuation-blocked");
	assert_non_null(strstr(last->text, "nomigrate"));
	assert_int_equal(last->count, 0);
	assert_int_equal(model_domain(&c->f.m, "vm1")->state, DOM(RUNNING));
}

static void test_group_is_not_evacuated_while_the_writes_of_a_member_hang(void **state)
{
	struct cluster *c = *state;
	Gantry__Host *h = model_host(&c->f.m, "hostA");

	fixture_ok(&c->f, "{'pool_create': {'pool': {'name': 'vms', 'type': 'nfs', 'target': 'nfs://10.0.0.9/vms'}}}");
	fixture_ok(&c->f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'data', 'size_bytes': 1048576, 'host': "
			  "'hostA'}}}");
	fixture_ok(&c->f,
		   "{'volume_report': {'pool': 'vms', 'name': 'data', 'host': 'hostA', 'task_id': 1, 'ok': true}}");
	fixture_running_domain(&c->f, 1, 1, "hostA", "");
	fixture_running_domain(&c->f, 2, 1, "hostA", ", 'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': 'data'}]");
	fixture_ok(&c->f, "{'rule_create': {'rule': {'name': 'pair', 'kind': 'together', 'who': ['vm1', 'vm2']}}}");
	assert_int_equal(fixture_set(&c->f, "evacuate-after", "5s"), 0);
	pb_string_append(&h->lost_pools, &h->n_lost_pools, "vms");
	set_disk_full(c, "hostA", true);
	pass_seconds(c, 10);
	assert_string_equal(destination_of(c, "vm1"), "");
	pb_set_string_array(&h->lost_pools, &h->n_lost_pools, NULL, 0);
	pass_seconds(c, 15);
	assert_string_equal(destination_of(c, "vm1"), "hostB");
	assert_string_equal(destination_of(c, "vm2"), "hostB");
}

static void test_drain_waits_for_busy_member_of_group(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostA", "");
	fixture_running_domain(&c->f, 2, 1, "hostA", "");
	fixture_ok(&c->f, "{'rule_create': {'rule': {'name': 'pair', 'kind': 'together', 'who': ['vm1', 'vm2']}}}");
	model_domain(&c->f.m, "vm2")->state = DOM(STARTING);
	fixture_ok(&c->f, "{'host_mode': {'host': 'hostA', 'mode': 'draining'}}");
	pass_seconds(c, 5);
	assert_null(model_domain_task(&c->f.m, model_domain(&c->f.m, "vm1")));
	model_domain(&c->f.m, "vm2")->state = DOM(RUNNING);
	pass_seconds(c, 1);
	assert_string_equal(destination_of(c, "vm1"), "hostB");
	assert_string_equal(destination_of(c, "vm2"), "hostB");
}

static const Gantry__Domain *start_domain(struct cluster *c, unsigned n, unsigned gib)
{
	fixture_okf(&c->f,
		    "{'domain_create': {'spec': {'name': 'vm%u', 'uuid': '00000000-0000-4000-8000-00000000000%u', "
		    "'memory_bytes': %llu, 'vcpus': 1}, 'start': true}}",
		    n, n, (unsigned long long)(gib * GIB));
	pass_seconds(c, 1);
	return c->f.m.state->domains[c->f.m.state->n_domains - 1];
}

static void test_degraded_host_is_last_choice_for_start(void **state)
{
	struct cluster *c = *state;
	const Gantry__Domain *d;

	assert_int_equal(fixture_set(&c->f, "reserve-hosts", "0"), 0);
	fixture_running_domain(&c->f, 1, 6, "hostC", "");
	set_disk_full(c, "hostA", true);
	set_disk_full(c, "hostB", true);
	assert_string_equal(start_domain(c, 2, 2)->host, "hostC");
	d = start_domain(c, 3, 2);
	assert_string_equal(d->host, "hostA");
	assert_string_equal(model_domain_task(&c->f.m, d)->notes[0],
			    "vm3 starts on hostA, which is degraded: the disk is nearly full");
}

static void test_host_is_evacuated_before_its_certificate_expires(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostA", "");
	fixture_running_domain(&c->f, 2, 2, "hostC", "");
	set_condition(c, "hostA", "host_certificate_expiring", "it expires");
	set_condition(c, "hostB", "host_certificate_expired", "it has expired");
	pass_seconds(c, 61);
	assert_string_equal(destination_of(c, "vm1"), "hostC");
	assert_string_equal(start_domain(c, 3, 1)->host, "hostC");
}

static void test_no_migration_is_tried_with_expired_certificate(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostA", "");
	set_condition(c, "hostA", "host_certificate_expired", "it has expired");
	pass_seconds(c, 61);
	assert_string_equal(c->f.m.state->events[c->f.m.state->n_events - 1]->kind, "evacuation-blocked");
	fixture_refused(&c->f, STATUS(CONSTRAINT), "certificate of hostA has expired", MIGRATE("vm1", "hostB", ""));
}

/* The planner asks about one domain for all that are alike. */
static void test_balancing_distinguishes_domains_by_their_networks(void **state)
{
	struct cluster *c = *state;
	struct planner *p;

	fixture_running_domain(&c->f, 1, 1, "hostA", NIC(1, "br1"));
	fixture_running_domain(&c->f, 2, 1, "hostA", NIC(2, "br0"));
	cut_uplink(c, "hostB", "br0");
	p = planner_new(&c->f.m);
	assert_null(sched_host_rejection_reason(planner_get_scheduler(p), 0, 1));
	assert_string_equal(sched_host_rejection_reason(planner_get_scheduler(p), 1, 1), "place");
	planner_free(p);
}

/* ahead_ms: of each host's clock, compared with the leader's. */
static void report_clocks(struct cluster *c, const int64_t *ahead_ms, size_t n, unsigned seconds)
{
	Gantry__HostSoft soft[3];
	const Gantry__HostSoft *hosts[] = {&soft[0], &soft[1], &soft[2]};

	for (size_t i = 0; i < n; i++) {
		gantry__host_soft__init(&soft[i]);
		soft[i].node_id = (uint32_t)i + 1;
		soft[i].heard_ms = UINT64_C(1700000000000);
		soft[i].clock_ms = soft[i].heard_ms + (uint64_t)ahead_ms[i];
	}
	step(c, (struct manager_event){.type = MANAGER_EVENT_LOADS, .u.loads = {hosts, n}});
	pass_seconds(c, seconds);
}

static const char *clock_condition(struct cluster *c, const char *host)
{
	const Gantry__Host *h = model_host(&c->f.m, host);
	const Gantry__Condition *found = condition_find(h->conditions, h->n_conditions, CONDITION(HOST_CLOCK_DIFFERS));

	return found ? found->message : "";
}

static void test_majority_decides_which_clock_is_wrong(void **state)
{
	struct cluster *c = *state;

	/* One late report is no wrong clock. */
	report_clocks(c, (int64_t[]){0, -15000, 0}, 3, 10);
	report_clocks(c, (int64_t[]){0, 2000, 4000}, 3, 20);
	for (size_t i = 0; i < c->f.m.state->n_events; i++)
		assert_string_not_equal(c->f.m.state->events[i]->kind, "clock-differs");
	report_clocks(c, (int64_t[]){0, 7200000, 7200000}, 3, 20);
	assert_string_equal(clock_condition(c, "hostA"), "its clock is 2 h 0 min behind those of the other hosts");
	assert_string_equal(clock_condition(c, "hostB"), "");
	report_clocks(c, (int64_t[]){0, 0, 0}, 3, 1);
	assert_string_equal(clock_condition(c, "hostA"), "");
	report_clocks(c, (int64_t[]){0, 7200000}, 2, 20);
	assert_non_null(strstr(clock_condition(c, "hostA"), "no majority"));
	assert_non_null(strstr(clock_condition(c, "hostB"), "no majority"));
}

static void test_condition_of_another_kind_of_object_is_refused(void **state)
{
	struct cluster *c = *state;

	fixture_refused(&c->f, STATUS(BAD_DATA), "no condition of a host",
			"{'host_condition': {'host': 'hostA', 'condition': {'type': 'backup_stale', 'message': 'x'}}}");
	fixture_refused(&c->f, STATUS(BAD_DATA), "no condition of a host", "{'host_condition': {'host': 'hostA'}}");
}

static void test_pressure_limits_have_hysteresis(void **state)
{
	assert_false(host_pressure_lacks_space(1000 * GIB, 9 * GIB / 2, false));
	assert_true(host_pressure_lacks_space(1000 * GIB, 9 * GIB / 2, true));
	assert_false(host_pressure_lacks_space(1000 * GIB, 5 * GIB, true));
	assert_true(host_pressure_lacks_space(20 * GIB, GIB, false));
	assert_false(host_pressure_lacks_space(20 * GIB, 3 * GIB, true));
	assert_false(host_pressure_lacks_inodes(0, 0, true));
	assert_true(host_pressure_lacks_inodes(100000, 1500, true) && !host_pressure_lacks_inodes(100000, 1500, false));
	assert_true(host_pressure_lacks_memory(150 << 20, true) && !host_pressure_lacks_memory(150 << 20, false));
	assert_true(host_pressure_is_thrashing(0.07, true) && !host_pressure_is_thrashing(0.07, false));
}

static void test_unavailable_next_host_does_not_block_ha_start(void **state)
{
	struct cluster *c = *state;
	const Gantry__Domain *d;

	fixture_running_domain(&c->f, 1, 1, "hostB", "");
	d = model_domain(&c->f.m, "vm1");
	fixture_ok(&c->f, "{'host_mode': {'host': 'hostB', 'mode': 'cordoned'}}");
	fixture_ok(&c->f, "{'domain_goal': {'domain': 'vm1', 'how': 'shutdown', 'host_stops': true}}");
	fixture_okf(&c->f, "{'domain_report': {'uuid': '%s', 'host': 'hostB', 'generation': 1}}", d->spec->uuid);
	fixture_ok(&c->f, "{'domain_next_host': {'domain': 'vm1', 'host': 'hostC'}}");
	fixture_ok(&c->f, "{'host_info': {'host': {'name': 'hostC', 'agent_connected': false}}}");
	pass_seconds(c, 590);
	assert_string_equal(d->next_host, "hostC");
	pass_seconds(c, 20);
	assert_string_equal(d->host, "hostA");
}

static void test_group_restarts_elsewhere_when_its_host_loses_the_pool(void **state)
{
	struct cluster *c = *state;
	Gantry__Host *h = model_host(&c->f.m, "hostA");

	fixture_ok(&c->f, "{'pool_create': {'pool': {'name': 'vms', 'type': 'nfs', 'target': 'nfs://10.0.0.9/vms'}}}");
	for (int i = 1; i <= 2; i++) {
		fixture_okf(&c->f,
			    "{'volume_create': {'volume': {'pool': 'vms', 'name': 'v%d', 'size_bytes': 1048576, "
			    "'host': 'hostA'}}}",
			    i);
		fixture_okf(
			&c->f,
			"{'volume_report': {'pool': 'vms', 'name': 'v%d', 'host': 'hostA', 'task_id': %d, 'ok': true}}",
			i, i);
	}
	fixture_running_domain(&c->f, 1, 1, "hostA", ", 'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': 'v1'}]");
	fixture_running_domain(&c->f, 2, 1, "hostA", ", 'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': 'v2'}]");
	fixture_ok(&c->f, "{'rule_create': {'rule': {'name': 'pair', 'kind': 'together', 'who': ['vm1', 'vm2']}}}");
	pb_string_append(&h->lost_pools, &h->n_lost_pools, "vms");
	model__index_layout_changed(&c->f.m);
	pass_seconds(c, 365);
	for (size_t i = 0; i < 2; i++) {
		const Gantry__Domain *d = c->f.m.state->domains[i];

		assert_int_equal(d->state, DOM(STOPPING));
		fixture_okf(&c->f,
			    "{'domain_report': {'uuid': '%s', 'host': 'hostA', 'generation': 1, 'state': 'stopped'}}",
			    d->spec->uuid);
		pass_seconds(c, 2);
	}
	assert_string_equal(model_domain(&c->f.m, "vm1")->host, "hostB");
	assert_string_equal(model_domain(&c->f.m, "vm2")->host, "hostB");
}

static void test_lost_pool_evicts_only_after_a_takeover_would_have_ended(void **state)
{
	struct cluster *c = *state;
	Gantry__Host *h = model_host(&c->f.m, "hostA");

	fixture_ok(&c->f, "{'pool_create': {'pool': {'name': 'vms', 'type': 'nfs', 'target': 'nfs://10.0.0.9/vms'}}}");
	fixture_ok(&c->f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'v1', 'size_bytes': 1048576, "
			  "'host': 'hostA'}}}");
	fixture_ok(&c->f,
		   "{'volume_report': {'pool': 'vms', 'name': 'v1', 'host': 'hostA', 'task_id': 1, 'ok': true}}");
	fixture_running_domain(&c->f, 1, 1, "hostA", ", 'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': 'v1'}]");
	pb_string_append(&h->lost_pools, &h->n_lost_pools, "vms");
	model__index_layout_changed(&c->f.m);
	pass_seconds(c, 180 + 60 + 64 + 10);
	assert_int_equal(model_domain(&c->f.m, "vm1")->state, DOM(RUNNING));
	assert_int_equal(fixture_set(&c->f, "pool-timeout", "never"), 0);
	pass_seconds(c, 1000);
	assert_int_equal(fixture_set(&c->f, "pool-timeout", "20s"), 0);
	pass_seconds(c, 19);
	assert_int_equal(model_domain(&c->f.m, "vm1")->state, DOM(RUNNING));
	pass_seconds(c, 3);
	assert_int_equal(model_domain(&c->f.m, "vm1")->state, DOM(STOPPING));
}

static void set_silent(struct cluster *c, const char *host, const char *networks)
{
	fixture_okf(
		&c->f,
		"{'host_info': {'host': {'name': '%s', 'memory_bytes': 8589934592, 'cpus': 4, 'agent_connected': true, "
		"'bridges': ['br0', 'br1'], 'silent_networks': [%s]}}}",
		host, networks);
}

static bool is_cut_off(struct cluster *c, const char *host)
{
	const Gantry__Host *h = model_host(&c->f.m, host);

	return condition_find(h->conditions, h->n_conditions, CONDITION(HOST_NETWORK_CUT_OFF));
}

static void test_host_that_hears_no_other_gets_no_guests_and_keeps_its_own(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostA", NIC(1, "br0"));
	fixture_running_domain(&c->f, 2, 1, "hostB", NIC(2, "br0"));
	fixture_running_domain(&c->f, 3, 4, "hostC", "");
	set_silent(c, "hostB", "'br0'");
	pass_seconds(c, 10);
	assert_false(is_cut_off(c, "hostB")); /* no other host has the bridge */
	set_silent(c, "hostA", "");
	set_silent(c, "hostC", "'br1'");
	pass_seconds(c, 200);
	assert_true(is_cut_off(c, "hostB"));
	assert_false(is_cut_off(c, "hostC")); /* no domain uses the bridge */
	assert_string_equal(destination_of(c, "vm2"), "");
	fixture_refused(&c->f, STATUS(CONSTRAINT), "hears no other host in network br0", MIGRATE("vm1", "hostB", ""));
	fixture_ok(&c->f, "{'host_mode': {'host': 'hostA', 'mode': 'draining'}}");
	pass_seconds(c, 1);
	assert_string_equal(destination_of(c, "vm1"), "hostC");
	set_silent(c, "hostB", "");
	pass_seconds(c, 1);
	assert_false(is_cut_off(c, "hostB"));
}

static void test_queued_migration_is_checked_again(void **state)
{
	struct cluster *c = *state;

	assert_int_equal(fixture_set(&c->f, "migration-concurrent", "1"), 0);
	for (unsigned i = 1; i <= 4; i++)
		fixture_running_domain(&c->f, i, 1, "hostA", "");
	fixture_ok(&c->f, MIGRATE("vm1", "hostB", ""));
	fixture_ok(&c->f, MIGRATE("vm2", "hostC", ""));
	fixture_ok(&c->f, MIGRATE("vm3", "hostC", "'to_cordoned': true"));
	fixture_ok(&c->f, "{'by': {'user': 'root'}, 'migrate_start': {'domain': 'vm4', 'destination': 'hostB'}}");
	pass_seconds(c, 2);
	assert_string_equal(destination_of(c, "vm2"), "hostC");
	assert_string_equal(destination_of(c, "vm4"), "hostB");
	fixture_ok(&c->f, "{'host_mode': {'host': 'hostC', 'mode': 'cordoned'}}");
	fixture_ok(&c->f, "{'rule_create': {'rule': {'name': 'two', 'kind': 'apart', 'who': ['vm1', 'vm4']}}}");
	fixture_okf(&c->f, "{'task_stage': {'task_id': %llu, 'host': 'hostA', 'stage': 'pre_copy'}}",
		    (unsigned long long)model_domain(&c->f.m, "vm1")->task_id);
	step(c, (struct manager_event){.type = MANAGER_EVENT_MODEL});
	assert_string_equal(destination_of(c, "vm1"), "hostB");
	assert_string_equal(destination_of(c, "vm2"), "");
	assert_string_equal(destination_of(c, "vm3"), "hostC");
	assert_string_equal(destination_of(c, "vm4"), "");
}

static void test_preemption_spares_domain_with_other_page_size(void **state)
{
	struct cluster *c = *state;
	struct fixture *f = &c->f;

	fixture_ok(f, "{'host_info': {'host': {'name': 'hostA', 'memory_bytes': 8589934592, 'huge_2m_bytes': "
		      "4294967296, 'cpus': 4, 'accel': 'tcg', 'qemu_version': '10.0', 'agent_connected': true}}}");
	fixture_running_domain(f, 1, 4, "hostA", ", 'huge_pages': '2m'");
	fixture_running_domain(f, 2, 6, "hostA", "");
	fixture_running_domain(f, 3, 6, "hostB", "");
	fixture_running_domain(f, 4, 6, "hostC", "");
	fixture_ok(f, "{'ha_set': {'domain': 'vm1', 'policy': {'priority': 5, 'preemptible': true}}}");
	fixture_ok(f, "{'ha_set': {'domain': 'vm2', 'policy': {'priority': 10, 'preemptible': true}}}");
	fixture_ok(f, "{'host_mode': {'host': 'hostC', 'mode': 'cordoned'}}");
	fixture_okf(f,
		    "{'domain_report': {'uuid': '%s', 'host': 'hostC', 'generation': 1, 'state': 'stopped', "
		    "'host_fault': true}}",
		    model_domain(&f->m, "vm4")->spec->uuid);
	pass_seconds(c, 2);
	assert_int_equal(model_domain(&f->m, "vm2")->state, DOM(STOPPING));
	assert_int_equal(model_domain(&f->m, "vm1")->state, DOM(RUNNING));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(test_host_without_a_bridge_of_others_is_not_degraded),
		TEST(test_migration_to_degraded_host_needs_force),
		TEST(test_fault_of_all_hosts_blocks_no_drain_and_moves_nothing),
		TEST(test_dead_uplink_evacuates_only_its_domains),
		TEST(test_evacuation_obeys_its_setting_and_disarmed_ha),
		TEST(test_domain_that_cannot_be_evacuated_keeps_running_and_is_reported),
		TEST(test_group_is_not_evacuated_while_the_writes_of_a_member_hang),
		TEST(test_drain_waits_for_busy_member_of_group),
		TEST(test_degraded_host_is_last_choice_for_start),
		TEST(test_host_is_evacuated_before_its_certificate_expires),
		TEST(test_no_migration_is_tried_with_expired_certificate),
		TEST(test_balancing_distinguishes_domains_by_their_networks),
		TEST(test_majority_decides_which_clock_is_wrong),
		TEST(test_condition_of_another_kind_of_object_is_refused),
		cmocka_unit_test(test_pressure_limits_have_hysteresis),
		TEST(test_unavailable_next_host_does_not_block_ha_start),
		TEST(test_group_restarts_elsewhere_when_its_host_loses_the_pool),
		TEST(test_lost_pool_evicts_only_after_a_takeover_would_have_ended),
		TEST(test_host_that_hears_no_other_gets_no_guests_and_keeps_its_own),
		TEST(test_queued_migration_is_checked_again),
		TEST(test_preemption_spares_domain_with_other_page_size),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
