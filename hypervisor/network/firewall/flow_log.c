#include "hypervisor/network/firewall/flow_log.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "hypervisor/network/net_text.h"
#include "lib/pb/pb.h"

#define SEEN_MS (LIMIT_FIREWALL_SEEN_S * 1000ull)

struct flow {
	struct filter_flow_key key; /* without the ifindex: all NICs of a domain count together */
	uint64_t count, last_ms;
	uint32_t rank; /* how many flows of its port are newer */
};

struct flow_list {
	struct flow *flows;
	size_t n, n_trimmed; /* those from n_trimmed on are new */
};

struct rule_count {
	uint32_t id;
	uint64_t connections;
};

struct domain_flows {
	char *uuid;
	uint64_t since_ms, watched_ms;
	uint64_t lost_ms; /* when a flow was last dropped for lack of space; 0: never */
	uint64_t refused[2];
	struct rule_count *rules;
	size_t n_rules;
	struct flow_list lists[2]; /* allowed, refused */
};

static bool is_flow_time_recent(uint64_t then_ms, uint64_t now_ms)
{
	return then_ms != 0 && then_ms + SEEN_MS > now_ms;
}

/* Finds the domain, or adds it. */
static struct domain_flows *find_or_add_flow_log_domain(struct flow_log *log, const char *uuid, uint64_t now_ms)
{
	size_t low = 0, high = log->n;
	struct domain_flows *d;

	while (low < high) {
		const size_t middle = low + (high - low) / 2;
		const int order = strcmp(log->domains[middle]->uuid, uuid);

		if (order == 0)
			return log->domains[middle];
		if (order < 0)
			low = middle + 1;
		else
			high = middle;
	}
	d = mem_alloc(sizeof(*d));
	*d = (struct domain_flows){.uuid = str_dup(uuid), .since_ms = now_ms, .watched_ms = now_ms};
	pb_array_insert(&log->domains, &log->n, low, d);
	return d;
}

void flow_log_track_domain(struct flow_log *log, const char *uuid, uint64_t now_ms)
{
	find_or_add_flow_log_domain(log, uuid, now_ms)->watched_ms = now_ms;
}

void flow_log_add(struct flow_log *log, const char *uuid, const struct filter_flow_key *flow, uint64_t count,
		  uint64_t now_ms)
{
	struct flow_list *list =
		&find_or_add_flow_log_domain(log, uuid, now_ms)->lists[flow->verdict != FILTER_ALLOWED];

	list->flows = mem_realloc(list->flows, mem_round_up_array_capacity(list->n + 1) * sizeof(*list->flows));
	list->flows[list->n] = (struct flow){.key = *flow, .count = count, .last_ms = now_ms};
	list->flows[list->n++].key.ifindex = 0;
}

static void count_firewall_rule_hits(struct domain_flows *d, uint32_t id, uint64_t connections)
{
	size_t i = 0;

	while (i < d->n_rules && d->rules[i].id != id)
		i++;
	if (i == LIMIT_FIREWALL_RULES) { /* some of them were deleted; probably the oldest */
		memmove(d->rules, d->rules + 1, --d->n_rules * sizeof(*d->rules));
		i--;
	}
	if (i == d->n_rules) {
		d->rules = mem_realloc(d->rules, mem_round_up_array_capacity(++d->n_rules) * sizeof(*d->rules));
		d->rules[i] = (struct rule_count){.id = id};
	}
	d->rules[i].connections += connections;
}

void flow_log_add_bpf_counter(struct flow_log *log, const char *uuid, const struct filter_counter_key *counter,
			      uint64_t count, uint64_t now_ms)
{
	struct domain_flows *d = find_or_add_flow_log_domain(log, uuid, now_ms);

	if (counter->counter == FILTER_COUNT_RULE)
		count_firewall_rule_hits(d, counter->which, count);
	else if (counter->counter == FILTER_COUNT_REFUSED)
		d->refused[counter->which == FILTER_OUT] += count;
	else if (count > LIMIT_FIREWALL_FLOWS)
		d->lost_ms = now_ms;
}

/* ---- trimming ---- */

static int compare_flow_keys(const void *a, const void *b)
{
	return memcmp(&((const struct flow *)a)->key, &((const struct flow *)b)->key, sizeof(struct filter_flow_key));
}

/* Compares the keys without their peers. */
static int compare_flows_ignoring_remote(const struct flow *a, const struct flow *b)
{
	return memcmp(&a->key, &b->key, offsetof(struct filter_flow_key, peer_mac));
}

static int compare_flows_newest_first(const struct flow *a, const struct flow *b)
{
	return a->last_ms != b->last_ms ? (a->last_ms > b->last_ms ? -1 : 1) : compare_flow_keys(a, b);
}

static int compare_flows_by_port_and_age(const void *a, const void *b)
{
	const int order = compare_flows_ignoring_remote(a, b);

	return order != 0 ? order : compare_flows_newest_first(a, b);
}

static int compare_flows_by_rank(const void *a, const void *b)
{
	const struct flow *x = a, *y = b;

	return x->rank != y->rank ? (x->rank < y->rank ? -1 : 1) : compare_flows_newest_first(x, y);
}

/* Returns whether flows were dropped for lack of space. */
static bool trim_firewall_flows(struct flow_list *list, uint64_t now_ms)
{
	struct flow *flows = list->flows;
	size_t n = 0;

	if (list->n > list->n_trimmed)
		qsort(flows, list->n, sizeof(*flows), compare_flow_keys);
	for (size_t i = 0; i < list->n; i++) {
		if (!is_flow_time_recent(flows[i].last_ms, now_ms))
			continue;
		if (n == 0 || compare_flow_keys(&flows[n - 1], &flows[i]) != 0) {
			flows[n++] = flows[i];
			continue;
		}
		flows[n - 1].count += flows[i].count;
		if (flows[i].last_ms > flows[n - 1].last_ms)
			flows[n - 1].last_ms = flows[i].last_ms;
	}
	list->n = list->n_trimmed = n < LIMIT_FIREWALL_FLOWS ? n : LIMIT_FIREWALL_FLOWS;
	if (n == list->n)
		return false;
	qsort(flows, n, sizeof(*flows), compare_flows_by_port_and_age);
	for (size_t i = 0; i < n; i++)
		flows[i].rank = i > 0 && compare_flows_ignoring_remote(&flows[i - 1], &flows[i]) == 0
					? flows[i - 1].rank + 1
					: 0;
	qsort(flows, n, sizeof(*flows), compare_flows_by_rank);
	return true;
}

static void free_flow_log_domain(struct domain_flows *d)
{
	free(d->lists[0].flows);
	free(d->lists[1].flows);
	free(d->rules);
	free(d->uuid);
	free(d);
}

void flow_log_trim(struct flow_log *log, uint64_t now_ms)
{
	for (size_t i = log->n; i-- > 0;) {
		struct domain_flows *d = log->domains[i];

		for (size_t k = 0; k < 2; k++)
			if (trim_firewall_flows(&d->lists[k], now_ms))
				d->lost_ms = now_ms;
		if (is_flow_time_recent(d->watched_ms, now_ms))
			continue;
		pb_array_remove(&log->domains, &log->n, i);
		free_flow_log_domain(d);
	}
}

void flow_log_free(struct flow_log *log)
{
	for (size_t i = 0; i < log->n; i++)
		free_flow_log_domain(log->domains[i]);
	free(log->domains);
	*log = (struct flow_log){0};
}

/* ---- answers ---- */

static Gantry__FirewallFlow *firewall_flow_to_protobuf(const struct flow *flow)
{
	Gantry__FirewallFlow *shown = PB_NEW(Gantry__FirewallFlow, gantry__firewall_flow__init);
	const struct filter_flow_key *key = &flow->key;
	const uint8_t *mac = (const uint8_t *)&key->peer_mac;
	const bool v4 = IN6_IS_ADDR_V4MAPPED(&key->peer);
	char ip[INET6_ADDRSTRLEN], mac_text[NET_TEXT_MAC_BYTES];

	shown->direction = key->direction;
	shown->ip_protocol = key->protocol;
	shown->port = key->port;
	if (key->is_ip)
		pb_set_string(&shown->peer_ip,
			      inet_ntop(v4 ? AF_INET : AF_INET6, &key->peer.parts[v4 ? 3 : 0], ip, sizeof(ip)));
	snprintf(mac_text, sizeof(mac_text), "%02x:%02x:%02x:%02x:%02x:%02x", mac[0], mac[1], mac[2], mac[3], mac[4],
		 mac[5]);
	pb_set_string(&shown->peer_mac, mac_text);
	shown->refused = key->verdict != FILTER_ALLOWED;
	shown->spoofed = key->verdict == FILTER_SPOOFED;
	shown->count = flow->count;
	shown->last_ms = flow->last_ms;
	return shown;
}

static Gantry__FirewallSeen *domain_flows_to_protobuf(const struct domain_flows *d,
						      const Gantry__FirewallRequest *request, uint64_t now_ms)
{
	Gantry__FirewallSeen *seen = PB_NEW(Gantry__FirewallSeen, gantry__firewall_seen__init);

	pb_set_string(&seen->uuid, d->uuid);
	seen->since_ms = d->since_ms;
	seen->refused_in = d->refused[FILTER_IN];
	seen->refused_out = d->refused[FILTER_OUT];
	seen->incomplete = is_flow_time_recent(d->lost_ms, now_ms);
	for (size_t i = 0; i < d->n_rules; i++) {
		Gantry__FirewallCounter *counter = PB_NEW(Gantry__FirewallCounter, gantry__firewall_counter__init);

		counter->rule_id = d->rules[i].id;
		counter->connections = d->rules[i].connections;
		PB_APPEND(seen, counters, counter);
	}
	for (size_t k = request->refused_only; request->flows && k < 2; k++)
		for (size_t i = 0; i < d->lists[k].n; i++)
			PB_APPEND(seen, flows, firewall_flow_to_protobuf(&d->lists[k].flows[i]));
	return seen;
}

Gantry__FirewallFacts *flow_log_query(const struct flow_log *log, const Gantry__FirewallRequest *request,
				      uint64_t now_ms)
{
	Gantry__FirewallFacts *facts = PB_NEW(Gantry__FirewallFacts, gantry__firewall_facts__init);
	size_t items = 0;

	for (size_t i = 0; i < log->n; i++) {
		const struct domain_flows *d = log->domains[i];
		Gantry__FirewallSeen *seen;

		if (strcmp(d->uuid, request->after) <= 0 ||
		    (request->n_uuids != 0 && !pb_strings_contain(request->uuids, request->n_uuids, d->uuid)))
			continue;
		if (items >= LIMIT_FIREWALL_PAGE_FLOWS) {
			pb_set_string(&facts->last, facts->domains[facts->n_domains - 1]->uuid);
			break;
		}
		seen = domain_flows_to_protobuf(d, request, now_ms);
		items += 1 + seen->n_counters + seen->n_flows;
		PB_APPEND(facts, domains, seen);
	}
	return facts;
}
