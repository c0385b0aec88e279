/* Hosts: their states and modes, what they have allocated, rolls. Shared within the model. */
#pragma once

#include "clusterd/core/model/model_internal.h"

/* ---- host_mode.c */
/* Starts a domain on its returned host if it was stopped or saved with that host and should start again. */
void model__autostart_domain(struct model_apply *a, Gantry__Domain *d, const Gantry__Host *h);
/* Cordons the host until it has booted again, unless it accepts no new domains already. */
void model__cordon_until_reboot(struct model_apply *a, Gantry__Host *h, char *reason);
/* Processes the identifier of the host's present boot. */
void model__on_host_booted(struct model_apply *a, Gantry__Host *h, const char *boot);
/* Starts the domains that wait for this host. */
void model__autostart_host_domains(struct model_apply *a, const Gantry__Host *h);
/* Starts the domains whose host returned during a task on them or their volumes, if that has ended. */
void model__begin_deferred_autostarts(struct model_apply *a);
/* The host has left again: starts that had not begun are cancelled and the domains wait for it as before. */
void model__cancel_host_autostarts(struct model_apply *a, const Gantry__Host *h);
/* Returns whether a domain, or the memory of one, is on the host or on its way there. */
bool model_host_has_domains(const struct model *m, const Gantry__Host *h);
/* Returns whether the host has neither domains nor QEMU processes that the cluster does not know. */
bool model_is_host_drained(const struct model *m, const Gantry__Host *h);
/* Ends the mode ASLEEP after the host has joined again, or was never off. */
void model__on_host_woken(struct model_apply *a, Gantry__Host *h);

/* ---- host_home.c */
/* Removes the host as the home to which domains are to be moved back. */
void model__clear_home_host(struct model_apply *a, const char *host);

/* ---- host_probation.c */
/* The boot of the host that the model knows has ended. Unless that was planned, it counts as a failure. */
void model__note_end_of_boot(struct model_apply *a, Gantry__Host *h);
/* Begins the probation for that failure, if the host is online. */
void model__begin_due_probation(struct model_apply *a, Gantry__Host *h);
/* Ends the probation; the next one is as short as a first one. */
void model__forgive_host_failures(struct model_apply *a, Gantry__Host *h);

/* ---- model_host_role.c */
bool model__is_at_corosync_host_limit(const struct model_apply *a);
/* For a member that is about to leave. STATUS_RETRY: no other member has fetched the key of a new CA yet. */
int model__check_ca_key_is_shared(struct model_apply *a, const Gantry__Host *h);

/* ---- model_links.c */
/* Forgets what a host that is dead has reported about its links. */
void model__clear_link_faults(struct model_apply *a, Gantry__Host *h);

/* ---- model_hosts.c */
/* Releases everything that a host used after its death is confirmed. */
void model__host_died(struct model_apply *a, Gantry__Host *h, Gantry__ReasonCode code, const char *confirmation);

/* ---- model_disk_fence.c */
/* Returns a host that is fenced by the disks of this pool, or NULL. */
const Gantry__Host *model__find_host_using_fence_pool(const struct model *m, const char *pool);
/* Returns whether the disks of its pools keep the host out. They would accept its writes again without the fence
 * device. */
bool model__is_host_disk_fenced(const Gantry__Host *h);
/* STATUS_CONSTRAINT: the host is being fenced, and the command drops a pool of its devices. The agents would clear that
 * disk while the running attempt confirms the fencing. */
int model__check_disk_fence_kept(struct model_apply *a, const Gantry__Host *h, const Gantry__CmdFenceSet *c);
/* Checks the pools of a fence device that fences by disk. STATUS_BAD_DATA: it names none; STATUS_NO_SUCH: one is
 * unknown; STATUS_CONSTRAINT: one is not on iSCSI. */
int model__check_disk_fence(struct model_apply *a, const Gantry__Host *h, const Gantry__FenceDevice *d);
void model__add_disk_fence_goals(const struct model *m, Gantry__AgentGoals *goals);

/* Returns whether the host is expected to go off. */
static inline bool model_is_planned_outage(const Gantry__Host *h)
{
	return h->mode == MODE(MAINTENANCE) || h->mode == MODE(ASLEEP) || h->mode_until_boot;
}
/* Returns whether the host accepts no new domains, in any mode. */
static inline bool model_is_host_cordoned(const Gantry__Host *h)
{
	return h->mode != GANTRY__HOST_MODE__HOST_MODE_ACTIVE && !MUTANT(cordon_forgotten);
}
/* Returns whether a rolling maintenance has set the host's mode, and nobody else since. */
static inline bool model_is_host_held_by_roll(const Gantry__Host *h)
{
	return h->drain && h->drain->by_roll;
}
/* Returns whether the host is about to boot, so that its domains cannot wait for anything. */
static inline bool model_is_host_going_down(const Gantry__Host *h)
{
	return h->mode_until_boot || (h->drain && h->drain->going_down);
}
/* Returns whether the host is off to save power, or on its way there or back. */
static inline bool model_is_host_in_standby(const Gantry__Host *h)
{
	return h->mode == GANTRY__HOST_MODE__HOST_MODE_ASLEEP;
}
/* Returns whether the host's first fence devices switch it off and on. A watchdog cannot switch a host on, and a disk
 * can do neither. */
static inline bool model_host_has_power_control(const Gantry__Host *h)
{
	for (size_t i = 0; i < h->n_fence && h->fence[i]->level == h->fence[0]->level; i++)
		if (model_str_equal(h->fence[i]->agent, MODEL_WATCHDOG_DEVICE) ||
		    model_str_equal(h->fence[i]->agent, MODEL_DISK_DEVICE))
			return false;
	return h->n_fence;
}
/* Returns the command of clusterctl that ends the mode: "uncordon", "return". */
static inline const char *model_host_mode_exit_cli_verb(const Gantry__Host *h)
{
	return h->mode == GANTRY__HOST_MODE__HOST_MODE_CORDONED ? "uncordon" : "return";
}

/* ---- model_fencing.c */
/* Lets the leader switch the host on once it is dead, unless it should stay off. */
void model__schedule_power_on(struct model_apply *a, Gantry__Host *h);
/* Records how the host's fence devices have failed. failure: empty if they have not. */
void model__set_fence_conditions(struct model_apply *a, Gantry__Host *h, const char *failure, bool unavailable);

/* ---- model_roll.c */
/* Returns whether a roll is in progress or paused. */
bool model_rolling_maint_is_active(const struct model *m);
/* Returns the i-th host in hand, or NULL if it was removed, there are fewer, or the roll has ended. */
Gantry__Host *model_rolling_maint_host(const struct model *m, size_t i);
/* Writes their names, as far as they fit, and returns buf. */
#define ROLL_NAMES_MAX 256
const char *model_rolling_maint_host_names(const Gantry__Roll *roll, char *buf, size_t size);
/* Returns whether the i-th host has rebooted for the roll, or was removed. */
bool model_rolling_maint_host_rebooted(const struct model *m, size_t i);
/* Returns whether the host is missing because a roll reboots it. */
bool model_rolling_maint_is_rebooting(const struct model *m, const Gantry__Host *h);
/* Below LEVEL_1_1, rewrites a requested drain so that leaders of both releases stop domains only if it allows that. */
void model_adapt_drain_to_level(const struct model *m, Gantry__HostDrain *drain, bool until_boot);
/* Returns whether a roll is bringing the host's domains back. */
bool model_rolling_maint_is_returning(const struct model *m, const char *host);
/* Returns the task's domain if the roll (which must exist) has failed to bring it back by this task, and it has not
 * moved since; otherwise NULL. */
Gantry__Domain *model_rolling_maint_failed_return(const struct model *m, const Gantry__Task *task);
/* Copies the names of the administrator's steps. */
void model__set_maintenance_steps(Gantry__Host *h, const Gantry__Host *reported);
/* Returns the work of the roll on this host, or NULL. The caller owns the message, the model its contents. */
Gantry__MaintenanceGoal *model__build_host_maintenance_goal(const struct model *m, const char *host);
/* Returns the command that the agent's report requires, or NULL. reported: may be NULL. The caller owns it. */
Gantry__CmdRollReport *model__build_maintenance_result_cmd(const struct model *m, const char *host,
							   const Gantry__MaintenanceReport *reported);

/* Sums of allocated resources. Not part of the state. */
struct model_use {
	bool valid;
	struct {
		uint64_t memory[HUGE_PAGES_KINDS];
		uint32_t vcpus, domains;
	} host[LIMIT_HOSTS]; /* in the order of state->hosts */
};

/* ---- host_allocation.c */
/* Discards the sums after the hosts have changed. They are counted again when needed. */
void model__invalidate_host_allocs(const struct model *m);
/* Updates the sums when a host gets or loses a domain (owned) or the capacity for a migration. */
void model__add_host_allocation(const struct model *m, const char *host, const Gantry__Domain *d, bool owned);
void model__remove_host_allocation(const struct model *m, const char *host, const Gantry__Domain *d, bool owned);
void model__set_ballooned(const struct model *m, Gantry__Domain *d, bool ballooned);
/* Memory: only of domains with this page size. */
void model__host_allocation(const struct model *m, const char *host, Gantry__HugePages pages, uint64_t *ret_memory,
			    uint32_t *ret_vcpus, uint32_t *ret_domains);

/* ---- model.c */
struct model_use *model__resource_accounting_new(void);

/* ---- model_self_fence.c */
/* Is called after a change that its agent has to know before its watchdog's timeout counts again. */
void model__await_self_fence_goal(struct model_apply *a, Gantry__Host *h);
/* NULL below LEVEL_1_1. It refers to the model's strings. */
Gantry__SelfFenceGoal *model__borrow_self_fence_goal(const struct model *m, const char *host);
void model__free_self_fence_goal(Gantry__SelfFenceGoal *goal);
