#include "lib/view/view_json.h"

#include <string.h>

#include "lib/cluster/async_replica.h"
#include "lib/cluster/cluster_link.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/network_kind.h"
#include "lib/cluster/object_strings.h"
#include "lib/cluster/repository_kind.h"
#include "lib/view/domain_summary.h"
#include "lib/view/host_view.h"
#include "lib/view/pool_capacity.h"
#include "lib/view/stable_json.h"
#include "lib/view/task_view.h"
#include "lib/view/view_find.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pbjson.h"

json_t *view_pending_domain_config_json(const Gantry__Domain *d)
{
	json_t *next = pbjson_from_message(&d->next_spec->base, true), *pending = json_object();

	for (size_t i = 0; i < d->n_pending; i++)
		json_object_set(pending, d->pending[i], json_object_get(next, d->pending[i]));
	json_decref(next);
	return pending;
}

/* Keys are spelt as `set-data` takes them. Of a value that is no text, unprintable bytes are written as \xNN. */
static json_t *xenstore_data_to_json(const Gantry__DomainData *data)
{
	json_t *json = json_object();

	for (size_t i = 0; data && i < data->n_nodes; i++) {
		const Gantry__DataNode *node = data->nodes[i];
		struct buf key = {0}, value = {0};
		bool in_data = !strncmp(node->key, "data/", strlen("data/"));

		buf_printf(&key, in_data ? "%s" : "/%s", node->key + (in_data ? strlen("data/") : 0));
		buf_printf(&value, "%s", node->value);
		for (const uint8_t *p = node->binary.data; p && p < node->binary.data + node->binary.len; p++)
			buf_printf(&value, *p >= ' ' && *p <= '~' && *p != '\\' ? "%c" : "\\x%02x", *p);
		json_object_set_new(json, buf_str(&key), json_string(buf_str(&value)));
		buf_free(&key);
		buf_free(&value);
	}
	return json;
}

/* Their types have the names that metrics, events and `cluster verify` use. */
static json_t *conditions_to_json(Gantry__Condition *const *list, size_t n)
{
	json_t *json = json_array();

	for (size_t i = 0; i < n; i++) {
		const struct condition_kind *kind = condition_kind_of(list[i]->type);
		const char *severity = pbjson_enum_to_string(&gantry__event_severity__descriptor, kind->severity);

		json_array_append_new(json, json_pack("{s:s, s:s, s:s, s:s, s:I}", "type", kind->name, "severity",
						      severity, "message", list[i]->message, "remedy", kind->remedy,
						      "since_ms", (json_int_t)list[i]->since_ms));
	}
	return json;
}

/* The lag of a running domain is left out: it would change the ETag with each request. */
static json_t *async_replica_to_json(const Gantry__Domain *d)
{
	json_t *json = pbjson_from_message(&d->replica->base, true);
	bool ended = !*d->host || d->disks_only;
	uint64_t loss_ms = ended && d->replica->time_ms ? async_replica_lag_ms(d, 0) : ASYNC_REPLICA_UNKNOWN;

	json_object_set_new(json, "loss_ms",
			    loss_ms == ASYNC_REPLICA_UNKNOWN ? json_null() : json_integer((json_int_t)loss_ms));
	json_object_set_new(json, "promoted", json_boolean(d->promoted_replica));
	return json;
}

static void add_domain_summary(json_t *json, const Gantry__Domain *d, const Gantry__DomainReport *report)
{
	json_t *macs = json_array();

	for (size_t i = 0; i < d->spec->n_nics; i++)
		json_array_append_new(macs, json_string(d->spec->nics[i]->mac));
	json_object_set_new(json, "macs", macs);
	json_object_set_new(json, "addresses", domain_summary_addresses(d, report));
	json_object_set_new(json, "cpu_percent", report ? json_real(report->cpu_permille / 10.0) : json_null());
	json_object_set_new(json, "last_backup_ms", json_integer((json_int_t)domain_summary_last_backup_ms(d)));
}

json_t *view_domain_json(const Gantry__CtlModel *m, const Gantry__Domain *d, bool whole)
{
	const Gantry__DomainReport *report = m ? view_find_domain_status(m, d) : NULL;
	json_t *json = whole ? pbjson_from_message(&d->base, true) : json_object();

	if (whole) {
		json_object_del(json, "next_spec");
		json_object_del(json, "former_size");
		json_object_set_new(json, "pending", d->next_spec ? view_pending_domain_config_json(d) : json_object());
	}
	json_object_set_new(json, "name", json_string(d->spec->name));
	if (report)
		json_object_set_new(json, "report", pbjson_from_message(&report->base, true));
	if (whole)
		return json;
	if (m)
		json_object_set_new(json, "state", json_string(view_domain_state_name(m, d)));
	add_domain_summary(json, d, report);
	json_object_set_new(json, "data", xenstore_data_to_json(d->data));
	json_object_set_new(json, "data_cut", json_boolean(d->data && d->data->cut));
	json_object_set_new(json, "conditions", conditions_to_json(d->conditions, d->n_conditions));
	if (d->replica)
		json_object_set_new(json, "replica", async_replica_to_json(d));
	return stable_json_api_object_from_pb(STABLE_DOMAIN, json, &d->base);
}

json_t *view_link_json(const Gantry__CtlModel *m, const Gantry__Host *h, unsigned link)
{
	struct buf why = {0};
	const char *state;
	json_t *json;

	if (!cluster_link_address(h, link))
		return NULL;
	state = cluster_link_state_name(cluster_link_state(m->model, h, link, &why));
	json = json_pack("{s:s, s:i, s:s, s:s, s:s}", "host", h->name, "link", (int)link, "address",
			 cluster_link_address(h, link), "state", state, "reason", buf_str(&why));
	buf_free(&why);
	return json;
}

static json_t *host_links_to_json(const Gantry__CtlModel *m, const Gantry__Host *h)
{
	json_t *json = json_array();

	for (unsigned link = 0; link < LIMIT_LINKS; link++)
		if (cluster_link_address(h, link))
			json_array_append_new(json, view_link_json(m, h, link));
	return json;
}

json_t *view_host_json(const Gantry__CtlModel *m, const Gantry__Host *h, bool whole)
{
	const Gantry__HostSoft *soft = view_find_host_status(m, h->node_id);
	json_t *json = pbjson_from_message(&h->base, true);

	json_object_set_new(json, "domains", json_integer((json_int_t)view_count_host_domains(m, h->name)));
	json_object_set_new(json, "role", json_string(host_view_cluster_role_name(m, h)));
	json_object_set_new(json, "awaited", json_boolean(host_view_is_missing_from_corosync(m, h)));
	json_object_set_new(json, "leader", json_boolean(m->model->leader == h->node_id));
	if (!whole)
		json_object_set_new(json, "conditions", conditions_to_json(h->conditions, h->n_conditions));
	if (!whole)
		json_object_set_new(json, "links", host_links_to_json(m, h));
	if (soft)
		json_object_set_new(json, "memory_free_bytes", json_integer((json_int_t)soft->memory_free_bytes));
	if (soft && soft->load)
		json_object_set_new(json, "cpus_busy", json_real(soft->load->load_1m_permille / 1000.0));
	return whole ? json : stable_json_apply_api_schema(STABLE_HOST, json);
}

/* Lists the domains that use it. */
static json_t *domains_using_volume_json(const Gantry__CtlModel *m, const Gantry__Volume *v)
{
	json_t *users = json_array();

	for (size_t i = 0; i < m->model->n_domains; i++) {
		const Gantry__DomainSpec *spec = m->model->domains[i]->spec;

		for (size_t j = 0; j < spec->n_disks; j++)
			if (strcmp(spec->disks[j]->pool, v->pool) == 0 && strcmp(spec->disks[j]->volume, v->name) == 0)
				json_array_append_new(users, json_string(spec->name));
	}
	return users;
}

json_t *view_volume_json(const Gantry__CtlModel *m, const Gantry__Volume *v, bool whole)
{
	json_t *item = pbjson_from_message(&v->base, true);

	json_object_set_new(item, "used_by", domains_using_volume_json(m, v));
	if (whole)
		return item;
	json_object_set_new(item, "conditions", conditions_to_json(v->conditions, v->n_conditions));
	return stable_json_apply_api_schema(STABLE_VOLUME, item);
}

json_t *view_repository_json(const Gantry__Repository *r)
{
	const Gantry__RepositoryStatus *status = repository_get_status(r);
	json_t *json = pbjson_from_message(&r->base, true);

	json_object_set_new(json, "conditions", conditions_to_json(status->conditions, status->n_conditions));
	return json;
}

json_t *view_pool_json(const Gantry__CtlModel *m, const Gantry__Pool *p, bool whole)
{
	json_t *item = pbjson_from_message(&p->base, true), *hosts = json_array();

	for (size_t i = 0; i < m->n_soft; i++) {
		const Gantry__PoolReport *report = derived_host_pool_report(m->soft[i], p);
		const Gantry__Host *host = view_host_by_node_id(m, m->soft[i]->node_id);
		json_t *reported = report ? pbjson_from_message(&report->base, true) : NULL;

		if (!reported)
			continue;
		json_object_set_new(reported, "host", json_string(host ? host->name : "a removed host"));
		json_array_append_new(hosts, reported);
	}
	json_object_set_new(item, "provisioned_bytes",
			    json_integer((json_int_t)pool_provisioned_bytes(m->model, p->name)));
	json_object_set_new(item, "hosts", hosts);
	return whole ? item : stable_json_apply_api_schema(STABLE_POOL, item);
}

/* Lists the network's domains with their addresses. */
static json_t *network_domains_to_json(const Gantry__CtlModel *m, const Gantry__Network *n)
{
	json_t *all = json_array();

	for (size_t i = 0; i < m->model->n_domains; i++) {
		const Gantry__DomainSpec *spec = m->model->domains[i]->spec;

		for (size_t k = 0; k < spec->n_nics; k++)
			if (strcmp(spec->nics[k]->bridge, n->name) == 0)
				json_array_append_new(all, json_pack("{s:s, s:s, s:s}", "domain", spec->name, "mac",
								     spec->nics[k]->mac, "ip", spec->nics[k]->ip));
	}
	return all;
}

/* Lists the network's state on the hosts. */
static json_t *network_host_states_json(const Gantry__CtlModel *m, const Gantry__Network *n)
{
	json_t *hosts = json_array();

	for (size_t i = 0; i < m->model->n_hosts; i++) {
		const Gantry__Host *h = m->model->hosts[i];
		const char *fault = view_find_network_fault(m, h, n);

		if (fault)
			json_array_append_new(
				hosts, json_pack("{s:s, s:b, s:s}", "host", h->name, "ok", !*fault, "reason", fault));
	}
	return hosts;
}

json_t *view_network_json(const Gantry__CtlModel *m, const Gantry__Network *n, bool whole)
{
	json_t *item = pbjson_from_message(&n->base, true);
	_cleanup_free_ char *kind = network_kind_to_string(n);

	json_object_set_new(item, "kind", json_string(kind));
	json_object_set_new(item, "hosts", network_host_states_json(m, n));
	json_object_set_new(item, "members", network_domains_to_json(m, n));
	return whole ? item : stable_json_apply_api_schema(STABLE_NETWORK, item);
}

static bool domain_has_volume(const Gantry__Domain *d, const char *pool, const char *volume)
{
	for (size_t i = 0; i < d->spec->n_disks; i++)
		if (strcmp(d->spec->disks[i]->pool, pool) == 0 && strcmp(d->spec->disks[i]->volume, volume) == 0)
			return true;
	return false;
}

/* Lists the volumes that use this one as their backing volume. */
static json_t *linked_clones_to_json(const Gantry__ClusterModel *m, const Gantry__Domain *d)
{
	json_t *users = json_array();

	for (size_t i = 0; i < m->n_volumes; i++)
		if (m->volumes[i]->stands_on[0] != '\0' &&
		    domain_has_volume(d, m->volumes[i]->pool, m->volumes[i]->stands_on))
			json_array_append_new(users, json_sprintf("%s/%s", m->volumes[i]->pool, m->volumes[i]->name));
	return users;
}

json_t *view_template_json(const Gantry__CtlModel *m, const Gantry__Domain *d)
{
	json_t *disks = json_array();

	for (size_t i = 0; i < d->spec->n_disks; i++)
		if (d->spec->disks[i]->volume[0] != '\0')
			json_array_append_new(
				disks, json_sprintf("%s/%s", d->spec->disks[i]->pool, d->spec->disks[i]->volume));
	return json_pack("{s:s, s:s, s:I, s:I, s:o, s:o}", "name", d->spec->name, "uuid", d->spec->uuid, "memory_bytes",
			 (json_int_t)d->spec->memory_bytes, "vcpus", (json_int_t)d->spec->vcpus, "volumes", disks,
			 "used_by", linked_clones_to_json(m->model, d));
}

json_t *view_task_json(const Gantry__CtlModel *m, const Gantry__Task *task, bool whole)
{
	const Gantry__CtlTask now = {.task = (Gantry__Task *)task, .progress = view_find_task_progress(m, task)};
	json_t *json = pbjson_from_message(&task->base, true);

	if (whole)
		return json;
	json_object_set_new(json, "stage",
			    task->kind == GANTRY__TASK_KIND__TASK_KIND_MIGRATE
				    ? json_string(task_stage_to_string(task_migration_stage(&now)))
				    : json_null());
	if (now.progress && task->state == GANTRY__TASK_STATE__TASK_STATE_RUNNING)
		json_object_set_new(json, "progress", pbjson_from_message(&now.progress->base, true));
	return stable_json_apply_api_schema(STABLE_TASK, json);
}

json_t *view_event_json(const Gantry__Event *e, bool whole)
{
	Gantry__Event shown = *e;
	json_t *json;

	if (!e->count) {
		shown.count = 1;
		shown.first_time_ms = e->time_ms;
		shown.first_id = e->id;
	}
	json = pbjson_from_message(&shown.base, true);
	return whole ? json : stable_json_apply_api_schema(STABLE_EVENT, json);
}

json_t *view_backup_json(const Gantry__Backup *b, const char *repository, const char *damage)
{
	Gantry__Backup copy = *b;
	json_t *json;

	copy.spec = NULL;
	json = pbjson_from_message(&copy.base, true);
	json_object_del(json, "spec");
	json_object_set_new(json, "repository", json_string(repository));
	json_object_set_new(json, "damage", damage ? json_string(damage) : json_null());
	return json;
}

json_t *view_placement_rule_json(const Gantry__PlacementRule *r)
{
	json_t *json = pbjson_from_message(&r->base, true);

	json_object_set_new(json, "kind", json_string(rule_affinity_kind_to_string(r->kind)));
	return json;
}
