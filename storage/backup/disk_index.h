/* The list of a disk's chunks, which is stored in chunks itself (BackupDisk.index). */
#pragma once

#include "storage/backup/repo.h"

struct disk_index;

/* Creates an empty list for writing a disk of size_bytes. Owner: caller. */
struct disk_index *disk_index_new_for_backup(const struct repo *repo, uint64_t size_bytes);
/* Opens the list of a disk's chunks for reading; parts of the list are read when they are needed. During a backup they
 * may be deleted together with the earlier backup that has them (-ENOENT): read the whole disk then. -EBADMSG: the list
 * does not fit the disk's size. Owner of *ret: caller. */
int disk_index_open_from_backup(struct repo *repo, const Gantry__BackupDisk *disk, struct disk_index **ret,
				struct err *err);
void disk_index_free(struct disk_index *ix);
uint64_t disk_index_chunk_count(const struct disk_index *ix);
/* Finds the name of a chunk by its number. Fails like repo_get_chunk(). */
int disk_index_get_chunk_name(struct disk_index *ix, struct repo *repo, uint64_t chunk, struct chunk_name *ret,
			      struct err *err);
void disk_index_set_chunk_name(struct disk_index *ix, uint64_t chunk, const struct chunk_name *name);
/* Stores the list and sets disk->index. Fails like repo_put_chunk(). */
int disk_index_write_to_repo(struct disk_index *ix, struct repo *repo, Gantry__BackupDisk *disk, uint64_t *stored,
			     struct err *err);
