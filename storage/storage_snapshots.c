/* Snapshots in the volumes of a stopped domain, by qemu-img, one volume after the other. The caller holds the leases.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/qemu_error.h"
#include "lib/base/subprocess.h"
#include "lib/cluster/ceph_location.h"
#include "lib/pb/pb.h"
#include "storage/image_sandbox.h"
#include "storage/storage_internal.h"
#include "storage/volume.h"

#define QEMU_IMG_TIMEOUT_MS (10u * 60 * 1000) /* qemu-img reads and writes all tables of the image */

enum step { STEP_NONE, STEP_DROP, STEP_TAKE, STEP_LIST, STEP_APPLY };

/* Each step is done for all volumes before the next one begins: nothing is reverted if a volume lacks the snapshot, and
 * what an interrupted attempt has left is deleted first. */
static const enum step steps_of[][2] = {
	[STORAGE_SNAPSHOT_TAKE] = {STEP_DROP, STEP_TAKE},
	[STORAGE_SNAPSHOT_APPLY] = {STEP_LIST, STEP_APPLY},
	[STORAGE_SNAPSHOT_DROP] = {STEP_DROP, STEP_NONE},
};

struct storage_snapshot {
	struct storage *storage;
	Gantry__DomainSpec *spec;
	Gantry__Volume **overlays;
	size_t n_overlays;
	char *tag;
	enum storage_snapshot_op op;
	size_t step, disk;
	struct subprocess *process;
	bool canceled;
	storage_cb cb;
	void *data;
	struct err err;
};

static void free_snapshot_op(struct storage_snapshot *s)
{
	for (size_t i = 0; i < s->n_overlays; i++)
		gantry__volume__free_unpacked(s->overlays[i], NULL);
	free(s->overlays);
	gantry__domain_spec__free_unpacked(s->spec, NULL);
	free(s->tag);
	free(s);
}

static void finish_snapshot_op(struct storage_snapshot *s, int rc)
{
	s->cb(s->data, rc, rc < 0 ? &s->err : NULL);
	free_snapshot_op(s);
}

static const Gantry__Disk *current_disk_of_snapshot_op(const struct storage_snapshot *s)
{
	return s->spec->disks[s->disk];
}

/* Goes to the next volume that can have snapshots, or to the next step. False: all done. */
static bool advance_disk_snapshot_op(struct storage_snapshot *s)
{
	for (;;) {
		for (; s->disk < s->spec->n_disks; s->disk++)
			if (storage_disk_can_snapshot(s->storage, current_disk_of_snapshot_op(s)))
				return true;
		s->disk = 0;
		if (++s->step == 2 || steps_of[s->op][s->step] == STEP_NONE)
			return false;
	}
}

/* qemu-img's list separates words by blanks, and a tag has none. */
static bool is_snapshot_in_qemu_img_list(const char *list, const char *tag)
{
	_cleanup_free_ char *needle = str_printf(" %s ", tag);

	return strstr(list, needle) != NULL;
}

static int check_qemu_img_snapshot_result(struct storage_snapshot *s, const struct subprocess_result *result)
{
	enum step step = steps_of[s->op][s->step];
	int rc;

	if (step == STEP_DROP && result->rc == 0 && result->exit_status != 0 &&
	    qemu_error_to_errno(result->err_out) == ENOENT)
		return 0;
	rc = volume_check_qemu_img_result(result, &s->err);
	if (rc < 0)
		return rc;
	if (step == STEP_LIST && !is_snapshot_in_qemu_img_list(result->out ? result->out : "", s->tag))
		return err_set(&s->err, ENOENT, "it has no snapshot '%s'; nothing was reverted", s->tag);
	return 0;
}

static int run_snapshot_step(struct storage_snapshot *s);

static void on_qemu_img_snapshot_exit(void *data, const struct subprocess_result *result)
{
	struct storage_snapshot *s = data;
	int rc = check_qemu_img_snapshot_result(s, result);

	s->process = NULL;
	if (rc < 0) {
		finish_snapshot_op(s, err_prefix(&s->err, rc, "volume '%s/%s'", current_disk_of_snapshot_op(s)->pool,
						 current_disk_of_snapshot_op(s)->volume));
		return;
	}
	s->disk++;
	if (!advance_disk_snapshot_op(s))
		finish_snapshot_op(s, 0);
	else if (run_snapshot_step(s) < 0)
		finish_snapshot_op(s, -EIO); /* other volumes may be reverted already */
}

/* Returns an image of Ceph as --image-opts wants it; NULL: it is none. Its format is named, as its guest could write
 * the header of another one. Owner: caller. */
static char *format_rbd_image_opts(const char *uri)
{
	struct ceph_address at;

	if (!ceph_address_parse_rbd_uri(uri, &at))
		return NULL;
	return str_printf("driver=raw,file.driver=rbd,file.pool=%.*s,file.image=%.*s,file.user=%.*s,file.conf=%s",
			  at.pool_len, at.pool, at.image_len, at.image, at.user_len, at.user, at.conf);
}

/* Each overlay is listed before those below it. Owner: caller. */
static char *current_disk_name_for_qemu_img(struct storage_snapshot *s, const char *uri)
{
	const Gantry__Disk *disk = current_disk_of_snapshot_op(s);
	const char *volume = disk->volume;
	char **chain = mem_alloc((s->n_overlays + 1) * sizeof(*chain)), *name;
	size_t n = 0;

	for (size_t i = 0; i < s->n_overlays; i++) {
		if (strcmp(s->overlays[i]->pool, disk->pool) != 0 || strcmp(s->overlays[i]->name, volume) != 0)
			continue;
		chain[n++] = volume_backing_uri(storage_find_pool(s->storage, disk->pool), s->overlays[i]);
		volume = s->overlays[i]->stands_on;
	}
	name = volume_name_for_qemu_img(uri, chain, n);
	pool_fs_free_list(chain, n);
	return name;
}

static int run_qemu_img_snapshot(struct storage_snapshot *s)
{
	static const char *const options[] = {
		[STEP_DROP] = "-d", [STEP_TAKE] = "-c", [STEP_LIST] = "-l", [STEP_APPLY] = "-a"};
	enum step step = steps_of[s->op][s->step];
	_cleanup_free_ char *uri = NULL;
	int rc = storage_disk_uri(s->storage, current_disk_of_snapshot_op(s), &uri, &s->err);
	if (rc < 0)
		return rc;
	_cleanup_free_ char *in_ceph = format_rbd_image_opts(uri), *image = current_disk_name_for_qemu_img(s, uri);
	const char *how_opened = in_ceph ? "--image-opts" : NULL;
	const char *argv[] = {"qemu-img",
			      "snapshot",
			      in_ceph ?: image,
			      options[step],
			      step == STEP_LIST ? how_opened : s->tag,
			      step == STEP_LIST ? NULL : how_opened,
			      NULL};
	struct subprocess_options how = {.argv = argv, .timeout_ms = QEMU_IMG_TIMEOUT_MS};
	struct image_sandbox sandbox = {0};

	image_sandbox_allow(&sandbox, uri, true);
	volume_allow_backing_volumes(&sandbox, storage_find_pool(s->storage, current_disk_of_snapshot_op(s)->pool),
				     s->overlays, s->n_overlays);
	return image_sandbox_run(&sandbox, storage__event_loop(s->storage), &how, on_qemu_img_snapshot_exit, s,
				 &s->process, &s->err);
}

static void on_snapshot_volume_extended(void *data, int rc, const struct err *err)
{
	struct storage_snapshot *s = data;

	if (rc < 0)
		s->err = *err;
	else if (s->canceled)
		rc = err_set(&s->err, ECANCELED, "it was cancelled");
	else
		rc = run_qemu_img_snapshot(s);
	if (rc < 0)
		finish_snapshot_op(s, rc);
}

static int run_snapshot_step(struct storage_snapshot *s)
{
	return steps_of[s->op][s->step] == STEP_TAKE &&
			       storage_disk_device_bytes(s->storage, current_disk_of_snapshot_op(s)) != 0
		       ? storage__extend_for_snapshot(s->storage, current_disk_of_snapshot_op(s),
						      on_snapshot_volume_extended, s, &s->err)
		       : run_qemu_img_snapshot(s);
}

int storage_snapshot_start_offline_op(struct storage *st, const Gantry__DomainSpec *spec,
				      Gantry__Volume *const *overlays, size_t n_overlays, enum storage_snapshot_op op,
				      const char *tag, storage_cb cb, void *data, struct storage_snapshot **ret,
				      struct err *err)
{
	struct storage_snapshot *s = mem_alloc(sizeof(*s));
	int rc;

	*s = (struct storage_snapshot){
		.storage = st, .spec = pb_clone(spec), .tag = str_dup(tag), .op = op, .cb = cb, .data = data};
	for (size_t i = 0; i < n_overlays; i++)
		PB_APPEND(s, overlays, pb_clone(overlays[i]));
	rc = advance_disk_snapshot_op(s)
		     ? run_snapshot_step(s)
		     : err_set(&s->err, ENODATA, "no disk of domain '%s' has snapshots", spec->name);
	if (rc == 0) {
		*ret = s;
		return 0;
	}
	*err = s->err;
	free_snapshot_op(s);
	return rc;
}

void storage_snapshot_cancel(struct storage_snapshot *s)
{
	s->canceled = true;
	if (s->process)
		subprocess_cancel(s->process);
}
