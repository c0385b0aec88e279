/* What the oracle of `harm` knows about the faults of each host. */
#pragma once

#include "tests/sim/sim.h"

enum outage_kind {
	OUTAGE_SILENT,	 /* it has no power, or a quorum is possible without it and no larger one with it */
	OUTAGE_MINORITY, /* it has a watchdog, and cannot rule out a quorum without it */
	OUTAGE_UNFED,	 /* it has a watchdog, and no agent that could feed it */
	OUTAGE_POOL,	 /* it does not reach the shared pool, and another host does */
	OUTAGE_KINDS
};

void outages_new(struct sim *s);
void outages_free(struct sim *s);
/* Takes the voters, and a grace time that a user has set. */
void outages_read_configuration(struct sim *s, const Gantry__ClusterModel *m);
/* Returns whether such an outage had lasted for more than a harmless time at some moment since then. */
bool outage_since(const struct sim *s, const struct sim_host *h, enum outage_kind kind, uint64_t since_us);
/* The silent host is fenced now. Returns false if the fences of other hosts had already removed the need for it. */
[[nodiscard]] bool outage_add_fence(struct sim *s, const struct sim_host *h);
