#include "agent/daemon/domain/domain_call.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/log.h"
#include "storage/pool_work.h"

#define OPEN_TIMEOUT_MS 10000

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

struct qmp_file {
	uv_work_t work;
	uv_timer_t timeout;
	struct domain_call *call; /* NULL: it has ended */
	const char *command;
	json_t *args;
	char *path;
	int flags, fd, error;
};

static void free_qmp_file(uv_handle_t *timeout)
{
	struct qmp_file *f = timeout->data;

	json_decref(f->args);
	free(f->path);
	free(f);
}

static void close_qmp_file_in_thread(uv_work_t *work)
{
	cleanup_close_fd(&((struct qmp_file *)work->data)->fd);
}

static void on_qmp_file_closed(uv_work_t *work, int status)
{
	uv_close((uv_handle_t *)&((struct qmp_file *)work->data)->timeout, free_qmp_file);
}

static void fail_qmp_file(struct qmp_file *f, const char *reason)
{
	struct err err;
	int rc = err_set(&err, EIO, "%s: %s", f->path, reason);

	domain_call_run_qmp_callback(TAKE_PTR(f->call), rc, NULL, &err);
}

static void on_qmp_file_timeout(uv_timer_t *timeout)
{
	fail_qmp_file(timeout->data, "its storage does not answer");
}

static void open_qmp_file_in_thread(uv_work_t *work)
{
	struct qmp_file *f = work->data;

	f->fd = open(f->path, f->flags);
	f->error = errno;
}

static void on_qmp_file_opened(uv_work_t *work, int status)
{
	struct qmp_file *f = work->data;

	uv_timer_stop(&f->timeout);
	if (f->call && f->fd < 0) {
		fail_qmp_file(f, strerror(f->error));
	} else if (f->call) {
		const struct domain_call call = *f->call;

		if (domain_call_end_async(TAKE_PTR(f->call)))
			domain_job_send_qmp_fd(call.domain, call.job, f->command, json_incref(f->args), f->fd,
					       call.qmp_cb);
	}
	pool_work_queue(f->timeout.loop, f->path, work, close_qmp_file_in_thread, on_qmp_file_closed);
}

void domain_job_send_qmp_file(struct domain *d, enum job_kind job, const char *command, json_t *args, const char *path,
			      int flags, qmp_reply_cb cb)
{
	struct qmp_file *f;

	if (!domain_qmp(d)) {
		json_decref(args);
		return;
	}
	f = mem_alloc(sizeof(*f));
	*f = (struct qmp_file){.command = command, .args = args, .path = str_dup(path), .flags = flags};
	f->call = domain_call_new_async_qmp(d, job, cb);
	uv_timer_init(d->host->loop, &f->timeout);
	f->work.data = f->timeout.data = f;
	uv_timer_start(&f->timeout, on_qmp_file_timeout, OPEN_TIMEOUT_MS, 0);
	pool_work_queue(d->host->loop, path, &f->work, open_qmp_file_in_thread, on_qmp_file_opened);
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
