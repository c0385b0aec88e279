/* The migration engine with broken connections, stalled streams and restarted agents, in each stage. Each test checks
 * that the source's guest stays paused from the transfer of the leases until the decision, and continues after ABORT.
 */
#include "tests/unit/migrate_fixture.h"

/* ---- the connection is cut ---- */

static void both_fail_then_abort(struct pair *p, bool runs_meanwhile)
{
	RUN_UNTIL(p, p->source.failed_reported && p->destination.failed_reported);
	assert_int_equal(abandoned_source_runs(p), runs_meanwhile);
	assert_false(p->destination.ready_reported);
	pair_abort(p);
	pair_close(p);
}

static void test_disconnect_during_reservation_aborts_migration(void **state)
{
	struct pair *p = pair_open();

	side_make_engine(&p->source);
	RUN_UNTIL(p, p->destination.reserves);
	pair_cut(p);
	RUN_UNTIL(p, p->source.failed_reported && p->destination.failed_reported);
	assert_non_null(strstr(p->destination.reason, "lost the connection to host 'hostA'"));
	/* The agent's QEMU comes too late. */
	side_start_qemu(&p->destination, true);
	engine_on_destination_reserved(p->destination.engine, 0, p->destination.qemu, NULL);
	both_fail_then_abort(p, true);
}

static void test_dropped_migration_data_channel_is_reconnected(void **state)
{
	struct pair *p = pair_open();

	p->drops = 2;
	pair_start(p);
	RUN_UNTIL(p, p->destination.ready_reported && p->source.stage == GANTRY__MIGRATION_STAGE__STAGE_COMMITMENT);
	assert_int_equal(p->drops, 0);
	assert_same_memory(p);
	pair_abort(p);
	pair_close(p);
}

static void test_repeatedly_dropped_data_channel_fails_migration(void **state)
{
	struct pair *p = pair_open();

	p->drops = 100;
	side_make_engine(&p->source);
	RUN_UNTIL(p, p->source.failed_reported);
	assert_non_null(strstr(p->source.reason, "no data channel to host 'hostB': it has closed each"));
	both_fail_then_abort(p, true);
}

static void test_disconnect_during_pre_copy_aborts_migration(void **state)
{
	struct pair *p = pair_open();

	p->source.goal->bandwidth_bytes_per_s = 4 << 20;
	pair_start(p);
	RUN_UNTIL(p, engine_get_migration_report(p->source.engine)->progress->transferred_bytes > 1 << 20);
	pair_cut(p);
	both_fail_then_abort(p, true);
}

static void test_disconnect_at_handover_aborts_migration(void **state)
{
	struct pair *p = pair_open();

	p->at_hand_over = pair_cut;
	p->hold_hand_over = true;
	pair_start(p);
	RUN_UNTIL(p, p->source.hand_overs);
	RUN_UNTIL(p, p->source.failed_reported);
	/* The leases' answer comes too late, and changes nothing. */
	engine_on_disk_leases_handed_over(p->source.engine, 0, NULL);
	both_fail_then_abort(p, false);
}

/* The destination's answer does not reach the source: it has all, the source does not know. */
static void withhold_reply(struct pair *p)
{
	data_channel_stall_for_test(p->destination.engine->channels[0].data_channel, true);
}

static void test_disconnect_before_final_ack_aborts_migration(void **state)
{
	struct pair *p = pair_open();

	p->at_hand_over = withhold_reply;
	pair_start(p);
	RUN_UNTIL(p, p->destination.engine->destination_waits);
	run_for(p, 100);
	assert_int_equal(p->source.stage, GANTRY__MIGRATION_STAGE__STAGE_STOP_AND_COPY);
	pair_cut(p);
	both_fail_then_abort(p, false);
}

static void assert_migration_status(struct side *s, const char *expected)
{
	json_t *reply = side_value(s, "query-migrate", NULL);

	assert_string_equal(json_string_value(json_object_get(reply, "status")), expected);
	json_decref(reply);
}

/* docs/internals/decisions/migration-abort.md */
static void test_abort_after_switchover_cuts_return_path_instead_of_cancelling(void **state)
{
	struct pair *p = pair_open();

	p->at_hand_over = withhold_reply;
	pair_start(p);
	RUN_UNTIL(p, p->destination.engine->destination_waits);
	assert_migration_status(&p->source, "device");
	pair_abort(p);
	assert_migration_status(&p->source, "failed");
	pair_close(p);
}

static void test_disconnect_after_memory_transfer_pauses_guest_until_commit_or_abort(void **state)
{
	for (int commit = 0; commit < 2; commit++) {
		struct pair *p = pair_open();

		pair_start(p);
		RUN_UNTIL(p, p->destination.ready_reported &&
				     p->source.stage == GANTRY__MIGRATION_STAGE__STAGE_COMMITMENT);
		pair_cut(p);
		run_for(p, 300);
		assert_false(p->source.failed_reported || p->destination.failed_reported);
		assert_false(side_runs(&p->source));
		assert_false(side_runs(&p->destination));
		if (commit) {
			side_decide(&p->source, true);
			side_run_qmp(&p->destination, "cont", NULL);
			side_decide(&p->destination, true);
			assert_false(side_runs(&p->source));
			assert_true(side_runs(&p->destination));
		} else {
			pair_abort(p);
		}
		pair_close(p);
	}
}

/* ---- a stream that stalls so that QEMU's QMP freezes ---- */

static void stall_the_peer(struct pair *p)
{
	rpc_conn_pause_reading(p->destination.engine->conn, true);
	data_channel_stall_for_test(p->destination.engine->channels[0].data_channel, false);
}

static struct pair *pair_frozen(void)
{
	struct pair *p = pair_open();

	/* The whole memory is within even the first part of the downtime allowed: nearly all is left for the final
	 * copy. Of a guest that runs, the first round would be waited for, as most of its memory is empty. */
	p->source.goal->task->options->offline = true;
	p->source.goal->task->options->max_downtime_ms = 400000;
	p->source.goal->bandwidth_bytes_per_s = 20 << 20;
	p->at_hand_over = stall_the_peer;
	pair_start(p);
	RUN_UNTIL(p, p->source.hand_overs);
	run_for(p, 3000);
	return p;
}

static void on_frozen_reply(void *data, int rc, json_t *ret, const struct err *err)
{
	*(int *)data += rc == 0;
}

static void test_migration_abort_unblocks_source_qemu_stuck_in_final_copy(void **state)
{
	struct pair *p = pair_frozen();
	int replies = 0;

	assert_int_equal(qmp_execute(qemu_process_qmp(p->source.qemu), "query-status", NULL, on_frozen_reply, &replies),
			 0);
	run_for(p, 500);
	assert_int_equal(replies, 0); /* it is frozen indeed: otherwise this test proves nothing */
	pair_abort(p);
	assert_int_equal(replies, 1);
	pair_close(p);
}

static void test_migration_source_stuck_in_final_copy_resumes_after_agent_restart(void **state)
{
	struct pair *p = pair_frozen();

	agent_restarts(&p->source);
	run_for(p, 1000);
	assert_int_equal(p->source.readies, 0);
	rescue(&p->source);
	pair_close(p);
}

static void test_source_guest_survives_agent_restart_at_handover(void **state)
{
	struct pair *p = pair_open();

	p->hold_hand_over = true;
	pair_start(p);
	RUN_UNTIL(p, p->source.hand_overs);
	agent_restarts(&p->source);
	assert_false(abandoned_source_runs(p)); /* nobody has decided */
	rescue(&p->source);
	pair_close(p);
}

static void test_source_guest_survives_agent_restart_before_final_ack(void **state)
{
	struct pair *p = pair_open();

	p->at_hand_over = withhold_reply;
	pair_start(p);
	RUN_UNTIL(p, p->destination.engine->destination_waits);
	agent_restarts(&p->source);
	RUN_UNTIL(p, p->source.readies && p->destination.failed_reported);
	assert_false(side_runs(&p->source));
	rescue(&p->source);
	pair_close(p);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_disconnect_during_reservation_aborts_migration),
		cmocka_unit_test(test_dropped_migration_data_channel_is_reconnected),
		cmocka_unit_test(test_repeatedly_dropped_data_channel_fails_migration),
		cmocka_unit_test(test_disconnect_during_pre_copy_aborts_migration),
		cmocka_unit_test(test_disconnect_at_handover_aborts_migration),
		cmocka_unit_test(test_disconnect_before_final_ack_aborts_migration),
		cmocka_unit_test(test_abort_after_switchover_cuts_return_path_instead_of_cancelling),
		cmocka_unit_test(test_disconnect_after_memory_transfer_pauses_guest_until_commit_or_abort),
		cmocka_unit_test(test_migration_abort_unblocks_source_qemu_stuck_in_final_copy),
		cmocka_unit_test(test_migration_source_stuck_in_final_copy_resumes_after_agent_restart),
		cmocka_unit_test(test_source_guest_survives_agent_restart_at_handover),
		cmocka_unit_test(test_source_guest_survives_agent_restart_before_final_ack),
	};

	return fixture_run(tests, sizeof(tests) / sizeof(tests[0]));
}
