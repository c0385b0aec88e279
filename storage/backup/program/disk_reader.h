/* Reads a disk of a backup at any place, for any number of threads: a cache of decrypted chunks, filled by threads of
 * its own, which also read ahead. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "storage/backup/repo.h"
#include "lib/base/err.h"

struct disk_reader;

/* Opens a disk of a backup for reading. repo: its run has begun; it is only used before this returns. Fails like
 * repo_clone_handle() or disk_index_open_from_backup(). Owner of *ret: caller. */
int disk_reader_open_backup(struct repo *repo, const Gantry__BackupDisk *disk, struct disk_reader **ret,
			    struct err *err);
void disk_reader_close_backup(struct disk_reader *r);
/* Reads len bytes at offset; the range has to be inside the disk. -EBADMSG, -ENOENT: a chunk is damaged or missing.
 * Also fails like repo_get_chunk(). */
int disk_reader_read_backup(struct disk_reader *r, void *into, size_t len, uint64_t offset, struct err *err);
/* Sets *ret to whether the disk has only zeros from offset on, and returns the number of bytes for which this is so: at
 * least one, at most up to the end of the chunk. Fails like repo_get_chunk(). */
int64_t disk_reader_query_zero_extent(struct disk_reader *r, uint64_t offset, bool *ret, struct err *err);
