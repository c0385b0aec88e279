/* For the tests of the port filter: three guests and a machine outside, all on taps of one hub, in the test's own
 * network namespace. The kernel delivers a frame before write() returns. Needs root. */
#pragma once

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <netinet/ether.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <cmocka.h>

#include "lib/cluster/firewall.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "hypervisor/network/bridge.h"
#include "hypervisor/network/firewall/port_filter.h"
#include "lib/pb/pb.h"

enum { APP, DB, ATTACKER, GUESTS, OUTSIDE = GUESTS, MACHINES };
enum { FIN = 0x01, SYN = 0x02, ACK = 0x10 };

/* The cluster knows only the addresses of the first. */
static const struct filter_port ports[MACHINES] = {
	[APP] = {"vif0", "app", "02:00:00:00:00:01", "10.0.0.1 fd00::1"},
	[DB] = {"vif1", "db", "02:00:00:00:00:02", ""},
	[ATTACKER] = {"vif2", "thief", "02:00:00:00:00:03", ""},
	[OUTSIDE] = {"vif3", "", "02:00:00:00:00:04", ""},
};
static const char *const addresses[2][MACHINES] = {{"10.0.0.1", "10.0.0.2", "10.0.0.3", "192.0.2.4"},
						   {"fd00::1", "fd00::2", "fd00::3", "2001:db8::4"}};
static int taps[MACHINES];
static struct port_filter *filter;
static Gantry__FirewallGoals *goals;
static uint32_t last_rule_id;

/* ---- frames ---- */

static void put16(struct buf *b, unsigned value)
{
	buf_append(b, &(uint16_t){htons(value)}, 2);
}

static void put_ip(struct buf *b, const char *text)
{
	uint8_t ip[16];

	assert_true(firewall_ip_parse(text, ip));
	buf_append(b, strchr(text, ':') ? ip : ip + 12, strchr(text, ':') ? 16 : 4);
}

/* The machines are those whose addresses it has, whoever sends it. */
struct packet {
	int from, to;
	bool v6;
	uint8_t protocol;
	uint16_t source_port, port; /* ICMP: the first is the identifier */
	uint8_t flags;		    /* TCP; ICMP: the type */
	const char *source;	    /* instead of that of `from` */
	uint16_t id, fragment;	    /* fragment: as in IPv4, 0x2000 (more follow) and the offset */
	unsigned options;	    /* IPv6: extension headers */
	unsigned tags;		    /* VLAN */
	const struct buf *more;	    /* behind 8 bytes of ICMP */
	const char *destination;    /* instead of that of `to` */
};

static void put_ip_packet(struct buf *b, const struct packet *p)
{
	const bool icmp = p->protocol == IPPROTO_ICMP || p->protocol == IPPROTO_ICMPV6;
	const unsigned size = 8 + (p->more ? p->more->len : 16);
	const uint8_t behind_options = p->fragment ? IPPROTO_FRAGMENT : p->protocol;
	const uint8_t rest[16] = {[4] = 0x50, [5] = p->flags};

	put16(b, p->v6 ? 0x6000 : 0x4500);
	put16(b, p->v6 ? 0 : 20 + size);
	put16(b, p->v6 ? size + 8 * (p->options + !!p->fragment) : p->id);
	put16(b, p->v6 ? (p->options ? IPPROTO_DSTOPTS : behind_options) << 8 | 255 : p->fragment);
	if (!p->v6)
		buf_append(b, (uint8_t[]){64, p->protocol, 0, 0}, 4);
	put_ip(b, p->source ? p->source : addresses[p->v6][p->from]);
	put_ip(b, p->destination ?: addresses[p->v6][p->to]);
	for (unsigned i = 1; i <= p->options; i++)
		buf_append(b, (uint8_t[8]){i < p->options ? IPPROTO_DSTOPTS : behind_options}, 8);
	if (p->v6 && p->fragment) {
		put16(b, p->protocol << 8);
		put16(b, (p->fragment & 0x1fff) << 3 | p->fragment >> 13);
		put16(b, 0);
		put16(b, p->id);
	}
	put16(b, icmp ? p->flags << 8 : p->source_port);
	put16(b, icmp ? 0 : p->port);
	put16(b, icmp ? p->source_port : 0);
	put16(b, 0);
	buf_append(b, p->more ? p->more->data : rest, size - 8);
}

static void put_ethernet(struct buf *b, int from, int to, unsigned tags, unsigned type)
{
	buf_append(b, ether_aton(ports[to].mac), 6);
	buf_append(b, ether_aton(ports[from].mac), 6);
	for (unsigned i = 0; i < tags; i++)
		buf_append(b, "\x81\x00\x00\x07", 4);
	put16(b, type);
}

/* Sends the frame and frees it. Bit i of the result: machine i has received it. */
static unsigned send_frame(int sender, struct buf *frame)
{
	uint8_t got[2048];
	unsigned heard = 0;

	assert_int_equal(write(taps[sender], frame->data, frame->len), frame->len);
	for (int i = 0; i < MACHINES; i++)
		for (ssize_t n; (n = read(taps[i], got, sizeof(got))) > 0;)
			heard |= ((size_t)n == frame->len && memcmp(got, frame->data, frame->len) == 0) << i;
	buf_free(frame);
	return heard;
}

static unsigned send_packet(int sender, const struct packet *p)
{
	struct buf frame = {0};

	put_ethernet(&frame, p->from, p->to, p->tags, p->v6 ? ETH_P_IPV6 : ETH_P_IP);
	put_ip_packet(&frame, p);
	return send_frame(sender, &frame);
}

static bool arrives(const struct packet *p)
{
	return send_packet(p->from, p) & 1u << p->to;
}
#define ARRIVES(...) arrives(&(struct packet){__VA_ARGS__})

/* ---- goals ---- */

/* "@gN" names the guests in the bits of N. */
static void add_group(const char *peer)
{
	Gantry__FirewallGroup *group;
	struct buf macs = {0}, ips = {0};
	uint8_t ip[16];

	for (size_t i = 0; i < goals->n_groups; i++)
		if (strcmp(goals->groups[i]->peer, peer) == 0)
			return;
	for (int i = 0; i < GUESTS; i++) {
		if (!(atoi(peer + strlen("@g")) & 1 << i))
			continue;
		buf_append(&macs, ether_aton(ports[i].mac), 6);
		for (int v6 = 0; v6 < 2 && ports[i].ip[0] != '\0'; v6++)
			if (firewall_ip_parse(addresses[v6][i], ip))
				buf_append(&ips, ip, sizeof(ip));
	}
	group = PB_NEW(Gantry__FirewallGroup, gantry__firewall_group__init);
	pb_set_string(&group->peer, peer);
	group->macs = (ProtobufCBinaryData){macs.len, macs.data};
	group->ips = (ProtobufCBinaryData){ips.len, ips.data};
	PB_APPEND(goals, groups, group);
}

/* Adds a set for the guests in these bits. rules: separated by commas. */
static void add_set(unsigned guests, const char *rules)
{
	Gantry__FirewallSet *set = PB_NEW(Gantry__FirewallSet, gantry__firewall_set__init);
	_cleanup_free_ char *text = str_dup(rules);
	char *rest = NULL;

	set->name = str_printf("set%03zu", goals->n_sets);
	for (char *line = strtok_r(text, ",", &rest); line; line = strtok_r(NULL, ",", &rest)) {
		Gantry__FirewallRule *rule;
		struct err err = {0};
		const char *tokens[4];
		size_t n = 0;

		for (char *token = strtok(line, " "); token; token = strtok(NULL, " "))
			tokens[n++] = token;
		if (firewall_rule_parse(tokens, n, &rule, &err) < 0)
			fail_msg("%s: %s", rules, err.text);
		rule->id = ++last_rule_id;
		if (rule->peer[0] == '@')
			add_group(rule->peer);
		PB_APPEND(set, rules, rule);
	}
	for (int i = 0; i < GUESTS; i++)
		if (guests & 1u << i)
			pb_u32_append(&goals->domains[i]->sets, &goals->domains[i]->n_sets, goals->n_sets);
	PB_APPEND(goals, sets, set);
}

static void clear_goals(void)
{
	if (goals)
		gantry__firewall_goals__free_unpacked(goals, NULL);
	goals = PB_NEW(Gantry__FirewallGoals, gantry__firewall_goals__init);
	for (int i = 0; i < GUESTS; i++) {
		PB_APPEND(goals, domains, PB_NEW(Gantry__FirewallDomain, gantry__firewall_domain__init));
		pb_set_string(&goals->domains[i]->uuid, ports[i].uuid);
	}
}

static void apply(void)
{
	struct err err = {0};

	if ((!filter && port_filter_load_bpf(ports, GUESTS, &filter, &err) < 0) ||
	    port_filter_set_rules(filter, goals, ports, GUESTS, &err) < 0)
		fail_msg("%s", err.text);
}

/* ---- fixtures ---- */

static int open_tap(const char *name)
{
	struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI};
	int fd = open("/dev/net/tun", O_RDWR | O_CLOEXEC | O_NONBLOCK);

	strcpy(request.ifr_name, name);
	assert_int_equal(ioctl(fd, TUNSETIFF, &request), 0);
	return fd;
}

static int build_hub(void **state)
{
	struct err err = {0};
	int ready = 0;

	if (unshare(CLONE_NEWNET) < 0) {
		print_message("skipped: no network namespace: %s\n", strerror(errno));
		exit(77);
	}
	/* The bridge must neither learn addresses nor look into packets. */
	assert_int_equal(system("for f in /proc/sys/net/bridge/bridge-nf-call-*; do [ ! -e $f ] || echo 0 > $f; done; "
				"ip link add hub up type bridge ageing_time 0 mcast_snooping 0"),
			 0);
	for (int i = 0; i < MACHINES; i++) {
		if (tap_create(ports[i].ifname, "hub", 0, 1, &err) < 0)
			fail_msg("%s", err.text);
		taps[i] = open_tap(ports[i].ifname);
	}
	/* While another CPU runs a tap's qdisc, for the kernel's own IPv6 frames, it would deliver ours too, later. */
	assert_int_equal(system("for i in 0 1 2 3; do tc qdisc replace dev vif$i root noqueue || exit; done"), 0);
	/* A port takes part in its bridge a moment after the tap was opened. */
	for (int tries = 0; ready < MACHINES && tries < 6000; tries++, usleep(10000))
		for (ready = 0; ready < MACHINES && ARRIVES(ready, (ready + 1) % MACHINES);)
			ready++;
	assert_int_equal(ready, MACHINES);
	clear_goals();
	return 0;
}

/* The next test begins without connections. */
static int remove_filter(void **state)
{
	port_filter_detach_from_taps(ports, GUESTS);
	port_filter_free(TAKE_PTR(filter));
	clear_goals();
	last_rule_id = 0;
	return 0;
}
