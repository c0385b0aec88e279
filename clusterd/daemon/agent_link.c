#include "clusterd/daemon/agent_link.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/model/domains/placement.h"
#include "clusterd/daemon/api/api.h"
#include "clusterd/daemon/jobs/repo_syncer.h"
#include "clusterd/daemon/goals_sender.h"
#include "clusterd/daemon/jobs/role_controller.h"
#include "clusterd/daemon/soft_pace.h"
#include "clusterd/daemon/usage/usage_sync.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/deadlines.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/cluster/condition.h"
#include "lib/pb/pb.h"
#include "lib/rpc/rpc.h"

struct agent_link {
	uv_loop_t *loop;
	struct cluster_node *node;
	char *path;
	struct rpc_conn *conn;
	bool open, closing, logged_why;
	bool left; /* this member has left the cluster; the agent keeps its domains running */
	uv_timer_t retry, gossip;
	unsigned handles;
	struct quorum_info quorum;
	struct goals_sender goals;
	struct soft_pace pace;
	const struct repo_syncer *syncer;
	const struct api *api;
	struct usage_sync *usage;
	struct role_controller *role;
};

bool agent_link_is_connected(const struct agent_link *al)
{
	return al->open && node_is_agent_reporting(cluster_node_state_machine(al->node));
}

/* ---- messages to the agent */

static int send_to_agent(struct agent_link *al, Gantry__AgentMessage *m)
{
	return rpc_send_message(al->conn, FRAME_AGENT, &m->base);
}

static void queue_goals_for_agent(void *data, const Gantry__AgentGoals *goals)
{
	struct agent_link *al = data;

	if (al->open)
		goals_sender_enqueue(&al->goals, goals, uv_now(al->loop));
}

static void forward_quorum_to_agent(void *data, bool quorate, uint64_t epoch)
{
	struct agent_link *al = data;
	Gantry__AgentMessage m = GANTRY__AGENT_MESSAGE__INIT;
	Gantry__AgentQuorum quorum = GANTRY__AGENT_QUORUM__INIT;

	if (!al->open)
		return;
	quorum.quorate = quorate;
	quorum.epoch = epoch;
	m.body_case = GANTRY__AGENT_MESSAGE__BODY_QUORUM;
	m.quorum = &quorum;
	send_to_agent(al, &m);
}

/* ---- gossip about this host */

void agent_link_set_api(struct agent_link *al, const struct api *api)
{
	al->api = api;
}

void agent_link_set_quorum(struct agent_link *al, const struct quorum_info *info)
{
	al->quorum = *info;
}

/* While all hosts are up, each of them should have the device's vote. A host without it would lose the quorum when
 * half of the hosts fail. */
static const char *quorum_device_failure(const struct quorum_info *info, char *text, size_t size)
{
	if (!info->device_configured || info->device_votes)
		return NULL;
	if (!info->device_runs)
		return "corosync.conf names a quorum device, and corosync-qdevice does not run";
	snprintf(text, size,
		 "it does not have the quorum device's vote: corosync-qnetd%s%s does not respond, or gives the "
		 "vote to other hosts",
		 info->device_server[0] ? " on " : "", info->device_server);
	return text;
}

static void observe_clusterd_conditions(struct agent_link *al)
{
	char text[GOALS_ERROR_CHARS];

	if (al->quorum.known || node_is_worker(cluster_node_state_machine(al->node)))
		cluster_node_observe_condition(al->node, CONDITION(HOST_QUORUM_DEVICE_VOTE_MISSING),
					       al->quorum.known ? quorum_device_failure(&al->quorum, text, sizeof(text))
								: NULL);
	cluster_node_observe_condition(al->node, CONDITION(HOST_GOALS_REFUSED),
				       goals_sender_failure(&al->goals, uv_now(al->loop), text));
	cluster_node_observe_condition(al->node, CONDITION(HOST_ROLE_CHANGE_FAILING),
				       role_controller_failure_reason(al->role));
	cluster_node_observe_condition(al->node, CONDITION(HOST_USAGE_HISTORY_FAILING),
				       usage_sync_store_error(al->usage));
}

static void send_host_gossip(struct agent_link *al, Gantry__HostSoft *soft)
{
	const struct node *core = cluster_node_state_machine(al->node);
	struct buf packed = {0};

	/* The report on thousands of domains is too large: sends only the host's own figures. */
	if (gantry__host_soft__get_packed_size(soft) > LIMIT_CLOG_COMMAND_BYTES - sizeof(uint64_t))
		soft->n_domains = 0;
	/* Without a member the report only reaches this host, and is due again as soon as it has one. */
	if (node_is_worker(core) && node_is_caught_up(core)) {
		soft_pace_pack_host_report_if_due(&al->pace, soft, node_model(core)->state->n_hosts, uv_now(al->loop),
						  &packed);
	} else {
		al->pace = (struct soft_pace){0};
		pb_pack(soft, &packed);
	}
	if (packed.len)
		cluster_node_gossip(al->node, SOFT_KIND_HOST, packed.data, packed.len);
	buf_free(&packed);
}

/* The model has the conditions, and each domain lists its resolved ones, too. The caller frees both arrays. */
static Gantry__DomainReport **borrow_without_conditions(const Gantry__AgentReport *report,
							Gantry__DomainReport **ret_copies)
{
	Gantry__DomainReport **domains = mem_alloc((report->n_domains + 1) * sizeof(*domains));

	*ret_copies = mem_alloc((report->n_domains + 1) * sizeof(**ret_copies));
	for (size_t i = 0; i < report->n_domains; i++) {
		domains[i] = &(*ret_copies)[i];
		*domains[i] = *report->domains[i];
		domains[i]->n_conditions = 0;
	}
	return domains;
}

/* Returns what placement would find free. */
static uint64_t unallocated_memory(const struct agent_link *al)
{
	const struct model *m = cluster_node_model(al->node);
	const Gantry__Host *h = model_host_by_node_id(m, cluster_node_id(al->node));
	uint64_t memory = 0;
	uint32_t vcpus;

	if (h)
		placement_remaining_capacity(m, h, GANTRY__HUGE_PAGES__HUGE_PAGES_NONE, &memory, &vcpus);
	return memory;
}

static void gossip_host_status(struct agent_link *al)
{
	_cleanup_free_ Gantry__DomainReport **domains = NULL, *copies = NULL;
	Gantry__HostSoft soft = GANTRY__HOST_SOFT__INIT;
	const Gantry__AgentReport *report = node_last_agent_report(cluster_node_state_machine(al->node));

	soft.node_id = cluster_node_id(al->node);
	if (!soft.node_id)
		return;
	soft.version = (char *)GANTRY_VERSION;
	soft.clock_ms = clock_wall_ms();
	soft.follows = node_upstream_member(cluster_node_state_machine(al->node));
	if (report) {
		soft.memory_free_bytes = unallocated_memory(al);
		soft.load = report->load;
		soft.domains = domains = borrow_without_conditions(report, &copies);
		soft.n_domains = report->n_domains;
		soft.pools = report->pools;
		soft.n_pools = report->n_pools;
		soft.networks = report->networks;
		soft.n_networks = report->n_networks;
		for (size_t i = 0; i < report->n_migrations; i++)
			if (report->migrations[i]->progress && !report->migrations[i]->incoming)
				PB_APPEND(&soft, progress, report->migrations[i]->progress);
		for (size_t i = 0; i < report->n_images; i++)
			if (report->images[i]->progress)
				PB_APPEND(&soft, progress, report->images[i]->progress);
		for (size_t i = 0; i < report->n_volumes; i++)
			if (report->volumes[i]->progress)
				PB_APPEND(&soft, progress, report->volumes[i]->progress);
	}
	repo_syncer_progress(al->syncer, &soft);
	if (al->api && !al->closing)
		api_import_progress(al->api, &soft);
	send_host_gossip(al, &soft);
	free(soft.progress);
}

static void on_host_gossip_timer(uv_timer_t *timer)
{
	struct agent_link *al = timer->data;
	const Gantry__AgentReport *report = node_last_agent_report(cluster_node_state_machine(al->node));
	bool migrating = report && (report->n_migrations || report->n_images);

	gossip_host_status(al);
	observe_clusterd_conditions(al);
	/* If the agent has refused its goals, sends all of them again. */
	if (al->open && al->goals.refused[0])
		cluster_node_set_agent_connected(al->node, true);
	uv_timer_start(timer, on_host_gossip_timer, migrating ? DEADLINE_GOSSIP_MIGRATION_MS : DEADLINE_GOSSIP_MS, 0);
}

/* ---- the connection */

static void on_agent_link_open(struct rpc_conn *conn, void *data)
{
	struct agent_link *al = data;
	Gantry__AgentMessage m = GANTRY__AGENT_MESSAGE__INIT;
	Gantry__AgentHello hello = GANTRY__AGENT_HELLO__INIT;

	if (al->closing)
		return;
	al->open = true;
	al->logged_why = false;
	log_notice("connected to this host's agent");
	hello.program = (char *)"clusterd";
	hello.version = (char *)GANTRY_VERSION;
	hello.host = (char *)cluster_node_local_host_name(al->node);
	hello.level = feature_level_newest_supported();
	m.body_case = GANTRY__AGENT_MESSAGE__BODY_HELLO;
	m.hello = &hello;
	send_to_agent(al, &m);
	cluster_node_set_agent_connected(al->node, true);
}

static void on_agent_link_writable(struct rpc_conn *conn, void *data)
{
	struct agent_link *al = data;

	goals_sender_flush(&al->goals);
}

static void handle_agent_report(struct agent_link *al, Gantry__AgentMessage *m)
{
	const Gantry__AgentReport *last = node_last_agent_report(cluster_node_state_machine(al->node));
	bool was_migrating = last && (last->n_migrations || last->n_images),
	     migrating = m->report->n_migrations || m->report->n_images;
	Gantry__AgentReport *report = m->report;

	m->report = NULL;
	m->body_case = GANTRY__AGENT_MESSAGE__BODY__NOT_SET;
	goals_sender_on_report(&al->goals, report, uv_now(al->loop));
	if (migrating && !was_migrating)
		uv_timer_start(&al->gossip, on_host_gossip_timer, 0, 0);
	cluster_node_on_agent_report(al->node, report);
}

static void on_agent_link_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct agent_link *al = data;
	Gantry__AgentMessage *m = al->closing ? NULL : gantry__agent_message__unpack(NULL, frame->len, frame->payload);

	if (al->closing)
		return;
	if (!m) {
		rpc_conn_close(conn, "clusterd cannot read this message");
		return;
	}
	switch (m->body_case) {
	case GANTRY__AGENT_MESSAGE__BODY_HELLO:
		if (m->hello->host[0] && strcmp(m->hello->host, cluster_node_local_host_name(al->node)) != 0)
			log_warning("the agent says that this is host %s, host.yaml says %s", m->hello->host,
				    cluster_node_local_host_name(al->node));
		if (m->hello->level < model_feature_level(cluster_node_model(al->node)))
			log_error("this host's gantry-agent is %s, older than the cluster: what came since does not "
				  "work here; install the cluster's release and restart it",
				  m->hello->version);
		goals_sender_on_agent_hello(&al->goals, conn);
		break;
	case GANTRY__AGENT_MESSAGE__BODY_REPORT:
		handle_agent_report(al, m);
		break;
	case GANTRY__AGENT_MESSAGE__BODY_USAGE:
		usage_sync_add_local_samples(al->usage, m->usage);
		break;
	case GANTRY__AGENT_MESSAGE__BODY_ERROR:
		goals_sender_on_agent_refusal(&al->goals, m->error);
		break;
	default:
		break;
	}
	gantry__agent_message__free_unpacked(m, NULL);
}

static void on_agent_link_handle_closed(uv_handle_t *handle)
{
	struct agent_link *al = handle->data;

	if (--al->handles)
		return;
	goals_sender_reset(&al->goals);
	free(al->path);
	free(al);
}

static void finish_agent_link_close(struct agent_link *al)
{
	al->handles = 2;
	uv_close((uv_handle_t *)&al->retry, on_agent_link_handle_closed);
	uv_close((uv_handle_t *)&al->gossip, on_agent_link_handle_closed);
}

static void on_agent_link_retry(uv_timer_t *timer);

static void on_agent_link_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct agent_link *al = data;

	if (al->open && !al->closing)
		cluster_node_set_agent_connected(al->node, false);
	al->open = false;
	al->conn = NULL;
	goals_sender_reset(&al->goals);
	if (al->closing) {
		finish_agent_link_close(al);
		return;
	}
	if (al->left)
		return;
	if (!al->logged_why)
		log_warning("no agent on this host: %s; trying again every %d ms",
			    rc < 0 ? err->text : "it closed the connection", AGENT_LINK_RETRY_MS);
	al->logged_why = true;
	uv_timer_start(&al->retry, on_agent_link_retry, AGENT_LINK_RETRY_MS, 0);
}

static void on_agent_link_retry(uv_timer_t *timer)
{
	static const struct rpc_callbacks callbacks = {.on_open = on_agent_link_open,
						       .on_frame = on_agent_link_frame,
						       .on_close = on_agent_link_close,
						       .on_drain = on_agent_link_writable};
	struct agent_link *al = timer->data;
	struct err err = {0};

	if (rpc_connect_unix(al->loop, al->path, 1u << FRAME_AGENT, &callbacks, al, &al->conn, &err) == 0)
		return;
	if (!al->logged_why)
		log_warning("no agent on this host: %s; trying again every %d ms", err.text, AGENT_LINK_RETRY_MS);
	al->logged_why = true;
	uv_timer_start(&al->retry, on_agent_link_retry, AGENT_LINK_RETRY_MS, 0);
}

/* Without clusterd the agent's self-fence countdown stops, and its domains keep running. */
static void close_agent_link_on_stop(void *data)
{
	struct agent_link *al = data;

	al->left = true;
	uv_timer_stop(&al->retry);
	if (al->conn)
		rpc_conn_close(al->conn, NULL);
}

struct agent_link *agent_link_new(uv_loop_t *loop, const char *socket_path, struct cluster_node *node,
				  const struct repo_syncer *syncer, struct usage_sync *usage,
				  struct role_controller *role)
{
	struct agent_link *al = mem_alloc(sizeof(*al));
	struct cluster_node_listener listener = {.on_goals = queue_goals_for_agent,
						 .on_quorum = forward_quorum_to_agent,
						 .on_stopped = close_agent_link_on_stop,
						 .data = al};

	al->loop = loop;
	al->node = node;
	al->syncer = syncer;
	al->usage = usage;
	al->role = role;
	al->path = str_dup(socket_path);
	al->left = node_is_stopped(cluster_node_state_machine(node));
	uv_timer_init(loop, &al->retry);
	uv_timer_init(loop, &al->gossip);
	al->retry.data = al->gossip.data = al;
	if (!al->left)
		uv_timer_start(&al->retry, on_agent_link_retry, 0, 0);
	uv_timer_start(&al->gossip, on_host_gossip_timer, DEADLINE_GOSSIP_MS, 0);
	cluster_node_add_listener(node, &listener);
	return al;
}

void agent_link_close(struct agent_link *al)
{
	al->closing = true;
	/* The node is freed before the connection is closed, so the callbacks must not use it any more. */
	al->open = false;
	uv_timer_stop(&al->retry);
	uv_timer_stop(&al->gossip);
	if (al->conn)
		rpc_conn_close(al->conn, NULL);
	else
		finish_agent_link_close(al);
}
