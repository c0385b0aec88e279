/* Decides about fencing lost hosts, in the two steps of fence_sequence.h. A host is LOST while it has time to return,
 * and FENCING afterwards. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "clusterd/core/manager/manager_internal.h"
#include "clusterd/core/model/cluster/model_selftest.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/host/node_ids.h"
#include "lib/cluster/settings.h"

#define FENCES_AT_ONCE 64 /* each has processes on the leader */

/* Reports once per incarnation of the host. */
static bool should_log_host_event(struct manager *mgr, const Gantry__Host *h, uint64_t state)
{
	return manager__may_repeat_decision(mgr, "note host", h->name, state ^ (uint64_t)h->node_id << 32, UINT64_MAX);
}

/* ---- what holds fencing back ------------------------------------------------- */

/* Workers fall silent one after the other, also if one switch has cut them all off. A new leader has yet to hear any.
 */
static bool host_seems_lost(const struct manager *mgr, const Gantry__Host *h)
{
	if (h->state == HOST(LOST) || h->state == HOST(FENCING) || !manager__is_host_alive(mgr, h))
		return true;
	return manager__is_worker_silent(mgr, h) && mgr->now_ms - mgr->began_ms >= HOST_ABSENT_MS;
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

/* The grace time begins anew afterwards, because a storm ends when the first of its hosts have returned. */
static bool hold_fencing(struct manager *mgr, const struct model *m, const Gantry__Host *h, struct fence_state *f)
{
	if (!manager__is_ha_disarmed(m) && !defer_fencing_in_storm(mgr, m, h))
		return false;
	f->lost_ms = mgr->now_ms;
	f->sequence.on_since_ms = 0;
	return true;
}

/* Waiting for a watchdog needs no process and does no harm, so it begins at once. */
static bool has_only_watchdog(const Gantry__Host *h)
{
	return model_count_watchdog_levels(h) == h->n_fence;
}

static bool can_time_confirm(const struct manager *mgr, const Gantry__Host *h)
{
	return model_count_watchdog_levels(h) && *h->watchdog && !manager__is_host_alive(mgr, h) &&
	       (!h->unguarded || MUTANT(timeout_always_confirms));
}

static bool must_wait_for_fencing_slot(const struct manager *mgr, const Gantry__Host *h)
{
	size_t running = 0;

	for (size_t i = 0; i < mgr->n_fences && running < FENCES_AT_ONCE; i++)
		running += mgr->fences[i].sequence.running != FENCE_STEP_NONE;
	return running == FENCES_AT_ONCE && !has_only_watchdog(h);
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

/* ---- the steps ----------------------------------------------------------------- */

static uint64_t fence_grace_ms(const struct model *m)
{
	return SETTING(m->state, FENCE_GRACE) * 1000;
}

/* Returns until when the host may return, whatever its devices report. */
static uint64_t host_return_deadline_ms(const struct manager *mgr, const struct model *m, const Gantry__Host *h,
					const struct fence_state *f)
{
	uint64_t end_ms = (f->lost_ms > mgr->deaf_ms ? f->lost_ms : mgr->deaf_ms) + fence_grace_ms(m);

	if (has_only_watchdog(h) || MUTANT(fence_without_grace))
		return 0;
	return end_ms < mgr->boot_until_ms && !manager__was_host_seen(mgr, h) ? mgr->boot_until_ms : end_ms;
}

/* A watchdog works without a network, so its host need not have a device that answers. */
static uint64_t host_power_off_ms(const struct manager *mgr, const struct model *m, const Gantry__Host *h,
				  const struct fence_state *f)
{
	uint64_t return_ms = host_return_deadline_ms(mgr, m, h, f);
	uint64_t grace_end_ms = fence_sequence_grace_end_ms(&f->sequence, fence_grace_ms(m), mgr->now_ms);

	return has_only_watchdog(h) || can_time_confirm(mgr, h) || grace_end_ms < return_ms ? return_ms : grace_end_ms;
}

static void cancel_fence_step(struct manager *mgr, const Gantry__Host *h, struct fence_state *f, const char *reason)
{
	if (f->sequence.running)
		manager__queue_output_action(mgr, MANAGER_ACTION_FENCE_CANCEL, reason)->host = h->name;
	f->sequence.running = FENCE_STEP_NONE;
}

static void begin_due_fence_step(struct manager *mgr, const Gantry__Host *h, struct fence_state *f, uint64_t off_ms)
{
	enum fence_step step = fence_sequence_next_step(&f->sequence, off_ms, mgr->now_ms);
	struct manager_action *a;

	if (!step || mgr->n_actions + 2 > LIMIT_MANAGER_ACTIONS ||
	    (!f->sequence.running && must_wait_for_fencing_slot(mgr, h)))
		return;
	cancel_fence_step(mgr, h, f, "it is switched off now");
	fence_sequence_begin_step(&f->sequence, step, mgr->now_ms);
	f->came_back = manager__is_host_alive(mgr, h);
	if (step == FENCE_STEP_QUERY) {
		manager__queue_output_action(mgr, MANAGER_ACTION_FENCE_QUERY, "it may be off already")->host = h->name;
		return;
	}
	a = manager__queue_output_action(mgr, MANAGER_ACTION_FENCE,
					 "a lost host must be confirmed dead before its domains move");
	a->host = h->name;
	a->level = f->sequence.level;
	a->by_time = can_time_confirm(mgr, h);
}

static void advance_automatic_fencing(struct manager *mgr, const struct model *m, const Gantry__Host *h,
				      struct fence_state *f)
{
	uint64_t off_ms;

	f->lost_ms = f->lost_ms ?: mgr->now_ms;
	off_ms = h->state == HOST(ONLINE) ? UINT64_MAX : host_power_off_ms(mgr, m, h, f);
	if (h->state == HOST(FENCING) || (mgr->now_ms < off_ms && !has_only_watchdog(h)))
		begin_due_fence_step(mgr, h, f, off_ms);
}

bool manager_is_switching_off_any(const struct manager *mgr, const uint32_t *node_ids, size_t n)
{
	for (const struct fence_state *f = mgr->fences; f < mgr->fences + mgr->n_fences; f++)
		if (f->sequence.running == FENCE_STEP_OFF && node_ids_contain(node_ids, n, f->node_id))
			return true;
	return false;
}

void manager_inherit_fencing(struct manager *mgr, struct manager *former)
{
	if (!former)
		return;
	mgr->fences = TAKE_PTR(former->fences);
	mgr->n_fences = former->n_fences;
	former->n_fences = 0;
	for (size_t i = 0; i < mgr->n_fences; i++)
		mgr->fences[i].inherited = true;
}

/* Hosts that are present are not fenced, even if they are not synced yet. The manager does not watch an online host
 * that has returned, so this goes through the fence states. */
void manager__cancel_fencing_of_returned_hosts(struct manager *mgr, const struct model *m)
{
	if (MUTANT(fence_without_checking) || MUTANT(timeout_always_confirms))
		return;
	for (size_t i = 0; i < mgr->n_fences; i++) {
		struct fence_state *f = &mgr->fences[i];
		const Gantry__Host *h = f->lost_ms || f->inherited ? model_host_by_node_id(m, f->node_id) : NULL;
		/* No ring shows whether a worker has reached a member during the election. */
		bool unobserved = h && h->worker && f->inherited;

		f->inherited = false;
		f->came_back |= unobserved;
		if (!h || !f->lost_ms || (!unobserved && !manager__is_host_alive(mgr, h)) ||
		    (h->fence_requested && !f->confirmed && f->sequence.running != FENCE_STEP_QUERY))
			continue;
		cancel_fence_step(mgr, h, f, "it has returned");
		f->sequence = (struct fence_sequence){0};
		f->lost_ms = 0;
		f->confirmed = f->confirmed && h->state == HOST(FENCING);
	}
}

bool manager__is_awaited_host_off(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	struct fence_state *f = manager__get_fence_state(mgr, h);

	if (!f->confirmed && h->n_fence && !manager__is_ha_disarmed(m) && !manager__is_idle_in_maintenance(m, h) &&
	    !model_rolling_maint_is_rebooting(m, h))
		advance_automatic_fencing(mgr, m, h, f);
	return f->confirmed;
}

static void propose_host_dead(struct manager *mgr, const struct model *m, const Gantry__Host *h,
			      const struct fence_state *f)
{
	if (manager__propose_host_state(mgr, h, HOST(DEAD), f->text, f->text) && f->switched_off &&
	    !h->fence_requested && model_feature_level(m) >= LEVEL_1_1)
		manager__propose_fence_power_on(mgr, h, false, "");
}

void manager__fence_lost_host(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	struct fence_state *f;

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
	f = manager__get_fence_state(mgr, h);
	if (hold_fencing(mgr, m, h, f))
		return;
	if (f->confirmed) {
		propose_host_dead(mgr, m, h, f);
		return;
	}
	advance_automatic_fencing(mgr, m, h, f);
	if (mgr->now_ms >= host_return_deadline_ms(mgr, m, h, f) || MUTANT(restart_before_fencing) ||
	    MUTANT(lease_without_confirmation))
		manager__propose_host_state(mgr, h, HOST(FENCING), manager__host_loss_reason(h), "");
}

/* An administrator's request is carried out once; if it fails, the host keeps its state. */
static bool is_fence_request_due(const struct manager *mgr, const struct model *m, const Gantry__Host *h,
				 const struct fence_state *f)
{
	/* Other voters may have been lost since the request. */
	return h->fence_requested && !(f->sequence.failures && manager__is_host_alive(mgr, h)) &&
	       !is_needed_to_commit_its_fencing(mgr, m, h);
}

void manager__continue_fencing(struct manager *mgr, const struct model *m, const Gantry__Host *h, bool back)
{
	struct fence_state *f = manager__get_fence_state(mgr, h);

	if (f->confirmed) {
		propose_host_dead(mgr, m, h, f);
		return;
	}
	if (MUTANT(restart_before_fencing) || MUTANT(lease_without_confirmation)) {
		manager__propose_host_state(mgr, h, HOST(DEAD), "it left the corosync membership",
					    "it left the corosync membership");
		return;
	}
	f->came_back |= manager__is_host_alive(mgr, h);
	if (f->sequence.running == FENCE_STEP_OFF)
		return;
	if (is_fence_request_due(mgr, m, h, f))
		begin_due_fence_step(mgr, h, f, 0);
	else if (back && !MUTANT(fence_without_checking))
		manager__propose_host_state(mgr, h, HOST(ONLINE), "it came back before it was fenced", "");
	else if ((!manager__is_host_alive(mgr, h) || MUTANT(fence_without_checking)) && !hold_fencing(mgr, m, h, f))
		advance_automatic_fencing(mgr, m, h, f);
}

/* ---- results --------------------------------------------------------------------- */

/* Returns why elapsed time does not confirm that the host is off: it returned meanwhile, or its agent was not
 * instructed to fence itself. */
static const char *watchdog_fence_invalid_reason(const struct fence_state *f, const Gantry__Host *h)
{
	if ((f->came_back || (f->inherited && h->worker)) && !MUTANT(timeout_always_confirms))
		return "it reappeared before its watchdog timeout had expired";
	return h->unguarded && !MUTANT(timeout_always_confirms)
		       ? "it was lost while HA was disarmed, or before it knew of a change of its fence levels or of "
			 "the voters, so its watchdog cannot confirm that it is off"
		       : NULL;
}

static void on_fence_step_failed(struct manager *mgr, const Gantry__Host *h, struct fence_state *f)
{
	char note[ERR_TEXT_MAX];

	/* A host that has time to return needs no device yet. */
	if (h->state != HOST(FENCING) && !model_is_host_in_standby(h))
		return;
	fence_sequence_back_off(&f->sequence, mgr->now_ms);
	/* Its failure is reported when the leader gives up switching it on or off. */
	if (model_is_host_in_standby(h))
		return;
	if (h->fence_requested && manager__is_host_alive(mgr, h))
		snprintf(note, sizeof(note), "fencing failed: %s; the host is alive, so it is not tried again",
			 f->text);
	else
		snprintf(note, sizeof(note), "fencing failed (attempt %u): %s; retrying in %" PRIu64 " s",
			 f->sequence.failures, f->text, (f->sequence.again_ms - mgr->now_ms) / 1000);
	manager__log_event(mgr, ERROR, "host", h->name, "fence-failed", note);
}

void manager__on_fence_result(struct manager *mgr, const struct model *m, const struct manager_event *event)
{
	const Gantry__Host *h = model_host(m, event->u.fenced.host);
	const char *text = event->u.fenced.text, *void_because = NULL;
	int rc = event->u.fenced.rc;
	struct fence_state *f = manager__fence_state_of_result(mgr, m, event->u.fenced.host, rc != -EINPROGRESS);
	enum fence_step step = f ? f->sequence.running : FENCE_STEP_NONE;
	bool was_on, failed;

	if (!step)
		return;
	if (step == FENCE_STEP_ON) {
		manager__on_power_on_result(mgr, m, h, f, rc, text);
		return;
	}
	if (rc == 0 && event->u.fenced.confirmed_by == GANTRY__FENCE_METHOD__FENCE_METHOD_TIME)
		void_because = watchdog_fence_invalid_reason(f, h);
	snprintf(f->text, sizeof(f->text), "%s", void_because ? void_because : text ? text : "");
	was_on = f->sequence.on_since_ms;
	failed =
		fence_sequence_on_result(&f->sequence, void_because ? -ESTALE : rc, event->u.fenced.level, mgr->now_ms);
	if (failed && !MUTANT(failed_fence_counts)) {
		on_fence_step_failed(mgr, h, f);
	} else if (failed || rc == 0) {
		f->confirmed = true;
		f->confirmed_by = event->u.fenced.confirmed_by;
		f->switched_off = step == FENCE_STEP_OFF && was_on &&
				  f->confirmed_by == GANTRY__FENCE_METHOD__FENCE_METHOD_DEVICE;
	}
}
