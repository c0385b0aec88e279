/* The simulator's agents by themselves, with the real model in place of the clusterds: what is asserted is what the
 * daemon is known to do (docs/internals/agent.md, docs/admin/migration.md), so that the simulator does not prove
 * something about an agent of its own. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/sim_migration_world.h"

static bool both_complete(void)
{
	return side(1) && side(2) && side(1)->state == SIDE_COMPLETE && side(2)->state == SIDE_COMPLETE;
}
static bool is_greeting(void)
{
	return side(1) && side(1)->state == SIDE_GREETING && side(1)->engine;
}
static bool is_reserving(void)
{
	return side(2) && side(2)->state == SIDE_RESERVING;
}
static bool is_copying(void)
{
	return side(1) && side(1)->state == SIDE_COPYING;
}
static bool is_handing_over(void)
{
	return side(1) && side(1)->state == SIDE_HANDING_OVER;
}
static bool is_switching(void)
{
	return side(1) && side(1)->state == SIDE_SWITCHING;
}
static bool is_verifying(void)
{
	return side(2) && side(2)->state == SIDE_VERIFYING;
}
static bool is_held(void)
{
	return world->held != NULL;
}
static bool is_activating(void)
{
	struct sim_domain *d = domain_find(world->s.host[2].agent, uuid_of(1), sim_uuid_key(uuid_of(1)));

	return d && d->life.run.activating;
}

static void commit_held(void)
{
	Gantry__Command *c = world->held;

	world->holds_commit = false;
	world->held = NULL;
	world_apply(c);
	gantry__command__free_unpacked(c, NULL);
}

/* ---- the plain life of a domain ---- */

static void test_sim_agent_starts_pauses_and_stops_domain(void **state)
{
	world_new(2, 1);
	world_domain(1, "host1");
	assert_runs(1, 1);
	world_do("{'domain_goal': {'domain': 'vm1', 'goal': 'paused'}}");
	world_ms(1000);
	assert_int_equal(dom(1)->state, STATE(PAUSED));
	assert_settled();
	world_do("{'domain_goal': {'domain': 'vm1', 'goal': 'running'}}");
	world_ms(2500);
	assert_runs(1, 1);
	world_do("{'domain_goal': {'domain': 'vm1', 'goal': 'stopped', 'how': 'shutdown'}}");
	world_ms(60000);
	assert_int_equal(dom(1)->state, STATE(STOPPED));
	assert_null(vm_at(1, 1));
	/* Its lease was released: another host needs no confirmation. */
	world_do("{'domain_start': {'domain': 'vm1', 'host': 'host2'}}");
	world_do("{'domain_place': {'uuid': '%s', 'host': 'host2', 'generation': 2}}", uuid_of(1));
	world_ms(3000);
	assert_runs(1, 2);
	world_do("{'domain_goal': {'domain': 'vm1', 'goal': 'stopped', 'how': 'destroy'}}");
	world_ms(3000);
	assert_int_equal(dom(1)->state, STATE(STOPPED));
	assert_settled();
	world_end();
}

static void test_sim_agent_reports_shutdown_and_crash(void **state)
{
	world_new(2, 2);
	world_domain(1, "host1");
	assert_true(qemu_stop_guest(&world->s, uuid_of(1), true));
	world_ms(5000);
	assert_string_not_equal(dom(1)->host, ""); /* HA: started again */
	assert_int_equal(dom(1)->restart_failures, 1);
	assert_true(qemu_fault_crash(&world->s, &world->s.host[1], 0));
	world_ms(5000);
	assert_int_equal(dom(1)->restart_failures, 2);
	assert_settled();
	assert_true(qemu_stop_guest(&world->s, uuid_of(1), false));
	world_ms(5000);
	assert_int_equal(dom(1)->state, STATE(STOPPED));
	assert_settled();
	world_end();
}

static void test_failed_start_is_retried_on_another_host(void **state)
{
	world_new(2, 3);
	world_domain(1, "host1");
	qemu_fault_starts_fail(&world->s, &world->s.host[1], 10 * SECOND);
	assert_true(qemu_fault_crash(&world->s, &world->s.host[1], 0));
	world_ms(8000);
	assert_runs(1, 2);
	world_end();
}

static void test_qemu_that_hangs_is_killed_by_a_destroy(void **state)
{
	world_new(2, 4);
	world_domain(1, "host1");
	assert_true(qemu_fault_hang(&world->s, &world->s.host[1], 0, 60 * SECOND));
	world_do("{'domain_goal': {'domain': 'vm1', 'goal': 'stopped', 'how': 'destroy'}}");
	world_ms(1000);
	assert_non_null(vm_at(1, 1)); /* quit is not heard */
	world_ms(3000);
	assert_null(vm_at(1, 1));
	assert_int_equal(dom(1)->state, STATE(STOPPED));
	world_end();
}

/* ---- the agent's restart ---- */

static void test_agent_restart_leaves_domains_running(void **state)
{
	uint64_t serial;

	world_new(2, 5);
	world_domain(1, "host1");
	serial = vm_at(1, 1)->q.serial;
	for (int i = 0; i < 3; i++) {
		agent_stop(&world->s, &world->s.host[1]);
		world_ms(2000);
		agent_start(&world->s, &world->s.host[1]);
		agent_connected(&world->s, &world->s.host[1], true);
		world_goals();
		world_ms(7000);
	}
	assert_runs(1, 1);
	assert_int_equal(vm_at(1, 1)->q.serial, serial);
	assert_int_equal(dom(1)->generation, 1);
	/* Dead meanwhile: told as crashed. */
	agent_stop(&world->s, &world->s.host[1]);
	qemu_fault_crash(&world->s, &world->s.host[1], 0);
	agent_start(&world->s, &world->s.host[1]);
	agent_connected(&world->s, &world->s.host[1], true);
	world_goals();
	world_ms(5000);
	assert_int_equal(dom(1)->restart_failures, 1);
	assert_settled();
	world_end();
}

static void test_stale_desired_state_is_rejected_after_restart(void **state)
{
	Gantry__AgentGoals *old;
	struct sim_host *h;

	world_new(2, 6);
	h = &world->s.host[1];
	old = model_build_agent_goals(&world->f.m, "host1", 1, 3);
	world_domain(1, "host1");
	agent_take_goals(&world->s, h, old);
	assert_runs(1, 1);
	agent_stop(&world->s, h);
	agent_start(&world->s, h);
	agent_take_goals(&world->s, h, old);
	world_ms(1000);
	assert_runs(1, 1);
	gantry__agent_goals__free_unpacked(old, NULL);
	world_end();
}

/* ---- quorum ---- */

static void domain_with_isolation_stop(unsigned n, bool ha)
{
	world_domain_of(n, "host1", ha);
	world_do("{'ha_set': {'domain': 'vm%u', 'policy': {'priority': 100, 'restarts': 3, 'isolation': 'stop'}}}", n);
}

static void test_quorum_loss_stops_only_ha_domains(void **state)
{
	world_new(2, 7);
	domain_with_isolation_stop(1, true);
	domain_with_isolation_stop(2, false);
	world_domain(3, "host1");
	world->out_of_quorum[1] = true;
	world_ms(19000);
	assert_non_null(vm_at(1, 1));
	/* A restart of the agent does not begin the countdown anew. */
	agent_stop(&world->s, &world->s.host[1]);
	agent_start(&world->s, &world->s.host[1]);
	agent_connected(&world->s, &world->s.host[1], true);
	world_ms(3500);
	assert_null(vm_at(1, 1));
	assert_non_null(vm_at(1, 2));
	assert_non_null(vm_at(1, 3));
	world->out_of_quorum[1] = false;
	world_goals();
	world_ms(6000);
	assert_settled();
	assert_int_equal(dom(1)->restart_failures, 0); /* not the guest's fault */
	world_end();
}

static void test_sim_agent_self_fence_timer_pauses_without_clusterd(void **state)
{
	world_new(2, 8);
	domain_with_isolation_stop(1, true);
	world->out_of_quorum[1] = true;
	world_ms(5000);
	agent_connected(&world->s, &world->s.host[1], false);
	world_ms(40000);
	assert_non_null(vm_at(1, 1));
	agent_connected(&world->s, &world->s.host[1], true);
	world_ms(10000);
	assert_non_null(vm_at(1, 1));
	world_ms(7000);
	assert_null(vm_at(1, 1));
	world_end();
}

/* ---- migrations ---- */

static void test_simulated_migration_completes(void **state)
{
	for (uint64_t seed = 1; seed <= 20; seed++) {
		world_new(2, seed);
		world_domain(1, "host1");
		migrate();
		assert_true(world_wait(is_over, 40000));
		world_ms(2000);
		assert_int_equal(model_task(&world->f.m, task_id)->state, GANTRY__TASK_STATE__TASK_STATE_DONE);
		assert_null(vm_at(1, 1));
		assert_runs(1, 2);
		assert_null(side(1));
		assert_null(side(2));
		world_end();
	}
}

static void test_migration_abort_at_any_stage_keeps_guest_on_source(void **state)
{
	bool (*const stages[])(void) = {is_greeting,  is_reserving, is_copying,	  is_handing_over,
					is_switching, is_verifying, both_complete};

	for (size_t i = 0; i < sizeof(stages) / sizeof(*stages); i++) {
		uint64_t serial;

		world_new(2, 30 + i);
		world_domain(1, "host1");
		serial = vm_at(1, 1)->q.serial;
		world->holds_commit = true;
		migrate();
		assert_true(world_wait(stages[i], 40000));
		abort_now();
		world_ms(8000);
		assert_null(vm_at(2, 1));
		assert_runs(1, 1);
		assert_int_equal(vm_at(1, 1)->q.serial, serial);
		world_end();
	}
}

static void test_paused_guest_migrates_paused(void **state)
{
	world_new(2, 9);
	world_domain(1, "host1");
	world_do("{'domain_goal': {'domain': 'vm1', 'goal': 'paused'}}");
	world_ms(1000);
	migrate();
	assert_true(world_wait(is_over, 40000));
	world_ms(2000);
	assert_null(vm_at(1, 1));
	assert_int_equal(vm_at(2, 1)->q.phase, QEMU_PAUSED);
	assert_settled();
	world_do("{'domain_goal': {'domain': 'vm1', 'goal': 'running'}}");
	world_ms(3000);
	assert_runs(1, 2);
	world_end();
}

/* Whoever dies at whichever stage: in the end the guest runs once, or was started again, and nothing is left over. */
static void test_guest_runs_once_after_any_crash_in_any_migration_stage(void **state)
{
	bool (*const stages[])(void) = {is_greeting,  is_reserving, is_copying,	  is_handing_over, is_switching,
					is_verifying, is_held,	    is_committed, is_activating};

	for (size_t i = 0; i < sizeof(stages) / sizeof(*stages); i++) {
		for (enum victim v = 0; v < VICTIMS; v++) {
			world_new(3, 100 + i * VICTIMS + v);
			world_domain(1, "host1");
			world->holds_commit = i >= 6;
			migrate();
			if (i >= 7) {
				assert_true(world_wait(is_held, 60000));
				commit_held();
			}
			assert_true(world_wait(stages[i], 60000));
			strike(v);
			if (world->held && v % 2 && !is_over())
				commit_held();
			world->holds_commit = false;
			if (!world_wait(is_over, 200000))
				fail_msg("stage %zu, victim %d: the task is not over: source %d destination %d", i, v,
					 side(1) ? (int)side(1)->state : -1, side(2) ? (int)side(2)->state : -1);
			world_ms(45000);
			if (world->r.violation[0] || strcmp(dom(1)->host, "") == 0)
				print_message("stage %zu, victim %d\n", i, v);
			assert_settled();
			assert_string_not_equal(dom(1)->host, "");
			world_end();
		}
	}
}

static void test_migration_source_resumed_by_qemu_is_paused_again(void **state)
{
	unsigned seen = 0;

	for (uint64_t seed = 1; seed <= 150; seed++) {
		world_new(2, seed);
		world_domain(1, "host1");
		world->s.quiet = false;
		migrate();
		world_wait(is_over, 60000);
		world->s.quiet = true;
		world_ms(10000);
		seen += model_task(&world->f.m, task_id)->state == GANTRY__TASK_STATE__TASK_STATE_FAILED;
		assert_settled();
		world_end();
	}
	assert_true(seen > 0);
}

/* ---- fences ---- */

static void fence_and_wait(unsigned target)
{
	fence_run(&world->s, &world->s.host[2], world->s.host[target].name, false, false);
	world_ms(45000);
}

static void test_simulated_fence_device_works_fails_or_lies(void **state)
{
	struct sim_host *t;

	world_new(3, 10);
	t = &world->s.host[1];
	world_domain(1, "host1");
	fence_set_fault_mode(&world->s, t, FENCE_FAILS);
	fence_and_wait(1);
	assert_int_equal(world->fences_replied, 1);
	assert_true(world->fence_rc < 0 && t->powered);
	fence_set_fault_mode(&world->s, t, FENCE_WORKS);
	world->cut[2][0] = true; /* the controllers are out of reach */
	fence_and_wait(1);
	assert_true(world->fence_rc < 0 && t->powered);
	world->cut[2][0] = false;
	fence_run(&world->s, &world->s.host[2], "host1", false, false);
	world_ms(1000);
	assert_int_equal(world->fence_rc, 0);
	assert_null(vm_at(1, 1));
	assert_false(t->powered);
	world_ms(61000);
	assert_true(t->powered);
	fence_set_fault_mode(&world->s, t, FENCE_LIES);
	fence_and_wait(1);
	assert_true(world->fence_rc == 0 && t->powered && t->lied_about);
	assert_well();
	world_end();
}

static void test_failover_follows_confirmed_fencing(void **state)
{
	world_new(3, 11);
	world_domain(1, "host1");
	task_id = 0;
	world->out_of_quorum[1] = true;
	fence_run(&world->s, &world->s.host[2], "host1", false, false);
	world_ms(1000);
	world_do("{'host_state': {'name': 'host1', 'state': 'lost', 'incarnation': 1, 'reason': 'gone'}}");
	world_do("{'host_state': {'name': 'host1', 'state': 'fencing', 'incarnation': 1}}");
	world_do("{'host_state': {'name': 'host1', 'state': 'dead', 'incarnation': 1, 'confirmation': 'off'}}");
	world_ms(5000);
	assert_runs(1, 2);
	world_end();
}

/* ---- the checkers see what is wrong ---- */

static void expect_violation(const char *invariant)
{
	if (strncmp(world->r.violation, invariant, strlen(invariant)) != 0)
		fail_msg("expected %s, got '%s'", invariant, world->r.violation);
	world_end();
}

static void declare_dead_without_confirmation(void)
{
	world->out_of_quorum[1] = true;
	world_do("{'host_state': {'name': 'host1', 'state': 'lost', 'incarnation': 1, 'reason': 'gone'}}");
	world_do("{'host_state': {'name': 'host1', 'state': 'fencing', 'incarnation': 1}}");
	world_do("{'host_state': {'name': 'host1', 'state': 'dead', 'incarnation': 1, 'confirmation': 'a lie'}}");
	world_ms(5000);
}

static void test_simulator_detects_domain_restart_without_fencing(void **state)
{
	world_new(3, 12);
	world_domain(1, "host1");
	world->s.host[1].frozen = true; /* and would go on at its thaw */
	declare_dead_without_confirmation();
	expect_violation("unfenced-start");
	/* If a fence device lied, the platform is not to blame. */
	world_new(3, 12);
	world_domain(1, "host1");
	world->s.host[1].lied_about = true;
	declare_dead_without_confirmation();
	assert_well();
	assert_non_null(vm_at(2, 1));
	world_end();
}

static void test_simulator_detects_migration_committed_before_transfer_ends(void **state)
{
	world_new(2, 13);
	world_domain(1, "host1");
	migrate();
	assert_true(world_wait(is_copying, 20000));
	world_do("{'migrate_commit': {'task_id': %llu, 'generation': 2}}", (unsigned long long)task_id);
	expect_violation("migration-lost");
}

static void test_simulator_detects_agent_applying_stale_desired_state(void **state)
{
	Gantry__AgentGoals *old;

	world_new(2, 14);
	old = model_build_agent_goals(&world->f.m, "host1", 1, 3);
	world_domain(1, "host1");
	world->s.host[1].agent->index = 0; /* it forgets */
	agent_take_goals(&world->s, &world->s.host[1], old);
	gantry__agent_goals__free_unpacked(old, NULL);
	expect_violation("stale-generation");
}

static void test_simulator_detects_fencing_of_healthy_host_and_fence_storm(void **state)
{
	world_new(3, 15);
	world->s.host[1].healthy_us = 1;
	world_ms(20000);
	fence_and_wait(1);
	expect_violation("healthy-fenced");
	world_new(3, 16);
	fence_run(&world->s, &world->s.host[2], "host1", false, false);
	fence_run(&world->s, &world->s.host[2], "host3", false, false);
	world_ms(1000);
	expect_violation("fence-storm");
}

static void test_simulator_detects_running_domain_without_qemu_process(void **state)
{
	world_new(2, 17);
	world_domain(1, "host1");
	agent_stop(&world->s, &world->s.host[1]);
	qemu_fault_crash(&world->s, &world->s.host[1], 0);
	check_domains_settled(&world->s, world->f.m.state);
	expect_violation("liveness");
}

static void test_simulator_detects_missed_self_fence(void **state)
{
	world_new(2, 18);
	domain_with_isolation_stop(1, true);
	world->out_of_quorum[1] = true;
	for (int i = 0; i < 60 && !world->r.violation[0]; i++) {
		world->s.host[1].agent->selffence.last_quorate_ms = sim_clock_ms(&world->s, &world->s.host[1]);
		world_ms(500);
	}
	expect_violation("self-fence");
}

static uint64_t hash_of(uint64_t seed)
{
	uint64_t hash;

	world_new(2, seed);
	world_domain(1, "host1");
	migrate();
	world_ms(30000);
	hash = world->r.hash;
	world_end();
	return hash;
}

static void test_simulation_is_deterministic_per_seed(void **state)
{
	assert_int_equal(hash_of(5), hash_of(5));
	assert_int_not_equal(hash_of(5), hash_of(6));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_sim_agent_starts_pauses_and_stops_domain),
		cmocka_unit_test(test_sim_agent_reports_shutdown_and_crash),
		cmocka_unit_test(test_failed_start_is_retried_on_another_host),
		cmocka_unit_test(test_qemu_that_hangs_is_killed_by_a_destroy),
		cmocka_unit_test(test_agent_restart_leaves_domains_running),
		cmocka_unit_test(test_stale_desired_state_is_rejected_after_restart),
		cmocka_unit_test(test_quorum_loss_stops_only_ha_domains),
		cmocka_unit_test(test_sim_agent_self_fence_timer_pauses_without_clusterd),
		cmocka_unit_test(test_simulated_migration_completes),
		cmocka_unit_test(test_migration_abort_at_any_stage_keeps_guest_on_source),
		cmocka_unit_test(test_paused_guest_migrates_paused),
		cmocka_unit_test(test_guest_runs_once_after_any_crash_in_any_migration_stage),
		cmocka_unit_test(test_migration_source_resumed_by_qemu_is_paused_again),
		cmocka_unit_test(test_simulated_fence_device_works_fails_or_lies),
		cmocka_unit_test(test_failover_follows_confirmed_fencing),
		cmocka_unit_test(test_simulator_detects_domain_restart_without_fencing),
		cmocka_unit_test(test_simulator_detects_migration_committed_before_transfer_ends),
		cmocka_unit_test(test_simulator_detects_agent_applying_stale_desired_state),
		cmocka_unit_test(test_simulator_detects_fencing_of_healthy_host_and_fence_storm),
		cmocka_unit_test(test_simulator_detects_running_domain_without_qemu_process),
		cmocka_unit_test(test_simulator_detects_missed_self_fence),
		cmocka_unit_test(test_simulation_is_deterministic_per_seed),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
