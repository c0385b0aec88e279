/* The checkers of domains and power: exact, at the very moment at which a guest begins to run, a volume is opened, a
 * lease is taken, a process is started, a QEMU is given up or a host is turned off. They know only what
 * they are told here. */
#include <stdio.h>
#include <stdlib.h>

#include "clusterd/core/manager/manager.h"
#include "tests/sim/sim_agent_internal.h"

#define HEALTHY_US (15 * SECOND)
#define ABSENT_US (10 * SECOND)
#define STORM_US (60 * SECOND)
/* From the last word of a quorum that reached the agent to the end of its HA domains (agent/core/selffence.c); hosts
 * here have no watchdog. What a pass may be late is far below what a confirmation by timeout leaves. */
#define SELFFENCE_LATE_MS 2500
#define SELFFENCE_US ((SELFFENCE_KILL_MS + SELFFENCE_KILL_TAKES_MS + SELFFENCE_LATE_MS) * MS)
#define POLL_US (2 * SECOND)

struct check_domain {
	char uuid[37];
	uint64_t key;
	uint64_t started[SIM_HOSTS_MAX + 1]; /* the newest generation that a host began to run */
	uint64_t committed;		     /* the newest generation that a COMMIT gave away */
	uint64_t leased;		     /* the newest that held a lease */
};
struct check_task {
	uint64_t id, reported_at;
	bool committed, ended, complete;
}; /* reported_at: the command that said its fate */
struct check_goals {
	char cluster[64];
	uint64_t epoch, index;
};

struct sim_domain_checks {
	struct check_domain *domains;
	struct check_task *tasks;
	size_t n_domains, n_tasks;
	struct check_goals obeyed[SIM_HOSTS_MAX + 1];
	uint64_t fenced_us[SIM_HOSTS_MAX + 1];
	uint32_t fenced_by[SIM_HOSTS_MAX + 1];
	uint64_t quorum_us[SIM_HOSTS_MAX + 1], checked_us[SIM_HOSTS_MAX + 1];
	uint64_t renewed_us[SIM_HOSTS_MAX + 1]; /* or that half of the voters accepted its heartbeats */
};

static struct sim_domain_checks *get_checker(struct sim *s)
{
	if (!s->domain_checks)
		s->domain_checks = mem_alloc(sizeof(*s->domain_checks));
	return s->domain_checks;
}

void check_domains_forget(struct sim *s, uint64_t index)
{
	struct sim_domain_checks *c = get_checker(s);

	for (size_t i = 0; i < c->n_tasks; i++)
		if (c->tasks[i].reported_at >= index)
			c->tasks[i].committed = c->tasks[i].ended = false;
	for (size_t i = 0; i < c->n_domains; i++)
		c->domains[i].committed = 0;
}

void check_domains_gone(struct sim *s, const struct sim_host *h)
{
	struct sim_domain_checks *c = get_checker(s);

	for (size_t i = 0; i < c->n_domains; i++)
		c->domains[i].started[h->id] = 0;
}

void check_domains_free(struct sim *s)
{
	if (!s->domain_checks)
		return;
	free(s->domain_checks->domains);
	free(s->domain_checks->tasks);
	free(s->domain_checks);
	s->domain_checks = NULL;
}

static struct check_domain *get_domain_record(struct sim *s, const char *uuid)
{
	struct sim_domain_checks *c = get_checker(s);
	uint64_t key = sim_uuid_key(uuid);
	struct check_domain *d;

	for (size_t i = 0; i < c->n_domains; i++)
		if (c->domains[i].key == key && !strcmp(c->domains[i].uuid, uuid))
			return &c->domains[i];
	c->domains = mem_realloc(c->domains, (c->n_domains + 1) * sizeof(*c->domains));
	d = &c->domains[c->n_domains++];
	*d = (struct check_domain){.key = key};
	snprintf(d->uuid, sizeof(d->uuid), "%s", uuid);
	return d;
}

static struct check_task *get_task_record(struct sim *s, uint64_t id)
{
	struct sim_domain_checks *c = get_checker(s);

	/* The newest are asked for most. */
	for (size_t i = c->n_tasks; i-- > 0;)
		if (c->tasks[i].id == id)
			return &c->tasks[i];
	c->tasks = mem_realloc(c->tasks, (c->n_tasks + 1) * sizeof(*c->tasks));
	c->tasks[c->n_tasks] = (struct check_task){.id = id};
	return &c->tasks[c->n_tasks++];
}

/* A fence device lied about one of them: nothing that follows is the platform's doing. */
static bool is_excused_by_false_fence(struct sim *s, const struct sim_host *x, const struct sim_host *y,
				      const char *what)
{
	if (!x->lied_about && !y->lied_about)
		return false;
	sim_trace(s, "%s between %s and %s is not counted: a fence device lied", what, x->name, y->name);
	return true;
}

/* The next QEMU of the domain that is not q, on any host that has power (frozen or not: it goes on at its thaw). */
static struct sim_vm *other_vm(struct sim *s, const struct sim_qemu *q, unsigned *host, const struct sim_qemu **at)
{
	uint64_t key = vm_from_qemu(q)->shape.key;

	for (; *host <= s->o.hosts; (*host)++, *at = NULL) {
		*at = *at ? (*at)->next : qemu_first(&s->host[*host]);
		for (; *at; *at = (*at)->next)
			if (*at != q && vm_from_qemu(*at)->shape.key == key && !strcmp((*at)->uuid, q->uuid))
				return vm_from_qemu(*at);
	}
	return NULL;
}

#define FOR_OTHERS(other, q)                                                                                           \
	unsigned host_ = 1;                                                                                            \
	const struct sim_qemu *at_ = NULL;                                                                             \
	for (struct sim_vm *other = other_vm(s, q, &host_, &at_); other; other = other_vm(s, q, &host_, &at_))

/* ---- QEMUs ---- */

void check_vcpus_run(struct sim *s, const struct sim_qemu *q)
{
	const struct check_domain *d = get_domain_record(s, q->uuid);
	unsigned long long generation = q->generation;

	FOR_OTHERS(other, q)
	{
		if (other->q.phase == QEMU_RUNNING &&
		    !is_excused_by_false_fence(s, q->host, other->q.host, "two-hosts-run"))
			sim_violation(s, "two-hosts-run", "%s runs on %s (generation %llu) and on %s (generation %llu)",
				      q->name, q->host->name, generation, other->q.host->name,
				      (unsigned long long)other->q.generation);
	}
	if (q->task_id && !get_task_record(s, q->task_id)->committed)
		sim_violation(s, "migration-lost", "%s runs on %s, the destination of task %llu, before COMMIT",
			      q->name, q->host->name, (unsigned long long)q->task_id);
	if (q->generation < d->committed && !q->host->lied_about)
		sim_violation(s, "migration-lost",
			      "%s runs on %s with generation %llu although COMMIT gave it away as %llu", q->name,
			      q->host->name, generation, (unsigned long long)d->committed);
	if (q->task_id)
		check_started(s, q);
}

void check_single_writer(struct sim *s, const struct sim_qemu *q)
{
	FOR_OTHERS(other, q)
	{
		if (other->open_rw && !is_excused_by_false_fence(s, q->host, other->q.host, "two-writers"))
			sim_violation(s, "two-writers",
				      "%s opens the volumes of %s (generation %llu), which QEMU on %s (generation "
				      "%llu) has open",
				      q->host->name, q->name, (unsigned long long)q->generation, other->q.host->name,
				      (unsigned long long)other->q.generation);
	}
}

/* A destination QEMU counts from the moment it runs: two migrations in a row may both prepare the same generation. */
void check_started(struct sim *s, const struct sim_qemu *q)
{
	struct check_domain *d = get_domain_record(s, q->uuid);

	if (q->task_id && q->phase != QEMU_RUNNING)
		return;
	FOR_OTHERS(other, q)
	{
		if (other->open_rw && !is_excused_by_false_fence(s, q->host, other->q.host, "unfenced-start"))
			sim_violation(s, "unfenced-start",
				      "%s is started on %s (generation %llu) while %s has power and a QEMU of it "
				      "(generation %llu) that may write",
				      q->name, q->host->name, (unsigned long long)q->generation, other->q.host->name,
				      (unsigned long long)other->q.generation);
	}
	for (unsigned i = 1; i <= s->o.hosts; i++)
		if (i != q->host->id && d->started[i] >= q->generation &&
		    !is_excused_by_false_fence(s, q->host, &s->host[i], "stale-generation"))
			sim_violation(s, "stale-generation",
				      "%s is started on %s for generation %llu; %s had generation %llu", q->name,
				      q->host->name, (unsigned long long)q->generation, s->host[i].name,
				      (unsigned long long)d->started[i]);
	if (q->generation > d->started[q->host->id])
		d->started[q->host->id] = q->generation;
}

void check_lease_taken(struct sim *s, const struct sim_host *h, const char *volume, const char *uuid,
		       uint64_t generation)
{
	struct check_domain *d = get_domain_record(s, uuid);

	/* Whatever a fence device said: the lease is a lock of its own. */
	if (generation < d->leased)
		sim_violation(s, "stale-generation",
			      "%s takes the lease of %s for generation %llu after generation %llu held it", h->name,
			      volume, (unsigned long long)generation, (unsigned long long)d->leased);
	if (generation > d->leased)
		d->leased = generation;
	for (unsigned i = 1; i <= s->o.hosts; i++) {
		for (struct sim_qemu *q = i == h->id ? NULL : qemu_first(&s->host[i]); q; q = q->next)
			if (vm_from_qemu(q)->open_rw && vm_from_qemu(q)->shape.key == d->key &&
			    !is_excused_by_false_fence(s, h, q->host, "unfenced-start"))
				sim_violation(
					s, "unfenced-start",
					"%s takes the lease of %s (generation %llu) while QEMU on %s may write it",
					h->name, volume, (unsigned long long)generation, q->host->name);
	}
}

void check_goals_obeyed(struct sim *s, const struct sim_host *h, const Gantry__AgentGoals *goals)
{
	struct check_goals *g = &get_checker(s)->obeyed[h->id];

	if (!strcmp(g->cluster, goals->cluster_uuid) &&
	    (goals->epoch < g->epoch || (goals->epoch == g->epoch && goals->index < g->index)))
		sim_violation(s, "stale-generation", "%s obeys goals of epoch %llu index %llu after those of %llu/%llu",
			      h->name, (unsigned long long)goals->epoch, (unsigned long long)goals->index,
			      (unsigned long long)g->epoch, (unsigned long long)g->index);
	snprintf(g->cluster, sizeof(g->cluster), "%s", goals->cluster_uuid);
	g->epoch = goals->epoch;
	g->index = goals->index;
}

/* ---- the self-fence ---- */

void check_quorum_heard(struct sim *s, const struct sim_host *h)
{
	get_checker(s)->quorum_us[h->id] = get_checker(s)->renewed_us[h->id] = s->now_us;
}

void check_selffence(struct sim *s, const struct sim_host *h)
{
	struct sim_domain_checks *c = get_checker(s);
	bool gap = s->now_us - c->checked_us[h->id] > POLL_US;

	c->checked_us[h->id] = s->now_us;
	/* A new agent, one that hung, a host that was frozen: the time before is not counted, nor that without a
	 * clusterd if nobody relies on time. */
	if (gap || !h->agent->connected)
		c->quorum_us[h->id] = s->now_us;
	if (gap || selffence_is_renewed(&h->agent->selffence, sim_clock_ms(s, h)))
		c->renewed_us[h->id] = s->now_us;
	for (const struct sim_domain *d = h->agent->domains; d; d = d->next) {
		uint64_t since_us = c->renewed_us[h->id];

		if (!d->life.left && c->quorum_us[h->id] < since_us)
			since_us = c->quorum_us[h->id];
		if (s->now_us - since_us > SELFFENCE_US && d->life.ha && domain_vm(d) &&
		    domain_vm(d)->q.phase == QEMU_RUNNING)
			sim_violation(s, "self-fence", "%s still runs on %s, which has had no quorum for %llu s",
				      d->shape.name, h->name, (unsigned long long)((s->now_us - since_us) / SECOND));
	}
}

/* ---- migrations ---- */

bool vm_has_guest(struct sim *s, const struct sim_vm *vm)
{
	/* A recovery forgets which generations were committed, but a source in post-copy never runs again. */
	return !vm->dying && vm->stream != STREAM_SERVING &&
	       vm->q.generation >= get_domain_record(s, vm->q.uuid)->committed &&
	       (vm->has_run || (vm->q.task_id && get_task_record(s, vm->q.task_id)->committed));
}

void check_destination_complete(struct sim *s, const struct sim_vm *vm)
{
	get_task_record(s, vm->q.task_id)->complete = true;
}

/* The destination QEMU of this task, if memory of it is still on the source. */
static const struct sim_vm *find_incomplete_destination(struct sim *s, uint64_t task_id)
{
	for (unsigned i = 1; i <= s->o.hosts; i++)
		for (struct sim_qemu *q = qemu_first(&s->host[i]); q; q = q->next)
			if (q->task_id == task_id && vm_from_qemu(q)->missing && !vm_from_qemu(q)->dying)
				return vm_from_qemu(q);
	return NULL;
}

void check_source_given_up(struct sim *s, const struct sim_vm *vm)
{
	const struct sim_vm *destination;
	const struct sim_domain *d = domain_of_vm(vm->q.host->agent, vm->q.serial);
	const struct check_task *j = d ? get_task_record(s, d->life.run.task_id) : NULL;

	if (j && !j->committed && !j->ended && !vm->q.host->lied_about)
		sim_violation(s, "migration-lost", "%s ends its QEMU of %s, the source of task %llu, before COMMIT",
			      vm->q.host->name, vm->q.name, (unsigned long long)d->life.run.task_id);
	destination = j && !j->ended ? find_incomplete_destination(s, d->life.run.task_id) : NULL;
	if (destination)
		sim_violation(s, "migration-lost",
			      "%s ends its QEMU of %s, which has memory that the guest on %s still needs",
			      vm->q.host->name, vm->q.name, destination->q.host->name);
}

void check_post_copy_ended(struct sim *s, uint64_t task_id, bool done)
{
	const struct sim_vm *destination = find_incomplete_destination(s, task_id);

	get_task_record(s, task_id)->ended = true;
	if (done && destination)
		sim_violation(s, "migration-lost", "task %llu is done although %s on %s misses memory",
			      (unsigned long long)task_id, destination->q.name, destination->q.host->name);
}

void check_committed(struct sim *s, uint64_t task_id, const char *uuid, uint64_t generation)
{
	struct check_domain *d = get_domain_record(s, uuid);
	struct check_task *j = get_task_record(s, task_id);

	sim_hash(s, (uint64_t)5 << 56 ^ task_id);
	sim_trace(s, "COMMIT of task %llu is applied: generation %llu", (unsigned long long)task_id,
		  (unsigned long long)generation);
	j->committed = true;
	j->reported_at = s->log_end;
	s->r->migrations_done++;
	if (generation > d->committed)
		d->committed = generation;
	/* One that was complete and died on the way of the COMMIT is restarted by policy; one that never was must not
	 * be committed to. */
	if (!j->complete)
		sim_violation(s, "migration-lost",
			      "task %llu is committed although its destination never held a complete image",
			      (unsigned long long)task_id);
	for (unsigned i = 1; i <= s->o.hosts; i++)
		for (struct sim_qemu *q = qemu_first(&s->host[i]); q; q = q->next)
			if (q->phase == QEMU_RUNNING && q->generation < generation &&
			    vm_from_qemu(q)->shape.key == d->key && !q->host->lied_about)
				sim_violation(s, "migration-lost", "%s runs on %s while COMMIT of task %llu is applied",
					      q->name, q->host->name, (unsigned long long)task_id);
}

void check_aborted(struct sim *s, uint64_t task_id, const char *uuid, uint64_t generation)
{
	sim_hash(s, (uint64_t)6 << 56 ^ task_id);
	sim_trace(s, "task %llu ends without a COMMIT", (unsigned long long)task_id);
	get_task_record(s, task_id)->ended = true;
	get_task_record(s, task_id)->reported_at = s->log_end;
	s->r->migrations_aborted++;
}

/* ---- placements ---- */

/* The time of the decision counts: a leader that hangs applies it later. */
void check_placed(struct sim *s, const struct sim_host *h, const Gantry__CmdDomainPlace *place, uint64_t age_us)
{
	if (!h->powered && s->now_us - h->off_us > ABSENT_US + age_us)
		sim_violation(s, "placement", "domain %s is placed on %s, which has had no power for %llu s: %s",
			      place->uuid, h->name, (unsigned long long)((s->now_us - h->off_us) / SECOND),
			      place->reason);
}

/* ---- fences ---- */

/* Whatever was taken for a confirmation: none of its domains runs there any more. */
void check_declared_dead(struct sim *s, const struct sim_host *h, const char *confirmation)
{
	for (const struct sim_qemu *q = qemu_first((struct sim_host *)h); q; q = q->next)
		if (q->phase == QEMU_RUNNING && !h->lied_about && !vm_from_qemu((struct sim_qemu *)q)->dying)
			sim_violation(s, "false-confirmation", "%s is declared dead (%s) while %s runs there", h->name,
				      confirmation, q->name);
}

bool check_fence_requested(struct sim *s, const struct sim_host *t)
{
	return t->powered && t->healthy_us && s->now_us - t->healthy_us > HEALTHY_US;
}

/* Off since by a fence of somebody who was not turned off himself after that: of two halves that fight for a device's
 * vote the one that lost it has decided nothing. */
static bool is_off_by_fence(struct sim *s, unsigned i)
{
	const struct sim_domain_checks *c = get_checker(s);
	uint64_t since = c->fenced_us[i];

	return since && s->now_us - since < STORM_US && !s->host[i].powered && since > s->host[i].powered_us &&
	       c->fenced_us[c->fenced_by[i]] < since;
}

void check_fenced(struct sim *s, const struct sim_host *by, const struct sim_host *t, bool was_healthy)
{
	struct sim_domain_checks *c = get_checker(s);
	unsigned n = 0, members = 0;

	if (was_healthy)
		sim_violation(s, "healthy-fenced",
			      "%s turns %s off, which had been healthy for more than %llu s when that was asked for",
			      by->name, t->name, HEALTHY_US / SECOND);
	/* Those that came back in between had a part in the decision: one lost host after the other is no storm. */
	c->fenced_us[t->id] = s->now_us;
	c->fenced_by[t->id] = by->id;
	/* Any number of workers may fail one after the other, and so may members while they are being demoted. */
	for (unsigned i = 1; i <= s->o.hosts && !s->o.roles; i++) {
		members += !s->host[i].worker;
		n += !s->host[i].worker && (i == t->id || is_off_by_fence(s, i));
	}
	if (2 * n > members)
		sim_violation(s, "fence-storm", "%u of %u hosts were turned off within %llu s, the last one %s by %s",
			      n, members, STORM_US / SECOND, t->name, by->name);
}

/* ---- the end of a run ---- */

static const Gantry__Domain *find_model_domain(const Gantry__ClusterModel *model, const char *uuid)
{
	for (size_t i = 0; i < model->n_domains; i++)
		if (!strcmp(model->domains[i]->spec->uuid, uuid))
			return model->domains[i];
	return NULL;
}

static bool should_run(const Gantry__Domain *d)
{
	return d->goal != GOAL(STOPPED);
}

static bool has_running_task(const Gantry__ClusterModel *model, const Gantry__Domain *d)
{
	for (size_t i = 0; i < model->n_tasks; i++)
		if (model->tasks[i]->id == d->task_id &&
		    model->tasks[i]->state == GANTRY__TASK_STATE__TASK_STATE_RUNNING)
			return true;
	return false;
}

static void check_domain_converged(struct sim *s, const Gantry__ClusterModel *model, const Gantry__Domain *d)
{
	const struct sim_host *owner = d->host[0] ? sim_host_by_name(s, d->host) : NULL;
	enum qemu_phase phase = d->goal == GOAL(PAUSED) ? QEMU_PAUSED : QEMU_RUNNING;
	const struct sim_vm *found = NULL;
	unsigned n = 0;

	if (!should_run(d) && !owner)
		return;
	if (!owner) {
		if (sim_has_capacity(model, d, NULL) && !rule_blocks_start(model, d) &&
		    !store_has_forgotten_deletion(s, d->spec))
			sim_violation(s, "liveness", "%s shall run and there is capacity, but nobody has it: %s",
				      d->spec->name, d->reason);
		return;
	}
	for (struct sim_qemu *q = qemu_first(owner); q; q = q->next) {
		if (strcmp(q->uuid, d->spec->uuid) != 0)
			continue;
		n++;
		found = vm_from_qemu(q);
	}
	if (!should_run(d)) {
		sim_violation(s, "liveness", "%s shall be stopped and is still on %s", d->spec->name, d->host);
	} else if (n != 1 || found->q.phase != phase || found->q.generation != d->generation) {
		sim_violation(
			s, "liveness",
			"%s shall %s on %s with generation %llu; there %s %u QEMU%s of it, phase %d, generation %llu",
			d->spec->name, phase == QEMU_RUNNING ? "run" : "be paused", d->host,
			(unsigned long long)d->generation, n == 1 ? "is" : "are", n, n == 1 ? "" : "s",
			found ? (int)found->q.phase : -1, found ? (unsigned long long)found->q.generation : 0);
	} else {
		for (size_t i = 0; i < found->shape.n_volumes; i++)
			if (!store_is_held_by(found->shape.volumes[i], d->host, d->generation))
				sim_violation(s, "two-writers",
					      "%s runs on %s, which does not hold the lease of its volume %s",
					      d->spec->name, d->host, store_volume_name(found->shape.volumes[i]));
	}
}

static void check_vm_converged(struct sim *s, const Gantry__ClusterModel *model, const struct sim_vm *vm)
{
	const struct sim_qemu *q = &vm->q;
	const Gantry__Domain *d = find_model_domain(model, q->uuid);
	const char *what = q->phase == QEMU_INCOMING || q->phase == QEMU_COMPLETE ? "an incoming QEMU"
			   : vm->stream != STREAM_NONE				  ? "a source of a migration"
										  : NULL;

	if (!d || strcmp(d->host, q->host->name) != 0)
		sim_violation(s, "two-hosts-run", "QEMU of %s (generation %llu) is on %s, which does not own it",
			      q->name, (unsigned long long)q->generation, q->host->name);
	else if (vm->missing)
		sim_violation(s, "migration-lost", "%s runs on %s and misses memory", q->name, q->host->name);
	else if (what && !has_running_task(model, d))
		sim_violation(s, "migration-lost", "%s of %s is left on %s", what, q->name, q->host->name);
}

void check_domains_settled(struct sim *s, const Gantry__ClusterModel *model)
{
	for (size_t i = 0; i < model->n_domains; i++)
		check_domain_converged(s, model, model->domains[i]);
	for (unsigned i = 1; i <= s->o.hosts; i++)
		for (struct sim_qemu *q = qemu_first(&s->host[i]); q; q = q->next)
			check_vm_converged(s, model, vm_from_qemu(q));
}
