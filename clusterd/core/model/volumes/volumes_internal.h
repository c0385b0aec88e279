/* Pools and volumes. Shared within the model. */
#pragma once

#include "clusterd/core/model/model_internal.h"

/* ---- model_replicas.c: replicated pools (lib/cluster/pool_kind.h) */
/* Returns whether a domain can start on the host with the present content of the volume. */
bool model_volume_is_on_host(const Gantry__Volume *v, const char *host);
/* Says for a host without it where the volume is: "its volume ssd/a is only on hostA". */
void model__describe_volume_location(const Gantry__Volume *v, const char *host, char *buf, size_t size);
/* Returns a new volume whose secondary replica is being created, or NULL. If its domain started before that, all of the
 * volume would have to be copied. */
const Gantry__Volume *model__find_volume_awaiting_replica(const struct model *m, const Gantry__DomainSpec *spec);
/* Returns whether the host is ready for a new secondary replica of the volume, and has the capacity. */
bool model_can_host_hold_replica(const struct model *m, const Gantry__Host *h, const Gantry__Volume *v);
/* Returns the best host for the volume's secondary replica, or NULL. d: the domain that has the volume, or NULL.
 * failed: the node id of the host that last failed to create it, or 0. After a failure the hosts take turns, but
 * one with other replicas of the domain, or with a former one, still comes first. */
const char *model_choose_replica_host(const struct model *m, const Gantry__Volume *v, const Gantry__Domain *d,
				      uint32_t failed);
/* Refuses, with STATUS_CONSTRAINT, a new volume that cannot have replicas, if its pool keeps them. STATUS_RETRY: a
 * replica of an earlier volume of this name is still being deleted. */
int model__replica_check_new(struct model_apply *a, const Gantry__Volume *v);
/* Refuses, with STATUS_CONSTRAINT, to move the disk of a running domain into or out of a replicated pool. to: the new
 * pool. */
int model__refuse_replicated_move(struct model_apply *a, const Gantry__Volume *v, const char *to);
/* Lets another host create the secondary replica of a new volume. */
void model__replica_create(struct model_apply *a, Gantry__Volume *v);
/* Lets the host delete its replica of volume pool/name, synchronous or asynchronous; it tries until it succeeds.
 * Returns the entry, which the state owns: the caller may postpone or restrict the deletion in it. */
Gantry__FormerReplica *model__add_former_replica(struct model_apply *a, const char *pool, const char *name,
						 Gantry__DiskFormat format, const char *host);
/* Lets the host of the secondary replica delete it. */
void model__drop_secondary_replica(struct model_apply *a, Gantry__Volume *v);
/* A domain with these disks starts on the host, is migrated there, or gets one of them there. */
void model__replicas_make_primary(struct model_apply *a, const Gantry__DomainSpec *spec, const char *host,
				  uint64_t generation);
/* It has ended. properly: each of its writes is complete. */
void model__mark_replicas_if_unclean_stop(struct model_apply *a, const Gantry__DomainSpec *spec, bool properly);
/* After a recovery: the given up hosts may have changed or used their replicas in a way that is unknown now. */
void model__replicas_on_quorum_recovery(struct model_apply *a);
/* The host is removed. */
void model__replicas_drop_host(struct model_apply *a, const char *host);
/* Returns how many volumes have one of their two replicas on the host; ret_domains: whose disks they are, "db1, db2".
 */
size_t model_count_host_replicas(const struct model *m, const char *host, struct buf *ret_domains);
void model__add_replica_goals(const struct model *m, Gantry__AgentGoals *goals, const char *host);
/* Returns whether the host has to create or delete a replica as this number, and then reports it like a volume. */
bool model__is_pending_replica_task(const struct model *m, const char *pool, const char *name, const char *host,
				    uint64_t id);
/* Handles the VOLUME_REPORT for a replica. Cannot fail. */
int model__replica_report(struct model_apply *a, const Gantry__CmdVolumeReport *c);
/* Returns the command that the report asks for, or NULL. The caller owns it. */
Gantry__CmdSecondaryState *model__replica_report_cmd(const struct model *m, const char *host,
						     const Gantry__SecondaryReport *reported);
/* The host is about to be removed: an incomplete replica of its volumes is replaced by the former one, or by none. */
void model__revert_incomplete_replicas(struct model_apply *a, const char *host);
/* Returns a volume that keeps a running domain from migrating to h, with the reason in buf; or NULL. */
const Gantry__Volume *model__find_unmovable_volume(const struct model *m, const Gantry__DomainSpec *spec,
						   const Gantry__Host *h, char *buf, size_t size);
/* Returns the host with the secondary replicas of these disks, to which a migration has to copy nothing; or NULL. */
const char *model_secondary_replica_host(const struct model *m, const Gantry__DomainSpec *spec);
/* A migration was requested: the domain's secondary replicas go to its destination. */
void model__replicas_move_to_target(struct model_apply *a, const Gantry__Domain *d, const Gantry__Task *task);
/* Returns whether the migration may begin; otherwise the task says what it waits for. */
bool model__are_replicas_on_target(struct model_apply *a, Gantry__Task *task);
/* The migration begins, or has ended. */
void model__end_migration_replica_wait(struct model_apply *a, const Gantry__Task *task);

/* Returns Volume.replica_set, and creates it if necessary. */
Gantry__ReplicaSet *model__replica_set(Gantry__Volume *v);
/* Lets the host accept its image as it is, and compare all of it with the other one. */
void model__replica_status_reset(struct model_apply *a, Gantry__ReplicaStatus *s);
/* Returns a new VolumeReplica.id for a secondary on this host. */
uint64_t model__new_replica_id(struct model_apply *a, const Gantry__Volume *v, const char *host);
void model__set_secondary_state(struct model_apply *a, Gantry__Volume *v, Gantry__SecondaryState state,
				const char *reason);
/* Tells the volume's domains and snapshots that an administrator gives it the content of its replica on this host. Call
 * it before the roles change. */
void model__on_replica_promoted(struct model_apply *a, const Gantry__Volume *v, const char *host);
/* The primary replica becomes the secondary. */
void model__swap_replica_roles(struct model_apply *a, Gantry__Volume *v);
/* The destination of a migration would continue the guest with a bad replica. One that has not begun waits. */
void model__abort_migrations_to_secondary(struct model_apply *a, const Gantry__Volume *v);
/* As model__condition_set(). */
void model__volume_condition_set(struct model_apply *a, Gantry__Volume *v, Gantry__ConditionType type,
				 const char *message);
/* Updates the volume's conditions, and ends a verification that cannot go on. */
void model__replicas_changed(struct model_apply *a, Gantry__Volume *v);
/* Returns whether both replicas are current and work. */
bool model_volume_has_two_replicas(const Gantry__Volume *v);
/* Refuses to remove the host of a secondary whose primary has failed: with STATUS_CONSTRAINT while a domain uses it,
 * otherwise with STATUS_NEEDS_FORCE unless the user accepts that it is `lost`. */
int model__check_host_has_no_last_replica(struct model_apply *a, const char *host, bool lost);
/* Checks that the volume can have this size (0: its present one) and so many more snapshots. STATUS_CONSTRAINT: its
 * replicas would be too large. v: as for the next function, it may be NULL or in any pool. */
int model__replica_check_growth(struct model_apply *a, const Gantry__Volume *v, uint64_t size_bytes,
				uint32_t more_snapshots);
/* Lets the task wait until the replicas have the space for that; it fails if a host has none. */
void model__replica_begin_growth(struct model_apply *a, Gantry__Volume *v, uint64_t size_bytes, uint32_t more_snapshots,
				 uint64_t task_id);
/* Returns a volume for whose growth the domain's task waits, or NULL. */
const Gantry__Volume *model_find_growing_volume(const struct model *m, const Gantry__Domain *d);

/* ---- model_replica_status.c */
/* Returns whether the host's report would change the model. */
bool model__replica_status_is_due(const struct model *m, const char *host, const Gantry__CmdReplicaStatus *reported);
/* Returns the domain that has a host and this replicated volume, or NULL. */
const Gantry__Domain *model_replicated_volume_user(const struct model *m, const Gantry__Volume *v);
/* Returns why the host must stay on for a domain of another host, whose own replica has failed, and the remedy; or
 * NULL. Owner: caller. */
char *model_describe_diskless_user(const struct model *m, const char *host);
void model__volume_verify_host_died(struct model_apply *a, Gantry__Task *task, const char *host);
void model__volume_verify_ended(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d);
/* Cannot fail. */
int model__volume_verify_cancel(struct model_apply *a, Gantry__Task *task);

/* ---- model_volume_report.c */
/* Ends the resize or export of a volume without a report of its host. */
void model__fail_resize_or_export(struct model_apply *a, Gantry__Volume *v, const struct why *why);

/* ---- model_export.c */
/* Tells the host to stop. The volumes stay busy until it has. Cannot fail. */
int model__export_cancel(struct model_apply *a, Gantry__Task *task);
void model__export_ended(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d);

/* ---- model_storage.c */
/* STATUS_CONSTRAINT: a domain writes to the volume, or is about to. done: "copied". */
int model__volume_check_no_writer(struct model_apply *a, const Gantry__Volume *v, const char *done);
/* Checks that a domain can use its volumes: they exist, are ready, and no other domain has them. STATUS_NO_SUCH: one is
 * unknown; STATUS_RETRY: it is busy; STATUS_BAD_DATA: two disks have it; STATUS_CONSTRAINT: another domain uses it, or
 * it is a backing volume. */
int model__check_domain_volumes_usable(struct model_apply *a, const Gantry__DomainSpec *spec);
/* Returns the domain's disk with this volume, also one that is being attached or waits for the next start; or NULL. A
 * writable one is preferred. */
const Gantry__Disk *model__find_claimed_disk(const Gantry__Domain *d, const char *pool, const char *name);
/* Returns the first domain that has such a disk, or NULL. */
const Gantry__Domain *model__find_domain_claiming_volume(const struct model *m, const Gantry__Volume *v);
/* Returns whether the volume is ready, and no domain, move, copy or linked clone needs it. v may be NULL. */
bool model__is_volume_unused(const struct model *m, const Gantry__Volume *v);
/* Sets the formats of disks from their volumes, because xl treats disks without a format as raw. */
void model__set_disk_formats(const struct model *m, Gantry__DomainSpec *spec);
/* Returns a volume that only one host can reach, or NULL. host: ignore volumes on this host; may be NULL. */
const Gantry__Volume *model__find_volume_missing_on_host(const struct model *m, const Gantry__DomainSpec *spec,
							 const char *host);
/* The volume was deleted. A later one with its name must not pass for the disk of a snapshot. */
void model__snapshots_lose_volume(struct model_apply *a, const Gantry__Volume *v);
/* Returns whether any host, whatever its state, has all local volumes of the specification. */
bool model__any_host_has_all_volumes(const struct model *m, const Gantry__DomainSpec *spec);
/* Returns the host that works on the volume: the one that created it or, in a shared pool, any other that can. NULL:
 * none. */
const Gantry__Host *model__volume_choose_host(const struct model *m, const Gantry__Volume *v);
/* Refuses a volume that is NULL (STATUS_NO_SUCH) or busy (STATUS_RETRY). */
int model__volume_check_ready(struct model_apply *a, const Gantry__Volume *v, const char *pool, const char *name);
/* Checks a new volume. STATUS_BAD_DATA: its name, size or source is invalid; STATUS_NO_SUCH: its pool or host is
 * unknown; STATUS_EXISTS: the name is in use; STATUS_RETRY: it cannot be created yet; STATUS_CONSTRAINT: there are too
 * many, or the pool cannot replicate it. */
int model__volume_check_new(struct model_apply *a, const Gantry__Volume *v);
/* Returns the checked volume that a user asks for, not yet in the model. NULL: the command is refused. Owner: caller.
 */
Gantry__Volume *model__volume_from_request(struct model_apply *a, const Gantry__Volume *request);
/* Refuses if the volume is being copied or moved, or is reserved by a restore (STATUS_RETRY); or if it is a backing
 * volume, or is reserved by a pending edit (STATUS_CONSTRAINT). */
int model__volume_check_no_copy_or_overlay(struct model_apply *a, const Gantry__Volume *v);
/* Adds a volume that is being created. Takes ownership. */
void model__volume_insert(struct model_apply *a, Gantry__Volume *v);
void model__volume_unregister(struct model_apply *a, const Gantry__Volume *v);
/* Returns whether work on the volume waits for its dead host: it is on that host's own disks. Also true for one that is
 * growing, because its domain waits, too, and for leftovers of a move. */
bool model_volume_waits_for_host(const struct model *m, const Gantry__Volume *v);
/* Refuses with STATUS_RETRY, because no host can work on the volume now. */
int model__volume_refuse_no_host(struct model_apply *a, const Gantry__Volume *v);
/* Creates the task that works on the volume, on the volume's host. */
Gantry__Task *model__volume_task_new(struct model_apply *a, Gantry__Volume *v, Gantry__TaskKind kind);
/* Returns what is being done to the volume: "made". */
const char *model_volume_activity_string(const Gantry__Volume *v);
/* Returns whether an export or a copy reads a volume that the guest would write to. */
bool model__is_disk_being_copied(const struct model *m, const Gantry__DomainSpec *spec);
/* Returns a disk that is being resized, or NULL. Its domain can neither move nor change meanwhile. */
const Gantry__Volume *model__find_resizing_disk(const struct model *m, const Gantry__DomainSpec *spec);
/* Refuses with STATUS_RETRY while a disk of the domain is being resized. */
int model__check_no_disk_resizing(struct model_apply *a, const Gantry__DomainSpec *spec);
/* Call it before the volume's size changes: a revert gives a disk the size that it had in the snapshot. */
void model__record_sizes_in_snapshots(struct model_apply *a, const Gantry__Volume *v);
/* Refuses with STATUS_CONSTRAINT if the template has volumes that are backing volumes of others. */
int model__template_check_no_linked_clones(struct model_apply *a, const Gantry__Domain *d);
/* Returns whether the pool (or NULL) is the shared group `target`, and not yet known to use sanlock. */
bool model__is_pool_sanlock_unrecorded(const Gantry__Pool *p, const char *target);
/* Sets node_id and dead_nodes. Owner of the list: caller. */
void model__add_sanlock_goals(const struct model *m, Gantry__AgentGoals *goals);
/* Returns the command for a mark that a host has found or written in a pool without one, or NULL. The caller owns
 * it. */
Gantry__CmdPoolMarkReport *model__build_pool_owner_marker_cmd(const struct model *m,
							      const Gantry__PoolReport *reported);
void model__add_known_volumes_to_goals(const struct model *m, Gantry__AgentGoals *goals);
/* Declares d's leases on the disks of `spec` void, up to its generation, of which no host may be able to write any
 * more. Leases remain if the host has died, or if their pool was read-only or unreachable when the run ended. */
void model__invalidate_disk_leases(struct model_apply *a, const Gantry__Domain *d, const Gantry__DomainSpec *spec);
/* The domain has begun to run, so its host has removed or superseded all earlier leases of its disks. */
void model__forget_void_leases(struct model_apply *a, const Gantry__Domain *d);
/* Returns the last generation of an undefined domain with this uuid that had these disks, or 0. */
uint64_t model__revoked_disk_lease_generation(const struct model *m, const Gantry__DomainSpec *spec);

/* ---- model_volume_move.c */
/* Handles VOLUME_REPORT for the new volume of a move. why: the reason in the report. Cannot fail. */
int model__on_volume_move_target_created(struct model_apply *a, Gantry__Volume *v, Gantry__Task *task,
					 const Gantry__CmdVolumeReport *c, const struct why *why);
/* Returns the move of a disk that the host of a running domain should carry out now, or NULL. */
const Gantry__Task *model__pending_volume_move(const struct model *m, const Gantry__Domain *d);
/* Cancels the move of a volume. STATUS_CONSTRAINT: it is committed. */
int model__volume_move_cancel(struct model_apply *a, Gantry__Task *task);
void model__volume_move_ended(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d);
/* Refuses if the volume, or the only domain that uses it, prevents any move: with STATUS_RETRY while one of them is
 * busy, otherwise with STATUS_CONSTRAINT. */
int model__volume_check_movable(struct model_apply *a, const Gantry__Volume *v, const char *to);
/* Deletes the volume after `last`, which has used it, has closed it. Creates a task. */
void model__start_volume_deletion(struct model_apply *a, Gantry__Volume *v, const Gantry__Host *last);

/* Returns whether the volume's host has to work on it and report the result. */
static inline bool model_volume_is_busy(const Gantry__Volume *v)
{
	return v->state == VOL(CREATING) || v->state == VOL(DELETING) || v->state == VOL(RESIZING) ||
	       v->state == VOL(EXPORTING);
}

/* Returns whether no volume is in work, is being filled or has a replica. It saves the look-ups of a domain's volumes,
 * which the planner would repeat for each host. */
static inline bool model__no_volume_busy_or_replicated(const struct model *m)
{
	return m->index && model_next_index_in_subset(m, MODEL_SET_VOLUMES, 0) == SIZE_MAX;
}

/* ---- model_live_restore.c */
#define FILL_TASK_NONE UINT64_MAX /* Volume.fill_task of an incomplete volume that no task waits for */
/* Returns whether the volume is filled from a backup while its domain runs. */
bool model__volume_is_restoring(const Gantry__Volume *v);
/* Returns a disk that is still being filled, or NULL. Its domain can be started and stopped, but not moved or copied.
 */
const Gantry__Volume *model__find_restoring_disk(const struct model *m, const Gantry__DomainSpec *spec);
/* The same among the volumes that this task fills; 0: any task. */
const Gantry__Volume *model__find_disk_restored_by(const struct model *m, const Gantry__DomainSpec *spec,
						   uint64_t task_id);
/* Cancels that live restore if it runs, and none of the domain's disks is left for it to fill. */
void model__cancel_superseded_live_restore(struct model_apply *a, const Gantry__Domain *d, uint64_t task_id);
/* Refuses with STATUS_RETRY if a restore in place has created the volume, and waits for its other volumes. */
int model__volume_check_unreserved(struct model_apply *a, const Gantry__Volume *v);
/* Refuses with STATUS_RETRY if the volume is reserved like that, or still lacks something; v: may be NULL. */
int model__volume_check_restored(struct model_apply *a, const Gantry__Volume *v);
/* Handles VOLUME_REPORT for a volume that has everything now. STATUS_RETRY: the report is a failure, or not from the
 * domain's host. */
int model__live_restore_report(struct model_apply *a, Gantry__Volume *v, const Gantry__CmdVolumeReport *c);
/* Returns whether such a report is news. A failure only ends the task. */
bool model__is_live_restore_report_due(const struct model *m, const Gantry__Volume *v, bool ok);
/* Records what a successful report lists as skipped, and has the repository probed after that or a failure.
 * restore: the BACKUP_RESTORE task, or NULL. */
void model__note_restore_damage(struct model_apply *a, Gantry__Task *restore, const Gantry__CmdVolumeReport *c);
/* Adds the volumes that are filled from a backup to the goals, which have their domains already. */
void model__add_live_restore_goals(const struct model *m, Gantry__AgentGoals *goals);
