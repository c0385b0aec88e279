/* The sockets through which QEMU's migration stream passes. Data that wait in them when the guest is paused extend its
 * downtime, so their buffers are only as large as needed to keep both sides busy. */
#pragma once

#include <stdint.h>

#include "lib/base/err.h"

/* The agent's end of a source's stream has a name of this form (in the abstract namespace, or of a socket by path), so
 * that a restarted agent can find it among QEMU's own descriptors (QEMU has a copy of it) and cut a stalled stream:
 * migrate/source_recovery.c. */
#define QEMU_CHANNEL_NAME "gantry-migration-"

/* Sets how far the writer of this socket may be ahead: much for speed, little if the last data are urgent
 * (post-copy). */
void qemu_channel_set_send_buffer(int fd, bool much);
/* Lets the writer of a local socket be so many bytes ahead. The kernel allocates them as they are written, and charges
 * them to the writer's control group. */
void qemu_channel_set_backlog(int fd, int bytes);
/* Sizes a TCP connection by its round-trip time: by default the kernel lets tens of MiB queue up if QEMU reads more
 * slowly than the network delivers. */
void qemu_channel_set_tcp_window(int fd);
/* Makes space for several batches on the receiving side. Not for a stream of empty pages, which take long to read. */
void qemu_channel_grow_recv_buffer(int fd);
/* Makes a TCP connection wake its reader only for large batches if that is wanted and at least one batch has arrived
 * since the last call; otherwise for every byte. Call it every few ms. *received: the total at the last call. Returns
 * the bytes that have arrived since. */
uint64_t qemu_channel_set_recv_batching(int fd, bool wanted, uint64_t *received);
/* Creates a socket pair, which the caller owns: ret_fds[0] for QEMU, ret_fds[1] for the agent. name: what follows
 * QEMU_CHANNEL_NAME, or NULL for none. Fails with the errno of socketpair(2) or bind(2). */
int qemu_channel_socketpair(const char *name, int ret_fds[2], struct err *err);
