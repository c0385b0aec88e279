/* The mark of a shared pool of files: a file that is written once, and that every host has to find. A directory without
 * it is an empty mount point, or another pool. Each cluster that uses the directory has its own file there, so that
 * clusters notice each other: .gantry-pool/CLUSTER_UUID contains "POOL\nCLUSTER\n". Gantry__Pool.mark is
 * "CLUSTER_UUID/POOL". Functions with a pool_fs block: call them in the thread pool. */
#pragma once

#include "proto/agent.pb-c.h"
#include "storage/pool_fs.h"

#define POOL_MARK_DIRECTORY ".gantry-pool"

/* The cluster and its volumes, from the goals. {0}: not known yet. */
struct pool_known {
	char *cluster_uuid, *cluster_name;
	Gantry__Volume **volumes; /* AgentGoals.known_volumes */
	size_t n_volumes;
};
/* goals NULL: frees everything. */
void pool_known_volumes_set(struct pool_known *known, const Gantry__AgentGoals *goals);
/* Returns the volume if it has void leases, else NULL. */
const Gantry__Volume *pool_find_volume_with_stale_lease(const struct pool_known *known, const char *pool,
							const char *name);

/* A search for the mark of a pool that has none in the model: the pool is older than marks, was added while it was
 * unavailable, or is new. */
struct pool_mark_search {
	char *cluster_uuid, *cluster_name; /* NULL: do not search */
	char *witness; /* the file of a volume: a host that does not find it may be looking into an empty mount point,
			  and writes no mark. NULL: no host writes one */
	bool make;     /* write the mark whatever is in the pool */
	char *found;   /* the mark; empty or NULL: none, or it cannot be written */
	char **others; /* names of other clusters that use the directory */
	size_t n_others;
};
/* Prepares pool_marker_read_or_create(). make: this is for `pool create`. */
void pool_marker_search_init(struct pool_mark_search *s, const struct pool_known *known, const Gantry__Pool *pool,
			     bool make);
/* Reads this cluster's mark into s->found. Writes a missing or damaged one first, if s->make is set or s->witness
 * exists. No mark, or no permission to write it, is not an error. Also fails like pool_fs_read() or
 * pool_fs_create_file(). */
int pool_marker_read_or_create(struct pool_fs *fs, const Gantry__Pool *pool, struct pool_mark_search *s,
			       struct err *err);
void pool_marker_search_free(struct pool_mark_search *s);
/* Checks for the marks of other clusters. -EEXIST: another cluster uses the directory, and the user has not allowed
 * that. Also fails like pool_marker_list_other_clusters(). */
int pool_marker_check_exclusive(struct pool_fs *fs, const Gantry__PoolCheck *request, struct pool_mark_search *s,
				struct err *err);

/* Checks the pool's mark. -ENXIO: the directory is not this pool; the error says what to do. Succeeds if the model has
 * no mark for the pool. -EBADMSG: the mark is damaged. Also fails like pool_fs_read(). */
int pool_marker_verify_identity(struct pool_fs *fs, const Gantry__Pool *pool, struct err *err);
/* Returns the names of the other clusters that use the directory; `mark` is ours. Fails like pool_fs_list() or
 * pool_fs_read(). Owner: caller, pool_fs_free_list(). */
int pool_marker_list_other_clusters(struct pool_fs *fs, const char *mark, char ***ret, size_t *ret_n, struct err *err);
