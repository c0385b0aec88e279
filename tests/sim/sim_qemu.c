/* QEMU processes and their guests: what they do by themselves, and what they answer. */
#include <stdio.h>
#include <stdlib.h>

#include "tests/sim/sim_agent_internal.h"

#define EVENT_TAKES_US 200 /* from QEMU to the agent, and answers too: one socket, in order */
#define START_FAILS 0.002
#define GIVES_UP 0.01 /* a migration that QEMU declares failed by itself */
#define STREAM_POLL_US (100 * MS)
#define COPY_STEP_US SECOND

struct vm_call {
	enum vm_command command;
	uint64_t waited_us, life;
}; /* life: of the agent that asked */
struct vm_reply {
	enum vm_command command;
	int rc;
	bool running;
};

struct sim_vm *vm_from_qemu(const struct sim_qemu *q)
{
	return (struct sim_vm *)q;
}

struct sim_qemu *qemu_first(const struct sim_host *h)
{
	return h->agent && h->agent->vms ? &h->agent->vms->q : NULL;
}

struct sim_vm *vm_find(const struct sim_host *h, uint64_t serial)
{
	for (struct sim_qemu *q = qemu_first(h); q && serial; q = q->next)
		if (q->serial == serial)
			return vm_from_qemu(q);
	return NULL;
}

static uint64_t vm_event_hash(uint64_t kind, const struct sim_vm *vm)
{
	return kind << 56 ^ (uint64_t)vm->q.host->id << 48 ^ vm->q.generation << 32 ^ vm->shape.key ^
	       vm->q.serial << 20;
}

/* ---- to the agent ---- */

static void on_event(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct sim_domain *d;

	AGENT_EVENT(on_event);
	d = domain_of_vm(h->agent, arg >> 8);
	if (d && d->qmp_ready && !d->vm_dead)
		domain_vm_event(s, d, (enum vm_event)(arg & 0xff));
}

static void emit_vm_event(struct sim *s, const struct sim_vm *vm, enum vm_event event)
{
	if (agent_is_running(vm->q.host))
		agent_schedule(s, vm->q.host->agent, EVENT_TAKES_US, on_event, vm->q.serial << 8 | event, NULL);
}

static void on_ready(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct sim_domain *d;

	AGENT_EVENT(on_ready);
	d = domain_of_vm(h->agent, arg);
	if (d && !d->vm_dead && !d->qmp_ready) {
		d->qmp_ready = true;
		domain_vm_ready(s, d);
	}
}

static void on_exit_seen(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct sim_domain *d;

	AGENT_EVENT(on_exit_seen);
	d = domain_of_vm(h->agent, arg);
	if (d && !d->vm_dead)
		domain_vm_exited(s, d);
}

static void on_reply(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct vm_reply *reply = p;
	struct sim_domain *d;

	AGENT_EVENT(on_reply);
	d = domain_of_vm(h->agent, arg);
	if (d && !d->vm_dead)
		domain_replied(s, d, reply->command, reply->rc, reply->running);
	free(reply);
}

/* ---- what the guest does ---- */

static void resume_vcpus(struct sim *s, struct sim_vm *vm)
{
	bool opens = !vm->open_rw;

	vm->open_rw = vm->has_run = true;
	vm->q.phase = QEMU_RUNNING;
	sim_hash(s, vm_event_hash(1, vm));
	sim_trace(s, "%s: QEMU of %s (generation %llu) runs", vm->q.host->name, vm->q.name,
		  (unsigned long long)vm->q.generation);
	if (opens)
		check_single_writer(s, &vm->q);
	check_vcpus_run(s, &vm->q);
	replicas_guest_runs(s, vm);
	async_replicas_guest_runs(s, vm);
}

static void pause_vcpus(struct sim *s, struct sim_vm *vm, const char *why)
{
	vm->q.phase = QEMU_PAUSED;
	sim_hash(s, vm_event_hash(2, vm));
	sim_trace(s, "%s: QEMU of %s (generation %llu) is paused: %s", vm->q.host->name, vm->q.name,
		  (unsigned long long)vm->q.generation, why);
	emit_vm_event(s, vm, EVENT_STOP);
}

static void terminate_vm(struct sim *s, struct sim_vm *vm, const char *how)
{
	struct sim_host *h = vm->q.host;
	struct sim_vm **p = &h->agent->vms;

	vm->q.phase = QEMU_DEAD;
	sim_hash(s, vm_event_hash(3, vm));
	sim_trace(s, "%s: QEMU of %s (generation %llu) ends: %s", h->name, vm->q.name,
		  (unsigned long long)vm->q.generation, how);
	if (agent_is_running(h))
		agent_schedule(s, h->agent, 3 * EVENT_TAKES_US, on_exit_seen, vm->q.serial, NULL);
	while (*p != vm)
		p = (struct sim_vm **)&(*p)->q.next;
	*p = (struct sim_vm *)vm->q.next;
	free(vm);
}

/* ---- beginning and end of a process ---- */

static void on_vm_started(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct sim_vm *vm = vm_find(h, arg);

	if (!vm)
		return;
	/* Every second one that waits for a page waits with the lock that a new QMP session needs. */
	if (vm->missing && vm->q.phase == QEMU_RUNNING && vm->locks_up) {
		sim_schedule(s, SECOND, h, LIFE_POWER, on_vm_started, arg, NULL, NULL);
		return;
	}
	if (s->now_us < vm->replies_from_us) {
		sim_schedule(s, vm->replies_from_us - s->now_us, h, LIFE_POWER, on_vm_started, arg, NULL, NULL);
		return;
	}
	if (vm->q.phase == QEMU_STARTING)
		vm->q.phase = vm->incoming ? QEMU_INCOMING : QEMU_PAUSED;
	if (agent_is_running(h))
		agent_schedule(s, h->agent, EVENT_TAKES_US, on_ready, arg, NULL);
}

static void on_exit_due(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct sim_vm *vm = vm_find(h, arg);

	if (vm)
		terminate_vm(s, vm, p);
}

/* `how` is static. */
static void schedule_exit(struct sim *s, struct sim_vm *vm, uint64_t us, const char *how)
{
	vm->dying = true;
	sim_schedule(s, us, vm->q.host, LIFE_POWER, on_exit_due, vm->q.serial, (void *)how, NULL);
}

uint64_t vm_start(struct sim *s, struct sim_host *h, const struct sim_shape *shape, uint64_t generation, bool incoming,
		  uint64_t task_id)
{
	struct sim_vm *vm = mem_alloc(sizeof(*vm)), **end = &h->agent->vms;
	struct sim_rng rng = sim_rng_split(sim_rng(s, RNG_QEMU, h->id));
	uint64_t takes = sim_random_between(&rng, 30 * MS, 300 * MS), serial;

	vm->q.host = h;
	vm->q.serial = serial = ++s->seq;
	memcpy(vm->q.uuid, shape->uuid, sizeof(vm->q.uuid));
	memcpy(vm->q.name, shape->name, sizeof(vm->q.name));
	vm->q.generation = generation;
	vm->q.task_id = incoming ? task_id : 0;
	vm->q.phase = QEMU_STARTING;
	vm->q.started_us = vm->booted_us = s->now_us;
	vm->shape = *shape;
	vm->incoming = incoming;
	vm->rng = sim_rng_split(&rng);
	vm->locks_up = sim_chance(&rng, 0.5);
	vm->open_rw = !incoming; /* a destination QEMU opens its images when it is told to run */
	while (*end)
		end = (struct sim_vm **)&(*end)->q.next;
	*end = vm;
	s->r->starts += !incoming;
	sim_hash(s, vm_event_hash(4, vm));
	sim_trace(s, "%s: QEMU of %s is started for generation %llu%s", h->name, vm->q.name,
		  (unsigned long long)generation, incoming ? ", to receive it" : "");
	check_started(s, &vm->q);
	if (vm->open_rw)
		check_single_writer(s, &vm->q);
	if (s->now_us < h->agent->starts_fail_until || (!s->quiet && sim_chance(&rng, START_FAILS)))
		schedule_exit(s, vm, takes, "it cannot start");
	else
		sim_schedule(s, takes, h, LIFE_POWER, on_vm_started, serial, NULL, NULL);
	return serial;
}

void vm_adopt(struct sim *s, struct sim_vm *vm)
{
	sim_schedule(s, sim_random_between(&vm->rng, 5 * MS, 50 * MS), vm->q.host, LIFE_POWER, on_vm_started,
		     vm->q.serial, NULL, NULL);
}

void vm_kill(struct sim *s, struct sim_vm *vm)
{
	check_guest_stop_harm(s, vm, "killed");
	vm_crash(s, vm);
}

void vm_crash(struct sim *s, struct sim_vm *vm)
{
	/* Mostly at once; what is on its way to a slow disk holds it up. */
	schedule_exit(s, vm,
		      sim_chance(&vm->rng, 0.95) ? sim_random_between(&vm->rng, 500, 20 * MS)
						 : sim_random_between(&vm->rng, 20 * MS, 500 * MS),
		      "killed");
}

void vm_mark_complete(struct sim *s, struct sim_vm *vm)
{
	vm->q.phase = QEMU_COMPLETE;
	sim_trace(s, "%s: the destination QEMU of %s (generation %llu) is complete", vm->q.host->name, vm->q.name,
		  (unsigned long long)vm->q.generation);
	check_destination_complete(s, vm);
}

void vm_mark_activated(struct sim *s, struct sim_vm *vm)
{
	vm->activated = true;
	if (vm->q.phase != QEMU_RUNNING)
		vm->q.phase = QEMU_PAUSED;
}

void vm_abort_incoming(struct sim *s, struct sim_host *h)
{
	for (struct sim_qemu *q = qemu_first(h); q; q = q->next)
		if ((q->phase == QEMU_INCOMING || (q->phase == QEMU_STARTING && vm_from_qemu(q)->incoming)) &&
		    !vm_from_qemu(q)->image_whole)
			schedule_exit(s, vm_from_qemu(q), sim_random_between(&vm_from_qemu(q)->rng, 1 * MS, 50 * MS),
				      "the stream of its migration has ended");
}

void vm_all_lost(struct sim *s, struct sim_host *h)
{
	while (h->agent->vms) {
		struct sim_vm *vm = h->agent->vms;

		h->agent->vms = (struct sim_vm *)vm->q.next;
		free(vm);
	}
}

/* ---- the stream of a migration ---- */

static void stream_event(struct sim *s, struct sim_host *h, uint64_t arg, void *p);

static void schedule_stream_poll(struct sim *s, struct sim_vm *vm, uint64_t us)
{
	sim_schedule(s, us, vm->q.host, LIFE_POWER, stream_event, vm->q.serial << 8 | (vm->stream_no & 0xff), NULL,
		     NULL);
}

/* QEMU alone: the migration failed, the guest goes on here. */
static void fail_migration(struct sim *s, struct sim_vm *vm)
{
	bool held = vm->stream >= STREAM_PRESWITCH;

	sim_trace(s, "%s: QEMU of %s gives its migration up by itself", vm->q.host->name, vm->q.name);
	vm->stream = STREAM_NONE;
	vm->stream_no++;
	if (held && !vm->paused_before) {
		resume_vcpus(s, vm);
		emit_vm_event(s, vm, EVENT_RESUME);
	}
	emit_vm_event(s, vm, EVENT_MIGRATION_FAILED);
}

static void stream_step(struct sim *s, struct sim_vm *vm)
{
	struct sim_vm *destination = NULL;
	bool moves = migration_stream_is_flowing(s, vm, &destination);

	if (!moves) {
		/* Stalled, for ever unless somebody cancels. What little is left may fit into the buffers. */
		if (vm->stream == STREAM_ACTIVE && vm->copy_left_us <= COPY_STEP_US && sim_chance(&vm->rng, 0.002)) {
			vm->stream = STREAM_PRESWITCH;
			if (vm->q.phase == QEMU_RUNNING)
				pause_vcpus(s, vm, "the stream of its migration is stalled");
			return;
		}
		schedule_stream_poll(s, vm, STREAM_POLL_US);
		return;
	}
	if (vm->stream == STREAM_ACTIVE && vm->copy_left_us > COPY_STEP_US && !vm->post_copy) {
		vm->copy_left_us -= COPY_STEP_US;
		migration_note_progress(s, vm);
		schedule_stream_poll(s, vm, COPY_STEP_US);
	} else if (!s->quiet && sim_chance(&vm->rng, GIVES_UP)) {
		fail_migration(s, vm);
	} else if (vm->stream == STREAM_ACTIVE) {
		vm->stream = STREAM_PRESWITCH;
		if (vm->q.phase == QEMU_RUNNING)
			pause_vcpus(s, vm, "pre-switchover");
		emit_vm_event(s, vm, EVENT_PRESWITCH);
	} else if (vm->stream == STREAM_DEVICE && destination) {
		destination->image_whole = true;
		destination->booted_us = vm->booted_us;
		destination->missing = vm->post_copy;
		vm->stream = vm->post_copy ? STREAM_SERVING : STREAM_SENT;
		emit_vm_event(s, vm, EVENT_SENT);
		if (vm->post_copy)
			schedule_stream_poll(s, vm, STREAM_POLL_US);
	}
}

/* The guest may go on elsewhere, and its memory follows. A broken connection ends nothing here: the engines mend it. */
static void stream_serve_post_copy(struct sim *s, struct sim_vm *vm)
{
	struct sim_vm *destination = post_copy_destination(s, vm);

	if (!destination || vm->left_us > STREAM_POLL_US) {
		vm->left_us -= destination ? STREAM_POLL_US : 0;
		schedule_stream_poll(s, vm, STREAM_POLL_US);
		return;
	}
	destination->missing = false;
	vm->stream = STREAM_SENT;
	sim_trace(s, "%s: all memory of %s is on %s now", vm->q.host->name, vm->q.name, destination->q.host->name);
}

static void stream_event(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct sim_vm *vm = vm_find(h, arg >> 8);

	if (!vm || (vm->stream_no & 0xff) != (arg & 0xff) || vm->dying)
		return;
	if (vm->stream != STREAM_ACTIVE && vm->stream != STREAM_DEVICE && vm->stream != STREAM_SERVING)
		return;
	if (s->now_us < vm->replies_from_us)
		schedule_stream_poll(s, vm, STREAM_POLL_US);
	else if (vm->stream == STREAM_SERVING)
		stream_serve_post_copy(s, vm);
	else
		stream_step(s, vm);
}

static int stream_begin(struct sim *s, struct sim_vm *vm)
{
	uint64_t total = sim_chance(&vm->rng, 0.7) ? sim_random_between(&vm->rng, 200 * MS, 3 * SECOND)
						   : sim_random_between(&vm->rng, 3 * SECOND, 20 * SECOND);

	if (vm->stream != STREAM_NONE)
		return -1;
	vm->paused_before = vm->q.phase == QEMU_PAUSED;
	vm->post_copy = false;
	vm->copy_left_us = sim_copy_us(s, vm->shape.memory_bytes);
	vm->stream = STREAM_ACTIVE;
	vm->stream_no++;
	schedule_stream_poll(s, vm, total);
	return 0;
}

static int stream_continue(struct sim *s, struct sim_vm *vm)
{
	if (vm->stream != STREAM_PRESWITCH)
		return -1;
	vm->stream = STREAM_DEVICE;
	vm->open_rw = false; /* given up before the last bytes go out: the other side may open them then */
	schedule_stream_poll(s, vm, sim_random_between(&vm->rng, 5 * MS, 300 * MS));
	return 0;
}

/* migrate_cancel, yank or the cut of its socket: QEMU resumes by itself; after `completed` it is told to. */
static void stream_cancelled(struct sim *s, struct sim_vm *vm, bool rescue)
{
	bool held = vm->stream >= STREAM_PRESWITCH || (rescue && vm->q.phase == QEMU_PAUSED);

	if (vm->stream == STREAM_NONE && !rescue)
		return;
	vm->stream = STREAM_NONE;
	vm->stream_no++;
	if (held && !vm->paused_before) {
		resume_vcpus(s, vm);
		emit_vm_event(s, vm, EVENT_RESUME);
	}
}

/* ---- commands ---- */

static int handle_cont(struct sim *s, struct sim_vm *vm)
{
	if (vm->incoming && !vm->image_whole)
		return -1;
	if (vm->q.phase != QEMU_RUNNING) {
		resume_vcpus(s, vm);
		emit_vm_event(s, vm, EVENT_RESUME);
	}
	return 0;
}

static void on_guest_powerdown(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct sim_vm *vm = vm_find(h, arg);

	/* One that waits for a page hears nothing. */
	if (!vm || vm->q.phase != QEMU_RUNNING || vm->dying || (vm->missing && !post_copy_is_receiving(s, vm)))
		return;
	sim_trace(s, "%s: the guest %s shuts down", h->name, vm->q.name);
	check_guest_stop_harm(s, vm, "shut down");
	emit_vm_event(s, vm, EVENT_SHUTDOWN);
	schedule_exit(s, vm, sim_random_between(&vm->rng, 5 * MS, 50 * MS), "its guest has shut down");
}

static int execute_command(struct sim *s, struct sim_vm *vm, enum vm_command command)
{
	switch (command) {
	case VM_CONT:
		return handle_cont(s, vm);
	case VM_STOP:
	case VM_RESTOP:
		if (vm->q.phase == QEMU_RUNNING)
			pause_vcpus(s, vm, "told to");
		return 0;
	case VM_POWERDOWN:
		/* A guest that is busy does not hear it the first time. */
		if (vm->q.phase == QEMU_RUNNING && sim_chance(&vm->rng, 0.9))
			sim_schedule(s,
				     sim_random_between(&vm->rng, 500 * MS, 8 * SECOND) +
					     sim_copy_us(s, vm->shape.memory_bytes) / 2,
				     vm->q.host, LIFE_POWER, on_guest_powerdown, vm->q.serial, NULL, NULL);
		return 0;
	case VM_QUIT:
		check_guest_stop_harm(s, vm, "told to quit");
		schedule_exit(s, vm,
			      sim_chance(&vm->rng, 0.9) ? sim_random_between(&vm->rng, 2 * MS, 200 * MS)
							: sim_random_between(&vm->rng, 200 * MS, 5 * SECOND),
			      "told to quit");
		return 0;
	case VM_MIGRATE:
		return stream_begin(s, vm);
	case VM_POST_COPY:
		vm->post_copy = vm->stream == STREAM_ACTIVE;
		vm->left_us = sim_chance(&vm->rng, 0.7) ? sim_random_between(&vm->rng, 100 * MS, 5 * SECOND)
							: sim_random_between(&vm->rng, 5 * SECOND, 40 * SECOND);
		vm->left_us += vm->copy_left_us;
		return 0;
	case VM_CONTINUE:
		return stream_continue(s, vm);
	case VM_CANCEL:
	case VM_RESCUE:
		stream_cancelled(s, vm, command == VM_RESCUE);
		return 0;
	case VM_VERIFY:
		return vm->image_whole ? 0 : -1;
	case VM_FETCHED:
		return vm->missing ? -1 : 0;
	default:
		return 0;
	}
}

static void on_command(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct sim_vm *vm = vm_find(h, arg);
	struct vm_call *call = p;
	struct vm_reply *reply;
	int rc = -1;

	/* One that is dead answers by its death. */
	if (!vm) {
		free(call);
		return;
	}
	bool late = call->command == VM_RESCUE && call->waited_us >= LIMIT_ROLLBACK_SILENT_MS * MS;
	if (s->now_us < vm->replies_from_us && !late) {
		uint64_t wait = vm->replies_from_us - s->now_us;

		wait = call->command == VM_RESCUE && wait > SECOND ? SECOND : wait;
		call->waited_us += wait;
		sim_schedule(s, wait, h, LIFE_POWER, on_command, arg, call, free);
		return;
	}
	if (!late)
		rc = execute_command(s, vm, call->command);
	if (agent_is_running(h) && h->life[LIFE_AGENT] == call->life) {
		reply = mem_alloc(sizeof(*reply));
		*reply = (struct vm_reply){call->command, rc, vm->q.phase == QEMU_RUNNING};
		agent_schedule(s, h->agent, EVENT_TAKES_US, on_reply, arg, reply);
	}
	free(call);
}

void vm_send_command(struct sim *s, struct sim_host *h, uint64_t serial, enum vm_command command)
{
	struct vm_call *call = mem_alloc(sizeof(*call));
	uint64_t takes = command == VM_RESCUE ? sim_random_between(sim_rng(s, RNG_QMP, h->id), 5 * MS, 400 * MS)
					      : sim_random_between(sim_rng(s, RNG_QMP, h->id), 200, 3 * MS);

	*call = (struct vm_call){command, 0, h->life[LIFE_AGENT]};
	sim_schedule(s, takes, h, LIFE_POWER, on_command, serial, call, free);
}

/* ---- faults ---- */

/* The n-th of those that do something just now, counted from this host on; NULL: there are not so many. */
static struct sim_vm *nth_vm(struct sim *s, const struct sim_host *from, uint64_t n)
{
	for (unsigned k = 0; k < s->o.hosts; k++) {
		unsigned i = 1 + (from->id - 1 + k) % s->o.hosts;

		if (s->host[i].frozen)
			continue;
		for (struct sim_qemu *q = qemu_first(&s->host[i]); q; q = q->next)
			if (n-- == 0)
				return vm_from_qemu(q);
	}
	return NULL;
}

static struct sim_vm *any_vm(struct sim *s, const struct sim_host *from, uint64_t which)
{
	uint64_t n = 0;

	while (nth_vm(s, from, n))
		n++;
	return n ? nth_vm(s, from, which % n) : NULL;
}

bool qemu_fault_crash(struct sim *s, const struct sim_host *from, uint64_t which)
{
	struct sim_vm *vm = any_vm(s, from, which);

	if (vm)
		terminate_vm(s, vm, "it crashed");
	return vm != NULL;
}

static void on_hang_ended(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct sim_vm *vm = vm_find(h, arg);

	if (!vm || s->now_us < vm->replies_from_us)
		return;
	vm->q.hung = false;
	sim_trace(s, "%s: QEMU of %s answers again", h->name, vm->q.name);
}

bool qemu_fault_hang(struct sim *s, const struct sim_host *from, uint64_t which, uint64_t for_us)
{
	struct sim_vm *vm = any_vm(s, from, which);

	if (!vm)
		return false;
	vm->q.hung = true;
	/* A second hang must not shorten the first: later commands would overtake those that wait for its end. */
	if (vm->replies_from_us < s->now_us + for_us)
		vm->replies_from_us = s->now_us + for_us;
	sim_trace(s, "%s: QEMU of %s hangs", vm->q.host->name, vm->q.name);
	sim_schedule(s, vm->replies_from_us - s->now_us, vm->q.host, LIFE_POWER, on_hang_ended, vm->q.serial, NULL,
		     NULL);
	return true;
}

void qemu_fault_starts_fail(struct sim *s, struct sim_host *h, uint64_t for_us)
{
	if (h->agent)
		h->agent->starts_fail_until = s->now_us + for_us;
	if (for_us)
		sim_trace(s, "%s: no QEMU can start for %llu s", h->name, (unsigned long long)(for_us / SECOND));
}

bool qemu_stop_guest(struct sim *s, const char *uuid, bool panic)
{
	for (unsigned i = 1; i <= s->o.hosts; i++) {
		if (s->host[i].frozen)
			continue;
		for (struct sim_qemu *q = qemu_first(&s->host[i]); q; q = q->next) {
			if (q->phase != QEMU_RUNNING || vm_from_qemu(q)->dying || strcmp(q->uuid, uuid) != 0)
				continue;
			sim_trace(s, "%s: the guest %s %s", q->host->name, q->name, panic ? "panics" : "powers off");
			emit_vm_event(s, vm_from_qemu(q), panic ? EVENT_PANIC : EVENT_SHUTDOWN);
			schedule_exit(s, vm_from_qemu(q), sim_random_between(&vm_from_qemu(q)->rng, 5 * MS, 50 * MS),
				      panic ? "its guest has panicked" : "its guest has powered off");
			return true;
		}
	}
	return false;
}

void qemu_stop_random_guest(struct sim *s, struct sim_rng *rng, const Gantry__ClusterModel *m)
{
	const Gantry__Domain *d = m->domains[sim_random(rng, m->n_domains)];

	qemu_stop_guest(s, d->spec->uuid, sim_chance(rng, 0.5));
}
