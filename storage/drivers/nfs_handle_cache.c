#include "storage/drivers/nfs_handle_cache.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"

static struct nfsfh *remove_cached_nfs_handle(struct nfs_kept *k, size_t i)
{
	struct nfsfh *fh = k->files[i].fh;

	free(k->files[i].path);
	k->files[i].path = NULL;
	k->files[i].fh = NULL;
	return fh;
}

struct nfsfh *nfs_handle_cache_take(struct nfs_kept *k, const char *path)
{
	for (size_t i = 0; i < NFS_KEPT_MAX; i++)
		if (k->files[i].path && (!path || strcmp(k->files[i].path, path) == 0))
			return remove_cached_nfs_handle(k, i);
	return NULL;
}

struct nfsfh *nfs_handle_cache_put(struct nfs_kept *k, const char *path, struct nfsfh *fh)
{
	struct nfsfh *old = nfs_handle_cache_take(k, path);
	size_t at = 0;

	for (size_t i = 0; i < NFS_KEPT_MAX && k->files[at].path; i++)
		if (!k->files[i].path || k->files[i].used < k->files[at].used)
			at = i;
	if (k->files[at].path)
		old = remove_cached_nfs_handle(k, at);
	k->files[at].path = str_dup(path);
	k->files[at].fh = fh;
	k->files[at].used = ++k->uses;
	return old;
}
