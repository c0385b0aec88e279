/* What only this host knows about a migration (MigrationCheck): the files and bridges that the guest needs,
 * certificate, clock, and for the source how fast the guest writes and how fast the connection is. The check changes
 * nothing but that it creates the guest's default and VLAN bridges. */
#pragma once

#include "agent/daemon/domain/client.h"

struct migration_facts;

/* Collects this host's facts for a dry run, and replies later. Fails at once with a text for the client. -EINVAL: the
 * request has no specification; -EAGAIN: too many checks run: one for each client, LIMIT_AGENT_CHECKS in total. */
int migration_facts_run_precheck(struct client *c, const Gantry__MigrationCheck *check, struct err *err);
/* Begins to collect them for a real migration. The source marks the guest's bridges until this is freed. */
struct migration_facts *migration_facts_new(struct host *h, const Gantry__MigrationGoal *goal);
/* Returns NULL until they are complete, which causes a pass of the agent. Borrowed. */
const Gantry__MigrationChecked *migration_facts_get(const struct migration_facts *f);
/* f may be NULL, or incomplete. Returns NULL. */
struct migration_facts *migration_facts_free(struct migration_facts *f);
