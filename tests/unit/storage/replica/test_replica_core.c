/* Two hosts with the rules of gantry-replica (storage/replica/core.c), and the cluster's log. A history is a text with
 * a letter for each event; the test tries every order in which its events, the work of both disks, and the agent's
 * orders can happen. After each step it asks what would be left if hosts failed now.
 *
 * The volume has two parts with one block each, and can grow by a third. Each write puts the next number into its
 * block, so that a smaller one is an older content. */
#include <errno.h>
#include <limits.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/mutant.h"
#include "storage/replica/core.h"

enum mutant mutant_chosen = MUTANT_COUNT;

#define BLOCKS 3
#define RESTART_READ_BYTES 512 /* marks the first reads of a guest */
#define QUEUE 64
#define MAX_DEPTH 400
#define ORDERS_MAX 400000
#define DRAWN_ORDERS 40000
#define SEEDS 120000

static int client; /* an address */

static struct host {
	struct core *core;
	uint8_t cache[BLOCKS], disk[BLOCKS]; /* what a read gets; what survives a loss of power */
	unsigned cached, kept[BLOCKS];	     /* number of the newest write, and of the one in disk[] */
	uint8_t map, next_map;
	bool writes_map, lost_power;
	unsigned failures; /* so many requests of its disk fail */
	struct request *runs[QUEUE];
	unsigned n_runs;
} hosts[2];

struct message {
	bool reply;
	struct request request;
};
static struct command {
	bool old, disk_failed;
	uint64_t round; /* 0: says nothing about the other replica */
} commands[QUEUE];
static struct message messages[QUEUE];
static unsigned n_messages, n_commands, primary;
static bool linked, old; /* old: the log says so of the other host's replica */
/* The log says that only the other host has the volume; the primary's process has heard that. */
static bool diskless, diskless_ordered;
static bool disk_has_failed;   /* so a read may have come from either side */
static bool undefined[BLOCKS]; /* a write of the block has failed */
static unsigned n_blocks;
static uint64_t log_round, permission, next_round, next_instance;
static uint8_t next[BLOCKS], completed[BLOCKS], flushed[BLOCKS];
/* A guest that started again has read this; it has written nothing before own[]. */
static uint8_t seen[BLOCKS], own[BLOCKS];
static bool has_read[BLOCKS];
static uint8_t before_flush[QUEUE][BLOCKS]; /* of the guest, by tag: what was complete */
static unsigned n_flushes, n_begun, n_local;
/* What a disk had when it began to flush; by request's data. */
static struct {
	uint8_t cache[BLOCKS];
	unsigned cached;
} begun[QUEUE * 4];
static char violation[200], trace[4000];

/* ---- choices: all of them one after the other, or drawn ---- */

static struct {
	uint8_t at[MAX_DEPTH], of[MAX_DEPTH];
	unsigned depth, known;
	uint64_t seed; /* 0: all */
	bool first_only;
} choices;

static void seed_choices(uint64_t seed)
{
	choices.seed = seed * 0x9e3779b97f4a7c15ull + 1;
}

static unsigned choose(unsigned n)
{
	unsigned i = choices.depth;

	if (n <= 1 || choices.first_only)
		return 0;
	if (choices.seed) {
		choices.seed ^= choices.seed << 13;
		choices.seed ^= choices.seed >> 7;
		choices.seed ^= choices.seed << 17;
		return (unsigned)(choices.seed >> 20) % n;
	}
	assert_true(i < MAX_DEPTH);
	if (i == choices.known) {
		choices.at[i] = 0;
		choices.known++;
	}
	choices.of[i] = (uint8_t)n;
	choices.depth++;
	return choices.at[i];
}

static bool next_choices(void)
{
	while (choices.known && choices.at[choices.known - 1] + 1 == choices.of[choices.known - 1])
		choices.known--;
	if (!choices.known)
		return false;
	choices.at[choices.known - 1]++;
	return true;
}

static void note(const char *format, ...)
{
	size_t len = strlen(trace);
	va_list args;

	va_start(args, format);
	vsnprintf(trace + len, sizeof(trace) - len, format, args);
	va_end(args);
}

static void violated(const char *what)
{
	if (!violation[0])
		snprintf(violation, sizeof(violation), "%s", what);
}

/* ---- the I/O around the cores ---- */

static unsigned block(const struct request *r)
{
	return (unsigned)(r->offset / PART_BYTES);
}

static void io_local(void *data, struct request *r)
{
	struct host *h = data;

	if (r->kind == REQUEST_FLUSH) {
		assert_true(n_begun < ARRAY_SIZE(begun));
		memcpy(begun[n_begun].cache, h->cache, BLOCKS);
		begun[n_begun].cached = h->cached;
		r->data = (void *)(uintptr_t)n_begun++;
	}
	assert_true(h->n_runs < QUEUE);
	h->runs[h->n_runs++] = r;
	n_local++;
}

static void send_message(bool reply, const struct request *r)
{
	assert_true(n_messages < QUEUE);
	messages[n_messages++] = (struct message){.reply = reply, .request = *r};
}

static void io_remote(void *data, struct request *r)
{
	r->differing = r->verifies && hosts[!primary].cache[block(r)] != (uintptr_t)r->data;
	send_message(false, r);
}

static void io_write_map(void *data, const uint8_t *map, size_t from, size_t len)
{
	struct host *h = data;

	h->next_map = map[0];
	h->writes_map = true;
}

static void io_done(void *data, struct request *r)
{
	if (r->peer) {
		if (r->client && linked)
			send_message(true, r);
		return;
	}
	if (!r->client || r->rc < 0)
		return;
	if (r->kind == REQUEST_READ) {
		if ((uintptr_t)r->data < r->tag)
			violated("a read returns less than was flushed");
		has_read[block(r)] |= r->len == RESTART_READ_BYTES;
		if (r->len == RESTART_READ_BYTES || !has_read[block(r)])
			seen[block(r)] = (uint8_t)(uintptr_t)r->data;
	}
	if (r->kind == REQUEST_WRITE) {
		uint8_t value = (uint8_t)(uintptr_t)r->data, *last = &completed[block(r)];

		*last = value > *last ? value : *last;
		if (r->durable || r->tag)
			flushed[block(r)] = value > flushed[block(r)] ? value : flushed[block(r)];
	}
	if (r->kind == REQUEST_FLUSH)
		for (unsigned b = 0; b < BLOCKS; b++)
			if (before_flush[r->tag][b] > flushed[b])
				flushed[b] = before_flush[r->tag][b];
}

/* What the primary's agent gets, and proposes. */
static void io_changed(void *data)
{
	struct host *h = data;
	enum core_state state = replica_get_state(h->core);
	bool lost = state == CORE_LOST || (state == CORE_RESYNCING && !replica_may_run_standalone(h->core));

	if (h != &hosts[primary] || (!lost && state != CORE_IN_SYNC && state != CORE_DISKLESS))
		return;
	assert_true(n_commands < QUEUE);
	commands[n_commands++] = (struct command){
		.old = lost, .disk_failed = state == CORE_DISKLESS, .round = replica_state_epoch(h->core)};
	if (state == CORE_IN_SYNC)
		hosts[!primary].lost_power = false;
}

static const struct core_io io = {io_local, io_remote, io_write_map, io_done, io_changed};

static void deliver_one(const struct message *m)
{
	struct core *c = hosts[m->reply ? primary : !primary].core;
	struct request *r;

	if (m->reply && m->request.kind == REQUEST_HELLO) {
		struct core_hello hello = replica_make_hello(c), reply;
		uint8_t map;

		reply = replica_make_hello_reply(hosts[!primary].core, &hello, &map);
		replica_on_peer_connected(c, &reply, &map);
		return;
	}
	if (m->reply) {
		r = replica_find_io_pending_on_peer(c, m->request.tag);
		if (r && r->kind == REQUEST_READ)
			r->data = m->request.data;
		if (r)
			replica_on_remote_io_done(c, r, m->request.rc);
		return;
	}
	r = mem_dup(&m->request, sizeof(m->request));
	r->tag = r->id;
	r->peer = true;
	r->orphan = false;
	r->client = &linked;
	r->rc = 0;
	r->local = r->remote = SIDE_TO_DO;
	if (r->kind == REQUEST_RESYNC)
		r->kind = r->compares_only ? REQUEST_READ : REQUEST_WRITE;
	r->verifies = false;
	replica_submit_io(c, r);
}

static void deliver(void)
{
	while (n_messages) {
		struct message m = messages[0];

		memmove(messages, messages + 1, --n_messages * sizeof(*messages));
		if (linked)
			deliver_one(&m);
	}
}

static void keep(struct host *h, unsigned b, uint8_t value, unsigned number)
{
	if (number < h->kept[b])
		return;
	h->disk[b] = value;
	h->kept[b] = number;
}

static void apply(struct host *h, const struct request *r)
{
	uintptr_t value = (uintptr_t)r->data;

	if (r->kind == REQUEST_WRITE) {
		h->cache[block(r)] = (uint8_t)value;
		h->cached++;
		if (r->durable)
			keep(h, block(r), (uint8_t)value, h->cached);
	}
	for (unsigned b = 0; r->kind == REQUEST_FLUSH && b < BLOCKS; b++)
		keep(h, b, begun[value].cache[b], begun[value].cached);
}

static void complete(struct host *h, unsigned i)
{
	struct request *r = h->runs[i];

	memmove(h->runs + i, h->runs + i + 1, (--h->n_runs - i) * sizeof(*h->runs));
	if (h->failures && !r->peer) {
		h->failures--;
		undefined[block(r)] |= r->kind == REQUEST_WRITE;
		disk_has_failed = true;
		replica_on_local_io_done(h->core, r, -EIO);
		/* The agent reports that, too. It counts if the log calls the other replica current. */
		if (replica_get_state(h->core) == CORE_RESYNCING && !old && n_commands < QUEUE)
			commands[n_commands++] = (struct command){.disk_failed = true};
		return;
	}
	apply(h, r);
	if (r->kind == REQUEST_RESYNC || r->kind == REQUEST_READ)
		r->data = (void *)(uintptr_t)h->cache[block(r)];
	replica_on_local_io_done(h->core, r, 0);
}

/* ---- events ---- */

static void new_core(struct host *h)
{
	next_round += 1000;
	h->core = replica_core_new(n_blocks * PART_BYTES, &h->map, next_round, ++next_instance, &io, h);
	if (h != &hosts[primary])
		return;
	diskless_ordered = false;
	if (diskless)
		replica_start_without_disk(h->core);
}

static void cut(void)
{
	if (!linked)
		return;
	linked = false;
	n_messages = 0;
	replica_cancel_client_io(hosts[!primary].core, &linked);
	replica_on_peer_disconnected(hosts[primary].core);
}

static void link_hosts(void)
{
	struct request *hello;

	if (linked)
		return;
	linked = true;
	hello = mem_alloc(sizeof(*hello));
	hello->kind = REQUEST_HELLO;
	hello->peer = true;
	hello->client = &linked;
	replica_submit_io(hosts[!primary].core, hello);
}

/* What the process was doing may have been done or not. */
static void end_process(struct host *h, bool power)
{
	for (unsigned i = 0; i < h->n_runs; i++)
		if (choose(2))
			apply(h, h->runs[i]);
	if (h->writes_map && choose(2))
		h->map = h->next_map;
	h->n_runs = 0;
	h->writes_map = false;
	if (power && choose(2))
		memcpy(h->cache, h->disk, sizeof(h->cache));
	h->lost_power |= power;
	replica_core_free(h->core);
	new_core(h);
}

/* The guest has ended: what it wrote last may be gone, or only on one side until it flushes. */
static void guest_starts(void)
{
	for (unsigned b = 0; b < BLOCKS; b++)
		completed[b] = hosts[0].cache[b] < hosts[1].cache[b] ? hosts[0].cache[b] : hosts[1].cache[b];
	permission = 0;
	memset(has_read, 0, sizeof(has_read));
}

/* flag: a write is durable; a read is one of the first of a guest. */
static void add_request(enum request_kind kind, unsigned b, bool flag)
{
	struct request *r = mem_alloc(sizeof(*r));

	r->kind = kind;
	r->client = &client;
	r->durable = flag && kind == REQUEST_WRITE;
	if (kind != REQUEST_FLUSH) {
		r->offset = b * (uint64_t)PART_BYTES;
		r->len = flag && kind == REQUEST_READ ? RESTART_READ_BYTES : 4096;
	}
	if (kind == REQUEST_WRITE) {
		r->data = (void *)(uintptr_t)++next[b];
		r->tag = diskless_ordered; /* nobody could repeat it after a loss of power */
	} else if (kind == REQUEST_READ) {
		r->tag = flushed[b];
	} else if (kind == REQUEST_FLUSH) {
		r->tag = n_flushes++;
		memcpy(before_flush[r->tag], completed, sizeof(completed));
	}
	replica_submit_io(hosts[primary].core, r);
}

static void fail_over(void)
{
	if (old)
		return; /* its replica must not start */
	cut();
	end_process(&hosts[primary], true);
	primary = !primary;
	hosts[!primary].failures = 0;
	if (diskless) { /* its map lacks what was written since */
		hosts[!primary].map = (1u << n_blocks) - 1;
		replica_core_free(hosts[!primary].core);
		new_core(&hosts[!primary]);
	}
	diskless = false;
	replica_become_secondary(hosts[!primary].core);
	old = true;
	n_commands = 0;
	log_round = replica_state_epoch(hosts[primary].core);
	guest_starts();
	assert_true(replica_permit_standalone(hosts[primary].core, log_round));
}

static void hand_over(void)
{
	if (old || diskless || !linked || replica_get_state(hosts[primary].core) != CORE_IN_SYNC)
		return;
	replica_cancel_client_io(hosts[primary].core, &client);
	linked = false;
	n_messages = 0;
	replica_cancel_client_io(hosts[!primary].core, &linked);
	replica_become_secondary(hosts[primary].core);
	primary = !primary;
	n_commands = 0;
	log_round = 0;
	replica_become_primary(hosts[primary].core);
	guest_starts();
	link_hosts();
}

static void restart_primary(void)
{
	cut();
	end_process(&hosts[primary], false);
	guest_starts();
}

/* The agent reports neither a short absence nor a short comparison, so the other replica stays current. */
static void restart_primary_unreported(void)
{
	unsigned proposed = n_commands;

	restart_primary();
	link_hosts();
	deliver();
	n_commands = proposed;
}

static void grow(void)
{
	n_blocks = BLOCKS;
	replica_grow(hosts[0].core, BLOCKS * PART_BYTES);
	replica_grow(hosts[1].core, BLOCKS * PART_BYTES);
}

static void disk_event(char letter)
{
	switch (letter) {
	case 'e': /* one request of the primary's disk fails */
		hosts[primary].failures = 1;
		break;
	case 'E': /* all do */
		hosts[primary].failures = UINT_MAX;
		break;
	case 's': /* its superblock cannot be read */
		disk_has_failed |= replica_detach_disk(hosts[primary].core);
		break;
	case 'r':
		add_request(REQUEST_READ, 0, false);
		break;
	case 'v':
	case 'V':
		replica_verify(hosts[primary].core, letter == 'v' ? VERIFY_COMPARE : VERIFY_REPAIR);
		break;
	case 'g': /* the volume grows, and the guest writes to the new part */
		grow();
		add_request(REQUEST_WRITE, BLOCKS - 1, false);
		break;
	default:
		fail_msg("no event '%c'", letter);
	}
}

static void event(char letter)
{
	switch (letter) {
	case 'a':
	case 'b':
		add_request(REQUEST_WRITE, letter - 'a', false);
		break;
	case 'A':
		add_request(REQUEST_WRITE, 0, true);
		break;
	case 'f':
		add_request(REQUEST_FLUSH, 0, false);
		break;
	case 'x': /* the network fails */
		cut();
		break;
	case 'l':
		link_hosts();
		break;
	case 'i': /* nothing is written for a while */
		for (unsigned i = 0; i < 10; i++)
			replica_tick(hosts[primary].core);
		break;
	case 'd': /* QEMU is killed, and the guest starts again */
		replica_cancel_client_io(hosts[primary].core, &client);
		guest_starts();
		for (unsigned b = 0; b < n_blocks; b++) {
			own[b] = next[b] + 1;
			add_request(REQUEST_READ, b, true);
		}
		break;
	case 'k': /* the primary's process is killed */
		restart_primary();
		break;
	case 'K':
		restart_primary_unreported();
		break;
	case 'p': /* the secondary's host loses its power */
		cut();
		end_process(&hosts[!primary], true);
		replica_become_secondary(hosts[!primary].core);
		break;
	case 'F': /* the primary's host loses its power; the domain starts on the other one */
		fail_over();
		break;
	case 'm': /* the domain migrates */
		hand_over();
		break;
	default:
		disk_event(letter);
	}
}

/* The log takes the agent's next command. */
static void commit(void)
{
	struct command command = commands[0];

	memmove(commands, commands + 1, --n_commands * sizeof(*commands));
	diskless |= !command.round && !old;
	if (command.round <= log_round || diskless)
		return;
	log_round = command.round;
	old = command.old;
	diskless = command.disk_failed;
	if (old)
		permission = command.round;
}

/* ---- what must always be true ---- */

static bool is_overwritten(const struct host *h, unsigned b)
{
	return h->cache[b] != seen[b] && h->cache[b] < own[b];
}

static void check(void)
{
	const struct host *here = &hosts[primary], *there = &hosts[!primary];

	for (unsigned b = 0; b < BLOCKS; b++) {
		if (!diskless && here->disk[b] < flushed[b])
			violated("the primary's disk lacks what was flushed");
		if (has_read[b] && !undefined[b] && is_overwritten(here, b) &&
		    (!disk_has_failed || is_overwritten(there, b)))
			violated("a block changes after a guest has started, by a write of the former one");
		if (!old && there->disk[b] < flushed[b])
			violated("the log calls a replica current that lacks what was flushed");
		if (!old && !there->lost_power && there->cache[b] < completed[b])
			violated("the log calls a replica current that lacks a complete write");
	}
	if (replica_differing_bytes(here->core))
		violated("a verification finds a difference between equal replicas");
}

static void check_end(void)
{
	if (replica_get_state(hosts[primary].core) != CORE_IN_SYNC || !replica_is_idle(hosts[primary].core) ||
	    !replica_is_idle(hosts[!primary].core))
		violated("the two sides never become equal, or a request never ends");
	else if (memcmp(hosts[0].cache, hosts[1].cache, BLOCKS) != 0)
		violated("the two sides differ although they count as equal");
	else if (replica_unverified_bytes(hosts[primary].core))
		violated("a verification never ends");
}

/* Takes one of the steps that are possible now; history: the events that are left. */
static bool step(const char **history)
{
	unsigned n = hosts[0].n_runs + hosts[1].n_runs, maps = hosts[0].writes_map + hosts[1].writes_map, i;
	bool commands_wait = n_commands > 0, event_waits = **history;
	bool order_waits = permission || (diskless && !diskless_ordered);

	if (!(n + maps + commands_wait + event_waits + order_waits))
		return false;
	i = choose(n + maps + commands_wait + event_waits + order_waits);
	note("%u", i);
	if (i < n) {
		bool second = i >= hosts[0].n_runs;

		complete(&hosts[second], second ? i - hosts[0].n_runs : i);
	} else if (i < n + maps) {
		struct host *h = &hosts[i - n == 1 || !hosts[0].writes_map];

		h->writes_map = false;
		h->map = h->next_map;
		replica_on_bitmap_written(h->core, 0);
	} else if (i < n + maps + commands_wait) {
		commit();
	} else if (i < n + maps + commands_wait + event_waits) {
		note("%c", **history);
		event(*(*history)++);
	} else if (!permission) {
		diskless_ordered = true;
		replica_permit_diskless(hosts[primary].core);
	} else {
		uint64_t round = permission;

		permission = 0;
		replica_permit_standalone(hosts[primary].core, round);
	}
	note(" ");
	deliver();
	check();
	return true;
}

/* new_replica: the other host's one has just been created. */
static void begin_history(bool new_replica)
{
	const char *none = "";

	memset(hosts, 0, sizeof(hosts));
	memset(next, 0, sizeof(next));
	memset(completed, 0, sizeof(completed));
	memset(flushed, 0, sizeof(flushed));
	n_messages = n_commands = n_flushes = n_begun = primary = 0;
	log_round = permission = 0;
	linked = diskless = disk_has_failed = false;
	n_blocks = BLOCKS - 1;
	memset(undefined, 0, sizeof(undefined));
	memset(has_read, 0, sizeof(has_read));
	old = new_replica;
	violation[0] = trace[0] = '\0';
	choices.depth = 0;
	hosts[1].map = new_replica ? 3 : 0;
	new_core(&hosts[0]);
	new_core(&hosts[1]);
	replica_become_secondary(hosts[1].core);
	if (new_replica)
		replica_permit_standalone(hosts[0].core, replica_state_epoch(hosts[0].core));
	link_hosts();
	deliver();
	choices.first_only = !new_replica;
	while (!new_replica && step(&none))
		;
	choices.first_only = false;
}

static void run_history(const char *history, bool new_replica)
{
	begin_history(new_replica);
	while (!violation[0] && step(&history))
		;
	/* The network and the disks work again. A domain without its disk moves to the other host. */
	hosts[0].failures = hosts[1].failures = 0;
	for (unsigned i = 0; i < 6 && !violation[0]; i++) {
		if (i == 2 && diskless) {
			if (!replica_is_idle(hosts[primary].core))
				violated("a request of a diskless primary never ends");
			fail_over();
		}
		link_hosts();
		replica_tick(hosts[primary].core);
		deliver();
		while (!violation[0] && step(&history))
			;
	}
	if (!violation[0])
		check_end();
	replica_core_free(hosts[0].core);
	replica_core_free(hosts[1].core);
}

static const char *const histories[] = {"ab",  "aaa", "abf",  "Aaf",  "axf", "apf",  "ak",  "aFb", "adf",
					"axd", "am",  "aFaf", "xal",  "aAx", "afaf", "Eaf", "aEr", "EAb",
					"eax", "xea", "asa",  "Eapa", "va",  "aV",   "gf",  "gx"};

/* Returns how many orders there were until one was a violation, or there are no more, or max. */
static unsigned long try_all(const char *history, bool new_replica, unsigned long max)
{
	unsigned long runs = 0;

	choices.known = 0;
	do {
		run_history(history, new_replica);
		runs++;
	} while (!violation[0] && runs < max && next_choices());
	return runs;
}

static void test_replication_is_consistent_in_every_interleaving(void **state)
{
	for (size_t i = 0; i < ARRAY_SIZE(histories); i++) {
		unsigned long runs = try_all(histories[i], false, ORDERS_MAX);

		print_message("%s: %lu orders\n", histories[i], runs);
		if (violation[0])
			fail_msg("%s: %s: %s", histories[i], violation, trace);
		assert_true(runs < ORDERS_MAX);
	}
}

static void test_initial_resync_is_consistent_in_every_interleaving(void **state)
{
	try_all("a", true, ORDERS_MAX);
	if (violation[0])
		fail_msg("%s: %s", violation, trace);
}

/* Returns how many requests the two disks get for these events, one after the other. */
static unsigned disk_requests(const char *history)
{
	const char *none = "";
	unsigned before = n_local;

	for (; *history; history++) {
		event(*history);
		deliver();
		while (step(&none))
			;
	}
	return n_local - before;
}

static void test_repeated_write_and_flush_costs_one_disk_request_per_replica(void **state)
{
	begin_history(false);
	choices.first_only = true;
	assert_int_equal(disk_requests("af"), 4);
	assert_int_equal(disk_requests("afbfaf"), 6);
	assert_int_equal(disk_requests("abf"), 6);
	assert_int_equal(disk_requests("af"), 4);
	choices.first_only = false;
	assert_string_equal(violation, "");
	replica_core_free(hosts[0].core);
	replica_core_free(hosts[1].core);
}

static void test_verification_finds_and_repairs_a_changed_block(void **state)
{
	begin_history(false);
	choices.first_only = true;
	disk_requests("abf");
	hosts[1].cache[1] = 9;
	disk_requests("v");
	assert_int_equal(replica_differing_bytes(hosts[0].core), 1);
	assert_int_equal(hosts[1].cache[1], 9);
	disk_requests("V");
	assert_int_equal(replica_differing_bytes(hosts[0].core), 1);
	assert_memory_equal(hosts[0].cache, hosts[1].cache, BLOCKS);
	disk_requests("v");
	assert_int_equal(replica_differing_bytes(hosts[0].core), 0);
	assert_int_equal(replica_unverified_bytes(hosts[0].core), 0);
	choices.first_only = false;
	replica_core_free(hosts[0].core);
	replica_core_free(hosts[1].core);
}

static void test_guest_continues_on_the_secondary_when_its_disk_fails(void **state)
{
	begin_history(false);
	choices.first_only = true;
	disk_requests("afEa");
	assert_int_equal(replica_get_state(hosts[0].core), CORE_DISKLESS);
	assert_int_equal(disk_requests("ar"), 2);
	assert_int_equal(seen[0], 3);
	assert_int_equal(hosts[1].disk[0], 3);
	assert_int_equal(hosts[0].cache[0], 1);
	choices.first_only = false;
	assert_string_equal(violation, "");
	replica_core_free(hosts[0].core);
	replica_core_free(hosts[1].core);
}

/* For a history with too many orders to try them all. */
static void assert_drawn_orders_consistent(const char *history)
{
	for (uint64_t seed = 1; seed <= DRAWN_ORDERS; seed++) {
		seed_choices(seed);
		run_history(history, false);
		choices.seed = 0;
		if (violation[0])
			fail_msg("seed %llu: %s: %s", (unsigned long long)seed, violation, trace);
	}
}

/* The resync puts the old content back on the other side, so the write cannot count as done there any more. */
static void test_write_that_fails_during_resync_is_not_acknowledged_later(void **state)
{
	assert_drawn_orders_consistent("KeA");
}

static void test_verification_ignores_a_part_that_awaits_its_resync(void **state)
{
	assert_drawn_orders_consistent("avpl");
}

static void test_read_does_not_overtake_a_resync_on_the_other_side(void **state)
{
	assert_drawn_orders_consistent("aKed");
}

/* A history and an order of its steps, both from the seed. */
static void run_seed(uint64_t seed, char history[16])
{
	static const char *const alphabets[] = {"aabAffxlllidkpFmeEsrvVg", "aabbAffxxllidkpFm", "abAAAffKKKeeeEsrixld"};
	const char *letters = alphabets[seed % ARRAY_SIZE(alphabets)];
	unsigned len;

	seed_choices(seed);
	len = 3 + choose(12);
	for (unsigned i = 0; i < len; i++)
		history[i] = letters[choose((unsigned)strlen(letters))];
	history[len] = '\0';
	run_history(history, choose(4) == 0);
	choices.seed = 0;
}

static void test_replication_is_consistent_under_random_faults(void **state)
{
	char history[16];

	for (uint64_t seed = 1; seed <= SEEDS; seed++) {
		run_seed(seed, history);
		if (violation[0])
			fail_msg("seed %llu: %s: %s: %s", (unsigned long long)seed, history, violation, trace);
	}
}

#define ROW(name, description) {MUTANT_##name, #name},
static const struct {
	enum mutant mutant;
	const char *name;
} mutants[] = {REPLICA_MUTANT_LIST(ROW)};

static void test_disk_replication_simulation_detects_each_injected_bug(void **state)
{
	char history[16];

	for (size_t i = 0; i < ARRAY_SIZE(mutants); i++) {
		uint64_t seed = 0;

		mutant_chosen = mutants[i].mutant;
		do
			run_seed(++seed, history);
		while (!violation[0] && seed < SEEDS);
		print_message("%s: seed %llu: %s: %s\n", mutants[i].name, (unsigned long long)seed, history, violation);
		mutant_chosen = MUTANT_COUNT;
		assert_true(violation[0]);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_replication_is_consistent_in_every_interleaving),
		cmocka_unit_test(test_initial_resync_is_consistent_in_every_interleaving),
		cmocka_unit_test(test_repeated_write_and_flush_costs_one_disk_request_per_replica),
		cmocka_unit_test(test_verification_finds_and_repairs_a_changed_block),
		cmocka_unit_test(test_guest_continues_on_the_secondary_when_its_disk_fails),
		cmocka_unit_test(test_write_that_fails_during_resync_is_not_acknowledged_later),
		cmocka_unit_test(test_verification_ignores_a_part_that_awaits_its_resync),
		cmocka_unit_test(test_read_does_not_overtake_a_resync_on_the_other_side),
		cmocka_unit_test(test_replication_is_consistent_under_random_faults),
		cmocka_unit_test(test_disk_replication_simulation_detects_each_injected_bug),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
