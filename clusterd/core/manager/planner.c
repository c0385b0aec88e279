/* The snapshot for the planner: hosts with their modes, and the resources promised to each domain. Constraints that
 * only the model knows (pools, ISO images, CPUs, saved images) are determined for the domain in question. */
#include "clusterd/core/manager/planner.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cluster/ha_defaults.h"
#include "cluster/settings.h"
#include "clusterd/core/manager/planner_constraints.h"
#include "clusterd/core/manager/planner_devices.h"
#include "clusterd/core/model/domains/device_choice.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/migrations/migrations_internal.h"
#include "clusterd/core/model/domains/placement.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "clusterd/core/sched/sched.h"
#include "lib/cleanup.h"

#define WHY_MAX 256

_Static_assert(LIMIT_HOSTS <= SCHED_HOSTS_MAX, "the planner can have all hosts");
_Static_assert(HA_RESERVE_HOSTS_MAX <= SCHED_RESERVE_MAX, "and every reserve");
_Static_assert((int)GANTRY__HUGE_PAGES__HUGE_PAGES_2M == SCHED_PAGES_2M &&
		       (int)GANTRY__HUGE_PAGES__HUGE_PAGES_1G == SCHED_PAGES_1G,
	       "kinds of pages have the same numbers");

struct planner {
	const struct model *m;
	uint64_t absent;
	struct sched *sched;
	struct sched_cluster cluster;
	struct sched_host hosts[LIMIT_HOSTS];
	struct sched_domain *domains; /* as in the model */
	struct sched_rule *rules;     /* of the model, and one that is being checked */
	char modes[LIMIT_HOSTS][WHY_MAX];
	uint64_t memory[LIMIT_HOSTS][SCHED_PAGES_KINDS]; /* promised but not in the model yet */
	uint32_t vcpus[LIMIT_HOSTS];
	struct planner_constraints *all_constraints; /* NULL: not needed yet */
	uint8_t *devices;			     /* planner_devices.h */
	/* of the current question */
	struct sched_constraint constraints[LIMIT_HOSTS];
	char why[LIMIT_HOSTS][WHY_MAX];
	struct sched_result results[LIMIT_HOSTS];
};

/* ---- the snapshot --------------------------------------------------------------- */

/* Unknown page sizes of a newer release count as ordinary pages. */
static enum sched_pages pages_of(Gantry__HugePages pages)
{
	return (unsigned)pages < SCHED_PAGES_KINDS ? (enum sched_pages)pages : SCHED_PAGES_NORMAL;
}

static int position(const struct model *m, const char *host)
{
	size_t i = model_empty(host) ? m->state->n_hosts : model_host_position(m, host);

	return i < m->state->n_hosts ? (int)i : SCHED_NOWHERE;
}

static enum sched_mode mode_of(const struct model *m, const Gantry__Host *h, bool absent, char *why)
{
	const Gantry__Task *task;

	if (placement_host_hindrance(h, why, WHY_MAX))
		return h->state == HOST(ONLINE) && !model_is_asleep(h) ? SCHED_CORDONED : SCHED_LOST;
	if (absent) {
		snprintf(why, WHY_MAX, "awaited: it is not a member now");
		return SCHED_CORDONED;
	}
	/* A host that is away intentionally is one of the losses that the reserve covers. */
	if (placement_cordon(h, why, WHY_MAX))
		return h->mode == GANTRY__HOST_MODE__HOST_MODE_DRAINING ||
				       h->mode == GANTRY__HOST_MODE__HOST_MODE_MAINTENANCE
			       ? SCHED_MAINTENANCE
			       : SCHED_CORDONED;
	task = model_emptied_by(m, h->name);
	if (!task)
		return SCHED_ACTIVE;
	snprintf(why, WHY_MAX, "it is being drained itself (task %" PRIu64 ")", task->id);
	return SCHED_CORDONED;
}

static void add_host(struct planner *p, size_t i, bool absent)
{
	const Gantry__Host *h = p->m->state->hosts[i];
	struct sched_host *s = &p->hosts[i];

	*s = (struct sched_host){
		.name = h->name,
		.labels = (const char *const *)h->labels,
		.n_labels = h->n_labels,
		.mode = mode_of(p->m, h, absent, p->modes[i]),
		.mode_why = p->modes[i],
		.memory_bytes = {h->memory_bytes, h->huge_2m_bytes, h->huge_1g_bytes},
		.cpus = h->cpus,
		.vcpus_max = h->cpus * PLACEMENT_VCPUS_PER_CPU,
	};
}

/* During a migration a domain uses room on both hosts. That includes post-copy, while memory is still on the source. */
static void set_hosts(const struct model *m, const Gantry__Domain *d, struct sched_domain *s)
{
	const Gantry__Task *task = model_domain_migration(m, d);
	int also = task ? position(m, model_migration_room(task)) : SCHED_NOWHERE;

	s->host = position(m, d->host);
	s->moving_to = also;
	if (also >= 0 && task->committed) {
		s->moving_to = s->host;
		s->host = also;
	}
}

static void add_domain(struct planner *p, size_t i, const Gantry__Domain *d, uint64_t wall_ms)
{
	const Gantry__DomainSpec *spec = d->spec, *next = *d->host && d->change ? d->change : spec;
	struct sched_domain *s = &p->domains[i];

	*s = (struct sched_domain){
		.name = spec->name,
		.labels = (const char *const *)d->labels,
		.n_labels = d->n_labels,
		/* Memory to be added counts immediately; memory to be removed only when it has been removed. */
		.memory_bytes = next->memory_bytes > spec->memory_bytes ? next->memory_bytes : spec->memory_bytes,
		.vcpus = next->vcpus > spec->vcpus ? next->vcpus : spec->vcpus,
		.pages = pages_of(spec->huge_pages),
		.host = SCHED_NOWHERE,
		.moving_to = SCHED_NOWHERE,
		.rested_s = SCHED_NEVER,
		.ha = d->ha,
		.wanted = i < p->m->state->n_domains && model_domain_wants_place(d),
	};
	if (i < p->m->state->n_domains) {
		s->stays = planner_constraints_stays(p->m, d, s, wall_ms);
		/* A host that only works on its disks does not run it. */
		if (!d->disks_only)
			set_hosts(p->m, d, s);
	}
}

static void renew_plan(struct planner *p)
{
	sched_free(p->sched);
	p->sched = sched_new(&p->cluster);
	assert(p->sched);
}

static struct sched_rule rule_of(const struct model *m, const Gantry__PlacementRule *r)
{
	static const enum sched_rule_kind kinds[] = {
		[GANTRY__RULE_KIND__RULE_TOGETHER] = SCHED_TOGETHER,
		[GANTRY__RULE_KIND__RULE_HOSTS] = SCHED_HOSTS,
		[GANTRY__RULE_KIND__RULE_NOT_HOSTS] = SCHED_NOT_HOSTS,
		[GANTRY__RULE_KIND__RULE_APART] = SCHED_APART,
	};
	struct sched_rule s = {
		.name = r->name,
		.kind = (size_t)r->kind < ARRAY_SIZE(kinds) ? kinds[r->kind] : SCHED_APART,
		.soft = r->soft,
		.who = (const char *const *)r->who,
		.n_who = r->n_who,
		.across = *r->across ? r->across : NULL,
	};

	for (size_t i = 0; i < r->n_hosts; i++) {
		int h = position(m, r->hosts[i]);

		s.hosts |= h >= 0 ? UINT64_C(1) << h : 0;
	}
	return s;
}

static void add_rules(struct planner *p, const Gantry__PlacementRule *thought_of)
{
	const Gantry__ClusterModel *s = p->m->state;

	p->rules = mem_alloc((s->n_rules + 1) * sizeof(*p->rules));
	for (size_t i = 0; i < s->n_rules && !MUTANT(rules_not_asked); i++)
		p->rules[p->cluster.n_rules++] = rule_of(p->m, s->rules[i]);
	if (thought_of)
		p->rules[p->cluster.n_rules++] = rule_of(p->m, thought_of);
	p->cluster.rules = p->rules;
}

static enum sched_policy policy_of(const struct model *m)
{
	static const enum sched_policy policies[] = {
		[GANTRY__BALANCE_POLICY__BALANCE_POLICY_RULES] = SCHED_RULES,
		[GANTRY__BALANCE_POLICY__BALANCE_POLICY_EVEN] = SCHED_EVEN,
		[GANTRY__BALANCE_POLICY__BALANCE_POLICY_PACK] = SCHED_PACK,
		[GANTRY__BALANCE_POLICY__BALANCE_POLICY_OFF] = SCHED_OFF,
	};

	return policies[SETTING(m->state, BALANCE)];
}

/* ---- what is used -------------------------------------------------------------------- */

static void measure_host(struct planner *p, size_t i, const Gantry__HostSoft *soft)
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
		struct sched_domain *s = d ? &p->domains[model_domain_position(p->m, d->id)] : NULL;

		/* The destination of a migration has no load yet. */
		if (!s || s->host != (int)i)
			continue;
		s->load_1m = r->load_1m_permille / 1000.0;
		s->load_10m = r->load_10m_permille / 1000.0;
	}
}

/* Records the last attempt to move a domain, and how fast its guest wrote its memory then. */
static void remember_move(struct planner *p, const Gantry__Task *task, uint64_t wall_ms)
{
	const Gantry__Domain *d = model_domain_by_uuid(p->m, task->domain_uuid);
	struct sched_domain *s = d ? &p->domains[model_domain_position(p->m, d->id)] : NULL;
	uint64_t rested_s = wall_ms > task->ended_ms ? (wall_ms - task->ended_ms) / 1000 : 0;

	if (!s)
		return;
	if (rested_s < s->rested_s && !MUTANT(balance_without_rest))
		s->rested_s = (uint32_t)rested_s;
	if (task->figures && task->figures->prediction)
		s->dirty_bytes_per_s = (double)task->figures->prediction->dirty_rate_bytes_per_s;
}

static void measure(struct planner *p, const struct planner_loads *loads, uint64_t wall_ms)
{
	for (size_t i = 0; i < p->cluster.n_hosts; i++) {
		const Gantry__HostSoft *soft = planner_load_of(loads, p->m->state->hosts[i]);

		if (soft)
			measure_host(p, i, soft);
	}
	for (size_t i = 0; i < p->m->state->n_tasks; i++) {
		const Gantry__Task *task = p->m->state->tasks[i];

		if (task->kind == KIND(MIGRATE) && task->state != TASK(RUNNING))
			remember_move(p, task, wall_ms);
	}
}

/* What a snapshot may contain besides the model. */
struct besides {
	const Gantry__PlacementRule *rule; /* to be checked */
	const Gantry__Domain *newcomer;	   /* a domain that is not in the model; placed after the others */
	uint64_t maintained;		   /* hosts */
	const struct planner_loads *loads; /* measured */
	uint64_t wall_ms;		   /* the time of the loads */
};

static struct planner *make(const struct model *m, uint64_t absent, const struct besides *more)
{
	struct planner *p = mem_alloc(sizeof(*p));

	p->m = m;
	p->absent = absent;
	p->domains = mem_alloc((m->state->n_domains + 1) * sizeof(*p->domains));
	for (size_t i = 0; i < m->state->n_hosts; i++) {
		add_host(p, i, absent >> i & 1);
		if (!(more->maintained >> i & 1))
			continue;
		p->hosts[i].mode = SCHED_MAINTENANCE;
		snprintf(p->modes[i], WHY_MAX, "it would be in maintenance, too");
	}
	for (size_t i = 0; i < m->state->n_domains; i++)
		add_domain(p, i, m->state->domains[i], more->wall_ms);
	if (more->newcomer)
		add_domain(p, m->state->n_domains, more->newcomer, more->wall_ms);
	p->cluster = (struct sched_cluster){
		.hosts = p->hosts,
		.n_hosts = m->state->n_hosts,
		.domains = p->domains,
		.n_domains = m->state->n_domains + (more->newcomer != NULL),
		.policy = policy_of(m),
		.reserve_hosts = (uint32_t)SETTING(m->state, RESERVE_HOSTS),
	};
	p->devices = planner_devices_add(m, more->newcomer, &p->cluster, p->hosts, p->domains);
	add_rules(p, more->rule);
	if (more->loads)
		measure(p, more->loads, more->wall_ms);
	renew_plan(p);
	return p;
}

struct planner *planner_new(const struct model *m, uint64_t absent)
{
	return make(m, absent, &(struct besides){0});
}

struct planner *planner_new_without(const struct model *m, uint64_t maintained)
{
	return make(m, 0, &(struct besides){.maintained = maintained});
}

struct planner *planner_new_with(const struct model *m, const Gantry__Domain *newcomer)
{
	return make(m, 0, &(struct besides){.newcomer = newcomer});
}

struct planner *planner_new_measured(const struct model *m, uint64_t absent, const struct planner_loads *loads,
				     uint64_t wall_ms)
{
	return make(m, absent, &(struct besides){.loads = loads, .wall_ms = wall_ms});
}

struct planner *planner_free(struct planner *p)
{
	if (!p)
		return NULL;
	sched_free(p->sched);
	planner_constraints_free(p->all_constraints);
	free(p->domains);
	free(p->rules);
	free(p->devices);
	free(p);
	return NULL;
}

size_t planner_breaches(const struct planner *p)
{
	return sched_breaches(p->sched, NULL, 0);
}

/* ---- a question ------------------------------------------------------------------- */

static const char *excluded(const struct planner_request *request, const char *host)
{
	for (size_t i = 0; i < 2; i++)
		if (!model_empty(request->exclude[i]) && model_is(request->exclude[i], host))
			return request->exclude_why[i];
	return NULL;
}

/* Returns a constraint that only the model knows, or NULL. */
static const char *constraint(const struct model *m, const Gantry__Domain *d, const Gantry__Host *h,
			      const struct planner_request *request, char *buf)
{
	Gantry__Host awake;
	const Gantry__Host *on = placement_awake(h, &awake); /* asleep: its mode is the reason */
	const char *why = excluded(request, h->name);

	if (!why)
		why = request->copies_follow ? placement_move_hindrance(m, on, d->spec, buf, WHY_MAX)
					     : placement_hindrance(m, on, d->spec, buf, WHY_MAX);
	if (!why && !request->disks_only)
		why = devices_obstacle(m, on, d->spec, buf, WHY_MAX);
	if (!why && request->image)
		why = placement_image_obstacle(m, request->image, d->spec, h, buf, WHY_MAX);
	if (!why && request->live)
		why = model_migration_unlike(m, h, d, buf, WHY_MAX);
	if (!why && request->constraint)
		why = request->constraint(request->constraint_data, m, h, buf, WHY_MAX);
	return why;
}

static size_t find_constraints(struct planner *p, const Gantry__Domain *d, const struct planner_request *request,
			       uint64_t hosts)
{
	size_t n = 0;

	for (size_t i = 0; i < p->cluster.n_hosts; i++) {
		const char *why =
			!(hosts >> i & 1) ? NULL : constraint(p->m, d, p->m->state->hosts[i], request, p->why[i]);

		if (why)
			p->constraints[n++] = (struct sched_constraint){.hosts = UINT64_C(1) << i, .why = why};
	}
	return n;
}

/* Opens or closes hosts that an administrator has cordoned. */
static void open_cordoned(struct planner *p, bool open)
{
	bool any = false;

	for (size_t i = 0; i < p->cluster.n_hosts; i++) {
		const Gantry__Host *h = p->m->state->hosts[i];
		char text[WHY_MAX];

		if (!model_is_cordoned(h) || placement_host_hindrance(h, text, sizeof(text)) || p->absent >> i & 1)
			continue;
		p->hosts[i].mode = open ? SCHED_ACTIVE : mode_of(p->m, h, false, p->modes[i]);
		any = true;
	}
	if (any)
		renew_plan(p);
}

void planner_switch(struct planner *p, uint64_t on, uint64_t off)
{
	for (size_t i = 0; i < p->cluster.n_hosts; i++)
		if ((on | off) >> i & 1)
			p->hosts[i].mode = on >> i & 1 ? SCHED_ACTIVE : SCHED_LOST;
	if (on | off)
		renew_plan(p);
}

/* Returns the hosts that are possible apart from what only the model knows. */
static uint64_t without_constraints(const struct planner *p, size_t domain, const struct planner_request *request)
{
	int only = position(p->m, request->host);
	uint64_t hosts = 0;

	for (size_t i = 0; i < p->cluster.n_hosts; i++)
		if ((only < 0 || (int)i == only) && !sched_obstacle(p->sched, domain, (int)i))
			hosts |= UINT64_C(1) << i;
	return hosts;
}

/* Applies the request to the planner's copy of the domain until question_close(). all: the reasons of all hosts are
 * needed. */
static struct sched_domain question_open(struct planner *p, const Gantry__Domain *d,
					 const struct planner_request *request, bool all)
{
	size_t i = model_domain_position(p->m, d->id);
	struct sched_domain *s = &p->domains[i], before = *s;

	s->constraints = p->constraints;
	s->n_constraints = 0;
	s->disks_only = request->disks_only;
	if (request->disks_only || request->roomless)
		s->memory_bytes = s->vcpus = 0;
	s->n_devices = request->disks_only ? 0 : s->n_devices;
	if (request->to_cordoned)
		open_cordoned(p, true);
	s->n_constraints = find_constraints(p, d, request, all ? UINT64_MAX : without_constraints(p, i, request));
	return before;
}

static void question_close(struct planner *p, const Gantry__Domain *d, const struct planner_request *request,
			   const struct sched_domain *before)
{
	p->domains[model_domain_position(p->m, d->id)] = *before;
	if (request->to_cordoned)
		open_cordoned(p, false);
}

/* Returns the requested host, the preferred one or the best one, in this order. results: one per host, or NULL, which
 * is much faster. */
static int ask(struct planner *p, const Gantry__Domain *d, const struct planner_request *request,
	       struct sched_result *results)
{
	size_t i = model_domain_position(p->m, d->id);
	const struct sched_domain before = question_open(p, d, request, results != NULL);
	int named = position(p->m, model_empty(request->host) ? request->prefer : request->host),
	    best = results ? sched_place(p->sched, i, results) : SCHED_NOWHERE;

	if (named >= 0 && !sched_obstacle(p->sched, i, named))
		best = named;
	else if (!model_empty(request->host))
		best = SCHED_NOWHERE;
	else if (!results)
		best = sched_place(p->sched, i, NULL);
	question_close(p, d, request, &before);
	return best;
}

static void add_reason(const struct planner *p, const Gantry__Domain *d, size_t i, struct buf *why)
{
	const Gantry__Host *h = p->m->state->hosts[i];
	const struct sched_result *v = &p->results[i];
	char text[WHY_MAX];
	uint64_t memory;
	uint32_t vcpus;

	/* Adds the remedy if huge pages are missing. */
	if (model_is(v->filter, "memory")) {
		planner_room(p, h, d->spec->huge_pages, &memory, &vcpus);
		placement_say_memory(h, d->spec, memory, text, sizeof(text));
	}
	buf_printf(why, "%s%s: %s", why->len ? "; " : "", h->name, model_is(v->filter, "memory") ? text : v->why);
}

/* Returns whether no host can run it and some only lack room. */
static bool lacks_room(const struct planner *p)
{
	for (size_t i = 0; i < p->cluster.n_hosts; i++)
		if (model_is(p->results[i].filter, "memory") || model_is(p->results[i].filter, "vcpus"))
			return true;
	return false;
}

/* Lists the reasons. In large clusters most hosts have the same ones, and they change constantly. */
static void add_reasons(const struct planner *p, const Gantry__Domain *d, const struct planner_request *request,
			struct buf *ret)
{
	int wanted = position(p->m, request->host);

	if (model_empty(request->host) && p->cluster.n_hosts > PLANNER_REASONS_MAX && lacks_room(p)) {
		buf_printf(ret,
			   "no host that may take it has room for its %" PRIu64
			   " MiB and %u vCPUs ('clusterctl plan start %s' has each host's reason)",
			   d->spec->memory_bytes >> 20, d->spec->vcpus, d->spec->name);
		return;
	}
	for (size_t i = 0; i < p->cluster.n_hosts; i++)
		if (model_empty(request->host) || (int)i == wanted)
			add_reason(p, d, i, ret);
	if (!ret->len)
		buf_printf(ret, "the cluster has no such host");
}

static void describe_best(const struct planner *p, const Gantry__Domain *d, const Gantry__Host *h,
			  const struct planner_request *request, struct buf *ret)
{
	unsigned fitting = 0;
	uint64_t memory;
	uint32_t vcpus;

	for (size_t i = 0; i < p->cluster.n_hosts; i++)
		fitting += !p->results[i].filter;
	planner_room(p, h, d->spec->huge_pages, &memory, &vcpus);
	if (!request->disks_only)
		memory -= memory < d->spec->memory_bytes ? memory : d->spec->memory_bytes;
	buf_printf(ret, "%s suits it best of %u host%s with room (%" PRIu64 " MiB are free there after it)", h->name,
		   fitting, fitting == 1 ? "" : "s", memory >> 20);
}

/* Returns the best host that leaves the reserve intact and that the request allows. */
static int best_for_reserve(struct planner *p, const Gantry__Domain *d, int best)
{
	bool reserve;
	int kept;

	if (!p->cluster.reserve_hosts || best < 0)
		return best;
	kept = sched_admit(planner_sched(p), model_domain_position(p->m, d->id), &reserve);
	return kept >= 0 && !p->results[kept].filter ? kept : best;
}

const Gantry__Host *planner_choose(struct planner *p, const Gantry__Domain *d, const struct planner_request *request,
				   struct buf *ret_reason)
{
	int best = ask(p, d, request, ret_reason ? p->results : NULL);
	const Gantry__Host *h;
	struct buf why = {0};

	if (request->keeps_reserve && ret_reason && model_empty(request->host) &&
	    best != position(p->m, request->prefer))
		best = best_for_reserve(p, d, best);
	h = best < 0 ? NULL : p->m->state->hosts[best];
	if (!ret_reason)
		return h;
	if (!h) {
		add_reasons(p, d, request, &why);
		buf_printf(ret_reason, "%s", buf_str(&why));
		buf_free(&why);
	} else if (!model_empty(request->host)) {
		buf_printf(ret_reason, "%s was asked for", h->name);
	} else if (best == position(p->m, request->prefer)) {
		buf_printf(ret_reason, "%s", request->prefer_why);
	} else {
		describe_best(p, d, h, request, ret_reason);
	}
	return h;
}

const Gantry__Host *planner_choose_move(struct planner *p, const Gantry__Domain *d, struct planner_request request,
					struct buf *ret_reason)
{
	request.copies_follow = true;
	request.prefer = model_copies_host(p->m, d->spec);
	request.prefer_why = "it has the other copies of the domain's volumes";
	return planner_choose(p, d, &request, ret_reason);
}

bool planner_lacks_only_room(struct planner *p, const Gantry__Domain *d, const Gantry__Host *h,
			     const struct planner_request *request)
{
	struct planner_request roomless = *request;

	if (!model_empty(request->host) && !model_is(request->host, h->name))
		return false;
	roomless.roomless = true;
	roomless.host = h->name;
	return ask(p, d, &roomless, NULL) >= 0;
}

/* ---- the reserve --------------------------------------------------------------------- */

#define GAPS_TOLD 5

/* Waiting domains get a host before the one in question. */
static void settle_waiting(struct planner *p, size_t but)
{
	for (size_t i = 0; i < p->m->state->n_domains; i++) {
		if (i == but || !p->domains[i].wanted || p->domains[i].host >= 0)
			continue;
		p->domains[i].host = sched_place(p->sched, i, NULL);
		sched_follow(p->sched, i);
	}
}

static void describe_gaps(struct planner *p, size_t i, int host, struct buf *ret)
{
	struct sched_gap gaps[GAPS_TOLD];
	size_t n = sched_reserve_with(p->sched, i, host, gaps, GAPS_TOLD);
	bool first = true;

	buf_printf(ret, "if ");
	for (size_t h = 0; n && h < p->cluster.n_hosts; h++) {
		if (!(gaps[0].lost >> h & 1))
			continue;
		buf_printf(ret, "%s%s", first ? "" : " and ", p->hosts[h].name);
		first = false;
	}
	buf_printf(ret, "%s failed, ", first ? "nothing" : "");
	for (size_t k = 0; k < n && k < GAPS_TOLD; k++)
		buf_printf(ret, "%s%s", k ? ", " : "", p->domains[gaps[k].domain].name);
	if (n > GAPS_TOLD)
		buf_printf(ret, " and %zu more", n - GAPS_TOLD);
	buf_printf(ret, " would have no place");
}

bool planner_breaks_reserve(struct planner *p, const Gantry__Domain *d, const char *host, struct buf *ret_refusal)
{
	size_t n = p->m->state->n_domains, i = p->cluster.n_domains > n ? n : model_domain_position(p->m, d->id);
	const struct planner_request request = {0};
	struct sched *s = planner_sched(p);
	int wanted = position(p->m, host), best;
	bool breaks = false;

	if (!p->cluster.reserve_hosts)
		return false;
	if (i == n) {
		p->domains[i].constraints = p->constraints;
		p->domains[i].n_constraints = find_constraints(p, d, &request, UINT64_MAX);
	}
	settle_waiting(p, i);
	best = sched_place(s, i, p->results);
	if (wanted >= 0)
		best = p->results[wanted].filter ? SCHED_NOWHERE : wanted;
	/* The model has a message for the case that no host is possible. */
	if (best < 0)
		return false;
	if (wanted >= 0)
		breaks = sched_reserve_with(s, i, wanted, NULL, 0) > sched_reserve(s, NULL, 0);
	else
		breaks = sched_admit(s, i, &breaks) < 0;
	if (breaks)
		describe_gaps(p, i, best, ret_refusal);
	return breaks;
}

/* ---- rules -------------------------------------------------------------------------- */

bool planner_rule_against(struct planner *p, const Gantry__Domain *d, const Gantry__Host *h, struct buf *ret_why)
{
	int i = position(p->m, h->name);
	char why[SCHED_TEXT_MAX];

	if (!p->cluster.n_rules || !sched_forbids(p->sched, model_domain_position(p->m, d->id), i, why, sizeof(why)))
		return false;
	buf_printf(ret_why, "%s", why);
	return true;
}

bool planner_rule_holds(const struct model *m, const Gantry__PlacementRule *rule, struct buf *ret_refusal)
{
	size_t at = 0, i = 0;

	while (at < m->state->n_rules && !model_is(m->state->rules[at]->name, rule->name))
		at++;
	struct planner *p = make(m, 0, &(struct besides){.rule = at < m->state->n_rules ? NULL : rule});
	struct sched_conflict found[LIMIT_RULES];
	size_t n = sched_conflicts(p->sched, found, ARRAY_SIZE(found));

	n = n < ARRAY_SIZE(found) ? n : ARRAY_SIZE(found);
	while (i < n && found[i].rule != at && found[i].other != at)
		i++;
	if (i < n && found[i].rule == found[i].other)
		buf_printf(ret_refusal, "rule '%s' cannot hold: %s", rule->name, found[i].why);
	else if (i < n)
		buf_printf(ret_refusal, "rule '%s' cannot hold together with rule '%s': %s", rule->name,
			   p->rules[found[i].rule == at ? found[i].other : found[i].rule].name, found[i].why);
	planner_free(p);
	return i == n;
}

struct sched *planner_sched(struct planner *p)
{
	if (!p->all_constraints)
		p->all_constraints = planner_constraints_find(p->m, p->domains);
	return p->sched;
}

/* ---- room --------------------------------------------------------------------------- */

void planner_promise(struct planner *p, const Gantry__Domain *d, const Gantry__Host *h)
{
	size_t i = model_domain_position(p->m, d->id);
	int to = position(p->m, h->name);
	struct sched_domain *s = &p->domains[i];

	p->memory[to][s->pages] += s->memory_bytes;
	p->vcpus[to] += s->vcpus;
	if (s->host < 0)
		s->host = to;
	else
		s->moving_to = to;
	sched_follow(p->sched, i);
}

void planner_room(const struct planner *p, const Gantry__Host *h, Gantry__HugePages pages, uint64_t *ret_memory,
		  uint32_t *ret_vcpus)
{
	int i = position(p->m, h->name);
	uint64_t memory = p->memory[i][pages_of(pages)];
	uint32_t vcpus = p->vcpus[i];

	placement_room(p->m, h, pages, ret_memory, ret_vcpus);
	*ret_memory -= *ret_memory < memory ? *ret_memory : memory;
	*ret_vcpus -= *ret_vcpus < vcpus ? *ret_vcpus : vcpus;
}
