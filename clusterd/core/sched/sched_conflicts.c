/* Finds rules that no placement can satisfy together, on an empty cluster with all hosts. */
#include "clusterd/core/sched/sched_internal.h"

#include <stdio.h>
#include <string.h>

struct conflict_list {
	struct sched_conflict *ret;
	size_t max, n;
};

static void add_rule_conflict(const struct sched *s, struct conflict_list *f, const struct sched__rule *a,
			      const struct sched__rule *b, const char *what)
{
	uint32_t rule = (uint32_t)(a - s->rules), other = (uint32_t)(b - s->rules);

	for (size_t i = 0; i < f->n && i < f->max; i++)
		if ((f->ret[i].rule == rule && f->ret[i].other == other) ||
		    (f->ret[i].rule == other && f->ret[i].other == rule))
			return;
	if (f->n < f->max) {
		f->ret[f->n].rule = rule;
		f->ret[f->n].other = other;
		snprintf(f->ret[f->n].why, sizeof(f->ret[f->n].why), "%s", what);
	}
	f->n++;
}

static bool is_host_set_empty(struct sched_hosts set)
{
	return sched_hosts_count(&set) == 0;
}

static struct sched_hosts set_of_all_hosts(const struct sched *s)
{
	struct sched_hosts all = {0};

	memset(all.bits, 0xff, s->c->n_hosts / 64 * sizeof(*all.bits));
	if (s->c->n_hosts % 64)
		all.bits[s->c->n_hosts / 64] = (UINT64_C(1) << s->c->n_hosts % 64) - 1;
	return all;
}

/* Returns the hosts that one hard rule leaves to its members. */
static struct sched_hosts rule_allowed_hosts(const struct sched *s, const struct sched__rule *r)
{
	struct sched_hosts all = set_of_all_hosts(s), unnamed = sched_hosts_difference(all, &r->is->hosts);

	if (r->is->soft || r->is->kind == SCHED_ANTI_AFFINITY || r->is->kind == SCHED_AFFINITY)
		return all;
	return r->is->kind == SCHED_HOSTS ? sched_hosts_difference(all, &unnamed) : unnamed;
}

/* Returns those of the hosts that the rule excludes. */
static struct sched_hosts hosts_excluded_by_rule(const struct sched *s, const struct sched__rule *r,
						 struct sched_hosts hosts)
{
	struct sched_hosts left = rule_allowed_hosts(s, r);

	return sched_hosts_difference(hosts, &left);
}

/* Returns the others. */
static struct sched_hosts hosts_not_excluded_by_rule(const struct sched *s, const struct sched__rule *r,
						     struct sched_hosts hosts)
{
	struct sched_hosts out = hosts_excluded_by_rule(s, r, hosts);

	return sched_hosts_difference(hosts, &out);
}

/* Returns the next rule that limits the hosts of a domain or its mates, or NULL. *m, *i: the position; starts with the
 * domain and 0. */
static const struct sched__rule *next_host_restricting_rule(const struct sched *s, uint32_t d, uint32_t *m, uint32_t *i)
{
	while (true) {
		while (s->rules_first[*m] + *i < s->rules_first[*m + 1]) {
			const struct sched__rule *r = &s->rules[s->rules_of[s->rules_first[*m] + (*i)++]];

			if (!is_host_set_empty(hosts_excluded_by_rule(s, r, set_of_all_hosts(s))))
				return r;
		}
		*m = s->mate[*m];
		*i = 0;
		if (*m == d)
			return NULL;
	}
}

/* Returns the hosts that all hard rules leave to a domain and its mates. ret_last: the rule that excluded the last
 * host, or the last rule that excluded any; NULL: none. */
static struct sched_hosts domain_allowed_hosts(const struct sched *s, uint32_t d, const struct sched__rule **ret_last)
{
	const struct sched__rule *r;
	struct sched_hosts left = set_of_all_hosts(s);
	uint32_t m = d, i = 0;

	*ret_last = NULL;
	while (!is_host_set_empty(left) && (r = next_host_restricting_rule(s, d, &m, &i))) {
		if (!is_host_set_empty(hosts_excluded_by_rule(s, r, left)))
			*ret_last = r;
		left = hosts_not_excluded_by_rule(s, r, left);
	}
	return left;
}

/* If no host is left, the conflict is between the rule that excluded the last one and a rule without common hosts, or
 * else the first rule that excluded any. */
static void check_host_rule_conflicts(const struct sched *s, uint32_t d, struct conflict_list *f)
{
	const struct sched__rule *last, *r, *other = NULL;
	uint32_t m = d, i = 0;
	char why[SCHED_TEXT_MAX];

	if (!is_host_set_empty(domain_allowed_hosts(s, d, &last)) || !last)
		return;
	while ((r = next_host_restricting_rule(s, d, &m, &i)) && r != last)
		if (!other || is_host_set_empty(hosts_not_excluded_by_rule(s, r, rule_allowed_hosts(s, last))))
			other = r;
	other = other ? other : last;
	snprintf(why, sizeof(why), "rules '%s' and '%s' leave no host to %s%s", other->is->name, last->is->name,
		 s->c->domains[d].name, s->mate[d] == d ? "" : " and those it must be with");
	add_rule_conflict(s, f, other, last, why);
}

/* ---- apart: finds a zone for each member, if possible (a matching, by augmenting paths) */

struct match {
	const struct sched *s;
	const struct sched__rule *r;
	struct sched_hosts tried;	    /* zones, each identified by its lowest host */
	uint32_t taken_by[SCHED_HOSTS_MAX]; /* the member + 1 */
};

/* The recursion is at most as deep as there are zones. */
static bool match_domain_to_zone(struct match *m, uint32_t member)
{
	const struct sched__rule *last;
	const struct sched_hosts hosts = domain_allowed_hosts(m->s, m->r->members[member], &last);

	/* A free zone first: otherwise each member would displace all of those before it. */
	SCHED_FOR_HOSTS (m->s, h, &hosts) {
		if (m->taken_by[m->r->on[h].first])
			continue;
		m->taken_by[m->r->on[h].first] = member + 1;
		return true;
	}
	SCHED_FOR_HOSTS (m->s, h, &hosts) {
		int zone = m->r->on[h].first;

		if (sched_hosts_contains(&m->tried, zone))
			continue;
		sched_hosts_add_or_remove(&m->tried, zone, true);
		if (match_domain_to_zone(m, m->taken_by[zone] - 1)) {
			m->taken_by[zone] = member + 1;
			return true;
		}
	}
	return false;
}

static void check_zone_conflicts(const struct sched *s, const struct sched__rule *r, struct conflict_list *f)
{
	struct match match = {.s = s, .r = r};
	char why[SCHED_TEXT_MAX];

	for (uint32_t i = 0; i < r->n; i++) {
		const struct sched__rule *last = NULL;

		match.tried = (struct sched_hosts){0};
		if (match_domain_to_zone(&match, i))
			continue;
		domain_allowed_hosts(s, r->members[i], &last);
		snprintf(why, sizeof(why),
			 "rule '%s' (apart) has %zu domains, and %s%s%s no %s of its own is left for %s", r->is->name,
			 r->n, last ? "with rule '" : "there are too few hosts:", last ? last->is->name : "",
			 last ? "'" : "", r->is->across ? r->is->across : "host", s->c->domains[r->members[i]].name);
		add_rule_conflict(s, f, r, last ? last : r, why);
		return;
	}
}

/* Finds two domains that must be both apart and together. */
static void check_affinity_conflicts(const struct sched *s, const struct sched__rule *r, struct conflict_list *f)
{
	char why[SCHED_TEXT_MAX];

	for (size_t i = 0; i < r->n; i++)
		for (uint32_t m = s->mate[r->members[i]]; m != r->members[i]; m = s->mate[m])
			for (uint32_t k = s->rules_first[m]; k < s->rules_first[m + 1]; k++) {
				const struct sched__rule *other = &s->rules[s->rules_of[k]];
				bool also = false;

				for (uint32_t l = s->rules_first[m]; l < s->rules_first[m + 1]; l++)
					also |= &s->rules[s->rules_of[l]] == r;
				if (!also || other->is->soft || other->is->kind != SCHED_AFFINITY)
					continue;
				snprintf(why, sizeof(why),
					 "%s and %s must be apart by rule '%s', together by rule '%s'",
					 s->c->domains[r->members[i]].name, s->c->domains[m].name, r->is->name,
					 other->is->name);
				add_rule_conflict(s, f, r, other, why);
				return;
			}
}

size_t sched_find_rule_conflicts(const struct sched *s, struct sched_conflict *ret, size_t max)
{
	struct conflict_list found = {.ret = ret, .max = ret ? max : 0};

	for (uint32_t d = 0; d < s->c->n_domains; d++)
		check_host_rule_conflicts(s, d, &found);
	for (size_t i = 0; i < s->c->n_rules; i++) {
		if (s->rules[i].is->soft || s->rules[i].is->kind != SCHED_ANTI_AFFINITY)
			continue;
		check_affinity_conflicts(s, &s->rules[i], &found);
		check_zone_conflicts(s, &s->rules[i], &found);
	}
	return found.n;
}
