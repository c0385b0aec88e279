/* How a guest's clock is set after the guest has stood still: pure. Nobody has to know why it stood still, or for how
 * long, or on which host: its guest agent is asked for the time. A clock that is behind is set and read again, because
 * the agent may have got the new time late. A clock that is ahead has not stood still, and is never set back. */
#pragma once

#include <stdint.h>

#define GUEST_CLOCK_TOLERANCE_MS 1000 /* smaller errors are left to the guest's NTP */
#define GUEST_CLOCK_READS 5	      /* after one stand-still */

enum guest_clock_step {
	GUEST_CLOCK_IDLE,
	GUEST_CLOCK_READ,
	GUEST_CLOCK_SET,	  /* to the host's time */
	GUEST_CLOCK_SET_FROM_RTC, /* only the guest knows whether its RTC's offset is a time zone or another time */
};

struct guest_clock {
	enum guest_clock_step next;
	bool sent;	  /* the answer to `next` is awaited */
	uint64_t sent_ms; /* wall clock */
	unsigned reads;
};

/* Starts over. An answer that is still on its way does not count. */
void guest_clock_on_standstill(struct guest_clock *c);
/* `next` was sent at now_ms (wall clock). */
void guest_clock_on_sent(struct guest_clock *c, uint64_t now_ms);
/* The agent has answered at now_ms (wall clock). guest_ms: its time; 0: it has not told it. Returns false if that ends
 * the attempts although the clock is not known to be right. */
bool guest_clock_on_reply(struct guest_clock *c, uint64_t now_ms, int64_t guest_ms, int32_t rtc_offset_s);
