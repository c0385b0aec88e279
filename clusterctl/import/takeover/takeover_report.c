#include "clusterctl/import/takeover/takeover_report.h"

#include <string.h>

#include "lib/base/cleanup.h"

static json_t *lines_to_json(const struct xlcfg_warnings *lines)
{
	json_t *list = json_array();

	for (size_t i = 0; i < lines->n; i++)
		json_array_append_new(list, json_string(lines->lines[i]));
	return list;
}

static json_t *ms_to_seconds_json(uint64_t ms)
{
	return ms != 0 ? json_real((double)ms / 1000) : json_null();
}

static json_t *takeover_result_to_json(const struct source *s, const struct takeover_result *r)
{
	const struct machine *m = r->machine;

	return json_pack("{s:s, s:s, s:s?, s:b, s:s, s:o, s:o, s:O, s:O, s:o, s:o}", "name", machine_domain_name(m),
			 "id", m->id, "node", s->kind->is_cluster ? m->place : NULL, "running", m->running, "result",
			 r->status, "seconds", ms_to_seconds_json(r->ms), "down_s", ms_to_seconds_json(r->down_ms),
			 "disks", m->disks, "networks", m->networks, "losses", lines_to_json(&m->losses), "obstacles",
			 lines_to_json(&m->obstacles));
}

/* Names come from the source. */
static void print_sanitized_line(const char *kind, const char *a, const char *b)
{
	_cleanup_free_ char *line = str_printf("  %-8s %s%s%s", kind, a, b ? " -> " : "", b ? b : "");

	puts(source_sanitize_text(line));
}

static void print_takeover_details(const struct machine *m)
{
	_cleanup_free_ char *name = str_dup(machine_domain_name(m));
	const char *ours;
	json_t *item;
	size_t i;

	printf("\n%s\n", source_sanitize_text(name));
	json_array_foreach (m->disks, i, item) {
		_cleanup_free_ char *volume = str_printf("%s/%s", source_json_get_string(item, "pool"),
							 source_json_get_string(item, "volume"));
		print_sanitized_line("disk", source_json_get_string(item, "from"), volume);
	}
	json_object_foreach (m->networks, ours, item)
		print_sanitized_line("network", source_json_get_string(m->networks, ours), ours);
	for (i = 0; i < m->losses.n; i++)
		print_sanitized_line("lost", m->losses.lines[i], NULL);
	for (i = 0; i < m->obstacles.n; i++)
		print_sanitized_line("blocked", m->obstacles.lines[i], NULL);
}

static char *ms_to_seconds_string(uint64_t ms)
{
	return ms != 0 ? str_printf("%.1f s", (double)ms / 1000) : str_dup("-");
}

int takeover_print_results(struct invocation *inv, const struct source *s, const struct takeover_result *results,
			   size_t n, bool timed)
{
	static const struct output_column columns[] = {{"Machine", false}, {"At the source", false}, {"Was", false},
						       {"Result", false},  {"Time", true},	     {"Down", true}};
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns) - (timed ? 0 : 2));

	for (const struct takeover_result *r = results; r < results + n; r++) {
		const struct machine *m = r->machine;
		char *const cells[] = {source_sanitize_text(str_dup(machine_domain_name(m))),
				       source_sanitize_text(s->kind->is_cluster
								    ? str_printf("%s on %s", m->id, m->place)
								    : str_dup(m->id)),
				       str_dup(m->running ? "running" : "stopped"),
				       str_dup(r->status),
				       timed ? ms_to_seconds_string(r->ms) : NULL,
				       timed ? ms_to_seconds_string(r->down_ms) : NULL};
		output_table_add_row(t, cells, takeover_result_to_json(s, r));
	}
	int rc = output_table_print_and_free(t, &inv->err);
	for (size_t i = 0; inv->format == OUTPUT_TABLE && i < n; i++)
		print_takeover_details(results[i].machine);
	return rc;
}
