/* Fence agents and power controllers. An agent reaches the controller, logs in, gives its command and reads the result.
 * What a controller has been told to do it does, whether or not anybody still waits for the answer. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/sim_agent_internal.h"

#define WATCHDOG_POLL_US (500 * MS)
#define RETRANSMIT_US (1 * SECOND)
#define REAL_GIVE_UP_US (22 * SECOND) /* fence_ipmilan with a silent controller */

struct fence {
	uint64_t no;
	struct sim_host *by, *target;
	enum fence_mood mood; /* as it was when the run began */
	bool will_reply;      /* nobody has cancelled it */
	bool was_healthy, by_time, requested, check_only, on;
	uint64_t ordered_us, give_up_us;
	uint64_t talk_us; /* for the login, and again for reading the result */
	int rc;
	char text[96];
	uint64_t life; /* of the clusterd that asked */
	struct fence *next;
};

struct sim_fences {
	enum fence_mood mood[SIM_HOSTS_MAX + 1];
	uint64_t fed_us[SIM_HOSTS_MAX + 1]; /* watchdogs: 0 never */
	bool off_by_us[SIM_HOSTS_MAX + 1];  /* and to be powered on again */
	struct fence *runs;
};

static struct sim_rng *fence_rng(struct sim *s, const struct sim_host *h)
{
	return sim_rng(s, RNG_FENCE, h->id);
}

void fences_free(struct sim *s)
{
	if (!s->fences)
		return;
	while (s->fences->runs) {
		struct fence *f = s->fences->runs;

		s->fences->runs = f->next;
		free(f);
	}
	free(s->fences);
	s->fences = NULL;
}

void fence_set_fault_mode(struct sim *s, struct sim_host *target, enum fence_mood mood)
{
	s->fences->mood[target->id] = mood;
}

static struct fence *fence_find(struct sim *s, uint64_t no)
{
	for (struct fence *f = s->fences->runs; f; f = f->next)
		if (f->no == no)
			return f;
	return NULL;
}

static bool is_agent_running(const struct fence *f)
{
	return f->will_reply && f->by->powered && f->by->life[LIFE_CLUSTERD] == f->life;
}

static void fence_unlink(struct sim *s, const struct fence *f)
{
	struct fence **p = &s->fences->runs;

	while (*p != f)
		p = &(*p)->next;
	*p = f->next;
}

static void on_reply(struct sim *s, struct sim_host *by, uint64_t arg, void *p)
{
	struct fence *f = fence_find(s, arg);

	fence_unlink(s, f);
	if (f->will_reply)
		host_fence_reply(s, by, f->target->name, f->rc, f->text, f->by_time);
	free(f);
}

static void fence_end(struct sim *s, struct fence *f, int rc, const char *text)
{
	sim_trace(s, "fence of %s by %s: %s%s", f->target->name, f->by->name, text,
		  f->will_reply ? "" : " (nobody waits for it)");
	if (!is_agent_running(f)) {
		fence_unlink(s, f);
		free(f);
		return;
	}
	f->rc = rc;
	snprintf(f->text, sizeof(f->text), "%s", text);
	sim_schedule(s, 1 * MS + (f->by_time ? 0 : f->talk_us), f->by, LIFE_CLUSTERD, on_reply, f->no, NULL, NULL);
}

static void on_unknown_target(struct sim *s, struct sim_host *by, uint64_t arg, void *name)
{
	host_fence_reply(s, by, name, -ENOENT, "no such host", false);
	free(name);
}

/* A person, the controller's own policy, or the second half of a reboot. */
static void restore_power(struct sim *s, struct sim_host *none, uint64_t arg, void *p)
{
	struct sim_host *h = &s->host[arg];

	if (!s->fences->off_by_us[arg])
		return;
	s->fences->off_by_us[arg] = false;
	if (!h->powered)
		host_power_on(s, h);
}

static void schedule_power_on(struct sim *s, const struct sim_host *h)
{
	s->fences->off_by_us[h->id] = true;
	sim_schedule(s, sim_random_between(fence_rng(s, h), 5 * SECOND, 60 * SECOND), NULL, LIFE_POWER, restore_power,
		     h->id, NULL, NULL);
}

static void power_off_target(struct sim *s, struct fence *f)
{
	struct sim_host *t = f->target;

	/* What was taken back and carried out all the same, late, was nobody's decision; what a person wanted is his.
	 */
	if (f->will_reply && !f->requested)
		check_fenced(s, f->by, t, f->was_healthy);
	bool late = f->mood == FENCE_SLOW && f->by->off_us > f->ordered_us;
	enum power_off_cause cause = late ? POWER_OFF_LATE_FENCE : POWER_OFF_FENCE;
	check_power_off_harm(s, t, f->requested ? POWER_OFF_REQUESTED_FENCE : cause, f->ordered_us);
	s->r->fences++;
	sim_hash(s, (uint64_t)7 << 56 ^ t->id);
	host_power_off(s, t, "fenced");
	/* One that sleeps is woken by the leader, as a rule. */
	if (!t->sleeps || (!sim_is_scripted(s) && sim_chance(fence_rng(s, t), 0.2)))
		schedule_power_on(s, t);
}

static void on_watchdog_timeout(struct sim *s, struct sim_host *none, uint64_t arg, void *p)
{
	struct fence *f = fence_find(s, arg);

	if (f)
		fence_end(s, f, 0, "its watchdog was waited for");
}

static void power_on_target(struct sim *s, struct fence *f)
{
	struct sim_host *t = f->target;

	if (f->mood == FENCE_FAILS || !host_has_power_control(t)) {
		/* In the end somebody has to go there. */
		schedule_power_on(s, t);
		fence_end(s, f, -EIO, "the power controller does not answer");
		return;
	}
	s->fences->off_by_us[t->id] = false;
	if (!t->powered)
		host_power_on(s, t);
	fence_end(s, f, 0, "fence_sim: on confirmed");
}

static void on_bmc_command(struct sim *s, struct sim_host *none, uint64_t arg, void *p)
{
	struct fence *f = fence_find(s, arg);
	char confirmation[96];

	if (!f)
		return;
	if (f->on) {
		power_on_target(s, f);
		return;
	}
	/* The second level: its own watchdog, whose time has begun with the run. */
	if ((f->mood == FENCE_FAILS || !host_has_power_control(f->target)) && host_has_watchdog(f->target) &&
	    !f->check_only) {
		uint64_t end_us = f->ordered_us + DEADLINE_WATCHDOG_FENCE_MS * MS;

		f->by_time = true;
		sim_schedule(s, end_us > s->now_us ? end_us - s->now_us : 0, NULL, LIFE_POWER, on_watchdog_timeout, arg,
			     NULL, NULL);
		return;
	}
	if (f->mood == FENCE_FAILS || !host_has_power_control(f->target)) {
		fence_end(s, f, -EIO, "the power controller does not answer");
		return;
	}
	snprintf(confirmation, sizeof(confirmation), "fence_sim: %s off confirmed", f->target->name);
	if (!f->target->powered) {
		snprintf(confirmation, sizeof(confirmation), "fence_sim: %s already off", f->target->name);
	} else if (f->check_only) {
		fence_end(s, f, -EBUSY, "it is on");
		return;
	} else if (f->mood == FENCE_LIES) {
		f->target->lied_about = true;
		sim_trace(s, "fence of %s: its controller LIES: it stays on", f->target->name);
	} else {
		power_off_target(s, f);
	}
	fence_end(s, f, 0, confirmation);
}

/* How long a run of an agent takes beyond the controller's own work. The hosts of a cluster are of one make. */
static uint64_t draw_agent_us(struct sim *s, const struct sim_host *t)
{
	struct sim_rng make = sim_rng_derive(s->o.seed, RNG_FENCE, 0);
	uint64_t usual_us = sim_random_between(&make, 1250 * MS, (sim_chance(&make, 0.6) ? 10 : 50) * SECOND);

	if (!s->o.real_timings || (s->quiet && !sim_is_scripted(s)))
		return 0;
	return sim_random_between(fence_rng(s, t), usual_us * 4 / 5, usual_us * 6 / 5);
}

static void on_logged_in(struct sim *s, struct sim_host *none, uint64_t arg, void *p)
{
	struct fence *f = fence_find(s, arg);
	uint64_t takes;

	if (f->talk_us && !is_agent_running(f)) {
		fence_end(s, f, -ECANCELED, "the agent has ended before its command");
		return;
	}
	if (f->talk_us && !net_reaches_store(s, f->by))
		f->mood = FENCE_FAILS;
	if (f->mood == FENCE_SLOW)
		takes = sim_random_between(fence_rng(s, f->target), 300 * MS, 40 * SECOND);
	else if (f->mood == FENCE_FAILS)
		takes = sim_random_between(fence_rng(s, f->target), 500 * MS, 10 * SECOND);
	else
		takes = sim_random_between(fence_rng(s, f->target), 50 * MS, 300 * MS);
	sim_schedule(s, takes, NULL, LIFE_POWER, on_bmc_command, arg, NULL, NULL);
}

/* An agent repeats its request, so it gets through if the network returns meanwhile. */
static void on_sent(struct sim *s, struct sim_host *none, uint64_t arg, void *p)
{
	struct fence *f = fence_find(s, arg);

	if (!is_agent_running(f)) {
		fence_end(s, f, -ECANCELED, "the agent has ended before its command");
	} else if (!host_has_power_control(f->target) || net_reaches_store(s, f->by)) {
		f->talk_us = host_has_power_control(f->target) ? draw_agent_us(s, f->target) / 2 : 0;
		sim_schedule(s, f->talk_us, NULL, LIFE_POWER, on_logged_in, arg, NULL, NULL);
	} else if (s->now_us < f->give_up_us) {
		sim_schedule(s, RETRANSMIT_US, NULL, LIFE_POWER, on_sent, arg, NULL, NULL);
	} else {
		f->mood = FENCE_FAILS;
		on_bmc_command(s, NULL, arg, NULL);
	}
}

static struct fence *fence_run_new(struct sim *s, struct sim_host *by, struct sim_host *t)
{
	struct fence *f;

	/* One at a time for a host (clusterd/daemon/jobs/fence_runner.c). */
	for (f = s->fences->runs; f; f = f->next)
		if (f->by == by && f->target == t && f->will_reply && f->life == by->life[LIFE_CLUSTERD])
			return NULL;
	f = mem_alloc(sizeof(*f));
	f->no = ++s->seq;
	f->by = by;
	f->ordered_us = s->now_us;
	f->give_up_us = s->now_us + (s->o.real_timings ? REAL_GIVE_UP_US
						       : sim_random_between(fence_rng(s, t), 2 * SECOND, 10 * SECOND));
	f->target = t;
	f->mood = s->fences->mood[t->id];
	f->will_reply = true;
	f->life = by->life[LIFE_CLUSTERD];
	f->next = s->fences->runs;
	s->fences->runs = f;
	return f;
}

void fence_switch_on(struct sim *s, struct sim_host *by, const char *target)
{
	struct fence *f = fence_run_new(s, by, sim_host_by_name(s, target));

	if (!f)
		return;
	f->on = true;
	sim_trace(s, "%s switches %s on", by->name, target);
	sim_schedule(s, 1 * MS, NULL, LIFE_POWER, on_sent, f->no, NULL, NULL);
}

void fence_run(struct sim *s, struct sim_host *by, const char *target, bool requested, bool check_only)
{
	struct sim_host *t = sim_host_by_name(s, target);
	struct fence *f;

	if (!t) {
		sim_schedule(s, 1 * MS, by, LIFE_CLUSTERD, on_unknown_target, 0, str_dup(target), free);
		return;
	}
	f = fence_run_new(s, by, t);
	if (!f)
		return;
	f->requested = requested;
	f->check_only = check_only;
	f->was_healthy = check_fence_requested(s, t);
	sim_trace(s, check_only ? "whether %s is off is asked by %s" : "fence of %s is asked for by %s", t->name,
		  by->name);
	sim_schedule(s, 1 * MS, NULL, LIFE_POWER, on_sent, f->no, NULL, NULL);
}

void fence_cancel_runs(struct sim *s, struct sim_host *by, const char *target)
{
	for (struct fence *f = s->fences->runs; f; f = f->next)
		if (f->by == by && (!target || !strcmp(f->target->name, target)))
			f->will_reply = false;
}

/* ---- the hosts' own watchdogs ---- */

bool host_has_watchdog(const struct sim_host *h)
{
	return h->sim && h->sim->o.watchdogs && h->id % 2;
}

bool host_has_power_control(const struct sim_host *h)
{
	return !host_has_watchdog(h) || h->sim->o.seed % 2 || h->id != 3 || sim_is_scripted(h->sim);
}

void watchdog_feed(struct sim *s, const struct sim_host *h, bool quorate_once)
{
	uint64_t *fed = &s->fences->fed_us[h->id];

	/* The first quorum arms it, or a host without one would reset itself again and again. A new agent takes up one
	 * that is armed. */
	if (host_has_watchdog(h) && (quorate_once || (*fed && *fed >= h->powered_us)))
		*fed = s->now_us;
}

void watchdog_disarm(struct sim *s, const struct sim_host *h)
{
	s->fences->fed_us[h->id] = 0;
}

/* Outside of the host: it goes on while that is frozen. */
static void poll_watchdogs(struct sim *s, struct sim_host *none, uint64_t arg, void *p)
{
	for (unsigned i = 1; i <= s->o.hosts; i++) {
		struct sim_host *h = &s->host[i];
		uint64_t fed = s->fences->fed_us[i];

		/* Armed by the first feed since the power came. */
		if (!host_has_watchdog(h) || !h->powered || !fed || fed < h->powered_us ||
		    s->now_us - fed < DEADLINE_WATCHDOG_MS * MS)
			continue;
		sim_trace(s, "%s: its watchdog fires", h->name);
		check_power_off_harm(s, h, POWER_OFF_WATCHDOG, s->now_us);
		host_power_off(s, h, "reset by its watchdog");
		s->fences->off_by_us[i] = true;
		sim_schedule(s, sim_random_between(fence_rng(s, h), 3 * SECOND, 20 * SECOND), NULL, LIFE_POWER,
			     restore_power, i, NULL, NULL);
	}
	sim_schedule(s, WATCHDOG_POLL_US, NULL, LIFE_POWER, poll_watchdogs, 0, NULL, NULL);
}

void fences_new(struct sim *s)
{
	s->fences = mem_alloc(sizeof(*s->fences));
	sim_schedule(s, WATCHDOG_POLL_US, NULL, LIFE_POWER, poll_watchdogs, 0, NULL, NULL);
}
