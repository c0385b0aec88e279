#include "hypervisor/network/port_guard.h"

#include <arpa/inet.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "hypervisor/network/net_text.h"
#include "hypervisor/network/nft_table.h"

/* A tap hands over up to 64 KiB at once (segmentation offload), and a packet larger than the burst would never pass. */
#define BURST_LEAST_BYTES (256 * 1024)

/* Reads the next address of the list; returns its family, 0: none is left, or the rest is invalid. */
static int parse_next_allowed_guest_ip(const char **list, char address[INET6_ADDRSTRLEN])
{
	char token[INET6_ADDRSTRLEN];
	size_t len;

	*list += strspn(*list, " ");
	len = strcspn(*list, " ");
	if (len >= sizeof(token))
		return 0;
	memcpy(token, *list, len);
	token[len] = '\0';
	*list += len;
	return net_text_normalize_ip(token, address);
}

#define ROUTER_KNOWN_S 9000 /* the longest lifetime that a router may advertise */
#define ROUTERS_MOST 256

/* The sets that the rules use: one for all ports, so that their number costs hardly any time per frame or when the
 * table is loaded. */
struct guard_sets {
	struct buf rates, rated, guarded, macs, arp, ip, ip6, neighbours;
};

static void add_nft_set_element(struct buf *set, const char *ifname, const char *what)
{
	buf_printf(set, "%s\"%s\"%s", set->len ? ", " : "", ifname, what);
}

/* A neighbour advertisement may name only the guest's own addresses; nft 1.0.6 has no expression for its target
 * address, which begins 8 bytes after the header, and accepts it in no set. */
static void add_neighbour_advert_rule(struct guard_sets *s, const char *ifname, const char *address)
{
	uint8_t bytes[16];

	if (inet_pton(AF_INET6, address, bytes) != 1)
		return;
	buf_printf(&s->neighbours, "\t\tiifname \"%s\" icmpv6 type nd-neighbor-advert @th,64,128 0x", ifname);
	for (size_t i = 0; i < sizeof(bytes); i++)
		buf_printf(&s->neighbours, "%02x", bytes[i]);
	buf_printf(&s->neighbours, " accept\n");
}

/* A NIC without a MAC address, or with an invalid one, may send nothing: its port is guarded, and has no address. */
static void add_anti_spoofing_port(struct guard_sets *s, const struct port_guard *p)
{
	char address[INET6_ADDRSTRLEN], mac[NET_TEXT_MAC_BYTES], what[2 * INET6_ADDRSTRLEN];
	const char *list = p->ip;
	int family;

	add_nft_set_element(&s->guarded, p->ifname, "");
	if (!net_text_normalize_mac(p->mac, mac))
		return;
	snprintf(what, sizeof(what), " . %s", mac);
	add_nft_set_element(&s->macs, p->ifname, what);
	/* The guest asks whether somebody has an address. */
	snprintf(what, sizeof(what), " . %s . 0.0.0.0", mac);
	add_nft_set_element(&s->arp, p->ifname, what);
	while ((family = parse_next_allowed_guest_ip(&list, address)) > 0) {
		snprintf(what, sizeof(what), " . %s", address);
		add_nft_set_element(family == AF_INET ? &s->ip : &s->ip6, p->ifname, what);
		if (family == AF_INET6)
			add_neighbour_advert_rule(s, p->ifname, address);
		snprintf(what, sizeof(what), " . %s . %s", mac, address);
		if (family == AF_INET)
			add_nft_set_element(&s->arp, p->ifname, what);
	}
}

static bool has_anti_spoofing(const struct port_guard *p)
{
	return p->ip[0] != '\0' || p->in_subnet;
}

/* A name that cannot be written never reaches this: tap_create() refuses it. */
static bool has_rate_limit_or_anti_spoofing(const struct port_guard *p)
{
	return (p->rate_bytes_per_s != 0 || has_anti_spoofing(p)) && net_text_is_ifname(p->ifname);
}

static void add_nic_rate_limit_rule(struct guard_sets *s, const struct port_guard *p, size_t i)
{
	uint64_t burst = p->burst_bytes > BURST_LEAST_BYTES ? p->burst_bytes : BURST_LEAST_BYTES;
	char what[40];

	snprintf(what, sizeof(what), " : jump rate%zu", i);
	add_nft_set_element(&s->rated, p->ifname, what);
	buf_printf(&s->rates, "\tchain rate%zu {\n\t\tlimit rate over %llu bytes/second burst %llu bytes drop\n\t}\n",
		   i, (unsigned long long)p->rate_bytes_per_s, (unsigned long long)burst);
}

static void write_nft_set(struct buf *out, const char *name, const char *type, struct buf *elements)
{
	buf_printf(out, "\tset %s {\n\t\ttype ifname . %s\n", name, type);
	if (elements->len != 0)
		buf_printf(out, "\t\telements = { %s }\n", buf_str(elements));
	buf_printf(out, "\t}\n");
}

/* Frames that no rule names are dropped, VLAN tags too. The most frequent ones come first. RARP (0x8035) is how QEMU
 * announces a guest that has moved. 0.0.0.0 requests an address (DHCP), :: does the same in IPv6. Only the guest knows
 * how it creates its addresses in fe80::/10: not all are derived from the MAC address. It may use any except those of
 * the routers, which are identified by such addresses, and are learnt from their advertisements. In the netdev family
 * only guests are seen. */
static void write_anti_spoofing_rules(struct buf *out, struct guard_sets *s, enum port_guard_family family)
{
	const char *not_router = family == GUARD_NETDEV ? ""
							: "\t\t@nh,64,128 @" NFT_LEARNT " drop\n"
							  "\t\ticmpv6 type nd-neighbor-advert @th,64,128 @" NFT_LEARNT
							  " drop\n";

	if (family == GUARD_BRIDGE)
		buf_printf(out,
			   "\tset " NFT_LEARNT " {\n\t\ttypeof @th,64,128\n\t\tflags dynamic,timeout\n"
			   "\t\ttimeout %ds\n\t\tsize %d\n\t}\n",
			   ROUTER_KNOWN_S, ROUTERS_MOST);
	write_nft_set(out, "mac_of", "ether_addr", &s->macs);
	write_nft_set(out, "arp_of", "ether_addr . ipv4_addr", &s->arp);
	write_nft_set(out, "ip4_of", "ipv4_addr", &s->ip);
	write_nft_set(out, "ip6_of", "ipv6_addr", &s->ip6);
	buf_printf(out,
		   "\tchain guarded {\n"
		   "\t\tiifname . ether saddr != @mac_of drop\n"
		   "\t\tip protocol tcp iifname . ip saddr @ip4_of accept\n"
		   "\t\tether type 0x8035 accept\n"
		   "\t\tether type arp iifname . arp saddr ether . arp saddr ip @arp_of accept\n"
		   "\t\tip saddr 0.0.0.0 udp dport 67 accept\n"
		   "\t\tudp sport 67 drop\n"
		   "\t\tiifname . ip saddr @ip4_of accept\n"
		   "\t\tether type != ip6 drop\n"
		   "\t\ticmpv6 type { nd-router-advert, nd-redirect } drop\n"
		   "\t\tudp sport 547 drop\n" /* DHCPv6's answers */
		   "%s"
		   "\t\tip6 saddr != { ::, fe80::/10 } iifname . ip6 saddr != @ip6_of drop\n"
		   "\t\ticmpv6 type nd-neighbor-advert @th,64,10 0x3fa accept\n" /* fe80::/10 */
		   "%s"
		   "\t\ticmpv6 type nd-neighbor-advert drop\n"
		   "\t\taccept\n\t}\n",
		   not_router, buf_str(&s->neighbours));
}

/* The first rules. A chain of the netdev family sees only interfaces that existed when it was created. */
static void write_nft_hook_chain(struct buf *out, const struct port_guard *ports, size_t n,
				 enum port_guard_family family)
{
	buf_printf(out, "\tchain from_guests {\n\t\ttype filter hook ");
	if (family == GUARD_BRIDGE) {
		buf_printf(out, "prerouting priority -300; policy accept;\n");
		return;
	}
	buf_printf(out, "ingress devices = { ");
	for (size_t i = 0; i < n; i++)
		if (has_rate_limit_or_anti_spoofing(&ports[i]))
			buf_printf(out, "\"%s\", ", ports[i].ifname);
	buf_printf(out, "} priority -300; policy accept;\n");
	for (size_t i = 0; i < n; i++)
		buf_printf(out, "\t\t# %s is interface %u\n", ports[i].ifname, if_nametoindex(ports[i].ifname));
}

char *port_guard_build_nft_rules(const struct port_guard *ports, size_t n, enum port_guard_family family)
{
	struct guard_sets s = {0};
	struct buf out = {0};
	char *text = NULL;

	for (size_t i = 0; i < n; i++) {
		if (!has_rate_limit_or_anti_spoofing(&ports[i]))
			continue;
		if (ports[i].rate_bytes_per_s != 0)
			add_nic_rate_limit_rule(&s, &ports[i], i);
		if (has_anti_spoofing(&ports[i]))
			add_anti_spoofing_port(&s, &ports[i]);
	}
	if (s.guarded.len != 0)
		write_anti_spoofing_rules(&out, &s, family);
	if (s.guarded.len != 0 || s.rated.len != 0) {
		buf_printf(&out, "%s", buf_str(&s.rates));
		write_nft_hook_chain(&out, ports, n, family);
		if (s.rated.len != 0)
			buf_printf(&out, "\t\tiifname vmap { %s }\n", buf_str(&s.rated));
		if (s.guarded.len != 0)
			buf_printf(&out, "\t\tiifname { %s } goto guarded\n", buf_str(&s.guarded));
		/* Of routers; @nh,64,128 is the sender. */
		if (s.guarded.len != 0 && family == GUARD_BRIDGE)
			buf_printf(&out, "\t\ticmpv6 type nd-router-advert update @" NFT_LEARNT " { @nh,64,128 }\n");
		buf_printf(&out, "\t}\n");
		text = str_dup(buf_str(&out));
	}
	buf_free(&out);
	for (struct buf *b = &s.rates; b <= &s.neighbours; b++)
		buf_free(b);
	return text;
}
