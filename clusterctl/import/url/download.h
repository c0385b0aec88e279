/* Downloads a file over HTTP or HTTPS, and resumes after broken connections (RFC 9110, 13.1.5 and 14). Blocks. */
#pragma once

#include "clusterctl/import/url/download_file.h"
#include "proto/import.pb-c.h"

/* Fills the empty file, and verifies its checksums. retry_ms: the first pause after a failure, which then doubles. No
 * error's text contains the URL. -EREMOTEIO: the server is unreachable or refuses; -EBADMSG: a checksum is wrong. Also
 * fails like download_file_append(), or with the result of on_progress. */
int download_url(const Gantry__ImportUrl *url, struct download_file *f, uint32_t retry_ms);
