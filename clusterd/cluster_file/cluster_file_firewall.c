/* The section `firewall`: the rule sets. A rule has the words of `fw add`; one with a comment is "RULE: COMMENT". */
#include <string.h>

#include "lib/base/limits.h"
#include "lib/base/uuid.h"
#include "lib/cluster/firewall.h"
#include "lib/cluster/object_strings.h"
#include "clusterd/cluster_file/cluster_file_internal.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

#define CHANGE(x) GANTRY__CLUSTER_CHANGE__BODY_##x
#define TOKENS_MAX 5 /* one more than a rule has */

static int check_firewall_domain_exists(struct file_reader *r, const yaml_node_t *at, const char *name)
{
	const Gantry__Domain *ignored;

	return firewall_is_domain_name(name) && !uuid_is_valid(name)
		       ? file_resolve_yaml_domain_name(r, at, name, &ignored)
		       : 0;
}

static int read_fw_rule_set_domains(struct file_reader *r, void *into, const yaml_node_t *value)
{
	Gantry__CmdFirewallSet *set = into;
	int rc = file_read_yaml_string_list(r, value, &set->who, &set->n_who);

	if (set->n_who > LIMIT_FIREWALL_WHO)
		return yaml_tree_fail_at(&r->tree, value, r->err, "a rule set is for at most %d domains and labels",
					 LIMIT_FIREWALL_WHO);
	for (size_t i = 0; rc == 0 && i < set->n_who; i++) {
		const yaml_node_t *at = value;

		yaml_tree_list_item(&r->tree, value, i, &at);
		rc = pb_strings_contain(set->who, i, set->who[i])
			     ? yaml_tree_fail_at(&r->tree, at, r->err, "duplicate '%.60s'", set->who[i])
			     : check_firewall_domain_exists(r, at, set->who[i]);
	}
	return rc;
}

static int parse_yaml_firewall_rule(struct file_reader *r, const yaml_node_t *at, const char *text,
				    Gantry__FirewallRule **ret)
{
	_cleanup_free_ char *copy = str_dup(text);
	const char *tokens[TOKENS_MAX];
	struct err why = {0};
	size_t n = 0;

	for (char *rest = NULL, *name = strtok_r(copy, " ", &rest); name && n < TOKENS_MAX;
	     name = strtok_r(NULL, " ", &rest))
		tokens[n++] = name;
	if (firewall_rule_parse(tokens, n, ret, &why) < 0)
		return yaml_tree_fail_at(&r->tree, at, r->err, "%s", why.text);
	return 0;
}

static int read_yaml_firewall_rule(struct file_reader *r, Gantry__CmdFirewallSet *set, const yaml_node_t *item)
{
	const yaml_node_t *tokens = item, *about = NULL, *more;
	const char *text, *comment = "";
	Gantry__FirewallRule *rule = NULL;
	int rc;

	if (yaml_tree_mapping_pair(&r->tree, item, 1, &more, &about))
		return yaml_tree_fail_at(&r->tree, more, r->err, "each rule must begin with '- '");
	yaml_tree_mapping_pair(&r->tree, item, 0, &tokens, &about);
	rc = file_read_yaml_string(r, tokens, &text);
	if (rc == 0 && about)
		rc = file_read_yaml_string(r, about, &comment);
	if (rc == 0)
		rc = parse_yaml_firewall_rule(r, tokens, text, &rule);
	if (rc < 0)
		return rc;
	pb_set_string(&rule->comment, comment);
	PB_APPEND(set, rules, rule);
	return check_firewall_domain_exists(r, tokens, rule->peer);
}

static int read_firewall_allow_rules(struct file_reader *r, void *into, const yaml_node_t *value)
{
	const yaml_node_t *item;
	int rc = 0;

	if (!yaml_tree_is_null(value) && value->type != YAML_SEQUENCE_NODE)
		return yaml_tree_fail_at(&r->tree, value, r->err, "expected lines such as '- in tcp/443 from any'");
	for (size_t i = 0; rc == 0 && yaml_tree_list_item(&r->tree, value, i, &item); i++)
		rc = read_yaml_firewall_rule(r, into, item);
	return rc;
}

const struct file_section file_firewall = {"a rule set",
					   {{"for", read_fw_rule_set_domains}, {"allow", read_firewall_allow_rules}}};

/* ---- the plan ------------------------------------------------------------------ */

static char *format_firewall_rule(const Gantry__FirewallRule *rule)
{
	_cleanup_free_ char *text = firewall_rule_to_string(rule);

	return *rule->comment ? str_printf("%s (%s)", text, rule->comment) : TAKE_PTR(text);
}

static char *fw_rule_set_domains_to_string(char *const *who, size_t n)
{
	_cleanup_free_ char *text = strings_join_with_commas(who, n);

	return n ? str_printf("for %s", text) : str_dup("not in use");
}

static const Gantry__FirewallRule *find_firewall_rule(Gantry__FirewallRule *const *rules, size_t n,
						      const Gantry__FirewallRule *wanted)
{
	for (size_t i = 0; i < n; i++)
		if (firewall_rule_equal(rules[i], wanted))
			return rules[i];
	return NULL;
}

static bool fw_rule_set_domains_equal(const Gantry__FirewallSet *was, const Gantry__CmdFirewallSet *set)
{
	for (size_t i = 0; i < set->n_who; i++)
		if (!pb_strings_contain(was->who, was->n_who, set->who[i]))
			return false;
	return was->n_who == set->n_who;
}

/* The plan has a line for each rule that differs. Their order has no meaning. */
static void plan_firewall_rule_set_change(struct file_reader *r, const yaml_node_t *key,
					  const Gantry__CmdFirewallSet *set)
{
	const Gantry__FirewallSet *was = firewall_find_ruleset(r->now, set->set);
	_cleanup_free_ char *what = str_printf("rule of set %s", set->set);
	size_t lines = r->plan->n_lines;

	if (!was || !fw_rule_set_domains_equal(was, set))
		cluster_plan_add_diff_line(r->plan, was ? PLAN_CHANGE : PLAN_ADD, str_printf("rule set %s", set->set),
					   was ? fw_rule_set_domains_to_string(was->who, was->n_who) : NULL,
					   fw_rule_set_domains_to_string(set->who, set->n_who));
	for (size_t i = 0; was && i < was->n_rules; i++)
		if (!find_firewall_rule(set->rules, set->n_rules, was->rules[i]))
			cluster_plan_add_diff_line(r->plan, PLAN_REMOVE, str_dup(what),
						   format_firewall_rule(was->rules[i]), NULL);
	for (size_t i = 0; i < set->n_rules; i++) {
		const Gantry__FirewallRule *old =
			was ? find_firewall_rule(was->rules, was->n_rules, set->rules[i]) : NULL;

		if (!old || strcmp(old->comment, set->rules[i]->comment) != 0)
			cluster_plan_add_diff_line(r->plan, old ? PLAN_CHANGE : PLAN_ADD, str_dup(what),
						   old ? format_firewall_rule(old) : NULL,
						   format_firewall_rule(set->rules[i]));
	}
	if (r->plan->n_lines > lines)
		cluster_plan_add_config_change(r->plan, file_yaml_node_position(key), CHANGE(FIREWALL_SET), set);
}

static int read_firewall_rule_set(struct file_reader *r, const yaml_node_t *key, const char *name,
				  const yaml_node_t *value)
{
	Gantry__CmdFirewallSet *set = PB_NEW(Gantry__CmdFirewallSet, gantry__cmd_firewall_set__init);
	int rc = file_read_yaml_section(r, value, &file_firewall, set);

	pb_set_string(&set->set, name);
	if (rc == 0)
		plan_firewall_rule_set_change(r, key, set);
	gantry__cmd_firewall_set__free_unpacked(set, NULL);
	return rc;
}

int file_read_yaml_firewall(struct file_reader *r, void *into, const yaml_node_t *node)
{
	const yaml_node_t *key, *value;
	const char *name;
	int rc;

	for (size_t i = 0; (rc = file_next_yaml_key(r, node, i, &name, &key, &value)) > 0; i++)
		if ((rc = read_firewall_rule_set(r, key, name, value)) < 0)
			return rc;
	for (size_t i = 0; rc == 0 && i < r->now->n_firewall_sets; i++) {
		const Gantry__FirewallSet *was = r->now->firewall_sets[i];
		Gantry__CmdFirewallDelete body = GANTRY__CMD_FIREWALL_DELETE__INIT;

		if (file_has_yaml_key(r, node, was->name))
			continue;
		body.set = was->name;
		body.force = true;
		cluster_plan_add_diff_line(r->plan, PLAN_REMOVE, str_printf("rule set %s", was->name),
					   fw_rule_set_domains_to_string(was->who, was->n_who), NULL);
		cluster_plan_add_config_change(r->plan, file_yaml_node_position(node), CHANGE(FIREWALL_DELETE), &body);
	}
	return rc;
}
