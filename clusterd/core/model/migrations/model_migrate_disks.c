/* Migrates a domain together with its volumes, into a pool of the destination's own disks.
 *
 *   MIGRATE_START --> the destination creates new volumes (VOLUME_REPORT) --> the migration leaves the queue and copies
 *   them with the memory (migrate/engine_disks.c) --> COMMIT: the domain uses the new ones --> the end: deletes the
 * others
 *
 * The domain's volumes are complete after any failure: COMMIT is proposed when both copies are identical and the guest
 * is paused, and all other volumes of the task are deleted. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/model/images/images_internal.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/firmware_store.h"
#include "lib/cluster/pool_kind.h"
#include "clusterd/core/model/migrations/migrations_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"

#define EXTENT_MIB 4	 /* the default of LVM, which rounds volumes up to it */
#define COPY_SUFFIX ".1" /* the end of the name while the original is in the same pool, on the other host */

static bool is_same_volume(const Gantry__Disk *x, const Gantry__Disk *y)
{
	return model_str_equal(x->volume, y->volume) && model_str_equal(x->pool, y->pool);
}

static bool is_volume_among_disks(const Gantry__DomainSpec *spec, const char *pool, const char *name, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (model_str_equal(spec->disks[i]->volume, name) && model_str_equal(spec->disks[i]->pool, pool))
			return true;
	return false;
}

/* ---- begin ----------------------------------------------------------------------------- */

static int check_migration_target_pool(struct model_apply *a, const Gantry__Domain *d,
				       const Gantry__MigrationOptions *options)
{
	const char *name = d->spec->name, *pool = options->storage;
	const Gantry__Pool *p = model_pool(a->m, pool);

	if (!p)
		return model__refuse(a, STATUS(NO_SUCH), "no pool '%s'; see 'clusterctl pool list'", pool);
	if (p->shared)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "pool '%s' is shared: move the disks of domain '%s' there with 'clusterctl vol "
				     "move', then migrate it",
				     pool, name);
	if (!*d->host)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s' is %s, and its disks can migrate to another host only while it runs: "
				     "'clusterctl start %s' first",
				     name, model__domain_state_string(d->state), name);
	/* QEMU writes the variables that it has received when the guest continues. */
	if (*firmware_nvram_pool_name(d->spec) && d->goal == GOAL(PAUSED))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s' is paused, and its UEFI variables can migrate to another host only "
				     "while it runs: 'clusterctl unpause %s' first",
				     name, name);
	if (*firmware_nvram_pool_name(d->spec) && options->arrive_paused)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s' cannot arrive paused, because its UEFI variables migrate with its "
				     "disks: pause it afterwards",
				     name);
	return 0;
}

/* Returns whether the image is in a pool that the destination reaches; it stays there. */
static bool is_shared_cdrom(const struct model *m, const Gantry__Disk *disk)
{
	const Gantry__Pool *p = model_pool(m, disk->pool);

	return disk->cdrom && p && p->shared;
}

int model__check_disk_format_for_pool(struct model_apply *a, const Gantry__Volume *v, const char *pool)
{
	if (pool_kind_is_block(model_pool(a->m, pool)) && v->format == GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s' is a qcow2 image, which would have to grow in the volume group of "
				     "pool '%s' while another host writes it: choose a pool that is a directory",
				     v->pool, v->name, pool);
	/* QEMU copies only between disks of the same size. */
	if (pool_kind_is_block(model_pool(a->m, pool)) && v->size_bytes % (EXTENT_MIB << 20))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s' would become larger in the volume group of pool '%s', which a "
				     "migration cannot do: make its size a multiple of %d MiB first ('clusterctl vol "
				     "resize')",
				     v->pool, v->name, pool, EXTENT_MIB);
	return 0;
}

/* Checks whether the destination's QEMU can write the disk into the pool. */
static int check_disk_migratable(struct model_apply *a, const Gantry__DomainSpec *spec, const Gantry__Disk *disk,
				 const char *pool)
{
	const Gantry__Volume *v = model_volume(a->m, disk->pool, disk->volume);
	int rc = v ? model__volume_check_movable(a, v, pool)
		   : model__refuse(a, STATUS(NO_SUCH), "no volume '%s/%s'; see 'clusterctl vol list'", disk->pool,
				   disk->volume);

	if (!rc)
		rc = model__refuse_replicated_move(a, v, pool);
	if (rc)
		return rc;
	if (disk->readonly || disk->cdrom)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s' is a disk that domain '%s' only reads, and stays where it is: "
				     "'clusterctl vol detach %s/%s %s' first",
				     v->pool, v->name, spec->name, v->pool, v->name, spec->name);
	return model__check_disk_format_for_pool(a, v, pool);
}

static bool is_volume_ready(const struct model *m, const char *pool, const char *name)
{
	const Gantry__Volume *v = model_volume(m, pool, name);

	return v && v->state == VOL(READY);
}

static int plan_disk_migration(struct model_apply *a, Gantry__DomainSpec *spec, size_t i, const char *pool)
{
	Gantry__Disk *disk = spec->disks[i];
	size_t len = strlen(disk->volume), end = strlen(COPY_SUFFIX);
	int rc = check_disk_migratable(a, spec, disk, pool);
	char *name;

	if (rc)
		return rc;
	if (!model_volume(a->m, pool, disk->volume) && !is_volume_among_disks(spec, pool, disk->volume, i))
		name = str_dup(disk->volume);
	else if (len > end && !strcmp(disk->volume + len - end, COPY_SUFFIX))
		name = str_printf("%.*s", (int)(len - end), disk->volume);
	else
		name = str_printf("%s" COPY_SUFFIX, disk->volume);
	while (is_volume_among_disks(spec, pool, name, i) || is_volume_ready(a->m, pool, name)) {
		_cleanup_free_ char *taken = name;

		name = str_printf("%s" COPY_SUFFIX, taken);
	}
	pb_set_string(&disk->pool, pool);
	pb_set_string(&disk->volume, name);
	free(name);
	return 0;
}

int model__disk_migration_plan(struct model_apply *a, const Gantry__Domain *d, const Gantry__MigrationOptions *options,
			       Gantry__DomainSpec **ret)
{
	Gantry__DomainSpec *spec = pb_clone(d->spec);
	int rc = check_migration_target_pool(a, d, options) ?: model__refuse_blockcopy_if_iothreads(a, d), n = 0;

	for (size_t i = 0; !rc && i < spec->n_disks; i++) {
		if (!*spec->disks[i]->volume || is_shared_cdrom(a->m, spec->disks[i]))
			continue;
		rc = plan_disk_migration(a, spec, i, options->storage);
		if (!rc && ++n > LIMIT_MIGRATION_DISKS)
			rc = model__refuse(
				a, STATUS(CONSTRAINT),
				"domain '%s' has more than %d disks, which is the limit for a storage migration",
				spec->name, LIMIT_MIGRATION_DISKS);
	}
	if (rc)
		gantry__domain_spec__free_unpacked(spec, NULL);
	else
		*ret = spec;
	return rc;
}

static Gantry__Volume *new_migration_target_volume(const struct model *m, const Gantry__Disk *was,
						   const Gantry__Disk *disk, const char *host)
{
	const Gantry__Volume *old = model_volume(m, was->pool, was->volume);
	Gantry__Volume *v = PB_NEW(Gantry__Volume, gantry__volume__init);

	pb_set_string(&v->pool, disk->pool);
	pb_set_string(&v->name, disk->volume);
	pb_set_string(&v->host, host);
	v->project_id = old->project_id;
	v->format = old->format;
	v->size_bytes = old->size_bytes;
	return v;
}

int model__disk_migration_check(struct model_apply *a, const Gantry__Domain *d, const Gantry__DomainSpec *arrives,
				const char *host)
{
	int rc = 0;

	for (size_t i = 0; !rc && i < arrives->n_disks; i++) {
		Gantry__Volume *v;

		if (is_same_volume(d->spec->disks[i], arrives->disks[i]))
			continue;
		v = new_migration_target_volume(a->m, d->spec->disks[i], arrives->disks[i], host);
		rc = model__volume_check_new(a, v);
		gantry__volume__free_unpacked(v, NULL);
	}
	return rc;
}

void model__disk_migration_begin(struct model_apply *a, const Gantry__Domain *d, Gantry__Task *task,
				 Gantry__DomainSpec *arrives)
{
	task->arrives_as = arrives;
	pb_set_string(&task->nvram_pool, firmware_nvram_pool_name(d->spec));
	KEEP_WHY(task, WHY(a, VOLUMES_BEING_MADE, task->destination));
	for (size_t i = 0; i < arrives->n_disks; i++) {
		Gantry__Volume *v, *old;

		if (is_same_volume(d->spec->disks[i], arrives->disks[i]))
			continue;
		old = model_volume(a->m, d->spec->disks[i]->pool, d->spec->disks[i]->volume);
		v = new_migration_target_volume(a->m, d->spec->disks[i], arrives->disks[i], task->destination);
		old->move_task = v->move_task = v->task_id = task->id;
		model__volume_insert(a, v);
		arrives->disks[i]->format = v->format;
	}
	model__mark_host_dirty(a);
}

bool model__are_target_disks_ready(const struct model *m, const Gantry__Task *task)
{
	for (size_t i = 0; task->arrives_as && i < m->state->n_volumes; i++)
		if (m->state->volumes[i]->move_task == task->id && m->state->volumes[i]->state == VOL(CREATING))
			return false;
	return true;
}

/* ---- the end ------------------------------------------------------------------------------- */

static void switch_to_new_volume(Gantry__DomainSpec *spec, const Gantry__Disk *was, const Gantry__Disk *is)
{
	for (size_t i = 0; spec && i < spec->n_disks; i++) {
		if (!is_same_volume(spec->disks[i], was))
			continue;
		pb_set_string(&spec->disks[i]->pool, is->pool);
		pb_set_string(&spec->disks[i]->volume, is->volume);
		spec->disks[i]->format = is->format;
	}
}

void model__disk_migration_commit(Gantry__Domain *d, const Gantry__Task *task)
{
	for (size_t i = 0; task->arrives_as && i < task->arrives_as->n_disks; i++) {
		const Gantry__Disk *is = task->arrives_as->disks[i];
		Gantry__Disk *was = pb_clone(d->spec->disks[i]);

		if (!is_same_volume(was, is)) {
			switch_to_new_volume(d->next_spec, was, is);
			switch_to_new_volume(d->spec, was, is);
		}
		gantry__disk__free_unpacked(was, NULL);
	}
}

/* Between clusters, the side that does not get the guest deletes its volumes: the source only if the guest has
 * continued on the other side. */
static bool remote_migration_keeps_volumes(const Gantry__Task *task)
{
	return task->remote->incoming ? task->committed : task->state != TASK(DONE);
}

/* Returns whether the guest was switched to local volumes of a host that has failed before the end. */
static bool are_new_volumes_unreachable(const struct model *m, const Gantry__Task *task)
{
	const Gantry__Host *destination = model_host(m, task->destination);

	if (task->remote || !task->committed || task->state == TASK(DONE) ||
	    (destination && destination->state == HOST(ONLINE)))
		return false;
	return model__find_volume_missing_on_host(m, task->arrives_as, task->source) != NULL;
}

void model__disk_migration_ended(struct model_apply *a, Gantry__Task *task)
{
	const Gantry__Domain *d = model_domain_by_uuid(a->m, task->domain_uuid);
	const Gantry__Host *last = model_host(a->m, task->committed ? task->source : task->destination);
	uint64_t id = task->id;
	bool remote = task->remote, kept = remote && remote_migration_keeps_volumes(task);
	bool spared;

	if (!task->arrives_as)
		return;
	spared = are_new_volumes_unreachable(a->m, task);
	/* The source's firmware store stays if the guest has not continued, and so may not have written the new one. */
	if (d && last && *task->nvram_pool && (!task->committed || task->state == TASK(DONE)))
		model__delete_nvram_in_pool(
			a, d, task->committed ? task->nvram_pool : firmware_nvram_pool_name(task->arrives_as),
			last->name);
	gantry__domain_spec__free_unpacked(task->arrives_as, NULL);
	task->arrives_as = NULL;
	for (size_t i = 0; i < a->s->n_volumes; i++) {
		Gantry__Volume *v = a->s->volumes[i];

		if (v->move_task != id)
			continue;
		v->move_task = 0;
		if (remote ? kept : !d || is_volume_among_disks(d->spec, v->pool, v->name, d->spec->n_disks))
			continue;
		/* The source released its leases with the guest and no host took them; the destination never had
		 * any. */
		if (last)
			pb_set_string(&v->dead_holder, last->name);
		if (spared)
			model__log_event(a, WARNING, "domain", d->spec->name, "volume-remains",
					 "%s/%s is kept, because the host with the new disks of %s has failed. It "
					 "lacks what the "
					 "guest has written there; 'clusterctl vol delete %s/%s' deletes it",
					 v->pool, v->name, d->spec->name, v->pool, v->name);
		else
			model__start_volume_deletion(a, v, last);
	}
	model__mark_host_dirty(a);
}
