/* The end of the work on a volume: its agent reports it, or its host has died. */
#include <errno.h>

#include "clusterd/core/model/projects/projects.h"
#include "clusterd/core/model/volumes/async_replicas.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/volume_event.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/pool_kind.h"
#include "lib/cluster/sync_replica.h"
#include "lib/cluster/units.h"
#include "lib/cluster/volume_name.h"

static void volume_clear_source(Gantry__Volume *v)
{
	if (v->file)
		gantry__image_file__free_unpacked(v->file, NULL);
	v->file = NULL;
	if (v->backup)
		gantry__backup_part__free_unpacked(v->backup, NULL);
	v->backup = NULL;
	v->fill_task = 0;
	pb_set_string(&v->firmware_of, NULL);
}

/* Handles VOLUME_REPORT for a volume that was resized or exported, or the death of its host. */
static int on_volume_resize_or_export_done(struct model_apply *a, Gantry__Volume *v, Gantry__Task *task,
					   const Gantry__CmdVolumeReport *c, const struct why *why)
{
	const bool cancelled = !c->ok && v->give_up;

	if (cancelled)
		model__log_event(a, INFO, "volume", task->volume, "volume-cancelled", "the export of %s was cancelled",
				 task->volume);
	else if (!c->ok)
		model__log_event(a, ERROR, "volume", task->volume, "volume-failed", "%s could not be %s on %s: %s",
				 task->volume, model_volume_activity_string(v), c->host, c->reason);
	else if (v->state == VOL(EXPORTING))
		model__log_event(a, INFO, "volume", task->volume, "volume-exported", "%s was exported on %s",
				 task->volume, c->host);
	if (c->ok && v->state == VOL(RESIZING)) {
		v->size_bytes = c->size_bytes > v->size_bytes ? c->size_bytes : v->new_size_bytes;
		model__async_replica_volume_changed(a, v, false);
		_cleanup_free_ char *size = units_format_bytes(v->size_bytes);
		model__log_event(a, INFO, "volume", task->volume, "volume-resized", "%s was resized to %s",
				 task->volume, size);
	}
	/* The replicas may have grown although QEMU has not heard of it. */
	if (v->format == GANTRY__DISK_FORMAT__DISK_FORMAT_RAW && sync_replica_set(v)->capacity_bytes)
		v->size_bytes = v->replica_set->capacity_bytes;
	model__task_end(a, task, c->ok ? TASK(DONE) : cancelled ? TASK(CANCELLED) : TASK(FAILED), why);
	v->state = VOL(READY);
	v->task_id = v->new_size_bytes = 0;
	v->holder_dead = false;
	volume_clear_source(v);
	KEEP_WHY(v, c->ok || cancelled ? NULL : why);
	return 0;
}

void model__fail_resize_or_export(struct model_apply *a, Gantry__Volume *v, const struct why *why)
{
	on_volume_resize_or_export_done(a, v, model_task(a->m, v->task_id),
					&(const Gantry__CmdVolumeReport){.host = v->host, .reason = why->text}, why);
}

/* Returns the reason in the host's report. */
static const struct why *volume_report_reason(struct model_apply *a, const Gantry__Volume *v, const Gantry__Task *task,
					      const Gantry__CmdVolumeReport *c)
{
	if (c->ok)
		return WHY_TEXT(a, c->reason);
	if (v->give_up)
		return WHY(a, CANCELLED);
	return v->adopt ? WHY(a, ADOPT_FAILED, c->host, c->reason)
			: model__reason_new(a, NULL, model_task_traits(task)->failed,
					    (const char *const[]){c->host, c->reason, NULL});
}

/* Nobody can choose the names of restored volumes, and after a disaster pools have files that the cluster does not
 * know. So a volume whose name is taken gets the ID of its task as a suffix, once. Returns true if so; v is freed then.
 */
static bool rename_restored_volume(struct model_apply *a, const Gantry__Volume *v, Gantry__Task *task)
{
	_cleanup_free_ char *suffix = str_printf("-task%llu", (unsigned long long)task->id);
	_cleanup_free_ char *name = str_printf("%.*s%s", LIMIT_NAME_CHARS - (int)strlen(suffix), v->name, suffix);
	Gantry__Task *restore = v->backup && !v->give_up ? model_task(a->m, task->part_of) : NULL;
	const Gantry__Domain *d = restore ? model_domain_by_uuid(a->m, restore->clones[0]->uuid) : NULL;
	const Gantry__DomainSpec *spec = d ? restore->restores ?: d->spec : NULL;
	const Gantry__Disk *disk = spec ? derived_disk_of_volume(spec, v) : NULL;
	const Gantry__Volume other = {.pool = v->pool, .name = name};
	Gantry__Volume *renamed;

	if (!disk || strstr(v->name, suffix) || model_volume(a->m, v->pool, name) ||
	    model__find_foreign_volume_user(a->m, &other, v->project_id, ""))
		return false;
	model__task_add_note(a, restore, INFO, "disk %s gets the volume %s/%s, because an unknown file has the name %s",
			     disk->vdev, v->pool, name, v->name);
	pb_set_string(&derived_disk_by_vdev(spec, disk->vdev)->volume, name);
	_cleanup_free_ char *path = str_printf("%s/%s", v->pool, name);
	if (model_str_equal(restore->volume, task->volume))
		pb_set_string(&restore->volume, path);
	pb_set_string(&task->volume, path);
	renamed = pb_clone(v);
	pb_set_string(&renamed->name, name);
	model__volume_unregister(a, v);
	model__volume_insert(a, renamed);
	model__index_invalidate(a->m);
	model__mark_host_dirty(a);
	return true;
}

static void log_volume_result(struct model_apply *a, const Gantry__Volume *v, const Gantry__Task *task,
			      const Gantry__CmdVolumeReport *c)
{
	const bool creating = v->state == VOL(CREATING);
	const char *did = v->adopt ? "adopted" : creating ? "created" : "deleted";

	if (c->ok)
		model__log_event(a, INFO, "volume", task->volume,
				 v->adopt   ? "volume-adopted"
				 : creating ? "volume-created"
					    : "volume-deleted",
				 "%s was %s on %s", task->volume, did, c->host);
	else if (v->give_up)
		model__log_event(a, INFO, "volume", task->volume, "volume-cancelled",
				 "the creation of %s was cancelled", task->volume);
	else
		model__log_event(a, ERROR, "volume", task->volume, "volume-failed", "%s could not be %s on %s: %s",
				 task->volume, did, c->host, c->reason);
}

/* Has v->host delete what the ended task v->task_id has created of the volume. The host tries until the storage allows
 * it. */
static void start_partial_volume_deletion(struct model_apply *a, Gantry__Volume *v)
{
	model__drop_secondary_replica(a, v);
	v->state = VOL(DELETING);
	v->half = v->unwanted = true;
	v->half_of = v->task_id;
	volume_clear_source(v);
	pb_set_string(&v->copy_of, NULL);
	pb_set_string(&v->copy_from, NULL);
	model__volume_task_new(a, v, KIND(VOLUME_DELETE));
}

static void delete_remains_of_failed_creation(struct model_apply *a, Gantry__Volume *v)
{
	LOG_VOLUME_EVENT(a, INFO, v, "volume-remains",
			 "%s deletes what was written of %s/%s when its storage works again; 'clusterctl vol forget "
			 "%s/%s' gives that up",
			 v->host, v->pool, v->name, v->pool, v->name);
	v->import_task = 0; /* that may take long, and an import would wait for it */
	start_partial_volume_deletion(a, v);
	model__mark_host_dirty(a);
}

int model__volume_report(struct model_apply *a, const Gantry__CmdVolumeReport *c)
{
	Gantry__Volume *v = model_volume(a->m, c->pool, c->name);
	Gantry__Task *task = v ? model_task(a->m, v->task_id) : NULL;
	Gantry__Domain *replicated = model__find_domain_by_replica_task(a->m, c->host, c->task_id);
	const struct why *why;
	bool creating;

	if (replicated)
		return model__async_replica_volume_report(a, replicated, c);
	if (model__is_pending_replica_task(a->m, c->pool, c->name, c->host, c->task_id))
		return model__replica_report(a, c);
	if (v && model__volume_is_restoring(v) && v->fill_task == c->task_id)
		return model__live_restore_report(a, v, c);
	if (!v || v->task_id != c->task_id || !task || task->state != TASK(RUNNING) ||
	    !model_str_equal(v->host, c->host))
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s': %s does nothing with it by task %llu", c->pool,
				     c->name, c->host, (unsigned long long)c->task_id);
	a->project_id = v->project_id; /* for the events, if the volume goes */
	why = volume_report_reason(a, v, task, c);
	if (v->state == VOL(RESIZING) || v->state == VOL(EXPORTING))
		return on_volume_resize_or_export_done(a, v, task, c, why);
	creating = v->state == VOL(CREATING);
	if (creating && v->move_task)
		return model__on_volume_move_target_created(a, v, task, c, why);
	if (creating && !c->ok && strstr(c->reason, VOLUME_NAME_TAKEN) && rename_restored_volume(a, v, task))
		return 0;
	log_volume_result(a, v, task, c);
	if (creating && v->backup)
		model__note_restore_damage(a, model_task(a->m, task->part_of), c);
	model__task_end(a, task, c->ok ? TASK(DONE) : v->give_up ? TASK(CANCELLED) : TASK(FAILED), why);
	if (creating && !c->ok && c->partial && !v->adopt) {
		delete_remains_of_failed_creation(a, v);
		return 0;
	}
	if (creating != c->ok || v->half) {
		/* It was deleted or never created. */
		if (!creating && !v->half)
			model__snapshots_lose_volume(a, v);
		model__volume_unregister(a, v);
		return 0;
	}
	v->state = VOL(READY);
	v->task_id = 0;
	v->give_up = v->firmware_last = false;
	pb_set_string(&v->copy_of, NULL);
	pb_set_string(&v->copy_from, NULL);
	if (creating)
		v->max_size_bytes = 0;
	if (creating && c->size_bytes)
		v->size_bytes = c->size_bytes;
	if (v->adopt)
		v->format = c->format;
	v->adopt = v->adopt_shared = false;
	if (!v->fill_task)
		volume_clear_source(v);
	pb_set_string(&v->firmware_of, NULL);
	KEEP_WHY(v, c->ok ? NULL : why);
	return 0;
}

/* No other host reaches the pool. A partial file may remain on the dead host's disk; the event tells how to remove
 * it. */
static void abandon_volume_of_dead_host(struct model_apply *a, Gantry__Volume *v, Gantry__Task *task,
					const Gantry__Host *next)
{
	bool creating = v->state == VOL(CREATING);
	const struct why *why = v->file		   ? WHY(a, IMPORTER_DIED, v->host)
				: creating && next ? WHY(a, COPIER_DIED, v->host, v->copy_from, v->copy_of)
				: creating	   ? WHY(a, MAKER_DIED, v->host)
						   : WHY(a, DELETER_DIED, v->host, task->volume);

	model__log_event(a, creating ? ERROR : WARNING, "volume", task->volume, "volume-failed", "%s: %s", task->volume,
			 why->text);
	model__task_end(a, task, TASK(FAILED), why);
	if (!next) {
		model__volume_unregister(a, v);
		return;
	}
	pb_set_string(&v->host, next->name);
	start_partial_volume_deletion(a, v);
}

/* Returns whether only its host has the source of the volume. */
static bool is_volume_source_host_local(const struct model *m, const Gantry__Volume *v)
{
	const Gantry__Pool *from = model_pool(m, v->copy_from);

	return v->file || (from && !from->shared);
}

int model__volume_take_over(struct model_apply *a, const Gantry__CmdVolumeTakeOver *c)
{
	Gantry__Volume *v = model_volume(a->m, c->pool, c->name);
	Gantry__Task *task = v ? model_task(a->m, v->task_id) : NULL;
	const Gantry__Host *was = v ? model_host(a->m, v->host) : NULL, *next = model_host(a->m, c->host);
	const Gantry__Pool *p = model_pool(a->m, c->pool);

	if (!v || v->task_id != c->task_id || !task || task->state != TASK(RUNNING))
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s' is not being changed by task %llu (any more)",
				     c->pool, c->name, (unsigned long long)c->task_id);
	/* Half of the new volume is deleted; the original is unchanged. */
	if (v->state == VOL(CREATING) && v->move_task) {
		model__task_end(a, task, TASK(FAILED), WHY(a, HOST_DIED));
		return 0;
	}
	/* Two hosts would write to the same file. */
	if (was && was->state != HOST(DEAD))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s' is used by %s, which is %s and not confirmed dead", c->pool,
				     c->name, was->name, model_host_state_string(was->state));
	if (model_volume_waits_for_host(a->m, v))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s' is on %s alone, which continues when it is back", c->pool, c->name,
				     v->host);
	if (v->state == VOL(EXPORTING) || (v->state == VOL(RESIZING) && pool_is_replicated(p))) {
		model__fail_resize_or_export(a, v,
					     v->state == VOL(EXPORTING) ? WHY(a, EXPORTER_DIED) : WHY(a, HOST_DIED));
		return 0;
	}
	if (!p || !p->shared) {
		abandon_volume_of_dead_host(a, v, task, NULL);
		return 0;
	}
	if (!next || next->state != HOST(ONLINE) || !next->agent_connected)
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s': '%s' cannot continue with it now", c->pool,
				     c->name, c->host);
	if (is_volume_source_host_local(a->m, v)) {
		abandon_volume_of_dead_host(a, v, task, next);
		return 0;
	}
	model__log_event(a, WARNING, "volume", task->volume, "volume-taken-over",
			 "%s failed before it had %s %s: %s takes over", v->host, model_volume_activity_string(v),
			 task->volume, next->name);
	v->holder_dead = v->state == VOL(RESIZING);
	pb_set_string(&v->host, next->name);
	pb_set_string(&task->destination, next->name);
	return 0;
}
