/* Drains, rolling maintenance and restarts, while administrators, guests and other hosts do something else. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "clusterd/core/manager/explain.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/sched/sched.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/settings.h"
#include "tests/unit/leader_fixture.h"

#define STEP(x) GANTRY__ROLL_STEP__ROLL_STEP_##x
#define SET_MODE(host, mode, more) "{'host_mode': {'host': '" host "', 'mode': '" mode "'" more "}}"
#define UNTIL_BOOT ", 'until_boot': true"
#define MAY_STOP ", 'drain': {'may_stop': true}"
#define NOMIGRATE ", 'nomigrate': true"
#define REBOOT_B "{'roll_start': {'hosts': ['hostB'], 'reboot': true}}"
#define RESUME "{'roll_control': {'verb': 'resume'}}"
#define SHUT_DOWN_VM1 "{'domain_goal': {'domain': 'vm1', 'goal': 'stopped', 'how': 'shutdown'}}"
#define FORCE_VM1_TO_B "{'migrate_start': {'domain': 'vm1', 'destination': 'hostB', 'options': {'to_cordoned': true}}}"

static int setup_voters(void **state)
{
	setup(state);
	Gantry__ClusterModel *s = ((struct cluster *)*state)->f.m.state;

	free(s->voters);
	s->voters = mem_dup((uint32_t[]){1, 2, 3}, 3 * sizeof(uint32_t));
	s->n_voters = 3;
	for (size_t i = 0; i < s->n_hosts; i++)
		pb_set_string(&s->hosts[i]->boot, "first");
	return 0;
}

static Gantry__Host *host(struct cluster *c, const char *name)
{
	return model_host(&c->f.m, name);
}

static Gantry__Domain *domain(struct cluster *c, const char *name)
{
	return model_domain(&c->f.m, name);
}

static const Gantry__Roll *roll(struct cluster *c)
{
	return c->f.m.state->roll;
}

static Gantry__TaskKind task_kind(struct cluster *c, const char *name)
{
	const Gantry__Task *task = model_domain_task(&c->f.m, domain(c, name));

	return task ? task->kind : 0;
}

static void lose_host_c(struct cluster *c)
{
	static const uint32_t rest[] = {1, 2};

	step(c, (struct manager_event){.type = MANAGER_EVENT_MEMBERS,
				       .u.members = {.members = rest, .n_members = 2, .synced = rest, .n_synced = 2}});
	pass_seconds(c, 2);
}

static void report_domain(struct cluster *c, const char *name, const char *state)
{
	const Gantry__Domain *d = domain(c, name);

	fixture_okf(&c->f, "{'domain_report': {'uuid': '%s', 'host': '%s', 'generation': %llu, 'state': '%s'}}",
		    d->spec->uuid, d->host, (unsigned long long)d->generation, state);
}

static void finish_migration(struct cluster *c, const char *name)
{
	const Gantry__Task *task = model_domain_migration(&c->f.m, domain(c, name));
	unsigned long long id = task->id;

	fixture_okf(&c->f, "{'migrate_commit': {'task_id': %llu, 'generation': %llu}}", id,
		    (unsigned long long)task->generation);
	fixture_okf(&c->f, "{'task_done': {'task_id': %llu}}", id);
}

static void finish_save(struct cluster *c, const char *name)
{
	fixture_okf(&c->f, "{'image_report': {'task_id': %llu, 'host': '%s', 'ok': true, 'size_bytes': 1}}",
		    (unsigned long long)domain(c, name)->task_id, domain(c, name)->host);
	report_domain(c, name, "stopped");
}

static void finish_scripts(struct cluster *c, const char *name)
{
	fixture_okf(&c->f, "{'roll_report': {'host': '%s', 'step_index': %llu, 'ok': true}}", name,
		    (unsigned long long)roll(c)->step_index);
}

static bool has_reboot_goal(struct cluster *c, const char *name)
{
	Gantry__MaintenanceGoal *goal = model__build_host_maintenance_goal(&c->f.m, name);
	bool reboots = goal && *goal->reboot;

	free(goal);
	return reboots;
}

static void assert_no_reboot_and_pause(struct cluster *c, const char *reason)
{
	for (unsigned i = 0; i < 5; i++) {
		assert_false(has_reboot_goal(c, "hostB"));
		pass_seconds(c, 1);
	}
	assert_true(roll(c)->paused);
	assert_non_null(strstr(roll(c)->why_paused, reason));
}

static void test_resume_does_not_reboot_host_that_quorum_needs(void **state)
{
	struct cluster *c = *state;

	fixture_ok(&c->f, REBOOT_B);
	pass_seconds(c, 3);
	fixture_ok(&c->f, SET_MODE("hostC", "draining", ""));
	lose_host_c(c);
	finish_scripts(c, "hostB");
	fixture_ok(&c->f, RESUME);
	assert_no_reboot_and_pause(c, "no quorum");
}

static void test_resume_does_not_repeat_reboot_of_host_that_quorum_needs(void **state)
{
	struct cluster *c = *state;

	fixture_ok(&c->f, REBOOT_B);
	pass_seconds(c, 3);
	finish_scripts(c, "hostB");
	pass_seconds(c, 1);
	assert_true(has_reboot_goal(c, "hostB"));
	fixture_ok(&c->f, "{'roll_control': {'verb': 'pause'}}");
	fixture_ok(&c->f, SET_MODE("hostC", "draining", ""));
	lose_host_c(c);
	fixture_ok(&c->f, RESUME);
	assert_no_reboot_and_pause(c, "no quorum");
}

static void test_roll_does_not_reboot_host_under_forced_domain(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostA", "");
	fixture_ok(&c->f, REBOOT_B);
	pass_seconds(c, 3);
	fixture_ok(&c->f, FORCE_VM1_TO_B);
	finish_migration(c, "vm1");
	finish_scripts(c, "hostB");
	assert_no_reboot_and_pause(c, "not empty");
	fixture_ok(&c->f, RESUME);
	pass_seconds(c, 1);
	finish_migration(c, "vm1");
	pass_seconds(c, 3);
	finish_scripts(c, "hostB");
	pass_seconds(c, 1);
	assert_true(has_reboot_goal(c, "hostB"));
	fixture_ok(&c->f, FORCE_VM1_TO_B);
	assert_no_reboot_and_pause(c, "not empty");
}

static void create_volume_on_host_b(struct cluster *c)
{
	fixture_ok(&c->f, "{'pool_create': {'pool': {'name': 'local', 'type': 'dir', 'target': '/srv'}}}");
	fixture_ok(&c->f, "{'volume_create': {'volume': {'pool': 'local', 'name': 'a', 'host': 'hostB', 'size_bytes': "
			  "1048576}}}");
}

static void test_roll_reboots_host_only_after_it_has_created_a_volume(void **state)
{
	struct cluster *c = *state;

	create_volume_on_host_b(c);
	const unsigned long long task = c->f.result->task_id;
	fixture_ok(&c->f, REBOOT_B);
	pass_seconds(c, 3);
	finish_scripts(c, "hostB");
	pass_seconds(c, 3);
	assert_false(has_reboot_goal(c, "hostB"));
	fixture_okf(&c->f,
		    "{'volume_report': {'pool': 'local', 'name': 'a', 'host': 'hostB', 'task_id': %llu, 'ok': true}}",
		    task);
	pass_seconds(c, 1);
	assert_true(has_reboot_goal(c, "hostB"));
}

static void test_drain_empties_host_in_maintenance_again(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostA", "");
	fixture_ok(&c->f, SET_MODE("hostB", "draining", ""));
	pass_seconds(c, 1);
	fixture_ok(&c->f, FORCE_VM1_TO_B);
	finish_migration(c, "vm1");
	fixture_ok(&c->f, SET_MODE("hostB", "draining", ""));
	pass_seconds(c, 1);
	assert_int_equal(task_kind(c, "vm1"), KIND(MIGRATE));
}

/* The roll arrives at hostC, whose mode was set while it worked on hostA. */
static void roll_up_to_host_c(struct cluster *c, const char *mode_command)
{
	fixture_ok(&c->f, "{'roll_start': {'hosts': ['hostA', 'hostC']}}");
	pass_seconds(c, 3);
	fixture_ok(&c->f, mode_command);
	finish_scripts(c, "hostA");
	pass_seconds(c, 10);
	assert_true(roll(c)->paused);
	assert_int_equal(roll(c)->at, 1);
}

static void test_roll_leaves_maintenance_of_administrator_alone(void **state)
{
	struct cluster *c = *state;

	roll_up_to_host_c(c, SET_MODE("hostC", "draining", ", 'reason': 'firmware'"));
	fixture_ok(&c->f, "{'roll_control': {'verb': 'abort'}}");
	assert_int_equal(host(c, "hostC")->mode, MODE(MAINTENANCE));
	assert_string_equal(host(c, "hostC")->mode_reason, "firmware");
}

static void test_roll_takes_cordoned_host_over_only_with_resume(void **state)
{
	struct cluster *c = *state;

	roll_up_to_host_c(c, SET_MODE("hostC", "cordoned", ""));
	assert_int_equal(host(c, "hostC")->mode, MODE(CORDONED));
	fixture_ok(&c->f, RESUME);
	pass_seconds(c, 3);
	finish_scripts(c, "hostC");
	pass_seconds(c, 5);
	assert_int_equal(roll(c)->step, STEP(DONE));
	assert_int_equal(host(c, "hostC")->mode, MODE(ACTIVE));
}

static void test_roll_keeps_cordon_of_host_that_it_drains(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostB", "");
	fixture_ok(&c->f, REBOOT_B);
	fixture_ok(&c->f, SET_MODE("hostB", "cordoned", ""));
	pass_seconds(c, 2);
	assert_true(roll(c)->paused);
	assert_int_equal(host(c, "hostB")->mode, MODE(CORDONED));
}

static void test_roll_does_not_return_host_that_was_cordoned_during_its_scripts(void **state)
{
	struct cluster *c = *state;

	fixture_ok(&c->f, "{'roll_start': {'hosts': ['hostB']}}");
	pass_seconds(c, 3);
	fixture_ok(&c->f, SET_MODE("hostB", "cordoned", ""));
	finish_scripts(c, "hostB");
	pass_seconds(c, 5);
	assert_true(roll(c)->paused);
	assert_int_equal(host(c, "hostB")->mode, MODE(MAINTENANCE));
}

static void test_pause_of_roll_does_not_end_drain_of_host_that_shuts_down(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostB", "");
	fixture_ok(&c->f, REBOOT_B);
	fixture_ok(&c->f, SET_MODE("hostB", "draining", UNTIL_BOOT));
	fixture_ok(&c->f, "{'roll_control': {'verb': 'pause'}}");
	assert_int_equal(host(c, "hostB")->mode, MODE(DRAINING));
	assert_true(host(c, "hostB")->mode_until_boot);
}

/* hostA is the only destination of vm1. */
static void drain_host_b(struct cluster *c)
{
	fixture_ok(&c->f, SET_MODE("hostC", "cordoned", ""));
	fixture_ok(&c->f, SET_MODE("hostB", "draining", MAY_STOP));
	pass_seconds(c, 20);
}

static void set_probing(struct cluster *c, const char *name, bool probing)
{
	host(c, name)->probing = probing;
	model__index_layout_changed(&c->f.m);
}

static void test_drain_waits_for_destination_that_probes_qemu(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostB", "");
	set_probing(c, "hostA", true);
	drain_host_b(c);
	assert_int_equal(task_kind(c, "vm1"), 0);
	set_probing(c, "hostA", false);
	pass_seconds(c, 1);
	assert_int_equal(task_kind(c, "vm1"), KIND(MIGRATE));
}

static void test_drain_waits_two_minutes_for_agent_of_destination(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostB", "");
	host(c, "hostA")->agent_connected = false;
	model__index_layout_changed(&c->f.m);
	drain_host_b(c);
	assert_int_equal(task_kind(c, "vm1"), 0);
	pass_seconds(c, 105);
	assert_int_equal(task_kind(c, "vm1"), KIND(SAVE));
}

static void test_drain_does_not_wait_for_domain_that_never_migrates(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostB", NOMIGRATE);
	set_probing(c, "hostA", true);
	drain_host_b(c);
	assert_int_equal(task_kind(c, "vm1"), KIND(SAVE));
}

/* vm1 runs on hostB, and only the sleeping hostD has capacity for it. */
static void fill_hosts_beside_sleeping_worker(struct cluster *c)
{
	fixture_running_domain(&c->f, 1, 6, "hostB", "");
	fixture_running_domain(&c->f, 2, 6, "hostA", "");
	fixture_running_domain(&c->f, 3, 6, "hostC", "");
	fixture_ok(&c->f,
		   "{'host_add': {'host': {'node_id': 4, 'name': 'hostD', 'address': '10.79.0.4', 'worker': true}}}");
	fixture_ok(&c->f, "{'host_state': {'name': 'hostD', 'state': 'online', 'incarnation': 1}}");
	fixture_ok(&c->f, "{'host_info': {'host': {'name': 'hostD', 'memory_bytes': 8589934592, 'cpus': 4, 'accel': "
			  "'tcg', 'qemu_version': '7.2', 'agent_connected': true}}}");
	assert_int_equal(fixture_set(&c->f, "balance", "pack"), 0);
	assert_int_equal(fixture_set(&c->f, "balance-power", "on"), 0);
	fixture_ok(&c->f, SET_MODE("hostD", "asleep", ""));
	fixture_ok(&c->f,
		   "{'host_state': {'name': 'hostD', 'state': 'dead', 'incarnation': 1, 'confirmation': 'off'}}");
	pass_seconds(c, 3);
	assert_false(host(c, "hostD")->waking);
}

static void test_drain_wakes_host_instead_of_saving_domain(void **state)
{
	struct cluster *c = *state;

	fill_hosts_beside_sleeping_worker(c);
	fixture_ok(&c->f, SET_MODE("hostB", "draining", ""));
	pass_seconds(c, 200);
	assert_true(host(c, "hostD")->waking);
	assert_int_equal(task_kind(c, "vm1"), 0);
}

static void test_host_is_woken_for_ha_domain_whose_host_does_not_return(void **state)
{
	struct cluster *c = *state;

	fill_hosts_beside_sleeping_worker(c);
	fixture_ok(&c->f, SET_MODE("hostB", "draining", UNTIL_BOOT ", 'drain': {'no_save': true}"));
	pass_seconds(c, 1);
	report_domain(c, "vm1", "stopped");
	pass_seconds(c, 500);
	assert_false(host(c, "hostD")->waking);
	pass_seconds(c, 110);
	assert_true(host(c, "hostD")->waking);
}

static void test_guest_that_ignores_shutdown_does_not_block_shutdown_of_host(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostB", "");
	fixture_ok(&c->f, SHUT_DOWN_VM1);
	fixture_ok(&c->f, SET_MODE("hostB", "draining", ""));
	pass_seconds(c, 100);
	assert_string_equal(domain(c, "vm1")->stop_how, "shutdown");
	fixture_ok(&c->f, SET_MODE("hostB", "draining", UNTIL_BOOT));
	pass_seconds(c, 175);
	assert_string_equal(domain(c, "vm1")->stop_how, "shutdown");
	pass_seconds(c, 10);
	assert_string_equal(domain(c, "vm1")->stop_how, "destroy");
	assert_false(domain(c, "vm1")->ended_by_host);
}

static void test_roll_does_not_wait_for_return_of_domain_that_is_stopping(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostB", "");
	fixture_ok(&c->f, "{'roll_start': {'hosts': ['hostB']}}");
	pass_seconds(c, 1);
	finish_migration(c, "vm1");
	pass_seconds(c, 3);
	fixture_ok(&c->f, SHUT_DOWN_VM1);
	finish_scripts(c, "hostB");
	pass_seconds(c, 5);
	assert_int_equal(roll(c)->step, STEP(DONE));
}

static void test_cordoned_host_that_shuts_down_does_not_wait_for_lost_host(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostB", NOMIGRATE);
	lose_host_c(c);
	fixture_ok(&c->f, SET_MODE("hostB", "cordoned", ""));
	fixture_ok(&c->f, SET_MODE("hostB", "draining", UNTIL_BOOT));
	pass_seconds(c, 2);
	assert_int_equal(task_kind(c, "vm1"), KIND(SAVE));
}

static void test_return_cancels_save_of_repeated_drain(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostB", NOMIGRATE);
	drain_host_b(c);
	fixture_ok(&c->f, SET_MODE("hostB", "draining", MAY_STOP));
	fixture_ok(&c->f, SET_MODE("hostB", "active", ""));
	assert_int_equal(task_kind(c, "vm1"), 0);
}

static void test_paused_domain_is_paused_again_after_drain_has_saved_it(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostB", NOMIGRATE);
	fixture_ok(&c->f, "{'domain_goal': {'domain': 'vm1', 'goal': 'paused'}}");
	report_domain(c, "vm1", "paused");
	drain_host_b(c);
	finish_save(c, "vm1");
	fixture_ok(&c->f, SET_MODE("hostB", "active", ""));
	assert_int_equal(domain(c, "vm1")->goal, GOAL(PAUSED));
}

static void test_resume_waits_for_host_that_is_rebooting(void **state)
{
	struct cluster *c = *state;

	fixture_ok(&c->f, "{'roll_start': {'hosts': ['hostC'], 'reboot': true}}");
	pass_seconds(c, 3);
	finish_scripts(c, "hostC");
	pass_seconds(c, 1);
	lose_host_c(c);
	pass_seconds(c, 1210);
	assert_non_null(strstr(roll(c)->why_paused, "has not rebooted"));
	fixture_ok(&c->f, RESUME);
	pass_seconds(c, 60);
	assert_false(roll(c)->paused);
	assert_int_equal(roll(c)->step, STEP(REBOOT));
}

static void test_resume_pauses_again_at_host_with_unknown_qemu(void **state)
{
	struct cluster *c = *state;

	fixture_ok(&c->f, "{'roll_start': {'hosts': ['hostB']}}");
	pass_seconds(c, 3);
	host(c, "hostB")->leftovers = 1;
	finish_scripts(c, "hostB");
	pass_seconds(c, 310);
	assert_true(roll(c)->paused);
	fixture_ok(&c->f, RESUME);
	pass_seconds(c, 3600);
	assert_true(roll(c)->paused);
	assert_int_equal(roll(c)->step, STEP(HEALTH));
}

static void test_unknown_qemu_does_not_block_shutdown_of_host_in_maintenance(void **state)
{
	struct cluster *c = *state;

	drain_host_b(c);
	host(c, "hostB")->leftovers = 1;
	fixture_ok(&c->f, SET_MODE("hostB", "draining", UNTIL_BOOT));
	pass_seconds(c, 900);
	assert_int_equal(host(c, "hostB")->mode, MODE(MAINTENANCE));
}

static void run_domain_with_volume_on_host_b(struct cluster *c)
{
	fixture_ok(&c->f, "{'pool_create': {'pool': {'name': 'vms', 'type': 'nfs', 'target': 'nfs://10.0.0.9/vms'}}}");
	fixture_ok(&c->f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'a', 'host': 'hostA', 'size_bytes': "
			  "1048576}}}");
	fixture_ok(&c->f, "{'volume_report': {'pool': 'vms', 'name': 'a', 'host': 'hostA', 'task_id': 1, 'ok': true}}");
	fixture_running_domain(&c->f, 1, 1, "hostB",
			       NOMIGRATE ", 'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': 'a'}]");
}

static void test_paused_domain_stays_paused_if_its_host_does_not_return(void **state)
{
	struct cluster *c = *state;

	run_domain_with_volume_on_host_b(c);
	fixture_ok(&c->f, "{'domain_goal': {'domain': 'vm1', 'goal': 'paused'}}");
	report_domain(c, "vm1", "paused");
	drain_host_b(c);
	finish_save(c, "vm1");
	pass_seconds(c, 610);
	assert_int_equal(task_kind(c, "vm1"), KIND(RESTORE));
	assert_int_equal(domain(c, "vm1")->goal, GOAL(PAUSED));
}

static void fail_host_c(struct cluster *c)
{
	lose_host_c(c);
	fixture_ok(&c->f, "{'host_state': {'name': 'hostC', 'state': 'fencing', 'incarnation': 1}}");
	fixture_ok(&c->f,
		   "{'host_state': {'name': 'hostC', 'state': 'dead', 'incarnation': 1, 'confirmation': 'off'}}");
	pass_seconds(c, 3);
}

/* Leaves so many GiB free on hostA and hostB. */
static void fill_other_hosts(struct cluster *c, unsigned free_a, unsigned free_b)
{
	fixture_running_domain(&c->f, 8, 8 - free_a, "hostA", "");
	fixture_running_domain(&c->f, 9, 8 - free_b, "hostB", "");
	domain(c, "vm8")->ha = domain(c, "vm9")->ha = false;
}

static void assert_reserve_intact(struct cluster *c)
{
	struct planner *p = planner_new(&c->f.m);

	assert_int_equal(SETTING(c->f.m.state, RESERVE_HOSTS), 1);
	assert_int_equal(sched_check_failover_reserve(planner_get_scheduler(p), NULL, 0), 0);
	planner_free(p);
}

static void test_failover_restarts_all_domains_that_the_reserve_covers(void **state)
{
	struct cluster *c = *state;

	fill_other_hosts(c, 5, 3);
	fixture_running_domain(&c->f, 1, 2, "hostC", "");
	fixture_running_domain(&c->f, 2, 4, "hostC", "");
	assert_reserve_intact(c);
	fail_host_c(c);
	assert_string_equal(domain(c, "vm2")->host, "hostA");
	assert_string_equal(domain(c, "vm1")->host, "hostB");
}

static void test_failover_takes_group_to_host_with_capacity_for_all(void **state)
{
	struct cluster *c = *state;

	fixture_ok(&c->f, "{'host_info': {'host': {'name': 'hostB', 'memory_bytes': 4294967296, 'cpus': 4, "
			  "'agent_connected': true}}}");
	fixture_running_domain(&c->f, 9, 2, "hostA", "");
	fixture_running_domain(&c->f, 1, 1, "hostC", "");
	fixture_running_domain(&c->f, 2, 4, "hostC", "");
	fixture_ok(&c->f, "{'rule_create': {'rule': {'name': 'pair', 'kind': 'together', 'who': ['vm1', 'vm2']}}}");
	assert_reserve_intact(c);
	fail_host_c(c);
	assert_string_equal(domain(c, "vm2")->host, "hostA");
	assert_string_equal(domain(c, "vm1")->host, "hostA");
}

static void test_packing_of_failover_does_not_override_priority(void **state)
{
	struct cluster *c = *state;

	fill_other_hosts(c, 4, 1);
	fixture_running_domain(&c->f, 1, 2, "hostC", "");
	fixture_running_domain(&c->f, 2, 2, "hostC", "");
	fixture_running_domain(&c->f, 3, 3, "hostC", "");
	fixture_ok(&c->f, "{'ha_set': {'domain': 'vm3', 'policy': {'priority': 200}}}");
	fail_host_c(c);
	assert_string_equal(domain(c, "vm3")->host, "hostA");
}

static void start_ordered_domains(struct cluster *c)
{
	fixture_running_domain(&c->f, 1, 1, "hostC", "");
	fixture_running_domain(&c->f, 2, 1, "hostB", "");
	fixture_ok(&c->f, "{'ha_set': {'domain': 'vm1', 'policy': {'order': 1, 'ready_s': 120}}}");
	fixture_ok(&c->f, "{'ha_set': {'domain': 'vm2', 'policy': {'order': 2, 'ready_s': 120}}}");
}

static void shut_down_with_host(struct cluster *c, const char *name)
{
	fixture_okf(&c->f, SET_MODE("%s", "draining", UNTIL_BOOT ", 'drain': {'no_move': true, 'no_save': true}"),
		    domain(c, name)->host);
	pass_seconds(c, 2);
	report_domain(c, name, "stopped");
	pass_seconds(c, 2);
}

static void boot_host(struct cluster *c, const char *name)
{
	fixture_okf(&c->f,
		    "{'host_info': {'host': {'name': '%s', 'memory_bytes': 8589934592, 'cpus': 4, 'agent_connected': "
		    "true, 'boot': 'second'}}}",
		    name);
	pass_seconds(c, 3);
}

static void test_start_order_holds_when_hosts_return(void **state)
{
	struct cluster *c = *state;

	start_ordered_domains(c);
	shut_down_with_host(c, "vm2");
	shut_down_with_host(c, "vm1");
	boot_host(c, "hostB");
	assert_int_equal(domain(c, "vm2")->state, DOM(WAITING));
	boot_host(c, "hostC");
	report_domain(c, "vm1", "running");
	pass_seconds(c, 10);
	assert_int_equal(domain(c, "vm2")->state, DOM(WAITING));
	fixture_okf(&c->f,
		    "{'domain_report': {'uuid': '%s', 'host': 'hostC', 'generation': 2, 'state': 'running', 'ready': "
		    "true}}",
		    domain(c, "vm1")->spec->uuid);
	pass_seconds(c, 2);
	assert_string_equal(domain(c, "vm2")->host, "hostB");
}

static void test_start_order_waits_for_host_after_power_failure(void **state)
{
	struct cluster *c = *state;

	start_ordered_domains(c);
	domain(c, "vm1")->ready = true;
	lose_host_c(c);
	report_domain(c, "vm2", "stopped");
	pass_seconds(c, 60);
	assert_int_equal(domain(c, "vm2")->state, DOM(WAITING));
	pass_seconds(c, 60);
	assert_int_equal(domain(c, "vm2")->state, DOM(STARTING));
}

static void test_ha_domain_that_fails_to_boot_with_its_host_starts_elsewhere(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostB", "");
	shut_down_with_host(c, "vm1");
	boot_host(c, "hostB");
	assert_string_equal(domain(c, "vm1")->host, "hostB");
	report_domain(c, "vm1", "failed");
	pass_seconds(c, 3);
	assert_string_equal(domain(c, "vm1")->host, "hostA");
	report_domain(c, "vm1", "failed");
	pass_seconds(c, 70);
	assert_int_equal(domain(c, "vm1")->state, DOM(STARTING));
}

static void test_start_order_holds_if_the_host_does_not_return(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostB", "");
	fixture_running_domain(&c->f, 2, 1, "hostB", "");
	fixture_ok(&c->f, "{'ha_set': {'domain': 'vm1', 'policy': {'order': 1, 'ready_s': 120}}}");
	fixture_ok(&c->f, "{'ha_set': {'domain': 'vm2', 'policy': {'order': 2, 'ready_s': 120}}}");
	shut_down_with_host(c, "vm2");
	pass_seconds(c, 20);
	report_domain(c, "vm1", "stopped");
	pass_seconds(c, 610);
	assert_int_equal(domain(c, "vm1")->state, DOM(STARTING));
	assert_int_equal(domain(c, "vm2")->state, DOM(WAITING));
	fixture_ok(&c->f, "{'host_state': {'name': 'hostB', 'state': 'lost', 'incarnation': 1}}");
	assert_int_equal(domain(c, "vm2")->state, DOM(WAITING));
	pass_seconds(c, 120);
	assert_int_equal(domain(c, "vm2")->state, DOM(STARTING));
}

static void test_start_is_retried_if_the_host_does_not_return(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostB", "");
	shut_down_with_host(c, "vm1");
	pass_seconds(c, 610);
	for (int i = 0; i < 3; i++) {
		report_domain(c, "vm1", "failed");
		pass_seconds(c, 70);
		assert_int_equal(domain(c, "vm1")->state, DOM(STARTING));
	}
}

static void test_autostart_that_waits_for_its_order_stays_with_its_host(void **state)
{
	struct cluster *c = *state;

	start_ordered_domains(c);
	shut_down_with_host(c, "vm2");
	shut_down_with_host(c, "vm1");
	boot_host(c, "hostC");
	boot_host(c, "hostB");
	fixture_running_domain(&c->f, 3, 2, "hostB", "");
	pass_seconds(c, 130);
	assert_string_equal(domain(c, "vm2")->host, "hostB");
}

static void test_roll_pauses_if_a_volume_task_delays_the_reboot_too_long(void **state)
{
	struct cluster *c = *state;

	create_volume_on_host_b(c);
	fixture_ok(&c->f, REBOOT_B);
	pass_seconds(c, 3);
	finish_scripts(c, "hostB");
	pass_seconds(c, 1200);
	assert_no_reboot_and_pause(c, "creating a volume");
}

/* ---- drains that nobody has allowed to stop guests */

static void test_plain_drain_leaves_unmovable_domain_running(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostB", NOMIGRATE);
	fixture_ok(&c->f, SET_MODE("hostB", "draining", ""));
	pass_seconds(c, 600);
	assert_int_equal(task_kind(c, "vm1"), 0);
	assert_int_equal(domain(c, "vm1")->state, DOM(RUNNING));
	assert_int_equal(host(c, "hostB")->mode, MODE(DRAINING));
	fixture_ok(&c->f, SET_MODE("hostB", "draining", MAY_STOP));
	pass_seconds(c, 1);
	assert_int_equal(task_kind(c, "vm1"), KIND(SAVE));
}

static void test_on_host_stop_does_not_apply_to_plain_drain(void **state)
{
	struct cluster *c = *state;

	assert_int_equal(fixture_set(&c->f, "on-host-stop", "shutdown"), 0);
	fixture_running_domain(&c->f, 1, 1, "hostB", "");
	fixture_running_domain(&c->f, 2, 1, "hostC", "");
	fixture_ok(&c->f, SET_MODE("hostB", "draining", ""));
	fixture_ok(&c->f, SET_MODE("hostC", "draining", UNTIL_BOOT));
	pass_seconds(c, 1);
	assert_int_equal(task_kind(c, "vm1"), KIND(MIGRATE));
	assert_int_equal(domain(c, "vm2")->state, DOM(STOPPING));
}

static void test_drain_means_the_same_to_leaders_of_both_releases(void **state)
{
	Gantry__HostDrain plain = GANTRY__HOST_DRAIN__INIT, shutdown = plain, allowed = plain;
	Gantry__CtlPlanRequest request = GANTRY__CTL_PLAN_REQUEST__INIT;
	Gantry__CtlPlanned *plan = NULL;
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostB", NOMIGRATE);
	c->f.m.state->format = LEVEL_1_0;
	model_adapt_drain_to_level(&c->f.m, &plain, false);
	model_adapt_drain_to_level(&c->f.m, &shutdown, true);
	assert_true(plain.move_only);
	assert_false(shutdown.move_only);
	allowed.may_stop = true;
	request.query = GANTRY__PLAN_QUERY__PLAN_QUERY_MODE;
	request.name = "hostB";
	request.mode = MODE(DRAINING);
	request.drain = &allowed;
	assert_int_equal(explain_placement_query(&c->f.m, &(struct explain_by){0}, &request, &plan, NULL), 0);
	assert_int_equal(plan->n_steps, 1);
	assert_string_equal(plan->steps[0]->action, "save");
	gantry__ctl_planned__free_unpacked(plan, NULL);
}

static const char *destination(struct cluster *c, const char *name)
{
	const Gantry__Task *task = model_domain_migration(&c->f.m, domain(c, name));

	return task ? task->destination : "";
}

static void assert_plan_of_host_c(struct cluster *c, Gantry__PlanQuery query, const char *expected)
{
	Gantry__CtlPlanRequest request = GANTRY__CTL_PLAN_REQUEST__INIT;
	Gantry__CtlPlanned *plan = NULL;
	struct buf text = {0};

	request.query = query;
	request.name = "hostC";
	request.mode = MODE(DRAINING);
	assert_int_equal(explain_placement_query(&c->f.m, &(struct explain_by){0}, &request, &plan, NULL), 0);
	assert_int_equal(plan->n_blocked, 0);
	for (size_t i = 0; i < plan->n_steps; i++)
		buf_printf(&text, "%s>%s ", plan->steps[i]->domain, plan->steps[i]->to);
	assert_string_equal(buf_str(&text), expected);
	buf_free(&text);
	gantry__ctl_planned__free_unpacked(plan, NULL);
}

static void test_drain_and_its_dry_runs_find_the_packing_of_a_failover(void **state)
{
	Gantry__CmdRollStart start = {.n_hosts = 1, .hosts = (char *[]){"hostC"}};
	struct cluster *c = *state;

	fill_other_hosts(c, 5, 3);
	fixture_running_domain(&c->f, 1, 2, "hostC", "");
	fixture_running_domain(&c->f, 2, 4, "hostC", "");
	assert_plan_of_host_c(c, GANTRY__PLAN_QUERY__PLAN_QUERY_DRAIN, "vm1>hostB vm2>hostA ");
	assert_plan_of_host_c(c, GANTRY__PLAN_QUERY__PLAN_QUERY_MODE, "vm1>hostB vm2>hostA ");
	assert_true(manager_precheck_rolling_maint(&c->f.m, &start, &(struct buf){0}));
	fixture_ok(&c->f, SET_MODE("hostC", "draining", MAY_STOP));
	pass_seconds(c, 1);
	assert_string_equal(destination(c, "vm1"), "hostB");
	assert_string_equal(destination(c, "vm2"), "hostA");
}

static void test_drains_of_two_hosts_share_one_packing(void **state)
{
	static const uint32_t all[] = {1, 2, 3, 4};
	struct cluster *c = *state;

	fixture_ok(&c->f, "{'host_add': {'host': {'node_id': 4, 'name': 'hostD', 'address': '10.79.0.4'}}}");
	fixture_ok(&c->f, "{'host_state': {'name': 'hostD', 'state': 'online', 'incarnation': 1}}");
	fixture_ok(&c->f, "{'host_info': {'host': {'name': 'hostD', 'memory_bytes': 8589934592, 'cpus': 4, 'accel': "
			  "'tcg', 'qemu_version': '7.2', 'agent_connected': true}}}");
	step(c, (struct manager_event){.type = MANAGER_EVENT_MEMBERS,
				       .u.members = {.members = all, .n_members = 4, .synced = all, .n_synced = 4}});
	fixture_running_domain(&c->f, 4, 2, "hostA", "");
	fixture_running_domain(&c->f, 5, 4, "hostB", "");
	fixture_running_domain(&c->f, 6, 3, "hostC", "");
	fixture_running_domain(&c->f, 7, 5, "hostD", "");
	fixture_ok(&c->f, SET_MODE("hostA", "draining", ""));
	fixture_ok(&c->f, SET_MODE("hostB", "draining", ""));
	pass_seconds(c, 1);
	assert_string_equal(destination(c, "vm4"), "hostD");
	assert_string_equal(destination(c, "vm5"), "hostC");
}

/* ---- hosts that go down */

#define STAYS_AND_SAVES UNTIL_BOOT ", 'drain': {'no_move': true}"
#define STAYS_AND_SHUTS_DOWN UNTIL_BOOT ", 'drain': {'no_move': true, 'no_save': true}"

static void run_huge_domain_on_host_b(struct cluster *c)
{
	fixture_ok(&c->f, "{'host_info': {'host': {'name': 'hostB', 'memory_bytes': 2199023255552, 'cpus': 4, "
			  "'agent_connected': true}}}");
	fixture_running_domain(&c->f, 1, 1024, "hostB", "");
}

static void test_save_of_huge_guest_has_no_fixed_time(void **state)
{
	struct cluster *c = *state;

	run_huge_domain_on_host_b(c);
	fixture_ok(&c->f, SET_MODE("hostB", "draining", UNTIL_BOOT));
	pass_seconds(c, 7200);
	assert_int_equal(task_kind(c, "vm1"), KIND(SAVE));
}

static void test_huge_guest_is_shut_down_in_its_own_time_if_its_save_cannot_finish(void **state)
{
	struct cluster *c = *state;

	run_huge_domain_on_host_b(c);
	fixture_ok(&c->f, SET_MODE("hostB", "draining", UNTIL_BOOT ", 'drain': {'save_s': 300}"));
	pass_seconds(c, 1);
	assert_int_equal(domain(c, "vm1")->state, DOM(STOPPING));
	pass_seconds(c, 1200);
	assert_string_equal(domain(c, "vm1")->stop_how, "shutdown");
	pass_seconds(c, 10);
	assert_string_equal(domain(c, "vm1")->stop_how, "destroy");
}

static void test_save_is_not_begun_in_pool_without_space(void **state)
{
	Gantry__PoolReport pool = GANTRY__POOL_REPORT__INIT;
	Gantry__DomainReport guest = GANTRY__DOMAIN_REPORT__INIT;
	Gantry__HostSoft soft = GANTRY__HOST_SOFT__INIT;
	struct cluster *c = *state;

	run_domain_with_volume_on_host_b(c);
	pool.name = "vms";
	pool.capacity_bytes = UINT64_C(100) << 30;
	pool.free_bytes = 1 << 29;
	guest.uuid = domain(c, "vm1")->spec->uuid;
	guest.resident_bytes = 1 << 30;
	soft.node_id = host(c, "hostB")->node_id;
	soft.n_pools = soft.n_domains = 1;
	soft.pools = (Gantry__PoolReport *[]){&pool};
	soft.domains = (Gantry__DomainReport *[]){&guest};
	step(c, (struct manager_event){.type = MANAGER_EVENT_LOADS,
				       .u.loads = {.hosts = (const Gantry__HostSoft *[]){&soft}, .n = 1}});
	fixture_ok(&c->f, SET_MODE("hostB", "draining", UNTIL_BOOT));
	pass_seconds(c, 1);
	assert_int_equal(domain(c, "vm1")->state, DOM(STOPPING));
}

static void test_hosts_that_go_down_keep_the_quorum_for_one_that_still_saves(void **state)
{
	struct cluster *c = *state;

	fixture_running_domain(&c->f, 1, 1, "hostC", "");
	fixture_ok(&c->f, SET_MODE("hostC", "draining", STAYS_AND_SAVES));
	fixture_ok(&c->f, SET_MODE("hostA", "draining", UNTIL_BOOT));
	pass_seconds(c, 2);
	assert_int_equal(host(c, "hostA")->mode, MODE(MAINTENANCE));
	fixture_ok(&c->f, SET_MODE("hostB", "draining", UNTIL_BOOT));
	pass_seconds(c, 600);
	assert_int_equal(host(c, "hostB")->mode, MODE(DRAINING));
	finish_save(c, "vm1");
	pass_seconds(c, 1);
	assert_int_equal(host(c, "hostB")->mode, MODE(MAINTENANCE));
	assert_int_equal(host(c, "hostC")->mode, MODE(MAINTENANCE));
}

static void test_parallel_drains_stop_domains_in_reverse_start_order(void **state)
{
	struct cluster *c = *state;

	start_ordered_domains(c);
	fixture_ok(&c->f, SET_MODE("hostC", "draining", STAYS_AND_SHUTS_DOWN));
	pass_seconds(c, 2);
	fixture_ok(&c->f, SET_MODE("hostB", "draining", STAYS_AND_SAVES));
	pass_seconds(c, 900);
	assert_int_equal(domain(c, "vm1")->state, DOM(RUNNING));
	finish_save(c, "vm2");
	pass_seconds(c, 1);
	assert_int_equal(domain(c, "vm1")->state, DOM(STOPPING));
}

static void test_stop_order_does_not_wait_for_a_drain_that_does_nothing(void **state)
{
	struct cluster *c = *state;

	start_ordered_domains(c);
	fixture_ok(&c->f, "{'domain_goal': {'domain': 'vm2', 'goal': 'stopped', 'how': 'shutdown'}}");
	fixture_ok(&c->f, SET_MODE("hostB", "draining", MAY_STOP));
	fixture_ok(&c->f, SET_MODE("hostC", "draining", STAYS_AND_SHUTS_DOWN));
	pass_seconds(c, 170);
	assert_int_equal(domain(c, "vm1")->state, DOM(RUNNING));
	pass_seconds(c, 20);
	assert_int_equal(domain(c, "vm1")->state, DOM(STOPPING));
}

static void test_failed_restore_after_maintenance_is_retried(void **state)
{
	struct cluster *c = *state;

	run_domain_with_volume_on_host_b(c);
	fixture_ok(&c->f, SET_MODE("hostB", "draining", UNTIL_BOOT));
	pass_seconds(c, 1);
	finish_save(c, "vm1");
	boot_host(c, "hostB");
	assert_string_equal(domain(c, "vm1")->host, "hostB");
	for (int i = 0; i < 4; i++) {
		report_domain(c, "vm1", "failed");
		pass_seconds(c, 70);
		assert_int_equal(domain(c, "vm1")->state, DOM(STARTING));
		assert_non_null(model_saved_image_to_restore(&c->f.m, domain(c, "vm1")));
	}
	report_domain(c, "vm1", "failed");
	fixture_ok(&c->f, "{'domain_start': {'domain': 'vm1', 'discard': true}}");
	assert_int_equal(task_kind(c, "vm1"), KIND(START));
}

/* ---- rolls that must not go on */

/* vm1 has left hostB, whose steps have ended; hostC is next. */
static void maintain_host_b(struct cluster *c)
{
	fixture_running_domain(&c->f, 1, 1, "hostB", "");
	fixture_ok(&c->f, "{'roll_start': {'hosts': ['hostB', 'hostC']}}");
	pass_seconds(c, 1);
	finish_migration(c, "vm1");
	pass_seconds(c, 3);
	finish_scripts(c, "hostB");
}

static void test_roll_pauses_until_a_failed_return_has_succeeded(void **state)
{
	struct cluster *c = *state;

	maintain_host_b(c);
	for (int i = 0; i < 2; i++) {
		pass_seconds(c, 30);
		assert_string_equal(destination(c, "vm1"), "hostB");
		fixture_okf(&c->f, "{'migrate_abort': {'task_id': %llu, 'reason': 'connection refused'}}",
			    (unsigned long long)domain(c, "vm1")->task_id);
		pass_seconds(c, 1);
		assert_non_null(strstr(roll(c)->why_paused, "the migration of vm1 back to hostB has failed"));
		assert_int_equal(host(c, "hostC")->mode, MODE(ACTIVE));
		fixture_ok(&c->f, RESUME);
	}
	pass_seconds(c, 30);
	finish_migration(c, "vm1");
	pass_seconds(c, 1);
	assert_int_equal(roll(c)->at, 1);
	assert_false(roll(c)->paused);
}

static void test_roll_pauses_if_its_steps_have_made_the_host_unfit_for_its_domains(void **state)
{
	struct cluster *c = *state;

	maintain_host_b(c);
	pb_set_string(&domain(c, "vm1")->run->accel, "kvm");
	pass_seconds(c, 5);
	assert_non_null(strstr(roll(c)->why_paused, "vm1 cannot migrate back to hostB"));
	pb_set_string(&domain(c, "vm1")->run->accel, "tcg");
	fixture_ok(&c->f, RESUME);
	pass_seconds(c, 1);
	assert_string_equal(destination(c, "vm1"), "hostB");
}

static void report_steps(struct cluster *c, const char *name, const char *steps)
{
	fixture_okf(&c->f,
		    "{'host_info': {'host': {'name': '%s', 'memory_bytes': 8589934592, 'cpus': 4, 'agent_connected': "
		    "true, %s}}}",
		    name, steps);
}

static void test_roll_pauses_at_host_that_lacks_a_step(void **state)
{
	struct cluster *c = *state;
	struct buf why = {0};

	report_steps(c, "hostA", "'maintenance_steps': ['10-update']");
	report_steps(c, "hostC", "'unexecutable_steps': ['10-update']");
	assert_false(manager_precheck_rolling_maint(&c->f.m, &(Gantry__CmdRollStart){.dry_run = true}, &why));
	assert_non_null(strstr(buf_str(&why), "hostB lacks /etc/gantry/maintenance.d/10-update, which hostA has"));
	assert_non_null(strstr(buf_str(&why), "\n/etc/gantry/maintenance.d/10-update on hostC is not executable"));
	buf_free(&why);
	fixture_ok(&c->f, "{'roll_start': {'hosts': ['hostB', 'hostA']}}");
	pass_seconds(c, 10);
	assert_non_null(strstr(roll(c)->why_paused, "hostB lacks"));
	assert_int_equal(host(c, "hostB")->mode, MODE(ACTIVE));
	report_steps(c, "hostB", "'maintenance_steps': ['10-update']");
	fixture_ok(&c->f, RESUME);
	pass_seconds(c, 3);
	assert_int_equal(roll(c)->step, STEP(WORK));
}

static void note_condition(void *data, const char *name, const Gantry__Condition *c)
{
	buf_printf(data, "%s: %s", condition_kind_of(c->type)->name, c->message);
}

static void test_paused_roll_is_a_condition_whatever_its_host_does(void **state)
{
	struct cluster *c = *state;
	struct buf seen = {0};

	fixture_ok(&c->f, "{'roll_start': {'hosts': ['hostB']}}");
	pass_seconds(c, 3);
	fixture_okf(&c->f, "{'roll_report': {'host': 'hostB', 'step_index': %llu, 'text': 'no space'}}",
		    (unsigned long long)roll(c)->step_index);
	fixture_ok(&c->f, SET_MODE("hostB", "active", ""));
	condition_for_each(c->f.m.state, note_condition, &seen);
	fixture_ok(&c->f, "{'roll_control': {'verb': 'abort'}}");
	condition_for_each(c->f.m.state, note_condition, &seen);
	assert_string_equal(buf_str(&seen), "roll-paused: rolling maintenance is paused at hostB: no space");
	buf_free(&seen);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup_voters, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_resume_does_not_reboot_host_that_quorum_needs),
		TEST(test_resume_does_not_repeat_reboot_of_host_that_quorum_needs),
		TEST(test_roll_does_not_reboot_host_under_forced_domain),
		TEST(test_roll_reboots_host_only_after_it_has_created_a_volume),
		TEST(test_drain_empties_host_in_maintenance_again),
		TEST(test_roll_leaves_maintenance_of_administrator_alone),
		TEST(test_roll_takes_cordoned_host_over_only_with_resume),
		TEST(test_roll_keeps_cordon_of_host_that_it_drains),
		TEST(test_roll_does_not_return_host_that_was_cordoned_during_its_scripts),
		TEST(test_pause_of_roll_does_not_end_drain_of_host_that_shuts_down),
		TEST(test_drain_waits_for_destination_that_probes_qemu),
		TEST(test_drain_waits_two_minutes_for_agent_of_destination),
		TEST(test_drain_does_not_wait_for_domain_that_never_migrates),
		TEST(test_drain_wakes_host_instead_of_saving_domain),
		TEST(test_host_is_woken_for_ha_domain_whose_host_does_not_return),
		TEST(test_guest_that_ignores_shutdown_does_not_block_shutdown_of_host),
		TEST(test_roll_does_not_wait_for_return_of_domain_that_is_stopping),
		TEST(test_cordoned_host_that_shuts_down_does_not_wait_for_lost_host),
		TEST(test_return_cancels_save_of_repeated_drain),
		TEST(test_paused_domain_is_paused_again_after_drain_has_saved_it),
		TEST(test_resume_waits_for_host_that_is_rebooting),
		TEST(test_resume_pauses_again_at_host_with_unknown_qemu),
		TEST(test_unknown_qemu_does_not_block_shutdown_of_host_in_maintenance),
		TEST(test_paused_domain_stays_paused_if_its_host_does_not_return),
		TEST(test_failover_restarts_all_domains_that_the_reserve_covers),
		TEST(test_failover_takes_group_to_host_with_capacity_for_all),
		TEST(test_packing_of_failover_does_not_override_priority),
		TEST(test_start_order_holds_when_hosts_return),
		TEST(test_start_order_waits_for_host_after_power_failure),
		TEST(test_ha_domain_that_fails_to_boot_with_its_host_starts_elsewhere),
		TEST(test_start_order_holds_if_the_host_does_not_return),
		TEST(test_start_is_retried_if_the_host_does_not_return),
		TEST(test_autostart_that_waits_for_its_order_stays_with_its_host),
		TEST(test_roll_pauses_if_a_volume_task_delays_the_reboot_too_long),
		TEST(test_plain_drain_leaves_unmovable_domain_running),
		TEST(test_drain_means_the_same_to_leaders_of_both_releases),
		TEST(test_on_host_stop_does_not_apply_to_plain_drain),
		TEST(test_drain_and_its_dry_runs_find_the_packing_of_a_failover),
		TEST(test_drains_of_two_hosts_share_one_packing),
		TEST(test_save_of_huge_guest_has_no_fixed_time),
		TEST(test_huge_guest_is_shut_down_in_its_own_time_if_its_save_cannot_finish),
		TEST(test_save_is_not_begun_in_pool_without_space),
		TEST(test_hosts_that_go_down_keep_the_quorum_for_one_that_still_saves),
		TEST(test_parallel_drains_stop_domains_in_reverse_start_order),
		TEST(test_stop_order_does_not_wait_for_a_drain_that_does_nothing),
		TEST(test_failed_restore_after_maintenance_is_retried),
		TEST(test_roll_pauses_until_a_failed_return_has_succeeded),
		TEST(test_roll_pauses_if_its_steps_have_made_the_host_unfit_for_its_domains),
		TEST(test_roll_pauses_at_host_that_lacks_a_step),
		TEST(test_paused_roll_is_a_condition_whatever_its_host_does),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
