/* Runs the fence devices of a host for a user: to test them, or to switch the host on. A host that a test has switched
 * off is switched on again, even if the client has disconnected. */
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/object_strings.h"
#include "clusterd/core/model/cluster/model_selftest.h"
#include "clusterd/daemon/api/api_internal.h"
#include "fencing/fence_agent.h"
#include "fencing/fence_verdict.h"
#include "lib/cluster/settings.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"
#include "lib/base/cleanup.h"

#define LOSS_POLL_MS 500
#define STILL_ONLINE_MS 30000 /* a host that is still online this long after it was switched off has another supply */
#define NOT_FENCED_MS 20000   /* a host that is still lost this long after its grace time counts as not fenced */
#define LOSS_TIMEOUT_MS (STILL_ONLINE_MS + FENCE_TIMEOUT_DEFAULT_S * 1000)
#define BOOT_TIMEOUT_MS 1200000

/* A level is tested as a whole, because only all of its devices together take the host's power. STEP_STATUS, STEP_OFF
 * and STEP_ON are made with each of them. STEP_POWER_ON is all of a request to switch the host on. */
enum step { STEP_STATUS, STEP_AWAIT_BOOT, STEP_OFF, STEP_AWAIT_LOSS, STEP_ON, STEP_POWER_ON };

struct api_fence_test {
	struct api_fence_test *next;
	struct api *api;
	struct api_client *client; /* NULL: disconnected */
	uint64_t id;
	Gantry__Host *host;
	bool really, failed, level_failed, closing;
	bool is_off, boots, stayed_up; /* because of this test */
	size_t first, at, end;	       /* indexes in host->fence: of the level, and of the device in hand */
	size_t n_queried;
	struct fence_verdict verdict;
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

	t->level_failed = t->level_failed || !ok;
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

static void propose_for_fence_test(struct api_fence_test *t, Gantry__Command *command)
{
	t->api->ops.propose(t->api->data, command, on_fence_test_logged, NULL);
}

static void log_fence_event(struct api_fence_test *t, Gantry__EventSeverity severity, const char *kind, char *text)
{
	_cleanup_free_ char *subject = str_printf("host %s", t->host->name);
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdEventRecord body = GANTRY__CMD_EVENT_RECORD__INIT;

	body.severity = severity;
	body.subject = subject;
	body.kind = (char *)kind;
	body.text = text;
	command.body_case = GANTRY__COMMAND__BODY_EVENT_RECORD;
	command.event_record = &body;
	propose_for_fence_test(t, &command);
}

/* Records the test in the event history, where users look for the reason why the host was lost for a while. */
static void log_fence_test_event(struct api_fence_test *t, Gantry__EventSeverity severity, const char *what)
{
	const Gantry__FenceDevice *d = t->host->fence[t->first];
	_cleanup_free_ char *text = str_printf("test of %s at level %u, requested on %s: %s", d->agent, d->level,
					       t->api->config.host, what);

	log_fence_event(t, severity, "fence-test", text);
}

static void report_ineffective_fence_level(struct api_fence_test *t, const Gantry__Host *h)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdHostCondition body = GANTRY__CMD_HOST_CONDITION__INIT;
	Gantry__Condition condition = GANTRY__CONDITION__INIT;

	condition.type = CONDITION(HOST_FENCE_INEFFECTIVE);
	if (t->stayed_up)
		condition.message = (char *)"it kept running after a level of its fence devices had confirmed that it "
					    "is off: a failover could damage disks";
	else if (t->failed || !condition_find(h->conditions, h->n_conditions, condition.type))
		return;
	body.host = h->name;
	body.condition = &condition;
	command.body_case = GANTRY__COMMAND__BODY_HOST_CONDITION;
	command.host_condition = &body;
	propose_for_fence_test(t, &command);
}

/* The result becomes the host's condition, unless it is incomplete or about former devices. */
static void record_fence_test_verdict(struct api_fence_test *t)
{
	const struct model *m = t->api->ops.model(t->api->data);
	const Gantry__Host *h = model_host(m, t->host->name);
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdFenceReport report;

	if (!h || t->n_queried < t->host->n_fence || fence_devices_hash(h) != fence_devices_hash(t->host))
		return;
	if (t->really)
		report_ineffective_fence_level(t, h);
	if (model_feature_level(m) < LEVEL_1_1 || (!t->verdict.failed && !fence_has_recorded_failure(h)))
		return;
	report = fence_verdict_to_report(&t->verdict, m->state, h);
	command.body_case = GANTRY__COMMAND__BODY_FENCE_REPORT;
	command.fence_report = &report;
	propose_for_fence_test(t, &command);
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

/* Moves on to the level's next device that runs an agent. Returns false, at the level's last device, if there is none.
 */
static bool select_fence_agent(struct api_fence_test *t, size_t from)
{
	for (t->at = from; t->at < t->end; t->at++)
		if (!is_watchdog_device(t->host->fence[t->at]))
			return true;
	t->at--;
	return false;
}

static void test_next_fence_level(struct api_fence_test *t)
{
	const Gantry__Host *h = t->host;

	if (t->really && t->end && select_fence_agent(t, t->first))
		log_fence_test_event(
			t, t->level_failed ? GANTRY__EVENT_SEVERITY__EVENT_WARNING : GANTRY__EVENT_SEVERITY__EVENT_INFO,
			t->level_failed ? "failed" : "it switched the host off and on again");
	t->first = t->at = t->end;
	while (t->end < h->n_fence && h->fence[t->end]->level == h->fence[t->first]->level)
		t->end++;
	t->level_failed = false;
	schedule_fence_test_step(t, STEP_STATUS);
}

static void query_next_fence_device(struct api_fence_test *t)
{
	t->n_queried++;
	if (++t->at < t->end)
		schedule_fence_test_step(t, STEP_STATUS);
	else if (t->really && !t->level_failed && select_fence_agent(t, t->first))
		schedule_fence_test_step(t, STEP_AWAIT_BOOT);
	else
		test_next_fence_level(t);
}

static void after_fence_test_status(struct api_fence_test *t, int rc, const char *text)
{
	const Gantry__Host *h = model_host(t->api->ops.model(t->api->data), t->host->name) ?: t->host;
	const char *why = rc < 0 ? text : fence_status_contradiction(h, t->host->fence[t->at], text);

	if (why)
		fence_verdict_add_failure(&t->verdict, t->at, why);
	else if (t->really && strcmp(text, "off") == 0)
		why = "the host is already off, so the test would prove nothing: switch it on and test again";
	send_fence_test_result(t, "status", !why, why ?: text);
	query_next_fence_device(t);
}

static void begin_fence_test_power_on(struct api_fence_test *t)
{
	select_fence_agent(t, t->first);
	t->is_off = false;
	schedule_fence_test_step(t, STEP_ON);
}

static void after_fence_test_power_off(struct api_fence_test *t, int rc, const char *text)
{
	send_fence_test_result(t, "off", rc == 0, text);
	if (rc == 0) {
		schedule_fence_test_step(t, select_fence_agent(t, t->at + 1) ? STEP_OFF : STEP_AWAIT_LOSS);
		return;
	}
	fence_verdict_add_failure(&t->verdict, t->at, text);
	/* The device may have switched the host off although it reported a failure. */
	begin_fence_test_power_on(t);
}

static void after_fence_test_power_on(struct api_fence_test *t, int rc, const char *text)
{
	t->is_off |= rc != 0;
	send_fence_test_result(t, "on", rc == 0, text);
	if (select_fence_agent(t, t->at + 1))
		schedule_fence_test_step(t, STEP_ON);
	else
		test_next_fence_level(t);
}

static void after_host_power_on(struct api_fence_test *t, int rc, const char *text)
{
	_cleanup_free_ char *event = str_printf("%s was switched on: %s", t->host->name, text);

	if (rc == 0)
		log_fence_event(t, GANTRY__EVENT_SEVERITY__EVENT_INFO, "host-powered-on", event);
	send_fence_test_result(t, "on", rc == 0, text);
	send_fence_test_end(t);
	end_fence_test(t);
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
	else if (t->step == STEP_ON)
		after_fence_test_power_on(t, rc, text);
	else
		after_host_power_on(t, rc, text);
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
	struct fence_target target = {.host = t->host->name,
				      .devices = &t->host->fence[t->at],
				      .n_devices = t->step == STEP_POWER_ON ? t->host->n_fence : 1};
	typeof(&fence_power_off_host) start = t->step == STEP_OFF      ? fence_power_off_host
					      : t->step == STEP_STATUS ? fence_query_host_power
								       : fence_power_on_host;
	struct err err = {0};
	int rc;

	if (t->step == STEP_OFF && is_fence_test_power_off_unsafe(t)) {
		if (t->is_off)
			begin_fence_test_power_on(t);
		else
			test_next_fence_level(t);
		return;
	}
	if (t->step == STEP_OFF && !t->is_off)
		log_fence_test_event(t, GANTRY__EVENT_SEVERITY__EVENT_WARNING,
				     "the host is switched off, and on again");
	t->is_off |= t->step == STEP_OFF;
	rc = start(t->api->loop, &target, on_fence_test_action_done, t, &t->run, &err);
	if (rc < 0)
		on_fence_test_action_done(t, rc, GANTRY__FENCE_METHOD__FENCE_METHOD_DEVICE, NULL, &err);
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
	query_next_fence_device(t);
}

/* Only a host that is online again after the test of an earlier level can show whether this one works. */
static void fence_test_poll_for_host_boot(struct api_fence_test *t)
{
	const Gantry__Host *h = model_host(t->api->ops.model(t->api->data), t->host->name);

	if (!t->boots || !h || h->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE) {
		schedule_fence_test_step(t, STEP_OFF);
	} else if (uv_now(t->api->loop) - t->step_began_ms < BOOT_TIMEOUT_MS) {
		uv_timer_start(&t->timer, api__fence_test_step, LOSS_POLL_MS, 0);
	} else {
		send_fence_test_result(t, "off", false, "not done: the host has not rejoined since it was switched on");
		test_next_fence_level(t);
	}
}

static bool does_any_device_cut_power(const Gantry__Host *h, size_t first, size_t end)
{
	for (size_t i = first; i < end; i++)
		if (!is_watchdog_device(h->fence[i]) && strcmp(h->fence[i]->agent, FENCE_DISKS) != 0)
			return true;
	return false;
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
	bool held = h && h->state == GANTRY__HOST_STATE__HOST_STATE_LOST &&
		    (disarmed || since >= NOT_FENCED_MS + SETTING(model->state, FENCE_GRACE) * 1000);
	/* A host that has lost its quorum with the other one does not learn what has become of it. */
	bool online = h && h->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE && t->api->ops.is_current(t->api->data);
	bool stays = online && since >= STILL_ONLINE_MS;

	if (!does_any_device_cut_power(t->host, t->first, t->end)) {
		send_fence_test_result(t, "seen", true, "disks do not switch the host off");
	} else if (dead || held || stays || since >= LOSS_TIMEOUT_MS) {
		t->stayed_up |= stays;
		t->boots = !stays;
		send_fence_test_result(
			t, "seen", !stays,
			dead	? "the cluster considers it dead"
			: held	? "the cluster has lost it, but does not fence it: see 'clusterctl fence history'"
			: stays ? "it is still online: if it has another power supply, add that outlet to the level"
				: "the cluster has not fenced it on its own");
	} else {
		uv_timer_start(&t->timer, api__fence_test_step, LOSS_POLL_MS, 0);
		return;
	}
	begin_fence_test_power_on(t);
}

void api__fence_test_step(uv_timer_t *timer)
{
	struct api_fence_test *t = timer->data;

	/* Starts no further test if the client has disconnected. */
	if (t->first == t->host->n_fence || (!t->client && (t->step == STEP_STATUS || t->step == STEP_AWAIT_BOOT ||
							    (t->step == STEP_OFF && !t->is_off)))) {
		record_fence_test_verdict(t);
		send_fence_test_end(t);
		end_fence_test(t);
	} else if (t->step == STEP_STATUS && is_watchdog_device(t->host->fence[t->at])) {
		send_watchdog_test_result(t);
	} else if (t->step == STEP_AWAIT_BOOT) {
		fence_test_poll_for_host_boot(t);
	} else if (t->step == STEP_AWAIT_LOSS) {
		fence_test_poll_for_host_loss(t);
	} else {
		run_fence_test_step(t);
	}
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

/* Returns NULL after sending the client the reason why the host's devices cannot be run now. */
static const Gantry__Host *find_host_with_idle_devices(struct api_client *client, uint64_t id, const char *name)
{
	const Gantry__Host *h = model_host(client->api->ops.model(client->api->data), name);

	if (!h)
		api__send_error(client, id, STATUS(NO_SUCH), "no host '%.60s'; see 'clusterctl host list'", name);
	else if (!h->n_fence)
		api__send_error(
			client, id, STATUS(CONSTRAINT),
			"host '%s' has no fence device: give it one with 'clusterctl fence set %s AGENT key=value...'",
			h->name, h->name);
	else if (is_fence_test_running(client->api, h->name))
		api__send_error(client, id, STATUS(RETRY),
				"host '%s': a test of its fence devices is under way, or it is being switched on: wait "
				"until that has finished",
				h->name);
	else
		return h;
	return NULL;
}

static struct api_fence_test *new_fence_test(struct api_client *client, uint64_t id, const Gantry__Host *h)
{
	struct api *api = client->api;
	struct api_fence_test *t = mem_alloc(sizeof(*t));

	*t = (struct api_fence_test){
		.next = api->fence_tests, .api = api, .client = client, .id = id, .host = pb_clone(h)};
	api->fence_tests = t;
	uv_timer_init(api->loop, &t->timer);
	t->timer.data = t;
	return t;
}

void api__on_fence_test(struct api_client *client, uint64_t id, const Gantry__CtlFenceTest *request)
{
	const Gantry__Host *h = find_host_with_idle_devices(client, id, request->host);
	struct api_fence_test *t;

	if (!h || (request->really && !fence_test_may_power_off(client, id, h)))
		return;
	t = new_fence_test(client, id, h);
	t->really = request->really;
	test_next_fence_level(t);
}

void api__on_host_power_on(struct api_client *client, uint64_t id, const Gantry__CtlHostPowerOn *request)
{
	const Gantry__Host *h = find_host_with_idle_devices(client, id, request->host);

	if (!h)
		return;
	if (does_any_device_cut_power(h, 0, h->n_fence))
		schedule_fence_test_step(new_fence_test(client, id, h), STEP_POWER_ON);
	else
		api__send_error(client, id, STATUS(CONSTRAINT),
				"host '%s' has no fence device that can switch it on: use its power button", h->name);
}
