/* The load of `tools/bench network`, in network namespaces of its own (root): how long a port with rules takes to be
 * attached to a bridge beside others that have some, and what the rules cost: TCP from a guest's namespace to another
 * over the bridge, with and without them in turn. With the argument "firewall" the load of `tools/bench firewall`: the
 * same for the guests' firewall, and how long a change takes with 1000 taps. Prints one JSON line. */
#include <arpa/inet.h>
#include <netinet/ether.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "lib/cluster/firewall.h"
#include "lib/base/buf.h"
#include "hypervisor/network/bridge.h"
#include "hypervisor/network/firewall/port_filter.h"
#include "hypervisor/network/nft_table.h"
#include "hypervisor/network/port_guard.h"
#include "lib/pb/pb.h"

#define BRIDGE "pbr0"
#define OTHERS 20 /* ports of other domains */
#define ATTACHED 25
#define TURNS 150
#define SETTLE_US 5000
#define TURN_US 50000
#define PORT 5001
#define GUEST_MAC "02:16:3e:00:00:05"
#define PEER_MAC "02:16:3e:00:00:01"
#define FIREWALL_RULES 100
#define FIREWALL_TAPS 1000
#define FIREWALL_CHANGES 15

static struct nft_table table = {.family = "bridge", .name = "gantry"};
static struct port_guard ports[OTHERS + 1];
static _Atomic uint64_t *arrived;

static void die(const char *what)
{
	perror(what);
	exit(1);
}

static void run(const char *command)
{
	if (system(command) != 0)
		die(command);
}

static void must(int rc, const struct err *err)
{
	if (rc >= 0)
		return;
	fprintf(stderr, "%s\n", err->text);
	exit(1);
}

static double now(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static int compare(const void *a, const void *b)
{
	double x = *(const double *)a, y = *(const double *)b;

	return (x > y) - (x < y);
}

static double median(double *list, size_t n)
{
	qsort(list, n, sizeof(*list), compare);
	return list[n / 2];
}

/* As the agent does when a domain starts. */
static void attach(size_t i)
{
	struct err err = {0};
	char *text;

	must(bridge_ensure(BRIDGE, NULL, &err), &err);
	must(tap_create(ports[i].ifname, BRIDGE, 0, 1, &err), &err);
	text = port_guard_build_nft_rules(ports, i + 1, GUARD_BRIDGE);
	must(nft_table_replace(&table, text, &err), &err);
	free(text);
}

static double attach_ms(void)
{
	double took[ATTACHED];
	struct err err = {0};

	for (size_t i = 0; i <= OTHERS; i++) {
		ports[i] = (struct port_guard){.ifname = str_printf("vif%zu.0", i),
					       .mac = str_printf("02:16:3e:00:01:%02zx", i),
					       .ip = str_printf("10.9.1.%zu 2001:db8::%zu", i + 1, i + 1),
					       .rate_bytes_per_s = 1000000};
		if (i < OTHERS)
			attach(i);
	}
	for (size_t i = 0; i < ATTACHED; i++) {
		double since = now();
		char *text;

		attach(OTHERS);
		took[i] = (now() - since) * 1000;
		must(tap_delete(ports[OTHERS].ifname, &err), &err);
		text = port_guard_build_nft_rules(ports, OTHERS, GUARD_BRIDGE);
		must(nft_table_replace(&table, text, &err), &err);
		free(text);
	}
	return median(took, ATTACHED);
}

/* The end of a cable, in a namespace of its own; returns its socket to the other. */
static int in_namespace(const char *address, bool connects, const int ready[2], const int go[2])
{
	struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(PORT)};
	char command[200], byte = 0;
	int fd;

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (unshare(CLONE_NEWNET) < 0 || write(ready[1], &byte, 1) != 1 || read(go[0], &byte, 1) != 1)
		die("a namespace");
	snprintf(command, sizeof(command), "ip addr add %s/24 dev end && ip link set end up", address);
	run(command);
	fd = socket(AF_INET, SOCK_STREAM, 0);
	inet_pton(AF_INET, "10.9.0.1", &at.sin_addr);
	if (connects) {
		while (connect(fd, (struct sockaddr *)&at, sizeof(at)) < 0)
			usleep(100000);
		return fd;
	}
	if (bind(fd, (struct sockaddr *)&at, sizeof(at)) < 0 || listen(fd, 1) < 0)
		die("listen");
	return accept(fd, NULL, NULL);
}

/* One end of the connection; the host's end of its cable is `port`. */
static pid_t begin(const char *port, const char *address, const char *mac, bool sends)
{
	static char data[1 << 18];
	char command[300], byte = 0;
	int ready[2], go[2];
	pid_t pid;

	if (pipe(ready) < 0 || pipe(go) < 0 || (pid = fork()) < 0)
		die("fork");
	if (pid == 0) {
		int fd = in_namespace(address, sends, ready, go);
		ssize_t n;

		while ((n = sends ? write(fd, data, sizeof(data)) : read(fd, data, sizeof(data))) > 0)
			if (!sends)
				atomic_fetch_add(arrived, (uint64_t)n);
		_exit(0);
	}
	if (read(ready[0], &byte, 1) != 1)
		die("a namespace");
	snprintf(command, sizeof(command),
		 "ip link add %s type veth peer name end address %s netns %d && ip link set %s master " BRIDGE " up",
		 port, mac, (int)pid, port);
	run(command);
	if (write(go[1], &byte, 1) != 1)
		die("a namespace");
	return pid;
}

static double bytes_per_s(void (*set_rules)(bool on), bool on)
{
	uint64_t before;
	double since;

	set_rules(on);
	usleep(SETTLE_US);
	before = atomic_load(arrived);
	since = now();
	usleep(TURN_US);
	return (double)(atomic_load(arrived) - before) / (now() - since);
}

/* Measures from the port "vifguest" to the port "outside". */
static void compare_rates(void (*set_rules)(bool on), double *ret_with, double *ret_without)
{
	double with[TURNS], without[TURNS];
	pid_t ends[2];

	arrived = mmap(NULL, sizeof(*arrived), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	ends[0] = begin("outside", "10.9.0.1", PEER_MAC, false);
	ends[1] = begin("vifguest", "10.9.0.2", GUEST_MAC, true);
	for (int i = 0; i < 100 && atomic_load(arrived) == 0; i++)
		usleep(100000);
	if (atomic_load(arrived) == 0)
		die("nothing arrives");
	for (size_t i = 0; i < TURNS; i++) {
		/* Each is as often the first. */
		if (i % 2)
			without[i] = bytes_per_s(set_rules, false);
		with[i] = bytes_per_s(set_rules, true);
		if (i % 2 == 0)
			without[i] = bytes_per_s(set_rules, false);
	}
	for (size_t i = 0; i < 2; i++)
		kill(ends[i], SIGKILL);
	*ret_with = median(with, TURNS);
	*ret_without = median(without, TURNS);
}

static void set_guard(bool on)
{
	const struct port_guard guest = {.ifname = "vifguest", .mac = GUEST_MAC, .ip = "10.9.0.2 2001:db8::2"};
	char *text = on ? port_guard_build_nft_rules(&guest, 1, GUARD_BRIDGE) : NULL;
	struct err err = {0};

	must(nft_table_replace(&table, text, &err), &err);
	free(text);
}

/* ---- the firewall ---- */

static struct filter_port nics[FIREWALL_TAPS] = {{"vifguest", "guest", GUEST_MAC, "10.9.0.2"},
						 {"outside", "peer", PEER_MAC, "10.9.0.1"}};
static Gantry__FirewallGoals goals = GANTRY__FIREWALL_GOALS__INIT;
static struct port_filter *filter;

/* All domains use one set, and are the peer of its rules. Only the last two rules allow the connection. */
static void make_goals(void)
{
	Gantry__FirewallSet *set = PB_NEW(Gantry__FirewallSet, gantry__firewall_set__init);
	Gantry__FirewallGroup *group = PB_NEW(Gantry__FirewallGroup, gantry__firewall_group__init);
	struct buf macs = {0}, ips = {0};
	uint8_t ip[FIREWALL_IP_BYTES];

	for (size_t i = 0; i < FIREWALL_RULES; i++) {
		Gantry__FirewallRule *rule = PB_NEW(Gantry__FirewallRule, gantry__firewall_rule__init);

		rule->id = i + 1;
		rule->direction = i % 2;
		rule->protocol = GANTRY__FIREWALL_PROTOCOL__FIREWALL_PROTOCOL_TCP;
		rule->port_first = rule->port_last = PORT + (FIREWALL_RULES - 1 - i) / 2;
		rule->peer = group->peer = "@all";
		PB_APPEND(set, rules, rule);
	}
	for (size_t i = 0; i < FIREWALL_TAPS; i++) {
		Gantry__FirewallDomain *d = PB_NEW(Gantry__FirewallDomain, gantry__firewall_domain__init);

		if (!nics[i].ifname)
			nics[i] = (struct filter_port){str_printf("vif%zu.0", i), str_printf("domain%zu", i),
						       str_printf("02:16:3e:01:%02zx:%02zx", i / 256, i % 256),
						       str_printf("10.8.%zu.%zu", i / 256, i % 256)};
		d->uuid = (char *)nics[i].uuid;
		pb_u32_append(&d->sets, &d->n_sets, 0);
		PB_APPEND(&goals, domains, d);
		buf_append(&macs, ether_aton(nics[i].mac), ETH_ALEN);
		if (firewall_ip_parse(nics[i].ip, ip))
			buf_append(&ips, ip, sizeof(ip));
	}
	group->macs = (ProtobufCBinaryData){macs.len, macs.data};
	group->ips = (ProtobufCBinaryData){ips.len, ips.data};
	PB_APPEND(&goals, sets, set);
	PB_APPEND(&goals, groups, group);
}

static void set_firewall(bool on)
{
	struct err err = {0};

	if (!on)
		port_filter_detach_from_taps(nics, 2);
	must(port_filter_set_rules(filter, &goals, nics, on ? 2 : 0, &err), &err);
}

/* Each change has another rule, one member fewer, and one domain that loses or gets its set: all tables are written. */
static double change_ms(double *ret_attach_ms)
{
	double took[FIREWALL_CHANGES + 1];
	struct flow_log log = {0};
	struct err err = {0};

	for (size_t i = 2; i < FIREWALL_TAPS; i++)
		must(tap_create(nics[i].ifname, NULL, 0, 1, &err), &err);
	for (size_t i = 0; i <= FIREWALL_CHANGES; i++) {
		const double since = now();

		goals.sets[0]->rules[0]->port_last++;
		goals.groups[0]->macs.len -= ETH_ALEN;
		goals.domains[2]->n_sets ^= 1;
		port_filter_collect_flows(filter, &log, 1);
		must(port_filter_set_rules(filter, &goals, nics, FIREWALL_TAPS, &err), &err);
		took[i] = (now() - since) * 1000;
	}
	*ret_attach_ms = took[0];
	return median(took + 1, FIREWALL_CHANGES);
}

static void measure_firewall(void)
{
	double with, without, attached, changed;
	struct err err = {0};

	make_goals();
	must(bridge_ensure(BRIDGE, NULL, &err), &err);
	must(port_filter_load_bpf(nics, 0, &filter, &err), &err);
	compare_rates(set_firewall, &with, &without);
	changed = change_ms(&attached);
	printf("{\"rate_ratio\": %.4f, \"with_mib_s\": %.0f, \"without_mib_s\": %.0f, \"host_ms\": %.1f, "
	       "\"attach_all_ms\": %.0f}\n",
	       with / without, with / (1 << 20), without / (1 << 20), changed, attached);
}

int main(int argc, char **argv)
{
	double attached, with, without;

	if (unshare(CLONE_NEWNET) < 0)
		die("a network namespace");
	if (argc > 1 && strcmp(argv[1], "firewall") == 0) {
		measure_firewall();
		return 0;
	}
	attached = attach_ms();
	compare_rates(set_guard, &with, &without);
	printf("{\"attach_ms\": %.2f, \"rules_cost\": %.4f, \"with_mib_s\": %.0f, \"without_mib_s\": %.0f}\n", attached,
	       1 - with / without, with / (1 << 20), without / (1 << 20));
	return 0;
}
