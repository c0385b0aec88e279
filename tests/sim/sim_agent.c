/* The agent's process: goals come in, a pass over what has changed asks agent/core, reports go out. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/sim/sim_agent_internal.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/feature_level.h"

#define TICK_US (500 * MS)
#define TICK_MIGRATING_US (250 * MS)
#define REPORT_EVERY_US SECOND
#define POOL_POLL_US (10 * SECOND)
#define REPORT_MIGRATING_US (250 * MS)
#define PAST_AFTER_US (20 * SECOND)
#define SIM_CPUS 100000 /* memory is what is scarce */

/* ---- events of the process ---- */

bool agent_defer_if_hung(struct sim_agent *a, sim_fn fn, uint64_t arg, void *p, void (*drop)(void *))
{
	if (!a->hung)
		return false;
	if (a->n_parked == a->cap_parked) {
		a->cap_parked = a->cap_parked ? 2 * a->cap_parked : 32;
		a->parked = mem_realloc(a->parked, a->cap_parked * sizeof(*a->parked));
	}
	a->parked[a->n_parked++] = (struct sim_agent_event){fn, arg, p, drop};
	return true;
}

void agent_schedule(struct sim *s, struct sim_agent *a, uint64_t us, sim_fn fn, uint64_t arg, void *p)
{
	sim_schedule(s, us, a->host, LIFE_AGENT, fn, arg, p, p ? free : NULL);
}

static void drop_deferred_events(struct sim_agent *a)
{
	for (size_t i = 0; i < a->n_parked; i++)
		if (a->parked[i].p)
			a->parked[i].drop(a->parked[i].p);
	free(a->parked);
	a->parked = NULL;
	a->n_parked = a->cap_parked = 0;
}

/* ---- volumes ---- */

static bool task_matches(const struct sim_task *t, uint64_t task_id, bool deleting)
{
	return t && t->task_id == task_id && t->deleting == deleting;
}

/* before: the one that was asked for before. Goals mostly name them in the order in which they came. */
static struct sim_task *task_find(const struct sim_agent *a, uint64_t task_id, bool deleting,
				  const struct sim_task *before)
{
	struct sim_task *t = before && task_matches(before->newer, task_id, deleting) ? before->newer : a->tasks;

	while (t && !task_matches(t, task_id, deleting))
		t = t->next;
	return t;
}

static bool task_was_made(const struct sim_agent *a, uint64_t task_id)
{
	for (size_t i = 0; i < a->n_made; i++)
		if (a->made[i] == task_id)
			return true;
	return false;
}

static void task_note_made(struct sim_agent *a, uint64_t task_id)
{
	const size_t capacity = sizeof(a->made) / sizeof(*a->made);

	if (a->n_made == capacity) {
		memmove(a->made, a->made + 1, (capacity - 1) * sizeof(*a->made));
		a->n_made--;
	}
	a->made[a->n_made++] = task_id;
}

/* As in agent/daemon/host/volume_task.c: a deletion waits for earlier work on its volume. */
static bool task_is_blocked(const struct sim_task *t)
{
	for (const struct sim_task *older = t->next; t->deleting && older; older = older->next)
		if (!older->done && !strcmp(older->pool, t->pool) && !strcmp(older->name, t->name))
			return true;
	return false;
}

static void task_done(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct sim_agent *a = h->agent;
	struct sim_task *t;

	AGENT_EVENT(task_done);
	for (t = a->tasks; t && t->no != arg; t = t->next)
		;
	if (!t)
		return;
	if (task_is_blocked(t)) {
		agent_schedule(s, a, 50 * MS, task_done, t->no, NULL);
		return;
	}
	if (!strcmp(t->pool, SIM_REPLICAS_POOL) && !task_was_made(a, t->task_id))
		t->rc = replicas_make(s, h, t->name, t->deleting);
	else if (!strcmp(t->pool, SIM_LOCAL_POOL) && !task_was_made(a, t->task_id))
		t->rc = async_replicas_make(s, h, t->name, t->deleting);
	else if (t->deleting)
		t->rc = store_delete(s, h, t->pool, t->name);
	else if (task_was_made(a, t->task_id))
		t->rc = 0;
	else
		t->rc = store_create_volume(s, h, t->pool, t->name, t->stands_on);
	if (t->rc == 0 && !t->deleting)
		task_note_made(a, t->task_id);
	t->done = true;
	sim_trace(s, "%s: volume %s/%s %s: %s", h->name, t->pool, t->name, t->deleting ? "is deleted" : "is made",
		  t->rc ? strerror(-t->rc) : "done");
	a->report_now = true;
	agent_wake(s, a);
}

static struct sim_task *task_apply_goal(struct sim *s, struct sim_agent *a, const Gantry__Volume *v,
					const struct sim_task *before)
{
	bool deleting = v->state == GANTRY__VOLUME_STATE__VOLUME_STATE_DELETING;
	struct sim_task *t = task_find(a, v->task_id, deleting, before);

	if (!t) {
		t = mem_alloc(sizeof(*t));
		t->no = ++s->seq;
		t->task_id = v->task_id;
		t->deleting = deleting;
		t->size_bytes = v->size_bytes;
		snprintf(t->pool, sizeof(t->pool), "%s", v->pool);
		snprintf(t->name, sizeof(t->name), "%s", v->name);
		snprintf(t->stands_on, sizeof(t->stands_on), "%s", v->stands_on);
		t->next = a->tasks;
		if (t->next)
			t->next->newer = t;
		a->tasks = t;
		agent_schedule(s, a, sim_random_between(sim_rng(s, RNG_AGENT, a->host->id), 50 * MS, 500 * MS),
			       task_done, t->no, NULL);
	}
	t->goal_seen = a->goals_no;
	return t;
}

static void prune_tasks(struct sim_agent *a, bool all)
{
	for (struct sim_task **p = &a->tasks; *p;) {
		struct sim_task *t = *p;

		if (!all && (!t->done || t->goal_seen == a->goals_no)) {
			p = &t->next;
			continue;
		}
		*p = t->next;
		if (t->next)
			t->next->newer = t->newer;
		free(t);
	}
}

/* ---- reports ---- */

static void report_domain(const struct sim *s, const struct sim_domain *d, Gantry__AgentReport *report)
{
	Gantry__DomainReport *r = PB_NEW(Gantry__DomainReport, gantry__domain_report__init);
	struct domain_reported_state status = domain_reported_state(&(struct domain_facts){
		.goal = &d->goal,
		.actual = d->life.actual,
		.generation = d->life.generation,
		.end = d->life.run.end,
		.has_run = d->life.run.has_run,
		.ended_generation = d->life.ended.generation,
		.ended_state = d->life.ended.state,
	});

	pb_set_string(&r->uuid, d->shape.uuid);
	r->generation = d->goal.generation;
	r->state = status.state;
	if (status.of == REPORTED_EXIT) {
		pb_set_string(&r->reason, d->life.ended.reason);
		r->guest_shutdown = d->life.ended.guest_shutdown;
	} else if (status.of == REPORTED_WAITING) {
		pb_set_string(&r->reason, "an older QEMU of the domain is being ended");
	} else if (d->life.error) {
		pb_set_string(&r->reason, d->life.error);
	}
	r->ready = status.state == STATE(RUNNING) && s->now_us >= d->ready_at;
	if (status.of != REPORTED_EXIT && d->vm && !d->vm_dead && d->life.generation == d->goal.generation) {
		r->pid = (int32_t)d->vm;
		pb_set_string(&r->accel, "tcg");
	}
	backup_report(s, d, r);
	async_replicas_report_domain(d, r);
	PB_APPEND(report, domains, r);
}

static void report_task(const struct sim_task *t, Gantry__AgentReport *report)
{
	Gantry__VolumeReport *r = PB_NEW(Gantry__VolumeReport, gantry__volume_report__init);

	pb_set_string(&r->pool, t->pool);
	pb_set_string(&r->name, t->name);
	r->task_id = t->task_id;
	r->ok = t->rc == 0;
	r->size_bytes = t->size_bytes;
	if (t->rc)
		pb_set_string(&r->reason, strerror(-t->rc));
	PB_APPEND(report, volumes, r);
}

static const char *format_boot_id(const struct sim_agent *a, char ret[24])
{
	snprintf(ret, 24, "%llu", (unsigned long long)a->host->powered_us);
	return ret;
}

static Gantry__Host *report_host(const struct sim *s, const struct sim_agent *a)
{
	Gantry__Host *h = PB_NEW(Gantry__Host, gantry__host__init);
	char boot[24];

	pb_set_string(&h->name, a->host->name);
	h->memory_bytes = a->host->memory_bytes;
	h->cpus = SIM_CPUS;
	pb_set_string(&h->watchdog, host_has_watchdog(a->host) ? "/dev/watchdog" : "");
	pb_set_string(&h->accel, "tcg");
	pb_set_string(&h->agent_version, feature_level_first_release(a->host->max_level));
	h->level = a->host->max_level;
	h->agent_connected = true;
	for (size_t i = 0; s->o.conditions && i < ARRAY_SIZE(sim_degrading_conditions); i++) {
		Gantry__Condition *c = PB_NEW(Gantry__Condition, gantry__condition__init);

		c->type = sim_degrading_conditions[i];
		pb_set_string(&c->message, a->host->degraded[i] ? "it is degraded" : "");
		PB_APPEND(h, conditions, c);
	}
	pb_set_string(&h->boot, format_boot_id(a, boot));
	return h;
}

/* As the real one does it: a look every ten seconds, whose verdict stands until the next. */
static void report_pools(struct sim *s, struct sim_agent *a, Gantry__AgentReport *report)
{
	Gantry__PoolReport *r;

	if (!a->pool[0])
		return;
	if (!a->pool_checked_us || s->now_us - a->pool_checked_us >= POOL_POLL_US) {
		a->pool_checked_us = s->now_us;
		a->pool_lost = !host_reaches_pool(s, a->host);
	}
	r = PB_NEW(Gantry__PoolReport, gantry__pool_report__init);
	pb_set_string(&r->name, a->pool);
	r->checked = true;
	r->ok = !a->pool_lost;
	PB_APPEND(report, pools, r);
}

/* The administrator's steps: they take their time, and fail now and then. */
static void on_maintenance_done(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	AGENT_EVENT(on_maintenance_done);
	h->agent->maintained = arg;
	h->agent->report_now = true;
}

static void reboot_for_maintenance(struct sim *s, struct sim_host *h)
{
	check_power_off_harm(s, h, POWER_OFF_REBOOT, s->now_us);
	host_reboot(s, h);
}

static void apply_maintenance_goal(struct sim *s, struct sim_agent *a, const Gantry__MaintenanceGoal *goal)
{
	if (!goal || a->maintaining == goal->id)
		return;
	a->maintaining = goal->id;
	if (!*goal->reboot)
		agent_schedule(s, a, sim_random_between(sim_rng(s, RNG_AGENT, a->host->id), 100 * MS, 8000 * MS),
			       on_maintenance_done, goal->id, NULL);
	else if (strtoull(goal->reboot, NULL, 10) == a->host->powered_us)
		reboot_for_maintenance(s, a->host);
}

static void report_maintenance(struct sim_agent *a, Gantry__AgentReport *report)
{
	if (!a->maintained)
		return;
	report->maintenance = PB_NEW(Gantry__MaintenanceReport, gantry__maintenance_report__init);
	report->maintenance->id = a->maintained;
	report->maintenance->ok = a->maintained % 8 != 0 || sim_is_scripted(a->host->sim);
	pb_set_string(&report->maintenance->text, report->maintenance->ok ? "done" : "it failed");
}

static void report_send(struct sim *s, struct sim_agent *a)
{
	Gantry__AgentReport *report = PB_NEW(Gantry__AgentReport, gantry__agent_report__init);
	uint64_t used = 0;

	report->host = report_host(s, a);
	report->self_fenced = a->fenced;
	report->has_qemus = qemu_first(a->host) != NULL;
	for (const struct sim_domain *d = a->domains; d; d = d->next)
		used += d->life.actual != ACTUAL_ABSENT ? d->shape.memory_bytes : 0;
	report->memory_free_bytes = a->host->memory_bytes > used ? a->host->memory_bytes - used : 0;
	if (a->has_goals) {
		report->goals_index = a->index;
		for (const struct sim_domain *d = a->domains; d; d = d->next)
			if (d->has_goal)
				report_domain(s, d, report);
	}
	migrations_report(a, report);
	report_pools(s, a, report);
	for (const struct sim_task *t = a->tasks; t; t = t->next)
		if (t->done)
			report_task(t, report);
	live_restore_report(s, a, report);
	images_report(a, report);
	replicas_report(s, a->host, report);
	async_replicas_report(s, a->host, report);
	report_maintenance(a, report);
	a->report_now = false;
	a->reported_us = s->now_us;
	host_agent_report(s, a->host, report);
}

static void report_if_due(struct sim *s, struct sim_agent *a, bool tick)
{
	bool migrating = tick && migrations_active(a);
	uint64_t every = migrating ? REPORT_MIGRATING_US : REPORT_EVERY_US,
		 next = migrating ? TICK_MIGRATING_US : TICK_US;

	if (!a->connected)
		return;
	/* The next tick would be too late. */
	if (a->report_now || (tick && s->now_us - a->reported_us + next > every))
		report_send(s, a);
}

/* ---- the pass ---- */

static void run_self_fence(struct sim *s, struct sim_agent *a)
{
	uint64_t now = sim_clock_ms(s, a->host);
	bool guarded = host_has_watchdog(a->host) && selffence_is_watchdog_used(a->self_fence_goal, a->disarmed);
	bool fenced, expelled;

	if (!guarded)
		watchdog_disarm(s, a->host);
	else if (!a->selffence.guarded)
		watchdog_feed(s, a->host, a->selffence.ever_quorate);
	selffence_set_guarded(&a->selffence, guarded, now);
	fenced = selffence_check_quorum_timeout(&a->selffence, now);
	expelled = selffence_is_expelled(&a->selffence);
	selffence_update_record(&a->selffence, now, &a->selffence_record);
	if (fenced == a->fenced && expelled == a->expelled)
		return;
	a->fenced = fenced;
	a->expelled = expelled;
	a->report_now = true;
	sim_trace(s, "%s: agent: %s", a->host->name,
		  expelled ? "no quorum for too long: HA domains are ended"
		  : fenced ? "no quorum for too long: it is isolated"
			   : "quorum is back");
	for (struct sim_domain *d = a->domains; d; d = d->next)
		d->dirty = true;
	agent_wake(s, a);
}

static void prune_domains(struct sim_agent *a)
{
	for (struct sim_domain **p = &a->domains; *p;) {
		struct sim_domain *d = *p;

		if (d->has_goal || d->life.actual != ACTUAL_ABSENT || d->life.pending || d->vm ||
		    migration_listed(a, d) || (!a->has_goals && d->life.ended.generation)) {
			p = &d->next;
			continue;
		}
		*p = d->next;
		if (a->domains_end == &d->next)
			a->domains_end = p;
		domain_clear_exit_record(d);
		domain_free(d);
	}
}

static void reconcile_pass(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct sim_agent *a = h->agent;

	AGENT_EVENT(reconcile_pass);
	a->pass_soon = false;
	run_self_fence(s, a);
	migrations_update(s, a);
	replicas_update(s, h);
	async_replicas_update(s, h);
	for (struct sim_domain *d = a->domains; d; d = d->next) {
		if (!d->dirty && !d->held_back)
			continue;
		d->dirty = false;
		domain_reconcile(s, d);
	}
	report_if_due(s, a, false);
	prune_domains(a);
}

void agent_wake(struct sim *s, struct sim_agent *a)
{
	if (a->pass_soon)
		return;
	a->pass_soon = true;
	agent_schedule(s, a, 50, reconcile_pass, 0, NULL);
}

static void free_stale_goals(struct sim_agent *a)
{
	if (a->past)
		gantry__agent_goals__free_unpacked(a->past, NULL);
	a->past = NULL;
}

/* A clusterd that fell behind. The log keeps one from giving goals at all, so that the agent's own guard would never be
 * tried. */
static void replay_stale_goals(struct sim *s, struct sim_agent *a)
{
	const Gantry__AgentGoals *g = a->past;

	if (!g || s->now_us - a->past_us < PAST_AFTER_US || strcmp(g->cluster_uuid, a->cluster) != 0 ||
	    g->epoch > a->epoch || (g->epoch == a->epoch && g->index >= a->index))
		return;
	agent_take_goals(s, a->host, g);
	free_stale_goals(a);
}

static void on_tick(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct sim_agent *a = h->agent;

	AGENT_EVENT(on_tick);
	run_self_fence(s, a);
	check_selffence(s, h);
	if (a->selffence.guarded && !a->expelled)
		watchdog_feed(s, h, h->agent->selffence.ever_quorate);
	heartbeats_update(s, a);
	replay_stale_goals(s, a);
	replicas_update(s, h);
	async_replicas_update(s, h);
	report_if_due(s, a, true);
	agent_schedule(s, a, migrations_active(a) ? TICK_MIGRATING_US : TICK_US, on_tick, 0, NULL);
}

/* ---- goals ---- */

static void on_goals_persisted(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct sim_agent *a = h->agent;

	AGENT_EVENT(on_goals_persisted);
	snprintf(a->disk_cluster, sizeof(a->disk_cluster), "%s", a->cluster);
	a->disk_epoch = a->epoch;
	a->disk_index = a->index;
}

static bool update_string(char *to, size_t size, const char *from)
{
	if (!strncmp(to, from, size - 1))
		return false;
	snprintf(to, size, "%s", from);
	return true;
}

static void apply_domain_goal(struct sim *s, struct sim_agent *a, const Gantry__DomainGoal *g)
{
	uint64_t key = sim_uuid_key(g->spec->uuid);
	struct sim_domain *d = domain_find(a, g->spec->uuid, key);
	bool destroy = !strcmp(g->stop_how, "destroy"), changed;
	/* The disks of a stopped domain are backed up without its QEMU. */
	Gantry__DomainGoalState goal = g->backup && g->backup->on_disks ? GOAL(STOPPED) : g->goal;

	if (!d || !d->has_goal) {
		struct sim_shape shape;

		sim_summarize_spec(s, g->spec, &shape);
		d = domain_get(s, a, &shape);
	}
	changed = !d->has_goal || d->goal.generation != g->generation || d->goal.goal != goal || d->goal.ha != g->ha ||
		  destroy != !strcmp(d->goal.stop_how, "destroy") ||
		  d->goal.lease_from_generation != g->lease_from_generation;
	d->policy = *g->policy;
	d->policy.ready_address = (char *)"";
	d->goal.policy = &d->policy;
	changed |= update_string(d->lease_from, sizeof(d->lease_from), g->lease_from);
	changed |= update_string(d->lease_confirmation, sizeof(d->lease_confirmation), g->lease_confirmation);
	d->has_goal = true;
	d->life.goal = &d->goal;
	d->goal_seen = a->goals_no;
	d->goal.generation = g->generation;
	d->goal.goal = goal;
	d->goal.ha = g->ha;
	d->goal.start_held = g->start_held;
	d->goal.stop_how = destroy ? (char *)"destroy" : (char *)"shutdown";
	d->goal.lease_from = d->lease_from;
	d->goal.lease_from_generation = g->lease_from_generation;
	d->goal.lease_confirmation = d->lease_confirmation;
	d->dirty |= changed;
	backup_apply_goal(s, d, g->backup);
	images_apply_goal(d, g);
}

static void goals_drop(void *p)
{
	gantry__agent_goals__free_unpacked(p, NULL);
}

static void on_deferred_goals(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	agent_take_goals(s, h, p);
	goals_drop(p);
}

static void apply_goals(struct sim *s, struct sim_agent *a, const Gantry__AgentGoals *goals)
{
	bool first = !a->has_goals;
	const struct sim_task *task = NULL;
	char boot[24];

	a->goals_of_earlier_boot = goals_are_of_earlier_boot(goals, format_boot_id(a, boot));
	a->disarmed = goals->disarmed;
	if (!goals->self_fence || !a->self_fence_goal || !pb_equal(goals->self_fence, a->self_fence_goal)) {
		gantry__self_fence_goal__free_unpacked(a->self_fence_goal, NULL);
		a->self_fence_goal = goals->self_fence ? pb_clone(goals->self_fence) : NULL;
	}
	snprintf(a->pool, sizeof(a->pool), "%s", goals->n_pools ? goals->pools[0]->name : "");

	check_goals_obeyed(s, a->host, goals);
	replicas_take_goals(s, a->host, goals);
	async_replicas_take_goals(s, a->host, goals);
	if (!a->past) {
		a->past = pb_clone(goals);
		a->past_us = s->now_us;
	}
	if (strcmp(a->cluster, goals->cluster_uuid) || a->epoch != goals->epoch || a->index != goals->index)
		agent_schedule(s, a, sim_random_between(sim_rng(s, RNG_AGENT, a->host->id), 2 * MS, 30 * MS),
			       on_goals_persisted, 0, NULL);
	snprintf(a->cluster, sizeof(a->cluster), "%s", goals->cluster_uuid);
	a->epoch = goals->epoch;
	a->index = goals->index;
	a->has_goals = true;
	a->goals_no++;
	for (size_t i = 0; i < goals->n_domains; i++)
		apply_domain_goal(s, a, goals->domains[i]);
	for (struct sim_migration *m = a->migrations; m; m = m->next)
		m->listed = false;
	for (size_t i = 0; i < goals->n_migrations; i++)
		migration_apply_goal(s, a, goals->migrations[i]);
	for (size_t i = 0; i < goals->n_volumes; i++)
		task = task_apply_goal(s, a, goals->volumes[i]->volume, task);
	apply_maintenance_goal(s, a, goals->maintenance);
	live_restore_apply_goal(a, goals);
	images_take_goals(a, goals);
	prune_tasks(a, false);
	for (struct sim_domain *d = a->domains; d; d = d->next) {
		if (d->has_goal && d->goal_seen != a->goals_no) {
			d->has_goal = false;
			d->life.goal = NULL;
			d->dirty = true;
		}
		d->dirty |= first;
	}
	a->report_now = true;
	agent_wake(s, a);
}

void agent_take_goals(struct sim *s, struct sim_host *h, const Gantry__AgentGoals *goals)
{
	struct sim_agent *a = h->agent;
	struct goals_order known;

	if (!agent_is_running(h) || strcmp(goals->host, h->name) != 0)
		return;
	if (a->hung) {
		agent_defer_if_hung(a, on_deferred_goals, 0, pb_clone(goals), goals_drop);
		return;
	}
	known = (struct goals_order){a->cluster[0] ? a->cluster : NULL, a->epoch, a->index};
	if (goals_order_is_stale(&known, goals)) {
		sim_trace(s, "%s: agent: goals of epoch %llu index %llu are refused: older than %llu/%llu", h->name,
			  (unsigned long long)goals->epoch, (unsigned long long)goals->index,
			  (unsigned long long)a->epoch, (unsigned long long)a->index);
		return;
	}
	apply_goals(s, a, goals);
}

static void on_deferred_quorum(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	agent_take_quorum(s, h, arg & 1, arg >> 1);
}

void agent_take_quorum(struct sim *s, struct sim_host *h, bool quorate, uint64_t epoch)
{
	struct sim_agent *a = h->agent;
	Gantry__AgentQuorum quorum = GANTRY__AGENT_QUORUM__INIT;
	struct goals_order known;

	/* What was sent to an agent that hangs waits in its socket, and counts when it is read. */
	if (!agent_is_running(h) || agent_defer_if_hung(a, on_deferred_quorum, epoch << 1 | quorate, NULL, NULL))
		return;
	quorum.quorate = quorate;
	quorum.epoch = epoch;
	known = (struct goals_order){a->cluster[0] ? a->cluster : NULL, a->epoch, a->index};
	if (!goals_order_is_heartbeat_fresh(&known, a->has_goals, &quorum))
		return;
	selffence_on_quorum_heartbeat(&a->selffence, quorate, sim_clock_ms(s, h));
	if (quorate) {
		selffence_update_record(&a->selffence, sim_clock_ms(s, h), &a->selffence_record);
		check_quorum_heard(s, h);
		h->quorum_heard_us = s->now_us;
	}
	if (quorate && a->fenced)
		agent_wake(s, a);
}

static void on_deferred_connect(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	agent_connected(s, h, arg != 0);
}

void agent_connected(struct sim *s, struct sim_host *h, bool connected)
{
	struct sim_agent *a = h->agent;

	if (!agent_is_running(h) || agent_defer_if_hung(a, on_deferred_connect, connected, NULL, NULL) ||
	    a->connected == connected)
		return;
	a->connected = connected;
	selffence_set_clusterd_present(&a->selffence, connected, sim_clock_ms(s, h));
	if (!connected)
		return;
	a->report_now = true;
	agent_wake(s, a);
}

/* ---- life ---- */

bool agent_is_running(const struct sim_host *h)
{
	return h->agent && h->agent->running;
}

void agent_start(struct sim *s, struct sim_host *h)
{
	struct sim_agent *a = h->agent;
	uint64_t now = sim_clock_ms(s, h);

	if (agent_is_running(h))
		return;
	if (!a) {
		a = h->agent = mem_alloc(sizeof(*a));
		a->host = h;
	}
	a->running = true;
	a->domains_end = &a->domains;
	snprintf(a->cluster, sizeof(a->cluster), "%s", a->disk_cluster);
	a->epoch = a->disk_epoch;
	a->index = a->disk_index;
	if (!a->selffence_record.confirmed_ms)
		check_quorum_heard(s, h); /* none since the power came: nothing is noted, the countdown begins here */
	selffence_resume(&a->selffence, &a->selffence_record, now);
	heartbeat_log_init(&a->heard, a->heard_record_ms ?: now);
	a->heard_record_ms = a->heard.accepted_ms;
	sim_trace(s, "%s: agent begins", h->name);
	domain_adopt_all(s, a);
	agent_schedule(s, a, sim_random_between(sim_rng(s, RNG_AGENT, a->host->id), 1 * MS, 500 * MS), on_tick, 0,
		       NULL);
	agent_wake(s, a);
}

/* The process is gone, its memory with it. */
static void free_process_state(struct sim_host *h)
{
	struct sim_agent *a = h->agent;

	h->life[LIFE_AGENT]++;
	while (a->domains) {
		struct sim_domain *d = a->domains;

		a->domains = d->next;
		domain_free(d);
	}
	migrations_free(a);
	images_take_goals(a, NULL);
	prune_tasks(a, true);
	drop_deferred_events(a);
	a->running = a->hung = a->connected = a->has_goals = a->fenced = a->pass_soon = a->report_now = false;
	a->goals_no = a->pool_checked_us = 0;
	a->disarmed = a->expelled = false;
	heartbeat_log_free(&a->heard);
	a->maintaining = a->maintained = a->n_fills = 0;
	a->pool[0] = '\0';
}

void agent_stop(struct sim *s, struct sim_host *h)
{
	if (!agent_is_running(h))
		return;
	sim_trace(s, "%s: agent dies", h->name);
	free_process_state(h);
	vm_abort_incoming(s, h);
}

static void clear_domain_records(struct sim_agent *a)
{
	while (a->ended) {
		struct sim_ended *e = a->ended;

		a->ended = e->next;
		free(e);
	}
	while (a->notes) {
		struct sim_note *n = a->notes;

		a->notes = n->next;
		free(n);
	}
}

void agent_power_lost(struct sim *s, struct sim_host *h)
{
	if (!h->agent)
		return;
	free_process_state(h);
	vm_all_lost(s, h);
	clear_domain_records(h->agent);
	h->agent->selffence_record = (struct selffence_record){0};
	gantry__self_fence_goal__free_unpacked(h->agent->self_fence_goal, NULL);
	h->agent->self_fence_goal = NULL;
	h->agent->heard_record_ms = 0;
	h->lied_about = false; /* nothing is left of what was lied about */
}

void agent_hang(struct sim *s, struct sim_host *h, bool hung)
{
	struct sim_agent *a = h->agent;

	if (!agent_is_running(h) || a->hung == hung)
		return;
	a->hung = hung;
	sim_trace(s, "%s: agent %s", h->name, hung ? "hangs" : "goes on");
	if (hung)
		return;
	for (size_t i = 0; i < a->n_parked; i++)
		sim_schedule(s, 10 + i, h, LIFE_AGENT, a->parked[i].fn, a->parked[i].arg, a->parked[i].p,
			     a->parked[i].drop);
	a->n_parked = 0;
}

void agent_free(struct sim *s, struct sim_host *h)
{
	if (!h->agent)
		return;
	free_process_state(h);
	vm_all_lost(s, h);
	clear_domain_records(h->agent);
	free_stale_goals(h->agent);
	gantry__self_fence_goal__free_unpacked(h->agent->self_fence_goal, NULL);
	free(h->agent);
	h->agent = NULL;
}
