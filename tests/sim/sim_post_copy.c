/* The memory that a post-copy migration has left on its source when the guest goes on elsewhere: what migrate/ and QEMU
 * do until all of it has arrived. A broken connection is mended by the two engines alone, those of restarted agents
 * too; how long it takes is all that is simulated of it. */
#include <stdio.h>
#include <stdlib.h>

#include "tests/sim/sim_agent_internal.h"

#define FETCH_POLL_US (200 * MS)
#define UNHEARD_POLL_MS 1000

static bool is_engine_running(const struct sim_migration *m)
{
	return m && m->engine && !m->agent->hung && agent_is_running(m->agent->host) && !m->agent->host->frozen &&
	       (m->state == SIDE_VERIFYING || m->state == SIDE_COMPLETE || m->state == SIDE_SERVING ||
		m->state == SIDE_FETCHING);
}

struct sim_vm *post_copy_destination(struct sim *s, const struct sim_vm *source)
{
	struct sim_host *h = source->q.host;
	const struct sim_migration *m = NULL;

	for (struct sim_migration *x = h->agent->migrations; x && !m; x = x->next)
		if (!x->incoming && x->shape.key == source->shape.key && is_engine_running(x))
			m = x;
	if (!m || !m->peer || !net_reaches(s, h, m->peer) || !net_reaches(s, m->peer, h) ||
	    !is_engine_running(migration_by_task(m->peer->agent, m->task.id)))
		return NULL;
	for (struct sim_qemu *q = qemu_first(m->peer); q; q = q->next)
		if (q->task_id == m->task.id && !vm_from_qemu(q)->dying &&
		    s->now_us >= vm_from_qemu(q)->replies_from_us)
			return vm_from_qemu(q);
	return NULL;
}

bool post_copy_is_receiving(struct sim *s, const struct sim_vm *destination)
{
	for (unsigned i = 1; i <= s->o.hosts; i++)
		for (struct sim_qemu *q = qemu_first(&s->host[i]); q; q = q->next)
			if (vm_from_qemu(q)->stream == STREAM_SERVING &&
			    vm_from_qemu(q)->shape.key == destination->shape.key &&
			    post_copy_destination(s, vm_from_qemu(q)) == destination)
				return true;
	return false;
}

/* ---- the source ---- */

void post_copy_serve(struct sim *s, struct sim_migration *m)
{
	const struct sim_domain *d = domain_find(m->agent, m->shape.uuid, m->shape.key);
	bool here = d && d->life.run.task_id == m->task.id && domain_vm(d) && d->life.actual != ACTUAL_STOPPING &&
		    d->life.actual != ACTUAL_ENDED;

	if (here && m->state != SIDE_SERVING) {
		m->tried = m->engine = true;
		m->state = SIDE_SERVING;
		sim_trace(s, "%s: task %llu: serves the rest of the memory", m->agent->host->name,
			  (unsigned long long)m->task.id);
	}
	if (m->lost || !migration_rule_post_copy_is_lost(&m->goal, here, 0))
		return;
	m->lost = true;
	snprintf(m->reason, sizeof(m->reason), "the QEMU that had the rest of its memory has ended");
	m->agent->report_now = true;
}

/* ---- the destination ---- */

static void on_memory_lost(struct sim *s, struct sim_migration *m, const char *why)
{
	m->lost = true;
	snprintf(m->reason, sizeof(m->reason), "%s", why);
	sim_trace(s, "%s: task %llu: the rest of the memory is lost: %s", m->agent->host->name,
		  (unsigned long long)m->task.id, why);
	m->agent->report_now = true;
}

static void on_silent_vm_timer(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct sim_migration *m;
	const struct sim_domain *d;

	AGENT_EVENT(on_silent_vm_timer);
	m = migration_by_no(h->agent, arg);
	if (!m)
		return;
	d = domain_find(h->agent, m->shape.uuid, m->shape.key);
	if (!m->listed || m->lost || !d || d->qmp_ready || !domain_vm(d) || d->life.actual == ACTUAL_STOPPING) {
		m->silent_ms = 0;
		return;
	}
	/* By looks, not by the clock: time in which this agent itself stood still is not held against QEMU. */
	m->silent_ms += UNHEARD_POLL_MS;
	if (migration_rule_post_copy_is_lost(&m->goal, false, m->silent_ms))
		on_memory_lost(s, m, "its QEMU does not speak to a new agent");
	else
		agent_schedule(s, m->agent, UNHEARD_POLL_MS * MS, on_silent_vm_timer, m->no, NULL);
}

void post_copy_watch_silent_vm(struct sim *s, struct sim_migration *m, const struct sim_domain *d)
{
	if (m->silent_ms || !m->task.committed || !m->task.post_copy || !d->life.run.adopted || d->qmp_ready)
		return;
	m->silent_ms = 1;
	agent_schedule(s, m->agent, UNHEARD_POLL_MS * MS, on_silent_vm_timer, m->no, NULL);
}

static void on_fetch_timer(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct sim_migration *m;
	const struct sim_domain *d;

	AGENT_EVENT(on_fetch_timer);
	m = migration_by_no(h->agent, arg);
	if (!m || m->state != SIDE_FETCHING)
		return;
	d = domain_find(h->agent, m->shape.uuid, m->shape.key);
	if (d && d->life.run.task_id == m->task.id && domain_vm(d))
		vm_send_command(s, h, d->vm, VM_FETCHED);
	agent_schedule(s, h->agent, FETCH_POLL_US, on_fetch_timer, arg, NULL);
}

void post_copy_fetch(struct sim *s, struct sim_migration *m)
{
	if (m->state == SIDE_FETCHING || m->fetched)
		return;
	m->tried = m->engine = m->decided = m->committed = m->running = true;
	m->ready = false;
	m->state = SIDE_FETCHING;
	m->stage = STAGE(ACTIVATION);
	m->agent->report_now = true;
	agent_schedule(s, m->agent, FETCH_POLL_US, on_fetch_timer, m->no, NULL);
}

void post_copy_on_fetched(struct sim *s, struct sim_migration *m, bool all)
{
	if (m->state != SIDE_FETCHING || m->lost)
		return;
	if (all) {
		m->fetched = true;
	} else if (migration_rule_post_copy_is_lost(&m->goal, false, 0)) {
		on_memory_lost(s, m, m->source_lost);
	} else {
		return;
	}
	m->agent->report_now = true;
	agent_wake(s, m->agent);
}
