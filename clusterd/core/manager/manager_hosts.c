/* Decides about hosts: lost, returning, to be fenced. */
#include <inttypes.h>
#include <stdio.h>

#include "clusterd/core/manager/manager_internal.h"
#include "clusterd/core/model/cluster/model_selftest.h"
#include "lib/cluster/settings.h"

#define ABSENT_MS 2000
#define FENCE_RETRY_MS 5000 /* doubled after each failure */
#define FENCE_RETRY_MAX_MS 60000
#define FENCES_AT_ONCE 64 /* each is a process on the leader */

/* Reports once per incarnation of the host. */
static bool should_log_host_event(struct manager *mgr, const Gantry__Host *h, uint64_t state)
{
	return manager__may_repeat_decision(mgr, "note host", h->name, state ^ (uint64_t)h->node_id << 32, UINT64_MAX);
}

/* ---- information about hosts ---------------------------------------------- */

static bool is_worker_silent(const struct manager *mgr, const Gantry__Host *h)
{
	return h->worker && !manager__is_host_in_membership(mgr, h) &&
	       !manager__contains_node_id(mgr->answering, mgr->n_answering, h->node_id);
}

/* Workers fall silent one after the other, also if one switch has cut them all off. A new leader has yet to hear any.
 */
static bool host_seems_lost(const struct manager *mgr, const Gantry__Host *h)
{
	if (h->state == HOST(LOST) || h->state == HOST(FENCING) || !manager__is_host_alive(mgr, h))
		return true;
	return is_worker_silent(mgr, h) && mgr->now_ms - mgr->began_ms >= ABSENT_MS;
}

/* Returns whether so many hosts seem lost that this host is probably the isolated one. Prevents fencing them all. */
static bool is_fence_storm(const struct manager *mgr, const struct model *m)
{
	size_t lost = 0, others = 0;

	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];

		if (h->state == HOST(DEAD) || h->state == HOST(JOINING) || h->node_id == m->state->leader ||
		    model_is_host_in_standby(h) || manager__is_down_for_maintenance(m, h))
			continue;
		others++;
		lost += host_seems_lost(mgr, h);
	}
	return lost * 100 > others * SETTING(m->state, FENCE_SHARE) && others > 1;
}

static bool defer_fencing_in_storm(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	char text[ERR_TEXT_MAX];

	if (mgr->storm == STORM_UNKNOWN)
		mgr->storm = is_fence_storm(mgr, m) ? STORM_YES : STORM_NO;
	if (mgr->storm == STORM_NO)
		return false;
	if (!should_log_host_event(mgr, h, h->incarnation | 1ull << 63))
		return true;
	snprintf(text, sizeof(text),
		 "not fenced: more than %u %% of the other hosts seem lost at once, which suggests that the leader "
		 "itself is isolated. Confirm hosts that are off with 'clusterctl fence confirm', or fence one with "
		 "'clusterctl fence run'",
		 (unsigned)SETTING(m->state, FENCE_SHARE));
	manager__log_event(mgr, ERROR, "host", h->name, "fence-held", text);
	return true;
}

static const char *host_loss_reason(const Gantry__Host *h)
{
	return h->worker ? "no member has contact with it" : "it left the corosync membership";
}

static void handle_lost_host(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	/* The host is empty: no confirmation is needed, and fencing a booting host does not help. */
	if (model_rolling_maint_is_rebooting(m, h) || manager__is_down_for_maintenance(m, h))
		return;
	if (manager__is_host_alive(mgr, h))
		return; /* it has returned but is not synced yet: it will be online or leave again */
	if (!h->n_fence) {
		if (should_log_host_event(mgr, h, h->incarnation))
			manager__log_event(mgr, ERROR, "host", h->name, "host-unfenceable",
					   "it cannot be confirmed dead: it has no fence device, so its domains are "
					   "not restarted elsewhere. Add one with 'clusterctl fence set', or confirm "
					   "that it is off with 'clusterctl fence confirm'");
		return;
	}
	if (manager__is_ha_disarmed(m) || defer_fencing_in_storm(mgr, m, h))
		return;
	manager__propose_host_state(mgr, h, HOST(FENCING), host_loss_reason(h), "");
}

/* A host that only has its watchdog needs no process, and its wait should begin at once. */
static bool must_wait_for_fencing_slot(const struct manager *mgr, const Gantry__Host *h)
{
	size_t running = 0;

	for (size_t i = 0; i < mgr->n_fences && running < FENCES_AT_ONCE; i++)
		running += mgr->fences[i].running;
	return running == FENCES_AT_ONCE &&
	       !(h->n_fence == 1 && model_str_equal(h->fence[0]->agent, MODEL_WATCHDOG_DEVICE));
}

/* Returns whether the result of fencing this host could not be committed. Its request would then be carried out again
 * after each of its boots. */
static bool is_needed_to_commit_its_fencing(const struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	size_t remaining = 0;

	if (!model_is_voter(m->state, h->node_id) || !manager__is_host_alive(mgr, h))
		return false;
	for (size_t i = 0; i < m->state->n_voters; i++) {
		const Gantry__Host *voter = model_host_by_node_id(m, m->state->voters[i]);

		remaining += voter && !voter->fence_requested && manager__is_host_in_membership(mgr, voter);
	}
	return !model_can_commit_fence_result(m->state, remaining);
}

static void decide_fencing(struct manager *mgr, const struct model *m, const Gantry__Host *h, bool back)
{
	struct fence_state *f = manager__get_fence_state(mgr, h);
	struct manager_action *a;
	bool requested;

	if (f->confirmed) {
		manager__propose_host_state(mgr, h, HOST(DEAD), f->text, f->text);
		return;
	}
	if (MUTANT(restart_before_fencing) || MUTANT(lease_without_confirmation)) {
		manager__propose_host_state(mgr, h, HOST(DEAD), "it left the corosync membership",
					    "it left the corosync membership");
		return;
	}
	if (f->running) {
		f->came_back |= manager__is_host_alive(mgr, h);
		return;
	}
	/* An administrator's request is carried out once; if it fails, the host keeps its state. */
	requested = h->fence_requested && !(f->failures && manager__is_host_alive(mgr, h));
	/* Other voters may have been lost since the request. */
	if (requested && is_needed_to_commit_its_fencing(mgr, m, h))
		requested = false;
	if (back && !requested && !MUTANT(fence_without_checking)) {
		manager__propose_host_state(mgr, h, HOST(ONLINE), "it came back before it was fenced", "");
		return;
	}
	/* Hosts that are present are not fenced, even if they are not synced yet. A new leader checks for a storm
	 * again. */
	if (mgr->now_ms < f->again_ms || mgr->n_actions >= LIMIT_MANAGER_ACTIONS || must_wait_for_fencing_slot(mgr, h))
		return;
	if (!requested && ((manager__is_host_alive(mgr, h) && !MUTANT(fence_without_checking)) ||
			   manager__is_ha_disarmed(m) || defer_fencing_in_storm(mgr, m, h)))
		return;
	f->running = true;
	f->came_back = manager__is_host_alive(mgr, h);
	a = manager__queue_output_action(mgr, MANAGER_ACTION_FENCE,
					 "a lost host must be confirmed dead before its domains move");
	a->host = h->name;
}

#define CLUSTERD_GONE(other)                                                                                           \
	"its clusterd does not run, although its " other " does: its domains keep running, and are not moved or "      \
	"restarted meanwhile. See 'journalctl -u clusterd' there"

/* Handles a host that the model has online and that is not a member: its clusterd does not run, or has not joined
 * since the quorum formed. It receives no new domains until it returns. (The leader's own decisions use
 * manager__is_member.) */
static void handle_absent_host(struct manager *mgr, const Gantry__Host *h)
{
	const struct manager_returning *returning = manager__find_returning_host(mgr, h);
	bool headless = manager__is_host_alive(mgr, h);
	Gantry__Command *c;

	/* News from the group and from the ring arrive separately, so a host that is lost or about to join can look
	 * absent for a moment. */
	if (mgr->now_ms - manager__state_entered_at_ms(mgr, "absent", h->name, h->incarnation << 1 | headless) <
	    ABSENT_MS)
		return;
	if (!h->agent_connected || !manager__may_propose(mgr, "info", h->name, h->incarnation))
		return;
	if (returning && returning->split)
		manager__log_event(mgr, WARNING, "host", h->name, "corosync-split",
				   "it has left the corosync membership, but its clusterd still responds: its domains "
				   "keep running. Unless it rejoins soon, it is fenced. Check its corosync and its "
				   "cluster links");
	else if (returning)
		manager__log_event(mgr, WARNING, "host", h->name, "corosync-stopped",
				   "its corosync has stopped: its domains keep running. Unless corosync is back within "
				   "20 seconds, the host stops its HA domains and is fenced");
	else if (is_worker_silent(mgr, h))
		manager__log_event(mgr, WARNING, "host", h->name, "worker-awaited",
				   "no member has contact with it: its clusterd may be restarting, or looking for a "
				   "member. It accepts no new domains, and is declared lost unless it reconnects soon");
	else if (headless)
		manager__log_event(mgr, ERROR, "host", h->name, "clusterd-gone",
				   h->worker ? CLUSTERD_GONE("agent") : CLUSTERD_GONE("corosync"));
	else
		manager__log_event(mgr, WARNING, "host", h->name, "host-awaited",
				   "it has not rejoined since the quorum formed, and may still be booting: it accepts "
				   "no new domains, and is declared lost unless it rejoins soon");
	c = manager__propose(mgr, "%s takes nothing new until %s", h->name,
			     headless ? "its clusterd is back" : "it has joined");
	c->body_case = GANTRY__COMMAND__BODY_HOST_INFO;
	c->host_info = PB_NEW(Gantry__CmdHostInfo, gantry__cmd_host_info__init);
	c->host_info->host = PB_NEW(Gantry__Host, gantry__host__init);
	pb_set_string(&c->host_info->host->name, h->name);
}

/* When the quorum has just formed, for example after a power failure, missing hosts get time to boot. Hosts that were
 * present and left are lost immediately. */
static bool host_may_be_booting(const struct manager *mgr, const Gantry__Host *h)
{
	return mgr->now_ms < mgr->patience_until_ms && !manager__contains_node_id(mgr->seen, mgr->n_seen, h->node_id);
}

static void propose_host_lost(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	char reason[80];

	snprintf(reason, sizeof(reason), "%s%s", host_loss_reason(h),
		 manager__is_idle_in_maintenance(m, h) ? "; it is drained, so it is not fenced" : "");
	manager__propose_host_state(mgr, h, HOST(LOST), reason, "");
}

static void decide_host_state(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	bool member = manager__contains_node_id(mgr->members, mgr->n_members, h->node_id);
	bool synced = member && manager__contains_node_id(mgr->synced, mgr->n_synced, h->node_id);

	switch (h->state) {
	case HOST(ONLINE):
		if (model_is_host_in_standby(h))
			manager__put_host_in_standby(mgr, m, h);
		else if (!manager__is_host_alive(mgr, h) && !host_may_be_booting(mgr, h))
			propose_host_lost(mgr, m, h);
		else if (!member)
			handle_absent_host(mgr, h);
		break;
	case HOST(LOST):
		if (synced)
			manager__propose_host_state(mgr, h, HOST(ONLINE), "it came back before it was fenced", "");
		else
			handle_lost_host(mgr, m, h);
		break;
	case HOST(FENCING):
		decide_fencing(mgr, m, h, synced);
		break;
	case HOST(JOINING):
	case HOST(DEAD):
	case HOST(UNKNOWN):
		if (synced)
			manager__propose_host_state(mgr, h, HOST(ONLINE),
						    h->state == HOST(DEAD) ? "it is back" : "it has joined", "");
		else if ((model_is_host_in_standby(h) && h->waking) || manager__was_fenced_in_reboot(h) ||
			 model_selftest_has_fenced(m, h))
			manager__wake_host(mgr, h);
		break;
	default:
		break;
	}
}

/* Returns why elapsed time does not confirm that the host is off: it returned meanwhile, or its agent was not
 * instructed to fence itself. */
static const char *watchdog_fence_invalid_reason(const struct fence_state *f, const Gantry__Host *h)
{
	if (f->came_back && !MUTANT(timeout_always_confirms))
		return "it reappeared before its watchdog timeout had expired";
	return h->unguarded && !MUTANT(timeout_always_confirms)
		       ? "it failed while HA was disarmed, so its watchdog cannot confirm that it is off"
		       : NULL;
}

void manager__on_fence_result(struct manager *mgr, const struct model *m, const struct manager_event *event)
{
	const Gantry__Host *h = model_host(m, event->u.fenced.host);
	const char *text = event->u.fenced.text, *void_because = NULL;
	struct fence_state *f = manager__end_fence_run(mgr, m, event->u.fenced.host);
	char note[ERR_TEXT_MAX];
	uint64_t wait;

	if (!f)
		return;
	if (f->wakes) {
		manager__on_power_on_result(mgr, m, h, f, event->u.fenced.rc, text);
		return;
	}
	if (event->u.fenced.rc == 0 && event->u.fenced.confirmed_by == GANTRY__FENCE_METHOD__FENCE_METHOD_TIME)
		void_because = watchdog_fence_invalid_reason(f, h);
	snprintf(f->text, sizeof(f->text), "%s", void_because ? void_because : text ? text : "");
	if ((event->u.fenced.rc == 0 && !void_because) || MUTANT(failed_fence_counts)) {
		f->confirmed = true;
		f->confirmed_by = event->u.fenced.confirmed_by;
		return;
	}
	wait = (uint64_t)FENCE_RETRY_MS << (f->failures < 4 ? f->failures : 4);
	f->failures++;
	f->again_ms = mgr->now_ms + (wait < FENCE_RETRY_MAX_MS ? wait : FENCE_RETRY_MAX_MS);
	/* Its failure is reported when the leader gives up switching it on or off. */
	if (model_is_host_in_standby(h))
		return;
	if (h->fence_requested && manager__is_host_alive(mgr, h))
		snprintf(note, sizeof(note), "fencing failed: %s; the host is alive, so it is not tried again",
			 f->text);
	else
		snprintf(note, sizeof(note), "fencing failed (attempt %u): %s; retrying in %" PRIu64 " s", f->failures,
			 f->text, (f->again_ms - mgr->now_ms) / 1000);
	manager__log_event(mgr, ERROR, "host", h->name, "fence-failed", note);
}

void manager__decide_host_states(struct manager *mgr, const struct model *m)
{
	for (size_t i = 0; i < mgr->n_watched; i++)
		decide_host_state(mgr, m, mgr->watched[i]);
}
