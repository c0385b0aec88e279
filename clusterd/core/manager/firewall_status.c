#include "clusterd/core/manager/firewall_status.h"

#include <errno.h>
#include <stdlib.h>

#include "lib/cluster/firewall.h"
#include "clusterd/core/model/model_internal.h"

static int compare_name_strings(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

/* covered: by the position of a domain; is set for those that the set protects. */
static void add_domains_using_rule_set(const Gantry__ClusterModel *s, const Gantry__FirewallSet *set, bool *covered,
				       Gantry__FirewallSetStatus *status, size_t shown)
{
	char **names = mem_alloc((s->n_domains + 1) * sizeof(*names));

	for (size_t i = 0; set->n_who && i < s->n_domains; i++) {
		if (s->domains[i]->is_template || !firewall_ruleset_covers_domain(set, s->domains[i]))
			continue;
		covered[i] = covered[i] || firewall_ruleset_protects(set);
		names[status->domain_count++] = s->domains[i]->spec->name;
	}
	qsort(names, status->domain_count, sizeof(*names), compare_name_strings);
	pb_set_string_array(&status->domains, &status->n_domains, names,
			    status->domain_count < shown ? status->domain_count : shown);
	free(names);
}

static Gantry__FirewallSetStatus *firewall_rule_set_status_new(const Gantry__FirewallSet *set)
{
	Gantry__FirewallSetStatus *status = PB_NEW(Gantry__FirewallSetStatus, gantry__firewall_set_status__init);

	pb_set_string(&status->name, set->name);
	pb_set_string_array(&status->who, &status->n_who, set->who, set->n_who);
	for (size_t i = 0; i < set->n_rules; i++) {
		Gantry__FirewallRuleStatus *rule =
			PB_NEW(Gantry__FirewallRuleStatus, gantry__firewall_rule_status__init);

		rule->id = set->rules[i]->id;
		rule->text = firewall_rule_to_string(set->rules[i]);
		pb_set_string(&rule->comment, set->rules[i]->comment);
		PB_APPEND(status, rules, rule);
	}
	return status;
}

int firewall_status_new(const struct model *m, const char *only, Gantry__CtlFirewallSets **ret, struct err *err)
{
	const Gantry__ClusterModel *s = m->state;
	Gantry__CtlFirewallSets *all;
	bool *covered;

	if (*only && !firewall_find_ruleset(s, only))
		return err_set_status(err, ENOENT, STATUS(NO_SUCH), "no rule set '%.200s'; see 'clusterctl fw list'",
				      only);
	all = PB_NEW(Gantry__CtlFirewallSets, gantry__ctl_firewall_sets__init);
	covered = mem_alloc(s->n_domains + 1);
	for (size_t i = 0; i < s->n_firewall_sets; i++) {
		Gantry__FirewallSetStatus *status = firewall_rule_set_status_new(s->firewall_sets[i]);

		add_domains_using_rule_set(s, s->firewall_sets[i], covered, status,
					   LIMIT_FIREWALL_SHOWN_DOMAINS / (*only ? 1 : s->n_firewall_sets));
		if (!*only || model_str_equal(status->name, only))
			PB_APPEND(all, sets, status);
		else
			gantry__firewall_set_status__free_unpacked(status, NULL);
	}
	for (size_t i = 0; i < s->n_domains; i++)
		all->unprotected += !covered[i] && !s->domains[i]->is_template && s->domains[i]->spec->n_nics;
	free(covered);
	*ret = all;
	return 0;
}

static void add_firewall_rule_counters(Gantry__FirewallSetStatus *status, const Gantry__FirewallCounter *counter)
{
	for (size_t i = 0; i < status->n_rules; i++)
		if (status->rules[i]->id == counter->rule_id)
			status->rules[i]->connections += counter->connections;
}

void firewall_status_add_counters(Gantry__CtlFirewallSets *status, const struct model *m,
				  const Gantry__FirewallSeen *seen)
{
	const Gantry__Domain *d = model_domain_by_uuid(m, seen->uuid);

	for (size_t i = 0; d && i < status->n_sets; i++) {
		const Gantry__FirewallSet set = {.who = status->sets[i]->who, .n_who = status->sets[i]->n_who};

		if (!firewall_ruleset_covers_domain(&set, d))
			continue;
		status->sets[i]->refused_in += seen->refused_in;
		status->sets[i]->refused_out += seen->refused_out;
		for (size_t k = 0; k < seen->n_counters; k++)
			add_firewall_rule_counters(status->sets[i], seen->counters[k]);
	}
}
