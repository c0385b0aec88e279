#include "clusterd/daemon/cluster_node.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

#include "clusterd/daemon/audit/audit_log.h"
#include "clusterd/daemon/corosync/cpg_link.h"
#include "clusterd/daemon/jobs/fence_runner.h"
#include "clusterd/daemon/replicated_log_file.h"
#include "clusterd/daemon/member_links.h"
#include "clusterd/daemon/membership_client.h"
#include "clusterd/daemon/log_store.h"
#include "clusterd/daemon/worker_config.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/deadlines.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/cluster/condition.h"
#include "lib/pb/pb.h"
#include "lib/base/time_zone.h"
#include "lib/cluster/settings.h"
#include "lib/rpc/address_list.h"
#include "lib/rpc/agent_probes.h"
#include "lib/rpc/tick.h"

struct cluster_node {
	uv_loop_t *loop;
	struct node *core;
	struct log_file file; /* until the log is started */
	struct store *store;
	struct cpg_link *link; /* NULL on a worker */
	struct member_links *links, *workers;
	struct agent_probes *probes;
	uint64_t layout; /* model_layout_version() when the connections were given the hosts' links */
	struct fence_runner *fences;
	struct membership_client *membership_client;
	int write_rc; /* of the first write of the log that has failed */
	struct audit_log *audit;
	struct soft_state soft;
	uint64_t loads_ms; /* when the core gets the hosts' loads next */
	struct cluster_node_listener listeners[CLUSTER_NODE_LISTENERS];
	size_t n_listeners;
	uint32_t ring_node; /* corosync's current ring */
	uint64_t ring_seq;
	uint32_t ring[LIMIT_MEMBERS];
	size_t n_ring;
	uv_timer_t tick;
	bool role_changed, closing;
	unsigned open_parts;
	void (*on_closed)(void *data);
	void *closed_data;
};

bool cluster_node_is_leader(const struct cluster_node *node)
{
	struct clog_status st;

	node_clog_status(node->core, &st);
	return node_is_caught_up(node->core) && st.leader == cluster_node_id(node);
}

static void dispatch_event_to_cluster_core(struct cluster_node *node, struct node_event *event)
{
	if (node->closing)
		return;
	event->now_ms = uv_now(node->loop);
	time_zone_select(settings_get_time_zone(cluster_node_model(node)->state));
	event->zone = time_zone_utc_offset_s;
	event->wall_ms = clock_wall_ms();
	node_step(node->core, event);
}

/* ---- actions of the core */

static void send_host_reports_to_worker(struct cluster_node *node, uint32_t worker)
{
	struct node_event event = {.type = NODE_EVENT_GOSSIP};

	event.u.soft.to = worker;
	event.u.soft.kind = SOFT_KIND_HOST;
	for (size_t i = 0; i < node->soft.n; i++) {
		struct buf packed = {0};

		soft_state_pack_host_report(&node->soft, i, uv_now(node->loop), &packed);
		event.u.soft.sender = node->soft.hosts[i].soft->node_id;
		event.u.soft.data = packed.data;
		event.u.soft.len = packed.len;
		dispatch_event_to_cluster_core(node, &event);
		buf_free(&packed);
	}
	event.u.soft.kind = SOFT_KIND_TABLE_END;
	event.u.soft.sender = node_id(node->core);
	event.u.soft.data = (const uint8_t *)"";
	event.u.soft.len = 0;
	dispatch_event_to_cluster_core(node, &event);
}

static void on_gossip_received(struct cluster_node *node, uint32_t sender, uint32_t kind, const uint8_t *data,
			       size_t len)
{
	if (kind == SOFT_KIND_HOST)
		soft_state_store_host_report(&node->soft, sender, data, len, uv_now(node->loop), clock_wall_ms());
	else if (kind == NODE_GOSSIP_KIND_LISTENS)
		send_host_reports_to_worker(node, sender);
	else if (kind == SOFT_KIND_TABLE_END)
		soft_state_on_all_reports_received(&node->soft);
	else
		for (size_t i = 0; i < node->n_listeners; i++)
			if (node->listeners[i].on_gossip)
				node->listeners[i].on_gossip(node->listeners[i].data, sender, kind, data, len);
}

/* A member leaves the connections of its workers to them: they send often enough to notice a dead link. */
static void watch_links_to_host(struct cluster_node *node, const Gantry__Host *host)
{
	struct member_links *links = node_is_worker(node->core) ? node->workers : node->links;

	/* There are none yet while the log is read at the start. */
	if (links)
		member_links_watch(links, host);
}

static void on_node_state_changed(struct cluster_node *node, bool model, bool membership)
{
	const struct model *m = node_model(node->core);

	for (size_t i = 0; node->layout != model_layout_version(m) && i < m->state->n_hosts; i++)
		watch_links_to_host(node, m->state->hosts[i]);
	node->layout = model_layout_version(m);
	for (size_t i = 0; i < node->n_listeners; i++) {
		const struct cluster_node_listener *l = &node->listeners[i];

		if (model && l->on_model)
			l->on_model(l->data);
		if (membership && l->on_membership)
			l->on_membership(l->data);
	}
}

static void on_cluster_node_stopped(struct cluster_node *node)
{
	if (node->link)
		cpg_link_leave(node->link);
	for (size_t i = 0; i < node->n_listeners; i++)
		if (node->listeners[i].on_stopped)
			node->listeners[i].on_stopped(node->listeners[i].data);
}

static void pass_goals_or_quorum_to_agent(struct cluster_node *node, const struct node_action *a)
{
	for (size_t i = 0; i < node->n_listeners; i++) {
		const struct cluster_node_listener *l = &node->listeners[i];

		if (a->type == NODE_ACTION_GOALS && l->on_goals)
			l->on_goals(l->data, a->u.goals);
		if (a->type == NODE_ACTION_QUORUM && l->on_quorum)
			l->on_quorum(l->data, a->u.quorum.quorate, a->u.quorum.epoch);
	}
}

static void log_cluster_core_message(enum node_level level, const char *text)
{
	switch (level) {
	case NODE_ERROR:
		log_error("%s", text);
		break;
	case NODE_WARNING:
		log_warning("%s", text);
		break;
	case NODE_NOTICE:
		log_notice("%s", text);
		break;
	case NODE_INFO:
		log_info("%s", text);
		break;
	case NODE_DEBUG:
		log_debug("%s", text);
		break;
	}
}

/* Tells a device that fences by means of disks why it could not confirm anything (fencing/fence_pool). */
static void start_fence_device_action(struct cluster_node *node, const struct node_action *a)
{
	struct node_action action = *a;
	Gantry__Host *h = (Gantry__Host *)pb_clone(a->u.fence.host);

	for (size_t i = 0; i < h->n_fence; i++) {
		if (strcmp(h->fence[i]->agent, MODEL_DISK_DEVICE) != 0)
			continue;
		char *why = model_find_unfenced_storage(node_model(node->core), h->name, h->fence[i]);

		if (why) {
			Gantry__FenceParam *p = PB_NEW(Gantry__FenceParam, gantry__fence_param__init);

			pb_set_string(&p->key, "elsewhere");
			pb_set_string(&p->value, why);
			PB_APPEND(h->fence[i], params, p);
		}
		free(why);
	}
	action.u.fence.host = h;
	fence_runner_start(node->fences, &action);
	gantry__host__free_unpacked(h, NULL);
}

static void start_membership_query(struct cluster_node *node, const struct node_action *a)
{
	Gantry__CtlMessage query = GANTRY__CTL_MESSAGE__INIT;

	query.body_case = GANTRY__CTL_MESSAGE__BODY_MEMBERSHIP_CHECK;
	query.membership_check = (Gantry__CtlMembershipCheck *)a->u.request.query;
	membership_client_send_query(node->membership_client, a->u.request.host, &query);
}

static void probe_agent(struct cluster_node *node, const Gantry__Host *host, const Gantry__AgentHello *query)
{
	Gantry__AgentHello hello = query ? *query : (Gantry__AgentHello)GANTRY__AGENT_HELLO__INIT;
	_cleanup_free_ char *addresses = HOST_ADDRESSES(host);

	hello.program = "clusterd";
	hello.version = GANTRY_VERSION;
	hello.level = feature_level_newest_supported();
	agent_probes_send(node->probes, host->node_id, host->name, addresses, &hello);
}

static void execute_worker_connection_action(struct cluster_node *node, const struct node_action *a)
{
	if (a->type == NODE_ACTION_WORKER_CONNECT)
		member_links_connect_as_worker(node->workers, node_id(node->core), a->u.connect);
	else if (a->type == NODE_ACTION_WORKER_CLOSE)
		member_links_disconnect_host(node->workers, a->u.send.to);
	else if (a->type == NODE_ACTION_WORKER_SEND)
		member_links_send(node->workers, a->u.send.to, a->u.send.data, a->u.send.len, a->u.send.may_wait);
	else if (a->type == NODE_ACTION_PROBE_AGENT)
		probe_agent(node, a->u.probe.host, a->u.probe.hello);
	else
		node->role_changed = true;
}

static void send_cluster_message(struct cluster_node *node, const struct node_action *a)
{
	if (a->u.send.to)
		member_links_send(node->links, a->u.send.to, a->u.send.data, a->u.send.len, a->u.send.may_wait);
	/* A lost link is handled when it reports a view without members. */
	else if (cpg_link_send(node->link, a->u.send.data, a->u.send.len) == -EMSGSIZE)
		log_error("a message of %zu bytes (%s) is too large for corosync and was not sent", a->u.send.len,
			  a->u.send.reason);
}

static void execute_cluster_core_action(void *data, const struct node_action *a)
{
	struct cluster_node *node = data;

	switch (a->type) {
	case NODE_ACTION_SEND:
		send_cluster_message(node, a);
		break;
	case NODE_ACTION_DISK:
		log_store_write_batch(node->store, a->u.disk);
		break;
	case NODE_ACTION_SNAPSHOT:
		log_store_write_model_snapshot(node->store, a->u.snapshot.index, a->u.snapshot.epoch,
					       a->u.snapshot.data, a->u.snapshot.len, a->u.snapshot.voters,
					       a->u.snapshot.n_voters);
		break;
	case NODE_ACTION_FENCE:
		start_fence_device_action(node, a);
		break;
	case NODE_ACTION_FENCE_CANCEL:
		fence_runner_cancel(node->fences, a->u.fence.host);
		break;
	case NODE_ACTION_REQUEST:
		start_membership_query(node, a);
		break;
	case NODE_ACTION_EXPELLED:
		if (node->store)
			log_store_mark_host_expelled(node->store);
		break;
	case NODE_ACTION_RANDOM:
		*a->u.random.done = getrandom(a->u.random.data, a->u.random.len, 0) == (ssize_t)a->u.random.len;
		break;
	case NODE_ACTION_GOALS:
	case NODE_ACTION_QUORUM:
		pass_goals_or_quorum_to_agent(node, a);
		break;
	case NODE_ACTION_GOSSIP:
		on_gossip_received(node, a->u.soft.sender, a->u.soft.kind, a->u.soft.data, a->u.soft.len);
		break;
	case NODE_ACTION_APPLIED:
		if (!a->u.applied.installed)
			audit_log_add_command(node->audit, a->u.applied.index, a->u.applied.command, a->u.applied.len,
					      a->u.applied.result, node_is_worker(node->core));
		break;
	case NODE_ACTION_CHANGED:
		on_node_state_changed(node, a->u.changed.model, a->u.changed.membership);
		break;
	case NODE_ACTION_STOPPED:
		on_cluster_node_stopped(node);
		break;
	case NODE_ACTION_LOG_MESSAGE:
		log_cluster_core_message(a->u.note.level, a->u.note.text);
		break;
	case NODE_ACTION_WORKER_CONNECT:
	case NODE_ACTION_WORKER_CLOSE:
	case NODE_ACTION_WORKER_SEND:
	case NODE_ACTION_PROBE_AGENT:
	case NODE_ACTION_ROLE:
		execute_worker_connection_action(node, a);
		break;
	}
}

/* ---- state */

const struct node *cluster_node_state_machine(const struct cluster_node *node)
{
	return node->core;
}

const struct model *cluster_node_model(const struct cluster_node *node)
{
	return node_model(node->core);
}

const struct soft_state *cluster_node_host_reports(const struct cluster_node *node)
{
	return &node->soft;
}

const char *cluster_node_local_host_name(const struct cluster_node *node)
{
	return node_own_host_name(node->core);
}

uint32_t cluster_node_id(const struct cluster_node *node)
{
	return node_id(node->core);
}

bool cluster_node_is_former_member(const struct cluster_node *node, uint32_t node_id)
{
	const struct model *m = cluster_node_model(node);
	const Gantry__Host *h = model_host_by_node_id(m, node_id);

	return model_has_host_left(m, node_id) ||
	       (h && h->worker && node_is_caught_up(cluster_node_state_machine(node)));
}

size_t cluster_node_ring(const struct cluster_node *node, uint32_t *ret)
{
	memcpy(ret, node->ring, node->n_ring * sizeof(*ret));
	return node->n_ring;
}

bool cluster_node_has_role_changed(const struct cluster_node *node)
{
	return node->role_changed;
}

/* ---- corosync */

static int begin_replicated_log(struct cluster_node *node, uint32_t id, struct err *err);
static void on_log_store_closed(void *data);
static void on_cpg_link_closed(void *data);

static bool on_cpg_connected(void *data, uint32_t id)
{
	struct cluster_node *node = data;
	struct err err = {0};

	if (node_is_stopped(node->core))
		return false;
	if (!node_has_replicated_log(node->core) && begin_replicated_log(node, id, &err) < 0) {
		node_stop(node->core, err.text);
		return false;
	}
	if (node_id(node->core) != id) {
		char why[200];

		snprintf(why, sizeof(why),
			 "corosync.conf gives this host the node id %" PRIu32 ", its log was written as node %" PRIu32
			 ": set the old nodeid again",
			 id, node_id(node->core));
		node_stop(node->core, why);
		return false;
	}
	dispatch_event_to_cluster_core(node, &(struct node_event){.type = NODE_EVENT_CONNECTED});
	log_notice("joining corosync's group as node %" PRIu32, id);
	return true;
}

static void on_corosync_ring_change(void *data, const struct cpg_link_ring *ring)
{
	struct cluster_node *node = data;
	struct node_event event = {.type = NODE_EVENT_RING};

	node->ring_node = ring->node;
	node->ring_seq = ring->seq;
	for (node->n_ring = 0; node->n_ring < ring->n_members && node->n_ring < LIMIT_MEMBERS; node->n_ring++)
		node->ring[node->n_ring] = ring->members[node->n_ring];
	event.u.ring.nodes = ring->members;
	event.u.ring.n = ring->n_members;
	event.u.ring.ended = ring->ended;
	event.u.ring.n_ended = ring->n_ended;
	dispatch_event_to_cluster_core(node, &event);
}

static void on_cpg_membership_change(void *data, uint64_t id, const uint32_t *members, size_t n)
{
	log_info("view %016" PRIx64 " with %zu members", id, n);
	dispatch_event_to_cluster_core(data,
				       &(struct node_event){.type = NODE_EVENT_VIEW,
							    .u.view = {.id = id, .members = members, .n_members = n}});
}

static void on_cpg_message(void *data, uint32_t sender, const uint8_t *message, size_t len)
{
	dispatch_event_to_cluster_core(
		data, &(struct node_event){.type = NODE_EVENT_MESSAGE,
					   .u.message = {.sender = sender, .data = message, .len = len}});
}

static void on_cpg_disconnected(void *data, bool ended, const char *why)
{
	log_warning("corosync: %s; trying again every %d ms", why, CPG_LINK_RETRY_MS);
	dispatch_event_to_cluster_core(data, &(struct node_event){.type = NODE_EVENT_DISCONNECTED,
								  .u.disconnected = {.ended = ended, .text = why}});
}

/* ---- direct connections */

static void on_member_connection_change(void *data, uint32_t node_id, bool up, bool closed)
{
	dispatch_event_to_cluster_core(
		data, &(struct node_event){.type = NODE_EVENT_LINK, .u.link = {.node_id = node_id, .up = up}});
}

static void on_direct_member_message(void *data, uint32_t sender, const uint8_t *message, size_t len)
{
	dispatch_event_to_cluster_core(
		data,
		&(struct node_event){.type = NODE_EVENT_MESSAGE,
				     .u.message = {.sender = sender, .data = message, .len = len, .direct = true}});
}

static void on_worker_connection_change(void *data, uint32_t node_id, bool up, bool closed)
{
	dispatch_event_to_cluster_core(
		data, &(struct node_event){.type = NODE_EVENT_WORKER_LINK,
					   .u.link = {.node_id = node_id, .up = up, .closed = closed}});
}

static void on_worker_host_message(void *data, uint32_t sender, const uint8_t *message, size_t len)
{
	dispatch_event_to_cluster_core(
		data, &(struct node_event){.type = NODE_EVENT_WORKER_MESSAGE,
					   .u.message = {.sender = sender, .data = message, .len = len}});
}

static void on_agent_probe_result(void *data, uint32_t node_id, const Gantry__AgentHello *reply)
{
	dispatch_event_to_cluster_core(data, &(struct node_event){.type = NODE_EVENT_AGENT_PROBED,
								  .u.probed = {.node_id = node_id, .reply = reply}});
}

void cluster_node_adopt_connection(struct cluster_node *node, uint32_t node_id, bool worker, struct rpc_conn *conn)
{
	const Gantry__Host *host;

	member_links_accept(worker ? node->workers : node->links, node_id, conn);
	host = model_host_by_node_id(node_model(node->core), node_id);
	if (host && !worker)
		watch_links_to_host(node, host);
}

static void update_member_links(struct cluster_node *node)
{
	struct clog_status st;

	if (!node->store || node_is_stopped(node->core))
		return;
	node_clog_status(node->core, &st);
	member_links_connect_missing(node->links, node_id(node->core), node_model(node->core)->state, st.members,
				     st.n_members);
}

/* ---- the disk */

static void on_log_batch_written(void *data, uint64_t serial, int rc, const struct err *err)
{
	struct cluster_node *node = data;

	node->write_rc = node->write_rc ?: rc;
	dispatch_event_to_cluster_core(
		node,
		&(struct node_event){.type = NODE_EVENT_DISK_DONE,
				     .u.disk_done = {.serial = serial, .rc = rc, .text = rc < 0 ? err->text : NULL}});
}

bool cluster_node_stopped_for_full_disk(const struct cluster_node *node)
{
	return node->write_rc == -ENOSPC;
}

static void on_model_snapshot_written(void *data, uint64_t index, int rc, const struct err *err)
{
	dispatch_event_to_cluster_core(data, &(struct node_event){.type = NODE_EVENT_SNAPSHOT_DONE,
								  .u.snapshot_done = {.index = index, .rc = rc}});
}

/* ---- fencing */

static void on_host_fence_result(void *data, const struct node_event *result)
{
	struct node_event event = *result;

	dispatch_event_to_cluster_core(data, &event);
}

/* ---- questions to other hosts */

static void on_membership_reply(void *data, uint32_t node_id, int rc, const Gantry__CtlMessage *reply, const char *text)
{
	struct cluster_node *node = data;
	struct node_event event = {.type = NODE_EVENT_REPLY, .u.reply = {.node_id = node_id, .rc = rc, .text = text}};

	if (reply && reply->body_case == GANTRY__CTL_MESSAGE__BODY_MEMBERSHIP) {
		event.u.reply.out = reply->membership->out;
		event.u.reply.worker = reply->membership->worker;
		event.u.reply.members = reply->membership->members;
		event.u.reply.n_members = reply->membership->n_members;
		event.u.reply.text = reply->membership->text;
	}
	dispatch_event_to_cluster_core(node, &event);
}

/* ---- start */

/* Starts the log, now that the node id is known. */
static int begin_replicated_log(struct cluster_node *node, uint32_t id, struct err *err)
{
	static const struct store_callbacks callbacks = {.on_batch = on_log_batch_written,
							 .on_snapshot = on_model_snapshot_written,
							 .on_closed = on_log_store_closed};
	struct clog_disk_state disk = node->file.disk;
	int rc = log_db_set_node_id(node->file.db, id, err);

	if (rc < 0)
		return rc;
	log_db_preallocate_wal(node->file.db);
	node->store = log_store_new(node->loop, TAKE_PTR(node->file.db), &callbacks, node);
	node->file.disk = (struct clog_disk_state){0};
	node_start_as_member(node->core, id, &disk, node->file.forgetful, uv_now(node->loop));
	if (node->file.out)
		node_stop_as_expelled(
			node->core,
			"the cluster continues without this host, which was removed or given up; " NODE_REJOIN_HINT);
	return 0;
}

static void pass_measurements_to_cluster_core(struct cluster_node *node)
{
	const Gantry__HostSoft *hosts[LIMIT_HOSTS];
	struct node_event event = {.type = NODE_EVENT_LOADS, .u.loads = {.hosts = hosts, .n = node->soft.n}};

	if (uv_now(node->loop) < node->loads_ms)
		return;
	node->loads_ms = uv_now(node->loop) + DEADLINE_LOADS_MS;
	for (size_t i = 0; i < node->soft.n; i++)
		hosts[i] = node->soft.hosts[i].soft;
	dispatch_event_to_cluster_core(node, &event);
	if (node->audit)
		cluster_node_observe_condition(node, CONDITION(HOST_AUDIT_LOG_FAILING), audit_log_failure(node->audit));
}

static void on_cluster_node_tick(uv_timer_t *timer)
{
	struct cluster_node *node = timer->data;
	bool changed = soft_state_expire_host_reports(&node->soft, uv_now(node->loop));

	for (size_t i = 0; changed && i < node->n_listeners; i++)
		if (node->listeners[i].on_soft)
			node->listeners[i].on_soft(node->listeners[i].data);
	dispatch_event_to_cluster_core(node, &(struct node_event){.type = NODE_EVENT_TICK});
	update_member_links(node);
	agent_probes_close_unused(node->probes);
	pass_measurements_to_cluster_core(node);
	tick_yield_if_overdue(timer);
}

static int open_replicated_log(struct cluster_node *node, const struct cluster_node_options *options, struct err *err)
{
	uint32_t id;
	int rc = replicated_log_file_open(options->db_path, options->corosync_path, &node->file, err);

	if (rc == 0 && node->file.snapshot.len)
		rc = node_load_model_snapshot(node->core, node->file.snapshot.data, node->file.snapshot.len, err);
	buf_free(&node->file.snapshot);
	/* This release is older than the cluster's: the member does not take part, and reports this to clients. The
	 * host's domains keep running. */
	if (rc == -ENOTSUP) {
		node_stop(node->core, err->text);
		rc = 0;
	}
	id = rc == 0 ? replicated_log_file_node_id(&node->file, options->corosync_path, options->host, options->address)
		     : 0;
	return id ? begin_replicated_log(node, id, err) : rc;
}

void cluster_node_free(struct cluster_node *node)
{
	node_free(node->core);
	replicated_log_file_free(&node->file);
	soft_state_free(&node->soft);
	free(node);
}

int cluster_node_new(uv_loop_t *loop, const struct cluster_node_options *options, struct cluster_node **ret,
		     struct err *err)
{
	static const struct cpg_link_callbacks callbacks = {.on_connected = on_cpg_connected,
							    .on_ring = on_corosync_ring_change,
							    .on_view = on_cpg_membership_change,
							    .on_message = on_cpg_message,
							    .on_disconnected = on_cpg_disconnected,
							    .on_closed = on_cpg_link_closed};
	static const struct member_links_callbacks links = {.on_link = on_member_connection_change,
							    .on_message = on_direct_member_message};
	static const struct member_links_callbacks workers = {.on_link = on_worker_connection_change,
							      .on_message = on_worker_host_message};
	struct cluster_node *node = mem_alloc(sizeof(*node));
	struct node_options core = {.host = options->host, .act = execute_cluster_core_action, .data = node};
	const struct worker_file *worker = options->worker;
	int rc;

	node->loop = loop;
	node->audit = options->audit;
	node->core = node_new(&core);
	node->fences = fence_runner_new(loop, on_host_fence_result, node);
	rc = worker ? 0 : open_replicated_log(node, options, err);
	if (rc < 0) {
		fence_runner_free(TAKE_PTR(node->fences));
		cluster_node_free(node);
		return rc;
	}
	node->link = worker ? NULL : cpg_link_new(loop, &callbacks, node);
	node->links = member_links_new(loop, &links, node);
	node->workers = member_links_new(loop, &workers, node);
	node->probes = agent_probes_new(loop, on_agent_probe_result, node);
	node->membership_client = membership_client_new(loop, on_membership_reply, node);
	if (worker)
		node_start_as_worker(node->core, worker->node_id, worker->members, worker->n_members, uv_now(loop));
	else if (node_is_stopped(node->core))
		cpg_link_leave(node->link);
	uv_timer_init(loop, &node->tick);
	node->tick.data = node;
	uv_timer_start(&node->tick, on_cluster_node_tick, NODE_TICK_MS, NODE_TICK_MS);
	*ret = node;
	return 0;
}

void cluster_node_add_listener(struct cluster_node *node, const struct cluster_node_listener *listener)
{
	assert(node->n_listeners < CLUSTER_NODE_LISTENERS);
	node->listeners[node->n_listeners++] = *listener;
}

/* ---- requests */

void cluster_node_propose(struct cluster_node *node, Gantry__Command *command, proposal_cb cb, void *data)
{
	dispatch_event_to_cluster_core(
		node, &(struct node_event){.type = NODE_EVENT_PROPOSE,
					   .u.propose = {.command = command, .patient = true, .cb = cb, .data = data}});
}

void cluster_node_recover_quorum(struct cluster_node *node, char *const *hosts, size_t n, proposal_cb cb, void *data)
{
	dispatch_event_to_cluster_core(
		node, &(struct node_event){.type = NODE_EVENT_RECOVER,
					   .u.recover = {.hosts = hosts, .n = n, .cb = cb, .data = data}});
}

void cluster_node_gossip(struct cluster_node *node, uint32_t kind, const uint8_t *data, size_t len)
{
	dispatch_event_to_cluster_core(node, &(struct node_event){.type = NODE_EVENT_GOSSIP,
								  .u.soft = {.kind = kind, .data = data, .len = len}});
}

bool cluster_node_subscribe_host_reports(struct cluster_node *node)
{
	if (!node_is_worker(node->core))
		return true;
	dispatch_event_to_cluster_core(node, &(struct node_event){.type = NODE_EVENT_LISTEN});
	return soft_state_subscribe_reports(&node->soft, uv_now(node->loop), NODE_LISTEN_MS) ||
	       !node_is_caught_up(node->core);
}

void cluster_node_set_agent_connected(struct cluster_node *node, bool connected)
{
	dispatch_event_to_cluster_core(node,
				       &(struct node_event){.type = NODE_EVENT_AGENT, .u.agent.connected = connected});
}

void cluster_node_observe_condition(struct cluster_node *node, Gantry__ConditionType type, const char *message)
{
	dispatch_event_to_cluster_core(
		node, &(struct node_event){.type = NODE_EVENT_CONDITION, .u.condition = {type, message}});
}

void cluster_node_on_agent_report(struct cluster_node *node, Gantry__AgentReport *report)
{
	struct node_event event = {.type = NODE_EVENT_REPORT, .u.report.report = report};

	if (node->closing)
		gantry__agent_report__free_unpacked(report, NULL);
	else
		dispatch_event_to_cluster_core(node, &event);
}

void cluster_node_on_votequorum_state(struct cluster_node *node, const struct quorum_info *info)
{
	struct node_event event = {.type = NODE_EVENT_VOTEQUORUM};

	event.u.votequorum.known = info->known;
	event.u.votequorum.quorate =
		info->quorate && info->ring_node == node->ring_node && info->ring_seq == node->ring_seq;
	event.u.votequorum.device_configured = info->device_configured;
	event.u.votequorum.device_votes = info->device_votes;
	dispatch_event_to_cluster_core(node, &event);
}

/* ---- end */

static void on_node_component_closed(void *data)
{
	struct cluster_node *node = data;

	if (--node->open_parts)
		return;
	fence_runner_free(TAKE_PTR(node->fences));
	node->on_closed(node->closed_data);
}

static void on_log_store_closed(void *data)
{
	on_node_component_closed(data);
}

static void on_cpg_link_closed(void *data)
{
	on_node_component_closed(data);
}

static void on_cluster_node_timer_closed(uv_handle_t *handle)
{
	on_node_component_closed(handle->data);
}

void cluster_node_close(struct cluster_node *node, void (*on_closed)(void *data), void *data)
{
	node->closing = true;
	node->on_closed = on_closed;
	node->closed_data = data;
	node->open_parts = 5;
	agent_probes_close(node->probes, on_node_component_closed, node);
	membership_client_close(node->membership_client, on_node_component_closed, node);
	member_links_close(node->links, on_node_component_closed, node);
	member_links_close(node->workers, on_node_component_closed, node);
	if (node->link) {
		node->open_parts++;
		cpg_link_close(node->link);
	}
	if (node->store) {
		node->open_parts++;
		log_store_close(node->store);
	}
	uv_close((uv_handle_t *)&node->tick, on_cluster_node_timer_closed);
}
