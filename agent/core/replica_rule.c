#include "agent/core/replica_rule.h"

#include <string.h>

#include "lib/base/mutant.h"
#include "lib/cluster/sync_replica.h"
#include "lib/pb/pb.h"

#define GENERATION_EVERY_MS 600000 /* how often the log gets the generation of a replica that is being written */

static struct replica_step make_secondary_state_request(Gantry__SecondaryState state)
{
	return (struct replica_step){.requests = true, .state = state};
}

/* There is no other replica that a domain could start from, or that could become one without a word of this host. */
static bool is_only_replica(const Gantry__Volume *v)
{
	return !v->replica || (v->replica->state == GANTRY__SECONDARY_STATE__SECONDARY_STATE_NEW && !v->unwritten);
}

static struct replica_step decide_on_replica_peer_loss(const Gantry__Volume *v, uint64_t round,
						       struct replica_memory *memory)
{
	const Gantry__VolumeReplica *replica = v->replica;

	if (is_only_replica(v) || MUTANT(replica_alone_unasked))
		return (struct replica_step){.order = REPLICA_GO_STANDALONE};
	if (memory->round != round) {
		memory->round = round;
		memory->index = replica->index;
	}
	if ((replica->index > memory->index || MUTANT(replica_alone_by_stale_state)) &&
	    replica->state == GANTRY__SECONDARY_STATE__SECONDARY_STATE_OLD && !replica->intact)
		return (struct replica_step){.order = REPLICA_GO_STANDALONE};
	memory->index = replica->index;
	return make_secondary_state_request(GANTRY__SECONDARY_STATE__SECONDARY_STATE_OLD);
}

/* Returns whether a migration waits for the other replica in vain. */
static bool is_migration_stuck_on_replica(const Gantry__Volume *v, const Gantry__ReplicaReport *report, uint64_t now_ms,
					  struct replica_memory *memory)
{
	bool waits =
		v->replica && v->replica->awaited && v->replica->state == GANTRY__SECONDARY_STATE__SECONDARY_STATE_OLD;

	if (!waits)
		memory->progress.since_ms = 0;
	else if (!memory->progress.since_ms || (report->round == memory->progress.round &&
						report->remaining_bytes < memory->progress.remaining_bytes))
		memory->progress.since_ms = now_ms;
	memory->progress.round = report->round;
	memory->progress.remaining_bytes = report->remaining_bytes;
	return waits && now_ms - memory->progress.since_ms > REPLICA_STUCK_MS;
}

bool replica_has_fault(const Gantry__ReplicaReport *report)
{
	return report->state == GANTRY__REPLICA_STATE__REPLICA_STATE_DISKLESS ||
	       report->state == GANTRY__REPLICA_STATE__REPLICA_STATE_FAILED;
}

/* The process gives up its disk by itself only while both sides are equal. That a secondary which is still being
 * compared has every acknowledged write, only the log knows. */
static bool fails_beside_current_secondary(const Gantry__Volume *v, const Gantry__ReplicaReport *report)
{
	return report->state == GANTRY__REPLICA_STATE__REPLICA_STATE_CATCHING_UP && *report->disk_error &&
	       sync_replica_secondary_is_usable(v);
}

static bool is_about_former_image(const Gantry__Volume *v, const char *host, const Gantry__ReplicaReport *report)
{
	return report->pair != (v->replica ? v->replica->id : 0) || report->replica != sync_replica_status(v, host)->id;
}

/* The image may work again, so a new process tries it now and then. */
static struct replica_step decide_on_replica_fault(const Gantry__Volume *v, const char *host,
						   const Gantry__ReplicaReport *report, uint64_t now_ms,
						   struct replica_memory *memory)
{
	if (memory->fault.round != report->round) {
		memory->fault.round = report->round;
		memory->fault.since_ms = now_ms;
	}
	if (report->state == GANTRY__REPLICA_STATE__REPLICA_STATE_FAILED || strcmp(v->host, host) != 0 || !v->replica)
		return (struct replica_step){.order = now_ms - memory->fault.since_ms >= REPLICA_RETRY_MS
							      ? REPLICA_RESTART
							      : REPLICA_NOTHING};
	if (v->replica->state != GANTRY__SECONDARY_STATE__SECONDARY_STATE_CURRENT)
		return make_secondary_state_request(GANTRY__SECONDARY_STATE__SECONDARY_STATE_CURRENT);
	return (struct replica_step){.order = REPLICA_NOTHING};
}

struct replica_step replica_choose_next_action(const Gantry__Volume *v, const char *host,
					       const Gantry__ReplicaReport *report, uint64_t now_ms,
					       struct replica_memory *memory)
{
	bool stuck = is_migration_stuck_on_replica(v, report, now_ms, memory);
	bool current = v->replica && v->replica->state == GANTRY__SECONDARY_STATE__SECONDARY_STATE_CURRENT;

	/* What it knows is about a former image, here or on the other host. */
	if (is_about_former_image(v, host, report))
		return (struct replica_step){.order = REPLICA_RESTART};
	if (sync_replica_set(v)->diskless && strcmp(v->host, host) == 0)
		return (struct replica_step){.order = REPLICA_CONNECT, .diskless = true};
	if (replica_has_fault(report))
		return decide_on_replica_fault(v, host, report, now_ms, memory);
	if (strcmp(v->host, host) != 0)
		return (struct replica_step){.order = REPLICA_SERVE};
	if (v->replica &&
	    (v->replica->id != memory->meeting.id || v->replica->generation != memory->meeting.generation)) {
		memory->meeting.id = v->replica->id;
		memory->meeting.generation = v->replica->generation;
		memory->meeting.until_ms = now_ms + REPLICA_MEETING_MS;
	}
	switch (report->state) {
	case GANTRY__REPLICA_STATE__REPLICA_STATE_NEW:
	case GANTRY__REPLICA_STATE__REPLICA_STATE_SERVING:
		if (!current)
			return decide_on_replica_peer_loss(v, report->round, memory);
		break;
	case GANTRY__REPLICA_STATE__REPLICA_STATE_LOST:
		if (current && now_ms < memory->meeting.until_ms)
			break;
		return decide_on_replica_peer_loss(v, report->round, memory);
	case GANTRY__REPLICA_STATE__REPLICA_STATE_EQUAL:
		if (!current)
			return make_secondary_state_request(GANTRY__SECONDARY_STATE__SECONDARY_STATE_CURRENT);
		break;
	default:
		/* Comparing the replicas may take long. */
		if (report->needs_old && !fails_beside_current_secondary(v, report))
			return decide_on_replica_peer_loss(v, report->round, memory);
		if (stuck)
			return (struct replica_step){.requests = true, .state = v->replica->state, .stuck = true};
		break;
	}
	return (struct replica_step){.order = v->replica ? REPLICA_CONNECT : REPLICA_NOTHING};
}

/* Only a secondary that is to get everything may begin with a new image. */
bool replica_may_create_image(const Gantry__Volume *v, const char *host)
{
	return strcmp(v->host, host) != 0 && v->replica->partial && !sync_replica_status(v, host)->generation;
}

bool replica_is_settled(const Gantry__Volume *v, const char *host, const Gantry__ReplicaReport *report,
			uint64_t capacity_bytes)
{
	bool has_known_fault = *sync_replica_status(v, host)->fault;

	if (is_about_former_image(v, host, report))
		return false;
	return replica_has_fault(report) ? has_known_fault
					 : !has_known_fault && report->capacity_bytes >= capacity_bytes;
}

/* Each new generation in the status is a command in the log. */
static bool is_generation_due(const Gantry__ReplicaStatus *s, const struct replica_facts *facts,
			      const struct replica_memory *memory)
{
	return !s->generation || facts->now_ms - memory->generation_ms >= GENERATION_EVERY_MS ||
	       (facts->idle_primary && !facts->report->remaining_bytes && facts->report->generation > s->generation);
}

void replica_update_status(Gantry__CmdReplicaStatus **status, const Gantry__Volume *v,
			   const struct replica_facts *facts, struct replica_memory *memory)
{
	const Gantry__ReplicaReport *report = facts->report;
	const char *error = *report->disk_error ? report->disk_error : facts->error ?: "its image is not available";
	bool fault = replica_has_fault(report) || fails_beside_current_secondary(v, report);
	Gantry__CmdReplicaStatus *c = *status;

	if (!c || c->status->id != report->replica) {
		gantry__cmd_replica_status__free_unpacked(c, NULL);
		*status = c = PB_NEW(Gantry__CmdReplicaStatus, gantry__cmd_replica_status__init);
		c->status = PB_NEW(Gantry__ReplicaStatus, gantry__replica_status__init);
		c->status->id = report->replica;
		pb_set_string(&c->pool, v->pool);
		pb_set_string(&c->volume, v->name);
	}
	c->status->lost = fault && (*report->disk_error ? report->lost : facts->missing);
	pb_set_string(&c->status->fault, fault ? error : NULL);
	if (is_generation_due(c->status, facts, memory)) {
		c->status->generation = report->generation;
		memory->generation_ms = facts->now_ms;
	}
	c->verify_task = report->unverified_bytes ? 0 : report->verify_task;
	c->differing_bytes = report->unverified_bytes ? 0 : report->differing_bytes;
}
