/* Saved images: the memory of a domain in a file. Memory must never be restored after the domain's disks have changed.
 *
 *   WRITING --IMAGE_REPORT ok--> READY --SAVED_IMAGE_CONSUME--> USED      (domains without writable disks: images stay
 * READY) |  task ended without         |                  |
 *      +--------> REMOVING <---------+------------------+       SAVED_IMAGE_DELETED removes it
 *
 * SAVED_IMAGE_CONSUME is committed before the guest continues from the image, so no failure can lead to a second
 * restore. */
#include <stdlib.h>

#include "lib/cluster/derived.h"
#include "clusterd/core/model/cluster/cluster_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/spec/shares.h"

#define PATH_CHARS_MAX 1024

/* ---- save ------------------------------------------------------------------------ */

static int check_domain_can_be_saved(struct model_apply *a, const Gantry__CmdDomainSave *c, const Gantry__Domain *d)
{
	const Gantry__Task *task = model_domain_blocking_task(a->m, d);
	const Gantry__Disk *disk = derived_first_writable_disk(d->spec);

	if (task)
		return model__refuse_domain_busy(a, d, task);
	if (!*d->host)
		return model__refuse(a, STATUS(CONSTRAINT), "domain '%s' is %s: there is no memory to save",
				     d->spec->name, model__domain_state_string(d->state));
	if (d->state != DOM(RUNNING) && d->state != DOM(PAUSED))
		return model__refuse(a, STATUS(RETRY), "domain '%s' is %s on %s: try again when it runs", d->spec->name,
				     model__domain_state_string(d->state), d->host);
	if (!model_is_host_ready(model_host(a->m, d->host)))
		return model__refuse(a, STATUS(RETRY),
				     "domain '%s': its host %s cannot save it now: see 'clusterctl host show %s'",
				     d->spec->name, d->host, d->host);
	if (model__refuse_passthrough_save(a, d) || model__check_no_disk_resizing(a, d->spec) ||
	    model__volume_check_restored(a, model__find_restoring_disk(a->m, d->spec)))
		return (int)a->result->status;
	if (c->stays && disk)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s' writes to its disk %s: if it kept running, the disk would no longer "
				     "match the saved memory; save it without --leave-running and --leave-paused, or "
				     "take a snapshot with --memory",
				     d->spec->name, disk->vdev);
	return 0;
}

static const char *pool_of_first_volume(const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks; i++)
		if (*spec->disks[i]->pool)
			return spec->disks[i]->pool;
	return "";
}

/* Chooses where the image is stored. */
static int choose_saved_image_location(struct model_apply *a, const Gantry__CmdDomainSave *c, const Gantry__Domain *d,
				       Gantry__SavedImage *image)
{
	const char *pool = *c->pool ? c->pool : pool_of_first_volume(d->spec),
		   *name = *c->name ? c->name : d->spec->name;
	size_t len = strlen(c->path);
	char *place;

	if (d->spec->n_shares)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s': its memory cannot be saved: " SHARES_SAVE_BLOCKER
				     "; shut it down, or take a snapshot without its memory",
				     d->spec->name);
	if (len && (*c->path != '/' || c->path[len - 1] == '/' || len > PATH_CHARS_MAX))
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s': '%.200s' is not an absolute path of a file",
				     d->spec->name, c->path);
	if (!len && !*pool)
		return model__refuse(a, STATUS(BAD_DATA),
				     "domain '%s' has no volume in a pool beside which its memory could be saved: say "
				     "where, as POOL/NAME or /PATH",
				     d->spec->name);
	if (!len && !model_pool(a->m, pool))
		return model__refuse(a, STATUS(NO_SUCH), "domain '%s': no pool '%s'; see 'clusterctl pool list'",
				     d->spec->name, pool);
	if (!len && !model__name_ok(name))
		return model__refuse(a, STATUS(BAD_DATA),
				     "domain '%s': '%s' is not a valid image name: use letters, digits and . _ - + : @",
				     d->spec->name, name);
	place = len ? str_printf("%s:%s", d->host, c->path) : str_printf("%s/%s", pool, name);
	pb_set_string(&image->place, place);
	free(place);
	pb_set_string(len ? &image->path : &image->pool, len ? c->path : pool);
	pb_set_string(&image->name, len ? "" : name);
	pb_set_string(&image->host, d->host);
	if (model_saved_image_by_name(a->m, image->place))
		return model__refuse(
			a, STATUS(EXISTS),
			"image '%s' exists already: choose another name, or delete it ('clusterctl image delete %s')",
			image->place, image->place);
	if (a->s->n_images >= LIMIT_IMAGES)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "the cluster has %d saved images already, which is the limit", LIMIT_IMAGES);
	return 0;
}

void model__begin_saved_image_write(struct model_apply *a, const Gantry__Domain *d, Gantry__Task *task,
				    Gantry__SavedImage *image)
{
	pb_set_string(&task->source, d->host);
	pb_set_string(&task->volume, image->place);
	image->state = IMAGE(WRITING);
	image->task_id = task->id;
	image->project_id = d->project_id;
	image->memory_bytes = d->spec->max_memory_bytes ?: d->spec->memory_bytes;
	image->generation = d->generation;
	image->created_ms = a->cmd->time_ms;
	pb_set_string(&image->domain_uuid, d->spec->uuid);
	pb_set_string(&image->domain_name, d->spec->name);
	image->spare_vcpu = d->spec->spare_vcpu;
	image->xenstore_port = d->spec->xenstore_port;
	image->nic_queues = d->spec->nic_queues;
	image->device_ports = d->spec->device_ports;
	pb_set_bytes(&image->tpm_key, d->spec->tpm_key.data, d->spec->tpm_key.len);
	model__saved_image_insert(a, image);
}

int model__new_snapshot_memory_image(struct model_apply *a, const Gantry__Domain *d, const char *snapshot,
				     Gantry__SavedImage **ret)
{
	Gantry__CmdDomainSave where = GANTRY__CMD_DOMAIN_SAVE__INIT;
	Gantry__SavedImage *image = PB_NEW(Gantry__SavedImage, gantry__saved_image__init);
	/* The number distinguishes it from an earlier snapshot of this name whose file is not deleted yet. */
	char *name = str_printf("%s-%s-%llu", d->spec->name, snapshot, (unsigned long long)a->s->next_task_id);
	int rc;

	where.name = name;
	rc = choose_saved_image_location(a, &where, d, image);
	free(name);
	if (rc) {
		gantry__saved_image__free_unpacked(image, NULL);
		return rc;
	}
	image->domain_stays = image->keep = true;
	pb_set_string(&image->snapshot, snapshot);
	*ret = image;
	return 0;
}

int model__domain_save(struct model_apply *a, const Gantry__CmdDomainSave *c)
{
	Gantry__Domain *d = model_domain(a->m, c->domain);
	Gantry__SavedImage *image;
	Gantry__Task *task;
	int rc;

	if (!d)
		return model__refuse(a, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", c->domain);
	rc = (c->host_stops ? model__check_drain_continues(a, d) : 0) ?: check_domain_can_be_saved(a, c, d);
	if (rc)
		return rc;
	image = PB_NEW(Gantry__SavedImage, gantry__saved_image__init);
	rc = choose_saved_image_location(a, c, d, image);
	if (rc) {
		gantry__saved_image__free_unpacked(image, NULL);
		return rc;
	}
	image->domain_stays = c->stays;
	image->host_stops = c->host_stops && !c->stays;
	image->stays_paused = c->stays ? c->stays_paused : c->host_stops && d->goal == GOAL(PAUSED);
	image->disks_safe = !derived_first_writable_disk(d->spec);
	model__task_preempt(a, d);
	task = model__task_new(a, KIND(SAVE), d);
	model__begin_saved_image_write(a, d, task, image);
	a->result->task_id = task->id;
	pb_set_string(&a->result->uuid, d->spec->uuid);
	model__log_event(a, INFO, "domain", d->spec->name, "save-started", "task %llu saves %s in %s",
			 (unsigned long long)task->id, d->spec->name, image->place);
	return 0;
}

static void on_domain_saved(struct model_apply *a, Gantry__Domain *d, Gantry__Task *task, Gantry__SavedImage *image)
{
	image->state = IMAGE(READY);
	if (d->run && !image->run)
		image->run = pb_clone(d->run);
	if (model_str_empty(image->snapshot))
		model__log_event(a, INFO, "domain", d->spec->name, "domain-saved", "%s is saved in %s%s", d->spec->name,
				 image->place, image->domain_stays ? "; it was not stopped" : "");
	if (image->domain_stays) {
		if (image->stays_paused)
			d->goal = GOAL(PAUSED);
		model__task_end(a, task, TASK(DONE), NULL);
		return;
	}
	/* The task ends when the owner reports that QEMU has ended. */
	d->goal = GOAL(STOPPED);
	d->ended_by_host = image->host_stops;
	pb_set_string(&d->evicted, NULL);
	pb_set_string(&d->stop_how, "destroy");
	model__set_domain_state(a, d, DOM(STOPPING), d->host, d->generation, WHY(a, BEING_SAVED));
}

int model__image_report(struct model_apply *a, const Gantry__CmdImageReport *c)
{
	Gantry__Task *task = model_task(a->m, c->task_id);
	Gantry__Domain *d = task ? model_domain_by_uuid(a->m, task->domain_uuid) : NULL;
	Gantry__SavedImage *image = d && d->task_id == c->task_id ? model__saved_image_being_written(a->m, d) : NULL;

	if (!image || !model_str_equal(d->host, c->host) || d->generation != image->generation ||
	    (d->state != DOM(RUNNING) && d->state != DOM(PAUSED)))
		return model__refuse(a, STATUS(RETRY), "task %llu does not save a domain on %s (any more)",
				     (unsigned long long)c->task_id, c->host);
	if (c->ok) {
		image->size_bytes = c->size_bytes;
		on_domain_saved(a, d, task, image);
		return 0;
	}
	model__log_event(a, ERROR, "domain", d->spec->name, "save-failed",
			 "task %llu: %s was not stopped, because it could not be saved in %s: %s",
			 (unsigned long long)task->id, d->spec->name, image->place, c->reason);
	model__task_end(a, task, TASK(FAILED), WHY_TEXT(a, c->reason));
	return 0;
}

void model__on_save_task_ended(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d)
{
	Gantry__SavedImage *image = model_saved_image_by_name(a->m, task->volume);

	(void)d;
	if (image && image->task_id == task->id && image->state == IMAGE(WRITING))
		model__queue_saved_image_deletion(a, image);
}

int model__save_cancel(struct model_apply *a, Gantry__Task *task)
{
	const Gantry__SavedImage *image = model_saved_image_by_name(a->m, task->volume);

	if (!image || image->state != IMAGE(WRITING))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "task %llu: %s is saved already; 'clusterctl restore %s' resumes it",
				     (unsigned long long)task->id, task->domain_name, task->domain_name);
	model__log_event(a, INFO, "domain", task->domain_name, "save-cancelled",
			 "task %llu was cancelled: %s continues", (unsigned long long)task->id, task->domain_name);
	model__task_end(a, task, TASK(CANCELLED), WHY(a, CANCELLED));
	return 0;
}

/* ---- deleting ---------------------------------------------------------------------------- */

int model__saved_image_delete(struct model_apply *a, const Gantry__CmdSavedImageDelete *c)
{
	Gantry__SavedImage *image = model_saved_image_by_name(a->m, c->place);
	Gantry__Domain *d = image ? model_domain_by_uuid(a->m, image->domain_uuid) : NULL;
	const Gantry__Task *task = d ? model_domain_task(a->m, d) : NULL;

	if (!image)
		return model__refuse(a, STATUS(NO_SUCH), "no image '%s'; see 'clusterctl image list'", c->place);
	if (task && model_str_equal(task->volume, image->place))
		return model__refuse_domain_busy(a, d, task);
	if (d && model__refuse_if_image_of_snapshot(a, image, "delete"))
		return a->result->status;
	model__log_event(a, INFO, "image", image->place, "image-removed", "the saved image %s of %s was deleted",
			 image->place, image->domain_name);
	model__delete_saved_image_by_name(a, image->place);
	if (d && !task)
		model__apply_pending_edits(a, d);
	return 0;
}

int model__saved_image_deleted(struct model_apply *a, const Gantry__CmdSavedImageDeleted *c)
{
	const Gantry__SavedImage *image = model_saved_image_by_name(a->m, c->place);

	if (!image || image->task_id != c->task_id || image->state != IMAGE(REMOVING))
		return model__refuse(a, STATUS(RETRY), "image '%s' is not being deleted", c->place);
	model__saved_image_unregister(a, image);
	return 0;
}

/* ---- commands that an agent's report requires ---------------------------------------------------- */

static Gantry__Command *build_saved_image_report_cmd(const struct model *m, const char *host,
						     const Gantry__ImageReport *reported)
{
	const Gantry__Task *task = model_task(m, reported->task_id);
	const Gantry__Domain *d =
		task && task->state == TASK(RUNNING) ? model_domain_by_uuid(m, task->domain_uuid) : NULL;
	const Gantry__SavedImage *image = reported->gone ? model_saved_image_by_name(m, reported->place) : NULL;
	Gantry__Command *c = NULL;

	if (image && image->task_id == reported->task_id && image->state == IMAGE(REMOVING)) {
		c = PB_NEW(Gantry__Command, gantry__command__init);
		c->body_case = GANTRY__COMMAND__BODY_SAVED_IMAGE_DELETED;
		c->saved_image_deleted = PB_NEW(Gantry__CmdSavedImageDeleted, gantry__cmd_saved_image_deleted__init);
		c->saved_image_deleted->task_id = reported->task_id;
		pb_set_string(&c->saved_image_deleted->place, reported->place);
	}
	if (reported->gone || !d || !model_str_equal(d->host, host))
		return c;
	if ((reported->saved || reported->failed) && model__saved_image_being_written(m, d)) {
		c = PB_NEW(Gantry__Command, gantry__command__init);
		c->body_case = GANTRY__COMMAND__BODY_IMAGE_REPORT;
		c->image_report = PB_NEW(Gantry__CmdImageReport, gantry__cmd_image_report__init);
		c->image_report->task_id = task->id;
		c->image_report->ok = reported->saved;
		c->image_report->size_bytes = reported->size_bytes;
		pb_set_string(&c->image_report->host, host);
		pb_set_string(&c->image_report->reason,
			      reported->saved || *reported->reason ? reported->reason : "no reason was given");
		return c;
	}
	image = reported->loaded ? model_saved_image_to_restore(m, d) : NULL;
	if (image && image->used_generation != d->generation) {
		c = PB_NEW(Gantry__Command, gantry__command__init);
		c->body_case = GANTRY__COMMAND__BODY_SAVED_IMAGE_CONSUME;
		c->saved_image_consume = PB_NEW(Gantry__CmdSavedImageConsume, gantry__cmd_saved_image_consume__init);
		c->saved_image_consume->task_id = task->id;
		c->saved_image_consume->generation = d->generation;
		pb_set_string(&c->saved_image_consume->host, host);
	}
	return c;
}

void model__add_saved_image_report_cmds(const struct model *m, const char *host, const Gantry__AgentReport *report,
					Gantry__Command ***commands, size_t *n)
{
	for (size_t i = 0; i < report->n_images; i++) {
		Gantry__Command *c = build_saved_image_report_cmd(m, host, report->images[i]);

		if (!c)
			continue;
		pb_array_insert(commands, n, *n, c);
	}
}
