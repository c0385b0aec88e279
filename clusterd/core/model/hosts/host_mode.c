/* The modes of hosts (HostMode). An administrator sets them. They are in the model, so all parts that choose a host
 * respect them, and they survive a reboot of the host and a new leader. The cluster itself only cordons hosts that must
 * boot before they are reliable (model__cordon_until_reboot()), and lets hosts sleep.
 *
 *   ACTIVE --> CORDONED --> DRAINING --the leader: it is empty--> MAINTENANCE
 *     ^           |            |                                      |
 *     +-----------+------------+---------------- return --------------+
 *
 *   ACTIVE --the leader: it is empty and not needed--> ASLEEP --it was off and has joined again--> ACTIVE
 *
 * A sleeping host accepts no domains even by force, because it may be switched off at any moment (manager_power.c). */
#include <stdio.h>

#include "clusterd/core/model/volumes/model_import.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/guest/drain.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "clusterd/core/model/migrations/migrations_internal.h"

void model__autostart_host_domains(struct model_apply *a, const Gantry__Host *h)
{
	for (size_t i = 0; !model_is_host_cordoned(h) && i < a->s->n_domains; i++)
		model__autostart_domain(a, a->s->domains[i], h);
}

static bool must_defer_autostart(const struct model *m, const Gantry__Domain *d)
{
	return d->task_id || d->before_disk_task || model__is_disk_being_copied(m, d->spec);
}

void model__begin_deferred_autostarts(struct model_apply *a)
{
	uint64_t own_task = a->result->task_id;

	for (size_t i = 0; i < a->s->n_domains; i++) {
		Gantry__Domain *d = a->s->domains[i];
		const Gantry__Host *h;

		if (!d->autostart_deferred || must_defer_autostart(a->m, d))
			continue;
		d->autostart_deferred = false;
		h = model_host(a->m, d->last_host);
		if (h && h->state == HOST(ONLINE))
			model__autostart_domain(a, d, h);
	}
	a->result->task_id = own_task;
}

void model__cancel_host_autostarts(struct model_apply *a, const Gantry__Host *h)
{
	for (size_t i = 0; i < a->s->n_domains; i++) {
		Gantry__Domain *d = a->s->domains[i];
		Gantry__Task *task = model_domain_task(a->m, d);

		/* An HA domain that is on its way to another host does not wait again. */
		if (model__is_unplaced_autostart(d, task) && model_str_equal(d->last_host, h->name) &&
		    (!d->ha || model_str_equal(task->destination, h->name)))
			model__cancel_domain_autostart(a, d, task, WHY(a, HOST_AWAY_AGAIN, h->name));
	}
}

/* ---- the end of a mode ------------------------------------------------------------ */

/* A queued migration can be removed; the leader aborts the others. */
static void cancel_drain_migration(struct model_apply *a, Gantry__Task *task, const struct why *why)
{
	if (!model__migration_is_queued(task)) {
		task->cancel_requested = true;
		model__mark_host_dirty(a);
		return;
	}
	model__log_event(a, INFO, "domain", task->domain_name, "migration-cancelled",
			 "task %llu, migration from %s to %s aborted: %s", (unsigned long long)task->id, task->source,
			 task->destination, why->text);
	model__task_end(a, task, TASK(CANCELLED), why);
}

/* Cancels what can be cancelled of the drain; these domains stay. */
static void cancel_host_drain_tasks(struct model_apply *a, const Gantry__Host *h, const struct why *why)
{
	for (size_t i = 0; i < a->s->n_tasks; i++) {
		Gantry__Task *task = a->s->tasks[i];
		const Gantry__SavedImage *image;

		if (task->state != TASK(RUNNING) || !model_str_equal(task->source, h->name))
			continue;
		image = task->kind == KIND(SAVE) ? model_saved_image_by_name(a->m, task->volume) : NULL;
		if (task->kind == KIND(MIGRATE) && task->drain && !task->committed)
			cancel_drain_migration(a, task, why);
		else if (image && image->host_stops && image->state == GANTRY__IMAGE_STATE__IMAGE_STATE_WRITING)
			model__task_end(a, task, TASK(CANCELLED), why);
	}
}

static void cancel_and_clear_host_drain(struct model_apply *a, Gantry__Host *h, const struct why *why)
{
	if (h->mode == MODE(DRAINING))
		cancel_host_drain_tasks(a, h, why);
	if (h->drain)
		gantry__host_drain__free_unpacked(h->drain, NULL);
	h->drain = NULL;
}

/* ---- cordoned ------------------------------------------------------------------------ */

static void cordon_host(struct model_apply *a, Gantry__Host *h, const Gantry__CmdHostMode *c)
{
	bool was = h->mode != MODE(ACTIVE);

	if (h->mode == MODE(MAINTENANCE) && model_is_host_held_by_roll(h) && !c->until_boot)
		h->drain->by_roll = false;
	/* A permanent cordon is not replaced by one that ends with the next boot; and a host in maintenance is cordoned
	 * already. */
	if (h->mode == MODE(MAINTENANCE) || (was && (c->until_boot || (!h->mode_until_boot && !h->drain))))
		return;
	cancel_and_clear_host_drain(a, h, WHY(a, HOST_ONLY_CORDONED));
	h->mode = MODE(CORDONED);
	h->mode_until_boot = c->until_boot;
	pb_set_string(&h->mode_reason, c->reason);
	model__cancel_host_autostarts(a, h);
	model__log_event(a, WARNING, "host", h->name, "host-cordoned",
			 "%s is cordoned, and accepts no new domains until %s%s%s", h->name,
			 c->until_boot ? "it has rebooted" : "it is uncordoned", *c->reason ? ": " : "", c->reason);
}

void model__cordon_until_reboot(struct model_apply *a, Gantry__Host *h, char *reason)
{
	Gantry__CmdHostMode c = GANTRY__CMD_HOST_MODE__INIT;

	c.until_boot = true;
	c.reason = reason;
	cordon_host(a, h, &c);
}

/* ---- active --------------------------------------------------------------------------- */

static void set_host_mode_active(struct model_apply *a, Gantry__Host *h, const char *why, bool stay)
{
	bool was_asleep = model_is_host_in_standby(h);

	if (h->mode == MODE(ACTIVE))
		return;
	h->waking = false;
	if (stay)
		model__clear_home_host(a, h->name);
	cancel_and_clear_host_drain(a, h, WHY(a, HOST_ACTIVE));
	h->mode = MODE(ACTIVE);
	h->mode_until_boot = false;
	pb_set_string(&h->mode_reason, NULL);
	if (!was_asleep)
		model__log_event(a, INFO, "host", h->name, "host-uncordoned", "%s accepts domains again%s%s", h->name,
				 *why ? ": " : "", why);
	if (h->state != HOST(ONLINE))
		return;
	model__autostart_host_domains(a, h);
	/* A guest that is shutting down cannot be stopped from it; it starts again afterwards. */
	for (size_t i = 0; i < a->s->n_domains; i++)
		if (a->s->domains[i]->ended_by_host && model_str_equal(a->s->domains[i]->host, h->name)) {
			pb_set_string(&a->s->domains[i]->home, h->name);
			model__index_domain_changed(a->m, a->s->domains[i]);
		}
}

/* ---- draining, maintenance -------------------------------------------------------------- */

void model_adapt_drain_to_level(const struct model *m, Gantry__HostDrain *drain, bool until_boot)
{
	if (model_feature_level(m) >= LEVEL_1_1)
		return;
	drain->move_only = drain->move_only || (!until_boot && !drain_may_stop(drain));
	if (drain->may_stop && !drain->shutdown_s)
		drain->shutdown_s = DRAIN_SHUTDOWN_S_DEFAULT;
	drain->may_stop = false;
}

static int check_host_drain(struct model_apply *a, const Gantry__Host *h, const Gantry__HostDrain *request)
{
	if (!request)
		return 0;
	if (request->shutdown_s > DRAIN_TIME_S_MAX || request->save_s > DRAIN_TIME_S_MAX)
		return model__refuse(a, STATUS(BAD_DATA), "host '%s': a drain waits for a domain for %d s at most",
				     h->name, DRAIN_TIME_S_MAX);
	if (*request->destination && !model_host(a->m, request->destination))
		return model__refuse(a, STATUS(NO_SUCH), "no host '%.60s'; see 'clusterctl host list'",
				     request->destination);
	if (model_str_equal(request->destination, h->name))
		return model__refuse(a, STATUS(BAD_DATA), "host '%s' cannot be the destination of its own drain",
				     h->name);
	if (!request->migration)
		return 0;
	/* These need rights that a drain does not check. */
	if (*request->migration->storage || *request->migration->cluster)
		return model__refuse(a, STATUS(BAD_DATA),
				     "host '%s': a drain cannot migrate domains to another pool or cluster", h->name);
	return model__migration_check_options(a, "host", h->name, request->migration);
}

/* Cancels migrations to this host. */
static void cancel_queued_migrations_to_host(struct model_apply *a, const Gantry__Host *h)
{
	for (size_t i = 0; i < a->s->n_tasks; i++)
		if (model__migration_is_queued(a->s->tasks[i]) && model_str_equal(a->s->tasks[i]->destination, h->name))
			cancel_drain_migration(a, a->s->tasks[i], WHY(a, DESTINATION_DRAINED));
}

static int begin_host_drain(struct model_apply *a, Gantry__Host *h, const Gantry__CmdHostMode *c)
{
	const bool by_roll = a->cmd->body_case != GANTRY__COMMAND__BODY_HOST_MODE, held = model_is_host_held_by_roll(h);
	const bool empty = h->mode == MODE(MAINTENANCE) && !model_host_has_domains(a->m, h);
	/* A host that is shutting down cannot be stopped, and a roll is paused by the leader. */
	_cleanup_free_ char *needed = c->until_boot || by_roll ? NULL : model_describe_diskless_user(a->m, h->name);
	int rc = check_host_drain(a, h, c->drain);
	uint32_t vcpus;
	uint64_t memory;

	if (rc)
		return rc;
	if (needed)
		return model__refuse(a, STATUS(CONSTRAINT), "host '%s' cannot be drained: %s", h->name, needed);
	/* The reboot that the roll or its scripts have asked for. */
	if (empty && held && c->until_boot)
		return 0;
	/* An administrator's maintenance continues after reboots. */
	h->mode_until_boot =
		c->until_boot && (h->mode == MODE(ACTIVE) || h->mode_until_boot || (held && h->mode == MODE(DRAINING)));
	if (*c->reason || h->mode == MODE(ACTIVE))
		pb_set_string(&h->mode_reason, c->reason);
	if (empty && h->drain)
		h->drain->by_roll = by_roll;
	if (empty)
		return 0;
	if (h->drain)
		gantry__host_drain__free_unpacked(h->drain, NULL);
	h->drain = c->drain ? pb_clone(c->drain) : PB_NEW(Gantry__HostDrain, gantry__host_drain__init);
	h->drain->by_roll = by_roll;
	h->drain->going_down = c->until_boot;
	model__host_allocation(a->m, h->name, GANTRY__HUGE_PAGES__HUGE_PAGES_NONE, &memory, &vcpus, &h->drain->domains);
	h->drain->first_task_id = a->s->next_task_id;
	model__cancel_host_autostarts(a, h);
	cancel_queued_migrations_to_host(a, h);
	if (h->mode != MODE(DRAINING))
		model__log_event(a, INFO, "host", h->name, "host-draining", "%s is being drained of %u domain%s%s%s",
				 h->name, h->drain->domains, h->drain->domains == 1 ? "" : "s", *c->reason ? ": " : "",
				 c->reason);
	h->mode = MODE(DRAINING);
	return 0;
}

bool model_host_has_domains(const struct model *m, const Gantry__Host *h)
{
	if (model_next_domain_on_host(m, h->name, 0) != SIZE_MAX)
		return true;
	/* Memory of a guest may still be there or arriving. */
	MODEL_EACH (i, m, MODEL_SET_MIGRATIONS) {
		const Gantry__Task *task = m->state->tasks[i];

		if (task->state == TASK(RUNNING) && task->kind == KIND(MIGRATE) &&
		    (model_str_equal(task->source, h->name) || model_str_equal(task->destination, h->name)))
			return true;
	}
	return false;
}

bool model_is_host_drained(const struct model *m, const Gantry__Host *h)
{
	return !model_host_has_domains(m, h) && !h->leftovers;
}

static int enter_host_maintenance(struct model_apply *a, Gantry__Host *h)
{
	_cleanup_free_ char *needed = model_describe_diskless_user(a->m, h->name);
	struct buf halved = {0};

	if (h->mode == MODE(MAINTENANCE))
		return 0;
	if (h->mode != MODE(DRAINING) || !model_is_host_drained(a->m, h))
		return model__refuse(a, STATUS(RETRY), "host '%s' is not empty: 'clusterctl host drain %s' empties it",
				     h->name, h->name);
	h->mode = MODE(MAINTENANCE);
	if (needed) {
		model__log_event(a, WARNING, "host", h->name, "host-drained",
				 "%s is drained and in maintenance, but %s", h->name, needed);
		return 0;
	}
	(void)model_count_host_replicas(a->m, h->name, &halved);
	model__log_event(a, INFO, "host", h->name, "host-drained",
			 "%s is drained and in maintenance: it may be switched off%s%s", h->name,
			 halved.len ? "; until it is back, the disks of these domains have only one replica: " : "",
			 buf_str(&halved));
	buf_free(&halved);
	return 0;
}

/* ---- asleep ----------------------------------------------------------------------------- */

static int enter_host_standby(struct model_apply *a, Gantry__Host *h, const char *reason)
{
	if (h->mode != MODE(ACTIVE) || h->state != HOST(ONLINE) || model_is_host_copying_images(a->m, h->name) ||
	    (!model_is_host_drained(a->m, h) && !MUTANT(sleeps_full)))
		return model__refuse(a, STATUS(RETRY), "host '%s' is needed: it is not switched off", h->name);
	h->mode = MODE(ASLEEP);
	h->waking = false;
	pb_set_string(&h->mode_reason, reason);
	model__log_event(a, INFO, "host", h->name, "host-falls-asleep", "%s is switched off to save power: %s", h->name,
			 reason);
	return 0;
}

/* Marks the host to be woken. It is active when it has joined again; until then it may still be switching off. */
static void request_host_wake(struct model_apply *a, Gantry__Host *h, const char *reason)
{
	if (h->waking)
		return;
	h->waking = true;
	pb_set_string(&h->mode_reason, reason);
	model__log_event(a, INFO, "host", h->name, "host-waking", "%s is switched on again%s%s", h->name,
			 *reason ? ": " : "", reason);
}

/* The host could not be switched off or on, so it becomes active. */
static void abort_host_standby(struct model_apply *a, Gantry__Host *h, const char *reason)
{
	if (!model_is_host_in_standby(h))
		return;
	if (h->state == HOST(ONLINE)) {
		model__log_event(a, INFO, "host", h->name, "host-stays-on", "%s is not switched off: %s", h->name,
				 reason);
	} else {
		model__log_event(a, ERROR, "host", h->name, "host-sleeps-on",
				 "%s does not wake up: %s; switch it on manually", h->name, reason);
		KEEP_HOST_WHY(h, WHY(a, HOST_SLEEPS_ON, reason));
	}
	set_host_mode_active(a, h, reason, false);
}

void model__on_host_woken(struct model_apply *a, Gantry__Host *h)
{
	if (model_is_host_in_standby(h))
		set_host_mode_active(a, h, "it is awake", false);
}

/* Handles a mode that an administrator sets for a sleeping host. */
static int refuse_host_mode_in_standby(struct model_apply *a, const Gantry__Host *h, const Gantry__CmdHostMode *c)
{
	/* The host reports its own shutdown, because it is being switched off. */
	if (c->until_boot)
		return 0;
	return model__refuse(a, STATUS(CONSTRAINT), "host '%s' is %s: wake it first ('clusterctl host return %s')",
			     h->name, model_host_mode_string(h), h->name);
}

int model__host_mode(struct model_apply *a, const Gantry__CmdHostMode *c)
{
	Gantry__Host *h = model_host(a->m, c->host);

	if (!h)
		return model__refuse(a, STATUS(NO_SUCH), "no host '%s'; see 'clusterctl host list'", c->host);
	if (model_is_host_in_standby(h) && (c->mode == MODE(CORDONED) || c->mode == MODE(DRAINING)))
		return refuse_host_mode_in_standby(a, h, c);
	switch (c->mode) {
	case MODE(ASLEEP):
		return enter_host_standby(a, h, c->reason);
	case MODE(ACTIVE):
		if (!a->cmd->epoch)
			model__forgive_host_failures(a, h);
		if (c->gives_up)
			abort_host_standby(a, h, c->reason);
		else if (model_is_host_in_standby(h))
			request_host_wake(a, h, c->reason);
		else
			set_host_mode_active(a, h, c->reason, c->stay);
		return 0;
	case MODE(CORDONED):
		cordon_host(a, h, c);
		return 0;
	case MODE(DRAINING):
		return begin_host_drain(a, h, c);
	case MODE(MAINTENANCE):
		return enter_host_maintenance(a, h);
	default:
		return model__refuse(a, STATUS(BAD_DATA), "host '%s': an unknown mode (%d)", h->name, c->mode);
	}
}

void model__on_host_booted(struct model_apply *a, Gantry__Host *h, const char *boot)
{
	bool again = !model_str_empty(h->boot) && !model_str_empty(boot) && !model_str_equal(h->boot, boot);

	h->boot_in_doubt = false;
	if (model_str_empty(boot))
		return;
	if (again) {
		model__note_end_of_boot(a, h);
		model__begin_due_probation(a, h);
		model__hold_starts_after_reboot(a, h);
	}
	pb_set_string(&h->boot, boot);
	if (again && h->drain)
		h->drain->going_down = false;
	if (again && (h->mode_until_boot || model_is_host_in_standby(h)))
		set_host_mode_active(a, h, "it has rebooted", false);
}

static bool is_down_with_host(const Gantry__Domain *d, const Gantry__Host *h)
{
	const Gantry__DownState *before = d->before_disk_task;

	return before ? before->ended_by_host && model_str_equal(before->last_host, h->name)
		      : d->ended_by_host && d->state == DOM(STOPPED) && model_str_equal(d->last_host, h->name);
}

void model__autostart_domain(struct model_apply *a, Gantry__Domain *d, const Gantry__Host *h)
{
	Gantry__SavedImage *image = model_saved_image_of_domain(a->m, d);

	if (!is_down_with_host(d, h) || (!d->spec->autostart && !d->ha && !image) ||
	    !model_str_empty(d->half_reverted) || model_is_host_cordoned(h))
		return;
	d->autostart_deferred = must_defer_autostart(a->m, d);
	if (d->autostart_deferred)
		return;
	model__log_event(a, INFO, "domain", d->spec->name, "domain-autostart", "%s %s %s %s", d->spec->name,
			 image ? "resumes" : "starts",
			 h->state == HOST(ONLINE) ? "with its host" : "on another host instead of", h->name);
	if (image)
		model__resume_saved_domain(a, d, image, h);
	else
		model__domain_begin_start(a, d, KIND(START), h->name);
	model_domain_task(a->m, d)->with_host = true;
}
