/* Decides about the states of hosts: absent, lost, back. */
#include <stdio.h>

#include "clusterd/core/manager/manager_internal.h"
#include "clusterd/core/model/cluster/model_selftest.h"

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
	    HOST_ABSENT_MS)
		return;
	if (!h->agent_connected || !manager__may_propose(mgr, "info", h->name, h->incarnation))
		return;
	if (returning && returning->split)
		manager__log_event(
			mgr, WARNING, "host", h->name, "corosync-split",
			"it has left the corosync membership, but still sends heartbeats: its domains keep "
			"running, and it is fenced only if these end. Check its corosync and its cluster links");
	else if (returning)
		manager__log_event(mgr, WARNING, "host", h->name, "corosync-stopped",
				   "its corosync has stopped: its domains keep running, and are not moved or restarted "
				   "meanwhile. Start corosync there");
	else if (manager__is_worker_silent(mgr, h))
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

/* When the quorum has just formed, missing hosts get time to join, unless they are off. Hosts that were present and
 * left are lost immediately. */
static bool is_host_awaited(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	return mgr->now_ms < mgr->patience_until_ms && !manager__was_host_seen(mgr, h) &&
	       !manager__is_awaited_host_off(mgr, m, h);
}

static void propose_host_lost(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	char reason[80];

	snprintf(reason, sizeof(reason), "%s%s", manager__host_loss_reason(h),
		 manager__is_idle_in_maintenance(m, h) ? "; it is drained, so it is not fenced" : "");
	manager__propose_host_state(mgr, h, HOST(LOST), reason, "");
}

/* Heartbeats through a pool are first heard some seconds after the loss. If the host stayed lost, users would be told
 * to confirm that it is off, and could. */
static bool is_host_heard_again(const struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	const struct manager_returning *returning = manager__find_returning_host(mgr, h);

	return returning && returning->split && !h->fence_requested && model_feature_level(m) >= LEVEL_1_1;
}

static void decide_host_state(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	bool member = manager__contains_node_id(mgr->members, mgr->n_members, h->node_id);
	bool synced = member && manager__contains_node_id(mgr->synced, mgr->n_synced, h->node_id);

	switch (h->state) {
	case HOST(ONLINE):
		if (model_is_host_in_standby(h))
			manager__put_host_in_standby(mgr, m, h);
		else if (!manager__is_host_alive(mgr, h) && !is_host_awaited(mgr, m, h))
			propose_host_lost(mgr, m, h);
		else if (!member)
			handle_absent_host(mgr, h);
		break;
	case HOST(LOST):
		if (synced)
			manager__propose_host_state(mgr, h, HOST(ONLINE), "it came back before it was fenced", "");
		else if (is_host_heard_again(mgr, m, h))
			manager__propose_host_state(mgr, h, HOST(ONLINE), "its heartbeats show that it lives", "");
		else
			manager__fence_lost_host(mgr, m, h);
		break;
	case HOST(FENCING):
		manager__continue_fencing(mgr, m, h, synced);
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
		else if (h->power_on_due)
			manager__power_on_fenced_host(mgr, h);
		break;
	default:
		break;
	}
}

void manager__decide_host_states(struct manager *mgr, const struct model *m)
{
	manager__cancel_fencing_of_returned_hosts(mgr, m);
	for (size_t i = 0; i < mgr->n_watched; i++)
		decide_host_state(mgr, m, mgr->watched[i]);
}
