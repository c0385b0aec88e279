/* How long an S3 store waits for its server. */
#pragma once

#include <stdint.h>

struct store_s3_timeouts {
	uint32_t connect_ms; /* for a connection, including the name's resolution */
	uint32_t stalled_s;  /* for a transfer that makes no progress */
	uint32_t retry_ms;   /* after the first failure of a request, as long as it is repeated */
};
/* Only tests change it. */
extern struct store_s3_timeouts store_s3_patience;
