/* Requests that wait for agents, for a program or for a thread. Each has an api_request, whose `cancel` ends the
 * wait when the client is gone. */
#pragma once

#include "clusterd/daemon/api/api_internal.h"

/* ---- slow_request.c */
/* Keeps the API open until api__slow_request_end(). Returns false, after ending the request, if its user has
 * LIMIT_API_PROBES such requests already. */
bool api__slow_request_begin(struct api_request *r);
void api__slow_request_end(struct api *api);
/* Cancels the client's probes and checks, and sends it the reason. */
void api__slow_requests_deny(struct api_client *client, const char *why);

/* Such jobs run one at a time, because the replicated log needs the thread pool, too. The caller owns the memory. */
struct thread_job {
	void (*run)(void *data);
	void (*on_done)(void *data); /* in the loop */
	void *data;
	struct thread_job *next;
	uv_work_t work;
};
void api__queue_thread_job(struct api *api, struct thread_job *job);
/* Returns a copy of the state for a thread, without secrets, tasks and events. Owner: caller. */
Gantry__ClusterModel *api__copy_state_for_thread(const struct api *api);

/* One request to an agent, on a connection of its own. The caller owns the memory, and sets the first four fields. */
struct agent_call {
	Gantry__AgentMessage__BodyCase want;
	uint32_t timeout_ms;
	void (*on_end)(void *data); /* exactly once, from the loop */
	void *data;
	Gantry__AgentMessage *reply; /* of the wanted kind; owner: caller. NULL: see err */
	struct err err;
	char *host;
	struct buf request;
	struct rpc_conn *conn;
	uv_timer_t deadline;
};
void api__agent_call(struct api *api, const Gantry__Host *host, const Gantry__AgentMessage *request,
		     struct agent_call *call);
/* Stops waiting; on_end follows. Does nothing if the call has not begun, or has ended. */
void api__agent_call_cancel(struct agent_call *call);

/* ---- storage_probe.c */
/* Like api__propose(), but first probes the pools and repositories that the command adds. Call it while the client's
 * message is handled. */
void api__probe_and_propose(struct api_request *r, Gantry__Command *command);

/* ---- host_comparison.c */
/* Handles check_pool and check_network. */
void api__on_host_comparison(struct api_client *client, const Gantry__CtlMessage *m);

/* ---- bug_report.c */
/* Handles bug_report and host_files. */
void api__on_bug_report(struct api_client *client, const Gantry__CtlMessage *m);
void api__on_bug_report_client_writable(struct api_client *client);
