/* The planner's answers about one domain, the reserve and rules. Constraints that only the model knows (pools, ISO
 * images, CPUs, saved images) are determined for the domain in question. */
#include "clusterd/core/manager/planner_internal.h"

#include <inttypes.h>
#include <stdio.h>

#include "clusterd/core/manager/planner_constraints.h"
#include "clusterd/core/model/domains/device_choice.h"
#include "clusterd/core/model/domains/placement.h"
#include "clusterd/core/model/migrations/migrations_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/cleanup.h"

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
		why = request->copies_follow ? placement_move_hindrance(m, on, d->spec, buf, PLANNER_WHY_MAX)
					     : placement_hindrance(m, on, d->spec, buf, PLANNER_WHY_MAX);
	if (!why && !request->disks_only)
		why = devices_obstacle(m, on, d->spec, buf, PLANNER_WHY_MAX);
	if (!why && request->image)
		why = placement_image_obstacle(m, request->image, d->spec, h, buf, PLANNER_WHY_MAX);
	if (!why && request->live)
		why = model_migration_unlike(m, h, d, buf, PLANNER_WHY_MAX);
	if (!why && request->constraint)
		why = request->constraint(request->constraint_data, m, h, buf, PLANNER_WHY_MAX);
	return why;
}

bool planner__constraint(void *data, size_t domain, int host, bool runs, char *why, size_t size)
{
	static const struct planner_request plain = {0};
	struct planner *p = data;
	const Gantry__Host *h = p->m->state->hosts[host];
	char text[PLANNER_WHY_MAX];
	const char *found = NULL;

	if (p->request)
		found = constraint(p->m, p->asked, h, p->request, text);
	else if (domain == p->m->state->n_domains)
		found = constraint(p->m, p->newcomer, h, &plain, text);
	else if (p->all_constraints)
		return planner_constraints_keep_from(p->all_constraints, domain, (size_t)host, runs, why, size);
	if (found && why)
		snprintf(why, size, "%s", found);
	return found;
}

/* Applies the request to the planner's copy of the domain until question_close(). */
static struct sched_domain question_open(struct planner *p, const Gantry__Domain *d,
					 const struct planner_request *request)
{
	size_t i = model_domain_position(p->m, d->id);
	struct sched_domain *s = &p->domains[i], before = *s;

	s->disks_only = request->disks_only;
	if (request->disks_only || request->roomless)
		s->memory_bytes = s->vcpus = 0;
	s->n_devices = request->disks_only ? 0 : s->n_devices;
	if (request->to_cordoned)
		planner__open_cordoned(p, true);
	p->asked = d;
	p->request = request;
	return before;
}

static void question_close(struct planner *p, const Gantry__Domain *d, const struct planner_request *request,
			   const struct sched_domain *before)
{
	p->domains[model_domain_position(p->m, d->id)] = *before;
	p->request = NULL;
	if (request->to_cordoned)
		planner__open_cordoned(p, false);
}

/* Returns the requested host, the preferred one or the best one, in this order. results: one per host, or NULL, which
 * is much faster. */
static int ask(struct planner *p, const Gantry__Domain *d, const struct planner_request *request,
	       struct sched_result *results)
{
	size_t i = model_domain_position(p->m, d->id);
	const struct sched_domain before = question_open(p, d, request);
	int named = planner__position(p->m, model_empty(request->host) ? request->prefer : request->host),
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
	char text[PLANNER_WHY_MAX];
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
	int wanted = planner__position(p->m, request->host);

	if (model_empty(request->host) && p->cluster.n_hosts > PLANNER_REASONS_MAX && lacks_room(p)) {
		buf_printf(ret,
			   "no host that may take it has room for its %" PRIu64
			   " MiB and %u vCPUs ('clusterctl plan start %s' has each host's reason)",
			   d->spec->memory_bytes >> 20, d->spec->vcpus, d->spec->name);
		return;
	}
	if (wanted >= 0)
		add_reason(p, d, (size_t)wanted, ret);
	for (size_t i = 0; model_empty(request->host) && i < p->cluster.n_hosts && i < LIMIT_HOST_REASONS; i++)
		add_reason(p, d, i, ret);
	if (model_empty(request->host) && p->cluster.n_hosts > LIMIT_HOST_REASONS)
		buf_printf(ret, "; and %zu more hosts ('clusterctl plan start %s' has each host's reason)",
			   p->cluster.n_hosts - LIMIT_HOST_REASONS, d->spec->name);
	if (!ret->len)
		buf_printf(ret, "the cluster has no such host");
}

/* Returns whether the reason for a choice counts the possible hosts. In a large cluster that would cost more than the
 * choice, which only examines the hosts that could be the best one. */
static bool judges_all(const struct planner *p)
{
	return p->cluster.n_hosts <= LIMIT_HOST_REASONS;
}

static void describe_best(const struct planner *p, const Gantry__Domain *d, const Gantry__Host *h,
			  const struct planner_request *request, struct buf *ret)
{
	unsigned fitting = 0;
	uint64_t memory;
	uint32_t vcpus;

	planner_room(p, h, d->spec->huge_pages, &memory, &vcpus);
	if (!request->disks_only)
		memory -= memory < d->spec->memory_bytes ? memory : d->spec->memory_bytes;
	buf_printf(ret, "%s suits it best", h->name);
	for (size_t i = 0; judges_all(p) && i < p->cluster.n_hosts; i++)
		fitting += !p->results[i].filter;
	if (judges_all(p))
		buf_printf(ret, " of %u host%s with room", fitting, fitting == 1 ? "" : "s");
	buf_printf(ret, " (%" PRIu64 " MiB are free there after it)", memory >> 20);
}

/* Returns the best host that leaves the reserve intact and that the request allows. */
static int best_for_reserve(struct planner *p, const Gantry__Domain *d, struct planner_request request, int best)
{
	bool reserve;
	int kept;

	if (!p->cluster.reserve_hosts || best < 0)
		return best;
	kept = sched_admit(planner_sched(p), model_domain_position(p->m, d->id), &reserve);
	if (kept < 0 || kept == best)
		return best;
	request.host = p->hosts[kept].name;
	return ask(p, d, &request, NULL) >= 0 ? kept : best;
}

const Gantry__Host *planner_choose(struct planner *p, const Gantry__Domain *d, const struct planner_request *request,
				   struct buf *ret_reason)
{
	int best = ask(p, d, request, ret_reason && judges_all(p) ? p->results : NULL);
	const Gantry__Host *h;
	struct buf why = {0};

	if (request->keeps_reserve && ret_reason && model_empty(request->host) &&
	    best != planner__position(p->m, request->prefer))
		best = best_for_reserve(p, d, *request, best);
	h = best < 0 ? NULL : p->m->state->hosts[best];
	if (!ret_reason)
		return h;
	if (!h) {
		if (!judges_all(p))
			ask(p, d, request, p->results);
		add_reasons(p, d, request, &why);
		buf_printf(ret_reason, "%s", buf_str(&why));
		buf_free(&why);
	} else if (!model_empty(request->host)) {
		buf_printf(ret_reason, "%s was asked for", h->name);
	} else if (best == planner__position(p->m, request->prefer)) {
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
	uint32_t lost = n ? gaps[0].lost.n : 0;

	buf_printf(ret, "if ");
	for (uint32_t k = 0; k < lost; k++)
		buf_printf(ret, "%s%s", k ? " and " : "", p->hosts[gaps[0].lost.hosts[k]].name);
	buf_printf(ret, "%s failed, ", lost ? "" : "nothing");
	for (size_t k = 0; k < n && k < GAPS_TOLD; k++)
		buf_printf(ret, "%s%s", k ? ", " : "", p->domains[gaps[k].domain].name);
	if (n > GAPS_TOLD)
		buf_printf(ret, " and %zu more", n - GAPS_TOLD);
	buf_printf(ret, " would have no place");
}

bool planner_breaks_reserve(struct planner *p, const Gantry__Domain *d, const char *host, struct buf *ret_refusal)
{
	size_t n = p->m->state->n_domains, i = p->cluster.n_domains > n ? n : model_domain_position(p->m, d->id);
	struct sched *s = planner_sched(p);
	int wanted = planner__position(p->m, host), best;
	bool breaks = false;

	if (!p->cluster.reserve_hosts)
		return false;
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
	int i = planner__position(p->m, h->name);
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
	struct planner *p = planner__new_with_rule(m, at < m->state->n_rules ? NULL : rule);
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
	if (p->all_constraints)
		return p->sched;
	p->all_constraints = planner_constraints_new(p->m);
	for (size_t i = 0; i < p->m->state->n_domains; i++) {
		p->domains[i].alike = planner_constraints_alike(p->all_constraints, i);
		p->domains[i].stays =
			planner_constraints_stays(p->m, p->m->state->domains[i], &p->domains[i], p->wall_ms);
	}
	return p->sched;
}

/* ---- room --------------------------------------------------------------------------- */

void planner_promise(struct planner *p, const Gantry__Domain *d, const Gantry__Host *h)
{
	size_t i = model_domain_position(p->m, d->id);
	int to = planner__position(p->m, h->name);
	struct sched_domain *s = &p->domains[i];

	p->promises = mem_realloc(p->promises, mem_room(p->n_promises + 1) * sizeof(*p->promises));
	p->promises[p->n_promises++] = (struct planner_promise){i, to};
	p->more[to].memory[s->pages] += s->memory_bytes;
	p->more[to].vcpus += s->vcpus;
	if (s->host < 0)
		s->host = to;
	else
		s->moving_to = to;
	sched_follow(p->sched, i);
}

void planner_room(const struct planner *p, const Gantry__Host *h, Gantry__HugePages pages, uint64_t *ret_memory,
		  uint32_t *ret_vcpus)
{
	int i = planner__position(p->m, h->name);
	uint64_t memory = p->more[i].memory[planner__pages(pages)];
	uint32_t vcpus = p->more[i].vcpus;

	placement_room(p->m, h, pages, ret_memory, ret_vcpus);
	*ret_memory -= *ret_memory < memory ? *ret_memory : memory;
	*ret_vcpus -= *ret_vcpus < vcpus ? *ret_vcpus : vcpus;
}
