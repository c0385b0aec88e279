/* Small files that stay open after they were written. A running domain writes its leases every two seconds, and to look
 * up a file by its name takes a request for each directory of the path, and more. */
#pragma once

#include <stdint.h>

#define NFS_KEPT_MAX 128 /* the most recently used */

struct nfsfh;
struct nfs_kept {
	struct {
		char *path;
		struct nfsfh *fh;
		uint64_t used;
	} files[NFS_KEPT_MAX]; /* path NULL: free */
	uint64_t uses;
};

/* Removes a file and returns it; NULL: not found. path NULL: any file. */
struct nfsfh *nfs_handle_cache_take(struct nfs_kept *k, const char *path);
/* Adds a file, and returns the one that it has replaced, which the caller has to close; NULL: none. */
struct nfsfh *nfs_handle_cache_put(struct nfs_kept *k, const char *path, struct nfsfh *fh);
