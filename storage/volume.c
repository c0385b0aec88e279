#include "storage/volume.h"

#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/fault.h"
#include "lib/base/paths.h"
#include "lib/base/qemu_error.h"
#include "lib/base/subprocess.h"
#include "lib/cluster/image_location.h"
#include "lib/cluster/pool_kind.h"
#include "lib/cluster/sync_replica.h"
#include "lib/cluster/volume_name.h"
#include "lib/pb/pb.h"
#include "lib/sandbox/sandbox.h"
#include "storage/driver.h"
#include "storage/image_file.h"
#include "storage/image_sandbox.h"
#include "storage/pool_fs.h"
#include "storage/pool_marker.h"
#include "storage/pool_modes.h"
#include "storage/pool_work.h"
#include "storage/qcow2_header.h"
#include "storage/replica_volume.h"

#define QEMU_IMG_TIMEOUT_MS 60000
#define COPY_TIMEOUT_MS (24u * 3600 * 1000)
/* The backing file of a volume that is filled while its domain runs. There is none: who opens the image without the
 * backup must fail, and not read zeros. */
#define LIVE_RESTORE_BACKING_URI "nbd+unix:///?socket=/run/gantry/backup-of-a-live-restore"

char *volume_image_uri(const Gantry__Pool *pool, const Gantry__Volume *volume)
{
	_cleanup_free_ char *file = volume_file_name(volume);

	return pool_driver(pool)->volumes->address(pool, file);
}

char *volume_uri(const Gantry__Pool *pool, const Gantry__Volume *volume)
{
	return pool_is_replicated(pool) ? replica_volume_uri(pool->name, volume->name, "disk")
					: volume_image_uri(pool, volume);
}

char *volume_path_during_creation(const Gantry__Pool *pool, const Gantry__Volume *volume)
{
	_cleanup_free_ char *uri = volume_image_uri(pool, volume);
	bool plain = volume->format == GANTRY__DISK_FORMAT__DISK_FORMAT_RAW && uri[0] == '/';

	return plain ? str_printf("%s" VOLUME_HALF, uri) : NULL;
}

char *volume_restore_socket_path(const Gantry__Volume *volume)
{
	_cleanup_free_ char *name = str_printf("%s/%s", volume->pool, volume->name);

	return str_printf(PATH_RUN "/restore-%" PRIu64 "-%08" PRIx32 ".sock", volume->task_id, str_hash(name));
}

/* The blocking steps of a task. qemu-img runs after STAGE_RESERVE and STAGE_EXPORT_BEGIN. */
enum stage {
	STAGE_FIND,	     /* has this task created the volume already? Is the name free? */
	STAGE_RESERVE,	     /* check and reserve space */
	STAGE_FINALIZE,	     /* make the image durable, and give it its name */
	STAGE_CLEAN,	     /* qemu-img has failed: remove what it has written */
	STAGE_CLEAR_CREATOR, /* the cluster knows that the volume exists */
	STAGE_DELETE,
	STAGE_EXPORT_BEGIN, /* prepare the volume for its export */
	STAGE_EXPORT_END,   /* the export has ended */
};

struct volume_task {
	struct volume_task *next;    /* in `running` */
	struct subprocess *qemu_img; /* NULL: not running */
	uv_work_t work;
	uv_loop_t *loop;
	Gantry__Pool *pool;
	Gantry__Pool *from;		/* pool of the volume that is copied */
	Gantry__Volume *volume, *given; /* given: the caller's */
	char *file_format;		/* format of volume->file */
	enum stage stage;
	bool measures;	 /* `given` gets size and progress */
	bool was_made;	 /* by an agent that died before it could report that */
	bool is_partial; /* the pool may have a part of the volume */
	int rc;
	struct err err;
	volume_cb cb;
	void *data;
};

/* All tasks, for volume_cancel_copy(). Used by the thread of the loop only. */
static struct volume_task *running;

static void volume_task_free(struct volume_task *t)
{
	struct volume_task **at = &running;

	while (*at && *at != t)
		at = &(*at)->next;
	if (*at)
		*at = t->next;
	free(t->file_format);
	gantry__pool__free_unpacked(t->pool, NULL);
	gantry__pool__free_unpacked(t->from, NULL);
	gantry__volume__free_unpacked(t->volume, NULL);
	free(t);
}

static void finish_volume_task(struct volume_task *t)
{
	if (t->measures && t->rc == 0)
		t->given->size_bytes = t->volume->size_bytes;
	if (t->is_partial && t->rc != VOLUME_WAITS)
		t->given->half = true;
	t->cb(t->data, t->rc, t->rc < 0 ? &t->err : NULL);
	volume_task_free(t);
}

/* ---- the blocking parts, in the thread pool ---- */

static int set_volume_name_taken_error(struct volume_task *t, const char *file)
{
	if (pool_is_replicated(t->pool))
		return err_set(&t->err, EEXIST,
			       "volume '%s/%s': the file %s " VOLUME_NAME_TAKEN
			       ", perhaps from before this host was removed: move it away, or delete it",
			       t->pool->name, t->volume->name, file);
	return err_set(&t->err, EEXIST,
		       "volume '%s/%s': the file %s " VOLUME_NAME_TAKEN
		       ": 'clusterctl vol adopt %s/%s' takes it over as it is; or choose another name",
		       t->pool->name, t->volume->name, file, t->pool->name, t->volume->name);
}

static bool is_full_clone_task(const struct volume_task *t)
{
	return t->volume->copy_of[0] != '\0';
}

/* Whether the volume begins with data, which takes time. */
static bool volume_has_initial_content(const struct volume_task *t)
{
	return is_full_clone_task(t) || t->volume->file || (t->volume->backup && !t->volume->fill_task);
}

/* The volume that is copied. Borrows from the task. */
static Gantry__Volume get_clone_source_volume(const struct volume_task *t)
{
	Gantry__Volume other = *t->volume;

	other.name = t->volume->copy_of;
	if (t->volume->copy_of_qcow2)
		other.format = GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
	return other;
}

static int prefix_volume_error(struct volume_task *t, int rc)
{
	return rc < 0 ? err_prefix(&t->err, rc, "volume '%s/%s'", t->pool->name, t->volume->name) : rc;
}

static bool is_linked_clone(const struct volume_task *t)
{
	return t->volume->stands_on[0] != '\0';
}

/* The backing volume. Borrows from the task. */
static Gantry__Volume get_backing_volume(const struct volume_task *t)
{
	Gantry__Volume other = *t->volume;

	other.name = t->volume->stands_on;
	other.format = t->volume->stands_on_format;
	return other;
}

/* Whether the storage itself makes the linked clone. */
static bool is_storage_native_clone(const struct volume_task *t)
{
	return is_linked_clone(t) && t->volume->format == GANTRY__DISK_FORMAT__DISK_FORMAT_RAW;
}

static bool is_qcow2(const struct volume_task *t)
{
	return t->volume->format == GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
}

static int fit_size_to_backing_volume(struct volume_task *t, struct pool_fs *fs)
{
	Gantry__Volume other = get_backing_volume(t);
	_cleanup_free_ char *file = volume_file_name(&other);
	uint64_t bytes = 0;
	int rc = fs->driver->volumes->size(fs, file, &bytes, &t->err);

	/* The guest sees all of a raw volume, which may be larger than was asked for. */
	if (rc == 0 && other.format == GANTRY__DISK_FORMAT__DISK_FORMAT_RAW && bytes > t->volume->size_bytes)
		t->volume->size_bytes = bytes;
	return rc < 0 ? prefix_volume_error(t, err_prefix(&t->err, rc, "its backing volume '%s'", other.name)) : 0;
}

/* Activates the volume that is copied. *ret_bytes: how much space it takes; 0: unknown, as it has a backing volume. */
static int activate_clone_source_volume(struct volume_task *t, uint64_t *ret_bytes)
{
	Gantry__Volume other = get_clone_source_volume(t);
	_cleanup_free_ char *source = volume_file_name(&other);
	_cleanup_free_ char *path = pool_driver(t->from)->volumes->address(t->from, source), *below = NULL;
	struct pool_fs *fs = NULL;
	int rc = pool_fs_open(t->from, &fs, &t->err);

	if (rc < 0)
		return rc == -ETIMEDOUT ? -EHOSTUNREACH : rc;
	rc = fs->driver->volumes->activate(fs, source, VOLUME_READ, &t->err);
	if (rc == 0)
		rc = fs->driver->volumes->size(fs, source, ret_bytes, &t->err);
	if (rc == 0 && is_qcow2(t) && fs->driver->volumes->grow)
		below = qcow2_read_backing_file_name(path);
	if (below)
		*ret_bytes = 0;
	rc = pool_fs__prefix_error(fs, source, rc, &t->err);
	pool_fs_close(fs);
	return rc;
}

/* How much space to reserve at least. */
static uint64_t volume_bytes_to_reserve(const struct volume_task *t, const struct pool_fs *fs, uint64_t source)
{
	uint64_t size = t->volume->size_bytes, tables = is_qcow2(t) ? volume_qcow2_metadata_bytes(size) : 0;
	bool takes_all = fs->driver->volumes->grow, same = source && strcmp(t->from->name, t->pool->name) == 0;

	if (is_storage_native_clone(t))
		return 0;
	if (takes_all && pool_is_replicated(t->pool))
		return sync_replica_image_bytes(sync_replica_capacity(t->pool, t->volume));
	/* The file grows as the guest writes, and the length of the source says little about its content. */
	if (is_qcow2(t) && !takes_all)
		return tables;
	/* A copy in the same pool gets as much space as its source was given. */
	if (same || t->volume->n_snapshot_tags)
		return source;
	/* A copy is written at once, and may fill the whole disk. */
	return is_qcow2(t) && !volume_has_initial_content(t) && !t->volume->move_task ? volume_qcow2_initial_bytes(size)
										      : size + tables;
}

static int reserve_volume_space(struct volume_task *t, struct pool_fs *fs, const char *half)
{
	const struct volume_ops *volumes = fs->driver->volumes;
	uint64_t need, total, available, source = 0;
	int rc = is_linked_clone(t) ? fit_size_to_backing_volume(t, fs) : 0;

	if (rc == 0 && is_full_clone_task(t) && !pool_is_replicated(t->from))
		rc = activate_clone_source_volume(t, &source);
	if (rc < 0)
		return rc;
	if (t->volume->max_size_bytes && t->volume->size_bytes > t->volume->max_size_bytes)
		return err_set(&t->err, EDQUOT,
			       "volume '%s/%s' would have %" PRIu64
			       " MiB, and its project's quota for storage leaves it %" PRIu64
			       " MiB: see 'clusterctl project list'",
			       t->pool->name, t->volume->name, t->volume->size_bytes >> 20,
			       t->volume->max_size_bytes >> 20);
	need = volume_bytes_to_reserve(t, fs, source);
	rc = volumes->create(fs, half, need, t->volume->task_id, &t->err);
	/* An agent that died has left an unfinished image. */
	if (rc == -EEXIST) {
		rc = volumes->remove(fs, half, &t->err);
		t->is_partial = rc < 0 && rc != -ENOENT;
		if (!t->is_partial)
			rc = volumes->create(fs, half, need, t->volume->task_id, &t->err);
	} else if (rc == -ENOSPC && volumes->remove(fs, half, NULL) == 0) {
		rc = volumes->create(fs, half, need, t->volume->task_id, &t->err);
	}
	if (rc == -ENOSPC && pool_fs_get_space(fs, &total, &available, NULL) == 0 && need > available)
		return err_set(&t->err, ENOSPC,
			       "volume '%s/%s' needs %" PRIu64 " MiB, pool '%s' has %" PRIu64 " MiB free",
			       t->pool->name, t->volume->name, need >> 20, t->pool->name, available >> 20);
	return prefix_volume_error(t, rc);
}

/* Has this task created the volume already? Else the name has to be free. */
static int check_volume_name_free_or_ours(struct volume_task *t, struct pool_fs *fs, const char *file)
{
	uint64_t task = 0;
	int rc = fs->driver->volumes->maker(fs, file, &task, &t->err);

	if (rc < 0)
		return rc == -ENOENT ? 0 : prefix_volume_error(t, rc);
	t->was_made = task != 0 && task == t->volume->task_id;
	/* The agent may have died here while it held the lock. */
	return t->was_made ? prefix_volume_error(t, fs->driver->volumes->deactivate(fs, file, &t->err))
			   : set_volume_name_taken_error(t, file);
}

static int clone_backing_volume_natively(struct volume_task *t, struct pool_fs *fs, const char *half)
{
	Gantry__Volume other = get_backing_volume(t);
	_cleanup_free_ char *file = volume_file_name(&other);

	return prefix_volume_error(t, fs->driver->volumes->clone(fs, file, half, &t->err));
}

static void remove_temporary_image(struct volume_task *t, struct pool_fs *fs, const char *half)
{
	int rc = fs->driver->volumes->remove(fs, half, NULL);

	t->is_partial = rc < 0 && rc != -ENOENT;
}

/* Removes what the task has left of the volume, which may have its final name. */
static int delete_partial_volume(struct pool_fs *fs, const char *file, const char *half, uint64_t task, struct err *err)
{
	const struct volume_ops *volumes = fs->driver->volumes;
	uint64_t maker = 0;
	int rc = volumes->maker(fs, file, &maker, err);

	if (rc == 0 || rc == -ENOENT)
		rc = volumes->remove(fs, maker != 0 && maker == task ? file : half, err);
	return rc == -ENOENT ? 0 : rc;
}

static int rename_volume_to_final(struct volume_task *t, struct pool_fs *fs, const char *file, const char *half)
{
	int rc = fs->driver->volumes->publish(fs, half, file, t->volume->task_id, &t->err);

	if (rc == -EEXIST) {
		remove_temporary_image(t, fs, half);
		return set_volume_name_taken_error(t, file);
	}
	t->is_partial = rc < 0 && delete_partial_volume(fs, file, half, t->volume->task_id, NULL) < 0;
	return prefix_volume_error(t, rc);
}

static int delete_volume_and_locks(struct volume_task *t, struct pool_fs *fs, const char *file, const char *half)
{
	const struct volume_ops *volumes = fs->driver->volumes;
	int rc = pool_is_replicated(t->pool) ? 0 : fs->driver->locks->remove(fs, t->volume, &t->err);

	if (rc == 0)
		rc = volumes->remove(fs, file, &t->err);
	/* A secondary replica can be dropped before its creation is complete. */
	if (rc == -ENOENT)
		rc = volumes->remove(fs, half, &t->err);
	return rc == -ENOENT ? 0 : prefix_volume_error(t, rc);
}

static int run_volume_task_stage(struct volume_task *t, struct pool_fs *fs, const char *file)
{
	_cleanup_free_ char *half = str_printf("%s" VOLUME_HALF, file);
	const struct volume_ops *volumes = fs->driver->volumes;
	int rc;

	switch (t->stage) {
	case STAGE_FIND:
		return check_volume_name_free_or_ours(t, fs, file);
	case STAGE_RESERVE:
		rc = reserve_volume_space(t, fs, half);
		t->is_partial |= rc == 0;
		if (rc < 0 || !is_storage_native_clone(t))
			return rc;
		t->stage = STAGE_FINALIZE;
		rc = clone_backing_volume_natively(t, fs, half);
		if (rc < 0)
			remove_temporary_image(t, fs, half);
		return rc < 0 ? rc : rename_volume_to_final(t, fs, file, half);
	case STAGE_FINALIZE:
		rc = pool_is_replicated(t->pool)
			     ? replica_volume_import_store(fs, t->pool, t->from, t->volume, half, &t->err)
			     : 0;
		if (rc < 0)
			remove_temporary_image(t, fs, half);
		return prefix_volume_error(t, rc) ?: rename_volume_to_final(t, fs, file, half);
	case STAGE_CLEAR_CREATOR:
		return prefix_volume_error(t, volumes->forget_maker(fs, file, t->volume->task_id, &t->err));
	case STAGE_DELETE:
		if (!t->volume->half)
			return delete_volume_and_locks(t, fs, file, half);
		return prefix_volume_error(t, delete_partial_volume(fs, file, half, t->volume->half_of, &t->err));
	case STAGE_EXPORT_BEGIN:
		if (pool_is_replicated(t->pool))
			return 0;
		rc = fs->driver->locks->check_free(fs, t->volume, &t->err);
		if (rc < 0)
			return rc;
		rc = prefix_volume_error(t, volumes->activate(fs, file, VOLUME_READ, &t->err));
		/* No domain uses the volume, so another host is about to deactivate it. */
		return rc == -EBUSY ? -EAGAIN : rc;
	case STAGE_EXPORT_END:
		volumes->deactivate(fs, file, NULL);
		return t->rc;
	default:
		/* The error stays that of qemu-img. */
		remove_temporary_image(t, fs, half);
		return t->rc;
	}
}

static void append_pool_forget_hint(struct volume_task *t)
{
	struct err why = t->err;

	err_set(&t->err, -t->rc,
		"%s; if the storage is gone for good: 'clusterctl pool forget %s', or 'clusterctl vol forget %s/%s'",
		why.text, t->pool->name, t->pool->name, t->volume->name);
}

/* This host may have left an unfinished volume when it lost power. */
static int check_volume_import_file(struct volume_task *t, struct pool_fs *fs, const char *file)
{
	t->rc = image_file_check_header_at_path(t->volume->file->path, t->volume->file->format, &t->err);
	if (t->rc == 0)
		return 0;
	err_prefix(&t->err, t->rc, "volume '%s/%s': the image to create it from", t->pool->name, t->volume->name);
	t->stage = STAGE_CLEAN;
	return run_volume_task_stage(t, fs, file);
}

static void run_volume_task_in_thread(uv_work_t *w)
{
	struct volume_task *t = w->data;
	_cleanup_free_ char *file = volume_file_name(t->volume);
	struct pool_fs *fs = NULL;
	bool after = t->stage == STAGE_CLEAN || t->stage == STAGE_EXPORT_END;
	struct err *err = after ? NULL : &t->err;
	int rc = pool_fs_open(t->pool, &fs, err);

	if (rc < 0) {
		if (!after)
			t->rc = rc == -ETIMEDOUT ? -EHOSTUNREACH : rc;
		if (t->stage == STAGE_DELETE)
			append_pool_forget_hint(t);
		return;
	}
	t->rc = run_volume_task_stage(t, fs, file);
	if (t->stage == STAGE_FIND && t->rc == 0 && !t->was_made && !t->volume->give_up && t->volume->file)
		t->rc = check_volume_import_file(t, fs, file);
	if (t->stage == STAGE_FIND && t->rc == 0 && !t->was_made && (t->volume->give_up || !t->volume->file)) {
		t->stage = STAGE_RESERVE;
		if (t->volume->give_up) {
			t->stage = STAGE_CLEAN;
			t->rc = err_set(&t->err, ECANCELED, "it was cancelled"); /* what STAGE_CLEAN leaves as it is */
		}
		t->rc = run_volume_task_stage(t, fs, file);
	}
	pool_fs_close(fs);
}

/* ---- qemu-img ---- */

static void on_volume_task_stage_done(uv_work_t *w, int status);

static int volume_task_timeout_ms(const struct volume_task *t)
{
	return volume_has_initial_content(t) ? (int)COPY_TIMEOUT_MS : QEMU_IMG_TIMEOUT_MS;
}

int volume_check_qemu_img_result(const struct subprocess_result *result, struct err *err)
{
	int rc = subprocess_check_exit(result, "qemu-img", err);

	if (rc == -ETIMEDOUT)
		return err_set(err, ETIMEDOUT, "%s; does the pool's server answer?", err->text);
	return rc == -EIO && qemu_error_to_errno(result->err_out) == EAGAIN ? -EAGAIN : rc;
}

static void on_volume_qemu_img_exit(void *data, const struct subprocess_result *result)
{
	struct volume_task *t = data;
	int rc = volume_check_qemu_img_result(result, &t->err);
	bool reads = t->stage == STAGE_EXPORT_BEGIN;

	t->qemu_img = NULL;
	t->stage = reads ? STAGE_EXPORT_END : STAGE_FINALIZE;
	if (rc < 0) {
		t->stage = reads ? STAGE_EXPORT_END : STAGE_CLEAN;
		t->rc = err_prefix(&t->err, rc, "volume '%s/%s'", t->pool->name, t->volume->name);
	}
	pool_work_queue(t->loop, t->pool->name, &t->work, run_volume_task_in_thread, on_volume_task_stage_done);
}

/* qemu-img -p prints "    (12.50/100%)" repeatedly. */
static void on_qemu_img_progress(void *data, const char *text, size_t len)
{
	struct volume_task *t = data;
	const char *last = strrchr(text, '(');

	if (t->measures && last)
		t->given->done_bytes = (uint64_t)((double)t->volume->size_bytes * strtod(last + 1, NULL) / 100);
}

/* ret: has space for all arguments. An import bypasses the page cache, as a copy does: qemu-img would not notice a
 * failed writeback, and nothing else flushes a logical volume. */
static void build_image_import_export_args(const struct volume_task *t, const char *volume, const char *output,
					   const char **ret)
{
	const Gantry__ImageFile *file = t->volume->file;
	const char *format = volume_format_to_string(t->volume->format);
	bool reads = t->stage == STAGE_EXPORT_BEGIN, is_vmdk = strcmp(file->format, "vmdk") == 0;
	const char *compress = !reads || !file->compress ? NULL : is_vmdk ? "-o" : "-c";
	const char *args[] = {"qemu-img",
			      "convert",
			      "-p",
			      "-t",
			      reads ? "unsafe" : "none",
			      "-f",
			      reads ? format : t->file_format,
			      "-O",
			      reads ? file->format : format,
			      reads ? volume : SANDBOX_IMAGE,
			      reads ? output : volume,
			      reads ? compress : "-W",
			      compress && is_vmdk ? "subformat=streamOptimized" : NULL,
			      NULL};

	memcpy(ret, args, sizeof(args));
}

/* In an NFS pool the name is for hosts with libnfs, whose QEMU may have given up root when it gets the overlay. Hosts
 * with a mount override it. Owner: caller. */
static char *backing_name_for_header(const Gantry__Pool *pool, const Gantry__Volume *backing)
{
	_cleanup_free_ char *file = volume_file_name(backing);
	size_t len = strlen(pool->target);

	if (pool->type != GANTRY__POOL_TYPE__POOL_TYPE_NFS)
		return volume_uri(pool, backing);
	return str_printf("%.*s/%s?uid=0&gid=0", (int)(len - (pool->target[len - 1] == '/')), pool->target, file);
}

/* Does not open the backing volume (-u): it exists, and its size is known. */
static void build_linked_clone_args(const struct volume_task *t, const char *base, const char *half, const char *size,
				    const char **ret)
{
	const char *format = volume_format_to_string(t->volume->stands_on_format);
	const char *args[] = {"qemu-img", "create", "-q",   "-u", "-f", "qcow2", "-b",
			      base,	  "-F",	    format, half, size, NULL};

	memcpy(ret, args, sizeof(args));
}

char *volume_backing_uri(const Gantry__Pool *pool, const Gantry__Volume *overlay)
{
	Gantry__Volume below = *overlay;

	below.name = overlay->stands_on;
	below.format = overlay->stands_on_format;
	return volume_uri(pool, &below);
}

static json_t *build_image_node(const char *path, char *const *below, size_t n)
{
	return json_pack("{s:s, s:{s:s, s:s}, s:o*}", "driver", volume_file_has_format(path, "qcow2") ? "qcow2" : "raw",
			 "file", "driver", "file", "filename", path, "backing",
			 n ? build_image_node(*below, below + 1, n - 1) : NULL);
}

char *volume_name_for_qemu_img(const char *uri, char *const *backing_uris, size_t n)
{
	if (n == 0 || strncmp(uri, PATH_NFS_MOUNTS "/", strlen(PATH_NFS_MOUNTS "/")) != 0)
		return str_dup(uri);
	json_auto_t *node = build_image_node(uri, backing_uris, n);
	_cleanup_free_ char *text = json_dumps(node, JSON_COMPACT);

	return str_printf("json:%s", text);
}

void volume_allow_backing_volumes(struct image_sandbox *s, const Gantry__Pool *pool, Gantry__Volume *const *overlays,
				  size_t n)
{
	for (size_t i = 0; pool && i < n; i++) {
		_cleanup_free_ char *uri = volume_backing_uri(pool, overlays[i]);

		if (strcmp(overlays[i]->pool, pool->name) == 0)
			image_sandbox_allow(s, uri, false);
	}
}

/* Runs a qemu-img that reads an image. from, to: volumes; NULL: the task's file. */
static int run_image_conversion(struct volume_task *t, const struct subprocess_options *options, const char *from,
				const char *to)
{
	struct image_sandbox sandbox = {0};

	if (from)
		image_sandbox_allow(&sandbox, from, false);
	if (to)
		image_sandbox_allow(&sandbox, to, true);
	if (!to)
		image_sandbox_name_output(&sandbox, t->volume->file->name);
	if (!from || !to)
		image_sandbox_allow_file(&sandbox, t->volume->file->path, !to);
	for (size_t i = 0; i < t->volume->n_backing_uris; i++)
		image_sandbox_allow(&sandbox, t->volume->backing_uris[i], false);
	return image_sandbox_run(&sandbox, t->loop, options, on_volume_qemu_img_exit, t, &t->qemu_img, &t->err);
}

static void run_qemu_img_for_volume(struct volume_task *t)
{
	_cleanup_free_ char *file = volume_file_name(t->volume), *half_file = str_printf("%s" VOLUME_HALF, file);
	_cleanup_free_ char *uri = volume_uri(t->pool, t->volume),
			    *half = pool_driver(t->pool)->volumes->address(t->pool, half_file);
	_cleanup_free_ char *size = str_printf("%" PRIu64, t->volume->size_bytes);
	const char *format = volume_format_to_string(t->volume->format);
	const char *create[] = {"qemu-img", "create", "-q", "-f", format, half, size, NULL};
	Gantry__Volume other = get_clone_source_volume(t);
	_cleanup_free_ char *socket = volume_restore_socket_path(t->volume),
			    *source = t->volume->backup ? str_printf(NBD_SOCKET_URI "%s", socket)
							: volume_uri(t->from, &other);
	bool as_file = t->volume->n_snapshot_tags; /* a conversion would leave the snapshots out */
	bool exports = t->stage == STAGE_EXPORT_BEGIN;
	_cleanup_free_ char *input = volume_name_for_qemu_img(exports ? uri : source, t->volume->backing_uris,
							      as_file && !exports ? 0 : t->volume->n_backing_uris);
	/* -U: a domain that starts before an abandoned copy has ended need not wait for it. -t none, -W, -m: as domains
	 * write, past the page cache, several requests at a time. -S: holes of 4 KiB would make these small. */
	const char *copy[] = {"qemu-img",
			      "convert",
			      "-p",
			      "-U",
			      "-t",
			      "none",
			      "-W",
			      "-m",
			      "16",
			      "-S",
			      "64k",
			      "-f",
			      t->volume->backup || as_file ? "raw" : volume_format_to_string(other.format),
			      "-O",
			      as_file ? "raw" : format,
			      input,
			      half,
			      NULL};
	Gantry__Volume below = get_backing_volume(t);
	bool lacks = is_linked_clone(t) || t->volume->fill_task;
	_cleanup_free_ char *base =
		t->volume->fill_task ? str_dup(LIVE_RESTORE_BACKING_URI) : backing_name_for_header(t->pool, &below);
	_cleanup_free_ char *output =
		t->volume->file ? sandbox_output_path(t->volume->file->path, t->volume->file->name) : NULL;
	const char *args[15];
	struct subprocess_options options = {.argv = t->volume->file || lacks			  ? args
						     : is_full_clone_task(t) || t->volume->backup ? copy
												  : create,
					     .on_output = on_qemu_img_progress,
					     .timeout_ms = (uint32_t)volume_task_timeout_ms(t)};

	if (t->volume->file)
		build_image_import_export_args(t, exports ? input : half, output, args);
	else if (lacks)
		build_linked_clone_args(t, base, half, size, args);

	if (t->stage == STAGE_EXPORT_BEGIN)
		t->rc = run_image_conversion(t, &options, uri, NULL);
	else if (t->volume->file || options.argv == copy)
		t->rc = run_image_conversion(t, &options, t->volume->file ? NULL : source, half);
	else
		t->rc = subprocess_run(t->loop, &options, on_volume_qemu_img_exit, t, &t->qemu_img, &t->err);
	if (t->rc == 0)
		return;
	err_prefix(&t->err, t->rc, "volume '%s/%s'", t->pool->name, t->volume->name);
	t->stage = t->stage == STAGE_EXPORT_BEGIN ? STAGE_EXPORT_END : STAGE_CLEAN;
	pool_work_queue(t->loop, t->pool->name, &t->work, run_volume_task_in_thread, on_volume_task_stage_done);
}

static void on_import_image_probed(void *data, int rc, const char *format, uint64_t size_bytes, const struct err *err)
{
	struct volume_task *t = data;

	t->rc = rc;
	if (rc < 0) {
		err_set(&t->err, -rc, "volume '%s/%s': the image to create it from: %s", t->pool->name, t->volume->name,
			access(t->volume->file->path, F_OK) == 0
				? err->text
				: "the program that had it open has ended, or its host was switched off: try again");
		/* This host may have left an unfinished volume when it lost power. */
		t->stage = STAGE_CLEAN;
		pool_work_queue(t->loop, t->pool->name, &t->work, run_volume_task_in_thread, on_volume_task_stage_done);
		return;
	}
	t->file_format = str_dup(format);
	t->volume->size_bytes = size_bytes;
	t->stage = STAGE_RESERVE;
	pool_work_queue(t->loop, t->pool->name, &t->work, run_volume_task_in_thread, on_volume_task_stage_done);
}

/* For a volume that is created from a file: if it was created before, the file may be gone, and only the volume itself
 * says how large it is. */
static void probe_disk_image_to_import(struct volume_task *t)
{
	t->rc = t->was_made ? volume_adopt(t->loop, t->pool, NULL, t->given, t->cb, t->data, &t->err)
			    : image_file_probe(t->loop, t->volume->file, on_import_image_probed, t, &t->err);
	if (t->rc < 0)
		finish_volume_task(t);
	else if (t->was_made)
		volume_task_free(t);
}

/* Whether the caller fills the volume. */
static bool is_volume_filled_by_caller(struct volume_task *t)
{
	_cleanup_free_ char *half = t->volume->backup ? volume_path_during_creation(t->pool, t->volume) : NULL;

	t->rc = half ? VOLUME_WAITS : 0;
	return half;
}

static void on_volume_task_stage_done(uv_work_t *w, int status)
{
	struct volume_task *t = w->data;

	if (t->stage == STAGE_FIND && t->rc == 0 && t->volume->file)
		probe_disk_image_to_import(t);
	else if (t->stage == STAGE_RESERVE && t->rc == 0 && is_volume_filled_by_caller(t))
		finish_volume_task(t);
	else if ((t->stage == STAGE_RESERVE || t->stage == STAGE_EXPORT_BEGIN) && t->rc == 0)
		run_qemu_img_for_volume(t);
	else
		finish_volume_task(t);
}

static int start_volume_task(uv_loop_t *loop, const Gantry__Pool *pool, const Gantry__Pool *from,
			     Gantry__Volume *volume, enum stage stage, bool measures, volume_cb cb, void *data,
			     struct err *err)
{
	struct volume_task *t;
	bool removing = stage == STAGE_DELETE || stage == STAGE_CLEAR_CREATOR;
	int rc = volume_check_name(volume->name, err);

	if (rc == 0 && !removing && volume->copy_of[0] != '\0')
		rc = volume_check_name(volume->copy_of, err);
	if (rc == 0 && !removing && volume->stands_on[0] != '\0')
		rc = volume_check_name(volume->stands_on, err);
	if (rc < 0)
		return rc;
	if (volume->format != GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2 &&
	    volume->format != GANTRY__DISK_FORMAT__DISK_FORMAT_RAW)
		return err_set(err, ENOTSUP, "volume '%s/%s': the format of a volume is raw or qcow2", pool->name,
			       volume->name);
	if (stage == STAGE_FIND && !volume->file && volume->size_bytes == 0)
		return err_set(err, EINVAL, "volume '%s/%s': a size is needed", pool->name, volume->name);
	t = mem_alloc(sizeof(*t));
	t->loop = loop;
	t->pool = pb_clone(pool);
	t->from = pb_clone(from);
	t->volume = pb_clone(volume);
	t->given = volume;
	t->measures = measures;
	t->stage = stage;
	t->is_partial = stage == STAGE_FINALIZE || stage == STAGE_CLEAN;
	t->cb = cb;
	t->data = data;
	t->work.data = t;
	t->next = running;
	running = t;
	pool_work_queue(loop, t->pool->name, &t->work, run_volume_task_in_thread, on_volume_task_stage_done);
	return 0;
}

void volume_cancel_copy(const Gantry__Volume *volume)
{
	for (struct volume_task *t = running; t; t = t->next) {
		if (!t->qemu_img || strcmp(t->volume->name, volume->name) != 0 ||
		    strcmp(t->volume->pool, volume->pool) != 0)
			continue;
		subprocess_cancel(t->qemu_img);
		t->qemu_img = NULL;
	}
}

int volume_create(uv_loop_t *loop, const Gantry__Pool *pool, const Gantry__Pool *from, Gantry__Volume *volume,
		  volume_cb cb, void *data, struct err *err)
{
	bool copy = volume->copy_from[0] != '\0';

	if (copy && !from)
		return err_set(err, ENOENT,
			       "volume '%s/%s': pool '%s' is not known on this host; see 'clusterctl pool list'",
			       pool->name, volume->name, volume->copy_from);
	return start_volume_task(loop, pool, copy ? from : pool, volume, STAGE_FIND, copy || volume->backup, cb, data,
				 err);
}

int volume_finalize_creation(uv_loop_t *loop, const Gantry__Pool *pool, const Gantry__Pool *from,
			     Gantry__Volume *volume, volume_cb cb, void *data, struct err *err)
{
	return start_volume_task(loop, pool, pool, volume, STAGE_FINALIZE, false, cb, data, err);
}

int volume_discard_partial(uv_loop_t *loop, const Gantry__Pool *pool, const Gantry__Pool *from, Gantry__Volume *volume,
			   volume_cb cb, void *data, struct err *err)
{
	return start_volume_task(loop, pool, pool, volume, STAGE_CLEAN, false, cb, data, err);
}

int volume_delete(uv_loop_t *loop, const Gantry__Pool *pool, const Gantry__Pool *from, Gantry__Volume *volume,
		  volume_cb cb, void *data, struct err *err)
{
	return start_volume_task(loop, pool, pool, volume, STAGE_DELETE, false, cb, data, err);
}

int volume_clear_creator_task(uv_loop_t *loop, const Gantry__Pool *pool, const Gantry__Pool *from,
			      Gantry__Volume *volume, volume_cb cb, void *data, struct err *err)
{
	return start_volume_task(loop, pool, pool, volume, STAGE_CLEAR_CREATOR, false, cb, data, err);
}

int volume_import_or_export_file(uv_loop_t *loop, const Gantry__Pool *pool, const Gantry__Pool *from,
				 Gantry__Volume *volume, volume_cb cb, void *data, struct err *err)
{
	bool out = volume->state == GANTRY__VOLUME_STATE__VOLUME_STATE_EXPORTING;

	if (!volume->file || !image_is_proc_fd_path(volume->file->path) ||
	    (out && !image_file_format_is_valid(volume->file->format)))
		return err_set(err, EINVAL, "volume '%s/%s': no file to copy", pool->name, volume->name);
	return start_volume_task(loop, pool, pool, volume, out ? STAGE_EXPORT_BEGIN : STAGE_FIND, true, cb, data, err);
}

/* ---- Makes a volume of an image that is in the pool already: finds the file, and checks whether it can be a volume.
 * Changes only its mode. */

#define PROBE_TIMEOUT_MS 60000
#define FORMAT(x) GANTRY__DISK_FORMAT__DISK_FORMAT_##x

struct adoption {
	uv_work_t work;
	uv_loop_t *loop;
	Gantry__Pool *pool;
	Gantry__Volume *volume; /* the caller's */
	int rc;
	struct err err;
	volume_cb cb;
	void *data;
};

static void finish_volume_adoption(struct adoption *a, int rc)
{
	if (rc < 0)
		err_prefix(&a->err, rc, "volume '%s/%s'", a->pool->name, a->volume->name);
	a->cb(a->data, rc, rc < 0 ? &a->err : NULL);
	gantry__pool__free_unpacked(a->pool, NULL);
	free(a);
}

/* ---- which file is it, and whose: in the thread pool ---- */

static bool volume_file_exists(struct adoption *a, struct pool_fs *fs, Gantry__DiskFormat format)
{
	_cleanup_free_ char *file = NULL;
	uint64_t size;

	a->volume->format = format;
	file = volume_file_name(a->volume);
	return fs->driver->volumes->size(fs, file, &size, NULL) == 0;
}

/* The image may belong to another cluster that uses the pool. */
static int check_no_other_cluster_in_pool(struct adoption *a, struct pool_fs *fs)
{
	char **others = NULL;
	size_t n = 0;
	int rc = pool_kind_has_shared_files(a->pool) && !a->volume->adopt_shared
			 ? pool_marker_list_other_clusters(fs, a->pool->mark, &others, &n, &a->err)
			 : 0;

	if (n > 0)
		rc = err_set(&a->err, EBUSY,
			     "cluster '%s' also uses this pool, and the image may belong to it: use --force if no "
			     "domain of that cluster writes to it",
			     others[0]);
	pool_fs_free_list(others, n);
	return rc;
}

static int find_volume_file_to_adopt(struct adoption *a, struct pool_fs *fs)
{
	const char *name = a->volume->name;
	uint64_t total, available;
	/* If the server is unavailable no file exists either, so ask for the pool first. */
	int rc = pool_fs_get_space(fs, &total, &available, &a->err);
	bool raw = rc == 0 && volume_file_exists(a, fs, FORMAT(RAW)),
	     qcow2 = rc == 0 && volume_file_exists(a, fs, FORMAT(QCOW2));

	if (rc == 0)
		rc = check_no_other_cluster_in_pool(a, fs);
	if (rc < 0)
		return rc;
	if (raw && qcow2)
		return err_set(&a->err, EEXIST, "the pool has %s.qcow2 and %s.raw: rename the one that is not meant",
			       name, name);
	if (!raw && !qcow2)
		return err_set(&a->err, ENOENT,
			       "the pool has neither %s.qcow2 nor %s.raw: copy the image there under the one of these "
			       "names that fits its format",
			       name, name);
	a->volume->format = raw ? FORMAT(RAW) : FORMAT(QCOW2);
	return fs->driver->locks->check_free(fs, a->volume, &a->err);
}

static int check_adopted_image_header(struct adoption *a, struct pool_fs *fs)
{
	_cleanup_free_ char *file = volume_file_name(a->volume);
	struct buf head = {0};
	/* Fails if another host has the volume active for writing. */
	int rc = fs->driver->volumes->activate(fs, file, VOLUME_READ, &a->err);

	if (rc == 0)
		rc = fs->driver->volumes->peek(fs, file, IMAGE_HEAD_BYTES, &head, &a->err);
	if (rc == 0)
		rc = image_file_check_header(buf_str(&head), head.len, "", &a->err);
	buf_free(&head);
	return rc;
}

static void check_volume_to_adopt_in_thread(uv_work_t *w)
{
	struct adoption *a = w->data;
	struct pool_fs *fs = NULL;

	a->rc = pool_fs_open(a->pool, &fs, &a->err);
	if (a->rc < 0)
		return;
	a->rc = find_volume_file_to_adopt(a, fs);
	if (a->rc == 0)
		a->rc = check_adopted_image_header(a, fs);
	if (a->rc == 0) {
		_cleanup_free_ char *file = volume_file_name(a->volume);

		/* With root_squash only its owner can do that. */
		pool_modes_make_private(fs, file, NULL);
	}
	pool_fs_close(fs);
}

/* ---- what is in it: qemu-img ---- */

static int validate_adopted_image_info(struct adoption *a, json_t *info)
{
	const char *format = json_string_value(json_object_get(info, "format"));
	json_int_t size = json_integer_value(json_object_get(info, "virtual-size"));
	const char *name = a->volume->name;
	/* A disk that is encrypted as a whole by its guest is raw. */
	bool raw = format && (strcmp(format, "raw") == 0 || strcmp(format, "luks") == 0),
	     qcow2 = format && strcmp(format, "qcow2") == 0;

	if (!format || size <= 0)
		return err_set(&a->err, EBADMSG, "qemu-img does not say what is in it: is it an image?");
	if (a->volume->format == FORMAT(RAW) ? qcow2 : raw)
		return err_set(&a->err, EINVAL, "%s.%s is %s by what is in it: rename it to %s.%s", name,
			       qcow2 ? "raw" : "qcow2", qcow2 ? "qcow2" : "raw", name, qcow2 ? "qcow2" : "raw");
	if (!raw && !qcow2)
		return err_set(
			&a->err, ENOTSUP,
			"it is a %s image, and a volume is raw or qcow2: convert it ('qemu-img convert -O qcow2 ...')",
			format);
	a->volume->size_bytes = (uint64_t)size;
	return image_file_check_standalone(info, &a->err);
}

static void on_adopted_qemu_img_info(void *data, const struct subprocess_result *result)
{
	struct adoption *a = data;
	int rc = volume_check_qemu_img_result(result, &a->err);
	json_t *info = rc == 0 ? json_loads(result->out, 0, NULL) : NULL;

	if (rc == 0)
		rc = validate_adopted_image_info(a, info);
	json_decref(info);
	finish_volume_adoption(a, rc);
}

static void on_adopted_volume_file_found(uv_work_t *w, int status)
{
	struct adoption *a = w->data;
	_cleanup_free_ char *uri = a->rc == 0 ? volume_image_uri(a->pool, a->volume) : NULL;
	const char *argv[] = {"qemu-img", "info", "--output=json", uri, NULL};
	const struct subprocess_options options = {.argv = argv, .timeout_ms = PROBE_TIMEOUT_MS};
	struct image_sandbox sandbox = {0};

	/* This also fails if another QEMU has the file open for writing, on file systems with locks. */
	if (a->rc == 0) {
		image_sandbox_allow(&sandbox, uri, false);
		a->rc = image_sandbox_run(&sandbox, a->loop, &options, on_adopted_qemu_img_info, a, NULL, &a->err);
	}
	if (a->rc < 0)
		finish_volume_adoption(a, a->rc);
}

int volume_adopt(uv_loop_t *loop, const Gantry__Pool *pool, const Gantry__Pool *from, Gantry__Volume *volume,
		 volume_cb cb, void *data, struct err *err)
{
	struct adoption *a;
	int rc = volume_check_name(volume->name, err);

	if (rc < 0)
		return rc;
	a = mem_alloc(sizeof(*a));
	*a = (struct adoption){.loop = loop, .pool = pb_clone(pool), .volume = volume, .cb = cb, .data = data};
	a->work.data = a;
	pool_work_queue(loop, a->pool->name, &a->work, check_volume_to_adopt_in_thread, on_adopted_volume_file_found);
	return 0;
}
