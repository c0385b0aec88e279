#include "clusterd/core/model/hosts/host_network_health.h"

#include <stdlib.h>

#include "clusterd/core/model/cluster/infrastructure.h"
#include "lib/cluster/firewall.h"
#include "lib/cluster/network_kind.h"

#define BRIDGES_MAX (LIMIT_BRIDGES + 1)		      /* with "" */
#define FAULTS_MAX (LIMIT_NETWORKS + 2 * BRIDGES_MAX) /* a host's own bridges, and those of the others */

/* Sorted, without duplicates. The names are borrowed. */
struct names {
	char **list;
	size_t n;
};

struct network_health {
	struct names bridges, lost, dead, silent, addresses, servers;
};

static void add_sorted_name(struct names *names, char *name, size_t most)
{
	size_t low = 0, high = names->n;

	while (low < high) {
		const size_t mid = low + (high - low) / 2;
		const int order = strcmp(names->list[mid], name);

		if (order == 0)
			return;
		if (order < 0)
			low = mid + 1;
		else
			high = mid;
	}
	if (names->n < most)
		pb_array_insert(&names->list, &names->n, low, name);
}

static bool is_bridge_name_or_default(const char *name)
{
	return !*name || (model__name_ok(name) && strlen(name) < NETWORK_IFNAME_BYTES);
}

/* No subnet: with one, a single host could cut all guests off. */
static bool is_interface_address(const char *text)
{
	uint8_t address[FIREWALL_IP_BYTES];

	return firewall_ip_parse(text, address) || firewall_mac_parse(text, address);
}

static void add_reported_faults(const struct model *m, struct names *names, char *const *list, size_t n)
{
	for (size_t i = 0; i < n && names->n < FAULTS_MAX; i++)
		if (is_bridge_name_or_default(list[i]) || model_network(m, list[i]))
			add_sorted_name(names, list[i], FAULTS_MAX);
}

static struct network_health read_network_health(const struct model *m, const Gantry__Host *h)
{
	struct network_health health = {0};

	for (size_t i = 0; i < h->n_bridges; i++)
		if (is_bridge_name_or_default(h->bridges[i]))
			add_sorted_name(&health.bridges, h->bridges[i], BRIDGES_MAX);
	for (size_t i = 0; i < h->n_interface_addresses; i++)
		if (is_interface_address(h->interface_addresses[i]))
			add_sorted_name(&health.addresses, h->interface_addresses[i], LIMIT_INFRA_HOST_ADDRESSES);
	for (size_t i = 0; i < h->n_servers; i++)
		if (infrastructure_is_server_name(h->servers[i]))
			add_sorted_name(&health.servers, h->servers[i], LIMIT_INFRA_HOST_ADDRESSES);
	add_reported_faults(m, &health.lost, h->lost_networks, h->n_lost_networks);
	add_reported_faults(m, &health.dead, h->dead_uplinks, h->n_dead_uplinks);
	if (model_feature_level(m) >= LEVEL_1_1)
		add_reported_faults(m, &health.silent, h->silent_networks, h->n_silent_networks);
	return health;
}

static void free_network_health(struct network_health *health)
{
	free(health->bridges.list);
	free(health->lost.list);
	free(health->dead.list);
	free(health->silent.list);
	free(health->addresses.list);
	free(health->servers.list);
}

static struct network_health read_reported_network_health(const struct model *m, const Gantry__Host *h,
							  const Gantry__AgentReport *report)
{
	const Gantry__Host *host = report->host;
	/* An agent knows nothing of this before its first goals. */
	const bool unknown = !report->goals_index && !report->n_networks && !host->n_bridges &&
			     !host->n_lost_networks && !host->n_dead_uplinks;
	struct network_health health = read_network_health(m, unknown ? h : host);

	for (size_t i = 0; i < report->n_networks; i++) {
		const Gantry__NetworkReport *reported = report->networks[i];
		const Gantry__Network *n = reported->ok ? NULL : model_network(m, reported->name);

		/* The report may refer to an earlier network of that name. */
		if (n && n->number == reported->number)
			add_sorted_name(&health.lost, reported->name, FAULTS_MAX);
	}
	return health;
}

static bool are_same_names(const struct names *names, char *const *list, size_t n)
{
	for (size_t i = 0; i < n && names->n == n; i++)
		if (!model_str_equal(names->list[i], list[i]))
			return false;
	return names->n == n;
}

static void write_network_health(const struct network_health *health, Gantry__Host *h)
{
	pb_set_string_array(&h->bridges, &h->n_bridges, health->bridges.list, health->bridges.n);
	pb_set_string_array(&h->lost_networks, &h->n_lost_networks, health->lost.list, health->lost.n);
	pb_set_string_array(&h->dead_uplinks, &h->n_dead_uplinks, health->dead.list, health->dead.n);
	pb_set_string_array(&h->silent_networks, &h->n_silent_networks, health->silent.list, health->silent.n);
	if (!health->addresses.n) /* they are not known now: the last ones stay closed to guests */
		return;
	pb_set_string_array(&h->interface_addresses, &h->n_interface_addresses, health->addresses.list,
			    health->addresses.n);
	pb_set_string_array(&h->servers, &h->n_servers, health->servers.list, health->servers.n);
}

/* Compares the part that is in the goals of the other hosts. */
static bool is_same_for_other_hosts(const struct network_health *health, const Gantry__Host *h)
{
	return are_same_names(&health->bridges, h->bridges, h->n_bridges) &&
	       (!health->addresses.n ||
		(are_same_names(&health->addresses, h->interface_addresses, h->n_interface_addresses) &&
		 are_same_names(&health->servers, h->servers, h->n_servers)));
}

bool model__network_health_is_current(const struct model *m, const Gantry__Host *h, const Gantry__AgentReport *report)
{
	struct network_health health = read_reported_network_health(m, h, report);
	const bool same = is_same_for_other_hosts(&health, h) &&
			  are_same_names(&health.lost, h->lost_networks, h->n_lost_networks) &&
			  are_same_names(&health.dead, h->dead_uplinks, h->n_dead_uplinks) &&
			  are_same_names(&health.silent, h->silent_networks, h->n_silent_networks);

	free_network_health(&health);
	return same;
}

void model__network_health_from_report(const struct model *m, const Gantry__Host *h, const Gantry__AgentReport *report,
				       Gantry__Host *info)
{
	struct network_health health = read_reported_network_health(m, h, report);

	write_network_health(&health, info);
	free_network_health(&health);
}

void model__network_health_update(struct model_apply *a, Gantry__Host *h, const Gantry__Host *reported)
{
	struct network_health health = read_network_health(a->m, reported);

	if (!is_same_for_other_hosts(&health, h))
		a->m->touched = a->m->touched_more = true;
	write_network_health(&health, h);
	free_network_health(&health);
}

void model__add_bridges_to_goals(const struct model *m, Gantry__AgentGoals *goals, const char *host)
{
	struct names names = {0};

	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];

		for (size_t k = 0; k < h->n_bridges && !model_str_equal(h->name, host); k++)
			add_sorted_name(&names, h->bridges[k], BRIDGES_MAX);
	}
	goals->bridges = names.list;
	goals->n_bridges = names.n;
}
