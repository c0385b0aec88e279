#include "clusterd/daemon/jobs/peer_keeper.h"

#include <stdlib.h>
#include <sys/queue.h>

#include "clusterd/core/model/migrations/peers.h"
#include "clusterd/daemon/jobs/keeper.h"
#include "clusterd/daemon/jobs/peer_call.h"

#define LOOK_MS 200	/* also the pause before the same request is sent again */
#define TROUBLE_MS 2000 /* the pause if the peer has not answered it */

/* The requests about one task. */
struct errand {
	LIST_ENTRY(errand) link;
	struct peer_keeper *keeper;
	uint64_t task_id;
	Gantry__PeerVerb verb; /* of the last request */
	uint64_t again_ms;     /* when that may be repeated */
	size_t address;	       /* that has answered last; the guest is paused while the others time out */
	struct peer_call *call;
	bool proposing;
};

struct peer_keeper {
	struct keeper keeper;
	LIST_HEAD(, errand) errands;
};

static void on_proposed(void *data, const Gantry__CommandResult *result)
{
	((struct errand *)data)->proposing = false;
}

static void on_answer(void *data, const Gantry__PeerAnswer *answer, size_t address)
{
	struct errand *e = data;
	struct keeper *k = &e->keeper->keeper;
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdPeerAnswer body = GANTRY__CMD_PEER_ANSWER__INIT;

	e->call = NULL;
	e->address = address;
	e->again_ms = uv_now(k->loop) + (answer->state < PEER_STATE(PREPARING) ? TROUBLE_MS : LOOK_MS / 2);
	body.task_id = e->task_id;
	body.verb = e->verb;
	body.answer = (Gantry__PeerAnswer *)answer;
	command.body_case = GANTRY__COMMAND__BODY_PEER_ANSWER;
	command.peer_answer = &body;
	e->proposing = !k->on_closed && peer_answer_is_news(cluster_node_model(k->node), &body);
	if (e->proposing)
		cluster_node_propose(k->node, &command, on_proposed, e);
	keeper_job_ended(k);
}

static struct errand *errand_of(struct peer_keeper *k, uint64_t task_id)
{
	struct errand *e = LIST_FIRST(&k->errands);

	while (e && e->task_id != task_id)
		e = LIST_NEXT(e, link);
	if (e)
		return e;
	e = mem_alloc(sizeof(*e));
	e->keeper = k;
	e->task_id = task_id;
	LIST_INSERT_HEAD(&k->errands, e, link);
	return e;
}

static void ask(struct peer_keeper *k, const struct model *m, const Gantry__Task *task)
{
	Gantry__PeerVerb verb = peer_verb_due(m, task);
	struct errand *e = verb == PEER_VERB(CHECK) ? NULL : errand_of(k, task->id);
	Gantry__PeerAsk *request;

	if (!e || e->call || e->proposing || (verb == e->verb && uv_now(k->keeper.loop) < e->again_ms))
		return;
	request = peer_ask_due(m, task);
	e->verb = verb;
	e->call = peer_call_start(k->keeper.loop, model_peer(m, task->remote->peer), e->address, request, on_answer, e);
	k->keeper.jobs++;
	gantry__peer_ask__free_unpacked(request, NULL);
}

/* Also called when the model has changed, because the guest is paused from its release on. */
static void on_model(void *data)
{
	struct peer_keeper *k = data;
	const struct model *m = cluster_node_model(k->keeper.node);

	if (!m->state->n_peers || k->keeper.on_closed || !cluster_node_leads(k->keeper.node))
		return;
	for (size_t i = 0; i < m->state->n_tasks; i++)
		ask(k, m, m->state->tasks[i]);
}

static void on_timer(uv_timer_t *timer)
{
	struct peer_keeper *k = timer->data;
	const struct model *m = cluster_node_model(k->keeper.node);

	for (struct errand *e = LIST_FIRST(&k->errands), *next; e; e = next) {
		const Gantry__Task *task = model_task(m, e->task_id);

		next = LIST_NEXT(e, link);
		if (e->call || e->proposing || (task && task->remote && !task->remote->settled))
			continue;
		LIST_REMOVE(e, link);
		free(e);
	}
	on_model(k);
}

struct peer_keeper *peer_keeper_new(uv_loop_t *loop, struct cluster_node *node)
{
	struct peer_keeper *k = mem_alloc(sizeof(*k));

	keeper_start(&k->keeper, loop, node, LOOK_MS, on_timer);
	cluster_node_listen(node, &(struct cluster_node_listener){.on_model = on_model, .data = k});
	return k;
}

void peer_keeper_close(struct peer_keeper *k, void (*on_closed)(void *data), void *data)
{
	keeper_close(&k->keeper, on_closed, data);
	for (struct errand *e = LIST_FIRST(&k->errands); e; e = LIST_NEXT(e, link))
		if (e->call)
			peer_call_end(e->call);
}

void peer_keeper_free(struct peer_keeper *k)
{
	for (struct errand *e = LIST_FIRST(&k->errands), *next; e; e = next) {
		next = LIST_NEXT(e, link);
		free(e);
	}
	free(k);
}
