#include "storage/pool_queue.h"

#include <errno.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "storage/driver.h"
#include "storage/pool_work.h"

#define UNUSED_CONNECTION_MS 3600000 /* a migration opens them when it begins, and needs them at its end */
#define SERIAL_MS 60000		     /* after an additional connection could not be opened */

struct slot {
	struct pool_queue *queue;
	uv_work_t work;
	struct storage_op *op; /* NULL: the slot is free */
	bool alone;	       /* no other operation runs beside op */
	uint64_t started_ms;
	struct pool_fs *fs; /* the first slot's is the main connection; the others are only for POOL_PER_THREAD */
};

struct pool_queue {
	uv_loop_t *loop;
	struct pool_queue_owner owner;
	struct storage_op *waiting;
	size_t n_waiting, n_running;
	struct slot slots[POOL_QUEUE_THREADS];
	bool in_callback; /* what the callbacks queue has to wait */
	int broken_rc;	  /* not 0: a concurrent operation has failed so, and the next one opens the pool again */
	uint64_t serial_until_ms; /* 0: additional connections work */
};

struct storage_op *storage__op_new(storage_work work, storage_after after, void *data)
{
	struct storage_op *op = mem_alloc(sizeof(*op));

	op->work = work;
	op->after = after;
	op->data = data;
	return op;
}

static void storage_op_free(struct storage_op *op)
{
	free(op->text);
	free(op);
}

/* ---- in the threads ---- */

/* Whether the server was unavailable, or another directory is at the path of the pool. */
static bool error_needs_reopen(int rc)
{
	return rc == -ETIMEDOUT || rc == -EIO || rc == -ENXIO;
}

static void close_connections(struct pool_queue *q, size_t first)
{
	for (size_t i = first; i < POOL_QUEUE_THREADS; i++)
		pool_fs_close(TAKE_PTR(q->slots[i].fs));
}

void pool_queue_check_connections(struct pool_queue *q)
{
	uint64_t total, available;
	struct err err;

	for (struct slot *s = q->slots + 1; s < q->slots + POOL_QUEUE_THREADS; s++) {
		if (clock_monotonic_ms() - s->started_ms >= UNUSED_CONNECTION_MS)
			pool_fs_close(TAKE_PTR(s->fs));
		if (s->fs && pool_fs_get_space(s->fs, &total, &available, &err) < 0)
			close_connections(q, 1);
	}
}

static struct pool_fs **connection_of_slot(struct slot *s)
{
	struct slot *first = s->queue->slots;

	return s == first || first->fs->concurrency == POOL_THREAD_SAFE ? &first->fs : &s->fs;
}

static void run_storage_op_in_thread(uv_work_t *work)
{
	struct slot *s = work->data;
	struct pool_queue *q = s->queue;
	struct storage_op *op = s->op;
	struct pool_fs **fs = connection_of_slot(s);

	if (s->alone && q->broken_rc)
		close_connections(q, 0);
	op->rc = *fs ? 0 : pool_fs_open(q->owner.pool, fs, &op->err);
	if (op->rc == 0)
		op->rc = op->work(*fs, op);
	if (op->rc < 0 && !op->concurrent)
		q->owner.on_failure(q->owner.data, *fs);
	if (s->alone && error_needs_reopen(op->rc))
		close_connections(q, 0);
}

/* ---- on the loop ---- */

static void start_waiting_storage_ops(struct pool_queue *q);

static void insert_storage_op(struct pool_queue *q, struct storage_op **place, struct storage_op *op)
{
	op->next = *place;
	*place = op;
	q->n_waiting += !op->bounded;
}

/* After a timeout the operations that wait fail as well. */
static void finish_storage_op(struct pool_queue *q, struct storage_op *op)
{
	const struct err err = op->err;
	const int rc = op->rc;

	op->next = NULL;
	if (rc == -ETIMEDOUT) {
		op->next = TAKE_PTR(q->waiting);
		q->n_waiting = 0;
	}
	q->in_callback = true;
	for (struct storage_op *next; op; op = next) {
		next = op->next;
		op->rc = rc;
		op->err = err;
		op->after(op);
		storage_op_free(op);
	}
	q->in_callback = false;
}

/* A server may limit its connections, and a host its processes. That must not fail an operation. */
static void retry_on_main_connection(struct pool_queue *q, struct storage_op *op)
{
	if (clock_monotonic_ms() >= q->serial_until_ms)
		log_warning("volumes are leased one at a time, as an additional connection has failed: %s",
			    op->err.text);
	q->serial_until_ms = clock_monotonic_ms() + SERIAL_MS;
	insert_storage_op(q, &q->waiting, op);
}

static void on_storage_op_done(uv_work_t *work, int status)
{
	struct slot *s = work->data;
	struct pool_queue *q = s->queue;
	struct storage_op *op = TAKE_PTR(s->op);

	q->n_running--;
	op->took_ms = clock_monotonic_ms() - s->started_ms;
	if (!s->alone && !*connection_of_slot(s) && q->broken_rc != -ETIMEDOUT) {
		retry_on_main_connection(q, op);
	} else {
		if (s->alone)
			q->broken_rc = 0;
		else if (error_needs_reopen(op->rc))
			q->broken_rc = op->rc;
		else if (s != q->slots && s->started_ms >= q->serial_until_ms)
			q->serial_until_ms = 0;
		finish_storage_op(q, op);
	}
	start_waiting_storage_ops(q);
	if (pool_queue_is_idle(q))
		q->owner.on_idle(q->owner.data);
}

/* "web1.raw" and "web1.qcow2" have the same lease. */
static bool is_same_volume(const char *file, const char *other)
{
	ptrdiff_t len = strrchr(file, '.') - file;

	return len == strrchr(other, '.') - other && memcmp(file, other, (size_t)len) == 0;
}

/* Returns NULL if op has to wait. */
static struct slot *find_slot_for_op(struct pool_queue *q, const struct storage_op *op)
{
	struct slot *found = NULL;

	for (struct slot *s = q->slots; s < q->slots + POOL_QUEUE_THREADS; s++) {
		if (s->op && (s->alone || !op->concurrent || is_same_volume(s->op->text, op->text)))
			return NULL;
		if (!s->op && !found)
			found = s;
	}
	return found;
}

/* Only while no operation runs alone: it may change the connection. */
static bool pool_allows_concurrency(const struct pool_queue *q, const struct storage_op *op)
{
	const struct pool_fs *fs = q->slots[0].fs;

	/* To be refused again may take until the timeout, which a paused guest must not wait for. */
	if (q->serial_until_ms && op->turn == TURN_HURRIES)
		return false;
	return fs && fs->concurrency != POOL_SERIAL && !q->broken_rc && clock_monotonic_ms() >= q->serial_until_ms;
}

static void start_waiting_storage_ops(struct pool_queue *q)
{
	struct slot *s;

	while (q->waiting && !q->in_callback && (s = find_slot_for_op(q, q->waiting))) {
		s->alone = !q->waiting->concurrent || !pool_allows_concurrency(q, q->waiting);
		if (s->alone && q->n_running > 0)
			return;
		s->op = q->waiting;
		s->started_ms = clock_monotonic_ms();
		q->waiting = s->op->next;
		q->n_waiting -= !s->op->bounded;
		q->n_running++;
		pool_work_queue(q->loop, NULL, &s->work, run_storage_op_in_thread, on_storage_op_done);
	}
}

int pool_queue_add(struct pool_queue *q, struct storage_op *op, struct err *err)
{
	struct storage_op **place = &q->waiting;

	if (!op->bounded && q->n_waiting >= LIMIT_POOL_QUEUE) {
		storage_op_free(op);
		return err_set(err, ETIMEDOUT, "pool '%s' does not answer: %d operations wait for it already",
			       q->owner.pool->name, LIMIT_POOL_QUEUE);
	}
	for (struct storage_op **at = &q->waiting; *at; at = &(*at)->next)
		if (op->turn != TURN_HURRIES || (*at)->turn != TURN_CAN_WAIT)
			place = &(*at)->next;
	insert_storage_op(q, place, op);
	start_waiting_storage_ops(q);
	return 0;
}

bool pool_queue_is_idle(const struct pool_queue *q)
{
	return !q->waiting && q->n_running == 0 && !q->in_callback;
}

uint64_t pool_queue_busy_ms(const struct pool_queue *q)
{
	uint64_t now = clock_monotonic_ms(), oldest = now;

	for (const struct slot *s = q->slots; s < q->slots + POOL_QUEUE_THREADS; s++)
		if (s->op && s->started_ms < oldest)
			oldest = s->started_ms;
	return now - oldest;
}

struct pool_queue *pool_queue_new(uv_loop_t *loop, const struct pool_queue_owner *owner)
{
	struct pool_queue *q = mem_alloc(sizeof(*q));

	q->loop = loop;
	q->owner = *owner;
	for (struct slot *s = q->slots; s < q->slots + POOL_QUEUE_THREADS; s++)
		*s = (struct slot){.queue = q, .work.data = s};
	return q;
}

void pool_queue_free(struct pool_queue *q)
{
	close_connections(q, 0);
	free(q);
}
