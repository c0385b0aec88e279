/* A host and its clusterd: what corosync, the disk, the agent and the clock say goes into the shipped member
 * (clusterd/core/member/node.h), what that wants done is done here. This file stands where clusterd/daemon stands. */
#include "tests/sim/sim.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/member/node.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/deadlines.h"
#include "lib/pb/pb.h"

#define TICK_US 100000 /* of a clusterd */
#define LOADS_US (DEADLINE_LOADS_MS * UINT64_C(1000))
#define BOOT_US 3000000
#define REAL_BOOT_MIN_US 60000000
#define REAL_BOOT_MAX_US 600000000
#define VOTEQUORUM_US 1000000
#define AGENT_RETRY_US 500000 /* clusterd looks for its agent so often */
#define OPERATOR_US 20000000  /* a clusterd that stepped out is started again by somebody, about so much later */
#define SNAPSHOT_EVERY 600
#define CHECKSUM_EVERY 100

struct sim_member {
	struct node *node; /* NULL: the process does not run */
	struct sim_disk *disk;
	bool hung, stopped, agent_linked, ring_waits;
	bool out; /* on its disk: it has no place in the cluster any more */
};

static struct sim_rng *host_rng(struct sim *s, const struct sim_host *h)
{
	return sim_rng(s, RNG_CLUSTERD, h->id);
}

static void step_node(struct sim *s, struct sim_host *h, struct node_event *e)
{
	if (!h->member->node)
		return;
	e->now_ms = sim_clock_ms(s, h);
	e->wall_ms = sim_wall_ms(s, h);
	worker_record_step(s, h);
	node_step(h->member->node, e);
}

struct node *host_node(const struct sim_host *h)
{
	return h->member->node;
}

struct sim_disk *host_disk(const struct sim_host *h)
{
	return h->member->disk;
}

bool host_clusterd_is_responsive(const struct sim_host *h)
{
	return h->powered && !h->frozen && h->member->node && !h->member->hung;
}

static void update_hosts_health(struct sim *s);

/* ---- what the member wants done ----------------------------------------------------- */

static void operator_restarts(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	sim_trace(s, "%s: somebody starts clusterd again", h->name);
	host_clusterd_stop(s, h);
	disk_set_fault_mode(h->member->disk, DISK_WORKS);
	host_clusterd_start(s, h);
}

static void on_node_stopped(struct sim *s, struct sim_host *h, const char *why)
{
	sim_trace(s, "%s: steps out: %s", h->name, why);
	h->member->stopped = true;
	check_node_stop_allowed(s, h, why);
	host_mark_unhealthy(s, h);
	if (h->given_up && h->member->out)
		return;
	/* Not from within the step. */
	sim_schedule(s, OPERATOR_US / 2 + sim_random(sim_rng(s, RNG_HOST, h->id), OPERATOR_US), h, LIFE_CLUSTERD,
		     operator_restarts, 0, NULL, NULL);
}

static void leave_group(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	group_leave(s, h);
	if (h->member->agent_linked) {
		h->member->agent_linked = false;
		agent_connected(s, h, false);
	}
}

/* True: a person asked for it. By itself the cluster fences only while that is on. */
static bool check_fence_wanted(struct sim *s, struct sim_host *by, const Gantry__Host *target)
{
	const Gantry__HaState *ha = node_model(host_node(by))->state->ha;

	/* Its clock may be wrong: as long as was asked for is long enough. */
	if (!target->fence_requested && ha && ha->disarmed && sim_wall_ms(s, by) < ha->until_ms &&
	    s->now_us - s->disarmed_us < ha->for_ms * 900)
		sim_violation(s, "disarmed", "%s fences %s by itself although HA is disarmed", by->name, target->name);
	return target->fence_requested || target->mode == GANTRY__HOST_MODE__HOST_MODE_ASLEEP;
}

struct membership_check {
	struct sim_host *to;
	Gantry__CtlMembershipCheck *query;
};

static void drop_request(void *p)
{
	struct membership_check *request = p;

	gantry__ctl_membership_check__free_unpacked(request->query, NULL);
	free(request);
}

/* membership_client.c: a connection beside corosync. A machine with power that lets nobody in answers too, in its way.
 */
static void on_membership_reply(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct membership_check *request = p;
	struct node_event e = {.type = NODE_EVENT_REPLY,
			       .u.reply = {.node_id = request->to->id, .rc = -ETIMEDOUT, .text = "no answer"}};
	Gantry__Host *members[SIM_HOSTS_MAX];
	struct buf why = {0};

	e.u.reply.members = members;
	if (net_reaches(s, h, request->to) && net_reaches(s, request->to, h) && !request->to->member->hung) {
		e.u.reply.rc = 0;
		e.u.reply.out = request->to->member->node &&
				node_is_host_expelled(request->to->member->node, request->query, &why);
		e.u.reply.worker =
			request->to->member->node && node_is_host_demoted(request->to->member->node, request->query);
		e.u.reply.text = buf_str(&why);
		for (size_t i = 0;
		     request->to->member->node && node_upstream_candidate_at(request->to->member->node, i); i++)
			members[e.u.reply.n_members++] =
				(Gantry__Host *)node_upstream_candidate_at(request->to->member->node, i);
	}
	step_node(s, h, &e);
	buf_free(&why);
	drop_request(request);
}

static void query_membership(struct sim *s, struct sim_host *h, uint32_t node_id,
			     const Gantry__CtlMembershipCheck *query)
{
	struct membership_check *request = mem_alloc(sizeof(*request));
	bool reached;

	*request = (struct membership_check){&s->host[node_id], pb_clone(query)};
	reached = net_reaches(s, h, request->to) && net_reaches(s, request->to, h) && !request->to->member->hung;
	sim_schedule(s,
		     reached ? 1000 + sim_random(host_rng(s, h), 20000) : 1900000 + sim_random(host_rng(s, h), 200000),
		     h, LIFE_CLUSTERD, on_membership_reply, 0, request, drop_request);
}

static void start_fencing(struct sim *s, struct sim_host *h, const struct node_action *a)
{
	update_hosts_health(s);
	sim_host_by_name(s, a->u.fence.host->name)->sleeps =
		a->u.fence.host->mode == GANTRY__HOST_MODE__HOST_MODE_ASLEEP;
	if (a->u.fence.on)
		fence_switch_on(s, h, a->u.fence.host->name);
	else
		fence_run(s, h, a->u.fence.host->name, check_fence_wanted(s, h, a->u.fence.host), a->u.fence.check);
}

/* lib/rpc/agent_probes.c */
static void hello_drop(void *p)
{
	gantry__agent_hello__free_unpacked(p, NULL);
}

static void on_probe_replied(struct sim *s, struct sim_host *h, uint64_t id, void *p)
{
	if (host_clusterd_is_responsive(h))
		step_node(s, h,
			  &(struct node_event){.type = NODE_EVENT_AGENT_PROBED,
					       .u.probed = {.node_id = (uint32_t)id, .reply = p}});
	hello_drop(p);
}

static void on_agent_probed(struct sim *s, struct sim_host *h, uint64_t id, void *p)
{
	struct sim_host *other = &s->host[id];
	bool reached = sim_hosts_can_talk(s, h, other);
	Gantry__AgentHello *reply = reached && agent_is_running(other) ? agent_reply_to_hello(s, other, h, p) : NULL;

	hello_drop(p);
	if (reply || (reached && !agent_is_running(other)))
		sim_schedule(s, 500 + sim_random(host_rng(s, h), 75000), h, LIFE_CLUSTERD, on_probe_replied, id, reply,
			     hello_drop);
}

static void run_worker_action(struct sim *s, struct sim_host *h, const struct node_action *a)
{
	switch (a->type) {
	case NODE_ACTION_WORKER_CONNECT:
		worker_link_connect(s, h, a->u.connect);
		break;
	case NODE_ACTION_WORKER_CLOSE:
		worker_link_close(s, h, &s->host[a->u.send.to]);
		break;
	case NODE_ACTION_WORKER_SEND:
		worker_link_send(s, h, a->u.send.to, a->u.send.data, a->u.send.len);
		break;
	case NODE_ACTION_PROBE_AGENT:
		sim_schedule(s, 500 + sim_random(host_rng(s, h), 75000), h, LIFE_CLUSTERD, on_agent_probed,
			     a->u.probe.host->node_id, a->u.probe.hello ? pb_clone(a->u.probe.hello) : NULL,
			     hello_drop);
		break;
	case NODE_ACTION_ROLE:
		worker_change_role(s, h, a->u.role.worker);
		break;
	default:
		break;
	}
}

static void run_action(void *data, const struct node_action *a)
{
	struct sim_host *h = data;
	struct sim *s = h->sim;

	switch (a->type) {
	case NODE_ACTION_SEND:
		if (a->u.send.to)
			link_send(s, h, a->u.send.to, a->u.send.data, a->u.send.len);
		else
			group_send(s, h, a->u.send.data, a->u.send.len);
		break;
	case NODE_ACTION_DISK:
		disk_write(s, h, h->member->disk, a->u.disk);
		break;
	case NODE_ACTION_SNAPSHOT:
		disk_snapshot(s, h, h->member->disk, a->u.snapshot.index, a->u.snapshot.epoch, a->u.snapshot.data,
			      a->u.snapshot.len, a->u.snapshot.voters, a->u.snapshot.n_voters);
		break;
	case NODE_ACTION_FENCE:
		start_fencing(s, h, a);
		break;
	case NODE_ACTION_FENCE_CANCEL:
		fence_cancel_runs(s, h, a->u.fence.host ? a->u.fence.host->name : NULL);
		break;
	case NODE_ACTION_REQUEST:
		query_membership(s, h, a->u.request.host->node_id, a->u.request.query);
		break;
	case NODE_ACTION_EXPELLED:
		h->member->out = true;
		break;
	case NODE_ACTION_RANDOM:
		for (size_t i = 0; i < a->u.random.len; i++)
			a->u.random.data[i] = (uint8_t)sim_random(host_rng(s, h), 256);
		*a->u.random.done = true;
		break;
	case NODE_ACTION_GOALS:
		check_worker_goals(s, h);
		agent_take_goals(s, h, a->u.goals);
		break;
	case NODE_ACTION_QUORUM:
		if (a->u.quorum.quorate)
			check_lease(s, h);
		agent_take_quorum(s, h, a->u.quorum.quorate, a->u.quorum.epoch);
		break;
	case NODE_ACTION_APPLIED:
		check_applied(s, h, a);
		break;
	case NODE_ACTION_STOPPED:
		on_node_stopped(s, h, a->u.stopped.why);
		sim_schedule(s, 0, h, LIFE_CLUSTERD, leave_group, 0, NULL, NULL);
		break;
	case NODE_ACTION_LOG_MESSAGE:
		if (a->u.note.level != NODE_DEBUG)
			sim_trace(s, "%s: %s", h->name, a->u.note.text);
		break;
	case NODE_ACTION_CHANGED:
		check_goals(s, h);
		if (h->worker && node_is_caught_up(h->member->node))
			worker_save_members(s, h);
		break;
	default:
		run_worker_action(s, h, a);
		break;
	}
}

/* ---- what corosync, the disk and fences say -------------------------------------------- */

void host_on_view(struct sim *s, struct sim_host *h, uint64_t id, const uint32_t *members, size_t n)
{
	step_node(s, h,
		  &(struct node_event){.type = NODE_EVENT_VIEW,
				       .u.view = {.id = id, .members = members, .n_members = n}});
}

void host_on_ring(struct sim *s, struct sim_host *h, const uint32_t *nodes, size_t n, const uint32_t *ended,
		  size_t n_ended)
{
	/* It is read when the process goes on. */
	h->member->ring_waits = h->member->hung;
	if (h->member->hung)
		return;
	step_node(s, h,
		  &(struct node_event){.type = NODE_EVENT_RING,
				       .u.ring = {.nodes = nodes, .n = n, .ended = ended, .n_ended = n_ended}});
}

void host_on_message(struct sim *s, struct sim_host *h, uint32_t sender, const uint8_t *data, size_t len,
		     const Gantry__ClogMessage *read)
{
	step_node(s, h,
		  &(struct node_event){.type = NODE_EVENT_MESSAGE,
				       .u.message = {.sender = sender, .data = data, .len = len, .read = read}});
}

void host_on_link(struct sim *s, struct sim_host *h, uint32_t node_id, bool up)
{
	step_node(s, h, &(struct node_event){.type = NODE_EVENT_LINK, .u.link = {.node_id = node_id, .up = up}});
}

void host_on_direct_message(struct sim *s, struct sim_host *h, uint32_t sender, const uint8_t *data, size_t len,
			    const Gantry__ClogMessage *read)
{
	step_node(s, h,
		  &(struct node_event){
			  .type = NODE_EVENT_MESSAGE,
			  .u.message = {.sender = sender, .data = data, .len = len, .read = read, .direct = true}});
}

void host_on_worker_link(struct sim *s, struct sim_host *h, uint32_t node_id, bool up, bool closed)
{
	if (closed && !h->worker)
		worker_record_disconnect(s, h, &s->host[node_id]);
	step_node(s, h,
		  &(struct node_event){.type = NODE_EVENT_WORKER_LINK,
				       .u.link = {.node_id = node_id, .up = up, .closed = closed}});
}

void host_on_worker_message(struct sim *s, struct sim_host *h, uint32_t sender, const uint8_t *data, size_t len)
{
	if (!h->worker)
		worker_record_contact(s, &s->host[sender]);
	step_node(s, h,
		  &(struct node_event){.type = NODE_EVENT_WORKER_MESSAGE,
				       .u.message = {.sender = sender, .data = data, .len = len}});
}

static void disk_done(struct sim *s, struct sim_host *h, bool snapshot, uint64_t which, int rc)
{
	struct node_event e = {.type = snapshot ? NODE_EVENT_SNAPSHOT_DONE : NODE_EVENT_DISK_DONE};

	if (snapshot) {
		e.u.snapshot_done.index = which;
		e.u.snapshot_done.rc = rc;
	} else {
		e.u.disk_done.serial = which;
		e.u.disk_done.rc = rc;
		e.u.disk_done.text = rc < 0 ? "no space left" : NULL;
	}
	step_node(s, h, &e);
}

struct fence_reply {
	char target[16], text[160];
	int rc;
	bool by_time;
};

static void on_fence_reply(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct fence_reply *f = p;
	struct node_event e = {
		.type = NODE_EVENT_FENCED,
		.u.fenced = {.host = f->target, .rc = f->rc, .text = f->text, .confirmed_by = f->by_time, .level = 1}};

	step_node(s, h, &e);
	free(f);
}

void host_fence_reply(struct sim *s, struct sim_host *by, const char *target, int rc, const char *text, bool by_time)
{
	struct fence_reply *f = mem_alloc(sizeof(*f));

	snprintf(f->target, sizeof(f->target), "%s", target);
	snprintf(f->text, sizeof(f->text), "%s", text);
	f->rc = rc;
	f->by_time = by_time;
	sim_schedule(s, 100 + sim_random(host_rng(s, by), 1000), by, LIFE_CLUSTERD, on_fence_reply, 0, f, free);
}

/* ---- the agent's connection --------------------------------------------------------------- */

static void on_agent_report(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct node_event e = {.type = NODE_EVENT_REPORT, .u.report.report = p};

	if (h->member->agent_linked && host_clusterd_is_responsive(h))
		step_node(s, h, &e);
	else
		gantry__agent_report__free_unpacked(p, NULL);
}

static void drop_report(void *p)
{
	gantry__agent_report__free_unpacked(p, NULL);
}

void host_agent_report(struct sim *s, struct sim_host *h, Gantry__AgentReport *report)
{
	if (!h->member->agent_linked) {
		gantry__agent_report__free_unpacked(report, NULL);
		return;
	}
	sim_schedule(s, 200, h, LIFE_CLUSTERD, on_agent_report, 0, report, drop_report);
}

static void connect_agent(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct sim_member *m = h->member;

	if (m->node && !m->hung && !m->agent_linked && !m->stopped && agent_is_running(h)) {
		m->agent_linked = true;
		agent_connected(s, h, true);
		step_node(s, h, &(struct node_event){.type = NODE_EVENT_AGENT, .u.agent.connected = true});
	}
	if (m->node)
		sim_schedule(s, AGENT_RETRY_US, h, LIFE_CLUSTERD, connect_agent, 0, NULL, NULL);
}

/* ---- clusterd ---------------------------------------------------------------------------------- */

static void on_tick(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	if (!h->member->hung) {
		step_node(s, h, &(struct node_event){.type = NODE_EVENT_TICK});
		links_poll(s, h);
	}
	sim_schedule(s, TICK_US, h, LIFE_CLUSTERD, on_tick, 0, NULL, NULL);
}

/* Nobody measures anything here: balancing only mends rules. */
static void send_host_loads(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	if (!h->member->hung)
		step_node(s, h, &(struct node_event){.type = NODE_EVENT_LOADS});
	sim_schedule(s, LOADS_US, h, LIFE_CLUSTERD, send_host_loads, 0, NULL, NULL);
}

/* With four hosts every second seed has a quorum device; two hosts have none. */
static void query_votequorum(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct node_event e = {.type = NODE_EVENT_VOTEQUORUM, .u.votequorum.known = true};

	e.u.votequorum.device_configured = s->o.hosts == 4 && s->o.seed % 2 && !s->o.workers && !s->o.roles;
	e.u.votequorum.device_votes = e.u.votequorum.device_configured && group_has_qdevice_vote(s, h);
	e.u.votequorum.quorate = e.u.votequorum.device_votes;
	if (!h->member->hung)
		step_node(s, h, &e);
	sim_schedule(s, VOTEQUORUM_US, h, LIFE_CLUSTERD, query_votequorum, 0, NULL, NULL);
}

static void join_group(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	if (!h->member->node || h->member->stopped)
		return;
	step_node(s, h, &(struct node_event){.type = NODE_EVENT_CONNECTED});
	query_votequorum(s, h, 0, NULL);
	group_join(s, h);
}

static void member_begin(struct sim *s, struct sim_host *h)
{
	struct sim_member *m = h->member;
	struct clog_disk_state disk;
	struct buf snapshot = {0};
	struct err err = {0};
	bool forgetful;
	int rc = 0;

	if (disk_find_corruption(m->disk))
		sim_violation(s, "durability", "%s: what its log wrote is refused as corrupt: %s", h->name,
			      disk_find_corruption(m->disk));
	/* An empty log beside other hosts: perhaps a new host's, perhaps what is left of one that has voted. */
	if (!disk_load(m->disk, &disk, &snapshot, &forgetful) && h->id != 1 && !forgetful) {
		disk_mark_log_incomplete(m->disk);
		forgetful = true;
	}
	if (snapshot.len)
		rc = node_load_model_snapshot(m->node, snapshot.data, snapshot.len, &err);
	if (rc == -ENOTSUP)
		node_stop(m->node, err.text);
	else if (rc < 0)
		sim_violation(s, "durability", "%s: the snapshot on its disk cannot be read", h->name);
	buf_free(&snapshot);
	check_member_began(s, h);
	sim_trace(s, "%s: clusterd begins%s", h->name, forgetful ? " with a log that was lost" : "");
	node_start_as_member(m->node, h->id, &disk, forgetful, sim_clock_ms(s, h));
	if (m->out)
		node_stop(m->node, "it has no place in the cluster any more");
	sim_schedule(s, 20000 + sim_random(host_rng(s, h), 100000), h, LIFE_CLUSTERD, join_group, 0, NULL, NULL);
}

void host_clusterd_start(struct sim *s, struct sim_host *h)
{
	struct sim_member *m = h->member;
	/* There must be one when the others join. */
	bool gives_snapshot = h->id == 1 && users_create_before_join(s);
	struct node_options o = {.host = h->name,
				 .act = run_action,
				 .data = h,
				 .snapshot_every = SNAPSHOT_EVERY + (gives_snapshot ? 0 : 6 * s->o.domains),
				 .checksum_every = CHECKSUM_EVERY + 4 * s->o.domains,
				 .max_level = h->max_level};

	/* While it boots an upgrade or the end of a fault begins nothing: corosync comes first. */
	if (!h->powered || h->boots || m->node)
		return;
	m->hung = m->stopped = false;
	m->node = node_new(&o);
	if (h->worker)
		worker_begin(s, h);
	else
		member_begin(s, h);
	sim_schedule(s, sim_random(host_rng(s, h), TICK_US), h, LIFE_CLUSTERD, on_tick, 0, NULL, NULL);
	sim_schedule(s, LOADS_US, h, LIFE_CLUSTERD, send_host_loads, 0, NULL, NULL);
	sim_schedule(s, sim_random(host_rng(s, h), AGENT_RETRY_US), h, LIFE_CLUSTERD, connect_agent, 0, NULL, NULL);
}

static void terminate_clusterd(struct sim *s, struct sim_host *h, bool kernel_runs)
{
	struct sim_member *m = h->member;

	if (!m->node)
		return;
	sim_trace(s, "%s: clusterd ends", h->name);
	h->life[LIFE_CLUSTERD]++;
	group_leave(s, h);
	links_process_ended(s, h, kernel_runs);
	disk_interrupt_writes(s, h, m->disk);
	fence_cancel_runs(s, h, NULL);
	if (m->agent_linked) {
		m->agent_linked = false;
		agent_connected(s, h, false);
	}
	node_free(TAKE_PTR(m->node));
	users_host_gone(s, h);
	host_mark_unhealthy(s, h);
}

void host_clusterd_stop(struct sim *s, struct sim_host *h)
{
	terminate_clusterd(s, h, true);
}

void host_clusterd_hang(struct sim *s, struct sim_host *h, bool hung)
{
	struct sim_member *m = h->member;

	if (m->hung == hung)
		return;
	m->hung = hung;
	if (hung) {
		host_mark_unhealthy(s, h);
		return;
	}
	/* Timers, the ring's news and the group's messages: which comes first is chance. */
	if (sim_chance(host_rng(s, h), 0.5))
		step_node(s, h, &(struct node_event){.type = NODE_EVENT_TICK});
	if (m->ring_waits)
		group_report_ring(s, h);
	if (sim_chance(host_rng(s, h), 0.5))
		step_node(s, h, &(struct node_event){.type = NODE_EVENT_TICK});
	group_schedule_delivery(s, h);
}

/* ---- the agent's process ------------------------------------------------------------------------- */

void host_agent_start(struct sim *s, struct sim_host *h)
{
	if (h->powered && !h->boots && !agent_is_running(h))
		agent_start(s, h);
}

void host_agent_stop(struct sim *s, struct sim_host *h)
{
	if (!agent_is_running(h))
		return;
	h->life[LIFE_AGENT]++;
	agent_stop(s, h);
	if (!h->member->agent_linked)
		return;
	h->member->agent_linked = false;
	step_node(s, h, &(struct node_event){.type = NODE_EVENT_AGENT, .u.agent.connected = false});
}

/* ---- power ----------------------------------------------------------------------------------------- */

void host_power_off(struct sim *s, struct sim_host *h, const char *why)
{
	if (!h->powered)
		return;
	sim_trace(s, "%s: no power any more: %s", h->name, why);
	host_mark_unhealthy(s, h);
	h->frozen = false;
	/* All of it at once: nobody hears of anybody's end. */
	h->life[LIFE_POWER]++;
	h->life[LIFE_AGENT]++;
	h->member->agent_linked = false;
	if (agent_is_running(h))
		agent_stop(s, h);
	agent_power_lost(s, h);
	terminate_clusterd(s, h, false);
	group_set_corosync_running(s, h, false);
	h->powered = false;
	h->off_us = s->now_us;
	group_changed(s, 0);
}

static void on_boot(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	h->boots = false;
	group_set_corosync_running(s, h, !h->worker);
	group_changed(s, 100000 + sim_random(sim_rng(s, RNG_HOST, h->id), 1000000));
	host_agent_start(s, h);
	host_clusterd_start(s, h);
}

/* With real timings most boots are in the first quarter of the range. The set-up, and the end of a random run, would
 * only cost time. */
static uint64_t draw_boot_us(struct sim *s, const struct sim_host *h)
{
	struct sim_rng *rng = sim_rng(s, RNG_HOST, h->id);

	if (!s->o.real_timings || !s->faults || (s->quiet && !sim_is_scripted(s)))
		return s->now_us ? BOOT_US / 2 + sim_random(rng, BOOT_US) : 0;
	return sim_random_between(rng, REAL_BOOT_MIN_US, REAL_BOOT_MAX_US / (sim_chance(rng, 0.7) ? 4 : 1));
}

void host_power_on(struct sim *s, struct sim_host *h)
{
	if (h->powered || h->gone)
		return;
	sim_trace(s, "%s: has power", h->name);
	h->powered = h->boots = true;
	h->powered_us = s->now_us;
	h->store_cut = false;
	h->lied_about = false;
	sim_schedule(s, draw_boot_us(s, h), h, LIFE_POWER, on_boot, 0, NULL, NULL);
}

static void on_reboot(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	host_power_off(s, h, "it reboots");
	host_power_on(s, h);
}

void host_reboot(struct sim *s, struct sim_host *h)
{
	sim_schedule(s, 100000 + sim_random(sim_rng(s, RNG_HOST, h->id), 2000000), h, LIFE_POWER, on_reboot, 0, NULL,
		     NULL);
}

void host_freeze(struct sim *s, struct sim_host *h)
{
	if (!h->powered || h->frozen)
		return;
	h->frozen = true;
	host_mark_unhealthy(s, h);
	group_changed(s, 0);
}

/* ---- well or not -------------------------------------------------------------------------------------- */

void host_mark_unhealthy(struct sim *s, struct sim_host *h)
{
	h->healthy_us = 0;
}

static bool are_hosts_linked(const struct sim *s, const struct sim_host *a, const struct sim_host *b)
{
	return net_reaches(s, a, b) && net_reaches(s, b, a);
}

static bool reaches_majority(const struct sim *s, const struct sim_host *h)
{
	unsigned reached = 0, members = 0;

	for (unsigned i = 1; i <= s->o.hosts; i++) {
		members += !s->host[i].worker;
		reached += !s->host[i].worker && are_hosts_linked(s, h, &s->host[i]);
	}
	return 2 * reached > members;
}

/* One member that is well is enough, if the worker can know of it. */
static bool is_worker_healthy(const struct sim *s, const struct sim_host *h)
{
	for (unsigned i = 1; i <= s->o.hosts; i++)
		if (!s->host[i].worker && s->host[i].healthy_us && are_hosts_linked(s, h, &s->host[i]) &&
		    node_is_caught_up(host_node(&s->host[i])) && worker_can_know_member(s, h, &s->host[i]))
			return host_clusterd_is_responsive(h) && !h->member->stopped;
	return false;
}

/* Nothing that is wrong with it could make the others miss it. */
static bool is_host_healthy(const struct sim *s, const struct sim_host *h)
{
	bool restarts = s->now_us < h->restarting_until_us;

	if (h->worker)
		return is_worker_healthy(s, h);
	if (!host_clusterd_is_responsive(h) || h->member->stopped || (!group_is_connected(h) && !restarts) ||
	    h->store_cut || !reaches_majority(s, h))
		return false;
	/* One link that is down between two who reach most of the others: a ring holds only one of them. */
	for (unsigned i = 1; i <= s->o.hosts; i++)
		if (s->host[i].powered && !s->host[i].frozen && !s->host[i].worker &&
		    !are_hosts_linked(s, h, &s->host[i]) && reaches_majority(s, &s->host[i]))
			return false;
	return restarts || node_is_caught_up(h->member->node);
}

static void update_hosts_health(struct sim *s)
{
	for (unsigned i = 1; i <= s->o.hosts; i++) {
		struct sim_host *one = &s->host[i];

		if (!is_host_healthy(s, one))
			one->healthy_us = 0;
		else if (!one->healthy_us)
			one->healthy_us = s->now_us;
	}
}

static void on_health_timer(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	update_hosts_health(s);
	sim_schedule(s, 500000, NULL, LIFE_POWER, on_health_timer, 0, NULL, NULL);
}

void host_thaw(struct sim *s, struct sim_host *h)
{
	if (!h->frozen)
		return;
	h->frozen = false;
	sim_resume_deferred_events(s, h);
	group_schedule_delivery(s, h);
	group_changed(s, 100 + sim_random(sim_rng(s, RNG_HOST, h->id), 200000));
	/* Those that it cannot reach are not well from now on. */
	update_hosts_health(s);
}

void host_new(struct sim *s, struct sim_host *h)
{
	h->member = mem_alloc(sizeof(*h->member));
	h->member->disk = disk_new(disk_done);
	group_port_new(h);
	if (h->id == 1)
		sim_schedule(s, 500000, NULL, LIFE_POWER, on_health_timer, 0, NULL, NULL);
}

void host_free(struct sim *s, struct sim_host *h)
{
	node_free(h->member->node);
	agent_free(s, h);
	disk_free(h->member->disk);
	free(h->member);
}
