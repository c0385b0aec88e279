/* cluster init, join, token: create a cluster and add hosts to it. */
#include "clusterctl/commands/cluster/cmd_cluster.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/cluster/feature_level.h"
#include "lib/cluster/units.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/hosts/host_peer.h"
#include "clusterctl/hosts/host_rejoin.h"
#include "clusterctl/hosts/host_setup.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/corosync_conf.h"
#include "lib/base/corosync_file.h"
#include "lib/base/hostconf.h"
#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"
#include "lib/rpc/tls.h"

#define START_TIMEOUT_MS 60000
#define QUERY_PAUSE_MS 200
#define AGENT_WAIT_MS 15000
#define REMOVAL_WAIT_MS 15000 /* a host that has missed its removal asks the others at least every 10 s */

static uint64_t service_start_deadline(const struct invocation *inv)
{
	return clock_monotonic_ms() + (inv->timeout_s ? inv->timeout_s * 1000ull : START_TIMEOUT_MS);
}

/* Waits until the newly started daemon answers. */
static int wait_for_clusterd(struct invocation *inv, struct ctl_client *c, uint64_t deadline)
{
	for (;;) {
		Gantry__CtlStatus *status = NULL;
		int rc = cmd_query_cluster_status(c, &status, &inv->err);

		if (rc == 0)
			gantry__ctl_status__free_unpacked(status, NULL);
		if (rc == 0 || rc == -EINTR)
			return rc;
		if (clock_monotonic_ms() >= deadline)
			return err_prefix(&inv->err, rc,
					  "this host is configured, but clusterd does not answer; once it runs, repeat "
					  "the command");
		rc = ctl_sleep(c, QUERY_PAUSE_MS, &inv->err);
		if (rc < 0)
			return rc;
	}
}

/* Asks this host's own clusterd for the host's state; *ret_state describes it for users. */
static void query_local_host_state(struct invocation *inv, struct ctl_client *c, const char *name, bool *ret_online,
				   bool *ret_agent, char ret_state[160])
{
	Gantry__CtlStatus *status = NULL;
	Gantry__CtlModel *m = NULL;

	*ret_online = *ret_agent = false;
	snprintf(ret_state, 160, "clusterd is still receiving the cluster's log");
	if (cmd_query_cluster_status(c, &status, &inv->err) < 0)
		return;
	if (status->quorate && cmd_fetch_objects(inv, NEEDS(HOST), &m) == 0) {
		const Gantry__Host *h = view_find_host(m, name);
		*ret_online = h && h->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE;
		*ret_agent = h && h->agent_connected && h->memory_bytes != 0 && !h->probing;
		if (h && h->state_reason[0])
			snprintf(ret_state, 160, "%.150s", h->state_reason);
		gantry__ctl_model__free_unpacked(m, NULL);
	} else {
		snprintf(ret_state, 160, "%.150s", status->log_state);
	}
	gantry__ctl_status__free_unpacked(status, NULL);
}

/* Waits until this host's own clusterd has the log and reports the host as online, and until its agent has probed
 * QEMU. The host is a member even without its agent, so that is only a warning. */
static int wait_until_host_online(struct invocation *inv, struct ctl_client *c, const char *name, uint64_t deadline)
{
	uint64_t online_at = 0;

	for (;;) {
		bool online, agent;
		char state[160];

		query_local_host_state(inv, c, name, &online, &agent, state);
		if (online && agent)
			return 0;
		uint64_t now = clock_monotonic_ms();
		online_at = !online ? 0 : online_at ? online_at : now;
		if (online && (now >= deadline || now - online_at >= AGENT_WAIT_MS)) {
			fprintf(stderr,
				"clusterctl: warning: the agent of host %s is not ready yet; 'clusterctl cluster "
				"verify' says why\n",
				name);
			return 0;
		}
		if (now >= deadline)
			return err_set_status(
				&inv->err, ETIMEDOUT, STATUS(TIMEOUT),
				"host %s has joined, but is not online yet: %s; see 'clusterctl cluster status'", name,
				state);
		int rc = ctl_sleep(c, QUERY_PAUSE_MS, &inv->err);
		if (rc < 0)
			return rc;
	}
}

/* ---- token */

static int request_join_token(struct invocation *inv, char **ret, char **ret_address, unsigned *ret_links)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply = NULL;
	Gantry__CtlToken body = GANTRY__CTL_TOKEN__INIT;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	request.body_case = GANTRY__CTL_MESSAGE__BODY_TOKEN;
	request.token = &body;
	if (rc == 0)
		rc = ctl_call(c, &request, GANTRY__CTL_MESSAGE__BODY_TOKEN_IS, &reply, &inv->err);
	if (rc < 0)
		return rc;
	*ret = str_dup(reply->token_is->token);
	*ret_address = str_dup(inv->host && !inv->remote ? inv->host : reply->token_is->address);
	*ret_links = reply->token_is->links;
	gantry__ctl_message__free_unpacked(reply, NULL);
	return 0;
}

static int print_join_token(struct invocation *inv, const char *token, const char *address, unsigned links)
{
	if (inv->format == OUTPUT_NAME) {
		puts(token);
		return 0;
	}
	if (inv->format != OUTPUT_TABLE)
		return output_print_object(inv->format, json_pack("{s:s, s:s}", "address", address, "token", token),
					   &inv->err);
	printf("This token is valid for one host and 24 hours; 'clusterctl cluster token' prints one for each further "
	       "host.\nOn the host that joins:\n  clusterctl cluster join %s",
	       address);
	for (unsigned link = 1; link < links; link++)
		fputs(link == 1 ? " --link ITS_ADDRESS" : ",ITS_ADDRESS", stdout);
	printf(" --token %s\n", token);
	return 0;
}

int cmd_cluster_token(struct invocation *inv)
{
	_cleanup_free_ char *token = NULL, *address = NULL;
	unsigned links = 0;
	int rc = request_join_token(inv, &token, &address, &links);

	return rc < 0 ? rc : print_join_token(inv, token, address, links);
}

/* ---- init */

static int write_first_host_config(struct invocation *inv, const struct host_setup *s)
{
	struct host_identity id = {0};
	int rc = s->set_aside ? host_setup_archive_old_state(&inv->err) : 0;

	if (rc == 0)
		rc = host_identity_make_cluster_keys(inv->args[0], NULL, 1, s, &id, &inv->err);
	if (rc == 0)
		rc = host_setup_archive_corosync_conf(&inv->err);
	if (rc == 0)
		rc = host_setup_write_config_files(s, &id, &inv->err);
	host_identity_free(&id);
	return rc;
}

/* Proposes the first command of the log. It uses the name and address in host.yaml, the links in corosync.conf and the
 * UUID in the certificate, so that an interrupted init can be repeated. */
static int propose_cluster_init(struct invocation *inv, struct ctl_client *c, uint64_t deadline)
{
	Gantry__CmdClusterInit body = GANTRY__CMD_CLUSTER_INIT__INIT;
	Gantry__Host host = GANTRY__HOST__INIT;
	struct tls_context *tls = NULL;
	struct hostconf conf = {0};
	struct corosync_nodes nodes;
	char *links[LIMIT_LINKS];
	int rc = hostconf_read(PATH_HOST_CONFIG, &conf, &inv->err);

	if (rc == 0)
		rc = corosync_file_read_nodes(PATH_COROSYNC_CONF, &nodes, &inv->err);
	if (rc == 0)
		rc = tls_context_load(PATH_PKI_CA, PATH_PKI_CERT, PATH_PKI_KEY, &tls, &inv->err);
	if (rc == 0) {
		host.node_id = 1;
		host.name = conf.name;
		host.address = links[host.n_links++] = conf.address;
		for (; nodes.n && host.n_links < LIMIT_LINKS && *nodes.node[0].addresses[host.n_links]; host.n_links++)
			links[host.n_links] = nodes.node[0].addresses[host.n_links];
		host.links = links;
		body.name = (char *)inv->args[0];
		body.uuid = tls->cluster_uuid;
		body.host = &host;
		/* corosync may need a while to start; until then clusterd refuses. */
		do
			rc = ctl_propose_command(c, &body.base, NULL, &inv->err);
		while (rc < 0 && rc != -EINTR &&
		       (rc == -EAGAIN || inv->err.status == STATUS(UNAVAILABLE) ||
			inv->err.status == STATUS(NO_QUORUM)) &&
		       clock_monotonic_ms() < deadline && ctl_sleep(c, QUERY_PAUSE_MS, NULL) == 0);
	}
	if (rc == 0)
		rc = wait_until_host_online(inv, c, conf.name, deadline);
	tls_context_free(tls);
	hostconf_free(&conf);
	return rc;
}

int cluster_check_host_not_joined(struct invocation *inv, struct ctl_client *c, bool force)
{
	Gantry__CtlStatus *status = NULL;
	int rc = cmd_query_cluster_status(c, &status, NULL);

	if (rc == -EINTR)
		return rc;
	if (rc < 0)
		return 0;
	if (status->cluster_name[0] == '\0')
		rc = 0;
	else if (force)
		rc = err_set_status(&inv->err, EBUSY, STATUS(CONSTRAINT),
				    "clusterd is already running here, as '%s' of cluster '%s': remove the host from "
				    "that cluster ('clusterctl host delete %s' on another host), stop its services "
				    "(systemctl stop clusterd gantry-agent corosync), then try again",
				    status->host, status->cluster_name, status->host);
	else
		rc = err_set_status(&inv->err, EEXIST, STATUS(EXISTS),
				    "this host is already '%s' of cluster '%s'%s; see 'clusterctl cluster status'",
				    status->host, status->cluster_name, status->worker ? ", as a worker" : "");
	gantry__ctl_status__free_unpacked(status, NULL);
	return rc;
}

/* Returns whether an init was interrupted: it writes host.yaml last. */
static bool is_interrupted_cluster_init(const struct host_setup *s)
{
	if (s->force || !host_setup_config_exists() || access(PATH_PKI_CA_KEY, F_OK) < 0 ||
	    host_setup_has_corosync_peers())
		return false;
	fprintf(stderr, "clusterctl: continuing with the existing files of this host (--force replaces them)\n");
	return true;
}

int cluster_read_bootstrap_options(struct invocation *inv, struct host_setup *ret)
{
	const char *token = invocation_option(inv, "token-timeout");
	uint64_t token_ms = 0;
	int rc = host_setup_require_root(&inv->err);

	if (rc == 0 && token)
		rc = units_parse_number("--token-timeout", token, COROSYNC_CONF_TOKEN_MIN_MS,
					COROSYNC_CONF_TOKEN_MAX_MS, &token_ms, &inv->err);
	if (rc == 0)
		rc = host_setup_read_options(inv, NULL, ret);
	if (rc == 0)
		ret->token_ms = (uint32_t)token_ms;
	return rc;
}

static int bootstrap_first_cluster_host(struct invocation *inv, struct ctl_client *c)
{
	struct host_setup s = {0};
	int rc = cluster_read_bootstrap_options(inv, &s);

	if (rc < 0)
		return rc;
	rc = cluster_check_host_not_joined(inv, c, s.force);
	if (rc == 0 && !is_interrupted_cluster_init(&s)) {
		rc = cmd_check_host_setup(inv, &s, NULL);
		if (rc == 0)
			rc = write_first_host_config(inv, &s);
	}
	host_setup_clear(&s);
	return rc;
}

static void print_web_ui_url(const char *address)
{
	bool ipv6 = strchr(address, ':') != NULL;

	printf("The web console is at https://%s%s%s:%d/. Create its first user:\n"
	       "  clusterctl user create NAME\n  clusterctl grant NAME admin\n",
	       ipv6 ? "[" : "", address, ipv6 ? "]" : "", PORT_HTTPS);
}

int cmd_cluster_init(struct invocation *inv)
{
	_cleanup_free_ char *token = NULL, *address = NULL;
	unsigned links = 0;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	if (rc == 0)
		rc = bootstrap_first_cluster_host(inv, c);
	if (rc == 0)
		rc = host_services_start(inv, invocation_option(inv, "no-start") != NULL);
	if (rc < 0)
		return rc;
	uint64_t deadline = service_start_deadline(inv);
	rc = wait_for_clusterd(inv, c, deadline);
	if (rc == 0)
		rc = propose_cluster_init(inv, c, deadline);
	if (rc == 0)
		rc = request_join_token(inv, &token, &address, &links);
	if (rc < 0)
		return rc;
	if (inv->format != OUTPUT_TABLE)
		return print_join_token(inv, token, address, links);
	printf("Cluster '%s' is created, with this host as its first member.\n", inv->args[0]);
	rc = print_join_token(inv, token, address, links);
	print_web_ui_url(address);
	return rc;
}

/* ---- join */

static int request_cluster_join(struct invocation *inv, const struct host_setup *s, const char *token,
				const struct buf *csr, Gantry__CtlMessage **ret)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlJoin body = GANTRY__CTL_JOIN__INIT;
	struct tls_context *tls = NULL;
	struct ctl_client *c = NULL;
	int rc = host_peer_new_join_client(inv, token, &tls, &c);

	if (rc == 0) {
		body.token = (char *)token;
		body.name = s->name;
		body.address = s->address;
		body.links = (char **)s->links;
		body.n_links = s->n_links;
		body.replace = s->replace;
		body.worker = s->worker;
		body.level = feature_level_newest_supported();
		body.certificate_request.data = csr->data;
		body.certificate_request.len = csr->len;
		request.body_case = GANTRY__CTL_MESSAGE__BODY_JOIN;
		request.join = &body;
		rc = ctl_call(c, &request, GANTRY__CTL_MESSAGE__BODY_JOINED, ret, &inv->err);
	}
	ctl_client_free(c);
	tls_context_free(tls);
	return rc;
}

static int join_cluster_and_write_config(struct invocation *inv, const struct host_setup *s)
{
	const char *token = invocation_option(inv, "token");
	struct host_identity id = {0};
	Gantry__CtlMessage *reply = NULL;
	struct buf csr = {0};
	int rc = pki_generate_key_and_csr(s->name, &csr, &id.key, &inv->err);

	if (rc == 0)
		rc = request_cluster_join(inv, s, token, &csr, &reply);
	buf_free(&csr);
	if (rc == 0 && s->worker && !*reply->joined->worker_file)
		rc = err_set_status(
			&inv->err, ENOTSUP, STATUS(CONSTRAINT),
			"the release of that cluster has no workers: run 'clusterctl host delete %s' there, "
			"and upgrade it",
			s->name);
	if (rc == 0) {
		const Gantry__CtlJoined *j = reply->joined;
		buf_append(&id.ca, j->ca.data, j->ca.len);
		buf_append(&id.cert, j->certificate.data, j->certificate.len);
		buf_append(&id.authkey, j->authkey.data, j->authkey.len);
		buf_append(&id.corosync_conf, j->corosync_conf, strlen(j->corosync_conf));
		buf_append(&id.worker_file, j->worker_file, strlen(j->worker_file));
		rc = s->set_aside ? host_setup_archive_old_state(&inv->err) : 0;
		if (rc == 0)
			rc = host_setup_archive_corosync_conf(&inv->err);
		if (rc == 0)
			rc = host_setup_write_config_files(s, &id, &inv->err);
		if (rc == 0)
			fprintf(stderr, "clusterctl: host %s joins cluster '%s' as node %u%s\n", s->name,
				j->cluster_name, j->node_id, s->worker ? ", a worker" : "");
		if (rc == 0 && !s->worker && j->members > LIMIT_MEMBERS_ADVISED)
			fprintf(stderr,
				"clusterctl: warning: the cluster has %u members now, and more than %d make it slower: "
				"run 'clusterctl host demote %s', and join further hosts with --worker\n",
				j->members, LIMIT_MEMBERS_ADVISED, s->name);
	}
	if (reply)
		gantry__ctl_message__free_unpacked(reply, NULL);
	host_identity_free(&id);
	return rc;
}

int cluster_bring_host_online(struct invocation *inv, struct ctl_client *c, const char *name)
{
	int rc = host_services_start(inv, invocation_option(inv, "no-start") != NULL);
	uint64_t deadline = service_start_deadline(inv);

	if (rc == 0)
		rc = wait_for_clusterd(inv, c, deadline);
	if (rc == 0)
		rc = wait_until_host_online(inv, c, name, deadline);
	if (rc == 0 && inv->format == OUTPUT_TABLE)
		printf("Host %s is online.\n", name);
	return rc;
}

/* Returns whether the cluster has removed this host, and its clusterd knows within wait_ms. */
static bool was_host_removed_from_cluster(struct ctl_client *c, uint64_t wait_ms)
{
	uint64_t deadline = clock_monotonic_ms() + wait_ms;

	for (bool first = true;; first = false) {
		Gantry__CtlStatus *status = NULL;
		bool out, joined;

		if (cmd_query_cluster_status(c, &status, NULL) < 0)
			return false;
		out = status->out;
		joined = status->cluster_name[0];
		gantry__ctl_status__free_unpacked(status, NULL);
		if (out || !joined || clock_monotonic_ms() >= deadline)
			return out;
		if (first)
			fprintf(stderr, "clusterctl: waiting for this host to learn that it was removed\n");
		if (ctl_sleep(c, QUERY_PAUSE_MS, NULL) < 0)
			return false;
	}
}

int cmd_cluster_join(struct invocation *inv)
{
	struct host_setup s = {0};
	struct ctl_client *c;
	int rc = host_setup_require_root(&inv->err);

	if (rc == 0 && !invocation_option(inv, "token"))
		rc = err_set_status(
			&inv->err, EINVAL, STATUS(USAGE),
			"--token is missing; 'clusterctl cluster token' on a host of the cluster prints one");
	if (rc == 0)
		rc = invocation_get_ctl_client(inv, &c);
	if (rc == 0)
		rc = host_setup_read_options(inv, inv->args[0], &s);
	if (rc < 0)
		return rc;
	s.replace = invocation_option(inv, "replace") != NULL;
	s.worker = invocation_option(inv, "worker") != NULL;
	rc = was_host_removed_from_cluster(c, s.replace ? REMOVAL_WAIT_MS : 0)
		     ? host_rejoin_prepare(inv, &s)
		     : cluster_check_host_not_joined(inv, c, s.force);
	if (rc == 0)
		rc = cmd_check_host_setup(inv, &s, invocation_option(inv, "token"));
	if (rc == 0)
		rc = join_cluster_and_write_config(inv, &s);
	if (rc == 0)
		rc = cluster_bring_host_online(inv, c, s.name);
	if (rc == 0 && s.replace && inv->format == OUTPUT_TABLE && !inv->quiet)
		fprintf(stderr,
			"clusterctl: %s keeps the labels and fence devices of the host that it replaces. If it is "
			"another machine, "
			"set its own now: 'clusterctl fence set %s'\n",
			s.name, s.name);
	if (rc == 0 && s.replace && !s.worker)
		cmd_advise_ca_rotation(inv, "the replaced host");
	host_setup_clear(&s);
	return rc;
}
