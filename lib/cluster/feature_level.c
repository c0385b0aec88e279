#include "lib/cluster/feature_level.h"

uint32_t feature_level_newest_supported(void)
{
	return LEVEL_NEWEST;
}

const char *feature_level_first_release(uint32_t level)
{
	switch (level) {
	case LEVEL_1_0:
		return "1.0.0";
	case LEVEL_1_1:
		return "1.1.0";
	default:
		return level < LEVEL_OLDEST ? "an older release" : "a newer release";
	}
}
