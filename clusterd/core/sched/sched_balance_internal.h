/* Shared by sched_balance.c, sched_even.c and sched_pack.c.
 *
 * The goal comes first: rules are repaired and hosts equalized or cleared without regard to the way (sched__shift()),
 * and each domain that moves is listed. Then the steps are determined that lead from the present hosts to the goal. */
#pragma once

#include "clusterd/core/sched/sched_balance.h"
#include "clusterd/core/sched/sched_internal.h"

struct balance {
	struct sched *s;
	const struct sched_balance *how;
	struct sched__run run;
	bool *free;	 /* domains that may be moved now */
	int16_t *home;	 /* the host of each domain before the steps */
	int16_t *goal;	 /* the host of each domain after them */
	uint32_t *order; /* domains that move, the most useful ones first */
	size_t n_order;
	uint8_t *why;						 /* enum balance_why of each; 0: not listed */
	struct sched_hosts *refused;				 /* hosts on which each one would use the reserve */
	double (*per)[SCHED_MEASURES], (*value)[SCHED_MEASURES]; /* by host, for sched_even.c */
};
enum balance_why { BALANCE_MEND = 1, BALANCE_EVEN, BALANCE_CLEAR };

/* Returns whether the shifted domains leave the reserve as it was. */
static inline bool balance__keeps_reserve(struct balance *b)
{
	return !b->s->c->reserve_hosts || sched__shortage(b->s) <= b->run.shortage;
}

static inline bool balance__is_partial(const struct balance *b)
{
	return b->s->c->n_hosts > SCHED_COMPLETE_HOSTS;
}

/* Adds the domain to the list unless it is there. */
void balance__list(struct balance *b, uint32_t d, enum balance_why why);
/* Finds the goal of SCHED_EVEN. Returns 0 or -ENOMEM. */
int balance__even(struct balance *b);
/* Finds the goal of SCHED_PACK. Clears and closes at most so many hosts. Returns their number or -ENOMEM. */
int balance__pack(struct balance *b, int most);
/* Returns how unequal the hosts are. */
double balance__score(struct balance *b);
