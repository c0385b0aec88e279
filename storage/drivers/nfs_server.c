#include "storage/drivers/nfs_server.h"

#include <errno.h>
#include <linux/capability.h>
#include <nfsc/libnfs-raw.h>
#include <poll.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/clock.h"

#define NFS_DEADLINE_MS 10000
#define NFS_RETRY_MS 200
#define NFS_PORT_DEADLINE_MS 3000
#define NFS_SERVICE_MS 100

void nfs_call_done(int status, struct nfs_context *ctx, void *data, void *call)
{
	struct nfs_call *c = call;

	if (!c)
		return;
	c->done = true;
	c->status = status;
	if (status >= 0 && c->take)
		c->take(c, data);
}

void nfs_call_store_pointer(struct nfs_call *c, void *data)
{
	*(void **)c->into = data;
}

void nfs_server_close(struct nfs_server *n)
{
	if (!n->ctx)
		return;
	/* Calls refer to the open file, so they are cancelled first. */
	rpc_disconnect(nfs_get_rpc_context(n->ctx), "given up");
	if (n->fh)
		nfs_close_async(n->ctx, n->fh, nfs_call_done, NULL);
	if (n->root)
		nfs_close_async(n->ctx, n->root, nfs_call_done, NULL);
	n->fh = n->root = NULL;
	nfs_destroy_context(n->ctx);
	n->ctx = NULL;
}

/* The errors of libnfs for a call that got no answer. ESTALE: the server has restarted and uses new handles. */
static bool is_nfs_connection_error(int status)
{
	return status == -EFAULT || status == -EINTR || status == -ETIMEDOUT || status == -ESTALE || status == -EAGAIN;
}

/* Closes a broken connection. At once, because a call without an answer still points to the stack of its caller. */
static int drop_nfs_connection(struct nfs_server *n, const char *what, struct err *err)
{
	const char *text = nfs_get_error(n->ctx);

	err_set(err, EAGAIN, "%s: %s", what, text && *text ? text : "no answer");
	nfs_server_close(n);
	return -EAGAIN;
}

int nfs_server_wait_for_call(struct nfs_server *n, struct nfs_call *c, int queued, const char *what, struct err *err)
{
	if (queued < 0)
		return drop_nfs_connection(n, what, err);
	while (!c->done) {
		int64_t left = n->deadline_ms - (int64_t)clock_monotonic_ms();
		struct pollfd p = {.fd = nfs_get_fd(n->ctx), .events = (short)nfs_which_events(n->ctx)};

		if (left <= 0 ||
		    (poll(&p, 1, left < NFS_SERVICE_MS ? (int)left : NFS_SERVICE_MS) < 0 && errno != EINTR))
			return drop_nfs_connection(n, what, err);
		if (nfs_service(n->ctx, p.revents) < 0 && !c->done)
			return drop_nfs_connection(n, what, err);
	}
	if (c->status >= 0)
		return 0;
	if (is_nfs_connection_error(c->status))
		return drop_nfs_connection(n, what, err);
	return err_set(err, -c->status, "cannot %s: %s", what, strerror(-c->status));
}

static int connect_nfs_server(struct nfs_server *n, struct err *err)
{
	struct nfs_call c = {0};
	int rc;

	if (n->ctx)
		return 0;
	n->ctx = nfs_init_context();
	if (!n->ctx)
		return err_set(err, ENOMEM, "libnfs gives no context");
	nfs_set_autoreconnect(n->ctx, 0); /* it would ignore our deadline */
	nfs_set_dircache(n->ctx, 0);	  /* a lease has to see what other hosts have just created */
	nfs_set_pagecache(n->ctx, 0);
	nfs_set_readahead(n->ctx, 0);
	rc = nfs_server_wait_for_call(n, &c, nfs_mount_async(n->ctx, n->address, n->export, nfs_call_done, &c), "mount",
				      err);
	if (rc < 0 && rc != -EAGAIN) {
		nfs_server_close(n);
		return err_set(err, -rc,
			       "NFS server %s refuses export '%s': %s; check that it exports the directory to this "
			       "host, and that the directory exists",
			       n->address, n->export, strerror(-rc));
	}
	return rc;
}

void nfs_server_set_timeout(struct nfs_server *n, int ms)
{
	n->deadline_ms = (int64_t)clock_monotonic_ms() + (ms ? ms : NFS_DEADLINE_MS);
}

int nfs_server_run_with_retry(struct nfs_server *n, nfs_attempt attempt, void *args, struct err *err)
{
	struct err last = {0};
	int rc;

	nfs_server_set_timeout(n, 0);
	for (bool was_open = n->ctx;; was_open = false) {
		rc = connect_nfs_server(n, &last);
		if (rc == 0)
			rc = attempt(n, args, &last);
		if (rc != -EAGAIN)
			break;
		if ((int64_t)clock_monotonic_ms() + NFS_RETRY_MS >= n->deadline_ms)
			return err_set(
				err, ETIMEDOUT,
				"NFS server %s gave no answer for %d s (%s); is it up and reachable from this host?",
				n->address, NFS_DEADLINE_MS / 1000, last.text);
		/* The server may have closed an idle connection long ago. */
		if (!was_open)
			nanosleep(&(struct timespec){.tv_nsec = NFS_RETRY_MS * 1000000L}, NULL);
	}
	if (rc < 0)
		return err_set(err, -rc, "%s", last.text);
	return 0;
}

/* libnfs uses a port below 1024 if it may. Only the calling thread loses that right, and gets it back. */
static int allow_privileged_nfs_ports(bool allowed)
{
	struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
	struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3];

	if (syscall(SYS_capget, &header, sets) < 0)
		return -errno;
	if (allowed)
		sets[0].effective |= sets[0].permitted & (1u << CAP_NET_BIND_SERVICE);
	else
		sets[0].effective &= ~(1u << CAP_NET_BIND_SERVICE);
	return syscall(SYS_capset, &header, sets) < 0 ? -errno : 0;
}

/* Tries a second connection, as servers check the port of each. */
bool nfs_server_allows_insecure_port(const struct nfs_server *n)
{
	struct nfs_server other = {.address = n->address,
				   .export = n->export,
				   .deadline_ms = (int64_t)clock_monotonic_ms() + NFS_PORT_DEADLINE_MS};
	struct err ignored;
	int rc = allow_privileged_nfs_ports(false);

	if (rc == 0)
		rc = connect_nfs_server(&other, &ignored);
	allow_privileged_nfs_ports(true);
	nfs_server_close(&other);
	return rc == 0;
}
