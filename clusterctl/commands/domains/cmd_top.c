/* top: shows the CPU and memory usage of hosts and domains as last measured by their agents. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/cluster/units.h"
#include "lib/view/host_view.h"
#include "lib/view/host_view.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pbjson.h"

#define DELAY_DEFAULT_S 3
#define MIB(bytes) ((bytes) >> 20)

struct row {
	const Gantry__Domain *domain;
	const Gantry__DomainReport *report; /* NULL if its host does not report it */
};

static uint32_t domain_cpu_load_permille(const struct row *r)
{
	return r->report ? r->report->cpu_permille : 0;
}

static int compare_domains_by_cpu_load(const void *x, const void *y)
{
	const struct row *a = x, *b = y;

	if (domain_cpu_load_permille(a) != domain_cpu_load_permille(b))
		return domain_cpu_load_permille(a) > domain_cpu_load_permille(b) ? -1 : 1;
	return strcmp(a->domain->spec->name, b->domain->spec->name);
}

/* Returns the domains that a host runs. */
static struct row *collect_top_domain_rows(const Gantry__CtlModel *m, size_t *ret_n)
{
	struct row *rows = mem_alloc((m->model->n_domains + 1) * sizeof(*rows));
	size_t n = 0;

	for (size_t i = 0; i < m->model->n_domains; i++)
		if (m->model->domains[i]->host[0] != '\0')
			rows[n++] =
				(struct row){m->model->domains[i], view_find_domain_status(m, m->model->domains[i])};
	qsort(rows, n, sizeof(*rows), compare_domains_by_cpu_load);
	*ret_n = n;
	return rows;
}

static char *format_percent(uint64_t permille)
{
	return str_printf("%" PRIu64 ".%" PRIu64, permille / 10, permille % 10);
}

static struct output_table *build_top_hosts_table(enum output_format format, const Gantry__CtlModel *m,
						  const struct row *rows, size_t n, json_t *list)
{
	static const struct output_column columns[] = {{"Host", false},	 {"State", false}, {"CPU%", true},
						       {"CPUs", true},	 {"Mem", true},	   {"of", true},
						       {"Domains", true}};
	struct output_table *t = output_table_new(format, columns, ARRAY_SIZE(columns));

	for (size_t i = 0; i < m->model->n_hosts; i++) {
		const Gantry__Host *h = m->model->hosts[i];
		const char *state = host_view_state_name(m, h);
		uint64_t memory = 0, permille = 0, domains = 0;

		for (size_t k = 0; k < n; k++) {
			if (strcmp(rows[k].domain->host, h->name) != 0)
				continue;
			memory += rows[k].domain->spec->memory_bytes;
			permille += domain_cpu_load_permille(&rows[k]);
			domains++;
		}
		char *const cells[] = {str_dup(h->name),
				       str_dup(state),
				       format_percent(permille),
				       str_printf("%u", h->cpus),
				       str_printf("%" PRIu64, MIB(memory)),
				       str_printf("%" PRIu64, MIB(h->memory_bytes)),
				       str_printf("%" PRIu64, domains)};
		json_t *item =
			json_pack("{s:s, s:s, s:f, s:i, s:I, s:I, s:I}", "name", h->name, "state", state, "cpu_percent",
				  (double)permille / 10, "cpus", (int)h->cpus, "memory_used_bytes", (json_int_t)memory,
				  "memory_bytes", (json_int_t)h->memory_bytes, "domains", (json_int_t)domains);
		json_array_append(list, item);
		output_table_add_row(t, cells, item);
	}
	return t;
}

static struct output_table *build_top_domains_table(enum output_format format, const Gantry__CtlModel *m,
						    const struct row *rows, size_t n, json_t *list)
{
	static const struct output_column columns[] = {{"Name", .rows = "running domains"},
						       {"ID", true},
						       {"State", false},
						       {"CPU%", true},
						       {"Time(s)", true},
						       {"VCPUs", true},
						       {"Mem", true},
						       {"Host", false}};
	struct output_table *t = output_table_new(format, columns, ARRAY_SIZE(columns));

	for (size_t i = 0; i < n; i++) {
		const Gantry__Domain *d = rows[i].domain;
		uint64_t ms = rows[i].report ? rows[i].report->cpu_time_ns / 1000000 : 0;
		char *letters = cmd_format_xl_state_flags(m, d);
		json_t *item =
			json_pack("{s:s, s:i, s:s, s:f, s:f, s:i, s:I, s:s}", "name", d->spec->name, "id", (int)d->id,
				  "state", letters, "cpu_percent", (double)domain_cpu_load_permille(&rows[i]) / 10,
				  "cpu_time_s", (double)ms / 1000, "vcpus", (int)d->spec->vcpus, "memory_bytes",
				  (json_int_t)d->spec->memory_bytes, "host", d->host);
		char *const cells[] = {str_dup(d->spec->name),
				       str_printf("%u", d->id),
				       letters,
				       format_percent(domain_cpu_load_permille(&rows[i])),
				       str_printf("%" PRIu64 ".%" PRIu64, ms / 1000, ms % 1000 / 100),
				       str_printf("%u", d->spec->vcpus),
				       str_printf("%" PRIu64, MIB(d->spec->memory_bytes)),
				       str_dup(d->host)};
		json_array_append(list, item);
		output_table_add_row(t, cells, item);
	}
	return t;
}

static int print_top_monitor_tables(struct invocation *inv, bool clear)
{
	json_t *hosts = json_array(), *domains = json_array();
	Gantry__CtlModel *m = NULL;
	struct output_table *first, *second;
	int rc = cmd_fetch_objects(inv, NEEDS(HOST) | NEEDS(DOMAIN), &m);
	size_t n = 0;

	if (rc == 0) {
		_cleanup_free_ struct row *rows = collect_top_domain_rows(m, &n);
		first = build_top_hosts_table(OUTPUT_TABLE, m, rows, n, hosts);
		second = build_top_domains_table(inv->format == OUTPUT_NAME ? OUTPUT_NAME : OUTPUT_TABLE, m, rows, n,
						 domains);
		if (clear)
			fputs("\033[H\033[J", stdout);
		if (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML) {
			output_print_streamed_object(inv->format,
						     json_pack("{s:O, s:O}", "hosts", hosts, "domains", domains));
			output_table_free(first);
			output_table_free(second);
		} else {
			if (inv->format == OUTPUT_TABLE) {
				rc = output_table_print_and_free(first, &inv->err);
				putchar('\n');
			} else {
				output_table_free(first);
			}
			int end = output_table_print_and_free(second, &inv->err);
			rc = rc < 0 ? rc : end;
		}
		gantry__ctl_model__free_unpacked(m, NULL);
	}
	json_decref(hosts);
	json_decref(domains);
	fflush(stdout);
	return rc;
}

static int run_top_refresh_loop(struct invocation *inv)
{
	const char *count_text = invocation_option(inv, "count"), *delay_text = invocation_option(inv, "delay");
	bool live = !invocation_option(inv, "batch") && inv->format == OUTPUT_TABLE && isatty(STDOUT_FILENO) == 1;
	uint64_t count = 0, delay_s = DELAY_DEFAULT_S;
	int rc = count_text ? units_parse_number("--count", count_text, 1, 1000000, &count, &inv->err) : 0;

	if (rc == 0 && delay_text)
		rc = units_parse_number("--delay", delay_text, 1, 3600, &delay_s, &inv->err);
	for (uint64_t i = 0; rc == 0; i++) {
		rc = print_top_monitor_tables(inv, live);
		if (rc < 0 || (count != 0 && i + 1 >= count))
			break;
		if (!live && inv->format == OUTPUT_TABLE)
			putchar('\n');
		rc = ctl_sleep(inv->client, (uint32_t)delay_s * 1000, &inv->err);
	}
	return rc == -EINTR ? 0 : rc;
}

int cmd_top(struct invocation *inv)
{
	bool past = invocation_option(inv, "since") || invocation_option(inv, "of-host") || inv->n_args > 0;

	return past ? cmd_top_history(inv) : run_top_refresh_loop(inv);
}
