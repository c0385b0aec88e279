#include "agent/core/replica_rule.h"

#include <string.h>

#include "lib/base/mutant.h"

static struct replica_step ask(Gantry__SecondaryState state)
{
	return (struct replica_step){.asks = true, .state = state};
}

/* There is no other replica that a domain could start from, or that could become one without a word of this host. */
static bool is_only_replica(const Gantry__Volume *v)
{
	return !v->replica || (v->replica->state == GANTRY__SECONDARY_STATE__SECONDARY_STATE_NEW && !v->unwritten);
}

static struct replica_step lost(const Gantry__Volume *v, uint64_t round, struct replica_memory *memory)
{
	const Gantry__VolumeReplica *replica = v->replica;

	if (is_only_replica(v) || MUTANT(replica_alone_unasked))
		return (struct replica_step){.order = REPLICA_GO_ALONE};
	if (memory->round != round) {
		memory->round = round;
		memory->index = replica->index;
	}
	if ((replica->index > memory->index || MUTANT(replica_alone_by_old_word)) &&
	    replica->state == GANTRY__SECONDARY_STATE__SECONDARY_STATE_OLD)
		return (struct replica_step){.order = REPLICA_GO_ALONE};
	memory->index = replica->index;
	return ask(GANTRY__SECONDARY_STATE__SECONDARY_STATE_OLD);
}

/* Returns whether a migration waits for the other replica in vain. */
static bool is_stuck(const Gantry__Volume *v, const Gantry__ReplicaReport *said, uint64_t now_ms,
		     struct replica_memory *memory)
{
	bool waits =
		v->replica && v->replica->awaited && v->replica->state == GANTRY__SECONDARY_STATE__SECONDARY_STATE_OLD;

	if (!waits)
		memory->progress.since_ms = 0;
	else if (!memory->progress.since_ms ||
		 (said->round == memory->progress.round && said->remaining_bytes < memory->progress.remaining_bytes))
		memory->progress.since_ms = now_ms;
	memory->progress.round = said->round;
	memory->progress.remaining_bytes = said->remaining_bytes;
	return waits && now_ms - memory->progress.since_ms > REPLICA_STUCK_MS;
}

struct replica_step replica_rule(const Gantry__Volume *v, const char *host, const Gantry__ReplicaReport *said,
				 uint64_t now_ms, struct replica_memory *memory)
{
	bool stuck = is_stuck(v, said, now_ms, memory);
	bool current = v->replica && v->replica->state == GANTRY__SECONDARY_STATE__SECONDARY_STATE_CURRENT;

	if (strcmp(v->host, host) != 0)
		return (struct replica_step){.order = REPLICA_SERVE};
	if (v->replica &&
	    (v->replica->id != memory->meeting.id || v->replica->generation != memory->meeting.generation)) {
		memory->meeting.id = v->replica->id;
		memory->meeting.generation = v->replica->generation;
		memory->meeting.until_ms = now_ms + REPLICA_MEETING_MS;
	}
	switch (said->state) {
	case GANTRY__REPLICA_STATE__REPLICA_STATE_NEW:
	case GANTRY__REPLICA_STATE__REPLICA_STATE_SERVING:
		if (!current)
			return lost(v, said->round, memory);
		break;
	case GANTRY__REPLICA_STATE__REPLICA_STATE_LOST:
		if (current && now_ms < memory->meeting.until_ms)
			break;
		return lost(v, said->round, memory);
	case GANTRY__REPLICA_STATE__REPLICA_STATE_EQUAL:
		if (!current)
			return ask(GANTRY__SECONDARY_STATE__SECONDARY_STATE_CURRENT);
		break;
	default:
		/* Comparing the replicas may take long. */
		if (said->needs_old)
			return lost(v, said->round, memory);
		if (stuck)
			return (struct replica_step){.asks = true, .state = v->replica->state, .stuck = true};
		break;
	}
	return (struct replica_step){.order = v->replica ? REPLICA_CONNECT : REPLICA_NOTHING};
}
