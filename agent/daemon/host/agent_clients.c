#include "agent/daemon/host/agent_clients.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/daemon/domain/domain_firewall.h"
#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/guest/console.h"
#include "agent/daemon/guest/guest_command.h"
#include "agent/daemon/guest/vnc_relay.h"
#include "agent/daemon/host/agent_goals.h"
#include "agent/daemon/host/goals_record.h"
#include "agent/daemon/guest/host_shutdown.h"
#include "agent/daemon/host/fence/host_heartbeats.h"
#include "agent/daemon/host/image_task.h"
#include "agent/daemon/host/network_task.h"
#include "agent/daemon/host/pool_task.h"
#include "agent/daemon/host/reporter.h"
#include "agent/daemon/migration/migration_facts.h"
#include "agent/daemon/migration/migration_host.h"
#include "lib/cluster/feature_level.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/ip_prefix.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/rpc/report_program.h"
#include "migrate/bandwidth_probe.h"
#include "lib/pb/pb.h"
#include "lib/rpc/address_list.h"

#define CHANNEL_HELD_MS 10000 /* how much earlier the source may have its goals than the destination */
#define TLS_AGAIN_MS 1000
#define BODY(x) GANTRY__AGENT_MESSAGE__BODY_##x
#define REFUSAL_LOG_INTERVAL_MS 60000 /* one log line for all refusals in this time */

static void free_agent_client(struct client *c)
{
	for (struct client **p = &c->host->clients; *p; p = &(*p)->next)
		if (*p == c) {
			*p = c->next;
			agent_containing_host(c->host)->n_clients--;
			break;
		}
	console_detach_client(c);
	image_task_end_save_file_query(c);
	guest_command_detach_client(c);
	goals_parts_free_reassembly_buffer(&c->parts);
	for (size_t i = 0; i < CHECK_KINDS; i++)
		if (c->checks[i])
			c->checks[i]->client = NULL;
	vnc_relay_detach_client(c);
	if (c->bug_report)
		report_program_cancel(c->bug_report, NULL);
	if (c->hello)
		gantry__migration_hello__free_unpacked(c->hello, NULL);
	if (agent_containing_host(c->host)->stopping && agent_containing_host(c->host)->n_clients == 0)
		uv_stop(c->host->loop);
	free(c);
}

/* The certificate of a removed host is still signed by the cluster, but gives no access. Without goals no host is
 * known. */
static bool is_client_cluster_host(const struct client *c)
{
	const Gantry__AgentGoals *goals = c->host->goals;
	const char *peer = c->conn ? rpc_conn_remote_cert_hostname(c->conn) : NULL;
	bool member = goals && peer && strcmp(peer, c->host->conf.name) == 0;

	for (size_t i = 0; goals && peer && i < goals->n_peers; i++)
		member |= strcmp(goals->peers[i]->name, peer) == 0;
	return member;
}

/* Only members check the rights of users, so a worker's certificate is good for migrations only. */
static bool is_client_worker(const struct client *c)
{
	const Gantry__AgentGoals *goals = c->host->goals;
	const char *peer = c->conn ? rpc_conn_remote_cert_hostname(c->conn) : NULL;

	for (size_t i = 0; goals && peer && i < goals->n_peers; i++)
		if (strcmp(goals->peers[i]->name, peer) == 0)
			return goals->peers[i]->worker;
	return false;
}

/* A host of another cluster has no certificate. It may only open the channels of a migration, with its token. */
static bool is_client_from_other_cluster(const struct client *c)
{
	return c->remote && c->conn && !rpc_conn_remote_cert_hostname(c->conn);
}

static bool accepts_cross_cluster_migration(const struct host *h)
{
	return h->goals && h->goals->other_clusters;
}

static void reject_non_member_client(struct client *c)
{
	if (is_client_worker(c))
		rpc_conn_close(c->conn, "the host that asks is a worker: run this on a member");
	else
		rpc_conn_close(c->conn, c->host->goals ? "the host that asks does not belong to the cluster"
						       : "this agent does not know the cluster's hosts yet: try again");
}

void agent_clients_drop_removed_hosts(struct agent *a)
{
	for (struct client *c = a->host.clients; c; c = c->next)
		if (c->remote && c->conn && !c->hello && rpc_conn_remote_cert_hostname(c->conn) &&
		    (!is_client_cluster_host(c) || ((c->console || c->vnc) && is_client_worker(c))))
			reject_non_member_client(c);
}

/* Each guarded worker keeps a connection, and there can be more of them than the listener has slots. */
static void admit_heartbeat_client(struct client *c)
{
	const char *peer = rpc_conn_remote_cert_hostname(c->conn);

	for (struct client *old = c->host->clients; old; old = old->next)
		if (old->sends_heartbeats && old->conn && strcmp(rpc_conn_remote_cert_hostname(old->conn), peer) == 0)
			rpc_conn_close(old->conn, "this host has connected again");
	c->sends_heartbeats = true;
	rpc_conn_release_client_slot(c->conn);
}

static void handle_agent_client_hello(struct client *c, const Gantry__AgentHello *hello)
{
	Gantry__AgentHello mine = GANTRY__AGENT_HELLO__INIT;
	Gantry__AgentMessage message = GANTRY__AGENT_MESSAGE__INIT;

	mine.program = "gantry-agent";
	mine.version = GANTRY_VERSION;
	mine.host = c->host->conf.name;
	mine.level = feature_level_newest_supported();
	host_heartbeats_on_hello(agent_containing_host(c->host),
				 c->remote ? rpc_conn_remote_cert_hostname(c->conn) : NULL, is_client_worker(c), hello,
				 &mine);
	if (mine.heartbeat && !c->sends_heartbeats)
		admit_heartbeat_client(c);
	message.body_case = BODY(HELLO);
	message.hello = &mine;
	client_send(c, &message);
	gantry__heard_hosts__free_unpacked(mine.heard, NULL);
	if (!c->remote && strcmp(hello->program, "clusterd") == 0) {
		log_notice("clusterd %s has connected", hello->version);
		c->wants_reports = true;
		agent_containing_host(c->host)->facts_reported = 0;
		selffence_set_clusterd_present(&agent_containing_host(c->host)->selffence, true, clock_boot_ms());
		reporter_force_next_report(agent_containing_host(c->host));
	}
}

/* Complete goals, or the next part of them: incomplete goals are never applied. */
static void agent_clients_on_goals(struct client *c, Gantry__AgentMessage *message)
{
	Gantry__AgentMessage reply = GANTRY__AGENT_MESSAGE__INIT;
	Gantry__AgentError refusal = GANTRY__AGENT_ERROR__INIT;
	Gantry__AgentGoals *goals = NULL;
	struct err err;
	int rc = 0;

	if (message->body_case == BODY(GOALS)) {
		goals = TAKE_PTR(message->goals);
		message->body_case = GANTRY__AGENT_MESSAGE__BODY__NOT_SET;
	} else {
		rc = goals_parts_reassemble_message(&c->parts, message->goals_part, &goals, &err);
	}
	if (goals) {
		refusal.goals_index = goals->index;
		rc = agent_goals_apply(agent_containing_host(c->host), goals, &err);
	}
	if (rc == 0) {
		agent_clients_drop_removed_hosts(agent_containing_host(c->host));
		return;
	}
	refusal.status = (Gantry__Status)err_exit_status(&err, rc);
	refusal.text = err.text;
	reply.body_case = BODY(ERROR);
	reply.error = &refusal;
	client_send(c, &reply);
}

/* Messages that are accepted only from this host. */
static void on_clusterd_message(struct client *c, Gantry__AgentMessage *message)
{
	if (c->remote)
		rpc_conn_close(c->conn, "other hosts may only use consoles, guest commands and images, and check "
					"migrations, pools and networks");
	else if (message->body_case == BODY(GOALS) || message->body_case == BODY(GOALS_PART))
		agent_clients_on_goals(c, message);
	else if (message->body_case == BODY(QUORUM))
		agent_goals_on_quorum_heartbeat(agent_containing_host(c->host), message->quorum);
	else if (message->body_case == BODY(HOST_SHUTDOWN))
		host_shutdown_on_request(c, message->host_shutdown);
	else
		rpc_conn_close(c->conn, "this message is not for an agent");
}

/* Consoles, displays and guest commands hold memory. Those from other hosts share a port with migrations. */
static int admit_viewer(struct client *c, const char *domain, struct err *err)
{
	const struct domain *d = host_find_domain_by_name_or_uuid(c->host, domain);
	unsigned of_domain = 0, remote = 0;

	if (!d)
		return 0;
	for (const struct client *other = c->host->clients; other; other = other->next) {
		of_domain += other != c && strcmp(other->viewed, d->uuid) == 0;
		remote += other != c && other->remote && *other->viewed;
	}
	if (of_domain >= LIMIT_DOMAIN_VIEWERS)
		return err_set_status(
			err, EBUSY, STATUS(RETRY),
			"domain '%s' has %d consoles, displays and commands open, which is the limit: close one",
			d->name, LIMIT_DOMAIN_VIEWERS);
	if (c->remote && remote >= LIMIT_RPC_CLIENTS / 2)
		return err_set_status(
			err, EBUSY, STATUS(RETRY),
			"other hosts have too many consoles open on host '%s': connect to that host itself",
			c->host->conf.name);
	snprintf(c->viewed, sizeof(c->viewed), "%s", d->uuid);
	return 0;
}

static int open_console_or_display(struct client *c, const Gantry__ConsoleOpen *open, struct err *err)
{
	return admit_viewer(c, open->domain, err)
		       ?: (open->vnc ? vnc_relay_open : console_open_for_client)(c, open, err);
}

static void send_host_files_part(void *data, Gantry__BugReportPart *part)
{
	Gantry__AgentMessage message = GANTRY__AGENT_MESSAGE__INIT;

	message.body_case = BODY(BUG_REPORT_PART);
	message.bug_report_part = part;
	client_send(data, &message);
}

static void on_host_files_end(void *data, const struct err *err)
{
	struct client *c = data;

	if (!c)
		return;
	c->bug_report = NULL;
	if (err)
		client_send_error(c, STATUS(FAILED), err->text);
}

/* For a bug report while this host's clusterd is down. */
static int send_host_files(struct client *c, Gantry__HostFilesRequest *request, struct err *err)
{
	const struct report_program_options options = {.host = request,
						       .secrets_of = c->host->goals,
						       .conn = c->conn,
						       .on_part = send_host_files_part,
						       .on_end = on_host_files_end,
						       .data = c};
	unsigned running = 0;

	for (const struct client *other = c->host->clients; other; other = other->next)
		running += other->bug_report != NULL;
	if (c->bug_report || running >= LIMIT_BUG_REPORT_JOBS)
		return err_set_status(err, EBUSY, STATUS(RETRY), "host %s is collecting other reports: try again",
				      c->host->conf.name);
	return report_program_start(c->host->loop, &options, &c->bug_report, err);
}

static void on_agent_message(struct client *c, Gantry__AgentMessage *message)
{
	struct err err;
	int rc = 0;

	if (c->remote && message->body_case != BODY(HELLO) && (!is_client_cluster_host(c) || is_client_worker(c))) {
		reject_non_member_client(c);
		return;
	}
	switch (message->body_case) {
	case BODY(HELLO):
		handle_agent_client_hello(c, message->hello);
		break;
	case BODY(CONSOLE_OPEN):
		rc = open_console_or_display(c, message->console_open, &err);
		break;
	case BODY(CONSOLE_DATA):
		if (c->vnc)
			vnc_relay_client_input(c, message->console_data->data.data, message->console_data->data.len);
		else
			console_handle_client_input(c, message->console_data->data.data,
						    message->console_data->data.len);
		break;
	case BODY(CONSOLE_CLOSE):
		console_detach_client(c);
		vnc_relay_detach_client(c);
		break;
	case BODY(DOMAIN_ACT):
		rc = admit_viewer(c, message->domain_act->domain, &err)
			     ?: guest_command_begin(c, message->domain_act, &err);
		break;
	case BODY(DOMAIN_ACT_MORE):
		guest_command_send_chunk_to_client(c);
		break;
	case BODY(MIGRATION_CHECK):
		rc = migration_facts_run_precheck(c, message->migration_check, &err);
		break;
	case BODY(IMAGE_READ):
		rc = image_task_inspect_saved_image(c, message->image_read, &err);
		break;
	case BODY(POOL_CHECK):
		rc = pool_task_probe_pool(c, message->pool_check, &err);
		break;
	case BODY(NETWORK_CHECK):
		rc = network_task_probe_network(c, message->network_check, &err);
		break;
	case BODY(FIREWALL_REQUEST):
		domain_firewall_query_flows(c, message->firewall_request);
		break;
	case BODY(HOST_FILES):
		rc = send_host_files(c, message->host_files, &err);
		break;
	default:
		on_clusterd_message(c, message);
	}
	if (rc < 0)
		client_send_error(c, (Gantry__Status)err_exit_status(&err, rc), err.text);
}

/* Returns 0 if the channel was taken over or is kept waiting. */
static int accept_migration_channel(struct client *c, struct err *err)
{
	/* The source's goals may be newer than those of this host. */
	int rc = is_client_cluster_host(c) || is_client_from_other_cluster(c)
			 ? migration_host_accept_channel(c->host, c->conn, c->hello, err)
			 : 1;

	if (rc == 0) {
		/* The engine has set its own callbacks: on_close is not called here any more. */
		c->conn = NULL;
		free_agent_client(c);
	}
	return rc;
}

/* A refused channel is closing: it is not offered to an engine again. */
static void refuse_migration_channel(struct client *c, const char *why)
{
	c->hello_until_ms = 0;
	rpc_conn_close(c->conn, why);
}

/* Counts the waiting channels of the same kind, so that strangers do not take the places of the cluster's hosts. */
static size_t count_waiting_migration_channels(const struct client *like)
{
	size_t n = 0;

	for (struct client *c = like->host->clients; c; c = c->next)
		n += c->hello && is_client_from_other_cluster(c) == is_client_from_other_cluster(like);
	return n;
}

/* c may be freed afterwards. */
static void accept_bandwidth_probe(struct client *c)
{
	if (!is_client_cluster_host(c)) {
		refuse_migration_channel(c, "the bandwidth is measured for hosts of the cluster only");
		return;
	}
	bandwidth_probe_receive(c->host->loop, TAKE_PTR(c->conn));
	free_agent_client(c);
}

/* c may be freed afterwards. */
static void on_migration_message(struct client *c, const struct frame *frame)
{
	Gantry__MigrationMessage *message =
		pb_unpack(&gantry__migration_message__descriptor, frame->len, frame->payload);
	struct err err;

	if (message && message->body_case == GANTRY__MIGRATION_MESSAGE__BODY_PROBE && !c->hello) {
		accept_bandwidth_probe(c);
	} else if (!message || message->body_case != GANTRY__MIGRATION_MESSAGE__BODY_HELLO || c->hello) {
		refuse_migration_channel(c, "a migration channel begins with its hello and waits for the answer");
	} else if (count_waiting_migration_channels(c) >= LIMIT_AGENT_CHANNELS_HELD) {
		refuse_migration_channel(c, "too many migration channels are waiting here; try again");
	} else {
		c->hello = TAKE_PTR(message->hello);
		message->body_case = GANTRY__MIGRATION_MESSAGE__BODY__NOT_SET;
		c->hello_until_ms = host_now_ms(c->host) + CHANNEL_HELD_MS;
		if (accept_migration_channel(c, &err) < 0)
			refuse_migration_channel(c, err.text);
	}
	if (message)
		gantry__migration_message__free_unpacked(message, NULL);
}

void agent_clients_retry_migration_channels(struct agent *a)
{
	struct err err;

	for (struct client *c = a->host.clients, *next; c; c = next) {
		next = c->next;
		if (!c->hello || !c->conn || c->hello_until_ms == 0)
			continue;
		int rc = accept_migration_channel(c, &err);
		if (rc > 0 && host_now_ms(&a->host) >= c->hello_until_ms)
			rc = err_set(&err, ENOENT, "host '%s' has no such migration task", a->host.conf.name);
		if (rc < 0)
			refuse_migration_channel(c, err.text);
	}
}

static void agent_clients_on_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct client *c = data;
	Gantry__AgentMessage *message;

	if (frame->kind == FRAME_MIGRATION && c->remote) {
		on_migration_message(c, frame);
		return;
	}
	if (frame->kind != FRAME_AGENT || is_client_from_other_cluster(c)) {
		rpc_conn_close(conn, "this kind of frame is not valid here");
		return;
	}
	message = pb_unpack_bounded(&gantry__agent_message__descriptor, frame->len, frame->payload);
	/* Goals are excepted: a domain with such texts is refused alone. */
	if (!message || (message->body_case != BODY(GOALS) && !pb_strings_are_utf8(message))) {
		rpc_conn_close(conn, "the frame holds no AgentMessage, or texts that are not UTF-8");
		if (message)
			gantry__agent_message__free_unpacked(message, NULL);
		return;
	}
	on_agent_message(c, message);
	gantry__agent_message__free_unpacked(message, NULL);
}

static bool has_other_clusterd_client(const struct client *gone)
{
	for (const struct client *c = gone->host->clients; c; c = c->next)
		if (c != gone && c->wants_reports)
			return true;
	return false;
}

/* Other hosts test their links by connections that they reset at once (lib/rpc/link_monitor.h). */
static bool is_link_probe(const struct client *c, int rc)
{
	return rc == -ECONNRESET && is_client_from_other_cluster(c);
}

static void agent_clients_on_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct client *c = data;

	if (c->wants_reports)
		log_warning("clusterd has disconnected%s%s; the domains continue with the goals in force",
			    rc < 0 ? ": " : "", rc < 0 ? err->text : "");
	else if (rc < 0 && !is_link_probe(c, rc))
		log_info("a client was disconnected: %s", err->text);
	if (c->wants_reports)
		selffence_set_clusterd_present(&agent_containing_host(c->host)->selffence, has_other_clusterd_client(c),
					       clock_boot_ms());
	c->host->quorate &= !c->wants_reports;
	c->conn = NULL;
	free_agent_client(c);
}

static void agent_clients_on_drain(struct rpc_conn *conn, void *data)
{
	struct client *c = data;

	vnc_relay_client_drained(c);
	if (c->bug_report)
		report_program_resume(c->bug_report);
}

static void agent_clients_on_open(struct rpc_conn *conn, void *data)
{
	const struct client *c = data;

	if (is_client_from_other_cluster(c) && !accepts_cross_cluster_migration(c->host))
		rpc_conn_abort(conn, "this host requires a certificate of its cluster");
}

static const struct rpc_callbacks client_callbacks = {
	.on_open = agent_clients_on_open,
	.on_frame = agent_clients_on_frame,
	.on_drain = agent_clients_on_drain,
	.on_close = agent_clients_on_close,
};

static void agent_clients_add(struct agent *a, struct rpc_conn *conn, bool remote)
{
	struct client *c = mem_alloc(sizeof(*c));

	c->host = &a->host;
	c->conn = conn;
	c->remote = remote;
	c->next = a->host.clients;
	a->host.clients = c;
	a->n_clients++;
	rpc_conn_set_callbacks(conn, &client_callbacks, c);
}

static void on_local_agent_connection(struct rpc_conn *conn, void *data)
{
	agent_clients_add(data, conn, false);
}

static void on_remote_agent_connection(struct rpc_conn *conn, void *data)
{
	agent_clients_add(data, conn, true);
}

int agent_clients_listen_unix(struct agent *a, struct err *err)
{
	return rpc_listen_unix(a->host.loop, PATH_AGENT_SOCKET, 1u << FRAME_AGENT, on_local_agent_connection, a,
			       &a->local, err);
}

static bool is_address_among(char *const *addresses, size_t n, const char *ip)
{
	for (size_t i = 0; i < n; i++)
		if (ip_prefix_contains(addresses[i], ip))
			return true;
	return false;
}

/* Without a configured list the hosts of the cluster are allowed, with all their addresses: the kernel chooses the
 * source of a connection, which need not be the address of a link. As long as the goals name no other host, or if other
 * clusters may send domains, the certificates and tokens alone decide. */
static bool agent_clients_is_ip_allowed(const struct agent *a, const char *ip)
{
	const struct hostconf *conf = &a->host.conf;
	const Gantry__AgentGoals *goals = a->host.goals;

	if (ip_prefix_contains(conf->address, ip) || ip_prefix_contains(conf->migration_address, ip))
		return true;
	if (conf->migration_hosts_allow_count)
		return is_address_among(conf->migration_hosts_allow, conf->migration_hosts_allow_count, ip);
	if (!goals || !goals->n_peers || !goals->infrastructure || accepts_cross_cluster_migration(&a->host))
		return true;
	return is_address_among(goals->infrastructure->hosts, goals->infrastructure->n_hosts, ip);
}

static bool agent_clients_admit_ip(void *data, const char *ip)
{
	struct agent *a = data;
	uint64_t now = host_now_ms(&a->host);

	if (agent_clients_is_ip_allowed(a, ip))
		return true;
	if (a->refusal_logged_ms == 0 || now - a->refusal_logged_ms >= REFUSAL_LOG_INTERVAL_MS) {
		log_warning("%s tried to connect and was refused: it is %s; see migration_hosts_allow in %s", ip,
			    a->host.conf.migration_hosts_allow_count ? "not in the list" : "not a host of the cluster",
			    PATH_HOST_CONFIG);
		a->refusal_logged_ms = now;
	}
	return false;
}

static int open_remote_listener(struct agent *a, const char *addresses, struct err *err)
{
	static const uint32_t kinds =
		1u << FRAME_AGENT | 1u << FRAME_MIGRATION | 1u << FRAME_DATA; /* DATA: only bandwidth probes send it */
	int rc = a->host.tls ? 0 : tls_context_load(PATH_PKI_CA, PATH_PKI_CERT, PATH_PKI_KEY, &a->host.tls, err);

	if (rc == 0)
		rc = rpc_listen_tls(a->host.loop, addresses, PORT_MIGRATION, a->host.tls, false, kinds,
				    on_remote_agent_connection, a, &a->remote, err);
	if (rc == 0)
		rpc_listener_set_ip_filter(a->remote, agent_clients_admit_ip);
	return rc;
}

static char *remote_listener_addresses(const struct host *h)
{
	_cleanup_free_ char *links = host_link_addresses(h);

	return address_list_new(links, &h->conf.migration_address, 1);
}

void agent_clients_listen_remote(struct agent *a)
{
	_cleanup_free_ char *addresses = remote_listener_addresses(&a->host);
	bool changed = strcmp(addresses, a->listens_on ?: "") != 0;
	struct err err;
	int rc;

	if (a->stopping || (!changed && host_now_ms(&a->host) < a->listen_due_ms))
		return;
	a->listen_due_ms = host_now_ms(&a->host) + TLS_AGAIN_MS;
	rc = a->remote ? 0 : open_remote_listener(a, addresses, &err);
	rc = rc ?: rpc_listener_set_addresses(a->remote, addresses, &err);
	if (rc == 0 && (changed || host_condition_is_set(&a->host, CONDITION(HOST_MIGRATION_PORT_UNAVAILABLE))))
		log_notice("listening for migrations at %s port %d", addresses, PORT_MIGRATION);
	host_condition_set(&a->host, CONDITION(HOST_MIGRATION_PORT_UNAVAILABLE), rc < 0 ? err.text : NULL);
	str_set(&a->listens_on, addresses);
}

void agent_clients_close(struct agent *a)
{
	if (a->local)
		rpc_listener_close(a->local);
	if (a->remote)
		rpc_listener_close(a->remote);
	a->local = a->remote = NULL;
	for (struct client *c = a->host.clients; c; c = c->next)
		if (c->conn)
			rpc_conn_close(c->conn, NULL);
}
