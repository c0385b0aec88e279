/* Records: small values in the omap of a RADOS object (ceph.h). */
#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "storage/drivers/ceph.h"

int ceph__omap_put(struct ceph *c, const char *directory, const char *key, const void *data, size_t len,
		   enum ceph_put how, struct err *err)
{
	const struct ceph_lib *lib = c->lib;
	rados_write_op_t op = lib->rados_create_write_op();
	const char *value = data;
	int rc;

	if (how == CEPH_PUT_ANY)
		lib->rados_write_op_create(op, LIBRADOS_CREATE_IDEMPOTENT, NULL);
	else /* A missing record counts as an empty one. */
		lib->rados_write_op_omap_cmp(
			op, key, how == CEPH_PUT_NEW ? LIBRADOS_CMPXATTR_OP_EQ : LIBRADOS_CMPXATTR_OP_GT, "", 0, NULL);
	lib->rados_write_op_omap_set(op, &key, &value, &len, 1);
	rc = lib->rados_write_op_operate2(op, c->io, directory, NULL, LIBRADOS_OPERATION_NOFLAG);
	lib->rados_release_write_op(op);
	if (rc == -ECANCELED)
		rc = how == CEPH_PUT_NEW ? -EEXIST : -ENOENT;
	return rc < 0 ? ceph__error(err, rc, "write it") : 0;
}

int ceph__omap_get(struct ceph *c, const char *directory, const char *key, size_t max, struct buf *ret, struct err *err)
{
	rados_read_op_t op = c->lib->rados_create_read_op();
	char *found = NULL, *value = NULL;
	rados_omap_iter_t records;
	size_t len = 0;
	int rc;

	c->lib->rados_read_op_omap_get_vals_by_keys(op, &key, 1, &records, NULL);
	rc = c->lib->rados_read_op_operate(op, c->io, directory, LIBRADOS_OPERATION_NOFLAG);
	if (rc == 0)
		rc = c->lib->rados_omap_get_next(records, &found, &value, &len);
	if (rc == 0 && !found)
		rc = -ENOENT;
	if (rc == 0)
		buf_append(ret, value, len < max ? len : max);
	c->lib->rados_omap_get_end(records);
	c->lib->rados_release_read_op(op);
	return rc < 0 ? ceph__error(err, rc, "read it") : 0;
}

int ceph__omap_remove(struct ceph *c, const char *directory, const char *key, struct err *err)
{
	rados_write_op_t op = c->lib->rados_create_write_op();
	int rc;

	c->lib->rados_write_op_omap_cmp(op, key, LIBRADOS_CMPXATTR_OP_GT, "", 0, NULL);
	c->lib->rados_write_op_omap_rm_keys(op, &key, 1);
	rc = c->lib->rados_write_op_operate2(op, c->io, directory, NULL, LIBRADOS_OPERATION_NOFLAG);
	c->lib->rados_release_write_op(op);
	return rc < 0 ? ceph__error(err, rc == -ECANCELED ? -ENOENT : rc, "remove it") : 0;
}

/* Calls each() for the records behind `after`, as many as one answer of Ceph has. */
static int list_ceph_omap_page(struct ceph *c, const char *directory, char **after, bool *ret_more,
			       int (*each)(void *data, const char *key, const char *value, size_t len), void *data)
{
	rados_read_op_t op = c->lib->rados_create_read_op();
	char *key = NULL, *value = NULL;
	unsigned char more = 0;
	rados_omap_iter_t records;
	size_t len = 0;
	int rc;

	c->lib->rados_read_op_omap_get_vals2(op, *after, "", LIMIT_POOL_DIRECTORY_ENTRIES, &records, &more, NULL);
	rc = c->lib->rados_read_op_operate(op, c->io, directory, LIBRADOS_OPERATION_NOFLAG);
	while (rc == 0 && (rc = c->lib->rados_omap_get_next(records, &key, &value, &len)) == 0 && key) {
		str_set(after, key);
		rc = each(data, key, value, len);
	}
	c->lib->rados_omap_get_end(records);
	c->lib->rados_release_read_op(op);
	*ret_more = more;
	return rc;
}

int ceph__omap_list(struct ceph *c, const char *directory,
		    int (*each)(void *data, const char *key, const char *value, size_t len), void *data,
		    struct err *err)
{
	char *after = str_dup("");
	bool more = true;
	int rc = 0;

	while (rc == 0 && more)
		rc = list_ceph_omap_page(c, directory, &after, &more, each, data);
	free(after);
	return rc < 0 ? ceph__error(err, rc, "list it") : 0;
}

int ceph__omap_directory_create(struct ceph *c, const char *directory, struct err *err)
{
	rados_write_op_t op = c->lib->rados_create_write_op();
	int rc;

	c->lib->rados_write_op_create(op, LIBRADOS_CREATE_EXCLUSIVE, NULL);
	rc = c->lib->rados_write_op_operate2(op, c->io, directory, NULL, LIBRADOS_OPERATION_NOFLAG);
	c->lib->rados_release_write_op(op);
	return rc < 0 ? ceph__error(err, rc, "create it") : 0;
}

static int on_ceph_omap_key_found(void *data, const char *key, const char *value, size_t len)
{
	return -ENOTEMPTY;
}

int ceph__omap_directory_remove(struct ceph *c, const char *directory, struct err *err)
{
	int rc = ceph__omap_list(c, directory, on_ceph_omap_key_found, NULL, err);
	rados_write_op_t op;

	if (rc < 0)
		return rc;
	/* Unless somebody has put something into it meanwhile. */
	op = c->lib->rados_create_write_op();
	c->lib->rados_write_op_assert_version(op, c->lib->rados_get_last_version(c->io));
	c->lib->rados_write_op_remove(op);
	rc = c->lib->rados_write_op_operate2(op, c->io, directory, NULL, LIBRADOS_OPERATION_NOFLAG);
	c->lib->rados_release_write_op(op);
	if (rc == -ERANGE || rc == -EOVERFLOW)
		rc = -ENOTEMPTY;
	return rc < 0 ? ceph__error(err, rc, "remove it") : 0;
}
