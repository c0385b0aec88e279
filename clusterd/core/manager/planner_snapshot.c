/* The snapshot for the planner: hosts with their modes, and the resources promised to each domain. */
#include "clusterd/core/manager/planner_internal.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/cluster/ha_defaults.h"
#include "lib/cluster/settings.h"
#include "clusterd/core/manager/planner_constraints.h"
#include "clusterd/core/manager/planner_devices.h"
#include "clusterd/core/model/domains/placement.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/migrations/migrations_internal.h"
#include "lib/base/cleanup.h"

_Static_assert(LIMIT_HOSTS <= SCHED_HOSTS_MAX, "the planner can have all hosts");
_Static_assert(HA_RESERVE_HOSTS_MAX <= SCHED_RESERVE_MAX, "and every reserve");
_Static_assert((int)GANTRY__HUGE_PAGES__HUGE_PAGES_2M == SCHED_PAGES_2M &&
		       (int)GANTRY__HUGE_PAGES__HUGE_PAGES_1G == SCHED_PAGES_1G,
	       "kinds of pages have the same numbers");

/* ---- the snapshot --------------------------------------------------------------- */

/* Returns the hosts from which a drain is moving domains. */
static struct sched_hosts being_emptied(const struct model *m)
{
	struct sched_hosts hosts = {0};

	MODEL_EACH (i, m, MODEL_SET_MIGRATIONS) {
		int source =
			m->state->tasks[i]->drain ? planner__position(m, m->state->tasks[i]->source) : SCHED_NOWHERE;

		if (source >= 0)
			sched_hosts_put(&hosts, source, true);
	}
	return hosts;
}

static enum sched_mode mode_of(struct planner *p, size_t i)
{
	const Gantry__Host *h = p->m->state->hosts[i];
	char *why = p->more[i].mode_why;

	if (placement_host_hindrance(h, why, PLANNER_WHY_MAX))
		return h->state == HOST(ONLINE) && !model_is_asleep(h) ? SCHED_CORDONED : SCHED_LOST;
	if (sched_hosts_has(&p->absent, (int)i)) {
		snprintf(why, PLANNER_WHY_MAX, "awaited: it is not a member now");
		return SCHED_CORDONED;
	}
	/* A host that is away intentionally is one of the losses that the reserve covers. */
	if (placement_cordon(h, why, PLANNER_WHY_MAX))
		return h->mode == GANTRY__HOST_MODE__HOST_MODE_DRAINING ||
				       h->mode == GANTRY__HOST_MODE__HOST_MODE_MAINTENANCE
			       ? SCHED_MAINTENANCE
			       : SCHED_CORDONED;
	if (!sched_hosts_has(&p->emptied, (int)i))
		return SCHED_ACTIVE;
	snprintf(why, PLANNER_WHY_MAX, "it is being drained itself (task %" PRIu64 ")",
		 model_emptied_by(p->m, h->name)->id);
	return SCHED_CORDONED;
}

static void add_host(struct planner *p, size_t i)
{
	const Gantry__Host *h = p->m->state->hosts[i];
	struct sched_host *s = &p->hosts[i];

	*s = (struct sched_host){
		.name = h->name,
		.labels = (const char *const *)h->labels,
		.n_labels = h->n_labels,
		.mode = mode_of(p, i),
		.mode_why = p->more[i].mode_why,
		.memory_bytes = {h->memory_bytes, h->huge_2m_bytes, h->huge_1g_bytes},
		.cpus = h->cpus,
		.vcpus_max = h->cpus * PLACEMENT_VCPUS_PER_CPU,
	};
}

/* During a migration a domain uses room on both hosts. That includes post-copy, while memory is still on the source. */
static void set_hosts(const struct model *m, const Gantry__Domain *d, struct sched_domain *s)
{
	const Gantry__Task *task = model_domain_migration(m, d);
	int also = task ? planner__position(m, model_migration_room(task)) : SCHED_NOWHERE;

	s->host = planner__position(m, d->host);
	s->moving_to = also;
	if (also >= 0 && task->committed) {
		s->moving_to = s->host;
		s->host = also;
	}
}

/* planner_sched() adds `stays` and `alike`, which only balancing and the reserve need. */
static struct sched_domain domain_of(const struct planner *p, const Gantry__Domain *d)
{
	const Gantry__DomainSpec *spec = d->spec, *next = *d->host && d->change ? d->change : spec;
	struct sched_domain s = {
		.name = spec->name,
		.labels = (const char *const *)d->labels,
		.n_labels = d->n_labels,
		/* Memory to be added counts immediately; memory to be removed only when it has been removed. */
		.memory_bytes = next->memory_bytes > spec->memory_bytes ? next->memory_bytes : spec->memory_bytes,
		.vcpus = next->vcpus > spec->vcpus ? next->vcpus : spec->vcpus,
		.pages = planner__pages(spec->huge_pages),
		.host = SCHED_NOWHERE,
		.moving_to = SCHED_NOWHERE,
		.rested_s = SCHED_NEVER,
		.ha = d->ha,
		.wanted = d != p->newcomer && model_domain_wants_place(d),
	};

	/* A host that only works on its disks does not run it. */
	if (d != p->newcomer && !d->disks_only)
		set_hosts(p->m, d, &s);
	return s;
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
		int h = planner__position(m, r->hosts[i]);

		if (h >= 0)
			sched_hosts_put(&s.hosts, h, true);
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
	for (size_t i = 0; i < loads->n; i++) {
		const Gantry__Host *h = model_host_by_node(p->m, loads->hosts[i]->node_id);

		if (h)
			measure_host(p, model_host_position(p->m, h->name), loads->hosts[i]);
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
	const struct sched_hosts *absent, *maintained;
	const struct planner_loads *loads; /* measured */
	uint64_t wall_ms;		   /* the time of the loads */
};

static struct planner *make(const struct model *m, const struct besides *more)
{
	struct planner *p = mem_alloc(sizeof(*p));

	*p = (struct planner){.m = m,
			      .layout = model_layout(m),
			      .wall_ms = more->wall_ms,
			      .emptied = being_emptied(m),
			      .newcomer = more->newcomer,
			      .hosts = mem_alloc(m->state->n_hosts * sizeof(*p->hosts)),
			      .more = mem_alloc(m->state->n_hosts * sizeof(*p->more)),
			      .results = mem_alloc(m->state->n_hosts * sizeof(*p->results)),
			      .domains = mem_alloc((m->state->n_domains + 1) * sizeof(*p->domains))};
	if (more->absent)
		p->absent = *more->absent;
	for (size_t i = 0; i < m->state->n_hosts; i++) {
		add_host(p, i);
		if (!more->maintained || !sched_hosts_has(more->maintained, (int)i))
			continue;
		p->hosts[i].mode = SCHED_MAINTENANCE;
		snprintf(p->more[i].mode_why, PLANNER_WHY_MAX, "it would be in maintenance, too");
	}
	for (size_t i = 0; i < m->state->n_domains; i++)
		p->domains[i] = domain_of(p, m->state->domains[i]);
	if (more->newcomer)
		p->domains[m->state->n_domains] = domain_of(p, more->newcomer);
	p->cluster = (struct sched_cluster){
		.hosts = p->hosts,
		.n_hosts = m->state->n_hosts,
		.domains = p->domains,
		.n_domains = m->state->n_domains + (more->newcomer != NULL),
		.constraint = planner__constraint,
		.constraint_data = p,
		.policy = policy_of(m),
		.reserve_hosts = (uint32_t)SETTING(m->state, RESERVE_HOSTS),
	};
	p->devices = planner_devices_add(m, more->newcomer, &p->cluster, p->hosts, p->domains);
	add_rules(p, more->rule);
	if (more->loads)
		measure(p, more->loads, more->wall_ms);
	p->sched = sched_new(&p->cluster);
	assert(p->sched);
	return p;
}

struct planner *planner_new(const struct model *m)
{
	return make(m, &(struct besides){0});
}

struct planner *planner_new_without(const struct model *m, const struct sched_hosts *maintained)
{
	return make(m, &(struct besides){.maintained = maintained});
}

struct planner *planner_new_with(const struct model *m, const Gantry__Domain *newcomer)
{
	return make(m, &(struct besides){.newcomer = newcomer});
}

struct planner *planner__new_with_rule(const struct model *m, const Gantry__PlacementRule *rule)
{
	return make(m, &(struct besides){.rule = rule});
}

struct planner *planner_new_measured(const struct model *m, const struct sched_hosts *absent,
				     const struct planner_loads *loads, uint64_t wall_ms)
{
	return make(m, &(struct besides){.absent = absent, .loads = loads, .wall_ms = wall_ms});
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
	free(p->promises);
	free(p->domains);
	free(p->rules);
	free(p->devices);
	free(p);
	return NULL;
}

/* ---- other modes of hosts ------------------------------------------------------------ */

void planner__open_cordoned(struct planner *p, bool open)
{
	bool any = false;

	for (size_t i = 0; i < p->cluster.n_hosts; i++) {
		const Gantry__Host *h = p->m->state->hosts[i];
		char text[PLANNER_WHY_MAX];

		if (!model_is_cordoned(h) || placement_host_hindrance(h, text, sizeof(text)) ||
		    sched_hosts_has(&p->absent, (int)i))
			continue;
		p->hosts[i].mode = open ? SCHED_ACTIVE : mode_of(p, i);
		any = true;
	}
	if (any)
		sched_follow_hosts(p->sched);
}

void planner_switch(struct planner *p, const struct sched_hosts *hosts, bool on)
{
	for (size_t i = 0; i < p->cluster.n_hosts; i++)
		if (sched_hosts_has(hosts, (int)i))
			p->hosts[i].mode = on ? SCHED_ACTIVE : SCHED_LOST;
	if (sched_hosts_count(hosts))
		sched_follow_hosts(p->sched);
}

size_t planner_gaps_if(struct planner *p, const struct sched_hosts *hosts, bool on)
{
	size_t n;

	planner_switch(p, hosts, on);
	n = sched_reserve(planner_sched(p), NULL, 0);
	for (size_t i = 0; i < p->cluster.n_hosts; i++)
		if (sched_hosts_has(hosts, (int)i))
			p->hosts[i].mode = mode_of(p, i);
	sched_follow_hosts(p->sched);
	return n;
}

/* ---- following the model ------------------------------------------------------------- */

/* Takes the domain from the model again. It keeps what was measured. */
static void renew_domain(struct planner *p, size_t i)
{
	struct sched_domain *s = &p->domains[i], now = domain_of(p, p->m->state->domains[i]);

	now.devices = s->devices;
	now.n_devices = s->n_devices;
	now.load_1m = s->load_1m;
	now.load_10m = s->load_10m;
	now.dirty_bytes_per_s = s->dirty_bytes_per_s;
	now.rested_s = s->rested_s;
	now.stays = s->stays;
	now.alike = s->alike;
	sched_replace(p->sched, s, &now);
}

void planner_forget_promises(struct planner *p)
{
	while (p->n_promises) {
		const struct planner_promise *last = &p->promises[--p->n_promises];

		memset(p->more[last->host].memory, 0, sizeof(p->more->memory));
		p->more[last->host].vcpus = 0;
		renew_domain(p, last->domain);
	}
}

/* A host that is no longer emptied, or by another task, has another mode or another reason for it. */
static void renew_emptied(struct planner *p)
{
	const struct sched_hosts before = p->emptied;
	bool other = false;

	p->emptied = being_emptied(p->m);
	if (!sched_hosts_count(&before) && !sched_hosts_count(&p->emptied))
		return;
	for (size_t i = 0; i < p->cluster.n_hosts; i++) {
		enum sched_mode was = p->hosts[i].mode;

		if (sched_hosts_has(&before, (int)i) || sched_hosts_has(&p->emptied, (int)i))
			p->hosts[i].mode = mode_of(p, i);
		other |= p->hosts[i].mode != was;
	}
	if (other)
		sched_follow_hosts(p->sched);
}

bool planner_follow(struct planner *p, const struct model *m)
{
	/* The devices that a host has for domains depend on which ones its domains hold. */
	if (m != p->m || !p->layout || p->layout != model_layout(m) || p->devices)
		return false;
	p->all_constraints = planner_constraints_free(p->all_constraints);
	planner_forget_promises(p);
	MODEL_EACH (i, m, MODEL_SET_NEW_TO_PLANNER)
		renew_domain(p, i);
	renew_emptied(p);
	return true;
}

static bool same_domain(const struct sched_domain *a, const struct sched_domain *b)
{
	return a->name == b->name && a->labels == b->labels && a->n_labels == b->n_labels &&
	       a->memory_bytes == b->memory_bytes && a->pages == b->pages && a->vcpus == b->vcpus &&
	       a->host == b->host && a->moving_to == b->moving_to && a->ha == b->ha && a->wanted == b->wanted;
}

static bool same_host(const struct sched_host *a, const struct sched_host *b)
{
	return a->name == b->name && a->labels == b->labels && a->mode == b->mode && a->cpus == b->cpus &&
	       (a->mode == SCHED_ACTIVE || model_is(a->mode_why, b->mode_why)) &&
	       memcmp(a->memory_bytes, b->memory_bytes, sizeof(a->memory_bytes)) == 0;
}

bool planner_equals(const struct planner *a, const struct planner *b)
{
	bool same = a->cluster.n_hosts == b->cluster.n_hosts && a->cluster.n_domains == b->cluster.n_domains &&
		    a->cluster.n_rules == b->cluster.n_rules && a->cluster.policy == b->cluster.policy &&
		    a->cluster.reserve_hosts == b->cluster.reserve_hosts && sched_equals(a->sched, b->sched);

	for (size_t i = 0; same && i < a->cluster.n_hosts; i++)
		same = same_host(&a->hosts[i], &b->hosts[i]) && a->more[i].vcpus == b->more[i].vcpus;
	for (size_t i = 0; same && i < a->cluster.n_domains; i++)
		same = same_domain(&a->domains[i], &b->domains[i]);
	return same;
}
