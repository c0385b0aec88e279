/* The two steps of fencing one host, for the leader and for the tie-break. Pure.
 *
 *   query --it is off--> confirmed <--succeeds-- off
 *    |  ^                                        ^ |
 *    |  +------------------fails-----------------|-+
 *    +--it is on--> the grace time, with queries-+
 *
 * The grace time counts from the device's first answer, and begins anew when the device was silent. A network that
 * separates the hosts often hides their devices as well, and when it returns they answer before the ring has merged.
 * One quick failure is no silence: a busy BMC refuses a session now and then.
 * A zeroed struct is a new sequence. */
#pragma once

#include <stdint.h>

#define FENCE_POLL_MS 2000 /* between two queries */

enum fence_step { FENCE_STEP_NONE, FENCE_STEP_QUERY, FENCE_STEP_OFF, FENCE_STEP_ON };

struct fence_sequence {
	enum fence_step running;
	bool replied;	      /* a device has answered the running query */
	bool missed;	      /* the last query has failed, and is repeated before that counts */
	uint64_t began_ms;    /* of the running step */
	uint64_t on_since_ms; /* devices have reported the host as on since then; 0: they do not */
	uint32_t level;	      /* the first level that has done so, counted from 1; 0: none */
	uint64_t reply_ms;    /* how long the slowest of these answers took */
	uint64_t silence_ms;  /* how long the last query without an answer took */
	unsigned failures;
	uint64_t query_ms; /* no query before then */
	uint64_t again_ms; /* no step before then */
};

/* Returns when the grace time ends, or UINT64_MAX if it does not run. */
uint64_t fence_sequence_grace_end_ms(const struct fence_sequence *s, uint64_t grace_ms, uint64_t now_ms);
/* Returns the step that is due, if any. FENCE_STEP_OFF replaces a running query. off_ms: from when on the host may be
 * switched off; UINT64_MAX: not known yet. */
enum fence_step fence_sequence_next_step(const struct fence_sequence *s, uint64_t off_ms, uint64_t now_ms);
void fence_sequence_begin_step(struct fence_sequence *s, enum fence_step step, uint64_t now_ms);
/* Takes a result of the running step; rc and level as in MANAGER_EVENT_FENCED. Returns whether the step has failed. */
bool fence_sequence_on_result(struct fence_sequence *s, int rc, uint32_t level, uint64_t now_ms);
/* Counts a failure, and postpones the next step by a time that doubles. */
void fence_sequence_back_off(struct fence_sequence *s, uint64_t now_ms);
