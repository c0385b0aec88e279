/* What a host asks the cluster, and tells gantry-replica, before it may write its copy of a volume alone. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "agent/core/copy_rule.h"

static Gantry__VolumeCopy copy = GANTRY__VOLUME_COPY__INIT;
static Gantry__Volume volume = GANTRY__VOLUME__INIT;
static Gantry__ReplicaReport said = GANTRY__REPLICA_REPORT__INIT;
static struct copy_memory memory;
static uint64_t now_ms = 1;

static int set_up(void **state)
{
	copy.host = "hostB";
	copy.state = GANTRY__COPY_STATE__COPY_STATE_CURRENT;
	copy.index = 10;
	copy.generation = 0;
	volume.host = "hostA";
	volume.copy = &copy;
	volume.unwritten = false;
	said.state = GANTRY__REPLICA_STATE__REPLICA_STATE_EQUAL;
	said.round = 1;
	said.needs_old = copy.awaited = false;
	memory = (struct copy_memory){0};
	return 0;
}

static void log_says(Gantry__CopyState state, uint64_t index)
{
	copy.state = state;
	copy.index = index;
}

static void expect(int order, bool asks, Gantry__CopyState state)
{
	struct copy_step step = copy_rule(&volume, "hostA", &said, now_ms, &memory);

	assert_int_equal(step.order, order);
	assert_int_equal(step.asks, asks);
	if (asks)
		assert_int_equal(step.state, state);
}

#define OLD GANTRY__COPY_STATE__COPY_STATE_OLD
#define CURRENT GANTRY__COPY_STATE__COPY_STATE_CURRENT

static void test_degraded_writes_wait_for_cluster_approval(void **state)
{
	said.state = GANTRY__REPLICA_STATE__REPLICA_STATE_LOST;
	expect(COPY_NOTHING, true, OLD);
	expect(COPY_NOTHING, true, OLD);
	log_says(OLD, 11);
	expect(COPY_GO_ALONE, false, 0);
}

static void test_stale_approval_does_not_cover_new_replica_loss(void **state)
{
	/* A request CURRENT may be on its way. */
	log_says(OLD, 10);
	said.state = GANTRY__REPLICA_STATE__REPLICA_STATE_LOST;
	expect(COPY_NOTHING, true, OLD);
	log_says(CURRENT, 11);
	expect(COPY_NOTHING, true, OLD);
	log_says(OLD, 12);
	expect(COPY_GO_ALONE, false, 0);
	said.round = 2;
	expect(COPY_NOTHING, true, OLD);
}

static void test_replica_becomes_current_after_resync(void **state)
{
	log_says(OLD, 10);
	said.state = GANTRY__REPLICA_STATE__REPLICA_STATE_CATCHING_UP;
	expect(COPY_CONNECT, false, 0);
	said.state = GANTRY__REPLICA_STATE__REPLICA_STATE_EQUAL;
	expect(COPY_NOTHING, true, CURRENT);
	log_says(CURRENT, 11);
	expect(COPY_CONNECT, false, 0);
}

static void test_start_waits_for_current_peer_replica(void **state)
{
	said.state = GANTRY__REPLICA_STATE__REPLICA_STATE_NEW;
	expect(COPY_CONNECT, false, 0);
	log_says(OLD, 11);
	expect(COPY_NOTHING, true, OLD);
}

static void test_secondary_host_serves_its_replica(void **state)
{
	volume.host = "hostB";
	copy.host = "hostA";
	expect(COPY_SERVE, false, 0);
}

static void test_missing_replica_is_not_waited_for(void **state)
{
	said.state = GANTRY__REPLICA_STATE__REPLICA_STATE_NEW;
	volume.copy = NULL;
	expect(COPY_GO_ALONE, false, 0);
	said.state = GANTRY__REPLICA_STATE__REPLICA_STATE_ALONE;
	expect(COPY_NOTHING, false, 0);

	/* One that is being created becomes old, unless the volume is as empty as it. */
	said.state = GANTRY__REPLICA_STATE__REPLICA_STATE_NEW;
	volume.copy = &copy;
	log_says(GANTRY__COPY_STATE__COPY_STATE_NEW, 11);
	expect(COPY_GO_ALONE, false, 0);
	volume.unwritten = true;
	expect(COPY_NOTHING, true, OLD);
}

static void test_guest_does_not_wait_for_replica_comparison(void **state)
{
	said.state = GANTRY__REPLICA_STATE__REPLICA_STATE_CATCHING_UP;
	expect(COPY_CONNECT, false, 0);
	said.needs_old = true;
	expect(COPY_NOTHING, true, OLD);
	log_says(OLD, 11);
	expect(COPY_GO_ALONE, false, 0);
}

static void test_migration_waits_for_resync_while_it_progresses(void **state)
{
	log_says(OLD, 10);
	copy.awaited = true;
	said.state = GANTRY__REPLICA_STATE__REPLICA_STATE_CATCHING_UP;
	for (said.remaining_bytes = 5; said.remaining_bytes > 1; said.remaining_bytes--) {
		expect(COPY_CONNECT, false, 0);
		now_ms += COPY_STUCK_MS;
	}
	/* A connection that breaks again and again is no progress. */
	said.round++;
	now_ms++;
	expect(COPY_NOTHING, true, OLD);
	assert_true(copy_rule(&volume, "hostA", &said, now_ms, &memory).stuck);
	copy.awaited = false;
	expect(COPY_CONNECT, false, 0);
}

/* Otherwise each start and each migration would leave the volume with one current copy for a moment. */
static void test_secondary_gets_grace_period_after_domain_start_or_migration(void **state)
{
	copy.generation = 2;
	said.state = GANTRY__REPLICA_STATE__REPLICA_STATE_LOST;
	expect(COPY_CONNECT, false, 0);
	now_ms += COPY_MEETING_MS;
	expect(COPY_NOTHING, true, OLD);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(test_degraded_writes_wait_for_cluster_approval, set_up),
		cmocka_unit_test_setup(test_stale_approval_does_not_cover_new_replica_loss, set_up),
		cmocka_unit_test_setup(test_replica_becomes_current_after_resync, set_up),
		cmocka_unit_test_setup(test_start_waits_for_current_peer_replica, set_up),
		cmocka_unit_test_setup(test_secondary_host_serves_its_replica, set_up),
		cmocka_unit_test_setup(test_missing_replica_is_not_waited_for, set_up),
		cmocka_unit_test_setup(test_guest_does_not_wait_for_replica_comparison, set_up),
		cmocka_unit_test_setup(test_migration_waits_for_resync_while_it_progresses, set_up),
		cmocka_unit_test_setup(test_secondary_gets_grace_period_after_domain_start_or_migration, set_up),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
