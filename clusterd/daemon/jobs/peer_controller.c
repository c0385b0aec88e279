#include "clusterd/daemon/jobs/peer_controller.h"

#include <stdlib.h>
#include <sys/queue.h>

#include "clusterd/core/model/migrations/peers.h"
#include "clusterd/daemon/jobs/controller.h"
#include "clusterd/daemon/jobs/peer_cluster_call.h"

#define POLL_MS 200   /* also the pause before the same request is sent again */
#define RETRY_MS 2000 /* the pause if the peer has not answered it */

/* The requests about one task. */
struct migration_rpc {
	LIST_ENTRY(migration_rpc) link;
	struct peer_controller *controller;
	uint64_t task_id;
	Gantry__PeerVerb verb; /* of the last request */
	uint64_t again_ms;     /* when that may be repeated */
	size_t address;	       /* that has answered last; the guest is paused while the others time out */
	struct peer_call *call;
	bool proposing;
};

struct peer_controller {
	struct controller controller;
	LIST_HEAD(, migration_rpc) errands;
};

static void on_peer_reply_committed(void *data, const Gantry__CommandResult *result)
{
	((struct migration_rpc *)data)->proposing = false;
}

static void on_peer_cluster_reply(void *data, const Gantry__PeerReply *reply, size_t address)
{
	struct migration_rpc *e = data;
	struct controller *k = &e->controller->controller;
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdPeerReply body = GANTRY__CMD_PEER_REPLY__INIT;

	e->call = NULL;
	e->address = address;
	e->again_ms = uv_now(k->loop) + (reply->state < PEER_STATE(PREPARING) ? RETRY_MS : POLL_MS / 2);
	body.task_id = e->task_id;
	body.verb = e->verb;
	body.reply = (Gantry__PeerReply *)reply;
	command.body_case = GANTRY__COMMAND__BODY_PEER_REPLY;
	command.peer_reply = &body;
	e->proposing = !k->on_closed && peer_reply_changes_state(cluster_node_model(k->node), &body);
	if (e->proposing)
		cluster_node_propose(k->node, &command, on_peer_reply_committed, e);
	controller_job_ended(k);
}

static struct migration_rpc *get_remote_migration_rpc_state(struct peer_controller *k, uint64_t task_id)
{
	struct migration_rpc *e = LIST_FIRST(&k->errands);

	while (e && e->task_id != task_id)
		e = LIST_NEXT(e, link);
	if (e)
		return e;
	e = mem_alloc(sizeof(*e));
	e->controller = k;
	e->task_id = task_id;
	LIST_INSERT_HEAD(&k->errands, e, link);
	return e;
}

static void send_request_to_peer_cluster(struct peer_controller *k, const struct model *m, const Gantry__Task *task)
{
	Gantry__PeerVerb verb = peer_next_migration_request_type(m, task);
	struct migration_rpc *e = verb == PEER_VERB(CHECK) ? NULL : get_remote_migration_rpc_state(k, task->id);
	Gantry__PeerRequest *request;

	if (!e || e->call || e->proposing || (verb == e->verb && uv_now(k->controller.loop) < e->again_ms))
		return;
	request = peer_next_migration_request(m, task);
	e->verb = verb;
	e->call = peer_cluster_call_start(k->controller.loop, model_peer_cluster(m, task->remote->peer), e->address,
					  request, on_peer_cluster_reply, e);
	k->controller.jobs++;
	gantry__peer_request__free_unpacked(request, NULL);
}

/* Also called when the model has changed, because the guest is paused from its release on. */
static void send_due_peer_cluster_requests(void *data)
{
	struct peer_controller *k = data;
	const struct model *m = cluster_node_model(k->controller.node);

	if (!m->state->n_peers || k->controller.on_closed || !cluster_node_is_leader(k->controller.node))
		return;
	for (size_t i = 0; i < m->state->n_tasks; i++)
		send_request_to_peer_cluster(k, m, m->state->tasks[i]);
}

static void on_peer_controller_timer(uv_timer_t *timer)
{
	struct peer_controller *k = timer->data;
	const struct model *m = cluster_node_model(k->controller.node);

	for (struct migration_rpc *e = LIST_FIRST(&k->errands), *next; e; e = next) {
		const Gantry__Task *task = model_task(m, e->task_id);

		next = LIST_NEXT(e, link);
		if (e->call || e->proposing || (task && task->remote && !task->remote->settled))
			continue;
		LIST_REMOVE(e, link);
		free(e);
	}
	send_due_peer_cluster_requests(k);
}

struct peer_controller *peer_controller_new(uv_loop_t *loop, struct cluster_node *node)
{
	struct peer_controller *k = mem_alloc(sizeof(*k));

	controller_start_poll_timer(&k->controller, loop, node, POLL_MS, on_peer_controller_timer);
	cluster_node_add_listener(
		node, &(struct cluster_node_listener){.on_model = send_due_peer_cluster_requests, .data = k});
	return k;
}

void peer_controller_close(struct peer_controller *k, void (*on_closed)(void *data), void *data)
{
	controller_close(&k->controller, on_closed, data);
	for (struct migration_rpc *e = LIST_FIRST(&k->errands); e; e = LIST_NEXT(e, link))
		if (e->call)
			peer_cluster_call_cancel(e->call);
}

void peer_controller_free(struct peer_controller *k)
{
	for (struct migration_rpc *e = LIST_FIRST(&k->errands), *next; e; e = next) {
		next = LIST_NEXT(e, link);
		free(e);
	}
	free(k);
}
