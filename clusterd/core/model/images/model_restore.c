/* Restores saved images: which one, on which host, and never the same one twice (model_save.c describes the states of
 * an image). */
#include <stdio.h>

#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "clusterd/core/model/domains/placement.h"
#include "lib/cluster/guest/run_record.h"

/* ---- restore ------------------------------------------------------------------------- */

/* Lost hosts may have run the domain since. A domain that survives a `cluster recover` stays below the floor, so then
 * only the clock can tell. One that was saved with its host must still resume by itself after that. */
static bool was_saved_before_hosts_were_lost(const struct model *m, const Gantry__SavedImage *image)
{
	const Gantry__ClusterModel *s = m->state;
	const uint64_t restored_ms = s->n_restores_ms ? s->restores_ms[s->n_restores_ms - 1] : 0;
	const uint64_t recovered_ms = s->n_recoveries_ms ? s->recoveries_ms[s->n_recoveries_ms - 1] : 0;

	return image->generation < s->generation_floor &&
	       (restored_ms == recovered_ms || image->created_ms < (image->host_stops ? restored_ms : recovered_ms));
}

static int check_saved_image_restorable(struct model_apply *a, const Gantry__SavedImage *image, const Gantry__Domain *d,
					bool force)
{
	if (d && model__refuse_if_image_of_snapshot(a, image, "revert"))
		return a->result->status;
	if (image->state == IMAGE(WRITING) || image->state == IMAGE(REMOVING))
		return model__refuse(a, STATUS(RETRY), "image '%s' is being %s", image->place,
				     image->state == IMAGE(WRITING) ? "written: wait for it" : "deleted");
	if (force)
		return 0;
	if (!d)
		return model__refuse(a, STATUS(NEEDS_FORCE),
				     "image '%s': the cluster does not know its domain '%s' (any more), nor whether "
				     "its disks have changed since it was saved; if they have not: --force",
				     image->place, image->domain_name);
	if (image->state == IMAGE(USED))
		return model__refuse(a, STATUS(NEEDS_FORCE),
				     "image '%s': domain '%s' has run since it was saved, or was deleted: its disks "
				     "have changed, and resuming from this image would corrupt them; 'clusterctl start "
				     "%s' boots it. If the disks were put back too: --force",
				     image->place, d->spec->name, d->spec->name);
	if (was_saved_before_hosts_were_lost(a->m, image) && !image->disks_safe)
		return model__refuse(a, STATUS(NEEDS_FORCE),
				     "domain '%s' was saved before the cluster was recovered or restored. If it has "
				     "not run since: 'clusterctl restore --force %s'. Otherwise that would corrupt its "
				     "disks: 'clusterctl start --discard %s'",
				     d->spec->name, d->spec->name, d->spec->name);
	return 0;
}

static int check_domain_restorable(struct model_apply *a, const Gantry__Domain *d)
{
	const Gantry__Task *task = model_domain_task(a->m, d);

	if (task)
		return model__refuse_domain_busy(a, d, task);
	if (*d->host || model_domain_needs_placement(d))
		return model__refuse(a, STATUS(EXISTS),
				     "domain '%s' is %s%s%s: stop it before it is restored ('clusterctl destroy %s')",
				     d->spec->name, model__domain_state_string(d->state), *d->host ? " on " : "",
				     d->host, d->spec->name);
	return model__refuse_if_template(a, d) || model__refuse_if_half_reverted(a, d)
		       ? (int)a->result->status
		       : model__check_domain_volumes_usable(a, d->spec);
}

static int check_host_for_image_restore(struct model_apply *a, const Gantry__SavedImage *image,
					const Gantry__DomainSpec *spec, const char *host, bool any_vendor)
{
	Gantry__SavedImage requested = *image;
	struct buf reason = {0};
	int rc = 0;

	requested.any_vendor = any_vendor;
	if (*host && !model_host(a->m, host))
		return model__refuse(a, STATUS(NO_SUCH), "domain '%s': no host '%s'; see 'clusterctl host list'",
				     spec->name, host);
	if (!placement_any_host_fits(a->m, spec, &(struct placement_request){.host = host, .image = &requested},
				     &reason))
		rc = model__refuse(a, STATUS(CONSTRAINT),
				   "domain '%s' cannot be restored on any host now ('clusterctl start --discard %s' "
				   "boots it instead): %s%s",
				   spec->name, spec->name, buf_str(&reason), model__next_host_hint(a->m, spec, host));
	buf_free(&reason);
	return rc;
}

void model__set_restore_image(struct model_apply *a, Gantry__Domain *d, Gantry__Task *task, const char *place)
{
	Gantry__SavedImage *image = model_saved_image_by_name(a->m, place);

	pb_set_string(&task->volume, place);
	/* The domain may have booted with newer hardware since. */
	d->spec->spare_vcpu = image->spare_vcpu;
	d->spec->xenstore_port = image->xenstore_port;
	d->spec->nic_queues = image->nic_queues;
	d->spec->device_ports = image->device_ports;
	/* A guest has continued from this moment before, or may have. */
	if (image->state == IMAGE(USED) || image->used_generation || image->domain_stays)
		model__vm_genid_discard(d);
	/* With --force, earlier runs do not matter. */
	image->state = IMAGE(READY);
	image->used_generation = 0;
	image->any_vendor = false;
}

static void begin_saved_image_restore(struct model_apply *a, Gantry__Domain *d, Gantry__SavedImage *image,
				      const char *host)
{
	Gantry__Task *task = model__domain_begin_start(a, d, KIND(RESTORE), host);

	model__set_restore_image(a, d, task, image->place);
	model__log_event(a, INFO, "domain", d->spec->name, "restore-started", "task %llu restores %s from %s",
			 (unsigned long long)task->id, d->spec->name, image->place);
}

int model__start_from_saved_image(struct model_apply *a, Gantry__Domain *d, Gantry__SavedImage *image, const char *host)
{
	int rc = check_saved_image_restorable(a, image, d, false)
			 ?: check_host_for_image_restore(a, image, d->spec, host, false);
	Gantry__Task *task = model_domain_task(a->m, d);

	if (rc == 0) {
		/* The domain was only waiting for its host. */
		if (task)
			model__cancel_domain_autostart(a, d, task, NULL);
		image->keep = false;
		begin_saved_image_restore(a, d, image, host);
	}
	return rc;
}

void model__resume_saved_domain(struct model_apply *a, Gantry__Domain *d, Gantry__SavedImage *image,
				const Gantry__Host *h)
{
	char text[256];

	image->keep = false;
	/* The previous host; another one only if that cannot read the image any more. */
	begin_saved_image_restore(a, d, image,
				  placement_saved_image_blocker(a->m, image, h, text, sizeof(text)) ? "" : h->name);
	if (image->host_stops && image->stays_paused)
		d->goal = GOAL(PAUSED);
}

/* Finds the image's domain, or creates it from the specification in the image's header. */
static int ensure_domain_of_saved_image(struct model_apply *a, const Gantry__CmdDomainRestore *c,
					const Gantry__SavedImage *image, Gantry__Domain **d)
{
	Gantry__CmdDomainCreate create = GANTRY__CMD_DOMAIN_CREATE__INIT;
	const Gantry__DomainSpec *spec = *d ? (*d)->spec : c->spec;
	const char *host = *c->host || !*d ? c->host : (*d)->next_host;
	int rc = *d ? check_domain_restorable(a, *d) : 0;
	struct err err;

	if (!spec || !model_str_equal(spec->uuid, image->domain_uuid))
		return model__refuse(a, STATUS(BAD_DATA), "image '%s': the configuration of its domain is missing",
				     image->place);
	if (!rc && image->run && run_record_check(image->run, spec, &err) < 0)
		rc = model__refuse(a, STATUS(BAD_DATA), "image '%s' does not fit domain '%s': %s", image->place,
				   spec->name, err.text);
	if (!rc)
		rc = check_host_for_image_restore(a, image, spec, host, c->any_vendor);
	if (rc || *d)
		return rc;
	create.spec = c->spec;
	rc = model__domain_create(a, &create);
	if (rc)
		return rc;
	*d = model_domain_by_uuid(a->m, spec->uuid);
	/* The leases of its volumes have the image's generation, or a later one if it has run since. */
	if ((*d)->generation < image->generation)
		(*d)->generation = image->generation;
	model__raise_generation_to_floor(a, *d);
	return 0;
}

/* Creates the description of a file that the client found and the cluster does not know. */
static Gantry__SavedImage *describe_external_saved_image(const Gantry__CmdDomainRestore *c)
{
	const Gantry__SavedImage *found = c->found;
	Gantry__SavedImage *image;

	if (!found || model_str_empty(found->place) || model_str_empty(found->domain_uuid) ||
	    (*found->pool ? !model__name_ok(found->name) : *found->path != '/'))
		return NULL;
	image = pb_clone(found);
	image->state = IMAGE(USED);
	image->disks_safe = image->domain_stays = false;
	pb_set_bytes(&image->tpm_key, NULL, 0);
	pb_set_string(&image->cpu_model, c->spec && !image->run ? c->spec->cpu_model : NULL);
	image->spare_vcpu = c->spec && c->spec->spare_vcpu;
	image->xenstore_port = c->spec && c->spec->xenstore_port;
	image->nic_queues = c->spec ? c->spec->nic_queues : 0;
	image->device_ports = c->spec && c->spec->device_ports <= LIMIT_DOMAIN_DEVICES ? c->spec->device_ports : 0;
	return image;
}

int model__domain_restore(struct model_apply *a, const Gantry__CmdDomainRestore *c)
{
	Gantry__Domain *d = model_domain(a->m, c->image);
	Gantry__SavedImage *known = model_saved_image_by_name(a->m, c->image), *found = NULL, *image;
	int rc;

	if (!known && d)
		known = model_saved_image_of_domain(a->m, d);
	if (!known && !d)
		found = describe_external_saved_image(c);
	image = known ? known : found;
	if (!image)
		return d ? model__refuse(a, STATUS(NO_SUCH),
					 "domain '%s' was not saved; 'clusterctl start %s' boots it", d->spec->name,
					 d->spec->name)
			 : model__refuse(a, STATUS(NO_SUCH),
					 "no image and no saved domain '%s'; see 'clusterctl image list'", c->image);
	d = model_domain_by_uuid(a->m, image->domain_uuid);
	rc = check_saved_image_restorable(a, image, d, c->force);
	if (!rc)
		rc = ensure_domain_of_saved_image(a, c, image, &d);
	if (rc) {
		if (found)
			gantry__saved_image__free_unpacked(found, NULL);
		return rc;
	}
	if (found)
		model__saved_image_insert(a, found);
	image->project_id = d->project_id;
	image->keep = c->keep;
	begin_saved_image_restore(a, d, image, *c->host ? c->host : d->next_host);
	image->any_vendor = c->any_vendor;
	if (c->paused)
		d->goal = GOAL(PAUSED);
	pb_set_string(&a->result->uuid, d->spec->uuid);
	return 0;
}

void model__discard_domain_saved_state(struct model_apply *a, const Gantry__Domain *d)
{
	Gantry__SavedImage *image = model_saved_image_of_domain(a->m, d);

	if (image) {
		model__queue_saved_image_deletion(a, image);
		model__log_event(a, WARNING, "domain", d->spec->name, "image-discarded",
				 "the memory of %s that was saved in %s was discarded", d->spec->name, image->place);
	}
	model__mark_saved_images_used(a, d);
}

int model__saved_image_consume(struct model_apply *a, const Gantry__CmdSavedImageConsume *c)
{
	Gantry__Task *task = model_task(a->m, c->task_id);
	Gantry__Domain *d = task ? model_domain_by_uuid(a->m, task->domain_uuid) : NULL;
	Gantry__SavedImage *image = d && d->task_id == c->task_id ? model_saved_image_to_restore(a->m, d) : NULL;

	if (!image || !model_str_equal(d->host, c->host) || d->generation != c->generation || d->state != DOM(STARTING))
		return model__refuse(a, STATUS(RETRY), "task %llu does not restore a domain on %s (any more)",
				     (unsigned long long)c->task_id, c->host);
	image->used_generation = d->generation;
	model__mark_saved_images_used(a, d);
	return 0;
}

void model__on_restore_host_chosen(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d)
{
	if (!*task->volume)
		return;
	/* For users who watch the progress. */
	pb_set_string(&task->source, d->host);
	if (!model_saved_image_to_restore(a->m, d))
		model__log_event(a, WARNING, "domain", d->spec->name, "restore-lost",
				 "%s was resuming from %s when its host failed: it boots instead", d->spec->name,
				 task->volume);
}

void model__consume_saved_image_on_start(struct model_apply *a, Gantry__Domain *d)
{
	Gantry__SavedImage *image = model__saved_image_of_restore_task(a->m, model_domain_task(a->m, d));

	pb_set_string(&d->next_host, NULL);
	/* Also if the domain did not start from an image. */
	model__mark_saved_images_used(a, d);
	if (!image)
		return;
	if (image->used_generation == d->generation)
		model__log_event(a, INFO, "domain", d->spec->name, "domain-restored", "%s has resumed on %s from %s",
				 d->spec->name, d->host, image->place);
	if (!image->keep)
		model__queue_saved_image_deletion(a, image);
}
