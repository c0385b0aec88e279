/* Resizes and exports volumes. A domain can run while its volume grows, but cannot be migrated, started, saved or
 * snapshotted, because memory and disks would have different sizes. Exports copy a volume into a file of a host. */
#include <stdio.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/image_place.h"
#include "lib/cluster/pool_kind.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"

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

void model__volume_no_file(Gantry__Volume *v)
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

int model__volume_export(struct model_apply *a, const Gantry__CmdVolumeExport *c)
{
	Gantry__Volume *v = model_volume(a->m, c->pool, c->name);

	if (check_ready(a, v, c->pool, c->name))
		return (int)a->result->status;
	if (!c->file || !image_file_path_ok(c->file->path) || !image_file_format_ok(c->file->format))
		return model__refuse(a, STATUS(BAD_DATA),
				     "volume '%s/%s': no file to export it to, of a format that is one of %s", c->pool,
				     c->name, IMAGE_FILE_FORMATS);
	if (model__volume_not_written(a, v, "exported") || check_exporter(a, v, c->host))
		return (int)a->result->status;
	v->state = VOL(EXPORTING);
	v->file = pb_clone(c->file);
	pb_set_string(&v->host, c->host);
	model__volume_task(a, v, KIND(VOLUME_EXPORT));
	return 0;
}

/* ---- the end of resize and export ------------------------------------------------------- */

int model__volume_worked(struct model_apply *a, Gantry__Volume *v, Gantry__Task *task, const Gantry__CmdVolumeReport *c,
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
	model__volume_no_file(v);
	KEEP_WHY(v, c->ok ? NULL : why);
	return 0;
}
