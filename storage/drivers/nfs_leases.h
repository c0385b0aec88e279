/* A fast path for lease records, as a paused guest waits for them. libnfs looks up each part of a path for every call;
 * these functions use the file handles that CREATE and READDIRPLUS return. That is safe because the name of a record is
 * never used again. The name of a directory is, so every operation on a lease looks it up once.
 * They are parts of an nfs_attempt. -EAGAIN: the connection was lost. -ENOTSUP: it is no lease, or anything else is
 * unusual: the caller has to do it by the path, which also yields the error. */
#pragma once

#include "lib/base/buf.h"
#include "storage/drivers/nfs_server.h"

/* Gets the handle of the export, unless it is known. -EAGAIN, -ENOTSUP */
int nfs_leases_open_root(struct nfs_server *n, struct err *err);
/* Creates an empty record, exclusively. -EAGAIN, -ENOTSUP */
int nfs_leases_create(struct nfs_server *n, const char *path, struct err *err);
/* Appends the names in a directory to ret, each with its NUL. Always asks the server. -EAGAIN, -ENOTSUP */
int nfs_leases_list(struct nfs_server *n, const char *path, struct buf *ret, struct err *err);
/* Appends at most max bytes of a record that was just created or listed to ret. -EAGAIN, -ENOTSUP */
int nfs_leases_read(struct nfs_server *n, const char *path, size_t max, struct buf *ret, struct err *err);
/* Overwrites such a record durably. -EAGAIN, -ENOTSUP */
int nfs_leases_write(struct nfs_server *n, const char *path, const void *data, size_t len, struct err *err);
/* Forgets the handles of the last lease. */
void nfs_leases_forget(struct nfs_server *n);
