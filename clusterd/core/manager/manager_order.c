/* The start order: the gate that every start passes, whatever has caused it. A domain waits while one of a lower order
 * is on its way to being ready. Each such wait has a limit. */
#include <stdio.h>

#include "clusterd/core/manager/manager_internal.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/settings.h"

#define CLOCK_MARGIN_MS 60000 /* between the proposer of a report and this leader */
#define HELD_REPORT_MS 10000  /* for the report that a held domain has ended; a migration may delay it */

static bool has_waited(struct manager *mgr, const char *kind, const Gantry__Domain *d, uint64_t ms)
{
	return manager__domain_waited_ms(mgr, d, kind) >= ms;
}

/* After a cold start the hosts return one by one. Until then the model has their domains as running, or as stopped. */
static bool awaits_host_after_cold_start(const struct manager *mgr, const struct model *m, const Gantry__Domain *d)
{
	if (mgr->now_ms - (mgr->formed_ms ?: mgr->began_ms) >= d->policy->ready_s * 1000ull)
		return false;
	return manager__waits_for_its_host(m, d) ||
	       (d->spec->autostart && d->ended_by_host && d->state == DOM(STOPPED)) ||
	       (d->state == DOM(RUNNING) && !manager__is_host_ready(mgr, model_host(m, d->host)));
}

/* Returns whether the domain has probably ended with its host, although the model does not know that yet. */
static bool is_run_in_doubt(struct manager *mgr, const struct model *m, const Gantry__Domain *d)
{
	const Gantry__Host *h = model_host(m, d->host);
	uint64_t limit_ms = d->policy->ready_s * 1000ull;

	if (h->boot_in_doubt && !manager__is_host_alive(mgr, h))
		limit_ms += SETTING(m->state, HOST_BOOT_WAIT) * 1000;
	else if (!h->boot_in_doubt && h->state == HOST(ONLINE))
		return false;
	/* A host that has been lost for long does not delay each further start. */
	return (h->state == HOST(ONLINE) || mgr->wall_ms < h->state_since_ms + limit_ms) &&
	       !has_waited(mgr, "doubt", d, limit_ms);
}

/* Returns whether a running domain still delays those after it: until it is ready, plus its delay. */
static bool is_in_startup_delay(struct manager *mgr, const Gantry__Domain *d)
{
	uint64_t delay_ms = d->policy->delay_s * 1000ull, limit_ms = d->policy->ready_s * 1000ull;
	uint64_t since = manager__state_entered_at_ms(mgr, "order", d->spec->uuid, d->generation << 1 | d->ready),
		 waited = mgr->now_ms - since;

	if (!d->ready)
		return waited < limit_ms &&
		       mgr->wall_ms < d->state_since_ms + limit_ms + 2 * delay_ms + CLOCK_MARGIN_MS;
	return waited < delay_ms && mgr->wall_ms < d->ready_ms + delay_ms;
}

static bool starts_no_guest(const struct model *m, const Gantry__Domain *d)
{
	const Gantry__Task *task = model_domain_task(m, d);

	return task && task->stays_stopped;
}

/* Returns whether the domain is still starting. One that has failed or finds no capacity is not. */
static bool domain_blocks_start_order(struct manager *mgr, const struct model *m, const Gantry__Domain *d)
{
	if (awaits_host_after_cold_start(mgr, m, d))
		return true;
	if (d->goal == GOAL(STOPPED) || starts_no_guest(m, d))
		return false;
	if (d->start_held && manager__is_host_ready(mgr, model_host(m, d->host)))
		return true;
	switch (d->state) {
	case DOM(STARTING):
		/* It may be waiting for capacity in a full pool. */
		return is_run_in_doubt(mgr, m, d) || !has_waited(mgr, "starting", d, d->policy->ready_s * 1000ull);
	case DOM(RUNNING):
		return is_run_in_doubt(mgr, m, d) || is_in_startup_delay(mgr, d);
	case DOM(WAITING):
		return (!manager__is_ha_disarmed(m) || manager__is_started_by_user(m, d)) &&
		       manager__get_pending_decision(mgr, "no-capacity", d->spec->uuid)->state != d->generation;
	default:
		return false;
	}
}

/* Keeps the answer for the rest of the step, because each waiting domain needs it. */
static bool domain_blocks_start_order_cached(struct manager *mgr, const struct model *m, size_t i)
{
	const Gantry__Domain *e = m->state->domains[i];

	if (!*e->host)
		return domain_blocks_start_order(mgr, m, e);
	if (!mgr->first)
		mgr->first = mem_alloc(m->state->n_domains);
	if (!mgr->first[i])
		mgr->first[i] = domain_blocks_start_order(mgr, m, e) ? 2 : 1;
	return mgr->first[i] == 2;
}

static const Gantry__Domain *find_start_order_blocker(struct manager *mgr, const struct model *m, uint32_t order)
{
	const Gantry__Domain *first = NULL;

	MODEL_EACH (i, m, MODEL_SET_ORDER) {
		const Gantry__Domain *e = m->state->domains[i];

		if (e->policy->order && e->policy->order < order && domain_blocks_start_order_cached(mgr, m, i) &&
		    (!first || e->policy->order < first->policy->order))
			first = e;
	}
	return first;
}

/* All domains of one order wait for the same one, until manager__set_lacks_capacity() changes that. */
const Gantry__Domain *manager__find_start_blocker(struct manager *mgr, const struct model *m, const Gantry__Domain *d)
{
	const Gantry__Domain *first;

	if (!d->policy->order || starts_no_guest(m, d))
		return NULL;
	for (size_t i = 0; i < mgr->n_awaited; i++)
		if (mgr->awaited[i].order == d->policy->order)
			return mgr->awaited[i].first;
	first = find_start_order_blocker(mgr, m, d->policy->order);
	if (mgr->n_awaited < ARRAY_SIZE(mgr->awaited)) {
		mgr->awaited[mgr->n_awaited].order = d->policy->order;
		mgr->awaited[mgr->n_awaited++].first = first;
	}
	return first;
}

struct pending *manager__set_lacks_capacity(struct manager *mgr, const Gantry__Domain *d, uint64_t state)
{
	struct pending *p = manager__get_pending_decision(mgr, "no-capacity", d->spec->uuid);

	if (p->state != state)
		mgr->n_awaited = 0;
	p->state = state;
	return p;
}

bool manager__passes_start_order(struct manager *mgr, const struct model *m, const Gantry__Domain *d)
{
	const Gantry__Domain *first = manager__find_start_blocker(mgr, m, d);
	char text[LIMIT_NAME_CHARS + 64];

	if (!first)
		return true;
	if (manager__has_many_waiting_domains(m))
		snprintf(text, sizeof(text), "start order %u: domains of a lower order come first and are not ready",
			 d->policy->order);
	else
		snprintf(text, sizeof(text), "start order %u: '%s' (order %u) comes first and is not ready",
			 d->policy->order, first->spec->name, first->policy->order);
	manager__propose_wait_reason(mgr, d, text, true);
	return false;
}

void manager__admit_held_domains(struct manager *mgr, const struct model *m)
{
	MODEL_EACH (i, m, MODEL_SET_LEADER) {
		const Gantry__Domain *d = m->state->domains[i];
		Gantry__Command *c;

		/* While the model has its former run, an admitted domain would seem to have been running for long. */
		if (!d->start_held || (d->state != DOM(STARTING) && !has_waited(mgr, "held", d, HELD_REPORT_MS)) ||
		    !manager__passes_start_order(mgr, m, d) ||
		    !manager__may_propose(mgr, "admit", d->spec->uuid, d->generation))
			continue;
		c = manager__propose(mgr, "%s starts again on %s, which has rebooted", d->spec->name, d->host);
		c->body_case = GANTRY__COMMAND__BODY_DOMAIN_ADMIT;
		c->domain_admit = PB_NEW(Gantry__CmdDomainAdmit, gantry__cmd_domain_admit__init);
		c->domain_admit->generation = d->generation;
		pb_set_string(&c->domain_admit->uuid, d->spec->uuid);
	}
}
