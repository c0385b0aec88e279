/* Faults, by profile. The whole list of a run is drawn beforehand from the seed alone, so that faults can be left out
 * of it one by one (--shrink) while the others stay what they were. */
#include "tests/sim/sim.h"

#include <stdlib.h>
#include <string.h>

#include "clusterd/core/member/node.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "tests/sim/sim_scenario.h"

const char *const sim_fault_names[FAULT_KINDS] = {
	"power_loss",	"all_down",	  "frozen_host",      "partition",	   "one_way",
	"flap",		"corosync_crash", "corosync_restart", "clusterd_crash",	   "clusterd_hung",
	"agent_crash",	"agent_hung",	  "rolling_restart",  "slow_disk",	   "full_disk",
	"lost_disk",	"clock",	  "fence_slow",	      "fence_fails",	   "fence_lies",
	"qemu_crash",	"qemu_hang",	  "qemu_start_fails", "store_cut",	   "migration_death",
	"dead_link",	"network_gap",	  "switch_reboot",    "partial_partition", "direct_cut",
	"stalled_disk", "nas_outage",	  "replaced_disk",    "blank_images",	   "rolled_back_disk",
	"failing_disk", "clock_jump",	  "replica_crash",    "degraded"};

static const struct sim_profile profiles[] = {
	{"calm",
	 0.02,
	 {[FAULT_POWER_LOSS] = 4,
	  [FAULT_CLUSTERD_CRASH] = 4,
	  [FAULT_AGENT_CRASH] = 4,
	  [FAULT_SLOW_DISK] = 2,
	  [FAULT_QEMU_CRASH] = 4,
	  [FAULT_ROLLING_RESTART] = 1,
	  [FAULT_CLOCK] = 1,
	  [FAULT_FLAP] = 2,
	  [FAULT_COROSYNC_RESTART] = 2}},
	{"rough", 0.08, {[FAULT_POWER_LOSS] = 8,      [FAULT_ALL_DOWN] = 1,
			 [FAULT_FROZEN_HOST] = 4,     [FAULT_PARTITION] = 4,
			 [FAULT_ONE_WAY] = 2,	      [FAULT_FLAP] = 4,
			 [FAULT_COROSYNC_CRASH] = 3,  [FAULT_COROSYNC_RESTART] = 3,
			 [FAULT_CLUSTERD_CRASH] = 5,  [FAULT_CLUSTERD_HUNG] = 3,
			 [FAULT_AGENT_CRASH] = 5,     [FAULT_AGENT_HUNG] = 2,
			 [FAULT_ROLLING_RESTART] = 1, [FAULT_SLOW_DISK] = 3,
			 [FAULT_FULL_DISK] = 1,	      [FAULT_LOST_DISK] = 1,
			 [FAULT_CLOCK] = 2,	      [FAULT_FENCE_SLOW] = 2,
			 [FAULT_FENCE_FAILS] = 2,     [FAULT_QEMU_CRASH] = 5,
			 [FAULT_QEMU_HANG] = 2,	      [FAULT_QEMU_START_FAILS] = 2,
			 [FAULT_STORE_CUT] = 2,	      [FAULT_MIGRATION_DEATH] = 6}},
	{"hostile", 0.3, {[FAULT_POWER_LOSS] = 8,
			  [FAULT_ALL_DOWN] = 2,
			  [FAULT_FROZEN_HOST] = 6,
			  [FAULT_PARTITION] = 6,
			  [FAULT_ONE_WAY] = 4,
			  [FAULT_FLAP] = 5,
			  [FAULT_COROSYNC_CRASH] = 4,
			  [FAULT_COROSYNC_RESTART] = 3,
			  [FAULT_CLUSTERD_CRASH] = 6,
			  [FAULT_CLUSTERD_HUNG] = 5,
			  [FAULT_AGENT_CRASH] = 6,
			  [FAULT_AGENT_HUNG] = 4,
			  [FAULT_ROLLING_RESTART] = 1,
			  [FAULT_SLOW_DISK] = 4,
			  [FAULT_FULL_DISK] = 2,
			  [FAULT_LOST_DISK] = 2,
			  [FAULT_CLOCK] = 2,
			  [FAULT_FENCE_SLOW] = 4,
			  [FAULT_FENCE_FAILS] = 4,
			  [FAULT_FENCE_LIES] = 1,
			  [FAULT_QEMU_CRASH] = 5,
			  [FAULT_QEMU_HANG] = 3,
			  [FAULT_QEMU_START_FAILS] = 3,
			  [FAULT_STORE_CUT] = 4,
			  [FAULT_MIGRATION_DEATH] = 10}},
	/* Each of these leaves all hosts healthy, so here the oracle of `harm` has the fewest excuses. */
	{"harmless",
	 0.05,
	 {[FAULT_COROSYNC_CRASH] = 2,
	  [FAULT_COROSYNC_RESTART] = 2,
	  [FAULT_CLUSTERD_CRASH] = 4,
	  [FAULT_CLUSTERD_HUNG] = 4,
	  [FAULT_AGENT_CRASH] = 3,
	  [FAULT_AGENT_HUNG] = 3,
	  [FAULT_ROLLING_RESTART] = 1,
	  [FAULT_SLOW_DISK] = 1,
	  [FAULT_NETWORK_GAP] = 6,
	  [FAULT_SWITCH_REBOOT] = 2,
	  [FAULT_DIRECT_CUT] = 2,
	  [FAULT_STALLED_DISK] = 3,
	  [FAULT_NAS_OUTAGE] = 1}},
};

/* In addition, with replicas. per_s: as a share of the other faults. */
static const struct sim_profile replica_faults = {"replicas",
						  0.25,
						  {[FAULT_REPLACED_DISK] = 2,
						   [FAULT_BLANK_IMAGES] = 1,
						   [FAULT_ROLLED_BACK_DISK] = 2,
						   [FAULT_FAILING_DISK] = 3,
						   [FAULT_CLOCK_JUMP] = 2,
						   [FAULT_REPLICA_CRASH] = 6}};

static const struct sim_profile condition_faults = {"conditions", 0.1, {[FAULT_DEGRADED] = 1}};
static const struct sim_profile link_faults = {"links", 0.2, {[FAULT_DEAD_LINK] = 1}};
static const struct sim_profile outage_faults = {"outages",
						 0.1,
						 {[FAULT_NETWORK_GAP] = 5,
						  [FAULT_SWITCH_REBOOT] = 1,
						  [FAULT_PARTIAL_PARTITION] = 3,
						  [FAULT_DIRECT_CUT] = 2,
						  [FAULT_STALLED_DISK] = 2,
						  [FAULT_NAS_OUTAGE] = 1}};

#define REAL_RARER 5 /* with real timings there are so many times fewer faults, or most hosts would always boot */
#define PORT_LATE_US 8000000  /* a port of a switch that has rebooted forwards so much later, at most */
#define NFS_LATE_US 96000000  /* the longest pause of Linux's NFS client between its attempts in an outage of 180 s */
#define KNET_SWITCH_US 600000 /* until corosync uses the other link, at most; less than its token timeout */
/* After a longer stop of corosync the host is isolated, and its domains may need a fence. `harm` judges that one. */
#define RESTART_MAX_US 20000000
#define RING_AGAIN_US 4000000 /* a corosync that has begun is in the ring again, and its clusterd synced */

struct sim_faults {
	struct sim_planned_fault *list;
	unsigned cuts; /* partitions under way: the last one to end makes the cables whole */
};

const struct sim_profile *faults_profile(const char *name)
{
	for (size_t i = 0; i < sizeof(profiles) / sizeof(*profiles); i++)
		if (!strcmp(profiles[i].name, name))
			return &profiles[i];
	return NULL;
}

const char *faults_profile_names(void)
{
	return "calm, rough, hostile, harmless";
}

/* ---- the list ----------------------------------------------------------------------- */

static enum sim_fault random_fault_kind(const struct sim_profile *profile, struct sim_rng *rng)
{
	unsigned sum = 0, at;

	for (int i = 0; i < FAULT_KINDS; i++)
		sum += profile->weight[i];
	at = (unsigned)sim_random(rng, sum);
	for (int i = 0; i < FAULT_KINDS; i++) {
		if (at < profile->weight[i])
			return (enum sim_fault)i;
		at -= profile->weight[i];
	}
	return FAULT_POWER_LOSS;
}

/* Returns how long such a fault lasts at most on real hardware; 0: the usual time is long enough. */
static uint64_t real_duration_max_ms(enum sim_fault kind)
{
	switch (kind) {
	case FAULT_COROSYNC_CRASH:
	case FAULT_COROSYNC_RESTART:
	case FAULT_CLUSTERD_CRASH:
	case FAULT_CLUSTERD_HUNG:
	case FAULT_AGENT_CRASH:
	case FAULT_AGENT_HUNG:
	case FAULT_STALLED_DISK:
	case FAULT_DIRECT_CUT:
		return 120000;
	case FAULT_NAS_OUTAGE:
		return 180000;
	case FAULT_FROZEN_HOST:
	case FAULT_PARTITION:
	case FAULT_ONE_WAY:
	case FAULT_PARTIAL_PARTITION:
	case FAULT_SWITCH_REBOOT:
		return 300000;
	case FAULT_STORE_CUT:
		return 900000;
	default:
		return 0;
	}
}

/* Short ones are the rule; some last longer than any time-out of the cluster. */
static uint64_t random_duration_ms(const struct sim_options *o, enum sim_fault kind, struct sim_rng *rng)
{
	uint64_t ms = 10 + sim_random(rng, sim_chance(rng, 0.3) ? 50000 : 5000);

	if (o->real_timings && real_duration_max_ms(kind) && sim_chance(rng, 0.4))
		return sim_random_between(rng, 10000, real_duration_max_ms(kind));
	switch (kind) {
	case FAULT_NETWORK_GAP:
		return sim_random_between(rng, 1000, 10000);
	case FAULT_SWITCH_REBOOT:
	case FAULT_PARTIAL_PARTITION:
	case FAULT_STALLED_DISK:
	case FAULT_NAS_OUTAGE:
		return sim_random_between(rng, 5000, 60000);
	case FAULT_POWER_LOSS:
		return ms + 1000;
	case FAULT_ALL_DOWN:
		return ms / 4;
	case FAULT_COROSYNC_CRASH:
	case FAULT_CLUSTERD_CRASH:
	case FAULT_AGENT_CRASH:
		return ms / 8;
	case FAULT_LOST_DISK:
		return ms / 10;
	case FAULT_COROSYNC_RESTART:
		return ms / 20;
	case FAULT_FLAP:
		return ms / 50;
	case FAULT_FENCE_SLOW:
	case FAULT_FENCE_FAILS:
	case FAULT_FENCE_LIES:
		return 3 * ms;
	case FAULT_QEMU_HANG:
		return sim_random_between(rng, 2000, 60000);
	default:
		return ms;
	}
}

/* Appends to a list of n faults, and returns their new number. */
static size_t draw_faults(const struct sim_options *o, const struct sim_profile *profile, double per_s,
			  struct sim_rng rng, struct sim_planned_fault **ret, size_t n)
{
	uint64_t end = (uint64_t)o->minutes * 60000000, at = 0,
		 gap_ms = (uint64_t)(2e3 / per_s) * (o->real_timings ? REAL_RARER : 1);

	for (;;) {
		/* Troubles come in rows: the next one may strike while the cluster still answers to the last. */
		uint64_t most_ms = sim_random(&rng, 4) ? gap_ms * 4 / 3 : 100u << sim_random(&rng, 6);
		struct sim_planned_fault f;

		/* One draw per statement: compilers differ in the order within one. */
		at += 1000 * sim_random(&rng, most_ms);
		if (at >= end)
			return n;
		f = (struct sim_planned_fault){.at_us = at};
		f.kind = random_fault_kind(profile, &rng);
		f.for_us = 1000 * random_duration_ms(o, f.kind, &rng);
		f.host = (unsigned)sim_random_between(&rng, 1, o->hosts);
		f.variant = (uint32_t)sim_random_between(&rng, 1, UINT32_MAX);
		*ret = mem_realloc(*ret, mem_round_up_array_capacity(n + 1) * sizeof(**ret));
		(*ret)[n++] = f;
	}
}

size_t faults_plan(const struct sim_options *o, struct sim_planned_fault **ret)
{
	size_t n;

	*ret = NULL;
	n = draw_faults(o, o->profile, o->profile->per_s, sim_rng_derive(o->seed, RNG_FAULTS, 0), ret, 0);
	if (o->conditions)
		n = draw_faults(o, &condition_faults, condition_faults.per_s,
				sim_rng_derive(o->seed, RNG_CONDITION_FAULTS, 0), ret, n);
	n = draw_faults(o, &link_faults, o->profile->per_s * link_faults.per_s,
			sim_rng_derive(o->seed, RNG_DEAD_LINKS, 0), ret, n);
	if (!o->profile->weight[FAULT_NETWORK_GAP])
		n = draw_faults(o, &outage_faults, o->profile->per_s * outage_faults.per_s,
				sim_rng_derive(o->seed, RNG_OUTAGES, 0), ret, n);
	if (!o->replicas && !o->async_replicas)
		return n;
	return draw_faults(o, &replica_faults, o->profile->per_s * replica_faults.per_s,
			   sim_rng_derive(o->seed, RNG_REPLICA_FAULTS, 0), ret, n);
}

/* ---- ends ------------------------------------------------------------------------------ */

static void restore_power(struct sim *s, struct sim_host *none, uint64_t id, void *p)
{
	host_power_on(s, &s->host[id]);
}

static void thaw_host(struct sim *s, struct sim_host *none, uint64_t id, void *p)
{
	if (s->host[id].frozen)
		sim_trace(s, "fault ends: %s goes on", s->host[id].name);
	host_thaw(s, &s->host[id]);
}

static void restart_clusterd(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	host_clusterd_start(s, h);
}

static void restart_agent(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	host_agent_start(s, h);
}

static void restart_corosync(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	struct node_event e = {
		.type = NODE_EVENT_CONNECTED, .now_ms = sim_clock_ms(s, h), .wall_ms = sim_wall_ms(s, h)};

	if (h->worker)
		return;
	sim_trace(s, "fault ends: %s has a corosync again", h->name);
	group_set_corosync_running(s, h, true);
	if (host_node(h) && !node_is_stopped(host_node(h))) {
		node_step(host_node(h), &e);
		group_join(s, h);
	}
	group_changed(s, 100000 + sim_random(sim_rng(s, RNG_RING, 0), 500000));
}

static void resume_clusterd(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	host_clusterd_hang(s, h, false);
}

static void resume_agent(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	agent_hang(s, h, false);
}

static void heal_network(struct sim *s, struct sim_host *none, uint64_t arg, void *p)
{
	if (--s->faults->cuts)
		return;
	sim_trace(s, "fault ends: all cables are whole");
	group_heal_links(s);
	group_changed(s, 100000 + sim_random(sim_rng(s, RNG_RING, 0), 1000000));
}

static void plug_in(struct sim *s, struct sim_host *none, uint64_t id, void *p)
{
	if (!s->host[id].unplugged || --s->host[id].unplugged)
		return;
	sim_trace(s, "fault ends: %s has its network again", s->host[id].name);
	group_changed(s, 100000 + sim_random(sim_rng(s, RNG_RING, 0), 1000000));
}

static void end_switch_reboot(struct sim *s, struct sim_host *none, uint64_t arg, void *p)
{
	s->switch_reboots -= s->switch_reboots > 0;
}

static void reconnect_nas(struct sim *s, struct sim_host *none, uint64_t id, void *p)
{
	if (s->host[id].nas_outages && !--s->host[id].nas_outages)
		sim_trace(s, "fault ends: %s reaches the NAS again", s->host[id].name);
}

static void repair_disk(struct sim *s, struct sim_host *none, uint64_t id, void *p)
{
	disk_set_fault_mode(host_disk(&s->host[id]), DISK_WORKS);
}

static void repair_data_disk(struct sim *s, struct sim_host *none, uint64_t id, void *p)
{
	if (s->host[id].disk_failures && !--s->host[id].disk_failures)
		sim_trace(s, "fault ends: the data disk of %s works again", s->host[id].name);
}

/* The plain form is an hour ahead. */
static int64_t clock_jump_ms(const struct sim_planned_fault *f)
{
	static const int64_t jumps_s[] = {3600, -3600, 30 * 86400, -30 * 86400, 20, -20, 120, -120};

	return 1000 * jumps_s[f->variant / 2 % ARRAY_SIZE(jumps_s)];
}

static void correct_clock(struct sim *s, struct sim_host *none, uint64_t id, void *fault)
{
	sim_trace(s, "fault ends: the clock of %s is corrected", s->host[id].name);
	s->host[id].wall_skew_ms -= clock_jump_ms(fault);
}

static void restore_storage(struct sim *s, struct sim_host *none, uint64_t id, void *p)
{
	s->host[id].store_cut = false;
}

/* arg: twice the host's ID, plus the condition. */
static void end_degradation(struct sim *s, struct sim_host *none, uint64_t arg, void *p)
{
	unsigned *faults = &s->host[arg / 2].degraded[arg % 2];

	*faults -= *faults > 0;
}

static void repair_fence_device(struct sim *s, struct sim_host *none, uint64_t id, void *p)
{
	fence_set_fault_mode(s, &s->host[id], FENCE_WORKS);
}

/* ---- faults ---------------------------------------------------------------------------------- */

static void lose_power(struct sim *s, struct sim_host *h, uint64_t for_us)
{
	host_power_off(s, h, "fault");
	sim_schedule(s, for_us, NULL, LIFE_POWER, restore_power, h->id, NULL, NULL);
}

static void on_power_loss(struct sim *s, struct sim_host *none, uint64_t id, void *p)
{
	lose_power(s, &s->host[id], 5000000);
}

static void crash_clusterd(struct sim *s, struct sim_host *h, uint64_t for_us)
{
	if (!host_node(h))
		return;
	host_clusterd_stop(s, h);
	sim_schedule(s, for_us, h, LIFE_POWER, restart_clusterd, 0, NULL, NULL);
}

static void crash_agent(struct sim *s, struct sim_host *h, uint64_t for_us)
{
	host_agent_stop(s, h);
	sim_schedule(s, for_us, h, LIFE_POWER, restart_agent, 0, NULL, NULL);
}

static void end_corosync(struct sim *s, struct sim_host *h, uint64_t for_us, bool orderly)
{
	struct node_event e = {
		.type = NODE_EVENT_DISCONNECTED, .now_ms = sim_clock_ms(s, h), .wall_ms = sim_wall_ms(s, h)};

	if (!h->powered || h->worker)
		return;
	if (orderly) {
		uint64_t restart_us = for_us < RESTART_MAX_US ? for_us : RESTART_MAX_US;

		if (group_stop_corosync(s, h))
			h->restarting_until_us = s->now_us + restart_us + RING_AGAIN_US;
	} else {
		host_mark_unhealthy(s, h);
		group_set_corosync_running(s, h, false);
	}
	e.u.disconnected.ended = true;
	e.u.disconnected.text = "corosync ended";
	if (host_node(h))
		node_step(host_node(h), &e);
	group_changed(s, 0);
	sim_schedule(s, for_us, h, LIFE_POWER, restart_corosync, 0, NULL, NULL);
}

static void cut_storage(struct sim *s, struct sim_host *h, uint64_t for_us)
{
	h->store_cut = true;
	sim_schedule(s, for_us, NULL, LIFE_POWER, restore_storage, h->id, NULL, NULL);
}

static void lose_pool(struct sim *s, struct sim_host *h, uint64_t for_us)
{
	h->nas_outages++;
	sim_schedule(s, for_us, NULL, LIFE_POWER, reconnect_nas, h->id, NULL, NULL);
}

/* The plain form isolates the host. With the variant 4 only one part reaches the pool. */
static void partition_network(struct sim *s, const struct sim_planned_fault *f, struct sim_rng *rng)
{
	uint64_t parts = sim_random_between(rng, 2, 3), part[SIM_HOSTS_MAX + 1];

	for (unsigned i = 1; i <= s->o.hosts; i++)
		part[i] = f->variant ? sim_random(rng, parts) : i == f->host;
	for (unsigned i = 1; i <= s->o.hosts; i++)
		for (unsigned k = 1; k <= s->o.hosts; k++)
			if (part[i] != part[k])
				group_cut_link(s, &s->host[i], &s->host[k], true);
	for (unsigned i = 1; i <= s->o.hosts && f->variant & 4; i++)
		if (part[i] != part[f->host])
			lose_pool(s, &s->host[i], f->for_us);
	s->faults->cuts++;
	sim_schedule(s, f->for_us, NULL, LIFE_POWER, heal_network, 0, NULL, NULL);
	group_changed(s, 0);
}

/* In the plain form nobody hears the host. */
static void partition_one_way(struct sim *s, struct sim_host *h, const struct sim_planned_fault *f, struct sim_rng *rng)
{
	bool all = !f->variant || sim_chance(rng, 0.5), out = !f->variant || sim_chance(rng, 0.5);
	uint64_t other = sim_random_between(rng, 1, s->o.hosts);

	for (unsigned i = 1; i <= s->o.hosts; i++)
		if (all || i == other)
			group_cut_link(s, out ? h : &s->host[i], out ? &s->host[i] : h, i != h->id);
	s->faults->cuts++;
	sim_schedule(s, f->for_us, NULL, LIFE_POWER, heal_network, 0, NULL, NULL);
	group_changed(s, 0);
}

/* Returns the host that h loses. In the plain form it is the one before it: the last one for host1. */
static struct sim_host *choose_peer(struct sim *s, const struct sim_planned_fault *f, struct sim_rng *rng)
{
	uint64_t back = f->variant && s->o.hosts > 1 ? sim_random_between(rng, 1, s->o.hosts - 1) : 1;

	return &s->host[1 + (f->host - 1 + s->o.hosts - back) % s->o.hosts];
}

/* The variant 2 makes it two peers. */
static void partition_partially(struct sim *s, struct sim_host *h, const struct sim_planned_fault *f,
				struct sim_rng *rng)
{
	for (unsigned n = f->variant & 2 ? 2 : 1; n; n--) {
		struct sim_host *peer = choose_peer(s, f, rng);

		sim_trace(s, "%s and %s lose each other", h->name, peer->name);
		group_cut_link(s, h, peer, peer != h);
		group_cut_link(s, peer, h, peer != h);
	}
	s->faults->cuts++;
	sim_schedule(s, f->for_us, NULL, LIFE_POWER, heal_network, 0, NULL, NULL);
	group_changed(s, 0);
}

/* With the variant 4 the pool and the fence devices are behind the same cable. */
static void unplug(struct sim *s, struct sim_host *h, const struct sim_planned_fault *f, uint64_t for_us)
{
	if (f->variant & 4)
		cut_storage(s, h, for_us);
	h->unplugged++;
	sim_schedule(s, for_us, NULL, LIFE_POWER, plug_in, h->id, NULL, NULL);
	group_changed(s, 0);
}

/* Returns how much later than the fault's end the host notices it. In the plain form only the named host is late. */
static uint64_t draw_lateness_us(const struct sim_planned_fault *f, unsigned host, uint64_t max_us, struct sim_rng *rng)
{
	if (!f->variant)
		return host == f->host ? max_us : 0;
	return sim_chance(rng, 0.5) ? sim_random(rng, max_us) : 0;
}

static void reboot_switch(struct sim *s, const struct sim_planned_fault *f, struct sim_rng *rng)
{
	s->switch_reboots++;
	sim_schedule(s, f->for_us, NULL, LIFE_POWER, end_switch_reboot, 0, NULL, NULL);
	for (unsigned i = 1; i <= s->o.hosts; i++)
		unplug(s, &s->host[i], f, f->for_us + draw_lateness_us(f, i, PORT_LATE_US, rng));
}

/* A client doubles the pause between its attempts, so it can be late by as much as the outage has lasted. */
static void stop_nas(struct sim *s, const struct sim_planned_fault *f, struct sim_rng *rng)
{
	uint64_t late_us = f->for_us < NFS_LATE_US ? f->for_us : NFS_LATE_US;

	for (unsigned i = 1; i <= s->o.hosts; i++)
		lose_pool(s, &s->host[i], f->for_us + draw_lateness_us(f, i, late_us, rng));
}

/* The variant chooses the link with 2, and with 4 all hosts. The plain form is link 0 of the host. */
static bool has_dead_link(const struct sim_planned_fault *f, unsigned host)
{
	return host == f->host || f->variant & 4;
}

static void repair_link(struct sim *s, struct sim_host *none, uint64_t link, void *fault)
{
	sim_trace(s, "fault ends: link %lu works again", link);
	for (unsigned i = 1; i <= s->o.hosts; i++)
		s->host[i].link_failures[link] -= has_dead_link(fault, i) && s->host[i].link_failures[link];
}

static void on_knet_switched(struct sim *s, struct sim_host *none, uint64_t arg, void *p)
{
	group_changed(s, 0);
}

/* Only one link fails at a time. With both it would be a partition. */
static void kill_link(struct sim *s, const struct sim_planned_fault *f, struct sim_rng *rng)
{
	unsigned link = f->variant / 2 % SIM_LINKS;
	uint64_t switch_us = sim_random_between(rng, KNET_SWITCH_US / 2, KNET_SWITCH_US);

	for (unsigned i = 1; i <= s->o.hosts; i++)
		if (s->host[i].link_failures[!link] || s->now_us < s->host[i].knet_switches_until_us + KNET_SWITCH_US)
			return;
	for (unsigned i = 1; i <= s->o.hosts; i++)
		if (has_dead_link(f, i) && !s->host[i].link_failures[link]++ && link == 0)
			s->host[i].knet_switches_until_us = s->now_us + switch_us;
	group_changed(s, 0);
	sim_schedule(s, switch_us, NULL, LIFE_POWER, on_knet_switched, 0, NULL, NULL);
	sim_schedule(s, f->for_us, NULL, LIFE_POWER, repair_link, link, (void *)f, NULL);
}

static void rolling_restart(struct sim *s, struct sim_host *none, uint64_t id, void *p)
{
	struct sim_host *h = &s->host[id];

	if (h->powered && !h->frozen) {
		crash_clusterd(s, h, 200000 + sim_random(sim_rng(s, RNG_FAULTS, h->id), 800000));
		crash_agent(s, h, 200000 + sim_random(sim_rng(s, RNG_FAULTS, h->id), 800000));
	}
	if (id < s->o.hosts && (!s->quiet || sim_is_scripted(s)))
		sim_schedule(s, 3000000, NULL, LIFE_POWER, rolling_restart, id + 1, NULL, NULL);
}

/* What a majority of the voters' disks holds is guaranteed; so a majority keeps its own, by whoever's account of the
 * voters. And none is lost while hosts get their votes back: a member that does not know yet that the change was
 * committed asks for a majority of the voters before it too, and waits for a person if one of two has lost its log
 * (docs/internals/log.md). */
static bool disk_is_expendable(const struct sim *s, const struct sim_host *h)
{
	unsigned lost = 1, members = s->o.hosts - s->o.workers;

	if (h->worker || s->o.roles)
		return false;
	for (unsigned i = 1; i <= s->o.hosts; i++)
		lost += &s->host[i] != h && disk_is_log_incomplete(host_disk(&s->host[i]));
	for (unsigned i = 1; i <= s->o.hosts; i++) {
		const struct node *node = host_node(&s->host[i]);

		const size_t voters = node ? node_model(node)->state->n_voters : 0;

		if (voters && (voters < members || lost > (voters - 1) / 2))
			return false;
	}
	return lost <= (members - 1) / 2 && !disk_is_log_incomplete(host_disk(h));
}

static void lose_disk(struct sim *s, struct sim_host *h, uint64_t for_us)
{
	if (!disk_is_expendable(s, h) || !host_node(h))
		return;
	sim_trace(s, "%s: its database is corrupt, and set aside", h->name);
	host_clusterd_stop(s, h);
	disk_lose_log(host_disk(h));
	sim_schedule(s, for_us, h, LIFE_POWER, restart_clusterd, 0, NULL, NULL);
}

static void crash_migration_peer(struct sim *s, const struct sim_planned_fault *f, struct sim_rng *rng)
{
	struct sim_host *source = NULL, *destination = NULL, *h;

	if (!migration_in_progress(s, &source, &destination))
		return;
	h = sim_chance(rng, 0.5) ? source : destination;
	switch (sim_random(rng, 7)) {
	case 5:
		/* Who sleeps through a move of the guest and its way back must not take the old copy for the new one.
		 */
		agent_hang(s, source, true);
		sim_schedule(s, f->for_us + 5000000, source, LIFE_AGENT, resume_agent, 0, NULL, NULL);
		break;
	case 6:
		agent_hang(s, source, true);
		sim_schedule(s, f->for_us + 5000000, source, LIFE_AGENT, resume_agent, 0, NULL, NULL);
		sim_schedule(s, sim_random(rng, 3000000), NULL, LIFE_POWER, on_power_loss, destination->id, NULL, NULL);
		break;
	case 0:
		lose_power(s, h, f->for_us + 2000000);
		break;
	case 1:
		crash_clusterd(s, h, f->for_us / 8);
		break;
	case 2:
		crash_agent(s, h, f->for_us / 8);
		break;
	case 3:
		crash_agent(s, source, f->for_us / 8);
		crash_agent(s, destination, f->for_us / 8);
		break;
	default:
		group_cut_link(s, source, destination, true);
		group_cut_link(s, destination, source, true);
		s->faults->cuts++;
		sim_schedule(s, f->for_us, NULL, LIFE_POWER, heal_network, 0, NULL, NULL);
		group_changed(s, 0);
	}
}

static void inject_host_fault(struct sim *s, struct sim_host *h, const struct sim_planned_fault *f)
{
	switch (f->kind) {
	case FAULT_POWER_LOSS:
		lose_power(s, h, f->for_us);
		break;
	case FAULT_FROZEN_HOST:
		host_freeze(s, h);
		sim_schedule(s, f->for_us, NULL, LIFE_POWER, thaw_host, h->id, NULL, NULL);
		break;
	case FAULT_COROSYNC_CRASH:
		end_corosync(s, h, f->for_us, false);
		break;
	case FAULT_COROSYNC_RESTART:
		end_corosync(s, h, f->for_us, true);
		break;
	case FAULT_CLUSTERD_CRASH:
		crash_clusterd(s, h, f->for_us);
		break;
	case FAULT_CLUSTERD_HUNG:
		host_clusterd_hang(s, h, true);
		sim_schedule(s, f->for_us, h, LIFE_CLUSTERD, resume_clusterd, 0, NULL, NULL);
		break;
	case FAULT_AGENT_CRASH:
		crash_agent(s, h, f->for_us);
		break;
	case FAULT_AGENT_HUNG:
		if (!agent_is_running(h))
			break;
		agent_hang(s, h, true);
		sim_schedule(s, f->for_us, h, LIFE_AGENT, resume_agent, 0, NULL, NULL);
		break;
	case FAULT_SLOW_DISK:
	case FAULT_STALLED_DISK:
	case FAULT_FULL_DISK:
		disk_set_fault_mode(host_disk(h), f->kind == FAULT_SLOW_DISK   ? DISK_SLOW
						  : f->kind == FAULT_FULL_DISK ? DISK_FULL
									       : DISK_STALLED);
		sim_schedule(s, f->for_us, NULL, LIFE_POWER, repair_disk, h->id, NULL, NULL);
		break;
	case FAULT_LOST_DISK:
		lose_disk(s, h, f->for_us);
		break;
	case FAULT_CLOCK:
		h->wall_skew_ms += f->variant & 2 ? -3600000 : 3600000;
		break;
	case FAULT_CLOCK_JUMP:
		h->wall_skew_ms += clock_jump_ms(f);
		sim_schedule(s, f->for_us, NULL, LIFE_POWER, correct_clock, h->id, (void *)f, NULL);
		break;
	case FAULT_FAILING_DISK:
		h->disk_failures++;
		sim_schedule(s, f->for_us, NULL, LIFE_POWER, repair_data_disk, h->id, NULL, NULL);
		break;
	case FAULT_QEMU_START_FAILS:
		qemu_fault_starts_fail(s, h, f->for_us);
		break;
	case FAULT_DEGRADED:
		h->degraded[f->variant / 2 % 2]++;
		h->first_degraded_us = h->first_degraded_us ?: s->now_us;
		sim_schedule(s, f->for_us, NULL, LIFE_POWER, end_degradation, 2 * h->id + f->variant / 2 % 2, NULL,
			     NULL);
		break;
	case FAULT_STORE_CUT:
		cut_storage(s, h, f->for_us);
		break;
	default:
		break;
	}
}

static void inject_fence_fault(struct sim *s, struct sim_host *h, const struct sim_planned_fault *f)
{
	enum fence_mood mood = f->kind == FAULT_FENCE_SLOW    ? FENCE_SLOW
			       : f->kind == FAULT_FENCE_FAILS ? FENCE_FAILS
							      : FENCE_LIES;
	unsigned members = s->o.hosts - s->o.workers;

	/* With two or four hosts half of them may go on alone on the word of a fence device: a liar there may cost
	 * acknowledged commands, which is an assumption that is broken, not a fault that is borne
	 * (docs/internals/simulation.md). */
	if (mood == FENCE_LIES && (members == 2 || members == 4 || s->o.roles))
		return;
	fence_set_fault_mode(s, h, mood);
	sim_schedule(s, f->for_us, NULL, LIFE_POWER, repair_fence_device, h->id, NULL, NULL);
}

/* In the plain form the host keeps its power. */
static void damage_data_disk(struct sim *s, struct sim_host *h, const struct sim_planned_fault *f, struct sim_rng *rng)
{
	enum disk_damage damage = f->kind == FAULT_REPLACED_DISK  ? DAMAGE_MISSING
				  : f->kind == FAULT_BLANK_IMAGES ? DAMAGE_EMPTY
								  : DAMAGE_ROLLED_BACK;

	if (f->variant & 2)
		lose_power(s, h, f->for_us + 1000000);
	replicas_damage(s, h, damage, rng);
	async_replicas_damage(s, h, damage);
}

static void execute_fault(struct sim *s, struct sim_host *none, uint64_t arg, void *p);

void fault_inject(struct sim *s, const struct sim_planned_fault *f)
{
	/* An upgrade or a disaster has turned the replicas off. */
	if (replica_faults.weight[f->kind] && !s->o.replicas && !s->o.async_replicas)
		return;
	/* Half of them under load: what matters is what was on its way. */
	if (f->variant & 1) {
		struct sim_rng rng = {~(uint64_t)f->variant};

		for (int i = 0; i < 2; i++) {
			struct sim_rng burst = sim_rng_split(&rng);

			burst_send(s, &burst, &s->host[sim_random_between(&rng, 1, s->o.hosts)], 6);
		}
		sim_schedule(s, sim_random(&rng, 4000), NULL, LIFE_POWER, execute_fault, 0, (void *)f, NULL);
	} else {
		execute_fault(s, NULL, 0, (void *)f);
	}
}

static void execute_fault(struct sim *s, struct sim_host *none, uint64_t arg, void *p)
{
	const struct sim_planned_fault *f = p;
	struct sim_host *h = &s->host[f->host];
	struct sim_rng rng = {f->variant};

	sim_trace(s, "fault %s, %s, for %lu ms", sim_fault_names[f->kind], h->name, f->for_us / 1000);
	s->r->faults[f->kind]++;
	switch (f->kind) {
	case FAULT_ALL_DOWN:
		for (unsigned i = 1; i <= s->o.hosts; i++)
			lose_power(s, &s->host[i], f->for_us + sim_random(&rng, 3000000));
		break;
	case FAULT_PARTITION:
	case FAULT_FLAP:
		partition_network(s, f, &rng);
		break;
	case FAULT_ONE_WAY:
		partition_one_way(s, h, f, &rng);
		break;
	case FAULT_PARTIAL_PARTITION:
		partition_partially(s, h, f, &rng);
		break;
	case FAULT_DIRECT_CUT:
		link_block(s, h, choose_peer(s, f, &rng), f->for_us);
		break;
	case FAULT_NETWORK_GAP:
		unplug(s, h, f, f->for_us);
		break;
	case FAULT_SWITCH_REBOOT:
		reboot_switch(s, f, &rng);
		break;
	case FAULT_NAS_OUTAGE:
		stop_nas(s, f, &rng);
		break;
	case FAULT_DEAD_LINK:
		kill_link(s, f, &rng);
		break;
	case FAULT_ROLLING_RESTART:
		rolling_restart(s, NULL, 1, NULL);
		break;
	case FAULT_FENCE_SLOW:
	case FAULT_FENCE_FAILS:
	case FAULT_FENCE_LIES:
		inject_fence_fault(s, h, f);
		break;
	case FAULT_QEMU_CRASH:
		qemu_fault_crash(s, h, f->variant / 2);
		break;
	case FAULT_QEMU_HANG:
		qemu_fault_hang(s, h, f->variant / 2, f->for_us);
		break;
	case FAULT_MIGRATION_DEATH:
		crash_migration_peer(s, f, &rng);
		break;
	case FAULT_REPLICA_CRASH:
		replicas_kill_processes(s, h);
		break;
	case FAULT_REPLACED_DISK:
	case FAULT_BLANK_IMAGES:
	case FAULT_ROLLED_BACK_DISK:
		damage_data_disk(s, h, f, &rng);
		break;
	default:
		inject_host_fault(s, h, f);
		break;
	}
}

static void on_fault_due(struct sim *s, struct sim_host *none, uint64_t arg, void *p)
{
	fault_inject(s, p);
}

void faults_new(struct sim *s)
{
	const struct sim_scenario *sc = s->o.scenario;
	struct sim_faults *f = s->faults = mem_alloc(sizeof(*f));
	size_t n = sc ? sc->n_faults : faults_plan(&s->o, &f->list);
	struct sim_planned_fault *list = sc ? sc->faults : f->list;

	for (size_t i = 0; i < n; i++)
		sim_schedule(s, list[i].at_us, NULL, LIFE_POWER, on_fault_due, 0, &list[i], NULL);
}

void faults_free(struct sim *s)
{
	if (!s->faults)
		return;
	free(s->faults->list);
	free(s->faults);
}

void faults_heal_all(struct sim *s)
{
	group_heal_links(s);
	s->switch_reboots = 0;
	for (unsigned i = 1; i <= s->o.hosts; i++) {
		struct sim_host *h = &s->host[i];

		disk_set_fault_mode(host_disk(h), DISK_WORKS);
		fence_set_fault_mode(s, h, FENCE_WORKS);
		qemu_fault_starts_fail(s, h, 0);
		h->store_cut = false;
		h->unplugged = h->nas_outages = h->disk_failures = h->degraded[0] = h->degraded[1] = 0;
		memset(h->link_failures, 0, sizeof(h->link_failures));
		host_thaw(s, h);
		host_power_on(s, h);
		if (host_node(h))
			host_clusterd_hang(s, h, false);
		if (agent_is_running(h))
			agent_hang(s, h, false);
	}
	group_changed(s, 500000);
}
