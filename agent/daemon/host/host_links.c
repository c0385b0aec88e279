#include "agent/daemon/host/host_links.h"

#include <stdlib.h>

#include "agent/daemon/domain/domain_nfs.h"
#include "agent/daemon/domain/domain_ports.h"
#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/domain/network/host_beacons.h"
#include "agent/daemon/guest/arrival_check.h"
#include "agent/daemon/host/host_bridge.h"
#include "agent/daemon/host/host_isolation.h"
#include "agent/daemon/host/host_networks.h"
#include "lib/base/buf.h"
#include "lib/base/log.h"
#include "hypervisor/network/netlink_watch.h"
#include "hypervisor/network/ovs.h"

#define POLL_MS 5000

static void repair_all_taps(struct host *h, const struct link_table *links)
{
	struct buf faults = {0};

	for (struct domain *d = h->domains; d; d = d->next) {
		bool reconnected = false;
		struct err err;

		if (domain_is_alive(d) && domain_ports_repair_taps(d, links, &reconnected, &err) < 0)
			buf_printf(&faults, "%sdomain %s: %s", faults.len ? "; " : "", d->name, err.text);
		/* A paused guest may be running on another host. */
		if (reconnected && d->life.actual == ACTUAL_RUNNING && domain_qmp(d))
			arrival_announce_macs(d);
	}
	if (h->ovs && ovs_ports_get_error(h->ovs))
		buf_printf(&faults, "%sOpen vSwitch: %s", faults.len ? "; " : "", ovs_ports_get_error(h->ovs));
	host_condition_set(h, CONDITION(HOST_TAP_DETACHED), buf_str(&faults));
	buf_free(&faults);
}

/* What this changes causes events, and so another call. */
static void reconcile_links(struct agent *a, bool new_goals)
{
	struct host *h = &a->host;
	struct link_table links;
	uint64_t topology;
	struct err err;
	bool changed;

	h->links_check_ms = host_now_ms(h) + POLL_MS;
	if (link_table_read(&links, &err) < 0) {
		log_warning("%s", err.text);
		return;
	}
	topology = link_table_topology_hash(&links);
	changed = new_goals || topology != a->topology;
	a->topology = topology;
	host_bridge_observe(a, &links);
	/* Without goals the networks are unknown: the taps stay where they are. */
	if (h->goals) {
		repair_all_taps(h, &links);
		host_networks_update(a, changed);
		host_bridge_set_conditions(a);
		host_beacons_follow_links(h, &links);
	}
	if (changed)
		h->ports_check_ms = 0; /* Open vSwitch may have lost ports */
	free(links.links);
}

void host_links_reconcile(struct agent *a)
{
	const bool new_goals = host_networks_accept_goals(a);

	host_isolation_update(a, new_goals);
	if (new_goals || host_now_ms(&a->host) >= a->host.links_check_ms)
		reconcile_links(a, new_goals);
	host_beacons_exchange(&a->host);
	domain_nfs_reconcile_host(&a->host);
	domain_ports_reconcile_tap_rules(&a->host);
}

static void on_links_changed(void *data)
{
	struct agent *a = data;

	a->host.links_check_ms = 0;
	if (!a->stopping)
		host_links_reconcile(a);
}

static void on_addresses_changed(void *data)
{
	struct agent *a = data;

	if (a->stopping)
		return;
	host_isolation_update(a, true);
	host_schedule_reconcile(&a->host);
}

static void on_filters_changed(void *data)
{
	struct agent *a = data;

	a->host.ports_check_ms = 0;
	if (!a->stopping)
		domain_ports_reconcile_tap_rules(&a->host);
}

static void on_nftables_changed(void *data)
{
	struct agent *a = data;

	if (a->stopping)
		return;
	host_isolation_repair_rules(a);
	host_networks_repair_rules(a);
	on_filters_changed(a);
}

static void watch_netlink_subject(struct agent *a, enum netlink_subject subject, void (*changed)(void *data))
{
	struct err err;

	if (netlink_watch_start(a->host.loop, subject, changed, a, &err) < 0)
		log_notice("changes of the host's network are noticed only within %d s: %s", POLL_MS / 1000, err.text);
}

void host_links_init(struct agent *a)
{
	watch_netlink_subject(a, NETLINK_WATCH_LINKS, on_links_changed);
	watch_netlink_subject(a, NETLINK_WATCH_TC, on_filters_changed);
	watch_netlink_subject(a, NETLINK_WATCH_NFTABLES, on_nftables_changed);
	watch_netlink_subject(a, NETLINK_WATCH_IPV4, on_addresses_changed);
	watch_netlink_subject(a, NETLINK_WATCH_IPV6, on_addresses_changed);
	host_bridge_init(a);
}
