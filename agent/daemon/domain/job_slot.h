/* Takes and releases the job slot of a domain; agent/core/domain_job.h decides. A migration takes and releases it by
 * the events of the domain's life. The slot is free again when nothing of the QEMU is left. */
#pragma once

#include "agent/daemon/domain/domain_call.h"

/* Returns the goals of the domain, borrowed until the next ones arrive. */
struct job_requests domain_job_get_requests(const struct domain *d);
/* Returns the job that one of this kind has to wait for, or JOB_NONE. Logs it once if a task waits. */
enum job_kind domain_job_find_blocker(struct domain *d, enum job_kind job);
/* Returns whether nothing blocks the job, and the domain has what it needs. io_error: domain_io_error_message(). */
bool domain_job_may_begin(struct domain *d, enum job_kind job, bool io_error);
/* Takes the slot, after domain_job_may_begin(). A job that is a step of the domain's start, or that a previous agent
 * began, takes it without that. */
void domain_job_begin(struct domain *d, enum job_kind job);
/* Releases the slot, if the job has it, and abandons its pending calls. */
void domain_job_end(struct domain *d, enum job_kind job);

static inline bool domain_job_is_active(const struct domain *d, enum job_kind job)
{
	return d->life.run.jobs.active[job];
}
