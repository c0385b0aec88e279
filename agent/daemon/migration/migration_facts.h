/* What only this host knows about a possible migration (MigrationCheck): the files and bridges that the guest needs,
 * certificate, clock, and for the source how fast the guest writes and how fast the connection is. The check changes
 * nothing. Limits: one at a time for each client, LIMIT_AGENT_CHECKS in total. */
#pragma once

#include "agent/daemon/domain/client.h"

/* Collects this host's facts for the check of a migration, and replies later. Fails at once with a text for the client.
 * -EINVAL: the request has no specification; -EAGAIN: too many checks run. */
int migration_facts_run_precheck(struct client *c, const Gantry__MigrationCheck *check, struct err *err);
