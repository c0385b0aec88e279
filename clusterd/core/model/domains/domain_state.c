#include <assert.h>
#include <stdio.h>

#include "clusterd/core/model/domains/device_choice.h"
#include "clusterd/core/model/domains/memory_demand.h"
#include "clusterd/core/model/domains/model_run.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/hosts/host_health.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/migrations/peers.h"
#include "clusterd/core/model/domains/placement.h"
#include "clusterd/core/model/hosts/host_qemu.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/cluster/condition.h"
#include "lib/spec/spec.h"

void model__domain_clear_owner(struct model_apply *a, Gantry__Domain *d, Gantry__DomainState to, const struct why *why,
			       const char *confirmation)
{
	Gantry__Task *memory = d->memory_task_id ? model_task(a->m, d->memory_task_id) : NULL;
	const Gantry__Host *h = model_host(a->m, d->host);

	assert(*d->host);
	model__mark_replicas_if_unclean_stop(a, d->spec, to == DOM(STOPPED) && h && h->state != HOST(DEAD));
	model__invalidate_disk_leases(a, d, d->spec);
	model__run_end(a, d);
	device_clear_domain_assignments(d->spec);
	if (memory)
		model__task_end(a, memory, TASK(CANCELLED), WHY(a, DOMAIN_STOPPED));
	pb_set_string(&d->previous_host, d->host);
	pb_set_string(&d->previous_confirmation, MUTANT(lease_without_confirmation) ? "" : confirmation);
	pb_set_string(&d->evicted, NULL);
	pb_set_string(&d->kept, NULL);
	pb_set_string(&d->home, NULL);
	d->up_since_ms = 0;
	model__set_domain_state(a, d, to, "", d->generation, why);
	d->disks_only = false;
	model__raise_generation_to_floor(a, d);
	model__apply_pending_edits(a, d);
}

/* ---- the end of a run ------------------------------------------------------- */

/* Returns whether the task continues until the domain runs, even if a start fails. */
static bool task_awaits_domain_start(const Gantry__Task *task)
{
	return task->on_disks || (model__domain_state_completes_task(task, DOM(PAUSED)) &&
				  model__domain_state_completes_task(task, DOM(RUNNING)));
}

/* Fails the domain's task, unless it is one that starts the domain. */
static void fail_domain_task_unless_start(struct model_apply *a, Gantry__Domain *d, bool starts_go_on,
					  const struct why *why)
{
	Gantry__Task *task = model_domain_task(a->m, d);

	if (!task || (starts_go_on && task_awaits_domain_start(task)))
		return;
	if (task->kind == KIND(MIGRATE))
		model__log_event(a, ERROR, "domain", d->spec->name, "migration-failed",
				 "task %llu, migration from %s to %s aborted: %s", (unsigned long long)task->id,
				 task->source, task->destination, why->text);
	model__task_end(a, task, TASK(FAILED), why);
}

/* Stops the domain until a user starts it again. */
static void stop_domain_without_restart(struct model_apply *a, Gantry__Domain *d, Gantry__DomainState to,
					const struct why *why, const char *confirmation)
{
	fail_domain_task_unless_start(a, d, false, why);
	d->goal = GOAL(STOPPED);
	model__domain_clear_owner(a, d, to, why, confirmation);
}

static void stop_domain_for_restart(struct model_apply *a, Gantry__Domain *d, const struct why *why,
				    const char *confirmation)
{
	bool paused = d->state == DOM(PAUSED) && d->goal == GOAL(PAUSED);

	fail_domain_task_unless_start(a, d, true, why);
	model__domain_clear_owner(a, d, DOM(WAITING), why, confirmation);
	/* The domain will be paused again after its start. */
	if (paused)
		model__log_event(a, ERROR, "domain", d->spec->name, "domain-memory-lost",
				 "%s; it was paused, and its memory state is lost: it boots when it is unpaused",
				 why->text);
	else
		model__log_event(a, WARNING, "domain", d->spec->name, "domain-restarting", "%s; it is being restarted",
				 why->text);
}

/* Returns why the domain ended. Its agent reports only that it was powered off, which is also the end of a save or of a
 * shutdown that took too long. */
static const struct why *domain_stop_reason(struct model_apply *a, const Gantry__Domain *d, const Gantry__Task *task,
					    const struct why *reported)
{
	bool waits = d->ha || d->spec->autostart || model_saved_image_of_domain(a->m, d);

	if (d->ended_by_host)
		return waits ? WHY(a, HOST_DRAINED_WAITS, d->host) : WHY(a, HOST_DRAINED, d->host);
	if ((task && task->kind == KIND(SAVE)) || (d->disks_only && task && task->disks_done))
		return WHY_TEXT(a, "");
	if (model_str_equal(d->stop_how, "destroy"))
		return WHY(a, DESTROYED);
	return reported;
}

static void on_requested_domain_stop(struct model_apply *a, Gantry__Domain *d, const struct why *reported,
				     const char *confirmation)
{
	Gantry__Task *task = model_domain_task(a->m, d);
	const struct why *why = domain_stop_reason(a, d, task, reported);
	bool had_guest = !d->disks_only;
	bool goes_on = task && !task->on_disks && a->kinds[task->kind].stopped,
	     done = task && (model__domain_state_completes_task(task, DOM(STOPPED)) || task->disks_done);

	if (task && !goes_on)
		model__task_end(a, task, done ? TASK(DONE) : TASK(CANCELLED), why);
	model__domain_clear_owner(a, d, DOM(STOPPED), why, confirmation);
	if (had_guest)
		model__log_event(a, INFO, "domain", d->spec->name, "domain-stopped", "%s is stopped%s%s", d->spec->name,
				 *why->text ? ": " : "", why->text);
	if (goes_on)
		a->kinds[task->kind].stopped(a, task, d);
}

/* Returns why it is not restarted again. */
static const struct why *restart_limit_reached_reason(struct model_apply *a, const Gantry__Domain *d,
						      const struct why *last)
{
	if (d->restart_failures == 1)
		return WHY_AND(a, last, NEVER_RESTARTED, d->spec->name);
	return WHY_AND(a, last, RESTARTED_OFTEN, NUMBER(a, d->restart_failures - 1));
}

/* Restarts the domain by its policy: so many times in a row on one host, as many on others, then no more. A
 * sufficiently long run resets the count. */
static void restart_domain_by_policy(struct model_apply *a, Gantry__Domain *d, const struct why *why,
				     const char *confirmation)
{
	if (d->state != DOM(STARTING) &&
	    a->cmd->time_ms >= (d->up_since_ms ?: d->state_since_ms) + LIMIT_RESTART_STEADY_MS) {
		d->restart_failures = 0;
		pb_set_string(&d->crashed_on, NULL);
	}
	d->restart_failures++;
	/* The cause may be the host. */
	if (d->restart_failures == d->policy->restarts + 1)
		pb_set_string(&d->crashed_on, d->host);
	if (d->restart_failures <= 2 * d->policy->restarts) {
		stop_domain_for_restart(a, d, why, confirmation);
		return;
	}
	why = restart_limit_reached_reason(a, d, why);
	stop_domain_without_restart(a, d, DOM(FAILED), why, confirmation);
	model__log_event(a, ERROR, "domain", d->spec->name, "domain-failed", "%s", why->text);
}

static bool lifecycle_action_restarts(Gantry__LifecycleAction action, bool by_default)
{
	switch (action) {
	case GANTRY__LIFECYCLE_ACTION__LIFECYCLE_DEFAULT:
		return by_default;
	case GANTRY__LIFECYCLE_ACTION__LIFECYCLE_RESTART:
	case GANTRY__LIFECYCLE_ACTION__LIFECYCLE_RENAME_RESTART:
	case GANTRY__LIFECYCLE_ACTION__LIFECYCLE_COREDUMP_RESTART:
	case GANTRY__LIFECYCLE_ACTION__LIFECYCLE_SOFT_RESET:
		return true;
	default:
		return false;
	}
}

/* The domain crashed or hung. */
static void on_domain_crashed(struct model_apply *a, Gantry__Domain *d, Gantry__LifecycleAction action,
			      const struct why *why, const char *confirmation)
{
	if (lifecycle_action_restarts(action, d->ha)) {
		restart_domain_by_policy(a, d, why, confirmation);
		return;
	}
	stop_domain_without_restart(a, d, DOM(CRASHED), why, confirmation);
	model__log_event(a, ERROR, "domain", d->spec->name, "domain-crashed", "%s", why->text);
}

/* The cluster ended the domain on its host, to continue it elsewhere or later. */
static void on_domain_evicted(struct model_apply *a, Gantry__Domain *d, const char *confirmation)
{
	const struct why *why = d->why ? WHY_OF(a, d) : WHY_TEXT(a, d->evicted);

	/* The leader evicts only HA domains and those with devices; this one has lost its memory (model_migrate.c). */
	if (!d->ha && !d->spec->n_held) {
		stop_domain_without_restart(a, d, DOM(CRASHED), why, confirmation);
		model__log_event(a, ERROR, "domain", d->spec->name, "domain-crashed",
				 "%s; it is not HA: start it manually", why->text);
		return;
	}
	fail_domain_task_unless_start(a, d, true, why);
	model__domain_clear_owner(a, d, DOM(WAITING), why, confirmation);
	model__log_event(a, INFO, "domain", d->spec->name, "domain-restarting",
			 "%s has stopped on %s, and is restarted as soon as a host can run it", d->spec->name,
			 d->previous_host);
}

/* Each of its reboots needs a new QEMU. Only a series of short runs counts against its restart policy. */
static void reboot_domain_with_bootloader(struct model_apply *a, Gantry__Domain *d, const char *confirmation)
{
	const struct why *why = WHY(a, GUEST_ENDED, d->spec->name, d->host, "it reboots with the kernel on its disk");

	if (d->state == DOM(STARTING) || a->cmd->time_ms < d->state_since_ms + LIMIT_BOOT_STEADY_MS) {
		restart_domain_by_policy(a, d, why, confirmation);
		return;
	}
	d->restart_failures = 0;
	fail_domain_task_unless_start(a, d, true, why);
	model__domain_clear_owner(a, d, DOM(WAITING), why, confirmation);
	model__log_event(a, INFO, "domain", d->spec->name, "domain-restarting", "%s", why->text);
}

static void on_domain_stopped_by_guest(struct model_apply *a, Gantry__Domain *d, bool reboot, const char *reported,
				       const char *confirmation)
{
	const struct why *why = *reported ? WHY(a, GUEST_ENDED, d->spec->name, d->host, reported)
					  : WHY(a, GUEST_SHUT_DOWN, d->spec->name, d->host);

	if (reboot && spec_has_bootloader(d->spec) && lifecycle_action_restarts(d->spec->on_reboot, true)) {
		reboot_domain_with_bootloader(a, d, confirmation);
		return;
	}
	model__log_event(a, INFO, "domain", d->spec->name, "domain-shutdown", "%s", why->text);
	if (reboot ? lifecycle_action_restarts(d->spec->on_reboot, true)
		   : lifecycle_action_restarts(d->spec->on_poweroff, false))
		restart_domain_by_policy(a, d, why, confirmation);
	else
		stop_domain_without_restart(a, d, DOM(STOPPED), why, confirmation);
}

/* The host ended the domain (self-fence or restart), not its guest or a user. */
static void on_domain_stopped_by_host(struct model_apply *a, Gantry__Domain *d, const char *reported,
				      const char *confirmation)
{
	const struct why *why = *reported ? WHY(a, ENDED, d->spec->name, d->host, reported)
					  : WHY(a, ENDED_BY_HOST, d->spec->name, d->host);
	bool had_guest = !d->disks_only;
	const Gantry__Host *h;

	if (d->ha) {
		stop_domain_for_restart(a, d, why, confirmation);
		return;
	}
	stop_domain_without_restart(a, d, DOM(STOPPED), why, confirmation);
	if (!had_guest)
		return;
	d->ended_by_host = true;
	model__log_event(a, WARNING, "domain", d->spec->name, "domain-stopped",
			 "%s; it is not HA, so it is not restarted", why->text);
	h = model_host(a->m, d->last_host);
	if (h)
		model__autostart_domain(a, d, h);
}

/* Returns whether HA boots the domain because its host has returned, or has not in time. That is retried like a
 * failover. */
static bool is_ha_autostart(const Gantry__Domain *d, const Gantry__Task *task)
{
	return d->ha && task && task->kind == KIND(START) && task->with_host;
}

/* The same for the restore of its saved memory. The task stays, because it names the image. */
static bool is_ha_resume(const struct model *m, const Gantry__Domain *d, const Gantry__Task *task)
{
	return d->ha && task && task->kind == KIND(RESTORE) && task->with_host && model_feature_level(m) >= LEVEL_1_1;
}

/* No host could start the domain. A start that a user has just requested fails; HA domains that ran before are tried
 * again from time to time by the manager. */
static void give_up_domain_start(struct model_apply *a, Gantry__Domain *d, const struct why *why)
{
	Gantry__Task *task = model_domain_task(a->m, d);

	if (is_ha_resume(a->m, d, task) && d->goal != GOAL(STOPPED)) {
		KEEP_WHY(task, why);
		task = NULL;
	}
	if (model_task_starts_domain(task) && !is_ha_autostart(d, task))
		d->goal = GOAL(STOPPED);
	if (task)
		model__task_end(a, task, TASK(FAILED), why);
	model__log_event(a, ERROR, "domain", d->spec->name, "domain-failed", "%s%s", why->text,
			 d->goal == GOAL(STOPPED) ? "" : "; the start will be retried");
}

static void on_domain_start_failed(struct model_apply *a, Gantry__Domain *d, const char *reported,
				   const char *confirmation)
{
	Gantry__Task *task = model_domain_task(a->m, d);
	const bool resumes = is_ha_resume(a->m, d, task);

	if (resumes || is_ha_autostart(d, task))
		pb_set_string(&task->destination, NULL);
	/* A user who has asked for the restore learns of its failure at once; the domain remains saved. */
	bool restoring = model_saved_image_to_restore(a->m, d), on_disks = task && task->on_disks && !task->disks_done;
	bool bound = (restoring && !on_disks && !resumes) || (model_task_starts_domain(task) && *task->destination);
	const struct why *why = on_disks ? WHY(a, DISKS_FAILED, d->spec->name, d->host, reported)
					 : WHY(a, START_FAILED, d->spec->name, d->host, reported);

	if (restoring && !on_disks)
		why = WHY_AND(a, why, DISCARD_INSTEAD, d->spec->name);
	d->start_failures++;
	pb_set_string(&d->failed_on, d->host);
	fail_domain_task_unless_start(a, d, true, why);
	if (d->start_failures < LIMIT_START_TRIES && !bound) {
		model__domain_clear_owner(a, d, DOM(WAITING), why, confirmation);
		model__log_event(a, WARNING, "domain", d->spec->name, "domain-start-failed",
				 "%s; another host is tried", why->text);
		return;
	}
	model__domain_clear_owner(a, d, (restoring && !resumes) || on_disks ? DOM(STOPPED) : DOM(FAILED), why,
				  confirmation);
	give_up_domain_start(a, d, why);
}

/* The owner no longer runs the domain. Returns true if another cluster may run it: it is then stopped without any
 * restart, and its task stays (docs/internals/peers.md). */
static bool handle_domain_stop_in_doubt(struct model_apply *a, Gantry__Domain *d, const char *confirmation)
{
	const Gantry__Task *task = model_domain_task(a->m, d);

	if (!peer_migration_in_doubt(task) || MUTANT(doubt_ends_with_guest))
		return false;
	d->goal = GOAL(STOPPED);
	model__domain_clear_owner(a, d, DOM(STOPPED), WHY(a, IN_DOUBT, d->spec->name, task->remote->peer, confirmation),
				  confirmation);
	model__log_event(a, WARNING, "domain", d->spec->name, "migration-in-doubt", "%s", WHY_OF(a, d)->text);
	model__mark_host_dirty(a);
	return true;
}

/* Three hosts in a row died with it; a fourth is not risked. */
static void quarantine_domain(struct model_apply *a, Gantry__Domain *d, const char *confirmation)
{
	const struct why *why;
	struct buf hosts = {0};

	for (size_t i = 0; i < d->n_deaths; i++)
		buf_printf(&hosts, "%s%s", i ? ", " : "", d->deaths[i]);
	why = WHY(a, QUARANTINED, buf_str(&hosts), d->spec->name);
	buf_free(&hosts);
	d->quarantined = true;
	stop_domain_without_restart(a, d, DOM(FAILED), why, confirmation);
	model__log_event(a, ERROR, "domain", d->spec->name, "domain-quarantined", "%s: %s", d->spec->name, why->text);
}

void model__on_start_target_host_died(struct model_apply *a, Gantry__Task *task, const char *host)
{
	const Gantry__Domain *d = model_domain_by_uuid(a->m, task->domain_uuid);

	if (!d || !d->ha || !model_str_equal(task->destination, host))
		return;
	pb_set_string(&task->destination, NULL);
	/* This applied to the previous host only. */
	task->to_cordoned = false;
}

void model__set_failover_task_target(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d)
{
	(void)a;
	pb_set_string(&task->destination, d->host);
}

void model__domain_host_died(struct model_apply *a, Gantry__Domain *d, const struct why *why)
{
	Gantry__Task *task = model_domain_task(a->m, d);
	const char *confirmation = why->text;
	char host[LIMIT_NAME_CHARS + 1];

	if (handle_domain_stop_in_doubt(a, d, confirmation))
		return;
	snprintf(host, sizeof(host), "%s", d->host);
	/* The guest had ended and only its memory was kept. */
	if (!model_str_empty(d->kept))
		d->goal = GOAL(STOPPED);
	if (d->goal != GOAL(STOPPED) && !d->disks_only)
		model__incident_domain_lost(a, d);
	if (d->goal == GOAL(STOPPED)) {
		on_requested_domain_stop(a, d, why, confirmation);
	} else if (d->ha && !d->disks_only && model__count_vm_host_crash(a, d)) {
		quarantine_domain(a, d, confirmation);
	} else if (d->ha || model_task_starts_domain(task)) {
		/* The image with its memory, or its disks, can be used by any other host. */
		if (task && (task->kind == KIND(RESTORE) || task->on_disks))
			pb_set_string(&task->destination, NULL);
		fail_domain_task_unless_start(a, d, true, why);
		model__domain_clear_owner(a, d, DOM(WAITING), why, confirmation);
		model__log_event(a, WARNING, "domain", d->spec->name, "domain-lost",
				 "%s went down: %s; HA restarts it on another host", d->spec->name, confirmation);
		if (!d->task_id) {
			Gantry__Task *failover = model__task_new(a, KIND(FAILOVER), d);

			pb_set_string(&failover->source, host);
		}
	} else {
		why = d->spec->autostart ? WHY_AND(a, why, WAITS_FOR_HOST) : WHY_AND(a, why, NOT_HA);
		stop_domain_without_restart(a, d, DOM(STOPPED), why, confirmation);
		d->ended_by_host = true;
		model__log_event(a, ERROR, "domain", d->spec->name, "domain-lost", "%s went down: %s", d->spec->name,
				 why->text);
	}
}

/* ---- commands of the leader --------------------------------------------------- */

/* decided_at: the domain's generation at the time of the leader's decision. */
static int check_placement_still_current(struct model_apply *a, const Gantry__Domain *d, const char *uuid,
					 uint64_t decided_at)
{
	if (!d)
		return model__refuse(a, STATUS(NO_SUCH), "no domain '%s'", uuid);
	if (decided_at != d->generation)
		return model__refuse(a, STATUS(RETRY),
				     "domain '%s': decided at generation %llu, which is not the present one (%llu)",
				     d->spec->name, (unsigned long long)decided_at, (unsigned long long)d->generation);
	if (!model_domain_needs_placement(d))
		return model__refuse(a, STATUS(RETRY), "domain '%s' is %s and must not be started now", d->spec->name,
				     model__domain_state_string(d->state));
	return 0;
}

static void warn_of_start(struct model_apply *a, const Gantry__Domain *d, Gantry__Task *task, const char *kind,
			  const char *text)
{
	if (task)
		model__task_add_note(a, task, WARNING, "%s", text);
	else
		model__log_event(a, WARNING, "domain", d->spec->name, kind, "%s", text);
}

static void warn_of_poor_host(struct model_apply *a, const Gantry__Domain *d, const Gantry__Host *h, Gantry__Task *task)
{
	char fault[HOST_HEALTH_CHARS], text[2 * LIMIT_NAME_CHARS + HOST_HEALTH_CHARS + 64];

	if (host_health_find_fault(h, d->spec, NULL, fault)) {
		snprintf(text, sizeof(text), "%s starts on %s, which is degraded: %s", d->spec->name, h->name, fault);
		warn_of_start(a, d, task, "domain-on-degraded-host", text);
	}
	/* A cluster whose hosts all have 'accel: tcg' needs no warning. */
	if (host_qemu_emulates_unasked(h, d->spec) &&
	    (host_qemu_any_has_kvm(a->m) ||
	     condition_find(h->conditions, h->n_conditions, CONDITION(HOST_KVM_UNAVAILABLE)))) {
		snprintf(text, sizeof(text), "%s has no KVM, so %s is emulated and many times slower", h->name,
			 d->spec->name);
		warn_of_start(a, d, task, "domain-emulated", text);
	}
}

int model__domain_place(struct model_apply *a, const Gantry__CmdDomainPlace *c)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, c->uuid);
	const Gantry__Host *h = model_host(a->m, c->host);
	Gantry__Task *task;
	const char *obstacle;
	char text[256];
	bool disks_only;
	int rc = check_placement_still_current(a, d, c->uuid, c->generation - 1);

	if (rc)
		return rc;
	if (!h)
		return model__refuse(a, STATUS(NO_SUCH), "domain '%s': no host '%s'", d->spec->name, c->host);
	task = model_domain_task(a->m, d);
	disks_only = task && task->stays_stopped;
	obstacle = task && task->to_cordoned ? NULL : placement_cordon_reason(h, text, sizeof(text));
	if (!obstacle)
		obstacle = disks_only ? placement_incompatibility(a->m, h, d->spec, text, sizeof(text))
				      : placement_domain_blocker(a->m, h, d->spec, text, sizeof(text));
	if (obstacle)
		return model__refuse(a, STATUS(CONSTRAINT), "domain '%s' cannot be placed on %s: %s", d->spec->name,
				     h->name, obstacle);
	/* Domains without an owner have a confirmation already (model__domain_clear_owner); the leader may provide a
	 * better text. */
	assert(!*d->host);
	if (*c->confirmation)
		pb_set_string(&d->previous_confirmation, c->confirmation);
	d->disks_only = disks_only;
	device_clear_domain_assignments(d->spec);
	if (!disks_only) {
		model__mark_backups_outdated(d);
		model__run_begin(a, d, h);
		/* The virtual hardware stays the same from a start on, also after a migration or a restore. */
		if (!model_saved_image_to_restore(a->m, d)) {
			d->spec->spare_vcpu = d->spec->xenstore_port = true;
			d->spec->nic_queues = spec_nic_queues_at_boot(d->spec);
		}
		devices_assign_to_domain(a->m, h, d->spec, !model_saved_image_to_restore(a->m, d), text, sizeof(text));
	}
	model__set_domain_state(a, d, DOM(STARTING), h->name, c->generation, WHY_TEXT(a, c->reason));
	model__log_event(a, INFO, "domain", d->spec->name, "domain-placed",
			 disks_only ? "%s is assigned to %s to work on its disks: %s" : "%s starts on %s: %s",
			 d->spec->name, h->name, c->reason);
	if (!disks_only)
		warn_of_poor_host(a, d, h, task);
	if (task && a->kinds[task->kind].placed)
		a->kinds[task->kind].placed(a, task, d);
	return 0;
}

int model__domain_wait(struct model_apply *a, const Gantry__CmdDomainWait *c)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, c->uuid);
	Gantry__Task *task;
	const struct why *why;
	bool held = d && d->start_held && c->held && d->generation == c->generation;
	int rc = held ? 0 : check_placement_still_current(a, d, c->uuid, c->generation);

	if (rc)
		return rc;
	if (d->state != (held ? DOM(STARTING) : DOM(WAITING)))
		return model__refuse(a, STATUS(RETRY), "domain '%s' is %s, not waiting", d->spec->name,
				     model__domain_state_string(d->state));
	if (!c->held && model__fall_back_to_smaller_size(a, d))
		return 0;
	task = model_domain_task(a->m, d);
	if (!c->held && (d->start_failures || !model_str_empty(d->crashed_on))) {
		why = WHY_AND(a, WHY_OF(a, d), NO_OTHER_HOST, c->reason);
		if (!d->start_failures)
			d->goal = GOAL(STOPPED);
		model__set_domain_state(a, d, task && task->stays_stopped ? DOM(STOPPED) : DOM(FAILED), "",
					d->generation, why);
		give_up_domain_start(a, d, why);
		return 0;
	}
	if (model_str_equal(d->reason, c->reason))
		return 0;
	model__set_domain_state(a, d, d->state, d->host, d->generation, WHY_TEXT(a, c->reason));
	/* Users who watch the task see what it waits for. */
	if (task && (!held || model_task_starts_domain(task)))
		KEEP_WHY(task, WHY_TEXT(a, c->reason));
	model__log_event(a, WARNING, "domain", d->spec->name, "domain-waiting", "%s is waiting to start: %s",
			 d->spec->name, c->reason);
	return 0;
}

/* ---- reports of the owner --------------------------------------------------------- */

static void on_domain_reported_ready(struct model_apply *a, Gantry__Domain *d)
{
	if (d->ready)
		return;
	d->ready = true;
	d->ready_ms = a->cmd->time_ms;
	if (d->policy->ready_by != GANTRY__READY_BY__READY_BY_RUNNING)
		model__log_event(a, INFO, "domain", d->spec->name, "domain-ready", "%s is ready", d->spec->name);
}

static void on_domain_reported_stalled(struct model_apply *a, Gantry__Domain *d, bool still, const char *reason)
{
	if (still && !d->still)
		model__log_event(a, WARNING, "domain", d->spec->name, "domain-stands-still", "%s on %s: %s",
				 d->spec->name, d->host, reason);
	d->still = still;
}

static void log_domain_pause_event(struct model_apply *a, const Gantry__Domain *d, const Gantry__CmdDomainReport *c)
{
	const char *name = d->spec->name;

	if (c->restarting)
		model__log_event(a, INFO, "domain", name, "domain-paused", "%s is rebooting", name);
	else
		model__log_event(a, d->goal == GOAL(PAUSED) ? INFO : WARNING, "domain", name, "domain-paused",
				 "%s is paused%s%s", name, *c->reason ? ": " : "", c->reason);
}

static void on_domain_reported_alive(struct model_apply *a, Gantry__Domain *d, const Gantry__CmdDomainReport *c)
{
	Gantry__Task *task = model_domain_task(a->m, d);
	Gantry__DomainState from = d->state, to = c->state;
	const char *name = d->spec->name;
	bool restarted = d->restarting;
	/* For example, a volume cannot grow because its pool is full. */
	bool other_reason =
		from == DOM(PAUSED) && d->goal == GOAL(RUNNING) && *c->reason && !model_str_equal(d->reason, c->reason);

	model__set_domain_state(a, d, to, d->host, d->generation, WHY_TEXT(a, c->reason));
	d->restarting = c->restarting;
	d->stall_cause = c->stall_cause;
	if (from == DOM(STARTING)) {
		d->starts++;
		d->start_failures = 0;
		d->up_since_ms = a->cmd->time_ms;
		pb_set_string(&d->failed_on, NULL);
		pb_set_string(&d->crashed_on, NULL);
		pb_set_string(&d->stop_how, NULL);
		model__log_event(a, INFO, "domain", name, "domain-started", "%s runs on %s", name, d->host);
		model__incident_domain_recovered(a, d);
		model__consume_saved_image_on_start(a, d);
		if (task && task_awaits_domain_start(task)) {
			pb_set_string(&task->destination, d->host);
			model__task_end(a, task, TASK(DONE), NULL);
			task = NULL;
		}
	} else if (to == DOM(PAUSED) && (from != to || other_reason)) {
		log_domain_pause_event(a, d, c);
	} else if (from != to) {
		model__log_event(a, INFO, "domain", name, "domain-unpaused",
				 restarted ? "%s has restarted: its guest boots" : "%s was resumed", name);
	}
	if (task && model__domain_state_completes_task(task, to))
		model__task_end(a, task, TASK(DONE), NULL);
}

static void on_domain_reported_stopped(struct model_apply *a, Gantry__Domain *d, const Gantry__CmdDomainReport *c)
{
	char confirmation[ERR_TEXT_MAX];
	const Gantry__Host *home = model_str_equal(d->home, d->host) ? model_host(a->m, d->host) : NULL;

	/* The owner's report is the best confirmation. */
	snprintf(confirmation, sizeof(confirmation), "%s reported that it has stopped", d->host);
	if (handle_domain_stop_in_doubt(a, d, confirmation))
		return;
	if (d->goal == GOAL(STOPPED))
		on_requested_domain_stop(a, d, WHY_TEXT(a, c->reason), confirmation);
	else if (!model_str_empty(d->evicted))
		on_domain_evicted(a, d, confirmation);
	else if (c->state == DOM(CRASHED) && c->hung)
		on_domain_crashed(a, d, d->spec->on_watchdog, WHY(a, HUNG, d->spec->name, d->host, c->reason),
				  confirmation);
	else if (c->host_fault)
		on_domain_stopped_by_host(a, d, c->reason, confirmation);
	else if (c->state == DOM(FAILED))
		on_domain_start_failed(a, d, c->reason, confirmation);
	else if (c->state == DOM(CRASHED))
		on_domain_crashed(a, d, d->spec->on_crash, WHY(a, CRASHED, d->spec->name, d->host, c->reason),
				  confirmation);
	else if (c->guest_shutdown || c->guest_reboot)
		on_domain_stopped_by_guest(a, d, c->guest_reboot, c->reason, confirmation);
	else
		on_domain_stopped_by_host(a, d, c->reason, confirmation);
	/* The domain was ended for a shutdown of its host, which was cancelled. */
	if (home)
		model__autostart_domain(a, d, home);
}

/* Only the domain's owner may report its state. */
static int check_report_from_domain_owner(struct model_apply *a, const char *uuid, const char *host,
					  uint64_t generation, Gantry__Domain **ret)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, uuid);

	if (!d)
		return model__refuse(a, STATUS(NO_SUCH), "no domain '%s'", uuid);
	if (!*host || !model_str_equal(d->host, host) || d->generation != generation)
		return model__refuse(a, STATUS(RETRY),
				     "domain '%s': %s reported generation %llu; generation %llu is %s%s", d->spec->name,
				     host, (unsigned long long)generation, (unsigned long long)d->generation,
				     *d->host ? "on " : "nowhere", d->host);
	*ret = d;
	return 0;
}

int model__guest_restarted(struct model_apply *a, const Gantry__CmdGuestRestarted *c)
{
	Gantry__Domain *d;
	char times[32] = "";
	int rc = check_report_from_domain_owner(a, c->uuid, c->host, c->generation, &d);

	if (rc || d->guest_restarted_ms == c->at_ms)
		return rc;
	d->guest_restarted_ms = c->at_ms;
	if (c->restarts > 1)
		snprintf(times, sizeof(times), " %u times", c->restarts);
	model__log_event(a, INFO, "domain", d->spec->name, "domain-guest-restarted", "%s: its guest rebooted%s (on %s)",
			 d->spec->name, times, d->host);
	return 0;
}

static void update_qemu_conditions(struct model_apply *a, Gantry__Domain *d, const Gantry__CmdDomainReport *report)
{
	for (size_t i = 0; i < report->n_conditions; i++) {
		const Gantry__Condition *c = report->conditions[i];

		if (condition_is_valid_domain_report(c))
			model__condition_set(a, d->spec->name, &d->conditions, &d->n_conditions, c->type, c->message);
	}
}

int model__domain_report(struct model_apply *a, const Gantry__CmdDomainReport *c)
{
	Gantry__Domain *d;
	Gantry__Task *task;
	int rc = check_report_from_domain_owner(a, c->uuid, c->host, c->generation, &d);

	if (rc)
		return rc;
	switch (c->state) {
	case DOM(RUNNING):
	case DOM(PAUSED):
		if (d->disks_only || !model_str_empty(d->half_reverted))
			return model__refuse(a, STATUS(RETRY),
					     "domain '%s': %s was to work on its disks, and to start nothing",
					     d->spec->name, c->host);
		if (d->state != DOM(STOPPING))
			on_domain_reported_alive(a, d, c);
		if (d->state == DOM(PAUSED))
			model__domain_set_preserved(a, d, c->kept);
		on_domain_reported_stalled(a, d, c->still, c->reason);
		model__run_set_qemu(d, c->qemu_version, c->shared_memory);
		model__set_ballooned(a->m, d, memory_demand_is_ballooned(a->m, d, c->balloon_bytes));
		update_qemu_conditions(a, d, c);
		for (size_t i = 0; i < c->n_lost_cdroms; i++)
			model__eject_missing_cdrom(a, d, c->lost_cdroms[i]);
		model__set_unavailable_cdroms(a, d, c->away_cdroms, c->n_away_cdroms);
		if (c->ready && d->state == DOM(RUNNING))
			on_domain_reported_ready(a, d);
		return 0;
	case DOM(STARTING):
		if (d->state == DOM(STOPPING))
			return 0;
		if (d->state != DOM(STARTING))
			model__log_event(a, WARNING, "domain", d->spec->name, "domain-restarting",
					 "%s is restarting %s%s%s", d->host, d->spec->name, *c->reason ? ": " : "",
					 c->reason);
		model__set_domain_state(a, d, DOM(STARTING), d->host, d->generation, WHY_TEXT(a, c->reason));
		/* For users who watch the task. */
		task = model_domain_task(a->m, d);
		if (model_task_starts_domain(task))
			KEEP_WHY(task, WHY_TEXT(a, c->reason));
		else if (task && task->kind == KIND(LIVE_UPDATE))
			model__task_end(a, task, TASK(FAILED), WHY(a, ENDED_BY_HOST, d->spec->name, d->host));
		return 0;
	case DOM(STOPPED):
	case DOM(CRASHED):
	case DOM(FAILED):
		on_domain_reported_stopped(a, d, c);
		return 0;
	default:
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s': '%s' is not for a host to say", d->spec->name,
				     model__domain_state_string(c->state));
	}
}
