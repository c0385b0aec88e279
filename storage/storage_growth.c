/* Extends volumes that are devices while they are in use. */
#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/cluster/pool_kind.h"
#include "storage/driver.h"
#include "storage/qcow2_header.h"
#include "storage/storage_internal.h"
#include "storage/sysfs.h"
#include "storage/volume.h"

#define SECTOR_BYTES 512	  /* of the kernel's sizes */
#define SNAPSHOT_BYTES (4u << 20) /* a copy of its first table, and a few counters */
#define HEAD_BYTES 4096		  /* direct I/O reads whole blocks only */

struct growth {
	struct pool_handle *pool;
	uint64_t bytes;
	char *image;   /* never grow beyond what this image needs; NULL: as asked */
	bool from_end; /* bytes are counted from the end of the image */
	bool stuck;
	storage_cb cb;
	void *data;
};

/* ---- in the thread pool ---- */

/* The domain that has the image open may be writing, but QEMU does not change these few fields. */
static int clamp_to_max_image_size(int fd, uint64_t has, bool stuck, uint64_t *bytes)
{
	uint64_t size, snapshots;
	_cleanup_free_ void *head = NULL;
	ssize_t n;

	if (posix_memalign(&head, HEAD_BYTES, HEAD_BYTES) != 0)
		return -ENOMEM;
	n = pread(fd, head, HEAD_BYTES, 0);
	if (n < 0)
		return -errno;
	if (!qcow2_parse_sizes(head, (size_t)n, &size, &snapshots))
		return -EBADMSG;
	*bytes = volume_qcow2_next_size(*bytes, has, volume_qcow2_max_bytes(size, snapshots), stuck);
	return 0;
}

/* Converts what is asked for the image into a size of its device; 0: the device is large enough. */
static int blockdev_size_needed_for_image(const struct growth *g, uint64_t *ret, struct err *err)
{
	_cleanup_close_ int fd = open(g->image, O_RDONLY | O_DIRECT | O_CLOEXEC);
	uint64_t end, size;
	int rc = fd < 0 || ioctl(fd, BLKGETSIZE64, &size) < 0 ? -errno : 0;

	*ret = g->bytes;
	if (rc == 0 && !g->from_end)
		rc = clamp_to_max_image_size(fd, size, g->stuck, ret);
	else if (rc == 0)
		*ret = qcow2_find_end_offset(fd, &end) && end + g->bytes <= size ? 0 : size + g->bytes;
	if (g->stuck) /* whatever is wrong with the image, QEMU needs the space */
		return 0;
	return rc < 0 ? err_set(err, -rc, "its image cannot be read: %s", strerror(-rc)) : 0;
}

static int grow_volume_in_thread(struct pool_fs *fs, struct storage_op *op)
{
	struct growth *g = op->data;
	uint64_t bytes = g->bytes;
	int rc;

	if (!fs->driver->volumes->grow)
		return 0;
	rc = g->image ? blockdev_size_needed_for_image(g, &bytes, &op->err) : 0;
	return rc == 0 && bytes != 0 ? fs->driver->volumes->grow(fs, op->text, bytes, &op->err) : rc;
}

/* ---- on the loop ---- */

static void free_volume_grow_request(struct growth *g)
{
	storage__pool_unref(g->pool);
	free(g->image);
	free(g);
}

static void on_volume_grown(struct storage_op *op)
{
	struct growth *g = op->data;

	g->cb(g->data, op->rc, op->rc < 0 ? &op->err : NULL);
	free_volume_grow_request(g);
}

/* how: copied; takes over how->image. */
static int queue_volume_growth(struct storage *st, const Gantry__Volume *volume, const struct growth *how,
			       struct err *err)
{
	struct growth *g = mem_alloc(sizeof(*g));
	struct storage_op *op;
	int rc;

	*g = *how;
	rc = storage__pool_ref(st, volume->pool, &g->pool, err);
	if (rc < 0) {
		free_volume_grow_request(g);
		return err_prefix(err, rc, "volume '%s/%s'", volume->pool, volume->name);
	}
	op = storage__op_new(grow_volume_in_thread, on_volume_grown, g);
	op->text = volume_file_name(volume);
	op->turn = TURN_HURRIES;
	rc = storage__enqueue_op(g->pool, op, err);
	if (rc < 0)
		free_volume_grow_request(g);
	return rc;
}

static int grow_disk_block_device(struct storage *st, const Gantry__Disk *disk, struct growth *how, struct err *err)
{
	Gantry__Volume volume = GANTRY__VOLUME__INIT;
	int rc = storage_disk_uri(st, disk, &how->image, err);

	volume.pool = disk->pool;
	volume.name = disk->volume;
	volume.format = disk->format;
	return rc < 0 ? rc : queue_volume_growth(st, &volume, how, err);
}

int storage_disk_extend_device(struct storage *st, const Gantry__Disk *disk, uint64_t bytes, bool stuck, storage_cb cb,
			       void *data, struct err *err)
{
	return grow_disk_block_device(st, disk,
				      &(struct growth){.bytes = bytes, .stuck = stuck, .cb = cb, .data = data}, err);
}

int storage__extend_for_snapshot(struct storage *st, const Gantry__Disk *disk, storage_cb cb, void *data,
				 struct err *err)
{
	return grow_disk_block_device(
		st, disk, &(struct growth){.bytes = SNAPSHOT_BYTES, .from_end = true, .cb = cb, .data = data}, err);
}

uint64_t storage_disk_device_bytes(const struct storage *st, const Gantry__Disk *disk)
{
	const Gantry__Pool *pool = storage_disk_can_snapshot(st, disk) ? storage_find_pool(st, disk->pool) : NULL;
	Gantry__Volume volume = GANTRY__VOLUME__INIT;
	_cleanup_free_ char *path = NULL, *directory = NULL;
	char sectors[SYSFS_LINE];
	struct stat is;

	if (!pool || !pool_driver(pool)->volumes->grow)
		return 0;
	volume.name = disk->volume;
	volume.format = disk->format;
	path = volume_uri(pool, &volume);
	if (stat(path, &is) < 0 || !S_ISBLK(is.st_mode))
		return 0;
	directory = str_printf("/sys/dev/block/%u:%u", major(is.st_rdev), minor(is.st_rdev));
	return strtoull(sysfs_read_line(directory, "size", sectors), NULL, 10) * SECTOR_BYTES;
}

bool storage_disk_can_snapshot(const struct storage *st, const Gantry__Disk *disk)
{
	return storage_disk_needs_lease(disk) && !disk->cdrom &&
	       pool_kind_has_snapshots(storage_find_pool(st, disk->pool), disk->format);
}
