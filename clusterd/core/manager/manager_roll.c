/* Decides when a step of a rolling maintenance is complete, and what blocks the next one. The roll's state is in the
 * model (clusterd/core/model/hosts/model_roll.c); only waiting times start again with a new leader. Automatic action
 * stays on. If a host is lost meanwhile, its domains need the capacity and the roll is paused. */
#include <stdlib.h>

#include "clusterd/core/manager/drain_plan.h"
#include "clusterd/core/manager/manager_live_update.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"
#include "lib/cluster/derived.h"
#include "clusterd/core/model/hosts/host_health.h"
#include "lib/cluster/settings.h"
#include "clusterd/core/manager/manager_internal.h"
#include "clusterd/core/model/hosts/host_qemu.h"
#include "clusterd/core/model/volumes/model_import.h"
#include "clusterd/core/sched/sched.h"

#define STEP(x) GANTRY__ROLL_STEP__ROLL_STEP_##x
#define BLOCKED_MS 10000       /* moves of other domains may free capacity meanwhile */
#define STEPS_MS 3000	       /* until the hosts have reported steps that were just installed */
#define BOOT_MS 1200000	       /* servers with much memory test it for minutes */
#define MAX_UNMOVABLE_SHOWN 32 /* domains that cannot leave their host, in a huge cluster */
#define SHUTDOWN_MS 300000     /* for a guest that no drain will destroy */
#define COPY_MS 1200000	       /* for the tasks that a reboot would break */
#define HEALTHY_MS 300000      /* from joining until it can run domains */

/* ---- what blocks the roll --------------------------------------------------------------------- */

static bool is_host_lost(const Gantry__Host *h)
{
	return h->state == HOST(LOST) || h->state == HOST(FENCING) || h->state == HOST(DEAD);
}

static bool is_other_host_lost(const struct manager *mgr, const Gantry__Host *h, struct buf *why)
{
	for (size_t i = 0; i < mgr->n_watched; i++) {
		const Gantry__Host *other = mgr->watched[i];

		if (other == h || !is_host_lost(other) || other->mode != MODE(ACTIVE))
			continue;
		buf_printf(why, "%s is %s", other->name, model_host_state_string(other->state));
		return true;
	}
	return false;
}

static uint64_t rolling_maint_step_elapsed_ms(struct manager *mgr, const struct model *m, const Gantry__Host *h,
					      const char *what)
{
	return mgr->now_ms - manager__state_entered_at_ms(mgr, what, h->name, m->state->roll->step_index);
}

static bool is_degraded_for_its_domains(const struct model *m, const Gantry__Host *h)
{
	MODEL_EACH (i, m, MODEL_SET_LEADER) {
		const Gantry__Domain *d = m->state->domains[i];

		if (*d->host && model_str_equal(d->home, h->name) &&
		    host_health_has_fault(h, d->spec, model_host(m, d->host)))
			return true;
	}
	return false;
}

static const char *host_unhealthy_reason(const struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	if (h->state != HOST(ONLINE) || !manager__is_host_in_membership(mgr, h))
		return "it is not in the cluster";
	if (!manager__contains_node_id(mgr->synced, mgr->n_synced, h->node_id))
		return "it is not synchronized with the cluster yet";
	if (!h->agent_connected)
		return "its agent does not answer";
	if (host_qemu_is_being_probed(h))
		return "its agent is still probing QEMU";
	if (h->probing)
		return "its QEMU is unusable: see 'clusterctl cluster verify'";
	if (h->n_lost_pools)
		return "it does not reach all pools: see 'clusterctl pool list'";
	if (is_degraded_for_its_domains(m, h))
		return "it is degraded: see 'clusterctl cluster verify'";
	return h->leftovers ? "it runs QEMU processes that the cluster does not know" : NULL;
}

static bool drain_is_blocked(struct manager *mgr, const struct model *m, const Gantry__Host *h, struct buf *why)
{
	struct buf who = {0};
	bool blocked = !m->state->roll->may_stop && manager__only_unmovable_vms_left(mgr, m, h, &who);

	/* Calling it each time restarts the waiting time when a domain could move meanwhile. */
	blocked = blocked && rolling_maint_step_elapsed_ms(mgr, m, h, "roll-blocked") >= BLOCKED_MS;
	if (blocked)
		buf_printf(why, "%s", buf_str(&who));
	buf_free(&who);
	return blocked;
}

static bool is_host_in_maintenance_batch(const struct model *m, uint32_t node_id)
{
	for (size_t i = 0; i < derived_maintenance_batch_size(m->state->roll); i++)
		if (model_rolling_maint_host(m, i) && model_rolling_maint_host(m, i)->node_id == node_id)
			return true;
	return false;
}

/* Returns whether the quorum needs these hosts: without it, every host would end its HA domains. Half of the voters
 * continue once the others are confirmed dead. */
static bool are_hosts_needed_for_quorum(const struct manager *mgr, const struct model *m)
{
	size_t others = 0;

	for (size_t i = 0; i < m->state->n_voters; i++)
		others += !is_host_in_maintenance_batch(m, m->state->voters[i]) &&
			  manager__contains_node_id(mgr->members, mgr->n_members, m->state->voters[i]);
	return 2 * others < m->state->n_voters;
}

static bool have_domains_migrated_back(const struct model *m, const Gantry__Host *h)
{
	MODEL_EACH (i, m, MODEL_SET_LEADER) {
		const Gantry__Domain *d = m->state->domains[i];

		/* A guest on another host may ignore its shutdown for ever, and would not migrate anyway. */
		if (model_str_equal(d->home, h->name) &&
		    (d->goal != GOAL(STOPPED) || model_str_equal(d->host, h->name)))
			return false;
	}
	MODEL_EACH (i, m, MODEL_SET_MIGRATIONS)
		if (m->state->tasks[i]->state == TASK(RUNNING) && m->state->tasks[i]->kind == KIND(MIGRATE) &&
		    model_str_equal(m->state->tasks[i]->destination, h->name))
			return false;
	return true;
}

static bool is_live_update_blocked(struct manager *mgr, const struct model *m, const Gantry__Host *h, struct buf *why)
{
	const char *ill = m->state->roll->step == STEP(WORK) ? NULL : host_unhealthy_reason(mgr, m, h);

	if (is_host_lost(h))
		buf_printf(why, "%s is %s", h->name, model_host_state_string(h->state));
	else if (h->mode != MODE(ACTIVE))
		buf_printf(why, "%s is %s: 'clusterctl host %s %s' first", h->name, model_host_mode_string(h),
			   model_host_mode_exit_cli_verb(h), h->name);
	else if (ill && rolling_maint_step_elapsed_ms(mgr, m, h, "roll-health") >= HEALTHY_MS)
		buf_printf(why, "the domains of %s cannot be updated: %s", h->name, ill);
	return why->len || (m->state->roll->step == STEP(UPDATE) && manager__has_roll_update_failed(m, h, why));
}

/* Appends the reason to why, as a line. */
static bool has_diskless_user(const struct model *m, const Gantry__Host *h, struct buf *why)
{
	_cleanup_free_ char *needed = model_describe_diskless_user(m, h->name);

	if (needed)
		buf_printf(why, "%s%s", why->len ? "\n" : "", needed);
	return needed != NULL;
}

/* Only the shutdowns of a drain that still goes on have a timeout. */
static bool has_stuck_shutdown(struct manager *mgr, const struct model *m, const Gantry__Host *h, struct buf *why)
{
	MODEL_EACH_ON (i, m, h->name) {
		const Gantry__Domain *d = m->state->domains[i];

		if (d->state != DOM(STOPPING) || !model_str_equal(d->stop_how, "shutdown") ||
		    !model_str_empty(d->evicted) || (h->mode == MODE(DRAINING) && d->ended_by_host))
			continue;
		if (rolling_maint_step_elapsed_ms(mgr, m, h, "roll-shutdown") < SHUTDOWN_MS)
			return false;
		buf_printf(why, "%s on %s does not shut down: 'clusterctl destroy %s' stops it", d->spec->name, h->name,
			   d->spec->name);
		return true;
	}
	return false;
}

static bool have_scripts_succeeded(const Gantry__Roll *roll, const Gantry__Host *h)
{
	return pb_strings_contain(roll->worked, roll->n_worked, h->name);
}

/* Returns whether somebody else has changed the host's mode, or has sent a domain to it. */
static bool is_host_in_other_use(const struct model *m, const Gantry__Host *h, struct buf *why)
{
	const Gantry__Roll *roll = m->state->roll;
	const bool reboot_is_next = roll->reboot && ((roll->step == STEP(WORK) && have_scripts_succeeded(roll, h)) ||
						     model_rolling_maint_is_rebooting(m, h));

	if (h->mode == MODE(ACTIVE))
		buf_printf(why, "the maintenance of %s was ended manually", h->name);
	else if (model_is_host_in_standby(h))
		buf_printf(why, "%s is %s: wake it first ('clusterctl host return %s')", h->name,
			   model_host_mode_string(h), h->name);
	else if (!model_is_host_held_by_roll(h))
		buf_printf(why, "%s is %s for another reason, and would accept domains again after its turn", h->name,
			   model_host_mode_string(h));
	else if (reboot_is_next && model_host_has_domains(m, h))
		buf_printf(why, "%s is not empty any more, and has to be drained again before its reboot", h->name);
	return why->len;
}

/* Returns a step that the other host has and h lacks, or NULL. */
static const char *find_missing_step(const Gantry__Host *h, const Gantry__Host *other)
{
	for (size_t i = 0; other && i < other->n_maintenance_steps; i++)
		if (!pb_strings_contain(h->maintenance_steps, h->n_maintenance_steps, other->maintenance_steps[i]))
			return other->maintenance_steps[i];
	return NULL;
}

/* Returns whether the host would skip one of the administrator's steps. hosts: those of the roll; none: all. Appends
 * the reason to why (or NULL), as a line. */
static bool lacks_steps(const struct model *m, const Gantry__Host *h, char *const *hosts, size_t n, struct buf *why)
{
	if (h->n_unexecutable_steps && why)
		buf_printf(why, "%s" PATH_MAINTENANCE "/%s on %s is not executable: run 'chmod +x' on it, or remove it",
			   why->len ? "\n" : "", h->unexecutable_steps[0], h->name);
	for (size_t i = 0; i < (n ?: m->state->n_hosts) && !h->n_unexecutable_steps; i++) {
		const Gantry__Host *other = n ? model_host(m, hosts[i]) : m->state->hosts[i];
		const char *step = find_missing_step(h, other);

		if (step && why)
			buf_printf(why,
				   "%s%s lacks " PATH_MAINTENANCE
				   "/%s, which %s has: copy it, or link that name to /bin/true",
				   why->len ? "\n" : "", h->name, step, other->name);
		if (step)
			return true;
	}
	return h->n_unexecutable_steps;
}

static bool lacks_steps_of_roll(const struct model *m, const Gantry__Host *h, struct buf *why)
{
	return lacks_steps(m, h, m->state->roll->hosts, m->state->roll->n_hosts, why);
}

/* The maintenance may have broken the host, and would break the next ones, too. */
static bool has_return_failed(const struct model *m, const Gantry__Host *h, struct buf *why)
{
	char text[ERR_TEXT_MAX];

	for (size_t i = m->state->n_tasks; i-- > 0 && m->state->tasks[i]->id >= m->state->roll->first_task_id;) {
		const Gantry__Task *task = m->state->tasks[i];

		if (!model_str_equal(task->destination, h->name) || !model_rolling_maint_failed_return(m, task))
			continue;
		buf_printf(why, "the migration of %s back to %s has failed (task %llu): %s", task->domain_name, h->name,
			   (unsigned long long)task->id, task->reason);
		return true;
	}
	MODEL_EACH (i, m, MODEL_SET_LEADER) {
		const Gantry__Domain *d = m->state->domains[i];

		if (!model_str_equal(d->home, h->name) || !manager__return_incompatibility(m, d, text, sizeof(text)))
			continue;
		buf_printf(why, "%s cannot migrate back to %s: %s", d->spec->name, h->name, text);
		return true;
	}
	return false;
}

static bool is_maintenance_blocked(struct manager *mgr, const struct model *m, const Gantry__Host *h, struct buf *why)
{
	Gantry__RollStep step = m->state->roll->step;
	const char *ill;

	if (is_other_host_lost(mgr, h, why) || (step != STEP(WORK) && has_stuck_shutdown(mgr, m, h, why)))
		return true;
	if (m->state->roll->reboot && step <= STEP(WORK) && model_is_voter(m->state, h->node_id) &&
	    are_hosts_needed_for_quorum(mgr, m)) {
		buf_printf(why, "%s cannot be rebooted: without it there is no quorum", h->name);
		return true;
	}
	if (m->state->roll->live_update)
		return is_live_update_blocked(mgr, m, h, why);
	if (step <= STEP(REBOOT) && has_diskless_user(m, h, why))
		return true;
	if (step < STEP(RETURN) && is_host_in_other_use(m, h, why))
		return true;
	/* `resume` goes back from REBOOT to WORK, although the host may be booting already. */
	const bool before_reboot = step <= STEP(WORK) && !m->state->roll->n_boots;
	if ((before_reboot || step == STEP(RETURN)) && is_host_lost(h)) {
		buf_printf(why, "%s is %s", h->name, model_host_state_string(h->state));
		return true;
	}
	if (step == STEP(DRAIN) && lacks_steps_of_roll(m, h, NULL) &&
	    rolling_maint_step_elapsed_ms(mgr, m, h, "roll-steps") >= STEPS_MS)
		return lacks_steps_of_roll(m, h, why);
	if (step == STEP(DRAIN))
		return drain_is_blocked(mgr, m, h, why);
	if (step == STEP(RETURN) && !model_is_host_cordoned(h) && has_return_failed(m, h, why))
		return true;
	if (step == STEP(RETURN) && model_is_host_cordoned(h) && !have_domains_migrated_back(m, h)) {
		buf_printf(why, "%s is %s again, and not all of its domains are back: 'clusterctl host %s %s' first",
			   h->name, model_host_mode_string(h), model_host_mode_exit_cli_verb(h), h->name);
		return true;
	}
	ill = step == STEP(HEALTH) ? host_unhealthy_reason(mgr, m, h) : NULL;
	if (ill && rolling_maint_step_elapsed_ms(mgr, m, h, "roll-health") >= HEALTHY_MS)
		buf_printf(why, "%s stays in maintenance: %s", h->name, ill);
	if (step == STEP(WORK) && m->state->roll->reboot && have_scripts_succeeded(m->state->roll, h) &&
	    model_is_host_copying_images(m, h->name) &&
	    rolling_maint_step_elapsed_ms(mgr, m, h, "roll-copy") >= COPY_MS)
		buf_printf(why,
			   "%s is importing, exporting or creating a volume: wait for that task, or cancel it "
			   "('clusterctl task list')",
			   h->name);
	if (step == STEP(REBOOT) && rolling_maint_step_elapsed_ms(mgr, m, h, "roll-boot") >= BOOT_MS)
		buf_printf(why, "%s has not rebooted", h->name);
	return why->len;
}

/* ---- how many at the same time ------------------------------------------------------------------ */

/* Counts the HA domains that could not restart after a loss. */
static size_t count_domains_without_failover(const struct model *m, struct planner *p)
{
	return SETTING(m->state, RESERVE_HOSTS) ? sched_check_failover_reserve(planner_get_scheduler(p), NULL, 0) : 0;
}

/* Returns whether all domains of these hosts fit on the others and leave no more gaps than there were before. */
static bool has_capacity_without_hosts(const struct model *m, char *const *hosts, size_t n, size_t before,
				       struct buf *why)
{
	struct sched_hosts away = {0};
	struct planner *p;

	for (size_t i = 0; i < n; i++)
		sched_hosts_add_or_remove(&away, (int)model_host_array_index(m, hosts[i]), true);
	p = planner_new_without_hosts(m, &away);
	struct drain_plan plan = drain_plan_make(p, m, &away, DRAIN_PLAN_ANY_HOSTS);

	for (size_t i = 0; i < plan.n_moves && !why->len; i++)
		if (!plan.moves[i].to)
			buf_printf(why, "no host could run %s: %s", plan.moves[i].domain->spec->name,
				   plan.moves[i].why);
	drain_plan_clear(&plan);
	if (!why->len && count_domains_without_failover(m, p) > before)
		buf_printf(why, "the capacity reserved for HA domains would be gone");
	planner_free(p);
	return !why->len;
}

/* Returns how many voters can boot at the same time. If the quorum needs even one, are_hosts_needed_for_quorum() pauses
 * the roll. */
static size_t count_spare_voters(const struct model *m)
{
	return m->state->n_voters > 2 ? (m->state->n_voters - 1) / 2 : 1;
}

/* A host that does not exist counts as a voter. */
static bool is_host_voter(const struct model *m, const char *host)
{
	const Gantry__Host *h = model_host(m, host);

	return !h || model_is_voter(m->state, h->node_id);
}

/* Returns how many of these hosts, from the first one on, can boot at the same time. */
static size_t max_maintenance_batch_for_quorum(const struct model *m, char *const *hosts, size_t n)
{
	size_t k = 0, voters = 0;

	while (k < n && (voters += is_host_voter(m, hosts[k])) <= count_spare_voters(m))
		k++;
	return k;
}

/* Returns how many of these hosts, from the first one on, can be maintained at the same time. ret_why: why not as many
 * as requested. */
static size_t max_maintenance_batch_size(const struct model *m, char *const *hosts, size_t n, size_t wanted,
					 bool reboot, struct buf *ret_why)
{
	size_t most = wanted < n ? wanted : n, k, before;
	struct planner *p;

	if (reboot)
		most = max_maintenance_batch_for_quorum(m, hosts, most);
	for (size_t i = 0; i < most; i++)
		if (!model_host(m, hosts[i]))
			return 1;
	p = planner_new(m);
	before = count_domains_without_failover(m, p);
	planner_free(p);
	/* Each try makes a planner. */
	for (k = most; k > 1; k = manager__is_huge_cluster(m) ? k / 2 : k - 1) {
		struct buf why = {0};
		bool spare = has_capacity_without_hosts(m, hosts, k, before, &why);

		if (!spare && !ret_why->len)
			buf_printf(ret_why, "not all of the next %zu hosts are maintained at the same time: %s", k,
				   buf_str(&why));
		buf_free(&why);
		if (spare)
			break;
	}
	return k ? k : 1;
}

static size_t next_maintenance_batch_size(const struct model *m, struct buf *ret_why)
{
	const Gantry__Roll *roll = m->state->roll;
	size_t at = roll->at + derived_maintenance_batch_size(roll);

	if (roll->live_update)
		return roll->at_once;
	return at < roll->n_hosts ? max_maintenance_batch_size(m, roll->hosts + at, roll->n_hosts - at, roll->at_once,
							       roll->reboot, ret_why)
				  : 1;
}

/* ---- the steps -------------------------------------------------------------------------------- */

/* Returns the next step of the i-th host in hand; NONE: the present one is not complete. */
static Gantry__RollStep next_host_maintenance_step(const struct manager *mgr, const struct model *m, size_t i)
{
	const Gantry__Host *h = model_rolling_maint_host(m, i);

	switch (m->state->roll->step) {
	case STEP(DRAIN):
		return h->mode == MODE(MAINTENANCE) && !lacks_steps_of_roll(m, h, NULL) ? STEP(WORK) : STEP(NONE);
	case STEP(WORK):
		if (!have_scripts_succeeded(m->state->roll, h))
			return STEP(NONE);
		if (!m->state->roll->reboot)
			return STEP(HEALTH);
		return model_is_host_copying_images(m, h->name) ? STEP(NONE) : STEP(REBOOT);
	case STEP(REBOOT):
		return h->state == HOST(ONLINE) && model_rolling_maint_host_rebooted(m, i) ? STEP(HEALTH) : STEP(NONE);
	case STEP(HEALTH):
		if (host_unhealthy_reason(mgr, m, h))
			return STEP(NONE);
		if (!m->state->roll->live_update)
			return STEP(RETURN);
		/* A domain that is still arriving may have the previous QEMU. */
		return have_domains_migrated_back(m, h) ? STEP(UPDATE) : STEP(NONE);
	case STEP(RETURN):
		return have_domains_migrated_back(m, h) ? STEP(DRAIN) : STEP(NONE);
	default:
		return STEP(NONE);
	}
}

/* Does the work of the step UPDATE, and returns the next one as above. */
static Gantry__RollStep update_maintenance_batch(struct manager *mgr, const struct model *m)
{
	bool done = true;

	for (size_t i = 0; i < derived_maintenance_batch_size(m->state->roll); i++) {
		const Gantry__Host *h = model_rolling_maint_host(m, i);

		if (h && (host_unhealthy_reason(mgr, m, h) ||
			  !manager__update_host_domains(mgr, m, h, have_domains_migrated_back(m, h))))
			done = false;
	}
	return done ? STEP(DRAIN) : STEP(NONE);
}

/* All hosts in hand take the next step together. */
static Gantry__RollStep next_maintenance_batch_step(const struct manager *mgr, const struct model *m)
{
	Gantry__RollStep next = STEP(DRAIN);

	for (size_t i = 0; i < derived_maintenance_batch_size(m->state->roll) && next != STEP(NONE); i++)
		if (model_rolling_maint_host(m, i))
			next = next_host_maintenance_step(mgr, m, i);
	return next;
}

static const char *rolling_maint_transition_text(Gantry__RollStep step)
{
	switch (step) {
	case STEP(DRAIN):
		return "its domains have migrated back";
	case STEP(WORK):
		return "the administrator's steps run";
	case STEP(REBOOT):
		return "it reboots";
	case STEP(HEALTH):
		return "its health is checked";
	case STEP(UPDATE):
		return "its domains get the installed QEMU";
	default:
		return "its domains return";
	}
}

static void propose_rolling_maint_step(struct manager *mgr, const struct model *m, Gantry__RollStep next)
{
	const Gantry__Roll *roll = m->state->roll;
	char names[ROLL_NAMES_MAX];
	struct buf why = {0};
	Gantry__Command *c;

	if (!manager__may_propose(mgr, "roll", "step", roll->step_index))
		return;
	c = manager__propose(mgr, "roll, %s: %s", model_rolling_maint_host_names(roll, names, sizeof(names)),
			     rolling_maint_transition_text(next));
	c->body_case = GANTRY__COMMAND__BODY_ROLL_STEP;
	c->roll_step = PB_NEW(Gantry__CmdRollStep, gantry__cmd_roll_step__init);
	c->roll_step->step_index = roll->step_index;
	c->roll_step->next = next;
	if (next == STEP(DRAIN) && roll->at_once > 1)
		c->roll_step->in_hand = (uint32_t)next_maintenance_batch_size(m, &why);
	if (why.len)
		manager__log_event(mgr, INFO, "cluster", m->state->cluster_name, "roll-fewer", buf_str(&why));
	buf_free(&why);
}

static void propose_rolling_maint_pause(struct manager *mgr, const struct model *m, const char *why)
{
	Gantry__Command *c;

	if (!manager__may_propose(mgr, "roll", "pause", m->state->roll->step_index))
		return;
	c = manager__propose(mgr, "rolling maintenance is paused: %s", why);
	c->body_case = GANTRY__COMMAND__BODY_ROLL_CONTROL;
	c->roll_control = PB_NEW(Gantry__CmdRollControl, gantry__cmd_roll_control__init);
	c->roll_control->verb = GANTRY__ROLL_VERB__ROLL_VERB_PAUSE;
	c->roll_control->step_index = m->state->roll->step_index;
	pb_set_string(&c->roll_control->reason, why);
}

/* An intentional bug for the simulator: only a leader that has seen the roll begin knows of it. */
static bool injected_bug_skips_rolling_maint(struct manager *mgr, const struct model *m)
{
	const Gantry__Roll *roll = m->state->roll;
	struct pending *p = MUTANT(roll_forgotten) ? manager__get_pending_decision(mgr, "roll", "known") : NULL;

	if (p && p->state == PENDING_NONE)
		p->state = roll->at || roll->step != STEP(DRAIN);
	if (p)
		p->again_ms = mgr->now_ms;
	return p && p->state;
}

static bool is_maintenance_batch_blocked(struct manager *mgr, const struct model *m, struct buf *why)
{
	for (size_t i = 0; i < derived_maintenance_batch_size(m->state->roll); i++)
		if (model_rolling_maint_host(m, i) &&
		    is_maintenance_blocked(mgr, m, model_rolling_maint_host(m, i), why))
			return true;
	return false;
}

void manager__advance_rolling_maint(struct manager *mgr, const struct model *m)
{
	Gantry__RollStep next = STEP(NONE);
	struct buf why = {0};

	if (!model_rolling_maint_is_active(m) || m->state->roll->paused || injected_bug_skips_rolling_maint(mgr, m))
		return;
	if (is_maintenance_batch_blocked(mgr, m, &why))
		propose_rolling_maint_pause(mgr, m, buf_str(&why));
	else if (m->state->roll->step == STEP(UPDATE))
		next = update_maintenance_batch(mgr, m);
	else
		next = next_maintenance_batch_step(mgr, m);
	if (next != STEP(NONE))
		propose_rolling_maint_step(mgr, m, next);
	buf_free(&why);
}

/* ---- before it begins ------------------------------------------------------------------------------- */

struct check {
	struct planner *planner;
	size_t stays;
};

static void check_host_can_be_drained(const struct model *m, struct check *check, const Gantry__Host *h,
				      struct buf *ret_stays)
{
	struct drain_plan plan = drain_plan_make_for_host(check->planner, m, h, DRAIN_PLAN_ANY_HOSTS);

	for (size_t i = 0; i < plan.n_moves; i++)
		if (!plan.moves[i].to)
			buf_printf(ret_stays, "%s%s cannot leave %s: %s", ret_stays->len ? "\n" : "",
				   plan.moves[i].domain->spec->name, h->name, plan.moves[i].why);
	check->stays += plan.n_blocked;
	drain_plan_clear(&plan);
	planner_forget_allocations(check->planner);
	check->stays += has_diskless_user(m, h, ret_stays);
}

/* Finds the first hosts to maintain. Returns false if the requested number is never possible. */
static bool set_first_maintenance_batch_size(const struct model *m, Gantry__CmdRollStart *c, struct buf *ret_refusal)
{
	char **hosts = mem_alloc((m->state->n_hosts + 1) * sizeof(*hosts));
	size_t spared = count_spare_voters(m), n = c->n_hosts;
	struct buf why = {0};
	bool all_vote = true;

	for (size_t i = 0; !c->n_hosts && i < m->state->n_hosts; i++)
		hosts[n++] = m->state->hosts[i]->name;
	for (size_t i = 0; i < n; i++)
		all_vote = all_vote && is_host_voter(m, c->n_hosts ? c->hosts[i] : hosts[i]);
	if (c->reboot && all_vote && c->at_once > spared)
		buf_printf(ret_refusal,
			   "%u hosts cannot be rebooted at the same time: without them there is no quorum; --at-once "
			   "%zu is the maximum",
			   c->at_once, spared);
	else
		c->in_hand = (uint32_t)max_maintenance_batch_size(m, c->n_hosts ? c->hosts : hosts, n, c->at_once,
								  c->reboot, &why);
	buf_free(&why);
	free(hosts);
	return !ret_refusal->len;
}

static bool does_any_host_lack_steps(const struct model *m, const Gantry__CmdRollStart *c, struct buf *ret_why)
{
	bool lacks = false;

	for (size_t i = 0; i < m->state->n_hosts && !model_rolling_maint_is_active(m); i++)
		if (!c->n_hosts || pb_strings_contain(c->hosts, c->n_hosts, m->state->hosts[i]->name))
			lacks |= lacks_steps(m, m->state->hosts[i], c->hosts, c->n_hosts, ret_why);
	return lacks;
}

bool manager_precheck_rolling_maint(const struct model *m, Gantry__CmdRollStart *c, struct buf *ret_stays)
{
	struct check check = {0};

	/* It needs no capacity, and its steps begin at once. */
	if (c->live_update) {
		c->in_hand = c->at_once;
		return !does_any_host_lack_steps(m, c, ret_stays);
	}
	if (c->at_once > 1 && !model_rolling_maint_is_active(m) && !set_first_maintenance_batch_size(m, c, ret_stays))
		return false;
	check.planner = planner_new(m);
	/* The model refuses a second roll. */
	for (size_t i = 0; i < m->state->n_hosts && !model_rolling_maint_is_active(m); i++) {
		const Gantry__Host *h = m->state->hosts[i];

		if (c->n_hosts && !pb_strings_contain(c->hosts, c->n_hosts, h->name))
			continue;
		if (manager__is_huge_cluster(m) && check.stays >= MAX_UNMOVABLE_SHOWN) {
			buf_printf(ret_stays, "\nthe hosts from %s on were not checked", h->name);
			break;
		}
		check_host_can_be_drained(m, &check, h, ret_stays);
	}
	planner_free(check.planner);
	if (c->may_stop)
		buf_free(ret_stays);
	/* The real roll pauses at such a host, so the step can still be installed. */
	return !(c->dry_run && does_any_host_lack_steps(m, c, ret_stays)) && !ret_stays->len;
}
