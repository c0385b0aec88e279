/* Points in time as users read and write them. Inline, so that pure libraries do not get it. */
#pragma once

#include <stdint.h>
#include <time.h>

#include "lib/base/buf.h"

/* Returns "2026-12-22T02:00:05Z" for milliseconds since 1970. Owner: caller. */
static inline char *utc_to_string(uint64_t ms)
{
	time_t s = (time_t)(ms / 1000);
	char text[32];
	struct tm tm;

	strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&s, &tm));
	return str_dup(text);
}
