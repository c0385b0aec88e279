#include "clusterd/daemon/member_links.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/daemon/cpg_bundle.h"
#include "lib/limits.h"
#include "lib/log.h"
#include "lib/paths.h"
#include "proto/ctl.pb-c.h"
#include "proto/pb.h"
#include "proto/tls.h"

#define LINK_CONNECT_MS 2000
#define LINK_AGAIN_MS 1000 /* after a connection that failed or ended */
#define LINK_UNKNOWN_MS 30000
#define LINK_WAIT_MS 1 /* for messages that may wait */

struct link {
	struct link *next;
	struct member_links *links;
	uint32_t node_id;
	struct rpc_conn *conn;
	struct tls_context *tls; /* of a connection that this host has opened */
	bool up;
	bool unknown;	/* the other clusterd is of an older release without direct connections */
	struct buf out; /* messages of this loop iteration, and those that wait */
	bool due;	/* one of them must not wait */
};

struct member_links {
	uv_loop_t *loop;
	struct member_links_callbacks callbacks;
	void *data;
	struct link *list;
	struct {
		uint32_t node_id;
		uint64_t not_before_ms;
	} waits[LIMIT_MEMBERS];
	size_t n_waits;
	uv_idle_t turn_end; /* end of a loop iteration */
	uv_timer_t waited;
	bool closing;
	void (*on_closed)(void *data);
	void *closed_data;
};

/* ---- list of connections */

static struct link *find(const struct member_links *links, uint32_t node_id, bool up)
{
	struct link *l = links->list;

	while (l && (l->node_id != node_id || (up && !l->up)))
		l = l->next;
	return l;
}

static bool may_try(const struct member_links *links, uint32_t node_id)
{
	for (size_t i = 0; i < links->n_waits; i++)
		if (links->waits[i].node_id == node_id)
			return uv_now(links->loop) >= links->waits[i].not_before_ms;
	return true;
}

static void wait_for(struct member_links *links, uint32_t node_id, uint64_t ms)
{
	size_t i = 0;

	while (i < links->n_waits && links->waits[i].node_id != node_id)
		i++;
	if (i == LIMIT_MEMBERS)
		return;
	if (i == links->n_waits)
		links->n_waits++;
	links->waits[i].node_id = node_id;
	links->waits[i].not_before_ms = uv_now(links->loop) + ms;
}

static void set_up(struct link *l, bool up)
{
	struct member_links *links = l->links;

	if (l->up == up)
		return;
	l->up = up;
	l->out.len = 0;
	log_info("direct connection to node %" PRIu32 " %s", l->node_id, up ? "stands" : "ended");
	if (!links->closing)
		links->callbacks.on_link(links->data, l->node_id, up);
}

static struct link *link_new(struct member_links *links, uint32_t node_id)
{
	struct link *l = mem_alloc(sizeof(*l));

	l->links = links;
	l->node_id = node_id;
	l->next = links->list;
	links->list = l;
	return l;
}

static void on_closer_closed(uv_handle_t *handle)
{
	struct member_links *links = handle->data;
	void (*on_closed)(void *) = links->on_closed;
	void *data = links->closed_data;

	free(links);
	on_closed(data);
}

static void on_timer_closed(uv_handle_t *handle)
{
	uv_close((uv_handle_t *)&((struct member_links *)handle->data)->turn_end, on_closer_closed);
}

static void maybe_closed(struct member_links *links)
{
	if (links->closing && !links->list && !uv_is_closing((uv_handle_t *)&links->waited))
		uv_close((uv_handle_t *)&links->waited, on_timer_closed);
}

static void link_free(struct link *l)
{
	struct member_links *links = l->links;
	struct link **at = &links->list;

	while (*at != l)
		at = &(*at)->next;
	*at = l->next;
	tls_context_free(l->tls);
	buf_free(&l->out);
	free(l);
	maybe_closed(links);
}

/* ---- receiving */

/* Sends the greeting, which is also the answer to one. */
static int greet(struct rpc_conn *conn)
{
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlLink link = GANTRY__CTL_LINK__INIT;

	m.id = 1;
	m.body_case = GANTRY__CTL_MESSAGE__BODY_LINK;
	m.link = &link;
	return rpc_send_message(conn, FRAME_CTL, &m.base);
}

static void on_open(struct rpc_conn *conn, void *data)
{
	greet(conn);
}

/* Handles the answer to the greeting: the same message, or an error. */
static void on_answer(struct link *l, const struct frame *frame)
{
	Gantry__CtlMessage *m = gantry__ctl_message__unpack(NULL, frame->len, frame->payload);

	if (m && m->body_case == GANTRY__CTL_MESSAGE__BODY_LINK) {
		set_up(l, true);
	} else {
		l->unknown = m && m->body_case == GANTRY__CTL_MESSAGE__BODY_ERROR &&
			     m->error->status == GANTRY__STATUS__STATUS_USAGE;
		rpc_conn_close(l->conn, NULL);
	}
	if (m)
		gantry__ctl_message__free_unpacked(m, NULL);
}

static void on_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct link *l = data;
	const uint8_t *message;
	size_t at = 0, len;

	if (frame->kind == FRAME_CTL && l->tls && !l->up)
		on_answer(l, frame);
	if (frame->kind != FRAME_LOG)
		return;
	/* A callback may end the connection in the middle of the bundle. */
	while (l->up && cpg_bundle_next(frame->payload, frame->len, &at, &message, &len))
		l->links->callbacks.on_message(l->links->data, l->node_id, message, len);
}

static void on_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct link *l = data;

	if (rc < 0 && !l->links->closing)
		log_info("direct connection to node %" PRIu32 ": %s", l->node_id, err->text);
	wait_for(l->links, l->node_id, l->unknown ? LINK_UNKNOWN_MS : LINK_AGAIN_MS);
	set_up(l, false);
	link_free(l);
}

static const struct rpc_callbacks callbacks = {.on_open = on_open, .on_frame = on_frame, .on_close = on_close};

/* ---- connecting */

static void link_connect(struct member_links *links, const Gantry__Host *host)
{
	struct link *l = link_new(links, host->node_id);
	struct err err = {0};
	/* Loaded each time, because the files are created when the host joins, and may change. */
	int rc = tls_context_load(PATH_PKI_CA, PATH_PKI_CERT, PATH_PKI_KEY, &l->tls, &err);

	if (rc == 0)
		rc = rpc_connect_tls(links->loop, host->address, PORT_CTL, l->tls, host->name, LINK_CONNECT_MS,
				     1u << FRAME_CTL | 1u << FRAME_LOG, &callbacks, l, &l->conn, &err);
	if (rc == 0)
		return;
	wait_for(links, host->node_id, LINK_AGAIN_MS);
	link_free(l);
}

void member_links_look(struct member_links *links, uint32_t own_id, const Gantry__ClusterModel *model,
		       const uint32_t *members, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (members[i] <= own_id || find(links, members[i], false) || !may_try(links, members[i]))
			continue;
		for (size_t k = 0; k < model->n_hosts; k++)
			if (model->hosts[k]->node_id == members[i])
				link_connect(links, model->hosts[k]);
	}
}

void member_links_take(struct member_links *links, uint32_t node_id, struct rpc_conn *conn)
{
	struct link *old = find(links, node_id, true), *l = link_new(links, node_id);

	l->conn = conn;
	rpc_conn_set_callbacks(conn, &callbacks, l);
	if (old) {
		set_up(old, false);
		rpc_conn_close(old->conn, NULL);
	}
	if (links->closing)
		rpc_conn_close(conn, "clusterd is shutting down");
	else if (greet(conn) == 0)
		set_up(l, true);
}

/* ---- sending */

static void flush(struct link *l)
{
	if (l->out.len)
		rpc_send(l->conn, FRAME_LOG, l->out.data, l->out.len);
	l->out.len = 0;
	l->due = false;
}

static void on_waited(uv_timer_t *timer)
{
	struct member_links *links = timer->data;

	for (struct link *l = links->list; l; l = l->next)
		flush(l);
}

static void on_turn_end(uv_idle_t *idle)
{
	struct member_links *links = idle->data;
	bool waits = false;

	uv_idle_stop(idle);
	for (struct link *l = links->list; l; l = l->next) {
		if (l->due)
			flush(l);
		waits = waits || l->out.len;
	}
	if (!waits)
		uv_timer_stop(&links->waited);
	else if (!uv_is_active((uv_handle_t *)&links->waited))
		uv_timer_start(&links->waited, on_waited, LINK_WAIT_MS, 0);
}

void member_links_send(struct member_links *links, uint32_t node_id, const uint8_t *message, size_t len, bool may_wait)
{
	struct link *l = find(links, node_id, true);

	if (!l)
		return;
	if (l->out.len + len > LIMIT_FRAME_BYTES / 2)
		flush(l);
	cpg_bundle_add(&l->out, message, len);
	l->due = l->due || !may_wait;
	if (!uv_is_active((uv_handle_t *)&links->turn_end))
		uv_idle_start(&links->turn_end, on_turn_end);
}

/* ---- start and end */

struct member_links *member_links_new(uv_loop_t *loop, const struct member_links_callbacks *callbacks, void *data)
{
	struct member_links *links = mem_alloc(sizeof(*links));

	links->loop = loop;
	links->callbacks = *callbacks;
	links->data = data;
	uv_idle_init(loop, &links->turn_end);
	uv_timer_init(loop, &links->waited);
	links->turn_end.data = links->waited.data = links;
	return links;
}

void member_links_close(struct member_links *links, void (*on_closed)(void *data), void *data)
{
	links->closing = true;
	links->on_closed = on_closed;
	links->closed_data = data;
	uv_idle_stop(&links->turn_end);
	uv_timer_stop(&links->waited);
	for (struct link *l = links->list; l; l = l->next)
		rpc_conn_close(l->conn, NULL);
	maybe_closed(links);
}
