/* Exactly half of the voters are present (one of two, two of four). They have everything that was committed, because
 * every quorum includes one of them; but the same is true of the other half. So they continue only when all others are
 * *confirmed dead*: then this half decides the log and becomes its only voters (clog.h, CLOG_EVENT_FENCED). The entry
 * that records it also marks the others as dead (model__epoch_start). Returning hosts are outvoted by the newer log and
 * become voters again.
 *
 * Who may seek the fence confirmation:
 *   - a process that has been NORMAL before. A newly started one may have missed commits of the other half: it waits
 * for all voters, like corosync's wait_for_all, or for an administrator who confirms that the others are off.
 *   - with a quorum device, the side that has its vote. With two voters and no device, both ask at once whether the
 * other one is off, but the lower node id switches off first, so that they do not fence each other. With four voters
 * and no device, nobody.
 *   - on each side only the lowest node id.
 * A host whose corosync is in the ring is alive and is not fenced, whatever its clusterd does. A host of which only
 * corosync has ended has DEADLINE_RETURN_HALF_MS to return. While the halves exchange heartbeats (node_ring.c),
 * everything begins later, by at most TIE_MERGE_MS. A host that is on gets the grace time of fence_sequence.h. */
#include "clusterd/core/member/node_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/deadlines.h"
#include "lib/cluster/host/node_ids.h"
#include "lib/cluster/settings.h"

#define TIE_DELAY_MS 6000
#define TIE_MERGE_MS 6000     /* by then the agents' heartbeats have taken over */
#define TIE_HEARTBEAT_MS 1500 /* a split heartbeat counts for so long; twice that may be taken off TIE_DELAY_MS */
#define TIE_REPLIES 2	      /* an agent's `off` logs in, reads the status, and switches */

static void add_node_id(uint32_t *list, size_t *count, uint32_t id)
{
	if (!node_ids_contain(list, *count, id) && *count < LIMIT_MEMBERS)
		list[(*count)++] = id;
}

static void cancel_tiebreak_fencing(struct node *n)
{
	struct node_tie *t = &n->tie;
	bool running = false;

	for (size_t i = 0; i < t->n_targets; i++)
		running |= t->targets[i].sequence.running != FENCE_STEP_NONE;
	t->n_targets = 0;
	if (running)
		node__emit_action(n, &(struct node_action){.type = NODE_ACTION_FENCE_CANCEL});
}

static void reset_tiebreak_state(struct node_tie *t)
{
	t->noted = t->given = false;
	t->n_fenced = 0;
	t->failure[0] = '\0';
	/* The device's vote for the previous view may have been reported to both sides; the same is true of the ring
	 * (node__tiebreak_on_ring). */
	t->corosync.quorate = t->corosync.device_votes = false;
}

/* Returns whether exactly half of the voters are present and there is no quorum. */
static bool is_even_voter_split(const struct node *n, const struct clog_status *st)
{
	size_t here = 0;

	if (st->phase != CLOG_IDLE)
		return false;
	for (size_t i = 0; i < st->n_voters; i++)
		here += node_ids_contain(st->members, st->n_members, st->voters[i]);
	if (MUTANT(fence_storm))
		return here;
	return st->n_voters >= 2 && 2 * here == st->n_voters && clog_is_even_split(n->clog);
}

/* Returns the lowest voter of this side, which acts for it; 0: none. */
static uint32_t tiebreak_lowest_voter_in_partition(const struct clog_status *st)
{
	uint32_t lowest = 0;

	for (size_t i = 0; i < st->n_voters; i++)
		if (node_ids_contain(st->members, st->n_members, st->voters[i]) && (!lowest || st->voters[i] < lowest))
			lowest = st->voters[i];
	return lowest;
}

static bool list_contains_absent_voter(const struct clog_status *st, const uint32_t *list, size_t n)
{
	for (size_t i = 0; i < st->n_voters; i++)
		if (!node_ids_contain(st->members, st->n_members, st->voters[i]) &&
		    node_ids_contain(list, n, st->voters[i]))
			return true;
	return false;
}

/* The lower node id must keep its lead, so it defers only while the higher one hears it. The higher one defers only
 * while the lower one does, which a host with a hanging corosync never does. */
bool node__tiebreak_may_peer_defer(const struct node *n, uint32_t node_id)
{
	struct clog_status st;

	if (node_id < n->node_id)
		return n->tie.heartbeat_ms && n->now_ms - n->tie.heartbeat_ms < TIE_HEARTBEAT_MS;
	node_clog_status(n, &st);
	return node__tiebreak_wait_reason(n, &st) == NODE_TIE_SPLIT;
}

void node__tiebreak_on_split_heartbeat(struct node *n, uint32_t node_id, bool may_defer)
{
	if (!model_is_voter(n->model.state, node_id))
		return;
	n->tie.heartbeat_ms = n->now_ms;
	if (may_defer)
		n->tie.merge_until_ms = n->now_ms + TIE_HEARTBEAT_MS;
}

/* Returns when this side begins to break the tie. */
static uint64_t tiebreak_begin_ms(const struct node_tie *t)
{
	if (t->merge_until_ms < t->since_ms)
		return t->since_ms;
	return t->merge_until_ms < t->since_ms + TIE_MERGE_MS ? t->merge_until_ms : t->since_ms + TIE_MERGE_MS;
}

/* With two voters and no device: returns for how long this side lets the other one fence first. The device of the other
 * side may have been silent for as long as this one's, and a device that answers slowly switches slowly. A newly
 * started corosync sees itself alone before it finds the others, so it waits longer. A side whose grace time has begun
 * late lets the other one go first, or both could switch off at once. */
static uint64_t fence_delay_ms(const struct node *n, const struct clog_status *st, const struct fence_sequence *s)
{
	const struct node_tie *t = &n->tie;
	bool was_seen = list_contains_absent_voter(st, t->seen, t->n_seen);

	if (t->corosync.device_configured || st->n_voters != 2)
		return 0;
	uint64_t turns = was_seen ? st->voters[0] < n->node_id || st->voters[1] < n->node_id : 2;
	if (n->deaf_ms && n->deaf_ms + DEADLINE_HEARD_MS >= t->since_ms)
		turns += 2;
	return turns ? turns * TIE_DELAY_MS + TIE_REPLIES * s->reply_ms + s->silence_ms : 0;
}

static bool may_absent_voter_rejoin_soon(const struct node *n, const struct clog_status *st)
{
	for (size_t i = 0; i < n->n_returning; i++)
		if (list_contains_absent_voter(st, &n->returning[i].node_id, 1) &&
		    n->now_ms + DEADLINE_RETURN_MS < n->returning[i].until_ms + DEADLINE_RETURN_HALF_MS)
			return true;
	return false;
}

/* This half continues only if all others are off, and that would end the guests of a healthy host. */
static bool is_any_absent_voter_heard(const struct node *n, const struct clog_status *st)
{
	for (size_t i = 0; i < st->n_voters; i++)
		if (!node_ids_contain(st->members, st->n_members, st->voters[i]) &&
		    node__host_heard_until_ms(n, model_host_by_node_id(&n->model, st->voters[i])))
			return true;
	return false;
}

enum node_tie_wait node__tiebreak_wait_reason(const struct node *n, const struct clog_status *st)
{
	const struct node_tie *t = &n->tie;

	if (!is_even_voter_split(n, st))
		return NODE_TIE_NONE;
	if (t->given)
		return NODE_TIE_DECISION;
	/* Without a quorum nobody can enable it again, so only its end time counts. */
	if (model_is_ha_disarmed(&n->model) && n->wall_ms < n->model.state->ha->until_ms &&
	    n->now_ms - t->since_ms < n->model.state->ha->for_ms)
		return NODE_TIE_DISARMED;
	if (MUTANT(fence_storm))
		return t->was_normal && tiebreak_lowest_voter_in_partition(st) == n->node_id ? NODE_TIE_FENCING
											     : NODE_TIE_OTHERS;
	if (list_contains_absent_voter(st, n->ring, n->n_ring))
		return NODE_TIE_CLUSTERD;
	if (may_absent_voter_rejoin_soon(n, st))
		return NODE_TIE_RETURN;
	if (n->now_ms < tiebreak_begin_ms(t))
		return NODE_TIE_SPLIT;
	if (is_any_absent_voter_heard(n, st))
		return NODE_TIE_HEARD;
	if (tiebreak_lowest_voter_in_partition(st) != n->node_id)
		return NODE_TIE_OTHERS;
	if (!t->was_normal && !MUTANT(alone_after_restart))
		return NODE_TIE_CONFIRMATION;
	if (!t->corosync.known)
		return NODE_TIE_COROSYNC;
	if (t->corosync.device_configured)
		return t->corosync.quorate && t->corosync.device_votes ? NODE_TIE_FENCING : NODE_TIE_DEVICE;
	return st->n_voters == 2 ? NODE_TIE_FENCING : NODE_TIE_NO_DEVICE;
}

static struct fence_sequence *find_fence_sequence(struct node_tie *t, uint32_t node_id)
{
	for (size_t i = 0; i < t->n_targets; i++)
		if (t->targets[i].node_id == node_id)
			return &t->targets[i].sequence;
	return NULL;
}

static void report_missing_fence_device(struct node *n, const Gantry__Host *h)
{
	struct node_tie *t = &n->tie;

	snprintf(t->failure, sizeof(t->failure), "%s has no fence device", h ? h->name : "a host");
	if (!t->noted)
		node__log_message(n, NODE_ERROR,
				  "%s: confirm that it is off with 'clusterctl fence confirm', or bring it back",
				  t->failure);
	t->noted = true;
}

static void advance_voter_fencing(struct node *n, const struct clog_status *st, const Gantry__Host *h)
{
	struct node_tie *t = &n->tie;
	struct fence_sequence *s = find_fence_sequence(t, h->node_id);
	enum fence_step step;
	uint64_t off_ms;

	if (!s) {
		node__log_message(n, NODE_WARNING,
				  "half of the voters are online: %s must be confirmed dead before they continue alone",
				  h->name);
		t->targets[t->n_targets] = (struct node_tie_target){.node_id = h->node_id};
		s = &t->targets[t->n_targets++].sequence;
	}
	uint64_t grace_ms = SETTING(n->model.state, FENCE_GRACE) * 1000;
	off_ms = fence_sequence_grace_end_ms(s, grace_ms, n->now_ms);
	if (off_ms < n->deaf_ms + grace_ms && !MUTANT(fence_without_grace))
		off_ms = n->deaf_ms + grace_ms;
	/* Some devices serve one client at a time, so no query gets in the way of the other side's `off`. */
	if (n->now_ms >= off_ms && n->now_ms - off_ms < fence_delay_ms(n, st, s))
		return;
	step = fence_sequence_next_step(s, off_ms, n->now_ms);
	if (!step)
		return;
	if (s->running)
		node__emit_action(n, &(struct node_action){.type = NODE_ACTION_FENCE_CANCEL, .u.fence.host = h});
	fence_sequence_begin_step(s, step, n->now_ms);
	node__emit_action(
		n, &(struct node_action){.type = NODE_ACTION_FENCE,
					 .u.fence = {.host = h, .check = step == FENCE_STEP_QUERY, .level = s->level}});
}

static void fence_other_partition(struct node *n, const struct clog_status *st)
{
	for (size_t i = 0; i < st->n_voters; i++) {
		uint32_t id = st->voters[i];
		const Gantry__Host *h = model_host_by_node_id(&n->model, id);

		if (node_ids_contain(st->members, st->n_members, id) ||
		    node_ids_contain(n->tie.fenced, n->tie.n_fenced, id))
			continue;
		if (h && h->n_fence)
			advance_voter_fencing(n, st, h);
		else
			report_missing_fence_device(n, h);
	}
}

static void report_fenced_voters_to_clog(struct node *n, const struct clog_status *st)
{
	struct clog_event event = {.type = CLOG_EVENT_FENCED};
	struct node_tie *t = &n->tie;

	for (size_t i = 0; i < st->n_voters; i++)
		if (!node_ids_contain(st->members, st->n_members, st->voters[i]) &&
		    !node_ids_contain(t->fenced, t->n_fenced, st->voters[i]))
			return;
	t->given = true;
	node__log_message(n, NODE_WARNING, "all other voters are confirmed dead: this half continues alone");
	event.u.fenced.nodes = t->fenced;
	event.u.fenced.n = t->n_fenced;
	node__enqueue_clog_event(n, &event);
}

void node__tiebreak_on_membership(struct node *n)
{
	struct node_tie *t = &n->tie;
	struct clog_status st;

	node_clog_status(n, &st);
	if (st.phase == CLOG_NORMAL)
		t->was_normal = true;
	if (st.view == t->view && st.phase != CLOG_NORMAL)
		return;
	cancel_tiebreak_fencing(n);
	reset_tiebreak_state(t);
	t->view = st.view;
	t->since_ms = n->now_ms;
}

void node__tiebreak_on_ring_change(struct node *n)
{
	if (!n->n_ring)
		n->tie.n_seen = 0;
	n->tie.corosync.quorate = n->tie.corosync.device_votes = false;
	for (size_t i = 0; i < n->n_ring; i++)
		add_node_id(n->tie.seen, &n->tie.n_seen, n->ring[i]);
}

void node__tiebreak_tick(struct node *n)
{
	struct clog_status st;

	node_clog_status(n, &st);
	if (n->stopped || node__tiebreak_wait_reason(n, &st) != NODE_TIE_FENCING) {
		cancel_tiebreak_fencing(n);
		return;
	}
	fence_other_partition(n, &st);
	report_fenced_voters_to_clog(n, &st);
}

static void on_voter_confirmed_dead(struct node *n, const Gantry__Host *h, const char *text, bool switched_off)
{
	struct node_tie *t = &n->tie;

	node__log_message(n, NODE_NOTICE, "%s is confirmed dead: %s", h->name, text);
	add_node_id(t->fenced, &t->n_fenced, h->node_id);
	if (switched_off && t->n_switched_off < LIMIT_MEMBERS)
		t->switched_off[t->n_switched_off++] =
			(struct node_host_boot){.node_id = h->node_id, .incarnation = h->incarnation};
	t->failure[0] = '\0';
}

bool node__tiebreak_on_fenced(struct node *n, const struct node_event *e)
{
	const Gantry__Host *h = model_host(&n->model, e->u.fenced.host);
	struct node_tie *t = &n->tie;
	struct fence_sequence *s = h ? find_fence_sequence(t, h->node_id) : NULL;
	const char *text = e->u.fenced.text;
	int rc = e->u.fenced.rc;
	bool off, known = t->failure[0];

	if (!s || !s->running)
		return false;
	off = s->running == FENCE_STEP_OFF;
	/* Both halves would wait for the other's watchdog, and both would continue. */
	if (e->u.fenced.confirmed_by == GANTRY__FENCE_METHOD__FENCE_METHOD_TIME && !MUTANT(timeout_always_confirms)) {
		rc = -ESTALE;
		text = "a watchdog cannot break the tie, because the other half would draw the same conclusion";
	}
	if (!fence_sequence_on_result(s, rc, e->u.fenced.level, n->now_ms)) {
		if (rc == 0)
			on_voter_confirmed_dead(n, h, text,
						off && e->u.fenced.confirmed_by ==
								GANTRY__FENCE_METHOD__FENCE_METHOD_DEVICE);
		else if (!s->failures)
			t->failure[0] = '\0';
		return true;
	}
	/* Queries keep their pace, so that both sides notice a device's return at about the same time. */
	if (off)
		fence_sequence_back_off(s, n->now_ms);
	snprintf(t->failure, sizeof(t->failure), "%s could not be confirmed dead: %s", h->name, text);
	if (off || !known)
		node__log_message(n, NODE_ERROR, "%s", t->failure);
	return true;
}

void node__tiebreak_confirm_host_off(struct node *n, const char *host)
{
	const Gantry__Host *h = model_host(&n->model, host);
	struct clog_status st;

	node_clog_status(n, &st);
	if (!h || n->stopped || !is_even_voter_split(n, &st) || node_ids_contain(st.members, st.n_members, h->node_id))
		return;
	if (node_ids_contain(n->ring, n->n_ring, h->node_id)) {
		node__log_message(n, NODE_WARNING, "%s is not off: its corosync responds", host);
		return;
	}
	node__log_message(n, NODE_WARNING, "an administrator has confirmed that %s is off", host);
	add_node_id(n->tie.fenced, &n->tie.n_fenced, h->node_id);
	if (!n->tie.given)
		report_fenced_voters_to_clog(n, &st);
}
