/* For each disk that is filled, gantry-backup serves the backup's disk on a socket, and QEMU has it below the volume
 * (hypervisor/qemu/qemu_live_restore.h). A job of QEMU copies everything, and what the guest needs earlier is read at
 * once.
 *
 * The server ends with this agent, or when its repository fails. It is started again until it works; meanwhile QEMU
 * keeps the requests. If the cluster syncs the repository to another one, that is tried in turn with it. Data that
 * stay lost are an I/O error for the guest, and fail the task.
 *
 * Nothing is on
 * record: the volume knows what it has, and QEMU keeps the job that has ended until the cluster knows that the disk is
 * complete. */
#include "agent/daemon/guest/domain_live_restore.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "agent/daemon/domain/domain_event.h"
#include "agent/daemon/domain/domain_launch.h"
#include "agent/daemon/domain/domain_record.h"
#include "agent/daemon/domain/job_slot.h"
#include "agent/daemon/domain/volume_backup.h"
#include "agent/daemon/guest/domain_io.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/fault.h"
#include "lib/base/log.h"
#include "lib/base/utc.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/qemu_args.h"
#include "hypervisor/qemu/qemu_live_restore.h"

#define POLL_MS 1000
#define RESUME_MS 10000 /* somebody may have repaired the repository */
#define SERVE_AGAIN_MS 2000
#define STALLS_MS 3000	      /* without progress: the guest may wait, too */
#define SILENT_MS 10000	      /* without progress: users are told */
#define HUNG_MS 120000	      /* without progress: longer than a chunk takes on a slow line */
#define RECOVERED_MS 30000    /* a server without a new failure: QEMU has repeated all requests by then */
#define REPORT_MS 5000	      /* a shorter trouble is not reported */
#define REPORT_AGAIN_MS 60000 /* reasons that change all the time would fill the cluster's log */

/* One disk. It may outlive its domain until its server has ended. */
struct live_restore {
	struct live_restore *next;
	struct domain *domain; /* NULL: no longer wanted */
	Gantry__Volume *volume;
	char *vdev;
	struct backup_program *server; /* NULL: not running */
	bool serves, flushes, complete;
	char *error;	      /* why the disk cannot be read from there; NULL: it can */
	bool damaged;	      /* the server could read other parts */
	unsigned losses;      /* reads that found the data lost */
	bool fails_on_damage; /* the server answers such reads with an I/O error */
	char *loss;	      /* why it has done so; NULL: it has not */
	uint64_t resume_ms;   /* with loss: when the job tries again */
	struct skipped_ranges skipped;
	char *reported_error; /* what is reported of it */
	uint64_t error_ms, reported_ms, serves_ms;
	uint64_t begun_ms, again_ms, moved_ms, done_bytes, total_bytes;
};

struct live_restores {
	struct live_restore *first;
	bool launches; /* the start waits for the servers */
	uint64_t check_ms;
};

DOMAIN_PART_DATA(struct live_restores, fills_of, domain_fill)

static void live_restore_free(struct live_restore *f)
{
	gantry__volume__free_unpacked(f->volume, NULL);
	free(f->vdev);
	free(f->error);
	free(f->loss);
	free(f->skipped.list);
	free(f->reported_error);
	free(f);
}

static void live_restore_stop_and_free(struct live_restore *f)
{
	f->domain = NULL;
	if (f->server)
		backup_program_stop(f->server);
	else
		live_restore_free(f);
}

static void clear_live_restore_state(struct domain *d)
{
	struct live_restores *fills = fills_of(d);

	for (struct live_restore *f = fills->first, *next; f; f = next) {
		next = f->next;
		live_restore_stop_and_free(f);
	}
	*fills = (struct live_restores){0};
}

/* ---- servers ---- */

static char *live_restore_socket_path(const struct domain *d, const char *vdev)
{
	_cleanup_free_ char *run_dir = domain_run_dir(d->uuid);

	return qemu_live_restore_socket_path(run_dir, &(const Gantry__Disk){.vdev = (char *)vdev});
}

/* Returns the repository that the backup was restored from. The other one is its copy. */
static const char *live_restore_repository(const struct live_restore *f)
{
	const Gantry__Disk disk = {.pool = f->volume->pool, .volume = f->volume->name};
	const Gantry__Volume *goal = host_find_live_restore_volume(f->domain->host, &disk);

	return goal ? goal->backup->repository : f->volume->backup->repository;
}

static void live_restore_failed(struct live_restore *f, const char *why, bool damaged)
{
	const Gantry__BackupPart *part = f->volume->backup;
	_cleanup_free_ char *time = utc_to_string(part->time_ms);
	_cleanup_free_ char *text = str_printf(
		"it waits for backup '%s@%s' in repository '%s': %s; it continues by itself when the backup can be "
		"read",
		part->domain_name, time, part->repository, why);

	if (!f->error || strcmp(f->error, text) != 0)
		log_warning("domain %s, disk %s: %s", f->domain->name, f->vdev, text);
	/* The copy may not have the backup. */
	if (f->error && strcmp(part->repository, live_restore_repository(f)) != 0)
		return;
	if (!f->error)
		f->error_ms = host_now_ms(f->domain->host);
	str_set(&f->error, text);
	f->damaged = damaged;
}

/* The copy of a repository has the same backups, perhaps undamaged, or where this host reaches them. */
static void live_restore_try_other_repo(struct live_restore *f)
{
	const Gantry__AgentGoals *goals = f->domain->host->goals;
	const char *first = live_restore_repository(f), *other = first;

	for (size_t i = 0; i < goals->n_repositories && strcmp(f->volume->backup->repository, first) == 0; i++)
		if (goals->repositories[i]->sync && strcmp(goals->repositories[i]->name, first) == 0)
			other = goals->repositories[i]->sync->into;
	pb_set_string(&f->volume->backup->repository, other);
}

static void live_restore_record_loss(struct live_restore *f, const char *why)
{
	const Gantry__BackupPart *part = f->volume->backup;
	_cleanup_free_ char *time = utc_to_string(part->time_ms);

	str_set(&f->error, NULL);
	if (f->loss)
		return;
	f->loss = str_printf(
		"backup '%s@%s' is damaged, and the guest gets I/O errors there on disk %s: repeat the restore with "
		"--skip-damaged to continue with zeros, or stop the domain and restore another backup: %s",
		part->domain_name, time, f->vdev, why);
	log_error("domain %s: %s", f->domain->name, f->loss);
	host_schedule_reconcile(f->domain->host);
}

static void live_restore_on_progress(void *data, const Gantry__BackupStep *step)
{
	struct live_restore *f = data;

	if (!f->domain)
		return;
	skipped_ranges_add(&f->skipped, f->volume, step);
	f->losses += step->lost;
	if (step->n_damage > 0 && step->lost && f->fails_on_damage) {
		live_restore_record_loss(f, step->damage[0]);
	} else if (step->n_damage > 0) {
		/* Another process is not bothered by connections that have failed. */
		live_restore_failed(f, step->damage[0], true);
		backup_program_stop(f->server);
	}
	if (!step->ready)
		return;
	/* Only root and this QEMU, which may be another user, can enter the directory. */
	_cleanup_free_ char *socket = live_restore_socket_path(f->domain, f->vdev);
	if (chmod(socket, 0666) < 0)
		log_warning("%s: %s", socket, strerror(errno));
	f->serves = true;
	f->moved_ms = f->serves_ms = host_now_ms(f->domain->host);
	domain_io_allow_resume_now(f->domain);
}

static void live_restore_on_nbd_server_exit(void *data, int rc, const Gantry__BackupStep *last, const struct err *err)
{
	struct live_restore *f = data;

	f->server = NULL;
	f->serves = false;
	if (!f->domain) {
		live_restore_free(f);
		return;
	}
	if (rc != -ECANCELED)
		live_restore_failed(f, rc < 0 ? err->text : "gantry-backup has ended", false);
	f->again_ms = host_now_ms(f->domain->host) + SERVE_AGAIN_MS;
	host_schedule_reconcile(f->domain->host);
}

static void live_restore_start_nbd_server(struct live_restore *f)
{
	static const struct backup_program_callbacks callbacks = {.on_step = live_restore_on_progress,
								  .on_end = live_restore_on_nbd_server_exit};
	_cleanup_free_ char *socket = live_restore_socket_path(f->domain, f->vdev);
	struct err err;

	f->moved_ms = host_now_ms(f->domain->host);
	if (f->error)
		live_restore_try_other_repo(f);
	/* By then the copy of the repository was tried, too. */
	f->fails_on_damage = f->losses >= 2;
	if (volume_backup_start_helper(f->domain->host, f->volume, GANTRY__BACKUP_VERB__BACKUP_VERB_SERVE, socket,
				       f->fails_on_damage, &callbacks, f, &f->server, &err) == 0)
		return;
	live_restore_failed(f, err.text, false);
	f->again_ms = host_now_ms(f->domain->host) + SERVE_AGAIN_MS;
}

/* QEMU waits for a hung server without a limit, and may not even answer. */
static void live_restore_check_stall(struct live_restore *f, uint64_t still_ms)
{
	if (still_ms >= SILENT_MS && !f->error)
		live_restore_failed(f, "it does not answer", false);
	if (still_ms < HUNG_MS)
		return;
	f->serves = false;
	backup_program_stop(f->server);
}

static void live_restore_report_error(struct live_restore *f, uint64_t now)
{
	const char *text = f->complete ? NULL : f->error ?: f->loss;

	if (text && (now - f->error_ms < REPORT_MS ||
		     (f->error && f->reported_error && now - f->reported_ms < REPORT_AGAIN_MS)))
		return;
	if (!text != !f->reported_error)
		host_schedule_reconcile(f->domain->host);
	str_set(&f->reported_error, text);
	f->reported_ms = now;
}

bool domain_live_restore_is_stalled(const struct domain *d)
{
	for (const struct live_restore *f = fills_of(d)->first; f; f = f->next)
		if (!f->complete && (f->error || host_now_ms(d->host) - f->moved_ms >= STALLS_MS))
			return true;
	return false;
}

/* ---- jobs ---- */

static struct live_restore *live_restore_find(const struct domain *d, const char *vdev)
{
	struct live_restore *f = fills_of(d)->first;

	while (f && strcmp(f->vdev, vdev) != 0)
		f = f->next;
	return f;
}

static void live_restore_on_flushed(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;

	if (rc < 0)
		log_error("domain %s: a restored disk could not be written completely: %s", d->name, err->text);
	for (struct live_restore *f = fills_of(d)->first; f; f = f->next) {
		if (f->flushes && rc == 0)
			log_notice("domain %s: disk %s is restored", d->name, f->vdev);
		f->complete |= f->flushes && rc == 0;
		f->flushes = false;
	}
	fault_point("fill.complete");
}

static void live_restore_check_block_job(struct live_restore *f, const Gantry__Disk *disk, struct block_jobs *jobs,
					 struct block_job *job)
{
	uint64_t done = job->done_bytes;
	bool ended = job->state == BLOCK_JOB_CONCLUDED;

	/* After a damage the job may get on where the guest does not. */
	if (done > f->done_bytes && f->serves &&
	    (!f->damaged || host_now_ms(f->domain->host) - f->serves_ms >= RECOVERED_MS))
		str_set(&f->error, NULL);
	if (done > f->done_bytes || job->error || job->state != BLOCK_JOB_RUNNING)
		f->moved_ms = host_now_ms(f->domain->host);
	if (done > f->done_bytes && !job->error && !f->fails_on_damage)
		f->losses = 0;
	f->done_bytes = done;
	f->total_bytes = job->total_bytes ?: f->total_bytes;
	if (ended && job->error) {
		log_error("domain %s: disk %s: %s", f->domain->name, f->vdev, job->error);
		block_job_dismiss(jobs, job);
	} else if (ended && !f->complete) {
		/* One at a time, so that the answer is known to be its own. */
		for (struct live_restore *other = fills_of(f->domain)->first; other; other = other->next)
			if (other->flushes)
				return;
		f->flushes = domain_job_send_qmp(f->domain, JOB_LIVE_RESTORE, "blockdev-reopen",
						 qemu_live_restore_flush_args(disk), live_restore_on_flushed) == 0;
	} else if (f->serves && job->error && job->state == BLOCK_JOB_RUNNING &&
		   host_now_ms(f->domain->host) >= f->resume_ms) {
		f->resume_ms = f->loss ? host_now_ms(f->domain->host) + RESUME_MS : 0;
		block_job_resume(jobs, job);
	}
}

static void live_restore_reconcile_disk(struct domain *d, const Gantry__Disk *disk, struct block_jobs *jobs)
{
	_cleanup_free_ char *name = qemu_live_restore_node_name(disk);
	struct block_job *job = block_jobs_find(jobs, name);
	struct live_restore *f = live_restore_find(d, disk->vdev);

	if (f && job)
		live_restore_check_block_job(f, disk, jobs, job);
	else if (f)
		domain_job_send_qmp(d, JOB_LIVE_RESTORE, "block-stream", qemu_live_restore_stream_args(disk),
				    domain_log_qmp_failure);
	/* The cluster knows that it is complete. */
	else if (job && job->state == BLOCK_JOB_CONCLUDED && block_job_dismiss(jobs, job) == 0)
		domain_qmp_execute(d, "blockdev-del", json_pack("{s:s}", "node-name", name), domain_log_qmp_failure);
}

/* ---- once per pass ---- */

bool domain_live_restore_is_active(const struct domain *d)
{
	const struct block_jobs *jobs = d->qemu ? qemu_process_get_block_jobs(d->qemu) : NULL;

	for (size_t i = 0; jobs && jobs->first && i < d->spec->n_disks; i++) {
		_cleanup_free_ char *name = qemu_live_restore_node_name(d->spec->disks[i]);

		if (block_jobs_find(jobs, name))
			return true;
	}
	return fills_of(d)->first != NULL;
}

static void live_restore_apply_goals(struct domain *d)
{
	struct live_restores *fills = fills_of(d);

	for (struct live_restore **p = &fills->first; *p;) {
		struct live_restore *f = *p;
		const Gantry__Volume *goal = host_find_live_restore_volume(
			d->host, &(const Gantry__Disk){.pool = f->volume->pool, .volume = f->volume->name});

		if (goal && goal->fill_task == f->volume->fill_task) {
			p = &f->next;
			continue;
		}
		*p = f->next;
		fills->check_ms = 0;
		live_restore_stop_and_free(f);
	}
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		const Gantry__Volume *v = host_find_live_restore_volume(d->host, d->spec->disks[i]);
		struct live_restore *f;

		if (!v || live_restore_find(d, d->spec->disks[i]->vdev))
			continue;
		f = mem_alloc(sizeof(*f));
		f->domain = d;
		f->volume = pb_clone(v);
		f->vdev = str_dup(d->spec->disks[i]->vdev);
		f->begun_ms = host_now_ms(d->host);
		f->total_bytes = v->size_bytes;
		f->next = fills->first;
		fills->first = f;
	}
	bool active = domain_live_restore_is_active(d), has_slot = domain_job_is_active(d, JOB_LIVE_RESTORE);
	if (active && !has_slot)
		domain_job_begin(d, JOB_LIVE_RESTORE);
	else if (!active && has_slot && (!d->qemu || qemu_process_get_block_jobs(d->qemu)->loaded))
		domain_job_end(d, JOB_LIVE_RESTORE);
}

bool domain_live_restore_prepare(struct domain *d)
{
	struct err err;

	live_restore_apply_goals(d);
	if (!fills_of(d)->first)
		return false;
	fills_of(d)->launches = true;
	if (domain_record_make_run_dir(d->uuid, 0, &err) < 0)
		log_error("domain %s: %s", d->name, err.text);
	host_schedule_reconcile(d->host);
	return true;
}

static void live_restore_launch_qemu(struct domain *d)
{
	struct live_restores *fills = fills_of(d);

	for (const struct live_restore *f = fills->first; f; f = f->next)
		if (!f->serves)
			return;
	for (struct live_restore *f = fills->first; f; f = f->next)
		str_set(&f->error, NULL);
	fills->launches = false;
	domain_launch(d);
}

static void reconcile_live_restore(struct domain *d)
{
	struct live_restores *fills = fills_of(d);
	uint64_t now = host_now_ms(d->host);
	struct block_jobs *jobs;

	fills->launches = fills->launches && d->life.actual == ACTUAL_STARTING;
	if (!fills->launches && !domain_has_qemu(d))
		return;
	live_restore_apply_goals(d);
	for (struct live_restore *f = fills->first; f; f = f->next) {
		if (!f->server && !f->complete && now >= f->again_ms)
			live_restore_start_nbd_server(f);
		else if (f->server && !f->complete && !(f->serves && fills->launches))
			live_restore_check_stall(f, now - f->moved_ms);
		live_restore_report_error(f, now);
	}
	if (fills->launches) {
		live_restore_launch_qemu(d);
		return;
	}
	if ((d->life.actual != ACTUAL_RUNNING && d->life.actual != ACTUAL_PAUSED) || domain_has_inactive_disks(d) ||
	    domain_job_has_pending_call(d, JOB_LIVE_RESTORE))
		return;
	jobs = qemu_process_get_block_jobs(d->qemu);
	if (fills->first)
		block_jobs_poll(jobs, now, POLL_MS / 2);
	if (!block_jobs_ensure_queried(jobs) || now < fills->check_ms || (!fills->first && !jobs->first))
		return;
	fills->check_ms = now + POLL_MS;
	for (size_t i = 0; i < d->spec->n_disks; i++)
		live_restore_reconcile_disk(d, d->spec->disks[i], jobs);
}

/* ---- reports ---- */

static const char *live_restore_status_reason(const struct domain *d)
{
	for (const struct live_restore *f = fills_of(d)->first; f; f = f->next)
		if (f->reported_error)
			return f->reported_error;
	return NULL;
}

static Gantry__StallCause live_restore_stall_cause(const struct domain *d)
{
	const struct live_restore *f = fills_of(d)->first;

	while (f && !f->reported_error)
		f = f->next;
	return f && (!f->loss || strcmp(f->reported_error, f->loss) != 0) ? STALL(REPOSITORY) : STALL(NONE);
}

/* The cluster takes the reason of a running domain with a change of `still`, so both have to end together. */
static void report_live_restore_stall(const struct domain *d, Gantry__DomainReport *report)
{
	for (const struct live_restore *f = fills_of(d)->first; f; f = f->next)
		report->still |= d->life.actual == ACTUAL_RUNNING && f->reported_error &&
				 (!f->loss || strcmp(f->reported_error, f->loss) != 0);
}

/* Of all disks of the domain that the task waits for. */
static Gantry__MigrationProgress *live_restore_progress(const struct domain *d, uint64_t task_id)
{
	Gantry__MigrationProgress *p = PB_NEW(Gantry__MigrationProgress, gantry__migration_progress__init);

	p->task_id = task_id;
	for (const struct live_restore *f = fills_of(d)->first; f; f = f->next) {
		if (f->volume->fill_task != task_id)
			continue;
		p->total_bytes += f->total_bytes;
		p->transferred_bytes += f->done_bytes;
		p->elapsed_ms = host_now_ms(d->host) - f->begun_ms;
	}
	p->remaining_bytes = p->total_bytes - p->transferred_bytes;
	p->throughput_bytes_per_s = p->elapsed_ms ? p->transferred_bytes * 1000 / p->elapsed_ms : 0;
	pb_set_string(&p->note, "copied");
	return p;
}

void domain_live_restore_report(const struct host *h, Gantry__AgentReport *report, bool changing)
{
	for (const struct domain *d = h->domains; d; d = d->next) {
		for (const struct live_restore *f = fills_of(d)->first; f; f = f->next) {
			Gantry__VolumeReport *r;

			if (!f->complete && !f->loss && !changing)
				continue;
			r = PB_NEW(Gantry__VolumeReport, gantry__volume_report__init);
			pb_set_string(&r->pool, f->volume->pool);
			pb_set_string(&r->name, f->volume->name);
			r->task_id = f->volume->fill_task;
			r->ok = f->complete;
			r->progress = f->complete || f->loss ? NULL : live_restore_progress(d, r->task_id);
			pb_set_string(&r->reason, f->complete ? NULL : f->loss);
			skipped_ranges_report(&f->skipped, r);
			PB_APPEND(report, volumes, r);
		}
	}
}

const struct domain_part domain_fill_part = {.size = sizeof(struct live_restores),
					     .reconcile = reconcile_live_restore,
					     .reason = live_restore_status_reason,
					     .stall_cause = live_restore_stall_cause,
					     .report = report_live_restore_stall,
					     .forget = clear_live_restore_state};
