/* Compression of responses (RFC 9110, sections 8.4 and 12.5.3). Pure. */
#pragma once

#include "lib/base/buf.h"

/* Returns whether the value of an Accept-Encoding header names a coding, such as "gzip", with a weight above 0. */
bool content_coding_is_accepted(const char *header, const char *coding);
/* Replaces body by its gzip form. Returns false and leaves it unchanged if it fits a packet or would not shrink. */
bool content_coding_gzip(struct buf *body);
