/* Feature levels: the messages and commands that all programs of a cluster understand and apply alike. A cluster has
 * one level, in its model; it rises once every host supports the next one (docs/internals/feature-levels.md). */
#pragma once

#include <stdint.h>

/* Named after the release that introduces it. Logs and backups contain the number. */
enum level {
	LEVEL_1_0 = 7,
	LEVEL_1_1 = 8,
};
#define LEVEL_OLDEST LEVEL_1_0
#define LEVEL_NEWEST LEVEL_1_1

/* Returns LEVEL_NEWEST. Programs call this instead, so that tests can link them as the next release. */
uint32_t feature_level_newest_supported(void);
/* Returns the first release that supports the level, such as "1.0.0". The string is static. */
const char *feature_level_first_release(uint32_t level);
