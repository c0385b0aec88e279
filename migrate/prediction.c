#include <math.h>
#include <string.h>

#include "migrate/prediction.h"
#include "lib/pb/pb.h"

#define POLL_MS 500.0
#define STEPS_MAX 20000 /* limits a migration to hours; none that converges needs more */

struct simulation {
	const struct prediction_input *in;
	double rate;	   /* bytes of data per ms */
	double first_rate; /* all memory, in the first round */
	double now_ms, round_ms;
	double left, slowed;
	uint32_t round;
	bool ended;
	struct convergence_decision reply;
};

/* A guest whose rounds do not get shorter dirties as much as is sent. */
static double next_throttle(double slowed)
{
	double step = fmin((1 - slowed) * (100 - CONVERGENCE_THROTTLE_DIRTY), CONVERGENCE_THROTTLE_STEP);

	return fmin(slowed + step / 100, CONVERGENCE_THROTTLE_MAX / 100.0);
}

/* Returns the memory written since QEMU last scanned the guest. */
static double simulated_dirtied_bytes(const struct simulation *p)
{
	if (p->in->offline)
		return 0;
	return fmin(dirty_curve_bytes_dirtied_after(&p->in->curve, p->round_ms * (1 - p->slowed) / 1000),
		    (double)p->in->copy_bytes);
}

static void simulate_convergence_check(struct simulation *p, struct convergence *c)
{
	const struct convergence_sample s = {
		.elapsed_ms = (uint64_t)p->now_ms,
		.round = p->round,
		.remaining_bytes = (uint64_t)p->left,
		.true_rate = p->in->bytes_per_s,
		.memory_rate = (uint64_t)(p->first_rate * 1000),
		.qemu_rate = p->in->bytes_per_s,
	};

	convergence_decide_next_action(c, &s, &p->reply);
	if (p->reply.action == CONVERGENCE_THROTTLE)
		p->slowed = 0.01; /* QEMU's least */
}

static double simulated_transfer_rate(const struct simulation *p)
{
	return p->round == 1 ? p->first_rate : p->rate;
}

/* Continues to the end of the round or to the next check, whichever comes first. */
static void advance_migration_simulation(struct simulation *p)
{
	double rate = simulated_transfer_rate(p), limit = p->rate * (double)p->reply.limit_ms,
	       takes = fmin(fmax(p->left - limit, 0) / rate, POLL_MS);

	p->now_ms += takes;
	p->round_ms += takes;
	p->left -= takes * rate;
	if (p->left > limit + 1)
		return;
	p->left += simulated_dirtied_bytes(p);
	p->round_ms = 0;
	p->round++;
	if (p->slowed > 0 && p->round % 2 == 0)
		p->slowed = next_throttle(p->slowed);
	p->ended = p->left <= limit + 1;
}

static void finish_migration_prediction(const struct simulation *p, const struct convergence *c,
					Gantry__MigrationPrediction *ret)
{
	bool post_copy = p->reply.action == CONVERGENCE_POST_COPY;
	double rest_ms = p->left / simulated_transfer_rate(p) + (post_copy ? simulated_dirtied_bytes(p) / p->rate : 0);

	ret->rounds = p->round;
	ret->completes = p->ended || post_copy;
	ret->post_copy = post_copy;
	ret->converges = p->ended && p->reply.action != CONVERGENCE_PAUSE && p->slowed <= 0;
	ret->downtime_ms = ret->completes ? (uint64_t)((post_copy ? 0 : rest_ms) + (double)c->limits.fixed_ms) : 0;
	ret->total_ms = (uint64_t)(p->now_ms + (ret->completes ? rest_ms + (double)c->limits.fixed_ms : 0));
	if (p->in->offline)
		ret->downtime_ms = ret->total_ms;
}

Gantry__MigrationPrediction *prediction_simulate_migration(const struct prediction_input *in)
{
	struct simulation p = {.in = in,
			       .rate = (double)in->bytes_per_s / 1000,
			       .left = (double)(in->copy_bytes + in->empty_bytes),
			       .round = 1};
	Gantry__MigrationPrediction *ret;
	struct convergence c;

	if (!in->bytes_per_s || !in->copy_bytes)
		return NULL;
	p.first_rate =
		p.left / ((double)in->copy_bytes / p.rate +
			  (in->empty_bytes_per_s ? (double)in->empty_bytes * 1000 / (double)in->empty_bytes_per_s : 0));
	ret = PB_NEW(Gantry__MigrationPrediction, gantry__migration_prediction__init);
	ret->bandwidth_bytes_per_s = in->bytes_per_s;
	ret->dirty_rate_bytes_per_s = (uint64_t)dirty_curve_initial_rate(&in->curve);
	ret->working_set_bytes = (uint64_t)in->curve.working_set_bytes;
	convergence_init(&c, &in->limits);
	for (int i = 0; i < STEPS_MAX && !p.ended; i++) {
		simulate_convergence_check(&p, &c);
		/* Keeps the last text about what is done instead of waiting. */
		if (*p.reply.text)
			pb_set_string(&ret->text, p.reply.text);
		if (p.reply.action == CONVERGENCE_POST_COPY || p.reply.action == CONVERGENCE_GIVE_UP)
			break;
		advance_migration_simulation(&p);
	}
	finish_migration_prediction(&p, &c, ret);
	return ret;
}
