/* Migrations of domains: their start, COMMIT or ABORT, and the end. */
#include <stdio.h>

#include "clusterd/core/model/migrations/migration_check.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/domains/model_run.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/migrations/migrations_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"

static void count_migration_outcome(Gantry__ClusterModel *s, const Gantry__Task *task)
{
	const Gantry__MigrationFigures *f = task->state == TASK(DONE) ? task->figures : NULL;
	const Gantry__MigrationPrediction *p = f ? f->prediction : NULL;
	Gantry__MigrationTotals *t;

	if (!s->migrated)
		s->migrated = PB_NEW(Gantry__MigrationTotals, gantry__migration_totals__init);
	t = s->migrated;
	t->done += task->state == TASK(DONE);
	t->failed += task->state == TASK(FAILED);
	t->cancelled += task->state == TASK(CANCELLED);
	if (!f || !f->total_ms)
		return;
	t->transferred_bytes += f->transferred_bytes;
	t->total_ms += f->total_ms;
	t->downtime_ms += f->downtime_ms;
	if (!p)
		return;
	t->predicted++;
	t->predicted_total_ms += p->total_ms;
	t->predicted_downtime_ms += p->downtime_ms;
	t->predicted_actual_total_ms += f->total_ms;
	t->predicted_actual_downtime_ms += f->downtime_ms;
}

/* ---- the start of a migration -------------------------------------------------- */

/* Lists everything that blocks the migration. arrives: the specification on the destination; NULL: the present one. */
static int check_migration_blockers(struct model_apply *a, const Gantry__Domain *d, const char *destination,
				    const Gantry__MigrationOptions *options, Gantry__DomainSpec *arrives)
{
	struct migration_findings findings = {0};
	Gantry__Domain there = *d;
	struct buf text = {0};
	Gantry__Status status;

	if (arrives)
		there.spec = arrives;
	migration_check_cluster_state(a->m, &there, destination, options, &findings);
	status = migration_check_result(&findings, d->spec->name, destination, &text);
	if (status != STATUS(OK)) {
		a->result->status = status;
		pb_set_string(&a->result->text, buf_str(&text));
	}
	buf_free(&text);
	return (int)status != STATUS(OK) || !arrives ? (int)status
						     : model__disk_migration_check(a, d, arrives, destination);
}

int model__migrate_start(struct model_apply *a, const Gantry__CmdMigrateStart *c)
{
	Gantry__Domain *d = model_domain(a->m, c->domain);
	Gantry__MigrationOptions *options = NULL;
	Gantry__DomainSpec *arrives = NULL;
	const char *destination = NULL;
	Gantry__Task *task;
	int rc;

	if (!d)
		return model__refuse(a, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", c->domain);
	if (c->options && *c->options->cluster)
		return model__remote_migration_start(a, d, c);
	/* Balancing is not worth a backup. */
	if (c->balance && model_domain_task(a->m, d))
		return model__refuse_domain_busy(a, d, model_domain_task(a->m, d));
	rc = model__require_migration_dest(a, d, c, &destination);
	if (!rc && c->options && *c->options->storage)
		rc = model__disk_migration_plan(a, d, c->options, &arrives);
	if (!rc)
		rc = check_migration_blockers(a, d, destination, c->options, arrives);
	if (!rc && c->token.len < MIGRATION_TOKEN_BYTES_MIN)
		rc = model__refuse(a, STATUS(BAD_DATA), "domain '%s': a migration needs a token of at least %d bytes",
				   d->spec->name, MIGRATION_TOKEN_BYTES_MIN);
	if (!rc)
		rc = model__effective_migration_options(a, d, c->options, &options);
	if (rc) {
		if (arrives)
			gantry__domain_spec__free_unpacked(arrives, NULL);
		return rc;
	}
	model__task_preempt(a, d);
	task = model__task_new(a, KIND(MIGRATE), d);
	pb_set_string(&task->source, d->host);
	pb_set_string(&task->destination, destination);
	model__add_host_allocation(a->m, task->destination, d, false);
	task->generation = d->generation + 1;
	task->drain = c->drain;
	task->round_trip = c->round_trip;
	task->evacuation = c->evacuation;
	task->at_once = c->at_once;
	if (c->balance)
		pb_set_string(&task->balance_reason, c->why);
	/* The domain has a new place, or is on its way home. */
	if (!c->drain && !c->round_trip)
		pb_set_string(&d->home, NULL);
	pb_set_bytes(&task->token, c->token.data, c->token.len);
	task->options = options;
	a->result->task_id = task->id;
	if (arrives)
		model__disk_migration_begin(a, d, task, arrives);
	model__replicas_move_to_target(a, d, task);
	if (*c->why)
		pb_set_string(&a->result->text, c->why);
	if (c->balance || c->evacuation) {
		KEEP_WHY(task, WHY_TEXT(a, c->why));
		model__log_event(a, c->balance ? INFO : WARNING, "domain", d->spec->name,
				 c->balance ? "balance-move" : "evacuation-move", "%s is migrated %s from %s to %s: %s",
				 d->spec->name, task->by ? "on request" : "automatically", d->host, destination,
				 c->why);
	}
	pb_set_string(&a->result->uuid, d->spec->uuid);
	/* It begins at the end of this command, or waits in the queue. */
	a->migrations_changed = true;
	return 0;
}

/* ---- progress ----------------------------------------------------------------------- */

static int find_running_migration(struct model_apply *a, uint64_t id, Gantry__Task **ret)
{
	Gantry__Task *task = model_task(a->m, id);
	const struct why *why;

	if (!task || task->kind != KIND(MIGRATE))
		return model__refuse_unknown_task(a, id);
	why = WHY_OF(a, task);
	if (task->state != TASK(RUNNING))
		return model__refuse(a, STATUS(RETRY), "task %llu has ended already%s%s", (unsigned long long)id,
				     *why->text ? ": " : "", why->text);
	*ret = task;
	return 0;
}

static int find_running_attempt(struct model_apply *a, uint64_t id, uint64_t retry_id, Gantry__Task **ret)
{
	int rc = find_running_migration(a, id, ret);

	if (!rc && (*ret)->retry_id != retry_id)
		return model__refuse(a, STATUS(RETRY), "task %llu has been retried since", (unsigned long long)id);
	return rc;
}

static void set_migration_stats(Gantry__Task *task, const Gantry__MigrationFigures *figures)
{
	if (!figures)
		return;
	if (task->figures)
		gantry__migration_figures__free_unpacked(task->figures, NULL);
	task->figures = pb_clone(figures);
}

int model__task_stage(struct model_apply *a, const Gantry__CmdTaskStage *c)
{
	Gantry__Task *task = NULL;
	int rc = find_running_attempt(a, c->task_id, c->retry_id, &task);

	if (rc)
		return rc;
	if (!model_str_equal(c->host, task->source) && !model_str_equal(c->host, task->destination))
		return model__refuse(a, STATUS(BAD_DATA), "task %llu: host %s does not take part in this migration",
				     (unsigned long long)task->id, c->host);
	if (task->committed || model__migration_is_queued(task) || c->stage <= task->stage ||
	    c->stage > STAGE(COMMITMENT))
		return model__refuse(a, STATUS(RETRY), "task %llu cannot enter this stage now",
				     (unsigned long long)task->id);
	task->stage = c->stage;
	set_migration_stats(task, c->figures);
	return 0;
}

static int check_migration_commit(struct model_apply *a, const Gantry__CmdMigrateCommit *c, const Gantry__Task *task,
				  const Gantry__Domain *d)
{
	const Gantry__Host *destination = model_host(a->m, task->destination), *source = model_host(a->m, task->source);
	unsigned long long id = task->id;

	if (task->committed)
		return model__refuse(a, STATUS(RETRY), "task %llu is committed already", id);
	if (model__migration_is_queued(task))
		return model__refuse(a, STATUS(RETRY), "task %llu has not begun", id);
	if (!d || c->generation != task->generation || d->generation + 1 != task->generation ||
	    !model_str_equal(d->host, task->source) || d->task_id != task->id)
		return model__refuse(a, STATUS(RETRY), "task %llu: %s is not the owner of generation %llu any more", id,
				     task->source, (unsigned long long)task->generation - 1);
	if (d->state != DOM(RUNNING) && d->state != DOM(PAUSED))
		return model__refuse(a, STATUS(RETRY), "task %llu: the domain is %s on %s", id,
				     model__domain_state_string(d->state), d->host);
	/* Aborts instead: the source still has the whole guest, which a failing destination might lose. */
	if (!destination || destination->state != HOST(ONLINE))
		return model__refuse(a, STATUS(RETRY), "task %llu: %s is %s", id, task->destination,
				     destination ? model_host_state_string(destination->state) : "gone");
	/* The destination would wait in vain for the rest of the memory. */
	if (c->post_copy && (!source || source->state != HOST(ONLINE)))
		return model__refuse(a, STATUS(RETRY), "task %llu: memory is still on %s, which is %s", id,
				     task->source, source ? model_host_state_string(source->state) : "gone");
	return 0;
}

int model__migrate_commit(struct model_apply *a, const Gantry__CmdMigrateCommit *c)
{
	const Gantry__Host *source;
	Gantry__Task *task = NULL;
	Gantry__Domain *d;
	char confirmation[64];
	int rc = find_running_attempt(a, c->task_id, c->retry_id, &task);

	if (rc)
		return rc;
	if (task->remote)
		return model__incoming_migration_commit(a, c, task);
	source = model_host(a->m, task->source);
	d = model_domain_by_uuid(a->m, task->domain_uuid);
	rc = check_migration_commit(a, c, task, d);
	if (rc)
		return rc;
	model__remove_host_allocation(a->m, model_migration_reserved_host(task), d, false);
	task->committed = true;
	task->post_copy = c->post_copy;
	model__add_host_allocation(a->m, model_migration_reserved_host(task), d, false);
	task->committed_index = a->index;
	task->stage = STAGE(ACTIVATION);
	snprintf(confirmation, sizeof(confirmation), "migrated by task %llu", (unsigned long long)task->id);
	model__disk_migration_commit(d, task);
	pb_set_string(&d->previous_host, task->source);
	pb_set_string(&d->previous_confirmation, confirmation);
	if (model_str_equal(d->home, task->destination))
		pb_set_string(&d->home, NULL);
	else if (source && (task->round_trip || (task->drain && source->drain)) && model_str_empty(d->home))
		pb_set_string(&d->home, source->name);
	model__set_domain_state(a, d, d->state, task->destination, task->generation, NULL);
	model__run_set_qemu(d, model_host(a->m, task->destination)->qemu_version,
			    run_wants_shared_memory(a->m, d->spec));
	if (task->options && task->options->arrive_paused)
		d->goal = GOAL(PAUSED);
	model__log_event(a, INFO, "domain", d->spec->name, "migration-committed",
			 "task %llu: %s has switched over to %s%s%s", (unsigned long long)task->id, d->spec->name,
			 d->host, task->post_copy ? "; the rest of its memory follows from " : "",
			 task->post_copy ? task->source : "");
	return 0;
}

int model__migrate_abort(struct model_apply *a, const Gantry__CmdMigrateAbort *c)
{
	Gantry__Task *task = NULL;
	int rc =
		find_running_attempt(a, c->task_id, c->retry_id, &task) ?: model__refuse_if_migration_in_doubt(a, task);

	if (rc)
		return rc;
	if (task->committed && !MUTANT(abort_after_commit))
		return model__refuse(
			a, STATUS(CONSTRAINT), "task %llu is past the switchover: it can only be finished now%s",
			(unsigned long long)task->id, task->post_copy ? ", as its memory is on two hosts" : "");
	if (c->connection_lost && model__migration_retry(a, task, c->reason)) {
		model__replicas_move_to_target(a, model_domain_by_uuid(a->m, task->domain_uuid), task);
		return 0;
	}
	model__log_event(a, c->cancelled ? INFO : ERROR, "domain", task->domain_name,
			 c->cancelled ? "migration-cancelled" : "migration-failed",
			 "task %llu, migration from %s to %s aborted: %s", (unsigned long long)task->id, task->source,
			 task->destination, *c->reason ? c->reason : "no reason was given");
	model__task_end(a, task, c->cancelled ? TASK(CANCELLED) : TASK(FAILED), WHY_TEXT(a, c->reason));
	return 0;
}

int model__migration_cancel(struct model_apply *a, Gantry__Task *task)
{
	if (model__refuse_if_migration_in_doubt(a, task))
		return (int)a->result->status;
	if (task->committed && task->post_copy)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "task %llu cannot be cancelled any more: the memory of %s is on two hosts now (%s "
				     "and %s), and cancelling would lose it",
				     (unsigned long long)task->id, task->domain_name, task->source, task->destination);
	if (task->committed)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "task %llu is past the switchover: %s runs on %s from now on",
				     (unsigned long long)task->id, task->domain_name, task->destination);
	/* No agent knows of the migration yet. */
	if (model__migration_is_queued(task)) {
		model__log_event(a, INFO, "domain", task->domain_name, "migration-cancelled",
				 "task %llu, migration from %s to %s: cancelled before it began",
				 (unsigned long long)task->id, task->source, task->destination);
		model__task_end(a, task, TASK(CANCELLED), WHY(a, CANCELLED_UNBEGUN));
		return 0;
	}
	if (!task->cancel_requested)
		model__log_event(a, INFO, "domain", task->domain_name, "migration-cancel-requested",
				 "cancellation of task %llu was requested", (unsigned long long)task->id);
	task->cancel_requested = true;
	return 0;
}

void model__migration_ended(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d)
{
	if (d)
		model__remove_host_allocation(a->m, model_migration_reserved_host(task), d, false);
	count_migration_outcome(a->s, task);
	model__incoming_migration_ended(a, task);
	a->migrations_changed = true;
	model__end_migration_replica_wait(a, task);
	/* Last, because its new tasks may remove this one from the model. */
	model__disk_migration_ended(a, task);
}

int model__task_done(struct model_apply *a, const Gantry__CmdTaskDone *c)
{
	Gantry__Task *task = NULL;
	char score[128];
	int rc = find_running_migration(a, c->task_id, &task);

	if (rc)
		return rc;
	if (!task->committed)
		return model__refuse(a, STATUS(RETRY), "task %llu is not committed: it cannot be done",
				     (unsigned long long)task->id);
	set_migration_stats(task, c->figures);
	model__log_event(a, INFO, "domain", task->domain_name, "migration-done",
			 "task %llu: %s migrated from %s to %s%s%s", (unsigned long long)task->id, task->domain_name,
			 task->source, task->destination,
			 migration_check_format_timing(task->figures, score, sizeof(score)),
			 task->cancel_requested ? "; the request to cancel came too late" : "");
	model__task_end(a, task, TASK(DONE), NULL);
	return 0;
}

/* ---- memory that was left behind ------------------------------------------------------ */

/* The source can send no more memory. The destination may have everything already; only its agent knows. */
static void on_migration_source_lost(struct model_apply *a, Gantry__Task *task, const char *reason)
{
	if (!model_str_empty(task->source_lost))
		return;
	pb_set_string(&task->source_lost, reason);
	model__log_event(a, WARNING, "domain", task->domain_name, "migration-source-lost",
			 "task %llu: %s; unless %s has all of its memory already, %s cannot continue",
			 (unsigned long long)task->id, reason, task->destination, task->domain_name);
}

/* The guest has lost memory and cannot continue on either host. Its host ends it, and this counts as a fault of the
 * host. */
static void on_post_copy_memory_lost(struct model_apply *a, Gantry__Domain *d, Gantry__Task *task, const char *reason)
{
	const struct why *why = WHY(a, MEMORY_LOST, d->spec->name, task->source, task->destination, reason);

	model__log_event(a, ERROR, "domain", d->spec->name, "migration-failed", "task %llu: %s",
			 (unsigned long long)task->id, why->text);
	model__task_end(a, task, TASK(FAILED), why);
	/* A guest that waits for missing memory cannot shut down. */
	pb_set_string(&d->stop_how, "destroy");
	if (d->goal == GOAL(STOPPED))
		return;
	pb_set_string(&d->evicted, why->text);
	model__index_domain_changed(a->m, d);
	model__set_domain_state(a, d, DOM(STOPPING), d->host, d->generation, why);
}

int model__migrate_guest_lost(struct model_apply *a, const Gantry__CmdMigrateGuestLost *c)
{
	const char *why;
	char text[LIMIT_NAME_CHARS + 64];
	Gantry__Task *task = NULL;
	int rc = find_running_migration(a, c->task_id, &task);

	if (rc)
		return rc;
	if (!task->committed || !task->post_copy)
		return model__refuse(a, STATUS(RETRY), "task %llu: no memory of %s is on two hosts",
				     (unsigned long long)task->id, task->domain_name);
	snprintf(text, sizeof(text), "%s cannot fetch the remaining memory", c->host);
	why = *c->reason ? c->reason : text;
	if (model_str_equal(c->host, task->source))
		on_migration_source_lost(a, task, why);
	else if (model_str_equal(c->host, task->destination))
		on_post_copy_memory_lost(a, model_domain_by_uuid(a->m, task->domain_uuid), task, why);
	else
		return model__refuse(a, STATUS(BAD_DATA), "task %llu: host %s does not take part in this migration",
				     (unsigned long long)task->id, c->host);
	return 0;
}

void model__migration_host_died(struct model_apply *a, Gantry__Task *task, const char *host)
{
	bool source = model_str_equal(task->source, host), destination = model_str_equal(task->destination, host);
	const struct why *why = !destination	  ? WHY(a, SOURCE_DIED, host)
				: task->committed ? WHY(a, DESTINATION_DIED_LATE, host)
						  : WHY(a, DESTINATION_DIED, host);

	if (task->committed && task->post_copy && source) {
		on_migration_source_lost(a, task, why->text);
		return;
	}
	if (peer_migration_in_doubt(task) || (task->committed ? !destination : !source && !destination))
		return;
	model__log_event(a, ERROR, "domain", task->domain_name, "migration-failed",
			 "task %llu, migration from %s to %s aborted: %s", (unsigned long long)task->id, task->source,
			 task->destination, why->text);
	model__task_end(a, task, TASK(FAILED), why);
}
