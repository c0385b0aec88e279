/* The model, the manager and the planner with LIMIT_HOSTS hosts. tools/bench scale measures the same. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "clusterd/core/manager/explain.h"
#include "clusterd/core/manager/whatif.h"
#include "lib/base/limits.h"
#include "tests/unit/large_cluster.h"

#define DOMAINS (2 * LIMIT_HOSTS)
#define MANY 9000 /* with the longest names, more than an answer lists */
#define DOM(x) GANTRY__DOMAIN_STATE__DOMAIN_STATE_##x

static Gantry__CtlPlanned *query_plan(struct large *l, Gantry__PlanQuery query, const char *name)
{
	Gantry__CtlPlanRequest request = GANTRY__CTL_PLAN_REQUEST__INIT;
	Gantry__CtlPlanned *planned = NULL;

	request.query = query;
	request.name = (char *)name;
	assert_int_equal(explain_placement_query(&l->f.m, &(struct explain_by){0}, &request, &planned, NULL), 0);
	assert_true(gantry__ctl_planned__get_packed_size(planned) < LIMIT_FRAME_BYTES);
	return planned;
}

static void test_domains_of_a_dead_host_restart_where_their_rules_allow(void **state)
{
	struct large l;
	const Gantry__Domain *bound, *apart;

	large_start(&l, LIMIT_HOSTS, DOMAINS);
	bound = model_domain(&l.f.m, "vm00900");
	apart = model_domain(&l.f.m, "vm01900");
	fixture_ok(&l.f, "{'rule_create': {'rule': {'name': 'licence', 'kind': 'hosts', 'who': ['vm00900'], "
			 "'hosts': ['host900', 'host777']}}}");
	/* The empty host999 would be the best, but host997 is in its rack. */
	fixture_ok(&l.f, "{'rule_create': {'rule': {'name': 'racks', 'kind': 'apart', 'across': 'rack', "
			 "'who': ['vm01900', 'vm00997', 'vm00000']}}}");
	large_fail(&l, 900);
	assert_int_equal(bound->state, DOM(STARTING));
	assert_string_equal(bound->host, "host777");
	assert_string_equal(apart->host, "host4");
	assert_true(manager_cache_is_valid(l.mgr, &l.f.m));
	large_end(&l);
}

static void test_large_cluster_placement_plan_lists_all_hosts_but_truncates_reason(void **state)
{
	Gantry__CtlPlanned *planned;
	struct large l;

	large_start(&l, LIMIT_HOSTS, DOMAINS);
	fixture_ok(&l.f, "{'rule_create': {'rule': {'name': 'licence', 'kind': 'hosts', 'who': ['vm00900'], "
			 "'hosts': ['host900']}}}");
	planned = query_plan(&l, GANTRY__PLAN_QUERY__PLAN_QUERY_START, "vm00500");
	assert_int_equal(planned->n_verdicts, LIMIT_HOSTS);
	assert_string_equal(planned->host, "host999");
	gantry__ctl_planned__free_unpacked(planned, NULL);
	planned = query_plan(&l, GANTRY__PLAN_QUERY__PLAN_QUERY_DRAIN, "host900");
	assert_int_equal(planned->n_blocked, 1);
	assert_non_null(strstr(planned->blocked[0]->why, "; and 968 more hosts ('clusterctl plan start vm00900'"));
	assert_string_equal(planned->steps[0]->to, "host999");
	gantry__ctl_planned__free_unpacked(planned, NULL);
	large_end(&l);
}

static void test_ha_reserve_covers_last_hosts_of_large_cluster(void **state)
{
	struct sched_gap gap;
	struct planner *p;
	struct large l;

	large_start(&l, LIMIT_HOSTS, DOMAINS);
	assert_int_equal(fixture_set(&l.f, "reserve-hosts", "1"), 0);
	fixture_ok(&l.f, "{'rule_create': {'rule': {'name': 'licence', 'kind': 'hosts', 'who': ['vm00900'], "
			 "'hosts': ['host900', 'host901']}}}");
	p = planner_new(&l.f.m);
	assert_int_equal(sched_check_failover_reserve(planner_get_scheduler(p), NULL, 0), 0);
	planner_free(p);
	fixture_ok(&l.f, "{'host_info': {'host': {'name': 'host901', 'memory_bytes': 8589934592, 'cpus': 64, "
			 "'accel': 'kvm', 'qemu_version': '7.2', 'agent_connected': true}}}");
	p = planner_new(&l.f.m);
	assert_int_equal(sched_check_failover_reserve(planner_get_scheduler(p), &gap, 1), 1);
	assert_int_equal(gap.domain, 900);
	assert_int_equal(gap.lost.hosts[0], 900);
	planner_free(p);
	large_end(&l);
}

static void test_ha_reserve_check_for_three_host_failures_is_fast_in_large_cluster(void **state)
{
	struct planner *p;
	struct large l;

	/* Packing the domains of 166 million sets of hosts would outlast the time limit of the test. */
	large_start(&l, LIMIT_HOSTS, DOMAINS);
	assert_int_equal(fixture_set(&l.f, "reserve-hosts", "3"), 0);
	fixture_ok(&l.f, "{'rule_create': {'rule': {'name': 'racks', 'kind': 'apart', 'across': 'rack', "
			 "'who': ['vm01900', 'vm00997', 'vm00000']}}}");
	fixture_ok(&l.f,
		   "{'rule_create': {'rule': {'name': 'pair', 'kind': 'together', 'who': ['vm00500', 'vm01500']}}}");
	fixture_ok(&l.f, "{'rule_create': {'rule': {'name': 'licence', 'kind': 'hosts', 'who': ['vm00600'], "
			 "'hosts': ['host600']}}}");
	p = planner_new(&l.f.m);
	assert_int_equal(sched_check_failover_reserve(planner_get_scheduler(p), NULL, 0), 0);
	planner_free(p);
	large_end(&l);
}

/* ---- many waiting domains */

/* Two thirds of the domains lose their host, and wait. Then the empty host is uncordoned. */
static void add_capacity_for_waiting(struct large *l, size_t domains)
{
	large_start(l, 3, domains);
	fixture_ok(&l->f, "{'host_mode': {'host': 'host0', 'mode': 'cordoned'}}");
	fixture_ok(&l->f, "{'host_mode': {'host': 'host2', 'mode': 'cordoned'}}");
	large_fail(l, LARGE_FULL_HOST);
	assert_int_equal(model_domain(&l->f.m, "vm00001")->state, DOM(WAITING));
	large_step(l, (struct manager_event){.type = MANAGER_EVENT_TICK});
	large_settle(l);
	fixture_ok(&l->f, "{'host_mode': {'host': 'host2', 'mode': 'active'}}");
	large_step(l, (struct manager_event){.type = MANAGER_EVENT_MODEL});
}

static void test_few_pending_domains_are_placed_as_soon_as_capacity_frees(void **state)
{
	struct large l;

	add_capacity_for_waiting(&l, 30);
	assert_int_equal(l.n_proposed, 20);
	assert_int_equal(manager_next_deadline_ms(l.mgr), UINT64_MAX);
	large_end(&l);
}

static void test_placement_of_many_pending_domains_is_deferred(void **state)
{
	struct large l;

	add_capacity_for_waiting(&l, 90);
	assert_int_equal(l.n_proposed, 0);
	assert_int_equal(manager_next_deadline_ms(l.mgr), l.now_ms + 60);
	l.now_ms = manager_next_deadline_ms(l.mgr);
	large_step(&l, (struct manager_event){.type = MANAGER_EVENT_MODEL});
	assert_int_equal(l.n_proposed, 60);
	assert_int_equal(manager_next_deadline_ms(l.mgr), UINT64_MAX);
	large_end(&l);
}

/* ---- hosts without a vote */

/* Only the first hosts vote. */
static void start_with_voters(struct large *l, size_t hosts, size_t domains, uint32_t voters)
{
	large_start(l, hosts, domains);
	for (uint32_t id = 2; id <= voters; id++)
		pb_u32_append(&l->f.m.state->voters, &l->f.m.state->n_voters, id);
}

/* Returns how many hosts a roll with reboots begins with, from this host on. */
static unsigned in_hand(struct large *l, size_t first, unsigned at_once)
{
	Gantry__CmdRollStart c = GANTRY__CMD_ROLL_START__INIT;
	char *hosts[LIMIT_HOSTS];
	struct buf why = {0};

	for (size_t i = first; i < l->f.m.state->n_hosts; i++)
		hosts[c.n_hosts++] = l->f.m.state->hosts[i]->name;
	c.hosts = hosts;
	c.at_once = at_once;
	c.reboot = true;
	if (!manager_precheck_rolling_maint(&l->f.m, &c, &why))
		fail_msg("%s", buf_str(&why));
	return c.in_hand;
}

static void test_rolling_reboot_limits_concurrency_only_for_voters(void **state)
{
	struct large l;

	start_with_voters(&l, 200, 400, 9);
	assert_int_equal(in_hand(&l, 0, 100), 4);
	assert_int_equal(in_hand(&l, 4, 100), 4);
	assert_int_equal(in_hand(&l, 5, 100), 100);
	/* The domains of all but four hosts do not fit on those. */
	assert_int_equal(in_hand(&l, 5, 195), 97);
	fixture_ok(&l.f, "{'roll_start': {'at_once': 100, 'in_hand': 4, 'reboot': true}}");
	large_end(&l);
}

static void test_rolling_reboot_pauses_only_at_host_needed_for_quorum(void **state)
{
	struct large l;

	start_with_voters(&l, 8, 1, 1);
	fixture_ok(&l.f, "{'roll_start': {'hosts': ['host5', 'host0'], 'at_once': 2, 'in_hand': 2, 'reboot': true}}");
	large_members(&l, SIZE_MAX);
	assert_true(l.n_proposed > 0);
	for (Gantry__Command *c; l.n_proposed; gantry__command__free_unpacked(c, NULL)) {
		c = l.proposed[0];
		pb_array_remove(&l.proposed, &l.n_proposed, 0);
		if (c->body_case == GANTRY__COMMAND__BODY_ROLL_CONTROL)
			fixture_apply(&l.f, c);
	}
	assert_string_equal(l.f.m.state->roll->why_paused, "host0 cannot be rebooted: without it there is no quorum");
	large_end(&l);
}

static void test_maintenance_precheck_truncates_list_of_unmovable_domains(void **state)
{
	Gantry__CmdRollStart c = GANTRY__CMD_ROLL_START__INIT;
	struct buf why = {0};
	struct large l;

	large_start(&l, LIMIT_HOSTS, DOMAINS);
	assert_true(manager_precheck_rolling_maint(&l.f.m, &c, &why));
	for (size_t i = 500; i < 600; i++)
		l.f.m.state->domains[i]->spec->nomigrate = true;
	assert_false(manager_precheck_rolling_maint(&l.f.m, &c, &why));
	assert_non_null(strstr(buf_str(&why), "vm00531 cannot leave host531"));
	assert_non_null(strstr(buf_str(&why), "\nthe hosts from host532 on were not checked"));
	buf_free(&why);
	large_end(&l);
}

static void give_loads(struct large *l)
{
	l->now_ms += 3600000;
	large_step(l, (struct manager_event){.type = MANAGER_EVENT_LOADS});
	large_settle(l);
}

static void test_power_saving_turns_off_workers_when_all_voters_are_needed(void **state)
{
	Gantry__Host *const *hosts;
	struct large l;

	/* host1 votes and is empty like host2 and host3, and host0 has the only domain. */
	start_with_voters(&l, 4, 1, 2);
	hosts = l.f.m.state->hosts;
	hosts[2]->worker = hosts[3]->worker = true;
	assert_int_equal(fixture_set(&l.f, "reserve-hosts", "0"), 0);
	assert_int_equal(fixture_set(&l.f, "balance", "pack"), 0);
	assert_int_equal(fixture_set(&l.f, "balance-power", "on"), 0);
	for (size_t i = 3; i > 1; i--) {
		give_loads(&l);
		assert_int_equal(hosts[i]->mode, GANTRY__HOST_MODE__HOST_MODE_ASLEEP);
		assert_string_equal(l.fenced, hosts[i]->name);
		large_fail(&l, i);
		assert_int_equal(hosts[i]->state, GANTRY__HOST_STATE__HOST_STATE_DEAD);
	}
	give_loads(&l);
	assert_int_equal(hosts[1]->mode, GANTRY__HOST_MODE__HOST_MODE_ACTIVE);
	assert_false(hosts[2]->waking || hosts[3]->waking);
	large_end(&l);
}

static void test_what_if_keeps_quorum_when_only_workers_fail(void **state)
{
	Gantry__CtlPlan *plan = NULL;
	char *failed[97];
	struct large l;

	start_with_voters(&l, 100, 100, 3);
	for (size_t i = 0; i < 97; i++)
		failed[i] = l.f.m.state->hosts[i + 3]->name;
	assert_int_equal(whatif_fail_hosts(&l.f.m, failed, 97, &plan, NULL), 0);
	assert_true(plan->quorate);
	assert_string_equal(plan->quorum_text, "3 of 3 voters are left");
	assert_int_equal(plan->n_moves, 96);
	for (size_t i = 0; i < plan->n_moves; i++)
		assert_true(*plan->moves[i]->to);
	gantry__ctl_plan__free_unpacked(plan, NULL);
	large_end(&l);
}

static void test_what_if_half_of_six_voters_have_no_quorum(void **state)
{
	Gantry__CtlPlan *plan = NULL;
	char *failed[3];
	struct large l;

	start_with_voters(&l, 6, 6, 6);
	for (size_t i = 0; i < 3; i++)
		failed[i] = l.f.m.state->hosts[i + 3]->name;
	assert_int_equal(whatif_fail_hosts(&l.f.m, failed, 3, &plan, NULL), 0);
	assert_string_equal(plan->quorum_text,
			    "3 of 6 voters are left: no quorum, nothing is started until more are back");
	gantry__ctl_plan__free_unpacked(plan, NULL);
	large_end(&l);
}

/* ---- limits */

static void test_oversized_what_if_reply_counts_omitted_domains(void **state)
{
	char *leader = "host0", name[LIMIT_NAME_CHARS + 1];
	Gantry__CtlPlan *plan = NULL;
	struct large l;

	/* The only voter has no domain but the first; without it all of them end. */
	large_start(&l, 100, MANY);
	for (size_t i = 1; i < MANY; i++) {
		Gantry__Domain *d = l.f.m.state->domains[i];

		snprintf(name, sizeof(name), "vm%0*zu", LIMIT_NAME_CHARS - 2, i);
		pb_set_string(&d->spec->name, name);
		pb_set_string(&d->host, i % 100 ? d->host : "host99");
		d->policy->isolation = GANTRY__ISOLATION__ISOLATION_STOP;
	}
	assert_int_equal(whatif_fail_hosts(&l.f.m, &leader, 1, &plan, NULL), 0);
	assert_true(gantry__ctl_plan__get_packed_size(plan) < LIMIT_FRAME_BYTES && plan->n_moves < MANY);
	assert_int_equal(plan->n_moves + strtoul(plan->notes[plan->n_notes - 1], NULL, 10), MANY);
	gantry__ctl_plan__free_unpacked(plan, NULL);
	large_end(&l);
}

static void test_mass_host_failure_is_fenced_in_batches(void **state)
{
	uint32_t ids[200];
	struct large l;

	large_start(&l, 300, 1);
	for (uint32_t i = 0; i < 200; i++)
		ids[i] = i + 1;
	large_step(&l, (struct manager_event){.type = MANAGER_EVENT_MEMBERS,
					      .u.members = {.members = ids, .n_members = 200}});
	large_settle(&l);
	assert_int_equal(l.n_fenced, 64);
	large_step(&l, (struct manager_event){.type = MANAGER_EVENT_FENCED,
					      .u.fenced = {.host = l.fenced, .text = "it is off"}});
	large_settle(&l);
	assert_int_equal(l.n_fenced, 65);
	large_end(&l);
}

static void join_worker(struct large *l, unsigned node_id)
{
	fixture_okf(&l->f,
		    "{'host_admit': {'host': {'node_id': %u, 'name': 'w', 'address': '10.80.0.2', 'worker': true}}}",
		    node_id);
	fixture_ok(&l->f, "{'fence_set': {'host': 'w', 'devices': [{'agent': 'fence_ipmilan'}]}}");
	large_members(l, SIZE_MAX);
	large_settle(l);
}

static void test_replaced_host_needs_its_own_fence_confirmation(void **state)
{
	struct large l;

	large_start(&l, 3, 1);
	join_worker(&l, 100);
	large_fail(&l, 3);
	fixture_ok(&l.f, "{'host_remove': {'name': 'w', 'node_id': 100}}");
	join_worker(&l, 101);
	large_members(&l, 3);
	large_settle(&l);
	assert_int_equal(model_host(&l.f.m, "w")->state, GANTRY__HOST_STATE__HOST_STATE_LOST);
	assert_int_equal(l.n_fenced, 2);
	large_end(&l);
}

static void test_host_deleted_during_fencing_does_not_block_that_of_its_replacement(void **state)
{
	struct large l;

	large_start(&l, 3, 1);
	join_worker(&l, 100);
	large_members(&l, 3);
	large_settle(&l);
	fixture_ok(&l.f, "{'host_state': {'name': 'w', 'state': 'fencing', 'incarnation': 1}}");
	fixture_ok(&l.f, "{'host_state': {'name': 'w', 'state': 'dead', 'incarnation': 1, 'confirmation': 'by hand'}}");
	fixture_ok(&l.f, "{'host_remove': {'name': 'w', 'node_id': 100}}");
	large_step(&l, (struct manager_event){.type = MANAGER_EVENT_FENCED, .u.fenced = {.host = "w", .text = "off"}});
	join_worker(&l, 101);
	large_members(&l, 3);
	large_settle(&l);
	assert_int_equal(l.n_fenced, 2);
	large_end(&l);
}

static void test_member_holding_san_locks_cannot_be_demoted(void **state)
{
	struct large l;

	start_with_voters(&l, 3, 1, 3);
	fixture_ok(&l.f, "{'host_role': {'name': 'host1', 'worker': true}}");
	fixture_ok(&l.f, "{'pool_create': {'pool': {'name': 'san', 'type': 'lvm_shared', 'target': '/dev/san'}}}");
	fixture_refused(&l.f, GANTRY__STATUS__STATUS_CONSTRAINT, "the locks of pool 'san'",
			"{'host_role': {'name': 'host2', 'worker': true}}");
	large_end(&l);
}

static void test_join_as_member_is_rejected_at_member_limit(void **state)
{
	struct large l;

	large_start(&l, LIMIT_MEMBERS - 1, 1);
	fixture_ok(&l.f, "{'host_admit': {'host': {'node_id': 100, 'name': 'last', 'address': '10.80.0.1'}}}");
	fixture_refused(&l.f, GANTRY__STATUS__STATUS_CONSTRAINT,
			"has 32 members already, which is the limit: join with --worker",
			"{'host_admit': {'host': {'node_id': 101, 'name': 'more', 'address': '10.80.0.2'}}}");
	fixture_ok(
		&l.f,
		"{'host_admit': {'host': {'node_id': 101, 'name': 'more', 'address': '10.80.0.2', 'worker': true}}}");
	fixture_refused(&l.f, GANTRY__STATUS__STATUS_CONSTRAINT, "demote one first", "{'host_role': {'name': 'more'}}");
	large_end(&l);
	large_start(&l, LIMIT_HOSTS, 1);
	fixture_refused(
		&l.f, GANTRY__STATUS__STATUS_CONSTRAINT, "has 1000 hosts already",
		"{'host_admit': {'host': {'node_id': 2000, 'name': 'more', 'address': '10.80.0.2', 'worker': true}}}");
	large_end(&l);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_domains_of_a_dead_host_restart_where_their_rules_allow),
		cmocka_unit_test(test_large_cluster_placement_plan_lists_all_hosts_but_truncates_reason),
		cmocka_unit_test(test_ha_reserve_covers_last_hosts_of_large_cluster),
		cmocka_unit_test(test_ha_reserve_check_for_three_host_failures_is_fast_in_large_cluster),
		cmocka_unit_test(test_few_pending_domains_are_placed_as_soon_as_capacity_frees),
		cmocka_unit_test(test_placement_of_many_pending_domains_is_deferred),
		cmocka_unit_test(test_rolling_reboot_limits_concurrency_only_for_voters),
		cmocka_unit_test(test_rolling_reboot_pauses_only_at_host_needed_for_quorum),
		cmocka_unit_test(test_maintenance_precheck_truncates_list_of_unmovable_domains),
		cmocka_unit_test(test_power_saving_turns_off_workers_when_all_voters_are_needed),
		cmocka_unit_test(test_what_if_keeps_quorum_when_only_workers_fail),
		cmocka_unit_test(test_what_if_half_of_six_voters_have_no_quorum),
		cmocka_unit_test(test_oversized_what_if_reply_counts_omitted_domains),
		cmocka_unit_test(test_mass_host_failure_is_fenced_in_batches),
		cmocka_unit_test(test_replaced_host_needs_its_own_fence_confirmation),
		cmocka_unit_test(test_host_deleted_during_fencing_does_not_block_that_of_its_replacement),
		cmocka_unit_test(test_member_holding_san_locks_cannot_be_demoted),
		cmocka_unit_test(test_join_as_member_is_rejected_at_member_limit),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
