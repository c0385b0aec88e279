/* Domains with a local disk and an asynchronous replica (--async-replicas). The shipped model decides about rounds,
 * checks and promotions. Simulated are the images, gantry-backup at both ends of a round, the agent's handling of its
 * goals, and a guest that writes all the time.
 *
 * The content of an image is the time of its newest write. Checked are:
 *
 *   old-replica     no guest runs with a disk that is incomplete, or lacks more than a promotion has given up
 *   replicas        a replica that the log calls complete has a complete round
 *   loss            the reported loss is at least the real one, and a failover loses no more than the RPO */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/cluster/async_replica.h"
#include "lib/cluster/condition.h"
#include "tests/sim/sim_agent_internal.h"

#define ROLE(x) GANTRY__REPLICATION_ROLE__REPLICATION_ROLE_##x
#define WRITES_EVERY_US (200 * MS)
#define SILENT_US (20 * SECOND) /* until a round fails */
#define AGAIN_US SECOND
#define LOST_AGAIN_US (10 * SECOND)
#define FAILED_AGAIN_US (30 * SECOND)
#define FINAL_TRIES 3
#define CLOCK_RATE_MIN 0.995

struct image {
	bool exists;
	bool torn;	     /* a first round has written a part of it */
	uint64_t written_us; /* its newest write */
};

/* A complete round. */
struct moment {
	bool exists;
	uint64_t written_us, taken_us; /* both by the world's clock */
	uint64_t age_ms, at_ms, boot;  /* RoundAge */
};

/* The receiver's directory (storage/backup/program/replica_store.h). */
struct store {
	uint64_t id;
	struct moment journal, last;
	bool released; /* it has no witness any more */
};

/* The sender's gantry-backup. */
struct round {
	uint64_t serial; /* 0: none runs */
	uint64_t id, epoch, vm, time_ms, moment_ms, heard_us;
	struct sim_host *peer;
	uint64_t receiver; /* 0: it has not begun there */
	unsigned steps;	   /* until the receiver has all blocks */
	bool opened;	   /* the sender's image existed when it began */
	bool committed;
	struct moment moment;
};

/* Work that needs no QEMU, as in agent/daemon/host/replica_receivers.c. */
struct job {
	Gantry__ReplicationGoal *goal; /* NULL: none */
	uint64_t listener;	       /* the serial of a receiver that accepts rounds; 0: none */
	uint64_t again_us;
	unsigned tries;
	bool finished;
	Gantry__CmdReplicationReport report; /* epoch 0: none. Its strings are static */
};

/* The rounds of a running guest, as in agent/daemon/guest/domain_replication.c. */
struct cycles {
	Gantry__ReplicationGoal *goal; /* NULL: none */
	uint64_t vm, epoch, due_us;
	Gantry__CmdReplicationReport report;
};

struct place {
	struct sim_async *volume;
	struct sim_host *host;
	struct image image, snapshot;
	struct store store;
	bool damaged;
	struct image original; /* before the damage */
	uint64_t vm;	       /* the QEMU that writes it */
	/* in the agent */
	uint64_t agent_life;
	struct job job;
	struct cycles cycles;
	struct round round;
};

struct sim_async {
	char name[32], uuid[37];
	uint64_t written_us;	   /* the newest write that the domain's disk must have */
	uint64_t before_promotion; /* that, if the promotion is undone */
	struct place at[SIM_HOSTS_MAX + 1];
	/* in the log */
	unsigned home, target; /* node ids; 0: none */
	uint64_t id, reported_ms, rpo_ms;
	bool complete;
};

struct sim_asyncs {
	struct sim_async *list[64];
	size_t n;
};

static struct sim_async *get_async_volume(struct sim *s, const char *name)
{
	struct sim_async *v;

	if (!s->asyncs)
		s->asyncs = mem_alloc(sizeof(*s->asyncs));
	for (size_t i = 0; i < s->asyncs->n; i++)
		if (!strcmp(s->asyncs->list[i]->name, name))
			return s->asyncs->list[i];
	if (s->asyncs->n == ARRAY_SIZE(s->asyncs->list))
		abort();
	v = s->asyncs->list[s->asyncs->n++] = mem_alloc(sizeof(*v));
	snprintf(v->name, sizeof(v->name), "%s", name);
	for (unsigned i = 1; i <= SIM_HOSTS_MAX; i++) {
		v->at[i].volume = v;
		v->at[i].host = &s->host[i];
	}
	return v;
}

static void set_goal(Gantry__ReplicationGoal **field, const Gantry__ReplicationGoal *goal)
{
	gantry__replication_goal__free_unpacked(*field, NULL);
	*field = goal ? pb_clone(goal) : NULL;
}

void async_replicas_free(struct sim *s)
{
	for (size_t i = 0; s->asyncs && i < s->asyncs->n; i++) {
		for (size_t k = 0; k <= SIM_HOSTS_MAX; k++) {
			set_goal(&s->asyncs->list[i]->at[k].job.goal, NULL);
			set_goal(&s->asyncs->list[i]->at[k].cycles.goal, NULL);
		}
		free(s->asyncs->list[i]);
	}
	free(s->asyncs);
}

struct sim_async *async_replicas_of(struct sim *s, const Gantry__DomainSpec *spec)
{
	struct sim_async *v;

	if (!spec->n_disks || strcmp(spec->disks[0]->pool, SIM_LOCAL_POOL) != 0)
		return NULL;
	v = get_async_volume(s, spec->disks[0]->volume);
	if (!*v->uuid)
		snprintf(v->uuid, sizeof(v->uuid), "%s", spec->uuid);
	return v;
}

int async_replicas_make(struct sim *s, const struct sim_host *h, const char *name, bool deleting)
{
	struct sim_async *v = get_async_volume(s, name);
	struct place *p = &v->at[h->id];

	if (!deleting && (p->image.exists || data_disk_fails(h)))
		return p->image.exists ? -EEXIST : -EIO;
	if (deleting && h->id == v->home)
		sim_violation(s, "replicas", "%s deletes %s, although that is the domain's disk", h->name, name);
	p->image = (struct image){.exists = !deleting};
	p->snapshot.exists = p->damaged = false;
	return 0;
}

/* ---- the checks ---- */

/* Returns the round that a promotion would use. */
static const struct moment *newest_round(const struct place *p)
{
	return p->store.journal.exists ? &p->store.journal : &p->store.last;
}

/* Returns the time from the moment of the replica to the guest's last write, as the slowest clock would measure it. */
static uint64_t real_loss_ms(const struct sim_async *v)
{
	const struct moment *m = newest_round(&v->at[v->target]);

	if (m->written_us >= v->written_us)
		return 0;
	return (uint64_t)((double)(v->written_us - m->taken_us) * CLOCK_RATE_MIN / MS) ?: 1;
}

/* settled: otherwise the host may not have noticed a damage yet. */
static void check_replica(struct sim *s, const struct sim_async *v, bool settled)
{
	const struct place *p = &v->at[v->target];

	if (!v->complete)
		return;
	if (p->store.id != v->id || !newest_round(p)->exists ||
	    ((settled || !p->damaged) &&
	     (!p->image.exists || p->image.torn || p->image.written_us != p->store.last.written_us)))
		sim_violation(s, "replicas", "the replica of %s on %s is called complete, but has no complete round",
			      v->name, p->host->name);
	else if (v->reported_ms < real_loss_ms(v))
		sim_violation(s, "loss", "the replica of %s on %s is said to lack %lu ms, but lacks %lu ms", v->name,
			      p->host->name, v->reported_ms, real_loss_ms(v));
}

/* by_user: the command, or NULL. */
static void on_promoted(struct sim *s, struct sim_async *v, const Gantry__CmdReplicationPromote *by_user)
{
	if (by_user && by_user->undo) {
		v->written_us = v->before_promotion;
		return;
	}
	if (!v->complete)
		sim_violation(s, "replicas", "the replica of %s is promoted, although it is not complete", v->name);
	else if (!by_user && real_loss_ms(v) > v->rpo_ms)
		sim_violation(s, "loss", "the failover of %s loses %lu ms, and its RPO is %lu ms", v->name,
			      real_loss_ms(v), v->rpo_ms);
	check_replica(s, v, false);
	sim_trace(s, "%s: the replica on host%u is promoted, and lacks %lu ms", v->name, v->target, real_loss_ms(v));
	s->r->promotions++;
	v->before_promotion = v->written_us;
	v->written_us = newest_round(&v->at[v->target])->written_us;
}

static unsigned host_id(struct sim *s, const char *name)
{
	const struct sim_host *h = sim_host_by_name(s, name);

	return h ? h->id : 0;
}

void async_replicas_check_committed(struct sim *s, const Gantry__ClusterModel *m, const Gantry__Command *done)
{
	bool by_user = done && done->body_case == GANTRY__COMMAND__BODY_REPLICATION_PROMOTE;

	for (size_t i = 0; s->asyncs && i < m->n_domains; i++) {
		const Gantry__Domain *d = m->domains[i];
		const Gantry__AsyncReplica *replica = d->replica;
		struct sim_async *v = async_replicas_of(s, d->spec);

		if (!v)
			continue;
		if (replica && v->target && host_id(s, replica->from) == v->target)
			on_promoted(s, v, by_user ? done->replication_promote : NULL);
		v->target = replica ? host_id(s, replica->host) : 0;
		v->complete = replica && replica->time_ms &&
			      !condition_find(d->conditions, d->n_conditions,
					      GANTRY__CONDITION_TYPE__CONDITION_TYPE_ASYNC_REPLICA_MISSING);
		if (!replica)
			continue;
		v->home = host_id(s, replica->from);
		v->id = replica->id;
		v->rpo_ms = replica->rpo_s * 1000ull;
		/* While the domain runs, the lag is only an estimate for display. */
		v->reported_ms = *d->host && !d->disks_only ? ASYNC_REPLICA_UNKNOWN : async_replica_lag_ms(d, 0);
		check_replica(s, v, false);
	}
}

void async_replicas_check_converged(struct sim *s, const Gantry__ClusterModel *m)
{
	for (size_t i = 0; s->asyncs && i < m->n_domains; i++) {
		const Gantry__Domain *d = m->domains[i];
		const struct sim_async *v = async_replicas_of(s, d->spec);

		if (!v || !d->replica || d->state != STATE(RUNNING))
			continue;
		check_replica(s, v, true);
		if (!v->complete || real_loss_ms(v) > (d->replica->every_s + 60) * 1000ull)
			sim_violation(s, "liveness", "%s runs, and its replica is %s long after the last fault",
				      d->spec->name, v->complete ? "old" : "not complete");
	}
}

/* ---- the guest ---- */

static void on_guest_write(struct sim *s, struct sim_host *h, uint64_t serial, void *data)
{
	struct place *p = data;
	const struct sim_vm *vm = vm_find(h, serial);

	if (!vm)
		return;
	if (vm->q.phase == QEMU_RUNNING && p->image.exists && !data_disk_fails(h)) {
		p->image.written_us = s->now_us;
		/* The guest of a host that was wrongly reported as off is not the domain any more. */
		if (!h->lied_about && h->id == p->volume->home)
			p->volume->written_us = s->now_us;
	}
	sim_schedule(s, WRITES_EVERY_US, h, LIFE_POWER, on_guest_write, serial, p, NULL);
}

void async_replicas_guest_runs(struct sim *s, const struct sim_vm *vm)
{
	struct sim_async *v = vm->shape.async;
	struct place *p = v ? &v->at[vm->q.host->id] : NULL;

	if (!p || p->vm == vm->q.serial)
		return;
	if (!p->host->lied_about && p->image.exists &&
	    (p->image.torn || p->store.journal.exists || p->image.written_us < v->written_us))
		sim_violation(s, "old-replica", "%s runs on %s, whose image of %s %s", vm->q.name, p->host->name,
			      v->name, p->image.torn ? "is of no one moment" : "lacks writes");
	p->vm = vm->q.serial;
	v->home = v->home ?: p->host->id;
	sim_schedule(s, MS, p->host, LIFE_POWER, on_guest_write, p->vm, p, NULL);
}

/* ---- the receiver ---- */

static void apply_journal(struct place *p)
{
	if (!p->store.journal.exists)
		return;
	if (p->store.last.exists)
		p->snapshot = p->image;
	p->image = (struct image){.exists = true, .written_us = p->store.journal.written_us};
	p->store.last = p->store.journal;
	p->store.journal.exists = false;
}

/* As replica_store_open(). -ENODATA: the image is not the replica; -EIO. */
static int open_store(struct place *p)
{
	const struct store *store = &p->store;

	if (data_disk_fails(p->host))
		return -EIO;
	if (!p->image.exists || (p->job.goal->complete && !store->last.exists) ||
	    (store->last.exists && !store->released && p->image.written_us != store->last.written_us))
		return -ENODATA;
	apply_journal(p);
	p->damaged = false;
	return 0;
}

static void set_report(struct sim *s, struct place *p, Gantry__CmdReplicationReport *report, uint64_t epoch,
		       const char *reason)
{
	gantry__cmd_replication_report__init(report);
	report->uuid = p->volume->uuid;
	report->epoch = epoch;
	report->reason = (char *)reason;
	p->host->agent->report_now = true;
	agent_wake(s, p->host->agent);
}

static void fail_job(struct sim *s, struct place *p, int rc)
{
	struct job *job = &p->job;

	job->listener = 0;
	job->again_us = s->now_us + (rc == -ENODATA ? LOST_AGAIN_US : AGAIN_US);
	if (rc != -ENODATA)
		return;
	sim_trace(s, "%s: %s: its image is not the replica", p->host->name, p->volume->name);
	set_report(s, p, &job->report, job->goal->epoch, "its volume was replaced or rolled back");
}

static uint64_t measure_age_ms(const struct sim *s, const struct place *p)
{
	Gantry__RoundAge age = GANTRY__ROUND_AGE__INIT;
	char then[24], now[24];

	snprintf(then, sizeof(then), "%lu", p->store.last.boot);
	snprintf(now, sizeof(now), "%lu", p->host->life[LIFE_POWER]);
	age.age_ms = p->store.last.age_ms;
	age.at_ms = p->store.last.at_ms;
	age.boot = then;
	return async_replica_round_age_ms(&age, now, sim_clock_ms(s, p->host));
}

static void start_receiver(struct sim *s, struct place *p)
{
	int rc = open_store(p);

	if (rc < 0) {
		fail_job(s, p, rc);
		return;
	}
	p->job.listener = ++s->seq;
	set_report(s, p, &p->job.report, p->job.goal->epoch, "");
	p->job.report.age_ms = measure_age_ms(s, p);
	sim_trace(s, "%s: %s: its replica is checked, and %lu ms old", p->host->name, p->volume->name,
		  p->job.report.age_ms);
}

static void finish_replica(struct sim *s, struct place *p)
{
	int rc = open_store(p) ?: p->store.last.exists ? 0 : -ENOENT;

	if (rc < 0) {
		fail_job(s, p, rc);
		return;
	}
	sim_trace(s, "%s: %s: its replica has become the disk", p->host->name, p->volume->name);
	p->store.released = p->job.finished = true;
	agent_wake(s, p->host->agent);
}

/* ---- a round ---- */

static bool has_agent(const struct place *p)
{
	return p->agent_life == p->host->life[LIFE_AGENT] && agent_is_running(p->host);
}

static struct sim_domain *domain_of_place(const struct place *p)
{
	return domain_find(p->host->agent, p->volume->uuid, sim_uuid_key(p->volume->uuid));
}

static void cancel_round(struct sim *s, struct place *p)
{
	struct sim_domain *d = domain_of_place(p);

	p->round.serial = 0;
	if (!p->round.vm || !d)
		return;
	d->life.run.jobs.active[JOB_REPLICATION] = false;
	domain_changed(s, d);
}

static void end_round(struct sim *s, struct place *p, const char *error)
{
	const struct round *r = &p->round;
	Gantry__CmdReplicationReport *report = r->vm ? &p->cycles.report : &p->job.report;

	sim_trace(s, "%s: %s: the %sround to %s %s%s", p->host->name, p->volume->name, r->vm ? "" : "last ",
		  r->peer->name, error ? "fails: " : "is complete", error ?: "");
	cancel_round(s, p);
	s->r->rounds += !error;
	if (r->vm && error && p->cycles.due_us > s->now_us + FAILED_AGAIN_US)
		p->cycles.due_us = s->now_us + FAILED_AGAIN_US;
	if (!r->vm) {
		p->job.again_us = s->now_us + AGAIN_US;
		p->job.finished = !error || ++p->job.tries == FINAL_TRIES;
	}
	if (!r->vm && !p->job.finished)
		return;
	set_report(s, p, report, r->epoch, error ?: "");
	report->time_ms = error ? 0 : r->time_ms;
}

/* Returns why the receiver refuses the round, or NULL. */
static const char *begin_receiving(struct sim *s, struct round *r, struct place *there)
{
	int rc = open_store(there);

	if (rc == -ENODATA)
		fail_job(s, there, rc);
	if (rc < 0 || there->job.goal->id != r->id)
		return rc < 0 ? "its volume cannot be used" : "the round belongs to another replica";
	r->receiver = there->job.listener;
	r->moment.at_ms = sim_clock_ms(s, there->host);
	r->moment.boot = there->host->life[LIFE_POWER];
	return NULL;
}

/* Returns why the round fails, or NULL. Until there is a complete round, blocks go straight to the image. */
static const char *advance_round(struct sim *s, struct place *p, struct place *there)
{
	struct round *r = &p->round;
	bool first = !there->store.last.exists;

	if (!has_agent(there) || !there->job.listener || (r->receiver && r->receiver != there->job.listener))
		return "the connection is closed";
	if (!r->receiver)
		return begin_receiving(s, r, there);
	if (!r->opened || !p->image.exists || data_disk_fails(p->host) || !there->image.exists ||
	    data_disk_fails(there->host))
		return "a disk fails";
	r->moment.age_ms = r->moment.age_ms ?: sim_clock_ms(s, p->host) - r->moment_ms + 1;
	there->image.torn |= first;
	if (--r->steps)
		return NULL;
	r->committed = true;
	there->store.journal = r->moment;
	if (first)
		apply_journal(there);
	return NULL;
}

static void on_round_step(struct sim *s, struct sim_host *h, uint64_t serial, void *data)
{
	struct place *p = data, *there;
	struct round *r = &p->round;
	const char *error = NULL;

	if (r->serial != serial)
		return;
	there = &p->volume->at[r->peer->id];
	if (!sim_hosts_can_talk(s, h, r->peer)) {
		error = s->now_us - r->heard_us > SILENT_US ? "it does not answer" : NULL;
	} else if (r->committed) {
		if (has_agent(there) && there->job.listener == r->receiver)
			(void)open_store(there);
		end_round(s, p, NULL);
		return;
	} else {
		r->heard_us = s->now_us;
		error = advance_round(s, p, there);
	}
	if (error)
		end_round(s, p, error);
	else
		sim_schedule(s, sim_random_between(sim_rng(s, RNG_ASYNC_REPLICA, h->id), MS, 400 * MS), h, LIFE_AGENT,
			     on_round_step, serial, p, NULL);
}

/* vm: 0 for the last round, from the image of a domain that was shut down. */
static void begin_round(struct sim *s, struct place *p, const Gantry__ReplicationGoal *goal, uint64_t vm)
{
	struct sim_rng *rng = sim_rng(s, RNG_ASYNC_REPLICA, p->host->id);
	unsigned most = sim_is_scripted(s) || sim_chance(rng, 0.8) ? 6 : 60;

	p->round = (struct round){.serial = ++s->seq,
				  .id = goal->id,
				  .epoch = goal->epoch,
				  .vm = vm,
				  .opened = p->image.exists,
				  .time_ms = sim_wall_ms(s, p->host),
				  .moment_ms = sim_clock_ms(s, p->host),
				  .heard_us = s->now_us,
				  .peer = sim_host_by_name(s, goal->peer),
				  .steps = (unsigned)sim_random_between(rng, 3, most),
				  .moment = {.exists = true, .written_us = p->image.written_us, .taken_us = s->now_us}};
	if (p->image.torn && !p->host->lied_about)
		sim_violation(s, "replicas", "%s sends an image of %s that is of no one moment", p->host->name,
			      p->volume->name);
	sim_trace(s, "%s: %s: a round to %s begins", p->host->name, p->volume->name, goal->peer);
	sim_schedule(s, MS, p->host, LIFE_AGENT, on_round_step, p->round.serial, p, NULL);
}

/* ---- faults ---- */

/* Only the witness of a complete round tells one image from another: any other disk can only go missing. */
void async_replicas_damage(struct sim *s, struct sim_host *h, enum disk_damage damage)
{
	for (size_t i = 0; s->asyncs && i < s->asyncs->n; i++) {
		struct sim_async *v = s->asyncs->list[i];
		struct place *p = &v->at[h->id];
		bool witnessed = p->store.last.exists && p->store.last.written_us && !p->store.released;
		enum disk_damage what = witnessed ? damage : DAMAGE_MISSING;
		struct sim_vm *vm = vm_find(h, p->vm);

		if (!p->image.exists || (damage == DAMAGE_ROLLED_BACK && (!witnessed || !p->snapshot.exists)))
			continue;
		sim_trace(s, "%s: %s: its image is %s", h->name, v->name, disk_damage_to_string(what));
		p->original = p->damaged ? p->original : p->image;
		p->damaged = true;
		p->image = what == DAMAGE_ROLLED_BACK ? p->snapshot : (struct image){.exists = what == DAMAGE_EMPTY};
		p->job.listener = 0;
		if (vm)
			vm_crash(s, vm);
	}
}

void async_replicas_restore_last_images(struct sim *s)
{
	for (size_t i = 0; s->asyncs && i < s->asyncs->n; i++) {
		struct place *p = &s->asyncs->list[i]->at[s->asyncs->list[i]->home];

		if (!p->damaged)
			continue;
		sim_trace(s, "%s: %s: its original image is back", p->host->name, p->volume->name);
		p->image = p->original;
		p->damaged = false;
	}
}

/* ---- the agent ---- */

static void reconcile_job(struct sim *s, struct place *p, const struct sim_domain *d)
{
	const struct job *job = &p->job;

	if (!job->goal || job->finished || job->listener || p->round.serial || (d && d->vm) ||
	    !job->goal->volumes[0]->made || s->now_us < job->again_us)
		return;
	if (job->goal->role == ROLE(RECEIVE))
		start_receiver(s, p);
	else if (job->goal->role == ROLE(FINISH))
		finish_replica(s, p);
	else
		begin_round(s, p, job->goal, 0);
}

static void reconcile_cycles(struct sim *s, struct place *p, struct sim_domain *d)
{
	const struct sim_migration *m = d ? migration_listed(d->agent, d) : NULL;
	const struct job_requests requests = {d ? d->life.goal : NULL, m ? &m->goal : NULL};
	struct cycles *c = &p->cycles;
	bool wanted = c->goal && requests.goal && domain_vm(d) && requests.goal->generation == d->life.generation &&
		      !job_is_preempted(requests, JOB_REPLICATION);

	if (p->round.serial && p->round.vm && (!wanted || p->round.vm != d->vm || p->round.epoch != c->goal->epoch)) {
		cancel_round(s, p);
		c->due_us = 0;
	}
	if (!wanted || p->round.serial || (c->vm == d->vm && c->epoch == c->goal->epoch && s->now_us < c->due_us) ||
	    !domain_life_is_ready_for_job(&d->life, JOB_REPLICATION, d->qmp_ready, false) ||
	    job_find_blocking_job(&d->life.run.jobs, requests, JOB_REPLICATION) != JOB_NONE)
		return;
	if (c->vm != d->vm)
		c->report.epoch = 0;
	c->vm = d->vm;
	c->epoch = c->goal->epoch;
	c->due_us = s->now_us + c->goal->every_s * SECOND;
	d->life.run.jobs.active[JOB_REPLICATION] = true;
	begin_round(s, p, c->goal, d->vm);
}

void async_replicas_update(struct sim *s, struct sim_host *h)
{
	for (size_t i = 0; s->asyncs && i < s->asyncs->n; i++) {
		struct place *p = &s->asyncs->list[i]->at[h->id];

		if (!has_agent(p) || (!p->job.goal && !p->cycles.goal && !p->round.serial))
			continue;
		reconcile_cycles(s, p, domain_of_place(p));
		reconcile_job(s, p, domain_of_place(p));
	}
}

static void end_job(struct place *p)
{
	set_goal(&p->job.goal, NULL);
	p->job = (struct job){0};
	if (!p->round.vm)
		p->round.serial = 0;
}

/* Returns the first goal for the volume that is SEND, or the first that is not. */
static const Gantry__ReplicationGoal *find_goal(const Gantry__AgentGoals *goals, const struct sim_async *v, bool send)
{
	for (size_t i = 0; i < goals->n_replications; i++)
		if ((goals->replications[i]->role == ROLE(SEND)) == send && goals->replications[i]->n_volumes &&
		    !strcmp(goals->replications[i]->volumes[0]->name, v->name))
			return goals->replications[i];
	return NULL;
}

void async_replicas_take_goals(struct sim *s, struct sim_host *h, const Gantry__AgentGoals *goals)
{
	for (size_t i = 0; s->asyncs && i < s->asyncs->n; i++) {
		struct place *p = &s->asyncs->list[i]->at[h->id];
		const Gantry__ReplicationGoal *goal = find_goal(goals, p->volume, false), *before = p->job.goal;

		if (!has_agent(p) || !goal || !before || goal->role != before->role || goal->epoch != before->epoch)
			end_job(p);
		if (!has_agent(p))
			p->round.serial = p->cycles.vm = 0;
		p->agent_life = h->life[LIFE_AGENT];
		set_goal(&p->job.goal, goal);
		set_goal(&p->cycles.goal, find_goal(goals, p->volume, true));
		if (!goal || goal->id != p->store.id)
			p->store = (struct store){.id = goal ? goal->id : 0};
	}
}

bool async_replicas_are_ready(const struct sim_domain *d)
{
	const struct place *p = d->shape.async ? &d->shape.async->at[d->agent->host->id] : NULL;

	return !p || !has_agent(p) || !p->job.goal || p->job.goal->role != ROLE(FINISH) || p->job.finished;
}

const char *async_replicas_launch_error(const struct sim_domain *d)
{
	const struct place *p = d->shape.async ? &d->shape.async->at[d->agent->host->id] : NULL;

	return p && (!p->image.exists || data_disk_fails(p->host)) ? "its disk cannot be opened" : NULL;
}

void async_replicas_report_domain(const struct sim_domain *d, Gantry__DomainReport *r)
{
	const struct place *p = d->shape.async ? &d->shape.async->at[d->agent->host->id] : NULL;

	if (p && has_agent(p) && d->vm && p->cycles.vm == d->vm && p->cycles.report.epoch)
		r->replication_round = pb_clone(&p->cycles.report);
}

void async_replicas_report(struct sim *s, const struct sim_host *h, Gantry__AgentReport *report)
{
	for (size_t i = 0; s->asyncs && i < s->asyncs->n; i++) {
		const struct place *p = &s->asyncs->list[i]->at[h->id];

		if (has_agent(p) && p->job.report.epoch)
			PB_APPEND(report, replications, pb_clone(&p->job.report));
	}
}
