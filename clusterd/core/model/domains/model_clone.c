/* Creates domains from others. A template is a domain that never runs. A linked clone has volumes that contain only the
 * differences from the template's; the template's cannot be written while such volumes exist. A full clone, and one of
 * a stopped domain, has complete copies.
 *
 *   DOMAIN_CLONE --> all domains exist, and their volumes are being created (VOLUME_REPORT)
 *                --> a volume that is to be larger than the source's is resized
 *                --> each domain whose volumes are ready is started: the leader chooses its host as for any other
 *                --> the task ends with the result of each
 *
 * The task derives each step from the present state (update_clone_state()), so failed hosts and other commands for
 * these domains do not disturb it. If a volume cannot be created, its domain is removed with its other volumes. If the
 * task is cancelled, so are the domains whose volumes are not ready. DOMAIN_CREATE with new volumes and BACKUP_RESTORE
 * take the same steps. */
#include <stdio.h>
#include <stdlib.h>

#include "clusterd/core/model/cluster/cluster_internal.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/domains/clone_options.h"
#include "clusterd/core/model/domains/memory_demand.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/volume_name.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "clusterd/core/model/domains/placement.h"
#include "lib/cluster/pool_kind.h"
#include "lib/spec/spec.h"

#define CLONE(x) GANTRY__CLONE_STATE__CLONE_STATE_##x
#define QCOW2 GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2

/* ---- templates ---------------------------------------------------------------------- */

/* Checks that no task works on the domain, and that its disks are all there is of it. */
static int check_domain_stopped_and_idle(struct model_apply *a, const Gantry__Domain *d)
{
	const Gantry__Task *task = model_domain_task(a->m, d);

	if (task)
		return model__refuse_domain_busy(a, d, task);
	if (*d->host || model_domain_needs_placement(d))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s' is %s%s%s: shut it down first ('clusterctl shutdown %s')",
				     d->spec->name, model__domain_state_string(d->state), *d->host ? " on " : "",
				     d->host, d->spec->name);
	if (model__volume_check_restored(a, model__find_restoring_disk(a->m, d->spec)))
		return (int)a->result->status;
	return model__refuse_if_half_reverted(a, d);
}

static int check_new_template(struct model_apply *a, const Gantry__Domain *d)
{
	int rc = model__refuse_if_template(a, d);

	if (!rc)
		rc = check_domain_stopped_and_idle(a, d) ?: model__check_domain_volumes_usable(a, d->spec);
	if (!rc && model_saved_image_of_domain(a->m, d))
		rc = model__refuse(a, STATUS(CONSTRAINT),
				   "domain '%s' is saved, and its memory would be lost: 'clusterctl restore %s' and "
				   "shut it down, or 'clusterctl image delete'",
				   d->spec->name, d->spec->name);
	for (size_t i = 0; !rc && i < a->s->n_snapshots; i++)
		if (model_str_equal(a->s->snapshots[i]->domain_uuid, d->spec->uuid))
			rc = model__refuse(a, STATUS(CONSTRAINT),
					   "domain '%s' has the snapshot '%s', and a template cannot have snapshots: "
					   "delete it first ('clusterctl snapshot delete %s %s')",
					   d->spec->name, a->s->snapshots[i]->name, d->spec->name,
					   a->s->snapshots[i]->name);
	return rc;
}

int model__template_create(struct model_apply *a, const Gantry__CmdTemplateCreate *c)
{
	Gantry__Domain *d = c->spec ? NULL : model_domain(a->m, c->domain);
	int rc;

	if (c->spec)
		rc = model__domain_create(a, &(const Gantry__CmdDomainCreate){.spec = c->spec, .host = (char *)""});
	else if (!d)
		rc = model__refuse(a, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", c->domain);
	else
		rc = check_new_template(a, d);
	if (!rc && d)
		rc = model__domain_rename(a,
					  &(const Gantry__CmdDomainRename){.domain = d->spec->uuid, .name = c->name});
	if (rc)
		return rc;
	d = d ? d : model_domain_by_uuid(a->m, c->spec->uuid);
	d->is_template = true;
	model__forget_down_state(d);
	pb_set_string(&a->result->uuid, d->spec->uuid);
	model__log_event(a, INFO, "domain", d->spec->name, "template-created", "%s was converted to a template",
			 d->spec->name);
	return 0;
}

/* ---- the new domains ----------------------------------------------------------------------- */

struct plan {
	const Gantry__CmdDomainClone *command;
	const Gantry__Domain *source;
	Gantry__DomainSpec **specs; /* with their own disks; owned */
	size_t n;
	bool linked; /* volumes contain only the differences from the source's */
};

static void clone_plan_free(struct plan *p)
{
	for (size_t i = 0; i < p->n; i++)
		gantry__domain_spec__free_unpacked(p->specs[i], NULL);
	free(p->specs);
}

/* The first volume has the domain's name; the others add the device's name in the guest. */
static char *clone_volume_name(const Gantry__DomainSpec *spec, const Gantry__Disk *disk, bool first)
{
	return volume_name_sanitize(str_printf("%s%s%s", spec->name, first ? "" : "-", first ? "" : disk->vdev));
}

static void plan_clone_disks(Gantry__DomainSpec *spec, const Gantry__DomainSpec *source)
{
	bool first = true;

	for (size_t i = 0; i < source->n_disks; i++) {
		Gantry__Disk *disk = pb_clone(source->disks[i]);

		if (derived_is_disk_writable(disk)) {
			char *name = clone_volume_name(spec, disk, first);

			pb_set_string(&disk->volume, name);
			free(name);
			first = false;
		}
		PB_APPEND(spec, disks, disk);
	}
}

static Gantry__Volume *new_clone_volume(const struct plan *p, const Gantry__Volume *old, const char *name,
					const char *host)
{
	Gantry__Volume *v = PB_NEW(Gantry__Volume, gantry__volume__init);

	pb_set_string(&v->pool, old->pool);
	pb_set_string(&v->name, name);
	pb_set_string(&v->host, host);
	v->size_bytes = old->size_bytes;
	v->format = p->linked ? QCOW2 : old->format;
	pb_set_string(p->linked ? &v->stands_on : &v->copy_of, old->name);
	pb_set_string(&v->copy_from, p->linked ? NULL : old->pool);
	if (p->linked)
		v->stands_on_format = old->format;
	return v;
}

/* Returns the host that creates the volume: in turns, to share the work; on a pool of a host's own disks, that host.
 * NULL: none can. */
static const char *choose_clone_volume_host(const struct model *m, const Gantry__Volume *old, size_t turn)
{
	const Gantry__Pool *p = model_pool(m, old->pool);
	const Gantry__Host *worker = model__volume_choose_host(m, old);
	const Gantry__Host *able[LIMIT_HOSTS];
	size_t n = 0;

	for (size_t i = 0; p && p->shared && i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];

		if (h->state == HOST(ONLINE) && h->agent_connected &&
		    !pb_strings_contain(h->lost_pools, h->n_lost_pools, old->pool))
			able[n++] = h;
	}
	return n ? able[turn % n]->name : worker ? worker->name : NULL;
}

/* ---- checks -------------------------------------------------------------------------------- */

static int check_clone_disk(struct model_apply *a, const struct plan *p, const Gantry__Disk *disk)
{
	const char *name = p->source->spec->name;
	const Gantry__Volume *v;
	const Gantry__Pool *pool;

	if (!*disk->volume)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s': disk %s is '%.200s', not a volume of a pool: the cluster cannot "
				     "copy it, and two domains cannot write it",
				     name, disk->vdev, disk->path);
	v = model_volume(a->m, disk->pool, disk->volume);
	pool = model_pool(a->m, disk->pool);
	if (!v || !pool)
		return model__refuse(a, STATUS(NO_SUCH), "domain '%s': disk %s: no volume '%s/%s'", name, disk->vdev,
				     disk->pool, disk->volume);
	if (v->state != VOL(READY) || v->move_task)
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s' is being %s: wait for it", v->pool, v->name,
				     v->move_task ? "moved" : model_volume_activity_string(v));
	return choose_clone_volume_host(a->m, v, 0) ? 0 : model__volume_refuse_no_host(a, v);
}

static int check_clone_source(struct model_apply *a, const struct plan *p)
{
	const Gantry__DomainSpec *spec = p->source->spec;
	int rc = check_domain_stopped_and_idle(a, p->source);

	for (size_t i = 0; !rc && i < spec->n_disks; i++)
		if (derived_is_disk_writable(spec->disks[i]))
			rc = check_clone_disk(a, p, spec->disks[i]);
	return rc;
}

static bool specs_share_writable_volume(const Gantry__DomainSpec *x, const Gantry__DomainSpec *y)
{
	for (size_t i = 0; i < x->n_disks; i++)
		for (size_t k = 0; k < y->n_disks; k++)
			if (derived_is_disk_writable(x->disks[i]) && derived_is_disk_writable(y->disks[k]) &&
			    model_str_equal(x->disks[i]->volume, y->disks[k]->volume) &&
			    model_str_equal(x->disks[i]->pool, y->disks[k]->pool))
				return true;
	return false;
}

static bool specs_share_mac_address(const Gantry__DomainSpec *x, const Gantry__DomainSpec *y)
{
	for (size_t i = 0; i < x->n_nics; i++)
		if (spec_has_mac(y, x->nics[i]->mac))
			return true;
	return false;
}

/* Compares the new domains with each other, because the model does not have them yet. */
static int check_clone_conflicts(struct model_apply *a, const struct plan *p, size_t n)
{
	const Gantry__DomainSpec *spec = p->specs[n];

	for (size_t i = 0; i < n; i++) {
		const Gantry__DomainSpec *other = p->specs[i];

		if (model_str_equal(spec->name, other->name) || model_str_equal(spec->uuid, other->uuid) ||
		    specs_share_writable_volume(spec, other) || specs_share_mac_address(spec, other) ||
		    model__specs_share_ip_address(a->m, spec, other))
			return model__refuse(a, STATUS(BAD_DATA),
					     "clones '%s' and '%s' would have the same name, uuid, volume or MAC "
					     "address, or the same IP address",
					     other->name, spec->name);
	}
	return 0;
}

static int check_clone_volumes(struct model_apply *a, const struct plan *p, const Gantry__DomainSpec *spec)
{
	int rc = 0;

	for (size_t i = 0; !rc && i < spec->n_disks; i++) {
		const Gantry__Disk *was = p->source->spec->disks[i];
		Gantry__Volume *v;

		if (!derived_is_disk_writable(was))
			continue;
		v = model_volume(a->m, was->pool, was->volume);
		v = new_clone_volume(p, v, spec->disks[i]->volume, choose_clone_volume_host(a->m, v, 0));
		rc = model__volume_check_new(a, v);
		gantry__volume__free_unpacked(v, NULL);
	}
	return rc;
}

static int check_clone_options(struct model_apply *a, const struct plan *p, size_t n)
{
	const Gantry__CloneOptions *o = clone_options_at(p->command, n);
	const Gantry__Disk *disk = clone_resized_disk(p->source->spec);
	const Gantry__Volume *v = disk ? model_volume(a->m, disk->pool, disk->volume) : NULL;
	const char *name = p->specs[n]->name;

	if (o->disk_bytes && !v)
		return model__refuse(a, STATUS(CONSTRAINT), "clone '%s' has no writable disk: leave the size out",
				     name);
	if (o->disk_bytes > INT64_MAX / 2)
		return model__refuse(a, STATUS(BAD_DATA), "clone '%s': the size exceeds the maximum for a disk", name);
	if (o->disk_bytes && o->disk_bytes < v->size_bytes)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "clone '%s': disk %s cannot shrink: give it at least the source's %llu MiB", name,
				     disk->vdev, ((unsigned long long)(v->size_bytes - 1) >> 20) + 1);
	return model__check_policy_and_labels(a, p->specs[n], o->policy, o->labels, o->n_labels);
}

/* Returns how many of them, from the first one on, fit on this host in addition to its own domains. */
static size_t count_fitting_clones(const struct model *m, const struct plan *p, size_t from, const Gantry__Host *h,
				   char *why, size_t size)
{
	Gantry__DomainSpec like = *p->specs[from];
	uint64_t memory;
	uint32_t vcpus;
	size_t n = from;

	/* The new volumes will be where the source's are. */
	like.disks = p->source->spec->disks;
	if (placement_cordon_reason(h, why, size) || placement_incompatibility(m, h, &like, why, size))
		return 0;
	placement_remaining_capacity(m, h, like.huge_pages, &memory, &vcpus);
	snprintf(why, size, "%llu MiB and %u vCPUs are free", (unsigned long long)(memory >> 20), vcpus);
	for (; n < p->n && memory_demand_on_host(m, h, p->specs[n], false) <= memory && p->specs[n]->vcpus <= vcpus;
	     n++) {
		memory -= memory_demand_on_host(m, h, p->specs[n], false);
		vcpus -= p->specs[n]->vcpus;
	}
	return n - from;
}

/* Checks the capacity for all of them; otherwise some would wait for a host unnoticed. */
static int check_clone_capacity(struct model_apply *a, const struct plan *p)
{
	struct buf hosts = {0};
	size_t n = 0;
	int rc = 0;

	for (size_t i = 0; i < a->s->n_hosts && n < p->n; i++) {
		Gantry__Host awake;
		const Gantry__Host *h = placement_host_as_powered_on(a->s->hosts[i], &awake);
		char why[256];

		n += count_fitting_clones(a->m, p, n, h, why, sizeof(why));
		buf_printf(&hosts, "%s%s: %s", hosts.len ? "; " : "", h->name, why);
	}
	if (n < p->n)
		rc = model__refuse(a, STATUS(CONSTRAINT),
				   "only %zu of %zu clones of '%s' fit on the hosts: create fewer or smaller ones "
				   "(--set memory=MIB), or leave them stopped (--no-start). %s",
				   n, p->n, p->source->spec->name, buf_str(&hosts));
	buf_free(&hosts);
	return rc;
}

static int check_clone_plan(struct model_apply *a, const struct plan *p, bool start)
{
	size_t own = 0;
	int rc = check_clone_source(a, p);

	for (size_t i = 0; i < p->source->spec->n_disks; i++)
		own += derived_is_disk_writable(p->source->spec->disks[i]);
	if (!rc && (a->s->n_domains + p->n > LIMIT_DOMAINS || a->s->n_volumes + own * p->n > LIMIT_VOLUMES))
		rc = model__refuse(a, STATUS(CONSTRAINT),
				   "%zu more domains with their volumes are too many: there can be %d domains and %d "
				   "volumes",
				   p->n, LIMIT_DOMAINS, LIMIT_VOLUMES);
	for (size_t i = 0; !rc && i < p->n; i++) {
		rc = model__clone_check_spec(a, p->specs[i], derived_is_disk_writable);
		if (!rc)
			rc = check_clone_conflicts(a, p, i);
		if (!rc)
			rc = check_clone_volumes(a, p, p->specs[i]) ?: check_clone_options(a, p, i);
	}
	return rc || !start ? rc : check_clone_capacity(a, p);
}

/* ---- start --------------------------------------------------------------------------------- */

static void begin_clone(struct model_apply *a, const struct plan *p, Gantry__Task *task, size_t n)
{
	const Gantry__CloneOptions *o = clone_options_at(p->command, n);
	const Gantry__DomainSpec *spec = p->specs[n];

	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Disk *was = p->source->spec->disks[i];
		const Gantry__Volume *old =
			derived_is_disk_writable(was) ? model_volume(a->m, was->pool, was->volume) : NULL;
		Gantry__Volume *v;

		if (!old)
			continue;
		v = new_clone_volume(p, old, spec->disks[i]->volume, choose_clone_volume_host(a->m, old, n));
		v->grow_to_bytes = was == clone_resized_disk(p->source->spec) ? o->disk_bytes : 0;
		model__clone_add_volume(a, task, spec, v);
	}
	model__clone_add_domain(a, task, spec, o->ha_choice_case ? o->ha : p->source->ha);
	model__set_policy_and_labels(a, model_domain_by_uuid(a->m, spec->uuid), o->policy, o->labels, o->n_labels);
}

int model__domain_clone(struct model_apply *a, const Gantry__CmdDomainClone *c)
{
	struct plan p = {.command = c, .source = model_domain(a->m, c->source)};
	Gantry__Task *task;
	int rc;

	if (!p.source)
		return model__refuse(a, STATUS(NO_SUCH), "no domain or template '%s'; see 'clusterctl list'",
				     c->source);
	if (!c->n_clones || c->n_clones > LIMIT_CLONES)
		return model__refuse(a, STATUS(BAD_DATA), "'%s': one command makes 1 to %d clones, not %zu",
				     p.source->spec->name, LIMIT_CLONES, c->n_clones);
	p.linked = p.source->is_template && !c->full;
	for (size_t i = 0; i < p.source->spec->n_disks; i++)
		p.linked &= pool_supports(model_pool(a->m, p.source->spec->disks[i]->pool), POOL_LINKED_CLONES);
	p.specs = mem_alloc(c->n_clones * sizeof(*p.specs));
	for (; p.n < c->n_clones; p.n++) {
		p.specs[p.n] = pb_clone(c->clones[p.n]);
		while (p.specs[p.n]->n_disks)
			PB_REMOVE(p.specs[p.n], disks, p.specs[p.n]->n_disks - 1);
		plan_clone_disks(p.specs[p.n], p.source->spec);
	}
	rc = check_clone_plan(a, &p, c->start);
	if (!rc) {
		task = model__task_new(a, KIND(CLONE), NULL);
		pb_set_string(&task->domain_name, p.source->spec->name);
		task->starts = c->start;
		for (size_t i = 0; i < p.n; i++)
			begin_clone(a, &p, task, i);
		a->result->task_id = task->id;
	}
	clone_plan_free(&p);
	return rc;
}

/* ---- progress ------------------------------------------------------------------------------ */

static bool has_clone_failed(const Gantry__Clone *clone)
{
	return clone->why || !model_str_empty(clone->reason);
}

static void fail_clone(struct model_apply *a, const Gantry__Task *task, Gantry__Clone *clone, const struct why *why)
{
	bool cancelled = task->cancel_requested && clone->state == CLONE(MAKING),
	     copied = task->kind != KIND(BACKUP_RESTORE);

	clone->state = CLONE(FAILED);
	if (!has_clone_failed(clone))
		KEEP_WHY(clone, why);
	model__log_event(a, cancelled ? INFO : ERROR, "domain", clone->name,
			 !copied     ? cancelled ? "backup-restore-cancelled" : "backup-restore-failed"
			 : cancelled ? "clone-cancelled"
				     : "clone-failed",
			 "%s%s: %s", copied ? "" : "restore of ", clone->name, WHY_OF(a, clone)->text);
}

/* Returns the disk's volume if it was created for the domain with this ID; not one that it shares, or got later. */
static Gantry__Volume *volume_created_for(const struct model *m, const Gantry__Disk *disk, uint32_t domain_id)
{
	Gantry__Volume *v = *disk->volume ? model_volume(m, disk->pool, disk->volume) : NULL;

	return v && v->created_for == domain_id ? v : NULL;
}

/* Frees spec. */
static void delete_created_volumes(struct model_apply *a, Gantry__DomainSpec *spec, uint32_t domain_id)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		Gantry__Volume *v = volume_created_for(a->m, spec->disks[i], domain_id);

		if (!spec->disks[i]->cdrom && model__is_volume_unused(a->m, v))
			model__start_volume_deletion(a, v, NULL);
	}
	gantry__domain_spec__free_unpacked(spec, NULL);
	model__mark_host_dirty(a);
}

void model__delete_domain_and_volumes(struct model_apply *a, const Gantry__Domain *d)
{
	Gantry__DomainSpec *spec = pb_clone(d->spec);
	uint32_t id = d->id;

	model__domain_unregister(a, d);
	delete_created_volumes(a, spec, id);
}

/* A refusal is the clone's failure, and not that of the command which is being applied. */
static void begin_clone_resize(struct model_apply *a, const Gantry__Task *task, Gantry__Clone *clone, Gantry__Volume *v)
{
	const Gantry__CmdVolumeResize resize = {.pool = v->pool, .name = v->name, .size_bytes = v->grow_to_bytes};
	Gantry__CommandResult *outer = model__begin_nested_result(a);
	_cleanup_free_ char *refusal = model__end_nested_result(a, outer, model__volume_resize(a, &resize));

	if (refusal) {
		KEEP_WHY(clone, WHY_TEXT(a, refusal));
	} else {
		Gantry__Task *part = model_task(a->m, v->task_id);

		part->part_of = task->id;
		pb_set_string(&part->domain_name, clone->name);
		model__mark_host_dirty(a);
	}
}

/* Returns whether the clone has to wait for the resize. v may be NULL. */
static bool grow_clone_volume(struct model_apply *a, const Gantry__Task *task, Gantry__Clone *clone, Gantry__Volume *v)
{
	if (!v)
		return false;
	if (v->grow_to_bytes > v->size_bytes && !has_clone_failed(clone))
		begin_clone_resize(a, task, clone, v);
	v->grow_to_bytes = 0;
	return v->state == VOL(RESIZING) && model_task(a->m, v->task_id)->part_of == task->id;
}

static void start_new_domain(struct model_apply *a, const Gantry__Task *task, Gantry__Domain *d)
{
	/* The wanted host may have failed while the volumes were made. */
	const Gantry__Host *h = task->kind == KIND(CREATE) ? model_host(a->m, task->destination) : NULL;
	Gantry__Task *start = model__domain_begin_start(a, d, KIND(START), h && h->state != HOST(DEAD) ? h->name : "");

	start->part_of = task->id;
	start->to_cordoned = *start->destination && task->to_cordoned;
	if (task->starts_paused)
		d->goal = GOAL(PAUSED);
}

/* Others may have begun to copy, move or delete a volume while the rest were made. Fails the clone then, whose domain
 * stays. Nobody else uses the volumes of a restore test. */
static bool fail_clone_if_volumes_unusable(struct model_apply *a, const Gantry__Task *task, Gantry__Clone *clone,
					   const Gantry__Domain *d)
{
	Gantry__CommandResult *outer = model__begin_nested_result(a);
	int rc = *d->restore_test_of ? 0 : model__check_domain_volumes_usable(a, d->spec);
	_cleanup_free_ char *refusal = model__end_nested_result(a, outer, rc);

	if (!refusal)
		return false;
	_cleanup_free_ char *text = str_printf("its disks are ready, but it was not started: %s", refusal);
	fail_clone(a, task, clone, WHY_TEXT(a, text));
	return true;
}

/* Tells the hosts that the volumes of this clone are no longer needed. ended: the task of one that has failed; 0:
 * none. */
static void cancel_clone_volumes(struct model_apply *a, const Gantry__Task *task, const Gantry__Clone *clone,
				 uint64_t ended)
{
	const Gantry__Domain *d = model_domain_by_uuid(a->m, clone->uuid);
	const Gantry__DomainSpec *spec = d ? task->restores ?: d->spec : NULL;

	for (size_t i = 0; spec && i < spec->n_disks; i++) {
		Gantry__Volume *v = volume_created_for(a->m, spec->disks[i], d->id);

		if (v && v->state == VOL(CREATING) && v->task_id != ended)
			v->give_up = true;
	}
	model__mark_host_dirty(a);
}

static void advance_clone_if_volumes_ready(struct model_apply *a, Gantry__Task *task, Gantry__Clone *clone,
					   Gantry__Domain *d)
{
	const Gantry__DomainSpec *spec = task->restores ?: d->spec;
	bool missing = false;

	/* A volume was lost with its host. The firmware store, which comes last, has to stay as it is then. */
	for (size_t i = 0; task->restores && i < spec->n_disks; i++)
		if (derived_is_disk_backed_up(spec->disks[i]) && !volume_created_for(a->m, spec->disks[i], d->id)) {
			if (!has_clone_failed(clone))
				KEEP_WHY(clone, WHY(a, VOLUME_NOT_MADE));
			cancel_clone_volumes(a, task, clone, 0);
		}
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Disk *disk = spec->disks[i];
		const Gantry__Volume *v = model_volume(a->m, disk->pool, disk->volume);

		if (!*disk->volume || disk->cdrom)
			continue;
		/* A partial volume is being deleted after its host or its storage has failed. */
		if ((v && v->state == VOL(CREATING)) ||
		    grow_clone_volume(a, task, clone, volume_created_for(a->m, disk, d->id)))
			return;
		missing |= task->restores ? !model__is_volume_unused(a->m, volume_created_for(a->m, disk, d->id))
					  : !v || v->state == VOL(DELETING);
	}
	if (task->restores && missing) {
		fail_clone(a, task, clone, WHY(a, VOLUME_NOT_MADE));
		delete_created_volumes(a, TAKE_PTR(task->restores), d->id);
		return;
	}
	/* It is too late to cancel: the firmware store may have been overwritten. */
	if (task->restores) {
		task->cancel_requested = false;
		KEEP_WHY(clone, NULL);
		model__commit_restore_in_place(a, task, d);
	}
	/* Another command uses the domain already, so it stays. */
	if (*d->host || model_domain_task(a->m, d) || model_domain_needs_placement(d)) {
		if (missing)
			fail_clone(a, task, clone, WHY(a, VOLUME_NOT_MADE));
		else
			clone->state = CLONE(DONE);
	} else if (missing || task->cancel_requested || has_clone_failed(clone)) {
		fail_clone(a, task, clone, WHY(a, VOLUME_NOT_MADE));
		model__delete_domain_and_volumes(a, d);
	} else if (!task->starts) {
		clone->state = CLONE(DONE);
	} else if (!fail_clone_if_volumes_unusable(a, task, clone, d)) {
		clone->state = CLONE(STARTING);
		start_new_domain(a, task, d);
	}
}

/* Returns whether the domain of a live restore runs, or has run, and a volume of this task lacks something. Its other
 * disks may be incomplete since an earlier restore. */
static bool is_live_restoring(const struct model *m, const Gantry__Task *task, const Gantry__Clone *clone)
{
	const Gantry__Domain *d = model_domain_by_uuid(m, clone->uuid);

	return clone->state == CLONE(DONE) && d && model__find_disk_restored_by(m, d->spec, task->id);
}

int model__clone_cancel(struct model_apply *a, Gantry__Task *task)
{
	if (task->kind == KIND(BACKUP_RESTORE) && task->clones[0]->state != CLONE(MAKING))
		return model__refuse(
			a, STATUS(CONSTRAINT),
			"task %llu: domain '%s' has the restored disks already; to abandon the restore, stop "
			"it ('clusterctl destroy %s'), and restore another backup or detach these disks",
			(unsigned long long)task->id, task->domain_name, task->domain_name);
	if (!task->cancel_requested)
		model__log_event(a, INFO, "domain", task->domain_name,
				 task->kind != KIND(BACKUP_RESTORE) ? "clone-cancel-requested"
								    : "backup-restore-cancel-requested",
				 "cancellation of task %llu was requested", (unsigned long long)task->id);
	task->cancel_requested = a->clones_changed = true;
	for (size_t i = 0; i < task->n_clones; i++) {
		if (task->clones[i]->state != CLONE(MAKING))
			continue;
		KEEP_WHY(task->clones[i], WHY(a, CANCELLED));
		cancel_clone_volumes(a, task, task->clones[i], 0);
	}
	return 0;
}

static void finish_clone_after_start(struct model_apply *a, const Gantry__Task *task, Gantry__Clone *clone,
				     const Gantry__Domain *d)
{
	const Gantry__Task *start = model_domain_task(a->m, d);

	if (start && start->part_of == task->id)
		return;
	if (*d->host) {
		clone->state = CLONE(DONE);
		pb_set_string(&clone->host, d->host);
	} else {
		const struct why *why = WHY_OF(a, d);

		fail_clone(a, task, clone, *why->text ? why : WHY(a, STOPPED_MEANWHILE));
	}
}

/* Updates the clone's state. */
static void update_clone_state(struct model_apply *a, Gantry__Task *task, Gantry__Clone *clone)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, clone->uuid);

	if (!d)
		fail_clone(a, task, clone, WHY(a, UNDEFINED_MEANWHILE));
	else if (clone->state == CLONE(MAKING))
		advance_clone_if_volumes_ready(a, task, clone, d);
	else
		finish_clone_after_start(a, task, clone, d);
}

/* Fails a live restore that has nothing left to fill, but is not complete. */
static void fail_abandoned_live_restore(struct model_apply *a, const Gantry__Task *task, Gantry__Clone *clone)
{
	if (!model_domain_by_uuid(a->m, clone->uuid))
		fail_clone(a, task, clone, WHY(a, UNDEFINED_MEANWHILE));
	if (is_live_restoring(a->m, task, clone))
		return;
	for (size_t i = 0; i < a->s->n_volumes && clone->state == CLONE(DONE); i++)
		if (a->s->volumes[i]->fill_task == task->id)
			fail_clone(a, task, clone,
				   WHY_TEXT(a, "a disk was detached before it was completely restored"));
}

static void advance_clone_task(struct model_apply *a, Gantry__Task *task)
{
	size_t failed = 0, left = 0, first = 0;
	const struct why *why = NULL;

	for (size_t i = 0; i < task->n_clones; i++) {
		Gantry__Clone *clone = task->clones[i];

		if (clone->state == CLONE(MAKING) || clone->state == CLONE(STARTING))
			update_clone_state(a, task, clone);
		else if (clone->state == CLONE(DONE) && task->kind == KIND(BACKUP_RESTORE))
			fail_abandoned_live_restore(a, task, clone);
		left += clone->state == CLONE(MAKING) || clone->state == CLONE(STARTING) ||
			is_live_restoring(a->m, task, clone);
		if (clone->state == CLONE(FAILED) && failed++ == 0)
			first = i;
	}
	if (left)
		return;
	if (failed)
		why = WHY_OF(a, task->clones[first]);
	if (failed && task->kind == KIND(CLONE))
		why = WHY_AND(a, why, CLONES_FAILED, NUMBER(a, failed), NUMBER(a, task->n_clones),
			      task->clones[first]->name);
	model__task_end(a, task, !failed ? TASK(DONE) : task->cancel_requested ? TASK(CANCELLED) : TASK(FAILED), why);
}

void model__clone_subtask_ended(struct model_apply *a, Gantry__Task *part, Gantry__Domain *d)
{
	Gantry__Task *task = part->part_of ? model_task(a->m, part->part_of) : NULL;

	(void)d;
	a->clones_changed |= part->part_of != 0;
	for (size_t i = 0; part->state != TASK(DONE) && task && i < task->n_clones; i++) {
		Gantry__Clone *clone = task->clones[i];

		if (!model_str_equal(clone->name, part->domain_name))
			continue;
		if (!has_clone_failed(clone))
			KEEP_WHY(clone, WHY_OF(a, part));
		cancel_clone_volumes(a, task, clone, part->id);
	}
}

void model__advance_clones(struct model_apply *a)
{
	/* From the newest on; tasks that are appended meanwhile are starts and deletions. */
	for (size_t i = a->s->n_tasks; i-- > 0;)
		if (i < a->s->n_tasks && a->s->tasks[i]->n_clones && a->s->tasks[i]->state == TASK(RUNNING))
			advance_clone_task(a, a->s->tasks[i]);
}
