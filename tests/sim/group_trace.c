/* gantry-group-trace: the simulated corosync by itself, driven through the scenarios that
 * tests/lab/cluster/test_corosync_conformance.py drives three real ones through. Prints what each process of the group
 * is told, in the lines of tests/lab/support/cpg_probe.c; group_rules.py judges both.
 *
 * Usage: gantry-group-trace SEEDS. A line "# SCENARIO SEED" begins a trace. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "tests/sim/sim.h"

#define HOSTS 3
#define MS 1000ull
#define SECOND 1000000ull
#define MESSAGE_CHARS 64

struct process {
	bool runs, hung;
	unsigned life;
	uint64_t seq;
};
static struct process processes[HOSTS + 1];

/* ---- what stands where the simulator has its clusterds */

bool host_clusterd_is_responsive(const struct sim_host *h)
{
	return h->powered && !h->frozen && processes[h->id].runs && !processes[h->id].hung;
}

void host_on_view(struct sim *s, struct sim_host *h, uint64_t id, const uint32_t *members, size_t n)
{
	printf("%" PRIu32 " view %" PRIx64 " ", h->id, id);
	for (size_t i = 0; i < n; i++)
		printf("%s%" PRIu32, i ? "," : "", members[i]);
	putchar('\n');
}

void host_on_ring(struct sim *s, struct sim_host *h, const uint32_t *nodes, size_t n, const uint32_t *ended,
		  size_t n_ended)
{
}

void host_on_message(struct sim *s, struct sim_host *h, uint32_t sender, const uint8_t *data, size_t len,
		     const Gantry__ClogMessage *read)
{
	printf("%" PRIu32 " msg %" PRIu32 " %.*s\n", h->id, sender, (int)len, (const char *)data);
}

static void join_group(struct sim *s, struct sim_host *h)
{
	struct process *p = &processes[h->id];

	p->runs = true;
	p->seq = 0;
	printf("%" PRIu32 " join %" PRIu32 ".%u\n", h->id, h->id, ++p->life);
	group_join(s, h);
}

/* Nothing while it is frozen: it has no turn. */
static void send_message(struct sim *s, unsigned id, unsigned n)
{
	struct process *p = &processes[id];
	char message[MESSAGE_CHARS];

	while (n-- && host_clusterd_is_responsive(&s->host[id]) && s->host[id].port &&
	       group_is_connected(&s->host[id])) {
		int len = snprintf(message, sizeof(message), "%u.%u %" PRIu64, id, p->life, ++p->seq);

		printf("%u sent %s\n", id, message);
		group_send(s, &s->host[id], (const uint8_t *)message, (size_t)len);
	}
}

static void send_from_all_hosts(struct sim *s, unsigned n)
{
	for (unsigned i = 1; i <= HOSTS; i++)
		send_message(s, i, n);
}

static void advance_time(struct sim *s, uint64_t us)
{
	sim_run_until(s, s->now_us + us);
}

/* Everybody sends, a few at a time, for about so long. */
static void generate_traffic(struct sim *s, uint64_t us)
{
	for (uint64_t end = s->now_us + us; s->now_us < end;
	     advance_time(s, sim_random(sim_rng(s, RNG_USER, 0), 100 * MS))) {
		unsigned sender = 1 + (unsigned)sim_random(sim_rng(s, RNG_USER, 0), HOSTS);

		send_message(s, sender, 1 + (unsigned)sim_random(sim_rng(s, RNG_USER, 0), 20));
	}
}

/* ---- scenarios: host 3 is the one that suffers */

static void scenario_no_faults(struct sim *s)
{
	generate_traffic(s, 300 * MS);
}

static void partition_for(struct sim *s, uint64_t us)
{
	generate_traffic(s, 50 * MS);
	send_from_all_hosts(s, 100);
	for (unsigned i = 1; i < HOSTS; i++) {
		group_cut_link(s, &s->host[i], &s->host[HOSTS], true);
		group_cut_link(s, &s->host[HOSTS], &s->host[i], true);
	}
	group_changed(s, 0);
	generate_traffic(s, us);
	group_heal_links(s);
	group_changed(s, 100 * MS + sim_random(sim_rng(s, RNG_USER, 0), SECOND));
	generate_traffic(s, 2 * SECOND);
}

static void scenario_partition_heal(struct sim *s)
{
	partition_for(s, 6 * SECOND);
}

/* Over before it is noticed, or just when it is. */
static void scenario_brief_partition(struct sim *s)
{
	partition_for(s, 200 * MS + sim_random(sim_rng(s, RNG_USER, 0), 2 * SECOND));
}

static void freeze_host(struct sim *s, uint64_t us)
{
	struct sim_host *h = &s->host[HOSTS];

	generate_traffic(s, 50 * MS);
	send_message(s, HOSTS, 100);
	advance_time(s, sim_random(sim_rng(s, RNG_USER, 0), 1 * MS));
	h->frozen = true;
	group_changed(s, 0);
	generate_traffic(s, us);
	h->frozen = false;
	sim_resume_deferred_events(s, h);
	group_schedule_delivery(s, h);
	group_changed(s, 100 + sim_random(sim_rng(s, RNG_USER, 0), 200 * MS));
	/* What was asked of it meanwhile. */
	send_message(s, HOSTS, 50);
	generate_traffic(s, 2 * SECOND);
}

static void scenario_long_freeze(struct sim *s)
{
	freeze_host(s, 6 * SECOND);
}

static void scenario_brief_freeze(struct sim *s)
{
	freeze_host(s, 400 * MS);
}

static void scenario_process_hung(struct sim *s)
{
	struct sim_host *h = &s->host[HOSTS];

	generate_traffic(s, 50 * MS);
	processes[h->id].hung = true;
	generate_traffic(s, 1500 * MS);
	processes[h->id].hung = false;
	group_schedule_delivery(s, h);
	generate_traffic(s, 100 * MS);
}

static void scenario_process_killed(struct sim *s)
{
	struct sim_host *h = &s->host[HOSTS];

	generate_traffic(s, 50 * MS);
	send_from_all_hosts(s, 100);
	advance_time(s, sim_random(sim_rng(s, RNG_USER, 0), 2 * MS));
	h->life[LIFE_CLUSTERD]++;
	group_leave(s, h);
	processes[h->id].runs = false;
	generate_traffic(s, 300 * MS);
	join_group(s, h);
	generate_traffic(s, 300 * MS);
}

static void scenario_process_churn(struct sim *s)
{
	struct sim_host *h = &s->host[HOSTS];

	for (int i = 0; i < 3; i++) {
		h->life[LIFE_CLUSTERD]++;
		group_leave(s, h);
		processes[h->id].runs = false;
		generate_traffic(s, 200 * MS);
		join_group(s, h);
		generate_traffic(s, 200 * MS);
	}
}

static void scenario_corosync_killed(struct sim *s)
{
	struct sim_host *h = &s->host[HOSTS];

	generate_traffic(s, 50 * MS);
	send_from_all_hosts(s, 100);
	advance_time(s, sim_random(sim_rng(s, RNG_USER, 0), 2 * MS));
	group_set_corosync_running(s, h, false);
	printf("%" PRIu32 " left\n", h->id);
	group_changed(s, 0);
	generate_traffic(s, 1 * SECOND);
	group_set_corosync_running(s, h, true);
	join_group(s, h);
	group_changed(s, 100 * MS + sim_random(sim_rng(s, RNG_USER, 0), 500 * MS));
	generate_traffic(s, 4 * SECOND);
}

static const struct {
	const char *name;
	void (*play)(struct sim *s);
} scenarios[] = {
	{"quiet", scenario_no_faults},
	{"cut_and_merge", scenario_partition_heal},
	{"cut_briefly", scenario_brief_partition},
	{"frozen_long", scenario_long_freeze},
	{"frozen_briefly", scenario_brief_freeze},
	{"process_hung", scenario_process_hung},
	{"process_killed", scenario_process_killed},
	{"processes_come_and_go", scenario_process_churn},
	{"corosync_killed", scenario_corosync_killed},
};

/* ---- a world of hosts that have nothing but a corosync */

static void run_scenario(size_t which, uint64_t seed)
{
	struct sim_result r = {0};
	struct sim *s = mem_alloc(sizeof(*s));

	printf("# %s %" PRIu64 "\n", scenarios[which].name, seed);
	memset(processes, 0, sizeof(processes));
	s->r = &r;
	s->o.hosts = HOSTS;
	s->o.seed = seed * ARRAY_SIZE(scenarios) + which;
	group_new(s);
	for (unsigned i = 1; i <= HOSTS; i++) {
		s->host[i].sim = s;
		s->host[i].id = i;
		s->host[i].powered = true;
		group_port_new(&s->host[i]);
		group_set_corosync_running(s, &s->host[i], true);
	}
	group_changed(s, 0);
	advance_time(s, 1 * SECOND);
	for (unsigned i = 1; i <= HOSTS; i++) {
		join_group(s, &s->host[i]);
		advance_time(s, sim_random(sim_rng(s, RNG_USER, 0), 50 * MS));
	}
	advance_time(s, 1 * SECOND);
	scenarios[which].play(s);
	/* All is well again: what is sent now reaches all. */
	advance_time(s, 10 * SECOND);
	send_from_all_hosts(s, 50);
	advance_time(s, 1 * SECOND);
	for (unsigned i = 1; i <= HOSTS; i++)
		s->host[i].life[LIFE_POWER]++;
	sim_events_drop(s);
	group_free(s);
	free(s);
}

int main(int argc, char **argv)
{
	uint64_t seeds = argc == 2 ? strtoull(argv[1], NULL, 10) : 0;

	if (!seeds) {
		fprintf(stderr, "Usage: gantry-group-trace SEEDS\n");
		return 64;
	}
	for (uint64_t seed = 1; seed <= seeds; seed++)
		for (size_t i = 0; i < ARRAY_SIZE(scenarios); i++)
			run_scenario(i, seed);
	return 0;
}
