/* The sizes of huge pages. */
#pragma once

#include <stdint.h>

#include "proto/domain.pb-c.h"
#include "proto/host.pb-c.h"

#define HUGE_PAGES_KINDS (GANTRY__HUGE_PAGES__HUGE_PAGES_1G + 1)

/* Returns 0 for HUGE_PAGES_NONE and for unknown sizes. */
static inline uint64_t huge_page_bytes(Gantry__HugePages pages)
{
	switch (pages) {
	case GANTRY__HUGE_PAGES__HUGE_PAGES_2M:
		return UINT64_C(2) << 20;
	case GANTRY__HUGE_PAGES__HUGE_PAGES_1G:
		return UINT64_C(1) << 30;
	default:
		return 0;
	}
}

/* Returns the post-copy option of a migration with its default applied. In post-copy a vCPU waits for the whole page
 * that it has touched: with 1 GiB that is about a second at 10 Gbit/s. */
static inline Gantry__PostCopy huge_pages_post_copy(Gantry__HugePages pages, Gantry__PostCopy requested)
{
	return pages == GANTRY__HUGE_PAGES__HUGE_PAGES_1G && requested == GANTRY__POST_COPY__POST_COPY_AUTO
		       ? GANTRY__POST_COPY__POST_COPY_NEVER
		       : requested;
}
