/* Starts the runs of backup plans. BackupRecord.planned_ms says for which moment a domain's last run began, so no
 * leader repeats it unless it has failed. */
#include "lib/cluster/backup_plan.h"
#include "lib/cluster/derived.h"
#include "clusterd/core/manager/manager_internal.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/volumes/async_replicas.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/repository_kind.h"
#include "lib/cluster/staleness.h"
#include "lib/cluster/wall_time.h"

#define STALENESS_EVERY_MS 5000
#define REPLICA_RETRY_MS 30000
#define RETRY_MS 60000 /* after a refusal */

/* Returns whether the backup waits for a host that is away or cannot take its domain, which may last for days. */
static bool is_backup_stalled(const struct manager *mgr, const struct model *m, const Gantry__Task *task)
{
	const Gantry__Domain *d = model_domain_by_uuid(m, task->domain_uuid);

	return *d->host ? !manager__is_host_ready(mgr, model_host(m, d->host)) : d->why || *d->reason;
}

/* Counts the backups from this host, or to this repository; the other one is NULL. Stalled ones cause no load. */
static unsigned count_running_backups(const struct manager *mgr, const struct model *m, const char *host,
				      const char *repository)
{
	unsigned n = 0;

	for (size_t i = 0; i < m->state->n_tasks; i++) {
		const Gantry__Task *task = m->state->tasks[i];

		n += task->state == TASK(RUNNING) && task->kind == KIND(BACKUP) &&
		     (host ? model_str_equal(task->source, host) : model_str_equal(task->repository, repository)) &&
		     !is_backup_stalled(mgr, m, task);
	}
	return n;
}

/* Returns whether the domain is stopped, crashed or failed for good, and no backup has what its guest wrote last. */
static bool is_stopped_with_stale_backup(const Gantry__Domain *d, const Gantry__BackupRecord *r)
{
	return !*d->host && !model_domain_needs_placement(d) && !(r && r->at_rest);
}

static bool is_backup_due(const struct manager *mgr, const struct model *m, const Gantry__BackupPlan *plan,
			  const Gantry__Domain *d, uint64_t moment)
{
	const Gantry__BackupRecord *r = model_domain_backup_status(d, plan->repository, plan->name);
	const Gantry__Host *h = *d->host ? model_host(m, d->host) : NULL;
	bool runs = h && (d->state == DOM(RUNNING) || d->state == DOM(PAUSED)) && d->goal != GOAL(STOPPED) &&
		    manager__is_host_ready(mgr, h) && (h->mode == MODE(ACTIVE) || h->mode == MODE(CORDONED));

	return model_backup_run_is_due(r, moment, mgr->wall_ms) &&
	       wall_time_or_never(d->created_ms, mgr->wall_ms) < moment && backup_plan_covers_domain(plan, d) &&
	       (runs || is_stopped_with_stale_backup(d, r)) && !model_domain_task(m, d) &&
	       derived_first_writable_disk(d->spec);
}

static uint64_t last_backup_attempt_ms(const Gantry__BackupPlan *plan, const Gantry__Domain *d)
{
	const Gantry__BackupRecord *r = model_domain_backup_status(d, plan->repository, plan->name);

	return r ? r->tried_ms : 0;
}

static const Gantry__Domain *take_next_domain_to_back_up(struct manager *mgr, const struct model *m,
							 const Gantry__BackupPlan *plan, uint64_t moment)
{
	struct turn turn = {.kind = "retry backup", .schedule = plan->name, .moment = moment};

	for (size_t i = 0; i < m->state->n_domains; i++) {
		const Gantry__Domain *d = m->state->domains[i];
		uint64_t last_run_ms;

		if (!is_backup_due(mgr, m, plan, d, moment))
			continue;
		last_run_ms = last_backup_attempt_ms(plan, d);
		if (manager__may_win_turn(&turn, last_run_ms) &&
		    count_running_backups(mgr, m, d->host, NULL) < SETTING(m->state, BACKUP_PER_HOST))
			manager__offer_turn(mgr, &turn, d, last_run_ms);
	}
	return manager__take_turn(mgr, &turn, RETRY_MS);
}

static void start_next_due_backup_of_plan(struct manager *mgr, const struct model *m, const Gantry__BackupPlan *plan)
{
	uint64_t moment = backup_plan_last_due_ms(plan, mgr->wall_ms, mgr->zone);
	const Gantry__Domain *d;
	Gantry__Command *c;

	if (moment <= wall_time_or_never(plan->created_ms, mgr->wall_ms) ||
	    mgr->wall_ms - moment > SETTING(m->state, BACKUP_START_WITHIN) * 1000 ||
	    count_running_backups(mgr, m, NULL, plan->repository) >= SETTING(m->state, BACKUP_PER_REPOSITORY))
		return;
	d = take_next_domain_to_back_up(mgr, m, plan, moment);
	if (!d)
		return;
	c = manager__propose(mgr, "%s is backed up, as plan %s says", d->spec->name, plan->name);
	c->body_case = GANTRY__COMMAND__BODY_BACKUP_CREATE;
	c->backup_create = PB_NEW(Gantry__CmdBackupCreate, gantry__cmd_backup_create__init);
	c->backup_create->planned_ms = moment;
	pb_set_string(&c->backup_create->domain, d->spec->uuid);
	pb_set_string(&c->backup_create->repository, plan->repository);
	pb_set_string(&c->backup_create->plan, plan->name);
}

/* Takes `message` over. */
static bool differs_from_condition(Gantry__Condition *const *list, size_t n, Gantry__ConditionType type, char *message)
{
	const Gantry__Condition *recorded = condition_find(list, n, type);
	bool differs = !model_str_equal(recorded ? recorded->message : "", message ?: "");

	free(message);
	return differs;
}

/* Returns the name of an object whose conditions are not those of this time, or NULL. */
static const char *find_staleness_change(const Gantry__ClusterModel *s, uint64_t now_ms)
{
	static const Gantry__ConditionType types[] = STALENESS_TYPES;

	for (size_t i = 0; i < s->n_domains; i++)
		for (size_t k = 0; k < ARRAY_SIZE(types); k++)
			if (differs_from_condition(s->domains[i]->conditions, s->domains[i]->n_conditions, types[k],
						   staleness_message(s, s->domains[i], types[k], now_ms)))
				return s->domains[i]->spec->name;
	for (size_t i = 0; i < s->n_repositories; i++) {
		const Gantry__RepositoryStatus *status = repository_get_status(s->repositories[i]);

		if (differs_from_condition(status->conditions, status->n_conditions, CONDITION(REPOSITORY_SYNC_STALE),
					   staleness_sync_message(s->repositories[i], now_ms)))
			return s->repositories[i]->name;
	}
	return NULL;
}

/* Returns the name of a domain whose replica could not be created, if it is time for another try; or NULL. */
static const char *find_replica_to_retry(struct manager *mgr, const struct model *m)
{
	MODEL_EACH (i, m, MODEL_SET_REPLICATED)
		if (model_async_replica_find_failed_volume(m->state->domains[i]) &&
		    manager__may_repeat_decision(mgr, "retry replicas", "", 0, REPLICA_RETRY_MS))
			return m->state->domains[i]->spec->name;
	return NULL;
}

static void check_staleness(struct manager *mgr, const struct model *m)
{
	const char *name = manager__may_repeat_decision(mgr, "retry staleness", "", 0, STALENESS_EVERY_MS)
				   ? find_staleness_change(m->state, mgr->wall_ms) ?: find_replica_to_retry(mgr, m)
				   : NULL;
	Gantry__Command *c;

	if (!name)
		return;
	c = manager__propose(mgr, "the age of the backups or the replica of %s is noted", name);
	c->body_case = GANTRY__COMMAND__BODY_STALENESS_CHECK;
	c->staleness_check = PB_NEW(Gantry__CmdStalenessCheck, gantry__cmd_staleness_check__init);
}

void manager__decide_backups(struct manager *mgr, const struct model *m)
{
	for (size_t i = 0; i < m->state->n_plans; i++)
		start_next_due_backup_of_plan(mgr, m, m->state->plans[i]);
	check_staleness(mgr, m);
}
