#include "agent/core/guest_clock.h"

void guest_clock_on_standstill(struct guest_clock *c)
{
	*c = (struct guest_clock){.next = GUEST_CLOCK_READ};
}

void guest_clock_on_sent(struct guest_clock *c, uint64_t now_ms)
{
	c->sent = true;
	c->sent_ms = now_ms;
}

/* The guest has read its clock at some moment between the question and the answer. */
static bool is_guest_time_behind(const struct guest_clock *c, int64_t guest_ms)
{
	return guest_ms < (int64_t)c->sent_ms - GUEST_CLOCK_TOLERANCE_MS;
}

static bool may_guest_time_be_right(const struct guest_clock *c, uint64_t now_ms, int64_t guest_ms)
{
	return !is_guest_time_behind(c, guest_ms) && guest_ms <= (int64_t)now_ms + GUEST_CLOCK_TOLERANCE_MS;
}

static enum guest_clock_step step_after_guest_time(const struct guest_clock *c, uint64_t now_ms, int64_t guest_ms,
						   int32_t rtc_offset_s)
{
	if (rtc_offset_s == 0 && is_guest_time_behind(c, guest_ms))
		return GUEST_CLOCK_SET;
	if (rtc_offset_s != 0 && !may_guest_time_be_right(c, now_ms, guest_ms) &&
	    !may_guest_time_be_right(c, now_ms, guest_ms - rtc_offset_s * INT64_C(1000)))
		return GUEST_CLOCK_SET_FROM_RTC;
	/* A late answer hides a clock that is behind by less than the delay. */
	return now_ms > c->sent_ms + GUEST_CLOCK_TOLERANCE_MS ? GUEST_CLOCK_READ : GUEST_CLOCK_IDLE;
}

bool guest_clock_on_reply(struct guest_clock *c, uint64_t now_ms, int64_t guest_ms, int32_t rtc_offset_s)
{
	if (!c->sent)
		return true;
	c->sent = false;
	if (c->next != GUEST_CLOCK_READ) {
		c->next = c->next == GUEST_CLOCK_SET ? GUEST_CLOCK_READ : GUEST_CLOCK_IDLE;
		return true;
	}
	c->next = step_after_guest_time(c, now_ms, guest_ms, rtc_offset_s);
	if (guest_ms != 0 && (c->next == GUEST_CLOCK_IDLE || ++c->reads < GUEST_CLOCK_READS))
		return true;
	c->next = GUEST_CLOCK_IDLE;
	return false;
}
