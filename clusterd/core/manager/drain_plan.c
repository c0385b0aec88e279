#include "clusterd/core/manager/drain_plan.h"

#include <stdlib.h>

#include "clusterd/core/manager/manager_internal.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/guest/drain.h"
#include "lib/cluster/pool_kind.h"

#define TRIES 2 /* per destination */

/* ---- the destination of one domain ------------------------------------------------------ */

bool drain_plan_migrates_domain(const struct model *m, const Gantry__HostDrain *drain, const Gantry__Domain *d)
{
	return !drain_may_stop(drain) || (!drain->no_move && derived_domain_drain_action(m->state, d->spec) ==
								     GANTRY__HOST_STOP__HOST_STOP_MIGRATE);
}

unsigned drain_plan_count_failures(const struct model *m, const Gantry__Domain *d, const char *destination)
{
	const Gantry__HostDrain *drain = model_host(m, d->host)->drain;
	unsigned n = 0;

	if (!drain || MUTANT(drain_forgets_failures))
		return 0;
	for (size_t i = m->state->n_tasks; i-- > 0 && m->state->tasks[i]->id >= drain->first_task_id;) {
		const Gantry__Task *task = m->state->tasks[i];

		n += task->kind == KIND(MIGRATE) && task->state != TASK(RUNNING) && task->state != TASK(DONE) &&
		     model_str_equal(task->domain_uuid, d->spec->uuid) &&
		     (!destination || model_str_equal(task->destination, destination));
	}
	return n;
}

bool drain_plan_is_domain_busy(const struct model *m, const Gantry__Domain *d)
{
	const Gantry__Task *task = model_domain_task(m, d);

	return !manager__can_request_migration(m, d) && d->state != DOM(STOPPING) &&
	       !(task && task->kind == KIND(SAVE));
}

struct target_rule {
	unsigned tries; /* excludes hosts that have failed this often in the drain; 0: none */
	bool forced;	/* the host may be cordoned */
	bool alone;	/* without its group */
	bool once_idle; /* judges the domain as it will be after the work that the drain waits for */
};

static const char *drain_target_rejection_reason(const void *data, const struct model *m, const Gantry__Domain *d,
						 const Gantry__Host *h, char *buf, size_t size)
{
	const struct target_rule *rule = data;
	const Gantry__HostDrain *drain = model_host(m, d->host)->drain;

	if (rule->tries && drain_plan_count_failures(m, d, h->name) >= rule->tries)
		return "a migration to this host has failed: see 'clusterctl task list'";
	if (drain && !drain->no_move && !drain_plan_migrates_domain(m, drain, d))
		return "its setting on_host_stop forbids migration";
	return manager__migration_obstacle(
		m, d, h,
		(rule->forced ? OBSTACLE_FORCED : 0) |
			(rule->once_idle && drain_plan_is_domain_busy(m, d) ? OBSTACLE_ONCE_IDLE : 0),
		buf, size);
}

/* Returns the host (NULL: any) if the domain could move there; otherwise NULL and the reason. */
static const Gantry__Host *find_migration_target(struct planner *planner, const Gantry__Domain *d, const char *host,
						 struct target_rule rule, struct buf *ret_why)
{
	return planner_choose_migration_host(planner, d,
					     (struct planner_request){.host = host,
								      .keeps_reserve = true,
								      .with_group = !rule.alone,
								      .constraint = drain_target_rejection_reason,
								      .constraint_data = &rule},
					     ret_why);
}

const Gantry__Host *drain_plan_find_target(struct planner *planner, const struct model *m, const Gantry__Domain *d,
					   const char *host, bool once_idle, struct buf *ret_why)
{
	const struct target_rule rule = {.once_idle = once_idle};

	return (manager__is_huge_cluster(m) && !host ? find_migration_target(planner, d, NULL, rule, NULL) : NULL)
		       ?: find_migration_target(planner, d, host, rule, ret_why);
}

/* Returns the host if the domain can move there, whatever the rules and a cordon demand; otherwise NULL and why. */
static const Gantry__Host *forced_drain_target(const struct model *m, const Gantry__Domain *d, const Gantry__Host *h,
					       struct buf *ret_why)
{
	const struct target_rule rule = {.tries = TRIES, .forced = true, .once_idle = true};
	char text[ERR_TEXT_MAX];
	/* The drain stays in effect, so the destination's own drain may have begun long after the command. */
	const char *obstacle = h->drain ? "it is draining or in maintenance itself: choose another host"
					: drain_target_rejection_reason(&rule, m, d, h, text, sizeof(text));

	buf_printf(ret_why, "%s: %s", h->name, obstacle ?: "the drain forces this destination");
	return obstacle ? NULL : h;
}

/* Hosts without failures are preferred. */
static const Gantry__Host *find_drain_destination(struct planner *planner, const Gantry__Domain *d, const char *host,
						  bool failed, bool alone, struct buf *ret_why)
{
	struct target_rule rule = {.alone = alone, .once_idle = true};
	const Gantry__Host *h = NULL;

	for (unsigned tries = 1; !h && tries <= (failed ? TRIES : 1); tries++) {
		if (ret_why)
			ret_why->len = 0;
		rule.tries = failed ? tries : 0;
		h = find_migration_target(planner, d, host, rule, ret_why);
	}
	return h;
}

/* Returns the destination of a drained domain and the reason for it, or NULL and why there is none. only (or NULL): no
 * other host. *ret_alone: its group does not move along. A group that cannot move as one is only split if the
 * alternative is to stop all of it. */
static const Gantry__Host *choose_drain_target(struct planner *planner, const struct model *m, const Gantry__Domain *d,
					       const Gantry__Host *only, bool *ret_alone, struct buf *ret_why)
{
	const Gantry__HostDrain *drain = model_host(m, d->host)->drain;
	const char *host = drain && *drain->destination ? drain->destination : only ? only->name : NULL;
	_cleanup_free_ const Gantry__Domain **group = planner_affinity_group(planner, d);
	const Gantry__Host *h;
	bool failed = false;

	*ret_alone = drain && drain->migration && drain->migration->to_cordoned && model_host(m, drain->destination);
	if (*ret_alone)
		return forced_drain_target(m, d, model_host(m, drain->destination), ret_why);
	for (size_t i = 0; group[i]; i++)
		failed = failed || drain_plan_count_failures(m, group[i], NULL);
	h = find_drain_destination(planner, d, host, failed, false, ret_why);
	*ret_alone = !h && group[1] && drain_may_stop(drain);
	return *ret_alone ? find_drain_destination(planner, d, host, failed, true, ret_why) : h;
}

/* A drain copies no disks, because it cannot know which pool should get them. */
static void add_local_disk_remedy(const struct model *m, const Gantry__Domain *d, struct buf *why)
{
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		const Gantry__Pool *pool = model_pool(m, d->spec->disks[i]->pool);

		if (!pool || pool->shared || pool_is_replicated(pool) || d->spec->disks[i]->cdrom)
			continue;
		buf_printf(why, "; 'clusterctl migrate %s HOST --storage %s' migrates it with its disks", d->spec->name,
			   pool->name);
		return;
	}
}

/* ---- the plan --------------------------------------------------------------------------- */

struct planning {
	struct planner *planner;
	const struct model *m;
	const Gantry__Domain **domains; /* that should migrate */
	size_t n;
	size_t allocations; /* of the planner before the plan */
};

void drain_plan_clear(struct drain_plan *plan)
{
	for (size_t i = 0; i < plan->n_moves; i++)
		free(plan->moves[i].why);
	free(plan->moves);
	*plan = (struct drain_plan){0};
}

static void add_drain_move(struct drain_plan *plan, struct drain_move move, const char *why)
{
	move.why = str_dup(why);
	plan->moves = mem_realloc(plan->moves, mem_round_up_array_capacity(plan->n_moves + 1) * sizeof(move));
	plan->moves[plan->n_moves++] = move;
	plan->n_blocked += !move.to;
}

static bool is_planned(const struct planning *p, const struct drain_plan *plan, const Gantry__Domain *d)
{
	for (size_t i = 0; planner_is_domain_moving(p->planner, d) && i < plan->n_moves; i++)
		if (plan->moves[i].domain == d)
			return true;
	return false;
}

static const Gantry__Host *find_begun_migration(const struct model *m, const Gantry__Domain *d)
{
	const Gantry__Task *task = model_domain_migration(m, d);

	return task && !model_str_equal(task->destination, d->host) ? model_host(m, task->destination) : NULL;
}

static void add_group_moves(const struct planning *p, struct drain_plan *plan, const Gantry__Domain *d,
			    const Gantry__Host *to, bool alone, const char *why)
{
	_cleanup_free_ const Gantry__Domain **group = planner_affinity_group(p->planner, d);

	for (size_t i = 0; group[i] && !(alone && i); i++) {
		add_drain_move(plan, (struct drain_move){.domain = group[i], .to = to, .follows = i > 0}, why);
		planner_allocate_domain(p->planner, group[i], to);
	}
}

static void plan_best_host(const struct planning *p, struct drain_plan *plan, const Gantry__Domain *d)
{
	const Gantry__Task *task = model_domain_migration(p->m, d);
	const Gantry__Host *to = find_begun_migration(p->m, d);
	struct buf why = {0};
	bool alone;

	/* Without a task, this plan or an earlier decision may have given it a host. */
	if (task ? is_planned(p, plan, d) || (task->remote && !task->remote->incoming)
		 : planner_is_domain_moving(p->planner, d))
		return;
	if (to) {
		add_drain_move(plan, (struct drain_move){.domain = d, .to = to, .begun = true},
			       "it is already being migrated");
		return;
	}
	to = choose_drain_target(p->planner, p->m, d, NULL, &alone, &why);
	if (to) {
		add_group_moves(p, plan, d, to, alone, buf_str(&why));
	} else {
		add_local_disk_remedy(p->m, d, &why);
		add_drain_move(plan, (struct drain_move){.domain = d}, buf_str(&why));
	}
	buf_free(&why);
}

/* packed (or NULL): a host or NULL for each domain. The others get the best host in turn. */
static struct drain_plan plan_moves(const struct planning *p, const Gantry__Host *const *packed)
{
	struct drain_plan plan = {.packed = packed != NULL};
	bool alone;

	planner_undo_allocations(p->planner, p->allocations);
	for (size_t i = 0; packed && i < p->n; i++)
		if (packed[i] && !is_planned(p, &plan, p->domains[i]) &&
		    choose_drain_target(p->planner, p->m, p->domains[i], packed[i], &alone, NULL))
			add_group_moves(p, &plan, p->domains[i], packed[i], alone,
					"this leaves capacity for the other domains");
	for (size_t i = 0; i < p->n; i++)
		plan_best_host(p, &plan, p->domains[i]);
	return plan;
}

/* Returns whether the packing chooses the domain's host: it has a choice, and could move if it were the only one. */
static bool is_packable(const struct planning *p, const Gantry__Domain *d)
{
	const Gantry__HostDrain *drain = model_host(p->m, d->host)->drain;
	bool alone;

	return !(drain && *drain->destination) && !planner_is_domain_moving(p->planner, d) &&
	       choose_drain_target(p->planner, p->m, d, NULL, &alone, NULL);
}

static bool is_any_blocked_by_other_moves(const struct planning *p, const struct drain_plan *plan)
{
	for (size_t i = 0; i < plan->n_moves; i++)
		if (!plan->moves[i].to && is_packable(p, plan->moves[i].domain))
			return true;
	return false;
}

/* Returns a host or NULL for each domain. Owner: caller. */
static const Gantry__Host **pack_domains(const struct planning *p)
{
	const struct target_rule rule = {.tries = TRIES, .once_idle = true};
	_cleanup_free_ const Gantry__Domain **packable = mem_alloc(p->n * sizeof(*packable));
	const Gantry__Host **hosts = mem_alloc(p->n * sizeof(*hosts));

	for (size_t i = 0; i < p->n; i++)
		packable[i] = is_packable(p, p->domains[i]) ? p->domains[i] : NULL;
	planner_pack_migrations(
		p->planner, packable, p->n,
		(struct planner_request){.constraint = drain_target_rejection_reason, .constraint_data = &rule}, hosts);
	return hosts;
}

static void reallocate_moves(const struct planning *p, const struct drain_plan *plan)
{
	planner_undo_allocations(p->planner, p->allocations);
	for (size_t i = 0; i < plan->n_moves; i++)
		if (plan->moves[i].to && !plan->moves[i].begun)
			planner_allocate_domain(p->planner, plan->moves[i].domain, plan->moves[i].to);
}

static void pack_if_better(const struct planning *p, struct drain_plan *plan)
{
	planner_undo_allocations(p->planner, p->allocations);
	if (is_any_blocked_by_other_moves(p, plan)) {
		_cleanup_free_ const Gantry__Host **hosts = pack_domains(p);
		struct drain_plan worse = plan_moves(p, hosts);

		if (worse.n_blocked < plan->n_blocked) {
			const struct drain_plan better = worse;

			worse = *plan;
			*plan = better;
		}
		drain_plan_clear(&worse);
	}
	reallocate_moves(p, plan);
}

/* Tries the previous domain's host first, which saves examining all hosts. Returns false if a domain finds none. */
static bool plan_any_hosts(const struct planning *p, struct drain_plan *plan)
{
	const struct target_rule rule = {.tries = TRIES, .once_idle = true};
	const Gantry__Host *to = NULL;

	for (size_t i = 0; i < p->n; i++) {
		const Gantry__Domain *d = p->domains[i];

		if (planner_is_domain_moving(p->planner, d))
			continue;
		to = (to ? find_migration_target(p->planner, d, to->name, rule, NULL) : NULL)
			     ?: find_migration_target(p->planner, d, NULL, rule, NULL);
		if (!to)
			return false;
		add_group_moves(p, plan, d, to, false, "");
	}
	return true;
}

/* A domain with devices of its host never migrates, so a drain that may stop it does not try. */
static void list_domains_to_migrate(struct planning *p, const Gantry__Host *h)
{
	MODEL_EACH_ON (i, p->m, h->name) {
		const Gantry__Domain *d = p->m->state->domains[i];

		if (!drain_plan_migrates_domain(p->m, h->drain, d) || (d->spec->n_held && drain_may_stop(h->drain)))
			continue;
		p->domains = mem_realloc(p->domains, mem_round_up_array_capacity(p->n + 1) * sizeof(*p->domains));
		p->domains[p->n++] = d;
	}
}

static void list_domains_of_drains(struct planning *p, const struct sched_hosts *hosts, bool may_stop)
{
	for (size_t i = 0; i < p->m->state->n_hosts; i++)
		if (sched_hosts_contains(hosts, (int)i) && drain_may_stop(p->m->state->hosts[i]->drain) == may_stop)
			list_domains_to_migrate(p, p->m->state->hosts[i]);
}

struct drain_plan drain_plan_make(struct planner *planner, const struct model *m, const struct sched_hosts *hosts,
				  enum drain_plan_kind kind)
{
	struct planning p = {.planner = planner, .m = m, .allocations = planner_count_allocations(planner)};
	struct drain_plan plan = {0};
	struct sched_hosts assumed;

	/* Those that would be stopped get the capacity first. */
	list_domains_of_drains(&p, hosts, true);
	list_domains_of_drains(&p, hosts, false);
	if (kind == DRAIN_PLAN_EXACT || !manager__is_huge_cluster(m) || !plan_any_hosts(&p, &plan)) {
		drain_plan_clear(&plan);
		assumed = planner_assume_drained(planner, hosts);
		plan = plan_moves(&p, NULL);
		if (plan.n_blocked)
			pack_if_better(&p, &plan);
		planner_restore_host_modes(planner, &assumed);
	}
	free(p.domains);
	return plan;
}

struct drain_plan drain_plan_make_for_host(struct planner *planner, const struct model *m, const Gantry__Host *h,
					   enum drain_plan_kind kind)
{
	struct sched_hosts hosts = {0};

	sched_hosts_add_or_remove(&hosts, (int)model_host_array_index(m, h->name), true);
	return drain_plan_make(planner, m, &hosts, kind);
}
