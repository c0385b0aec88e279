/* Exactly half of the voters: whole members in a group of their own, whom they fence, and what they wait for. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "lib/base/deadlines.h"
#include "tests/unit/member_world.h"

#define GRACE_MS 15000 /* the default of fence-grace */
#define assert_about(ms, expected) assert_in_range(ms, (expected)-500, (expected) + 1000)

/* The host is on, and its device answers at once. */
static uint64_t time_until_off(struct world *w, size_t by, const char *host)
{
	return reply_to_queries(w, by, host, -EBUSY, 0, 900000);
}

/* hostB's corosync is stopped in an orderly way; its clusterd goes on and sees nobody. */
static void corosync_of_b_is_stopped(struct world *w)
{
	static const uint32_t left[] = {1}, ended[] = {2};

	w->part[1] = ++w->parts;
	w->part[2] = 0;
	step(w, 2, &(struct node_event){.type = NODE_EVENT_DISCONNECTED, .u.disconnected.text = "corosync is gone"});
	step(w, 1,
	     &(struct node_event){.type = NODE_EVENT_RING,
				  .u.ring = {.nodes = left, .n = 1, .ended = ended, .n_ended = 1}});
	step(w, 1,
	     &(struct node_event){.type = NODE_EVENT_VIEW,
				  .u.view = {.id = w->parts, .members = left, .n_members = 1}});
	inject_quorum_event(w, 1, false, false);
	run(w);
}

/* ---- two hosts */

static void test_lower_node_id_fences_peer_after_grace_time_and_continues(void **state)
{
	struct world w;

	make_world(&w, 2, true);
	view(&w, "AB", "");
	assert_true(node_is_caught_up(w.node[1]) && node_is_caught_up(w.node[2]));
	view(&w, "A", "");
	assert_fences(&w, "A?hostB ");
	assert_state_text(&w, 1, "hostB is missing: hostB is fenced unless it returns soon");
	assert_about(time_until_off(&w, 1, "hostB"), GRACE_MS);
	assert_state_text(&w, 1, "no quorum: 1 of 2 voters is online (hostA); hostB is missing: hostB is being fenced");
	buf_consume(&w.fences, w.fences.len);
	off(&w, 2);
	fenced(&w, 1, "hostB", 0, "off");
	pass(&w, 100);
	assert_true(node_is_caught_up(w.node[1]));
	assert_state(&w, 1, "hostB", GANTRY__HOST_STATE__HOST_STATE_DEAD);
	/* The confirmation is in the log: the new leader asks for no other one. */
	pass(&w, 60000);
	assert_fences(&w, "");
	assert_int_equal(w.power_ons, 1);
	/* Back: outvoted, online, and a voter again. */
	begin(&w, 2);
	view(&w, "AB", "");
	assert_true(node_is_caught_up(w.node[2]));
	assert_state(&w, 2, "hostB", GANTRY__HOST_STATE__HOST_STATE_ONLINE);
	assert_int_equal(node_model(w.node[2])->state->n_voters, 2);
	end_world(&w);
}

static void test_higher_node_id_delays_fencing(void **state)
{
	struct world w;

	make_world(&w, 2, true);
	view(&w, "AB", "");
	view(&w, "B", "");
	assert_about(time_until_off(&w, 2, "hostA"), GRACE_MS + 6000);
	end_world(&w);
}

/* The other one may be at it, and its device takes as long: whoever had it cut the power in the meantime would lose
 * both. */
static void test_fence_delay_grows_with_device_latency(void **state)
{
	struct world w;

	make_world(&w, 2, true);
	view(&w, "AB", "");
	view(&w, "B", "");
	assert_about(reply_to_queries(&w, 2, "hostA", -EBUSY, 20000, 900000), 20000 + GRACE_MS + 6000 + 2 * 20000);
	end_world(&w);
}

/* The switch hides the devices, too. They are back a moment before the ring has merged. */
static void test_grace_time_begins_when_the_device_replies_again(void **state)
{
	struct world w;

	for (size_t id = 1; id <= 2; id++) {
		const char *other = id == 1 ? "hostB" : "hostA";

		make_world(&w, 2, true);
		view(&w, "AB", "");
		view(&w, id == 1 ? "A" : "B", "");
		assert_false(reply_to_queries(&w, id, other, -EBUSY, 0, 5000));
		assert_false(reply_to_queries(&w, id, other, -EHOSTUNREACH, 22000, 300000));
		/* The other side's agent may need its 22 s once more to notice. */
		assert_in_range(time_until_off(&w, id, other), id == 1 ? GRACE_MS : GRACE_MS + 6000 + 22000, 90000);
		end_world(&w);
	}
}

/* Its corosync is in the ring before its clusterd is in the group. */
static void test_return_of_peer_cancels_its_fencing(void **state)
{
	struct world w;

	make_world(&w, 2, true);
	view(&w, "AB", "");
	view(&w, "A", "");
	assert_true(time_until_off(&w, 1, "hostB"));
	w.cancels = 0;
	step(&w, 1, &(struct node_event){.type = NODE_EVENT_RING, .u.ring = {.nodes = (uint32_t[]){1, 2}, .n = 2}});
	pass(&w, 100);
	assert_int_equal(w.cancels, 1);
	end_world(&w);
}

static void test_fence_delay_is_skipped_if_peer_is_already_off(void **state)
{
	struct world w;

	make_world(&w, 2, true);
	view(&w, "AB", "");
	off(&w, 1);
	view(&w, "B", "");
	pass(&w, 1000);
	fenced(&w, 2, "hostA", 0, "already off");
	pass(&w, 100);
	assert_true(node_is_caught_up(w.node[2]));
	assert_state(&w, 2, "hostA", GANTRY__HOST_STATE__HOST_STATE_DEAD);
	pass(&w, 60000);
	assert_fences(&w, "B?hostA ");
	/* Whoever has switched it off wants it off. */
	assert_int_equal(w.power_ons, 0);
	end_world(&w);
}

/* A clusterd that crashed, or is being upgraded. */
static void test_host_in_corosync_membership_is_not_fenced(void **state)
{
	struct world w;

	make_world(&w, 2, true);
	view(&w, "AB", "");
	view(&w, "A", "B");
	pass(&w, 60000);
	assert_fences(&w, "");
	assert_state_text(&w, 1, "corosync runs there and clusterd does not");
	/* Then the host goes. */
	view(&w, "A", "");
	assert_fences(&w, "A?hostB ");
	end_world(&w);
}

/* It sees itself alone until the rings merge. */
static void test_fencing_is_delayed_after_corosync_start(void **state)
{
	struct world w;

	make_world(&w, 2, true);
	view(&w, "AB", "");
	step(&w, 1, &(struct node_event){.type = NODE_EVENT_DISCONNECTED, .u.disconnected.text = "gone"});
	step(&w, 1, &(struct node_event){.type = NODE_EVENT_CONNECTED});
	view(&w, "A", "");
	assert_about(time_until_off(&w, 1, "hostB"), GRACE_MS + 12000);
	end_world(&w);
}

static void on_result(void *data, const Gantry__CommandResult *result)
{
	*(Gantry__Status *)data = result->status;
}

static void confirm(struct world *w, size_t id, char *host, Gantry__Status *status)
{
	Gantry__Command c = GANTRY__COMMAND__INIT;
	Gantry__CmdFenceConfirm body = GANTRY__CMD_FENCE_CONFIRM__INIT;

	body.host = host;
	c.body_case = GANTRY__COMMAND__BODY_FENCE_CONFIRM;
	c.fence_confirm = &body;
	*status = GANTRY__STATUS__STATUS_FAILED;
	step(w, id,
	     &(struct node_event){.type = NODE_EVENT_PROPOSE,
				  .u.propose = {.command = &c, .patient = true, .cb = on_result, .data = status}});
	pass(w, 500);
}

static void test_freshly_started_host_waits_for_manual_fence_confirmation(void **state)
{
	char host[] = "hostB";
	Gantry__Status status;
	struct world w;

	make_world(&w, 2, true);
	view(&w, "A", "B");
	confirm(&w, 1, host, &status);
	assert_int_equal(status, GANTRY__STATUS__STATUS_NO_QUORUM);
	view(&w, "A", "");
	pass(&w, 60000);
	assert_fences(&w, "");
	assert_state_text(&w, 1, "this clusterd has just started and may have missed what hostB did");
	confirm(&w, 1, host, &status);
	assert_int_equal(status, GANTRY__STATUS__STATUS_OK);
	assert_true(node_is_caught_up(w.node[1]));
	assert_state(&w, 1, "hostB", GANTRY__HOST_STATE__HOST_STATE_DEAD);
	assert_fences(&w, "");
	end_world(&w);
}

static void test_host_name_mismatch_in_config_is_reported(void **state)
{
	struct world w;

	make_world(&w, 2, true);
	view(&w, "AB", "");
	off(&w, 2);
	w.renamed = "node3";
	begin(&w, 2);
	view(&w, "AB", "");
	assert_state_text(&w, 2, "host.yaml calls this host 'node3', the cluster knows it as 'hostB' (node 2)");
	end_world(&w);
}

static void test_fencing_waits_for_restarting_corosync(void **state)
{
	struct world w;

	make_world(&w, 2, true);
	view(&w, "AB", "");
	corosync_of_b_is_stopped(&w);
	pass(&w, DEADLINE_RETURN_HALF_MS - 1000);
	assert_fences(&w, "");
	assert_state_text(&w, 1, "it has a few seconds to return");
	step(&w, 2, &(struct node_event){.type = NODE_EVENT_CONNECTED});
	view(&w, "AB", "");
	pass(&w, 60000);
	assert_fences(&w, "");
	corosync_of_b_is_stopped(&w);
	pass(&w, DEADLINE_RETURN_HALF_MS + 1000);
	assert_fences(&w, "A?hostB ");
	end_world(&w);
}

static void test_half_cluster_blocks_without_fence_confirmation(void **state)
{
	char host[] = "hostB";
	Gantry__Status status;
	struct world w;

	make_world(&w, 2, true);
	view(&w, "AB", "");
	view(&w, "A", "");
	assert_true(time_until_off(&w, 1, "hostB"));
	fenced(&w, 1, "hostB", -5, "no answer");
	assert_state_text(
		&w, 1,
		"hostB could not be confirmed dead: no answer (it is tried again). Bring it back, or confirm that "
		"it is off with 'clusterctl fence confirm hostB --yes'");
	assert_about(time_until_off(&w, 1, "hostB"), 5000 + GRACE_MS);
	fenced(&w, 1, "hostB", -5, "no answer");
	assert_false(node_is_caught_up(w.node[1]));
	confirm(&w, 1, host, &status);
	assert_int_equal(status, GANTRY__STATUS__STATUS_OK);
	end_world(&w);

	make_world(&w, 2, false);
	view(&w, "AB", "");
	view(&w, "A", "");
	assert_fences(&w, "");
	assert_state_text(&w, 1, "hostB has no fence device. Bring it back, or confirm");
	end_world(&w);
}

/* ---- with a quorum device */

static void test_stale_qdevice_vote_is_ignored(void **state)
{
	struct world w;

	make_world(&w, 2, true);
	inject_quorum_event(&w, 1, true, true);
	inject_quorum_event(&w, 2, true, true);
	view(&w, "AB", "");
	inject_quorum_event(&w, 1, true, true);
	inject_quorum_event(&w, 2, true, true);
	view(&w, "A", "");
	view(&w, "B", "");
	pass(&w, 20000);
	assert_fences(&w, "");
	assert_state_text(&w, 1, "the quorum device has not given its vote to this half: bring hostB back, or confirm");
	inject_quorum_event(&w, 2, true, true);
	pass(&w, 100);
	assert_fences(&w, "B?hostA ");
	end_world(&w);
}

static void test_two_of_four_hosts_continue_only_with_qdevice(void **state)
{
	struct world w;

	make_world(&w, 4, true);
	view(&w, "ABCD", "");
	view(&w, "AB", "");
	view(&w, "CD", "");
	pass(&w, 20000);
	assert_fences(&w, "");
	assert_state_text(&w, 3, "two of four continue alone only with a quorum device");
	assert_state_text(&w, 4, "the online host with the lowest node ID fences them");
	for (size_t i = 3; i <= 4; i++)
		inject_quorum_event(&w, i, true, true);
	pass(&w, 100);
	assert_fences(&w, "C?hostA C?hostB ");
	off(&w, 1);
	fenced(&w, 3, "hostA", 0, "off");
	pass(&w, 1000);
	assert_state_text(&w, 3, "hostA is confirmed dead, hostB is fenced unless it returns soon");
	assert_false(node_is_caught_up(w.node[3]) || node_is_caught_up(w.node[4]));
	off(&w, 2);
	fenced(&w, 3, "hostB", 0, "off");
	pass(&w, 60000);
	assert_true(node_is_caught_up(w.node[3]) && node_is_caught_up(w.node[4]));
	assert_int_equal(node_model(w.node[4])->state->n_voters, 2);
	for (size_t i = 3; i <= 4; i++) {
		assert_state(&w, i, "hostA", GANTRY__HOST_STATE__HOST_STATE_DEAD);
		assert_state(&w, i, "hostB", GANTRY__HOST_STATE__HOST_STATE_DEAD);
	}
	assert_fences(&w, "C?hostA C?hostB ");
	end_world(&w);
}

/* ---- what stands, and what has to be waited for */

static void three(struct world *w)
{
	make_world(w, 3, true);
	view(w, "ABC", "");
	pass(w, 31000); /* who may be booting has had the time */
}

/* The log had no quorum meanwhile, the hosts had one all the time. */
static void test_hung_clusterd_adds_no_boot_grace_before_fencing(void **state)
{
	struct world w;

	three(&w);
	off(&w, 2);
	view(&w, "A", "B");
	pass(&w, 10000);
	assert_fences(&w, "");
	begin(&w, 2);
	view(&w, "AB", "");
	assert_in_range(time_until_off(&w, 1, "hostC"), GRACE_MS, GRACE_MS + 3000);
	end_world(&w);
}

static void report_boot(struct world *w, size_t id, const char *boot)
{
	Gantry__AgentReport *report = PB_NEW(Gantry__AgentReport, gantry__agent_report__init);

	report->host = PB_NEW(Gantry__Host, gantry__host__init);
	report->host->memory_bytes = 1 << 30;
	pb_set_string(&report->host->boot, boot);
	step(w, id, &(struct node_event){.type = NODE_EVENT_AGENT, .u.agent.connected = true});
	step(w, id, &(struct node_event){.type = NODE_EVENT_REPORT, .u.report.report = report});
	pass(w, 1000);
}

/* Nor did the hosts. hostC returns with this boot, and hostA stays away. */
static void lose_majority_and_regain_it(struct world *w, const char *boot)
{
	three(w);
	report_boot(w, 3, "first");
	off(w, 1);
	off(w, 3);
	view(w, "B", "");
	pass(w, 10000);
	begin(w, 3);
	view(w, "BC", "");
	report_boot(w, 3, boot);
}

static void test_missing_host_has_time_to_rejoin_after_network_outage(void **state)
{
	struct world w;

	lose_majority_and_regain_it(&w, "first");
	assert_in_range(time_until_off(&w, 2, "hostA"), 28000, 46000);
	end_world(&w);
}

static void test_missing_host_has_time_to_boot_after_power_failure(void **state)
{
	struct world w;

	lose_majority_and_regain_it(&w, "second");
	assert_in_range(time_until_off(&w, 2, "hostA"), 598000, 601000);
	end_world(&w);
}

static void test_host_that_is_off_after_power_failure_is_not_waited_for(void **state)
{
	struct world w;

	lose_majority_and_regain_it(&w, "second");
	fenced(&w, 2, "hostA", 0, "already off");
	pass(&w, 1000);
	assert_state(&w, 2, "hostA", GANTRY__HOST_STATE__HOST_STATE_DEAD);
	end_world(&w);
}

static void test_watchdog_timeout_does_not_confirm_fencing_with_two_nodes(void **state)
{
	struct world w;

	make_world(&w, 2, true);
	view(&w, "AB", "");
	view(&w, "A", "");
	assert_true(time_until_off(&w, 1, "hostB"));
	step(&w, 1,
	     &(struct node_event){.type = NODE_EVENT_FENCED,
				  .u.fenced = {.host = "hostB",
					       .rc = 0,
					       .text = "not fed for 45 s",
					       .confirmed_by = GANTRY__FENCE_METHOD__FENCE_METHOD_TIME}});
	run(&w);
	pass(&w, 1000);
	assert_false(node_is_caught_up(w.node[1]));
	assert_state_text(&w, 1, "a watchdog cannot break the tie");
	end_world(&w);
}

static void test_disarmed_two_node_cluster_does_not_fence(void **state)
{
	struct world w;

	make_world(&w, 2, true);
	fixture_ok(&w.f, "{'ha_arm': {'armed': false, 'for_ms': 160000}}");
	for (size_t i = 1; i <= 2; i++) {
		off(&w, i);
		begin(&w, i);
	}
	view(&w, "AB", "");
	view(&w, "A", "");
	pass(&w, 50000);
	assert_fences(&w, "");
	assert_state_text(&w, 1, "HA is disarmed");
	/* Nobody can arm it again without a quorum. */
	pass(&w, 15000);
	assert_fences(&w, "A?hostB ");
	end_world(&w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_lower_node_id_fences_peer_after_grace_time_and_continues),
		cmocka_unit_test(test_higher_node_id_delays_fencing),
		cmocka_unit_test(test_fence_delay_grows_with_device_latency),
		cmocka_unit_test(test_fence_delay_is_skipped_if_peer_is_already_off),
		cmocka_unit_test(test_hung_clusterd_adds_no_boot_grace_before_fencing),
		cmocka_unit_test(test_missing_host_has_time_to_rejoin_after_network_outage),
		cmocka_unit_test(test_missing_host_has_time_to_boot_after_power_failure),
		cmocka_unit_test(test_host_that_is_off_after_power_failure_is_not_waited_for),
		cmocka_unit_test(test_grace_time_begins_when_the_device_replies_again),
		cmocka_unit_test(test_return_of_peer_cancels_its_fencing),
		cmocka_unit_test(test_watchdog_timeout_does_not_confirm_fencing_with_two_nodes),
		cmocka_unit_test(test_disarmed_two_node_cluster_does_not_fence),
		cmocka_unit_test(test_host_in_corosync_membership_is_not_fenced),
		cmocka_unit_test(test_fencing_is_delayed_after_corosync_start),
		cmocka_unit_test(test_freshly_started_host_waits_for_manual_fence_confirmation),
		cmocka_unit_test(test_host_name_mismatch_in_config_is_reported),
		cmocka_unit_test(test_fencing_waits_for_restarting_corosync),
		cmocka_unit_test(test_half_cluster_blocks_without_fence_confirmation),
		cmocka_unit_test(test_stale_qdevice_vote_is_ignored),
		cmocka_unit_test(test_two_of_four_hosts_continue_only_with_qdevice),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
