/* What the files of the Ceph driver share: the connection, and small records beside the images. All functions block for
 * at most CEPH_TIMEOUT_S. */
#pragma once

#include <rados/librados.h>
#include <rbd/librbd.h>

#include "storage/drivers/ceph_capacity.h"
#include "storage/drivers/drivers_internal.h"

#define CEPH_TIMEOUT_S "10"

/* librados and librbd are loaded when a pool needs them: with them each agent would be larger and start later. */
#define CEPH_FUNCTIONS(USE)                                                                                            \
	USE(rados_create)                                                                                              \
	USE(rados_conf_read_file)                                                                                      \
	USE(rados_conf_set)                                                                                            \
	USE(rados_connect)                                                                                             \
	USE(rados_shutdown)                                                                                            \
	USE(rados_ioctx_create)                                                                                        \
	USE(rados_ioctx_destroy)                                                                                       \
	USE(rados_set_pool_full_try)                                                                                   \
	USE(rados_getaddrs)                                                                                            \
	USE(rados_buffer_free)                                                                                         \
	USE(rados_mon_command)                                                                                         \
	USE(rados_blocklist_add)                                                                                       \
	USE(rados_list_lockers)                                                                                        \
	USE(rados_break_lock)                                                                                          \
	USE(rados_get_last_version)                                                                                    \
	USE(rados_create_read_op)                                                                                      \
	USE(rados_release_read_op)                                                                                     \
	USE(rados_read_op_omap_get_vals2)                                                                              \
	USE(rados_read_op_omap_get_vals_by_keys)                                                                       \
	USE(rados_read_op_operate)                                                                                     \
	USE(rados_omap_get_next)                                                                                       \
	USE(rados_omap_get_end)                                                                                        \
	USE(rados_create_write_op)                                                                                     \
	USE(rados_release_write_op)                                                                                    \
	USE(rados_write_op_create)                                                                                     \
	USE(rados_write_op_assert_version)                                                                             \
	USE(rados_write_op_omap_cmp)                                                                                   \
	USE(rados_write_op_omap_set)                                                                                   \
	USE(rados_write_op_omap_rm_keys)                                                                               \
	USE(rados_write_op_remove)                                                                                     \
	USE(rados_write_op_operate2)                                                                                   \
	USE(rbd_create)                                                                                                \
	USE(rbd_remove)                                                                                                \
	USE(rbd_rename)                                                                                                \
	USE(rbd_list2)                                                                                                 \
	USE(rbd_image_spec_list_cleanup)                                                                               \
	USE(rbd_open)                                                                                                  \
	USE(rbd_open_read_only)                                                                                        \
	USE(rbd_close)                                                                                                 \
	USE(rbd_get_size)                                                                                              \
	USE(rbd_get_id)                                                                                                \
	USE(rbd_resize)                                                                                                \
	USE(rbd_read)                                                                                                  \
	USE(rbd_write)                                                                                                 \
	USE(rbd_flush)                                                                                                 \
	USE(rbd_metadata_get)                                                                                          \
	USE(rbd_metadata_set)                                                                                          \
	USE(rbd_metadata_remove)                                                                                       \
	USE(rbd_snap_create)                                                                                           \
	USE(rbd_snap_protect)                                                                                          \
	USE(rbd_snap_unprotect)                                                                                        \
	USE(rbd_snap_remove)                                                                                           \
	USE(rbd_snap_list)                                                                                             \
	USE(rbd_snap_list_end)                                                                                         \
	USE(rbd_snap_spec_cleanup)                                                                                     \
	USE(rbd_get_parent)                                                                                            \
	USE(rbd_linked_image_spec_cleanup)                                                                             \
	USE(rbd_image_options_create)                                                                                  \
	USE(rbd_image_options_destroy)                                                                                 \
	USE(rbd_clone3)                                                                                                \
	USE(rbd_watchers_list)                                                                                         \
	USE(rbd_watchers_list_cleanup)

#define CEPH_MEMBER(name) typeof(name) *name;
struct ceph_lib {
	CEPH_FUNCTIONS(CEPH_MEMBER)
};

struct ceph {
	struct pool_fs fs;
	const struct ceph_lib *lib;
	rados_t cluster;
	rados_ioctx_t io;
	char *pool;			   /* its name in Ceph */
	struct ceph_capacity capacity_now; /* at the last call of space() */
	struct tracked_rbd_image *noted;   /* ceph_clients.c */
	bool welcomed;
	uint64_t daemons_due_ms; /* when fs.servers is read again */

	/* The file that is open. */
	rbd_image_t stream;
	uint64_t capacity, length;
};

/* Loads librados and librbd. Returns NULL, with the text in err, if they are missing. */
const struct ceph_lib *ceph__load_library(struct err *err);
/* Sets "cannot WHAT: " and the reason; rc: a negative errno, which is returned. Cannot fail itself. */
int ceph__error(struct err *err, int rc, const char *what);
/* Opens an image, which the caller closes. -ENOENT: there is none. Also fails like rbd_open(). */
int ceph__open_image(struct ceph *c, const char *name, bool writes, rbd_image_t *ret, struct err *err);

/* ---- ceph_clients.c: makes Ceph refuse former writers. A lease keeps a second host from writing as long as everybody
 * obeys it. But a host that was frozen, or cut off, and wrongly believed dead goes on with the write that it had begun.
 * So each agent notes the clients of Ceph that its QEMUs are, and who takes over a lease first has the noted ones
 * blocklisted. RBD's own lock does not replace this: librbd hands it over to whoever writes. */

/* Nobody may use the image: refuses the clients of this host that have it open, which were killed; others: all. Fails
 * like ceph__open_image(), rbd_watchers_list() or rados_break_lock(). */
int ceph__fence_image_clients(struct ceph *c, const char *file, bool others, struct err *err);
void ceph__untrack_all_images(struct ceph *c);

/* ---- records: up to some hundred bytes, with a key in a directory. An object of RADOS is the directory, its omap the
 * records: so all of them are read at once, and nothing searches the whole pool. No content is empty. */
enum ceph_put { CEPH_PUT_NEW, CEPH_PUT_OLD, CEPH_PUT_ANY }; /* -EEXIST; -ENOENT; creates the directory as well */
/* Writes a record. -EEXIST: CEPH_PUT_NEW finds one; -ENOENT: CEPH_PUT_OLD finds none. Also fails like
 * rados_write_op_operate2(). */
int ceph__omap_put(struct ceph *c, const char *directory, const char *key, const void *data, size_t len,
		   enum ceph_put how, struct err *err);
/* Removes a record. -ENOENT: there is none. Also fails like rados_write_op_operate2(). */
int ceph__omap_remove(struct ceph *c, const char *directory, const char *key, struct err *err);
/* Calls each() until it fails. -ENOENT: no such directory. */
int ceph__omap_list(struct ceph *c, const char *directory,
		    int (*each)(void *data, const char *key, const char *value, size_t len), void *data,
		    struct err *err);
/* Appends at most max bytes of a record to ret. -ENOENT: there is none. Also fails like rados_read_op_operate(). */
int ceph__omap_get(struct ceph *c, const char *directory, const char *key, size_t max, struct buf *ret,
		   struct err *err);
/* Creates a directory of records. -EEXIST: there is one. Also fails like rados_write_op_operate2(). */
int ceph__omap_directory_create(struct ceph *c, const char *directory, struct err *err);
/* Removes it. -ENOENT: there is none; -ENOTEMPTY: it has records. Also fails like rados_write_op_operate2(). */
int ceph__omap_directory_remove(struct ceph *c, const char *directory, struct err *err);
