/* Shared by the files of the port filter. port_filter.c: the program and the taps. filter_write.c: the tables with the
 * rules. filter_read.c: the tables that the program fills. */
#pragma once

#include <stdlib.h>

#include "lib/base/buf.h"
#include "hypervisor/network/firewall/filter_tables.h"
#include "hypervisor/network/firewall/port_filter.h"

/* The content of one half of a table. Each key has the number of the half. */
struct filter_rows {
	struct buf keys, values;
	uint32_t n;
};

struct filter_tap {
	uint32_t ifindex;
	char *uuid;
	bool attached;
	uint32_t connections; /* that its table has space for; 0: not known */
};

struct port_filter {
	struct bpf_object *object;
	int programs[2]; /* by direction */
	uint32_t program_ids[2];
	int tables[FILTER_TABLES], connections, flows, counters;
	uint64_t *state; /* shared with the kernel */
	struct filter_rows written[FILTER_TABLES][2];
	struct filter_rows prefixes; /* of port_filter_set_infrastructure() */
	struct filter_tap *taps;     /* sorted by ifindex */
	size_t n_taps;
};

static inline int compare_firewall_taps(const void *a, const void *b)
{
	const struct filter_tap *x = a, *y = b;

	return (x->ifindex > y->ifindex) - (x->ifindex < y->ifindex);
}

/* Returns NULL if the filter does not have this tap. */
static inline struct filter_tap *port_filter__find_tap(const struct port_filter *f, uint32_t ifindex)
{
	const struct filter_tap key = {.ifindex = ifindex};

	return f->n_taps ? bsearch(&key, f->taps, f->n_taps, sizeof(key), compare_firewall_taps) : NULL;
}

/* Writes the rules into the program's maps. ifindexes[i] belongs to ports[i]; 0: it has no tap. -EINVAL: the goals are
 * inconsistent; -E2BIG: they have too many rule sets, rules or peers; otherwise the errno of bpf(2). */
int filter_write__update_bpf_maps(struct port_filter *f, const Gantry__FirewallGoals *goals,
				  const struct filter_port *ports, const uint32_t *ifindexes, size_t n,
				  struct err *err);
void filter_write__free_bpf_map_rows(struct filter_rows *rows);

/* Gives the tap a table for at least so many connections, with those of its present one. Fails with the errno of
 * bpf(2). */
int filter_read__reserve_connections(const struct port_filter *f, struct filter_tap *tap, uint32_t n, struct err *err);
/* Frees some of the tables of taps that the filter no longer has. */
void filter_read__prune_connections(const struct port_filter *f);
