/* ADOPT: after the decision each member makes its log equal to the winner's, makes the new epoch durable and sends
 * ADOPTED. Late members do so while a quorum is NORMAL; they buffer new entries in their tail. */
#include "clusterd/core/log/clog_internal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Returns the last index needed before newly delivered entries can be appended. */
static uint64_t last_needed_log_index(const struct clog *c)
{
	return c->established ? c->tail_from - 1 : c->base_index;
}

static uint64_t last_received_log_index(const struct clog *c)
{
	if (!c->in.wanted)
		return clog__last_index(c);
	return c->in.n_entries ? c->in.entries[c->in.n_entries - 1].e->index : c->in.index;
}

static bool is_log_snapshot_received(const struct clog *c)
{
	return c->in.total && c->in.data.len == c->in.total;
}

static void request_missing_log_entries(struct clog *c, uint32_t whom)
{
	Gantry__ClogMessage m = GANTRY__CLOG_MESSAGE__INIT;
	Gantry__ClogCatchup catchup = GANTRY__CLOG_CATCHUP__INIT;

	c->querying = whom;
	c->requested_ms = c->now_ms;
	catchup.view = c->view;
	catchup.round = c->round;
	catchup.epoch = c->epoch;
	catchup.to = whom;
	catchup.snapshot = c->in.wanted && !is_log_snapshot_received(c);
	catchup.from_index = last_received_log_index(c) + 1;
	m.body_case = GANTRY__CLOG_MESSAGE__BODY_CATCHUP;
	m.catchup = &catchup;
	clog__multicast(c, &m, "behind the winner's log");
}

/* Commits what the winner had committed. The commit index becomes durable with the log; otherwise a host that loses
 * power before the next command would not know which hosts to ask (node_membership.c). */
static void adopt_commit_index(struct clog *c)
{
	uint64_t commit = clog__find_peer(c, c->winner)->sync->commit_index;

	if (commit > c->commit)
		c->commit = commit;
}

static void append_buffered_log_entries(struct clog *c)
{
	for (size_t i = 0; i < c->n_tail; i++)
		clog__log_append(c, c->tail[i]);
	c->n_tail = 0;
}

/* Makes the complete log durable in one batch; ADOPTED follows its DISK_DONE. */
static void persist_log_after_catchup(struct clog *c, uint64_t from)
{
	struct clog_disk_batch *b;

	if (c->in.wanted) {
		struct clog_batch_note *note;

		clog__log_replace(c, c->in.index, c->in.epoch, c->in.voters, c->in.n_voters, c->in.voters_index);
		c->commit = c->in.index;
		for (size_t i = 0; i < c->in.n_entries; i++)
			clog__log_append(c, c->in.entries[i]);
		c->in.n_entries = 0;
		append_buffered_log_entries(c);
		b = clog__persist_entries_from(c, c->first_index, "the winner's snapshot and log");
		note = clog__last_disk_write_batch(c);
		note->install = true;
		note->snapshot = c->in.data;
		note->snapshot_index = c->in.index;
		note->snapshot_epoch = c->in.epoch;
		c->in.data = (struct buf){0};
		b->replace_all = true;
		b->snapshot = note->snapshot.data;
		b->snapshot_len = note->snapshot.len;
		b->snapshot_index = c->in.index;
		b->snapshot_epoch = c->in.epoch;
		b->snapshot_voters = c->voters[0].ids;
		b->n_snapshot_voters = c->voters[0].n;
		c->in.wanted = false;
	} else {
		append_buffered_log_entries(c);
		adopt_commit_index(c);
		b = clog__persist_entries_from(c, from, "own log is the winner's");
	}
	/* Not in a later batch: ADOPTED lets the leader give this host a vote, which is useless while it is marked. */
	b->adopted = !MUTANT(mark_outlives_adoption);
	clog__last_disk_write_batch(c)->adopt = true;
	c->caught_up = true;
	c->querying = 0;
}

/* Returns the highest index at which both logs have the same epoch. They are equal up to there
 * (docs/internals/log.md). */
static uint64_t last_matching_log_index(const struct clog *c, const Gantry__ClogSync *winner)
{
	uint64_t i = clog__last_index(c) < winner->last_index ? clog__last_index(c) : winner->last_index;
	size_t mark = winner->n_marks;

	while (i > c->commit && i >= winner->first_index) {
		const struct clog_entry *mine = clog__entry(c, i);

		while (mark && winner->marks[mark - 1]->first_index > i)
			mark--;
		if (!mine || !mark)
			break;
		if (mine->e->epoch == winner->marks[mark - 1]->epoch)
			return i;
		i--;
	}
	/* Every log that can win has the committed entries. */
	return c->commit;
}

void clog__catchup_begin(struct clog *c)
{
	const Gantry__ClogSync *winner = clog__find_peer(c, c->winner)->sync;
	uint64_t match, last = clog__last_index(c);
	bool cut = false;

	if (c->base_index < c->commit) {
		clog__enter_faulty_phase(
			c, "the quorum's log lacks commands that are committed here: this disk or theirs was "
			   "replaced by an older one");
		return;
	}
	clog__set_phase(c, CLOG_ADOPT, "the sync is decided");
	if (!MUTANT(accepted_epoch_not_raised))
		c->accepted = c->epoch;
	match = c->winner == c->node ? last : last_matching_log_index(c, winner);
	if (match + 1 < winner->first_index) {
		c->in.wanted = true;
		request_missing_log_entries(c, c->winner);
		return;
	}
	if (MUTANT(tail_not_cut) && last > match && last <= c->base_index)
		match = last;
	if (match < last) {
		clog__log_truncate(c, match + 1);
		cut = true;
	}
	if (match == c->base_index) {
		persist_log_after_catchup(c, match + 1);
	} else {
		clog__queue_disk_write_batch(c, "the new epoch");
		request_missing_log_entries(c, c->winner);
	}
	if (cut) {
		struct clog_action *disk = &c->actions[c->n_actions - 1];

		while (disk->type != CLOG_ACTION_DISK)
			disk--;
		((struct clog_disk_batch *)disk->u.disk)->truncate_from = match + 1;
	}
}

void clog__on_catchup_durable(struct clog *c)
{
	Gantry__ClogMessage m = GANTRY__CLOG_MESSAGE__INIT;
	Gantry__ClogAdopted adopted = GANTRY__CLOG_ADOPTED__INIT;

	c->own_durable = true;
	adopted.view = c->view;
	adopted.round = c->round;
	adopted.epoch = c->epoch;
	adopted.winner = c->winner;
	adopted.base_index = c->base_index;
	m.body_case = GANTRY__CLOG_MESSAGE__BODY_ADOPTED;
	m.adopted = &adopted;
	clog__multicast(c, &m, "own log and epoch are durable");
	clog__enter_normal_phase(c);
}

/* Handles a silent winner (a new round, because nobody can be NORMAL without it) and a silent member that should send
 * us entries (another one that has adopted; if there is none, a new round). */
void clog__catchup_tick(struct clog *c)
{
	size_t at = 0;

	if (c->phase != CLOG_ADOPT)
		return;
	if (!c->established && c->winner != c->node && !clog__find_peer(c, c->winner)->adopted &&
	    c->now_ms - clog__find_peer(c, c->winner)->heard_ms >= CLOG_WINNER_SILENT_MS) {
		clog__restart_election(c, "the winner of the sync has stopped answering");
		return;
	}
	if (!c->querying || c->now_ms - c->requested_ms < CLOG_ADOPT_STUCK_MS)
		return;
	for (size_t i = 0; i < c->n_synced; i++)
		if (c->synced[i] == c->querying)
			at = i + 1;
	for (size_t i = 0; i < c->n_synced; i++) {
		uint32_t other = c->synced[(at + i) % c->n_synced];

		if (other == c->node)
			continue;
		request_missing_log_entries(c, other);
		return;
	}
	if (c->mute)
		request_missing_log_entries(c, c->querying);
	else if (!c->established)
		clog__restart_election(c, "the winner of the sync is silent");
}

static bool is_for_this_node_and_round(const struct clog *c, uint64_t view, uint32_t round, uint64_t epoch, uint32_t to)
{
	return c->decided && view == c->view && round == c->round && epoch == c->epoch && to == c->node;
}

/* Returns whether a quorum can commit without the member that is behind. Its messages share the group with the chunks
 * for that member, so only one small chunk is in flight at a time. */
static bool is_catchup_throttled(const struct clog *c)
{
	return c->n_members - 1 > clog__voters(c)->n / 2;
}

static size_t catchup_chunk_bytes(const struct clog *c)
{
	return is_catchup_throttled(c) ? CLOG_PACED_CHUNK_BYTES : CLOG_CHUNK_BYTES;
}

static uint64_t send_catchup_chunk(struct clog *c, uint32_t to, uint64_t from, bool last_of_reply, uint64_t reply_end)
{
	Gantry__ClogMessage m = GANTRY__CLOG_MESSAGE__INIT;
	Gantry__ClogEntries entries = GANTRY__CLOG_ENTRIES__INIT;
	Gantry__LogEntry **list = NULL;
	size_t n = 0, bytes = 0;

	while (from <= reply_end && (!n || bytes < catchup_chunk_bytes(c))) {
		struct clog_entry *entry = clog__entry(c, from);

		bytes += entry->e->command.len + 32;
		if (n && bytes > catchup_chunk_bytes(c))
			break;
		list = mem_realloc(list, (n + 1) * sizeof(*list));
		list[n++] = entry->e;
		from++;
	}
	entries.view = c->view;
	entries.round = c->round;
	entries.epoch = c->epoch;
	entries.to = to;
	entries.entries = list;
	entries.n_entries = n;
	/* The receiver then requests the next ones. */
	entries.last_index = last_of_reply || from > reply_end ? from - 1 : 0;
	entries.commit_index = c->commit;
	m.body_case = GANTRY__CLOG_MESSAGE__BODY_ENTRIES;
	m.entries = &entries;
	clog__multicast(c, &m, "entries for a member that is behind");
	free(list);
	return from;
}

void clog__on_catchup_request(struct clog *c, uint32_t sender, const Gantry__ClogCatchup *m)
{
	int chunks = is_catchup_throttled(c) ? 1 : CLOG_CHUNKS_PER_REQUEST;
	uint64_t from = m->from_index;

	if (!is_for_this_node_and_round(c, m->view, m->round, m->epoch, m->to) || !c->caught_up)
		return;
	if (m->snapshot || from < c->first_index) {
		c->snapshot_for = sender;
		clog__queue_output_action(c, CLOG_ACTION_NEED_SNAPSHOT, "a member is behind our oldest entry");
		return;
	}
	for (int i = 0; i < chunks && from <= clog__last_index(c); i++)
		from = send_catchup_chunk(c, sender, from, i == chunks - 1, clog__last_index(c));
}

/* Requests the next entries, or finishes when none is missing. */
static void continue_log_catchup(struct clog *c, uint64_t from, bool reply_ended)
{
	if (c->in.wanted && !is_log_snapshot_received(c))
		return;
	if (last_received_log_index(c) == last_needed_log_index(c)) {
		persist_log_after_catchup(c, from);
		return;
	}
	assert(last_received_log_index(c) < last_needed_log_index(c));
	if (!c->in.wanted && clog__last_index(c) >= from)
		clog__persist_entries_from(c, from, "entries from the winner");
	if (reply_ended)
		request_missing_log_entries(c, c->querying);
}

void clog__on_catchup_entries(struct clog *c, uint32_t sender, const Gantry__ClogEntries *m)
{
	uint64_t from = clog__last_index(c) + 1;

	if (!is_for_this_node_and_round(c, m->view, m->round, m->epoch, m->to) || c->caught_up || !c->querying ||
	    sender != c->querying)
		return;
	if (c->in.wanted && !is_log_snapshot_received(c))
		return;
	for (size_t i = 0; i < m->n_entries; i++) {
		const Gantry__LogEntry *e = m->entries[i];
		struct clog_entry entry = {0};

		if (e->index != last_received_log_index(c) + 1 || e->index > last_needed_log_index(c))
			continue;
		entry.e = clog__entry_new(e->index, e->epoch, e->command.data, e->command.len);
		if (c->in.wanted)
			clog__entries_push(&c->in.entries, &c->in.n_entries, &c->in.cap_entries, entry);
		else
			clog__log_append(c, entry);
	}
	c->requested_ms = c->now_ms;
	continue_log_catchup(c, from, m->last_index && m->last_index <= last_received_log_index(c));
}

/* Returns the link to the snapshot that this member is getting; to NULL if there is none. */
static struct clog_outgoing **find_outgoing_log_snapshot(struct clog *c, uint32_t to)
{
	struct clog_outgoing **at = &c->outgoing;

	while (*at && (*at)->chunk->to != to)
		at = &(*at)->next;
	return at;
}

static void send_log_snapshot_chunk(struct clog *c, const struct clog_outgoing *o)
{
	Gantry__ClogMessage m = GANTRY__CLOG_MESSAGE__INIT;
	Gantry__ClogSnapshot chunk = *o->chunk;
	size_t rest = o->data.len - chunk.offset;

	chunk.data.data = o->data.data + chunk.offset;
	chunk.data.len = rest < catchup_chunk_bytes(c) ? rest : catchup_chunk_bytes(c);
	m.body_case = GANTRY__CLOG_MESSAGE__BODY_SNAPSHOT;
	m.snapshot = &chunk;
	clog__multicast(c, &m, "a snapshot for a member that is behind");
}

void clog__start_snapshot_send(struct clog *c, uint64_t index, uint64_t epoch, const uint8_t *data, size_t len)
{
	Gantry__ClogSnapshot first = GANTRY__CLOG_SNAPSHOT__INIT;
	const struct clog_voters *voters;
	struct clog_outgoing **at, *o;

	first.to = c->snapshot_for;
	c->snapshot_for = 0;
	if (!first.to || !c->decided || !len || index + 1 < c->first_index)
		return;
	voters = clog__voters_at_index(c, index);
	first.view = c->view;
	first.round = c->round;
	first.epoch = c->epoch;
	first.index = index;
	first.entry_epoch = epoch;
	first.total_bytes = len;
	first.voters = voters->ids;
	first.n_voters = voters->n;
	first.voters_index = voters->index;
	at = find_outgoing_log_snapshot(c, first.to);
	if (*at)
		clog__end_snapshot_send(at);
	o = mem_alloc(sizeof(*o));
	o->chunk = pb_clone(&first);
	buf_append(&o->data, data, len);
	o->next = c->outgoing;
	c->outgoing = o;
	send_log_snapshot_chunk(c, o);
}

static void on_log_snapshot_chunk_echo(struct clog *c, const Gantry__ClogSnapshot *m)
{
	struct clog_outgoing **at = find_outgoing_log_snapshot(c, m->to), *o = *at;

	if (!o || m->view != c->view || m->round != c->round || m->index != o->chunk->index ||
	    m->offset != o->chunk->offset)
		return;
	o->chunk->offset += m->data.len;
	if (o->chunk->offset < o->data.len)
		send_log_snapshot_chunk(c, o);
	else
		clog__end_snapshot_send(at);
}

/* Drops buffered entries that the snapshot includes. */
static void drop_buffered_log_entries_upto(struct clog *c, uint64_t index)
{
	size_t drop = 0;

	if (!c->established || index < c->tail_from)
		return;
	while (drop < c->n_tail && c->tail[drop].e->index <= index)
		gantry__log_entry__free_unpacked(c->tail[drop++].e, NULL);
	memmove(c->tail, c->tail + drop, (c->n_tail - drop) * sizeof(*c->tail));
	c->n_tail -= drop;
	c->tail_from = index + 1;
}

void clog__on_snapshot_chunk(struct clog *c, uint32_t sender, const Gantry__ClogSnapshot *m)
{
	if (sender == c->node)
		on_log_snapshot_chunk_echo(c, m);
	if (!is_for_this_node_and_round(c, m->view, m->round, m->epoch, m->to) || c->caught_up || sender != c->querying)
		return;
	if (!c->in.wanted) {
		/* The sender has compacted its log since our request. */
		c->in.wanted = true;
	}
	if (m->offset == 0) {
		for (size_t i = 0; i < c->in.n_entries; i++)
			gantry__log_entry__free_unpacked(c->in.entries[i].e, NULL);
		c->in.n_entries = 0;
		buf_free(&c->in.data);
		c->in.index = m->index;
		c->in.epoch = m->entry_epoch;
		c->in.total = m->total_bytes;
		free(c->in.voters);
		c->in.voters = m->n_voters ? mem_dup(m->voters, m->n_voters * sizeof(*m->voters)) : NULL;
		c->in.n_voters = m->n_voters;
		c->in.voters_index = m->voters_index;
	}
	if (m->index != c->in.index || m->offset != c->in.data.len || m->offset + m->data.len > c->in.total)
		return;
	buf_append(&c->in.data, m->data.data, m->data.len);
	c->requested_ms = c->now_ms;
	if (!is_log_snapshot_received(c))
		return;
	/* Our own log may be newer than the snapshot by now. */
	drop_buffered_log_entries_upto(c, c->in.index);
	continue_log_catchup(c, 0, true);
}
