/* Volumes that are on two hosts (--copies): the programs that write both, and what is on each disk. A guest writes all
 * the time; the writes are numbered. A copy is whole up to a number: it has that write and all that were acknowledged
 * before it. Checked are the one rule (clusterd/core/model/volumes/model_copies.c) and what it is for:
 *
 *   old-copy     no guest runs with a copy that lacks an acknowledged write
 *   copies       an acknowledged write is on every copy that the log calls current */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "cluster/pool_kind.h"
#include "lib/mutant.h"
#include "tests/sim/sim_agent_internal.h"

#define STATE_OF_COPY(x) GANTRY__COPY_STATE__COPY_STATE_##x
#define WRITES_EVERY_US (100 * MS)
#define CATCH_UP_STEPS 50

enum front { FRONT_NONE, FRONT_TOGETHER, FRONT_LOST, FRONT_ALONE, FRONT_CATCHING_UP };

/* A copy, or the place for one, on a host. */
struct place {
	/* on its disk */
	bool exists;
	uint64_t whole;
	/* the program that writes it, while a guest has it */
	enum front front;
	uint64_t vm, waiting; /* the QEMU; the write that waits for the other copy */
	uint64_t asked;	      /* the newest VolumeCopy.index for which it has asked for a state */
	uint64_t left;	      /* until the other copy has everything */
	/* what the agent's goals say */
	bool listed, first;
	Gantry__CopyState state;
	uint64_t index, pair;
	struct sim_host *other; /* NULL: there is no other copy */
};
struct sim_copied {
	char name[32];
	uint64_t last, acknowledged;
	struct place at[SIM_HOSTS_MAX + 1];
	/* in the log */
	unsigned host, copy; /* node ids; 0: none */
	bool current;
};
struct sim_copies {
	struct sim_copied *list[64];
	size_t n;
};

static struct sim_copied *copied(struct sim *s, const char *name)
{
	struct sim_copied *v;

	if (!s->copies)
		s->copies = mem_alloc(sizeof(*s->copies));
	for (size_t i = 0; i < s->copies->n; i++)
		if (!strcmp(s->copies->list[i]->name, name))
			return s->copies->list[i];
	if (s->copies->n == sizeof(s->copies->list) / sizeof(*s->copies->list))
		abort();
	v = s->copies->list[s->copies->n++] = mem_alloc(sizeof(*v));
	snprintf(v->name, sizeof(v->name), "%s", name);
	return v;
}

void copies_free(struct sim *s)
{
	for (size_t i = 0; s->copies && i < s->copies->n; i++)
		free(s->copies->list[i]);
	free(s->copies);
}

struct sim_copied *copies_of(struct sim *s, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks; i++)
		if (!strcmp(spec->disks[i]->pool, SIM_COPIES_POOL))
			return copied(s, spec->disks[i]->volume);
	return NULL;
}

int copies_make(struct sim *s, const struct sim_host *h, const char *name, bool deleting)
{
	struct place *p = &copied(s, name)->at[h->id];

	if (!deleting && p->exists)
		return -EEXIST;
	p->exists = !deleting;
	p->whole = 0;
	return 0;
}

/* ---- the set-up ---- */

/* Beside the volume that has the leases. */
bool copies_has(const struct sim *s, unsigned domain)
{
	return s->o.copies && domain % 2;
}

void copies_add_disk(Gantry__DomainSpec *spec, const char *vdev, const char *pool, const char *kind, unsigned no)
{
	Gantry__Disk *disk = PB_NEW(Gantry__Disk, gantry__disk__init);
	char name[32];

	snprintf(name, sizeof(name), "%s%u", kind, no);
	pb_set_string(&disk->vdev, vdev);
	pb_set_string(&disk->pool, pool);
	pb_set_string(&disk->volume, name);
	PB_APPEND(spec, disks, disk);
}

Gantry__Command *copies_wish(unsigned no, Gantry__Command *c)
{
	Gantry__Setting *setting;
	Gantry__Pool *pool;

	if (!no) {
		c->body_case = GANTRY__COMMAND__BODY_POOL_ADD;
		c->pool_add = PB_NEW(Gantry__CmdPoolAdd, gantry__cmd_pool_add__init);
		c->pool_add->pool = pool = PB_NEW(Gantry__Pool, gantry__pool__init);
		pb_set_string(&pool->name, SIM_COPIES_POOL);
		pb_set_string(&pool->target, "/srv/vms2");
		pool->copies = 2;
		return c;
	}
	/* Few hosts are off for longer. */
	c->body_case = GANTRY__COMMAND__BODY_CLUSTER_SET;
	c->cluster_set = PB_NEW(Gantry__CmdClusterSet, gantry__cmd_cluster_set__init);
	setting = PB_NEW(Gantry__Setting, gantry__setting__init);
	setting->key = GANTRY__SETTING_KEY__SETTING_COPIES_REPLACE;
	setting->number = 30;
	PB_APPEND(c->cluster_set, settings, setting);
	return c;
}

/* ---- the checks ---- */

static void check(struct sim *s, const struct sim_copied *v)
{
	unsigned hosts[] = {v->host, v->current ? v->copy : 0};

	for (size_t i = 0; i < 2; i++)
		if (hosts[i] && v->at[hosts[i]].whole < v->acknowledged)
			sim_violation(s, "copies",
				      "write %lu of %s was acknowledged, and the copy on host%u has only %lu",
				      v->acknowledged, v->name, hosts[i], v->at[hosts[i]].whole);
}

void copies_logged(struct sim *s, const Gantry__ClusterModel *m)
{
	for (size_t i = 0; s->copies && i < m->n_volumes; i++) {
		const Gantry__Volume *in_log = m->volumes[i];
		const struct sim_host *host, *copy;
		struct sim_copied *v;

		if (strcmp(in_log->pool, SIM_COPIES_POOL) != 0)
			continue;
		v = copied(s, in_log->name);
		host = sim_host_by_name(s, in_log->host);
		copy = in_log->copy ? sim_host_by_name(s, in_log->copy->host) : NULL;
		v->host = host ? host->id : 0;
		v->copy = copy ? copy->id : 0;
		v->current = copy && in_log->copy->state == STATE_OF_COPY(CURRENT);
		check(s, v);
	}
}

void copies_settled(struct sim *s, const Gantry__ClusterModel *m)
{
	for (size_t i = 0; s->copies && i < m->n_domains; i++) {
		const struct sim_copied *v = copies_of(s, m->domains[i]->spec);

		if (v && m->domains[i]->state == GANTRY__DOMAIN_STATE__DOMAIN_STATE_RUNNING && v->copy && !v->current)
			sim_violation(s, "copies",
				      "%s runs on %s, and the other copy of %s is old long after the last fault",
				      m->domains[i]->spec->name, m->domains[i]->host, v->name);
	}
}

/* ---- the program beside QEMU ---- */

static bool reaches(const struct sim *s, const struct sim_copied *v, const struct sim_host *h)
{
	const struct sim_host *other = v->at[h->id].other;
	const struct place *there = other ? &v->at[other->id] : NULL;

	/* It receives only from the host that its own goals name. */
	return there && there->exists && other->powered && !other->frozen && there->listed && !there->first &&
	       there->other == h && net_reaches(s, h, other) && net_reaches(s, other, h);
}

static void store(const struct sim_copied *v, struct place *p, uint64_t write)
{
	/* What was missing is still missing. */
	if (p->whole >= v->acknowledged)
		p->whole = write;
}

static void acknowledge(struct sim *s, struct sim_copied *v, uint64_t write)
{
	v->acknowledged = write;
	check(s, v);
}

static void set_front(struct sim *s, const struct sim_copied *v, const struct sim_host *h, struct place *p,
		      enum front to)
{
	static const char *const words[] = {"ends", "writes both copies", "waits for the other copy", "continues alone",
					    "sends what the other copy lacks"};

	if (p->front != to)
		sim_trace(s, "%s: %s: %s", h->name, v->name, words[to]);
	p->front = to;
}

static void lose(struct sim *s, const struct sim_copied *v, const struct sim_host *h, struct place *p)
{
	p->waiting = v->last;
	p->asked = p->asked < p->index ? p->index : p->asked;
	set_front(s, v, h, p, FRONT_LOST);
}

/* The log calls the other copy old, in answer to what was asked last. */
static bool may_go_alone(const struct place *p)
{
	if (MUTANT(copy_alone_unasked) || !p->other)
		return true;
	return p->state != STATE_OF_COPY(CURRENT) && (p->index > p->asked || MUTANT(copy_alone_by_old_word));
}

static void catch_up(struct sim *s, struct sim_copied *v, const struct sim_host *h, struct place *p)
{
	if (p->left-- && !MUTANT(copy_equal_too_early))
		return;
	if (!MUTANT(copy_equal_too_early))
		v->at[p->other->id].whole = p->whole;
	set_front(s, v, h, p, FRONT_TOGETHER);
}

static void wait_on(struct sim *s, struct sim_copied *v, const struct sim_host *h, struct place *p, bool reached)
{
	if (may_go_alone(p))
		set_front(s, v, h, p, FRONT_ALONE);
	else if (reached)
		set_front(s, v, h, p, FRONT_TOGETHER);
	else
		return;
	if (p->front == FRONT_TOGETHER)
		store(v, &v->at[p->other->id], p->waiting);
	acknowledge(s, v, p->waiting);
}

static void step(struct sim *s, struct sim_copied *v, const struct sim_host *h, bool writes)
{
	struct place *p = &v->at[h->id];
	bool reached = reaches(s, v, h);

	if (p->front == FRONT_LOST) {
		wait_on(s, v, h, p, reached);
		return;
	}
	if (p->front == FRONT_ALONE && reached && p->state != STATE_OF_COPY(NEW)) {
		p->left = sim_random(s, CATCH_UP_STEPS);
		set_front(s, v, h, p, FRONT_CATCHING_UP);
	} else if (p->front == FRONT_CATCHING_UP && !reached) {
		set_front(s, v, h, p, FRONT_ALONE);
	}
	if (p->front == FRONT_CATCHING_UP)
		catch_up(s, v, h, p);
	if (!writes)
		return;
	store(v, p, ++v->last);
	if (p->front == FRONT_TOGETHER && !reached && !MUTANT(copy_ack_one)) {
		lose(s, v, h, p);
		return;
	}
	if (p->front != FRONT_ALONE && reached)
		store(v, &v->at[p->other->id], v->last);
	acknowledge(s, v, v->last);
}

static void works(struct sim *s, struct sim_host *h, uint64_t serial, void *data)
{
	struct sim_copied *v = data;
	const struct sim_vm *vm = vm_find(h, serial);

	if (v->at[h->id].vm != serial)
		return;
	if (!vm) {
		set_front(s, v, h, &v->at[h->id], FRONT_NONE);
		return;
	}
	step(s, v, h, vm->q.phase == QEMU_RUNNING);
	sim_after(s, WRITES_EVERY_US, h, LIFE_POWER, works, serial, v, NULL);
}

void copies_guest_is_here(struct sim *s, const struct sim_vm *vm)
{
	struct sim_copied *v = vm->shape.copied;
	struct sim_host *h = vm->q.host;
	struct place *p = v ? &v->at[h->id] : NULL;

	if (!v)
		return;
	if (p->vm == vm->q.serial && p->front != FRONT_NONE)
		return;
	p->vm = vm->q.serial;
	p->front = FRONT_NONE;
	if (!p->other || p->state != STATE_OF_COPY(CURRENT))
		set_front(s, v, h, p, FRONT_ALONE);
	else
		set_front(s, v, h, p, FRONT_TOGETHER);
	sim_after(s, WRITES_EVERY_US, h, LIFE_POWER, works, p->vm, v, NULL);
}

void copies_guest_runs(struct sim *s, const struct sim_vm *vm)
{
	const struct sim_copied *v = vm->shape.copied;
	const struct sim_host *h = vm->q.host;
	const struct place *p = v ? &v->at[h->id] : NULL;

	if (p && (!p->exists || p->whole < v->acknowledged))
		sim_violation(s, "old-copy", "%s runs on %s, whose copy of %s has write %lu; %lu was acknowledged",
			      vm->q.name, h->name, v->name, p->whole, v->acknowledged);
	copies_guest_is_here(s, vm);
}

/* ---- the agent ---- */

/* The program is started again, and knows nothing about the new copy. Only its own word makes that current. */
static void begin_pair(struct sim *s, struct sim_copied *v, const struct sim_host *h, struct place *p)
{
	bool waits = p->front == FRONT_LOST;

	if (!p->first || p->front == FRONT_NONE || p->state == STATE_OF_COPY(CURRENT))
		return;
	set_front(s, v, h, p, FRONT_ALONE);
	if (waits)
		acknowledge(s, v, p->waiting);
}

void copies_take_goals(struct sim *s, const struct sim_host *h, const Gantry__AgentGoals *goals)
{
	for (size_t i = 0; s->copies && i < s->copies->n; i++)
		s->copies->list[i]->at[h->id].listed = false;
	for (size_t i = 0; i < goals->n_copies; i++) {
		const Gantry__Volume *goal = goals->copies[i];
		struct place *p = &copied(s, goal->name)->at[h->id];

		p->listed = true;
		p->first = !strcmp(goal->host, h->name);
		p->state = goal->copy ? goal->copy->state : STATE_OF_COPY(NEW);
		p->index = goal->copy ? goal->copy->index : 0;
		p->other = !goal->copy ? NULL : sim_host_by_name(s, p->first ? goal->copy->host : goal->host);
		if (goal->copy && goal->copy->id != p->pair && p->pair)
			begin_pair(s, copied(s, goal->name), h, p);
		p->pair = goal->copy ? goal->copy->id : p->pair;
	}
}

void copies_report(struct sim *s, const struct sim_host *h, Gantry__AgentReport *report)
{
	for (size_t i = 0; s->copies && i < s->copies->n; i++) {
		struct sim_copied *v = s->copies->list[i];
		struct place *p = &v->at[h->id];
		bool equal = p->front == FRONT_TOGETHER && p->state == STATE_OF_COPY(OLD);
		Gantry__CopyReport *r;

		if (!p->first || !p->index || !vm_find(h, p->vm) || (!equal && p->front != FRONT_LOST))
			continue;
		r = PB_NEW(Gantry__CopyReport, gantry__copy_report__init);
		pb_set_string(&r->pool, SIM_COPIES_POOL);
		pb_set_string(&r->volume, v->name);
		r->state = equal ? STATE_OF_COPY(CURRENT) : STATE_OF_COPY(OLD);
		r->index = p->index;
		if (equal)
			p->asked = p->index;
		PB_APPEND(report, copies, r);
	}
}
