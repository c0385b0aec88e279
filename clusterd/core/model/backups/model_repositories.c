/* Backup repositories. Their contents are not in the model: docs/internals/repository.md. */
#include "clusterd/core/model/projects/projects.h"
#include "lib/cluster/repository_kind.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/wall_time.h"

int model__repository_find(struct model_apply *a, const char *name, const Gantry__Repository **ret)
{
	if (!*name && a->s->n_repositories > 1)
		return model__refuse(a, STATUS(BAD_DATA), "there are %zu repositories: name one with --to",
				     a->s->n_repositories);
	*ret = !*name && a->s->n_repositories ? a->s->repositories[0] : model_backup_repository(a->m, name);
	if (*ret)
		return 0;
	return *name ? model__refuse(a, STATUS(NO_SUCH), "no repository '%s'; see 'clusterctl repo list'", name)
		     : model__refuse(a, STATUS(NO_SUCH),
				     "there is no repository for backups: add one with 'clusterctl repo create'");
}

/* Two names for one place would hide that both lose their backups together. */
static int check_repo_name_and_url_unique(struct model_apply *a, const Gantry__Repository *r,
					  const Gantry__Repository *old)
{
	for (size_t i = 0; i < a->s->n_repositories; i++) {
		const Gantry__Repository *one = a->s->repositories[i];

		if (one == old)
			continue;
		if (model_str_equal(one->name, r->name))
			return model__refuse(a, STATUS(EXISTS), "repository '%s' exists already", r->name);
		if (model_str_equal(one->url, r->url) || (*r->id && model_str_equal(one->id, r->id)))
			return model__refuse(a, STATUS(EXISTS),
					     "repository '%s': this location is already added as '%s'", r->name,
					     one->name);
	}
	return 0;
}

static void clear_repo_sync_config(Gantry__Repository *r)
{
	if (r->sync)
		gantry__repository_sync__free_unpacked(r->sync, NULL);
	r->sync = NULL;
}

/* Returns a copy of the fields that users set. */
static Gantry__Repository *clone_repository_config(const Gantry__Repository *r)
{
	Gantry__Repository config = *r;

	config.sync = NULL;
	config.status = NULL;
	return pb_clone(&config);
}

/* Its backups can be read with its key only. */
static int update_backup_repository(struct model_apply *a, const Gantry__Repository *r, Gantry__Repository **old)
{
	Gantry__Repository *changed;

	if (!pb_bytes_equal(&r->key, &(*old)->key) || (*r->id && *(*old)->id && !model_str_equal(r->id, (*old)->id)))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "repository '%s': the key cannot be changed this way: use 'clusterctl repo "
				     "rotate-key', or add another repository",
				     r->name);
	changed = clone_repository_config(r);
	changed->status = TAKE_PTR((*old)->status);
	changed->sync = TAKE_PTR((*old)->sync);
	if (!*r->id)
		pb_set_string(&changed->id, (*old)->id);
	gantry__repository__free_unpacked(*old, NULL);
	*old = changed;
	model__log_event(a, INFO, "repository", r->name, "repository-changed", "repository %s (%s) was changed",
			 r->name, r->url);
	return 0;
}

int model__repository_create(struct model_apply *a, const Gantry__CmdRepositoryCreate *c)
{
	const Gantry__Repository *r = c->repository, *old;
	Gantry__RepositoryStatus *status;
	struct err err = {0};
	size_t at = 0;
	int rc;

	if (!r || !model__name_ok(r->name))
		return model__refuse(
			a, STATUS(BAD_DATA),
			"a repository needs a name of letters, digits and . _ - + : @, at most %d characters",
			LIMIT_NAME_CHARS);
	if (repository_check_config(r, &err) < 0)
		return model__refuse(a, STATUS(BAD_DATA), "repository '%s': %s", r->name, err.text);
	old = c->change ? model_backup_repository(a->m, r->name) : NULL;
	if (c->change && !old)
		return model__refuse(a, STATUS(NO_SUCH), "no repository '%s'; see 'clusterctl repo list'", r->name);
	rc = check_repo_name_and_url_unique(a, r, old);
	if (rc)
		return rc;
	while (at < a->s->n_repositories && strcmp(a->s->repositories[at]->name, r->name) < 0)
		at++;
	if (old)
		return update_backup_repository(a, r, &a->s->repositories[at]);
	if (a->s->n_repositories >= LIMIT_REPOSITORIES)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "repository '%s': there are %d repositories already, which is the limit", r->name,
				     LIMIT_REPOSITORIES);
	PB_INSERT(a->s, repositories, at, clone_repository_config(r));
	status = a->s->repositories[at]->status = PB_NEW(Gantry__RepositoryStatus, gantry__repository_status__init);
	status->last_probe_ms = status->last_gc_ms = status->last_verify_ms = a->cmd->time_ms;
	model__log_event(a, INFO, "repository", r->name, "repository-added", "repository %s (%s) was added", r->name,
			 r->url);
	return 0;
}

int model__repository_key_set(struct model_apply *a, const Gantry__CmdRepositoryKeySet *c)
{
	Gantry__Repository *r = model_backup_repository(a->m, c->name);

	if (!r || c->key.len != REPOSITORY_KEY_BYTES || !pb_bytes_equal(&r->key, &c->previous_key))
		return model__refuse(a, STATUS(CONSTRAINT), "repository '%s' was changed meanwhile: try again",
				     c->name);
	if (pb_bytes_equal(&r->key, &c->key))
		return 0;
	/* A restore opens the repository again and again, with the key that it began with. */
	if (model_backup_is_in_use(a->m, c->name, NULL, 0))
		return model__refuse(a, STATUS(RETRY),
				     "a domain is still being restored from repository '%s', so its key cannot be "
				     "changed: wait for that ('clusterctl task list')",
				     c->name);
	pb_set_bytes(&r->key, c->key.data, c->key.len);
	r->status->key_changed_ms = a->cmd->time_ms;
	r->status->last_probe_ms = 0; /* the first use of the new key retires the old one */
	model__log_event(a, INFO, "repository", r->name, "repository-key-changed", "repository %s has a new key",
			 r->name);
	return 0;
}

/* Returns the task that uses the repository, or NULL. */
static const Gantry__Task *find_repository_task(const struct model *m, const char *name)
{
	for (size_t i = 0; i < m->state->n_tasks; i++)
		if (m->state->tasks[i]->state == TASK(RUNNING) &&
		    (model_str_equal(m->state->tasks[i]->repository, name) ||
		     model_str_equal(m->state->tasks[i]->into, name)))
			return m->state->tasks[i];
	for (size_t i = 0; i < m->state->n_volumes; i++) {
		const Gantry__Volume *v = m->state->volumes[i];

		if (v->backup && v->state == VOL(CREATING) && model_str_equal(v->backup->repository, name))
			return model_task(m, v->task_id);
	}
	return NULL;
}

int model__repository_delete(struct model_apply *a, const Gantry__CmdRepositoryDelete *c)
{
	const Gantry__Repository *r = model_backup_repository(a->m, c->name);
	const Gantry__Task *task = r ? find_repository_task(a->m, c->name) : NULL;
	size_t at = 0;

	if (!r)
		return model__refuse(a, STATUS(NO_SUCH), "no repository '%s'; see 'clusterctl repo list'", c->name);
	for (size_t i = 0; i < a->s->n_plans; i++)
		if (model_str_equal(a->s->plans[i]->repository, c->name))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "repository '%s' is used by plan '%s': delete the plan first ('clusterctl "
					     "backup-plan delete %s')",
					     c->name, a->s->plans[i]->name, a->s->plans[i]->name);
	for (size_t i = 0; i < a->s->n_repositories; i++)
		if (a->s->repositories[i]->sync && model_str_equal(a->s->repositories[i]->sync->into, c->name))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "repository '%s' is the sync target of '%s': stop the sync first "
					     "('clusterctl repo sync %s %s --stop')",
					     c->name, a->s->repositories[i]->name, a->s->repositories[i]->name,
					     c->name);
	if (task)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "repository '%s' is in use by task %llu: wait for it ('clusterctl task watch "
				     "%llu')",
				     c->name, (unsigned long long)task->id, (unsigned long long)task->id);
	for (size_t i = 0; i < a->s->n_volumes; i++)
		if (a->s->volumes[i]->backup && model_str_equal(a->s->volumes[i]->backup->repository, c->name) &&
		    model__volume_check_restored(a, a->s->volumes[i]))
			return (int)a->result->status;
	model__log_event(a, INFO, "repository", c->name, "repository-removed",
			 "repository %s was removed; the backups in it are kept", c->name);
	for (size_t i = 0; model_domain_of_backups_at(a->m, i); i++) {
		Gantry__Domain *d = model_domain_of_backups_at(a->m, i);

		d->returned |= d->n_backups > 0; /* rules must still remember it for a restore */
		for (size_t k = d->n_backups; k-- > 0;)
			if (model_str_equal(d->backups[k]->repository, c->name))
				PB_REMOVE(d, backups, k);
	}
	while (a->s->repositories[at] != r)
		at++;
	PB_REMOVE(a->s, repositories, at);
	return 0;
}

/* ---- syncs --------------------------------------------------------------------- */

static int check_repo_sync_source_target(struct model_apply *a, const char *name, const char *into)
{
	const char *missing = !model_backup_repository(a->m, name)   ? name
			      : !model_backup_repository(a->m, into) ? into
								     : NULL;

	if (missing)
		return model__refuse(a, STATUS(NO_SUCH), "no repository '%s'; see 'clusterctl repo list'", missing);
	if (model_str_equal(name, into))
		return model__refuse(a, STATUS(BAD_DATA), "repository '%s' cannot be synced to itself", name);
	return 0;
}

int model__repository_sync_set(struct model_apply *a, const Gantry__CmdRepositorySyncSet *c)
{
	Gantry__Repository *r = model_backup_repository(a->m, c->name);
	bool is_synced = r && r->sync, same = is_synced && model_str_equal(r->sync->into, c->into);
	int rc = check_repo_sync_source_target(a, c->name, c->into);

	if (rc)
		return rc;
	if (!c->every_s && !same)
		return model__refuse(a, STATUS(NO_SUCH), "repository '%s' is not synced to '%s'", c->name, c->into);
	if (is_synced && !same)
		return model__refuse(a, STATUS(EXISTS),
				     "repository '%s' is synced to '%s' already: stop the sync first ('clusterctl repo "
				     "sync %s %s --stop')",
				     c->name, r->sync->into, c->name, r->sync->into);
	if (c->every_s && (c->every_s < REPOSITORY_SYNC_MIN_S || c->every_s > REPOSITORY_SYNC_MAX_S))
		return model__refuse(a, STATUS(BAD_DATA), "the sync interval must be from %d minutes to %d days",
				     REPOSITORY_SYNC_MIN_S / 60, REPOSITORY_SYNC_MAX_S / 86400);
	if (!c->every_s) {
		clear_repo_sync_config(r);
		model__log_event(a, INFO, "repository", r->name, "repository-sync-ended",
				 "repository %s is no longer synced to %s; the backups there are kept", r->name,
				 c->into);
		return 0;
	}
	if (!r->sync) {
		r->sync = PB_NEW(Gantry__RepositorySync, gantry__repository_sync__init);
		pb_set_string(&r->sync->into, c->into);
		r->sync->since_ms = a->cmd->time_ms;
		model__log_event(a, INFO, "repository", r->name, "repository-sync-set",
				 "repository %s will be synced to %s regularly", r->name, c->into);
	}
	r->sync->every_s = c->every_s;
	return 0;
}

Gantry__Task *model_repository_sync_task(const struct model *m, const char *name, const char *into)
{
	for (size_t i = 0; i < m->state->n_tasks; i++) {
		Gantry__Task *task = m->state->tasks[i];

		if (task->kind == KIND(REPOSITORY_SYNC) && task->state == TASK(RUNNING) &&
		    model_str_equal(task->repository, name) && model_str_equal(task->into, into))
			return task;
	}
	return NULL;
}

int model__repository_sync(struct model_apply *a, const Gantry__CmdRepositorySync *c)
{
	const Gantry__Task *same = model_repository_sync_task(a->m, c->name, c->into);
	Gantry__Task *task;
	int rc = check_repo_sync_source_target(a, c->name, c->into);

	if (rc)
		return rc;
	if (same)
		return model__refuse(a, STATUS(RETRY),
				     "repository '%s' is being synced to '%s' already: wait for task %llu ('clusterctl "
				     "task watch %llu')",
				     c->name, c->into, (unsigned long long)same->id, (unsigned long long)same->id);
	task = model__task_new(a, KIND(REPOSITORY_SYNC), NULL);
	pb_set_string(&task->repository, c->name);
	pb_set_string(&task->into, c->into);
	a->result->task_id = task->id;
	model__log_event(a, INFO, "repository", c->name, "repository-sync-started",
			 "task %llu syncs repository %s to %s", (unsigned long long)task->id, c->name, c->into);
	return 0;
}

/* The leader sees that the sync is no longer wanted. */
int model__repository_sync_cancel(struct model_apply *a, Gantry__Task *task)
{
	model__task_end(a, task, TASK(CANCELLED), WHY(a, CANCELLED));
	return 0;
}

void model__repository_sync_ended(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d)
{
	static const char *const kinds[] = {[TASK(DONE)] = "repository-synced",
					    [TASK(FAILED)] = "repository-sync-failed",
					    [TASK(CANCELLED)] = "repository-sync-cancelled"};

	(void)d;
	model__log_event(a, task->state == TASK(FAILED) ? ERROR : INFO, "repository", task->repository,
			 kinds[task->state], "task %llu, sync of repository %s to %s: %s", (unsigned long long)task->id,
			 task->repository, task->into, WHY_OF(a, task)->text);
}

/* A sync that a user has started counts too if it went to the same place. */
int model__repository_synced(struct model_apply *a, const Gantry__CmdRepositorySynced *c)
{
	Gantry__Repository *r = model_backup_repository(a->m, c->name);
	Gantry__Task *task = model_repository_sync_task(a->m, c->name, c->into);

	if (*c->reason) {
		model__request_repository_probe(a, c->name);
		model__request_repository_probe(a, c->into);
	}
	if (task && task->id == c->task_id)
		model__task_end(a, task, *c->reason ? TASK(FAILED) : TASK(DONE),
				WHY_TEXT(a, *c->reason ? c->reason : c->result));
	if (!r || !r->sync || !model_str_equal(r->sync->into, c->into))
		return 0;
	if (*c->reason && !*r->sync->reason && !c->task_id)
		model__log_event(a, WARNING, "repository", r->name, "repository-sync-failed",
				 "repository %s could not be synced to %s: %s", r->name, c->into, c->reason);
	r->sync->tried_ms = a->cmd->time_ms;
	pb_set_string(&r->sync->reason, c->reason);
	if (!*c->reason && c->begun_ms > wall_time_or_never(r->sync->good_ms, a->cmd->time_ms))
		r->sync->good_ms = c->begun_ms;
	return 0;
}

static void add_backup_repo_to_agent_goals(const struct model *m, Gantry__AgentGoals *goals, const char *name)
{
	Gantry__Repository *r = model_backup_repository(m, name);

	for (size_t i = 0; i < goals->n_repositories; i++)
		if (goals->repositories[i] == r)
			return;
	if (r)
		PB_APPEND(goals, repositories, r);
}

void model__build_backup_repo_goals(const struct model *m, Gantry__AgentGoals *goals)
{
	for (size_t i = 0; i < goals->n_domains; i++)
		if (goals->domains[i]->backup)
			add_backup_repo_to_agent_goals(m, goals, goals->domains[i]->backup->repository);
	for (size_t i = 0; i < goals->n_volumes; i++)
		if (goals->volumes[i]->volume->backup)
			add_backup_repo_to_agent_goals(m, goals, goals->volumes[i]->volume->backup->repository);
	for (size_t i = 0; i < goals->n_fills; i++) {
		const Gantry__Repository *r = model_backup_repository(m, goals->fills[i]->backup->repository);

		add_backup_repo_to_agent_goals(m, goals, goals->fills[i]->backup->repository);
		/* Its sync target may have what is damaged there. */
		if (r && r->sync)
			add_backup_repo_to_agent_goals(m, goals, r->sync->into);
	}
}
