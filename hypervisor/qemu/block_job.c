#include "hypervisor/qemu/block_job.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

static const char *get_json_string(json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key));
}

static bool json_field_equals(json_t *object, const char *key, const char *value)
{
	return get_json_string(object, key) && strcmp(get_json_string(object, key), value) == 0;
}

/* ---- records ---- */

struct block_job *block_jobs_find(const struct block_jobs *jobs, const char *id)
{
	struct block_job *job = jobs->first;

	while (job && strcmp(job->id, id) != 0)
		job = job->next;
	return job;
}

static struct block_job *find_or_add_block_job(struct block_jobs *jobs, const char *id)
{
	struct block_job *job = block_jobs_find(jobs, id);

	if (job)
		return job;
	job = mem_alloc(sizeof(*job));
	job->id = str_dup(id);
	job->next = jobs->first;
	return jobs->first = job;
}

static void forget_block_job(struct block_jobs *jobs, struct block_job *job)
{
	struct block_job **p = &jobs->first;

	while (*p != job)
		p = &(*p)->next;
	*p = job->next;
	free(job->id);
	free(job->error);
	free(job);
}

/* QEMU does not remember that it has refused to finish a job, so its reports do not clear that error. */
static void set_block_job_error(struct block_job *job, const char *error)
{
	if (error || !job->finish_refused)
		str_set(&job->error, error);
}

void block_jobs_attach_qmp(struct block_jobs *jobs, struct qmp *qmp, bool fresh)
{
	jobs->qmp = qmp;
	jobs->loaded = fresh;
}

void block_jobs_detach_qmp(struct block_jobs *jobs)
{
	while (jobs->first)
		forget_block_job(jobs, jobs->first);
	*jobs = (struct block_jobs){0};
}

/* ---- what QEMU reports ---- */

/* "paused" and "standby" alone are no errors: a job passes through them whenever QEMU drains its disk. */
static enum block_job_state parse_block_job_state(json_t *info)
{
	if (json_field_equals(info, "status", "created") || json_field_equals(info, "status", "running") ||
	    json_field_equals(info, "status", "paused"))
		return BLOCK_JOB_RUNNING;
	if (json_field_equals(info, "status", "ready") || json_field_equals(info, "status", "standby"))
		return BLOCK_JOB_READY;
	return json_field_equals(info, "status", "concluded") ? BLOCK_JOB_CONCLUDED : BLOCK_JOB_ENDING;
}

static const char *parse_block_job_error(json_t *info)
{
	/* Resuming the guest resets io-status, but leaves the job paused. */
	bool paused = json_is_true(json_object_get(info, "paused")) &&
		      (json_field_equals(info, "status", "paused") || json_field_equals(info, "status", "standby"));

	if (parse_block_job_state(info) >= BLOCK_JOB_ENDING)
		return get_json_string(info, "error");
	if (json_field_equals(info, "io-status", "nospace"))
		return strerror(ENOSPC);
	return paused || json_field_equals(info, "io-status", "failed") ? strerror(EIO) : NULL;
}

static void on_block_jobs_reply(void *data, int rc, json_t *list, const struct err *err)
{
	struct block_jobs *jobs = data;
	json_t *info;
	size_t i;

	jobs->polling = false;
	if (rc < 0)
		return;
	jobs->loaded = true;
	json_array_foreach (list, i, info) {
		struct block_job *job = find_or_add_block_job(jobs, get_json_string(info, "device") ?: "");

		job->state = parse_block_job_state(info);
		job->done_bytes = (uint64_t)json_integer_value(json_object_get(info, "offset"));
		job->total_bytes = (uint64_t)json_integer_value(json_object_get(info, "len"));
		set_block_job_error(job, parse_block_job_error(info));
	}
}

static void query_block_jobs(struct block_jobs *jobs)
{
	if (jobs->qmp && !jobs->polling)
		jobs->polling = qmp_execute(jobs->qmp, "query-block-jobs", NULL, on_block_jobs_reply, jobs) == 0;
}

/* QEMU sends the result of a job before the status "concluded". */
void block_jobs_on_event(struct block_jobs *jobs, const char *event, json_t *data)
{
	struct block_job *job = block_jobs_find(jobs, get_json_string(data, "device") ?: "");

	if (strcmp(event, "JOB_STATUS_CHANGE") == 0 && get_json_string(data, "id")) {
		job = find_or_add_block_job(jobs, get_json_string(data, "id"));
		job->state = parse_block_job_state(data);
		if (json_field_equals(data, "status", "null"))
			forget_block_job(jobs, job);
	} else if (job && strcmp(event, "BLOCK_JOB_COMPLETED") == 0) {
		set_block_job_error(job, get_json_string(data, "error"));
	} else if (job && strcmp(event, "BLOCK_JOB_CANCELLED") == 0) {
		str_set(&job->error, strerror(ECANCELED));
	} else if (job && strcmp(event, "BLOCK_JOB_ERROR") == 0) {
		job->read_failed = json_field_equals(data, "operation", "read");
		if (!job->error)
			str_set(&job->error, strerror(EIO));
		/* The event does not name the error. */
		jobs->loaded = false;
		query_block_jobs(jobs);
	}
}

bool block_jobs_ensure_queried(struct block_jobs *jobs)
{
	if (!jobs->loaded)
		query_block_jobs(jobs);
	return jobs->loaded;
}

void block_jobs_poll(struct block_jobs *jobs, uint64_t now_ms, uint64_t interval_ms)
{
	if (now_ms - jobs->polled_ms < interval_ms)
		return;
	jobs->polled_ms = now_ms;
	query_block_jobs(jobs);
}

/* ---- commands ---- */

/* The reply may outlive the job's record. */
struct block_job_command {
	struct block_jobs *jobs;
	char id[];
};

static void on_block_job_command_reply(void *data, int rc, json_t *ret, const struct err *err)
{
	_cleanup_free_ struct block_job_command *command = data;
	struct block_job *job = block_jobs_find(command->jobs, command->id);

	if (rc == 0 || rc == -ECONNRESET)
		return;
	if (job && job->finishing) {
		job->finish_refused = true;
		str_set(&job->error, err->text);
	}
	if (job)
		job->cancelled = false;
	/* The record was changed as if the command had succeeded. */
	command->jobs->loaded = false;
	query_block_jobs(command->jobs);
}

static int send_block_job_command(struct block_jobs *jobs, const struct block_job *job, const char *name, json_t *args)
{
	size_t id_size = strlen(job->id) + 1;
	struct block_job_command *command = mem_alloc(sizeof(*command) + id_size);
	int rc;

	command->jobs = jobs;
	memcpy(command->id, job->id, id_size);
	rc = qmp_execute(jobs->qmp, name, args, on_block_job_command_reply, command);
	if (rc < 0)
		free(command);
	return rc;
}

static int send_block_job_cancel(struct block_jobs *jobs, const struct block_job *job, bool force)
{
	return send_block_job_command(jobs, job, "block-job-cancel",
				      json_pack("{s:s, s:b}", "device", job->id, "force", force));
}

int block_job_finish_mirror(struct block_jobs *jobs, struct block_job *job)
{
	int rc = send_block_job_cancel(jobs, job, false);

	job->finishing = rc == 0;
	return rc;
}

int block_job_pause_guest_and_cancel(struct block_jobs *jobs, struct block_job *job)
{
	int rc;

	if (job->cancelled)
		return 0;
	rc = qmp_execute(jobs->qmp, "stop", NULL, NULL, NULL) ?: send_block_job_cancel(jobs, job, true);
	job->cancelled = rc == 0;
	return rc;
}

int block_job_resume(struct block_jobs *jobs, struct block_job *job)
{
	int rc = send_block_job_command(jobs, job, "job-resume", json_pack("{s:s}", "id", job->id));

	if (rc == 0)
		str_set(&job->error, NULL);
	return rc;
}

int block_job_dismiss(struct block_jobs *jobs, struct block_job *job)
{
	int rc = send_block_job_command(jobs, job, "job-dismiss", json_pack("{s:s}", "id", job->id));

	if (rc == 0)
		forget_block_job(jobs, job);
	return rc;
}
