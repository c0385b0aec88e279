#include "clusterd/cluster_file/cluster_file.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/cluster_file/cluster_file_internal.h"
#include "lib/base/uuid.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/cluster/network_kind.h"
#include "lib/cluster/object_strings.h"
#include "lib/cluster/pool_kind.h"
#include "lib/cluster/settings.h"
#include "lib/cluster/units.h"
#include "lib/pb/pb.h"

#define CHANGE(x) GANTRY__CLUSTER_CHANGE__BODY_##x

/* ---- settings */

static int read_yaml_cluster_setting(struct file_reader *r, Gantry__CmdClusterSet *body, const yaml_node_t *key,
				     const char *name, const yaml_node_t *value)
{
	_cleanup_free_ char *text = NULL;
	struct buf names = {0};
	struct err why = {0};
	Gantry__Setting *s;
	Gantry__SettingKey known = 1;
	int rc;

	for (; settings_key_name(known) && strcmp(settings_key_name(known), name) != 0; known++)
		buf_printf(&names, "%s\n", settings_key_name(known));
	if (!settings_key_name(known))
		return file_reject_unknown_yaml_name(r, key, "the cluster has no setting", name, &names);
	buf_free(&names);
	rc = file_read_yaml_list_as_csv(r, value, &text);
	if (rc < 0)
		return rc;
	if (settings_parse_key_value(name, text, &s, &why) < 0)
		return yaml_tree_fail_at(&r->tree, value, r->err, "%s", why.text);
	_cleanup_free_ char *was = settings_current_value_string(r->now, known), *is = settings_format_value(s);
	if (strcmp(was, is) == 0) {
		gantry__setting__free_unpacked(s, NULL);
		return 0;
	}
	cluster_plan_add_diff_line(r->plan, PLAN_CHANGE, str_printf("setting %s", name), TAKE_PTR(was), TAKE_PTR(is));
	PB_APPEND(body, settings, s);
	return 0;
}

static int read_yaml_cluster_settings(struct file_reader *r, void *into, const yaml_node_t *node)
{
	Gantry__CmdClusterSet *body = PB_NEW(Gantry__CmdClusterSet, gantry__cmd_cluster_set__init);
	const yaml_node_t *key, *value;
	const char *name;
	int rc;

	for (size_t i = 0; (rc = file_next_yaml_key(r, node, i, &name, &key, &value)) > 0; i++) {
		rc = read_yaml_cluster_setting(r, body, key, name, value);
		if (rc < 0)
			break;
	}
	if (rc == 0 && body->n_settings)
		cluster_plan_add_config_change(r->plan, file_yaml_node_position(node), CHANGE(CLUSTER_SET), body);
	gantry__cmd_cluster_set__free_unpacked(body, NULL);
	return rc;
}

/* ---- pools */

struct pool_in_file {
	const yaml_node_t *at;
	const char *target, *replicas;
	bool shared;
};

static int read_yaml_pool_target(struct file_reader *r, void *into, const yaml_node_t *value)
{
	struct pool_in_file *pool = into;

	pool->at = value;
	return file_read_yaml_string(r, value, &pool->target);
}

static int read_yaml_pool_shared_flag(struct file_reader *r, void *into, const yaml_node_t *value)
{
	return file_read_yaml_bool(r, value, &((struct pool_in_file *)into)->shared);
}

static int read_yaml_pool_replica_count(struct file_reader *r, void *into, const yaml_node_t *value)
{
	return file_read_yaml_string(r, value, &((struct pool_in_file *)into)->replicas);
}

static const struct file_section file_pool = {"a pool",
					      {{"target", read_yaml_pool_target},
					       {"shared", read_yaml_pool_shared_flag},
					       {"replicas", read_yaml_pool_replica_count}}};

static char *pool_to_string(const Gantry__Pool *p)
{
	_cleanup_free_ char *target = pool_kind_to_string(p);
	const struct pool_kind *kind = pool_kind(p->type);

	return str_printf("%s%s%s", target,
			  p->shared && kind && kind->sharing == POOL_MAY_BE_SHARED ? ", shared by all hosts" : "",
			  pool_is_replicated(p) ? ", with two replicas of each volume" : "");
}

static void plan_pool_removal(struct file_reader *r, const yaml_node_t *at, const Gantry__Pool *pool)
{
	Gantry__CmdPoolDelete body = GANTRY__CMD_POOL_DELETE__INIT;

	body.name = pool->name;
	cluster_plan_add_config_change(r->plan, file_yaml_node_position(at), CHANGE(POOL_DELETE), &body);
}

static void plan_pool_change(struct file_reader *r, const yaml_node_t *key, Gantry__Pool *pool)
{
	Gantry__CmdPoolCreate body = GANTRY__CMD_POOL_CREATE__INIT;
	const Gantry__Pool *was = NULL;

	for (size_t i = 0; i < r->now->n_pools; i++)
		if (strcmp(r->now->pools[i]->name, pool->name) == 0)
			was = r->now->pools[i];
	if (was)
		pool_kind_copy_internal_fields(pool, was);
	if (was && pb_equal(was, pool))
		return;
	cluster_plan_add_diff_line(r->plan, was ? PLAN_CHANGE : PLAN_ADD, str_printf("pool %s", pool->name),
				   was ? pool_to_string(was) : NULL, pool_to_string(pool));
	if (was)
		plan_pool_removal(r, key, was);
	body.pool = pool;
	cluster_plan_add_config_change(r->plan, file_yaml_node_position(key), CHANGE(POOL_CREATE), &body);
}

static int read_yaml_pool(struct file_reader *r, const yaml_node_t *key, const char *name, const yaml_node_t *value)
{
	struct pool_in_file file = {0};
	struct err why = {0};
	Gantry__Pool *pool;
	int rc = file_read_yaml_section(r, value, &file_pool, &file);

	if (rc < 0)
		return rc;
	if (!file.target)
		return yaml_tree_fail_at(&r->tree, key, r->err, "pool '%.60s' needs a target", name);
	pool = PB_NEW(Gantry__Pool, gantry__pool__init);
	pb_set_string(&pool->name, name);
	if (pool_kind_parse(file.target, file.shared, pool, &why) < 0 ||
	    (file.replicas && pool_kind_parse_replica_count(file.replicas, pool, &why) < 0))
		rc = yaml_tree_fail_at(&r->tree, file.at, r->err, "%s", why.text);
	else
		plan_pool_change(r, key, pool);
	gantry__pool__free_unpacked(pool, NULL);
	return rc;
}

static int read_yaml_pools(struct file_reader *r, void *into, const yaml_node_t *node)
{
	const yaml_node_t *key, *value;
	const char *name;
	int rc;

	for (size_t i = 0; (rc = file_next_yaml_key(r, node, i, &name, &key, &value)) > 0; i++) {
		rc = read_yaml_pool(r, key, name, value);
		if (rc < 0)
			return rc;
	}
	for (size_t i = 0; rc == 0 && i < r->now->n_pools; i++) {
		const Gantry__Pool *pool = r->now->pools[i];
		if (file_has_yaml_key(r, node, pool->name))
			continue;
		cluster_plan_add_diff_line(r->plan, PLAN_REMOVE, str_printf("pool %s", pool->name),
					   pool_to_string(pool), NULL);
		plan_pool_removal(r, node, pool);
	}
	return rc;
}

/* ---- networks: "lan: nat:10.5.0.0/24" */

static void plan_network_removal(struct file_reader *r, const yaml_node_t *at, const Gantry__Network *network)
{
	Gantry__CmdNetworkDelete body = GANTRY__CMD_NETWORK_DELETE__INIT;

	body.name = network->name;
	cluster_plan_add_config_change(r->plan, file_yaml_node_position(at), CHANGE(NETWORK_DELETE), &body);
}

static int read_yaml_network(struct file_reader *r, const yaml_node_t *key, const char *name, const yaml_node_t *value)
{
	Gantry__CmdNetworkCreate body = GANTRY__CMD_NETWORK_CREATE__INIT;
	Gantry__Network *network = PB_NEW(Gantry__Network, gantry__network__init);
	const Gantry__Network *was = NULL;
	char *now = NULL, *before = NULL;
	const char *kind;
	struct err why;
	int rc = file_read_yaml_string(r, value, &kind);

	if (rc == 0 && network_kind_parse(kind, network, &why) < 0)
		rc = yaml_tree_fail_at(&r->tree, value, r->err, "network '%.60s': %s", name, why.text);
	for (size_t i = 0; i < r->now->n_networks; i++)
		if (strcmp(r->now->networks[i]->name, name) == 0)
			was = r->now->networks[i];
	if (rc == 0) {
		now = network_kind_to_string(network);
		before = was ? network_kind_to_string(was) : NULL;
	}
	if (rc == 0 && (!before || strcmp(before, now) != 0)) {
		pb_set_string(&network->name, name);
		body.network = network;
		cluster_plan_add_diff_line(r->plan, was ? PLAN_CHANGE : PLAN_ADD, str_printf("network %s", name),
					   before, now);
		before = now = NULL;
		if (was)
			plan_network_removal(r, key, was);
		cluster_plan_add_config_change(r->plan, file_yaml_node_position(key), CHANGE(NETWORK_CREATE), &body);
	}
	free(before);
	free(now);
	gantry__network__free_unpacked(network, NULL);
	return rc;
}

static int read_yaml_networks(struct file_reader *r, void *into, const yaml_node_t *node)
{
	const yaml_node_t *key, *value;
	const char *name;
	int rc;

	for (size_t i = 0; (rc = file_next_yaml_key(r, node, i, &name, &key, &value)) > 0; i++) {
		rc = read_yaml_network(r, key, name, value);
		if (rc < 0)
			return rc;
	}
	for (size_t i = 0; rc == 0 && i < r->now->n_networks; i++) {
		const Gantry__Network *network = r->now->networks[i];
		if (file_has_yaml_key(r, node, network->name))
			continue;
		cluster_plan_add_diff_line(r->plan, PLAN_REMOVE, str_printf("network %s", network->name),
					   network_kind_to_string(network), NULL);
		plan_network_removal(r, node, network);
	}
	return rc;
}

/* ---- rules */

static int read_placement_rule_kind(struct file_reader *r, void *into, const yaml_node_t *value)
{
	Gantry__PlacementRule *rule = into;
	struct err why = {0};
	const char *text;
	int rc = file_read_yaml_string(r, value, &text);

	if (rc == 0 && rule_affinity_kind_parse(text, &rule->kind, &why) < 0)
		rc = yaml_tree_fail_at(&r->tree, value, r->err, "%s", why.text);
	return rc;
}

static int read_placement_rule_domains(struct file_reader *r, void *into, const yaml_node_t *value)
{
	Gantry__PlacementRule *rule = into;
	const Gantry__Domain *ignored;
	int rc = file_read_yaml_string_list(r, value, &rule->who, &rule->n_who);

	for (size_t i = 0; rc == 0 && i < rule->n_who; i++) {
		const yaml_node_t *at = value;
		yaml_tree_list_item(&r->tree, value, i, &at);
		if (rule->who[i][0] != '@' && !uuid_is_valid(rule->who[i]))
			rc = file_resolve_yaml_domain_name(r, at, rule->who[i], &ignored);
	}
	return rc;
}

static int read_placement_rule_hosts(struct file_reader *r, void *into, const yaml_node_t *value)
{
	Gantry__PlacementRule *rule = into;
	const Gantry__Host *ignored;
	int rc = file_read_yaml_string_list(r, value, &rule->hosts, &rule->n_hosts);

	for (size_t i = 0; rc == 0 && i < rule->n_hosts; i++) {
		const yaml_node_t *at = value;
		yaml_tree_list_item(&r->tree, value, i, &at);
		rc = file_resolve_yaml_host_name(r, at, rule->hosts[i], &ignored);
	}
	return rc;
}

static int read_yaml_spread_rule_label(struct file_reader *r, void *into, const yaml_node_t *value)
{
	const char *text;
	int rc = file_read_yaml_string(r, value, &text);

	if (rc == 0)
		pb_set_string(&((Gantry__PlacementRule *)into)->across, text);
	return rc;
}

static int read_placement_rule_soft_flag(struct file_reader *r, void *into, const yaml_node_t *value)
{
	bool soft = false;
	int rc = file_read_yaml_bool(r, value, &soft);

	((Gantry__PlacementRule *)into)->soft = soft;
	return rc;
}

static const struct file_section file_rule = {"a rule",
					      {{"kind", read_placement_rule_kind},
					       {"domains", read_placement_rule_domains},
					       {"hosts", read_placement_rule_hosts},
					       {"across", read_yaml_spread_rule_label},
					       {"soft", read_placement_rule_soft_flag}}};

static char *placement_rule_to_string(const Gantry__PlacementRule *rule)
{
	_cleanup_free_ char *who = strings_join_with_commas(rule->who, rule->n_who),
			    *hosts = strings_join_with_commas(rule->hosts, rule->n_hosts);

	return str_printf("%s %s%s%s%s%s%s", rule_affinity_kind_to_string(rule->kind), hosts, hosts[0] ? " for " : "",
			  who, rule->across[0] ? " across " : "", rule->across, rule->soft ? " (soft)" : "");
}

static void plan_placement_rule_removal(struct file_reader *r, const yaml_node_t *at, const Gantry__PlacementRule *rule)
{
	Gantry__CmdRuleDelete body = GANTRY__CMD_RULE_DELETE__INIT;

	body.name = rule->name;
	cluster_plan_add_config_change(r->plan, file_yaml_node_position(at), CHANGE(RULE_DELETE), &body);
}

static void plan_placement_rule_change(struct file_reader *r, const yaml_node_t *key, Gantry__PlacementRule *rule)
{
	Gantry__CmdRuleCreate body = GANTRY__CMD_RULE_CREATE__INIT;
	const Gantry__PlacementRule *was = NULL;

	for (size_t i = 0; i < r->now->n_rules; i++)
		if (strcmp(r->now->rules[i]->name, rule->name) == 0)
			was = r->now->rules[i];
	if (was && pb_equal(was, rule))
		return;
	cluster_plan_add_diff_line(r->plan, was ? PLAN_CHANGE : PLAN_ADD, str_printf("rule %s", rule->name),
				   was ? placement_rule_to_string(was) : NULL, placement_rule_to_string(rule));
	if (was)
		plan_placement_rule_removal(r, key, was);
	body.rule = rule;
	cluster_plan_add_config_change(r->plan, file_yaml_node_position(key), CHANGE(RULE_CREATE), &body);
}

static int read_yaml_placement_rules(struct file_reader *r, void *into, const yaml_node_t *node)
{
	const yaml_node_t *key, *value;
	const char *name;
	int rc;

	for (size_t i = 0; (rc = file_next_yaml_key(r, node, i, &name, &key, &value)) > 0; i++) {
		Gantry__PlacementRule *rule = PB_NEW(Gantry__PlacementRule, gantry__placement_rule__init);
		pb_set_string(&rule->name, name);
		rc = file_read_yaml_section(r, value, &file_rule, rule);
		if (rc == 0 && rule->kind == GANTRY__RULE_KIND__RULE_NONE)
			rc = yaml_tree_fail_at(&r->tree, key, r->err,
					       "rule '%.60s' needs a kind: apart, together, hosts or not-hosts", name);
		if (rc == 0)
			plan_placement_rule_change(r, key, rule);
		gantry__placement_rule__free_unpacked(rule, NULL);
		if (rc < 0)
			return rc;
	}
	for (size_t i = 0; rc == 0 && i < r->now->n_rules; i++) {
		const Gantry__PlacementRule *rule = r->now->rules[i];
		if (file_has_yaml_key(r, node, rule->name))
			continue;
		cluster_plan_add_diff_line(r->plan, PLAN_REMOVE, str_printf("rule %s", rule->name),
					   placement_rule_to_string(rule), NULL);
		plan_placement_rule_removal(r, node, rule);
	}
	return rc;
}

/* ---- the whole file */

struct file_header {
	const yaml_node_t *revision_at;
	uint64_t revision;
};

static int check_yaml_cluster_name(struct file_reader *r, void *into, const yaml_node_t *value)
{
	const char *name;
	int rc = file_read_yaml_string(r, value, &name);

	if (rc == 0 && strcmp(name, r->now->cluster_name) != 0)
		rc = yaml_tree_fail_at(&r->tree, value, r->err,
				       "this file is for cluster '%.60s', but this is '%.60s'; without this line it is "
				       "valid for any cluster",
				       name, r->now->cluster_name);
	return rc;
}

static int read_yaml_cluster_revision(struct file_reader *r, void *into, const yaml_node_t *value)
{
	struct file_header *head = into;
	struct err why = {0};
	const char *text;
	int rc = file_read_yaml_string(r, value, &text);

	head->revision_at = value;
	r->plan->revision_line = file_yaml_node_position(value).line;
	if (rc == 0 && units_parse_number("revision", text, 0, UINT64_MAX, &head->revision, &why) < 0)
		rc = yaml_tree_fail_at(&r->tree, value, r->err, "%s", why.text);
	return rc;
}

static const struct file_section file_whole = {"the file",
					       {{"cluster", check_yaml_cluster_name},
						{"revision", read_yaml_cluster_revision},
						{"settings", read_yaml_cluster_settings},
						{"pools", read_yaml_pools},
						{"networks", read_yaml_networks},
						{"devices", file_read_yaml_device_mappings},
						{"firewall", file_read_yaml_firewall},
						{"rules", read_yaml_placement_rules},
						{"repositories", file_read_yaml_backup_repos},
						{"backup-plans", file_read_yaml_backup_plans},
						{"objectives", file_read_yaml_rpo_rto_targets},
						{"notifications", file_read_yaml_notify_targets},
						{"projects", file_read_yaml_projects},
						{"hosts", file_read_yaml_hosts},
						{"domains", file_read_yaml_domains}}};

/* A file that changes nothing is never outdated: it may have been applied before. */
static void flag_outdated_cluster_yaml(struct file_reader *r, const struct file_header *head)
{
	if (!head->revision_at || r->plan->n_lines == 0 || head->revision == r->now->revision)
		return;
	yaml_tree_fail_at(&r->tree, head->revision_at, &r->plan->late,
			  "the cluster was changed since this was exported, and is now at revision %" PRIu64
			  ": check with --dry-run what this file would undo; then update the revision here, or remove "
			  "the line",
			  r->now->revision);
	r->plan->late.status = STATUS(CONSTRAINT);
}

int cluster_file_plan_changes(const struct cluster_file *file, const Gantry__ClusterModel *now,
			      struct cluster_plan *ret, struct err *err)
{
	struct file_reader r = {.file = file, .now = now, .plan = ret, .err = err};
	struct file_header head = {0};
	int rc = yaml_tree_read(&r.tree, file->path, file->text, file->len, err);

	if (rc < 0)
		return rc;
	cluster_plan_init_changeset(ret, now->revision);
	if (yaml_tree_root(&r.tree))
		rc = file_check_yaml_sizes(&r)
			     ?: file_read_yaml_section(&r, yaml_tree_root(&r.tree), &file_whole, &head);
	if (rc == 0) {
		cluster_plan_sort_changes(ret);
		flag_outdated_cluster_yaml(&r, &head);
	}
	yaml_tree_free(&r.tree);
	hash_table_free(&r.domains);
	if (rc < 0)
		cluster_plan_free_changeset(ret);
	return rc;
}

const char *cluster_file_nth_schema_key(size_t i, const char **ret_section)
{
	static const struct file_section *const all[] = {
		&file_whole,	   &file_pool, &file_rule,   &file_repository, &file_plan,   &file_objective,
		&file_replication, &file_host, &file_device, &file_domain,     &file_notify, &file_firewall};

	for (size_t s = 0; s < ARRAY_SIZE(all); s++)
		for (const struct file_key *k = all[s]->keys; k->name; k++)
			if (i-- == 0) {
				*ret_section = all[s]->what;
				return k->name;
			}
	return NULL;
}
