#include "fencing/fence_agent.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fencing/agent_text.h"
#include "lib/base/deadlines.h"
#include "lib/pb/pb.h"

/* Exit statuses of a fence agent's `status` (the ClusterLabs fence agent interface). */
#define AGENT_OK 0
#define AGENT_STATUS_OFF 2

#define STATUS_REPEAT_MS 500

#define DEVICE GANTRY__FENCE_METHOD__FENCE_METHOD_DEVICE
#define DISKS GANTRY__FENCE_METHOD__FENCE_METHOD_DISKS
#define TIME GANTRY__FENCE_METHOD__FENCE_METHOD_TIME

enum goal { GOAL_OFF, GOAL_ON, GOAL_STATUS, GOAL_VERIFY_OFF };

/* The devices of a level run one after the other. */
struct fence_level {
	struct fence_run *run;
	size_t at, end; /* in run->devices */
	enum { LEVEL_WAITING, LEVEL_RUNNING, LEVEL_FAILED, LEVEL_SUCCEEDED } state;
	uv_timer_t timer; /* between two status requests, and for a watchdog */
	struct subprocess *agent;
	bool querying_status, reports_on;
	Gantry__FenceMethod confirmed_by;
	uint64_t device_started_ms;
	struct buf text; /* what its devices have confirmed, or why it has failed */
};

struct fence_run {
	uv_loop_t *loop;
	uv_timer_t next_level;
	char *host, *watchdog;	       /* what the host last reported about its own watchdog; NULL: nothing */
	Gantry__FenceDevice **devices; /* sorted by level */
	struct fence_level *levels;
	size_t n, n_levels;
	size_t n_open; /* timers and agents that still refer to this */
	enum goal goal;
	uint32_t responsive_level;
	bool prefers_devices, doubts_off, done;
	fence_cb cb;
	void (*on_reply)(void *data, uint32_t level);
	void *data;
};

static void release_fence_run(struct fence_run *r)
{
	if (--r->n_open)
		return;
	for (size_t i = 0; i < r->n; i++)
		gantry__fence_device__free_unpacked(r->devices[i], NULL);
	for (size_t i = 0; i < r->n_levels; i++)
		buf_free(&r->levels[i].text);
	free(r->devices);
	free(r->levels);
	free(r->host);
	free(r->watchdog);
	free(r);
}

static void on_run_timer_closed(uv_handle_t *timer)
{
	release_fence_run(timer->data);
}

static void on_level_timer_closed(uv_handle_t *timer)
{
	release_fence_run(((struct fence_level *)timer->data)->run);
}

/* level: the one that has succeeded, or NULL. */
static void finish_fence_run(struct fence_run *r, struct fence_level *level, int rc, const struct err *err)
{
	r->done = true;
	uv_close((uv_handle_t *)&r->next_level, on_run_timer_closed);
	for (size_t i = 0; i < r->n_levels; i++) {
		uv_close((uv_handle_t *)&r->levels[i].timer, on_level_timer_closed);
		if (r->levels[i].agent)
			subprocess_cancel(r->levels[i].agent);
	}
	r->cb(r->data, rc, level ? level->confirmed_by : DEVICE, level ? buf_str(&level->text) : NULL, err);
}

static bool is_watchdog_fence_device(const Gantry__FenceDevice *d)
{
	return !strcmp(d->agent, FENCE_WATCHDOG);
}

static bool is_disk_fence_device(const Gantry__FenceDevice *d)
{
	return !strcmp(d->agent, FENCE_DISKS);
}

static const Gantry__FenceDevice *current_fence_device(const struct fence_level *l)
{
	return l->run->devices[l->at];
}

static uint32_t fence_device_timeout_ms(const Gantry__FenceDevice *d)
{
	uint32_t s = d->timeout_s ? d->timeout_s : FENCE_TIMEOUT_DEFAULT_S;

	return (s < FENCE_TIMEOUT_MAX_S ? s : FENCE_TIMEOUT_MAX_S) * 1000;
}

static const char *fence_power_action_name(const struct fence_run *r)
{
	return r->goal == GOAL_ON ? "on" : "off";
}

/* ---- one level. Its events end with advance_fence_run(). */

static void advance_fence_run(struct fence_run *r);
static void on_fence_agent_exit(void *data, const struct subprocess_result *result);
static void on_fence_device_timer(uv_timer_t *timer);

/* A device that fails makes its whole level fail. */
static void fail_fence_level(struct fence_level *l, const char *why)
{
	const Gantry__FenceDevice *d = current_fence_device(l);

	buf_consume(&l->text, l->text.len);
	buf_printf(&l->text, "%s (level %u): %s", d->agent, d->level, why);
	l->state = LEVEL_FAILED;
}

static int spawn_fence_agent(struct fence_level *l, const char *action, struct err *err)
{
	const Gantry__FenceDevice *d = current_fence_device(l);
	const char *argv[] = {d->agent, NULL};
	struct buf text = {0};
	struct subprocess_options options = {.argv = argv, .timeout_ms = fence_device_timeout_ms(d)};
	int rc;

	/* Only programs that are fence agents are run, whatever the model says. */
	if (strncmp(d->agent, "fence_", 6) != 0 || strchr(d->agent, '/'))
		return err_set(err, EINVAL, "'%s' is not a fence agent (fence_...)", d->agent);
	rc = fence_format_agent_input(l->run->host, d, action, &text, err);
	if (!rc) {
		options.stdin_text = buf_str(&text);
		rc = subprocess_run(l->run->loop, &options, on_fence_agent_exit, l, &l->agent, err);
	}
	if (text.len)
		explicit_bzero(text.data, text.len);
	buf_free(&text);
	l->run->n_open += rc == 0;
	return rc;
}

static void run_fence_agent(struct fence_level *l, bool queries_status)
{
	struct err err = {0};

	l->querying_status = queries_status;
	if (spawn_fence_agent(l, queries_status ? "status" : fence_power_action_name(l->run), &err) < 0)
		fail_fence_level(l, err.text);
}

/* The watchdog device runs no program: a host without keepalives has been reset when this time is over
 * (agent/core/selffence.h). If no watchdog was reported, nothing resets the host, and time confirms nothing. */
static int wait_for_watchdog_reset(struct fence_level *l, struct err *err)
{
	const struct fence_run *r = l->run;

	if (r->goal != GOAL_OFF)
		return err_set(err, EINVAL, "a watchdog cannot report a status, nor switch a host on");
	if (!r->watchdog || !*r->watchdog)
		return err_set(err, ENODEV,
			       "%s has reported no watchdog, so time alone does not confirm that it is off", r->host);
	/* The loop's time may be old, and a deadline based on it too early. */
	uv_update_time(r->loop);
	return uv_timer_start(&l->timer, on_fence_device_timer, DEADLINE_WATCHDOG_FENCE_MS, 0);
}

static void run_fence_device(struct fence_level *l)
{
	const struct fence_run *r = l->run;
	struct err err = {0};

	l->state = LEVEL_RUNNING;
	l->device_started_ms = uv_now(r->loop);
	if (r->goal == GOAL_ON && r->n_levels > 1 && is_disk_fence_device(current_fence_device(l)))
		fail_fence_level(l, "disks cannot switch a host on");
	else if (!is_watchdog_fence_device(current_fence_device(l)))
		run_fence_agent(l, r->goal == GOAL_STATUS || r->goal == GOAL_VERIFY_OFF);
	else if (wait_for_watchdog_reset(l, &err) < 0)
		fail_fence_level(l, err.text);
}

/* What this device confirms together with those of its level that have agreed before. */
static Gantry__FenceMethod fence_level_confirmation_method(const struct fence_level *l, const Gantry__FenceDevice *d)
{
	if (is_watchdog_fence_device(d) || l->confirmed_by == TIME)
		return TIME;
	return (!l->text.len || l->confirmed_by == DISKS) && is_disk_fence_device(d) ? DISKS : DEVICE;
}

static void on_fence_device_confirmed(struct fence_level *l)
{
	const Gantry__FenceDevice *d = current_fence_device(l);
	const struct fence_run *r = l->run;
	double seconds = (double)(uv_now(r->loop) - l->device_started_ms) / 1000;

	l->confirmed_by = fence_level_confirmation_method(l, d);
	buf_printf(&l->text, "%s%s", l->text.len ? "; " : "", d->agent);
	if (d->level > 1)
		buf_printf(&l->text, " (level %u)", d->level);
	if (is_watchdog_fence_device(d))
		buf_printf(&l->text, " reset it after %u s without a keepalive", DEADLINE_WATCHDOG_FENCE_MS / 1000);
	else if (r->goal == GOAL_VERIFY_OFF)
		buf_printf(&l->text, " found it already off");
	else
		buf_printf(&l->text, " %s in %.1f s", r->goal == GOAL_ON ? "switched it on" : "fenced it", seconds);
	if (++l->at < l->end)
		run_fence_device(l);
	else
		l->state = LEVEL_SUCCEEDED;
}

static void on_fence_device_timer(uv_timer_t *timer)
{
	struct fence_level *l = timer->data;

	if (is_watchdog_fence_device(current_fence_device(l)))
		on_fence_device_confirmed(l);
	else
		run_fence_agent(l, true);
	advance_fence_run(l->run);
}

static void on_fence_power_state(struct fence_level *l, bool on)
{
	const struct fence_run *r = l->run;
	char why[80];

	if (r->goal == GOAL_STATUS) {
		buf_printf(&l->text, on ? "on" : "off");
		l->state = LEVEL_SUCCEEDED;
	} else if (r->goal == GOAL_VERIFY_OFF && (on || is_disk_fence_device(current_fence_device(l)))) {
		/* A key that is missing on a disk does not show that the host is off, or cannot register it again. */
		fail_fence_level(l, on ? "it is on" : "disks cannot tell whether a host is off");
		l->reports_on = true;
	} else if (on == (r->goal == GOAL_ON)) {
		on_fence_device_confirmed(l);
	} else if (uv_now(r->loop) - l->device_started_ms >= fence_device_timeout_ms(current_fence_device(l))) {
		snprintf(why, sizeof(why), "it was told to switch %s and still reports %s", fence_power_action_name(r),
			 on ? "on" : "off");
		fail_fence_level(l, why);
	} else {
		uv_timer_start(&l->timer, on_fence_device_timer, STATUS_REPEAT_MS, 0);
	}
}

static void on_fence_agent_result(struct fence_level *l, const struct subprocess_result *result)
{
	const struct fence_run *r = l->run;
	bool ok = result->rc == 0 && result->exit_status == AGENT_OK;
	char why[256];

	if (l->querying_status && (ok || (result->rc == 0 && result->exit_status == AGENT_STATUS_OFF))) {
		on_fence_power_state(l, ok);
	} else if (ok) {
		run_fence_agent(l, true);
	} else {
		fence_describe_agent_exit(r->devices, r->n, result,
					  l->querying_status ? "status" : fence_power_action_name(r), why, sizeof(why));
		fail_fence_level(l, why);
	}
}

static void on_fence_agent_exit(void *data, const struct subprocess_result *result)
{
	struct fence_level *l = data;
	struct fence_run *r = l->run;

	l->agent = NULL;
	if (!r->done) {
		uv_update_time(r->loop);
		on_fence_agent_result(l, result);
		if (l->reports_on && r->on_reply)
			r->on_reply(r->data, (uint32_t)(l - r->levels) + 1);
		advance_fence_run(r);
	}
	release_fence_run(r);
}

/* ---- all levels */

static bool waits_for_watchdog(const struct fence_level *l)
{
	return l->at + 1 == l->end && is_watchdog_fence_device(current_fence_device(l));
}

static void on_next_level_timer(uv_timer_t *timer);

/* Returns false if all have begun. */
static bool begin_next_fence_level(struct fence_run *r)
{
	for (size_t i = 0; i < r->n_levels; i++) {
		if (r->levels[i].state != LEVEL_WAITING)
			continue;
		uv_timer_start(&r->next_level, on_next_level_timer, FENCE_NEXT_LEVEL_MS, 0);
		run_fence_device(&r->levels[i]);
		return true;
	}
	return false;
}

static void on_next_level_timer(uv_timer_t *timer)
{
	struct fence_run *r = timer->data;

	r->doubts_off = false;
	begin_next_fence_level(r);
	advance_fence_run(r);
}

/* Returns whether the level before the first waiting one is still at work. */
static bool is_next_fence_level_held(const struct fence_run *r)
{
	bool held = false;

	for (size_t i = 0; i < r->n_levels && r->levels[i].state != LEVEL_WAITING; i++)
		if (!waits_for_watchdog(&r->levels[i]) && r->levels[i].confirmed_by != TIME)
			held = r->levels[i].state != LEVEL_FAILED;
	return held;
}

static void fail_fence_run(struct fence_run *r)
{
	static const char *const texts[] = {[GOAL_OFF] = "%s is not confirmed off: %s",
					    [GOAL_VERIFY_OFF] = "%s is not confirmed off: %s",
					    [GOAL_ON] = "%s is not confirmed on: %s",
					    [GOAL_STATUS] = "the status of %s cannot be determined: %s"};
	struct buf failures = {0};
	struct err err = {0};
	bool on = false;

	for (size_t i = 0; i < r->n_levels; i++) {
		buf_printf(&failures, "%s%s", i ? "; " : "", buf_str(&r->levels[i].text));
		on |= r->levels[i].reports_on;
	}
	finish_fence_run(r, NULL, err_set(&err, on ? EBUSY : EHOSTUNREACH, texts[r->goal], r->host, buf_str(&failures)),
			 &err);
	buf_free(&failures);
}

static void advance_fence_run(struct fence_run *r)
{
	struct fence_level *best = NULL;
	bool open = false, contradicted = false;

	if (r->done)
		return;
	while (!is_next_fence_level_held(r) && begin_next_fence_level(r))
		continue;
	for (struct fence_level *l = r->levels; l < r->levels + r->n_levels; l++) {
		open |= l->state == LEVEL_WAITING || l->state == LEVEL_RUNNING;
		if (l->state == LEVEL_SUCCEEDED && !contradicted && (!best || best->confirmed_by == TIME))
			best = l;
		/* An outlet that is on does not contradict a BMC before it: the host may have switched itself off. */
		contradicted |= (l->reports_on && !is_disk_fence_device(current_fence_device(l))) ||
				(r->doubts_off && l->state == LEVEL_RUNNING);
	}
	/* Several levels may have switched the host off, so all of them have to switch it on. */
	if (best && !(open && (r->goal == GOAL_ON || (best->confirmed_by == TIME && r->prefers_devices))))
		finish_fence_run(r, best, 0, NULL);
	else if (!open)
		fail_fence_run(r);
}

/* Only `off` by an agent does harm, so all else begins at once. */
static void on_fence_run_begin(uv_timer_t *timer)
{
	struct fence_run *r = timer->data;

	for (size_t i = 0; i < r->n_levels; i++)
		if (r->goal == GOAL_ON || r->goal == GOAL_VERIFY_OFF || i < r->responsive_level ||
		    waits_for_watchdog(&r->levels[i]))
			run_fence_device(&r->levels[i]);
	if (r->responsive_level || r->doubts_off)
		uv_timer_start(&r->next_level, on_next_level_timer, FENCE_RESPONSIVE_LEVEL_MS, 0);
	advance_fence_run(r);
}

/* Devices of one level keep their order. */
static void copy_fence_devices(struct fence_run *r, const struct fence_target *target)
{
	r->devices = mem_alloc(target->n_devices * sizeof(*r->devices));
	for (r->n = 0; r->n < target->n_devices; r->n++) {
		size_t at = r->n;

		for (; at && r->devices[at - 1]->level > target->devices[r->n]->level; at--)
			r->devices[at] = r->devices[at - 1];
		r->devices[at] = pb_clone(target->devices[r->n]);
	}
}

static void init_fence_levels(struct fence_run *r)
{
	r->levels = mem_alloc(r->n * sizeof(*r->levels));
	for (size_t i = 0; i < r->n;) {
		struct fence_level *l = &r->levels[r->n_levels++];

		*l = (struct fence_level){.run = r, .at = i};
		while (i < r->n && r->devices[i]->level == r->devices[l->at]->level)
			i++;
		l->end = i;
		uv_timer_init(r->loop, &l->timer);
		l->timer.data = l;
	}
}

static int start_fence_operation(uv_loop_t *loop, const struct fence_target *target, enum goal goal, fence_cb cb,
				 void *data, struct fence_run **ret, struct err *err)
{
	struct fence_run *r;

	if (!target->n_devices)
		return err_set(err, ENODEV,
			       "%s has no fence device: give it one with 'clusterctl fence set %s AGENT key=value...'",
			       target->host, target->host);
	r = mem_alloc(sizeof(*r));
	*r = (struct fence_run){.loop = loop,
				.host = str_dup(target->host),
				.watchdog = target->watchdog ? str_dup(target->watchdog) : NULL,
				.goal = goal,
				.responsive_level = target->responsive_level,
				.prefers_devices = target->prefers_devices,
				.doubts_off = target->doubts_off && goal == GOAL_VERIFY_OFF,
				.cb = cb,
				.on_reply = target->on_reply,
				.data = data};
	copy_fence_devices(r, target);
	init_fence_levels(r);
	r->n_open = r->n_levels + 1;
	uv_timer_init(loop, &r->next_level);
	r->next_level.data = r;
	/* Called from the loop, so that there is no callback before this has returned. */
	uv_timer_start(&r->next_level, on_fence_run_begin, 0, 0);
	if (ret)
		*ret = r;
	return 0;
}

int fence_power_off_host(uv_loop_t *loop, const struct fence_target *target, fence_cb cb, void *data,
			 struct fence_run **ret, struct err *err)
{
	return start_fence_operation(loop, target, GOAL_OFF, cb, data, ret, err);
}

int fence_verify_host_is_off(uv_loop_t *loop, const struct fence_target *target, fence_cb cb, void *data,
			     struct fence_run **ret, struct err *err)
{
	return start_fence_operation(loop, target, GOAL_VERIFY_OFF, cb, data, ret, err);
}

int fence_power_on_host(uv_loop_t *loop, const struct fence_target *target, fence_cb cb, void *data,
			struct fence_run **ret, struct err *err)
{
	return start_fence_operation(loop, target, GOAL_ON, cb, data, ret, err);
}

int fence_query_host_power(uv_loop_t *loop, const struct fence_target *target, fence_cb cb, void *data,
			   struct fence_run **ret, struct err *err)
{
	return start_fence_operation(loop, target, GOAL_STATUS, cb, data, ret, err);
}

void fence_cancel(struct fence_run *r)
{
	struct err err = {0};

	if (!r->done)
		finish_fence_run(r, NULL, err_set(&err, ECANCELED, "%s: fencing was cancelled", r->host), &err);
}
