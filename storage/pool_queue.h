/* The blocking operations on one pool, and the connections that they use. Operations start in the order of the queue.
 * Concurrent ones overlap unless they are for the same volume; any other has the pool to itself. */
#pragma once

#include <uv.h>

#include "storage/pool_fs.h"

#define POOL_QUEUE_THREADS 16 /* further operations wait */

struct storage_op;
/* Runs in the thread pool, with an open pool. Returns 0, or a negative errno with the reason in op->err. */
typedef int (*storage_work)(struct pool_fs *fs, struct storage_op *op);
/* Runs on the loop afterwards, exactly once. op is freed after it. */
typedef void (*storage_after)(struct storage_op *op);

enum storage_turn {
	TURN_IN_ORDER,
	TURN_CAN_WAIT, /* renewals and checks: a hundred domains have many, and it does not matter if one is late */
	TURN_HURRIES,  /* a guest is paused until it is done: goes before those that can wait */
};

/* One blocking operation on one pool. Made by storage__op_new(), owned by the queue afterwards. */
struct storage_op {
	struct storage_op *next;
	storage_work work;
	storage_after after;
	void *data;
	enum storage_turn turn;
	char *text;	  /* the name of a file; freed with the op */
	bool concurrent;  /* it is one of those that enum pool_concurrency names, for the volume file `text`
			     (NAME.FORMAT) */
	bool bounded;	  /* its caller limits their number, so it does not count towards LIMIT_POOL_QUEUE */
	uint64_t took_ms; /* without the time in the queue */
	int rc;
	struct err err;
};

struct storage_op *storage__op_new(storage_work work, storage_after after, void *data);

struct pool_queue;
struct pool_queue_owner {
	const Gantry__Pool *pool;
	void *data;
	/* In the thread of an operation that is not concurrent, and has failed. fs: NULL if the pool is not open. */
	void (*on_failure)(void *data, struct pool_fs *fs);
	/* The last operation has ended. It may free the queue. */
	void (*on_idle)(void *data);
};

struct pool_queue *pool_queue_new(uv_loop_t *loop, const struct pool_queue_owner *owner);
bool pool_queue_is_idle(const struct pool_queue *q);
/* Closes the pool. The queue has to be idle. */
void pool_queue_free(struct pool_queue *q);
/* Queues op behind the other operations of the pool, or by its turn, and owns it from now on, even if it fails: then op
 * is freed and never called back. Never calls back before it returns. When an operation times out, those that wait
 * behind it fail at once with the same error, as each would wait as long. -ETIMEDOUT: too many operations wait
 * already. */
int pool_queue_add(struct pool_queue *q, struct storage_op *op, struct err *err);
/* Returns the age of the oldest operation that runs; 0: none does. */
uint64_t pool_queue_busy_ms(const struct pool_queue *q);
/* Keeps the additional connections alive, so that a paused guest finds them working, or closes those that have long
 * been unused. Blocks: call it regularly in the work of an operation that is not concurrent. */
void pool_queue_check_connections(struct pool_queue *q);
