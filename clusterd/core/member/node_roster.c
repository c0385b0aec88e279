/* What the members tell each other of their workers. While there are any, each member multicasts a *roster* every
 * DEADLINE_PING_MS: the workers that have pinged it, their gossip, and an echo of the others' newest rosters.
 *
 * The leader takes a worker for alive as long as rosters list it. A ping earns a lease once the leader and a quorum
 * have echoed a roster that lists it. So the leader knows of every lease, and no newer epoch had begun when the ping
 * was sent. */
#include "clusterd/core/member/node_internal.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/base/deadlines.h"
#include "lib/base/sorted.h"
#include "lib/cluster/host/node_ids.h"

#define CONFIRMED_MS 3000 /* see node__is_worker_roster_acked() */
#define SILENT_LISTED_MS                                                                                               \
	2000		   /* a worker that has fallen silent is listed this long, if its last ping waits for echoes */
#define PRESENT_MS 3500	   /* after which a worker counts among those that seem lost at once (manager_hosts.c) */
#define ECHO_DELAY_MS 2000 /* see worker_roster_time_ms() */
#define PROBE_LOST_MS 5000 /* between two probes of a lost worker, of which there may be hundreds */
#define NEEDED_MS 30000	   /* after the last roster that listed a worker */
#define GOSSIP_BYTES (128u << 10) /* in one roster */

/* ---- arrays that are sorted by the node id with which each item begins ------------------------ */

struct items {
	const char *first;
	size_t size;
};

static uint64_t node_id_at(const void *list, size_t at)
{
	const struct items *items = list;

	return *(const uint32_t *)(items->first + at * items->size);
}

static size_t node_id_position(const void *items, size_t n, size_t size, uint32_t node_id)
{
	return sorted_lower_bound(&(struct items){items, size}, n, node_id_at, node_id);
}

void *node__array_find_by_node_id(const void *items, size_t n, size_t size, uint32_t node_id)
{
	size_t i = node_id_position(items, n, size, node_id);
	uint32_t *item = i < n ? (uint32_t *)((const char *)items + i * size) : NULL;

	return item && *item == node_id ? item : NULL;
}

void *node__array_insert_by_node_id(void *items, size_t n, size_t size, uint32_t node_id)
{
	size_t i = node_id_position(items, n, size, node_id);
	char *item = (char *)items + i * size;

	memmove(item + size, item, (n - i) * size);
	memset(item, 0, size);
	memcpy(item, &node_id, sizeof(node_id));
	return item;
}

/* ---- who is present ----------------------------------------------------------------------------- */

/* Returns NULL for a host that the model does not have. */
static struct node_listed *get_worker_roster_entry(struct node *n, uint32_t node_id)
{
	struct node_roster *r = &n->roster;
	struct node_listed *l = node__array_find_by_node_id(r->listed, r->n_listed, sizeof(*l), node_id);

	if (l || !model_host_by_node_id(&n->model, node_id))
		return l;
	r->listed = mem_realloc(r->listed, (r->n_listed + 1) * sizeof(*l));
	return node__array_insert_by_node_id(r->listed, r->n_listed++, sizeof(*l), node_id);
}

static void extend_worker_grace_period(struct node *n, uint32_t node_id, uint64_t ms)
{
	struct node_listed *l = get_worker_roster_entry(n, node_id);

	if (l && l->awaited_until_ms < n->now_ms + ms)
		l->awaited_until_ms = n->now_ms + ms;
}

/* A worker that is LOST or FENCING may have returned, and only the previous leader has heard it. A promoted host may
 * run as a worker, without corosync, until it has its vote. */
static bool is_worker_expected(const Gantry__ClusterModel *s, const Gantry__Host *h)
{
	return !model_is_voter(s, h->node_id) && h->state != GANTRY__HOST_STATE__HOST_STATE_DEAD &&
	       h->state != GANTRY__HOST_STATE__HOST_STATE_JOINING;
}

void node__start_worker_grace_periods(struct node *n)
{
	const Gantry__ClusterModel *s = n->model.state;

	for (size_t i = 0; i < s->n_hosts && !MUTANT(workers_not_awaited); i++)
		if (is_worker_expected(s, s->hosts[i]))
			extend_worker_grace_period(n, s->hosts[i]->node_id, DEADLINE_WORKER_FINDS_MS);
}

static enum node_presence worker_host_liveness(const struct node *n, const struct node_listed *l, const Gantry__Host *h)
{
	bool silent =
		(!l->heard_ms || n->now_ms - l->heard_ms >= PRESENT_MS) && !(MUTANT(worker_never_lost) && l->seen);

	if (silent && n->now_ms < l->agent_until_ms)
		return NODE_AGENT_ONLY;
	if (silent)
		return n->now_ms < l->awaited_until_ms ? NODE_AWAITED : NODE_ABSENT;
	/* A worker that was switched off is still listed for some seconds. */
	if (l->applied && (l->applied >= h->state_index || MUTANT(dead_worker_returns)))
		return NODE_REJOINED;
	return NODE_PRESENT;
}

bool node__has_worker_rejoined(const struct node *n, const Gantry__Host *h)
{
	const struct node_listed *l =
		node__array_find_by_node_id(n->roster.listed, n->roster.n_listed, sizeof(*l), h->node_id);

	return l && worker_host_liveness(n, l, h) == NODE_REJOINED;
}

bool node__update_worker_liveness(struct node *n)
{
	struct node_roster *r = &n->roster;
	bool changed = false;
	size_t kept = 0;

	for (size_t i = 0; i < r->n_listed; i++) {
		const Gantry__Host *h = model_host_by_node_id(&n->model, r->listed[i].node_id);
		enum node_presence presence = h ? worker_host_liveness(n, &r->listed[i], h) : NODE_ABSENT;

		changed = changed || presence != r->listed[i].presence;
		r->listed[i].presence = presence;
		if (h)
			r->listed[kept++] = r->listed[i];
	}
	r->n_listed = kept;
	return changed;
}

void node__probe_silent_workers(struct node *n)
{
	for (size_t i = 0; i < n->roster.n_listed && !MUTANT(worker_agent_ignored); i++) {
		struct node_listed *l = &n->roster.listed[i];
		const Gantry__Host *h = model_host_by_node_id(&n->model, l->node_id);
		uint64_t pause_ms = l->presence == NODE_ABSENT ? PROBE_LOST_MS : DEADLINE_AGENT_PROBE_MS;

		if (!h || !is_worker_expected(n->model.state, h) || n->now_ms - l->heard_ms < DEADLINE_AGENT_PROBE_MS ||
		    n->now_ms - l->probed_ms < pause_ms)
			continue;
		l->probed_ms = n->now_ms;
		node__emit_action(n, &(struct node_action){.type = NODE_ACTION_PROBE_AGENT, .u.probe = {.host = h}});
	}
}

bool node__is_worker_silent(const struct node *n, uint32_t node_id)
{
	const struct node_listed *l =
		node__array_find_by_node_id(n->roster.listed, n->roster.n_listed, sizeof(*l), node_id);

	return !l || n->now_ms - l->heard_ms >= DEADLINE_AGENT_PROBE_MS;
}

void node__on_worker_heard(struct node *n, uint32_t node_id, uint64_t until_ms)
{
	struct node_listed *l = get_worker_roster_entry(n, node_id);

	if (l && l->agent_until_ms < until_ms)
		l->agent_until_ms = until_ms;
}

/* An answer only postpones a fence run. It earns no lease, so it may be late or repeated without harm. */
void node__on_worker_agent_probed(struct node *n, uint32_t node_id, bool keeps_domains)
{
	struct node_listed *l = get_worker_roster_entry(n, node_id);

	if (l && keeps_domains) {
		l->agent_until_ms = n->now_ms + DEADLINE_WORKER_LOST_MS;
	} else if (l && n->now_ms < l->agent_until_ms) {
		/* The agent restarts as well. A host that has booted refuses connections, too, so this counts once. */
		l->agent_until_ms = 0;
		extend_worker_grace_period(n, node_id, DEADLINE_RETURN_MS);
	}
}

static struct node_ids copy_node_ids(const struct node *n, const uint32_t *ids, size_t count)
{
	struct node_ids all = {.ids = mem_alloc((count + n->roster.n_listed + 1) * sizeof(*ids)), .n = count};

	if (count)
		memcpy(all.ids, ids, count * sizeof(*ids));
	return all;
}

struct node_ids node__member_and_worker_ids(const struct node *n, const uint32_t *ids, size_t count,
					    enum node_presence least)
{
	struct node_ids all = copy_node_ids(n, ids, count);

	for (size_t i = 0; i < n->roster.n_listed; i++)
		if (n->roster.listed[i].presence >= least)
			all.ids[all.n++] = n->roster.listed[i].node_id;
	return all;
}

struct node_ids node__member_and_seen_worker_ids(const struct node *n, const uint32_t *ids, size_t count)
{
	struct node_ids all = copy_node_ids(n, ids, count);

	for (size_t i = 0; i < n->roster.n_listed; i++)
		if (n->roster.listed[i].seen)
			all.ids[all.n++] = n->roster.listed[i].node_id;
	return all;
}

void node__clear_worker_seen_flags(struct node *n)
{
	for (size_t i = 0; i < n->roster.n_listed; i++)
		n->roster.listed[i].seen = false;
}

/* ---- echoes and leases ---------------------------------------------------------------------------- */

/* Echoes count only in their epoch. Returns false if this member is not current. */
static bool update_worker_roster_epoch(struct node *n)
{
	struct node_roster *r = &n->roster;

	if (!node_is_caught_up(n))
		return false;
	if (r->epoch != n->model.state->applied_epoch) {
		r->epoch = n->model.state->applied_epoch;
		r->epoch_began_ms = n->now_ms;
		r->n_members = 0;
		r->due_ms = 0;
	}
	return true;
}

/* Returns our newest roster that the leader and a quorum have echoed; 0: none. */
static uint64_t quorum_acked_worker_roster_seq(const struct node *n, const struct clog_status *st,
					       const struct node_roster_member *leader)
{
	const struct node_roster *r = &n->roster;
	uint64_t best = 0;

	for (size_t i = 0; i < r->n_members; i++) {
		size_t votes = 0;

		for (size_t k = 0; k < r->n_members; k++)
			votes += r->members[k].echoed >= r->members[i].echoed &&
				 node_ids_contain(st->voters, st->n_voters, r->members[k].node_id);
		if (votes >= st->quorum && r->members[i].echoed > best)
			best = r->members[i].echoed;
	}
	return best < leader->echoed ? best : leader->echoed;
}

static void grant_worker_leases(struct node *n)
{
	struct node_roster *r = &n->roster;
	const struct node_roster_member *leader;
	struct clog_status st;
	uint64_t serial;

	node_clog_status(n, &st);
	leader = node__array_find_by_node_id(r->members, r->n_members, sizeof(*leader), st.leader);
	serial = leader ? quorum_acked_worker_roster_seq(n, &st, leader) : 0;
	if (!serial || serial > r->serial || r->serial - serial >= NODE_ROSTERS_KEPT)
		return;
	r->confirmed_ms = r->sent_ms[serial % NODE_ROSTERS_KEPT];
	for (size_t i = 0; i < n->serve.n; i++) {
		struct node_served *w = &n->serve.workers[i];

		if (!w->requested_serial || w->requested_serial > serial)
			continue;
		w->lease_ms = w->requested_ping_ms;
		/* The leader's log has everything that was committed when the ping was sent. */
		w->lease_index = leader->last_index;
		w->requested_serial = 0;
	}
}

bool node__is_worker_roster_acked(const struct node *n)
{
	return n->roster.confirmed_ms && n->now_ms - n->roster.confirmed_ms < CONFIRMED_MS;
}

/* ---- receiving ---------------------------------------------------------------------------------------- */

/* Returns the time on our clock at which the sender's newest roster counts as heard; 0 if it is too old to tell. That
 * is now, unless it echoes an old roster of ours: rosters queue up while this process is stopped. */
static uint64_t worker_roster_time_ms(const struct node *n, uint32_t sender)
{
	const struct node_roster *r = &n->roster;
	const struct node_roster_member *m = node__array_find_by_node_id(r->members, r->n_members, sizeof(*m), sender);
	uint64_t echoed = m ? m->echoed : 0, latest_ms;

	if (echoed && r->serial - echoed >= NODE_ROSTERS_KEPT)
		return 0;
	latest_ms = (echoed ? r->sent_ms[echoed % NODE_ROSTERS_KEPT] : r->epoch_began_ms) + ECHO_DELAY_MS;
	return latest_ms < n->now_ms ? latest_ms : n->now_ms;
}

static void merge_received_worker_roster(struct node *n, uint32_t sender, const Gantry__Roster *roster)
{
	uint64_t heard_ms = worker_roster_time_ms(n, sender);

	for (size_t i = 0; i < roster->n_closed && !MUTANT(worker_restart_fenced); i++)
		extend_worker_grace_period(n, roster->closed[i], DEADLINE_RETURN_MS);
	for (size_t i = 0; i < roster->n_workers && i < roster->n_indices; i++) {
		struct node_listed *l = get_worker_roster_entry(n, roster->workers[i]);

		if (!l)
			continue;
		if (l->heard_ms < heard_ms)
			l->heard_ms = heard_ms;
		/* Even an old roster may earn a lease, so the worker is not lost before that would end. */
		l->awaited_until_ms = n->now_ms + DEADLINE_WORKER_LOST_MS;
		l->applied = roster->indices[i];
		l->seen = true;
	}
}

static void record_worker_roster_acks(struct node *n, uint32_t sender, const Gantry__Roster *roster)
{
	struct node_roster *r = &n->roster;
	struct node_roster_member *m = node__array_find_by_node_id(r->members, r->n_members, sizeof(*m), sender);

	if (!m && r->n_members == LIMIT_MEMBERS)
		return;
	if (!m)
		m = node__array_insert_by_node_id(r->members, r->n_members++, sizeof(*m), sender);
	m->serial = roster->serial;
	m->last_index = roster->last_index;
	for (size_t i = 0; i < roster->n_echoes; i++)
		if (roster->echoes[i]->member == n->node_id)
			m->echoed = roster->echoes[i]->serial;
}

void node__on_worker_roster(struct node *n, uint32_t sender, const uint8_t *data, size_t len)
{
	Gantry__Roster *roster = gantry__roster__unpack(NULL, len, data);

	if (!roster)
		return;
	if (roster->serial && update_worker_roster_epoch(n) && roster->epoch == n->roster.epoch) {
		if (roster->connections)
			n->roster.needed_until_ms = n->now_ms + NEEDED_MS;
		record_worker_roster_acks(n, sender, roster);
		merge_received_worker_roster(n, sender, roster);
		grant_worker_leases(n);
	}
	for (size_t i = 0; i < roster->n_gossip; i++)
		node__on_gossip(n, roster->gossip[i]->sender, roster->gossip[i]->kind, roster->gossip[i]->data.data,
				roster->gossip[i]->data.len);
	gantry__roster__free_unpacked(roster, NULL);
}

/* ---- sending ------------------------------------------------------------------------------------------ */

static Gantry__Roster *pending_worker_roster(struct node *n)
{
	if (!n->roster.next)
		n->roster.next = PB_NEW(Gantry__Roster, gantry__roster__init);
	return n->roster.next;
}

static void multicast_worker_roster(struct node *n, const Gantry__Roster *roster)
{
	struct clog_event event = {.type = CLOG_EVENT_GOSSIP, .u.soft.kind = NODE_GOSSIP_KIND_ROSTER};
	struct buf packed = {0};

	pb_pack(roster, &packed);
	event.u.soft.data = packed.data;
	event.u.soft.len = packed.len;
	node__enqueue_clog_event(n, &event);
	buf_free(&packed);
}

void node__queue_worker_gossip(struct node *n, uint32_t worker, const Gantry__WorkerGossip *gossip)
{
	Gantry__Roster *next = pending_worker_roster(n), early = GANTRY__ROSTER__INIT;
	Gantry__WorkerGossip *copy;

	if (!node_is_caught_up(n))
		return;
	if (next->n_gossip && n->roster.gossip_bytes + gossip->data.len > GOSSIP_BYTES) {
		early.gossip = next->gossip;
		early.n_gossip = next->n_gossip;
		multicast_worker_roster(n, &early);
		while (next->n_gossip)
			PB_REMOVE(next, gossip, next->n_gossip - 1);
		n->roster.gossip_bytes = 0;
	}
	copy = pb_clone(gossip);
	copy->sender = worker;
	PB_APPEND(next, gossip, copy);
	n->roster.gossip_bytes += gantry__worker_gossip__get_packed_size(copy);
}

void node__announce_worker_disconnect(struct node *n, uint32_t worker)
{
	Gantry__Roster *next = pending_worker_roster(n);

	if (!node_ids_contain(next->closed, next->n_closed, worker))
		pb_u32_append(&next->closed, &next->n_closed, worker);
}

/* A worker stays in the rosters until its ping has earned a lease, because any of them may be the one that is echoed.
 */
static void list_workers_in_roster(struct node *n, Gantry__Roster *roster)
{
	roster->workers = mem_alloc((n->serve.n + 1) * sizeof(*roster->workers));
	roster->indices = mem_alloc((n->serve.n + 1) * sizeof(*roster->indices));
	for (size_t i = 0; i < n->serve.n; i++) {
		struct node_served *w = &n->serve.workers[i];

		if (n->now_ms - w->heard_ms >= SILENT_LISTED_MS) {
			w->requested_serial = 0;
			continue;
		}
		if (!w->pinged && !w->requested_serial)
			continue;
		if (!w->requested_serial) {
			w->requested_serial = roster->serial;
			w->requested_ping_ms = w->ping_ms;
		}
		w->pinged = false;
		roster->workers[roster->n_workers++] = w->node_id;
		roster->indices[roster->n_indices++] = w->applied;
	}
}

static void add_worker_roster_acks(const struct node_roster *r, Gantry__Roster *roster)
{
	for (size_t i = 0; i < r->n_members; i++) {
		Gantry__RosterEcho *echo = PB_NEW(Gantry__RosterEcho, gantry__roster_echo__init);

		echo->member = r->members[i].node_id;
		echo->serial = r->members[i].serial;
		PB_APPEND(roster, echoes, echo);
	}
}

bool node__is_worker_roster_due(struct node *n)
{
	const struct node_roster *r = &n->roster;

	return (n->serve.n || r->next || n->now_ms < r->needed_until_ms) && update_worker_roster_epoch(n) &&
	       n->now_ms >= r->due_ms;
}

void node__send_worker_roster(struct node *n, bool echoes)
{
	struct node_roster *r = &n->roster;
	Gantry__Roster *roster;
	struct clog_status st;

	r->due_ms = n->now_ms + DEADLINE_PING_MS - NODE_TICK_MS / 2;
	node_clog_status(n, &st);
	roster = pending_worker_roster(n);
	r->next = NULL;
	r->gossip_bytes = 0;
	roster->epoch = r->epoch;
	roster->serial = ++r->serial;
	roster->last_index = st.last_index;
	roster->connections = (uint32_t)n->serve.n;
	r->sent_ms[r->serial % NODE_ROSTERS_KEPT] = n->now_ms;
	list_workers_in_roster(n, roster);
	if (echoes)
		add_worker_roster_acks(r, roster);
	multicast_worker_roster(n, roster);
	gantry__roster__free_unpacked(roster, NULL);
}

void node__free_worker_roster(struct node *n)
{
	gantry__roster__free_unpacked(n->roster.next, NULL);
	free(n->roster.listed);
}
