/* The rules of the guests' firewall: their text, their check, and what they allow (docs/internals/firewall.md). The
 * hosts enforce the same with network/firewall/. Pure. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"
#include "lib/base/limits.h"
#include "proto/model.pb-c.h"

#define FIREWALL_IP_BYTES 16 /* IPv4 addresses are stored as ::ffff:a.b.c.d */
#define FIREWALL_MAC_BYTES 6
#define FIREWALL_VXLAN_PORT 4789 /* of the overlays; no exception opens it */
#define FIREWALL_DIRECTION(x) GANTRY__FIREWALL_DIRECTION__FIREWALL_DIRECTION_##x

enum firewall_peer_kind { FIREWALL_PEER_ANY, FIREWALL_PEER_SUBNET, FIREWALL_PEER_DOMAINS };

struct firewall_peer {
	enum firewall_peer_kind kind;
	/* SUBNET. An IPv4 subnet has 96 more bits than its text; an IPv6 subnet, even ::/0, has no IPv4 address. */
	uint8_t ip[FIREWALL_IP_BYTES];
	unsigned bits;
};

/* Reads an IPv4 or IPv6 address. False: the text is neither. */
bool firewall_ip_parse(const char *text, uint8_t ret[FIREWALL_IP_BYTES]);
/* Reads FirewallRule.peer. An address without a length is a subnet of one address. Returns 0 or -EINVAL. */
int firewall_peer_parse(const char *text, struct firewall_peer *ret, struct err *err);

/* Reads a rule from its words: "in tcp/443 from any", "out udp/5000-5100 to 10.0.0.0/8", "in icmp from @tier=app",
 * "in vrrp from @tier=lb", "in ip/47 from any", "out any to db1", "out none". Returns 0 or -EINVAL. *ret: checked,
 * without id and comment; owner: caller. */
int firewall_rule_parse(const char *const *tokens, size_t n, Gantry__FirewallRule **ret, struct err *err);
/* Returns the words that firewall_rule_parse() reads, separated by blanks. Owner: caller. */
char *firewall_rule_to_string(const Gantry__FirewallRule *rule);
/* Checks everything except the id. Returns 0 or -EINVAL. */
int firewall_rule_check(const Gantry__FirewallRule *rule, struct err *err);

/* Returns IANA's number of a checked rule's protocol; for ICMP that of IPv4; 0 for any and none. */
uint8_t firewall_rule_ip_protocol(const Gantry__FirewallRule *rule);

/* The first packet of a connection, as the NIC of one domain sees it. */
struct firewall_packet {
	Gantry__FirewallDirection direction;
	uint8_t ip_protocol;	/* IANA's number */
	uint16_t port;		/* of the destination; 0: the protocol has none */
	const uint8_t *peer_ip; /* FIREWALL_IP_BYTES; NULL: not known, so that no subnet matches */
	/* Whether the other side is one of the domains that this FirewallRule.peer names. */
	bool (*peer_is)(void *data, const char *peer);
	void *data;
};

struct firewall_verdict {
	bool allowed;
	/* The first rule that allows it, and its set. NULL: it is refused, or its direction is open. */
	const Gantry__FirewallSet *set;
	const Gantry__FirewallRule *rule;
};

/* Decides for a domain that uses these sets, sorted by name. */
struct firewall_verdict firewall_packet_verdict(const Gantry__FirewallSet *const *sets, size_t n,
						const struct firewall_packet *packet);
/* Returns whether these sets refuse, in this direction, what no rule allows. */
bool firewall_is_default_deny(const Gantry__FirewallSet *const *sets, size_t n, Gantry__FirewallDirection direction);
/* Returns whether the rule is an exception from the isolation of the infrastructure: `infra` or `spoof`. */
bool firewall_rule_is_exception(const Gantry__FirewallRule *rule);
/* Returns whether the set closes the direction `in`. All do, except those that consist of exceptions. */
bool firewall_ruleset_protects(const Gantry__FirewallSet *set);
bool firewall_ruleset_has_direction(const Gantry__FirewallSet *set, Gantry__FirewallDirection direction);
/* Returns whether the rule has the packet's direction, protocol and port, whatever its peer. */
bool firewall_rule_covers_service(const Gantry__FirewallRule *rule, const struct firewall_packet *packet);
/* Returns whether both rules have the same text. */
bool firewall_rule_equal(const Gantry__FirewallRule *a, const Gantry__FirewallRule *b);

/* Reads "5432" (TCP), "udp/53", "icmp", "gre" or "ip/47" into the packet. Returns 0 or -EINVAL. */
int firewall_service_parse(const char *text, struct firewall_packet *packet, struct err *err);
/* Returns "tcp/443", "icmp", "gre" or "ip/253". Owner: caller. */
char *firewall_service_to_string(uint8_t ip_protocol, uint16_t port);
/* Returns "in", "out", "infra" or "spoof". */
const char *firewall_direction_to_string(Gantry__FirewallDirection direction);

/* Returns whether a peer, or an item of FirewallSet.who, is the name of one domain. Some valid names of domains are
 * not, because they mean something else: "any", "@all", "10.0.0.1". */
bool firewall_is_domain_name(const char *token);
/* Returns whether a peer, or an item of FirewallSet.who, is a name or a label. */
bool firewall_is_domain_selector(const char *token);
/* Returns whether such a name or label stands for this domain. */
bool firewall_selector_matches_domain(const char *token, const Gantry__Domain *d);
bool firewall_ruleset_covers_domain(const Gantry__FirewallSet *set, const Gantry__Domain *d);
/* Lists those of the cluster's sets that the domain uses, for firewall_packet_verdict(). Returns their number. */
size_t firewall_rulesets_of_domain(const Gantry__ClusterModel *s, const Gantry__Domain *d,
				   const Gantry__FirewallSet *ret[LIMIT_FIREWALL_SETS]);
/* Returns a NIC of the domain whose frames do not pass the firewall, because it is in an SR-IOV network; or NULL. */
const Gantry__Nic *firewall_find_sriov_nic(const Gantry__ClusterModel *s, const Gantry__Domain *d);
/* Returns NULL if there is none. */
Gantry__FirewallSet *firewall_find_ruleset(const Gantry__ClusterModel *s, const char *name);

/* Reads the next address of a NIC's ip= from *list, and moves that behind it. False: there are no more. */
bool firewall_parse_next_nic_ip(const char **list, uint8_t ret[FIREWALL_IP_BYTES]);
/* Reads "00:16:3e:01:02:03". False: the text is something else. */
bool firewall_mac_parse(const char *text, uint8_t ret[FIREWALL_MAC_BYTES]);
