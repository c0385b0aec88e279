/* Reassigns volumes that a dead host was creating or deleting: any other host that reaches the pool can continue. And
 * chooses the hosts for secondary replicas of volumes. */
#include "clusterd/core/manager/manager_internal.h"

#include <inttypes.h>
#include <stdio.h>

#include "lib/cluster/pool_kind.h"
#include "lib/cluster/settings.h"

#define REPLICA_AGAIN_MS 60000 /* after a host could not create it */

static const Gantry__Host *choose_volume_host(const struct manager *mgr, const struct model *m, const char *pool)
{
	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];
		bool reaches = manager__is_host_ready(mgr, h);

		for (size_t k = 0; k < h->n_lost_pools; k++)
			reaches = reaches && !model_str_equal(h->lost_pools[k], pool);
		if (reaches)
			return h;
	}
	return NULL;
}

static void reassign_volume_task(struct manager *mgr, const struct model *m, const Gantry__Volume *v)
{
	const Gantry__Host *h, *next;
	const Gantry__Pool *p;
	char id[24];
	Gantry__Command *c;

	if (!model_volume_is_busy(v))
		return;
	h = model_host(m, v->host);
	if (h && h->state != HOST(DEAD))
		return;
	p = model_pool(m, v->pool);
	if (model_volume_waits_for_host(m, v))
		return;
	next = p && p->shared ? choose_volume_host(mgr, m, v->pool) : NULL;
	snprintf(id, sizeof(id), "%" PRIu64, v->task_id);
	/* Without such a host the volume waits for the first one that can. */
	if ((p && p->shared && !next) || !manager__may_propose(mgr, "volume", id, next ? next->node_id : 0))
		return;
	c = manager__propose(mgr,
			     next ? "%s/%s is %s by %s: %s died"
				  : "%s/%s is not %s%s any more: %s died, and no other host can reach it",
			     v->pool, v->name, model_volume_activity_string(v), next ? next->name : "", v->host);
	c->body_case = GANTRY__COMMAND__BODY_VOLUME_TAKE_OVER;
	c->volume_take_over = PB_NEW(Gantry__CmdVolumeTakeOver, gantry__cmd_volume_take_over__init);
	c->volume_take_over->task_id = v->task_id;
	pb_set_string(&c->volume_take_over->pool, v->pool);
	pb_set_string(&c->volume_take_over->name, v->name);
	pb_set_string(&c->volume_take_over->host, next ? next->name : NULL);
}

/* ---- secondary replicas (clusterd/core/model/volumes/model_replicas.c) */

/* Returns whether the volume needs another host for its secondary replica. beside: the host with the replicas of the
 * domain's first volume, or NULL; the domain can only start where all of them are. */
static bool needs_replica_host(struct manager *mgr, const struct model *m, const Gantry__Volume *v, const char *beside)
{
	const Gantry__Host *h = v->replica ? model_host(m, v->replica->host) : NULL;
	char id[2 * LIMIT_NAME_CHARS + 2];

	if (!h)
		return true;
	if (!model_is_host_ready(model_host(m, v->host)))
		return false;
	if (h->state == HOST(ONLINE))
		return beside && !model_str_equal(h->name, beside) && !model_str_equal(v->host, beside);
	snprintf(id, sizeof(id), "%s/%s", v->pool, v->name);
	return mgr->now_ms - manager__state_entered_at_ms(mgr, "replica-away", id, h->incarnation) >=
	       SETTING(m->state, REPLICA_TIMEOUT) * 1000;
}

static void choose_volume_replica_host(struct manager *mgr, const struct model *m, const Gantry__Volume *v,
				       const Gantry__Domain *d, const char *beside)
{
	char id[2 * LIMIT_NAME_CHARS + 2];
	const char *host;
	Gantry__Command *c;

	if (v->state != VOL(READY) || v->move_task || !pool_is_replicated(model_pool(m, v->pool)) ||
	    !needs_replica_host(mgr, m, v, beside))
		return;
	snprintf(id, sizeof(id), "%s/%s", v->pool, v->name);
	host = model_choose_replica_host(m, v, d);
	if (!host || (v->replica && model_str_equal(host, v->replica->host)) ||
	    !manager__may_repeat_decision(mgr, "replica", id, m->state->applied_epoch, REPLICA_AGAIN_MS))
		return;
	c = manager__propose(mgr, "%s gets a replica of %s%s%s", host, id, v->replica ? " instead of " : "",
			     v->replica ? v->replica->host : "");
	c->body_case = GANTRY__COMMAND__BODY_REPLICA_PLACE;
	c->replica_place = PB_NEW(Gantry__CmdReplicaPlace, gantry__cmd_replica_place__init);
	pb_set_string(&c->replica_place->pool, v->pool);
	pb_set_string(&c->replica_place->volume, v->name);
	pb_set_string(&c->replica_place->host, host);
	pb_set_string(&c->replica_place->instead_of, v->replica ? v->replica->host : NULL);
}

static void choose_volume_replica_hosts(struct manager *mgr, const struct model *m)
{
	bool any = false;

	for (size_t i = 0; i < m->state->n_pools; i++)
		any |= pool_is_replicated(m->state->pools[i]);
	for (size_t i = 0; any && i < m->state->n_domains; i++) {
		const Gantry__Domain *d = m->state->domains[i];
		const char *beside = NULL;

		for (size_t k = 0; k < d->spec->n_disks && !model_domain_migration(m, d); k++) {
			const Gantry__Disk *disk = d->spec->disks[k];
			const Gantry__Volume *v = *disk->volume ? model_volume(m, disk->pool, disk->volume) : NULL;

			if (!v)
				continue;
			choose_volume_replica_host(mgr, m, v, d, beside);
			beside = beside || !v->replica ? beside : v->replica->host;
		}
	}
}

void manager__assign_volume_hosts(struct manager *mgr, const struct model *m)
{
	MODEL_EACH (i, m, MODEL_SET_VOLUMES)
		reassign_volume_task(mgr, m, m->state->volumes[i]);
	choose_volume_replica_hosts(mgr, m);
}
