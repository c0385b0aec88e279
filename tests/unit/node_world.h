/* Whole members over a group and disks in memory that do at once what they are told. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "clusterd/core/member/node.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "proto/worker.pb-c.h"

#define NODES_MAX 4

struct message {
	struct message *next;
	uint32_t sender, to;		/* to: by the direct connection; 0: to the group */
	enum node_event_type of_worker; /* WORKER_LINK (up) or WORKER_MESSAGE; 0: a message of the log */
	struct buf data;
};

struct member {
	struct node *node;
	uint32_t id;
	char host[8];
	bool in_group, hung, stopped, disk_fails, disk_is_slow;
	uint32_t max_level; /* an older program; 0: this one */
	uint64_t serials[256];
	size_t n_serials;
	uint64_t durable_commit; /* up to where its disk knows the log to be committed */
	uint64_t snapshot;	 /* index of its newest one */
	unsigned installs, fences, goals, quorate, not_quorate;
	char fencing[16];
	bool group_is_late, way_is_shut; /* what the group says waits for goes_on(); what goes to it directly is lost */
	struct message *missed[64];	 /* what came while it hung */
	size_t n_missed;
	bool is_cut;		/* from workers, or from members if it is a worker; no connection ends */
	bool gets_no_entries;	/* as a worker */
	uint64_t lease_ms;	/* in the last pong that it got */
	unsigned roles, states; /* NODE_ACTION_ROLE; snapshots that it has taken over */
};

static struct {
	struct member m[NODES_MAX + 1];
	uint32_t n;
	struct message *head, **tail;
	uint64_t now_ms, view;
	bool is_group_split;	    /* it delivers a message only to its sender */
	unsigned replies, to_group; /* messages */
	unsigned direct, may_wait;  /* messages over the connections that must leave at once; the others */
	size_t queued, most_queued; /* bytes of the messages that are not delivered yet */
	void (*observe)(struct member *m, const struct node_action *a); /* may be NULL */
	Gantry__Status status;
	char text[ERR_TEXT_MAX];
} w;

static inline void post(uint32_t sender, uint32_t to, enum node_event_type of_worker, const uint8_t *data, size_t len)
{
	struct message *msg = mem_alloc(sizeof(*msg));

	*msg = (struct message){.sender = sender, .to = to, .of_worker = of_worker};
	w.queued += len;
	w.most_queued = w.queued > w.most_queued ? w.queued : w.most_queued;
	if (len)
		buf_append(&msg->data, data, len);
	*w.tail = msg;
	w.tail = &msg->next;
}

static inline void act(void *data, const struct node_action *a)
{
	struct member *m = data;

	if (w.observe)
		w.observe(m, a);
	switch (a->type) {
	case NODE_ACTION_SEND:
		w.to_group += !a->u.send.to;
		w.direct += a->u.send.to && !a->u.send.may_wait;
		w.may_wait += a->u.send.may_wait;
		post(m->id, a->u.send.to, 0, a->u.send.data, a->u.send.len);
		break;
	case NODE_ACTION_WORKER_CONNECT:
		post(m->id, a->u.connect->node_id, NODE_EVENT_WORKER_LINK, NULL, 0);
		post(a->u.connect->node_id, m->id, NODE_EVENT_WORKER_LINK, NULL, 0);
		break;
	case NODE_ACTION_WORKER_SEND:
		post(m->id, a->u.send.to, NODE_EVENT_WORKER_MESSAGE, a->u.send.data, a->u.send.len);
		break;
	case NODE_ACTION_ROLE:
		m->roles++;
		break;
	case NODE_ACTION_APPLIED:
		m->states += a->u.applied.installed;
		break;
	case NODE_ACTION_DISK:
		assert_true(m->n_serials < 256);
		m->serials[m->n_serials++] = a->u.disk->serial;
		m->durable_commit = a->u.disk->commit_index;
		m->installs += a->u.disk->replace_all;
		break;
	case NODE_ACTION_SNAPSHOT:
		m->snapshot = a->u.snapshot.index;
		break;
	case NODE_ACTION_STOPPED:
		m->stopped = true;
		break;
	case NODE_ACTION_FENCE:
		m->fences++;
		snprintf(m->fencing, sizeof(m->fencing), "%s", a->u.fence.host->name);
		break;
	case NODE_ACTION_GOALS:
		m->goals++;
		break;
	case NODE_ACTION_QUORUM:
		m->quorate += a->u.quorum.quorate;
		m->not_quorate += !a->u.quorum.quorate;
		break;
	default:
		break;
	}
}

static inline void give(struct member *m, struct node_event e)
{
	e.now_ms = w.now_ms;
	e.wall_ms = 1000000 + w.now_ms;
	if (m->node)
		node_step(m->node, &e);
}

static inline void complete_disk_writes(struct member *m)
{
	while (m->n_serials && !m->disk_is_slow) {
		struct node_event e = {.type = NODE_EVENT_DISK_DONE};

		e.u.disk_done.serial = m->serials[0];
		e.u.disk_done.rc = m->disk_fails ? -28 : 0;
		e.u.disk_done.text = "no space left on device";
		memmove(m->serials, m->serials + 1, --m->n_serials * sizeof(*m->serials));
		give(m, e);
	}
}

static inline void deliver(struct member *m, const struct message *msg)
{
	give(m, (struct node_event){.type = NODE_EVENT_MESSAGE,
				    .u.message = {.sender = msg->sender,
						  .data = msg->data.data,
						  .len = msg->data.len,
						  .direct = msg->to}});
}

static inline void message_free(struct message *msg)
{
	buf_free(&msg->data);
	free(msg);
}

static inline void keep_for_later(struct member *m, const struct message *msg)
{
	struct message *copy = mem_alloc(sizeof(*copy));

	assert_true(m->n_missed < 64);
	copy->sender = msg->sender;
	copy->to = msg->to;
	buf_append(&copy->data, msg->data.data, msg->data.len);
	m->missed[m->n_missed++] = copy;
}

static inline void deliver_of_worker(struct member *m, const struct message *msg)
{
	Gantry__WorkerMessage *read = gantry__worker_message__unpack(NULL, msg->data.len, msg->data.data);
	bool lost = m->gets_no_entries && read && read->body_case == GANTRY__WORKER_MESSAGE__BODY_COMMITTED;

	if (read && read->body_case == GANTRY__WORKER_MESSAGE__BODY_PONG && read->pong->lease_ms)
		m->lease_ms = read->pong->lease_ms;
	gantry__worker_message__free_unpacked(read, NULL);
	if (msg->of_worker == NODE_EVENT_WORKER_LINK)
		give(m, (struct node_event){.type = msg->of_worker, .u.link = {.node_id = msg->sender, .up = true}});
	else if (!lost)
		give(m, (struct node_event){
				.type = msg->of_worker,
				.u.message = {.sender = msg->sender, .data = msg->data.data, .len = msg->data.len}});
}

static inline void hand_to(struct member *m, const struct message *msg)
{
	if (msg->of_worker && msg->to == m->id && !m->is_cut && !w.m[msg->sender].is_cut)
		deliver_of_worker(m, msg);
	/* Like member_links.c, report that the member's host is unreachable. */
	else if (msg->of_worker == NODE_EVENT_WORKER_LINK && msg->to == m->id && node_is_worker(m->node))
		give(m, (struct node_event){.type = msg->of_worker, .u.link = {.node_id = msg->sender}});
	if (msg->of_worker || !m->in_group || (msg->to && (msg->to != m->id || m->way_is_shut)))
		return;
	if (w.is_group_split && !msg->to && msg->sender != m->id)
		return;
	if (m->hung || (m->group_is_late && !msg->to))
		keep_for_later(m, msg);
	else
		deliver(m, msg);
}

/* Until nothing is under way any more. */
static inline void settle(void)
{
	bool busy = true;

	while (busy) {
		struct message *msg = w.head;

		busy = msg != NULL;
		if (msg) {
			w.head = msg->next;
			w.queued -= msg->data.len;
			if (!w.head)
				w.tail = &w.head;
			for (uint32_t i = 1; i <= w.n; i++)
				hand_to(&w.m[i], msg);
			message_free(msg);
		}
		for (uint32_t i = 1; i <= w.n; i++) {
			busy = busy || (w.m[i].n_serials && !w.m[i].disk_is_slow);
			complete_disk_writes(&w.m[i]);
		}
	}
}

static inline void goes_on(struct member *m)
{
	m->hung = m->group_is_late = false;
	for (size_t i = 0; i < m->n_missed; i++) {
		deliver(m, m->missed[i]);
		complete_disk_writes(m);
		message_free(m->missed[i]);
	}
	m->n_missed = 0;
	settle();
}

/* A new configuration of those that are in the group. */
static inline void regroup(void)
{
	uint32_t ids[NODES_MAX];
	size_t n = 0;

	w.view++;
	for (uint32_t i = 1; i <= w.n; i++)
		if (w.m[i].in_group)
			ids[n++] = i;
	for (uint32_t i = 1; i <= w.n; i++) {
		if (!w.m[i].in_group)
			continue;
		give(&w.m[i], (struct node_event){.type = NODE_EVENT_CONNECTED});
		give(&w.m[i], (struct node_event){.type = NODE_EVENT_VOTEQUORUM, .u.votequorum.known = true});
		give(&w.m[i], (struct node_event){.type = NODE_EVENT_RING, .u.ring = {.nodes = ids, .n = n}});
		give(&w.m[i], (struct node_event){.type = NODE_EVENT_VIEW,
						  .u.view = {.id = w.view, .members = ids, .n_members = n}});
	}
	settle();
}

static inline void pass_time(uint64_t ms)
{
	for (uint64_t end = w.now_ms + ms; w.now_ms < end;) {
		w.now_ms += NODE_TICK_MS;
		for (uint32_t i = 1; i <= w.n; i++)
			if (!w.m[i].hung)
				give(&w.m[i], (struct node_event){.type = NODE_EVENT_TICK});
		settle();
	}
}

static inline void begin_with(struct member *m, struct clog_disk_state *disk, bool forgetful)
{
	struct node_options o = {
		.host = m->host, .act = act, .data = m, .checksum_every = 10, .max_level = m->max_level};

	m->node = node_new(&o);
	m->stopped = false;
	m->n_serials = 0;
	node_start_as_member(m->node, m->id, disk, forgetful, w.now_ms);
	complete_disk_writes(m);
}

static inline void begin(struct member *m, struct clog_disk_state *disk)
{
	begin_with(m, disk, false);
}

static inline void on_reply(void *data, const Gantry__CommandResult *result)
{
	w.replies++;
	w.status = result->status;
	snprintf(w.text, sizeof(w.text), "%s", result->text);
}

/* Takes the command. No message is delivered yet. */
static inline void begin_proposal(struct member *m, Gantry__Command *c)
{
	give(m, (struct node_event){.type = NODE_EVENT_PROPOSE,
				    .u.propose = {.command = c, .patient = true, .cb = on_reply}});
	gantry__command__free_unpacked(c, NULL);
}

static inline void propose(struct member *m, Gantry__Command *c)
{
	begin_proposal(m, c);
	settle();
}

static inline Gantry__Command *command(Gantry__Command__BodyCase body)
{
	Gantry__Command *c = PB_NEW(Gantry__Command, gantry__command__init);

	c->body_case = body;
	return c;
}

static inline void note(struct member *m, const char *text)
{
	static unsigned notes; /* each has a subject of its own, so that the model keeps all of them */
	Gantry__Command *c = command(GANTRY__COMMAND__BODY_EVENT_RECORD);

	c->event_record = PB_NEW(Gantry__CmdEventRecord, gantry__cmd_event_record__init);
	c->event_record->subject =
		node_is_worker(m->node) ? str_printf("host %s", m->host) : str_printf("note %u", ++notes);
	pb_set_string(&c->event_record->kind, "note");
	pb_set_string(&c->event_record->text, text);
	propose(m, c);
}

static inline Gantry__Host *new_host(uint32_t id)
{
	Gantry__Host *h = PB_NEW(Gantry__Host, gantry__host__init);
	char text[24];

	h->node_id = id;
	pb_set_string(&h->name, w.m[id].host);
	snprintf(text, sizeof(text), "192.0.2.%u", id);
	pb_set_string(&h->address, text);
	return h;
}

static inline void fence_set(uint32_t id)
{
	Gantry__Command *c = command(GANTRY__COMMAND__BODY_FENCE_SET);
	Gantry__FenceDevice *d = PB_NEW(Gantry__FenceDevice, gantry__fence_device__init);

	c->fence_set = PB_NEW(Gantry__CmdFenceSet, gantry__cmd_fence_set__init);
	pb_set_string(&c->fence_set->host, w.m[id].host);
	pb_set_string(&d->agent, "fence_x");
	d->level = 1;
	PB_APPEND(c->fence_set, devices, d);
	propose(&w.m[1], c);
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_OK);
}

static inline void make_cluster_of(uint32_t n, uint32_t max_level)
{
	Gantry__Command *c = command(GANTRY__COMMAND__BODY_CLUSTER_INIT);

	memset(&w, 0, sizeof(w));
	w.tail = &w.head;
	w.n = n;
	w.now_ms = 1000;
	for (uint32_t i = 1; i <= n; i++) {
		w.m[i].id = i;
		snprintf(w.m[i].host, sizeof(w.m[i].host), "host%u", i);
		w.m[i].max_level = max_level;
	}
	w.m[1].in_group = true;
	begin(&w.m[1], &(struct clog_disk_state){0});
	regroup();
	c->cluster_init = PB_NEW(Gantry__CmdClusterInit, gantry__cmd_cluster_init__init);
	pb_set_string(&c->cluster_init->name, "x");
	pb_set_string(&c->cluster_init->uuid, "u");
	c->cluster_init->host = new_host(1);
	propose(&w.m[1], c);
	for (uint32_t i = 2; i <= n; i++) {
		c = command(GANTRY__COMMAND__BODY_HOST_ADMIT);
		c->host_admit = PB_NEW(Gantry__CmdHostAdmit, gantry__cmd_host_admit__init);
		c->host_admit->host = new_host(i);
		propose(&w.m[1], c);
		assert_int_equal(w.status, GANTRY__STATUS__STATUS_OK);
		w.m[i].in_group = true;
		begin(&w.m[i], &(struct clog_disk_state){0});
	}
	regroup();
	pass_time(3000);
	assert_int_equal(node_model(w.m[1].node)->state->n_voters, n);
	for (uint32_t i = 1; i <= n; i++)
		fence_set(i);
}

static inline void make_cluster(uint32_t n)
{
	make_cluster_of(n, 0);
}

static inline void admit_worker(uint32_t id)
{
	Gantry__Command *c = command(GANTRY__COMMAND__BODY_HOST_ADMIT);

	c->host_admit = PB_NEW(Gantry__CmdHostAdmit, gantry__cmd_host_admit__init);
	c->host_admit->host = PB_NEW(Gantry__Host, gantry__host__init);
	c->host_admit->host->node_id = id;
	c->host_admit->host->worker = true;
	c->host_admit->host->name = str_printf("host%u", id);
	c->host_admit->host->address = str_printf("192.0.2.%u", id);
	propose(&w.m[1], c);
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_OK);
}

/* Adds the next host as a worker, and waits until it is online. */
static inline struct member *add_worker(void)
{
	const Gantry__ClusterModel *s = node_model(w.m[1].node)->state;
	struct member *m = &w.m[++w.n];

	m->id = w.n;
	snprintf(m->host, sizeof(m->host), "host%u", m->id);
	if (!model_host(node_model(w.m[1].node), m->host))
		admit_worker(m->id);
	fence_set(m->id);
	m->node = node_new(&(struct node_options){.host = m->host, .act = act, .data = m, .checksum_every = 10});
	node_start_as_worker(m->node, m->id, s->hosts, s->n_hosts, w.now_ms);
	pass_time(3000);
	return m;
}

static inline void end(void)
{
	for (uint32_t i = 1; i <= w.n; i++) {
		node_free(w.m[i].node);
		for (size_t k = 0; k < w.m[i].n_missed; k++)
			message_free(w.m[i].missed[k]);
	}
	while (w.head) {
		struct message *next = w.head->next;

		message_free(w.head);
		w.head = next;
	}
}

static inline void assert_state(uint32_t id, const char *part)
{
	struct buf text = {0};

	if (!strstr(node_state_text(w.m[id].node, &text), part))
		fail_msg("host%u is '%s', not '%s'", id, buf_str(&text), part);
	buf_free(&text);
}

static inline void lose(uint32_t id)
{
	w.m[id].in_group = false;
	regroup();
}
