/* Runs. runs/ID exists as long as the run does: it is written once, and whoever removes it ends the run. seen/ID is
 * what the run says about itself. It has an object of its own because it is written again and again: that must not
 * bring a run back that others have ended. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "storage/backup/repo_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/mutant.h"
#include "lib/pb/pb.h"

static void run_path(const struct repo *repo, const char *folder, char ret[REPO_PATH_CHARS])
{
	snprintf(ret, REPO_PATH_CHARS, "%s/%s", folder, repo->run->id);
}

static void run_free(struct repo_run *run)
{
	gantry__repository_run__free_unpacked(run->state, NULL);
	name_set_free(&run->avoid);
	name_set_free(&run->damaged);
	name_set_free(&run->known);
	pthread_mutex_destroy(&run->lock);
	free(run);
}

void repo__run_unref(struct repo *repo)
{
	if (repo->run && --repo->run->users == 0)
		run_free(repo->run);
	repo->run = NULL;
}

static int write_state(struct repo *repo, const char *folder, struct err *err)
{
	Gantry__RepositoryRun now = *repo->run->state; /* other threads may read that */
	char path[REPO_PATH_CHARS];

	now.time_ms = repo__now_ms();
	run_path(repo, folder, path);
	return repo__put_record(repo, path, &now, err);
}

/* A list that is removed before it was read does not matter: nobody deletes its chunks any more. */
static int avoid(void *data, const char *path, const Gantry__RepositoryAvoid *list, struct err *err)
{
	struct repo_run *run = data;

	repo__add_names(list->damaged ? &run->damaged : &run->avoid, &list->names);
	pb_string_append(&run->state->seen, &run->state->n_seen, path);
	return 0;
}

/* What a run stores stays locked until the end of the next period. In each period chunks get other names, so that no
 * backup ever depends on a chunk whose lock ends before its own: everything is stored again once in a period. */
static void begin_period(const struct repo *repo)
{
	uint64_t length_ms = repo->mark->lock_days * UINT64_C(86400000);
	uint64_t period = length_ms ? repo__now_ms() / length_ms : 0;

	repo->run->first_round = (uint32_t)(period << 16);
	repo->run->locked_until_ms = (period + 2) * length_ms;
}

uint64_t repo_locked_until(const struct repo *repo)
{
	return repo->run->locked_until_ms;
}

static int begin(struct repo *repo, const char *who, bool writes, struct err *err)
{
	int rc;

	repo__run_unref(repo);
	repo->run = mem_alloc(sizeof(*repo->run));
	repo->run->users = 1;
	pthread_mutex_init(&repo->run->lock, NULL);
	repo->run->state = PB_NEW(Gantry__RepositoryRun, gantry__repository_run__init);
	pb_set_string(&repo->run->state->who, who);
	repo__make_id(repo->run->id);
	begin_period(repo);
	rc = write_state(repo, "runs", err);
	/* Only now, when every sweep knows about the run. */
	if (rc == 0 && writes)
		rc = repo__each_avoid(repo, avoid, repo->run, err);
	if (rc == 0)
		rc = write_state(repo, "seen", err);
	if (rc < 0)
		repo_run_end(repo, NULL);
	return rc;
}

int repo_run_begin(struct repo *repo, const char *who, struct err *err)
{
	return begin(repo, who, true, err);
}

int repo_run_begin_reading(struct repo *repo, const char *who, struct err *err)
{
	return begin(repo, who, false, err);
}

int repo__run_check(struct repo *repo, struct err *err)
{
	char path[REPO_PATH_CHARS];
	int rc;

	run_path(repo, "runs", path);
	rc = repo->store->ops->exists(repo->store, path, NULL, err);
	if (rc == -ENOENT && MUTANT(publish_unchecked))
		return 0;
	if (rc == -ENOENT)
		rc = err_set(err, ESTALE,
			     "this run was taken for dead, as it was silent for a day; check the clocks of the hosts");
	return repo__error(repo, rc, err);
}

int repo_run_renew(struct repo *repo, struct err *err)
{
	int rc = repo__run_check(repo, err);

	return rc < 0 ? rc : write_state(repo, "seen", err);
}

int repo_run_end(struct repo *repo, struct err *err)
{
	char path[REPO_PATH_CHARS];
	int rc = 0;

	if (repo->run && !repo->run->unsure) {
		run_path(repo, "runs", path);
		rc = repo->store->ops->remove(repo->store, path, err);
		run_path(repo, "seen", path);
		if (rc == 0)
			rc = repo->store->ops->remove(repo->store, path, err);
	}
	repo__run_unref(repo);
	return repo__error(repo, rc, err);
}

void repo__set_known(struct repo *repo, const struct chunk_name *names, size_t n)
{
	pthread_mutex_lock(&repo->run->lock);
	for (size_t i = 0; i < n; i++)
		name_set_add(&repo->run->known, &names[i]);
	pthread_mutex_unlock(&repo->run->lock);
}

bool repo_may_reuse(const struct repo *repo, const struct chunk_name *name)
{
	return !name_set_has(&repo->run->avoid, name) && !name_set_has(&repo->run->damaged, name);
}
