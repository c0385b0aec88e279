#include "storage/drivers/nfs_leases.h"

#include <errno.h>
#include <fcntl.h>
#include <nfsc/libnfs-raw-nfs.h>
#include <nfsc/libnfs-raw.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "storage/lease.h"

#define PREFIX "/" LEASE_DIRECTORY "/"
#define LISTING_BYTES 8192 /* about 30 records */

struct nfs_handle {
	struct nfs_handle *next;
	char *path;
	nfs_fh3 fh;
	char bytes[];
};

struct request {
	struct nfs_call call; /* has to be first */
	struct nfs_server *server;
	const char *path;
	size_t len;
	bool complete; /* the reply has all that was asked for */
};

static void remember_nfs_handle(struct nfs_server *n, const char *path, const nfs_fh3 *fh)
{
	struct nfs_handle *h = mem_alloc(sizeof(*h) + fh->data.data_len);

	*h = (struct nfs_handle){n->handles, str_dup(path), {{fh->data.data_len, h->bytes}}};
	memcpy(h->bytes, fh->data.data_val, fh->data.data_len);
	n->handles = h;
}

static bool find_nfs_handle(const struct nfs_server *n, const char *path, nfs_fh3 *ret)
{
	const struct nfs_handle *h = n->root ? n->handles : NULL; /* none outlives its connection */

	while (h && strcmp(h->path, path) != 0)
		h = h->next;
	if (h)
		*ret = h->fh;
	return h != NULL;
}

void nfs_leases_forget(struct nfs_server *n)
{
	while (n->handles) {
		_cleanup_free_ struct nfs_handle *h = n->handles;

		n->handles = h->next;
		free(h->path);
	}
	n->just_created = false;
}

/* Every reply begins with its status. */
static void on_nfs_reply(struct rpc_context *rpc, int status, void *reply, void *call)
{
	int rc = status != RPC_STATUS_SUCCESS ? -EAGAIN : *(nfsstat3 *)reply == NFS3_OK ? 0 : -ENOTSUP;

	nfs_call_done(rc, NULL, reply, call);
}

static int wait_for_nfs_reply(struct request *r, int queued, const char *what, struct err *err)
{
	return nfs_server_wait_for_call(r->server, &r->call, queued, what, err) ?: r->complete ? 0 : -ENOTSUP;
}

#define CALL(verb, r, args, err)                                                                                       \
	wait_for_nfs_reply(r, rpc_nfs3_##verb##_async(nfs_get_rpc_context((r)->server->ctx), on_nfs_reply, args, r),   \
			   #verb, err)

int nfs_leases_open_root(struct nfs_server *n, struct err *err)
{
	struct nfs_call c = {.take = nfs_call_store_pointer, .into = &n->root};
	int rc;

	if (n->root)
		return 0;
	rc = nfs_server_wait_for_call(n, &c, nfs_open_async(n->ctx, "/", O_RDONLY, nfs_call_done, &c), "open", err);
	return rc == 0 || rc == -EAGAIN ? rc : -ENOTSUP;
}

static void take_lookup_reply(struct nfs_call *c, void *reply)
{
	struct request *r = (struct request *)c;

	remember_nfs_handle(r->server, r->path, &((LOOKUP3res *)reply)->LOOKUP3res_u.resok.object);
	r->complete = true;
}

/* Begins an operation on a lease. len: how much of path names its directory. */
static int lookup_lease_directory(struct nfs_server *n, const char *path, size_t len, nfs_fh3 *ret, struct err *err)
{
	int rc = strncmp(path, PREFIX, strlen(PREFIX)) == 0 ? nfs_leases_open_root(n, err) : -ENOTSUP;

	nfs_leases_forget(n);
	if (rc == 0)
		memcpy(ret, nfs_get_fh(n->root), sizeof(*ret)); /* libnfs offers it for raw calls */
	for (size_t at = 1; rc == 0 && at < len;) {
		size_t end = at + strcspn(path + at, "/");
		_cleanup_free_ char *part = str_printf("%.*s", (int)end, path);
		struct request r = {{.take = take_lookup_reply}, n, part};
		LOOKUP3args args = {{*ret, part + at}};

		rc = CALL(lookup, &r, &args, err);
		find_nfs_handle(n, part, ret);
		at = end + 1;
	}
	return rc;
}

static void take_create_reply(struct nfs_call *c, void *reply)
{
	const post_op_fh3 *file = &((CREATE3res *)reply)->CREATE3res_u.resok.obj;
	struct request *r = (struct request *)c;

	if (file->handle_follows)
		remember_nfs_handle(r->server, r->path, &file->post_op_fh3_u.handle);
	r->complete = r->server->just_created = true;
}

int nfs_leases_create(struct nfs_server *n, const char *path, struct err *err)
{
	char *slash = strrchr(path, '/');
	CREATE3args args = {.where.name = slash + 1, .how = {GUARDED, {.g_obj_attributes.mode = {true, {0600}}}}};
	struct request r = {{.take = take_create_reply}, n, path};
	int rc = lookup_lease_directory(n, path, (size_t)(slash - path), &args.where.dir, err);

	return rc < 0 ? rc : CALL(create, &r, &args, err);
}

static void take_listing_reply(struct nfs_call *c, void *reply)
{
	const dirlistplus3 *list = &((READDIRPLUS3res *)reply)->READDIRPLUS3res_u.resok.reply;
	struct request *r = (struct request *)c;
	entryplus3 e;

	r->complete = list->eof;
	for (const void *next = list->entries; next && r->complete; next = e.nextentry) {
		_cleanup_free_ char *path = NULL;

		memcpy(&e, next, sizeof(e)); /* libnfs may align it to only four bytes */
		path = str_printf("%s/%s", r->path, e.name);
		buf_append(c->into, e.name, strlen(e.name) + 1);
		if (e.name_handle.handle_follows)
			remember_nfs_handle(r->server, path, &e.name_handle.post_op_fh3_u.handle);
	}
}

int nfs_leases_list(struct nfs_server *n, const char *path, struct buf *ret, struct err *err)
{
	READDIRPLUS3args args = {.dircount = LISTING_BYTES, .maxcount = LISTING_BYTES};
	struct request r = {{.take = take_listing_reply, .into = ret}, n, path};
	int rc = 0;

	if (!n->just_created || !find_nfs_handle(n, path, &args.dir))
		rc = lookup_lease_directory(n, path, strlen(path), &args.dir, err);
	n->just_created = false;
	return rc < 0 ? rc : CALL(readdirplus, &r, &args, err);
}

static void take_read_reply(struct nfs_call *c, void *reply)
{
	const READ3resok *got = &((READ3res *)reply)->READ3res_u.resok;
	struct request *r = (struct request *)c;

	r->complete = got->data.data_len == r->len;
	if (r->complete)
		buf_append(c->into, got->data.data_val, r->len);
}

int nfs_leases_read(struct nfs_server *n, const char *path, size_t max, struct buf *ret, struct err *err)
{
	struct request r = {{.take = take_read_reply, .into = ret}, n, path, max};
	READ3args args = {.count = (count3)max};

	return find_nfs_handle(n, path, &args.file) ? CALL(read, &r, &args, err) : -ENOTSUP;
}

static void take_write_reply(struct nfs_call *c, void *reply)
{
	const WRITE3resok *written = &((WRITE3res *)reply)->WRITE3res_u.resok;
	struct request *r = (struct request *)c;

	r->complete = written->count == r->len && written->committed == FILE_SYNC;
}

int nfs_leases_write(struct nfs_server *n, const char *path, const void *data, size_t len, struct err *err)
{
	WRITE3args args = {.count = (count3)len, .stable = FILE_SYNC, .data = {(u_int)len, (char *)data}};
	struct request r = {{.take = take_write_reply}, n, path, len};

	return find_nfs_handle(n, path, &args.file) ? CALL(write, &r, &args, err) : -ENOTSUP;
}
