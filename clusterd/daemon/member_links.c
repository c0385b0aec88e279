#include "clusterd/daemon/member_links.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "clusterd/daemon/corosync/cpg_bundle.h"
#include "lib/base/cleanup.h"
#include "lib/base/hash_table.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "proto/ctl.pb-c.h"
#include "lib/pb/pb.h"
#include "lib/rpc/address_list.h"
#include "lib/rpc/tls.h"

#define LINK_CONNECT_MS 2000
#define LINK_AGAIN_MS 1000	     /* after a connection that failed or ended */
#define LINK_KEPT_BYTES (128u << 10) /* of an empty buffer */
#define LINK_FRAMES_PER_MS 5	     /* of messages that may wait, to all hosts together */
#define LINK_COMPLAIN_MS 30000	     /* between two warnings of a worker that cannot connect */

struct link {
	LIST_ENTRY(link) of_unsent;
	struct member_links *links;
	uint32_t node_id;
	uint32_t worker; /* this host's node id, if it connects as a worker */
	struct rpc_conn *conn;
	struct tls_context *tls; /* of a connection that this host has opened */
	bool up;
	bool dropped; /* it is not in by_node, and only waits for its connection to end */
	struct buf
		out; /* messages of this loop iteration, and those that wait; if any, the link is in a list of unsent */
	bool due;    /* one of them must not wait */
};

struct member_links {
	uv_loop_t *loop;
	struct member_links_callbacks callbacks;
	void *data;
	struct hash_table by_node;	/* the hash is the node id itself */
	LIST_HEAD(, link) due, waiting; /* with unsent messages */
	size_t n;			/* including the dropped ones */
	uint64_t complain_ms;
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

static struct link *find_member_link(const struct member_links *links, uint32_t node_id)
{
	const struct hash_entry *e = hash_table_next_match(&links->by_node, node_id, NULL);

	return e ? e->item : NULL;
}

static bool is_member_reconnect_due(const struct member_links *links, uint32_t node_id)
{
	for (size_t i = 0; i < links->n_waits; i++)
		if (links->waits[i].node_id == node_id)
			return uv_now(links->loop) >= links->waits[i].not_before_ms;
	return true;
}

static void delay_member_reconnect(struct member_links *links, uint32_t node_id, uint64_t ms)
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

static void discard_member_link_send_buffer(struct link *l)
{
	if (l->out.len)
		LIST_REMOVE(l, of_unsent);
	l->out.len = 0;
	l->due = false;
	/* Each worker begins with a snapshot. */
	if (l->out.cap > LINK_KEPT_BYTES)
		buf_free(&l->out);
}

static void set_member_link_up(struct link *l)
{
	l->up = true;
	log_info("direct connection to node %" PRIu32 " stands", l->node_id);
	l->links->callbacks.on_link(l->links->data, l->node_id, true, false);
}

static void unregister_member_link(struct link *l)
{
	discard_member_link_send_buffer(l);
	hash_table_remove(&l->links->by_node, l->node_id, l);
	l->up = false;
	l->dropped = true;
}

static void drop_member_link(struct link *l)
{
	unregister_member_link(l);
	rpc_conn_close(l->conn, NULL);
}

static void log_member_link_error(const struct link *l, const char *why)
{
	struct member_links *links = l->links;

	if (uv_now(links->loop) < links->complain_ms)
		return;
	links->complain_ms = uv_now(links->loop) + LINK_COMPLAIN_MS;
	log_warning("no connection to the member with node id %" PRIu32 ": %s", l->node_id, why);
}

static struct link *member_link_new(struct member_links *links, uint32_t node_id)
{
	struct link *l = mem_alloc(sizeof(*l));

	l->links = links;
	l->node_id = node_id;
	hash_table_add(&links->by_node, node_id)->item = l;
	links->n++;
	return l;
}

static void on_member_links_closed(uv_handle_t *handle)
{
	struct member_links *links = handle->data;
	void (*on_closed)(void *) = links->on_closed;
	void *data = links->closed_data;

	hash_table_free(&links->by_node);
	free(links);
	on_closed(data);
}

static void on_member_link_timer_closed(uv_handle_t *handle)
{
	uv_close((uv_handle_t *)&((struct member_links *)handle->data)->turn_end, on_member_links_closed);
}

static void close_member_links_if_idle(struct member_links *links)
{
	if (links->closing && !links->n && !uv_is_closing((uv_handle_t *)&links->waited))
		uv_close((uv_handle_t *)&links->waited, on_member_link_timer_closed);
}

static void member_link_free(struct link *l)
{
	struct member_links *links = l->links;

	links->n--;
	tls_context_free(l->tls);
	buf_free(&l->out);
	free(l);
	close_member_links_if_idle(links);
}

/* ---- receiving */

/* Sends the greeting, which is also the answer to one. */
static int send_member_link_hello(const struct link *l)
{
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlLink link = GANTRY__CTL_LINK__INIT;

	link.worker = l->worker;
	m.id = 1;
	m.body_case = GANTRY__CTL_MESSAGE__BODY_LINK;
	m.link = &link;
	return rpc_send_message(l->conn, FRAME_CTL, &m.base);
}

static void on_member_link_open(struct rpc_conn *conn, void *data)
{
	send_member_link_hello(data);
}

/* Handles the answer to the greeting: the same message, or an error. */
static void on_member_link_hello_reply(struct link *l, const struct frame *frame)
{
	Gantry__CtlMessage *m = pb_unpack_bounded(&gantry__ctl_message__descriptor, frame->len, frame->payload);

	if (m && m->body_case == GANTRY__CTL_MESSAGE__BODY_LINK) {
		set_member_link_up(l);
	} else {
		const Gantry__CtlError *error = m && m->body_case == GANTRY__CTL_MESSAGE__BODY_ERROR ? m->error : NULL;

		if (error && l->worker)
			log_member_link_error(l, error->text);
		rpc_conn_close(l->conn, NULL);
	}
	if (m)
		gantry__ctl_message__free_unpacked(m, NULL);
}

static void on_member_link_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct link *l = data;
	const uint8_t *message;
	size_t at = 0, len;

	if (frame->kind == FRAME_CTL && l->tls && !l->up && !l->dropped)
		on_member_link_hello_reply(l, frame);
	if (frame->kind != FRAME_LOG)
		return;
	/* A callback may end the connection in the middle of the bundle. */
	while (l->up && cpg_bundle_next(frame->payload, frame->len, &at, &message, &len))
		l->links->callbacks.on_message(l->links->data, l->node_id, message, len);
}

/* Handles a connection that has ended or could not be opened. */
static void on_member_link_ended(struct link *l, int rc, const struct err *err)
{
	struct member_links *links = l->links;
	bool was_up = l->up, closed = rc == 0 || rc == -ECONNRESET || rc == -EPIPE || rc == -ECONNREFUSED;

	if (l->worker && rc < 0)
		log_member_link_error(l, err->text);
	else if (was_up || rc < 0)
		log_info("direct connection to node %" PRIu32 ": %s", l->node_id, rc < 0 ? err->text : "ended");
	/* After a dead link the next one is known to work. */
	if (!l->worker && rc != -ENOLINK)
		delay_member_reconnect(links, l->node_id, LINK_AGAIN_MS);
	unregister_member_link(l);
	if (was_up || l->worker)
		links->callbacks.on_link(links->data, l->node_id, false, closed);
}

static void on_member_link_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct link *l = data;

	if (!l->dropped)
		on_member_link_ended(l, rc, err);
	member_link_free(l);
}

static const struct rpc_callbacks callbacks = {
	.on_open = on_member_link_open, .on_frame = on_member_link_frame, .on_close = on_member_link_close};

/* ---- connecting */

static void connect_member_link(struct member_links *links, const Gantry__Host *host, uint32_t worker)
{
	_cleanup_free_ char *addresses = HOST_ADDRESSES(host);
	struct link *l = member_link_new(links, host->node_id);
	struct err err = {0};
	/* Loaded each time, because the files are created when the host joins, and may change. */
	int rc = tls_context_load(PATH_PKI_CA, PATH_PKI_CERT, PATH_PKI_KEY, &l->tls, &err);

	l->worker = worker;
	if (rc == 0) {
		l->tls->accepts_unlisted_keys = worker != 0;
		rc = rpc_connect_tls(links->loop, addresses, PORT_CTL, l->tls, host->name, LINK_CONNECT_MS,
				     1u << FRAME_CTL | 1u << FRAME_LOG, &callbacks, l, &l->conn, &err);
	}
	if (rc == 0) {
		rpc_conn_allow_slow_handshake(l->conn);
		return;
	}
	on_member_link_ended(l, rc, &err);
	member_link_free(l);
}

void member_links_disconnect_host(struct member_links *links, uint32_t node_id)
{
	struct link *l = find_member_link(links, node_id);

	if (l)
		drop_member_link(l);
}

void member_links_connect_as_worker(struct member_links *links, uint32_t own_id, const Gantry__Host *member)
{
	member_links_disconnect_host(links, member->node_id);
	connect_member_link(links, member, own_id);
}

void member_links_connect_missing(struct member_links *links, uint32_t own_id, const Gantry__ClusterModel *model,
				  const uint32_t *members, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (members[i] <= own_id || find_member_link(links, members[i]) ||
		    !is_member_reconnect_due(links, members[i]))
			continue;
		for (size_t k = 0; k < model->n_hosts; k++)
			if (model->hosts[k]->node_id == members[i])
				connect_member_link(links, model->hosts[k], 0);
	}
}

void member_links_accept(struct member_links *links, uint32_t node_id, struct rpc_conn *conn)
{
	struct link *old = find_member_link(links, node_id), *l;

	if (old) {
		bool was_up = old->up;

		drop_member_link(old);
		if (was_up)
			links->callbacks.on_link(links->data, node_id, false, false);
	}
	l = member_link_new(links, node_id);
	l->conn = conn;
	rpc_conn_set_callbacks(conn, &callbacks, l);
	rpc_conn_release_client_slot(conn);
	if (links->closing || send_member_link_hello(l) < 0)
		drop_member_link(l);
	else
		set_member_link_up(l);
}

void member_links_watch(struct member_links *links, const Gantry__Host *host)
{
	const struct link *l = find_member_link(links, host->node_id);
	_cleanup_free_ char *addresses = l ? HOST_ADDRESSES(host) : NULL;

	if (l)
		rpc_conn_watch_links(l->conn, addresses, PORT_CTL);
}

/* ---- sending */

static void flush_member_link(struct link *l)
{
	if (l->out.len)
		rpc_send(l->conn, FRAME_LOG, l->out.data, l->out.len);
	discard_member_link_send_buffer(l);
}

static void on_member_link_flush_timer(uv_timer_t *timer)
{
	struct member_links *links = timer->data;

	while (!LIST_EMPTY(&links->waiting))
		flush_member_link(LIST_FIRST(&links->waiting));
}

static void flush_member_links_on_idle(uv_idle_t *idle)
{
	struct member_links *links = idle->data;
	size_t wait_ms = links->n / LINK_FRAMES_PER_MS;

	uv_idle_stop(idle);
	while (!LIST_EMPTY(&links->due))
		flush_member_link(LIST_FIRST(&links->due));
	if (LIST_EMPTY(&links->waiting))
		uv_timer_stop(&links->waited);
	else if (!uv_is_active((uv_handle_t *)&links->waited))
		uv_timer_start(&links->waited, on_member_link_flush_timer, wait_ms ? wait_ms : 1, 0);
}

void member_links_send(struct member_links *links, uint32_t node_id, const uint8_t *message, size_t len, bool may_wait)
{
	struct link *l = find_member_link(links, node_id);

	if (!l || !l->up)
		return;
	if (l->out.len + len > LIMIT_FRAME_BYTES / 2)
		flush_member_link(l);
	if (l->out.len)
		LIST_REMOVE(l, of_unsent);
	cpg_bundle_add(&l->out, message, len);
	l->due = l->due || !may_wait;
	if (l->due)
		LIST_INSERT_HEAD(&links->due, l, of_unsent);
	else
		LIST_INSERT_HEAD(&links->waiting, l, of_unsent);
	if (!uv_is_active((uv_handle_t *)&links->turn_end))
		uv_idle_start(&links->turn_end, flush_member_links_on_idle);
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
	while (links->by_node.n)
		drop_member_link(hash_table_next(&links->by_node, NULL)->item);
	close_member_links_if_idle(links);
}
