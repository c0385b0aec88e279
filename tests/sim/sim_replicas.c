/* Volumes that are on two hosts (--replicas). The shipped code decides: the model, the agent's rule
 * (agent/core/replica_rule.c), and the core of each gantry-replica (storage/replica/core.c). Simulated are the images,
 * the processes around the cores, their connection, and a guest that reads and writes all the time.
 *
 * A volume has a few blocks, one in each part of the map. A write is durable, and puts the next number into its block,
 * so a smaller number is an older content. Checked are:
 *
 *   old-replica     no guest starts with a replica that lacks an acknowledged write, or reads from one
 *   replicas        a replica that the log calls current has the data */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "agent/core/replica_rule.h"
#include "lib/base/cleanup.h"
#include "lib/base/mutant.h"
#include "lib/cluster/sync_replica.h"
#include "storage/replica/core.h"
#include "tests/sim/sim_agent_internal.h"

#define SECONDARY(x) GANTRY__SECONDARY_STATE__SECONDARY_STATE_##x
#define REPLICA(x) GANTRY__REPLICA_STATE__REPLICA_STATE_##x
#define BLOCKS 8 /* their map is one byte */
#define STEP_US (100 * MS)
#define STEPS_PER_TICK 10
#define SILENT_US (5 * SECOND) /* until the other side is lost */
#define RESYNC_STEPS 8	       /* that the comparison of a part takes, on average */
#define SNAPSHOT_TICKS 20      /* between two states to which an image can be rolled back */
#define QUEUE 64

struct image {
	bool exists;
	uint64_t generation; /* in its superblock; 0: it has none */
	uint64_t block[BLOCKS];
};

/* On the system disk. */
struct map {
	bool exists;
	uint64_t pair;
	struct generation_witness witness;
	uint8_t bits;
};

struct queue {
	struct request *list[QUEUE];
	unsigned n;
};

/* A gantry-replica, as storage/replica/main_replica.c and link.c run its core. */
struct process {
	struct core *core;     /* NULL: there is no process */
	uint64_t serial, life; /* life: of its host's power */
	uint64_t steps, pair, replica, verify_task;
	uint64_t generation, peer_generation;
	bool written, lost, writes_map;
	const char *disk_error;
	uint8_t next_map;
	struct queue local, remote;
	/* its last order */
	bool serving;
	struct sim_host *other; /* NULL: it has no other side */
	uint64_t domain_generation;
	uint64_t session; /* changes with the order, and ends the connection */
	/* of a primary */
	uint64_t peer_session, heard_us, connect_us; /* peer_session 0: not connected */
	/* of a secondary: its answer */
	bool replied;
	int reply_rc;
	uint64_t reply;
	bool guest_waits;
};

/* A replica, or the place for one, on a host. */
struct place {
	struct sim_replicated *volume;
	struct sim_host *host;
	struct image image;
	struct map map;
	struct image snapshot, next_snapshot;
	bool damaged;	       /* it was replaced or rolled back, and no process has accepted it since */
	struct image original; /* what it was before that */
	bool witnessed;	       /* the log has a generation of it */
	uint64_t promoted_id;  /* of a failed image that was promoted, until a process has accepted it */
	struct process process;
	uint64_t vm; /* the QEMU that ran with it last */
	/* in the agent */
	uint64_t agent_life, start_us;
	Gantry__Volume *goal; /* NULL: none */
	bool other_away, missing;
	const char *error;
	Gantry__CmdReplicaStatus *status;
	struct replica_memory memory;
	struct replica_step step;
};

struct sim_replicated {
	char name[32];
	uint64_t last, acknowledged[BLOCKS];
	struct place at[SIM_HOSTS_MAX + 1];
	/* in the log */
	unsigned primary, secondary; /* node ids; 0: none */
	bool primary_current, secondary_current, intact, diskless;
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
	if (s->replicas->n == ARRAY_SIZE(s->replicas->list))
		abort();
	v = s->replicas->list[s->replicas->n++] = mem_alloc(sizeof(*v));
	snprintf(v->name, sizeof(v->name), "%s", name);
	for (unsigned i = 1; i <= SIM_HOSTS_MAX; i++) {
		v->at[i].volume = v;
		v->at[i].host = &s->host[i];
	}
	return v;
}

static void end_process(struct place *p)
{
	if (p->process.core)
		replica_core_free(p->process.core);
	p->process = (struct process){0};
	p->start_us = 0;
}

static void forget_goal(struct place *p)
{
	gantry__volume__free_unpacked(p->goal, NULL);
	p->goal = NULL;
}

static void forget_agent_state(struct place *p)
{
	gantry__cmd_replica_status__free_unpacked(p->status, NULL);
	p->status = NULL;
	p->error = NULL;
	p->missing = false;
	p->memory = (struct replica_memory){0};
}

void replicas_free(struct sim *s)
{
	for (size_t i = 0; s->replicas && i < s->replicas->n; i++) {
		for (size_t k = 0; k <= SIM_HOSTS_MAX; k++) {
			end_process(&s->replicas->list[i]->at[k]);
			forget_goal(&s->replicas->list[i]->at[k]);
			forget_agent_state(&s->replicas->list[i]->at[k]);
		}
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

	if (!deleting && (p->image.exists || data_disk_fails(h)))
		return p->image.exists ? -EEXIST : -EIO;
	end_process(p);
	p->image = (struct image){.exists = !deleting};
	p->snapshot = p->next_snapshot = (struct image){0};
	p->map = (struct map){0};
	p->damaged = false;
	return 0;
}

/* ---- the checks ---- */

/* Returns a block in which the image lacks an acknowledged write, or -1. */
static int find_old_block(const struct place *p)
{
	for (int b = 0; b < BLOCKS; b++)
		if (p->image.block[b] < p->volume->acknowledged[b])
			return b;
	return -1;
}

static void check_has_data(struct sim *s, const struct place *p, const char *invariant, const char *claim)
{
	int b = find_old_block(p);

	if (b >= 0)
		sim_violation(s, invariant, "the replica of %s on %s %s, but has write %lu in block %d, not %lu",
			      p->volume->name, p->host->name, claim, p->image.block[b], b, p->volume->acknowledged[b]);
}

/* The log cannot know of a damage before the host has looked at the image, and its report has arrived. */
static void check_replicas(struct sim *s, const struct sim_replicated *v, bool settled)
{
	unsigned hosts[] = {v->primary_current ? v->primary : 0, v->secondary_current ? v->secondary : 0};

	for (size_t i = 0; i < ARRAY_SIZE(hosts); i++)
		if (hosts[i] && (settled || !v->at[hosts[i]].damaged))
			check_has_data(s, &v->at[hosts[i]], "replicas", "is called current");
}

/* An administrator has given up what the replica lacks. */
static void accept_loss(const struct place *p)
{
	for (unsigned b = 0; b < BLOCKS; b++)
		if (p->volume->acknowledged[b] > p->image.block[b])
			p->volume->acknowledged[b] = p->image.block[b];
}

static void read_volume_from_log(struct sim *s, struct sim_replicated *v, const Gantry__Volume *in_log)
{
	const Gantry__ReplicaSet *set = sync_replica_set(in_log);
	const struct sim_host *primary = sim_host_by_name(s, in_log->host),
			      *secondary = in_log->replica ? sim_host_by_name(s, in_log->replica->host) : NULL;

	v->primary = primary ? primary->id : 0;
	v->secondary = secondary ? secondary->id : 0;
	v->primary_current = !*set->primary->fault;
	v->secondary_current = sync_replica_secondary_is_usable(in_log);
	v->intact = secondary && in_log->replica->intact;
	v->diskless = set->diskless;
	v->at[v->primary].witnessed = set->primary->generation;
	v->at[v->secondary].witnessed = set->secondary->generation;
}

void replicas_check_committed(struct sim *s, const Gantry__ClusterModel *m, const Gantry__Command *done)
{
	for (size_t i = 0; s->replicas && i < m->n_volumes; i++) {
		uint64_t id = sync_replica_set(m->volumes[i])->primary->id;
		struct sim_replicated *v;

		if (strcmp(m->volumes[i]->pool, SIM_REPLICAS_POOL) != 0)
			continue;
		v = get_replicated_volume(s, m->volumes[i]->name);
		read_volume_from_log(s, v, m->volumes[i]);
		if (done && done->body_case == GANTRY__COMMAND__BODY_VOLUME_PROMOTE &&
		    !strcmp(done->volume_promote->name, v->name)) {
			accept_loss(&v->at[v->primary]);
			if (id == m->applied_index)
				v->at[v->primary].promoted_id = id;
		}
		check_replicas(s, v, false);
	}
}

void replicas_check_converged(struct sim *s, const Gantry__ClusterModel *m)
{
	for (size_t i = 0; s->replicas && i < m->n_domains; i++) {
		const Gantry__Domain *d = m->domains[i];
		const struct sim_replicated *v = replicas_of(s, d->spec);

		if (!v)
			continue;
		check_replicas(s, v, true);
		/* The domain has to leave its host before that replica is rebuilt. */
		if (v->diskless && (!sim_has_capacity(m, d, s->host[v->secondary].name) || rule_blocks_start(m, d)))
			continue;
		if (!v->primary_current || (v->secondary && !v->secondary_current))
			sim_violation(s, "liveness", "the %s replica of %s is not current long after the last fault",
				      v->primary_current ? "secondary" : "primary", v->name);
	}
}

/* ---- gantry-replica: what its core asks for ---- */

static bool is_alive(const struct place *p)
{
	return p->process.core && p->host->powered && p->process.life == p->host->life[LIFE_POWER];
}

static Gantry__ReplicaState process_state(const struct process *r)
{
	static const Gantry__ReplicaState states[] = {
		[CORE_NEW] = REPLICA(NEW),	     [CORE_LOST] = REPLICA(LOST),
		[CORE_STANDALONE] = REPLICA(ALONE),  [CORE_RESYNCING] = REPLICA(CATCHING_UP),
		[CORE_IN_SYNC] = REPLICA(EQUAL),     [CORE_SECONDARY] = REPLICA(SERVING),
		[CORE_DISKLESS] = REPLICA(DISKLESS), [CORE_FAILED] = REPLICA(FAILED)};

	return states[replica_get_state(r->core)];
}

static bool is_attached(const struct process *r)
{
	return process_state(r) != REPLICA(DISKLESS) && process_state(r) != REPLICA(FAILED);
}

static void queue_push(struct queue *q, struct request *r)
{
	if (q->n == QUEUE)
		abort();
	q->list[q->n++] = r;
}

static struct request *queue_take(struct queue *q, unsigned i)
{
	struct request *r = q->list[i];

	memmove(q->list + i, q->list + i + 1, (--q->n - i) * sizeof(*q->list));
	return r;
}

/* A request's data are the number in its block. */
static uint64_t request_value(const struct request *r)
{
	return (uintptr_t)r->data;
}

static unsigned request_block(const struct request *r)
{
	return (unsigned)(r->offset / PART_BYTES);
}

static void on_local_io(void *data, struct request *r)
{
	queue_push(&((struct place *)data)->process.local, r);
}

static void on_remote_io(void *data, struct request *r)
{
	queue_push(&((struct place *)data)->process.remote, r);
}

static void on_map_write(void *data, const uint8_t *map, size_t from, size_t len)
{
	struct process *r = &((struct place *)data)->process;

	r->next_map = map[0];
	r->writes_map = true;
}

static void on_guest_io_done(struct sim *s, struct place *p, const struct request *r)
{
	struct sim_replicated *v = p->volume;
	uint64_t *acknowledged = &v->acknowledged[request_block(r)];

	p->process.guest_waits = false;
	/* The guest of a host that was wrongly reported as off is not the domain any more. */
	if (r->rc < 0 || p->host->lied_about)
		return;
	if (r->kind == REQUEST_WRITE) {
		*acknowledged = request_value(r);
		check_replicas(s, v, false);
	} else if (request_value(r) < *acknowledged) {
		sim_violation(s, "old-replica", "a guest on %s reads write %lu in block %u of %s, not %lu",
			      p->host->name, request_value(r), request_block(r), v->name, *acknowledged);
	}
}

static void on_io_done(void *data, struct request *r)
{
	struct place *p = data;

	if (r->peer) {
		p->process.replied = true;
		p->process.reply_rc = r->rc;
		p->process.reply = request_value(r);
	} else if (r->client) {
		on_guest_io_done(p->host->sim, p, r);
	}
}

static void on_state_changed(void *data)
{
	static const char *const texts[] = {[REPLICA(NEW)] = "waits for an order",
					    [REPLICA(LOST)] = "waits for the other replica",
					    [REPLICA(ALONE)] = "continues alone",
					    [REPLICA(CATCHING_UP)] = "sends what the other replica lacks",
					    [REPLICA(EQUAL)] = "writes both replicas",
					    [REPLICA(SERVING)] = "is written by the other host",
					    [REPLICA(DISKLESS)] = "uses only the other replica",
					    [REPLICA(FAILED)] = "has no replica"};
	struct place *p = data;
	struct sim *s = p->host->sim;

	if (process_state(&p->process) == REPLICA(CATCHING_UP))
		p->process.disk_error = "";
	sim_trace(s, "%s: %s: %s%s%s", p->host->name, p->volume->name, texts[process_state(&p->process)],
		  *p->process.disk_error ? "; " : "", p->process.disk_error);
	if (agent_is_running(p->host))
		agent_wake(s, p->host->agent);
}

/* ---- gantry-replica: its disk ---- */

static int record_disk_error(struct process *r)
{
	r->disk_error = "its disk fails";
	r->lost = false;
	return -EIO;
}

static int execute_local_io(struct place *p, struct request *r)
{
	if (data_disk_fails(p->host))
		return record_disk_error(&p->process);
	if (r->kind == REQUEST_WRITE) {
		p->image.block[request_block(r)] = request_value(r);
		p->process.written = true;
	} else if (r->kind == REQUEST_READ || r->kind == REQUEST_RESYNC) {
		r->data = (void *)(uintptr_t)p->image.block[request_block(r)];
	}
	return 0;
}

/* The disks take no time: test_replica_core.c tries the orders of their requests. */
static void run_local_io(struct place *p)
{
	struct process *r = &p->process;

	while (r->writes_map || r->local.n) {
		if (r->writes_map) {
			r->writes_map = false;
			p->map.bits = r->next_map;
			replica_on_bitmap_written(r->core, 0);
		} else {
			struct request *io = queue_take(&r->local, 0);

			replica_on_local_io_done(r->core, io, execute_local_io(p, io));
		}
	}
}

/* A snapshot counts once the superblock has noted a later write (simulation.md, "Assumptions"). */
static void take_snapshot(struct place *p)
{
	if (p->next_snapshot.exists && p->next_snapshot.generation < p->image.generation) {
		p->snapshot = p->next_snapshot;
		p->next_snapshot.exists = false;
	}
	if (!p->next_snapshot.exists && p->process.steps / STEPS_PER_TICK % SNAPSHOT_TICKS == 1)
		p->next_snapshot = p->image;
}

static void update_superblock(struct place *p)
{
	struct process *r = &p->process;

	if (data_disk_fails(p->host)) {
		record_disk_error(r);
		replica_detach_disk(r->core);
		return;
	}
	r->generation += r->written;
	r->generation = r->peer_generation > r->generation ? r->peer_generation : r->generation;
	r->written = false;
	p->image.generation = p->map.witness.generation = r->generation;
	take_snapshot(p);
}

/* As image_attach(). */
static bool attach_image(struct place *p, struct generation_witness log)
{
	struct process *r = &p->process;

	if (p->image.generation < replica_least_generation(log, p->map.witness)) {
		r->disk_error = p->image.generation ? "it was rolled back" : "it was replaced";
		r->lost = true;
		return false;
	}
	r->generation = p->image.generation = p->image.generation ?: 1;
	if (!p->map.exists || p->map.pair != r->pair || p->map.witness.replica != r->replica)
		p->map.bits = UINT8_MAX;
	p->map = (struct map){true, r->pair, {r->replica, r->generation}, p->map.bits};
	p->damaged = false;
	/* If the image was accepted after its rollback, the superblock has noted no write since the snapshot. */
	p->snapshot.exists &= p->snapshot.generation < p->image.generation;
	if (p->promoted_id && p->promoted_id == log.replica) {
		accept_loss(p);
		p->promoted_id = 0;
	}
	return true;
}

/* ---- gantry-replica: its connection ---- */

static void close_link(struct process *r)
{
	r->peer_session = r->remote.n = 0;
}

static void lose_link(struct sim *s, struct process *r)
{
	if (r->peer_session)
		r->connect_us = s->now_us + SECOND;
	close_link(r);
	replica_on_peer_disconnected(r->core);
}

static void set_other_side(struct sim *s, struct process *r, bool serving, struct sim_host *other, uint64_t generation)
{
	close_link(r);
	r->serving = serving;
	r->other = other;
	r->domain_generation = generation;
	r->session = ++s->seq;
	r->connect_us = 0;
}

/* Returns the secondary's answer. */
static int call_secondary(struct place *there, struct request request)
{
	struct process *back = &there->process;

	request.peer = true;
	request.client = back;
	back->replied = false;
	replica_submit_io(back->core, mem_dup(&request, sizeof(request)));
	run_local_io(there);
	if (back->replied)
		return back->reply_rc;
	replica_cancel_client_io(back->core, back);
	return -ETIMEDOUT;
}

/* Compares a part, and sends it if it differs. */
static int resync_part(struct sim *s, struct place *there, struct request *io)
{
	struct request request = {.kind = REQUEST_READ, .offset = io->offset, .len = io->len};
	int rc = call_secondary(there, request);

	io->differing = rc == 0 && there->process.reply != request_value(io) ? io->len : 0;
	if (io->verifies && io->differing)
		sim_violation(s, "replicas", "the replicas of %s differ in block %u, although they count as equal",
			      there->volume->name, request_block(io));
	if ((rc == 0 && (!io->differing || io->compares_only)) || MUTANT(replica_equal_too_early))
		return 0;
	request.kind = REQUEST_WRITE;
	request.data = io->data;
	return call_secondary(there, request);
}

static void deliver_request(struct sim *s, struct process *r, struct place *there, struct request *io)
{
	const struct request request = {
		.kind = io->kind, .durable = io->durable, .offset = io->offset, .len = io->len, .data = io->data};
	int rc = io->kind == REQUEST_RESYNC ? resync_part(s, there, io) : call_secondary(there, request);

	if (rc < 0 && io->kind != REQUEST_READ) {
		lose_link(s, r);
		return;
	}
	if (io->kind == REQUEST_READ)
		io->data = (void *)(uintptr_t)there->process.reply;
	replica_on_remote_io_done(r->core, io, rc);
}

static void open_link(struct sim *s, struct process *r, struct place *there)
{
	struct core_hello hello = replica_make_hello(r->core), reply;
	uint8_t map;

	if (call_secondary(there, (struct request){.kind = REQUEST_HELLO}) < 0) {
		lose_link(s, r);
		return;
	}
	reply = replica_make_hello_reply(there->process.core, &hello, &map);
	r->peer_session = there->process.session;
	replica_on_peer_connected(r->core, &reply, &map);
}

/* Connects, or notices that the other side is gone. Returns the secondary if requests reach it now. */
static struct place *maintain_link(struct sim *s, struct place *p)
{
	struct process *r = &p->process;
	struct place *there = &p->volume->at[r->other->id];
	struct process *back = &there->process;
	bool responsive = sim_hosts_can_talk(s, p->host, r->other);
	bool accepts = is_alive(there) && back->serving && back->other == p->host && back->pair == r->pair &&
		       back->domain_generation == r->domain_generation &&
		       (!r->peer_session || r->peer_session == back->session);

	if (r->peer_session ? !responsive && s->now_us - r->heard_us < SILENT_US : s->now_us < r->connect_us)
		return NULL;
	if (!responsive || !accepts) {
		lose_link(s, r);
		return NULL;
	}
	r->heard_us = s->now_us;
	r->peer_generation = back->generation;
	back->peer_generation = r->generation;
	if (!r->peer_session)
		open_link(s, r, there);
	return r->peer_session ? there : NULL;
}

/* there: see maintain_link(). */
static void run_io(struct sim *s, struct place *p, struct place *there)
{
	struct process *r = &p->process;

	run_local_io(p);
	for (unsigned i = 0; i < r->remote.n;) {
		enum request_kind kind = r->remote.list[i]->kind;

		if (!there && kind == REQUEST_WRITE && MUTANT(replica_ack_one))
			replica_on_remote_io_done(r->core, queue_take(&r->remote, i), 0);
		else if (there &&
			 (kind != REQUEST_RESYNC || !sim_random(sim_rng(s, RNG_REPLICA, p->host->id), RESYNC_STEPS)))
			deliver_request(s, r, there, queue_take(&r->remote, i));
		else
			i++;
		run_local_io(p);
	}
}

/* ---- gantry-replica: the process, and its guest ---- */

/* Each block is written half as often as the one before, so that what a replica lacks is not soon overwritten. */
static void submit_guest_io(struct place *p, enum request_kind kind)
{
	struct request *io = mem_alloc(sizeof(*io));
	uint64_t value = kind == REQUEST_WRITE ? ++p->volume->last : 0;
	unsigned block = value ? (unsigned)__builtin_ctzll(value | 1u << (BLOCKS - 1)) : p->process.steps % BLOCKS;

	*io = (struct request){.kind = kind,
			       .durable = value,
			       .offset = (uint64_t)block * PART_BYTES,
			       .len = 4096,
			       .data = (void *)(uintptr_t)value,
			       .client = p};
	p->process.guest_waits = true;
	replica_submit_io(p->process.core, io);
}

static void on_process_step(struct sim *s, struct sim_host *h, uint64_t serial, void *data)
{
	struct place *p = data, *there;
	struct process *r = &p->process;
	const struct sim_vm *vm = vm_find(h, p->vm);
	bool runs = vm && vm->q.phase == QEMU_RUNNING;

	if (r->serial != serial)
		return;
	there = !r->serving && r->other ? maintain_link(s, p) : NULL;
	if (!runs && r->guest_waits) {
		r->guest_waits = false;
		replica_cancel_client_io(r->core, p);
	}
	if (++r->steps % STEPS_PER_TICK == 0) {
		replica_tick(r->core);
		if (is_attached(r))
			update_superblock(p);
	}
	if (runs && !r->guest_waits)
		submit_guest_io(p, REQUEST_READ);
	run_io(s, p, there);
	if (runs && !r->guest_waits) {
		submit_guest_io(p, REQUEST_WRITE);
		run_io(s, p, there);
	}
	sim_schedule(s, STEP_US, h, LIFE_POWER, on_process_step, serial, p, NULL);
}

static void start_process(struct sim *s, struct place *p, bool with_image)
{
	static const struct core_io io = {on_local_io, on_remote_io, on_map_write, on_io_done, on_state_changed};
	const Gantry__ReplicaStatus *status = sync_replica_status(p->goal, p->host->name);
	struct process *r = &p->process;
	bool attached;

	end_process(p);
	*r = (struct process){.serial = ++s->seq,
			      .life = p->host->life[LIFE_POWER],
			      .pair = p->goal->replica ? p->goal->replica->id : 0,
			      .replica = status->id,
			      .disk_error = ""};
	attached = with_image && attach_image(p, (struct generation_witness){status->id, status->generation});
	r->core = replica_core_new(BLOCKS * PART_BYTES, attached ? &p->map.bits : &(uint8_t){0},
				   sim_wall_ms(s, p->host), r->serial, &io, p);
	if (!attached)
		replica_start_without_disk(r->core);
	on_state_changed(p);
	check_replicas(s, p->volume, false);
	sim_schedule(s, MS, p->host, LIFE_POWER, on_process_step, r->serial, p, NULL);
}

static Gantry__ReplicaReport process_report(const struct process *r)
{
	Gantry__ReplicaReport report = GANTRY__REPLICA_REPORT__INIT;

	report.state = process_state(r);
	report.round = replica_state_epoch(r->core);
	report.remaining_bytes = replica_unsent_bytes(r->core);
	report.disk_error = (char *)r->disk_error;
	report.needs_old = !replica_may_run_standalone(r->core) &&
			   (report.state == REPLICA(LOST) ||
			    (report.state == REPLICA(CATCHING_UP) && replica_blocked_flush_age_ticks(r->core) > 1));
	report.pair = r->pair;
	report.replica = r->replica;
	report.generation = r->generation;
	report.lost = r->lost;
	report.capacity_bytes = BLOCKS * PART_BYTES;
	report.verify_task = r->verify_task;
	report.unverified_bytes = replica_unverified_bytes(r->core);
	report.differing_bytes = replica_differing_bytes(r->core);
	return report;
}

void replicas_guest_runs(struct sim *s, const struct sim_vm *vm)
{
	struct place *p = vm->shape.replicated ? &vm->shape.replicated->at[vm->q.host->id] : NULL;

	if (!p)
		return;
	if (is_alive(p) && is_attached(&p->process) && !p->host->lied_about)
		check_has_data(s, p, "old-replica", "has a running guest");
	p->vm = vm->q.serial;
}

/* ---- faults ---- */

void replicas_kill_processes(struct sim *s, const struct sim_host *h)
{
	for (size_t i = 0; s->replicas && i < s->replicas->n; i++)
		end_process(&s->replicas->list[i]->at[h->id]);
}

/* Returns whether the volume would be left with a replica that has the data. */
static bool is_expendable(const struct place *p)
{
	const struct sim_replicated *v = p->volume;
	const struct place *other = &v->at[p->host->id == v->primary ? v->secondary : v->primary];

	return other->image.exists && !other->damaged && find_old_block(other) < 0;
}

void replicas_damage(struct sim *s, struct sim_host *h, enum disk_damage damage, struct sim_rng *rng)
{
	for (size_t i = 0; s->replicas && i < s->replicas->n; i++) {
		struct place *p = &s->replicas->list[i]->at[h->id];

		/* Most of the time should go to volumes that can recover by themselves. */
		if (!p->image.exists || (damage == DAMAGE_ROLLED_BACK && !p->snapshot.exists) ||
		    (!is_expendable(p) && !sim_is_scripted(s) && sim_chance(rng, 0.8)))
			continue;
		sim_trace(s, "%s: %s: its image is %s", h->name, p->volume->name, disk_damage_to_string(damage));
		end_process(p);
		p->original = p->damaged ? p->original : p->image;
		p->damaged = true;
		p->image =
			damage == DAMAGE_ROLLED_BACK ? p->snapshot : (struct image){.exists = damage == DAMAGE_EMPTY};
		p->next_snapshot.exists = false;
		p->snapshot.exists &= damage == DAMAGE_ROLLED_BACK;
		/* The map was on the same disk. */
		if (damage != DAMAGE_ROLLED_BACK && p->witnessed && sim_chance(rng, 0.5))
			p->map = (struct map){0};
	}
}

void replicas_restore_last_images(struct sim *s)
{
	for (size_t i = 0; s->replicas && i < s->replicas->n; i++) {
		struct sim_replicated *v = s->replicas->list[i];
		struct place *p = &v->at[v->diskless ? v->secondary : v->primary];

		if (!p->damaged ||
		    (!v->diskless && (v->secondary_current || v->intact) && !v->at[v->secondary].damaged))
			continue;
		sim_trace(s, "%s: %s: its original image is back", p->host->name, v->name);
		p->image = p->original;
		p->damaged = false;
	}
}

/* ---- the agent, as in agent/daemon/host/volume_replicas.c ---- */

static bool is_primary(const struct place *p)
{
	return strcmp(p->goal->host, p->host->name) == 0;
}

static void on_start_due(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	AGENT_EVENT(on_start_due);
	agent_wake(s, h->agent);
}

static void open_image_and_start_process(struct sim *s, struct place *p)
{
	if (!p->start_us || s->now_us < p->start_us) {
		if (!p->start_us) {
			p->start_us =
				s->now_us + sim_random_between(sim_rng(s, RNG_REPLICA, p->host->id), MS, 100 * MS);
			agent_schedule(s, p->host->agent, p->start_us - s->now_us, on_start_due, 0, NULL);
		}
		return;
	}
	if (is_primary(p) && sync_replica_set(p->goal)->diskless) {
		start_process(s, p, false);
		return;
	}
	p->image.exists |= !data_disk_fails(p->host) && replica_may_create_image(p->goal, p->host->name);
	p->missing = !data_disk_fails(p->host) && !p->image.exists;
	p->error = data_disk_fails(p->host) ? "its disk fails" : p->missing ? "it is missing" : NULL;
	start_process(s, p, !p->error);
}

static void order_connection(struct sim *s, struct place *p)
{
	const Gantry__VolumeReplica *replica = p->goal->replica;
	struct process *r = &p->process;
	bool serve = p->step.order == REPLICA_SERVE;
	struct sim_host *other = serve			     ? sim_host_by_name(s, p->goal->host)
				 : replica && !p->other_away ? sim_host_by_name(s, replica->host)
							     : NULL;

	if (other && r->serving == serve && r->other == other && r->domain_generation == replica->generation)
		return;
	if (r->peer_session && !serve)
		lose_link(s, r);
	set_other_side(s, r, serve, other, other ? replica->generation : 0);
	if (serve)
		replica_become_secondary(r->core);
	else
		replica_become_primary(r->core);
	if (!other)
		replica_on_peer_disconnected(r->core);
}

static void send_order(struct sim *s, struct place *p, uint64_t round)
{
	const Gantry__ReplicaSet *set = sync_replica_set(p->goal);
	uint64_t verify_task = is_primary(p) ? set->verify_task : 0;
	struct process *r = &p->process;

	if (p->step.diskless)
		replica_permit_diskless(r->core);
	if (verify_task != r->verify_task) {
		r->verify_task = verify_task;
		replica_verify(r->core, !verify_task ? VERIFY_OFF : set->repair ? VERIFY_REPAIR : VERIFY_COMPARE);
	}
	if (p->step.order == REPLICA_GO_STANDALONE && replica_permit_standalone(r->core, round) && r->serving)
		set_other_side(s, r, false, NULL, 0);
	else if (p->step.order == REPLICA_CONNECT || p->step.order == REPLICA_SERVE)
		order_connection(s, p);
	run_local_io(p);
}

static bool is_in_use(const struct place *p)
{
	for (const struct sim_domain *d = p->host->agent->domains; d; d = d->next)
		if (d->shape.replicated == p->volume && d->vm)
			return true;
	return false;
}

static void update_status(struct sim *s, struct place *p, const Gantry__ReplicaReport *report)
{
	const struct replica_facts facts = {.report = report,
					    .error = p->error,
					    .missing = p->missing,
					    .idle_primary = is_primary(p) && !is_in_use(p),
					    .now_ms = sim_clock_ms(s, p->host)};
	bool had_fault = p->status && *p->status->status->fault;

	replica_update_status(&p->status, p->goal, &facts, &p->memory);
	p->host->agent->report_now |= had_fault != (*p->status->status->fault != 0);
}

static void reconcile_replica(struct sim *s, struct place *p)
{
	const Gantry__VolumeReplica *replica = p->goal->replica;
	struct replica_step before = p->step;
	Gantry__ReplicaReport report;

	p->step = (struct replica_step){0};
	if (is_alive(p)) {
		report = process_report(&p->process);
		p->step = replica_choose_next_action(p->goal, p->host->name, &report, sim_clock_ms(s, p->host),
						     &p->memory);
		if (p->step.order != REPLICA_RESTART) {
			p->host->agent->report_now |=
				p->step.requests && (!before.requests || before.state != p->step.state);
			update_status(s, p, &report);
			send_order(s, p, report.round);
			return;
		}
		end_process(p);
	}
	if (is_primary(p) || replica->state != SECONDARY(NEW))
		open_image_and_start_process(s, p);
}

/* Returns the place if the agent that runs now has a goal for it. */
static struct place *find_wanted_replica(struct sim_replicated *v, const struct sim_host *h)
{
	struct place *p = v ? &v->at[h->id] : NULL;

	return p && p->goal && p->agent_life == h->life[LIFE_AGENT] ? p : NULL;
}

void replicas_update(struct sim *s, struct sim_host *h)
{
	for (size_t i = 0; s->replicas && i < s->replicas->n; i++)
		if (find_wanted_replica(s->replicas->list[i], h))
			reconcile_replica(s, &s->replicas->list[i]->at[h->id]);
}

bool replicas_block_writes(const struct sim_domain *d)
{
	const struct place *p = find_wanted_replica(d->shape.replicated, d->agent->host);

	return p && replica_step_blocks_writes(&p->step);
}

bool replicas_are_ready(const struct sim_domain *d)
{
	const struct place *p = find_wanted_replica(d->shape.replicated, d->agent->host);
	Gantry__ReplicaReport report;

	if (!p || !is_alive(p))
		return !p;
	report = process_report(&p->process);
	return replica_is_settled(p->goal, p->host->name, &report, report.capacity_bytes);
}

const char *replicas_launch_error(const struct sim_domain *d)
{
	const struct place *p = find_wanted_replica(d->shape.replicated, d->agent->host);

	return p && *sync_replica_status(p->goal, p->host->name)->fault && !sync_replica_set(p->goal)->diskless
		       ? "its replica cannot be used"
		       : NULL;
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
			forget_agent_state(p);
		p->agent_life = h->life[LIFE_AGENT];
		p->goal = pb_clone(goal);
		p->other_away = goal->replica && is_away(goals, goal->replica->host);
	}
	for (size_t i = 0; s->replicas && i < s->replicas->n; i++) {
		struct place *p = &s->replicas->list[i]->at[h->id];

		if (p->goal)
			continue;
		end_process(p);
		forget_agent_state(p);
	}
	replicas_update(s, h);
}

void replicas_report(struct sim *s, const struct sim_host *h, Gantry__AgentReport *report)
{
	for (size_t i = 0; s->replicas && i < s->replicas->n; i++) {
		const struct place *p = find_wanted_replica(s->replicas->list[i], h);
		Gantry__SecondaryReport *r;

		if (p && p->status)
			PB_APPEND(report, replica_statuses, pb_clone(p->status));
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
