/* Asynchronous calls that a domain waits for: QMP commands, work of the storage, helper programs. Only this file counts
 * them (life.pending). While one is pending the domain is neither cleaned up nor freed, so its callback may use it.
 *
 * A call may belong to a job. Its callback is then skipped if the job, or the QEMU on which it works, has ended in the
 * meantime: a callback of a job can rely on the job's data. Each callback gets the domain as its `data`. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Returns a pending call, which one of the next four functions ends and frees. job: or JOB_NONE. cb may be NULL.
 *
 *     call = domain_call_new(d, JOB_CHANGE, on_lease);
 *     rc = domain_call_end_if_start_failed(call, storage_leases_add_disk(d->leases, disk, domain_call_done, call,
 * err)); */
struct domain_call *domain_call_new_async(struct domain *d, enum job_kind job, storage_cb cb);
struct domain_call *domain_call_new_async_qmp(struct domain *d, enum job_kind job, qmp_reply_cb cb);
/* Returns rc, the result of starting the work. If it is negative, ends the call without its callback. Cannot fail by
 * itself. */
int domain_call_end_if_start_failed(struct domain_call *call, int rc);
/* End a call of domain_call_new_async() or domain_call_new_async_qmp(), and run its callback. */
void domain_call_run_callback(void *call, int rc, const struct err *err);
void domain_call_run_qmp_callback(void *call, int rc, json_t *ret, const struct err *err);
/* Ends a call in a callback of another type. Returns the domain, or NULL if that callback is to be skipped. */
struct domain *domain_call_end_async(struct domain_call *call);

/* Sends a QMP command for a job. args: taken over. cb may be NULL. -ENOTCONN: there is no QMP session; -ENOBUFS: too
 * many commands are pending. cb is not called then. */
int domain_job_send_qmp(struct domain *d, enum job_kind job, const char *command, json_t *args, qmp_reply_cb cb);
/* The same with a file descriptor, which stays the caller's; -1: none. Fails like domain_job_send_qmp(). */
int domain_job_send_qmp_fd(struct domain *d, enum job_kind job, const char *command, json_t *args, int fd,
			   qmp_reply_cb cb);
/* The same with a file, which a thread opens with these flags, because its server may hang. cb gets -EIO if that
 * fails or takes 10 s. It is not called if the command cannot be sent. */
void domain_job_send_qmp_file(struct domain *d, enum job_kind job, const char *command, json_t *args, const char *path,
			      int flags, qmp_reply_cb cb);
/* Sends a QMP command outside of any job. The reply requests a pass only if the domain is ending, because many
 * domains poll. Fails like domain_job_send_qmp(). */
int domain_qmp_execute(struct domain *d, const char *command, json_t *args, qmp_reply_cb cb);
/* The callback for commands on which nothing depends: it only logs a failure. */
void domain_log_qmp_failure(void *data, int rc, json_t *ret, const struct err *err);
/* Returns whether a callback waits for a reply of QEMU. */
bool domain_has_pending_qmp_call(const struct domain *d);

/* Returns whether a call of this job is pending. */
bool domain_job_has_pending_call(const struct domain *d, enum job_kind job);
/* The pending calls of this job no longer belong to it, and their callbacks are skipped. */
void domain_calls_cancel_job_callbacks(struct domain *d, enum job_kind job);
