#include "clusterd/daemon/jobs/fence_monitor.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/daemon/jobs/controller.h"
#include "fencing/fence_agent.h"
#include "fencing/fence_verdict.h"
#include "lib/pb/pb.h"

#define POLL_MS 1000
#define TEST_EVERY_MS 3600000
#define AFTER_START_MS 300000 /* until the first test: a cluster that has just booted has enough to do */
#define FAILING_MS 120000     /* between the tests of devices that have failed */
#define CONFIRM_MS 10000      /* a failure is reported if it repeats after this time */
#define TESTS_AT_ONCE 8

/* Every member keeps these, so that a new leader continues the schedule. */
struct monitored_host {
	struct monitored_host *next;
	struct fence_monitor *monitor;
	uint32_t node_id;
	uint64_t hash; /* of its devices */
	uint64_t tested_ms, due_ms;
	bool changed; /* they have not been tested since they were set */
	bool failed;  /* in the last test */
	/* of the test that runs */
	struct fence_run *query;
	size_t at; /* in Host.fence */
	struct fence_verdict verdict;
};

struct fence_monitor {
	struct controller controller;
	struct monitored_host *hosts; /* by node ID, like those of the model */
	uint64_t layout;	      /* model_layout_version() when they were compared; 0: never */
};

static void on_fence_report_committed(void *data, const Gantry__CommandResult *result)
{
}

static void report_fence_verdict(struct monitored_host *w, const struct model *m, const Gantry__Host *h)
{
	Gantry__CmdFenceReport report = fence_verdict_to_report(&w->verdict, m->state, h);
	Gantry__Command command = GANTRY__COMMAND__INIT;

	command.body_case = GANTRY__COMMAND__BODY_FENCE_REPORT;
	command.fence_report = &report;
	cluster_node_propose(w->monitor->controller.node, &command, on_fence_report_committed, NULL);
}

static void end_fence_device_test(struct monitored_host *w, const struct model *m, const Gantry__Host *h)
{
	bool failed = w->verdict.failed, confirmed = failed && (w->failed || w->changed);

	w->tested_ms = uv_now(w->monitor->controller.loop);
	w->due_ms = w->tested_ms + (confirmed ? FAILING_MS : failed ? CONFIRM_MS : TEST_EVERY_MS);
	w->failed = failed;
	w->changed = false;
	if (failed ? confirmed : fence_has_recorded_failure(h))
		report_fence_verdict(w, m, h);
}

static void on_fence_device_status(void *data, int rc, Gantry__FenceMethod confirmed_by, const char *status,
				   const struct err *err);

static void query_next_fence_device(struct monitored_host *w, const struct model *m, const Gantry__Host *h)
{
	struct controller *k = &w->monitor->controller;

	while (w->at < h->n_fence && strcmp(h->fence[w->at]->agent, FENCE_WATCHDOG) == 0)
		w->at++;
	if (w->at == h->n_fence) {
		end_fence_device_test(w, m, h);
		return;
	}
	const struct fence_target target = {.host = h->name, .devices = &h->fence[w->at], .n_devices = 1};

	k->jobs += fence_query_host_power(k->loop, &target, on_fence_device_status, w, &w->query, NULL) == 0;
}

static void on_fence_device_status(void *data, int rc, Gantry__FenceMethod confirmed_by, const char *status,
				   const struct err *err)
{
	struct monitored_host *w = data;
	struct controller *k = &w->monitor->controller;
	const struct model *m = rc == -ECANCELED ? NULL : cluster_node_model(k->node);
	const Gantry__Host *h = m ? model_host_by_node_id(m, w->node_id) : NULL;

	w->query = NULL;
	if (h && fence_devices_hash(h) == w->hash) {
		const char *why = rc < 0 ? err->text : fence_status_contradiction(h, h->fence[w->at], status);

		if (why)
			fence_verdict_add_failure(&w->verdict, w->at, why);
		w->at++;
		query_next_fence_device(w, m, h);
	}
	controller_job_ended(k);
}

static void cancel_fence_device_test(struct monitored_host *w)
{
	if (w->query)
		fence_cancel(w->query);
}

static void forget_monitored_host(struct monitored_host **at)
{
	struct monitored_host *w = *at;

	cancel_fence_device_test(w);
	*at = w->next;
	free(w);
}

static void follow_fence_devices(struct fence_monitor *k, struct monitored_host *w, const Gantry__Host *h)
{
	uint64_t hash = fence_devices_hash(h), now_ms = uv_now(k->controller.loop);

	/* Setting the same devices again ends their condition. */
	if (hash != w->hash || (w->failed && w->due_ms > w->tested_ms + CONFIRM_MS && !fence_has_recorded_failure(h) &&
				now_ms > w->tested_ms + CONFIRM_MS)) {
		cancel_fence_device_test(w);
		w->hash = hash;
		w->changed = k->layout != 0;
		w->failed = false;
		w->tested_ms = now_ms;
		w->due_ms = w->changed ? now_ms : now_ms + AFTER_START_MS;
	}
	/* 'fence test' or an earlier leader may have found the failure. */
	if (fence_has_recorded_failure(h) && w->due_ms > w->tested_ms + FAILING_MS)
		w->due_ms = w->tested_ms + FAILING_MS;
}

static void follow_hosts_of_model(struct fence_monitor *k, const struct model *m)
{
	struct monitored_host **at = &k->hosts;

	for (size_t i = 0; i < m->state->n_hosts; i++, at = &(*at)->next) {
		const Gantry__Host *h = m->state->hosts[i];

		while (*at && (*at)->node_id < h->node_id)
			forget_monitored_host(at);
		if (!*at || (*at)->node_id != h->node_id) {
			struct monitored_host *w = mem_alloc(sizeof(*w));

			*w = (struct monitored_host){.next = *at, .monitor = k, .node_id = h->node_id};
			*at = w;
		}
		follow_fence_devices(k, *at, h);
	}
	while (*at)
		forget_monitored_host(at);
	k->layout = model_layout_version(m);
}

/* A lost host's devices are left to its fencing. */
static bool may_test_fence_devices(const struct monitored_host *w, const Gantry__Host *h)
{
	return h->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE ||
	       (w->changed && h->state != GANTRY__HOST_STATE__HOST_STATE_LOST &&
		h->state != GANTRY__HOST_STATE__HOST_STATE_FENCING);
}

static void on_fence_monitor_timer(uv_timer_t *timer)
{
	struct fence_monitor *k = timer->data;
	const struct model *m = cluster_node_model(k->controller.node);
	bool leads = cluster_node_is_leader(k->controller.node);
	uint64_t now_ms = uv_now(k->controller.loop);

	if (!node_is_caught_up(cluster_node_state_machine(k->controller.node)) || model_feature_level(m) < LEVEL_1_1 ||
	    !model_is_voter(m->state, cluster_node_id(k->controller.node)))
		return;
	if (k->layout != model_layout_version(m))
		follow_hosts_of_model(k, m);
	for (struct monitored_host *w = k->hosts; w && k->controller.jobs < TESTS_AT_ONCE; w = w->next) {
		const Gantry__Host *h = !w->query && now_ms >= w->due_ms ? model_host_by_node_id(m, w->node_id) : NULL;

		if (h && !leads) {
			w->changed = w->failed = false;
			w->tested_ms = now_ms;
			w->due_ms = now_ms + (fence_has_recorded_failure(h) ? FAILING_MS : TEST_EVERY_MS);
		} else if (h && may_test_fence_devices(w, h)) {
			w->at = 0;
			w->verdict = (struct fence_verdict){0};
			query_next_fence_device(w, m, h);
		}
	}
}

struct fence_monitor *fence_monitor_new(uv_loop_t *loop, struct cluster_node *node)
{
	struct fence_monitor *k = mem_alloc(sizeof(*k));

	controller_start_poll_timer(&k->controller, loop, node, POLL_MS, on_fence_monitor_timer);
	return k;
}

void fence_monitor_close(struct fence_monitor *k, void (*on_closed)(void *data), void *data)
{
	while (k->hosts)
		forget_monitored_host(&k->hosts);
	controller_close(&k->controller, on_closed, data);
}

void fence_monitor_free(struct fence_monitor *k)
{
	free(k);
}
