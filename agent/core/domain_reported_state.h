/* Which state the agent reports for a domain of the goals: pure. The cluster acts on the report at once: "stopped",
 * "crashed" and "failed" allow a start on another host, so they are reported only when nothing of the QEMU is left. */
#pragma once

#include "agent/core/domain_outcome.h"

struct domain_facts {
	const Gantry__DomainGoal *goal; /* never NULL */
	enum actual_state actual;
	uint64_t generation;	   /* generation of the current or last QEMU */
	enum domain_end end;	   /* why the QEMU that is ending ends */
	bool has_run;		   /* the guest of this QEMU has run */
	uint64_t ended_generation; /* 0: none */
	Gantry__DomainState ended_state;
};
enum reported_state_source {
	REPORTED_CURRENT, /* the reason is what is wrong with the domain now, if anything */
	REPORTED_EXIT,	  /* the recorded end: with its reason and what the guest did */
	REPORTED_WAITING, /* the goal, which waits for an older QEMU to end */
};
struct domain_reported_state {
	Gantry__DomainState state;
	enum reported_state_source of;
};
/* The recorded end of the goal's generation takes precedence over everything but a running QEMU. */
struct domain_reported_state domain_reported_state(const struct domain_facts *f);
