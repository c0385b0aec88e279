#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "storage/backup/repo_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/limits.h"
#include "lib/base/mutant.h"

/* -EINVAL: it would lead elsewhere. */
static int backup_manifest_path(const struct repo *repo, const char *domain_uuid, uint64_t time_ms,
				char ret[REPO_PATH_CHARS], struct err *err)
{
	if (!uuid_is_valid(domain_uuid))
		return repo__prefix_error(
			repo, err_set(err, EINVAL, "'%.40s' is not the uuid of a domain", domain_uuid), err);
	snprintf(ret, REPO_PATH_CHARS, "backups/%s/%" PRIu64, domain_uuid, time_ms);
	return 0;
}

bool repo__parse_backup_path(const char *path, char ret_domain[UUID_CHARS + 1], uint64_t *ret_time_ms)
{
	const char *number = path + strlen("backups/") + UUID_CHARS + 1;

	if (strlen(path) < strlen("backups/") + UUID_CHARS + 2)
		return false;
	snprintf(ret_domain, UUID_CHARS + 1, "%s", path + strlen("backups/"));
	return uuid_is_valid(ret_domain) && number[-1] == '/' && str_parse_number(&number, ret_time_ms) && !*number;
}

int repo_publish_backup(struct repo *repo, const Gantry__Backup *b, struct err *err)
{
	struct store *s = repo->store;
	char path[REPO_PATH_CHARS];
	int rc = backup_manifest_path(repo, b->domain_uuid, b->time_ms, path, err);

	if (rc == 0)
		rc = repo__session_check_alive(repo, err);
	if (rc < 0)
		return rc;
	rc = s->ops->exists(s, path, NULL, err);
	if (rc == 0)
		err_set(err, EEXIST, "it has a backup of domain '%s' at the same time", b->domain_name);
	if (rc != -ENOENT)
		return repo__prefix_error(repo, rc == 0 ? -EEXIST : rc, err);
	rc = repo__put_encrypted_protobuf(repo, path, b, err);
	if (rc == 0 && repo->run->locked_until_ms)
		rc = repo__renew_header_object_lock(repo, err);
	if (rc < 0) {
		/* If the storage has not answered, the backup may appear later, and needs its chunks then. */
		repo->run->unsure = !MUTANT(unsure_run_ends) && rc != -ENOSPC && rc != -EDQUOT && rc != -EFBIG;
		return rc;
	}
	/* If others have ended the run before that, chunks may be missing. */
	rc = repo__session_check_alive(repo, err);
	if (rc < 0)
		s->ops->remove(s, path, NULL);
	return rc;
}

static int no_such_backup(const struct repo *repo, struct err *err)
{
	int rc = err_set_status(err, ENOENT, GANTRY__STATUS__STATUS_NO_SUCH,
				"it does not have this backup (any more): see 'clusterctl backup list'");

	return repo__prefix_error(repo, rc, err);
}

int repo_read_manifest(struct repo *repo, const char *domain_uuid, uint64_t time_ms, Gantry__Backup **ret,
		       struct err *err)
{
	char path[REPO_PATH_CHARS];
	int rc = backup_manifest_path(repo, domain_uuid, time_ms, path, err);

	if (rc == 0)
		rc = repo__get_encrypted_protobuf(repo, path, &gantry__backup__descriptor, ret, err);
	return rc == -ENOENT ? no_such_backup(repo, err) : rc;
}

int repo_list_backups(struct repo *repo, const char *domain_uuid,
		      int (*add)(void *data, const char *domain_uuid, uint64_t time_ms, const Gantry__Backup *b,
				 const struct err *why),
		      void *data, struct err *err)
{
	char directory[REPO_PATH_CHARS] = "backups", uuid[UUID_CHARS + 1], **paths;
	uint64_t time_ms;
	size_t n;
	int rc = 0;

	if (domain_uuid)
		rc = backup_manifest_path(repo, domain_uuid, 0, directory, err);
	if (rc == 0 && domain_uuid)
		*strrchr(directory, '/') = '\0';
	if (rc == 0)
		rc = repo__list_objects(repo, directory, &paths, &n, err);
	if (rc < 0)
		return rc;
	for (size_t i = 0; i < n && rc == 0; i++) {
		Gantry__Backup *b = NULL;

		if (!repo__parse_backup_path(paths[i], uuid, &time_ms))
			continue;
		rc = repo_read_manifest(repo, uuid, time_ms, &b, err);
		if (rc == 0 || rc == -EBADMSG)
			rc = add(data, uuid, time_ms, b, b ? NULL : err);
		else if (rc == -ENOENT) /* deleted meanwhile */
			rc = 0;
		if (b)
			gantry__backup__free_unpacked(b, NULL);
	}
	repo__free_object_list(paths, n);
	return rc;
}

int repo_delete_backup(struct repo *repo, const char *domain_uuid, uint64_t time_ms, struct err *err)
{
	char path[REPO_PATH_CHARS];
	int rc = backup_manifest_path(repo, domain_uuid, time_ms, path, err);

	if (rc < 0)
		return rc;
	if (repo->mark->lock_days && time_ms + repo->mark->lock_days * UINT64_C(86400000) > clock_wall_ms())
		return repo__prefix_error(repo,
					  err_set(err, EPERM,
						  "it locks backups for %" PRIu32 " days, and this one is younger",
						  repo->mark->lock_days),
					  err);
	rc = repo->store->ops->exists(repo->store, path, NULL, err);
	if (rc == 0)
		rc = repo->store->ops->remove(repo->store, path, err);
	return rc == -ENOENT ? no_such_backup(repo, err) : repo__prefix_error(repo, rc, err);
}
