/* Completes the specifications in a client's command: defaults, UUIDs, unused MAC addresses, instance IDs of
 * cloud-init, what a clone takes from its source, and the secrets that an edit has not seen.
 *
 * This precedes the check of the rights, which has to see the whole specification. So the command may be invalid and
 * its sender without rights: nothing is refused here, and nothing is told about the model. */
#pragma once

#include "clusterd/core/model/model.h"

/* command: on the heap. -EIO: there are no random numbers. */
int command_complete(const struct model *m, Gantry__Command *command, struct err *err);
