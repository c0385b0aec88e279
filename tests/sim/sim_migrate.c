/* The two sides of a migration: what agent/daemon/migration_host.c and migrate/ do, over the simulated network. Who
 * goes on is read from the goals (agent/core/migration_rule.h). */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/cluster/migration.h"
#include "tests/sim/sim_agent_internal.h"

/* ---- finding ---- */

static struct sim_migration *find_domain_migration(const struct sim_domain *d)
{
	for (struct sim_migration *m = d->agent->migrations; m; m = m->next)
		if (m->task.id == d->life.run.task_id && m->shape.key == d->shape.key)
			return m;
	return NULL;
}

static struct sim_domain *any_domain(const struct sim_migration *m)
{
	return domain_find(m->agent, m->shape.uuid, m->shape.key);
}

static struct sim_domain *migration_domain(const struct sim_migration *m)
{
	struct sim_domain *d = any_domain(m);

	return d && d->life.run.task_id == m->task.id ? d : NULL;
}

struct sim_migration *migration_listed(const struct sim_agent *a, const struct sim_domain *d)
{
	for (struct sim_migration *m = a->migrations; m; m = m->next)
		if (m->listed && m->shape.key == d->shape.key && !strcmp(m->shape.uuid, d->shape.uuid))
			return m;
	return NULL;
}

static void mark_changed(struct sim *s, struct sim_migration *m)
{
	struct sim_domain *d = any_domain(m);

	if (d)
		d->dirty = true;
	m->agent->report_now = true;
	agent_wake(s, m->agent);
}

/* ---- the engine ---- */

static void set_stage(struct sim *s, struct sim_migration *m, enum side_state state, Gantry__MigrationStage stage)
{
	m->state = state;
	m->moved_us = s->now_us;
	if (stage)
		m->stage = stage;
	sim_trace(s, "%s: task %llu: %s side is at %d", m->agent->host->name, (unsigned long long)m->task.id,
		  m->incoming ? "destination" : "source", (int)state);
	mark_changed(s, m);
}

bool migration_stream_is_flowing(struct sim *s, const struct sim_vm *source, struct sim_vm **ret_destination)
{
	struct sim_host *h = source->q.host;
	const struct sim_migration *m = NULL, *other;
	struct sim_vm *destination = NULL;

	if (!agent_is_running(h) || h->agent->hung)
		return false;
	for (struct sim_migration *x = h->agent->migrations; x && !m; x = x->next)
		if (!x->incoming && x->engine && x->shape.key == source->shape.key &&
		    (x->state == SIDE_COPYING || x->state == SIDE_SWITCHING || x->state == SIDE_PREPARING))
			m = x;
	if (!m || !m->peer || m->peer->frozen || !net_reaches(s, h, m->peer) || !net_reaches(s, m->peer, h) ||
	    !sim_link_works(h, m->peer, m->link))
		return false;
	other = channel_peer(m);
	if (!other || m->peer->agent->hung || (other->state != SIDE_COPYING && other->state != SIDE_SWITCHING))
		return false;
	for (struct sim_qemu *q = qemu_first(m->peer); q && !destination; q = q->next)
		if (q->task_id == m->task.id && !vm_from_qemu(q)->dying)
			destination = vm_from_qemu(q);
	if (!destination || s->now_us < destination->replies_from_us)
		return false;
	*ret_destination = destination;
	return true;
}

void migration_note_progress(struct sim *s, const struct sim_vm *source)
{
	struct sim_migration *m = find_domain_migration(domain_of_vm(source->q.host->agent, source->q.serial));

	m->moved_us = migration_by_no(m->peer->agent, m->peer_no)->moved_us = s->now_us;
}

static void start_engine(struct sim *s, struct sim_migration *m)
{
	m->engine = true;
	set_stage(s, m, SIDE_GREETING, STAGE(PRE_MIGRATION));
	channel_open(s, m);
}

static void mark_failed(struct sim *s, struct sim_migration *m, const char *reason)
{
	if (m->failed)
		return;
	m->failed = true;
	snprintf(m->reason, sizeof(m->reason), "%s", reason);
	sim_trace(s, "%s: task %llu: the %s side fails: %s", m->agent->host->name, (unsigned long long)m->task.id,
		  m->incoming ? "destination" : "source", reason);
	mark_changed(s, m);
}

void migration_fail(struct sim *s, struct sim_migration *m, const char *reason)
{
	enum side_state was = m->state;
	struct sim_domain *d = migration_domain(m);

	if (m->state >= SIDE_COMPLETE)
		return;
	m->state = SIDE_FAILED;
	channel_post(s, m, LETTER_FAILED);
	/* Before the leases were offered the guest can run nowhere else: the useless copying stops at once. */
	if (!m->incoming && (was == SIDE_PREPARING || was == SIDE_COPYING) && d && d->vm && !d->vm_dead)
		vm_send_command(s, m->agent->host, d->vm, VM_CANCEL);
	mark_failed(s, m, reason);
}

static void on_source_message(struct sim *s, struct sim_migration *m, enum letter_what what)
{
	struct sim_domain *d = migration_domain(m);

	if (what == LETTER_WELCOME && m->state == SIDE_GREETING) {
		set_stage(s, m, SIDE_RESERVING, STAGE(RESERVATION));
		channel_post(s, m, LETTER_RESERVE);
	} else if (what == LETTER_RESERVED && m->state == SIDE_RESERVING) {
		set_stage(s, m, SIDE_PREPARING, 0);
		if (d && d->vm)
			vm_send_command(s, m->agent->host, d->vm, VM_MIGRATE);
	} else if (what == LETTER_COMPLETE && m->state == SIDE_VERIFYING) {
		set_stage(s, m, SIDE_COMPLETE, STAGE(COMMITMENT));
	}
}

static void on_destination_message(struct sim *s, struct sim_migration *m, enum letter_what what)
{
	struct sim_domain *d = migration_domain(m);

	if (what == LETTER_RESERVE && m->state == SIDE_GREETING) {
		m->reserve_wanted = true;
		set_stage(s, m, SIDE_RESERVING, STAGE(RESERVATION));
	} else if (what == LETTER_STOPPED && m->state == SIDE_COPYING) {
		set_stage(s, m, SIDE_SWITCHING, STAGE(STOP_AND_COPY));
	} else if (what == LETTER_END && m->state == SIDE_SWITCHING) {
		set_stage(s, m, SIDE_VERIFYING, 0);
		if (d && d->vm)
			vm_send_command(s, m->agent->host, d->vm, VM_VERIFY);
	}
}

void migration_receive(struct sim *s, struct sim_migration *m, enum letter_what what)
{
	if (what == LETTER_FAILED)
		migration_fail(s, m, "the other side failed");
	else if (m->incoming)
		on_destination_message(s, m, what);
	else
		on_source_message(s, m, what);
}

/* The note comes before the word: after it COMMIT may be applied at any time, also while this agent restarts. */
static void on_verified(struct sim *s, struct sim_migration *m, struct sim_domain *d, int rc)
{
	struct sim_vm *vm = vm_find(m->agent->host, d->vm);

	if (m->state != SIDE_VERIFYING)
		return;
	if (rc < 0 || !vm || d->life.actual != ACTUAL_INCOMING) {
		migration_fail(s, m, "the destination QEMU is not whole");
		return;
	}
	m->post_copy = vm->missing;
	domain_handle_event(s, d, (struct life_event){.kind = LIFE_INCOMING_COMPLETE, .post_copy = vm->missing});
	vm_mark_complete(s, vm);
	m->ready = true;
	set_stage(s, m, SIDE_COMPLETE, STAGE(COMMITMENT));
	channel_post(s, m, LETTER_COMPLETE);
}

static void on_settled(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct sim_migration *m;

	AGENT_EVENT(on_settled);
	m = migration_by_no(h->agent, arg);
	if (!m || m->settled)
		return;
	m->settled = true;
	m->state = SIDE_SETTLED;
	m->reported_settled = true;
	mark_changed(s, m);
}

static void settle_later(struct sim *s, struct sim_migration *m, int rc)
{
	m->settle_rc = rc;
	agent_schedule(s, m->agent, 1 * MS, on_settled, m->no, NULL);
}

/* Whether this one goes over to post-copy: by its number, so that no chance is drawn for it. */
static bool should_use_post_copy(const struct sim *s, const struct sim_migration *m)
{
	const struct sim_vm *vm = vm_find(m->agent->host, migration_domain(m)->vm);

	return s->o.post_copy && (m->task.id + s->o.seed) % s->o.post_copy == 0 && vm && !vm->paused_before;
}

static void report_rolled_back(struct sim *s, struct sim_domain *d, int rc)
{
	domain_handle_event(s, d, (struct life_event){.kind = LIFE_ROLLED_BACK, .rc = rc, .text = "QEMU has ended"});
}

void migration_on_vm_reply(struct sim *s, struct sim_domain *d, enum vm_command command, int rc)
{
	struct sim_migration *m = find_domain_migration(d);

	if (command == VM_RESCUE && (!m || !m->engine)) {
		if (d->pending_qmp > 0) {
			d->pending_qmp--;
			d->life.pending--;
		}
		report_rolled_back(s, d, rc);
		return;
	}
	if (!m || !m->engine)
		return;
	switch (command) {
	case VM_MIGRATE:
		if (rc < 0)
			migration_fail(s, m, "QEMU cannot be told to migrate");
		else if (m->state == SIDE_PREPARING)
			set_stage(s, m, SIDE_COPYING, STAGE(PRE_COPY));
		if (rc == 0 && should_use_post_copy(s, m))
			vm_send_command(s, m->agent->host, d->vm, VM_POST_COPY);
		return;
	case VM_CONTINUE:
		if (rc < 0)
			migration_fail(s, m, "QEMU cannot be told to go on with the migration");
		return;
	case VM_INCOMING:
		if (m->state != SIDE_PREPARING)
			return;
		set_stage(s, m, SIDE_COPYING, STAGE(PRE_COPY));
		channel_post(s, m, LETTER_RESERVED);
		return;
	case VM_VERIFY:
		on_verified(s, m, d, rc);
		return;
	case VM_FETCHED:
		post_copy_on_fetched(s, m, rc == 0);
		if (m->fetched && !m->settled)
			settle_later(s, m, 0);
		return;
	case VM_RESCUE:
		if (m->state == SIDE_SETTLING)
			settle_later(s, m, rc);
		return;
	default:
		return;
	}
}

void migration_vm_event(struct sim *s, struct sim_domain *d, enum vm_event event)
{
	struct sim_migration *m = find_domain_migration(d);
	bool alive = m && m->engine && m->state < SIDE_COMPLETE;

	if (!m || !m->engine || m->incoming)
		return;
	/* From the hand-over on only a decision may let this guest run: a QEMU that resumes by itself is held again. */
	if (event == EVENT_RESUME && d->life.run.leases == LEASES_OFFERED && m->state <= SIDE_FAILED)
		vm_send_command(s, d->agent->host, d->vm, VM_RESTOP);
	if (event == EVENT_PRESWITCH && (m->state == SIDE_PREPARING || m->state == SIDE_COPYING)) {
		m->hand_over_wanted = true;
		set_stage(s, m, SIDE_HANDING_OVER, STAGE(STOP_AND_COPY));
	} else if (event == EVENT_SENT && m->state == SIDE_SWITCHING) {
		set_stage(s, m, SIDE_VERIFYING, 0);
		channel_post(s, m, LETTER_END);
	} else if (event == EVENT_MIGRATION_FAILED && alive) {
		migration_fail(s, m, "QEMU's migration failed");
	}
}

void migration_vm_died(struct sim *s, struct sim_domain *d)
{
	struct sim_migration *m = find_domain_migration(d);

	if (!m || !m->engine)
		return;
	if (m->state == SIDE_SETTLING && m->aborting)
		settle_later(s, m, -ESRCH);
	if (m->state == SIDE_FETCHING)
		settle_later(s, m, 0);
	/* A destination that has died is not complete any more, whatever was reported. */
	if (m->incoming && m->state == SIDE_COMPLETE) {
		m->state = SIDE_FAILED;
		m->ready = false;
		mark_failed(s, m, "the destination QEMU has ended");
		return;
	}
	migration_fail(s, m, "QEMU has ended");
}

void migration_drop_vm(struct sim_domain *d)
{
	struct sim_migration *m = find_domain_migration(d);

	if (m && m->engine && m->decided && !m->settled && m->aborting)
		m->aborting = false;
}

/* ---- the agent's part ---- */

#define OLDER_QEMU_US (30 * SECOND) /* as in migration_host.c */

static void start_source(struct sim *s, struct sim_migration *m)
{
	struct sim_domain *d = any_domain(m);

	if (!d || d->life.pending > 0 || d->life.actual == ACTUAL_STARTING)
		return;
	if ((d->life.actual == ACTUAL_RUNNING || d->life.actual == ACTUAL_PAUSED) &&
	    job_find_blocking_job(&d->life.run.jobs, (struct job_requests){d->life.goal, &m->goal}, JOB_MIGRATION) !=
		    JOB_NONE)
		return;
	/* An older migration was aborted, and is being undone. */
	if (d->life.run.jobs.active[JOB_MIGRATION] && d->life.run.task_id != m->task.id && domain_vm(d))
		return;
	m->tried = true;
	if (d->life.run.task_id == m->task.id &&
	    (d->life.actual == ACTUAL_OUTGOING || d->life.actual == ACTUAL_OUTGOING_HELD)) {
		mark_failed(s, m, "the agent of the source was restarted during the migration");
		return;
	}
	if ((d->life.actual != ACTUAL_RUNNING && d->life.actual != ACTUAL_PAUSED) ||
	    d->life.generation != m->goal.source_generation) {
		mark_failed(s, m, "the domain is not running on the source");
		return;
	}
	if (!m->peer || !d->qmp_ready) {
		mark_failed(s, m, "QEMU does not answer");
		return;
	}
	check_no_backup(s, d, JOB_MIGRATION);
	domain_handle_event(s, d, (struct life_event){.kind = LIFE_OUTGOING_BEGINS, .task_id = m->task.id});
	s->r->migrations++;
	sim_trace(s, "%s: task %llu: %s goes to %s", m->agent->host->name, (unsigned long long)m->task.id,
		  d->shape.name, m->peer->name);
	start_engine(s, m);
}

/* A destination QEMU that this agent found, not made: what it says depends on how far the old agent came. */
static void adopted_destination(struct sim *s, struct sim_migration *m, const struct sim_domain *d)
{
	post_copy_watch_silent_vm(s, m, d);
	/* QMP has not said yet what it does. */
	if (d->life.actual == ACTUAL_STARTING)
		return;
	m->tried = true;
	if (d->life.actual == ACTUAL_COMPLETE && !m->ready) {
		m->stage = STAGE(COMMITMENT);
		m->ready = true;
		m->post_copy = d->life.run.post_copy;
		mark_changed(s, m);
	} else if ((d->life.actual == ACTUAL_RUNNING || d->life.actual == ACTUAL_PAUSED) && m->task.committed &&
		   m->task.post_copy) {
		post_copy_fetch(s, m);
	} else if (d->life.actual != ACTUAL_COMPLETE && d->life.actual != ACTUAL_RUNNING &&
		   d->life.actual != ACTUAL_PAUSED && !d->life.run.activating) {
		mark_failed(s, m, "the agent of the destination was restarted during the migration");
	}
}

static void make_destination(struct sim *s, struct sim_migration *m)
{
	struct sim_domain *d = migration_domain(m);

	if (d && d->life.run.adopted && d->life.actual != ACTUAL_ABSENT) {
		adopted_destination(s, m, d);
		return;
	}
	m->tried = true;
	start_engine(s, m);
}

static void reserve_destination(struct sim *s, struct sim_migration *m)
{
	struct sim_domain *d = domain_get(s, m->agent, &m->shape);
	uint64_t used = 0, total = m->agent->host->memory_bytes;
	bool busy = d->life.actual != ACTUAL_ABSENT || d->life.pending > 0;

	m->reserve_wanted = m->engine && !m->decided && busy && s->now_us - m->moved_us < OLDER_QEMU_US;
	if (!m->engine || m->decided || m->reserve_wanted)
		return;
	for (const struct sim_domain *other = m->agent->domains; other; other = other->next)
		used += other->life.actual != ACTUAL_ABSENT ? other->shape.memory_bytes : 0;
	if (busy)
		migration_fail(s, m, "an older QEMU of it is still on the destination");
	else if (d->shape.memory_bytes > (total > used ? total - used : 0))
		migration_fail(s, m, "the destination has not so much memory free");
	else
		domain_handle_event(s, d,
				    (struct life_event){.kind = LIFE_INCOMING_WANTED,
							.generation = m->task.generation,
							.task_id = m->task.id});
}

void migration_reserved(struct sim *s, struct sim_domain *d, int rc, const char *reason)
{
	struct sim_migration *m = find_domain_migration(d);

	if (!m || !m->engine || m->decided || m->state != SIDE_RESERVING)
		return;
	if (rc < 0) {
		migration_fail(s, m, reason);
		return;
	}
	set_stage(s, m, SIDE_PREPARING, 0);
	vm_send_command(s, m->agent->host, d->vm, VM_INCOMING);
}

static void on_leases_handed_over(struct sim *s, struct sim_domain *d, int rc, const char *text)
{
	struct sim_migration *m = find_domain_migration(d);

	domain_changed(s, d);
	if (!m || !m->engine || m->decided || m->state != SIDE_HANDING_OVER)
		return;
	if (rc < 0) {
		migration_fail(s, m, "the leases could not be handed over");
		return;
	}
	channel_post(s, m, LETTER_STOPPED);
	set_stage(s, m, SIDE_SWITCHING, STAGE(STOP_AND_COPY));
	vm_send_command(s, m->agent->host, d->vm, VM_CONTINUE);
}

static void hand_over_leases(struct sim *s, struct sim_migration *m)
{
	struct sim_domain *d = migration_domain(m);

	m->hand_over_wanted = false;
	if (!m->engine || m->decided || !d)
		return;
	if (d->life.run.leases == LEASES_NONE) {
		migration_fail(s, m, "this agent does not hold the leases");
		return;
	}
	domain_handle_event(s, d, (struct life_event){.kind = LIFE_HANDS_OVER});
	d->leases->held = false;
	d->life.pending++;
	store_request(s, d, STORE_HAND_OVER, m->peer_name, m->task.generation, on_leases_handed_over);
}

static void apply_decision(struct sim *s, struct sim_migration *m, bool commit)
{
	struct sim_domain *d = migration_domain(m);

	if (m->decided)
		return;
	m->decided = true;
	m->committed = commit;
	sim_trace(s, "%s: task %llu: %s", m->agent->host->name, (unsigned long long)m->task.id,
		  commit ? "committed" : "aborted");
	if (!m->engine) {
		m->settled = true;
		return;
	}
	m->ready = false;
	m->state = SIDE_SETTLING;
	m->peer_no = 0;
	if (!m->incoming && !commit && d && d->vm && !d->vm_dead)
		vm_send_command(s, m->agent->host, d->vm, VM_RESCUE);
	else
		settle_later(s, m, !m->incoming && !commit ? -ESRCH : 0);
}

void migration_activated(struct sim *s, struct sim_domain *d)
{
	struct sim_migration *m = find_domain_migration(d);

	if (!m)
		return;
	m->running = true;
	m->stage = STAGE(ACTIVATION);
	if (m->task.post_copy)
		post_copy_fetch(s, m);
	else
		apply_decision(s, m, true);
	mark_changed(s, m);
}

void migration_abort_source(struct sim *s, struct sim_domain *d)
{
	struct sim_migration *m = find_domain_migration(d);

	if (m && m->engine) {
		m->aborting = true;
		apply_decision(s, m, false);
		return;
	}
	d->pending_qmp++;
	d->life.pending++;
	vm_send_command(s, d->agent->host, d->vm, VM_RESCUE);
}

static void read_decision(struct sim *s, struct sim_migration *m)
{
	struct sim_domain *d = any_domain(m);
	enum migration_decision decision;

	if (m->decided)
		return;
	decision = migration_rule_commit_or_abort(&(struct migration_facts){
		.task_id = m->task.id,
		.incoming = m->incoming,
		.source_generation = m->goal.source_generation,
		.domain_here = migration_domain(m) != NULL,
		.goal = m->listed ? &m->goal : NULL,
		.owner = d && d->has_goal ? &d->goal : NULL,
	});
	if (decision == MIGRATION_COMMITTED || decision == MIGRATION_ABORTED)
		apply_decision(s, m, decision == MIGRATION_COMMITTED);
	else if (decision == MIGRATION_SERVES)
		post_copy_serve(s, m);
}

static void finish_rollback(struct sim *s, struct sim_migration *m)
{
	struct sim_domain *d = migration_domain(m);

	m->engine = false;
	if (!m->aborting)
		return;
	m->aborting = false;
	if (d)
		report_rolled_back(s, d, m->settle_rc);
}

static void begin_migration(struct sim *s, struct sim_migration *m)
{
	struct sim_domain *d = migration_domain(m);

	if (m->tried || m->decided)
		return;
	if (m->task.committed || m->task.state != GANTRY__TASK_STATE__TASK_STATE_RUNNING) {
		if (m->incoming && d && d->life.run.adopted)
			adopted_destination(s, m, d);
	} else if (m->incoming) {
		make_destination(s, m);
	} else {
		start_source(s, m);
	}
}

static void check_destination_lost(struct sim *s, struct sim_migration *m)
{
	if (m->incoming && m->engine && !m->decided && migration_rule_destination_is_lost(&m->task, m->stage))
		mark_failed(s, m, "the destination was restarted during the migration");
}

void migration_apply_goal(struct sim *s, struct sim_agent *a, const Gantry__MigrationGoal *goal)
{
	struct sim_migration *m = migration_by_task(a, migration_attempt_id(goal->task));
	struct sim_domain *d;

	if (!m) {
		m = mem_alloc(sizeof(*m));
		m->no = ++s->seq;
		m->agent = a;
		m->incoming = goal->incoming;
		m->peer = sim_host_by_name(s, goal->peer_host);
		snprintf(m->peer_name, sizeof(m->peer_name), "%s", goal->peer_host);
		sim_summarize_spec(s, goal->spec, &m->shape);
		gantry__migration_goal__init(&m->goal);
		gantry__task__init(&m->task);
		m->goal.task = &m->task;
		m->task.source_lost = m->source_lost;
		m->goal.incoming = goal->incoming;
		m->next = a->migrations;
		a->migrations = m;
	}
	m->listed = true;
	m->goal.source_generation = goal->source_generation;
	m->task.id = migration_attempt_id(goal->task);
	m->task.state = goal->task->state;
	m->task.committed = goal->task->committed;
	m->task.post_copy = goal->task->post_copy;
	snprintf(m->source_lost, sizeof(m->source_lost), "%s", goal->task->source_lost);
	m->task.stage = goal->task->stage;
	m->task.generation = goal->task->generation;
	d = any_domain(m);
	if (d)
		d->dirty = true;
}

void migrations_update(struct sim *s, struct sim_agent *a)
{
	if (!a->has_goals)
		return;
	for (struct sim_migration **p = &a->migrations; *p;) {
		struct sim_migration *m = *p;
		struct sim_domain *d = any_domain(m);

		if (d)
			d->dirty = true;
		if (m->listed)
			begin_migration(s, m);
		check_destination_lost(s, m);
		if (m->reserve_wanted)
			reserve_destination(s, m);
		if (m->hand_over_wanted)
			hand_over_leases(s, m);
		read_decision(s, m);
		if (m->settled)
			finish_rollback(s, m);
		if (!m->listed && m->settled && !m->engine) {
			*p = m->next;
			free(m);
			a->report_now = true;
			continue;
		}
		p = &m->next;
	}
}

bool migrations_active(const struct sim_agent *a)
{
	for (const struct sim_migration *m = a->migrations; m; m = m->next)
		if (m->engine)
			return true;
	return false;
}

void migrations_report(const struct sim_agent *a, Gantry__AgentReport *report)
{
	for (const struct sim_migration *m = a->migrations; m; m = m->next) {
		Gantry__MigrationReport *r = PB_NEW(Gantry__MigrationReport, gantry__migration_report__init);

		r->task_id = m->task.id;
		r->incoming = m->incoming;
		r->stage = m->stage;
		r->ready_to_commit = m->ready;
		r->failed = m->failed;
		r->connection_lost = m->connection_lost;
		r->settled = m->reported_settled;
		r->running = m->running;
		r->post_copy = m->post_copy;
		r->complete = m->fetched;
		r->lost = m->lost;
		if (m->reason[0])
			pb_set_string(&r->reason, m->reason);
		PB_APPEND(report, migrations, r);
	}
}

void migrations_free(struct sim_agent *a)
{
	while (a->migrations) {
		struct sim_migration *m = a->migrations;

		a->migrations = m->next;
		free(m);
	}
}

uint64_t migration_in_progress(struct sim *s, struct sim_host **ret_source, struct sim_host **ret_destination)
{
	for (unsigned i = 1; i <= s->o.hosts; i++) {
		struct sim_agent *a = s->host[i].agent;

		for (struct sim_migration *m = a ? a->migrations : NULL; m; m = m->next) {
			if (m->incoming || !m->engine || (m->state >= SIDE_FAILED && m->state != SIDE_SERVING) ||
			    !m->peer)
				continue;
			*ret_source = a->host;
			*ret_destination = m->peer;
			return m->task.id;
		}
	}
	return 0;
}
