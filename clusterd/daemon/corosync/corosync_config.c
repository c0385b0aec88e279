#include "clusterd/daemon/corosync/corosync_config.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "lib/cluster/cluster_link.h"
#include "lib/cluster/derived.h"
#include "lib/pb/pb.h"

void corosync_config_nodes_of_hosts(Gantry__Host *const *hosts, size_t n, struct corosync_nodes *ret)
{
	*ret = (struct corosync_nodes){0};
	for (size_t i = 0; i < n && ret->n < LIMIT_MEMBERS; i++) {
		const Gantry__Host *h = hosts[i];
		struct corosync_node *node = &ret->node[ret->n];

		/* The corosync of a host that was given up must not join the ring with the outdated log. */
		if (!derived_is_corosync_member(h))
			continue;
		*node = (struct corosync_node){.node_id = h->node_id};
		snprintf(node->name, sizeof(node->name), "%s", h->name);
		for (unsigned link = 0; link < LIMIT_LINKS; link++)
			corosync_node_set_address(node, link, cluster_link_address(h, link));
		ret->n++;
	}
}

void corosync_config_nodes_of_model(const struct model *m, struct corosync_nodes *ret)
{
	corosync_config_nodes_of_hosts(m->state->hosts, m->state->n_hosts, ret);
	ret->revision = (struct corosync_revision){m->state->generation_floor, m->state->applied_index};
}

Gantry__Host *corosync_config_host_of_node(const struct corosync_node *node)
{
	Gantry__Host *h = PB_NEW(Gantry__Host, gantry__host__init);
	char *links[LIMIT_LINKS];

	for (unsigned link = 0; link < LIMIT_LINKS; link++)
		links[link] = (char *)node->addresses[link];
	h->node_id = node->node_id;
	pb_set_string(&h->name, node->name);
	pb_set_string(&h->address, links[0]);
	pb_set_string_array(&h->links, &h->n_links, links, LIMIT_LINKS);
	return h;
}

int corosync_config_render(const char *cluster, const struct corosync_nodes *nodes, const char *old, struct buf *out,
			   struct err *err)
{
	const struct corosync_conf conf = {.cluster_name = cluster, .nodes = nodes->node, .n_nodes = nodes->n};
	int rc = old ? corosync_conf_update(&conf, old, out) : corosync_conf_render(&conf, out);

	if (rc < 0)
		return err_set(err, -rc, "corosync.conf cannot be made from the hosts of the cluster%s",
			       old ? ": the braces of the present one do not match; repair it" : "");
	if (!old || strcmp(buf_str(out), old) != 0)
		corosync_conf_set_revision(out, nodes);
	return 0;
}

bool corosync_config_find_edit(const struct corosync_nodes *file, const struct corosync_nodes *wanted, struct buf *what)
{
	for (size_t i = 0; i < file->n; i++) {
		const struct corosync_node *node = &file->node[i], *want = corosync_nodes_find(wanted, node->node_id);
		int link = want ? corosync_node_differing_link(node, want) : 0;

		if (!corosync_node_is_edited(file, node, want))
			continue;
		if (want)
			buf_printf(what, "its corosync.conf gives %s %s on link %d, but the cluster has %s", want->name,
				   *node->addresses[link] ? node->addresses[link] : "no address", link,
				   *want->addresses[link] ? want->addresses[link] : "none");
		else
			buf_printf(what, "its corosync.conf has node %u, which is no member of the cluster",
				   node->node_id);
		return true;
	}
	return false;
}

/* Returns a bit for each link of the node. */
static unsigned links_of_node(const struct corosync_node *node)
{
	unsigned links = 0;

	for (unsigned link = 0; node && link < LIMIT_LINKS; link++)
		links |= (unsigned)(*node->addresses[link] != '\0') << link;
	return links;
}

/* Returns a bit for each link on which the running corosync has another address for this node. */
static unsigned readdressed_links(const struct corosync_status *running, const struct corosync_node *want)
{
	const struct corosync_node *node = want ? corosync_nodes_find(&running->nodes, want->node_id) : NULL;
	unsigned links = links_of_node(node) & links_of_node(want);

	for (unsigned link = 0; link < LIMIT_LINKS; link++)
		if (links >> link & 1 && corosync_addresses_equal(node->addresses[link], want->addresses[link]))
			links &= ~(1u << link);
	return links;
}

/* spare: the links that stay as they are. */
static enum corosync_step plan_dropping_links(const struct corosync_status *running, unsigned changed, unsigned spare,
					      struct corosync_nodes *interim, struct buf *why)
{
	for (size_t i = 0; i < running->n_peers; i++)
		if (!(running->peers[i].connected & spare)) {
			const struct corosync_node *peer = corosync_nodes_find(interim, running->peers[i].node_id);

			buf_printf(why, "no other link reaches %s meanwhile", peer ? peer->name : "a former member");
			return COROSYNC_STEP_WAIT;
		}
	for (size_t i = 0; i < interim->n; i++)
		for (unsigned link = 0; link < LIMIT_LINKS; link++)
			if (changed >> link & 1)
				corosync_node_set_address(&interim->node[i], link, NULL);
	return COROSYNC_STEP_DROP_LINKS;
}

static enum corosync_step plan_dropping_nodes(const struct corosync_status *running, struct corosync_nodes *interim,
					      struct buf *why)
{
	size_t n = 0;

	for (size_t i = 0; i < running->n_peers; i++) {
		const struct corosync_node *peer = corosync_nodes_find(interim, running->peers[i].node_id);

		if (readdressed_links(running, peer)) {
			buf_printf(why, "%s still uses its former address", peer->name);
			return COROSYNC_STEP_WAIT;
		}
	}
	for (size_t i = 0; i < interim->n; i++)
		if (!readdressed_links(running, &interim->node[i]))
			interim->node[n++] = interim->node[i];
	interim->n = n;
	return COROSYNC_STEP_DROP_NODES;
}

enum corosync_step corosync_config_next_step(const struct corosync_status *running, const struct corosync_nodes *wanted,
					     uint32_t own_id, struct corosync_nodes *ret_interim, struct buf *why)
{
	const struct corosync_node *own = corosync_nodes_find(wanted, own_id);
	unsigned changed = 0, spare;

	for (size_t i = 0; i < wanted->n; i++)
		changed |= readdressed_links(running, &wanted->node[i]);
	if (!changed)
		return COROSYNC_STEP_RELOAD;
	*ret_interim = *wanted;
	ret_interim->revision = (struct corosync_revision){0};
	spare = links_of_node(own) & links_of_node(corosync_nodes_find(&running->nodes, own_id)) & ~changed;
	if (spare)
		return plan_dropping_links(running, changed, spare, ret_interim, why);
	return readdressed_links(running, own) ? COROSYNC_STEP_RESTART : plan_dropping_nodes(running, ret_interim, why);
}
