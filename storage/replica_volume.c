#include "storage/replica_volume.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libnbd.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/paths.h"
#include "lib/cluster/firmware_store.h"
#include "lib/cluster/pool_kind.h"
#include "lib/cluster/sync_replica.h"
#include "lib/pb/pb.h"
#include "storage/driver.h"
#include "storage/pool_fs.h"
#include "storage/pool_work.h"

#define REPLY_MS 60000
#define NAME_BYTES (REPLICA_SLOT_BYTES - FIRMWARE_STORE_BYTES)

struct slot {
	uint8_t content[FIRMWARE_STORE_BYTES];
	char name[NAME_BYTES]; /* empty: the slot is free. QEMU can write it, so it may lack its end */
};

char *replica_volume_socket(const char *pool, const char *volume, const char *kind)
{
	return str_printf(PATH_REPLICAS "/%s/%s.%s", pool, volume, kind);
}

char *replica_volume_uri(const char *pool, const char *volume, const char *kind)
{
	_cleanup_free_ char *socket = replica_volume_socket(pool, volume, kind);

	return str_printf(NBD_SOCKET_URI "%s", socket);
}

/* ---- space ---- */

struct reservation {
	uv_work_t work;
	Gantry__Pool *pool;
	char *file;
	uint64_t bytes;
	bool creates;
	int rc;
	struct err err;
	volume_cb cb;
	void *data;
};

/* A file stays sparse. */
static int extend_image(struct pool_fs *fs, const Gantry__Pool *pool, const char *file, uint64_t bytes, struct err *err)
{
	const struct volume_ops *volumes = fs->driver->volumes;
	_cleanup_free_ char *path = volumes->address(pool, file);
	uint64_t has;
	int rc;

	if (volumes->grow && bytes)
		return volumes->grow(fs, file, bytes, err);
	rc = volumes->size(fs, file, &has, err);
	if (rc < 0 || has >= bytes)
		return rc;
	rc = volumes->resize(fs, file, has, &bytes, err);
	if (rc == 0 && truncate(path, (off_t)bytes) < 0)
		return err_set(err, errno, "cannot extend it to %" PRIu64 " MiB: %s", bytes >> 20, strerror(errno));
	return rc;
}

static int reserve_image(struct reservation *r, struct pool_fs *fs)
{
	const struct volume_ops *volumes = fs->driver->volumes;
	int rc = volumes->activate(fs, r->file, VOLUME_READ, &r->err);

	if (rc == -ENOENT && !r->creates)
		return err_set(&r->err, ENODATA, "%s/%s is missing", r->pool->target, r->file);
	if (rc == -ENOENT)
		rc = volumes->create(fs, r->file, volumes->grow ? r->bytes : 0, 0, &r->err);
	return pool_fs__prefix_error(fs, r->file, rc ?: extend_image(fs, r->pool, r->file, r->bytes, &r->err), &r->err);
}

static void reserve_image_in_thread(uv_work_t *work)
{
	struct reservation *r = work->data;
	struct pool_fs *fs = NULL;

	r->rc = pool_fs_open(r->pool, &fs, &r->err);
	if (r->rc < 0)
		return;
	r->rc = reserve_image(r, fs);
	pool_fs_close(fs);
}

static void on_image_reserved(uv_work_t *work, int status)
{
	struct reservation *r = work->data;

	r->cb(r->data, r->rc, r->rc < 0 ? &r->err : NULL);
	gantry__pool__free_unpacked(r->pool, NULL);
	free(r->file);
	free(r);
}

void replica_volume_reserve(uv_loop_t *loop, const Gantry__Pool *pool, const Gantry__Volume *volume, uint64_t bytes,
			    bool creates, volume_cb cb, void *data)
{
	struct reservation *r = mem_alloc(sizeof(*r));

	*r = (struct reservation){.work.data = r,
				  .pool = pb_clone(pool),
				  .file = volume_file_name(volume),
				  .bytes = bytes,
				  .creates = creates,
				  .cb = cb,
				  .data = data};
	pool_work_queue(loop, r->pool->name, &r->work, reserve_image_in_thread, on_image_reserved);
}

/* ---- slots ---- */

static void close_nbd(struct nbd_handle **nbd)
{
	nbd_close(*nbd);
}
#define _cleanup_nbd_ __attribute__((cleanup(close_nbd)))

/* cookie: of a request; 0: waits for the handshake. */
static int await_reply(struct nbd_handle *nbd, int64_t cookie, struct err *err)
{
	int done = cookie < 0 ? -1 : 0;

	while (!done) {
		done = cookie ? nbd_aio_command_completed(nbd, (uint64_t)cookie) : nbd_aio_is_ready(nbd);
		if (!done && nbd_poll(nbd, REPLY_MS) <= 0)
			done = -1;
	}
	return done > 0
		       ? 0
		       : err_set(err, EIO,
				 "the replicas of its first volume are not available; see 'clusterctl cluster verify'");
}

static int connect_to_slots(const char *socket, struct nbd_handle **ret, struct err *err)
{
	*ret = nbd_create();
	return await_reply(*ret, *ret ? nbd_aio_connect_unix(*ret, socket) : -1, err);
}

static int read_slot(struct nbd_handle *nbd, int slot, size_t offset, void *into, size_t len, struct err *err)
{
	return await_reply(
		nbd,
		nbd_aio_pread(nbd, into, len, (uint64_t)slot * REPLICA_SLOT_BYTES + offset, NBD_NULL_COMPLETION, 0),
		err);
}

static int write_slot(struct nbd_handle *nbd, int slot, size_t offset, const void *from, size_t len, struct err *err)
{
	return await_reply(nbd,
			   nbd_aio_pwrite(nbd, from, len, (uint64_t)slot * REPLICA_SLOT_BYTES + offset,
					  NBD_NULL_COMPLETION, LIBNBD_CMD_FLAG_FUA),
			   err);
}

/* Returns the slot with this store. *ret_free: one that it could get, or -1. */
static int find_slot(struct nbd_handle *nbd, const char *name, int *ret_free, struct err *err)
{
	size_t uuid_len = strcspn(name, ".");
	bool of_snapshot = strcmp(name + uuid_len, FIRMWARE_STORE_END) != 0;
	char found[NAME_BYTES];

	*ret_free = of_snapshot ? -1 : 0;
	for (int slot = of_snapshot; slot < (of_snapshot ? (int)REPLICA_SLOTS : 1); slot++) {
		int rc = read_slot(nbd, slot, offsetof(struct slot, name), found, sizeof(found), err);

		if (rc < 0 || strncmp(found, name, sizeof(found)) == 0)
			return rc ?: slot;
		if (*ret_free < 0 && strncmp(found, name, uuid_len) != 0)
			*ret_free = slot;
	}
	return err_set(err, ENOENT, "its first volume has no %s", name);
}

int replica_volume_read_store(const char *socket, const char *name, struct buf *ret, struct err *err)
{
	_cleanup_nbd_ struct nbd_handle *nbd = NULL;
	int unused, slot = connect_to_slots(socket, &nbd, err) ?: find_slot(nbd, name, &unused, err);
	int rc = slot < 0 ? slot
			  : read_slot(nbd, slot, 0, buf_reserve(ret, FIRMWARE_STORE_BYTES), FIRMWARE_STORE_BYTES, err);

	if (rc == 0)
		ret->len += FIRMWARE_STORE_BYTES;
	return rc;
}

/* The name is written last, so that a new store is complete if it is found. */
int replica_volume_write_store(const char *socket, const char *name, const void *content, size_t len, struct err *err)
{
	_cleanup_free_ struct slot *s = mem_alloc(sizeof(*s));
	_cleanup_nbd_ struct nbd_handle *nbd = NULL;
	int unused = -1, slot = connect_to_slots(socket, &nbd, err) ?: find_slot(nbd, name, &unused, err);

	if (slot == -ENOENT && !len)
		return 0;
	if (slot == -ENOENT && (slot = unused) < 0)
		return err_set(err, ENOSPC,
			       "a replicated volume keeps the UEFI variables of at most %u snapshots: delete one",
			       REPLICA_SLOTS - 1);
	if (slot < 0)
		return slot;
	if (len) {
		memcpy(s->content, content, len);
		snprintf(s->name, sizeof(s->name), "%s", name);
	}
	return write_slot(nbd, slot, 0, s->content, sizeof(s->content), err)
		       ?: write_slot(nbd, slot, offsetof(struct slot, name), s->name, sizeof(s->name), err);
}

static int read_first_slot(const char *pool, const char *volume, struct slot *ret, struct err *err)
{
	_cleanup_free_ char *socket = replica_volume_socket(pool, volume, "nvram");
	_cleanup_nbd_ struct nbd_handle *nbd = NULL;

	return connect_to_slots(socket, &nbd, err) ?: read_slot(nbd, 0, 0, ret, sizeof(*ret), err);
}

/* A repeated task puts the file there again. A domain that has never run has none. */
static int take_store_file(struct pool_fs *fs, const char *uuid, struct slot *ret, struct err *err)
{
	_cleanup_free_ char *name = str_printf("%s" FIRMWARE_STORE_END, uuid);
	struct buf content = {0};
	int rc = pool_fs_read(fs, name, FIRMWARE_STORE_BYTES, &content, err);

	if (rc == 0 && content.len) {
		memcpy(ret->content, content.data, content.len);
		snprintf(ret->name, sizeof(ret->name), "%s", name);
		rc = pool_fs_remove_file(fs, name, err);
	}
	buf_free(&content);
	return rc == -ENOENT ? 0 : rc;
}

int replica_volume_import_store(struct pool_fs *fs, const Gantry__Pool *pool, const Gantry__Pool *from,
				const Gantry__Volume *volume, const char *file, struct err *err)
{
	_cleanup_free_ struct slot *s = mem_alloc(sizeof(*s));
	_cleanup_free_ char *path = fs->driver->volumes->address(pool, file);
	off_t at = (off_t)sync_replica_trailer_offset(sync_replica_capacity(pool, volume));
	int rc = 0;

	if (*volume->firmware_of)
		rc = take_store_file(fs, volume->firmware_of, s, err);
	else if (*volume->copy_of && pool_is_replicated(from))
		rc = read_first_slot(from->name, volume->copy_of, s, err);
	if (rc < 0 || !s->name[0])
		return rc;
	_cleanup_close_ int fd = open(path, O_WRONLY | O_DSYNC | O_CLOEXEC);
	errno = fd < 0 ? errno : ENOSPC;
	if (fd < 0 || pwrite(fd, s, sizeof(*s), at) != sizeof(*s))
		return err_set(err, errno, "cannot write the UEFI variables to %s: %s", path, strerror(errno));
	return 0;
}
