/* The second copy of a volume goes to another host (model_copies.c has the rules of the two copies).
 *
 * A domain can only migrate to the host of its second copies. For any other host they go there first, and the migration
 * waits in the queue until they are CURRENT. It also waits for a copy that is already there, but OLD.
 *
 * Until the new copy is complete only one host has the present content. So the former one is kept (LeftCopy.kept): it
 * becomes the second copy again if the migration does not begin, and it is what remains if that host is lost for good.
 */
#include <inttypes.h>
#include <stdio.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/pool_kind.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"

/* ---- the former copy ------------------------------------------------------------------------ */

static Gantry__LeftCopy *kept_copy(const struct model *m, const Gantry__Volume *v)
{
	for (size_t i = 0; i < m->state->n_left_copies; i++) {
		Gantry__LeftCopy *left = m->state->left_copies[i];

		if (left->kept && model_is(left->pool, v->pool) && model_is(left->volume, v->name))
			return left;
	}
	return NULL;
}

void model__copy_keep_no_more(struct model_apply *a, const Gantry__Volume *v)
{
	Gantry__LeftCopy *left = kept_copy(a->m, v);

	if (!left)
		return;
	left->kept = false;
	model__touch(a);
}

/* Returns false if no former copy was kept. */
static bool take_back(struct model_apply *a, Gantry__Volume *v)
{
	const Gantry__LeftCopy *left = kept_copy(a->m, v);
	const Gantry__Host *h = left ? model_host(a->m, left->host) : NULL;

	if (h)
		model__copy_replace(a, v, h->name);
	return h;
}

void model__copies_fall_back(struct model_apply *a, const char *host)
{
	for (size_t i = 0; i < a->s->n_volumes; i++) {
		Gantry__Volume *v = a->s->volumes[i];

		if (!model_is(v->host, host))
			continue;
		if ((!v->copy || v->copy->partial) && !take_back(a, v))
			model__copy_leave(a, v);
	}
}

/* ---- may it go there? ----------------------------------------------------------------------- */

const char *model__copy_no_room(const struct model *m, const Gantry__Volume *v, const Gantry__Host *h)
{
	const Gantry__LeftCopy *left = model__copy_left(m, v->pool, v->name, h->name);

	if (left && !left->kept)
		return "its former copy is still being deleted there";
	return pb_string_among(h->full_pools, h->n_full_pools, v->pool) ? "the pool is nearly full there" : NULL;
}

static bool has_copy_on(const Gantry__Volume *v, const char *host)
{
	return v->copy && model_is(v->copy->host, host);
}

static const char *cannot_follow(const struct model *m, const Gantry__Volume *v, const Gantry__Host *h)
{
	const Gantry__Host *from = model_host(m, v->host);

	if (v->state != VOL(READY) || v->move_task)
		return "another task works on the volume";
	if (from && from->mode_until_boot)
		return "the domain's host is going down and cannot wait for it";
	return has_copy_on(v, h->name) ? NULL : model__copy_no_room(m, v, h);
}

/* Returns the volume of a disk if its pool is not shared, otherwise NULL. */
static Gantry__Volume *own_volume(const struct model *m, const Gantry__Disk *disk)
{
	const Gantry__Pool *p = *disk->volume ? model_pool(m, disk->pool) : NULL;

	return p && !p->shared ? model_volume(m, disk->pool, disk->volume) : NULL;
}

static Gantry__Volume *copied_volume(const struct model *m, const Gantry__Disk *disk)
{
	Gantry__Volume *v = own_volume(m, disk);

	return v && pool_has_copies(model_pool(m, v->pool)) ? v : NULL;
}

const Gantry__Volume *model__volume_stays(const struct model *m, const Gantry__DomainSpec *spec, const Gantry__Host *h,
					  char *buf, size_t size)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Volume *v = own_volume(m, spec->disks[i]);
		const char *why;

		if (!v || model_volume_is_on(v, h->name))
			continue;
		if (!pool_has_copies(model_pool(m, v->pool))) {
			model__volume_say_where(v, h->name, buf, size);
			return v;
		}
		why = cannot_follow(m, v, h);
		if (!why)
			continue;
		snprintf(buf, size, "it needs a current copy of volume %s/%s, but %s", v->pool, v->name, why);
		return v;
	}
	return NULL;
}

const char *model_copies_host(const struct model *m, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Volume *v = own_volume(m, spec->disks[i]);

		if (v && v->copy)
			return v->copy->host;
	}
	return NULL;
}

/* ---- the migration --------------------------------------------------------------------------- */

void model__copies_follow(struct model_apply *a, const Gantry__Domain *d, const Gantry__Task *task)
{
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		Gantry__Volume *v = copied_volume(a->m, d->spec->disks[i]);

		if (!v)
			continue;
		if (!has_copy_on(v, task->destination))
			model__copy_replace(a, v, task->destination);
		v->copy->awaited = true;
		model__touch(a);
	}
}

static bool are_current(const struct model *m, const Gantry__Domain *d, const char *host)
{
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		const Gantry__Volume *v = copied_volume(m, d->spec->disks[i]);

		if (v && !model_volume_is_on(v, host))
			return false;
	}
	return true;
}

/* goes_back: to the former copies. */
static void await_no_more(struct model_apply *a, const Gantry__Domain *d, bool goes_back)
{
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		Gantry__Volume *v = copied_volume(a->m, d->spec->disks[i]);

		if (!v || (v->copy && !v->copy->awaited) || (goes_back && take_back(a, v)) || !v->copy)
			continue;
		v->copy->awaited = false;
		model__copy_changed(a, v);
		model__touch(a);
	}
}

bool model__copies_have_followed(struct model_apply *a, Gantry__Task *task)
{
	const Gantry__Domain *d = model_domain_by_uuid(a->m, task->domain_uuid);

	if (!d || are_current(a->m, d, task->destination))
		return true;
	KEEP_WHY(task, WHY(a, COPIES_AWAITED, task->destination));
	return false;
}

void model__copies_awaited_no_more(struct model_apply *a, const Gantry__Task *task)
{
	const Gantry__Domain *d = model_domain_by_uuid(a->m, task->domain_uuid);
	const Gantry__Host *source = model_host(a->m, task->source);

	/* If the source has failed, a complete new copy may be the newest one that is left. */
	if (d)
		await_no_more(a, d,
			      source && source->state == HOST(ONLINE) && !are_current(a->m, d, task->destination));
}

void model__copy_changed(struct model_apply *a, const Gantry__Volume *v)
{
	if (v->copy->awaited)
		a->migrations_changed = true;
	else if (v->copy->state == COPY(CURRENT))
		model__copy_keep_no_more(a, v);
}

void model__copy_stuck(struct model_apply *a, const Gantry__Volume *v, const char *reason)
{
	for (size_t i = 0; i < a->s->n_domains; i++) {
		Gantry__Task *task = model_domain_migration(a->m, a->s->domains[i]);
		const struct why *why;

		if (!task || !model__migration_waits(task) || !derived_disk_of(a->s->domains[i]->spec, v))
			continue;
		why = WHY(a, COPY_STUCK, v->pool, v->name, task->destination, *reason ? reason : "it receives nothing");
		model__event(a, ERROR, "domain", task->domain_name, "migration-failed",
			     "task %" PRIu64 ", %s to %s: %s", task->id, task->source, task->destination, why->words);
		model__task_end(a, task, TASK(FAILED), why);
	}
}
