/* The check that begins each migration within the cluster. The source sends its facts (migration_facts.h) with its
 * request for capacity. The destination compares them with its own, as a dry run does, before it starts a QEMU.
 *
 * Errors of all functions: -EAGAIN: call it again in a later pass; -ETIMEDOUT: the facts cannot be collected. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Zero at first. */
struct migration_precheck {
	struct migration_facts *facts;
	uint64_t began_ms;
	bool passed;
};

/* Collects this host's facts. *ret is borrowed; NULL: the migration has no such check. */
int migration_precheck_collect(struct migration_precheck *p, struct host *h, const Gantry__MigrationGoal *goal,
			       const Gantry__MigrationChecked **ret, struct err *err);
/* For the destination. source: NULL if it has sent no facts. -EPERM: the migration is refused. */
int migration_precheck_judge(struct migration_precheck *p, struct host *h, const Gantry__MigrationGoal *goal,
			     const Gantry__MigrationChecked *source, struct err *err);
/* May be called repeatedly. */
void migration_precheck_end(struct migration_precheck *p);
