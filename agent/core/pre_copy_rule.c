#include "agent/core/pre_copy_rule.h"

#define STALLED_MAX 2

enum pre_copy_action pre_copy_decide(struct pre_copy *p, const struct pre_copy_sample *s)
{
	uint64_t before = p->round ? p->round_bytes : s->total_bytes, rest = s->remaining_bytes;
	bool too_large = s->transferred_bytes + rest > PRE_COPY_IMAGE_FACTOR * s->total_bytes;

	if (s->round <= 1 || s->round == p->round)
		return PRE_COPY_CONTINUE;
	p->round = s->round;
	p->round_bytes = rest;
	/* While the rounds halve, another one shortens the pause for little space. */
	if (rest <= (uint64_t)PRE_COPY_LAST_ROUND_MIB << 20)
		return rest < before / 2 && !too_large ? PRE_COPY_CONTINUE : PRE_COPY_PAUSE;
	p->stalled += rest > before - before / 8;
	return too_large || p->stalled >= STALLED_MAX ? PRE_COPY_GIVE_UP : PRE_COPY_CONTINUE;
}
