/* Makes a volume of an image that is in the pool already: finds the file, and checks whether it can be a volume. Writes
 * nothing. */
#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/subprocess.h"
#include "lib/pb/pb.h"
#include "storage/driver.h"
#include "storage/image_file.h"
#include "storage/pool_fs.h"
#include "storage/pool_mark.h"
#include "storage/volume.h"

#define LOOK_TIMEOUT_MS 60000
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

static void finish(struct adoption *a, int rc)
{
	if (rc < 0)
		err_prefix(&a->err, rc, "volume '%s/%s'", a->pool->name, a->volume->name);
	a->cb(a->data, rc, rc < 0 ? &a->err : NULL);
	gantry__pool__free_unpacked(a->pool, NULL);
	free(a);
}

/* ---- which file is it, and whose: in the thread pool ---- */

static bool is_there(struct adoption *a, struct pool_fs *fs, Gantry__DiskFormat format)
{
	_cleanup_free_ char *file = NULL;
	uint64_t size;

	a->volume->format = format;
	file = volume_file_name(a->volume);
	return fs->driver->volumes->size(fs, file, &size, NULL) == 0;
}

/* The image may belong to another cluster that uses the pool. */
static int check_clusters(struct adoption *a, struct pool_fs *fs)
{
	char **others = NULL;
	size_t n = 0;
	int rc = pool_mark_is_for(a->pool) && !a->volume->adopt_shared
			 ? pool_mark_others(fs, a->pool->mark, &others, &n, &a->err)
			 : 0;

	if (n > 0)
		rc = err_set(&a->err, EBUSY,
			     "cluster '%s' also uses this pool, and the image may belong to it: use --force if no "
			     "domain of that cluster writes to it",
			     others[0]);
	pool_fs_free_list(others, n);
	return rc;
}

static int find_file(struct adoption *a, struct pool_fs *fs)
{
	const char *name = a->volume->name;
	uint64_t total, available;
	/* If the server is unavailable no file exists either, so ask for the pool first. */
	int rc = pool_fs_space(fs, &total, &available, &a->err);
	bool raw = rc == 0 && is_there(a, fs, FORMAT(RAW)), qcow2 = rc == 0 && is_there(a, fs, FORMAT(QCOW2));

	if (rc == 0)
		rc = check_clusters(a, fs);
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

static int check_head(struct adoption *a, struct pool_fs *fs)
{
	_cleanup_free_ char *file = volume_file_name(a->volume);
	struct buf head = {0};
	/* Fails if another host has the volume active for writing. */
	int rc = fs->driver->volumes->activate(fs, file, VOLUME_READ, &a->err);

	if (rc == 0)
		rc = fs->driver->volumes->peek(fs, file, IMAGE_HEAD_BYTES, &head, &a->err);
	if (rc == 0)
		rc = image_file_check_head(buf_str(&head), head.len, "", &a->err);
	buf_free(&head);
	return rc;
}

static void work(uv_work_t *w)
{
	struct adoption *a = w->data;
	struct pool_fs *fs = NULL;

	a->rc = pool_fs_open(a->pool, &fs, &a->err);
	if (a->rc < 0)
		return;
	a->rc = find_file(a, fs);
	if (a->rc == 0)
		a->rc = check_head(a, fs);
	pool_fs_close(fs);
}

/* ---- what is in it: qemu-img ---- */

static int judge(struct adoption *a, json_t *info)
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
	return image_file_check_whole(info, &a->err);
}

static void on_info(void *data, const struct subprocess_result *result)
{
	struct adoption *a = data;
	int rc = volume_check_image(result, &a->err);
	json_t *info = rc == 0 ? json_loads(result->out, 0, NULL) : NULL;

	if (rc == 0)
		rc = judge(a, info);
	json_decref(info);
	finish(a, rc);
}

static void after_work(uv_work_t *w, int status)
{
	struct adoption *a = w->data;
	_cleanup_free_ char *uri = a->rc == 0 ? volume_uri(a->pool, a->volume) : NULL;
	const char *argv[] = {"qemu-img", "info", "--output=json", uri, NULL};

	/* This also fails if another QEMU has the file open for writing, on file systems with locks. */
	if (a->rc == 0)
		a->rc = subprocess_run(a->loop,
				       &(struct subprocess_options){.argv = argv, .timeout_ms = LOOK_TIMEOUT_MS},
				       on_info, a, NULL, &a->err);
	if (a->rc < 0)
		finish(a, a->rc);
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
	uv_queue_work(loop, &a->work, work, after_work);
	return 0;
}
