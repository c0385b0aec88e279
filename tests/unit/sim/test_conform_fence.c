/* One suite for a leader's fence runs, over the real ones and the simulator's (conform_fence.h): what is a confirmation
 * and what is not. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

#include "tests/unit/conform_fence.h"

#define AFTERWARDS_MS 800 /* what is wrong would have come within that */

struct bench {
	const struct fence_side *side;
	void *device;
	bool passing;
	int replies, rc;
	bool power_at_reply;
	char text[300], target[32];
};

static void on_reply(void *data, const char *target, int rc, const char *text)
{
	struct bench *b = data;

	/* Never from within start() or cancel(). */
	assert_true(b->passing);
	assert_non_null(text);
	assert_true(text[0] != '\0');
	assert_true(rc <= 0);
	b->replies++;
	b->rc = rc;
	b->power_at_reply = b->side->has_power(b->device);
	snprintf(b->text, sizeof(b->text), "%s", text);
	snprintf(b->target, sizeof(b->target), "%s", target);
}

static void bench_start(struct bench *b, void **state)
{
	*b = (struct bench){.side = *state};
	b->device = b->side->make(on_reply, b);
	assert_true(b->side->has_power(b->device));
}

static void pass(struct bench *b, unsigned ms)
{
	b->passing = true;
	b->side->pass(b->device, ms);
	b->passing = false;
}

static void fence(struct bench *b, enum fence_side_mood mood)
{
	b->replies = 0;
	b->side->set_mood(b->device, mood);
	b->side->start(b->device, CONFORM_TARGET, false);
	pass(b, mood == DEVICE_SLOW ? b->side->patience_ms : b->side->quick_ms);
	assert_int_equal(b->replies, 1);
	assert_string_equal(b->target, CONFORM_TARGET);
}

/* Each run is answered once. */
static void bench_end(struct bench *b)
{
	int replies = b->replies;

	pass(b, AFTERWARDS_MS);
	assert_int_equal(b->replies, replies);
	b->side->free(b->device);
}

static void test_host_is_off_before_fencing_is_confirmed(void **state)
{
	struct bench b;

	bench_start(&b, state);
	fence(&b, DEVICE_WORKS);
	assert_int_equal(b.rc, 0);
	assert_false(b.power_at_reply);
	bench_end(&b);
}

static void test_already_off_host_confirms_fencing(void **state)
{
	struct bench b;

	bench_start(&b, state);
	b.side->set_power(b.device, false);
	fence(&b, DEVICE_WORKS);
	assert_int_equal(b.rc, 0);
	bench_end(&b);
}

static void test_fence_device_failure_does_not_confirm_fencing(void **state)
{
	struct bench b;

	bench_start(&b, state);
	fence(&b, DEVICE_FAILS);
	assert_true(b.rc < 0);
	assert_true(b.power_at_reply);
	/* Nor if the host is off: nobody has said so. */
	b.side->set_power(b.device, false);
	fence(&b, DEVICE_FAILS);
	assert_true(b.rc < 0);
	/* And one that was mended confirms again. */
	b.side->set_power(b.device, true);
	fence(&b, DEVICE_WORKS);
	assert_int_equal(b.rc, 0);
	assert_false(b.power_at_reply);
	bench_end(&b);
}

static void test_slow_fence_device_still_completes(void **state)
{
	struct bench b;

	bench_start(&b, state);
	fence(&b, DEVICE_SLOW);
	assert_int_equal(b.rc, 0);
	assert_false(b.power_at_reply);
	bench_end(&b);
}

static void test_fence_status_query_leaves_power_unchanged(void **state)
{
	struct bench b;

	bench_start(&b, state);
	for (unsigned on = 2; on--;) {
		b.replies = 0;
		b.side->set_power(b.device, on);
		b.side->start(b.device, CONFORM_TARGET, true);
		pass(&b, b.side->quick_ms);
		assert_int_equal(b.replies, 1);
		assert_int_equal(b.rc, on ? -EBUSY : 0);
		assert_int_equal(b.side->has_power(b.device), on);
	}
	bench_end(&b);
}

/* What no agent can see: the assumption that docs/internals/simulation.md names. */
static void test_false_success_of_fence_device_is_trusted(void **state)
{
	struct bench b;

	bench_start(&b, state);
	fence(&b, DEVICE_LIES);
	assert_int_equal(b.rc, 0);
	assert_true(b.power_at_reply);
	bench_end(&b);
}

static void test_cancelled_fencing_reports_no_result(void **state)
{
	static const enum fence_side_mood moods[] = {DEVICE_WORKS, DEVICE_SLOW, DEVICE_FAILS, DEVICE_LIES};
	struct bench b;

	for (size_t i = 0; i < sizeof(moods) / sizeof(moods[0]); i++) {
		/* At once, and on its way. */
		for (unsigned ms = 0; ms <= 10; ms += 10) {
			bench_start(&b, state);
			b.side->set_mood(b.device, moods[i]);
			b.side->start(b.device, CONFORM_TARGET, false);
			if (ms)
				pass(&b, 1);
			b.side->cancel(b.device);
			b.side->cancel(b.device);
			bench_end(&b);
		}
	}
}

static void test_fencing_restarted_after_cancel_reports_once(void **state)
{
	struct bench b;

	bench_start(&b, state);
	b.side->set_mood(b.device, DEVICE_SLOW);
	b.side->start(b.device, CONFORM_TARGET, false);
	pass(&b, 1);
	b.side->cancel(b.device);
	fence(&b, DEVICE_WORKS);
	assert_int_equal(b.rc, 0);
	assert_false(b.power_at_reply);
	pass(&b, b.side->patience_ms / 10);
	assert_int_equal(b.replies, 1);
	bench_end(&b);
}

static void test_one_fence_operation_per_host_at_a_time(void **state)
{
	struct bench b;

	bench_start(&b, state);
	b.side->start(b.device, CONFORM_TARGET, false);
	b.side->start(b.device, CONFORM_TARGET, false);
	fence(&b, DEVICE_WORKS);
	assert_int_equal(b.rc, 0);
	bench_end(&b);
}

static void test_fencing_without_device_fails_asynchronously(void **state)
{
	struct bench b;

	bench_start(&b, state);
	b.side->start(b.device, CONFORM_NOBODY, false);
	pass(&b, b.side->quick_ms);
	assert_int_equal(b.replies, 1);
	assert_true(b.rc < 0);
	assert_string_equal(b.target, CONFORM_NOBODY);
	bench_end(&b);
}

#define CASES(side)                                                                                                    \
	T(test_host_is_off_before_fencing_is_confirmed, side), T(test_already_off_host_confirms_fencing, side),        \
		T(test_fence_device_failure_does_not_confirm_fencing, side),                                           \
		T(test_slow_fence_device_still_completes, side),                                                       \
		T(test_fence_status_query_leaves_power_unchanged, side),                                               \
		T(test_false_success_of_fence_device_is_trusted, side),                                                \
		T(test_cancelled_fencing_reports_no_result, side),                                                     \
		T(test_fencing_restarted_after_cancel_reports_once, side),                                             \
		T(test_one_fence_operation_per_host_at_a_time, side),                                                  \
		T(test_fencing_without_device_fails_asynchronously, side)
#define T(f, side)                                                                                                     \
	{                                                                                                              \
#f " (" #side ")", f, NULL, NULL, (void *)&side                                                        \
	}

int main(void)
{
	const struct CMUnitTest tests[] = {CASES(fence_side_real), CASES(fence_side_sim)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
