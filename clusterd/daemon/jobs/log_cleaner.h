/* Deletes this host's logs of domains and replicated volumes that the cluster no longer has. The agent cannot: it does
 * not know a deleted domain from one that is stopped, or runs elsewhere. */
#pragma once

#include "clusterd/core/model/model.h"

/* m has to be current. */
void log_cleaner_run(const struct model *m);
