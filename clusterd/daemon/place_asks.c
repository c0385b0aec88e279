#include "clusterd/daemon/place_asks.h"

#include <errno.h>
#include <stdlib.h>

#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"
#include "lib/rpc/rpc.h"
#include "lib/rpc/tls.h"

struct ask {
	struct ask *next;
	struct place_asks *asks;
	uint32_t node_id;
	Gantry__CtlMessage *question;
	struct tls_context *tls;
	struct rpc_conn *conn; /* NULL: not connected */
	uv_timer_t timer;
	bool answered;
	struct err err; /* why the question could not be sent */
};

struct place_asks {
	uv_loop_t *loop;
	place_asks_cb cb;
	void *data;
	struct ask *list;
	bool closing;
	uv_idle_t closer;
	void (*on_closed)(void *data);
	void *closed_data;
};

static void on_closer_closed(uv_handle_t *handle)
{
	struct place_asks *asks = handle->data;
	void (*on_closed)(void *) = asks->on_closed;
	void *data = asks->closed_data;

	free(asks);
	on_closed(data);
}

static void maybe_closed(struct place_asks *asks)
{
	if (asks->closing && !asks->list && !uv_is_closing((uv_handle_t *)&asks->closer))
		uv_close((uv_handle_t *)&asks->closer, on_closer_closed);
}

static void on_timer_closed(uv_handle_t *handle)
{
	struct ask *a = handle->data, **at = &a->asks->list;
	struct place_asks *asks = a->asks;

	while (*at != a)
		at = &(*at)->next;
	*at = a->next;
	tls_context_free(a->tls);
	gantry__ctl_message__free_unpacked(a->question, NULL);
	free(a);
	maybe_closed(asks);
}

/* Reports the result, unless there was one before, and frees the question. */
static void end(struct ask *a, int rc, const Gantry__CtlMessage *answer, const char *text)
{
	if (!a->answered && !a->asks->closing) {
		a->answered = true;
		a->asks->cb(a->asks->data, a->node_id, rc, answer, text);
	}
	a->answered = true;
	if (a->conn)
		rpc_conn_close(a->conn, NULL);
	else if (!uv_is_closing((uv_handle_t *)&a->timer))
		uv_close((uv_handle_t *)&a->timer, on_timer_closed);
}

static void on_open(struct rpc_conn *conn, void *data)
{
	struct ask *a = data;

	a->question->id = 1;
	rpc_send_message(conn, FRAME_CTL, &a->question->base);
}

static void on_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	Gantry__CtlMessage *m = gantry__ctl_message__unpack(NULL, frame->len, frame->payload);

	end(data, 0, m, "");
	if (m)
		gantry__ctl_message__free_unpacked(m, NULL);
}

static void on_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct ask *a = data;

	a->conn = NULL;
	/* Only a running machine can refuse a connection. */
	end(a, rc == -ECONNREFUSED || rc == -ECONNRESET ? 0 : -EHOSTUNREACH, NULL,
	    rc < 0 ? err->text : "the connection was closed");
}

static void on_timer(uv_timer_t *timer)
{
	struct ask *a = timer->data;

	end(a, -ETIMEDOUT, NULL, a->err.text[0] ? a->err.text : "no answer");
}

struct place_asks *place_asks_new(uv_loop_t *loop, place_asks_cb cb, void *data)
{
	struct place_asks *asks = mem_alloc(sizeof(*asks));

	*asks = (struct place_asks){.loop = loop, .cb = cb, .data = data};
	uv_idle_init(loop, &asks->closer);
	asks->closer.data = asks;
	return asks;
}

void place_asks_start(struct place_asks *asks, const Gantry__Host *host, const Gantry__CtlMessage *question)
{
	static const struct rpc_callbacks callbacks = {.on_open = on_open, .on_frame = on_frame, .on_close = on_close};
	struct ask *a = mem_alloc(sizeof(*a));
	int rc;

	a->asks = asks;
	a->node_id = host->node_id;
	a->question = pb_clone(question);
	a->next = asks->list;
	asks->list = a;
	uv_timer_init(asks->loop, &a->timer);
	a->timer.data = a;
	/* Loaded each time, because the files are created when the host joins, and may change. */
	rc = tls_context_load(PATH_PKI_CA, PATH_PKI_CERT, PATH_PKI_KEY, &a->tls, &a->err);
	if (rc == 0)
		rc = rpc_connect_tls(asks->loop, host->address, PORT_CTL, a->tls, host->name, PLACE_ASK_MS,
				     1u << FRAME_CTL, &callbacks, a, &a->conn, &a->err);
	uv_timer_start(&a->timer, on_timer, rc < 0 ? 0 : PLACE_ASK_MS, 0);
}

void place_asks_close(struct place_asks *asks, void (*on_closed)(void *data), void *data)
{
	asks->closing = true;
	asks->on_closed = on_closed;
	asks->closed_data = data;
	for (struct ask *a = asks->list, *next; a; a = next) {
		next = a->next;
		end(a, -ECANCELED, NULL, "");
	}
	maybe_closed(asks);
}
