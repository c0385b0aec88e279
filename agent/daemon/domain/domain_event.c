#include "agent/daemon/domain/domain_event.h"

#include <errno.h>
#include <inttypes.h>

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "hypervisor/qemu/qmp.h"

static int carry_out(struct domain *d, const struct life_todo *todo, const struct life_event *e, struct err *err)
{
	int rc = 0;

	for (unsigned i = 0; i < todo->n; i++) {
		int one = d->host->act(d, todo->list[i], e, err);
		rc = rc < 0 ? rc : one;
	}
	return rc;
}

/* Writes the domain's record after a step has changed it. */
static void changed(struct domain *d, enum actual_state was, enum domain_end end)
{
	const struct domain_life *l = &d->life;

	if (l->run.end != end && l->run.end != END_NONE)
		log_notice("domain %s: generation %" PRIu64 " ends: %s", d->name, l->generation, l->run.end_reason);
	else if (l->actual != was)
		log_debug("domain %s: %s, now %s", d->name, reconcile_state_word(was), reconcile_state_word(l->actual));
	if (!l->run.has_run)
		d->running_since_ms = 0;
	else if (d->running_since_ms == 0)
		d->running_since_ms = clock_wall_ms();
	if (l->actual != was)
		host_wake(d->host);
}

void domain_pass(struct domain *d, const struct life_host *host)
{
	enum domain_end end = d->life.run.end;
	enum actual_state was = d->life.actual;
	struct life_todo todo = domain_life_pass(&d->life, host);

	changed(d, was, end);
	carry_out(d, &todo, &(struct life_event){0}, NULL);
}

int domain_event(struct domain *d, struct life_event e, struct err *err)
{
	enum domain_end end = d->life.run.end;
	enum actual_state was = d->life.actual;
	struct life_todo todo;

	e.now_ms = host_now_ms(d->host);
	e.answers = domain_qmp(d) != NULL;
	todo = domain_life_step(&d->life, &e);
	changed(d, was, end);
	/* A domain that is ending is checked in each pass anyway: a step without news needs no further pass. */
	if (e.kind != LIFE_REAP)
		host_wake(d->host);
	return carry_out(d, &todo, &e, err);
}

void domain_end(struct domain *d, enum domain_end end, const char *reason)
{
	domain_event(d, (struct life_event){.kind = LIFE_END, .end = end, .text = reason}, NULL);
}

void domain_end_hung(struct domain *d, const char *reason)
{
	d->life.run.hung = d->life.run.end == END_NONE && d->life.actual != ACTUAL_ABSENT;
	domain_end(d, END_CRASHED, reason);
}

void domain_quit(struct domain *d, const char *reason)
{
	domain_event(d, (struct life_event){.kind = LIFE_QUIT, .text = reason}, NULL);
}

void domain_start_failed(struct domain *d, int rc, const struct err *err)
{
	domain_event(d, (struct life_event){.kind = LIFE_START_FAILED, .rc = rc, .text = err->text}, NULL);
}

/* ---- QMP commands ---- */

int domain_ask(struct domain *d, const char *command, json_t *args, qmp_reply_cb cb)
{
	return domain_ask_with_fd(d, command, args, -1, cb);
}

int domain_ask_with_fd(struct domain *d, const char *command, json_t *args, int fd, qmp_reply_cb cb)
{
	struct qmp *qmp = domain_qmp(d);
	int rc;

	if (!qmp) {
		json_decref(args);
		return -ENOTCONN;
	}
	d->life.pending++;
	rc = fd < 0 ? qmp_execute(qmp, command, args, cb, d) : qmp_execute_with_fd(qmp, command, args, fd, cb, d);
	if (rc < 0)
		d->life.pending--;
	return rc;
}

bool domain_answered(struct domain *d)
{
	d->life.pending--;
	host_wake(d->host);
	return d->life.actual != ACTUAL_STOPPING && domain_has_qemu(d);
}

void domain_minor_done(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;

	d->life.pending--;
	if (rc < 0)
		log_warning("domain %s: %s", d->name, err->text);
}
