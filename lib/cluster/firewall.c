#include "lib/cluster/firewall.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/network_kind.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

#define IN GANTRY__FIREWALL_DIRECTION__FIREWALL_DIRECTION_IN
#define OUT GANTRY__FIREWALL_DIRECTION__FIREWALL_DIRECTION_OUT
#define INFRA FIREWALL_DIRECTION(INFRA)
#define SPOOF FIREWALL_DIRECTION(SPOOF)
#define PROTOCOL(x) GANTRY__FIREWALL_PROTOCOL__FIREWALL_PROTOCOL_##x
#define INVALID(err, ...) err_set_status(err, EINVAL, STATUS(BAD_DATA), __VA_ARGS__)
#define MAPPED_BYTES 12

static const uint8_t mapped[MAPPED_BYTES] = {[10] = 0xff, [11] = 0xff};

static const char *const directions[] = {[IN] = "in", [OUT] = "out", [INFRA] = "infra", [SPOOF] = "spoof"};

/* By FirewallProtocol. */
static const struct protocol {
	const char *token;
	uint8_t number, number_v6; /* IANA's; 0: it is not one protocol */
	bool ports;
} protocols[] = {
	[PROTOCOL(NONE)] = {"none"},
	[PROTOCOL(ANY)] = {"any"},
	[PROTOCOL(TCP)] = {"tcp", IPPROTO_TCP, IPPROTO_TCP, true},
	[PROTOCOL(UDP)] = {"udp", IPPROTO_UDP, IPPROTO_UDP, true},
	[PROTOCOL(ICMP)] = {"icmp", IPPROTO_ICMP, IPPROTO_ICMPV6},
	[PROTOCOL(SCTP)] = {"sctp", IPPROTO_SCTP, IPPROTO_SCTP, true},
	[PROTOCOL(OTHER)] = {"ip"},
};

/* IANA's keywords, as in /etc/protocols. That file is not read: a rule has to mean the same on all hosts. The first
 * name of a number is the one that is written. */
static const struct {
	const char *name;
	uint8_t number;
} protocol_names[] = {
	{"igmp", 2},   {"ipip", 4},   {"ipencap", 4},  {"egp", 8},	 {"dccp", 33},	      {"ipv6", 41},
	{"rsvp", 46},  {"gre", 47},   {"esp", 50},     {"ah", 51},	 {"ipv6-icmp", 58},   {"icmpv6", 58},
	{"eigrp", 88}, {"ospf", 89},  {"etherip", 97}, {"pim", 103},	 {"ipcomp", 108},     {"vrrp", 112},
	{"carp", 112}, {"l2tp", 115}, {"isis", 124},   {"udplite", 136}, {"mpls-in-ip", 137}, {"hip", 139},
};

static bool firewall_protocol_has_number(const struct protocol *p, uint8_t number)
{
	return p->number && (p->number == number || p->number_v6 == number);
}

/* Returns OTHER unless the protocol has a value of its own. */
static Gantry__FirewallProtocol firewall_protocol_of_number(uint8_t number)
{
	for (size_t i = 0; i < ARRAY_SIZE(protocols); i++)
		if (firewall_protocol_has_number(&protocols[i], number))
			return (Gantry__FirewallProtocol)i;
	return PROTOCOL(OTHER);
}

uint8_t firewall_rule_ip_protocol(const Gantry__FirewallRule *rule)
{
	return rule->protocol == PROTOCOL(OTHER) ? (uint8_t)rule->ip_protocol : protocols[rule->protocol].number;
}

/* Returns NULL if the table has no name for it. */
static const char *other_protocol_name(uint32_t number)
{
	for (size_t i = 0; i < ARRAY_SIZE(protocol_names); i++)
		if (protocol_names[i].number == number)
			return protocol_names[i].name;
	return NULL;
}

/* Returns "gre" or "ip/253". Owner: caller. */
static char *other_protocol_to_string(uint32_t number)
{
	const char *name = other_protocol_name(number);

	return name ? str_dup(name) : str_printf("ip/%u", number);
}

/* Reads "gre", "47" or "ip/47". Returns 0 for any other text. */
static uint8_t parse_ip_protocol(const char *text)
{
	uint64_t number;

	for (size_t i = 0; i < ARRAY_SIZE(protocol_names); i++)
		if (strcmp(protocol_names[i].name, text) == 0)
			return protocol_names[i].number;
	text += strncmp(text, "ip/", 3) == 0 ? 3 : 0;
	return str_parse_number(&text, &number) && !*text && number <= UINT8_MAX ? (uint8_t)number : 0;
}

/* ---- addresses ----------------------------------------------------------------- */

static bool parse_firewall_ip(const char *text, size_t len, uint8_t ret[FIREWALL_IP_BYTES])
{
	char copy[INET6_ADDRSTRLEN];

	if (len >= sizeof(copy))
		return false;
	memcpy(copy, text, len);
	copy[len] = '\0';
	memcpy(ret, mapped, MAPPED_BYTES);
	return inet_pton(AF_INET, copy, ret + MAPPED_BYTES) == 1 || inet_pton(AF_INET6, copy, ret) == 1;
}

bool firewall_ip_parse(const char *text, uint8_t ret[FIREWALL_IP_BYTES])
{
	return parse_firewall_ip(text, strlen(text), ret);
}

bool firewall_parse_next_nic_ip(const char **list, uint8_t ret[FIREWALL_IP_BYTES])
{
	while (*(*list += strspn(*list, " "))) {
		const char *text = *list;

		*list += strcspn(text, " ");
		if (parse_firewall_ip(text, (size_t)(*list - text), ret))
			return true;
	}
	return false;
}

bool firewall_mac_parse(const char *text, uint8_t ret[FIREWALL_MAC_BYTES])
{
	for (size_t i = 0; i < FIREWALL_MAC_BYTES; i++, text += 3) {
		if (!isxdigit((unsigned char)text[0]) || !isxdigit((unsigned char)text[1]) ||
		    text[2] != (i + 1 < FIREWALL_MAC_BYTES ? ':' : '\0'))
			return false;
		ret[i] = (uint8_t)strtoul(text, NULL, 16);
	}
	return true;
}

static bool is_ipv4(const uint8_t *ip)
{
	return memcmp(ip, mapped, MAPPED_BYTES) == 0;
}

static bool ip_address_bit(const uint8_t *ip, unsigned bit)
{
	return ip[bit / 8] >> (7 - bit % 8) & 1;
}

static bool subnet_contains(const struct firewall_peer *subnet, const uint8_t *ip)
{
	unsigned whole = subnet->bits / 8, rest = subnet->bits % 8;

	return is_ipv4(subnet->ip) == is_ipv4(ip) && memcmp(subnet->ip, ip, whole) == 0 &&
	       (!rest || !((subnet->ip[whole] ^ ip[whole]) >> (8 - rest)));
}

/* ---- peers --------------------------------------------------------------------- */

static bool has_control_chars(const char *text)
{
	for (; *text; text++)
		if ((unsigned char)*text < ' ' || *text == '\x7f')
			return true;
	return false;
}

/* ret->ip has the address already. length: the text behind it. */
static int parse_prefix_length(const char *text, const char *length, struct firewall_peer *ret, struct err *err)
{
	unsigned most = strchr(text, ':') ? 128 : 32;
	uint64_t bits = most;

	if (*length++ && (!str_parse_number(&length, &bits) || *length || bits > most))
		return INVALID(err, "subnet '%.60s': the length must be a number from 0 to %u", text, most);
	if (most == 128 && is_ipv4(ret->ip))
		return INVALID(err, "subnet '%.60s' is an IPv4 subnet: write it as such", text);
	ret->kind = FIREWALL_PEER_SUBNET;
	ret->bits = (unsigned)bits + 128 - most;
	for (unsigned bit = ret->bits; bit < 128; bit++)
		if (ip_address_bit(ret->ip, bit))
			return INVALID(err,
				       "subnet '%.60s' has host bits set: name its first address, or leave out the "
				       "length to mean this address alone",
				       text);
	return 0;
}

static bool is_label_selector(const char *text)
{
	const char *value = strchr(text, '=');

	return *text && strlen(text) <= LIMIT_NAME_CHARS && value != text && (!value || value[1]) &&
	       !strpbrk(text, " @,") && !has_control_chars(text);
}

static bool is_valid_firewall_peer_name(const char *text)
{
	for (const char *c = text; *c; c++)
		if (!isalnum((unsigned char)*c) && !strchr("._-+:@", *c))
			return false;
	return *text && strlen(text) <= LIMIT_NAME_CHARS;
}

int firewall_peer_parse(const char *text, struct firewall_peer *ret, struct err *err)
{
	size_t len = strcspn(text, "/");

	*ret = (struct firewall_peer){.kind = FIREWALL_PEER_ANY};
	if (strcmp(text, "any") == 0)
		return 0;
	if (*text != '@' && parse_firewall_ip(text, len, ret->ip))
		return parse_prefix_length(text, text + len, ret, err);
	*ret = (struct firewall_peer){.kind = FIREWALL_PEER_DOMAINS};
	if (*text == '@' ? is_label_selector(text + 1) : is_valid_firewall_peer_name(text))
		return 0;
	return INVALID(err,
		       "invalid peer '%.60s': use any, an address, a subnet (10.0.0.0/8), a domain, @KEY=VALUE, @KEY "
		       "or @all",
		       has_control_chars(text) ? "?" : text);
}

bool firewall_is_domain_selector(const char *token)
{
	struct firewall_peer peer;

	return *token && firewall_peer_parse(token, &peer, NULL) == 0 && peer.kind == FIREWALL_PEER_DOMAINS;
}

bool firewall_is_domain_name(const char *token)
{
	return *token != '@' && firewall_is_domain_selector(token);
}

bool firewall_selector_matches_domain(const char *token, const Gantry__Domain *d)
{
	return derived_selectors_match_domain(&token, 1, d->spec->name, (const char *const *)d->labels, d->n_labels);
}

bool firewall_ruleset_covers_domain(const Gantry__FirewallSet *set, const Gantry__Domain *d)
{
	for (size_t i = 0; i < set->n_who; i++)
		if (firewall_selector_matches_domain(set->who[i], d))
			return true;
	return false;
}

size_t firewall_rulesets_of_domain(const Gantry__ClusterModel *s, const Gantry__Domain *d,
				   const Gantry__FirewallSet *ret[LIMIT_FIREWALL_SETS])
{
	size_t n = 0;

	for (size_t i = 0; i < s->n_firewall_sets && n < LIMIT_FIREWALL_SETS; i++)
		if (firewall_ruleset_covers_domain(s->firewall_sets[i], d))
			ret[n++] = s->firewall_sets[i];
	return n;
}

const Gantry__Nic *firewall_find_sriov_nic(const Gantry__ClusterModel *s, const Gantry__Domain *d)
{
	for (size_t i = 0; i < s->n_networks; i++)
		for (size_t k = 0; network_is_sriov(s->networks[i]) && k < d->spec->n_nics; k++)
			if (strcmp(d->spec->nics[k]->bridge, s->networks[i]->name) == 0)
				return d->spec->nics[k];
	return NULL;
}

Gantry__FirewallSet *firewall_find_ruleset(const Gantry__ClusterModel *s, const char *name)
{
	for (size_t i = 0; i < s->n_firewall_sets; i++)
		if (strcmp(s->firewall_sets[i]->name, name) == 0)
			return s->firewall_sets[i];
	return NULL;
}

/* ---- rules --------------------------------------------------------------------- */

const char *firewall_direction_to_string(Gantry__FirewallDirection direction)
{
	return (size_t)direction < ARRAY_SIZE(directions) ? directions[direction] : "?";
}

static const char *firewall_from_or_to_keyword(Gantry__FirewallDirection direction)
{
	return direction == IN || direction == SPOOF ? "from" : "to";
}

static bool parse_firewall_port(const char **at, uint32_t *ret)
{
	uint64_t port;

	if (!str_parse_number(at, &port) || port < 1 || port > UINT16_MAX)
		return false;
	*ret = (uint32_t)port;
	return true;
}

/* Reads "tcp/443", "udp/5000-5100", "icmp", or another IP protocol. */
static int parse_firewall_protocol(const char *text, Gantry__FirewallRule *rule, struct err *err)
{
	const uint8_t number = parse_ip_protocol(text);
	size_t len = strcspn(text, "/"), i = 0;
	const char *at = text + len;
	bool ok;

	if (number != 0) {
		rule->protocol = firewall_protocol_of_number(number);
		rule->ip_protocol = rule->protocol == PROTOCOL(OTHER) ? number : 0;
		/* Who writes "in 17" may well mean a port, and would open all of them. */
		if (protocols[rule->protocol].ports)
			return INVALID(err, "IP protocol %u is %s: write '%s' for all its ports, or tcp/%u for a port",
				       number, protocols[rule->protocol].token, protocols[rule->protocol].token,
				       number);
		if (rule->ip_protocol && isdigit((unsigned char)*text) && !other_protocol_name(number))
			return INVALID(err, "'%u' is ambiguous: write tcp/%u for a port, or ip/%u for an IP protocol",
				       number, number, number);
		return 0;
	}
	while (i < PROTOCOL(OTHER) && (strncmp(protocols[i].token, text, len) != 0 || protocols[i].token[len]))
		i++;
	if (i == PROTOCOL(OTHER))
		return INVALID(err,
			       "invalid protocol '%.40s': use tcp/PORT, udp/PORT, sctp/PORT, icmp, another IP protocol "
			       "(vrrp, esp, gre, or ip/1 to ip/255), any or none",
			       text);
	rule->protocol = (Gantry__FirewallProtocol)i;
	if (!*at++)
		return 0;
	ok = parse_firewall_port(&at, &rule->port_first);
	rule->port_last = rule->port_first;
	if (ok && *at == '-') {
		at++;
		ok = parse_firewall_port(&at, &rule->port_last);
	}
	if (ok && !*at)
		return 0;
	return INVALID(err, "invalid ports in '%.40s': a rule has one port from 1 to 65535, or one range (5000-5100)",
		       text);
}

int firewall_rule_check(const Gantry__FirewallRule *rule, struct err *err)
{
	struct firewall_peer peer;

	if ((size_t)rule->direction >= ARRAY_SIZE(directions) || (size_t)rule->protocol >= ARRAY_SIZE(protocols))
		return INVALID(err, "a rule has an unknown direction or protocol");
	if (rule->protocol != PROTOCOL(OTHER)
		    ? rule->ip_protocol != 0
		    : rule->ip_protocol == 0 || rule->ip_protocol > UINT8_MAX ||
			      firewall_protocol_of_number(rule->ip_protocol) != PROTOCOL(OTHER))
		return INVALID(err, "ip_protocol belongs to the protocol 'other', and is a number from 1 to 255 except "
				    "those of tcp, udp, sctp and icmp");
	if (strlen(rule->comment) > LIMIT_FIREWALL_COMMENT_CHARS || has_control_chars(rule->comment))
		return INVALID(err, "a comment must be one line of at most %d bytes", LIMIT_FIREWALL_COMMENT_CHARS);
	if ((rule->port_first || rule->port_last) && !protocols[rule->protocol].ports)
		return INVALID(err, "'%s' has no ports: only tcp, udp and sctp have", protocols[rule->protocol].token);
	if (rule->port_first > rule->port_last || rule->port_last > UINT16_MAX || !rule->port_first != !rule->port_last)
		return INVALID(err, "invalid ports %u-%u: they go from 1 to 65535, and the lower one comes first",
			       rule->port_first, rule->port_last);
	if (rule->direction == SPOOF && rule->protocol != PROTOCOL(ANY))
		return INVALID(err, "a 'spoof' rule holds for all protocols: write 'spoof any from ADDRESS'");
	if (firewall_rule_is_exception(rule) && firewall_is_domain_selector(rule->peer))
		return INVALID(err, "invalid peer '%.60s': '%s' rules take an address, a subnet or any", rule->peer,
			       directions[rule->direction]);
	if (rule->protocol != PROTOCOL(NONE))
		return firewall_peer_parse(rule->peer, &peer, err);
	return *rule->peer ? INVALID(err, "a rule with the protocol 'none' allows nothing, so it has no peer") : 0;
}

static int parse_firewall_rule_tokens(const char *const *tokens, size_t n, Gantry__FirewallRule *rule, struct err *err)
{
	int rc;

	while (n >= 2 && rule->direction < ARRAY_SIZE(directions) &&
	       strcmp(tokens[0], directions[rule->direction]) != 0)
		rule->direction++;
	if (n < 2 || rule->direction == ARRAY_SIZE(directions))
		return INVALID(err, "a rule has the form 'in tcp/443 from PEER' or 'out udp/53 to PEER', an exception "
				    "'infra tcp/9100 to ADDRESS' or 'spoof any from ADDRESS'");
	rc = parse_firewall_protocol(tokens[1], rule, err);
	if (rc < 0 || (n == 2 && rule->protocol == PROTOCOL(NONE)))
		return rc;
	if (n != 4 || strcmp(tokens[2], firewall_from_or_to_keyword(rule->direction)) != 0)
		return INVALID(err, "'%s %.40s' must be followed by '%s' and one peer, such as '%s any'", tokens[0],
			       tokens[1], firewall_from_or_to_keyword(rule->direction),
			       firewall_from_or_to_keyword(rule->direction));
	pb_set_string(&rule->peer, tokens[3]);
	return 0;
}

int firewall_rule_parse(const char *const *tokens, size_t n, Gantry__FirewallRule **ret, struct err *err)
{
	Gantry__FirewallRule *rule = PB_NEW(Gantry__FirewallRule, gantry__firewall_rule__init);
	int rc = parse_firewall_rule_tokens(tokens, n, rule, err) ?: firewall_rule_check(rule, err);

	if (rc < 0)
		gantry__firewall_rule__free_unpacked(rule, NULL);
	else
		*ret = rule;
	return rc;
}

char *firewall_rule_to_string(const Gantry__FirewallRule *rule)
{
	_cleanup_free_ char *other =
		rule->protocol == PROTOCOL(OTHER) ? other_protocol_to_string(rule->ip_protocol) : NULL;
	struct buf text = {0};

	buf_printf(&text, "%s %s", firewall_direction_to_string(rule->direction),
		   other					    ? other
		   : (size_t)rule->protocol < ARRAY_SIZE(protocols) ? protocols[rule->protocol].token
								    : "?");
	if (rule->port_first)
		buf_printf(&text, "/%u", rule->port_first);
	if (rule->port_last != rule->port_first)
		buf_printf(&text, "-%u", rule->port_last);
	if (*rule->peer)
		buf_printf(&text, " %s %s", firewall_from_or_to_keyword(rule->direction), rule->peer);
	return (char *)buf_str(&text);
}

bool firewall_rule_equal(const Gantry__FirewallRule *a, const Gantry__FirewallRule *b)
{
	return a->direction == b->direction && a->protocol == b->protocol && a->ip_protocol == b->ip_protocol &&
	       a->port_first == b->port_first && a->port_last == b->port_last && strcmp(a->peer, b->peer) == 0;
}

/* ---- packets ------------------------------------------------------------------- */

int firewall_service_parse(const char *text, struct firewall_packet *packet, struct err *err)
{
	_cleanup_free_ char *whole = str_printf("%s%s", isdigit((unsigned char)*text) ? "tcp/" : "", text);
	Gantry__FirewallRule rule = GANTRY__FIREWALL_RULE__INIT;

	if (parse_firewall_protocol(whole, &rule, NULL) < 0 || !firewall_rule_ip_protocol(&rule) ||
	    protocols[rule.protocol].ports != (rule.port_first != 0) || rule.port_first != rule.port_last)
		return INVALID(err,
			       "invalid service '%.40s': use a TCP port, udp/PORT, sctp/PORT, icmp, or an IP protocol "
			       "such as vrrp or ip/47",
			       text);
	packet->ip_protocol = firewall_rule_ip_protocol(&rule);
	packet->port = (uint16_t)rule.port_first;
	return 0;
}

char *firewall_service_to_string(uint8_t ip_protocol, uint16_t port)
{
	const struct protocol *p = &protocols[firewall_protocol_of_number(ip_protocol)];

	if (!p->number)
		return other_protocol_to_string(ip_protocol);
	return p->ports ? str_printf("%s/%u", p->token, port) : str_dup(p->token);
}

bool firewall_rule_covers_service(const Gantry__FirewallRule *rule, const struct firewall_packet *packet)
{
	if (rule->direction != packet->direction)
		return false;
	if (rule->protocol == PROTOCOL(ANY))
		return true;
	if (rule->protocol == PROTOCOL(OTHER))
		return rule->ip_protocol == packet->ip_protocol;
	return firewall_protocol_has_number(&protocols[rule->protocol], packet->ip_protocol) &&
	       (!rule->port_first || (rule->port_first <= packet->port && packet->port <= rule->port_last));
}

static bool firewall_rule_matches_peer(const Gantry__FirewallRule *rule, const struct firewall_packet *packet)
{
	struct firewall_peer peer;

	if (firewall_peer_parse(rule->peer, &peer, NULL) < 0)
		return false;
	if (peer.kind == FIREWALL_PEER_SUBNET)
		return packet->peer_ip && subnet_contains(&peer, packet->peer_ip);
	return peer.kind == FIREWALL_PEER_ANY || (packet->peer_is && packet->peer_is(packet->data, rule->peer));
}

bool firewall_rule_is_exception(const Gantry__FirewallRule *rule)
{
	return rule->direction == INFRA || rule->direction == SPOOF;
}

bool firewall_ruleset_has_direction(const Gantry__FirewallSet *set, Gantry__FirewallDirection direction)
{
	for (size_t i = 0; i < set->n_rules; i++)
		if (set->rules[i]->direction == direction)
			return true;
	return false;
}

bool firewall_ruleset_protects(const Gantry__FirewallSet *set)
{
	return !set->n_rules || firewall_ruleset_has_direction(set, IN) || firewall_ruleset_has_direction(set, OUT);
}

bool firewall_is_default_deny(const Gantry__FirewallSet *const *sets, size_t n, Gantry__FirewallDirection direction)
{
	for (size_t i = 0; i < n; i++)
		if (direction == IN ? firewall_ruleset_protects(sets[i]) : firewall_ruleset_has_direction(sets[i], OUT))
			return true;
	return direction != IN && direction != OUT;
}

struct firewall_verdict firewall_packet_verdict(const Gantry__FirewallSet *const *sets, size_t n,
						const struct firewall_packet *packet)
{
	if (packet->direction == INFRA && packet->ip_protocol == IPPROTO_UDP && packet->port == FIREWALL_VXLAN_PORT)
		return (struct firewall_verdict){.allowed = false};
	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; k < sets[i]->n_rules; k++)
			if (firewall_rule_covers_service(sets[i]->rules[k], packet) &&
			    firewall_rule_matches_peer(sets[i]->rules[k], packet))
				return (struct firewall_verdict){true, sets[i], sets[i]->rules[k]};
	return (struct firewall_verdict){.allowed = !firewall_is_default_deny(sets, n, packet->direction)};
}
