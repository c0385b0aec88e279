/* Asynchronous replicas of domains (model_async_replicas.c). Shared within the model. */
#pragma once

#include "clusterd/core/model/model_internal.h"

/* ---- model_async_replicas.c */
/* Returns whether the domain may start from its replica on this host without an administrator. */
bool model__may_fail_over_to_replica(const struct model *m, const Gantry__DomainSpec *spec, const char *host);
/* Returns whether the host has a replica of the domain's disks, and then says why the domain cannot start from it. */
bool model__replica_failover_blocker(const struct model *m, const Gantry__DomainSpec *spec, const char *host, char *buf,
				     size_t size);
/* The domain gets this host as its owner, or none (""). Call it before the domain is changed. */
void model__replica_on_domain_transition(struct model_apply *a, Gantry__Domain *d, Gantry__DomainState to,
					 const char *host);
/* Ends the domain's replica, if it has one. Its host deletes the volumes. */
void model__async_replica_delete(struct model_apply *a, Gantry__Domain *d);
/* A restore has given the stopped domain new volumes. Replicas of the former ones stay until those are deleted. */
void model__async_replica_disks_replaced(struct model_apply *a, Gantry__Domain *d);
/* Returns a volume of the domain's replica that its host could not create, or NULL. Owner: the model. */
Gantry__ReplicatedVolume *model_async_replica_find_failed_volume(const Gantry__Domain *d);
/* Lets that host try each such volume again. */
void model__async_replica_retry_creation(struct model_apply *a, Gantry__Domain *d);
/* Refuses, with STATUS_NEEDS_FORCE, to end a replica that may be the last one of the domain's disks. remedy: how to do
 * it nevertheless. */
int model__async_replica_check_delete(struct model_apply *a, const Gantry__Domain *d, const char *remedy);
/* Refuses with STATUS_CONSTRAINT if the volume is of a promotion that can still be undone. */
int model__async_replica_check_move(struct model_apply *a, const Gantry__Domain *d, const Gantry__Volume *v);
/* The volume leaves the model. If it was deleted, its replica is, too; if it is lost, the replica's file stays. */
void model__async_replica_volume_gone(struct model_apply *a, const Gantry__Volume *v);
/* Refuses to remove a host while a domain could still be saved by its replica. The status is STATUS_NEEDS_FORCE or
 * STATUS_CONSTRAINT. lost: CmdHostRemove.lost. */
int model__replicas_check_host_removal(struct model_apply *a, const char *host, bool lost);
/* The host is removed. */
void model__async_replica_drop_host(struct model_apply *a, const char *host);
void model__add_async_replication_goals(const struct model *m, Gantry__AgentGoals *goals, const char *host);
/* Returns the domain for whose replica the host creates a volume under this number, or NULL. */
Gantry__Domain *model__find_domain_by_replica_task(const struct model *m, const char *host, uint64_t task_id);
/* Handles the VOLUME_REPORT for it. Cannot fail. */
int model__async_replica_volume_report(struct model_apply *a, Gantry__Domain *d, const Gantry__CmdVolumeReport *c);
/* Returns the command that the report of the domain's host asks for, or NULL. The caller owns it. */
Gantry__CmdReplicationReport *model__async_replica_report_cmd(const struct model *m, const Gantry__Domain *d,
							      const Gantry__DomainReport *reported);
/* Returns whether one of AgentReport.replications would change the model. */
bool model__replication_report_is_due(const struct model *m, const char *host, const Gantry__CmdReplicationReport *c);
/* `writer` may write to its present disks, or has done so. The replicas of stopped domains from which these volumes
 * were detached lack that. */
void model__outdate_replicas_of_other_domains(struct model_apply *a, const Gantry__Domain *writer);
/* The volume was resized, or reverted to a snapshot. */
void model__async_replica_volume_changed(struct model_apply *a, const Gantry__Volume *v, bool reverted);
/* The volume is to be deleted. Fails like model__async_replica_check_delete(). */
int model__check_volume_has_no_async_replica(struct model_apply *a, const Gantry__Volume *v);
