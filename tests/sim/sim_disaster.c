/* Most hosts are gone for good, in the middle of whatever goes on; a person lets the rest go on
 * (clusterd/core/member/node_recover.c) and says the truth: the others are off, and stay so until those left can be
 * asked. Then some return, with their old logs: they must take no part. */
#include "tests/sim/sim.h"

#include <stdlib.h>
#include <string.h>

#include "clusterd/core/member/node.h"
#include "lib/base/buf.h"

#define RETRY_US 5000000 /* a person who is refused reads why, and tries again */
#define RETURN_US 60000000
#define WATCH_US 200000

struct sim_disaster {
	uint64_t gone;		    /* a bit a host */
	uint64_t querying_until_us; /* the host that was asked may die before it answers */
	bool recovered;
};

static bool is_host_destroyed(const struct sim *s, unsigned id)
{
	return s->disaster->gone >> id & 1;
}

/* What is left can be asked: that is what the person vouches for. NULL: nobody answers. */
static const struct node *find_responsive_host(const struct sim *s)
{
	for (unsigned i = 1; i <= s->o.hosts; i++)
		if (!is_host_destroyed(s, i) && !s->host[i].worker && host_node(&s->host[i]) &&
		    node_is_caught_up(host_node(&s->host[i])))
			return host_node(&s->host[i]);
	return NULL;
}

static void on_lost_host_returns(struct sim *s, struct sim_host *none, uint64_t id, void *p)
{
	if (!find_responsive_host(s)) {
		sim_schedule(s, RETRY_US, NULL, LIFE_POWER, on_lost_host_returns, id, NULL, NULL);
		return;
	}
	s->host[id].gone = false;
	host_power_on(s, &s->host[id]);
}

static void schedule_hosts_return(struct sim *s)
{
	uint64_t together = sim_random(sim_rng(s, RNG_DISASTER, 0), RETURN_US);

	/* Often at once: then they are a majority of the voters that they remember. */
	for (unsigned i = 1; i <= s->o.hosts; i++)
		if (is_host_destroyed(s, i))
			sim_schedule(s,
				     sim_chance(sim_rng(s, RNG_DISASTER, 0), 0.7)
					     ? together
					     : sim_random(sim_rng(s, RNG_DISASTER, 0), RETURN_US),
				     NULL, LIFE_POWER, on_lost_host_returns, i, NULL, NULL);
}

/* What was done counts, not what was answered: the host may have died in between. And half of the voters may have gone
 * on by themselves, with a fence confirmation: then nobody was given up. */
static void finish_recovery(struct sim *s, const struct node *left)
{
	s->disaster->recovered = true;
	s->r->recoveries += model_last_quorum_recovery(node_model(left)) != 0;
	for (unsigned i = 1; i <= s->o.hosts; i++) {
		const Gantry__Host *h = model_host(node_model(left), s->host[i].name);

		s->host[i].given_up = h && h->given_up;
	}
	schedule_hosts_return(s);
}

static void on_reply(void *data, const Gantry__CommandResult *result)
{
	struct sim *s = data;
	const char *names = strstr(result->text, "reboot them:");

	s->disaster->querying_until_us = 0;
	while (names && (names = strstr(names + 1, " host")))
		host_reboot(s, &s->host[atoi(names + strlen(" host"))]);
	sim_trace(s, "a person wants the rest to go on: %s", result->status ? result->text : "done");
}

static void request_recovery(struct sim *s, struct sim_host *none, uint64_t arg, void *p)
{
	struct sim_disaster *d = s->disaster;
	const struct node *left = find_responsive_host(s);
	struct node_event e = {.type = NODE_EVENT_RECOVER, .u.recover = {.cb = on_reply, .data = s}};
	char *names[SIM_HOSTS_MAX];
	struct sim_host *h;

	if (d->recovered)
		return;
	sim_schedule(s, RETRY_US, NULL, LIFE_POWER, request_recovery, 0, NULL, NULL);
	if (left) {
		finish_recovery(s, left);
		return;
	}
	do
		h = &s->host[1 + sim_random(sim_rng(s, RNG_DISASTER, 1), s->o.hosts)];
	while (is_host_destroyed(s, h->id) || h->worker);
	if (s->now_us < d->querying_until_us || !host_clusterd_is_responsive(h))
		return;
	for (unsigned i = 1; i <= s->o.hosts; i++) {
		/* A worker may also be off because it sleeps, and only a leader would wake it. */
		if (is_host_destroyed(s, i) || (s->host[i].worker && s->host[i].sleeps && !s->host[i].powered))
			names[e.u.recover.n++] = s->host[i].name;
		if (is_host_destroyed(s, i) || (s->host[i].worker && !qemu_first(&s->host[i])))
			check_domains_gone(s, &s->host[i]);
	}
	e.u.recover.hosts = names;
	e.now_ms = sim_clock_ms(s, h);
	e.wall_ms = sim_wall_ms(s, h);
	d->querying_until_us = s->now_us + 8 * RETRY_US;
	checks_recovering(s);
	node_step(host_node(h), &e);
}

static void check_lost_hosts_quorum(struct sim *s, struct sim_host *none, uint64_t arg, void *p)
{
	for (unsigned i = 1; i <= s->o.hosts; i++)
		if (s->host[i].given_up && host_node(&s->host[i]) && node_is_quorate(host_node(&s->host[i])))
			sim_violation(s, "given-up", "%s was given up, and goes on with its old log", s->host[i].name);
	sim_schedule(s, WATCH_US, NULL, LIFE_POWER, check_lost_hosts_quorum, 0, NULL, NULL);
}

static void begin_disaster(struct sim *s)
{
	for (unsigned i = 1; i <= s->o.hosts; i++) {
		s->host[i].gone = is_host_destroyed(s, i);
		if (is_host_destroyed(s, i))
			host_power_off(s, &s->host[i], "gone for good");
	}
	sim_schedule(s, RETRY_US + sim_random(sim_rng(s, RNG_DISASTER, 0), 30000000), NULL, LIFE_POWER,
		     request_recovery, 0, NULL, NULL);
	sim_schedule(s, WATCH_US, NULL, LIFE_POWER, check_lost_hosts_quorum, 0, NULL, NULL);
}

bool disaster_inject_on_hosts(struct sim *s, uint64_t gone)
{
	bool survivor = false;

	for (unsigned i = 1; i <= s->o.hosts; i++)
		survivor |= !s->host[i].worker && !(gone >> i & 1);
	if (!survivor || s->disaster || s->o.disaster)
		return false;
	s->disaster = mem_alloc(sizeof(*s->disaster));
	s->disaster->gone = gone;
	begin_disaster(s);
	return true;
}

void disaster_inject(struct sim *s)
{
	struct sim_disaster *d = s->disaster = mem_alloc(sizeof(*d));
	unsigned members = s->o.hosts - s->o.workers, left = members;

	/* Who has lost its log knows nothing to go on with, and is to be given up too. */
	for (unsigned i = 1; i <= s->o.hosts; i++) {
		if (left > 1 && disk_is_log_incomplete(host_disk(&s->host[i]))) {
			d->gone |= UINT64_C(1) << i;
			left--;
		}
	}
	while (2 * left >= members && left > 1) {
		struct sim_host *h = &s->host[1 + sim_random(sim_rng(s, RNG_DISASTER, 0), members)];

		if (is_host_destroyed(s, h->id))
			continue;
		d->gone |= UINT64_C(1) << h->id;
		left--;
	}
	if (s->o.workers && sim_chance(sim_rng(s, RNG_DISASTER, 0), 0.3))
		d->gone |= UINT64_C(1) << s->o.hosts;
	begin_disaster(s);
}

void disaster_free(struct sim *s)
{
	free(s->disaster);
}
