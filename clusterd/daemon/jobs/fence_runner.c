#include "clusterd/daemon/jobs/fence_runner.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fencing/fence_agent.h"
#include "fencing/fence_verdict.h"
#include "lib/base/buf.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"

struct run {
	struct run *next;
	struct fence_runner *fr;
	Gantry__Host *host;
	struct fence_run *fence;
	bool check, on, cancelled;
	uint32_t level; /* the first one that has reported the host as on */
	/* Reports a failure to start from the loop, not from within fence_runner_start(). */
	uv_timer_t later;
	int rc;
	struct err err;
};

struct fence_runner {
	uv_loop_t *loop;
	fence_runner_cb cb;
	void *data;
	struct run *runs;
	size_t n_open; /* runs that are not freed yet, including those whose timer is still closing */
	bool freed;
};

struct fence_runner *fence_runner_new(uv_loop_t *loop, fence_runner_cb cb, void *data)
{
	struct fence_runner *fr = mem_alloc(sizeof(*fr));

	fr->loop = loop;
	fr->cb = cb;
	fr->data = data;
	return fr;
}

static void on_fence_operation_timer_closed(uv_handle_t *handle)
{
	struct run *run = handle->data;
	struct fence_runner *fr = run->fr;

	gantry__host__free_unpacked(run->host, NULL);
	free(run);
	if (--fr->n_open == 0 && fr->freed)
		free(fr);
}

static void report_fence_result(const struct run *run, int rc, Gantry__FenceMethod confirmed_by, const char *text)
{
	const struct node_event result = {.type = NODE_EVENT_FENCED,
					  .u.fenced = {.host = run->host->name,
						       .rc = rc,
						       .text = text,
						       .confirmed_by = confirmed_by,
						       .level = run->level}};

	if (!run->cancelled)
		run->fr->cb(run->fr->data, &result);
}

static void on_fence_level_reply(void *data, uint32_t level)
{
	struct run *run = data;

	if (!run->level || level < run->level)
		run->level = level;
	report_fence_result(run, -EINPROGRESS, GANTRY__FENCE_METHOD__FENCE_METHOD_DEVICE, "it is on");
}

static void finish_fence_operation(struct run *run, int rc, Gantry__FenceMethod confirmed_by, const char *text)
{
	struct fence_runner *fr = run->fr;
	struct run **at = &fr->runs;

	while (*at != run)
		at = &(*at)->next;
	*at = run->next;
	report_fence_result(run, rc, confirmed_by, text);
	uv_close((uv_handle_t *)&run->later, on_fence_operation_timer_closed);
}

static void on_fence_operation_result(void *data, int rc, Gantry__FenceMethod confirmed_by, const char *confirmation,
				      const struct err *err)
{
	struct run *run = data;
	const char *text = rc == 0 ? confirmation : err && err->text[0] ? err->text : strerror(-rc);

	if (!run->cancelled && rc == 0)
		log_notice("host %s is %s: %s", run->host->name, run->on ? "on" : "confirmed off", text);
	else if (!run->cancelled && !run->check)
		log_error("switching host %s %s failed: %s", run->host->name, run->on ? "on" : "off", text);
	finish_fence_operation(run, rc, confirmed_by, text);
}

static void on_deferred_fence_result(uv_timer_t *timer)
{
	struct run *run = timer->data;

	finish_fence_operation(run, run->rc, GANTRY__FENCE_METHOD__FENCE_METHOD_DEVICE, run->err.text);
}

void fence_runner_start(struct fence_runner *fr, const struct node_action *action)
{
	const Gantry__Host *host = action->u.fence.host;
	typeof(&fence_power_off_host) start = action->u.fence.on      ? fence_power_on_host
					      : action->u.fence.check ? fence_verify_host_is_off
								      : fence_power_off_host;
	struct fence_target target;
	struct run *run;

	for (run = fr->runs; run; run = run->next)
		if (!run->cancelled && !strcmp(run->host->name, host->name))
			return;
	run = mem_alloc(sizeof(*run));
	run->fr = fr;
	run->host = pb_clone(host);
	run->check = action->u.fence.check;
	run->on = action->u.fence.on;
	run->next = fr->runs;
	fr->runs = run;
	fr->n_open++;
	uv_timer_init(fr->loop, &run->later);
	run->later.data = run;
	if (!run->check)
		log_warning("switching host %s %s", host->name, run->on ? "on" : "off");
	target = (struct fence_target){.host = run->host->name,
				       .watchdog = run->host->watchdog,
				       .devices = run->host->fence,
				       .n_devices = run->host->n_fence,
				       .responsive_level = action->u.fence.level,
				       .prefers_devices = !action->u.fence.by_time,
				       .doubts_off = fence_has_recorded_failure(run->host),
				       .on_reply = on_fence_level_reply};
	run->rc = start(fr->loop, &target, on_fence_operation_result, run, &run->fence, &run->err);
	if (run->rc < 0)
		uv_timer_start(&run->later, on_deferred_fence_result, 0, 0);
}

void fence_runner_cancel(struct fence_runner *fr, const Gantry__Host *host)
{
	for (struct run *run = fr->runs, *next; run; run = next) {
		next = run->next;
		if (run->cancelled || (host && strcmp(run->host->name, host->name) != 0))
			continue;
		run->cancelled = true;
		if (run->rc == 0)
			fence_cancel(run->fence);
	}
}

void fence_runner_free(struct fence_runner *fr)
{
	fr->freed = true;
	if (!fr->n_open) {
		free(fr);
		return;
	}
	fence_runner_cancel(fr, NULL);
}
