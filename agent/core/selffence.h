/* What an agent does without a quorate clusterd (docs/internals/self-fence.md): pure. Static asserts keep the
 * self-fence ahead of the moment at which the others act (timeline in selffence.c). */
#pragma once

#include <stdint.h>

#include "lib/base/deadlines.h"
#include "lib/base/limits.h"
#include "proto/agent.pb-c.h"

#define SELFFENCE_HEARTBEAT_MS DEADLINE_HEARTBEAT_MS /* clusterd -> agent */
#define SELFFENCE_KILL_MS DEADLINE_KILL_MS	     /* both countdowns */
#define SELFFENCE_KILL_TAKES_MS 2000		     /* from SIGKILL to the last page written, at most */
#define SELFFENCE_FEED_MS 500			     /* between two keepalives of the watchdog */
#define SELFFENCE_WATCHDOG_MS DEADLINE_WATCHDOG_MS   /* from the last keepalive to the reset, as set in the device */
#define SELFFENCE_WATCHDOG_LATE_MS 2000 /* the largest measured delay of i6300esb and softdog (LAB: 0.9 and 1.5 s) */
#define SELFFENCE_OTHERS_WAIT_MS DEADLINE_WATCHDOG_FENCE_MS
static_assert(DEADLINE_HEARD_MS + SELFFENCE_HEARTBEAT_MS + SELFFENCE_KILL_MS + SELFFENCE_KILL_TAKES_MS <
		      SELFFENCE_OTHERS_WAIT_MS,
	      "the self-fence must end before the others act");
static_assert(DEADLINE_HEARD_MS + SELFFENCE_HEARTBEAT_MS + SELFFENCE_KILL_MS + SELFFENCE_WATCHDOG_MS +
			      SELFFENCE_WATCHDOG_LATE_MS <
		      SELFFENCE_OTHERS_WAIT_MS,
	      "the watchdog must have reset the host before the others act");
static_assert(3 * SELFFENCE_FEED_MS < SELFFENCE_WATCHDOG_MS, "one late keepalive must not reset a healthy host");

/* There are two countdowns. At the end of the first the host is *isolated*: it starts no HA domain, and stops those
 * whose policy asks for that. The second runs only on a *guarded* host, whose death the others may conclude from its
 * watchdog's timeout. At its end the host is *expelled*: it kills all HA domains and lets the watchdog reset it. */
struct selffence {
	uint64_t last_quorate_ms; /* plus the pauses since then */
	uint64_t confirmed_ms;	  /* without them; 0: there was no quorum since the boot */
	bool ever_quorate;
	bool fenced; /* the first countdown has ended */
	bool blind;  /* no clusterd: nothing is known about the quorum */
	uint64_t blind_since_ms;
	bool guarded;
	bool expired;	     /* the second countdown has ended; only a quorum takes that back */
	uint64_t renewed_ms; /* when the host became guarded, or half of the voters had last accepted a heartbeat */
	struct {
		uint32_t node_id;
		uint64_t sent_ms;
	} accepted[LIMIT_MEMBERS]; /* by the voter's place in the goal */
};
void selffence_init(struct selffence *sf, uint64_t now_ms);
/* What outlasts the agent's process. {0} after a boot. */
struct selffence_record {
	uint64_t confirmed_ms; /* as above, on the boot clock */
	uint64_t counted_ms;   /* of the first countdown, in whole heartbeats */
	uint64_t renewed_ms;   /* as above; UINT64_MAX: the host was not guarded */
};
/* Begins with the countdowns of the agent before, and without a clusterd. Only the second has continued meanwhile. */
void selffence_resume(struct selffence *sf, const struct selffence_record *record, uint64_t now_ms);
/* Brings the record up to date. Returns whether it has changed. */
bool selffence_update_record(const struct selffence *sf, uint64_t now_ms, struct selffence_record *record);
/* Returns whether the others may rely on this host's watchdog, if it has one. goal: NULL if there is none. */
bool selffence_is_watchdog_used(const Gantry__SelfFenceGoal *goal, bool disarmed);
void selffence_set_guarded(struct selffence *sf, bool guarded, uint64_t now_ms);
/* clusterd connected (present) or disconnected. Without a clusterd the first countdown pauses: a clusterd that crashed
 * or is being upgraded must not cost a domain. */
void selffence_set_clusterd_present(struct selffence *sf, bool present, uint64_t now_ms);
void selffence_on_quorum_heartbeat(struct selffence *sf, bool quorate, uint64_t now_ms);
/* A voter of the goal has accepted the heartbeat of sent_ms. A host that is a voter accepts its own. */
void selffence_on_heartbeat_accepted(struct selffence *sf, const Gantry__SelfFenceGoal *goal, uint32_t node_id,
				     uint64_t sent_ms);
/* Advances both countdowns. Returns whether the host is isolated or expelled. */
bool selffence_check_quorum_timeout(struct selffence *sf, uint64_t now_ms);
bool selffence_is_expelled(const struct selffence *sf);
/* Returns until when the watchdog may get keepalives, even if the agent's loop stops. */
uint64_t selffence_feed_until_ms(const struct selffence *sf);
/* Returns whether the host is not guarded, or half of the voters accept its heartbeats. */
bool selffence_is_renewed(const struct selffence *sf, uint64_t now_ms);

/* The domains of the host, as domain_life_count_guest() counts them. */
struct selffence_guests {
	unsigned running; /* and they continue */
	unsigned fenced;  /* the self-fence has stopped them, or does so now */
	unsigned waiting; /* HA domains that cannot start, or cannot write, without a quorum */
	bool stranded;	  /* no other host can start them: heartbeat_log_rules_out_quorum() */
};
/* Returns whether fencing this host would do more harm than good. The others leave it alone while its agent says so. */
bool selffence_keeps_domains(const struct selffence *sf, const struct selffence_guests *guests);
/* Returns whether the quorum has been missing for so long that a host which keeps its domains sends heartbeats. */
bool selffence_needs_heartbeats(const struct selffence *sf, uint64_t now_ms);
