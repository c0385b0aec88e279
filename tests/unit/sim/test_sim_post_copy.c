/* Post-copy in the simulator's agents: the guest runs on host2, and memory is still on host1. What is asserted is the
 * rule of docs/internals/model.md and docs/internals/agent.md: whatever can be mended costs the guest nothing, and
 * nothing hangs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/sim_migration_world.h"

static bool is_fetching(void)
{
	return side(2) && side(2)->state == SIDE_FETCHING && side(1) && side(1)->state == SIDE_SERVING;
}

/* The serial of the QEMU that the guest runs in. */
static uint64_t post_copy_begins(uint64_t seed)
{
	world_new(3, seed);
	world->s.o.post_copy = 1;
	world_domain(1, "host1");
	migrate();
	assert_true(world_wait(is_fetching, 60000));
	vm_at(1, 1)->left_us = 20 * SECOND;
	world_ms(1000);
	assert_well();
	assert_true(vm_at(2, 1)->missing && vm_at(2, 1)->q.phase == QEMU_RUNNING);
	assert_int_equal(vm_at(1, 1)->q.phase, QEMU_PAUSED);
	return vm_at(2, 1)->q.serial;
}

/* A QEMU that waits for a page may not speak to a new agent. */
static uint64_t post_copy_begins_with(uint64_t seed, bool responsive)
{
	uint64_t serial = post_copy_begins(seed);

	vm_at(2, 1)->locks_up = !responsive;
	return serial;
}

static void test_post_copy_task_completes_only_after_all_memory_is_transferred(void **state)
{
	uint64_t serial = post_copy_begins(400);

	world_ms(15000);
	assert_false(is_over());
	assert_true(world_wait(is_over, 10000));
	assert_int_equal(model_task(&world->f.m, task_id)->state, GANTRY__TASK_STATE__TASK_STATE_DONE);
	world_ms(2000);
	assert_null(vm_at(1, 1));
	assert_runs(1, 2);
	assert_int_equal(vm_at(2, 1)->q.serial, serial);
	world_end();
}

/* What can be mended costs the guest nothing; whoever has taken memory with him costs it a restart, and never more. */
static void test_any_crash_in_post_copy_costs_at_most_one_restart(void **state)
{
	for (enum victim v = 0; v < VICTIMS; v++) {
		bool mended = v == SOURCE_AGENT || v == DESTINATION_AGENT || v == NETWORK || v == STORE;
		uint64_t serial = post_copy_begins_with(410 + 10 * v, true);

		strike(v);
		assert_true(world_wait(is_over, 100000));
		assert_int_equal(model_task(&world->f.m, task_id)->state,
				 mended ? GANTRY__TASK_STATE__TASK_STATE_DONE : GANTRY__TASK_STATE__TASK_STATE_FAILED);
		world_ms(20000);
		assert_settled();
		assert_string_not_equal(dom(1)->host, "");
		assert_int_equal(dom(1)->generation, mended ? 2 : 3);
		assert_int_equal(dom(1)->restart_failures, v == DESTINATION_QEMU);
		if (mended)
			assert_int_equal(vm_at(2, 1)->q.serial, serial);
		world_end();
	}
}

static void test_domain_can_be_stopped_during_post_copy(void **state)
{
	for (int destroy = 0; destroy < 2; destroy++) {
		post_copy_begins(430 + destroy);
		world_do("{'domain_goal': {'domain': 'vm1', 'goal': 'stopped', 'how': '%s'}}",
			 destroy ? "destroy" : "shutdown");
		world_ms(destroy ? 3000 : 60000);
		assert_int_equal(dom(1)->state, STATE(STOPPED));
		assert_null(vm_at(1, 1));
		assert_null(vm_at(2, 1));
		assert_settled();
		assert_true(is_over());
		world_end();
	}
}

/* Both agents begin anew, and the network is cut meanwhile: all is found again. */
static void test_post_copy_survives_restart_of_both_agents(void **state)
{
	uint64_t serial = post_copy_begins_with(540, true);

	world->cut[2][1] = true;
	strike(SOURCE_AGENT);
	strike(DESTINATION_AGENT);
	world_ms(30000);
	assert_false(is_over());
	assert_true(vm_at(2, 1)->missing);
	world->cut[2][1] = false;
	assert_true(world_wait(is_over, 30000));
	world_ms(2000);
	assert_runs(1, 2);
	assert_int_equal(vm_at(2, 1)->q.serial, serial);
	world_end();
}

/* Nobody can bring it the page: its guest is started again, after a while. */
static void test_post_copy_with_unresponsive_qemu_restarts_guest(void **state)
{
	post_copy_begins_with(560, false);
	strike(DESTINATION_AGENT);
	world_ms(MIGRATION_RULE_SILENT_MS - 10000);
	assert_false(is_over());
	assert_true(world_wait(is_over, 20000));
	assert_int_equal(model_task(&world->f.m, task_id)->state, GANTRY__TASK_STATE__TASK_STATE_FAILED);
	world_ms(10000);
	assert_settled();
	assert_int_equal(dom(1)->generation, 3);
	assert_int_equal(dom(1)->restart_failures, 0);
	world_end();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_post_copy_task_completes_only_after_all_memory_is_transferred),
		cmocka_unit_test(test_any_crash_in_post_copy_costs_at_most_one_restart),
		cmocka_unit_test(test_domain_can_be_stopped_during_post_copy),
		cmocka_unit_test(test_post_copy_survives_restart_of_both_agents),
		cmocka_unit_test(test_post_copy_with_unresponsive_qemu_restarts_guest),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
