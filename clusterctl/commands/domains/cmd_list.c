/* list and show: a table of domains like xl's, and all details of a domain. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "clusterctl/commands/domains/describe_domain.h"
#include "lib/base/clock.h"
#include "lib/cluster/derived.h"
#include "lib/view/domain_summary.h"
#include "lib/view/task_view.h"
#include "clusterctl/cmd.h"
#include "clusterctl/import/domain_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

#define IDLE_PERMILLE 50 /* of one CPU; below it the domain counts as blocked */
#define STATE_REASONS_MAX 10

/* Returns xl's letters: running, blocked, paused, shutdown, crashed, dying. A nearly idle guest is blocked. */
char *cmd_format_xl_state_flags(const Gantry__CtlModel *m, const Gantry__Domain *d)
{
	const Gantry__DomainReport *report = view_find_domain_status(m, d);
	char letters[] = "------";

	switch (d->state) {
	case GANTRY__DOMAIN_STATE__DOMAIN_STATE_RUNNING:
		if (report && report->cpu_permille < IDLE_PERMILLE)
			letters[1] = 'b';
		else
			letters[0] = 'r';
		break;
	case GANTRY__DOMAIN_STATE__DOMAIN_STATE_PAUSED:
		letters[d->kept[0] != '\0' ? 3 : 2] = d->kept[0] != '\0' ? 's' : 'p';
		if (strcmp(d->kept, "crash") == 0)
			letters[4] = 'c';
		break;
	case GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPING:
		if (strcmp(d->stop_how, "destroy") == 0)
			letters[5] = 'd';
		else
			letters[3] = 's';
		break;
	case GANTRY__DOMAIN_STATE__DOMAIN_STATE_CRASHED:
		letters[4] = 'c';
		break;
	default:
		break;
	}
	return str_dup(letters);
}

char *cmd_why_domain_not_running(const Gantry__CtlModel *m, const Gantry__Domain *d)
{
	const Gantry__SavedImage *image = view_find_saved_image(m, d);

	if (d->state == GANTRY__DOMAIN_STATE__DOMAIN_STATE_WAITING ||
	    d->state == GANTRY__DOMAIN_STATE__DOMAIN_STATE_FAILED)
		return str_dup(d->reason[0] != '\0' ? d->reason : "see 'clusterctl events'");
	if (derived_is_guest_stalled(d))
		return str_dup(d->reason);
	if (d->state != GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED || !image || !image->host_stops)
		return NULL;
	return d->reason[0] != '\0'
		       ? str_dup(d->reason)
		       : str_printf("its host %s was shutting down; it continues when the host returns", d->last_host);
}

/* Includes the configuration. */
static json_t *domain_details_to_json(const struct invocation *inv, const Gantry__CtlModel *m, const Gantry__Domain *d)
{
	json_t *json = view_domain_json(m, d, inv->whole);

	if (!inv->whole) {
		json_object_set_new(json, "spec", domain_file_to_json(d->spec));
		json_object_set_new(json, "pending", d->next_spec ? view_pending_domain_config_json(d) : json_object());
	}
	return json;
}

/* Returns the first address, or all of them. */
static char *addresses_to_string(const Gantry__Domain *d, const Gantry__DomainReport *report, bool all)
{
	json_t *addresses = domain_summary_addresses(d, report);
	struct buf text = {0};

	for (size_t i = 0; i < json_array_size(addresses) && (all || i == 0); i++)
		buf_printf(&text, "%s%s", i > 0 ? "," : "", json_string_value(json_array_get(addresses, i)));
	json_decref(addresses);
	return text.len > 0 ? (char *)buf_str(&text) : str_dup("-");
}

/* Returns only the date: a cell with a blank would break the scripts that split xl's columns. */
static char *last_backup_to_string(const Gantry__Domain *d)
{
	time_t at = (time_t)(domain_summary_last_backup_ms(d) / 1000);
	char date[32];
	struct tm tm;

	return str_dup(at && localtime_r(&at, &tm) && strftime(date, sizeof(date), "%F", &tm) ? date : "never");
}

/* The table ignores cells beyond its columns. */
static void add_domain_list_row(const struct invocation *inv, struct output_table *t, const Gantry__CtlModel *m,
				const Gantry__Domain *d)
{
	bool verbose = invocation_option(inv, "verbose") != NULL, all = invocation_option(inv, "long") != NULL;
	const Gantry__DomainReport *report = view_find_domain_status(m, d);
	_cleanup_free_ char *why = cmd_why_domain_not_running(m, d);
	uint64_t cpu_ms = report ? report->cpu_time_ns / 1000000 : 0;
	char *const cells[] = {
		str_dup(d->spec->name),
		str_printf("%u", d->id),
		str_printf("%" PRIu64, d->spec->memory_bytes >> 20),
		str_printf("%u", d->spec->vcpus),
		cmd_format_xl_state_flags(m, d),
		str_printf("%" PRIu64 ".%" PRIu64, cpu_ms / 1000, cpu_ms % 1000 / 100),
		str_dup(d->host[0] ? d->host : "-"),
		str_dup(view_domain_state_name(m, d)),
		report ? str_printf("%.1f", report->cpu_permille / 10.0) : str_dup("-"),
		addresses_to_string(d, report, verbose),
		last_backup_to_string(d),
		verbose ? str_dup(d->spec->uuid) : NULL,
		verbose ? why ? TAKE_PTR(why) : str_dup(d->reason) : NULL,
	};

	output_table_add_row(t, cells, all ? domain_details_to_json(inv, m, d) : view_domain_json(m, d, inv->whole));
}

static void warn_if_ha_disarmed(const struct invocation *inv, const Gantry__ClusterModel *m)
{
	_cleanup_free_ char *disarmed = cmd_format_ha_disarmed_notice(m);

	if (inv->format == OUTPUT_TABLE && disarmed)
		fprintf(stderr, "clusterctl: warning: %s\n", disarmed);
}

/* Reasons are printed below the table, because a column for them would nearly always be empty. */
static void print_domain_state_reasons(const struct invocation *inv, const Gantry__CtlModel *m)
{
	size_t n = 0;

	for (size_t i = 0; inv->format == OUTPUT_TABLE && i < m->model->n_domains; i++) {
		const Gantry__Domain *d = m->model->domains[i];
		_cleanup_free_ char *why = cmd_why_domain_not_running(m, d);
		bool requested = inv->n_args == 0;
		for (size_t k = 0; k < inv->n_args; k++)
			requested |= view_find_domain(m, inv->args[k]) == d;
		if (!why || !requested || n++ >= STATE_REASONS_MAX)
			continue;
		if (task_message_has_name_prefix(d->spec->name, why))
			fprintf(stderr, "%s\n", why);
		else
			fprintf(stderr, "%s is %s: %s\n", d->spec->name, view_domain_state_name(m, d), why);
	}
	if (n > STATE_REASONS_MAX)
		fprintf(stderr, "and %zu more; 'clusterctl list -v' shows all reasons\n", n - STATE_REASONS_MAX);
}

/* Lists the named domains, or all; an unknown name is an error. */
static int add_domain_list_rows(struct invocation *inv, const Gantry__CtlModel *m, struct output_table *t)
{
	for (size_t i = 0; i < inv->n_args; i++) {
		const Gantry__Domain *d = view_find_domain(m, inv->args[i]);
		if (!d)
			return err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH),
					      "no domain '%.60s'; see 'clusterctl list'", inv->args[i]);
		add_domain_list_row(inv, t, m, d);
	}
	for (size_t i = 0; inv->n_args == 0 && i < m->model->n_domains; i++)
		if (!m->model->domains[i]->is_template)
			add_domain_list_row(inv, t, m, m->model->domains[i]);
	return 0;
}

/* Completion only needs the names. */
static int fetch_domains_for_listing(struct invocation *inv, Gantry__CtlModel **ret)
{
	struct model_needs needs = {
		.kinds = NEEDS(HOST) | NEEDS(DOMAIN) | NEEDS(IMAGE), .domains = inv->args, .n_domains = inv->n_args};

	if (inv->format == OUTPUT_NAME) {
		needs.kinds = NEEDS(DOMAIN);
		needs.brief = true;
	}
	return cmd_fetch_cluster_state_subset(inv, &needs, ret);
}

int cmd_list(struct invocation *inv)
{
	static const struct output_column columns[] = {
		{"Name", .rows = "domains"}, {"ID", true},    {"Mem", true},	 {"VCPUs", true}, {"State", false},
		{"Time(s)", true},	     {"Host", false}, {"Status", false}, {"CPU%", true},  {"Address", false},
		{"Backup", false},	     {"UUID", false}, {"Reason", false}};
	bool verbose = invocation_option(inv, "verbose") != NULL;
	Gantry__CtlModel *m = NULL;
	int rc = fetch_domains_for_listing(inv, &m);

	if (rc < 0)
		return rc;
	if (invocation_option(inv, "long") && !inv->format_given)
		inv->format = OUTPUT_JSON;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns) - (verbose ? 0 : 2));
	rc = add_domain_list_rows(inv, m, t);
	if (rc == 0) {
		rc = output_table_print_and_free(t, &inv->err);
		if (!invocation_option(inv, "verbose"))
			print_domain_state_reasons(inv, m);
		warn_if_ha_disarmed(inv, m->model);
	} else {
		output_table_free(t);
	}
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_show(struct invocation *inv)
{
	const struct model_needs needs = {.kinds = NEEDS(HOST) | NEEDS(TASK) | NEEDS(DOMAIN) | NEEDS(IMAGE) |
						   NEEDS(SNAPSHOT) | NEEDS(VOLUME),
					  .domains = inv->args,
					  .n_domains = 1,
					  .their_volumes = true};
	enum output_format format = inv->format == OUTPUT_TABLE && inv->whole ? OUTPUT_YAML : inv->format;
	Gantry__CtlModel *m = NULL;
	int rc = format == OUTPUT_TABLE ? cmd_fetch_cluster_state_subset(inv, &needs, &m)
					: cmd_fetch_domain_state(inv, inv->args[0], &m);

	if (rc < 0)
		return rc;
	const Gantry__Domain *d;
	rc = cmd_find_domain(inv, m, &d);
	if (rc == 0)
		rc = output_print_object(format,
					 format == OUTPUT_TABLE ? describe_domain(m, d, clock_wall_ms())
								: domain_details_to_json(inv, m, d),
					 &inv->err);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}
