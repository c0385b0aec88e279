/* Tracks the block jobs of one QEMU: the mirrors of volume moves and migrations, and the streams of live restores.
 *
 * QEMU's events keep the records current. All jobs are started with auto-dismiss=false, so QEMU keeps the result of
 * each until block_job_dismiss(). After a restart of the agent, or a lost QMP session, the records are loaded from QEMU
 * again, and no result is missed. A record is borrowed until control returns to the loop, or until it is dismissed. */
#pragma once

#include "hypervisor/qemu/qmp.h"

enum block_job_state {
	BLOCK_JOB_RUNNING,
	BLOCK_JOB_READY, /* a mirror whose target is equal to its source, and stays so */
	BLOCK_JOB_ENDING,
	BLOCK_JOB_CONCLUDED,
};

struct block_job {
	struct block_job *next;
	char *id;
	enum block_job_state state;
	char *error;			  /* NULL: none. Before ENDING: an I/O error has paused the job */
	bool read_failed;		  /* that error is known to be one of the source */
	bool finishing;			  /* by block_job_finish_mirror() */
	bool finish_refused;		  /* the error is QEMU's refusal instead */
	bool cancelled;			  /* by block_job_pause_guest_and_cancel() */
	uint64_t done_bytes, total_bytes; /* at the last poll */
};

/* All zero: without a session. Must outlive the session. */
struct block_jobs {
	struct block_job *first;
	struct qmp *qmp;
	bool loaded, polling;
	uint64_t polled_ms;
};

/* For the owner of the QMP session. fresh: QEMU cannot have jobs yet. Detaching frees the records. */
void block_jobs_attach_qmp(struct block_jobs *jobs, struct qmp *qmp, bool fresh);
void block_jobs_detach_qmp(struct block_jobs *jobs);
void block_jobs_on_event(struct block_jobs *jobs, const char *event, json_t *data);

/* Returns whether the records are complete, and begins to load them if not. Until then a missing job means nothing. */
bool block_jobs_ensure_queried(struct block_jobs *jobs);
/* Requests the progress of all jobs, unless that was done within interval_ms. now_ms: monotonic. */
void block_jobs_poll(struct block_jobs *jobs, uint64_t now_ms, uint64_t interval_ms);
/* Returns the job with this ID, or NULL. */
struct block_job *block_jobs_find(const struct block_jobs *jobs, const char *id);

/* These send a command, whose outcome shows in the record. If QEMU refuses to finish a job, that becomes the job's
 * error. After any other refusal, or a lost session, the record is loaded again, and the owner repeats its call. */

/* Ends a READY mirror of a paused guest. If it concludes without an error, its target is complete and flushed. Fails
 * like qmp_execute(). */
int block_job_finish_mirror(struct block_jobs *jobs, struct block_job *job);
/* Pauses the guest and aborts the job (docs/internals/agent.md, "Mirror jobs"). Repeated calls do nothing. The caller
 * resumes the guest when the job has concluded. Fails like qmp_execute(). */
int block_job_pause_guest_and_cancel(struct block_jobs *jobs, struct block_job *job);
/* Continues a job that an I/O error has paused. Fails like qmp_execute(). */
int block_job_resume(struct block_jobs *jobs, struct block_job *job);
/* Removes a CONCLUDED job, and frees its record. The next command may delete its nodes. Fails like qmp_execute(). */
int block_job_dismiss(struct block_jobs *jobs, struct block_job *job);
