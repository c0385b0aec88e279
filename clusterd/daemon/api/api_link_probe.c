/* Probes new addresses before LINK_SET is proposed. A host that has moved to an address which does not work loses the
 * cluster, and cannot be told to move back. So each host whose address changes first connects from the new one to the
 * members. A silent host has moved already or is off, and has nothing to lose. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/daemon/api/api_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/local_address.h"
#include "lib/base/paths.h"
#include "lib/cluster/cluster_link.h"
#include "lib/cluster/derived.h"
#include "lib/pb/pb.h"
#include "lib/rpc/address_list.h"
#include "lib/rpc/rpc_call.h"
#include "lib/rpc/tcp_connect.h"

#define PROBE_MS 2000 /* TCP repeats a lost SYN after a second */
#define CONNECT_MS 3000
#define CALL_MS 8000

/* ---- on the host whose address changes */

struct link_probe {
	uv_work_t work;
	struct api_request *request;
	Gantry__CtlLinkProbe *query;
	struct err fault;
};

static void run_link_probe(uv_work_t *work)
{
	struct link_probe *p = work->data;
	const Gantry__CtlLinkProbe *q = p->query;

	if (!local_address_is_assigned(q->address))
		err_set(&p->fault, EADDRNOTAVAIL, "has no interface with the address %.60s", q->address);
	for (size_t i = 0; !*p->fault.text && i < q->n_members; i++)
		if (!tcp_probe_blocking(q->address, q->members[i]->address, PORT_CTL, PROBE_MS))
			err_set(&p->fault, EHOSTUNREACH, "does not reach %.64s (%.60s, TCP port %d) from %.60s",
				q->members[i]->host, q->members[i]->address, PORT_CTL, q->address);
}

static void on_link_probe_done(uv_work_t *work, int status)
{
	struct link_probe *p = work->data;
	struct api *api = p->request->api;
	_cleanup_free_ char *text = *p->fault.text ? str_printf("host %s %s", api->config.host, p->fault.text) : NULL;

	api__end_request_with_status(p->request, text ? STATUS(FAILED) : STATUS(OK), text ?: "");
	gantry__ctl_link_probe__free_unpacked(p->query, NULL);
	free(p);
	api->pending--;
	api__finish_close_if_idle(api);
}

void api__on_link_probe(struct api_client *client, uint64_t id, const Gantry__CtlLinkProbe *query)
{
	struct api_request *r = api__request_new(client, id);
	struct link_probe *p;

	if (!r)
		return;
	p = mem_alloc(sizeof(*p));
	*p = (struct link_probe){.work.data = p, .request = r, .query = pb_clone(query)};
	client->api->pending++;
	uv_queue_work(client->api->loop, &p->work, run_link_probe, on_link_probe_done);
}

/* ---- on the host that has got the command */

struct probed_change {
	struct api_request *request;
	Gantry__Command *command;
	size_t n_calls;
	char *refusal;
};

static void finish_probed_change(struct probed_change *c)
{
	struct api *api = c->request->api;

	if (!c->request->client)
		api__request_free(c->request);
	else if (c->refusal)
		api__end_request_with_status(c->request, STATUS(NEEDS_FORCE), c->refusal);
	else
		api__propose(c->request, c->command);
	gantry__command__free_unpacked(c->command, NULL);
	free(c->refusal);
	free(c);
	api->pending--;
	api__finish_close_if_idle(api);
}

static void on_link_probe_reply(void *data, int rc, Gantry__CtlMessage *reply, const struct err *err)
{
	struct probed_change *c = data;
	const Gantry__CommandResult *result =
		reply && reply->body_case == GANTRY__CTL_MESSAGE__BODY_RESULT ? reply->result->result : NULL;

	if (result && result->status != STATUS(OK) && !c->refusal)
		c->refusal = str_printf("%s. Nothing was changed: configure the network first, or use --force, which "
					"may get the host fenced",
					result->text);
	if (rc == -ECONNREFUSED && !c->refusal)
		c->refusal =
			str_printf("a host cannot test its new address: %s. Nothing was changed: start its clusterd "
				   "first, or use --force, which may get the host fenced",
				   err->text);
	if (--c->n_calls == 0)
		finish_probed_change(c);
}

/* Lists the addresses that the members have after the change. Those whose link is down and stays as it is would make
 * every probe fail. */
static void add_members_to_link_probe(const Gantry__ClusterModel *s, const Gantry__CmdLinkSet *change,
				      Gantry__CtlLinkProbe *probe)
{
	for (size_t i = 0; i < s->n_hosts; i++) {
		const Gantry__Host *h = s->hosts[i];
		enum link_state state = cluster_link_state(s, h, change->link, NULL);
		const char *address = state == LINK_STATE_UP ? cluster_link_address(h, change->link) : NULL;
		Gantry__LinkAddress *member;

		if (!derived_is_corosync_member(h) || state == LINK_STATE_UNKNOWN)
			continue;
		for (size_t k = 0; k < change->n_addresses; k++)
			if (!strcmp(change->addresses[k]->host, h->name))
				address = change->addresses[k]->address;
		if (!address)
			continue;
		member = PB_NEW(Gantry__LinkAddress, gantry__link_address__init);
		pb_set_string(&member->host, h->name);
		pb_set_string(&member->address, address);
		PB_APPEND(probe, members, member);
	}
}

static void request_link_probe(struct probed_change *c, const Gantry__Host *h, Gantry__CtlLinkProbe *probe)
{
	_cleanup_free_ char *addresses = HOST_ADDRESSES(h);
	const struct rpc_call_options options = {.address = addresses,
						 .port = PORT_CTL,
						 .host = h->name,
						 .tls = c->request->api->tls,
						 .connect_ms = CONNECT_MS,
						 .timeout_ms = CALL_MS};
	Gantry__CtlMessage query = GANTRY__CTL_MESSAGE__INIT;

	query.body_case = GANTRY__CTL_MESSAGE__BODY_LINK_PROBE;
	query.link_probe = probe;
	c->n_calls++;
	rpc_call(c->request->api->loop, &options, &query, on_link_probe_reply, c);
}

void api__probe_and_propose_link_set(struct api_request *r, const Gantry__Command *command)
{
	Gantry__CtlLinkProbe *probe = PB_NEW(Gantry__CtlLinkProbe, gantry__ctl_link_probe__init);
	const Gantry__CmdLinkSet *change = command->link_set;
	const struct model *m = api__model(r->api);
	struct probed_change *c = mem_alloc(sizeof(*c));

	*c = (struct probed_change){.request = r, .command = pb_clone(command)};
	r->api->pending++;
	add_members_to_link_probe(m->state, change, probe);
	for (size_t i = 0; i < change->n_addresses; i++) {
		const Gantry__Host *h = model_host(m, change->addresses[i]->host);

		pb_set_string(&probe->address, change->addresses[i]->address);
		if (h && h->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE &&
		    cluster_link_find_address(h, probe->address) < 0)
			request_link_probe(c, h, probe);
	}
	gantry__ctl_link_probe__free_unpacked(probe, NULL);
	if (!c->n_calls)
		finish_probed_change(c);
}
