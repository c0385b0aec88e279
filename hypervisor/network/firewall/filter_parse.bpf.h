/* Reads the headers of a frame, in the kernel. A part of filter.bpf.c. */
#pragma once

#include <linux/bpf.h>
#include <linux/if_ether.h>
#include <linux/in.h>
#include <linux/ip.h>
#include <linux/ipv6.h>

#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

#include "hypervisor/network/firewall/filter_tables.h"

#define MOST_VLAN_TAGS 2
#define MOST_IPV6_HEADERS 6

enum frame_kind {
	FRAME_HIDDEN,	/* it might conceal a forged address: no guest may send or receive it */
	FRAME_FOREIGN,	/* not IP, or cut short: no rule can allow it */
	FRAME_BASIC,	/* passes without a rule */
	FRAME_OPENS,	/* begins a connection: TCP's SYN, an echo request */
	FRAME_TRACKED,	/* may belong to a connection */
	FRAME_SINGLE,	/* other ICMP */
	FRAME_ERROR,	/* ICMP about another packet */
	FRAME_FRAGMENT, /* not the first one */
};

#define TCP_FIN 0x01
#define TCP_SYN 0x02
#define TCP_RST 0x04
#define TCP_ACK 0x10

struct frame {
	struct filter_ip source, destination;
	struct filter_ip claimed; /* by a neighbour advertisement */
	struct filter_mac to_mac, from_mac;
	__u32 at, end; /* offsets of the next header, and of the end */
	__u32 fragment_id;
	__u16 ether_type, source_port, destination_port;
	__u8 direction, kind, protocol, tcp_flags;
	bool is_ip, claims, fragmented;
};

static __always_inline void set_ipv4_mapped_address(struct filter_ip *ip, __u32 address)
{
	*ip = (struct filter_ip){{0, 0, bpf_htonl(0xffff), address}};
}

static __always_inline bool is_ipv4(const struct filter_ip *ip)
{
	return (ip->parts[0] | ip->parts[1] | (ip->parts[2] ^ bpf_htonl(0xffff))) == 0;
}

static __always_inline bool ip_protocol_has_ports(__u8 protocol)
{
	return protocol == IPPROTO_TCP || protocol == IPPROTO_UDP || protocol == IPPROTO_SCTP;
}

static __always_inline bool is_icmp(__u8 protocol)
{
	return protocol == IPPROTO_ICMP || protocol == IPPROTO_ICMPV6;
}

static __always_inline bool load_packet_bytes(struct __sk_buff *skb, const struct frame *f, void *to, __u32 len)
{
	return f->at + len <= f->end && bpf_skb_load_bytes(skb, f->at, to, len) == 0;
}

/* The padding behind a fragment must not pass for the header that the next fragment brings. */
static __always_inline void mark_frame_as_ip_fragment(struct frame *f, __u32 id, __u32 end)
{
	f->fragmented = true;
	f->fragment_id = id;
	if (end < f->end)
		f->end = end;
}

static __always_inline enum frame_kind parse_ipv4(struct __sk_buff *skb, struct frame *f)
{
	struct iphdr ip;

	if (!load_packet_bytes(skb, f, &ip, sizeof(ip)))
		return FRAME_FOREIGN;
	f->is_ip = true;
	set_ipv4_mapped_address(&f->source, ip.saddr);
	set_ipv4_mapped_address(&f->destination, ip.daddr);
	f->protocol = ip.protocol;
	if (ip.version != 4 || ip.ihl < 5)
		return FRAME_FOREIGN;
	if (ip.frag_off & bpf_htons(0x3fff))
		mark_frame_as_ip_fragment(f, ip.id, f->at + bpf_ntohs(ip.tot_len));
	f->at += ip.ihl * 4;
	return ip.frag_off & bpf_htons(0x1fff) ? FRAME_FRAGMENT : FRAME_TRACKED;
}

static __always_inline enum frame_kind parse_ipv6(struct __sk_buff *skb, struct frame *f)
{
	struct ipv6hdr ip;
	__u32 end;

	if (!load_packet_bytes(skb, f, &ip, sizeof(ip)))
		return FRAME_FOREIGN;
	f->is_ip = true;
	__builtin_memcpy(&f->source, &ip.saddr, sizeof(f->source));
	__builtin_memcpy(&f->destination, &ip.daddr, sizeof(f->destination));
	f->protocol = ip.nexthdr;
	f->at += sizeof(ip);
	end = f->at + bpf_ntohs(ip.payload_len);
	if (is_ipv4(&f->source) || is_ipv4(&f->destination))
		return FRAME_HIDDEN;
	for (int i = 0; i <= MOST_IPV6_HEADERS; i++) {
		const __u8 type = f->protocol;
		struct {
			__u8 next, length;
			__be16 offset;
			__u32 id;
		} header;

		if (type != IPPROTO_HOPOPTS && type != IPPROTO_ROUTING && type != IPPROTO_DSTOPTS &&
		    type != IPPROTO_FRAGMENT)
			return FRAME_TRACKED;
		if (!load_packet_bytes(skb, f, &header, sizeof(header)))
			return FRAME_FOREIGN;
		f->protocol = header.next;
		f->at += type == IPPROTO_FRAGMENT ? 8 : (header.length + 1) * 8;
		if (type != IPPROTO_FRAGMENT)
			continue;
		if (f->fragmented)
			return FRAME_HIDDEN;
		mark_frame_as_ip_fragment(f, header.id, end);
		if (header.offset & bpf_htons(0xfff8))
			return FRAME_FRAGMENT;
	}
	return FRAME_HIDDEN;
}

static __always_inline enum frame_kind classify_icmp(__u8 type)
{
	if (type == 3 || type == 11 || type == 12) /* unreachable, time exceeded, parameter problem */
		return FRAME_ERROR;
	return type == 8 ? FRAME_OPENS : type == 0 ? FRAME_TRACKED : FRAME_SINGLE;
}

static __always_inline enum frame_kind classify_icmpv6(__u8 type, __u8 direction)
{
	if (type >= 1 && type <= 4)
		return FRAME_ERROR;
	if ((type >= 130 && type <= 132) || type == 143) /* MLD */
		return FRAME_BASIC;
	if (type == 135 || type == 136) /* neighbour solicitation and advertisement */
		return FRAME_BASIC;
	if (type == (direction == FILTER_OUT ? 133 : 134)) /* router solicitation and advertisement */
		return FRAME_BASIC;
	return type == 128 ? FRAME_OPENS : type == 129 ? FRAME_TRACKED : FRAME_SINGLE;
}

static __always_inline bool is_dhcp_client_packet(const struct frame *f)
{
	const __u16 guest = f->direction == FILTER_OUT ? f->source_port : f->destination_port;
	const __u16 peer = f->direction == FILTER_OUT ? f->destination_port : f->source_port;

	return is_ipv4(&f->source) ? guest == 68 && peer == 67 : guest == 546 && peer == 547;
}

/* Needs only 8 bytes, which is all that an ICMP error has to quote. */
static __always_inline enum frame_kind parse_l4_header(struct __sk_buff *skb, struct frame *f)
{
	const bool v4 = is_ipv4(&f->source);
	union {
		__be16 parts[4];
		__u8 icmp_type;
	} header;

	if (v4 && f->protocol == IPPROTO_IGMP)
		return FRAME_BASIC;
	if (!ip_protocol_has_ports(f->protocol) && f->protocol != (v4 ? IPPROTO_ICMP : IPPROTO_ICMPV6))
		return FRAME_TRACKED;
	if (!load_packet_bytes(skb, f, &header, sizeof(header)))
		return FRAME_FOREIGN;
	f->at += sizeof(header);
	if (ip_protocol_has_ports(f->protocol)) {
		f->source_port = bpf_ntohs(header.parts[0]);
		f->destination_port = bpf_ntohs(header.parts[1]);
		return f->protocol == IPPROTO_UDP && is_dhcp_client_packet(f) ? FRAME_BASIC : FRAME_TRACKED;
	}
	f->source_port = f->destination_port = bpf_ntohs(header.parts[2]);
	if (v4)
		return classify_icmp(header.icmp_type);
	if (header.icmp_type == 136)
		f->claims = load_packet_bytes(skb, f, &f->claimed, sizeof(f->claimed));
	return classify_icmpv6(header.icmp_type, f->direction);
}

/* Reads the packet at f->at, of the type f->ether_type, and sets f->kind. Not static: the kernel verifies a global
 * function once, and not for each call. */
__noinline int parse_ip_packet(struct __sk_buff *skb, struct frame *f)
{
	if (!f)
		return 0;
	f->kind = f->ether_type == ETH_P_IP ? parse_ipv4(skb, f) : parse_ipv6(skb, f);
	if (f->kind == FRAME_TRACKED)
		f->kind = parse_l4_header(skb, f);
	return 0;
}

static __always_inline void parse_tcp_flags(struct __sk_buff *skb, struct frame *f)
{
	__u8 rest[6];

	if (!load_packet_bytes(skb, f, rest, sizeof(rest))) {
		f->kind = FRAME_FOREIGN;
		return;
	}
	f->tcp_flags = rest[5];
	if ((f->tcp_flags & (TCP_SYN | TCP_ACK)) == TCP_SYN)
		f->kind = FRAME_OPENS;
}

/* The sender counts as the source. */
static __always_inline void parse_arp(struct __sk_buff *skb, struct frame *f)
{
	__u32 sender = 0;

	f->at += 14;
	f->is_ip = load_packet_bytes(skb, f, &sender, sizeof(sender));
	set_ipv4_mapped_address(&f->source, sender);
	f->kind = FRAME_BASIC;
}

/* *f is zero except for its direction. */
static __always_inline void parse_ethernet_frame(struct __sk_buff *skb, struct frame *f)
{
	__be16 type;

	f->end = skb->len;
	if (!load_packet_bytes(skb, f, &f->to_mac, 2 * ETH_ALEN))
		return;
	f->at = 2 * ETH_ALEN;
	for (int tags = 0;; tags++) {
		if (tags > MOST_VLAN_TAGS || !load_packet_bytes(skb, f, &type, sizeof(type)))
			return;
		if (type != bpf_htons(ETH_P_8021Q) && type != bpf_htons(ETH_P_8021AD))
			break;
		f->at += 4;
	}
	f->at += sizeof(type);
	f->ether_type = bpf_ntohs(type);
	if (f->ether_type == ETH_P_IP || f->ether_type == ETH_P_IPV6)
		parse_ip_packet(skb, f);
	else if (f->ether_type == ETH_P_ARP)
		parse_arp(skb, f);
	else /* QEMU announces a guest that has moved with RARP */
		f->kind = f->ether_type == ETH_P_RARP ? FRAME_BASIC : FRAME_FOREIGN;
	if (f->kind == FRAME_TRACKED && f->protocol == IPPROTO_TCP)
		parse_tcp_flags(skb, f);
}
