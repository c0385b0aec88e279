#include "storage/replica/core.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/mutant.h"

#define RESYNCS 4	     /* parts that are copied at the same time */
#define VERIFICATIONS 16     /* parts that the two disks read at the same time; one while the guest uses the disk */
#define MARKED_MAX 4096	     /* parts; more of them are cleared as soon as possible */
#define MARKED_IDLE_TICKS 10 /* without a write; then all are cleared */

/* Flags of a part. */
enum {
	REGION_DIRTY_PENDING = 1, /* has to get into the map on the disk */
	REGION_DIRTY_WRITING = 2, /* is on its way there */
	REGION_DIRTY_ON_DISK = 4, /* is there */
	REGION_UNSENT = 8,	  /* the other side lacks something */
	REGION_RESYNCING = 16,	  /* it is being sent */
	REGION_TOUCHED = 32,	  /* written since the running flush of both sides began */
	REGION_UNVERIFIED = 64,	  /* the running verification has not compared it yet */
	REGION_DIRTY = REGION_DIRTY_PENDING | REGION_DIRTY_WRITING | REGION_DIRTY_ON_DISK,
};

struct core {
	uint64_t size;
	size_t n_parts, marked, unsent;
	uint8_t *parts, *map;
	size_t dirty_from, dirty_to;	 /* bytes of the map that differ from the disk */
	size_t writing_from, writing_to; /* being written; equal: nothing is */
	bool map_failed;
	size_t resync_at;
	unsigned resyncs;
	bool resting; /* something failed here: try again at the next tick */
	struct request *first, **end, *settling;
	uint64_t next_id, instance, last;
	unsigned links, settling_link, idle_ticks;
	/* Counts what needs a flush: complete writes that were not durable, and new links. `flushed` is its value when
	 * the last flush arrived that both sides have completed. */
	uint64_t unflushed, flushed;
	unsigned writes, writes_before; /* of clients, since their last flush, and between the last two */
	bool serving, lost, link, equal, permitted;
	enum { DISK_ATTACHED, DISK_DETACHING, DISK_DETACHED } disk;
	bool diskless_permitted;
	struct request *detach_flush;
	enum verify_mode verify;
	size_t unverified;
	uint64_t differing, verify_first_id; /* earlier requests belong to another verification */
	unsigned busy_ticks;		     /* not 0: a client has made a request lately */
	uint64_t round, equal_round;
	enum core_state state;
	const struct core_io *io;
	void *data;
};

/* ---- parts and the map ---- */

size_t replica_bitmap_bytes(uint64_t size)
{
	return (size / PART_BYTES + (size % PART_BYTES != 0) + 7) / 8;
}

static size_t first_bitmap_region_of_io(const struct request *r)
{
	return r->offset / PART_BYTES;
}

/* Behind the last one. */
static size_t end_bitmap_region_of_io(const struct request *r)
{
	return r->len ? (r->offset + r->len - 1) / PART_BYTES + 1 : first_bitmap_region_of_io(r);
}

static void update_replica_dirty_bit(struct core *c, size_t part, bool set)
{
	size_t byte = part / 8;

	c->map[byte] = set ? c->map[byte] | 1u << part % 8 : c->map[byte] & ~(1u << part % 8);
	c->marked += set ? 1 : -1;
	if (c->dirty_from == c->dirty_to) {
		c->dirty_from = byte;
		c->dirty_to = byte + 1;
	}
	c->dirty_from = byte < c->dirty_from ? byte : c->dirty_from;
	c->dirty_to = byte + 1 > c->dirty_to ? byte + 1 : c->dirty_to;
}

static void mark_replica_region_sent(struct core *c, size_t part)
{
	c->unsent -= !!(c->parts[part] & REGION_UNSENT);
	c->parts[part] &= ~REGION_UNSENT;
}

static void clear_replica_region_dirty(struct core *c, size_t part)
{
	if (!(c->parts[part] & REGION_DIRTY))
		return;
	c->parts[part] &= ~REGION_DIRTY;
	update_replica_dirty_bit(c, part, false);
}

static void mark_replica_region_unsent(struct core *c, size_t part)
{
	c->unsent += !(c->parts[part] & REGION_UNSENT);
	c->parts[part] |= REGION_UNSENT;
}

static void mark_replica_io_unsent(struct core *c, const struct request *r)
{
	for (size_t p = first_bitmap_region_of_io(r); p < end_bitmap_region_of_io(r); p++)
		mark_replica_region_unsent(c, p);
}

static bool all_replica_regions_have_flag(const struct core *c, const struct request *r, unsigned flag)
{
	for (size_t p = first_bitmap_region_of_io(r); p < end_bitmap_region_of_io(r); p++)
		if (!(c->parts[p] & flag))
			return false;
	return true;
}

static bool any_replica_region_has_flag(const struct core *c, const struct request *r, unsigned flag)
{
	for (size_t p = first_bitmap_region_of_io(r); p < end_bitmap_region_of_io(r); p++)
		if (c->parts[p] & flag)
			return true;
	return false;
}

/* Returns whether the map on the disk has all parts of the request; otherwise they will get there. */
static bool ensure_replica_regions_dirty(struct core *c, const struct request *r)
{
	for (size_t p = first_bitmap_region_of_io(r); p < end_bitmap_region_of_io(r); p++) {
		c->parts[p] |= REGION_TOUCHED;
		if (c->parts[p] & REGION_DIRTY)
			continue;
		c->parts[p] |= REGION_DIRTY_PENDING;
		update_replica_dirty_bit(c, p, true);
	}
	return MUTANT(mark_not_awaited) || all_replica_regions_have_flag(c, r, REGION_DIRTY_ON_DISK);
}

static void write_replica_dirty_bitmap(struct core *c)
{
	if (c->dirty_from == c->dirty_to || c->writing_from != c->writing_to || c->map_failed)
		return;
	c->writing_from = c->dirty_from;
	c->writing_to = c->dirty_to;
	c->dirty_from = c->dirty_to = 0;
	for (size_t p = c->writing_from * 8; p < c->writing_to * 8 && p < c->n_parts; p++)
		if (c->parts[p] & REGION_DIRTY_PENDING)
			c->parts[p] ^= REGION_DIRTY_PENDING | REGION_DIRTY_WRITING;
	c->io->write_map(c->data, c->map, c->writing_from, c->writing_to - c->writing_from);
}

/* ---- when a request may run ---- */

static bool is_replica_write(const struct request *r)
{
	return r->kind == REQUEST_WRITE || r->kind == REQUEST_TRIM || r->kind == REQUEST_ZERO ||
	       r->kind == REQUEST_RESYNC;
}

/* A request of the core itself: nobody is waiting for it. */
static bool is_internal_replica_io(const struct request *r)
{
	return !r->client && !r->peer && !r->orphan;
}

/* Returns whether everything that has to be done for the request is done. */
static bool is_replica_io_applied(const struct core *c, const struct request *r)
{
	if ((!c->link || c->disk != DISK_ATTACHED) && is_internal_replica_io(r) && r->local == SIDE_TO_DO)
		return true;
	if (r->local != SIDE_DONE)
		return false;
	if (r->peer || r->remote == SIDE_DONE)
		return true;
	return !c->link && (c->permitted || is_internal_replica_io(r) || (r->orphan && c->serving) ||
			    MUTANT(alone_without_permission));
}

/* Returns whether a request has to wait for an earlier one. */
static bool is_blocked_by_earlier_io(const struct core *c, const struct request *r)
{
	for (const struct request *q = c->first; q != r; q = q->next) {
		bool overlap = is_replica_write(q) && is_replica_write(r) && q->offset < r->offset + r->len &&
			       r->offset < q->offset + q->len;

		if (q->local == SIDE_RUNS && (q->orphan || r->kind == REQUEST_HELLO) && !MUTANT(orphans_forgotten))
			return true;
		/* The request goes to the other side, where it could overtake that one. */
		if ((c->disk == DISK_DETACHED || r->local == SIDE_DONE) && q->orphan && !is_replica_io_applied(c, q))
			return true;
		/* What QEMU still wants of a secondary must not stop the primary. */
		if (overlap && !MUTANT(ranges_not_locked) &&
		    (r->peer && !q->peer ? q->local == SIDE_RUNS : !is_replica_io_applied(c, q)))
			return true;
	}
	return false;
}

static bool can_run_replica_io_locally(struct core *c, const struct request *r)
{
	if (is_blocked_by_earlier_io(c, r))
		return false;
	if (c->disk != DISK_ATTACHED)
		return c->disk == DISK_DETACHED && c->diskless_permitted && c->link && r->client && !r->peer;
	if (r->peer)
		return c->serving;
	if (r->kind == REQUEST_READ)
		return true;
	if (c->serving || (!c->link && !c->permitted))
		return false;
	return r->kind == REQUEST_FLUSH || r->kind == REQUEST_RESYNC || ensure_replica_regions_dirty(c, r);
}

static bool can_run_replica_io_on_peer(const struct core *c, const struct request *r)
{
	if (r->peer || !c->link)
		return false;
	/* Until the disk is detached, a resync may still change what the other side has. */
	if (r->kind == REQUEST_READ)
		return r->local == SIDE_DONE && c->disk != DISK_DETACHING && !is_blocked_by_earlier_io(c, r);
	if (r->kind == REQUEST_TRIM || r->kind == REQUEST_RESYNC)
		return r->local == SIDE_DONE;
	return r->local != SIDE_TO_DO;
}

/* The other side gets a request first, because it takes longer there. */
static void dispatch_replica_io(struct core *c, struct request *r)
{
	bool begins = r->local == SIDE_TO_DO && can_run_replica_io_locally(c, r);

	if (begins)
		r->local = r->kind == REQUEST_HELLO || c->disk == DISK_DETACHED ? SIDE_DONE : SIDE_RUNS;
	if (r->remote == SIDE_TO_DO && can_run_replica_io_on_peer(c, r)) {
		r->durable |= c->disk == DISK_DETACHED && is_replica_write(r) && !MUTANT(diskless_write_cached);
		r->remote = SIDE_RUNS;
		r->ticks = 0;
		c->io->remote(c->data, r);
	}
	if (begins && r->local == SIDE_RUNS)
		c->io->local(c->data, r);
}

/* A flush guarantees that its data survive the loss of either host. One that has failed here guarantees nothing, and
 * must not wait: a resync may undo it on the other side, and after a detach it would count as done there. */
static bool is_replica_io_complete(const struct core *c, const struct request *r)
{
	bool flushes = (r->kind == REQUEST_FLUSH || r->durable) && r->rc == 0;

	if (c->disk != DISK_ATTACHED && r->client && r->kind != REQUEST_READ)
		return is_replica_io_applied(c, r) && c->disk == DISK_DETACHED &&
		       (c->diskless_permitted || MUTANT(diskless_without_permission));
	return is_replica_io_applied(c, r) &&
	       (!flushes || !r->client || r->peer || c->permitted || c->equal || MUTANT(flush_not_held));
}

/* ---- the core's own requests ---- */

static void enqueue_replica_io(struct core *c, struct request *r)
{
	r->id = ++c->next_id;
	r->next = NULL;
	*c->end = r;
	c->end = &r->next;
}

static struct request *enqueue_internal_replica_io(struct core *c, enum request_kind kind)
{
	struct request *r = mem_alloc(sizeof(*r));

	r->kind = kind;
	enqueue_replica_io(c, r);
	return r;
}

static struct request *resync_replica_region(struct core *c, size_t part)
{
	struct request *r = enqueue_internal_replica_io(c, REQUEST_RESYNC);
	uint64_t left = c->size - (uint64_t)part * PART_BYTES;

	r->offset = (uint64_t)part * PART_BYTES;
	r->len = left < PART_BYTES ? (uint32_t)left : PART_BYTES;
	c->parts[part] |= REGION_RESYNCING;
	c->resyncs++;
	return r;
}

/* Flushes both sides. What is equal and durable then leaves the map. */
static void start_replica_checkpoint_flush(struct core *c)
{
	for (size_t p = 0; p < c->n_parts; p++)
		c->parts[p] &= ~REGION_TOUCHED;
	for (const struct request *r = c->first; r; r = r->next)
		for (size_t p = first_bitmap_region_of_io(r); is_replica_write(r) && p < end_bitmap_region_of_io(r);
		     p++)
			c->parts[p] |= REGION_TOUCHED;
	c->settling = enqueue_internal_replica_io(c, REQUEST_FLUSH);
	c->settling_link = c->links;
}

/* Returns whether it has added requests. */
static bool schedule_replica_verification(struct core *c)
{
	unsigned before = c->resyncs, most = c->busy_ticks ? 1 : VERIFICATIONS;

	if (!c->equal || c->resting || c->disk != DISK_ATTACHED)
		return false;
	while (c->resyncs < most && c->resyncs < c->unverified) {
		if ((c->parts[c->resync_at] & (REGION_UNVERIFIED | REGION_RESYNCING)) == REGION_UNVERIFIED) {
			struct request *r = resync_replica_region(c, c->resync_at);

			r->verifies = true;
			r->compares_only = c->verify == VERIFY_COMPARE;
		}
		c->resync_at = (c->resync_at + 1) % c->n_parts;
	}
	return c->resyncs != before;
}

/* Returns whether it has added the flush after which the other side has everything. */
static bool schedule_detach_flush(struct core *c)
{
	if (c->disk != DISK_DETACHING || c->detach_flush)
		return false;
	for (const struct request *r = c->first; r; r = r->next)
		if (r->local == SIDE_RUNS || r->remote == SIDE_RUNS)
			return false;
	c->detach_flush = enqueue_internal_replica_io(c, REQUEST_FLUSH);
	c->detach_flush->local = SIDE_DONE;
	return true;
}

static void on_detach_flushed(struct core *c)
{
	c->detach_flush = NULL;
	if (c->disk != DISK_DETACHING)
		return;
	c->disk = DISK_DETACHED;
	c->equal = false;
}

/* Returns whether it has added requests. */
static bool schedule_replica_resync(struct core *c)
{
	unsigned before = c->resyncs;

	if (!c->link || c->resting || c->disk != DISK_ATTACHED)
		return false;
	while (c->resyncs < RESYNCS && c->resyncs < c->unsent) {
		if ((c->parts[c->resync_at] & (REGION_UNSENT | REGION_RESYNCING)) == REGION_UNSENT)
			resync_replica_region(c, c->resync_at);
		c->resync_at = (c->resync_at + 1) % c->n_parts;
	}
	if (c->settling || (c->unsent && !MUTANT(equal_too_early)))
		return c->resyncs != before;
	if (c->equal && c->marked <= MARKED_MAX && (!c->marked || c->idle_ticks < MARKED_IDLE_TICKS))
		return false;
	start_replica_checkpoint_flush(c);
	return true;
}

static void on_replica_checkpoint_flushed(struct core *c, const struct request *r)
{
	size_t before = c->marked;

	c->settling = NULL;
	c->idle_ticks = 0;
	if (r->rc < 0)
		c->resting = true;
	if (r->rc < 0 || r->remote != SIDE_DONE || !c->link || c->settling_link != c->links || c->disk != DISK_ATTACHED)
		return;
	for (size_t p = 0; p < c->n_parts; p++)
		if (!(c->parts[p] & REGION_TOUCHED) || MUTANT(touched_cleared))
			clear_replica_region_dirty(c, p);
	if (c->equal) {
		c->resting = c->marked == before;
		return;
	}
	if (c->unsent && !MUTANT(equal_too_early))
		return; /* a write has failed meanwhile */
	c->equal = true;
	c->permitted = MUTANT(permission_kept) && c->permitted;
	enqueue_internal_replica_io(c, REQUEST_CLEAR)->local = SIDE_DONE;
}

static void on_replica_region_resynced(struct core *c, const struct request *r)
{
	size_t part = first_bitmap_region_of_io(r);

	c->resyncs--;
	c->parts[part] &= ~REGION_RESYNCING;
	if (r->rc < 0)
		c->resting = true;
	if (r->rc < 0 || r->remote != SIDE_DONE)
		return;
	if (!r->verifies) {
		mark_replica_region_sent(c, part);
	} else if (r->id >= c->verify_first_id && c->equal) { /* after a reconnect the part may await its resync */
		c->parts[part] &= ~REGION_UNVERIFIED;
		c->unverified--;
		c->differing += r->differing;
	}
}

/* ---- steps ---- */

/* A database flushes after each write of its log. If such a write is durable at once, the flush has nothing to do, and
 * the guest waits for the other host once instead of twice. */
static void elide_flush_with_fua(struct core *c, struct request *r)
{
	if (r->kind == REQUEST_WRITE && c->equal && c->writes == 0 && c->writes_before == 1)
		r->durable = true;
	c->writes += is_replica_write(r) && c->writes < 2;
	if (r->kind != REQUEST_FLUSH)
		return;
	c->writes_before = c->writes;
	c->writes = 0;
	r->unflushed = c->unflushed;
	if (c->equal && c->flushed == c->unflushed)
		r->local = r->remote = SIDE_DONE;
}

static void count_unflushed_replica_writes(struct core *c, const struct request *r)
{
	bool both = r->rc == 0 && r->local == SIDE_DONE && r->remote == SIDE_DONE;

	if (is_replica_write(r) && !r->verifies &&
	    !(both && r->kind == REQUEST_WRITE && (r->durable || MUTANT(flush_spared))))
		c->unflushed++;
	else if (both && r->kind == REQUEST_FLUSH && r->unflushed > c->flushed)
		c->flushed = r->unflushed;
}

static void finish_replica_io(struct core *c, struct request **at)
{
	struct request *r = *at;

	*at = r->next;
	if (c->end == &r->next)
		c->end = at;
	if (c->disk == DISK_DETACHED && r->client && r->kind != REQUEST_READ)
		r->rc = 0; /* the other side has done it */
	count_unflushed_replica_writes(c, r);
	if (r == c->detach_flush)
		on_detach_flushed(c);
	else if (r == c->settling)
		on_replica_checkpoint_flushed(c, r);
	else if (r->kind == REQUEST_RESYNC)
		on_replica_region_resynced(c, r);
	else if (is_replica_write(r) && !r->peer && r->local == SIDE_DONE && r->remote != SIDE_DONE &&
		 !MUTANT(alone_not_unsent))
		mark_replica_io_unsent(c, r);
	c->io->done(c->data, r);
	free(r);
}

static void notify_replica_state_change(struct core *c)
{
	enum core_state state = replica_get_state(c);

	if (state == c->state)
		return;
	c->state = state;
	c->round++;
	if (state == CORE_IN_SYNC)
		c->equal_round = c->round;
	c->io->changed(c->data);
}

/* Does everything that is possible now. */
static void process_replica_io_queue(struct core *c)
{
	bool again;

	do {
		again = false;
		for (struct request **at = &c->first; *at;) {
			dispatch_replica_io(c, *at);
			if (is_replica_io_complete(c, *at)) {
				finish_replica_io(c, at);
				again = true;
			} else {
				at = &(*at)->next;
			}
		}
		again |= schedule_replica_resync(c);
		again |= schedule_replica_verification(c);
		again |= schedule_detach_flush(c);
	} while (again);
	write_replica_dirty_bitmap(c);
	notify_replica_state_change(c);
}

void replica_submit_io(struct core *c, struct request *r)
{
	enqueue_replica_io(c, r);
	if (is_replica_write(r))
		c->idle_ticks = 0;
	if (!r->peer) {
		c->busy_ticks = 2;
		elide_flush_with_fua(c, r);
	}
	if (r->kind == REQUEST_CLEAR) {
		for (size_t p = 0; p < c->n_parts; p++) {
			clear_replica_region_dirty(c, p);
			mark_replica_region_sent(c, p);
		}
		r->local = SIDE_DONE;
	}
	process_replica_io_queue(c);
}

static void detach_disk_if_equal(struct core *c)
{
	if (c->disk == DISK_ATTACHED && (c->equal || (c->link && MUTANT(detach_unequal))))
		c->disk = DISK_DETACHING;
}

void replica_on_local_io_done(struct core *c, struct request *r, int rc)
{
	if (c->disk != DISK_ATTACHED && (r->kind == REQUEST_READ || r->kind == REQUEST_RESYNC))
		rc = -EIO;
	r->local = SIDE_DONE;
	r->rc = rc;
	if (r->kind == REQUEST_READ &&
	    (rc == 0 || !c->link || (c->disk == DISK_ATTACHED && any_replica_region_has_flag(c, r, REGION_UNSENT))))
		r->remote = SIDE_DONE;
	if ((r->kind == REQUEST_TRIM || r->kind == REQUEST_RESYNC) && rc < 0)
		r->remote = SIDE_DONE;
	/* Neither side has trimmed anything. */
	if (r->kind == REQUEST_TRIM && rc == -EOPNOTSUPP)
		r->rc = 0;
	/* The other side may have this write, and the guest may never repeat it. */
	if (r->rc < 0 && !r->peer && is_replica_write(r) && r->kind != REQUEST_RESYNC)
		mark_replica_io_unsent(c, r);
	if (r->rc < 0 && !r->peer)
		detach_disk_if_equal(c);
	process_replica_io_queue(c);
}

void replica_on_remote_io_done(struct core *c, struct request *r, int rc)
{
	r->remote = SIDE_DONE;
	if (r->kind == REQUEST_READ)
		r->rc = rc;
	process_replica_io_queue(c);
}

void replica_on_bitmap_written(struct core *c, int rc)
{
	for (size_t p = c->writing_from * 8; p < c->writing_to * 8 && p < c->n_parts; p++)
		if (c->parts[p] & REGION_DIRTY_WRITING)
			c->parts[p] ^= REGION_DIRTY_WRITING | (rc < 0 ? REGION_DIRTY_PENDING : REGION_DIRTY_ON_DISK);
	if (rc < 0) {
		c->map_failed = true;
		c->dirty_to = c->dirty_to > c->writing_to ? c->dirty_to : c->writing_to;
		c->dirty_from = 0;
	}
	c->writing_from = c->writing_to = 0;
	process_replica_io_queue(c);
}

void replica_cancel_client_io(struct core *c, const void *client)
{
	for (struct request **at = &c->first; *at;) {
		struct request *r = *at;

		if (r->client == client) {
			r->client = NULL;
			r->orphan = true;
			r->rc = -ECANCELED;
			if (r->local == SIDE_TO_DO) {
				finish_replica_io(c, at);
				continue;
			}
		}
		at = &r->next;
	}
	process_replica_io_queue(c);
}

/* ---- the other side ---- */

struct core_hello replica_make_hello(const struct core *c)
{
	return (struct core_hello){.instance = c->instance, .last = c->last};
}

struct core_hello replica_make_hello_reply(struct core *c, const struct core_hello *primary, uint8_t *map)
{
	struct core_hello reply = replica_make_hello(c);

	reply.same = primary->instance == c->last && primary->last == c->instance;
	c->last = primary->instance;
	if (!reply.same) {
		memcpy(map, c->map, replica_bitmap_bytes(c->size));
		return reply;
	}
	memset(map, 0, replica_bitmap_bytes(c->size));
	for (const struct request *r = c->first; r; r = r->next)
		if (is_replica_write(r) && !r->peer)
			mark_replica_io_unsent(c, r);
	for (size_t p = 0; p < c->n_parts; p++)
		if (c->parts[p] & REGION_UNSENT)
			map[p / 8] |= 1u << p % 8;
	return reply;
}

void replica_on_peer_connected(struct core *c, const struct core_hello *secondary, const uint8_t *map)
{
	c->last = secondary->instance;
	c->link = true;
	c->links++;
	c->unflushed++;
	for (size_t p = 0; p < c->n_parts; p++)
		if ((!secondary->same && c->parts[p] & REGION_DIRTY) ||
		    (map[p / 8] >> p % 8 & 1 && !MUTANT(other_map_ignored)))
			mark_replica_region_unsent(c, p);
	process_replica_io_queue(c);
}

static void reset_replica_peer_link(struct core *c)
{
	c->link = c->equal = false;
	if (c->disk == DISK_DETACHING)
		c->disk = c->diskless_permitted ? DISK_DETACHED : DISK_ATTACHED;
	for (struct request *r = c->first; r; r = r->next)
		if (r->remote == SIDE_RUNS ||
		    (r->kind == REQUEST_READ && r->local == SIDE_DONE && r->remote == SIDE_TO_DO))
			r->remote = r->kind == REQUEST_READ && c->disk == DISK_ATTACHED ? SIDE_DONE : SIDE_TO_DO;
}

void replica_on_peer_disconnected(struct core *c)
{
	reset_replica_peer_link(c);
	c->lost = true;
	process_replica_io_queue(c);
}

void replica_become_secondary(struct core *c)
{
	reset_replica_peer_link(c);
	c->serving = true;
	c->lost = c->permitted = false;
	process_replica_io_queue(c);
}

void replica_become_primary(struct core *c)
{
	c->serving = false;
	process_replica_io_queue(c);
}

bool replica_permit_standalone(struct core *c, uint64_t round)
{
	if (c->disk != DISK_ATTACHED || round > c->round || (round <= c->equal_round && !MUTANT(late_permission)))
		return false;
	c->serving = false;
	c->permitted = true;
	process_replica_io_queue(c);
	return true;
}

bool replica_detach_disk(struct core *c)
{
	detach_disk_if_equal(c);
	process_replica_io_queue(c);
	return c->disk != DISK_ATTACHED;
}

void replica_start_without_disk(struct core *c)
{
	c->disk = DISK_DETACHED;
	c->state = replica_get_state(c);
}

void replica_permit_diskless(struct core *c)
{
	c->diskless_permitted = true;
	c->permitted = false;
	if (c->disk == DISK_ATTACHED)
		c->disk = c->link ? DISK_DETACHING : DISK_DETACHED;
	process_replica_io_queue(c);
}

void replica_verify(struct core *c, enum verify_mode mode)
{
	for (size_t p = 0; p < c->n_parts; p++)
		c->parts[p] = mode == VERIFY_OFF ? c->parts[p] & ~REGION_UNVERIFIED : c->parts[p] | REGION_UNVERIFIED;
	c->verify = mode;
	c->unverified = mode == VERIFY_OFF ? 0 : c->n_parts;
	c->differing = c->resync_at = 0;
	c->verify_first_id = c->next_id + 1;
	process_replica_io_queue(c);
}

void replica_tick(struct core *c)
{
	c->idle_ticks++;
	c->busy_ticks -= c->busy_ticks > 0;
	c->resting = c->map_failed = false;
	for (struct request *r = c->first; r; r = r->next)
		r->ticks++;
	process_replica_io_queue(c);
}

void replica_checkpoint_now(struct core *c)
{
	c->idle_ticks = MARKED_IDLE_TICKS;
	process_replica_io_queue(c);
}

/* ---- the whole ---- */

uint64_t replica_least_generation(struct generation_witness log, struct generation_witness map)
{
	if (MUTANT(superblock_ignored))
		return 0;
	return map.replica == log.replica && map.generation > log.generation ? map.generation : log.generation;
}

static uint8_t *extend_with_zeros(uint8_t *bytes, size_t from, size_t to)
{
	bytes = mem_realloc(bytes, to + 1);
	memset(bytes + from, 0, to + 1 - from);
	return bytes;
}

void replica_grow(struct core *c, uint64_t size)
{
	size_t n_parts = (size_t)(size / PART_BYTES + (size % PART_BYTES != 0));

	c->parts = extend_with_zeros(c->parts, c->n_parts, n_parts);
	c->map = extend_with_zeros(c->map, replica_bitmap_bytes(c->size), replica_bitmap_bytes(size));
	c->n_parts = n_parts;
	c->size = size;
}

struct core *replica_core_new(uint64_t size, const uint8_t *map, uint64_t round, uint64_t instance,
			      const struct core_io *io, void *data)
{
	struct core *c = mem_alloc(sizeof(*c));

	replica_grow(c, size);
	c->instance = instance;
	c->round = round;
	c->equal_round = round - 1;
	c->end = &c->first;
	c->io = io;
	c->data = data;
	for (size_t p = 0; p < c->n_parts; p++) {
		if (!(map[p / 8] >> p % 8 & 1))
			continue;
		c->parts[p] = REGION_DIRTY_ON_DISK;
		c->map[p / 8] |= 1u << p % 8;
		c->marked++;
	}
	return c;
}

void replica_core_free(struct core *c)
{
	while (c->first) {
		struct request *r = c->first;

		c->first = r->next;
		free(r);
	}
	free(c->parts);
	free(c->map);
	free(c);
}

enum core_state replica_get_state(const struct core *c)
{
	if (c->disk == DISK_DETACHED)
		return c->link ? CORE_DISKLESS : CORE_FAILED;
	if (c->serving)
		return CORE_SECONDARY;
	if (c->link)
		return c->equal ? CORE_IN_SYNC : CORE_RESYNCING;
	return c->permitted ? CORE_STANDALONE : c->lost ? CORE_LOST : CORE_NEW;
}

uint64_t replica_state_epoch(const struct core *c)
{
	return c->round;
}

bool replica_may_run_standalone(const struct core *c)
{
	return c->permitted;
}

uint64_t replica_unsent_bytes(const struct core *c)
{
	return c->disk == DISK_ATTACHED ? (uint64_t)c->unsent * PART_BYTES : 0;
}

uint64_t replica_unverified_bytes(const struct core *c)
{
	return (uint64_t)c->unverified * PART_BYTES;
}

uint64_t replica_differing_bytes(const struct core *c)
{
	return c->differing;
}

struct request *replica_find_io_pending_on_peer(const struct core *c, uint64_t id)
{
	for (struct request *r = c->first; r; r = r->next)
		if (r->id == id && r->remote == SIDE_RUNS)
			return r;
	return NULL;
}

unsigned replica_oldest_peer_io_age_s(const struct core *c)
{
	unsigned longest = 0;

	for (const struct request *r = c->first; r; r = r->next)
		if (r->remote == SIDE_RUNS && r->ticks > longest)
			longest = r->ticks;
	return longest;
}

unsigned replica_blocked_flush_age_ticks(const struct core *c)
{
	for (const struct request *r = c->first; r; r = r->next)
		if (is_replica_io_applied(c, r) && !is_replica_io_complete(c, r))
			return r->ticks;
	return 0;
}

bool replica_is_idle(const struct core *c)
{
	return !c->first && c->writing_from == c->writing_to && c->dirty_from == c->dirty_to;
}
