#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "clusterd/core/model/domains/placement.h"
#include "lib/cluster/firmware_store.h"
#include <stdio.h>

static int refuse_unknown_domain(struct model_apply *a, const char *key)
{
	return model__refuse(a, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", key);
}

int model__domain_reset_nvram(struct model_apply *a, const Gantry__CmdDomainResetNvram *c)
{
	Gantry__Domain *d = model_domain(a->m, c->domain);

	if (!d)
		return refuse_unknown_domain(a, c->domain);
	if (!firmware_has_nvram_store(d->spec))
		return model__refuse(a, STATUS(CONSTRAINT), "domain '%s' does not boot with UEFI, and has no NVRAM",
				     d->spec->name);
	if (*d->host || model_saved_image_of_domain(a->m, d))
		return model__refuse(a, STATUS(CONSTRAINT), "domain '%s' is %s: shut it down first", d->spec->name,
				     *d->host ? model__domain_state_string(d->state) : "saved");
	if (!c->force)
		return model__refuse(
			a, STATUS(NEEDS_FORCE),
			"domain '%s' would lose its boot entries and Secure Boot keys%s: --yes confirms that",
			d->spec->name, d->spec->tpm ? ", and its TPM with all keys in it, such as BitLocker's" : "");
	d->nvram = NVRAM(RESET);
	model__log_event(a, WARNING, "domain", d->spec->name, "nvram-reset",
			 "%s gets new UEFI variables%s at its next start", d->spec->name,
			 d->spec->tpm ? " and a new TPM" : "");
	return 0;
}

/* ---- start, stop, pause ---------------------------------------------------------- */

/* paused: the guest waits for 'unpause'. A start by the leader replaces the autostart with the domain's host. */
static int apply_start_options(struct model_apply *a, Gantry__Domain *d, int rc, bool paused)
{
	if (rc)
		return rc;
	if (paused)
		d->goal = GOAL(PAUSED);
	model_domain_task(a->m, d)->with_host = a->cmd->epoch != 0;
	return 0;
}

int model__domain_start(struct model_apply *a, const Gantry__CmdDomainStart *c)
{
	Gantry__Domain *d = model_domain(a->m, c->domain);
	Gantry__Task *task;
	Gantry__SavedImage *saved;
	const char *wanted;
	int rc;

	if (!d)
		return refuse_unknown_domain(a, c->domain);
	pb_set_string(&a->result->uuid, d->spec->uuid);
	if (a->cmd->epoch && !d->ended_by_host)
		return model__refuse(a, STATUS(RETRY), "domain '%s' no longer waits for its host", d->spec->name);
	wanted = *c->host ? c->host : d->next_host;
	task = model_domain_task(a->m, d);
	if (task && !model__is_unplaced_autostart(d, task))
		return model__refuse_domain_busy(a, d, task);
	if (*d->host)
		return model__refuse(a, STATUS(EXISTS), "domain '%s' is %s on %s already", d->spec->name,
				     model__domain_state_string(d->state), d->host);
	if (d->state == DOM(WAITING) && !task)
		return model__refuse(a, STATUS(RETRY), "domain '%s' waits for a host already: %s", d->spec->name,
				     WHY_OF(a, d)->text);
	rc = model__refuse_if_template(a, d);
	if (!rc)
		rc = model__refuse_if_half_reverted(a, d);
	if (!rc)
		rc = model__check_domain_volumes_usable(a, d->spec);
	saved = c->discard ? NULL : model_saved_image_of_domain(a->m, d);
	if (!rc && saved)
		return apply_start_options(a, d, model__start_from_saved_image(a, d, saved, wanted), c->paused);
	if (!rc)
		rc = model__check_domain_start(a, d->spec, wanted, c->to_cordoned);
	if (rc)
		return rc;
	if (task)
		model__cancel_domain_autostart(a, d, task, NULL);
	model__discard_domain_saved_state(a, d);
	model__apply_pending_edits(a, d);
	model__domain_begin_start(a, d, KIND(START), wanted)->to_cordoned = c->to_cordoned;
	return apply_start_options(a, d, 0, c->paused);
}

/* Creates a task that is already complete. */
static int add_completed_task(struct model_apply *a, Gantry__Domain *d, Gantry__TaskKind kind, const struct why *why)
{
	Gantry__Task *task = model__task_new(a, kind, d);

	a->result->task_id = task->id;
	model__task_end(a, task, TASK(DONE), why);
	return 0;
}

/* Stops a domain that runs nowhere: cancels its start, or acknowledges its crash, failure or quarantine. */
static int stop_unplaced_domain(struct model_apply *a, Gantry__Domain *d, Gantry__Task *task, const char *how)
{
	if (task && (task->restores || task->kind == KIND(EXPORT)))
		return model__refuse_domain_busy(a, d, task);
	if (task)
		model__task_end(a, task, TASK(CANCELLED), WHY(a, DOMAIN_STOPPED));
	d->goal = GOAL(STOPPED);
	pb_set_string(&d->stop_how, how);
	model__forget_down_state(d);
	d->quarantined = false;
	if (d->state != DOM(STOPPED)) {
		model__set_domain_state(a, d, DOM(STOPPED), "", d->generation, NULL);
		model__log_event(a, INFO, "domain", d->spec->name, "domain-stopped",
				 "%s is stopped; it was not running", d->spec->name);
	}
	return add_completed_task(a, d, KIND(STOP), WHY(a, RAN_NOWHERE));
}

/* Returns whether a stop may cancel the domain's task. */
static int check_stop_may_cancel_task(struct model_apply *a, const Gantry__Domain *d, const Gantry__Task *task,
				      bool destroy)
{
	/* The guest is paused and its memory is in the image, so it must not continue, not even to shut down. */
	if (task && task->kind == KIND(SAVE) && !destroy && !model__saved_image_being_written(a->m, d))
		return model__refuse_domain_busy(a, d, task);
	/* After COMMIT a post-copy migration may take long, and the guest runs normally. */
	if (!task || task->kind != KIND(MIGRATE) || model__migration_is_queued(task) ||
	    (task->committed && task->post_copy))
		return 0;
	/* The new host continues the guest in a moment, but may also have failed. */
	if (task->committed && !destroy)
		return model__refuse_domain_busy(a, d, task);
	if (!destroy)
		return model__refuse(a, STATUS(RETRY),
				     "domain '%s' is being migrated to %s by task %llu: wait for it, or cancel it "
				     "('clusterctl task cancel %llu')",
				     d->spec->name, task->destination, (unsigned long long)task->id,
				     (unsigned long long)task->id);
	return 0;
}

static int request_domain_stop(struct model_apply *a, Gantry__Domain *d, const char *how)
{
	Gantry__Task *task = model_domain_task(a->m, d);
	bool destroy = model_str_equal(how, "destroy");
	const struct why *doing = destroy ? WHY(a, BEING_DESTROYED) : WHY(a, BEING_SHUT_DOWN);
	char way_on[MODEL_HINT_MAX];
	int rc;

	if (!destroy && !model_str_equal(how, "shutdown"))
		return model__refuse(a, STATUS(BAD_DATA),
				     "domain '%s': '%s' is not a valid stop mode (shutdown or destroy)", d->spec->name,
				     how);
	if (!*d->host)
		return stop_unplaced_domain(a, d, task, how);
	rc = check_stop_may_cancel_task(a, d, task, destroy);
	if (rc)
		return rc;
	if (*model__lost_host_hint(a, d, way_on))
		pb_set_string(&a->result->text, way_on + strlen(". "));
	if (task && task->kind == KIND(STOP)) {
		/* A destroy speeds up a shutdown; a shutdown does not delay a destroy. */
		if (destroy)
			pb_set_string(&d->stop_how, how);
		a->result->task_id = task->id;
		return 0;
	}
	/* To shut down, the guest needs the memory that is still on the other host. */
	if (task && task->kind == KIND(MIGRATE) && task->committed && !destroy) {
		d->memory_task_id = task->id;
		d->task_id = 0;
	} else if (task) {
		model__task_end(a, task, TASK(CANCELLED), WHY(a, DOMAIN_STOPPED));
	}
	d->goal = GOAL(STOPPED);
	/* A domain that is being destroyed is not asked to shut down, because it may not respond. */
	if (destroy || model_str_empty(d->evicted) || !model_str_equal(d->stop_how, "destroy"))
		pb_set_string(&d->stop_how, how);
	pb_set_string(&d->evicted, NULL);
	a->result->task_id = model__task_new(a, KIND(STOP), d)->id;
	if (d->state != DOM(STOPPING))
		model__set_domain_state(a, d, DOM(STOPPING), d->host, d->generation, doing);
	model__log_event(a, INFO, "domain", d->spec->name, "domain-stopping", "%s on %s %s", d->spec->name, d->host,
			 doing->text);
	return 0;
}

static int request_pause_or_unpause(struct model_apply *a, Gantry__Domain *d, bool paused)
{
	Gantry__Task *task = model_domain_task(a->m, d);
	Gantry__TaskKind kind = paused ? KIND(PAUSE) : KIND(UNPAUSE);

	if (!*d->host)
		return model__refuse(a, STATUS(CONSTRAINT), "domain '%s' is %s: start it first ('clusterctl start %s')",
				     d->spec->name, model__domain_state_string(d->state), d->spec->name);
	if (!model_str_empty(d->kept))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s': its guest has ended (%s) and is only kept for inspection: "
				     "'clusterctl destroy %s' removes it",
				     d->spec->name, d->kept, d->spec->name);
	if (task && task->kind == kind) {
		a->result->task_id = task->id;
		return 0;
	}
	if (task && task->kind != KIND(PAUSE) && task->kind != KIND(UNPAUSE))
		return model__refuse_domain_busy(a, d, task);
	if (d->state != DOM(RUNNING) && d->state != DOM(PAUSED))
		return model__refuse(a, STATUS(RETRY), "domain '%s' is %s: try again when it runs", d->spec->name,
				     model__domain_state_string(d->state));
	if (task)
		model__task_end(a, task, TASK(CANCELLED), WHY(a, OPPOSITE_WANTED));
	d->goal = paused ? GOAL(PAUSED) : GOAL(RUNNING);
	if (d->state == (paused ? DOM(PAUSED) : DOM(RUNNING)))
		return add_completed_task(a, d, kind, WHY(a, ALREADY_SO));
	a->result->task_id = model__task_new(a, kind, d)->id;
	return 0;
}

int model__check_drain_continues(struct model_apply *a, const Gantry__Domain *d)
{
	const Gantry__Host *h = model_host(a->m, d->host);

	if (!h || h->drain || !a->cmd->epoch || model_feature_level(a->m) < LEVEL_1_1)
		return 0;
	return model__refuse(a, STATUS(RETRY), "domain '%s' keeps running: %s is no longer being drained",
			     d->spec->name, h->name);
}

int model__domain_goal(struct model_apply *a, const Gantry__CmdDomainGoal *c)
{
	Gantry__Domain *d = model_domain(a->m, c->domain);
	bool by_host;
	int rc;

	if (!d)
		return refuse_unknown_domain(a, c->domain);
	pb_set_string(&a->result->uuid, d->spec->uuid);
	switch (c->goal) {
	case GOAL(STOPPED):
		/* A drain may hasten the stop that a user has asked for, but must not undo it later. */
		by_host = c->host_stops && (d->goal != GOAL(STOPPED) || d->ended_by_host);
		rc = (c->host_stops ? model__check_drain_continues(a, d) : 0) ?: request_domain_stop(a, d, c->how);
		if (rc)
			return rc;
		model__forget_down_state(d);
		d->ended_by_host = by_host;
		/* The domain would have started again with its host, but a user has stopped it. */
		if (!c->host_stops && *d->host && model_str_equal(d->home, d->host))
			pb_set_string(&d->home, NULL);
		model__index_domain_changed(a->m, d);
		return 0;
	case GOAL(PAUSED):
		return request_pause_or_unpause(a, d, true);
	case GOAL(RUNNING):
		return request_pause_or_unpause(a, d, false);
	default:
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s': an unknown goal (%d)", d->spec->name, c->goal);
	}
}

/* ---- the host of the next start ----------------------------------------------------------------- */

int model__domain_next_host(struct model_apply *a, const Gantry__CmdDomainNextHost *c)
{
	Gantry__Domain *d = model_domain(a->m, c->domain);
	const Gantry__Host *h = model_host(a->m, c->host);
	const Gantry__SavedImage *image;
	const char *obstacle = NULL;
	char text[256];

	if (!d)
		return refuse_unknown_domain(a, c->domain);
	if (*d->host || model_domain_needs_placement(d) || model_domain_task(a->m, d))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s' is %s, but --cold needs a stopped domain; 'clusterctl migrate "
				     "%s%s%s' migrates it live",
				     d->spec->name, model__domain_state_string(d->state), d->spec->name,
				     *c->host ? " " : "", c->host);
	if (*c->host && !h)
		return model__refuse(a, STATUS(NO_SUCH), "no host '%s'; see 'clusterctl host list'", c->host);
	image = model_saved_image_of_domain(a->m, d);
	if (h)
		obstacle = placement_cordon_reason(h, text, sizeof(text));
	if (h && !obstacle)
		obstacle = placement_incompatibility(a->m, h, d->spec, text, sizeof(text));
	if (h && !obstacle && image)
		obstacle = placement_saved_image_blocker(a->m, image, h, text, sizeof(text));
	if (obstacle)
		return model__refuse(a, STATUS(CONSTRAINT), "domain '%s' cannot start on %s: %s%s", d->spec->name,
				     h->name, obstacle,
				     model__find_volume_missing_on_host(a->m, d->spec, h->name)
					     ? "; volumes in a local pool do not move with it"
					     : "");
	pb_set_string(&d->next_host, c->host);
	pb_set_string(&a->result->uuid, d->spec->uuid);
	model__log_event(a, INFO, "domain", d->spec->name, "domain-next-host", "the next start of %s goes %s%s",
			 d->spec->name, h ? "to " : "wherever there is capacity", c->host);
	return 0;
}
