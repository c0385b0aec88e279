/* The heartbeats of agents without a quorum, as in agent/daemon/host/fence/host_heartbeats.c: to the voters, with
 * delays and losses, and through the shared pool. */
#include <stdlib.h>

#include "tests/sim/sim_agent_internal.h"

/* What travels with a heartbeat and its reply: the other host in the low byte, and the sender's time above it. */
constexpr unsigned HOST_BITS = 8;
static_assert(SIM_HOSTS_MAX < 1 << HOST_BITS);
constexpr uint64_t MISSING_US = 3 * MS * DEADLINE_PEER_HEARTBEAT_MS;

static struct sim_host *other_host(struct sim *s, uint64_t arg)
{
	return &s->host[arg & ((1U << HOST_BITS) - 1)];
}

static void send_between_agents(struct sim *s, struct sim_host *from, struct sim_host *to, sim_fn fn, uint64_t sent_ms)
{
	/* TCP needs both directions. */
	if (agent_is_running(to) && net_reaches(s, from, to) && net_reaches(s, to, from))
		agent_schedule(s, to->agent, sim_random_between(sim_rng(s, RNG_AGENT, from->id), 1 * MS, 150 * MS), fn,
			       sent_ms << HOST_BITS | from->id, nullptr);
}

bool agent_keeps_domains(const struct sim *s, const struct sim_host *h)
{
	const struct sim_agent *a = h->agent;
	struct selffence_guests guests = {};

	if (!agent_is_running(h) || a->hung || h->frozen)
		return false;
	const struct life_host host = {
		.knows_goals = a->has_goals, .fenced = a->fenced, .expelled = selffence_is_expelled(&a->selffence)};
	for (const struct sim_domain *d = a->domains; d; d = d->next)
		domain_life_count_guest(&d->life, &host, replicas_block_writes(d), &guests);
	guests.stranded = heartbeat_log_rules_out_quorum(&a->heard, a->self_fence_goal, h->name, sim_clock_ms(s, h));
	return selffence_keeps_domains(&a->selffence, &guests);
}

static void on_heartbeat_accepted(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct sim_agent *a = h->agent;

	AGENT_EVENT(on_heartbeat_accepted);
	if (a->self_fence_goal && arg >> HOST_BITS <= sim_clock_ms(s, h))
		selffence_on_heartbeat_accepted(&a->selffence, a->self_fence_goal, other_host(s, arg)->id,
						arg >> HOST_BITS);
}

static bool accept_heartbeat(struct sim *s, struct sim_host *h, const struct sim_host *sender)
{
	struct sim_agent *a = h->agent;

	if (!heartbeat_log_accept(&a->heard, a->self_fence_goal, sender->name, sim_clock_ms(s, h)))
		return false;
	a->heard_record_ms = a->heard.accepted_ms;
	return true;
}

static void on_heartbeat(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct sim_host *sender = other_host(s, arg);

	AGENT_EVENT(on_heartbeat);
	if (accept_heartbeat(s, h, sender))
		send_between_agents(s, h, sender, on_heartbeat_accepted, arg >> HOST_BITS);
}

static void send_to_voters(struct sim *s, struct sim_agent *a, uint64_t now_ms)
{
	const Gantry__SelfFenceGoal *goal = a->self_fence_goal;
	bool votes = false;

	for (size_t i = 0; i < goal->n_voters; i++)
		votes |= goal->voters[i]->node_id == a->host->id;
	if (votes)
		selffence_on_heartbeat_accepted(&a->selffence, goal, a->host->id, now_ms);
	for (size_t i = 0; (votes || a->selffence.guarded) && i < goal->n_voters; i++) {
		uint32_t id = goal->voters[i]->node_id;

		if (id == a->host->id)
			continue;
		send_between_agents(s, a->host, &s->host[id], on_heartbeat, now_ms);
		a->missing_until_us[id] = s->now_us + MISSING_US;
	}
}

static void exchange_through_pool(struct sim *s, struct sim_agent *a, bool sends, uint64_t now_ms)
{
	/* As good as a random one, and the agent's random stream stays as it is. */
	uint64_t stamp = sends ? s->now_us << HOST_BITS | a->host->id : 0;
	struct pool_heartbeat own;

	if (!a->self_fence_goal->n_pools || !host_reaches_pool(s, a->host))
		return;
	if (heartbeat_log_fill_pool_heartbeat(&a->heard, stamp, now_ms, &own))
		a->pool_heartbeat = own;
	for (unsigned i = 1; i <= s->o.hosts; i++) {
		const struct sim_host *other = &s->host[i];
		uint64_t sent_ms;

		if (s->now_us >= a->missing_until_us[i] || !other->agent)
			continue;
		sent_ms = heartbeat_log_on_pool_read(&a->heard, a->self_fence_goal, other->name, 0,
						     &other->agent->pool_heartbeat, now_ms);
		if (sent_ms)
			selffence_on_heartbeat_accepted(&a->selffence, a->self_fence_goal, i, sent_ms);
	}
	a->heard_record_ms = a->heard.accepted_ms;
}

void heartbeats_update(struct sim *s, struct sim_agent *a)
{
	uint64_t now_ms = sim_clock_ms(s, a->host);
	bool lacks_quorum = selffence_needs_heartbeats(&a->selffence, now_ms), sends;

	if (!a->self_fence_goal || s->now_us < a->heartbeat_due_us)
		return;
	a->heartbeat_due_us = s->now_us + DEADLINE_PEER_HEARTBEAT_MS * MS;
	sends = lacks_quorum && agent_keeps_domains(s, a->host);
	if (sends)
		send_to_voters(s, a, now_ms);
	for (size_t i = 0; lacks_quorum && i < a->self_fence_goal->n_guarded_workers; i++)
		a->missing_until_us[sim_host_by_name(s, a->self_fence_goal->guarded_workers[i])->id] =
			s->now_us + MISSING_US;
	exchange_through_pool(s, a, sends, now_ms);
}

Gantry__AgentHello *agent_reply_to_hello(struct sim *s, struct sim_host *h, const struct sim_host *sender,
					 const Gantry__AgentHello *hello)
{
	struct sim_agent *a = h->agent;
	Gantry__AgentHello *reply;

	if (a->hung)
		return nullptr;
	reply = PB_NEW(Gantry__AgentHello, gantry__agent_hello__init);
	reply->keeps_domains = agent_keeps_domains(s, h);
	if (!hello)
		return reply;
	reply->sent_ms = hello->sent_ms;
	reply->heartbeat = hello->heartbeat && accept_heartbeat(s, h, sender);
	if (!hello->n_missing)
		return reply;
	reply->heard = heartbeat_log_to_message(&a->heard, sim_clock_ms(s, h));
	for (unsigned i = 1; i <= s->o.hosts; i++)
		if (pb_strings_contain(hello->missing, hello->n_missing, s->host[i].name))
			a->missing_until_us[i] = s->now_us + MISSING_US;
	return reply;
}
