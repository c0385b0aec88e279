/* Decides which domains start, by priority; which ones free capacity; and which ones must leave a host that has lost a
 * pool. */
#include "clusterd/core/manager/manager_internal.h"
#include "clusterd/core/model/domains/memory_demand.h"
#include "clusterd/core/model/domains/placement.h"
#include "clusterd/core/model/bitset.h"
#include "clusterd/core/model/hosts/host_health.h"
#include "clusterd/core/model/hosts/host_qemu.h"
#include "clusterd/core/sched/sched.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/cluster/ha_defaults.h"
#include "lib/cluster/settings.h"
#include "lib/base/cleanup.h"

#define START_RETRY_MS 60000 /* for a domain that no host could start */
#define CRASH_PAUSE_MS 2000  /* before the second restart in a row; doubled with each restart */
#define CRASH_PAUSE_MAX_MS 60000
#define EVICT_TIMEOUT_MS 60000 /* after which a guest that does not shut down is ended */
#define EVICT_CHOICE_MAX 64    /* domains of a host that are considered for freeing capacity */
#define HOST_BOOT_WAIT_MS                                                                                              \
	30000 /* a host that has just returned may lack a pool, or capacity that other domains still use               \
	       */
#define REASON_AGAIN_MS 5000 /* how often the reasons of a waiting domain are updated if they change constantly */
/* Each pass examines all waiting domains. If this many still wait afterwards, the next pass that a command causes comes
 * a millisecond later for each; otherwise n starts would cost n * n. */
#define REST_FROM_DOMAINS 32
#define REST_MAX_MS 200

/* ---- proposals --------------------------------------------------------------- */

static void propose_domain_placement(struct manager *mgr, const Gantry__Domain *d, const Gantry__Host *h,
				     const char *reason)
{
	Gantry__Command *c;

	if (!manager__may_propose(mgr, "place", d->spec->uuid, d->generation << 8 | d->state))
		return;
	manager__get_pending_decision(mgr, "place", d->spec->uuid)->host = h->node_id;
	c = manager__propose(mgr, "%s goes to %s: %s", d->spec->name, h->name, reason);
	c->body_case = GANTRY__COMMAND__BODY_DOMAIN_PLACE;
	c->domain_place = PB_NEW(Gantry__CmdDomainPlace, gantry__cmd_domain_place__init);
	c->domain_place->generation = d->generation + 1;
	c->domain_place->task_id = d->task_id;
	pb_set_string(&c->domain_place->uuid, d->spec->uuid);
	pb_set_string(&c->domain_place->host, h->name);
	pb_set_string(&c->domain_place->reason, reason);
	pb_set_string(&c->domain_place->confirmation, d->previous_confirmation);
}

/* ---- delays ----------------------------------------------------------------------- */

static void schedule_start_retry(struct manager *mgr, const Gantry__Domain *d)
{
	struct pending *p = manager__get_pending_decision(mgr, "retry", d->spec->uuid);

	p->state = d->generation;
	p->again_ms = mgr->now_ms + START_RETRY_MS;
}

/* A start that failed on all hosts is repeated after a pause. */
static bool is_start_retry_due(struct manager *mgr, const Gantry__Domain *d)
{
	struct pending *p = manager__get_pending_decision(mgr, "retry", d->spec->uuid);

	if (p->state == d->generation)
		return mgr->now_ms >= p->again_ms;
	schedule_start_retry(mgr, d);
	return false;
}

/* The first restart is immediate; each further one follows a longer pause. */
static bool is_in_crash_restart_backoff(struct manager *mgr, const Gantry__Domain *d)
{
	uint64_t pause = CRASH_PAUSE_MS;

	if (d->restart_failures < 2)
		return false;
	for (uint32_t i = 2; i < d->restart_failures && pause < CRASH_PAUSE_MAX_MS; i++)
		pause *= 2;
	if (pause > CRASH_PAUSE_MAX_MS)
		pause = CRASH_PAUSE_MAX_MS;
	return manager__domain_waited_ms(mgr, d, "crash") < pause;
}

/* ---- capacity for more important domains ---------------------------------------------- */

static bool may_preempt_domain(const struct model *m, const Gantry__Domain *victim, const Gantry__Domain *d)
{
	return victim->ha && victim->policy->preemptible && victim->policy->priority < d->policy->priority &&
	       victim->goal != GOAL(STOPPED) && !model_domain_blocking_task(m, victim);
}

static int compare_preemption_order(const void *x, const void *y)
{
	const Gantry__Domain *a = *(const Gantry__Domain *const *)x, *b = *(const Gantry__Domain *const *)y;

	if (a->policy->priority != b->policy->priority)
		return a->policy->priority < b->policy->priority ? -1 : 1;
	if (a->spec->memory_bytes != b->spec->memory_bytes)
		return a->spec->memory_bytes > b->spec->memory_bytes ? -1 : 1;
	return strcmp(a->spec->name, b->spec->name);
}

struct preemption_plan {
	const Gantry__Host *host;
	const Gantry__Domain *victims[EVICT_CHOICE_MAX];
	size_t n; /* 0: the domains that are already being ended there suffice */
};

/* Returns the memory of the domain's page size that the victim would free. */
static uint64_t memory_freed_by_preemption(const struct model *m, const Gantry__Domain *d, const Gantry__Domain *victim)
{
	if (victim->spec->huge_pages != d->spec->huge_pages)
		return 0;
	return memory_demand_on_host(m, model_host(m, victim->host), victim->spec, victim->ballooned);
}

static bool plan_preemption_on_host(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
				    const struct planner_request *request, size_t host, struct preemption_plan *ret)
{
	const Gantry__Host *h = m->state->hosts[host];
	uint64_t memory, needed = memory_demand_on_host(m, h, d->spec, false);
	uint32_t vcpus;
	size_t n = 0, leaving = 0;

	planner_remaining_capacity(manager__get_planner(mgr, m), h, d->spec->huge_pages, &memory, &vcpus);
	*ret = (struct preemption_plan){.host = h};
	for (size_t i = mgr->first_preemptible[host]; i; i = mgr->preemptibles[i - 1].next) {
		const Gantry__Domain *e = mgr->preemptibles[i - 1].domain;

		if (!model_str_empty(e->evicted)) {
			memory += memory_freed_by_preemption(m, d, e);
			vcpus += e->spec->vcpus;
			leaving++;
		} else if (may_preempt_domain(m, e, d) && ret->n < EVICT_CHOICE_MAX) {
			ret->victims[ret->n++] = e;
		}
	}
	if ((!leaving && !ret->n) || !planner_host_lacks_only_capacity(manager__get_planner(mgr, m), d, h, request))
		return false;
	if (needed <= memory && d->spec->vcpus <= vcpus) {
		ret->n = 0;
		return leaving;
	}
	qsort(ret->victims, ret->n, sizeof(*ret->victims), compare_preemption_order);
	for (size_t i = 0; i < ret->n; i++) {
		const Gantry__Domain *e = ret->victims[i];
		bool frees_lacking_memory = needed > memory && memory_freed_by_preemption(m, d, e);

		if (!frees_lacking_memory && d->spec->vcpus <= vcpus)
			continue;
		memory += memory_freed_by_preemption(m, d, e);
		vcpus += e->spec->vcpus;
		ret->victims[n++] = e;
	}
	ret->n = n;
	return needed <= memory && d->spec->vcpus <= vcpus;
}

/* Finds the domains that may free capacity and those that are doing so, once per step. */
static void find_preemptible_domains(struct manager *mgr, const struct model *m)
{
	if (mgr->preemptibles)
		return;
	mgr->preemptibles = mem_alloc(sizeof(*mgr->preemptibles));
	MODEL_EACH (i, m, MODEL_SET_YIELDS) {
		const Gantry__Domain *d = m->state->domains[i];

		if (!*d->host)
			continue;
		mgr->preemptibles =
			mem_realloc(mgr->preemptibles,
				    mem_round_up_array_capacity(mgr->n_preemptibles + 1) * sizeof(*mgr->preemptibles));
		mgr->preemptibles[mgr->n_preemptibles++] = (struct preemptible){.domain = d};
	}
	mgr->first_preemptible = mem_alloc((m->state->n_hosts + 1) * sizeof(*mgr->first_preemptible));
	for (size_t i = mgr->n_preemptibles; i > 0; i--) {
		size_t *first =
			&mgr->first_preemptible[model_host_array_index(m, mgr->preemptibles[i - 1].domain->host)];

		mgr->preemptibles[i - 1].next = *first;
		*first = i;
	}
}

static bool has_preemptible_domains(struct manager *mgr, const struct model *m, const Gantry__Domain *d)
{
	find_preemptible_domains(mgr, m);
	for (size_t i = 0; i < mgr->n_preemptibles; i++)
		if (!model_str_empty(mgr->preemptibles[i].domain->evicted) ||
		    may_preempt_domain(m, mgr->preemptibles[i].domain, d))
			return true;
	return false;
}

/* Prefers ending fewer domains, then less important ones. */
static bool is_better_preemption(const struct preemption_plan *a, const struct preemption_plan *b)
{
	if (a->n != b->n)
		return a->n < b->n;
	return a->n && a->victims[a->n - 1]->policy->priority < b->victims[b->n - 1]->policy->priority;
}

/* Returns true if the domain waits for capacity that others are freeing. */
static bool preempt_for_domain(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
			       const struct planner_request *request)
{
	struct preemption_plan best = {0}, way;
	char reason[2 * LIMIT_NAME_CHARS + 64];

	if (!d->ha || memory_demand_can_fall_back(m, d) || manager__is_ha_disarmed(m) ||
	    !has_preemptible_domains(mgr, m, d))
		return false;
	for (size_t i = 0; i < m->state->n_hosts; i++)
		if (plan_preemption_on_host(mgr, m, d, request, i, &way) &&
		    (!best.host || is_better_preemption(&way, &best)))
			best = way;
	if (!best.host)
		return false;
	snprintf(reason, sizeof(reason),
		 "it is preempted by '%s', which has a higher priority (%u) and finds no capacity elsewhere",
		 d->spec->name, d->policy->priority);
	for (size_t i = 0; i < best.n; i++)
		manager__evict_domain(mgr, best.victims[i], reason, NULL, true);
	/* Reserves the freed capacity for it. */
	planner_allocate_domain(manager__get_planner(mgr, m), d, best.host);
	snprintf(reason, sizeof(reason), "capacity is being freed for it%s%s",
		 manager__has_many_waiting_domains(m) ? "" : " on ",
		 manager__has_many_waiting_domains(m) ? "" : best.host->name);
	manager__propose_wait_reason(mgr, d, reason, true);
	return true;
}

/* Ends guests that should free capacity and do not shut down. */
static void force_overdue_evictions(struct manager *mgr, const struct model *m)
{
	MODEL_EACH (i, m, MODEL_SET_LEADER) {
		const Gantry__Domain *d = m->state->domains[i];

		if (model_str_empty(d->evicted) || d->goal == GOAL(STOPPED) || d->state != DOM(STOPPING) ||
		    manager__is_drain_evicting(m, d))
			continue;
		if (manager__domain_waited_ms(mgr, d, "evicted") >= EVICT_TIMEOUT_MS &&
		    model_str_equal(d->stop_how, "shutdown"))
			manager__evict_domain(mgr, d, d->evicted, NULL, false);
	}
}

/* ---- pools that a host has lost -------------------------------------------------- */

/* Returns the lost pool because of which the domain may be evicted now, or NULL. */
static const char *pool_to_evict_for(const struct model *m, const Gantry__Domain *d)
{
	const Gantry__Task *task = model_domain_blocking_task(m, d);

	if (!d->ha || d->goal == GOAL(STOPPED) || d->state == DOM(STOPPING) || (task && task->kind != KIND(FAILOVER)))
		return NULL;
	return placement_unreachable_pool(m, model_host(m, d->host), d->spec);
}

static const char *pool_eviction_obstacle(const void *data, const struct model *m, const Gantry__Domain *d,
					  const Gantry__Host *h, char *buf, size_t size)
{
	return pool_to_evict_for(m, d) ? NULL : "it stays on its host";
}

/* The domains of a 'together' rule can only leave all at once. */
static void evict_group_on_pool_loss(struct manager *mgr, const struct model *m, const Gantry__Domain *d)
{
	const struct planner_request request = {.with_group = true, .constraint = pool_eviction_obstacle};
	struct planner *planner = manager__get_planner(mgr, m);
	const Gantry__Host *h =
		planner_is_domain_moving(planner, d) ? NULL : planner_choose_host(planner, d, &request, NULL);
	_cleanup_free_ const Gantry__Domain **group = h ? planner_affinity_group(planner, d) : NULL;
	char reason[2 * LIMIT_NAME_CHARS + 32];

	for (size_t i = 0; group && group[i]; i++) {
		const char *lost = pool_to_evict_for(m, group[i]);

		planner_allocate_domain(planner, group[i], h);
		snprintf(reason, sizeof(reason), "%s cannot reach pool %s, and other hosts can", d->host, lost);
		manager__evict_domain(mgr, group[i], reason, lost, false);
	}
}

/* Returns whether other hosts reach the pools that the domain needs. */
static bool other_hosts_reach_pools(const struct manager *mgr, const struct model *m, const Gantry__Domain *d)
{
	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];

		if (manager__is_host_ready(mgr, h) && !placement_unreachable_pool(m, h, d->spec))
			return true;
	}
	return false;
}

/* Returns whether any host that can work reaches the pool. */
static bool is_pool_reachable(const struct manager *mgr, const struct model *m, const char *pool)
{
	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];

		if (!pb_strings_contain(h->lost_pools, h->n_lost_pools, pool) && manager__is_host_ready(mgr, h))
			return true;
	}
	return false;
}

static void evict_domain_on_pool_loss(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
				      const char **unreached)
{
	const char *lost = pool_to_evict_for(m, d);

	if (!lost || model_str_equal(lost, *unreached))
		return;
	if (!other_hosts_reach_pools(mgr, m, d)) {
		/* Otherwise each domain of the cluster would ask each host. */
		*unreached = is_pool_reachable(mgr, m, lost) ? *unreached : lost;
		return;
	}
	if (manager__domain_waited_ms(mgr, d, "pool") >= SETTING(m->state, POOL_TIMEOUT) * 1000)
		evict_group_on_pool_loss(mgr, m, d);
}

/* If a pool is lost on all hosts, its domains stay paused and continue when it returns; otherwise they move to hosts
 * that reach it. Hosts do not notice its return at the same moment. */
static void evict_domains_on_pool_loss(struct manager *mgr, const struct model *m)
{
	struct marks domains = {0};
	const char *unreached = "";

	for (size_t k = 0; SETTING(m->state, POOL_TIMEOUT) && k < mgr->n_watched; k++) {
		const Gantry__Host *h = mgr->watched[k];

		if (!h->n_lost_pools || !model_is_host_ready(h))
			continue;
		MODEL_EACH_ON (i, m, h->name)
			bitset_set(&domains, i);
	}
	for (size_t i = bitset_next_set_bit(&domains, 0); i != SIZE_MAX; i = bitset_next_set_bit(&domains, i + 1))
		evict_domain_on_pool_loss(mgr, m, m->state->domains[i], &unreached);
	bitset_free(&domains);
}

/* ---- domains that were stopped with their host ----------------------------------------- */

/* Returns whether the host had enough time to boot: by the clock and since this leader has seen it; or, if the clock is
 * wrong, only the latter. */
static bool is_host_boot_wait_over(struct manager *mgr, const struct model *m, const Gantry__Domain *d)
{
	uint64_t wait = SETTING(m->state, HOST_RETURN) * 1000;
	uint64_t seen = manager__domain_waited_ms(mgr, d, "return");

	return seen >= wait || (seen >= HA_HOST_BOOT_S * 1000ull && mgr->wall_ms >= d->state_since_ms + wait);
}

static void propose_clearing_next_host(struct manager *mgr, const Gantry__Domain *d)
{
	Gantry__Command *c;

	if (!manager__may_propose(mgr, "next-host", d->spec->uuid, d->generation))
		return;
	c = manager__propose(mgr, "%s cannot start on %s, its next host", d->spec->name, d->next_host);
	c->body_case = GANTRY__COMMAND__BODY_DOMAIN_NEXT_HOST;
	c->domain_next_host = PB_NEW(Gantry__CmdDomainNextHost, gantry__cmd_domain_next_host__init);
	pb_set_string(&c->domain_next_host->domain, d->spec->uuid);
}

/* Starts a domain on any host after it was saved or shut down with its own host, which has not returned. */
static void start_domain_elsewhere(struct manager *mgr, const struct model *m, const Gantry__Domain *d)
{
	struct planner_request request = {.image = model_saved_image_of_domain(m, d)};
	struct buf why = {0};
	const Gantry__Host *h = planner_choose_host(manager__get_planner(mgr, m), d, &request, &why);
	char text[LIMIT_NAME_CHARS + 80];
	Gantry__Command *c;

	buf_free(&why);
	request.host = d->next_host;
	if (h && *d->next_host && !planner_choose_host(manager__get_planner(mgr, m), d, &request, NULL)) {
		propose_clearing_next_host(mgr, d);
		return;
	}
	if (!h)
		manager__wake_any_host_for_domain(mgr, m, d);
	if (!h || !manager__may_propose(mgr, "retry elsewhere", d->spec->uuid, d->generation))
		return;
	snprintf(text, sizeof(text), "%s is not back in time, or is cordoned: the domain starts on another host",
		 d->last_host);
	if (manager__may_repeat_decision(mgr, "note elsewhere", d->spec->uuid, d->generation, NOTE_AGAIN_MS))
		manager__log_event(mgr, WARNING, "domain", d->spec->name, "domain-waits-no-longer", text);
	c = manager__propose(mgr, "%s has waited for %s long enough", d->spec->name, d->last_host);
	c->body_case = GANTRY__COMMAND__BODY_DOMAIN_START;
	c->domain_start = PB_NEW(Gantry__CmdDomainStart, gantry__cmd_domain_start__init);
	pb_set_string(&c->domain_start->domain, d->spec->uuid);
	c->domain_start->paused = request.image && request.image->host_stops && request.image->stays_paused;
}

static int compare_domains_by_last_host_and_order(const void *x, const void *y)
{
	const Gantry__Domain *a = *(const Gantry__Domain *const *)x, *b = *(const Gantry__Domain *const *)y;

	return strcmp(a->last_host, b->last_host)
		       ?: (a->policy->order > b->policy->order) - (a->policy->order < b->policy->order)
		       ?: strcmp(a->spec->name, b->spec->name);
}

/* A drain stops the highest order first, so its wait would end first. */
static void expire_domain_waits_for_host(struct manager *mgr, const struct model *m)
{
	_cleanup_free_ const Gantry__Domain **waiting = NULL;
	const Gantry__Domain *first = NULL;
	size_t n = 0;

	MODEL_EACH (i, m, MODEL_SET_LEADER) {
		if (!manager__waits_for_its_host(m, m->state->domains[i]))
			continue;
		waiting = mem_realloc(waiting, mem_round_up_array_capacity(n + 1) * sizeof(*waiting));
		waiting[n++] = m->state->domains[i];
	}
	if (n)
		qsort(waiting, n, sizeof(*waiting), compare_domains_by_last_host_and_order);
	for (size_t i = 0; i < n; i++) {
		const Gantry__Domain *d = waiting[i];

		if (first && !model_str_equal(first->last_host, d->last_host))
			first = NULL;
		if (!is_host_boot_wait_over(mgr, m, d))
			first = first ?: d->policy->order ? d : NULL;
		else if (!first || first->policy->order == d->policy->order)
			start_domain_elsewhere(mgr, m, d);
	}
}

/* ---- domains that want a host ------------------------------------------------------- */

/* A domain that has found a host. It passes the gate after all waiting domains were examined: until then, one of a
 * lower order may still count as lacking capacity. */
struct ordered_start {
	const Gantry__Domain *domain;
	const Gantry__Host *host;
	char *reason; /* owned; NULL: it was expected to wait, and has none yet */
};

static void place_domain_in_start_order(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
					const Gantry__Host *h, const char *reason, struct ordered_start *ret)
{
	manager__set_lacks_capacity(mgr, d, PENDING_NONE);
	manager__reserve_start_capacity(mgr, m, d, h);
	if (d->policy->order > 1)
		*ret = (struct ordered_start){d, h, reason ? str_dup(reason) : NULL};
	else
		propose_domain_placement(mgr, d, h, reason);
}

/* A domain that starts with its returning host does not lack capacity only because that host is not ready yet. */
static void note_no_host_found(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
			       const struct planner_request *request)
{
	const Gantry__Task *task = model_domain_task(m, d);
	bool expected = d->policy->order && task && task->with_host && !model_str_empty(request->host) &&
			mgr->now_ms - manager__state_entered_at_ms(mgr, "bound", d->spec->uuid, task->id) <
				d->policy->ready_s * 1000ull;

	/* The time keeps the entry from being removed. */
	manager__set_lacks_capacity(mgr, d, expected ? PENDING_NONE : d->generation)->again_ms = mgr->now_ms;
}

/* No host could start the domain, so the score does not matter: tries one host after the other, including one that was
 * away and may have what the others lack. */
static const Gantry__Host *next_start_host_to_try(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
						  struct planner_request request, struct buf *ret_reason)
{
	size_t n = m->state->n_hosts, last = 0;

	while (last < n && !model_str_equal(m->state->hosts[last]->name, d->failed_on))
		last++;
	for (size_t i = 1; i <= n; i++) {
		struct buf why = {0};
		const Gantry__Host *h;

		request.host = m->state->hosts[(last + i) % n]->name;
		h = planner_choose_host(manager__get_planner(mgr, m), d, &request, &why);
		buf_free(&why);
		if (!h)
			continue;
		buf_printf(ret_reason, "%s is the next to try", h->name);
		return h;
	}
	return NULL;
}

/* Returns true if the domain continues to wait for capacity or for others with the same reason. With many waiting
 * domains most end here in each step, without texts about each host. */
static bool domain_still_awaits_placement(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
					  const struct planner_request *request, struct ordered_start *ret)
{
	struct pending *reported = manager__get_pending_decision(mgr, "reported", d->spec->uuid);
	bool same = d->state == DOM(WAITING) && reported->state == d->generation && mgr->now_ms < reported->again_ms;
	const Gantry__Host *h;

	reported->state = d->generation;
	if (!same && !d->policy->order)
		return false;
	h = planner_choose_host(manager__get_planner(mgr, m), d, request, NULL);
	if (h && manager__find_start_blocker(mgr, m, d))
		place_domain_in_start_order(mgr, m, d, h, NULL, ret);
	else if (!h && same)
		note_no_host_found(mgr, m, d, request);
	else
		return false;
	return true;
}

/* Returns whether the domain should not stay with its host, because that is degraded, or emulates it while others have
 * KVM. Other hosts may not have its files. */
static bool should_leave_host(const struct model *m, const Gantry__Domain *d, const char *host)
{
	const Gantry__Host *h = model_host(m, host);

	return h && !manager__domain_uses_local_files(d->spec) &&
	       (host_health_has_fault(h, d->spec, NULL) ||
		(!h->probing && host_qemu_emulates_unasked(h, d->spec) && host_qemu_any_has_kvm(m)));
}

/* Returns the host that the start names. A domain that started only because that host returned is not bound to it
 * forever, because the host may be unable to run it. */
static const char *requested_start_host(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
					const Gantry__Task *task)
{
	uint64_t seen;

	if (!model_task_starts_domain(task) || !task->with_host)
		return model_task_starts_domain(task) ? task->destination : NULL;
	if (should_leave_host(m, d, task->destination))
		return NULL;
	seen = mgr->now_ms - manager__state_entered_at_ms(mgr, "its-host", d->spec->uuid, task->id);
	/* Other hosts may not have its files. */
	return (manager__domain_uses_local_files(d->spec) ? is_host_boot_wait_over(mgr, m, d)
							  : seen >= HOST_BOOT_WAIT_MS)
		       ? NULL
		       : task->destination;
}

/* If the domain started before its new volumes are on two hosts, all of their content would have to be copied later. */
static bool start_waits_for_replica(struct manager *mgr, const struct model *m, const Gantry__Domain *d)
{
	const Gantry__Volume *v = model__find_volume_awaiting_replica(m, d->spec),
			     *grows = model_find_growing_volume(m, d);
	char text[4 * LIMIT_NAME_CHARS];

	if (!v && !grows)
		return false;
	if (grows)
		snprintf(text, sizeof(text), "the replicas of volume %s/%s are being enlarged", grows->pool,
			 grows->name);
	else
		snprintf(text, sizeof(text), "%s is still creating its replica of volume %s/%s", v->replica->host,
			 v->pool, v->name);
	manager__propose_wait_reason(mgr, d, text, true);
	return true;
}

/* A probe takes seconds, but a guest stays emulated until its next boot. */
static bool start_waits_for_kvm(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
				const struct planner_request *request, const Gantry__Host *chosen)
{
	const Gantry__Host *probed = model_str_empty(request->host) && !request->image && !request->disks_only &&
						     host_qemu_emulates_unasked(chosen, d->spec)
					     ? host_qemu_find_kvm_being_probed(m)
					     : NULL;
	char text[2 * LIMIT_NAME_CHARS + 64];

	if (!probed)
		return false;
	snprintf(text, sizeof(text), "%s has no KVM, and the QEMU of %s is being probed", chosen->name, probed->name);
	manager__propose_wait_reason(mgr, d, text, true);
	return true;
}

/* packed: its host by pack_restarting_domains(), or NULL. Sets *ret if the domain has yet to pass the gate. */
static void decide_domain_placement(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
				    const Gantry__Host *packed, struct ordered_start *ret)
{
	const Gantry__Task *task = model_domain_task(m, d);
	struct planner_request request = {
		.host = requested_start_host(mgr, m, d, task),
		.image = model_saved_image_to_restore(m, d),
		.prefer_why = "it ran there before",
		.disks_only = task && task->stays_stopped,
		.to_cordoned = task && task->to_cordoned,
		.keeps_reserve = manager__is_started_by_user(m, d),
		.exclude_why = {"a start has just failed there", "it crashed there too often"}};
	const Gantry__Host *h;
	struct buf reason = {0};

	if (manager__is_ha_disarmed(m) && !manager__is_started_by_user(m, d)) {
		manager__propose_wait_reason(mgr, d, "HA is disarmed ('clusterctl ha arm')", true);
		return;
	}
	if ((d->state == DOM(FAILED) && !is_start_retry_due(mgr, d)) || is_in_crash_restart_backoff(mgr, d) ||
	    start_waits_for_replica(mgr, m, d))
		return;
	if (d->state != DOM(FAILED) && d->start_failures)
		request.exclude[0] = d->failed_on;
	request.exclude[1] = d->crashed_on;
	/* The start order may delay an autostart until it is no longer bound to its host. */
	if (((d->restart_failures && !host_health_is_on_probation(model_host(m, d->last_host))) ||
	     manager__domain_uses_local_files(d->spec) ||
	     (task && task->with_host && model_str_equal(task->destination, d->last_host))) &&
	    !should_leave_host(m, d, d->last_host))
		request.prefer = d->last_host;
	if (packed) {
		request.prefer = packed->name;
		request.prefer_why = "this leaves capacity for the other waiting domains";
	}
	if (d->state == DOM(FAILED) && model_str_empty(request.host))
		h = next_start_host_to_try(mgr, m, d, request, &reason);
	else if (domain_still_awaits_placement(mgr, m, d, &request, ret))
		return;
	else
		h = planner_choose_host(manager__get_planner(mgr, m), d, &request, &reason);
	if (h) {
		if (!start_waits_for_kvm(mgr, m, d, &request, h))
			place_domain_in_start_order(mgr, m, d, h, buf_str(&reason), ret);
	} else if (d->state == DOM(FAILED)) {
		schedule_start_retry(mgr, d);
	} else {
		note_no_host_found(mgr, m, d, &request);
		if (!preempt_for_domain(mgr, m, d, &request)) {
			manager__propose_wait_reason(mgr, d, buf_str(&reason), false);
			manager__get_pending_decision(mgr, "reported", d->spec->uuid)->again_ms =
				mgr->now_ms + REASON_AGAIN_MS;
		}
	}
	buf_free(&reason);
}

static int compare_domains_by_priority(const void *x, const void *y)
{
	const Gantry__Domain *a = *(const Gantry__Domain *const *)x, *b = *(const Gantry__Domain *const *)y;

	if (a->policy->priority != b->policy->priority)
		return a->policy->priority > b->policy->priority ? -1 : 1;
	return strcmp(a->spec->name, b->spec->name);
}

/* Those that have found no capacity do not count, and one with local files returns to its host if that is alive. */
static bool restarts_on_any_host(struct manager *mgr, const struct model *m, const Gantry__Domain *d)
{
	return d->ha && d->state == DOM(WAITING) && !manager__is_started_by_user(m, d) &&
	       (d->task_id || !manager__domain_uses_local_files(d->spec)) &&
	       manager__get_pending_decision(mgr, "no-capacity", d->spec->uuid)->state != d->generation;
}

/* The reserve only guarantees that the domains fit if they are packed. ret gets their hosts if they have to be. */
static void pack_restarting_domains(struct manager *mgr, const struct model *m, const Gantry__Domain **wanting,
				    size_t n, const Gantry__Host **ret)
{
	_cleanup_free_ uint32_t *domains = mem_alloc(n * sizeof(*domains));
	_cleanup_free_ size_t *positions = mem_alloc(n * sizeof(*positions));
	_cleanup_free_ int *hosts = mem_alloc(n * sizeof(*hosts));
	size_t count = 0;

	for (size_t i = 0; i < n; i++) {
		if (!restarts_on_any_host(mgr, m, wanting[i]))
			continue;
		positions[count] = i;
		domains[count++] = (uint32_t)model_domain_array_index(m, wanting[i]->id);
	}
	if (count < 2 || manager__is_ha_disarmed(m) ||
	    !sched_pack_waiting_domains(planner_get_scheduler(manager__get_planner(mgr, m)), domains, count, hosts))
		return;
	for (size_t i = 0; i < count; i++)
		ret[positions[i]] = hosts[i] < 0 ? NULL : m->state->hosts[hosts[i]];
}

/* If there is not enough capacity, domains with higher priority come first, then those that are first by name. */
void manager__place_waiting_domains(struct manager *mgr, const struct model *m)
{
	const Gantry__Domain **wanting = NULL;
	const Gantry__Host **packed = NULL;
	struct ordered_start *ordered = NULL;
	size_t n = 0, left = 0;

	MODEL_EACH (i, m, MODEL_SET_LEADER) {
		const Gantry__Domain *d = m->state->domains[i];

		if (!model_domain_needs_placement(d) || manager__proposed_start_host(mgr, m, d))
			continue;
		wanting = mem_realloc(wanting, mem_round_up_array_capacity(n + 1) * sizeof(*wanting));
		wanting[n++] = d;
	}
	if (n) {
		qsort(wanting, n, sizeof(*wanting), compare_domains_by_priority);
		packed = mem_alloc(n * sizeof(*packed));
		ordered = mem_alloc(n * sizeof(*ordered));
		pack_restarting_domains(mgr, m, wanting, n, packed);
	}
	for (size_t i = 0; i < n; i++)
		decide_domain_placement(mgr, m, wanting[i], packed[i], &ordered[i]);
	for (size_t i = 0; i < n; i++) {
		const struct ordered_start *start = &ordered[i];

		if (start->domain && manager__passes_start_order(mgr, m, start->domain) && start->reason)
			propose_domain_placement(mgr, start->domain, start->host, start->reason);
		free(start->reason);
		left += !manager__proposed_start_host(mgr, m, wanting[i]);
	}
	manager__admit_held_domains(mgr, m);
	free(ordered);
	free(wanting);
	free(packed);
	mgr->rest_until_ms = left < REST_FROM_DOMAINS ? 0 : mgr->now_ms + (left < REST_MAX_MS ? left : REST_MAX_MS);
	if (manager__is_ha_disarmed(m))
		return;
	force_overdue_evictions(mgr, m);
	evict_domains_on_pool_loss(mgr, m);
	expire_domain_waits_for_host(mgr, m);
}
