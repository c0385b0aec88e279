/* A repeating timer whose callback takes longer than its period. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "lib/rpc/tick.h"

static unsigned ticks, polls;

static void count_poll(uv_check_t *check)
{
	polls++;
}

static void on_slow_tick(uv_timer_t *timer)
{
	uv_sleep(3);
	uv_update_time(timer->loop);
	if (++ticks == 20)
		uv_timer_stop(timer);
	tick_yield_if_overdue(timer);
}

static void test_loop_polls_between_slow_ticks(void **state)
{
	uv_loop_t loop;
	uv_timer_t timer;
	uv_check_t check;

	uv_loop_init(&loop);
	uv_check_init(&loop, &check);
	uv_check_start(&check, count_poll);
	uv_unref((uv_handle_t *)&check);
	uv_timer_init(&loop, &timer);
	uv_timer_start(&timer, on_slow_tick, 0, 1);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(ticks, 20);
	assert_true(polls >= ticks - 1);
	uv_close((uv_handle_t *)&timer, NULL);
	uv_close((uv_handle_t *)&check, NULL);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(test_loop_polls_between_slow_ticks)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
