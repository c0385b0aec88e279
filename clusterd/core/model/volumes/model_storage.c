#include <stdio.h>
#include <stdlib.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/image_place.h"
#include "lib/cluster/iscsi_lun.h"
#include "lib/cluster/pool_kind.h"
#include "lib/cluster/volume_name.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/periodic.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/uuid.h"

/* ---- pools ------------------------------------------------------------------ */

bool model__is_new_sanlock(const Gantry__Pool *p, const char *target)
{
	return p && pool_kind_needs_corosync(p) && model_is(p->target, target);
}

static int pool_has_sanlock(struct model_apply *a, Gantry__Pool *p, const Gantry__CmdPoolDisk *c)
{
	if (!model__is_new_sanlock(p, c->sanlock_group))
		return model__refuse(a, STATUS(RETRY),
				     "pool '%s': its lock manager is known, or it has another volume group by now",
				     c->pool);
	p->sanlock = true;
	model__event(a, INFO, "pool", p->name, "pool-disk", "pool %s has the locks of sanlock", p->name);
	return 0;
}

void model__goals_of_sanlock(const struct model *m, Gantry__AgentGoals *goals)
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

int model__pool_disk(struct model_apply *a, const Gantry__CmdPoolDisk *c)
{
	Gantry__Pool *p = model_pool(a->m, c->pool);

	if (!model_empty(c->sanlock_group))
		return pool_has_sanlock(a, p, c);
	if (!p || !model_is(p->lun, c->lun) || !model_empty(p->wwid))
		return model__refuse(a, STATUS(RETRY), "pool '%s': its disk is known, or it has another one by now",
				     c->pool);
	pb_set_string(&p->wwid, c->wwid);
	model__event(a, INFO, "pool", p->name, "pool-disk", "pool %s is on the disk %s", p->name, p->wwid);
	return 0;
}

static int pool_has_image(struct model_apply *a, const Gantry__SavedImage *image)
{
	const Gantry__Host *h = model_host(a->m, image->host);

	if (image->state != GANTRY__IMAGE_STATE__IMAGE_STATE_REMOVING)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "pool '%s' has the saved image '%s': restore or delete it first", image->pool,
				     image->place);
	if (model__image_is_shared(a->m, image) || !h || h->state == HOST(ONLINE))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "pool '%s': the saved image '%s' is being deleted: wait for it", image->pool,
				     image->place);
	return model__refuse(a, STATUS(CONSTRAINT),
			     "pool '%s': host %s still has to delete the saved image '%s', but is %s: start the host, "
			     "or if it is lost for good, use 'clusterctl host remove %s'",
			     image->pool, h->name, image->place, model_host_state_string(h->state), h->name);
}

static void forget(char **names, size_t *n, const char *name)
{
	size_t kept = 0;

	for (size_t i = 0; i < *n; i++) {
		if (model_is(names[i], name))
			free(names[i]);
		else
			names[kept++] = names[i];
	}
	*n = kept;
}

int model__pool_remove(struct model_apply *a, const Gantry__CmdPoolRemove *c)
{
	const Gantry__Pool *p = model_pool(a->m, c->name);

	if (!p)
		return model__refuse(a, STATUS(NO_SUCH), "no pool '%s'; see 'clusterctl pool list'", c->name);
	if (c->forget && model__pool_forget_all(a, p))
		return (int)a->result->status;
	for (size_t i = 0; i < a->s->n_volumes; i++)
		if (model_is(a->s->volumes[i]->pool, c->name))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "pool '%s' has the volume '%s': delete its volumes first; if the storage "
					     "is gone for good, 'clusterctl pool forget %s'",
					     c->name, a->s->volumes[i]->name, c->name);
	for (size_t i = 0; i < a->s->n_images; i++)
		if (model_is(a->s->images[i]->pool, c->name))
			return pool_has_image(a, a->s->images[i]);
	if (model__host_fenced_by(a->m, c->name))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "pool '%s' fences host %s: take that device away first, with 'clusterctl fence "
				     "set' or 'fence remove'",
				     c->name, model__host_fenced_by(a->m, c->name)->name);
	/* A later pool of this name is a different one. */
	for (size_t i = 0; model__speaks(a, LEVEL_0_2) && i < a->s->n_hosts; i++) {
		forget(a->s->hosts[i]->lost_pools, &a->s->hosts[i]->n_lost_pools, c->name);
		forget(a->s->hosts[i]->full_pools, &a->s->hosts[i]->n_full_pools, c->name);
	}
	model__event(a, INFO, "pool", c->name, "pool-removed", "pool %s is not used any more; what is in it stays",
		     c->name);
	for (size_t i = 0; i < a->s->n_pools; i++) {
		if (a->s->pools[i] == p) {
			PB_REMOVE(a->s, pools, i);
			break;
		}
	}
	return 0;
}

/* ---- users of a volume --------------------------------------------------------- */

static bool disk_is(const Gantry__Disk *disk, const char *pool, const char *name)
{
	return *disk->volume && model_is(disk->volume, name) && model_is(disk->pool, pool);
}

static bool disk_writes(const Gantry__Disk *disk)
{
	return !disk->readonly && !disk->cdrom;
}

static int volume_check_others(struct model_apply *a, const Gantry__DomainSpec *spec, const Gantry__Disk *disk)
{
	char way_on[MODEL_WAY_ON_MAX];
	/* Two readers might need the volume on different hosts. */
	bool copies = pool_has_copies(model_pool(a->m, disk->pool));

	for (size_t i = model__next_user(a->m, disk->volume, 0); i != SIZE_MAX;
	     i = model__next_user(a->m, disk->volume, i + 1)) {
		/* Includes volumes that are being attached or detached. */
		const Gantry__Domain *d = a->s->domains[i];
		const Gantry__DomainSpec *other =
			d->change && d->change->n_disks > d->spec->n_disks ? d->change : d->spec;

		for (size_t k = 0; k < other->n_disks; k++) {
			if (!disk_is(other->disks[k], disk->pool, disk->volume) ||
			    (!disk_writes(other->disks[k]) && !disk_writes(disk) && !copies) ||
			    model_is(other->uuid, spec->uuid))
				continue;
			return model__refuse(a, STATUS(CONSTRAINT),
					     "domain '%s': volume '%s/%s' is used%s by domain '%s': %s%s", spec->name,
					     disk->pool, disk->volume,
					     disk_writes(other->disks[k]) ? " for writing" : "", other->name,
					     copies ? "a volume with two copies belongs to one domain"
						    : "one writer has a volume to itself",
					     model__way_on(a, d, way_on));
		}
	}
	return 0;
}

/* Returns a copy of the volume that is being made, or NULL. */
static const Gantry__Volume *copy_under_way(const struct model *m, const char *pool, const char *name)
{
	MODEL_EACH (i, m, MODEL_SET_VOLUMES) {
		const Gantry__Volume *v = m->state->volumes[i];

		if (v->state == VOL(CREATING) && model_is(*v->copy_from ? v->copy_from : v->pool, pool) &&
		    model_is(v->copy_of, name))
			return v;
	}
	return NULL;
}

int model__volume_is_free(struct model_apply *a, const Gantry__Volume *v)
{
	const Gantry__Volume *copy = copy_under_way(a->m, v->pool, v->name);

	if (!copy && !v->move_task)
		return model__volume_bears_none(a, v);
	return model__refuse(a, STATUS(RETRY),
			     "volume '%s/%s' is being %s by task %llu: wait for it ('clusterctl task watch %llu')",
			     v->pool, v->name, v->move_task ? "moved" : "copied",
			     (unsigned long long)(v->move_task ? v->move_task : copy->task_id),
			     (unsigned long long)(v->move_task ? v->move_task : copy->task_id));
}

static int volume_check(struct model_apply *a, const Gantry__DomainSpec *spec, size_t n)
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
			"domain '%s', disk %s: no volume '%s' in pool '%s'; make it with 'clusterctl vol create %s/%s "
			"SIZE', or take over an image that lies there with 'clusterctl vol adopt %s/%s'",
			spec->name, disk->vdev, disk->volume, disk->pool, disk->pool, disk->volume, disk->pool,
			disk->volume);
	if (v->state != VOL(READY))
		return model__refuse(a, STATUS(RETRY), "domain '%s', disk %s: volume '%s/%s' is being %s%s", spec->name,
				     disk->vdev, v->pool, v->name, model_volume_doing(v),
				     v->state == VOL(DELETING) ? "" : ": wait for it");
	if (v->move_task)
		return model__volume_is_free(a, v);
	if (disk_writes(disk) && copy_under_way(a->m, v->pool, v->name))
		return model__refuse(a, STATUS(RETRY),
				     "domain '%s', disk %s: volume '%s/%s' is being copied by task %llu: wait for it",
				     spec->name, disk->vdev, v->pool, v->name,
				     (unsigned long long)copy_under_way(a->m, v->pool, v->name)->task_id);
	self = model_domain_by_uuid(a->m, spec->uuid);
	if (disk_writes(disk) && !(self && self->is_template) && model__volume_bears_none(a, v))
		return (int)a->result->status;
	for (size_t i = 0; i < n; i++)
		if (disk_is(spec->disks[i], disk->pool, disk->volume) &&
		    (disk_writes(disk) || disk_writes(spec->disks[i])))
			return model__refuse(a, STATUS(BAD_DATA),
					     "domain '%s': volume '%s/%s' is two of its disks (%s, %s)", spec->name,
					     v->pool, v->name, spec->disks[i]->vdev, disk->vdev);
	return volume_check_others(a, spec, disk);
}

int model__volumes_check(struct model_apply *a, const Gantry__DomainSpec *spec)
{
	int rc = 0;

	for (size_t i = 0; !rc && i < spec->n_disks; i++)
		if (*spec->disks[i]->volume || *spec->disks[i]->pool)
			rc = volume_check(a, spec, i);
	return rc;
}

void model__volumes_take_formats(const struct model *m, Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Volume *v =
			*spec->disks[i]->volume ? model_volume(m, spec->disks[i]->pool, spec->disks[i]->volume) : NULL;

		if (v)
			spec->disks[i]->format = v->format;
	}
}

const Gantry__Volume *model__volume_elsewhere(const struct model *m, const Gantry__DomainSpec *spec, const char *host)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Disk *disk = spec->disks[i];
		const Gantry__Pool *p = *disk->volume ? model_pool(m, disk->pool) : NULL;
		const Gantry__Volume *v = p && !p->shared ? model_volume(m, disk->pool, disk->volume) : NULL;

		if (!v || (host && model_volume_is_on(v, host)))
			continue;
		if (!host || !disk_writes(disk) || !model__periodic_may_start(m, spec, host))
			return v;
	}
	return NULL;
}

/* ---- Resizes and exports volumes. A domain can run while its volume grows, but cannot be migrated, started, saved or
 * snapshotted, because memory and disks would have different sizes. Exports copy a volume into a file of a host. */

#define MIB(bytes) ((unsigned long long)(bytes) >> 20)
#define SECTOR_BYTES 512u

const char *model_volume_doing(const Gantry__Volume *v)
{
	switch (v->state) {
	case VOL(CREATING):
		return "made";
	case VOL(RESIZING):
		return "resized";
	case VOL(EXPORTING):
		return "exported";
	default:
		return "deleted";
	}
}

static void volume_no_file(Gantry__Volume *v)
{
	if (v->file)
		gantry__image_file__free_unpacked(v->file, NULL);
	v->file = NULL;
	if (v->backup)
		gantry__backup_part__free_unpacked(v->backup, NULL);
	v->backup = NULL;
	v->fill_task = 0;
	pb_set_string(&v->firmware_of, NULL);
}

const Gantry__Volume *model__volume_resizing(const struct model *m, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks && !model__volumes_are_plain(m); i++) {
		const Gantry__Disk *disk = spec->disks[i];
		const Gantry__Volume *v = *disk->volume ? model_volume(m, disk->pool, disk->volume) : NULL;

		if (v && v->state == VOL(RESIZING))
			return v;
	}
	return NULL;
}

int model__volumes_at_rest(struct model_apply *a, const Gantry__DomainSpec *spec)
{
	const Gantry__Volume *v = model__volume_resizing(a->m, spec);

	return v ? model__refuse(a, STATUS(RETRY),
				 "domain '%s': volume '%s/%s' is being resized: wait for it ('clusterctl task watch "
				 "%llu')",
				 spec->name, v->pool, v->name, (unsigned long long)v->task_id)
		 : 0;
}

/* v: may be NULL. */
static int check_ready(struct model_apply *a, const Gantry__Volume *v, const char *pool, const char *name)
{
	if (!v)
		return model__refuse(a, STATUS(NO_SUCH), "no volume '%s/%s'; see 'clusterctl vol list'", pool, name);
	if (v->state != VOL(READY))
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s' is being %s by task %llu: wait for it", pool,
				     name, model_volume_doing(v), (unsigned long long)v->task_id);
	return model__volume_is_filled(a, v);
}

/* ---- resize --------------------------------------------------------------------------- */

/* A snapshot has the size that its disk had. */
static int check_snapshots(struct model_apply *a, const Gantry__Domain *d, const Gantry__Volume *v)
{
	for (size_t i = 0; i < a->s->n_snapshots; i++)
		if (model_is(a->s->snapshots[i]->domain_uuid, d->spec->uuid))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "volume '%s/%s': domain '%s' has the snapshot '%s', in which it has its "
					     "present size: delete that first ('clusterctl snapshot delete %s %s')",
					     v->pool, v->name, d->spec->name, a->s->snapshots[i]->name, d->spec->name,
					     a->s->snapshots[i]->name);
	return 0;
}

/* *ret: the host whose QEMU must be notified, or NULL. */
static int check_domain(struct model_apply *a, const Gantry__Domain *d, const Gantry__Disk *disk,
			const Gantry__Volume *v, const Gantry__Host **ret)
{
	const Gantry__Task *task = model_domain_migration(a->m, d);
	const Gantry__Host *h = model_host(a->m, d->host);

	task = task ? task : model_domain_task(a->m, d);
	if (task)
		return model__in_hand(a, d, task);
	if (model_image_saved(a->m, d))
		return model__refuse(
			a, STATUS(CONSTRAINT),
			"volume '%s/%s' cannot be changed while domain '%s' is saved, because the saved memory depends "
			"on the contents of the disk: restore the domain first ('clusterctl restore %s')",
			v->pool, v->name, d->spec->name, d->spec->name);
	if (model__half_reverted(a, d) || model__volumes_at_rest(a, d->spec))
		return (int)a->result->status;
	if (!*d->host)
		return disk->readonly || disk->cdrom ? 0 : check_snapshots(a, d, v);
	if (disk->readonly || disk->cdrom)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s': domain '%s' runs and only reads it, so it would not see the new "
				     "size: stop it first, or take the disk away ('clusterctl vol detach')",
				     v->pool, v->name, d->spec->name);
	if ((d->state != DOM(RUNNING) && d->state != DOM(PAUSED)) || !h || h->state != HOST(ONLINE) ||
	    !h->agent_connected)
		return model__refuse(a, STATUS(RETRY),
				     "volume '%s/%s': domain '%s' is %s on %s, which cannot tell it of a new size now: "
				     "try again when it runs there ('clusterctl host show %s')",
				     v->pool, v->name, d->spec->name, model__domain_state_string(d->state), d->host,
				     d->host);
	*ret = h;
	return check_snapshots(a, d, v);
}

static int check_size(struct model_apply *a, const Gantry__Volume *v, const Gantry__CmdVolumeResize *c, uint64_t *ret)
{
	uint64_t size = c->more_bytes ? v->size_bytes + c->more_bytes : c->size_bytes;

	if (size > INT64_MAX - SECTOR_BYTES || c->more_bytes > INT64_MAX)
		return model__refuse(a, STATUS(BAD_DATA), "volume '%s/%s': no disk is that large", c->pool, c->name);
	*ret = (size + SECTOR_BYTES - 1) / SECTOR_BYTES * SECTOR_BYTES;
	if (*ret < v->size_bytes)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s' has %llu MiB and cannot shrink to %llu: what the guest has behind "
				     "the new end would be lost. Make a smaller volume, and copy in the guest",
				     c->pool, c->name, MIB(v->size_bytes), MIB(*ret));
	return 0;
}

static int check_use(struct model_apply *a, const Gantry__Volume *v, const Gantry__Host **ret)
{
	int rc = model__volume_is_free(a, v);

	for (size_t i = 0; !rc && i < a->s->n_domains; i++) {
		const Gantry__Domain *d = a->s->domains[i];
		const Gantry__Disk *disk = derived_disk_of(d->change ? d->change : d->spec, v);

		disk = disk ? disk : derived_disk_of(d->spec, v);
		if (disk)
			rc = check_domain(a, d, disk, v, ret);
	}
	return rc;
}

int model__volume_resize(struct model_apply *a, const Gantry__CmdVolumeResize *c)
{
	Gantry__Volume *v = model_volume(a->m, c->pool, c->name);
	const Gantry__Host *h = NULL;
	uint64_t size = 0;
	char text[ERR_TEXT_MAX];

	if (check_ready(a, v, c->pool, c->name))
		return (int)a->result->status;
	if (pool_has_copies(model_pool(a->m, c->pool)))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s' has two copies, whose size is fixed: move it to another pool and "
				     "resize it there ('clusterctl vol move')",
				     c->pool, c->name);
	if (check_size(a, v, c, &size))
		return (int)a->result->status;
	if (size == v->size_bytes) {
		snprintf(text, sizeof(text), "%s/%s has that size already", c->pool, c->name);
		pb_set_string(&a->result->text, text);
		return 0;
	}
	if (check_use(a, v, &h))
		return (int)a->result->status;
	h = h ? h : model__volume_worker(a->m, v);
	if (!h)
		return model__volume_no_worker(a, v);
	v->state = VOL(RESIZING);
	v->new_size_bytes = size;
	pb_set_string(&v->host, h->name);
	model__volume_task(a, v, KIND(VOLUME_RESIZE));
	return 0;
}

/* ---- export --------------------------------------------------------------------------- */

/* The file is on the host on which the command was given. */
static int check_exporter(struct model_apply *a, const Gantry__Volume *v, const char *host)
{
	const Gantry__Pool *p = model_pool(a->m, v->pool);
	const Gantry__Host *h = model_host(a->m, host);

	if (!h || h->state != HOST(ONLINE) || !h->agent_connected)
		return model__refuse(a, STATUS(RETRY),
				     "volume '%s/%s': the agent of %s is not connected: see the service gantry-agent "
				     "there",
				     v->pool, v->name, host);
	if (!(p && p->shared) && !model_is(v->host, host))
		return model__refuse(a, STATUS(CONSTRAINT), "volume '%s/%s' is on %s alone: give the command there",
				     v->pool, v->name, v->host);
	return 0;
}

static int volume_not_written(struct model_apply *a, const Gantry__Volume *v, const char *done);

int model__volume_export(struct model_apply *a, const Gantry__CmdVolumeExport *c)
{
	Gantry__Volume *v = model_volume(a->m, c->pool, c->name);

	if (check_ready(a, v, c->pool, c->name))
		return (int)a->result->status;
	if (!c->file || !image_file_path_ok(c->file->path) || !image_file_format_ok(c->file->format))
		return model__refuse(a, STATUS(BAD_DATA),
				     "volume '%s/%s': no file to export it to, of a format that is one of %s", c->pool,
				     c->name, IMAGE_FILE_FORMATS);
	if (volume_not_written(a, v, "exported") || check_exporter(a, v, c->host))
		return (int)a->result->status;
	v->state = VOL(EXPORTING);
	v->file = pb_clone(c->file);
	pb_set_string(&v->host, c->host);
	model__volume_task(a, v, KIND(VOLUME_EXPORT));
	return 0;
}

/* ---- the end of resize and export ------------------------------------------------------- */

/* Handles VOLUME_REPORT for a volume that was resized or exported, or the death of its host. */
static int volume_worked(struct model_apply *a, Gantry__Volume *v, Gantry__Task *task, const Gantry__CmdVolumeReport *c,
			 const struct why *why)
{
	if (!c->ok)
		model__event(a, ERROR, "volume", task->volume, "volume-failed", "%s could not be %s by %s: %s",
			     task->volume, model_volume_doing(v), c->host, c->reason);
	else if (v->state == VOL(EXPORTING))
		model__event(a, INFO, "volume", task->volume, "volume-exported", "%s was exported on %s", task->volume,
			     c->host);
	if (c->ok && v->state == VOL(RESIZING)) {
		v->size_bytes = c->size_bytes > v->size_bytes ? c->size_bytes : v->new_size_bytes;
		model__event(a, INFO, "volume", task->volume, "volume-resized", "%s has %llu MiB now", task->volume,
			     MIB(v->size_bytes));
	}
	model__task_end(a, task, c->ok ? TASK(DONE) : TASK(FAILED), why);
	v->state = VOL(READY);
	v->task_id = v->new_size_bytes = 0;
	v->holder_dead = false;
	volume_no_file(v);
	KEEP_WHY(v, c->ok ? NULL : why);
	return 0;
}

/* ---- volumes ---------------------------------------------------------------------- */

void model__volume_take_format(const struct model *m, Gantry__Volume *v)
{
	if (pool_has_copies(model_pool(m, v->pool)))
		v->format = GANTRY__DISK_FORMAT__DISK_FORMAT_RAW;
}

int model__volume_check_new(struct model_apply *a, const Gantry__Volume *v)
{
	size_t most = model__speaks(a, LEVEL_0_2) ? LIMIT_VOLUMES : LIMIT_VOLUMES_0_1;
	const Gantry__Volume *same;
	const Gantry__Host *h;

	/* Release 0.1 accepted more names than its agents could use. */
	if (!v || !(model__speaks(a, LEVEL_0_2) ? volume_name_ok(v->name) : model__name_ok(v->name)))
		return model__refuse(a, STATUS(BAD_DATA),
				     "invalid volume name '%.60s': use " VOLUME_NAME_RULE ", at most %d characters",
				     v ? v->name : "", LIMIT_NAME_CHARS);
	if (!model_pool(a->m, v->pool))
		return model__refuse(a, STATUS(NO_SUCH), "volume '%s': no pool '%s'; see 'clusterctl pool list'",
				     v->name, v->pool);
	same = model_volume(a->m, v->pool, v->name);
	/* A volume that was moved is deleted after the command has ended. */
	if (same && same->state == VOL(DELETING) && model__speaks(a, LEVEL_0_2))
		return model__refuse(a, STATUS(RETRY),
				     "volume '%s/%s' is being deleted by task %llu: wait for it ('clusterctl task "
				     "watch %llu')",
				     v->pool, v->name, (unsigned long long)same->task_id,
				     (unsigned long long)same->task_id);
	if (same)
		return model__refuse(a, STATUS(EXISTS), "volume '%s/%s' exists already", v->pool, v->name);
	if (v->file && (!image_file_path_ok(v->file->path) || *v->copy_of || v->adopt))
		return model__refuse(a, STATUS(BAD_DATA), "volume '%s/%s': invalid file to import", v->pool, v->name);
	if (v->backup && (!model_repository(a->m, v->backup->repository) || !uuid_is(v->backup->domain_uuid) ||
			  (*v->backup->domain_name && !model__name_ok(v->backup->domain_name)) || v->file ||
			  *v->copy_of || v->adopt || !model__speaks(a, LEVEL_0_2)))
		return model__refuse(a, STATUS(BAD_DATA), "volume '%s/%s': invalid backup to restore", v->pool,
				     v->name);
	if (!v->size_bytes && !v->adopt && !v->file)
		return model__refuse(a, STATUS(BAD_DATA), "volume '%s/%s': it needs a size", v->pool, v->name);
	if (a->s->n_volumes >= most)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s': the cluster has %zu volumes already, which is the limit", v->pool,
				     v->name, most);
	h = model_host(a->m, v->host);
	if (!h)
		return model__refuse(a, STATUS(NO_SUCH), "volume '%s/%s': no host '%s'; see 'clusterctl host list'",
				     v->pool, v->name, v->host);
	if (h->state != HOST(ONLINE) || !h->agent_connected)
		return model__refuse(
			a, STATUS(RETRY), "volume '%s/%s': %s cannot make it: %s", v->pool, v->name, h->name,
			h->state != HOST(ONLINE) ? model_host_state_string(h->state)
						 : "its agent is not connected; see the service gantry-agent there");
	return model__copy_check_new(a, v);
}

Gantry__Task *model__volume_task(struct model_apply *a, Gantry__Volume *v, Gantry__TaskKind kind)
{
	Gantry__Task *task = model__task_new(a, kind, NULL);
	char *name = str_printf("%s/%s", v->pool, v->name);

	pb_set_string(&task->volume, name);
	pb_set_string(&task->destination, v->host);
	v->task_id = task->id;
	model__index_volume_changed(a->m, model__volume_position(a->m, v->pool, v->name));
	a->result->task_id = task->id;
	free(name);
	return task;
}

/* Refuses if a domain writes to the volume or is about to. done: "copied". */
static int volume_not_written(struct model_apply *a, const Gantry__Volume *v, const char *done)
{
	for (size_t i = 0; i < a->s->n_domains; i++) {
		const Gantry__Domain *d = a->s->domains[i];

		for (size_t k = 0; k < d->spec->n_disks; k++)
			if (disk_is(d->spec->disks[k], v->pool, v->name) && disk_writes(d->spec->disks[k]) &&
			    (*d->host || model_domain_wants_place(d)))
				return model__refuse(
					a, STATUS(CONSTRAINT),
					"volume '%s/%s' cannot be %s while domain '%s' is %s: stop it first", v->pool,
					v->name, done, d->spec->name, model__domain_state_string(d->state));
			else if (disk_is(d->spec->disks[k], v->pool, v->name) && model__half_reverted(a, d))
				return (int)a->result->status;
	}
	return 0;
}

/* A copy has the size and format of its source and is made on the same host. The source must not be written
 * meanwhile. */
static int volume_check_copy(struct model_apply *a, Gantry__Volume *v)
{
	const char *pool = *v->copy_from ? v->copy_from : v->pool;
	const Gantry__Volume *source = model_volume(a->m, pool, v->copy_of);
	const Gantry__Pool *p = model_pool(a->m, pool);

	if (!source)
		return model__refuse(a, STATUS(NO_SUCH), "no volume '%s/%s'; see 'clusterctl vol list'", pool,
				     v->copy_of);
	if (source->state != VOL(READY))
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s' is being %s by task %llu", pool, v->copy_of,
				     model_volume_doing(source), (unsigned long long)source->task_id);
	if (source->move_task)
		return model__volume_is_free(a, source);
	if (model__volume_is_filled(a, source))
		return (int)a->result->status;
	if (volume_not_written(a, source, "copied"))
		return (int)a->result->status;
	v->format = source->format;
	v->size_bytes = source->size_bytes;
	if (!p || !p->shared)
		pb_set_string(&v->host, source->host);
	pb_set_string(&v->copy_from, model__speaks(a, LEVEL_0_2) ? pool : NULL);
	return 0;
}

void model__volume_insert(struct model_apply *a, Gantry__Volume *v)
{
	size_t at = model__volume_position(a->m, v->pool, v->name);
	Gantry__DiskFormat format = pool_kind_format(model_pool(a->m, v->pool), v->format);

	v->copy_of_qcow2 = *v->copy_of && v->format != format;
	v->format = format;
	v->state = VOL(CREATING);
	v->new_size_bytes = v->done_bytes = 0;
	v->holder_dead = v->half = v->give_up = v->unwanted = false;
	model__copy_create(a, v);
	PB_INSERT(a->s, volumes, at, v);
	model__index_volumes_shifted(a->m, at, true);
}

/* Takes ownership of v; NULL is refused. */
static int volume_begin(struct model_apply *a, Gantry__Volume *v)
{
	int rc = v && *v->copy_of ? volume_check_copy(a, v) : 0;

	if (v && !*v->copy_of)
		model__volume_take_format(a->m, v);
	if (!rc)
		rc = model__volume_check_new(a, v);
	if (rc) {
		if (v)
			gantry__volume__free_unpacked(v, NULL);
		return rc;
	}
	KEEP_WHY(v, NULL);
	if (!*v->copy_of)
		pb_set_string(&v->copy_from, NULL);
	pb_set_string(&v->dead_holder, NULL);
	pb_set_string(&v->stands_on, NULL);
	pb_set_string(&v->void_uuid, NULL);
	v->void_generation = 0;
	if (!model__speaks(a, LEVEL_0_2)) {
		pb_set_string(&v->sha256, NULL);
		v->sha256_bytes = 0;
	}
	v->move_task = v->fill_task = 0;
	model__volume_insert(a, v);
	model__volume_task(a, v, KIND(VOLUME_CREATE));
	return 0;
}

int model__volume_create(struct model_apply *a, const Gantry__CmdVolumeCreate *c)
{
	Gantry__Volume *v = c->volume ? pb_clone(c->volume) : NULL;

	if (v)
		v->adopt = false;
	return volume_begin(a, v);
}

int model__volume_adopt(struct model_apply *a, const Gantry__CmdVolumeAdopt *c)
{
	Gantry__Volume *v = PB_NEW(Gantry__Volume, gantry__volume__init);

	v->adopt = true;
	v->adopt_shared = c->shared;
	pb_set_string(&v->pool, c->pool);
	pb_set_string(&v->name, c->name);
	pb_set_string(&v->host, c->host);
	return volume_begin(a, v);
}

const Gantry__Host *model__volume_worker(const struct model *m, const Gantry__Volume *v)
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

int model__volume_no_worker(struct model_apply *a, const Gantry__Volume *v)
{
	const Gantry__Pool *p = model_pool(a->m, v->pool);
	const Gantry__Host *h = model_host(a->m, v->host);

	if (!h || (p && p->shared))
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s': no host that has it is online", v->pool,
				     v->name);
	if (h->state == HOST(ONLINE))
		return model__refuse(a, STATUS(RETRY),
				     "volume '%s/%s' is on %s alone, whose agent is not connected: see the service "
				     "gantry-agent there",
				     v->pool, v->name, h->name);
	return model__refuse(a, STATUS(RETRY),
			     "volume '%s/%s' is on %s alone, which is %s: bring it back, or if it is gone for good, "
			     "'clusterctl host remove %s' forgets what it had",
			     v->pool, v->name, h->name, model_host_state_string(h->state), h->name);
}

int model__volume_delete(struct model_apply *a, const Gantry__CmdVolumeDelete *c)
{
	char way_on[MODEL_WAY_ON_MAX];
	Gantry__Volume *v = model_volume(a->m, c->pool, c->name);
	const Gantry__Host *h;

	if (c->forget)
		return model__volume_forget(a, c);
	if (!v)
		return model__refuse(a, STATUS(NO_SUCH), "no volume '%s/%s'; see 'clusterctl vol list'", c->pool,
				     c->name);
	if (v->state != VOL(READY))
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s' is being %s by task %llu", c->pool, c->name,
				     model_volume_doing(v), (unsigned long long)v->task_id);
	for (size_t i = 0; i < a->s->n_domains; i++) {
		const Gantry__Domain *d = a->s->domains[i];
		const Gantry__DomainSpec *spec =
			d->change && d->change->n_disks > d->spec->n_disks ? d->change : d->spec;

		for (size_t k = 0; k < spec->n_disks; k++)
			if (disk_is(spec->disks[k], c->pool, c->name))
				return model__refuse(
					a, STATUS(CONSTRAINT),
					"volume '%s/%s' is disk %s of domain '%s': undefine the domain first%s",
					c->pool, c->name, spec->disks[k]->vdev, spec->name,
					model__way_on(a, d, way_on));
	}
	if (model__volume_is_free(a, v))
		return (int)a->result->status;
	h = model__volume_worker(a->m, v);
	if (!h)
		return model__volume_no_worker(a, v);
	model__copy_leave(a, v);
	v->state = VOL(DELETING);
	pb_set_string(&v->host, h->name);
	model__volume_task(a, v, KIND(VOLUME_DELETE));
	return 0;
}

void model__volume_remove(struct model_apply *a, const Gantry__Volume *v)
{
	size_t at = model__volume_position(a->m, v->pool, v->name);

	model__copy_leave(a, a->s->volumes[at]);
	model__periodic_volume_gone(a, v);
	PB_REMOVE(a->s, volumes, at);
	model__index_volumes_shifted(a->m, at, false);
}

/* Returns the reason in the host's report. */
static const struct why *reported(struct model_apply *a, const Gantry__Volume *v, const Gantry__Task *task,
				  const Gantry__CmdVolumeReport *c)
{
	if (c->ok)
		return SAID(a, c->reason);
	if (v->give_up)
		return WHY(a, CANCELLED);
	return v->adopt ? WHY(a, ADOPT_FAILED, c->host, c->reason)
			: model__why(a, NULL, model_task_facts(task)->failed,
				     (const char *const[]){c->host, c->reason, NULL});
}

int model__volume_report(struct model_apply *a, const Gantry__CmdVolumeReport *c)
{
	Gantry__Volume *v = model_volume(a->m, c->pool, c->name);
	Gantry__Task *task = v ? model_task(a->m, v->task_id) : NULL;
	Gantry__Domain *copied = model__periodic_creating(a->m, c->host, c->task_id);
	const struct why *why;
	const char *did;
	bool creating;

	if (copied)
		return model__periodic_volume_report(a, copied, c);
	if (model__copy_is_in_work(a->m, c->pool, c->name, c->host, c->task_id))
		return model__copy_report(a, c);
	if (v && model__volume_fills(v) && v->fill_task == c->task_id)
		return model__volume_fill_report(a, v, c);
	if (!v || v->task_id != c->task_id || !task || task->state != TASK(RUNNING) || !model_is(v->host, c->host))
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s': %s does nothing with it by task %llu", c->pool,
				     c->name, c->host, (unsigned long long)c->task_id);
	why = reported(a, v, task, c);
	if (v->state == VOL(RESIZING) || v->state == VOL(EXPORTING))
		return volume_worked(a, v, task, c, why);
	creating = v->state == VOL(CREATING);
	if (creating && v->move_task)
		return model__volume_move_made(a, v, task, c, why);
	did = v->adopt ? "taken over" : creating ? "made" : "deleted";
	if (c->ok)
		model__event(a, INFO, "volume", task->volume,
			     v->adopt	? "volume-adopted"
			     : creating ? "volume-created"
					: "volume-deleted",
			     "%s was %s by %s", task->volume, did, c->host);
	else if (v->give_up)
		model__event(a, INFO, "volume", task->volume, "volume-cancelled", "%s is not made: it was cancelled",
			     task->volume);
	else
		model__event(a, ERROR, "volume", task->volume, "volume-failed", "%s could not be %s by %s: %s",
			     task->volume, did, c->host, c->reason);
	model__task_end(a, task, c->ok ? TASK(DONE) : v->give_up ? TASK(CANCELLED) : TASK(FAILED), why);
	if (creating != c->ok || v->half) {
		/* It was deleted or never created. */
		model__volume_remove(a, v);
		return 0;
	}
	v->state = VOL(READY);
	v->task_id = 0;
	v->give_up = false;
	pb_set_string(&v->copy_of, NULL);
	pb_set_string(&v->copy_from, NULL);
	if (creating && c->size_bytes)
		v->size_bytes = c->size_bytes;
	if (v->adopt)
		v->format = c->format;
	v->adopt = v->adopt_shared = false;
	if (!v->fill_task)
		volume_no_file(v);
	pb_set_string(&v->firmware_of, NULL);
	KEEP_WHY(v, c->ok ? NULL : why);
	return 0;
}

/* ---- unfinished work of dead hosts --------------------------------------------------- */

/* No other host reaches the pool. A partial file may remain on the dead host's disk; the event tells how to remove
 * it. */
static void volume_given_up(struct model_apply *a, Gantry__Volume *v, Gantry__Task *task, const Gantry__Host *next)
{
	bool creating = v->state == VOL(CREATING);
	const struct why *why = v->file		   ? WHY(a, IMPORTER_DIED, v->host)
				: creating && next ? WHY(a, COPIER_DIED, v->host, v->copy_from, v->copy_of)
				: creating	   ? WHY(a, MAKER_DIED, v->host)
						   : WHY(a, DELETER_DIED, v->host, task->volume);

	model__event(a, creating ? ERROR : WARNING, "volume", task->volume, "volume-failed", "%s: %s", task->volume,
		     why->words);
	model__task_end(a, task, TASK(FAILED), why);
	if (!next) {
		model__volume_remove(a, v);
		return;
	}
	/* Deletes the parts that exist. */
	v->state = VOL(DELETING);
	v->half = true;
	v->half_of = task->id;
	volume_no_file(v);
	pb_set_string(&v->host, next->name);
	model__volume_task(a, v, KIND(VOLUME_DELETE));
}

bool model_volume_waits_for_host(const struct model *m, const Gantry__Volume *v)
{
	const Gantry__Pool *p = model_pool(m, v->pool);

	return !(p && p->shared) &&
	       (v->state == VOL(RESIZING) || (v->state == VOL(DELETING) && !model_empty(v->dead_holder)));
}

/* Returns whether only its host has the source of the volume. */
static bool made_of_own(const struct model *m, const Gantry__Volume *v)
{
	const Gantry__Pool *from = model_pool(m, v->copy_from);

	return v->file || (from && !from->shared);
}

int model__volume_take_over(struct model_apply *a, const Gantry__CmdVolumeTakeOver *c)
{
	Gantry__Volume *v = model_volume(a->m, c->pool, c->name);
	Gantry__Task *task = v ? model_task(a->m, v->task_id) : NULL;
	const Gantry__Host *was = v ? model_host(a->m, v->host) : NULL, *next = model_host(a->m, c->host);
	const Gantry__Pool *p = model_pool(a->m, c->pool);

	if (!v || v->task_id != c->task_id || !task || task->state != TASK(RUNNING))
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s' is not being changed by task %llu (any more)",
				     c->pool, c->name, (unsigned long long)c->task_id);
	/* Half of the new volume is deleted; the original is unchanged. */
	if (v->state == VOL(CREATING) && v->move_task) {
		model__task_end(a, task, TASK(FAILED), WHY(a, HOST_DIED));
		return 0;
	}
	/* Two hosts would write to the same file. */
	if (was && was->state != HOST(DEAD))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s' is used by %s, which is %s and not proven dead", c->pool, c->name,
				     was->name, model_host_state_string(was->state));
	if (model_volume_waits_for_host(a->m, v))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s' is on %s alone, which continues when it is back", c->pool, c->name,
				     v->host);
	if (v->state == VOL(EXPORTING)) {
		const struct why *why = WHY(a, EXPORTER_DIED);

		return volume_worked(a, v, task,
				     &(const Gantry__CmdVolumeReport){.host = v->host, .reason = why->words}, why);
	}
	if (!p || !p->shared) {
		volume_given_up(a, v, task, NULL);
		return 0;
	}
	if (!next || next->state != HOST(ONLINE) || !next->agent_connected)
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s': '%s' cannot continue with it now", c->pool,
				     c->name, c->host);
	if (made_of_own(a->m, v)) {
		volume_given_up(a, v, task, next);
		return 0;
	}
	model__event(a, WARNING, "volume", task->volume, "volume-taken-over", "%s died while it %s %s: %s does it",
		     v->host, model_volume_doing(v), task->volume, next->name);
	v->holder_dead = v->state == VOL(RESIZING);
	pb_set_string(&v->host, next->name);
	pb_set_string(&task->destination, next->name);
	return 0;
}
