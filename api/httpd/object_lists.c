#include "api/httpd/object_lists.h"

#include <string.h>
#include <time.h>

#include "hypervisor/qemu/qemu_preview.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/guest/run_record.h"
#include "lib/cluster/next_spec.h"
#include "lib/cluster/settings.h"
#include "lib/pb/pb.h"
#include "lib/spec/xlcfg.h"
#include "lib/view/device_view.h"
#include "lib/view/objective_view.h"
#include "lib/view/view_json.h"
#include "api/httpd/domain_patch.h"
#include "lib/pb/pbjson.h"

#define LIST(name, field, filter, json)                                                                                \
	json_t *name(const Gantry__CtlModel *m)                                                                        \
	{                                                                                                              \
		json_t *list = json_array();                                                                           \
                                                                                                                       \
		for (size_t i = 0; i < m->model->n_##field; i++) {                                                     \
			const typeof(**m->model->field) *x = m->model->field[i];                                       \
                                                                                                                       \
			if (filter)                                                                                    \
				json_array_append_new(list, json);                                                     \
		}                                                                                                      \
		return list;                                                                                           \
	}

/* A snapshot without the specification that it has saved, which is long. */
static json_t *snapshot_to_json(const Gantry__Snapshot *s)
{
	return json_pack("{s:s, s:s, s:s, s:I, s:b}", "name", s->name, "state",
			 pbjson_enum_to_string(&gantry__snapshot_state__descriptor, s->state), "reason", s->reason,
			 "created_ms", (json_int_t)s->created_ms, "memory", *s->image != '\0');
}

static json_t *domain_details_to_json(const Gantry__CtlModel *m, const Gantry__Domain *d)
{
	json_t *json = d->is_template ? view_template_json(m, d) : view_domain_json(m, d, false);
	json_t *snapshots = json_array();

	for (size_t i = 0; i < m->model->n_snapshots; i++)
		if (strcmp(m->model->snapshots[i]->domain_uuid, d->spec->uuid) == 0)
			json_array_append_new(snapshots, snapshot_to_json(m->model->snapshots[i]));
	json_object_set_new(json, "snapshots", snapshots);
	if (d->is_template) {
		json_object_set_new(json, "spec", pbjson_from_message(&d->spec->base, false));
		return json;
	}
	json_object_set_new(json, "firewall_sets", pbjson_from_field_path(&d->base, "firewall_sets"));
	/* The specification as PATCH takes it, with changes that wait for the next start. */
	json_object_set_new(json, "spec", domain_patch_spec_to_json(d));
	json_object_set_new(json, "policy", domain_patch_ha_policy_to_json(d));
	json_object_set_new(json, "pending", d->next_spec ? view_pending_domain_config_json(d) : json_object());
	return json;
}

static json_t *host_devices_to_json(const Gantry__ClusterModel *s, const Gantry__Host *h)
{
	json_t *devices = json_array();

	for (size_t i = 0; h->facts && i < h->facts->n_devices; i++)
		json_array_append_new(devices, device_view_host_device_json(s, h, h->facts->devices[i]));
	return json_pack("{s:s, s:o}", "name", h->name, "devices", devices);
}

static json_t *host_fence_devices_to_json(const Gantry__Host *h)
{
	Gantry__CmdFenceSet set = GANTRY__CMD_FENCE_SET__INIT;

	set.host = h->name;
	set.devices = h->fence;
	set.n_devices = h->n_fence;
	return pbjson_from_message(&set.base, true);
}

#define ACCESS_LIST(name, field)                                                                                       \
	json_t *name(const Gantry__CtlModel *m)                                                                        \
	{                                                                                                              \
		json_t *list = json_array();                                                                           \
                                                                                                                       \
		for (size_t i = 0; m->access_lists && i < m->access_lists->n_##field; i++)                             \
			json_array_append_new(list, pbjson_from_message(&m->access_lists->field[i]->base, true));      \
		return list;                                                                                           \
	}

ACCESS_LIST(list_users, users)
ACCESS_LIST(list_roles, roles)
ACCESS_LIST(list_tokens, tokens)
ACCESS_LIST(list_group_grants, group_grants)
LIST(list_projects, projects, true, pbjson_from_message(&x->base, true))
LIST(list_fence_devices, hosts, true, host_fence_devices_to_json(x))
LIST(list_domains_in_full, domains, !x->is_template, domain_details_to_json(m, x))
LIST(list_templates_in_full, domains, x->is_template, domain_details_to_json(m, x))
LIST(list_domains, domains, !x->is_template, view_domain_json(m, x, false))
LIST(list_templates, domains, x->is_template, view_template_json(m, x))
LIST(list_hosts, hosts, true, view_host_json(m, x, false))
LIST(list_volumes, volumes, true, view_volume_json(m, x, false))
LIST(list_pools, pools, true, view_pool_json(m, x, false))
LIST(list_networks, networks, true, view_network_json(m, x, false))
LIST(list_tasks, tasks, true, view_task_json(m, x, false))
LIST(list_events, events, true, view_event_json(x, false))
LIST(list_rules, rules, true, view_placement_rule_json(x))
LIST(list_rule_sets, firewall_sets, true, pbjson_from_message(&x->base, true))
LIST(list_repositories, repositories, true, view_repository_json(x))
LIST(list_backup_plans, plans, true, pbjson_from_message(&x->base, true))
LIST(list_objectives, objectives, true, view_recovery_objective_json(m->model, x, (uint64_t)time(NULL) * 1000))
LIST(list_peers, peers, true, pbjson_from_message(&x->base, true))
LIST(list_notify, notify_targets, true, pbjson_from_message(&x->base, true))
LIST(list_devices, devices, true, device_view_mapping_json(m->model, x))
LIST(list_host_devices, hosts, true, host_devices_to_json(m->model, x))
LIST(list_saved_images, images, true, pbjson_from_message(&x->base, true))

json_t *render_domain_config(const Gantry__CtlModel *m, const Gantry__Domain *d, struct err *err)
{
	Gantry__DomainSpec *spec = pb_clone(d->spec);
	_cleanup_free_ char *text = NULL;

	next_spec_clear_auto_values(spec);
	text = xlcfg_write(spec);
	gantry__domain_spec__free_unpacked(spec, NULL);
	return json_pack("{s:s}", "config", text);
}

json_t *render_qemu_command(const Gantry__CtlModel *m, const Gantry__Domain *d, struct err *err)
{
	const struct qemu_preview p = {.spec = d->spec,
				       .state = m->model,
				       .domain = d,
				       .accel = d->run ? d->run->accel : run_record_accel_at_boot(d->spec, "kvm"),
				       .now_s = time(NULL)};
	char **arguments = NULL;
	json_t *list;

	if (qemu_preview_arguments(&p, &arguments, err) < 0)
		return NULL;
	list = json_array();
	for (size_t i = 0; arguments[i]; i++)
		json_array_append_new(list, json_string(arguments[i]));
	strv_free(arguments);
	return json_pack("{s:o}", "arguments", list);
}

json_t *render_roll(const Gantry__CtlModel *m, const Gantry__Domain *d, struct err *err)
{
	return json_pack("{s:o?}", "roll", m->model->roll ? pbjson_from_message(&m->model->roll->base, true) : NULL);
}

json_t *render_settings(const Gantry__CtlModel *m, const Gantry__Domain *d, struct err *err)
{
	json_t *list = json_array();

	/* Who may not see the cluster gets a model without its UUID and settings. */
	for (Gantry__SettingKey key = 1; *m->model->cluster_uuid && settings_key_name(key); key++) {
		Gantry__SettingDescription *setting = settings_describe(m->model, key);

		json_array_append_new(list, pbjson_from_message(&setting->base, true));
		gantry__setting_description__free_unpacked(setting, NULL);
	}
	return list;
}
