#include "agent/core/guest_restarts.h"

void guest_restarts_publish_count(struct guest_restarts *r, uint64_t now_ms, uint64_t wall_ms)
{
	if (r->reported ? now_ms - r->reported_ms < r->stands_ms : !r->unreported)
		return;
	r->stands_ms = r->reported ? r->stands_ms * 2 : GUEST_RESTARTS_REPORT_MS;
	if (r->stands_ms > GUEST_RESTARTS_REPORT_MOST_MS)
		r->stands_ms = GUEST_RESTARTS_REPORT_MOST_MS;
	r->reported = r->unreported;
	r->unreported = 0;
	r->reported_ms = now_ms;
	r->reported_wall = r->reported ? wall_ms : 0;
}

void guest_restarts_count_reset(struct guest_restarts *r, bool by_guest, uint64_t now_ms, uint64_t wall_ms)
{
	if (r->reset_ms && now_ms - r->reset_ms < GUEST_RESTARTS_APART_MS)
		return;
	r->reset_ms = now_ms;
	r->unreported += by_guest;
	guest_restarts_publish_count(r, now_ms, wall_ms);
}
