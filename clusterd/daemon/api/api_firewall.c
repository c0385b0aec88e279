/* Questions about the guests' firewall. For counters and flows clusterd asks the agents of all hosts, because a domain
 * may have run on any of them in the last hour. It keeps one page of each host at a time, and works through the pages
 * in short turns, so that the loop stays responsive. One question a client connection. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/manager/firewall_flows.h"
#include "clusterd/core/manager/firewall_status.h"
#include "clusterd/core/manager/firewall_test.h"
#include "clusterd/daemon/api/api_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define BODY(x) GANTRY__CTL_MESSAGE__BODY_##x
#define TIME_SLICE_NS 2000000
#define PAGE_MS 5000 /* for a host to send a page */
#define QUERY_TIMEOUT_MS 20000

/* The host's part is done when it has `ended` and `page` is taken. */
struct queried_host {
	struct api_firewall *q;
	char *name;
	struct rpc_conn *conn; /* NULL: closed */
	bool ended;	       /* it has sent the last page, or was given up */
	uint64_t due_ms;       /* of the page that was asked for */
	Gantry__AgentMessage *page;
	size_t domain, flow; /* the next one in the page */
};

struct api_firewall {
	struct api *api;
	struct api_client *client; /* NULL: the question has ended */
	uint64_t id, due_ms;
	bool names_hosts; /* the client may see them */
	Gantry__FirewallRequest *request;
	Gantry__CtlFirewallSets *status; /* either this */
	struct firewall_flows *flows;	 /* or this */
	char **notes;
	size_t n_notes, n_hosts;
	struct queried_host *hosts;
	uv_timer_t timer;
	unsigned handles; /* the timer and the open connections */
};

/* ---- the end ------------------------------------------------------------------- */

static void release_firewall_query(struct api_firewall *q)
{
	struct api *api = q->api;

	if (--q->handles)
		return;
	for (size_t i = 0; i < q->n_hosts; i++) {
		free(q->hosts[i].name);
		gantry__agent_message__free_unpacked(q->hosts[i].page, NULL);
	}
	free(q->hosts);
	while (q->n_notes)
		free(q->notes[--q->n_notes]);
	free(q->notes);
	if (q->flows)
		gantry__ctl_firewall_flows__free_unpacked(firewall_flows_build_result(q->flows, 0), NULL);
	gantry__ctl_firewall_sets__free_unpacked(q->status, NULL);
	gantry__firewall_request__free_unpacked(q->request, NULL);
	free(q);
	api->pending--;
	api__finish_close_if_idle(api);
}

static void on_firewall_timer_closed(uv_handle_t *timer)
{
	release_firewall_query(timer->data);
}

static void close_firewall_host_query(struct queried_host *h)
{
	if (h->ended)
		return;
	h->ended = true;
	if (h->conn)
		rpc_conn_close(h->conn, NULL);
}

void api__firewall_cancel_query(struct api_firewall *q)
{
	if (!q)
		return;
	q->client->firewall = NULL;
	q->client = NULL;
	for (size_t i = 0; i < q->n_hosts; i++)
		close_firewall_host_query(&q->hosts[i]);
	uv_close((uv_handle_t *)&q->timer, on_firewall_timer_closed);
}

static void send_firewall_reply(struct api_firewall *q)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlFirewallFlows *flows =
		q->flows ? firewall_flows_build_result(TAKE_PTR(q->flows), api__wall_ms()) : NULL;
	struct api_client *client = q->client;

	for (size_t i = 0; i < q->n_notes; i++)
		pb_string_append(flows ? &flows->notes : &q->status->notes,
				 flows ? &flows->n_notes : &q->status->n_notes, q->notes[i]);
	message.body_case = flows ? BODY(FIREWALL_FLOWS) : BODY(FIREWALL_SETS);
	if (flows)
		message.firewall_flows = flows;
	else
		message.firewall_sets = q->status;
	api__firewall_cancel_query(q);
	api__send(client, q->id, &message);
	gantry__ctl_firewall_flows__free_unpacked(flows, NULL);
}

/* ---- the hosts ----------------------------------------------------------------- */

static void fail_firewall_host_query(struct queried_host *h, const char *why)
{
	struct api_firewall *q = h->q;
	_cleanup_free_ char *note = q->names_hosts ? str_printf("what %s has seen is missing: %s", h->name, why)
						   : str_dup("what a host has seen is missing");

	if (!pb_strings_contain(q->notes, q->n_notes, note))
		pb_string_append(&q->notes, &q->n_notes, note);
	close_firewall_host_query(h);
}

static void request_firewall_result_page(struct queried_host *h, char *after)
{
	Gantry__AgentMessage request = GANTRY__AGENT_MESSAGE__INIT;
	Gantry__FirewallRequest query = *h->q->request;

	query.host = h->name;
	query.after = after;
	request.body_case = GANTRY__AGENT_MESSAGE__BODY_FIREWALL_REQUEST;
	request.firewall_request = &query;
	h->due_ms = uv_now(h->q->api->loop) + PAGE_MS;
	rpc_send_message(h->conn, FRAME_AGENT, &request.base);
}

/* Takes a little more of the host's page. After the whole page it asks for the next one. */
static void process_firewall_flow_batch(struct queried_host *h)
{
	const Gantry__FirewallFacts *facts = h->page->firewall_facts;
	struct api_firewall *q = h->q;

	if (h->domain < facts->n_domains) {
		const Gantry__FirewallSeen *seen = facts->domains[h->domain];

		if (q->flows)
			h->flow = firewall_flows_add_batch(q->flows, api__model(q->api), seen, h->flow);
		else
			firewall_status_add_counters(q->status, api__model(q->api), seen);
		if (!q->flows || h->flow == seen->n_flows) {
			h->domain++;
			h->flow = 0;
		}
		return;
	}
	if (!h->ended)
		request_firewall_result_page(h, facts->last);
	gantry__agent_message__free_unpacked(TAKE_PTR(h->page), NULL);
	h->domain = 0;
}

static void on_firewall_work_timer(uv_timer_t *timer)
{
	struct api_firewall *q = timer->data;
	uint64_t now_ms = uv_now(q->api->loop), end_ns = uv_hrtime() + TIME_SLICE_NS;
	bool work = false, waits = false;

	for (size_t i = 0; i < q->n_hosts; i++) {
		struct queried_host *h = &q->hosts[i];

		while (h->page && uv_hrtime() < end_ns)
			process_firewall_flow_batch(h);
		if (now_ms > q->due_ms && (h->page || !h->ended)) {
			gantry__agent_message__free_unpacked(TAKE_PTR(h->page), NULL);
			fail_firewall_host_query(h, "there is more than can be read in time");
		} else if (!h->page && !h->ended && now_ms > h->due_ms) {
			fail_firewall_host_query(h, "its agent does not answer");
		}
		work = work || h->page;
		waits = waits || !h->ended;
	}
	/* With a time-out of 0, libuv would not read from the sockets in between. */
	if (work || waits)
		uv_timer_start(timer, on_firewall_work_timer, work ? 1 : PAGE_MS / 10, 0);
	else
		send_firewall_reply(q);
}

static void schedule_firewall_query_work(struct api_firewall *q)
{
	if (q->client)
		uv_timer_start(&q->timer, on_firewall_work_timer, 0, 0);
}

static void on_firewall_agent_open(struct rpc_conn *conn, void *data)
{
	struct queried_host *h = data;

	if (!h->ended)
		request_firewall_result_page(h, (char *)"");
}

static void on_firewall_agent_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct queried_host *h = data;
	Gantry__AgentMessage *m =
		h->ended || h->page ? NULL : pb_unpack(&gantry__agent_message__descriptor, frame->len, frame->payload);

	if (!m)
		return;
	if (m->body_case == GANTRY__AGENT_MESSAGE__BODY_ERROR)
		fail_firewall_host_query(h, m->error->text);
	if (m->body_case == GANTRY__AGENT_MESSAGE__BODY_FIREWALL_FACTS) {
		h->page = TAKE_PTR(m);
		if (!*h->page->firewall_facts->last)
			close_firewall_host_query(h);
	}
	gantry__agent_message__free_unpacked(m, NULL);
	schedule_firewall_query_work(h->q);
}

static void on_firewall_agent_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct queried_host *h = data;

	h->conn = NULL;
	if (!h->ended)
		fail_firewall_host_query(h, "its agent does not answer");
	schedule_firewall_query_work(h->q);
	release_firewall_query(h->q);
}

static void query_host_firewall(struct api_firewall *q, const Gantry__Host *host)
{
	static const struct rpc_callbacks callbacks = {.on_open = on_firewall_agent_open,
						       .on_frame = on_firewall_agent_frame,
						       .on_close = on_firewall_agent_close};
	struct queried_host *h = &q->hosts[q->n_hosts++];
	struct err err = {0};

	*h = (struct queried_host){.q = q, .name = str_dup(host->name), .due_ms = uv_now(q->api->loop) + PAGE_MS};
	if (host->state != GANTRY__HOST_STATE__HOST_STATE_ONLINE)
		fail_firewall_host_query(h, "it is not online");
	else if (api__connect_agent(q->api, host, &callbacks, h, &h->conn, &err) < 0)
		fail_firewall_host_query(h, err.text);
	else
		q->handles++;
}

/* ---- the questions ------------------------------------------------------------- */

/* Returns false after sending the client an error. */
static bool admit_firewall_query(struct api_client *client, uint64_t id)
{
	size_t all = 0, own = 0;

	for (const struct api_client *c = client->api->clients; c; c = c->next) {
		all += c->firewall != NULL;
		own += c->firewall && client->user && c->name && strcmp(c->name, client->user->name) == 0;
	}
	if (!client->firewall && all < LIMIT_FIREWALL_QUERIES && own < LIMIT_FIREWALL_USER_QUERIES)
		return true;
	api__send_error(client, id, STATUS(RETRY),
			"too many questions about the firewall wait for the hosts: try again");
	return false;
}

/* The caller gives it `status` or `flows`, and completes `ask`, before the loop continues. */
static struct api_firewall *query_firewall_on_hosts(struct api_client *client, uint64_t id)
{
	struct api_firewall *q = mem_alloc(sizeof(*q));
	const struct model *m = api__model(client->api);

	q->api = client->api;
	q->client = client;
	q->id = id;
	q->due_ms = uv_now(q->api->loop) + QUERY_TIMEOUT_MS;
	q->names_hosts = access_user_sees_all_objects(m, client->user);
	q->request = PB_NEW(Gantry__FirewallRequest, gantry__firewall_request__init);
	uv_timer_init(q->api->loop, &q->timer);
	q->timer.data = q;
	q->handles = 1;
	q->hosts = mem_alloc(m->state->n_hosts * sizeof(*q->hosts));
	q->api->pending++;
	client->firewall = q;
	for (size_t i = 0; i < m->state->n_hosts; i++)
		if (m->state->hosts[i]->mode != GANTRY__HOST_MODE__HOST_MODE_ASLEEP)
			query_host_firewall(q, m->state->hosts[i]);
	schedule_firewall_query_work(q);
	return q;
}

static int on_firewall_status_request(struct api_client *client, uint64_t id, const Gantry__CtlFirewallStatus *c,
				      struct err *err)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	int rc = firewall_status_new(api__model(client->api), c->set, &message.firewall_sets, err);

	if (rc < 0)
		return rc;
	message.body_case = BODY(FIREWALL_SETS);
	if (!c->counters || !message.firewall_sets->n_sets)
		api__send(client, id, &message);
	else if (admit_firewall_query(client, id))
		query_firewall_on_hosts(client, id)->status = TAKE_PTR(message.firewall_sets);
	gantry__ctl_firewall_sets__free_unpacked(message.firewall_sets, NULL);
	return 0;
}

static int on_firewall_log_request(struct api_client *client, uint64_t id, const Gantry__CtlFirewallLog *c,
				   struct err *err)
{
	const struct model *m = api__model(client->api);
	const Gantry__Domain *d = model_domain(m, c->domain);
	struct api_firewall *q;

	if (*c->domain && !d)
		return err_set_status(err, ENOENT, STATUS(NO_SUCH), "no domain '%.200s'; see 'clusterctl list'",
				      c->domain);
	if (!admit_firewall_query(client, id))
		return 0;
	q = query_firewall_on_hosts(client, id);
	q->flows = firewall_flows_new_log_query(m, client->user);
	q->request->flows = q->request->refused_only = true;
	if (d)
		pb_string_append(&q->request->uuids, &q->request->n_uuids, d->spec->uuid);
	return 0;
}

static int on_firewall_dry_run(struct api_client *client, uint64_t id, const Gantry__CtlFirewallTry *c, struct err *err)
{
	struct firewall_flows *flows;
	struct api_firewall *q;
	int rc;

	if (!admit_firewall_query(client, id))
		return 0;
	rc = firewall_flows_new_dry_run(api__model(client->api), c->command, &flows, err);
	if (rc < 0)
		return rc;
	q = query_firewall_on_hosts(client, id);
	q->flows = flows;
	q->request->flows = true;
	return 0;
}

static int on_firewall_test_request(struct api_client *client, uint64_t id, const Gantry__CtlFirewallTest *c,
				    struct err *err)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	int rc = firewall_test_connection(api__model(client->api), c, &message.firewall_tested, err);

	if (rc < 0)
		return rc;
	message.body_case = BODY(FIREWALL_TESTED);
	api__send(client, id, &message);
	gantry__ctl_firewall_tested__free_unpacked(message.firewall_tested, NULL);
	return 0;
}

bool api__on_firewall(struct api_client *client, const Gantry__CtlMessage *m)
{
	struct err err = {0};
	int rc;

	if (m->body_case == BODY(FIREWALL_STATUS))
		rc = on_firewall_status_request(client, m->id, m->firewall_status, &err);
	else if (m->body_case == BODY(FIREWALL_LOG))
		rc = on_firewall_log_request(client, m->id, m->firewall_log, &err);
	else if (m->body_case == BODY(FIREWALL_TRY))
		rc = on_firewall_dry_run(client, m->id, m->firewall_try, &err);
	else if (m->body_case == BODY(FIREWALL_TEST))
		rc = on_firewall_test_request(client, m->id, m->firewall_test, &err);
	else
		return false;
	if (rc < 0)
		api__send_error(client, m->id, (Gantry__Status)err.status, "%s", err.text);
	return true;
}
