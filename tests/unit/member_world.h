/* Whole members (clusterd/core/member/node.h) in a group of their own, without processes: tests say who sees whom, whom
 * a fence run has switched off, and let time pass. */
#pragma once

#include <errno.h>

#include <errno.h>

#include "clusterd/core/member/node.h"
#include "tests/unit/model_fixture.h"

#define MEMBERS_MAX 5

struct queued {
	struct queued *next;
	size_t from;   /* its sender, or whose disk it is */
	unsigned part; /* the sender's, when it sent */
	bool disk, request;
	uint64_t serial; /* of the disk's batch; who is asked */
	struct buf data;
};

struct world {
	struct fixture f;
	size_t n, voters; /* the first so many have a vote */
	uint64_t now_ms;
	struct node *node[MEMBERS_MAX + 1];
	unsigned part[MEMBERS_MAX + 1], parts;
	struct queued *head, **tail;
	const char *renamed;	   /* what hostB's host.yaml calls it; NULL: hostB */
	bool out[MEMBERS_MAX + 1]; /* its disk says that it has no place in the cluster */
	bool no_tls;		   /* nobody is reached beside the group */
	struct buf fences;	   /* "A:hostB " for each that was asked for, "A?hostB " where only its state was */
	/* By member, for worlds in which each fences one host: when its open query and its last `off` began; 0: none.
	 */
	uint64_t query_ms[MEMBERS_MAX + 1], off_ms[MEMBERS_MAX + 1];
	unsigned cancels, power_ons;
};

struct member {
	struct world *w;
	size_t id;
};

static struct member member[MEMBERS_MAX + 1];

static inline void act(void *data, const struct node_action *a)
{
	struct member *m = data;
	struct queued *q;

	if (a->type == NODE_ACTION_FENCE_CANCEL) {
		m->w->cancels++;
		m->w->query_ms[m->id] = 0;
	}
	if (a->type == NODE_ACTION_FENCE && a->u.fence.on)
		m->w->power_ons++;
	else if (a->type == NODE_ACTION_FENCE)
		(a->u.fence.check ? m->w->query_ms : m->w->off_ms)[m->id] = m->w->now_ms;
	if (a->type == NODE_ACTION_FENCE && !a->u.fence.on)
		buf_printf(&m->w->fences, "%c%c%s ", (int)('A' + m->id - 1), a->u.fence.check ? '?' : ':',
			   a->u.fence.host->name);
	if (a->type == NODE_ACTION_EXPELLED)
		m->w->out[m->id] = true;
	if (a->type != NODE_ACTION_SEND && a->type != NODE_ACTION_DISK && a->type != NODE_ACTION_REQUEST)
		return;
	q = mem_alloc(sizeof(*q));
	q->from = m->id;
	q->part = m->w->part[m->id];
	q->disk = a->type == NODE_ACTION_DISK;
	q->request = a->type == NODE_ACTION_REQUEST;
	if (q->disk)
		q->serial = a->u.disk->serial;
	else if (q->request)
		q->serial = a->u.request.host->node_id;
	if (q->request)
		pb_pack(a->u.request.query, &q->data);
	else if (!q->disk)
		buf_append(&q->data, a->u.send.data, a->u.send.len);
	*m->w->tail = q;
	m->w->tail = &q->next;
}

static inline void step(struct world *w, size_t id, struct node_event *e)
{
	e->now_ms = e->wall_ms = w->now_ms;
	if (w->node[id])
		node_step(w->node[id], e);
}

/* Another host's clusterd is asked beside the group, whatever the ring is. */
static inline void serve_membership_check(struct world *w, const struct queued *q)
{
	struct node_event e = {.type = NODE_EVENT_REPLY,
			       .u.reply = {.node_id = (uint32_t)q->serial, .rc = -ECONNREFUSED, .text = "nobody"}};
	Gantry__CtlMembershipCheck *request = gantry__ctl_membership_check__unpack(NULL, q->data.len, q->data.data);
	struct buf why = {0};

	if (w->node[q->serial] && !w->no_tls) {
		e.u.reply.rc = 0;
		e.u.reply.out = node_is_host_expelled(w->node[q->serial], request, &why);
		e.u.reply.text = buf_str(&why);
	}
	step(w, q->from, &e);
	gantry__ctl_membership_check__free_unpacked(request, NULL);
	buf_free(&why);
}

static inline void run(struct world *w)
{
	while (w->head) {
		struct queued *q = w->head;
		struct node_event disk = {.type = NODE_EVENT_DISK_DONE, .u.disk_done.serial = q->serial};
		struct node_event message = {
			.type = NODE_EVENT_MESSAGE,
			.u.message = {.sender = (uint32_t)q->from, .data = q->data.data, .len = q->data.len}};

		w->head = q->next;
		if (!w->head)
			w->tail = &w->head;
		if (q->disk)
			step(w, q->from, &disk);
		if (q->request)
			serve_membership_check(w, q);
		for (size_t i = 1; i <= w->n && !q->disk && !q->request; i++)
			if (q->part == w->part[i])
				step(w, i, &message);
		buf_free(&q->data);
		free(q);
	}
}

static inline void pass(struct world *w, uint64_t ms)
{
	for (uint64_t end = w->now_ms + ms; w->now_ms < end; w->now_ms += NODE_TICK_MS) {
		for (size_t i = 1; i <= w->n; i++)
			step(w, i, &(struct node_event){.type = NODE_EVENT_TICK});
		run(w);
	}
}

/* These see each other from now on, as a group of clusterds, and the ring also has `more`. */
static inline void view(struct world *w, const char *members, const char *more)
{
	uint32_t ring[2 * MEMBERS_MAX];
	size_t n = 0, n_ring;

	w->parts++;
	for (; *members; members++) {
		ring[n++] = (uint32_t)(*members - 'A' + 1);
		w->part[ring[n - 1]] = w->parts;
	}
	for (n_ring = n; *more; more++)
		ring[n_ring++] = (uint32_t)(*more - 'A' + 1);
	for (size_t i = 0; i < n; i++) {
		step(w, ring[i], &(struct node_event){.type = NODE_EVENT_RING, .u.ring = {.nodes = ring, .n = n_ring}});
		step(w, ring[i],
		     &(struct node_event){.type = NODE_EVENT_VIEW,
					  .u.view = {.id = w->parts, .members = ring, .n_members = n}});
	}
	run(w);
	pass(w, 500);
}

static inline void inject_quorum_event(struct world *w, size_t id, bool device, bool votes)
{
	step(w, id,
	     &(struct node_event){
		     .type = NODE_EVENT_VOTEQUORUM,
		     .u.votequorum = {
			     .known = true, .quorate = votes, .device_configured = device, .device_votes = votes}});
}

static inline void fenced(struct world *w, size_t by, const char *host, int rc, const char *text)
{
	w->query_ms[by] = 0;
	step(w, by,
	     &(struct node_event){.type = NODE_EVENT_FENCED, .u.fenced = {.host = host, .rc = rc, .text = text}});
	run(w);
}

/* For `ms`, or until the member begins to switch the host off, its queries end with rc after reply_ms. Returns the time
 * until that `off`; 0: there was none. */
static inline uint64_t reply_to_queries(struct world *w, size_t by, const char *host, int rc, uint64_t reply_ms,
					uint64_t ms)
{
	uint64_t began_ms = w->now_ms;

	w->off_ms[by] = 0;
	while (!w->off_ms[by] && w->now_ms - began_ms < ms) {
		if (w->query_ms[by] && w->now_ms - w->query_ms[by] >= reply_ms)
			fenced(w, by, host, rc, rc == -EBUSY ? "it is on" : "no answer");
		pass(w, NODE_TICK_MS);
	}
	return w->off_ms[by] ? w->off_ms[by] - began_ms : 0;
}

static inline void off(struct world *w, size_t id)
{
	node_free(w->node[id]);
	w->node[id] = NULL;
	w->part[id] = 0;
}

/* A process that begins with what every disk had at the start. */
static inline void begin(struct world *w, size_t id)
{
	static const char *const names[] = {"", "hostA", "hostB", "hostC", "hostD", "hostE"};
	struct node_options o = {
		.host = id == 2 && w->renamed ? w->renamed : names[id], .act = act, .data = &member[id]};
	struct clog_disk_state disk = {.accepted_epoch = 1,
				       .commit_index = w->f.index,
				       .snapshot_index = w->f.index,
				       .snapshot_epoch = 1,
				       .voters = mem_alloc(MEMBERS_MAX * sizeof(uint32_t)),
				       .n_voters = w->voters,
				       .voters_index = w->f.index};
	struct buf snapshot = {0};

	member[id] = (struct member){w, id};
	for (size_t i = 0; i < w->voters; i++)
		disk.voters[i] = (uint32_t)i + 1;
	model_serialize(&w->f.m, &snapshot);
	w->node[id] = node_new(&o);
	assert_int_equal(node_load_model_snapshot(w->node[id], snapshot.data, snapshot.len, NULL), 0);
	buf_free(&snapshot);
	node_start_as_member(w->node[id], (uint32_t)id, &disk, false, w->now_ms);
	step(w, id, &(struct node_event){.type = NODE_EVENT_CONNECTED});
	inject_quorum_event(w, id, false, false);
}

static inline void make_world_of(struct world *w, size_t n, size_t voters, bool devices)
{
	*w = (struct world){.n = n, .voters = voters, .now_ms = 100000};
	w->tail = &w->head;
	fixture_start(&w->f);
	fixture_ok(&w->f, "{'cluster_init': {'name': 'test', 'uuid': '11111111-2222-4333-8444-555555555555', 'host': "
			  "{'node_id': 1, 'name': 'hostA', 'address': '10.79.0.1'}}}");
	for (size_t i = 1; i <= n; i++) {
		char host = (char)('A' + i - 1);
		char *add = str_printf("{'%s': {'host': {'node_id': %zu, 'name': 'host%c', 'address': '10.79.0.%zu'}}}",
				       i > voters ? "host_admit" : "host_add", i, host, i);
		char *online = str_printf(
			"{'host_state': {'name': 'host%c', 'state': 'online', 'incarnation': 1, 'reason': 'x'}}", host);
		char *fence =
			str_printf("{'fence_set': {'host': 'host%c', 'devices': [{'agent': 'fence_lab'}]}}", host);

		if (i > 1)
			fixture_ok(&w->f, add);
		fixture_ok(&w->f, online);
		if (devices)
			fixture_ok(&w->f, fence);
		free(add);
		free(online);
		free(fence);
	}
	for (size_t i = 1; i <= n; i++)
		begin(w, i);
}

static inline void make_world(struct world *w, size_t n, bool devices)
{
	make_world_of(w, n, n, devices);
}

static inline void end_world(struct world *w)
{
	run(w);
	for (size_t i = 1; i <= w->n; i++)
		if (w->node[i])
			off(w, i);
	fixture_end(&w->f);
	buf_free(&w->fences);
}

static inline void assert_fences(struct world *w, const char *want)
{
	assert_string_equal(buf_str(&w->fences), want);
}

static inline void assert_state_text(struct world *w, size_t id, const char *expected)
{
	struct buf text = {0};

	node_state_text(w->node[id], &text);
	if (!strstr(buf_str(&text), expected))
		fail_msg("'%s' is not in: %s", expected, buf_str(&text));
	buf_free(&text);
}

static inline void assert_state(struct world *w, size_t id, const char *host, Gantry__HostState state)
{
	assert_int_equal(model_host(node_model(w->node[id]), host)->state, state);
}
