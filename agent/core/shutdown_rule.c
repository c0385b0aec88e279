#include "agent/core/shutdown_rule.h"

#include "lib/cluster/guest/drain.h"

bool shutdown_rule_has_guest(const struct domain_life *l)
{
	return l->actual != ACTUAL_ABSENT && l->actual != ACTUAL_INCOMING && l->actual != ACTUAL_COMPLETE;
}

uint32_t shutdown_rule_order(const struct domain_life *l)
{
	return drain_stop_order(l->goal ? l->goal->policy : NULL);
}

enum host_stop shutdown_rule_decide(const struct domain_life *l, const struct shutdown_input *in)
{
	if (!shutdown_rule_has_guest(l) || shutdown_rule_order(l) < in->order)
		return HOST_STOP_LATER;
	if (in->cannot_run || (l->run.host_stop_ms &&
			       in->now_ms - l->run.host_stop_ms >= drain_shutdown_ms(in->shutdown_s, in->memory_bytes)))
		return HOST_STOP_DESTROY;
	return HOST_STOP_SHUTDOWN;
}
