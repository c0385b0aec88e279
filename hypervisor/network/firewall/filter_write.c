/* Translates the goals into the tables of the program, and switches to them. */
#include <bpf/bpf.h>
#include <errno.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/firewall.h"
#include "lib/base/cleanup.h"
#include "hypervisor/network/firewall/filter_internal.h"

#define PROTOCOL(x) GANTRY__FIREWALL_PROTOCOL__FIREWALL_PROTOCOL_##x

static_assert((int)FILTER_OUT == (int)FIREWALL_DIRECTION(OUT) && (int)FILTER_INFRA == (int)FIREWALL_DIRECTION(INFRA) &&
		      (int)FILTER_SPOOF == (int)FIREWALL_DIRECTION(SPOOF),
	      "directions are the same");
static_assert(FILTER_VXLAN_PORT == FIREWALL_VXLAN_PORT, "ports are the same");
static_assert(LIMIT_FIREWALL_SETS <= 256, "filter_nic.sets has a byte for each");

static const __u8 present = 1;

#define ADD_ROW(rows, key, value) add_firewall_map_row(rows, &(key), sizeof(key), &(value), sizeof(value))
static void add_firewall_map_row(struct filter_rows *rows, const void *key, size_t key_size, const void *value,
				 size_t value_size)
{
	buf_append(&rows->keys, key, key_size);
	buf_append(&rows->values, value, value_size);
	rows->n++;
}

void filter_write__free_bpf_map_rows(struct filter_rows *rows)
{
	buf_free(&rows->keys);
	buf_free(&rows->values);
	*rows = (struct filter_rows){0};
}

/* ---- rules ---- */

/* Groups are numbered from 1 on. */
static int set_firewall_rule_remote(struct filter_rule *row, const char *text, const Gantry__FirewallGoals *goals,
				    struct err *err)
{
	struct firewall_peer peer;
	int rc = firewall_peer_parse(text, &peer, err);

	if (rc < 0 || peer.kind == FIREWALL_PEER_ANY)
		return rc;
	if (peer.kind == FIREWALL_PEER_SUBNET) {
		memcpy(&row->ip, peer.ip, sizeof(row->ip));
		row->peer = peer.bits >= 96 && IN6_IS_ADDR_V4MAPPED(&row->ip) ? FILTER_PEER_IPV4 : FILTER_PEER_IPV6;
		for (unsigned bit = 0; bit < peer.bits; bit++)
			((uint8_t *)&row->mask)[bit / 8] |= 0x80 >> bit % 8;
		return 0;
	}
	row->peer = FILTER_PEER_GROUP;
	for (size_t i = 0; i < goals->n_groups && row->group == 0; i++)
		if (strcmp(goals->groups[i]->peer, text) == 0)
			row->group = i + 1;
	return row->group != 0 ? 0 : err_set(err, EINVAL, "the members of '%s' are missing", text);
}

static int compile_firewall_rule_set(struct filter_rows *rows, const Gantry__FirewallGoals *goals, size_t position,
				     struct err *err)
{
	const Gantry__FirewallSet *set = goals->sets[position];
	struct filter_rule_key key = {.set = position};

	if (set->n_rules > LIMIT_FIREWALL_SET_RULES || rows->n + set->n_rules > LIMIT_FIREWALL_RULES)
		return err_set(err, E2BIG, "rule set '%s': too many rules", set->name);
	for (size_t i = 0; i < set->n_rules; i++) {
		const Gantry__FirewallRule *rule = set->rules[i];
		struct filter_rule row = {.id = rule->id, .direction = rule->direction};
		int rc = rule->id != 0 ? firewall_rule_check(rule, err) : err_set(err, EINVAL, "a rule has no ID");

		if (rc == 0 && rule->protocol == PROTOCOL(NONE))
			continue;
		if (rc < 0 || (rc = set_firewall_rule_remote(&row, rule->peer, goals, err)) < 0)
			return err_prefix(err, rc, "rule set '%s'", set->name);
		row.protocol = firewall_rule_ip_protocol(rule);
		row.port_first = rule->port_first;
		row.port_last = rule->port_last != 0 ? rule->port_last : UINT16_MAX;
		ADD_ROW(rows, key, row);
		key.position++;
	}
	return 0;
}

static void add_firewall_group_members(struct filter_rows *rows, size_t group, const ProtobufCBinaryData *addresses,
				       bool is_mac)
{
	const size_t size = is_mac ? sizeof(struct filter_mac) : sizeof(struct filter_ip);

	for (size_t at = 0; at + size <= addresses->len; at += size) {
		struct filter_member_key key = {.group = group, .is_mac = is_mac, .ip = {{0}}};

		memcpy(&key.ip, addresses->data + at, size);
		ADD_ROW(rows, key, present);
		key.group = FILTER_ANY_GROUP;
		ADD_ROW(rows, key, present);
	}
}

/* ---- the infrastructure ---- */

void port_filter_set_infrastructure(struct port_filter *f, char *const *addresses, size_t n)
{
	filter_write__free_bpf_map_rows(&f->prefixes);
	for (size_t i = 0; i < n; i++) {
		struct filter_prefix_key key = {FILTER_PREFIX_BITS(128), .family = FILTER_MAC, .ip = {{0}}};
		struct firewall_peer subnet;

		if (!firewall_mac_parse(addresses[i], (uint8_t *)&key.mac)) {
			if (firewall_peer_parse(addresses[i], &subnet, NULL) < 0 || subnet.kind != FIREWALL_PEER_SUBNET)
				continue;
			/* A guest without an address yet sends from these. */
			if (strcmp(addresses[i], "0.0.0.0") == 0 || strcmp(addresses[i], "::") == 0)
				continue;
			memcpy(&key.ip, subnet.ip, sizeof(key.ip));
			key.family = strchr(addresses[i], ':') ? FILTER_IPV6 : FILTER_IPV4;
			key.bits = FILTER_PREFIX_BITS(subnet.bits);
		}
		ADD_ROW(&f->prefixes, key, present);
	}
}

/* ---- NICs ---- */

static int compare_firewall_domains(const void *a, const void *b)
{
	return strcmp((*(Gantry__FirewallDomain *const *)a)->uuid, (*(Gantry__FirewallDomain *const *)b)->uuid);
}

static void add_firewall_nic_ip_rows(struct filter_rows *rows, uint32_t ifindex, const char *addresses)
{
	struct filter_owned_key key = {.ifindex = ifindex};

	while (firewall_parse_next_nic_ip(&addresses, (uint8_t *)&key.ip))
		ADD_ROW(rows, key, present);
}

static void add_nic_row(struct filter_rows *rows, const struct filter_port *port, uint32_t ifindex,
			struct filter_nic nic)
{
	const struct filter_nic_key key = {.ifindex = ifindex};

	if (ifindex == 0)
		return;
	(void)firewall_mac_parse(port->mac, (uint8_t *)&nic.mac); /* without one it owns none */
	nic.gateway = htonl(port->gateway);
	ADD_ROW(&rows[FILTER_NICS], key, nic);
	add_firewall_nic_ip_rows(&rows[FILTER_OWNED], ifindex, port->ip);
}

/* The NIC of a domain that the goals do not list gets no row, so that it can neither send nor receive. */
static int add_firewall_nic_rows(struct filter_rows *rows, const Gantry__FirewallGoals *goals,
				 const struct filter_port *ports, const uint32_t *ifindexes, size_t n, struct err *err)
{
	_cleanup_free_ Gantry__FirewallDomain **sorted = mem_alloc((goals->n_domains + 1) * sizeof(*sorted));
	bool closes_in[LIMIT_FIREWALL_SETS], closes_out[LIMIT_FIREWALL_SETS], spoofs[LIMIT_FIREWALL_SETS];

	for (size_t i = 0; i < goals->n_sets; i++) {
		closes_in[i] = firewall_ruleset_protects(goals->sets[i]);
		closes_out[i] = firewall_ruleset_has_direction(goals->sets[i], FIREWALL_DIRECTION(OUT));
		spoofs[i] = firewall_ruleset_has_direction(goals->sets[i], FIREWALL_DIRECTION(SPOOF));
	}
	for (size_t i = 0; i < goals->n_domains; i++)
		sorted[i] = goals->domains[i];
	qsort(sorted, goals->n_domains, sizeof(*sorted), compare_firewall_domains);
	for (size_t i = 0; i < n; i++) {
		const Gantry__FirewallDomain wanted = {.uuid = (char *)ports[i].uuid}, *name = &wanted;
		Gantry__FirewallDomain **d =
			bsearch(&name, sorted, goals->n_domains, sizeof(*sorted), compare_firewall_domains);
		struct filter_nic nic = {0};

		if (!d)
			continue;
		for (; nic.n_sets < (*d)->n_sets; nic.n_sets++) {
			const uint32_t set = (*d)->sets[nic.n_sets];

			if (set >= goals->n_sets || nic.n_sets >= goals->n_sets)
				return err_set(err, EINVAL, "a rule set of domain %s is missing", ports[i].uuid);
			nic.sets[nic.n_sets] = set;
			nic.may_spoof |= spoofs[set];
			nic.closed[FILTER_IN] |= closes_in[set];
			nic.closed[FILTER_OUT] |= closes_out[set];
		}
		add_nic_row(rows, &ports[i], ifindexes[i], nic);
	}
	return 0;
}

static int compile_firewall_rules(struct filter_rows *rows, const Gantry__FirewallGoals *goals, struct err *err)
{
	int rc = 0;

	if (goals->n_sets > LIMIT_FIREWALL_SETS || goals->n_groups > LIMIT_FIREWALL_GROUPS)
		return err_set(err, E2BIG, "the firewall has too many rule sets or peers");
	for (size_t i = 0; rc == 0 && i < goals->n_sets; i++)
		rc = compile_firewall_rule_set(&rows[FILTER_RULES], goals, i, err);
	for (size_t i = 0; rc == 0 && i < goals->n_groups; i++) {
		add_firewall_group_members(&rows[FILTER_MEMBERS], i + 1, &goals->groups[i]->macs, true);
		add_firewall_group_members(&rows[FILTER_MEMBERS], i + 1, &goals->groups[i]->ips, false);
		if (rows[FILTER_MEMBERS].n > 2 * LIMIT_FIREWALL_MEMBERS)
			rc = err_set(err, E2BIG,
				     "the peers of the firewall's rules have more than %d addresses together: name "
				     "subnets instead of labels",
				     LIMIT_FIREWALL_MEMBERS);
	}
	return rc;
}

/* ---- the kernel's tables ---- */

static void set_double_buffer_index_in_keys(struct filter_rows *rows, enum filter_table table, uint32_t half)
{
	const size_t offset = table == FILTER_PREFIXES ? offsetof(struct filter_prefix_key, half) : 0;

	for (size_t i = 0, size = rows->n ? rows->keys.len / rows->n : 0; i < rows->n; i++)
		memcpy(rows->keys.data + i * size + offset, &half, sizeof(half));
}

static bool same_firewall_map_rows(const struct filter_rows *a, const struct filter_rows *b)
{
	return a->n == b->n && (a->n == 0 || (memcmp(a->keys.data, b->keys.data, a->keys.len) == 0 &&
					      memcmp(a->values.data, b->values.data, a->values.len) == 0));
}

/* A batch stops at a key that is missing: it was listed twice, or could not be written. */
static void delete_firewall_map_rows(int table, struct filter_rows *rows)
{
	for (uint32_t at = 0, done; at < rows->n; at += done + 1) {
		done = rows->n - at;
		(void)bpf_map_delete_batch(table, rows->keys.data + at * (rows->keys.len / rows->n), &done, NULL);
	}
	filter_write__free_bpf_map_rows(rows);
}

/* Takes the rows over. */
static int write_firewall_map_buffer(struct port_filter *f, enum filter_table table, uint32_t half,
				     struct filter_rows *rows)
{
	struct filter_rows *written = &f->written[table][half];
	uint32_t n = rows->n;

	delete_firewall_map_rows(f->tables[table], written);
	*written = *rows;
	*rows = (struct filter_rows){0};
	set_double_buffer_index_in_keys(written, table, half);
	return n ? bpf_map_update_batch(f->tables[table], written->keys.data, written->values.data, &n, NULL) : 0;
}

static int swap_in_firewall_maps(struct port_filter *f, struct filter_rows *rows, struct err *err)
{
	const uint64_t writing = *f->state | FILTER_STEP;
	uint64_t changed = 0;

	for (enum filter_table table = 0; table < FILTER_TABLES; table++) {
		const uint32_t half = FILTER_HALF(writing, table);
		int rc;

		set_double_buffer_index_in_keys(&rows[table], table, half);
		if (same_firewall_map_rows(&rows[table], &f->written[table][half]))
			continue;
		changed |= 1u << table;
		__atomic_store_n(f->state, writing, __ATOMIC_SEQ_CST);
		rc = write_firewall_map_buffer(f, table, !half, &rows[table]);
		if (rc < 0)
			return err_set(err, -rc, "the kernel refuses the firewall's rules: %s", strerror(-rc));
	}
	if (changed)
		__atomic_store_n(f->state, (writing + FILTER_STEP) ^ changed, __ATOMIC_SEQ_CST);
	return 0;
}

int filter_write__update_bpf_maps(struct port_filter *f, const Gantry__FirewallGoals *goals,
				  const struct filter_port *ports, const uint32_t *ifindexes, size_t n, struct err *err)
{
	struct filter_rows rows[FILTER_TABLES] = {0};
	int rc = 0;

	if (goals)
		rc = compile_firewall_rules(rows, goals, err)
			     ?: add_firewall_nic_rows(rows, goals, ports, ifindexes, n, err);
	for (size_t i = 0; !goals && i < n; i++)
		add_nic_row(rows, &ports[i], ifindexes[i], (struct filter_nic){0});
	buf_append(&rows[FILTER_PREFIXES].keys, f->prefixes.keys.data, f->prefixes.keys.len);
	buf_append(&rows[FILTER_PREFIXES].values, f->prefixes.values.data, f->prefixes.values.len);
	rows[FILTER_PREFIXES].n = f->prefixes.n;
	if (rc == 0)
		rc = swap_in_firewall_maps(f, rows, err);
	for (size_t i = 0; i < FILTER_TABLES; i++)
		filter_write__free_bpf_map_rows(&rows[i]);
	return rc;
}
