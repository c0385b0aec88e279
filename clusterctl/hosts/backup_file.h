/* The file format of `cluster backup`: an identifying line with the SHA-256 of everything after it, and a packed
 * ClusterBackup (proto/ctl.proto). */
#pragma once

#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "proto/ctl.pb-c.h"

/* Appends the file to out; packed: the ClusterBackup */
void backup_file_pack_cluster_state(const struct buf *packed, struct buf *out);
/* Parses a backup. name: the file's name for errors. -EINVAL with status BAD_DATA if it is not a backup, incomplete or
 * damaged. Owner of *ret: caller (gantry__cluster_backup__free_unpacked). */
int backup_file_parse_cluster_state(const struct buf *file, const char *name, Gantry__ClusterBackup **ret,
				    struct err *err);
