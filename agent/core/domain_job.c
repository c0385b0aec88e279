#include "agent/core/domain_job.h"

#define GUEST JOB_NEEDS_GUEST
#define IDLE JOB_NEEDS_IDLE
#define LEASES JOB_NEEDS_LEASES
#define STORAGE JOB_NEEDS_STORAGE

static const struct {
	const char *name;
	unsigned needs;
} kinds[JOB_KINDS] = {
	[JOB_NONE] = {"none"},
	[JOB_MIGRATION] = {"migration", GUEST | IDLE},
	[JOB_VOLUME_MOVE] = {"volume move", GUEST | LEASES | STORAGE},
	[JOB_SAVE] = {"save", GUEST | IDLE},
	[JOB_RESTORE] = {"restore"},
	[JOB_SNAPSHOT] = {"snapshot", GUEST | IDLE | LEASES},
	[JOB_CHANGE] = {"change", GUEST | LEASES | STORAGE},
	[JOB_BACKUP] = {"backup", GUEST | IDLE | LEASES | STORAGE},
	[JOB_REPLICATION] = {"replication", GUEST | IDLE | LEASES | STORAGE},
	[JOB_LIVE_RESTORE] = {"live restore"},
	[JOB_CLEANUP] = {"cleanup"},
};

#define NO JOB_REFUSED
#define WAIT JOB_WAITS
#define PREEMPT JOB_PREEMPTS
#define RUN JOB_RUNS

/* Rows: the job that has the slot. Columns: the requested one. */
/* clang-format off */
static const enum job_conflict conflicts[JOB_KINDS][JOB_KINDS] = {
	/*                    none migration move     save     restore snapshot change   backup replication */
	[JOB_MIGRATION] =    {RUN, NO,       NO,      NO,      NO,     NO,      NO,      NO,    WAIT},
	[JOB_VOLUME_MOVE] =  {RUN, NO,       NO,      NO,      NO,     NO,      NO,      NO,    WAIT},
	[JOB_SAVE] =         {RUN, NO,       NO,      NO,      NO,     NO,      NO,      NO,    WAIT},
	[JOB_RESTORE] =      {RUN, NO,       NO,      NO,      NO,     NO,      NO,      NO,    WAIT},
	[JOB_SNAPSHOT] =     {RUN, NO,       NO,      NO,      NO,     NO,      NO,      NO,    WAIT},
	[JOB_CHANGE] =       {RUN, NO,       NO,      NO,      NO,     NO,      NO,      NO,    WAIT},
	[JOB_BACKUP] =       {RUN, PREEMPT,  NO,      PREEMPT, NO,     NO,      NO,      NO,    WAIT},
	[JOB_REPLICATION] =  {RUN, PREEMPT,  PREEMPT, PREEMPT, NO,     PREEMPT, PREEMPT, WAIT,  WAIT},
	[JOB_LIVE_RESTORE] = {RUN, NO,       RUN,     NO,      NO,     NO,      RUN,     NO,    WAIT},
	[JOB_CLEANUP] =      {RUN, WAIT,     WAIT,    WAIT,    NO,     WAIT,    WAIT,    WAIT,  WAIT},
};
/* clang-format on */

const char *job_kind_name(enum job_kind kind)
{
	return kinds[kind].name;
}

unsigned job_prerequisites(enum job_kind kind)
{
	return kinds[kind].needs;
}

enum job_conflict job_kinds_conflict(enum job_kind active, enum job_kind requested)
{
	return conflicts[active][requested];
}

bool job_kind_has_pending_request(struct job_requests requests, enum job_kind kind)
{
	const Gantry__DomainGoal *goal = requests.goal;

	switch (kind) {
	case JOB_MIGRATION:
		return requests.migration || (goal && goal->live_update);
	case JOB_VOLUME_MOVE:
		return goal && goal->volume_move;
	case JOB_SAVE:
		return goal && goal->save;
	case JOB_SNAPSHOT:
		return goal && goal->snapshot_work;
	case JOB_CHANGE:
		return goal && goal->change_task;
	case JOB_BACKUP:
		return goal && goal->backup;
	default:
		return false;
	}
}

enum job_kind job_find_blocking_job(const struct job_slot *slot, struct job_requests requests, enum job_kind kind)
{
	for (enum job_kind other = JOB_NONE + 1; other < JOB_KINDS; other++)
		if (slot->active[other] && conflicts[other][kind] != JOB_RUNS)
			return other;
	/* This also keeps a change from taking the new pool of a moved volume for a disk that has to be replaced. */
	for (enum job_kind other = JOB_NONE + 1; other < kind; other++)
		if (job_kind_has_pending_request(requests, other) &&
		    (conflicts[kind][other] == JOB_REFUSED || conflicts[kind][other] == JOB_PREEMPTS))
			return other;
	return JOB_NONE;
}

bool job_is_preempted(struct job_requests requests, enum job_kind kind)
{
	for (enum job_kind other = JOB_NONE + 1; other < JOB_KINDS; other++)
		if (job_kind_has_pending_request(requests, other) && conflicts[kind][other] == JOB_PREEMPTS)
			return true;
	return false;
}
