/* Restores of backups. The new domain and its volumes are created like those of a clone, whose code also starts the
 * domain, or removes what exists after a failure (model_clone.c). */
#include <string.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/firmware_store.h"
#include "lib/cluster/pool_kind.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"

#define QCOW2 GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2

/* Returns a new volume with what a restore may decide of it. */
static Gantry__Volume *new_restored_volume(const struct model *m, const Gantry__Volume *like)
{
	Gantry__Volume *v = PB_NEW(Gantry__Volume, gantry__volume__init);

	pb_set_string(&v->pool, like->pool);
	pb_set_string(&v->name, like->name);
	pb_set_string(&v->host, like->host);
	v->format = like->format;
	v->size_bytes = like->size_bytes;
	v->backup = like->backup ? pb_clone(like->backup) : NULL;
	model__force_raw_if_replicated_pool(m, v);
	return v;
}

static bool same_backup(const Gantry__BackupPart *a, const Gantry__BackupPart *b)
{
	return a && b && model_str_equal(a->repository, b->repository) &&
	       model_str_equal(a->domain_uuid, b->domain_uuid) && a->time_ms == b->time_ms;
}

static bool spec_restores_volume(const Gantry__DomainSpec *spec, const Gantry__Volume *v)
{
	for (size_t i = 0; i < spec->n_disks; i++)
		if (derived_is_disk_backed_up(spec->disks[i]) && model_str_equal(spec->disks[i]->pool, v->pool) &&
		    model_str_equal(spec->disks[i]->volume, v->name))
			return true;
	return false;
}

/* Each disk that backups include has to be one of the volumes, and each volume one of its disks. */
static int check_restored_volumes(struct model_apply *a, const Gantry__CmdBackupRestore *c)
{
	size_t n_disks = 0;
	int rc = 0;

	for (size_t i = 0; i < c->spec->n_disks; i++)
		n_disks += derived_is_disk_backed_up(c->spec->disks[i]);
	if (!n_disks || n_disks != c->n_volumes)
		return model__refuse(a, STATUS(BAD_DATA),
				     "domain '%s': it has %zu disks, and %zu volumes are to be restored", c->spec->name,
				     n_disks, c->n_volumes);
	if (a->s->n_volumes + c->n_volumes > LIMIT_VOLUMES)
		return model__refuse(a, STATUS(CONSTRAINT), "domain '%s': there can be %d volumes", c->spec->name,
				     LIMIT_VOLUMES);
	for (size_t i = 0; !rc && i < c->n_volumes; i++) {
		const Gantry__Volume *v = c->volumes[i];
		Gantry__Volume *new = new_restored_volume(a->m, v);
		bool twice = false;

		for (size_t k = 0; k < i; k++)
			twice |= model_str_equal(c->volumes[k]->pool, v->pool) &&
				 model_str_equal(c->volumes[k]->name, v->name);
		if (twice || !spec_restores_volume(c->spec, v) || !same_backup(v->backup, c->volumes[0]->backup))
			rc = model__refuse(a, STATUS(BAD_DATA),
					   "domain '%s': volume '%s/%s' is not a disk of its own from the same backup",
					   c->spec->name, v->pool, v->name);
		else
			rc = model__volume_check_new(a, new);
		gantry__volume__free_unpacked(new, NULL);
	}
	return rc;
}

/* QEMU fills the volumes while the guest writes to them: they have to know what they have, and to grow by themselves.
 */
static int check_live_restore(struct model_apply *a, const Gantry__CmdBackupRestore *c)
{
	for (size_t i = 0; c->live && i < c->n_volumes; i++) {
		const Gantry__Volume *v = c->volumes[i];
		const Gantry__Pool *p = model_pool(a->m, v->pool);

		if (pool_kind_is_block(p) || pool_is_replicated(p) || pool_kind_volume_format(p, v->format) != QCOW2)
			return model__refuse(
				a, STATUS(CONSTRAINT),
				"domain '%s' cannot run while it is restored, because volume '%s/%s' would "
				"be no qcow2 file: choose a pool of files (--pool), or restore it without "
				"--live",
				c->spec->name, v->pool, v->name);
	}
	return 0;
}

/* A policy that does not suit the new disks must not prevent the restore: the domain keeps the default one, and the
 * user gets the reason. */
static void restore_ha_policy(struct model_apply *a, const Gantry__CmdBackupRestore *c)
{
	Gantry__CmdHaSet ha = GANTRY__CMD_HA_SET__INIT;

	ha.domain = c->spec->uuid;
	ha.policy = c->policy;
	if (c->policy && model__ha_set(a, &ha))
		a->result->status = STATUS(OK);
}

static void set_restored_labels(struct model_apply *a, const Gantry__CmdBackupRestore *c)
{
	Gantry__CmdLabelSet labels = GANTRY__CMD_LABEL_SET__INIT;

	labels.domain = c->spec->uuid;
	labels.labels = c->labels;
	labels.n_labels = c->n_labels;
	(void)model__label_set(a, &labels);
}

/* The host that restores the first volume in the pool of the UEFI variables restores these, too. */
static void schedule_uefi_vars_restore(struct model_apply *a, const Gantry__DomainSpec *spec)
{
	const char *pool = firmware_nvram_pool_name(spec);
	Gantry__Volume *v = NULL;

	for (size_t i = 0; !v && i < spec->n_disks; i++)
		if (derived_is_disk_backed_up(spec->disks[i]) && model_str_equal(spec->disks[i]->pool, pool))
			v = model_volume(a->m, pool, spec->disks[i]->volume);
	if (!v)
		return;
	pb_set_string(&v->firmware_of, spec->uuid);
	/* They are deleted with the domain, as if it had run there. */
	pb_set_string(&model_domain_by_uuid(a->m, spec->uuid)->last_host, v->host);
}

int model__backup_restore(struct model_apply *a, const Gantry__CmdBackupRestore *c)
{
	bool starts = c->start || c->live;
	Gantry__Task *task;
	int rc;

	if (!c->spec)
		return model__refuse(a, STATUS(BAD_DATA), "a restore needs the specification of the domain");
	rc = *c->restore_test_of ? model__restore_test_check(a, c) : 0;
	if (!rc)
		rc = model__validate_spec_fields(a, c->spec, NULL);
	if (!rc)
		rc = model__clone_check_spec(a, c->spec, derived_is_disk_backed_up);
	if (!rc)
		rc = check_restored_volumes(a, c);
	if (!rc)
		rc = model__labels_check(a, c->labels, c->n_labels);
	if (!rc)
		rc = check_live_restore(a, c);
	if (!rc && starts)
		rc = model__check_domain_start(a, c->spec, "", false);
	if (rc)
		return rc;
	task = model__task_new(a, KIND(BACKUP_RESTORE), NULL);
	task->starts = starts;
	pb_set_string(&task->domain_name, c->spec->name);
	pb_set_string(&task->repository, c->volumes[0]->backup->repository);
	/* Who may use the volume's pool may follow and cancel the task. */
	task->volume = str_printf("%s/%s", c->volumes[0]->pool, c->volumes[0]->name);
	for (size_t i = 0; i < c->n_volumes; i++) {
		Gantry__Volume *v = new_restored_volume(a->m, c->volumes[i]);

		/* QEMU cannot fill a read-only disk: that is complete before the start. */
		v->fill_task = c->live && derived_is_disk_writable(derived_disk_of_volume(c->spec, v)) ? task->id : 0;
		model__clone_add_volume(a, task, c->spec, v);
	}
	model__clone_add_domain(a, task, c->spec, c->policy && !*c->restore_test_of);
	pb_set_string(&model_domain_by_uuid(a->m, c->spec->uuid)->restore_test_of, c->restore_test_of);
	schedule_uefi_vars_restore(a, c->spec);
	restore_ha_policy(a, c);
	set_restored_labels(a, c);
	model__log_event(a, INFO, "domain", c->spec->name, "backup-restore-started", "task %llu restores %s from %s",
			 (unsigned long long)task->id, c->spec->name, task->repository);
	pb_set_string(&a->result->uuid, c->spec->uuid);
	a->result->task_id = task->id;
	return 0;
}
