/* Runs blocking work on storage in threads of its own. In libuv's thread pool, the work for one hung server would
 * occupy all threads, and stall everything else. Only for the thread of one loop. */
#pragma once

#include <uv.h>

#define POOL_WORK_THREADS 8 /* for each queue */

/* Like uv_queue_work(). queue: a name, usually the pool's; work waits only for other work in the same queue. NULL: it
 * starts at once, and the caller limits its amount. */
void pool_work_queue(uv_loop_t *loop, const char *queue, uv_work_t *request, uv_work_cb work, uv_after_work_cb after);
