#include "clusterd/core/model/hosts/host_health.h"

#include <stdio.h>

#include "clusterd/core/model/model_internal.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/condition.h"

/* An unreachable pool is not among them: no domain that needs it is placed there, and none can migrate away. */
static const Gantry__ConditionType degrading[] =
	{
		CONDITION(HOST_SYSTEM_DISK_FULL),     CONDITION(HOST_MEMORY_PRESSURE),
		CONDITION(HOST_CLOCK_DIFFERS),	      CONDITION(HOST_FIREWALL_FAILING),
		CONDITION(HOST_CERTIFICATE_EXPIRING), /* its guests can only leave until it has expired */
		CONDITION(HOST_CERTIFICATE_EXPIRED),
};

static const Gantry__Condition *find_degrading_condition(const Gantry__Host *h, const Gantry__Host *unless)
{
	for (size_t i = 0; h->n_conditions && i < ARRAY_SIZE(degrading); i++) {
		const Gantry__Condition *c = condition_find(h->conditions, h->n_conditions, degrading[i]);

		if (c && !(unless && condition_find(unless->conditions, unless->n_conditions, degrading[i])))
			return c;
	}
	return NULL;
}

/* Silence is a fault only if there is somebody to hear, which the leader judges. */
static size_t count_silent_networks(const Gantry__Host *h)
{
	return h->n_silent_networks && condition_find(h->conditions, h->n_conditions, CONDITION(HOST_NETWORK_CUT_OFF))
		       ? h->n_silent_networks
		       : 0;
}

static bool is_network_cut_off(const Gantry__Host *h, const char *network)
{
	return pb_strings_contain(h->dead_uplinks, h->n_dead_uplinks, network) ||
	       pb_strings_contain(h->silent_networks, count_silent_networks(h), network) ||
	       pb_strings_contain(h->lost_networks, h->n_lost_networks, network);
}

static bool uses_network(const Gantry__DomainSpec *spec, const char *network)
{
	for (size_t i = 0; i < spec->n_nics && !spec->isolated; i++)
		if (model_str_equal(spec->nics[i]->bridge, network))
			return true;
	return false;
}

static const char *find_network(char *const *networks, size_t n, const Gantry__DomainSpec *spec,
				const Gantry__Host *unless)
{
	for (size_t i = 0; i < n; i++)
		if ((!spec || uses_network(spec, networks[i])) && !(unless && is_network_cut_off(unless, networks[i])))
			return networks[i];
	return NULL;
}

static bool has_certain_fault(const Gantry__Host *h, const Gantry__DomainSpec *spec, const Gantry__Host *unless)
{
	return find_network(h->lost_networks, h->n_lost_networks, spec, unless) ||
	       find_network(h->dead_uplinks, h->n_dead_uplinks, spec, unless) || find_degrading_condition(h, unless);
}

bool host_health_has_fault(const Gantry__Host *h, const Gantry__DomainSpec *spec, const Gantry__Host *unless)
{
	return has_certain_fault(h, spec, unless) ||
	       find_network(h->silent_networks, count_silent_networks(h), spec, unless);
}

bool host_health_calls_for_evacuation(const Gantry__Host *h, const Gantry__DomainSpec *spec)
{
	return has_certain_fault(h, spec, NULL);
}

const char *host_health_find_fault(const Gantry__Host *h, const Gantry__DomainSpec *spec, const Gantry__Host *unless,
				   char buf[HOST_HEALTH_CHARS])
{
	const char *lost = find_network(h->lost_networks, h->n_lost_networks, spec, unless),
		   *dead = find_network(h->dead_uplinks, h->n_dead_uplinks, spec, unless),
		   *network = lost ?: dead ?: find_network(h->silent_networks, count_silent_networks(h), spec, unless);
	const Gantry__Condition *c = find_degrading_condition(h, unless);

	if (network)
		snprintf(buf, HOST_HEALTH_CHARS,
			 lost	? "it has no network %s"
			 : dead ? "the uplink of %s is down"
				: "it hears no other host in network %s",
			 *network ? network : h->default_bridge);
	else if (c)
		snprintf(buf, HOST_HEALTH_CHARS, "%s", c->message);
	return network || c ? buf : NULL;
}

bool host_health_is_degraded(const Gantry__Host *h)
{
	return h->n_dead_uplinks || count_silent_networks(h) ||
	       condition_find(h->conditions, h->n_conditions, CONDITION(HOST_NETWORK_MISSING)) ||
	       find_degrading_condition(h, NULL);
}

void model__update_lost_pools_condition(struct model_apply *a, Gantry__Host *h)
{
	char text[CONDITION_MESSAGE_CHARS + 1] = "";
	size_t n = 0;

	for (size_t i = 0; i < h->n_lost_pools && n < sizeof(text); i++)
		n += (size_t)snprintf(text + n, sizeof(text) - n, "%s%s", i ? ", " : "it cannot reach pool ",
				      h->lost_pools[i]);
	model__condition_set(a, h->name, &h->conditions, &h->n_conditions, CONDITION(HOST_POOL_LOST), text);
}
