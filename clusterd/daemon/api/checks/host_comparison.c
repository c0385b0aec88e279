/* `pool check` and `net check`. A round asks the agents of all hosts at the same time about one pool or network,
 * because they listen for each other's frames. A thread then compares their answers, which takes long in a large
 * cluster. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "clusterd/daemon/api/checks/checks.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/network_kind.h"
#include "lib/pb/pb.h"
#include "lib/view/network_compare.h"
#include "lib/view/pool_compare.h"

#define BODY(x) GANTRY__AGENT_MESSAGE__BODY_##x
#define NETWORK_REPLY_MS 15000

struct queried_host {
	const Gantry__Host *host;
	struct agent_call call;
};

struct comparison {
	struct api_request *request;
	Gantry__ClusterModel *state;
	const Gantry__Pool *pool; /* NULL: it is about networks */
	size_t round, last_round; /* 0: the pool, or the hosts' default bridges; else a network, counted from 1 */
	uint64_t run;		  /* marks the frames of this round */
	struct queried_host *hosts;
	size_t n_hosts, n_waiting;
	struct thread_job job;
	struct findings found;
};

static const Gantry__Network *network_of_round(const struct comparison *c)
{
	return c->round ? c->state->networks[c->round - 1] : NULL;
}

/* ---- in the thread */

static void compare_pool_replies(void *data)
{
	struct comparison *c = data;
	_cleanup_free_ struct pool_reply *replies = mem_alloc((c->n_hosts + 1) * sizeof(*replies));

	for (size_t i = 0; i < c->n_hosts; i++) {
		const struct agent_call *call = &c->hosts[i].call;
		Gantry__PoolReport *report = call->reply ? call->reply->pool_checked : NULL;

		/* The agent of a worker is not trusted to send them. */
		if (report && !report->facts)
			report->facts = PB_NEW(Gantry__PoolFacts, gantry__pool_facts__init);
		replies[i] = (struct pool_reply){c->hosts[i].host->name, report, call->err.text};
	}
	pool_check_across_hosts(c->state, c->pool, replies, c->n_hosts, &c->found);
}

static void compare_network_replies(void *data)
{
	struct comparison *c = data;
	_cleanup_free_ struct network_reply *replies = mem_alloc((c->n_hosts + 1) * sizeof(*replies));

	for (size_t i = 0; i < c->n_hosts; i++) {
		const struct agent_call *call = &c->hosts[i].call;

		replies[i] = (struct network_reply){c->hosts[i].host, call->reply ? call->reply->network_facts : NULL,
						    call->err.text};
	}
	network_check_across_hosts(c->state, network_of_round(c), replies, c->n_hosts, &c->found);
}

/* ---- rounds */

static void send_findings(const struct api_request *r, const struct findings *found)
{
	Gantry__CtlMessage reply = GANTRY__CTL_MESSAGE__INIT;

	reply.body_case = GANTRY__CTL_MESSAGE__BODY_FINDINGS;
	reply.findings = PB_NEW(Gantry__CtlFindings, gantry__ctl_findings__init);
	for (size_t i = 0; i < found->n; i++) {
		Gantry__CtlFinding *f = PB_NEW(Gantry__CtlFinding, gantry__ctl_finding__init);

		f->severity = found->list[i].severity;
		pb_set_string(&f->kind, found->list[i].kind);
		pb_set_string(&f->subject, found->list[i].subject);
		pb_set_string(&f->text, found->list[i].text);
		pb_set_string(&f->remedy, found->list[i].remedy);
		PB_APPEND(reply.findings, findings, f);
	}
	api__send(r->client, r->id, &reply);
	gantry__ctl_findings__free_unpacked(reply.findings, NULL);
}

static void begin_round(struct comparison *c);

static void on_round_compared(void *data)
{
	struct comparison *c = data;
	struct api *api = c->request->api;

	for (size_t i = 0; i < c->n_hosts; i++)
		gantry__agent_message__free_unpacked(c->hosts[i].call.reply, NULL);
	if (c->request->client && c->round++ < c->last_round) {
		begin_round(c);
		return;
	}
	if (c->request->client)
		send_findings(c->request, &c->found);
	api__request_free(c->request);
	findings_free_health_report(&c->found);
	gantry__cluster_model__free_unpacked(c->state, NULL);
	free(c->hosts);
	free(c);
	api__slow_request_end(api);
}

static void on_host_reply(void *data)
{
	struct comparison *c = data;

	if (--c->n_waiting == 0)
		api__queue_thread_job(c->request->api, &c->job);
}

static void list_guest_ips_on_network(const Gantry__ClusterModel *s, const Gantry__Network *network,
				      Gantry__NetworkCheck *ret)
{
	for (size_t i = 0; i < s->n_domains; i++) {
		const Gantry__DomainSpec *spec = s->domains[i]->spec;

		for (size_t k = 0; k < spec->n_nics; k++) {
			_cleanup_free_ char *list = str_dup(spec->nics[k]->ip);
			char *rest = NULL;

			if (!network_is_used_by_nic(network, spec->nics[k]))
				continue;
			for (char *ip = strtok_r(list, " ", &rest); ip; ip = strtok_r(NULL, " ", &rest))
				if (ipv4_parse(ip) != 0)
					pb_string_append(&ret->addresses, &ret->n_addresses, ip);
		}
	}
}

static Gantry__AgentMessage *build_agent_request(struct comparison *c)
{
	Gantry__AgentMessage *m = PB_NEW(Gantry__AgentMessage, gantry__agent_message__init);
	const Gantry__Network *network = network_of_round(c);

	if (c->pool) {
		m->body_case = BODY(POOL_CHECK);
		m->pool_check = PB_NEW(Gantry__PoolCheck, gantry__pool_check__init);
		m->pool_check->pool = pb_clone(c->pool);
		m->pool_check->facts = true;
		return m;
	}
	m->body_case = BODY(NETWORK_CHECK);
	m->network_check = PB_NEW(Gantry__NetworkCheck, gantry__network_check__init);
	c->run++;
	pb_set_bytes(&m->network_check->run, &c->run, sizeof(c->run));
	pb_set_string(&m->network_check->network, network ? network->name : NULL);
	list_guest_ips_on_network(c->state, network, m->network_check);
	return m;
}

static void begin_round(struct comparison *c)
{
	Gantry__AgentMessage *request = build_agent_request(c);

	c->n_waiting = c->n_hosts + 1; /* so that a round without hosts ends, too */
	for (struct queried_host *h = c->hosts; h < c->hosts + c->n_hosts; h++) {
		if (!c->pool)
			request->network_check->node_id = h->host->node_id;
		h->call = (struct agent_call){.want = c->pool ? BODY(POOL_CHECKED) : BODY(NETWORK_FACTS),
					      .timeout_ms = c->pool ? LIMIT_POOL_CHECK_MS : NETWORK_REPLY_MS,
					      .on_end = on_host_reply,
					      .data = c};
		api__agent_call(c->request->api, h->host, request, &h->call);
	}
	gantry__agent_message__free_unpacked(request, NULL);
	on_host_reply(c);
}

/* ---- the request */

static void cancel_comparison(void *data)
{
	struct comparison *c = data;

	for (size_t i = 0; i < c->n_hosts; i++)
		api__agent_call_cancel(&c->hosts[i].call);
}

static void start_comparison(struct api_request *r, bool of_pool, const char *name, uint64_t run)
{
	Gantry__ClusterModel *s = api__copy_state_for_thread(r->api);
	struct comparison *c = mem_alloc(sizeof(*c));

	*c = (struct comparison){.request = r, .state = s, .run = run};
	c->job = (struct thread_job){of_pool ? compare_pool_replies : compare_network_replies, on_round_compared, c};
	c->last_round = of_pool ? 0 : s->n_networks;
	for (size_t i = 0; of_pool && i < s->n_pools; i++)
		if (strcmp(s->pools[i]->name, name) == 0)
			c->pool = s->pools[i];
	for (size_t i = 0; !of_pool && i < s->n_networks; i++)
		if (strcmp(s->networks[i]->name, name) == 0)
			c->round = c->last_round = i + 1;
	c->hosts = mem_alloc((s->n_hosts + 1) * sizeof(*c->hosts));
	for (size_t i = 0; i < s->n_hosts; i++)
		if (s->hosts[i]->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE)
			c->hosts[c->n_hosts++].host = s->hosts[i];
	r->cancel = cancel_comparison;
	r->cancel_data = c;
	begin_round(c);
}

void api__on_host_comparison(struct api_client *client, const Gantry__CtlMessage *m)
{
	bool of_pool = m->body_case == GANTRY__CTL_MESSAGE__BODY_CHECK_POOL;
	const char *name = of_pool ? m->check_pool->name : m->check_network->name;
	const struct model *model = api__model(client->api);
	struct api_request *r = NULL;
	uint64_t run = 0;

	if (of_pool && !model_pool(model, name))
		api__send_error(client, m->id, STATUS(NO_SUCH), "no pool '%.60s'; see 'clusterctl pool list'", name);
	else if (!of_pool && *name && !model_network(model, name))
		api__send_error(client, m->id, STATUS(NO_SUCH), "no network '%.60s'; see 'clusterctl net list'", name);
	else if (getrandom(&run, sizeof(run), 0) != sizeof(run))
		api__send_error(client, m->id, STATUS(FAILED), "cannot get random numbers: %s", strerror(errno));
	else
		r = api__request_new(client, m->id);
	if (r && api__slow_request_begin(r))
		start_comparison(r, of_pool, name, run);
}
