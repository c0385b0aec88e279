#include "clusterd/core/manager/planner_devices.h"

#include "clusterd/core/model/domains/device_choice.h"
#include "lib/base/buf.h"

static_assert(DEVICES_KINDS <= SCHED_DEVICE_KINDS, "the planner can count all kinds");

/* A host has its free devices, and those of its domains. So a device with two names, or one that a domain has by its
 * address, is not counted as free. */
uint8_t *planner_devices_add_passthrough(const struct model *m, const Gantry__Domain *newcomer,
					 struct sched_cluster *cluster, struct sched_host *hosts,
					 struct sched_domain *domains)
{
	uint8_t *kinds;

	if (!devices_kind_name(m, 0) && !devices_kind_name(m, LIMIT_DEVICE_NAMES))
		return NULL;
	kinds = mem_alloc((cluster->n_domains + 1) * LIMIT_DOMAIN_DEVICES);
	for (size_t kind = 0; kind < DEVICES_KINDS; kind++)
		cluster->device_names[kind] = devices_kind_name(m, kind);
	for (size_t h = 0; h < cluster->n_hosts; h++)
		devices_count_free(m, m->state->hosts[h], hosts[h].devices);
	for (size_t i = 0; i < cluster->n_domains; i++) {
		const Gantry__Domain *d = i < m->state->n_domains ? m->state->domains[i] : newcomer;
		struct sched_domain *s = &domains[i];

		s->devices = kinds + i * LIMIT_DOMAIN_DEVICES;
		s->n_devices =
			devices_kinds_of_spec(m, device_current_or_pending_spec(d), kinds + i * LIMIT_DOMAIN_DEVICES);
		for (size_t k = 0; s->host >= 0 && k < s->n_devices; k++)
			hosts[s->host].devices[s->devices[k]]++;
	}
	return kinds;
}
