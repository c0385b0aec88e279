/* Writes files that are either complete or absent: write to a temporary name, fsync, rename, fsync of the directory. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"

int atomic_file_write(const char *path, const void *data, size_t len, mode_t mode, struct err *err);
/* Deletes a file, if it exists, and syncs its directory. */
int atomic_file_delete(const char *path, struct err *err);
/* Reads a whole file of at most max bytes and appends it to ret (freed by the caller). -ENOENT, -EFBIG. */
int atomic_file_read(const char *path, size_t max, struct buf *ret, struct err *err);
/* Returns whether the file has exactly this text. */
bool atomic_file_is(const char *path, const char *text);
/* Creates a directory like mkdir -p, parents with mode 0755 and the last one with `mode`. */
int path_make_dirs(const char *path, mode_t mode, struct err *err);
