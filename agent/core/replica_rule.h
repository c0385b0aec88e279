/* What this host does with its replica of a volume that exists on two hosts (Gantry__VolumeReplica), from what the
 * cluster's log says and what gantry-replica reports. Pure.
 *
 * The one rule: before the host that writes goes on alone, the log calls the other replica OLD. A request CURRENT of an
 * earlier moment may still be on its way then. So each loss is followed by a request OLD of its own: it changes the
 * replica's index, and with it the log refuses everything that was requested before. */
#pragma once

#include <stdint.h>

#include "proto/agent.pb-c.h"
#include "proto/replica.pb-c.h"

struct replica_memory {
	uint64_t round, index; /* the loss that the last request OLD is about; the replica's index when it was made */
	struct {
		uint64_t id, generation, until_ms;
	} meeting; /* the other host learns of a new generation at another moment, and is not lost for that */
	struct {
		uint64_t since_ms, round, remaining_bytes; /* 0: no migration waits */
	} progress;
	struct {
		uint64_t round, since_ms;
	} fault;
	uint64_t generation_ms; /* when the generation in the status was updated */
};

#define REPLICA_MEETING_MS 2000
#define REPLICA_RETRY_MS 10000 /* until a failed image is opened again */
#define REPLICA_STUCK_MS 30000 /* without progress; then a migration does not wait for the other replica any longer */

struct replica_step {
	enum { REPLICA_NOTHING, REPLICA_GO_STANDALONE, REPLICA_CONNECT, REPLICA_SERVE, REPLICA_RESTART } order;
	bool diskless; /* ReplicaOrder.diskless */
	bool requests; /* requests `state` from the cluster */
	Gantry__SecondaryState state;
	bool stuck; /* SecondaryReport.stuck */
};

/* Returns whether the primary has lost the other replica, and holds back all writes until the log knows. */
static inline bool replica_step_blocks_writes(const struct replica_step *step)
{
	return step->order == REPLICA_NOTHING && step->requests &&
	       step->state == GANTRY__SECONDARY_STATE__SECONDARY_STATE_OLD;
}

/* Returns whether the process has no image. */
bool replica_has_fault(const Gantry__ReplicaReport *report);
/* Decides the next step for this host's replica of a volume. v: in a replicated pool; it may have only one for now.
 * report: the newest report of its gantry-replica. */
struct replica_step replica_choose_next_action(const Gantry__Volume *v, const char *host,
					       const Gantry__ReplicaReport *report, uint64_t now_ms,
					       struct replica_memory *memory);

/* Returns whether the host may replace a missing image by an empty one. */
bool replica_may_create_image(const Gantry__Volume *v, const char *host);
/* Returns whether the process is the one that the goals want, and the cluster knows whether it has its image. A QEMU
 * waits for that. */
bool replica_is_settled(const Gantry__Volume *v, const char *host, const Gantry__ReplicaReport *report,
			uint64_t capacity_bytes);

struct replica_facts {
	const Gantry__ReplicaReport *report;
	const char *error; /* why the process was started without an image; NULL: it got one */
	bool missing;	   /* the reason is that there is none */
	bool idle_primary; /* this is the primary, and no domain uses the volume */
	uint64_t now_ms;
};
/* Updates what the cluster is told about the host's image. *status may be NULL at first. Owner: caller. */
void replica_update_status(Gantry__CmdReplicaStatus **status, const Gantry__Volume *v,
			   const struct replica_facts *facts, struct replica_memory *memory);
