/* Restores of backups. The new domain and its volumes are created like those of a clone, whose code also starts the
 * domain, or removes what exists after a failure (model_clone.c). */
#include <string.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/firmware_store.h"
#include "lib/cluster/pool_kind.h"
#include "clusterd/core/model/cluster/cluster_internal.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/cluster/firewall.h"
#include "lib/spec/spec.h"

#define QCOW2 GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2

/* Returns the host on which a restore in place creates a local volume: that of the local disks which the domain keeps,
 * or else that of the replaced ones, unless it is away. NULL: any host will do. */
static const char *host_of_local_disks(const struct model *m, const Gantry__CmdBackupRestore *c, const char *pool)
{
	const Gantry__Pool *p = model_pool(m, pool);
	const Gantry__Domain *d = c->in_place && p && !p->shared ? model_domain_by_uuid(m, c->spec->uuid) : NULL;
	const char *former = NULL;

	for (size_t i = 0; d && i < d->spec->n_disks; i++) {
		const Gantry__Disk *disk = d->spec->disks[i];
		const Gantry__Volume *v = disk->cdrom ? NULL : model_volume(m, disk->pool, disk->volume);

		if (!v || model_pool(m, v->pool)->shared)
			continue;
		if (!derived_disk_by_vdev(c->spec, disk->vdev))
			return v->host;
		if (!former && model_is_host_ready(model_host(m, v->host)))
			former = v->host;
	}
	return former;
}

/* Returns the host that creates the volume. A local volume ties the domain to that host, so the one that has received
 * the command is only preferred. The choice is the same for all local volumes. */
static const char *choose_restored_volume_host(const struct model *m, const Gantry__CmdBackupRestore *c,
					       const Gantry__DomainSpec *spec, const Gantry__Volume *like)
{
	const Gantry__Pool *p = model_pool(m, like->pool);

	if (!p || p->shared)
		return like->host;
	return host_of_local_disks(m, c, like->pool)
		       ?: model__choose_new_volume_host(m, spec, model_host(m, c->volumes[0]->host));
}

/* Returns a new volume with what a restore may decide of it. */
static Gantry__Volume *new_restored_volume(const struct model *m, const Gantry__CmdBackupRestore *c,
					   const Gantry__DomainSpec *spec, const Gantry__Volume *like)
{
	Gantry__Volume *v = PB_NEW(Gantry__Volume, gantry__volume__init);

	pb_set_string(&v->pool, like->pool);
	pb_set_string(&v->name, like->name);
	pb_set_string(&v->host, choose_restored_volume_host(m, c, spec, like));
	v->format = like->format;
	v->size_bytes = like->size_bytes;
	v->backup = like->backup ? pb_clone(like->backup) : NULL;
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
static int check_restored_volumes(struct model_apply *a, const Gantry__CmdBackupRestore *c,
				  const Gantry__DomainSpec *spec)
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
		const Gantry__Host *home = model_host(a->m, host_of_local_disks(a->m, c, v->pool) ?: "");
		Gantry__Volume *new = new_restored_volume(a->m, c, spec, v);
		bool twice = false;

		for (size_t k = 0; k < i; k++)
			twice |= model_str_equal(c->volumes[k]->pool, v->pool) &&
				 model_str_equal(c->volumes[k]->name, v->name);
		if (twice || !spec_restores_volume(c->spec, v) || !same_backup(v->backup, c->volumes[0]->backup))
			rc = model__refuse(a, STATUS(BAD_DATA),
					   "domain '%s': volume '%s/%s' is not a disk of its own from the same backup",
					   c->spec->name, v->pool, v->name);
		else if (home && home->state != HOST(ONLINE))
			rc = model__refuse(a, STATUS(CONSTRAINT),
					   "domain '%s' would keep disks on %s, which is %s: restore all its disks, or "
					   "wait for that host",
					   c->spec->name, home->name, model_host_state_string(home->state));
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

		if (!pool_supports(p, POOL_LIVE_RESTORE) || v->format != QCOW2)
			return model__refuse(
				a, STATUS(CONSTRAINT),
				"domain '%s' cannot run while it is restored, because volume '%s/%s' would not be a "
				"qcow2 file: choose a pool of files (--pool), or restore it without --live",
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

/* The host that restores the volume beside the UEFI variables restores these, too. */
static void schedule_uefi_vars_restore(struct model_apply *a, const Gantry__CmdBackupRestore *c,
				       const Gantry__DomainSpec *spec)
{
	const Gantry__Disk *disk = firmware_find_disk_in_nvram_pool(spec);
	Gantry__Volume *v = model_volume(a->m, disk->pool, disk->volume);
	Gantry__Domain *d = model_domain_by_uuid(a->m, spec->uuid);

	pb_set_string(&v->firmware_of, spec->uuid);
	/* In a replicated pool each volume has its own. */
	v->firmware_last = c->in_place && !pool_is_replicated(model_pool(a->m, v->pool));
	/* They are deleted with the domain, as if it had run there. */
	if (!*d->last_host)
		pb_set_string(&d->last_host, v->host);
}

/* Rule sets name domains and labels, and may have named the domain that was backed up. */
static void warn_of_missing_firewall(struct model_apply *a, Gantry__Task *task, const Gantry__Domain *d)
{
	for (size_t i = 0; i < a->s->n_firewall_sets; i++)
		if (firewall_ruleset_protects(a->s->firewall_sets[i]) &&
		    firewall_ruleset_covers_domain(a->s->firewall_sets[i], d))
			return;
	if (a->s->n_firewall_sets && d->spec->n_nics && !d->spec->isolated)
		model__task_add_note(a, task, WARNING, "no firewall rule set protects %s; see 'clusterctl fw use'",
				     d->spec->name);
}

static void warn_of_changed_addresses(struct model_apply *a, Gantry__Task *task, const Gantry__DomainSpec *backup,
				      const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < backup->n_nics; i++)
		if (*backup->nics[i]->ip && !model_str_equal(backup->nics[i]->ip, spec->nics[i]->ip))
			model__task_add_note(
				a, task, WARNING,
				"NIC %s has ip=%s now, because ip=%s is no longer available in network %s: "
				"change it in the guest, unless that uses DHCP",
				spec->nics[i]->mac, spec->nics[i]->ip, backup->nics[i]->ip, spec->nics[i]->bridge);
}

static int check_kept_volumes_usable(struct model_apply *a, const Gantry__CmdBackupRestore *c,
				     const Gantry__DomainSpec *spec)
{
	Gantry__DomainSpec *kept = pb_clone(spec);
	int rc;

	for (size_t i = kept->n_disks; i-- > 0;)
		if (!model__keeps_disk(c->spec, kept->disks[i]))
			PB_REMOVE(kept, disks, i);
	rc = model__check_domain_volumes_usable(a, kept);
	gantry__domain_spec__free_unpacked(kept, NULL);
	return rc;
}

/* The check of a start knows only the volumes that exist. */
static int check_start_after_restore(struct model_apply *a, const Gantry__CmdBackupRestore *c,
				     const Gantry__DomainSpec *spec)
{
	const char *only_host = "";

	if (c->in_place && check_kept_volumes_usable(a, c, spec))
		return (int)a->result->status;
	for (size_t i = 0; i < c->n_volumes; i++) {
		const Gantry__Pool *p = model_pool(a->m, c->volumes[i]->pool);

		if (!p->shared && !pool_is_replicated(p))
			only_host = choose_restored_volume_host(a->m, c, spec, c->volumes[i]);
	}
	return model__check_domain_start(a, spec, only_host, false);
}

/* spec: what the domain will have. */
static int check_backup_restore(struct model_apply *a, const Gantry__CmdBackupRestore *c,
				const Gantry__DomainSpec *spec)
{
	int rc = model__validate_spec_fields(a, spec, c->in_place ? model_domain_by_uuid(a->m, spec->uuid) : NULL);

	if (!rc)
		rc = c->in_place ? model__check_restore_in_place(a, c, spec)
				 : model__clone_check_spec(a, spec, derived_is_disk_backed_up);
	if (!rc)
		rc = check_restored_volumes(a, c, spec);
	if (!rc)
		rc = model__labels_check(a, c->labels, c->n_labels);
	if (!rc)
		rc = check_live_restore(a, c);
	if (!rc && (c->start || c->live))
		rc = check_start_after_restore(a, c, spec);
	return rc || !c->in_place ? rc : model__confirm_restore_in_place(a, c, spec);
}

/* owned: the domain that nothing else may change meanwhile, or NULL. */
static Gantry__Task *new_restore_task(struct model_apply *a, Gantry__Domain *owned, const Gantry__DomainSpec *spec,
				      const Gantry__Volume *first)
{
	Gantry__Task *task = model__task_new(a, KIND(BACKUP_RESTORE), owned);

	pb_set_string(&task->domain_name, spec->name);
	pb_set_string(&task->repository, first->backup->repository);
	/* Who may use the volume's pool may follow and cancel the task. */
	task->volume = str_printf("%s/%s", first->pool, first->name);
	model__log_event(a, INFO, "domain", spec->name, "backup-restore-started", "task %llu restores %s from %s",
			 (unsigned long long)task->id, spec->name, task->repository);
	pb_set_string(&a->result->uuid, spec->uuid);
	return task;
}

static void begin_backup_restore(struct model_apply *a, const Gantry__CmdBackupRestore *c,
				 const Gantry__DomainSpec *spec)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, spec->uuid);
	Gantry__Task *task = new_restore_task(a, d, spec, c->volumes[0]);
	Gantry__Volume *volumes[LIMIT_DOMAIN_DISKS];

	/* From now on the user decides when it starts, also if the restore fails. */
	if (d) {
		model__forget_down_state(d);
		model__index_domain_changed(a->m, d);
	}
	task->starts = c->start || c->live;
	if (c->in_place) {
		task->restores = pb_clone(c->spec);
		pb_set_string_array(&task->disk_order, &task->n_disk_order, c->disk_order, c->n_disk_order);
	}
	/* Before any is added, which could change the choice of the host. */
	for (size_t i = 0; i < c->n_volumes; i++)
		volumes[i] = new_restored_volume(a->m, c, spec, c->volumes[i]);
	for (size_t i = 0; i < c->n_volumes; i++) {
		Gantry__Volume *v = volumes[i];

		/* QEMU cannot fill a read-only disk: that is complete before the start. */
		v->fill_task = c->live && derived_is_disk_writable(derived_disk_of_volume(spec, v)) ? task->id : 0;
		model__clone_add_volume(a, task, spec, v);
	}
	model__clone_add_domain(a, task, spec, c->policy && !*c->restore_test_of);
	if (model__restores_nvram(spec, c->spec))
		schedule_uefi_vars_restore(a, c, spec);
	if (!c->in_place) {
		d = model_domain_by_uuid(a->m, spec->uuid);
		pb_set_string(&d->restore_test_of, c->restore_test_of);
		restore_ha_policy(a, c);
		model__set_policy_and_labels(a, d, NULL, c->labels, c->n_labels);
		warn_of_missing_firewall(a, task, d);
		warn_of_changed_addresses(a, task, c->spec, d->spec);
		if (!d->n_backups && model_str_equal(spec->uuid, c->volumes[0]->backup->domain_uuid)) {
			d->returned = true;
			model__rediscover_backups(a, d);
		}
	}
	a->result->task_id = task->id;
}

/* Returns the volume of the disk if the request is about it, and it is being filled from the same backup; or NULL. */
static Gantry__Volume *find_requested_restoring_volume(const struct model *m, const Gantry__CmdBackupRestore *c,
						       const Gantry__Disk *disk)
{
	Gantry__Volume *v = model_volume(m, disk->pool, disk->volume);

	return v && model__volume_is_restoring(v) && derived_disk_by_vdev(c->spec, disk->vdev) &&
			       same_backup(v->backup, c->volumes[0]->backup)
		       ? v
		       : NULL;
}

/* Lets the live restore of a running domain continue past damage. Returns false if the command is not about that. */
static bool skip_damage_of_live_restore(struct model_apply *a, const Gantry__CmdBackupRestore *c,
					const Gantry__Domain *d)
{
	Gantry__Task *task = NULL;

	if (!*d->host || !c->n_volumes || !c->volumes[0]->backup || !c->volumes[0]->backup->skip_damaged)
		return false;
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		Gantry__Volume *v = find_requested_restoring_volume(a->m, c, d->spec->disks[i]);
		uint64_t former;

		if (!v)
			continue;
		if (!task) {
			task = new_restore_task(a, NULL, d->spec, v);
			task->starts = true;
			model__clone_add_domain(a, task, d->spec, d->ha);
			task->clones[0]->state = GANTRY__CLONE_STATE__CLONE_STATE_STARTING;
			a->result->task_id = task->id;
			model__mark_host_dirty(a);
		}
		former = v->fill_task;
		v->fill_task = task->id;
		v->backup->skip_damaged = true;
		model__cancel_superseded_live_restore(a, d, former);
	}
	return task != NULL;
}

int model__backup_restore(struct model_apply *a, const Gantry__CmdBackupRestore *c)
{
	const Gantry__Domain *d = c->spec && c->in_place ? model_domain_by_uuid(a->m, c->spec->uuid) : NULL;
	Gantry__DomainSpec *spec;
	struct err err = {0};
	int rc;

	if (!c->spec)
		return model__refuse(a, STATUS(BAD_DATA), "a restore needs the specification of the domain");
	if (*c->restore_test_of && model__restore_test_check(a, c))
		return (int)a->result->status;
	if (spec_check(c->spec, &err) < 0)
		return model__refuse(a, STATUS(BAD_DATA), "%s", err.text);
	if (c->in_place && !d)
		return model__refuse(a, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", c->spec->name);
	if (d && skip_damage_of_live_restore(a, c, d))
		return 0;
	spec = pb_clone(d ? d->spec : c->spec);
	if (d)
		model__merge_restored_disks(spec, c->spec, c->disk_order, c->n_disk_order);
	else
		model__drop_unavailable_addresses(a, spec);
	rc = check_backup_restore(a, c, spec);
	if (!rc)
		begin_backup_restore(a, c, spec);
	gantry__domain_spec__free_unpacked(spec, NULL);
	return rc;
}
