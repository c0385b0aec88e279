/* Changes /etc/network/interfaces, Debian's network configuration for servers (ifupdown). Pure. */
#pragma once

#include "lib/base/buf.h"
#include "lib/base/err.h"

/* Appends `text` to ret, with `nic` as the only port of a new bridge that takes over the NIC's addresses and
 * settings; everything else stays unchanged. The bridge does not need bridge-utils. -ENOENT: the file does not
 * configure the NIC. -ENOTSUP: the file has lines about it that cannot be changed safely. */
int interfaces_file_add_bridge(const char *text, const char *nic, const char *bridge, struct buf *ret, struct err *err);
