/* What the manager knows of a host: whether it is alive, and how far its fencing is. */
#include <stdio.h>
#include <stdlib.h>

#include "clusterd/core/manager/manager_internal.h"

int manager__compare_node_ids(const void *a, const void *b)
{
	uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

	return x < y ? -1 : x > y;
}

bool manager__contains_node_id(const uint32_t *ids, size_t n, uint32_t id)
{
	return n && bsearch(&id, ids, n, sizeof(*ids), manager__compare_node_ids);
}

bool manager__is_host_in_membership(const struct manager *mgr, const Gantry__Host *h)
{
	return manager__contains_node_id(mgr->members, mgr->n_members, h->node_id) || MUTANT(placed_on_absent);
}

bool manager__is_host_ready(const struct manager *mgr, const Gantry__Host *h)
{
	return h->state == HOST(ONLINE) && h->agent_connected && manager__is_host_in_membership(mgr, h);
}

bool manager__is_worker_silent(const struct manager *mgr, const Gantry__Host *h)
{
	return h->worker && !manager__is_host_in_membership(mgr, h) &&
	       !manager__contains_node_id(mgr->answering, mgr->n_answering, h->node_id);
}

bool manager__was_host_seen(const struct manager *mgr, const Gantry__Host *h)
{
	return manager__contains_node_id(mgr->seen, mgr->n_seen, h->node_id);
}

const char *manager__host_loss_reason(const Gantry__Host *h)
{
	return h->worker ? "no member has contact with it" : "it left the corosync membership";
}

static void queue_host_state_command(struct manager *mgr, const Gantry__Host *h, Gantry__HostState to,
				     const char *reason, const char *confirmation)
{
	Gantry__Command *c;

	c = manager__propose(mgr, "%s %s: %s", h->name,
			     to == HOST(DEAD) && !model_is_host_in_standby(h) ? "is confirmed dead"
									      : model_host_state_string(to),
			     reason);
	c->body_case = GANTRY__COMMAND__BODY_HOST_STATE;
	c->host_state = PB_NEW(Gantry__CmdHostState, gantry__cmd_host_state__init);
	c->host_state->state = to;
	c->host_state->incarnation = h->incarnation + (to == HOST(ONLINE));
	pb_set_string(&c->host_state->name, h->name);
	pb_set_string(&c->host_state->reason, reason);
	pb_set_string(&c->host_state->confirmation, confirmation);
	if (to == HOST(DEAD))
		c->host_state->confirmed_by = manager__get_fence_state(mgr, h)->confirmed_by;
}

bool manager__propose_host_state(struct manager *mgr, const Gantry__Host *h, Gantry__HostState to, const char *reason,
				 const char *confirmation)
{
	/* DEAD only follows FENCING, so a lost host that is off takes both steps at once. */
	bool both = h->state == HOST(LOST) && to == HOST(DEAD);

	if (!manager__may_propose(mgr, "host", h->name,
				  (both ? HOST(FENCING) : h->state) << 8 | to | h->incarnation << 16))
		return false;
	if (both)
		queue_host_state_command(mgr, h, HOST(FENCING), manager__host_loss_reason(h), "");
	queue_host_state_command(mgr, h, to, reason, confirmation);
	return true;
}

void manager__propose_fence_power_on(struct manager *mgr, const Gantry__Host *h, bool done, const char *failure)
{
	Gantry__Command *c = manager__propose(mgr, "%s %s", h->name,
					      !done	 ? "was on until it was fenced"
					      : *failure ? "could not be switched on"
							 : "is on again");

	c->body_case = GANTRY__COMMAND__BODY_FENCE_POWER_ON;
	c->fence_power_on = PB_NEW(Gantry__CmdFencePowerOn, gantry__cmd_fence_power_on__init);
	c->fence_power_on->incarnation = h->incarnation;
	c->fence_power_on->done = done;
	pb_set_string(&c->fence_power_on->host, h->name);
	pb_set_string(&c->fence_power_on->failure, failure);
}

static int compare_fence_states(const void *name, const void *f)
{
	return strcmp(name, ((const struct fence_state *)f)->host);
}

static struct fence_state *add_fence_state(struct manager *mgr, const Gantry__Host *h)
{
	struct fence_state *f;

	mgr->fences = mem_realloc(mgr->fences, mem_round_up_array_capacity(mgr->n_fences + 1) * sizeof(*mgr->fences));
	for (f = &mgr->fences[mgr->n_fences++]; f > mgr->fences && compare_fence_states(h->name, f - 1) < 0; f--)
		f[0] = f[-1];
	*f = (struct fence_state){.node_id = h->node_id, .incarnation = h->incarnation};
	snprintf(f->host, sizeof(f->host), "%s", h->name);
	return f;
}

static struct fence_state *find_fence_state(const struct manager *mgr, const char *host)
{
	if (!mgr->n_fences)
		return NULL;
	return bsearch(host, mgr->fences, mgr->n_fences, sizeof(*mgr->fences), compare_fence_states);
}

static bool is_current_fence_state(const struct fence_state *f, const Gantry__Host *h)
{
	return f->node_id == h->node_id && f->incarnation == h->incarnation;
}

struct fence_state *manager__get_fence_state(struct manager *mgr, const Gantry__Host *h)
{
	struct fence_state *f = find_fence_state(mgr, h->name) ?: add_fence_state(mgr, h);

	if (is_current_fence_state(f, h))
		return f;
	/* Discards what was known of an earlier incarnation, but waits for a run in progress. */
	f->confirmed = false;
	if (!f->sequence.running) {
		f->node_id = h->node_id;
		f->incarnation = h->incarnation;
		f->sequence = (struct fence_sequence){0};
		f->wakes = 0;
		f->lost_ms = 0;
		f->powered_on = false;
	}
	return f;
}

struct fence_state *manager__fence_state_of_result(struct manager *mgr, const struct model *m, const char *host,
						   bool ended)
{
	const Gantry__Host *h = model_host(m, host);
	struct fence_state *f = h ? manager__get_fence_state(mgr, h) : find_fence_state(mgr, host);

	if (!f || (h && is_current_fence_state(f, h)))
		return f;
	if (ended)
		f->sequence.running = FENCE_STEP_NONE;
	return NULL;
}

const struct manager_returning *manager__find_returning_host(const struct manager *mgr, const Gantry__Host *h)
{
	for (size_t i = 0; i < mgr->n_returning; i++)
		if (mgr->returning[i].node_id == h->node_id)
			return mgr->now_ms < mgr->returning[i].until_ms ? &mgr->returning[i] : NULL;
	return NULL;
}

bool manager__is_host_alive(const struct manager *mgr, const Gantry__Host *h)
{
	return manager__find_returning_host(mgr, h) ||
	       manager__contains_node_id(mgr->members, mgr->n_members, h->node_id) ||
	       manager__contains_node_id(mgr->nodes, mgr->n_nodes, h->node_id);
}

bool manager__is_idle_in_maintenance(const struct model *m, const Gantry__Host *h)
{
	if (h->mode != GANTRY__HOST_MODE__HOST_MODE_MAINTENANCE || !model_is_host_drained(m, h))
		return false;
	MODEL_EACH (i, m, MODEL_SET_VOLUMES)
		if (model_volume_is_busy(m->state->volumes[i]) && model_str_equal(m->state->volumes[i]->host, h->name))
			return false;
	for (size_t i = 0; i < m->state->n_networks; i++)
		if (model_str_equal(m->state->networks[i]->gateway, h->name))
			return false;
	return true;
}

bool manager__is_down_for_maintenance(const struct model *m, const Gantry__Host *h)
{
	return h->state == HOST(LOST) && manager__is_idle_in_maintenance(m, h);
}
