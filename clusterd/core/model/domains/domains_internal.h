/* Domains: their states and owners, changes, clones, policies. Shared within the model. */
#pragma once

#include "clusterd/core/model/model_internal.h"

/* ---- domain_owner.c */
/* Starts a stopped domain with a new task of this kind (START or RESTORE) after all checks. wanted "": any host. */
Gantry__Task *model__domain_begin_start(struct model_apply *a, Gantry__Domain *d, Gantry__TaskKind kind,
					const char *wanted);
/* The same for an existing task: the leader will choose a host. */
void model__domain_request_placement(struct model_apply *a, Gantry__Domain *d);
/* The same for a task that only works on the disks, such as a backup. Afterwards a domain that had crashed, or that
 * waited for its host, is as it was before, however the task ends. */
void model__domain_request_disk_placement(struct model_apply *a, Gantry__Domain *d);
/* The domain no longer waits for its host, and is simply stopped after a task on its disks. */
void model__forget_down_state(Gantry__Domain *d);
/* Refuses, with STATUS_CONSTRAINT, a template: it never runs, and its disks must not change. */
int model__refuse_if_template(struct model_apply *a, const Gantry__Domain *d);
/* The only function that changes a domain's state, owner and generation. Asserts that the table has the transition,
 * that the generation never falls, that a new owner has a new generation (+1), and that a domain has an owner exactly
 * in the states that need one. host "": no owner. After a task on its disks the former state replaces `to`. */
void model__set_domain_state(struct model_apply *a, Gantry__Domain *d, Gantry__DomainState to, const char *host,
			     uint64_t generation, const struct why *why);
void model__reset_vm_host_crash_count(Gantry__Domain *d);
/* Raises the generation of a domain without an owner above all that lost hosts may have assigned. */
void model__raise_generation_to_floor(struct model_apply *a, Gantry__Domain *d);
/* Returns whether the task is a start that has not begun and that no user requested (its host had returned), so that a
 * user's command can replace it. */
bool model__is_unplaced_autostart(const Gantry__Domain *d, const Gantry__Task *task);
void model__cancel_domain_autostart(struct model_apply *a, Gantry__Domain *d, Gantry__Task *task,
				    const struct why *why);
/* Refuses with STATUS_CONSTRAINT if an unfinished revert left the disks inconsistent: only another revert may use
 * them. */
int model__refuse_if_half_reverted(struct model_apply *a, const Gantry__Domain *d);

/* ---- model_start_hold.c */
/* Holds the domains of a host that has booted again, as far as they have a start order. */
void model__hold_starts_after_reboot(struct model_apply *a, const Gantry__Host *h);

/* ---- model_vm_genid.c */
/* Gives the new run of a domain its VM generation ID. A guest that does not boot keeps the hardware that it has. */
void model__vm_genid_assign(struct model_apply *a, Gantry__Domain *d, bool boots);
/* Makes the domain's next run get a new ID. */
void model__vm_genid_discard(Gantry__Domain *d);
/* The same if another domain has its ID. */
void model__vm_genid_discard_if_taken(const struct model *m, Gantry__Domain *d);
/* Disks of a domain without a guest get the content of an earlier time. */
void model__on_disks_rolled_back(struct model_apply *a, Gantry__Domain *d);
/* The domain starts, or its disks change: the last backups no longer have all of it. */
void model__mark_backups_outdated(const Gantry__Domain *d);

/* ---- model_create.c */
/* Refuses, with STATUS_CONSTRAINT, a start that no host can carry out now, rather than let it wait unnoticed.
 * STATUS_NO_SUCH: the wanted host is unknown. */
int model__check_domain_start(struct model_apply *a, const Gantry__DomainSpec *spec, const char *wanted,
			      bool to_cordoned);
/* Refuses with STATUS_RETRY a stop that the leader has decided for a drain that has ended since. */
int model__check_drain_continues(struct model_apply *a, const Gantry__Domain *d);
/* Returns the end of a refusal to start on `wanted` if an earlier command has chosen that host; otherwise "". */
const char *model__next_host_hint(const struct model *m, const Gantry__DomainSpec *spec, const char *wanted);
/* Returns the name of the host for a new volume of a stopped domain, which stays with its local volumes. Of the hosts
 * that are closest to running it, that is the preferred one (may be NULL), or the one with the most free memory. */
const char *model__choose_new_volume_host(const struct model *m, const Gantry__DomainSpec *spec,
					  const Gantry__Host *preferred);
/* Adds a stopped domain with this specification after all checks. */
Gantry__Domain *model__domain_add(struct model_apply *a, const Gantry__DomainSpec *spec, bool ha);
/* Removes a stopped domain without snapshots. Its volumes stay. */
void model__domain_unregister(struct model_apply *a, const Gantry__Domain *d);
/* Checks a specification. self: the domain that is changed; NULL: a new one. STATUS_BAD_DATA: it is invalid;
 * STATUS_EXISTS: its name or UUID is in use; STATUS_CONSTRAINT: it exceeds a limit, or fits no host. Also fails like
 * model__nic_check() or model__check_domain_volumes_usable(). */
int model__validate_domain_spec(struct model_apply *a, const Gantry__DomainSpec *spec, const Gantry__Domain *self);
/* The part of the check that needs no other objects: spec_check(), and whether some host knows the machine type and the
 * processor. STATUS_BAD_DATA: it is invalid; STATUS_CONSTRAINT: no host supports it. */
int model__validate_spec_fields(struct model_apply *a, const Gantry__DomainSpec *spec, const Gantry__Domain *self);
/* Checks the specification of a new domain whose volumes do not exist yet: those of the disks that is_new() selects.
 * Fails like model__validate_domain_spec(). */
int model__clone_check_spec(struct model_apply *a, const Gantry__DomainSpec *spec,
			    bool (*is_new)(const Gantry__Disk *disk));
/* Adds a checked volume of a new domain to the task, which waits for it. Takes ownership of the volume. */
void model__clone_add_volume(struct model_apply *a, const Gantry__Task *task, const Gantry__DomainSpec *spec,
			     Gantry__Volume *v);
/* Adds the new domain, after its volumes. It cannot start before they are ready. If that fails, the task removes
 * both. */
void model__clone_add_domain(struct model_apply *a, Gantry__Task *task, const Gantry__DomainSpec *spec, bool ha);

/* ---- model_clone.c */
/* Removes a domain that nobody uses, with the volumes that were created for it. */
void model__delete_domain_and_volumes(struct model_apply *a, const Gantry__Domain *d);
/* Cancels the task; complete clones stay. STATUS_CONSTRAINT: a domain that it restores runs already. */
int model__clone_cancel(struct model_apply *a, Gantry__Task *task);
void model__clone_subtask_ended(struct model_apply *a, Gantry__Task *part, Gantry__Domain *d);
/* Continues clones after a command that ended something they wait for. */
void model__advance_clones(struct model_apply *a);

/* ---- model_change.c */
/* Returns whether the drive has its ISO image; the host may have started the domain without it. */
bool model__has_cdrom_medium(const Gantry__Domain *d, const char *vdev);
void model__eject_missing_cdrom(struct model_apply *a, Gantry__Domain *d, const char *vdev);
/* Sets which drives are empty until their pool is available again. */
void model__set_unavailable_cdroms(struct model_apply *a, Gantry__Domain *d, char *const *vdevs, size_t n);
void model__on_hotplug_task_ended(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d);

/* ---- model_xenstore.c */
/* Return whether what an agent has reported has to be proposed. */
bool model__xenstore_report_is_due(const struct model *m, const Gantry__CmdXenstoreDataReport *c);
bool model__xenstore_request_is_due(const struct model *m, const Gantry__CmdXenstoreDomainRequest *c);

/* ---- model_edit.c */
/* Applies edits that waited for the domain to end, unless it still runs or continues from an image. d->spec and its
 * name keep their addresses. */
void model__apply_pending_edits(struct model_apply *a, Gantry__Domain *d);
/* For a domain that finds no host: returns true if it is smaller now (memory_demand_can_fall_back()). */
bool model__fall_back_to_smaller_size(struct model_apply *a, Gantry__Domain *d);
/* Applies each difference now or defers it, and appends its key to that list. *next loses what was used. */
void model__apply_or_defer_edits(struct model_apply *a, Gantry__Domain *d, Gantry__DomainSpec *next, struct buf *now,
				 struct buf *later);
/* Drops the pending edits that the domain has got in another way. */
void model__prune_pending_edits(Gantry__Domain *d);
/* Call it after setting this field of d->spec, so that neither a running change nor a pending edit undoes that. */
void model__keep_spec_field(Gantry__Domain *d, const char *name);
/* Call it before `changed` replaces d->spec, and model__prune_pending_edits() afterwards. */
void model__merge_change_into_edits(Gantry__Domain *d, const Gantry__DomainSpec *changed);
/* Refuses with STATUS_CONSTRAINT if `next` would be invalid after the change from d->spec to `changed`. */
int model__check_edits_fit_change(struct model_apply *a, const Gantry__Domain *d, const Gantry__DomainSpec *next,
				  const Gantry__DomainSpec *changed);
/* Refuses, with STATUS_CONSTRAINT, to detach this disk if the domain is protected: its volume could be deleted next. */
int model__refuse_protected_disk(struct model_apply *a, const Gantry__DomainSpec *spec, const Gantry__Disk *disk);
/* Records that the guest has ended in this way and is kept; "": it is not. */
void model__domain_set_preserved(struct model_apply *a, Gantry__Domain *d, const char *end);

/* ---- domain_state.c */
/* The owner loses the domain. confirmation: why it cannot write to the disks any more. */
void model__domain_clear_owner(struct model_apply *a, Gantry__Domain *d, Gantry__DomainState to, const struct why *why,
			       const char *confirmation);
/* An HA domain that should start on the dead host starts on any host. */
void model__on_start_target_host_died(struct model_apply *a, Gantry__Task *task, const char *host);
void model__set_failover_task_target(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d);
/* The domain's owner is confirmed dead. */
void model__domain_host_died(struct model_apply *a, Gantry__Domain *d, const struct why *why);

/* ---- model_ha.c */
/* Sets the default policy. Every domain has one. */
void model__set_default_ha_policy(Gantry__Domain *d);
/* Checks the policy (NULL: the default) and labels of a new domain. STATUS_BAD_DATA, STATUS_CONSTRAINT: invalid. */
int model__check_policy_and_labels(struct model_apply *a, const Gantry__DomainSpec *spec,
				   const Gantry__HaPolicy *policy, char *const *labels, size_t n_labels);
/* Gives them to the domain, after that check. */
void model__set_policy_and_labels(struct model_apply *a, Gantry__Domain *d, const Gantry__HaPolicy *policy,
				  char **labels, size_t n_labels);
bool model_is_ha_disarmed(const struct model *m);
/* Never returns NULL. */
Gantry__HaState *model__ensure_ha_state(struct model_apply *a);
/* Counts the death of the domain's host. Returns true if too many hosts have died with it. */
bool model__count_vm_host_crash(struct model_apply *a, Gantry__Domain *d);

/* ---- model_references.c */
void model__rename_domain_references(struct model_apply *a, const char *old, const char *name);
/* Gives a new domain the references to its UUID. */
void model__attach_domain_references(struct model_apply *a, Gantry__Domain *d);
/* Turns the references to a domain that is being deleted into its UUID. Rules forget one that has no backups. */
void model__detach_domain_references(struct model_apply *a, const Gantry__Domain *d);
/* Appends sentences that tell the user what that is going to do, each with the full stop before it. */
void model__describe_detached_references(const Gantry__ClusterModel *s, const Gantry__Domain *d, struct buf *ret);

/* ---- model_rules.c */
/* Removes a deleted domain or host (the other one is NULL) from all rules. */
void model__remove_from_placement_rules(struct model_apply *a, const char *domain, const char *host);
/* STATUS_CONSTRAINT: the host is the last one of a mandatory rule, whose domains would then start on any other. */
int model__check_rules_allow_host_removal(struct model_apply *a, const char *host);
/* Checks the labels of a domain or host. STATUS_BAD_DATA: they are invalid. */
int model__labels_check(struct model_apply *a, char *const *labels, size_t n);
/* Refuses with STATUS_CONSTRAINT if the labels would make those that an object has grow beyond LIMIT_LABELS. */
int model__labels_check_count(struct model_apply *a, const char *name, char *const *have, size_t n_have,
			      char *const *labels, size_t n);
void model__set_domain_labels(struct model_apply *a, Gantry__Domain *d, char *const *labels, size_t n);
