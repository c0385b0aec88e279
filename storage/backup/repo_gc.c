/* Deletes chunks that no backup has. docs/internals/repository.md gives the reasons for the steps and their order. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "storage/backup/repo_internal.h"
#include "lib/base/clock.h"
#include "lib/base/limits.h"
#include "lib/base/mutant.h"
#include "lib/pb/pb.h"

#define HOUR_MS 3600000ull
#define DAY_MS (24 * HOUR_MS)
#define SESSION_TIMEOUT_MS DAY_MS    /* then a run is dead */
#define LIST_ENDED_MS HOUR_MS	     /* a list stays for so long after its GC has ended */
#define LIST_FAILED_MS (30 * DAY_MS) /* the same if the GC has failed, as it may still delete */
#define CHECK_EVERY 16		     /* deletions */
/* The reserve has to hold two versions of the list, and their directory. */
#define RESERVE_CHUNKS (REPO_RESERVE_BYTES / REPO_NAME_BYTES / 4)

struct gc_chunk {
	struct chunk_name name;
	uint64_t size; /* 0: unknown */
};

struct gc {
	struct repo *repo;
	char path[REPO_PATH_CHARS]; /* of its list */
	Gantry__RepositoryAvoid *list;
	struct name_set parts;	  /* the parts of disks' lists that were read */
	struct name_set used;	  /* chunks of all backups */
	size_t n_needed, n_there; /* of them, at the first reading */
	struct gc_chunk *found;	  /* all other chunks: first those that may be deleted, then those that have to wait */
	size_t n_found, n_free, max_found;
	uint64_t newest_ms; /* the last backup */
	uint64_t freed;
};

static void free_repo_gc_state(struct gc *s)
{
	if (s->list)
		gantry__repository_avoid__free_unpacked(s->list, NULL);
	name_set_free(&s->parts);
	name_set_free(&s->used);
	free(s->found);
}

static int remove_repo_object(struct repo *repo, const char *path, struct err *err)
{
	return repo__prefix_error(repo, repo->store->ops->remove(repo->store, path, err), err);
}

static int repo_object_exists(struct repo *repo, const char *path, uint64_t *ret_size, struct err *err)
{
	return repo__prefix_error(repo, repo->store->ops->exists(repo->store, path, ret_size, err), err);
}

/* ---- dead runs ---- */

/* What a run has said last. Never NULL, except after an error of the storage. A damaged record is of a dead run, which
 * will notice if it is not. */
static int read_repo_session_state(struct repo *repo, const char *id, Gantry__RepositoryRun **ret, struct err *err)
{
	char path[REPO_PATH_CHARS];
	int rc;

	snprintf(path, sizeof(path), "seen/%.*s", UUID_CHARS, id);
	rc = repo__get_encrypted_protobuf(repo, path, &gantry__repository_run__descriptor, ret, err);
	if (repo_error_is_damage(rc)) {
		snprintf(path, sizeof(path), "runs/%.*s", UUID_CHARS, id);
		rc = repo__get_encrypted_protobuf(repo, path, &gantry__repository_run__descriptor, ret, err);
	}
	if (!repo_error_is_damage(rc))
		return rc;
	*ret = PB_NEW(Gantry__RepositoryRun, gantry__repository_run__init);
	return 0;
}

static int expire_repo_session_if_dead(struct repo *repo, const char *path, struct err *err)
{
	Gantry__RepositoryRun *run;
	int rc = read_repo_session_state(repo, path + strlen("runs/"), &run, err);

	if (rc < 0)
		return rc;
	if (run->time_ms + SESSION_TIMEOUT_MS < clock_wall_ms())
		rc = remove_repo_object(repo, path, err);
	gantry__repository_run__free_unpacked(run, NULL);
	return rc;
}

/* Removes what runs that are over have left in seen/. */
static int remove_stale_repo_session_state(struct repo *repo, struct err *err)
{
	char **seen, path[REPO_PATH_CHARS];
	size_t n;
	int rc = repo__list_objects(repo, "seen", &seen, &n, err);

	if (rc < 0)
		return rc;
	for (size_t i = 0; i < n && rc == 0; i++) {
		snprintf(path, sizeof(path), "runs/%.*s", UUID_CHARS, seen[i] + strlen("seen/"));
		rc = repo_object_exists(repo, path, NULL, err);
		if (rc == -ENOENT)
			rc = remove_repo_object(repo, seen[i], err);
	}
	repo__free_object_list(seen, n);
	return rc;
}

static int expire_dead_repo_sessions(struct repo *repo, struct err *err)
{
	char **runs;
	size_t n;
	int rc = repo__list_objects(repo, "runs", &runs, &n, err);

	if (rc < 0)
		return rc;
	for (size_t i = 0; i < n && rc == 0; i++)
		rc = expire_repo_session_if_dead(repo, runs[i], err);
	repo__free_object_list(runs, n);
	return rc == 0 ? remove_stale_repo_session_state(repo, err) : rc;
}

/* ---- what is used ---- */

static int mark_backup_chunks_used(struct gc *s, const char *path, struct err *err)
{
	Gantry__Backup *b;
	int rc = repo__get_encrypted_protobuf(s->repo, path, &gantry__backup__descriptor, &b, err);

	if (rc < 0)
		return rc;
	for (size_t i = 0; i < b->n_disks && rc == 0; i++)
		rc = repo__collect_disk_chunks(s->repo, b->disks[i], &s->parts, &s->used, err);
	gantry__backup__free_unpacked(b, NULL);
	return rc;
}

/* Nothing can be deleted while the chunks of a backup are not known. */
static int gc_mark_backup_chunks_or_fail(struct gc *s, const char *path, struct err *err)
{
	int rc = mark_backup_chunks_used(s, path, err);

	if (!repo_error_is_damage(rc))
		return rc;
	if (repo_object_exists(s->repo, path, NULL, NULL) == -ENOENT)
		return 0; /* deleted meanwhile */
	return repo__prefix_error(
		s->repo, err_set(err, EBADMSG, "nothing was deleted, as '%s' is damaged; delete this backup", path),
		err);
}

/* Reads all backups each time: a copy may have been deleted and made again, with chunks of other names. */
static int gc_mark_chunks_of_all_backups(struct gc *s, struct err *err)
{
	char **paths, uuid[UUID_CHARS + 1];
	uint64_t time_ms;
	size_t n;
	int rc = repo__list_objects(s->repo, "backups", &paths, &n, err);

	if (rc < 0)
		return rc;
	for (size_t i = 0; i < n && rc == 0; i++) {
		if (!repo__parse_backup_path(paths[i], uuid, &time_ms))
			continue;
		rc = gc_mark_backup_chunks_or_fail(s, paths[i], err);
		if (time_ms > s->newest_ms)
			s->newest_ms = time_ms;
	}
	repo__free_object_list(paths, n);
	return rc;
}

static int collect_unused_chunk(void *data, const char *path, uint64_t size)
{
	struct gc *s = data;
	struct gc_chunk f = {.size = size};

	if (!repo__parse_chunk_path(path, &f.name))
		return 0;
	if (name_set_has_chunk(&s->used, &f.name)) {
		s->n_there++;
		return 0;
	}
	s->found = mem_realloc(s->found, mem_round_up_array_capacity(s->n_found + 1) * sizeof(*s->found));
	s->found[s->n_found++] = f;
	return s->n_found < s->max_found ? 0 : -E2BIG; /* the others are for the next GC */
}

/* ---- what is missing ---- */

static int collect_stored_chunk_name(void *data, const char *path, uint64_t size)
{
	struct chunk_name name;

	if (repo__parse_chunk_path(path, &name))
		name_set_add_chunk(data, &name);
	return 0;
}

/* Appends the chunks that are not there to *ret. */
static int find_missing_chunks(struct repo *repo, const struct name_set *used, const struct name_set *there,
			       struct chunk_name **ret, size_t *ret_n, struct err *err)
{
	char path[REPO_PATH_CHARS];
	int rc = 0;

	for (size_t i = 0; i < used->n && rc == 0; i++) {
		const struct chunk_name *name = &used->names[i];

		if (name_set_has_chunk(there, name))
			continue;
		repo__chunk_path(name, path);
		rc = repo_object_exists(repo, path, NULL, err); /* it may be too new for the listing */
		if (rc != -ENOENT)
			continue;
		*ret = mem_realloc(*ret, mem_round_up_array_capacity(*ret_n + 1) * sizeof(**ret));
		(*ret)[(*ret_n)++] = *name;
		rc = 0;
	}
	return rc;
}

/* Reads everything again, as other GCs and deletions may explain what this one has found. */
static int report_missing_chunks(struct repo *repo, struct err *err)
{
	struct gc now = {.repo = repo};
	struct name_set there = {0};
	struct chunk_name *missing = NULL;
	size_t n = 0;
	int rc = gc_mark_chunks_of_all_backups(&now, err);

	if (rc == 0)
		rc = repo__prefix_error(
			repo, repo->store->ops->list(repo->store, "chunks", collect_stored_chunk_name, &there, err),
			err);
	if (rc == 0)
		rc = find_missing_chunks(repo, &now.used, &there, &missing, &n, err);
	if (rc == 0 && n > 0)
		rc = repo_record_damaged_chunks(repo, missing, n, err);
	if (rc == 0 && n > 0)
		rc = err_set(err, EBADMSG, "repository '%s': %zu chunks of backups are missing; verify the backups",
			     repo->address->name, n);
	name_set_free(&there);
	free(missing);
	free_repo_gc_state(&now);
	return rc;
}

/* ---- which runs may use it ---- */

static int write_chunk_deletion_list(struct gc *s, struct err *err)
{
	s->list->time_ms = clock_wall_ms();
	return repo__put_encrypted_protobuf(s->repo, s->path, s->list, err);
}

static int create_chunk_deletion_list(struct gc *s, struct err *err)
{
	char id[UUID_CHARS + 1];

	repo__make_random_uuid(id);
	snprintf(s->path, sizeof(s->path), "avoid/%s", id);
	s->list = PB_NEW(Gantry__RepositoryAvoid, gantry__repository_avoid__init);
	s->list->names.len = s->n_found * REPO_NAME_BYTES;
	s->list->names.data = mem_alloc(s->list->names.len);
	for (size_t i = 0; i < s->n_found; i++)
		memcpy(s->list->names.data + i * REPO_NAME_BYTES, &s->found[i].name, REPO_NAME_BYTES);
	return write_chunk_deletion_list(s, err);
}

/* Adds the chunks that a run does not use because of this list. */
static int gc_add_chunks_session_excludes(struct repo *repo, const char *path, struct name_set *avoided,
					  struct err *err)
{
	Gantry__RepositoryAvoid *list;
	int rc = repo__get_encrypted_protobuf(repo, path, &gantry__repository_avoid__descriptor, &list, err);

	if (rc < 0)
		return repo_error_is_damage(rc) ? 0 : rc;
	if (!list->damaged) /* those are stored again under the same name */
		repo__add_chunk_names_to_set(avoided, &list->names);
	gantry__repository_avoid__free_unpacked(list, NULL);
	return 0;
}

/* Puts the chunks that a run may use behind those that can be deleted. */
static int gc_defer_chunks_session_may_use(struct gc *s, const char *path, struct err *err)
{
	struct name_set avoided = {0};
	Gantry__RepositoryRun *run;
	int rc = read_repo_session_state(s->repo, path + strlen("runs/"), &run, err);

	if (rc < 0)
		return rc;
	for (size_t i = 0; i < run->n_seen && rc == 0; i++)
		rc = gc_add_chunks_session_excludes(s->repo, run->seen[i], &avoided, err);
	for (size_t i = 0; i < s->n_free;) {
		struct gc_chunk f = s->found[i];

		if (name_set_has_chunk(&avoided, &f.name)) {
			i++;
		} else {
			s->found[i] = s->found[--s->n_free];
			s->found[s->n_free] = f;
		}
	}
	name_set_free(&avoided);
	gantry__repository_run__free_unpacked(run, NULL);
	return rc;
}

static int gc_defer_chunks_for_all_sessions(struct gc *s, struct err *err)
{
	char **runs;
	size_t n;
	int rc = repo__list_objects(s->repo, "runs", &runs, &n, err);

	s->n_free = s->n_found;
	if (rc < 0)
		return rc;
	for (size_t i = 0; i < n && rc == 0 && !MUTANT(gc_ignores_runs); i++)
		rc = gc_defer_chunks_session_may_use(s, runs[i], err);
	repo__free_object_list(runs, n);
	return rc;
}

/* ---- deleting ---- */

static int delete_repo_chunk(struct gc *s, struct gc_chunk *f, struct err *err)
{
	char path[REPO_PATH_CHARS];
	int rc = 0;

	repo__chunk_path(&f->name, path);
	if (f->size == 0)
		rc = repo_object_exists(s->repo, path, &f->size, err);
	if (rc == 0)
		rc = remove_repo_object(s->repo, path, err);
	if (rc == 0)
		s->freed += f->size;
	return rc == -ENOENT ? 0 : rc; /* another GC was faster */
}

static int delete_repo_chunks(struct gc *s, struct err *err)
{
	int rc = 0;

	for (size_t i = 0; i < s->n_free && rc == 0; i++) {
		if (i % CHECK_EVERY == 0)
			rc = repo_object_exists(s->repo, s->path, NULL, err);
		if (rc == -ENOENT)
			return err_set(err, ECANCELED,
				       "repository '%s': this GC was taken for dead, as it took more than 30 days",
				       s->repo->address->name);
		if (rc == 0 && !name_set_has_chunk(&s->used, &s->found[i].name))
			rc = delete_repo_chunk(s, &s->found[i], err);
	}
	return rc;
}

/* ---- old lists ---- */

static bool chunk_list_has_unused_chunks(const struct gc *s, const Gantry__RepositoryAvoid *list)
{
	struct name_set names = {0};
	bool has = false;

	repo__add_chunk_names_to_set(&names, &list->names);
	for (size_t i = 0; i < s->n_found && !has; i++)
		has = name_set_has_chunk(&names, &s->found[i].name);
	name_set_free(&names);
	return has;
}

/* Returns 1 if a chunk of the list that a backup has is damaged. */
static int chunk_list_has_damaged_chunks(struct gc *s, const Gantry__RepositoryAvoid *list, struct err *err)
{
	struct name_set names = {0};
	int rc = 0;

	repo__add_chunk_names_to_set(&names, &list->names);
	for (size_t i = 0; i < names.n && rc == 0; i++)
		if (name_set_has_chunk(&s->used, &names.names[i]))
			rc = repo__check_chunk(s->repo, &names.names[i], err);
	name_set_free(&names);
	return repo_error_is_damage(rc) ? 1 : rc;
}

/* Returns 1 if nobody needs the list any more. */
static int is_unusable_chunk_list_obsolete(struct gc *s, const Gantry__RepositoryAvoid *list, struct err *err)
{
	uint64_t now = clock_wall_ms();
	int rc;

	if (list->damaged) {
		rc = chunk_list_has_damaged_chunks(s, list, err);
		return rc < 0 ? rc : !rc;
	}
	if (list->ended)
		return list->time_ms + LIST_ENDED_MS < now && !chunk_list_has_unused_chunks(s, list);
	/* A host with a wrong clock must not remove it: the age has to show in the backups too. */
	return list->time_ms + LIST_FAILED_MS < (now < s->newest_ms ? now : s->newest_ms);
}

static int prune_unusable_chunk_list(void *data, const char *path, const Gantry__RepositoryAvoid *list, struct err *err)
{
	struct gc *s = data;
	int rc = strcmp(path, s->path) == 0 ? 0 : is_unusable_chunk_list_obsolete(s, list, err);

	return rc == 1 ? remove_repo_object(s->repo, path, err) : rc;
}

/* ---- the steps ---- */

static int find_unused_repo_chunks(struct gc *s, struct err *err)
{
	int rc = gc_mark_chunks_of_all_backups(s, err);

	if (rc < 0)
		return rc;
	s->n_needed = s->used.n;
	rc = s->repo->store->ops->list(s->repo->store, "chunks", collect_unused_chunk, s, err);
	if (rc == -E2BIG)
		s->n_there = SIZE_MAX; /* not known */
	return rc == -E2BIG ? 0 : repo__prefix_error(s->repo, rc, err);
}

static int delete_unused_chunks(struct gc *s, struct err *err)
{
	uint32_t lag = s->repo->store->ops->list_lag_s;
	int rc = create_chunk_deletion_list(s, err);

	if (rc < 0)
		return rc;
	sleep(2 * lag); /* a run that is not listed yet has to find the list */
	rc = gc_defer_chunks_for_all_sessions(s, err);
	if (rc < 0)
		return rc;
	sleep(lag); /* runs that have ended have written their backups before */
	if (!MUTANT(gc_reads_once))
		rc = gc_mark_chunks_of_all_backups(s, err);
	if (rc == 0)
		rc = delete_repo_chunks(s, err);
	if (rc < 0)
		return rc; /* the list stays, as a deletion that was not answered may still happen */
	s->list->ended = true;
	return write_chunk_deletion_list(s, err);
}

/* Deletes at most max_chunks, and adds their bytes to *freed. */
static int run_gc_pass(struct repo *repo, size_t max_chunks, uint64_t *freed, uint64_t *ret_waiting, struct err *err)
{
	struct gc s = {.repo = repo, .max_found = max_chunks};
	int rc = expire_dead_repo_sessions(repo, err);

	if (rc == 0)
		rc = find_unused_repo_chunks(&s, err);
	if (rc == 0 && s.n_found > 0)
		rc = delete_unused_chunks(&s, err);
	if (rc == 0)
		rc = repo__foreach_unusable_chunk_list(repo, prune_unusable_chunk_list, &s, err);
	if (rc == 0 && s.n_there < s.n_needed)
		rc = report_missing_chunks(repo, err);
	*freed += s.freed;
	*ret_waiting = s.n_found - s.n_free;
	free_repo_gc_state(&s);
	return rc;
}

int repo_gc(struct repo *repo, uint64_t *ret_freed, uint64_t *ret_waiting, struct err *err)
{
	int rc;

	*ret_freed = 0;
	rc = run_gc_pass(repo, LIMIT_REPO_GC_CHUNKS, ret_freed, ret_waiting, err);
	if (rc != -ENOSPC && rc != -EDQUOT)
		return rc;
	/* The reserve makes space for a short list, and its chunks for the whole one. */
	rc = remove_repo_object(repo, REPO_RESERVE_PATH, err);
	if (rc == 0)
		rc = run_gc_pass(repo, RESERVE_CHUNKS, ret_freed, ret_waiting, err);
	if (rc == 0)
		rc = run_gc_pass(repo, LIMIT_REPO_GC_CHUNKS, ret_freed, ret_waiting, err);
	repo__ensure_gc_reserve(repo);
	return rc;
}
