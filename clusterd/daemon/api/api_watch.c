#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/reason.h"
#include "clusterd/core/model/access/access.h"
#include "clusterd/daemon/api/api_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/fnv.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

/* Returns the FNV-1a hash of the packed message. Watches store it to find out whether something has changed. */
static uint64_t hash_watched_message(const void *message)
{
	struct buf packed = {0};
	uint64_t hash;

	pb_pack(message, &packed);
	hash = fnv_add_bytes(FNV_BASIS, packed.data, packed.len);
	buf_free(&packed);
	return hash;
}

static struct api_watch *client_watch_new(struct api_client *client, uint64_t id)
{
	struct api_watch *w;

	if (client->n_watches >= LIMIT_API_WATCHES) {
		api__send_error(client, id, STATUS(RETRY), "this connection has %d watches already, which is the limit",
				LIMIT_API_WATCHES);
		return NULL;
	}
	client->watches = mem_realloc(client->watches, (client->n_watches + 1) * sizeof(*w));
	w = &client->watches[client->n_watches++];
	*w = (struct api_watch){.id = id, .user = client->user ? str_dup(client->user->name) : NULL};
	return w;
}

/* Returns the first part of the task that is in progress, or the task itself. */
static const Gantry__Task *find_running_subtask(const struct model *model, const Gantry__Task *task)
{
	for (size_t i = 0; i < model->state->n_tasks; i++)
		if (model->state->tasks[i]->part_of == task->id &&
		    model->state->tasks[i]->state == GANTRY__TASK_STATE__TASK_STATE_RUNNING)
			return find_running_subtask(model, model->state->tasks[i]);
	return task;
}

/* Returns the progress that the source reports, or otherwise the destination. */
static Gantry__MigrationProgress *task_progress(struct api *api, const Gantry__Task *whole)
{
	const struct model *model = api->ops.model(api->data);
	const Gantry__Task *task = find_running_subtask(model, whole);
	/* A live restore continues wherever its domain runs. */
	const Gantry__Domain *restored = task->kind == GANTRY__TASK_KIND__TASK_KIND_BACKUP_RESTORE
						 ? model_domain(model, task->clones[0]->uuid)
						 : NULL;
	const char *const hosts[] = {task->source, task->destination, restored ? restored->host : ""};
	Gantry__MigrationProgress *progress = NULL;

	api__subscribe_host_reports(api);
	/* The leader syncs repositories. */
	if (task->kind == GANTRY__TASK_KIND__TASK_KIND_REPOSITORY_SYNC)
		return soft_state_task_progress(api->ops.soft(api->data), model->state->leader, task->id);
	for (size_t i = 0; i < ARRAY_SIZE(hosts) && !progress; i++) {
		const Gantry__Host *h = hosts[i][0] ? model_host(model, hosts[i]) : NULL;

		if (h)
			progress = soft_state_task_progress(api->ops.soft(api->data), h->node_id, task->id);
	}
	return progress;
}

/* Sends the task if it has changed. Returns true if the watch has ended, because the task has. */
static bool send_task_update(struct api_client *client, struct api_watch *w)
{
	struct api *api = client->api;
	const struct model *model = api->ops.model(api->data);
	Gantry__Task *task = model_task(model, w->task_id);
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlTask body = GANTRY__CTL_TASK__INIT;
	uint64_t task_hash, soft_hash;

	if (!task) {
		api__send_error(client, w->id, STATUS(NO_SUCH),
				"no task %" PRIu64 " (any more); see 'clusterctl task list'", w->task_id);
		return true;
	}
	body.task = task;
	body.progress = task_progress(api, task);
	body.ended = task->state != GANTRY__TASK_STATE__TASK_STATE_RUNNING;
	body.domain = task->domain_uuid[0] ? model_domain(model, task->domain_uuid) : NULL;
	task_hash = hash_watched_message(task) ^ (body.domain ? hash_watched_message(body.domain) : 0);
	soft_hash = body.progress ? hash_watched_message(body.progress) : 0;
	if (task_hash == w->task_hash && soft_hash == w->soft_hash)
		return false;
	w->task_hash = task_hash;
	w->soft_hash = soft_hash;
	body.task = pb_clone(task);
	body.domain = body.domain ? pb_clone(body.domain) : NULL;
	reason_render_into_object(body.task);
	if (body.domain)
		reason_render_into_object(body.domain);
	message.body_case = GANTRY__CTL_MESSAGE__BODY_TASK;
	message.task = &body;
	api__send(client, w->id, &message);
	gantry__task__free_unpacked(body.task, NULL);
	gantry__domain__free_unpacked(body.domain, NULL);
	return body.ended;
}

/* Returns those of the events that the user may see. The caller frees the list. */
static Gantry__Event **filter_events_visible_to_user(const struct model *m, const Gantry__User *user,
						     Gantry__Event **events, size_t *n)
{
	Gantry__Event **seen = mem_alloc((*n + 1) * sizeof(*seen));
	size_t kept = 0;

	for (size_t i = 0; i < *n; i++)
		if (access_user_sees_object(m, user, events[i]))
			seen[kept++] = events[i];
	*n = kept;
	return seen;
}

static void send_watched_events(struct api_client *client, const Gantry__User *user, uint64_t id, uint64_t *after_id,
				bool even_none)
{
	const struct model *model = client->api->ops.model(client->api->data);
	const Gantry__ClusterModel *s = model->state;
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlEvents body = GANTRY__CTL_EVENTS__INIT;
	_cleanup_free_ Gantry__Event **seen = NULL;
	size_t from = 0;

	while (from < s->n_events && s->events[from]->id <= *after_id)
		from++;
	body.events = s->events + from;
	body.n_events = s->n_events - from;
	if (!body.n_events && !even_none)
		return;
	if (body.n_events)
		*after_id = s->events[s->n_events - 1]->id;
	if (user)
		body.events = seen = filter_events_visible_to_user(model, user, body.events, &body.n_events);
	if (!body.n_events && !even_none)
		return;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_EVENTS;
	message.events = &body;
	api__send(client, id, &message);
}

static void end_client_watch(struct api_client *client, size_t i)
{
	free(client->watches[i].user);
	client->watches[i] = client->watches[--client->n_watches];
}

void api__watches_free(struct api_client *client)
{
	while (client->n_watches)
		end_client_watch(client, 0);
	free(client->watches);
}

void api__watches_end(struct api_client *client, const char *why)
{
	while (client->n_watches) {
		api__send_error(client, client->watches[0].id, STATUS(PERMISSION), "%s", why);
		end_client_watch(client, 0);
	}
}

/* Returns 0 if the user may keep this watch. */
static int check_watch_access(const struct model *m, const struct api_watch *w, const Gantry__User *user,
			      struct err *err)
{
	if (!w->user)
		return 0;
	if (!user)
		return err_set_status(err, EACCES, STATUS(PERMISSION), "user '%s' was deleted", w->user);
	return w->events ? 0 : access_check(m, user, RIGHT_VIEW, &(struct access_object){.task_id = w->task_id}, err);
}

void api__watches_update(struct api_client *client)
{
	const struct model *model = client->api->ops.model(client->api->data);

	for (size_t i = 0; i < client->n_watches && !client->closing;) {
		struct api_watch *w = &client->watches[i];
		const Gantry__User *user = w->user ? access_find_user(model, w->user) : NULL;
		struct err err = {0};
		bool gone = check_watch_access(model, w, user, &err) < 0;

		if (gone)
			api__send_error(client, w->id, (Gantry__Status)err.status, "%s", err.text);
		else if (w->events)
			send_watched_events(client, user, w->id, &w->after_id, false);
		if (!gone && (w->events || !send_task_update(client, w)))
			i++;
		else
			end_client_watch(client, i);
	}
}

void api__on_watch_task(struct api_client *client, uint64_t id, uint64_t task_id)
{
	struct api_watch *w = client_watch_new(client, id);

	if (!w)
		return;
	w->task_id = task_id;
	if (send_task_update(client, w))
		end_client_watch(client, client->n_watches - 1);
}

void api__on_watch_events(struct api_client *client, uint64_t id, const Gantry__CtlWatchEvents *request)
{
	uint64_t after_id = request->after_id;
	struct api_watch *w = request->follow ? client_watch_new(client, id) : NULL;

	if (request->follow && !w)
		return;
	send_watched_events(client, client->user, id, &after_id, true);
	if (w) {
		w->events = true;
		w->after_id = after_id;
	}
}
