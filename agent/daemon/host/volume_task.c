#include "agent/daemon/host/volume_task.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/daemon/domain/domain_call.h"
#include "agent/daemon/domain/volume_backup.h"
#include "agent/daemon/guest/domain_mirror.h"
#include "agent/daemon/host/replica_receivers.h"
#include "agent/daemon/host/volume_export.h"
#include "agent/daemon/host/volume_replicas.h"
#include "lib/base/limits.h"
#include "lib/cluster/firmware_store.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/fault.h"
#include "lib/base/log.h"
#include "lib/cluster/pool_kind.h"
#include "lib/pb/pb.h"
#include "storage/volume.h"

#define AGAIN_MS 1000
#define UNWANTED_AGAIN_MS 10000

struct volume_task {
	struct volume_task *next;
	struct agent *agent;
	Gantry__VolumeGoal *goal;
	Gantry__Volume *volume;	      /* the goal's */
	struct volume_export *export; /* while one runs */
	bool busy, done;
	enum job_kind blocker; /* RESIZING: the job that it waits for */
	uint64_t begun_ms, again_ms;
	char *domain,
		*vdev; /* RESIZING: uuid of the domain whose QEMU is told of the new size; NULL: it runs nowhere */
	/* A disk of a backup is served to qemu-img, which creates the volume from it; NULL: none is. */
	struct backup_program *server;
	bool making, made;
	struct skipped_ranges skipped;
	struct buf last_firmware; /* Volume.firmware_last: what is still to be written */
	size_t stores_copied;	  /* the domain's firmware store, then those of its snapshots */
	int rc;
	struct err err;
};

static bool is_same_volume_task(const Gantry__Volume *x, const Gantry__Volume *y)
{
	return x->task_id == y->task_id && strcmp(x->pool, y->pool) == 0 && strcmp(x->name, y->name) == 0 &&
	       x->state == y->state;
}

/* The first reason counts. */
static void volume_task_record_error(struct volume_task *t, int rc, const struct err *err)
{
	if (rc >= 0 || t->rc < 0)
		return;
	t->rc = rc;
	t->err = *err;
}

static void restore_raw_volume_from_backup(struct volume_task *t);
static void overwrite_firmware_store(struct volume_task *t);

static void volume_task_done(void *data, int rc, const struct err *err)
{
	struct volume_task *t = data;

	if (rc == VOLUME_WAITS) {
		restore_raw_volume_from_backup(t);
		return;
	}
	if (t->making) {
		t->making = false;
		t->made = rc == 0;
		volume_task_record_error(t, rc, err);
		if (t->server) {
			backup_program_stop(t->server);
			return;
		}
		rc = t->rc;
		err = &t->err;
	}
	if (rc == 0 && t->last_firmware.len) {
		overwrite_firmware_store(t);
		return;
	}
	t->busy = false;
	t->again_ms = host_now_ms(&t->agent->host) + UNWANTED_AGAIN_MS;
	t->done = rc == 0 || !t->volume->unwanted;
	t->rc = rc;
	if (rc < 0 && err)
		t->err = *err;
	if (rc < 0)
		log_error("task %" PRIu64 ": volume %s/%s: %s", t->volume->task_id, t->volume->pool, t->volume->name,
			  t->err.text);
	host_schedule_reconcile(&t->agent->host);
}

static void volume_task_create_volume(struct volume_task *t)
{
	struct storage *st = t->agent->host.storage;
	struct err err;
	int rc = storage_volume_run_op(st, t->volume->file ? volume_import_or_export_file : volume_create, t->volume,
				       volume_task_done, t, &err);

	if (rc < 0)
		volume_task_done(t, rc, &err);
}

/* ---- a volume that is created from a backup ---- */

static void on_restore_nbd_server_status(void *data, const Gantry__BackupStep *step)
{
	struct volume_task *t = data;

	struct err err;

	skipped_ranges_add(&t->skipped, t->volume, step);
	/* qemu-img would only say that it cannot read. */
	if (step->n_damage > 0)
		volume_task_record_error(
			t,
			err_set(&err, EBADMSG, "the backup %s: %s",
				step->lost ? "is damaged (--skip-damaged restores the rest)" : "cannot be read",
				step->damage[0]),
			&err);
	if (!step->ready || t->making)
		return;
	t->volume->size_bytes = step->total_bytes;
	t->making = true;
	volume_task_create_volume(t);
}

static void on_restore_nbd_server_exit(void *data, int rc, const Gantry__BackupStep *last, const struct err *err)
{
	struct volume_task *t = data;
	_cleanup_free_ char *socket = volume_restore_socket_path(t->volume);

	unlink(socket);
	t->server = NULL;
	if (!t->made)
		volume_task_record_error(t, rc, err);
	if (!t->making)
		volume_task_done(t, t->rc, &t->err);
}

static int start_volume_restore_helper(struct volume_task *t, Gantry__BackupVerb verb,
				       const struct backup_program_callbacks *callbacks, struct err *err)
{
	_cleanup_free_ char *socket = volume_restore_socket_path(t->volume);

	t->rc = 0;
	t->made = false;
	return volume_backup_start_helper(&t->agent->host, t->volume, verb, socket, true, callbacks, t, &t->server,
					  err);
}

static void on_restored_volume_finalized(void *data, int rc, const struct err *err)
{
	struct volume_task *t = data;

	volume_task_record_error(t, rc, err);
	volume_task_done(t, t->rc, &t->err);
}

static void volume_task_finish_restore(void *data, int rc, const Gantry__BackupStep *last, const struct err *err)
{
	struct volume_task *t = data;
	struct err why;

	t->server = NULL;
	volume_task_record_error(t, rc, err);
	rc = storage_volume_run_op(t->agent->host.storage, rc < 0 ? volume_discard_partial : volume_finalize_creation,
				   t->volume, on_restored_volume_finalized, t, &why);
	if (rc < 0)
		on_restored_volume_finalized(t, rc, &why);
}

static void on_restore_helper_progress(void *data, const Gantry__BackupStep *step)
{
	struct volume_task *t = data;

	skipped_ranges_add(&t->skipped, t->volume, step);
	if (!step->skipped_bytes)
		t->volume->done_bytes = step->done_bytes;
}

/* gantry-backup writes a raw volume itself. */
static void restore_raw_volume_from_backup(struct volume_task *t)
{
	static const struct backup_program_callbacks callbacks = {.on_step = on_restore_helper_progress,
								  .on_end = volume_task_finish_restore};
	struct err err;
	int rc = start_volume_restore_helper(t, GANTRY__BACKUP_VERB__BACKUP_VERB_WRITE, &callbacks, &err);

	if (rc < 0)
		volume_task_finish_restore(t, rc, NULL, &err);
}

static void begin_volume_data_restore(struct volume_task *t)
{
	static const struct backup_program_callbacks callbacks = {.on_step = on_restore_nbd_server_status,
								  .on_end = on_restore_nbd_server_exit};
	const Gantry__Pool *pool = storage_find_pool(t->agent->host.storage, t->volume->pool);
	_cleanup_free_ char *path = pool ? volume_path_during_creation(pool, t->volume) : NULL;
	struct err err;
	int rc = 0;

	/* guest/domain_live_restore.c does the rest. */
	if (path || t->volume->fill_task)
		volume_task_create_volume(t);
	else
		rc = start_volume_restore_helper(t, GANTRY__BACKUP_VERB__BACKUP_VERB_SERVE, &callbacks, &err);
	if (rc < 0)
		volume_task_done(t, rc, &err);
}

static void on_nvram_restored(void *data, int rc, const struct err *err)
{
	if (rc == 0)
		begin_volume_data_restore(data);
	else
		volume_task_done(data, rc, err);
}

static void write_restored_firmware(struct volume_task *t, const void *content, size_t len, storage_cb done)
{
	_cleanup_free_ char *name = str_printf("%s" FIRMWARE_STORE_END, t->volume->firmware_of);
	struct err err;
	int rc = storage_file_put(t->agent->host.storage, &(struct storage_file){t->volume->pool, name}, content, len,
				  done, t, &err);

	if (rc < 0)
		done(t, rc, &err);
}

/* After a failure the cluster has the complete volume deleted, as soon as the storage allows it. */
static void on_firmware_store_overwritten(void *data, int rc, const struct err *err)
{
	struct volume_task *t = data;

	buf_free(&t->last_firmware);
	t->volume->half = rc < 0;
	volume_task_done(t, rc, err);
}

static void overwrite_firmware_store(struct volume_task *t)
{
	write_restored_firmware(t, t->last_firmware.data, t->last_firmware.len, on_firmware_store_overwritten);
}

/* The UEFI variables come first, as for a copy, unless they replace some. */
static void on_restore_backup_manifest(void *data, int rc, const Gantry__BackupStep *last, const struct err *err)
{
	struct volume_task *t = data;
	const ProtobufCBinaryData *firmware = rc == 0 && last->backup ? &last->backup->firmware : NULL;
	bool valid = firmware && firmware_nvram_size_is_valid(firmware->len);

	t->server = NULL;
	if (valid && t->volume->firmware_last)
		buf_append(&t->last_firmware, firmware->data, firmware->len);
	if (valid && !t->volume->firmware_last)
		write_restored_firmware(t, firmware->data, firmware->len, on_nvram_restored);
	else
		on_nvram_restored(t, rc, err);
}

static void volume_task_restore_backup(struct volume_task *t)
{
	static const struct backup_program_callbacks callbacks = {.on_end = on_restore_backup_manifest};
	struct err err;
	int rc;

	/* Another disk may have failed, and then the firmware store has to stay. */
	if (t->volume->firmware_of[0] == '\0' || (t->volume->firmware_last && t->volume->give_up)) {
		begin_volume_data_restore(t);
		return;
	}
	rc = start_volume_restore_helper(t, GANTRY__BACKUP_VERB__BACKUP_VERB_SHOW, &callbacks, &err);
	if (rc < 0)
		volume_task_done(t, rc, &err);
}

/* ---- */

/* The UEFI variables come first: copying them again does no harm. A domain that had never run has none. */
static void copy_next_firmware_store(void *data, int rc, const struct err *err)
{
	struct volume_task *t = data;
	const Gantry__Volume *v = t->volume;
	size_t i = t->stores_copied++;
	struct err why;

	if (rc < 0 && rc != -ENOENT) {
		volume_task_done(t, rc, err);
		return;
	}
	if (!*v->firmware_of || i > v->n_snapshot_tags) {
		volume_task_create_volume(t);
		return;
	}
	_cleanup_free_ char *name = i ? firmware_nvram_snapshot_name(v->firmware_of, v->snapshot_tags[i - 1])
				      : str_printf("%s" FIRMWARE_STORE_END, v->firmware_of);
	rc = storage_file_copy(t->agent->host.storage, &(struct storage_file){v->copy_from, name, false, v->copy_of},
			       &(struct storage_file){v->pool, name}, copy_next_firmware_store, t, &why);
	if (rc < 0)
		volume_task_done(t, rc, &why);
}

/* ---- a volume that is resized ---- */

static const Gantry__Disk *find_domain_disk_of_volume(const struct volume_task *t, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; spec && i < spec->n_disks; i++)
		if (strcmp(spec->disks[i]->pool, t->volume->pool) == 0 &&
		    strcmp(spec->disks[i]->volume, t->volume->name) == 0)
			return spec->disks[i];
	return NULL;
}

static void on_block_resize_reply(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	bool there = domain_is_alive(d);
	struct volume_task *t = agent_containing_host(d->host)->volumes;

	while (t && (!t->busy || !t->domain || strcmp(t->domain, d->uuid) != 0))
		t = t->next;
	if (!t)
		return;
	host_schedule_reconcile(d->host);
	fault_point("volume.resize.told");
	/* If QEMU has ended meanwhile, nobody needs to be told. */
	if (rc < 0 && !there)
		t->busy = false;
	else
		volume_task_done(t, rc, err);
}

/* QEMU learns the size of an NBD export when it connects, and connects again only for a request
 * (findings/qemu-nbd-grows-after-reconnect.sh). */
static void reconnect_qemu_to_replica(struct domain *d, const char *node)
{
	domain_qmp_execute(d, "human-monitor-command",
			   json_pack("{s:s++}", "command-line", "qemu-io ", node, "-file \"read -q 0 512\""),
			   domain_log_qmp_failure);
}

static void resize_qemu_disk_after_volume(void *data, int rc, const struct err *err)
{
	struct volume_task *t = data;
	struct domain *d = t->domain ? host_find_domain(&t->agent->host, t->domain) : NULL;
	_cleanup_free_ char *node = t->vdev ? str_printf("disk-%s", t->vdev) : NULL;

	fault_point("volume.resize.grown");
	if (rc == 0 && d && pool_is_replicated(storage_find_pool(d->host->storage, t->volume->pool)))
		reconnect_qemu_to_replica(d, node);
	if (rc < 0 || !t->domain)
		volume_task_done(t, rc, err);
	else if (!d || domain_qmp_execute(d, "block_resize",
					  json_pack("{s:s, s:I}", "node-name", node, "size",
						    (json_int_t)t->volume->new_size_bytes),
					  on_block_resize_reply) < 0)
		t->busy = false;
	host_schedule_reconcile(&t->agent->host);
}

/* A resize conflicts with the same jobs as any other change. */
static bool volume_resize_waits_for_job(struct volume_task *t, const struct domain *d)
{
	enum job_kind blocker = job_find_blocking_job(&d->life.run.jobs, (struct job_requests){0}, JOB_CHANGE);

	if (blocker != JOB_NONE && blocker != t->blocker)
		log_info("domain %s: job 'resize' waits for job '%s'", d->name, job_kind_name(blocker));
	t->blocker = blocker;
	return blocker != JOB_NONE;
}

/* Waits for a domain that should run here but whose QEMU does not answer (yet): it may have the volume open. */
static void volume_task_resize(struct volume_task *t)
{
	struct host *h = &t->agent->host;
	bool awaited = false;
	struct err err;
	int rc;

	str_set(&t->domain, NULL);
	str_set(&t->vdev, NULL);
	for (size_t i = 0; i < h->goals->n_domains; i++)
		awaited |= find_domain_disk_of_volume(t, h->goals->domains[i]->spec) != NULL;
	for (const struct domain *d = h->domains; d; d = d->next) {
		const Gantry__Disk *disk = domain_has_qemu(d) ? find_domain_disk_of_volume(t, d->spec) : NULL;
		if (!disk)
			continue;
		awaited = !d->qmp_ready || !domain_qmp(d) || domain_has_inactive_disks(d) ||
			  volume_resize_waits_for_job(t, d);
		str_set(&t->domain, d->uuid);
		str_set(&t->vdev, disk->vdev);
	}
	if (awaited)
		return;
	t->busy = true;
	rc = storage_volume_run_op(h->storage, t->domain ? volume_resize_storage_only : volume_resize, t->volume,
				   resize_qemu_disk_after_volume, t, &err);
	if (rc < 0)
		volume_task_done(t, rc, &err);
}

/* ---- */

/* The qemu-img of an agent that was killed may still have the volume open: waits for it. */
static void on_volume_exported_to_file(void *data, int rc, const struct err *err)
{
	struct volume_task *t = data;

	t->export = NULL;
	if (rc == -EAGAIN) {
		t->busy = false;
		t->again_ms = host_now_ms(&t->agent->host) + AGAIN_MS;
		return;
	}
	fault_point("volume.exported");
	volume_task_done(t, rc, err);
}

static int check_volume_is_current(const struct agent *a, const char *pool, const char *name, struct err *err)
{
	return volume_replicas_check_primary(a, pool, name, err) ?: replica_receivers_check_volume(a, pool, name, err);
}

/* Checks the volumes that the task reads or resizes. -EAGAIN: it has to wait. */
static int check_replica_of_volume_task(const struct volume_task *t, struct err *err)
{
	const Gantry__Volume *v = t->volume;

	for (size_t i = 0; i < t->goal->n_other_disks; i++) {
		const Gantry__Volume *other = t->goal->other_disks[i]->volume;
		int rc = check_volume_is_current(t->agent, other->pool, other->name, err);

		if (rc < 0)
			return rc;
	}
	if (v->state == GANTRY__VOLUME_STATE__VOLUME_STATE_CREATING)
		return *v->copy_of ? check_volume_is_current(t->agent, v->copy_from, v->copy_of, err) : 0;
	return v->state == GANTRY__VOLUME_STATE__VOLUME_STATE_DELETING
		       ? 0
		       : check_volume_is_current(t->agent, v->pool, v->name, err);
}

static void volume_task_begin(struct volume_task *t)
{
	struct err err;
	int rc = check_replica_of_volume_task(t, &err);

	if (rc < 0 && rc != -EAGAIN)
		volume_task_done(t, rc, &err);
	if (rc < 0)
		return;
	if (t->volume->state == GANTRY__VOLUME_STATE__VOLUME_STATE_RESIZING) {
		volume_task_resize(t);
		return;
	}
	t->busy = true;
	t->begun_ms = host_now_ms(&t->agent->host);
	/* An existing file of that name is never overwritten: its creation fails. An incomplete one has another name,
	 * and is started again. */
	if (t->volume->state == GANTRY__VOLUME_STATE__VOLUME_STATE_DELETING)
		rc = storage_volume_run_op(t->agent->host.storage, volume_delete, t->volume, volume_task_done, t, &err);
	else if (t->volume->state == GANTRY__VOLUME_STATE__VOLUME_STATE_EXPORTING)
		rc = volume_export_start(&t->agent->host, t->goal, on_volume_exported_to_file, t, &t->export, &err);
	else if (t->volume->adopt)
		rc = storage_volume_run_op(t->agent->host.storage, volume_adopt, t->volume, volume_task_done, t, &err);
	else if (t->volume->backup)
		volume_task_restore_backup(t);
	else
		copy_next_firmware_store(t, 0, NULL);
	if (rc < 0)
		volume_task_done(t, rc, &err);
}

static bool volume_task_is_wanted(const struct agent *a, const struct volume_task *t)
{
	for (size_t i = 0; i < a->host.goals->n_volumes; i++)
		if (is_same_volume_task(a->host.goals->volumes[i]->volume, t->volume))
			return true;
	return false;
}

static void ignore_volume_op_result(void *data, int rc, const struct err *err)
{
}

/* The volume was created, but is no longer wanted: the record of its creator is needed to delete it. */
static bool is_volume_creation_rolled_back(const struct agent *a, const struct volume_task *t)
{
	for (size_t i = 0; i < a->host.goals->n_volumes; i++) {
		const Gantry__Volume *v = a->host.goals->volumes[i]->volume;
		if (v->half && v->half_of == t->volume->task_id && strcmp(v->pool, t->volume->pool) == 0 &&
		    strcmp(v->name, t->volume->name) == 0)
			return true;
	}
	return false;
}

static void volume_task_cancel(struct volume_task *t)
{
	if (t->server && !t->making)
		backup_program_stop(t->server);
	if (t->export)
		volume_export_cancel(t->export);
	else if (t->volume->state == GANTRY__VOLUME_STATE__VOLUME_STATE_CREATING)
		volume_cancel_copy(t->volume);
}

static void prune_unwanted_volume_tasks(struct agent *a)
{
	for (struct volume_task **p = &a->volumes; *p;) {
		struct volume_task *t = *p;
		bool wanted = volume_task_is_wanted(a, t);
		if (t->busy && !wanted)
			volume_task_cancel(t);
		if (t->busy || wanted) {
			p = &t->next;
			continue;
		}
		if (t->done && t->rc == 0 && t->volume->state == GANTRY__VOLUME_STATE__VOLUME_STATE_CREATING &&
		    !is_volume_creation_rolled_back(a, t))
			(void)storage_volume_run_op(a->host.storage, volume_clear_creator_task, t->volume,
						    ignore_volume_op_result, NULL, NULL);
		*p = t->next;
		if (t->volume->state == GANTRY__VOLUME_STATE__VOLUME_STATE_EXPORTING)
			volume_export_forget(t->volume->task_id);
		gantry__volume_goal__free_unpacked(t->goal, NULL);
		free(t->domain);
		free(t->vdev);
		free(t->skipped.list);
		buf_free(&t->last_firmware);
		free(t);
	}
}

/* Tasks that copy or use the volume have to end first. */
static bool volume_task_is_blocked(const struct agent *a, const Gantry__Volume *v)
{
	if (v->state != GANTRY__VOLUME_STATE__VOLUME_STATE_DELETING)
		return false;
	for (const struct volume_task *t = a->volumes; t; t = t->next)
		if (t->busy && strcmp(t->volume->pool, v->pool) == 0 && strcmp(t->volume->name, v->name) == 0)
			return true;
	return host_domains_use_volume(&a->host, v);
}

static bool is_volume_copy(const Gantry__Volume *v)
{
	if (v->state == GANTRY__VOLUME_STATE__VOLUME_STATE_CREATING)
		return !v->give_up && !v->fill_task && (v->file || v->backup || *v->copy_of);
	return v->state == GANTRY__VOLUME_STATE__VOLUME_STATE_EXPORTING && !v->give_up;
}

/* Counts for each pool, so that one that hangs delays no other. A project gets half of the places. */
static bool is_volume_task_limit_reached(const struct agent *a, const Gantry__Volume *v)
{
	const unsigned limit = is_volume_copy(v) ? LIMIT_VOLUME_COPIES : LIMIT_VOLUME_TASKS;
	unsigned all = 0, of_project = 0;

	for (const struct volume_task *t = a->volumes; t; t = t->next) {
		if (!t->busy || is_volume_copy(t->volume) != is_volume_copy(v) || strcmp(t->volume->pool, v->pool) != 0)
			continue;
		all++;
		of_project += v->project_id && t->volume->project_id == v->project_id;
	}
	return all >= limit || of_project >= limit / 2;
}

static void set_backing_uris(const struct agent *a, Gantry__Volume *v, Gantry__Volume *const *overlays, size_t n)
{
	while (v->n_backing_uris) /* only the agent says what a sandbox may read */
		free(v->backing_uris[--v->n_backing_uris]);
	for (size_t i = 0; i < n; i++) {
		const Gantry__Pool *pool = storage_find_pool(a->host.storage, overlays[i]->pool);
		_cleanup_free_ char *uri = pool ? volume_backing_uri(pool, overlays[i]) : NULL;

		if (uri)
			pb_string_append(&v->backing_uris, &v->n_backing_uris, uri);
	}
}

static void resolve_backing_uris(const struct agent *a, Gantry__VolumeGoal *goal)
{
	set_backing_uris(a, goal->volume, goal->overlays, goal->n_overlays);
	for (size_t i = 0; i < goal->n_other_disks; i++) {
		const Gantry__ExportedDisk *disk = goal->other_disks[i];

		set_backing_uris(a, disk->volume, disk->overlays, disk->n_overlays);
	}
}

/* The lease that was in its way may be void by now. */
static void retry_volume_task(struct volume_task *t, const Gantry__Volume *current)
{
	struct err err;

	if (current->give_up && check_replica_of_volume_task(t, &err) == -EAGAIN) {
		volume_task_done(t, err_set(&err, ECANCELED, "it was cancelled"), &err);
		return;
	}
	while (t->volume->n_void_leases)
		PB_REMOVE(t->volume, void_leases, 0);
	for (size_t i = 0; i < current->n_void_leases; i++)
		PB_APPEND(t->volume, void_leases, pb_clone(current->void_leases[i]));
	volume_task_begin(t);
}

void volume_task_reconcile_all(struct agent *a)
{
	if (!a->host.goals)
		return;
	prune_unwanted_volume_tasks(a);
	for (size_t i = 0; i < a->host.goals->n_volumes; i++) {
		const Gantry__Volume *v = a->host.goals->volumes[i]->volume;
		struct volume_task *t;
		for (t = a->volumes; t; t = t->next)
			if (is_same_volume_task(t->volume, v))
				break;
		if (t) {
			if (!t->busy && !t->done && host_now_ms(&a->host) >= t->again_ms)
				retry_volume_task(t, v);
			if (t->busy && v->give_up)
				volume_task_cancel(t);
			continue;
		}
		if (volume_task_is_blocked(a, v) || is_volume_task_limit_reached(a, v))
			continue;
		t = mem_alloc(sizeof(*t));
		t->agent = a;
		t->goal = pb_clone(a->host.goals->volumes[i]);
		t->volume = t->goal->volume;
		resolve_backing_uris(a, t->goal);
		t->next = a->volumes;
		a->volumes = t;
		volume_task_begin(t);
		if (t->export && v->give_up)
			volume_task_cancel(t);
	}
}

static void volume_task_progress(const struct volume_task *t, Gantry__VolumeReport *r)
{
	uint64_t elapsed_ms = host_now_ms(&t->agent->host) - t->begun_ms;
	Gantry__MigrationProgress *p = PB_NEW(Gantry__MigrationProgress, gantry__migration_progress__init);

	p->task_id = t->volume->task_id;
	p->transferred_bytes = t->volume->done_bytes;
	pb_set_string(&p->note, "copied");
	if (t->export)
		volume_export_progress(t->export, p);
	p->elapsed_ms = elapsed_ms;
	p->throughput_bytes_per_s = elapsed_ms != 0 ? p->transferred_bytes * 1000 / elapsed_ms : 0;
	r->progress = p;
}

void volume_task_report(const struct agent *a, Gantry__AgentReport *report)
{
	for (const struct volume_task *t = a->volumes; t; t = t->next) {
		bool copies = t->export || (t->busy && t->volume->done_bytes != 0);
		if (!t->done && !copies)
			continue;
		Gantry__VolumeReport *r = PB_NEW(Gantry__VolumeReport, gantry__volume_report__init);
		pb_set_string(&r->pool, t->volume->pool);
		pb_set_string(&r->name, t->volume->name);
		r->task_id = t->volume->task_id;
		r->ok = t->rc == 0;
		r->size_bytes = t->volume->new_size_bytes ? t->volume->new_size_bytes : t->volume->size_bytes;
		r->format = t->volume->format;
		r->partial = t->rc < 0 && t->volume->half;
		if (copies)
			volume_task_progress(t, r);
		if (t->rc < 0)
			pb_set_string(&r->reason, t->err.text);
		skipped_ranges_report(&t->skipped, r);
		PB_APPEND(report, volumes, r);
	}
}
