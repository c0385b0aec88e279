/* Where a repository keeps its objects: a directory, an NFS server or an S3 bucket. Names are paths of letters, digits,
 * '-' and '/': backups/X/Y and chunks/X/Y have two directories, all others have one. An object is complete or does not
 * exist. All functions block; one thread at a time. Errors name the object and the reason, and the caller adds the name
 * of the repository. They are never -ESTALE, which means that a run is over. They are those of the file system or NFS
 * server (storage/pool_fs.h). For S3: -EACCES (HTTP 403), -ENOENT (404), -ENOSPC (507), -EAGAIN (the server stays
 * busy), -EIO (another status), -EPERM (its certificate is not trusted), -EPROTO (TLS has failed), -ETIMEDOUT and
 * -ECONNRESET (no reply). */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "proto/model.pb-c.h"

struct store {
	const struct store_ops *ops; /* the first member of each kind's own struct */
	uint64_t lock_until_s;	     /* nobody can delete before that what put() stores now; 0: it is not locked */
};
struct store_ops {
	void (*close)(struct store *s);
	/* Durable. Replaces an object of the same name at once. -ENOSPC */
	int (*put)(struct store *s, const char *name, const void *data, size_t len, struct err *err);
	/* Appends to ret. -ENOENT; -EFBIG: it is larger than max. */
	int (*get)(struct store *s, const char *name, size_t max, struct buf *ret, struct err *err);
	int (*exists)(struct store *s, const char *name, uint64_t *ret_size, struct err *err); /* -ENOENT */
	int (*remove)(struct store *s, const char *name, struct err *err); /* 0 too if there is none */
	/* Calls add() for each object below the directory (recursively), with its full name, in any order, and stops
	 * when that fails. add() must not use the store. size: 0 if it would take another operation to find out. A
	 * directory that does not exist is empty. */
	int (*list)(struct store *s, const char *directory, int (*add)(void *data, const char *name, uint64_t size),
		    void *data, struct err *err);
	/* Finds the capacity and the free space in bytes. NULL for a store that cannot. */
	int (*space)(struct store *s, uint64_t *ret_total, uint64_t *ret_free, struct err *err);
	/* The next two are NULL for a store that cannot lock. Verifies that objects can be locked, with one of its own.
	 */
	int (*verify_lock)(struct store *s, struct err *err);
	/* Brings back the objects that were deleted or replaced after since_s. */
	int (*recover)(struct store *s, uint64_t since_s, uint64_t *ret_n, struct err *err);
	uint32_t list_lag_s; /* a new object may be missing from list() for so long */
};

/* Opens the store of r->url. -EINVAL: there is no such kind. Also fails like store_files_open_repo() or
 * store_s3_open_repo(). Owner of *ret: caller. */
int repo_store_open_backend(const Gantry__Repository *r, struct store **ret, struct err *err);
/* Opens a store at dir: or nfs:. Fails like dir__open_pool() or nfs__open_pool(). Owner of *ret: caller. */
int store_files_open_repo(const Gantry__Repository *r, struct store **ret, struct err *err);
/* Opens a bucket. -EINVAL: the address is invalid; -EPROTO: the server's list of objects is invalid. Owner of *ret:
 * caller. */
int store_s3_open_repo(const Gantry__Repository *r, struct store **ret, struct err *err);
