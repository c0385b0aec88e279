#include "agent/daemon/host/fence/host_heartbeats.h"

#include <stdlib.h>
#include <string.h>

#include "agent/daemon/host/goals_record.h"
#include "agent/daemon/host/volume_replicas.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/cluster/feature_level.h"
#include "lib/rpc/address_list.h"
#include "lib/rpc/agent_probes.h"
#include "lib/rpc/pki.h"
#include "storage/storage_heartbeats.h"

/* The file of a host that a clusterd misses, or whose reply this agent needs, is read for so long. */
constexpr uint64_t MISSING_MS = 3ULL * DEADLINE_PEER_HEARTBEAT_MS;
constexpr uint64_t CREATE_AGAIN_MS = 60'000;

struct host_heartbeats {
	struct agent_probes *probes;
	uint64_t due_ms;
	struct heartbeat_pool {
		struct agent *agent;
		size_t index;
		bool busy;
		char *name;
		uint64_t create_due_ms; /* UINT64_MAX: this host's file exists */
	} pools[LIMIT_HEARTBEAT_POOLS];
	struct {
		char *name;
		uint64_t until_ms;
	} missing[HEARTBEAT_POOL_HOSTS];
};

static bool keeps_domains(const struct agent *a)
{
	const struct life_host host = {.knows_goals = a->host.goals, .fenced = a->fenced, .expelled = a->expelled};
	struct selffence_guests guests = {.running = a->unmanaged ? 1 : 0,
					  .stranded = heartbeat_log_rules_out_quorum(
						  &a->heard, a->self_fence_goal, a->host.conf.name, clock_boot_ms())};

	for (const struct domain *d = a->host.domains; d; d = d->next)
		domain_life_count_guest(&d->life, &host, d->spec && volume_replicas_block_writes(a, d->spec), &guests);
	return !a->expelled && selffence_keeps_domains(&a->selffence, &guests);
}

static void on_voter_reply(void *data, uint32_t node_id, const Gantry__AgentHello *reply)
{
	struct agent *a = data;

	if (reply && reply->heartbeat && a->self_fence_goal && reply->sent_ms <= clock_boot_ms())
		selffence_on_heartbeat_accepted(&a->selffence, a->self_fence_goal, node_id, reply->sent_ms);
}

static struct host_heartbeats *get_heartbeats(struct agent *a)
{
	if (a->heartbeats)
		return a->heartbeats;
	a->heartbeats = mem_alloc(sizeof(*a->heartbeats));
	a->heartbeats->probes = agent_probes_new(a->host.loop, on_voter_reply, a);
	for (size_t i = 0; i < LIMIT_HEARTBEAT_POOLS; i++)
		a->heartbeats->pools[i] = (struct heartbeat_pool){.agent = a, .index = i};
	return a->heartbeats;
}

/* Those that find no slot wait until others are no longer missing. */
static void watch_missing_host(struct host_heartbeats *b, const char *name, uint64_t now_ms)
{
	typeof(b->missing[0]) *slot = nullptr;

	for (size_t i = 0; i < HEARTBEAT_POOL_HOSTS; i++)
		if (b->missing[i].name && strcmp(b->missing[i].name, name) == 0) {
			slot = &b->missing[i];
			break;
		} else if (now_ms >= b->missing[i].until_ms) {
			slot = &b->missing[i];
		}
	if (!slot)
		return;
	str_set(&slot->name, name);
	slot->until_ms = now_ms + MISSING_MS;
}

/* The leader itself asks the agent of a worker, and a thousand of them would swamp the voters. Only a guarded one needs
 * their replies. */
static void send_to_voters(struct agent *a, uint64_t now_ms)
{
	const Gantry__SelfFenceGoal *goal = a->self_fence_goal;
	Gantry__AgentHello hello = GANTRY__AGENT_HELLO__INIT;
	uint32_t own_id = 0;

	for (size_t i = 0; i < goal->n_voters; i++)
		if (strcmp(goal->voters[i]->name, a->host.conf.name) == 0)
			own_id = goal->voters[i]->node_id;
	if (own_id)
		selffence_on_heartbeat_accepted(&a->selffence, goal, own_id, now_ms);
	else if (!a->selffence.guarded)
		return;
	hello.program = "gantry-agent";
	hello.version = GANTRY_VERSION;
	hello.level = feature_level_newest_supported();
	hello.sent_ms = now_ms;
	hello.heartbeat = true;
	for (size_t i = 0; i < goal->n_voters; i++) {
		const Gantry__PeerHost *voter = goal->voters[i];
		_cleanup_free_ char *addresses = HOST_ADDRESSES(voter);

		if (voter->node_id == own_id || !*addresses)
			continue;
		agent_probes_send(a->heartbeats->probes, voter->node_id, voter->name, addresses, &hello);
		watch_missing_host(a->heartbeats, voter->name, now_ms);
	}
}

static void on_pool_read(void *data, const char *host, const void *content)
{
	const struct heartbeat_pool *pool = data;
	struct agent *a = pool->agent;
	const Gantry__SelfFenceGoal *goal = a->self_fence_goal;
	uint64_t sent_ms = heartbeat_log_on_pool_read(&a->heard, goal, host, pool->index, content, clock_boot_ms());

	for (size_t i = 0; sent_ms && goal && i < goal->n_voters; i++)
		if (strcmp(goal->voters[i]->name, host) == 0)
			selffence_on_heartbeat_accepted(&a->selffence, goal, goal->voters[i]->node_id, sent_ms);
}

static void on_pool_done(void *data, bool written)
{
	struct heartbeat_pool *pool = data;

	pool->busy = false;
	if (written)
		pool->create_due_ms = UINT64_MAX;
}

/* The file is created before it is needed, because the pool may be full by then. */
static void exchange_through_pool(struct heartbeat_pool *pool, const char *name, struct storage_heartbeats request,
				  uint64_t now_ms)
{
	static const struct pool_heartbeat silence;

	if (pool->busy)
		return;
	if (!pool->name || strcmp(pool->name, name) != 0) {
		str_set(&pool->name, name);
		pool->create_due_ms = 0;
	}
	if (!request.content && pool->agent->host.goals && now_ms >= pool->create_due_ms) {
		request.content = &silence;
		pool->create_due_ms = now_ms + CREATE_AGAIN_MS;
	}
	request.pool = name;
	request.data = pool;
	pool->busy = (request.content || request.n_hosts) &&
		     storage_heartbeats_exchange(pool->agent->host.storage, &request, nullptr) == 0;
}

static void exchange_through_pools(struct agent *a, bool sends, uint64_t now_ms)
{
	const Gantry__SelfFenceGoal *goal = a->self_fence_goal;
	struct host_heartbeats *b = a->heartbeats;
	char *hosts[HEARTBEAT_POOL_HOSTS];
	struct pool_heartbeat own;
	uint64_t stamp = 0;
	struct storage_heartbeats request = {.cluster_uuid = goal->cluster_uuid,
					     .len = sizeof(own),
					     .hosts = hosts,
					     .on_read = on_pool_read,
					     .on_done = on_pool_done};

	if (sends)
		arc4random_buf(&stamp, sizeof(stamp));
	/* The next agent has to know what this one has accepted, before anybody relies on it. */
	if (heartbeat_log_fill_pool_heartbeat(&a->heard, stamp, now_ms, &own) && goals_record_save_self_fence(a))
		request.content = &own;
	for (size_t i = 0; i < HEARTBEAT_POOL_HOSTS; i++)
		if (now_ms < b->missing[i].until_ms)
			hosts[request.n_hosts++] = b->missing[i].name;
	/* An agent that starts without a quorum gets no goals, and knows only these pools. */
	if (!a->host.goals && (request.content || request.n_hosts))
		storage_set_pools(a->host.storage, goal->pools, goal->n_pools);
	for (size_t i = 0; i < goal->n_pools && i < LIMIT_HEARTBEAT_POOLS; i++)
		exchange_through_pool(&b->pools[i], goal->pools[i]->name, request, now_ms);
}

void host_heartbeats_update(struct agent *a)
{
	struct host_heartbeats *b = get_heartbeats(a);
	uint64_t now_ms = clock_boot_ms();
	bool lacks_quorum = selffence_needs_heartbeats(&a->selffence, now_ms), sends;

	if (a->stopping || !a->self_fence_goal || now_ms < b->due_ms)
		return;
	b->due_ms = now_ms + DEADLINE_PEER_HEARTBEAT_MS;
	agent_probes_close_unused(b->probes);
	sends = lacks_quorum && keeps_domains(a);
	if (sends)
		send_to_voters(a, now_ms);
	/* No leader asks about them, and they are reset unless the voters accept their heartbeats. */
	for (size_t i = 0; lacks_quorum && i < a->self_fence_goal->n_guarded_workers; i++)
		watch_missing_host(b, a->self_fence_goal->guarded_workers[i], now_ms);
	exchange_through_pools(a, sends, now_ms);
}

void host_heartbeats_on_hello(struct agent *a, const char *peer, bool is_worker, const Gantry__AgentHello *hello,
			      Gantry__AgentHello *reply)
{
	uint64_t now_ms = clock_boot_ms();

	reply->keeps_domains = keeps_domains(a);
	reply->sent_ms = hello->sent_ms;
	/* The next agent has to know of it, too, before the sender relies on it. */
	reply->heartbeat = peer && hello->heartbeat &&
			   heartbeat_log_accept(&a->heard, a->self_fence_goal, peer, now_ms) &&
			   goals_record_save_self_fence(a);
	/* A worker must not decide whose files are read: there is room for few. */
	if (!hello->n_missing || is_worker)
		return;
	reply->heard = heartbeat_log_to_message(&a->heard, now_ms);
	/* The names become parts of paths. */
	for (size_t i = 0; i < hello->n_missing && i < LIMIT_HOSTS; i++)
		if (pki_host_name_is_valid(hello->missing[i]))
			watch_missing_host(get_heartbeats(a), hello->missing[i], now_ms);
}
