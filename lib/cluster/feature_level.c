#include "lib/cluster/feature_level.h"

uint32_t feature_level_newest_supported(void)
{
	return LEVEL_NEWEST;
}

const char *feature_level_first_release(uint32_t level)
{
	switch (level) {
	case LEVEL_0_2:
		return "0.2.0";
	default:
		return level < LEVEL_OLDEST ? "an older release" : "a newer release";
	}
}
