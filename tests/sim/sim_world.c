/* A run of the simulated world, from its making to its end. */
#include "tests/sim/sim.h"

#include <stdio.h>
#include <stdlib.h>

#include "lib/cluster/feature_level.h"
#include "lib/base/buf.h"
#include "tests/sim/sim_scenario.h"

/* Faults have ended: within this time everything must be well again (docs/internals/simulation.md says where the figure
 * comes from).
 */
#define SETTLE_US 240000000ull

/* With real timings web1, web9 and so on have 8 GiB to 1 TiB; in a script the latter. */
uint64_t sim_domain_bytes(const struct sim *s, unsigned domain)
{
	struct sim_rng rng = sim_rng_derive(s->o.seed, RNG_GUEST_SIZE, domain);

	if (!s->o.real_timings || domain % 8 != 1)
		return UINT64_C(1) << 30;
	return UINT64_C(1) << (sim_is_scripted(s) ? 40 : sim_random_between(&rng, 33, 40));
}

/* Returns the memory of the large guests together. */
static uint64_t large_guests_bytes(const struct sim *s)
{
	uint64_t sum = 0;

	for (unsigned i = 1; i <= s->o.domains; i++)
		sum += sim_domain_bytes(s, i) - (UINT64_C(1) << 30);
	return sum;
}

/* Returns the time in which something that advances has made its next step. A save takes twice as long as a migration.
 */
static uint64_t step_us(const struct sim *s)
{
	return SETTLE_US / 2 + (s->o.drains ? 2 : 1) * sim_copy_us(s, large_guests_bytes(s));
}

static void hosts_new(struct sim *s)
{
	uint64_t usable_hosts = s->o.hosts > 2 ? s->o.hosts - 2 : 1;

	for (unsigned i = 1; i <= s->o.hosts; i++) {
		struct sim_host *h = &s->host[i];

		h->sim = s;
		h->id = i;
		snprintf(h->name, sizeof(h->name), "host%u", i);
		h->drift = 0.995 + sim_random(sim_rng(s, RNG_HOST, i), 1000) / 100000.0;
		h->wall_skew_ms = (int64_t)sim_random(sim_rng(s, RNG_HOST, i), 2000) - 1000;
		/* All domains have capacity on all hosts but two; a domain takes 1 GiB. */
		h->memory_bytes = (s->o.domains / usable_hosts + 4) << 30;
		h->memory_bytes += large_guests_bytes(s) / 4 * 5;
		h->max_level = upgrade_is_enabled(s) ? LEVEL_NEWEST : feature_level_newest_supported();
		h->worker = i + s->o.workers > s->o.hosts;
		host_new(s, h);
	}
}

/* ---- a run ---------------------------------------------------------------------------- */

static void world_free(struct sim *s)
{
	for (unsigned i = 1; i <= s->o.hosts; i++)
		for (int k = 0; k < LIFE_KINDS; k++)
			s->host[i].life[k]++;
	sim_events_drop(s);
	for (unsigned i = 1; i <= s->o.hosts; i++)
		host_free(s, &s->host[i]);
	users_free(s);
	workers_free(s);
	faults_free(s);
	disaster_free(s);
	replicas_free(s);
	async_replicas_free(s);
	fences_free(s);
	store_free(s);
	group_free(s);
	links_free(s);
	checks_free(s);
	check_domains_free(s);
	harm_free(s);
	free(s);
}

/* Runs until then, and longer while the queue of migrations shrinks: that takes up to a minute for each of them. */
static void settle_until(struct sim *s, uint64_t until_us)
{
	size_t before = count_running_migrations(s);

	sim_run_until(s, until_us);
	for (size_t now; !s->r->violation[0] && (now = count_running_migrations(s)) && now < before; before = now)
		sim_run_until(s, s->now_us + step_us(s));
}

/* A roll over many full hosts takes longer than everything else. It only hangs if it makes no step. */
static void finish_roll(struct sim *s)
{
	for (uint64_t before = 0, now; !s->r->violation[0] && (now = check_roll_progress(s)) > before; before = now) {
		sim_run_until(s, s->now_us + step_us(s));
		if (!check_roll_progress(s))
			sim_run_until(s, s->now_us + step_us(s));
	}
}

/* So do several drains into one host, with slow migrations. They only hang if no domain leaves. */
static void finish_drains(struct sim *s)
{
	for (size_t before = SIZE_MAX, now; !s->r->violation[0] && (now = count_drain_work_left(s)) && now < before;
	     before = now)
		sim_run_until(s, s->now_us + step_us(s));
}

/* The leader may have begun a migration just now. It gets this time only once, so one that hangs is still reported. */
static void finish_balancing(struct sim *s)
{
	if (!s->r->violation[0] && is_balancing_under_way(s))
		sim_run_until(s, s->now_us + step_us(s));
}

/* So may the restore of a large guest, which takes up to two steps. */
static void finish_image_transfers(struct sim *s)
{
	if (!s->r->violation[0] && images_are_in_transfer(s))
		sim_run_until(s, s->now_us + 2 * step_us(s));
}

static void finish_boots(struct sim *s)
{
	for (unsigned i = 1; i <= s->o.hosts && s->o.real_timings; i++)
		while (s->host[i].powered && s->host[i].boots && sim_run_event(s, UINT64_MAX))
			;
}

/* Runs until then. The log may still turn to a damaged image after the last fault. */
static void restore_last_images(struct sim *s, uint64_t until_us)
{
	while (s->now_us < until_us && !s->r->violation[0]) {
		replicas_restore_last_images(s);
		async_replicas_restore_last_images(s);
		sim_run_until(s, s->now_us + SETTLE_US / 8 < until_us ? s->now_us + SETTLE_US / 8 : until_us);
	}
}

static void run_faults(struct sim *s)
{
	const struct sim_scenario *sc = s->o.scenario;
	uint64_t began = s->now_us, length = (uint64_t)s->o.minutes * 60000000;

	faults_new(s);
	upgrades_new(s);
	if (!sim_is_scripted(s))
		users_begin(s);
	workers_begin(s);
	if (sc)
		scenario_run(s, sc);
	for (size_t i = 0; sc && i < sc->n_faults; i++)
		length = sc->faults[i].at_us > length ? sc->faults[i].at_us : length;
	if (s->now_us <= began + length)
		sim_run_until(s, began + length);
}

void sim_run(const struct sim_options *o, struct sim_result *r)
{
	struct sim *s = mem_alloc(sizeof(*s));
	uint64_t end;

	*r = (struct sim_result){.hash = 14695981039346656037ull};
	s->o = *o;
	s->r = r;
	s->quiet = sim_is_scripted(s);
	for (unsigned i = 1; o->extra_draw && i <= o->hosts; i++)
		sim_random(sim_rng(s, RNG_COROSYNC, i), 0);
	/* The release before cannot have them. And those who go on after a disaster cannot know which copy is the
	 * newest: that is for a person to decide. */
	s->o.replicas = o->replicas && !o->disaster && !upgrade_is_enabled(s);
	s->o.async_replicas = o->async_replicas && o->hosts > 1 && !o->disaster && !upgrade_is_enabled(s);
	s->o.workers = o->workers < o->hosts ? o->workers : o->hosts - 1;
	s->o.roles = o->roles && !o->disaster;
	s->o.watchdogs &= !o->defaults;
	s->o.power &= !o->defaults;
	s->o.post_copy = o->defaults ? 0 : o->post_copy;
	checks_new(s);
	harm_new(s);
	group_new(s);
	links_new(s);
	log_store_new(s);
	fences_new(s);
	hosts_new(s);
	workers_new(s);
	users_new(s);
	if (users_set_up(s)) {
		if (sim_is_scripted(s))
			scenario_set_up(s);
		sim_trace(s, "---- the cluster is made; faults begin");
		run_faults(s);
		s->quiet = true;
		if (o->disaster)
			disaster_inject(s);
		sim_trace(s, "---- all faults end");
		upgrades_end(s);
		faults_heal_all(s);
		finish_boots(s);
		end = s->now_us;
		restore_last_images(s, end + SETTLE_US / 2);
		users_stop(s);
		settle_until(s, end + SETTLE_US / 2 + step_us(s));
		finish_roll(s);
		finish_drains(s);
		finish_balancing(s);
		finish_image_transfers(s);
		if (!r->violation[0])
			check_converged(s);
		if (!r->violation[0])
			check_level_settled(s);
		if (!r->violation[0])
			users_check(s);
	}
	r->simulated_ms = s->now_us / 1000;
	world_free(s);
}
