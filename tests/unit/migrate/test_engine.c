/* The migration engine on both sides with real QEMUs: complete migrations, refusals, damaged data. After ABORT the
 * source's guest always continues. test_engine_faults.c has the failures. */
#include "migrate/pci_bars.h"
#include "tests/unit/migrate_fixture.h"

/* ---- whole ones ---- */

static void committed(Gantry__DataPlane plane, uint32_t channels, Gantry__Compression compression)
{
	const Gantry__MigrationReport *r;
	struct pair *p;

	fixture_options.plane = plane;
	fixture_options.channels = channels;
	fixture_options.compression = compression;
	p = pair_open();
	fixture_options = (Gantry__MigrationOptions)GANTRY__MIGRATION_OPTIONS__INIT;
	fixture_bandwidth = 0;
	pair_start(p);
	RUN_UNTIL(p, p->destination.ready_reported && p->source.stage == GANTRY__MIGRATION_STAGE__STAGE_COMMITMENT);
	assert_int_equal(p->source.hand_overs, 1);
	assert_false(side_runs(&p->source));
	assert_false(side_runs(&p->destination));
	assert_same_memory(p);
	assert_int_equal(side_is_preallocated(&p->destination), fixture_full);
	for (uint32_t i = 0; i < channels; i++)
		assert_true(data_channel_payload_bytes(p->source.engine->channels[i + 1].data_channel) > 0);
	/* COMMIT is applied: the destination goes on, the source is killed. */
	engine_record_dest_activation_time(p->destination.engine);
	side_run_qmp(&p->destination, "cont", NULL);
	RUN_UNTIL(p, engine_get_migration_report(p->destination.engine)->running);
	/* QEMU's own figures come a moment after the end of its stream. */
	RUN_UNTIL(p, engine_get_migration_report(p->destination.engine)->figures->way_bytes_per_s > 0);
	side_decide(&p->destination, true);
	side_decide(&p->source, true);
	assert_int_equal(p->source.settle_rc, 0);
	assert_int_equal(p->destination.settle_rc, 0);
	assert_false(side_runs(&p->source));
	assert_true(side_runs(&p->destination));
	r = engine_get_migration_report(p->destination.engine);
	assert_true(r->settled && r->running && !r->failed);
	assert_true(r->figures->transferred_bytes > (uint64_t)FIXTURE_DATA_MIB << 20);
	assert_int_equal(r->figures->transferred_bytes,
			 engine_get_migration_report(p->source.engine)->figures->transferred_bytes);
	assert_true(r->figures->downtime_ms > 0 && r->figures->active_ms > 0);
	assert_int_equal((r->figures->last_copy_us + r->figures->verify_us + r->figures->commit_us +
			  r->figures->activation_us + 500) /
				 1000,
			 r->figures->downtime_ms);
	assert_true(r->figures->rounds >= 1);
	assert_int_equal(r->figures->plane, plane);
	assert_int_equal(r->figures->compression, compression);
	assert_false(p->source.failed_reported || p->destination.failed_reported);
	pair_close(p);
}

static void test_encrypted_migration_completes(void **state)
{
	committed(GANTRY__DATA_PLANE__DATA_PLANE_SECURE, 0, GANTRY__COMPRESSION__COMPRESSION_OFF);
}

static void test_migration_completes_with_preallocated_destination_memory(void **state)
{
	fixture_full = true;
	committed(GANTRY__DATA_PLANE__DATA_PLANE_SECURE, 0, GANTRY__COMPRESSION__COMPRESSION_OFF);
	committed(GANTRY__DATA_PLANE__DATA_PLANE_DIRECT, 0, GANTRY__COMPRESSION__COMPRESSION_OFF);
	fixture_full = false;
}

/* Owner: caller. */
static Gantry__MigrationReserve *bars_of(struct side *s)
{
	Gantry__MigrationReserve *reserve = PB_NEW(Gantry__MigrationReserve, gantry__migration_reserve__init);
	json_t *buses = side_value(s, "query-pci", NULL);

	pci_bars_parse_query_pci(buses, reserve);
	json_decref(buses);
	return reserve;
}

static void test_pci_bars_are_mapped_before_switchover(void **state)
{
	Gantry__MigrationReserve *source = NULL, *destination;
	struct pair *p;

	fixture_bandwidth = 1 << 20;
	p = pair_open();
	fixture_bandwidth = 0;
	do { /* until the firmware has mapped those of the SATA and SMBus controllers */
		gantry__migration_reserve__free_unpacked(source, NULL);
		run_for(p, 100);
		source = bars_of(&p->source);
	} while (source->n_bars < 3);
	pair_start(p);
	RUN_UNTIL(p, p->destination.stage == GANTRY__MIGRATION_STAGE__STAGE_PRE_COPY);
	destination = bars_of(&p->destination);
	assert_true(pb_equal(source, destination));
	assert_true(side_runs(&p->source));
	gantry__migration_reserve__free_unpacked(source, NULL);
	gantry__migration_reserve__free_unpacked(destination, NULL);
	pair_abort(p);
	pair_close(p);
}

static void test_direct_qemu_to_qemu_migration_completes(void **state)
{
	committed(GANTRY__DATA_PLANE__DATA_PLANE_DIRECT, 0, GANTRY__COMPRESSION__COMPRESSION_OFF);
}

static void test_compressed_multichannel_migration_completes(void **state)
{
	committed(GANTRY__DATA_PLANE__DATA_PLANE_SECURE, 3, GANTRY__COMPRESSION__COMPRESSION_ZSTD);
}

static void test_migration_can_be_aborted_after_transfer(void **state)
{
	struct pair *p = pair_open();

	pair_start(p);
	RUN_UNTIL(p, p->destination.ready_reported && p->source.stage == GANTRY__MIGRATION_STAGE__STAGE_COMMITMENT);
	pair_abort(p);
	/* And the same guest can be moved again afterwards. */
	side_free_engine(&p->source);
	p->source.settled = p->destination.settled = p->destination.reserves = p->destination.exits = 0;
	p->destination.ready_reported = p->source.failed_reported = false;
	side_make_engine(&p->destination);
	pair_start(p);
	RUN_UNTIL(p, p->destination.ready_reported || p->source.failed_reported);
	assert_false(p->source.failed_reported);
	pair_abort(p);
	pair_close(p);
}

static void test_paused_guest_stays_paused_after_aborted_migration(void **state)
{
	struct pair *p = pair_open();

	side_run_qmp(&p->source, "stop", NULL);
	pair_start(p);
	RUN_UNTIL(p, p->destination.ready_reported && p->source.stage == GANTRY__MIGRATION_STAGE__STAGE_COMMITMENT);
	side_decide(&p->source, false);
	assert_int_equal(p->source.settle_rc, 0);
	assert_false(side_runs(&p->source));
	pair_close(p);
}

/* Its end has no RESUME, and is timed all the same. */
static void test_migration_ending_paused_reports_total_time_and_zero_downtime(void **state)
{
	struct pair *p = pair_open();

	pair_start(p);
	RUN_UNTIL(p, p->destination.ready_reported);
	side_decide(&p->destination, true);
	assert_true(engine_get_migration_report(p->destination.engine)->figures->total_ms > 0);
	assert_int_equal(engine_get_migration_report(p->destination.engine)->figures->downtime_ms, 0);
	side_decide(&p->source, true);
	pair_close(p);
}

static void test_cancel_during_pre_copy_keeps_source_running(void **state)
{
	struct pair *p = pair_open();

	p->source.goal->bandwidth_bytes_per_s = 4 << 20;
	pair_start(p);
	RUN_UNTIL(p, engine_get_migration_report(p->source.engine)->progress->transferred_bytes > 1 << 20);
	assert_int_equal(engine_get_migration_report(p->source.engine)->progress->downtime_ms, 0);
	assert_true(side_runs(&p->source));
	pair_abort(p);
	assert_int_equal(p->source.hand_overs, 0);
	pair_close(p);
}

static void test_non_live_migration_pauses_guest_first(void **state)
{
	struct pair *p;

	fixture_options.offline = true;
	p = pair_open();
	fixture_options.offline = false;
	p->source.goal->bandwidth_bytes_per_s = 4 << 20;
	pair_start(p);
	RUN_UNTIL(p, engine_get_migration_report(p->source.engine)->progress->transferred_bytes > 1 << 20);
	assert_false(side_runs(&p->source));
	assert_true(engine_get_migration_report(p->source.engine)->progress->downtime_ms > 0);
	pair_abort(p); /* it runs again */
	pair_close(p);
}

static void test_migration_can_be_cancelled_before_it_starts(void **state)
{
	struct pair *p = pair_open();

	side_make_engine(&p->source);
	side_decide(&p->source, false);
	assert_int_equal(p->source.settle_rc, 0);
	assert_true(side_runs(&p->source));
	pair_close(p);
}

/* ---- refusals and damage ---- */

static void expect_refusal(struct pair *p, const char *text)
{
	side_make_engine(&p->source);
	RUN_UNTIL(p, p->source.failed_reported);
	if (!strstr(p->refusal, text))
		fail_msg("'%s' is not in '%s'", text, p->refusal);
	assert_non_null(strstr(p->source.reason, text)); /* the source's user reads the destination's reason */
	assert_int_equal(p->destination.reserves, 0);
	side_decide(&p->source, false);
	assert_true(side_runs(&p->source));
	pair_close(p);
}

static void test_unauthorized_migration_source_is_rejected(void **state)
{
	struct pair *p = pair_open();

	pb_set_bytes(&p->source.goal->task->token, "sixteen bytes no", 16);
	expect_refusal(p, "wrong token");
	p = pair_open();
	p->source.goal->task->generation = 5;
	expect_refusal(p, "another task, domain or generation");
	p = pair_open();
	p->source.name = "hostC";
	expect_refusal(p, "says it is 'hostC'");
	p = pair_open();
	tls_context_free(p->source.tls);
	p->source.tls = fixture_tls(p->dir, "hostC");
	expect_refusal(p, "host 'hostC' says it is 'hostA'");
	p = pair_open();
	pb_set_string(&p->destination.engine->cluster_uuid, "c2c2c2c2-0000-4000-8000-000000000002");
	expect_refusal(p, "of another cluster");
}

/* Who has seen the token, and even has the source's certificate, comes too late with it. */
static void test_migration_token_is_single_use(void **state)
{
	struct pair *p = pair_open();
	struct side again;

	p->source.goal->bandwidth_bytes_per_s = 16 << 20;
	pair_start(p);
	RUN_UNTIL(p, engine_get_migration_report(p->source.engine)->progress->transferred_bytes > 1 << 20);
	again = p->source;
	side_make_engine(&again);
	RUN_UNTIL(p, again.failed_reported);
	assert_non_null(strstr(again.reason, "the channel is open already, or was"));
	engine_free_migration(again.engine);
	assert_int_equal(p->destination.reserves, 1);
	RUN_UNTIL(p, p->destination.ready_reported || p->source.failed_reported);
	assert_false(p->source.failed_reported);
	pair_abort(p);
	pair_close(p);
}

static void test_migration_fails_if_wrong_host_responds(void **state)
{
	struct pair *p = pair_open();

	pb_set_string(&p->source.goal->peer_host, "hostD");
	side_make_engine(&p->source);
	RUN_UNTIL(p, p->source.failed_reported);
	assert_non_null(strstr(p->source.reason, "hostD"));
	side_decide(&p->source, false);
	pair_close(p);
}

static void test_migration_fails_without_destination_capacity(void **state)
{
	struct pair *p = pair_open();

	p->reserve_rc = -ENOMEM;
	pair_start(p);
	RUN_UNTIL(p, p->source.failed_reported && p->destination.failed_reported);
	assert_non_null(strstr(p->source.reason, "hostB: there is no capacity for domain 'web1'"));
	pair_abort(p);
	pair_close(p);
}

static void test_unmigratable_device_fails_migration(void **state)
{
	struct pair *p;

	fixture_device = "nvme,serial=1";
	p = pair_open();
	fixture_device = NULL;
	pair_start(p);
	RUN_UNTIL(p, p->source.failed_reported && p->destination.failed_reported);
	assert_non_null(strstr(p->source.reason, "QEMU cannot migrate it as it is: "));
	assert_non_null(strstr(p->source.reason, "nvme"));
	assert_true(side_runs(&p->source));
	pair_abort(p);
	pair_close(p);
}

static void test_corrupt_migration_chunk_is_detected(void **state)
{
	struct pair *p = pair_open();

	side_make_engine(&p->source);
	p->source.engine->test_damage_chunk = 20;
	pair_reserve(p);
	RUN_UNTIL(p, p->source.failed_reported && p->destination.failed_reported);
	assert_non_null(strstr(p->destination.reason, "chunk 20 was damaged"));
	assert_non_null(strstr(p->source.reason, "hostB: migration stream: chunk 20 was damaged"));
	assert_false(p->destination.ready_reported);
	pair_abort(p);
	pair_close(p);
}

static void test_migration_digest_mismatch_is_detected(void **state)
{
	struct pair *p = pair_open();

	side_make_engine(&p->source);
	p->source.engine->test_damage_end = true;
	pair_reserve(p);
	RUN_UNTIL(p, p->source.failed_reported && p->destination.failed_reported);
	assert_non_null(strstr(p->destination.reason, "digest"));
	assert_false(p->destination.ready_reported);
	assert_false(side_runs(&p->source));
	pair_abort(p);
	pair_close(p);
}

static void test_failed_lease_handover_aborts_migration(void **state)
{
	struct pair *p = pair_open();

	p->lease_rc = -EIO;
	pair_start(p);
	RUN_UNTIL(p, p->source.failed_reported && p->destination.failed_reported);
	assert_non_null(strstr(p->source.reason, "leases could not be handed over: the pool is away"));
	assert_false(abandoned_source_runs(p));
	pair_abort(p);
	pair_close(p);
}

/* ---- QEMU dies ---- */

static void test_destination_qemu_crash_aborts_migration(void **state)
{
	struct pair *p = pair_open();

	p->source.goal->bandwidth_bytes_per_s = 4 << 20;
	pair_start(p);
	RUN_UNTIL(p, engine_get_migration_report(p->source.engine)->progress->transferred_bytes > 1 << 20);
	qemu_process_kill(p->destination.qemu, SIGKILL);
	RUN_UNTIL(p, p->source.failed_reported && p->destination.exits);
	assert_non_null(strstr(p->source.reason, "hostB: QEMU on host 'hostB' has ended"));
	assert_true(side_runs(&p->source));
	pair_abort(p);
	pair_close(p);
}

/* The source's QEMU hears of the failure on the return path, which can be sooner than the destination's agent does. */
static void test_source_reports_why_destination_cannot_load_guest(void **state)
{
	struct engine *destination;
	struct pair *p;

	fixture_device = "virtio-rng-pci";
	fixture_options.plane = GANTRY__DATA_PLANE__DATA_PLANE_DIRECT;
	p = pair_open();
	fixture_device = NULL;
	fixture_options = (Gantry__MigrationOptions)GANTRY__MIGRATION_OPTIONS__INIT;
	pair_start(p);
	RUN_UNTIL(p, p->source.hand_overs);
	destination = p->destination.engine;
	p->destination.engine = NULL; /* it gets no event of its QEMU */
	RUN_UNTIL(p, p->source.engine->error.text[0] || p->source.failed_reported);
	p->destination.engine = destination;
	engine_qemu_died(destination, "it has no such device");
	RUN_UNTIL(p, p->source.failed_reported);
	assert_non_null(strstr(p->source.reason, "hostB: QEMU on host 'hostB' has ended"));
	pair_abort(p);
	pair_close(p);
}

static void test_destination_crash_after_transfer_is_reported(void **state)
{
	struct pair *p = pair_open();

	pair_start(p);
	RUN_UNTIL(p, p->destination.ready_reported && p->source.stage == GANTRY__MIGRATION_STAGE__STAGE_COMMITMENT);
	qemu_process_kill(p->destination.qemu, SIGKILL);
	RUN_UNTIL(p, p->destination.failed_reported);
	assert_false(engine_get_migration_report(p->destination.engine)->ready_to_commit);
	pair_abort(p);
	pair_close(p);
}

static void test_source_qemu_crash_fails_migration(void **state)
{
	struct pair *p = pair_open();

	p->source.goal->bandwidth_bytes_per_s = 4 << 20;
	pair_start(p);
	RUN_UNTIL(p, engine_get_migration_report(p->source.engine)->progress->transferred_bytes > 1 << 20);
	qemu_process_kill(p->source.qemu, SIGKILL);
	RUN_UNTIL(p, p->source.failed_reported && p->destination.failed_reported);
	side_decide(&p->source, false);
	assert_int_equal(p->source.settle_rc, -ESRCH);
	side_decide(&p->destination, false);
	pair_close(p);
}

/* The fixture's memory is private, so it is copied all the same. */
static void test_local_migration_completes_without_a_connection(void **state)
{
	struct pair *p = pair_open();
	const struct engine_options o = {
		.goal = p->source.goal, .cluster_uuid = "", .host = "hostA", .qemu_version_text = ""};

	engine_free_migration(p->destination.engine);
	assert_int_equal(engine_start_local_migration(&p->loop, &o, p->source.qemu, &side_engine_callbacks, &p->source,
						      &p->source.engine, &p->destination.engine, NULL),
			 0);
	p->destination.engine->data = &p->destination;
	pair_reserve(p);
	RUN_UNTIL(p, p->destination.ready_reported);
	assert_int_equal(p->source.hand_overs, 1);
	assert_false(side_runs(&p->source));
	assert_false(side_runs(&p->destination));
	assert_same_memory(p);
	pair_close(p);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_encrypted_migration_completes),
		cmocka_unit_test(test_direct_qemu_to_qemu_migration_completes),
		cmocka_unit_test(test_migration_completes_with_preallocated_destination_memory),
		cmocka_unit_test(test_local_migration_completes_without_a_connection),
		cmocka_unit_test(test_pci_bars_are_mapped_before_switchover),
		cmocka_unit_test(test_compressed_multichannel_migration_completes),
		cmocka_unit_test(test_migration_can_be_aborted_after_transfer),
		cmocka_unit_test(test_paused_guest_stays_paused_after_aborted_migration),
		cmocka_unit_test(test_migration_ending_paused_reports_total_time_and_zero_downtime),
		cmocka_unit_test(test_cancel_during_pre_copy_keeps_source_running),
		cmocka_unit_test(test_non_live_migration_pauses_guest_first),
		cmocka_unit_test(test_migration_can_be_cancelled_before_it_starts),
		cmocka_unit_test(test_unauthorized_migration_source_is_rejected),
		cmocka_unit_test(test_migration_token_is_single_use),
		cmocka_unit_test(test_migration_fails_if_wrong_host_responds),
		cmocka_unit_test(test_migration_fails_without_destination_capacity),
		cmocka_unit_test(test_unmigratable_device_fails_migration),
		cmocka_unit_test(test_corrupt_migration_chunk_is_detected),
		cmocka_unit_test(test_migration_digest_mismatch_is_detected),
		cmocka_unit_test(test_failed_lease_handover_aborts_migration),
		cmocka_unit_test(test_destination_qemu_crash_aborts_migration),
		cmocka_unit_test(test_source_reports_why_destination_cannot_load_guest),
		cmocka_unit_test(test_destination_crash_after_transfer_is_reported),
		cmocka_unit_test(test_source_qemu_crash_fails_migration),
	};

	return fixture_run(tests, sizeof(tests) / sizeof(tests[0]));
}
