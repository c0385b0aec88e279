/* Judges the steps of a self-test. The text of a failure names the object, the reason and the remedy, because it also
 * becomes the reason of the task. */
#include "clusterd/core/manager/selftest.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/base/cleanup.h"
#include "lib/cluster/domain_data.h"
#include "lib/cluster/reason.h"
#include "lib/rpc/selftest_guest.h"

#define MINUTE_MS 60000u
#define STEP_MINUTES 10u /* for a volume, a start, a migration or a failover */
#define REPLY_MINUTES 2u /* for the guest */
#define BOOT_MINUTES 15u
#define BUSY_MS 15000	     /* a temporary refusal becomes a failure */
#define AGAIN_MS 1000	     /* after a temporary refusal */
#define CLEAN_AGAIN_MS 15000 /* after a failure to remove something */

struct step_view {
	const struct model *m;
	const Gantry__Task *task;
	const Gantry__Selftest *t;
	const Gantry__SelftestStep *s;
	const Gantry__Domain *d; /* NULL: it does not exist */
	const Gantry__Host *h;	 /* of the step, or NULL */
	const struct selftest_observation *seen;
};

typedef Gantry__CmdSelftestAdvance decision;

static decision *new_decision(const struct step_view *v, Gantry__SelftestState state)
{
	decision *c = PB_NEW(Gantry__CmdSelftestAdvance, gantry__cmd_selftest_advance__init);

	c->task_id = v->task->id;
	c->step = (uint32_t)model_selftest_position(v->t);
	c->state = state;
	return c;
}

__attribute__((format(printf, 3, 4))) static decision *decide(const struct step_view *v, Gantry__SelftestState state,
							      const char *format, ...)
{
	decision *c = new_decision(v, state);
	char text[2 * ERR_TEXT_MAX];
	va_list args;

	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	pb_set_string(&c->text, text);
	return c;
}

/* Owner: caller. */
static char *reason_text(const char *text, const Gantry__Reason *why)
{
	return why ? reason_codes_to_message(why) : str_dup(text);
}

static bool is_overdue(const struct step_view *v, unsigned minutes)
{
	return v->seen->step_ms >= minutes * MINUTE_MS;
}

/* ---- fence devices --------------------------------------------------------------------- */

static Gantry__FenceDevice *step_fence_device(const struct model *m, const Gantry__SelftestStep *s)
{
	const Gantry__Host *h = model_host(m, s->host);

	return h && s->device < h->n_fence ? h->fence[s->device] : NULL;
}

Gantry__FenceDevice *selftest_device_to_query(const struct model *m, const Gantry__Task *task)
{
	const Gantry__SelftestStep *s = task->selftest->steps[model_selftest_position(task->selftest)];
	Gantry__FenceDevice *device = step_fence_device(m, s);

	return s->action == ACTION(QUERY_FENCE) && s->state == SELFTEST(RUNNING) && device &&
			       !model_str_equal(device->agent, MODEL_WATCHDOG_DEVICE)
		       ? device
		       : NULL;
}

static decision *judge_fence_query(const struct step_view *v)
{
	const Gantry__FenceDevice *device = step_fence_device(v->m, v->s);
	const char *host = v->s->host, *status = v->seen->fence_status;

	if (!device)
		return decide(v, SELFTEST(SKIPPED), "it was removed meanwhile");
	if (model_str_equal(device->agent, MODEL_WATCHDOG_DEVICE))
		return *v->h->watchdog ? decide(v, SELFTEST(PASSED), "its agent feeds %s", v->h->watchdog)
				       : decide(v, SELFTEST(FAILED),
						"%s is fenced by its watchdog, but its agent reports none: set "
						"'watchdog' in its /etc/gantry/host.yaml",
						host);
	if (v->seen->fence_error)
		return decide(v, SELFTEST(FAILED),
			      "a fence device of %s does not work: %s; correct it with 'clusterctl fence set', and try "
			      "'clusterctl fence test %s'",
			      host, v->seen->fence_error, host);
	if (!status)
		return NULL;
	if (model_str_equal(status, "off") && model_is_host_ready(v->h))
		return decide(v, SELFTEST(FAILED),
			      "%s says that %s is off, but the host is online: the device may control another machine; "
			      "check its address and plug with 'clusterctl fence list'",
			      device->agent, host);
	return decide(v, SELFTEST(PASSED), "%s: %s", device->agent, status);
}

/* ---- steps that a task carries out ----------------------------------------------------- */

static decision *fail_work(const struct step_view *v, const char *why)
{
	const Gantry__SelftestStep *s = v->s;

	if (s->action == ACTION(CREATE_VOLUME))
		return decide(v, SELFTEST(FAILED),
			      "no volume could be created in pool %s: %s; see 'clusterctl pool check %s'", s->pool, why,
			      s->pool);
	if (s->action == ACTION(START) || s->action == ACTION(MIGRATE))
		return decide(v, SELFTEST(FAILED),
			      "the guest could not %s %s: %s; see 'clusterctl cluster verify', and 'journalctl -u "
			      "gantry-agent' on %s",
			      s->action == ACTION(START) ? "start on" : "migrate to", s->host, why, s->host);
	return decide(v, SELFTEST(FAILED), "%s", why);
}

static decision *judge_work(const struct step_view *v)
{
	const Gantry__Task *work = model_task(v->m, v->s->task_id);
	_cleanup_free_ char *why = NULL;

	if (!work)
		return fail_work(v, "the cluster no longer has its task");
	if (work->state == TASK(RUNNING) && !is_overdue(v, STEP_MINUTES))
		return NULL;
	if (work->state != TASK(DONE)) {
		why = work->state == TASK(RUNNING) ? str_printf("task %llu has not ended within %u min",
								(unsigned long long)work->id, STEP_MINUTES)
						   : reason_text(work->reason, work->why);
		return fail_work(v, why);
	}
	if (v->s->action == ACTION(MIGRATE))
		return decide(v, SELFTEST(PASSED), "from %s", work->source);
	if (v->s->action == ACTION(START) && v->h)
		return decide(v, SELFTEST(PASSED), "%s",
			      model_str_equal(v->h->accel, "kvm") ? "with KVM" : "emulated, because it has no KVM");
	return new_decision(v, SELFTEST(PASSED));
}

/* ---- the guest's answer ---------------------------------------------------------------- */

/* what: the rest of "bad ROUND ". It comes from the guest, so only numbers are taken from it. */
static decision *fail_verification(const struct step_view *v, const char *what)
{
	unsigned long long number;
	char kind[8], disk;
	const char *pool;

	if (sscanf(what, "memory %llu", &number) == 1)
		return decide(v, SELFTEST(FAILED),
			      "the guest's memory is damaged on %s (bad pages: %llu); test the memory of this host and "
			      "of the previous one, and the network between them",
			      v->s->host, number);
	if (sscanf(what, "disks %llu", &number) == 1)
		return decide(v, SELFTEST(FAILED),
			      "the guest finds %llu of its %zu disks on %s; see /var/log/gantry/qemu-%s.log there",
			      number, v->d->spec->n_disks, v->s->host, v->t->name);
	pool = sscanf(what, "%7s xvd%c %llu", kind, &disk, &number) == 3 && disk >= 'a'
		       ? model_selftest_disk_pool(v->t, (size_t)(disk - 'a'))
		       : NULL;
	if (!pool)
		return decide(v, SELFTEST(FAILED),
			      "the guest on %s reports a fault; see /var/log/gantry/console-%s.log there", v->s->host,
			      v->t->name);
	return decide(
		v, SELFTEST(FAILED),
		"the guest on %s %s at byte %llu of its disk in pool %s; put no domains into this pool before you "
		"have checked its storage, its caches and 'clusterctl pool check %s'",
		v->s->host, model_str_equal(kind, "io") ? "got an I/O error" : "did not read what it had written",
		number, pool, pool);
}

/* Returns a failure if the guest cannot answer any more, or NULL. */
static decision *judge_guest_alive(const struct step_view *v)
{
	const Gantry__Host *h = v->d ? model_host(v->m, v->d->host) : NULL;
	_cleanup_free_ char *why = v->d ? reason_text(v->d->reason, v->d->why) : str_dup("its domain was deleted");

	if (!h)
		return decide(v, SELFTEST(FAILED), "the guest has ended%s%s; see 'clusterctl events'", *why ? ": " : "",
			      why);
	if (h->state != HOST(ONLINE))
		return decide(v, SELFTEST(FAILED), "the guest's host %s is %s; see 'clusterctl events'", h->name,
			      model_host_state_string(h->state));
	if (!is_overdue(v, REPLY_MINUTES))
		return NULL;
	if (*why)
		return decide(v, SELFTEST(FAILED),
			      "the guest on %s does not answer: %s; see 'clusterctl cluster verify'", h->name, why);
	return decide(v, SELFTEST(FAILED),
		      "the guest on %s has not answered within %u min; check that the service gantry-xenstored runs "
		      "there, and see /var/log/gantry/console-%s.log",
		      h->name, REPLY_MINUTES, v->t->name);
}

static decision *judge_verification(const struct step_view *v)
{
	const Gantry__DataNode *reply = v->d ? domain_data_find_xs_key(v->d->data, SELFTEST_KEY) : NULL;
	_cleanup_free_ char *ok = str_printf("ok %u", v->t->round), *bad = str_printf("bad %u ", v->t->round);

	if (reply && model_str_equal(reply->value, ok))
		return decide(v, SELFTEST(PASSED), "memory and %zu disk%s", v->d->spec->n_disks,
			      v->d->spec->n_disks == 1 ? "" : "s");
	if (reply && strncmp(reply->value, bad, strlen(bad)) == 0)
		return fail_verification(v, reply->value + strlen(bad));
	return judge_guest_alive(v);
}

/* ---- the failover ---------------------------------------------------------------------- */

/* Returns the text of the newest event of this kind about the step's host since the test began, or NULL. */
static const char *find_host_event(const struct step_view *v, const char *kind)
{
	_cleanup_free_ char *subject = str_printf("host %s", v->s->host);

	for (size_t i = v->m->state->n_events; i-- > 0;) {
		const Gantry__Event *e = v->m->state->events[i];

		if (model_str_equal(e->kind, "selftest-begun"))
			break;
		if (model_str_equal(e->kind, kind) && model_str_equal(e->subject, subject))
			return e->text;
	}
	return NULL;
}

static decision *judge_failover(const struct step_view *v)
{
	const Gantry__Domain *d = v->d;
	_cleanup_free_ char *why = d ? reason_text(d->reason, d->why) : str_dup("its domain was deleted");
	bool stays = d && model_str_equal(d->host, v->s->host) && d->generation == v->t->generation;

	if (d && !stays && d->state == DOM(RUNNING))
		return decide(v, SELFTEST(PASSED), "restarted on %s", d->host);
	if (stays && ((v->h && v->h->state == HOST(ONLINE)) || is_overdue(v, STEP_MINUTES)))
		return decide(v, SELFTEST(FAILED), "%s could not be fenced: %s; see 'clusterctl fence history'",
			      v->s->host,
			      find_host_event(v, "fence-failed") ?: "no device has confirmed that it is off");
	if (d && (*d->host || model_domain_needs_placement(d)) && !is_overdue(v, STEP_MINUTES))
		return NULL;
	return decide(v, SELFTEST(FAILED),
		      "the guest was not restarted after %s was fenced%s%s; see 'clusterctl events'", v->s->host,
		      *why ? ": " : "", why);
}

/* A host reports its boot together with its agent. */
static decision *judge_power_on(const struct step_view *v)
{
	const Gantry__SelftestStep *failover = model_selftest_find_step(v->t, ACTION(FAILOVER));
	bool back = model_is_host_ready(v->h);

	if (!v->h)
		return decide(v, SELFTEST(SKIPPED), "the host was removed");
	if (back && !model_str_equal(v->h->boot, v->t->fenced_boot))
		return new_decision(v, SELFTEST(PASSED));
	if (back && failover && failover->state != SELFTEST(PASSED))
		return decide(v, SELFTEST(SKIPPED), "it was not switched off");
	if (back)
		return decide(v, SELFTEST(FAILED),
			      "the fence device of %s has confirmed that the host is off, but the host kept running: "
			      "a real failover could damage disks. Check its address and plug with 'clusterctl fence "
			      "list'",
			      v->s->host);
	if (!is_overdue(v, BOOT_MINUTES))
		return NULL;
	return decide(v, SELFTEST(FAILED), "%s is not back after %u min: %s; switch it on, and look at its console",
		      v->s->host, BOOT_MINUTES, find_host_event(v, "wake-failed") ?: "it has not joined the cluster");
}

/* ---- cleaning up ----------------------------------------------------------------------- */

/* Returns what keeps the next thing from being removed, or NULL. Owner: caller. */
static char *clean_up_obstacle(const struct step_view *v, const Gantry__Volume *volume)
{
	const Gantry__Host *h = model_host(v->m, v->d ? v->d->host : volume->host);
	_cleanup_free_ char *why = v->d ? NULL : reason_text(volume->reason, volume->why);

	if (h && (h->state == HOST(LOST) || h->state == HOST(FENCING)))
		return str_printf("waiting until %s is back or fenced; if it is off, run 'clusterctl fence confirm %s'",
				  h->name, h->name);
	if (h && h->state == HOST(ONLINE) && !h->agent_connected)
		return str_printf("waiting for the service gantry-agent on %s", h->name);
	if (why && *why)
		return str_printf("%s; it is tried again. If the storage is lost, run 'clusterctl vol forget %s/%s'",
				  why, volume->pool, volume->name);
	return v->seen->refusal && !v->seen->temporary ? str_dup(v->seen->refusal) : NULL;
}

/* The step has no time limit: the user can always end the wait with the remedy in its text. */
static decision *decide_clean_up(const struct step_view *v)
{
	const Gantry__Volume *volume = model_selftest_leftover_volume(v->m, v->t);
	_cleanup_free_ char *obstacle = v->d || volume ? clean_up_obstacle(v, volume) : NULL;
	bool works = v->d ? v->d->goal == GOAL(STOPPED) && *v->d->host : volume && volume->state != VOL(READY);
	uint64_t pause_ms = obstacle ? CLEAN_AGAIN_MS : v->seen->refusal ? AGAIN_MS : 0;

	if (!v->d && !volume)
		return new_decision(v, SELFTEST(PASSED));
	if (obstacle && strncmp(obstacle, v->s->text, ERR_TEXT_MAX - 1) != 0)
		return decide(v, SELFTEST(RUNNING), "%s", obstacle);
	return works || v->seen->quiet_ms < pause_ms ? NULL : new_decision(v, SELFTEST(RUNNING));
}

/* ---- the next step --------------------------------------------------------------------- */

static decision *decide_pending_step(const struct step_view *v)
{
	for (size_t i = 0; v->s->action == ACTION(FAILOVER) && i < v->t->n_steps; i++)
		if (v->t->steps[i]->state == SELFTEST(FAILED))
			return decide(v, SELFTEST(SKIPPED), "no host is switched off after a failure");
	if (v->seen->refusal && (!v->seen->temporary || v->seen->step_ms >= BUSY_MS))
		return fail_work(v, v->seen->refusal);
	return v->seen->refusal && v->seen->quiet_ms < AGAIN_MS ? NULL : new_decision(v, SELFTEST(RUNNING));
}

decision *selftest_decide(const struct model *m, const Gantry__Task *task, const struct selftest_observation *seen)
{
	const Gantry__Selftest *t = task->selftest;
	const Gantry__SelftestStep *s = t->steps[model_selftest_position(t)];
	const Gantry__Domain *d = model_domain_by_uuid(m, t->uuid);
	const struct step_view v = {m, task, t, s, d && d->selftest ? d : NULL, model_host(m, s->host), seen};

	if (s->action == ACTION(CLEAN_UP))
		return decide_clean_up(&v);
	if (s->state == SELFTEST(PENDING))
		return decide_pending_step(&v);
	switch (s->action) {
	case ACTION(QUERY_FENCE):
		return judge_fence_query(&v);
	case ACTION(VERIFY):
		return judge_verification(&v);
	case ACTION(FAILOVER):
		return judge_failover(&v);
	case ACTION(POWER_ON):
		return judge_power_on(&v);
	default:
		return judge_work(&v);
	}
}
