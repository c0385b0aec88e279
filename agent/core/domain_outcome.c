#include "agent/core/domain_outcome.h"

#include <stddef.h>

enum domain_end domain_outcome_of_exit(const struct domain_exit *x)
{
	bool waiting = x->actual == ACTUAL_STARTING || x->actual == ACTUAL_INCOMING || x->actual == ACTUAL_COMPLETE;

	if ((x->incoming && waiting && !x->activating) || x->actual == ACTUAL_SERVING)
		return END_GONE;
	if (x->guest_panicked)
		return END_CRASHED;
	if (x->guest_shutdown || x->guest_reboot)
		return END_STOPPED;
	return !x->has_run && !x->activating ? END_FAILED : END_CRASHED;
}

struct domain_kill domain_outcome_of_kill(const struct reconcile_input *in)
{
	bool incoming = in->actual == ACTUAL_INCOMING || in->actual == ACTUAL_COMPLETE;
	bool committed = in->migration && in->migration->incoming && in->migration->task->committed;

	if (reconcile_is_domain_fenced(in))
		return (struct domain_kill){.end = END_CRASHED, .fenced = true};
	if (!in->goal || in->actual_generation < in->goal->generation)
		return (struct domain_kill){.end = END_GONE};
	if (incoming)
		return (struct domain_kill){.end = committed ? END_CRASHED : END_GONE};
	return (struct domain_kill){.end = END_STOPPED, .quit = true};
}

enum actual_state domain_outcome_of_adoption(enum record_stage stage)
{
	switch (stage) {
	case RECORD_INCOMING:
		return ACTUAL_INCOMING;
	case RECORD_COMPLETE:
		return ACTUAL_COMPLETE;
	case RECORD_OUTGOING:
		return ACTUAL_OUTGOING_HELD;
	case RECORD_SERVING:
		return ACTUAL_SERVING;
	default:
		return ACTUAL_STARTING;
	}
}

enum domain_end domain_outcome_of_missed_exit(enum record_stage stage)
{
	if (stage == RECORD_INCOMING || stage == RECORD_COMPLETE || stage == RECORD_SERVING)
		return END_GONE;
	return stage == RECORD_STARTING ? END_RETRY : END_CRASHED;
}

bool domain_outcome_is_incoming_lost(const struct reconcile_input *in, bool ended)
{
	return in->goal && in->migration && in->migration->incoming && in->migration->task->committed &&
	       in->actual == ACTUAL_ABSENT && !ended &&
	       in->goal->goal != GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED;
}
