/* The steps by which a guest's clock is set, against a guest agent that is prompt, late or unwilling. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <string.h>

#include "agent/core/guest_clock.h"
#include "lib/base/cleanup.h"

#define HOUR_MS INT64_C(3600000)

struct guest {
	const char *name;
	int64_t error_ms;     /* of its clock */
	uint64_t delay_ms[4]; /* until its agent carries out the first commands */
	int32_t rtc_offset_s;
	bool no_get, no_set;
	const char *steps; /* r: read, s: set, c: set from the RTC, !: given up */
	int64_t final_error_ms;
};

static void run_guest_clock_steps(struct guest g)
{
	uint64_t now = 1800000000000;
	struct guest_clock c;
	char steps[32] = "";

	guest_clock_on_standstill(&c);
	for (size_t i = 0; c.next != GUEST_CLOCK_IDLE && i < sizeof(steps) - 2; i++) {
		uint64_t delay = i < ARRAY_SIZE(g.delay_ms) ? g.delay_ms[i] : 0;
		bool reports = c.next == GUEST_CLOCK_READ && !g.no_get;

		steps[i] = " rsc"[c.next];
		guest_clock_on_sent(&c, now);
		now += delay;
		if (c.next == GUEST_CLOCK_SET && !g.no_set)
			g.error_ms = -(int64_t)delay;
		if (c.next == GUEST_CLOCK_SET_FROM_RTC)
			g.error_ms = g.rtc_offset_s * INT64_C(1000);
		if (!guest_clock_on_reply(&c, now, reports ? (int64_t)now + g.error_ms : 0, g.rtc_offset_s))
			steps[i + 1] = '!';
	}
	if (strcmp(steps, g.steps) != 0 || g.error_ms != g.final_error_ms)
		fail_msg("%s: steps %s, error %lld ms", g.name, steps, (long long)g.error_ms);
}

static void test_clock_is_set_only_if_it_is_behind(void **state)
{
	static const struct guest guests[] = {
		{"a short pause", -900, .steps = "r", .final_error_ms = -900},
		{"a long pause", -70000, .steps = "rsr"},
		{"ahead", HOUR_MS, .steps = "r", .final_error_ms = HOUR_MS},
		{"gets the time late", -70000, {0, 8000}, .steps = "rsrsr"},
		{"reads its clock late", -5000, {8000}, .steps = "rrsr"},
		{"does not tell the time", -70000, .no_get = true, .steps = "r!", .final_error_ms = -70000},
		{"does not set it", -70000, .no_set = true, .steps = "rsrsrsrsr!", .final_error_ms = -70000},
		{"another time", HOUR_MS, .rtc_offset_s = 3600, .steps = "r", .final_error_ms = HOUR_MS},
		{"a time zone", 0, .rtc_offset_s = 3600, .steps = "r"},
		{"another time, paused", HOUR_MS - 70000, .rtc_offset_s = 3600, .steps = "rc",
		 .final_error_ms = HOUR_MS},
		{"an earlier time, paused", -HOUR_MS - 70000, .rtc_offset_s = -3600, .steps = "rc",
		 .final_error_ms = -HOUR_MS},
	};

	for (size_t i = 0; i < ARRAY_SIZE(guests); i++)
		run_guest_clock_steps(guests[i]);
}

static void test_reply_from_before_another_pause_does_not_count(void **state)
{
	struct guest_clock c;

	guest_clock_on_standstill(&c);
	guest_clock_on_sent(&c, 1800000000000);
	guest_clock_on_standstill(&c);
	assert_true(guest_clock_on_reply(&c, 1800000000010, 1800000000005, 0));
	assert_int_equal(c.next, GUEST_CLOCK_READ);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_clock_is_set_only_if_it_is_behind),
		cmocka_unit_test(test_reply_from_before_another_pause_does_not_count),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
