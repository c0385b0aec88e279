/* Reads a disk of a backup at any place, for any number of threads: a cache of decrypted chunks, filled by threads of
 * its own, which also read ahead. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "storage/backup/repo.h"
#include "lib/base/err.h"

struct disk_reader;

/* Owner of repo: caller, with a run that has begun; it is only used before this returns. */
int disk_reader_open(struct repo *repo, const Gantry__BackupDisk *disk, struct disk_reader **ret, struct err *err);
void disk_reader_close(struct disk_reader *r);
/* -EBADMSG, -ENOENT: a chunk is damaged or missing. The range has to be inside the disk. */
int disk_reader_read(struct disk_reader *r, void *into, size_t len, uint64_t offset, struct err *err);
/* Sets *ret to whether the disk has only zeros from offset on, and returns the number of bytes for which this is so: at
 * least one, at most up to the end of the chunk. */
int64_t disk_reader_zeros(struct disk_reader *r, uint64_t offset, bool *ret, struct err *err);
