/* Placement rules: their members, what they forbid, and how much they are broken. */
#include "clusterd/core/sched/sched_internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/derived.h"

/* ---- the kinds */

/* Returns whether `other` is a host that counts and is in the zone of h. */
static bool is_host_in_zone(const struct sched *s, const struct sched__rule *r, int h, int other)
{
	return other >= 0 && !sched_hosts_contains(&s->lost, other) && r->on[other].first == r->on[h].first;
}

/* Counts the members in the host's zone, without the domain itself. */
static struct sched__count count_rule_domains_in_zone(const struct sched *s, const struct sched__rule *r, uint32_t d,
						      int h)
{
	struct sched__count n = r->on[r->on[h].first].zone;

	for (uint32_t i = 0; i < s->assumed.n; i++) {
		const struct sched__place *lost = &r->on[s->assumed.hosts[i]];

		n.held -= lost->first == r->on[h].first ? lost->here.held : 0;
		n.bound -= lost->first == r->on[h].first ? lost->here.bound : 0;
	}
	n.held -= (uint32_t)is_host_in_zone(s, r, h, s->at[d]) + is_host_in_zone(s, r, h, s->to[d]);
	n.bound -= is_host_in_zone(s, r, h, sched__target_host(s, d));
	return n;
}

static bool anti_affinity_rule_forbids_host(const struct sched *s, const struct sched__rule *r, uint32_t d, int h)
{
	return count_rule_domains_in_zone(s, r, d, h).held > 0;
}

static uint32_t anti_affinity_cost(const struct sched *s, const struct sched__rule *r, uint32_t d, int h)
{
	return count_rule_domains_in_zone(s, r, d, h).bound;
}

static bool host_stays_in_service(const struct sched *s, int h)
{
	return h >= 0 && !sched_hosts_contains(&s->lost, h) && !sched_hosts_contains(&s->leaving, h);
}

/* The domain must follow the others, except to a host that is being drained; those on its host may move with it. For
 * this kind each host is a zone. */
static bool affinity_rule_forbids_host(const struct sched *s, const struct sched__rule *r, uint32_t d, int h)
{
	uint32_t elsewhere = r->n_staying - host_stays_in_service(s, s->at[d]) - host_stays_in_service(s, s->to[d]);

	for (uint32_t i = 0; i < s->assumed.n; i++)
		elsewhere -= r->on[s->assumed.hosts[i]].here.held;
	if (s->along && host_stays_in_service(s, s->at[d]))
		elsewhere -= count_rule_domains_in_zone(s, r, d, s->at[d]).held;
	return elsewhere > 0 && count_rule_domains_in_zone(s, r, d, h).held == 0;
}

static uint32_t affinity_cost(const struct sched *s, const struct sched__rule *r, uint32_t d, int h)
{
	int bound = sched__target_host(s, d);
	uint32_t others = r->n_bound - (bound >= 0 && !sched_hosts_contains(&s->lost, bound));

	for (uint32_t i = 0; i < s->assumed.n; i++)
		others -= r->on[s->assumed.hosts[i]].here.bound;
	return others - count_rule_domains_in_zone(s, r, d, h).bound;
}

static uint32_t host_rule_cost(const struct sched *s, const struct sched__rule *r, uint32_t d, int h)
{
	(void)s, (void)d;
	return sched_hosts_contains(&r->is->hosts, h) != (r->is->kind == SCHED_HOSTS);
}

static bool host_rule_forbids(const struct sched *s, const struct sched__rule *r, uint32_t d, int h)
{
	return host_rule_cost(s, r, d, h) > 0;
}

static const struct sched__kind kinds[] = {
	[SCHED_ANTI_AFFINITY] = {"apart", anti_affinity_rule_forbids_host, anti_affinity_cost},
	[SCHED_AFFINITY] = {"together", affinity_rule_forbids_host, affinity_cost},
	[SCHED_HOSTS] = {"hosts", host_rule_forbids, host_rule_cost},
	[SCHED_NOT_HOSTS] = {"not-hosts", host_rule_forbids, host_rule_cost},
};

/* ---- questions */

const struct sched__rule *sched__find_forbidding_rule(const struct sched *s, uint32_t d, int h)
{
	if (s->c->domains[d].disks_only)
		return NULL;
	for (uint32_t i = s->rules_first[d]; i < s->rules_first[d + 1]; i++) {
		const struct sched__rule *r = &s->rules[s->rules_of[i]];

		if (!r->is->soft && r->kind->forbids(s, r, d, h))
			return r;
	}
	return NULL;
}

bool sched__host_rule_excludes_host(const struct sched *s, uint32_t d, int h)
{
	for (uint32_t i = s->rules_first[d]; i < s->rules_first[d + 1]; i++) {
		const struct sched__rule *r = &s->rules[s->rules_of[i]];

		if (!r->is->soft && r->kind->forbids == host_rule_forbids && host_rule_forbids(s, r, d, h))
			return true;
	}
	return false;
}

bool sched_rule_forbids_host(const struct sched *s, size_t domain, int host, char *why, size_t size)
{
	const struct sched__rule *r = sched__find_forbidding_rule(s, (uint32_t)domain, host);

	if (r)
		sched__describe_rule_objection(s, r, (uint32_t)domain, host, why, size);
	return r;
}

uint32_t sched__rule_cost(const struct sched *s, uint32_t d, int h, bool soft)
{
	uint32_t cost = 0;

	for (uint32_t i = s->rules_first[d]; i < s->rules_first[d + 1]; i++) {
		const struct sched__rule *r = &s->rules[s->rules_of[i]];

		if (r->is->soft == soft)
			cost += r->kind->cost(s, r, d, h);
	}
	return cost;
}

const struct sched__rule *sched__find_violated_rule(const struct sched *s, uint32_t d, int h)
{
	const struct sched__rule *request = NULL;

	for (uint32_t i = s->rules_first[d]; i < s->rules_first[d + 1]; i++) {
		const struct sched__rule *r = &s->rules[s->rules_of[i]];

		if (!r->kind->cost(s, r, d, h))
			continue;
		if (!r->is->soft)
			return r;
		request = request ? request : r;
	}
	return request;
}

/* Returns whether a member on `other` is why the rule is against host h. */
static bool causes_rule_violation(const struct sched *s, const struct sched__rule *r, int h, int other)
{
	if (r->is->kind == SCHED_ANTI_AFFINITY)
		return is_host_in_zone(s, r, h, other);
	return other >= 0 && other != h && !sched_hosts_contains(&s->lost, other);
}

void sched__describe_rule_objection(const struct sched *s, const struct sched__rule *r, uint32_t d, int h, char *why,
				    size_t size)
{
	if (r->is->kind == SCHED_HOSTS || r->is->kind == SCHED_NOT_HOSTS) {
		snprintf(why, size, "rule '%s' excludes this host", r->is->name);
		return;
	}
	for (size_t i = 0; i < r->n; i++) {
		uint32_t m = r->members[i];
		int on = causes_rule_violation(s, r, h, s->at[m]) ? s->at[m] : s->to[m];

		if (m == d || !causes_rule_violation(s, r, h, on))
			continue;
		snprintf(why, size, "rule '%s' (%s): '%s' is on %s", r->is->name, r->kind->name, s->c->domains[m].name,
			 s->c->hosts[on].name);
		return;
	}
	snprintf(why, size, "rule '%s' (%s)", r->is->name, r->kind->name);
}

/* Returns how many domains must move so that the rule holds. */
static uint32_t count_moves_to_satisfy_rule(const struct sched *s, const struct sched__rule *r)
{
	uint32_t moves = 0, most = 0;

	for (int h = 0; h < (int)s->c->n_hosts; h++) {
		const struct sched__place *on = &r->on[h];

		most = on->here.bound > most ? on->here.bound : most;
		if (host_rule_cost(s, r, 0, h))
			moves += on->here.bound;
		if (r->is->kind == SCHED_ANTI_AFFINITY && on->zone.bound > 1)
			moves += on->zone.bound - 1;
	}
	return r->is->kind == SCHED_AFFINITY ? r->n_bound - most : moves;
}

/* Describes the first breach: "web1 is on hostA; rule 'web' (apart): 'web2' is on hostA". */
static void describe_rule_violation(const struct sched *s, const struct sched__rule *r, char *why, size_t size)
{
	*why = '\0';
	for (size_t i = 0; i < r->n; i++) {
		uint32_t d = r->members[i];
		int h = sched__target_host(s, d), length;

		if (h < 0 || !r->kind->cost(s, r, d, h))
			continue;
		length = snprintf(why, size, "%s is on %s; ", s->c->domains[d].name, s->c->hosts[h].name);
		if (length > 0 && (size_t)length < size)
			sched__describe_rule_objection(s, r, d, h, why + length, size - (size_t)length);
		return;
	}
}

size_t sched_rule_violations(const struct sched *s, struct sched_breach *ret, size_t max)
{
	size_t n = 0;

	for (size_t i = 0; i < s->c->n_rules; i++) {
		uint32_t moves = count_moves_to_satisfy_rule(s, &s->rules[i]);

		if (!moves)
			continue;
		if (ret && n < max) {
			ret[n].rule = (uint32_t)i;
			ret[n].moves = moves;
			describe_rule_violation(s, &s->rules[i], ret[n].why, sizeof(ret[n].why));
		}
		n++;
	}
	return n;
}

/* ---- members */

bool sched_rule_selects_domain(const struct sched_domain *domain, const char *const *who, size_t n)
{
	return derived_selectors_match_domain(who, n, domain->name, domain->labels, domain->n_labels);
}

/* Returns the value of a host's label, or NULL. */
static const char *host_label_value(const struct sched_host *host, const char *key)
{
	size_t length = strlen(key);

	for (size_t i = 0; i < host->n_labels; i++)
		if (!strncmp(host->labels[i], key, length) && host->labels[i][length] == '=')
			return host->labels[i] + length + 1;
	return NULL;
}

struct labelled {
	const char *value; /* NULL: the host lacks the label */
	int host;
};

static int compare_label_values(const struct labelled *a, const struct labelled *b)
{
	return a->value && b->value ? strcmp(a->value, b->value) : !b->value - !a->value;
}

static int compare_hosts_by_label(const void *x, const void *y)
{
	const struct labelled *a = x, *b = y;

	return compare_label_values(a, b) ?: a->host - b->host;
}

static int find_rule_zones(const struct sched *s, struct sched__rule *r)
{
	int n = (int)s->c->n_hosts;
	struct labelled *hosts;

	r->on = calloc(s->c->n_hosts + 1, sizeof(*r->on));
	if (!r->on)
		return -1;
	for (int h = 0; h < n; h++)
		r->on[h].first = h;
	if (!r->is->across || r->is->kind != SCHED_ANTI_AFFINITY)
		return 0;
	hosts = calloc(s->c->n_hosts + 1, sizeof(*hosts));
	if (!hosts)
		return -1;
	for (int h = 0; h < n; h++)
		hosts[h] = (struct labelled){host_label_value(&s->c->hosts[h], r->is->across), h};
	qsort(hosts, s->c->n_hosts, sizeof(*hosts), compare_hosts_by_label);
	for (int i = 1; i < n; i++)
		if (compare_label_values(&hosts[i - 1], &hosts[i]) == 0)
			r->on[hosts[i].host].first = r->on[hosts[i - 1].host].first;
	free(hosts);
	return 0;
}

/* Joins two rings of domains that must be together. */
static void merge_affinity_groups(struct sched *s, uint32_t a, uint32_t b)
{
	uint32_t next = s->mate[a];

	for (uint32_t m = next; m != a; m = s->mate[m])
		if (m == b)
			return;
	s->mate[a] = s->mate[b];
	s->mate[b] = next;
}

static int find_rule_domains(struct sched *s, struct sched__rule *r)
{
	for (uint32_t d = 0; d < s->c->n_domains; d++)
		if (sched_rule_selects_domain(&s->c->domains[d], r->is->who, r->is->n_who))
			s->scratch[r->n++] = d;
	r->members = malloc((r->n + 1) * sizeof(*r->members));
	if (!r->members)
		return -1;
	memcpy(r->members, s->scratch, r->n * sizeof(*r->members));
	for (size_t i = 0; i < r->n; i++)
		s->rules_first[r->members[i] + 1]++;
	for (size_t i = 1; i < r->n && r->is->kind == SCHED_AFFINITY && !r->is->soft; i++)
		merge_affinity_groups(s, r->members[i - 1], r->members[i]);
	return 0;
}

int sched__compile_rules(struct sched *s)
{
	for (uint32_t d = 0; d < s->c->n_domains; d++)
		s->mate[d] = d;
	for (size_t i = 0; i < s->c->n_rules; i++) {
		s->rules[i].is = &s->c->rules[i];
		s->rules[i].kind = &kinds[s->c->rules[i].kind];
		if (find_rule_zones(s, &s->rules[i]) || find_rule_domains(s, &s->rules[i]))
			return -1;
	}
	for (size_t d = 0; d < s->c->n_domains; d++)
		s->rules_first[d + 1] += s->rules_first[d];
	s->rules_of = calloc(s->rules_first[s->c->n_domains] + 1, sizeof(*s->rules_of));
	if (!s->rules_of)
		return -1;
	memset(s->scratch, 0, s->c->n_domains * sizeof(*s->scratch));
	for (size_t i = 0; i < s->c->n_rules; i++)
		for (size_t m = 0; m < s->rules[i].n; m++) {
			uint32_t d = s->rules[i].members[m];

			s->rules_of[s->rules_first[d] + s->scratch[d]++] = (uint32_t)i;
		}
	return 0;
}
