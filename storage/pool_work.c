#include "storage/pool_work.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"

struct pool_work {
	struct pool_work *next;
	char *queue;
	uv_work_t *request;
	uv_work_cb work;
	uv_after_work_cb after;
	uv_async_t done;
	uv_thread_t thread;
	bool started, has_thread;
};

static struct pool_work *unfinished; /* the oldest first */

static void run_pool_work(void *data)
{
	struct pool_work *w = data;

	w->work(w->request);
	uv_async_send(&w->done);
}

static void start_pool_work(struct pool_work *w)
{
	w->started = true;
	w->has_thread = uv_thread_create(&w->thread, run_pool_work, w) == 0;
	if (!w->has_thread)
		uv_async_send(&w->done);
}

static void start_waiting_pool_work(const char *queue)
{
	size_t n = 0;

	for (struct pool_work *w = unfinished; w && n < POOL_WORK_THREADS; w = w->next) {
		if (!w->queue || strcmp(w->queue, queue) != 0)
			continue;
		n++;
		if (!w->started)
			start_pool_work(w);
	}
}

static void on_pool_work_closed(uv_handle_t *handle)
{
	struct pool_work *w = handle->data;

	free(w->queue);
	free(w);
}

static void on_pool_work_done(uv_async_t *done)
{
	struct pool_work *w = done->data, **at = &unfinished;

	while (*at != w)
		at = &(*at)->next;
	*at = w->next;
	if (w->queue)
		start_waiting_pool_work(w->queue);
	if (w->has_thread) {
		uv_thread_join(&w->thread);
		w->after(w->request, 0);
	} else {
		/* The host is out of threads, but libuv has its own already. */
		uv_queue_work(done->loop, w->request, w->work, w->after);
	}
	uv_close((uv_handle_t *)done, on_pool_work_closed);
}

void pool_work_queue(uv_loop_t *loop, const char *queue, uv_work_t *request, uv_work_cb work, uv_after_work_cb after)
{
	struct pool_work *w = mem_alloc(sizeof(*w)), **at = &unfinished;

	*w = (struct pool_work){
		.queue = queue ? str_dup(queue) : NULL, .request = request, .work = work, .after = after};
	uv_async_init(loop, &w->done, on_pool_work_done);
	w->done.data = w;
	while (*at)
		at = &(*at)->next;
	*at = w;
	if (queue)
		start_waiting_pool_work(queue);
	else
		start_pool_work(w);
}
