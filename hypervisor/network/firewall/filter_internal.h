/* Shared by the files of the port filter. port_filter.c: the program and the taps. filter_write.c: the tables with the
 * rules. filter_read.c: the tables that the program fills. */
#pragma once

#include "lib/base/buf.h"
#include "hypervisor/network/firewall/filter_tables.h"
#include "hypervisor/network/firewall/port_filter.h"

/* The content of one half of a table. Each key begins with the number of the half. */
struct filter_rows {
	struct buf keys, values;
	uint32_t n;
};

struct filter_tap {
	uint32_t ifindex;
	char *uuid;
	bool attached;
};

struct port_filter {
	struct bpf_object *object;
	int programs[2]; /* by direction */
	uint32_t program_ids[2];
	int tables[FILTER_TABLES], connections, flows, counters;
	uint64_t *state; /* shared with the kernel */
	struct filter_rows written[FILTER_TABLES][2];
	struct filter_tap *taps; /* sorted by ifindex */
	size_t n_taps;
};

/* Returns NULL if the filter does not have this tap. */
struct filter_tap *port_filter__find_tap(const struct port_filter *f, uint32_t ifindex);

/* Writes the rules into the program's maps. ifindexes[i] belongs to ports[i]; 0: it has no tap. -EINVAL: the goals are
 * inconsistent; -E2BIG: they have too many rule sets, rules or peers; otherwise the errno of bpf(2). */
int filter_write__update_bpf_maps(struct port_filter *f, const Gantry__FirewallGoals *goals,
				  const struct filter_port *ports, const uint32_t *ifindexes, size_t n,
				  struct err *err);
void filter_write__free_bpf_map_rows(struct filter_rows *rows);
