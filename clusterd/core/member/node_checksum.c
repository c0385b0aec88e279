/* Compares the states of all members. At each EpochStart and every checksum_every commands each member sends a hash of
 * its state as of that entry: of the whole state every checksum_every commands, at an EpochStart only of the owners, so
 * that a new leader need not wait for it. A member whose hash differs from that of a quorum has a fault (a bug, bad
 * memory) and steps out before it decides anything else. If no hash has a quorum, nobody knows which one is right, and
 * all step out. A worker compares its hash with its member's, and fetches the state again if they differ
 * (node_worker.c). */
#include "clusterd/core/member/node_internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/pb/secret_mask.h"

/* index and hash, in little endian on all hosts. */
#define CHECKSUM_BYTES 16

static uint64_t state_hash_add(uint64_t h, uint64_t v)
{
	h = (h ^ v) * 1099511628211ull;
	return h ^ h >> 29;
}

static uint64_t state_hash_add_text(uint64_t h, const char *text)
{
	for (; *text; text++)
		h = (h ^ (uint8_t)*text) * 1099511628211ull;
	return h;
}

/* Hashes who owns each domain and volume, and since when. */
static uint64_t hash_domain_volume_owners(const Gantry__ClusterModel *s, uint64_t h)
{
	for (size_t i = 0; i < s->n_domains; i++) {
		const Gantry__Domain *d = s->domains[i];

		h = state_hash_add(h, d->id ^ (uint64_t)d->state << 32 ^ (uint64_t)d->goal << 40);
		h = state_hash_add(h, d->generation ^ d->task_id << 32);
		h = state_hash_add_text(state_hash_add(h, d->state_since_ms), d->host);
	}
	for (size_t i = 0; i < s->n_volumes; i++)
		h = state_hash_add_text(state_hash_add(h, s->volumes[i]->task_id << 8 ^ (uint64_t)s->volumes[i]->state),
					s->volumes[i]->host);
	return h;
}

#define TEXT(list, type, field)                                                                                        \
	{                                                                                                              \
		offsetof(Gantry__ClusterModel, list), offsetof(Gantry__ClusterModel, n_##list), offsetof(type, field)  \
	}

/* Texts of the state that are not reasons. No decision depends on them, and releases may word them differently. */
static const struct {
	size_t items, n, text;
} texts[] = {
	TEXT(hosts, Gantry__Host, state_reason), TEXT(hosts, Gantry__Host, mode_reason),
	TEXT(hosts, Gantry__Host, confirmation), TEXT(tasks, Gantry__Task, source_lost),
	TEXT(domains, Gantry__Domain, evicted),	 TEXT(domains, Gantry__Domain, previous_confirmation),
};

/* Removes these texts and keeps them in `others`; the second call restores them. */
static void swap_out_unhashed_state_strings(const Gantry__ClusterModel *s, char **others)
{
	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		void *const *items = *(void *const *const *)((const char *)s + texts[i].items);
		size_t n = *(const size_t *)((const char *)s + texts[i].n);

		for (size_t k = 0; k < n; k++, others++) {
			char **text = (char **)((char *)items[k] + texts[i].text), *was = *text;

			*text = *others ? *others : (char *)(*was ? "?" : "");
			*others = was;
		}
	}
}

/* Returns FNV-1a over eight bytes at a time: it detects accidents, not attacks. Of long parts that do not change any
 * more (history, ended tasks, clients' requests) it covers only what identifies each item. *len: size of the packed
 * state, from the last call. The secrets, which workers lack, have a hash of their own. */
uint64_t node__hash_state(const struct model *m, bool whole, size_t *len, uint64_t *ret_secrets)
{
	Gantry__ClusterModel view = *m->state;
	Gantry__Task **running = mem_alloc((view.n_tasks + 1) * sizeof(*running));
	char **others = mem_alloc((view.n_hosts + view.n_tasks + view.n_domains) * sizeof(texts));
	struct buf packed = {0};
	uint64_t h = 14695981039346656037ull, chunk;
	size_t i = 0, n_running = 0;

	for (size_t k = 0; k < view.n_tasks; k++) {
		if (view.tasks[k]->state == GANTRY__TASK_STATE__TASK_STATE_RUNNING)
			running[n_running++] = view.tasks[k];
		else
			h = state_hash_add(h, view.tasks[k]->id ^ (uint64_t)view.tasks[k]->state << 40 ^
						      view.tasks[k]->ended_ms << 8);
	}
	view.tasks = running;
	view.n_tasks = n_running;
	/* Which older events are kept depends on their words, and those may differ between releases. */
	if (view.n_events)
		h = state_hash_add(h,
				   view.events[view.n_events - 1]->id ^ view.events[view.n_events - 1]->time_ms << 20);
	for (size_t k = 0; k < view.n_requests; k++)
		h = state_hash_add(h, view.requests[k]->seq ^ (uint64_t)view.requests[k]->result->status << 40 ^
					      view.requests[k]->result->log_index << 8);
	for (size_t k = 0; k < view.n_idempotency; k++)
		for (size_t r = 0; r < view.idempotency[k]->n_records; r++)
			h = state_hash_add(h, view.idempotency[k]->records[r]->result->log_index);
	view.n_events = view.n_requests = view.n_idempotency = 0;
	if (!whole) {
		h = hash_domain_volume_owners(&view, h);
		view.n_domains = view.n_volumes = 0;
	}
	buf_reserve(&packed, *len);
	swap_out_unhashed_state_strings(&view, others);
	*ret_secrets = secret_mask_pack(NULL, &view, &packed);
	swap_out_unhashed_state_strings(&view, others);
	*len = packed.len;
	for (; i + sizeof(chunk) <= packed.len; i += sizeof(chunk)) {
		memcpy(&chunk, packed.data + i, sizeof(chunk));
		h = state_hash_add(h, chunk);
	}
	for (; i < packed.len; i++)
		h = (h ^ packed.data[i]) * 1099511628211ull;
	buf_free(&packed);
	free(running);
	free(others);
	return h;
}

static void put_le64(uint8_t *to, uint64_t value)
{
	for (int i = 0; i < 8; i++)
		to[i] = (uint8_t)(value >> (8 * i));
}

static uint64_t get_le64(const uint8_t *from)
{
	uint64_t value = 0;

	for (int i = 7; i >= 0; i--)
		value = value << 8 | from[i];
	return value;
}

static const uint64_t *own_state_hash(const struct node_checksum *a, uint64_t index)
{
	for (size_t i = 0; i < NODE_CHECKSUMS_KEPT; i++)
		if (index && a->own[i].index == index)
			return &a->own[i].hash;
	return NULL;
}

/* Returns how many voters have sent this hash (hash NULL: any hash) for this entry, including this node. */
static size_t count_state_hash_votes(const struct node *n, uint64_t index, const uint64_t *hash, uint64_t own)
{
	const Gantry__ClusterModel *s = n->model.state;
	size_t votes = 0;

	for (size_t i = 0; i < s->n_voters; i++) {
		bool agrees = s->voters[i] == n->node_id && (!hash || own == *hash);

		for (size_t k = 0; k < ARRAY_SIZE(n->checksum.claims) && !agrees; k++) {
			const struct node_checksum_claim *c = &n->checksum.claims[k];

			agrees = c->index == index && c->node_id == s->voters[i] && (!hash || c->hash == *hash);
		}
		votes += agrees;
	}
	return votes;
}

static void compare_state_checksums(struct node *n, const struct node_checksum_claim *claim)
{
	const uint64_t *own = own_state_hash(&n->checksum, claim->index);
	const Gantry__Host *h = model_host_by_node_id(&n->model, claim->node_id);
	size_t quorum = n->model.state->n_voters / 2 + 1, ours, theirs;
	char why[400];

	if (!own || *own == claim->hash || n->stopped)
		return;
	ours = count_state_hash_votes(n, claim->index, own, *own);
	theirs = count_state_hash_votes(n, claim->index, &claim->hash, *own);
	node__log_message(n, NODE_ERROR,
			  "the state of host %s differs from ours as of command %" PRIu64 " (%016" PRIx64
			  ", ours %016" PRIx64 ")",
			  h ? h->name : "?", claim->index, claim->hash, *own);
	if (ours >= quorum)
		return;
	/* Members that have not sent a hash yet may still agree with this one. */
	if (theirs < quorum && count_state_hash_votes(n, claim->index, NULL, 0) < n->model.state->n_voters)
		return;
	snprintf(why, sizeof(why),
		 "its state differs from that of %s as of command %" PRIu64
		 ": the state is kept in clusterd.db for examination; move that file away and restart clusterd to take "
		 "the others' state over",
		 theirs >= quorum ? "the other hosts" : "other hosts, and nobody has a majority,", claim->index);
	node_stop(n, why);
}

uint64_t node__newest_state_checksum(const struct node *n, uint64_t *ret_index)
{
	size_t i = (n->checksum.next_own + NODE_CHECKSUMS_KEPT - 1) % NODE_CHECKSUMS_KEPT;

	*ret_index = n->checksum.own[i].index;
	return n->checksum.own[i].public_hash;
}

bool node__state_checksum_differs(const struct node *n, uint64_t index, uint64_t hash)
{
	const uint64_t *own = own_state_hash(&n->checksum, index);

	return own && *own != hash;
}

void node__on_peer_checksum(struct node *n, uint32_t sender, const uint8_t *data, size_t len)
{
	struct node_checksum *a = &n->checksum;
	struct node_checksum_claim *claim = &a->claims[a->next_claim];

	if (len != CHECKSUM_BYTES || sender == n->node_id)
		return;
	a->next_claim = (a->next_claim + 1) % ARRAY_SIZE(a->claims);
	*claim = (struct node_checksum_claim){.node_id = sender, .index = get_le64(data), .hash = get_le64(data + 8)};
	compare_state_checksums(n, claim);
}

void node__checksum_state_after_apply(struct node *n, bool epoch_start)
{
	struct clog_event event = {.type = CLOG_EVENT_GOSSIP};
	struct node_checksum *a = &n->checksum;
	uint64_t index = n->model.state->applied_index, hash, secrets;
	bool whole = index % n->checksum_every == 0;
	uint8_t message[CHECKSUM_BYTES];

	/* While the log is replayed after a start there is no hash to compare with. */
	if (!(n->worker ? node_is_caught_up(n) : n->connected) || (!epoch_start && index % n->checksum_every))
		return;
	a->own[a->next_own].index = index;
	hash = node__hash_state(&n->model, whole, &a->packed_len, &secrets);
	a->own[a->next_own].public_hash = hash;
	a->own[a->next_own].hash = n->worker ? hash : state_hash_add(hash, secrets);
	put_le64(message, index);
	put_le64(message + 8, a->own[a->next_own].hash);
	a->next_own = (a->next_own + 1) % NODE_CHECKSUMS_KEPT;
	event.u.soft.kind = NODE_GOSSIP_KIND_CHECKSUM;
	event.u.soft.data = message;
	event.u.soft.len = sizeof(message);
	node__enqueue_clog_event(n, &event);
	for (size_t i = 0; i < ARRAY_SIZE(a->claims); i++)
		if (a->claims[i].index == index)
			compare_state_checksums(n, &a->claims[i]);
}

/* Reports faults of the state. They are bugs that all members share, so none steps out. */
void node__check_state_invariants(struct node *n)
{
	struct buf faults = {0};

	free(n->faults);
	n->faults = model_check_invariants(&n->model, &faults) ? str_dup(buf_str(&faults)) : NULL;
	if (n->faults)
		node__log_message(n, NODE_ERROR, "the cluster's state is inconsistent, which is a bug in Gantry: %s",
				  n->faults);
	buf_free(&faults);
}
