/* Finds out whether the bridges of two hosts are in one Ethernet segment, so that a guest keeps its network when it
 * moves. One host broadcasts frames with a mark, as the guest would, and the other listens on its own bridge. Their
 * type is one that IEEE 802 reserves for local experiments, so that no other program reacts to them. */
#pragma once

#include <stdint.h>

#include "lib/base/err.h"

#define L2_PROBE_TOKEN_BYTES 16

/* Opens a non-blocking socket for such frames on this bridge. -ENODEV: there is no such bridge; otherwise the errno of
 * socket(2) or bind(2). Owner: caller (close()). */
int l2_probe_open(const char *bridge, struct err *err);
/* Sends a frame with the mark. vlan: the frame's tag; 0: none. bytes: its payload, up to the bridge's MTU; 0: the
 * minimum. Fails with the errno of getsockname(2) or send(2). */
int l2_probe_send(int fd, uint32_t vlan, const uint8_t mark[L2_PROBE_TOKEN_BYTES], uint32_t bytes, struct err *err);
/* Reads the next mark from another host; ret_bytes: its payload. false: there is none. */
bool l2_probe_receive(int fd, uint8_t ret[L2_PROBE_TOKEN_BYTES], uint32_t *ret_bytes);
/* Reads everything that has arrived: whether the mark was in it. */
bool l2_probe_was_received(int fd, const uint8_t mark[L2_PROBE_TOKEN_BYTES]);
