/* Replaces a destination that a post-copy has lost before anything was committed.
 *
 * A source whose stream breaks in post-copy waits in `postcopy-paused` for a new connection and for nothing else: it
 * cannot be cancelled there, and its guest cannot resume. So it gets a connection (`migrate resume=true`), and the
 * answers of a destination that has all pages of each block, is ready, and completes. Nothing is left to be sent, the
 * migration completes, and the guest can resume where it is: its memory is unchanged. The protocol is that of QEMU's
 * savevm.c (commands) and migration.c (the return path), the same since QEMU 3.0. */
#pragma once

#include "lib/base/err.h"

struct fake_destination;
/* fd: our end of the new connection, taken over. blocks: QEMU's answer to `info ramblock`: each block's name and
 * size. */
struct fake_destination *fake_destination_new_for_post_copy(int fd, const char *blocks);
/* Reads and answers what has arrived; never waits. 0, or -EPROTO for anything that no resumed post-copy sends. */
int fake_destination_reply_to_qemu(struct fake_destination *s, struct err *err);
struct fake_destination *fake_destination_free(struct fake_destination *s);
