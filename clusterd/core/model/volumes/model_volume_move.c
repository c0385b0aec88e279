/* Moves a volume to another pool, while its domain runs or not: a volume of the same name is created there, gets the
 * contents, and then one command makes it the domain's disk (`commit`).
 *
 *   VOLUME_MOVE --> the new volume is created --+--> no domain runs with it: qemu-img copies it first ---------> commit
 *                   (VOLUME_REPORT)             +--> its domain runs: its host copies (VOLUME_MOVED: whole) --> commit
 *                                                    and then uses it (VOLUME_MOVED: switched) --> the end
 *
 * After any end of the task and any failure, exactly one of the two volumes is left, and it is complete: the new one if
 * the commit is in the log, otherwise the old one. The other is deleted (model__volume_move_ended). The agent ensures
 * that both are identical at the commit: agent/daemon/guest/domain_mirror.c. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/firmware_store.h"
#include "lib/cluster/pool_kind.h"
#include "lib/cluster/next_spec.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/async_replicas.h"
#include "clusterd/core/model/volumes/volumes_internal.h"

static bool disk_matches_volume(const Gantry__Disk *disk, const char *pool, const char *name)
{
	return model_str_equal(disk->volume, name) && model_str_equal(disk->pool, pool);
}

/* ---- checks ------------------------------------------------------------------------- */

static int check_volume_state_for_move(struct model_apply *a, const Gantry__Volume *v)
{
	if (v->state != VOL(READY))
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s' is being created or deleted by task %llu",
				     v->pool, v->name, (unsigned long long)v->task_id);
	return model__volume_check_restored(a, v) ? (int)a->result->status
						  : model__volume_check_no_copy_or_overlay(a, v);
}

static int find_volume_to_move(struct model_apply *a, const Gantry__CmdVolumeMove *c, Gantry__Volume **ret)
{
	Gantry__Volume *v = model_volume(a->m, c->pool, c->name);

	if (!v)
		return model__refuse(a, STATUS(NO_SUCH), "no volume '%s/%s'; see 'clusterctl vol list'", c->pool,
				     c->name);
	if (model_str_equal(c->pool, c->to))
		return model__refuse(a, STATUS(BAD_DATA), "volume '%s/%s' is in that pool already", c->pool, c->name);
	*ret = v;
	return check_volume_state_for_move(a, v);
}

/* Finds the only domain that uses the volume; NULL: none does. */
static int find_sole_domain_using_volume(struct model_apply *a, const Gantry__Volume *v, Gantry__Domain **ret)
{
	*ret = NULL;
	for (size_t i = 0; i < a->s->n_domains; i++) {
		Gantry__Domain *d = a->s->domains[i];

		if (!derived_disk_of_volume(d->spec, v) && !(d->change && derived_disk_of_volume(d->change, v)))
			continue;
		if (*ret)
			return model__refuse(a, STATUS(CONSTRAINT),
					     "volume '%s/%s' is a disk of '%s' and of '%s': detach it from one of them "
					     "before it is moved",
					     v->pool, v->name, (*ret)->spec->name, d->spec->name);
		*ret = d;
	}
	return 0;
}

/* Returns whether the domain's UEFI variables are stored with this volume. */
static bool volume_holds_nvram(const Gantry__Domain *d, const Gantry__Volume *v)
{
	const Gantry__Disk *first =
		firmware_has_nvram_store(d->spec) ? firmware_find_disk_in_nvram_pool(d->spec) : NULL;

	return first && disk_matches_volume(first, v->pool, v->name);
}

static bool snapshot_includes_volume(const Gantry__Snapshot *s, const Gantry__Volume *v)
{
	const Gantry__Disk *disk = derived_disk_of_volume(s->spec, v);

	return disk && derived_is_disk_writable(disk);
}

/* Snapshots move if the qcow2 file is copied as it is. Returns why that is not possible, or NULL. */
static const char *snapshot_move_blocker(const struct model *m, const Gantry__Domain *d, const Gantry__Volume *v,
					 const char *to)
{
	if (*v->stands_on)
		return "of a linked clone do not move";
	if (!pool_supports(model_pool(m, v->pool), POOL_MOVES_SNAPSHOTS) ||
	    !pool_supports(model_pool(m, to), POOL_MOVES_SNAPSHOTS))
		return "do not move into or out of Ceph and replicated pools";
	return *d->host ? "move only with 'clusterctl vol move' while the domain is stopped" : NULL;
}

/* Snapshots move only with their domain. d: the domain that has the volume now, or NULL. */
static int check_no_snapshot_of_other_domain(struct model_apply *a, const Gantry__Domain *d, const Gantry__Volume *v)
{
	for (size_t i = 0; i < a->s->n_snapshots; i++) {
		const Gantry__Snapshot *s = a->s->snapshots[i];
		const Gantry__Domain *owner =
			snapshot_includes_volume(s, v) ? model_domain_by_uuid(a->m, s->domain_uuid) : NULL;

		if (owner && owner != d)
			return model__refuse(
				a, STATUS(CONSTRAINT),
				"volume '%s/%s' has the snapshot '%s' of domain '%s', which would be lost: attach "
				"the volume to that domain again, or 'clusterctl snapshot delete %s %s'",
				v->pool, v->name, s->name, owner->spec->name, owner->spec->name, s->name);
	}
	return 0;
}

/* Refuses if files beside the volume would not be copied. */
static int check_snapshots_and_nvram_allow_move(struct model_apply *a, const Gantry__Domain *d, const Gantry__Volume *v,
						const char *to)
{
	const char *name = d->spec->name, *blocker = snapshot_move_blocker(a->m, d, v, to);

	for (size_t i = 0; blocker && i < a->s->n_snapshots; i++)
		if (snapshot_includes_volume(a->s->snapshots[i], v))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "volume '%s/%s' has the snapshot '%s' of domain '%s', and snapshots %s; "
					     "or delete it first ('clusterctl snapshot delete %s %s')",
					     v->pool, v->name, a->s->snapshots[i]->name, name, blocker, name,
					     a->s->snapshots[i]->name);
	/* The UEFI variables move, too, and those of the snapshots that have the volume. */
	for (size_t i = 0; volume_holds_nvram(d, v) && i < a->s->n_snapshots; i++) {
		const Gantry__Snapshot *s = a->s->snapshots[i];

		if (model_str_equal(s->domain_uuid, d->spec->uuid) &&
		    s->state == GANTRY__SNAPSHOT_STATE__SNAPSHOT_STATE_READY && !snapshot_includes_volume(s, v))
			return model__refuse(
				a, STATUS(CONSTRAINT),
				"volume '%s/%s' would take the UEFI variables of domain '%s' along, but not those "
				"of its snapshot '%s', which lacks the volume: delete that first ('clusterctl "
				"snapshot delete %s %s')",
				v->pool, v->name, name, s->name, name, s->name);
	}
	if (volume_holds_nvram(d, v) && model__is_nvram_being_deleted(a, d, to))
		return model__refuse(a, STATUS(RETRY),
				     "volume '%s/%s': earlier UEFI variables of domain '%s' are being deleted from "
				     "pool '%s': try again in a moment",
				     v->pool, v->name, name, to);
	return 0;
}

static int check_domain_for_volume_move(struct model_apply *a, const Gantry__Domain *d, const Gantry__Volume *v,
					const char *to)
{
	const Gantry__Task *task = model_domain_task(a->m, d);
	const char *name = d->spec->name;
	int rc = task ? model__refuse_domain_busy(a, d, task) : model__refuse_if_half_reverted(a, d);

	if (rc)
		return rc;
	if (derived_disk_of_volume(d->spec, v)->cdrom)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s' is an ISO image in a drive of domain '%s': eject it first "
				     "('clusterctl cd-eject %s %s')",
				     v->pool, v->name, name, name, derived_disk_of_volume(d->spec, v)->vdev);
	if (model_saved_image_of_domain(a->m, d))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s' is saved, so its disks cannot be moved: restore it first "
				     "('clusterctl restore %s')",
				     name, name);
	if (*d->host ? d->state != DOM(RUNNING) && d->state != DOM(PAUSED) : model_domain_needs_placement(d))
		return model__refuse(a, STATUS(RETRY),
				     "domain '%s' is %s: its disks can move while it runs, or is stopped", name,
				     model__domain_state_string(d->state));
	return model__async_replica_check_move(a, d, v) ?: check_snapshots_and_nvram_allow_move(a, d, v, to);
}

int model__volume_check_movable(struct model_apply *a, const Gantry__Volume *v, const char *to)
{
	Gantry__Domain *d = NULL;
	int rc = check_volume_state_for_move(a, v);

	if (!rc)
		rc = find_sole_domain_using_volume(a, v, &d) ?: check_no_snapshot_of_other_domain(a, d, v);
	return !rc && d ? check_domain_for_volume_move(a, d, v, to) : rc;
}

/* Chooses the host that creates the new volume: the domain's host, or one that reaches the old volume. */
static int choose_volume_move_host(struct model_apply *a, const Gantry__CmdVolumeMove *c, const Gantry__Domain *d,
				   const Gantry__Volume *v, const Gantry__Host **ret)
{
	const Gantry__Host *h = d && *d->host ? model_host(a->m, d->host) : model__volume_choose_host(a->m, v);
	const Gantry__Pool *to = model_pool(a->m, c->to);
	bool binds_domain = d && !*d->host && to && !to->shared;
	const Gantry__Volume *other;

	if (binds_domain && model_pool(a->m, v->pool)->shared)
		h = model_host(a->m, model__choose_new_volume_host(a->m, d->spec, h));
	if (!h || h->state != HOST(ONLINE) || !h->agent_connected)
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s': its host %s cannot work on it now", v->pool,
				     v->name, h ? h->name : v->host);
	for (size_t i = 0; i < h->n_lost_pools; i++)
		if (model_str_equal(h->lost_pools[i], c->to) || model_str_equal(h->lost_pools[i], c->pool))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "volume '%s/%s': %s cannot reach pool '%s'; see 'clusterctl pool list'",
					     v->pool, v->name, h->name, h->lost_pools[i]);
	other = binds_domain ? model__find_volume_missing_on_host(a->m, d->spec, h->name) : NULL;
	if (other && other != v)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s' would be on %s, but '%s/%s' is on %s, so domain '%s' could not "
				     "start: move it from a shared pool, while %s is online",
				     v->pool, v->name, h->name, other->pool, other->name, other->host, d->spec->name,
				     other->host);
	*ret = h;
	return 0;
}

/* ---- start ----------------------------------------------------------------------------- */

static Gantry__Volume *new_move_target_volume(const Gantry__Volume *old, const char *pool, const char *host, bool live)
{
	Gantry__Volume *v = PB_NEW(Gantry__Volume, gantry__volume__init);

	pb_set_string(&v->pool, pool);
	pb_set_string(&v->name, old->name);
	pb_set_string(&v->host, host);
	v->format = old->format;
	v->size_bytes = old->size_bytes;
	/* QEMU copies the volume of a running domain. */
	if (!live) {
		pb_set_string(&v->copy_of, old->name);
		pb_set_string(&v->copy_from, old->pool);
	}
	return v;
}

int model__volume_move(struct model_apply *a, const Gantry__CmdVolumeMove *c)
{
	const Gantry__Task *selftest = model_selftest_task(a->m);
	const Gantry__Host *h = NULL;
	Gantry__Volume *old = NULL, *new;
	Gantry__Domain *d = NULL;
	Gantry__Task *task;
	char *place;
	int rc = find_volume_to_move(a, c, &old);

	if (!rc && selftest && model_str_equal(old->name, selftest->selftest->name))
		rc = model__refuse(a, STATUS(CONSTRAINT), "volume '%s/%s' belongs to the self-test, which deletes it",
				   old->pool, old->name);
	if (!rc)
		rc = find_sole_domain_using_volume(a, old, &d) ?: check_no_snapshot_of_other_domain(a, d, old);
	if (!rc)
		rc = model__refuse_blockcopy_if_iothreads(a, d);
	if (!rc && d)
		rc = check_domain_for_volume_move(a, d, old, c->to) ?: model__check_no_disk_resizing(a, d->spec);
	if (!rc && d && *d->host)
		rc = model__refuse_replicated_move(a, old, c->to);
	if (!rc)
		rc = choose_volume_move_host(a, c, d, old, &h);
	if (rc)
		return rc;
	new = new_move_target_volume(old, c->to, h->name, d && *d->host);
	new->project_id = a->project_id = old->project_id;
	if (d && !*d->host && volume_holds_nvram(d, old))
		pb_set_string(&new->firmware_of, d->spec->uuid);
	for (size_t i = 0; d && i < a->s->n_snapshots; i++)
		if (snapshot_includes_volume(a->s->snapshots[i], old))
			pb_string_append(&new->snapshot_tags, &new->n_snapshot_tags, a->s->snapshots[i]->tag);
	rc = model__volume_check_new(a, new);
	if (rc) {
		gantry__volume__free_unpacked(new, NULL);
		return rc;
	}
	task = model__task_new(a, KIND(VOLUME_MOVE), d);
	place = str_printf("%s/%s", old->pool, old->name);
	pb_set_string(&task->volume, place);
	free(place);
	pb_set_string(&task->move_to, c->to);
	pb_set_string(&task->source, h->name);
	task->bandwidth_bytes_per_s = c->bandwidth_bytes_per_s;
	old->move_task = new->move_task = new->task_id = a->result->task_id = task->id;
	model__volume_insert(a, new);
	new->max_size_bytes = old->max_size_bytes; /* a snapshot can bring that size back */
	if (d)
		pb_set_string(&a->result->uuid, d->spec->uuid);
	return 0;
}

/* ---- the old and the new volume ----------------------------------------------------------- */

static Gantry__Volume *source_volume_of_move(const struct model *m, const Gantry__Task *task)
{
	for (size_t i = 0; i < m->state->n_volumes; i++)
		if (m->state->volumes[i]->move_task == task->id &&
		    !model_str_equal(m->state->volumes[i]->pool, task->move_to))
			return m->state->volumes[i];
	return NULL;
}

static Gantry__Volume *target_volume_of_move(const struct model *m, const Gantry__Task *task)
{
	for (size_t i = 0; i < m->state->n_volumes; i++)
		if (m->state->volumes[i]->move_task == task->id &&
		    model_str_equal(m->state->volumes[i]->pool, task->move_to))
			return m->state->volumes[i];
	return NULL;
}

static void switch_to_new_volume(Gantry__DomainSpec *spec, const Gantry__Volume *old, const Gantry__Volume *new)
{
	for (size_t i = 0; spec && i < spec->n_disks; i++) {
		if (!disk_matches_volume(spec->disks[i], old->pool, old->name))
			continue;
		pb_set_string(&spec->disks[i]->pool, new->pool);
		spec->disks[i]->format = new->format;
	}
}

static void commit_volume_move(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d)
{
	const Gantry__Volume *old = source_volume_of_move(a->m, task), *new = target_volume_of_move(a->m, task);

	if (d && old && new) {
		switch_to_new_volume(d->spec, old, new);
		switch_to_new_volume(d->next_spec, old, new);
		for (size_t i = 0; i < a->s->n_snapshots; i++)
			switch_to_new_volume(a->s->snapshots[i]->spec, old, new);
	}
	task->committed = true;
	task->committed_index = a->index;
	model__log_event(a, INFO, "volume", task->volume, "volume-moved", "task %llu: %s is in pool %s now%s%s",
			 (unsigned long long)task->id, task->volume, task->move_to, d ? ", as a disk of " : "",
			 d ? d->spec->name : "");
	model__mark_host_dirty(a);
}

const Gantry__Task *model__pending_volume_move(const struct model *m, const Gantry__Domain *d)
{
	const Gantry__Task *task = model_domain_task(m, d);
	const Gantry__Volume *new =
		task && task->kind == KIND(VOLUME_MOVE) && *d->host ? target_volume_of_move(m, task) : NULL;

	return new &&new->state == VOL(READY) ? task : NULL;
}

int model__on_volume_move_target_created(struct model_apply *a, Gantry__Volume *new, Gantry__Task *task,
					 const Gantry__CmdVolumeReport *c, const struct why *why)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, task->domain_uuid);

	if (!c->ok) {
		if (task->kind == KIND(MIGRATE))
			model__log_event(a, ERROR, "domain", task->domain_name, "migration-failed",
					 "task %llu, migration from %s to %s aborted: %s", (unsigned long long)task->id,
					 task->source, task->destination, c->reason);
		/* If a part of it exists, the end of the task has it deleted. */
		if (!c->partial)
			model__volume_unregister(a, new);
		model__task_end(a, task, TASK(FAILED), why);
		return 0;
	}
	new->state = VOL(READY);
	new->task_id = 0;
	/* A migration that waited for it may begin. */
	a->migrations_changed |= task->kind == KIND(MIGRATE);
	model__mark_host_dirty(a);
	if (task->cancel_requested) {
		model__task_end(a, task, TASK(CANCELLED), WHY(a, CANCELLED));
	} else if (!model_str_empty(new->copy_of)) {
		pb_set_string(&new->copy_of, NULL);
		pb_set_string(&new->copy_from, NULL);
		pb_set_string(&new->firmware_of, NULL);
		pb_set_string_array(&new->snapshot_tags, &new->n_snapshot_tags, NULL, 0);
		commit_volume_move(a, task, d);
		model__task_end(a, task, TASK(DONE), NULL);
	}
	return 0;
}

int model__volume_moved(struct model_apply *a, const Gantry__CmdVolumeMoved *c)
{
	Gantry__Task *task = model_task(a->m, c->task_id);
	Gantry__Domain *d = task ? model_domain_by_uuid(a->m, task->domain_uuid) : NULL;

	if (!d || model__pending_volume_move(a->m, d) != task || !model_str_equal(d->host, c->host) ||
	    d->generation != c->generation || task->committed != c->switched)
		return model__refuse(a, STATUS(RETRY), "task %llu does not move a volume on %s (any more)",
				     (unsigned long long)c->task_id, c->host);
	if (!c->ok)
		model__task_end(a, task, task->cancel_requested ? TASK(CANCELLED) : TASK(FAILED),
				WHY(a, MOVE_FAILED, c->host, c->reason));
	else if (c->switched)
		model__task_end(a, task, TASK(DONE), NULL);
	else
		commit_volume_move(a, task, d);
	return 0;
}

/* ---- the end ------------------------------------------------------------------------------- */

int model__volume_move_cancel(struct model_apply *a, Gantry__Task *task)
{
	if (task->committed)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "task %llu is past the switchover: %s is in pool '%s' from now on",
				     (unsigned long long)task->id, task->volume, task->move_to);
	/* The host that copies sees it in its goals, and needs some time for it. */
	model__task_end(a, task, TASK(CANCELLED), WHY(a, CANCELLED));
	return 0;
}

void model__start_volume_deletion(struct model_apply *a, Gantry__Volume *v, const Gantry__Host *last)
{
	const Gantry__Pool *p = model_pool(a->m, v->pool);
	const Gantry__Host *h;
	Gantry__Task *task;
	char *place = str_printf("%s/%s", v->pool, v->name);

	if (last && last->state == HOST(DEAD))
		pb_set_string(&v->dead_holder, last->name);
	/* The host that uses the volume closes it first. */
	else if (last && p && p->shared)
		pb_set_string(&v->host, last->name);
	h = model__volume_choose_host(a->m, v);
	if (h)
		pb_set_string(&v->host, h->name);
	pb_set_string(&v->copy_of, NULL);
	pb_set_string(&v->copy_from, NULL);
	/* A volume that was being created may have its final name or not. */
	v->half = v->state == VOL(CREATING);
	v->half_of = v->half ? v->task_id : 0;
	v->unwanted = true;
	model__drop_secondary_replica(a, v);
	v->state = VOL(DELETING);
	task = model__task_new(a, KIND(VOLUME_DELETE), NULL);
	task->project_id = v->project_id;
	pb_set_string(&task->volume, place);
	pb_set_string(&task->destination, v->host);
	v->task_id = task->id;
	model__index_volume_changed(a->m, model__volume_lower_bound(a->m, v->pool, v->name));
	free(place);
}

void model__volume_move_ended(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d)
{
	Gantry__Volume *old = source_volume_of_move(a->m, task), *new = target_volume_of_move(a->m, task),
		       *loser = task->committed ? old : new;
	const Gantry__Host *last = model_host(a->m, task->source);
	bool firmware = d && old && new &&volume_holds_nvram(d, task->committed ? new : old);

	if (!task->committed)
		model__log_event(a, task->state == TASK(CANCELLED) ? INFO : ERROR, "volume", task->volume,
				 "volume-move-failed", "task %llu: %s was not moved: %s", (unsigned long long)task->id,
				 task->volume, WHY_OF(a, task)->text);
	if (old)
		old->move_task = 0;
	if (new)
		new->move_task = 0;
	/* Last, because a new task may remove this one from the model. */
	if (loser)
		model__start_volume_deletion(a, loser, last);
	if (loser && firmware)
		model__delete_nvram_in_pool(a, d, loser->pool, loser->host);
	for (size_t i = 0; loser && firmware && i < a->s->n_snapshots; i++)
		if (snapshot_includes_volume(a->s->snapshots[i], loser == old ? new : old))
			model__delete_snapshot_nvram(a, a->s->snapshots[i], loser->pool);
	model__mark_host_dirty(a);
}
