/* The lists of chunks that are about to be deleted, or are damaged. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "storage/backup/repo_internal.h"
#include "lib/base/cleanup.h"

static int use_list(struct repo *repo, const char *path, repo_avoid_fn use, void *data, struct err *err)
{
	Gantry__RepositoryAvoid *list;
	int rc = repo__get_record(repo, path, &gantry__repository_avoid__descriptor, &list, err);

	if (rc == -ENOENT)
		return 0;
	if (rc == -EBADMSG)
		err_set(err, EBADMSG, "repository '%s': '%s' is damaged; remove it when no sweep runs",
			repo->address->name, path);
	if (rc < 0)
		return rc;
	rc = use(data, path, list, err);
	gantry__repository_avoid__free_unpacked(list, NULL);
	return rc;
}

int repo__each_avoid(struct repo *repo, repo_avoid_fn use, void *data, struct err *err)
{
	char **paths;
	size_t n;
	int rc = repo__list(repo, "avoid", &paths, &n, err);

	if (rc < 0)
		return rc;
	for (size_t i = 0; i < n && rc == 0; i++)
		rc = use_list(repo, paths[i], use, data, err);
	repo__free_list(paths, n);
	return rc;
}

static int add_damaged(void *data, const char *path, const Gantry__RepositoryAvoid *list, struct err *err)
{
	if (list->damaged)
		repo__add_names(data, &list->names);
	return 0;
}

int repo_report_damage(struct repo *repo, const struct chunk_name *names, size_t n, struct err *err)
{
	_cleanup_free_ struct chunk_name *new = mem_alloc(n * sizeof(*new));
	Gantry__RepositoryAvoid list = GANTRY__REPOSITORY_AVOID__INIT;
	char id[UUID_CHARS + 1], path[REPO_PATH_CHARS];
	struct name_set listed = {0};
	int rc = repo__each_avoid(repo, add_damaged, &listed, err);

	list.names.data = (uint8_t *)new;
	for (size_t i = 0; i < n; i++) {
		if (!name_set_add(&listed, &names[i]))
			continue;
		memcpy(list.names.data + list.names.len, &names[i], REPO_NAME_BYTES);
		list.names.len += REPO_NAME_BYTES;
	}
	name_set_free(&listed);
	if (rc < 0 || list.names.len == 0)
		return rc;
	repo__make_id(id);
	snprintf(path, sizeof(path), "avoid/%s", id);
	list.time_ms = repo__now_ms();
	list.damaged = true;
	return repo__put_record(repo, path, &list, err);
}
