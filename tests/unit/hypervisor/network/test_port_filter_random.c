/* Random rule sets and random frames: the kernel's verdicts against a plain model, which is firewall_packet_verdict()
 * and a list of connections for each guest. The seed is 1 unless GANTRY_TEST_SEED has another. */
#include "tests/unit/hypervisor/network/filter_fixture.h"

#define VERSIONS 300
#define FRAMES 200 /* for each version of the rules */
#define PICK_OF(type, ...) ((type[]){__VA_ARGS__})[random() % (sizeof((type[]){__VA_ARGS__}) / sizeof(type))]
#define PICK(...) PICK_OF(int, __VA_ARGS__)
#define PICK_STRING(...) PICK_OF(const char *, __VA_ARGS__)

struct connection {
	uint8_t protocol;
	const char *guest, *peer; /* of `addresses` */
	uint16_t guest_port, peer_port;
	bool out;
};

static struct {
	struct connection *list;
	size_t n;
} known[GUESTS];

static void draw_rules(void)
{
	clear_goals();
	for (long sets = random() % 5; sets > 0; sets--) {
		struct buf rules = {0};

		for (long n = random() % 8; n > 0; n--) {
			const bool out = random() % 4 == 0;

			buf_printf(&rules, "%s %s %s %s,", out ? "out" : "in",
				   PICK_STRING("any", "tcp", "udp", "icmp", "sctp/80", "tcp/80", "tcp/81-443",
					       "udp/1-80", "udp/443", "gre", "vrrp"),
				   out ? "to" : "from",
				   PICK_STRING("any", "10.0.0.0/24", "10.0.0.2/31", "0.0.0.0/0", "192.0.2.4",
					       "fd00::/8", "::/0", "fd00::2/127", "@g1", "@g2", "@g5", "@g0"));
		}
		buf_printf(&rules, "%s", random() % 8 == 0 ? "out none" : "");
		add_set(random() % (1 << GUESTS), buf_str(&rules));
		buf_free(&rules);
	}
}

/* ---- the model ---- */

struct peer {
	int mac; /* the machine whose MAC address it has */
	const char *ip;
};

static bool owns(int guest, const char *ip)
{
	return ports[guest].ip[0] != '\0' && (ip == addresses[0][guest] || ip == addresses[1][guest]);
}

static bool peer_is(void *data, const char *group)
{
	const struct peer *peer = data;

	for (int i = 0; i < GUESTS; i++)
		if (atoi(group + strlen("@g")) & 1 << i && (peer->mac == i || owns(i, peer->ip)))
			return true;
	return false;
}

static bool is_spoofed(int sender, const struct packet *p)
{
	struct peer foreign = {p->from == sender ? -1 : p->from, owns(sender, p->source) ? NULL : p->source};

	for (size_t i = 0; i < goals->n_groups; i++)
		if (peer_is(&foreign, goals->groups[i]->peer))
			return true;
	return false;
}

static bool ip_protocol_has_ports(uint8_t protocol)
{
	return protocol == IPPROTO_TCP || protocol == IPPROTO_UDP || protocol == IPPROTO_SCTP;
}

static bool rules_allow(int guest, const struct connection *c, bool out, int peer_mac)
{
	const Gantry__FirewallDomain *d = goals->domains[guest];
	const Gantry__FirewallSet *sets[8];
	struct peer peer = {peer_mac, c->peer};
	const uint16_t port = out ? c->peer_port : c->guest_port;
	uint8_t ip[FIREWALL_IP_BYTES];
	const struct firewall_packet packet = {out, c->protocol, ip_protocol_has_ports(c->protocol) ? port : 0,
					       ip,  peer_is,	 &peer};

	assert_true(firewall_ip_parse(c->peer, ip));
	for (size_t i = 0; i < d->n_sets; i++)
		sets[i] = goals->sets[d->sets[i]];
	return firewall_packet_verdict(sets, d->n_sets, &packet).allowed;
}

static struct connection *find(int guest, const struct connection *wanted)
{
	for (size_t i = 0; i < known[guest].n; i++) {
		struct connection *c = &known[guest].list[i];

		if (c->protocol == wanted->protocol && c->guest == wanted->guest && c->peer == wanted->peer &&
		    c->guest_port == wanted->guest_port && c->peer_port == wanted->peer_port)
			return c;
	}
	return NULL;
}

static bool nic_passes(int guest, const struct packet *p, bool out)
{
	const char *destination = addresses[p->v6][p->to];
	const bool tcp = p->protocol == IPPROTO_TCP, icmp = p->protocol == (p->v6 ? IPPROTO_ICMPV6 : IPPROTO_ICMP);
	const bool opens = tcp ? p->flags == SYN : icmp && p->flags == (p->v6 ? 128 : 8);
	const int peer_mac = out ? p->to : p->from;
	struct connection c =
		out ? (struct connection){p->protocol, p->source, destination, p->source_port, p->port, out}
		    : (struct connection){p->protocol, destination, p->source, p->port, p->source_port};
	struct connection *old = find(guest, &c);

	if (old && !opens && rules_allow(guest, old, old->out, peer_mac))
		return true;
	if ((old && !opens && tcp) || !rules_allow(guest, &c, out, peer_mac))
		return false;
	if (tcp && !opens && p->source_port < 32768 && p->port >= 32768) /* it looks like a reply */
		c.out = !out;
	if (!rules_allow(guest, &c, c.out, peer_mac))
		return false;
	if (icmp && !opens)
		return true;
	if (!old) {
		known[guest].list =
			mem_realloc(known[guest].list, mem_round_up_array_capacity(known[guest].n + 1) * sizeof(c));
		old = &known[guest].list[known[guest].n++];
	}
	*old = c;
	return true;
}

static unsigned who_hears(int sender, const struct packet *p)
{
	unsigned heard = 0;

	if (sender != OUTSIDE && (is_spoofed(sender, p) || !nic_passes(sender, p, true)))
		return 0;
	for (int i = 0; i < MACHINES; i++)
		heard |= (i != sender && (i == OUTSIDE || nic_passes(i, p, false))) << i;
	return heard;
}

/* ---- the test ---- */

/* There are few different ones, so that many belong to a connection. */
static struct packet draw_packet(int sender)
{
	struct packet p = {.from = random() % 16 ? sender : random() % MACHINES, .v6 = random() % 2};
	const uint16_t client = PICK(40000, 40001), server = PICK(80, 81, 443);
	const bool reply = random() % 2;

	p.to = (sender + 1 + random() % (MACHINES - 1)) % MACHINES;
	p.source = addresses[p.v6][random() % 16 ? sender : random() % MACHINES];
	p.protocol = PICK(IPPROTO_TCP, IPPROTO_TCP, IPPROTO_UDP, IPPROTO_SCTP, IPPROTO_GRE, IPPROTO_ICMP);
	p.options = p.v6 ? random() % 3 : 0;
	p.tags = random() % 3;
	if (p.protocol == IPPROTO_ICMP) {
		p.protocol = p.v6 ? IPPROTO_ICMPV6 : IPPROTO_ICMP;
		p.flags = p.v6 ? 128 + reply : 8 * !reply;
		p.source_port = p.port = client;
	} else if (ip_protocol_has_ports(p.protocol)) {
		p.flags = PICK(SYN, ACK, ACK, SYN | ACK);
		p.source_port = reply ? server : client;
		p.port = reply ? client : server;
	}
	return p;
}

static void test_bpf_firewall_matches_reference_model(void **state)
{
	const char *seed = getenv("GANTRY_TEST_SEED");
	unsigned arrived = 0;

	srandom(seed ? atoi(seed) : 1);
	for (int version = 0; version < VERSIONS; version++) {
		if (version % 30 == 0) { /* soon all connections would be known */
			remove_filter(state);
			for (int i = 0; i < GUESTS; i++)
				known[i].n = 0;
		}
		draw_rules();
		apply();
		for (int i = 0; i < FRAMES; i++) {
			const int sender = random() % MACHINES;
			const struct packet p = draw_packet(sender);
			const unsigned expected = who_hears(sender, &p), heard = send_packet(sender, &p);

			if (heard != expected)
				fail_msg("version %d, frame %d of machine %d, %s:%u to %s:%u, protocol %u, flags %u: "
					 "heard by %#x, not by %#x",
					 version, i, sender, p.source, p.source_port, addresses[p.v6][p.to], p.port,
					 p.protocol, p.flags, heard, expected);
			arrived += heard >> p.to & 1;
		}
	}
	assert_in_range(arrived, VERSIONS * FRAMES / 5, VERSIONS * FRAMES * 4 / 5);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(test_bpf_firewall_matches_reference_model, remove_filter)};

	return cmocka_run_group_tests(tests, build_hub, NULL);
}
