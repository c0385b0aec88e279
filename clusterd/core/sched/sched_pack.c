/* SCHED_PACK: as few hosts as the reserve allows. Clears and closes the emptiest host, repeatedly, as long as its
 * domains find room and the reserve remains intact. */
#include "clusterd/core/sched/sched_balance_internal.h"

#include <errno.h>
#include <stdlib.h>

#define FULL 0.8	 /* of a host's processors: no more domains are added */
#define PARTIAL_TRIED 32 /* hosts with domains that a partial plan tries to clear */
#define PARTIAL_CLEARED 2

/* Returns the best open host that is not full with the domain. */
static int best_not_full(struct sched *s, uint32_t d)
{
	struct sched_hosts hosts = {0};

	SCHED_FOR_HOSTS (s, h, &s->open)
		sched_hosts_put(&hosts, h, s->use[h].load + s->c->domains[d].load_10m <= FULL * s->c->hosts[h].cpus);
	return sched__best(s, d, &hosts);
}

/* Moves all domains away and closes the host, or changes nothing. list: a buffer for them. */
static bool clear_host(struct balance *b, int host, uint32_t *list)
{
	struct sched *s = b->s;
	const uint32_t *by_size = sched__by_size(s);
	size_t n = 0;

	for (size_t i = 0; i < s->c->n_domains; i++)
		if (s->at[by_size[i]] == host)
			list[n++] = by_size[i];
	sched_hosts_put(&s->open, host, false);
	for (size_t i = 0; i <= n; i++) {
		int to;

		if (i == n && sched__shortage(s) <= b->run.shortage)
			return true;
		if (i < n && s->at[list[i]] != host)
			continue; /* it moved with a mate */
		to = i < n && b->free[list[i]] ? best_not_full(s, list[i]) : SCHED_NOWHERE;
		if (to < 0)
			break;
		for (size_t k = sched__gather(s, list[i]); k > 0; k--)
			sched__shift(s, s->group[k - 1], to);
	}
	for (size_t i = 0; i < n; i++)
		sched__shift(s, list[i], host);
	sched_hosts_put(&s->open, host, true);
	return false;
}

/* Returns the open host with the least memory in use that was not tried yet. */
static int emptiest(const struct sched *s, const struct sched_hosts *tried)
{
	int host = SCHED_NOWHERE;

	SCHED_FOR_HOSTS (s, h, &s->open)
		if (!sched_hosts_has(tried, h) && (host < 0 || s->use[h].memory[0] < s->use[host].memory[0]))
			host = h;
	return host;
}

int balance__pack(struct balance *b, int most)
{
	struct sched *s = b->s;
	const uint32_t *by_size = sched__by_size(s);
	uint32_t *list = calloc(s->c->n_domains + 1, sizeof(*list));
	struct sched_hosts tried = {0};
	int host, cleared = 0, tries = 0, successes = 0;

	if (!list)
		return -ENOMEM;
	while (cleared < most && (host = emptiest(s, &tried)) >= 0) {
		bool has_domains = s->use[host].vcpus;

		if (balance__is_partial(b) && (tries == PARTIAL_TRIED || successes == PARTIAL_CLEARED))
			break;
		tries += has_domains;
		sched_hosts_put(&tried, host, true);
		if (!clear_host(b, host, list))
			continue;
		cleared++;
		successes += has_domains;
		tried = (struct sched_hosts){0};
		for (size_t i = 0; i < s->c->n_domains; i++)
			if (b->home[by_size[i]] == host && s->at[by_size[i]] != host)
				balance__list(b, by_size[i], BALANCE_CLEAR);
	}
	free(list);
	return cleared;
}
