#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/member/node_internal.h"
#include "lib/base/deadlines.h"
#include "lib/cluster/host/node_ids.h"
#include "lib/pb/pb.h"

/* ---- the queue ----------------------------------------------------------------- */

static struct node_queued *dequeue_clog_event(struct node *n)
{
	struct node_queued *q = n->head;

	n->head = q->next;
	if (!n->head)
		n->tail = &n->head;
	return q;
}

static void queued_clog_event_free(struct node_queued *q)
{
	buf_free(&q->bytes);
	free(q->ids);
	free(q);
}

/* ---- the log's actions ------------------------------------------------------------ */

static void handle_clog_commit(struct node *n, const struct clog_action *a)
{
	Gantry__CommandResult *result = node__apply_log_entry(n, a->u.commit.index, a->u.commit.epoch,
							      a->u.commit.command, a->u.commit.len, STATUS(OK));

	if (!result)
		return;
	node__stream_log_to_workers(n, result->status);
	if (a->u.commit.own && !node__reply_to_worker(n, a->u.commit.cookie, result, 0))
		node__on_proposal_committed(n, a->u.commit.cookie, result);
	gantry__command_result__free_unpacked(result, NULL);
	node__snapshot_model_if_due(n);
}

static void handle_clog_send_action(struct node *n, const struct clog_action *a)
{
	struct node_action send = {.type = NODE_ACTION_SEND};

	if (n->stopped)
		return;
	send.u.send.to = a->u.send.to;
	send.u.send.may_wait = a->u.send.may_wait;
	send.u.send.data = a->u.send.data;
	send.u.send.len = a->u.send.len;
	send.u.send.reason = a->reason;
	node__emit_action(n, &send);
}

static void handle_clog_gossip(struct node *n, const struct clog_action *a)
{
	if (a->u.soft.kind == NODE_GOSSIP_KIND_CHECKSUM)
		node__on_peer_checksum(n, a->u.soft.sender, a->u.soft.data, a->u.soft.len);
	else if (a->u.soft.kind == NODE_GOSSIP_KIND_COROSYNC_ENDED)
		node__on_peer_corosync_exit(n, a->u.soft.sender);
	else if (a->u.soft.kind == NODE_GOSSIP_KIND_SPLIT_HEARTBEAT)
		node__on_split_heartbeat(n, a->u.soft.sender, a->u.soft.len && a->u.soft.data[0]);
	else if (a->u.soft.kind == NODE_GOSSIP_KIND_ROSTER)
		node__on_worker_roster(n, a->u.soft.sender, a->u.soft.data, a->u.soft.len);
	else
		node__on_gossip(n, a->u.soft.sender, a->u.soft.kind, a->u.soft.data, a->u.soft.len);
}

static void handle_clog_phase_change(struct node *n, const struct clog_action *a)
{
	struct clog_status st;

	node__log_message(n, NODE_DEBUG, "log: %s", a->reason);
	n->membership_changed = true;
	clog_get_status(n->clog, &st);
	/* A member whose log has failed leaves the group, so that the others see that it decides nothing. */
	if (st.phase == CLOG_FAULTY)
		node_stop(n, st.text);
}

static void handle_clog_action(struct node *n, const struct clog_action *a)
{
	switch (a->type) {
	case CLOG_ACTION_SEND:
		handle_clog_send_action(n, a);
		break;
	case CLOG_ACTION_DISK: {
		struct node_action disk = {.type = NODE_ACTION_DISK, .u.disk = a->u.disk};

		if (a->u.disk->adopted)
			n->adoption_serial = a->u.disk->serial;
		node__emit_action(n, &disk);
		break;
	}
	case CLOG_ACTION_COMMIT:
		handle_clog_commit(n, a);
		break;
	case CLOG_ACTION_DROPPED:
		if (!node__reply_to_worker(n, a->u.dropped.cookie, NULL, a->u.dropped.rc))
			node__on_proposal_dropped(n, a->u.dropped.cookie, a->u.dropped.rc);
		break;
	case CLOG_ACTION_NEED_SNAPSHOT:
		node__provide_model_snapshot(n);
		break;
	case CLOG_ACTION_INSTALL:
		node__install_model_snapshot(n, a->u.install.data, a->u.install.len);
		break;
	case CLOG_ACTION_PHASE:
		handle_clog_phase_change(n, a);
		break;
	case CLOG_ACTION_GOSSIP:
		handle_clog_gossip(n, a);
		break;
	}
}

static void step_replicated_log(struct node *n, struct clog_event *event)
{
	const struct clog_action *actions;
	size_t count;

	event->now_ms = n->now_ms;
	clog_step(n->clog, event, &actions, &count);
	for (size_t i = 0; i < count; i++)
		handle_clog_action(n, &actions[i]);
}

/* ---- consequences of a change ------------------------------------------------------ */

static void report_clog_phase_change(struct node *n)
{
	struct clog_status st;
	struct buf text = {0};

	node_clog_status(n, &st);
	if (st.phase == n->noted_phase)
		return;
	n->noted_phase = st.phase;
	node_state_text(n, &text);
	if (st.phase == CLOG_NORMAL)
		node__log_message(n, NODE_NOTICE,
				  "log: normal, epoch %" PRIu64 ", leader node %" PRIu32 ", %zu of %zu members synced",
				  st.epoch, st.leader, st.n_synced, st.n_members);
	else
		node__log_message(n, st.phase == CLOG_FAULTY ? NODE_ERROR : NODE_NOTICE, "log: %s", buf_str(&text));
	buf_free(&text);
}

/* Acts on a model that is current. */
static void check_own_role_and_membership(struct node *n)
{
	const Gantry__ClusterModel *s = n->model.state;
	const Gantry__Host *own = model_host(&n->model, n->host);

	if (!node_is_caught_up(n))
		return;
	if (own && (n->worker ? !own->worker && !own->demoting : own->worker))
		node__switch_member_worker_role(n);
	if (s->n_hosts && !own) {
		const Gantry__Host *known = model_host_by_node_id(&n->model, n->node_id);
		char why[600];

		if (known)
			snprintf(why, sizeof(why),
				 "/etc/gantry/host.yaml calls this host '%s', the cluster knows it as '%s' (node "
				 "%" PRIu32 "), and a host's name cannot be changed: set 'name: %s' there again, then "
				 "restart clusterd and gantry-agent",
				 n->host, known->name, n->node_id, known->name);
		else
			snprintf(why, sizeof(why), "host %s is not in cluster %s (any more); " NODE_REJOIN_HINT,
				 n->host, s->cluster_name);
		(known ? node_stop : node_stop_as_expelled)(n, why);
	}
}

static void on_model_or_membership_change(struct node *n)
{
	bool model = n->model_changed, membership = n->membership_changed;
	struct node_action changed = {.type = NODE_ACTION_CHANGED,
				      .u.changed = {.model = model, .membership = membership}};

	if (membership)
		report_clog_phase_change(n);
	if (membership || n->review_wanted)
		node__dispatch_proposals(n);
	n->model_changed = n->membership_changed = n->review_wanted = false;
	if (!model && !membership)
		return;
	check_own_role_and_membership(n);
	if (membership && !n->worker) {
		node__tiebreak_on_membership(n);
		node__leader_on_membership(n);
	}
	if (membership)
		node__agent_on_membership(n);
	if (model && !n->worker)
		node__leader_on_model_change(n);
	if (model)
		node__agent_on_model_change(n);
	node__emit_action(n, &changed);
}

static void process_queued_clog_events(struct node *n)
{
	if (n->pumping)
		return;
	n->pumping = true;
	while (n->head || n->model_changed || n->membership_changed || n->review_wanted) {
		if (n->head) {
			struct node_queued *q = dequeue_clog_event(n);

			step_replicated_log(n, &q->event);
			queued_clog_event_free(q);
		} else {
			on_model_or_membership_change(n);
		}
	}
	n->pumping = false;
}

/* Passes an event to the log at once, without copying it, unless other events come first. */
static void deliver_clog_event(struct node *n, struct clog_event *event)
{
	if (!n->clog)
		return;
	if (n->pumping || n->head) {
		node__enqueue_clog_event(n, event);
		return;
	}
	n->pumping = true;
	step_replicated_log(n, event);
	n->pumping = false;
	process_queued_clog_events(n);
}

/* ---- events --------------------------------------------------------------------------- */

static void record_member_last_heard(struct node *n, uint32_t sender)
{
	size_t i = 0;

	while (i < n->n_heard && n->heard[i].node_id != sender)
		i++;
	if (i == LIMIT_MEMBERS)
		return;
	if (i == n->n_heard)
		n->n_heard++;
	n->heard[i] = (struct node_heard){.node_id = sender, .ms = n->now_ms};
}

static void handle_cpg_disconnect(struct node *n, const char *text, bool ended)
{
	struct clog_event notice = {.type = CLOG_EVENT_GOSSIP,
				    .u.soft = {.kind = NODE_GOSSIP_KIND_COROSYNC_ENDED, .direct = true}};

	/* Before the log forgets the other members. */
	if (ended && !n->stopped)
		deliver_clog_event(n, &notice);
	free(n->disconnected_why);
	n->disconnected_why = str_dup(text);
	n->connected = false;
	n->n_heard = n->n_ring = n->n_returning = 0;
	node__tiebreak_on_ring_change(n);
	n->membership_changed = true;
	deliver_clog_event(n, &(struct clog_event){.type = CLOG_EVENT_DISCONNECTED});
}

static void on_log_write_done(struct node *n, const struct node_event *e)
{
	struct clog_event event = {.type = CLOG_EVENT_DISK_DONE};

	if (e->u.disk_done.rc < 0) {
		struct buf why = {0};

		buf_printf(&why, "its log cannot be written: %s; %s",
			   e->u.disk_done.text ? e->u.disk_done.text : strerror(-e->u.disk_done.rc),
			   e->u.disk_done.rc == -ENOSPC ? "free some space, and it continues"
							: "repair the disk, then restart clusterd");
		node_stop(n, buf_str(&why));
		buf_free(&why);
	}
	event.u.disk_done.serial = e->u.disk_done.serial;
	event.u.disk_done.rc = e->u.disk_done.rc;
	deliver_clog_event(n, &event);
	if (n->forgetful && e->u.disk_done.rc == 0 && e->u.disk_done.serial == n->adoption_serial) {
		node__mark_log_complete(n);
		node__log_message(n, NODE_NOTICE, "the log was taken over from the other hosts");
	}
}

static void send_worker_roster(struct node *n)
{
	struct clog_status st;
	bool echoes;

	node_clog_status(n, &st);
	/* The leader's echo says that its manager knows of these workers. The log must get the manager's proposals
	 * first, because the roster has its last index. */
	echoes = st.leader != n->node_id || node__leader_on_workers_change(n);
	process_queued_clog_events(n);
	node__send_worker_roster(n, echoes);
}

static void handle_node_tick(struct node *n)
{
	n->review_wanted = n->review_wanted || node__has_unsent_proposals(n);
	deliver_clog_event(n, &(struct clog_event){.type = CLOG_EVENT_TICK});
	if (node_is_caught_up(n))
		n->current_wall_ms = n->wall_ms;
	node__model_snapshot_tick(n);
	node__membership_tick(n);
	if (n->worker) {
		node__worker_tick(n);
	} else {
		node__send_split_heartbeats(n);
		node__query_heartbeats(n);
		node__quorum_recovery_tick(n);
		node__tiebreak_tick(n);
		process_queued_clog_events(n);
		node__leader_tick(n);
		process_queued_clog_events(n);
		if (node__is_worker_roster_due(n))
			send_worker_roster(n);
		node__serve_workers_tick(n);
	}
	node__agent_tick(n);
}

static void handle_cpg_event(struct node *n, const struct node_event *e)
{
	struct clog_event event = {0};

	switch (e->type) {
	case NODE_EVENT_VIEW:
		event.type = CLOG_EVENT_VIEW;
		event.u.view.id = e->u.view.id;
		event.u.view.members = e->u.view.members;
		event.u.view.n_members = e->u.view.n_members;
		deliver_clog_event(n, &event);
		break;
	case NODE_EVENT_LINK:
		event.type = CLOG_EVENT_LINK;
		event.u.link.node = e->u.link.node_id;
		event.u.link.up = e->u.link.up;
		deliver_clog_event(n, &event);
		break;
	case NODE_EVENT_MESSAGE:
		if (!e->u.message.direct)
			record_member_last_heard(n, e->u.message.sender);
		event.type = CLOG_EVENT_MESSAGE;
		event.u.message.sender = e->u.message.sender;
		event.u.message.data = e->u.message.data;
		event.u.message.len = e->u.message.len;
		event.u.message.read = e->u.message.read;
		event.u.message.direct = e->u.message.direct;
		deliver_clog_event(n, &event);
		break;
	case NODE_EVENT_RING:
		node__on_ring_change(n, e);
		break;
	case NODE_EVENT_VOTEQUORUM:
		n->tie.corosync.known = e->u.votequorum.known;
		n->tie.corosync.quorate = e->u.votequorum.quorate;
		n->tie.corosync.device_configured = e->u.votequorum.device_configured;
		n->tie.corosync.device_votes = e->u.votequorum.device_votes;
		break;
	default:
		break;
	}
}

static void send_node_gossip(struct node *n, const struct node_event *e)
{
	struct clog_event event = {.type = CLOG_EVENT_GOSSIP,
				   .u.soft = {.kind = e->u.soft.kind, .data = e->u.soft.data, .len = e->u.soft.len}};

	if (n->stopped)
		return;
	if (n->worker)
		node__worker_send_gossip(n, e->u.soft.kind, e->u.soft.data, e->u.soft.len);
	else if (e->u.soft.to)
		node__relay_gossip(n, e->u.soft.to, e->u.soft.sender, e->u.soft.kind, e->u.soft.data, e->u.soft.len);
	else
		deliver_clog_event(n, &event);
}

static void on_worker_message(struct node *n, const struct node_event *e)
{
	bool pumping = n->pumping;
	Gantry__WorkerMessage *m;

	if (!n->worker && !node__admit_worker_message(n, e->u.message.sender, e->u.message.len))
		return;
	m = pb_unpack_bounded(&gantry__worker_message__descriptor, e->u.message.len, e->u.message.data);
	if (!m)
		return;
	/* As with the log's actions, what callbacks ask for meanwhile is done afterwards. */
	n->pumping = true;
	if (n->worker)
		node__on_upstream_message(n, e->u.message.sender, m);
	else
		node__on_worker_message(n, e->u.message.sender, m);
	n->pumping = pumping;
	gantry__worker_message__free_unpacked(m, NULL);
}

static void await_heard_hosts(struct node *n, const Gantry__HeardHosts *heard)
{
	for (size_t i = 0; n->lead.manager && i < heard->n_hosts; i++) {
		const Gantry__Host *h = model_host(&n->model, heard->hosts[i]->name);
		uint64_t until_ms = node__heartbeat_valid_until_ms(n, h, heard->hosts[i]);

		if (until_ms)
			(h->worker ? node__on_worker_heard : node__on_member_heard)(n, h->node_id, until_ms);
	}
}

static void record_heard_hosts(struct node *n, uint32_t node_id, const Gantry__AgentHello *reply)
{
	if (node__on_heard_hosts(n, node_id, reply))
		await_heard_hosts(n, reply->heard);
}

/* The reply of a missing member's agent counts as if that agent had heard its own heartbeat. */
static void record_own_heartbeat(struct node *n, const Gantry__Host *h)
{
	Gantry__AgentHello reply = GANTRY__AGENT_HELLO__INIT;
	Gantry__HeardHosts heard = GANTRY__HEARD_HOSTS__INIT;
	Gantry__HeardHost host = GANTRY__HEARD_HOST__INIT, *hosts[] = {&host};

	host.name = h->name;
	heard.hosts = hosts;
	heard.n_hosts = 1;
	reply.heard = &heard;
	record_heard_hosts(n, h->node_id, &reply);
}

static void on_agent_probed(struct node *n, uint32_t node_id, const Gantry__AgentHello *reply)
{
	const Gantry__Host *h = model_host_by_node_id(&n->model, node_id);

	if (reply && node_id == n->node_id)
		n->heartbeats.agent_replied_ms = n->now_ms;
	if (reply && reply->heard)
		record_heard_hosts(n, node_id, reply);
	else if (h && h->worker && (!reply || reply->keeps_domains))
		node__on_worker_agent_probed(n, node_id, reply);
	else if (h && reply && reply->keeps_domains && n->n_ring && !node_ids_contain(n->ring, n->n_ring, node_id))
		record_own_heartbeat(n, h);
}

static void handle_worker_event(struct node *n, const struct node_event *e)
{
	if (e->type == NODE_EVENT_WORKER_MESSAGE)
		on_worker_message(n, e);
	else if (e->type == NODE_EVENT_AGENT_PROBED)
		on_agent_probed(n, e->u.probed.node_id, e->u.probed.reply);
	else if (e->type == NODE_EVENT_WORKER_LINK && n->worker)
		node__on_upstream_conn_change(n, e->u.link.node_id, e->u.link.up);
	else if (e->type == NODE_EVENT_WORKER_LINK)
		node__on_worker_conn_change(n, e->u.link.node_id, e->u.link.up, e->u.link.closed);
	else if (n->worker)
		node__worker_subscribe_gossip(n);
}

void node_step(struct node *n, const struct node_event *e)
{
	if (n->now_ms && e->now_ms >= n->now_ms + DEADLINE_HEARD_MS)
		n->deaf_ms = e->now_ms;
	n->now_ms = e->now_ms;
	n->wall_ms = e->wall_ms;
	n->zone = e->zone;
	switch (e->type) {
	case NODE_EVENT_TICK:
		handle_node_tick(n);
		break;
	case NODE_EVENT_CONNECTED:
		n->connected = true;
		break;
	case NODE_EVENT_DISCONNECTED:
		handle_cpg_disconnect(n, e->u.disconnected.text, e->u.disconnected.ended);
		break;
	case NODE_EVENT_DISK_DONE:
		on_log_write_done(n, e);
		break;
	case NODE_EVENT_LOADS:
		node__leader_on_host_loads(n, &e->u.loads);
		break;
	case NODE_EVENT_SNAPSHOT_DONE:
		node__on_model_snapshot_written(n, e->u.snapshot_done.index, e->u.snapshot_done.rc);
		break;
	case NODE_EVENT_PROPOSE:
		node__propose(n, BY_USER | BY_HOST, e->u.propose.command, e->u.propose.patient, e->u.propose.cb,
			      e->u.propose.data, false);
		break;
	case NODE_EVENT_AGENT:
		node__on_agent_connection_change(n, e->u.agent.connected);
		break;
	case NODE_EVENT_CONDITION:
		node__on_host_condition(n, e->u.condition.type, e->u.condition.message);
		break;
	case NODE_EVENT_REPORT:
		node__on_agent_report(n, e->u.report.report);
		break;
	case NODE_EVENT_FENCED:
		if (!node__tiebreak_on_fenced(n, e))
			node__leader_on_fence_result(n, e);
		break;
	case NODE_EVENT_REPLY:
		node__on_quorum_recovery_reply(n, e->u.reply.node_id, e->u.reply.rc);
		node__on_membership_reply(n, e);
		break;
	case NODE_EVENT_RECOVER:
		node__recover_quorum(n, e->u.recover.hosts, e->u.recover.n, e->u.recover.cb, e->u.recover.data);
		break;
	case NODE_EVENT_GOSSIP:
		send_node_gossip(n, e);
		break;
	case NODE_EVENT_WORKER_LINK:
	case NODE_EVENT_WORKER_MESSAGE:
	case NODE_EVENT_AGENT_PROBED:
	case NODE_EVENT_LISTEN:
		handle_worker_event(n, e);
		break;
	default:
		if (!n->worker)
			handle_cpg_event(n, e);
		break;
	}
	process_queued_clog_events(n);
}

/* ---- beginning and end ---------------------------------------------------------------------- */

struct node *node_new(const struct node_options *options)
{
	struct node *n = mem_alloc(sizeof(*n));

	n->act = options->act;
	n->act_data = options->data;
	n->snapshot_every = options->snapshot_every ? options->snapshot_every : LIMIT_STORE_SNAPSHOT_EVERY;
	n->checksum_every = options->checksum_every ? options->checksum_every : LIMIT_CHECKSUM_EVERY;
	n->host = str_dup(options->host);
	n->tail = &n->head;
	n->lead.cold = true;
	model_init(&n->model);
	n->model.max_level = options->max_level;
	n->model.own_host = n->host;
	return n;
}

int node_load_model_snapshot(struct node *n, const uint8_t *snapshot, size_t len, struct err *err)
{
	assert(!n->clog);
	return model_load_snapshot(&n->model, snapshot, len, err);
}

void node_start_as_member(struct node *n, uint32_t node_id, struct clog_disk_state *disk, bool forgetful,
			  uint64_t now_ms)
{
	assert(!n->clog);
	n->now_ms = now_ms;
	n->node_id = node_id;
	n->forgetful = forgetful;
	n->snapshot_index = disk->snapshot_index;
	n->agent.gone_since_ms = now_ms;
	n->clog = clog_new(node_id, disk, model_voters_after_command);
	clog_set_feature_level(n->clog, model_max_feature_level(&n->model));
	node__check_state_invariants(n);
	node__begin_membership_check(n);
	/* Applies what is known to be committed, so that queries work without a quorum. */
	deliver_clog_event(n, &(struct clog_event){.type = CLOG_EVENT_TICK});
}

void node_free(struct node *n)
{
	if (!n)
		return;
	while (n->head)
		queued_clog_event_free(dequeue_clog_event(n));
	node__leader_free(n);
	node__agent_free(n);
	node__worker_free(n);
	node__serve_workers_free(n);
	node__free_worker_roster(n);
	node__free_heartbeats(n);
	proposals_free(&n->proposals);
	clog_free(n->clog);
	model_free(&n->model);
	free(n->disconnected_why);
	free(n->stopped);
	free(n->faults);
	free(n->host);
	free(n);
}
