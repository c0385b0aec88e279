#include "agent/core/guest_watch.h"

void guest_watch_reset_liveness(struct guest_watch *w)
{
	w->heard = false;
	w->pending = 0;
}

void guest_watch_on_ping_sent(struct guest_watch *w)
{
	w->pending++;
}

void guest_watch_on_ping_reply(struct guest_watch *w, uint64_t now_ms)
{
	w->heard = true;
	w->heard_at_ms = now_ms;
	w->pending = 0;
}

uint32_t guest_watch_ping_interval_ms(uint32_t hung_s)
{
	uint64_t third = (uint64_t)hung_s * 1000 / (GUEST_WATCH_QUERIES + 1);

	if (hung_s == 0 || third >= GUEST_WATCH_QUERY_MS)
		return GUEST_WATCH_QUERY_MS;
	return third > GUEST_WATCH_QUERY_LEAST_MS ? (uint32_t)third : GUEST_WATCH_QUERY_LEAST_MS;
}

bool guest_watch_check_hung(struct guest_watch *w, uint64_t now_ms, bool running, uint32_t hung_s)
{
	uint64_t gap = now_ms - w->seen_at_ms;

	w->seen_at_ms = now_ms;
	if (!running) {
		w->heard_at_ms = now_ms;
		w->pending = 0;
		return false;
	}
	if (gap > GUEST_WATCH_GAP_MS)
		w->heard_at_ms = w->heard_at_ms + gap < now_ms ? w->heard_at_ms + gap : now_ms;
	return hung_s != 0 && w->heard && w->pending >= GUEST_WATCH_QUERIES &&
	       now_ms - w->heard_at_ms >= (uint64_t)hung_s * 1000;
}
