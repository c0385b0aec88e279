/* The feature level of a release. model_level() (clusterd/core/model/model.h) is the cluster's level, command_level()
 * (model_commands.h) that of a command. */
#pragma once

#include "lib/cluster/feature_level.h"

/* Returns the first release that supports the level: "0.2.0". */
const char *level_release(uint32_t level);
/* Returns the level of a host that has not reported one, by its agent's version ("": unknown and old). */
uint32_t level_of_release(const char *version);
