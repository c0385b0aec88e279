/* net check: asks all hosts at the same time about a network. */
#include <errno.h>
#include <string.h>
#include <sys/random.h>

#include "lib/cluster/network_kind.h"
#include "lib/view/network_compare.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define REPLY_MS 15000

/* Each host gets its own connection, because a connection returns answers in order and the hosts answer in any order.
 */
struct host_query {
	struct ctl_client *client;
	uint64_t id;
	bool sent;
	struct err err;
	Gantry__CtlMessage *reply;
};

/* Returns the hosts that can answer. Owner of *ret: caller. */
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

static void send_network_check(const struct invocation *inv, const Gantry__NetworkCheck *check, struct host_query *ret)
{
	const struct ctl_options options = {
		.socket = inv->socket, .host = inv->host, .timeout_ms = inv->timeout_s * 1000};
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT;
	int rc = ctl_client_new(&options, &ret->client, &ret->err);

	request.body_case = GANTRY__CTL_MESSAGE__BODY_NETWORK_CHECK;
	request.network_check = (Gantry__NetworkCheck *)check;
	if (rc == 0)
		rc = ctl_connect(ret->client, &ret->err);
	if (rc == 0)
		rc = ctl_send(ret->client, &request, &ret->id, &ret->err);
	ret->sent = rc == 0;
}

static void receive_network_check(uint64_t deadline_ms, struct host_query *query, struct network_reply *result)
{
	int rc = query->sent ? ctl_receive(query->client, query->id, deadline_ms, &query->reply, &query->err) : -EIO;

	if (rc == 0 && query->reply->body_case == GANTRY__CTL_MESSAGE__BODY_NETWORK_FACTS)
		result->facts = query->reply->network_facts;
	else
		result->no_reply = query->err.text;
}

/* network: NULL for the hosts' own bridges */
static int check_network_on_all_hosts(struct invocation *inv, const Gantry__ClusterModel *s,
				      const Gantry__Network *network, struct findings *found)
{
	Gantry__NetworkCheck *body = PB_NEW(Gantry__NetworkCheck, gantry__network_check__init);
	struct network_reply *result = mem_alloc(s->n_hosts * sizeof(*result));
	struct host_query *query = mem_alloc(s->n_hosts * sizeof(*query));
	uint8_t run[8];
	size_t n = 0;
	int rc = getrandom(run, sizeof(run), 0) == sizeof(run)
			 ? 0
			 : err_set(&inv->err, errno, "cannot get random numbers: %s", strerror(errno));

	pb_set_bytes(&body->run, run, sizeof(run));
	pb_set_string(&body->network, network ? network->name : NULL);
	list_guest_ips_on_network(s, network, body);
	for (size_t i = 0; rc == 0 && i < s->n_hosts; i++) {
		if (s->hosts[i]->state != GANTRY__HOST_STATE__HOST_STATE_ONLINE)
			continue;
		result[n].host = s->hosts[i];
		pb_set_string(&body->host, s->hosts[i]->name);
		body->node_id = s->hosts[i]->node_id;
		send_network_check(inv, body, &query[n++]);
	}
	for (size_t i = 0; i < n; i++)
		receive_network_check(clock_monotonic_ms() + REPLY_MS, &query[i], &result[i]);
	network_check_across_hosts(s, network, result, n, found);
	for (size_t i = 0; i < n; i++) {
		if (query[i].reply)
			gantry__ctl_message__free_unpacked(query[i].reply, NULL);
		ctl_client_free(query[i].client);
	}
	free(result);
	free(query);
	gantry__network_check__free_unpacked(body, NULL);
	return rc;
}

int cmd_net_check(struct invocation *inv)
{
	const char *name = inv->n_args > 0 ? inv->args[0] : NULL;
	struct findings found = {0};
	Gantry__CtlModel *m = NULL;
	bool known = !name;
	int rc = cmd_fetch_objects(inv, NEEDS(HOST) | NEEDS(DOMAIN), &m);

	if (rc < 0)
		return rc;
	if (!name)
		rc = check_network_on_all_hosts(inv, m->model, NULL, &found);
	for (size_t i = 0; rc == 0 && i < m->model->n_networks; i++) {
		if (name && strcmp(m->model->networks[i]->name, name) != 0)
			continue;
		known = true;
		rc = check_network_on_all_hosts(inv, m->model, m->model->networks[i], &found);
	}
	if (!known)
		rc = err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH), "no network '%.60s'; see 'clusterctl net list'",
				    name);
	if (rc == 0)
		rc = cmd_print_health_report(inv, &found);
	if (rc == 0 && found.n > 0)
		rc = STATUS(FAILED);
	findings_free_health_report(&found);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}
