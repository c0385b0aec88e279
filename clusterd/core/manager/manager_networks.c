/* Chooses the gateway host of each network with a subnet. Another host becomes the gateway only after the previous one
 * is confirmed off or has left the role, because two of them would answer for the same address. */
#include "clusterd/core/manager/manager_internal.h"

static bool can_host_be_gateway(const struct manager *mgr, const Gantry__Host *h, const char *network)
{
	return manager__is_host_ready(mgr, h) && h->mode == MODE(ACTIVE) &&
	       !pb_strings_contain(h->lost_networks, h->n_lost_networks, network);
}

static size_t count_host_gateways(const struct model *m, const char *host)
{
	size_t n = 0;

	for (size_t i = 0; i < m->state->n_networks; i++)
		n += model_str_equal(m->state->networks[i]->gateway, host);
	return n;
}

static void choose_gateway_host(struct manager *mgr, const struct model *m, const Gantry__Network *n)
{
	const Gantry__Host *now = model_host(m, n->gateway), *next = NULL;
	Gantry__Command *c;

	if (now && now->state != HOST(DEAD) &&
	    (!manager__is_host_ready(mgr, now) || can_host_be_gateway(mgr, now, n->name)))
		return;
	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];

		if (can_host_be_gateway(mgr, h, n->name) &&
		    (!next || count_host_gateways(m, h->name) < count_host_gateways(m, next->name)))
			next = h;
	}
	if (!next || !manager__may_propose(mgr, "network", n->name, next->node_id))
		return;
	c = manager__propose(mgr, "%s becomes the gateway of network %s%s%s", next->name, n->name,
			     now ? ", instead of " : "", now ? now->name : "");
	c->body_case = GANTRY__COMMAND__BODY_NETWORK_GATEWAY;
	c->network_gateway = PB_NEW(Gantry__CmdNetworkGateway, gantry__cmd_network_gateway__init);
	pb_set_string(&c->network_gateway->name, n->name);
	pb_set_string(&c->network_gateway->host, next->name);
}

void manager__assign_gateways(struct manager *mgr, const struct model *m)
{
	for (size_t i = 0; i < m->state->n_networks; i++)
		if (*m->state->networks[i]->subnet)
			choose_gateway_host(mgr, m, m->state->networks[i]);
}
