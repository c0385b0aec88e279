#include "clusterd/core/model/hosts/cpu_conditions.h"

#include <stdio.h>

#include "clusterd/core/model/hosts/cpu_baseline.h"
#include "clusterd/core/model/model_internal.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/guest/guest_cpu.h"
#include "lib/cluster/settings.h"

#define MESSAGE_BYTES 400

/* Returns whether other hosts of the guest's accelerator are known, and none of them can provide its CPU. A host that
 * is down counts: that is another fault. *last_match: the position of a host that is asked first, and is updated. */
static bool is_cpu_unmatched(const struct model *m, const Gantry__Domain *d, size_t *last_match, char *message)
{
	size_t n = m->state->n_hosts, first = n;
	char why[256];

	if (!d->run || !d->run->cpu || !*d->host || d->spec->nomigrate)
		return false;
	for (size_t k = 0; k < n; k++) {
		size_t i = (*last_match + k) % n;
		const Gantry__HostFacts *facts = cpu_baseline_host_facts(m->state->hosts[i], d->run->accel);

		if (!facts || model_str_equal(m->state->hosts[i]->name, d->host))
			continue;
		if (!guest_cpu_blocker(d->run->cpu, facts, why, sizeof(why))) {
			*last_match = i;
			return false;
		}
		first = i < first ? i : first;
	}
	if (first == n)
		return false;
	snprintf(message, MESSAGE_BYTES, "it cannot leave %s, because no other host can provide its CPU (%s: %s)",
		 d->host, m->state->hosts[first]->name,
		 guest_cpu_blocker(d->run->cpu, m->state->hosts[first]->facts, why, sizeof(why)));
	return true;
}

static void update_domain(struct model_apply *a, Gantry__Domain *d, size_t *last_match)
{
	const Gantry__Condition *was = condition_find(d->conditions, d->n_conditions, CONDITION(DOMAIN_CPU_UNMATCHED));
	char message[MESSAGE_BYTES] = "";

	if (!is_cpu_unmatched(a->m, d, last_match, message) && !was)
		return;
	model__condition_set(a, d->spec->name, &d->conditions, &d->n_conditions, CONDITION(DOMAIN_CPU_UNMATCHED),
			     message);
	model__index_domain_changed(a->m, d);
}

void model__update_domain_cpu_condition(struct model_apply *a, Gantry__Domain *d)
{
	update_domain(a, d, &(size_t){0});
}

static void update_host(struct model_apply *a, Gantry__Host *h)
{
	const Gantry__Setting *s = settings_find_in_model(a->s, GANTRY__SETTING_KEY__SETTING_CPU_BASELINE);
	const Gantry__HostFacts *facts = cpu_baseline_host_facts(h, h->accel);
	char message[MESSAGE_BYTES] = "", why[256];

	model__condition_set(
		a, h->name, &h->conditions, &h->n_conditions, CONDITION(HOST_CPU_BELOW_V2),
		facts && cpu_features_level(cpu_features_unpack(facts->cpu->features)) < 2
			? "its CPU is below x86-64-v2, and so is the baseline: RHEL 9 and Windows 11 do not start"
			: "");
	if (s && cpu_baseline_pin_blocker(s->text, h, why, sizeof(why)))
		snprintf(message, sizeof(message), "it cannot provide the pinned CPU baseline: %s", why);
	model__condition_set(a, h->name, &h->conditions, &h->n_conditions, CONDITION(HOST_CPU_BELOW_BASELINE), message);
}

void model__update_cpu_conditions(struct model_apply *a, Gantry__Host *changed)
{
	size_t last_match = 0;

	for (size_t i = 0; i < a->s->n_hosts; i++)
		if (!changed || a->s->hosts[i] == changed)
			update_host(a, a->s->hosts[i]);
	for (size_t i = 0; i < a->s->n_domains; i++)
		update_domain(a, a->s->domains[i], &last_match);
}
