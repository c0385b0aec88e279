/* Which goals, and which reports of a quorum, are current: pure. Goals are ordered by (epoch, index) of one cluster's
 * log. */
#pragma once

#include <stdint.h>

#include "proto/agent.pb-c.h"

/* The newest goals that this host has ever applied, also before a restart. cluster_uuid NULL: none. Borrowed. */
struct goals_order {
	const char *cluster_uuid;
	uint64_t epoch, index;
};
/* True if these goals come from a clusterd that is behind, and must not be applied. The same goals again are not
 * older. */
bool goals_order_is_stale(const struct goals_order *known, const Gantry__AgentGoals *goals);
/* have_goals: this agent has applied goals since its start. A "quorate" of an older epoch than theirs does not come
 * from the cluster that decides now, and does not reset the self-fence. */
bool goals_order_is_heartbeat_fresh(const struct goals_order *known, bool have_goals,
				    const Gantry__AgentQuorum *quorum);
