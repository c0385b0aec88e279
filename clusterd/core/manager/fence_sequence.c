#include "clusterd/core/manager/fence_sequence.h"

#include <errno.h>

#include "lib/base/mutant.h"

#define RETRY_MS 5000 /* doubled after each failure */
#define RETRY_MAX_MS 60000
#define LATE_MS 5000 /* a device is silent if it needs this much more than twice its usual time */

/* An agent may wait for minutes before it reports that a device is silent. */
static bool is_device_silent(const struct fence_sequence *s, uint64_t now_ms)
{
	return s->running == FENCE_STEP_QUERY && !s->replied && now_ms - s->began_ms > 2 * s->reply_ms + LATE_MS;
}

uint64_t fence_sequence_grace_end_ms(const struct fence_sequence *s, uint64_t grace_ms, uint64_t now_ms)
{
	if (MUTANT(fence_without_grace))
		return now_ms;
	return s->on_since_ms && !s->missed && !is_device_silent(s, now_ms) ? s->on_since_ms + grace_ms : UINT64_MAX;
}

enum fence_step fence_sequence_next_step(const struct fence_sequence *s, uint64_t off_ms, uint64_t now_ms)
{
	if (now_ms < s->again_ms || (s->running && s->running != FENCE_STEP_QUERY))
		return FENCE_STEP_NONE;
	if (now_ms >= off_ms)
		return FENCE_STEP_OFF;
	/* A query that `off` would interrupt could leave one of the device's few sessions open. */
	return s->running || now_ms < s->query_ms || now_ms + s->reply_ms >= off_ms ? FENCE_STEP_NONE
										    : FENCE_STEP_QUERY;
}

void fence_sequence_begin_step(struct fence_sequence *s, enum fence_step step, uint64_t now_ms)
{
	s->running = step;
	s->replied = false;
	s->began_ms = now_ms;
}

static void record_host_is_on(struct fence_sequence *s, uint32_t level, uint64_t now_ms)
{
	if (!s->on_since_ms || is_device_silent(s, now_ms)) {
		s->on_since_ms = now_ms;
		s->level = 0;
	}
	if (!s->replied && now_ms - s->began_ms > s->reply_ms)
		s->reply_ms = now_ms - s->began_ms;
	if (!s->level || level < s->level)
		s->level = level;
	s->replied = true;
	s->missed = false;
}

bool fence_sequence_on_result(struct fence_sequence *s, int rc, uint32_t level, uint64_t now_ms)
{
	bool query = s->running == FENCE_STEP_QUERY, on = query && (rc == -EBUSY || rc == -EINPROGRESS);
	bool failed = rc < 0 && !on;

	if (on)
		record_host_is_on(s, level, now_ms);
	if (on && rc == -EINPROGRESS)
		return false;
	s->missed = failed && query && s->on_since_ms && !s->missed && !is_device_silent(s, now_ms);
	if (failed && !s->missed) {
		s->silence_ms = query ? now_ms - s->began_ms + FENCE_POLL_MS : 0;
		s->on_since_ms = 0;
		s->level = 0;
	}
	s->running = FENCE_STEP_NONE;
	s->query_ms = now_ms + FENCE_POLL_MS;
	return failed && !s->missed;
}

void fence_sequence_back_off(struct fence_sequence *s, uint64_t now_ms)
{
	uint64_t wait_ms = (uint64_t)RETRY_MS << (s->failures < 4 ? s->failures : 4);

	s->failures++;
	s->again_ms = now_ms + (wait_ms < RETRY_MAX_MS ? wait_ms : RETRY_MAX_MS);
}
