#include "agent/core/copy_rule.h"

#include <string.h>

#include "lib/base/mutant.h"

static struct copy_step ask(Gantry__CopyState state)
{
	return (struct copy_step){.asks = true, .state = state};
}

/* There is no other copy that a domain could start from, or that could become one without a word of this host. */
static bool is_only_copy(const Gantry__Volume *v)
{
	return !v->copy || (v->copy->state == GANTRY__COPY_STATE__COPY_STATE_NEW && !v->unwritten);
}

static struct copy_step lost(const Gantry__Volume *v, uint64_t round, struct copy_memory *memory)
{
	const Gantry__VolumeCopy *copy = v->copy;

	if (is_only_copy(v) || MUTANT(copy_alone_unasked))
		return (struct copy_step){.order = COPY_GO_ALONE};
	if (memory->round != round) {
		memory->round = round;
		memory->index = copy->index;
	}
	if ((copy->index > memory->index || MUTANT(copy_alone_by_old_word)) &&
	    copy->state == GANTRY__COPY_STATE__COPY_STATE_OLD)
		return (struct copy_step){.order = COPY_GO_ALONE};
	memory->index = copy->index;
	return ask(GANTRY__COPY_STATE__COPY_STATE_OLD);
}

/* Returns whether a migration waits for the other copy in vain. */
static bool is_stuck(const Gantry__Volume *v, const Gantry__ReplicaReport *said, uint64_t now_ms,
		     struct copy_memory *memory)
{
	bool waits = v->copy && v->copy->awaited && v->copy->state == GANTRY__COPY_STATE__COPY_STATE_OLD;

	if (!waits)
		memory->progress.since_ms = 0;
	else if (!memory->progress.since_ms ||
		 (said->round == memory->progress.round && said->remaining_bytes < memory->progress.remaining_bytes))
		memory->progress.since_ms = now_ms;
	memory->progress.round = said->round;
	memory->progress.remaining_bytes = said->remaining_bytes;
	return waits && now_ms - memory->progress.since_ms > COPY_STUCK_MS;
}

struct copy_step copy_rule(const Gantry__Volume *v, const char *host, const Gantry__ReplicaReport *said,
			   uint64_t now_ms, struct copy_memory *memory)
{
	bool stuck = is_stuck(v, said, now_ms, memory);
	bool current = v->copy && v->copy->state == GANTRY__COPY_STATE__COPY_STATE_CURRENT;

	if (strcmp(v->host, host) != 0)
		return (struct copy_step){.order = COPY_SERVE};
	if (v->copy && (v->copy->id != memory->meeting.id || v->copy->generation != memory->meeting.generation)) {
		memory->meeting.id = v->copy->id;
		memory->meeting.generation = v->copy->generation;
		memory->meeting.until_ms = now_ms + COPY_MEETING_MS;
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
			return ask(GANTRY__COPY_STATE__COPY_STATE_CURRENT);
		break;
	default:
		/* Comparing the copies may take long. */
		if (said->needs_old)
			return lost(v, said->round, memory);
		if (stuck)
			return (struct copy_step){.asks = true, .state = v->copy->state, .stuck = true};
		break;
	}
	return (struct copy_step){.order = v->copy ? COPY_CONNECT : COPY_NOTHING};
}
