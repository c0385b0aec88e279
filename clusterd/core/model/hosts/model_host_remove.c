/* Removes hosts permanently, with what only they have: volumes and saved images in their own pools and directories. For
 * a dead host an administrator must confirm this loss. A domain that loses a disk keeps its definition, because the
 * disk may be restored from a backup. */
#include <stdio.h>

#include "clusterd/core/model/cluster/certificates.h"
#include "clusterd/core/model/hosts/cpu_conditions.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/volumes/async_replicas.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/sync_replica.h"

#define SNAP(x) GANTRY__SNAPSHOT_STATE__SNAPSHOT_STATE_##x
#define MAX_NAMES_SHOWN 5

/* ---- what only this host has ----------------------------------------------------- */

/* pool "": a file of the host. */
static bool is_local_storage(const struct model *m, const char *pool, const char *owner, const char *host)
{
	const Gantry__Pool *p = *pool ? model_pool(m, pool) : NULL;

	return model_str_equal(owner, host) && !(p && p->shared);
}

/* Returns whether no other host has the present content of the volume. */
static bool is_volume_only_on_host(const struct model *m, const Gantry__Volume *v, const char *host)
{
	return is_local_storage(m, v->pool, v->host, host) && !sync_replica_secondary_is_usable(v);
}

/* cdrom: search ISO images instead of disks. Returns NULL if there is none. */
static Gantry__Disk *find_disk_only_on_host(const struct model *m, const Gantry__DomainSpec *spec, const char *host,
					    bool cdrom)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Disk *disk = spec->disks[i];
		const Gantry__Volume *v =
			*disk->volume && disk->cdrom == cdrom ? model_volume(m, disk->pool, disk->volume) : NULL;

		if (v && is_volume_only_on_host(m, v, host))
			return spec->disks[i];
	}
	return NULL;
}

/* Lists the first names and the number of further ones. */
static void append_name_to_capped_list(struct buf *out, size_t n, const char *what, const char *pool, const char *name)
{
	if (!n)
		buf_printf(out, "%s%s ", out->len ? "; " : "", what);
	if (n < MAX_NAMES_SHOWN)
		buf_printf(out, "%s%s%s%s", n ? ", " : "", pool, *pool ? "/" : "", name);
}

static void append_omitted_name_count(struct buf *out, size_t n)
{
	if (n > MAX_NAMES_SHOWN)
		buf_printf(out, " and %zu more", n - MAX_NAMES_SHOWN);
}

bool model_host_has_unique_data(const struct model *m, const char *host, struct buf *out)
{
	const Gantry__ClusterModel *s = m->state;
	size_t volumes = 0, images = 0, domains = 0;

	for (size_t i = 0; i < s->n_volumes; i++)
		if (is_volume_only_on_host(m, s->volumes[i], host))
			append_name_to_capped_list(out, volumes++, "volumes", s->volumes[i]->pool, s->volumes[i]->name);
	append_omitted_name_count(out, volumes);
	for (size_t i = 0; i < s->n_images; i++)
		if (s->images[i]->state != GANTRY__IMAGE_STATE__IMAGE_STATE_REMOVING &&
		    is_local_storage(m, s->images[i]->pool, s->images[i]->host, host))
			append_name_to_capped_list(out, images++, "saved images", "", s->images[i]->place);
	append_omitted_name_count(out, images);
	for (size_t i = 0; i < s->n_domains; i++)
		if (find_disk_only_on_host(m, s->domains[i]->spec, host, false))
			append_name_to_capped_list(out, domains++, "disks of the domains", "",
						   s->domains[i]->spec->name);
	append_omitted_name_count(out, domains);
	return volumes || images;
}

/* ---- checks ----------------------------------------------------------------------- */

/* Returns whether the task needs the host, rather than only naming it. */
static bool task_needs_host(const struct model_apply *a, const Gantry__Task *j, const Gantry__Host *h)
{
	const Gantry__Volume *v = NULL;

	if (j->state != TASK(RUNNING) ||
	    (!model_str_equal(j->source, h->name) && !model_str_equal(j->destination, h->name)))
		return false;
	if (j->kind == KIND(MIGRATE))
		return true;
	for (size_t i = 0; i < a->s->n_volumes; i++)
		if (a->s->volumes[i]->task_id == j->id)
			v = a->s->volumes[i];
	return v && !(h->state == HOST(DEAD) && is_volume_only_on_host(a->m, v, h->name));
}

/* Refuses if a running task needs the host. */
static int check_host_has_no_domain_or_task(struct model_apply *a, const Gantry__Host *h)
{
	for (size_t i = 0; i < a->s->n_domains; i++)
		if (model_str_equal(a->s->domains[i]->host, h->name))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "host '%s' runs domain '%s': migrate or stop its domains first%s", h->name,
					     a->s->domains[i]->spec->name,
					     h->state == HOST(ONLINE)
						     ? ""
						     : "; if it is off for good, run 'clusterctl fence confirm'");
	for (size_t i = 0; i < a->s->n_tasks; i++) {
		const Gantry__Task *j = a->s->tasks[i];

		if (task_needs_host(a, j, h))
			return model__refuse(a, STATUS(RETRY), "host '%s' is involved in task %llu: wait for it%s",
					     h->name, (unsigned long long)j->id,
					     j->kind == KIND(MIGRATE) && !j->committed ? ", or cancel it" : "");
	}
	return 0;
}

static int check_host_has_no_unique_data(struct model_apply *a, const Gantry__Host *h, bool lost)
{
	struct buf things = {0};
	int rc = 0;

	if (!model_host_has_unique_data(a->m, h->name, &things))
		rc = 0;
	else if (h->state == HOST(ONLINE))
		rc = model__refuse(
			a, STATUS(CONSTRAINT),
			"host '%s' has the only copy of some data: delete it first, or move it to a shared pool: %s",
			h->name, buf_str(&things));
	else if (h->state != HOST(DEAD))
		rc = model__refuse(a, STATUS(CONSTRAINT),
				   "host '%s' is %s, and has the only copy of some data: bring it back, or if it is "
				   "off for good, confirm that first ('clusterctl fence confirm %s --yes'): %s",
				   h->name, model_host_state_string(h->state), h->name, buf_str(&things));
	else if (!lost)
		rc = model__refuse(a, STATUS(NEEDS_FORCE),
				   "host '%s' is dead, and has the only copy of some data: 'clusterctl host delete %s "
				   "--yes' accepts the loss; domains stay defined. It had: %s",
				   h->name, h->name, buf_str(&things));
	buf_free(&things);
	return rc;
}

/* ---- removal ------------------------------------------------------------------------- */

/* Stops the domain until it has a disk again, or the disk is detached. */
static void on_domain_disk_lost(struct model_apply *a, Gantry__Domain *d, const Gantry__Disk *disk, const char *host)
{
	Gantry__Task *task = model_domain_task(a->m, d);
	const Gantry__Volume *v = model_volume(a->m, disk->pool, disk->volume);
	const struct why *why =
		v->replica && v->replica->state != SECONDARY(NEW)
			? WHY(a, OLD_REPLICA_LEFT, disk->vdev, host, disk->pool, disk->volume, d->spec->name)
			: WHY(a, DISK_LOST, disk->vdev, host, disk->pool, disk->volume, d->spec->name);

	/* A restore in place does not need the former disk, and may be about to replace it. */
	if (task && !task->restores)
		model__task_end(a, task, TASK(FAILED), why);
	d->goal = GOAL(STOPPED);
	model__forget_down_state(d);
	/* The snapshot for finishing the revert lacks this disk. */
	pb_set_string(&d->half_reverted, NULL);
	if (d->state == DOM(WAITING))
		model__set_domain_state(a, d, DOM(FAILED), "", d->generation, why);
	else
		KEEP_WHY(d, why);
	model__log_event(a, ERROR, "domain", d->spec->name, "disk-lost", "%s stays down: %s", d->spec->name, why->text);
	/* Whatever replaces the disk does not match the saved memory. */
	model__mark_saved_images_used(a, d);
	model__apply_pending_edits(a, d);
}

/* Empties drives, which the domain does not need to start. */
static void eject_lost_cdroms(const struct model *m, Gantry__DomainSpec *spec, const char *host)
{
	Gantry__Disk *cdrom;

	while ((cdrom = find_disk_only_on_host(m, spec, host, true))) {
		cdrom->empty = true;
		cdrom->format = GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY;
		pb_set_string(&cdrom->pool, NULL);
		pb_set_string(&cdrom->volume, NULL);
	}
}

static void on_snapshot_lost(struct model_apply *a, Gantry__Snapshot *s, const Gantry__Disk *disk, const char *host)
{
	s->state = SNAP(INCOMPLETE);
	KEEP_WHY(s, WHY(a, DISK_OF_SNAPSHOT_LOST, disk->vdev, disk->pool, disk->volume, host));
}

static void on_saved_image_lost(struct model_apply *a, const Gantry__SavedImage *image, const char *host)
{
	/* Snapshots that only contain other disks stay valid. */
	for (size_t i = 0; i < a->s->n_snapshots; i++)
		if (model_str_equal(a->s->snapshots[i]->image, image->place))
			pb_set_string(&a->s->snapshots[i]->image, NULL);
	if (image->state != GANTRY__IMAGE_STATE__IMAGE_STATE_REMOVING)
		model__log_event(a, WARNING, "domain", image->domain_name, "image-lost",
				 "the saved memory of %s in %s was lost with %s", image->domain_name, image->place,
				 host);
}

static void on_host_storage_lost(struct model_apply *a, const char *host)
{
	for (size_t i = 0; i < a->s->n_domains; i++) {
		Gantry__Domain *d = a->s->domains[i];
		const Gantry__Disk *disk = find_disk_only_on_host(a->m, d->spec, host, false);

		eject_lost_cdroms(a->m, d->spec, host);
		if (d->next_spec) {
			eject_lost_cdroms(a->m, d->next_spec, host);
			model__prune_pending_edits(d);
		}
		if (disk)
			on_domain_disk_lost(a, d, disk, host);
	}
	for (size_t i = 0; i < a->s->n_snapshots; i++) {
		const Gantry__Disk *disk = find_disk_only_on_host(a->m, a->s->snapshots[i]->spec, host, false);

		eject_lost_cdroms(a->m, a->s->snapshots[i]->spec, host);
		if (disk)
			on_snapshot_lost(a, a->s->snapshots[i], disk, host);
	}
	for (size_t i = a->s->n_images; i-- > 0;) {
		if (!is_local_storage(a->m, a->s->images[i]->pool, a->s->images[i]->host, host))
			continue;
		on_saved_image_lost(a, a->s->images[i], host);
		PB_REMOVE(a->s, images, i);
	}
	for (size_t i = a->s->n_volumes; i-- > 0;) {
		const Gantry__Volume *v = a->s->volumes[i];
		Gantry__Task *task;

		/* The domain may do with the old content. */
		if (!is_volume_only_on_host(a->m, v, host) || (v->replica && v->replica->state != SECONDARY(NEW)))
			continue;
		/* The end of a move leaves the deletion of the new volume as a further task. */
		while ((task = model_task(a->m, v->task_id)) && task->state == TASK(RUNNING))
			model__task_end(a, task, TASK(DONE), WHY(a, HOST_REMOVED));
		model__volume_unregister(a, v);
	}
	model__replicas_drop_host(a, host);
}

/* No domain needs to wait for this host any longer. */
static void unbind_domains_from_removed_host(struct model_apply *a, const Gantry__Host *h)
{
	model__clear_home_host(a, h->name);
	for (size_t i = 0; i < a->s->n_domains; i++) {
		Gantry__Domain *d = a->s->domains[i];
		Gantry__Task *task;

		if (d->ha)
			model__autostart_domain(a, d, h);
		if (model_str_equal(d->next_host, h->name))
			pb_set_string(&d->next_host, NULL);
		task = *d->host ? NULL : model_domain_task(a->m, d);
		if (task && model_str_equal(task->destination, h->name))
			pb_set_string(&task->destination, NULL);
	}
}

int model__host_remove(struct model_apply *a, const Gantry__CmdHostRemove *c)
{
	Gantry__Host *h = model_host(a->m, c->name);
	int rc;

	if (!h)
		return model__refuse(a, STATUS(NO_SUCH), "no host '%s'; see 'clusterctl host list'", c->name);
	if (h->node_id != c->node_id)
		return model__refuse(a, STATUS(BAD_DATA), "host '%s' has node id %u, not %u", c->name, h->node_id,
				     c->node_id);
	if (a->s->n_hosts == 1 || model_is_only_voter(a->s, h->node_id))
		return model__refuse(a, STATUS(CONSTRAINT), "host '%s' is the last one of the cluster", c->name);
	rc = check_host_has_no_domain_or_task(a, h) ?: model__check_ca_key_is_shared(a, h);
	if (!rc)
		rc = model__replicas_check_host_removal(a, h->name, c->lost)
			     ?: model__check_host_has_no_last_replica(a, h->name, c->lost);
	if (!rc)
		rc = check_host_has_no_unique_data(a, h, c->lost) ?: model__check_may_leave_corosync(a, h);
	if (!rc && !c->replaced)
		rc = model__check_rules_allow_host_removal(a, h->name);
	if (rc)
		return rc;
	if (derived_is_corosync_member(h))
		model__member_left(a, h);
	model__log_event(a, INFO, "host", h->name, "host-removed", "%s was removed from the cluster", h->name);
	h->state = HOST(DEAD); /* for those that are notified now */
	model__async_replica_drop_host(a, h->name);
	model__revert_incomplete_replicas(a, h->name);
	on_host_storage_lost(a, h->name);
	h->mode = GANTRY__HOST_MODE__HOST_MODE_ACTIVE; /* a cordon would keep its domains waiting */
	unbind_domains_from_removed_host(a, h);
	if (!c->replaced)
		model__remove_from_placement_rules(a, NULL, h->name);
	certificates_revoke_host_key(a->s, h);
	if (a->s->removed_node_id < h->node_id)
		a->s->removed_node_id = h->node_id;
	for (size_t i = 0; i < a->s->n_hosts; i++) {
		if (a->s->hosts[i] == h) {
			PB_REMOVE(a->s, hosts, i);
			model__invalidate_host_allocs(a->m);
			model__index_invalidate(a->m);
			break;
		}
	}
	a->clones_changed = true; /* its imports end */
	model__update_cpu_conditions(a, NULL);
	return 0;
}
