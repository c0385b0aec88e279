#include "clusterd/daemon/corosync/cpg_link.h"

#include <corosync/cpg.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#include "clusterd/daemon/corosync/cpg_bundle.h"
#include "clusterd/daemon/corosync/cpg_exits.h"
#include "clusterd/daemon/corosync/cpg_view.h"
#include "lib/base/buf.h"
#include "lib/base/limits.h"

#define CPG_LINK_GROUP "gantry"
#define CPG_LINK_FLUSH_MS 5 /* until the next attempt while corosync accepts no messages */

enum link_state { LINK_WAITING, LINK_CONNECTING, LINK_JOINED, LINK_LEFT };

struct out_message {
	struct out_message *next;
	size_t len;
	uint8_t data[];
};

struct cpg_link {
	uv_loop_t *loop;
	struct cpg_link_callbacks callbacks;
	void *data;
	enum link_state state;
	struct cpg_view *view;
	struct cpg_exits exits;
	cpg_handle_t handle;
	uint32_t node_id, pid;
	cs_error_t connect_rc;
	const char *connect_step;
	int fd;
	bool loss_reported;
	bool leaving; /* permanently */
	bool closing;
	const char *drop_why; /* set in callbacks: the link is dropped when they have returned */
	unsigned handles;     /* uv handles that are not closed yet */
	uv_work_t work;
	uv_poll_t *poll; /* one for each connection, because it is closed later than the connection */
	uv_timer_t retry, flush, hold;
	uv_idle_t turn_end; /* end of a loop iteration, whose messages are sent together */
	struct out_message *head, **tail;
	size_t queued_bytes;
	unsigned outstanding;	   /* own messages that were sent and not delivered back yet */
	uint64_t waiting_since_ms; /* time of the last delivery, or of the first message sent after it */
};

/* A connection that is being closed and no longer belongs to a link. */
struct release {
	uv_work_t work;
	cpg_handle_t handle;
	bool leave;
};

static void drop_cpg_connection(struct cpg_link *link, const char *why);

static struct cpg_name make_cpg_group_name(void)
{
	struct cpg_name name = {.length = sizeof(CPG_LINK_GROUP) - 1};

	memcpy(name.value, CPG_LINK_GROUP, name.length);
	return name;
}

static const char *cs_error_to_string(cs_error_t rc)
{
	switch (rc) {
	case CS_ERR_LIBRARY:
		return "it does not run on this host";
	case CS_ERR_TRY_AGAIN:
		return "it is not ready yet";
	case CS_ERR_ACCESS:
		return "it denies access to this user";
	default:
		return cs_strerror(rc);
	}
}

/* ---- corosync's callbacks: translate only */

static void deliver_cpg_message(cpg_handle_t handle, const struct cpg_name *group, uint32_t nodeid, uint32_t pid,
				void *msg, size_t len)
{
	struct cpg_link *link = NULL;
	const uint8_t *part;
	size_t at = 0, part_len;

	if (cpg_context_get(handle, (void **)&link) != CS_OK || !link)
		return;
	if (nodeid == link->node_id && pid == link->pid && link->outstanding) {
		link->outstanding--;
		link->waiting_since_ms = uv_now(link->loop);
	}
	if (!cpg_is_bundle(msg, len)) {
		cpg_view_on_message(link->view, nodeid, msg, len);
		return;
	}
	while (cpg_bundle_next(msg, len, &at, &part, &part_len))
		cpg_view_on_message(link->view, nodeid, part, part_len);
}

static bool has_cpg_nodeup_or_nodedown(const struct cpg_address *list, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (list[i].reason == CPG_REASON_NODEUP || list[i].reason == CPG_REASON_NODEDOWN)
			return true;
	return false;
}

static size_t copy_cpg_members(const struct cpg_address *from, size_t n, struct cpg_view_member *to)
{
	n = n < CPG_MEMBERS_MAX ? n : CPG_MEMBERS_MAX;
	for (size_t i = 0; i < n; i++)
		to[i] = (struct cpg_view_member){.node = from[i].nodeid, .pid = from[i].pid};
	return n;
}

static void on_cpg_confchg(cpg_handle_t handle, const struct cpg_name *group, const struct cpg_address *members,
			   size_t n_members, const struct cpg_address *left, size_t n_left,
			   const struct cpg_address *joined, size_t n_joined)
{
	struct cpg_view_member list[CPG_MEMBERS_MAX], came[CPG_MEMBERS_MAX], went[CPG_MEMBERS_MAX];
	struct cpg_view_change change = {.nodes = has_cpg_nodeup_or_nodedown(left, n_left) ||
						  has_cpg_nodeup_or_nodedown(joined, n_joined),
					 .joined = came,
					 .left = went};
	struct cpg_link *link = NULL;

	if (cpg_context_get(handle, (void **)&link) != CS_OK || !link)
		return;
	change.n_joined = copy_cpg_members(joined, n_joined, came);
	change.n_left = copy_cpg_members(left, n_left, went);
	for (size_t i = 0; i < n_left; i++)
		if (left[i].reason != CPG_REASON_NODEDOWN)
			cpg_exits_record_clean_leave(&link->exits, left[i].nodeid, uv_now(link->loop));
	cpg_view_on_confchg(link->view, list, copy_cpg_members(members, n_members, list), &change, uv_now(link->loop));
}

static void on_totem_ring_change(cpg_handle_t handle, struct cpg_ring_id ring, uint32_t n_members,
				 const uint32_t *members)
{
	struct cpg_link_ring now = {.node = ring.nodeid, .seq = ring.seq, .members = members, .n_members = n_members};
	struct cpg_link *link = NULL;
	uint32_t ended[LIMIT_MEMBERS];

	if (cpg_context_get(handle, (void **)&link) != CS_OK || !link)
		return;
	now.n_ended = cpg_exits_find_clean_ring_leaves(&link->exits, members, n_members, uv_now(link->loop), ended);
	now.ended = ended;
	if (!link->leaving)
		link->callbacks.on_ring(link->data, &now);
	cpg_view_on_ring(link->view, ring.nodeid, ring.seq);
}

/* ---- connecting, in the thread pool */

static void connect_cpg_in_thread(uv_work_t *work)
{
	struct cpg_link *link = work->data;
	struct cpg_name group = make_cpg_group_name();
	cpg_model_v1_data_t model = {
		.model = CPG_MODEL_V1,
		.cpg_deliver_fn = deliver_cpg_message,
		.cpg_confchg_fn = on_cpg_confchg,
		.cpg_totem_confchg_fn = on_totem_ring_change,
		.flags = CPG_MODEL_V1_DELIVER_INITIAL_TOTEM_CONF,
	};
	cs_error_t rc;

	link->connect_step = "connecting to corosync";
	rc = cpg_model_initialize(&link->handle, CPG_MODEL_V1, (cpg_model_data_t *)&model, link);
	if (rc != CS_OK) {
		link->connect_rc = rc;
		return;
	}
	rc = cpg_local_get(link->handle, &link->node_id);
	if (rc == CS_OK) {
		link->connect_step = "joining corosync's process group";
		rc = cpg_join(link->handle, &group);
	}
	if (rc == CS_OK)
		rc = cpg_fd_get(link->handle, &link->fd);
	if (rc != CS_OK)
		cpg_finalize(link->handle);
	link->connect_rc = rc;
}

static void on_cpg_poll(uv_poll_t *poll, int status, int events);

static void on_cpg_poll_closed(uv_handle_t *handle)
{
	free(handle);
}

static void stop_cpg_poll(struct cpg_link *link)
{
	if (!link->poll)
		return;
	link->poll->data = NULL;
	uv_close((uv_handle_t *)link->poll, on_cpg_poll_closed);
	link->poll = NULL;
}

static void close_cpg_link_now(struct cpg_link *link);

static void report_cpg_disconnected(struct cpg_link *link, bool ended, const char *why)
{
	if (!link->loss_reported)
		link->callbacks.on_disconnected(link->data, ended, why);
	link->loss_reported = true;
}

static void schedule_cpg_reconnect(struct cpg_link *link);

static void on_cpg_connect_done(uv_work_t *work, int status)
{
	struct cpg_link *link = work->data;
	char why[160];

	link->state = LINK_WAITING;
	if (link->connect_rc == CS_OK && (link->leaving || !link->callbacks.on_connected(link->data, link->node_id))) {
		cpg_finalize(link->handle);
		link->state = LINK_LEFT;
	} else if (link->connect_rc == CS_OK) {
		link->state = LINK_JOINED;
		link->loss_reported = false;
		link->outstanding = 0;
		cpg_view_reset(link->view);
		link->poll = mem_alloc(sizeof(*link->poll));
		link->poll->data = link;
		if (uv_poll_init(link->loop, link->poll, link->fd) < 0) {
			free(link->poll);
			link->poll = NULL;
			drop_cpg_connection(link, "corosync's descriptor cannot be polled");
		} else {
			uv_poll_start(link->poll, UV_READABLE | UV_DISCONNECT, on_cpg_poll);
		}
	} else if (link->leaving) {
		link->state = LINK_LEFT;
	} else {
		snprintf(why, sizeof(why), "%s: %s", link->connect_step, cs_error_to_string(link->connect_rc));
		report_cpg_disconnected(link, false, why);
		schedule_cpg_reconnect(link);
	}
	if (link->closing)
		close_cpg_link_now(link);
}

static void on_cpg_reconnect_timer(uv_timer_t *timer)
{
	struct cpg_link *link = timer->data;

	if (link->state != LINK_WAITING || link->leaving)
		return;
	link->state = LINK_CONNECTING;
	link->work.data = link;
	if (uv_queue_work(link->loop, &link->work, connect_cpg_in_thread, on_cpg_connect_done) < 0)
		link->state = LINK_WAITING;
}

static void schedule_cpg_reconnect(struct cpg_link *link)
{
	uv_timer_start(&link->retry, on_cpg_reconnect_timer, CPG_LINK_RETRY_MS, 0);
}

/* ---- losing the connection */

static void clear_cpg_send_queue(struct cpg_link *link)
{
	while (link->head) {
		struct out_message *gone = link->head;

		link->head = gone->next;
		free(gone);
	}
	link->tail = &link->head;
	link->queued_bytes = 0;
	uv_timer_stop(&link->flush);
	uv_idle_stop(&link->turn_end);
}

static void finalize_cpg_in_thread(uv_work_t *work)
{
	struct release *r = work->data;
	struct cpg_name group = make_cpg_group_name();

	if (r->leave)
		cpg_leave(r->handle, &group);
	cpg_finalize(r->handle);
}

static void on_cpg_finalized(uv_work_t *work, int status)
{
	free(work->data);
}

static void release_cpg_connection(struct cpg_link *link, bool leave)
{
	struct release *r = mem_alloc(sizeof(*r));

	stop_cpg_poll(link);
	uv_timer_stop(&link->hold);
	clear_cpg_send_queue(link);
	cpg_view_reset(link->view);
	r->handle = link->handle;
	r->leave = leave;
	r->work.data = r;
	if (uv_queue_work(link->loop, &r->work, finalize_cpg_in_thread, on_cpg_finalized) < 0)
		free(r);
}

static void handle_cpg_link_loss(struct cpg_link *link, bool ended, const char *why)
{
	if (link->state != LINK_JOINED)
		return;
	release_cpg_connection(link, false);
	link->state = LINK_WAITING;
	link->drop_why = NULL;
	report_cpg_disconnected(link, ended, why);
	schedule_cpg_reconnect(link);
}

static void drop_cpg_connection(struct cpg_link *link, const char *why)
{
	handle_cpg_link_loss(link, false, why);
}

/* Handles an error that corosync's library has returned. */
static void handle_cpg_error(struct cpg_link *link, cs_error_t rc)
{
	bool ended = rc == CS_ERR_LIBRARY;

	handle_cpg_link_loss(link, ended, ended ? "corosync is gone" : cs_error_to_string(rc));
}

/* ---- delivering */

static void on_totem_ring_wait_timeout(uv_timer_t *timer);
static void flush_cpg_send_queue(struct cpg_link *link);

/* Delivers at most LIMIT_CPG_DISPATCH messages. Returns whether corosync has no more. */
static bool dispatch_cpg_messages(struct cpg_link *link)
{
	for (int i = 0; i < LIMIT_CPG_DISPATCH; i++) {
		cs_error_t rc = cpg_dispatch(link->handle, CS_DISPATCH_ONE_NONBLOCKING);

		if (link->state != LINK_JOINED)
			return false;
		if (rc == CS_ERR_TRY_AGAIN)
			return true;
		if (rc != CS_OK) {
			handle_cpg_error(link, rc);
			return false;
		}
		if (link->drop_why) {
			drop_cpg_connection(link, link->drop_why);
			return false;
		}
	}
	return false;
}

static void on_cpg_poll(uv_poll_t *poll, int status, int events)
{
	struct cpg_link *link = poll->data;

	if (!link)
		return;
	if (status < 0) {
		handle_cpg_error(link, CS_ERR_LIBRARY);
		return;
	}
	dispatch_cpg_messages(link);
	if (link->state == LINK_JOINED && link->head)
		flush_cpg_send_queue(link);
	if (link->state == LINK_JOINED && cpg_view_is_waiting_for_ring(link->view) &&
	    !uv_is_active((uv_handle_t *)&link->hold))
		uv_timer_start(&link->hold, on_totem_ring_wait_timeout, CPG_VIEW_HOLD_MS, 20);
}

/* The loop itself may have been delayed, so the ring only counts as late when corosync has nothing more to deliver. */
static void on_totem_ring_wait_timeout(uv_timer_t *timer)
{
	struct cpg_link *link = timer->data;

	if (dispatch_cpg_messages(link))
		cpg_view_deliver_if_ring_late(link->view, uv_now(link->loop));
	if (link->state != LINK_JOINED || !cpg_view_is_waiting_for_ring(link->view))
		uv_timer_stop(timer);
}

static void forward_cpg_membership(void *data, uint64_t id, const uint32_t *members, size_t n)
{
	struct cpg_link *link = data;

	if (!link->leaving)
		link->callbacks.on_view(link->data, id, members, n);
}

static void forward_cpg_message(void *data, uint32_t sender, const uint8_t *message, size_t len)
{
	struct cpg_link *link = data;

	if (!link->leaving)
		link->callbacks.on_message(link->data, sender, message, len);
}

/* ---- sending */

static cs_error_t multicast_cpg_message(struct cpg_link *link, const uint8_t *message, size_t len)
{
	struct iovec part = {.iov_base = (void *)message, .iov_len = len};
	cs_error_t rc;

	if (link->outstanding >= LIMIT_CPG_WINDOW)
		return CS_ERR_TRY_AGAIN;
	rc = cpg_mcast_joined(link->handle, CPG_TYPE_AGREED, &part, 1);
	if (rc == CS_OK && !link->outstanding++)
		link->waiting_since_ms = uv_now(link->loop);
	return rc;
}

static bool is_corosync_unresponsive(const struct cpg_link *link)
{
	return link->outstanding && uv_now(link->loop) - link->waiting_since_ms >= CPG_LINK_SILENT_MS;
}

/* Returns how many queued messages to send together. If there are several, packs them into the bundle. */
static size_t bundle_queued_cpg_messages(const struct cpg_link *link, struct buf *bundle)
{
	size_t n = 0, bytes = 1;

	for (const struct out_message *m = link->head; m; m = m->next, n++) {
		bytes += CPG_BUNDLE_PART_BYTES(m->len);
		if (n && bytes > LIMIT_CPG_BUNDLE_BYTES)
			break;
		if (n == 1)
			cpg_bundle_add(bundle, link->head->data, link->head->len);
		if (n)
			cpg_bundle_add(bundle, m->data, m->len);
	}
	return n;
}

static void pop_cpg_send_queue(struct cpg_link *link)
{
	struct out_message *gone = link->head;

	link->head = gone->next;
	link->queued_bytes -= gone->len;
	free(gone);
	if (!link->head)
		link->tail = &link->head;
}

/* Sends queued messages until corosync accepts no more. */
static cs_error_t send_queued_cpg_messages(struct cpg_link *link)
{
	struct buf bundle = {0};
	cs_error_t rc = CS_OK;

	while (link->head && rc == CS_OK) {
		size_t n;

		bundle.len = 0;
		n = bundle_queued_cpg_messages(link, &bundle);
		rc = n > 1 ? multicast_cpg_message(link, bundle.data, bundle.len)
			   : multicast_cpg_message(link, link->head->data, link->head->len);
		for (size_t i = 0; rc == CS_OK && i < n; i++)
			pop_cpg_send_queue(link);
	}
	buf_free(&bundle);
	return rc;
}

static void on_cpg_flush_timer(uv_timer_t *timer)
{
	flush_cpg_send_queue(timer->data);
}

static void flush_cpg_send_queue(struct cpg_link *link)
{
	cs_error_t rc = send_queued_cpg_messages(link);

	if (rc == CS_ERR_TRY_AGAIN) {
		if (!uv_is_active((uv_handle_t *)&link->flush))
			uv_timer_start(&link->flush, on_cpg_flush_timer, CPG_LINK_FLUSH_MS, CPG_LINK_FLUSH_MS);
	} else if (rc != CS_OK) {
		handle_cpg_error(link, rc);
	} else {
		uv_timer_stop(&link->flush);
	}
}

static void flush_cpg_on_idle(uv_idle_t *idle)
{
	uv_idle_stop(idle);
	flush_cpg_send_queue(idle->data);
}

static void enqueue_cpg_message(struct cpg_link *link, const uint8_t *message, size_t len)
{
	struct out_message *m = mem_alloc(sizeof(*m) + len);

	m->len = len;
	memcpy(m->data, message, len);
	*link->tail = m;
	link->tail = &m->next;
	link->queued_bytes += len;
	/* While corosync accepts nothing, the timer and deliveries repeat the attempt, not each iteration of the
	 * loop. */
	if (!uv_is_active((uv_handle_t *)&link->flush))
		uv_idle_start(&link->turn_end, flush_cpg_on_idle);
}

static void on_deferred_cpg_disconnect(uv_timer_t *timer)
{
	struct cpg_link *link = timer->data;

	if (link->drop_why)
		drop_cpg_connection(link, link->drop_why);
}

/* Drops the link from the loop, because the caller is still using it. */
static void schedule_cpg_disconnect(struct cpg_link *link, const char *why)
{
	link->drop_why = why;
	uv_timer_start(&link->retry, on_deferred_cpg_disconnect, 0, 0);
}

int cpg_link_send(struct cpg_link *link, const uint8_t *message, size_t len)
{
	if (link->state != LINK_JOINED || link->drop_why || link->leaving)
		return -ENOTCONN;
	if (len > LIMIT_CLOG_MESSAGE_BYTES)
		return -EMSGSIZE;
	if (is_corosync_unresponsive(link)) {
		schedule_cpg_disconnect(link, "corosync hangs: it does not deliver what it was given");
		return -ENOTCONN;
	}
	if (link->queued_bytes + len > LIMIT_CPG_QUEUE_BYTES) {
		schedule_cpg_disconnect(link, "corosync takes no messages: too many wait to be sent");
		return -ENOTCONN;
	}
	enqueue_cpg_message(link, message, len);
	return 0;
}

/* ---- beginning and end */

struct cpg_link *cpg_link_new(uv_loop_t *loop, const struct cpg_link_callbacks *callbacks, void *data)
{
	static const struct cpg_view_sink sink = {.on_view = forward_cpg_membership, .on_message = forward_cpg_message};
	struct cpg_link *link = mem_alloc(sizeof(*link));

	link->loop = loop;
	link->pid = (uint32_t)getpid();
	link->callbacks = *callbacks;
	link->data = data;
	link->tail = &link->head;
	link->view = cpg_view_new(&sink, link);
	uv_timer_init(loop, &link->retry);
	uv_timer_init(loop, &link->flush);
	uv_timer_init(loop, &link->hold);
	uv_idle_init(loop, &link->turn_end);
	link->retry.data = link->flush.data = link->hold.data = link->turn_end.data = link;
	uv_timer_start(&link->retry, on_cpg_reconnect_timer, 0, 0);
	return link;
}

static void leave_cpg_group_now(struct cpg_link *link)
{
	/* Sends queued messages before leaving. */
	if (link->state == LINK_JOINED)
		send_queued_cpg_messages(link);
	if (link->state == LINK_JOINED)
		release_cpg_connection(link, true);
	if (link->state != LINK_CONNECTING)
		link->state = LINK_LEFT;
}

static void on_deferred_cpg_leave(uv_timer_t *timer)
{
	leave_cpg_group_now(timer->data);
}

/* This may be called during a delivery, so the handle is released later. */
void cpg_link_leave(struct cpg_link *link)
{
	link->leaving = true;
	link->drop_why = NULL;
	uv_timer_start(&link->retry, on_deferred_cpg_leave, 0, 0);
}

static void on_cpg_link_handle_closed(uv_handle_t *handle)
{
	struct cpg_link *link = handle->data;
	void (*on_closed)(void *) = link->callbacks.on_closed;
	void *data = link->data;

	if (--link->handles)
		return;
	cpg_view_free(link->view);
	free(link);
	on_closed(data);
}

static void close_cpg_link_now(struct cpg_link *link)
{
	link->handles = 4;
	uv_close((uv_handle_t *)&link->retry, on_cpg_link_handle_closed);
	uv_close((uv_handle_t *)&link->flush, on_cpg_link_handle_closed);
	uv_close((uv_handle_t *)&link->hold, on_cpg_link_handle_closed);
	uv_close((uv_handle_t *)&link->turn_end, on_cpg_link_handle_closed);
}

void cpg_link_close(struct cpg_link *link)
{
	link->closing = link->leaving = true;
	leave_cpg_group_now(link);
	/* While connecting, the worker uses the link's memory, so it is freed afterwards. */
	if (link->state != LINK_CONNECTING)
		close_cpg_link_now(link);
}
