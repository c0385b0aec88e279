/* The commands for pools and volumes. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/hosts/host_health.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/projects/projects.h"
#include "clusterd/core/model/volumes/async_replicas.h"
#include "clusterd/core/model/volumes/volume_event.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/uuid.h"
#include "lib/cluster/ceph_location.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/image_location.h"
#include "lib/cluster/iscsi_lun.h"
#include "lib/cluster/pool_kind.h"
#include "lib/cluster/sync_replica.h"
#include "lib/cluster/volume_name.h"

#define MIB(bytes) ((unsigned long long)(bytes) >> 20)

/* ---- pools ------------------------------------------------------------------ */

bool model__is_pool_sanlock_unrecorded(const Gantry__Pool *p, const char *target)
{
	return p && pool_kind_needs_corosync(p) && model_str_equal(p->target, target);
}

static int record_pool_uses_sanlock(struct model_apply *a, Gantry__Pool *p, const Gantry__CmdPoolDiskReport *c)
{
	if (!model__is_pool_sanlock_unrecorded(p, c->sanlock_group))
		return model__refuse(a, STATUS(RETRY),
				     "pool '%s': its lock manager is known, or it has another volume group by now",
				     c->pool);
	p->sanlock = true;
	model__log_event(a, INFO, "pool", p->name, "pool-disk", "pool %s uses sanlock for locking", p->name);
	return 0;
}

void model__add_sanlock_goals(const struct model *m, Gantry__AgentGoals *goals)
{
	const Gantry__Host *own = model_host(m, goals->host);
	bool used = false;

	goals->node_id = own ? own->node_id : 0;
	for (size_t i = 0; i < m->state->n_pools; i++)
		used |= m->state->pools[i]->sanlock;
	for (size_t i = 0; used && i < m->state->n_hosts; i++)
		if (m->state->hosts[i]->state == HOST(DEAD))
			pb_u32_append(&goals->dead_nodes, &goals->n_dead_nodes, m->state->hosts[i]->node_id);
}

int model__pool_disk_report(struct model_apply *a, const Gantry__CmdPoolDiskReport *c)
{
	Gantry__Pool *p = model_pool(a->m, c->pool);

	if (!model_str_empty(c->sanlock_group))
		return record_pool_uses_sanlock(a, p, c);
	if (!p || !model_str_equal(p->lun, c->lun) || !model_str_empty(p->wwid))
		return model__refuse(a, STATUS(RETRY), "pool '%s': its disk is known, or it has another one by now",
				     c->pool);
	pb_set_string(&p->wwid, c->wwid);
	model__log_event(a, INFO, "pool", p->name, "pool-disk", "pool %s is on the disk %s", p->name, p->wwid);
	return 0;
}

static int refuse_pool_with_saved_images(struct model_apply *a, const Gantry__SavedImage *image)
{
	const Gantry__Host *h = model_host(a->m, image->host);

	if (image->state != GANTRY__IMAGE_STATE__IMAGE_STATE_REMOVING)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "pool '%s' has the saved image '%s': restore or delete it first", image->pool,
				     image->place);
	if (model__is_nvram_kept_for_saved_image(a->m, image))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "pool '%s' has the UEFI variables for a saved image of the deleted domain '%s': "
				     "delete that first ('clusterctl image list')",
				     image->pool, image->domain_name);
	if (model__saved_image_in_shared_pool(a->m, image) || !h || h->state == HOST(ONLINE))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "pool '%s': the saved image '%s' is being deleted: wait for it", image->pool,
				     image->place);
	return model__refuse(a, STATUS(CONSTRAINT),
			     "pool '%s': host %s still has to delete the saved image '%s', but is %s: start the host, "
			     "or if it is lost for good, use 'clusterctl host delete %s'",
			     image->pool, h->name, image->place, model_host_state_string(h->state), h->name);
}

static void remove_name_from_list(char **names, size_t *n, const char *name)
{
	size_t kept = 0;

	for (size_t i = 0; i < *n; i++) {
		if (model_str_equal(names[i], name))
			free(names[i]);
		else
			names[kept++] = names[i];
	}
	*n = kept;
}

static int pool_forget_all_volumes(struct model_apply *a, const Gantry__Pool *p);

int model__pool_delete(struct model_apply *a, const Gantry__CmdPoolDelete *c)
{
	const Gantry__Pool *p = model_pool(a->m, c->name);

	if (!p)
		return model__refuse(a, STATUS(NO_SUCH), "no pool '%s'; see 'clusterctl pool list'", c->name);
	if (c->forget && pool_forget_all_volumes(a, p))
		return (int)a->result->status;
	for (size_t i = 0; i < a->s->n_volumes; i++)
		if (model_str_equal(a->s->volumes[i]->pool, c->name))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "pool '%s' has the volume '%s': delete its volumes first; if the storage "
					     "is gone for good, 'clusterctl pool forget %s'",
					     c->name, a->s->volumes[i]->name, c->name);
	for (size_t i = 0; i < a->s->n_images; i++)
		if (model_str_equal(a->s->images[i]->pool, c->name))
			return refuse_pool_with_saved_images(a, a->s->images[i]);
	for (size_t i = 0; !c->forget && i < a->s->n_former_replicas; i++)
		if (model_str_equal(a->s->former_replicas[i]->pool, c->name))
			return model__refuse(a, STATUS(RETRY),
					     "pool '%s': %s still has to delete its replica of '%s': wait for it; if "
					     "the storage is gone for good, 'clusterctl pool forget %s'",
					     c->name, a->s->former_replicas[i]->host, a->s->former_replicas[i]->volume,
					     c->name);
	if (model__find_host_using_fence_pool(a->m, c->name))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "pool '%s' fences host %s: remove that fence device first, with 'clusterctl fence "
				     "set' or 'fence delete'",
				     c->name, model__find_host_using_fence_pool(a->m, c->name)->name);
	/* A later pool of this name is a different one. */
	for (size_t i = a->s->n_former_replicas; i-- > 0;)
		if (model_str_equal(a->s->former_replicas[i]->pool, c->name))
			PB_REMOVE(a->s, former_replicas, i);
	for (size_t i = 0; i < a->s->n_hosts; i++) {
		remove_name_from_list(a->s->hosts[i]->lost_pools, &a->s->hosts[i]->n_lost_pools, c->name);
		model__update_lost_pools_condition(a, a->s->hosts[i]);
		remove_name_from_list(a->s->hosts[i]->full_pools, &a->s->hosts[i]->n_full_pools, c->name);
	}
	model__log_event(a, INFO, "pool", c->name, "pool-removed", "pool %s was removed; its data is kept", c->name);
	for (size_t i = 0; i < a->s->n_pools; i++) {
		if (a->s->pools[i] == p) {
			PB_REMOVE(a->s, pools, i);
			break;
		}
	}
	return 0;
}

/* ---- users of a volume --------------------------------------------------------- */

static bool disk_uses_volume(const Gantry__Disk *disk, const char *pool, const char *name)
{
	return *disk->volume && model_str_equal(disk->volume, name) && model_str_equal(disk->pool, pool);
}

static bool is_disk_writable(const Gantry__Disk *disk)
{
	return !disk->readonly && !disk->cdrom;
}

const Gantry__Disk *model__find_claimed_disk(const Gantry__Domain *d, const char *pool, const char *name)
{
	const Gantry__DomainSpec *specs[] = {d->spec, d->change, d->next_spec};
	const Gantry__Disk *found = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(specs); i++)
		for (size_t k = 0; specs[i] && k < specs[i]->n_disks; k++)
			if (disk_uses_volume(specs[i]->disks[k], pool, name) && (!found || !is_disk_writable(found)))
				found = specs[i]->disks[k];
	return found;
}

const Gantry__Domain *model__find_domain_claiming_volume(const struct model *m, const Gantry__Volume *v)
{
	for (size_t i = 0; i < m->state->n_domains; i++)
		if (model__find_claimed_disk(m->state->domains[i], v->pool, v->name))
			return m->state->domains[i];
	return NULL;
}

/* The domain can be restarted at any time, so the volumes of a pending edit have to stay as they are. */
static int check_volume_not_in_pending_edit(struct model_apply *a, const Gantry__Volume *v)
{
	for (size_t i = model__next_possible_volume_user(a->m, v->name, 0); i != SIZE_MAX;
	     i = model__next_possible_volume_user(a->m, v->name, i + 1)) {
		const Gantry__Domain *d = a->s->domains[i];
		const Gantry__Disk *disk = d->next_spec ? derived_disk_of_volume(d->next_spec, v) : NULL;

		if (disk && !derived_disk_of_volume(d->spec, v))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "volume '%s/%s' becomes disk %s of domain '%s' at its next start: wait "
					     "until that has booted, or undo the edit ('clusterctl edit %s')",
					     v->pool, v->name, disk->vdev, d->spec->name, d->spec->name);
	}
	return 0;
}

static int check_volume_sharing_conflicts(struct model_apply *a, const Gantry__DomainSpec *spec,
					  const Gantry__Disk *disk)
{
	char way_on[MODEL_HINT_MAX];
	/* Two readers might need the volume on different hosts. */
	bool replicas = pool_is_replicated(model_pool(a->m, disk->pool));

	for (size_t i = model__next_possible_volume_user(a->m, disk->volume, 0); i != SIZE_MAX;
	     i = model__next_possible_volume_user(a->m, disk->volume, i + 1)) {
		const Gantry__Domain *d = a->s->domains[i];
		const Gantry__Disk *other = model__find_claimed_disk(d, disk->pool, disk->volume);

		if (!other || (!is_disk_writable(other) && !is_disk_writable(disk) && !replicas) ||
		    model_str_equal(d->spec->uuid, spec->uuid))
			continue;
		return model__refuse(
			a, STATUS(CONSTRAINT), "domain '%s': volume '%s/%s' is used%s by domain '%s': %s%s", spec->name,
			disk->pool, disk->volume, is_disk_writable(other) ? " for writing" : "", d->spec->name,
			replicas ? "a volume with two replicas belongs to one domain"
				 : "a writable volume cannot be shared",
			model__lost_host_hint(a, d, way_on));
	}
	return 0;
}

/* Returns a copy of the volume that is being made, or NULL. */
static const Gantry__Volume *find_running_volume_copy(const struct model *m, const char *pool, const char *name)
{
	MODEL_EACH (i, m, MODEL_SET_VOLUMES) {
		const Gantry__Volume *v = m->state->volumes[i];

		if (v->state == VOL(CREATING) && model_str_equal(*v->copy_from ? v->copy_from : v->pool, pool) &&
		    model_str_equal(v->copy_of, name))
			return v;
	}
	return NULL;
}

bool model__is_disk_being_copied(const struct model *m, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Disk *disk = spec->disks[i];
		const Gantry__Volume *v = is_disk_writable(disk) ? model_volume(m, disk->pool, disk->volume) : NULL;

		if (v && (v->state == VOL(EXPORTING) || find_running_volume_copy(m, v->pool, v->name)))
			return true;
	}
	return false;
}

static size_t count_volume_overlays(const struct model *m, const Gantry__Volume *v, struct buf *names);
static int volume_check_no_overlays(struct model_apply *a, const Gantry__Volume *v);

bool model__is_volume_unused(const struct model *m, const Gantry__Volume *v)
{
	struct buf overlays = {0};
	bool unused = v && v->state == VOL(READY) && !v->move_task && !model__find_domain_claiming_volume(m, v) &&
		      !find_running_volume_copy(m, v->pool, v->name) && !count_volume_overlays(m, v, &overlays);

	buf_free(&overlays);
	return unused;
}

int model__volume_check_no_copy_or_overlay(struct model_apply *a, const Gantry__Volume *v)
{
	const Gantry__Volume *copy = find_running_volume_copy(a->m, v->pool, v->name);

	if (!copy && !v->move_task) {
		int rc = model__volume_check_unreserved(a, v) ?: check_volume_not_in_pending_edit(a, v);

		return rc ?: volume_check_no_overlays(a, v);
	}
	return model__refuse(a, STATUS(RETRY),
			     "volume '%s/%s' is being %s by task %llu: wait for it ('clusterctl task watch %llu')",
			     v->pool, v->name, v->move_task ? "moved" : "copied",
			     (unsigned long long)(v->move_task ? v->move_task : copy->task_id),
			     (unsigned long long)(v->move_task ? v->move_task : copy->task_id));
}

/* A domain uses the volumes of its project, and may read those of none. The leader tests restores outside of projects.
 */
static bool may_project_use_volume(const struct model_apply *a, const Gantry__Domain *self, const Gantry__Disk *disk,
				   const Gantry__Volume *v)
{
	return v->project_id == (self ? self->project_id : a->project_id) ||
	       (!is_disk_writable(disk) && (!v->project_id || a->cmd->epoch));
}

static int check_disk_volume_usable(struct model_apply *a, const Gantry__DomainSpec *spec, size_t n)
{
	const Gantry__Disk *disk = spec->disks[n];
	const Gantry__Domain *self;
	const Gantry__Volume *v;

	if (!model_pool(a->m, disk->pool))
		return model__refuse(a, STATUS(NO_SUCH),
				     "domain '%s', disk %s: no pool '%s'; see 'clusterctl pool list'", spec->name,
				     disk->vdev, disk->pool);
	v = model_volume(a->m, disk->pool, disk->volume);
	if (!v)
		return model__refuse(
			a, STATUS(NO_SUCH),
			"domain '%s', disk %s: no volume '%s' in pool '%s'; create it with 'clusterctl vol create "
			"%s/%s SIZE', or adopt an existing image with 'clusterctl vol adopt %s/%s'",
			spec->name, disk->vdev, disk->volume, disk->pool, disk->pool, disk->volume, disk->pool,
			disk->volume);
	self = model_domain_by_uuid(a->m, spec->uuid);
	if (!may_project_use_volume(a, self, disk, v))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s', disk %s: volume '%s/%s' is not in the domain's project; 'clusterctl "
				     "project assign' moves it",
				     spec->name, disk->vdev, v->pool, v->name);
	if (v->state != VOL(READY))
		return model__refuse(a, STATUS(RETRY), "domain '%s', disk %s: volume '%s/%s' is being %s%s", spec->name,
				     disk->vdev, v->pool, v->name, model_volume_activity_string(v),
				     v->state == VOL(DELETING) ? "" : ": wait for it");
	if (v->move_task)
		return model__volume_check_no_copy_or_overlay(a, v);
	if (model__volume_check_unreserved(a, v))
		return (int)a->result->status;
	if (is_disk_writable(disk) && find_running_volume_copy(a->m, v->pool, v->name))
		return model__refuse(a, STATUS(RETRY),
				     "domain '%s', disk %s: volume '%s/%s' is being copied by task %llu: wait for it",
				     spec->name, disk->vdev, v->pool, v->name,
				     (unsigned long long)find_running_volume_copy(a->m, v->pool, v->name)->task_id);
	if (is_disk_writable(disk) && !(self && self->is_template) && volume_check_no_overlays(a, v))
		return (int)a->result->status;
	for (size_t i = 0; i < n; i++)
		if (disk_uses_volume(spec->disks[i], disk->pool, disk->volume) &&
		    (is_disk_writable(disk) || is_disk_writable(spec->disks[i])))
			return model__refuse(a, STATUS(BAD_DATA),
					     "domain '%s': volume '%s/%s' is attached twice (%s, %s)", spec->name,
					     v->pool, v->name, spec->disks[i]->vdev, disk->vdev);
	return check_volume_sharing_conflicts(a, spec, disk);
}

int model__check_domain_volumes_usable(struct model_apply *a, const Gantry__DomainSpec *spec)
{
	int rc = 0;

	for (size_t i = 0; !rc && i < spec->n_disks; i++)
		if (*spec->disks[i]->volume || *spec->disks[i]->pool)
			rc = check_disk_volume_usable(a, spec, i);
	return rc;
}

void model__set_disk_formats(const struct model *m, Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Volume *v =
			*spec->disks[i]->volume ? model_volume(m, spec->disks[i]->pool, spec->disks[i]->volume) : NULL;

		if (v)
			spec->disks[i]->format = v->format;
	}
}

const Gantry__Volume *model__find_volume_missing_on_host(const struct model *m, const Gantry__DomainSpec *spec,
							 const char *host)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Disk *disk = spec->disks[i];
		const Gantry__Pool *p = *disk->volume ? model_pool(m, disk->pool) : NULL;
		const Gantry__Volume *v = p && !p->shared ? model_volume(m, disk->pool, disk->volume) : NULL;

		if (!v || (host && model_volume_is_on_host(v, host)))
			continue;
		if (!host || !is_disk_writable(disk) || !model__may_fail_over_to_replica(m, spec, host))
			return v;
	}
	return NULL;
}

/* ---- Resizes volumes. A domain can run while its volume grows, but cannot be migrated, started, saved or
 * snapshotted, because memory and disks would have different sizes. */

#define SECTOR_BYTES 512u

const char *model_volume_activity_string(const Gantry__Volume *v)
{
	switch (v->state) {
	case VOL(CREATING):
		return "created";
	case VOL(RESIZING):
		return "resized";
	case VOL(EXPORTING):
		return "exported";
	default:
		return "deleted";
	}
}

const Gantry__Volume *model__find_resizing_disk(const struct model *m, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks && !model__no_volume_busy_or_replicated(m); i++) {
		const Gantry__Disk *disk = spec->disks[i];
		const Gantry__Volume *v = *disk->volume ? model_volume(m, disk->pool, disk->volume) : NULL;

		if (v && v->state == VOL(RESIZING))
			return v;
	}
	return NULL;
}

int model__check_no_disk_resizing(struct model_apply *a, const Gantry__DomainSpec *spec)
{
	const Gantry__Volume *v = model__find_resizing_disk(a->m, spec);

	return v ? model__refuse(a, STATUS(RETRY),
				 "domain '%s': volume '%s/%s' is being resized: wait for it ('clusterctl task watch "
				 "%llu')",
				 spec->name, v->pool, v->name, (unsigned long long)v->task_id)
		 : 0;
}

bool model__any_host_has_all_volumes(const struct model *m, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < m->state->n_hosts; i++)
		if (!model__find_volume_missing_on_host(m, spec, m->state->hosts[i]->name))
			return true;
	return false;
}

int model__volume_check_ready(struct model_apply *a, const Gantry__Volume *v, const char *pool, const char *name)
{
	if (!v)
		return model__refuse(a, STATUS(NO_SUCH), "no volume '%s/%s'; see 'clusterctl vol list'", pool, name);
	if (v->state != VOL(READY))
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s' is being %s by task %llu: wait for it", pool,
				     name, model_volume_activity_string(v), (unsigned long long)v->task_id);
	return model__volume_check_restored(a, v);
}

/* ---- resize --------------------------------------------------------------------------- */

void model__record_sizes_in_snapshots(struct model_apply *a, const Gantry__Volume *v)
{
	for (size_t i = 0; i < a->s->n_snapshots; i++) {
		Gantry__Snapshot *s = a->s->snapshots[i];

		if (s->n_size_bytes || !derived_disk_of_volume(s->spec, v))
			continue;
		s->n_size_bytes = s->spec->n_disks;
		s->size_bytes = mem_realloc(s->size_bytes, s->n_size_bytes * sizeof(*s->size_bytes));
		for (size_t k = 0; k < s->n_size_bytes; k++) {
			const Gantry__Volume *its =
				model_volume(a->m, s->spec->disks[k]->pool, s->spec->disks[k]->volume);

			s->size_bytes[k] = its ? its->size_bytes : 0;
		}
	}
}

/* *ret: the host whose QEMU must be notified, or NULL. */
static int check_domain_allows_resize(struct model_apply *a, const Gantry__Domain *d, const Gantry__Disk *disk,
				      const Gantry__Volume *v, const Gantry__Host **ret)
{
	const Gantry__Task *task = model_domain_migration(a->m, d);
	const Gantry__Host *h = model_host(a->m, d->host);

	task = task ? task : model_domain_task(a->m, d);
	if (task)
		return model__refuse_domain_busy(a, d, task);
	if (model_saved_image_of_domain(a->m, d))
		return model__refuse(
			a, STATUS(CONSTRAINT),
			"volume '%s/%s' cannot be changed while domain '%s' is saved, because the saved memory depends "
			"on the contents of the disk: restore the domain first ('clusterctl restore %s')",
			v->pool, v->name, d->spec->name, d->spec->name);
	if (model__refuse_if_half_reverted(a, d) || model__check_no_disk_resizing(a, d->spec))
		return (int)a->result->status;
	if (!*d->host)
		return 0;
	if (disk->readonly || disk->cdrom)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s': domain '%s' runs and only reads it, so it would not see the new "
				     "size: stop it first, or detach the disk ('clusterctl vol detach')",
				     v->pool, v->name, d->spec->name);
	if ((d->state != DOM(RUNNING) && d->state != DOM(PAUSED)) || !h || h->state != HOST(ONLINE) ||
	    !h->agent_connected)
		return model__refuse(a, STATUS(RETRY),
				     "volume '%s/%s': domain '%s' is %s on %s, which cannot tell it of a new size now: "
				     "try again when it runs there ('clusterctl host show %s')",
				     v->pool, v->name, d->spec->name, model__domain_state_string(d->state), d->host,
				     d->host);
	*ret = h;
	return 0;
}

static int check_new_volume_size(struct model_apply *a, const Gantry__Volume *v, const Gantry__CmdVolumeResize *c,
				 uint64_t *ret)
{
	uint64_t size = c->more_bytes ? v->size_bytes + c->more_bytes : c->size_bytes;

	if (size > INT64_MAX - SECTOR_BYTES || c->more_bytes > INT64_MAX)
		return model__refuse(a, STATUS(BAD_DATA), "volume '%s/%s': the size exceeds the maximum for a disk",
				     c->pool, c->name);
	*ret = (size + SECTOR_BYTES - 1) / SECTOR_BYTES * SECTOR_BYTES;
	if (*ret < v->size_bytes)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s' has %llu MiB and cannot shrink to %llu MiB: data beyond the new "
				     "size would be lost. Create a smaller volume, and copy the data in the guest",
				     c->pool, c->name, MIB(v->size_bytes), MIB(*ret));
	return 0;
}

static int check_domains_for_volume_resize(struct model_apply *a, const Gantry__Volume *v, const Gantry__Host **ret)
{
	int rc = model__volume_check_no_copy_or_overlay(a, v);

	for (size_t i = 0; !rc && i < a->s->n_domains; i++) {
		const Gantry__Domain *d = a->s->domains[i];
		const Gantry__Disk *disk = derived_disk_of_volume(d->change ? d->change : d->spec, v);

		disk = disk ? disk : derived_disk_of_volume(d->spec, v);
		if (disk)
			rc = check_domain_allows_resize(a, d, disk, v, ret);
	}
	return rc;
}

int model__volume_resize(struct model_apply *a, const Gantry__CmdVolumeResize *c)
{
	Gantry__Volume *v = model_volume(a->m, c->pool, c->name);
	const Gantry__Host *h = NULL;
	uint64_t size = 0;
	char text[ERR_TEXT_MAX];

	if (model__volume_check_ready(a, v, c->pool, c->name))
		return (int)a->result->status;
	if (check_new_volume_size(a, v, c, &size) || model__replica_check_growth(a, v, size, 0))
		return (int)a->result->status;
	if (size == v->size_bytes) {
		snprintf(text, sizeof(text), "%s/%s has that size already", c->pool, c->name);
		pb_set_string(&a->result->text, text);
		return 0;
	}
	if (check_domains_for_volume_resize(a, v, &h))
		return (int)a->result->status;
	h = h ? h : model__volume_choose_host(a->m, v);
	if (!h)
		return model__volume_refuse_no_host(a, v);
	v->state = VOL(RESIZING);
	v->new_size_bytes = size;
	if (pool_is_replicated(model_pool(a->m, v->pool)) && v->format == GANTRY__DISK_FORMAT__DISK_FORMAT_RAW)
		v->new_size_bytes = sync_replica_required_capacity(model_pool(a->m, v->pool), v->format, size, 0);
	pb_set_string(&v->host, h->name);
	model__volume_task_new(a, v, KIND(VOLUME_RESIZE));
	model__replica_begin_growth(a, v, size, 0, v->task_id);
	model__record_sizes_in_snapshots(a, v);
	return 0;
}

/* ---- volumes ---------------------------------------------------------------------- */

/* Returns a volume of another pool that would have the same file and lease, or NULL. */
static const Gantry__Volume *find_volume_alias(const struct model *m, const Gantry__Volume *v)
{
	for (size_t i = 0; i < m->state->n_pools; i++) {
		const Gantry__Volume *other = model_volume(m, m->state->pools[i]->name, v->name);

		if (other && pool_kind_is_same_location(m->state->pools[i], model_pool(m, v->pool)))
			return other;
	}
	return NULL;
}

int model__volume_check_new(struct model_apply *a, const Gantry__Volume *v)
{
	const Gantry__Volume *same;
	const Gantry__Host *h;

	if (!v || !volume_name_is_valid(v->name))
		return model__refuse(a, STATUS(BAD_DATA),
				     "invalid volume name '%.60s': use " VOLUME_NAME_RULE ", at most %d characters",
				     v ? v->name : "", LIMIT_NAME_CHARS);
	if (!model_pool(a->m, v->pool))
		return model__refuse(a, STATUS(NO_SUCH), "volume '%s': no pool '%s'; see 'clusterctl pool list'",
				     v->name, v->pool);
	same = model_volume(a->m, v->pool, v->name);
	/* A volume that was moved is deleted after the command has ended. */
	if (same && same->state == VOL(DELETING) && (!a->project_id || same->project_id == a->project_id))
		return model__refuse(a, STATUS(RETRY),
				     "volume '%s/%s' is being deleted by task %llu: wait for it ('clusterctl task "
				     "watch %llu')",
				     v->pool, v->name, (unsigned long long)same->task_id,
				     (unsigned long long)same->task_id);
	if (same)
		return model__refuse(a, STATUS(EXISTS), "volume '%s/%s' exists already", v->pool, v->name);
	same = find_volume_alias(a->m, v);
	if (same)
		return model__refuse(a, STATUS(EXISTS),
				     "volume '%s/%s' exists already in pool '%s', which is the same directory", v->pool,
				     v->name, same->pool);
	/* That domain would get the new volume at its next start. */
	if (model__find_foreign_volume_user(a->m, v, v->project_id ?: a->project_id, ""))
		return model__refuse(a, STATUS(EXISTS),
				     "the name '%s/%s' is still in use in another project: choose another one", v->pool,
				     v->name);
	if (v->file && (!image_is_proc_fd_path(v->file->path) || *v->copy_of || v->adopt))
		return model__refuse(a, STATUS(BAD_DATA), "volume '%s/%s': invalid file to import", v->pool, v->name);
	if (v->backup &&
	    (!model_backup_repository(a->m, v->backup->repository) || !uuid_is_valid(v->backup->domain_uuid) ||
	     (*v->backup->domain_name && !model__name_ok(v->backup->domain_name)) || v->file || *v->copy_of ||
	     v->adopt))
		return model__refuse(a, STATUS(BAD_DATA), "volume '%s/%s': invalid backup to restore", v->pool,
				     v->name);
	if (!v->size_bytes && !v->adopt && !v->file)
		return model__refuse(a, STATUS(BAD_DATA), "volume '%s/%s': it needs a size", v->pool, v->name);
	if (a->s->n_volumes >= LIMIT_VOLUMES)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s': the cluster has %d volumes already, which is the limit", v->pool,
				     v->name, LIMIT_VOLUMES);
	h = model_host(a->m, v->host);
	if (!h)
		return model__refuse(a, STATUS(NO_SUCH), "volume '%s/%s': no host '%s'; see 'clusterctl host list'",
				     v->pool, v->name, v->host);
	if (h->state != HOST(ONLINE) || !h->agent_connected)
		return model__refuse(
			a, STATUS(RETRY), "volume '%s/%s': %s cannot create it: %s", v->pool, v->name, h->name,
			h->state != HOST(ONLINE) ? model_host_state_string(h->state)
						 : "its agent is not connected; check clusterd and gantry-agent there");
	return model__replica_check_new(a, v);
}

Gantry__Task *model__volume_task_new(struct model_apply *a, Gantry__Volume *v, Gantry__TaskKind kind)
{
	Gantry__Task *task = model__task_new(a, kind, NULL);
	char *name = str_printf("%s/%s", v->pool, v->name);

	task->project_id = v->project_id;
	pb_set_string(&task->volume, name);
	pb_set_string(&task->destination, v->host);
	v->task_id = task->id;
	model__index_volume_changed(a->m, model__volume_lower_bound(a->m, v->pool, v->name));
	a->result->task_id = task->id;
	free(name);
	return task;
}

int model__volume_check_no_writer(struct model_apply *a, const Gantry__Volume *v, const char *done)
{
	for (size_t i = 0; i < a->s->n_domains; i++) {
		const Gantry__Domain *d = a->s->domains[i];
		const Gantry__Disk *disk = model__find_claimed_disk(d, v->pool, v->name);

		if (disk && is_disk_writable(disk) && (*d->host || model_domain_needs_placement(d)))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "volume '%s/%s' cannot be %s while domain '%s' is %s: stop it first",
					     v->pool, v->name, done, d->spec->name,
					     model__domain_state_string(d->state));
		if (disk && model__refuse_if_half_reverted(a, d))
			return (int)a->result->status;
	}
	return 0;
}

/* A copy has the size and format of its source and is made on the same host. The source must not be written
 * meanwhile. */
static int check_volume_copy_source(struct model_apply *a, Gantry__Volume *v)
{
	const char *pool = *v->copy_from ? v->copy_from : v->pool;
	const Gantry__Volume *source = model_volume(a->m, pool, v->copy_of);
	const Gantry__Pool *p = model_pool(a->m, pool);

	if (!source)
		return model__refuse(a, STATUS(NO_SUCH), "no volume '%s/%s'; see 'clusterctl vol list'", pool,
				     v->copy_of);
	if (source->state != VOL(READY))
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s' is being %s by task %llu", pool, v->copy_of,
				     model_volume_activity_string(source), (unsigned long long)source->task_id);
	if (source->move_task)
		return model__volume_check_no_copy_or_overlay(a, source);
	if (model__volume_check_restored(a, source))
		return (int)a->result->status;
	if (model__volume_check_no_writer(a, source, "copied"))
		return (int)a->result->status;
	v->format = source->format;
	v->size_bytes = source->size_bytes;
	if (!p || !p->shared)
		pb_set_string(&v->host, source->host);
	pb_set_string(&v->copy_from, pool);
	return 0;
}

void model__volume_insert(struct model_apply *a, Gantry__Volume *v)
{
	size_t at = model__volume_lower_bound(a->m, v->pool, v->name);
	Gantry__DiskFormat format = pool_kind_volume_format(model_pool(a->m, v->pool), v->format);

	v->copy_of_qcow2 = *v->copy_of && v->format != format;
	v->format = format;
	v->state = VOL(CREATING);
	v->new_size_bytes = v->done_bytes = 0;
	v->holder_dead = v->half = v->give_up = v->unwanted = false;
	model__reserve_volume_quota(a->m, v);
	model__replica_create(a, v);
	PB_INSERT(a->s, volumes, at, v);
	model__index_volumes_shifted(a->m, at, true);
}

/* Returns v, or frees it and returns NULL if it is refused, as NULL is. */
static Gantry__Volume *admit_new_volume(struct model_apply *a, Gantry__Volume *v)
{
	if (v)
		v->project_id = a->project_id;
	if (!(v && *v->copy_of && check_volume_copy_source(a, v)) && !model__volume_check_new(a, v))
		return v;
	gantry__volume__free_unpacked(v, NULL);
	return NULL;
}

/* Takes ownership of v; NULL: it was refused. */
static int begin_volume_creation(struct model_apply *a, Gantry__Volume *v)
{
	if (!v)
		return (int)a->result->status;
	model__volume_insert(a, v);
	model__volume_task_new(a, v, KIND(VOLUME_CREATE));
	return 0;
}

/* Returns a new volume with the fields that a user may set. All others are the cluster's. */
static Gantry__Volume *new_requested_volume(const Gantry__Volume *request)
{
	Gantry__Volume v = GANTRY__VOLUME__INIT;

	v.pool = request->pool;
	v.name = request->name;
	v.format = request->format;
	v.size_bytes = request->size_bytes;
	v.host = request->host;
	v.file = request->file;
	v.backup = request->backup;
	v.sha256 = request->sha256;
	v.sha256_bytes = request->sha256_bytes;
	v.firmware_of = request->firmware_of;
	v.copy_of = request->copy_of;
	if (*v.copy_of)
		v.copy_from = request->copy_from;
	return pb_clone(&v);
}

Gantry__Volume *model__volume_from_request(struct model_apply *a, const Gantry__Volume *request)
{
	return admit_new_volume(a, request ? new_requested_volume(request) : NULL);
}

int model__volume_create(struct model_apply *a, const Gantry__CmdVolumeCreate *c)
{
	return begin_volume_creation(a, model__volume_from_request(a, c->volume));
}

int model__volume_adopt(struct model_apply *a, const Gantry__CmdVolumeAdopt *c)
{
	Gantry__Volume *v = PB_NEW(Gantry__Volume, gantry__volume__init);

	v->adopt = true;
	v->adopt_shared = c->shared;
	pb_set_string(&v->pool, c->pool);
	pb_set_string(&v->name, c->name);
	pb_set_string(&v->host, c->host);
	return begin_volume_creation(a, admit_new_volume(a, v));
}

const Gantry__Host *model__volume_choose_host(const struct model *m, const Gantry__Volume *v)
{
	const Gantry__Pool *p = model_pool(m, v->pool);
	const Gantry__Host *own = model_host(m, v->host);

	if (own && own->state == HOST(ONLINE) && own->agent_connected)
		return own;
	for (size_t i = 0; p && p->shared && i < m->state->n_hosts; i++)
		if (m->state->hosts[i]->state == HOST(ONLINE) && m->state->hosts[i]->agent_connected)
			return m->state->hosts[i];
	return NULL;
}

int model__volume_refuse_no_host(struct model_apply *a, const Gantry__Volume *v)
{
	const Gantry__Pool *p = model_pool(a->m, v->pool);
	const Gantry__Host *h = model_host(a->m, v->host);

	if (!h || (p && p->shared))
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s': no host that has it is online", v->pool,
				     v->name);
	if (h->state == HOST(ONLINE))
		return model__refuse(a, STATUS(RETRY),
				     "volume '%s/%s' is on %s alone, whose agent is not connected: check the service "
				     "gantry-agent there",
				     v->pool, v->name, h->name);
	return model__refuse(a, STATUS(RETRY),
			     "volume '%s/%s' is on %s alone, which is %s: bring it back, or if it is gone for good, "
			     "'clusterctl host delete %s' forgets what it had",
			     v->pool, v->name, h->name, model_host_state_string(h->state), h->name);
}

static int volume_forget(struct model_apply *a, const Gantry__CmdVolumeDelete *c);

int model__volume_delete(struct model_apply *a, const Gantry__CmdVolumeDelete *c)
{
	char way_on[MODEL_HINT_MAX];
	Gantry__Volume *v = model_volume(a->m, c->pool, c->name);
	const Gantry__Domain *d;
	const Gantry__Host *h;

	if (c->forget)
		return volume_forget(a, c);
	if (!v)
		return model__refuse(a, STATUS(NO_SUCH), "no volume '%s/%s'; see 'clusterctl vol list'", c->pool,
				     c->name);
	if (v->state != VOL(READY))
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s' is being %s by task %llu", c->pool, c->name,
				     model_volume_activity_string(v), (unsigned long long)v->task_id);
	if (check_volume_not_in_pending_edit(a, v))
		return (int)a->result->status;
	d = model__find_domain_claiming_volume(a->m, v);
	if (d)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s' is disk %s of domain '%s': delete the domain first%s", c->pool,
				     c->name, model__find_claimed_disk(d, v->pool, v->name)->vdev, d->spec->name,
				     model__lost_host_hint(a, d, way_on));
	if (model__volume_check_no_copy_or_overlay(a, v) ||
	    (!c->force && model__check_volume_has_no_async_replica(a, v)))
		return (int)a->result->status;
	h = model__volume_choose_host(a->m, v);
	if (!h)
		return model__volume_refuse_no_host(a, v);
	model__drop_secondary_replica(a, v);
	v->state = VOL(DELETING);
	pb_set_string(&v->host, h->name);
	model__volume_task_new(a, v, KIND(VOLUME_DELETE));
	return 0;
}

/* The domain would otherwise wait for ever for a revert that has become impossible. */
static void give_up_interrupted_revert(struct model_apply *a, const Gantry__Snapshot *s)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, s->domain_uuid);

	if (!d || !model_str_equal(d->half_reverted, s->name))
		return;
	pb_set_string(&d->half_reverted, NULL);
	model__log_event(a, WARNING, "domain", d->spec->name, "snapshot-failed",
			 "the revert of %s to snapshot %s cannot be finished, because one of its volumes was deleted: "
			 "the other disks may be of different times",
			 d->spec->name, s->name);
}

void model__snapshots_lose_volume(struct model_apply *a, const Gantry__Volume *v)
{
	for (size_t i = 0; i < a->s->n_snapshots; i++) {
		Gantry__Snapshot *s = a->s->snapshots[i];
		const Gantry__Disk *disk = derived_disk_of_volume(s->spec, v);

		if (!disk || !derived_is_disk_writable(disk) ||
		    s->state != GANTRY__SNAPSHOT_STATE__SNAPSHOT_STATE_READY)
			continue;
		s->state = GANTRY__SNAPSHOT_STATE__SNAPSHOT_STATE_INCOMPLETE;
		KEEP_WHY(s, WHY_TEXT(a, "one of its volumes was deleted"));
		give_up_interrupted_revert(a, s);
	}
}

void model__volume_unregister(struct model_apply *a, const Gantry__Volume *v)
{
	size_t at = model__volume_lower_bound(a->m, v->pool, v->name);

	model__drop_secondary_replica(a, a->s->volumes[at]);
	model__async_replica_volume_gone(a, v);
	a->clones_changed |= v->created_for != 0;
	PB_REMOVE(a->s, volumes, at);
	model__index_volumes_shifted(a->m, at, false);
}

/* ---- unfinished work of dead hosts --------------------------------------------------- */

bool model_volume_waits_for_host(const struct model *m, const Gantry__Volume *v)
{
	const Gantry__Pool *p = model_pool(m, v->pool);

	return !(p && p->shared) && ((v->state == VOL(RESIZING) && !pool_is_replicated(p)) ||
				     (v->state == VOL(DELETING) && !model_str_empty(v->dead_holder)));
}

/* ---- Marks of directories (storage/pool_marker.h), and storage that is permanently lost. */

#define MAX_USERS_SHOWN 5

static bool is_valid_pool_owner_marker(const struct model *m, const char *mark)
{
	size_t len = strlen(m->state->cluster_uuid);

	return len > 0 && strncmp(mark, m->state->cluster_uuid, len) == 0 && mark[len] == '/' &&
	       model__name_ok(mark + len + 1);
}

/* Refuses a pool that belongs to another cluster. An empty mark is valid. */
static int check_pool_not_of_other_cluster(struct model_apply *a, const Gantry__Pool *p)
{
	if (model_str_empty(p->mark) || is_valid_pool_owner_marker(a->m, p->mark))
		return 0;
	return model__refuse(a, STATUS(BAD_DATA), "pool '%s': '%.100s' is not a marker of this cluster", p->name,
			     p->mark);
}

int model__pool_mark_report(struct model_apply *a, const Gantry__CmdPoolMarkReport *c)
{
	Gantry__Pool *p = model_pool(a->m, c->pool);

	if (!p || !model_str_equal(p->target, c->target) || !model_str_empty(p->mark) ||
	    !is_valid_pool_owner_marker(a->m, c->mark))
		return model__refuse(a, STATUS(RETRY), "pool '%s': its mark is known, or it is another one by now",
				     c->pool);
	pb_set_string(&p->mark, c->mark);
	return 0;
}

Gantry__CmdPoolMarkReport *model__build_pool_owner_marker_cmd(const struct model *m, const Gantry__PoolReport *reported)
{
	const Gantry__Pool *p = model_pool(m, reported->name);
	Gantry__CmdPoolMarkReport *c;

	if (!p || !reported->ok || !model_str_empty(p->mark) || !is_valid_pool_owner_marker(m, reported->mark) ||
	    !model_str_equal(reported->target, p->target))
		return NULL;
	c = PB_NEW(Gantry__CmdPoolMarkReport, gantry__cmd_pool_mark_report__init);
	pb_set_string(&c->pool, p->name);
	pb_set_string(&c->target, p->target);
	pb_set_string(&c->mark, reported->mark);
	return c;
}

/* ---- permanently lost storage */

static int check_volume_forget(struct model_apply *a, const Gantry__Volume *v)
{
	const Gantry__Domain *d = model__find_domain_claiming_volume(a->m, v);

	if (check_volume_not_in_pending_edit(a, v))
		return (int)a->result->status;
	if (d)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s' is a disk of domain '%s': delete the domain first, or detach the "
				     "disk ('clusterctl vol detach %s/%s')",
				     v->pool, v->name, d->spec->name, v->pool, v->name);
	/* Creating or deleting it may never end. */
	if ((v->state == VOL(CREATING) || v->state == VOL(DELETING)) && !v->move_task)
		return 0;
	return model__volume_check_no_copy_or_overlay(a, v);
}

/* Returns whether a copy of it is being made in another pool. */
static bool is_volume_copying_to_other_pool(const struct model *m, const Gantry__Volume *v)
{
	for (size_t i = 0; i < m->state->n_volumes; i++) {
		const Gantry__Volume *copy = m->state->volumes[i];

		if (copy->state == VOL(CREATING) && model_str_equal(copy->copy_from, v->pool) &&
		    model_str_equal(copy->copy_of, v->name) && !model_str_equal(copy->pool, v->pool))
			return true;
	}
	return false;
}

static void forget_lost_volume(struct model_apply *a, Gantry__Volume *v)
{
	Gantry__Task *task = v->task_id ? model_task(a->m, v->task_id) : NULL;

	if (task && task->state == TASK(RUNNING))
		model__task_end(a, task, TASK(FAILED), WHY(a, VOLUME_FORGOTTEN));
	LOG_VOLUME_EVENT(a, WARNING, v, "volume-forgotten",
			 "volume %s/%s is forgotten; what may be left of it was not touched", v->pool, v->name);
	model__snapshots_lose_volume(a, v);
	if (v->replica)
		gantry__volume_replica__free_unpacked(v->replica, NULL);
	v->replica = NULL;
	for (size_t i = a->s->n_former_replicas; i-- > 0;) {
		const Gantry__FormerReplica *left = a->s->former_replicas[i];

		if (left->kept && model_str_equal(left->pool, v->pool) && model_str_equal(left->volume, v->name))
			PB_REMOVE(a->s, former_replicas, i);
	}
	model__volume_unregister(a, v);
}

/* Removes a volume whose storage is permanently lost. */
static int volume_forget(struct model_apply *a, const Gantry__CmdVolumeDelete *c)
{
	Gantry__Volume *v = model_volume(a->m, c->pool, c->name);

	if (!v)
		return model__refuse(a, STATUS(NO_SUCH), "no volume '%s/%s'; see 'clusterctl vol list'", c->pool,
				     c->name);
	if (check_volume_forget(a, v))
		return (int)a->result->status;
	forget_lost_volume(a, v);
	return 0;
}

static int pool_forget_all_volumes(struct model_apply *a, const Gantry__Pool *p)
{
	const Gantry__ClusterModel *s = a->s;

	if (model__find_host_using_fence_pool(a->m, p->name))
		return 0; /* the caller refuses it */
	for (size_t i = 0; i < s->n_volumes; i++) {
		const Gantry__Volume *v = s->volumes[i];

		if (model_str_equal(v->pool, p->name) && (model__find_domain_claiming_volume(a->m, v) || v->move_task ||
							  is_volume_copying_to_other_pool(a->m, v)))
			return check_volume_forget(a, v);
	}
	for (size_t i = s->n_volumes; i-- > 0;)
		if (model_str_equal(s->volumes[i]->pool, p->name))
			forget_lost_volume(a, s->volumes[i]);
	for (size_t i = s->n_images; i-- > 0;)
		if (model_str_equal(s->images[i]->pool, p->name))
			model__saved_image_unregister(a, s->images[i]);
	return 0;
}

/* Counts the volumes that use it as their backing volume. names: the first ones, by their domain or else their own
 * name. */
static size_t count_volume_overlays(const struct model *m, const Gantry__Volume *v, struct buf *names)
{
	size_t n = 0;

	MODEL_EACH (i, m, MODEL_SET_LINKED) {
		const Gantry__Volume *above = m->state->volumes[i];
		const Gantry__Domain *user;

		if (!model_str_equal(above->stands_on, v->name) || !model_str_equal(above->pool, v->pool))
			continue;
		if (n++ >= MAX_USERS_SHOWN)
			continue;
		user = model__find_domain_claiming_volume(m, above);
		buf_printf(names, "%s%s%s%s", n > 1 ? ", " : "", user ? "" : above->pool, user ? "" : "/",
			   user ? user->spec->name : above->name);
	}
	if (n > MAX_USERS_SHOWN)
		buf_printf(names, " and %zu more", n - MAX_USERS_SHOWN);
	return n;
}

/* Refuses if the volume is a backing volume of others, because it must not change. */
static int volume_check_no_overlays(struct model_apply *a, const Gantry__Volume *v)
{
	struct buf names = {0};
	int rc = count_volume_overlays(a->m, v, &names)
			 ? model__refuse(a, STATUS(CONSTRAINT),
					 "volume '%s/%s' is a backing volume and cannot be changed while others depend "
					 "on it: %s; 'clusterctl vol move' to another pool makes them independent",
					 v->pool, v->name, buf_str(&names))
			 : 0;

	buf_free(&names);
	return rc;
}

int model__template_check_no_linked_clones(struct model_apply *a, const Gantry__Domain *d)
{
	int rc = 0;

	for (size_t i = 0; !rc && d->is_template && i < d->spec->n_disks; i++) {
		const Gantry__Disk *disk = d->spec->disks[i];
		const Gantry__Volume *v = *disk->volume ? model_volume(a->m, disk->pool, disk->volume) : NULL;
		struct buf names = {0};

		if (v && count_volume_overlays(a->m, v, &names))
			rc = model__refuse(a, STATUS(CONSTRAINT),
					   "template '%s' is in use: its disk %s has linked clones (%s); 'clusterctl "
					   "vol move' to another pool makes them independent",
					   d->spec->name, disk->vdev, buf_str(&names));
		buf_free(&names);
	}
	return rc;
}

/* Two pools in the same place would both count its free space and use its locks. */
static int pool_check_conflicts(struct model_apply *a, const Gantry__Pool *p)
{
	bool of_group = pool_kind_is_block(p);

	for (size_t i = 0; i < a->s->n_pools; i++) {
		const Gantry__Pool *other = a->s->pools[i];

		if ((!model_str_empty(p->wwid) && model_str_equal(other->wwid, p->wwid)) ||
		    iscsi_lun_equal(other->lun, p->lun))
			return model__refuse(a, STATUS(EXISTS), "pool '%s': pool '%s' is on that disk already", p->name,
					     other->name);
		if (p->type == GANTRY__POOL_TYPE__POOL_TYPE_CEPH && ceph_location_same_pool(p->target, other->target))
			return model__refuse(a, STATUS(EXISTS), "pool '%s': pool '%s' uses that Ceph pool already",
					     p->name, other->name);
		if (of_group && model_str_equal(other->target, p->target))
			return model__refuse(a, STATUS(EXISTS),
					     "pool '%s': pool '%s' has the volume group %s already; volume groups of "
					     "different disks need different names",
					     p->name, other->name, p->target + strlen(pool_kind(p->type)->stored));
	}
	return 0;
}

int model_check_new_pool(const Gantry__Pool *p, struct err *err)
{
	const struct pool_kind *kind = p ? pool_kind(p->type) : NULL;

	if (!p || !model__name_ok(p->name))
		return err_set(err, EINVAL,
			       "a pool needs a name of letters, digits and . _ - + : @, at most %d characters",
			       LIMIT_NAME_CHARS);
	if (!kind)
		return err_set(err, EINVAL, "pool '%s': an unknown type (%d)", p->name, p->type);
	if (!pool_kind_target_is_valid(kind, p->target))
		return err_set(err, EINVAL, "pool '%s': '%s' is not a valid target: use %s", p->name, p->target,
			       kind->form);
	if (p->type == GANTRY__POOL_TYPE__POOL_TYPE_DIR && pool_kind_check_directory(p->target, err) < 0)
		return -EINVAL;
	if (p->lun[0] != '\0' &&
	    (kind->volumes != POOL_OF_DEVICES_OR_SAN || iscsi_lun_parse(p->lun, &(struct iscsi_lun){0}, NULL) < 0))
		return err_set(err, EINVAL, "pool '%s': '%.200s' is not a SAN disk", p->name, p->lun);
	if (!iscsi_account_is_valid(p->chap_user, p->chap_secret) ||
	    !iscsi_account_is_valid(p->chap_mutual_user, p->chap_mutual_secret) ||
	    (p->chap_mutual_user[0] && !p->chap_user[0]))
		return err_set(err, EINVAL,
			       "pool '%s': a CHAP account has a user and a secret, without blanks; 'clusterctl pool "
			       "create --chap-user' asks for the secret",
			       p->name);
	if (!pool_kind_ceph_account_is_valid(p))
		return err_set(err, EINVAL,
			       "pool '%s': a pool of a Ceph cluster, and only that, has a user and its key: "
			       "'clusterctl pool create --user USER --key-file FILE'",
			       p->name);
	return pool_kind_check_replica_count(p, err);
}

int model__pool_create(struct model_apply *a, const Gantry__CmdPoolCreate *c)
{
	Gantry__Pool *p;
	const struct pool_kind *kind;
	struct err err;
	size_t at = 0;
	int rc;

	if (model_check_new_pool(c->pool, &err) < 0)
		return model__refuse(a, STATUS(BAD_DATA), "%s", err.text);
	kind = pool_kind(c->pool->type);
	if (model_pool(a->m, c->pool->name))
		return model__refuse(a, STATUS(EXISTS), "pool '%s' exists already", c->pool->name);
	rc = pool_check_conflicts(a, c->pool);
	if (rc == 0)
		rc = check_pool_not_of_other_cluster(a, c->pool);
	if (rc != 0)
		return rc;
	if (a->s->n_pools >= LIMIT_POOLS)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "pool '%s': the cluster has %d pools already, which is the limit", c->pool->name,
				     LIMIT_POOLS);
	p = pb_clone(c->pool);
	p->sanlock = false; /* only a host can say so */
	p->shared = kind->sharing == POOL_IS_SHARED || (p->shared && kind->sharing == POOL_MAY_BE_SHARED);
	while (at < a->s->n_pools && strcmp(a->s->pools[at]->name, p->name) < 0)
		at++;
	PB_INSERT(a->s, pools, at, p);
	model__log_event(a, INFO, "pool", p->name, "pool-added", "pool %s was added: %s%s", p->name, p->target,
			 p->shared ? ", shared by all hosts" : "");
	return 0;
}
