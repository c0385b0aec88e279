/* The tables that the firewall's program in the kernel (filter.bpf.c) shares with the agent. Keys are compared as
 * bytes, so all padding is explicit and zero. Ports are in the host's byte order. */
#pragma once

#include <linux/types.h>

#include "lib/base/limits.h"

/* The values of FirewallDirection. Frames and connections have only the first two. */
enum { FILTER_IN, FILTER_OUT, FILTER_INFRA, FILTER_SPOOF };

#define FILTER_VXLAN_PORT 4789

struct filter_ip { /* IPv4 as ::ffff:a.b.c.d */
	__u32 parts[4];
};

struct filter_mac {
	__u16 parts[3];
};

/* ---- Written by the agent. Each of these tables has two halves, of which the program reads one. ---- */

enum filter_table { FILTER_NICS, FILTER_OWNED, FILTER_RULES, FILTER_MEMBERS, FILTER_PREFIXES, FILTER_TABLES };

/* The state is one word, so that one store changes all tables. Bit i is the half of table i in use. The bits above
 * count: they are odd while the agent writes the other halves. */
#define FILTER_HALF(state, table) ((__u32)((state) >> (table)) & 1)
#define FILTER_STEP (1ull << FILTER_TABLES)
#define FILTER_GENERATION(state) ((__u32)((state) / (2 * FILTER_STEP)))

struct filter_nic_key {
	__u32 half, ifindex;
};
struct filter_nic {
	struct filter_mac mac;
	__u8 closed[2];	 /* by direction: only rules allow connections */
	__u32 gateway;	 /* of its network, in network byte order; 0: none */
	__u16 may_spoof; /* it has such a rule */
	__u16 n_sets;
	__u8 sets[LIMIT_FIREWALL_SETS];
};

/* An address in the ip= of a NIC. */
struct filter_owned_key {
	__u32 half, ifindex;
	struct filter_ip ip;
};

enum filter_peer { FILTER_PEER_ANY, FILTER_PEER_IPV4, FILTER_PEER_IPV6, FILTER_PEER_GROUP };

struct filter_rule_key {
	__u32 half;
	__u16 set, position;
};
struct filter_rule {
	__u32 id;
	__u8 direction;
	__u8 protocol; /* IANA's number; ICMP includes ICMPv6; 0: any */
	__u8 peer;     /* enum filter_peer */
	__u8 padding;
	__u16 port_first, port_last;
	__u32 group;
	struct filter_ip ip, mask;
};

#define FILTER_ANY_GROUP 0 /* has the members of all others */

struct filter_member_key {
	__u32 half;
	__u16 group;
	__u16 is_mac;
	union {
		struct filter_ip ip;
		struct filter_mac mac;
	};
};

enum filter_family { FILTER_IPV4, FILTER_IPV6, FILTER_MAC };

/* An address or subnet of the infrastructure, in a table that finds the longest prefix. */
struct filter_prefix_key {
	__u32 bits; /* of all that follows */
	__u32 half, family;
	union {
		struct filter_ip ip;
		struct filter_mac mac;
	};
};
#define FILTER_PREFIX_BITS(address_bits) (64 + (address_bits))

/* ---- Written by the program. ---- */

/* Has a table of connections for each tap, by its ifindex, so that a guest can replace only its own connections. The
 * next agent takes it over if its name is the same. Give it a new name when a layout changes. */
#define FILTER_CONNECTIONS connections_2
#define FILTER_TCP_IDLE_S (5 * 24 * 3600) /* as in the connection tracking of Linux */

struct filter_connection_key {
	__u32 ifindex;
	struct filter_ip guest, peer;
	__u16 guest_port, peer_port; /* ICMP echo: both are its identifier */
	__u8 protocol;
	__u8 fragments; /* not 0: stands for the fragments of one packet: 1 + their direction; the ports are its ID */
	__u16 padding;
};
struct filter_connection {
	__u32 generation;		/* whose rules have allowed it, for peer_macs */
	__u32 guest_generation;		/* in which the guest's IP address and guest_mac were not spoofed */
	__u32 expires_s;		/* CLOCK_MONOTONIC, like the next one */
	__u32 counted_s;		/* when its flow was last marked as seen */
	struct filter_mac peer_macs[2]; /* by direction: routers may differ */
	struct filter_mac guest_mac;
	__u8 direction;
	__u8 replied;
	__u8 finished[2]; /* by direction: TCP's FIN was seen */
	__u16 padding;
};

enum filter_verdict { FILTER_ALLOWED, FILTER_REFUSED, FILTER_SPOOFED };

/* The value is a __u64: FirewallFlow.count. */
struct filter_flow_key {
	__u32 ifindex;
	__u8 verdict, direction, protocol;
	__u8 is_ip; /* otherwise the port is the EtherType */
	__u16 port;
	struct filter_mac peer_mac;
	struct filter_ip peer;
};

enum filter_counter {
	FILTER_COUNT_RULE,    /* connections; `which` is the rule's ID */
	FILTER_COUNT_REFUSED, /* frames; `which` is the direction */
	FILTER_COUNT_FLOWS,   /* new flows, of which the first LIMIT_FIREWALL_FLOWS are kept; `which`: 1 for refused */
};

/* The value is a __u64. */
struct filter_counter_key {
	__u32 ifindex, counter, which;
};
