/* Moves domains by the cluster's policy (sched_balance.h) when nothing else is in progress. It runs when new loads
 * arrive, every DEADLINE_LOADS_MS.
 *
 * There is one plan at a time. Its first moves start together, and when they have ended, the next plan starts from the
 * new situation. Domains that were moved, or could not be, rest in the meantime; the tasks in the model tell this to
 * the next leader, too. */
#include <stdio.h>

#include "lib/cluster/settings.h"
#include "clusterd/core/manager/manager_internal.h"
#include "clusterd/core/model/hosts/host_qemu.h"
#include "clusterd/core/model/cluster/model_selftest.h"
#include "clusterd/core/sched/sched_balance.h"

#define POLICY(x) GANTRY__BALANCE_POLICY__BALANCE_POLICY_##x
#define REFUSED_MS 600000 /* before the same move is proposed again */

/* ---- when to balance ---------------------------------------------------------- */

static const char *host_rebalance_blocker(const struct model *m, const Gantry__Host *h)
{
	if ((h->state == HOST(LOST) && !manager__is_down_for_maintenance(m, h)) || h->state == HOST(FENCING))
		return "a host is lost";
	if (model_is_host_in_standby(h) && (h->waking || h->state == HOST(ONLINE)))
		return "a host is being switched off or on";
	if (h->state != HOST(ONLINE))
		return NULL;
	if (!h->agent_connected)
		return "the agent of a host does not answer";
	if (host_qemu_is_being_probed(h))
		return "the QEMU of a host is being probed";
	if (h->mode == GANTRY__HOST_MODE__HOST_MODE_DRAINING || h->mode == GANTRY__HOST_MODE__HOST_MODE_MAINTENANCE ||
	    model_find_drain_migration(m, h->name))
		return "a host is in maintenance, or is being drained";
	return NULL;
}

/* A requested migration uses enough of the network; a failover or a return from maintenance moves domains itself. */
static bool is_too_busy_to_balance(const struct model *m)
{
	MODEL_EACH (i, m, MODEL_SET_RUNNING) {
		const Gantry__Task *task = m->state->tasks[i];
		const Gantry__Domain *d = task->state == TASK(RUNNING) && task->kind == KIND(FAILOVER)
						  ? model_domain_by_uuid(m, task->domain_uuid)
						  : NULL;

		/* A domain without capacity may wait forever. */
		if ((task->state == TASK(RUNNING) && task->kind == KIND(MIGRATE)) || (d && *d->host))
			return true;
	}
	MODEL_EACH (i, m, MODEL_SET_LEADER) {
		const Gantry__Domain *d = m->state->domains[i];
		const Gantry__Host *home = model_str_empty(d->home) ? NULL : model_host(m, d->home);

		if (home && home->state == HOST(ONLINE))
			return true;
	}
	return false;
}

static bool balances_only_for_affinity_rules(const struct model *m)
{
	return SETTING(m->state, BALANCE) == POLICY(RULES);
}

const char *manager_balance_blocker(const struct model *m)
{
	const char *why = NULL;

	if (manager__is_ha_disarmed(m))
		return "HA is disarmed ('clusterctl ha arm' ends that)";
	if (model_rolling_maint_is_active(m))
		return "a rolling maintenance is running";
	if (model_selftest_task(m))
		return "a self-test is under way";
	if (is_too_busy_to_balance(m))
		return "domains are migrating, restarting after a failure, or returning after maintenance";
	for (size_t i = 0; !why && i < m->state->n_hosts; i++)
		why = host_rebalance_blocker(m, m->state->hosts[i]);
	return why;
}

const char *manager_balance_wait_reason(const struct model *m, const struct planner_loads *loads)
{
	const char *why = manager_balance_blocker(m);

	if (!why && !balances_only_for_affinity_rules(m) && !planner_has_load_data(m, loads))
		why = "the hosts are still measuring their load (balance-warmup)";
	return why;
}

/* Decisions of this step come first. */
bool manager__is_cluster_idle(const struct manager *mgr, const struct model *m)
{
	if (mgr->n_actions || manager_balance_blocker(m))
		return false;
	for (size_t i = 0; i < m->state->n_hosts; i++)
		if (m->state->hosts[i]->state == HOST(ONLINE) &&
		    !manager__is_host_in_membership(mgr, m->state->hosts[i]))
			return false;
	return true;
}

/* ---- the moves ------------------------------------------------------------------------ */

static void propose_balance_migration(struct manager *mgr, const struct model *m, const struct sched_step *s)
{
	const Gantry__Domain *d = m->state->domains[s->domain];
	Gantry__CmdMigrateStart how = GANTRY__CMD_MIGRATE_START__INIT;

	how.balance = true;
	how.why = (char *)s->reason;
	/* It may move with its group already. A refused move has left no task. */
	if (!planner_is_domain_moving(manager__get_planner(mgr, m), d) &&
	    manager__may_repeat_decision(mgr, "retry balance", d->spec->uuid, d->generation, REFUSED_MS))
		manager__propose_group_migration(mgr, m, d, m->state->hosts[s->to], &how, 254, s->reason);
}

/* Returns whether the newest advice in the history is the same, possibly from another leader. */
static bool is_repeated_balance_advice(const struct manager *mgr, const struct model *m, const char *text)
{
	for (size_t i = m->state->n_events; i-- > 0;) {
		const Gantry__Event *e = m->state->events[i];

		if (!model_str_equal(e->kind, "balance-advice"))
			continue;
		/* Almost balanced hosts would lead to different advice each time. */
		return model_str_equal(e->text, text) ||
		       (!balances_only_for_affinity_rules(m) &&
			mgr->wall_ms < e->time_ms + planner_balance_policy(m).rest_s * UINT64_C(1000));
	}
	return false;
}

static void recommend_migrations(struct manager *mgr, const struct model *m, const struct sched_plan *plan)
{
	char text[ERR_TEXT_MAX];
	int n = 0;

	for (size_t i = 0; i < plan->n_steps && (size_t)n < sizeof(text); i++) {
		const struct sched_step *s = &plan->steps[i];

		n += snprintf(text + n, sizeof(text) - (size_t)n, "%s%s from %s to %s (%s)",
			      i ? "; " : "balancing would move ", m->state->domains[s->domain]->spec->name,
			      m->state->hosts[s->from]->name, m->state->hosts[s->to]->name, s->reason);
	}
	if (!is_repeated_balance_advice(mgr, m, text) &&
	    manager__may_propose(mgr, "note balance", "", m->state->applied_index))
		manager__log_event(mgr, INFO, "cluster", m->state->cluster_name, "balance-advice", text);
}

int manager_balance_plan(const struct model *m, struct planner *planner, struct sched_plan *plan)
{
	const struct sched_balance how = planner_balance_policy(m);

	if (SETTING(m->state, BALANCE) == POLICY(OFF) ||
	    (balances_only_for_affinity_rules(m) && !planner_count_rule_violations(planner)))
		return 0;
	return sched_balance(planner_get_scheduler(planner), &how, plan);
}

void manager__decide_balance(struct manager *mgr, const struct model *m)
{
	struct sched_plan plan = {0};

	if ((balances_only_for_affinity_rules(m) && !m->state->n_rules) || !manager__is_cluster_idle(mgr, m) ||
	    manager_balance_wait_reason(m, &mgr->loads))
		return;
	if (manager_balance_plan(m, manager__get_planner(mgr, m), &plan) == 0 && plan.n_steps &&
	    SETTING(m->state, BALANCE_MODE))
		recommend_migrations(mgr, m, &plan);
	else
		for (size_t i = 0; i < plan.n_steps && !plan.steps[i].after; i++)
			propose_balance_migration(mgr, m, &plan.steps[i]);
	sched_plan_clear(&plan);
}
