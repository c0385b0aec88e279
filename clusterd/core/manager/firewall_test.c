#include "clusterd/core/manager/firewall_test.h"

#include <errno.h>
#include <stdlib.h>

#include "clusterd/core/model/cluster/infrastructure.h"
#include "lib/cluster/firewall_owners.h"
#include "clusterd/core/model/model_internal.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/network_kind.h"

#define IN GANTRY__FIREWALL_DIRECTION__FIREWALL_DIRECTION_IN
#define OUT GANTRY__FIREWALL_DIRECTION__FIREWALL_DIRECTION_OUT
#define ICMP_PROTOCOL 1
#define DNS_PORT 53
#define MAX_PEERS_SHOWN 6
#define NOTE(tested, ...)                                                                                              \
	pb_array_insert(&(tested)->notes, &(tested)->n_notes, (tested)->n_notes, str_printf(__VA_ARGS__))

/* One end of the connection. */
struct endpoint {
	const Gantry__Domain *d; /* NULL: a machine outside the cluster */
	const Gantry__Nic *nic;	 /* that the connection uses; NULL: d has none, or is NULL */
	uint8_t ip[FIREWALL_IP_BYTES];
	bool by_address; /* the user has named `ip` */
	bool has_ip;	 /* the other side sees `ip` */
	bool known;	 /* the other side's firewall recognises d */
};

static bool nic_has_address(const Gantry__Nic *nic, const uint8_t *ip)
{
	uint8_t own[FIREWALL_IP_BYTES];

	for (const char *list = nic->ip; firewall_parse_next_nic_ip(&list, own);)
		if (memcmp(own, ip, sizeof(own)) == 0)
			return true;
	return false;
}

static int resolve_firewall_endpoint(const struct model *m, const char *text, struct endpoint *ret, struct err *err)
{
	struct firewall_owners owners;
	const struct firewall_owner *owner;

	ret->by_address = firewall_ip_parse(text, ret->ip);
	if (!ret->by_address) {
		ret->d = model_domain(m, text);
		return ret->d ? 0
			      : err_set_status(err, ENOENT, STATUS(NO_SUCH),
					       "'%.200s' is neither a domain nor an IP address; see 'clusterctl list'",
					       text);
	}
	owners = firewall_address_owners_build(m->state);
	if (firewall_address_owners_find(&owners, text, &owner))
		ret->d = m->state->domains[model_domain_array_index(m, owner->domain)];
	firewall_address_owners_free(&owners);
	return 0;
}

/* ---- the way between the two --------------------------------------------------- */

/* Returns the i-th NIC of the side if the connection can use it, or NULL. */
static const Gantry__Nic *firewall_endpoint_nic_at(const struct endpoint *side, size_t i)
{
	const Gantry__Nic *nic = side->d->spec->nics[i];

	return !side->by_address || nic_has_address(nic, side->ip) ? nic : NULL;
}

static size_t count_firewall_endpoint_nics(const struct endpoint *side)
{
	return side->d ? side->d->spec->n_nics : 0;
}

/* Chooses two NICs in the same Ethernet segment, and returns true; otherwise the first NIC of each side. */
static bool choose_firewall_endpoint_nics(struct endpoint *from, struct endpoint *to)
{
	for (size_t i = count_firewall_endpoint_nics(from); i-- > 0;)
		from->nic = firewall_endpoint_nic_at(from, i) ?: from->nic;
	for (size_t k = count_firewall_endpoint_nics(to); k-- > 0;)
		to->nic = firewall_endpoint_nic_at(to, k) ?: to->nic;
	for (size_t i = 0; i < count_firewall_endpoint_nics(from); i++) {
		for (size_t k = 0; k < count_firewall_endpoint_nics(to); k++) {
			const Gantry__Nic *a = firewall_endpoint_nic_at(from, i), *b = firewall_endpoint_nic_at(to, k);

			if (!a || !b || !model_str_equal(a->bridge, b->bridge) || !model_str_equal(a->vlan, b->vlan))
				continue;
			from->nic = a;
			to->nic = b;
			return true;
		}
	}
	return false;
}

static void identify_firewall_endpoint(struct endpoint *side, bool neighbours)
{
	const char *list = side->nic ? side->nic->ip : "";

	side->has_ip = side->by_address || firewall_parse_next_nic_ip(&list, side->ip);
	/* For a domain that has no NIC yet, the user wants to know what the rules say of it. */
	side->known = side->d && (neighbours || side->has_ip || !side->nic);
}

/* Finds out what the firewall of each side sees of the other one. */
static void resolve_firewall_test_path(const struct model *m, struct endpoint *from, struct endpoint *to,
				       Gantry__CtlFirewallTested *out)
{
	bool neighbours = choose_firewall_endpoint_nics(from, to);
	const Gantry__Network *n = from->nic ? model_network(m, from->nic->bridge) : NULL;

	identify_firewall_endpoint(from, neighbours);
	identify_firewall_endpoint(to, neighbours);
	if (!neighbours && to->d && n && n->type == GANTRY__NETWORK_TYPE__NETWORK_TYPE_NAT) {
		from->has_ip = from->known = false;
		NOTE(out, "%s is behind the NAT of network %s, so %s sees the address of a host instead",
		     from->d->spec->name, n->name, to->d->spec->name);
	}
}

/* ---- verdicts ------------------------------------------------------------------ */

static bool fw_endpoint_matches_selector(void *data, const char *name)
{
	const struct endpoint *peer = data;

	return peer->known && firewall_selector_matches_domain(name, peer->d);
}

/* Says what the set allows of the packet's service, and notes rules that would match if more were known of the peer. */
static void explain_firewall_denial(const Gantry__FirewallSet *set, const struct firewall_packet *packet,
				    struct buf *why, bool *ret_unsure)
{
	_cleanup_free_ char *service = firewall_service_to_string(packet->ip_protocol, packet->port);
	const struct endpoint *peer = packet->data;
	size_t n = 0;

	buf_printf(why, "%s%s, which ", why->len ? "; and by " : "refused by ", set->name);
	for (size_t i = 0; i < set->n_rules; i++) {
		const char *name = set->rules[i]->peer;

		if (!firewall_rule_covers_service(set->rules[i], packet))
			continue;
		*ret_unsure = *ret_unsure || (firewall_is_domain_selector(name)
						      ? peer->d && firewall_selector_matches_domain(name, peer->d)
						      : !peer->has_ip);
		if (!n)
			buf_printf(why, "allows %s only %s %s", service, packet->direction == IN ? "from" : "to", name);
		else if (n <= MAX_PEERS_SHOWN)
			buf_printf(why, ", %s", n < MAX_PEERS_SHOWN ? name : "...");
		n++;
	}
	if (!n)
		buf_printf(why, "has no '%s' rule for %s", firewall_direction_to_string(packet->direction), service);
}

static char *explain_firewall_verdict(const Gantry__FirewallSet *const *sets, size_t n,
				      const struct firewall_packet *packet, Gantry__FirewallVerdict *verdict,
				      bool *ret_unsure)
{
	struct firewall_verdict decided = firewall_packet_verdict(sets, n, packet);
	struct buf why = {0};

	verdict->allowed = decided.allowed;
	if (decided.rule) {
		_cleanup_free_ char *text = firewall_rule_to_string(decided.rule);

		pb_string_append(&verdict->sets, &verdict->n_sets, decided.set->name);
		verdict->rule_id = decided.rule->id;
		return str_printf("allowed by %s, rule %u: %s", decided.set->name, decided.rule->id, text);
	}
	for (size_t i = 0; i < n; i++)
		pb_string_append(&verdict->sets, &verdict->n_sets, sets[i]->name);
	if (packet->direction == FIREWALL_DIRECTION(INFRA))
		return str_dup(
			"refused, because the address belongs to the infrastructure and no 'infra' rule allows it");
	if (decided.allowed && n && packet->direction == IN)
		return str_dup("allowed, because its sets have only exceptions");
	if (decided.allowed)
		return str_dup(n ? "allowed, because its sets have no 'out' rule" : "allowed, because it uses no set");
	for (size_t i = 0; i < n; i++)
		if (firewall_is_default_deny(&sets[i], 1, packet->direction))
			explain_firewall_denial(sets[i], packet, &why, ret_unsure);
	return (char *)buf_str(&why);
}

static void evaluate_endpoint_firewall(const struct model *m, const struct endpoint *side, struct endpoint *peer,
				       struct firewall_packet packet, Gantry__CtlFirewallTested *out)
{
	Gantry__FirewallVerdict *verdict = PB_NEW(Gantry__FirewallVerdict, gantry__firewall_verdict__init);
	const Gantry__Nic *unfiltered = firewall_find_sriov_nic(m->state, side->d);
	const Gantry__FirewallSet *sets[LIMIT_FIREWALL_SETS];
	size_t n = firewall_rulesets_of_domain(m->state, side->d, sets);
	const char *name = side->d->spec->name;
	bool unsure = false;

	packet.peer_ip = peer->has_ip ? peer->ip : NULL;
	packet.peer_is = fw_endpoint_matches_selector;
	packet.data = peer;
	pb_set_string(&verdict->domain, name);
	verdict->direction = packet.direction;
	verdict->why = explain_firewall_verdict(sets, n, &packet, verdict, &unsure);
	PB_APPEND(out, verdicts, verdict);
	out->allowed = out->allowed && verdict->allowed;
	if (unsure && peer->nic && !*peer->nic->ip)
		NOTE(out, "the NIC of %s has no ip=, so %s", peer->d->spec->name,
		     peer->known ? "rules for subnets are left out here: test them with its address"
				 : "the firewall does not recognise it in another network: set one");
	if (!side->nic)
		NOTE(out, "%s has no NIC", name);
	if (n && unfiltered)
		NOTE(out, "the firewall cannot filter the NIC of %s in the SR-IOV network %s", name,
		     unfiltered->bridge);
}

static bool is_gateway_service(const struct model *m, const struct endpoint *from, const char *to,
			       const struct firewall_packet *packet)
{
	for (size_t i = 0; i < count_firewall_endpoint_nics(from); i++) {
		const Gantry__Network *n = model_network(m, from->d->spec->nics[i]->bridge);
		struct subnet subnet;

		if (n && subnet_parse(n->subnet, &subnet) && ipv4_parse(to) == subnet.first - 1)
			return packet->ip_protocol == ICMP_PROTOCOL || packet->port == DNS_PORT;
	}
	return false;
}

int firewall_test_connection(const struct model *m, const Gantry__CtlFirewallTest *test,
			     Gantry__CtlFirewallTested **ret, struct err *err)
{
	struct firewall_packet packet = {0};
	struct endpoint from = {0}, to = {0};
	int rc = firewall_service_parse(test->service, &packet, err);

	rc = rc ?: resolve_firewall_endpoint(m, test->from, &from, err);
	rc = rc ?: resolve_firewall_endpoint(m, test->to, &to, err);
	if (rc < 0)
		return rc;
	if (from.d == to.d)
		return err_set_status(err, EINVAL, STATUS(USAGE), "the firewall does not see this connection: %s",
				      from.d ? "both ends are the same domain"
					     : "neither address is in the ip= of a domain; name the domain instead");
	*ret = PB_NEW(Gantry__CtlFirewallTested, gantry__ctl_firewall_tested__init);
	(*ret)->allowed = true;
	resolve_firewall_test_path(m, &from, &to, *ret);
	packet.direction = OUT;
	if (to.by_address && infrastructure_has_address(m->state, test->to) &&
	    !is_gateway_service(m, &from, test->to, &packet))
		packet.direction = FIREWALL_DIRECTION(INFRA);
	if (from.d)
		evaluate_endpoint_firewall(m, &from, &to, packet, *ret);
	packet.direction = IN;
	if (to.d)
		evaluate_endpoint_firewall(m, &to, &from, packet, *ret);
	return 0;
}
