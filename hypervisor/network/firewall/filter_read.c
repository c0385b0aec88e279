/* The tables that the program fills: flows, counters and connections. */
#include <bpf/bpf.h>
#include <bpf/libbpf.h>
#include <errno.h>
#include <net/if.h>
#include <string.h>
#include <time.h>

#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/clock.h"
#include "hypervisor/network/firewall/filter_internal.h"
#include "lib/pb/pb.h"

#define BATCH_ROWS 1024
#define PRUNED_AT_ONCE 8     /* the kernel waits for all CPUs each time */
#define LRU_ROWS_PER_CPU 128 /* free rows that each CPU keeps for itself */

/* Reads a table in batches. */
struct reader {
	int table;
	size_t key_size, value_size;
	bool deletes;
	uint8_t *keys, *values;
	uint32_t position, at, n;
	bool begun, ended;
};

/* False: there are no more rows, and the reader is freed. */
static bool read_next_bpf_map_entry(struct reader *r, void *key, void *value)
{
	if (!r->begun) {
		r->keys = mem_alloc(BATCH_ROWS * r->key_size);
		r->values = mem_alloc(BATCH_ROWS * r->value_size);
	}
	while (r->at == r->n && !r->ended) {
		int rc;

		r->at = 0;
		r->n = BATCH_ROWS;
		rc = (r->deletes ? bpf_map_lookup_and_delete_batch : bpf_map_lookup_batch)(
			r->table, r->begun ? &r->position : NULL, &r->position, r->keys, r->values, &r->n, NULL);
		r->begun = true;
		r->ended = rc < 0;
		if (rc < 0 && rc != -ENOENT) /* ENOENT comes with the last rows */
			r->n = 0;
	}
	if (r->at == r->n) {
		free(r->keys);
		free(r->values);
		return false;
	}
	memcpy(key, r->keys + r->at * r->key_size, r->key_size);
	memcpy(value, r->values + r->at++ * r->value_size, r->value_size);
	return true;
}

void port_filter_collect_flows(struct port_filter *f, struct flow_log *log, uint64_t now_ms)
{
	struct filter_flow_key flow;
	struct filter_counter_key counter;
	uint64_t count;
	struct reader flows = {f->flows, sizeof(flow), sizeof(count), .deletes = true};
	struct reader counters = {f->counters, sizeof(counter), sizeof(count), .deletes = true};
	const struct filter_tap *tap;

	for (size_t i = 0; i < f->n_taps; i++)
		flow_log_track_domain(log, f->taps[i].uuid, now_ms);
	while (read_next_bpf_map_entry(&flows, &flow, &count))
		if ((tap = port_filter__find_tap(f, flow.ifindex)))
			flow_log_add(log, tap->uuid, &flow, count, now_ms);
	while (read_next_bpf_map_entry(&counters, &counter, &count))
		if ((tap = port_filter__find_tap(f, counter.ifindex)))
			flow_log_add_bpf_counter(log, tap->uuid, &counter, count, now_ms);
	flow_log_trim(log, now_ms);
}

/* ---- connections ---- */

/* Returns a descriptor, or a negative number if the tap has no table. */
static int open_connections_of_tap(const struct port_filter *f, uint32_t ifindex)
{
	uint32_t id;

	return bpf_map_lookup_elem(f->connections, &ifindex, &id) ?: bpf_map_get_fd_by_id(id);
}

static int replace_connections_of_tap(const struct port_filter *f, uint32_t ifindex, int old, uint32_t n)
{
	struct filter_connection_key key;
	struct filter_connection value;
	struct reader reader = {old, sizeof(key), sizeof(value)};
	_cleanup_close_ int table =
		bpf_map_create(BPF_MAP_TYPE_LRU_HASH, "connections", sizeof(key), sizeof(value), n, NULL);

	if (table < 0)
		return table;
	while (old >= 0 && read_next_bpf_map_entry(&reader, &key, &value))
		(void)bpf_map_update_elem(table, &key, &value, BPF_ANY);
	return bpf_map_update_elem(f->connections, &ifindex, &table, BPF_ANY);
}

int filter_read__reserve_connections(const struct port_filter *f, struct filter_tap *tap, uint32_t n, struct err *err)
{
	const int cpus = libbpf_num_possible_cpus();
	const uint32_t rows = n + LRU_ROWS_PER_CPU * (cpus > 0 ? cpus : 1);
	_cleanup_close_ int old = -1;
	struct bpf_map_info info = {0};
	uint32_t size = sizeof(info);
	int rc = 0;

	if (tap->connections >= n)
		return 0;
	old = open_connections_of_tap(f, tap->ifindex);
	if (old < 0 || bpf_obj_get_info_by_fd(old, &info, &size) < 0 || info.max_entries < rows)
		rc = replace_connections_of_tap(f, tap->ifindex, old, rows);
	if (rc < 0)
		return err_set(err, -rc, "the kernel refuses a table for the connections of domain %s: %s", tap->uuid,
			       strerror(-rc));
	tap->connections = n;
	return 0;
}

void filter_read__prune_connections(const struct port_filter *f)
{
	uint32_t next, pruned = 0;

	for (int rc = bpf_map_get_next_key(f->connections, NULL, &next); rc == 0 && pruned < PRUNED_AT_ONCE;) {
		const uint32_t ifindex = next;

		rc = bpf_map_get_next_key(f->connections, &ifindex, &next);
		if (!port_filter__find_tap(f, ifindex))
			pruned += bpf_map_delete_elem(f->connections, &ifindex) == 0;
	}
}

/* The clock of the program. */
static uint32_t firewall_clock_seconds(void)
{
	return (uint32_t)(clock_ns(CLOCK_MONOTONIC_COARSE) / 1000000000);
}

static void export_connections_of_tap(int table, size_t nic, size_t most, Gantry__MigrationConnections *list)
{
	struct filter_connection_key key;
	struct filter_connection value;
	struct reader reader = {table, sizeof(key), sizeof(value)};
	const uint32_t now = firewall_clock_seconds();

	while (read_next_bpf_map_entry(&reader, &key, &value)) {
		Gantry__MigrationConnection *c;

		if (key.fragments || value.expires_s <= now || list->n_connections >= most)
			continue;
		c = PB_NEW(Gantry__MigrationConnection, gantry__migration_connection__init);
		c->nic = nic;
		c->ip_protocol = key.protocol;
		pb_set_bytes(&c->guest_ip, &key.guest, sizeof(key.guest));
		pb_set_bytes(&c->peer_ip, &key.peer, sizeof(key.peer));
		c->guest_port = key.guest_port;
		c->peer_port = key.peer_port;
		c->direction = value.direction;
		c->left_s = value.expires_s - now;
		c->replied = value.replied;
		PB_APPEND(list, connections, c);
	}
}

Gantry__MigrationConnections *port_filter_export_conntrack(struct port_filter *f, char *const *taps, size_t n,
							   size_t most)
{
	Gantry__MigrationConnections *list = PB_NEW(Gantry__MigrationConnections, gantry__migration_connections__init);

	for (size_t nic = 0; nic < n; nic++) {
		_cleanup_close_ int table = open_connections_of_tap(f, if_nametoindex(taps[nic]));

		if (table >= 0)
			export_connections_of_tap(table, nic, most, list);
	}
	return list;
}

static void import_connections_of_tap(int table, uint32_t ifindex, size_t nic, const Gantry__MigrationConnections *list)
{
	const uint32_t now = firewall_clock_seconds();

	for (size_t i = 0; i < list->n_connections; i++) {
		const Gantry__MigrationConnection *c = list->connections[i];
		struct filter_connection_key key = {
			.guest_port = c->guest_port, .peer_port = c->peer_port, .protocol = c->ip_protocol};
		const struct filter_connection value = {
			.expires_s = now + (c->left_s < FILTER_TCP_IDLE_S ? c->left_s : FILTER_TCP_IDLE_S),
			.direction = (int)c->direction == FILTER_OUT,
			.replied = c->replied,
		};

		if (c->nic != nic || c->guest_ip.len != sizeof(key.guest) || c->peer_ip.len != sizeof(key.peer))
			continue;
		key.ifindex = ifindex;
		memcpy(&key.guest, c->guest_ip.data, sizeof(key.guest));
		memcpy(&key.peer, c->peer_ip.data, sizeof(key.peer));
		/* It cannot fail for lack of space: an old connection is evicted. */
		(void)bpf_map_update_elem(table, &key, &value, BPF_ANY);
	}
}

void port_filter_import_conntrack(struct port_filter *f, char *const *taps, size_t n,
				  const Gantry__MigrationConnections *list)
{
	for (size_t nic = 0; nic < n; nic++) {
		const uint32_t ifindex = if_nametoindex(taps[nic]);
		_cleanup_close_ int table = open_connections_of_tap(f, ifindex);

		if (table >= 0)
			import_connections_of_tap(table, ifindex, nic, list);
	}
}
