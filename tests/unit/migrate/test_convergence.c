/* How and when migrations end, for guests with different dirty rates and links with different speeds. The test
 * simulates the guest and QEMU's own rule in steps of a few ms. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "migrate/convergence.h"
#include "migrate/pace.h"

#define MIB (1024.0 * 1024)
#define TICK_MS 2
#define POLL_MS 500
#define FIXED_MS 15
#define DEAD 1e-9 /* MiB/s */

enum end { BY_PRE_COPY, BY_POST_COPY, BY_PAUSE, GIVEN_UP, NEVER };

struct migration {
	const char *name;
	double ram_mib, set_mib, writes_mib_s; /* writes anywhere in its working set */
	double link_mib_s, later_mib_s;	       /* later: after 2 s; 0: the same */
	double qemu_sees;		       /* times the true rate */
	struct convergence_limits limits;
	enum end end;
	uint64_t total_ms, downtime_ms; /* at most */
	bool throttled;
	double sync_ms; /* QEMU also asks for the written pages after this time; 0: only between rounds */
};

#define LIMITS(...) .limits = {.fixed_ms = FIXED_MS, __VA_ARGS__}

static const struct migration migrations[] = {
	{"idle guest", 2048, 4, 1, 600, 0, 8, LIMITS(.post_copy = true), BY_PRE_COPY, 3500, 25},
	{"200 MB/s", 2048, 1024, 200, 600, 0, 8, LIMITS(.post_copy = true), BY_PRE_COPY, 5500, 100},
	{"200 MB/s, the buffers hide little", 2048, 1024, 200, 600, 0, 1, LIMITS(.post_copy = true), BY_PRE_COPY, 5500,
	 100},
	{"1000 MB/s", 2048, 1024, 1000, 600, 0, 8, LIMITS(.post_copy = true), BY_POST_COPY, 9500, 25},
	{"1000 MB/s and a deadline before the first round is over", 2048, 1024, 1000, 600, 0, 8,
	 LIMITS(.post_copy = true, .deadline_ms = 3000), BY_POST_COPY, 4100, 25},
	{"1000 MB/s and a deadline after it", 2048, 1024, 1000, 600, 0, 8,
	 LIMITS(.post_copy = true, .deadline_ms = 6000), BY_POST_COPY, 6000, 25},
	{"1000 MB/s, nothing allowed", 2048, 1024, 1000, 600, 0, 8, LIMITS(), GIVEN_UP, 16000, 0},
	{"1000 MB/s, nothing allowed, the whole deadline used", 2048, 1024, 1000, 600, 0, 8,
	 LIMITS(.deadline_ms = 20000), GIVEN_UP, 20500, 0},
	{"1000 MB/s, a long pause", 2048, 1024, 1000, 600, 0, 8, LIMITS(.max_pause_ms = 3000), BY_PAUSE, 12000, 3000},
	{"1000 MB/s, a pause that is too short", 2048, 1024, 1000, 600, 0, 8, LIMITS(.max_pause_ms = 1000), GIVEN_UP,
	 16000, 0},
	{"1000 MB/s, throttled", 2048, 1024, 1000, 600, 0, 8, LIMITS(.auto_converge = true), BY_PRE_COPY, 60000, 100,
	 true},
	{"1000 MB/s, throttled and paused", 2048, 1024, 100000, 600, 0, 8,
	 LIMITS(.auto_converge = true, .max_pause_ms = 2000), BY_PAUSE, 50000, 2000, true},
	{"1 TiB, with the synchronizations of QEMU 10", 1 << 20, 1 << 20, 500, 1100, 0, 8,
	 LIMITS(.auto_converge = true, .max_pause_ms = 2000), BY_PRE_COPY, 1700000, 100, false, 5000},
	{"the link gets slow", 2048, 512, 200, 600, 60, 8, LIMITS(.post_copy = true), BY_POST_COPY, 40000, 25},
	{"the link gets slow, the guest is idle", 2048, 4, 1, 600, 60, 8, LIMITS(), BY_PRE_COPY, 20000, 100},
	{"the link dies", 2048, 4, 1, 600, DEAD, 8, LIMITS(), GIVEN_UP, 100000, 0},
	{"a small set that is all written again at once", 2048, 30, 2000, 600, 0, 8, LIMITS(), BY_PRE_COPY, 4500, 100},
	{"slowly, but it converges", 2048, 2048, 520, 600, 0, 8, LIMITS(), BY_PRE_COPY, 60000, 100},
	{"a short downtime is kept", 2048, 1024, 200, 600, 0, 8, LIMITS(.max_downtime_ms = 40), BY_PRE_COPY, 5500, 40},
};

/* One guest under migration. Bytes in MiB, times in ms. */
struct play {
	const struct migration *m;
	struct convergence c;
	struct convergence_decision a;
	double now_ms, polled_ms, left, written; /* written: different pages since QEMU last asked for them */
	double slowed;				 /* share of the vCPUs' time that QEMU takes from them */
	double copied, synced_ms;
	uint32_t round;
	enum end end;
	bool throttled;
	double total_ms, downtime_ms;
};

static double link_rate(const struct play *p)
{
	return p->now_ms > 2000 && p->m->later_mib_s > 0 ? p->m->later_mib_s : p->m->link_mib_s;
}

static void poll_convergence(struct play *p)
{
	double rate = link_rate(p) * MIB;
	struct convergence_sample s = {.elapsed_ms = (uint64_t)p->now_ms,
				       .round = p->round,
				       .remaining_bytes = (uint64_t)(p->left * MIB),
				       .copied_bytes = (uint64_t)(p->copied * MIB),
				       .true_rate = p->now_ms > 0 ? (uint64_t)rate : 0,
				       .qemu_rate = (uint64_t)(rate * p->m->qemu_sees)};

	convergence_decide_next_action(&p->c, &s, &p->a);
	p->polled_ms = p->now_ms;
	assert_true(p->a.limit_ms >= 1);
	if (p->a.action == CONVERGENCE_POST_COPY) {
		p->end = BY_POST_COPY;
		p->total_ms = p->now_ms + (p->left + p->written) / link_rate(p) * 1000;
		p->downtime_ms = FIXED_MS;
	} else if (p->a.action == CONVERGENCE_GIVE_UP) {
		p->end = GIVEN_UP;
		p->total_ms = p->now_ms;
		assert_non_null(strstr(p->a.text, p->m->later_mib_s == DEAD ? "network" : "MiB can be sent"));
	} else if (p->a.action == CONVERGENCE_THROTTLE) {
		assert_false(p->throttled);
		p->throttled = true;
	}
}

/* QEMU's rule: below its threshold it asks the guest's memory for what was written, and pauses the guest if it is still
 * below. */
static void end_round(struct play *p)
{
	double threshold = link_rate(p) * p->m->qemu_sees * (double)p->a.limit_ms / 1000;

	if (p->left > threshold && !(p->m->sync_ms && p->round > 1 && p->now_ms - p->synced_ms >= p->m->sync_ms))
		return;
	p->synced_ms = p->now_ms;
	p->left += p->written;
	p->written = 0;
	p->round++;
	if (p->throttled && p->round % 2 == 0)
		p->slowed = fmin(p->slowed + fmin(0.5, (1 - p->slowed) * 0.67), 0.99);
	if (p->left > threshold) {
		poll_convergence(p);
		return;
	}
	p->end = p->a.action == CONVERGENCE_PAUSE ? BY_PAUSE : BY_PRE_COPY;
	p->downtime_ms = p->left / link_rate(p) * 1000 + FIXED_MS;
	p->total_ms = p->now_ms + p->downtime_ms;
}

static void play(struct play *p, const struct migration *m)
{
	*p = (struct play){.m = m, .left = m->ram_mib, .round = 1, .end = NEVER};
	convergence_init(&p->c, &m->limits);
	poll_convergence(p);
	while (p->end == NEVER && p->now_ms < fmax(200000, (double)m->total_ms)) {
		double seconds = TICK_MS / 1000.0;

		p->now_ms += TICK_MS;
		p->copied += fmin(p->left, link_rate(p) * seconds);
		p->left = fmax(p->left - link_rate(p) * seconds, 0);
		p->written += m->writes_mib_s * (1 - p->slowed) * (1 - p->written / m->set_mib) * seconds;
		p->written = fmin(p->written, m->set_mib);
		end_round(p);
		if (p->end == NEVER && p->now_ms - p->polled_ms >= POLL_MS)
			poll_convergence(p);
	}
}

static void test_migration_converges_as_expected_for_dirty_rate_and_link(void **state)
{
	int wrong = 0;

	for (size_t i = 0; i < sizeof(migrations) / sizeof(migrations[0]); i++) {
		const struct migration *m = &migrations[i];
		struct play p;

		play(&p, m);
		if (p.end == m->end && p.total_ms <= (double)m->total_ms && p.downtime_ms <= (double)m->downtime_ms &&
		    p.throttled == m->throttled)
			continue;
		wrong++;
		print_error("%s: end %d, %u rounds, %.0f ms, down for %.0f ms, %s (%s)\n", m->name, p.end, p.round,
			    p.total_ms, p.downtime_ms, p.throttled ? "throttled" : "not throttled", p.a.text);
	}
	assert_int_equal(wrong, 0);
}

/* What QEMU 7.2 and the data channels said, look by look, of a guest with nothing to do: 600 MiB and a balloon up to
 * 2048, freshly booted, 16 MiB ever written to. Its memory is through in half a second. Then the other host's QEMU is
 * still busy with the zeros that stand in the buffers, for seconds on this slow machine, and hardly a byte moves. Such
 * a guest went over to post-copy, or was slowed down. */
struct sample {
	uint64_t elapsed_ms, round, remaining, data, zeros, written, sent, busy_ns, dirty_rate, qemu_rate, buffered;
};

static const struct sample nearly_empty[][10] = {
	{
		{1701, 1, 2146963456, 126976, 913408, 129246, 1295529, 426948, 0, 0, 1050624},
		{1715, 1, 2136481792, 9826304, 1695744, 9849237, 8570665, 10169861, 0, 0, 1720419},
		{2195, 2, 1761280, 17797120, 2130468864, 22513257, 21319057, 27369336, 0, 11085705, 2069478},
		{2723, 2, 1761280, 17797120, 2130468864, 22513257, 21319057, 27369336, 0, 11085705, 2069478},
		{3170, 3, 3559424, 20082688, 2130468864, 24803313, 23419377, 1095102257, 4149248, 9502216, 2092708},
		{3737, 3, 3559424, 20082688, 2130468864, 24803313, 23419377, 1095102257, 4149248, 9502216, 1750692},
		{4245, 3, 3559424, 20082688, 2130468864, 24803313, 23419377, 1095102257, 4149248, 9502216, 1750692},
		{4745, 3, 3559424, 20082688, 2130468864, 24803313, 23943665, 2665728649, 4149248, 9502216, 1530484},
		{5248, 3, 2637824, 21004288, 2130468864, 25726721, 24676413, 2739232683, 4149248, 749144, 1845154},
		{5773, 3, 2637824, 21004288, 2130468864, 25726721, 24676413, 2739232683, 4149248, 749144, 1845154},
	},
	{
		{2120, 1, 2144100352, 2224128, 1679360, 2232177, 1185882, 477159, 0, 0, 1028928},
		{2695, 1, 2400256, 17334272, 2128269312, 22044548, 21497836, 342614530, 0, 14655905, 1331092},
		{3217, 2, 4558848, 17555456, 2130452480, 22271054, 22271347, 850751542, 0, 885757, 1457308},
		{3233, 2, 3510272, 18599936, 2130452480, 23317589, 22271347, 850751542, 4124672, 885757, 1847817},
		{3818, 2, 1404928, 20705280, 2130452480, 25427061, 24108420, 1040890523, 4124672, 10045200, 2143394},
		{4318, 2, 1404928, 20705280, 2130452480, 25427061, 24108420, 1040890523, 4124672, 10045200, 2143394},
		{4826, 2, 1404928, 20705280, 2130452480, 25427061, 24108420, 1040890523, 4124672, 10045200, 2143394},
		{5338, 2, 1404928, 20705280, 2130452480, 25427061, 24108420, 1040890523, 4124672, 10045200, 2143394},
		{5838, 2, 1404928, 20705280, 2130452480, 25427061, 24617182, 3247297409, 4124672, 10045200, 1594042},
		{6063, 3, 8318976, 25550848, 2130452480, 30257477, 30647700, 3622360206, 4153344, 410247, 452298},
	},
};

static void test_migration_of_nearly_empty_guest_needs_no_throttling_or_post_copy(void **state)
{
	for (size_t i = 0; i < sizeof(nearly_empty) / sizeof(*nearly_empty); i++) {
		const struct convergence_limits limits = {.post_copy = true};
		struct convergence_decision a;
		struct convergence c;
		struct pace pace = {0};

		convergence_init(&c, &limits);
		for (const struct sample *l = nearly_empty[i]; l < nearly_empty[i] + 10; l++) {
			pace_update_migration_rates(&pace, &(struct pace_sample){.elapsed_ms = l->elapsed_ms,
										 .round = (uint32_t)l->round,
										 .data_bytes = l->data,
										 .zero_bytes = l->zeros,
										 .written_bytes = l->written,
										 .sent_bytes = l->sent,
										 .busy_ns = l->busy_ns,
										 .qemu_rate = l->qemu_rate});
			convergence_decide_next_action(&c,
						       &(struct convergence_sample){.elapsed_ms = l->elapsed_ms,
										    .round = (uint32_t)l->round,
										    .remaining_bytes = l->remaining,
										    .dirty_rate = l->dirty_rate,
										    .true_rate = pace.data_rate,
										    .memory_rate = pace.memory_rate,
										    .qemu_rate = l->qemu_rate,
										    .buffered_bytes = l->buffered},
						       &a);
			if (a.action != CONVERGENCE_CONTINUE)
				fail_msg("move %zu, after %lu ms: action %d: %s", i, (unsigned long)l->elapsed_ms,
					 a.action, a.text);
		}
	}
}

/* An idle guest has its busy moments: the next round is over before any remedy would be. */
static void test_small_dirty_remainder_gets_another_pre_copy_round(void **state)
{
	struct convergence_limits limits = {.post_copy = true};
	struct convergence_sample s = {.elapsed_ms = 500,
				       .round = 1,
				       .remaining_bytes = 640 << 20,
				       .true_rate = 42 << 20,
				       .memory_rate = 1 << 30};
	struct convergence c;
	struct convergence_decision a;

	convergence_init(&c, &limits);
	convergence_decide_next_action(&c, &s, &a);
	s.elapsed_ms = 2700;
	s.round = 2;
	s.remaining_bytes = 600 << 10;
	convergence_decide_next_action(&c, &s, &a);
	s.remaining_bytes = 5 << 20; /* 120 ms, of which 60 are allowed */
	for (s.elapsed_ms = 2740; s.elapsed_ms < 3700; s.elapsed_ms += 120) {
		s.round++;
		convergence_decide_next_action(&c, &s, &a);
		assert_int_equal(a.action, CONVERGENCE_CONTINUE);
	}
	s.elapsed_ms += 120;
	s.round++;
	convergence_decide_next_action(&c, &s, &a);
	assert_int_equal(a.action, CONVERGENCE_POST_COPY);
}

static void test_whole_downtime_is_used_before_the_deadline_is_missed(void **state)
{
	const struct convergence_limits limits = {.max_downtime_ms = 100, .deadline_ms = 6000};
	struct convergence_sample s = {
		.elapsed_ms = 500, .round = 1, .remaining_bytes = 500 << 20, .true_rate = 1000 << 20};
	struct convergence_decision a;
	struct convergence c;

	convergence_init(&c, &limits);
	convergence_decide_next_action(&c, &s, &a);
	assert_in_range(a.limit_ms, 1, 49);
	s.elapsed_ms = 5500;
	s.remaining_bytes = 50 << 20; /* 50 ms */
	convergence_decide_next_action(&c, &s, &a);
	assert_int_equal(a.action, CONVERGENCE_CONTINUE);
	assert_in_range(a.limit_ms, 50, 100);
}

/* Buffers took the first bytes at once, so that the way seemed to be a hundred times as fast as it is. */
static void test_migration_without_deadline_never_times_out(void **state)
{
	const struct convergence_limits limits = {.post_copy = true};
	struct convergence_decision a;
	struct convergence c;

	convergence_init(&c, &limits);
	for (double s = 0.5; s < 600; s += 0.5) {
		convergence_decide_next_action(
			&c,
			&(struct convergence_sample){.elapsed_ms = (uint64_t)(s * 1000),
						     .round = 1,
						     .remaining_bytes = (uint64_t)((16384 - 25 * s) * MIB),
						     .true_rate = (uint64_t)((s < 1 ? 2500 : 25) * MIB)},
			&a);
		if (a.action != CONVERGENCE_CONTINUE)
			fail_msg("after %.1f s: action %d: %s", s, a.action, a.text);
	}
}

static void test_dirty_rate_curve_is_fitted_to_samples(void **state)
{
	static const struct {
		struct dirty_point a, b;
		double rate, at_10_s; /* MiB */
	} cases[] = {
		{{1, 100}, {2, 200}, 100, 1000},  /* a line */
		{{2, 200}, {1, 100}, 100, 1000},  /* in the other order */
		{{1, 100}, {2, 150}, 138.6, 200}, /* half as much again in the second second: 200 in all */
		{{1, 100}, {3, 175}, 138.6, 200}, /* the same guest, asked at other times */
		{{1, 100}, {2, 100}, 300, 100},	  /* all of it within the first second */
		{{1, 100}, {2, 90}, 300, 100},	  /* as measurements are */
		{{1, 0}, {2, 0}, 0, 0},		  {{1, 3000}, {2, 6000}, 3000, 3948}, /* not more than there is */
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct dirty_point a = {cases[i].a.seconds, cases[i].a.bytes * MIB},
				   b = {cases[i].b.seconds, cases[i].b.bytes * MIB};
		struct dirty_curve c = dirty_curve_fit(a, b, (uint64_t)(4096 * MIB));

		if (fabs(dirty_curve_initial_rate(&c) / MIB - cases[i].rate) > 1 ||
		    fabs(dirty_curve_bytes_dirtied_after(&c, 10) / MIB - cases[i].at_10_s) > cases[i].at_10_s * 0.15)
			fail_msg("curve %zu: %.1f MiB/s, %.1f MiB in 10 s", i, dirty_curve_initial_rate(&c) / MIB,
				 dirty_curve_bytes_dirtied_after(&c, 10) / MIB);
	}
}

static void test_late_first_sample_is_not_taken_for_a_dead_network(void **state)
{
	struct convergence_sample s = {.elapsed_ms = 45000, .round = 1, .remaining_bytes = 64 << 20};
	struct convergence_decision decision;
	struct convergence working, dead;

	convergence_init(&working, &(struct convergence_limits){.deadline_ms = 5000, .post_copy = true});
	convergence_decide_next_action(&working, &s, &decision);
	assert_int_equal(decision.action, CONVERGENCE_CONTINUE);
	dead = working;
	s.elapsed_ms += 2000;
	convergence_decide_next_action(&dead, &s, &decision);
	assert_int_equal(decision.action, CONVERGENCE_GIVE_UP);
	assert_non_null(strstr(decision.text, "for 2 s nothing"));
	s.true_rate = 1 << 20;
	s.remaining_bytes -= 2 << 20;
	convergence_decide_next_action(&working, &s, &decision);
	assert_int_equal(decision.action, CONVERGENCE_POST_COPY);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_dirty_rate_curve_is_fitted_to_samples),
		cmocka_unit_test(test_migration_converges_as_expected_for_dirty_rate_and_link),
		cmocka_unit_test(test_whole_downtime_is_used_before_the_deadline_is_missed),
		cmocka_unit_test(test_migration_without_deadline_never_times_out),
		cmocka_unit_test(test_late_first_sample_is_not_taken_for_a_dead_network),
		cmocka_unit_test(test_small_dirty_remainder_gets_another_pre_copy_round),
		cmocka_unit_test(test_migration_of_nearly_empty_guest_needs_no_throttling_or_post_copy),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
