/* Leases that their hosts may not have released (docs/internals/storage.md), and AgentGoals.known_volumes. */
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/cluster/derived.h"

#define VOID_LEASES_MAX 8 /* of a volume */

static Gantry__Volume *first_ready_volume(const struct model *m, const char *pool)
{
	Gantry__Volume **all = m->state->volumes;

	for (size_t i = model__volume_lower_bound(m, pool, "");
	     i < m->state->n_volumes && model_str_equal(all[i]->pool, pool); i++)
		if (all[i]->state == VOL(READY))
			return all[i];
	return NULL;
}

static void add_volumes_with_void_leases(const struct model *m, const Gantry__Domain *d, Gantry__AgentGoals *goals)
{
	const Gantry__DomainSpec *spec = d->change ?: d->spec;

	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Disk *disk = spec->disks[i];
		Gantry__Volume *v = derived_is_disk_writable(disk) ? model_volume(m, disk->pool, disk->volume) : NULL;

		if (v && v->n_void_leases)
			PB_APPEND(goals, known_volumes, v);
	}
}

void model__add_known_volumes_to_goals(const struct model *m, Gantry__AgentGoals *goals)
{
	MODEL_EACH_ON (i, m, goals->host)
		add_volumes_with_void_leases(m, m->state->domains[i], goals);
	for (size_t i = 0; i < m->state->n_pools; i++) {
		const Gantry__Pool *p = m->state->pools[i];
		Gantry__Volume *v = p->shared && model_str_empty(p->mark) ? first_ready_volume(m, p->name) : NULL;

		if (v)
			PB_APPEND(goals, known_volumes, v);
	}
}

static Gantry__VoidLease *find_void_lease(const Gantry__Volume *v, const char *uuid)
{
	for (size_t i = 0; v && i < v->n_void_leases; i++)
		if (model_str_equal(v->void_leases[i]->domain_uuid, uuid))
			return v->void_leases[i];
	return NULL;
}

/* Most volumes are only in the goals of their domain's host. */
static void on_void_leases_changed(struct model_apply *a, const Gantry__Volume *v, const Gantry__Domain *d)
{
	const size_t at = model__volume_lower_bound(a->m, v->pool, v->name);

	if (!a->m->own_host)
		return;
	if (model_str_equal(d->host, a->m->own_host) || model_next_index_in_subset(a->m, MODEL_SET_VOLUMES, at) == at ||
	    v == first_ready_volume(a->m, v->pool))
		model__mark_host_dirty(a);
}

static void invalidate_volume_leases(struct model_apply *a, Gantry__Volume *v, const Gantry__Domain *d)
{
	Gantry__VoidLease *lease = find_void_lease(v, d->spec->uuid);

	if (!lease) {
		/* The first one is the most likely to have held it. */
		if (v->n_void_leases == VOID_LEASES_MAX)
			PB_REMOVE(v, void_leases, 1);
		lease = PB_NEW(Gantry__VoidLease, gantry__void_lease__init);
		pb_set_string(&lease->domain_uuid, d->spec->uuid);
		PB_APPEND(v, void_leases, lease);
	}
	if (lease->generation < d->generation)
		lease->generation = d->generation;
	on_void_leases_changed(a, v, d);
}

void model__invalidate_disk_leases(struct model_apply *a, const Gantry__Domain *d, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Disk *disk = spec->disks[i];

		for (size_t k = 0; derived_is_disk_writable(disk) && k < a->s->n_pools; k++) {
			Gantry__Volume *v = model_volume(a->m, a->s->pools[k]->name, disk->volume);

			/* What a move has left has the same name in another pool. */
			if (v &&
			    (model_str_equal(v->pool, disk->pool) || (v->unwanted && v->project_id == d->project_id)))
				invalidate_volume_leases(a, v, d);
		}
	}
}

void model__forget_void_leases(struct model_apply *a, const Gantry__Domain *d)
{
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		const Gantry__Disk *disk = d->spec->disks[i];
		Gantry__Volume *v =
			derived_is_disk_writable(disk) ? model_volume(a->m, disk->pool, disk->volume) : NULL;

		while (v && v->n_void_leases) {
			PB_REMOVE(v, void_leases, 0);
			on_void_leases_changed(a, v, d);
		}
	}
}

uint64_t model__revoked_disk_lease_generation(const struct model *m, const Gantry__DomainSpec *spec)
{
	uint64_t last = 0;

	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Volume *v = model_volume(m, spec->disks[i]->pool, spec->disks[i]->volume);
		const Gantry__VoidLease *lease = find_void_lease(v, spec->uuid);

		if (lease && lease->generation > last)
			last = lease->generation;
	}
	return last;
}
