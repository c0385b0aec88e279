#include "agent/daemon/domain/domain_call.h"

#include <errno.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/log.h"

struct domain_call {
	struct domain_call *next;
	struct domain *domain;
	enum job_kind job;
	bool needs_qemu, abandoned;
	storage_cb cb;
	qmp_reply_cb qmp_cb;
};

struct domain_call *domain_call_new_async(struct domain *d, enum job_kind job, storage_cb cb)
{
	struct domain_call *call = mem_alloc(sizeof(*call));

	*call = (struct domain_call){
		.next = d->calls, .domain = d, .job = job, .needs_qemu = job != JOB_NONE && d->qemu, .cb = cb};
	d->calls = call;
	d->life.pending++;
	return call;
}

struct domain_call *domain_call_new_async_qmp(struct domain *d, enum job_kind job, qmp_reply_cb cb)
{
	struct domain_call *call = domain_call_new_async(d, job, NULL);

	call->qmp_cb = cb;
	return call;
}

static void domain_call_free(struct domain_call *call)
{
	struct domain_call **p = &call->domain->calls;

	while (*p != call)
		p = &(*p)->next;
	*p = call->next;
	call->domain->life.pending--;
	free(call);
}

int domain_call_end_if_start_failed(struct domain_call *call, int rc)
{
	if (rc < 0)
		domain_call_free(call);
	return rc;
}

struct domain *domain_call_end_async(struct domain_call *call)
{
	struct domain *d = call->domain;
	bool skipped = call->abandoned || (call->needs_qemu && !domain_is_alive(d));

	if (call->job != JOB_NONE || !call->qmp_cb || !domain_is_alive(d))
		host_schedule_reconcile(d->host);
	domain_call_free(call);
	return skipped ? NULL : d;
}

void domain_call_run_callback(void *call, int rc, const struct err *err)
{
	storage_cb cb = ((struct domain_call *)call)->cb;
	struct domain *d = domain_call_end_async(call);

	if (d && cb)
		cb(d, rc, err);
}

void domain_call_run_qmp_callback(void *call, int rc, json_t *ret, const struct err *err)
{
	qmp_reply_cb cb = ((struct domain_call *)call)->qmp_cb;
	struct domain *d = domain_call_end_async(call);

	if (d && cb)
		cb(d, rc, ret, err);
}

int domain_job_send_qmp_fd(struct domain *d, enum job_kind job, const char *command, json_t *args, int fd,
			   qmp_reply_cb cb)
{
	struct qmp *qmp = domain_qmp(d);
	struct domain_call *call;

	if (!qmp) {
		json_decref(args);
		return -ENOTCONN;
	}
	call = domain_call_new_async_qmp(d, job, cb);
	return domain_call_end_if_start_failed(
		call, fd < 0 ? qmp_execute(qmp, command, args, domain_call_run_qmp_callback, call)
			     : qmp_execute_with_fd(qmp, command, args, fd, domain_call_run_qmp_callback, call));
}

int domain_job_send_qmp(struct domain *d, enum job_kind job, const char *command, json_t *args, qmp_reply_cb cb)
{
	return domain_job_send_qmp_fd(d, job, command, args, -1, cb);
}

int domain_qmp_execute(struct domain *d, const char *command, json_t *args, qmp_reply_cb cb)
{
	return domain_job_send_qmp(d, JOB_NONE, command, args, cb);
}

void domain_log_qmp_failure(void *data, int rc, json_t *ret, const struct err *err)
{
	const struct domain *d = data;

	if (rc < 0)
		log_warning("domain %s: %s", d->name, err->text);
}

bool domain_has_pending_qmp_call(const struct domain *d)
{
	for (const struct domain_call *call = d->calls; call; call = call->next)
		if (call->qmp_cb)
			return true;
	return false;
}

bool domain_job_has_pending_call(const struct domain *d, enum job_kind job)
{
	for (const struct domain_call *call = d->calls; call; call = call->next)
		if (call->job == job && !call->abandoned)
			return true;
	return false;
}

void domain_calls_cancel_job_callbacks(struct domain *d, enum job_kind job)
{
	for (struct domain_call *call = d->calls; call; call = call->next)
		call->abandoned |= call->job == job;
}
