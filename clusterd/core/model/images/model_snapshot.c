/* Snapshots of a domain's disks and, on request, of its memory; and reverting to them.
 *
 *   CREATING --SNAPSHOT_REPORT ok--> READY --delete--> DELETING --ok--> removed
 *      |  task ended without                              |  task ended without
 *      +-----------------> INCOMPLETE <-------------------+      replaced by a new one, or deleted
 *
 * A running domain's host takes the snapshot in its QEMU. A stopped domain is assigned to a host as for a start
 * (task.on_disks), so that leases, confirmations and retries on other hosts work the same way; but the host first works
 * on the disks, and starts no QEMU if the domain is to stay stopped. From the moment in which a host may begin to
 * revert disks until it has reported that all are reverted, the domain is half_reverted: only another revert may use
 * its disks. */
#include <stdio.h>
#include <stdlib.h>

#include "clusterd/core/model/projects/projects.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/device_kind.h"
#include "lib/cluster/firmware_store.h"
#include "lib/cluster/next_spec.h"
#include "lib/cluster/pool_kind.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/cluster/cluster_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "clusterd/core/model/domains/placement.h"
#include "clusterd/core/model/volumes/async_replicas.h"
#include "lib/base/cleanup.h"

#define SNAP(x) GANTRY__SNAPSHOT_STATE__SNAPSHOT_STATE_##x

static void snapshot_unregister(struct model_apply *a, const Gantry__Snapshot *s)
{
	size_t i = 0;

	model__delete_saved_image_by_name(a, s->image);
	model__delete_snapshot_nvram(a, s, firmware_nvram_pool_name(s->spec));
	while (a->s->snapshots[i] != s)
		i++;
	PB_REMOVE(a->s, snapshots, i);
}

size_t model__unregister_domain_snapshots(struct model_apply *a, const Gantry__Domain *d)
{
	size_t n = 0;

	for (size_t i = a->s->n_snapshots; i-- > 0;) {
		if (!model_str_equal(a->s->snapshots[i]->domain_uuid, d->spec->uuid))
			continue;
		snapshot_unregister(a, a->s->snapshots[i]);
		n++;
	}
	return n;
}

/* ---- work of the domain's host --------------------------------------------------- */

Gantry__SnapshotWork model__pending_snapshot_op(const struct model *m, const Gantry__Domain *d, char **ret_tag)
{
	const Gantry__Task *task = model_domain_task(m, d);
	Gantry__SnapshotWork work = task && !task->disks_done ? model_task_traits(task)->disk_work : WORK(NONE);
	const Gantry__Snapshot *s = work ? model_snapshot(m, d, task->snapshot) : NULL;

	/* If memory is included, the save also takes the snapshots of the disks. The disks of a running domain are
	 * reverted only after it has ended. */
	if (!s || (work == WORK(CREATE) && *task->volume) || (work == WORK(REVERT) && !task->on_disks))
		return WORK(NONE);
	*ret_tag = s->tag;
	return work;
}

/* ---- checks of the disks ------------------------------------------------------------- */

/* Checks first whether all disks can have snapshots. */
static int check_disks_support_snapshots(struct model_apply *a, const Gantry__DomainSpec *spec, bool memory)
{
	size_t written = 0;

	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Disk *disk = spec->disks[i];

		if (!derived_is_disk_writable(disk))
			continue;
		written++;
		if (model_str_empty(disk->volume))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "domain '%s': its disk %s is '%.200s', not a volume of a pool, and cannot "
					     "be snapshotted: copy it into a qcow2 volume, or detach it ('clusterctl "
					     "block-detach %s %s')",
					     spec->name, disk->vdev, disk->path, spec->name, disk->vdev);
		if (!pool_kind_has_snapshots(model_pool(a->m, disk->pool), disk->format))
			return model__refuse(
				a, STATUS(CONSTRAINT),
				"domain '%s': its disk %s (%s/%s) is raw, and only qcow2 has snapshots: copy it into a "
				"qcow2 volume, or detach it ('clusterctl block-detach %s %s')",
				spec->name, disk->vdev, disk->pool, disk->volume, spec->name, disk->vdev);
	}
	if (!written && !memory)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s' has no writable disk: there is nothing to snapshot", spec->name);
	return 0;
}

static bool spec_has_writable_volume(const Gantry__DomainSpec *spec, const Gantry__Disk *like)
{
	for (size_t i = 0; i < spec->n_disks; i++)
		if (derived_is_disk_writable(spec->disks[i]) && model_str_equal(spec->disks[i]->pool, like->pool) &&
		    model_str_equal(spec->disks[i]->volume, like->volume))
			return true;
	return false;
}

/* A disk that is missing on either side would not match the others. */
static int check_snapshot_disks_match(struct model_apply *a, const Gantry__DomainSpec *now, const Gantry__Snapshot *s)
{
	for (size_t i = 0; i < s->spec->n_disks; i++) {
		const Gantry__Disk *disk = s->spec->disks[i];

		if (derived_is_disk_writable(disk) && !model_volume(a->m, disk->pool, disk->volume))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "domain '%s': the volume %s/%s, its disk %s in snapshot '%s', was "
					     "deleted, so the domain cannot be reverted",
					     now->name, disk->pool, disk->volume, disk->vdev, s->name);
		if (derived_is_disk_writable(disk) && !spec_has_writable_volume(now, disk))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "domain '%s' does not have the volume %s/%s any more, which was its disk "
					     "%s in snapshot '%s': attach it again first ('clusterctl block-attach')",
					     now->name, disk->pool, disk->volume, disk->vdev, s->name);
	}
	for (size_t i = 0; i < now->n_disks; i++) {
		const Gantry__Disk *disk = now->disks[i];

		if (derived_is_disk_writable(disk) && !spec_has_writable_volume(s->spec, disk))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "domain '%s' got its disk %s (%s%s%s) after snapshot '%s', which does not "
					     "include it: detach it first ('clusterctl block-detach %s %s')",
					     now->name, disk->vdev, *disk->pool ? disk->pool : disk->path,
					     *disk->pool ? "/" : "", disk->volume, s->name, now->name, disk->vdev);
	}
	return 0;
}

/* ---- common checks and start -------------------------------------------------------------- */

int model__lookup_domain_unless_busy(struct model_apply *a, const char *key, Gantry__Domain **ret)
{
	Gantry__Domain *d = model_domain(a->m, key);
	const Gantry__Task *task = d ? model_domain_task(a->m, d) : NULL;

	if (!d)
		return model__refuse(a, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", key);
	if (task)
		return model__refuse_domain_busy(a, d, task);
	if (!*d->host && model_domain_needs_placement(d))
		return model__refuse(a, STATUS(RETRY), "domain '%s' is %s: try again when it runs, or is stopped",
				     d->spec->name, model__domain_state_string(d->state));
	*ret = d;
	return 0;
}

static int lookup_snapshot_unless_busy(struct model_apply *a, const char *domain, const char *name,
				       Gantry__Domain **ret_domain, Gantry__Snapshot **ret)
{
	int rc = model__lookup_domain_unless_busy(a, domain, ret_domain);

	if (rc)
		return rc;
	*ret = model_snapshot(a->m, *ret_domain, name);
	return *ret ? 0
		    : model__refuse(a, STATUS(NO_SUCH),
				    "domain '%s' has no snapshot '%s'; see 'clusterctl snapshot list %s'",
				    (*ret_domain)->spec->name, name, (*ret_domain)->spec->name);
}

/* Checks that the domain's host can work on it now. */
static int check_host_can_run_disk_task(struct model_apply *a, const Gantry__Domain *d)
{
	const Gantry__Host *h = model_host(a->m, d->host);

	if (d->state != DOM(RUNNING) && d->state != DOM(PAUSED))
		return model__refuse(a, STATUS(RETRY), "domain '%s' is %s on %s: try again when it runs", d->spec->name,
				     model__domain_state_string(d->state), d->host);
	if (!h || h->state != HOST(ONLINE) || !h->agent_connected)
		return model__refuse(a, STATUS(RETRY),
				     "domain '%s': its host %s cannot work on it now: see 'clusterctl host show %s'",
				     d->spec->name, d->host, d->host);
	return model__check_no_disk_resizing(a, d->spec);
}

/* Checks that some host can take the domain; host: only this one, if not empty. image: the memory to start from, or
 * NULL. */
static int check_disk_task_placement(struct model_apply *a, const Gantry__DomainSpec *spec,
				     const Gantry__SavedImage *image, const char *host, bool stays_stopped)
{
	struct buf reason = {0};
	int rc = 0;

	if (*host && !model_host(a->m, host))
		return model__refuse(a, STATUS(NO_SUCH), "domain '%s': no host '%s'; see 'clusterctl host list'",
				     spec->name, host);
	if (!placement_any_host_fits(
		    a->m, spec, &(struct placement_request){.host = host, .image = image, .disks_only = stays_stopped},
		    &reason))
		rc = model__refuse(a, STATUS(CONSTRAINT), "domain '%s': no host can work on its disks now: %s",
				   spec->name, buf_str(&reason));
	buf_free(&reason);
	return rc;
}

int model__disk_task_check(struct model_apply *a, const Gantry__Domain *d)
{
	int rc = *d->host ? check_host_can_run_disk_task(a, d) : model__check_domain_volumes_usable(a, d->spec);

	if (!rc)
		rc = model__volume_check_restored(a, model__find_restoring_disk(a->m, d->spec));
	return rc || *d->host ? rc : check_disk_task_placement(a, d->spec, NULL, "", true);
}

Gantry__Task *model__disk_task_begin(struct model_apply *a, Gantry__Domain *d, Gantry__TaskKind kind)
{
	Gantry__Task *task = model__task_new(a, kind, d);

	a->result->task_id = task->id;
	pb_set_string(&a->result->uuid, d->spec->uuid);
	if (*d->host) {
		pb_set_string(&task->source, d->host);
	} else {
		task->on_disks = task->stays_stopped = true;
		model__domain_request_disk_placement(a, d);
	}
	return task;
}

void model__disk_task_abort(struct model_apply *a, Gantry__Task *task, Gantry__TaskState state, const struct why *why)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, task->domain_uuid);
	bool on_disks = task->on_disks;

	model__task_end(a, task, state, why);
	if (on_disks && *d->host) {
		model__stop_domain_after_disk_task(a, d);
	} else if (on_disks) {
		d->goal = GOAL(STOPPED);
		model__set_domain_state(a, d, DOM(STOPPED), "", d->generation, NULL);
	}
}

/* ---- create ------------------------------------------------------------------------------ */

/* Returns the volume of disk i if snapshots include it, otherwise NULL. */
static Gantry__Volume *snapshotted_volume(const struct model *m, const Gantry__DomainSpec *spec, size_t i)
{
	return derived_is_disk_writable(spec->disks[i]) ? model_volume(m, spec->disks[i]->pool, spec->disks[i]->volume)
							: NULL;
}

static int check_snapshot_create(struct model_apply *a, const Gantry__CmdSnapshotCreate *c, const Gantry__Domain *d,
				 const Gantry__Snapshot *old)
{
	int rc = model__refuse_if_half_reverted(a, d);

	if (!rc && !model__name_ok(c->name))
		rc = model__refuse(a, STATUS(BAD_DATA),
				   "domain '%s': '%.60s' is not a valid snapshot name: use letters, digits and . _ - + "
				   ": @, at most %d characters",
				   d->spec->name, c->name, LIMIT_NAME_CHARS);
	if (!rc && old && old->state != SNAP(INCOMPLETE))
		rc = model__refuse(a, STATUS(EXISTS),
				   "domain '%s' has a snapshot '%s' already: choose another name, or delete it "
				   "('clusterctl snapshot delete %s %s')",
				   d->spec->name, c->name, d->spec->name, c->name);
	if (!rc && !old && a->s->n_snapshots >= LIMIT_SNAPSHOTS)
		rc = model__refuse(a, STATUS(CONSTRAINT), "the cluster has %d snapshots already, which is the limit",
				   LIMIT_SNAPSHOTS);
	if (!rc && c->memory && !*d->host)
		rc = model__refuse(
			a, STATUS(CONSTRAINT),
			"domain '%s' is %s and has no memory to save: leave out --memory to snapshot only its disks",
			d->spec->name, model__domain_state_string(d->state));
	if (!rc && c->memory)
		rc = model__refuse_passthrough_save(a, d);
	if (!rc)
		rc = check_disks_support_snapshots(a, d->spec, c->memory);
	for (size_t i = 0; !rc && i < d->spec->n_disks; i++)
		rc = model__replica_check_growth(a, snapshotted_volume(a->m, d->spec, i), 0, !old);
	return rc ? rc : model__disk_task_check(a, d);
}

/* An incomplete snapshot keeps its tag, so that its parts in the volumes are replaced. */
static Gantry__Snapshot *snapshot_new(struct model_apply *a, const Gantry__Domain *d, const char *name,
				      Gantry__Snapshot *old)
{
	Gantry__Snapshot *s = old ? old : PB_NEW(Gantry__Snapshot, gantry__snapshot__init);

	if (old) {
		gantry__domain_spec__free_unpacked(s->spec, NULL);
		model__delete_saved_image_by_name(a, s->image);
	} else {
		char *tag = str_printf("gantry-%llu-%s", (unsigned long long)a->s->next_task_id, name);

		pb_set_string(&s->tag, tag);
		free(tag);
		PB_APPEND(a->s, snapshots, s);
	}
	pb_set_string(&s->domain_uuid, d->spec->uuid);
	pb_set_string(&s->name, name);
	pb_set_string(&s->image, NULL);
	KEEP_WHY(s, NULL);
	s->state = SNAP(CREATING);
	s->project_id = d->project_id;
	free(TAKE_PTR(s->size_bytes));
	s->n_size_bytes = 0;
	s->created_ms = a->cmd->time_ms;
	s->spec = pb_clone(d->spec);
	device_clear_domain_assignments(s->spec);
	return s;
}

int model__snapshot_create(struct model_apply *a, const Gantry__CmdSnapshotCreate *c)
{
	Gantry__SavedImage *image = NULL;
	Gantry__Snapshot *old, *s;
	Gantry__Domain *d = NULL;
	Gantry__Task *task;
	int rc = model__lookup_domain_unless_busy(a, c->domain, &d) ?: model__refuse_if_template(a, d);

	if (rc)
		return rc;
	old = model_snapshot(a->m, d, c->name);
	rc = check_snapshot_create(a, c, d, old);
	if (!rc && c->memory)
		rc = model__new_snapshot_memory_image(a, d, c->name, &image);
	if (rc)
		return rc;
	s = snapshot_new(a, d, c->name, old);
	task = model__disk_task_begin(a, d, KIND(SNAPSHOT_CREATE));
	pb_set_string(&task->snapshot, s->name);
	s->task_id = task->id;
	for (size_t i = 0; i < d->spec->n_disks; i++)
		model__replica_begin_growth(a, snapshotted_volume(a->m, d->spec, i), 0, !old, task->id);
	if (image) {
		pb_set_string(&image->tag, s->tag);
		pb_set_string(&s->image, image->place);
		model__begin_saved_image_write(a, d, task, image);
	}
	return 0;
}

static void on_snapshot_created(struct model_apply *a, const Gantry__Domain *d, Gantry__Snapshot *s)
{
	s->state = SNAP(READY);
	model__log_event(a, INFO, "domain", d->spec->name, "snapshot-created", "snapshot %s of %s was created%s",
			 s->name, d->spec->name, model_str_empty(s->image) ? "" : ", with its memory");
}

/* ---- delete -------------------------------------------------------------------------------- */

int model__snapshot_delete(struct model_apply *a, const Gantry__CmdSnapshotDelete *c)
{
	Gantry__Snapshot *s = NULL;
	Gantry__Domain *d = NULL;
	Gantry__Task *task;
	int rc = lookup_snapshot_unless_busy(a, c->domain, c->name, &d, &s);

	if (!rc && model_str_equal(d->half_reverted, s->name))
		rc = model__refuse_if_half_reverted(a, d);
	if (!rc)
		rc = model__disk_task_check(a, d);
	if (rc)
		return rc;
	s->state = SNAP(DELETING);
	task = model__disk_task_begin(a, d, KIND(SNAPSHOT_DELETE));
	pb_set_string(&task->snapshot, s->name);
	s->task_id = task->id;
	return 0;
}

/* ---- revert -------------------------------------------------------------------------------- */

static int check_snapshot_revert(struct model_apply *a, const Gantry__Domain *d, const Gantry__Snapshot *s,
				 const char *host, bool stays_stopped)
{
	const Gantry__SavedImage *image = model_saved_image_by_name(a->m, s->image);
	Gantry__DomainSpec *spec = next_spec_after_revert(d, s);
	int rc = 0;

	if (s->state != SNAP(READY))
		rc = model__refuse(a, STATUS(CONSTRAINT),
				   "domain '%s': snapshot '%s' is incomplete (%s): it can only be deleted or replaced",
				   d->spec->name, s->name, WHY_OF(a, s)->text);
	if (!rc && !model_str_empty(s->image) && !image)
		rc = model__refuse(a, STATUS(CONSTRAINT), "domain '%s': the memory of snapshot '%s' is gone",
				   d->spec->name, s->name);
	if (!rc)
		rc = check_snapshot_disks_match(a, d->spec, s);
	if (!rc)
		rc = model__validate_domain_spec(a, spec, d);
	/* The capacity of a running domain is available when it has ended. */
	if (!rc)
		rc = check_disk_task_placement(a, spec, image, host, stays_stopped || *d->host);
	gantry__domain_spec__free_unpacked(spec, NULL);
	return rc;
}

/* The domain is stopped and all checks are done: the leader chooses a host. */
static void begin_snapshot_revert(struct model_apply *a, Gantry__Domain *d, Gantry__Task *task,
				  const Gantry__Snapshot *s)
{
	Gantry__DomainSpec *spec = next_spec_after_revert(d, s);

	model__discard_domain_saved_state(a, d);
	gantry__domain_spec__free_unpacked(d->spec, NULL);
	d->spec = spec;
	model__on_disks_rolled_back(a, d);
	model__invalidate_host_allocs(a->m);
	model__mark_nics_dirty(a);
	task->on_disks = true;
	if (!model_str_empty(s->image))
		model__set_restore_image(a, d, task, s->image);
	model__domain_request_placement(a, d);
}

int model__snapshot_revert(struct model_apply *a, const Gantry__CmdSnapshotRevert *c)
{
	Gantry__Snapshot *s = NULL;
	Gantry__Domain *d = NULL;
	Gantry__Task *task;
	int rc = lookup_snapshot_unless_busy(a, c->domain, c->name, &d, &s);

	if (!rc)
		rc = check_snapshot_revert(a, d, s, c->host, !*d->host && model_str_empty(s->image));
	if (!rc && *d->host && !c->force)
		rc = model__refuse(a, STATUS(NEEDS_FORCE),
				   "domain '%s' is %s on %s, and would lose its memory and all disk writes since the "
				   "snapshot: stop it first, or use --force",
				   d->spec->name, model__domain_state_string(d->state), d->host);
	if (!rc && !c->force && model_saved_image_of_domain(a->m, d))
		rc = model__refuse(
			a, STATUS(NEEDS_FORCE),
			"domain '%s' is saved, and its saved memory would be discarded: --force confirms that",
			d->spec->name);
	if (rc)
		return rc;
	task = model__task_new(a, KIND(SNAPSHOT_REVERT), d);
	pb_set_string(&task->snapshot, s->name);
	pb_set_string(&task->destination, c->host);
	s->task_id = a->result->task_id = task->id;
	pb_set_string(&a->result->uuid, d->spec->uuid);
	model__log_event(a, INFO, "domain", d->spec->name, "snapshot-revert", "task %llu reverts %s to snapshot %s",
			 (unsigned long long)task->id, d->spec->name, s->name);
	if (!*d->host) {
		task->stays_stopped = model_str_empty(s->image);
		begin_snapshot_revert(a, d, task, s);
		return 0;
	}
	d->goal = GOAL(STOPPED);
	pb_set_string(&d->evicted, NULL);
	pb_set_string(&d->stop_how, "destroy");
	if (d->state != DOM(STOPPING))
		model__set_domain_state(a, d, DOM(STOPPING), d->host, d->generation, WHY(a, BEING_REVERTED));
	return 0;
}

void model__on_domain_stopped_for_revert(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d)
{
	const Gantry__Snapshot *s = model_snapshot(a->m, d, task->snapshot);
	const struct why *why;

	/* Another domain may have taken a volume or an address meanwhile. The report that the domain has ended is valid
	 * anyway. */
	if (!s || check_snapshot_revert(a, d, s, task->destination, false)) {
		if (!s)
			why = WHY(a, SNAPSHOT_GONE);
		else
			why = WHY(a, REVERT_REFUSED, d->spec->name, s->name);
		a->result->status = STATUS(OK);
		pb_set_string(&a->result->text, NULL);
		model__task_end(a, task, TASK(FAILED), WHY_AND(a, why, DISKS_UNCHANGED, d->spec->name));
		return;
	}
	begin_snapshot_revert(a, d, task, s);
}

/* ---- progress ---------------------------------------------------------------------------------- */

void model__on_snapshot_revert_host_chosen(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d)
{
	task->disks_were_intact = !task->disks_done && model_str_empty(d->half_reverted);
	if (task->disks_were_intact)
		pb_set_string(&d->half_reverted, task->snapshot);
	model__on_restore_host_chosen(a, task, d);
}

/* After a revert the volumes have their former sizes; after a deletion replicas have space for another snapshot. */
static void update_volumes_of_snapshot(struct model_apply *a, const Gantry__Domain *d, const Gantry__Task *task)
{
	const Gantry__Snapshot *s = model_snapshot(a->m, d, task->snapshot);

	for (size_t i = 0; i < s->spec->n_disks; i++) {
		Gantry__Volume *v = snapshotted_volume(a->m, s->spec, i);

		if (!v || !spec_has_writable_volume(d->spec, s->spec->disks[i]))
			continue;
		if (task->kind == KIND(SNAPSHOT_REVERT) && i < s->n_size_bytes && s->size_bytes[i]) {
			/* A later snapshot can bring the present size back. */
			model__record_sizes_in_snapshots(a, v);
			if (v->size_bytes > v->max_size_bytes)
				v->max_size_bytes = v->size_bytes;
			v->size_bytes = s->size_bytes[i];
		}
		if (task->kind == KIND(SNAPSHOT_REVERT))
			model__async_replica_volume_changed(a, v, true);
		if (task->kind == KIND(SNAPSHOT_DELETE) && v->replica_set && v->replica_set->snapshots)
			v->replica_set->snapshots--;
		if (v->replica_set)
			model__mark_host_dirty(a);
	}
}

static void on_snapshot_disks_done(struct model_apply *a, Gantry__Domain *d, const Gantry__Task *task)
{
	const char *name = d->spec->name;

	update_volumes_of_snapshot(a, d, task);
	if (task->kind == KIND(SNAPSHOT_REVERT)) {
		if (d->nvram == NVRAM(RESET))
			d->nvram = NVRAM(UNUSED);
		pb_set_string(&d->half_reverted, NULL);
		model__log_event(a, INFO, "domain", name, "snapshot-reverted",
				 "the disks of %s were reverted to snapshot %s", name, task->snapshot);
	} else if (task->kind == KIND(SNAPSHOT_CREATE)) {
		on_snapshot_created(a, d, model_snapshot(a->m, d, task->snapshot));
	} else {
		model__log_event(a, INFO, "domain", name, "snapshot-deleted", "snapshot %s of %s was deleted",
				 task->snapshot, name);
		snapshot_unregister(a, model_snapshot(a->m, d, task->snapshot));
	}
}

void model__stop_domain_after_disk_task(struct model_apply *a, Gantry__Domain *d)
{
	d->goal = GOAL(STOPPED);
	pb_set_string(&d->stop_how, "destroy");
	model__set_domain_state(a, d, DOM(STOPPING), d->host, d->generation, NULL);
}

/* The host reports a failure before a start only if no disk was changed; otherwise it repeats the work. */
static void on_snapshot_disks_failed(struct model_apply *a, Gantry__Domain *d, Gantry__Task *task,
				     const struct why *why)
{
	bool on_disks = task->on_disks;

	/* Otherwise they stay as an interrupted attempt has left them. */
	if (task->disks_were_intact)
		pb_set_string(&d->half_reverted, NULL);
	model__task_end(a, task, TASK(FAILED), why);
	if (on_disks)
		model__stop_domain_after_disk_task(a, d);
}

int model__snapshot_report(struct model_apply *a, const Gantry__CmdSnapshotReport *c)
{
	Gantry__Task *task = model_task(a->m, c->task_id);
	Gantry__Domain *d = task ? model_domain_by_uuid(a->m, task->domain_uuid) : NULL;
	char *tag;

	if (!d || !*d->host || d->task_id != c->task_id || !model_str_equal(d->host, c->host) ||
	    d->generation != c->generation || !model__pending_snapshot_op(a->m, d, &tag))
		return model__refuse(a, STATUS(RETRY), "task %llu does not change disks on %s (any more)",
				     (unsigned long long)c->task_id, c->host);
	if (!c->ok) {
		on_snapshot_disks_failed(a, d, task, WHY_TEXT(a, c->reason));
		return 0;
	}
	on_snapshot_disks_done(a, d, task);
	task->disks_done = true;
	if (!task->on_disks) {
		model__task_end(a, task, TASK(DONE), NULL);
	} else if (task->stays_stopped) {
		/* The task ends when the host has released the domain. */
		model__stop_domain_after_disk_task(a, d);
	}
	return 0;
}

int model__snapshot_cancel(struct model_apply *a, Gantry__Task *task)
{
	return *task->volume ? model__save_cancel(a, task) : model__refuse_task_cancel(a, task);
}

void model__snapshot_ended(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d)
{
	Gantry__Snapshot *s = d ? model_snapshot(a->m, d, task->snapshot) : NULL;

	model__on_save_task_ended(a, task, d);
	if (task->state != TASK(DONE))
		model__log_event(a, ERROR, "domain", task->domain_name, "snapshot-failed",
				 "task %llu, snapshot %s of %s did not complete: %s", (unsigned long long)task->id,
				 task->snapshot, task->domain_name, WHY_OF(a, task)->text);
	if (!s || (s->state != SNAP(CREATING) && s->state != SNAP(DELETING)))
		return;
	if (task->state == TASK(DONE)) {
		on_snapshot_created(a, d, s);
		return;
	}
	/* The task also deletes the partial image (saved_images.c). */
	if (s->state == SNAP(CREATING))
		pb_set_string(&s->image, NULL);
	s->state = SNAP(INCOMPLETE);
	KEEP_WHY(s, WHY_OF(a, task));
}
