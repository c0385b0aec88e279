/* The work of agents on periodic copies (model_periodic.c): their goals, and what their reports mean. */
#include "lib/cluster/firmware_store.h"
#include "clusterd/core/model/volumes/periodic.h"

#define ROLE(x) GANTRY__COPY_ROLE__COPY_ROLE_##x

/* A goal and its volume, which the model does not contain. */
struct volume_goal {
	Gantry__VolumeGoal goal; /* first: model_goals_view_free() frees it */
	Gantry__Volume volume;
};

/* An earlier copy of that name has to be deleted first. */
static bool is_in_the_way(const struct model *m, const Gantry__CopiedVolume *c, const char *host)
{
	for (size_t i = 0; i < m->state->n_left_copies; i++) {
		const Gantry__LeftCopy *left = m->state->left_copies[i];

		if (model_is(left->pool, c->pool) && model_is(left->volume, c->name) && model_is(left->host, host))
			return true;
	}
	return false;
}

static void add_volume(Gantry__AgentGoals *goals, const Gantry__CopiedVolume *c, char *host)
{
	struct volume_goal *g = mem_alloc(sizeof(*g));

	gantry__volume_goal__init(&g->goal);
	gantry__volume__init(&g->volume);
	g->goal.volume = &g->volume;
	g->volume.pool = c->pool;
	g->volume.name = c->name;
	g->volume.format = c->format;
	g->volume.size_bytes = c->size_bytes;
	g->volume.task_id = c->task_id;
	g->volume.host = host;
	g->volume.state = VOL(CREATING);
	PB_APPEND(goals, volumes, &g->goal);
}

static Gantry__DomainCopyGoal *add_side(Gantry__AgentGoals *goals, const Gantry__Domain *d, Gantry__CopyRole role)
{
	const Gantry__DomainCopy *copy = role == ROLE(FINISH) ? d->used_copy : d->copy;
	Gantry__DomainCopyGoal *g = PB_NEW(Gantry__DomainCopyGoal, gantry__domain_copy_goal__init);

	g->role = role;
	g->id = copy->id;
	g->uuid = d->spec->uuid;
	g->name = d->spec->name;
	g->volumes = copy->volumes;
	g->n_volumes = copy->n_volumes;
	g->port = copy->port;
	g->peer = role == ROLE(SEND) ? copy->host : copy->from;
	PB_APPEND(goals, domain_copies, g);
	return g;
}

static void goals_of_copy(const struct model *m, Gantry__AgentGoals *goals, const Gantry__Domain *d, const char *host)
{
	const Gantry__Host *other = model_host(m, d->copy->host);
	bool receives = model_is(d->copy->host, host), made = true;

	for (size_t i = 0; i < d->copy->n_volumes; i++) {
		const Gantry__CopiedVolume *c = d->copy->volumes[i];

		made &= c->made;
		if (receives && c->task_id && !is_in_the_way(m, c, host))
			add_volume(goals, c, d->copy->host);
	}
	if (receives && made && d->copy->n_volumes)
		add_side(goals, d, ROLE(RECEIVE))->complete = d->copy->time_ms != 0;
	if (made && model_is(d->copy->from, host) && other && other->state == HOST(ONLINE))
		add_side(goals, d, ROLE(SEND))->every_s = d->copy->every_s;
}

void model__goals_of_periodic(const struct model *m, Gantry__AgentGoals *goals, const char *host)
{
	MODEL_EACH (i, m, MODEL_SET_COPIED) {
		const Gantry__Domain *d = m->state->domains[i];

		if (d->used_copy && model_is(d->used_copy->host, host))
			add_side(goals, d, ROLE(FINISH))->firmware_pool = (char *)firmware_store_pool(d->spec);
		if (d->copy && (model_is(d->copy->host, host) || model_is(d->copy->from, host)))
			goals_of_copy(m, goals, d, host);
	}
}

/* ---- reports ---- */

static Gantry__CopiedVolume *created_by(const Gantry__DomainCopy *copy, uint64_t task_id)
{
	for (size_t i = 0; task_id && i < copy->n_volumes; i++)
		if (copy->volumes[i]->task_id == task_id)
			return copy->volumes[i];
	return NULL;
}

Gantry__Domain *model__periodic_creating(const struct model *m, const char *host, uint64_t task_id)
{
	MODEL_EACH (i, m, MODEL_SET_COPIED) {
		Gantry__Domain *d = m->state->domains[i];

		if (d->copy && model_is(d->copy->host, host) && created_by(d->copy, task_id))
			return d;
	}
	return NULL;
}

int model__periodic_volume_report(struct model_apply *a, Gantry__Domain *d, const Gantry__CmdVolumeReport *c)
{
	Gantry__CopiedVolume *v = created_by(d->copy, c->task_id);

	v->task_id = 0;
	v->made = c->ok;
	if (c->ok)
		return 0;
	model__event(a, ERROR, "domain", d->spec->name, "copy-failed",
		     "%s could not create its copy of %s/%s: %s; 'clusterctl copy %s --to %s' tries again", c->host,
		     v->pool, v->name, c->reason, d->spec->name, c->host);
	pb_set_string(&d->copy->reason, c->reason);
	return 0;
}

Gantry__CmdDomainCopyReport *model__periodic_asked(const struct model *m, const Gantry__Domain *d,
						   const Gantry__DomainReport *reported)
{
	const Gantry__CmdDomainCopyReport *round = reported->copy_round;
	Gantry__CmdDomainCopyReport *c;

	if (!d->copy)
		return NULL;
	if (!model__periodic_fits(m, d))
		c = PB_NEW(Gantry__CmdDomainCopyReport, gantry__cmd_domain_copy_report__init);
	else if (round && round->id == d->copy->id &&
		 (*round->reason ? !model_is(round->reason, d->copy->reason)
				 : round->time_ms && round->time_ms != d->copy->time_ms))
		c = pb_clone(round);
	else
		return NULL;
	c->id = d->copy->id;
	pb_set_string(&c->uuid, d->spec->uuid);
	pb_set_string(&c->host, d->host);
	return c;
}
