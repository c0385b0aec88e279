/* Volumes of a live restore. Such a volume is created empty, and is READY at once: the host of its domain fills it from
 * the backup while the guest runs. Until then it needs the backup, its repository and a QEMU that knows both, so
 * nothing else may read it or move it. It stays so when the domain stops or its host dies, and is filled further by the
 * next start. */
#include "clusterd/core/model/volumes/volume_event.h"
#include "lib/cluster/derived.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"

bool model__volume_is_restoring(const Gantry__Volume *v)
{
	return v->fill_task && v->state == VOL(READY);
}

const Gantry__Volume *model__find_disk_restored_by(const struct model *m, const Gantry__DomainSpec *spec,
						   uint64_t task_id)
{
	for (size_t i = 0; i < spec->n_disks && !model__no_volume_busy_or_replicated(m); i++) {
		const Gantry__Disk *disk = spec->disks[i];
		const Gantry__Volume *v = derived_is_disk_writable(disk) && *disk->volume
						  ? model_volume(m, disk->pool, disk->volume)
						  : NULL;

		if (v && model__volume_is_restoring(v) && (!task_id || v->fill_task == task_id))
			return v;
	}
	return NULL;
}

const Gantry__Volume *model__find_restoring_disk(const struct model *m, const Gantry__DomainSpec *spec)
{
	return model__find_disk_restored_by(m, spec, 0);
}

void model__cancel_superseded_live_restore(struct model_apply *a, const Gantry__Domain *d, uint64_t task_id)
{
	Gantry__Task *task = model_task(a->m, task_id);

	if (task && task->state == TASK(RUNNING) && !model__find_disk_restored_by(a->m, d->spec, task_id))
		model__task_end(a, task, TASK(CANCELLED), WHY(a, CANCELLED));
}

int model__volume_check_unreserved(struct model_apply *a, const Gantry__Volume *v)
{
	size_t at = v->created_for ? model_domain_array_index(a->m, v->created_for) : SIZE_MAX;
	const Gantry__Task *task = at < a->s->n_domains ? model_domain_task(a->m, a->s->domains[at]) : NULL;
	const Gantry__Disk *disk = task && task->restores ? derived_disk_of_volume(task->restores, v) : NULL;

	if (!disk || disk->cdrom)
		return 0;
	return model__refuse(
		a, STATUS(RETRY),
		"volume '%s/%s' becomes disk %s of domain '%s' when task %llu has restored the other disks: "
		"wait for it, or cancel it ('clusterctl task cancel %llu')",
		v->pool, v->name, disk->vdev, task->domain_name, (unsigned long long)task->id,
		(unsigned long long)task->id);
}

int model__volume_check_restored(struct model_apply *a, const Gantry__Volume *v)
{
	const Gantry__Task *task = v ? model_task(a->m, v->fill_task) : NULL;

	if (v && model__volume_check_unreserved(a, v))
		return (int)a->result->status;
	if (!v || !model__volume_is_restoring(v))
		return 0;
	if (task && task->state == TASK(RUNNING))
		return model__refuse(a, STATUS(RETRY),
				     "volume '%s/%s' is still being restored from repository '%s' while its domain "
				     "runs: wait for task %llu ('clusterctl task watch %llu')",
				     v->pool, v->name, v->backup->repository, (unsigned long long)task->id,
				     (unsigned long long)task->id);
	return model__refuse(a, STATUS(RETRY),
			     "volume '%s/%s' is only partly restored from repository '%s': let a domain run with it "
			     "until the rest is there, or delete it",
			     v->pool, v->name, v->backup->repository);
}

bool model__is_live_restore_report_due(const struct model *m, const Gantry__Volume *v, bool ok)
{
	const Gantry__Task *task = model_task(m, v->fill_task);

	return ok || (task && task->state == TASK(RUNNING));
}

void model__note_restore_damage(struct model_apply *a, Gantry__Task *restore, const Gantry__CmdVolumeReport *c)
{
	if (!restore || !*c->reason)
		return;
	model__request_repository_probe(a, restore->repository);
	if (c->ok)
		model__task_add_note(a, restore, WARNING, "volume %s/%s: %s", c->pool, c->name, c->reason);
}

int model__live_restore_report(struct model_apply *a, Gantry__Volume *v, const Gantry__CmdVolumeReport *c)
{
	Gantry__Task *task = model_task(a->m, v->fill_task);
	Gantry__Domain *d = NULL;

	for (size_t i = 0; !d && i < a->s->n_domains; i++)
		if (derived_disk_of_volume(a->s->domains[i]->spec, v))
			d = a->s->domains[i];
	if (!d || !model_str_equal(d->host, c->host) || !model__is_live_restore_report_due(a->m, v, c->ok))
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s': %s does not fill it (any more)", c->pool,
				     c->name, c->host);
	model__note_restore_damage(a, task, c);
	/* The guest continues with what can be read. */
	if (!c->ok) {
		model__log_event(a, ERROR, "domain", d->spec->name, "backup-restore-failed", "restore of %s failed: %s",
				 d->spec->name, c->reason);
		model__task_end(a, task, TASK(FAILED), WHY_TEXT(a, c->reason));
		return 0;
	}
	LOG_VOLUME_EVENT(a, INFO, v, "volume-filled", "%s/%s is completely restored from %s", v->pool, v->name,
			 v->backup->repository);
	/* Plans may delete the backup now. */
	model__recount_backups(model_domain_by_uuid(a->m, v->backup->domain_uuid), v->backup->repository);
	gantry__backup_part__free_unpacked(v->backup, NULL);
	v->backup = NULL;
	v->fill_task = 0;
	/* It may have been that the backup is damaged. */
	if (d->state == DOM(RUNNING) && !d->still && !model__find_restoring_disk(a->m, d->spec))
		KEEP_WHY(d, NULL);
	a->clones_changed = true;
	model__mark_host_dirty(a);
	return 0;
}

bool model_backup_is_in_use(const struct model *m, const char *repository, const char *uuid, uint64_t time_ms)
{
	for (size_t i = 0; i < m->state->n_volumes; i++) {
		const Gantry__BackupPart *part = m->state->volumes[i]->backup;

		if (part && model_str_equal(part->repository, repository) &&
		    (!uuid || (part->time_ms == time_ms && model_str_equal(part->domain_uuid, uuid))))
			return true;
	}
	return false;
}

void model__add_live_restore_goals(const struct model *m, Gantry__AgentGoals *goals)
{
	MODEL_EACH (i, m, MODEL_SET_VOLUMES) {
		Gantry__Volume *v = m->state->volumes[i];

		for (size_t k = 0; model__volume_is_restoring(v) && k < goals->n_domains; k++) {
			if (!derived_disk_of_volume(goals->domains[k]->spec, v))
				continue;
			PB_APPEND(goals, fills, v);
			break;
		}
	}
}
