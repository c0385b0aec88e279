/* The sizes of huge pages. */
#pragma once

#include <stdint.h>

#include "proto/domain.pb-c.h"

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
