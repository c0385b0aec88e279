/* Checks that the metrics follow the OpenMetrics grammar and match the model. */
#include <ctype.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "lib/view/metrics_text.h"
#include "clusterctl/cmd.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

static const char model[] =
	"{'quorate': true, 'host': 'hostA', 'model': {'hosts': [{'node_id': 1, 'name': 'hostA', 'state': 'online', "
	"'memory_bytes': 8589934592}, {'node_id': 2, 'name': 'hostB', 'state': 'dead'}],'domains': [{'spec': {'name': "
	"'web1', 'uuid': 'u1', 'memory_bytes': 1073741824}, 'host': 'hostA', 'state': 'running', 'generation': 4, "
	"'starts': 2, 'objective': 'violated', 'restore_test': {'good_ms': 9, 'took_ms': 250010}},{'spec': {'name': "
	"'off', 'uuid': 'u2'}, 'state': 'stopped'}],'tasks': [{'kind': 'migrate', 'state': 'running'}, {'kind': "
	"'migrate', 'state': 'done'}, {'kind': 'start', 'state': 'running'}],'pools': [{'name': 'vms'}],"
	"'volumes': [{'pool': 'vms', 'size_bytes': 10}, {'pool': 'vms', 'size_bytes': 20}, "
	"{'pool': 'b', 'name': 'db', 'conditions': [{'type': 'replica_damaged'}]}],'migrated': "
	"{'done': 3, 'failed': 1, 'transferred_bytes': 5000, 'total_ms': 12034, 'downtime_ms': 90, 'predicted': 2, "
	"'predicted_total_ms': 8001, 'predicted_actual_total_ms': 9000, 'predicted_downtime_ms': 40, "
	"'predicted_actual_downtime_ms': 60}},'soft': [{'node_id': 1, 'memory_free_bytes': 4096, 'pools': [{'name': "
	"'vms', 'ok': true, 'checked': true, 'capacity_bytes': 100, 'free_bytes': 7}, {'name': 'away', 'checked': "
	"true}],'domains': [{'uuid': 'u1', 'generation': 4, 'cpu_time_ns': 61234567890}, {'uuid': 'u1', 'generation': "
	"3, 'cpu_time_ns': 1}]}]}";

static char *text_of(const char *get_json_string_field)
{
	char *copy = strdup(get_json_string_field), *text;
	ProtobufCMessage *m = NULL;
	struct buf out = {0};
	struct err err = {0};
	json_t *json;

	for (char *p = copy; *p; p++)
		*p = *p == '\'' ? '"' : *p;
	json = json_loads(copy, 0, NULL);
	assert_non_null(json);
	if (pbjson_to_message(json, &gantry__ctl_model__descriptor, &m, &err) < 0)
		fail_msg("%s", err.text);
	pb_set_string(&((Gantry__CtlModel *)m)->model->cluster_name, "a \"b\\\nc");
	metrics_render_prometheus((Gantry__CtlModel *)m, &out);
	text = strdup(buf_str(&out));
	buf_free(&out);
	protobuf_c_message_free_unpacked(m, NULL);
	json_decref(json);
	free(copy);
	return text;
}

/* ---- a reader of OpenMetrics 1.0 that takes nothing that is not allowed */

struct reader {
	char family[100], type[20], seen[64][100];
	unsigned n_seen, n_samples;
};

static const char *read_name(const char *p)
{
	assert_true(isalpha((unsigned char)*p) || *p == '_');
	while (isalnum((unsigned char)*p) || *p == '_')
		p++;
	return p;
}

/* name="value", with nothing in the value that has to be escaped and is not. */
static const char *read_labels(const char *p)
{
	assert_int_equal(*p, '{');
	do {
		p = read_name(p + 1);
		assert_memory_equal(p, "=\"", 2);
		for (p += 2; *p != '"'; p++) {
			assert_true(*p && *p != '\n');
			if (*p == '\\')
				assert_non_null(strchr("\\\"n", *++p));
		}
		p++;
	} while (*p == ',');
	assert_int_equal(*p, '}');
	return p + 1;
}

static void read_comment(struct reader *r, const char *line)
{
	char what[8], name[100], rest[20];

	assert_int_equal(sscanf(line, "# %7s %99s %19s", what, name, rest), 3);
	if (!strcmp(what, "HELP")) {
		assert_string_equal(name, r->family);
		return;
	}
	assert_string_equal(what, "TYPE");
	assert_true(!strcmp(rest, "counter") || !strcmp(rest, "gauge")); /* the older text format knows these, too */
	for (unsigned i = 0; i < r->n_seen; i++)
		assert_string_not_equal(r->seen[i], name); /* all of a family stands together */
	assert_true(r->n_seen < 64);
	strcpy(r->seen[r->n_seen++], name);
	strcpy(r->family, name);
	strcpy(r->type, rest);
}

static void read_sample(struct reader *r, const char *line)
{
	const char *end = read_name(line), *suffix = !strcmp(r->type, "counter") ? "_total" : "";
	char expected[120], *rest;

	snprintf(expected, sizeof(expected), "%s%s", r->family, suffix);
	assert_int_equal(strlen(expected), end - line);
	assert_memory_equal(expected, line, end - line);
	if (*end == '{')
		end = read_labels(end);
	assert_int_equal(*end, ' ');
	assert_true(strtod(end + 1, &rest) >= 0);
	assert_true(rest > end + 1 && *rest == '\0');
	r->n_samples++;
}

static unsigned read_all(char *text)
{
	struct reader r = {0};
	char *line, *next = text;

	while ((line = strsep(&next, "\n")) && strcmp(line, "# EOF") != 0) {
		if (*line == '#')
			read_comment(&r, line);
		else
			read_sample(&r, line);
	}
	assert_non_null(line);
	assert_string_equal(next, "");
	return r.n_samples;
}

static void test_metrics_match_cluster_state(void **state)
{
	static const char *const lines[] = {
		"gantry_cluster_info{cluster=\"a \\\"b\\\\\\nc\",host=\"hostA\"} 1",
		"gantry_quorate 1",
		"gantry_ha_armed 1",
		"gantry_host_state{host=\"hostB\",state=\"dead\"} 1",
		"gantry_host_memory_free_bytes{host=\"hostA\"} 4096",
		"gantry_host_domains{host=\"hostA\"} 1",
		"gantry_pool_free_bytes{pool=\"vms\",host=\"hostA\"} 7",
		"gantry_pool_provisioned_bytes{pool=\"vms\"} 30",
		"gantry_domain_state{domain=\"web1\",state=\"running\",host=\"hostA\"} 1",
		"gantry_domain_state{domain=\"off\",state=\"stopped\",host=\"\"} 1",
		"gantry_domain_starts_total{domain=\"web1\"} 2",
		"gantry_domain_cpu_seconds_total{domain=\"web1\"} 61.234",
		"gantry_objective_met{domain=\"web1\"} 0",
		"gantry_objective_restore_seconds{domain=\"web1\"} 250.010",
		"gantry_condition{type=\"replica-damaged\",object=\"b/db\"} 1",
		"gantry_migrations_running 1",
		"gantry_migrations_total{result=\"failed\"} 1",
		"gantry_migration_seconds_total 12.034",
		"gantry_migration_predicted_seconds_total 8.001",
		"gantry_migration_predicted_actual_downtime_seconds_total 0.060",
	};
	char *text = text_of(model);

	for (size_t i = 0; i < sizeof(lines) / sizeof(*lines); i++) {
		char line[200];

		snprintf(line, sizeof(line), "\n%s\n", lines[i]);
		if (!strstr(text, line))
			fail_msg("'%s' is not in:\n%s", lines[i], text);
	}
	assert_null(strstr(text, "away"));
	assert_true(read_all(text) > 25);
	free(text);
}

static char *read_text(const char *path)
{
	struct buf text = {0};
	struct err err;

	if (cmd_read_file(path, 1 << 20, &text, &err) < 0)
		fail_msg("%s", err.text);
	char *out = strdup(buf_str(&text));
	buf_free(&text);
	return out;
}

/* A sample of this name. */
static bool is_measured(const char *text, const char *name)
{
	char begin[2][120];

	snprintf(begin[0], sizeof(begin[0]), "\n%s{", name);
	snprintf(begin[1], sizeof(begin[1]), "\n%s ", name);
	return strstr(text, begin[0]) || strstr(text, begin[1]);
}

/* Whoever renames a metric finds here who looks at it. */
static void test_alerts_and_dashboard_use_existing_metrics(void **state)
{
	static const char *const files[] = {MONITORING "/gantry-alerts.yml", MONITORING "/gantry-dashboard.json"};
	char *text = text_of(model);

	for (size_t i = 0; i < sizeof(files) / sizeof(*files); i++) {
		char *file = read_text(files[i]);
		unsigned found = 0;

		for (const char *p = file; (p = strstr(p, "gantry_")); found++) {
			const char *end = read_name(p);
			char name[100];

			snprintf(name, sizeof(name), "%.*s", (int)(end - p), p);
			if (!is_measured(text, name))
				fail_msg("%s names %s, which is not measured", files[i], name);
			p = end;
		}
		assert_true(found > 10);
		free(file);
	}
	free(text);
	json_t *dashboard = json_load_file(files[1], 0, NULL);
	assert_true(json_array_size(json_object_get(dashboard, "panels")) > 0);
	json_decref(dashboard);
}

static void test_empty_cluster_gives_valid_metrics(void **state)
{
	char *text = text_of("{'model': {}}");

	read_all(text);
	free(text);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_metrics_match_cluster_state),
		cmocka_unit_test(test_alerts_and_dashboard_use_existing_metrics),
		cmocka_unit_test(test_empty_cluster_gives_valid_metrics),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
