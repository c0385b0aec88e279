/* Placement rules and the labels that they refer to. The model only stores them. The planner
 * (clusterd/core/sched/sched_rules.c) interprets them and checks conflicts; the proposing host asks it first. */
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/model/cluster/cluster_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "lib/cluster/backup_plan.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "lib/cluster/condition.h"

#define RULE(x) GANTRY__RULE_KIND__RULE_##x

static size_t placement_rule_position(const Gantry__ClusterModel *s, const char *name)
{
	size_t i = 0;

	while (i < s->n_rules && !model_str_equal(s->rules[i]->name, name))
		i++;
	return i;
}

/* Returns whether the rule relates domains to each other, on any hosts. */
static bool is_vm_to_vm_affinity_rule(const Gantry__PlacementRule *r)
{
	return r->kind == RULE(APART) || r->kind == RULE(TOGETHER);
}

static bool placement_rule_lacks_domains(const Gantry__PlacementRule *r)
{
	return !r->n_who || (is_vm_to_vm_affinity_rule(r) && r->n_who == 1 && r->who[0][0] != '@');
}

static int check_placement_rule_selectors(struct model_apply *a, const Gantry__PlacementRule *r)
{
	if (placement_rule_lacks_domains(r))
		return model__refuse(a, STATUS(BAD_DATA), "rule '%s' needs %s, or a label (@tier=db)", r->name,
				     is_vm_to_vm_affinity_rule(r) ? "two domains or more" : "a domain");
	/* It would also bind the guests of self-tests and restore tests. */
	if (pb_strings_contain(r->who, r->n_who, "@all"))
		return model__refuse(a, STATUS(BAD_DATA),
				     "rule '%s' cannot be for @all: name domains or a label, or keep a host empty with "
				     "'clusterctl host cordon'",
				     r->name);
	for (size_t i = 0; i < r->n_who; i++)
		if (r->who[i][0] != '@' && !model__is_domain_reference(a->m, r->who[i]))
			return model__refuse(a, STATUS(NO_SUCH), "rule '%s': no domain '%s'; see 'clusterctl list'",
					     r->name, r->who[i]);
	return 0;
}

static int check_placement_rule_hosts(struct model_apply *a, const Gantry__PlacementRule *r)
{
	if (is_vm_to_vm_affinity_rule(r) == (r->n_hosts > 0))
		return model__refuse(a, STATUS(BAD_DATA), "rule '%s' %s hosts", r->name,
				     is_vm_to_vm_affinity_rule(r) ? "takes no" : "needs");
	if (*r->across && r->kind != RULE(APART))
		return model__refuse(a, STATUS(BAD_DATA),
				     "rule '%s': only an 'apart' rule can spread domains across '%s'", r->name,
				     r->across);
	for (size_t i = 0; i < r->n_hosts; i++)
		if (!model_host(a->m, r->hosts[i]))
			return model__refuse(a, STATUS(NO_SUCH), "rule '%s': no host '%s'; see 'clusterctl host list'",
					     r->name, r->hosts[i]);
	return 0;
}

int model__rule_create(struct model_apply *a, const Gantry__CmdRuleCreate *c)
{
	const Gantry__PlacementRule *r = c->rule;
	int rc;

	if (!r || !model__name_ok(r->name))
		return model__refuse(a, STATUS(BAD_DATA), "'%s' cannot be the name of a rule", r ? r->name : "");
	if (!protobuf_c_enum_descriptor_get_value(&gantry__rule_kind__descriptor, r->kind) || r->kind == RULE(NONE))
		return model__refuse(a, STATUS(BAD_DATA), "rule '%s': an unknown kind (%d)", r->name, r->kind);
	if (placement_rule_position(a->s, r->name) < a->s->n_rules)
		return model__refuse(a, STATUS(EXISTS), "rule '%s' exists already", r->name);
	if (a->s->n_rules >= LIMIT_RULES)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "rule '%s': the cluster has %d rules already, which is the limit", r->name,
				     LIMIT_RULES);
	rc = check_placement_rule_selectors(a, r);
	if (!rc)
		rc = check_placement_rule_hosts(a, r);
	if (rc)
		return rc;
	PB_APPEND(a->s, rules, pb_clone(r));
	model__log_event(a, INFO, "cluster", a->s->cluster_name, "rule-added", "placement rule %s was added", r->name);
	return 0;
}

int model__rule_delete(struct model_apply *a, const Gantry__CmdRuleDelete *c)
{
	size_t i = placement_rule_position(a->s, c->name);

	if (i == a->s->n_rules)
		return model__refuse(a, STATUS(NO_SUCH), "no rule '%s'; see 'clusterctl rule list'", c->name);
	PB_REMOVE(a->s, rules, i);
	model__log_event(a, INFO, "cluster", a->s->cluster_name, "rule-deleted", "placement rule %s was deleted",
			 c->name);
	return 0;
}

/* ---- deleted objects -------------------------------------------------------------- */

static void remove_from_selector_list(char **names, size_t *n, const char *name)
{
	for (size_t i = *n; i-- > 0;) {
		if (!model_str_equal(names[i], name))
			continue;
		free(names[i]);
		memmove(names + i, names + i + 1, (--*n - i) * sizeof(*names));
	}
}

/* Returns whether the rule has no effect: one domain, or no hosts. */
static bool placement_rule_has_no_effect(const Gantry__PlacementRule *r)
{
	return placement_rule_lacks_domains(r) || (!is_vm_to_vm_affinity_rule(r) && !r->n_hosts);
}

int model__check_rules_allow_host_removal(struct model_apply *a, const char *host)
{
	for (size_t i = 0; i < a->s->n_rules; i++) {
		const Gantry__PlacementRule *r = a->s->rules[i];

		if (r->kind == RULE(HOSTS) && !r->soft && r->n_hosts == 1 && model_str_equal(r->hosts[0], host))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "host '%s' is the only one that placement rule '%s' allows: replace the "
					     "rule, or let its domains run anywhere with 'clusterctl rule delete %s'",
					     host, r->name, r->name);
	}
	return 0;
}

void model__remove_from_placement_rules(struct model_apply *a, const char *domain, const char *host)
{
	for (size_t i = a->s->n_rules; i-- > 0;) {
		Gantry__PlacementRule *r = a->s->rules[i];

		if (domain)
			remove_from_selector_list(r->who, &r->n_who, domain);
		if (host)
			remove_from_selector_list(r->hosts, &r->n_hosts, host);
		if (!placement_rule_has_no_effect(r))
			continue;
		model__log_event(a, WARNING, "cluster", a->s->cluster_name, "rule-deleted",
				 "placement rule %s was deleted, because it has no effect without %s", r->name,
				 domain ? domain : host);
		PB_REMOVE(a->s, rules, i);
	}
}

/* ---- labels ---------------------------------------------------------------------- */

static size_t label_key_length(const char *label)
{
	return strcspn(label, "=");
}

int model__labels_check(struct model_apply *a, char *const *labels, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		const char *l = labels[i];

		if (!label_key_length(l) || !strchr(l, '=') || strlen(l) > LIMIT_NAME_CHARS || strpbrk(l, " @,\t\n"))
			return model__refuse(
				a, STATUS(BAD_DATA),
				"'%s' is not a valid label: write KEY=VALUE without spaces, or KEY= to remove it", l);
	}
	return 0;
}

static void set_label(char ***labels, size_t *n, const char *label)
{
	size_t key = label_key_length(label) + 1, i = 0;

	while (i < *n && strncmp((*labels)[i], label, key) != 0)
		i++;
	if (i < *n) {
		free((*labels)[i]);
		memmove(*labels + i, *labels + i + 1, (--*n - i) * sizeof(**labels));
	}
	if (label[key])
		pb_string_append(labels, n, label);
}

int model__labels_check_count(struct model_apply *a, const char *name, char *const *have, size_t n_have,
			      char *const *labels, size_t n)
{
	char **after = NULL;
	size_t n_after = 0, count;

	if (model_feature_level(a->m) < LEVEL_1_1 || n_have + n <= LIMIT_LABELS)
		return 0;
	pb_set_string_array(&after, &n_after, have, n_have);
	for (size_t i = 0; i < n; i++)
		set_label(&after, &n_after, labels[i]);
	count = n_after;
	while (n_after)
		free(after[--n_after]);
	free(after);
	if (count <= LIMIT_LABELS || count <= n_have)
		return 0;
	return model__refuse(a, STATUS(CONSTRAINT),
			     "'%s' would have %zu labels, the limit is %d: remove others with KEY=", name, count,
			     LIMIT_LABELS);
}

void model__set_domain_labels(struct model_apply *a, Gantry__Domain *d, char *const *labels, size_t n)
{
	bool covered[LIMIT_BACKUP_PLANS];

	for (size_t i = 0; i < a->s->n_plans; i++)
		covered[i] = backup_plan_covers_domain(a->s->plans[i], d);
	for (size_t i = 0; i < n; i++)
		set_label(&d->labels, &d->n_labels, labels[i]);
	for (size_t i = 0; i < a->s->n_plans; i++)
		if (!covered[i] && backup_plan_covers_domain(a->s->plans[i], d))
			model__on_backup_plan_joined(a, d);
	model__mark_nics_dirty(a);
}

int model__label_set(struct model_apply *a, const Gantry__CmdLabelSet *c)
{
	Gantry__Domain *d = *c->domain ? model_domain(a->m, c->domain) : NULL;
	Gantry__Host *h = *c->host ? model_host(a->m, c->host) : NULL;
	int rc = model__labels_check(a, c->labels, c->n_labels);

	if (rc)
		return rc;
	if (!d == !h)
		return model__refuse(a, STATUS(NO_SUCH), "no %s '%s'", *c->host ? "host" : "domain",
				     *c->host ? c->host : c->domain);
	rc = d ? model__labels_check_count(a, d->spec->name, d->labels, d->n_labels, c->labels, c->n_labels)
	       : model__labels_check_count(a, h->name, h->labels, h->n_labels, c->labels, c->n_labels);
	if (rc)
		return rc;
	if (d)
		model__set_domain_labels(a, d, c->labels, c->n_labels);
	for (size_t i = 0; h && i < c->n_labels; i++)
		set_label(&h->labels, &h->n_labels, c->labels[i]);
	model__mark_nics_dirty(a);
	return 0;
}
