/* Direct connections between members, and what happens when one ends or falls silent. */
#include "tests/unit/node_world.h"

#include "clusterd/core/log/clog_internal.h"
#include "lib/base/deadlines.h"

static void connect(uint32_t a, uint32_t b, bool up)
{
	give(&w.m[a], (struct node_event){.type = NODE_EVENT_LINK, .u.link = {.node_id = b, .up = up}});
	give(&w.m[b], (struct node_event){.type = NODE_EVENT_LINK, .u.link = {.node_id = a, .up = up}});
	settle();
}

static void make_connected_cluster_of(uint32_t n)
{
	make_cluster(n);
	for (uint32_t a = 1; a <= n; a++)
		for (uint32_t b = a + 1; b <= n; b++)
			connect(a, b, true);
	/* The first one still goes over from the group. */
	note(&w.m[1], "first");
	w.to_group = 0;
}

static void make_connected_cluster(void)
{
	make_connected_cluster_of(3);
}

static uint64_t applied(uint32_t id)
{
	return node_model(w.m[id].node)->state->applied_index;
}

/* Its client may ask again: it is done once all the same. */
static void note_repeatable(uint32_t id)
{
	Gantry__Command *c = command(GANTRY__COMMAND__BODY_EVENT_RECORD);

	c->event_record = PB_NEW(Gantry__CmdEventRecord, gantry__cmd_event_record__init);
	pb_set_string(&c->event_record->subject, "cluster");
	pb_set_string(&c->event_record->kind, "note");
	pb_set_string(&c->client, "somebody");
	c->seq = 1;
	w.replies = 0;
	propose(&w.m[id], c);
}

static void assert_all_have(uint64_t index)
{
	for (uint32_t i = 1; i <= 3; i++)
		assert_int_equal(applied(i), index);
}

static void test_log_replication_over_direct_connections_bypasses_corosync(void **state)
{
	uint64_t before;

	make_connected_cluster();
	before = applied(1);
	for (uint32_t i = 1; i <= 3; i++) {
		note(&w.m[i], "n");
		assert_int_equal(w.status, GANTRY__STATUS__STATUS_OK);
	}
	assert_int_equal(w.to_group, 0);
	assert_all_have(before + 3);
	end();
}

/* The leader hears no ACK, so it announces nothing. */
static void test_follower_commits_own_command_without_leader_announcement(void **state)
{
	for (uint32_t n = 3; n <= 4; n++) {
		uint64_t before;

		make_connected_cluster_of(n);
		before = applied(1);
		for (uint32_t i = 1; i <= n; i++)
			w.m[i].disk_is_slow = true;
		note_repeatable(2);
		w.m[1].way_is_shut = true;
		/* One disk after the other, until they are a quorum. */
		for (uint32_t i = 1; i <= n / 2 + 1; i++) {
			assert_int_equal(w.replies, 0);
			w.m[i].disk_is_slow = false;
			settle();
		}
		assert_int_equal(w.replies, 1);
		assert_int_equal(applied(2), before + 1);
		assert_int_equal(applied(1), before);
		end();
	}
}

static void test_commit_announcements_are_batched_only_under_load(void **state)
{
	make_connected_cluster();
	w.now_ms += CLOG_STREAM_MS + 1;
	w.direct = w.may_wait = 0;
	note(&w.m[1], "alone");
	assert_int_equal(w.direct, 6);
	assert_int_equal(w.may_wait, 0);
	/* One round trip with each follower. */
	w.direct = 0;
	note(&w.m[1], "right after it");
	assert_int_equal(w.direct, 4);
	assert_int_equal(w.may_wait, 2);
	/* The follower that has proposed is told at once. */
	w.may_wait = 0;
	note(&w.m[2], "right after it");
	assert_int_equal(w.may_wait, 1);
	end();
}

static void note_until(uint64_t index)
{
	while (applied(1) < index)
		note(&w.m[1], "a text that makes the log and the state longer than a few chunks");
}

static void test_log_snapshots_wait_for_idle_or_are_staggered(void **state)
{
	const uint64_t every = LIMIT_STORE_SNAPSHOT_EVERY;

	make_connected_cluster();
	note_until(2 * every);
	assert_int_equal(w.m[1].snapshot, 0);
	assert_in_range(w.m[2].snapshot, every, 2 * every);
	assert_in_range(w.m[3].snapshot, w.m[2].snapshot + every / 10, 2 * every);
	pass_time(NODE_TICK_MS);
	assert_int_equal(w.m[1].snapshot, 0);
	pass_time(NODE_TICK_MS);
	assert_in_range(w.m[1].snapshot, 2 * every, applied(1));
	end();
}

static void catch_up_in_small_chunks(void)
{
	w.most_queued = 0;
	w.m[3].in_group = true;
	regroup();
	assert_all_have(applied(1));
	assert_in_range(w.most_queued, CLOG_PACED_CHUNK_BYTES / 2, 2 * CLOG_PACED_CHUNK_BYTES);
}

static void test_log_catch_up_does_not_saturate_corosync(void **state)
{
	make_connected_cluster();
	lose(3);
	note_until(2000);
	catch_up_in_small_chunks();
	/* Now with a snapshot, which the leader takes even if there is no pause. */
	lose(3);
	note_until(4 * LIMIT_STORE_SNAPSHOT_EVERY);
	assert_int_equal(w.m[1].snapshot, applied(1));
	for (int i = 0; i < 2; i++) {
		give(&w.m[1],
		     (struct node_event){.type = NODE_EVENT_SNAPSHOT_DONE, .u.snapshot_done.index = w.m[1].snapshot});
		note_until(5 * LIMIT_STORE_SNAPSHOT_EVERY);
		pass_time(2 * NODE_TICK_MS);
	}
	catch_up_in_small_chunks();
	assert_int_equal(w.m[3].installs, 1);
	end();
}

static void test_log_replication_falls_back_to_corosync_if_direct_connection_closes(void **state)
{
	uint64_t before;

	make_connected_cluster();
	before = applied(1);
	w.m[3].way_is_shut = true;
	note(&w.m[1], "n");
	note(&w.m[2], "n");
	assert_int_equal(applied(1), before + 2);
	assert_int_equal(applied(3), before);
	connect(1, 3, false);
	assert_all_have(before + 2);
	note(&w.m[2], "n");
	assert_all_have(before + 3);
	/* And back. */
	w.m[3].way_is_shut = false;
	connect(1, 3, true);
	note(&w.m[1], "n");
	w.to_group = 0;
	note(&w.m[3], "n");
	assert_int_equal(w.to_group, 0);
	assert_all_have(before + 5);
	end();
}

static void test_log_replication_falls_back_to_corosync_if_direct_connection_hangs(void **state)
{
	uint64_t before;

	make_connected_cluster();
	before = applied(1);
	w.m[3].way_is_shut = true;
	note(&w.m[1], "n");
	pass_time(CLOG_DIRECT_WAIT_MS / 2);
	assert_int_equal(applied(3), before);
	pass_time(CLOG_DIRECT_WAIT_MS);
	assert_all_have(before + 1);
	note(&w.m[2], "n");
	assert_all_have(before + 2);
	end();
}

static void test_out_of_order_log_append_waits_for_predecessors(void **state)
{
	uint64_t before;

	make_connected_cluster();
	connect(1, 3, false);
	before = applied(1);
	w.m[3].group_is_late = true;
	note(&w.m[1], "by the group");
	connect(1, 3, true);
	note(&w.m[1], "directly");
	note(&w.m[1], "directly");
	assert_int_equal(applied(1), before + 3);
	assert_int_equal(applied(3), before);
	goes_on(&w.m[3]);
	assert_all_have(before + 3);
	end();
}

static void test_command_lost_with_connection_is_applied_exactly_once(void **state)
{
	uint64_t before;

	make_connected_cluster();
	before = applied(1);
	/* Lost on its way to the leader, then the answer to it. */
	w.m[1].way_is_shut = true;
	note_repeatable(3);
	assert_int_equal(w.replies, 0);
	connect(1, 3, false);
	w.m[1].way_is_shut = false;
	pass_time(NODE_TICK_MS);
	assert_int_equal(w.replies, 1);
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_OK);
	assert_all_have(before + 1);
	end();
}

/* As when it misses another host's token just then. */
static void corosync_ends_unheard(uint32_t id)
{
	give(&w.m[id], (struct node_event){.type = NODE_EVENT_DISCONNECTED,
					   .u.disconnected = {.ended = true, .text = "corosync is gone"}});
	w.m[id].in_group = false;
	settle();
	regroup();
}

static void test_host_announcing_corosync_shutdown_gets_grace_period(void **state)
{
	make_connected_cluster();
	corosync_ends_unheard(3);
	pass_time(DEADLINE_RETURN_MS - 1000);
	assert_int_equal(w.m[1].fences, 0);
	w.m[3].in_group = true;
	regroup();
	pass_time(DEADLINE_RETURN_MS);
	assert_int_equal(w.m[1].fences, 0);
	corosync_ends_unheard(3);
	pass_time(DEADLINE_RETURN_MS + 1000);
	assert_int_equal(w.m[1].fences, 1);
	end();
}

static void test_host_leaving_unannounced_is_fenced_immediately(void **state)
{
	make_connected_cluster();
	w.m[1].way_is_shut = w.m[2].way_is_shut = true;
	corosync_ends_unheard(3);
	pass_time(5000);
	assert_int_equal(w.m[1].fences, 1);
	end();
}

/* The gossip of each second, which is how the members hear each other through corosync. */
static void pass_time_with_gossip(uint64_t ms)
{
	for (; ms; ms -= DEADLINE_GOSSIP_MS) {
		for (uint32_t i = 1; i <= w.n; i++)
			if (w.m[i].in_group)
				give(&w.m[i], (struct node_event){.type = NODE_EVENT_GOSSIP, .u.soft.kind = 1});
		settle();
		pass_time(DEADLINE_GOSSIP_MS);
	}
}

/* corosync notices it after its token and consensus timeouts. */
static void split_ring_without(uint32_t id)
{
	pass_time_with_gossip(3000);
	w.is_group_split = true;
	pass_time(2200);
	w.is_group_split = w.m[id].in_group = false;
	regroup();
}

static void test_member_that_responds_outside_of_ring_is_not_fenced(void **state)
{
	make_connected_cluster();
	split_ring_without(3);
	pass_time_with_gossip(15000);
	assert_int_equal(model_host(node_model(w.m[1].node), "host3")->state, GANTRY__HOST_STATE__HOST_STATE_ONLINE);
	w.m[3].in_group = true;
	regroup();
	pass_time_with_gossip(30000);
	assert_int_equal(w.m[1].fences, 0);
	end();
}

static void test_member_that_stays_outside_of_ring_is_fenced(void **state)
{
	make_connected_cluster();
	split_ring_without(3);
	pass_time_with_gossip(DEADLINE_KILL_MS);
	assert_int_equal(w.m[1].fences, 1);
	end();
}

static void test_member_that_fails_outside_of_ring_is_fenced_soon(void **state)
{
	make_connected_cluster();
	split_ring_without(3);
	pass_time_with_gossip(2000);
	assert_int_equal(w.m[1].fences, 0);
	w.m[3].hung = true;
	pass_time_with_gossip(DEADLINE_HEARD_MS + 1000);
	assert_int_equal(w.m[1].fences, 1);
	end();
}

static void test_dead_member_is_fenced_without_waiting_for_heartbeats(void **state)
{
	make_connected_cluster();
	pass_time_with_gossip(3000);
	w.m[3].hung = true;
	lose(3);
	pass_time(2 * NODE_TICK_MS);
	assert_int_equal(w.m[1].fences, 1);
	end();
}

/* Two members, each alone in its ring. The corosync of `hung` notices nothing; 0: neither hangs. */
static void split_ring_of_two(uint32_t hung)
{
	pass_time_with_gossip(3000);
	w.is_group_split = true;
	pass_time(2200);
	for (uint32_t id = 1; id <= 2; id++) {
		if (id == hung)
			continue;
		give(&w.m[id], (struct node_event){.type = NODE_EVENT_RING, .u.ring = {.nodes = &id, .n = 1}});
		give(&w.m[id], (struct node_event){.type = NODE_EVENT_VIEW,
						   .u.view = {.id = ++w.view, .members = &id, .n_members = 1}});
	}
}

/* Returns the ms until the member asks its fence device whether the other one is off. */
static uint64_t time_until_fence_run(uint32_t id)
{
	uint64_t began_ms = w.now_ms;

	while (!w.m[id].fences && w.now_ms - began_ms < DEADLINE_KILL_MS)
		pass_time(NODE_TICK_MS);
	return w.now_ms - began_ms;
}

static void test_two_members_wait_equally_long_for_rings_to_merge(void **state)
{
	make_connected_cluster_of(2);
	split_ring_of_two(0);
	assert_in_range(time_until_fence_run(1), 5900, 6100);
	assert_in_range(time_until_fence_run(2), 0, 100);
	end();
}

static void test_lower_node_id_does_not_wait_if_its_heartbeats_are_lost(void **state)
{
	make_connected_cluster_of(2);
	w.m[2].way_is_shut = true;
	split_ring_of_two(0);
	assert_in_range(time_until_fence_run(1), 0, 100);
	assert_in_range(time_until_fence_run(2), 0, 100);
	end();
}

static void test_higher_node_id_does_not_wait_longer_for_hung_corosync(void **state)
{
	make_connected_cluster_of(2);
	split_ring_of_two(1);
	assert_in_range(time_until_fence_run(2), 0, 100);
	end();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_log_replication_over_direct_connections_bypasses_corosync),
		cmocka_unit_test(test_follower_commits_own_command_without_leader_announcement),
		cmocka_unit_test(test_commit_announcements_are_batched_only_under_load),
		cmocka_unit_test(test_log_snapshots_wait_for_idle_or_are_staggered),
		cmocka_unit_test(test_log_catch_up_does_not_saturate_corosync),
		cmocka_unit_test(test_log_replication_falls_back_to_corosync_if_direct_connection_closes),
		cmocka_unit_test(test_log_replication_falls_back_to_corosync_if_direct_connection_hangs),
		cmocka_unit_test(test_out_of_order_log_append_waits_for_predecessors),
		cmocka_unit_test(test_command_lost_with_connection_is_applied_exactly_once),
		cmocka_unit_test(test_host_announcing_corosync_shutdown_gets_grace_period),
		cmocka_unit_test(test_host_leaving_unannounced_is_fenced_immediately),
		cmocka_unit_test(test_member_that_responds_outside_of_ring_is_not_fenced),
		cmocka_unit_test(test_member_that_stays_outside_of_ring_is_fenced),
		cmocka_unit_test(test_member_that_fails_outside_of_ring_is_fenced_soon),
		cmocka_unit_test(test_dead_member_is_fenced_without_waiting_for_heartbeats),
		cmocka_unit_test(test_two_members_wait_equally_long_for_rings_to_merge),
		cmocka_unit_test(test_lower_node_id_does_not_wait_if_its_heartbeats_are_lost),
		cmocka_unit_test(test_higher_node_id_does_not_wait_longer_for_hung_corosync),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
