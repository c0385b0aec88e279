/* clusterctl's output: lines that fit the terminal, selected events, and stable keys for scripts. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>
#include <cmocka.h>

#include "lib/view/stable_json.h"
#include "lib/view/task_view.h"
#include "clusterctl/cmd.h"
#include "clusterctl/commands/cluster/event_filter.h"
#include "clusterctl/output.h"
#include "clusterctl/text_wrap.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

static void test_output_wraps_at_whitespace(void **state)
{
	static const struct {
		size_t width;
		const char *text, *want;
	} rows[] = {
		{20, "short", "short"},
		{20, "one two three four five six", "one two three four\nfive six"},
		{20, "onewordthatislongerthanthelineis and more", "onewordthatislongerthanthelineis\nand more"},
		{0, "one two three four five six", "one two three four five six"},
		{30, "  --name N  one two three four five\nnext",
		 "  --name N  one two three four\n            five\nnext"},
		{20, "    indented words go on so", "    indented words\n    go on so"},
		{10, "\u00e4\u00f6\u00fc\u00e4\u00f6 \u00e4\u00f6\u00fc\u00e4 x",
		 "\u00e4\u00f6\u00fc\u00e4\u00f6 \u00e4\u00f6\u00fc\u00e4\nx"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct buf out = {0};
		text_wrap(&out, rows[i].text, rows[i].width);
		assert_string_equal(buf_str(&out), rows[i].want);
		buf_free(&out);
	}
	struct buf out = {0};
	text_unwrap_paragraphs(&out, "a b\nc\n\n  example\nkey  value\nd\ne");
	assert_string_equal(buf_str(&out), "a b c\n\n  example\nkey  value\nd e");
	buf_free(&out);
}

static void test_columns_that_do_not_fit_are_printed_below_row(void **state)
{
	static const struct output_column columns[] = {{"Name", false}, {"ID", true}, {"Reason", false}};
	struct output_table *t = output_table_new(OUTPUT_TABLE, columns, ARRAY_SIZE(columns));
	struct buf wide = {0}, narrow = {0};

	output_table_add_row(t, (char *const[]){str_dup("web1"), str_dup("1"), str_dup("no host has CPUs for it now")},
			     json_null());
	output_table_add_row(t, (char *const[]){str_dup("mail"), str_dup("12"), str_dup("")}, json_null());
	output_table_to_string(t, 0, &wide);
	assert_string_equal(buf_str(&wide), "Name ID Reason\nweb1  1 no host has CPUs for it now\nmail 12 \n");
	output_table_to_string(t, 30, &narrow);
	assert_string_equal(buf_str(&narrow),
			    "Name ID\nweb1  1\n    Reason:  no host has CPUs\n             for it now\nmail 12\n");
	output_table_free(t);
	buf_free(&wide);
	buf_free(&narrow);
}

static void test_events_are_filtered_by_object_name(void **state)
{
	static const struct {
		const char *name, *subject, *text;
		bool wanted;
	} rows[] = {
		{"web1", "domain web1", "", true},
		{"web1", "domain web12", "web12 starts", false},
		{"web1", "domain web1-data", "", false},
		{"hostB", "domain web1", "web1 starts on hostB", true},
		{"hostB", "domain web1", "web1 migrated from hostA to hostB.", true},
		{"vms", "volume vms/web1", "", true},
		{"web", "domain web1", "web1 runs", false},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		Gantry__Event e = GANTRY__EVENT__INIT;
		struct event_filter filter = {.names = &rows[i].name, .n_names = 1};
		e.subject = (char *)rows[i].subject;
		e.text = (char *)rows[i].text;
		e.time_ms = 1000;
		assert_int_equal(event_filter_matches(&filter, &e), rows[i].wanted);
		filter.n_names = 0;
		assert_true(event_filter_matches(&filter, &e));
		filter.since_ms = 1001;
		assert_false(event_filter_matches(&filter, &e));
	}
}

static void test_since_option_parses_times_and_dates(void **state)
{
	struct err err = {0};
	uint64_t now_s = 1763706600, ms = 0; /* 2025-11-21 06:30 UTC */

	setenv("TZ", "UTC", 1);
	tzset();
	assert_int_equal(event_filter_parse_since("30m", now_s, &ms, &err), 0);
	assert_int_equal(ms, (now_s - 1800) * 1000);
	assert_int_equal(event_filter_parse_since("05:30", now_s, &ms, &err), 0);
	assert_int_equal(ms, (now_s - 3600) * 1000);
	assert_int_equal(event_filter_parse_since("2025-11-20 06:30:01", now_s, &ms, &err), 0);
	assert_int_equal(ms, (now_s - 86400 + 1) * 1000);
	assert_int_equal(event_filter_parse_since("2025-11-21", now_s, &ms, &err), 0);
	assert_int_equal(ms, (now_s - 6 * 3600 - 1800) * 1000);
	assert_int_equal(event_filter_parse_since("yore", now_s, &ms, &err), -EINVAL);
	assert_non_null(strstr(err.text, "'yore'"));
}

/* The section of docs/admin/json.md with this title. Owner: caller. */
static char *section(const char *page, const char *title)
{
	_cleanup_free_ char *heading = str_printf("\n## %s\n", title);
	const char *at = strstr(page, heading), *end;

	if (!at)
		fail_msg("docs/admin/json.md has no section '%s'", title);
	end = strstr(at + strlen(heading), "\n## ");
	return str_printf("%.*s", (int)(end ? end - at : (ptrdiff_t)strlen(at)), at);
}

static size_t count_keys(const char *text)
{
	size_t n = 0;

	for (const char *row = text; (row = strstr(row, "\n| `")); row++)
		for (const char *at = row + 3; *at == '`' || *at == ',';
		     at = strchr(at + 1, '`') + 1, at += strspn(at, ", "))
			n++;
	return n;
}

/* A key that is shown and not described, or described and not shown, would break a script some day. */
static void test_man_page_lists_exactly_the_json_output_keys(void **state)
{
	char page[32768];
	FILE *f = fopen(JSON_PAGE, "r");

	assert_non_null(f);
	page[fread(page, 1, sizeof(page) - 1, f)] = '\0';
	fclose(f);
	for (size_t kind = 0; kind < STABLE_KINDS; kind++) {
		_cleanup_free_ char *text = section(page, stable_objects[kind].title);
		size_t n = 0;
		for (; stable_objects[kind].keys[n].key; n++) {
			_cleanup_free_ char *key = str_printf("`%s`", stable_objects[kind].keys[n].key);
			if (!strstr(text, key))
				fail_msg("%s is not in section '%s'", key, stable_objects[kind].title);
		}
		assert_int_equal(count_keys(text), n);
	}
}

static void test_json_output_hides_internal_fields(void **state)
{
	Gantry__Task *task = PB_NEW(Gantry__Task, gantry__task__init);
	Gantry__Domain *d = PB_NEW(Gantry__Domain, gantry__domain__init);

	task->id = 4;
	task->kind = GANTRY__TASK_KIND__TASK_KIND_MIGRATE;
	task->stage = GANTRY__MIGRATION_STAGE__STAGE_PRE_COPY;
	pb_set_string(&task->domain_name, "web1");
	task->figures = PB_NEW(Gantry__MigrationFigures, gantry__migration_figures__init);
	task->figures->downtime_ms = 88;
	json_t *json = view_task_json(NULL, task, false);
	assert_int_equal(json_integer_value(json_object_get(json, "id")), 4);
	assert_string_equal(json_string_value(json_object_get(json, "domain")), "web1");
	assert_string_equal(json_string_value(json_object_get(json, "stage")), "pre-copy");
	assert_int_equal(json_integer_value(json_object_get(json_object_get(json, "figures"), "downtime_ms")), 88);
	assert_true(json_is_null(json_object_get(json_object_get(json, "figures"), "prediction")));
	assert_null(json_object_get(json, "token"));
	assert_null(json_object_get(json, "committed_index"));
	json_decref(json);

	d->spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	pb_set_string(&d->spec->name, "web1");
	d->spec->vcpus = 2;
	json = view_domain_json(NULL, d, false);
	assert_int_equal(json_integer_value(json_object_get(json, "vcpus")), 2);
	assert_true(json_is_null(json_object_get(json, "cpu_time_ns")));
	assert_null(json_object_get(json, "owned_index"));
	json_decref(json);
	json = view_domain_json(NULL, d, true);
	assert_non_null(json_object_get(json, "owned_index"));
	json_decref(json);
	gantry__task__free_unpacked(task, NULL);
	gantry__domain__free_unpacked(d, NULL);
}

static void test_saved_domain_is_listed_as_saved(void **state)
{
	Gantry__Domain d = GANTRY__DOMAIN__INIT, *domains[] = {&d};
	Gantry__DomainSpec spec = GANTRY__DOMAIN_SPEC__INIT;
	Gantry__SavedImage image = GANTRY__SAVED_IMAGE__INIT, *images[] = {&image};
	Gantry__ClusterModel model = GANTRY__CLUSTER_MODEL__INIT;
	Gantry__CtlModel m = GANTRY__CTL_MODEL__INIT;

	spec.uuid = image.domain_uuid = (char *)"u";
	d.spec = &spec;
	d.last_host = (char *)"hostB";
	image.state = GANTRY__IMAGE_STATE__IMAGE_STATE_READY;
	model.domains = domains;
	model.images = images;
	model.n_domains = 1;
	m.model = &model;
	assert_string_equal(view_domain_state_name(&m, &d), "stopped");
	model.n_images = 1;
	assert_string_equal(view_domain_state_name(&m, &d), "saved");
	json_t *json = view_domain_json(&m, &d, false);
	assert_string_equal(json_string_value(json_object_get(json, "state")), "saved");
	json_decref(json);
	/* Somebody saved it: it waits for nothing. */
	assert_null(cmd_why_domain_not_running(&m, &d));
	image.host_stops = true;
	_cleanup_free_ char *why = cmd_why_domain_not_running(&m, &d);
	assert_string_equal(why, "its host hostB was shutting down; it continues when the host returns");
	d.state = GANTRY__DOMAIN_STATE__DOMAIN_STATE_WAITING;
	d.reason = (char *)"no host has CPUs";
	_cleanup_free_ char *waits = cmd_why_domain_not_running(&m, &d);
	assert_string_equal(waits, "no host has CPUs");
	d.state = GANTRY__DOMAIN_STATE__DOMAIN_STATE_PAUSED;
	d.reason = (char *)"pool 'vms' is full";
	d.goal = GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_PAUSED;
	assert_null(cmd_why_domain_not_running(&m, &d));
	d.goal = GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_RUNNING;
	_cleanup_free_ char *full = cmd_why_domain_not_running(&m, &d);
	assert_string_equal(full, "pool 'vms' is full");
}

static void test_failed_start_reports_retry_on_another_host(void **state)
{
	Gantry__DomainSpec spec = GANTRY__DOMAIN_SPEC__INIT;
	Gantry__Domain d = GANTRY__DOMAIN__INIT;
	Gantry__Task task = GANTRY__TASK__INIT;
	Gantry__CtlTask now = GANTRY__CTL_TASK__INIT;

	spec.name = (char *)"web1";
	d.spec = &spec;
	now.domain = &d;
	now.task = &task;
	d.state = GANTRY__DOMAIN_STATE__DOMAIN_STATE_WAITING;
	d.reason = (char *)"web1 could not be started on hostA: no such file";
	d.start_failures = 1;
	_cleanup_free_ char *failed = task_domain_wait_reason(&now);
	assert_string_equal(failed, "web1 could not be started on hostA: no such file; trying another host");
	d.start_failures = 0;
	d.reason = (char *)"no host has CPUs";
	_cleanup_free_ char *waits = task_domain_wait_reason(&now);
	assert_string_equal(waits, "web1: no host has CPUs");
	d.state = GANTRY__DOMAIN_STATE__DOMAIN_STATE_RUNNING;
	_cleanup_free_ char *runs = task_domain_wait_reason(&now);
	assert_string_equal(runs, "");
	Gantry__Task stop = GANTRY__TASK__INIT;
	stop.kind = GANTRY__TASK_KIND__TASK_KIND_STOP;
	now.task = &stop;
	d.stop_how = (char *)"shutdown";
	_cleanup_free_ char *stops = task_domain_wait_reason(&now);
	assert_non_null(strstr(stops, "'clusterctl destroy web1'"));
}

static void test_next_free_disk_name_is_chosen(void **state)
{
	static const char *const rows[][4] = {{"xvda", "xvda", "hdc"}, {"xvdb"}, {"xvda", "sda1", "xvdb"}, {"xvda"}};
	static const char *const want[] = {"xvdb", "xvda", "xvdc", "xvdb"};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		Gantry__DomainSpec *spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
		for (size_t k = 0; k < ARRAY_SIZE(rows[i]) && rows[i][k]; k++) {
			Gantry__Disk *disk = PB_NEW(Gantry__Disk, gantry__disk__init);
			pb_set_string(&disk->vdev, rows[i][k]);
			PB_APPEND(spec, disks, disk);
		}
		_cleanup_free_ char *vdev = cmd_find_unused_vdev(spec);
		assert_string_equal(vdev, want[i]);
		gantry__domain_spec__free_unpacked(spec, NULL);
	}
}

static void test_empty_table_notes_that_there_is_nothing(void **state)
{
	static const struct output_column pools[] = {{"Pool", .rows = "pools"}}, unnamed[] = {{"Name"}};
	struct output_table *filled = output_table_new(OUTPUT_TABLE, pools, 1);
	int saved = dup(STDERR_FILENO);
	FILE *notes = tmpfile();
	char text[100] = "";

	output_table_add_row(filled, (char *const[]){str_dup("vms")}, NULL);
	dup2(fileno(notes), STDERR_FILENO);
	output_table_print_and_free(filled, NULL);
	output_table_print_and_free(output_table_new(OUTPUT_TABLE, pools, 1), NULL);
	output_table_print_and_free(output_table_new(OUTPUT_TABLE, unnamed, 1), NULL);
	output_table_print_and_free(output_table_new(OUTPUT_JSON, pools, 1), NULL);
	output_table_print_and_free(output_table_new(OUTPUT_NAME, pools, 1), NULL);
	dup2(saved, STDERR_FILENO);
	close(saved);
	assert_true(pread(fileno(notes), text, sizeof(text) - 1, 0) >= 0);
	assert_string_equal(text, "No pools.\nNo entries.\n");
	fclose(notes);
}

static void test_domain_json_has_each_address_once_and_newest_backup(void **state)
{
	Gantry__Domain *d = PB_NEW(Gantry__Domain, gantry__domain__init);
	json_t *json, *expected = json_pack("[s, s, s]", "10.0.0.5", "10.0.0.6", "fd00::5");

	d->spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	d->spec->cloud_init = PB_NEW(Gantry__CloudInit, gantry__cloud_init__init);
	pb_set_string(&d->spec->cloud_init->address, "10.0.0.5/24");
	PB_APPEND(d->spec, nics, PB_NEW(Gantry__Nic, gantry__nic__init));
	pb_set_string(&d->spec->nics[0]->ip, "fd00::5 10.0.0.6 10.0.0.5");
	for (size_t i = 0; i < 3; i++) {
		PB_APPEND(d, backups, PB_NEW(Gantry__BackupRecord, gantry__backup_record__init));
		d->backups[i]->good_ms = 8000 + i * 1000; /* the clock of the third one was ahead */
		d->backups[i]->sequence = i == 1 ? 7 : i;
	}
	json = view_domain_json(NULL, d, false);
	assert_true(json_equal(json_object_get(json, "addresses"), expected));
	assert_int_equal(json_integer_value(json_object_get(json, "last_backup_ms")), 9000);
	assert_true(json_is_null(json_object_get(json, "cpu_percent")));
	json_decref(json);
	json_decref(expected);
	gantry__domain__free_unpacked(d, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_output_wraps_at_whitespace),
		cmocka_unit_test(test_columns_that_do_not_fit_are_printed_below_row),
		cmocka_unit_test(test_events_are_filtered_by_object_name),
		cmocka_unit_test(test_since_option_parses_times_and_dates),
		cmocka_unit_test(test_man_page_lists_exactly_the_json_output_keys),
		cmocka_unit_test(test_json_output_hides_internal_fields),
		cmocka_unit_test(test_domain_json_has_each_address_once_and_newest_backup),
		cmocka_unit_test(test_saved_domain_is_listed_as_saved),
		cmocka_unit_test(test_failed_start_reports_retry_on_another_host),
		cmocka_unit_test(test_next_free_disk_name_is_chosen),
		cmocka_unit_test(test_empty_table_notes_that_there_is_nothing),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
