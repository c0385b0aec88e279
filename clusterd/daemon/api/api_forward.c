/* Only members keep the usage history and the whole audit log. A worker passes questions about them on to its member,
 * with the user's token, so that the member shows only what this user may see. */
#include <errno.h>
#include <stdlib.h>

#include "clusterd/daemon/api/api_internal.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define CONNECT_MS 5000
#define ANSWER_MS 60000
#define VERIFY_MS 600000 /* all members read their whole audit logs */

struct api_forward {
	LIST_ENTRY(api_forward) of_api;
	struct api *api;
	struct api_client *client; /* NULL: answered or disconnected */
	Gantry__CtlMessage *question;
	const char *what;
	char *member;
	struct rpc_conn *conn;
	uv_timer_t timer;
};

static void end(struct api_forward *f)
{
	f->client = NULL;
	uv_timer_stop(&f->timer);
	if (f->conn)
		rpc_conn_close(f->conn, NULL);
}

static void fail(struct api_forward *f, const char *why)
{
	if (!f->client)
		return;
	api__error(f->client, f->question->id, STATUS(UNAVAILABLE),
		   "the members keep %s, and %s does not answer (%s): try again, or ask a member (clusterctl --host)",
		   f->what, f->member, why);
	end(f);
}

static void on_open(struct rpc_conn *conn, void *data)
{
	struct api_forward *f = data;

	if (f->client)
		rpc_send_message(conn, FRAME_CTL, &f->question->base);
}

static void on_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct api_forward *f = data;
	Gantry__CtlMessage *m =
		f->client ? pb_unpack(&gantry__ctl_message__descriptor, frame->len, frame->payload) : NULL;

	if (!m) {
		fail(f, "its answer cannot be read");
		return;
	}
	api__send(f->client, f->question->id, m);
	gantry__ctl_message__free_unpacked(m, NULL);
	end(f);
}

static void on_silence(uv_timer_t *timer)
{
	fail(timer->data, "it takes too long");
}

static void on_timer_closed(uv_handle_t *timer)
{
	struct api_forward *f = timer->data;
	struct api *api = f->api;

	LIST_REMOVE(f, of_api);
	gantry__ctl_message__free_unpacked(f->question, NULL);
	free(f->member);
	free(f);
	api->pending--;
	api__maybe_closed(api);
}

static void on_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct api_forward *f = data;

	f->conn = NULL;
	fail(f, rc < 0 ? err->text : "it closed the connection");
	uv_close((uv_handle_t *)&f->timer, on_timer_closed);
}

static void start(struct api_client *client, const char *what, const Gantry__Host *member)
{
	static const struct rpc_callbacks callbacks = {.on_open = on_open, .on_frame = on_frame, .on_close = on_close};
	bool verify = client->message->body_case == GANTRY__CTL_MESSAGE__BODY_AUDIT_VERIFY;
	struct api_forward *f = mem_alloc(sizeof(*f));
	struct api *api = client->api;
	struct err err = {0};
	int rc;

	*f = (struct api_forward){.api = api, .client = client, .what = what, .member = str_dup(member->name)};
	f->question = pb_clone(client->message);
	LIST_INSERT_HEAD(&api->forwards, f, of_api);
	api->pending++;
	uv_timer_init(api->loop, &f->timer);
	f->timer.data = f;
	uv_timer_start(&f->timer, on_silence, verify ? VERIFY_MS : ANSWER_MS, 0);
	rc = rpc_connect_tls(api->loop, member->address, api->config.port, api->tls, member->name, CONNECT_MS,
			     1u << FRAME_CTL, &callbacks, f, &f->conn, &err);
	if (rc < 0)
		on_close(NULL, rc, &err, f);
}

bool api__forward(struct api_client *client, const char *what)
{
	struct api *api = client->api;
	const Gantry__Host *member;
	uint32_t node_id = 0;
	size_t n = 0;

	if (!api->ops.member || !api->ops.member(api->data, &node_id))
		return false;
	member = model_host_by_node(api__model(api), node_id);
	for (struct api_forward *f = LIST_FIRST(&api->forwards); f; f = LIST_NEXT(f, of_api))
		n++;
	if (!member || !api->tls)
		api__error(client, client->message->id, STATUS(UNAVAILABLE),
			   "the members keep %s, and worker %s reaches none: ask a member (clusterctl --host)", what,
			   api->config.host);
	else if (n >= LIMIT_API_FORWARDS)
		api__error(client, client->message->id, STATUS(RETRY),
			   "%s is busy with other questions to its member: try again", api->config.host);
	else
		start(client, what, member);
	return true;
}

void api__forwards_client_gone(struct api_client *client)
{
	for (struct api_forward *f = LIST_FIRST(&client->api->forwards); f; f = LIST_NEXT(f, of_api))
		if (f->client == client)
			end(f);
}
