/* The rule sets of the guests' firewall (docs/internals/firewall.md). Each command makes a changed copy of one set,
 * which store_firewall_rule_set() checks and stores. Every name in a set is that of an existing domain, or the UUID of
 * a deleted one (model_references.c): whoever creates or renames a domain cannot step into a rule. */
#include <stdlib.h>

#include "lib/cluster/firewall.h"
#include "lib/cluster/object_strings.h"
#include "clusterd/core/model/cluster/cluster_internal.h"
#include "lib/base/cleanup.h"

#define OUT GANTRY__FIREWALL_DIRECTION__FIREWALL_DIRECTION_OUT

static bool rule_set_restricts_egress(const Gantry__FirewallSet *set)
{
	return firewall_is_default_deny(&set, 1, OUT);
}

/* ---- checks -------------------------------------------------------------------- */

static int refuse_unknown_rule_set(struct model_apply *a, const char *name)
{
	return model__refuse(a, STATUS(NO_SUCH), "no rule set '%.200s'; see 'clusterctl fw list'", name);
}

static int check_firewall_domain_exists(struct model_apply *a, const Gantry__FirewallSet *set, const char *name)
{
	if (!firewall_is_domain_name(name) || model__is_domain_reference(a->m, name))
		return 0;
	return model__refuse(a, STATUS(NO_SUCH), "rule set '%s': no domain '%s'; see 'clusterctl list'%s", set->name,
			     name, strchr(name, ':') || strchr(name, '.') ? ", or check the address" : "");
}

static int check_firewall_rules(struct model_apply *a, const Gantry__FirewallSet *set)
{
	struct err err = {0};

	if (set->n_rules > LIMIT_FIREWALL_SET_RULES)
		return model__refuse(a, STATUS(CONSTRAINT), "rule set '%s': a set can have at most %d rules", set->name,
				     LIMIT_FIREWALL_SET_RULES);
	for (size_t i = 0; i < set->n_rules; i++) {
		if (firewall_rule_check(set->rules[i], &err) < 0)
			return model__refuse(a, STATUS(BAD_DATA), "rule set '%s': %s", set->name, err.text);
		if (check_firewall_domain_exists(a, set, set->rules[i]->peer))
			return (int)a->result->status;
		for (size_t k = 0; k < i; k++) {
			if (!firewall_rule_equal(set->rules[k], set->rules[i]))
				continue;
			_cleanup_free_ char *text = firewall_rule_to_string(set->rules[i]);
			return model__refuse(a, STATUS(EXISTS), "rule set '%s' has the rule '%s' already", set->name,
					     text);
		}
	}
	return 0;
}

static int check_firewall_selectors(struct model_apply *a, const Gantry__FirewallSet *set)
{
	if (set->n_who > LIMIT_FIREWALL_WHO)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "rule set '%s' can be used for at most %d names and labels: give the domains a "
				     "common label",
				     set->name, LIMIT_FIREWALL_WHO);
	for (size_t i = 0; i < set->n_who; i++) {
		if (!firewall_is_domain_selector(set->who[i]))
			return model__refuse(
				a, STATUS(BAD_DATA),
				"rule set '%s' cannot be used for '%.60s': name a domain, @KEY=VALUE, @KEY "
				"or @all",
				set->name, set->who[i]);
		if (check_firewall_domain_exists(a, set, set->who[i]))
			return (int)a->result->status;
	}
	return 0;
}

/* What all sets need together. */
struct totals {
	size_t sets, rules, bytes, n_groups;
	char *groups[LIMIT_FIREWALL_GROUPS + 1];
};

static void count_rule_set_usage(struct totals *t, const Gantry__FirewallSet *set)
{
	t->sets++;
	t->rules += set->n_rules;
	t->bytes += protobuf_c_message_get_packed_size(&set->base);
	for (size_t i = 0; i < set->n_rules && t->n_groups < ARRAY_SIZE(t->groups); i++) {
		char *peer = set->rules[i]->peer;

		if (firewall_is_domain_selector(peer) && !pb_strings_contain(t->groups, t->n_groups, peer))
			t->groups[t->n_groups++] = peer;
	}
}

static int refuse_over_firewall_limit(struct model_apply *a, const Gantry__FirewallSet *set, unsigned limit,
				      const char *what)
{
	return model__refuse(a, STATUS(CONSTRAINT), "rule set '%s': the firewall can have at most %u %s", set->name,
			     limit, what);
}

static int check_firewall_size_limits(struct model_apply *a, const Gantry__FirewallSet *set,
				      const Gantry__FirewallSet *old)
{
	struct totals t = {0};

	count_rule_set_usage(&t, set);
	for (size_t i = 0; i < a->s->n_firewall_sets; i++)
		if (a->s->firewall_sets[i] != old)
			count_rule_set_usage(&t, a->s->firewall_sets[i]);
	if (t.sets > LIMIT_FIREWALL_SETS)
		return refuse_over_firewall_limit(a, set, LIMIT_FIREWALL_SETS, "rule sets");
	if (t.rules > LIMIT_FIREWALL_RULES)
		return refuse_over_firewall_limit(a, set, LIMIT_FIREWALL_RULES, "rules");
	if (t.n_groups > LIMIT_FIREWALL_GROUPS)
		return refuse_over_firewall_limit(a, set, LIMIT_FIREWALL_GROUPS,
						  "different domains and labels as peers");
	/* Renamed domains can exceed this limit, and then a set must still be able to shrink. */
	if (t.bytes > LIMIT_FIREWALL_BYTES &&
	    (!old || protobuf_c_message_get_packed_size(&set->base) > protobuf_c_message_get_packed_size(&old->base)))
		return refuse_over_firewall_limit(a, set, LIMIT_FIREWALL_BYTES >> 10, "KiB of names and comments");
	return 0;
}

static int check_firewall_rule_set(struct model_apply *a, const Gantry__FirewallSet *set,
				   const Gantry__FirewallSet *old)
{
	if (!model__name_ok(set->name))
		return model__refuse(
			a, STATUS(BAD_DATA),
			"a rule set needs a name of letters, digits and . _ - + : @, at most %d characters",
			LIMIT_NAME_CHARS);
	int rc = check_firewall_rules(a, set) ?: check_firewall_selectors(a, set);
	return rc ?: check_firewall_size_limits(a, set, old);
}

/* ---- changing a set ------------------------------------------------------------ */

/* Returns where the set is, or belongs. */
static size_t firewall_rule_set_position(const Gantry__ClusterModel *s, const char *name)
{
	size_t at = 0;

	while (at < s->n_firewall_sets && strcmp(s->firewall_sets[at]->name, name) < 0)
		at++;
	return at;
}

static Gantry__FirewallSet *new_firewall_rule_set(const char *name)
{
	Gantry__FirewallSet *set = PB_NEW(Gantry__FirewallSet, gantry__firewall_set__init);

	pb_set_string(&set->name, name);
	return set;
}

/* Rules that the old set has keep their ids, and so their counters. */
static void assign_firewall_rule_ids(struct model_apply *a, Gantry__FirewallSet *set, const Gantry__FirewallSet *old)
{
	for (size_t i = 0; i < set->n_rules; i++) {
		size_t k = 0;

		while (old && k < old->n_rules && !firewall_rule_equal(old->rules[k], set->rules[i]))
			k++;
		set->rules[i]->id = old && k < old->n_rules ? old->rules[k]->id : ++a->s->last_firewall_rule_id;
	}
}

/* Tells the user and the history what was done, and what follows from it that he may not expect. */
static void report_firewall_change(struct model_apply *a, const Gantry__FirewallSet *set,
				   const Gantry__FirewallSet *old, const char *done)
{
	bool was_closed = old && rule_set_restricts_egress(old);
	struct buf text = {0};
	size_t n = 0;

	for (size_t i = 0; i < a->s->n_domains; i++)
		n += !a->s->domains[i]->is_template && firewall_ruleset_covers_domain(set, a->s->domains[i]);
	buf_printf(&text, "rule set %s %s; ", set->name, done);
	if (set->n_who)
		buf_printf(&text, "it %s %zu domain%s",
			   firewall_ruleset_protects(set) ? "protects" : "makes exceptions for", n, n == 1 ? "" : "s");
	else
		buf_printf(&text, "it is not in use");
	if (rule_set_restricts_egress(set) != was_closed)
		buf_printf(&text, was_closed ? ", and no longer limits outgoing connections"
					     : ", and now limits outgoing connections, also those for DNS");
	pb_set_string(&a->result->text, buf_str(&text));
	model__log_event(a, INFO, "firewall", set->name, "firewall-changed", "%s", buf_str(&text));
	buf_free(&text);
}

/* Creates or replaces the set with this name, or refuses. Takes ownership of it. done: "has the new rule ...". */
static int store_firewall_rule_set(struct model_apply *a, Gantry__FirewallSet *set, const char *done)
{
	const Gantry__FirewallSet *old = firewall_find_ruleset(a->s, set->name);
	size_t at = firewall_rule_set_position(a->s, set->name);
	int rc = check_firewall_rule_set(a, set, old);

	if (rc) {
		gantry__firewall_set__free_unpacked(set, NULL);
		return rc;
	}
	assign_firewall_rule_ids(a, set, old);
	report_firewall_change(a, set, old, done);
	if (old)
		PB_REMOVE(a->s, firewall_sets, at);
	PB_INSERT(a->s, firewall_sets, at, set);
	return 0;
}

static void add_firewall_selectors(Gantry__FirewallSet *set, char *const *who, size_t n)
{
	/* One more than the limit is enough to be refused. */
	for (size_t i = 0; i < n && set->n_who <= LIMIT_FIREWALL_WHO; i++)
		if (!pb_strings_contain(set->who, set->n_who, who[i]))
			pb_string_append(&set->who, &set->n_who, who[i]);
}

static void remove_firewall_selector(Gantry__FirewallSet *set, const char *name)
{
	for (size_t i = 0; i < set->n_who; i++) {
		if (!model_str_equal(set->who[i], name))
			continue;
		free(set->who[i]);
		pb_array_remove(&set->who, &set->n_who, i);
		return;
	}
}

/* Appends `in none` or `infra none` if a change of one rule would make the set open or close its domains by accident.
 * Returns that rule, or NULL. */
static Gantry__FirewallRule *keep_rule_set_purpose(Gantry__FirewallSet *set, bool protected)
{
	Gantry__FirewallRule *none;

	if (firewall_ruleset_protects(set) == protected)
		return NULL;
	none = PB_NEW(Gantry__FirewallRule, gantry__firewall_rule__init);
	none->direction = protected ? FIREWALL_DIRECTION(IN) : FIREWALL_DIRECTION(INFRA);
	PB_APPEND(set, rules, none);
	return none;
}

/* ---- the commands -------------------------------------------------------------- */

int model__firewall_rule_create(struct model_apply *a, const Gantry__CmdFirewallRuleCreate *c)
{
	const Gantry__FirewallSet *old = firewall_find_ruleset(a->s, c->set);
	Gantry__FirewallSet *set;

	if (!c->rule)
		return model__refuse(a, STATUS(BAD_DATA), "rule set '%.200s': the rule is missing", c->set);
	_cleanup_free_ char *text = firewall_rule_to_string(c->rule), *done = str_printf("has the new rule '%s'", text);
	set = old ? pb_clone(old) : new_firewall_rule_set(c->set);
	PB_APPEND(set, rules, pb_clone(c->rule));
	if (old && old->n_who && firewall_ruleset_protects(old))
		keep_rule_set_purpose(set, true);
	return store_firewall_rule_set(a, set, done);
}

int model__firewall_rule_delete(struct model_apply *a, const Gantry__CmdFirewallRuleDelete *c)
{
	const Gantry__FirewallSet *old = firewall_find_ruleset(a->s, c->set);
	Gantry__FirewallSet *set;
	size_t at = 0;

	if (!old)
		return refuse_unknown_rule_set(a, c->set);
	while (at < old->n_rules && old->rules[at]->id != c->rule_id)
		at++;
	if (at == old->n_rules)
		return model__refuse(a, STATUS(NO_SUCH), "rule set '%s' has no rule %u; see 'clusterctl fw show %s'",
				     old->name, c->rule_id, old->name);
	_cleanup_free_ char *text = firewall_rule_to_string(old->rules[at]),
			    *done = str_printf("no longer has the rule '%s'", text);
	set = pb_clone(old);
	PB_REMOVE(set, rules, at);
	if (old->rules[at]->direction != FIREWALL_DIRECTION(IN) || *old->rules[at]->peer) /* not `in none` itself */
		keep_rule_set_purpose(set, firewall_ruleset_protects(old));
	return store_firewall_rule_set(a, set, done);
}

int model__firewall_assign(struct model_apply *a, const Gantry__CmdFirewallAssign *c)
{
	const Gantry__FirewallSet *old = firewall_find_ruleset(a->s, c->set);
	Gantry__FirewallSet *set;

	if (!old)
		return refuse_unknown_rule_set(a, c->set);
	if (!c->n_who)
		return model__refuse(a, STATUS(BAD_DATA), "rule set '%s': name a domain, @KEY=VALUE, @KEY or @all",
				     old->name);
	for (size_t i = 0; c->stop && i < c->n_who; i++)
		if (!pb_strings_contain(old->who, old->n_who, c->who[i]))
			return model__refuse(a, STATUS(NO_SUCH),
					     "rule set '%s' is not used for '%.200s'; 'clusterctl fw list' shows its "
					     "names and labels",
					     old->name, c->who[i]);
	_cleanup_free_ char *who = strings_join_with_commas(c->who, c->n_who),
			    *done = str_printf("is %sused for %.300s", c->stop ? "no longer " : "", who);
	set = pb_clone(old);
	add_firewall_selectors(set, c->who, c->n_who);
	for (size_t i = 0; c->stop && i < c->n_who; i++)
		remove_firewall_selector(set, c->who[i]);
	return store_firewall_rule_set(a, set, done);
}

int model__firewall_set(struct model_apply *a, const Gantry__CmdFirewallSet *c)
{
	_cleanup_free_ char *done = str_printf("has %zu rule%s", c->n_rules, c->n_rules == 1 ? "" : "s");
	Gantry__FirewallSet *set;

	if (c->create_only && firewall_find_ruleset(a->s, c->set))
		return model__refuse(a, STATUS(EXISTS), "rule set '%s' exists already: choose another name", c->set);
	set = new_firewall_rule_set(c->set);
	for (size_t i = 0; i < c->n_rules && i <= LIMIT_FIREWALL_SET_RULES; i++)
		PB_APPEND(set, rules, pb_clone(c->rules[i]));
	add_firewall_selectors(set, c->who, c->n_who);
	return store_firewall_rule_set(a, set, done);
}

int model__firewall_delete(struct model_apply *a, const Gantry__CmdFirewallDelete *c)
{
	const Gantry__FirewallSet *set = firewall_find_ruleset(a->s, c->set);
	size_t at = firewall_rule_set_position(a->s, c->set);

	if (!set)
		return refuse_unknown_rule_set(a, c->set);
	if (set->n_who && !c->force)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "rule set '%s' is in use, and a domain without a set accepts all connections: "
				     "unassign it first ('clusterctl fw unuse'), or add --force",
				     set->name);
	model__log_event(a, INFO, "firewall", set->name, "firewall-deleted", "rule set %s was deleted", set->name);
	PB_REMOVE(a->s, firewall_sets, at);
	return 0;
}

/* ---- renamed and deleted domains ----------------------------------------------- */

bool model__rule_set_names_domain(const Gantry__FirewallSet *set, const char *name)
{
	for (size_t i = 0; i < set->n_rules; i++)
		if (model_str_equal(set->rules[i]->peer, name))
			return true;
	return pb_strings_contain(set->who, set->n_who, name);
}

int model__firewall_check_vm_rename(struct model_apply *a, const Gantry__Domain *d, const char *name)
{
	if (firewall_is_domain_name(name) || !firewall_is_domain_name(d->spec->name))
		return 0;
	for (size_t i = 0; i < a->s->n_firewall_sets; i++)
		if (model__rule_set_names_domain(a->s->firewall_sets[i], d->spec->name))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "domain '%s' is named in the firewall, where '%s' means something else: "
					     "choose another name",
					     d->spec->name, name);
	return 0;
}

void model__firewall_rename_domain(struct model_apply *a, const char *old, const char *name)
{
	if (!firewall_is_domain_name(old) || !firewall_is_domain_name(name))
		return;
	for (size_t i = 0; i < a->s->n_firewall_sets; i++) {
		Gantry__FirewallSet *set = a->s->firewall_sets[i];

		for (size_t k = 0; k < set->n_rules; k++)
			if (model_str_equal(set->rules[k]->peer, old))
				pb_set_string(&set->rules[k]->peer, name);
		for (size_t k = 0; k < set->n_who; k++)
			if (model_str_equal(set->who[k], old))
				pb_set_string(&set->who[k], name);
	}
}

/* Deleting a domain must not open anything: the last `out` rule of a set becomes `out none`. */
static void drop_domain_firewall_rules(struct model_apply *a, Gantry__FirewallSet *set, const char *name)
{
	const bool was_closed = rule_set_restricts_egress(set), protected = firewall_ruleset_protects(set);
	Gantry__FirewallRule *added;

	for (size_t i = set->n_rules; i-- > 0;)
		if (model_str_equal(set->rules[i]->peer, name))
			PB_REMOVE(set, rules, i);
	if (was_closed && !rule_set_restricts_egress(set)) {
		Gantry__FirewallRule *none = PB_NEW(Gantry__FirewallRule, gantry__firewall_rule__init);

		none->id = ++a->s->last_firewall_rule_id;
		none->direction = OUT;
		PB_APPEND(set, rules, none);
	}
	added = keep_rule_set_purpose(set, protected);
	if (added)
		added->id = ++a->s->last_firewall_rule_id;
}

void model__firewall_remove_domain(struct model_apply *a, const char *name)
{
	for (size_t i = 0; firewall_is_domain_name(name) && i < a->s->n_firewall_sets; i++) {
		Gantry__FirewallSet *set = a->s->firewall_sets[i];

		if (!model__rule_set_names_domain(set, name))
			continue;
		remove_firewall_selector(set, name);
		drop_domain_firewall_rules(a, set, name);
		model__log_event(a, WARNING, "firewall", set->name, "firewall-changed",
				 "rule set %s no longer names %s, which was deleted", set->name, name);
	}
}
