/* Exports copy a volume, or all volumes of a stopped domain, into a file of a host. One task holds all of them from its
 * beginning, so that the file has one state of the domain. The first volume stands for the task in goals and reports.
 */
#include <limits.h>

#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/cluster/image_location.h"

/* The file is on the host on which the command was given. */
static int check_export_host(struct model_apply *a, const Gantry__Volume *v, const char *host)
{
	const Gantry__Pool *p = model_pool(a->m, v->pool);
	const Gantry__Host *h = model_host(a->m, host);

	if (!h || h->state != HOST(ONLINE) || !h->agent_connected)
		return model__refuse(
			a, STATUS(RETRY),
			"volume '%s/%s': the agent of %s is not connected: check clusterd and gantry-agent there",
			v->pool, v->name, host);
	if (!(p && p->shared) && !model_str_equal(v->host, host))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s' is on %s alone: run the command there, or with --host", v->pool,
				     v->name, v->host);
	return 0;
}

static bool is_export_file_valid(const Gantry__CmdVolumeExport *c)
{
	return c->file && *c->file->path == '/' && strlen(c->file->path) < PATH_MAX &&
	       (*c->domain ? model_str_equal(c->file->format, "ova") : image_file_format_is_valid(c->file->format));
}

static int check_exported_volume(struct model_apply *a, const char *pool, const char *name,
				 const Gantry__CmdVolumeExport *c)
{
	const Gantry__Volume *v = model_volume(a->m, pool, name);

	if (model__volume_check_ready(a, v, pool, name))
		return (int)a->result->status;
	if (!is_export_file_valid(c))
		return model__refuse(a, STATUS(BAD_DATA),
				     "volume '%s/%s': the export needs a file name, and one of the formats %s", pool,
				     name, *c->domain ? "ova" : IMAGE_FILE_FORMATS);
	if (v->move_task)
		return model__volume_check_no_copy_or_overlay(a, v);
	return model__volume_check_no_writer(a, v, "exported") ?: check_export_host(a, v, c->host);
}

static int check_exported_domain(struct model_apply *a, const Gantry__Domain *d, const Gantry__CmdVolumeExport *c)
{
	size_t n = 0;

	if (!d)
		return model__refuse(a, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", c->domain);
	if (*d->host || model_domain_needs_placement(d))
		return model__refuse(a, STATUS(CONSTRAINT), "domain '%s' is %s%s%s: shut it down before the export",
				     d->spec->name, model__domain_state_string(d->state), *d->host ? " on " : "",
				     d->host);
	if (model_domain_task(a->m, d))
		return model__refuse_domain_busy(a, d, model_domain_task(a->m, d));
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		const Gantry__Disk *disk = d->spec->disks[i];

		if (disk->cdrom)
			continue;
		if (!*disk->volume)
			return model__refuse(a, STATUS(CONSTRAINT),
					     "domain '%s': disk %s is a file of a host: import it as a volume first "
					     "('clusterctl vol import')",
					     d->spec->name, disk->vdev);
		if (check_exported_volume(a, disk->pool, disk->volume, c))
			return (int)a->result->status;
		n++;
	}
	if (n > 0 && n <= LIMIT_OVA_DISKS)
		return 0;
	return model__refuse(a, STATUS(CONSTRAINT),
			     "domain '%s' has %zu disks, but an OVA has 1 to %d: export it with --format xml, and each "
			     "disk with 'clusterctl vol export'",
			     d->spec->name, n, LIMIT_OVA_DISKS);
}

static void hold_exported_volume(struct model_apply *a, Gantry__Task *task, Gantry__Volume *v,
				 const Gantry__CmdVolumeExport *c)
{
	if (!*task->volume) {
		task->volume = str_printf("%s/%s", v->pool, v->name);
		v->file = pb_clone(c->file);
	}
	v->state = VOL(EXPORTING);
	v->task_id = task->id;
	pb_set_string(&v->host, c->host);
	model__index_volume_changed(a->m, model__volume_lower_bound(a->m, v->pool, v->name));
}

int model__volume_export(struct model_apply *a, const Gantry__CmdVolumeExport *c)
{
	Gantry__Domain *d = *c->domain ? model_domain(a->m, c->domain) : NULL;
	Gantry__Volume *v = *c->domain ? NULL : model_volume(a->m, c->pool, c->name);
	Gantry__Task *task;

	if (*c->domain ? check_exported_domain(a, d, c) : check_exported_volume(a, c->pool, c->name, c))
		return (int)a->result->status;
	task = model__task_new(a, d ? KIND(EXPORT) : KIND(VOLUME_EXPORT), d);
	pb_set_string(&task->destination, c->host);
	a->result->task_id = task->id;
	if (v) {
		task->project_id = v->project_id;
		hold_exported_volume(a, task, v, c);
	}
	for (size_t i = 0; d && i < d->spec->n_disks; i++) {
		const Gantry__Disk *disk = d->spec->disks[i];

		if (!disk->cdrom)
			hold_exported_volume(a, task, model_volume(a->m, disk->pool, disk->volume), c);
	}
	return 0;
}

int model__export_cancel(struct model_apply *a, Gantry__Task *task)
{
	task->cancel_requested = true;
	MODEL_EACH (i, a->m, MODEL_SET_VOLUMES) {
		if (a->s->volumes[i]->task_id != task->id)
			continue;
		a->s->volumes[i]->give_up = true;
		model__index_volume_changed(a->m, i);
	}
	model__mark_host_dirty(a);
	return 0;
}

void model__export_ended(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d)
{
	MODEL_EACH (i, a->m, MODEL_SET_VOLUMES) {
		Gantry__Volume *v = a->s->volumes[i];

		if (v->task_id != task->id)
			continue;
		v->state = VOL(READY);
		v->task_id = 0;
		v->give_up = false;
		gantry__image_file__free_unpacked(v->file, NULL);
		v->file = NULL;
		model__index_volume_changed(a->m, i);
	}
	model__mark_host_dirty(a);
}
