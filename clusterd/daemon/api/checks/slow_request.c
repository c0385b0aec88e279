#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/daemon/api/checks/checks.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/pb/secrets.h"

bool api__slow_request_begin(struct api_request *r)
{
	unsigned n = 0;

	for (const struct api_request *other = LIST_FIRST(&r->api->requests); other; other = LIST_NEXT(other, of_api))
		n += other->slow && strcmp(other->by->user, r->by->user) == 0;
	if (n >= LIMIT_API_PROBES) {
		api__end_request_with_status(r, STATUS(RETRY),
					     "too many of your probes, checks and exports are under way: try again");
		return false;
	}
	r->slow = true;
	r->api->pending++;
	return true;
}

void api__slow_request_end(struct api *api)
{
	api->pending--;
	api__finish_close_if_idle(api);
}

void api__slow_requests_deny(struct api_client *client, const char *why)
{
	for (struct api_request **at = &client->requests, *r; (r = *at);) {
		if (!r->cancel) {
			at = &r->next;
			continue;
		}
		api__send_error(client, r->id, STATUS(PERMISSION), "%s", why);
		*at = r->next;
		client->n_requests--;
		r->client = NULL;
		r->cancel(r->cancel_data);
	}
}

/* ---- work in a thread */

static void run_thread_job(uv_work_t *work)
{
	struct thread_job *job = (struct thread_job *)((char *)work - offsetof(struct thread_job, work));

	job->run(job->data);
}

static void on_thread_job_done(uv_work_t *work, int status)
{
	struct api *api = work->data;
	struct thread_job *job = api->thread_jobs;

	api->thread_jobs = TAKE_PTR(job->next);
	if (api->thread_jobs)
		uv_queue_work(api->loop, &api->thread_jobs->work, run_thread_job, on_thread_job_done);
	job->on_done(job->data);
}

void api__queue_thread_job(struct api *api, struct thread_job *job)
{
	struct thread_job **at = &api->thread_jobs;

	while (*at)
		at = &(*at)->next;
	*at = job;
	job->work.data = api;
	if (api->thread_jobs == job)
		uv_queue_work(api->loop, &job->work, run_thread_job, on_thread_job_done);
}

Gantry__ClusterModel *api__copy_state_for_thread(const struct api *api)
{
	Gantry__ClusterModel part = *api__model(api)->state, *copy;

	part.n_tasks = part.n_events = part.n_snapshots = part.n_requests = part.n_idempotency = 0;
	copy = pb_clone(&part);
	secrets_redact(copy);
	return copy;
}

/* ---- calls to agents */

/* An earlier result is kept. */
static void fail_agent_call(struct agent_call *call, const char *why)
{
	if (!call->reply && !*call->err.text)
		err_set_status(&call->err, EHOSTUNREACH, STATUS(UNAVAILABLE), "the agent of %s does not answer: %s",
			       call->host, why);
}

void api__agent_call_cancel(struct agent_call *call)
{
	if (call->conn)
		rpc_conn_abort(call->conn, NULL);
}

static void on_agent_call_deadline(uv_timer_t *timer)
{
	fail_agent_call(timer->data, "timeout");
	api__agent_call_cancel(timer->data);
}

static void on_agent_call_open(struct rpc_conn *conn, void *data)
{
	struct agent_call *call = data;

	if (rpc_send(conn, FRAME_AGENT, call->request.data, call->request.len) < 0)
		api__agent_call_cancel(call);
}

static void on_agent_call_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	Gantry__AgentMessage *m = pb_unpack_bounded(&gantry__agent_message__descriptor, frame->len, frame->payload);
	struct agent_call *call = data;

	if (m && m->body_case == call->want && !call->reply)
		call->reply = TAKE_PTR(m);
	else if (m && m->body_case == GANTRY__AGENT_MESSAGE__BODY_ERROR)
		err_set_status(&call->err, EREMOTEIO, m->error->status ?: STATUS(FAILED), "%s", m->error->text);
	if (call->reply || *call->err.text)
		rpc_conn_close(conn, NULL);
	gantry__agent_message__free_unpacked(m, NULL);
}

static void finish_agent_call(uv_handle_t *handle)
{
	struct agent_call *call = handle->data;

	buf_free(&call->request);
	free(call->host);
	call->on_end(call->data);
}

static void on_agent_call_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct agent_call *call = data;

	call->conn = NULL;
	fail_agent_call(call, rc < 0 ? err->text : "it closed the connection");
	uv_close((uv_handle_t *)&call->deadline, finish_agent_call);
}

void api__agent_call(struct api *api, const Gantry__Host *host, const Gantry__AgentMessage *request,
		     struct agent_call *call)
{
	static const struct rpc_callbacks callbacks = {
		.on_open = on_agent_call_open, .on_frame = on_agent_call_frame, .on_close = on_agent_call_close};
	struct err err = {0};
	int rc;

	call->host = str_dup(host->name);
	pb_pack(request, &call->request);
	uv_timer_init(api->loop, &call->deadline);
	call->deadline.data = call;
	uv_timer_start(&call->deadline, on_agent_call_deadline, call->timeout_ms, 0);
	rc = api__connect_agent(api, host, &callbacks, call, &call->conn, &err);
	if (rc < 0)
		on_agent_call_close(NULL, rc, &err, call);
}
