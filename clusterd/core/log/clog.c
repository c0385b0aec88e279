#include "clusterd/core/log/clog.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/log/clog_internal.h"

static void *clog_arena_alloc(void *data, size_t size)
{
	struct clog_arena *a = data;
	size_t n_qwords = (size + sizeof(uint64_t) - 1) / sizeof(uint64_t);
	void *p = a->buffer + a->used;

	if (n_qwords > CLOG_ARENA_QWORDS - a->used)
		return mem_alloc(size);
	a->used += n_qwords;
	return p;
}

static void clog_arena_free(void *data, void *p)
{
	struct clog_arena *a = data;

	if (p && ((uint64_t *)p < a->buffer || (uint64_t *)p >= a->buffer + CLOG_ARENA_QWORDS))
		free(p);
}

struct clog *clog_new(uint32_t node, struct clog_disk_state *disk, clog_voters_fn voters_of)
{
	struct clog *c = mem_alloc(sizeof(*c));

	c->node = node;
	c->voters_of = voters_of;
	c->arena.allocator =
		(ProtobufCAllocator){.alloc = clog_arena_alloc, .free = clog_arena_free, .allocator_data = &c->arena};
	c->kept = disk->kept_entries ? disk->kept_entries : LIMIT_CLOG_KEPT_ENTRIES;
	c->accepted = disk->accepted_epoch;
	c->snapshot_index = disk->snapshot_index;
	c->snapshot_epoch = disk->snapshot_epoch;
	c->applied = c->commit = disk->snapshot_index;
	c->first_index = disk->n_entries ? disk->entries[0]->index : disk->snapshot_index + 1;
	clog__add_voter_set(c, disk->voters_index, disk->voters, disk->n_voters);
	for (size_t i = 0; i < disk->n_entries; i++)
		clog__log_append(c, (struct clog_entry){.e = disk->entries[i]});
	free(disk->entries);
	if (disk->commit_index > c->commit)
		c->commit = disk->commit_index < clog__last_index(c) ? disk->commit_index : clog__last_index(c);
	c->durable = clog__last_index(c);
	disk->entries = NULL;
	disk->voters = NULL;
	return c;
}

void clog_free(struct clog *c)
{
	if (!c)
		return;
	for (size_t i = 0; i < c->n_garbage; i++)
		free(c->garbage[i]);
	for (size_t i = 0; i < c->n_dropped; i++)
		gantry__log_entry__free_unpacked(c->dropped_entries[i], NULL);
	clog__catchup_reset(c);
	clog__reset_unicast_state(c);
	free(c->early);
	free(c->links);
	for (size_t i = 0; i < c->n_log; i++)
		gantry__log_entry__free_unpacked(c->log[i].e, NULL);
	for (size_t i = 0; i < c->n_voters; i++)
		free(c->voters[i].ids);
	for (size_t i = 0; i < c->n_members; i++)
		if (c->peers[i].sync)
			gantry__clog_sync__free_unpacked(c->peers[i].sync, NULL);
	for (size_t i = 0; i < c->n_batches; i++)
		buf_free(&c->batches[i].snapshot);
	for (size_t i = 0; i < c->n_sent; i++)
		free(c->sent[i].cookies);
	for (size_t i = 0; i < c->n_queue; i++)
		free(c->queue[i].data);
	free(c->garbage);
	free(c->dropped_entries);
	free(c->log);
	free(c->voters);
	free(c->members);
	free(c->peers);
	free(c->statements);
	free(c->synced);
	free(c->deciding_voters);
	free(c->deciding_old);
	free(c->fenced);
	free(c->acked);
	free(c->tail);
	free(c->queue);
	free(c->sent);
	free(c->batches);
	free(c->actions);
	free(c);
}

static void on_clog_disk_done(struct clog *c, uint64_t serial, int rc)
{
	struct clog_batch_note note;

	assert(c->n_batches && c->batches[0].serial == serial);
	note = c->batches[0];
	memmove(c->batches, c->batches + 1, --c->n_batches * sizeof(*c->batches));
	clog__free_at_next_step(c, note.snapshot.data);
	if (rc < 0) {
		clog__enter_faulty_phase(c, "the log could not be written to this host's disk");
		return;
	}
	c->durable = note.last_index;
	if (note.install) {
		struct clog_action *a = clog__queue_output_action(c, CLOG_ACTION_INSTALL, "the snapshot is durable");

		a->u.install.index = note.snapshot_index;
		a->u.install.epoch = note.snapshot_epoch;
		a->u.install.data = note.snapshot.data;
		a->u.install.len = note.snapshot.len;
		c->applied = note.snapshot_index;
		clog__apply_committed(c);
	}
	if (MUTANT(apply_before_commit) && c->phase == CLOG_NORMAL && c->durable > c->commit) {
		c->commit = c->durable;
		clog__apply_committed(c);
	}
	if (note.adopt && c->phase == CLOG_ADOPT && note.view == c->view && note.round == c->round)
		clog__on_catchup_durable(c);
	clog__on_entries_durable(c);
}

/* All other messages need the group's order. */
static bool is_clog_unicast_message(const Gantry__ClogMessage *m)
{
	return m->body_case == GANTRY__CLOG_MESSAGE__BODY_PROPOSE ||
	       m->body_case == GANTRY__CLOG_MESSAGE__BODY_APPEND || m->body_case == GANTRY__CLOG_MESSAGE__BODY_ACK ||
	       m->body_case == GANTRY__CLOG_MESSAGE__BODY_SOFT;
}

static void dispatch_clog_message(struct clog *c, uint32_t sender, const Gantry__ClogMessage *m, bool direct)
{
	switch (m->body_case) {
	case GANTRY__CLOG_MESSAGE__BODY_PROPOSE:
		clog__on_propose(c, sender, m->propose);
		break;
	case GANTRY__CLOG_MESSAGE__BODY_APPEND:
		clog__on_append(c, sender, m->append, direct);
		break;
	case GANTRY__CLOG_MESSAGE__BODY_ACK:
		clog__on_ack(c, sender, m->ack, direct);
		break;
	case GANTRY__CLOG_MESSAGE__BODY_SYNC:
		clog__on_peer_election_state(c, sender, m->sync);
		break;
	case GANTRY__CLOG_MESSAGE__BODY_ADOPTED:
		clog__on_peer_adopted_log(c, sender, m->adopted);
		break;
	case GANTRY__CLOG_MESSAGE__BODY_CATCHUP:
		clog__on_catchup_request(c, sender, m->catchup);
		break;
	case GANTRY__CLOG_MESSAGE__BODY_ENTRIES:
		clog__on_catchup_entries(c, sender, m->entries);
		break;
	case GANTRY__CLOG_MESSAGE__BODY_SNAPSHOT:
		clog__on_snapshot_chunk(c, sender, m->snapshot);
		break;
	case GANTRY__CLOG_MESSAGE__BODY_SOFT: {
		struct clog_action *a = clog__queue_output_action(c, CLOG_ACTION_GOSSIP, "gossip");

		a->u.soft.sender = sender;
		a->u.soft.kind = m->soft->kind;
		a->u.soft.data = clog__free_at_next_step(c, mem_dup(m->soft->data.data, m->soft->data.len));
		a->u.soft.len = m->soft->data.len;
		break;
	}
	default:
		break;
	}
}

static void on_clog_message(struct clog *c, const struct clog_event *event)
{
	uint32_t sender = event->u.message.sender;
	struct clog_peer *p = clog__find_peer(c, sender);
	const Gantry__ClogMessage *m = event->u.message.read;
	Gantry__ClogMessage *own = NULL;

	c->arena.used = 0;
	if (!m)
		m = own =
			gantry__clog_message__unpack(&c->arena.allocator, event->u.message.len, event->u.message.data);
	if (!m)
		return;
	if (p) {
		/* Detects a corosync that delivers nothing while the direct connections work. */
		if (!event->u.message.direct)
			p->heard_ms = c->now_ms;
		p->level = m->level;
	}
	if (m->version > CLOG_PROTOCOL)
		clog__enter_faulty_phase(
			c, "the cluster's log uses a newer protocol than this program: install the cluster's "
			   "release on this host");
	else if (m->sender == sender && (!event->u.message.direct || is_clog_unicast_message(m)))
		dispatch_clog_message(c, sender, m, event->u.message.direct);
	if (own)
		gantry__clog_message__free_unpacked(own, &c->arena.allocator);
}

static void send_clog_gossip(struct clog *c, const struct clog_event *event)
{
	Gantry__ClogMessage m = GANTRY__CLOG_MESSAGE__INIT;
	Gantry__ClogSoft soft = GANTRY__CLOG_SOFT__INIT;

	if (!c->n_members || event->u.soft.len > CLOG_CHUNK_BYTES)
		return;
	soft.kind = event->u.soft.kind;
	soft.data = (ProtobufCBinaryData){.data = (uint8_t *)event->u.soft.data, .len = event->u.soft.len};
	m.body_case = GANTRY__CLOG_MESSAGE__BODY_SOFT;
	m.soft = &soft;
	if (!event->u.soft.direct)
		clog__multicast(c, &m, "gossip");
	else if (!event->u.soft.to)
		clog__unicast(c, 0, &m, "gossip");
	else if (clog__has_direct_link(c, event->u.soft.to))
		clog__send_to_any_node(c, event->u.soft.to, &m, "gossip");
}

static void begin_clog_step(struct clog *c, uint64_t now_ms)
{
	for (size_t i = 0; i < c->n_garbage; i++)
		free(c->garbage[i]);
	for (size_t i = 0; i < c->n_dropped; i++)
		gantry__log_entry__free_unpacked(c->dropped_entries[i], NULL);
	c->n_garbage = c->n_dropped = c->n_actions = 0;
	/* This process was stopped for a while, so the silence of the others means nothing. */
	if (now_ms > c->now_ms + CLOG_LEADER_SILENT_MS / 2) {
		for (size_t i = 0; i < c->n_members; i++)
			c->peers[i].heard_ms = now_ms;
		c->requested_ms = now_ms;
	}
	c->now_ms = now_ms;
}

void clog_step(struct clog *c, const struct clog_event *event, const struct clog_action **ret, size_t *ret_n)
{
	begin_clog_step(c, event->now_ms);
	if (c->phase == CLOG_FAULTY) {
		if (event->type == CLOG_EVENT_PROPOSE)
			clog__report_dropped_proposal(c, event->u.propose.cookie, -EIO, "this host's log is faulty");
		*ret = c->actions;
		*ret_n = c->n_actions;
		return;
	}
	clog__apply_committed(c);
	switch (event->type) {
	case CLOG_EVENT_VIEW:
		clog__on_membership_change(c, event->u.view.id, event->u.view.members, event->u.view.n_members);
		break;
	case CLOG_EVENT_DISCONNECTED:
		clog__on_membership_change(c, 0, NULL, 0);
		break;
	case CLOG_EVENT_MESSAGE:
		on_clog_message(c, event);
		break;
	case CLOG_EVENT_LINK:
		clog__on_peer_connection_change(c, event->u.link.node, event->u.link.up);
		break;
	case CLOG_EVENT_DISK_DONE:
		on_clog_disk_done(c, event->u.disk_done.serial, event->u.disk_done.rc);
		break;
	case CLOG_EVENT_PROPOSE:
		clog__propose(c, event->u.propose.command, event->u.propose.len, event->u.propose.cookie);
		break;
	case CLOG_EVENT_SNAPSHOT:
		clog__start_snapshot_send(c, event->u.snapshot.index, event->u.snapshot.epoch, event->u.snapshot.data,
					  event->u.snapshot.len);
		break;
	case CLOG_EVENT_COMPACT:
		clog__log_compact(c, event->u.compact.index);
		break;
	case CLOG_EVENT_GOSSIP:
		send_clog_gossip(c, event);
		break;
	case CLOG_EVENT_FENCED:
		clog__on_voters_fenced(c, event->u.fenced.nodes, event->u.fenced.n, event->u.fenced.recovery_ms);
		break;
	case CLOG_EVENT_TICK:
		clog__election_tick(c);
		clog__catchup_tick(c);
		clog__replication_tick(c);
		break;
	}
	clog__send_commit(c);
	*ret = c->actions;
	*ret_n = c->n_actions;
}

void clog_set_feature_level(struct clog *c, uint32_t level)
{
	c->level = level;
}

uint32_t clog_member_feature_level(struct clog *c, uint32_t node)
{
	const struct clog_peer *p = clog__find_peer(c, node);

	return p ? p->level : 0;
}

uint64_t clog_quorate_epoch(const struct clog *c)
{
	return c->phase == CLOG_NORMAL ? c->epoch : 0;
}
