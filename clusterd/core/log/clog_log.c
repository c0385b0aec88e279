#include "clusterd/core/log/clog_internal.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

uint64_t clog__last_index(const struct clog *c)
{
	return c->first_index + c->n_log - 1;
}

struct clog_entry *clog__entry(const struct clog *c, uint64_t index)
{
	if (index < c->first_index || index >= c->first_index + c->n_log)
		return NULL;
	return &c->log[index - c->first_index];
}

uint64_t clog_epoch_at(const struct clog *c, uint64_t index)
{
	const struct clog_entry *entry = clog__entry(c, index);

	if (entry)
		return entry->e->epoch;
	return index == c->snapshot_index ? c->snapshot_epoch : 0;
}

const Gantry__LogEntry *clog_entry_at(const struct clog *c, uint64_t index)
{
	const struct clog_entry *entry = clog__entry(c, index);

	return entry ? entry->e : NULL;
}

uint64_t clog__last_epoch(const struct clog *c)
{
	return clog_epoch_at(c, clog__last_index(c));
}

Gantry__LogEntry *clog__entry_new(uint64_t index, uint64_t epoch, const uint8_t *command, size_t len)
{
	Gantry__LogEntry *e = mem_alloc(sizeof(*e));

	gantry__log_entry__init(e);
	e->index = index;
	e->epoch = epoch;
	e->command.len = len;
	e->command.data = len ? mem_dup(command, len) : NULL;
	return e;
}

void clog__entries_push(struct clog_entry **array, size_t *n, size_t *cap, struct clog_entry entry)
{
	if (*n == *cap) {
		*cap = *cap ? 2 * *cap : 64;
		*array = mem_realloc(*array, *cap * sizeof(**array));
	}
	(*array)[(*n)++] = entry;
}

const struct clog_voters *clog__voters(const struct clog *c)
{
	return &c->voters[c->n_voters - 1];
}

const struct clog_voters *clog__voters_before_reconfig(const struct clog *c)
{
	const struct clog_voters *now = clog__voters(c);

	if (c->n_voters < 2 || now->index <= c->commit || !now[-1].n ||
	    clog_epoch_at(c, now->index) != clog_epoch_at(c, now->index - 1))
		return NULL;
	return &now[-1];
}

const struct clog_voters *clog__voters_at_index(const struct clog *c, uint64_t index)
{
	size_t i = c->n_voters - 1;

	while (i > 0 && c->voters[i].index > index)
		i--;
	return &c->voters[i];
}

/* Takes ownership of ids. */
void clog__add_voter_set(struct clog *c, uint64_t index, uint32_t *ids, size_t n)
{
	c->voters = mem_realloc(c->voters, (c->n_voters + 1) * sizeof(*c->voters));
	c->voters[c->n_voters++] = (struct clog_voters){.index = index, .ids = ids, .n = n};
}

void clog__log_append(struct clog *c, struct clog_entry entry)
{
	const struct clog_voters *now = clog__voters(c);
	uint32_t *ids = NULL;
	size_t n = 0;

	assert(entry.e->index == clog__last_index(c) + 1);
	assert(entry.e->epoch >= clog__last_epoch(c));
	clog__entries_push(&c->log, &c->n_log, &c->cap_log, entry);
	/* A change of the voters is effective as soon as it is in the log (only one host changes at a time, so a
	 * majority of the old set and one of the new set share a host). The snapshot's voters include earlier
	 * changes. */
	if (entry.e->index > c->snapshot_index &&
	    c->voters_of(entry.e->command.data, entry.e->command.len, now->ids, now->n, &ids, &n))
		clog__add_voter_set(c, entry.e->index, ids, n);
}

static void discard_log_entry(struct clog *c, struct clog_entry *entry)
{
	if (entry->own)
		clog__report_dropped_proposal(c, entry->cookie, -EAGAIN, "cut from the log");
	if (c->n_dropped == c->cap_dropped) {
		c->cap_dropped = c->cap_dropped ? 2 * c->cap_dropped : 64;
		c->dropped_entries = mem_realloc(c->dropped_entries, c->cap_dropped * sizeof(*c->dropped_entries));
	}
	/* A disk batch of this step may still refer to it. */
	c->dropped_entries[c->n_dropped++] = entry->e;
}

void clog__log_truncate(struct clog *c, uint64_t from)
{
	assert(from > c->commit && from >= c->first_index);
	while (c->n_log && clog__last_index(c) >= from)
		discard_log_entry(c, &c->log[--c->n_log]);
	while (c->n_voters > 1 && clog__voters(c)->index >= from)
		free(c->voters[--c->n_voters].ids);
}

void clog__log_replace(struct clog *c, uint64_t snapshot_index, uint64_t snapshot_epoch, const uint32_t *voters,
		       size_t n, uint64_t voters_index)
{
	while (c->n_log)
		discard_log_entry(c, &c->log[--c->n_log]);
	while (c->n_voters)
		free(c->voters[--c->n_voters].ids);
	clog__add_voter_set(c, voters_index, n ? mem_dup(voters, n * sizeof(*voters)) : NULL, n);
	c->snapshot_index = snapshot_index;
	c->snapshot_epoch = snapshot_epoch;
	c->first_index = snapshot_index + 1;
}

/* The store has a snapshot at snapshot_index. Keeps some entries before it for members that were away for a short
 * time. */
void clog__log_compact(struct clog *c, uint64_t snapshot_index)
{
	uint64_t keep_from;
	size_t drop;

	if (snapshot_index <= c->snapshot_index || snapshot_index > c->applied)
		return;
	c->snapshot_epoch = clog_epoch_at(c, snapshot_index);
	c->snapshot_index = snapshot_index;
	keep_from = snapshot_index > c->kept ? snapshot_index - c->kept + 1 : 1;
	if (keep_from <= c->first_index)
		return;
	drop = keep_from - c->first_index;
	for (size_t i = 0; i < drop; i++)
		gantry__log_entry__free_unpacked(c->log[i].e, NULL);
	memmove(c->log, c->log + drop, (c->n_log - drop) * sizeof(*c->log));
	c->n_log -= drop;
	c->first_index = keep_from;
	while (c->n_voters > 1 && c->voters[1].index < keep_from) {
		free(c->voters[0].ids);
		memmove(c->voters, c->voters + 1, --c->n_voters * sizeof(*c->voters));
	}
}

struct clog_disk_batch *clog__queue_disk_write_batch(struct clog *c, const char *reason)
{
	struct clog_disk_batch *b = clog__free_at_next_step(c, mem_alloc(sizeof(*b)));

	if (c->n_batches == c->cap_batches) {
		c->cap_batches = c->cap_batches ? 2 * c->cap_batches : 32;
		c->batches = mem_realloc(c->batches, c->cap_batches * sizeof(*c->batches));
	}
	b->serial = ++c->next_batch;
	b->accepted_epoch = c->accepted;
	b->commit_index = c->commit;
	c->batches[c->n_batches++] = (struct clog_batch_note){
		.serial = b->serial, .last_index = clog__last_index(c), .view = c->view, .round = c->round};
	clog__queue_output_action(c, CLOG_ACTION_DISK, reason)->u.disk = b;
	return b;
}

struct clog_batch_note *clog__last_disk_write_batch(struct clog *c)
{
	return &c->batches[c->n_batches - 1];
}

struct clog_disk_batch *clog__persist_entries_from(struct clog *c, uint64_t from, const char *reason)
{
	struct clog_disk_batch *b = clog__queue_disk_write_batch(c, reason);
	uint64_t last = clog__last_index(c);
	Gantry__LogEntry **list;

	if (from > last)
		return b;
	list = clog__free_at_next_step(c, mem_alloc((last - from + 1) * sizeof(*list)));
	for (uint64_t i = from; i <= last; i++)
		list[b->n_entries++] = clog__entry(c, i)->e;
	b->entries = list;
	return b;
}

void clog__buffer_entry(struct clog *c, struct clog_entry entry)
{
	if (c->n_tail >= CLOG_TAIL_MAX || (c->n_tail && c->tail[c->n_tail - 1].e->index + 1 != entry.e->index)) {
		for (size_t i = 0; i < c->n_tail; i++)
			gantry__log_entry__free_unpacked(c->tail[i].e, NULL);
		c->n_tail = 0;
	}
	if (!c->n_tail)
		c->tail_from = entry.e->index;
	clog__entries_push(&c->tail, &c->n_tail, &c->cap_tail, entry);
}
