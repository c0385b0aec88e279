/* One domain on one host: what agent/core/domain_life.c asks for is done here, with simulated processes and volumes. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/sim/sim_agent_internal.h"

/* ---- the list ---- */

struct sim_domain *domain_find(const struct sim_agent *a, const char *uuid, uint64_t key)
{
	for (struct sim_domain *d = a->domains; d; d = d->next)
		if (d->shape.key == key && !strcmp(d->shape.uuid, uuid))
			return d;
	return NULL;
}

struct sim_domain *domain_by_no(const struct sim_agent *a, uint64_t no)
{
	for (struct sim_domain *d = a->domains; d; d = d->next)
		if (d->no == no)
			return d;
	return NULL;
}

struct sim_domain *domain_of_vm(const struct sim_agent *a, uint64_t vm)
{
	for (struct sim_domain *d = a->domains; d; d = d->next)
		if (d->vm == vm)
			return d;
	return NULL;
}

struct sim_domain *domain_get(struct sim *s, struct sim_agent *a, const struct sim_shape *shape)
{
	struct sim_domain *d = domain_find(a, shape->uuid, shape->key);

	if (d)
		return d;
	d = mem_alloc(sizeof(*d));
	d->agent = a;
	d->no = ++s->seq;
	d->shape = *shape;
	d->dirty = true;
	gantry__domain_goal__init(&d->goal);
	*a->domains_end = d;
	a->domains_end = &d->next;
	return d;
}

void domain_free(struct sim_domain *d)
{
	domain_life_free(&d->life);
	free(d->leases);
	free(d);
}

void domain_changed(struct sim *s, struct sim_domain *d)
{
	d->dirty = true;
	d->agent->report_now = true;
	agent_wake(s, d->agent);
}

static void on_poll_timer(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct sim_domain *d;

	AGENT_EVENT(on_poll_timer);
	d = domain_by_no(h->agent, arg);
	if (!d)
		return;
	d->dirty = true;
	agent_wake(s, h->agent);
}

/* What the daemon sees at one of its ticks: that a time has come. */
void domain_schedule_poll(struct sim *s, struct sim_domain *d, uint64_t us)
{
	agent_schedule(s, d->agent, us, on_poll_timer, d->no, NULL);
}

struct sim_vm *domain_vm(const struct sim_domain *d)
{
	return d->vm_dead ? NULL : vm_find(d->agent->host, d->vm);
}

void domain_send_vm_command(struct sim *s, struct sim_domain *d, enum vm_command command)
{
	d->pending_qmp++;
	d->life.pending++;
	vm_send_command(s, d->agent->host, d->vm, command);
}

static void send_storage_request(struct sim *s, struct sim_domain *d, enum store_what what, store_done done)
{
	d->life.pending++;
	store_request(s, d, what, NULL, 0, done);
}

/* ---- what is on record ---- */

static struct sim_note **find_record(struct sim_agent *a, const struct sim_shape *shape)
{
	struct sim_note **p = &a->notes;

	while (*p && ((*p)->shape.key != shape->key || strcmp((*p)->shape.uuid, shape->uuid) != 0))
		p = &(*p)->next;
	return p;
}

static void write_record(struct sim_domain *d)
{
	struct sim_note **p = find_record(d->agent, &d->shape);
	const struct domain_life *l = &d->life;

	if (!*p)
		*p = mem_alloc(sizeof(**p));
	(*p)->shape = d->shape;
	(*p)->generation = l->generation;
	(*p)->task_id = l->run.task_id;
	(*p)->vm = d->vm;
	(*p)->stage = l->stage;
	(*p)->ha = l->ha;
	(*p)->left = l->left;
	(*p)->has_run = l->run.has_run;
	(*p)->post_copy = l->run.post_copy;
}

static void remove_record(struct sim_domain *d)
{
	struct sim_note **p = find_record(d->agent, &d->shape), *gone = *p;

	if (!gone)
		return;
	*p = gone->next;
	free(gone);
}

static struct sim_ended **find_exit_record(struct sim_agent *a, const struct sim_shape *shape)
{
	struct sim_ended **p = &a->ended;

	while (*p && ((*p)->shape.key != shape->key || strcmp((*p)->shape.uuid, shape->uuid) != 0))
		p = &(*p)->next;
	return p;
}

void domain_clear_exit_record(struct sim_domain *d)
{
	struct sim_ended **p = find_exit_record(d->agent, &d->shape), *gone = *p;

	if (!gone)
		return;
	*p = gone->next;
	free(gone);
}

static void record_exit(struct sim_domain *d)
{
	struct sim_ended **p = find_exit_record(d->agent, &d->shape);
	const struct life_ended *ended = &d->life.ended;

	if (!*p)
		*p = mem_alloc(sizeof(**p));
	(*p)->shape = d->shape;
	(*p)->generation = ended->generation;
	(*p)->state = ended->state;
	(*p)->guest_shutdown = ended->guest_shutdown;
	snprintf((*p)->reason, sizeof((*p)->reason), "%s", ended->reason);
}

/* ---- what is to be done ---- */

static void leases_free(struct sim_domain *d)
{
	free(d->leases);
	d->leases = NULL;
}

static void on_checked(struct sim *s, struct sim_domain *d, int rc, const char *text)
{
	domain_handle_event(s, d, (struct life_event){.kind = LIFE_CHECKED, .rc = rc, .text = text});
}

static void on_leased(struct sim *s, struct sim_domain *d, int rc, const char *text)
{
	if (rc == 0)
		store_renewal_begin(s, d);
	domain_handle_event(s, d, (struct life_event){.kind = LIFE_LEASED, .rc = rc, .text = text});
}

static void on_released(struct sim *s, struct sim_domain *d, int rc, const char *text)
{
	leases_free(d);
	domain_handle_event(s, d, (struct life_event){.kind = LIFE_RELEASED});
}

static void release_leases(struct sim *s, struct sim_domain *d, bool drop)
{
	if (!d->leases || drop) {
		on_released(s, d, 0, "");
		return;
	}
	d->leases->held = false;
	send_storage_request(s, d, STORE_RELEASE, on_released);
}

static void launch_vm(struct sim *s, struct sim_domain *d)
{
	const char *error = replicas_launch_error(d) ?: async_replicas_launch_error(d);

	if (error) {
		domain_handle_event(s, d, (struct life_event){.kind = LIFE_LAUNCHED, .rc = -EIO, .text = error});
		return;
	}
	d->vm = vm_start(s, d->agent->host, &d->shape, d->life.generation, d->life.run.incoming, d->life.run.task_id);
	d->life.stage = d->life.run.incoming ? RECORD_INCOMING : RECORD_STARTING;
	write_record(d);
	domain_handle_event(s, d, (struct life_event){.kind = LIFE_LAUNCHED});
}

/* A guest that moved here was ready before. */
static void on_guest_arrived(struct sim *s, struct sim_domain *d)
{
	if (!d->life.run.incoming && d->policy.ready_by == GANTRY__READY_BY__READY_BY_TIME)
		d->ready_at = s->now_us + d->policy.ready_s * SECOND;
}

static void on_activated(struct sim *s, struct sim_domain *d)
{
	if (domain_vm(d))
		vm_mark_activated(s, domain_vm(d));
	migration_activated(s, d);
}

static void run_vm_action(struct sim *s, struct sim_domain *d, enum life_action action)
{
	static const enum vm_command commands[LIFE_ACTIONS] = {
		[DO_CONT] = VM_CONT,	       [DO_STOP] = VM_STOP,	      [DO_STOP_AGAIN] = VM_RESTOP,
		[DO_POWERDOWN] = VM_POWERDOWN, [DO_QUERY_STATUS] = VM_STATUS, [DO_QUERY_ADOPTED] = VM_FOUND,
	};

	if (action == DO_KILL && domain_vm(d))
		vm_kill(s, domain_vm(d));
	else if (action == DO_QUIT)
		vm_send_command(s, d->agent->host, d->vm, VM_QUIT);
	else if (commands[action] && d->qmp_ready)
		domain_send_vm_command(s, d, commands[action]);
}

static void run_action(struct sim *s, struct sim_domain *d, enum life_action action, const struct life_event *e)
{
	switch (action) {
	case DO_CHECK:
		send_storage_request(s, d, STORE_CHECK, on_checked);
		return;
	case DO_ACQUIRE_LEASES:
		send_storage_request(s, d, STORE_ACQUIRE, on_leased);
		return;
	case DO_RECLAIM_LEASES:
		send_storage_request(s, d, STORE_TAKE_BACK, on_leased);
		return;
	case DO_RELEASE_LEASES:
	case DO_DROP_LEASES:
		release_leases(s, d, action == DO_DROP_LEASES);
		return;
	case DO_LAUNCH:
		launch_vm(s, d);
		return;
	case DO_RESTORE:
		restore_begin(s, d);
		return;
	case DO_ARRIVED:
		on_guest_arrived(s, d);
		return;
	case DO_RECORD:
		write_record(d);
		return;
	case DO_RECORD_END:
		record_exit(d);
		return;
	case DO_REMOVE:
		remove_record(d);
		d->backup_job = 0;
		return;
	case DO_REPORT_RESERVED:
		migration_reserved(s, d, e->rc, e->text);
		return;
	case DO_REPORT_ACTIVATED:
		on_activated(s, d);
		return;
	case DO_UNDO_MIGRATION:
		migration_abort_source(s, d);
		return;
	case DO_ACTIVATE_DISKS:
		domain_handle_event(s, d, (struct life_event){.kind = LIFE_DISKS_ACTIVATED});
		return;
	default:
		run_vm_action(s, d, action);
	}
}

static void run_actions(struct sim *s, struct sim_domain *d, const struct life_todo *todo, const struct life_event *e)
{
	uint64_t now = s->now_us / MS, next;

	for (unsigned i = 0; i < todo->n; i++)
		run_action(s, d, todo->list[i], e);
	/* What the daemon sees at one of its ticks: that a time has come. */
	next = domain_life_next_deadline_ms(&d->life, now);
	if (next != UINT64_MAX && next != d->check_ms) {
		d->check_ms = next;
		domain_schedule_poll(s, d, (next - now) * MS);
	}
}

void domain_handle_event(struct sim *s, struct sim_domain *d, struct life_event e)
{
	enum domain_end end = d->life.run.end;
	enum actual_state was = d->life.actual;
	struct life_todo todo;

	e.now_ms = s->now_us / MS;
	e.qmp_connected = d->qmp_ready && domain_vm(d);
	todo = domain_life_handle_event(&d->life, &e);
	if (d->life.run.end != end && d->life.run.end_reason)
		sim_trace(s, "%s: agent: %s (generation %llu, %s) ends: %s", d->agent->host->name, d->shape.name,
			  (unsigned long long)d->life.generation, reconcile_state_to_string(was),
			  d->life.run.end_reason);
	run_actions(s, d, &todo, &e);
	if (e.kind != LIFE_REAP || d->life.actual != was)
		domain_changed(s, d);
}

/* ---- what QEMU says ---- */

void domain_vm_ready(struct sim *s, struct sim_domain *d)
{
	domain_handle_event(s, d, (struct life_event){.kind = LIFE_READY});
}

void domain_vm_exited(struct sim *s, struct sim_domain *d)
{
	d->vm_dead = true;
	/* Their callbacks come with an error: nobody waits for them any more. */
	d->life.pending -= d->pending_qmp;
	d->pending_qmp = 0;
	domain_handle_event(s, d, (struct life_event){.kind = LIFE_EXITED, .text = "by itself"});
	migration_vm_died(s, d);
}

void domain_replied(struct sim *s, struct sim_domain *d, enum vm_command command, int rc, bool running)
{
	static const enum life_event_kind events[] = {
		[VM_CONT] = LIFE_RUNS,	    [VM_STOP] = LIFE_STOPPED,
		[VM_STATUS] = LIFE_STATUS,  [VM_FOUND] = LIFE_ADOPTED_STATUS,
		[VM_RESTOP] = LIFE_NOTHING, [VM_POWERDOWN] = LIFE_NOTHING,
	};

	if (command == VM_QUIT)
		return;
	if (command >= VM_MIGRATE) {
		migration_on_vm_reply(s, d, command, rc);
		return;
	}
	if (d->pending_qmp > 0) {
		d->pending_qmp--;
		d->life.pending--;
	}
	domain_handle_event(
		s, d, (struct life_event){.kind = events[command], .rc = rc, .runs = running, .text = "QEMU refuses"});
}

void domain_vm_event(struct sim *s, struct sim_domain *d, enum vm_event event)
{
	d->life.run.guest_shutdown |= event == EVENT_SHUTDOWN;
	d->life.run.guest_panicked |= event == EVENT_PANIC;
	if (event == EVENT_STOP)
		domain_handle_event(s, d, (struct life_event){.kind = LIFE_GUEST_STOPS});
	else if (event == EVENT_RESUME)
		domain_handle_event(s, d, (struct life_event){.kind = LIFE_GUEST_RESUMES});
	migration_vm_event(s, d, event);
	domain_changed(s, d);
}

/* ---- a new agent ---- */

static void adopt_domain(struct sim *s, struct sim_agent *a, const struct sim_note *n)
{
	struct sim_domain *d = domain_get(s, a, &n->shape);
	struct domain_life *l = &d->life;

	l->generation = n->generation;
	l->ha = n->ha;
	l->left = n->left;
	l->run.task_id = n->task_id;
	l->run.has_run = n->has_run;
	l->run.post_copy = n->post_copy;
	d->vm = n->vm;
	domain_life_adopt_running_qemu(l, n->stage, domain_vm(d) != NULL);
	if (domain_vm(d))
		vm_adopt(s, domain_vm(d));
	else
		d->vm = 0;
}

void domain_adopt_all(struct sim *s, struct sim_agent *a)
{
	for (const struct sim_ended *e = a->ended; e; e = e->next) {
		struct life_ended *ended = &domain_get(s, a, &e->shape)->life.ended;

		ended->generation = e->generation;
		ended->state = e->state;
		ended->guest_shutdown = e->guest_shutdown;
		str_set(&ended->reason, e->reason);
	}
	for (const struct sim_note *n = a->notes; n; n = n->next)
		adopt_domain(s, a, n);
}

/* ---- the pass ---- */

static void reap_domain(struct sim *s, struct sim_domain *d)
{
	if (d->vm_dead) {
		migration_drop_vm(d);
		d->vm = 0;
		d->vm_dead = d->qmp_ready = false;
	}
	if (d->life.actual == ACTUAL_STOPPING)
		domain_handle_event(s, d, (struct life_event){.kind = LIFE_REAP});
}

void domain_reconcile(struct sim *s, struct sim_domain *d)
{
	struct sim_agent *a = d->agent;
	const struct sim_migration *m = migration_listed(a, d);
	enum actual_state was;
	struct life_todo todo;
	struct life_host host = {
		.now_ms = s->now_us / MS,
		.name = a->host->name,
		.knows_goals = a->has_goals,
		.may_start = !a->goals_of_earlier_boot && replicas_are_ready(d) && async_replicas_are_ready(d),
		.fenced = a->fenced,
		.expelled = a->expelled,
		.held = d->life.run.guest_shutdown || d->life.run.guest_panicked,
		.migration = m ? &m->goal : NULL,
	};

	d->held_back = !host.may_start || d->goal.start_held;
	reap_domain(s, d);
	images_pass(s, d);
	was = d->life.actual;
	host.qmp_connected = d->qmp_ready && domain_vm(d);
	todo = domain_life_reconcile(&d->life, &host);
	if (was != ACTUAL_STOPPING && d->life.actual == ACTUAL_STOPPING && d->life.run.end == END_GONE &&
	    domain_vm(d) && (was == ACTUAL_OUTGOING || was == ACTUAL_OUTGOING_HELD || was == ACTUAL_SERVING))
		check_source_given_up(s, domain_vm(d));
	run_actions(s, d, &todo, &(struct life_event){0});
	backup_pass(s, d, host.migration);
	if (todo.n || d->life.actual != was)
		domain_changed(s, d);
}
