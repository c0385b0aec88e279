/* The migration engine in post-copy: the guest continues before its memory has arrived, and all of it arrives, with new
 * connections and agents if necessary. */
#include "tests/unit/migrate_fixture.h"

/* Slow enough that it takes seconds; the deadline cannot be kept by pre-copy. */
static struct pair *pair_post_copy(void)
{
	struct pair *p;

	fixture_bandwidth = 16 << 20;
	fixture_options.deadline_ms = 1500;
	fixture_options.post_copy = GANTRY__POST_COPY__POST_COPY_ALLOW;
	p = pair_open();
	fixture_options = (Gantry__MigrationOptions)GANTRY__MIGRATION_OPTIONS__INIT;
	fixture_bandwidth = 0;
	pair_start(p);
	RUN_UNTIL(p, p->destination.ready_reported && p->source.stage == GANTRY__MIGRATION_STAGE__STAGE_COMMITMENT);
	assert_true(engine_get_migration_report(p->destination.engine)->post_copy);
	assert_int_equal(p->source.engine->way, MODE_POST_COPY);
	assert_false(engine_get_migration_report(p->destination.engine)->complete);
	assert_false(side_runs(&p->source));
	assert_false(side_runs(&p->destination));
	return p;
}

static void pair_commit_post_copy(struct pair *p)
{
	engine_serve_post_copy_pages(p->source.engine);
	side_run_qmp(&p->destination, "cont", NULL);
	RUN_UNTIL(p, engine_get_migration_report(p->destination.engine)->running);
	engine_commit_or_abort_migration(p->destination.engine, true);
	assert_false(engine_get_migration_report(p->destination.engine)->complete);
}

static void pair_all_followed(struct pair *p)
{
	RUN_UNTIL(p, (p->destination.settled && p->source.settled) || p->destination.exits || p->source.exits);
	if (p->destination.exits || p->source.exits)
		fail_msg("QEMU has ended: %s%s", p->destination.log_tail, p->source.log_tail);
	assert_true(engine_get_migration_report(p->destination.engine)->complete);
	assert_true(side_runs(&p->destination));
	assert_false(side_runs(&p->source));
	side_run_qmp(&p->destination, "stop", NULL);
	assert_same_memory(p);
	pair_close(p);
}

static void test_post_copy_migration_completes(void **state)
{
	struct pair *p = pair_post_copy();

	pair_commit_post_copy(p);
	pair_all_followed(p);
}

/* A page that is allocated does not fault, so QEMU has to release those that have not arrived. */
static void test_post_copy_works_with_preallocated_memory(void **state)
{
	struct pair *p;

	fixture_full = true;
	p = pair_post_copy();
	fixture_full = false;
	assert_true(side_is_preallocated(&p->destination));
	pair_commit_post_copy(p);
	pair_all_followed(p);
}

static void test_post_copy_abort_resumes_source(void **state)
{
	struct pair *p = pair_post_copy();

	pair_abort(p);
	pair_close(p);
}

/* The stream that nobody reads is full by then, so that QEMU waits in the middle of a page. */
static void test_post_copy_abort_works_after_agent_restart(void **state)
{
	struct pair *p = pair_post_copy();

	agent_restarts(&p->source);
	RUN_UNTIL(p, p->source.readies);
	run_for(p, 1000);
	rescue(&p->source);
	pair_close(p);
}

/* Its host lost its power, say. */
static void post_copy_aborted_as_the_destination_ended(Gantry__DataPlane plane)
{
	struct pair *p;

	fixture_options.plane = plane;
	p = pair_post_copy();
	side_kill(&p->destination);
	run_for(p, 500);
	side_decide(&p->source, false);
	if (p->source.settle_rc < 0)
		fail_msg("%s", p->source.settle_err.text);
	assert_true(side_runs(&p->source));
	pair_close(p);
}

static void test_post_copy_aborts_when_destination_exits(void **state)
{
	post_copy_aborted_as_the_destination_ended(GANTRY__DATA_PLANE__DATA_PLANE_SECURE);
	post_copy_aborted_as_the_destination_ended(GANTRY__DATA_PLANE__DATA_PLANE_DIRECT);
}

static void test_post_copy_reconnects_over_another_address(void **state)
{
	struct pair *p = pair_post_copy();

	pair_commit_post_copy(p);
	run_for(p, 500);
	/* Nobody is at the first address any more. */
	pb_set_string(&p->source.engine->goal->other_address, p->address);
	pb_set_string(&p->source.engine->goal->peer_address, "127.0.0.99");
	pair_cut(p);
	RUN_UNTIL(p, !p->source.engine->linked && !p->destination.engine->linked);
	RUN_UNTIL(p, p->source.engine->linked && p->destination.engine->linked);
	pair_all_followed(p);
}

static void post_copy_goes_on_after_a_restart(bool incoming)
{
	struct pair *p = pair_post_copy();
	struct side *s = incoming ? &p->destination : &p->source;

	pair_commit_post_copy(p);
	run_for(p, 300);
	agent_restarts(s);
	RUN_UNTIL(p, s->readies);
	s->follow = true;
	side_make_engine(s);
	pair_all_followed(p);
}

static void test_post_copy_survives_agent_restarts(void **state)
{
	post_copy_goes_on_after_a_restart(false);
	post_copy_goes_on_after_a_restart(true);
}

/* The destination lacks these disks, and ignores their bitmaps. */
static void assert_bitmap_plan(unsigned disks, Gantry__PostCopy option, bool takes_bitmaps, bool may_post_copy)
{
	fixture_options.post_copy = option;
	struct pair *p = pair_open();
	fixture_options.post_copy = GANTRY__POST_COPY__POST_COPY_AUTO;
	for (unsigned i = 0; i < disks; i++) {
		const char node[] = {(char)('a' + i), '\0'};

		side_run_qmp(&p->source, "blockdev-add",
			     json_pack("{s:s, s:s}", "driver", "null-co", "node-name", node));
		side_run_qmp(&p->source, "block-dirty-bitmap-add",
			     json_pack("{s:s, s:s}", "node", node, "name", "backup"));
	}
	pair_start(p);
	RUN_UNTIL(p, p->destination.ready_reported);
	assert_int_equal(p->source.engine->bitmap_bits > 0, takes_bitmaps);
	assert_int_equal(p->source.engine->convergence.limits.post_copy, may_post_copy);
	pair_close(p);
}

static void test_post_copy_takes_bitmaps_of_at_most_one_disk(void **state)
{
	assert_bitmap_plan(1, GANTRY__POST_COPY__POST_COPY_AUTO, true, false);
	assert_bitmap_plan(1, GANTRY__POST_COPY__POST_COPY_ALLOW, true, true);
	assert_bitmap_plan(2, GANTRY__POST_COPY__POST_COPY_AUTO, true, false);
	assert_bitmap_plan(2, GANTRY__POST_COPY__POST_COPY_ALLOW, false, true);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_post_copy_migration_completes),
		cmocka_unit_test(test_post_copy_works_with_preallocated_memory),
		cmocka_unit_test(test_post_copy_abort_resumes_source),
		cmocka_unit_test(test_post_copy_abort_works_after_agent_restart),
		cmocka_unit_test(test_post_copy_aborts_when_destination_exits),
		cmocka_unit_test(test_post_copy_reconnects_over_another_address),
		cmocka_unit_test(test_post_copy_survives_agent_restarts),
		cmocka_unit_test(test_post_copy_takes_bitmaps_of_at_most_one_disk),
	};

	return fixture_run(tests, sizeof(tests) / sizeof(tests[0]));
}
