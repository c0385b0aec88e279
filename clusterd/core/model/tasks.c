/* The tasks of the cluster: their beginning and end. task_kinds.h has the differences between the kinds. */
#include <assert.h>
#include <stdio.h>

#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/model_internal.h"
#include "clusterd/core/model/task_kinds.h"
#include "lib/spec/spec.h"

#define FACTS(...)                                                                                                     \
	{                                                                                                              \
		__VA_ARGS__                                                                                            \
	}
#define ENTRY(kind, facts, ...) [KIND(kind)] = FACTS facts,
static const struct task_facts kinds[] = {TASK_KINDS(ENTRY)};

const struct task_facts *model_task_traits(const Gantry__Task *task)
{
	return &kinds[task ? task->kind : KIND(NONE)];
}

static void prune_finished_tasks(const struct model *m)
{
	Gantry__ClusterModel *s = m->state;
	size_t ended = s->n_tasks > LIMIT_TASKS_KEPT ? s->n_tasks - model__count_running_tasks(m) : 0;

	for (size_t i = 0; ended > LIMIT_TASKS_KEPT && i < s->n_tasks;) {
		if (s->tasks[i]->state == TASK(RUNNING)) {
			i++;
			continue;
		}
		PB_REMOVE(s, tasks, i);
		model__index_tasks_shifted(m, i, false);
		ended--;
	}
}

Gantry__Task *model__task_new(struct model_apply *a, Gantry__TaskKind kind, Gantry__Domain *d)
{
	Gantry__Task *task = PB_NEW(Gantry__Task, gantry__task__init);
	const Gantry__Host *by = model_host_by_node_id(a->m, a->cmd->proposer);

	assert(!d || !model_domain_task(a->m, d));
	task->id = a->s->next_task_id++;
	task->kind = kind;
	task->project_id = d ? d->project_id : a->project_id;
	task->created_ms = a->cmd->time_ms;
	pb_set_string(&task->requested_by, by ? by->name : "");
	if (d) {
		pb_set_string(&task->domain_uuid, d->spec->uuid);
		pb_set_string(&task->domain_name, d->spec->name);
		d->task_id = task->id;
		model__index_domain_changed(a->m, d);
	}
	PB_APPEND(a->s, tasks, task);
	model__index_tasks_shifted(a->m, a->s->n_tasks - 1, true);
	prune_finished_tasks(a->m);
	return task;
}

void model__task_end(struct model_apply *a, Gantry__Task *task, Gantry__TaskState state, const struct why *why)
{
	Gantry__Domain *d = *task->domain_uuid ? model_domain_by_uuid(a->m, task->domain_uuid) : NULL;
	const struct task_kind *kind = &a->kinds[task->kind];
	uint64_t id = task->id;

	assert(task->state == TASK(RUNNING) && state != TASK(RUNNING));
	task->state = state;
	model__index_task_ended(a->m, task);
	task->ended_ms = a->cmd->time_ms;
	if (state == TASK(DONE) && !a->done_task)
		a->done_task = id;
	KEEP_WHY(task, why);
	/* The one-time token is no longer needed. */
	pb_set_bytes(&task->token, NULL, 0);
	/* A new task may remove this one from the model. */
	if (kind->ended)
		kind->ended(a, task, d);
	a->autostarts_due |= !d || d->autostart_deferred;
	if (d && d->task_id == id)
		d->task_id = 0;
	if (d && d->memory_task_id == id)
		d->memory_task_id = 0;
}

void model__tasks_host_died(struct model_apply *a, const char *host)
{
	for (size_t i = 0; i < a->s->n_tasks; i++) {
		Gantry__Task *task = a->s->tasks[i];
		uint64_t id = task->id;

		if (task->state == TASK(RUNNING) && a->kinds[task->kind].host_died)
			a->kinds[task->kind].host_died(a, task, host);
		/* The end of a task may have removed older ones. */
		while (i > 0 && (i >= a->s->n_tasks || a->s->tasks[i]->id > id))
			i--;
	}
}

bool model__domain_state_completes_task(const Gantry__Task *task, Gantry__DomainState state)
{
	return model_task_traits(task)->done & 1u << state;
}

const char *model__describe_task(const Gantry__Task *task, char *buf, size_t size)
{
	const char *doing = model_task_traits(task)->doing;

	snprintf(buf, size, "%s%s by task %llu", doing ? doing : "locked",
		 task->kind == KIND(MIGRATE) ? task->destination : "", (unsigned long long)task->id);
	return buf;
}

const char *model__lost_host_hint(const struct model_apply *a, const Gantry__Domain *d, char ret[MODEL_HINT_MAX])
{
	const Gantry__Host *h = model_host(a->m, d->host);

	*ret = '\0';
	if (h && (h->state == HOST(LOST) || h->state == HOST(FENCING)))
		snprintf(ret, MODEL_HINT_MAX,
			 ". Its host %s is %s, and may still run it: check that machine, and once it is off, run "
			 "'clusterctl fence confirm %s'",
			 h->name, model_host_state_string(h->state), h->name);
	else if (h && h->state == HOST(ONLINE) && !h->agent_connected)
		snprintf(ret, MODEL_HINT_MAX,
			 ". The agent of its host %s does not answer, and the domain may still run there: see "
			 "gantry-agent on that host",
			 h->name);
	return ret;
}

/* Tells the user to wait for the other task. */
int model__refuse_domain_busy(struct model_apply *a, const Gantry__Domain *d, const Gantry__Task *task)
{
	char doing[LIMIT_NAME_CHARS + 64], way_on[MODEL_HINT_MAX];

	model__describe_task(task, doing, sizeof(doing));
	/* The domain has no host yet and may never get one. */
	if (!*d->host)
		return model__refuse(a, STATUS(RETRY),
				     "domain '%s' is %s: wait for it ('clusterctl task watch %llu'), or power the "
				     "domain off ('clusterctl destroy %s')",
				     d->spec->name, doing, (unsigned long long)task->id, d->spec->name);
	return model__refuse(a, STATUS(RETRY), "domain '%s' is %s: wait for it ('clusterctl task watch %llu')%s",
			     d->spec->name, doing, (unsigned long long)task->id, model__lost_host_hint(a, d, way_on));
}

int model__refuse_blockcopy_if_iothreads(struct model_apply *a, const Gantry__Domain *d)
{
	if (!d || !d->spec->io_threads || !*d->host || d->disks_only)
		return 0;
	return model__refuse(a, STATUS(CONSTRAINT), "domain '%s': " SPEC_IOTHREADS_BLOCKER, d->spec->name);
}

int model__refuse_unknown_task(struct model_apply *a, uint64_t id)
{
	return model__refuse(a, STATUS(NO_SUCH), "no task %llu; see 'clusterctl task list'", (unsigned long long)id);
}

int model__refuse_task_cancel(struct model_apply *a, const Gantry__Task *task)
{
	return model__refuse(a, STATUS(CONSTRAINT),
			     "task %llu cannot be cancelled: wait for it with 'clusterctl task watch'%s%s",
			     (unsigned long long)task->id,
			     *task->domain_name ? "; to stop the domain: clusterctl destroy " : "", task->domain_name);
}

int model__task_cancel(struct model_apply *a, const Gantry__CmdTaskCancel *c)
{
	Gantry__Task *task = model_task(a->m, c->task_id);

	if (!task)
		return model__refuse_unknown_task(a, c->task_id);
	a->result->task_id = task->id;
	if (task->state != TASK(RUNNING))
		return model__refuse(a, STATUS(CONSTRAINT), "task %llu has ended already",
				     (unsigned long long)task->id);
	return a->kinds[task->kind].cancel ? a->kinds[task->kind].cancel(a, task) : model__refuse_task_cancel(a, task);
}

void model__task_preempt(struct model_apply *a, const Gantry__Domain *d)
{
	Gantry__Task *task = model_domain_task(a->m, d);

	if (model_task_is_preemptible(task))
		model__task_end(a, task, TASK(CANCELLED), WHY(a, BACKUP_PREEMPTED));
}

const Gantry__Task *model__find_backup_restore_task(const struct model *m, const Gantry__Domain *d)
{
	for (size_t i = 0; i < m->state->n_tasks; i++) {
		const Gantry__Task *task = m->state->tasks[i];

		if (task->kind == KIND(BACKUP_RESTORE) && task->state == TASK(RUNNING) &&
		    task->clones[0]->state == GANTRY__CLONE_STATE__CLONE_STATE_MAKING &&
		    model_str_equal(task->clones[0]->uuid, d->spec->uuid))
			return task;
	}
	return NULL;
}

void model__task_add_note(struct model_apply *a, Gantry__Task *task, Gantry__EventSeverity severity, const char *format,
			  ...)
{
	char text[ERR_TEXT_MAX];
	va_list args;

	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	pb_string_append(&task->notes, &task->n_notes, text);
	model__log_event(a, severity, "domain", task->domain_name, "task-note", "task %llu, %s: %s",
			 (unsigned long long)task->id, task->domain_name, text);
}
