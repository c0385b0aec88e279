/* A disk moves to another pool while its guest runs.
 *
 *   ACQUIRE_LEASE -> CHECK -> OPEN_TARGET -> COPY -> PAUSE_GUEST -> COMPLETE_JOB -> CLOSE_TARGET -> COPY_NVRAM
 *       -> AWAIT_COMMIT -> QUERY_DRIVE -> PIVOT -> CLOSE_SOURCE -> RELEASE_SOURCE -> PIVOTED
 *   after a failure before AWAIT_COMMIT, the guest continues with the old volume:
 *       CANCEL -> DISCARD_TARGET -> RELEASE_TARGET -> FAILED
 *
 * QEMU copies the existing data, and sends whatever the guest writes meanwhile to both volumes. That alone is not
 * enough: a write that fails on the copy is acknowledged to the guest anyway, and a flush of the guest does not reach
 * the copy. So when both are equal the guest is paused, QEMU ends the copy (which flushes it and reports whether that
 * worked) and closes it. From then on neither changes until the cluster has decided which one is the disk, so the
 * decision cannot be wrong, whoever fails around it: `mirrored_task` on record keeps a restarted agent from resuming
 * the guest before that. The price is a pause like that of a migration: some ten QMP commands and one commit.
 *
 * The UEFI variables are beside the first volume: they move with it, copied while the guest is paused.
 *
 * The decision is what the goal's specification says, not whether the task still exists. */
#include "agent/daemon/guest/domain_mirror.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/daemon/domain/domain_firmware.h"
#include "agent/daemon/domain/domain_nfs.h"
#include "agent/daemon/domain/domain_record.h"
#include "agent/daemon/domain/domain_tuning.h"
#include "agent/daemon/domain/job_slot.h"
#include "agent/daemon/guest/domain_io.h"
#include "hypervisor/qemu/qemu_mirror.h"
#include "hypervisor/qemu/qemu_plug.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/fault.h"
#include "lib/base/log.h"
#include "lib/cluster/firmware_store.h"
#include "lib/cluster/pool_kind.h"
#include "lib/pb/pb.h"
#include "lib/spec/spec.h"
#include "lib/base/paths.h"
#include "lib/base/atomic_file.h"
#include "hypervisor/qemu/run_state.h"

enum phase {
	PHASE_ACQUIRE_LEASE,
	PHASE_CHECK,
	PHASE_OPEN_TARGET,
	PHASE_COPY,
	PHASE_PAUSE_GUEST,
	PHASE_COMPLETE_JOB,
	PHASE_CLOSE_TARGET,
	PHASE_COPY_NVRAM,
	PHASE_AWAIT_COMMIT,
	PHASE_QUERY_DRIVE,
	PHASE_PIVOT,
	PHASE_CLOSE_SOURCE,
	PHASE_RELEASE_SOURCE,
	PHASE_PIVOTED,
	PHASE_CANCEL,
	PHASE_DISCARD_TARGET,
	PHASE_RELEASE_TARGET,
	PHASE_FAILED,
	PHASES
};

struct domain_mirror {
	uint64_t task_id;
	Gantry__Disk *from, *to;
	uint64_t speed;
	enum phase phase;
	struct qemu_steps steps;
	size_t step;
	bool ending;	    /* COMPLETE_JOB, CANCEL: QEMU was told to end the job */
	bool record_stale;  /* the pause has ended, but the domain's record still has mirrored_task */
	bool firmware;	    /* the UEFI variables are beside this disk */
	bool firmware_turn; /* ACQUIRE_LEASE, RELEASE_*: the disk's lease is done, and theirs is next */
	uint64_t again_ms, began_ms, copying_ms, stopped_ms;
	uint64_t total_bytes, done_bytes;
	struct err err;
};

/* ---- reports ---- */

static bool disk_is_volume(const Gantry__Disk *disk, const Gantry__Volume *v)
{
	return strcmp(disk->volume, v->name) == 0 && strcmp(disk->pool, v->pool) == 0;
}

bool host_domains_use_volume(const struct host *h, const Gantry__Volume *v)
{
	for (const struct domain *d = h->domains; d; d = d->next) {
		if (d->life.actual == ACTUAL_ABSENT)
			continue;
		if (d->mirror && d->mirror->phase != PHASE_PIVOTED && d->mirror->phase != PHASE_FAILED &&
		    (disk_is_volume(d->mirror->from, v) || disk_is_volume(d->mirror->to, v)))
			return true;
		for (size_t i = 0; d->spec && i < d->spec->n_disks; i++)
			if (disk_is_volume(d->spec->disks[i], v))
				return true;
	}
	return false;
}

void domain_mirror_report(const struct domain *d, Gantry__DomainReport *report)
{
	const struct domain_mirror *m = d->mirror;

	if (!m || !domain_has_qemu(d) ||
	    (m->phase != PHASE_AWAIT_COMMIT && m->phase != PHASE_PIVOTED && m->phase != PHASE_FAILED))
		return;
	report->move_task = m->task_id;
	report->move_whole = m->phase == PHASE_AWAIT_COMMIT;
	report->move_switched = m->phase == PHASE_PIVOTED;
	report->move_failed = m->phase == PHASE_FAILED;
	if (report->move_failed)
		pb_set_string(&report->move_reason, m->err.text);
}

bool host_has_active_disk_mirror(const struct host *h)
{
	for (const struct domain *d = h->domains; d; d = d->next)
		if (d->mirror)
			return true;
	return false;
}

void domain_mirror_report_progress(const struct host *h, Gantry__AgentReport *report, bool changing)
{
	for (const struct domain *d = h->domains; d; d = d->next) {
		const struct domain_mirror *m = d->mirror;
		Gantry__ImageReport *r;
		Gantry__MigrationProgress *p;

		if (!m || m->phase != PHASE_COPY || !changing)
			continue;
		r = PB_NEW(Gantry__ImageReport, gantry__image_report__init);
		p = r->progress = PB_NEW(Gantry__MigrationProgress, gantry__migration_progress__init);
		p->task_id = m->task_id;
		p->total_bytes = m->total_bytes;
		p->transferred_bytes = m->done_bytes;
		p->remaining_bytes = m->total_bytes - m->done_bytes;
		p->elapsed_ms = host_now_ms(h) - m->began_ms;
		p->throughput_bytes_per_s = p->elapsed_ms ? m->done_bytes * 1000 / p->elapsed_ms : 0;
		pb_set_string(&p->note, "copies");
		PB_APPEND(report, images, r);
	}
}

#define RETRY_MS 200
#define POLL_MS 200 /* while copying */

static void mirror_set_phase(struct domain *d, enum phase phase)
{
	struct domain_mirror *m = d->mirror;

	qemu_steps_clear(&m->steps);
	m->phase = phase;
	m->step = 0;
	m->again_ms = 0;
	m->ending = m->firmware_turn = false;
	m->copying_ms = phase == PHASE_COPY ? host_now_ms(d->host) : m->copying_ms;
	host_schedule_reconcile(d->host);
}

/* A failure before the cluster knows that the copy is complete: the domain keeps the old volume. */
static void mirror_fail(struct domain *d, const char *reason)
{
	struct domain_mirror *m = d->mirror;

	err_set(&m->err, EIO, "domain '%s': disk %s cannot move to pool '%s': %s", d->name, m->from->vdev, m->to->pool,
		reason);
	log_warning("%s", m->err.text);
	mirror_set_phase(d, PHASE_CANCEL);
}

static void clear_disk_mirror_state(struct domain *d)
{
	struct domain_mirror *m = d->mirror;

	if (!m)
		return;
	qemu_steps_clear(&m->steps);
	gantry__disk__free_unpacked(m->from, NULL);
	gantry__disk__free_unpacked(m->to, NULL);
	free(m);
	d->mirror = NULL;
	domain_job_end(d, JOB_VOLUME_MOVE);
}

static void mirror_schedule_retry(struct domain *d)
{
	d->mirror->again_ms = host_now_ms(d->host) + RETRY_MS;
}

/* ---- the record: it exists while QEMU may have the job, or both volumes ---- */

static char *mirror_state_file_path(const struct domain *d)
{
	return str_printf(PATH_DOMAINS "/%s/move", d->uuid);
}

static int mirror_write_state_file(const struct domain *d, struct err *err)
{
	const struct domain_mirror *m = d->mirror;
	json_t *record =
		json_pack("{s:I, s:I, s:s, s:s, s:s}", "task", (json_int_t)m->task_id, "speed", (json_int_t)m->speed,
			  "from", m->from->pool, "volume", m->from->volume, "to", m->to->pool);
	_cleanup_free_ char *path = mirror_state_file_path(d), *text = json_dumps(record, 0);

	json_decref(record);
	return atomic_file_write(path, text, strlen(text), 0600, err);
}

static void mirror_remove_state_file(const struct domain *d)
{
	_cleanup_free_ char *path = mirror_state_file_path(d);

	unlink(path);
}

/* ---- a list of steps --------------------------------------------------------------------- */

static void mirror_on_qmp_reply(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	struct domain_mirror *m = d->mirror;
	enum qemu_step_result result = qemu_plug_classify_qmp_reply(m->steps.v[m->step].kind, rc);

	if (result == QEMU_STEP_DONE) {
		m->step++;
	} else if (result == QEMU_STEP_FAILED && m->phase < PHASE_AWAIT_COMMIT) {
		mirror_fail(d, err->text);
	} else {
		/* After the decision there is no way back: the steps are repeated from the first one, for as long as it
		 * takes. */
		log_warning("domain %s: %s: %s", d->name, m->steps.v[m->step].command, err->text);
		if (m->phase == PHASE_PIVOT)
			mirror_set_phase(d, PHASE_QUERY_DRIVE);
		mirror_schedule_retry(d);
	}
}

/* Returns true if all steps are done. */
static bool mirror_run_qmp_steps(struct domain *d)
{
	struct domain_mirror *m = d->mirror;
	const struct qemu_step *step = &m->steps.v[m->step];

	if (m->step >= m->steps.n)
		return true;
	if (!step->opens) {
		domain_job_send_qmp(d, JOB_VOLUME_MOVE, step->command, qemu_step_qmp_args(step), mirror_on_qmp_reply);
		return false;
	}
	/* The file is opened with the agent's rights: QEMU has its own user. */
	domain_job_send_qmp_file(d, JOB_VOLUME_MOVE, step->command, json_incref(step->args), step->opens,
				 qemu_step_open_flags(step), mirror_on_qmp_reply);
	return false;
}

/* ---- leases ---------------------------------------------------------------------------------- */

static size_t mirror_disk_index(const Gantry__DomainSpec *spec, const char *vdev)
{
	size_t i = 0;

	while (i < spec->n_disks && strcmp(spec->disks[i]->vdev, vdev) != 0)
		i++;
	return i;
}

static bool is_disk_move_still_requested(const struct domain *d, const Gantry__DomainGoal *goal)
{
	return goal && goal->volume_move && goal->volume_move->id == d->mirror->task_id;
}

/* Whether the cluster has decided that the disk is in the new pool. */
static bool is_disk_move_committed(const struct domain *d, const Gantry__DomainGoal *goal)
{
	size_t i = goal ? mirror_disk_index(goal->spec, d->mirror->to->vdev) : 0;

	return goal && i < goal->spec->n_disks && strcmp(goal->spec->disks[i]->pool, d->mirror->to->pool) == 0;
}

static bool mirror_has_pivoted(const struct domain *d)
{
	size_t i = mirror_disk_index(d->spec, d->mirror->to->vdev);

	return i < d->spec->n_disks && strcmp(d->spec->disks[i]->pool, d->mirror->to->pool) == 0;
}

/* After the disk's lease follows that of the UEFI variables, if they move too. */
static bool mirror_advance_to_nvram_lease(struct domain *d)
{
	struct domain_mirror *m = d->mirror;

	if (!m->firmware || m->firmware_turn)
		return false;
	m->firmware_turn = true;
	host_schedule_reconcile(d->host);
	return true;
}

static void mirror_on_lease_acquired(void *data, int rc, const struct err *err)
{
	struct domain *d = data;

	if (rc == 0 && mirror_advance_to_nvram_lease(d))
		return;
	if (rc == 0)
		mirror_set_phase(d, mirror_has_pivoted(d)   ? PHASE_CLOSE_SOURCE
				    : d->mirrored_task != 0 ? PHASE_AWAIT_COMMIT
							    : PHASE_CHECK);
	else if (d->mirrored_task == 0 && !mirror_has_pivoted(d))
		mirror_fail(d, err->text);
	else
		mirror_schedule_retry(d);
}

static void mirror_acquire_disk_lease(struct domain *d)
{
	struct domain_call *call;
	struct domain_mirror *m = d->mirror;
	struct err err;
	int rc;

	/* If the previous agent ended after the switch, the lease of the old volume is left, which this agent never
	 * took. */
	const Gantry__Disk *disk = mirror_has_pivoted(d) ? m->from : m->to;
	const Gantry__Pool *pool = storage_find_pool(d->host->storage, disk->pool);
	/* The domain's next host would not take the lease of a read-only disk over, and so never release it. A logical
	 * volume needs its lock to be written. */
	if (!m->firmware_turn && !storage_disk_needs_lease(disk) && pool && !pool_kind_is_block(pool)) {
		mirror_on_lease_acquired(d, 0, NULL);
		return;
	}
	call = domain_call_new_async(d, JOB_VOLUME_MOVE, mirror_on_lease_acquired);
	rc = domain_call_end_if_start_failed(
		call, m->firmware_turn
			      ? storage_leases_add_nvram(d->leases, disk->pool, domain_call_run_callback, call, &err)
			      : storage_leases_add_disk(d->leases, disk, domain_call_run_callback, call, &err));
	if (rc == -EBUSY)
		mirror_schedule_retry(d);
	else if (rc < 0)
		mirror_on_lease_acquired(d, rc, &err);
}

static void mirror_finish_lease_release(struct domain *d)
{
	if (mirror_advance_to_nvram_lease(d))
		return;
	mirror_remove_state_file(d);
	mirror_set_phase(d, d->mirror->phase == PHASE_RELEASE_SOURCE ? PHASE_PIVOTED : PHASE_FAILED);
}

static void mirror_on_lease_released(void *data, int rc, const struct err *err)
{
	struct domain *d = data;

	if (rc == 0) {
		mirror_finish_lease_release(d);
		return;
	}
	log_warning("domain %s: the lease of a volume that it no longer uses: %s", d->name, err->text);
	if (d->mirror->phase == PHASE_RELEASE_SOURCE)
		mirror_set_phase(d, PHASE_CLOSE_SOURCE);
	mirror_schedule_retry(d);
}

static void mirror_release_disk_lease(struct domain *d, const Gantry__Disk *disk)
{
	struct domain_call *call;
	int rc;

	call = domain_call_new_async(d, JOB_VOLUME_MOVE, mirror_on_lease_released);
	rc = domain_call_end_if_start_failed(
		call, d->mirror->firmware_turn
			      ? storage_leases_remove_nvram(d->leases, disk->pool, domain_call_run_callback, call)
			      : storage_leases_remove_disk(d->leases, disk, domain_call_run_callback, call));
	if (rc == 0)
		return;
	mirror_finish_lease_release(d);
}

/* ---- the copy -------------------------------------------------------------------------------- */

static int mirror_plan_qmp_steps(struct domain *d, bool copy, enum qemu_drive_state drive, struct err *err)
{
	struct domain_mirror *m = d->mirror;
	size_t at = mirror_disk_index(d->spec, m->to->vdev);
	struct qemu_args_disk *disks = mem_alloc((d->spec->n_disks + 1) * sizeof(*disks));
	_cleanup_free_ char *uri = NULL,
			    *uefi_vars = m->firmware && !copy ? domain_firmware_pool_nvram_uri(d, m->to->pool) : NULL;
	const struct qemu_args_host host = {.disks = disks, .uid = d->uid, .uefi_vars = uefi_vars};
	Gantry__DomainSpec *spec = pb_clone(d->spec);
	int rc = at < d->spec->n_disks ? domain_disk_uri(d, m->to, &uri, err)
				       : err_set(err, ENOENT, "the domain no longer has this disk");

	if (rc == 0)
		rc = domain_nfs_prepare_hotplug(d, m->to, err);
	if (rc == 0) {
		disks[at].uri = uri;
		pb_set_string(&spec->disks[at]->pool, m->to->pool);
		spec->disks[at]->format = m->to->format;
		domain_tuning_for_disk(d, spec->disks[at], &disks[at]);
		rc = copy ? qemu_mirror_plan_start(spec, at, &host, m->speed, &m->steps, err)
			  : qemu_mirror_plan_pivot(spec, at, &host, drive, &m->steps, err);
	}
	gantry__domain_spec__free_unpacked(spec, NULL);
	free(disks);
	return rc;
}

/* The copy that a previous agent has begun continues, unless it was complete: the guest may have written since. */
static void mirror_start_or_adopt_block_job(struct domain *d, struct block_jobs *jobs)
{
	struct block_job *job = block_jobs_find(jobs, QEMU_MIRROR_JOB);
	struct err why;

	if (d->spec->io_threads) {
		mirror_fail(d, SPEC_IOTHREADS_BLOCKER);
	} else if (!job) {
		mirror_set_phase(d, PHASE_OPEN_TARGET);
		if (mirror_write_state_file(d, &why) < 0 ||
		    mirror_plan_qmp_steps(d, true, QEMU_DRIVE_ATTACHED, &why) < 0)
			mirror_fail(d, why.text);
	} else if (job->state < BLOCK_JOB_ENDING) {
		mirror_set_phase(d, PHASE_COPY);
	} else if (job->state == BLOCK_JOB_CONCLUDED) {
		block_job_dismiss(jobs, job);
	}
}

static void mirror_job_failed(struct domain *d, const struct block_job *job)
{
	mirror_fail(d, job && job->error ? job->error : "QEMU has cancelled the copy");
}

static void mirror_on_job_ready(struct domain *d)
{
	log_info("domain %s: disk %s is copied, after %" PRIu64 " ms", d->name, d->mirror->to->vdev,
		 host_now_ms(d->host) - d->mirror->copying_ms);
	mirror_set_phase(d, PHASE_PAUSE_GUEST);
}

static void mirror_poll_block_job(struct domain *d, struct block_jobs *jobs)
{
	struct block_job *job = block_jobs_find(jobs, QEMU_MIRROR_JOB);

	if (!job || job->error || job->state >= BLOCK_JOB_ENDING) {
		mirror_job_failed(d, job);
	} else if (job->state == BLOCK_JOB_READY) {
		mirror_on_job_ready(d);
	} else {
		d->mirror->total_bytes = job->total_bytes;
		d->mirror->done_bytes = job->done_bytes;
		block_jobs_poll(jobs, host_now_ms(d->host), POLL_MS);
	}
}

/* ---- the pause ----------------------------------------------------------------------------------- */

static void mirror_on_guest_paused(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;

	if (rc == 0)
		mirror_set_phase(d, PHASE_COMPLETE_JOB);
	else
		mirror_fail(d, err->text);
}

static void mirror_pause_guest(struct domain *d)
{
	fault_point("move.ready");
	d->mirror->stopped_ms = host_now_ms(d->host);
	domain_job_send_qmp(d, JOB_VOLUME_MOVE, "stop", NULL, mirror_on_guest_paused);
}

/* Finishing a job that is ready leaves a flushed copy of this moment, or an error. */
static void mirror_complete_job(struct domain *d, struct block_jobs *jobs)
{
	struct block_job *job = block_jobs_find(jobs, QEMU_MIRROR_JOB);
	struct domain_mirror *m = d->mirror;

	/* A job that a previous agent finished may have ended before this pause, and lacks the writes since. */
	if (!job || job->error || (!m->ending && job->state != BLOCK_JOB_READY)) {
		mirror_job_failed(d, job);
	} else if (job->state == BLOCK_JOB_READY && !job->finishing) {
		fault_point("move.paused");
		m->ending = block_job_finish_mirror(jobs, job) == 0;
		fault_point("move.finishing");
	} else if (job->state != BLOCK_JOB_CONCLUDED) {
		block_jobs_poll(jobs, host_now_ms(d->host), POLL_MS);
	} else {
		mirror_set_phase(d, PHASE_CLOSE_TARGET);
		qemu_mirror_plan_close_target(m->to, &m->steps);
	}
}

/* Returns true when the concluded job and its target are gone. A job reappears if QEMU has not dismissed it. */
static bool mirror_close_target(struct domain *d, struct block_jobs *jobs)
{
	struct block_job *job = block_jobs_find(jobs, QEMU_MIRROR_JOB);

	return (!job || block_job_dismiss(jobs, job) == 0) && mirror_run_qmp_steps(d);
}

static void mirror_record_copy_complete(struct domain *d)
{
	struct err err;

	fault_point("move.closed");
	d->mirrored_task = d->mirror->task_id;
	if (domain_record_write_state_file(d, &err) == 0) {
		fault_point("move.recorded");
		mirror_set_phase(d, PHASE_AWAIT_COMMIT);
		return;
	}
	d->mirrored_task = 0;
	mirror_fail(d, err.text);
}

static void mirror_on_nvram_copied(void *data, int rc, const struct err *err)
{
	struct domain *d = data;

	if (rc == 0)
		mirror_record_copy_complete(d);
	else
		mirror_fail(d, err->text);
}

static void mirror_copy_nvram(struct domain *d)
{
	struct domain_call *call;
	struct domain_mirror *m = d->mirror;
	struct err err;

	if (!m->firmware) {
		mirror_record_copy_complete(d);
		return;
	}
	call = domain_call_new_async(d, JOB_VOLUME_MOVE, mirror_on_nvram_copied);
	if (domain_call_end_if_start_failed(call, domain_firmware_copy_nvram(d, m->from->pool, m->to->pool,
									     domain_call_run_callback, call, &err)) < 0)
		mirror_fail(d, err.text);
}

/* ---- after the decision ---------------------------------------------------------------------------- */

/* A new agent needs the move's record, and both volumes, for as long as the domain's record has mirrored_task. So the
 * move does not advance until this has succeeded. The guest runs meanwhile. */
static void mirror_record_outcome(struct domain *d)
{
	struct err err;
	int rc = domain_record_write_state_file(d, &err);

	if (rc == 0)
		mirror_remove_state_file(d);
	else if (!d->mirror->record_stale)
		log_error("domain %s: its volume move waits until its record can be written: %s", d->name, err.text);
	d->mirror->record_stale = rc < 0;
}

static void mirror_end_guest_pause(struct domain *d)
{
	d->mirrored_task = 0;
	mirror_record_outcome(d);
	log_notice("domain %s: disk %s is in pool %s; the guest was paused for %" PRIu64 " ms", d->name,
		   d->mirror->to->vdev, d->spec->disks[mirror_disk_index(d->spec, d->mirror->to->vdev)]->pool,
		   d->mirror->stopped_ms ? host_now_ms(d->host) - d->mirror->stopped_ms : 0);
}

static void mirror_await_cluster_commit(struct domain *d, const Gantry__DomainGoal *goal)
{
	if (is_disk_move_committed(d, goal)) {
		fault_point("move.committed");
		mirror_set_phase(d, PHASE_QUERY_DRIVE);
	} else if (goal && !is_disk_move_still_requested(d, goal)) {
		mirror_end_guest_pause(d);
		mirror_set_phase(d, PHASE_RELEASE_TARGET);
	}
}

static void mirror_plan_pivot_on_reply(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	const char *node = rc == 0 ? json_string_value(ret) : NULL;
	bool known = node || rc == -ENOENT;
	enum qemu_drive_state drive = QEMU_DRIVE_UNPLUGGED;
	struct err why;

	if (node)
		drive = qemu_mirror_is_disk_block_node(d->mirror->to, node) ? QEMU_DRIVE_ATTACHED : QEMU_DRIVE_DETACHED;
	if (known)
		mirror_set_phase(d, PHASE_PIVOT);
	/* A previous agent may have resumed the guest after a switch that it could not record. */
	if (known && d->mirror->stopped_ms == 0)
		qemu_steps_add_command(&d->mirror->steps, QEMU_STEP_REQUIRED, "stop", NULL);
	if (known && mirror_plan_qmp_steps(d, false, drive, &why) == 0)
		return;
	log_warning("domain %s: disk %s waits for its new volume: %s", d->name, d->mirror->to->vdev,
		    known ? why.text
		    : err ? err->text
			  : "QEMU does not list its block nodes");
	mirror_set_phase(d, PHASE_QUERY_DRIVE);
	mirror_schedule_retry(d);
}

static void mirror_on_pivoted(struct domain *d)
{
	size_t at = mirror_disk_index(d->spec, d->mirror->to->vdev);
	struct err err;

	fault_point("move.switched");
	pb_set_string(&d->spec->disks[at]->pool, d->mirror->to->pool);
	d->spec->disks[at]->format = d->mirror->to->format;
	if (d->mirror->firmware && domain_firmware_write_helper_config(d, &err) < 0)
		log_error("domain %s: its TPM cannot follow the disk: %s", d->name, err.text);
	mirror_end_guest_pause(d);
	mirror_set_phase(d, PHASE_CLOSE_SOURCE);
}

static void mirror_close_passed_fds(struct domain *d, const Gantry__Disk *disk)
{
	_cleanup_free_ char *uri = NULL,
			    *uefi_vars = d->mirror->firmware ? domain_firmware_pool_nvram_uri(d, disk->pool) : NULL;
	struct err err;

	if (domain_disk_uri(d, disk, &uri, &err) == 0)
		qemu_plug_plan_remove_fdset(uri, &d->mirror->steps);
	if (uefi_vars)
		qemu_plug_plan_remove_fdset(uefi_vars, &d->mirror->steps);
}

/* QEMU closes the old files once the guest runs. For a guest that a user has paused it may keep them open. */
static void mirror_on_qemu_run_status(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	const Gantry__DomainGoal *goal = d->life.goal;
	bool shall_run = goal && goal->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_RUNNING;

	if (rc < 0 || (shall_run && run_state_from_status(ret).rule != RUN_RULE_RUNS)) {
		mirror_schedule_retry(d);
		return;
	}
	mirror_close_passed_fds(d, d->mirror->from);
	mirror_close_passed_fds(d, d->mirror->to);
	if (d->mirror->steps.n == 0)
		mirror_set_phase(d, PHASE_RELEASE_SOURCE);
}

static void mirror_close_source_volume(struct domain *d)
{
	if (d->mirror->steps.n == 0)
		domain_job_send_qmp(d, JOB_VOLUME_MOVE, "query-status", NULL, mirror_on_qemu_run_status);
	else if (mirror_run_qmp_steps(d))
		mirror_set_phase(d, PHASE_RELEASE_SOURCE);
}

/* ---- the way back ------------------------------------------------------------------------------------ */

static void disk_mirror_cancel(struct domain *d, struct block_jobs *jobs)
{
	struct block_job *job = block_jobs_find(jobs, QEMU_MIRROR_JOB);

	if (job && job->state != BLOCK_JOB_CONCLUDED) {
		d->mirror->ending = block_job_pause_guest_and_cancel(jobs, job) == 0;
	} else {
		mirror_set_phase(d, PHASE_DISCARD_TARGET);
		qemu_mirror_plan_close_target(d->mirror->to, &d->mirror->steps);
	}
}

/* ---- once per pass ------------------------------------------------------------------------------------- */

static void mirror_prepare(struct domain *d, const Gantry__DomainGoal *goal)
{
	/* The guest must not wait for the target of a move that was aborted while no agent ran. */
	if (d->mirrored_task != 0 && !is_disk_move_still_requested(d, goal) && !is_disk_move_committed(d, goal))
		mirror_end_guest_pause(d);
	mirror_acquire_disk_lease(d);
}

static void mirror_advance_phase(struct domain *d, const Gantry__DomainGoal *goal, struct block_jobs *jobs)
{
	struct domain_mirror *m = d->mirror;
	bool cancelled = goal && (!is_disk_move_still_requested(d, goal) || goal->volume_move->cancel_requested);

	switch (m->phase) {
	case PHASE_ACQUIRE_LEASE:
		mirror_prepare(d, goal);
		break;
	case PHASE_CHECK:
		if (cancelled)
			mirror_fail(d, "it was cancelled");
		else
			mirror_start_or_adopt_block_job(d, jobs);
		break;
	case PHASE_OPEN_TARGET:
		if (mirror_run_qmp_steps(d)) {
			fault_point("move.copy");
			mirror_set_phase(d, PHASE_COPY);
		}
		break;
	case PHASE_COPY:
		if (cancelled)
			mirror_fail(d, "it was cancelled");
		else
			mirror_poll_block_job(d, jobs);
		break;
	case PHASE_PAUSE_GUEST:
		mirror_pause_guest(d);
		break;
	case PHASE_COMPLETE_JOB:
		mirror_complete_job(d, jobs);
		break;
	case PHASE_CLOSE_TARGET:
		if (mirror_close_target(d, jobs))
			mirror_set_phase(d, PHASE_COPY_NVRAM);
		break;
	case PHASE_COPY_NVRAM:
		mirror_copy_nvram(d);
		break;
	case PHASE_AWAIT_COMMIT:
		mirror_await_cluster_commit(d, goal);
		break;
	case PHASE_QUERY_DRIVE:
		domain_job_send_qmp(d, JOB_VOLUME_MOVE, "qom-get", qemu_mirror_get_drive_args(m->to),
				    mirror_plan_pivot_on_reply);
		break;
	case PHASE_PIVOT:
		if (mirror_run_qmp_steps(d))
			mirror_on_pivoted(d);
		break;
	case PHASE_CLOSE_SOURCE:
		mirror_close_source_volume(d);
		break;
	case PHASE_RELEASE_SOURCE:
		mirror_release_disk_lease(d, m->from);
		break;
	case PHASE_CANCEL:
		disk_mirror_cancel(d, jobs);
		break;
	case PHASE_DISCARD_TARGET:
		if (mirror_close_target(d, jobs))
			mirror_set_phase(d, PHASE_RELEASE_TARGET);
		break;
	case PHASE_RELEASE_TARGET:
		mirror_release_disk_lease(d, m->to);
		break;
	default:
		if (!is_disk_move_still_requested(d, goal))
			clear_disk_mirror_state(d);
	}
}

/* Finds `from` and `to` of the disk that is volume `name` in pool `old` or, after the switch, in `new`. */
static bool mirror_create_for_volume(struct domain *d, const char *old, const char *name, const char *new)
{
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		const Gantry__Disk *disk = d->spec->disks[i];

		if (strcmp(disk->volume, name) != 0 || (strcmp(disk->pool, old) != 0 && strcmp(disk->pool, new) != 0))
			continue;
		domain_job_begin(d, JOB_VOLUME_MOVE);
		d->mirror = mem_alloc(sizeof(*d->mirror));
		d->mirror->from = pb_clone(disk);
		d->mirror->to = pb_clone(disk);
		pb_set_string(&d->mirror->from->pool, old);
		pb_set_string(&d->mirror->to->pool, new);
		d->mirror->to->format = pool_kind_volume_format(storage_find_pool(d->host->storage, new), disk->format);
		d->mirror->firmware =
			firmware_has_nvram_store(d->spec) && firmware_find_disk_in_nvram_pool(d->spec) == disk;
		d->mirror->began_ms = host_now_ms(d->host);
		return true;
	}
	return false;
}

/* Continues the move of a previous agent, also if its task has ended meanwhile. Otherwise its job would stay in QEMU,
 * and the next move would take it for its own. */
static void mirror_recover_after_restart(struct domain *d)
{
	_cleanup_free_ char *path = mirror_state_file_path(d);
	json_t *record = json_load_file(path, 0, NULL);
	const char *from, *volume, *to;
	json_int_t task, speed;

	if (json_unpack(record, "{s:I, s:I, s:s, s:s, s:s}", "task", &task, "speed", &speed, "from", &from, "volume",
			&volume, "to", &to) == 0 &&
	    mirror_create_for_volume(d, from, volume, to)) {
		d->mirror->task_id = (uint64_t)task;
		d->mirror->speed = (uint64_t)speed;
		log_notice("domain %s: a previous agent began to move disk %s to pool %s", d->name, d->mirror->to->vdev,
			   to);
	}
	json_decref(record);
}

static void disk_mirror_begin(struct domain *d, const Gantry__Task *task)
{
	_cleanup_free_ char *old = str_dup(task->volume);
	char *name = strchr(old, '/');

	if (name)
		*name++ = '\0';
	if (!name || !mirror_create_for_volume(d, old, name, task->move_to))
		return;
	d->mirror->task_id = task->id;
	d->mirror->speed = task->bandwidth_bytes_per_s;
	log_notice("domain %s: task %" PRIu64 " moves disk %s to pool %s", d->name, task->id, d->mirror->to->vdev,
		   d->mirror->to->pool);
}

static void reconcile_disk_mirror(struct domain *d)
{
	const Gantry__DomainGoal *goal = d->life.goal;

	if (domain_job_has_pending_call(d, JOB_VOLUME_MOVE))
		return;
	if (!domain_has_qemu(d)) {
		d->mirrored_task = 0;
		clear_disk_mirror_state(d);
		return;
	}
	if (!d->mirror && domain_job_is_active(d, JOB_CLEANUP))
		mirror_recover_after_restart(d);
	if (!d->mirror && goal && goal->volume_move &&
	    domain_job_may_begin(d, JOB_VOLUME_MOVE, domain_io_error_message(d)))
		disk_mirror_begin(d, goal->volume_move);
	if (d->mirror && d->mirror->record_stale)
		mirror_record_outcome(d);
	/* An I/O error of the guest does not hold up a move that has begun. */
	if (d->mirror && !d->mirror->record_stale && host_now_ms(d->host) >= d->mirror->again_ms &&
	    domain_life_is_ready_for_job(&d->life, JOB_VOLUME_MOVE, d->qmp_ready && domain_qmp(d), false) &&
	    block_jobs_ensure_queried(qemu_process_get_block_jobs(d->qemu)))
		mirror_advance_phase(d, goal, qemu_process_get_block_jobs(d->qemu));
}

bool domain_mirror_pauses_guest(const struct domain *d)
{
	const struct domain_mirror *m = d->mirror;

	return d->mirrored_task != 0 || (m && m->phase >= PHASE_PAUSE_GUEST && m->phase < PHASE_CLOSE_SOURCE) ||
	       (m && m->phase == PHASE_CANCEL && m->ending);
}

const struct domain_part domain_mirror_part = {
	.reconcile = reconcile_disk_mirror, .report = domain_mirror_report, .forget = clear_disk_mirror_state};
