/* The kinds of networks: how users write a network, how the model stores it, and the names of its interfaces on the
 * hosts. The directory network/ sets them up. Pure. */
#pragma once

#include <stdint.h>

#include "lib/base/err.h"
#include "proto/model.pb-c.h"

#define NETWORK_IFNAME_BYTES 16
/* MTU of guests behind a VXLAN, whose packets have at most 1500 bytes with IPv6. */
#define NETWORK_OVERLAY_MTU 1430u
/* Whether the network is such a VXLAN. */
bool network_is_overlay(const Gantry__Network *network);
/* Whether its bridges are those of Open vSwitch. */
bool network_is_ovs(const Gantry__Network *network);
/* Whether its domains get virtual functions of a NIC, and no port of a bridge. */
bool network_is_sriov(const Gantry__Network *network);

/* "bridge:br0", "vlan:br0.42", "ovs:br1", "ovs:br1,vlan=42", "ovs:br1,trunk=1-10:20", "nat:10.5.0.0/24",
 * "routed:10.6.0.0/24", "isolated", "isolated:10.7.0.0/24", "sriov:eno2", "sriov:eno2,vlan=42". Fills in type, bridge,
 * vlan, trunk, subnet (owner: caller). -EINVAL: the text says what is invalid. */
int network_kind_parse(const char *text, Gantry__Network *network, struct err *err);
/* Returns that text for a network. Owner: caller. */
char *network_kind_to_string(const Gantry__Network *network);
/* Whether network_kind_parse() can have created its fields. */
bool network_kind_is_valid(const Gantry__Network *network);
/* Returns the bridge of its domains on each host. */
void network_bridge_name(const Gantry__Network *network, char ret[NETWORK_IFNAME_BYTES]);

/* Reads the vlan= of a vif: "42p" is VLAN 42 without tags. Returns 0 for other values, which are ignored. */
uint32_t vlan_parse_untagged(const char *vlan);

/* Reads the next range of a trunk such as "1-10:20" from *at, which is the whole text at first. Returns false at the
 * end of the text, or before it if the text is invalid. */
bool vlan_trunk_next_range(const char **at, uint32_t *ret_first, uint32_t *ret_last);

/* A network's IPv4 addresses. */
struct subnet {
	uint32_t first,
		last; /* the addresses for domains, in host byte order; the gateway has the one before `first` */
	uint8_t bits;
};
/* Reads "10.5.0.0/24", from /8 to /29. Bits after the prefix have to be 0. Returns false for any other text. */
bool subnet_parse(const char *text, struct subnet *ret);
bool subnet_overlaps(const struct subnet *a, const struct subnet *b);
/* Returns 0 if the text is not an IPv4 address. */
uint32_t ipv4_parse(const char *text);
void ipv4_to_string(uint32_t address, char ret[16]);
/* Reads the next IPv4 address of a NIC's ip= from *list, and moves that behind it. Returns 0 at the end. */
uint32_t nic_next_ipv4(const char **list);

/* The first IPv4 address of a NIC is its own, which it gets by DHCP. It may share the others with other NICs. */
enum nic_address_role { NIC_ADDRESS_NONE, NIC_ADDRESS_PRIMARY, NIC_ADDRESS_SECONDARY };
enum nic_address_role nic_address_role(const Gantry__Nic *nic, uint32_t address);
