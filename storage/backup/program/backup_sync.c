/* Copies the backups of a cluster into another repository. That has a key of its own: chunks are read and verified,
 * and stored under the names that they get there. Each backup appears there when it is complete, the newest ones first,
 * so an interrupted sync is continued by the next one.
 *
 * The plans decide on the backups of both repositories together. So the copy loses a backup only because newer ones
 * have taken its place, and never because the first repository has lost some. */
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "storage/backup/disk_index.h"
#include "storage/backup/program/thread_pool.h"
#include "storage/backup/program/job.h"
#include "storage/backup/program/verbs.h"
#include "lib/cluster/backup_owner.h"
#include "lib/cluster/backup_plan.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/uuid.h"
#include "lib/pb/pb.h"
#include "lib/cluster/repository_kind.h"

struct sync_backup {
	char domain_uuid[UUID_CHARS + 1];
	uint64_t sequence, time_ms;
	char *plan;
	uint64_t bytes;
	bool here, there; /* in this repository, in the other one */
	bool broken;	  /* there, but it cannot be read */
	bool decided, kept;
};

struct sync_run {
	const Gantry__BackupJob *job;
	struct repo *from, *into;
	struct thread_pool *thread_pool;
	struct sync_backup *items;
	size_t n;
	bool there; /* for add_backup_to_sync_list(): it is `into` that is listed */
	uint32_t n_failed;
	struct err why; /* the first failure */

	/* The disk in progress. */
	struct disk_index *index, *copied;   /* of the backup, and of its copy */
	struct disk_index *old, *old_copied; /* of another backup that both repositories have; NULL: none */
	uint64_t size;
	pthread_mutex_t lock; /* of the indexes and damage */
	struct err damage;    /* why a chunk cannot be read */
	atomic_uint_fast64_t stored;
};

static void record_repo_sync_failure(struct sync_run *c, const struct err *why)
{
	if (!c->n_failed++)
		c->why = *why;
}

/* ---- what there is ---- */

static int add_backup_to_sync_list(void *data, const char *domain_uuid, uint64_t time_ms, const Gantry__Backup *b,
				   const struct err *why)
{
	struct sync_run *c = data;
	struct sync_backup *it;

	if (b && !backup_is_owned_by(b, c->job->cluster_uuid, c->job->cluster_restore_ms))
		return 0;
	if (!b && !c->there) {
		record_repo_sync_failure(c, why);
		return 0;
	}
	c->items = mem_realloc(c->items, mem_round_up_array_capacity(c->n + 1) * sizeof(*c->items));
	it = &c->items[c->n++];
	*it = (struct sync_backup){.time_ms = time_ms, .here = !c->there, .there = c->there && b, .broken = !b};
	strcpy(it->domain_uuid, domain_uuid);
	it->sequence = b ? b->sequence : 0;
	it->plan = str_dup(b ? b->plan : "");
	for (size_t i = 0; b && i < b->n_disks; i++)
		it->bytes += b->disks[i]->size_bytes;
	return job_backup_is_cancelled() ? -ECANCELED : 0;
}

/* By name; of two that are the same, that of this repository first. */
static int compare_backups_by_domain(const void *a, const void *b)
{
	const struct sync_backup *x = a, *y = b;
	int order = strcmp(x->domain_uuid, y->domain_uuid);

	if (order)
		return order;
	if (x->time_ms != y->time_ms)
		return x->time_ms > y->time_ms ? -1 : 1;
	return (int)y->here - (int)x->here;
}

static bool is_same_backup(const struct sync_backup *a, const struct sync_backup *b)
{
	return a->time_ms == b->time_ms && strcmp(a->domain_uuid, b->domain_uuid) == 0;
}

/* Makes one item of each backup that both repositories have. */
static void dedupe_repo_sync_backup_list(struct sync_run *c)
{
	size_t n = 0;

	if (c->n)
		qsort(c->items, c->n, sizeof(*c->items), compare_backups_by_domain);
	for (size_t i = 0; i < c->n; i++) {
		if (n && is_same_backup(&c->items[n - 1], &c->items[i])) {
			c->items[n - 1].there |= c->items[i].there;
			c->items[n - 1].broken |= c->items[i].broken;
			free(c->items[i].plan);
		} else {
			c->items[n++] = c->items[i];
		}
	}
	c->n = n;
}

static const Gantry__BackupPlan *find_backup_plan(const Gantry__BackupJob *job, const char *plan)
{
	for (size_t i = 0; i < job->n_plans; i++)
		if (strcmp(job->plans[i]->name, plan) == 0)
			return job->plans[i];
	return NULL;
}

static bool backup_counts_for_retention(const struct sync_backup *it, bool there)
{
	return it->there || (it->here && !there);
}

static int compare_backups_by_sequence(const void *a, const void *b)
{
	const struct sync_backup *x = a, *y = b;

	return strcmp(x->domain_uuid, y->domain_uuid)
		       ?: backup_entry_compare(&(struct backup_entry){x->sequence, x->time_ms},
					       &(struct backup_entry){y->sequence, y->time_ms});
}

/* Decides on all backups of a domain that were made by the same plan as the first one. This process has inherited the
 * cluster's time zone from clusterd. */
static void apply_backup_plan_retention(struct sync_run *c, size_t first, bool there)
{
	_cleanup_free_ struct backup_entry *list = mem_alloc((c->n - first) * sizeof(*list));
	_cleanup_free_ size_t *which = mem_alloc((c->n - first) * sizeof(*which));
	const struct sync_backup *one = &c->items[first];
	size_t n = 0;

	for (size_t i = first; i < c->n && strcmp(c->items[i].domain_uuid, one->domain_uuid) == 0; i++) {
		const struct sync_backup *it = &c->items[i];
		const Gantry__Repository *r = it->there ? c->job->into : c->job->repository;

		if (strcmp(it->plan, one->plan) != 0 || !backup_counts_for_retention(it, there))
			continue;
		list[n].time_ms = it->time_ms;
		list[n].damaged = repository_backup_may_be_damaged(r, it->domain_uuid, it->time_ms);
		which[n++] = i;
	}
	backup_plan_apply_retention(*one->plan ? find_backup_plan(c->job, one->plan) : NULL, list, n, clock_wall_ms(),
				    time_zone_utc_offset_s);
	for (size_t i = 0; i < n; i++) {
		c->items[which[i]].decided = true;
		c->items[which[i]].kept = list[i].retained;
	}
}

/* Lets the plans decide on the backups of both repositories, or only on those that are there. */
static void apply_repo_sync_retention(struct sync_run *c, bool there)
{
	if (c->n)
		qsort(c->items, c->n, sizeof(*c->items), compare_backups_by_sequence);
	for (size_t i = 0; i < c->n; i++)
		c->items[i].decided = false;
	for (size_t i = 0; i < c->n; i++)
		if (!c->items[i].decided && backup_counts_for_retention(&c->items[i], there))
			apply_backup_plan_retention(c, i, there);
}

static int compare_backups_newest_first(const void *a, const void *b)
{
	const struct sync_backup *x = a, *y = b;

	return x->time_ms == y->time_ms ? compare_backups_by_domain(a, b) : x->time_ms > y->time_ms ? -1 : 1;
}

static bool backup_needs_copy_to_target(const struct sync_backup *it)
{
	return it->here && !it->there && it->kept;
}

static int list_backups_of_both_repos(struct sync_run *c, struct err *err)
{
	int rc = repo_list_backups(c->from, NULL, add_backup_to_sync_list, c, err);

	c->there = true;
	if (!rc)
		rc = repo_list_backups(c->into, NULL, add_backup_to_sync_list, c, err);
	if (rc)
		return rc;
	dedupe_repo_sync_backup_list(c);
	apply_repo_sync_retention(c, false);
	if (c->n)
		qsort(c->items, c->n, sizeof(*c->items), compare_backups_newest_first);
	for (size_t i = 0; i < c->n; i++)
		if (backup_needs_copy_to_target(&c->items[i]))
			thread_pool_add_total_bytes(c->thread_pool, (int64_t)c->items[i].bytes);
	return 0;
}

/* ---- copying ---- */

static void record_damaged_chunk(struct sync_run *c, const struct err *why)
{
	pthread_mutex_lock(&c->lock);
	c->damage = *why;
	pthread_mutex_unlock(&c->lock);
}

/* Finds the name of a chunk, and the name of its copy if another backup has the same chunk at the same place. Returns 1
 * if the chunk has to be copied. */
static int find_chunk_copy_in_target_repo(struct sync_run *c, struct pool_worker *worker, uint64_t chunk,
					  struct chunk_name *name, struct chunk_name *copied, struct err *err)
{
	struct chunk_name old;
	int rc = disk_index_get_chunk_name(c->index, worker->repo, chunk, name, err);

	if (rc || chunk_name_is_zero(name))
		return rc;
	if (!c->old || disk_index_get_chunk_name(c->old, worker->repo, chunk, &old, NULL) ||
	    memcmp(&old, name, sizeof(old)) != 0 ||
	    disk_index_get_chunk_name(c->old_copied, worker->other, chunk, copied, NULL))
		return 1;
	return !repo_can_reuse_chunk(worker->other, copied);
}

/* What is damaged ends the copy of this backup (copy_disk_between_repos()), and not that of the others. */
static int copy_chunk_between_repos(void *data, struct pool_worker *worker, uint64_t chunk, struct err *err)
{
	struct sync_run *c = data;
	uint64_t chunk_bytes = repo_get_header(c->from)->chunk_bytes, left = c->size - chunk * chunk_bytes, stored = 0;
	uint64_t len = left < chunk_bytes ? left : chunk_bytes;
	struct chunk_name name = {0}, copied = {0};
	bool is_new;
	int rc;

	pthread_mutex_lock(&c->lock);
	rc = c->damage.text[0] ? 0 : find_chunk_copy_in_target_repo(c, worker, chunk, &name, &copied, err);
	pthread_mutex_unlock(&c->lock);
	is_new = rc == 1;
	if (is_new) {
		thread_pool_throttle_io(c->thread_pool, len);
		rc = repo_get_chunk(worker->repo, &name, worker->buffer, len, err);
	}
	if (repo_error_is_damage(rc)) {
		record_damaged_chunk(c, err);
		return 0;
	}
	if (!rc && is_new)
		rc = repo_put_chunk(worker->other, worker->buffer, len, &copied, &stored, err);
	atomic_fetch_add(&c->stored, stored);
	thread_pool_add_done_bytes(c->thread_pool, len);
	pthread_mutex_lock(&c->lock);
	disk_index_set_chunk_name(c->copied, chunk, &copied);
	pthread_mutex_unlock(&c->lock);
	return rc;
}

/* Opens the lists of the same disk in a backup that both repositories have. Without them everything is read. */
static void open_base_backup_chunk_indexes(struct sync_run *c, const Gantry__Backup *old,
					   const Gantry__Backup *old_copied, const Gantry__BackupDisk *disk)
{
	if (!old || !old_copied || !repo_can_reuse_backup(c->into, old_copied))
		return;
	for (size_t i = 0; i < old->n_disks && i < old_copied->n_disks; i++) {
		if (strcmp(old->disks[i]->vdev, disk->vdev) != 0 || old->disks[i]->size_bytes != disk->size_bytes ||
		    old_copied->disks[i]->size_bytes != disk->size_bytes)
			continue;
		if (disk_index_open_from_backup(c->from, old->disks[i], &c->old, NULL))
			return;
		if (disk_index_open_from_backup(c->into, old_copied->disks[i], &c->old_copied, NULL)) {
			disk_index_free(c->old);
			c->old = NULL;
		}
		return;
	}
}

/* -EBADMSG: the disk cannot be read completely. */
static int copy_disk_between_repos(struct sync_run *c, Gantry__BackupDisk *disk, struct err *err)
{
	uint64_t stored = 0;
	int rc = disk_index_open_from_backup(c->from, disk, &c->index, err);

	if (rc)
		return rc;
	c->size = disk->size_bytes;
	c->copied = disk_index_new_for_backup(c->into, c->size);
	rc = thread_pool_run_on_chunks(c->thread_pool, disk_index_chunk_count(c->index), copy_chunk_between_repos, c,
				       err);
	if (!rc && c->damage.text[0])
		rc = err_set(err, EBADMSG, "disk %s: %s", disk->vdev, c->damage.text);
	if (!rc)
		rc = disk_index_write_to_repo(c->copied, c->into, disk, &stored, err);
	c->stored += stored;
	return rc;
}

static void free_repo_sync_chunk_indexes(struct sync_run *c)
{
	disk_index_free(c->index);
	disk_index_free(c->copied);
	disk_index_free(c->old);
	disk_index_free(c->old_copied);
	c->index = c->copied = c->old = c->old_copied = NULL;
	c->damage = (struct err){0};
}

/* Returns a backup of the same domain that both repositories have, or NULL: the next older or newer one, which has most
 * in common with this one. */
static const struct sync_backup *find_nearest_common_backup(const struct sync_run *c, const struct sync_backup *it)
{
	const struct sync_backup *best = NULL;
	uint64_t distance, least = UINT64_MAX;

	for (const struct sync_backup *i = c->items; i < c->items + c->n; i++) {
		if (!i->here || !i->there || strcmp(i->domain_uuid, it->domain_uuid) != 0)
			continue;
		distance = i->time_ms > it->time_ms ? i->time_ms - it->time_ms : it->time_ms - i->time_ms;
		if (distance < least) {
			least = distance;
			best = i;
		}
	}
	return best;
}

static int copy_disks_between_repos(struct sync_run *c, const struct sync_backup *it, Gantry__Backup *b,
				    struct err *err)
{
	const struct sync_backup *near = find_nearest_common_backup(c, it);
	Gantry__Backup *old = NULL, *old_copied = NULL;
	int rc = 0;

	if (near && repo_read_manifest(c->from, near->domain_uuid, near->time_ms, &old, NULL))
		old = NULL;
	if (near && repo_read_manifest(c->into, near->domain_uuid, near->time_ms, &old_copied, NULL))
		old_copied = NULL;
	for (size_t i = 0; i < b->n_disks && !rc; i++) {
		open_base_backup_chunk_indexes(c, old, old_copied, b->disks[i]);
		rc = copy_disk_between_repos(c, b->disks[i], err);
		free_repo_sync_chunk_indexes(c);
	}
	gantry__backup__free_unpacked(old, NULL);
	gantry__backup__free_unpacked(old_copied, NULL);
	return rc;
}

static int copy_backup_between_repos(struct sync_run *c, struct sync_backup *it, struct err *err)
{
	Gantry__Backup *b;
	int rc = repo_read_manifest(c->from, it->domain_uuid, it->time_ms, &b, err);

	c->stored = 0;
	if (rc)
		return rc == -ENOENT ? 0 : rc; /* deleted meanwhile */
	rc = copy_disks_between_repos(c, it, b, err);
	b->stored_bytes = c->stored;
	b->locked_until_ms = repo_object_lock_expiry(c->into);
	b->key_generation = repo_key_generation(c->into);
	if (!rc && it->broken)
		rc = repo_delete_backup(c->into, it->domain_uuid, it->time_ms, err);
	if (!rc)
		rc = repo_publish_backup(c->into, b, err);
	it->there = !rc || rc == -EEXIST; /* another host copies, too */
	if (!it->there)
		err_prefix(err, rc, "a backup of %s", b->domain_name);
	gantry__backup__free_unpacked(b, NULL);
	return it->there ? 0 : rc;
}

static int copy_missing_backups(struct sync_run *c, Gantry__BackupStep *last, struct err *err)
{
	int rc = 0;

	for (size_t i = 0; i < c->n && !rc; i++) {
		struct err why = {0};

		if (!backup_needs_copy_to_target(&c->items[i]))
			continue;
		rc = copy_backup_between_repos(c, &c->items[i], &why);
		last->copied += c->items[i].there;
		last->stored_bytes += c->stored;
		if (rc == -EBADMSG) {
			record_repo_sync_failure(c, &why);
			rc = 0;
		} else if (rc) {
			*err = why;
		}
	}
	return rc;
}

/* Only looks at what is there now: backups that could not be copied take nobody's place. */
static int prune_target_backups(struct sync_run *c, struct err *err)
{
	int rc = 0;

	apply_repo_sync_retention(c, true);
	for (size_t i = 0; i < c->n && !rc; i++) {
		if (!c->items[i].there || c->items[i].kept)
			continue;
		rc = repo_delete_backup(c->into, c->items[i].domain_uuid, c->items[i].time_ms, err);
		/* A later sync deletes those that are still locked. */
		if (rc == -ENOENT || rc == -EPERM)
			rc = 0;
	}
	return rc;
}

static int sync_repositories(struct sync_run *c, Gantry__BackupStep *last, struct err *err)
{
	int rc = list_backups_of_both_repos(c, err);

	rc = rc ?: copy_missing_backups(c, last, err);
	rc = rc ?: prune_target_backups(c, err);
	if (!rc && c->n_failed)
		rc = err_set(err, EBADMSG, "%u backup%s could not be copied: %s", c->n_failed,
			     c->n_failed == 1 ? "" : "s", c->why.text);
	return rc;
}

static int check_repos_compatible(const struct repo *from, const struct repo *into, struct err *err)
{
	if (strcmp(repo_get_header(from)->id, repo_get_header(into)->id) == 0)
		return err_set(err, EINVAL, "both addresses lead to the same repository");
	if (repo_get_header(from)->chunk_bytes != repo_get_header(into)->chunk_bytes)
		return err_set(err, ENOTSUP, "the repositories have chunks of different sizes (%u and %u bytes)",
			       repo_get_header(from)->chunk_bytes, repo_get_header(into)->chunk_bytes);
	return 0;
}

int backup_sync_repositories(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last, struct err *err)
{
	struct sync_run c = {.job = job, .from = repo, .lock = PTHREAD_MUTEX_INITIALIZER};
	int rc = repo_open(job->into, false, &c.into, err);

	if (rc)
		return rc;
	rc = check_repos_compatible(repo, c.into, err);
	if (!rc)
		rc = repo_session_begin(c.into, job->run, err);
	if (!rc) {
		rc = thread_pool_new(repo, c.into, job->bandwidth_bytes_per_s, &c.thread_pool, err);
		if (!rc)
			rc = sync_repositories(&c, last, err);
		thread_pool_free(c.thread_pool);
		repo_session_end(c.into, NULL);
	}
	for (size_t i = 0; i < c.n; i++)
		free(c.items[i].plan);
	free(c.items);
	repo_close(c.into);
	return rc;
}
