/* fence test, run, wait, history, and host power-on: run fence devices and show their history. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/feature_level.h"
#include "lib/cluster/units.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/model_watch.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/pb/pbjson.h"

/* ---- test */

static void print_fence_test_step(const struct invocation *inv, const Gantry__CtlFenceTested *t)
{
	_cleanup_free_ char *took = units_format_ms(t->took_ms);

	if (inv->format == OUTPUT_TABLE || inv->format == OUTPUT_NAME) {
		printf("%s  level %u  %s  %-6s  %-6s  %s%s%s\n", inv->args[0], t->level, t->agent, t->action,
		       t->ok ? "ok" : "FAILED", took, t->text[0] ? "  " : "", t->text);
		return;
	}
	output_print_streamed_object(inv->format, pbjson_from_message(&t->base, true));
}

static int run_fence_test(struct invocation *inv, struct ctl_client *c, Gantry__CtlMessage *request,
			  void (*print_step)(const struct invocation *inv, const Gantry__CtlFenceTested *t),
			  bool *ret_ok)
{
	uint64_t id, deadline = inv->timeout_s ? clock_monotonic_ms() + inv->timeout_s * 1000ull : 0;
	bool ended = false;
	int rc = ctl_connect(c, &inv->err);

	if (rc == 0)
		rc = ctl_send(c, request, &id, &inv->err);
	while (rc == 0 && !ended) {
		Gantry__CtlMessage *m;
		rc = ctl_receive(c, id, deadline, &m, &inv->err);
		if (rc < 0)
			return rc;
		if (m->body_case == GANTRY__CTL_MESSAGE__BODY_FENCE_TESTED) {
			ended = m->fence_tested->ended;
			*ret_ok = m->fence_tested->ok;
			if (!ended)
				print_step(inv, m->fence_tested);
		}
		gantry__ctl_message__free_unpacked(m, NULL);
		if (fflush(stdout) != 0)
			return err_set(&inv->err, EPIPE, "cannot write the output");
	}
	return rc;
}

int cmd_fence_test(struct invocation *inv)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlFenceTest body = GANTRY__CTL_FENCE_TEST__INIT;
	bool really = invocation_option(inv, "really") != NULL, ok = false;
	struct ctl_client *c;
	int rc = 0;

	if (really && !inv->yes)
		rc = err_set_status(
			&inv->err, EPERM, STATUS(NEEDS_FORCE),
			"--really switches host '%s' off and on again with each of its devices; confirm with --yes",
			inv->args[0]);
	if (rc == 0)
		rc = invocation_get_ctl_client(inv, &c);
	if (rc < 0)
		return rc;
	body.host = (char *)inv->args[0];
	body.really = really;
	request.body_case = GANTRY__CTL_MESSAGE__BODY_FENCE_TEST;
	request.fence_test = &body;
	rc = run_fence_test(inv, c, &request, print_fence_test_step, &ok);
	if (really && (rc == -EINTR || rc == -ETIMEDOUT))
		fprintf(stderr, "clusterctl: the host is switched on again anyway; see 'clusterctl fence history %s'\n",
			inv->args[0]);
	if (rc == -EINTR)
		return 130;
	if (rc == 0 && !ok)
		return err_set_status(&inv->err, EREMOTEIO, STATUS(FAILED),
				      "some fence devices of host '%s' do not work", inv->args[0]);
	return rc;
}

/* ---- host power-on */

static void print_power_on_step(const struct invocation *inv, const Gantry__CtlFenceTested *t)
{
	if (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML)
		print_fence_test_step(inv, t);
	else if (!t->ok)
		fprintf(stderr, "%s\n", t->text);
	else if (inv->format == OUTPUT_NAME)
		puts(inv->args[0]);
	else
		printf("host %s is on, and rejoins the cluster when it has booted: %s\n", inv->args[0], t->text);
}

int cmd_host_power_on(struct invocation *inv)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlHostPowerOn body = GANTRY__CTL_HOST_POWER_ON__INIT;
	struct ctl_client *c;
	bool ok = false;
	int rc = invocation_get_ctl_client(inv, &c);

	if (rc < 0)
		return rc;
	body.host = (char *)inv->args[0];
	request.body_case = GANTRY__CTL_MESSAGE__BODY_HOST_POWER_ON;
	request.host_power_on = &body;
	rc = run_fence_test(inv, c, &request, print_power_on_step, &ok);
	if (rc == 0 && !ok)
		return err_set_status(&inv->err, EREMOTEIO, STATUS(FAILED),
				      "host '%s' could not be switched on; see 'clusterctl fence test %s'",
				      inv->args[0], inv->args[0]);
	return rc == -EINTR ? 130 : rc;
}

/* ---- run */

struct fence_outcome {
	char *subject, *text; /* text of the newest event */
	bool dead;
};

/* Waits until the host is dead, removed, or no longer being fenced because its devices failed: a manual request is
 * carried out only once. */
static bool on_fence_event(void *data, const Gantry__Event *e)
{
	struct fence_outcome *d = data;

	if (strcmp(e->subject, d->subject) != 0)
		return true;
	d->dead = strcmp(e->kind, "host-dead") == 0;
	free(d->text);
	d->text = str_dup(e->text);
	if (d->dead || strcmp(e->kind, "host-removed") == 0 || strcmp(e->kind, "host-online") == 0)
		return false;
	fprintf(stderr, "%s\n", e->text);
	return true;
}

static int wait_until_host_fenced(struct invocation *inv, uint64_t after_id)
{
	_cleanup_free_ char *subject = str_printf("host %s", inv->args[0]);
	struct fence_outcome d = {.subject = subject};
	int rc = cmd_watch_events(inv, true, inv->timeout_s ? clock_monotonic_ms() + inv->timeout_s * 1000ull : 0,
				  &after_id, on_fence_event, &d);
	_cleanup_free_ char *text = d.text;

	if (rc == -EINTR || rc == -ETIMEDOUT) {
		fprintf(stderr,
			"clusterctl: host %s is not confirmed off yet; fencing continues; see 'clusterctl fence "
			"history %s'\n",
			inv->args[0], inv->args[0]);
		return rc == -EINTR ? 130 : STATUS(TIMEOUT);
	}
	if (rc < 0)
		return err_prefix(&inv->err, rc, "fencing of host %s continues in the background", inv->args[0]);
	if (!d.dead)
		return err_set_status(&inv->err, EREMOTEIO, STATUS(FAILED),
				      "host %s was not fenced: %s; see 'clusterctl fence history %s'", inv->args[0],
				      text ? text : "nothing is recorded", inv->args[0]);
	if (inv->format == OUTPUT_TABLE || inv->format == OUTPUT_NAME)
		puts(inv->format == OUTPUT_NAME ? inv->args[0] : text);
	else
		return output_print_object(inv->format,
					   json_pack("{s:s, s:b, s:s}", "name", inv->args[0], "dead", 1, "text", text),
					   &inv->err);
	return 0;
}

/* *ret_after_id: the newest event before the command */
static int check_host_can_be_fenced(struct invocation *inv, uint64_t *ret_after_id)
{
	Gantry__CtlModel *m = NULL;
	const Gantry__Host *h;
	int rc = cmd_fetch_objects(inv, NEEDS(HOST) | NEEDS(EVENT), &m);

	if (rc < 0)
		return rc;
	rc = cmd_find_host(inv, m, &h);
	if (rc == 0 && strcmp(m->host, h->name) == 0 && !inv->no_wait)
		rc = err_set_status(&inv->err, EINVAL, STATUS(CONSTRAINT),
				    "host '%s' answers this command and cannot confirm its own death: ask another host "
				    "(clusterctl --host ADDRESS fence run %s --yes), or do not wait (--no-wait)",
				    h->name, h->name);
	if (rc == 0 && m->model->n_events)
		*ret_after_id = m->model->events[m->model->n_events - 1]->id;
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_fence_run(struct invocation *inv)
{
	const char *reason = invocation_option(inv, "reason");
	Gantry__CmdFenceRun body = GANTRY__CMD_FENCE_RUN__INIT;
	uint64_t after_id = 0;
	struct ctl_client *c;
	int rc = 0;

	if (!inv->yes)
		rc = err_set_status(&inv->err, EPERM, STATUS(NEEDS_FORCE),
				    "this switches host '%s' off immediately, and its domains restart on other hosts; "
				    "confirm with --yes",
				    inv->args[0]);
	if (rc == 0)
		rc = check_host_can_be_fenced(inv, &after_id);
	if (rc == 0)
		rc = invocation_get_ctl_client(inv, &c);
	if (rc < 0)
		return rc;
	body.host = (char *)inv->args[0];
	if (reason)
		body.reason = (char *)reason;
	if (inv->no_wait) {
		_cleanup_free_ char *done = str_printf("host %s is being fenced", inv->args[0]);
		return task_run(inv, &body.base, done);
	}
	rc = ctl_propose_command(c, &body.base, NULL, &inv->err);
	return rc < 0 ? rc : wait_until_host_fenced(inv, after_id);
}

/* ---- wait */

#define REJOIN_GRACE_MS 10000 /* time within which the leader starts fencing */

struct fence_wait {
	const char *who;  /* a name, or a corosync node number */
	char *boot;	  /* the host's UUID when it was first seen; owned */
	uint64_t back_ms; /* time since when it is online; 0: offline */
	bool may_stay;
	bool can_power_on; /* the cluster's feature level allows CmdFenceRun.power_on */
	char *lives;	   /* the name of a host that is back but has lost its locks; owned */
};

static const Gantry__Host *find_host_awaiting_fence(const struct fence_wait *a, const Gantry__CtlModel *m)
{
	for (size_t i = 0; i < m->model->n_hosts; i++) {
		const Gantry__Host *h = m->model->hosts[i];
		_cleanup_free_ char *number = str_printf("%u", h->node_id);

		if (strcmp(h->name, a->who) == 0 || strcmp(number, a->who) == 0)
			return h;
	}
	return NULL;
}

static bool is_host_dead_or_rebooted(const struct fence_wait *a, const Gantry__Host *h)
{
	/* The host may have returned before anybody looked; then its last boot has left no trace. */
	return !h || h->state == GANTRY__HOST_STATE__HOST_STATE_DEAD || strcmp(h->boot, a->boot) != 0;
}

static bool is_host_back_online(const struct fence_wait *a)
{
	return !a->may_stay && a->back_ms != 0 && clock_monotonic_ms() - a->back_ms >= REJOIN_GRACE_MS;
}

static char *poll_fence_wait_progress(const void *data, const Gantry__CtlModel *m)
{
	struct fence_wait *a = *(struct fence_wait *const *)data;
	const Gantry__Host *h = find_host_awaiting_fence(a, m);

	if (h && !a->boot)
		a->boot = str_dup(h->boot);
	if (!h || h->state != GANTRY__HOST_STATE__HOST_STATE_ONLINE)
		a->back_ms = 0;
	else if (a->back_ms == 0)
		a->back_ms = clock_monotonic_ms();
	if (is_host_dead_or_rebooted(a, h) || is_host_back_online(a))
		return NULL;
	return str_printf("host %s is not confirmed off yet: %s", h->name,
			  pbjson_enum_to_string(&gantry__host_state__descriptor, h->state));
}

static int on_fence_wait_done(const void *data, struct invocation *inv, const Gantry__CtlModel *m)
{
	struct fence_wait *a = *(struct fence_wait *const *)data;
	const Gantry__Host *h = find_host_awaiting_fence(a, m);

	if (!h)
		printf("host %s is not a member of the cluster\n", a->who);
	else if (h->state == GANTRY__HOST_STATE__HOST_STATE_DEAD)
		printf("host %s is dead: %s\n", h->name, h->confirmation);
	else if (is_host_dead_or_rebooted(a, h))
		printf("host %s has booted again\n", h->name);
	else
		a->lives = str_dup(h->name);
	a->can_power_on = m->model->format >= LEVEL_1_1;
	return 0;
}

/* The host has lost its locks without knowing it. */
static int fence_rejoined_host(struct invocation *inv, const struct fence_wait *a)
{
	Gantry__CmdFenceRun body = GANTRY__CMD_FENCE_RUN__INIT;

	body.host = a->lives;
	body.power_on = a->can_power_on;
	body.reason = (char *)"it left the cluster for a moment and lost its locks on shared volume groups";
	return ctl_propose_command(inv->client, &body.base, NULL, &inv->err);
}

int cmd_fence_wait(struct invocation *inv)
{
	struct fence_wait a = {.who = inv->args[0], .may_stay = !invocation_option(inv, "reset")}, *at = &a;
	const struct model_watch watch = {.data = &at,
					  .kinds = NEEDS(HOST),
					  .progress = poll_fence_wait_progress,
					  .over = on_fence_wait_done,
					  .left = "the wait was interrupted"};
	int rc = model_watch_poll_until_done(inv, &watch);

	if (rc == 0 && a.lives) {
		a.may_stay = true;
		rc = fence_rejoined_host(inv, &a);
		if (rc == 0)
			rc = model_watch_poll_until_done(inv, &watch);
	}
	free(a.boot);
	free(a.lives);
	return rc;
}

/* ---- history */

static bool on_fence_history_event(void *data, const Gantry__Event *e)
{
	struct invocation *inv = data;
	bool wanted = strncmp(e->kind, "fence-", 6) == 0 || strncmp(e->kind, "host-", 5) == 0;

	if (wanted &&
	    (inv->n_args == 0 || (strncmp(e->subject, "host ", 5) == 0 && strcmp(e->subject + 5, inv->args[0]) == 0)))
		cmd_print_event(inv, e);
	return true;
}

int cmd_fence_history(struct invocation *inv)
{
	uint64_t after_id = 0;
	int rc = cmd_watch_events(inv, false, clock_monotonic_ms() + CTL_REPLY_TIMEOUT_MS, &after_id,
				  on_fence_history_event, inv);

	return rc == -EINTR ? 130 : rc;
}
