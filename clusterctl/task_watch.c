#include "clusterctl/task_watch.h"

#include <errno.h>
#include <stdlib.h>

#include "clusterctl/ctl_client.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/limits.h"

struct watched_task {
	uint64_t watch; /* the request's ID on this connection; 0: not watched */
	bool ended;
};

struct watcher {
	struct ctl_client *c;
	const uint64_t *ids;
	size_t n, left;
	struct watched_task *tasks;
	uint64_t deadline_ms;
	uint64_t heard_ms; /* the end of the last connection that brought news */
	task_news_cb cb;
	void *data;
};

static int subscribe_task(struct watcher *w, size_t i, struct err *err)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlWatchTask body = GANTRY__CTL_WATCH_TASK__INIT;

	body.task_id = w->ids[i];
	request.body_case = GANTRY__CTL_MESSAGE__BODY_WATCH_TASK;
	request.watch_task = &body;
	return ctl_send(w->c, &request, &w->tasks[i].watch, err);
}

/* A connection can watch this many tasks. Running tasks are among the first ones, because a host runs fewer at a time.
 */
static int subscribe_unwatched_tasks(struct watcher *w, struct err *err)
{
	size_t watched = 0;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < w->n && watched < LIMIT_API_WATCHES; i++) {
		if (w->tasks[i].ended)
			continue;
		if (w->tasks[i].watch == 0)
			rc = subscribe_task(w, i, err);
		watched++;
	}
	return rc;
}

static void handle_task_update(struct watcher *w, const Gantry__CtlMessage *message)
{
	for (size_t i = 0; i < w->n; i++) {
		if (w->tasks[i].watch != message->id || w->tasks[i].ended)
			continue;
		w->tasks[i].ended = message->task->ended;
		w->left -= message->task->ended;
		w->cb(w->data, i, message->task);
		return;
	}
}

/* Watches until all tasks have ended or the connection is lost. */
static int watch_tasks_until_disconnect(struct watcher *w, struct err *err)
{
	int rc = ctl_connect(w->c, err);
	bool heard = false;

	for (size_t i = 0; i < w->n; i++)
		w->tasks[i].watch = 0;
	while (rc == 0 && w->left > 0) {
		Gantry__CtlMessage *message = NULL;
		rc = subscribe_unwatched_tasks(w, err);
		if (rc == 0)
			rc = ctl_receive(w->c, CTL_ANY_ID, w->deadline_ms, &message, err);
		if (rc < 0)
			break;
		heard = true;
		if (message->body_case == GANTRY__CTL_MESSAGE__BODY_TASK && message->task->task)
			handle_task_update(w, message);
		gantry__ctl_message__free_unpacked(message, NULL);
	}
	if (heard && rc != -EREMOTEIO)
		w->heard_ms = clock_monotonic_ms();
	return rc;
}

int task_watch(struct invocation *inv, const uint64_t *ids, size_t n, task_news_cb cb, void *data)
{
	struct watcher w = {.ids = ids, .n = n, .left = n, .heard_ms = clock_monotonic_ms(), .cb = cb, .data = data};
	int rc = invocation_get_ctl_client(inv, &w.c);

	if (rc < 0)
		return rc;
	w.deadline_ms = inv->timeout_s ? clock_monotonic_ms() + inv->timeout_s * 1000ull : 0;
	w.tasks = mem_alloc((n + 1) * sizeof(*w.tasks));
	for (bool again = false;; again = true) {
		rc = watch_tasks_until_disconnect(&w, &inv->err);
		/* A clusterd that was restarted learns of the newest tasks only when it is back in the quorum. */
		bool behind = again && inv->err.status == STATUS(NO_SUCH);

		if (rc == 0 || rc == -EINTR || rc == -ETIMEDOUT || (rc == -EREMOTEIO && !behind) ||
		    clock_monotonic_ms() - w.heard_ms >= CTL_RECONNECT_MS)
			break;
		rc = ctl_sleep(w.c, CTL_RETRY_PAUSE_MS, &inv->err);
		if (rc < 0)
			break;
	}
	free(w.tasks);
	return rc;
}
