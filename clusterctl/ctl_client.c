#include "clusterctl/ctl_client.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>

#include "clusterctl/remote/remote.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/paths.h"
#include "lib/rpc/ctl_send.h"
#include "lib/pb/pb.h"

#define CONNECT_TIMEOUT_MS 5000
#define CLIENT_ID_CHARS 32

struct ctl_client {
	struct ctl_options options;
	uv_loop_t loop;
	uv_timer_t timer;
	uv_signal_t sigint, sigterm;
	struct tls_context *own_tls;
	struct rpc_conn *conn;
	bool open;
	int close_rc;
	struct err close_err;
	Gantry__CtlMessage **inbox;
	size_t n_inbox;
	size_t endpoint; /* of options.remote, to connect to */
	uint64_t next_id, seq;
	char id[CLIENT_ID_CHARS + 1];
	bool interrupted;
	bool overtaken; /* CommandResult.overtaken of it */
	char *refusal;	/* and its text, if it was refused */
};

static void interrupt_cli_on_signal(uv_signal_t *handle, int signum)
{
	ctl_client_interrupt(handle->data);
}

void ctl_client_set_timeout(struct ctl_client *c, uint32_t timeout_ms)
{
	c->options.timeout_ms = timeout_ms;
}

void ctl_client_resume(struct ctl_client *c)
{
	c->interrupted = false;
	ctl_disconnect(c);
}

void ctl_client_interrupt(struct ctl_client *c)
{
	c->interrupted = true;
}

/* The timer may be due before the loop polls, which would then wait without a deadline. */
static void on_ctl_deadline_timer(uv_timer_t *timer)
{
	uv_stop(timer->loop);
}

static int make_random_client_id(struct ctl_client *c, struct err *err)
{
	uint8_t random[CLIENT_ID_CHARS / 2];

	if (getrandom(random, sizeof(random), 0) != sizeof(random))
		return err_set(err, errno, "cannot get random numbers: %s", strerror(errno));
	for (size_t i = 0; i < sizeof(random); i++)
		snprintf(c->id + 2 * i, 3, "%02x", random[i]);
	return 0;
}

int ctl_client_new(const struct ctl_options *options, struct ctl_client **ret, struct err *err)
{
	struct ctl_client *c = mem_alloc(sizeof(*c));
	int rc = make_random_client_id(c, err);

	if (rc < 0) {
		free(c);
		return rc;
	}
	c->options = *options;
	if (!c->options.socket)
		c->options.socket = PATH_CTL_SOCKET;
	if (c->options.timeout_ms == 0)
		c->options.timeout_ms = CTL_REPLY_TIMEOUT_MS;
	rc = uv_loop_init(&c->loop);
	if (rc < 0) {
		free(c);
		return err_set(err, -rc, "cannot create an event loop: %s", strerror(-rc));
	}
	uv_timer_init(&c->loop, &c->timer);
	uv_signal_init(&c->loop, &c->sigint);
	uv_signal_init(&c->loop, &c->sigterm);
	c->sigint.data = c->sigterm.data = c;
	uv_signal_start(&c->sigint, interrupt_cli_on_signal, SIGINT);
	uv_signal_start(&c->sigterm, interrupt_cli_on_signal, SIGTERM);
	/* These handles must not keep the loop running on their own. */
	uv_unref((uv_handle_t *)&c->sigint);
	uv_unref((uv_handle_t *)&c->sigterm);
	*ret = c;
	return 0;
}

static void ctl_clear_received_messages(struct ctl_client *c)
{
	for (size_t i = 0; i < c->n_inbox; i++)
		gantry__ctl_message__free_unpacked(c->inbox[i], NULL);
	free(c->inbox);
	c->inbox = NULL;
	c->n_inbox = 0;
}

void ctl_disconnect(struct ctl_client *c)
{
	if (c->conn)
		rpc_conn_close(c->conn, NULL);
	while (c->conn)
		uv_run(&c->loop, UV_RUN_ONCE);
	ctl_clear_received_messages(c);
}

void ctl_client_free(struct ctl_client *c)
{
	if (!c)
		return;
	ctl_disconnect(c);
	uv_close((uv_handle_t *)&c->timer, NULL);
	uv_close((uv_handle_t *)&c->sigint, NULL);
	uv_close((uv_handle_t *)&c->sigterm, NULL);
	uv_run(&c->loop, UV_RUN_DEFAULT);
	uv_loop_close(&c->loop);
	tls_context_free(c->own_tls);
	free(c->refusal);
	free(c);
}

uv_loop_t *ctl_client_get_event_loop(struct ctl_client *c)
{
	return &c->loop;
}

/* ---- the connection */

static void on_clusterd_conn_open(struct rpc_conn *conn, void *data)
{
	((struct ctl_client *)data)->open = true;
}

static void on_clusterd_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct ctl_client *c = data;
	Gantry__CtlMessage *message = gantry__ctl_message__unpack(NULL, frame->len, frame->payload);

	if (!message) {
		rpc_conn_close(conn, "clusterctl cannot read this answer");
		return;
	}
	c->inbox = mem_realloc(c->inbox, (c->n_inbox + 1) * sizeof(*c->inbox));
	c->inbox[c->n_inbox++] = message;
}

static void on_clusterd_conn_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct ctl_client *c = data;

	c->conn = NULL;
	c->open = false;
	c->close_rc = rc < 0 ? rc : -ECONNRESET;
	c->close_err = (struct err){0};
	if (rc < 0 && err)
		c->close_err = *err;
	else
		err_set(&c->close_err, ECONNRESET, "clusterd closed the connection");
}

/* Runs the loop once, with the timer set to the deadline (0: none). */
static int run_ctl_loop_once(struct ctl_client *c, uint64_t deadline_ms, struct err *err)
{
	uint64_t now = clock_monotonic_ms();

	if (c->interrupted)
		return err_set_status(err, EINTR, 130, "interrupted");
	if (deadline_ms != 0 && now >= deadline_ms)
		return err_set_status(err, ETIMEDOUT, STATUS(TIMEOUT), "timeout");
	if (deadline_ms != 0) {
		uv_update_time(&c->loop);
		uv_timer_start(&c->timer, on_ctl_deadline_timer, deadline_ms - now, 0);
	}
	uv_run(&c->loop, UV_RUN_ONCE);
	uv_timer_stop(&c->timer);
	return 0;
}

int ctl_sleep(struct ctl_client *c, uint32_t ms, struct err *err)
{
	uint64_t deadline = clock_monotonic_ms() + ms;
	int rc = 0;

	while (rc == 0)
		rc = run_ctl_loop_once(c, deadline, err);
	return rc == -ETIMEDOUT ? 0 : rc;
}

static int fail_clusterd_unreachable(struct ctl_client *c, int rc, const struct err *why, struct err *err)
{
	const char *socket = c->options.socket;

	if (c->options.host && rc == -EACCES)
		return err_set_status(err, EACCES, STATUS(PERMISSION), "%s", why->text);
	if (c->options.host)
		return err_set_status(err, -rc, STATUS(UNAVAILABLE), "clusterd of %s does not answer: %s",
				      c->options.host, why->text);
	if (rc == -EACCES || rc == -EPERM)
		return err_set_status(err, EACCES, STATUS(PERMISSION),
				      "no permission to access %s: run clusterctl as root", socket);
	if ((rc == -ENOENT || rc == -ECONNREFUSED) && strcmp(socket, PATH_CTL_SOCKET) == 0 &&
	    access(PATH_HOST_CONFIG, F_OK) < 0)
		return err_set_status(err, ECONNREFUSED, STATUS(UNAVAILABLE),
				      "this host is not in a cluster: create one with 'clusterctl cluster init NAME', "
				      "or join one with 'clusterctl cluster join ADDRESS --token TOKEN'; to manage one "
				      "from here, run 'clusterctl login https://HOST'");
	if (rc == -ENOENT || rc == -ECONNREFUSED)
		return err_set_status(err, ECONNREFUSED, STATUS(UNAVAILABLE),
				      "clusterd is not running on this host (%s %s): systemctl start clusterd",
				      rc == -ENOENT ? "no" : "nobody listens on", socket);
	return err_set_status(err, -rc, STATUS(UNAVAILABLE), "clusterd at %s does not answer: %s", socket, why->text);
}

static int start_websocket_connect(struct ctl_client *c, const struct rpc_callbacks *callbacks, struct err *err)
{
	struct rpc_websocket_target target;
	int rc = remote_get_target(c->options.remote, c->endpoint, &target, err);

	if (rc < 0)
		return rc;
	tls_context_free(c->own_tls);
	c->own_tls = target.tls;
	target.timeout_ms = MIN(CONNECT_TIMEOUT_MS, c->options.timeout_ms);
	return rpc_connect_websocket(&c->loop, &target, 1u << FRAME_CTL, callbacks, c, &c->conn, err);
}

static int start_clusterd_connect(struct ctl_client *c, struct err *err)
{
	static const struct rpc_callbacks callbacks = {
		.on_open = on_clusterd_conn_open, .on_frame = on_clusterd_frame, .on_close = on_clusterd_conn_close};

	if (c->options.remote)
		return start_websocket_connect(c, &callbacks, err);
	if (!c->options.host)
		return rpc_connect_unix(&c->loop, c->options.socket, 1u << FRAME_CTL, &callbacks, c, &c->conn, err);
	if (!c->options.tls) {
		int rc = tls_context_load(PATH_PKI_CA, PATH_PKI_CERT, PATH_PKI_KEY, &c->own_tls, err);
		if (rc < 0)
			return rc;
		c->options.tls = c->own_tls;
	}
	return rpc_connect_tls(&c->loop, c->options.host, PORT_CTL, c->options.tls, NULL, CONNECT_TIMEOUT_MS,
			       1u << FRAME_CTL, &callbacks, c, &c->conn, err);
}

/* Tries to connect once. -EINTR; -ENOTCONN with the reason in close_rc and close_err. */
static int connect_clusterd_once(struct ctl_client *c, struct err *err)
{
	struct err why = {0};
	int rc;

	ctl_clear_received_messages(c);
	if (!c->conn) {
		rc = start_clusterd_connect(c, &why);
		if (rc < 0) {
			c->close_rc = rc;
			c->close_err = why;
			return -ENOTCONN;
		}
	}
	uint64_t deadline = clock_monotonic_ms() + CONNECT_TIMEOUT_MS + 1000;
	while (!c->open && c->conn) {
		rc = run_ctl_loop_once(c, deadline, err);
		if (rc < 0)
			return rc;
	}
	return c->open ? 0 : -ENOTCONN;
}

/* -ENOLCK: the host has no quorum; -EREMOTEIO, -EAGAIN: it refuses the user. */
static int connect_to_endpoint(struct ctl_client *c, size_t endpoint, bool needs_quorum, struct err *err)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply = NULL;
	Gantry__CtlEndpointsRequest body = GANTRY__CTL_ENDPOINTS_REQUEST__INIT;
	uint64_t id;
	int rc;

	c->endpoint = endpoint;
	request.body_case = GANTRY__CTL_MESSAGE__BODY_ENDPOINTS_REQUEST;
	request.endpoints_request = &body;
	rc = connect_clusterd_once(c, err) ?: ctl_send(c, &request, &id, err);
	if (rc == 0)
		rc = ctl_receive(c, id,
				 clock_monotonic_ms() + (needs_quorum ? CONNECT_TIMEOUT_MS : c->options.timeout_ms),
				 &reply, err);
	if (rc == -ENOTCONN)
		rc = err_set(err, -c->close_rc, "%s", c->close_err.text);
	else if (rc == -EREMOTEIO && err->status == STATUS(UNAVAILABLE))
		rc = -EHOSTUNREACH; /* it cannot check the token */
	else if (rc == 0 && reply->body_case != GANTRY__CTL_MESSAGE__BODY_ENDPOINTS)
		rc = err_set(err, EPROTO, "the server is no host of Gantry");
	else if (rc == 0 && needs_quorum && !reply->endpoints->quorate)
		rc = -ENOLCK;
	if (rc == 0)
		remote_on_connected(c->options.remote, endpoint, reply->endpoints);
	else
		ctl_disconnect(c);
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}

/* Uses the first host with a quorum, or else the first that answers. Reports the error of the first endpoint. */
static int connect_to_any_endpoint(struct ctl_client *c, struct err *err)
{
	size_t n = c->options.remote->n_endpoints, without_quorum = n;
	struct err first = {0};
	int first_rc = 0;

	for (size_t i = 0; i < n + (without_quorum < n); i++) {
		struct err why = {0};
		int rc = connect_to_endpoint(c, i < n ? i : without_quorum, n > 1 && i < n, &why);

		if (rc == 0 || rc == -EINTR || rc == -EREMOTEIO || rc == -EAGAIN)
			return rc < 0 ? err_set_status(err, -rc, why.status, "%s", why.text) : 0;
		if (rc == -ENOLCK) {
			without_quorum = MIN(without_quorum, i);
		} else if (first_rc == 0) {
			first_rc = rc;
			first = why;
		}
	}
	if (first_rc == -EACCES)
		return err_set_status(err, EACCES, STATUS(PERMISSION), "%s", first.text);
	return err_set_status(err, ECONNREFUSED, STATUS(UNAVAILABLE), "the cluster does not answer: %s", first.text);
}

static int connect_to_remote_cluster(struct ctl_client *c, uint64_t began, struct err *err)
{
	int rc = remote_list_endpoints(c->options.remote, err);

	while (rc == 0 && (rc = connect_to_any_endpoint(c, err)) == -ECONNREFUSED &&
	       clock_monotonic_ms() - began < CTL_RESTART_MS)
		rc = ctl_sleep(c, CTL_RETRY_PAUSE_MS, err);
	return rc;
}

int ctl_connect(struct ctl_client *c, struct err *err)
{
	uint64_t began = clock_monotonic_ms();

	if (c->open)
		return 0;
	if (c->options.remote)
		return connect_to_remote_cluster(c, began, err);
	for (;;) {
		int rc = connect_clusterd_once(c, err);
		if (rc != -ENOTCONN)
			return rc;
		/* A killed daemon leaves a socket that nobody listens on; it will be restarted. One that has
		 * answered before and has no socket now may be changing its role. */
		bool returns = c->close_rc == -ECONNREFUSED || (c->close_rc == -ENOENT && c->next_id);
		if (c->options.host || !returns || clock_monotonic_ms() - began >= CTL_RESTART_MS)
			return fail_clusterd_unreachable(c, c->close_rc, &c->close_err, err);
		rc = ctl_sleep(c, CTL_RETRY_PAUSE_MS, err);
		if (rc < 0)
			return rc;
	}
}

/* ---- messages */

int ctl_send(struct ctl_client *c, Gantry__CtlMessage *message, uint64_t *ret_id, struct err *err)
{
	if (!c->open)
		return err_set_status(err, ENOTCONN, STATUS(UNAVAILABLE), "lost the connection to clusterd");
	message->id = ++c->next_id;
	if (c->options.credential && !c->options.remote)
		message->credential = (char *)c->options.credential;
	if (c->options.project)
		message->project = (char *)c->options.project;
	int rc = ctl_send_to_clusterd(c->conn, message);
	message->project = message->credential = (char *)protobuf_c_empty_string;
	if (rc < 0)
		return err_set_status(err, -rc, STATUS(UNAVAILABLE), "cannot send the request to clusterd: %s",
				      strerror(-rc));
	*ret_id = message->id;
	return 0;
}

/* Removes the first message with this ID (or any) from the inbox, and drops answers to abandoned requests. */
static Gantry__CtlMessage *ctl_pop_received_message(struct ctl_client *c, uint64_t id)
{
	Gantry__CtlMessage *found = NULL;
	size_t kept = 0;

	for (size_t i = 0; i < c->n_inbox; i++) {
		bool wanted = id == CTL_ANY_ID || c->inbox[i]->id == id;
		if (!found && wanted)
			found = c->inbox[i];
		else if (wanted)
			c->inbox[kept++] = c->inbox[i];
		else
			gantry__ctl_message__free_unpacked(c->inbox[i], NULL);
	}
	c->n_inbox = kept;
	return found;
}

static int error_from_clusterd_reply(Gantry__Status status, const char *text, struct err *err)
{
	return err_set_status(err, status == STATUS(RETRY) ? EAGAIN : EREMOTEIO,
			      status == STATUS(OK) ? STATUS(FAILED) : status, "%s", text);
}

int ctl_receive(struct ctl_client *c, uint64_t id, uint64_t deadline_ms, Gantry__CtlMessage **ret, struct err *err)
{
	for (;;) {
		Gantry__CtlMessage *message = ctl_pop_received_message(c, id);
		if (message && message->body_case == GANTRY__CTL_MESSAGE__BODY_ERROR) {
			int rc = error_from_clusterd_reply(message->error->status, message->error->text, err);
			gantry__ctl_message__free_unpacked(message, NULL);
			return rc;
		}
		if (message) {
			*ret = message;
			return 0;
		}
		if (!c->conn) {
			err_set_status(err, -c->close_rc, STATUS(UNAVAILABLE), "lost the connection to clusterd: %s",
				       c->close_err.text);
			return -ENOTCONN;
		}
		int rc = run_ctl_loop_once(c, deadline_ms, err);
		if (rc < 0)
			return rc;
	}
}

static int call_clusterd_once(struct ctl_client *c, Gantry__CtlMessage *request, Gantry__CtlMessage__BodyCase want,
			      uint64_t deadline_ms, Gantry__CtlMessage **ret, struct err *err)
{
	Gantry__CtlMessage *reply = NULL;
	uint64_t id;
	int rc = ctl_connect(c, err);

	if (rc == 0)
		rc = ctl_send(c, request, &id, err);
	if (rc == 0)
		rc = ctl_receive(c, id, deadline_ms, &reply, err);
	if (rc < 0)
		return rc;
	if (reply->body_case == GANTRY__CTL_MESSAGE__BODY_RESULT && reply->result->result) {
		/* A refusal by the model is final: a repetition would get the same answer. */
		const Gantry__CommandResult *result = reply->result->result;
		if (result->status != STATUS(OK)) {
			rc = error_from_clusterd_reply(result->status, result->text, err);
			rc = rc == -EAGAIN && (result->log_index != 0 || result->dry_run) ? -EREMOTEIO : rc;
			c->overtaken = result->overtaken;
			str_set(&c->refusal, result->text);
			gantry__ctl_message__free_unpacked(reply, NULL);
			return rc;
		}
	}
	if (reply->body_case != want) {
		gantry__ctl_message__free_unpacked(reply, NULL);
		return err_set_status(err, EREMOTEIO, STATUS(FAILED),
				      "clusterd sent an answer that this clusterctl (%s) does not know",
				      GANTRY_VERSION);
	}
	*ret = reply;
	return 0;
}

static bool is_clusterd_connection_lost(int rc)
{
	return rc != 0 && rc != -EINTR && rc != -ETIMEDOUT && rc != -EREMOTEIO && rc != -EAGAIN;
}

int ctl_call(struct ctl_client *c, Gantry__CtlMessage *request, Gantry__CtlMessage__BodyCase want,
	     Gantry__CtlMessage **ret, struct err *err)
{
	uint64_t deadline = clock_monotonic_ms() + c->options.timeout_ms, lost_at = 0;
	bool was_connected = false;

	for (;;) {
		struct err why = {0};
		/* The last try has time for its reply, or a lasting refusal would end as a timeout. */
		uint64_t reply_by = MAX(deadline, clock_monotonic_ms() + c->options.timeout_ms / 4);
		int rc = call_clusterd_once(c, request, want, reply_by, ret, &why);

		was_connected = was_connected || c->open || rc == -ENOTCONN;
		if (rc == -ETIMEDOUT && was_connected)
			err_set_status(&why, ETIMEDOUT, STATUS(TIMEOUT),
				       "clusterd has not answered within %u s; the command may still be carried out",
				       c->options.timeout_ms / 1000);
		if (rc == 0 || rc == -EINTR || rc == -ETIMEDOUT || rc == -EREMOTEIO ||
		    (is_clusterd_connection_lost(rc) && !was_connected)) {
			if (err && rc < 0)
				*err = why;
			return rc;
		}
		uint64_t now = clock_monotonic_ms();
		if (!is_clusterd_connection_lost(rc))
			lost_at = 0;
		else if (lost_at == 0)
			lost_at = now;
		if (now + CTL_RETRY_PAUSE_MS >= deadline || (lost_at != 0 && now - lost_at >= CTL_RECONNECT_MS)) {
			if (err)
				*err = why;
			return rc;
		}
		rc = ctl_sleep(c, CTL_RETRY_PAUSE_MS, err);
		if (rc < 0)
			return rc;
	}
}

static void set_cluster_command_body(Gantry__Command *command, ProtobufCMessage *body)
{
	const ProtobufCFieldDescriptor *field = gantry__command__descriptor.fields;

	while (field->descriptor != body->descriptor)
		field++;
	command->body_case = field->id;
	*(ProtobufCMessage **)((char *)command + field->offset) = body;
}

static int send_cluster_command(struct ctl_client *c, ProtobufCMessage *body, bool dry_run, Gantry__CommandResult **ret,
				struct err *err)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply = NULL;
	Gantry__CtlPropose propose = GANTRY__CTL_PROPOSE__INIT;

	set_cluster_command_body(&command, body);
	command.client = c->id;
	command.seq = ++c->seq;
	c->overtaken = false;
	str_set(&c->refusal, NULL);
	propose.command = &command;
	request.body_case = GANTRY__CTL_MESSAGE__BODY_PROPOSE;
	request.propose = &propose;
	request.dry_run = dry_run;
	int rc = ctl_call(c, &request, GANTRY__CTL_MESSAGE__BODY_RESULT, &reply, err);
	if (rc < 0)
		return rc;
	if (ret) {
		*ret = reply->result->result ? reply->result->result
					     : PB_NEW(Gantry__CommandResult, gantry__command_result__init);
		reply->result->result = NULL;
	}
	gantry__ctl_message__free_unpacked(reply, NULL);
	return 0;
}

int ctl_propose_command(struct ctl_client *c, ProtobufCMessage *body, Gantry__CommandResult **ret, struct err *err)
{
	return send_cluster_command(c, body, false, ret, err);
}

int ctl_dry_run_command(struct ctl_client *c, ProtobufCMessage *body, Gantry__CommandResult **ret, struct err *err)
{
	return send_cluster_command(c, body, true, ret, err);
}

const char *ctl_last_refusal(const struct ctl_client *c)
{
	return c->refusal;
}

bool ctl_had_edit_conflict(const struct ctl_client *c)
{
	return c->overtaken;
}
