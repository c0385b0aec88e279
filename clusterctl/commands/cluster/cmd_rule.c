/* rule create, list, delete; label: rules for which domains and hosts belong together. */
#include <errno.h>
#include <string.h>

#include "lib/cluster/object_strings.h"
#include "clusterctl/cmd.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

#define RULE(x) GANTRY__RULE_KIND__RULE_##x

static int read_placement_rule_arguments(struct invocation *inv, Gantry__PlacementRule *rule)
{
	const char *whom = invocation_option(inv, "for"), *across = invocation_option(inv, "across");
	int rc = rule_affinity_kind_parse(inv->args[1], &rule->kind, &inv->err);
	bool by_host = rule->kind == RULE(HOSTS) || rule->kind == RULE(NOT_HOSTS);

	if (rc < 0)
		return rc;
	if (by_host != (!!whom))
		return err_set_status(
			&inv->err, EINVAL, STATUS(USAGE),
			by_host ? "--for is missing: name the domains with --for DOMAIN or --for @LABEL"
				: "--for is only for 'hosts' and 'not-hosts'; name the domains after '%s'",
			inv->args[1]);
	pb_set_string(&rule->name, inv->args[0]);
	pb_set_string(&rule->across, across);
	rule->soft = invocation_option(inv, "soft") != NULL;
	for (size_t i = 2; i < inv->n_args; i++)
		if (by_host)
			pb_string_append(&rule->hosts, &rule->n_hosts, inv->args[i]);
		else
			pb_string_append(&rule->who, &rule->n_who, inv->args[i]);
	if (by_host)
		cmd_split_comma_list(whom, &rule->who, &rule->n_who);
	return 0;
}

int cmd_rule_create(struct invocation *inv)
{
	Gantry__CmdRuleCreate body = GANTRY__CMD_RULE_CREATE__INIT;
	_cleanup_free_ char *done = str_printf("rule %s is created; running domains stay where they are", inv->args[0]);
	int rc;

	body.rule = PB_NEW(Gantry__PlacementRule, gantry__placement_rule__init);
	rc = read_placement_rule_arguments(inv, body.rule);
	if (rc == 0)
		rc = task_run(inv, &body.base, done);
	gantry__placement_rule__free_unpacked(body.rule, NULL);
	return rc;
}

int cmd_rule_delete(struct invocation *inv)
{
	Gantry__CmdRuleDelete body = GANTRY__CMD_RULE_DELETE__INIT;
	_cleanup_free_ char *done = str_printf("rule %s is deleted", inv->args[0]);

	body.name = (char *)inv->args[0];
	return task_run(inv, &body.base, done);
}

int cmd_rule_list(struct invocation *inv)
{
	static const struct output_column columns[] = {{"Rule", .rows = "placement rules"},
						       {"Kind", false},
						       {"Domains", false},
						       {"Hosts", false},
						       {"Across", false}};
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, NEEDS(SETTINGS), &m);

	if (rc < 0)
		return rc;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < m->model->n_rules; i++) {
		const Gantry__PlacementRule *r = m->model->rules[i];
		char *const cells[] = {
			str_dup(r->name),
			str_printf("%s%s", rule_affinity_kind_to_string(r->kind), r->soft ? " (soft)" : ""),
			strings_join_with_commas(r->who, r->n_who),
			strings_join_with_commas(r->hosts, r->n_hosts),
			str_dup(r->across),
		};
		output_table_add_row(t, cells, view_placement_rule_json(r));
	}
	rc = cmd_list_or_show(inv, t, NULL);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

static int set_domain_or_host_labels(struct invocation *inv, Gantry__CmdLabelSet *body)
{
	_cleanup_free_ char *done = str_printf("the labels of %s are set", inv->args[0]);

	body->labels = (char **)(uintptr_t)&inv->args[1];
	body->n_labels = inv->n_args - 1;
	return task_run(inv, &body->base, done);
}

int cmd_rule_label(struct invocation *inv)
{
	Gantry__CmdLabelSet body = GANTRY__CMD_LABEL_SET__INIT;

	body.domain = (char *)inv->args[0];
	return set_domain_or_host_labels(inv, &body);
}

int cmd_host_label(struct invocation *inv)
{
	Gantry__CmdLabelSet body = GANTRY__CMD_LABEL_SET__INIT;

	body.host = (char *)inv->args[0];
	return set_domain_or_host_labels(inv, &body);
}
