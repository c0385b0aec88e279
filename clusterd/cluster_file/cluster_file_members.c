/* The sections of hosts and domains: labels, fence devices, HA policies. Hosts and domains that are not in the file
 * stay unchanged. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/limits.h"
#include "lib/cluster/object_strings.h"
#include "lib/cluster/host/fence_limits.h"
#include "lib/cluster/units.h"
#include "clusterd/cluster_file/cluster_file_internal.h"
#include "lib/view/ha_policy.h"
#include "lib/base/cleanup.h"
#include "lib/base/key_value.h"
#include "lib/pb/pb.h"

#define CHANGE(x) GANTRY__CLUSTER_CHANGE__BODY_##x
#define FENCE_LEVEL_MAX 16

struct host_or_domain {
	const char *what; /* "host a" */
	const Gantry__Host *host;
	const Gantry__Domain *domain;
};

/* ---- labels */

static void append_label_change(struct file_reader *r, const struct host_or_domain *m, Gantry__CmdLabelSet *body,
				const char *key, const char *from, const char *to)
{
	_cleanup_free_ char *label = str_printf("%s=%s", key, to ? to : "");

	if (from && to && strcmp(from, to) == 0)
		return;
	pb_string_append(&body->labels, &body->n_labels, label);
	cluster_plan_add_diff_line(r->plan,
				   !from ? PLAN_ADD
				   : !to ? PLAN_REMOVE
					 : PLAN_CHANGE,
				   str_printf("%s: label %s", m->what, key), from ? str_dup(from) : NULL,
				   to ? str_dup(to) : NULL);
}

static int diff_yaml_labels(struct file_reader *r, const struct host_or_domain *m, const yaml_node_t *node,
			    Gantry__CmdLabelSet *body)
{
	char *const *was = m->host ? m->host->labels : m->domain->labels;
	size_t n_was = m->host ? m->host->n_labels : m->domain->n_labels, n = 0;
	const yaml_node_t *at, *value;
	const char *key, *text;
	char **named = NULL;
	int rc;

	for (size_t i = 0; (rc = file_next_yaml_key(r, node, i, &key, &at, &value)) > 0; i++) {
		rc = file_read_yaml_string(r, value, &text);
		if (rc == 0 && (text[0] == '\0' || strchr(key, '=')))
			rc = yaml_tree_fail_at(&r->tree, at, r->err,
					       "label '%.60s' needs a value, and a name without '='", key);
		if (rc == 0 && i >= LIMIT_LABELS && i >= n_was)
			rc = yaml_tree_fail_at(&r->tree, at, r->err, "a domain or host can have %d labels",
					       LIMIT_LABELS);
		if (rc < 0)
			break;
		_cleanup_free_ char *label = str_printf("%s=", key);
		pb_string_append(&named, &n, label);
		append_label_change(r, m, body, key, key_value_find(was, n_was, key), text);
	}
	for (size_t i = 0; rc == 0 && i < n_was; i++) {
		_cleanup_free_ char *name = str_printf("%.*s", (int)strcspn(was[i], "="), was[i]);
		if (!key_value_find(named, n, name))
			append_label_change(r, m, body, name, key_value_find(was, n_was, name), NULL);
	}
	for (size_t i = 0; i < n; i++)
		free(named[i]);
	free(named);
	return rc;
}

static int read_yaml_labels(struct file_reader *r, void *into, const yaml_node_t *node)
{
	Gantry__CmdLabelSet *body = PB_NEW(Gantry__CmdLabelSet, gantry__cmd_label_set__init);
	const struct host_or_domain *m = into;
	int rc = diff_yaml_labels(r, m, node, body);

	if (m->host)
		pb_set_string(&body->host, m->host->name);
	else
		pb_set_string(&body->domain, m->domain->spec->name);
	if (rc == 0 && body->n_labels > 0)
		cluster_plan_add_config_change(r->plan, file_yaml_node_position(node), CHANGE(LABEL_SET), body);
	gantry__cmd_label_set__free_unpacked(body, NULL);
	return rc;
}

/* ---- fence devices */

struct device_in_file {
	const struct host_or_domain *member;
	Gantry__FenceDevice *device;
	const yaml_node_t *params;	/* read last, as they need the agent */
	const Gantry__FenceDevice *was; /* NULL: it is new */
	bool has_timeout;
};

static int read_yaml_fence_agent(struct file_reader *r, void *into, const yaml_node_t *value)
{
	const char *text;
	int rc = file_read_yaml_string(r, value, &text);

	if (rc == 0)
		pb_set_string(&((struct device_in_file *)into)->device->agent, text);
	return rc;
}

static int read_yaml_fence_level(struct file_reader *r, void *into, const yaml_node_t *value)
{
	struct err why = {0};
	uint64_t level = 1;
	const char *text;
	int rc = file_read_yaml_string(r, value, &text);

	if (rc == 0 && units_parse_number("level", text, 1, FENCE_LEVEL_MAX, &level, &why) < 0)
		rc = yaml_tree_fail_at(&r->tree, value, r->err, "%s", why.text);
	((struct device_in_file *)into)->device->level = (uint32_t)level;
	return rc;
}

static int read_yaml_fence_timeout(struct file_reader *r, void *into, const yaml_node_t *value)
{
	struct device_in_file *f = into;
	struct err why = {0};
	uint64_t timeout_s = 0;
	const char *text;
	int rc = file_read_yaml_string(r, value, &text);

	if (rc == 0 && strcmp(text, "default") != 0 &&
	    units_parse_seconds("timeout", text, 1, FENCE_TIMEOUT_MAX_S, &timeout_s, &why) < 0)
		rc = yaml_tree_fail_at(&r->tree, value, r->err, "%s", why.text);
	f->device->timeout_s = (uint32_t)timeout_s;
	f->has_timeout = true;
	return rc;
}

static int defer_yaml_fence_params(struct file_reader *r, void *into, const yaml_node_t *value)
{
	((struct device_in_file *)into)->params = value;
	return 0;
}

const struct file_section file_device = {"a fence device",
					 {{"agent", read_yaml_fence_agent},
					  {"level", read_yaml_fence_level},
					  {"timeout", read_yaml_fence_timeout},
					  {"parameters", defer_yaml_fence_params}}};

static const char *find_fence_param(const Gantry__FenceDevice *device, const char *key)
{
	for (size_t i = 0; device && i < device->n_params; i++)
		if (strcmp(device->params[i]->key, key) == 0)
			return device->params[i]->value;
	return NULL;
}

/* Ranks a current device: all parameters as in the file, then the same level, then the most equal parameters. */
static size_t rank_fence_device(struct file_reader *r, const struct device_in_file *f, const Gantry__FenceDevice *was)
{
	const yaml_node_t *key, *value;
	size_t n = 0, equal = 0;

	for (size_t i = 0; f->params && yaml_tree_mapping_pair(&r->tree, f->params, i, &key, &value); i++) {
		const char *name = yaml_tree_scalar(key), *text = yaml_tree_scalar(value);

		if (!name || !text || fence_param_is_secret(name))
			continue;
		const char *current = find_fence_param(was, name);
		n++;
		equal += current && strcmp(current, text) == 0;
	}
	return (2 * (equal == n) + (was->level == f->device->level)) * (n + 1) + equal;
}

/* Returns the host's current device that the file means, or NULL. Several may have the same agent and level. */
static const Gantry__FenceDevice *find_existing_fence_device(struct file_reader *r, const struct device_in_file *f)
{
	const Gantry__Host *h = f->member->host;
	const Gantry__FenceDevice *found = NULL;

	for (size_t i = 0; i < h->n_fence; i++)
		if (strcmp(h->fence[i]->agent, f->device->agent) == 0 &&
		    (!found || rank_fence_device(r, f, h->fence[i]) > rank_fence_device(r, f, found)))
			found = h->fence[i];
	return found;
}

static int read_yaml_fence_param(struct file_reader *r, const struct device_in_file *f, const char *key,
				 const yaml_node_t *value)
{
	_cleanup_free_ char *secret = NULL;
	_cleanup_free_ char *of = str_printf("%s, %s", f->member->what, f->device->agent);
	const char *text;
	int rc = file_read_yaml_string(r, value, &text);

	if (rc == 0 && fence_param_is_secret(key))
		rc = file_read_yaml_secret(r, value, of, key, find_fence_param(f->was, key), &secret);
	if (rc < 0)
		return rc;
	Gantry__FenceParam *param = PB_NEW(Gantry__FenceParam, gantry__fence_param__init);
	pb_set_string(&param->key, key);
	pb_set_string(&param->value, secret ? secret : text);
	param->secret = secret != NULL;
	PB_APPEND(f->device, params, param);
	return 0;
}

static int read_yaml_fence_device(struct file_reader *r, const struct host_or_domain *m, const yaml_node_t *node,
				  Gantry__FenceDevice *device)
{
	struct device_in_file f = {.member = m, .device = device};
	const yaml_node_t *key, *value;
	const char *name;
	int rc = file_read_yaml_section(r, node, &file_device, &f);

	if (rc == 0 && device->agent[0] == '\0')
		rc = yaml_tree_fail_at(&r->tree, node, r->err, "a fence device needs an agent, such as fence_ipmilan");
	f.was = find_existing_fence_device(r, &f);
	for (size_t i = 0; rc == 0 && f.params; i++) {
		rc = file_next_yaml_key(r, f.params, i, &name, &key, &value);
		if (rc <= 0)
			break;
		rc = read_yaml_fence_param(r, &f, name, value);
	}
	if (rc == 0 && f.was && !f.has_timeout)
		device->timeout_s = f.was->timeout_s;
	return rc;
}

/* Sorts the devices by level, like the model. The order within a level stays. */
static void insert_fence_device_by_level(Gantry__CmdFenceSet *body, Gantry__FenceDevice *device)
{
	size_t at = body->n_devices;

	while (at > 0 && body->devices[at - 1]->level > device->level)
		at--;
	PB_INSERT(body, devices, at, device);
}

static char *fence_devices_to_string(Gantry__FenceDevice *const *devices, size_t n)
{
	struct buf text = {0};
	char *ret;

	for (size_t i = 0; i < n; i++) {
		buf_printf(&text, "%s%s",
			   !i						? ""
			   : devices[i]->level == devices[i - 1]->level ? " , "
									: " + ",
			   devices[i]->agent);
		for (size_t k = 0; k < devices[i]->n_params; k++)
			buf_printf(&text, " %s=%s", devices[i]->params[k]->key,
				   devices[i]->params[k]->secret ? "***" : devices[i]->params[k]->value);
		if (devices[i]->timeout_s)
			buf_printf(&text, " (timeout %us)", devices[i]->timeout_s);
	}
	ret = str_dup(text.len ? buf_str(&text) : "");
	buf_free(&text);
	return ret;
}

static bool fence_devices_equal(const Gantry__Host *h, const Gantry__CmdFenceSet *body)
{
	bool same = h->n_fence == body->n_devices;

	for (size_t i = 0; same && i < h->n_fence; i++)
		same = pb_equal(h->fence[i], body->devices[i]);
	return same;
}

static void plan_fence_device_change(struct file_reader *r, const struct host_or_domain *m, const yaml_node_t *node,
				     const Gantry__CmdFenceSet *body)
{
	const Gantry__Host *h = m->host;
	char *from = fence_devices_to_string(h->fence, h->n_fence),
	     *to = fence_devices_to_string(body->devices, body->n_devices);

	if (fence_devices_equal(h, body)) {
		free(from);
		free(to);
		return;
	}
	if (strcmp(from, to) == 0) {
		free(to);
		to = str_dup("another password, level or order");
	}
	cluster_plan_add_diff_line(r->plan,
				   h->n_fence == 0					  ? PLAN_ADD
				   : body->n_devices == 0 || h->n_fence > body->n_devices ? PLAN_REMOVE
											  : PLAN_CHANGE,
				   str_printf("%s: fence devices", m->what), from, to);
	cluster_plan_add_config_change(r->plan, file_yaml_node_position(node), CHANGE(FENCE_SET), body);
}

static int read_yaml_fence_devices(struct file_reader *r, void *into, const yaml_node_t *node)
{
	Gantry__CmdFenceSet *body;
	const struct host_or_domain *m = into;
	const yaml_node_t *item;
	int rc = 0;

	if (node->type != YAML_SEQUENCE_NODE && !yaml_tree_is_null(node))
		return yaml_tree_fail_at(&r->tree, node, r->err, "expected a list of fence devices: - agent: ...");
	if (yaml_tree_list_item(&r->tree, node, LIMIT_FENCE_DEVICES, &item))
		return yaml_tree_fail_at(&r->tree, item, r->err, "a host has at most %d fence devices",
					 LIMIT_FENCE_DEVICES);
	body = PB_NEW(Gantry__CmdFenceSet, gantry__cmd_fence_set__init);
	pb_set_string(&body->host, m->host->name);
	for (size_t i = 0; rc == 0 && yaml_tree_list_item(&r->tree, node, i, &item); i++) {
		Gantry__FenceDevice *device = PB_NEW(Gantry__FenceDevice, gantry__fence_device__init);
		device->level = (uint32_t)i + 1;
		rc = read_yaml_fence_device(r, m, item, device);
		insert_fence_device_by_level(body, device);
	}
	if (rc == 0)
		plan_fence_device_change(r, m, node, body);
	gantry__cmd_fence_set__free_unpacked(body, NULL);
	return rc;
}

/* ---- HA policies */

static int read_ha_policy_field(struct file_reader *r, const struct host_or_domain *m, Gantry__HaPolicy *policy,
				const yaml_node_t *key, const char *name, const yaml_node_t *value)
{
	struct buf names = {0};
	struct err why = {0};
	const char *text;
	size_t i = 0;
	int rc;

	buf_printf(&names, "enabled\n");
	for (; ha_policy_field_name(i) && strcmp(ha_policy_field_name(i), name) != 0; i++)
		buf_printf(&names, "%s\n", ha_policy_field_name(i));
	if (!ha_policy_field_name(i))
		return file_reject_unknown_yaml_name(r, key, "an HA policy has no", name, &names);
	buf_free(&names);
	rc = file_read_yaml_string(r, value, &text);
	if (rc < 0)
		return rc;
	char *from = ha_policy_get_field(policy, i);
	if (ha_policy_set_field(policy, i, name, text, &why) < 0) {
		free(from);
		return yaml_tree_fail_at(&r->tree, value, r->err, "%s", why.text);
	}
	char *to = ha_policy_get_field(policy, i);
	if (strcmp(from, to) != 0) {
		cluster_plan_add_diff_line(r->plan, PLAN_CHANGE, str_printf("%s: %s", m->what, name), from, to);
	} else {
		free(from);
		free(to);
	}
	return 0;
}

static int read_ha_enabled(struct file_reader *r, const struct host_or_domain *m, Gantry__CmdHaSet *body,
			   const yaml_node_t *value)
{
	struct err why = {0};
	const char *text;
	bool enabled;
	int rc = file_read_yaml_string(r, value, &text);

	if (rc < 0)
		return rc;
	if (ha_policy_parse_enabled("enabled", text, &enabled, &why) < 0)
		return yaml_tree_fail_at(&r->tree, value, r->err, "%s", why.text);
	if (enabled == m->domain->ha)
		return 0;
	body->ha_choice_case = GANTRY__CMD_HA_SET__HA_CHOICE_ENABLED;
	body->enabled = enabled;
	cluster_plan_add_diff_line(r->plan, PLAN_CHANGE, str_printf("%s: enabled", m->what),
				   str_dup(enabled ? "no" : "yes"), str_dup(text));
	return 0;
}

static int read_yaml_ha_policy(struct file_reader *r, void *into, const yaml_node_t *node)
{
	Gantry__CmdHaSet body = GANTRY__CMD_HA_SET__INIT;
	const struct host_or_domain *m = into;
	const yaml_node_t *key, *value;
	size_t before = r->plan->n_lines;
	const char *name;
	int rc;

	body.domain = m->domain->spec->uuid;
	body.policy = ha_policy_of_domain(m->domain);
	for (size_t i = 0; (rc = file_next_yaml_key(r, node, i, &name, &key, &value)) > 0; i++) {
		rc = strcmp(name, "enabled") == 0 ? read_ha_enabled(r, m, &body, value)
						  : read_ha_policy_field(r, m, body.policy, key, name, value);
		if (rc < 0)
			break;
	}
	if (rc == 0 && r->plan->n_lines > before)
		cluster_plan_add_config_change(r->plan, file_yaml_node_position(node), CHANGE(HA_SET), &body);
	gantry__ha_policy__free_unpacked(body.policy, NULL);
	return rc;
}

/* ---- hosts, domains */

static int read_yaml_domain_replication(struct file_reader *r, void *into, const yaml_node_t *node)
{
	return file_read_yaml_replication(r, ((const struct host_or_domain *)into)->domain, node);
}

const struct file_section file_host = {"a host", {{"labels", read_yaml_labels}, {"fence", read_yaml_fence_devices}}};
const struct file_section file_domain = {
	"a domain",
	{{"labels", read_yaml_labels}, {"ha", read_yaml_ha_policy}, {"replication", read_yaml_domain_replication}}};

int file_read_yaml_hosts(struct file_reader *r, void *into, const yaml_node_t *node)
{
	const yaml_node_t *key, *value;
	const char *name;
	int rc;

	for (size_t i = 0; (rc = file_next_yaml_key(r, node, i, &name, &key, &value)) > 0; i++) {
		_cleanup_free_ char *what = str_printf("host %s", name);
		struct host_or_domain m = {.what = what};
		rc = file_resolve_yaml_host_name(r, key, name, &m.host);
		if (rc == 0)
			rc = file_read_yaml_section(r, value, &file_host, &m);
		if (rc < 0)
			return rc;
	}
	return rc;
}

int file_read_yaml_domains(struct file_reader *r, void *into, const yaml_node_t *node)
{
	const yaml_node_t *key, *value;
	const char *name;
	int rc;

	for (size_t i = 0; (rc = file_next_yaml_key(r, node, i, &name, &key, &value)) > 0; i++) {
		_cleanup_free_ char *what = str_printf("domain %s", name);
		struct host_or_domain m = {.what = what};
		rc = file_resolve_yaml_domain_name(r, key, name, &m.domain);
		if (rc == 0)
			rc = file_read_yaml_section(r, value, &file_domain, &m);
		if (rc < 0)
			return rc;
	}
	return rc;
}
