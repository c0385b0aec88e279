/* The operator who maintains hosts (--drains): by hand, one after the other, or by a roll of the whole cluster. */
#include "tests/sim/sim.h"

#include "lib/pb/pb.h"

#define MODE(x) GANTRY__HOST_MODE__HOST_MODE_##x
#define VERB(x) GANTRY__ROLL_VERB__ROLL_VERB_##x

static Gantry__Command *set_mode(const char *host, Gantry__HostMode mode)
{
	Gantry__Command *c = PB_NEW(Gantry__Command, gantry__command__init);

	c->body_case = GANTRY__COMMAND__BODY_HOST_MODE;
	c->host_mode = PB_NEW(Gantry__CmdHostMode, gantry__cmd_host_mode__init);
	c->host_mode->mode = mode;
	pb_set_string(&c->host_mode->host, host);
	return c;
}

/* Now and then a second one at once, or one returns before it is empty. */
static Gantry__Command *random_host_mode_command(struct sim_rng *rng, const Gantry__ClusterModel *m)
{
	const Gantry__Host *h = m->hosts[sim_random(rng, m->n_hosts)];
	Gantry__Command *c;
	size_t away = 0;

	for (size_t i = 0; i < m->n_hosts; i++)
		away += m->hosts[i]->mode != MODE(ACTIVE);
	if (h->mode != MODE(ACTIVE))
		return sim_chance(rng, h->mode == MODE(DRAINING) ? 0.1 : 0.5) ? set_mode(h->name, MODE(ACTIVE)) : NULL;
	if (!sim_chance(rng, away ? 0.05 : 0.5))
		return NULL;
	c = set_mode(h->name, MODE(DRAINING));
	c->host_mode->drain = PB_NEW(Gantry__HostDrain, gantry__host_drain__init);
	c->host_mode->drain->shutdown_s = 1 + (uint32_t)sim_random(rng, 30);
	c->host_mode->drain->no_save = c->host_mode->drain->shutdown_s & 2;
	/* As for a reboot, which one of the faults may be. */
	c->host_mode->until_boot = c->host_mode->drain->boots = c->host_mode->drain->shutdown_s & 1;
	/* A drain without options. */
	if (c->host_mode->drain->shutdown_s % 4 == 2)
		*c->host_mode->drain = (Gantry__HostDrain)GANTRY__HOST_DRAIN__INIT;
	return c;
}

static Gantry__Command *make_roll_control(Gantry__RollVerb verb)
{
	Gantry__Command *c = PB_NEW(Gantry__Command, gantry__command__init);

	c->body_case = GANTRY__COMMAND__BODY_ROLL_CONTROL;
	c->roll_control = PB_NEW(Gantry__CmdRollControl, gantry__cmd_roll_control__init);
	c->roll_control->verb = verb;
	return c;
}

/* After the last fault it has to come to an end: none begins then, and none that is paused goes on. */
static Gantry__Command *random_roll_command(struct sim *s, struct sim_rng *rng, const Gantry__ClusterModel *m,
					    bool goes_on)
{
	Gantry__Command *c;

	if (goes_on && m->roll->paused && !s->quiet)
		return make_roll_control(sim_chance(rng, 0.8) ? VERB(RESUME) : VERB(ABORT));
	if (goes_on)
		return sim_chance(rng, 0.02) ? make_roll_control(VERB(PAUSE)) : NULL;
	if (s->quiet)
		return NULL;
	c = PB_NEW(Gantry__Command, gantry__command__init);
	c->body_case = GANTRY__COMMAND__BODY_ROLL_START;
	c->roll_start = PB_NEW(Gantry__CmdRollStart, gantry__cmd_roll_start__init);
	c->roll_start->reboot = sim_chance(rng, 0.5);
	c->roll_start->at_once = c->roll_start->reboot ? 1 : 1 + (uint32_t)sim_random(rng, 3);
	return c;
}

Gantry__Command *maintenance_random_command(struct sim *s, struct sim_rng *rng, const Gantry__ClusterModel *m)
{
	bool goes_on = m->roll && m->roll->step < GANTRY__ROLL_STEP__ROLL_STEP_DONE;

	if (!m->n_hosts)
		return NULL;
	/* A roll is left alone as a rule. */
	return sim_chance(rng, goes_on ? 0.95 : 0.3) ? random_roll_command(s, rng, m, goes_on)
						     : random_host_mode_command(rng, m);
}
