/* What a host asks the cluster, and tells gantry-replica, before it may write its replica of a volume alone. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "agent/core/replica_rule.h"

static Gantry__VolumeReplica replica = GANTRY__VOLUME_REPLICA__INIT;
static Gantry__Volume volume = GANTRY__VOLUME__INIT;
static Gantry__ReplicaReport reported = GANTRY__REPLICA_REPORT__INIT;
static struct replica_memory memory;
static uint64_t now_ms = 1;

static int set_up(void **state)
{
	replica.host = "hostB";
	replica.state = GANTRY__SECONDARY_STATE__SECONDARY_STATE_CURRENT;
	replica.index = 10;
	replica.generation = 0;
	volume.host = "hostA";
	volume.replica = &replica;
	volume.unwritten = false;
	reported.state = GANTRY__REPLICA_STATE__REPLICA_STATE_EQUAL;
	reported.round = 1;
	reported.needs_old = replica.awaited = false;
	memory = (struct replica_memory){0};
	return 0;
}

static void set_committed_state(Gantry__SecondaryState state, uint64_t index)
{
	replica.state = state;
	replica.index = index;
}

static void expect(int order, bool wants_change, Gantry__SecondaryState state)
{
	struct replica_step step = replica_choose_next_action(&volume, "hostA", &reported, now_ms, &memory);

	assert_int_equal(step.order, order);
	assert_int_equal(step.requests, wants_change);
	if (wants_change)
		assert_int_equal(step.state, state);
}

#define OLD GANTRY__SECONDARY_STATE__SECONDARY_STATE_OLD
#define CURRENT GANTRY__SECONDARY_STATE__SECONDARY_STATE_CURRENT

static void test_writes_wait_until_cluster_marks_unreachable_replica_stale(void **state)
{
	reported.state = GANTRY__REPLICA_STATE__REPLICA_STATE_LOST;
	expect(REPLICA_NOTHING, true, OLD);
	expect(REPLICA_NOTHING, true, OLD);
	set_committed_state(OLD, 11);
	expect(REPLICA_GO_STANDALONE, false, 0);
}

static void test_each_replica_loss_needs_new_cluster_approval_for_degraded_writes(void **state)
{
	/* A request CURRENT may be on its way. */
	set_committed_state(OLD, 10);
	reported.state = GANTRY__REPLICA_STATE__REPLICA_STATE_LOST;
	expect(REPLICA_NOTHING, true, OLD);
	set_committed_state(CURRENT, 11);
	expect(REPLICA_NOTHING, true, OLD);
	set_committed_state(OLD, 12);
	expect(REPLICA_GO_STANDALONE, false, 0);
	reported.round = 2;
	expect(REPLICA_NOTHING, true, OLD);
}

static void test_replica_becomes_current_after_resync(void **state)
{
	set_committed_state(OLD, 10);
	reported.state = GANTRY__REPLICA_STATE__REPLICA_STATE_CATCHING_UP;
	expect(REPLICA_CONNECT, false, 0);
	reported.state = GANTRY__REPLICA_STATE__REPLICA_STATE_EQUAL;
	expect(REPLICA_NOTHING, true, CURRENT);
	set_committed_state(CURRENT, 11);
	expect(REPLICA_CONNECT, false, 0);
}

static void test_starting_primary_connects_to_up_to_date_replica_before_writing(void **state)
{
	reported.state = GANTRY__REPLICA_STATE__REPLICA_STATE_NEW;
	expect(REPLICA_CONNECT, false, 0);
	set_committed_state(OLD, 11);
	expect(REPLICA_NOTHING, true, OLD);
}

static void test_secondary_host_serves_its_replica(void **state)
{
	volume.host = "hostB";
	replica.host = "hostA";
	expect(REPLICA_SERVE, false, 0);
}

static void test_primary_writes_without_waiting_if_volume_has_no_replica_yet(void **state)
{
	reported.state = GANTRY__REPLICA_STATE__REPLICA_STATE_NEW;
	volume.replica = NULL;
	expect(REPLICA_GO_STANDALONE, false, 0);
	reported.state = GANTRY__REPLICA_STATE__REPLICA_STATE_ALONE;
	expect(REPLICA_NOTHING, false, 0);

	/* One that is being created becomes old, unless the volume is as empty as it. */
	reported.state = GANTRY__REPLICA_STATE__REPLICA_STATE_NEW;
	volume.replica = &replica;
	set_committed_state(GANTRY__SECONDARY_STATE__SECONDARY_STATE_NEW, 11);
	expect(REPLICA_GO_STANDALONE, false, 0);
	volume.unwritten = true;
	expect(REPLICA_NOTHING, true, OLD);
}

static void test_guest_writes_do_not_wait_for_replica_resync(void **state)
{
	reported.state = GANTRY__REPLICA_STATE__REPLICA_STATE_CATCHING_UP;
	expect(REPLICA_CONNECT, false, 0);
	reported.needs_old = true;
	expect(REPLICA_NOTHING, true, OLD);
	set_committed_state(OLD, 11);
	expect(REPLICA_GO_STANDALONE, false, 0);
}

static void test_migration_waits_for_resync_while_it_progresses(void **state)
{
	set_committed_state(OLD, 10);
	replica.awaited = true;
	reported.state = GANTRY__REPLICA_STATE__REPLICA_STATE_CATCHING_UP;
	for (reported.remaining_bytes = 5; reported.remaining_bytes > 1; reported.remaining_bytes--) {
		expect(REPLICA_CONNECT, false, 0);
		now_ms += REPLICA_STUCK_MS;
	}
	/* A connection that breaks again and again is no progress. */
	reported.round++;
	now_ms++;
	expect(REPLICA_NOTHING, true, OLD);
	assert_true(replica_choose_next_action(&volume, "hostA", &reported, now_ms, &memory).stuck);
	replica.awaited = false;
	expect(REPLICA_CONNECT, false, 0);
}

/* Otherwise each start and each migration would leave the volume with one current replica for a moment. */
static void test_replica_gets_time_to_connect_after_domain_start_or_migration(void **state)
{
	replica.generation = 2;
	reported.state = GANTRY__REPLICA_STATE__REPLICA_STATE_LOST;
	expect(REPLICA_CONNECT, false, 0);
	now_ms += REPLICA_MEETING_MS;
	expect(REPLICA_NOTHING, true, OLD);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(test_writes_wait_until_cluster_marks_unreachable_replica_stale, set_up),
		cmocka_unit_test_setup(test_each_replica_loss_needs_new_cluster_approval_for_degraded_writes, set_up),
		cmocka_unit_test_setup(test_replica_becomes_current_after_resync, set_up),
		cmocka_unit_test_setup(test_starting_primary_connects_to_up_to_date_replica_before_writing, set_up),
		cmocka_unit_test_setup(test_secondary_host_serves_its_replica, set_up),
		cmocka_unit_test_setup(test_primary_writes_without_waiting_if_volume_has_no_replica_yet, set_up),
		cmocka_unit_test_setup(test_guest_writes_do_not_wait_for_replica_resync, set_up),
		cmocka_unit_test_setup(test_migration_waits_for_resync_while_it_progresses, set_up),
		cmocka_unit_test_setup(test_replica_gets_time_to_connect_after_domain_start_or_migration, set_up),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
