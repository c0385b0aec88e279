/* Grows a volume: first the space below the image, then the image itself. Each step can be repeated after an
 * interruption, on any host. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/subprocess.h"
#include "lib/cluster/pool_kind.h"
#include "lib/pb/pb.h"
#include "storage/driver.h"
#include "storage/image_sandbox.h"
#include "storage/pool_fs.h"
#include "storage/pool_work.h"
#include "storage/volume.h"

#define RESIZE_TIMEOUT_MS 60000

struct resizing {
	uv_work_t work;
	uv_loop_t *loop;
	Gantry__Pool *pool;
	Gantry__Volume *volume; /* the caller's */
	bool in_use;		/* a QEMU of this host has the volume open, and resizes the image itself */
	bool image_done;
	int rc;
	struct err err;
	volume_cb cb;
	void *data;
};

static bool is_qcow2(const struct resizing *r)
{
	return r->volume->format == GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
}

static void finish_volume_resize(struct resizing *r)
{
	if (r->rc < 0)
		err_prefix(&r->err, r->rc, "volume '%s/%s'", r->pool->name, r->volume->name);
	r->cb(r->data, r->rc, r->rc < 0 ? &r->err : NULL);
	gantry__pool__free_unpacked(r->pool, NULL);
	free(r);
}

/* ---- the space below the image: in the thread pool ---- */

static int resize_underlying_storage(struct resizing *r, struct pool_fs *fs, const char *file)
{
	const struct pool_driver *driver = fs->driver;
	int rc = r->in_use ? 0 : driver->locks->check_free(fs, r->volume, &r->err);

	if (rc == 0 && !r->in_use)
		rc = driver->volumes->activate(fs, file, r->volume->holder_dead ? VOLUME_CHANGE_DEAD : VOLUME_CHANGE,
					       &r->err);
	if (rc == 0)
		rc = driver->volumes->resize(fs, file, r->volume->size_bytes, &r->volume->new_size_bytes, &r->err);
	/* After a failure the volume is deactivated. */
	r->image_done = r->in_use || rc != 0;
	return rc < 0 ? rc : 0;
}

static void resize_volume_in_thread(uv_work_t *w)
{
	struct resizing *r = w->data;
	_cleanup_free_ char *file = volume_file_name(r->volume);
	struct pool_fs *fs = NULL;
	int rc;

	/* gantry-replica has the space already. */
	if (pool_is_replicated(r->pool)) {
		r->image_done |= r->in_use || !is_qcow2(r);
		return;
	}
	rc = pool_fs_open(r->pool, &fs, r->rc < 0 ? NULL : &r->err);
	if (rc < 0) {
		r->rc = r->rc < 0 ? r->rc : rc;
		return;
	}
	if (!r->image_done)
		r->rc = resize_underlying_storage(r, fs, file);
	if (r->image_done && r->rc == 0)
		r->rc = pool_fs_fsync_file(fs, file, &r->err);
	if (r->image_done && !r->in_use)
		fs->driver->volumes->deactivate(fs, file, NULL);
	pool_fs_close(fs);
}

/* ---- the image ---- */

static void on_volume_resize_work_done(uv_work_t *w, int status);

static void on_qemu_img_resize_exit(void *data, const struct subprocess_result *result)
{
	struct resizing *r = data;

	r->rc = volume_check_qemu_img_result(result, &r->err);
	r->image_done = true;
	pool_work_queue(r->loop, r->pool->name, &r->work, resize_volume_in_thread, on_volume_resize_work_done);
}

static void on_volume_resize_work_done(uv_work_t *w, int status)
{
	struct resizing *r = w->data;
	_cleanup_free_ char *uri = volume_uri(r->pool, r->volume),
			    *size = str_printf("%" PRIu64, r->volume->new_size_bytes);
	_cleanup_free_ char *image = volume_name_for_qemu_img(uri, r->volume->backing_uris, r->volume->n_backing_uris);
	const char *argv[] = {"qemu-img", "resize", "-q", "-f", is_qcow2(r) ? "qcow2" : "raw", image, size, NULL};

	if (!r->image_done) {
		struct image_sandbox sandbox = {0};

		image_sandbox_allow(&sandbox, uri, true);
		for (size_t i = 0; i < r->volume->n_backing_uris; i++)
			image_sandbox_allow(&sandbox, r->volume->backing_uris[i], false);
		r->rc = image_sandbox_run(&sandbox, r->loop,
					  &(struct subprocess_options){.argv = argv, .timeout_ms = RESIZE_TIMEOUT_MS},
					  on_qemu_img_resize_exit, r, NULL, &r->err);
		if (r->rc == 0)
			return;
	}
	finish_volume_resize(r);
}

static int start_volume_resize(uv_loop_t *loop, const Gantry__Pool *pool, Gantry__Volume *volume, bool in_use,
			       volume_cb cb, void *data, struct err *err)
{
	struct resizing *r;
	int rc = volume_check_name(volume->name, err);

	if (rc < 0)
		return rc;
	r = mem_alloc(sizeof(*r));
	*r = (struct resizing){
		.loop = loop, .pool = pb_clone(pool), .volume = volume, .in_use = in_use, .cb = cb, .data = data};
	r->work.data = r;
	pool_work_queue(loop, r->pool->name, &r->work, resize_volume_in_thread, on_volume_resize_work_done);
	return 0;
}

int volume_resize(uv_loop_t *loop, const Gantry__Pool *pool, const Gantry__Pool *from, Gantry__Volume *volume,
		  volume_cb cb, void *data, struct err *err)
{
	return start_volume_resize(loop, pool, volume, false, cb, data, err);
}

int volume_resize_storage_only(uv_loop_t *loop, const Gantry__Pool *pool, const Gantry__Pool *from,
			       Gantry__Volume *volume, volume_cb cb, void *data, struct err *err)
{
	return start_volume_resize(loop, pool, volume, true, cb, data, err);
}
