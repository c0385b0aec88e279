/* Takes from other users their access to what is in a pool of files. All functions block. */
#pragma once

#include "storage/pool_fs.h"

/* Leaves a file or directory to its owner alone. A missing one, or a read-only pool, is no error. Fails with the errno
 * of chmod(2). */
int pool_modes_make_private(struct pool_fs *fs, const char *name, struct err *err);
/* Keeps other users from listing and changing the pool's directory, if this host may change its mode. They can still
 * pass through it, to files that are not Gantry's. */
void pool_modes_close_root(struct pool_fs *fs);
/* Does both for the pool and all of Gantry's files in it. Fails like pool_modes_make_private() for the last file that
 * it had to leave out, or like pool_fs_list(). */
int pool_modes_repair(struct pool_fs *fs, struct err *err);
