/* The jobs of a domain: operations of many steps on its QEMU or its disks. A job takes the domain's slot when it
 * begins, and keeps it until it has cleaned up, which may be long after its task has ended. One table decides which
 * jobs exclude each other (docs/internals/agent.md, "Jobs"). Pure. */
#pragma once

#include "proto/agent.pb-c.h"

/* In the order of priority. */
enum job_kind {
	JOB_NONE,
	JOB_MIGRATION, /* also a live update */
	JOB_VOLUME_MOVE,
	JOB_SAVE, /* also a snapshot with memory */
	JOB_RESTORE,
	JOB_SNAPSHOT,
	JOB_CHANGE,
	JOB_BACKUP,
	JOB_REPLICATION, /* one round of asynchronous replication */
	/* Nobody requests these for a running domain: they begin by themselves. */
	JOB_LIVE_RESTORE,
	JOB_CLEANUP, /* removes what a previous agent, or an aborted migration, has left in QEMU */
	JOB_KINDS
};

/* What happens to a request while another job has the slot. */
enum job_conflict {
	JOB_REFUSED, /* by the cluster. It waits instead if the other job has no task, or its task has ended */
	JOB_WAITS,
	JOB_PREEMPTS, /* the other job is cancelled, and the request waits for its end */
	JOB_RUNS,     /* beside the other job */
};

/* All zero: free. */
struct job_slot {
	bool active[JOB_KINDS];
};

/* What a job needs before it can begin, apart from the slot. */
enum job_need {
	JOB_NEEDS_GUEST = 1 << 0, /* of the goal's generation, running or paused, with its disks and a QMP session */
	JOB_NEEDS_IDLE = 1 << 1,  /* no call is pending */
	JOB_NEEDS_LEASES = 1 << 2,
	JOB_NEEDS_STORAGE = 1 << 3, /* the guest is not paused by an I/O error */
};

/* The goals of one domain; each may be NULL. */
struct job_requests {
	const Gantry__DomainGoal *goal;
	const Gantry__MigrationGoal *migration;
};

/* Returns the name for logs and documents: "volume move". Static. */
const char *job_kind_name(enum job_kind kind);
/* Returns a set of enum job_need. */
unsigned job_prerequisites(enum job_kind kind);
/* Returns a cell of the table. */
enum job_conflict job_kinds_conflict(enum job_kind active, enum job_kind requested);
/* Returns whether a task of the cluster requests such a job of a running domain. */
bool job_kind_has_pending_request(struct job_requests requests, enum job_kind kind);
/* Returns the job that keeps one of this kind from beginning, or JOB_NONE: one that has the slot, or a requested one of
 * higher priority. A job that has the slot never waits for another one, so jobs cannot deadlock. */
enum job_kind job_find_blocking_job(const struct job_slot *slot, struct job_requests requests, enum job_kind kind);
/* Returns whether an active job of this kind has to cancel itself for a requested one. */
bool job_is_preempted(struct job_requests requests, enum job_kind kind);
