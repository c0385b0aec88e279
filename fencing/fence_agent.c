#include "fencing/fence_agent.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/deadlines.h"
#include "lib/base/subprocess.h"
#include "lib/pb/pb.h"

/* Exit statuses of a fence agent's `status` (the ClusterLabs fence agent interface). */
#define AGENT_OK 0
#define AGENT_STATUS_OFF 2

#define STATUS_REPEAT_MS 500
#define QUOTE_MAX 160 /* length of quoted agent output */

#define DEVICE GANTRY__FENCE_METHOD__FENCE_METHOD_DEVICE

enum goal { GOAL_OFF, GOAL_ON, GOAL_STATUS, GOAL_VERIFY_OFF };

struct fence_run {
	uv_loop_t *loop;
	uv_timer_t timer; /* between two status requests, and between two checks of a watchdog */
	struct subprocess *running;
	char *host, *watchdog;	       /* what the host last reported about its own watchdog; NULL: nothing */
	Gantry__FenceDevice **devices; /* sorted by level */
	size_t n, at;
	enum goal goal;
	bool querying_status, cancelled, done;
	Gantry__FenceMethod confirmed_by; /* belongs to the confirmation in `agreed` */
	uint64_t device_started_ms;
	struct buf agreed, failed; /* the texts of the result */
	fence_cb cb;
	void *data;
};

static void fence_operation_free(uv_handle_t *timer)
{
	struct fence_run *r = timer->data;

	for (size_t i = 0; i < r->n; i++)
		gantry__fence_device__free_unpacked(r->devices[i], NULL);
	free(r->devices);
	free(r->host);
	free(r->watchdog);
	buf_free(&r->agreed);
	buf_free(&r->failed);
	free(r);
}

static void finish_fence_operation(struct fence_run *r, int rc, const struct err *err)
{
	if (r->done)
		return;
	r->done = true;
	r->cb(r->data, rc, rc ? DEVICE : r->confirmed_by, rc ? NULL : buf_str(&r->agreed), err);
	uv_close((uv_handle_t *)&r->timer, fence_operation_free);
}

static bool is_watchdog_fence_device(const Gantry__FenceDevice *d)
{
	return !strcmp(d->agent, FENCE_WATCHDOG);
}

/* What this device confirms together with those of its level that have agreed before. */
static Gantry__FenceMethod fence_level_confirmation_method(const struct fence_run *r, const Gantry__FenceDevice *d)
{
	bool by_disks = !r->agreed.len || r->confirmed_by == GANTRY__FENCE_METHOD__FENCE_METHOD_DISKS;

	if (is_watchdog_fence_device(d) || r->confirmed_by == GANTRY__FENCE_METHOD__FENCE_METHOD_TIME)
		return GANTRY__FENCE_METHOD__FENCE_METHOD_TIME;
	return by_disks && !strcmp(d->agent, FENCE_DISKS) ? GANTRY__FENCE_METHOD__FENCE_METHOD_DISKS : DEVICE;
}

static uint32_t fence_device_timeout_ms(const Gantry__FenceDevice *d)
{
	uint32_t s = d->timeout_s ? d->timeout_s : FENCE_TIMEOUT_DEFAULT_S;

	return (s < FENCE_TIMEOUT_MAX_S ? s : FENCE_TIMEOUT_MAX_S) * 1000;
}

/* The agents strip blanks around a line and skip one that begins with '#': " action" would be another action. */
static bool is_valid_fence_option_key(const char *key)
{
	return *key && !key[strspn(key, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.")];
}

/* Writes the agent's input: one key=value per line. A line break in a value would be another option. */
static int format_fence_agent_input(const struct fence_run *r, const Gantry__FenceDevice *d, const char *action,
				    struct buf *out, struct err *err)
{
	bool names_plug = false;

	buf_printf(out, "action=%s\n", action);
	for (size_t i = 0; i < d->n_params; i++) {
		const Gantry__FenceParam *p = d->params[i];

		/* An invalid key is not quoted: it may be half of a torn "password=...". */
		if (!is_valid_fence_option_key(p->key))
			return err_set(
				err, EINVAL,
				"%s: the name of parameter %zu is invalid: use letters, digits, '_', '-' and '.'",
				d->agent, i + 1);
		if (strpbrk(p->value, "\n\r"))
			return err_set(err, EINVAL, "%s: the value of '%s' must not contain a line break", d->agent,
				       p->key);
		if (!strcmp(p->key, "action") || !strcmp(p->key, "option"))
			continue;
		names_plug = names_plug || !strcmp(p->key, "plug") || !strcmp(p->key, "port");
		buf_printf(out, "%s=%s\n", p->key, p->value);
	}
	if (!names_plug)
		buf_printf(out, "plug=%s\n", r->host);
	return 0;
}

static void try_next_fence_device(struct fence_run *r);

static const char *fence_power_action_name(const struct fence_run *r)
{
	return r->goal == GOAL_ON ? "on" : "off";
}

/* A device that fails makes its whole level fail. */
static void on_fence_level_failed(struct fence_run *r, const char *why)
{
	uint32_t level = r->devices[r->at]->level;

	buf_printf(&r->failed, "%s%s (level %u): %s", r->failed.len ? "; " : "", r->devices[r->at]->agent, level, why);
	while (r->at < r->n && r->devices[r->at]->level == level)
		r->at++;
	buf_consume(&r->agreed, r->agreed.len);
	r->confirmed_by = DEVICE;
}

static void on_fence_device_failed(struct fence_run *r, const char *why)
{
	on_fence_level_failed(r, why);
	try_next_fence_device(r);
}

static void on_fence_device_confirmed(struct fence_run *r)
{
	const Gantry__FenceDevice *d = r->devices[r->at];
	double seconds = (uv_now(r->loop) - r->device_started_ms) / 1000.0;

	r->confirmed_by = fence_level_confirmation_method(r, d);
	buf_printf(&r->agreed, "%s%s", r->agreed.len ? "; " : "", d->agent);
	if (d->level > 1)
		buf_printf(&r->agreed, " (level %u)", d->level);
	if (is_watchdog_fence_device(d))
		buf_printf(&r->agreed, " reset it after %u s without a keepalive", DEADLINE_WATCHDOG_FENCE_MS / 1000);
	else if (r->goal == GOAL_VERIFY_OFF)
		buf_printf(&r->agreed, " found it already off");
	else
		buf_printf(&r->agreed, " %s in %.1f s", r->goal == GOAL_ON ? "switched it on" : "fenced it", seconds);
	if (r->at + 1 < r->n && r->devices[r->at + 1]->level == d->level) {
		r->at++;
		try_next_fence_device(r);
		return;
	}
	finish_fence_operation(r, 0, NULL);
}

static void query_fence_power_status(struct fence_run *r);

static void on_fence_device_timer(uv_timer_t *timer)
{
	struct fence_run *r = timer->data;

	if (is_watchdog_fence_device(r->devices[r->at]))
		on_fence_device_confirmed(r);
	else
		query_fence_power_status(r);
}

static size_t match_fence_secret_length(const Gantry__FenceParam *p, const char *at, size_t longest)
{
	const char *value = p->value;
	size_t len = strlen(value);

	for (; len && isspace((unsigned char)*value); value++)
		len--;
	while (len && isspace((unsigned char)value[len - 1]))
		len--;
	if (len > 2 && value[0] == '"' && value[len - 1] == '"') {
		value++;
		len -= 2;
	}
	return len > longest && !strncmp(at, value, len) ? len : longest;
}

/* Returns how many bytes at `at` are a secret, in the form in which agents read it: without surrounding blanks and
 * quotes. Secrets of all devices count: two outlets of one rack often share theirs. */
static size_t secret_length_to_redact(const struct fence_run *r, const char *at)
{
	size_t longest = 0;

	for (size_t i = 0; i < r->n; i++)
		for (size_t k = 0; k < r->devices[i]->n_params; k++)
			if (r->devices[i]->params[k]->secret)
				longest = match_fence_secret_length(r->devices[i]->params[k], at, longest);
	return longest;
}

/* Quotes an agent's output without secrets, because agents repeat unknown options with their values. Only ASCII is
 * kept, so that the text can be cut anywhere and shown on any terminal. */
static void redact_fence_secrets(const struct fence_run *r, const char *text, struct buf *out)
{
	while (*text) {
		size_t len = secret_length_to_redact(r, text);

		if (len)
			buf_printf(out, "***");
		else
			buf_printf(out, "%c", *text == '\n' || isprint((unsigned char)*text) ? *text : '?');
		text += len ? len : 1;
	}
}

/* Finds the last line with information: Debian's agents end with a hint to the manual. */
static const char *last_fence_output_line(char *text, size_t len)
{
	const char *hint = "";

	while (len) {
		char *start;

		while (len && (text[len - 1] == '\n' || text[len - 1] == ' '))
			len--;
		text[len] = '\0';
		start = strrchr(text, '\n');
		start = start ? start + 1 : text;
		if (*start && !strstr(start, "for usage"))
			return start;
		if (!*hint)
			hint = start;
		len = start - text;
	}
	return hint;
}

static void describe_fence_agent_exit(const struct fence_run *r, const struct subprocess_result *result,
				      const char *action, char *out, size_t size)
{
	struct buf text = {0};
	const char *line;
	char end[128];

	redact_fence_secrets(r, result->err_out ? result->err_out : "", &text);
	buf_str(&text); /* ends the run */
	line = text.len ? last_fence_output_line((char *)text.data, text.len) : "";
	snprintf(out, size, "'%s' %s%s%.*s", action, subprocess_describe_exit(result, end, sizeof(end)),
		 *line ? ": " : "", QUOTE_MAX, line);
	buf_free(&text);
}

/* Whether the device reports the host in the requested state. */
static void on_fence_power_state(struct fence_run *r, bool on)
{
	char why[80];

	if (r->goal == GOAL_STATUS) {
		buf_printf(&r->agreed, on ? "on" : "off");
		finish_fence_operation(r, 0, NULL);
	} else if (on == (r->goal == GOAL_ON)) {
		on_fence_device_confirmed(r);
	} else if (r->goal == GOAL_VERIFY_OFF) {
		on_fence_device_failed(r, "it is on");
	} else if (uv_now(r->loop) - r->device_started_ms >= fence_device_timeout_ms(r->devices[r->at])) {
		snprintf(why, sizeof(why), "it was told to switch %s and still reports %s", fence_power_action_name(r),
			 on ? "on" : "off");
		on_fence_device_failed(r, why);
	} else {
		uv_timer_start(&r->timer, on_fence_device_timer, STATUS_REPEAT_MS, 0);
	}
}

static void on_fence_status_exit(struct fence_run *r, const struct subprocess_result *result)
{
	char why[256];

	if (result->rc == 0 && (result->exit_status == AGENT_OK || result->exit_status == AGENT_STATUS_OFF)) {
		on_fence_power_state(r, result->exit_status == AGENT_OK);
		return;
	}
	describe_fence_agent_exit(r, result, "status", why, sizeof(why));
	on_fence_device_failed(r, why);
}

static void on_fence_power_switched(struct fence_run *r, const struct subprocess_result *result)
{
	char why[256];

	if (result->rc == 0 && result->exit_status == AGENT_OK) {
		query_fence_power_status(r);
		return;
	}
	describe_fence_agent_exit(r, result, fence_power_action_name(r), why, sizeof(why));
	on_fence_device_failed(r, why);
}

static void on_fence_agent_exit(void *data, const struct subprocess_result *result)
{
	struct fence_run *r = data;
	struct err err = {0};

	r->running = NULL;
	if (r->cancelled) {
		finish_fence_operation(r, err_set(&err, ECANCELED, "%s: fencing was cancelled", r->host), &err);
		return;
	}
	uv_update_time(r->loop);
	if (r->querying_status)
		on_fence_status_exit(r, result);
	else
		on_fence_power_switched(r, result);
}

static int run_fence_agent(struct fence_run *r, const char *action, struct err *err)
{
	const Gantry__FenceDevice *d = r->devices[r->at];
	const char *argv[] = {d->agent, NULL};
	struct buf text = {0};
	struct subprocess_options options = {.argv = argv, .timeout_ms = fence_device_timeout_ms(d)};
	int rc;

	/* Only programs that are fence agents are run, whatever the model says. */
	if (strncmp(d->agent, "fence_", 6) || strchr(d->agent, '/'))
		return err_set(err, EINVAL, "'%s' is not a fence agent (fence_...)", d->agent);
	rc = format_fence_agent_input(r, d, action, &text, err);
	if (!rc) {
		options.stdin_text = buf_str(&text);
		rc = subprocess_run(r->loop, &options, on_fence_agent_exit, r, &r->running, err);
	}
	if (text.len)
		explicit_bzero(text.data, text.len);
	buf_free(&text);
	return rc;
}

static void query_fence_power_status(struct fence_run *r)
{
	struct err err = {0};

	r->querying_status = true;
	if (run_fence_agent(r, "status", &err) < 0)
		on_fence_device_failed(r, err.text);
}

/* The watchdog device runs no program: a host without keepalives has been reset when this time is over
 * (agent/core/selffence.h). If no watchdog was reported, nothing resets the host, and time confirms nothing. */
static int wait_for_watchdog_reset(struct fence_run *r, struct err *err)
{
	if (r->goal != GOAL_OFF)
		return err_set(err, EINVAL, "a watchdog cannot report a status, nor switch a host on");
	if (!r->watchdog || !*r->watchdog)
		return err_set(err, ENODEV,
			       "%s has reported no watchdog, so time alone does not confirm that it is off", r->host);
	/* The loop's time may be old, and a deadline based on it too early. */
	uv_update_time(r->loop);
	return uv_timer_start(&r->timer, on_fence_device_timer, DEADLINE_WATCHDOG_FENCE_MS, 0);
}

static int run_fence_device(struct fence_run *r, struct err *err)
{
	r->device_started_ms = uv_now(r->loop);
	r->querying_status = r->goal == GOAL_STATUS || r->goal == GOAL_VERIFY_OFF;
	if (is_watchdog_fence_device(r->devices[r->at]))
		return wait_for_watchdog_reset(r, err);
	return run_fence_agent(r, r->querying_status ? "status" : fence_power_action_name(r), err);
}

static void try_next_fence_device(struct fence_run *r)
{
	static const char *const texts[] = {[GOAL_OFF] = "%s is not confirmed off: %s",
					    [GOAL_VERIFY_OFF] = "%s is not off yet: %s",
					    [GOAL_ON] = "%s is not confirmed on: %s",
					    [GOAL_STATUS] = "the status of %s cannot be determined: %s"};
	struct err err = {0};

	while (r->at < r->n) {
		if (run_fence_device(r, &err) == 0)
			return;
		/* Not recursive through on_fence_device_failed(): each device is visited once. */
		on_fence_level_failed(r, err.text);
	}
	finish_fence_operation(r, err_set(&err, EHOSTUNREACH, texts[r->goal], r->host, buf_str(&r->failed)), &err);
}

static int compare_by_fence_level(const void *a, const void *b)
{
	const Gantry__FenceDevice *x = *(Gantry__FenceDevice *const *)a, *y = *(Gantry__FenceDevice *const *)b;

	return x->level < y->level ? -1 : x->level > y->level;
}

static void on_fence_operation_begin(uv_timer_t *timer)
{
	try_next_fence_device(timer->data);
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
	r->loop = loop;
	r->host = str_dup(target->host);
	r->watchdog = target->watchdog ? str_dup(target->watchdog) : NULL;
	r->devices = mem_alloc(target->n_devices * sizeof(*r->devices));
	for (r->n = 0; r->n < target->n_devices; r->n++)
		r->devices[r->n] = pb_clone(target->devices[r->n]);
	qsort(r->devices, r->n, sizeof(*r->devices), compare_by_fence_level);
	r->goal = goal;
	r->cb = cb;
	r->data = data;
	uv_timer_init(loop, &r->timer);
	r->timer.data = r;
	/* Called from the loop, so that there is no callback before this has returned. */
	uv_timer_start(&r->timer, on_fence_operation_begin, 0, 0);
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

	if (r->done || r->cancelled)
		return;
	r->cancelled = true;
	uv_timer_stop(&r->timer);
	if (r->running)
		subprocess_cancel(r->running);
	else
		finish_fence_operation(r, err_set(&err, ECANCELED, "%s: fencing was cancelled", r->host), &err);
}
