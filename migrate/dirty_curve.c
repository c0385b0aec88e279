#include <math.h>

#include "migrate/dirty_curve.h"

#define SATURATED_WITHIN 3.0 /* exp(-3) is 5 per cent */
#define BEND_LEAST                                                                                                     \
	1.02 /* the longer period brought so much less than a straight line: measurements are not more precise than    \
		that */
#define FIT_STEPS 60

static double clamp_to_range(double value, uint64_t most)
{
	return value < (double)most ? value : (double)most;
}

struct dirty_curve dirty_curve_from_constant_rate(double bytes_per_s, uint64_t ram_bytes)
{
	struct dirty_curve c = {0};

	if (bytes_per_s <= 0 || !ram_bytes)
		return c;
	c.working_set_bytes = (double)ram_bytes;
	c.tau_s = c.working_set_bytes / bytes_per_s;
	return c;
}

/* D(b) / D(a) falls from b/a to 1 as tau goes from infinity to 0: bisection finds the tau with the measured ratio. */
static double fit_dirty_curve_time_constant(struct dirty_point a, struct dirty_point b)
{
	double low = a.seconds / 50, high = b.seconds * 50, ratio = b.bytes / a.bytes;

	for (int i = 0; i < FIT_STEPS; i++) {
		double tau = sqrt(low * high);

		if (expm1(-b.seconds / tau) / expm1(-a.seconds / tau) < ratio)
			low = tau;
		else
			high = tau;
	}
	return low;
}

struct dirty_curve dirty_curve_fit(struct dirty_point a, struct dirty_point b, uint64_t ram_bytes)
{
	struct dirty_curve c = {0};

	if (a.seconds > b.seconds) {
		struct dirty_point swap = a;

		a = b;
		b = swap;
	}
	if (b.bytes <= 0 || b.seconds <= 0)
		return c;
	if (a.bytes <= 0 || a.seconds <= 0 || b.bytes * a.seconds * BEND_LEAST >= a.bytes * b.seconds)
		return dirty_curve_from_constant_rate(b.bytes / b.seconds, ram_bytes);
	if (b.bytes <= a.bytes * BEND_LEAST) {
		c.working_set_bytes = clamp_to_range(a.bytes > b.bytes ? a.bytes : b.bytes, ram_bytes);
		c.tau_s = a.seconds / SATURATED_WITHIN;
		return c;
	}
	c.tau_s = fit_dirty_curve_time_constant(a, b);
	c.working_set_bytes = clamp_to_range(b.bytes / -expm1(-b.seconds / c.tau_s), ram_bytes);
	return c;
}

double dirty_curve_bytes_dirtied_after(const struct dirty_curve *c, double seconds)
{
	return c->working_set_bytes > 0 && seconds > 0 ? c->working_set_bytes * -expm1(-seconds / c->tau_s) : 0;
}

double dirty_curve_initial_rate(const struct dirty_curve *c)
{
	return c->working_set_bytes > 0 ? c->working_set_bytes / c->tau_s : 0;
}
