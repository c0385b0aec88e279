/* Changes of a domain's memory, vCPUs, disks, NICs and CD-ROM images. They apply immediately to a stopped
 * domain. A running one is changed by its host: until that reports success, `change` has the new specification, `spec`
 * the present one, and a task blocks others. So migrations, images and failovers always use the actual hardware. */
#include <stdio.h>
#include <stdlib.h>

#include "lib/cluster/derived.h"
#include "clusterd/core/model/domains/memory_demand.h"
#include "lib/cluster/next_spec.h"
#include "lib/cluster/pool_kind.h"
#include "clusterd/core/model/cluster/cluster_internal.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/async_replicas.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "clusterd/core/model/domains/placement.h"
#include "lib/base/cleanup.h"
#include "lib/spec/disk_limits.h"

#define MIB(bytes) ((unsigned long long)(bytes) >> 20)
#define WHAT(x) GANTRY__CMD_DOMAIN_CHANGE__WHAT_##x

/* The changed specification, and its description for the history. */
struct planned_change {
	const Gantry__Domain *d;
	Gantry__DomainSpec *spec;
	const struct why *what;
};

static size_t disk_index_by_vdev(const Gantry__DomainSpec *spec, const char *vdev)
{
	size_t i = 0;

	while (i < spec->n_disks && !model_str_equal(spec->disks[i]->vdev, vdev))
		i++;
	return i;
}

/* Huge pages are allocated for the whole life of a QEMU process. */
static int refuse_huge_page_memory_change(struct model_apply *a, const Gantry__DomainSpec *spec)
{
	return model__refuse(a, STATUS(CONSTRAINT),
			     "domain '%s' has its memory in huge pages, which a balloon cannot give back: 'clusterctl "
			     "edit %s memory=MIB maxmem=MIB' changes it for the next start",
			     spec->name, spec->name);
}

static int plan_memory_change(struct model_apply *a, struct planned_change *w, uint64_t bytes)
{
	uint64_t most = w->spec->max_memory_bytes;

	if (w->spec->huge_pages)
		return refuse_huge_page_memory_change(a, w->spec);
	if (bytes < LIMIT_DOMAIN_MEMORY_MIN_BYTES)
		return model__refuse(a, STATUS(BAD_DATA),
				     "domain '%s': %llu MiB is too little memory; the minimum is %llu MiB",
				     w->spec->name, MIB(bytes), MIB(LIMIT_DOMAIN_MEMORY_MIN_BYTES));
	if (bytes > most)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s' can have at most %llu MiB, not %llu; 'clusterctl mem-max %s %llu' "
				     "changes that for its next start",
				     w->spec->name, MIB(most), MIB(bytes), w->spec->name, MIB(bytes));
	w->spec->memory_bytes = bytes;
	w->what = WHY(a, MEMORY_CHANGED, w->spec->name, NUMBER(a, MIB(bytes)));
	return 0;
}

static int plan_vcpu_change(struct model_apply *a, struct planned_change *w, uint32_t vcpus)
{
	if (!vcpus)
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s' needs at least one vCPU", w->spec->name);
	if (vcpus > w->spec->max_vcpus)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s' can have at most %u vCPU%s, not %u: raise maxvcpus with 'clusterctl "
				     "edit', and restart it",
				     w->spec->name, w->spec->max_vcpus, w->spec->max_vcpus == 1 ? "" : "s", vcpus);
	w->spec->vcpus = vcpus;
	w->what = WHY(a, VCPUS_CHANGED, w->spec->name, NUMBER(a, vcpus));
	return 0;
}

/* ---- disks and ISO images -------------------------------------------------------- */

/* Only backing volumes that are files are passed to a running QEMU. */
static int check_hotplug_backing_volumes(struct model_apply *a, const struct planned_change *w,
					 const Gantry__Disk *disk)
{
	const Gantry__Volume *v = *disk->volume ? model_volume(a->m, disk->pool, disk->volume) : NULL;

	if (!v || model_str_empty(v->stands_on) || !*w->d->host || !pool_kind_is_block(model_pool(a->m, v->pool)))
		return 0;
	return model__refuse(
		a, STATUS(CONSTRAINT),
		"domain '%s': volume '%s/%s' is a linked clone of '%s' in a volume group, and cannot be hot-plugged: "
		"stop the domain first, or make the volume independent with 'clusterctl vol move' to another pool",
		w->spec->name, v->pool, v->name, v->stands_on);
}

static int check_volumes_keep_common_host(struct model_apply *a, const struct planned_change *w)
{
	if (model__any_host_has_all_volumes(a->m, w->spec) || !model__any_host_has_all_volumes(a->m, w->d->spec))
		return 0;
	return model__refuse(a, STATUS(CONSTRAINT),
			     "domain '%s' could not start, because no host would have all its volumes: move the "
			     "additional one to a shared pool first ('clusterctl vol move')",
			     w->spec->name);
}

/* The host of a running domain may have an old replica of the volume, or another file of its name. */
static int check_local_volume_on_host(struct model_apply *a, const struct planned_change *w, const Gantry__Disk *disk)
{
	const Gantry__Volume *v = *disk->volume ? model_volume(a->m, disk->pool, disk->volume) : NULL;
	char where[256];

	if (!v || !*w->d->host || model_pool(a->m, v->pool)->shared || model_volume_is_on_host(v, w->d->host))
		return 0;
	model__describe_volume_location(v, w->d->host, where, sizeof(where));
	return model__refuse(a, STATUS(CONSTRAINT), "domain '%s' runs on %s: %s", w->spec->name, w->d->host, where);
}

static int plan_disk_attach(struct model_apply *a, struct planned_change *w, const Gantry__Disk *disk)
{
	bool scripted = *disk->script;

	if (model_str_empty(disk->vdev) ||
	    (model_str_empty(disk->volume) && !scripted && *disk->path != '/' && strncmp(disk->path, "nfs://", 6) != 0))
		return model__refuse(
			a, STATUS(BAD_DATA),
			"domain '%s': a disk needs a name for the guest (xvdb) and a target (POOL/VOLUME, or a path)",
			w->spec->name);
	if (disk->cdrom)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s': a CD-ROM drive cannot be attached this way: add it with 'clusterctl "
				     "edit', or put an ISO image into an existing one with 'clusterctl cd-insert'",
				     w->spec->name);
	if (disk_index_by_vdev(w->spec, disk->vdev) < w->spec->n_disks)
		return model__refuse(a, STATUS(EXISTS), "domain '%s' has a disk %s already: choose another name",
				     w->spec->name, disk->vdev);
	if (w->spec->n_disks >= LIMIT_DOMAIN_DISKS)
		return model__refuse(a, STATUS(CONSTRAINT), "domain '%s' has %d disks already, which is the limit",
				     w->spec->name, LIMIT_DOMAIN_DISKS);
	PB_APPEND(w->spec, disks, pb_clone(disk));
	model__set_disk_formats(a->m, w->spec);
	w->what = *disk->pool ? WHY(a, DISK_ATTACHED, w->spec->name, disk->vdev, disk->pool, disk->volume)
			      : WHY(a, FILE_ATTACHED, w->spec->name, disk->vdev, disk->path);
	if (check_local_volume_on_host(a, w, disk))
		return (int)a->result->status;
	/* A running QEMU cannot fill it. */
	if (check_hotplug_backing_volumes(a, w, disk) ||
	    (*w->d->host && model__volume_check_restored(a, model_volume(a->m, disk->pool, disk->volume))))
		return (int)a->result->status;
	return model__check_domain_volumes_usable(a, w->spec);
}

static int refuse_unknown_disk(struct model_apply *a, const struct planned_change *w, const char *vdev)
{
	return model__refuse(a, STATUS(NO_SUCH), "domain '%s' has no disk '%s'; see 'clusterctl block-list %s'",
			     w->spec->name, vdev, w->spec->name);
}

static int plan_disk_detach(struct model_apply *a, struct planned_change *w, const char *vdev)
{
	size_t i = disk_index_by_vdev(w->spec, vdev);

	if (i == w->spec->n_disks)
		return refuse_unknown_disk(a, w, vdev);
	if (w->spec->disks[i]->cdrom)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s': %s is a CD-ROM drive, which cannot be detached; 'clusterctl "
				     "cd-eject %s %s' ejects the image",
				     w->spec->name, vdev, w->spec->name, vdev);
	if (model__refuse_protected_disk(a, w->spec, w->spec->disks[i]))
		return (int)a->result->status;
	if (*w->d->host &&
	    model__volume_check_restored(a, model_volume(a->m, w->spec->disks[i]->pool, w->spec->disks[i]->volume)))
		return (int)a->result->status;
	PB_REMOVE(w->spec, disks, i);
	w->what = WHY(a, DISK_DETACHED, w->spec->name, vdev);
	return 0;
}

static int plan_disk_io_limit_change(struct model_apply *a, struct planned_change *w, const Gantry__Disk *requested)
{
	size_t i = disk_index_by_vdev(w->spec, requested->vdev);
	_cleanup_free_ char *text = disk_limits_to_string(requested->limits);

	if (i == w->spec->n_disks)
		return refuse_unknown_disk(a, w, requested->vdev);
	if (w->spec->disks[i]->limits)
		gantry__disk_limits__free_unpacked(w->spec->disks[i]->limits, NULL);
	w->spec->disks[i]->limits = requested->limits ? pb_clone(requested->limits) : NULL;
	w->what = WHY(a, DISK_LIMITED, w->spec->name, requested->vdev, *text ? text : "none");
	return 0;
}

static int plan_media_change(struct model_apply *a, struct planned_change *w, const Gantry__Disk *medium)
{
	size_t i = disk_index_by_vdev(w->spec, medium->vdev);
	Gantry__Disk *disk;

	if (i == w->spec->n_disks || !w->spec->disks[i]->cdrom)
		return model__refuse(a, STATUS(NO_SUCH),
				     "domain '%s' has no CD-ROM drive '%s'; see 'clusterctl block-list %s'",
				     w->spec->name, medium->vdev, w->spec->name);
	if (medium->empty && w->spec->disks[i]->empty)
		return model__refuse(a, STATUS(CONSTRAINT), "domain '%s': there is no ISO image in %s", w->spec->name,
				     medium->vdev);
	disk = pb_clone(medium);
	disk->cdrom = disk->readonly = true;
	disk->format = medium->empty ? GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY : medium->format;
	PB_REMOVE(w->spec, disks, i);
	PB_INSERT(w->spec, disks, i, disk);
	model__set_disk_formats(a->m, w->spec);
	if (check_local_volume_on_host(a, w, medium))
		return (int)a->result->status;
	w->what = medium->empty ? WHY(a, CDROM_EJECTED, w->spec->name, medium->vdev)
				: WHY(a, CDROM_INSERTED, w->spec->name, medium->vdev);
	return model__check_domain_volumes_usable(a, w->spec);
}

bool model__has_cdrom_medium(const Gantry__Domain *d, const char *vdev)
{
	size_t i = disk_index_by_vdev(d->spec, vdev);

	return i < d->spec->n_disks && d->spec->disks[i]->cdrom && !d->spec->disks[i]->empty;
}

void model__eject_missing_cdrom(struct model_apply *a, Gantry__Domain *d, const char *vdev)
{
	Gantry__Disk *disk;

	if (!model__has_cdrom_medium(d, vdev) || d->change)
		return;
	disk = d->spec->disks[disk_index_by_vdev(d->spec, vdev)];
	model__log_event(a, WARNING, "domain", d->spec->name, "cdrom-lost",
			 "%s does not have %s%s%s: the drive %s of %s is empty now ('clusterctl cd-insert')", d->host,
			 *disk->pool ? disk->pool : disk->path, *disk->pool ? "/" : "", disk->volume, disk->vdev,
			 d->spec->name);
	pb_set_string(&disk->path, NULL);
	pb_set_string(&disk->pool, NULL);
	pb_set_string(&disk->volume, NULL);
	disk->format = GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY;
	disk->empty = true;
}

void model__set_unavailable_cdroms(struct model_apply *a, Gantry__Domain *d, char *const *vdevs, size_t n)
{
	const char *name = d->spec->name;

	for (size_t i = 0; i < n; i++)
		if (!pb_strings_contain(d->away_cdroms, d->n_away_cdroms, vdevs[i]) &&
		    model__has_cdrom_medium(d, vdevs[i]))
			model__log_event(a, WARNING, "domain", name, "cdrom-away",
					 "%s cannot reach pool %s: the drive %s of %s is empty until it can "
					 "('clusterctl cd-eject %s %s' ejects the image for good)",
					 d->host, d->spec->disks[disk_index_by_vdev(d->spec, vdevs[i])]->pool, vdevs[i],
					 name, name, vdevs[i]);
	for (size_t i = 0; i < d->n_away_cdroms; i++)
		if (!pb_strings_contain(vdevs, n, d->away_cdroms[i]) && model__has_cdrom_medium(d, d->away_cdroms[i]))
			model__log_event(a, INFO, "domain", name, "cdrom-back",
					 "the drive %s of %s has its image again", d->away_cdroms[i], name);
	pb_set_string_array(&d->away_cdroms, &d->n_away_cdroms, vdevs, n);
}

/* ---- NICs ----------------------------------------------------------------------- */

static int plan_nic_attach(struct model_apply *a, struct planned_change *w, const Gantry__Nic *nic)
{
	if (w->spec->n_nics >= LIMIT_DOMAIN_NICS)
		return model__refuse(a, STATUS(CONSTRAINT), "domain '%s' has %d NICs already, which is the limit",
				     w->spec->name, LIMIT_DOMAIN_NICS);
	uint32_t number = next_spec_number_nics(w->spec);

	PB_APPEND(w->spec, nics, pb_clone(nic));
	w->spec->nics[w->spec->n_nics - 1]->number = number;
	w->what = WHY(a, NIC_ATTACHED, w->spec->name, NUMBER(a, number - 1), nic->mac);
	return model__nic_check(a, w->spec, w->spec->n_nics - 1);
}

static int plan_nic_detach(struct model_apply *a, struct planned_change *w, const char *name)
{
	size_t i = next_spec_find_nic(w->spec, name);

	next_spec_number_nics(w->spec);
	if (i == w->spec->n_nics)
		return model__refuse(a, STATUS(NO_SUCH),
				     "domain '%s' has no NIC '%s'; see 'clusterctl network-list %s'", w->spec->name,
				     name, w->spec->name);
	w->what = WHY(a, NIC_DETACHED, w->spec->name, NUMBER(a, w->spec->nics[i]->number - 1), w->spec->nics[i]->mac);
	PB_REMOVE(w->spec, nics, i);
	return 0;
}

/* ---- devices of the host ---------------------------------------------------------- */

static int plan_device_attach(struct model_apply *a, struct planned_change *w, char ***items, size_t *n,
			      const char *item)
{
	pb_string_append(items, n, item);
	w->what = WHY(a, DEVICE_ATTACHED, w->spec->name, item);
	return 0;
}

static int plan_device_detach(struct model_apply *a, struct planned_change *w, char ***items, size_t *n,
			      const char *item)
{
	size_t i = *n;

	while (i && !model_str_equal((*items)[i - 1], item))
		i--;
	if (!i)
		return model__refuse(a, STATUS(NO_SUCH),
				     "domain '%s' has no device '%.64s'; see 'clusterctl %s-list %s'", w->spec->name,
				     item, items == &w->spec->pci ? "pci" : "usb", w->spec->name);
	free((*items)[i - 1]);
	pb_array_remove(items, n, i - 1);
	w->what = WHY(a, DEVICE_DETACHED, w->spec->name, item);
	return 0;
}

static int plan_domain_change(struct model_apply *a, struct planned_change *w, const Gantry__CmdDomainChange *c)
{
	switch (c->what_case) {
	case WHAT(MEMORY_BYTES):
		return plan_memory_change(a, w, c->memory_bytes);
	case WHAT(VCPUS):
		return plan_vcpu_change(a, w, c->vcpus);
	case WHAT(ATTACH_DISK):
		return plan_disk_attach(a, w, c->attach_disk);
	case WHAT(DETACH_DISK):
		return plan_disk_detach(a, w, c->detach_disk);
	case WHAT(ATTACH_NIC):
		return plan_nic_attach(a, w, c->attach_nic);
	case WHAT(DETACH_NIC):
		return plan_nic_detach(a, w, c->detach_nic);
	case WHAT(LIMIT_DISK):
		return plan_disk_io_limit_change(a, w, c->limit_disk);
	case WHAT(ATTACH_PCI):
		return plan_device_attach(a, w, &w->spec->pci, &w->spec->n_pci, c->attach_pci);
	case WHAT(DETACH_PCI):
		return plan_device_detach(a, w, &w->spec->pci, &w->spec->n_pci, c->detach_pci);
	case WHAT(ATTACH_USB):
		return plan_device_attach(a, w, &w->spec->usb, &w->spec->n_usb, c->attach_usb);
	case WHAT(DETACH_USB):
		return plan_device_detach(a, w, &w->spec->usb, &w->spec->n_usb, c->detach_usb);
	case WHAT(MEDIUM):
		return plan_media_change(a, w, c->medium);
	default:
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s': the command contains no change", w->spec->name);
	}
}

/* ---- the command ------------------------------------------------------------------ */

static void apply_changed_spec(struct model_apply *a, Gantry__Domain *d, Gantry__DomainSpec *spec)
{
	model__mark_backups_outdated(d);
	if (*d->host)
		model__outdate_replicas_of_other_domains(a, d);
	model__merge_change_into_edits(d, spec);
	gantry__domain_spec__free_unpacked(TAKE_PTR(d->former_size), NULL);
	gantry__domain_spec__free_unpacked(d->spec, NULL);
	d->spec = spec;
	a->clones_changed = true; /* a live restore may have lost its disk */
	model__prune_pending_edits(d);
	model__invalidate_host_allocs(a->m);
}

/* The capacity is reserved before the host begins. */
static int check_host_memory_for_increase(struct model_apply *a, const struct planned_change *w)
{
	const Gantry__Host *h = model_host(a->m, w->d->host);
	uint32_t free_vcpus;
	uint64_t now = memory_demand_of_guest(a->m, w->d->spec, w->d->ballooned);
	uint64_t then = memory_demand_of_guest(a->m, w->spec, w->d->ballooned);
	uint64_t free_bytes = 0, more = then > now ? then - now : 0;

	if (!more || !h)
		return 0;
	placement_remaining_capacity(a->m, h, w->spec->huge_pages, &free_bytes, &free_vcpus);
	if (more > free_bytes)
		return model__refuse(
			a, STATUS(CONSTRAINT),
			"domain '%s' needs %llu MiB more and %s has %llu MiB left: migrate other domains away first",
			w->spec->name, MIB(more), h->name, MIB(free_bytes));
	return 0;
}

static int check_max_memory(struct model_apply *a, const Gantry__DomainSpec *next)
{
	if (next->huge_pages)
		return refuse_huge_page_memory_change(a, next);
	if (next->max_memory_bytes < next->memory_bytes || next->max_memory_bytes > LIMIT_DOMAIN_MEMORY_BYTES)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s' has %llu MiB: its maximum cannot be %llu MiB; reduce its memory "
				     "first ('clusterctl mem-set')",
				     next->name, MIB(next->memory_bytes), MIB(next->max_memory_bytes));
	return model__check_passthrough_devices(a, next);
}

/* An edit like any other. */
static int set_max_memory(struct model_apply *a, Gantry__Domain *d, uint64_t bytes)
{
	Gantry__DomainSpec *next = next_spec_of_domain(d);
	struct buf keys = {0};
	int rc;

	next->max_memory_bytes = bytes;
	rc = check_max_memory(a, next);
	if (!rc) {
		model__apply_or_defer_edits(a, d, next, &keys, &keys);
		model__log_event(a, INFO, "domain", d->spec->name, "domain-changed", "%s can have up to %llu MiB%s",
				 d->spec->name, MIB(bytes), *d->host ? " from its next start on" : "");
		pb_set_string(&a->result->text, a->s->events[a->s->n_events - 1]->text);
	}
	gantry__domain_spec__free_unpacked(next, NULL);
	buf_free(&keys);
	return rc;
}

/* A tenant's pending edit must not keep an administrator from taking something away. */
static int check_pending_edits(struct model_apply *a, const struct planned_change *w, const Gantry__CmdDomainChange *c)
{
	if (!w->d->next_spec || c->what_case == WHAT(DETACH_DISK) || c->what_case == WHAT(DETACH_NIC) ||
	    c->what_case == WHAT(DETACH_PCI) || c->what_case == WHAT(DETACH_USB) || c->what_case == WHAT(LIMIT_DISK))
		return 0;
	Gantry__DomainSpec *next = next_spec_of_domain(w->d);
	int rc = model__check_edits_fit_change(a, w->d, next, w->spec);

	gantry__domain_spec__free_unpacked(next, NULL);
	return rc;
}

/* Changes a domain that is on no host: only its definition, so no task is needed. */
static int apply_change_to_stopped_domain(struct model_apply *a, Gantry__Domain *d, const struct planned_change *w)
{
	apply_changed_spec(a, d, w->spec);
	model__log_event(a, INFO, "domain", d->spec->name, "domain-changed", "%s", w->what->text);
	pb_set_string(&a->result->text, w->what->text);
	return 0;
}

static int check_domain_changeable(struct model_apply *a, const Gantry__Domain *d)
{
	const Gantry__Task *task = model_domain_task(a->m, d);

	if (task)
		return model__refuse_domain_busy(a, d, task);
	if (model_saved_image_of_domain(a->m, d))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s' is saved, so its hardware cannot be changed: restore it first "
				     "('clusterctl restore %s')",
				     d->spec->name, d->spec->name);
	/* A waiting or failed domain can be changed, to remove what prevents its start. */
	if (*d->host && d->state != DOM(RUNNING))
		return model__refuse(a, STATUS(RETRY),
				     "domain '%s' is %s: it can be changed while it runs or is stopped", d->spec->name,
				     model__domain_state_string(d->state));
	return model__check_no_disk_resizing(a, d->spec);
}

int model__domain_change(struct model_apply *a, const Gantry__CmdDomainChange *c)
{
	Gantry__Domain *d = model_domain(a->m, c->domain);
	struct planned_change w = {.d = d};
	Gantry__Task *task;
	int rc;

	if (!d)
		return model__refuse(a, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", c->domain);
	rc = check_domain_changeable(a, d);
	if (rc)
		return rc;
	pb_set_string(&a->result->uuid, d->spec->uuid);
	if (c->what_case == WHAT(MAX_MEMORY_BYTES))
		return set_max_memory(a, d, c->max_memory_bytes);
	w.spec = pb_clone(d->spec);
	rc = plan_domain_change(a, &w, c);
	if (!rc)
		rc = model__validate_spec_fields(a, w.spec, d);
	if (!rc)
		rc = model__tpm_check(a, w.spec, d);
	if (!rc)
		rc = check_pending_edits(a, &w, c);
	if (!rc)
		rc = check_host_memory_for_increase(a, &w);
	if (!rc && !*d->host)
		rc = check_volumes_keep_common_host(a, &w);
	if (!rc)
		rc = model__reassign_passthrough(a, d, w.spec);
	if (!rc)
		model__assign_nic_addresses(a, w.spec, NULL);
	if (rc) {
		gantry__domain_spec__free_unpacked(w.spec, NULL);
		return rc;
	}
	if (!*d->host)
		return apply_change_to_stopped_domain(a, d, &w);
	task = model__task_new(a, KIND(CHANGE), d);
	task->force = c->force;
	a->result->task_id = task->id;
	KEEP_WHY(task, w.what);
	d->change = w.spec;
	if (c->what_case == WHAT(ATTACH_DISK) || c->what_case == WHAT(MEDIUM))
		model__replicas_make_primary(a, w.spec, d->host, d->generation);
	model__invalidate_host_allocs(a->m);
	return 0;
}

void model__on_hotplug_task_ended(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d)
{
	const Gantry__Host *h = d ? model_host(a->m, d->host) : NULL;

	if (!d || !d->change)
		return;
	if (h && h->state == HOST(DEAD))
		model__invalidate_disk_leases(a, d, d->change);
	gantry__domain_spec__free_unpacked(d->change, NULL);
	d->change = NULL;
	model__invalidate_host_allocs(a->m);
	model__mark_nics_dirty(a);
}

int model__domain_changed(struct model_apply *a, const Gantry__CmdDomainChanged *c)
{
	Gantry__Task *task = model_task(a->m, c->task_id);
	Gantry__Domain *d = task ? model_domain_by_uuid(a->m, task->domain_uuid) : NULL;
	const struct why *why;

	if (!d || task->kind != KIND(CHANGE) || task->state != TASK(RUNNING) || !d->change ||
	    !model_str_equal(d->host, c->host))
		return model__refuse(a, STATUS(RETRY), "task %llu does not change a domain on %s (any more)",
				     (unsigned long long)c->task_id, c->host);
	why = c->ok ? WHY_OF(a, task) : WHY_TEXT(a, c->reason);
	/* The host reports that a domain has shrunk only when its balloon has. */
	if (c->ok && d->change->memory_bytes < d->spec->memory_bytes)
		model__set_ballooned(a->m, d, memory_demand_is_ballooned(a->m, d, d->change->memory_bytes));
	if (c->ok)
		apply_changed_spec(a, d, TAKE_PTR(d->change));
	model__log_event(a, c->ok ? INFO : WARNING, "domain", d->spec->name,
			 c->ok ? "domain-changed" : "domain-change-failed", "%s", why->text);
	model__task_end(a, task, c->ok ? TASK(DONE) : TASK(FAILED), why);
	return 0;
}
