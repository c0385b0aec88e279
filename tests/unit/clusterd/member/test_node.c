/* Whole members with a group and disks in memory that act immediately: when a member has to stop, and when half of the
 * voters continue alone. The simulator (tests/sim) covers faults and races. */
#include "tests/unit/node_world.h"

/* ---- a state of its own ------------------------------------------------------------- */

static void corrupt(struct member *m)
{
	((Gantry__ClusterModel *)node_model(m->node)->state)->hosts[0]->cpus = 99;
}

static void test_member_with_diverged_state_stops_and_others_continue(void **state)
{
	make_cluster(3);
	give(&w.m[2], (struct node_event){.type = NODE_EVENT_AGENT, .u.agent.connected = true});
	pass_time(1000);
	assert_true(w.m[2].quorate > 0);
	corrupt(&w.m[2]);
	for (int i = 0; i < 12; i++)
		note(&w.m[1], "n");
	assert_true(w.m[2].stopped);
	assert_false(w.m[1].stopped || w.m[3].stopped);
	assert_state(2, "its state differs from that of the other hosts");
	/* Its agent is told nothing any more, least of all that there is no quorum: the domains go on. */
	w.m[2].quorate = w.m[2].not_quorate = w.m[2].goals = 0;
	pass_time(3000);
	assert_int_equal(w.m[2].quorate + w.m[2].not_quorate + w.m[2].goals, 0);
	w.m[2].in_group = false;
	regroup();
	note(&w.m[3], "after");
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_OK);
	note(&w.m[2], "no");
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_UNAVAILABLE);
	end();
}

static void test_leader_with_diverged_state_stops(void **state)
{
	struct clog_status st;

	make_cluster(3);
	node_clog_status(w.m[1].node, &st);
	assert_int_equal(st.leader, 1);
	corrupt(&w.m[1]);
	for (int i = 0; i < 12; i++)
		note(&w.m[1], "n");
	assert_true(w.m[1].stopped);
	assert_false(w.m[2].stopped || w.m[3].stopped);
	w.m[1].in_group = false;
	regroup();
	note(&w.m[2], "after");
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_OK);
	end();
}

static void test_both_members_stop_if_two_node_state_diverges(void **state)
{
	make_cluster(2);
	corrupt(&w.m[2]);
	for (int i = 0; i < 12; i++)
		note(&w.m[1], "n");
	assert_true(w.m[1].stopped && w.m[2].stopped);
	assert_state(1, "nobody has a majority");
	end();
}

static void test_member_with_diverged_state_stops_at_next_membership_change(void **state)
{
	make_cluster(3);
	corrupt(&w.m[3]);
	regroup();
	assert_true(w.m[3].stopped);
	assert_false(w.m[1].stopped || w.m[2].stopped);
	end();
}

/* ---- what cannot go on ------------------------------------------------------------------ */

static void test_cluster_continues_without_newly_elected_leader_that_hangs(void **state)
{
	make_cluster(3);
	/* It still states where it is, and is not heard of again, although corosync goes on counting it in. */
	w.m[1].hung = true;
	regroup();
	pass_time(20000);
	assert_state(2, "copying the cluster's log");
	pass_time(15000);
	w.replies = 0;
	note(&w.m[2], "goes on");
	assert_int_equal(w.replies, 1);
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_OK);
	end();
}

static void test_lost_log_is_recovered_from_temporarily_silent_leader(void **state)
{
	make_cluster(3);
	node_free(w.m[3].node);
	begin_with(&w.m[3], &(struct clog_disk_state){0}, true);
	w.m[1].hung = w.m[2].disk_is_slow = true;
	regroup();
	/* It may state nothing, so it cannot ask the others for a new round either: it stays in theirs. */
	pass_time(10000);
	assert_state(3, "copying the cluster's log");
	w.m[2].disk_is_slow = false;
	goes_on(&w.m[1]);
	pass_time(5000);
	assert_state(3, "normal");
	end();
}

/* Its power goes before another command comes: it must still know the hosts, to ask them whether it is in the cluster.
 */
static void test_recovered_log_persists_its_commit_index(void **state)
{
	struct clog_status before;

	make_cluster(3);
	node_clog_status(w.m[1].node, &before);
	node_free(w.m[3].node);
	begin_with(&w.m[3], &(struct clog_disk_state){0}, true);
	regroup();
	assert_state(3, "normal");
	assert_true(before.commit_index > 3 && w.m[3].durable_commit >= before.commit_index);
	end();
}

static void test_member_with_full_disk_stops_and_reports_it(void **state)
{
	make_cluster(3);
	w.m[3].disk_fails = true;
	note(&w.m[1], "n");
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_OK);
	assert_true(w.m[3].stopped);
	assert_state(3, "its log cannot be written: no space left on device; free some space");
	note(&w.m[2], "n");
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_OK);
	end();
}

/* An ACK costs every member a wakeup, and corosync a turn of its token. */
static void test_follower_does_not_ack_already_committed_log_entry(void **state)
{
	make_cluster(3);
	w.replies = 0;
	w.m[3].disk_is_slow = true;
	note(&w.m[1], "committed by the others");
	assert_int_equal(w.replies, 1);
	w.m[3].disk_is_slow = false;
	complete_disk_writes(&w.m[3]);
	assert_null(w.head);
	/* Its next one counts for all. */
	w.m[2].disk_is_slow = true;
	note(&w.m[1], "committed by its ACK");
	assert_int_equal(w.replies, 2);
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_OK);
	end();
}

static void test_command_of_newer_feature_level_is_not_applied(void **state)
{
	struct clog_disk_state disk = {.accepted_epoch = 1, .commit_index = 1};
	Gantry__Command *c = command(GANTRY__COMMAND__BODY_EVENT_RECORD);
	struct buf packed = {0};

	memset(&w, 0, sizeof(w));
	w.tail = &w.head;
	w.n = 1;
	w.m[1].id = 1;
	snprintf(w.m[1].host, sizeof(w.m[1].host), "host1");
	c->version = LEVEL_NEWEST + 1;
	c->event_record = PB_NEW(Gantry__CmdEventRecord, gantry__cmd_event_record__init);
	pb_pack(c, &packed);
	gantry__command__free_unpacked(c, NULL);
	disk.entries = mem_alloc(sizeof(*disk.entries));
	disk.entries[0] = PB_NEW(Gantry__LogEntry, gantry__log_entry__init);
	disk.entries[0]->index = disk.entries[0]->epoch = 1;
	pb_set_bytes(&disk.entries[0]->command, packed.data, packed.len);
	disk.n_entries = 1;
	buf_free(&packed);
	begin(&w.m[1], &disk);
	assert_true(w.m[1].stopped);
	assert_state(1, "install the cluster's release on this host");
	assert_int_equal(node_model(w.m[1].node)->state->applied_index, 0);
	end();
}

/* ---- half of the voters --------------------------------------------------------------------- */

static void fenced(uint32_t by, uint32_t target, int rc)
{
	give(&w.m[by], (struct node_event){.type = NODE_EVENT_FENCED,
					   .u.fenced = {.host = w.m[target].host, .rc = rc, .text = "off"}});
	settle();
}

static void test_two_node_survivor_regains_quorum_only_after_fencing_peer(void **state)
{
	make_cluster(2);
	lose(2);
	note(&w.m[1], "n");
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_NO_QUORUM);
	pass_time(200);
	assert_int_equal(w.m[1].fences, 1);
	assert_string_equal(w.m[1].fencing, "host2");
	fenced(1, 2, -5);
	pass_time(2000);
	note(&w.m[1], "n");
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_NO_QUORUM);
	pass_time(6000);
	assert_int_equal(w.m[1].fences, 2);
	fenced(1, 2, 0);
	pass_time(200);
	note(&w.m[1], "n");
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_OK);
	assert_int_equal(node_model(w.m[1].node)->state->n_voters, 1);
	/* It comes back with an older log, and votes again. */
	w.m[2].in_group = true;
	regroup();
	pass_time(3000);
	assert_int_equal(node_model(w.m[1].node)->state->n_voters, 2);
	assert_int_equal(node_model(w.m[2].node)->state->applied_index, node_model(w.m[1].node)->state->applied_index);
	end();
}

static struct clog_disk_state disk_of_voters(void)
{
	struct clog_disk_state disk = {
		.accepted_epoch = 1, .snapshot_index = 1, .snapshot_epoch = 1, .commit_index = 1, .n_voters = 2};

	disk.voters = mem_alloc(2 * sizeof(*disk.voters));
	disk.voters[0] = 1;
	disk.voters[1] = 2;
	return disk;
}

static void test_lone_restarted_host_of_two_needs_manual_fence_confirmation(void **state)
{
	struct clog_disk_state disk = disk_of_voters();
	struct buf snapshot = {0};
	struct node_options o = {.host = "host1", .act = act, .data = &w.m[1]};
	Gantry__Command *c = command(GANTRY__COMMAND__BODY_FENCE_CONFIRM);

	make_cluster(2);
	model_serialize(node_model(w.m[1].node), &snapshot);
	disk.snapshot_index = disk.commit_index = node_model(w.m[1].node)->state->applied_index;
	disk.snapshot_epoch = disk.accepted_epoch = node_model(w.m[1].node)->state->applied_epoch;
	node_free(w.m[1].node);
	w.m[1].node = node_new(&o);
	w.m[1].fences = 0;
	assert_int_equal(node_load_model_snapshot(w.m[1].node, snapshot.data, snapshot.len, NULL), 0);
	buf_free(&snapshot);
	node_start_as_member(w.m[1].node, 1, &disk, false, w.now_ms);
	lose(2);
	pass_time(20000);
	assert_int_equal(w.m[1].fences, 0);
	note(&w.m[1], "n");
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_NO_QUORUM);
	c->fence_confirm = PB_NEW(Gantry__CmdFenceConfirm, gantry__cmd_fence_confirm__init);
	pb_set_string(&c->fence_confirm->host, "host2");
	propose(&w.m[1], c);
	pass_time(3000);
	note(&w.m[1], "n");
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_OK);
	end();
}

static void test_invariant_violation_is_reported_without_stopping_members(void **state)
{
	struct clog_disk_state disk = disk_of_voters();
	struct node_options o = {.host = "host1", .act = act, .data = &w.m[1]};
	struct buf snapshot = {0};
	const Gantry__ClusterModel *s;

	make_cluster(2);
	s = node_model(w.m[1].node)->state;
	assert_string_equal(node_invariant_violations(w.m[1].node), "");
	s->events[s->n_events - 1]->id = s->events[s->n_events - 2]->id;
	model_serialize(node_model(w.m[1].node), &snapshot);
	disk.snapshot_index = disk.commit_index = s->applied_index;
	disk.snapshot_epoch = disk.accepted_epoch = s->applied_epoch;
	node_free(w.m[1].node);
	w.m[1].node = node_new(&o);
	assert_int_equal(node_load_model_snapshot(w.m[1].node, snapshot.data, snapshot.len, NULL), 0);
	buf_free(&snapshot);
	node_start_as_member(w.m[1].node, 1, &disk, false, w.now_ms);
	assert_non_null(strstr(node_invariant_violations(w.m[1].node), "tasks and events are sorted by number: event"));
	assert_false(node_is_stopped(w.m[1].node));
	end();
}

static void test_two_of_four_hosts_need_qdevice_for_quorum(void **state)
{
	struct node_event device = {
		.type = NODE_EVENT_VOTEQUORUM,
		.u.votequorum = {.known = true, .quorate = true, .device_configured = true, .device_votes = true}};

	make_cluster(4);
	w.m[4].in_group = false;
	lose(3);
	pass_time(10000);
	assert_int_equal(w.m[1].fences + w.m[2].fences, 0);
	give(&w.m[1], device);
	give(&w.m[2], device);
	pass_time(200);
	assert_int_equal(w.m[1].fences, 2);
	assert_int_equal(w.m[2].fences, 0);
	fenced(1, 3, 0);
	pass_time(200);
	note(&w.m[2], "n");
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_NO_QUORUM);
	fenced(1, 4, 0);
	pass_time(200);
	note(&w.m[2], "n");
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_OK);
	end();
}

/* The member refuses, whoever asks: a stale or foolish decision that is no leader's does not get into the log. */
static void test_leader_only_command_submitted_by_client_is_rejected(void **state)
{
	Gantry__Command *c = command(GANTRY__COMMAND__BODY_DOMAIN_PLACE);
	uint64_t index;

	make_cluster(3);
	index = node_model(w.m[1].node)->state->applied_index;
	c->domain_place = PB_NEW(Gantry__CmdDomainPlace, gantry__cmd_domain_place__init);
	propose(&w.m[1], c);
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_PERMISSION);
	assert_string_equal(w.text, "placing a domain: only the leader may propose this");
	assert_int_equal(node_model(w.m[1].node)->state->applied_index, index);
	end();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_member_with_diverged_state_stops_and_others_continue),
		cmocka_unit_test(test_leader_with_diverged_state_stops),
		cmocka_unit_test(test_both_members_stop_if_two_node_state_diverges),
		cmocka_unit_test(test_member_with_diverged_state_stops_at_next_membership_change),
		cmocka_unit_test(test_cluster_continues_without_newly_elected_leader_that_hangs),
		cmocka_unit_test(test_lost_log_is_recovered_from_temporarily_silent_leader),
		cmocka_unit_test(test_recovered_log_persists_its_commit_index),
		cmocka_unit_test(test_member_with_full_disk_stops_and_reports_it),
		cmocka_unit_test(test_follower_does_not_ack_already_committed_log_entry),
		cmocka_unit_test(test_command_of_newer_feature_level_is_not_applied),
		cmocka_unit_test(test_two_node_survivor_regains_quorum_only_after_fencing_peer),
		cmocka_unit_test(test_lone_restarted_host_of_two_needs_manual_fence_confirmation),
		cmocka_unit_test(test_invariant_violation_is_reported_without_stopping_members),
		cmocka_unit_test(test_two_of_four_hosts_need_qdevice_for_quorum),
		cmocka_unit_test(test_leader_only_command_submitted_by_client_is_rejected),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
