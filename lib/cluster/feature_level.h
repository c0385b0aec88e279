/* The feature levels: what the programs of one cluster can say to each other and apply alike. A cluster has one level,
 * in its model; it rises once every host speaks the next one (docs/internals/feature-levels.md). Each release that
 * changes a message, a command or what a command does defines a new one.
 *
 * A program speaks its own level and that of the release before it. If a message names no level, it is LEVEL_0_1. */
#pragma once

#include <stdint.h>

enum level {
	LEVEL_0_1 = 6, /* release 0.1 */
	LEVEL_0_2 = 7, /* release 0.2: hosts say their level */
};
#define LEVEL_OLDEST LEVEL_0_1
#define LEVEL_NEWEST LEVEL_0_2

/* Return the level that a peer has sent (0: it is of release 0.1), and the highest one that both support. */
static inline uint32_t level_reported(uint32_t level)
{
	return level ? level : LEVEL_0_1;
}
static inline uint32_t level_common(uint32_t level)
{
	return level_reported(level) < LEVEL_NEWEST ? level_reported(level) : LEVEL_NEWEST;
}
