/* Decides whether a migration can complete within the limits that its user allows, and what to do if not: pure. The
 * engine calls convergence_decide_next_action() at each MIGRATION_PASS (after query-migrate) and at least every 500 ms
 * in between, because a deadline may end within a round; it carries out the result. The same code runs beforehand with
 * a simulated guest (prediction.h), so that the prediction matches the real migration.
 *
 * QEMU pauses the guest when sending the rest would take no longer than `downtime-limit` at the rate at which its
 * channel accepted bytes. That rate is too high wherever buffers accept them first. limit_ms is therefore not the
 * downtime that the user allows, but the limit at which QEMU's own calculation results in it. It starts low: for a
 * guest that dirties little, another short round pays.
 *
 * If rounds do not get shorter, or the user's deadline leaves no more time than the rest takes, the remedies are, in
 * this order: post-copy if it was requested, otherwise throttled vCPUs; a longer pause, if it was allowed; and
 * finally the migration is given up, and the guest stays where it is. Without a deadline a migration does not last for
 * ever either: it is given up if rounds bring no progress, and if no memory arrives for a minute. */
#pragma once

#include <stdint.h>

#include "migrate/dirty_curve.h"

#define CONVERGENCE_DOWNTIME_MS 100 /* the default of max_downtime_ms */
#define CONVERGENCE_FIXED_MS 40	    /* the default of fixed_ms */
#define CONVERGENCE_FIRST_PART 100  /* the last copy aims at this part of the allowed downtime, while rounds shrink */
#define CONVERGENCE_TEXT_MAX 320
/* In per cent. Every two rounds QEMU takes as much more of the vCPUs' time as would lower the dirty rate to DIRTY of
 * the transfer rate (cpu-throttle-tailslow), but at most STEP, and MAX in all. */
#define CONVERGENCE_THROTTLE_DIRTY 33
#define CONVERGENCE_THROTTLE_STEP 50
#define CONVERGENCE_THROTTLE_MAX 99

struct convergence_limits {
	uint64_t max_downtime_ms; /* 0: CONVERGENCE_DOWNTIME_MS */
	uint64_t deadline_ms;	  /* from the start; 0: no deadline as long as there is progress */
	uint64_t max_pause_ms;	  /* the last resort; if it is not above max_downtime_ms there is none */
	uint64_t fixed_ms; /* the share of the downtime that does not depend on memory: leases, device state, commit. 0:
			    * 				     CONVERGENCE_FIXED_MS */
	bool post_copy;	   /* allowed, and possible on both hosts */
	/* Whether throttling is possible. QEMU accepts the capability only before the migration: set `auto-converge`
	 * with cpu-throttle-initial = max-cpu-throttle = 1, and raise the latter at CONVERGENCE_THROTTLE. */
	bool auto_converge;
};

/* All rates in bytes per second; 0: not known yet. */
struct convergence_sample {
	uint64_t elapsed_ms;	  /* since the start, on the clock of the deadline */
	uint32_t round;		  /* ram.dirty-sync-count */
	uint64_t remaining_bytes; /* ram.remaining */
	uint64_t copied_bytes;	  /* of all pages that QEMU has sent, including zeros */
	uint64_t dirty_rate;	  /* ram.dirty-pages-rate * ram.page-size */
	uint64_t true_rate;	  /* rate at which data reach the other host */
	uint64_t memory_rate; /* rate at which the first round processes memory, including zeros (pace.h); replaces an
			       * 				 unknown true_rate, and the reverse */
	uint64_t qemu_rate;   /* ram.mbps */
	uint64_t buffered_bytes; /* read from QEMU, not yet sent */
};

enum convergence_action {
	CONVERGENCE_CONTINUE,
	CONVERGENCE_POST_COPY, /* migrate-start-postcopy, now */
	CONVERGENCE_THROTTLE,  /* returned once */
	CONVERGENCE_PAUSE,     /* the guest will be paused for pause_ms: longer than max_downtime_ms, not longer than
				* 				  max_pause_ms */
	CONVERGENCE_GIVE_UP,   /* text is the reason, with figures and remedies */
};

struct convergence_decision {
	enum convergence_action action;
	uint64_t limit_ms;		 /* the value of `downtime-limit`, in every result: set it when it changes */
	uint64_t expected_ms;		 /* time left until the end; 0: not known, or no end in sight */
	uint64_t downtime_ms;		 /* the expected downtime; 0: not known */
	uint64_t pause_ms;		 /* CONVERGENCE_PAUSE */
	char text[CONVERGENCE_TEXT_MAX]; /* for people: what is done and why; empty while there is no problem */
};

/* Plain data without pointers. Private, except for printing. */
struct convergence {
	struct convergence_limits limits;
	uint64_t whole_bytes; /* at the first sample */
	uint32_t round, first_round;
	uint32_t syncs;			/* convergence_sample.round of the last sample */
	uint64_t copied_bytes;		/* when the round began */
	uint64_t moved_ms, moved_bytes; /* when data last arrived, and what remained then */
	uint64_t round_since_ms;
	uint64_t round_bytes;	      /* what remained when the round began */
	uint64_t least_bytes;	      /* the same, minimum over all rounds */
	struct dirty_point points[2]; /* how long the last two rounds took, and what was dirtied */
	struct dirty_curve curve;
	unsigned stalled;	   /* rounds in a row without progress */
	uint64_t stalled_since_ms; /* the end of the first of them */
	bool slow;		   /* a round did not halve the rest: do not wait for a shorter downtime */
	bool post_copy, throttled; /* the result was already returned */
};

void convergence_init(struct convergence *c, const struct convergence_limits *limits);
void convergence_decide_next_action(struct convergence *c, const struct convergence_sample *sample,
				    struct convergence_decision *ret);
