/* Volumes that are files, for all kinds of pools that have files. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/base/fault.h"
#include "lib/cluster/pool_kind.h"
#include "storage/drivers/drivers_internal.h"
#include "storage/qcow2_header.h"
#include "storage/volume.h"

#define TASK_ID_BYTES 24 /* a task's number */
#define PROBE_BYTES 512
#define LEASE_RESERVE_BYTES                                                                                            \
	(64u << 10) /* each acquisition of a lease creates a file, and old ones are removed later                      \
		     */
#define QCOW2_SPARE_BYTES (16u << 20)

/* The task that has created a volume is noted in a file beside it until the cluster knows that the volume exists: if
 * agent or host die before, the next one finds that the volume is complete. */
static char *volume_creator_task_file(const char *name)
{
	return str_printf("%s.made", name);
}

static int file_volume_clear_creator_task(struct pool_fs *fs, const char *name, uint64_t task, struct err *err)
{
	_cleanup_free_ char *file = volume_creator_task_file(name);

	fs->ops->remove(fs, file, NULL);
	return 0;
}

static int file_volume_remove(struct pool_fs *fs, const char *name, struct err *err)
{
	int rc = fs->ops->remove(fs, name, err);

	return rc == 0 || rc == -ENOENT ? file_volume_clear_creator_task(fs, name, 0, NULL), rc : rc;
}

static int file_volume_get_creator_task(struct pool_fs *fs, const char *name, uint64_t *ret_task, struct err *err)
{
	_cleanup_free_ char *file = volume_creator_task_file(name), *half = str_printf("%s" VOLUME_HALF, name);
	struct buf task = {0};
	uint64_t size = 0, half_size;
	int rc = fs->ops->size(fs, name, &size, err);

	/* The agent died in file_volume_rename_to_final(), between reserving the name and the rename. */
	if (rc == 0 && size == 0 && fs->ops->size(fs, half, &half_size, NULL) == 0) {
		rc = file_volume_remove(fs, name, err);
		return rc < 0 ? rc : -ENOENT;
	}
	if (rc == 0 && size > 0)
		fs->ops->read(fs, file, TASK_ID_BYTES, &task, NULL);
	*ret_task = strtoull(buf_str(&task), NULL, 10);
	buf_free(&task);
	return rc;
}

static int file_volume_create(struct pool_fs *fs, const char *name, uint64_t bytes, uint64_t task, struct err *err)
{
	uint64_t total, available;
	int rc = fs->ops->space(fs, &total, &available, err);

	if (rc == 0 && bytes > available)
		rc = err_set(err, ENOSPC, "the pool is full");
	return rc < 0 ? rc : fs->ops->create(fs, name, "", 0, err);
}

/* Reserves the name with an empty file first: of two callers only one gets it, and an existing file is never replaced.
 */
static int file_volume_rename_to_final(struct pool_fs *fs, const char *half, const char *name, uint64_t task,
				       struct err *err)
{
	_cleanup_free_ char *file = volume_creator_task_file(name), *maker = str_printf("%" PRIu64, task);
	int rc = fs->ops->sync(fs, half, err);

	if (rc == 0)
		rc = fs->ops->create(fs, name, "", 0, err);
	if (rc < 0)
		return rc;
	if (task) {
		fs->ops->remove(fs, file, NULL);
		rc = fs->ops->create(fs, file, maker, strlen(maker), err);
	}
	if (rc == 0)
		rc = fs->ops->rename(fs, half, name, err);
	fault_point("volume.named");
	return rc;
}

static int file_volume_size(struct pool_fs *fs, const char *name, uint64_t *ret, struct err *err)
{
	return fs->ops->size(fs, name, ret, err);
}

/* Files grow as the guest writes, but a raw volume is meant to have its space reserved. */
static int file_volume_check_resize_space(struct pool_fs *fs, const char *name, uint64_t from, uint64_t *to,
					  struct err *err)
{
	uint64_t total, available;
	int rc = fs->ops->space(fs, &total, &available, err);

	if (rc == 0 && !volume_file_has_format(name, "qcow2") && *to - from > available)
		rc = err_set(err, ENOSPC, "it needs %" PRIu64 " MiB more, and the pool has %" PRIu64 " MiB free",
			     (*to - from) >> 20, available >> 20);
	return rc;
}

/* QEMU's nfs driver asks for the length of a file only when it opens it. If the source of a migration writes beyond
 * that end after the destination has opened the file, the guest would read zeros there after the migration. So the file
 * is made as long as it can become meanwhile: the disk and each of its snapshots in full, and as much again, so that
 * nobody has written there when the length is set. */
static int extend_nfs_file_for_migration(struct pool_fs *fs, const char *name, const struct buf *head, struct err *err)
{
	uint64_t size, snapshots, length, has;
	int rc;

	if (!fs->ops->extend || !volume_file_has_format(name, "qcow2") ||
	    !qcow2_parse_sizes(head->data, head->len, &size, &snapshots))
		return 0;
	length = volume_qcow2_max_bytes(size, snapshots + 1) + (snapshots + 2) * QCOW2_SPARE_BYTES;
	rc = fs->ops->size(fs, name, &has, err);
	return rc < 0 || has >= length ? rc : fs->ops->extend(fs, name, length, err);
}

static int file_volume_activate(struct pool_fs *fs, const char *name, enum volume_use use, struct err *err)
{
	uint64_t total, available;
	struct buf head = {0};
	int rc = use == VOLUME_INCOMING_BESIDE ? 0 : fs->ops->read(fs, name, PROBE_BYTES, &head, err);

	if (rc == 0 && use == VOLUME_INCOMING)
		rc = extend_nfs_file_for_migration(fs, name, &head, err);
	buf_free(&head);
	if (rc < 0 || (use != VOLUME_RUN && use != VOLUME_INCOMING))
		return rc;
	/* Checked now, and not when a guest is paused in the middle of a migration and the destination cannot create
	 * its lease. */
	rc = fs->ops->space(fs, &total, &available, err);
	return rc == 0 && available < LEASE_RESERVE_BYTES ? err_set(err, ENOSPC, "the pool is full") : rc;
}

static int file_volume_deactivate_noop(struct pool_fs *fs, const char *name, struct err *err)
{
	return 0;
}

static int file_volume_read_head(struct pool_fs *fs, const char *name, size_t max, struct buf *ret, struct err *err)
{
	return fs->ops->read(fs, name, max, ret, err);
}

char *files__volume_uri(const Gantry__Pool *pool, const char *name)
{
	size_t len = strlen(pool->target);

	return str_printf("%s%s%s", pool->target, len && pool->target[len - 1] == '/' ? "" : "/", name);
}

static char *mounted_volume_path(const Gantry__Pool *pool, const char *name)
{
	_cleanup_free_ char *directory = pool_kind_mount_point(pool);

	return str_printf("%s/%s", directory, name);
}

#define FILE_VOLUME_OPS                                                                                                \
	.create = file_volume_create, .publish = file_volume_rename_to_final, .maker = file_volume_get_creator_task,   \
	.forget_maker = file_volume_clear_creator_task, .remove = file_volume_remove, .size = file_volume_size,        \
	.resize = file_volume_check_resize_space, .activate = file_volume_activate,                                    \
	.deactivate = file_volume_deactivate_noop, .peek = file_volume_read_head, .facts = files__read_pool_facts

const struct volume_ops files__volumes = {FILE_VOLUME_OPS, .address = files__volume_uri};
const struct volume_ops files__mounted_volumes = {FILE_VOLUME_OPS, .address = mounted_volume_path};
