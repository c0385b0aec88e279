/* The administrator of replicas (--replicas, --async-replicas): creates their pools, verifies and promotes replicas,
 * and changes where domains are replicated to. */
#include "tests/sim/sim.h"

#include <stdio.h>
#include <string.h>

#include "lib/cluster/sync_replica.h"
#include "lib/pb/pb.h"

#define EVERY_S 5
#define RPO_S 30

/* ---- the set-up ---- */

bool sim_domain_has_replicas(const struct sim *s, unsigned domain)
{
	return s->o.replicas && domain % 2;
}

bool sim_domain_has_local_disk(const struct sim *s, unsigned domain)
{
	return s->o.async_replicas && domain % 4 == 2;
}

Gantry__Command *sim_local_pool_command(const char *name, unsigned replicas, Gantry__Command *c)
{
	Gantry__Pool *pool = PB_NEW(Gantry__Pool, gantry__pool__init);

	c->body_case = GANTRY__COMMAND__BODY_POOL_CREATE;
	c->pool_create = PB_NEW(Gantry__CmdPoolCreate, gantry__cmd_pool_create__init);
	c->pool_create->pool = pool;
	pb_set_string(&pool->name, name);
	pool->target = str_printf("/srv/%s", name);
	pool->replicas = replicas;
	return c;
}

Gantry__Command *sim_replica_timeout_command(Gantry__Command *c)
{
	Gantry__Setting *setting = PB_NEW(Gantry__Setting, gantry__setting__init);

	c->body_case = GANTRY__COMMAND__BODY_CLUSTER_SET;
	c->cluster_set = PB_NEW(Gantry__CmdClusterSet, gantry__cmd_cluster_set__init);
	setting->key = GANTRY__SETTING_KEY__SETTING_REPLICA_TIMEOUT;
	setting->number = 30; /* few hosts are off for longer */
	PB_APPEND(c->cluster_set, settings, setting);
	return c;
}

Gantry__Command *sim_replication_command(const Gantry__Domain *d, const char *host, Gantry__Command *c)
{
	c->body_case = GANTRY__COMMAND__BODY_REPLICATION_SET;
	c->replication_set = PB_NEW(Gantry__CmdReplicationSet, gantry__cmd_replication_set__init);
	pb_set_string(&c->replication_set->domain, d->spec->name);
	pb_set_string(&c->replication_set->host, host);
	c->replication_set->every_s = EVERY_S;
	c->replication_set->rpo_s = RPO_S;
	return c;
}

/* ---- the run ---- */

static Gantry__Command *new_command(Gantry__Command__BodyCase body)
{
	Gantry__Command *c = PB_NEW(Gantry__Command, gantry__command__init);

	c->body_case = body;
	return c;
}

static Gantry__Command *random_volume_command(struct sim *s, struct sim_rng *rng, const Gantry__Volume *v)
{
	bool stuck = *sync_replica_set(v)->primary->fault;
	Gantry__Command *c;

	if (!s->quiet && v->replica && sim_chance(rng, stuck ? 0.3 : 0.03)) {
		c = new_command(GANTRY__COMMAND__BODY_VOLUME_PROMOTE);
		c->volume_promote = PB_NEW(Gantry__CmdVolumePromote, gantry__cmd_volume_promote__init);
		pb_set_string(&c->volume_promote->pool, v->pool);
		pb_set_string(&c->volume_promote->name, v->name);
		pb_set_string(&c->volume_promote->host, sim_chance(rng, 0.8) ? v->replica->host : v->host);
		c->volume_promote->force = true;
		return c;
	}
	if (!sim_chance(rng, 0.1))
		return NULL;
	c = new_command(GANTRY__COMMAND__BODY_VOLUME_VERIFY);
	c->volume_verify = PB_NEW(Gantry__CmdVolumeVerify, gantry__cmd_volume_verify__init);
	pb_set_string(&c->volume_verify->pool, v->pool);
	pb_set_string(&c->volume_verify->name, v->name);
	c->volume_verify->repair = sim_chance(rng, 0.5);
	return c;
}

static Gantry__Command *random_replication_command(struct sim *s, struct sim_rng *rng, const Gantry__Domain *d)
{
	const Gantry__AsyncReplica *replica = d->replica;
	const char *any = s->host[1 + sim_random(rng, s->o.hosts)].name;
	Gantry__Command *c;

	if (s->quiet || !replica)
		return NULL;
	if (!*d->host && sim_chance(rng, 0.4)) {
		c = new_command(GANTRY__COMMAND__BODY_REPLICATION_PROMOTE);
		c->replication_promote = PB_NEW(Gantry__CmdReplicationPromote, gantry__cmd_replication_promote__init);
		pb_set_string(&c->replication_promote->domain, d->spec->name);
		c->replication_promote->undo = d->promoted_replica != NULL;
		c->replication_promote->force = true;
		return c;
	}
	if (!sim_chance(rng, 0.1))
		return NULL;
	c = sim_replication_command(d, sim_chance(rng, 0.3) ? any : replica->host,
				    new_command(GANTRY__COMMAND__BODY__NOT_SET));
	c->replication_set->every_s = EVERY_S * (uint32_t)sim_random_between(rng, 1, 4);
	c->replication_set->rpo_s = RPO_S * (uint32_t)sim_random(rng, 5);
	return c;
}

Gantry__Command *sim_random_replica_command(struct sim *s, struct sim_rng *rng, const Gantry__ClusterModel *m)
{
	Gantry__Command *c = NULL;
	size_t first = sim_random(rng, 1000);

	for (size_t i = 0; !c && i < m->n_domains; i++) {
		const Gantry__Domain *d = m->domains[(first + i) % m->n_domains];

		c = d->replica ? random_replication_command(s, rng, d) : NULL;
	}
	for (size_t i = 0; !c && i < m->n_volumes; i++) {
		const Gantry__Volume *v = m->volumes[(first + i) % m->n_volumes];

		c = strcmp(v->pool, SIM_REPLICAS_POOL) == 0 ? random_volume_command(s, rng, v) : NULL;
	}
	return c;
}
