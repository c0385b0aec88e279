/* The small files of a pool whose volumes are devices: saved images, UEFI variables. Each file is a device of its own,
 * larger than its content; the last bytes of the device say how long the content is. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "lib/cluster/firmware_store.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "storage/drivers/drivers_internal.h"
#include "storage/volume.h"

#define TRAILER_MAGIC "gantry-file"
#define TRAILER_BYTES 4096
#define FIRST_BYTES (64ull << 20) /* first size for a stream, whose length is unknown */
#define MOST_SPARE_BYTES (4ull << 30)

struct trailer {
	char mark[sizeof(TRAILER_MAGIC)];
	uint64_t length; /* little-endian, like all supported hosts */
};

static struct device_files *as_blockdev_pool(struct pool_fs *fs)
{
	return (struct device_files *)fs;
}

/* ---- the open file ---- */

static void blockdev_file_close(struct pool_fs *fs)
{
	struct device_files *f = as_blockdev_pool(fs);

	if (f->fd >= 0)
		close(f->fd);
	f->fd = -1;
	/* So that other hosts can open it. */
	fs->driver->volumes->deactivate(fs, f->name, NULL);
	free(f->name);
	f->name = NULL;
}

static int read_blockdev_capacity(struct device_files *f, struct err *err)
{
	off_t size = lseek(f->fd, 0, SEEK_END);

	if (size < 0)
		return dir__error_from_errno(err, "learn its size");
	f->capacity = size > TRAILER_BYTES ? (uint64_t)size - TRAILER_BYTES : 0;
	return 0;
}

static int read_blockdev_content_length(struct device_files *f, struct err *err)
{
	struct trailer end;
	ssize_t n = pread(f->fd, &end, sizeof(end), (off_t)f->capacity);

	if (n < 0)
		return dir__error_from_errno(err, "read its end");
	if ((size_t)n < sizeof(end) || memcmp(end.mark, TRAILER_MAGIC, sizeof(TRAILER_MAGIC)) != 0 ||
	    end.length > f->capacity)
		return err_set(err, EBADMSG, "it was not written to its end");
	f->length = end.length;
	return 0;
}

/* The device is active. */
static int blockdev_file_open(struct pool_fs *fs, const char *name, bool writes, struct err *err)
{
	struct device_files *f = as_blockdev_pool(fs);
	_cleanup_free_ char *path = str_printf("%s/%s", f->target, name);
	int rc;

	f->name = str_dup(name);
	f->length = 0;
	f->writes = writes;
	f->fd = open(path, (writes ? O_RDWR : O_RDONLY) | O_CLOEXEC);
	rc = f->fd < 0 ? dir__error_from_errno(err, "open its device") : read_blockdev_capacity(f, err);
	if (rc == 0 && !writes)
		rc = read_blockdev_content_length(f, err);
	if (rc < 0)
		blockdev_file_close(fs);
	return rc;
}

static int grow_blockdev_file(struct pool_fs *fs, uint64_t length, struct err *err)
{
	struct device_files *f = as_blockdev_pool(fs);
	uint64_t spare = length < MOST_SPARE_BYTES ? length : MOST_SPARE_BYTES;
	int rc = fs->driver->volumes->grow(fs, f->name, length + spare + TRAILER_BYTES, err);

	if (rc == -ENOSPC)
		rc = fs->driver->volumes->grow(fs, f->name, length + TRAILER_BYTES, err);
	return rc < 0 ? rc : read_blockdev_capacity(f, err);
}

static int blockdev_stream_write(struct pool_fs *fs, uint64_t offset, const void *data, size_t len, struct err *err)
{
	struct device_files *f = as_blockdev_pool(fs);
	int rc = offset + len > f->capacity ? grow_blockdev_file(fs, offset + len, err) : 0;

	if (rc == 0)
		rc = dir__write_at(f->fd, offset, data, len, err);
	if (rc == 0 && offset + len > f->length)
		f->length = offset + len;
	return rc;
}

static int blockdev_stream_fsync(struct pool_fs *fs, struct err *err)
{
	struct device_files *f = as_blockdev_pool(fs);
	struct trailer end = {.mark = TRAILER_MAGIC, .length = f->length};
	int rc = dir__write_at(f->fd, f->capacity, &end, sizeof(end), err);

	return rc == 0 && fsync(f->fd) < 0 ? dir__error_from_errno(err, "fsync") : rc;
}

static int blockdev_stream_read(struct pool_fs *fs, uint64_t offset, void *into, size_t max, size_t *ret_got,
				struct err *err)
{
	struct device_files *f = as_blockdev_pool(fs);
	uint64_t left = offset < f->length ? f->length - offset : 0;
	ssize_t n;

	do
		n = pread(f->fd, into, left < max ? left : max, (off_t)offset);
	while (n < 0 && errno == EINTR);
	if (n < 0)
		return dir__error_from_errno(err, "read");
	*ret_got = (size_t)n;
	return 0;
}

static int blockdev_stream_open(struct pool_fs *fs, const char *name, bool create, struct err *err)
{
	const struct volume_ops *devices = fs->driver->volumes;
	int rc =
		create ? devices->create(fs, name, FIRST_BYTES, 0, err) : devices->activate(fs, name, VOLUME_READ, err);

	return rc < 0 ? rc : blockdev_file_open(fs, name, create, err);
}

/* ---- whole files ---- */

static int blockdev_file_read(struct pool_fs *fs, const char *name, size_t max, struct buf *ret, struct err *err)
{
	size_t got = 0;
	int rc = blockdev_stream_open(fs, name, false, err);

	/* A TPM writes behind the length that its store was created with. */
	if (rc == 0 && volume_file_has_format(name, &FIRMWARE_STORE_END[1]) &&
	    as_blockdev_pool(fs)->length == FIRMWARE_VARS_BYTES &&
	    as_blockdev_pool(fs)->capacity >= FIRMWARE_STORE_BYTES)
		as_blockdev_pool(fs)->length = FIRMWARE_STORE_BYTES;
	for (uint64_t at = 0; rc == 0 && at < max; at += got) {
		rc = blockdev_stream_read(fs, at, buf_reserve(ret, max - at), max - at, &got, err);
		if (rc < 0 || got == 0)
			break;
		ret->len += got;
	}
	if (as_blockdev_pool(fs)->name)
		blockdev_file_close(fs);
	return rc;
}

/* A firmware store is read beyond its length, where a new device still has old data, such as another domain's TPM. */
static int zero_rest_of_firmware_store(struct device_files *f, struct err *err)
{
	uint64_t end = f->capacity < FIRMWARE_STORE_BYTES ? f->capacity : FIRMWARE_STORE_BYTES;

	if (f->length >= end)
		return 0;
	_cleanup_free_ void *zeros = mem_alloc(end - f->length);
	return dir__write_at(f->fd, f->length, zeros, end - f->length, err);
}

static int blockdev_file_create(struct pool_fs *fs, const char *name, const void *data, size_t len, struct err *err)
{
	int rc = fs->driver->volumes->create(fs, name, len + TRAILER_BYTES, 0, err);

	if (rc == 0)
		rc = blockdev_file_open(fs, name, true, err);
	if (rc < 0)
		return rc;
	rc = blockdev_stream_write(fs, 0, data, len, err);
	if (rc == 0)
		rc = zero_rest_of_firmware_store(as_blockdev_pool(fs), err);
	if (rc == 0)
		rc = blockdev_stream_fsync(fs, err);
	blockdev_file_close(fs);
	return rc;
}

static int blockdev_file_remove(struct pool_fs *fs, const char *name, struct err *err)
{
	return fs->driver->volumes->remove(fs, name, err);
}

/* Returns the size of the device, not that of its content. */
static int blockdev_file_size(struct pool_fs *fs, const char *name, uint64_t *ret, struct err *err)
{
	return fs->driver->volumes->size(fs, name, ret, err);
}

static int blockdev_file_rename(struct pool_fs *fs, const char *from, const char *to, struct err *err)
{
	return fs->driver->volumes->publish(fs, from, to, 0, err);
}

/* blockdev_stream_fsync() has done it. */
static int blockdev_file_fsync_noop(struct pool_fs *fs, const char *name, struct err *err)
{
	return 0;
}

static const struct pool_fs_ops device_ops = {
	.read = blockdev_file_read,
	.create = blockdev_file_create,
	.remove = blockdev_file_remove,
	.size = blockdev_file_size,
	.sync = blockdev_file_fsync_noop,
	.rename = blockdev_file_rename,
	.stream_open = blockdev_stream_open,
	.stream_write = blockdev_stream_write,
	.stream_read = blockdev_stream_read,
	.stream_sync = blockdev_stream_fsync,
	.stream_close = blockdev_file_close,
};

/* ---- volumes ---- */

int device_files__resize_volume(struct pool_fs *fs, const char *name, uint64_t from, uint64_t *to, struct err *err)
{
	const struct volume_ops *devices = fs->driver->volumes;
	bool raw = volume_file_has_format(name, "raw");
	uint64_t has;
	int rc = devices->size(fs, name, &has, err);

	/* A qcow2 volume with less space than its guest could fill gets more when the guest needs it. */
	if (rc < 0 || (!raw && has < from))
		return rc;
	rc = devices->grow(fs, name, *to + (raw ? 0 : volume_qcow2_metadata_bytes(*to)), err);
	/* The guest sees all of a raw device. */
	if (rc == 0 && raw)
		rc = devices->size(fs, name, to, err);
	return rc < 0 ? rc : raw;
}

int device_files__read_volume_header(struct pool_fs *fs, const char *name, size_t max, struct buf *ret, struct err *err)
{
	_cleanup_free_ char *path = str_printf("%s/%s", as_blockdev_pool(fs)->target, name);
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd < 0 ? -1 : read(fd, buf_reserve(ret, max), max);

	if (n < 0)
		return dir__error_from_errno(err, "read its device");
	ret->len += (size_t)n;
	return 0;
}

void device_files__init(struct device_files *f, const char *target)
{
	f->ops = device_ops;
	f->fs.ops = &f->ops;
	f->target = str_dup(target);
	f->fd = -1;
}
