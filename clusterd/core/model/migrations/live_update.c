#include "clusterd/core/model/migrations/live_update.h"

#include <inttypes.h>
#include <stdio.h>

#include "clusterd/core/model/domains/model_run.h"
#include "clusterd/core/model/hosts/host_qemu.h"
#include "clusterd/core/model/migrations/migration_check.h"
#include "clusterd/core/model/model_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/cleanup.h"

#define OBSTACLE(status, ...) (snprintf(ret_why, ERR_TEXT_MAX, __VA_ARGS__), STATUS(status))
#define NOT_IN_PLACE ", so only a migration or a stop and start replaces its QEMU"

/* ---- which domains can be updated in place ---- */

static Gantry__Status check_is_idle(const struct model *m, const Gantry__Domain *d, const Gantry__Host *h,
				    char *ret_why)
{
	const Gantry__Task *task = model_domain_task(m, d);
	const Gantry__Volume *v = model__find_resizing_disk(m, d->spec) ?: model__find_restoring_disk(m, d->spec);
	char text[256];

	if (task)
		return OBSTACLE(RETRY, "it is %s: wait for it ('clusterctl task watch %" PRIu64 "')",
				model__describe_task(task, text, sizeof(text)), task->id);
	if (v)
		return OBSTACLE(RETRY, "volume '%s/%s' is being resized or restored: wait for that", v->pool, v->name);
	if (!model_is_host_ready(h))
		return OBSTACLE(RETRY, "%s or its agent does not answer: see 'clusterctl host list'", h->name);
	if (host_qemu_is_being_probed(h))
		return OBSTACLE(RETRY, "%s: %s; try again in a moment", h->name,
				host_qemu_blocker(h, text, sizeof(text)));
	return STATUS(OK);
}

/* The state of the guest's devices passes from one QEMU to the other as in a migration. */
static Gantry__Status check_state_can_move(const struct model *m, const Gantry__Domain *d, char *ret_why)
{
	struct migration_findings findings; /* not zeroed: it is large */

	if (*d->kept)
		return OBSTACLE(CONSTRAINT, "its guest has ended and is only kept for inspection: destroy it");
	if (d->spec->n_held)
		return OBSTACLE(CONSTRAINT,
				"it has a passthrough device (%s): detach that, or stop and start the domain",
				d->spec->held[0]->item);
	if (d->spec->n_shares)
		return OBSTACLE(CONSTRAINT, "it shares directories (share=)" NOT_IN_PLACE);
	if (d->spec->nomigrate)
		return OBSTACLE(CONSTRAINT,
				"its configuration has nomigrate: remove that, or stop and start the domain");
	findings.n = 0;
	findings.failed_only = true;
	findings.once_idle = false;
	migration_check_source(m, d, &findings);
	if (!findings.n)
		return STATUS(OK);
	snprintf(ret_why, ERR_TEXT_MAX, "%s", findings.v[0].text);
	return findings.v[0].status;
}

/* Both QEMUs exist for a moment, each with taps of its own. Only a host knows whether it runs vif-bridge. */
static Gantry__Status check_nics(const Gantry__DomainSpec *spec, char *ret_why)
{
	for (size_t i = 0; i < spec->n_nics; i++) {
		const Gantry__Nic *nic = spec->nics[i];

		if (*nic->ifname || *nic->script)
			return OBSTACLE(CONSTRAINT, "its NIC %s has %s=" NOT_IN_PLACE, nic->mac,
					*nic->ifname ? "vifname" : "script");
	}
	return STATUS(OK);
}

static Gantry__Status check_installed_qemu(const struct model *m, const Gantry__Domain *d, const Gantry__Host *h,
					   char *ret_why)
{
	char text[256];

	if (host_qemu_blocker(h, text, sizeof(text)) || host_qemu_component_blocker(m, h, d->spec, text, sizeof(text)))
		return OBSTACLE(CONSTRAINT, "%s: %s", h->name, text);
	if (run_blocker(model_domain_run(d), h, text, sizeof(text)))
		return OBSTACLE(CONSTRAINT, "%s: %s; repair that, or stop and start the domain", h->name, text);
	return STATUS(OK);
}

static Gantry__Status check_shared_memory(const struct model *m, const Gantry__Domain *d, char *ret_why)
{
	if (model_domain_run(d)->shared_memory)
		return STATUS(OK);
	if (run_wants_shared_memory(m, d->spec))
		return OBSTACLE(CONSTRAINT, "it has no shared memory until its next start, restore or migration");
	return OBSTACLE(CONSTRAINT,
			"it has no shared memory ('clusterctl edit %s gantry_live_update=1' provides that from its "
			"next start or migration on)",
			d->spec->name);
}

Gantry__Status live_update_check(const struct model *m, const Gantry__Domain *d, char ret_why[ERR_TEXT_MAX])
{
	const Gantry__Host *h = model_host(m, d->host);
	Gantry__Status status;

	*ret_why = '\0';
	if (!h)
		return OBSTACLE(CONSTRAINT, "it is %s, and gets the installed QEMU when it starts",
				model__domain_state_string(d->state));
	status = check_is_idle(m, d, h, ret_why) ?: check_state_can_move(m, d, ret_why);
	if (status == STATUS(OK))
		status = check_installed_qemu(m, d, h, ret_why) ?: check_nics(d->spec, ret_why);
	return status ?: check_shared_memory(m, d, ret_why);
}

bool live_update_is_due_in_roll(const Gantry__Roll *roll, const Gantry__Domain *d)
{
	return d->run && d->state != DOM(STOPPING) && d->owned_index < roll->step_index &&
	       d->live_update_index < roll->step_index;
}

/* ---- the task ---- */

/* The oldest updates of a host are active, so the queue needs no state. */
static bool is_queued(const struct model *m, const Gantry__Task *task)
{
	unsigned older = 0;

	MODEL_EACH (i, m, MODEL_SET_RUNNING) {
		const Gantry__Task *other = m->state->tasks[i];

		if (other == task || older == LIMIT_LIVE_UPDATES)
			break;
		older += other->kind == KIND(LIVE_UPDATE) && model_str_equal(other->source, task->source);
	}
	return older == LIMIT_LIVE_UPDATES;
}

Gantry__Task *live_update_active_task(const struct model *m, const Gantry__Domain *d)
{
	Gantry__Task *task = model_domain_task(m, d);

	return task && task->kind == KIND(LIVE_UPDATE) && !is_queued(m, task) ? task : NULL;
}

static int migrate_instead(struct model_apply *a, const Gantry__Domain *d, const Gantry__CmdLiveUpdateStart *c,
			   const char *why)
{
	Gantry__CmdMigrateStart migration = GANTRY__CMD_MIGRATE_START__INIT;
	_cleanup_free_ char *text = str_printf("%s migrates to %s instead: %s", d->spec->name, c->destination, why);

	migration.domain = d->spec->uuid;
	migration.destination = c->destination;
	migration.token = c->token;
	migration.why = text;
	return model__migrate_start(a, &migration);
}

int model__live_update_start(struct model_apply *a, const Gantry__CmdLiveUpdateStart *c)
{
	Gantry__Domain *d = model_domain(a->m, c->domain);
	char why[ERR_TEXT_MAX];
	Gantry__Status status;
	Gantry__Task *task;

	if (!d)
		return model__refuse(a, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", c->domain);
	status = live_update_check(a->m, d, why);
	if (status == STATUS(CONSTRAINT) && *c->destination && !c->in_place)
		return migrate_instead(a, d, c, why);
	if (status != STATUS(OK))
		return model__refuse(a, status, "domain '%s' cannot be updated: %s", d->spec->name, why);
	task = model__task_new(a, KIND(LIVE_UPDATE), d);
	task->created_index = a->index;
	pb_set_string(&task->source, d->host);
	pb_set_string(&task->old_qemu, d->run->qemu_version);
	a->result->task_id = task->id;
	pb_set_string(&a->result->uuid, d->spec->uuid);
	return 0;
}

int model__live_update_report(struct model_apply *a, const Gantry__CmdLiveUpdateReport *c)
{
	Gantry__Task *task = model_task(a->m, c->task_id);
	Gantry__Domain *d = task ? model_domain_by_uuid(a->m, task->domain_uuid) : NULL;

	if (!d || live_update_active_task(a->m, d) != task || !model_str_equal(d->host, c->host))
		return model__refuse(a, STATUS(RETRY), "task %" PRIu64 " is no live update that runs on %s", c->task_id,
				     c->host);
	if (*c->error) {
		model__task_end(a, task, task->cancel_requested ? TASK(CANCELLED) : TASK(FAILED),
				WHY_TEXT(a, c->error));
		return 0;
	}
	model__run_set_qemu(d, c->qemu_version, true);
	d->live_update_index = task->created_index;
	pb_set_string(&task->new_qemu, d->run->qemu_version);
	if (c->figures)
		task->figures = pb_clone(c->figures);
	model__task_end(a, task, TASK(DONE), NULL);
	return 0;
}

int model__live_update_cancel(struct model_apply *a, Gantry__Task *task)
{
	if (is_queued(a->m, task))
		model__task_end(a, task, TASK(CANCELLED), WHY(a, CANCELLED_UNBEGUN));
	else
		task->cancel_requested = true;
	return 0;
}

void model__live_update_ended(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d)
{
	bool failed = task->state == TASK(FAILED);

	/* The next one in the queue changes the goal of another domain. */
	if (a->m->own_host && model_str_equal(a->m->own_host, task->source))
		model__mark_host_dirty(a);
	if (task->state == TASK(DONE))
		model__log_event(a, INFO, "domain", task->domain_name, "live-update-done",
				 "task %" PRIu64 ": %s on %s was updated from QEMU %s to %s%s", task->id,
				 task->domain_name, task->source, task->old_qemu, task->new_qemu,
				 task->cancel_requested ? "; the request to cancel came too late" : "");
	else
		model__log_event(a, failed ? ERROR : INFO, "domain", task->domain_name,
				 failed ? "live-update-failed" : "live-update-cancelled",
				 "task %" PRIu64 ", live update of %s on %s: %s", task->id, task->domain_name,
				 task->source, WHY_OF(a, task)->text);
}
