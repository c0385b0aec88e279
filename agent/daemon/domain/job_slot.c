#include "agent/daemon/domain/job_slot.h"

#include "lib/base/log.h"

struct job_requests domain_job_get_requests(const struct domain *d)
{
	return (struct job_requests){d->life.goal, host_find_migration_goal(d->host, d->uuid)};
}

enum job_kind domain_job_find_blocker(struct domain *d, enum job_kind job)
{
	struct job_requests requests = domain_job_get_requests(d);
	enum job_kind blocker = job_find_blocking_job(&d->life.run.jobs, requests, job);
	enum job_kind awaited = job_kind_has_pending_request(requests, job) ? blocker : JOB_NONE;

	if (awaited != JOB_NONE && awaited != d->awaited_jobs[job])
		log_info("domain %s: job '%s' waits for job '%s'", d->name, job_kind_name(job), job_kind_name(awaited));
	d->awaited_jobs[job] = awaited;
	return blocker;
}

bool domain_job_may_begin(struct domain *d, enum job_kind job, bool io_error)
{
	return domain_job_find_blocker(d, job) == JOB_NONE &&
	       domain_life_is_ready_for_job(&d->life, job, d->qmp_ready && domain_qmp(d), io_error);
}

void domain_job_begin(struct domain *d, enum job_kind job)
{
	log_debug("domain %s: job '%s' begins", d->name, job_kind_name(job));
	d->life.run.jobs.active[job] = true;
	host_schedule_reconcile(d->host);
}

void domain_job_end(struct domain *d, enum job_kind job)
{
	domain_calls_cancel_job_callbacks(d, job);
	if (!domain_job_is_active(d, job))
		return;
	log_debug("domain %s: job '%s' ends", d->name, job_kind_name(job));
	d->life.run.jobs.active[job] = false;
	host_schedule_reconcile(d->host);
}
