/* The headers Range and Content-Range (RFC 9110, section 14), as far as resuming a transfer needs them. Pure. */
#pragma once

#include <stdint.h>

/* Reads "bytes=FIRST-" or "bytes=FIRST-LAST". *ret_end: the offset behind the last byte; UINT64_MAX: the end of the
 * file. Returns false for all else, which a server may ignore. */
bool byte_range_parse_http_range(const char *text, uint64_t *ret_first, uint64_t *ret_end);
/* Reads "bytes FIRST-LAST/SIZE" for a body of len bytes. Returns false if it is something else, or has another
 * length. */
bool byte_range_parse_content_range(const char *text, uint64_t len, uint64_t *ret_first);
