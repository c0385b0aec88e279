/* The leader's tasks: runs the manager over the model while this node leads an epoch and is current, carries out its
 * decisions, makes new hosts voters once they have the log, and takes the vote of those that are demoted. Each epoch
 * begins with a new manager, because the model contains everything it needs. Only fencing continues, if the same node
 * leads the next epoch. */
#include "clusterd/core/member/node_internal.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/cluster/host/node_ids.h"
#include "lib/cluster/settings.h"

/* The leader acts only while one of its own messages, sent at most this long ago, has returned through the group, and
 * with it everything ordered before. After a process was stopped, its timers may expire before it learns that it is no
 * longer the leader. */
#define LEAD_CONFIRMED_MS 3000
#define LEAD_CONFIRM_AGAIN_MS 20
#define LEAD_TICK_MS 500
#define LEAD_GAP_MS 2000    /* after so long without leading, what the node knows of the workers may be outdated */
#define LEAD_LISTEN_MS 1500 /* then it takes at most this long to hear the workers that are connected */
#define LEAD_REFUSED_MS 50
#define LEAD_ADD_AGAIN_MS 2000
#define LEAD_LEAVING_MS 10000 /* a demoted host that is still in the view has left it by then, and deleted its log */
#define LEAD_RAISE_AGAIN_MS 10000
/* When a quorum has just formed, the leader waits this long for missing hosts: the ports of a switch return one by one.
 */
#define LEAD_REJOIN_MS 30000
#define TOKEN_BYTES 32

/* The proposal that an answer belongs to. */
struct lead_request {
	struct node *node;
	const char *description;
	uint64_t epoch;
	bool votes; /* it changes the voters */
};

static void on_leader_proposal_result(void *data, const Gantry__CommandResult *result)
{
	const struct lead_request *r = data;
	struct node *n = r->node;
	struct node_lead *l = &n->lead;
	bool refused = result->status != GANTRY__STATUS__STATUS_OK;

	if (r->votes) {
		l->adding = 0;
		l->add_not_before_ms = n->now_ms + (refused ? LEAD_ADD_AGAIN_MS : 0);
	}
	if (refused)
		node__log_message(n, NODE_INFO, "a decision of this leader was refused (%s): %s", r->description,
				  result->text);
	/* A later event calls the manager: this may run inside the proposing function. */
	if (refused && !r->votes && r->epoch == l->epoch) {
		l->refused = true;
		l->due_ms = n->now_ms + LEAD_REFUSED_MS;
	}
}

static void propose_leader_command(struct node *n, Gantry__Command *command, bool votes)
{
	struct lead_request *r = mem_alloc(sizeof(*r));

	*r = (struct lead_request){
		.node = n, .description = command_description(command), .epoch = n->lead.epoch, .votes = votes};
	node__propose(n, BY_LEADER, command, false, on_leader_proposal_result, r, true);
}

static void emit_fence_action(struct node *n, const struct manager_action *wanted)
{
	struct node_action a = {.type = wanted->type == MANAGER_ACTION_FENCE_CANCEL ? NODE_ACTION_FENCE_CANCEL
										    : NODE_ACTION_FENCE,
				.u.fence = {.host = model_host(&n->model, wanted->host),
					    .check = wanted->type == MANAGER_ACTION_FENCE_QUERY,
					    .on = wanted->type == MANAGER_ACTION_SWITCH_ON,
					    .level = wanted->level,
					    .by_time = wanted->by_time}};

	/* A result that still waits must not pass for that of the next run. */
	for (size_t i = 0; i < n->lead.n_fenced && a.type == NODE_ACTION_FENCE_CANCEL; i++)
		if (strcmp(n->lead.fenced[i].host, wanted->host) == 0)
			n->lead.fenced[i].host[0] = '\0';
	if (a.u.fence.host)
		node__emit_action(n, &a);
}

/* Adds the random token of a migration, because pure code has none. The model refuses a migration without it. */
static void add_migration_token(struct node *n, Gantry__Command *command)
{
	uint8_t token[TOKEN_BYTES] = {0};
	bool done = false;

	if (command->body_case != GANTRY__COMMAND__BODY_MIGRATE_START)
		return;
	node__emit_action(n,
			  &(struct node_action){.type = NODE_ACTION_RANDOM, .u.random = {token, sizeof(token), &done}});
	pb_set_bytes(&command->migrate_start->token, token, done ? sizeof(token) : 0);
}

static void step_cluster_manager(struct node *n, struct manager_event *event)
{
	const struct manager_action *actions;
	Gantry__Command **commands;
	size_t count, n_commands = 0;

	event->now_ms = n->now_ms;
	event->wall_ms = n->wall_ms;
	event->deaf_ms = n->deaf_ms;
	event->zone = n->zone;
	event->epoch = n->lead.epoch;
	event->awaits_rosters = n->roster.n_listed && n->now_ms < n->lead.listens_until_ms;
	manager_step(n->lead.manager, &n->model, event, &actions, &count);
	if (!count)
		return;
	commands = mem_alloc(count * sizeof(*commands));
	for (size_t i = 0; i < count; i++) {
		if (actions[i].type != MANAGER_ACTION_PROPOSE) {
			emit_fence_action(n, &actions[i]);
			continue;
		}
		node__log_message(n, NODE_INFO, "leader: %s", actions[i].reason);
		commands[n_commands] = pb_clone(actions[i].command);
		add_migration_token(n, commands[n_commands++]);
	}
	/* Copies them: an action may step the node and so the manager, which invalidates the manager's actions. */
	for (size_t i = 0; i < n_commands; i++) {
		propose_leader_command(n, commands[i], false);
		gantry__command__free_unpacked(commands[i], NULL);
	}
	free(commands);
}

static void report_membership_to_manager(struct node *n)
{
	struct manager_event event = {.type = MANAGER_EVENT_MEMBERS};
	struct node_ids members, synced, seen, nodes, answering;
	struct clog_status st;

	node_clog_status(n, &st);
	node__update_worker_liveness(n);
	members = node__member_and_worker_ids(n, st.members, st.n_members, NODE_PRESENT);
	synced = node__member_and_worker_ids(n, st.synced, st.n_synced, NODE_REJOINED);
	nodes = node__member_and_worker_ids(n, n->ring, n->n_ring, NODE_AWAITED);
	answering = node__member_and_worker_ids(n, NULL, 0, NODE_AGENT_ONLY);
	seen = node__member_and_seen_worker_ids(n, n->lead.seen, n->lead.n_seen);
	event.u.members.members = members.ids;
	event.u.members.n_members = members.n;
	event.u.members.synced = synced.ids;
	event.u.members.n_synced = synced.n;
	event.u.members.patience_until_ms = n->lead.formed_ms ? n->lead.formed_ms + LEAD_REJOIN_MS : 0;
	event.u.members.formed_ms = n->lead.formed_ms;
	if (n->lead.rebooted)
		event.u.members.boot_until_ms = n->lead.formed_ms + SETTING(n->model.state, HOST_BOOT_WAIT) * 1000;
	event.u.members.seen = seen.ids;
	event.u.members.n_seen = seen.n;
	event.u.members.nodes = nodes.ids;
	event.u.members.n_nodes = nodes.n;
	event.u.members.answering = answering.ids;
	event.u.members.n_answering = answering.n;
	event.u.members.returning = n->returning;
	event.u.members.n_returning = n->n_returning;
	n->lead.members_known = true;
	step_cluster_manager(n, &event);
	free(members.ids);
	free(synced.ids);
	free(nodes.ids);
	free(answering.ids);
	free(seen.ids);
}

/* Returns whether there was something to tell. */
static bool report_worker_hosts_to_manager(struct node *n)
{
	if (!node__update_worker_liveness(n))
		return false;
	report_membership_to_manager(n);
	return true;
}

static void step_down_as_leader(struct node *n)
{
	node__log_message(n, NODE_NOTICE, "this host leads no more (epoch %" PRIu64 ")", n->lead.epoch);
	n->lead.former = TAKE_PTR(n->lead.manager);
	n->lead.adding = 0;
}

/* In a partial partition corosync forms a new ring every 1.5 s, and no fencing would ever end. No host can have had a
 * quorum between two successive epochs, so what was learned of a missing one still holds. */
static bool may_continue_fencing(const struct node *n, const struct clog_status *st)
{
	const struct node_lead *l = &n->lead;

	if (n->now_ms - l->led_ms > LEAD_CONFIRMED_MS || manager_is_switching_off_any(l->former, n->ring, n->n_ring))
		return false;
	if (st->phase == CLOG_NORMAL)
		return st->leader == n->node_id && st->epoch == l->epoch + 1;
	return st->phase == CLOG_SYNC || st->phase == CLOG_ADOPT;
}

static void cancel_fencing_of_former_epoch(struct node *n)
{
	manager_free(TAKE_PTR(n->lead.former));
	n->lead.n_fenced = 0;
	node__emit_action(n, &(struct node_action){.type = NODE_ACTION_FENCE_CANCEL});
}

static void record_corosync_ring_hosts(struct node *n)
{
	struct node_lead *l = &n->lead;

	if (l->ring_seen)
		return;
	l->ring_seen = true;
	for (size_t i = 0; i < n->n_ring; i++)
		if (!node_ids_contain(l->seen, l->n_seen, n->ring[i]) && l->n_seen < LIMIT_MEMBERS)
			l->seen[l->n_seen++] = n->ring[i];
}

/* Returns whether the corosyncs of most voters are in the ring. */
static bool corosync_ring_has_majority(const struct node *n, const struct clog_status *st)
{
	size_t here = 0;

	for (size_t i = 0; i < st->n_voters; i++)
		here += node_ids_contain(n->ring, n->n_ring, st->voters[i]);
	return here * 2 > st->n_voters;
}

static void record_boots_of_online_members(struct node *n, const struct clog_status *st)
{
	struct node_lead *l = &n->lead;

	l->n_boots = 0;
	for (size_t i = 0; i < st->n_members && l->n_boots < LIMIT_MEMBERS; i++) {
		const Gantry__Host *h = model_host_by_node_id(&n->model, st->members[i]);

		if (h && h->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE && *h->boot)
			l->boots[l->n_boots++] = (struct node_host_boot){h->node_id, h->incarnation, str_hash(h->boot)};
	}
}

/* A missing host cannot tell whether it is booting. That is likely if a member reports a new boot although the cluster
 * has never lost it: then both went down together with the quorum. */
static void detect_power_failure(struct node *n)
{
	struct node_lead *l = &n->lead;

	for (size_t i = 0; i < l->n_boots && !l->rebooted && n->now_ms < l->formed_ms + LEAD_REJOIN_MS; i++) {
		const Gantry__Host *h = model_host_by_node_id(&n->model, l->boots[i].node_id);

		l->rebooted =
			h && h->incarnation == l->boots[i].incarnation && str_hash(h->boot) != l->boots[i].boot_hash;
		l->members_known &= !l->rebooted;
	}
}

/* Records on every node whether there was a quorum just before. A hanging clusterd interrupts the log's quorum, not
 * that of the hosts; and so does a clusterd that connects to its corosync anew. */
static void track_cold_start_grace_period(struct node *n, const struct clog_status *st)
{
	struct node_lead *l = &n->lead;

	if (st->phase == CLOG_IDLE && n->n_ring && !corosync_ring_has_majority(n, st))
		l->cold = true;
	if (!node_is_caught_up(n))
		return;
	if (l->cold) {
		/* A quorum that breaks while hosts boot does not end the wait for them. */
		l->rebooted &= n->now_ms < l->formed_ms + SETTING(n->model.state, HOST_BOOT_WAIT) * 1000;
		l->cold = false;
		l->n_seen = 0;
		l->ring_seen = false;
		node__clear_worker_seen_flags(n);
		l->formed_ms = n->now_ms;
		record_boots_of_online_members(n, st);
	}
	detect_power_failure(n);
	record_corosync_ring_hosts(n);
}

/* A host that is promoted right after its demotion must not get a vote for the log that it is deleting. Every node
 * records this, because any may lead the next epoch. */
static void delay_new_voters_after_demotion(struct node *n, const struct clog_status *st)
{
	for (size_t i = 0; i < st->n_members; i++) {
		const Gantry__Host *host = model_host_by_node_id(&n->model, st->members[i]);

		if (host && host->worker)
			n->lead.leaving_until_ms = n->now_ms + LEAD_LEAVING_MS;
	}
}

static bool is_leadership_confirmed(struct node *n, const struct clog_status *st)
{
	if (st->confirmed_ms && n->now_ms - st->confirmed_ms <= LEAD_CONFIRMED_MS)
		return true;
	if (n->lead.due_ms > n->now_ms + LEAD_CONFIRM_AGAIN_MS)
		n->lead.due_ms = n->now_ms + LEAD_CONFIRM_AGAIN_MS;
	return false;
}

/* The node may be a new leader, or its process may have been stopped. */
static void await_rosters_after_gap(struct node *n)
{
	if (n->now_ms - n->lead.led_ms >= LEAD_GAP_MS)
		n->lead.listens_until_ms = n->now_ms + LEAD_LISTEN_MS;
	n->lead.led_ms = n->now_ms;
}

/* Returns whether this node leads, has a manager of this epoch, and is current. */
static bool update_leadership(struct node *n)
{
	struct node_lead *l = &n->lead;
	struct clog_status st;
	bool leads;

	node_clog_status(n, &st);
	track_cold_start_grace_period(n, &st);
	delay_new_voters_after_demotion(n, &st);
	if (node_is_caught_up(n) && l->manager && l->epoch == st.epoch && !is_leadership_confirmed(n, &st))
		return false;
	leads = node_is_caught_up(n) && st.leader == n->node_id;
	if (l->manager && (!leads || l->epoch != st.epoch))
		step_down_as_leader(n);
	if (l->former && !may_continue_fencing(n, &st))
		cancel_fencing_of_former_epoch(n);
	if (!leads)
		return false;
	if (!is_leadership_confirmed(n, &st))
		return false;
	await_rosters_after_gap(n);
	if (!l->manager) {
		node__log_message(n, NODE_NOTICE, "this host leads epoch %" PRIu64, st.epoch);
		l->manager = manager_new();
		manager_inherit_fencing(l->manager, l->former);
		manager_free(TAKE_PTR(l->former));
		l->epoch = st.epoch;
		node__start_worker_grace_periods(n);
		report_membership_to_manager(n);
	}
	/* No member serves the workers now, so their silence says nothing about them. */
	if (!node_is_quorate(n))
		node__start_worker_grace_periods(n);
	return true;
}

/* Makes a new host a voter once it is present and has the log. Earlier, the quorum could depend on a host that cannot
 * acknowledge yet. */
static void propose_new_voter(struct node *n)
{
	const Gantry__ClusterModel *s = n->model.state;
	struct clog_status st;

	node_clog_status(n, &st);
	if (n->lead.adding || n->now_ms < n->lead.add_not_before_ms || n->now_ms < n->lead.leaving_until_ms)
		return;
	for (size_t i = 0; i < st.n_synced; i++) {
		Gantry__Command command = GANTRY__COMMAND__INIT;
		Gantry__CmdHostAdd add = GANTRY__CMD_HOST_ADD__INIT;
		Gantry__Host *host = model_host_by_node_id(&n->model, st.synced[i]);

		if (!host || host->worker || host->demoting || model_is_voter(s, st.synced[i]))
			continue;
		node__log_message(n, NODE_NOTICE, "host %s holds the log: it gets a vote", host->name);
		add.host = host;
		command.epoch = n->lead.epoch;
		command.body_case = GANTRY__COMMAND__BODY_HOST_ADD;
		command.host_add = &add;
		n->lead.adding = st.synced[i];
		propose_leader_command(n, &command, true);
		return;
	}
}

static bool has_quorum_without_host(const struct clog_status *st, uint32_t node_id)
{
	size_t others = 0, here = 0;

	for (size_t i = 0; i < st->n_voters; i++) {
		others += st->voters[i] != node_id;
		here += st->voters[i] != node_id && node_ids_contain(st->synced, st->n_synced, st->voters[i]);
	}
	return 2 * here > others;
}

/* The last step removes the host from corosync.conf. Without a log it would then not even know whom to ask. So it
 * must have the log, or still be a worker and know that its promotion was taken back. */
static bool may_demote_host_to_worker(const struct node *n, const struct clog_status *st, const Gantry__Host *h)
{
	if (node_ids_contain(st->voters, st->n_voters, h->node_id))
		return has_quorum_without_host(st, h->node_id);
	if (h->runs_dlm)
		return false;
	/* Until its agent has reported, runs_dlm may be that of an earlier boot. */
	return (node_ids_contain(st->synced, st->n_synced, h->node_id) &&
		h->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE && h->agent_connected) ||
	       node__has_worker_rejoined(n, h);
}

/* Takes the next step of one demotion. */
static void advance_host_demotion(struct node *n)
{
	const Gantry__ClusterModel *s = n->model.state;
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdHostDemote body = GANTRY__CMD_HOST_DEMOTE__INIT;
	struct clog_status st;

	if (n->lead.adding || n->now_ms < n->lead.add_not_before_ms)
		return;
	node_clog_status(n, &st);
	for (size_t i = 0; i < s->n_hosts && !body.node_id; i++)
		if (s->hosts[i]->demoting && may_demote_host_to_worker(n, &st, s->hosts[i]))
			body.node_id = s->hosts[i]->node_id;
	if (!body.node_id)
		return;
	command.epoch = n->lead.epoch;
	command.body_case = GANTRY__COMMAND__BODY_HOST_DEMOTE;
	command.host_demote = &body;
	n->lead.adding = body.node_id;
	propose_leader_command(n, &command, true);
}

/* Enables the next feature level once every host supports it. */
static void raise_feature_level(struct node *n)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdFeatureLevelRaise raise = GANTRY__CMD_FEATURE_LEVEL_RAISE__INIT;

	raise.level = node__next_feature_level(n);
	if (!raise.level || n->now_ms < n->lead.raise_not_before_ms)
		return;
	n->lead.raise_not_before_ms = n->now_ms + LEAD_RAISE_AGAIN_MS;
	node__log_message(n, NODE_NOTICE,
			  "every host supports feature level %" PRIu32 " (%s): the cluster uses it from now on",
			  raise.level, feature_level_first_release(raise.level));
	command.epoch = n->lead.epoch;
	command.body_case = GANTRY__COMMAND__BODY_FEATURE_LEVEL_RAISE;
	command.feature_level_raise = &raise;
	propose_leader_command(n, &command, false);
}

static void propose_power_on_after_tiebreak(struct node *n)
{
	while (n->tie.n_switched_off) {
		const struct node_host_boot *off = &n->tie.switched_off[--n->tie.n_switched_off];
		const Gantry__Host *h = model_host_by_node_id(&n->model, off->node_id);
		Gantry__Command command = GANTRY__COMMAND__INIT;
		Gantry__CmdFencePowerOn body = GANTRY__CMD_FENCE_POWER_ON__INIT;

		if (!h || h->state != GANTRY__HOST_STATE__HOST_STATE_DEAD || model_feature_level(&n->model) < LEVEL_1_1)
			continue;
		body.host = h->name;
		body.incarnation = off->incarnation;
		command.epoch = n->lead.epoch;
		command.body_case = GANTRY__COMMAND__BODY_FENCE_POWER_ON;
		command.fence_power_on = &body;
		propose_leader_command(n, &command, false);
	}
}

/* Returns false while the result of a watchdog's timeout waits for the voters. */
static bool settle_fence_result(const struct node *n, struct node_fenced *result)
{
	enum node_timeout_verdict verdict;

	if (result->rc != 0 || result->confirmed_by != GANTRY__FENCE_METHOD__FENCE_METHOD_TIME)
		return true;
	verdict = node__judge_watchdog_timeout(n, result->host, result->ended_ms);
	if (verdict == NODE_TIMEOUT_VOID) {
		result->rc = -EBUSY;
		snprintf(result->text, sizeof(result->text),
			 "its watchdog may still be fed: the agents of too few voters can tell that it sent no "
			 "heartbeat");
	}
	return verdict != NODE_TIMEOUT_UNDECIDED;
}

static void deliver_fence_results(struct node *n)
{
	struct node_lead *l = &n->lead;
	size_t kept = 0;

	/* A worker that has returned voids a confirmation by timeout. */
	report_worker_hosts_to_manager(n);
	for (size_t i = 0; i < l->n_fenced; i++) {
		struct node_fenced result = l->fenced[i];
		struct manager_event event = {.type = MANAGER_EVENT_FENCED};

		if (*result.host && !settle_fence_result(n, &result)) {
			l->fenced[kept++] = result;
			continue;
		}
		event.u.fenced.host = result.host;
		event.u.fenced.rc = result.rc;
		event.u.fenced.text = result.text;
		event.u.fenced.confirmed_by = result.confirmed_by;
		event.u.fenced.level = result.level;
		if (*result.host)
			step_cluster_manager(n, &event);
	}
	l->n_fenced = kept;
}

void node__leader_on_model_change(struct node *n)
{
	struct manager_event event = {.type = MANAGER_EVENT_MODEL};
	bool hosts_changed;

	if (!update_leadership(n))
		return;
	/* Whether a worker is back depends on its state. */
	hosts_changed = n->lead.layout != model_layout_version(&n->model);
	n->lead.layout = model_layout_version(&n->model);
	if (!hosts_changed || !report_worker_hosts_to_manager(n))
		step_cluster_manager(n, &event);
	propose_new_voter(n);
}

bool node__leader_on_workers_change(struct node *n)
{
	if (!update_leadership(n))
		return false;
	report_worker_hosts_to_manager(n);
	return true;
}

/* A process that was stopped decides nothing yet; the next tick calls the manager. */
void node__leader_on_membership(struct node *n)
{
	n->lead.members_known = false;
	if (!update_leadership(n))
		return;
	report_membership_to_manager(n);
	propose_new_voter(n);
}

void node__leader_tick(struct node *n)
{
	struct manager_event tick = {.type = MANAGER_EVENT_TICK}, refused = {.type = MANAGER_EVENT_REFUSED};

	if (n->now_ms < n->lead.due_ms) {
		/* The manager's own tick makes the postponed decisions, too. */
		if (n->lead.manager && n->now_ms >= manager_next_deadline_ms(n->lead.manager))
			node__leader_on_model_change(n);
		return;
	}
	n->lead.due_ms = n->now_ms + LEAD_TICK_MS;
	if (!update_leadership(n))
		return;
	if (!n->lead.members_known)
		report_membership_to_manager(n);
	deliver_fence_results(n);
	node__probe_silent_workers(n);
	if (n->lead.refused) {
		n->lead.refused = false;
		step_cluster_manager(n, &refused);
	}
	step_cluster_manager(n, &tick);
	propose_new_voter(n);
	advance_host_demotion(n);
	propose_power_on_after_tiebreak(n);
	raise_feature_level(n);
}

/* Keeps the result until it is certain that this node still leads, because it must not be lost. */
void node__leader_on_fence_result(struct node *n, const struct node_event *e)
{
	struct node_lead *l = &n->lead;
	struct node_fenced *result;

	if (!l->manager && !l->former)
		return;
	l->fenced = mem_realloc(l->fenced, (l->n_fenced + 1) * sizeof(*l->fenced));
	result = &l->fenced[l->n_fenced++];
	*result = (struct node_fenced){.rc = e->u.fenced.rc,
				       .confirmed_by = e->u.fenced.confirmed_by,
				       .level = e->u.fenced.level,
				       .ended_ms = n->now_ms};
	snprintf(result->host, sizeof(result->host), "%s", e->u.fenced.host);
	snprintf(result->text, sizeof(result->text), "%s", e->u.fenced.text ?: "");
	if (update_leadership(n))
		deliver_fence_results(n);
}

void node__leader_on_host_loads(struct node *n, const struct planner_loads *loads)
{
	struct manager_event event = {.type = MANAGER_EVENT_LOADS, .u.loads = *loads};

	if (!n->worker && update_leadership(n))
		step_cluster_manager(n, &event);
}

bool node_manager_cache_is_valid(const struct node *n)
{
	return !n->lead.manager || manager_cache_is_valid(n->lead.manager, &n->model);
}

void node__leader_free(struct node *n)
{
	manager_free(n->lead.manager);
	n->lead.manager = NULL;
	manager_free(TAKE_PTR(n->lead.former));
	free(n->lead.fenced);
}
