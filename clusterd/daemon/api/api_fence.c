/* Tests each fence device of a host. A host that a test has switched off is switched on again, even if the client
 * has disconnected. */
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/object_strings.h"
#include "clusterd/core/model/cluster/model_selftest.h"
#include "clusterd/daemon/api/api_internal.h"
#include "fencing/fence_agent.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"
#include "lib/base/cleanup.h"

#define LOSS_POLL_MS 500
#define STILL_ONLINE_MS 10000 /* a host that is still online this long after it was switched off has another supply */
#define NOT_FENCED_MS 20000   /* time after which a lost host counts as not fenced */
#define LOSS_TIMEOUT_MS 60000

enum step { STEP_STATUS, STEP_OFF, STEP_AWAIT_LOSS, STEP_ON };

struct api_fence_test {
	struct api_fence_test *next;
	struct api *api;
	struct api_client *client; /* NULL: disconnected */
	uint64_t id;
	Gantry__Host *host;
	bool really, failed, device_failed, closing;
	bool is_off; /* by this test */
	size_t at;   /* index in host->fence */
	enum step step;
	uint64_t step_began_ms;
	struct fence_run *run;
	uv_timer_t timer;
};

/* ---- answers and events */

static void send_fence_test_result(struct api_fence_test *t, const char *action, bool ok, const char *text)
{
	const Gantry__FenceDevice *d = t->host->fence[t->at];
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlFenceTested body = GANTRY__CTL_FENCE_TESTED__INIT;

	t->device_failed = t->device_failed || !ok;
	t->failed = t->failed || !ok;
	if (!t->client)
		return;
	body.agent = d->agent;
	body.level = d->level;
	body.action = (char *)action;
	body.ok = ok;
	body.text = (char *)text;
	body.took_ms = uv_now(t->api->loop) - t->step_began_ms;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_FENCE_TESTED;
	message.fence_tested = &body;
	api__send(t->client, t->id, &message);
}

static void send_fence_test_end(struct api_fence_test *t)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlFenceTested body = GANTRY__CTL_FENCE_TESTED__INIT;

	if (!t->client)
		return;
	body.ok = !t->failed;
	body.ended = true;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_FENCE_TESTED;
	message.fence_tested = &body;
	api__send(t->client, t->id, &message);
}

static void on_fence_test_logged(void *data, const Gantry__CommandResult *result)
{
}

/* Records the test in the event history, where users look for the reason why the host was lost for a while. */
static void log_fence_test_event(struct api_fence_test *t, Gantry__EventSeverity severity, const char *what)
{
	const Gantry__FenceDevice *d = t->host->fence[t->at];
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdEventRecord body = GANTRY__CMD_EVENT_RECORD__INIT;

	body.severity = severity;
	body.subject = str_printf("host %s", t->host->name);
	body.kind = (char *)"fence-test";
	body.text = str_printf("test of %s at level %u, requested on %s: %s", d->agent, d->level, t->api->config.host,
			       what);
	command.body_case = GANTRY__COMMAND__BODY_EVENT_RECORD;
	command.event_record = &body;
	t->api->ops.propose(t->api->data, &command, on_fence_test_logged, NULL);
	free(body.subject);
	free(body.text);
}

/* ---- the end */

static void on_fence_test_timer_closed(uv_handle_t *handle)
{
	struct api_fence_test *t = handle->data, **at = &t->api->fence_tests;
	struct api *api = t->api;

	while (*at != t)
		at = &(*at)->next;
	*at = t->next;
	gantry__host__free_unpacked(t->host, NULL);
	free(t);
	api__finish_close_if_idle(api);
}

static void end_fence_test(struct api_fence_test *t)
{
	if (t->is_off)
		log_warning("host %s is off: a fence test switched it off, and did not get it on again", t->host->name);
	uv_close((uv_handle_t *)&t->timer, on_fence_test_timer_closed);
}

void api__fence_tests_client_gone(struct api_client *client)
{
	for (struct api_fence_test *t = client->api->fence_tests; t; t = t->next)
		if (t->client == client)
			t->client = NULL;
}

void api__fence_tests_close(struct api *api)
{
	for (struct api_fence_test *t = api->fence_tests; t; t = t->next) {
		if (t->closing)
			continue;
		t->closing = true;
		t->client = NULL;
		uv_timer_stop(&t->timer);
		if (t->run)
			fence_cancel(t->run);
		else if (!uv_is_closing((uv_handle_t *)&t->timer))
			end_fence_test(t);
	}
}

/* ---- the steps */

static bool is_watchdog_device(const Gantry__FenceDevice *d)
{
	return !strcmp(d->agent, FENCE_WATCHDOG);
}

static void schedule_fence_test_step(struct api_fence_test *t, enum step step)
{
	t->step = step;
	t->step_began_ms = uv_now(t->api->loop);
	uv_timer_start(&t->timer, api__fence_test_step, 0, 0);
}

static void test_next_fence_device(struct api_fence_test *t)
{
	if (t->really && !is_watchdog_device(t->host->fence[t->at]))
		log_fence_test_event(t,
				     t->device_failed ? GANTRY__EVENT_SEVERITY__EVENT_WARNING
						      : GANTRY__EVENT_SEVERITY__EVENT_INFO,
				     t->device_failed ? "failed" : "it switched the host off and on again");
	t->at++;
	t->device_failed = false;
	schedule_fence_test_step(t, STEP_STATUS);
}

static void after_fence_test_status(struct api_fence_test *t, int rc, const char *text)
{
	bool off = rc == 0 && !strcmp(text, "off");

	if (t->really && off)
		send_fence_test_result(
			t, "status", false,
			"the host is already off, so the test would prove nothing: switch it on and test again");
	else
		send_fence_test_result(t, "status", rc == 0, text);
	if (t->really && rc == 0 && !off)
		schedule_fence_test_step(t, STEP_OFF);
	else
		test_next_fence_device(t);
}

static void after_fence_test_power_off(struct api_fence_test *t, int rc, const char *text)
{
	send_fence_test_result(t, "off", rc == 0, text);
	/* The device may have switched the host off although it reported a failure. */
	schedule_fence_test_step(t, rc == 0 ? STEP_AWAIT_LOSS : STEP_ON);
}

static void after_fence_test_power_on(struct api_fence_test *t, int rc, const char *text)
{
	t->is_off = rc != 0;
	send_fence_test_result(t, "on", rc == 0, text);
	test_next_fence_device(t);
}

static void on_fence_test_action_done(void *data, int rc, Gantry__FenceMethod confirmed_by, const char *confirmation,
				      const struct err *err)
{
	struct api_fence_test *t = data;
	const char *text = rc == 0 ? confirmation : err->text;

	t->run = NULL;
	if (t->closing)
		end_fence_test(t);
	else if (t->step == STEP_STATUS)
		after_fence_test_status(t, rc, text);
	else if (t->step == STEP_OFF)
		after_fence_test_power_off(t, rc, text);
	else
		after_fence_test_power_on(t, rc, text);
}

static const char *fence_test_step_to_string(enum step step)
{
	static const char *const names[] = {
		[STEP_STATUS] = "status", [STEP_OFF] = "off", [STEP_AWAIT_LOSS] = "seen", [STEP_ON] = "on"};

	return names[step];
}

/* Checks again before switching off. Returns true if a domain needs the host now, or the quorum was lost. */
static bool is_fence_test_power_off_unsafe(struct api_fence_test *t)
{
	const struct model *m = t->api->ops.model(t->api->data);
	_cleanup_free_ char *obstacle =
		t->api->ops.is_current(t->api->data)
			? model_describe_power_off_obstacle(m, model_host(m, t->host->name) ?: t->host, false)
			: str_printf("not done: host %s has lost the quorum, and does not know which domains run there",
				     t->api->config.host);

	if (obstacle)
		send_fence_test_result(t, "off", false, obstacle);
	return obstacle != NULL;
}

static void run_fence_test_step(struct api_fence_test *t)
{
	struct fence_target target = {.host = t->host->name, .devices = &t->host->fence[t->at], .n_devices = 1};
	struct err err = {0};
	int rc;

	if (t->step == STEP_OFF && is_fence_test_power_off_unsafe(t)) {
		test_next_fence_device(t);
		return;
	}
	if (t->step == STEP_OFF) {
		log_fence_test_event(t, GANTRY__EVENT_SEVERITY__EVENT_WARNING,
				     "the host is switched off, and on again");
		t->is_off = true;
		rc = fence_power_off_host(t->api->loop, &target, on_fence_test_action_done, t, &t->run, &err);
	} else if (t->step == STEP_ON) {
		rc = fence_power_on_host(t->api->loop, &target, on_fence_test_action_done, t, &t->run, &err);
	} else {
		rc = fence_query_host_power(t->api->loop, &target, on_fence_test_action_done, t, &t->run, &err);
	}
	if (rc < 0) {
		send_fence_test_result(t, fence_test_step_to_string(t->step), false, err.text);
		test_next_fence_device(t);
	}
}

static void send_watchdog_test_result(struct api_fence_test *t)
{
	const Gantry__Host *h = model_host(t->api->ops.model(t->api->data), t->host->name);
	bool there = h && h->watchdog[0];
	char *text = there ? str_printf("its agent feeds %s%s", h->watchdog,
					t->really ? "; whether that resets the host is not tried" : "")
			   : str_dup("its agent reports no watchdog: set 'watchdog' in its /etc/gantry/host.yaml, or "
				     "remove this fence device");

	send_fence_test_result(t, "status", there, text);
	free(text);
	test_next_fence_device(t);
}

/* Waits until the cluster has handled the loss of the host. If the host were switched on earlier, it would be fenced
 * while it boots. */
static void fence_test_poll_for_host_loss(struct api_fence_test *t)
{
	const struct model *model = t->api->ops.model(t->api->data);
	const Gantry__Host *h = model_host(model, t->host->name);
	uint64_t since = uv_now(t->api->loop) - t->step_began_ms;
	bool dead = !h || h->state == GANTRY__HOST_STATE__HOST_STATE_DEAD ||
		    h->state == GANTRY__HOST_STATE__HOST_STATE_JOINING;
	bool disarmed = model->state->ha && model->state->ha->disarmed;
	bool held = h && h->state == GANTRY__HOST_STATE__HOST_STATE_LOST && (disarmed || since >= NOT_FENCED_MS);
	bool stays = h && h->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE && since >= STILL_ONLINE_MS;

	if (!dead && !held && !stays && since < LOSS_TIMEOUT_MS) {
		uv_timer_start(&t->timer, api__fence_test_step, LOSS_POLL_MS, 0);
		return;
	}
	send_fence_test_result(t, "seen", true,
			       dead   ? "the cluster considers it dead"
			       : held ? "the cluster has lost it, but does not fence it: see 'clusterctl fence history'"
			       : stays ? "it is still online: does it have another power supply?"
				       : "the cluster has not fenced it on its own");
	schedule_fence_test_step(t, STEP_ON);
}

void api__fence_test_step(uv_timer_t *timer)
{
	struct api_fence_test *t = timer->data;

	/* Starts no further test if the client has disconnected. */
	if (t->at == t->host->n_fence || (!t->client && (t->step == STEP_STATUS || t->step == STEP_OFF))) {
		send_fence_test_end(t);
		end_fence_test(t);
		return;
	}
	if (is_watchdog_device(t->host->fence[t->at]))
		send_watchdog_test_result(t);
	else if (t->step == STEP_AWAIT_LOSS)
		fence_test_poll_for_host_loss(t);
	else
		run_fence_test_step(t);
}

/* ---- secrets */

static void mark_fence_device_secrets(const Gantry__CmdFenceSet *c)
{
	for (size_t i = 0; i < c->n_devices; i++)
		for (size_t k = 0; k < c->devices[i]->n_params; k++)
			c->devices[i]->params[k]->secret |= fence_param_is_secret(c->devices[i]->params[k]->key);
}

void api__mark_fence_secrets(Gantry__Command *command)
{
	if (command && command->body_case == GANTRY__COMMAND__BODY_FENCE_SET)
		mark_fence_device_secrets(command->fence_set);
	if (!command || command->body_case != GANTRY__COMMAND__BODY_CLUSTER_APPLY)
		return;
	for (size_t i = 0; i < command->cluster_apply->n_changes; i++)
		if (command->cluster_apply->changes[i]->body_case == GANTRY__CLUSTER_CHANGE__BODY_FENCE_SET)
			mark_fence_device_secrets(command->cluster_apply->changes[i]->fence_set);
}

/* ---- the request */

static bool is_fence_test_running(const struct api *api, const char *host)
{
	for (const struct api_fence_test *t = api->fence_tests; t; t = t->next)
		if (!strcmp(t->host->name, host))
			return true;
	return false;
}

/* Returns whether the host may be switched off. If not, sends the reason to the client. */
static bool fence_test_may_power_off(struct api_client *client, uint64_t id, const Gantry__Host *h)
{
	struct api *api = client->api;
	_cleanup_free_ char *obstacle = model_describe_power_off_obstacle(api->ops.model(api->data), h, false);

	if (!strcmp(h->name, api->config.host))
		api__send_error(
			client, id, STATUS(CONSTRAINT),
			"host '%s' cannot test its own fence devices, because it could not switch itself on again: "
			"use another host (clusterctl --host ADDRESS fence test %s --really --yes)",
			h->name, h->name);
	else if (!api->ops.is_current(api->data))
		api__send_error(
			client, id, STATUS(NO_QUORUM),
			"host %s has no quorum, and does not know which domains run on host '%s': use a host that "
			"has one (clusterctl --host)",
			api->config.host, h->name);
	else if (obstacle)
		api__send_error(client, id, STATUS(CONSTRAINT), "%s", obstacle);
	else
		return true;
	return false;
}

void api__on_fence_test(struct api_client *client, uint64_t id, const Gantry__CtlFenceTest *request)
{
	struct api *api = client->api;
	const Gantry__Host *h = model_host(api->ops.model(api->data), request->host);
	struct api_fence_test *t;

	if (!h) {
		api__send_error(client, id, STATUS(NO_SUCH), "no host '%.60s'; see 'clusterctl host list'",
				request->host);
		return;
	}
	if (!h->n_fence) {
		api__send_error(
			client, id, STATUS(CONSTRAINT),
			"host '%s' has no fence device: give it one with 'clusterctl fence set %s AGENT key=value...'",
			h->name, h->name);
		return;
	}
	if (is_fence_test_running(api, h->name)) {
		api__send_error(client, id, STATUS(RETRY),
				"host '%s': a test of its fence devices is under way: wait until it has finished",
				h->name);
		return;
	}
	if (request->really && !fence_test_may_power_off(client, id, h))
		return;
	t = mem_alloc(sizeof(*t));
	t->api = api;
	t->client = client;
	t->id = id;
	t->host = pb_clone(h);
	t->really = request->really;
	t->next = api->fence_tests;
	api->fence_tests = t;
	uv_timer_init(api->loop, &t->timer);
	t->timer.data = t;
	schedule_fence_test_step(t, STEP_STATUS);
}
