#include "agent/daemon/domain/domain_event.h"

#include <errno.h>
#include <inttypes.h>

#include "lib/base/clock.h"
#include "lib/base/log.h"

static int run_lifecycle_actions(struct domain *d, const struct life_todo *todo, const struct life_event *e,
				 struct err *err)
{
	int rc = 0;

	for (unsigned i = 0; i < todo->n; i++) {
		int one = d->host->act(d, todo->list[i], e, err);
		rc = rc < 0 ? rc : one;
	}
	return rc;
}

/* Writes the domain's record after a step has changed it. */
static void on_domain_state_transition(struct domain *d, enum actual_state was, enum domain_end end)
{
	const struct domain_life *l = &d->life;

	if (l->run.end != end && l->run.end != END_NONE)
		log_notice("domain %s: generation %" PRIu64 " ends: %s", d->name, l->generation, l->run.end_reason);
	else if (l->actual != was)
		log_debug("domain %s: %s, now %s", d->name, reconcile_state_to_string(was),
			  reconcile_state_to_string(l->actual));
	if (!l->run.has_run)
		d->running_since_ms = 0;
	else if (d->running_since_ms == 0)
		d->running_since_ms = clock_wall_ms();
	if (l->actual != was)
		host_schedule_reconcile(d->host);
}

void domain_reconcile(struct domain *d, const struct life_host *host)
{
	enum domain_end end = d->life.run.end;
	enum actual_state was = d->life.actual;
	struct life_todo todo = domain_life_reconcile(&d->life, host);

	on_domain_state_transition(d, was, end);
	run_lifecycle_actions(d, &todo, &(struct life_event){0}, NULL);
}

int domain_handle_event(struct domain *d, struct life_event e, struct err *err)
{
	enum domain_end end = d->life.run.end;
	enum actual_state was = d->life.actual;
	struct life_todo todo;

	e.now_ms = host_now_ms(d->host);
	e.qmp_connected = domain_qmp(d) != NULL;
	todo = domain_life_handle_event(&d->life, &e);
	on_domain_state_transition(d, was, end);
	/* A domain that is ending is checked in each pass anyway: a step without news needs no further pass. */
	if (e.kind != LIFE_REAP)
		host_schedule_reconcile(d->host);
	return run_lifecycle_actions(d, &todo, &e, err);
}

void domain_terminate(struct domain *d, enum domain_end end, const char *reason)
{
	domain_handle_event(d, (struct life_event){.kind = LIFE_END, .end = end, .text = reason}, NULL);
}

void domain_terminate_hung(struct domain *d, const char *reason)
{
	d->life.run.hung = d->life.run.end == END_NONE && d->life.actual != ACTUAL_ABSENT;
	domain_quit_qemu(d, END_CRASHED, reason);
}

void domain_quit_qemu(struct domain *d, enum domain_end end, const char *reason)
{
	domain_handle_event(d, (struct life_event){.kind = LIFE_QUIT, .end = end, .text = reason}, NULL);
}

void domain_start_failed(struct domain *d, int rc, const struct err *err)
{
	domain_handle_event(d, (struct life_event){.kind = LIFE_START_FAILED, .rc = rc, .text = err->text}, NULL);
}
