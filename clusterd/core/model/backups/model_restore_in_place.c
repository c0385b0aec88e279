/* What differs when a backup is restored into a domain that exists. The task owns the stopped domain while new volumes
 * are created, and one command then makes them its disks. Until then nothing of the domain changes, so a restore that
 * fails loses nothing. The former volumes are left to the user.
 *
 * The firmware store is restored with the disk that it is kept beside. It is the only thing that is overwritten, and so
 * comes last (Volume.firmware_last). */
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/async_replicas.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/firmware_store.h"
#include "lib/spec/vdev.h"

bool model__keeps_disk(const Gantry__DomainSpec *backup, const Gantry__Disk *disk)
{
	const Gantry__Disk *restored = derived_disk_by_vdev(backup, disk->vdev);

	return !restored || !derived_is_disk_backed_up(restored);
}

bool model__restores_nvram(const Gantry__DomainSpec *merged, const Gantry__DomainSpec *backup)
{
	const Gantry__Disk *first = firmware_find_disk_in_nvram_pool(merged);

	return firmware_has_nvram_store(merged) && first && !model__keeps_disk(backup, first);
}

/* Behind the disks that preceded it in the backup. Last, if the firmware store could otherwise get another disk. */
static size_t position_of_reattached_disk(const Gantry__DomainSpec *spec, const char *vdev, char *const *order,
					  size_t n)
{
	size_t n_earlier = 0, at = spec->n_disks;

	if (*firmware_nvram_pool_name(spec))
		return at;
	while (n_earlier < n && !model_str_equal(order[n_earlier], vdev))
		n_earlier++;
	while (at > 0 && !pb_strings_contain(order, n_earlier, spec->disks[at - 1]->vdev))
		at--;
	return at;
}

void model__merge_restored_disks(Gantry__DomainSpec *spec, const Gantry__DomainSpec *backup, char *const *order,
				 size_t n)
{
	for (size_t i = 0; i < backup->n_disks; i++) {
		const Gantry__Disk *restored = backup->disks[i];
		Gantry__Disk *disk = derived_disk_by_vdev(spec, restored->vdev);

		if (!derived_is_disk_backed_up(restored))
			continue;
		if (!disk) {
			size_t at = position_of_reattached_disk(spec, restored->vdev, order, n);

			disk = pb_clone(restored);
			PB_INSERT(spec, disks, at, disk);
		}
		pb_set_string(&disk->pool, restored->pool);
		pb_set_string(&disk->volume, restored->volume);
		pb_set_string(&disk->path, NULL);
		pb_set_string(&disk->script, NULL);
		disk->format = restored->format;
	}
	if (!model__restores_nvram(spec, backup) || !firmware_has_nvram_store(backup))
		return;
	spec->secure_boot = backup->secure_boot;
	if (backup->tpm)
		pb_set_bytes(&spec->tpm_key, backup->tpm_key.data, backup->tpm_key.len);
}

int model__confirm_restore_in_place(struct model_apply *a, const Gantry__CmdBackupRestore *c,
				    const Gantry__DomainSpec *merged)
{
	const Gantry__Domain *d = model_domain_by_uuid(a->m, merged->uuid);
	struct buf lost = {0};
	int rc = 0;

	for (size_t i = 0; i < a->s->n_snapshots && !lost.len; i++)
		if (model_str_equal(a->s->snapshots[i]->domain_uuid, d->spec->uuid))
			buf_printf(&lost, " and all its snapshots, such as '%s'", a->s->snapshots[i]->name);
	if (model__restores_nvram(merged, c->spec) && *d->last_host)
		buf_printf(&lost, " and its present UEFI variables%s", d->spec->tpm ? " and TPM state" : "");
	if (d->replica && d->replica->time_ms)
		buf_printf(&lost, " and the replica of its present disks on %s", d->replica->host);
	if (lost.len && !c->force)
		rc = model__refuse(
			a, STATUS(NEEDS_FORCE),
			"domain '%s' would lose %s: --yes confirms that, --as NAME restores the backup beside it",
			d->spec->name, buf_str(&lost) + strlen(" and "));
	buf_free(&lost);
	return rc;
}

int model__check_restore_in_place(struct model_apply *a, const Gantry__CmdBackupRestore *c,
				  const Gantry__DomainSpec *merged)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, merged->uuid);
	const char *name = merged->name;
	int rc;

	for (size_t i = 0; i < c->n_disk_order; i++)
		if (i == LIMIT_DOMAIN_DISKS || vdev_parse(c->disk_order[i], &(struct vdev){0}) < 0)
			return model__refuse(a, STATUS(BAD_DATA),
					     "domain '%s': the order of the backup's disks is invalid", name);
	if (*d->host || model_domain_needs_placement(d))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s' is %s: stop it first ('clusterctl shutdown %s'), or restore the "
				     "backup beside it with --as NAME",
				     name, model__domain_state_string(d->state), name);
	if (model_saved_image_of_domain(a->m, d))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s' is saved, and its memory would not match the restored disks: discard "
				     "it first ('clusterctl image delete')",
				     name);
	if (model__find_backup_restore_task(a->m, d))
		return model__refuse_domain_busy(a, d, model__find_backup_restore_task(a->m, d));
	for (size_t i = 0; i < c->spec->n_disks; i++)
		if (derived_is_disk_backed_up(c->spec->disks[i]) &&
		    !derived_is_disk_backed_up(derived_disk_by_vdev(merged, c->spec->disks[i]->vdev)))
			return model__refuse(
				a, STATUS(CONSTRAINT),
				"domain '%s': %s is a disk in the backup, but a drive now: remove the drive first",
				name, c->spec->disks[i]->vdev);
	/* Without its snapshot, a disk that is kept could never be reverted completely. */
	for (size_t i = 0; i < d->spec->n_disks; i++)
		if (derived_is_disk_writable(d->spec->disks[i]) && model__keeps_disk(c->spec, d->spec->disks[i]) &&
		    model__refuse_if_half_reverted(a, d))
			return (int)a->result->status;
	rc = model__lookup_domain_unless_busy(a, merged->uuid, &d) ?: model__tpm_check(a, merged, NULL);
	return !rc && (c->start || c->live) ? model__refuse_if_template(a, d) : rc;
}

bool model__volume_awaits_other_disks(const struct model *m, const Gantry__Volume *v)
{
	const Gantry__Task *part = v->firmware_last && !v->give_up ? model_task(m, v->task_id) : NULL;

	for (size_t i = 0; part && part->part_of && i < m->state->n_tasks; i++) {
		const Gantry__Task *other = m->state->tasks[i];

		if (other != part && other->part_of == part->part_of && other->state == TASK(RUNNING))
			return true;
	}
	return false;
}

void model__commit_restore_in_place(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d)
{
	const bool had_tpm_state = d->has_tpm_state;
	uint64_t fill_tasks[LIMIT_DOMAIN_DISKS];
	size_t n_fill_tasks = 0;
	bool keeps_lost_disk = false, replaces_lost_disk = false;

	for (size_t i = 0; i < d->spec->n_disks; i++) {
		const Gantry__Disk *old = d->spec->disks[i], *new = derived_disk_by_vdev(task->restores, old->vdev);
		Gantry__Volume *v = model_volume(a->m, old->pool, old->volume);
		const bool kept = model__keeps_disk(task->restores, old);

		if (!derived_is_disk_backed_up(old))
			continue;
		/* It stays incomplete, but its live restore no longer waits for it. */
		if (v && model__volume_is_restoring(v) && !kept) {
			fill_tasks[n_fill_tasks++] = v->fill_task;
			v->fill_task = FILL_TASK_NONE;
		}
		keeps_lost_disk |= !v && *old->volume && kept;
		replaces_lost_disk |= !v && *old->volume && !kept;
		if (kept)
			model__task_add_note(a, task, INFO, "disk %s was not restored, and is unchanged", old->vdev);
		else if (*old->volume)
			model__task_add_note(
				a, task, INFO,
				"disk %s is %s/%s now; 'clusterctl vol delete %s/%s' deletes its former volume",
				old->vdev, new->pool, new->volume, old->pool, old->volume);
	}
	if (replaces_lost_disk && !keeps_lost_disk)
		KEEP_WHY(d, NULL);
	model__unregister_domain_snapshots(a, d);
	pb_set_string(&d->half_reverted, NULL);
	model__on_disks_rolled_back(a, d);
	model__set_disk_formats(a->m, task->restores);
	model__remember_nvram_location(a, d);
	model__merge_restored_disks(d->spec, task->restores, task->disk_order, task->n_disk_order);
	if (d->next_spec)
		model__merge_restored_disks(d->next_spec, task->restores, task->disk_order, task->n_disk_order);
	if (model__restores_nvram(d->spec, task->restores)) {
		d->nvram = NVRAM(UNUSED);
	} else if (firmware_has_nvram_store(d->spec)) {
		d->has_tpm_state = had_tpm_state;
		model__task_add_note(a, task, INFO, "the UEFI variables%s were not restored, and are unchanged",
				     d->spec->tpm ? " and the TPM" : "");
	}
	for (size_t i = 0; i < n_fill_tasks; i++)
		model__cancel_superseded_live_restore(a, d, fill_tasks[i]);
	model__async_replica_disks_replaced(a, d);
	/* The rest is as for a new domain. */
	gantry__domain_spec__free_unpacked(TAKE_PTR(task->restores), NULL);
	pb_set_string(&task->domain_uuid, NULL);
	d->task_id = 0;
	model__index_invalidate(a->m);
	model__mark_host_dirty(a);
}
