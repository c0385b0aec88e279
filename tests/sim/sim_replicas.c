/* Volumes that are on two hosts (--replicas): the programs that write both, and what is on each disk. A guest writes
 * all the time; the writes are numbered. A replica is whole up to a number: it has that write and all that were
 * acknowledged before it. The agent's rule (agent/core/replica_rule.c) and the model (model_replicas.c) are the shipped
 * code. Checked are the one rule and what it is for:
 *
 *   old-replica     no guest runs with a replica that lacks an acknowledged write
 *   replicas        an acknowledged write is on every replica that the log calls current */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "agent/core/replica_rule.h"
#include "lib/cluster/pool_kind.h"
#include "lib/base/mutant.h"
#include "tests/sim/sim_agent_internal.h"

#define SECONDARY(x) GANTRY__SECONDARY_STATE__SECONDARY_STATE_##x
#define REPLICA(x) GANTRY__REPLICA_STATE__REPLICA_STATE_##x
#define WRITES_EVERY_US (100 * MS)
#define SILENT_US (5 * SECOND) /* until the other side is lost */
#define KILLED_EVERY 2000      /* steps of a gantry-replica, on average */
#define CATCH_UP_STEPS 50

/* A gantry-replica, with the states of storage/replica/core.c. Each write of the guest is followed by a flush. */
struct replica {
	uint64_t serial, life; /* of the process, 0: none; of its host's power */
	uint64_t pair;
	bool serving, lost, link, equal, permitted;
	Gantry__ReplicaState state;
	struct sim_host *other; /* by the last order; NULL: it has no other side */
	uint64_t generation;
	uint64_t link_serial, heard_us; /* the process that it is connected to */
	uint64_t left;			/* steps until the other replica has everything */
	uint64_t waiting, waiting_us;	/* the write that is under way; 0: none */
};

/* A replica, or the place for one, on a host. */
struct place {
	/* on its disk */
	bool exists;
	uint64_t whole;
	struct replica replica;
	uint64_t round; /* also grows from one process to the next */
	uint64_t vm;	/* the QEMU that ran with it last */
	/* in the agent */
	uint64_t agent_life;
	Gantry__Volume *goal; /* NULL: none */
	bool other_away;
	struct replica_memory memory;
	struct replica_step step;
};
struct sim_replicated {
	char name[32];
	uint64_t last, acknowledged;
	struct place at[SIM_HOSTS_MAX + 1];
	/* in the log */
	unsigned host, replica; /* node ids; 0: none */
	bool current;
};
struct sim_replicas {
	struct sim_replicated *list[64];
	size_t n;
};

static struct sim_replicated *get_replicated_volume(struct sim *s, const char *name)
{
	struct sim_replicated *v;

	if (!s->replicas)
		s->replicas = mem_alloc(sizeof(*s->replicas));
	for (size_t i = 0; i < s->replicas->n; i++)
		if (!strcmp(s->replicas->list[i]->name, name))
			return s->replicas->list[i];
	if (s->replicas->n == sizeof(s->replicas->list) / sizeof(*s->replicas->list))
		abort();
	v = s->replicas->list[s->replicas->n++] = mem_alloc(sizeof(*v));
	snprintf(v->name, sizeof(v->name), "%s", name);
	return v;
}

static void forget_goal(struct place *p)
{
	if (p->goal)
		gantry__volume__free_unpacked(p->goal, NULL);
	p->goal = NULL;
}

void replicas_free(struct sim *s)
{
	for (size_t i = 0; s->replicas && i < s->replicas->n; i++) {
		for (size_t k = 0; k <= SIM_HOSTS_MAX; k++)
			forget_goal(&s->replicas->list[i]->at[k]);
		free(s->replicas->list[i]);
	}
	free(s->replicas);
}

struct sim_replicated *replicas_of(struct sim *s, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks; i++)
		if (!strcmp(spec->disks[i]->pool, SIM_REPLICAS_POOL))
			return get_replicated_volume(s, spec->disks[i]->volume);
	return NULL;
}

int replicas_make(struct sim *s, const struct sim_host *h, const char *name, bool deleting)
{
	struct place *p = &get_replicated_volume(s, name)->at[h->id];

	if (!deleting && p->exists)
		return -EEXIST;
	p->exists = !deleting;
	p->whole = 0;
	return 0;
}

/* ---- the set-up ---- */

/* Beside the volume that has the leases. */
bool replicas_has(const struct sim *s, unsigned domain)
{
	return s->o.replicas && domain % 2;
}

void replicas_add_disk(Gantry__DomainSpec *spec, const char *vdev, const char *pool, const char *kind, unsigned no)
{
	Gantry__Disk *disk = PB_NEW(Gantry__Disk, gantry__disk__init);
	char name[32];

	snprintf(name, sizeof(name), "%s%u", kind, no);
	pb_set_string(&disk->vdev, vdev);
	pb_set_string(&disk->pool, pool);
	pb_set_string(&disk->volume, name);
	PB_APPEND(spec, disks, disk);
}

Gantry__Command *replicas_pool_command(unsigned no, Gantry__Command *c)
{
	Gantry__Setting *setting;
	Gantry__Pool *pool;

	if (!no) {
		c->body_case = GANTRY__COMMAND__BODY_POOL_CREATE;
		c->pool_create = PB_NEW(Gantry__CmdPoolCreate, gantry__cmd_pool_create__init);
		c->pool_create->pool = pool = PB_NEW(Gantry__Pool, gantry__pool__init);
		pb_set_string(&pool->name, SIM_REPLICAS_POOL);
		pb_set_string(&pool->target, "/srv/vms2");
		pool->replicas = 2;
		return c;
	}
	/* Few hosts are off for longer. */
	c->body_case = GANTRY__COMMAND__BODY_CLUSTER_SET;
	c->cluster_set = PB_NEW(Gantry__CmdClusterSet, gantry__cmd_cluster_set__init);
	setting = PB_NEW(Gantry__Setting, gantry__setting__init);
	setting->key = GANTRY__SETTING_KEY__SETTING_REPLICA_TIMEOUT;
	setting->number = 30;
	PB_APPEND(c->cluster_set, settings, setting);
	return c;
}

/* ---- the checks ---- */

static void check_replicas(struct sim *s, const struct sim_replicated *v)
{
	unsigned hosts[] = {v->host, v->current ? v->replica : 0};

	for (size_t i = 0; i < 2; i++)
		if (hosts[i] && v->at[hosts[i]].whole < v->acknowledged)
			sim_violation(s, "replicas",
				      "write %lu of %s was acknowledged, and the replica on host%u has only %lu",
				      v->acknowledged, v->name, hosts[i], v->at[hosts[i]].whole);
}

void replicas_check_committed(struct sim *s, const Gantry__ClusterModel *m)
{
	for (size_t i = 0; s->replicas && i < m->n_volumes; i++) {
		const Gantry__Volume *in_log = m->volumes[i];
		const struct sim_host *host, *replica;
		struct sim_replicated *v;

		if (strcmp(in_log->pool, SIM_REPLICAS_POOL) != 0)
			continue;
		v = get_replicated_volume(s, in_log->name);
		host = sim_host_by_name(s, in_log->host);
		replica = in_log->replica ? sim_host_by_name(s, in_log->replica->host) : NULL;
		v->host = host ? host->id : 0;
		v->replica = replica ? replica->id : 0;
		v->current = replica && in_log->replica->state == SECONDARY(CURRENT);
		check_replicas(s, v);
	}
}

void replicas_check_converged(struct sim *s, const Gantry__ClusterModel *m)
{
	for (size_t i = 0; s->replicas && i < m->n_domains; i++) {
		const struct sim_replicated *v = replicas_of(s, m->domains[i]->spec);

		if (v && m->domains[i]->state == GANTRY__DOMAIN_STATE__DOMAIN_STATE_RUNNING && v->replica &&
		    !v->current)
			sim_violation(s, "replicas",
				      "%s runs on %s, and the other replica of %s is old long after the last fault",
				      m->domains[i]->spec->name, m->domains[i]->host, v->name);
	}
}

/* ---- gantry-replica ---- */

static bool is_alive(const struct sim_host *h, const struct replica *r)
{
	return r->serial && h->powered && r->life == h->life[LIFE_POWER];
}

/* Gives each new state a round, and tells the agent. */
static void set_replica_state(struct sim *s, struct sim_replicated *v, struct sim_host *h)
{
	static const char *const state_names[] = {[REPLICA(NEW)] = "waits for an order",
						  [REPLICA(LOST)] = "waits for the other replica",
						  [REPLICA(ALONE)] = "continues alone",
						  [REPLICA(CATCHING_UP)] = "sends what the other replica lacks",
						  [REPLICA(EQUAL)] = "writes both replicas",
						  [REPLICA(SERVING)] = "is written by the other host"};
	struct place *p = &v->at[h->id];
	struct replica *r = &p->replica;
	Gantry__ReplicaState state = r->serving	    ? REPLICA(SERVING)
				     : r->link	    ? (r->equal ? REPLICA(EQUAL) : REPLICA(CATCHING_UP))
				     : r->permitted ? REPLICA(ALONE)
				     : r->lost	    ? REPLICA(LOST)
						    : REPLICA(NEW);

	if (state == r->state)
		return;
	r->state = state;
	p->round++;
	sim_trace(s, "%s: %s: %s", h->name, v->name, state_names[state]);
	if (agent_is_running(h))
		agent_wake(s, h->agent);
}

static void disconnect_replica(struct replica *r, bool lost)
{
	r->link = r->equal = false;
	r->lost |= lost;
}

/* Connects, compares the replicas, or notices that the other side is gone. Returns the other replica if it gets writes.
 */
static struct place *reconcile_link(struct sim *s, struct sim_replicated *v, const struct sim_host *h)
{
	struct place *p = &v->at[h->id], *there = &v->at[p->replica.other->id];
	struct replica *r = &p->replica;
	const struct replica *back = &there->replica;
	bool responsive =
		r->other->powered && !r->other->frozen && net_reaches(s, h, r->other) && net_reaches(s, r->other, h);
	bool accepts = is_alive(r->other, back) && back->serving && back->other == h && back->pair == r->pair &&
		       back->generation == r->generation && (!r->link || r->link_serial == back->serial);

	if (!responsive && r->link && s->now_us - r->heard_us < SILENT_US)
		return NULL;
	if (!responsive || !accepts) {
		disconnect_replica(r, true);
		return NULL;
	}
	r->heard_us = s->now_us;
	if (!r->link) {
		r->link = true;
		r->link_serial = back->serial;
		r->left = there->whole == p->whole ? 0 : 1 + sim_random(sim_rng(s, RNG_REPLICA, h->id), CATCH_UP_STEPS);
	}
	if (!r->equal && (!r->left || !--r->left || MUTANT(replica_equal_too_early))) {
		if (!MUTANT(replica_equal_too_early))
			there->whole = p->whole;
		r->equal = true;
		r->permitted = false;
	}
	return there;
}

static void write_to_replica(const struct sim_replicated *v, struct place *p, uint64_t write)
{
	/* What was missing is still missing. */
	if (p->whole >= v->acknowledged)
		p->whole = write;
}

/* there: see reconcile_link(). */
static void simulate_guest_write(struct sim *s, struct sim_replicated *v, struct place *p, struct place *there)
{
	struct replica *r = &p->replica;

	if (!r->waiting) {
		r->waiting = ++v->last;
		r->waiting_us = s->now_us;
	}
	if (r->serving || (!r->link && !r->permitted))
		return;
	write_to_replica(v, p, r->waiting);
	if (there)
		write_to_replica(v, there, r->waiting);
	if ((r->link && !there && !MUTANT(replica_ack_one)) || (!r->equal && !r->permitted))
		return;
	v->acknowledged = r->waiting;
	r->waiting = 0;
	check_replicas(s, v);
}

static void on_replica_tick(struct sim *s, struct sim_host *h, uint64_t serial, void *data)
{
	struct sim_replicated *v = data;
	struct place *p = &v->at[h->id], *there = NULL;
	struct replica *r = &p->replica;
	const struct sim_vm *vm = vm_find(h, p->vm);

	if (r->serial != serial)
		return;
	if (!s->quiet && !sim_random(sim_rng(s, RNG_REPLICA, h->id), KILLED_EVERY)) {
		sim_trace(s, "%s: %s: gantry-replica is killed", h->name, v->name);
		r->serial = 0;
		return;
	}
	if (!r->serving && r->other)
		there = reconcile_link(s, v, h);
	if (vm && vm->q.phase == QEMU_RUNNING)
		simulate_guest_write(s, v, p, there);
	else
		r->waiting = 0;
	set_replica_state(s, v, h);
	sim_schedule(s, WRITES_EVERY_US, h, LIFE_POWER, on_replica_tick, serial, v, NULL);
}

void replicas_guest_runs(struct sim *s, const struct sim_vm *vm)
{
	struct sim_replicated *v = vm->shape.replicated;
	const struct sim_host *h = vm->q.host;
	struct place *p = v ? &v->at[h->id] : NULL;

	if (!p)
		return;
	if (!p->exists || p->whole < v->acknowledged)
		sim_violation(s, "old-replica",
			      "%s runs on %s, whose replica of %s has write %lu; %lu was acknowledged", vm->q.name,
			      h->name, v->name, p->whole, v->acknowledged);
	p->vm = vm->q.serial;
}

/* ---- the agent, as in agent/daemon/host/volume_replicas.c ---- */

static void send_replica_command(struct sim *s, struct place *p)
{
	const Gantry__VolumeReplica *replica = p->goal->replica;
	struct replica *r = &p->replica;
	bool serve = p->step.order == REPLICA_SERVE;
	struct sim_host *other;

	if (p->step.order == REPLICA_GO_STANDALONE) {
		r->other = r->serving ? NULL : r->other;
		r->serving = false;
		r->permitted = true;
	}
	if (!serve && p->step.order != REPLICA_CONNECT)
		return;
	other = serve ? sim_host_by_name(s, p->goal->host) : p->other_away ? NULL : sim_host_by_name(s, replica->host);
	if (other && r->serving == serve && r->other == other && r->generation == replica->generation)
		return;
	disconnect_replica(r, !other);
	r->serving = serve;
	r->other = other;
	r->generation = replica->generation;
	if (serve)
		r->lost = r->permitted = false;
}

static void reconcile_replica(struct sim *s, struct sim_replicated *v, struct sim_host *h)
{
	struct place *p = &v->at[h->id];
	struct replica *r = &p->replica;
	Gantry__ReplicaReport reported = GANTRY__REPLICA_REPORT__INIT;
	const Gantry__VolumeReplica *replica = p->goal->replica;
	uint64_t pair = replica ? replica->id : 0;
	struct replica_step before = p->step;

	p->step = (struct replica_step){0};
	if (!p->exists || (replica && replica->state == SECONDARY(NEW) && !strcmp(replica->host, h->name)))
		return;
	if (!is_alive(h, r) || r->pair != pair) {
		*r = (struct replica){.serial = ++p->round, .life = h->life[LIFE_POWER], .pair = pair};
		sim_schedule(s, MS, h, LIFE_POWER, on_replica_tick, r->serial, v, NULL);
	}
	reported.state = r->state;
	reported.round = p->round;
	reported.remaining_bytes = r->link ? r->left : 0;
	reported.needs_old = !r->permitted &&
			     (r->state == REPLICA(LOST) ||
			      (r->state == REPLICA(CATCHING_UP) && r->waiting && s->now_us - r->waiting_us > SECOND));
	p->step = replica_choose_next_action(p->goal, h->name, &reported, sim_clock_ms(s, h), &p->memory);
	h->agent->report_now |= p->step.requests && (!before.requests || before.state != p->step.state);
	send_replica_command(s, p);
	set_replica_state(s, v, h);
}

/* Returns the place if the agent that runs now has a goal for it. */
static struct place *find_wanted_replica(struct sim_replicated *v, const struct sim_host *h)
{
	struct place *p = &v->at[h->id];

	return p->goal && p->agent_life == h->life[LIFE_AGENT] ? p : NULL;
}

void replicas_update(struct sim *s, struct sim_host *h)
{
	for (size_t i = 0; s->replicas && i < s->replicas->n; i++)
		if (find_wanted_replica(s->replicas->list[i], h))
			reconcile_replica(s, s->replicas->list[i], h);
}

static bool is_away(const Gantry__AgentGoals *goals, const char *host)
{
	for (size_t i = 0; i < goals->n_peers; i++)
		if (!strcmp(goals->peers[i]->name, host))
			return goals->peers[i]->away;
	return true;
}

void replicas_take_goals(struct sim *s, struct sim_host *h, const Gantry__AgentGoals *goals)
{
	for (size_t i = 0; s->replicas && i < s->replicas->n; i++)
		forget_goal(&s->replicas->list[i]->at[h->id]);
	for (size_t i = 0; i < goals->n_replicas; i++) {
		const Gantry__Volume *goal = goals->replicas[i];
		struct place *p = &get_replicated_volume(s, goal->name)->at[h->id];

		if (p->agent_life != h->life[LIFE_AGENT])
			p->memory = (struct replica_memory){0};
		p->agent_life = h->life[LIFE_AGENT];
		p->goal = pb_clone(goal);
		p->other_away = goal->replica && is_away(goals, goal->replica->host);
	}
	for (size_t i = 0; s->replicas && i < s->replicas->n; i++) {
		struct place *p = &s->replicas->list[i]->at[h->id];

		if (p->goal)
			continue;
		p->replica.serial = 0;
		p->memory = (struct replica_memory){0};
	}
	replicas_update(s, h);
}

void replicas_report(struct sim *s, const struct sim_host *h, Gantry__AgentReport *report)
{
	for (size_t i = 0; s->replicas && i < s->replicas->n; i++) {
		const struct place *p = find_wanted_replica(s->replicas->list[i], h);
		Gantry__SecondaryReport *r;

		if (!p || !p->step.requests)
			continue;
		r = PB_NEW(Gantry__SecondaryReport, gantry__secondary_report__init);
		pb_set_string(&r->pool, SIM_REPLICAS_POOL);
		pb_set_string(&r->volume, p->goal->name);
		r->state = p->step.state;
		r->stuck = p->step.stuck;
		r->index = p->goal->replica->index;
		PB_APPEND(report, replicas, r);
	}
}
