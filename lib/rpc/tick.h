/* Keeps periodic work from starving the connections of its loop. */
#pragma once

#include <uv.h>

/* Call this last in the callback of a repeating timer that may take longer than its period, and that does not restart
 * it. Before 1.45, libuv polls only when no timer is due. If the callback advances the loop's time, as each new
 * connection or process does, it would be called again and again, and no heartbeat would be read. */
static inline void tick_yield_if_overdue(uv_timer_t *timer)
{
	uv_update_time(timer->loop);
	if (uv_is_active((uv_handle_t *)timer) && uv_timer_get_due_in(timer) == 0)
		uv_timer_again(timer);
}
