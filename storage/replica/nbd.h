/* The NBD server on a unix socket through which QEMU uses the volume. The protocol is NBD's "fixed newstyle" with
 * simple replies; see doc/proto.md of https://github.com/NetworkBlockDevice/nbd. */
#pragma once

#include <uv.h>

#include "lib/base/err.h"
#include "storage/replica/core.h"

struct nbd;
struct nbd_callbacks {
	/* A valid request, for replica_submit_io(). Its client is an address that on_gone() gets, too. */
	void (*on_request)(void *data, struct request *r);
	void (*on_gone)(void *data, const void *client); /* for replica_cancel_client_io() */
	/* A client waits for nbd_accept(), and others behind it. NULL: clients are accepted at once. */
	void (*on_connect)(void *data);
};
/* Serves NBD on a unix socket, and replaces a stale one. -ENAMETOOLONG: the path is too long; otherwise the errno of
 * bind(2), chmod(2) or listen(2). Owner of *ret: caller. */
int nbd_listen(uv_loop_t *loop, const char *path, uint64_t size, uint32_t block, const struct nbd_callbacks *cb,
	       void *data, struct nbd **ret, struct err *err);
/* Accepts the client that waits, if there is one. */
void nbd_accept(struct nbd *n);
/* Changes the size in bytes. NBD cannot announce that, so all clients are disconnected; QEMU connects again. */
void nbd_resize(struct nbd *n, uint64_t size);
/* Answers a request, and takes its data. For requests whose client is not NULL. */
void nbd_send_reply(struct request *r);
