/* Saving a guest into an image, and restoring it (agent/daemon/guest/domain_save.c, domain_restore.c). No data is
 * copied: what counts is how long it takes, and that it ends whatever happens. */
#include <errno.h>
#include <stdlib.h>

#include "lib/base/limits.h"
#include "tests/sim/sim_agent_internal.h"

constexpr uint64_t STEP_US = 500 * MS;

void images_apply_goal(struct sim_domain *d, const Gantry__DomainGoal *g)
{
	d->dirty |= d->image.task || g->save || g->restore;
	d->image.save.task_id = g->save ? g->save->task_id : 0;
	d->image.restore.used_generation = g->restore ? g->restore->used_generation : 0;
	d->goal.save = g->save ? &d->image.save : NULL;
	d->goal.restore = g->restore ? &d->image.restore : NULL;
	d->goal.restore_task = g->restore_task;
}

static void end_transfer(struct sim *s, struct sim_domain *d, bool ok)
{
	sim_trace(s, "%s: the %s of %s %s", d->agent->host->name, d->image.restores ? "restore" : "save", d->shape.name,
		  ok ? "is complete" : "fails");
	d->image.done = ok;
	d->image.failed = !ok;
	if (!ok && d->image.restores && d->life.actual == ACTUAL_STARTING)
		domain_handle_event(
			s, d, (struct life_event){.kind = LIFE_START_FAILED, .rc = -ETIME, .text = "no data arrives"});
	domain_changed(s, d);
}

static void on_step(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct sim_domain *d;
	const struct sim_vm *vm;

	AGENT_EVENT(on_step);
	for (d = h->agent->domains; d && !(d->image.task && d->image.no == arg); d = d->next)
		;
	if (!d)
		return;
	vm = domain_vm(d);
	if (vm && !vm->q.hung && vm->q.phase != QEMU_RUNNING && (!d->shape.n_volumes || host_reaches_pool(s, h))) {
		d->image.moved_us = s->now_us;
		d->image.done_us += STEP_US;
		d->agent->report_now = true;
	}
	if (!vm || s->now_us - d->image.moved_us >= LIMIT_IMAGE_SILENT_MS * MS)
		end_transfer(s, d, false);
	else if (d->image.done_us > 2 * SECOND + 2 * sim_copy_us(s, d->shape.memory_bytes))
		end_transfer(s, d, true);
	else
		agent_schedule(s, h->agent, STEP_US, on_step, arg, NULL);
}

static void begin_transfer(struct sim *s, struct sim_domain *d, uint64_t task, bool restores)
{
	d->image.task = task;
	d->image.no = ++s->seq;
	d->image.restores = restores;
	d->image.done = d->image.failed = false;
	d->image.moved_us = s->now_us;
	d->image.done_us = 0;
	agent_schedule(s, d->agent, STEP_US, on_step, d->image.no, NULL);
}

bool images_are_in_transfer(const struct sim *s)
{
	for (unsigned i = 1; i <= s->o.hosts; i++) {
		if (!agent_is_running(&s->host[i]))
			continue;
		for (const struct sim_domain *d = s->host[i].agent->domains; d; d = d->next)
			if (d->image.task && !d->image.done && !d->image.failed &&
			    s->now_us - d->image.moved_us <= STEP_US)
				return true;
	}
	return false;
}

/* ---- saves ---- */

static void begin_save(struct sim *s, struct sim_domain *d, uint64_t task)
{
	struct sim_vm *vm = domain_vm(d);
	bool interrupted = vm->save_task == task; /* by a restart of the agent */

	if (!interrupted &&
	    (!domain_life_is_ready_for_job(&d->life, JOB_SAVE, d->qmp_ready, false) ||
	     job_find_blocking_job(&d->life.run.jobs, (struct job_requests){d->life.goal, NULL}, JOB_SAVE) != JOB_NONE))
		return;
	check_guest_stop_harm(s, vm, "saved");
	d->life.run.jobs.active[JOB_SAVE] = true;
	domain_handle_event(s, d, (struct life_event){.kind = LIFE_SAVES});
	vm->save_task = task;
	begin_transfer(s, d, task, false);
	if (interrupted) {
		d->image.no = 0;
		end_transfer(s, d, false);
	} else {
		domain_send_vm_command(s, d, VM_RESTOP);
	}
}

static void reconcile_save(struct sim *s, struct sim_domain *d, const Gantry__SavedImage *wanted)
{
	if (d->image.task && (!wanted || wanted->task_id != d->image.task)) {
		d->image.task = 0;
		d->life.run.jobs.active[JOB_SAVE] = false;
		domain_handle_event(s, d, (struct life_event){.kind = LIFE_SAVE_OVER});
	}
	if (wanted && !d->image.task && domain_vm(d) &&
	    (d->life.actual == ACTUAL_RUNNING || d->life.actual == ACTUAL_PAUSED))
		begin_save(s, d, wanted->task_id);
}

/* ---- restores ---- */

void restore_begin(struct sim *s, struct sim_domain *d)
{
	/* If it was cancelled while QEMU started, the next pass ends it. */
	begin_transfer(s, d, d->goal.restore_task ?: UINT64_MAX, true);
}

static void reconcile_restore(struct sim *s, struct sim_domain *d, const Gantry__SavedImage *image)
{
	if (d->life.actual != ACTUAL_STARTING) {
		d->image.task = 0;
	} else if (!image) {
		domain_handle_event(
			s, d,
			(struct life_event){.kind = LIFE_END, .end = END_STOPPED, .text = "its restore was cancelled"});
	} else if (d->image.done && image->used_generation == d->life.generation) {
		d->image.task = 0;
		domain_handle_event(s, d, (struct life_event){.kind = LIFE_RESTORED});
	}
}

/* ---- the agent ---- */

void images_pass(struct sim *s, struct sim_domain *d)
{
	const Gantry__DomainGoal *goal = d->has_goal && d->goal.generation == d->life.generation ? &d->goal : NULL;

	if (d->image.task && d->image.restores)
		reconcile_restore(s, d, goal ? goal->restore : NULL);
	else
		reconcile_save(s, d, goal ? goal->save : NULL);
}

void images_take_goals(struct sim_agent *a, const Gantry__AgentGoals *goals)
{
	if (a->removed_image)
		gantry__saved_image__free_unpacked(a->removed_image, NULL);
	a->removed_image = goals && goals->n_images_to_remove ? pb_clone(goals->images_to_remove[0]) : NULL;
}

static Gantry__ImageReport *add_report(Gantry__AgentReport *report, uint64_t task)
{
	Gantry__ImageReport *r = PB_NEW(Gantry__ImageReport, gantry__image_report__init);

	r->task_id = task;
	PB_APPEND(report, images, r);
	return r;
}

void images_report(const struct sim_agent *a, Gantry__AgentReport *report)
{
	Gantry__ImageReport *r;

	for (const struct sim_domain *d = a->domains; d; d = d->next) {
		if (!d->image.task)
			continue;
		r = add_report(report, d->image.task);
		r->loaded = d->image.restores && d->image.done;
		r->saved = !d->image.restores && d->image.done;
		r->failed = !d->image.restores && d->image.failed;
		r->size_bytes = r->saved ? d->shape.memory_bytes : 0;
	}
	if (!a->removed_image)
		return;
	r = add_report(report, a->removed_image->task_id);
	r->gone = true;
	pb_set_string(&r->place, a->removed_image->place);
}
