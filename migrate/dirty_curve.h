/* How much memory a guest dirties in a given time: pure. A page that is written twice is sent once, so this is not a
 * rate but a curve that flattens: D(t) = W (1 - exp(-t / tau)), where W is the memory that is written again and again.
 * Two points of the curve determine W and tau. */
#pragma once

#include <stdint.h>

struct dirty_curve {
	double working_set_bytes; /* 0: nothing is written, or nothing is known */
	double tau_s;
};

/* Returns the number of different pages dirtied within some seconds. */
struct dirty_point {
	double seconds, bytes;
};

/* Fits the curve to two points with different times, in any order. If they show no bend, the curve is a straight line
 * up to ram_bytes; if the longer period brought no more than the shorter one, all of W is assumed to be written three
 * times within the shorter one. */
struct dirty_curve dirty_curve_fit(struct dirty_point a, struct dirty_point b, uint64_t ram_bytes);
/* A straight line, for when only one rate is known. */
struct dirty_curve dirty_curve_from_constant_rate(double bytes_per_s, uint64_t ram_bytes);
double dirty_curve_bytes_dirtied_after(const struct dirty_curve *c, double seconds);
/* The initial rate, of pages that were clean before. */
double dirty_curve_initial_rate(const struct dirty_curve *c);
