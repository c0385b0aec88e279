/* Asks the voters' agents what they have heard of the hosts that corosync has lost (docs/internals/self-fence.md). A
 * host whose heartbeats arrive anywhere keeps its domains, and is not fenced. A watchdog's timeout counts only if most
 * voters have accepted none of them during it. */
#include "clusterd/core/member/node_internal.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/deadlines.h"
#include "lib/cluster/feature_level.h"
#include "lib/cluster/host/node_ids.h"

/* A heartbeat shows for so long that its host lives. Pools are slower than the network. */
constexpr uint64_t NETWORK_VALID_MS = DEADLINE_HEARD_MS;
constexpr uint64_t STORAGE_VALID_MS = 2ULL * DEADLINE_HEARD_MS;
/* A reply counts for so long: the next one may know that the host has stopped. */
constexpr uint64_t REPLY_VALID_MS = 3ULL * DEADLINE_PEER_HEARTBEAT_MS;
/* How long the result of a timeout waits for the voters. */
constexpr uint64_t VERDICT_MS = 10ULL * DEADLINE_PEER_HEARTBEAT_MS;

static bool is_host_missing(const struct node *n, const Gantry__Host *h)
{
	if (h->state != GANTRY__HOST_STATE__HOST_STATE_ONLINE && h->state != GANTRY__HOST_STATE__HOST_STATE_LOST &&
	    h->state != GANTRY__HOST_STATE__HOST_STATE_FENCING)
		return false;
	if (h->worker)
		return n->lead.manager && node__is_worker_silent(n, h->node_id);
	return !node_ids_contain(n->ring, n->n_ring, h->node_id);
}

static void probe_agent(struct node *n, const Gantry__Host *h, const Gantry__AgentHello *hello)
{
	node__emit_action(
		n, &(struct node_action){.type = NODE_ACTION_PROBE_AGENT, .u.probe = {.host = h, .hello = hello}});
}

static bool may_await_host(const struct node *n, const Gantry__Host *h)
{
	return h && is_host_missing(n, h) && model_host_may_stay_away(&n->model, h);
}

/* The voters in the ring get the query. While its own agent is silent this host greets the others, too: their replies
 * stand for their heartbeats. stands_in: it sends that agent's heartbeats, because its guests still run. */
static void probe_other_voters(struct node *n, Gantry__AgentHello *query, bool agent_is_silent, bool stands_in)
{
	const Gantry__ClusterModel *s = n->model.state;
	Gantry__AgentHello greeting = GANTRY__AGENT_HELLO__INIT;

	query->heartbeat = greeting.heartbeat = stands_in;
	for (size_t i = 0; i < s->n_voters; i++) {
		const Gantry__Host *voter = model_host_by_node_id(&n->model, s->voters[i]);

		if (!voter || voter->node_id == n->node_id)
			continue;
		if (query->n_missing && node_ids_contain(n->ring, n->n_ring, voter->node_id))
			probe_agent(n, voter, query);
		else if (agent_is_silent)
			probe_agent(n, voter, &greeting);
	}
}

/* Returns whether a missing voter has domains, and no agent runs that could accept its heartbeats. */
static bool would_miss_heartbeats(const struct node *n)
{
	const Gantry__ClusterModel *s = n->model.state;

	if (n->agent.connected)
		return false;
	for (size_t i = 0; i < LIMIT_MEMBERS; i++)
		if (n->heartbeats.replies[i].heard && n->now_ms < n->heartbeats.replies[i].received_ms + REPLY_VALID_MS)
			return false;
	for (size_t i = 0; i < s->n_voters; i++) {
		const Gantry__Host *voter = model_host_by_node_id(&n->model, s->voters[i]);

		if (may_await_host(n, voter) && model_next_domain_on_host(&n->model, voter->name, 0) != SIZE_MAX)
			return true;
	}
	return false;
}

void node__query_heartbeats(struct node *n)
{
	const Gantry__ClusterModel *s = n->model.state;
	Gantry__AgentHello hello = GANTRY__AGENT_HELLO__INIT;
	struct node_heartbeats *b = &n->heartbeats;
	struct clog_status st;
	bool missed_before = b->missed;

	if (n->stopped || n->now_ms < b->due_ms || model_feature_level(&n->model) < LEVEL_1_1)
		return;
	b->due_ms = n->now_ms + DEADLINE_PEER_HEARTBEAT_MS;
	node_clog_status(n, &st);
	/* Any member may have to lead or to break a tie next, but a follower leaves this to its leader. */
	bool follows = node_is_caught_up(n) && st.leader != n->node_id;
	b->missed = false;
	for (size_t i = 0; !follows && n->n_ring && i < s->n_hosts; i++) {
		if (!is_host_missing(n, s->hosts[i]))
			continue;
		b->missed = true;
		/* A host that is off has failed over before the second turn, and the pools are left to that. */
		if (missed_before)
			PB_APPEND(&hello, missing, s->hosts[i]->name);
	}
	hello.sent_ms = n->now_ms;

	const Gantry__Host *own = model_host(&n->model, n->host);
	bool may_stand_in = !n->worker && n->agent.runs_guests && !node_is_quorate(n);
	if (own && (may_stand_in || hello.n_missing))
		probe_agent(n, own, &hello);
	else
		b->agent_replied_ms = n->now_ms;
	bool agent_is_silent = n->now_ms >= b->agent_replied_ms + REPLY_VALID_MS;
	probe_other_voters(n, &hello, agent_is_silent, may_stand_in && agent_is_silent);
	if (hello.n_missing && agent_is_silent && would_miss_heartbeats(n))
		n->deaf_ms = n->now_ms;
	free(hello.missing);
}

/* Returns until when the heartbeat shows that its host keeps its domains. */
static uint64_t valid_until_ms(const Gantry__HeardHost *heard, uint64_t received_ms)
{
	uint64_t valid_ms = heard->by_storage ? STORAGE_VALID_MS : NETWORK_VALID_MS;

	if (heard->age_ms >= valid_ms)
		return 0;
	return received_ms + (valid_ms - heard->age_ms < REPLY_VALID_MS ? valid_ms - heard->age_ms : REPLY_VALID_MS);
}

uint64_t node__host_heard_until_ms(const struct node *n, const Gantry__Host *h)
{
	uint64_t newest_ms = 0;

	if (!may_await_host(n, h))
		return 0;
	for (size_t i = 0; i < LIMIT_MEMBERS; i++) {
		const struct node_heard_hosts *reply = &n->heartbeats.replies[i];

		for (size_t k = 0; reply->heard && k < reply->heard->n_hosts; k++) {
			uint64_t until_ms = valid_until_ms(reply->heard->hosts[k], reply->received_ms);

			if (until_ms > newest_ms && strcmp(reply->heard->hosts[k]->name, h->name) == 0)
				newest_ms = until_ms;
		}
	}
	return newest_ms > n->now_ms ? newest_ms : 0;
}

uint64_t node__heartbeat_valid_until_ms(const struct node *n, const Gantry__Host *h, const Gantry__HeardHost *heard)
{
	return may_await_host(n, h) ? valid_until_ms(heard, n->now_ms) : 0;
}

bool node__on_heard_hosts(struct node *n, uint32_t node_id, const Gantry__AgentHello *reply)
{
	struct node_heartbeats *b = &n->heartbeats;
	struct node_heard_hosts *slot = &b->replies[0];

	if (!model_is_voter(n->model.state, node_id) || reply->sent_ms > n->now_ms)
		return false;
	/* The voter's own slot, or else the oldest. */
	for (size_t i = 1; i < LIMIT_MEMBERS && slot->node_id != node_id; i++)
		if (b->replies[i].node_id == node_id || b->replies[i].received_ms < slot->received_ms)
			slot = &b->replies[i];
	gantry__heard_hosts__free_unpacked(slot->heard, nullptr);
	*slot = (struct node_heard_hosts){node_id, reply->sent_ms, n->now_ms, pb_clone(reply->heard)};
	return true;
}

/* Returns whether the voter has accepted no heartbeat of the host during the timeout that has ended at end_ms. The
 * reply was made at some time between its request and its arrival. */
static bool was_host_silent(const struct node_heard_hosts *reply, const char *host, uint64_t end_ms)
{
	uint64_t silent_ms = reply->heard->complete_ms;

	for (size_t i = 0; i < reply->heard->n_hosts; i++) {
		const Gantry__HeardHost *heard = reply->heard->hosts[i];

		if (heard->age_ms < silent_ms && strcmp(heard->name, host) == 0)
			silent_ms = heard->age_ms;
	}
	return reply->sent_ms >= end_ms && silent_ms >= DEADLINE_WATCHDOG_FENCE_MS + (reply->received_ms - end_ms);
}

static size_t count_voters_without_heartbeat(const struct node *n, const char *host, uint64_t end_ms)
{
	const Gantry__Host *h = model_host(&n->model, host);
	size_t votes = 0;

	for (size_t i = 0; h && i < LIMIT_MEMBERS; i++) {
		const struct node_heard_hosts *reply = &n->heartbeats.replies[i];

		votes += reply->heard && reply->node_id != h->node_id &&
			 model_is_voter(n->model.state, reply->node_id) && was_host_silent(reply, host, end_ms);
	}
	return votes;
}

enum node_timeout_verdict node__judge_watchdog_timeout(const struct node *n, const char *host, uint64_t expired_ms)
{
	/* Agents send no heartbeats below this level. */
	if (model_feature_level(&n->model) < LEVEL_1_1 || MUTANT(heartbeats_not_checked) ||
	    MUTANT(timeout_always_confirms))
		return NODE_TIMEOUT_CONFIRMS;
	for (size_t i = 0; i < LIMIT_MEMBERS; i++) {
		uint64_t end_ms = n->heartbeats.replies[i].sent_ms;

		if (end_ms >= expired_ms &&
		    2 * count_voters_without_heartbeat(n, host, end_ms) > n->model.state->n_voters)
			return NODE_TIMEOUT_CONFIRMS;
	}
	return n->now_ms < expired_ms + VERDICT_MS ? NODE_TIMEOUT_UNDECIDED : NODE_TIMEOUT_VOID;
}

void node__free_heartbeats(struct node *n)
{
	for (size_t i = 0; i < LIMIT_MEMBERS; i++)
		gantry__heard_hosts__free_unpacked(n->heartbeats.replies[i].heard, nullptr);
}
