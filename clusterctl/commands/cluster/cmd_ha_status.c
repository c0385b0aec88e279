/* ha status: shows all HA domains, and what would happen if each host failed now. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "lib/cluster/derived.h"
#include "lib/view/replica_view.h"
#include "lib/view/async_replica_view.h"
#include "lib/view/plan_view.h"
#include "clusterctl/cmd.h"
#include "lib/view/ha_policy.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pbjson.h"

/* ---- the domains */

/* Returns where the domain's disks have a secondary replica, and how good that is; NULL: they are not meant to have
 * one. */
static char *domain_replicas_to_string(const Gantry__CtlModel *m, const Gantry__Domain *d)
{
	const Gantry__Volume *lone = replica_view_find_degraded_volume(m, d);

	if (lone)
		return replica_view_degraded_text(lone);
	if (d->replica)
		return async_replica_view_status_text(d, (uint64_t)time(NULL) * 1000);
	for (size_t i = 0; i < m->model->n_volumes; i++)
		if (m->model->volumes[i]->replica && derived_disk_of_volume(d->spec, m->model->volumes[i]))
			return str_printf("replica on %s: same", m->model->volumes[i]->replica->host);
	return NULL;
}

static char *format_ha_status_remarks(const Gantry__CtlModel *m, const Gantry__Domain *d)
{
	_cleanup_free_ char *replicas = domain_replicas_to_string(m, d);
	struct buf text = {0};

	if (d->quarantined)
		buf_printf(&text, "QUARANTINED: %zu hosts failed while running it; 'clusterctl start %s' releases it",
			   d->n_deaths, d->spec->name);
	else if (d->state != GANTRY__DOMAIN_STATE__DOMAIN_STATE_RUNNING)
		buf_printf(&text, "%s", d->reason);
	if (replicas)
		buf_printf(&text, "%s%s", text.len ? "; " : "", replicas);
	char *notes = str_dup(buf_str(&text));
	buf_free(&text);
	return notes;
}

static void add_domain_ha_status_row(struct output_table *t, const Gantry__CtlModel *m, const Gantry__Domain *d)
{
	Gantry__HaPolicy *p = ha_policy_of_domain(d);
	_cleanup_free_ char *by = ha_policy_readiness_check_text(p);
	char *const cells[] = {
		str_dup(d->spec->name),
		str_dup(d->host[0] ? d->host : "-"),
		str_dup(pbjson_enum_to_string(&gantry__domain_state__descriptor, d->state)),
		str_printf("%u", p->priority),
		str_printf("%u", p->order),
		str_printf("%s, by %s", d->ready ? "yes" : "no", by),
		str_printf("%u/%u", d->restart_failures, p->restarts),
		format_ha_status_remarks(m, d),
	};

	output_table_add_row(t, cells, json_null());
	gantry__ha_policy__free_unpacked(p, NULL);
}

static json_t *domain_ha_status_to_json(const Gantry__Domain *d)
{
	Gantry__HaPolicy *p = ha_policy_of_domain(d);
	json_t *json = json_pack("{s:s, s:s, s:s, s:s, s:b, s:b, s:i, s:o}", "name", d->spec->name, "host", d->host,
				 "state", pbjson_enum_to_string(&gantry__domain_state__descriptor, d->state), "reason",
				 d->reason, "ready", d->ready, "quarantined", d->quarantined, "restarts_used",
				 (int)d->restart_failures, "policy", pbjson_from_message(&p->base, true));

	if (d->replica)
		json_object_set_new(json, "replica", async_replica_view_status_json(d, (uint64_t)time(NULL) * 1000));
	gantry__ha_policy__free_unpacked(p, NULL);
	return json;
}

/* ---- the hosts: plans[i] belongs to m->model->hosts[i]; NULL if it runs nothing of the cluster */

static char *describe_failover_problems(const Gantry__CtlModel *m, const Gantry__CtlPlan *plan)
{
	struct buf text = {0};

	if (plan_count_failover_outcomes(m, plan).no_quorum)
		buf_printf(&text, "%zu HA domains would be down because the quorum is lost",
			   plan_count_failover_outcomes(m, plan).no_quorum);
	for (size_t i = 0; i < plan->n_moves; i++)
		if (plan_failover_lacks_capacity(m, plan->moves[i]) ||
		    plan->moves[i]->outcome == GANTRY__PLAN_OUTCOME__PLAN_OUTCOME_BOUND ||
		    plan->moves[i]->outcome == GANTRY__PLAN_OUTCOME__PLAN_OUTCOME_UNFENCED)
			buf_printf(&text, "%s%s: %s", text.len ? "; " : "", plan->moves[i]->domain,
				   plan->moves[i]->reason);
	for (size_t i = 0; i < plan->n_notes; i++)
		buf_printf(&text, "%s%s", text.len ? "; " : "", plan->notes[i]);
	char *outcome = str_dup(buf_str(&text));
	buf_free(&text);
	return outcome;
}

static void add_host_failover_row(struct output_table *t, const Gantry__CtlModel *m, const Gantry__Host *h,
				  const Gantry__CtlPlan *plan)
{
	struct plan_sum sum = plan_count_failover_outcomes(m, plan);
	char *const cells[] = {
		str_dup(h->name),
		str_printf("%zu", sum.starts),
		str_printf("%zu", sum.no_capacity + sum.bound + sum.no_quorum + sum.unfenced),
		str_printf("%zu", sum.down),
		str_dup(plan->quorum_text),
		describe_failover_problems(m, plan),
	};

	output_table_add_row(t, cells, json_null());
}

static int print_host_failover_table(struct invocation *inv, const Gantry__CtlModel *m, Gantry__CtlPlan *const *plans)
{
	static const struct output_column columns[] = {{"If it failed now", false}, {"Start elsewhere", true},
						       {"Without capacity", true},  {"Not HA", true},
						       {"Quorum", false},	    {"Notes", false}};
	struct output_table *t = output_table_new(OUTPUT_TABLE, columns, ARRAY_SIZE(columns));

	for (size_t i = 0; i < m->model->n_hosts; i++)
		if (plans[i])
			add_host_failover_row(t, m, m->model->hosts[i], plans[i]);
	putchar('\n');
	return output_table_print_and_free(t, &inv->err);
}

static int print_ha_status_table(struct invocation *inv, const Gantry__CtlModel *m, Gantry__CtlPlan *const *plans)
{
	static const struct output_column columns[] = {{"Domain", .rows = "HA domains"},
						       {"Host", false},
						       {"State", false},
						       {"Priority", true},
						       {"Order", true},
						       {"Ready", false},
						       {"Restarts", true},
						       {"Notes", false}};
	_cleanup_free_ char *disarmed = cmd_format_ha_disarmed_notice(m->model);
	struct output_table *t = output_table_new(OUTPUT_TABLE, columns, ARRAY_SIZE(columns));

	printf("%s\n\n", disarmed ? disarmed : "HA is armed");
	for (size_t i = 0; i < m->model->n_domains; i++)
		if (m->model->domains[i]->ha)
			add_domain_ha_status_row(t, m, m->model->domains[i]);
	int rc = output_table_print_and_free(t, &inv->err);
	return rc < 0 || !plans ? rc : print_host_failover_table(inv, m, plans);
}

static int print_ha_status_json(struct invocation *inv, const Gantry__CtlModel *m, Gantry__CtlPlan *const *plans)
{
	json_t *domains = json_array(), *hosts = json_array();
	bool disarmed = m->model->ha && m->model->ha->disarmed;

	for (size_t i = 0; i < m->model->n_domains; i++)
		if (m->model->domains[i]->ha)
			json_array_append_new(domains, domain_ha_status_to_json(m->model->domains[i]));
	for (size_t i = 0; plans && i < m->model->n_hosts; i++) {
		const char *name = m->model->hosts[i]->name;
		if (!plans[i])
			continue;
		json_t *json = plan_failover_to_json(m, plans[i], &name, 1);
		json_object_set_new(json, "host", json_string(name));
		json_array_append_new(hosts, json);
	}
	return output_print_object(inv->format,
				   json_pack("{s:b, s:I, s:s, s:o, s:o}", "armed", !disarmed, "until_ms",
					     (json_int_t)(disarmed ? m->model->ha->until_ms : 0), "reason",
					     disarmed ? m->model->ha->reason : "", "domains", domains, "hosts", hosts),
				   &inv->err);
}

int cmd_ha_status(struct invocation *inv)
{
	Gantry__CtlPlan **plans = NULL;
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_cluster_state(inv, &m);

	if (rc < 0)
		return rc;
	if (m->quorate)
		rc = cmd_fetch_failover_plans(inv, m, &plans);
	if (rc == 0)
		rc = inv->format == OUTPUT_TABLE ? print_ha_status_table(inv, m, plans)
						 : print_ha_status_json(inv, m, plans);
	cmd_free_failover_plans(plans, m->model->n_hosts);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}
