#include "clusterd/daemon/jobs/notify_controller.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "lib/cluster/condition.h"
#include "lib/cluster/notify_target.h"
#include "clusterd/core/manager/notice_text.h"
#include "clusterd/core/manager/notices.h"
#include "clusterd/daemon/jobs/controller.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/pb/secrets.h"
#include "lib/rpc/notify_program.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

#define POLL_MS 500

/* Delivers to one target, one notice at a time, so that a slow server delays no other one.
 *
 * A refusal does not tell whether the notice or the target is at fault. So after the oldest notice was refused, the
 * first one that has not been refused yet is sent. If the server accepts it, the earlier ones are skipped; a target
 * that refuses everything loses nothing. */
struct target_sender {
	struct notify_controller *controller;
	Gantry__NotifyTarget *target; /* as it was at the last attempt, without progress; NULL: the courier is free */
	struct subprocess *process;
	bool reporting;
	uint64_t id;	       /* of the notice in hand; 0: that of a host without quorum */
	uint64_t delivered_id; /* is not sent again, even if the report on it is lost */
	bool delivered_alone;
	uint64_t refused_id; /* the newest notice that was refused for good; 0: the last attempt ended otherwise */
	bool oldest_refused; /* in the last attempt */
	unsigned failures;
	uint64_t next_ms;
};

struct notify_controller {
	struct controller controller;
	struct notices *notices; /* NULL: this host does not lead */
	bool queueing;
	struct subprocess *verify;
	uint64_t verify_ms;
	char verify_error[CONDITION_MESSAGE_CHARS + 1];
	uint64_t alone_ms;     /* since when there is no quorum; 0: there is one */
	Gantry__Notice *alone; /* which tells that; it cannot get into the log */
	struct target_sender couriers[LIMIT_NOTIFY_TARGETS];
};

static const struct model *current_cluster_model(const struct notify_controller *k)
{
	return cluster_node_model(k->controller.node);
}

static uint64_t loop_time_ms(const struct notify_controller *k)
{
	return uv_now(k->controller.loop);
}

/* ---- deliveries ------------------------------------------------------------------ */

static void on_notification_result_committed(void *data, const Gantry__CommandResult *result)
{
	struct target_sender *c = data;

	c->reporting = false;
	if (result->status != STATUS(OK))
		log_debug("reporting on a notification: %s", result->text);
}

/* reason: "" if it was delivered. */
static void report_notification_delivery(struct target_sender *c, const char *reason)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdNotifySent body = GANTRY__CMD_NOTIFY_SENT__INIT;

	command.body_case = GANTRY__COMMAND__BODY_NOTIFY_SENT;
	command.notify_sent = &body;
	body.target = c->target->name;
	body.id = c->id;
	body.reason = (char *)reason;
	c->reporting = true;
	cluster_node_propose(c->controller->controller.node, &command, on_notification_result_committed, c);
}

static void finish_notification_delivery(struct target_sender *c, int rc, const char *output)
{
	c->refused_id = rc == -EBADMSG ? MAX(c->id, c->refused_id) : 0;
	c->oldest_refused = rc == -EBADMSG && c->id && !c->oldest_refused;
	if (rc < 0) {
		/* Attempts for a later notice do not wait, and do not prolong the wait. */
		if (loop_time_ms(c->controller) >= c->next_ms)
			c->next_ms = loop_time_ms(c->controller) + notices_backoff_ms(++c->failures);
		log_warning("notification %" PRIu64 " could not be sent to %s: %s", c->id, c->target->name, output);
	} else {
		c->next_ms = c->failures = 0;
		c->delivered_id = c->id ?: c->delivered_id;
		c->delivered_alone = !c->id;
		log_info("notification %" PRIu64 " was sent to %s: %s", c->id, c->target->name, output);
	}
	if (c->id)
		report_notification_delivery(c, rc < 0 ? output : "");
}

static void on_notification_sender_exit(void *data, const struct subprocess_result *result)
{
	struct target_sender *c = data;
	struct err output = {0};
	int rc = notify_program_delivery_result(result, &output);

	c->process = NULL;
	if (result->rc != -ECANCELED)
		finish_notification_delivery(c, rc, output.text);
	controller_job_ended(&c->controller->controller);
}

static void send_notification(struct target_sender *c, const Gantry__Notice *notice)
{
	struct controller *k = &c->controller->controller;
	const Gantry__ClusterModel *s = current_cluster_model(c->controller)->state;
	/* With the time, because a cluster that was restored from a backup uses ids again. */
	_cleanup_free_ char *key =
		str_printf("%" PRIu64 ".%" PRIu64 ".%s", notice->id, notice->time_ms, s->cluster_uuid);
	Gantry__NotifyJob job = GANTRY__NOTIFY_JOB__INIT;
	struct err err = {0};
	int rc;

	job.target = c->target;
	job.notice = (Gantry__Notice *)notice;
	job.cluster = s->cluster_name;
	job.key = key;
	c->id = notice->id;
	rc = notify_program_spawn_sender(k->loop, &job, on_notification_sender_exit, c, &c->process, &err);
	if (rc < 0)
		finish_notification_delivery(c, rc, err.text);
	else
		k->jobs++;
}

/* Returns the target's courier, or a free one; NULL if those of deleted targets are still busy. */
static struct target_sender *get_notify_target_sender(struct notify_controller *k, const char *name)
{
	struct target_sender *spare = NULL;

	for (struct target_sender *c = k->couriers; c < k->couriers + LIMIT_NOTIFY_TARGETS; c++) {
		if (c->target && strcmp(c->target->name, name) == 0)
			return c;
		if (!c->process && !c->reporting &&
		    (!c->target || !notify_target_find(current_cluster_model(k)->state, c->target->name)))
			spare = c;
	}
	if (spare) {
		gantry__notify_target__free_unpacked(spare->target, NULL);
		*spare = (struct target_sender){.controller = k};
	}
	return spare;
}

static void deliver_next_notification(struct notify_controller *k, const Gantry__NotifyTarget *target)
{
	const Gantry__Notice *notice =
		k->alone ?: notify_target_next_unsent_notice(current_cluster_model(k)->state, target);
	struct target_sender *c = notice ? get_notify_target_sender(k, target->name) : NULL;
	Gantry__NotifyTarget settings = *target;
	const Gantry__Notice *untried;

	if (!c || c->process || c->reporting || (k->alone && c->delivered_alone))
		return;
	/* A worker has only masks of them. */
	if (node_is_worker(cluster_node_state_machine(k->controller.node)) && secrets_present_in_message(target))
		return;
	/* A target that was repaired is tried at once. */
	settings.progress = NULL;
	if (!c->target || !pb_equal(c->target, &settings)) {
		gantry__notify_target__free_unpacked(c->target, NULL);
		c->target = pb_clone(&settings);
		c->next_ms = c->failures = c->refused_id = 0;
	}
	untried = c->refused_id && !k->alone
			  ? notify_target_unsent_notice_after(current_cluster_model(k)->state, target, c->refused_id)
			  : NULL;
	c->oldest_refused &= untried != NULL;
	if (notice->id && notice->id <= c->delivered_id) {
		c->id = c->delivered_id;
		report_notification_delivery(c, "");
	} else if (untried || loop_time_ms(k) >= c->next_ms) {
		send_notification(c, c->oldest_refused ? untried : notice);
	}
}

/* ---- `cluster verify` ---------------------------------------------------------------- */

/* why: if found is NULL. */
static void finish_cluster_verify(struct notify_controller *k, const Gantry__Findings *found, const char *why)
{
	if (!found && !*k->verify_error)
		log_warning("notifications lack the findings of 'cluster verify': %s", why);
	condition_clean_message(found ? NULL : why, k->verify_error);
	notices_on_health_check_result(k->notices, current_cluster_model(k), found, k->verify_ms, loop_time_ms(k));
}

static void on_cluster_verify_exit(void *data, const struct subprocess_result *result)
{
	struct notify_controller *k = data;
	json_t *json = result->rc == 0 ? json_loads(result->out, 0, NULL) : NULL;
	ProtobufCMessage *found = NULL;
	struct err err = {.text = "its output cannot be read"};

	k->verify = NULL;
	/* Its exit status is also 1 if it has found something. */
	if (json)
		pbjson_to_message(json, &gantry__findings__descriptor, &found, &err);
	else
		subprocess_check_exit(result, "clusterctl", &err);
	if (result->rc != -ECANCELED && k->notices)
		finish_cluster_verify(k, (Gantry__Findings *)found, err.text);
	protobuf_c_message_free_unpacked(found, NULL);
	json_decref(json);
	controller_job_ended(&k->controller);
}

/* As a client, so that the findings are those that users see, and the loop turns between the planner's answers. */
static void start_cluster_verify(struct notify_controller *k)
{
	static const char *const argv[] = {"clusterctl", "--context=local", "cluster", "verify", "-o", "json", NULL};
	static const struct subprocess_options options = {
		.argv = argv, .output_bytes = LIMIT_NOTIFY_VERIFY_BYTES, .timeout_ms = LIMIT_NOTIFY_VERIFY_MS};
	struct err err = {0};

	k->verify_ms = loop_time_ms(k);
	if (subprocess_run(k->controller.loop, &options, on_cluster_verify_exit, k, &k->verify, &err) < 0)
		finish_cluster_verify(k, NULL, err.text);
	else
		k->controller.jobs++;
}

/* ---- what is due ------------------------------------------------------------------ */

static void on_notification_queued(void *data, const Gantry__CommandResult *result)
{
	struct notify_controller *k = data;

	k->queueing = false;
	if (result->status != STATUS(OK))
		log_debug("queueing a notification: %s", result->text);
}

static void run_leader_notifications(struct notify_controller *k)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;

	if (!k->notices)
		k->notices = notices_new();
	command.notify_queue =
		k->queueing ? NULL
			    : notices_next_due_notification(k->notices, current_cluster_model(k), loop_time_ms(k));
	if (command.notify_queue) {
		command.body_case = GANTRY__COMMAND__BODY_NOTIFY_QUEUE;
		command.epoch = current_cluster_model(k)->state->applied_epoch;
		k->queueing = true;
		cluster_node_propose(k->controller.node, &command, on_notification_queued, k);
		gantry__cmd_notify_queue__free_unpacked(command.notify_queue, NULL);
	}
	if (!k->verify && notices_is_health_check_due(k->notices, current_cluster_model(k), loop_time_ms(k)))
		start_cluster_verify(k);
}

static void stop_leader_notifications(struct notify_controller *k)
{
	notices_free(k->notices);
	k->notices = NULL;
	*k->verify_error = '\0';
	if (k->verify)
		subprocess_cancel(k->verify);
}

/* If all members fail, only workers can tell, and a thousand of them must not. */
static bool should_worker_notify_quorum_loss(const struct node *core)
{
	const Gantry__ClusterModel *s = node_model(core)->state;
	size_t before = 0;

	for (size_t i = 0; i < s->n_hosts; i++)
		before += s->hosts[i]->worker && s->hosts[i]->node_id < node_id(core);
	return before < 3;
}

static void update_quorum_loss_notice(struct notify_controller *k)
{
	const struct node *core = cluster_node_state_machine(k->controller.node);
	struct clog_status st;
	struct buf state = {0};

	if (node_is_caught_up(core) || node_is_expelled(core)) {
		gantry__notice__free_unpacked(k->alone, NULL);
		k->alone = NULL;
		k->alone_ms = 0;
		return;
	}
	k->alone_ms = k->alone_ms ?: loop_time_ms(k);
	node_clog_status(core, &st);
	if (k->alone || (node_is_worker(core) && (st.n_members || !should_worker_notify_quorum_loss(core))) ||
	    !notices_is_quorum_loss_reporter(cluster_node_id(k->controller.node), st.members, st.n_members,
					     loop_time_ms(k) - k->alone_ms))
		return;
	node_state_text(core, &state);
	k->alone = notice_text_no_quorum(cluster_node_local_host_name(k->controller.node), buf_str(&state));
	k->alone->time_ms = clock_wall_ms();
	buf_free(&state);
	for (size_t i = 0; i < LIMIT_NOTIFY_TARGETS; i++)
		k->couriers[i].delivered_alone = false;
}

static void on_notify_controller_timer(uv_timer_t *timer)
{
	struct notify_controller *k = timer->data;
	bool leads = current_cluster_model(k)->state->n_notify_targets && cluster_node_is_leader(k->controller.node);

	cluster_node_observe_condition(k->controller.node, CONDITION(HOST_HEALTH_CHECK_FAILING), k->verify_error);
	update_quorum_loss_notice(k);
	if (leads)
		run_leader_notifications(k);
	else
		stop_leader_notifications(k);
	for (size_t i = 0; (leads || k->alone) && i < current_cluster_model(k)->state->n_notify_targets; i++)
		deliver_next_notification(k, current_cluster_model(k)->state->notify_targets[i]);
}

struct notify_controller *notify_controller_new(uv_loop_t *loop, struct cluster_node *node)
{
	struct notify_controller *k = mem_alloc(sizeof(*k));

	controller_start_poll_timer(&k->controller, loop, node, POLL_MS, on_notify_controller_timer);
	return k;
}

void notify_controller_close(struct notify_controller *k, void (*on_closed)(void *data), void *data)
{
	controller_close(&k->controller, on_closed, data);
	stop_leader_notifications(k);
	for (size_t i = 0; i < LIMIT_NOTIFY_TARGETS; i++)
		if (k->couriers[i].process)
			subprocess_cancel(k->couriers[i].process);
}

void notify_controller_free(struct notify_controller *k)
{
	for (size_t i = 0; i < LIMIT_NOTIFY_TARGETS; i++)
		gantry__notify_target__free_unpacked(k->couriers[i].target, NULL);
	gantry__notice__free_unpacked(k->alone, NULL);
	free(k);
}
