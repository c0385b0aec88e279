/* A large file of a pool that is written or read from start to end: a saved image. All functions block. While a stream
 * is open its pool_fs can do nothing else, so open one for the stream alone. Timeouts are those of pool_fs.h, but the
 * last sync may take an NFS server a minute. Errors of all functions: those of the pool (pool_fs.h), such as -EIO and
 * -ETIMEDOUT. */
#pragma once

#include <sys/types.h>

#include "storage/pool_fs.h"

struct pool_stream;
/* Creates a file that only its owner can read. -EEXIST: there is one. Owner of *ret: caller. */
int pool_stream_create_file(struct pool_fs *fs, const char *name, struct pool_stream **ret, struct err *err);
/* Opens a file to read what is on the disk or server, and not what this host has cached. -ENOENT: there is none. Owner
 * of *ret: caller. */
int pool_stream_open_file(struct pool_fs *fs, const char *name, struct pool_stream **ret, struct err *err);
/* Writes all of it. -ENOSPC: the pool is full. */
int pool_stream_write(struct pool_stream *s, const void *data, size_t len, struct err *err);
/* Reads at most max bytes, and returns their number; 0 at the end. */
ssize_t pool_stream_read(struct pool_stream *s, void *into, size_t max, struct err *err);
/* Makes the content durable, but not the name (pool_fs_rename() does). */
int pool_stream_fsync(struct pool_stream *s, struct err *err);
/* Closes the file and frees s, which may be NULL. */
void pool_stream_close(struct pool_stream *s);
