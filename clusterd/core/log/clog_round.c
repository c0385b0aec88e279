/* Begins a round, which any phase may do: discards the state of the last one and sends this member's SYNC. */
#include <errno.h>
#include <stdlib.h>

#include "clusterd/core/log/clog_internal.h"
#include "lib/base/sorted.h"
#include "lib/cluster/host/node_ids.h"
#include "proto/command.pb-c.h"

static uint64_t log_entry_epoch_at(const void *list, size_t at)
{
	return ((const struct clog_entry *)list)[at].e->epoch;
}

/* Returns the position behind the last entry that has the epoch of this one. Epochs never decrease in a log. */
static size_t end_of_log_epoch(const struct clog *c, size_t at)
{
	return sorted_lower_bound(c->log, c->n_log, log_entry_epoch_at, c->log[at].e->epoch + 1);
}

void clog__send_election_state(struct clog *c)
{
	Gantry__ClogMessage m = GANTRY__CLOG_MESSAGE__INIT;
	Gantry__ClogSync sync = GANTRY__CLOG_SYNC__INIT;
	const struct clog_voters *voters = clog__voters(c), *old = clog__voters_before_reconfig(c);
	Gantry__EpochMark *marks = NULL, **mark_ptrs = NULL;
	size_t n = 0;

	c->sync_sent_ms = c->now_ms;
	if (c->mute && !MUTANT(incomplete_log_votes))
		return;
	for (size_t i = 0; i < c->n_log; i = end_of_log_epoch(c, i)) {
		marks = mem_realloc(marks, (n + 1) * sizeof(*marks));
		gantry__epoch_mark__init(&marks[n]);
		marks[n].epoch = c->log[i].e->epoch;
		marks[n++].first_index = c->log[i].e->index;
	}
	if (n)
		mark_ptrs = mem_alloc(n * sizeof(*mark_ptrs));
	for (size_t i = 0; i < n; i++)
		mark_ptrs[i] = &marks[i];
	sync.view = c->view;
	sync.round = c->round;
	sync.accepted_epoch = c->accepted;
	sync.last_epoch = clog__last_epoch(c);
	sync.last_index = clog__last_index(c);
	sync.commit_index = c->commit;
	sync.first_index = c->first_index;
	sync.marks = mark_ptrs;
	sync.n_marks = n;
	sync.voters = voters->ids;
	sync.n_voters = voters->n;
	sync.voters_index = voters->index;
	if (old) {
		sync.old_voters = old->ids;
		sync.n_old_voters = old->n;
	}
	sync.fenced = c->fenced;
	sync.n_fenced = c->n_fenced;
	sync.recovery_ms = c->recovery_ms;
	m.body_case = GANTRY__CLOG_MESSAGE__BODY_SYNC;
	m.sync = &sync;
	clog__multicast(c, &m, "statement for the sync");
	free(marks);
	free(mark_ptrs);
}

/* Discards the decision and begins round `round` of this view. */
void clog__begin_election_round(struct clog *c, uint32_t round, const char *reason)
{
	c->round = round;
	c->decided = c->established = false;
	c->leader = 0;
	c->winner = 0;
	c->n_statements = 0;
	c->n_synced = 0;
	c->ack_flying = false;
	c->ack_sent = c->confirmed_ms = 0;
	for (size_t i = 0; i < c->n_members; i++) {
		struct clog_peer *p = &c->peers[i];

		if (p->sync)
			gantry__clog_sync__free_unpacked(p->sync, NULL);
		*p = (struct clog_peer){.node = p->node, .heard_ms = c->now_ms};
	}
	clog__reset_unicast_state(c);
	clog__catchup_reset(c);
	clog__drop_proposals(c);
	clog__set_phase(c, CLOG_SYNC, reason);
	c->sync_since_ms = c->now_ms;
	clog__send_election_state(c);
}

/* Begins a new round on this member's initiative. A muted member cannot: the others would not receive its statement,
 * and it would ignore theirs. */
void clog__restart_election(struct clog *c, const char *reason)
{
	if (!c->mute)
		clog__begin_election_round(c, c->round + 1, reason);
}

/* Makes the first command of a cluster. Only a host without a log accepts it, and becomes the only voter. */
bool clog__bootstrap(struct clog *c, const uint8_t *command, size_t len, uint64_t cookie)
{
	uint32_t *ids = NULL;
	size_t n = 0;
	bool ok;

	if (c->phase != CLOG_SYNC || clog__last_index(c) || c->accepted || clog__voters(c)->n)
		return false;
	for (size_t i = 0; i < c->n_statements; i++)
		if (clog__find_peer(c, c->statements[i])->sync->last_index)
			return false;
	ok = c->voters_of(command, len, NULL, 0, &ids, &n) && n == 1 && ids[0] == c->node;
	free(ids);
	if (!ok)
		return false;
	c->accepted = 1;
	clog__log_append(c,
			 (struct clog_entry){.e = clog__entry_new(1, 1, command, len), .own = true, .cookie = cookie});
	clog__persist_entries_from(c, 1, "the first entry of a new cluster");
	clog__begin_election_round(c, c->round + 1, "a new cluster");
	return true;
}

void clog__end_snapshot_send(struct clog_outgoing **at)
{
	struct clog_outgoing *o = *at;

	*at = o->next;
	gantry__clog_snapshot__free_unpacked(o->chunk, NULL);
	buf_free(&o->data);
	free(o);
}

void clog__catchup_reset(struct clog *c)
{
	while (c->outgoing)
		clog__end_snapshot_send(&c->outgoing);
	for (size_t i = 0; i < c->n_tail; i++)
		gantry__log_entry__free_unpacked(c->tail[i].e, NULL);
	for (size_t i = 0; i < c->in.n_entries; i++)
		gantry__log_entry__free_unpacked(c->in.entries[i].e, NULL);
	c->n_tail = 0;
	free(c->in.entries);
	free(c->in.voters);
	buf_free(&c->in.data);
	c->in = (struct clog_incoming){0};
	c->caught_up = c->own_durable = false;
	c->querying = 0;
	c->snapshot_for = 0;
}

void clog__drop_proposals(struct clog *c)
{
	for (size_t i = 0; i < c->n_sent; i++) {
		for (size_t k = 0; k < c->sent[i].n; k++)
			clog__report_dropped_proposal(c, c->sent[i].cookies[k], -EAGAIN,
						      "sent, but the configuration changed");
		free(c->sent[i].cookies);
	}
	for (size_t i = 0; i < c->n_queue; i++) {
		clog__report_dropped_proposal(c, c->queue[i].cookie, -ENOTCONN,
					      "not sent before the configuration changed");
		free(c->queue[i].data);
	}
	c->n_sent = c->n_queue = 0;
}

bool clog__has_direct_link(const struct clog *c, uint32_t node)
{
	return node_ids_contain(c->links, c->n_links, node);
}

static void drop_out_of_order_appends(struct clog *c)
{
	for (size_t i = 0; i < c->n_early; i++)
		gantry__clog_append__free_unpacked(c->early[i], NULL);
	c->n_early = 0;
}

void clog__reset_unicast_state(struct clog *c)
{
	c->direct = false;
	c->leader_commit = c->commit_sent = c->waits_for = 0;
	c->n_linked = 0;
	for (size_t i = 0; i < c->n_members; i++)
		c->n_linked += clog__has_direct_link(c, c->members[i]);
	drop_out_of_order_appends(c);
}

void clog__enter_faulty_phase(struct clog *c, const char *why)
{
	if (c->phase == CLOG_FAULTY)
		return;
	c->faulty = why;
	c->decided = c->established = false;
	c->leader = 0;
	clog__drop_proposals(c);
	clog__set_phase(c, CLOG_FAULTY, why);
}
