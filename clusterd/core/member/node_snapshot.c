/* Brings the model forward, by an entry or by a snapshot, and takes the snapshots of a member. */
#include "clusterd/core/member/node_internal.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define LEADER_SNAPSHOT_FACTOR 4 /* see can_snapshot_model_now() */

Gantry__CommandResult *node__apply_log_entry(struct node *n, uint64_t index, uint64_t epoch, const uint8_t *command,
					     size_t len, Gantry__Status refusal)
{
	struct node_action a = {.type = NODE_ACTION_APPLIED,
				.u.applied = {.index = index, .epoch = epoch, .command = command, .len = len}};
	bool epoch_start = epoch != n->model.state->applied_epoch;
	Gantry__CommandResult *result = NULL;
	struct err err = {0};
	int rc;

	if (n->stopped)
		return NULL;
	rc = model_apply_or_refuse(&n->model, index, epoch, command, len, refusal, &result, &err);
	if (rc < 0) {
		char why[ERR_TEXT_MAX + 160];

		snprintf(why, sizeof(why), "command %" PRIu64 " of the log cannot be applied: %s", index,
			 err.text[0] ? err.text : strerror(-rc));
		node_stop(n, why);
		return NULL;
	}
	n->model_changed = true;
	a.u.applied.result = result;
	node__emit_action(n, &a);
	node__checksum_state_after_apply(n, epoch_start);
	return result;
}

void node__install_model_snapshot(struct node *n, const uint8_t *data, size_t len)
{
	struct node_action a = {.type = NODE_ACTION_APPLIED, .u.applied.installed = true};
	struct err err = {0};
	int rc;

	if (n->stopped)
		return;
	rc = model_load_snapshot(&n->model, data, len, &err);
	if (rc < 0) {
		char why[ERR_TEXT_MAX + 64];

		snprintf(why, sizeof(why), "the cluster's state cannot be read: %s",
			 err.text[0] ? err.text : strerror(-rc));
		node_stop(n, why);
		return;
	}
	a.u.applied.index = n->snapshot_index = n->model.state->applied_index;
	a.u.applied.epoch = n->model.state->applied_epoch;
	node__log_message(n, NODE_NOTICE, "the cluster's state as of command %" PRIu64 " was taken over",
			  n->snapshot_index);
	node__check_state_invariants(n);
	n->model_changed = true;
	node__emit_action(n, &a);
}

void node__provide_model_snapshot(struct node *n)
{
	const Gantry__ClusterModel *s = n->model.state;
	struct buf data = {0};
	struct clog_event event = {.type = CLOG_EVENT_SNAPSHOT};

	if (n->stopped)
		return;
	model_serialize(&n->model, &data);
	event.u.snapshot.index = s->applied_index;
	event.u.snapshot.epoch = s->applied_epoch;
	event.u.snapshot.data = data.data;
	event.u.snapshot.len = data.len;
	node__enqueue_clog_event(n, &event);
	buf_free(&data);
}

/* ---- snapshots on this member's disk ------------------------------------------------ */

static bool is_model_snapshot_due(const struct node *n)
{
	return !n->stopped && !n->snapshot_running &&
	       n->model.state->applied_index >= n->snapshot_index + n->snapshot_every;
}

/* A snapshot occupies a member's loop and disk, so it waits for a tick without commands. If none comes, the followers
 * take turns, while the others form the quorum. Every command needs the leader, so that one waits longer. */
static bool can_snapshot_model_now(const struct node *n)
{
	uint64_t applied = n->model.state->applied_index;
	struct clog_status st;
	size_t rank = 0;

	clog_get_status(n->clog, &st);
	if (st.leader == n->node_id)
		return applied >= n->snapshot_index + LEADER_SNAPSHOT_FACTOR * n->snapshot_every;
	for (size_t i = 0; i < st.n_members; i++)
		rank += st.members[i] < n->node_id;
	return applied % n->snapshot_every == n->snapshot_every * (rank + 1) / (st.n_members + 2);
}

static void take_model_snapshot(struct node *n)
{
	const Gantry__ClusterModel *s = n->model.state;
	struct node_action a = {.type = NODE_ACTION_SNAPSHOT};
	struct buf data = {0};

	node__check_state_invariants(n);
	model_serialize(&n->model, &data);
	n->snapshot_running = true;
	n->snapshot_index = s->applied_index;
	a.u.snapshot.index = s->applied_index;
	a.u.snapshot.epoch = s->applied_epoch;
	a.u.snapshot.data = data.data;
	a.u.snapshot.len = data.len;
	a.u.snapshot.voters = s->voters;
	a.u.snapshot.n_voters = s->n_voters;
	node__emit_action(n, &a);
	buf_free(&data);
}

void node__snapshot_model_if_due(struct node *n)
{
	n->applied_since_tick = true;
	if (is_model_snapshot_due(n) && can_snapshot_model_now(n))
		take_model_snapshot(n);
}

void node__model_snapshot_tick(struct node *n)
{
	if (n->clog && !n->applied_since_tick && is_model_snapshot_due(n))
		take_model_snapshot(n);
	n->applied_since_tick = false;
}

void node__on_model_snapshot_written(struct node *n, uint64_t index, int rc)
{
	struct clog_event event = {.type = CLOG_EVENT_COMPACT, .u.compact.index = index};

	n->snapshot_running = false;
	if (rc == 0)
		node__enqueue_clog_event(n, &event);
	else
		node__log_message(n, NODE_WARNING, "the snapshot at %" PRIu64 " was not stored: %s", index,
				  strerror(-rc));
}
