/* Writes files that are either complete or absent: write to a temporary name, fsync, rename, fsync of the directory. */
#pragma once

#include <stddef.h>
#include <sys/types.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"

/* Creates or replaces a file durably. Fails with the errno of open(2), write(2), fchmod(2), fsync(2) or rename(2);
 * -EIO: a write made no progress. */
int atomic_file_write(const char *path, const void *data, size_t len, mode_t mode, struct err *err);
/* The same, if check (may be NULL) accepts the complete temporary file; otherwise the old file stays. Fails like
 * atomic_file_write(), or with the negative errno of check. */
int atomic_file_write_checked(const char *path, const void *data, size_t len, mode_t mode,
			      int (*check)(const char *temporary, struct err *err), struct err *err);
/* Deletes the temporary files, perhaps with keys, that this program has left when it was killed or the power failed.
 * directories: separated by commas. No other process or thread of the program may be writing there. */
void atomic_file_delete_leftovers(const char *directories);
/* Deletes a file, if it exists, and syncs its directory. Fails with the errno of unlink(2), open(2) or fsync(2). */
int atomic_file_delete(const char *path, struct err *err);
/* Reads a whole file of at most max bytes and appends it to ret (freed by the caller). -ENOENT: it does not exist;
 * -EFBIG: it is larger; otherwise the errno of open(2) or read(2). */
int atomic_file_read(const char *path, size_t max, struct buf *ret, struct err *err);
/* Returns whether the file has exactly this text. */
bool atomic_file_has_content(const char *path, const char *text);
/* Returns whether the file is known not to exist; false also if it cannot be looked up. */
bool path_is_missing(const char *path);
/* Creates a directory like mkdir -p, parents with mode 0755 and the last one with `mode`. -ENOTDIR: a file has that
 * name; otherwise the errno of mkdir(2) or stat(2). */
int path_make_dirs(const char *path, mode_t mode, struct err *err);
