/* Reassigns volumes that a dead host was creating or deleting: any other host that reaches the pool can continue. And
 * chooses the hosts for secondary replicas of volumes. */
#include "clusterd/core/manager/drain_plan.h"
#include "clusterd/core/manager/manager_internal.h"
#include "clusterd/core/model/bitset.h"
#include "clusterd/core/model/domains/domains_internal.h"

#include <inttypes.h>
#include <stdio.h>

#include "lib/cluster/pool_kind.h"
#include "lib/cluster/settings.h"
#include "lib/cluster/sync_replica.h"
#include "lib/cluster/wall_time.h"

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
	if (!model_is_host_ready(model_host(m, v->host)) || *sync_replica_set(v)->primary->fault)
		return false;
	if (h->state == HOST(ONLINE) && !*sync_replica_set(v)->secondary->fault)
		return beside && !model_str_equal(h->name, beside) && !model_str_equal(v->host, beside);
	snprintf(id, sizeof(id), "%s/%s", v->pool, v->name);
	return mgr->now_ms - manager__state_entered_at_ms(mgr, "replica-away", id, h->incarnation) >=
	       SETTING(m->state, REPLICA_TIMEOUT) * 1000;
}

/* Returns whether one of the domain's volumes is only on this host. */
static bool has_local_disk_on(const struct model *m, const Gantry__DomainSpec *spec, const char *host)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Volume *v = model_volume(m, spec->disks[i]->pool, spec->disks[i]->volume);

		if (v && !v->replica && !model_pool(m, v->pool)->shared && model_str_equal(v->host, host))
			return true;
	}
	return false;
}

/* Returns whether the domain is down and can only start on the host of the secondary replica, because of its other
 * disks or its saved memory. Unless that replica works, replicated disks do not count: they can move as well. */
static bool is_bound_to_secondary(const struct model *m, const Gantry__Volume *v, const Gantry__Domain *d, bool works)
{
	const Gantry__SavedImage *image;

	if (!d || *d->host || !v->replica || model__find_volume_missing_on_host(m, d->spec, v->replica->host))
		return false;
	image = model_saved_image_of_domain(m, d);
	if (image && !model__saved_image_in_shared_pool(m, image) && model_str_equal(image->host, v->replica->host))
		return true;
	return model__find_volume_missing_on_host(m, d->spec, v->host) &&
	       (works || has_local_disk_on(m, d->spec, v->replica->host));
}

static void choose_volume_replica_host(struct manager *mgr, const struct model *m, const Gantry__Volume *v,
				       const Gantry__Domain *d, const char *beside)
{
	char id[2 * LIMIT_NAME_CHARS + 2];
	struct pending *last;
	const char *host;
	Gantry__Command *c;
	bool works;

	if (v->state != VOL(READY) || v->move_task || !pool_is_replicated(model_pool(m, v->pool)) ||
	    !needs_replica_host(mgr, m, v, beside))
		return;
	works = !needs_replica_host(mgr, m, v, NULL);
	if (is_bound_to_secondary(m, v, d, works))
		return;
	snprintf(id, sizeof(id), "%s/%s", v->pool, v->name);
	last = manager__get_pending_decision(mgr, "replica", id);
	if (!works)
		host = model_choose_replica_host(m, v, d, v->replica ? 0 : last->host);
	else /* any other host would be no better */
		host = model_can_host_hold_replica(m, model_host(m, beside), v) ? beside : NULL;
	if (!host || (v->replica && model_str_equal(host, v->replica->host)) ||
	    !manager__may_repeat_decision(mgr, "replica", id, m->state->applied_epoch, REPLICA_AGAIN_MS))
		return;
	last->host = model_host(m, host)->node_id;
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
	/* Those of no domain. */
	MODEL_EACH (i, m, MODEL_SET_VOLUMES)
		if (any && !m->state->volumes[i]->replica && model__is_volume_unused(m, m->state->volumes[i]))
			choose_volume_replica_host(mgr, m, m->state->volumes[i], NULL, NULL);
}

/* The failed replica is rebuilt once the domain has left its host. */
static void migrate_diskless_domain(struct manager *mgr, const struct model *m, const Gantry__Volume *v)
{
	const Gantry__Domain *d = model_replicated_volume_user(m, v);
	const Gantry__Host *to = NULL;
	struct buf why = {0};

	if (d && (d->state == DOM(RUNNING) || d->state == DOM(PAUSED)) && !model_domain_blocking_task(m, d) &&
	    !manager__is_ha_disarmed(m))
		to = drain_plan_find_target(manager__get_planner(mgr, m), m, d, NULL, false, &why);
	if (to && manager__may_repeat_decision(mgr, "retry diskless", d->spec->uuid, d->generation, REPLICA_AGAIN_MS))
		manager__propose_group_migration(mgr, m, d, to,
						 &(Gantry__CmdMigrateStart)GANTRY__CMD_MIGRATE_START__INIT, 254,
						 "the disk of its host has failed");
	buf_free(&why);
}

/* Returns the volume whose verification is due the longest. A host takes part in one verification at a time. */
static const Gantry__Volume *next_volume_to_verify(const struct manager *mgr, const struct model *m,
						   const struct marks *busy)
{
	uint64_t every_ms = SETTING(m->state, REPLICA_VERIFY_EVERY) * 1000;
	const Gantry__Volume *next = NULL;

	MODEL_EACH (i, m, MODEL_SET_VOLUMES) {
		const Gantry__Volume *v = m->state->volumes[i];
		uint64_t last_ms = sync_replica_set(v)->verified_ms;
		size_t first, second;

		if (!every_ms || v->state != VOL(READY) || !model_volume_has_two_replicas(v) ||
		    !wall_time_is_due(last_ms, every_ms, mgr->wall_ms))
			continue;
		first = model_host_array_index(m, v->host);
		second = model_host_array_index(m, v->replica->host);
		if (bitset_next_set_bit(busy, first) != first && bitset_next_set_bit(busy, second) != second &&
		    manager__is_host_ready(mgr, m->state->hosts[first]) &&
		    (!next || last_ms < sync_replica_set(next)->verified_ms))
			next = v;
	}
	return next;
}

void manager__maintain_replicas(struct manager *mgr, const struct model *m)
{
	struct marks busy = {0};
	const Gantry__Volume *v;
	Gantry__Command *c;

	MODEL_EACH (i, m, MODEL_SET_VOLUMES) {
		v = m->state->volumes[i];
		if (sync_replica_set(v)->diskless)
			migrate_diskless_domain(mgr, m, v);
		if (!sync_replica_set(v)->verify_task || !manager__is_host_ready(mgr, model_host(m, v->host)))
			continue;
		bitset_set(&busy, model_host_array_index(m, v->host));
		bitset_set(&busy, model_host_array_index(m, v->replica->host));
	}
	v = next_volume_to_verify(mgr, m, &busy);
	bitset_free(&busy);
	if (!v || !manager__may_propose(mgr, "verify", v->name, sync_replica_set(v)->verified_ms))
		return;
	c = manager__propose(mgr, "the replicas of %s/%s are compared", v->pool, v->name);
	c->body_case = GANTRY__COMMAND__BODY_VOLUME_VERIFY;
	c->volume_verify = PB_NEW(Gantry__CmdVolumeVerify, gantry__cmd_volume_verify__init);
	pb_set_string(&c->volume_verify->pool, v->pool);
	pb_set_string(&c->volume_verify->name, v->name);
	c->volume_verify->repair = SETTING(m->state, REPLICA_AUTO_REPAIR);
}

void manager__assign_volume_hosts(struct manager *mgr, const struct model *m)
{
	MODEL_EACH (i, m, MODEL_SET_VOLUMES)
		reassign_volume_task(mgr, m, m->state->volumes[i]);
	choose_volume_replica_hosts(mgr, m);
}
