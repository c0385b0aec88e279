#include "clusterd/daemon/daemon_subsystems.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <time.h>

#include "clusterd/daemon/jobs/log_cleaner.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/derived.h"
#include "clusterd/core/manager/whatif.h"
#include "clusterd/daemon/agent_link.h"
#include "clusterd/daemon/api/api.h"
#include "clusterd/daemon/audit/audit_peers.h"
#include "clusterd/daemon/jobs/backup_controller.h"
#include "clusterd/daemon/jobs/cert_controller.h"
#include "clusterd/daemon/jobs/repo_syncer.h"
#include "clusterd/daemon/cluster_node.h"
#include "clusterd/daemon/jobs/fence_monitor.h"
#include "clusterd/daemon/jobs/link_controller.h"
#include "clusterd/daemon/jobs/notify_controller.h"
#include "clusterd/daemon/jobs/peer_controller.h"
#include "clusterd/daemon/jobs/restore_tester.h"
#include "clusterd/daemon/corosync/quorum_link.h"
#include "clusterd/daemon/jobs/role_controller.h"
#include "clusterd/daemon/jobs/selftest_runner.h"
#include "clusterd/daemon/usage/usage_sync.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/cluster/host/node_ids.h"
#include "lib/rpc/address_list.h"
#include "lib/rpc/ctl_send.h"
#include "lib/pb/pb.h"

#define POLL_MS 1000
#define RESUME_FREE_BYTES (16u << 20)
#define CLEAN_LOGS_MS 5000
#define RESUME_POLLS 5
#define RELOAD_TAKES_MS 15000 /* until corosync has read the new hosts and was queried again */

struct daemon_parts {
	uv_loop_t *loop;
	const struct hostconf *conf;
	struct cluster_node *node;
	struct agent_link *agent;
	struct quorum_link *quorum; /* NULL on a worker */
	struct role_controller *role;
	struct link_controller *links;
	struct usage_store *usage_store;
	struct usage_sync *usage;
	uint64_t cleaned_index, cleaned_ms; /* of the last log_cleaner_run() */
	struct api *api;
	struct audit_log *audit;
	struct audit_peers *audit_peers;
	struct backup_controller *controller;
	struct restore_tester *restore_tester;
	struct selftest_runner *selftest;
	struct fence_monitor *fence_monitor;
	struct repo_syncer *syncer;
	struct notify_controller *notices;
	struct peer_controller *peers;
	struct cert_controller *certificates;
	void (*restart)(void *data);
	void *restart_data;
	unsigned polls_with_space;
	uv_timer_t poll;
	bool logged_tls;
	char *listens_on;
	size_t n_hosts;
	uint64_t layout; /* model_layout_version() when they were counted */
	uint64_t hosts_changed_ms;
	unsigned open_parts;
	void (*on_stopped)(void *data);
	void *stopped_data;
};

/* ---- the API's access to the cluster */

static const struct model *ops_get_cluster_model(void *data)
{
	return cluster_node_model(((struct daemon_parts *)data)->node);
}

static const struct soft_state *ops_host_reports(void *data)
{
	return cluster_node_host_reports(((struct daemon_parts *)data)->node);
}

static bool ops_subscribe_host_reports(void *data)
{
	return cluster_node_subscribe_host_reports(((struct daemon_parts *)data)->node);
}

static bool ops_upstream_host_of_worker(void *data, uint32_t *ret)
{
	const struct node *core = cluster_node_state_machine(((struct daemon_parts *)data)->node);

	*ret = node_upstream_member(core);
	return node_is_worker(core);
}

static bool ops_is_model_current(void *data)
{
	return node_is_caught_up(cluster_node_state_machine(((struct daemon_parts *)data)->node));
}

static size_t ops_corosync_ring(void *data, uint32_t *ret)
{
	return cluster_node_ring(((struct daemon_parts *)data)->node, ret);
}

static void ops_propose_command(void *data, Gantry__Command *command, proposal_cb cb, void *cb_data)
{
	cluster_node_propose(((struct daemon_parts *)data)->node, command, cb, cb_data);
}

static bool ops_is_host_expelled(void *data, const Gantry__CtlMembershipCheck *request, struct buf *why)
{
	return node_is_host_expelled(cluster_node_state_machine(((struct daemon_parts *)data)->node), request, why);
}

static bool ops_is_host_demoted(void *data, const Gantry__CtlMembershipCheck *request)
{
	return node_is_host_demoted(cluster_node_state_machine(((struct daemon_parts *)data)->node), request);
}

static const Gantry__Host *ops_nth_known_cluster_member(void *data, size_t i)
{
	return node_upstream_candidate_at(cluster_node_state_machine(((struct daemon_parts *)data)->node), i);
}

static void ops_recover_quorum(void *data, char *const *hosts, size_t n, proposal_cb cb, void *cb_data)
{
	cluster_node_recover_quorum(((struct daemon_parts *)data)->node, hosts, n, cb, cb_data);
}

static int ops_simulate_host_failure(void *data, char *const *failed, size_t n, Gantry__CtlPlan **ret, struct err *err)
{
	return whatif_fail_hosts_at_time(cluster_node_model(((struct daemon_parts *)data)->node),
					 (uint64_t)time(NULL) * 1000, failed, n, ret, err);
}

static char *ops_usage_history_gap_reason(void *data)
{
	return usage_sync_missing_data_reason(((struct daemon_parts *)data)->usage);
}

static Gantry__MemberInfo *build_cluster_member_status(const struct clog_status *st, const Gantry__Host *host)
{
	Gantry__MemberInfo *m = PB_NEW(Gantry__MemberInfo, gantry__member_info__init);

	m->node_id = host->node_id;
	pb_set_string(&m->name, host->name);
	pb_set_string(&m->address, host->address);
	m->member = node_ids_contain(st->members, st->n_members, host->node_id);
	m->synced = node_ids_contain(st->synced, st->n_synced, host->node_id);
	m->voter = node_ids_contain(st->voters, st->n_voters, host->node_id);
	m->leader = st->leader == host->node_id;
	return m;
}

/* Returns how many hosts corosync.conf should contain. */
static size_t count_corosync_hosts(const Gantry__ClusterModel *s)
{
	size_t n = 0;

	for (size_t i = 0; i < s->n_hosts; i++)
		n += derived_is_corosync_member(s->hosts[i]);
	return n;
}

/* Returns whether corosync expects other votes than those of the cluster's hosts. A quorum device adds any number. */
static bool expected_votes_differ(const struct quorum_info *info, size_t n_hosts)
{
	if (!info->known || !n_hosts)
		return false;
	return info->device_configured ? info->expected_votes < n_hosts : info->expected_votes != n_hosts;
}

static void ops_adopt_host_connection(void *data, uint32_t node_id, bool worker, struct rpc_conn *conn)
{
	cluster_node_adopt_connection(((struct daemon_parts *)data)->node, node_id, worker, conn);
}

/* Lists the members, and only counts the workers, of which there may be a thousand. */
static void add_hosts_to_cluster_status(Gantry__CtlStatus *status, const struct node *node,
					const struct clog_status *st)
{
	const Gantry__ClusterModel *s = node_model(node)->state;
	const Gantry__Host *followed = model_host_by_node_id(node_model(node), node_upstream_member(node));

	status->worker = node_is_worker(node);
	if (followed)
		pb_set_string(&status->follows, followed->name);
	for (size_t i = 0; i < s->n_hosts; i++) {
		const Gantry__Host *h = s->hosts[i];

		status->workers += h->worker;
		status->workers_online += h->worker && h->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE;
		if (!h->worker)
			PB_APPEND(status, members, build_cluster_member_status(st, h));
	}
	for (size_t i = 0; i < status->n_members; i++)
		status->votes += status->members[i]->voter && status->members[i]->member;
}

static Gantry__CtlStatus *ops_cluster_status(void *data)
{
	struct daemon_parts *parts = data;
	const Gantry__ClusterModel *s = cluster_node_model(parts->node)->state;
	Gantry__CtlStatus *status = PB_NEW(Gantry__CtlStatus, gantry__ctl_status__init);
	struct quorum_info corosync = parts->quorum ? quorum_link_info(parts->quorum) : (struct quorum_info){0};
	struct clog_status st;
	struct buf text = {0};

	node_clog_status(cluster_node_state_machine(parts->node), &st);
	node_state_text(cluster_node_state_machine(parts->node), &text);
	if (expected_votes_differ(&corosync, count_corosync_hosts(s)) &&
	    uv_now(parts->loop) - parts->hosts_changed_ms > RELOAD_TAKES_MS)
		buf_printf(&text,
			   " (corosync expects %u votes, the cluster has %zu members: it has not read its new "
			   "configuration)",
			   corosync.expected_votes, count_corosync_hosts(s));
	if (link_controller_missing_address(parts->links))
		buf_printf(&text, " (no interface of this host has its address %s: see 'clusterctl help host link')",
			   link_controller_missing_address(parts->links));
	pb_set_string(&status->cluster_name, s->cluster_name);
	pb_set_string(&status->cluster_uuid, s->cluster_uuid);
	pb_set_string(&status->host, parts->conf->name);
	pb_set_string(&status->version, GANTRY_VERSION);
	pb_set_string(&status->log_state, buf_str(&text));
	pb_set_string(&status->faults, node_invariant_violations(cluster_node_state_machine(parts->node)));
	pb_set_string(&status->release,
		      feature_level_first_release(model_feature_level(cluster_node_model(parts->node))));
	text.len = 0;
	if (s->n_hosts && model_feature_level(cluster_node_model(parts->node)) < feature_level_newest_supported())
		pb_set_string(&status->held_back, node_list_hosts_below_level(cluster_node_state_machine(parts->node),
									      feature_level_newest_supported(), &text));
	status->quorate = node_is_caught_up(cluster_node_state_machine(parts->node));
	status->out = node_is_expelled(cluster_node_state_machine(parts->node));
	status->guests_end =
		node_agent_will_self_fence(cluster_node_state_machine(parts->node), &status->guests_end_ms);
	status->epoch = st.epoch;
	status->commit_index = st.commit_index;
	status->applied_index = s->applied_index;
	status->agent_connected = agent_link_is_connected(parts->agent);
	status->quorum = (uint32_t)st.quorum;
	status->current_ms = node_last_in_sync_ms(cluster_node_state_machine(parts->node));
	add_hosts_to_cluster_status(status, cluster_node_state_machine(parts->node), &st);
	buf_free(&text);
	return status;
}

/* ---- listening */

/* Without a quorum the state may be missing or outdated, so the address that host.yaml had at the start counts, too. */
static char *own_listen_addresses(const struct daemon_parts *parts)
{
	const Gantry__Host *own = model_host(cluster_node_model(parts->node), parts->conf->name);
	bool current = own && own->n_links && node_is_caught_up(cluster_node_state_machine(parts->node));

	return address_list_new(current ? "" : parts->conf->address, own ? own->links : NULL, own ? own->n_links : 0);
}

static int open_api_tls_listener(struct daemon_parts *parts, const char *addresses, struct err *err)
{
	struct tls_context *tls = NULL;
	int rc = tls_context_load(PATH_PKI_CA, PATH_PKI_CERT, PATH_PKI_KEY, &tls, err);

	rc = rc ?: api_listen_tls(parts->api, addresses, PORT_CTL, tls, err);
	if (rc < 0)
		tls_context_free(tls);
	return rc;
}

/* The certificates and the addresses may not exist yet when clusterd starts, and the links may change. */
static void listen_api_tls(struct daemon_parts *parts)
{
	_cleanup_free_ char *addresses = own_listen_addresses(parts);
	struct err err = {0};
	int rc = api_port(parts->api) ? 0 : open_api_tls_listener(parts, addresses, &err);

	rc = rc ?: api_set_tls_addresses(parts->api, addresses, &err);
	if (rc < 0 && !parts->logged_tls)
		log_warning("not reachable over the network yet: %s", err.text);
	if (rc == 0 && (parts->logged_tls || strcmp(addresses, parts->listens_on ?: "") != 0))
		log_notice("listening on %s port %d", addresses, PORT_CTL);
	cluster_node_observe_condition(parts->node, CONDITION(HOST_API_PORT_UNAVAILABLE), rc < 0 ? err.text : NULL);
	parts->logged_tls = rc < 0;
	str_set(&parts->listens_on, addresses);
}

/* Unlike a failed sync, a write that found no space leaves no doubt about what is on the disk. */
static void restart_if_log_has_space_again(struct daemon_parts *parts)
{
	struct statvfs disk;
	bool has_space = cluster_node_stopped_for_full_disk(parts->node) && statvfs(PATH_STATE, &disk) == 0 &&
			 (uint64_t)disk.f_bavail * disk.f_frsize >= RESUME_FREE_BYTES;

	parts->polls_with_space = has_space ? parts->polls_with_space + 1 : 0;
	if (parts->polls_with_space != RESUME_POLLS)
		return;
	log_notice(PATH_STATE " has space again: the log is opened anew");
	parts->restart(parts->restart_data);
}

static void clean_logs_after_changes(struct daemon_parts *parts)
{
	const struct model *m = cluster_node_model(parts->node);

	if (parts->cleaned_index == m->state->applied_index ||
	    uv_now(parts->loop) < parts->cleaned_ms + CLEAN_LOGS_MS ||
	    !node_is_caught_up(cluster_node_state_machine(parts->node)))
		return;
	parts->cleaned_index = m->state->applied_index;
	parts->cleaned_ms = uv_now(parts->loop);
	log_cleaner_run(m);
}

static void on_daemon_poll_timer(uv_timer_t *timer)
{
	uv_timer_start(timer, on_daemon_poll_timer, POLL_MS, 0);
	listen_api_tls(timer->data);
	clean_logs_after_changes(timer->data);
	restart_if_log_has_space_again(timer->data);
}

static void on_model_changed(void *data)
{
	struct daemon_parts *parts = data;
	const struct model *m = cluster_node_model(parts->node);
	size_t n_hosts = parts->layout && parts->layout == model_layout_version(m) ? parts->n_hosts
										   : count_corosync_hosts(m->state);

	parts->layout = model_layout_version(m);
	if (n_hosts != parts->n_hosts) {
		parts->n_hosts = n_hosts;
		parts->hosts_changed_ms = uv_now(parts->loop);
	}
	cert_controller_model_changed(parts->certificates);
	api_model_changed(parts->api);
}

static void on_host_reports_changed(void *data)
{
	api_host_reports_changed(((struct daemon_parts *)data)->api);
}

static void pass_members_to_usage_sync(void *data)
{
	usage_sync_update_members(((struct daemon_parts *)data)->usage);
}

static void pass_gossip_to_usage_sync(void *data, uint32_t node_id, uint32_t kind, const uint8_t *bytes, size_t len)
{
	if (kind == SOFT_KIND_USAGE)
		usage_sync_on_gossip(((struct daemon_parts *)data)->usage, node_id, bytes, len);
}

static void on_quorum_info(void *data, const struct quorum_info *info)
{
	struct daemon_parts *parts = data;

	cluster_node_on_votequorum_state(parts->node, info);
	agent_link_set_quorum(parts->agent, info);
}

/* ---- beginning and end */

static int start_api(struct daemon_parts *parts, struct err *err)
{
	static const struct api_ops ops = {.model = ops_get_cluster_model,
					   .soft = ops_host_reports,
					   .want_soft = ops_subscribe_host_reports,
					   .member = ops_upstream_host_of_worker,
					   .is_current = ops_is_model_current,
					   .ring = ops_corosync_ring,
					   .status = ops_cluster_status,
					   .propose = ops_propose_command,
					   .place_of = ops_is_host_expelled,
					   .demoted = ops_is_host_demoted,
					   .known_member = ops_nth_known_cluster_member,
					   .recover = ops_recover_quorum,
					   .usage_note = ops_usage_history_gap_reason,
					   .take_link = ops_adopt_host_connection,
					   .what_if = ops_simulate_host_failure};
	struct cluster_node_listener listener = {.on_model = on_model_changed,
						 .on_membership = pass_members_to_usage_sync,
						 .on_soft = on_host_reports_changed,
						 .on_gossip = pass_gossip_to_usage_sync,
						 .data = parts};
	struct api_config config = {.host = parts->conf->name,
				    .worker = node_is_worker(cluster_node_state_machine(parts->node)),
				    .no_kvm = parts->conf->accel && strcmp(parts->conf->accel, "tcg") == 0,
				    .usage = parts->usage_store,
				    .agent_socket = PATH_AGENT_SOCKET,
				    .agent_port = PORT_MIGRATION,
				    .port = PORT_CTL,
				    .audit = parts->audit,
				    .audit_peers = parts->audit_peers,
				    .ca_cert = PATH_PKI_CA,
				    .ca_key = PATH_PKI_CA_KEY,
				    .console_cert = PATH_PKI_CONSOLE,
				    .corosync_conf = PATH_COROSYNC_CONF,
				    .corosync_authkey = PATH_COROSYNC_AUTHKEY,
				    .transfers = PATH_TRANSFERS,
				    .transfer_idle_ms = LIMIT_TRANSFER_IDLE_MS,
				    .tokens = PATH_STATE "/join-tokens",
				    .httpd_uid = ctl_httpd_uid()};
	int rc;

	parts->api = api_new(parts->loop, &config, &ops, parts);
	agent_link_set_api(parts->agent, parts->api);
	cluster_node_add_listener(parts->node, &listener);
	rc = api_listen_unix(parts->api, PATH_CTL_SOCKET, err);
	if (rc == 0)
		on_daemon_poll_timer(&parts->poll);
	return rc;
}

int daemon_subsystems_start(uv_loop_t *loop, const struct hostconf *conf, void (*restart)(void *data), void *data,
			    struct daemon_parts **ret, struct err *err)
{
	struct daemon_parts *parts = mem_alloc(sizeof(*parts));
	struct cluster_node_options options = {.host = conf->name,
					       .address = conf->address,
					       .db_path = PATH_CLUSTER_DB,
					       .corosync_path = PATH_COROSYNC_CONF};
	const struct audit_log_options audit = {.host = conf->name, .path = PATH_AUDIT_DB, .syslog = PATH_SYSLOG};
	struct worker_file worker;
	int rc = role_load_worker_and_purge_member_files(&worker, err);

	options.worker = worker.node_id ? &worker : NULL;
	options.audit = parts->audit = audit_log_new(loop, &audit);
	if (rc == 0)
		rc = cluster_node_new(loop, &options, &parts->node, err);
	worker_config_free(&worker);
	if (rc < 0) {
		audit_log_close(parts->audit, free, parts);
		return rc;
	}
	parts->loop = loop;
	parts->conf = conf;
	parts->restart = restart;
	parts->restart_data = data;
	uv_timer_init(loop, &parts->poll);
	parts->poll.data = parts;
	parts->audit_peers = audit_peers_new(loop, parts->node, parts->audit);
	parts->syncer = repo_syncer_new(loop, parts->node);
	parts->usage_store = usage_store_new(loop, PATH_USAGE_DB, LIMIT_USAGE_FREE_BYTES);
	parts->usage = usage_sync_new(loop, parts->node, parts->usage_store);
	parts->role = role_controller_new(loop, parts->node, restart, data);
	parts->links = link_controller_new(loop, parts->node, conf);
	parts->agent = agent_link_new(loop, PATH_AGENT_SOCKET, parts->node, parts->syncer, parts->usage, parts->role);
	if (!options.worker)
		parts->quorum = quorum_link_new(loop, on_quorum_info, parts);
	parts->controller = backup_controller_new(loop, parts->node);
	parts->restore_tester = restore_tester_new(loop, parts->node);
	parts->selftest = selftest_runner_new(loop, parts->node);
	parts->fence_monitor = fence_monitor_new(loop, parts->node);
	parts->notices = notify_controller_new(loop, parts->node);
	parts->certificates = cert_controller_new(loop, parts->node);
	parts->peers = peer_controller_new(loop, parts->node);
	*ret = parts;
	/* If this fails, the caller has to call daemon_subsystems_stop(). */
	return start_api(parts, err);
}

static void on_all_subsystems_stopped(void *data)
{
	struct daemon_parts *parts = data;
	void (*on_stopped)(void *) = parts->on_stopped;
	void *stopped_data = parts->stopped_data;

	audit_peers_free(parts->audit_peers);
	usage_sync_free(parts->usage);
	usage_store_free(parts->usage_store);
	backup_controller_free(parts->controller);
	repo_syncer_free(parts->syncer);
	restore_tester_free(parts->restore_tester);
	selftest_runner_free(parts->selftest);
	fence_monitor_free(parts->fence_monitor);
	notify_controller_free(parts->notices);
	cert_controller_free(parts->certificates);
	peer_controller_free(parts->peers);
	role_controller_free(parts->role);
	link_controller_free(parts->links);
	cluster_node_free(parts->node);
	free(parts->listens_on);
	free(parts);
	on_stopped(stopped_data);
}

/* The audit log ends last, because the other parts still add entries. */
static void on_subsystem_stopped(void *data)
{
	struct daemon_parts *parts = data;

	if (--parts->open_parts == 0)
		audit_log_close(parts->audit, on_all_subsystems_stopped, parts);
}

static void on_usage_sync_stopped(void *data)
{
	usage_store_close(((struct daemon_parts *)data)->usage_store, on_subsystem_stopped, data);
}

static void on_daemon_poll_timer_closed(uv_handle_t *handle)
{
	on_subsystem_stopped(handle->data);
}

void daemon_subsystems_stop(struct daemon_parts *parts, void (*on_stopped)(void *data), void *data)
{
	parts->on_stopped = on_stopped;
	parts->stopped_data = data;
	parts->open_parts = 15;
	audit_peers_close(parts->audit_peers, on_subsystem_stopped, parts);
	usage_sync_close(parts->usage, on_usage_sync_stopped, parts);
	uv_close((uv_handle_t *)&parts->poll, on_daemon_poll_timer_closed);
	api_close(parts->api, on_subsystem_stopped, parts);
	agent_link_close(parts->agent);
	if (parts->quorum)
		quorum_link_close(parts->quorum);
	role_controller_close(parts->role, on_subsystem_stopped, parts);
	link_controller_close(parts->links, on_subsystem_stopped, parts);
	backup_controller_close(parts->controller, on_subsystem_stopped, parts);
	repo_syncer_close(parts->syncer, on_subsystem_stopped, parts);
	restore_tester_close(parts->restore_tester, on_subsystem_stopped, parts);
	selftest_runner_close(parts->selftest, on_subsystem_stopped, parts);
	fence_monitor_close(parts->fence_monitor, on_subsystem_stopped, parts);
	notify_controller_close(parts->notices, on_subsystem_stopped, parts);
	cert_controller_close(parts->certificates, on_subsystem_stopped, parts);
	peer_controller_close(parts->peers, on_subsystem_stopped, parts);
	/* The parts end in any order. So the node calls none of them from now on, and is freed after the last one. */
	cluster_node_close(parts->node, on_subsystem_stopped, parts);
}
