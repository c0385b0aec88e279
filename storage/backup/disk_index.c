#include "storage/backup/disk_index.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "storage/backup/repo_internal.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

#define PART_NAMES 8192 /* the list is stored in parts, each a chunk of its own */

struct disk_index {
	uint64_t n; /* chunks of the disk */
	size_t n_parts;
	struct chunk_name **parts;  /* NULL: only zeros, or not read yet */
	struct chunk_name *to_read; /* names of the stored parts; NULL: none */
};

static struct disk_index *alloc_disk_chunk_index(const struct repo *repo, uint64_t size_bytes)
{
	struct disk_index *ix = mem_alloc(sizeof(*ix));
	uint32_t chunk = repo_get_header(repo)->chunk_bytes;

	ix->n = size_bytes / chunk + (size_bytes % chunk != 0);
	ix->n_parts = (size_t)((ix->n + PART_NAMES - 1) / PART_NAMES);
	return ix;
}

static size_t chunk_index_page_length(const struct disk_index *ix, size_t part)
{
	uint64_t left = ix->n - (uint64_t)part * PART_NAMES;

	return left < PART_NAMES ? (size_t)left : PART_NAMES;
}

static struct chunk_name *alloc_chunk_index_page(const struct disk_index *ix, size_t part)
{
	return mem_alloc(chunk_index_page_length(ix, part) * sizeof(struct chunk_name));
}

struct disk_index *disk_index_new_for_backup(const struct repo *repo, uint64_t size_bytes)
{
	struct disk_index *ix = alloc_disk_chunk_index(repo, size_bytes);

	ix->parts = mem_alloc(ix->n_parts * sizeof(struct chunk_name *));
	return ix;
}

int disk_index_open_from_backup(struct repo *repo, const Gantry__BackupDisk *disk, struct disk_index **ret,
				struct err *err)
{
	struct disk_index *ix = alloc_disk_chunk_index(repo, disk->size_bytes);

	if (disk->index.len / REPO_NAME_BYTES != ix->n_parts || disk->index.len % REPO_NAME_BYTES != 0) {
		free(ix);
		return err_set(err, EBADMSG, "the list of chunks of disk '%s' does not fit its size", disk->vdev);
	}
	ix->parts = mem_alloc(ix->n_parts * sizeof(struct chunk_name *));
	ix->to_read = mem_dup(disk->index.data, disk->index.len);
	*ret = ix;
	return 0;
}

void disk_index_free(struct disk_index *ix)
{
	if (!ix)
		return;
	for (size_t i = 0; i < ix->n_parts; i++)
		free(ix->parts[i]);
	free(ix->parts);
	free(ix->to_read);
	free(ix);
}

uint64_t disk_index_chunk_count(const struct disk_index *ix)
{
	return ix->n;
}

static int load_chunk_index_page(struct disk_index *ix, struct repo *repo, size_t part, struct err *err)
{
	struct chunk_name *names = alloc_chunk_index_page(ix, part);
	int rc = repo_get_chunk(repo, &ix->to_read[part], names, chunk_index_page_length(ix, part) * sizeof(*names),
				err);

	if (rc < 0) {
		free(names);
		return rc;
	}
	ix->parts[part] = names;
	for (size_t i = 0; repo->run && i < chunk_index_page_length(ix, part); i++)
		if (repo_can_reuse_chunk(repo, &names[i]))
			repo__mark_chunk_known(repo, &names[i], 1);
	return 0;
}

int disk_index_get_chunk_name(struct disk_index *ix, struct repo *repo, uint64_t chunk, struct chunk_name *ret,
			      struct err *err)
{
	size_t part = (size_t)(chunk / PART_NAMES);
	int rc = ix->to_read && !ix->parts[part] ? load_chunk_index_page(ix, repo, part, err) : 0;

	if (rc == 0)
		*ret = ix->parts[part] ? ix->parts[part][chunk % PART_NAMES] : (struct chunk_name){0};
	return rc;
}

void disk_index_set_chunk_name(struct disk_index *ix, uint64_t chunk, const struct chunk_name *name)
{
	size_t part = (size_t)(chunk / PART_NAMES);

	if (!ix->parts[part])
		ix->parts[part] = alloc_chunk_index_page(ix, part);
	ix->parts[part][chunk % PART_NAMES] = *name;
}

int disk_index_write_to_repo(struct disk_index *ix, struct repo *repo, Gantry__BackupDisk *disk, uint64_t *stored,
			     struct err *err)
{
	_cleanup_free_ struct chunk_name *names = mem_alloc(ix->n_parts * sizeof(*names));
	int rc = 0;

	for (size_t i = 0; i < ix->n_parts && rc == 0; i++)
		if (ix->parts[i])
			rc = repo_put_chunk(repo, ix->parts[i], chunk_index_page_length(ix, i) * sizeof(*names),
					    &names[i], stored, err);
	if (rc == 0)
		pb_set_bytes(&disk->index, names, ix->n_parts * sizeof(*names));
	return rc;
}

int repo__collect_disk_chunks(struct repo *repo, const Gantry__BackupDisk *disk, struct name_set *parts,
			      struct name_set *used, struct err *err)
{
	struct disk_index *ix;
	int rc = disk_index_open_from_backup(repo, disk, &ix, err);

	if (rc < 0)
		return rc;
	for (size_t i = 0; i < ix->n_parts && rc == 0; i++) {
		name_set_add_chunk(used, &ix->to_read[i]);
		if (!name_set_add_chunk(parts, &ix->to_read[i]))
			continue;
		rc = load_chunk_index_page(ix, repo, i, err);
		for (size_t k = 0; rc == 0 && k < chunk_index_page_length(ix, i); k++)
			name_set_add_chunk(used, &ix->parts[i][k]);
	}
	disk_index_free(ix);
	return rc;
}
