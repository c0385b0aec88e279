#include "storage/storage_heartbeats.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "storage/storage_internal.h"

#define DIRECTORY ".gantry-heartbeats"

struct exchange {
	struct storage_heartbeats request; /* what it points to is copied below */
	struct pool_handle *pool;
	char *prefix, *own_host;
	void *content;
	bool written;
	size_t n_read;
	struct {
		char *name;
		void *content;
	} hosts[];
};

static int write_heartbeat(struct pool_fs *fs, const struct exchange *x, struct err *err)
{
	_cleanup_free_ char *name = str_printf("%s%s", x->prefix, x->own_host);
	int rc = pool_fs_overwrite(fs, name, x->content, x->request.len, err);

	if (rc != -ENOENT)
		return rc;
	(void)pool_fs_mkdir(fs, DIRECTORY, nullptr);
	return pool_fs_create_file(fs, name, x->content, x->request.len, err);
}

static int exchange_in_thread(struct pool_fs *fs, struct storage_op *op)
{
	struct exchange *x = op->data;
	int rc = x->content ? write_heartbeat(fs, x, &op->err) : 0;

	x->written = x->content && rc == 0;
	/* A full pool can still be read, and one that is silent would be so for each file. */
	if (rc == -ETIMEDOUT)
		return rc;
	for (; x->n_read < x->request.n_hosts; x->n_read++) {
		_cleanup_free_ char *name = str_printf("%s%s", x->prefix, x->hosts[x->n_read].name);
		struct buf found = {};

		rc = pool_fs_read_head(fs, name, x->request.len, &found, &op->err);
		if (rc == 0 && found.len)
			memcpy(x->hosts[x->n_read].content, found.data, found.len);
		buf_free(&found);
		if (rc < 0 && rc != -ENOENT)
			return rc;
	}
	return 0;
}

static void exchange_free(struct exchange *x)
{
	for (size_t i = 0; i < x->request.n_hosts; i++) {
		free(x->hosts[i].name);
		free(x->hosts[i].content);
	}
	free(x->content);
	storage__pool_unref(x->pool);
	free(x->prefix);
	free(x->own_host);
	free(x);
}

static void on_exchanged(struct storage_op *op)
{
	struct exchange *x = op->data;

	for (size_t i = 0; i < x->n_read; i++)
		x->request.on_read(x->request.data, x->hosts[i].name, x->hosts[i].content);
	x->request.on_done(x->request.data, x->written);
	exchange_free(x);
}

int storage_heartbeats_exchange(struct storage *st, const struct storage_heartbeats *request, struct err *err)
{
	struct pool_handle *pool;
	struct exchange *x;
	int rc = storage__pool_ref(st, request->pool, &pool, err);

	if (rc < 0)
		return rc;
	x = mem_alloc(sizeof(*x) + request->n_hosts * sizeof(x->hosts[0]));
	x->request = *request;
	x->pool = pool;
	x->prefix = str_printf(DIRECTORY "/%s.", request->cluster_uuid);
	x->own_host = str_dup(storage__host_name(st));
	for (size_t i = 0; i < request->n_hosts; i++)
		x->hosts[i] = (typeof(x->hosts[i])){str_dup(request->hosts[i]), mem_alloc(request->len)};
	x->content = request->content ? mem_dup(request->content, request->len) : nullptr;
	rc = storage__enqueue_op(pool, storage__op_new(exchange_in_thread, on_exchanged, x), err);
	if (rc < 0)
		exchange_free(x);
	return rc;
}
