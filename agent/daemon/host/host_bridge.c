#include "agent/daemon/host/host_bridge.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/daemon/domain/domain_ports.h"
#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/host/host_networks.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/log.h"
#include "hypervisor/network/bridge.h"
#include "hypervisor/network/net_text.h"
#include "hypervisor/network/overlay.h"
#include "hypervisor/network/ovs.h"
#include "lib/pb/pb.h"

/* A shorter fault is not reported: a bridge that is being created again, or a NIC that renegotiates. */
#define FAULT_HOLD_MS 2000

enum bridge_fault { BRIDGE_HEALTHY, BRIDGE_MISSING, BRIDGE_UPLINK_GONE, BRIDGE_NO_CARRIER };

/* A bridge that exists or is asked for; or the NIC of an SR-IOV network. */
struct bridge {
	struct bridge *next;
	char name[NETWORK_IFNAME_BYTES];
	bool listed;	   /* in the present observation */
	bool used, needed; /* by a tap; or as the default bridge, or by a network */
	bool elsewhere;	   /* it has an uplink on another host */
	bool ovs, sriov;   /* by the network that names it */
	bool has_uplink, had_uplink;
	enum bridge_fault fault;
	bool lasts;	   /* the fault is reported */
	uint64_t since_ms; /* of the fault */
	char cause[64];
};

struct host_bridges {
	struct bridge *list; /* sorted by name */
	char *error;	     /* why the default bridge cannot be set up */
	bool alone;	     /* the default bridge leads nowhere */
	bool judged;	     /* with goals */
};

static void ensure_default_bridge(struct agent *a)
{
	const struct hostconf *conf = &a->host.conf;
	struct err err;
	int rc = conf->uplink[0] != '\0' ? bridge_ensure(conf->bridge, conf->uplink, &err) : 0;

	str_set(&a->bridges->error, rc < 0 ? err.text : NULL);
}

void host_bridge_init(struct agent *a)
{
	a->bridges = mem_alloc(sizeof(*a->bridges));
	ensure_default_bridge(a);
}

static bool is_default_bridge(const struct agent *a, const struct bridge *b)
{
	return strcmp(b->name, a->host.conf.bridge) == 0;
}

static bool is_network_name(const Gantry__AgentGoals *goals, const char *name)
{
	for (size_t i = 0; goals && i < goals->n_networks; i++)
		if (strcmp(goals->networks[i]->name, name) == 0)
			return true;
	return false;
}

/* ---- which bridges matter */

/* name: "" for the default bridge. */
static struct bridge *list_bridge(struct agent *a, const char *name)
{
	struct bridge **at = &a->bridges->list, wanted = {0};

	snprintf(wanted.name, sizeof(wanted.name), "%s", name[0] != '\0' ? name : a->host.conf.bridge);
	while (*at && strcmp((*at)->name, wanted.name) < 0)
		at = &(*at)->next;
	if (!*at || strcmp((*at)->name, wanted.name) != 0) {
		wanted.next = *at;
		*at = mem_dup(&wanted, sizeof(wanted));
	}
	(*at)->listed = true;
	return *at;
}

static void list_bridges_of_goals(struct agent *a, const Gantry__AgentGoals *goals)
{
	for (size_t i = 0; i < goals->n_bridges; i++)
		list_bridge(a, goals->bridges[i])->elsewhere = true;
	for (size_t i = 0; i < goals->n_networks; i++) {
		const Gantry__Network *n = goals->networks[i];
		struct bridge *b = network_is_overlay(n) ? NULL : list_bridge(a, n->bridge);

		if (!b)
			continue;
		b->needed = true;
		b->ovs |= network_is_ovs(n);
		b->sriov |= network_is_sriov(n);
	}
	for (const struct domain *d = a->host.domains; d; d = d->next) {
		for (size_t i = 0; domain_is_alive(d) && d->taps && d->taps[0] && i < d->spec->n_nics; i++) {
			const Gantry__Nic *nic = d->spec->nics[i];

			if (!is_network_name(goals, nic->bridge) && !domain_nic_has_custom_script(d, nic))
				list_bridge(a, nic->bridge)->used = true;
		}
	}
}

static void list_bridges(struct agent *a, const struct link_table *links)
{
	for (struct bridge *b = a->bridges->list; b; b = b->next)
		b->listed = b->used = b->needed = b->elsewhere = b->ovs = b->sriov = false;
	list_bridge(a, "")->needed = true;
	for (const struct link *l = links->links; l < links->links + links->n; l++)
		if (l->kind == LINK_BRIDGE && net_text_is_ifname(l->name) && !link_table_has_managed_uplink(links, l))
			list_bridge(a, l->name);
	if (a->host.goals)
		list_bridges_of_goals(a, a->host.goals);
	for (struct bridge **at = &a->bridges->list, *b; (b = *at);) {
		if (b->listed) {
			at = &b->next;
			continue;
		}
		*at = b->next;
		free(b);
	}
}

/* ---- bridges that were created because a NIC named them */

/* The tap of a hotplug script joins its bridge some time after that was created. */
static bool is_bridge_wanted(const struct host *h, const char *name)
{
	char bridge[NETWORK_IFNAME_BYTES];

	for (size_t i = 0; i < h->goals->n_networks; i++) {
		network_bridge_name(h->goals->networks[i], bridge);
		if (strcmp(bridge, name) == 0)
			return true;
	}
	for (const struct domain *d = h->domains; d; d = d->next) {
		if (d->change)
			return true;
		for (size_t i = 0; d->spec && i < d->spec->n_nics; i++)
			if (strcmp(d->spec->nics[i]->bridge, name) == 0)
				return true;
	}
	return false;
}

static bool has_ports_or_upper_links(const struct link_table *links, const struct link *bridge)
{
	for (const struct link *l = links->links; l < links->links + links->n; l++)
		if (l->master == bridge->index || l->parent == bridge->index)
			return true;
	return false;
}

/* One to which the administrator has given an uplink or an address stays. */
static void delete_bridge_if_unused(const struct host *h, const struct bridge *b, const struct link_table *links)
{
	const struct link *link = link_table_find(links, b->name);
	struct err err;

	if (!h->goals || !link || link->kind != LINK_BRIDGE || !link->managed || b->needed || b->had_uplink ||
	    has_ports_or_upper_links(links, link) || is_bridge_wanted(h, b->name) || bridge_has_outside_access(b->name))
		return;
	if (link_delete_managed_netdev(b->name, &err) < 0)
		log_warning("%s", err.text);
}

/* ---- what is wrong with them */

static enum uplink_state observe_ovs_uplinks(struct bridge *b, const struct link_table *links,
					     const struct ovs_interface *list, size_t n)
{
	enum uplink_state state = UPLINK_NONE;

	for (size_t i = 0; i < n && state != UPLINK_UP; i++) {
		const struct link *link = link_table_find(links, list[i].name), *cause;

		if (strcmp(list[i].bridge, b->name) != 0 || (link && link->kind == LINK_LOCAL))
			continue;
		/* The kernel knows it sooner, but has no interface for a tunnel, a patch port or DPDK. */
		state = link ? link_table_uplink_state(links, link, &cause) : list[i].carrier ? UPLINK_UP : UPLINK_DOWN;
		snprintf(b->cause, sizeof(b->cause), "%s has no carrier", list[i].name);
	}
	return state;
}

static enum bridge_fault find_bridge_fault(const struct agent *a, struct bridge *b, const struct link_table *links)
{
	const struct link *link = link_table_find(links, b->name), *cause = NULL;
	const struct ovs_interface *list = NULL;
	enum uplink_state state;
	size_t n = 0;

	b->has_uplink = false;
	b->had_uplink |= is_default_bridge(a, b) && a->host.conf.uplink[0] != '\0';
	if (!link)
		return b->had_uplink || b->elsewhere || b->used ? BRIDGE_MISSING : BRIDGE_HEALTHY;
	if (b->ovs ? !a->host.ovs || !ovs_ports_get_interfaces(a->host.ovs, &list, &n)
		   : !b->sriov && link->kind != LINK_BRIDGE)
		return BRIDGE_HEALTHY; /* not known */
	state = b->ovs ? observe_ovs_uplinks(b, links, list, n) : link_table_uplink_state(links, link, &cause);
	b->has_uplink = state != UPLINK_NONE;
	b->had_uplink |= b->has_uplink;
	if (state == UPLINK_DOWN && cause)
		snprintf(b->cause, sizeof(b->cause), "%s %s", cause->name, cause->up ? "has no carrier" : "is down");
	if (state != UPLINK_NONE)
		return state == UPLINK_UP ? BRIDGE_HEALTHY : BRIDGE_NO_CARRIER;
	/* With an address in it, the host may route for its guests. */
	return b->had_uplink || (b->elsewhere && !bridge_has_outside_access(b->name)) ? BRIDGE_UPLINK_GONE
										      : BRIDGE_HEALTHY;
}

static void judge_bridge(struct agent *a, struct bridge *b, const struct link_table *links)
{
	const enum bridge_fault fault = find_bridge_fault(a, b, links);
	struct host *h = &a->host;

	if (b->fault == BRIDGE_HEALTHY)
		b->since_ms = host_now_ms(h);
	b->fault = fault;
	/* What the agent finds at its start may be old. */
	b->lasts = fault != BRIDGE_HEALTHY &&
		   (b->lasts || !a->bridges->judged || host_now_ms(h) - b->since_ms >= FAULT_HOLD_MS);
	if (fault != BRIDGE_HEALTHY && !b->lasts && b->since_ms + FAULT_HOLD_MS < h->links_check_ms)
		h->links_check_ms = b->since_ms + FAULT_HOLD_MS;
	if (fault == BRIDGE_MISSING && !(is_default_bridge(a, b) && h->conf.uplink[0] != '\0'))
		pb_string_append(&h->absent_bridges, &h->n_absent_bridges, b->name);
	if (is_default_bridge(a, b))
		a->bridges->alone = !b->has_uplink && !bridge_has_outside_access(b->name);
}

void host_bridge_observe(struct agent *a, const struct link_table *links)
{
	ensure_default_bridge(a);
	list_bridges(a, links);
	pb_set_string_array(&a->host.absent_bridges, &a->host.n_absent_bridges, NULL, 0);
	for (struct bridge *b = a->bridges->list; b; b = b->next) {
		judge_bridge(a, b, links);
		delete_bridge_if_unused(&a->host, b, links);
	}
	a->bridges->judged = a->host.goals != NULL;
}

/* ---- what the cluster is told */

static void describe_bridge_fault(const struct agent *a, const struct bridge *b, struct buf *dead, struct buf *lost)
{
	const char *error = is_default_bridge(a, b) ? a->bridges->error : NULL;
	struct buf *to = b->fault == BRIDGE_MISSING ? lost : dead;

	/* A host need not have all bridges of the others, and a network has an error of its own. */
	if (b->fault == BRIDGE_MISSING ? !b->used && !is_default_bridge(a, b)
				       : b->fault == BRIDGE_UPLINK_GONE && !b->used && !b->needed && !b->had_uplink)
		return;
	buf_printf(to, "%s%s %s", to->len ? "; " : "", b->sriov ? "NIC" : "bridge", b->name);
	if (error)
		buf_printf(to, ": %s", error);
	else if (b->fault == BRIDGE_NO_CARRIER)
		buf_printf(to, ": %s", b->cause);
	else
		buf_printf(to, b->fault == BRIDGE_MISSING ? " is missing" : " has no uplink");
}

void host_bridge_set_conditions(struct agent *a)
{
	const struct host_bridges *all = a->bridges;
	struct buf dead = {0}, lost = {0};
	_cleanup_free_ char *alone = NULL;

	if (!all->judged)
		return;
	for (const struct bridge *b = all->list; b; b = b->next)
		if (b->lasts)
			describe_bridge_fault(a, b, &dead, &lost);
	host_networks_describe_errors(a, &lost);
	host_condition_set(&a->host, CONDITION(HOST_UPLINK_DOWN), buf_str(&dead));
	host_condition_set(&a->host, CONDITION(HOST_NETWORK_MISSING), buf_str(&lost));
	if (all->alone)
		alone = str_printf(
			"its bridge '%s' has no uplink: domains whose NICs name no other bridge reach only each other",
			a->host.conf.bridge);
	host_condition_set(&a->host, CONDITION(HOST_BRIDGE_ALONE), alone);
	buf_free(&dead);
	buf_free(&lost);
}

/* Adds the names by which a NIC asks for the bridge. The name of a network hides that of a bridge. */
static void add_nic_names_of_bridge(const struct agent *a, const struct bridge *b, char ***names, size_t *n)
{
	if (is_default_bridge(a, b))
		pb_string_append(names, n, "");
	if (!b->sriov && !is_network_name(a->host.goals, b->name))
		pb_string_append(names, n, b->name);
}

static void report_bridge(const struct agent *a, const struct bridge *b, Gantry__Host *host)
{
	const Gantry__AgentGoals *goals = a->host.goals;

	if (b->has_uplink && is_default_bridge(a, b))
		pb_string_append(&host->bridges, &host->n_bridges, "");
	if (b->has_uplink && !b->sriov)
		pb_string_append(&host->bridges, &host->n_bridges, b->name);
	if (b->lasts && b->fault == BRIDGE_MISSING)
		add_nic_names_of_bridge(a, b, &host->lost_networks, &host->n_lost_networks);
	if (!b->lasts || b->fault == BRIDGE_MISSING)
		return;
	add_nic_names_of_bridge(a, b, &host->dead_uplinks, &host->n_dead_uplinks);
	for (size_t i = 0; i < goals->n_networks; i++)
		if (!network_is_overlay(goals->networks[i]) && strcmp(goals->networks[i]->bridge, b->name) == 0)
			pb_string_append(&host->dead_uplinks, &host->n_dead_uplinks, goals->networks[i]->name);
}

void host_bridge_report(const struct agent *a, Gantry__AgentReport *report)
{
	for (const struct bridge *b = a->bridges->list; a->bridges->judged && b; b = b->next)
		report_bridge(a, b, report->host);
}
