#include "storage/drivers/ceph.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

#define SNAPSHOTS_MAX 4096

/* A snapshot that is the begin of a clone is protected. -EBUSY: the clone exists. */
static int drop_snapshot(struct ceph *c, rbd_image_t image, const char *snapshot)
{
	int rc = c->lib->rbd_snap_unprotect(image, snapshot);

	/* -EINVAL: it is not protected. */
	if (rc == 0 || rc == -EINVAL)
		rc = c->lib->rbd_snap_remove(image, snapshot);
	return rc == -ENOENT ? 0 : rc;
}

int ceph__clone(struct ceph *c, const char *base, const char *name, struct err *err)
{
	rbd_image_options_t options;
	rbd_image_t image;
	int rc = ceph__open_image(c, base, true, &image, err);

	if (rc < 0)
		return rc;
	/* An attempt that was cut short has left one, which may be older than the content. */
	rc = drop_snapshot(c, image, name);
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
static int drop_snapshots(struct ceph *c, rbd_image_t image)
{
	rbd_snap_info_t *snapshots = mem_alloc(SNAPSHOTS_MAX * sizeof(*snapshots));
	int max = SNAPSHOTS_MAX, n = c->lib->rbd_snap_list(image, snapshots, &max), rc = n < 0 ? n : 0;

	for (int i = 0; i < n && rc == 0; i++)
		rc = drop_snapshot(c, image, snapshots[i].name);
	if (n > 0)
		c->lib->rbd_snap_list_end(snapshots);
	free(snapshots);
	return rc;
}

/* Returns the image that this one is a clone of, and the snapshot there. Owner of both: caller. NULL: none. */
static char *parent_of(struct ceph *c, rbd_image_t image, char **ret_snapshot)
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

int ceph__remove_image(struct ceph *c, const char *name, struct err *err)
{
	_cleanup_free_ char *snapshot = NULL, *parent = NULL;
	rbd_image_t image;
	int rc = ceph__open_image(c, name, true, &image, err);

	if (rc < 0)
		return rc;
	parent = parent_of(c, image, &snapshot);
	rc = drop_snapshots(c, image);
	c->lib->rbd_close(image);
	if (rc < 0)
		return ceph__error(err, rc, "remove its snapshots");
	rc = c->lib->rbd_remove(c->io, name);
	if (rc < 0)
		return ceph__error(err, rc, "remove it");
	/* If this is cut short, the snapshot goes with its image. */
	if (parent && ceph__open_image(c, parent, true, &image, NULL) == 0) {
		drop_snapshot(c, image, snapshot);
		c->lib->rbd_close(image);
	}
	return 0;
}
