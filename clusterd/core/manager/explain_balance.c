#include "clusterd/core/manager/explain_balance.h"

#include "clusterd/core/manager/manager.h"
#include "clusterd/core/model/model_internal.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/settings.h"

#define POLICY(x) GANTRY__BALANCE_POLICY__BALANCE_POLICY_##x

static const struct {
	Gantry__BalancePolicy policy;
	const char *title, *text, *purpose;
} policies[] = {
	{POLICY(OFF), "Off", "No domain is migrated, even if a placement rule is broken."},
	{POLICY(RULES), "Rules only", "Migrates domains only to repair broken placement rules, not because of load.",
	 "only to repair broken placement rules"},
	{POLICY(EVEN), "Even load", "Migrates domains from busy hosts to hosts with less load, and repairs rules.",
	 "to even out the load of the hosts"},
	{POLICY(PACK), "Fewest hosts", "Gathers the domains so that hosts can be switched off, and repairs rules.",
	 "to use as few hosts as possible"},
};

struct explanation {
	const struct model *m;
	struct planner *planner;
	const struct sched_cluster *cluster;
	struct sched_balance how;
	struct sched_load *loads; /* by host, after the steps that have been added */
	Gantry__CtlPlanned *planned;
	Gantry__BalanceReport *report;
};

static void add_policies(const struct explanation *e)
{
	for (size_t i = 0; i < ARRAY_SIZE(policies); i++) {
		Gantry__BalancePolicyHelp *help = PB_NEW(Gantry__BalancePolicyHelp, gantry__balance_policy_help__init);

		help->policy = policies[i].policy;
		pb_set_string(&help->title, policies[i].title);
		pb_set_string(&help->text, policies[i].text);
		PB_APPEND(e->report, policies, help);
		if (help->policy != e->report->policy)
			continue;
		e->report->status =
			help->policy == POLICY(OFF)
				? str_dup("Balancing is off.")
				: str_printf(SETTING(e->m->state, BALANCE_MODE)
						     ? "The cluster proposes migrations %s, but does not start them."
						     : "The cluster migrates domains %s.",
					     policies[i].purpose);
	}
}

/* ---- loads and steps */

static uint32_t percent(double used, double all)
{
	return used > 0 && all > 0 ? (uint32_t)(100 * used / all + 0.5) : 0;
}

static void describe_change(struct buf *out, uint32_t before, uint32_t after)
{
	if (before == after)
		buf_printf(out, "stays at %u %%", after);
	else
		buf_printf(out, "from %u to %u %%", before, after);
}

static void shift_host_load(const struct explanation *e, int host, const struct sched_domain *d, int sign,
			    struct buf *effect)
{
	Gantry__BalanceHost *h = e->report->hosts[host], before = *h;
	struct sched_load *load = &e->loads[host];

	load->cpus_used += sign * d->load_10m;
	load->memory_used += sign * (double)sched_balance_domain_memory(planner_get_scheduler(e->planner), d, host);
	h->cpu_percent_after = percent(load->cpus_used, load->cpus);
	h->memory_percent_after = percent(load->memory_used, load->memory);
	h->domains_after += (uint32_t)sign;
	buf_printf(effect, "%s%s: CPU ", effect->len ? "; " : "", h->host);
	describe_change(effect, before.cpu_percent_after, h->cpu_percent_after);
	buf_printf(effect, ", memory ");
	describe_change(effect, before.memory_percent_after, h->memory_percent_after);
}

static void add_hosts(const struct explanation *e)
{
	for (size_t i = 0; i < e->cluster->n_hosts; i++) {
		Gantry__BalanceHost *h = PB_NEW(Gantry__BalanceHost, gantry__balance_host__init);
		const struct sched_host *host = &e->cluster->hosts[i];
		struct sched_load *load = &e->loads[i];

		/* The last measurements of a lost host say nothing about the present. */
		if (host->mode != SCHED_LOST)
			*load = sched_balance_host_load(planner_get_scheduler(e->planner), &e->how, (int)i);
		pb_set_string(&h->host, host->name);
		if (host->mode != SCHED_ACTIVE)
			pb_set_string(&h->note, host->mode_why ?: "it accepts no new domains");
		h->cpu_percent = h->cpu_percent_after = percent(load->cpus_used, load->cpus);
		h->memory_percent = h->memory_percent_after = percent(load->memory_used, load->memory);
		PB_APPEND(e->report, hosts, h);
	}
	for (size_t i = 0; i < e->cluster->n_domains; i++) {
		int at = e->cluster->domains[i].host;

		if (at >= 0)
			e->report->hosts[at]->domains_after = ++e->report->hosts[at]->domains;
	}
}

/* Domains that a rule keeps together start to migrate with the first of them. */
static bool starts_with_its_group(const struct explanation *e, const struct sched_plan *plan,
				  const struct sched_step *s)
{
	const uint32_t *group;
	size_t n = sched_affinity_group(planner_get_scheduler(e->planner), s->domain, &group);

	for (const struct sched_step *first = plan->steps; n > 1 && first < s && !first->after; first++)
		for (size_t i = 0; i < n; i++)
			if (first->domain == group[i] && first->from == s->from && first->to == s->to)
				return true;
	return false;
}

static void add_steps(const struct explanation *e, const struct sched_plan *plan)
{
	for (size_t i = 0; i < plan->n_steps; i++) {
		Gantry__PlanStep *step = PB_NEW(Gantry__PlanStep, gantry__plan_step__init);
		const struct sched_step *s = &plan->steps[i];
		const struct sched_domain *d = &e->cluster->domains[s->domain];
		struct buf effect = {0};

		shift_host_load(e, s->from, d, -1, &effect);
		shift_host_load(e, s->to, d, 1, &effect);
		pb_set_string(&step->action, "migrate");
		pb_set_string(&step->domain, d->name);
		pb_set_string(&step->from, e->cluster->hosts[s->from].name);
		pb_set_string(&step->to, e->cluster->hosts[s->to].name);
		pb_set_string(&step->reason, s->reason);
		pb_set_string(&step->effect, buf_str(&effect));
		step->after = s->after && !starts_with_its_group(e, plan, s) ? s->after : 0;
		PB_APPEND(e->planned, steps, step);
		buf_free(&effect);
	}
}

/* ---- the summary */

static void describe_held_domains(const struct explanation *e, struct buf *out)
{
	static const char *const reasons[SCHED_HOLDS] = {
		[SCHED_HOLD_STAYS] = "Busy, tied to a host, or excluded (balance-never, balance-hours)",
		[SCHED_HOLD_RESTS] = "Resting after a migration (balance-rest)",
		[SCHED_HOLD_DIRTY] = "Writing to memory faster than a migration can copy it",
	};
	const char *first[SCHED_HOLDS] = {0};
	size_t n[SCHED_HOLDS] = {0};

	for (size_t i = 0; i < e->cluster->n_domains; i++) {
		const struct sched_domain *d = &e->cluster->domains[i];
		enum sched_hold hold = sched_balance_hold(&e->how, d);

		if (d->host >= 0 && !n[hold]++)
			first[hold] = d->name;
	}
	for (int hold = SCHED_HOLD_STAYS; hold < SCHED_HOLDS; hold++)
		if (n[hold] > 1)
			buf_printf(out, " %s: %s and %zu more.", reasons[hold], first[hold], n[hold] - 1);
		else if (n[hold])
			buf_printf(out, " %s: %s.", reasons[hold], first[hold]);
}

/* Returns whether domains that may not move could be a part of the reason. */
static bool describe_why_no_move(const struct explanation *e, struct buf *out)
{
	Gantry__BalancePolicy policy = e->report->planned_policy;
	size_t open = 0, used = 0, busy = 0;

	for (size_t i = 0; i < e->cluster->n_hosts; i++) {
		open += e->cluster->hosts[i].mode == SCHED_ACTIVE;
		used += e->report->hosts[i]->domains > 0;
		busy += e->loads[i].busy;
	}
	if (policy == POLICY(OFF)) {
		buf_printf(out, "this policy migrates no domains.");
	} else if (!used) {
		buf_printf(out, "no domain is running.");
	} else if (open < 2) {
		buf_printf(out, "balancing needs two hosts that accept domains.");
	} else if (planner_count_rule_violations(e->planner)) {
		buf_printf(out, "a placement rule is broken, but no migration can repair it now.");
		return true;
	} else if (policy == POLICY(RULES)) {
		buf_printf(out, "no placement rule is broken, and this policy ignores the load.");
	} else if (policy == POLICY(EVEN) && !busy) {
		buf_printf(out,
			   "no host is busy, which means using %u %% of its CPUs for more than a short peak, or more "
			   "than %u %% of its memory.",
			   percent(e->how.busy, 1), percent(e->how.full, 1));
	} else if (policy == POLICY(EVEN)) {
		buf_printf(out, "no possible migration would even out the load enough to be worth its cost.");
		return true;
	} else if (used == 1) {
		buf_printf(out, "all domains run on one host already.");
	} else {
		buf_printf(out, "no further host can be emptied within the capacity, the rules and the HA reserve.");
		return true;
	}
	return false;
}

static void add_summary(const struct explanation *e, const struct planner_loads *loads)
{
	const Gantry__BalanceReport *r = e->report;
	size_t n = e->planned->n_steps;
	const char *them = n == 1 ? "it" : "them";
	struct buf out = {0};

	if (n) {
		buf_printf(&out, "%zu %s proposed.", n, n == 1 ? "move is" : "moves are");
	} else {
		buf_printf(&out, "No move is proposed: ");
		if (describe_why_no_move(e, &out))
			describe_held_domains(e, &out);
	}
	if (*r->blocker)
		buf_printf(&out, " Balancing has to wait: %s.", r->blocker);
	else if (n && (r->planned_policy != r->policy || SETTING(e->m->state, BALANCE_MODE)))
		buf_printf(&out, " Nothing moves unless you apply %s.", them);
	else if (n && *e->planned->waits)
		buf_printf(&out, " Unless you apply %s, the cluster waits: %s.", them, e->planned->waits);
	else if (n)
		buf_printf(&out, " The cluster begins within seconds.");
	else if (r->planned_policy == POLICY(EVEN) && !planner_has_load_data(e->m, loads))
		buf_printf(&out, " The hosts are still measuring their load, which takes %u s (balance-warmup).",
			   (unsigned)SETTING(e->m->state, BALANCE_WARMUP));
	pb_set_string(&e->report->summary, buf_str(&out));
	buf_free(&out);
}

static void add_history(const struct explanation *e)
{
	for (size_t i = e->m->state->n_tasks; i-- > 0 && e->report->n_history < LIMIT_BALANCE_HISTORY;) {
		const Gantry__Task *task = e->m->state->tasks[i];
		Gantry__BalanceMove *move;

		if (model_str_empty(task->balance_reason))
			continue;
		move = PB_NEW(Gantry__BalanceMove, gantry__balance_move__init);
		move->task = task->id;
		move->time_ms = task->created_ms;
		move->state = task->state;
		move->automatic = !task->by;
		pb_set_string(&move->domain, task->domain_name);
		pb_set_string(&move->from, task->source);
		pb_set_string(&move->to, task->destination);
		pb_set_string(&move->reason, task->balance_reason);
		if (task->state == TASK(FAILED))
			pb_set_string(&move->error, task->reason);
		PB_APPEND(e->report, history, move);
	}
}

int explain_balance(const struct model *m, struct planner *p, const struct planner_loads *loads,
		    Gantry__BalancePolicy policy, Gantry__CtlPlanned *planned)
{
	_cleanup_free_ struct sched_load *host_loads = mem_alloc((m->state->n_hosts + 1) * sizeof(*host_loads));
	Gantry__BalanceReport *r = planned->balance = PB_NEW(Gantry__BalanceReport, gantry__balance_report__init);
	struct explanation e = {m, p, planner_get_snapshot(p), planner_balance_policy(m), host_loads, planned, r};
	struct sched_plan plan = {0};
	int rc;

	r->policy = (Gantry__BalancePolicy)SETTING(m->state, BALANCE);
	r->planned_policy = policy ?: r->policy == POLICY(OFF) ? POLICY(EVEN) : r->policy;
	pb_set_string(&r->blocker, manager_balance_blocker(m));
	pb_set_string(&planned->waits,
		      r->policy == POLICY(OFF) ? "balancing is off" : manager_balance_wait_reason(m, loads));
	planner_set_policy(p, r->planned_policy);
	e.how.parallel = UINT32_MAX;
	rc = sched_balance(planner_get_scheduler(p), &e.how, &plan);
	add_policies(&e);
	add_hosts(&e);
	add_steps(&e, &plan);
	add_summary(&e, loads);
	add_history(&e);
	sched_plan_clear(&plan);
	return rc;
}
