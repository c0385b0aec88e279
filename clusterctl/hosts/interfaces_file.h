/* Changes /etc/network/interfaces, Debian's network configuration for servers (ifupdown). Pure. */
#pragma once

#include "lib/base/buf.h"
#include "lib/base/err.h"

/* Appends `text` to ret, with `card` as the only port of a new bridge that takes over the card's addresses and
 * settings; everything else stays unchanged. The bridge does not need bridge-utils. -ENOENT: the file does not
 * configure the card. -ENOTSUP: the file has lines about it that cannot be changed safely. */
int interfaces_file_bridge(const char *text, const char *card, const char *bridge, struct buf *ret, struct err *err);
