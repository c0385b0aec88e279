/* A session with guestfish (libguestfs): a small virtual machine of its own reads the file systems of guests, which
 * this host's kernel never does. All functions block until the answer is there, the job is cancelled, or guestfish has
 * been silent for too long. */
#pragma once

#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"

struct guestfish;

/* Starts guestfish. -EIO: it cannot be started. Owner of *ret: caller. directory: has the sockets and FIFOs, and is all
 * that its sandbox sees. */
int guestfish_start(const char *directory, bool no_kvm, struct guestfish **ret, struct err *err);
void guestfish_stop(struct guestfish *g);
/* Runs a command, a list of words that ends with NULL, and appends its output to ret (may be NULL). -EIO: err has
 * guestfish's reason; -ETIMEDOUT: it does not respond; -EFBIG: the output is too large; -ECANCELED: the job was
 * cancelled. */
int guestfish_run(struct guestfish *g, const char *const *args, struct buf *ret, struct err *err);
/* The same for a command that writes to the named pipe `fifo`, one of its words. Calls part() for what arrives there.
 * Fails like guestfish_run(), or with the errno of mkfifo(2). */
int guestfish_run_streaming(struct guestfish *g, const char *const *args, const char *fifo,
			    void (*part)(const void *data, size_t len), struct err *err);
