#include "lib/view/task_view.h"

#include <inttypes.h>
#include <string.h>

#include "lib/cluster/units.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pbjson.h"
#include "lib/view/selftest_view.h"
#include "lib/view/stable_json.h"

const char *task_stage_to_string(Gantry__MigrationStage stage)
{
	static const char *const names[] = {"waiting",	     "pre-migration", "reservation", "pre-copy",
					    "stop-and-copy", "commitment",    "activation"};

	return (size_t)stage < ARRAY_SIZE(names) ? names[stage] : "unknown";
}

const char *task_target_object_name(const Gantry__Task *task)
{
	if (task->import && !task->domain_name[0] &&
	    task->import->target != GANTRY__IMPORT_TARGET__IMPORT_TARGET_VOLUME)
		return task->import->source;
	return task->domain_name[0] ? task->domain_name : task->volume[0] ? task->volume : task->repository;
}

Gantry__MigrationStage task_migration_stage(const Gantry__CtlTask *now)
{
	return now->progress && now->progress->stage > now->task->stage ? now->progress->stage : now->task->stage;
}

/* ---- as text */

static void append_formatted_size(struct buf *out, const char *before, uint64_t bytes, const char *after)
{
	_cleanup_free_ char *text = units_format_bytes(bytes);

	buf_printf(out, "%s%s%s", before, text, after);
}

static void append_formatted_duration(struct buf *out, const char *before, uint64_t ms, const char *after)
{
	_cleanup_free_ char *text = units_format_ms(ms);

	buf_printf(out, "%s%s%s", before, text, after);
}

static char *buffer_to_owned_string(struct buf *text)
{
	char *all = str_dup(buf_str(text));

	buf_free(text);
	return all;
}

bool task_message_has_name_prefix(const char *name, const char *text)
{
	size_t len = strlen(name);

	return strncmp(text, name, len) == 0 && text[len] == ' ';
}

char *task_domain_wait_reason(const Gantry__CtlTask *now)
{
	const Gantry__Domain *d = now->domain;
	bool waits = d && d->state == GANTRY__DOMAIN_STATE__DOMAIN_STATE_WAITING;
	const char *reason = waits							    ? d->reason
			     : d && d->state == GANTRY__DOMAIN_STATE__DOMAIN_STATE_STARTING ? now->task->reason
											    : "";

	if (d && strcmp(d->stop_how, "shutdown") == 0 && now->task->kind == GANTRY__TASK_KIND__TASK_KIND_STOP)
		return str_printf("waiting for the guest to shut down; 'clusterctl destroy %s' stops it at once",
				  d->spec->name);
	if (reason[0] == '\0')
		return str_dup("");
	bool named = task_message_has_name_prefix(d->spec->name, reason);
	/* Without the name it would look as if the start had failed. */
	return str_printf("%s%s%s%s", named ? "" : d->spec->name, named ? "" : ": ", reason,
			  waits && d->start_failures > 0 ? "; trying another host" : "");
}

char *task_migration_progress_text(const Gantry__CtlTask *now)
{
	const Gantry__MigrationProgress *p = now->progress;
	Gantry__MigrationStage stage = task_migration_stage(now);
	struct buf line = {0};

	if (stage == GANTRY__MIGRATION_STAGE__STAGE_NONE || (now->task->remote && now->task->remote->error))
		return str_dup(now->task->reason[0] ? now->task->reason : "waiting for its turn");
	buf_printf(&line, "stage %d/%d %s", (int)stage, TASK_STAGES, task_stage_to_string(stage));
	/* The last progress of the copy is outdated once the domain runs on its new host, unless post-copy continues.
	 */
	if (!p || p->total_bytes == 0 || (stage == GANTRY__MIGRATION_STAGE__STAGE_ACTIVATION && !p->post_copy))
		return buffer_to_owned_string(&line);
	if (p->post_copy)
		buf_printf(&line, " (post-copy)");
	else if (p->round != 0)
		buf_printf(&line, ", round %u", p->round);
	append_formatted_size(&line, ", ", p->remaining_bytes, " remaining");
	append_formatted_size(&line, ", dirtied ", p->dirty_rate_bytes_per_s, "/s");
	append_formatted_size(&line, ", sent ", p->throughput_bytes_per_s, "/s");
	append_formatted_duration(&line, ", ", p->elapsed_ms, "");
	if (p->expected_ms != 0)
		append_formatted_duration(&line, ", ends in ", p->expected_ms, "");
	if (p->downtime_ms != 0)
		append_formatted_duration(&line, ", downtime ", p->downtime_ms, "");
	return buffer_to_owned_string(&line);
}

static void append_downtime_breakdown(struct buf *out, const Gantry__MigrationFigures *f)
{
	const struct {
		const char *name;
		uint64_t us;
	} parts[] = {{"last copy", f->last_copy_us},
		     {"verification", f->verify_us},
		     {"commit", f->commit_us},
		     {"activation", f->activation_us}};
	const char *between = "\n  of the downtime: ";

	for (size_t i = 0; i < ARRAY_SIZE(parts); i++) {
		if (parts[i].us == 0 || f->downtime_ms == 0)
			continue;
		buf_printf(out, "%s%s %" PRIu64 ".%" PRIu64 " ms", between, parts[i].name, parts[i].us / 1000,
			   parts[i].us % 1000 / 100);
		between = ", ";
	}
}

static void append_migration_prediction(struct buf *out, const Gantry__MigrationPrediction *p)
{
	if (!p)
		return;
	append_formatted_duration(out, "\n  predicted: ", p->total_ms, "");
	buf_printf(out, ", downtime %" PRIu64 " ms, %u round%s", p->downtime_ms, p->rounds, p->rounds == 1 ? "" : "s");
}

static char *format_migration_summary(const Gantry__Task *task)
{
	const Gantry__MigrationFigures *f = task->figures;
	struct buf text = {0};

	buf_printf(&text, "%s migrated from %s to %s", task->domain_name, task->source, task->destination);
	if (!f)
		return buffer_to_owned_string(&text);
	append_formatted_duration(&text, " in ", f->total_ms, "");
	if (f->downtime_ms != 0)
		buf_printf(&text, ", downtime %" PRIu64 " ms", f->downtime_ms);
	else
		buf_printf(&text, ", paused there");
	buf_printf(&text, ", %u round%s%s", f->rounds, f->rounds == 1 ? "" : "s", f->post_copy ? " and post-copy" : "");
	append_formatted_size(&text, ", ", f->transferred_bytes, " sent");
	append_formatted_size(&text, " at ", f->throughput_bytes_per_s, "/s");
	append_downtime_breakdown(&text, f);
	append_migration_prediction(&text, f->prediction);
	return buffer_to_owned_string(&text);
}

static char *format_live_update_summary(const Gantry__Task *task)
{
	const Gantry__MigrationFigures *f = task->figures;
	struct buf text = {0};

	buf_printf(&text, "%s updated on %s from QEMU %s to %s", task->domain_name, task->source, task->old_qemu,
		   task->new_qemu);
	if (f)
		append_formatted_duration(&text, " in ", f->total_ms, "");
	if (f && f->downtime_ms != 0)
		buf_printf(&text, ", downtime %" PRIu64 " ms", f->downtime_ms);
	return buffer_to_owned_string(&text);
}

static char *format_snapshot_task_summary(const Gantry__Task *task, const Gantry__Domain *d)
{
	if (task->kind == GANTRY__TASK_KIND__TASK_KIND_SNAPSHOT_CREATE)
		return str_printf("snapshot %s of %s is created", task->snapshot, task->domain_name);
	if (task->kind == GANTRY__TASK_KIND__TASK_KIND_SNAPSHOT_DELETE)
		return str_printf("snapshot %s of %s is deleted", task->snapshot, task->domain_name);
	return str_printf("%s is reverted to snapshot %s, and %s%s%s", task->domain_name, task->snapshot,
			  d ? pbjson_enum_to_string(&gantry__domain_state__descriptor, d->state) : "gone",
			  d && d->host[0] != '\0' ? " on " : "", d ? d->host : "");
}

/* ---- clones */

char *task_failed_clones_text(const Gantry__Task *task)
{
	struct buf text = {0};

	for (size_t i = 0; i < task->n_clones; i++)
		if (task->clones[i]->state == GANTRY__CLONE_STATE__CLONE_STATE_FAILED)
			buf_printf(&text, "%s: %s\n", task->clones[i]->name, task->clones[i]->reason);
	return buffer_to_owned_string(&text);
}

char *task_clone_progress_text(const Gantry__Task *task)
{
	size_t done = 0;

	for (size_t i = 0; i < task->n_clones; i++)
		done += task->clones[i]->state == GANTRY__CLONE_STATE__CLONE_STATE_DONE;
	return str_printf("%zu of %zu clones are created", done, task->n_clones);
}

static char *format_clone_task_summary(const Gantry__Task *task)
{
	struct buf text = {0};

	for (size_t i = 0; i < task->n_clones; i++) {
		const Gantry__Clone *clone = task->clones[i];
		buf_printf(&text, "%s%s %s%s", i ? "\n" : "", clone->name, clone->host[0] ? "runs on " : "is created",
			   clone->host);
	}
	return buffer_to_owned_string(&text);
}

static char *format_new_domain_summary(const Gantry__Task *task, const char *made)
{
	struct buf text = {0};

	if (task->starts)
		buf_printf(&text, "%s is %s, and runs on %s", task->domain_name, made, task->clones[0]->host);
	else
		buf_printf(&text, "%s is %s; start it with 'clusterctl start %s'", task->domain_name, made,
			   task->domain_name);
	return buffer_to_owned_string(&text);
}

static char *format_task_summary(const Gantry__CtlTask *end)
{
	const Gantry__Task *task = end->task;
	const Gantry__Domain *d = end->domain;

	if (task->kind == GANTRY__TASK_KIND__TASK_KIND_MIGRATE)
		return format_migration_summary(task);
	if (task->kind == GANTRY__TASK_KIND__TASK_KIND_LIVE_UPDATE)
		return format_live_update_summary(task);
	if (task->kind == GANTRY__TASK_KIND__TASK_KIND_CLONE)
		return format_clone_task_summary(task);
	if (task->kind == GANTRY__TASK_KIND__TASK_KIND_BACKUP_RESTORE)
		return format_new_domain_summary(task, "restored");
	if (task->kind == GANTRY__TASK_KIND__TASK_KIND_CREATE)
		return format_new_domain_summary(task, "created");
	if (task->selftest)
		return selftest_view_summary(task);
	if (task->kind == GANTRY__TASK_KIND__TASK_KIND_VOLUME_VERIFY)
		return str_printf("the replicas of %s are equal%s%s", task->volume, *task->reason ? " now: " : "",
				  task->reason);
	if (task->kind == GANTRY__TASK_KIND__TASK_KIND_EXPORT ||
	    task->kind == GANTRY__TASK_KIND__TASK_KIND_VOLUME_EXPORT)
		return str_printf("%s is exported", task_target_object_name(task));
	if (task->kind == GANTRY__TASK_KIND__TASK_KIND_SAVE)
		return str_printf("%s is saved to %s", task->domain_name, task->volume);
	if (task->kind == GANTRY__TASK_KIND__TASK_KIND_VOLUME_MOVE)
		return str_printf("%s is now in pool %s", task->volume, task->move_to);
	if (task->kind == GANTRY__TASK_KIND__TASK_KIND_BACKUP)
		return str_printf("%s is backed up to %s", task->domain_name, task->repository);
	if (task->kind == GANTRY__TASK_KIND__TASK_KIND_CHANGE ||
	    task->kind == GANTRY__TASK_KIND__TASK_KIND_REPOSITORY_SYNC)
		return str_dup(task->reason);
	if (task->snapshot[0] != '\0')
		return format_snapshot_task_summary(task, d);
	if (d && d->host[0] != '\0')
		return str_printf("%s (ID %u) is %s on %s", d->spec->name, d->id,
				  pbjson_enum_to_string(&gantry__domain_state__descriptor, d->state), d->host);
	if (!d && task->import && task->import->target == GANTRY__IMPORT_TARGET__IMPORT_TARGET_VOLUME &&
	    !task->import->plan_only)
		return str_printf("%s is imported", task->volume);
	if (d && task->import)
		return str_printf("%s is %s", d->spec->name, d->is_template ? "now a template" : "defined");
	if (d)
		return str_printf("%s is %s", d->spec->name,
				  pbjson_enum_to_string(&gantry__domain_state__descriptor, d->state));
	return str_printf("task %" PRIu64 " is done%s%s", task->id, task->reason[0] ? ": " : "", task->reason);
}

char *task_result_summary_text(const Gantry__CtlTask *end)
{
	_cleanup_free_ char *summary = format_task_summary(end);
	struct buf text = {0};

	buf_printf(&text, "%s", summary);
	for (size_t i = 0; i < end->task->n_notes; i++)
		buf_printf(&text, "\n%s", end->task->notes[i]);
	return buffer_to_owned_string(&text);
}

/* ---- for programs */

static void set_task_json_string(json_t *json, const char *key, const char *text)
{
	json_object_set_new(json, key, json_string(text));
}

static void set_task_json_number(json_t *json, const char *key, uint64_t number)
{
	json_object_set_new(json, key, json_integer((json_int_t)number));
}

static void set_task_json_progress(json_t *json, const Gantry__MigrationProgress *p)
{
	static const Gantry__MigrationProgress none = GANTRY__MIGRATION_PROGRESS__INIT;

	p = p ? p : &none;
	set_task_json_number(json, "round", p->round);
	set_task_json_number(json, "total_bytes", p->total_bytes);
	set_task_json_number(json, "transferred_bytes", p->transferred_bytes);
	set_task_json_number(json, "remaining_bytes", p->remaining_bytes);
	set_task_json_number(json, "dirty_rate_bytes_per_s", p->dirty_rate_bytes_per_s);
	set_task_json_number(json, "throughput_bytes_per_s", p->throughput_bytes_per_s);
	set_task_json_number(json, "elapsed_ms", p->elapsed_ms);
	json_object_set_new(json, "expected_ms",
			    p->expected_ms ? json_integer((json_int_t)p->expected_ms) : json_null());
	set_task_json_number(json, "downtime_ms", p->downtime_ms);
	json_object_set_new(json, "post_copy", json_boolean(p->post_copy));
	set_task_json_string(json, "note", p->note);
}

static json_t *selftest_steps_to_json(const Gantry__Selftest *t)
{
	json_t *steps = json_array();

	for (size_t i = 0; i < t->n_steps; i++)
		json_array_append_new(steps,
				      stable_json_apply_api_schema(STABLE_SELFTEST_STEP,
								   pbjson_from_message(&t->steps[i]->base, true)));
	return steps;
}

json_t *task_progress_to_json(const Gantry__CtlTask *now)
{
	const Gantry__Task *task = now->task;
	json_t *json = json_object();

	set_task_json_number(json, "task", task->id);
	set_task_json_string(json, "kind", pbjson_enum_to_string(&gantry__task_kind__descriptor, task->kind));
	set_task_json_string(json, "domain", task->domain_name);
	set_task_json_string(json, "source", task->source);
	set_task_json_string(json, "destination", task->destination);
	set_task_json_string(json, "state", pbjson_enum_to_string(&gantry__task_state__descriptor, task->state));
	set_task_json_string(json, "reason", task->reason);
	if (task->snapshot[0] != '\0')
		set_task_json_string(json, "snapshot", task->snapshot);
	if (task->import && task->import->n_steps)
		set_task_json_string(json, "step", task->import->steps[task->import->n_steps - 1]);
	if (task->selftest)
		json_object_set_new(json, "steps", selftest_steps_to_json(task->selftest));
	if (now->progress && !now->ended && task->kind != GANTRY__TASK_KIND__TASK_KIND_MIGRATE)
		set_task_json_progress(json, now->progress);
	if (now->ended && task->figures)
		json_object_set_new(json, "figures", pbjson_from_message(&task->figures->base, true));
	if (task->kind != GANTRY__TASK_KIND__TASK_KIND_MIGRATE)
		return json;
	set_task_json_string(json, "stage", task_stage_to_string(task_migration_stage(now)));
	set_task_json_number(json, "stage_number", (uint64_t)task_migration_stage(now));
	if (!now->ended)
		set_task_json_progress(json, now->progress);
	return json;
}
