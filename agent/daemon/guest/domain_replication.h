/* The sender's side of an asynchronous replica (AgentGoals.replications). A round is a backup without a task and a
 * repository: domain_backup.c takes the moment, and gantry-backup sends it to the other host
 * (storage/backup/program/replication.h). */
#pragma once

#include "agent/daemon/domain/domain.h"

/* The id of the "repository" in the names of its dirty bitmaps. */
#define DOMAIN_ROUND_BITMAPS "replica"

/* Returns this host's goal for the domain's replica in this role, or NULL. Borrowed. */
const Gantry__ReplicationGoal *domain_replication_goal(const struct host *h, const char *uuid,
						       Gantry__ReplicationRole role);
/* Returns the parts of a job that both sides have. Owner: caller. */
Gantry__RoundJob *domain_replication_new_job(const struct host *h, const Gantry__ReplicationGoal *goal);
/* Returns the job of a round if one is due, and counts it as begun; otherwise NULL. Owner: caller. */
Gantry__BackupJob *domain_replication_begin_cycle(struct domain *d);
/* Whether the round may go on. It is preempted by all other work on the domain, except backups. */
bool domain_replication_can_continue(const struct domain *d, const Gantry__BackupJob *job);
/* Records the end of a replication round. result: NULL if it has failed. reason: why; NULL if it was preempted. */
void domain_replication_cycle_ended(struct domain *d, const Gantry__BackupJob *job, const Gantry__Backup *result,
				    const char *reason);
