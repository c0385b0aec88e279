/* top --since: shows what hosts and domains have used in the past. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "lib/cluster/units.h"
#include "lib/view/usage_view.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "lib/base/cleanup.h"

enum form { FORM_NUMBER, FORM_MIB, FORM_KIB, FORM_TIME };

static const struct {
	const char *title, *key;
	enum form form;
} figures[] = {
	{"CPU%", "cpu_percent"},
	{"Peak%", "cpu_peak_percent"},
	{"Mem", "memory_used_bytes", FORM_MIB},
	{"Rd(K/s)", "disk_read_bytes_per_s", FORM_KIB},
	{"Wr(K/s)", "disk_written_bytes_per_s", FORM_KIB},
	{"Rd/s", "disk_reads_per_s"},
	{"Wr/s", "disk_writes_per_s"},
	{"Rd(ms)", "disk_read_latency_ms"},
	{"Wr(ms)", "disk_write_latency_ms"},
	{"Rx(K/s)", "net_received_bytes_per_s", FORM_KIB},
	{"Tx(K/s)", "net_sent_bytes_per_s", FORM_KIB},
	{"Measured", "measured_s", FORM_TIME},
};

static char *format_resource_usage_cell(const json_t *json, enum form form)
{
	double value = json_number_value(json);

	if (!json_is_number(json))
		return str_dup("-");
	if (form == FORM_TIME)
		return units_format_ms((uint64_t)(value + 0.5) * 1000);
	if (form == FORM_MIB)
		return str_printf("%.0f", value / (1 << 20));
	value /= form == FORM_KIB ? 1024 : 1;
	return str_printf("%.*f", value < 1000, value);
}

static struct output_table *resource_usage_table_new(enum output_format format, const char *first)
{
	static struct output_column columns[1 + ARRAY_SIZE(figures)];

	columns[0] = (struct output_column){first, .rows = "measurements in this period"};
	for (size_t i = 0; i < ARRAY_SIZE(figures); i++)
		columns[1 + i] = (struct output_column){figures[i].title, true};
	return output_table_new(format, columns, ARRAY_SIZE(columns));
}

/* Takes ownership of first. The figures of a history are lists, of which the row shows the item `at`. */
static void add_resource_usage_row(struct output_table *t, char *first, const json_t *json, size_t at)
{
	char *cells[1 + ARRAY_SIZE(figures)] = {first};

	for (size_t i = 0; i < ARRAY_SIZE(figures); i++) {
		const json_t *value = json_object_get(json, figures[i].key);

		cells[1 + i] = format_resource_usage_cell(json_is_array(value) ? json_array_get(value, at) : value,
							  figures[i].form);
	}
	output_table_add_row(t, cells, json_object());
}

static int print_resource_usage_list(struct invocation *inv, const char *title, const json_t *list)
{
	struct output_table *t = resource_usage_table_new(inv->format, title);
	json_t *one;
	size_t i;

	json_array_foreach (list, i, one)
		add_resource_usage_row(t, str_dup(json_string_value(json_object_get(one, "name"))), one, 0);
	return output_table_print_and_free(t, &inv->err);
}

static int print_resource_usage_totals(struct invocation *inv, const json_t *totals)
{
	const json_t *hosts = json_object_get(totals, "hosts");
	int rc = 0;

	if (inv->format == OUTPUT_TABLE && json_array_size(hosts) > 0) {
		rc = print_resource_usage_list(inv, "Host", hosts);
		putchar('\n');
	}
	return rc < 0 ? rc : print_resource_usage_list(inv, "Name", json_object_get(totals, "domains"));
}

/* Begins with the first step that was measured. Later gaps are shown. */
static int print_resource_usage_history(struct invocation *inv, const json_t *history)
{
	struct output_table *t = resource_usage_table_new(inv->format, "Time");
	bool begun = false;
	json_t *time_ms;
	size_t i;

	json_array_foreach (json_object_get(history, "time_ms"), i, time_ms) {
		time_t time_s = (time_t)(json_integer_value(time_ms) / 1000);
		char text[32];
		struct tm tm;

		begun |= json_is_number(json_array_get(json_object_get(history, "measured_s"), i));
		strftime(text, sizeof(text), "%Y-%m-%d %H:%M:%S", localtime_r(&time_s, &tm));
		if (begun)
			add_resource_usage_row(t, str_dup(text), history, i);
	}
	return output_table_print_and_free(t, &inv->err);
}

static int print_resource_usage(struct invocation *inv, const Gantry__CtlUsage *usage, bool of_one)
{
	json_t *json = of_one ? usage_view_history_json(usage) : usage_view_totals_json(usage);
	int rc = 0;

	if (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML)
		output_print_streamed_object(inv->format, json_incref(json));
	else
		rc = of_one ? print_resource_usage_history(inv, json) : print_resource_usage_totals(inv, json);
	json_decref(json);
	fflush(stdout);
	if (*usage->note)
		fprintf(stderr, "clusterctl: warning: %s\n", usage->note);
	return rc;
}

int cmd_top_history(struct invocation *inv)
{
	const char *since = invocation_option(inv, "since"), *host = invocation_option(inv, "of-host");
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply = NULL;
	Gantry__CtlUsageRequest query = GANTRY__CTL_USAGE_REQUEST__INIT;
	struct ctl_client *c;
	int rc = since ? usage_view_parse_since("--since", since, &query.last_s, &inv->err) : 0;

	if (rc == 0 && (invocation_option(inv, "count") || invocation_option(inv, "delay")))
		rc = err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				    "the past is shown once: leave --count and --delay out");
	if (inv->n_args > 0)
		query.domain = (char *)inv->args[0];
	if (host)
		query.host = (char *)host;
	request.body_case = GANTRY__CTL_MESSAGE__BODY_USAGE_REQUEST;
	request.usage_request = &query;
	if (rc == 0)
		rc = invocation_get_ctl_client(inv, &c);
	if (rc == 0)
		rc = ctl_call(c, &request, GANTRY__CTL_MESSAGE__BODY_USAGE, &reply, &inv->err);
	if (rc < 0)
		return rc;
	rc = print_resource_usage(inv, reply->usage, *query.domain || *query.host);
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}
