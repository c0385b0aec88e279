#include "lib/cluster/network_kind.h"

#include <arpa/inet.h>
#include <endian.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

#define TYPE(x) GANTRY__NETWORK_TYPE__NETWORK_TYPE_##x
#define VLAN_MAX 4094
/* The interface of a VLAN is called "br0.42" and its bridge "br0v4094" on the hosts. */
#define VLAN_BRIDGE_CHARS (NETWORK_IFNAME_BYTES - 1 - 5)

static const struct network_kind {
	const char *prefix;
	Gantry__NetworkType type;
	enum { OF_BRIDGE, OF_VLAN, OF_OVS, OF_NIC, OF_SUBNET, OF_NOTHING } of;
} kinds[] = {
	{"bridge:", TYPE(BRIDGE), OF_BRIDGE},
	{"vlan:", TYPE(VLAN), OF_VLAN},
	{"nat:", TYPE(NAT), OF_SUBNET},
	{"routed:", TYPE(ROUTED), OF_SUBNET},
	{"isolated:", TYPE(ISOLATED), OF_SUBNET},
	{"isolated", TYPE(ISOLATED), OF_NOTHING},
	{"ovs:", TYPE(OVS), OF_OVS},
	{"sriov:", TYPE(SRIOV), OF_NIC},
};

uint32_t vlan_parse_untagged(const char *vlan)
{
	uint64_t id;

	return str_parse_number(&vlan, &id) && id <= VLAN_MAX && strcmp(vlan, "p") == 0 ? (uint32_t)id : 0;
}

bool vlan_trunk_next_range(const char **at, uint32_t *ret_first, uint32_t *ret_last)
{
	const char *p = *at;
	uint64_t first, last;

	if (!str_parse_number(&p, &first))
		return false;
	last = first;
	if (*p == '-' && (p++, !str_parse_number(&p, &last)))
		return false;
	if (first < 1 || first > last || last > VLAN_MAX || (*p && (*p != ':' || !p[1])))
		return false;
	*at = *p ? p + 1 : p;
	*ret_first = (uint32_t)first;
	*ret_last = (uint32_t)last;
	return true;
}

static bool is_valid_vlan_trunk(const char *text)
{
	uint32_t first, last;

	while (vlan_trunk_next_range(&text, &first, &last))
		;
	return !*text;
}

uint32_t ipv4_parse(const char *text)
{
	struct in_addr address;

	return inet_pton(AF_INET, text, &address) == 1 ? be32toh(address.s_addr) : 0;
}

void ipv4_to_string(uint32_t address, char ret[16])
{
	snprintf(ret, 16, "%u.%u.%u.%u", address >> 24, address >> 16 & 255, address >> 8 & 255, address & 255);
}

bool subnet_parse(const char *text, struct subnet *ret)
{
	const char *slash = strchr(text, '/');
	char address[16] = "", *end;
	unsigned long bits;
	uint32_t network, rest;

	if (!slash || slash - text >= (int)sizeof(address) || slash[1] < '0' || slash[1] > '9')
		return false;
	memcpy(address, text, (size_t)(slash - text));
	network = ipv4_parse(address);
	bits = strtoul(slash + 1, &end, 10);
	if (!network || *end || bits < 8 || bits > 29)
		return false;
	rest = UINT32_MAX >> bits;
	*ret = (struct subnet){.first = network + 2, .last = network + rest - 1, .bits = (uint8_t)bits};
	return !(network & rest);
}

bool subnet_overlaps(const struct subnet *a, const struct subnet *b)
{
	return a->first - 2 <= b->last + 1 && b->first - 2 <= a->last + 1;
}

static bool is_valid_ifname(const char *name, size_t chars)
{
	return *name && strlen(name) <= chars && !strpbrk(name, "/ \t\n:") && strcmp(name, ".") && strcmp(name, "..");
}

bool network_kind_is_valid(const Gantry__Network *n)
{
	struct subnet subnet;

	switch (n->type) {
	case TYPE(BRIDGE):
		return is_valid_ifname(n->bridge, NETWORK_IFNAME_BYTES - 1);
	case TYPE(VLAN):
		return is_valid_ifname(n->bridge, VLAN_BRIDGE_CHARS) && n->vlan >= 1 && n->vlan <= VLAN_MAX;
	case TYPE(OVS):
		return is_valid_ifname(n->bridge, NETWORK_IFNAME_BYTES - 1) && !strchr(n->bridge, ',') &&
		       n->vlan <= VLAN_MAX && (!n->vlan || !*n->trunk) && is_valid_vlan_trunk(n->trunk);
	case TYPE(SRIOV):
		return is_valid_ifname(n->bridge, NETWORK_IFNAME_BYTES - 1) && !strchr(n->bridge, ',') &&
		       *n->bridge != '-' && n->vlan <= VLAN_MAX && !*n->trunk && !*n->subnet;
	case TYPE(ISOLATED):
		return !*n->subnet || subnet_parse(n->subnet, &subnet);
	case TYPE(NAT):
	case TYPE(ROUTED):
		return subnet_parse(n->subnet, &subnet);
	default:
		return false;
	}
}

static int fail_invalid_network(const char *text, const struct network_kind *kind, struct err *err)
{
	static const char *const wanted[] = {
		[OF_BRIDGE] = "'bridge:' must be followed by a bridge that the hosts have, such as br0",
		[OF_VLAN] = "'vlan:' must be followed by a bridge of the hosts, with a name of at most 10 characters, "
			    "and the VLAN, such as br0.42",
		[OF_OVS] = "'ovs:' must be followed by a bridge of Open vSwitch that the hosts have, such as br1, and "
			   "',vlan=42' for domains in one VLAN or ',trunk=1-10:20' for tags of these",
		[OF_NIC] = "'sriov:' must be followed by a NIC of the hosts that has virtual functions, such as eno2, "
			   "and ',vlan=42' for domains in a VLAN",
		[OF_SUBNET] = "it needs an IPv4 subnet such as 10.5.0.0/24, from /8 to /29",
		[OF_NOTHING] = "",
	};

	if (kind)
		return err_set_status(err, EINVAL, GANTRY__STATUS__STATUS_USAGE, "'%.100s': %s", text,
				      wanted[kind->of]);
	return err_set_status(err, EINVAL, GANTRY__STATUS__STATUS_USAGE,
			      "'%.100s' must be bridge:BRIDGE, vlan:BRIDGE.VLAN, ovs:BRIDGE[,vlan=VLAN|,trunk=VLANS], "
			      "sriov:NIC[,vlan=VLAN], nat:SUBNET, routed:SUBNET, or isolated[:SUBNET]",
			      text);
}

/* "br1", "br1,vlan=42", "br1,trunk=1-10:20". */
static bool parse_ovs_or_sriov_network(const char *text, Gantry__Network *network)
{
	const char *comma = strchrnul(text, ',');
	_cleanup_free_ char *bridge = str_printf("%.*s", (int)(comma - text), text);
	uint64_t vlan;

	pb_set_string(&network->bridge, bridge);
	if (strncmp(comma, ",trunk=", 7) == 0) {
		pb_set_string(&network->trunk, comma + 7);
		return comma[7];
	}
	if (strncmp(comma, ",vlan=", 6) != 0)
		return !*comma;
	comma += 6;
	if (!str_parse_number(&comma, &vlan) || *comma || vlan < 1 || vlan > VLAN_MAX)
		return false;
	network->vlan = (uint32_t)vlan;
	return true;
}

int network_kind_parse(const char *text, Gantry__Network *network, struct err *err)
{
	const struct network_kind *kind = NULL;
	const char *rest, *dot;

	for (size_t i = 0; i < ARRAY_SIZE(kinds) && !kind; i++)
		if (strncmp(text, kinds[i].prefix, strlen(kinds[i].prefix)) == 0 &&
		    (kinds[i].of != OF_NOTHING || strcmp(text, kinds[i].prefix) == 0))
			kind = &kinds[i];
	if (!kind)
		return fail_invalid_network(text, NULL, err);
	rest = text + strlen(kind->prefix);
	dot = strrchr(rest, '.');
	network->type = kind->type;
	if (kind->of == OF_OVS || kind->of == OF_NIC) {
		if (!parse_ovs_or_sriov_network(rest, network))
			return fail_invalid_network(text, kind, err);
	} else if (kind->of == OF_SUBNET) {
		pb_set_string(&network->subnet, rest);
	} else if (kind->of == OF_VLAN && dot) {
		_cleanup_free_ char *bridge = str_printf("%.*s", (int)(dot - rest), rest);
		char *end;
		unsigned long vlan = strtoul(dot + 1, &end, 10);

		pb_set_string(&network->bridge, bridge);
		network->vlan = *end || vlan > VLAN_MAX ? 0 : (uint32_t)vlan;
	} else if (kind->of != OF_NOTHING) {
		pb_set_string(&network->bridge, rest);
	}
	return network_kind_is_valid(network) && (kind->of != OF_SUBNET || *rest)
		       ? 0
		       : fail_invalid_network(text, kind, err);
}

char *network_kind_to_string(const Gantry__Network *n)
{
	switch (n->type) {
	case TYPE(BRIDGE):
		return str_printf("bridge:%s", n->bridge);
	case TYPE(VLAN):
		return str_printf("vlan:%s.%u", n->bridge, n->vlan);
	case TYPE(OVS):
		return *n->trunk ? str_printf("ovs:%s,trunk=%s", n->bridge, n->trunk)
		       : n->vlan ? str_printf("ovs:%s,vlan=%u", n->bridge, n->vlan)
				 : str_printf("ovs:%s", n->bridge);
	case TYPE(SRIOV):
		return n->vlan ? str_printf("sriov:%s,vlan=%u", n->bridge, n->vlan) : str_printf("sriov:%s", n->bridge);
	case TYPE(NAT):
		return str_printf("nat:%s", n->subnet);
	case TYPE(ROUTED):
		return str_printf("routed:%s", n->subnet);
	default:
		return str_printf("isolated%s%s", *n->subnet ? ":" : "", n->subnet);
	}
}

void network_bridge_name(const Gantry__Network *n, char ret[NETWORK_IFNAME_BYTES])
{
	if (n->type == TYPE(BRIDGE) || n->type == TYPE(OVS) || n->type == TYPE(SRIOV))
		snprintf(ret, NETWORK_IFNAME_BYTES, "%s", n->bridge);
	else if (n->type == TYPE(VLAN))
		snprintf(ret, NETWORK_IFNAME_BYTES, "%.10sv%u", n->bridge, n->vlan);
	else
		snprintf(ret, NETWORK_IFNAME_BYTES, "gnet%u", n->number);
}

bool network_is_overlay(const Gantry__Network *n)
{
	return n->type != TYPE(BRIDGE) && n->type != TYPE(VLAN) && n->type != TYPE(OVS) && n->type != TYPE(SRIOV);
}

bool network_is_sriov(const Gantry__Network *n)
{
	return n->type == TYPE(SRIOV);
}

bool network_is_ovs(const Gantry__Network *n)
{
	return n->type == TYPE(OVS);
}

uint32_t nic_next_ipv4(const char **list)
{
	uint32_t address = 0;

	while (address == 0 && *(*list += strspn(*list, " "))) {
		const size_t len = strcspn(*list, " ");
		char text[16] = "";

		if (len < sizeof(text))
			memcpy(text, *list, len);
		address = ipv4_parse(text);
		*list += len;
	}
	return address;
}

enum nic_address_role nic_address_role(const Gantry__Nic *nic, uint32_t address)
{
	enum nic_address_role role = NIC_ADDRESS_PRIMARY;
	const char *list = nic->ip;

	for (uint32_t own; (own = nic_next_ipv4(&list)); role = NIC_ADDRESS_SECONDARY)
		if (own == address)
			return role;
	return NIC_ADDRESS_NONE;
}
