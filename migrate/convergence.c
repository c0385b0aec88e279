#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "migrate/convergence.h"

#define MIB (1024 * 1024)
#define LEAST_BYTES MIB
#define FORECAST_ROUNDS 50
#define STALLED_HOPELESS 2 /* rounds in a row without progress; one, if the next is not expected to help either \ */
#define STALLED_GIVE_UP 5  /* a guest's load varies: more patience before the migration is given up */
#define SMALL_REST_MS 500  /* another round that takes so little time costs less than any remedy, */
#define SMALL_REST_TRIED_MS 1000 /* for at most this long */
#define STALLED_THROTTLED 12	 /* QEMU throttles further every two rounds, and reaches its limit in five steps */
#define STUCK_MS 60000		 /* for how long nothing has arrived */
#define STUCK_PART 10000	 /* less than this share of the memory is negligible */
#define END_GRACE_MS 2000	 /* after the deadline, for a migration that is nearly complete */
#define STEP_MS 500		 /* between two samples */
#define RATE_KNOWN_MS 2000	 /* a shorter time of copying without progress is no sign of a dead network */
#define SETTLE_MS 300 /* downtime without any copying: the change of hosts, until both know that nothing is missing */

/* What would happen if the rounds continued as they are. */
struct precopy_forecast {
	bool converges;
	double ms, downtime_ms;
};

/* The basis of the decision, computed once per step. */
struct assessment {
	double rate;	   /* bytes per ms; 0: not known */
	double left_ms;	   /* until the end of this round */
	double stop_ms;	   /* time to copy the rest, if the guest were paused now */
	double allowed_ms; /* time that the limits leave for that */
	struct precopy_forecast foreseen;
	bool hopeless, stuck;
	bool late, over; /* the user's deadline will be missed; has passed */
};

void convergence_init(struct convergence *c, const struct convergence_limits *limits)
{
	memset(c, 0, sizeof(*c));
	c->limits = *limits;
	if (!c->limits.max_downtime_ms)
		c->limits.max_downtime_ms = CONVERGENCE_DOWNTIME_MS;
	if (!c->limits.fixed_ms)
		c->limits.fixed_ms = CONVERGENCE_FIXED_MS;
}

static void begin_precopy_round(struct convergence *c, const struct convergence_sample *s)
{
	c->round = s->round;
	c->round_since_ms = s->elapsed_ms;
	c->round_bytes = s->remaining_bytes;
	c->copied_bytes = s->copied_bytes;
}

/* Returns the number of the round. With auto-converge QEMU 9.2 and later also synchronize the dirty bitmap every 5 s
 * within a round (migration/cpu-throttle.c), so a synchronization only ends one if the round's memory has been sent. */
static uint32_t count_precopy_rounds(struct convergence *c, const struct convergence_sample *s)
{
	/* QEMU leaves to the next round what it could send in the pause. */
	double spared_ms = fmax((double)c->limits.max_downtime_ms, (double)c->limits.max_pause_ms) + 2 * STEP_MS;
	double unsent = (double)c->round_bytes - (double)(s->copied_bytes - c->copied_bytes);
	uint32_t syncs = s->round - c->syncs;

	c->syncs = s->round;
	if (!syncs || !s->copied_bytes || unsent <= (double)s->true_rate / 1000 * spared_ms)
		return c->round + syncs;
	c->moved_bytes = s->remaining_bytes;
	return c->round;
}

/* Evaluates the rounds that ended since the last sample: their progress, and the guest's dirty rate. */
static void evaluate_precopy_rounds(struct convergence *c, const struct convergence_sample *s)
{
	double seconds = (double)(s->elapsed_ms - c->round_since_ms) / 1000 / (s->round - c->round);

	if (seconds > 0) {
		c->points[1] = c->points[0];
		c->points[0] = (struct dirty_point){seconds, (double)s->remaining_bytes};
		if (c->points[1].seconds > 0)
			c->curve = dirty_curve_fit(c->points[0], c->points[1], c->whole_bytes);
		else
			c->curve = (struct dirty_curve){c->points[0].bytes / -expm1(-1),
							seconds}; /* a guess, halfway to a flat curve */
	}
	if (s->remaining_bytes > c->round_bytes / 2)
		c->slow = true;
	if (s->remaining_bytes <= c->least_bytes - c->least_bytes / 8) {
		c->least_bytes = s->remaining_bytes;
		c->stalled = 0;
	} else if (!c->stalled++) {
		c->stalled_since_ms = s->elapsed_ms;
	}
	begin_precopy_round(c, s);
}

static void record_convergence_sample(struct convergence *c, const struct convergence_sample *s)
{
	if (!c->whole_bytes) {
		c->whole_bytes = c->least_bytes = c->moved_bytes = s->remaining_bytes;
		c->moved_ms = s->elapsed_ms;
		c->first_round = s->round;
		begin_precopy_round(c, s);
		c->round_since_ms = 0;
	} else if (s->round > c->round || s->remaining_bytes + c->whole_bytes / STUCK_PART < c->moved_bytes) {
		c->moved_ms = s->elapsed_ms;
		c->moved_bytes = s->remaining_bytes;
	}
	if (s->round > c->round)
		evaluate_precopy_rounds(c, s);
}

static struct precopy_forecast
forecast_precopy_completion(const struct convergence *c, const struct convergence_sample *s, const struct assessment *o)
{
	double takes = o->left_ms, in_round = (double)(s->elapsed_ms - c->round_since_ms);
	struct precopy_forecast f = {0};

	if (o->stop_ms <= o->allowed_ms)
		return (struct precopy_forecast){true, o->stop_ms, o->stop_ms + (double)c->limits.fixed_ms};
	for (int i = 0; i < FORECAST_ROUNDS && !f.converges; i++) {
		f.ms += takes;
		takes = dirty_curve_bytes_dirtied_after(&c->curve, (in_round + takes) / 1000) / o->rate;
		in_round = 0;
		f.converges = takes <= o->allowed_ms;
	}
	f.ms += takes;
	f.downtime_ms = takes + (double)c->limits.fixed_ms;
	return f;
}

/* Compares the time that is left with the user's deadline. */
static void check_migration_deadline(const struct convergence *c, const struct convergence_sample *s,
				     struct assessment *o)
{
	uint64_t end_ms = c->limits.deadline_ms;

	if (!end_ms)
		return;
	o->over = s->elapsed_ms >= end_ms && (o->rate > 0 || s->elapsed_ms - c->moved_ms >= RATE_KNOWN_MS);
	if (o->rate <= 0)
		return;
	o->late = (double)s->elapsed_ms + o->stop_ms * 1.1 + STEP_MS + SETTLE_MS >= (double)end_ms;
	if (o->stop_ms <= o->allowed_ms) /* QEMU pauses it when it checks next */
		o->over = s->elapsed_ms >= end_ms + END_GRACE_MS;
}

static void assess_convergence(const struct convergence *c, const struct convergence_sample *s, struct assessment *o)
{
	double written, pass, allowed = (double)c->limits.max_downtime_ms - (double)c->limits.fixed_ms;
	unsigned patience = c->throttled ? STALLED_THROTTLED : STALLED_HOPELESS;

	memset(o, 0, sizeof(*o));
	o->allowed_ms = fmax(allowed, (double)c->limits.max_downtime_ms / 2);
	o->stuck = s->elapsed_ms - c->moved_ms >= STUCK_MS;
	o->rate = (double)s->true_rate / 1000;
	if (o->rate > 0) {
		pass = s->round == c->first_round && s->memory_rate ? (double)s->memory_rate / 1000 : o->rate;
		written =
			dirty_curve_bytes_dirtied_after(&c->curve, (double)(s->elapsed_ms - c->round_since_ms) / 1000);
		o->left_ms = (double)s->remaining_bytes / pass + (double)s->buffered_bytes / o->rate;
		o->stop_ms = o->left_ms + fmin(written, (double)c->whole_bytes - fmin((double)s->remaining_bytes,
										      (double)c->whole_bytes)) /
						  o->rate;
		o->foreseen = forecast_precopy_completion(c, s, o);
		o->hopeless = c->stalled >= patience || (c->stalled && !c->throttled && !o->foreseen.converges);
		if (o->stop_ms <= SMALL_REST_MS && s->elapsed_ms - c->stalled_since_ms < SMALL_REST_TRIED_MS)
			o->hopeless = false;
	}
	check_migration_deadline(c, s, o);
}

/* Returns the downtime-limit at which QEMU pauses the guest if copying the rest really takes copy_ms. */
static uint64_t qemu_downtime_limit(const struct convergence_sample *s, double copy_ms)
{
	double true_rate = (double)s->true_rate, qemu_rate = fmax((double)s->qemu_rate, true_rate), bytes;

	if (true_rate <= 0)
		return copy_ms >= 1 ? (uint64_t)copy_ms : 1;
	/* A smaller rest is not worth another round: even an idle guest dirties as much during it, and finding those
	 * pages takes longer. */
	bytes = fmax(true_rate / 1000 * copy_ms - (double)s->buffered_bytes,
		     fmin(LEAST_BYTES, true_rate / 1000 * copy_ms * 4));
	return (uint64_t)fmax(bytes / qemu_rate * 1000, 1);
}

/* While rounds still halve the rest, a much shorter downtime than the allowed one costs hardly any time. Later the
 * whole downtime is used only if the rest would fit: QEMU ends a round as soon as its limit is reached, so the rest
 * shrinks to the limit and, if the guest writes much, never below it. */
static uint64_t preferred_downtime_limit(const struct convergence *c, const struct convergence_sample *s,
					 const struct assessment *o)
{
	bool is_last_chance = o->late && !c->limits.post_copy;

	if (!c->slow && !is_last_chance)
		return qemu_downtime_limit(s, (double)c->limits.max_downtime_ms / CONVERGENCE_FIRST_PART);
	return qemu_downtime_limit(s, o->stop_ms <= o->allowed_ms ? o->allowed_ms : o->allowed_ms / 2);
}

static void format_convergence_statistics(const struct convergence *c, const struct convergence_sample *s,
					  char text[CONVERGENCE_TEXT_MAX], const char *then)
{
	uint64_t dirty = (uint64_t)dirty_curve_initial_rate(&c->curve);

	if (s->dirty_rate > dirty)
		dirty = s->dirty_rate;
	if (dirty < MIB) /* not known before the first round has ended */
		snprintf(text, CONVERGENCE_TEXT_MAX, "%" PRIu64 " MiB a second can be sent: %s", s->true_rate / MIB,
			 then);
	else
		snprintf(text, CONVERGENCE_TEXT_MAX,
			 "the guest changes %" PRIu64 " MiB of its memory a second, %" PRIu64 " MiB can be sent: %s",
			 dirty / MIB, s->true_rate / MIB, then);
}

static void decide_to_give_up_migration(const struct convergence *c, const struct convergence_sample *s,
					const struct assessment *o, struct convergence_decision *ret)
{
	char then[200];

	ret->action = CONVERGENCE_GIVE_UP;
	if (o->rate <= 0 || o->stuck) {
		snprintf(ret->text, sizeof(ret->text),
			 "for %" PRIu64 " s nothing has reached the other host: check the network between them",
			 (s->elapsed_ms - c->moved_ms) / 1000);
		return;
	}
	snprintf(then, sizeof(then),
		 "after %.1f s it would have to be paused for %.0f ms, %" PRIu64
		 " are allowed; allow a longer pause (--max-pause) or --post-copy%s",
		 (double)s->elapsed_ms / 1000, o->stop_ms + (double)c->limits.fixed_ms,
		 c->limits.max_pause_ms > c->limits.max_downtime_ms ? c->limits.max_pause_ms
								    : c->limits.max_downtime_ms,
		 c->limits.deadline_ms ? ", or more time" : "");
	format_convergence_statistics(c, s, ret->text, then);
}

static bool may_pause_guest_to_converge(const struct convergence *c, const struct assessment *o)
{
	return c->limits.max_pause_ms > c->limits.max_downtime_ms &&
	       o->stop_ms + (double)c->limits.fixed_ms <= (double)c->limits.max_pause_ms;
}

/* The rounds alone do not complete the migration in time. */
static void choose_convergence_action(struct convergence *c, const struct convergence_sample *s,
				      const struct assessment *o, struct convergence_decision *ret)
{
	if (o->stuck) { /* the guest must not depend on this connection */
		decide_to_give_up_migration(c, s, o, ret);
	} else if (c->limits.post_copy && o->rate > 0) {
		c->post_copy = true;
		ret->action = CONVERGENCE_POST_COPY;
		ret->expected_ms = (uint64_t)o->stop_ms;
		ret->downtime_ms = c->limits.fixed_ms;
		format_convergence_statistics(c, s, ret->text,
					      o->hopeless ? "it switches to post-copy"
							  : "to keep the deadline it switches to post-copy");
	} else if (o->hopeless && c->limits.auto_converge && !c->throttled) {
		c->throttled = true;
		c->stalled = 0;
		ret->action = CONVERGENCE_THROTTLE;
		format_convergence_statistics(c, s, ret->text, "its vCPUs are throttled");
	} else if (o->rate > 0 && may_pause_guest_to_converge(c, o)) {
		/* Slightly more than needed now: the amount will differ when QEMU checks. */
		double copy_ms = fmin(o->stop_ms * 1.25, (double)(c->limits.max_pause_ms - c->limits.fixed_ms));

		ret->action = CONVERGENCE_PAUSE;
		ret->limit_ms = qemu_downtime_limit(s, copy_ms);
		ret->pause_ms = ret->downtime_ms = (uint64_t)o->stop_ms + c->limits.fixed_ms;
		ret->expected_ms = (uint64_t)o->stop_ms;
		format_convergence_statistics(c, s, ret->text, "it is paused for the rest");
	} else if (o->over ||
		   (!c->limits.deadline_ms && c->stalled >= (c->throttled ? STALLED_THROTTLED : STALLED_GIVE_UP))) {
		decide_to_give_up_migration(c, s, o, ret);
	}
}

void convergence_decide_next_action(struct convergence *c, const struct convergence_sample *sample,
				    struct convergence_decision *ret)
{
	struct convergence_sample known = *sample, *s = &known;
	struct assessment o;

	memset(ret, 0, sizeof(*ret));
	if (!s->true_rate) /* only pages of zeros so far */
		s->true_rate = s->memory_rate;
	s->round = count_precopy_rounds(c, s);
	record_convergence_sample(c, s);
	assess_convergence(c, s, &o);
	ret->limit_ms = preferred_downtime_limit(c, s, &o);
	if (o.rate > 0 && (o.foreseen.converges || c->post_copy)) {
		ret->expected_ms = (uint64_t)(c->post_copy ? o.stop_ms : o.foreseen.ms);
		ret->downtime_ms = (uint64_t)(c->post_copy ? c->limits.fixed_ms : o.foreseen.downtime_ms);
	}
	if (c->post_copy)
		return;
	if (o.stuck || o.over || (o.rate > 0 && o.stop_ms > o.allowed_ms && (o.hopeless || o.late)))
		choose_convergence_action(c, s, &o, ret);
}
