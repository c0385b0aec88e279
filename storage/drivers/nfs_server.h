/* The connection to an NFS server, by libnfs (NFSv3, without a mount). The synchronous functions of libnfs wait forever
 * for a server that went away. So this uses the asynchronous ones, with its own poll loop that has a deadline. Until
 * then a lost connection is opened again and the operation repeated, so that a server that restarts only causes a
 * delay. */
#pragma once

#include <nfsc/libnfs.h>
#include <stdint.h>

#include "lib/base/err.h"

struct nfs_server {
	char *address, *export;	 /* owned */
	struct nfs_context *ctx; /* NULL: not connected */
	struct nfsfh *fh;	 /* the file of the current operation */
	/* For nfs_leases.c: */
	struct nfsfh *root;	    /* NULL: not open */
	struct nfs_handle *handles; /* of the last lease's directory and records */
	bool just_created;	    /* a claim, whose directory is listed next */

	int64_t deadline_ms;
	char *stream; /* path of the stream that is open as fh, to open it again after the connection was lost */
	int stream_flags;
};

/* One asynchronous call. It is on the stack of its caller until it is done or the context is destroyed. */
struct nfs_call {
	bool done;
	int status;
	void (*take)(struct nfs_call *c, void *data); /* copies data that is valid only during the callback */
	void *into;
};

/* The callback for all calls of libnfs, with their struct nfs_call; NULL: the result is ignored. */
void nfs_call_done(int status, struct nfs_context *ctx, void *data, void *call);
/* For nfs_call.take: the result is a pointer that stays valid. */
void nfs_call_store_pointer(struct nfs_call *c, void *data);

/* One try of an operation. -EAGAIN: the connection was lost. */
typedef int (*nfs_attempt)(struct nfs_server *n, void *args, struct err *err);
/* Connects if necessary, and calls attempt() until it has a result. -ETIMEDOUT: the server has not answered for 10 s.
 * -ENOMEM: libnfs has no context; otherwise the errors of attempt(). */
int nfs_server_run_with_retry(struct nfs_server *n, nfs_attempt attempt, void *args, struct err *err);
/* For an attempt: waits until the call is done. queued: the return value of its libnfs function; what: a verb, for the
 * message. After -EAGAIN the connection, the open file and all calls are gone. Any other error is the server's. */
int nfs_server_wait_for_call(struct nfs_server *n, struct nfs_call *c, int queued, const char *what, struct err *err);
/* Sets the deadline to ms from now; 0: the default. */
void nfs_server_set_timeout(struct nfs_server *n, int ms);
/* Whether the server accepts clients with a port above 1023. False if that cannot be found out. */
bool nfs_server_allows_insecure_port(const struct nfs_server *n);
/* Closes the connection and all open files. */
void nfs_server_close(struct nfs_server *n);
