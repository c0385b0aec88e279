#include "lib/view/host_sums.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

#define HOST_COST_IN_DOMAINS 16 /* what a prediction pays for a host, with its list of CPU models */

struct host_sort_key {
	const char *name;
	size_t at;
	uint64_t bytes;
};

static int compare_hosts_by_name(const void *a, const void *b)
{
	return strcmp(((const struct host_sort_key *)a)->name, ((const struct host_sort_key *)b)->name);
}

static int compare_hosts_fullest_first(const void *a, const void *b)
{
	const struct host_sort_key *x = a, *y = b;

	return x->bytes == y->bytes ? compare_hosts_by_name(a, b) : x->bytes < y->bytes ? 1 : -1;
}

struct host_sum *host_sums_of_domain_resources(const Gantry__CtlModel *m)
{
	const Gantry__ClusterModel *s = m->model;
	_cleanup_free_ struct host_sort_key *places = mem_alloc((s->n_hosts + 1) * sizeof(*places));
	struct host_sum *sums = mem_alloc((s->n_hosts + 1) * sizeof(*sums));

	for (size_t i = 0; i < s->n_hosts; i++)
		places[i] = (struct host_sort_key){.name = s->hosts[i]->name, .at = i};
	qsort(places, s->n_hosts, sizeof(*places), compare_hosts_by_name);
	for (size_t i = 0; i < s->n_domains; i++) {
		const Gantry__Domain *d = s->domains[i];
		const struct host_sort_key *p = bsearch(&(struct host_sort_key){.name = d->host}, places, s->n_hosts,
							sizeof(*places), compare_hosts_by_name);

		if (!p)
			continue;
		sums[p->at].domains++;
		sums[p->at].ha_memory_bytes += d->ha ? d->spec->memory_bytes : 0;
	}
	return sums;
}

static size_t cost_of_prediction(const Gantry__CtlModel *m)
{
	return m->model->n_domains + HOST_COST_IN_DOMAINS * m->model->n_hosts ?: 1;
}

/* Picks the `left` fullest hosts, and with all_members the members in addition. */
static bool *pick_fullest_hosts(const Gantry__CtlModel *m, size_t left, bool all_members)
{
	const Gantry__ClusterModel *s = m->model;
	_cleanup_free_ struct host_sort_key *online = mem_alloc((s->n_hosts + 1) * sizeof(*online));
	_cleanup_free_ struct host_sum *sums = host_sums_of_domain_resources(m);
	bool *predicted = mem_alloc((s->n_hosts + 1) * sizeof(*predicted));
	size_t n = 0;

	for (size_t i = 0; i < s->n_hosts; i++)
		if (s->hosts[i]->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE)
			online[n++] = (struct host_sort_key){
				.name = s->hosts[i]->name, .at = i, .bytes = sums[i].ha_memory_bytes};
	qsort(online, n, sizeof(*online), compare_hosts_fullest_first);
	for (size_t i = 0; i < n; i++) {
		bool in_addition = all_members && !s->hosts[online[i].at]->worker;

		predicted[online[i].at] = in_addition || left > 0;
		left -= !in_addition && left > 0;
	}
	return predicted;
}

bool *host_sums_pick_failures_to_simulate(const Gantry__CtlModel *m)
{
	return pick_fullest_hosts(m, (HOST_SUMS_PREDICTED_DOMAINS - 1) / cost_of_prediction(m) + 1, true);
}

bool *host_sums_pick_worst_failures(const Gantry__CtlModel *m)
{
	return pick_fullest_hosts(m, HOST_SUMS_OVERVIEW_DOMAINS / cost_of_prediction(m), false);
}
