/* Migrations: their options, their queue, the disks that move with them. Shared within the model. */
#pragma once

#include "clusterd/core/model/model_internal.h"
#include "clusterd/core/model/migrations/peers.h"

#define MIGRATION_TOKEN_BYTES_MIN 16

/* ---- model_migrate.c */
void model__migration_ended(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d);
/* Cancels a migration. STATUS_CONSTRAINT: it is committed or in doubt. */
int model__migration_cancel(struct model_apply *a, Gantry__Task *task);
void model__migration_host_died(struct model_apply *a, Gantry__Task *task, const char *host);

/* ---- model_migrate_policy.c */
/* Completes the requested options (or NULL) with the cluster's settings, so that both agents use the same.
 * STATUS_BAD_DATA: an option is out of range; STATUS_CONSTRAINT: the cluster does not allow the direct data plane. The
 * caller owns *ret. */
int model__effective_migration_options(struct model_apply *a, const Gantry__Domain *d,
				       const Gantry__MigrationOptions *requested, Gantry__MigrationOptions **ret);
/* Refuses invalid options. kind and name: the subject of the message, such as "domain" and "web1". STATUS_BAD_DATA: an
 * option is out of range; STATUS_CONSTRAINT: the cluster does not allow the direct data plane. */
int model__migration_check_options(struct model_apply *a, const char *kind, const char *name,
				   const Gantry__MigrationOptions *o);
/* Returns the task that drains this host, or NULL. */
const Gantry__Task *model_find_drain_migration(const struct model *m, const char *host);
/* Returns the destination's name, borrowed. STATUS_CONSTRAINT: it is being drained itself; STATUS_RETRY: none was
 * chosen yet. */
int model__require_migration_dest(struct model_apply *a, const Gantry__Domain *d, const Gantry__CmdMigrateStart *c,
				  const char **ret);
/* Aborts the present attempt of an uncommitted migration, which a dead link may have interrupted, and puts the task
 * back into the queue. Returns false and changes nothing if there is no other link, or no retry is left. After true the
 * caller has the task wait for its replicas, with model__replicas_move_to_target(). */
bool model__migration_retry(struct model_apply *a, Gantry__Task *task, const char *reason);

/* ---- model_migrate_queue.c */
/* Returns how many migrations may run concurrently per host. */
unsigned model_max_parallel_migrations(const Gantry__ClusterModel *s);
/* Starts queued migrations that may begin now. Called once after a command that set migrations_changed. */
void model__start_queued_migrations(struct model_apply *a);
/* Returns the bandwidth limit of the source in bytes per second; 0: no limit. */
uint64_t model__migration_bandwidth_share(const struct model *m, const Gantry__Task *task);

/* ---- model_migrate_disks.c */
/* Returns the domain's specification with its volumes in options->storage on the destination. STATUS_NO_SUCH: the pool
 * or a volume is unknown; STATUS_CONSTRAINT: the disks cannot migrate to it. Also fails like
 * model__volume_check_movable(). The caller owns *ret. */
int model__disk_migration_plan(struct model_apply *a, const Gantry__Domain *d, const Gantry__MigrationOptions *options,
			       Gantry__DomainSpec **ret);
/* Checks whether this host can create the new volumes. Fails like model__volume_check_new(). */
int model__disk_migration_check(struct model_apply *a, const Gantry__Domain *d, const Gantry__DomainSpec *arrives,
				const char *host);
/* Creates the new volumes; the task waits for them. Takes ownership of `arrives`. */
void model__disk_migration_begin(struct model_apply *a, const Gantry__Domain *d, Gantry__Task *task,
				 Gantry__DomainSpec *arrives);
bool model__are_target_disks_ready(const struct model *m, const Gantry__Task *task);
/* At COMMIT the domain gets the new volumes. */
void model__disk_migration_commit(Gantry__Domain *d, const Gantry__Task *task);
/* Deletes the volumes that the domain does not use after the migration. */
void model__disk_migration_ended(struct model_apply *a, Gantry__Task *task);
/* Refuses, with STATUS_CONSTRAINT, a volume that QEMU cannot write into this pool from another host. */
int model__check_disk_format_for_pool(struct model_apply *a, const Gantry__Volume *v, const char *pool);

/* ---- peers.c */
/* Runs after each command: peers lose the pools and networks that it has deleted. */
void model__prune_peer_allowlists(struct model_apply *a);
/* Refuses, with STATUS_CONSTRAINT, to abort a migration that is in doubt. */
int model__refuse_if_migration_in_doubt(struct model_apply *a, const Gantry__Task *task);
/* Refuses a user's command about a domain that is arriving from a peer (STATUS_RETRY), or in doubt
 * (STATUS_CONSTRAINT). */
int model__refuse_in_remote_migration(struct model_apply *a);
/* Returns a text of a peer for the state: of limited length, and without control characters. */
const char *model__sanitize_peer_text(const char *text, char ret[ERR_TEXT_MAX]);
bool model__peer_address_ok(const char *address);
/* Sets a task's source or destination to "PEER/HOST", which is never the name of a host of this cluster. */
void model__set_remote_cluster_host_name(char **field, const char *peer, const char *host);

/* ---- model_departure.c: the source's half of a migration between clusters */
/* Starts the task of a migration to a peer. STATUS_NO_SUCH: the peer is unknown; STATUS_BAD_DATA: an option is invalid;
 * STATUS_CONSTRAINT: the domain or a disk cannot migrate; STATUS_RETRY: one of them is busy. */
int model__remote_migration_start(struct model_apply *a, Gantry__Domain *d, const Gantry__CmdMigrateStart *c);

/* ---- model_arrival.c: the destination's half */
/* Returns whether the migration may be committed when its destination is complete. */
bool model__incoming_migration_may_commit(const Gantry__Task *task);
/* Commits a migration from another cluster. STATUS_RETRY: it cannot be committed now. */
int model__incoming_migration_commit(struct model_apply *a, const Gantry__CmdMigrateCommit *c, Gantry__Task *task);
/* Records the outcome for the source. */
void model__incoming_migration_ended(struct model_apply *a, const Gantry__Task *task);
/* Removes the domains that have not arrived. Called after a command, when no handler refers to them any more. */
void model__prune_failed_incoming_domains(struct model_apply *a);
