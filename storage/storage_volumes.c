/* Volumes of the pools that this host knows: whether it can open them, what QEMU opens, and the verbs of volume.h. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/cluster/firmware_store.h"
#include "lib/base/buf.h"
#include "lib/cluster/pool_kind.h"
#include "lib/pb/pb.h"
#include "storage/driver.h"
#include "storage/storage_internal.h"
#include "storage/volume.h"

static bool disk_uses_pool(const Gantry__Disk *disk)
{
	return *disk->pool && !disk->empty;
}

static int volume_from_disk_spec(const Gantry__Disk *disk, Gantry__Volume **ret, struct err *err)
{
	Gantry__Volume *v;
	int rc = volume_check_name(disk->volume, err);

	if (rc < 0)
		return err_prefix(err, rc, "disk %s", disk->vdev);
	if (disk->format != GANTRY__DISK_FORMAT__DISK_FORMAT_RAW &&
	    disk->format != GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2)
		return err_set(err, ENOTSUP, "disk %s: the format of a volume is raw or qcow2", disk->vdev);
	v = PB_NEW(Gantry__Volume, gantry__volume__init);
	pb_set_string(&v->pool, disk->pool);
	pb_set_string(&v->name, disk->volume);
	v->format = disk->format;
	*ret = v;
	return 0;
}

int storage_disk_uri(struct storage *st, const Gantry__Disk *disk, char **ret, struct err *err)
{
	struct pool_handle *pool = NULL;
	Gantry__Volume *v;
	int rc;

	if (*disk->script)
		return err_set(err, ENOTSUP, "disk %s: its script provides it only while the domain runs: start that",
			       disk->vdev);
	if (!*disk->pool) {
		*ret = str_dup(disk->path);
		return 0;
	}
	rc = storage__pool_ref(st, disk->pool, &pool, err);
	if (rc < 0)
		return err_prefix(err, rc, "disk %s", disk->vdev);
	rc = volume_from_disk_spec(disk, &v, err);
	if (rc == 0) {
		*ret = volume_uri(storage_find_pool(st, disk->pool), v);
		gantry__volume__free_unpacked(v, NULL);
	}
	storage__pool_unref(pool);
	return rc;
}

/* ---- can this host open them ---- */

struct activation_batch {
	storage_cb cb;
	void *data;
	uv_timer_t timer;
	size_t waiting;
	int rc;
	struct err err;
};

struct volume_activation {
	struct activation_batch *all;
	struct pool_handle *pool;
	enum volume_use use;
};

static void free_volume_activation_on_close(uv_handle_t *handle)
{
	free(handle->data);
}

static void count_volume_activation_done(struct activation_batch *r, int rc, const struct err *err)
{
	if (rc < 0 && r->rc == 0) {
		r->rc = rc;
		r->err = *err;
	}
	if (--r->waiting > 0)
		return;
	r->cb(r->data, r->rc, r->rc < 0 ? &r->err : NULL);
	uv_close((uv_handle_t *)&r->timer, free_volume_activation_on_close);
}

static int activate_volume_in_thread(struct pool_fs *fs, struct storage_op *op)
{
	const struct volume_activation *one = op->data;
	int rc = fs->driver->volumes->activate(fs, op->text, one->use, &op->err);

	if (rc == -ENOSPC)
		return err_set(&op->err, ENOSPC, "pool '%s' is full, not even a lease fits: delete something there",
			       fs->pool_name);
	return pool_fs__prefix_error(fs, op->text, rc, &op->err);
}

static void on_volume_activated(struct storage_op *op)
{
	struct volume_activation *one = op->data;

	count_volume_activation_done(one->all, op->rc, &op->err);
	storage__pool_unref(one->pool);
	free(one);
}

/* Takes ownership of pool and file. */
static int activate_pool_file(struct activation_batch *r, struct pool_handle *pool, char *file, enum volume_use use,
			      struct err *err)
{
	struct volume_activation *one = mem_alloc(sizeof(*one));
	struct storage_op *op = storage__op_new(activate_volume_in_thread, on_volume_activated, one);
	int rc;

	*one = (struct volume_activation){.all = r, .pool = pool, .use = use};
	op->text = file;
	op->concurrent = true;
	r->waiting++;
	rc = storage__enqueue_op(pool, op, err);
	if (rc < 0) {
		r->waiting--;
		storage__pool_unref(pool);
		free(one);
	}
	return rc;
}

static int activate_disk_volume(struct storage *st, struct activation_batch *r, const Gantry__Disk *disk, bool incoming,
				struct err *err)
{
	struct pool_handle *pool = NULL;
	Gantry__Volume *v;
	char *file;
	int rc = storage__pool_ref(st, disk->pool, &pool, err);

	if (rc < 0)
		return err_prefix(err, rc, "disk %s", disk->vdev);
	rc = volume_from_disk_spec(disk, &v, err);
	if (rc < 0) {
		storage__pool_unref(pool);
		return rc;
	}
	file = volume_file_name(v);
	gantry__volume__free_unpacked(v, NULL);
	return activate_pool_file(r, pool, file,
				  !storage_disk_needs_lease(disk) ? VOLUME_READ
				  : incoming			  ? VOLUME_INCOMING
								  : VOLUME_RUN,
				  err);
}

static int activate_nvram_file(struct storage *st, struct activation_batch *r, const Gantry__DomainSpec *spec,
			       struct err *err)
{
	const char *name = firmware_nvram_pool_name(spec);
	struct pool_handle *pool;
	int rc = *name ? storage__pool_ref(st, name, &pool, err) : 0;

	return rc < 0 || !*name ? rc
				: activate_pool_file(r, pool, str_printf("%s" FIRMWARE_STORE_END, spec->uuid),
						     VOLUME_INCOMING_BESIDE, err);
}

static void on_volume_activations_queued(uv_timer_t *timer)
{
	count_volume_activation_done(timer->data, 0, NULL);
}

static int activate_domain_volumes(struct storage *st, const Gantry__DomainSpec *spec, bool incoming, storage_cb cb,
				   void *data)
{
	struct activation_batch *r = mem_alloc(sizeof(*r));

	r->cb = cb;
	r->data = data;
	/* One extra count, removed on the next turn of the loop, so that cb is never called before this returns. */
	r->waiting = 1;
	uv_timer_init(storage__event_loop(st), &r->timer);
	r->timer.data = r;
	for (size_t i = 0; i < spec->n_disks && r->rc == 0; i++)
		if (disk_uses_pool(spec->disks[i]) && !pool_is_replicated(storage_find_pool(st, spec->disks[i]->pool)))
			r->rc = activate_disk_volume(st, r, spec->disks[i], incoming, &r->err);
	if (r->rc == 0 && incoming && !pool_is_replicated(storage_find_pool(st, firmware_nvram_pool_name(spec))))
		r->rc = activate_nvram_file(st, r, spec, &r->err);
	uv_timer_start(&r->timer, on_volume_activations_queued, 0, 0);
	return 0;
}

int storage_activate_volumes(struct storage *st, const Gantry__DomainSpec *spec, storage_cb cb, void *data,
			     struct err *err)
{
	return activate_domain_volumes(st, spec, false, cb, data);
}

int storage_activate_incoming_volumes(struct storage *st, const Gantry__DomainSpec *spec, storage_cb cb, void *data,
				      struct err *err)
{
	return activate_domain_volumes(st, spec, true, cb, data);
}

void storage_prepare_volumes_for_successor(struct storage *st, const Gantry__DomainSpec *spec, storage_cb cb,
					   void *data)
{
	_cleanup_free_ Gantry__Disk **disks = mem_alloc((spec->n_disks + 1) * sizeof(*disks));
	Gantry__DomainSpec with_libnfs = GANTRY__DOMAIN_SPEC__INIT;

	with_libnfs.disks = disks;
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Pool *pool = storage_find_pool(st, spec->disks[i]->pool);

		if (pool && pool_driver_is_libnfs(pool))
			disks[with_libnfs.n_disks++] = spec->disks[i];
	}
	activate_domain_volumes(st, &with_libnfs, true, cb, data);
}

/* ---- created, changed and deleted ---- */

int storage_volume_run_op(struct storage *st, volume_verb *verb, Gantry__Volume *volume, storage_cb cb, void *data,
			  struct err *err)
{
	const Gantry__Pool *pool = storage_find_pool(st, volume->pool);

	if (!pool)
		return err_set(err, ENOENT,
			       "volume '%s/%s': pool '%s' is not known on this host; see 'clusterctl pool list'",
			       volume->pool, volume->name, volume->pool);
	return verb(storage__event_loop(st), pool, storage_find_pool(st, volume->copy_from), volume, cb, data, err);
}
