#include "agent/daemon/host/network_task.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/daemon/domain/domain_ports.h"
#include "agent/daemon/host/host_networks.h"
#include "lib/cluster/network_kind.h"
#include "lib/base/buf.h"
#include "lib/base/log.h"
#include "hypervisor/network/bridge.h"
#include "hypervisor/network/nft_table.h"
#include "hypervisor/network/arp_probe.h"
#include "hypervisor/network/l2_probe.h"
#include "lib/pb/pb.h"

#define PROBE_TICK_MS 100
#define PROBE_TICKS 20 /* the other hosts may begin a little earlier or later */
#define QUERY_TICKS 6  /* between two requests for the same address: one may be lost */
#define RUN_BYTES 8

struct network_query {
	struct check base;
	Gantry__NetworkCheck *check;
	Gantry__NetworkFacts *facts;
	uv_timer_t timer;
	int marks, owners; /* sockets; -1: none */
	uint32_t longest;  /* the largest frame here */
	uint32_t vlan;	   /* VLAN of the probes; 0: untagged */
	unsigned turn;
};

/* Probes of this run that were received: the sender, and whether the frame was a long one. */
struct probe_token {
	uint8_t run[RUN_BYTES];
	uint32_t node_id, is_long;
};
static_assert(sizeof(struct probe_token) == L2_PROBE_TOKEN_BYTES, "a mark has its place in a frame");

static void on_network_check_closed(uv_handle_t *handle)
{
	struct network_query *q = handle->data;

	gantry__network_check__free_unpacked(q->check, NULL);
	gantry__network_facts__free_unpacked(q->facts, NULL);
	free(q);
}

static void send_network_check_result(struct network_query *q)
{
	Gantry__AgentMessage message = GANTRY__AGENT_MESSAGE__INIT;

	message.body_case = GANTRY__AGENT_MESSAGE__BODY_NETWORK_FACTS;
	message.network_facts = q->facts;
	client_send_check_result(&q->base, &message);
	if (q->marks >= 0)
		close(q->marks);
	if (q->owners >= 0)
		close(q->owners);
	uv_close((uv_handle_t *)&q->timer, on_network_check_closed);
}

static void send_l2_probes(struct network_query *q)
{
	struct probe_token mark = {.node_id = q->check->node_id};

	memcpy(mark.run, q->check->run.data, RUN_BYTES);
	(void)l2_probe_send(q->marks, q->vlan, (uint8_t *)&mark, 0, NULL);
	mark.is_long = 1;
	(void)l2_probe_send(q->marks, q->vlan, (uint8_t *)&mark, q->longest, NULL);
}

static void receive_l2_probes(struct network_query *q)
{
	Gantry__NetworkNeighbour *neighbour;
	struct probe_token mark;
	uint32_t bytes;

	while (l2_probe_receive(q->marks, (uint8_t *)&mark, &bytes)) {
		size_t i = 0;

		if (memcmp(mark.run, q->check->run.data, RUN_BYTES) != 0 || mark.node_id == q->check->node_id)
			continue;
		while (i < q->facts->n_neighbours && q->facts->neighbours[i]->node_id != mark.node_id)
			i++;
		if (i == q->facts->n_neighbours) {
			neighbour = PB_NEW(Gantry__NetworkNeighbour, gantry__network_neighbour__init);
			neighbour->node_id = mark.node_id;
			PB_APPEND(q->facts, neighbours, neighbour);
		}
		q->facts->neighbours[i]->whole |= mark.is_long != 0;
	}
}

static void receive_arp_replies(struct network_query *q)
{
	Gantry__NetworkOwner *owner;
	uint32_t address;
	char mac[18], ip[16];

	while (arp_probe_read_reply(q->owners, &address, mac)) {
		size_t i = 0;

		ipv4_to_string(address, ip);
		while (i < q->facts->n_owners &&
		       (strcmp(q->facts->owners[i]->ip, ip) != 0 || strcmp(q->facts->owners[i]->mac, mac) != 0))
			i++;
		if (i < q->facts->n_owners)
			continue;
		owner = PB_NEW(Gantry__NetworkOwner, gantry__network_owner__init);
		pb_set_string(&owner->ip, ip);
		pb_set_string(&owner->mac, mac);
		PB_APPEND(q->facts, owners, owner);
	}
}

static void on_network_probe_tick(uv_timer_t *timer)
{
	struct network_query *q = timer->data;

	if (q->marks < 0 || q->owners < 0 || q->turn == PROBE_TICKS) {
		send_network_check_result(q);
		return;
	}
	for (size_t i = 0; q->turn % QUERY_TICKS == 0 && i < q->check->n_addresses; i++)
		(void)arp_probe_send(q->owners, ipv4_parse(q->check->addresses[i]), NULL);
	send_l2_probes(q);
	receive_l2_probes(q);
	receive_arp_replies(q);
	q->turn++;
}

/* The internal port of an Open vSwitch bridge is in all VLANs, tagged. Address owners are queried untagged: in a VLAN
 * they would be others. */
static void use_ovs_bridge_for_probes(struct network_query *q, const Gantry__Network *n)
{
	const char *trunk = n->trunk;
	uint32_t last;

	/* As 'ovs-vsctl add-br' leaves the port; the domains' ports do not need it. */
	q->facts->deaf = !link_is_netdev_up(n->bridge);
	q->vlan = n->vlan;
	if (q->vlan == 0 && !vlan_trunk_next_range(&trunk, &q->vlan, &last))
		return;
	pb_set_string_array(&q->check->addresses, &q->check->n_addresses, NULL, 0);
}

/* Finds the network's bridge here, and whether it works. */
static int prepare_network_probe_bridge(struct host *h, struct network_query *q, struct err *err)
{
	Gantry__NetworkFacts *f = q->facts;
	const Gantry__Network *n = NULL;
	char bridge[NETWORK_IFNAME_BYTES];
	struct err why;

	for (size_t i = 0; h->goals && i < h->goals->n_networks; i++)
		if (strcmp(h->goals->networks[i]->name, q->check->network) == 0)
			n = h->goals->networks[i];
	if (!n && q->check->network[0] != '\0')
		return err_set_status(err, ENOENT, STATUS(NO_SUCH), "%s does not know network '%s' yet", h->conf.name,
				      q->check->network);
	if (n) {
		pb_set_string(&f->error, host_networks_get_error(agent_containing_host(h), n));
		network_bridge_name(n, bridge);
	} else {
		snprintf(bridge, sizeof(bridge), "%s", h->conf.bridge);
		/* The bridge is created for the first guest that needs it: here too, because nothing could be received
		 * otherwise. */
		if (host_ensure_bridge(h, bridge, &why) < 0)
			pb_set_string(&f->error, why.text);
	}
	pb_set_string(&f->bridge, bridge);
	f->mtu = link_get_netdev_mtu(bridge);
	f->way_mtu = link_get_netdev_mtu_by_ip(h->goals && h->goals->n_links ? h->goals->links[0] : h->conf.address);
	q->longest = n && network_is_overlay(n) ? NETWORK_OVERLAY_MTU : f->mtu;
	if (n && network_is_ovs(n))
		use_ovs_bridge_for_probes(q, n);
	if (n && strcmp(n->gateway, h->conf.name) == 0 &&
	    nft_list_forward_drop_chains(bridge, &f->dropped_by, &f->n_dropped_by, &why) < 0)
		log_warning("network %s: %s", n->name, why.text);
	return 0;
}

int network_task_probe_network(struct client *c, const Gantry__NetworkCheck *check, struct err *err)
{
	struct network_query *q;
	int rc;

	if (check->run.len != RUN_BYTES)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "a check needs its own mark");
	if (c->checks[CHECK_NETWORK])
		return err_set(err, EBUSY, "this connection is checking a network already");
	q = mem_alloc(sizeof(*q));
	*q = (struct network_query){.check = pb_clone(check), .marks = -1, .owners = -1};
	q->facts = PB_NEW(Gantry__NetworkFacts, gantry__network_facts__init);
	uv_timer_init(c->host->loop, &q->timer);
	q->timer.data = q;
	rc = prepare_network_probe_bridge(c->host, q, err);
	if (rc < 0) {
		uv_close((uv_handle_t *)&q->timer, on_network_check_closed);
		return rc;
	}
	if (q->facts->error[0] == '\0') {
		q->marks = l2_probe_open(q->facts->bridge, NULL);
		q->owners = arp_probe_open(q->facts->bridge, NULL);
	}
	client_register_pending_check(c, &q->base, CHECK_NETWORK);
	uv_timer_start(&q->timer, on_network_probe_tick, 0, PROBE_TICK_MS);
	return 0;
}
