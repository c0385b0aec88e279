/* For each disk that is filled, gantry-backup serves the backup's disk on a socket, and QEMU has it below the volume
 * (hypervisor/qemu/qemu_fill.h). A job of QEMU copies everything, and what the guest needs earlier is read at once.
 *
 * The server ends with this agent, or when its repository fails. It is started again until it works; meanwhile QEMU
 * keeps the requests. If the cluster syncs the repository to another one, that is tried in turn with it. Nothing is on
 * record: the volume knows what it has, and QEMU keeps the job that has ended until the cluster knows that the disk is
 * complete. */
#include "agent/daemon/guest/domain_fill.h"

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
#include "hypervisor/qemu/qemu_fill.h"

#define LOOK_MS 1000
#define SERVE_AGAIN_MS 2000
#define STALLS_MS 3000	   /* without progress: the guest may wait, too */
#define SILENT_MS 10000	   /* without progress: users are told */
#define HUNG_MS 120000	   /* without progress: longer than a chunk takes on a slow line */
#define MENDED_MS 30000	   /* a server without a new failure: QEMU has repeated all requests by then */
#define SAY_MS 5000	   /* a shorter trouble is not reported */
#define SAY_AGAIN_MS 60000 /* reasons that change all the time would fill the cluster's log */

/* One disk. It may outlive its domain until its server has ended. */
struct fill {
	struct fill *next;
	struct domain *domain; /* NULL: no longer wanted */
	Gantry__Volume *volume;
	char *vdev;
	struct backup_program *server; /* NULL: not running */
	bool serves, flushes, complete;
	char *trouble; /* why the disk cannot be read from there; NULL: it can */
	bool damaged;  /* the server could read other parts */
	char *said;    /* what is reported of it */
	uint64_t trouble_ms, said_ms, serves_ms;
	uint64_t begun_ms, again_ms, moved_ms, done_bytes, total_bytes;
};

struct fills {
	struct fill *first;
	bool launches; /* the start waits for the servers */
	uint64_t look_ms;
};

DOMAIN_PART_DATA(struct fills, fills_of, domain_fill)

static void fill_free(struct fill *f)
{
	gantry__volume__free_unpacked(f->volume, NULL);
	free(f->vdev);
	free(f->trouble);
	free(f->said);
	free(f);
}

static void fill_drop(struct fill *f)
{
	f->domain = NULL;
	if (f->server)
		backup_program_end(f->server);
	else
		fill_free(f);
}

static void forget(struct domain *d)
{
	struct fills *fills = fills_of(d);

	for (struct fill *f = fills->first, *next; f; f = next) {
		next = f->next;
		fill_drop(f);
	}
	*fills = (struct fills){0};
}

/* ---- servers ---- */

static char *fill_socket(const struct domain *d, const char *vdev)
{
	_cleanup_free_ char *run_dir = domain_run_dir(d->uuid);

	return qemu_fill_socket(run_dir, &(const Gantry__Disk){.vdev = (char *)vdev});
}

/* Returns the repository that the backup was restored from. The other one is its copy. */
static const char *fill_repository(const struct fill *f)
{
	const Gantry__Disk disk = {.pool = f->volume->pool, .volume = f->volume->name};
	const Gantry__Volume *goal = host_fill_goal(f->domain->host, &disk);

	return goal ? goal->backup->repository : f->volume->backup->repository;
}

static void fill_failed(struct fill *f, const char *why, bool damaged)
{
	const Gantry__BackupPart *part = f->volume->backup;
	_cleanup_free_ char *time = utc_text(part->time_ms);
	_cleanup_free_ char *text = str_printf(
		"it waits for backup '%s@%s' in repository '%s': %s; it continues by itself when the backup can be "
		"read; if that is damaged for good, destroy the domain and restore another backup",
		part->domain_name, time, part->repository, why);

	if (!f->trouble || strcmp(f->trouble, text) != 0)
		log_warning("domain %s, disk %s: %s", f->domain->name, f->vdev, text);
	/* The copy may not have the backup. */
	if (f->trouble && strcmp(part->repository, fill_repository(f)) != 0)
		return;
	if (!f->trouble)
		f->trouble_ms = host_now_ms(f->domain->host);
	str_set(&f->trouble, text);
	f->damaged = damaged;
}

/* The copy of a repository has the same backups, perhaps undamaged, or where this host reaches them. */
static void fill_try_other(struct fill *f)
{
	const Gantry__AgentGoals *goals = f->domain->host->goals;
	const char *first = fill_repository(f), *other = first;

	for (size_t i = 0; i < goals->n_repositories && strcmp(f->volume->backup->repository, first) == 0; i++)
		if (goals->repositories[i]->sync && strcmp(goals->repositories[i]->name, first) == 0)
			other = goals->repositories[i]->sync->into;
	pb_set_string(&f->volume->backup->repository, other);
}

static void fill_on_step(void *data, const Gantry__BackupStep *step)
{
	struct fill *f = data;

	if (!f->domain)
		return;
	if (step->n_damage > 0) {
		/* Another process is not bothered by connections that have failed. */
		fill_failed(f, step->damage[0], true);
		backup_program_end(f->server);
	}
	if (!step->ready)
		return;
	/* Only root and this QEMU, which may be another user, can enter the folder. */
	_cleanup_free_ char *socket = fill_socket(f->domain, f->vdev);
	if (chmod(socket, 0666) < 0)
		log_warning("%s: %s", socket, strerror(errno));
	f->serves = true;
	f->moved_ms = f->serves_ms = host_now_ms(f->domain->host);
	domain_io_room_made(f->domain);
}

static void fill_on_end(void *data, int rc, const Gantry__BackupStep *last, const struct err *err)
{
	struct fill *f = data;

	f->server = NULL;
	f->serves = false;
	if (!f->domain) {
		fill_free(f);
		return;
	}
	if (rc != -ECANCELED)
		fill_failed(f, rc < 0 ? err->text : "gantry-backup has ended", false);
	f->again_ms = host_now_ms(f->domain->host) + SERVE_AGAIN_MS;
	host_wake(f->domain->host);
}

static void fill_serve(struct fill *f)
{
	static const struct backup_program_callbacks callbacks = {.on_step = fill_on_step, .on_end = fill_on_end};
	_cleanup_free_ char *socket = fill_socket(f->domain, f->vdev);
	struct err err;

	f->moved_ms = host_now_ms(f->domain->host);
	if (f->trouble)
		fill_try_other(f);
	if (volume_backup_ask(f->domain->host, f->volume, GANTRY__BACKUP_VERB__BACKUP_VERB_SERVE, socket, &callbacks, f,
			      &f->server, &err) == 0)
		return;
	fill_failed(f, err.text, false);
	f->again_ms = host_now_ms(f->domain->host) + SERVE_AGAIN_MS;
}

/* QEMU waits for a hung server without a limit, and may not even answer. */
static void fill_check_progress(struct fill *f, uint64_t still_ms)
{
	if (still_ms >= SILENT_MS && !f->trouble)
		fill_failed(f, "it does not answer", false);
	if (still_ms < HUNG_MS)
		return;
	f->serves = false;
	backup_program_end(f->server);
}

static void fill_say(struct fill *f, uint64_t now)
{
	const char *text = f->complete ? NULL : f->trouble;

	if (text && (now - f->trouble_ms < SAY_MS || (f->said && now - f->said_ms < SAY_AGAIN_MS)))
		return;
	if (!text != !f->said)
		host_wake(f->domain->host);
	str_set(&f->said, text);
	f->said_ms = now;
}

bool domain_fill_waits(const struct domain *d)
{
	for (const struct fill *f = fills_of(d)->first; f; f = f->next)
		if (!f->complete && (f->trouble || host_now_ms(d->host) - f->moved_ms >= STALLS_MS))
			return true;
	return false;
}

/* ---- jobs ---- */

static struct fill *fill_of(const struct domain *d, const char *vdev)
{
	struct fill *f = fills_of(d)->first;

	while (f && strcmp(f->vdev, vdev) != 0)
		f = f->next;
	return f;
}

static void fill_on_flushed(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;

	if (rc < 0)
		log_error("domain %s: a restored disk could not be written completely: %s", d->name, err->text);
	for (struct fill *f = fills_of(d)->first; f; f = f->next) {
		if (f->flushes && rc == 0)
			log_notice("domain %s: disk %s is restored", d->name, f->vdev);
		f->complete |= f->flushes && rc == 0;
		f->flushes = false;
	}
	fault_point("fill.complete");
}

static void fill_look_at(struct fill *f, const Gantry__Disk *disk, struct block_jobs *jobs, struct block_job *job)
{
	uint64_t done = job->done_bytes;
	bool ended = job->state == BLOCK_JOB_CONCLUDED;

	/* After a damage the job may get on where the guest does not. */
	if (done > f->done_bytes && f->serves &&
	    (!f->damaged || host_now_ms(f->domain->host) - f->serves_ms >= MENDED_MS))
		str_set(&f->trouble, NULL);
	if (done > f->done_bytes || job->error || job->state != BLOCK_JOB_RUNNING)
		f->moved_ms = host_now_ms(f->domain->host);
	f->done_bytes = done;
	f->total_bytes = job->total_bytes ?: f->total_bytes;
	if (ended && job->error) {
		log_error("domain %s: disk %s: %s", f->domain->name, f->vdev, job->error);
		block_job_dismiss(jobs, job);
	} else if (ended && !f->complete) {
		/* One at a time, so that the answer is known to be its own. */
		for (struct fill *other = fills_of(f->domain)->first; other; other = other->next)
			if (other->flushes)
				return;
		f->flushes = domain_job_execute(f->domain, JOB_LIVE_RESTORE, "blockdev-reopen", qemu_fill_flush(disk),
						fill_on_flushed) == 0;
	} else if (f->serves && job->error && job->state == BLOCK_JOB_RUNNING) {
		block_job_resume(jobs, job);
	}
}

static void fill_reconcile_disk(struct domain *d, const Gantry__Disk *disk, struct block_jobs *jobs)
{
	_cleanup_free_ char *name = qemu_fill_name(disk);
	struct block_job *job = block_jobs_find(jobs, name);
	struct fill *f = fill_of(d, disk->vdev);

	if (f && job)
		fill_look_at(f, disk, jobs, job);
	else if (f)
		domain_job_execute(d, JOB_LIVE_RESTORE, "block-stream", qemu_fill_stream(disk), domain_minor_done);
	/* The cluster knows that it is complete. */
	else if (job && job->state == BLOCK_JOB_CONCLUDED && block_job_dismiss(jobs, job) == 0)
		domain_ask(d, "blockdev-del", json_pack("{s:s}", "node-name", name), domain_minor_done);
}

/* ---- once per pass ---- */

static void fill_take_goals(struct domain *d)
{
	struct fills *fills = fills_of(d);

	for (struct fill **p = &fills->first; *p;) {
		struct fill *f = *p;
		if (host_fill_goal(d->host,
				   &(const Gantry__Disk){.pool = f->volume->pool, .volume = f->volume->name})) {
			p = &f->next;
			continue;
		}
		*p = f->next;
		fills->look_ms = 0;
		fill_drop(f);
		if (!fills->first)
			domain_job_end(d, JOB_LIVE_RESTORE);
	}
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		const Gantry__Volume *v = host_fill_goal(d->host, d->spec->disks[i]);
		struct fill *f;

		if (!v || fill_of(d, d->spec->disks[i]->vdev))
			continue;
		f = mem_alloc(sizeof(*f));
		f->domain = d;
		f->volume = pb_clone(v);
		f->vdev = str_dup(d->spec->disks[i]->vdev);
		f->begun_ms = host_now_ms(d->host);
		f->total_bytes = v->size_bytes;
		f->next = fills->first;
		fills->first = f;
		domain_job_begin(d, JOB_LIVE_RESTORE);
	}
}

bool domain_fill_first(struct domain *d)
{
	struct err err;

	fill_take_goals(d);
	if (!fills_of(d)->first)
		return false;
	fills_of(d)->launches = true;
	if (domain_record_make_dir(d->uuid, 0, &err) < 0)
		log_error("domain %s: %s", d->name, err.text);
	host_wake(d->host);
	return true;
}

static void fill_launch(struct domain *d)
{
	struct fills *fills = fills_of(d);

	for (const struct fill *f = fills->first; f; f = f->next)
		if (!f->serves)
			return;
	for (struct fill *f = fills->first; f; f = f->next)
		str_set(&f->trouble, NULL);
	fills->launches = false;
	domain_launch(d);
}

static void tend(struct domain *d)
{
	struct fills *fills = fills_of(d);
	uint64_t now = host_now_ms(d->host);
	struct block_jobs *jobs;

	fills->launches = fills->launches && d->life.actual == ACTUAL_STARTING;
	if (!fills->launches && !domain_has_qemu(d))
		return;
	fill_take_goals(d);
	for (struct fill *f = fills->first; f; f = f->next) {
		if (!f->server && !f->complete && now >= f->again_ms)
			fill_serve(f);
		else if (f->server && !f->complete && !(f->serves && fills->launches))
			fill_check_progress(f, now - f->moved_ms);
		fill_say(f, now);
	}
	if (fills->launches) {
		fill_launch(d);
		return;
	}
	if ((d->life.actual != ACTUAL_RUNNING && d->life.actual != ACTUAL_PAUSED) || domain_lacks_disks(d) ||
	    domain_job_is_busy(d, JOB_LIVE_RESTORE))
		return;
	jobs = qemu_process_block_jobs(d->qemu);
	if (fills->first)
		block_jobs_poll(jobs, now, LOOK_MS / 2);
	if (!block_jobs_load(jobs) || now < fills->look_ms || (!fills->first && !jobs->first))
		return;
	fills->look_ms = now + LOOK_MS;
	for (size_t i = 0; i < d->spec->n_disks; i++)
		fill_reconcile_disk(d, d->spec->disks[i], jobs);
}

/* ---- reports ---- */

static const char *reason(const struct domain *d)
{
	for (const struct fill *f = fills_of(d)->first; f; f = f->next)
		if (f->said)
			return f->said;
	return NULL;
}

static void report(const struct domain *d, Gantry__DomainReport *report)
{
	report->still |= d->life.actual == ACTUAL_RUNNING && reason(d) != NULL;
}

/* Of all disks of the domain, because one task waits for them. */
static Gantry__MigrationProgress *fill_progress(const struct domain *d, uint64_t task_id)
{
	Gantry__MigrationProgress *p = PB_NEW(Gantry__MigrationProgress, gantry__migration_progress__init);

	p->task_id = task_id;
	for (const struct fill *f = fills_of(d)->first; f; f = f->next) {
		p->total_bytes += f->total_bytes;
		p->transferred_bytes += f->done_bytes;
		p->elapsed_ms = host_now_ms(d->host) - f->begun_ms;
	}
	p->remaining_bytes = p->total_bytes - p->transferred_bytes;
	p->throughput_bytes_per_s = p->elapsed_ms ? p->transferred_bytes * 1000 / p->elapsed_ms : 0;
	pb_set_string(&p->note, "copied");
	return p;
}

void domain_fill_report(const struct host *h, Gantry__AgentReport *report, bool changing)
{
	for (const struct domain *d = h->domains; d; d = d->next) {
		for (const struct fill *f = fills_of(d)->first; f; f = f->next) {
			Gantry__VolumeReport *r;

			if (!f->complete && !changing)
				continue;
			r = PB_NEW(Gantry__VolumeReport, gantry__volume_report__init);
			pb_set_string(&r->pool, f->volume->pool);
			pb_set_string(&r->name, f->volume->name);
			r->task_id = f->volume->fill_task;
			r->ok = f->complete;
			r->progress = f->complete ? NULL : fill_progress(d, r->task_id);
			PB_APPEND(report, volumes, r);
		}
	}
}

const struct domain_part domain_fill_part = {
	.size = sizeof(struct fills), .tend = tend, .reason = reason, .report = report, .forget = forget};
