/* When an agent without a quorate clusterd must kill its HA domains: pure. All deadlines are defined here; static
 * asserts keep the self-fence ahead of the moment at which the others act (timeline in selffence.c). */
#pragma once

#include <stdint.h>

#include "lib/base/deadlines.h"

#define SELFFENCE_HEARTBEAT_MS DEADLINE_HEARTBEAT_MS /* clusterd -> agent */
#define SELFFENCE_KILL_MS DEADLINE_KILL_MS /* after this time without a quorate heartbeat HA domains are killed */
#define SELFFENCE_KILL_TAKES_MS 2000	   /* from SIGKILL to the last page written, at most */
#define SELFFENCE_FEED_MS 1000		   /* between two keepalives of the watchdog */
#define SELFFENCE_WATCHDOG_MS DEADLINE_WATCHDOG_MS /* from the last keepalive to the reset, as set in the device */
#define SELFFENCE_WATCHDOG_LATE_MS 2000 /* the largest measured delay of i6300esb and softdog (LAB: 0.9 and 1.5 s) */
#define SELFFENCE_OTHERS_WAIT_MS DEADLINE_WATCHDOG_FENCE_MS
static_assert(DEADLINE_HEARD_MS + SELFFENCE_HEARTBEAT_MS + SELFFENCE_KILL_MS + SELFFENCE_KILL_TAKES_MS <
		      SELFFENCE_OTHERS_WAIT_MS,
	      "the self-fence must end before the others act");
static_assert(DEADLINE_HEARD_MS + SELFFENCE_HEARTBEAT_MS + SELFFENCE_KILL_MS + SELFFENCE_WATCHDOG_MS +
			      SELFFENCE_WATCHDOG_LATE_MS <
		      SELFFENCE_OTHERS_WAIT_MS,
	      "the watchdog must have reset the host before the others act");
static_assert(
	SELFFENCE_HEARTBEAT_MS + SELFFENCE_KILL_MS + SELFFENCE_KILL_TAKES_MS < DEADLINE_RETURN_MS,
	"a host that left in an orderly way must have ended its HA domains before the others stop waiting for it");
static_assert(2 * DEADLINE_RETURN_HALF_MS <= SELFFENCE_KILL_MS,
	      "the waiting half must have time left to fence the other one");
static_assert(3 * SELFFENCE_FEED_MS < SELFFENCE_WATCHDOG_MS, "one late keepalive must not reset a healthy host");

struct selffence {
	uint64_t last_quorate_ms; /* plus the pauses since then */
	uint64_t confirmed_ms;	  /* without them; 0: there was no quorum since the boot */
	bool ever_quorate;
	bool fenced;
	bool strict; /* selffence_set_has_watchdog() */
	bool blind;  /* no clusterd: nothing is known about the quorum */
	uint64_t blind_since_ms;
};
void selffence_init(struct selffence *sf, uint64_t now_ms);
/* What outlasts the agent's process. {0} after a boot. */
struct selffence_record {
	uint64_t confirmed_ms; /* as above, on the boot clock */
	uint64_t counted_ms;   /* of the countdown, in whole heartbeats */
};
/* Begins with the countdown of the agent before, and without a clusterd. Only with a watchdog has it continued
 * meanwhile. */
void selffence_resume(struct selffence *sf, const struct selffence_record *record, bool has_watchdog, uint64_t now_ms);
/* Brings the record up to date. Returns whether it has changed. */
bool selffence_update_record(const struct selffence *sf, uint64_t now_ms, struct selffence_record *record);
/* This host has a watchdog, and the others may rely on time alone: the countdown continues without a clusterd. */
void selffence_set_has_watchdog(struct selffence *sf);
/* clusterd connected (present) or disconnected. Without a clusterd the countdown of a host that is not strict pauses: a
 * clusterd that crashed or is being upgraded must not cost a domain, and its host stays in corosync's ring, so the
 * others do not act either. If the host is lost at the same time they act on a fence agent's confirmation, which needs
 * nothing from this host. A confirmation by timeout must not be used for a host that is not strict: its agent cannot
 * see the quorum by itself. */
void selffence_set_clusterd_present(struct selffence *sf, bool present, uint64_t now_ms);
void selffence_on_quorum_heartbeat(struct selffence *sf, bool quorate, uint64_t now_ms);
/* Whether the domains of this boot run on without a clusterd: there was a quorum, and the countdown has not ended
 * since. The leader does not take a worker for lost while its agent says so. */
bool selffence_keeps_domains(const struct selffence *sf, uint64_t now_ms);
/* True exactly while HA domains must not run and the watchdog must not get keepalives. */
bool selffence_check_quorum_timeout(struct selffence *sf, uint64_t now_ms);
