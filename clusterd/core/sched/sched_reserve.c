/* Checks whether the HA domains can restart after a loss of hosts. For each set of lost hosts it packs their domains
 * onto the others, the largest ones first, each on the first possible host (first fit decreasing). If a domain finds
 * none, it is moved to the front and the packing starts again, up to REPACKS times. This finds nearly all possible
 * packings; if it does not, the answer is on the safe side. Losses that are certain to be harmless are skipped
 * (sched_reserve_bound.c). */
#include "clusterd/core/sched/sched_internal.h"

#include <string.h>

#define REPACKS 8

static bool is_host_lost(const struct sched_loss *lost, int h)
{
	for (uint32_t i = 0; i < lost->n; i++)
		if (lost->hosts[i] == h)
			return true;
	return false;
}

/* Returns whether an HA domain must restart if these hosts are lost. A migrating domain continues on the remaining
 * host, whether it has arrived or not, unless it could not start on its source again. */
static bool domain_needs_failover(const struct sched *s, uint32_t d, const struct sched_loss *lost)
{
	if (!s->c->domains[d].ha)
		return false;
	if (s->at[d] < 0)
		return s->waits[d] || is_host_lost(lost, s->to[d]);
	if (s->to[d] < 0)
		return is_host_lost(lost, s->at[d]);
	if (is_host_lost(lost, s->at[d]))
		return !sched_hosts_contains(&s->open, s->to[d]) || is_host_lost(lost, s->to[d]);
	return is_host_lost(lost, s->to[d]) &&
	       (!sched_hosts_contains(&s->open, s->at[d]) || sched__find_forbidding_rule(s, d, s->at[d]));
}

/* Returns the list in s->near for the host that a domain has, or SCHED_NOWHERE. */
static int host_bucket_of_domain(const struct sched *s, uint32_t d)
{
	return s->at[d] < 0 && s->waits[d] ? (int)s->c->n_hosts : s->at[d];
}

/* Lists the domains of each host (a counting sort), so that a loss costs only as much as it has domains. */
static void group_domains_by_host(struct sched *s)
{
	const uint32_t *by_size = sched__domains_by_size(s);
	uint32_t *next = s->near_first + 1; /* when the lists are filled, each has become the beginning of the next */

	memset(s->near_first, 0, (s->c->n_hosts + 3) * sizeof(*s->near_first));
	for (uint32_t d = 0; d < s->c->n_domains; d++) {
		next[host_bucket_of_domain(s, d) + 1] += host_bucket_of_domain(s, d) >= 0;
		next[s->to[d] + 1] += s->to[d] >= 0;
	}
	for (size_t h = 0; h < s->c->n_hosts; h++)
		next[h + 1] += next[h];
	for (uint32_t i = 0; i < s->c->n_domains; i++) {
		if (host_bucket_of_domain(s, by_size[i]) >= 0)
			s->near[next[host_bucket_of_domain(s, by_size[i])]++] = i;
		if (s->to[by_size[i]] >= 0)
			s->near[next[s->to[by_size[i]]]++] = i;
	}
}

/* Lists and marks the domains that must restart, the largest first, by merging the lists of the lost hosts and that of
 * the waiting domains. Returns their number. */
static size_t list_failover_domains(struct sched *s, const struct sched_loss *lost, uint32_t *ret)
{
	struct {
		const uint32_t *at, *end;
	} lists[SCHED_RESERVE_MAX + 1];
	size_t n = 0;

	for (uint32_t i = 0; i <= lost->n; i++) {
		size_t h = i < lost->n ? (size_t)lost->hosts[i] : s->c->n_hosts;

		lists[i].at = s->near + s->near_first[h];
		lists[i].end = s->near + s->near_first[h + 1];
	}
	while (true) {
		const uint32_t **least = NULL;
		uint32_t d;

		for (uint32_t i = 0; i <= lost->n; i++)
			if (lists[i].at < lists[i].end && (!least || *lists[i].at < **least))
				least = &lists[i].at;
		if (!least)
			return n;
		d = s->by_size[*(*least)++];
		if (!s->due[d] && domain_needs_failover(s, d, lost)) {
			s->due[d] = true;
			ret[n++] = d;
		}
	}
}

/* Places a domain and its mates that must restart. Returns false if not all of them fit. */
static bool place_affinity_group_on_failover(struct sched *s, uint32_t d, int h)
{
	uint32_t m = d;

	do {
		if (s->due[m]) {
			if (!sched__can_run_on_host(s, m, h))
				break;
			sched__allocate_on_host(s, m, h);
			s->trial[m] = (int16_t)h;
			s->due[m] = false;
		}
		m = s->mate[m];
	} while (m != d);
	if (m == d && !s->due[d])
		return true;
	for (uint32_t back = d; back != m; back = s->mate[back])
		if (s->trial[back] == h) {
			sched__release_from_host(s, back, h);
			s->trial[back] = SCHED_NOWHERE;
			s->due[back] = true;
		}
	return false;
}

/* Tries one order. Returns how many domains could not be placed; *ret_first: the position of the first one. */
static size_t try_failover_placement_order(struct sched *s, const uint32_t *list, size_t n, size_t *ret_first)
{
	size_t without = 0;

	for (size_t i = 0; i < n; i++) {
		SCHED_FOR_HOSTS (s, h, &s->open)
			if (!s->due[list[i]] || place_affinity_group_on_failover(s, list[i], h))
				break;
		if (s->due[list[i]] && sched__is_pinned_to_host(s, list[i], SCHED_NOWHERE))
			s->due[list[i]] = false;
		if (s->due[list[i]] && !without++)
			*ret_first = i;
	}
	return without;
}

static void undo_failover_placements(struct sched *s, const uint32_t *list, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (s->trial[list[i]] >= 0)
			sched__release_from_host(s, list[i], s->trial[list[i]]);
		s->trial[list[i]] = SCHED_NOWHERE;
		s->due[list[i]] = true;
	}
}

/* Returns how many domains could not be placed. The others have their hosts in s->trial. */
static size_t pack_failover_domains(struct sched *s, uint32_t *list, size_t n)
{
	size_t first = 0, without = try_failover_placement_order(s, list, n, &first);

	for (int i = 0; i < REPACKS && without && first; i++) {
		uint32_t d = list[first];

		undo_failover_placements(s, list, n);
		memmove(list + 1, list, first * sizeof(*list));
		list[0] = d;
		without = try_failover_placement_order(s, list, n, &first);
	}
	return without;
}

void sched_pack_domains(struct sched *s, const uint32_t *domains, size_t n, int *ret_hosts)
{
	const uint32_t *by_size = sched__domains_by_size(s);
	uint32_t *list = s->scratch;

	for (size_t i = 0; i < n; i++)
		s->due[domains[i]] = true;
	for (size_t i = 0, k = 0; k < n; i++)
		if (s->due[by_size[i]])
			list[k++] = by_size[i];
	pack_failover_domains(s, list, n);
	for (size_t i = 0; i < n; i++)
		ret_hosts[i] = s->trial[domains[i]];
	undo_failover_placements(s, list, n);
	for (size_t i = 0; i < n; i++)
		s->due[list[i]] = false;
}

struct gaps {
	struct sched_gap *ret; /* or NULL */
	size_t max, n;	       /* n: distinct domains */
	size_t places;	       /* missing places over all losses */
	bool named;	       /* list the domains, not only their number */
};

static void record_unplaceable_ha_domains(struct sched *s, const uint32_t *list, size_t n, struct gaps *gaps)
{
	for (size_t i = 0; i < n; i++) {
		if (!s->due[list[i]] || s->named[list[i]])
			continue;
		s->named[list[i]] = true;
		if (gaps->n < gaps->max)
			gaps->ret[gaps->n] = (struct sched_gap){list[i], s->assumed};
		gaps->n++;
	}
}

/* Checks the loss of these hosts. */
static void check_host_loss_capacity(struct sched *s, const struct sched_loss *lost, struct gaps *gaps)
{
	const struct sched_hosts open = s->open, gone = s->lost;
	uint32_t *list = s->scratch;
	size_t n = list_failover_domains(s, lost, list), without;

	for (uint32_t i = 0; i < lost->n; i++) {
		sched_hosts_add_or_remove(&s->open, lost->hosts[i], false);
		sched_hosts_add_or_remove(&s->lost, lost->hosts[i], true);
	}
	s->assumed = *lost;
	s->restarts = true;
	without = pack_failover_domains(s, list, n);
	gaps->places += without;
	if (without && gaps->named)
		record_unplaceable_ha_domains(s, list, n, gaps);
	undo_failover_placements(s, list, n);
	for (size_t i = 0; i < n; i++)
		s->due[list[i]] = false;
	s->open = open;
	s->lost = gone;
	s->assumed.n = 0;
	s->restarts = false;
}

/* The losses that need a check: the sets of n hosts with a doubtful one. */
struct losses {
	uint32_t n;
	struct sched_hosts doubtful;
	int last; /* of these */
};

/* Checks the sets that begin with the hosts in `lost` and continue at host `from` or later. doubted: all of them need
 * it. */
static void check_host_loss_combinations(struct sched *s, const struct losses *losses, struct sched_loss lost, int from,
					 bool doubted, struct gaps *gaps)
{
	if (lost.n == losses->n) {
		if (doubted)
			check_host_loss_capacity(s, &lost, gaps);
		return;
	}
	lost.n++;
	for (int h = from; h < (doubted ? (int)s->c->n_hosts : losses->last + 1); h++) {
		if (sched_hosts_contains(&s->lost, h) || sched_hosts_contains(&s->leaving, h))
			continue;
		lost.hosts[lost.n - 1] = h;
		check_host_loss_combinations(s, losses, lost, h + 1,
					     doubted || sched_hosts_contains(&losses->doubtful, h), gaps);
	}
}

static void check_failover_reserve(struct sched *s, struct gaps *gaps)
{
	struct losses losses = {.n = s->c->reserve_hosts, .last = SCHED_NOWHERE};
	uint32_t away, n;
	bool all = true;

	if (!losses.n)
		return;
	away = (uint32_t)sched_hosts_count(&s->leaving);
	n = (uint32_t)(s->c->n_hosts - sched_hosts_count(&s->lost)) - away;
	losses.n = losses.n > away ? losses.n - away : 0;
	losses.n = losses.n < n ? losses.n : n;
	if (!s->packs_all)
		losses.doubtful = sched__hosts_with_unsure_failover(s, losses.n, &all);
	SCHED_FOR_HOSTS (s, h, &losses.doubtful)
		losses.last = h;
	if (!all && losses.last < 0)
		return;
	group_domains_by_host(s);
	check_host_loss_combinations(s, &losses, (struct sched_loss){0}, 0, all, gaps);
}

size_t sched__failover_shortage(struct sched *s)
{
	struct gaps gaps = {0};

	check_failover_reserve(s, &gaps);
	return gaps.places;
}

size_t sched_check_failover_reserve(struct sched *s, struct sched_gap *ret_gaps, size_t max)
{
	struct gaps gaps = {.ret = ret_gaps, .max = ret_gaps ? max : 0, .named = true};

	memset(s->named, 0, s->c->n_domains * sizeof(*s->named));
	check_failover_reserve(s, &gaps);
	return gaps.n;
}

size_t sched_check_reserve_with_domain(struct sched *s, size_t domain, int host, struct sched_gap *ret_gaps, size_t max)
{
	size_t n;

	s->waits[domain] = false;
	sched__move_domain(s, (uint32_t)domain, host);
	n = sched_check_failover_reserve(s, ret_gaps, max);
	sched__reset(s);
	return n;
}
