#include "storage/pool_marker.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/pool_kind.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "storage/volume.h"

#define MARK_BYTES (2 * (LIMIT_NAME_CHARS + 1))

/* ---- the file */

/* The file of a cluster and its two lines. damaged: the file is incomplete. */
struct marker {
	char *file, *pool, *cluster;
	bool damaged;
};

static void pool_marker_free(struct marker *m)
{
	free(m->file);
	free(m->pool);
	free(m->cluster);
	*m = (struct marker){0};
}

/* mark: "CLUSTER_UUID" or "CLUSTER_UUID/POOL". -ENOENT, -EBADMSG */
static int read_pool_marker(struct pool_fs *fs, const char *mark, struct marker *ret, struct err *err)
{
	struct buf text = {0};
	const char *pool, *cluster, *end;
	int rc;

	ret->file = str_printf(POOL_MARK_DIRECTORY "/%.*s", (int)strcspn(mark, "/"), mark);
	rc = pool_fs_read(fs, ret->file, MARK_BYTES, &text, err);
	pool = rc == 0 && text.len ? buf_str(&text) : "";
	cluster = strchr(pool, '\n');
	end = cluster ? strchr(cluster + 1, '\n') : NULL;
	ret->damaged = rc == 0 && !end;
	if (ret->damaged)
		rc = err_set(err, EBADMSG, "pool '%s': '%s' is damaged", pool_fs_pool_name(fs), ret->file);
	if (rc == 0) {
		ret->pool = str_printf("%.*s", (int)(cluster - pool), pool);
		ret->cluster = str_printf("%.*s", (int)(end - cluster - 1), cluster + 1);
	}
	buf_free(&text);
	return rc;
}

/* All hosts write the same content, so any host can replace an incomplete file. */
static int write_pool_marker(struct pool_fs *fs, const char *file, bool damaged, const char *pool, const char *cluster,
			     struct err *err)
{
	_cleanup_free_ char *text = str_printf("%s\n%s\n", pool, cluster);
	int rc = damaged ? pool_fs_remove_file(fs, file, err) : pool_fs_mkdir(fs, POOL_MARK_DIRECTORY, err);

	if (rc == 0 || rc == -EEXIST || rc == -ENOENT)
		rc = pool_fs_create_file(fs, file, text, strlen(text), err);
	return rc == -EEXIST ? 0 : rc;
}

int pool_marker_verify_identity(struct pool_fs *fs, const Gantry__Pool *pool, struct err *err)
{
	struct marker m = {0};
	int rc;

	if (!pool->mark[0] || !pool_kind_has_shared_files(pool))
		return 0;
	rc = read_pool_marker(fs, pool->mark, &m, err);
	if (rc == -ENOENT)
		rc = err_set(err, ENXIO,
			     "pool '%s' is not mounted: %s lacks its mark, the file %s. Mount it there; if this is a "
			     "copy of the pool, copy that file, too",
			     pool->name, pool->target, m.file);
	else if (rc == 0 && strcmp(m.pool, pool->mark + strcspn(pool->mark, "/") + 1) != 0)
		rc = err_set(err, ENXIO, "pool '%s': %s is the pool '%s': mount the right one there", pool->name,
			     pool->target, m.pool);
	pool_marker_free(&m);
	return rc;
}

int pool_marker_list_other_clusters(struct pool_fs *fs, const char *mark, char ***ret, size_t *ret_n, struct err *err)
{
	size_t n = 0, len = strcspn(mark, "/");
	char **names = NULL;
	int rc = pool_fs_list(fs, POOL_MARK_DIRECTORY, &names, &n, err);

	if (rc == -ENOENT)
		return 0;
	for (size_t i = 0; i < n && rc == 0; i++) {
		struct marker m = {0};

		if (strlen(names[i]) == len && strncmp(names[i], mark, len) == 0)
			continue;
		rc = read_pool_marker(fs, names[i], &m, err);
		if (rc == 0)
			pb_string_append(ret, ret_n, m.cluster);
		else if (rc == -ENOENT || rc == -EBADMSG)
			rc = 0;
		pool_marker_free(&m);
	}
	pool_fs_free_list(names, n);
	return rc;
}

/* ---- a pool without a mark */

void pool_known_volumes_set(struct pool_known *known, const Gantry__AgentGoals *goals)
{
	for (size_t i = 0; i < known->n_volumes; i++)
		gantry__volume__free_unpacked(known->volumes[i], NULL);
	free(known->volumes);
	free(known->cluster_uuid);
	free(known->cluster_name);
	*known = (struct pool_known){0};
	if (!goals)
		return;
	known->cluster_uuid = str_dup(goals->cluster_uuid);
	known->cluster_name = str_dup(goals->cluster_name);
	for (size_t i = 0; i < goals->n_known_volumes; i++)
		PB_APPEND(known, volumes, pb_clone(goals->known_volumes[i]));
}

const Gantry__Volume *pool_find_volume_with_stale_lease(const struct pool_known *known, const char *pool,
							const char *name)
{
	for (size_t i = 0; i < known->n_volumes; i++)
		if (strcmp(known->volumes[i]->pool, pool) == 0 && strcmp(known->volumes[i]->name, name) == 0 &&
		    known->volumes[i]->n_void_leases)
			return known->volumes[i];
	return NULL;
}

void pool_marker_search_init(struct pool_mark_search *s, const struct pool_known *known, const Gantry__Pool *pool,
			     bool make)
{
	*s = (struct pool_mark_search){.make = make};
	if (!known->cluster_uuid || !pool_kind_has_shared_files(pool) || pool->mark[0])
		return;
	s->cluster_uuid = str_dup(known->cluster_uuid);
	s->cluster_name = str_dup(known->cluster_name);
	for (size_t i = 0; i < known->n_volumes && !s->witness; i++)
		if (strcmp(known->volumes[i]->pool, pool->name) == 0)
			s->witness = volume_file_name(known->volumes[i]);
}

void pool_marker_search_free(struct pool_mark_search *s)
{
	free(s->cluster_uuid);
	free(s->cluster_name);
	free(s->witness);
	free(s->found);
	pool_fs_free_list(s->others, s->n_others);
	*s = (struct pool_mark_search){0};
}

int pool_marker_read_or_create(struct pool_fs *fs, const Gantry__Pool *pool, struct pool_mark_search *s,
			       struct err *err)
{
	struct marker m = {0};
	int rc = s->cluster_uuid ? read_pool_marker(fs, s->cluster_uuid, &m, err) : 0;

	if ((rc == -ENOENT || rc == -EBADMSG) &&
	    (s->make || (s->witness && pool_fs_file_exists(fs, s->witness, NULL, NULL) == 0))) {
		rc = write_pool_marker(fs, m.file, m.damaged, pool->name, s->cluster_name, err);
		pool_marker_free(&m);
		if (rc == 0)
			rc = read_pool_marker(fs, s->cluster_uuid, &m, err);
	}
	if (rc == 0 && m.pool)
		s->found = str_printf("%s/%s", s->cluster_uuid, m.pool);
	pool_marker_free(&m);
	/* A read-only export, as of ISO images, has no mark. */
	return rc == -ENOENT || rc == -EBADMSG || rc == -EROFS || rc == -EACCES || rc == -EPERM ? 0 : rc;
}

int pool_marker_check_exclusive(struct pool_fs *fs, const Gantry__PoolCheck *request, struct pool_mark_search *s,
				struct err *err)
{
	int rc = s->cluster_uuid ? pool_marker_list_other_clusters(fs, s->cluster_uuid, &s->others, &s->n_others, err)
				 : 0;

	for (size_t i = 0; rc == 0 && i < s->n_others; i++)
		if (strcmp(s->others[i], request->share_with) != 0)
			rc = err_set(err, EEXIST,
				     "pool '%s': cluster '%s' uses %s already. To share it on purpose, for ISO "
				     "images or backups: --share-with %s. If that cluster is gone for good, remove the "
				     "directory "
				     "%s there first",
				     request->pool->name, s->others[i], request->pool->target, s->others[i],
				     POOL_MARK_DIRECTORY);
	return rc;
}
