/* Every fourth seed is a rolling upgrade: the cluster is made by programs of this release, and its hosts get the
 * next one (tests/lab/support/next_release.c) at some time each, in any order, while everything else goes on. Some are
 * put back for a while. */
#include "tests/sim/sim.h"

#include <string.h>

#include "clusterd/core/member/node.h"

#define BACK_US 40000000
#define FROZEN_US 1000000

static void install_release(struct sim *s, struct sim_host *h, uint32_t max_level)
{
	sim_trace(s, "%s: gets release %s", h->name, feature_level_first_release(max_level));
	h->max_level = max_level;
	/* As a package does it: both daemons begin anew, if they run. */
	if (!h->powered)
		return;
	host_clusterd_stop(s, h);
	host_agent_stop(s, h);
	host_clusterd_start(s, h);
	host_agent_start(s, h);
}

/* Nothing is installed on a host that stands still: its old daemons would go on beside the new files. */
static bool defer_if_frozen(struct sim *s, uint64_t id,
			    void (*again)(struct sim *, struct sim_host *, uint64_t, void *))
{
	if (s->host[id].frozen)
		sim_schedule(s, FROZEN_US, NULL, LIFE_POWER, again, id, NULL, NULL);
	return s->host[id].frozen;
}

static void upgrade_host(struct sim *s, struct sim_host *none, uint64_t id, void *p)
{
	if (defer_if_frozen(s, id, upgrade_host))
		return;
	install_release(s, &s->host[id], feature_level_newest_supported());
}

static void downgrade_host(struct sim *s, struct sim_host *none, uint64_t id, void *p)
{
	if (s->quiet || defer_if_frozen(s, id, downgrade_host))
		return;
	s->host[id].put_back = true;
	install_release(s, &s->host[id], LEVEL_NEWEST);
	sim_schedule(s, sim_random(sim_rng(s, RNG_UPGRADE, id), BACK_US), NULL, LIFE_POWER, upgrade_host, id, NULL,
		     NULL);
}

bool upgrade_is_enabled(const struct sim *s)
{
	return s->o.seed % 4 == 3 && !s->o.workers && !s->o.roles && !sim_is_scripted(s);
}

void upgrades_new(struct sim *s)
{
	uint64_t run_us = (uint64_t)s->o.minutes * 60000000;

	for (unsigned i = 1; upgrade_is_enabled(s) && i <= s->o.hosts; i++) {
		uint64_t at = sim_random(sim_rng(s, RNG_UPGRADE, i), run_us / 2);

		sim_schedule(s, at, NULL, LIFE_POWER, upgrade_host, i, NULL, NULL);
		if (sim_random(sim_rng(s, RNG_UPGRADE, i), 4) == 0)
			sim_schedule(s, at + sim_random(sim_rng(s, RNG_UPGRADE, i), run_us - at), NULL, LIFE_POWER,
				     downgrade_host, i, NULL, NULL);
	}
}

void upgrades_end(struct sim *s)
{
	for (unsigned i = 1; i <= s->o.hosts; i++)
		if (s->host[i].max_level != feature_level_newest_supported())
			upgrade_host(s, NULL, i, NULL);
}

/* Only one that was put back may find the cluster ahead of it. */
void check_node_stop_allowed(struct sim *s, const struct sim_host *h, const char *why)
{
	if (strstr(why, "install the cluster's release") && !h->put_back)
		sim_violation(s, "level", "%s is left behind, although the cluster knew that it has %s: %s", h->name,
			      feature_level_first_release(h->max_level), why);
}

void check_level_settled(struct sim *s)
{
	/* Hosts that were given up may keep the others back until somebody removes them or lets them in again. */
	if (s->disaster)
		return;
	for (unsigned i = 1; i <= s->o.hosts; i++)
		if (host_node(&s->host[i]) &&
		    model_feature_level(node_model(host_node(&s->host[i]))) != feature_level_newest_supported())
			sim_violation(s, "liveness", "every host has %s, and the cluster stays at level %u",
				      feature_level_first_release(feature_level_newest_supported()),
				      model_feature_level(node_model(host_node(&s->host[i]))));
}
