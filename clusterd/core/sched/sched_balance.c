/* Common parts of the policies: which domains may move, repairing rules, and the steps to the goal. */
#include "clusterd/core/sched/sched_balance_internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HARD 1000  /* one hard rule counts as much as this many soft ones */
#define ROUNDS 64  /* successive goals */
#define COPIES 0.8 /* of the link's bandwidth: the migration of a guest that writes faster might never end */

const struct sched_balance sched_balance_default = {
	.busy = 0.3,
	.gain_min = 0.01,
	.weights = {1, 0.5, 2},
	.link_bytes_per_s = 100e6,
	.rest_s = 1800,
	.parallel = 2,
};

static bool may_move(const struct balance *b, uint32_t d)
{
	const struct sched_domain *domain = &b->s->c->domains[d];

	return !domain->stays && domain->rested_s >= b->how->rest_s && domain->moving_to < 0 && b->s->at[d] >= 0 &&
	       domain->dirty_bytes_per_s < COPIES * b->how->link_bytes_per_s;
}

/* ---- rules */

/* Returns how much the gathered group breaks rules. */
static uint32_t broken_by(const struct sched *s, size_t n)
{
	uint32_t cost = 0;

	for (size_t i = 0; i < n; i++) {
		uint32_t d = s->group[i];

		cost += HARD * sched__rule_cost(s, d, s->at[d], false) + sched__rule_cost(s, d, s->at[d], true);
	}
	return cost;
}

static void shift_group(struct sched *s, size_t n, int to)
{
	for (size_t i = 0; i < n; i++)
		sched__shift(s, s->group[i], to);
}

static uint32_t broken_there(struct sched *s, uint32_t d, int to)
{
	size_t n = sched__gather(s, d);
	int from = s->at[d];
	uint32_t cost;

	shift_group(s, n, to);
	cost = broken_by(s, n);
	shift_group(s, n, from);
	return cost;
}

struct mend {
	uint32_t domain;
	int from, to;
	uint32_t mended;
	double score;
};

/* Finds the host on which the domain breaks rules the least. */
static void find_mend(struct balance *b, uint32_t d, struct mend *best)
{
	struct sched *s = b->s;
	size_t n = sched__gather(s, d);
	uint32_t now = broken_by(s, n);

	for (size_t i = 0; i < n; i++)
		now = b->free[s->group[i]] ? now : 0;
	if (!now)
		return;
	SCHED_FOR_HOSTS (s, h, &s->open) {
		struct mend m = {.domain = d, .from = s->at[d], .to = h};
		uint32_t then;

		if (sched_hosts_has(&b->refused[d], h) || !sched__may_all(s, d, m.to))
			continue;
		then = broken_there(s, d, m.to);
		if (then >= now)
			continue;
		m.mended = now - then;
		m.score = sched__score(s, d, m.to, NULL);
		if (m.mended > best->mended || (m.mended == best->mended && m.score > best->score))
			*best = m;
	}
}

static void mend_rules(struct balance *b)
{
	struct sched *s = b->s;

	while (true) {
		struct mend best = {.to = SCHED_NOWHERE};
		size_t n;

		for (uint32_t d = 0; d < s->c->n_domains; d++)
			if (b->free[d] && sched__has_rules(s, d))
				find_mend(b, d, &best);
		if (best.to < 0)
			return;
		n = sched__gather(s, best.domain);
		shift_group(s, n, best.to);
		if (balance__keeps_reserve(b)) {
			for (size_t i = 0; i < n; i++)
				balance__list(b, s->group[i], BALANCE_MEND);
			continue;
		}
		shift_group(s, n, best.from);
		sched_hosts_put(&b->refused[best.domain], best.to, true);
	}
}

/* ---- the goal and the steps */

void balance__list(struct balance *b, uint32_t d, enum balance_why why)
{
	if (!b->why[d])
		b->order[b->n_order++] = d;
	b->why[d] = b->why[d] ? b->why[d] : (uint8_t)why;
}

/* Returns how many hosts were cleared, or -ENOMEM. */
static int find_goal(struct balance *b, int most)
{
	const struct sched *s = b->s;

	b->n_order = 0;
	memset(b->why, 0, s->c->n_domains);
	memset(b->refused, 0, s->c->n_domains * sizeof(*b->refused));
	memcpy(b->home, s->at, s->c->n_domains * sizeof(*b->home));
	mend_rules(b);
	if (s->c->policy == SCHED_EVEN)
		return balance__even(b);
	return s->c->policy == SCHED_PACK ? balance__pack(b, most) : 0;
}

/* Restores the present hosts; b->goal has the new ones. */
static void go_home(struct balance *b)
{
	for (size_t i = 0; i < b->n_order; i++) {
		uint32_t d = b->order[i];

		b->goal[d] = b->s->at[d];
		sched__shift(b->s, d, b->home[d]);
	}
}

static bool step(struct balance *b, uint32_t d)
{
	const struct sched__rule *broken = b->why[d] == BALANCE_MEND ? sched__broken(b->s, d, b->s->at[d]) : NULL;
	char reason[SCHED_TEXT_MAX];

	if (b->why[d] == BALANCE_CLEAR)
		snprintf(reason, sizeof(reason), "%s is not needed", b->s->c->hosts[b->home[d]].name);
	else if (broken)
		sched__describe_rule(b->s, broken, d, b->s->at[d], reason, sizeof(reason));
	else
		snprintf(reason, sizeof(reason), "%s",
			 b->why[d] == BALANCE_MEND ? "it mends a rule that is broken"
						   : "it makes the hosts more equally loaded");
	return sched__step_all(b->s, &b->run, d, b->goal[d], reason);
}

/* Tries blocked moves again after others have made room. Returns false if a part of the goal cannot be reached. */
static bool find_way(struct balance *b)
{
	size_t before, left;

	do {
		before = b->run.plan->n_steps;
		left = 0;
		for (size_t i = 0; i < b->n_order && !b->run.error; i++) {
			uint32_t d = b->order[i];

			if (sched__bound(b->s, d) == b->goal[d])
				continue;
			if (b->how->moves_max && b->run.plan->n_steps >= b->how->moves_max)
				break;
			left += !step(b, d);
		}
	} while (left && b->run.plan->n_steps > before);
	sched__wait(b->s, &b->run);
	return !left;
}

/* Half a goal may be worse than none, so the next one omits what could not be reached: one host fewer is cleared, or
 * these domains stay. */
static void give_up(struct balance *b, size_t n, int *most)
{
	for (size_t i = 0; i < b->n_order && !*most; i++)
		if (b->s->at[b->order[i]] != b->goal[b->order[i]])
			b->free[b->order[i]] = false;
	sched__cut(b->s, &b->run, n);
	b->run.plan->emptied = (struct sched_hosts){0};
	*most = *most ? *most - 1 : SCHED_HOSTS_MAX;
}

/* again: includes domains that the plan has moved already. */
static void set_free(struct balance *b, bool again)
{
	for (uint32_t d = 0; d < b->s->c->n_domains; d++)
		b->free[d] = may_move(b, d);
	for (size_t i = 0; i < b->run.plan->n_steps && !again; i++)
		b->free[b->run.plan->steps[i].domain] = false;
}

/* Finds goals until no move is worth it, neither now, while moved domains rest, nor later. So the next plan is empty,
 * whenever it is made. */
static void plan_all(struct balance *b)
{
	const struct sched_hosts open = b->s->open;
	int most = SCHED_HOSTS_MAX;
	bool again = false;

	set_free(b, again);
	for (int round = 0; round < ROUNDS && !b->run.error; round++) {
		size_t n = b->run.plan->n_steps;

		b->s->open = open;
		b->run.shortage = sched__shortage(b->s);
		most = find_goal(b, most);
		if (most < 0) {
			b->run.error = most;
			return;
		}
		b->run.plan->emptied = sched_hosts_without(open, &b->s->open);
		go_home(b);
		if (!find_way(b)) {
			give_up(b, n, &most);
			continue;
		}
		if (balance__is_partial(b) || (b->run.plan->n_steps == n && (again || !n)))
			return;
		again = b->run.plan->n_steps == n;
		set_free(b, again);
		most = SCHED_HOSTS_MAX;
	}
}

static bool allocate(struct balance *b)
{
	size_t n = b->s->c->n_domains + 1;

	b->free = calloc(n, sizeof(*b->free));
	b->home = calloc(n, sizeof(*b->home));
	b->goal = calloc(n, sizeof(*b->goal));
	b->order = calloc(n, sizeof(*b->order));
	b->why = calloc(n, sizeof(*b->why));
	b->refused = calloc(n, sizeof(*b->refused));
	b->per = calloc(b->s->c->n_hosts + 1, sizeof(*b->per));
	b->value = calloc(b->s->c->n_hosts + 1, sizeof(*b->value));
	return b->per && b->value && b->free && b->home && b->goal && b->order && b->why && b->refused;
}

int sched_balance(struct sched *s, const struct sched_balance *how, struct sched_plan *plan)
{
	struct balance b = {.s = s, .how = how};

	if (s->c->policy == SCHED_OFF)
		return 0;
	b.run = sched__begin(s, plan, how->parallel);
	if (allocate(&b)) {
		plan->score_before = balance__score(&b);
		plan_all(&b);
		plan->score_after = balance__score(&b);
	} else {
		b.run.error = -ENOMEM;
	}
	free(b.free);
	free(b.home);
	free(b.goal);
	free(b.order);
	free(b.why);
	free(b.refused);
	free(b.per);
	free(b.value);
	sched__reset(s);
	return b.run.error;
}
