/* The direct connections between clusterds (clusterd/daemon/member_links.c): each keeps its order as TCP does, and
 * knows nothing of the group's. What does not get through waits until the connection is given up; a firewall may stop
 * one while corosync's packets pass. Its two ends learn of its end at different times, and what was on its way then is
 * lost. A connection between a worker and a member is the same, except that the worker decides when it begins and ends.
 * Each takes the first cluster link that works, and is given up when that one dies (lib/rpc/link_watch.h). */
#include "tests/sim/sim.h"

#include <stdlib.h>
#include <string.h>

#include "lib/cluster/feature_level.h"
#include "clusterd/core/member/node.h"
#include "lib/base/buf.h"

#define BATCH 32
#define AGAIN_US 200000	    /* a packet that was lost is sent again about so much later */
#define SILENT_US 10000000  /* LIMIT_RPC_SILENT_MS */
#define RESET_US 1000	    /* a process has ended, and its kernel says so */
#define CONNECT_US 2000000  /* until a connection to a host that does not answer is given up */
#define NEXT_LINK_US 100000 /* TCP_CONNECT_NEXT_MS */
#define DEAD_LINK_US 500000 /* until a sender knows that its link has died; the other end may need a second more */
#define BREAKS 0.0005	    /* each time it is looked at */
#define STOPS 0.0002

struct letter {
	unsigned refs;
	size_t len;
	bool last;		   /* no message: its sender has closed the connection */
	Gantry__ClogMessage *read; /* once for all who get it */
	uint8_t data[];
};

struct letters {
	struct letter **list; /* NULL among them: the greeting */
	size_t first, n, cap;
	bool busy;
	uint64_t stuck_us; /* since when nothing gets through; 0: it does */
};

enum knows { KNOWS_NONE, KNOWS_MEMBERS, KNOWS_WORKER };

/* [0]: the end of the host with the lower id, which connects, and what it has sent. */
struct pair {
	uint64_t no; /* which connection; 0: none */
	enum knows kind, knows[2];
	uint64_t attempt; /* of a worker to connect; 0: none */
	bool closed;	  /* the last one was ended by a process or its kernel */
	struct letters sent[2];
	uint64_t stopped_until_us;
	unsigned link;	  /* the cluster link that it uses */
	unsigned n_links; /* of the other host, as far as the one that connects knows */
};

struct sim_links {
	struct pair pair[SIM_HOSTS_MAX + 1][SIM_HOSTS_MAX + 1];
	uint64_t next_no;
	struct letter *last; /* often the next one is the same, to another member */
};

static struct sim_rng *link_rng(struct sim *s, const struct sim_host *h)
{
	return sim_rng(s, RNG_LINK, h->id);
}

static void message_unref(struct letter *l)
{
	if (!l || --l->refs)
		return;
	gantry__clog_message__free_unpacked(l->read, NULL);
	free(l);
}

static void queue_message(struct letters *q, struct letter *l)
{
	if (q->first + q->n == q->cap) {
		if (q->n)
			memmove(q->list, q->list + q->first, q->n * sizeof(*q->list));
		q->first = 0;
		if (2 * q->n >= q->cap) {
			q->cap = q->cap ? 2 * q->cap : 16;
			q->list = mem_realloc(q->list, q->cap * sizeof(*q->list));
		}
	}
	q->list[q->first + q->n++] = l;
}

static void clear_queue(struct letters *q)
{
	for (size_t i = 0; i < q->n; i++)
		message_unref(q->list[q->first + i]);
	q->n = q->first = 0;
	q->stuck_us = 0;
}

static struct pair *get_host_pair(struct sim *s, const struct sim_host *a, const struct sim_host *b)
{
	return a->id < b->id ? &s->links->pair[a->id][b->id] : &s->links->pair[b->id][a->id];
}

static void report_link_state(struct sim *s, struct sim_host *h, const struct sim_host *other, bool up)
{
	struct pair *p = get_host_pair(s, h, other);
	enum knows *knows = &p->knows[h->id > other->id], was = *knows;

	if (!!was == up)
		return;
	*knows = up ? p->kind : KNOWS_NONE;
	if ((up ? p->kind : was) == KNOWS_WORKER)
		host_on_worker_link(s, h, other->id, up, !up && p->closed);
	else
		host_on_link(s, h, other->id, up);
}

/* ---- its end */

/* arg: the other one. A new connection has replaced it, or there is none. */
static void on_disconnect_noticed(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	if (!get_host_pair(s, h, &s->host[arg])->no)
		report_link_state(s, h, &s->host[arg], false);
}

static void break_link(struct sim *s, struct sim_host *a, struct sim_host *b, uint64_t known_after_us)
{
	struct pair *p = get_host_pair(s, a, b);

	if (!p->no)
		return;
	p->no = 0;
	p->closed = false;
	clear_queue(&p->sent[0]);
	clear_queue(&p->sent[1]);
	sim_schedule(s, sim_random(link_rng(s, a), known_after_us), a, LIFE_CLUSTERD, on_disconnect_noticed, b->id,
		     NULL, NULL);
	sim_schedule(s, sim_random(link_rng(s, b), known_after_us), b, LIFE_CLUSTERD, on_disconnect_noticed, a->id,
		     NULL, NULL);
}

static void schedule_delivery(struct sim *s, const struct sim_host *from, const struct sim_host *to, uint64_t after_us);

/* What it has sent is still delivered, however late. */
static void close_link(struct sim *s, struct sim_host *h, struct sim_host *other)
{
	struct pair *p = get_host_pair(s, h, other);
	struct letter *l;

	if (!p->no || !p->knows[h->id > other->id])
		return;
	l = mem_alloc(sizeof(*l));
	*l = (struct letter){.refs = 1, .last = true};
	queue_message(&p->sent[h->id > other->id], l);
	schedule_delivery(s, h, other, 100);
}

void links_process_ended(struct sim *s, struct sim_host *h, bool kernel_runs)
{
	for (unsigned i = 1; i <= s->o.hosts; i++) {
		struct pair *p = get_host_pair(s, h, &s->host[i]);

		if (i == h->id)
			continue;
		/* Its kernel says so, unless that has lost its power with it. */
		if (p->kind == KNOWS_WORKER && kernel_runs && p->knows[h->id > i])
			close_link(s, h, &s->host[i]);
		else if (p->kind == KNOWS_WORKER)
			break_link(s, h, &s->host[i], SILENT_US);
		else
			break_link(s, h, &s->host[i], sim_chance(link_rng(s, h), 0.5) ? RESET_US : SILENT_US);
		p->knows[h->id > i] = KNOWS_NONE;
	}
}

void worker_link_close(struct sim *s, struct sim_host *worker, struct sim_host *member)
{
	struct pair *p = get_host_pair(s, worker, member);

	if (p->knows[worker->id > member->id])
		close_link(s, worker, member);
	else
		break_link(s, worker, member, RESET_US);
	p->attempt = 0;
	p->knows[worker->id > member->id] = KNOWS_NONE;
}

/* ---- what goes over it */

static bool is_link_passable(const struct sim *s, const struct pair *p, const struct sim_host *from,
			     const struct sim_host *to)
{
	return net_reaches(s, from, to) && net_reaches(s, to, from) && s->now_us >= p->stopped_until_us &&
	       (!p->no || sim_link_works(from, to, p->link));
}

/* Returns n_links if none of so many works. */
static unsigned first_working_link(const struct sim_host *a, const struct sim_host *b, unsigned n_links)
{
	unsigned link = 0;

	while (link < n_links && !sim_link_works(a, b, link))
		link++;
	return link;
}

static bool has_better_link(const struct sim *s, const struct pair *p, const struct sim_host *from,
			    const struct sim_host *to)
{
	return !sim_link_works(from, to, p->link) && sim_hosts_can_talk(s, from, to) &&
	       first_working_link(from, to, p->n_links) < p->n_links;
}

static void deliver_messages(struct sim *s, struct sim_host *none, uint64_t arg, void *data);

static void schedule_delivery(struct sim *s, const struct sim_host *from, const struct sim_host *to, uint64_t after_us)
{
	struct letters *q = &get_host_pair(s, from, to)->sent[from->id > to->id];

	if (q->busy || !q->n)
		return;
	q->busy = true;
	sim_schedule(s, after_us, NULL, LIFE_POWER, deliver_messages, (uint64_t)from->id << 32 | to->id, NULL, NULL);
}

static void deliver_messages(struct sim *s, struct sim_host *none, uint64_t arg, void *data)
{
	struct sim_host *from = &s->host[arg >> 32], *to = &s->host[arg & UINT32_MAX];
	struct pair *p = get_host_pair(s, from, to);
	struct letters *q = &p->sent[from->id > to->id];
	uint64_t no = p->no;

	q->busy = false;
	if (!is_link_passable(s, p, from, to) || !host_clusterd_is_responsive(to)) {
		/* One that hangs is a connection all the same: its kernel acknowledges. */
		if (is_link_passable(s, p, from, to) || !q->stuck_us)
			q->stuck_us = s->now_us;
		if (s->now_us - q->stuck_us >= SILENT_US)
			break_link(s, from, to, RESET_US);
		else if (s->now_us - q->stuck_us >= DEAD_LINK_US && has_better_link(s, p, from, to))
			break_link(s, from, to, 2 * DEAD_LINK_US);
		schedule_delivery(s, from, to, AGAIN_US / 2 + sim_random(link_rng(s, from), AGAIN_US));
		return;
	}
	q->stuck_us = 0;
	for (unsigned i = 0; i < BATCH && q->n && p->no == no && host_clusterd_is_responsive(to); i++) {
		struct letter *l = q->list[q->first++];

		q->n--;
		if (!l) {
			report_link_state(s, to, from, true);
		} else if (l->last) {
			break_link(s, from, to, RESET_US);
			p->closed = true;
		} else if (p->kind == KNOWS_MEMBERS) {
			host_on_direct_message(s, to, from->id, l->data, l->len, l->read);
		} else if (p->knows[to->id > from->id]) {
			host_on_worker_message(s, to, from->id, l->data, l->len);
		}
		message_unref(l);
	}
	schedule_delivery(s, from, to, 20 + sim_random(link_rng(s, from), 100));
}

void link_send(struct sim *s, struct sim_host *from, uint32_t to, const uint8_t *data, size_t len)
{
	struct sim_links *links = s->links;
	struct pair *p = get_host_pair(s, from, &s->host[to]);
	struct letter *l = links->last;

	if (!p->no || p->kind != KNOWS_MEMBERS)
		return;
	if (!l || l->len != len || memcmp(l->data, data, len) != 0) {
		message_unref(l);
		l = links->last = mem_alloc(sizeof(*l) + len);
		*l = (struct letter){.refs = 1, .len = len, .read = gantry__clog_message__unpack(NULL, len, data)};
		memcpy(l->data, data, len);
	}
	l->refs++;
	queue_message(&p->sent[from->id > to], l);
	schedule_delivery(s, from, &s->host[to], 20 + sim_random(link_rng(s, from), 100));
}

void worker_link_send(struct sim *s, struct sim_host *from, uint32_t to, const uint8_t *data, size_t len)
{
	struct pair *p = get_host_pair(s, from, &s->host[to]);
	struct letter *l;

	if (!p->no || p->kind != KNOWS_WORKER || !p->knows[from->id > to])
		return;
	l = mem_alloc(sizeof(*l) + len);
	*l = (struct letter){.refs = 1, .len = len};
	memcpy(l->data, data, len);
	queue_message(&p->sent[from->id > to], l);
	schedule_delivery(s, from, &s->host[to], 20 + sim_random(link_rng(s, from), 100));
}

/* ---- its beginning */

static void on_connect(struct sim *s, struct sim_host *h, struct sim_host *to, enum knows kind)
{
	struct pair *p = get_host_pair(s, h, to);

	/* Who accepts has perhaps not noticed that the old one is gone. */
	report_link_state(s, h, to, false);
	report_link_state(s, to, h, false);
	p->no = ++s->links->next_no;
	p->kind = kind;
	if (kind == KNOWS_MEMBERS)
		p->n_links = SIM_LINKS;
	p->link = first_working_link(h, to, p->n_links);
	p->stopped_until_us = 0;
	report_link_state(s, to, h, true);
	queue_message(&p->sent[to->id > h->id], NULL);
	schedule_delivery(s, to, h, 100);
}

/* arg: the attempt and the member. */
static void on_worker_connect(struct sim *s, struct sim_host *h, uint64_t arg, void *late)
{
	struct sim_host *to = &s->host[arg & UINT8_MAX];
	struct pair *p = get_host_pair(s, h, to);
	bool reached =
		net_reaches(s, h, to) && net_reaches(s, to, h) && first_working_link(h, to, p->n_links) < p->n_links;

	if (p->attempt != arg >> 8)
		return;
	if (!host_clusterd_is_responsive(h)) {
		sim_schedule(s, AGAIN_US, h, LIFE_CLUSTERD, on_worker_connect, arg, late, NULL);
	} else if (reached && host_clusterd_is_responsive(to) && !to->worker && !late) {
		break_link(s, h, to, RESET_US);
		on_connect(s, h, to, KNOWS_WORKER);
		/* If the greeting is lost, it learns that from its own timer. */
	} else if (late || (reached && (!host_node(to) || to->worker))) {
		host_on_worker_link(s, h, to->id, false, false);
	} else {
		sim_schedule(s, CONNECT_US, h, LIFE_CLUSTERD, on_worker_connect, arg, p, NULL);
	}
}

void worker_link_connect(struct sim *s, struct sim_host *worker, const Gantry__Host *known)
{
	struct sim_host *member = &s->host[known->node_id];
	struct pair *p = get_host_pair(s, worker, member);
	uint64_t takes_us = 2000 + NEXT_LINK_US * first_working_link(worker, member, SIM_LINKS);

	p->n_links = known->n_links ?: 1;
	p->attempt = ++s->links->next_no;
	sim_schedule(s, takes_us + sim_random(link_rng(s, worker), 20000), worker, LIFE_CLUSTERD, on_worker_connect,
		     p->attempt << 8 | member->id, NULL, NULL);
}

void links_poll(struct sim *s, struct sim_host *h)
{
	for (unsigned i = h->id + 1; i <= s->o.hosts; i++) {
		struct sim_host *to = &s->host[i];
		struct pair *p = &s->links->pair[h->id][i];

		if (p->no && !s->quiet && sim_chance(sim_rng(s, RNG_LINK_FAULT, h->id), BREAKS))
			break_link(s, h, to, SILENT_US);
		else if (p->no && !s->quiet && sim_chance(sim_rng(s, RNG_LINK_FAULT, h->id), STOPS))
			p->stopped_until_us = s->now_us + sim_random(sim_rng(s, RNG_LINK_FAULT, h->id), 2 * SILENT_US);
		else if (!p->no && !h->worker && !to->worker && group_same_ring(h, to) && group_is_connected(h) &&
			 group_is_connected(to) && host_clusterd_is_responsive(to) && is_link_passable(s, p, h, to) &&
			 sim_chance(link_rng(s, h), 0.5))
			on_connect(s, h, to, KNOWS_MEMBERS);
	}
}

void link_block(struct sim *s, const struct sim_host *a, const struct sim_host *b, uint64_t for_us)
{
	if (a != b && !a->worker && !b->worker)
		get_host_pair(s, a, b)->stopped_until_us = s->now_us + for_us;
}

void links_new(struct sim *s)
{
	s->links = mem_alloc(sizeof(*s->links));
}

void links_free(struct sim *s)
{
	for (unsigned a = 1; a <= s->o.hosts; a++)
		for (unsigned b = a + 1; b <= s->o.hosts; b++)
			for (unsigned i = 0; i < 2; i++) {
				struct letters *q = &s->links->pair[a][b].sent[i];

				clear_queue(q);
				free(q->list);
			}
	message_unref(s->links->last);
	free(s->links);
}
