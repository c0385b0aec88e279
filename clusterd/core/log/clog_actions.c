/* The actions that a step returns to its caller. */
#include "clusterd/core/log/clog.h"
#include "clusterd/core/log/clog_internal.h"

struct clog_action *clog__queue_output_action(struct clog *c, enum clog_action_type type, const char *reason)
{
	struct clog_action *a;

	if (c->n_actions == c->cap_actions) {
		c->cap_actions = c->cap_actions ? 2 * c->cap_actions : 32;
		c->actions = mem_realloc(c->actions, c->cap_actions * sizeof(*c->actions));
	}
	a = &c->actions[c->n_actions++];
	*a = (struct clog_action){.type = type, .reason = reason};
	return a;
}

void *clog__free_at_next_step(struct clog *c, void *p)
{
	if (c->n_garbage == c->cap_garbage) {
		c->cap_garbage = c->cap_garbage ? 2 * c->cap_garbage : 32;
		c->garbage = mem_realloc(c->garbage, c->cap_garbage * sizeof(*c->garbage));
	}
	return c->garbage[c->n_garbage++] = p;
}

void clog__report_dropped_proposal(struct clog *c, uint64_t cookie, int rc, const char *reason)
{
	struct clog_action *a = clog__queue_output_action(c, CLOG_ACTION_DROPPED, reason);

	a->u.dropped.cookie = cookie;
	a->u.dropped.rc = rc;
}

static struct buf pack_clog_message(struct clog *c, Gantry__ClogMessage *message)
{
	struct buf packed = {0};

	message->version = CLOG_PROTOCOL;
	message->sender = c->node;
	message->level = c->level;
	pb_pack(message, &packed);
	clog__free_at_next_step(c, packed.data);
	return packed;
}

static void queue_clog_send(struct clog *c, uint32_t to, const struct buf *packed, const char *reason)
{
	struct clog_action *a = clog__queue_output_action(c, CLOG_ACTION_SEND, reason);

	a->u.send.to = to;
	a->u.send.data = packed->data;
	a->u.send.len = packed->len;
}

void clog__multicast(struct clog *c, Gantry__ClogMessage *message, const char *reason)
{
	struct buf packed = pack_clog_message(c, message);

	queue_clog_send(c, 0, &packed, reason);
}

void clog__unicast(struct clog *c, uint32_t to, Gantry__ClogMessage *message, const char *reason)
{
	struct buf packed = pack_clog_message(c, message);

	for (size_t i = 0; i < c->n_members; i++)
		if (c->members[i] != c->node && (!to || c->members[i] == to))
			queue_clog_send(c, c->members[i], &packed, reason);
}

void clog__send_to_any_node(struct clog *c, uint32_t to, Gantry__ClogMessage *message, const char *reason)
{
	struct buf packed = pack_clog_message(c, message);

	queue_clog_send(c, to, &packed, reason);
}

void clog__set_phase(struct clog *c, enum clog_phase phase, const char *reason)
{
	c->phase = phase;
	clog__queue_output_action(c, CLOG_ACTION_PHASE, reason);
}

struct clog_peer *clog__find_peer(struct clog *c, uint32_t node)
{
	/* Each message asks, and most clusters have the nodes 1 to n. */
	if (node - 1 < c->n_members && c->peers[node - 1].node == node)
		return &c->peers[node - 1];
	for (size_t i = 0; i < c->n_members; i++)
		if (c->peers[i].node == node)
			return &c->peers[i];
	return NULL;
}
