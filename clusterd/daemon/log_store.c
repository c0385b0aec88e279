#include "clusterd/daemon/log_store.h"

#include <assert.h>
#include <stdlib.h>

#include "lib/base/limits.h"

struct store {
	uv_loop_t *loop;
	struct store_db *db;
	struct store_callbacks callbacks;
	void *data;
	struct store_op *head, **tail; /* waiting */
	struct store_op *running;      /* being written by the worker */
	uv_work_t work;
	/* The end of a loop iteration, whose writes are one transaction. It follows the idle handles that send the
	 * messages, because the woken worker may take the loop's CPU. */
	uv_prepare_t turn_end;
	bool busy, closing, failed;
	int rc;
	struct err err;
};

struct store *log_store_new(uv_loop_t *loop, struct store_db *db, const struct store_callbacks *callbacks, void *data)
{
	struct store *store = mem_alloc(sizeof(*store));

	store->loop = loop;
	store->db = db;
	store->callbacks = *callbacks;
	store->data = data;
	store->tail = &store->head;
	uv_prepare_init(loop, &store->turn_end);
	store->turn_end.data = store;
	return store;
}

static void write_log_store_in_thread(uv_work_t *work)
{
	struct store *store = work->data;

	if (store->running && !store->failed)
		store->rc = log_db_write_transaction(store->db, store->running, &store->err);
	if (!store->running && store->closing) {
		log_db_close(store->db);
		store->db = NULL;
	}
}

static void start_log_store_write(struct store *store);

static void on_log_store_closed(uv_handle_t *handle)
{
	struct store *store = handle->data;
	void (*on_closed)(void *) = store->callbacks.on_closed;
	void *data = store->data;

	free(store);
	on_closed(data);
}

static void on_log_store_written(uv_work_t *work, int status)
{
	struct store *store = work->data;
	struct store_op *list = store->running, *next;
	/* Copied, because a callback may start the next write, and its worker uses store->err. */
	struct err err = store->err;
	int result = store->rc;
	bool quiet = store->closing;

	assert(status == 0);
	store->busy = false;
	store->running = NULL;
	if (result < 0)
		store->failed = true;
	for (; list; list = next) {
		next = list->next;
		if (!quiet && list->own_snapshot)
			store->callbacks.on_snapshot(store->data, list->snapshot_index, result, &err);
		else if (!quiet && !list->out)
			store->callbacks.on_batch(store->data, list->serial, result, &err);
		log_store_op_free(list);
	}
	if (!store->db) {
		uv_close((uv_handle_t *)&store->turn_end, on_log_store_closed);
		return;
	}
	start_log_store_write(store);
}

/* Starts the worker with as many waiting operations as one transaction may contain. */
static void start_log_store_write(struct store *store)
{
	size_t n = 0, bytes = 0;
	struct store_op **end = &store->head;

	if (store->busy || (!store->head && !store->closing))
		return;
	while (*end && n < LIMIT_STORE_MERGE && bytes < LIMIT_STORE_MERGE_BYTES) {
		bytes += (*end)->bytes;
		n++;
		end = &(*end)->next;
	}
	store->running = n ? store->head : NULL;
	store->head = *end;
	*end = NULL;
	if (!store->head)
		store->tail = &store->head;
	store->busy = true;
	store->work.data = store;
	int rc = uv_queue_work(store->loop, &store->work, write_log_store_in_thread, on_log_store_written);
	assert(rc == 0);
}

static void flush_log_store_before_poll(uv_prepare_t *prepare)
{
	uv_prepare_stop(prepare);
	start_log_store_write(prepare->data);
}

static void queue_log_store_op(struct store *store, struct store_op *op)
{
	assert(!store->closing);
	*store->tail = op;
	store->tail = &op->next;
	if (!store->busy)
		uv_prepare_start(&store->turn_end, flush_log_store_before_poll);
}

void log_store_write_batch(struct store *store, const struct clog_disk_batch *batch)
{
	queue_log_store_op(store, log_store_op_from_batch(batch));
}

void log_store_write_model_snapshot(struct store *store, uint64_t index, uint64_t epoch, const void *data, size_t len,
				    const uint32_t *voters, size_t n_voters)
{
	queue_log_store_op(store, log_store_op_from_snapshot(index, epoch, data, len, voters, n_voters));
}

void log_store_mark_host_expelled(struct store *store)
{
	queue_log_store_op(store, log_store_op_mark_host_expelled());
}

void log_store_close(struct store *store)
{
	store->closing = true;
	uv_prepare_stop(&store->turn_end);
	start_log_store_write(store);
}
