/* A pool of a Ceph cluster. Each volume is an RBD image with its name and format ("web1.raw"), which QEMU opens itself;
 * so is each small file that QEMU opens, and each saved image. Leases and marks are records (ceph.h). The leases decide
 * who may write; when one changes hands, ceph_clients.c makes Ceph itself refuse the former writer. */
#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/fault.h"
#include "lib/base/paths.h"
#include "lib/cluster/ceph_location.h"
#include "lib/cluster/pool_kind.h"
#include "lib/pb/pb.h"
#include "storage/drivers/ceph.h"
#include "storage/pool_marker.h"
#include "lib/base/run_command.h"
#include "storage/volume.h"

/* Metadata of an image: the task that has created it, and the length of a file that is shorter than its image. */
#define CREATOR_TASK_KEY "gantry.made_by"
#define LENGTH "gantry.length"
#define NUMBER_CHARS 24
#define FILE_STEP_BYTES (256ull << 20)
#define CLOSED_WITHIN_MS 35000
#define TRY_EVERY_MS 1000
#define LIST_DAEMONS_EVERY_MS 60000
#define REPLY_MAX_BYTES (8u << 20)
#define CEPH_RUN_DIR PATH_RUN "/ceph"

static struct ceph *as_ceph_pool(struct pool_fs *fs)
{
	return (struct ceph *)fs;
}

/* What librados reads. A colon would end the name in an address of QEMU. Owner: caller. */
static char *ceph_conf_path(const Gantry__Pool *pool)
{
	char *path = str_printf(CEPH_RUN_DIR "/%s.conf", pool->name);

	for (char *colon = path; (colon = strchr(colon, ':')); colon++)
		*colon = '%';
	return path;
}

/* ---- images ---- */

/* *ret: 0 if the image has no such number. */
static int get_rbd_metadata_u64(struct ceph *c, rbd_image_t image, const char *key, uint64_t *ret)
{
	char text[NUMBER_CHARS] = "";
	size_t len = sizeof(text) - 1;
	int rc = c->lib->rbd_metadata_get(image, key, text, &len);

	*ret = rc == 0 ? strtoull(text, NULL, 10) : 0;
	return rc == -ENOENT ? 0 : rc;
}

static int set_rbd_metadata_u64(struct ceph *c, rbd_image_t image, const char *key, uint64_t number)
{
	_cleanup_free_ char *text = str_printf("%" PRIu64, number);

	return c->lib->rbd_metadata_set(image, key, text);
}

static int length_of_open_rbd_image(struct ceph *c, rbd_image_t image, uint64_t *ret)
{
	int rc = get_rbd_metadata_u64(c, image, LENGTH, ret);

	return rc == 0 && *ret == 0 ? c->lib->rbd_get_size(image, ret) : rc;
}

static int get_rbd_image_length(struct ceph *c, const char *name, uint64_t *ret, struct err *err)
{
	rbd_image_t image;
	int rc = ceph__open_image(c, name, false, &image, err);

	if (rc < 0)
		return rc;
	rc = length_of_open_rbd_image(c, image, ret);
	c->lib->rbd_close(image);
	return rc < 0 ? ceph__error(err, rc, "learn its size") : 0;
}

/* Calls add() for each image. */
static int list_rbd_images(struct ceph *c, int (*add)(void *data, const char *name), void *data, struct err *err)
{
	size_t capacity = 256, n;
	rbd_image_spec_t *images = mem_alloc(capacity * sizeof(*images));
	int rc;

	while ((rc = c->lib->rbd_list2(c->io, images, (n = capacity, &n))) == -ERANGE) {
		capacity = n + 16; /* others may add some meanwhile */
		images = mem_realloc(images, capacity * sizeof(*images));
	}
	if (rc < 0) {
		free(images);
		return ceph__error(err, rc, "list its images");
	}
	for (size_t i = 0; rc == 0 && i < n; i++)
		rc = add(data, images[i].name);
	c->lib->rbd_image_spec_list_cleanup(images, n);
	free(images);
	return rc;
}

/* ---- large files ---- */

static void ceph_stream_close(struct pool_fs *fs)
{
	as_ceph_pool(fs)->lib->rbd_close(as_ceph_pool(fs)->stream);
	as_ceph_pool(fs)->stream = NULL;
}

static int ceph_stream_open(struct pool_fs *fs, const char *name, bool create, struct err *err)
{
	struct ceph *c = as_ceph_pool(fs);
	int order = 0, rc = create ? c->lib->rbd_create(c->io, name, 0, &order) : 0;

	if (rc < 0)
		return ceph__error(err, rc, "create it");
	rc = ceph__open_image(c, name, create, &c->stream, err);
	c->capacity = c->length = 0;
	if (rc < 0 || create)
		return rc;
	rc = length_of_open_rbd_image(c, c->stream, &c->length);
	if (rc < 0)
		ceph_stream_close(fs);
	return rc < 0 ? ceph__error(err, rc, "learn its size") : 0;
}

static int ceph_stream_write(struct pool_fs *fs, uint64_t offset, const void *data, size_t len, struct err *err)
{
	struct ceph *c = as_ceph_pool(fs);
	int rc = 0;

	if (offset + len > c->capacity) {
		c->capacity = offset + len + FILE_STEP_BYTES;
		rc = c->lib->rbd_resize(c->stream, c->capacity);
	}
	for (size_t done = 0; rc == 0 && done < len;) {
		ssize_t n = c->lib->rbd_write(c->stream, offset + done, len - done, (const char *)data + done);

		rc = n < 0 ? (int)n : 0;
		done += n < 0 ? 0 : (size_t)n;
	}
	if (offset + len > c->length)
		c->length = offset + len;
	return rc < 0 ? ceph__error(err, rc, "write it") : 0;
}

static int ceph_stream_flush(struct pool_fs *fs, struct err *err)
{
	struct ceph *c = as_ceph_pool(fs);
	int rc = c->lib->rbd_flush(c->stream);

	if (rc == 0)
		rc = set_rbd_metadata_u64(c, c->stream, LENGTH, c->length);
	return rc < 0 ? ceph__error(err, rc, "write it") : 0;
}

static int ceph_stream_read(struct pool_fs *fs, uint64_t offset, void *into, size_t max, size_t *ret_got,
			    struct err *err)
{
	struct ceph *c = as_ceph_pool(fs);
	uint64_t left = offset < c->length ? c->length - offset : 0;
	ssize_t n = left && max ? c->lib->rbd_read(c->stream, offset, left < max ? left : max, into) : 0;

	*ret_got = n < 0 ? 0 : (size_t)n;
	return n < 0 ? ceph__error(err, (int)n, "read it") : 0;
}

/* ---- Linked clones by Ceph: images whose content begins as a snapshot of another one. Each has a
 * snapshot of its own there, which is removed with it. */

#define SNAPSHOTS_MAX 4096

/* A snapshot that is the begin of a clone is protected. -EBUSY: the clone exists. */
static int remove_rbd_snapshot(struct ceph *c, rbd_image_t image, const char *snapshot)
{
	int rc = c->lib->rbd_snap_unprotect(image, snapshot);

	/* -EINVAL: it is not protected. */
	if (rc == 0 || rc == -EINVAL)
		rc = c->lib->rbd_snap_remove(image, snapshot);
	return rc == -ENOENT ? 0 : rc;
}

/* As volume_ops.clone(). */
static int clone_rbd_image(struct ceph *c, const char *base, const char *name, struct err *err)
{
	rbd_image_options_t options;
	rbd_image_t image;
	int rc = ceph__open_image(c, base, true, &image, err);

	if (rc < 0)
		return rc;
	/* An attempt that was cut short has left one, which may be older than the content. */
	rc = remove_rbd_snapshot(c, image, name);
	if (rc == 0)
		rc = c->lib->rbd_snap_create(image, name);
	if (rc == 0)
		rc = c->lib->rbd_snap_protect(image, name);
	c->lib->rbd_image_options_create(&options);
	if (rc == 0)
		rc = c->lib->rbd_clone3(c->io, base, name, c->io, name, options);
	c->lib->rbd_image_options_destroy(options);
	c->lib->rbd_close(image);
	return rc < 0 ? ceph__error(err, rc, "clone its backing volume") : 0;
}

/* Removes all snapshots of the open image. */
static int remove_all_rbd_snapshots(struct ceph *c, rbd_image_t image)
{
	rbd_snap_info_t *snapshots = mem_alloc(SNAPSHOTS_MAX * sizeof(*snapshots));
	int max = SNAPSHOTS_MAX, n = c->lib->rbd_snap_list(image, snapshots, &max), rc = n < 0 ? n : 0;

	for (int i = 0; i < n && rc == 0; i++)
		rc = remove_rbd_snapshot(c, image, snapshots[i].name);
	if (n > 0)
		c->lib->rbd_snap_list_end(snapshots);
	free(snapshots);
	return rc;
}

/* Returns the image that this one is a clone of, and the snapshot there. Owner of both: caller. NULL: none. */
static char *get_rbd_clone_parent(struct ceph *c, rbd_image_t image, char **ret_snapshot)
{
	rbd_linked_image_spec_t parent;
	rbd_snap_spec_t snapshot;
	char *name;

	if (c->lib->rbd_get_parent(image, &parent, &snapshot) < 0)
		return NULL;
	name = str_dup(parent.image_name);
	*ret_snapshot = str_dup(snapshot.name);
	c->lib->rbd_linked_image_spec_cleanup(&parent);
	c->lib->rbd_snap_spec_cleanup(&snapshot);
	return name;
}

/* Removes the image with its snapshots, and the one that it stands on. -EBUSY: it is open. */
static int remove_rbd_image_and_snapshots(struct ceph *c, const char *name, struct err *err)
{
	_cleanup_free_ char *snapshot = NULL, *parent = NULL;
	rbd_image_t image;
	int rc = ceph__open_image(c, name, true, &image, err);

	if (rc < 0)
		return rc;
	parent = get_rbd_clone_parent(c, image, &snapshot);
	rc = remove_all_rbd_snapshots(c, image);
	c->lib->rbd_close(image);
	if (rc < 0)
		return ceph__error(err, rc, "remove its snapshots");
	rc = c->lib->rbd_remove(c->io, name);
	if (rc < 0)
		return ceph__error(err, rc, "remove it");
	/* If this is cut short, the snapshot goes with its image. */
	if (parent && ceph__open_image(c, parent, true, &image, NULL) == 0) {
		remove_rbd_snapshot(c, image, snapshot);
		c->lib->rbd_close(image);
	}
	return 0;
}

/* ---- small files. One in a directory is a record, any other one an image. ---- */

/* Returns the key of the record; NULL: it is an image. *ret_directory: owned by the caller. */
static const char *split_ceph_omap_path(const char *name, char **ret_directory)
{
	const char *slash = strrchr(name, '/');

	*ret_directory = slash ? str_printf("%.*s", (int)(slash - name), name) : NULL;
	return slash ? slash + 1 : NULL;
}

static int read_rbd_image(struct ceph *c, const char *name, size_t max, struct buf *ret, struct err *err)
{
	size_t got = 0;
	int rc = ceph_stream_open(&c->fs, name, false, err);

	if (rc < 0)
		return rc;
	for (uint64_t at = 0; rc == 0 && at < max; at += got) {
		rc = ceph_stream_read(&c->fs, at, buf_reserve(ret, max - at), max - at, &got, err);
		if (rc < 0 || got == 0)
			break;
		ret->len += got;
	}
	ceph_stream_close(&c->fs);
	return rc;
}

static int ceph_read_file(struct pool_fs *fs, const char *name, size_t max, struct buf *ret, struct err *err)
{
	_cleanup_free_ char *directory = NULL;
	const char *key = split_ceph_omap_path(name, &directory);

	return key ? ceph__omap_get(as_ceph_pool(fs), directory, key, max, ret, err)
		   : read_rbd_image(as_ceph_pool(fs), name, max, ret, err);
}

/* No domain uses the image. A program that was killed, here or with its host, counts as a user for 30 s. */
static int remove_unused_rbd_image(struct ceph *c, const char *name, struct err *err)
{
	int rc = remove_rbd_image_and_snapshots(c, name, err);

	if (rc == -EBUSY && ceph__fence_image_clients(c, name, false, err) == 0)
		rc = remove_rbd_image_and_snapshots(c, name, err);
	for (unsigned waited = 0; rc == -EBUSY && waited < CLOSED_WITHIN_MS; waited += TRY_EVERY_MS) {
		command_retry_sleep(TRY_EVERY_MS);
		rc = remove_rbd_image_and_snapshots(c, name, err);
	}
	return rc == -EBUSY ? err_set(err, EBUSY, "a program has it open: 'rbd status %s/%s' shows its address",
				      c->pool, name)
			    : rc;
}

static int ceph_remove_file(struct pool_fs *fs, const char *name, struct err *err)
{
	_cleanup_free_ char *directory = NULL;
	const char *key = split_ceph_omap_path(name, &directory);

	return key ? ceph__omap_remove(as_ceph_pool(fs), directory, key, err)
		   : remove_unused_rbd_image(as_ceph_pool(fs), name, err);
}

/* An image with exactly this content, as QEMU compares the length of UEFI variables. */
static int create_rbd_image_with_data(struct ceph *c, const char *name, const void *data, size_t len, struct err *err)
{
	int order = 0, rc = c->lib->rbd_create(c->io, name, len, &order);
	rbd_image_t image;
	ssize_t n;

	if (rc < 0)
		return ceph__error(err, rc, "create it");
	rc = ceph__open_image(c, name, true, &image, err);
	if (rc < 0)
		return rc;
	n = len ? c->lib->rbd_write(image, 0, len, data) : 0;
	rc = n < 0 ? (int)n : c->lib->rbd_flush(image);
	c->lib->rbd_close(image);
	return rc < 0 ? ceph__error(err, rc, "write it") : 0;
}

static int ceph_create_file(struct pool_fs *fs, const char *name, const void *data, size_t len, struct err *err)
{
	_cleanup_free_ char *directory = NULL;
	const char *key = split_ceph_omap_path(name, &directory);

	return key ? ceph__omap_put(as_ceph_pool(fs), directory, key, data, len, CEPH_PUT_NEW, err)
		   : create_rbd_image_with_data(as_ceph_pool(fs), name, data, len, err);
}

static int ceph_overwrite_file(struct pool_fs *fs, const char *name, const void *data, size_t len, struct err *err)
{
	_cleanup_free_ char *directory = NULL;
	const char *key = split_ceph_omap_path(name, &directory);

	return key ? ceph__omap_put(as_ceph_pool(fs), directory, key, data, len, CEPH_PUT_OLD, err)
		   : err_set(err, ENOTSUP, "an image is not overwritten");
}

static int ceph_file_size(struct pool_fs *fs, const char *name, uint64_t *ret, struct err *err)
{
	_cleanup_free_ char *directory = NULL;
	const char *key = split_ceph_omap_path(name, &directory);
	struct buf content = {0};
	int rc;

	if (!key)
		return get_rbd_image_length(as_ceph_pool(fs), name, ret, err);
	rc = ceph__omap_get(as_ceph_pool(fs), directory, key, SIZE_MAX, &content, err);
	*ret = content.len;
	buf_free(&content);
	return rc;
}

struct listing {
	int (*add)(void *data, const char *name);
	void *data;
};

static int add_omap_key_to_listing(void *data, const char *key, const char *value, size_t len)
{
	const struct listing *l = data;

	return l->add(l->data, key);
}

static int ceph_list_directory(struct pool_fs *fs, const char *directory, int (*add)(void *data, const char *name),
			       void *data, struct err *err)
{
	struct listing l = {add, data};

	return strcmp(directory, ".") == 0
		       ? list_rbd_images(as_ceph_pool(fs), add, data, err)
		       : ceph__omap_list(as_ceph_pool(fs), directory, add_omap_key_to_listing, &l, err);
}

static int ceph_mkdir(struct pool_fs *fs, const char *name, struct err *err)
{
	return ceph__omap_directory_create(as_ceph_pool(fs), name, err);
}

static int ceph_rmdir(struct pool_fs *fs, const char *name, struct err *err)
{
	return ceph__omap_directory_remove(as_ceph_pool(fs), name, err);
}

/* Ceph has answered each write, so that it is durable. */
static int ceph_fsync_noop(struct pool_fs *fs, const char *name, struct err *err)
{
	return 0;
}

static int ceph_rename_image(struct pool_fs *fs, const char *from, const char *to, struct err *err)
{
	int rc = as_ceph_pool(fs)->lib->rbd_rename(as_ceph_pool(fs)->io, from, to);

	return rc < 0 ? ceph__error(err, rc, "rename it") : 0;
}

/* ---- space ---- */

/* Asks the monitors. Owner of the result: caller. */
static int run_ceph_mon_command(struct ceph *c, const char *command, json_t **ret, struct err *err)
{
	char *reply = NULL, *status = NULL;
	size_t reply_len = 0, status_len = 0;
	int rc = c->lib->rados_mon_command(c->cluster, &command, 1, "", 0, &reply, &reply_len, &status, &status_len);

	*ret = rc == 0 && reply_len <= REPLY_MAX_BYTES ? json_loadb(reply, reply_len, 0, NULL) : NULL;
	c->lib->rados_buffer_free(reply);
	c->lib->rados_buffer_free(status);
	if (rc < 0)
		return ceph__error(err, rc, "ask its monitors");
	return *ret ? 0 : err_set(err, EBADMSG, "its monitors give no valid answer");
}

/* Reads how much space there is. Without an active manager Ceph does not know. */
static int query_ceph_capacity(struct ceph *c, struct ceph_capacity *ret, struct err *err)
{
	json_t *df = NULL, *health = NULL;
	int rc =
		run_ceph_mon_command(c, "{\"prefix\": \"df\", \"detail\": \"detail\", \"format\": \"json\"}", &df, err);

	if (rc == 0)
		rc = run_ceph_mon_command(c, "{\"prefix\": \"health\", \"format\": \"json\"}", &health, err);
	if (rc == 0)
		ceph_capacity_parse(df, health, c->pool, ret);
	json_decref(df);
	json_decref(health);
	return rc;
}

/* The monitors also answer while no OSD does. Then only hosts with guests would miss the pool, and the cluster would
 * end their domains to start them on the others. So each host asks for the object that it needs to open the pool. */
static int check_ceph_osd_responds(struct ceph *c, struct err *err)
{
	struct buf nothing = {0};
	int rc = ceph__omap_get(c, POOL_MARK_DIRECTORY, "-", 0, &nothing, NULL);

	buf_free(&nothing);
	return rc < 0 && rc != -ENOENT ? ceph__error(err, rc, "reach its OSDs") : 0;
}

/* The pool's target names only some monitors. A failure leaves the pool usable, and the list as it was. */
static void list_ceph_daemons(struct ceph *c)
{
	json_t *monitors = NULL, *osds = NULL;

	if (clock_monotonic_ms() < c->daemons_due_ms)
		return;
	if (run_ceph_mon_command(c, "{\"prefix\": \"mon dump\", \"format\": \"json\"}", &monitors, NULL) == 0 &&
	    run_ceph_mon_command(c, "{\"prefix\": \"osd dump\", \"format\": \"json\"}", &osds, NULL) == 0) {
		pb_set_string_array(&c->fs.servers, &c->fs.n_servers, NULL, 0);
		ceph_daemons_parse(json_object_get(monitors, "mons"), &c->fs.servers, &c->fs.n_servers);
		ceph_daemons_parse(json_object_get(osds, "osds"), &c->fs.servers, &c->fs.n_servers);
		c->daemons_due_ms = clock_monotonic_ms() + LIST_DAEMONS_EVERY_MS;
	}
	json_decref(monitors);
	json_decref(osds);
}

static int ceph_get_pool_space(struct pool_fs *fs, uint64_t *ret_total, uint64_t *ret_free, struct err *err)
{
	struct ceph *c = as_ceph_pool(fs);
	int rc = check_ceph_osd_responds(c, err) ?: query_ceph_capacity(c, &c->capacity_now, err);

	if (rc < 0)
		return rc;
	list_ceph_daemons(c);
	fs->warning = c->capacity_now.warning[0] ? c->capacity_now.warning : NULL;
	*ret_total = c->capacity_now.total_bytes;
	*ret_free = c->capacity_now.free_bytes;
	return 0;
}

/* When Ceph is full, writes get neither an answer nor an error. So nothing begins that could fill it. Images take space
 * only as they are written, and all of them together may be larger than the pool. */
static int check_ceph_free_space(struct ceph *c, uint64_t bytes, struct err *err)
{
	struct ceph_capacity capacity;
	int rc = query_ceph_capacity(c, &capacity, err);

	if (rc < 0 || !capacity.known)
		return rc;
	if (capacity.nearly_full)
		return err_set(err, ENOSPC, "%s; guests hang when it is full: delete something, or add disks",
			       capacity.warning);
	return bytes > capacity.free_bytes
		       ? err_set(err, ENOSPC, "it needs %" PRIu64 " MiB, and the pool has %" PRIu64 " MiB free",
				 bytes >> 20, capacity.free_bytes >> 20)
		       : 0;
}

/* ---- volumes ---- */

/* qemu-img creates the image. */
static int ceph_image_check_can_create(struct pool_fs *fs, const char *name, uint64_t bytes, uint64_t task,
				       struct err *err)
{
	uint64_t size;
	int rc = get_rbd_image_length(as_ceph_pool(fs), name, &size, err);

	if (rc == 0)
		return err_set(err, EEXIST, "it exists");
	return rc == -ENOENT ? check_ceph_free_space(as_ceph_pool(fs), bytes, err) : rc;
}

static int ceph_image_rename_to_final(struct pool_fs *fs, const char *half, const char *name, uint64_t task,
				      struct err *err)
{
	struct ceph *c = as_ceph_pool(fs);
	rbd_image_t image;
	int rc = ceph__open_image(c, half, true, &image, err);

	if (rc < 0)
		return rc;
	rc = task ? set_rbd_metadata_u64(c, image, CREATOR_TASK_KEY, task) : 0;
	c->lib->rbd_close(image);
	if (rc < 0)
		return ceph__error(err, rc, "note who has created it");
	/* Never replaces an image. */
	rc = ceph_rename_image(fs, half, name, err);
	fault_point("volume.named");
	return rc;
}

static int ceph_image_get_creator_task(struct pool_fs *fs, const char *name, uint64_t *ret_task, struct err *err)
{
	struct ceph *c = as_ceph_pool(fs);
	rbd_image_t image;
	int rc = ceph__open_image(c, name, false, &image, err);

	if (rc < 0)
		return rc;
	rc = get_rbd_metadata_u64(c, image, CREATOR_TASK_KEY, ret_task);
	c->lib->rbd_close(image);
	return rc < 0 ? ceph__error(err, rc, "learn who has created it") : 0;
}

static int ceph_image_clear_creator_task(struct pool_fs *fs, const char *name, uint64_t task, struct err *err)
{
	struct ceph *c = as_ceph_pool(fs);
	rbd_image_t image;
	int rc = ceph__open_image(c, name, true, &image, err);

	if (rc < 0)
		return rc;
	rc = c->lib->rbd_metadata_remove(image, CREATOR_TASK_KEY);
	c->lib->rbd_close(image);
	return rc < 0 && rc != -ENOENT ? ceph__error(err, rc, "forget who has created it") : 0;
}

static int ceph_image_clone(struct pool_fs *fs, const char *base, const char *name, struct err *err)
{
	return clone_rbd_image(as_ceph_pool(fs), base, name, err);
}

static int ceph_check_space_for_resize(struct pool_fs *fs, const char *name, uint64_t from, uint64_t *to,
				       struct err *err)
{
	return *to > from ? check_ceph_free_space(as_ceph_pool(fs), *to - from, err) : 0;
}

static int ceph_image_check_usable_or_fence(struct pool_fs *fs, const char *name, enum volume_use use, struct err *err)
{
	struct ceph *c = as_ceph_pool(fs);
	struct ceph_capacity capacity;
	rbd_image_t image;
	int rc;

	/* A qcow2 image would have to grow: QEMU then sets the size that it remembers, which may be smaller. */
	if (volume_file_has_format(name, "qcow2"))
		return err_set(err, ENOTSUP, "volumes in a Ceph pool are raw");
	rc = use == VOLUME_INCOMING_BESIDE ? 0 : ceph__open_image(c, name, false, &image, err);
	if (rc == 0 && use != VOLUME_INCOMING_BESIDE)
		c->lib->rbd_close(image);
	if (rc == 0 && use == VOLUME_CHANGE_DEAD)
		return ceph__fence_image_clients(c, name, true, err);
	if (rc < 0 || (use != VOLUME_RUN && use != VOLUME_INCOMING))
		return rc;
	rc = query_ceph_capacity(c, &capacity, err);
	return rc == 0 && capacity.known && capacity.free_bytes == 0 ? err_set(err, ENOSPC, "%s", capacity.warning)
								     : rc;
}

static int ceph_image_deactivate_noop(struct pool_fs *fs, const char *name, struct err *err)
{
	return 0;
}

static char *ceph_image_uri(const Gantry__Pool *pool, const char *name)
{
	_cleanup_free_ char *conf = ceph_conf_path(pool);
	struct ceph_location place;

	/* The model has checked the target. */
	return ceph_location_parse(pool->target + strlen(CEPH_SCHEME), &place)
		       ? ceph_address_to_rbd_uri(place.pool, name, pool->ceph_user, conf)
		       : str_dup("");
}

const struct volume_ops ceph__volumes = {
	.create = ceph_image_check_can_create,
	.clone = ceph_image_clone,
	.publish = ceph_image_rename_to_final,
	.maker = ceph_image_get_creator_task,
	.forget_maker = ceph_image_clear_creator_task,
	.remove = ceph_remove_file,
	.size = ceph_file_size,
	.resize = ceph_check_space_for_resize,
	.activate = ceph_image_check_usable_or_fence,
	.deactivate = ceph_image_deactivate_noop,
	.peek = ceph_read_file,
	.address = ceph_image_uri,
	.facts = files__read_pool_facts,
};

/* ---- the connection ---- */

static void ceph_close_pool(struct pool_fs *fs)
{
	struct ceph *c = as_ceph_pool(fs);

	ceph__untrack_all_images(c);
	if (c->io)
		c->lib->rados_ioctx_destroy(c->io);
	if (c->cluster)
		c->lib->rados_shutdown(c->cluster);
	pb_set_string_array(&fs->servers, &fs->n_servers, NULL, 0);
	free(c->pool);
	free(c);
}

static const struct pool_fs_ops ceph_ops = {
	.close = ceph_close_pool,
	.read = ceph_read_file,
	.create = ceph_create_file,
	.overwrite = ceph_overwrite_file,
	.remove = ceph_remove_file,
	.size = ceph_file_size,
	.list = ceph_list_directory,
	.mkdir = ceph_mkdir,
	.rmdir = ceph_rmdir,
	.sync = ceph_fsync_noop,
	.space = ceph_get_pool_space,
	.rename = ceph_rename_image,
	.stream_open = ceph_stream_open,
	.stream_write = ceph_stream_write,
	.stream_read = ceph_stream_read,
	.stream_sync = ceph_stream_flush,
	.stream_close = ceph_stream_close,
};

static int write_ceph_file_if_changed(const char *path, const char *text, mode_t mode, struct err *err)
{
	return atomic_file_has_content(path, text) ? 0 : atomic_file_write(path, text, strlen(text), mode, err);
}

/* Writes what librados reads, here, in qemu-img and in QEMU. Only root can read the key; a QEMU that has given up root
 * gets it from the agent (qemu_plug.c). */
static int write_ceph_conf_and_keyring(const Gantry__Pool *pool, const char *monitors, struct err *err)
{
	_cleanup_free_ char *conf = ceph_conf_path(pool), *keyring = ceph_keyring_path(conf);
	_cleanup_free_ char *text = str_printf("[global]\nmon_host = %s\nkeyring = %s\n", monitors, keyring);
	_cleanup_free_ char *key = str_printf("[client.%s]\n\tkey = %s\n", pool->ceph_user, pool->ceph_key);
	int rc = path_make_dirs(CEPH_RUN_DIR, 0755, err);

	if (rc == 0)
		rc = write_ceph_file_if_changed(keyring, key, 0600, err);
	return rc == 0 ? write_ceph_file_if_changed(conf, text, 0644, err) : rc;
}

static int connect_to_ceph_cluster(struct ceph *c, const Gantry__Pool *pool, struct err *err)
{
	/* Without them a call waits as long as Ceph does. */
	static const char *const timeouts[] = {"client_mount_timeout", "rados_mon_op_timeout", "rados_osd_op_timeout"};
	_cleanup_free_ char *conf = ceph_conf_path(pool);
	int rc = c->lib->rados_create(&c->cluster, pool->ceph_user);

	if (rc == 0)
		rc = c->lib->rados_conf_read_file(c->cluster, conf);
	for (size_t i = 0; rc == 0 && i < ARRAY_SIZE(timeouts); i++)
		rc = c->lib->rados_conf_set(c->cluster, timeouts[i], CEPH_TIMEOUT_S);
	if (rc == 0)
		rc = c->lib->rados_connect(c->cluster);
	if (rc == -EACCES || rc == -EPERM)
		return err_set(err, EACCES, "Ceph refuses the user '%s' or its key", pool->ceph_user);
	if (rc < 0)
		return ceph__error(err, rc, "reach its monitors");
	rc = c->lib->rados_ioctx_create(c->cluster, c->pool, &c->io);
	if (rc == -ENOENT)
		return err_set(err, ENOENT, "Ceph has no pool '%s'", c->pool);
	if (rc < 0)
		return ceph__error(err, rc, "open it");
	/* An error instead of an endless wait when Ceph is full. */
	c->lib->rados_set_pool_full_try(c->io);
	return 0;
}

int ceph__open_pool(const Gantry__Pool *pool, struct pool_fs **ret, struct err *err)
{
	const struct ceph_lib *lib = ceph__load_library(err);
	struct ceph_location place;
	struct ceph *c;
	int rc;

	if (!lib)
		return -ENOTSUP;
	if (!ceph_location_parse(pool->target + strlen(CEPH_SCHEME), &place) || !pool_kind_ceph_account_is_valid(pool))
		return err_set(err, EINVAL, "its target or account is invalid");
	rc = write_ceph_conf_and_keyring(pool, place.monitors, err);
	if (rc < 0)
		return rc;
	c = mem_alloc(sizeof(*c));
	c->fs.ops = &ceph_ops;
	c->fs.concurrency = POOL_THREAD_SAFE;
	c->lib = lib;
	c->pool = str_dup(place.pool);
	rc = connect_to_ceph_cluster(c, pool, err);
	if (rc < 0)
		ceph_close_pool(&c->fs);
	else
		*ret = &c->fs;
	return rc;
}

/* A running QEMU has read these files. */
int ceph__remove_config(const Gantry__Pool *pool, struct err *err)
{
	_cleanup_free_ char *conf = ceph_conf_path(pool), *keyring = ceph_keyring_path(conf);

	unlink(conf);
	unlink(keyring);
	return 0;
}
