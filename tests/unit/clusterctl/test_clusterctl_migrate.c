/* Migrations in clusterctl: options, settings of the cluster, progress. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "lib/view/task_view.h"
#include "clusterctl/commands/migration/migrate_options.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pbjson.h"

/* ---- options */

/* What the options come to, as JSON, or the error. */
static char *read_options(char *const *options)
{
	char *argv[12] = {(char *)"migrate", (char *)"web1", (char *)"hostB"};
	Gantry__MigrationOptions o = GANTRY__MIGRATION_OPTIONS__INIT;
	struct invocation inv = {0};
	struct err err = {0};
	int argc = 3;

	for (; options[argc - 3]; argc++)
		argv[argc] = options[argc - 3];
	if (command_parse_argv(argc, argv, &inv, &err) < 0)
		fail_msg("%s", err.text);
	int rc = migrate_options_read(&inv, &o, &err);
	invocation_clear(&inv);
	if (rc < 0) {
		assert_int_equal(err.status, GANTRY__STATUS__STATUS_USAGE);
		return str_printf("error: %s", err.text);
	}
	json_t *json = pbjson_from_message(&o.base, false);
	char *dumped = json_dumps(json, JSON_COMPACT), *text = str_dup(dumped);
	free(dumped);
	json_decref(json);
	return text;
}

static void test_migrate_options_are_parsed(void **state)
{
	static char *const rows[][8] = {
		{NULL, NULL, NULL, NULL, NULL, NULL, NULL, "{}"},
		{"--max-downtime", "30", "--deadline", "10m", "--max-pause", "5", NULL,
		 "{\"max_downtime_ms\":30,\"deadline_ms\":600000,\"max_pause_ms\":5000}"},
		{"--bandwidth", "100M", "--no-post-copy", "--plane=direct", "--compression=auto", "--channels=4", "-p",
		 "{\"bandwidth_bytes_per_s\":104857600,\"post_copy\":\"never\",\"plane\":\"direct\",\"compression\":"
		 "\"auto\",\"channels\":4,\"arrive_paused\":true}"},
		{"--offline", "--plane", "secure", "--compression", "off", NULL, NULL,
		 "{\"plane\":\"secure\",\"compression\":\"off\",\"offline\":true}"},
		{"--post-copy", NULL, NULL, NULL, NULL, NULL, NULL, "{\"post_copy\":\"allow\"}"},
		{"--post-copy", "--no-post-copy", NULL, NULL, NULL, NULL, NULL,
		 "error: --post-copy and --no-post-copy exclude each other: one allows what the other forbids"},
		/* As xl takes them. */
		{"--live", "-e", "-D", "-s", "ssh -p 22", "--debug", NULL, "{}"},
		{"--max-downtime", "0", NULL, NULL, NULL, NULL, NULL,
		 "error: --max-downtime '0' must be a number from 1 to 600000"},
		{"--max-downtime", "1s", NULL, NULL, NULL, NULL, NULL,
		 "error: --max-downtime '1s' must be a number from 1 to 600000"},
		{"--deadline", "soon", NULL, NULL, NULL, NULL, NULL,
		 "error: --deadline 'soon' must be a time such as 90s, 30m or 2h, from 1.0 s to 7 d 0 h"},
		{"--bandwidth", "10K", NULL, NULL, NULL, NULL, NULL,
		 "error: --bandwidth '10K' is too low: use at least 1M, or the last pages of an idle guest take too "
		 "long"},
		{"--plane", "tls", NULL, NULL, NULL, NULL, NULL, "error: --plane 'tls' must be secure or direct"},
		{"--compression", "gzip", NULL, NULL, NULL, NULL, NULL,
		 "error: --compression 'gzip' must be off, zstd or auto"},
		{"--channels", "9", NULL, NULL, NULL, NULL, NULL, "error: --channels '9' must be a number from 1 to 8"},
		{"--offline", "--max-downtime", "50", NULL, NULL, NULL, NULL,
		 "error: --offline and --max-downtime exclude each other: the guest is paused during the whole copy"},
		{"--cold", "--offline", NULL, NULL, NULL, NULL, NULL,
		 "error: --cold and --offline exclude each other: a stopped domain has no memory to migrate"},
		{"--max-pause", "2", "--max-downtime", "2000", NULL, NULL, NULL,
		 "error: --max-pause is the longest acceptable downtime, so it has to exceed --max-downtime (2000 ms)"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		char *options[8] = {0};

		memcpy(options, rows[i], 7 * sizeof(char *));
		_cleanup_free_ char *got = read_options(options);
		assert_string_equal(got, rows[i][7]);
	}
}

/* ---- progress */

static void test_migration_progress_line_shows_stage(void **state)
{
	Gantry__MigrationProgress p = GANTRY__MIGRATION_PROGRESS__INIT;
	Gantry__CtlTask now = GANTRY__CTL_TASK__INIT;
	Gantry__Task task = GANTRY__TASK__INIT;

	task.kind = GANTRY__TASK_KIND__TASK_KIND_MIGRATE;
	task.reason = (char *)"waits: hostA has 2 migrations under way";
	now.task = &task;
	_cleanup_free_ char *waits = task_migration_progress_text(&now);
	assert_string_equal(waits, "waits: hostA has 2 migrations under way");
	task.stage = GANTRY__MIGRATION_STAGE__STAGE_RESERVATION;
	_cleanup_free_ char *early = task_migration_progress_text(&now);
	assert_string_equal(early, "stage 2/6 reservation");
	/* The agents are ahead of the log. */
	now.progress = &p;
	p.stage = GANTRY__MIGRATION_STAGE__STAGE_PRE_COPY;
	p.round = 2;
	p.total_bytes = 2ull << 30;
	p.remaining_bytes = 512ull << 20;
	p.dirty_rate_bytes_per_s = 20ull << 20;
	p.throughput_bytes_per_s = 900ull << 20;
	p.elapsed_ms = 2300;
	_cleanup_free_ char *copy = task_migration_progress_text(&now);
	assert_string_equal(copy,
			    "stage 3/6 pre-copy, round 2, 512 MiB remaining, dirtied 20 MiB/s, sent 900 MiB/s, 2.3 s");
	task.stage = GANTRY__MIGRATION_STAGE__STAGE_ACTIVATION;
	_cleanup_free_ char *there = task_migration_progress_text(&now);
	assert_string_equal(there, "stage 6/6 activation");
	p.expected_ms = 700;
	p.downtime_ms = 12;
	p.post_copy = true;
	_cleanup_free_ char *post = task_migration_progress_text(&now);
	assert_string_equal(post, "stage 6/6 activation (post-copy), 512 MiB remaining, dirtied 20 MiB/s, sent 900 "
				  "MiB/s, 2.3 s, ends in 700 ms, downtime 12 ms");
}

static void test_migration_summary_compares_result_with_estimate(void **state)
{
	Gantry__MigrationPrediction prediction = GANTRY__MIGRATION_PREDICTION__INIT;
	Gantry__MigrationFigures f = GANTRY__MIGRATION_FIGURES__INIT;
	Gantry__CtlTask end = GANTRY__CTL_TASK__INIT;
	Gantry__Task task = GANTRY__TASK__INIT;

	task.kind = GANTRY__TASK_KIND__TASK_KIND_MIGRATE;
	task.domain_name = (char *)"web1";
	task.source = (char *)"hostA";
	task.destination = (char *)"hostB";
	end.task = &task;
	_cleanup_free_ char *bare = task_result_summary_text(&end);
	assert_string_equal(bare, "web1 migrated from hostA to hostB");
	task.figures = &f;
	f.total_ms = 3200;
	f.downtime_ms = 23;
	f.rounds = 3;
	f.transferred_bytes = 2ull << 30;
	f.throughput_bytes_per_s = 900ull << 20;
	f.last_copy_us = 12340;
	f.commit_us = 4000;
	f.activation_us = 5990;
	f.prediction = &prediction;
	prediction.total_ms = 3000;
	prediction.downtime_ms = 25;
	prediction.rounds = 1;
	_cleanup_free_ char *all = task_result_summary_text(&end);
	assert_string_equal(all, "web1 migrated from hostA to hostB in 3.2 s, downtime 23 ms, 3 rounds, 2 GiB sent at "
				 "900 MiB/s\n  of the downtime: last copy 12.3 ms, commit 4.0 ms, activation 5.9 ms\n  "
				 "predicted: 3.0 s, downtime 25 ms, 1 round");
}

/* Scripts rely on these names. */
static void test_migration_progress_json_has_stable_keys(void **state)
{
	Gantry__MigrationFigures f = GANTRY__MIGRATION_FIGURES__INIT;
	Gantry__CtlTask now = GANTRY__CTL_TASK__INIT;
	Gantry__Task task = GANTRY__TASK__INIT;

	task.id = 7;
	task.kind = GANTRY__TASK_KIND__TASK_KIND_MIGRATE;
	task.domain_name = (char *)"web1";
	task.source = (char *)"hostA";
	task.destination = (char *)"hostB";
	task.stage = GANTRY__MIGRATION_STAGE__STAGE_PRE_MIGRATION;
	now.task = &task;
	json_t *json = task_progress_to_json(&now);
	char *text = json_dumps(json, JSON_COMPACT);
	assert_string_equal(text,
			    "{\"task\":7,\"kind\":\"migrate\",\"domain\":\"web1\",\"source\":\"hostA\",\"destination\":"
			    "\"hostB\",\"state\":\"running\",\"reason\":\"\",\"stage\":\"pre-migration\",\"stage_"
			    "number\":1,\"round\":0,\"total_bytes\":0,\"transferred_bytes\":0,\"remaining_bytes\":0,"
			    "\"dirty_rate_bytes_per_s\":0,\"throughput_bytes_per_s\":0,\"elapsed_ms\":0,\"expected_"
			    "ms\":null,\"downtime_ms\":0,\"post_copy\":false,\"note\":\"\"}");
	free(text);
	json_decref(json);
	task.state = GANTRY__TASK_STATE__TASK_STATE_DONE;
	task.figures = &f;
	f.downtime_ms = 23;
	now.ended = true;
	json = task_progress_to_json(&now);
	assert_string_equal(json_string_value(json_object_get(json, "state")), "done");
	assert_int_equal(json_integer_value(json_object_get(json_object_get(json, "figures"), "downtime_ms")), 23);
	json_decref(json);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_migrate_options_are_parsed),
		cmocka_unit_test(test_migration_progress_line_shows_stage),
		cmocka_unit_test(test_migration_summary_compares_result_with_estimate),
		cmocka_unit_test(test_migration_progress_json_has_stable_keys),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
