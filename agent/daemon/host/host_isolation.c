#include "agent/daemon/host/host_isolation.h"

#include <errno.h>
#include <string.h>

#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/domain/domain_firewall.h"
#include "agent/daemon/domain/domain_ports.h"
#include "hypervisor/network/host_guard.h"
#include "hypervisor/network/infra_names.h"
#include "hypervisor/network/net_driver.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/ip_prefix.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"
#include "storage/storage_async.h"

#define POLL_MS 5000
#define LEARNT_PATH PATH_RUN "/infrastructure" /* host_isolation.learnt, for the next agent */

struct host_isolation {
	Gantry__Infrastructure *goals;
	uint64_t goals_count, check_ms;
	struct infra_list addresses, local_addresses, servers; /* infra_scan.h */
	struct infra_names *names;
	struct infra_list learnt;    /* addresses that take time to find: from DNS, and from the pools */
	struct infra_list inherited; /* what the previous agent had learnt, until this one knows as much */
	struct nft_table rules;
};

static void add_fault(struct buf *faults, const char *text)
{
	buf_printf(faults, "%s%s", faults->len ? "; " : "guests may reach the infrastructure: ", text);
}

static void observe_host(struct host_isolation *iso, struct buf *faults)
{
	struct infra_list shared = {0}, local = {0}, servers = {0};
	struct err err;

	if (infra_scan_interfaces(&shared, &local, &err) == 0) {
		infra_list_replace(&iso->addresses, &shared);
		infra_list_replace(&iso->local_addresses, &local);
	} else {
		add_fault(faults, err.text);
	}
	infra_scan_servers("", &servers);
	infra_list_replace(&iso->servers, &servers);
	if (iso->addresses.n > LIMIT_INFRA_HOST_ADDRESSES || iso->servers.n > LIMIT_INFRA_HOST_ADDRESSES)
		add_fault(faults, "it has more addresses or servers than it can tell the other hosts");
}

/* ---- addresses that take time to find ---- */

static void load_learnt_addresses(struct infra_list *ret)
{
	struct buf text = {0};
	char *rest = NULL;

	if (atomic_file_read(LEARNT_PATH, LIMIT_INFRA_ADDRESSES * IP_SITE_CHARS, &text, NULL) == 0)
		for (char *line = strtok_r((char *)buf_str(&text), "\n", &rest); line;
		     line = strtok_r(NULL, "\n", &rest))
			infra_list_add(ret, line);
	buf_free(&text);
}

static void save_learnt_addresses(const struct infra_list *list)
{
	struct buf text = {0};
	struct err err;

	for (size_t i = 0; i < list->n; i++)
		buf_printf(&text, "%s\n", list->items[i]);
	if (atomic_file_write(LEARNT_PATH, buf_str(&text), text.len, 0600, &err) < 0)
		log_warning("%s", err.text);
	buf_free(&text);
}

static bool is_private_address(const char *address)
{
	static const char *const subnets[] = {"10.0.0.0/8",    "172.16.0.0/12",	 "192.168.0.0/16",
					      "100.64.0.0/10", "169.254.0.0/16", "fc00::/7"};

	for (size_t i = 0; i < ARRAY_SIZE(subnets); i++)
		if (ip_prefix_contains(subnets[i], address))
			return true;
	return false;
}

/* Returns whether the name has addresses. */
static bool add_addresses_of_name(const struct host_isolation *iso, const char *name, bool only_private,
				  struct infra_list *ret, struct buf *faults)
{
	struct infra_list found = {0};
	struct err err;
	const int rc = infra_names_get(iso->names, name, &found, &err);

	if (rc == -ENOENT)
		add_fault(faults, err.text);
	for (size_t i = 0; i < found.n; i++)
		if (!only_private || is_private_address(found.items[i]))
			infra_list_add(ret, found.items[i]);
	infra_list_free(&found);
	return rc == 0;
}

/* servers: sorted. */
static void learn_addresses(struct agent *a, const struct infra_list *servers, struct buf *faults)
{
	struct host_isolation *iso = a->isolation;
	struct infra_list names = {0}, learnt = {0};
	Gantry__PoolReport *const *pools;
	const size_t n_pools = storage_pool_reports(a->host.storage, &pools);
	bool complete = true;

	for (size_t i = 0; i < servers->n; i++)
		if (!ip_prefix_is_valid(servers->items[i]))
			infra_list_add(&names, servers->items[i]);
	infra_list_add_all(&names, iso->goals->object_stores, iso->goals->n_object_stores);
	infra_list_sort(&names);
	infra_names_update(iso->names, &names);
	for (size_t i = 0; i < names.n; i++)
		complete &= add_addresses_of_name(iso, names.items[i], !infra_list_has(servers, names.items[i]),
						  &learnt, faults);
	infra_list_free(&names);
	for (size_t i = 0; i < n_pools; i++) {
		infra_list_add_all(&learnt, pools[i]->servers, pools[i]->n_servers);
		complete &= pools[i]->checked;
	}
	if (complete)
		infra_list_free(&iso->inherited);
	infra_list_add_all(&learnt, iso->inherited.items, iso->inherited.n);
	if (infra_list_replace(&iso->learnt, &learnt))
		save_learnt_addresses(&iso->learnt);
}

/* ---- enforcement ---- */

/* No host reports these. A guest that sends from one would get all that its neighbours send to the gateway. */
static void add_gateway_macs(const Gantry__AgentGoals *goals, struct infra_list *all)
{
	char mac[18];

	for (size_t i = 0; i < goals->n_networks; i++) {
		network_gateway_mac(goals->networks[i], mac);
		if (goals->networks[i]->subnet[0] != '\0')
			infra_list_add(all, mac);
	}
}

static void update_filter_addresses(struct agent *a, struct buf *faults)
{
	struct host_isolation *iso = a->isolation;
	struct infra_list servers = {0}, all = {0};

	infra_list_add_all(&servers, iso->goals->servers, iso->goals->n_servers);
	infra_list_add_all(&servers, iso->servers.items, iso->servers.n);
	infra_list_sort(&servers);
	learn_addresses(a, &servers, faults);
	infra_list_add_all(&servers, iso->learnt.items, iso->learnt.n);
	infra_list_sort(&servers);
	infra_scan_neighbours(&servers, &all);
	infra_list_add_all(&all, servers.items, servers.n);
	infra_list_add_all(&all, iso->goals->hosts, iso->goals->n_hosts);
	infra_list_add_all(&all, iso->addresses.items, iso->addresses.n);
	infra_list_add_all(&all, iso->local_addresses.items, iso->local_addresses.n);
	add_gateway_macs(a->host.goals, &all);
	domain_firewall_set_infrastructure(&a->host, &all);
	infra_list_free(&servers);
}

static int repair_host_guard(struct host_isolation *iso, struct err *err)
{
	bool mended;
	const int rc = nft_table_repair(&iso->rules, &mended, err);

	if (rc == 0 && mended)
		log_warning("the nftables table 'inet gantry_host' was modified externally; restored");
	return rc;
}

static void on_name_changed(void *data)
{
	struct agent *a = data;

	a->isolation->check_ms = 0;
	if (!a->stopping)
		host_schedule_reconcile(&a->host);
}

/* Returns whether the goals have another infrastructure than at the last call. */
static bool accept_infrastructure(struct agent *a)
{
	struct host_isolation *iso = a->isolation;

	if (!iso) {
		iso = a->isolation = mem_alloc(sizeof(*iso));
		iso->rules = (struct nft_table){.family = "inet", .name = "gantry_host"};
		iso->names = infra_names_new(a->host.loop, on_name_changed, a);
		load_learnt_addresses(&iso->inherited);
		infra_list_add_all(&iso->learnt, iso->inherited.items, iso->inherited.n);
	} else if (iso->goals_count == a->host.goals_count) {
		return false;
	}
	iso->goals_count = a->host.goals_count;
	if (iso->goals && pb_equal(iso->goals, a->host.goals->infrastructure))
		return false;
	gantry__infrastructure__free_unpacked(iso->goals, NULL);
	iso->goals = pb_clone(a->host.goals->infrastructure);
	return true;
}

void host_isolation_update(struct agent *a, bool changed)
{
	struct host *h = &a->host;
	_cleanup_free_ char *rules = NULL;
	struct buf faults = {0};
	struct err err;

	if (!h->goals || !h->goals->infrastructure)
		return;
	if (!accept_infrastructure(a) && !changed && host_now_ms(h) < a->isolation->check_ms)
		return;
	a->isolation->check_ms = host_now_ms(h) + POLL_MS;
	rules = host_guard_build_nft_rules(h->goals);
	if (nft_table_replace(&a->isolation->rules, rules, &err) < 0 || repair_host_guard(a->isolation, &err) < 0)
		add_fault(&faults, err.text);
	if (domain_ports_check_all_filtered(h, &err) < 0)
		add_fault(&faults, err.text);
	observe_host(a->isolation, &faults);
	update_filter_addresses(a, &faults);
	host_condition_set(h, CONDITION(HOST_ISOLATION_INCOMPLETE), buf_str(&faults));
	buf_free(&faults);
}

void host_isolation_repair_rules(struct agent *a)
{
	if (a->isolation)
		(void)repair_host_guard(a->isolation, NULL); /* the next update reports a failure */
}

void host_isolation_report(const struct agent *a, Gantry__AgentReport *report)
{
	const struct host_isolation *iso = a->isolation;
	Gantry__Host *h = report->host;

	if (!iso)
		return;
	pb_set_string_array(&h->interface_addresses, &h->n_interface_addresses, iso->addresses.items, iso->addresses.n);
	pb_set_string_array(&h->servers, &h->n_servers, iso->servers.items, iso->servers.n);
}
