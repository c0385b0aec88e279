#include "agent/core/domain_reported_state.h"

#define STATE(x) GANTRY__DOMAIN_STATE__DOMAIN_STATE_##x

static Gantry__DomainState derive_reported_domain_state(const struct domain_facts *f)
{
	bool stop = f->goal->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED;

	switch (f->actual) {
	case ACTUAL_RUNNING:
	case ACTUAL_OUTGOING:
	case ACTUAL_OUTGOING_HELD:
	case ACTUAL_SAVING:
		return stop ? STATE(STOPPING) : STATE(RUNNING);
	case ACTUAL_PAUSED:
		return stop ? STATE(STOPPING) : STATE(PAUSED);
	case ACTUAL_STOPPING:
	case ACTUAL_ENDED:
		return f->end == END_RETRY ? STATE(STARTING) : STATE(STOPPING);
	case ACTUAL_STARTING:
		/* Operations such as a pause count as well: the guest has run. */
		return f->has_run ? STATE(RUNNING) : STATE(STARTING);
	case ACTUAL_ABSENT:
		return stop ? STATE(STOPPED) : STATE(STARTING);
	default:
		return STATE(STARTING);
	}
}

struct domain_reported_state domain_reported_state(const struct domain_facts *f)
{
	if (f->actual == ACTUAL_ABSENT && f->ended_generation == f->goal->generation)
		return (struct domain_reported_state){.state = f->ended_state, .of = REPORTED_EXIT};
	/* An older QEMU is ended first; a newer one makes this goal obsolete. */
	if (f->generation != f->goal->generation && f->actual != ACTUAL_ABSENT)
		return (struct domain_reported_state){.state = STATE(STARTING), .of = REPORTED_WAITING};
	return (struct domain_reported_state){.state = derive_reported_domain_state(f), .of = REPORTED_CURRENT};
}
