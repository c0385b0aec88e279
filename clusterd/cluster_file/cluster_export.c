/* Writes the file of `cluster apply` (cluster_file.h). */
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/backup_plan.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/firewall.h"
#include "lib/cluster/network_kind.h"
#include "lib/cluster/object_strings.h"
#include "lib/cluster/pool_kind.h"
#include "lib/cluster/objective.h"
#include "lib/cluster/project/quota.h"
#include "lib/cluster/repository_kind.h"
#include "lib/cluster/settings.h"
#include "lib/cluster/host/fence_limits.h"
#include "lib/cluster/units.h"
#include "clusterd/cluster_file/cluster_file.h"
#include "lib/view/ha_policy.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/view/yaml_emit.h"

/* Writes numbers as 50 and not as "50", which is easier to read. */
static json_t *number_or_string_to_json(char *text)
{
	size_t digits = strspn(text, "0123456789");
	json_t *json = digits > 0 && digits < 16 && text[digits] == '\0' && (text[0] != '0' || digits == 1)
			       ? json_integer(strtoll(text, NULL, 10))
			       : json_string(text);

	free(text);
	return json;
}

static json_t *string_list_to_json(char *const *strings, size_t n)
{
	json_t *list = json_array();

	for (size_t i = 0; i < n; i++)
		json_array_append_new(list, json_string(strings[i]));
	return list;
}

static json_t *export_settings_to_json(const Gantry__ClusterModel *m)
{
	json_t *json = json_object();

	for (Gantry__SettingKey key = 1; settings_key_name(key); key++)
		json_object_set_new(json, settings_key_name(key),
				    number_or_string_to_json(settings_current_value_string(m, key)));
	return json;
}

static json_t *export_pools_to_json(const Gantry__ClusterModel *m)
{
	json_t *json = json_object();

	for (size_t i = 0; i < m->n_pools; i++) {
		const Gantry__Pool *p = m->pools[i];
		json_t *pool = json_object();
		json_object_set_new(pool, "target", number_or_string_to_json(pool_kind_to_string(p)));
		if (pool_kind(p->type) && pool_kind(p->type)->sharing == POOL_MAY_BE_SHARED)
			json_object_set_new(pool, "shared", json_string(p->shared ? "yes" : "no"));
		if (pool_is_replicated(p))
			json_object_set_new(pool, "replicas", json_integer(p->replicas));
		json_object_set_new(json, p->name, pool);
	}
	return json;
}

static json_t *device_mappings_to_json(const Gantry__ClusterModel *m)
{
	json_t *json = json_object();

	for (size_t i = 0; i < m->n_devices; i++)
		json_object_set_new(json, m->devices[i]->name, json_string(m->devices[i]->match));
	return json;
}

static json_t *export_project_to_json(const Gantry__Project *p)
{
	json_t *json = json_object();

	for (enum project_list i = 0; i < PROJECT_LISTS; i++) {
		const struct project_names list = project_list(p, i);

		json_object_set_new(json, list.key, string_list_to_json(*list.names, *list.n));
	}
	for (unsigned i = PROJECT_LISTS; i < PROJECT_SETTINGS; i++) {
		char *quota = project_setting_format(p, i);

		if (quota)
			json_object_set_new(json, project_setting_key(i), number_or_string_to_json(quota));
	}
	return json;
}

static json_t *export_projects_to_json(const Gantry__ClusterModel *m)
{
	json_t *json = json_object();

	for (size_t i = 0; i < m->n_projects; i++)
		json_object_set_new(json, m->projects[i]->name, export_project_to_json(m->projects[i]));
	return json;
}

static json_t *export_networks_to_json(const Gantry__ClusterModel *m)
{
	json_t *json = json_object();

	for (size_t i = 0; i < m->n_networks; i++)
		json_object_set_new(json, m->networks[i]->name,
				    number_or_string_to_json(network_kind_to_string(m->networks[i])));
	return json;
}

static json_t *export_firewall_to_json(const Gantry__ClusterModel *m)
{
	json_t *json = json_object();

	for (size_t i = 0; i < m->n_firewall_sets; i++) {
		const Gantry__FirewallSet *set = m->firewall_sets[i];
		json_t *rules = json_array();

		for (size_t k = 0; k < set->n_rules; k++) {
			_cleanup_free_ char *text = firewall_rule_to_string(set->rules[k]);
			const char *comment = set->rules[k]->comment;

			json_array_append_new(rules, *comment ? json_pack("{s:s}", text, comment) : json_string(text));
		}
		json_object_set_new(
			json, set->name,
			json_pack("{s:o, s:o}", "for", string_list_to_json(set->who, set->n_who), "allow", rules));
	}
	return json;
}

static json_t *placement_rules_to_json(const Gantry__ClusterModel *m)
{
	json_t *json = json_object();

	for (size_t i = 0; i < m->n_rules; i++) {
		const Gantry__PlacementRule *r = m->rules[i];
		json_t *rule = json_object();
		json_object_set_new(rule, "kind", json_string(rule_affinity_kind_to_string(r->kind)));
		json_object_set_new(rule, "domains", string_list_to_json(r->who, r->n_who));
		if (r->n_hosts > 0)
			json_object_set_new(rule, "hosts", string_list_to_json(r->hosts, r->n_hosts));
		if (r->across[0] != '\0')
			json_object_set_new(rule, "across", json_string(r->across));
		if (r->soft)
			json_object_set_new(rule, "soft", json_string("yes"));
		json_object_set_new(json, r->name, rule);
	}
	return json;
}

static json_t *backup_repositories_to_json(const Gantry__ClusterModel *m)
{
	json_t *json = json_object();

	for (size_t i = 0; i < m->n_repositories; i++) {
		const Gantry__Repository *r = m->repositories[i];
		json_t *repository = json_pack("{s:s, s:s}", "url", r->url, "key", CLUSTER_FILE_KEPT);
		if (repository_kind_from_url(r->url) == REPOSITORY_S3) {
			json_object_set_new(repository, "region", json_string(r->region));
			json_object_set_new(repository, "access-key", json_string(r->access_key));
			json_object_set_new(repository, "secret-key", json_string(CLUSTER_FILE_KEPT));
			json_object_set_new(repository, "http", json_string(r->http ? "yes" : "no"));
		}
		if (r->lock_days)
			json_object_set_new(repository, "lock-days", json_integer(r->lock_days));
		if (r->sync) {
			_cleanup_free_ char *every = units_format_seconds(r->sync->every_s);
			json_object_set_new(repository, "sync-to", json_string(r->sync->into));
			json_object_set_new(repository, "sync-every", json_string(every));
		}
		json_object_set_new(json, r->name, repository);
	}
	return json;
}

static json_t *backup_plans_to_json(const Gantry__ClusterModel *m)
{
	json_t *json = json_object();

	for (size_t i = 0; i < m->n_plans; i++) {
		const Gantry__BackupPlan *p = m->plans[i];
		_cleanup_free_ char *at = backup_times_to_string(p), *on = backup_weekdays_to_string(p),
				    *keep = backup_retention_to_string(p->keep);
		json_t *plan = json_pack("{s:o, s:s}", "domains", string_list_to_json(p->who, p->n_who), "at", at);
		if (*on)
			json_object_set_new(plan, "on", json_string(on));
		json_object_set_new(plan, "repository", json_string(p->repository));
		json_object_set_new(plan, "keep", json_string(keep));
		json_object_set_new(json, p->name, plan);
	}
	return json;
}

static json_t *recovery_objectives_to_json(const Gantry__ClusterModel *m)
{
	json_t *json = json_object();

	for (size_t i = 0; i < m->n_objectives; i++) {
		const Gantry__Objective *p = m->objectives[i];
		_cleanup_free_ char *rpo = units_format_seconds(p->rpo_s), *rto = units_format_seconds(p->rto_s),
				    *at = objective_format_restore_test_times(p);
		json_t *objective = json_pack("{s:s, s:s}", "rpo", rpo, "rto", rto);
		if (p->n_at_minutes)
			json_object_set_new(objective, "at", json_string(at));
		json_object_set_new(json, p->who, objective);
	}
	return json;
}

static json_t *labels_to_json(char *const *labels, size_t n)
{
	json_t *json = json_object();

	for (size_t i = 0; i < n; i++) {
		size_t key = strcspn(labels[i], "=");
		_cleanup_free_ char *name = str_printf("%.*s", (int)key, labels[i]);
		json_object_set_new(json, name,
				    number_or_string_to_json(str_dup(labels[i] + key + (labels[i][key] == '='))));
	}
	return json;
}

static json_t *fence_devices_to_json(const Gantry__Host *h)
{
	json_t *list = json_array();

	for (size_t i = 0; i < h->n_fence; i++) {
		const Gantry__FenceDevice *d = h->fence[i];
		json_t *device = json_object(), *params = json_object();
		json_object_set_new(device, "agent", json_string(d->agent));
		json_object_set_new(device, "level", json_integer(d->level));
		if (d->timeout_s)
			json_object_set_new(
				device, "timeout",
				number_or_string_to_json(units_format_seconds(
					d->timeout_s < FENCE_TIMEOUT_MAX_S ? d->timeout_s : FENCE_TIMEOUT_MAX_S)));
		for (size_t k = 0; k < d->n_params; k++)
			json_object_set_new(params, d->params[k]->key,
					    d->params[k]->secret
						    ? json_string(CLUSTER_FILE_KEPT)
						    : number_or_string_to_json(str_dup(d->params[k]->value)));
		json_object_set_new(device, "parameters", params);
		json_array_append_new(list, device);
	}
	return list;
}

static void set_json_string_if(json_t *json, const char *key, bool wanted, const char *text)
{
	if (wanted)
		json_object_set_new(json, key, json_string(text));
}

/* Has no secrets to look at, so `kept` also stands for one that is not set. */
static json_t *notify_targets_to_json(const Gantry__ClusterModel *m)
{
	json_t *json = json_object();

	for (size_t i = 0; i < m->n_notify_targets; i++) {
		const Gantry__NotifyTarget *t = m->notify_targets[i];
		json_t *target = json_object();

		if (t->n_to)
			json_object_set_new(target, "mail", string_list_to_json(t->to, t->n_to));
		set_json_string_if(target, "server", t->n_to, t->server);
		set_json_string_if(target, "from", *t->from, t->from);
		set_json_string_if(target, "user", *t->user, t->user);
		set_json_string_if(target, "password", *t->user, CLUSTER_FILE_KEPT);
		set_json_string_if(target, "no-tls", t->no_tls, "yes");
		set_json_string_if(target, "url", !t->n_to, CLUSTER_FILE_KEPT);
		set_json_string_if(target, "signing-key", !t->n_to, CLUSTER_FILE_KEPT);
		set_json_string_if(target, "header", !t->n_to, CLUSTER_FILE_KEPT);
		set_json_string_if(target, "ca", *t->ca, t->ca);
		set_json_string_if(target, "for", true, t->errors_only ? "errors" : "all");
		json_object_set_new(json, t->name, target);
	}
	return json;
}

static json_t *export_hosts_to_json(const Gantry__ClusterModel *m)
{
	json_t *json = json_object();

	for (size_t i = 0; i < m->n_hosts; i++) {
		json_t *host = json_object();
		json_object_set_new(host, "labels", labels_to_json(m->hosts[i]->labels, m->hosts[i]->n_labels));
		json_object_set_new(host, "fence", fence_devices_to_json(m->hosts[i]));
		json_object_set_new(json, m->hosts[i]->name, host);
	}
	return json;
}

static json_t *ha_policy_to_json(const Gantry__Domain *d)
{
	Gantry__HaPolicy *policy = ha_policy_of_domain(d);
	json_t *json = json_pack("{s:s}", "enabled", d->ha ? "yes" : "no");

	for (size_t i = 0; ha_policy_field_name(i); i++)
		json_object_set_new(json, ha_policy_field_name(i),
				    number_or_string_to_json(ha_policy_get_field(policy, i)));
	gantry__ha_policy__free_unpacked(policy, NULL);
	return json;
}

static json_t *replication_config_to_json(const Gantry__AsyncReplica *c)
{
	json_t *json = json_pack("{s:s, s:o}", "to", c->host, "every",
				 number_or_string_to_json(units_format_seconds(c->every_s)));

	if (c->rpo_s)
		json_object_set_new(json, "rpo", number_or_string_to_json(units_format_seconds(c->rpo_s)));
	return json;
}

static json_t *export_domains_to_json(const Gantry__ClusterModel *m)
{
	json_t *json = json_object();

	for (size_t i = 0; i < m->n_domains; i++) {
		const Gantry__Domain *d = m->domains[i];

		if (derived_is_test_domain(d))
			continue;
		json_t *domain = json_object();
		json_object_set_new(domain, "labels", labels_to_json(d->labels, d->n_labels));
		json_object_set_new(domain, "ha", ha_policy_to_json(d));
		if (d->replica)
			json_object_set_new(domain, "replication", replication_config_to_json(d->replica));
		json_object_set_new(json, d->spec->name, domain);
	}
	return json;
}

json_t *cluster_file_export_config(const Gantry__ClusterModel *m)
{
	json_t *json = json_object();

	json_object_set_new(json, "cluster", json_string(m->cluster_name));
	json_object_set_new(json, "revision", json_integer((json_int_t)m->revision));
	json_object_set_new(json, "settings", export_settings_to_json(m));
	json_object_set_new(json, "pools", export_pools_to_json(m));
	json_object_set_new(json, "networks", export_networks_to_json(m));
	json_object_set_new(json, "devices", device_mappings_to_json(m));
	json_object_set_new(json, "firewall", export_firewall_to_json(m));
	json_object_set_new(json, "rules", placement_rules_to_json(m));
	json_object_set_new(json, "repositories", backup_repositories_to_json(m));
	json_object_set_new(json, "backup-plans", backup_plans_to_json(m));
	json_object_set_new(json, "objectives", recovery_objectives_to_json(m));
	json_object_set_new(json, "notifications", notify_targets_to_json(m));
	if (m->n_projects)
		json_object_set_new(json, "projects", export_projects_to_json(m));
	json_object_set_new(json, "hosts", export_hosts_to_json(m));
	json_object_set_new(json, "domains", export_domains_to_json(m));
	return json;
}

char *cluster_file_export_text(const Gantry__ClusterModel *m, bool as_json)
{
	_cleanup_free_ char *text = NULL;
	size_t len;
	FILE *out = open_memstream(&text, &len);
	json_t *json;
	int rc;

	if (!out)
		return NULL;
	json = cluster_file_export_config(m);
	if (!as_json)
		fputs("# The configuration of this cluster. Edit it, then run 'clusterctl cluster apply FILE'. "
		      "Reference: man gantry-cluster\n",
		      out);
	rc = as_json ? json_dumpf(json, out, JSON_COMPACT) : yaml_emit(json, out);
	json_decref(json);
	return fclose(out) == 0 && rc == 0 ? TAKE_PTR(text) : NULL;
}
