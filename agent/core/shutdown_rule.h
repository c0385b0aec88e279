/* What the agent does with its guests when the host goes down and the cluster cannot drain it: it shuts them down as a
 * drain would (lib/cluster/guest/drain.h), in the reverse of their start order. Pure. */
#pragma once

#include "agent/core/domain_life.h"

/* Returns whether the domain has a guest here. The destination of an undecided migration has none yet. */
bool shutdown_rule_has_guest(const struct domain_life *l);
/* Returns drain_stop_order() of the domain. */
uint32_t shutdown_rule_order(const struct domain_life *l);

struct shutdown_input {
	uint64_t now_ms;
	uint32_t order;	     /* the highest shutdown_rule_order() of the host's guests */
	uint32_t shutdown_s; /* as in HostDrain */
	uint64_t memory_bytes;
	bool cannot_run; /* the guest has ended and is only kept, or the cluster may count on its saved memory */
};
enum host_stop shutdown_rule_decide(const struct domain_life *l, const struct shutdown_input *in);
