/* The planner's answers about one domain, the reserve and rules. Constraints that only the model knows (pools, ISO
 * images, CPUs, saved images) are determined for the domain in question. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "clusterd/core/manager/planner.h"
#include "clusterd/core/manager/planner_constraints.h"
#include "clusterd/core/manager/planner_devices.h"
#include "clusterd/core/model/domains/device_choice.h"
#include "clusterd/core/model/domains/memory_demand.h"
#include "clusterd/core/model/domains/model_run.h"
#include "clusterd/core/model/domains/placement.h"
#include "clusterd/core/model/hosts/host_health.h"
#include "clusterd/core/model/hosts/host_qemu.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/migrations/migrations_internal.h"
#include "clusterd/core/model/model_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "clusterd/core/sched/sched.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/ha_defaults.h"
#include "lib/cluster/settings.h"

#define PLANNER_WHY_MAX 256

struct planner_host {
	char mode_why[PLANNER_WHY_MAX];
	uint64_t memory[SCHED_PAGES_KINDS]; /* allocated but not in the model yet */
	uint32_t vcpus;
};

struct planner_allocation {
	size_t domain;
	int host;
};

struct planner {
	const struct model *m;
	uint64_t layout; /* model_layout_version() */
	uint64_t wall_ms;
	bool has_kvm; /* any host */
	struct sched_hosts absent;
	struct sched_hosts emptied; /* by the migrations of a drain */
	struct sched *sched;
	struct sched_cluster cluster;
	struct sched_host *hosts;     /* as in the model */
	struct planner_host *more;    /* of each of them */
	struct sched_domain *domains; /* as in the model */
	const Gantry__Domain *newcomer;
	struct sched_rule *rules; /* of the model, and one that is being checked */
	struct planner_allocation *allocations;
	size_t n_allocations;
	struct planner_constraints *all_constraints; /* NULL: not needed yet */
	uint8_t *devices;			     /* planner_devices.h */
	/* of the current question */
	const struct planner_request *request; /* NULL: none is open */
	struct sched_result *results;	       /* by host */
};

/* Unknown page sizes of a newer release count as ordinary pages. */
static inline enum sched_pages planner_page_size_index(Gantry__HugePages pages)
{
	return (unsigned)pages < SCHED_PAGES_KINDS ? (enum sched_pages)pages : SCHED_PAGES_NORMAL;
}

static inline int planner_host_index(const struct model *m, const char *host)
{
	size_t i = model_str_empty(host) ? m->state->n_hosts : model_host_array_index(m, host);

	return i < m->state->n_hosts ? (int)i : SCHED_NOWHERE;
}

size_t planner_count_rule_violations(const struct planner *p)
{
	return sched_rule_violations(p->sched, NULL, 0);
}

/* ---- a question ------------------------------------------------------------------- */

static const char *host_exclusion_reason(const struct planner_request *request, const char *host)
{
	for (size_t i = 0; i < 2; i++)
		if (!model_str_empty(request->exclude[i]) && model_str_equal(request->exclude[i], host))
			return request->exclude_why[i];
	return NULL;
}

/* Returns a constraint that only the model knows, or NULL. */
static const char *model_placement_constraint(const struct model *m, const Gantry__Domain *d, const Gantry__Host *h,
					      const struct planner_request *request, char *buf)
{
	Gantry__Host awake;
	const Gantry__Host *on = placement_host_as_powered_on(h, &awake); /* asleep: its mode is the reason */
	const char *why = host_exclusion_reason(request, h->name);

	if (!why)
		why = request->replicas_follow ? placement_migration_blocker(m, on, d->spec, buf, PLANNER_WHY_MAX)
					       : placement_incompatibility(m, on, d->spec, buf, PLANNER_WHY_MAX);
	if (!why && !request->disks_only)
		why = devices_unavailable_reason(m, on, d->spec, buf, PLANNER_WHY_MAX);
	if (!why && request->image)
		why = placement_saved_image_blocker(m, request->image, h, buf, PLANNER_WHY_MAX);
	if (!why && request->live)
		why = run_blocker(model_domain_run(d), h, buf, PLANNER_WHY_MAX);
	if (!why && request->constraint)
		why = request->constraint(request->constraint_data, m, d, h, buf, PLANNER_WHY_MAX);
	return why;
}

static bool planner_host_constraint(void *data, size_t domain, int host, bool runs, char *why, size_t size)
{
	static const struct planner_request plain = {0};
	struct planner *p = data;
	const Gantry__Host *h = p->m->state->hosts[host];
	char text[PLANNER_WHY_MAX];
	const char *found = NULL;

	if (p->request)
		found = model_placement_constraint(p->m, p->m->state->domains[domain], h, p->request, text);
	else if (domain == p->m->state->n_domains)
		found = model_placement_constraint(p->m, p->newcomer, h, &plain, text);
	else if (p->all_constraints)
		return planner_constraints_forbid_host(p->all_constraints, domain, (size_t)host, runs, why, size);
	if (found && why)
		snprintf(why, size, "%s", found);
	return found;
}

static bool planner_host_harms_domain(void *data, size_t domain, int host)
{
	const struct planner *p = data;
	const Gantry__ClusterModel *s = p->m->state;

	return host_health_has_fault(s->hosts[host], (domain < s->n_domains ? s->domains[domain] : p->newcomer)->spec,
				     NULL);
}

static void allow_cordoned_hosts(struct planner *p, bool open);

/* Applies the request to the planner's copy of the domain until end_placement_query(). */
static struct sched_domain begin_placement_query(struct planner *p, const Gantry__Domain *d,
						 const struct planner_request *request)
{
	size_t i = model_domain_array_index(p->m, d->id);
	struct sched_domain *s = &p->domains[i], before = *s;

	s->disks_only = request->disks_only;
	if (request->disks_only || request->roomless)
		s->memory_bytes = s->overhead_bytes = s->vcpus = 0;
	s->n_devices = request->disks_only ? 0 : s->n_devices;
	if (request->to_cordoned)
		allow_cordoned_hosts(p, true);
	p->request = request;
	return before;
}

static void end_placement_query(struct planner *p, const Gantry__Domain *d, const struct planner_request *request,
				const struct sched_domain *before)
{
	p->domains[model_domain_array_index(p->m, d->id)] = *before;
	p->request = NULL;
	if (request->to_cordoned)
		allow_cordoned_hosts(p, false);
}

/* Returns the requested host, the preferred one or the best one, in this order. results: one per host, or NULL, which
 * is much faster. */
static int select_placement_host(struct planner *p, const Gantry__Domain *d, const struct planner_request *request,
				 struct sched_result *results)
{
	size_t i = model_domain_array_index(p->m, d->id);
	const struct sched_domain before = begin_placement_query(p, d, request);
	const uint32_t *group;
	bool grouped = request->with_group && sched_affinity_group(p->sched, i, &group) > 1;
	int named = planner_host_index(p->m, model_str_empty(request->host) ? request->prefer : request->host),
	    best = grouped   ? sched_place_affinity_group(p->sched, i, p->results)
		   : results ? sched_place_domain(p->sched, i, results)
			     : SCHED_NOWHERE;

	if (named >= 0 && !(grouped ? p->results[named].filter : sched_host_rejection_reason(p->sched, i, named)))
		best = named;
	else if (!model_str_empty(request->host))
		best = SCHED_NOWHERE;
	else if (!results && !grouped)
		best = sched_place_domain(p->sched, i, NULL);
	end_placement_query(p, d, request, &before);
	return best;
}

static void add_host_rejection_reason(const struct planner *p, const Gantry__Domain *d, size_t i, struct buf *why)
{
	const Gantry__Host *h = p->m->state->hosts[i];
	const struct sched_result *v = &p->results[i];
	char text[PLANNER_WHY_MAX];
	uint64_t memory;
	uint32_t vcpus;

	/* Adds the remedy if huge pages are missing. */
	if (model_str_equal(v->filter, "memory")) {
		planner_remaining_capacity(p, h, d->spec->huge_pages, &memory, &vcpus);
		placement_describe_ram_shortage(h, d->spec, memory_demand_on_host(p->m, h, d->spec, d->ballooned),
						memory, text, sizeof(text));
	}
	buf_printf(why, "%s%s: %s", why->len ? "; " : "", h->name,
		   model_str_equal(v->filter, "memory") ? text : v->why);
}

/* Returns whether no host can run it and some only lack capacity. */
static bool any_host_lacks_only_capacity(const struct planner *p)
{
	for (size_t i = 0; i < p->cluster.n_hosts; i++)
		if (model_str_equal(p->results[i].filter, "memory") || model_str_equal(p->results[i].filter, "vcpus"))
			return true;
	return false;
}

/* Lists the reasons. In large clusters most hosts have the same ones, and they change constantly. */
static void add_host_rejection_reasons(const struct planner *p, const Gantry__Domain *d,
				       const struct planner_request *request, struct buf *ret)
{
	int wanted = planner_host_index(p->m, request->host);

	if (model_str_empty(request->host) && p->cluster.n_hosts > PLANNER_REASONS_MAX &&
	    any_host_lacks_only_capacity(p)) {
		buf_printf(ret,
			   "no eligible host has capacity for its %" PRIu64
			   " MiB and %u vCPUs ('clusterctl plan start %s' has each host's reason)",
			   memory_demand_of_guest(p->m, d->spec, d->ballooned) >> 20, d->spec->vcpus, d->spec->name);
		return;
	}
	if (wanted >= 0)
		add_host_rejection_reason(p, d, (size_t)wanted, ret);
	for (size_t i = 0; model_str_empty(request->host) && i < p->cluster.n_hosts && i < LIMIT_HOST_REASONS; i++)
		add_host_rejection_reason(p, d, i, ret);
	if (model_str_empty(request->host) && p->cluster.n_hosts > LIMIT_HOST_REASONS)
		buf_printf(ret, "; and %zu more hosts ('clusterctl plan start %s' has each host's reason)",
			   p->cluster.n_hosts - LIMIT_HOST_REASONS, d->spec->name);
	if (!ret->len)
		buf_printf(ret, "the cluster has no such host");
}

/* Returns whether the reason for a choice counts the possible hosts. In a large cluster that would cost more than the
 * choice, which only examines the hosts that could be the best one. */
static bool should_score_all_hosts(const struct planner *p)
{
	return p->cluster.n_hosts <= LIMIT_HOST_REASONS;
}

static void describe_best_host(const struct planner *p, const Gantry__Domain *d, const Gantry__Host *h,
			       const struct planner_request *request, struct buf *ret)
{
	unsigned fitting = 0;
	uint64_t memory, needed = memory_demand_on_host(p->m, h, d->spec, d->ballooned);
	uint32_t vcpus;

	planner_remaining_capacity(p, h, d->spec->huge_pages, &memory, &vcpus);
	if (!request->disks_only)
		memory -= memory < needed ? memory : needed;
	buf_printf(ret, "%s is the best", h->name);
	for (size_t i = 0; should_score_all_hosts(p) && i < p->cluster.n_hosts; i++)
		fitting += !p->results[i].filter;
	if (should_score_all_hosts(p))
		buf_printf(ret, " of %u host%s with capacity", fitting, fitting == 1 ? "" : "s");
	buf_printf(ret, " (%" PRIu64 " MiB remain free there)", memory >> 20);
}

/* Returns the best host that leaves the reserve intact and that the request allows. */
static int best_host_keeping_ha_reserve(struct planner *p, const Gantry__Domain *d, struct planner_request request,
					int best)
{
	bool reserve;
	int kept;

	if (!p->cluster.reserve_hosts || best < 0)
		return best;
	kept = sched_admit_domain(planner_get_scheduler(p), model_domain_array_index(p->m, d->id), &reserve);
	if (kept < 0 || kept == best)
		return best;
	request.host = p->hosts[kept].name;
	return select_placement_host(p, d, &request, NULL) >= 0 ? kept : best;
}

const Gantry__Host *planner_choose_host(struct planner *p, const Gantry__Domain *d,
					const struct planner_request *request, struct buf *ret_reason)
{
	int best = select_placement_host(p, d, request, ret_reason && should_score_all_hosts(p) ? p->results : NULL);
	const Gantry__Host *h;
	struct buf why = {0};

	if (request->keeps_reserve && ret_reason && model_str_empty(request->host) &&
	    best != planner_host_index(p->m, request->prefer))
		best = best_host_keeping_ha_reserve(p, d, *request, best);
	h = best < 0 ? NULL : p->m->state->hosts[best];
	if (!ret_reason)
		return h;
	if (!h) {
		if (!should_score_all_hosts(p))
			select_placement_host(p, d, request, p->results);
		add_host_rejection_reasons(p, d, request, &why);
		buf_printf(ret_reason, "%s", buf_str(&why));
		buf_free(&why);
	} else if (!model_str_empty(request->host)) {
		buf_printf(ret_reason, "%s was requested", h->name);
	} else if (best == planner_host_index(p->m, request->prefer)) {
		buf_printf(ret_reason, "%s", request->prefer_why);
	} else {
		describe_best_host(p, d, h, request, ret_reason);
	}
	return h;
}

const Gantry__Host *planner_choose_migration_host(struct planner *p, const Gantry__Domain *d,
						  struct planner_request request, struct buf *ret_reason)
{
	request.replicas_follow = true;
	request.prefer = model_secondary_replica_host(p->m, d->spec);
	request.prefer_why = "it has the other replicas of the domain's volumes";
	return planner_choose_host(p, d, &request, ret_reason);
}

void planner_pack_migrations(struct planner *p, const Gantry__Domain *const *domains, size_t n,
			     struct planner_request request, const Gantry__Host **ret_hosts)
{
	_cleanup_free_ uint32_t *positions = mem_alloc(n * sizeof(*positions));
	_cleanup_free_ int *hosts = mem_alloc(n * sizeof(*hosts));
	size_t count = 0;

	for (size_t i = 0; i < n; i++)
		if (domains[i])
			positions[count++] = (uint32_t)model_domain_array_index(p->m, domains[i]->id);
	request.replicas_follow = true;
	p->request = &request;
	sched_pack_domains(p->sched, positions, count, hosts);
	p->request = NULL;
	for (size_t i = 0, k = 0; i < n; i++) {
		const int host = domains[i] ? hosts[k++] : SCHED_NOWHERE;

		ret_hosts[i] = host < 0 ? NULL : p->m->state->hosts[host];
	}
}

bool planner_host_lacks_only_capacity(struct planner *p, const Gantry__Domain *d, const Gantry__Host *h,
				      const struct planner_request *request)
{
	struct planner_request roomless = *request;

	if (!model_str_empty(request->host) && !model_str_equal(request->host, h->name))
		return false;
	roomless.roomless = true;
	roomless.host = h->name;
	return select_placement_host(p, d, &roomless, NULL) >= 0;
}

/* ---- the reserve --------------------------------------------------------------------- */

#define MAX_GAPS_SHOWN 5

/* Waiting domains get a host before the one in question. */
static void place_waiting_domains(struct planner *p, size_t but)
{
	for (size_t i = 0; i < p->m->state->n_domains; i++) {
		if (i == but || !p->domains[i].wanted || p->domains[i].host >= 0)
			continue;
		p->domains[i].host = sched_place_domain(p->sched, i, NULL);
		sched_update_domain(p->sched, i);
	}
}

static void describe_failover_shortfall(const struct planner *p, const struct sched_gap *gaps, size_t n,
					struct buf *ret)
{
	uint32_t lost = n ? gaps[0].lost.n : 0;
	size_t shown = 0;

	buf_printf(ret, "if ");
	for (uint32_t k = 0; k < lost; k++)
		buf_printf(ret, "%s%s", k ? " and " : "", p->hosts[gaps[0].lost.hosts[k]].name);
	buf_printf(ret, "%s failed, ", lost ? "" : "nothing");
	for (size_t k = 0; k < n && k < MAX_GAPS_SHOWN; k++)
		if (gaps[k].lost.n == lost &&
		    memcmp(gaps[k].lost.hosts, gaps[0].lost.hosts, lost * sizeof(gaps[0].lost.hosts[0])) == 0)
			buf_printf(ret, "%s'%s'", shown++ ? ", " : "", p->domains[gaps[k].domain].name);
	buf_printf(ret, " could not be restarted");
	if (n > shown)
		buf_printf(ret, ", nor %zu more after that or another failure", n - shown);
}

bool planner_breaks_failover_reserve(struct planner *p, const Gantry__Domain *d, const char *host,
				     struct buf *ret_refusal)
{
	size_t n = p->m->state->n_domains, i = p->cluster.n_domains > n ? n : model_domain_array_index(p->m, d->id);
	struct sched *s = planner_get_scheduler(p);
	int wanted = planner_host_index(p->m, host), best;
	struct sched_gap gaps[MAX_GAPS_SHOWN];
	bool breaks = false;

	if (!p->cluster.reserve_hosts)
		return false;
	place_waiting_domains(p, i);
	best = sched_place_domain(s, i, p->results);
	if (wanted >= 0)
		best = p->results[wanted].filter ? SCHED_NOWHERE : wanted;
	/* The model has a message for the case that no host is possible. */
	if (best < 0)
		return false;
	if (wanted >= 0)
		breaks = sched_check_reserve_with_domain(s, i, wanted, NULL, 0) >
			 sched_check_failover_reserve(s, NULL, 0);
	else
		breaks = sched_admit_domain(s, i, &breaks) < 0;
	if (breaks)
		describe_failover_shortfall(p, gaps, sched_check_reserve_with_domain(s, i, best, gaps, MAX_GAPS_SHOWN),
					    ret_refusal);
	return breaks;
}

/* ---- The snapshot for the planner: hosts with their modes, and the resources allocated to each domain. */

static_assert(LIMIT_HOSTS <= SCHED_HOSTS_MAX, "the planner can have all hosts");
static_assert(HA_RESERVE_HOSTS_MAX <= SCHED_RESERVE_MAX, "and every reserve");
static_assert((int)GANTRY__HUGE_PAGES__HUGE_PAGES_2M == SCHED_PAGES_2M &&
		      (int)GANTRY__HUGE_PAGES__HUGE_PAGES_1G == SCHED_PAGES_1G,
	      "kinds of pages have the same numbers");

/* Returns the hosts from which a drain is moving domains. */
static struct sched_hosts drain_migration_source_hosts(const struct model *m)
{
	struct sched_hosts hosts = {0};

	MODEL_EACH (i, m, MODEL_SET_MIGRATIONS) {
		int source =
			m->state->tasks[i]->drain ? planner_host_index(m, m->state->tasks[i]->source) : SCHED_NOWHERE;

		if (source >= 0)
			sched_hosts_add_or_remove(&hosts, source, true);
	}
	return hosts;
}

static enum sched_mode to_sched_host_mode(struct planner *p, size_t i)
{
	const Gantry__Host *h = p->m->state->hosts[i];
	char *why = p->more[i].mode_why;

	if (placement_host_blocker(h, why, PLANNER_WHY_MAX))
		return h->state == HOST(ONLINE) && !model_is_host_in_standby(h) ? SCHED_CORDONED : SCHED_LOST;
	if (sched_hosts_contains(&p->absent, (int)i)) {
		snprintf(why, PLANNER_WHY_MAX, "it has not rejoined the cluster yet");
		return SCHED_CORDONED;
	}
	/* A host that is away intentionally is one of the losses that the reserve covers. */
	if (placement_cordon_reason(h, why, PLANNER_WHY_MAX))
		return h->mode == GANTRY__HOST_MODE__HOST_MODE_DRAINING ||
				       h->mode == GANTRY__HOST_MODE__HOST_MODE_MAINTENANCE
			       ? SCHED_MAINTENANCE
			       : SCHED_CORDONED;
	if (!sched_hosts_contains(&p->emptied, (int)i))
		return SCHED_ACTIVE;
	snprintf(why, PLANNER_WHY_MAX, "it is being drained itself (task %" PRIu64 ")",
		 model_find_drain_migration(p->m, h->name)->id);
	return SCHED_CORDONED;
}

static void add_planner_host(struct planner *p, size_t i)
{
	const Gantry__Host *h = p->m->state->hosts[i];
	struct sched_host *s = &p->hosts[i];

	*s = (struct sched_host){
		.name = h->name,
		.labels = (const char *const *)h->labels,
		.n_labels = h->n_labels,
		.mode = to_sched_host_mode(p, i),
		.mode_why = p->more[i].mode_why,
		.memory_bytes = {h->memory_bytes, h->huge_2m_bytes, h->huge_1g_bytes},
		.counts_overhead = h->counts_overhead,
		.cpus = h->cpus,
		.emulates = p->has_kvm && model_str_equal(h->accel, "tcg"),
		.degraded = host_health_is_degraded(h),
		.probation = host_health_is_on_probation(h),
		.vcpus_max = h->cpus * PLACEMENT_VCPUS_PER_CPU,
	};
}

/* During a migration a domain uses space on both hosts. That includes post-copy, while memory is still on the source.
 */
static void set_planner_domain_hosts(const struct model *m, const Gantry__Domain *d, struct sched_domain *s)
{
	const Gantry__Task *task = model_domain_migration(m, d);
	int also = task ? planner_host_index(m, model_migration_reserved_host(task)) : SCHED_NOWHERE;

	s->host = planner_host_index(m, d->host);
	s->moving_to = also;
	if (also >= 0 && task->committed) {
		s->moving_to = s->host;
		s->host = also;
	}
}

/* planner_get_scheduler() adds `stays` and `alike`, which only balancing and the reserve need. */
static struct sched_domain to_sched_domain(const struct planner *p, const Gantry__Domain *d)
{
	const Gantry__DomainSpec *spec = d->spec, *next = *d->host && d->change ? d->change : spec;
	struct sched_domain s = {
		.name = spec->name,
		.labels = (const char *const *)d->labels,
		.n_labels = d->n_labels,
		/* Memory to be added counts immediately; memory to be removed only when it has been removed. */
		.memory_bytes = memory_demand_of_guest(p->m, next->memory_bytes > spec->memory_bytes ? next : spec,
						       d->ballooned),
		/* A domain without a host starts as it is. */
		.restart_bytes = memory_demand_of_guest(p->m, *d->host && d->next_spec ? d->next_spec : spec, false),
		.overhead_bytes = memory_demand_overhead(spec),
		.vcpus = next->vcpus > spec->vcpus ? next->vcpus : spec->vcpus,
		.pages = planner_page_size_index(spec->huge_pages),
		.host = SCHED_NOWHERE,
		.moving_to = SCHED_NOWHERE,
		.rested_s = SCHED_NEVER,
		.ha = d->ha,
		.emulated = model_str_equal(spec->accel, "tcg"),
		.wanted = d != p->newcomer && model_domain_needs_placement(d),
	};

	/* A host that only works on its disks does not run it. */
	if (d != p->newcomer && !d->disks_only)
		set_planner_domain_hosts(p->m, d, &s);
	return s;
}

static struct sched_rule to_sched_rule(const struct model *m, const Gantry__PlacementRule *r)
{
	static const enum sched_rule_kind kinds[] = {
		[GANTRY__RULE_KIND__RULE_TOGETHER] = SCHED_AFFINITY,
		[GANTRY__RULE_KIND__RULE_HOSTS] = SCHED_HOSTS,
		[GANTRY__RULE_KIND__RULE_NOT_HOSTS] = SCHED_NOT_HOSTS,
		[GANTRY__RULE_KIND__RULE_APART] = SCHED_ANTI_AFFINITY,
	};
	struct sched_rule s = {
		.name = r->name,
		.kind = (size_t)r->kind < ARRAY_SIZE(kinds) ? kinds[r->kind] : SCHED_ANTI_AFFINITY,
		.soft = r->soft,
		.who = (const char *const *)r->who,
		.n_who = r->n_who,
		.across = *r->across ? r->across : NULL,
	};

	for (size_t i = 0; i < r->n_hosts; i++) {
		int h = planner_host_index(m, r->hosts[i]);

		if (h >= 0)
			sched_hosts_add_or_remove(&s.hosts, h, true);
	}
	return s;
}

static void add_planner_rules(struct planner *p, const Gantry__PlacementRule *thought_of)
{
	const Gantry__ClusterModel *s = p->m->state;

	p->rules = mem_alloc((s->n_rules + 1) * sizeof(*p->rules));
	for (size_t i = 0; i < s->n_rules && !MUTANT(rules_ignored); i++)
		p->rules[p->cluster.n_rules++] = to_sched_rule(p->m, s->rules[i]);
	if (thought_of)
		p->rules[p->cluster.n_rules++] = to_sched_rule(p->m, thought_of);
	p->cluster.rules = p->rules;
}

static enum sched_policy to_sched_policy(uint64_t policy)
{
	static const enum sched_policy policies[] = {
		[GANTRY__BALANCE_POLICY__BALANCE_POLICY_RULES] = SCHED_RULES,
		[GANTRY__BALANCE_POLICY__BALANCE_POLICY_EVEN] = SCHED_EVEN,
		[GANTRY__BALANCE_POLICY__BALANCE_POLICY_PACK] = SCHED_PACK,
		[GANTRY__BALANCE_POLICY__BALANCE_POLICY_OFF] = SCHED_OFF,
	};

	return policies[policy];
}

void planner_set_policy(struct planner *p, Gantry__BalancePolicy policy)
{
	p->cluster.policy = to_sched_policy(policy);
}

/* ---- what is used -------------------------------------------------------------------- */

static void apply_measured_host_load(struct planner *p, size_t i, const Gantry__HostSoft *soft)
{
	struct sched_host *h = &p->hosts[i];

	if (soft->load) {
		h->load_1m = soft->load->load_1m_permille / 1000.0;
		h->load_10m = soft->load->load_10m_permille / 1000.0;
		h->pressure = soft->load->pressure_permille / 1000.0;
	}
	for (size_t k = 0; k < soft->n_domains; k++) {
		const Gantry__DomainReport *r = soft->domains[k];
		const Gantry__Domain *d = model_domain_by_uuid(p->m, r->uuid);
		struct sched_domain *s = d ? &p->domains[model_domain_array_index(p->m, d->id)] : NULL;

		/* The destination of a migration has no load yet. */
		if (!s || s->host != (int)i)
			continue;
		s->load_1m = r->load_1m_permille / 1000.0;
		s->load_10m = r->load_10m_permille / 1000.0;
		s->resident_bytes = r->resident_bytes;
	}
}

/* Records the last attempt to move a domain, and how fast its guest wrote its memory then. */
static void record_last_migration(struct planner *p, const Gantry__Task *task, uint64_t wall_ms)
{
	const Gantry__Domain *d = model_domain_by_uuid(p->m, task->domain_uuid);
	struct sched_domain *s = d ? &p->domains[model_domain_array_index(p->m, d->id)] : NULL;
	uint64_t rested_s = wall_ms > task->ended_ms ? (wall_ms - task->ended_ms) / 1000 : 0;

	if (!s)
		return;
	if (rested_s < s->rested_s && !MUTANT(balance_without_rest))
		s->rested_s = (uint32_t)rested_s;
	if (task->figures && task->figures->prediction)
		s->dirty_bytes_per_s = (double)task->figures->prediction->dirty_rate_bytes_per_s;
}

static void apply_measured_host_loads(struct planner *p, const struct planner_loads *loads, uint64_t wall_ms)
{
	for (size_t i = 0; i < loads->n; i++) {
		const Gantry__Host *h = model_host_by_node_id(p->m, loads->hosts[i]->node_id);

		if (h)
			apply_measured_host_load(p, model_host_array_index(p->m, h->name), loads->hosts[i]);
	}
	for (size_t i = 0; i < p->m->state->n_tasks; i++) {
		const Gantry__Task *task = p->m->state->tasks[i];

		if (task->kind == KIND(MIGRATE) && task->state != TASK(RUNNING))
			record_last_migration(p, task, wall_ms);
	}
}

/* What a snapshot may contain besides the model. */
struct planner_extras {
	const Gantry__PlacementRule *rule; /* to be checked */
	const Gantry__Domain *newcomer;	   /* a domain that is not in the model; placed after the others */
	const struct sched_hosts *absent, *maintained;
	const struct planner_loads *loads; /* measured */
	uint64_t wall_ms;		   /* the time of the loads */
};

static struct planner *build_planner(const struct model *m, const struct planner_extras *more)
{
	struct planner *p = mem_alloc(sizeof(*p));

	*p = (struct planner){.m = m,
			      .layout = model_layout_version(m),
			      .wall_ms = more->wall_ms,
			      .emptied = drain_migration_source_hosts(m),
			      .has_kvm = host_qemu_any_has_kvm(m),
			      .newcomer = more->newcomer,
			      .hosts = mem_alloc(m->state->n_hosts * sizeof(*p->hosts)),
			      .more = mem_alloc(m->state->n_hosts * sizeof(*p->more)),
			      .results = mem_alloc(m->state->n_hosts * sizeof(*p->results)),
			      .domains = mem_alloc((m->state->n_domains + 1) * sizeof(*p->domains))};
	if (more->absent)
		p->absent = *more->absent;
	for (size_t i = 0; i < m->state->n_hosts; i++) {
		add_planner_host(p, i);
		if (!more->maintained || !sched_hosts_contains(more->maintained, (int)i))
			continue;
		p->hosts[i].mode = SCHED_MAINTENANCE;
		snprintf(p->more[i].mode_why, PLANNER_WHY_MAX, "it would be in maintenance, too");
	}
	for (size_t i = 0; i < m->state->n_domains; i++)
		p->domains[i] = to_sched_domain(p, m->state->domains[i]);
	if (more->newcomer)
		p->domains[m->state->n_domains] = to_sched_domain(p, more->newcomer);
	p->cluster = (struct sched_cluster){
		.hosts = p->hosts,
		.n_hosts = m->state->n_hosts,
		.domains = p->domains,
		.n_domains = m->state->n_domains + (more->newcomer != NULL),
		.constraint = planner_host_constraint,
		.harms = planner_host_harms_domain,
		.constraint_data = p,
		.policy = to_sched_policy(SETTING(m->state, BALANCE)),
		.reserve_hosts = (uint32_t)SETTING(m->state, RESERVE_HOSTS),
	};
	p->devices = planner_devices_add_passthrough(m, more->newcomer, &p->cluster, p->hosts, p->domains);
	add_planner_rules(p, more->rule);
	if (more->loads)
		apply_measured_host_loads(p, more->loads, more->wall_ms);
	p->sched = sched_new(&p->cluster);
	assert(p->sched);
	return p;
}

struct planner *planner_new(const struct model *m)
{
	return build_planner(m, &(struct planner_extras){0});
}

struct planner *planner_new_without_hosts(const struct model *m, const struct sched_hosts *maintained)
{
	return build_planner(m, &(struct planner_extras){.maintained = maintained});
}

struct planner *planner_new_with_domain(const struct model *m, const Gantry__Domain *newcomer)
{
	return build_planner(m, &(struct planner_extras){.newcomer = newcomer});
}

/* Returns a planner with one more rule, or NULL: none. */
static struct planner *planner_new_with_rule(const struct model *m, const Gantry__PlacementRule *rule)
{
	return build_planner(m, &(struct planner_extras){.rule = rule});
}

struct planner *planner_new_with_loads(const struct model *m, const struct sched_hosts *absent,
				       const struct planner_loads *loads, uint64_t wall_ms)
{
	return build_planner(m, &(struct planner_extras){.absent = absent, .loads = loads, .wall_ms = wall_ms});
}

struct planner *planner_free(struct planner *p)
{
	if (!p)
		return NULL;
	sched_free(p->sched);
	planner_constraints_free(p->all_constraints);
	free(p->hosts);
	free(p->more);
	free(p->results);
	free(p->allocations);
	free(p->domains);
	free(p->rules);
	free(p->devices);
	free(p);
	return NULL;
}

/* ---- other modes of hosts ------------------------------------------------------------ */

/* Opens or closes hosts that an administrator has cordoned. */
static void allow_cordoned_hosts(struct planner *p, bool open)
{
	bool any = false;

	for (size_t i = 0; i < p->cluster.n_hosts; i++) {
		const Gantry__Host *h = p->m->state->hosts[i];
		char text[PLANNER_WHY_MAX];

		if (!model_is_host_cordoned(h) || placement_host_blocker(h, text, sizeof(text)) ||
		    sched_hosts_contains(&p->absent, (int)i))
			continue;
		p->hosts[i].mode = open ? SCHED_ACTIVE : to_sched_host_mode(p, i);
		any = true;
	}
	if (any)
		sched_update_hosts(p->sched);
}

struct sched_hosts planner_assume_drained(struct planner *p, const struct sched_hosts *hosts)
{
	struct sched_hosts changed = {0};

	for (size_t i = 0; i < p->cluster.n_hosts; i++) {
		if (!sched_hosts_contains(hosts, (int)i) || p->m->state->hosts[i]->drain ||
		    p->hosts[i].mode == SCHED_MAINTENANCE || p->hosts[i].mode == SCHED_LOST)
			continue;
		p->hosts[i].mode = SCHED_MAINTENANCE;
		snprintf(p->more[i].mode_why, PLANNER_WHY_MAX, "it would be in maintenance, too");
		sched_hosts_add_or_remove(&changed, (int)i, true);
	}
	if (sched_hosts_count(&changed))
		sched_update_hosts(p->sched);
	return changed;
}

void planner_restore_host_modes(struct planner *p, const struct sched_hosts *hosts)
{
	for (size_t i = 0; i < p->cluster.n_hosts; i++)
		if (sched_hosts_contains(hosts, (int)i))
			p->hosts[i].mode = to_sched_host_mode(p, i);
	if (sched_hosts_count(hosts))
		sched_update_hosts(p->sched);
}

void planner_simulate_host_power(struct planner *p, const struct sched_hosts *hosts, bool on)
{
	for (size_t i = 0; i < p->cluster.n_hosts; i++)
		if (sched_hosts_contains(hosts, (int)i))
			p->hosts[i].mode = on ? SCHED_ACTIVE : SCHED_LOST;
	if (sched_hosts_count(hosts))
		sched_update_hosts(p->sched);
}

size_t planner_count_no_failover_vms(struct planner *p, const struct sched_hosts *hosts, bool on)
{
	size_t n;

	planner_simulate_host_power(p, hosts, on);
	n = sched_check_failover_reserve(planner_get_scheduler(p), NULL, 0);
	planner_restore_host_modes(p, hosts);
	return n;
}

/* ---- following the model ------------------------------------------------------------- */

/* It keeps what was measured. */
static void replace_planner_domain(struct planner *p, size_t i, const Gantry__Domain *d)
{
	struct sched_domain *s = &p->domains[i], now = to_sched_domain(p, d);

	now.devices = s->devices;
	now.n_devices = s->n_devices;
	now.load_1m = s->load_1m;
	now.load_10m = s->load_10m;
	now.dirty_bytes_per_s = s->dirty_bytes_per_s;
	now.resident_bytes = s->resident_bytes;
	now.rested_s = s->rested_s;
	now.stays = s->stays;
	now.alike = s->alike;
	sched_replace_domain(p->sched, s, &now);
}

static void refresh_planner_domain(struct planner *p, size_t i)
{
	replace_planner_domain(p, i, p->m->state->domains[i]);
}

bool planner_growth_breaks_reserve(struct planner *p, const Gantry__Domain *grown, const char *host,
				   struct buf *ret_refusal)
{
	struct sched *s = planner_get_scheduler(p);
	size_t before = sched_check_failover_reserve(s, NULL, 0), after;
	struct sched_gap gaps[MAX_GAPS_SHOWN];

	replace_planner_domain(p, model_domain_array_index(p->m, grown->id), grown);
	if (!*grown->host)
		return planner_breaks_failover_reserve(p, grown, host, ret_refusal);
	after = sched_check_failover_reserve(s, gaps, MAX_GAPS_SHOWN);
	if (after > before)
		describe_failover_shortfall(p, gaps, after, ret_refusal);
	return after > before;
}

void planner_forget_allocations(struct planner *p)
{
	while (p->n_allocations) {
		const struct planner_allocation *last = &p->allocations[--p->n_allocations];

		memset(p->more[last->host].memory, 0, sizeof(p->more->memory));
		p->more[last->host].vcpus = 0;
		refresh_planner_domain(p, last->domain);
	}
}

size_t planner_count_allocations(const struct planner *p)
{
	return p->n_allocations;
}

void planner_undo_allocations(struct planner *p, size_t keep)
{
	if (keep == p->n_allocations)
		return;
	_cleanup_free_ struct planner_allocation *kept = mem_dup(p->allocations, p->n_allocations * sizeof(*kept));

	planner_forget_allocations(p);
	for (size_t i = 0; i < keep; i++)
		planner_allocate_domain(p, p->m->state->domains[kept[i].domain], p->m->state->hosts[kept[i].host]);
}

/* A host that is no longer emptied, or by another task, has another mode or another reason for it. */
static void refresh_draining_hosts(struct planner *p)
{
	const struct sched_hosts before = p->emptied;
	bool other = false;

	p->emptied = drain_migration_source_hosts(p->m);
	if (!sched_hosts_count(&before) && !sched_hosts_count(&p->emptied))
		return;
	for (size_t i = 0; i < p->cluster.n_hosts; i++) {
		enum sched_mode was = p->hosts[i].mode;

		if (sched_hosts_contains(&before, (int)i) || sched_hosts_contains(&p->emptied, (int)i))
			p->hosts[i].mode = to_sched_host_mode(p, i);
		other |= p->hosts[i].mode != was;
	}
	if (other)
		sched_update_hosts(p->sched);
}

bool planner_sync_with_model(struct planner *p, const struct model *m)
{
	/* The devices that a host has for domains depend on which ones its domains hold. */
	if (m != p->m || !p->layout || p->layout != model_layout_version(m) || p->devices)
		return false;
	p->all_constraints = planner_constraints_free(p->all_constraints);
	planner_forget_allocations(p);
	MODEL_EACH (i, m, MODEL_SET_NEW_TO_PLANNER)
		refresh_planner_domain(p, i);
	refresh_draining_hosts(p);
	return true;
}

static bool sched_domains_equal(const struct sched_domain *a, const struct sched_domain *b)
{
	return a->name == b->name && a->labels == b->labels && a->n_labels == b->n_labels &&
	       a->memory_bytes == b->memory_bytes && a->restart_bytes == b->restart_bytes && a->pages == b->pages &&
	       a->vcpus == b->vcpus && a->host == b->host && a->moving_to == b->moving_to && a->ha == b->ha &&
	       a->emulated == b->emulated && a->wanted == b->wanted;
}

static bool sched_hosts_equal(const struct sched_host *a, const struct sched_host *b)
{
	return a->name == b->name && a->labels == b->labels && a->mode == b->mode && a->cpus == b->cpus &&
	       a->emulates == b->emulates && a->degraded == b->degraded && a->probation == b->probation &&
	       (a->mode == SCHED_ACTIVE || model_str_equal(a->mode_why, b->mode_why)) &&
	       memcmp(a->memory_bytes, b->memory_bytes, sizeof(a->memory_bytes)) == 0;
}

bool planner_equals(const struct planner *a, const struct planner *b)
{
	bool same = a->cluster.n_hosts == b->cluster.n_hosts && a->cluster.n_domains == b->cluster.n_domains &&
		    a->cluster.n_rules == b->cluster.n_rules && a->cluster.policy == b->cluster.policy &&
		    a->cluster.reserve_hosts == b->cluster.reserve_hosts && sched_states_equal(a->sched, b->sched);

	for (size_t i = 0; same && i < a->cluster.n_hosts; i++)
		same = sched_hosts_equal(&a->hosts[i], &b->hosts[i]) && a->more[i].vcpus == b->more[i].vcpus;
	for (size_t i = 0; same && i < a->cluster.n_domains; i++)
		same = sched_domains_equal(&a->domains[i], &b->domains[i]);
	return same;
}

/* ---- rules -------------------------------------------------------------------------- */

bool planner_rule_forbids_host(struct planner *p, const Gantry__Domain *d, const Gantry__Host *h, struct buf *ret_why)
{
	int i = planner_host_index(p->m, h->name);
	char why[SCHED_TEXT_MAX];

	if (!p->cluster.n_rules ||
	    !sched_rule_forbids_host(p->sched, model_domain_array_index(p->m, d->id), i, why, sizeof(why)))
		return false;
	buf_printf(ret_why, "%s", why);
	return true;
}

bool planner_is_rule_satisfiable(const struct model *m, const Gantry__PlacementRule *rule, struct buf *ret_refusal)
{
	size_t at = 0, i = 0;

	while (at < m->state->n_rules && !model_str_equal(m->state->rules[at]->name, rule->name))
		at++;
	struct planner *p = planner_new_with_rule(m, at < m->state->n_rules ? NULL : rule);
	struct sched_conflict found[LIMIT_RULES];
	size_t n = sched_find_rule_conflicts(p->sched, found, ARRAY_SIZE(found));

	n = n < ARRAY_SIZE(found) ? n : ARRAY_SIZE(found);
	while (i < n && found[i].rule != at && found[i].other != at)
		i++;
	if (i < n && found[i].rule == found[i].other)
		buf_printf(ret_refusal, "rule '%s' cannot be satisfied: %s", rule->name, found[i].why);
	else if (i < n)
		buf_printf(ret_refusal, "rule '%s' cannot be satisfied together with rule '%s': %s", rule->name,
			   p->rules[found[i].rule == at ? found[i].other : found[i].rule].name, found[i].why);
	planner_free(p);
	return i == n;
}

struct sched *planner_get_scheduler(struct planner *p)
{
	if (p->all_constraints)
		return p->sched;
	p->all_constraints = planner_constraints_new(p->m);
	for (size_t i = 0; i < p->m->state->n_domains; i++) {
		p->domains[i].alike = planner_constraints_domain_class(p->all_constraints, i);
		p->domains[i].stays =
			planner_constraints_is_vm_pinned(p->m, p->m->state->domains[i], &p->domains[i], p->wall_ms);
	}
	return p->sched;
}

const struct sched_cluster *planner_get_snapshot(struct planner *p)
{
	planner_get_scheduler(p);
	return &p->cluster;
}

/* ---- capacity --------------------------------------------------------------------------- */

void planner_allocate_domain(struct planner *p, const Gantry__Domain *d, const Gantry__Host *h)
{
	size_t i = model_domain_array_index(p->m, d->id);
	int to = planner_host_index(p->m, h->name);
	struct sched_domain *s = &p->domains[i];

	p->allocations = mem_realloc(p->allocations,
				     mem_round_up_array_capacity(p->n_allocations + 1) * sizeof(*p->allocations));
	p->allocations[p->n_allocations++] = (struct planner_allocation){i, to};
	p->more[to].memory[s->pages] += s->memory_bytes + (h->counts_overhead ? s->overhead_bytes : 0);
	p->more[to].vcpus += s->vcpus;
	if (s->host < 0)
		s->host = to;
	else
		s->moving_to = to;
	sched_update_domain(p->sched, i);
}

const Gantry__Domain **planner_affinity_group(struct planner *p, const Gantry__Domain *d)
{
	const uint32_t *positions;
	size_t n = sched_affinity_group(p->sched, model_domain_array_index(p->m, d->id), &positions);
	const Gantry__Domain **group = mem_alloc((n + 1) * sizeof(*group));

	for (size_t i = 0; i < n; i++)
		group[i] = p->m->state->domains[positions[i]];
	return group;
}

bool planner_is_domain_moving(const struct planner *p, const Gantry__Domain *d)
{
	return p->domains[model_domain_array_index(p->m, d->id)].moving_to >= 0;
}

void planner_remaining_capacity(const struct planner *p, const Gantry__Host *h, Gantry__HugePages pages,
				uint64_t *ret_memory, uint32_t *ret_vcpus)
{
	int i = planner_host_index(p->m, h->name);
	uint64_t memory = p->more[i].memory[planner_page_size_index(pages)];
	uint32_t vcpus = p->more[i].vcpus;

	placement_remaining_capacity(p->m, h, pages, ret_memory, ret_vcpus);
	*ret_memory -= *ret_memory < memory ? *ret_memory : memory;
	*ret_vcpus -= *ret_vcpus < vcpus ? *ret_vcpus : vcpus;
}
