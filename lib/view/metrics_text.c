#include "lib/view/metrics_text.h"

#include <inttypes.h>
#include <string.h>

#include "lib/view/pool_capacity.h"
#include "lib/view/host_view.h"
#include "lib/view/host_sums.h"
#include "lib/view/view_find.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pbjson.h"
#include "lib/cluster/cluster_link.h"
#include "lib/cluster/condition.h"

/* Values are written in thousandths, so that they are rounded only once. */
#define MS(n) (n) / 1000, (unsigned)((n) % 1000)

static void write_metric_help_and_type(struct buf *out, const char *name, const char *type, const char *help)
{
	buf_printf(out, "# TYPE %s %s\n# HELP %s %s\n", name, type, name, help);
}

/* Escapes a label's value: backslash, quote and newline. */
static void write_metric_label(struct buf *out, const char *before, const char *name, const char *value)
{
	buf_printf(out, "%s%s=\"", before, name);
	for (; *value; value++) {
		if (*value == '\n')
			buf_append(out, "\\n", 2);
		else if (*value == '\\' || *value == '"')
			buf_printf(out, "\\%c", *value);
		else
			buf_append(out, value, 1);
	}
	buf_append(out, "\"", 1);
}

static void write_labelled_metric_name(struct buf *out, const char *metric, const char *name, const char *value)
{
	buf_printf(out, "%s", metric);
	write_metric_label(out, "{", name, value);
	buf_append(out, "} ", 2);
}

static void write_metric_value(struct buf *out, uint64_t n)
{
	buf_printf(out, "%" PRIu64 "\n", n);
}

static void write_metric_seconds(struct buf *out, uint64_t ms)
{
	buf_printf(out, "%" PRIu64 ".%03u\n", MS(ms));
}

static void write_unlabelled_metric(struct buf *out, const char *name, const char *help, uint64_t value)
{
	write_metric_help_and_type(out, name, "gauge", help);
	buf_printf(out, "%s ", name);
	write_metric_value(out, value);
}

/* ---- hosts and pools */

static void write_link_metrics(struct buf *out, const Gantry__ClusterModel *c)
{
	write_metric_help_and_type(out, "gantry_host_link_up", "gauge",
				   "Whether a cluster link of a host that is online works.");
	for (size_t i = 0; i < c->n_hosts; i++)
		for (unsigned link = 0; link < LIMIT_LINKS; link++) {
			enum link_state state = cluster_link_state(c, c->hosts[i], link, NULL);

			if (!cluster_link_address(c->hosts[i], link) || state == LINK_STATE_UNKNOWN)
				continue;
			buf_printf(out, "gantry_host_link_up");
			write_metric_label(out, "{", "host", c->hosts[i]->name);
			buf_printf(out, ",link=\"%u\"} %d\n", link, state == LINK_STATE_UP);
		}
}

static void write_host_metrics(struct buf *out, const Gantry__CtlModel *m)
{
	const Gantry__ClusterModel *c = m->model;
	_cleanup_free_ struct host_sum *sums = host_sums_of_domain_resources(m);

	write_metric_help_and_type(out, "gantry_host_state", "gauge", "State of the host; the value is always 1.");
	for (size_t i = 0; i < c->n_hosts; i++) {
		buf_printf(out, "gantry_host_state");
		write_metric_label(out, "{", "host", c->hosts[i]->name);
		write_metric_label(out, ",", "state",
				   pbjson_enum_to_string(&gantry__host_state__descriptor, c->hosts[i]->state));
		buf_printf(out, "} 1\n");
	}
	write_metric_help_and_type(out, "gantry_host_role", "gauge", "Role of the host; the value is always 1.");
	for (size_t i = 0; i < c->n_hosts; i++) {
		buf_printf(out, "gantry_host_role");
		write_metric_label(out, "{", "host", c->hosts[i]->name);
		write_metric_label(out, ",", "role", host_view_cluster_role_name(m, c->hosts[i]));
		buf_printf(out, "} 1\n");
	}
	write_link_metrics(out, c);
	write_metric_help_and_type(out, "gantry_host_memory_bytes", "gauge",
				   "Memory of the host that is available to domains.");
	for (size_t i = 0; i < c->n_hosts; i++) {
		write_labelled_metric_name(out, "gantry_host_memory_bytes", "host", c->hosts[i]->name);
		write_metric_value(out, c->hosts[i]->memory_bytes);
	}
	write_metric_help_and_type(out, "gantry_host_memory_free_bytes", "gauge", "Unassigned part of the memory.");
	for (size_t i = 0; i < c->n_hosts; i++) {
		if (!view_find_host_status(m, c->hosts[i]->node_id))
			continue;
		write_labelled_metric_name(out, "gantry_host_memory_free_bytes", "host", c->hosts[i]->name);
		write_metric_value(out, view_find_host_status(m, c->hosts[i]->node_id)->memory_free_bytes);
	}
	write_metric_help_and_type(out, "gantry_host_domains", "gauge", "Number of domains on the host.");
	for (size_t i = 0; i < c->n_hosts; i++) {
		write_labelled_metric_name(out, "gantry_host_domains", "host", c->hosts[i]->name);
		write_metric_value(out, sums[i].domains);
	}
}

static void write_pool_metrics(struct buf *out, const Gantry__CtlModel *m, const char *name, const char *help,
			       size_t offset)
{
	write_metric_help_and_type(out, name, "gauge", help);
	for (size_t i = 0; i < m->model->n_hosts; i++) {
		const Gantry__HostSoft *soft = view_find_host_status(m, m->model->hosts[i]->node_id);

		for (size_t k = 0; soft && k < soft->n_pools; k++) {
			const Gantry__PoolReport *p = soft->pools[k];

			if (!p->checked || !p->ok)
				continue;
			buf_printf(out, "%s", name);
			write_metric_label(out, "{", "pool", p->name);
			write_metric_label(out, ",", "host", m->model->hosts[i]->name);
			buf_append(out, "} ", 2);
			write_metric_value(out, *(const uint64_t *)((const char *)p + offset));
		}
	}
}

static void write_pool_provisioned_metrics(struct buf *out, const Gantry__ClusterModel *c)
{
	write_metric_help_and_type(out, "gantry_pool_provisioned_bytes", "gauge",
				   "Maximum total size of the pool's volumes.");
	for (size_t i = 0; i < c->n_pools; i++) {
		write_labelled_metric_name(out, "gantry_pool_provisioned_bytes", "pool", c->pools[i]->name);
		write_metric_value(out, pool_provisioned_bytes(c, c->pools[i]->name));
	}
}

/* ---- domains */

static void write_domain_metrics(struct buf *out, const Gantry__CtlModel *m)
{
	const Gantry__ClusterModel *c = m->model;

	write_metric_help_and_type(out, "gantry_domain_state", "gauge",
				   "State and host of the domain; the value is always 1.");
	for (size_t i = 0; i < c->n_domains; i++) {
		buf_printf(out, "gantry_domain_state");
		write_metric_label(out, "{", "domain", c->domains[i]->spec->name);
		write_metric_label(out, ",", "state",
				   pbjson_enum_to_string(&gantry__domain_state__descriptor, c->domains[i]->state));
		write_metric_label(out, ",", "host", c->domains[i]->host);
		buf_printf(out, "} 1\n");
	}
	write_metric_help_and_type(out, "gantry_domain_memory_bytes", "gauge", "Memory of the domain.");
	for (size_t i = 0; i < c->n_domains; i++) {
		write_labelled_metric_name(out, "gantry_domain_memory_bytes", "domain", c->domains[i]->spec->name);
		write_metric_value(out, c->domains[i]->spec->memory_bytes);
	}
	write_metric_help_and_type(out, "gantry_domain_starts", "counter",
				   "Number of starts of the domain, including restarts by HA.");
	for (size_t i = 0; i < c->n_domains; i++) {
		write_labelled_metric_name(out, "gantry_domain_starts_total", "domain", c->domains[i]->spec->name);
		write_metric_value(out, c->domains[i]->starts);
	}
	write_metric_help_and_type(out, "gantry_domain_cpu_seconds", "counter",
				   "CPU time of the domain's QEMU process; reset by restarts and migrations.");
	for (size_t i = 0; i < c->n_domains; i++) {
		const Gantry__DomainReport *r = view_find_domain_status(m, c->domains[i]);

		if (!r)
			continue;
		write_labelled_metric_name(out, "gantry_domain_cpu_seconds_total", "domain", c->domains[i]->spec->name);
		write_metric_seconds(out, r->cpu_time_ns / 1000000);
	}
}

/* ---- objectives */

static void write_rpo_rto_metrics(struct buf *out, const Gantry__ClusterModel *c)
{
	write_metric_help_and_type(out, "gantry_objective_met", "gauge",
				   "0 if a loss now would violate the recovery objective of the domain.");
	for (size_t i = 0; i < c->n_domains; i++) {
		if (!c->domains[i]->objective)
			continue;
		write_labelled_metric_name(out, "gantry_objective_met", "domain", c->domains[i]->spec->name);
		write_metric_value(out, c->domains[i]->objective == GANTRY__OBJECTIVE_STATE__OBJECTIVE_STATE_MET);
	}
	write_metric_help_and_type(out, "gantry_objective_restore_seconds", "gauge",
				   "Duration of the last successful restore test of the domain.");
	for (size_t i = 0; i < c->n_domains; i++) {
		if (!c->domains[i]->restore_test || !c->domains[i]->restore_test->good_ms)
			continue;
		write_labelled_metric_name(out, "gantry_objective_restore_seconds", "domain",
					   c->domains[i]->spec->name);
		write_metric_seconds(out, c->domains[i]->restore_test->took_ms);
	}
}

/* ---- migrations */

static void write_counter_metric(struct buf *out, const char *name, const char *help, uint64_t value, bool is_ms)
{
	write_metric_help_and_type(out, name, "counter", help);
	buf_printf(out, "%s_total ", name);
	if (is_ms)
		write_metric_seconds(out, value);
	else
		write_metric_value(out, value);
}

static void write_migration_metrics(struct buf *out, const Gantry__ClusterModel *c)
{
	static const Gantry__MigrationTotals none = GANTRY__MIGRATION_TOTALS__INIT;
	const Gantry__MigrationTotals *t = c->migrated ? c->migrated : &none;
	const struct {
		const char *result;
		uint64_t n;
	} results[] = {{"done", t->done}, {"failed", t->failed}, {"cancelled", t->cancelled}};
	uint64_t running = 0;

	for (size_t i = 0; i < c->n_tasks; i++)
		running += c->tasks[i]->kind == GANTRY__TASK_KIND__TASK_KIND_MIGRATE &&
			   c->tasks[i]->state == GANTRY__TASK_STATE__TASK_STATE_RUNNING;
	write_unlabelled_metric(out, "gantry_migrations_running", "Number of running and waiting migrations.", running);
	write_metric_help_and_type(out, "gantry_migrations", "counter", "Number of finished migrations, by result.");
	for (size_t i = 0; i < sizeof(results) / sizeof(results[0]); i++) {
		write_labelled_metric_name(out, "gantry_migrations_total", "result", results[i].result);
		write_metric_value(out, results[i].n);
	}
	write_counter_metric(out, "gantry_migration_bytes", "Total bytes sent by migrations.", t->transferred_bytes,
			     false);
	write_counter_metric(out, "gantry_migration_seconds", "Total duration of migrations.", t->total_ms, true);
	write_counter_metric(out, "gantry_migration_downtime_seconds", "Total downtime of migrations.", t->downtime_ms,
			     true);
	write_counter_metric(out, "gantry_migrations_predicted",
			     "Number of migrations with a prediction; the next four metrics only include these.",
			     t->predicted, false);
	write_counter_metric(out, "gantry_migration_predicted_seconds", "Total predicted duration.",
			     t->predicted_total_ms, true);
	write_counter_metric(out, "gantry_migration_predicted_actual_seconds", "Total actual duration.",
			     t->predicted_actual_total_ms, true);
	write_counter_metric(out, "gantry_migration_predicted_downtime_seconds", "Total predicted downtime.",
			     t->predicted_downtime_ms, true);
	write_counter_metric(out, "gantry_migration_predicted_actual_downtime_seconds", "Total actual downtime.",
			     t->predicted_actual_downtime_ms, true);
}

static void write_condition_metric(void *out, const char *name, const Gantry__Condition *c)
{
	buf_printf(out, "gantry_condition");
	write_metric_label(out, "{", "type", condition_kind_of(c->type)->name);
	write_metric_label(out, ",", "object", name);
	buf_printf(out, "} 1\n");
}

static void write_project_metrics(struct buf *out, const Gantry__ClusterModel *c, bool quotas)
{
	const char *name = quotas ? "gantry_project_quota" : "gantry_project_usage";

	if (c->n_projects)
		write_metric_help_and_type(out, name, "gauge",
					   quotas ? "The most that the project may have, as a number or in bytes."
						  : "What counts in the project's quota.");
	for (size_t i = 0; i < c->n_projects; i++) {
		for (size_t k = 0; k < c->projects[i]->n_usage; k++) {
			const Gantry__QuotaUsage *usage = c->projects[i]->usage[k];

			if (quotas && usage->unlimited)
				continue;
			buf_printf(out, "%s", name);
			write_metric_label(out, "{", "project", c->projects[i]->name);
			write_metric_label(out, ",", "resource", usage->resource);
			buf_printf(out, "} %" PRIu64 "\n", quotas ? usage->limit : usage->used);
		}
	}
}

void metrics_render_prometheus(const Gantry__CtlModel *m, struct buf *out)
{
	/* The type is not 'info', because node_exporter does not support it. */
	write_metric_help_and_type(out, "gantry_cluster_info", "gauge", "Who answers.");
	buf_printf(out, "gantry_cluster_info");
	write_metric_label(out, "{", "cluster", m->model->cluster_name);
	write_metric_label(out, ",", "host", m->host);
	buf_printf(out, "} 1\n");
	write_unlabelled_metric(out, "gantry_quorate",
				"1 if the answering host has a quorum, so that the metrics are up to date.",
				m->quorate);
	write_unlabelled_metric(out, "gantry_ha_armed", "1 if HA is armed, 0 if an administrator has disarmed it.",
				!m->model->ha || !m->model->ha->disarmed);
	write_host_metrics(out, m);
	write_pool_metrics(out, m, "gantry_pool_size_bytes", "Size of the pool as reported by the host.",
			   offsetof(Gantry__PoolReport, capacity_bytes));
	write_pool_metrics(out, m, "gantry_pool_free_bytes", "Free space of the pool as reported by the host.",
			   offsetof(Gantry__PoolReport, free_bytes));
	write_pool_provisioned_metrics(out, m->model);
	write_domain_metrics(out, m);
	write_rpo_rto_metrics(out, m->model);
	write_project_metrics(out, m->model, false);
	write_project_metrics(out, m->model, true);
	write_metric_help_and_type(out, "gantry_condition", "gauge", "1 while the object has this lasting fault.");
	condition_for_each(m->model, write_condition_metric, out);
	write_migration_metrics(out, m->model);
	buf_printf(out, "# EOF\n");
}
