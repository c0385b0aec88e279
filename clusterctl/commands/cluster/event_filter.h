/* Selects events. Pure. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"
#include "proto/model.pb-c.h"

struct event_filter {
	uint64_t since_ms; /* wall clock; 0: all */
	const char *const
		*names; /* names of domains, hosts, pools...: events about one of them, or that mention it. None: all */
	size_t n_names;
};

bool event_filter_matches(const struct event_filter *filter, const Gantry__Event *e);
/* Parses "90s", "30m", "2h", "1d" (ago), "07:30[:12]" (today) or "2026-11-21[ 07:30[:12]]", in local time. -EINVAL. */
int event_filter_parse_since(const char *text, uint64_t now_s, uint64_t *ret_ms, struct err *err);
