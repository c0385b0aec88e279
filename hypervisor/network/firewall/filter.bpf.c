/* The guests' firewall in the kernel: an eBPF program for each direction of a tap (docs/internals/firewall.md). */
#include <linux/pkt_cls.h>

#include "hypervisor/network/firewall/filter_parse.bpf.h"

#define OTHER_IDLE_S 180 /* all but TCP, and TCP that is unanswered or has ended */
#define FRAGMENTS_S 30
#define SEEN_AGAIN_S 60
#define DNS_PORT 53
#define DHCP_SERVER_PORT 67
#define DHCP_CLIENT_MAC_OFFSET 28
#define FIRST_EPHEMERAL_PORT 32768

#define TABLE(name, kind, key_type, value_type, entries, flags)                                                        \
	struct {                                                                                                       \
		__uint(type, kind);                                                                                    \
		__uint(key_size, sizeof(key_type));                                                                    \
		__uint(value_size, sizeof(value_type));                                                                \
		__uint(max_entries, entries);                                                                          \
		__uint(map_flags, flags);                                                                              \
	} name SEC(".maps")
#define HASH(name, key_type, value_type, entries)                                                                      \
	TABLE(name, BPF_MAP_TYPE_HASH, key_type, value_type, entries, BPF_F_NO_PREALLOC)

TABLE(state, BPF_MAP_TYPE_ARRAY, __u32, __u64, 1, BPF_F_MMAPABLE);
HASH(nics, struct filter_nic_key, struct filter_nic, 2 * LIMIT_DOMAINS);
HASH(owned, struct filter_owned_key, __u8, 8 * LIMIT_DOMAINS);
HASH(rules, struct filter_rule_key, struct filter_rule, 2 * LIMIT_FIREWALL_RULES);
HASH(members, struct filter_member_key, __u8, 4 * LIMIT_FIREWALL_MEMBERS); /* in their group and FILTER_ANY_GROUP */
TABLE(prefixes, BPF_MAP_TYPE_LPM_TRIE, struct filter_prefix_key, __u8, 2 * LIMIT_INFRA_ADDRESSES, BPF_F_NO_PREALLOC);
struct connections_of_tap {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(key_size, sizeof(struct filter_connection_key));
	__uint(value_size, sizeof(struct filter_connection));
	__uint(max_entries, 1); /* the agent chooses it */
};
struct {
	__uint(type, BPF_MAP_TYPE_HASH_OF_MAPS);
	__uint(key_size, sizeof(__u32));
	__uint(max_entries, LIMIT_DOMAINS);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__array(values, struct connections_of_tap);
} FILTER_CONNECTIONS SEC(".maps");
HASH(flows, struct filter_flow_key, __u64, 16 * LIMIT_DOMAIN_NICS * LIMIT_FIREWALL_FLOWS);
HASH(counters, struct filter_counter_key, __u64, 4 * LIMIT_DOMAINS);

/* A connection as the rules see it, and what they say. Its first part is the key of its flow. */
struct query {
	struct filter_flow_key flow;
	__u64 state;
	__u32 now_s;
	__u32 rule_id; /* of the rule that allows it; 0: none */
	__u32 set;     /* the set that is being searched */
};

static __always_inline bool same_mac(const struct filter_mac *a, const struct filter_mac *b)
{
	return ((a->parts[0] ^ b->parts[0]) | (a->parts[1] ^ b->parts[1]) | (a->parts[2] ^ b->parts[2])) == 0;
}

static __always_inline __u32 masked_ip_xor(const struct filter_ip *a, const struct filter_ip *b,
					   const struct filter_ip *mask)
{
	__u32 bits = 0;

	for (int i = 0; i < 4; i++)
		bits |= (a->parts[i] ^ b->parts[i]) & (mask ? mask->parts[i] : ~0u);
	return bits;
}

static __always_inline const struct filter_nic *lookup_firewall_nic(const struct query *q)
{
	const struct filter_nic_key key = {FILTER_HALF(q->state, FILTER_NICS), q->flow.ifindex};

	return bpf_map_lookup_elem(&nics, &key);
}

/* Looks for the MAC address if there is one, otherwise for the IP address. */
static __always_inline bool is_in_firewall_group(const struct query *q, __u16 group, const struct filter_mac *mac,
						 const struct filter_ip *ip)
{
	struct filter_member_key key = {FILTER_HALF(q->state, FILTER_MEMBERS), group, !ip, .ip = {{0}}};

	if (ip)
		key.ip = *ip;
	else
		key.mac = *mac;
	return bpf_map_lookup_elem(&members, &key);
}

/* ---- the infrastructure (docs/internals/isolation.md) ---- */

/* Looks for the MAC or the IP address of the flow's peer. Global like parse_ip_packet(). */
__noinline int is_peer_infrastructure(const struct query *q, int by_mac)
{
	struct filter_prefix_key key = {FILTER_PREFIX_BITS(128), .family = FILTER_MAC, .ip = {{0}}};

	if (!q)
		return false;
	key.half = FILTER_HALF(q->state, FILTER_PREFIXES);
	if (by_mac) {
		key.mac = q->flow.peer_mac;
	} else {
		key.family = is_ipv4(&q->flow.peer) ? FILTER_IPV4 : FILTER_IPV6;
		key.ip = q->flow.peer;
	}
	return bpf_map_lookup_elem(&prefixes, &key) != NULL;
}

static __always_inline bool is_gateway_service(const struct filter_flow_key *flow, const struct filter_nic *nic)
{
	return nic->gateway != 0 && is_ipv4(&flow->peer) && flow->peer.parts[3] == nic->gateway &&
	       (flow->protocol == IPPROTO_ICMP || flow->port == DNS_PORT);
}

/* Changes the direction of an outgoing flow to FILTER_INFRA if it goes there, and returns whether it has done so. */
__noinline int mark_flow_to_infrastructure(struct query *q)
{
	const struct filter_nic *nic = q && q->flow.direction == FILTER_OUT ? lookup_firewall_nic(q) : NULL;
	bool found;

	if (!nic || is_gateway_service(&q->flow, nic))
		return false;
	/* Nobody reports a server's link-local addresses, but a frame needs its MAC address or a group's to get there.
	 */
	if ((q->flow.peer.parts[0] & bpf_htonl(0xffc00000)) == bpf_htonl(0xfe800000))
		found = q->flow.peer_mac.parts[0] & bpf_htons(0x0100) || is_peer_infrastructure(q, true) ||
			is_peer_infrastructure(q, false);
	else
		found = is_peer_infrastructure(q, !q->flow.is_ip);
	if (found)
		q->flow.direction = FILTER_INFRA;
	return found;
}

/* ---- the rules ---- */

static __always_inline bool rule_matches_remote_address(const struct filter_rule *rule, const struct query *q)
{
	if (rule->peer == FILTER_PEER_ANY)
		return true;
	if (rule->peer == FILTER_PEER_GROUP)
		return is_in_firewall_group(q, rule->group, &q->flow.peer_mac, NULL) ||
		       is_in_firewall_group(q, rule->group, NULL, &q->flow.peer);
	return is_ipv4(&q->flow.peer) == (rule->peer == FILTER_PEER_IPV4) &&
	       masked_ip_xor(&q->flow.peer, &rule->ip, &rule->mask) == 0;
}

/* Like the next function, returns 1 to end its loop. */
static long match_firewall_rule(__u32 position, struct query *q)
{
	const struct filter_rule_key key = {FILTER_HALF(q->state, FILTER_RULES), q->set, position};
	const struct filter_rule *rule = bpf_map_lookup_elem(&rules, &key);
	const __u8 protocol = is_icmp(q->flow.protocol) ? IPPROTO_ICMP : q->flow.protocol;

	if (!rule)
		return 1;
	if (rule->direction != q->flow.direction || (rule->protocol != 0 && rule->protocol != protocol) ||
	    q->flow.port < rule->port_first || q->flow.port > rule->port_last || !rule_matches_remote_address(rule, q))
		return 0;
	q->rule_id = rule->id;
	return 1;
}

static long match_firewall_rule_set(__u32 position, struct query *q)
{
	const struct filter_nic *nic = lookup_firewall_nic(q);

	if (!nic)
		return 1;
	q->set = nic->sets[position % LIMIT_FIREWALL_SETS];
	bpf_loop(LIMIT_FIREWALL_SET_RULES, match_firewall_rule, q, 0);
	return q->rule_id != 0;
}

/* Returns whether the rules allow the connection, and sets q->rule_id. Global like parse_ip_packet(). */
__noinline int firewall_rules_allow_flow(struct query *q)
{
	const struct filter_nic *nic = q ? lookup_firewall_nic(q) : NULL;
	struct query search;

	if (!nic)
		return false;
	q->rule_id = 0;
	/* No exception leads into the overlays. */
	if (mark_flow_to_infrastructure(q) && q->flow.protocol == IPPROTO_UDP && q->flow.port == FILTER_VXLAN_PORT)
		return false;
	if (q->flow.direction == FILTER_IN ? !nic->closed[FILTER_IN]
					   : q->flow.direction == FILTER_OUT && !nic->closed[FILTER_OUT])
		return true;
	search = *q; /* a loop takes its data only from the stack */
	bpf_loop(nic->n_sets, match_firewall_rule_set, &search, 0);
	q->rule_id = search.rule_id;
	return q->rule_id != 0;
}

/* ---- counters and flows ---- */

/* Returns the new value, or the highest one if the table is full. */
static __always_inline __u64 add_to_firewall_counter(const struct query *q, enum filter_counter counter, __u32 which,
						     __u64 more)
{
	const struct filter_counter_key key = {q->flow.ifindex, counter, which};
	__u64 zero = 0, *value = bpf_map_lookup_elem(&counters, &key);

	if (!value) {
		bpf_map_update_elem(&counters, &key, &zero, BPF_NOEXIST);
		value = bpf_map_lookup_elem(&counters, &key);
	}
	if (!value)
		return ~0ull;
	__sync_fetch_and_add(value, more);
	return *value;
}

/* Adds `more` connections or refused frames to the flow; 0 only marks it as seen. A guest that scans ports fills only
 * its own share of the table. */
__noinline int log_firewall_flow(const struct query *q, enum filter_verdict verdict, __u64 more)
{
	const bool refused = verdict != FILTER_ALLOWED;
	struct filter_flow_key key; /* Linux 6.1 takes a key only from the stack */
	__u64 *value;

	if (!q)
		return 0;
	key = q->flow;
	key.verdict = verdict;
	if (refused)
		add_to_firewall_counter(q, FILTER_COUNT_REFUSED, q->flow.direction != FILTER_IN, more);
	else if (q->rule_id != 0 && more != 0)
		add_to_firewall_counter(q, FILTER_COUNT_RULE, q->rule_id, more);
	value = bpf_map_lookup_elem(&flows, &key);
	if (value)
		__sync_fetch_and_add(value, more);
	else if (add_to_firewall_counter(q, FILTER_COUNT_FLOWS, refused, 1) <= LIMIT_FIREWALL_FLOWS &&
		 bpf_map_update_elem(&flows, &key, &more, BPF_ANY) != 0)
		add_to_firewall_counter(q, FILTER_COUNT_FLOWS, refused, LIMIT_FIREWALL_FLOWS);
	return 0;
}

/* ---- connections ---- */

static __always_inline void make_conntrack_key(const struct frame *f, __u32 ifindex, struct filter_connection_key *key)
{
	const bool out = f->direction == FILTER_OUT;

	*key = (struct filter_connection_key){.ifindex = ifindex, .protocol = f->protocol};
	key->guest = out ? f->source : f->destination;
	key->peer = out ? f->destination : f->source;
	key->guest_port = out ? f->source_port : f->destination_port;
	key->peer_port = out ? f->destination_port : f->source_port;
}

static __always_inline void make_ip_fragment_key(const struct frame *f, __u32 ifindex,
						 struct filter_connection_key *key)
{
	make_conntrack_key(f, ifindex, key);
	key->fragments = 1 + f->direction;
	key->guest_port = f->fragment_id >> 16;
	key->peer_port = f->fragment_id;
	key->protocol = 0; /* in IPv6 only the first fragment tells it */
}

static __always_inline struct filter_connection *find_connection(const struct filter_connection_key *key)
{
	void *table = bpf_map_lookup_elem(&FILTER_CONNECTIONS, &key->ifindex);

	return table ? bpf_map_lookup_elem(table, key) : NULL;
}

static __always_inline struct filter_connection *lookup_conntrack_entry(const struct filter_connection_key *key,
									__u32 now_s)
{
	struct filter_connection *c = find_connection(key);

	return c && c->expires_s > now_s ? c : NULL;
}

/* Turns the question to the connection of this key, begun in this direction. */
static __always_inline void set_rule_query_from_conntrack(struct query *q, const struct filter_connection_key *key,
							  __u8 direction)
{
	q->flow.direction = direction;
	q->flow.protocol = key->protocol;
	q->flow.peer = key->peer;
	q->flow.port = !ip_protocol_has_ports(key->protocol) ? 0
		       : direction == FILTER_OUT	     ? key->peer_port
							     : key->guest_port;
}

/* Returns whether the rules still allow the connection, with the MAC address that its peer has in this frame. */
static __always_inline bool is_connection_still_allowed(struct filter_connection *c, const struct frame *f,
							struct query *q)
{
	const __u8 side = f->direction & 1;
	bool lasts;

	if (c->generation != FILTER_GENERATION(q->state) || !same_mac(&c->peer_macs[side], &q->flow.peer_mac)) {
		if (!firewall_rules_allow_flow(q))
			return false;
		if (c->generation != FILTER_GENERATION(q->state))
			c->peer_macs[!side] = q->flow.peer_mac;
		c->peer_macs[side] = q->flow.peer_mac;
		c->generation = FILTER_GENERATION(q->state);
	}
	if (side == FILTER_OUT) {
		c->guest_mac = f->from_mac;
		c->guest_generation = FILTER_GENERATION(q->state);
	}
	if (side != c->direction)
		c->replied = true;
	if (f->tcp_flags & TCP_FIN)
		c->finished[side] = true;
	lasts = f->protocol == IPPROTO_TCP && c->replied && !(f->tcp_flags & TCP_RST) &&
		!(c->finished[0] && c->finished[1]);
	c->expires_s = q->now_s + (lasts ? FILTER_TCP_IDLE_S : OTHER_IDLE_S);
	if (q->now_s - c->counted_s >= SEEN_AGAIN_S) {
		c->counted_s = q->now_s;
		mark_flow_to_infrastructure(q);
		log_firewall_flow(q, FILTER_ALLOWED, 0);
	}
	return true;
}

/* The short way for most frames, with one look into a table: returns whether is_connection_still_allowed() has passed a
 * frame with the same addresses in this second and generation, and would change nothing now. */
__noinline int passes_conntrack_fast_path(const struct frame *f, const struct query *q)
{
	struct filter_connection_key key;
	const struct filter_connection *c;

	if (!f || !q || f->kind != FRAME_TRACKED || f->fragmented || f->tcp_flags & (TCP_FIN | TCP_RST))
		return false;
	make_conntrack_key(f, q->flow.ifindex, &key);
	c = find_connection(&key);
	if (!c || c->generation != FILTER_GENERATION(q->state) || !c->replied ||
	    c->expires_s != q->now_s + (f->protocol == IPPROTO_TCP ? FILTER_TCP_IDLE_S : OTHER_IDLE_S))
		return false;
	if (f->direction == FILTER_IN)
		return same_mac(&c->peer_macs[FILTER_IN], &f->from_mac);
	return same_mac(&c->peer_macs[FILTER_OUT], &f->to_mac) && c->guest_generation == c->generation &&
	       same_mac(&c->guest_mac, &f->from_mac);
}

static __always_inline void add_conntrack_entry(const struct filter_connection_key *key, const struct query *q,
						__u32 idle_s)
{
	const struct filter_connection c = {
		.generation = FILTER_GENERATION(q->state),
		.expires_s = q->now_s + idle_s,
		.counted_s = q->now_s,
		.peer_macs = {q->flow.peer_mac, q->flow.peer_mac},
		.direction = q->flow.direction != FILTER_IN,
	};
	void *table = bpf_map_lookup_elem(&FILTER_CONNECTIONS, &key->ifindex);

	if (table)
		bpf_map_update_elem(table, key, &c, BPF_ANY);
}

/* For a TCP connection that is older than the firewall. Otherwise a server that may connect to anything would keep
 * such a connection from a forbidden client alive by sending to it. */
static __always_inline bool is_probable_tcp_reply(const struct frame *f)
{
	return f->protocol == IPPROTO_TCP && f->kind != FRAME_OPENS && f->source_port < FIRST_EPHEMERAL_PORT &&
	       f->destination_port >= FIRST_EPHEMERAL_PORT;
}

/* Like the next two functions, returns whether the frame passes. */
__noinline int filter_packet(const struct frame *f, struct query *q)
{
	struct filter_connection_key key;
	struct filter_connection *c;

	if (!f || !q)
		return false;
	make_conntrack_key(f, q->flow.ifindex, &key);
	c = f->kind == FRAME_TRACKED ? lookup_conntrack_entry(&key, q->now_s) : NULL;
	if (c) {
		set_rule_query_from_conntrack(q, &key, c->direction);
		if (is_connection_still_allowed(c, f, q))
			return true;
		if (f->protocol == IPPROTO_TCP) /* only a SYN begins it anew */
			return false;
	}
	set_rule_query_from_conntrack(q, &key, f->direction);
	if (!firewall_rules_allow_flow(q))
		return false;
	if (is_probable_tcp_reply(f)) {
		set_rule_query_from_conntrack(q, &key, !f->direction);
		if (!firewall_rules_allow_flow(q))
			return false;
	}
	if (f->kind == FRAME_OPENS || !is_icmp(f->protocol))
		add_conntrack_entry(&key, q, OTHER_IDLE_S);
	log_firewall_flow(q, FILTER_ALLOWED, 1);
	return true;
}

/* An ICMP error passes if it goes to the sender of the packet that it quotes, and that belongs to a connection. */
__noinline int filter_icmp_error(struct __sk_buff *skb, const struct frame *f, const struct query *q)
{
	struct filter_connection_key key;
	const struct filter_connection *c;
	struct frame quoted;

	if (!f || !q)
		return false;
	quoted = (struct frame){.at = f->at, .end = f->end, .ether_type = f->ether_type, .direction = !f->direction};
	parse_ip_packet(skb, &quoted);
	if ((quoted.kind != FRAME_TRACKED && quoted.kind != FRAME_OPENS) ||
	    masked_ip_xor(&quoted.source, &f->destination, NULL) != 0)
		return false;
	make_conntrack_key(&quoted, q->flow.ifindex, &key);
	c = lookup_conntrack_entry(&key, q->now_s);
	return c && c->generation == FILTER_GENERATION(q->state);
}

/* Only the first fragment has the ports; the others follow it. */
__noinline int filter_fragment(const struct frame *f, struct query *q)
{
	struct filter_connection_key key;
	const struct filter_connection *c;

	if (!f || !q)
		return false;
	make_ip_fragment_key(f, q->flow.ifindex, &key);
	if (f->kind != FRAME_FRAGMENT) {
		add_conntrack_entry(&key, q, FRAGMENTS_S);
		return true;
	}
	c = lookup_conntrack_entry(&key, q->now_s);
	return (c && same_mac(&c->peer_macs[0], &q->flow.peer_mac)) || firewall_rules_allow_flow(q);
}

/* ---- a frame ---- */

static __always_inline bool is_ip_of_other_nic(const struct query *q, const struct filter_ip *ip)
{
	const struct filter_owned_key key = {FILTER_HALF(q->state, FILTER_OWNED), q->flow.ifindex, *ip};

	return !bpf_map_lookup_elem(&owned, &key) && is_in_firewall_group(q, FILTER_ANY_GROUP, NULL, ip);
}

/* Returns whether the guest uses an address by which rules recognize another NIC, and puts it into the flow. */
static __always_inline bool is_source_address_spoofed(const struct frame *f, const struct filter_nic *nic,
						      struct query *q)
{
	if (f->claims && is_ip_of_other_nic(q, &f->claimed))
		q->flow.peer = f->claimed;
	else if ((f->is_ip && is_ip_of_other_nic(q, &f->source)) ||
		 (!same_mac(&f->from_mac, &nic->mac) && is_in_firewall_group(q, FILTER_ANY_GROUP, &f->from_mac, NULL)))
		q->flow.peer = f->source;
	else
		return false;
	q->flow.peer_mac = f->from_mac;
	return true;
}

static __always_inline bool is_forbidden_source(struct query *q, const struct filter_ip *ip)
{
	q->flow.peer = *ip;
	return is_peer_infrastructure(q, false) && !firewall_rules_allow_flow(q);
}

/* Returns whether the guest sends from an address of the infrastructure without a rule for that. Overwrites the flow's
 * peer with that address. */
__noinline int poses_as_infrastructure(const struct frame *f, struct query *q, int may_spoof)
{
	bool poses;

	if (!f || !q)
		return true;
	q->flow.direction = FILTER_SPOOF;
	q->flow.peer_mac = f->from_mac;
	poses = (f->claims && is_forbidden_source(q, &f->claimed)) ||
		(f->is_ip && is_forbidden_source(q, &f->source)) || (!may_spoof && is_peer_infrastructure(q, true));
	q->flow.direction = FILTER_OUT;
	return poses;
}

/* A DHCP server believes the MAC address in a request, so a guest could release or decline the lease of another. */
__noinline int is_dhcp_request_forged(struct __sk_buff *skb, const struct frame *f)
{
	struct filter_mac client;

	if (!f || f->protocol != IPPROTO_UDP || f->destination_port != DHCP_SERVER_PORT)
		return false;
	return f->kind != FRAME_BASIC || f->fragmented ||
	       bpf_skb_load_bytes(skb, f->at + DHCP_CLIENT_MAC_OFFSET, &client, sizeof(client)) != 0 ||
	       !same_mac(&client, &f->from_mac);
}

static __always_inline bool firewall_allows_frame(struct __sk_buff *skb, const struct frame *f,
						  const struct filter_nic *nic, struct query *q)
{
	switch (f->kind) {
	case FRAME_HIDDEN:
		return false;
	case FRAME_FOREIGN:
		return !mark_flow_to_infrastructure(q) && !nic->closed[f->direction & 1];
	case FRAME_BASIC:
		return true;
	case FRAME_FRAGMENT:
		return filter_fragment(f, q);
	}
	if (!(f->kind == FRAME_ERROR && filter_icmp_error(skb, f, q)) && !filter_packet(f, q))
		return false;
	return !f->fragmented || filter_fragment(f, q);
}

static __always_inline int filter_ethernet_frame(struct __sk_buff *skb, const __u8 direction)
{
	const __u32 first = 0;
	const volatile __u64 *current = bpf_map_lookup_elem(&state, &first);
	struct query q = {.flow = {.ifindex = skb->ifindex, .direction = direction}};
	struct frame f = {.direction = direction};
	const struct filter_nic *nic;
	bool spoofed;

	if (!current)
		return TC_ACT_SHOT;
	q.state = *current;
	q.now_s = bpf_ktime_get_coarse_ns() / 1000000000;
	parse_ethernet_frame(skb, &f);
	if (passes_conntrack_fast_path(&f, &q))
		return TC_ACT_UNSPEC;
	nic = lookup_firewall_nic(&q);
	if (!nic)
		return TC_ACT_SHOT;
	q.flow.is_ip = f.is_ip;
	q.flow.protocol = f.protocol;
	q.flow.port = !f.is_ip ? f.ether_type : ip_protocol_has_ports(f.protocol) ? f.destination_port : 0;
	spoofed = direction == FILTER_OUT &&
		  (poses_as_infrastructure(&f, &q, nic->may_spoof) || is_source_address_spoofed(&f, nic, &q) ||
		   (nic->gateway != 0 && is_dhcp_request_forged(skb, &f)));
	if (!spoofed) {
		q.flow.peer = direction == FILTER_OUT ? f.destination : f.source;
		q.flow.peer_mac = direction == FILTER_OUT ? f.to_mac : f.from_mac;
	}
	if (spoofed || !firewall_allows_frame(skb, &f, nic, &q)) {
		log_firewall_flow(&q, spoofed ? FILTER_SPOOFED : FILTER_REFUSED, 1);
		return TC_ACT_SHOT;
	}
	/* After one change the agent has begun another, in the halves that were read here. */
	if (*current / FILTER_STEP > (q.state / FILTER_STEP & ~1ull) + 2)
		return TC_ACT_SHOT;
	return TC_ACT_UNSPEC; /* other filters may follow */
}

SEC("tc")
int gantry_fw_in(struct __sk_buff *skb)
{
	return filter_ethernet_frame(skb, FILTER_IN);
}

SEC("tc")
int gantry_fw_out(struct __sk_buff *skb)
{
	return filter_ethernet_frame(skb, FILTER_OUT);
}
