#include "agent/daemon/host/host_networks.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <net/if.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/daemon/domain/domain_devices.h"
#include "agent/daemon/domain/domain_ports.h"
#include "agent/daemon/domain/conditions.h"
#include "lib/base/limits.h"
#include "lib/cluster/network_kind.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/log.h"
#include "lib/base/subprocess.h"
#include "hypervisor/network/dhcp_release.h"
#include "hypervisor/network/gateway.h"
#include "hypervisor/network/net_driver.h"
#include "hypervisor/network/nft_table.h"
#include "lib/pb/pb.h"
#include "agent/daemon/host/overlay_peers.h"

#define POLL_MS 5000
#define LEASES_BYTES_MAX (16u << 20)
#define DNSMASQ_USER "gantry-dnsmasq"
#define CONNTRACK_MAX_PATH "/proc/sys/net/netfilter/nf_conntrack_max"
#define CONNTRACK_MAX_USUAL 262144
#define MODPROBE_MS 120000
#define DNSMASQ_MS 10000 /* before the process is in the background */

/* A network that was created; kept as it was then, to know what to remove. */
struct local_network {
	struct local_network *next;
	Gantry__Network *network;
	char *error, *dnsmasq_error;
	unsigned bridge_index;		 /* when dnsmasq was last checked; 0: never */
	bool unwanted, serves, starting; /* serves: its dnsmasq runs, or should */
	size_t n_peers;			 /* when it was last set up */
	uint64_t peers_hash;
	struct agent *agent;
};

struct host_networks {
	struct local_network *made;
	struct nft_table rules;
	enum { MODULES_UNKNOWN, MODULES_LOADING, MODULES_TRIED } nat_modules;
	uint64_t check_ms, goals_index;
	struct buf goals; /* the networks of the last goals, packed */
};

/* ---- dnsmasq */

/* The package creates the first one. */
static const char *dnsmasq_group(void)
{
	return getgrnam("gantry-dnsmasq") ? "gantry-dnsmasq" : "nogroup";
}

static char *dnsmasq_file_path(const struct local_network *m, const char *end)
{
	char bridge[NETWORK_IFNAME_BYTES];

	network_bridge_name(m->network, bridge);
	return str_printf(GATEWAY_DIRECTORY "/%s%s", bridge, end);
}

/* 0: dnsmasq does not run. A pid that belongs to another process by now does not count. */
static pid_t dnsmasq_pid(const struct local_network *m)
{
	_cleanup_free_ char *note = dnsmasq_file_path(m, ".pid"), *config = dnsmasq_file_path(m, ".conf"), *path = NULL;
	struct buf text = {0}, command = {0};
	long pid = atomic_file_read(note, 32, &text, NULL) < 0 ? 0 : strtol(buf_str(&text), NULL, 10);
	bool ours;

	path = str_printf("/proc/%ld/cmdline", pid);
	ours = pid > 1 && atomic_file_read(path, 4096, &command, NULL) == 0 &&
	       memmem(command.data, command.len, config, strlen(config));
	buf_free(&text);
	buf_free(&command);
	return ours ? (pid_t)pid : 0;
}

static void on_dnsmasq_started(void *data, const struct subprocess_result *result)
{
	struct local_network *m = data;
	struct err err;

	m->starting = false;
	str_set(&m->dnsmasq_error, subprocess_check_exit(result, "dnsmasq", &err) < 0 ? err.text : NULL);
}

static void start_dnsmasq(struct local_network *m)
{
	_cleanup_free_ char *config = dnsmasq_file_path(m, ".conf"), *option = str_printf("--conf-file=%s", config);
	_cleanup_free_ char *group = str_printf("--group=%s", dnsmasq_group());
	/* The package creates the user; without it dnsmasq shares "nobody". A guest's requests are not logged. */
	const char *const argv[] = {
		"dnsmasq", option, group, "--quiet-dhcp", getpwnam(DNSMASQ_USER) ? "--user=" DNSMASQ_USER : NULL, NULL};
	const struct subprocess_options options = {.argv = argv, .timeout_ms = DNSMASQ_MS};
	struct err err;

	m->starting = subprocess_run(m->agent->host.loop, &options, on_dnsmasq_started, m, NULL, &err) == 0;
	if (!m->starting)
		str_set(&m->dnsmasq_error, err.text);
}

/* Sets *changed if the text is new. Takes the text over. */
static int write_dnsmasq_file(const struct local_network *m, const char *end, char *text, bool *changed,
			      struct err *err)
{
	_cleanup_free_ char *path = dnsmasq_file_path(m, end), *now = text;

	if (atomic_file_has_content(path, now))
		return 0;
	*changed = true;
	return atomic_file_write(path, now, strlen(now), 0644, err);
}

/* A new NIC gets the address of a removed one at once. dnsmasq writes each lease as "UNTIL MAC IP NAME ID". */
static void release_stale_dhcp_leases(const struct local_network *m)
{
	const Gantry__AgentGoals *goals = m->agent->host.goals;
	_cleanup_free_ char *path = dnsmasq_file_path(m, ".leases");
	char bridge[NETWORK_IFNAME_BYTES], router[16], mac[18], ip[16], *rest = NULL;
	struct buf text = {0};
	struct subnet subnet;
	struct err err;

	if (!subnet_parse(m->network->subnet, &subnet) || atomic_file_read(path, LEASES_BYTES_MAX, &text, NULL) < 0)
		return;
	network_bridge_name(m->network, bridge);
	ipv4_to_string(subnet.first - 1, router);
	buf_str(&text);
	for (char *line = strtok_r((char *)text.data, "\n", &rest); line; line = strtok_r(NULL, "\n", &rest))
		if (sscanf(line, "%*s %17s %15s", mac, ip) == 2 &&
		    gateway_dhcp_lease_is_stale(m->network, goals->leases, goals->n_leases, mac, ip) &&
		    dhcp_release(bridge, router, mac, ip, &err) < 0)
			log_warning("network %s: %s", m->network->name, err.text);
	buf_free(&text);
}

/* dnsmasq is bound to the interface that the bridge was at its start. */
static bool was_gateway_bridge_replaced(struct local_network *m)
{
	const unsigned before = m->bridge_index;
	char bridge[NETWORK_IFNAME_BYTES];

	network_bridge_name(m->network, bridge);
	m->bridge_index = if_nametoindex(bridge);
	return before != 0 && before != m->bridge_index;
}

/* The files name all guests and their addresses, so only dnsmasq's group may enter. */
static int make_gateway_directory(struct err *err)
{
	const struct group *group = getgrnam(dnsmasq_group());
	int rc = path_make_dirs(GATEWAY_DIRECTORY, 0710, err);

	if (rc == 0 &&
	    (chown(GATEWAY_DIRECTORY, 0, group ? group->gr_gid : 0) < 0 || chmod(GATEWAY_DIRECTORY, 0710) < 0))
		rc = err_set(err, errno, GATEWAY_DIRECTORY " cannot be given to dnsmasq: %s", strerror(errno));
	return rc;
}

static void ensure_dnsmasq(struct local_network *m)
{
	const Gantry__AgentGoals *goals = m->agent->host.goals;
	bool other = false, more = false;
	pid_t pid = dnsmasq_pid(m);
	struct err err;
	int rc = make_gateway_directory(&err);

	if (m->starting)
		return;
	if (rc == 0)
		rc = write_dnsmasq_file(m, ".conf", gateway_dnsmasq_config(m->network), &other, &err);
	if (rc == 0)
		rc = write_dnsmasq_file(m, ".hosts",
					gateway_format_dhcp_hosts(m->network, goals->leases, goals->n_leases), &more,
					&err);
	if (rc == 0)
		rc = write_dnsmasq_file(
			m, ".names", gateway_format_dns_names(m->network, goals->leases, goals->n_leases), &more, &err);
	if (rc < 0) {
		str_set(&m->dnsmasq_error, err.text);
		return;
	}
	m->serves = true;
	other |= was_gateway_bridge_replaced(m);
	if (pid != 0) {
		str_set(&m->dnsmasq_error, NULL);
		release_stale_dhcp_leases(m);
	}
	if (pid != 0 && other)
		kill(pid, SIGTERM); /* the next check starts it */
	else if (pid != 0 && more)
		kill(pid, SIGHUP); /* SIGHUP makes dnsmasq read its files again */
	else if (pid == 0)
		start_dnsmasq(m);
}

static void stop_dnsmasq(struct local_network *m)
{
	pid_t pid = dnsmasq_pid(m);

	if (pid != 0)
		kill(pid, SIGTERM);
	m->serves = pid != 0;
}

/* The next network with its number must not inherit the leases. */
static void delete_dnsmasq_files(const struct local_network *m)
{
	static const char *const ends[] = {".conf", ".hosts", ".names", ".leases", ".pid"};

	for (size_t i = 0; i < ARRAY_SIZE(ends); i++) {
		_cleanup_free_ char *path = dnsmasq_file_path(m, ends[i]);

		(void)unlink(path);
	}
	(void)rmdir(GATEWAY_DIRECTORY); /* after the last network */
}

/* ---- routes */

static int enable_sysctl(const char *path, struct err *err)
{
	_cleanup_close_ int fd = open(path, O_WRONLY | O_CLOEXEC);

	return fd < 0 || write(fd, "1", 1) != 1 ? err_set(err, errno, "%s: %s", path, strerror(errno)) : 0;
}

/* The file is missing until the first rules have loaded the kernel's module. */
static uint32_t connections_per_domain(void)
{
	struct buf text = {0};
	const unsigned long most =
		atomic_file_read(CONNTRACK_MAX_PATH, 32, &text, NULL) < 0 ? 0 : strtoul(buf_str(&text), NULL, 10);

	buf_free(&text);
	return (most ?: CONNTRACK_MAX_USUAL) / LIMIT_GATEWAY_CONNTRACK_SHARE;
}

/* A module may be built in. If one is missing, nftables says so. */
static void on_nat_modules_loaded(void *data, const struct subprocess_result *result)
{
	struct agent *a = data;

	a->networks->nat_modules = MODULES_TRIED;
	a->networks->check_ms = a->host.links_check_ms = 0;
	if (!a->stopping)
		host_schedule_reconcile(&a->host);
}

/* Returns false while they are loading. Otherwise the kernel loads them within the call that adds the rules, and a slow
 * host's agent would stall until it fences itself. */
static bool load_nat_modules(struct agent *a)
{
	static const char *const argv[] = {"modprobe", "-qa", GATEWAY_NAT_MODULES, NULL};
	const struct subprocess_options options = {.argv = argv, .timeout_ms = MODPROBE_MS};
	struct host_networks *all = a->networks;

	if (all->nat_modules == MODULES_UNKNOWN)
		all->nat_modules = subprocess_run(a->host.loop, &options, on_nat_modules_loaded, a, NULL, NULL) == 0
					   ? MODULES_LOADING
					   : MODULES_TRIED;
	return all->nat_modules == MODULES_TRIED;
}

static int set_gateway_nft_rules(struct agent *a, struct err *err)
{
	struct host_networks *all = a->networks;
	struct gateway_rules rules = {.connections = connections_per_domain()};
	_cleanup_free_ char *text = NULL;
	bool mended = false, routes = false;
	int rc;

	for (const struct local_network *m = all->made; m; m = m->next) {
		if (m->unwanted)
			continue;
		gateway_nft_rules_add(&rules, m->network, m->serves);
		routes |= m->serves && m->network->type != GANTRY__NETWORK_TYPE__NETWORK_TYPE_ISOLATED;
	}
	gateway_nft_rules_add_domains(&rules, a->host.goals->leases, a->host.goals->n_leases);
	text = gateway_nft_rules_finish(&rules);
	if (text && !load_nat_modules(a))
		return 0;
	rc = nft_table_replace(&all->rules, text, err) ?: nft_table_repair(&all->rules, &mended, err);
	if (rc == 0 && mended)
		log_warning("the nftables table 'ip gantry_networks' was modified externally; restored");
	return rc == 0 && routes ? enable_sysctl("/proc/sys/net/ipv4/ip_forward", err) : rc;
}

static void reconcile_gateway_routing(struct agent *a)
{
	struct buf faults = {0};
	struct err err;

	if (set_gateway_nft_rules(a, &err) < 0)
		buf_printf(&faults, "it cannot route for its networks: %s", err.text);
	for (const struct local_network *m = a->networks->made; m; m = m->next)
		if (m->dnsmasq_error && !m->unwanted)
			buf_printf(&faults, "%sthe domains of network %s get no addresses: %s", faults.len ? "; " : "",
				   m->network->name, m->dnsmasq_error);
	host_condition_set(&a->host, CONDITION(HOST_GATEWAY_FAILING), buf_str(&faults));
	buf_free(&faults);
}

/* ---- networks */

/* One whose kind was changed is another network, although it has the same name and number. */
static bool is_same_network(const Gantry__Network *a, const Gantry__Network *b)
{
	Gantry__Network one = *a;

	one.gateway = b->gateway;
	return pb_equal(&one, b);
}

/* A deleted overlay keeps the interfaces and files of its number until its dnsmasq has ended. */
static bool waits_for_deleted_overlay(const struct agent *a, const Gantry__Network *n)
{
	for (const struct local_network *m = a->networks->made; m; m = m->next)
		if (m->unwanted && m->network->number == n->number)
			return network_is_overlay(n);
	return false;
}

static struct local_network *find_or_add_host_network(struct agent *a, const Gantry__Network *n)
{
	struct local_network *m = a->networks->made;

	while (m && !is_same_network(m->network, n))
		m = m->next;
	if (m)
		return m;
	m = mem_alloc(sizeof(*m));
	m->network = pb_clone(n);
	m->agent = a;
	m->next = a->networks->made;
	a->networks->made = m;
	return m;
}

static bool is_network_gateway_host(const struct agent *a, const Gantry__Network *n)
{
	return strcmp(n->gateway, a->host.conf.name) == 0 && !a->expelled;
}

static void reconcile_network(struct local_network *m, const Gantry__Network *n)
{
	const struct agent *a = m->agent;
	const Gantry__AgentGoals *goals = a->host.goals;
	struct net_place place = host_network_place(&a->host);
	const char **peers = mem_alloc((goals->n_peers + 1) * sizeof(*peers));
	struct err err = {0};
	int rc;

	for (size_t i = 0; i < goals->n_peers; i++)
		peers[place.n_peers++] = overlay_peer_address(a, goals->peers[i]);
	/* Each peer costs a call of the kernel, for each overlay. Hosts that join come last in the list. */
	if (m->n_peers <= place.n_peers && overlay_peers_hash(a, m->n_peers) == m->peers_hash)
		place.known_peers = m->n_peers;
	m->peers_hash = overlay_peers_hash(a, place.n_peers);
	place.peers = peers;
	place.gateway = is_network_gateway_host(a, n);
	rc = network_is_sriov(n) ? domain_devices_check_sriov_nic(n->bridge, &err)
				 : network_set_up_on_host(n, &place, &err);
	free(peers);
	m->n_peers = rc == 0 ? place.n_peers : 0;
	str_set(&m->error, rc < 0 ? err.text : NULL);
	if (rc == 0 && place.gateway) {
		ensure_dnsmasq(m);
		return;
	}
	str_set(&m->dnsmasq_error, NULL);
	if (m->serves || dnsmasq_pid(m) != 0)
		stop_dnsmasq(m);
}

static void tear_down_unwanted_networks(struct agent *a)
{
	struct local_network **at = &a->networks->made;

	while (*at) {
		struct local_network *m = *at;
		struct err err;

		if (m->unwanted && (m->serves || dnsmasq_pid(m) != 0))
			stop_dnsmasq(m);
		if (!m->unwanted || m->serves || m->starting) {
			at = &m->next;
			continue;
		}
		if (!network_is_sriov(m->network) && network_tear_down_on_host(m->network, &err) < 0)
			log_warning("network %s: %s", m->network->name, err.text);
		if (network_is_overlay(m->network))
			delete_dnsmasq_files(m);
		*at = m->next;
		gantry__network__free_unpacked(m->network, NULL);
		free(m->error);
		free(m->dnsmasq_error);
		free(m);
	}
}

/* Removes networks that were deleted while no agent ran. */
static void mark_orphaned_networks_unwanted(struct agent *a)
{
	const Gantry__AgentGoals *goals = a->host.goals;
	uint32_t *numbers = NULL;
	size_t n = 0;

	if (network_list_local_vxlan_ids(&numbers, &n, NULL) < 0)
		return;
	for (size_t i = 0; i < n; i++) {
		Gantry__Network left = GANTRY__NETWORK__INIT;
		bool known = false;

		for (size_t k = 0; k < goals->n_networks; k++)
			known |= network_is_overlay(goals->networks[k]) && goals->networks[k]->number == numbers[i];
		left.type = GANTRY__NETWORK_TYPE__NETWORK_TYPE_ISOLATED;
		left.number = numbers[i];
		if (!known)
			find_or_add_host_network(a, &left)->unwanted = true;
	}
	free(numbers);
}

/* New goals arrive whenever a domain starts or ends: most of them do not change the networks. */
static bool has_new_network_goals(struct host_networks *all, const Gantry__AgentGoals *goals)
{
	Gantry__AgentGoals part = GANTRY__AGENT_GOALS__INIT;
	struct buf packed = {0};
	bool same;

	if (all->goals_index == goals->index)
		return false;
	all->goals_index = goals->index;
	part.networks = goals->networks;
	part.n_networks = goals->n_networks;
	part.leases = goals->leases;
	part.n_leases = goals->n_leases;
	part.peers = goals->peers;
	part.n_peers = goals->n_peers;
	part.bridges = goals->bridges;
	part.n_bridges = goals->n_bridges;
	pb_pack(&part, &packed);
	same = packed.len == all->goals.len &&
	       (packed.len == 0 || memcmp(packed.data, all->goals.data, packed.len) == 0);
	buf_free(&all->goals);
	all->goals = packed;
	return !same;
}

bool host_networks_accept_goals(struct agent *a)
{
	const bool first = !a->networks;
	bool rerouted;

	if (!a->host.goals)
		return false;
	if (first) {
		a->networks = mem_alloc(sizeof(*a->networks));
		a->networks->rules = (struct nft_table){.family = "ip", .name = "gantry_networks", .has_meters = true};
		mark_orphaned_networks_unwanted(a);
	}
	rerouted = overlay_peers_update(a);
	return has_new_network_goals(a->networks, a->host.goals) || rerouted || first;
}

void host_networks_update(struct agent *a, bool changed)
{
	const Gantry__AgentGoals *goals = a->host.goals;
	uint64_t now = host_now_ms(&a->host);

	/* Called by host_links.c, at the latest when this is due again. */
	if (!changed && now < a->networks->check_ms) {
		if (a->networks->check_ms < a->host.links_check_ms)
			a->host.links_check_ms = a->networks->check_ms;
		return;
	}
	a->networks->check_ms = now + POLL_MS;
	for (struct local_network *m = a->networks->made; m; m = m->next)
		m->unwanted = true;
	for (size_t i = 0; i < goals->n_networks; i++)
		find_or_add_host_network(a, goals->networks[i])->unwanted = false;
	tear_down_unwanted_networks(a);
	for (size_t i = 0; i < goals->n_networks; i++)
		if (!waits_for_deleted_overlay(a, goals->networks[i]))
			reconcile_network(find_or_add_host_network(a, goals->networks[i]), goals->networks[i]);
	reconcile_gateway_routing(a);
}

void host_networks_repair_rules(struct agent *a)
{
	if (a->networks && a->networks->rules.text && a->host.goals)
		reconcile_gateway_routing(a);
}

void host_networks_describe_errors(const struct agent *a, struct buf *text)
{
	for (const struct local_network *m = a->networks->made; m; m = m->next)
		if (m->error && !m->unwanted)
			buf_printf(text, "%snetwork %s: %s", text->len ? "; " : "", m->network->name, m->error);
}

const char *host_networks_get_error(const struct agent *a, const Gantry__Network *n)
{
	for (const struct local_network *m = a->networks ? a->networks->made : NULL; m; m = m->next)
		if (!m->unwanted && strcmp(m->network->name, n->name) == 0 && m->network->number == n->number)
			return m->error;
	return "it has not been created yet";
}

void host_networks_report(const struct agent *a, Gantry__AgentReport *report)
{
	for (const struct local_network *m = a->networks ? a->networks->made : NULL; m; m = m->next) {
		Gantry__NetworkReport *entry;

		if (m->unwanted)
			continue;
		entry = PB_NEW(Gantry__NetworkReport, gantry__network_report__init);
		pb_set_string(&entry->name, m->network->name);
		entry->number = m->network->number;
		entry->ok = !m->error;
		pb_set_string(&entry->reason, m->error);
		PB_APPEND(report, networks, entry);
	}
}
