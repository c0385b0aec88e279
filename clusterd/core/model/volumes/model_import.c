#include "clusterd/core/model/volumes/model_import.h"

#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/cleanup.h"

#define BODY(x) GANTRY__COMMAND__BODY_##x

static bool is_running_import(const Gantry__Task *task)
{
	return task && task->import && task->state == TASK(RUNNING);
}

/* Access control finds the pool in Task.volume. */
static void set_import_name(Gantry__Task *task, const char *pool, const char *name)
{
	_cleanup_free_ char *volume = str_printf("%.*s/%s", (int)strcspn(pool, "/"), pool, name);

	if (*pool)
		pb_set_string(&task->volume, volume);
	if (task->import->target != GANTRY__IMPORT_TARGET__IMPORT_TARGET_VOLUME)
		pb_set_string(&task->domain_name, name);
}

static int check_import_limits(struct model_apply *a, const char *host)
{
	size_t all = 0, of_project = 0;

	for (size_t i = 0; i < a->s->n_tasks; i++) {
		const Gantry__Task *task = a->s->tasks[i];

		if (!is_running_import(task) || task->import->exited || !model_str_equal(task->destination, host))
			continue;
		all++;
		of_project += a->project_id && task->project_id == a->project_id;
	}
	if (all < LIMIT_IMPORTS && of_project < LIMIT_IMPORTS / 2)
		return 0;
	return model__refuse(a, STATUS(RETRY),
			     "%s runs %zu imports%s, which is the limit: wait for one, or use another host", host,
			     all < LIMIT_IMPORTS ? of_project : all, all < LIMIT_IMPORTS ? " of this project" : "");
}

static void prune_import_details(const Gantry__ClusterModel *s)
{
	size_t ended = 0;

	for (size_t i = s->n_tasks; i-- > 0;) {
		Gantry__Import *import = s->tasks[i]->import;

		if (!import || s->tasks[i]->state == TASK(RUNNING) || ++ended < LIMIT_IMPORT_PLANS_KEPT)
			continue;
		gantry__import_plan__free_unpacked(TAKE_PTR(import->plan), NULL);
		pb_set_string_array(&import->steps, &import->n_steps, NULL, 0);
	}
}

int model__import_start(struct model_apply *a, const Gantry__CmdImportStart *c)
{
	const Gantry__Host *h = model_host_by_node_id(a->m, a->cmd->proposer);
	Gantry__Task *task;

	if (!h || h->state != HOST(ONLINE))
		return model__refuse(a, STATUS(RETRY), "the host of this import is not online: use another one");
	if (*c->name && !model__name_ok(c->name))
		return model__refuse(a, STATUS(BAD_DATA),
				     "invalid name '%.60s': use letters, digits and . _ - + : @, at most %d characters",
				     c->name, LIMIT_NAME_CHARS);
	/* A plan lists this with all else that is missing. */
	if (*c->pool && !model_pool(a->m, c->pool) && !(c->plan_only && model__name_ok(c->pool)))
		return model__refuse(a, STATUS(NO_SUCH), "no pool '%.60s'; see 'clusterctl pool list'", c->pool);
	if (check_import_limits(a, h->name))
		return (int)a->result->status;
	prune_import_details(a->s);
	task = model__task_new(a, KIND(IMPORT), NULL);
	task->import = PB_NEW(Gantry__Import, gantry__import__init);
	task->import->target = c->target;
	task->import->plan_only = c->plan_only;
	pb_set_string(&task->import->source, c->source);
	pb_set_string(&task->import->job, c->job);
	pb_set_string(&task->destination, h->name);
	set_import_name(task, c->pool, c->name);
	a->result->task_id = task->id;
	return 0;
}

/* ---- its commands */

int model__admit_import_command(struct model_apply *a)
{
	const Gantry__Task *task = a->cmd->import_task ? model_task(a->m, a->cmd->import_task) : NULL;

	if (!a->cmd->import_task || (is_running_import(task) && !task->import->exited && !task->import->plan_only &&
				     !task->cancel_requested && !task->committed))
		return 0;
	return model__refuse(a, STATUS(CONSTRAINT), "import task %llu can create nothing any more",
			     (unsigned long long)a->cmd->import_task);
}

static void keep_imported_volumes(struct model_apply *a, const Gantry__Task *task)
{
	for (size_t i = 0; i < a->s->n_volumes; i++)
		if (a->s->volumes[i]->import_task == task->id)
			a->s->volumes[i]->import_task = 0;
}

/* From now on the import can neither be cancelled nor lose its volumes. */
static void commit_import(struct model_apply *a, Gantry__Task *task)
{
	task->committed = true;
	keep_imported_volumes(a, task);
}

void model__import_command_applied(struct model_apply *a)
{
	const Gantry__Command *c = a->cmd;
	Gantry__Task *task = model_task(a->m, c->import_task), *part = model_task(a->m, a->result->task_id);
	const Gantry__DomainSpec *spec = c->body_case == BODY(DOMAIN_CREATE)	 ? c->domain_create->spec
					 : c->body_case == BODY(TEMPLATE_CREATE) ? c->template_create->spec
										 : NULL;

	if (spec) {
		pb_set_string(&task->domain_uuid, spec->uuid);
		pb_set_string(&task->domain_name, spec->name);
		if (task->import->target != GANTRY__IMPORT_TARGET__IMPORT_TARGET_VOLUME)
			set_import_name(task, task->volume, spec->name);
		commit_import(a, task);
	}
	if (part && part->kind == KIND(CREATE)) {
		part->part_of = task->id;
		for (size_t i = 0; i < part->n_notes; i++)
			pb_string_append(&task->notes, &task->n_notes, part->notes[i]);
	} else if (part && part->kind == KIND(VOLUME_CREATE)) {
		part->part_of = task->id;
		for (size_t i = 0; i < a->s->n_volumes; i++)
			if (a->s->volumes[i]->task_id == part->id)
				a->s->volumes[i]->import_task = task->id;
	}
}

/* ---- its end */

static void record_import_exit(struct model_apply *a, Gantry__Task *task, Gantry__Status status, const struct why *why)
{
	task->import->exited = a->clones_changed = true;
	task->import->status = task->cancel_requested ? STATUS(FAILED) : status;
	KEEP_WHY(task, task->cancel_requested ? WHY(a, CANCELLED) : why);
	if (task->import->status == STATUS(OK))
		commit_import(a, task);
}

static void add_import_step(Gantry__Import *import, const char *step)
{
	if (import->n_steps == LIMIT_IMPORT_STEPS) {
		free(import->steps[0]);
		pb_array_remove(&import->steps, &import->n_steps, 0);
	}
	pb_string_append(&import->steps, &import->n_steps, step);
	import->step_count++;
}

int model__import_report(struct model_apply *a, const Gantry__CmdImportReport *c)
{
	Gantry__Task *task = model_task(a->m, c->task_id);

	if (!is_running_import(task) || task->import->exited)
		return model__refuse(a, STATUS(CONSTRAINT), "task %llu is no import that runs",
				     (unsigned long long)c->task_id);
	if (strlen(c->step) > LIMIT_PATH_CHARS || gantry__cmd_import_report__get_packed_size(c) > LIMIT_SPEC_BYTES)
		return model__refuse(a, STATUS(BAD_DATA), "the plan of the import has more than %u bytes",
				     LIMIT_SPEC_BYTES);
	if (c->keep_volumes && !task->cancel_requested)
		keep_imported_volumes(a, task);
	if (*c->step)
		add_import_step(task->import, c->step);
	if (c->plan) {
		gantry__import_plan__free_unpacked(task->import->plan, NULL);
		task->import->plan = pb_clone(c->plan);
	}
	if (c->plan && c->plan->spec && model__name_ok(c->plan->spec->name))
		set_import_name(task, task->volume, c->plan->spec->name);
	/* Without a status of its own, the program was killed. That cannot undo a domain. */
	if (c->exited && task->committed && c->status == STATUS(UNAVAILABLE))
		record_import_exit(a, task, STATUS(OK), NULL);
	else if (c->exited)
		record_import_exit(a, task, c->status, WHY_TEXT(a, c->reason));
	return 0;
}

int model__import_cancel(struct model_apply *a, Gantry__Task *task)
{
	/* Its image is complete, and it waits for the domain that is made of it. */
	MODEL_EACH (i, a->m, MODEL_SET_RUNNING)
		if (a->s->tasks[i]->part_of == task->id && a->s->tasks[i]->kind == KIND(CREATE))
			return model__clone_cancel(a, a->s->tasks[i]);
	if (task->committed || task->import->exited)
		return model__refuse_task_cancel(a, task);
	task->cancel_requested = a->clones_changed = true;
	return 0;
}

int model__volume_import_cancel(struct model_apply *a, Gantry__Task *task)
{
	MODEL_EACH (i, a->m, MODEL_SET_VOLUMES)
		if (a->s->volumes[i]->task_id == task->id && a->s->volumes[i]->file)
			return model__export_cancel(a, task);
	return model__refuse_task_cancel(a, task);
}

static void abandon_import(struct model_apply *a, Gantry__Task *task, const struct why *why)
{
	record_import_exit(a, task, task->committed ? STATUS(OK) : STATUS(FAILED), task->committed ? NULL : why);
}

void model__import_host_died(struct model_apply *a, Gantry__Task *task, const char *host)
{
	a->clones_changed = true;
	if (!task->import->exited && model_str_equal(task->destination, host))
		abandon_import(a, task, WHY(a, HOST_DIED));
}

bool model_is_host_copying_images(const struct model *m, const char *host)
{
	MODEL_EACH (i, m, MODEL_SET_RUNNING) {
		const Gantry__Task *task = m->state->tasks[i];

		if (task->state == TASK(RUNNING) && model_str_equal(task->destination, host) &&
		    (task->import || task->kind == KIND(VOLUME_CREATE) || task->kind == KIND(EXPORT) ||
		     task->kind == KIND(VOLUME_EXPORT)))
			return true;
	}
	return false;
}

static void discard_imported_volume(struct model_apply *a, Gantry__Volume *v)
{
	if (v->state == VOL(CREATING))
		v->give_up = true;
	else if (model__is_volume_unused(a->m, v))
		model__start_volume_deletion(a, v, NULL);
	else if (v->state != VOL(DELETING))
		v->import_task = 0; /* a user has taken it */
	/* The end of a subtask advances the imports. */
	if (v->state == VOL(DELETING))
		model_task(a->m, v->task_id)->part_of = v->import_task;
	model__mark_host_dirty(a);
}

/* So the same import can be repeated at once. What only a dead host reaches is deleted when that is back. */
static bool import_waits_for_deletion(const struct model *m, const Gantry__Task *task)
{
	for (size_t i = 0; i < m->state->n_volumes; i++) {
		const Gantry__Volume *v = m->state->volumes[i];

		if (v->import_task == task->id && !model_volume_waits_for_host(m, v))
			return true;
	}
	return false;
}

static void end_import(struct model_apply *a, Gantry__Task *task)
{
	const struct why *why = WHY_OF(a, task);
	bool failed = task->import->status != STATUS(OK) && !task->cancel_requested;

	if (failed && !task->import->plan_only)
		model__log_event(a, ERROR, "host", task->destination, "import-failed", "import of %s failed: %s",
				 task->import->source, why->text);
	model__task_end(a, task, failed ? TASK(FAILED) : task->cancel_requested ? TASK(CANCELLED) : TASK(DONE), why);
}

/* Only a member reports the exit, and a host in maintenance can be off for weeks without being declared dead. */
static void give_up_orphaned_import(struct model_apply *a, Gantry__Task *task)
{
	const Gantry__Host *h = model_host(a->m, task->destination);

	if (!h)
		abandon_import(a, task, WHY(a, HOST_REMOVED));
	else if (h->worker)
		abandon_import(a, task, WHY_TEXT(a, "its host has become a worker: import it again"));
	else if (task->cancel_requested && h->state != HOST(ONLINE))
		abandon_import(a, task, WHY(a, CANCELLED));
}

void model__advance_imports(struct model_apply *a)
{
	for (size_t i = 0; i < a->s->n_tasks; i++)
		if (is_running_import(a->s->tasks[i]) && !a->s->tasks[i]->import->exited)
			give_up_orphaned_import(a, a->s->tasks[i]);
	for (size_t i = 0; i < a->s->n_volumes; i++) {
		Gantry__Volume *v = a->s->volumes[i];
		const Gantry__Task *task = v->import_task ? model_task(a->m, v->import_task) : NULL;

		if (v->import_task && (!is_running_import(task) || task->import->exited || task->cancel_requested))
			discard_imported_volume(a, v);
	}
	for (size_t i = 0; i < a->s->n_tasks; i++) {
		Gantry__Task *task = a->s->tasks[i];

		if (is_running_import(task) && task->import->exited && !import_waits_for_deletion(a->m, task))
			end_import(a, task);
	}
}
