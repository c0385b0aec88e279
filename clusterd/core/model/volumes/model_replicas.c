/* Volumes that are on two hosts, in pools with `replicas`. A domain writes the replica of Volume.host, and that host's
 * agent writes Volume.replica, on the other host, at the same time. If one of the hosts fails, the other one continues
 * alone.
 *
 * Before a host continues alone, the log calls the other replica OLD (SECONDARY_STATE), and no domain starts from an
 * OLD replica. So no domain ever loses a write that its guest was told is complete, whichever host fails next.
 *
 *   NEW --its host has created it--> CURRENT (the volume was never written)
 *                                    OLD <--SECONDARY_STATE--> CURRENT
 *
 * If a domain starts on the host of the secondary replica, or migrates there, the two change sides
 * (model__replicas_make_primary). model_replica_status.c handles images that fail. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "clusterd/core/model/migrations/migrations_internal.h"
#include "clusterd/core/model/volumes/volume_event.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/pool_kind.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/sync_replica.h"

#define SNAP(x) GANTRY__SNAPSHOT_STATE__SNAPSHOT_STATE_##x
#define MAX_NAMES_SHOWN 5
#define RACK "rack=" /* the label of hosts that fail together */

/* ---- questions --------------------------------------------------------------------- */

bool model_volume_is_on_host(const Gantry__Volume *v, const char *host)
{
	const Gantry__VolumeReplica *replica = v->replica;

	if (model_str_equal(v->host, host))
		return !*sync_replica_set(v)->primary->fault;
	return replica && model_str_equal(replica->host, host) &&
	       (sync_replica_secondary_is_usable(v) || MUTANT(replica_old_starts));
}

const Gantry__Volume *model__find_volume_awaiting_replica(const struct model *m, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks && !model__no_volume_busy_or_replicated(m); i++) {
		const Gantry__Disk *disk = spec->disks[i];
		const Gantry__Volume *v = *disk->volume ? model_volume(m, disk->pool, disk->volume) : NULL;

		if (v && v->unwritten && v->replica && v->replica->state == SECONDARY(NEW) &&
		    model_is_host_ready(model_host(m, v->replica->host)))
			return v;
	}
	return NULL;
}

void model__describe_volume_location(const Gantry__Volume *v, const char *host, char *buf, size_t size)
{
	const Gantry__VolumeReplica *replica = v->replica;
	const Gantry__ReplicaStatus *status = sync_replica_status(v, host);
	unsigned minutes = replica ? (unsigned)(replica->since_ms / 60000 % (24 * 60)) : 0;

	if (status && *status->fault)
		snprintf(buf, size, "its replica of volume %s/%s cannot be used: %s", v->pool, v->name, status->fault);
	else if (!replica)
		snprintf(buf, size, "its volume %s/%s is only on %s", v->pool, v->name, v->host);
	else if (!model_str_equal(replica->host, host))
		snprintf(buf, size, "its volume %s/%s is only on %s and %s", v->pool, v->name, v->host, replica->host);
	else if (replica->state == SECONDARY(NEW))
		snprintf(buf, size, "its replica of volume %s/%s is still being created", v->pool, v->name);
	else if (*sync_replica_set(v)->primary->fault && !replica->partial)
		snprintf(
			buf, size,
			"its replica is outdated since %02u:%02u UTC; 'clusterctl vol promote %s/%s %s' uses it anyway",
			minutes / 60, minutes % 60, v->pool, v->name, host);
	else
		snprintf(buf, size,
			 "it has only an old replica of volume %s/%s, since %02u:%02u UTC; %s has the current one",
			 v->pool, v->name, minutes / 60, minutes % 60, v->host);
}

/* Returns the former replica of the volume that the host still has, or NULL. */
static const Gantry__FormerReplica *find_leftover_replica(const struct model *m, const char *pool, const char *name,
							  const char *host)
{
	for (size_t i = 0; i < m->state->n_former_replicas; i++) {
		const Gantry__FormerReplica *left = m->state->former_replicas[i];

		if (model_str_equal(left->pool, pool) && model_str_equal(left->volume, name) &&
		    model_str_equal(left->host, host))
			return left;
	}
	return NULL;
}

static int check_replica_capacity(struct model_apply *a, const Gantry__Volume *v, uint64_t capacity_bytes)
{
	if (capacity_bytes <= REPLICA_CAPACITY_MAX)
		return 0;
	return model__refuse(a, STATUS(CONSTRAINT),
			     "volume '%s/%s': a replicated volume and its snapshots can have at most %llu TiB", v->pool,
			     v->name, REPLICA_CAPACITY_MAX >> 40);
}

int model__replica_check_new(struct model_apply *a, const Gantry__Volume *v)
{
	const Gantry__Pool *p = model_pool(a->m, v->pool);

	if (find_leftover_replica(a->m, v->pool, v->name, v->host))
		return model__refuse(a, STATUS(RETRY),
				     "volume '%s/%s': %s is still deleting a replica of an earlier volume of that "
				     "name: try again in a moment",
				     v->pool, v->name, v->host);
	if (!pool_is_replicated(p))
		return 0;
	if (v->adopt)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s': pool '%s' keeps two replicas of each volume, and an adopted "
				     "image is on one host: 'clusterctl vol import' makes a volume of it",
				     v->pool, v->name, v->pool);
	return check_replica_capacity(a, v, sync_replica_required_capacity(p, v->format, v->size_bytes, 0));
}

int model__refuse_replicated_move(struct model_apply *a, const Gantry__Volume *v, const char *to)
{
	const char *pool = !pool_supports(model_pool(a->m, v->pool), POOL_MOVES_LIVE) ? v->pool
			   : !pool_supports(model_pool(a->m, to), POOL_MOVES_LIVE)    ? to
										      : NULL;

	return pool ? model__refuse(a, STATUS(CONSTRAINT),
				    "volume '%s/%s': pool '%s' keeps two replicas of each volume, and no running "
				    "domain can move a disk into or out of it: stop the domain first",
				    v->pool, v->name, pool)
		    : 0;
}

/* ---- status and conditions ------------------------------------------------------------------- */

Gantry__ReplicaSet *model__replica_set(Gantry__Volume *v)
{
	if (v->replica_set != sync_replica_set(v)) {
		gantry__replica_set__free_unpacked(TAKE_PTR(v->replica_set), NULL);
		v->replica_set = pb_clone(sync_replica_set(v));
	}
	return v->replica_set;
}

void model__replica_status_reset(struct model_apply *a, Gantry__ReplicaStatus *s)
{
	pb_set_string(&s->fault, NULL);
	gantry__replica_status__init(s);
	s->id = a->index;
}

void model__volume_condition_set(struct model_apply *a, Gantry__Volume *v, Gantry__ConditionType type,
				 const char *message)
{
	_cleanup_free_ char *name = str_printf("%s/%s", v->pool, v->name);

	model__condition_set(a, name, &v->conditions, &v->n_conditions, type, message);
}

static void update_fault_condition(struct model_apply *a, Gantry__Volume *v, bool lost)
{
	const Gantry__ReplicaSet *set = sync_replica_set(v);
	struct buf text = {0};

	if (*set->primary->fault && set->primary->lost == lost)
		buf_printf(&text, "on %s: %s%s", v->host, set->primary->fault,
			   set->diskless ? "; its domain uses the other replica" : "");
	if (v->replica && *set->secondary->fault && set->secondary->lost == lost)
		buf_printf(&text, "%son %s: %s", text.len ? "; " : "", v->replica->host, set->secondary->fault);
	model__volume_condition_set(a, v, lost ? CONDITION(REPLICA_MISSING) : CONDITION(REPLICA_FAILING),
				    buf_str(&text));
	buf_free(&text);
}

bool model_volume_has_two_replicas(const Gantry__Volume *v)
{
	return sync_replica_secondary_is_usable(v) && !*sync_replica_set(v)->primary->fault;
}

void model__replicas_changed(struct model_apply *a, Gantry__Volume *v)
{
	const Gantry__VolumeReplica *replica = v->replica;
	Gantry__Task *verify = sync_replica_set(v)->verify_task ? model_task(a->m, v->replica_set->verify_task) : NULL;
	/* A new replica is no fault, unless it takes the place of a faulty one. */
	bool stale = replica && replica->state != SECONDARY(CURRENT) &&
		     (!replica->partial || condition_find(v->conditions, v->n_conditions, CONDITION(REPLICA_STALE)) ||
		      condition_find(v->conditions, v->n_conditions, CONDITION(REPLICA_MISSING)));
	_cleanup_free_ char *text = !stale ? NULL
					   : str_printf("only %s has its present content; the replica on %s is %s%s%s",
							v->host, replica->host, replica->partial ? "incomplete" : "old",
							*replica->reason ? ": " : "", replica->reason);

	update_fault_condition(a, v, true);
	update_fault_condition(a, v, false);
	model__volume_condition_set(a, v, CONDITION(REPLICA_STALE), text ?: "");
	if (!replica || replica->partial)
		model__volume_condition_set(a, v, CONDITION(REPLICA_DAMAGED), "");
	if (verify && !model_volume_has_two_replicas(v))
		model__task_end(a, verify, TASK(FAILED), WHY(a, REPLICAS_DEGRADED, v->pool, v->name));
}

/* ---- growth: the hosts reserve the space, and then the task that needs it begins ------------- */

static uint64_t required_capacity(const struct model *m, const Gantry__Volume *v, uint64_t size_bytes,
				  uint32_t more_snapshots)
{
	const Gantry__ReplicaSet *set = sync_replica_set(v);

	size_bytes = size_bytes ?: v->size_bytes;
	return sync_replica_required_capacity(model_pool(m, v->pool), v->format,
					      size_bytes > set->max_size_bytes ? size_bytes : set->max_size_bytes,
					      set->snapshots + more_snapshots);
}

int model__replica_check_growth(struct model_apply *a, const Gantry__Volume *v, uint64_t size_bytes,
				uint32_t more_snapshots)
{
	return v && pool_is_replicated(model_pool(a->m, v->pool))
		       ? check_replica_capacity(a, v, required_capacity(a->m, v, size_bytes, more_snapshots))
		       : 0;
}

void model__replica_begin_growth(struct model_apply *a, Gantry__Volume *v, uint64_t size_bytes, uint32_t more_snapshots,
				 uint64_t task_id)
{
	const Gantry__Pool *p = v ? model_pool(a->m, v->pool) : NULL;
	Gantry__ReplicaSet *set = pool_is_replicated(p) ? model__replica_set(v) : NULL;

	if (!set)
		return;
	set->capacity_bytes = sync_replica_capacity(p, v);
	set->growth_bytes = required_capacity(a->m, v, size_bytes, more_snapshots);
	set->growth_task = set->growth_bytes > set->capacity_bytes ? task_id : 0;
	set->snapshots += more_snapshots;
	if (v->size_bytes > set->max_size_bytes)
		set->max_size_bytes = v->size_bytes;
	model__mark_host_dirty(a);
}

const Gantry__Volume *model_find_growing_volume(const struct model *m, const Gantry__Domain *d)
{
	for (size_t i = 0; d->task_id && i < d->spec->n_disks && !model__no_volume_busy_or_replicated(m); i++) {
		const Gantry__Volume *v = model_volume(m, d->spec->disks[i]->pool, d->spec->disks[i]->volume);

		if (v && sync_replica_set(v)->growth_task == d->task_id)
			return v;
	}
	return NULL;
}

/* ---- the host of the secondary replica ------------------------------------------------------- */

static const char *rack_of_host(const Gantry__Host *h)
{
	for (size_t i = 0; h && i < h->n_labels; i++)
		if (strncmp(h->labels[i], RACK, strlen(RACK)) == 0)
			return h->labels[i];
	return "";
}

static const char *replica_no_space_reason(const struct model *m, const Gantry__Volume *v, const Gantry__Host *h);

bool model_can_host_hold_replica(const struct model *m, const Gantry__Host *h, const Gantry__Volume *v)
{
	return model_is_host_ready(h) && !model_is_host_cordoned(h) && !model_str_equal(h->name, v->host) &&
	       !pb_strings_contain(h->lost_pools, h->n_lost_pools, v->pool) && !replica_no_space_reason(m, v, h);
}

struct choice {
	const Gantry__Host *host;
	size_t beside;	 /* replicas of the domain's other volumes, without which it could not start there */
	bool has_former; /* a kept replica, which only lacks what has changed */
	uint32_t turn;	 /* after a failure: how far its node id is behind that of the host that has failed */
	bool other_rack;
	uint64_t used_bytes; /* by volumes of this pool */
};

static bool is_better_replica_host(const struct choice *a, const struct choice *b)
{
	if (!b->host || a->beside != b->beside)
		return !b->host || a->beside > b->beside;
	if (a->has_former != b->has_former)
		return a->has_former;
	if (a->turn != b->turn)
		return a->turn < b->turn;
	return a->other_rack != b->other_rack ? a->other_rack : a->used_bytes < b->used_bytes;
}

/* Returns whether the two are disks of the same domain. Before a domain has them, volumes that were created on one host
 * are expected to become those of one domain. */
static bool are_volumes_of_same_domain(const Gantry__Domain *d, const Gantry__Volume *v, const Gantry__Volume *other)
{
	if (!model_str_equal(v->host, other->host) || v == other)
		return false;
	return d ? derived_disk_of_volume(d->spec, other) != NULL : v->unwritten && other->unwritten;
}

const char *model_choose_replica_host(const struct model *m, const Gantry__Volume *v, const Gantry__Domain *d,
				      uint32_t failed)
{
	const char *rack = rack_of_host(model_host(m, v->host));
	struct choice best = {0};

	for (size_t i = 0; i < m->state->n_hosts; i++) {
		struct choice c = {.host = m->state->hosts[i]};

		if (!model_can_host_hold_replica(m, c.host, v))
			continue;
		c.has_former = find_leftover_replica(m, v->pool, v->name, c.host->name) != NULL;
		c.turn = failed ? c.host->node_id - failed - 1 : 0; /* wraps around */
		c.other_rack = !model_str_equal(rack_of_host(c.host), rack);
		for (size_t k = 0; k < m->state->n_volumes; k++) {
			const Gantry__Volume *other = m->state->volumes[k];
			bool second = other->replica && model_str_equal(other->replica->host, c.host->name);

			if (model_str_equal(other->pool, v->pool) &&
			    (second || model_str_equal(other->host, c.host->name)))
				c.used_bytes += other->size_bytes;
			c.beside += second && are_volumes_of_same_domain(d, v, other);
		}
		if (is_better_replica_host(&c, &best))
			best = c;
	}
	return best.host ? best.host->name : NULL;
}

/* Whether one of the hosts has another volume with this port (lib/base/paths.h). */
static bool is_replica_port_taken(const struct model *m, const Gantry__Volume *v, const char *host, uint64_t id)
{
	for (size_t i = 0; i < m->state->n_volumes; i++) {
		const Gantry__Volume *other = m->state->volumes[i];

		if (other != v && other->replica && other->replica->id % PORT_REPLICAS_N == id % PORT_REPLICAS_N &&
		    (model_str_equal(other->host, host) || model_str_equal(other->replica->host, host) ||
		     model_str_equal(other->host, v->host) || model_str_equal(other->replica->host, v->host)))
			return true;
	}
	return false;
}

/* From the numbers of tasks, because agents report both in the same way. */
uint64_t model__new_replica_id(struct model_apply *a, const Gantry__Volume *v, const char *host)
{
	uint64_t id = a->s->next_task_id++;

	for (unsigned tries = 0; tries < PORT_REPLICAS_N && is_replica_port_taken(a->m, v, host, id); tries++)
		id = a->s->next_task_id++;
	return id;
}

static void begin_secondary_replica(struct model_apply *a, Gantry__Volume *v, const char *host)
{
	Gantry__VolumeReplica *replica = PB_NEW(Gantry__VolumeReplica, gantry__volume_replica__init);

	pb_set_string(&replica->host, host);
	replica->state = SECONDARY(NEW);
	replica->partial = true;
	replica->since_ms = a->cmd->time_ms;
	replica->index = a->index;
	replica->id = model__new_replica_id(a, v, host);
	v->replica = replica;
	model__replica_status_reset(a, model__replica_set(v)->secondary);
	model__mark_host_dirty(a);
}

void model__replica_create(struct model_apply *a, Gantry__Volume *v)
{
	const char *host;

	v->unwritten = false;
	if (v->replica)
		gantry__volume_replica__free_unpacked(v->replica, NULL);
	v->replica = NULL;
	gantry__replica_set__free_unpacked(TAKE_PTR(v->replica_set), NULL);
	while (v->n_conditions)
		PB_REMOVE(v, conditions, 0);
	if (!pool_is_replicated(model_pool(a->m, v->pool)))
		return;
	model__replica_status_reset(a, model__replica_set(v)->primary);
	v->replica_set->id = a->index;
	v->replica_set->verified_ms = a->cmd->time_ms;
	v->unwritten = !*v->copy_of && !v->file && !v->backup && !v->move_task;
	host = model_choose_replica_host(a->m, v, NULL, 0);
	if (host)
		begin_secondary_replica(a, v, host);
}

Gantry__FormerReplica *model__add_former_replica(struct model_apply *a, const char *pool, const char *name,
						 Gantry__DiskFormat format, const char *host)
{
	Gantry__FormerReplica *left = PB_NEW(Gantry__FormerReplica, gantry__former_replica__init);

	pb_set_string(&left->pool, pool);
	pb_set_string(&left->volume, name);
	pb_set_string(&left->host, host);
	left->id = a->s->next_task_id++;
	left->qcow2 = format == GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
	PB_APPEND(a->s, former_replicas, left);
	model__mark_host_dirty(a);
	return left;
}

static void queue_replica_deletion(struct model_apply *a, Gantry__Volume *v, bool kept)
{
	if (!v->replica)
		return;
	model__add_former_replica(a, v->pool, v->name, v->format, v->replica->host)->kept = kept;
	gantry__volume_replica__free_unpacked(v->replica, NULL);
	v->replica = NULL;
}

static void drop_former_replica(struct model_apply *a, const Gantry__Volume *v);

void model__drop_secondary_replica(struct model_apply *a, Gantry__Volume *v)
{
	drop_former_replica(a, v);
	queue_replica_deletion(a, v, false);
	model__replicas_changed(a, v);
}

/* Gives the secondary replica to another host, which is not the volume's. The former one is kept if it was ever
 * complete. */
static void replace_secondary_replica(struct model_apply *a, Gantry__Volume *v, const char *host)
{
	bool whole = v->replica && !v->replica->partial, is_there = false;

	LOG_VOLUME_EVENT(a, INFO, v, "replica-placed", "%s gets a replica of %s/%s%s%s", host, v->pool, v->name,
			 v->replica ? " instead of " : "", v->replica ? v->replica->host : "");
	for (size_t i = 0; i < a->s->n_former_replicas && !is_there; i++) {
		is_there = a->s->former_replicas[i] == find_leftover_replica(a->m, v->pool, v->name, host);
		if (is_there)
			PB_REMOVE(a->s, former_replicas, i);
	}
	if (whole)
		drop_former_replica(a, v);
	queue_replica_deletion(a, v, whole);
	begin_secondary_replica(a, v, host);
	if (is_there) {
		v->replica->state = SECONDARY(OLD);
		v->replica->partial = false;
		pb_set_string(&v->replica->reason, "it was to be replaced");
	}
	model__replicas_changed(a, v);
}

int model__replica_place(struct model_apply *a, const Gantry__CmdReplicaPlace *c)
{
	Gantry__Volume *v = model_volume(a->m, c->pool, c->volume);
	const Gantry__Host *h = model_host(a->m, c->host);

	if (!v || v->state != VOL(READY) || !pool_is_replicated(model_pool(a->m, c->pool)) ||
	    !model_str_equal(v->replica ? v->replica->host : "", c->instead_of))
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s' needs no other host for its replica (any more)",
				     c->pool, c->volume);
	if (!h || !model_can_host_hold_replica(a->m, h, v) || model_str_equal(h->name, c->instead_of))
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s': %s cannot have a replica of it now", c->pool,
				     c->volume, c->host);
	/* Nobody could fill the new replica, and the present one may be all that is left. */
	if (v->replica && (!model_is_host_ready(model_host(a->m, v->host)) || *sync_replica_set(v)->primary->fault))
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s' keeps its replica on %s while %s is away",
				     c->pool, c->volume, c->instead_of, v->host);
	/* The domain could not run there. */
	for (size_t i = 0; i < a->s->n_domains; i++)
		if (model_domain_migration(a->m, a->s->domains[i]) && derived_disk_of_volume(a->s->domains[i]->spec, v))
			return model__refuse(a, STATUS(RETRY), "volume '%s/%s': domain '%s' is being migrated", c->pool,
					     c->volume, a->s->domains[i]->spec->name);
	replace_secondary_replica(a, v, h->name);
	return 0;
}

/* ---- its state --------------------------------------------------------------------------- */

void model__set_secondary_state(struct model_apply *a, Gantry__Volume *v, Gantry__SecondaryState state,
				const char *reason)
{
	Gantry__VolumeReplica *replica = v->replica;

	if (replica->state != state)
		replica->since_ms = a->cmd->time_ms;
	replica->state = state;
	replica->partial = replica->partial && state != SECONDARY(CURRENT);
	replica->intact = false;
	replica->index = a->index;
	pb_set_string(&replica->reason, reason);
	model__mark_host_dirty(a);
	model__replicas_changed(a, v);
}

void model__abort_migrations_to_secondary(struct model_apply *a, const Gantry__Volume *v)
{
	for (size_t i = 0; i < a->s->n_domains; i++) {
		Gantry__Domain *d = a->s->domains[i];
		Gantry__Task *task = model_domain_migration(a->m, d);
		const struct why *why;

		if (!task || task->committed || model__migration_is_queued(task) ||
		    !model_str_equal(task->destination, v->replica->host) || !derived_disk_of_volume(d->spec, v) ||
		    MUTANT(migrates_to_old_replica))
			continue;
		why = WHY(a, REPLICA_OLD, v->pool, v->name, v->replica->host);
		/* Replication may notice a dead link before the migration does. */
		if (!*sync_replica_status(v, v->replica->host)->fault && model__migration_retry(a, task, why->text)) {
			model__replicas_move_to_target(a, d, task);
			continue;
		}
		model__log_event(a, ERROR, "domain", d->spec->name, "migration-failed",
				 "task %" PRIu64 ", migration from %s to %s aborted: %s", task->id, task->source,
				 task->destination, why->text);
		model__task_end(a, task, TASK(FAILED), why);
	}
}

static void on_replica_state_changed(struct model_apply *a, const Gantry__Volume *v);
static void on_replica_sync_stuck(struct model_apply *a, const Gantry__Volume *v, const char *reason);

int model__secondary_state(struct model_apply *a, const Gantry__CmdSecondaryState *c)
{
	Gantry__Volume *v = model_volume(a->m, c->pool, c->volume);
	Gantry__VolumeReplica *replica = v ? v->replica : NULL;
	char name[2 * LIMIT_NAME_CHARS + 2];

	/* The host knew another state: what it says may have been overtaken. */
	if (!replica || !model_str_equal(v->host, c->host) || replica->state == SECONDARY(NEW) ||
	    replica->index != c->index)
		return model__refuse(a, STATUS(RETRY),
				     "volume '%s/%s': the state of its replicas has changed meanwhile", c->pool,
				     c->volume);
	if (c->state != SECONDARY(OLD) && c->state != SECONDARY(CURRENT))
		return model__refuse(a, STATUS(BAD_DATA), "volume '%s/%s': invalid state of a replica (%d)", c->pool,
				     c->volume, c->state);
	/* Neither is the last good replica given up, nor does a failed one become current. */
	if (*sync_replica_status(v, c->state == SECONDARY(OLD) ? v->host : replica->host)->fault)
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s': one of its replicas has failed meanwhile",
				     c->pool, c->volume);
	snprintf(name, sizeof(name), "%s/%s", v->pool, v->name);
	if (c->state == SECONDARY(CURRENT) && replica->state != c->state)
		model__log_event(a, INFO, "volume", name, "replica-current",
				 "%s has current replicas on %s and %s again", name, v->host, replica->host);
	model__set_secondary_state(a, v, c->state, c->state == SECONDARY(OLD) ? c->reason : NULL);
	if (c->state == SECONDARY(OLD))
		model__abort_migrations_to_secondary(a, v);
	if (c->state == SECONDARY(OLD) && c->stuck)
		on_replica_sync_stuck(a, v, c->reason);
	else
		on_replica_state_changed(a, v);
	return 0;
}

/* ---- domains that use it -------------------------------------------------------------------- */

static Gantry__Volume *disk_volume_in_replicated_pool(const struct model *m, const Gantry__Disk *disk)
{
	return *disk->volume && pool_is_replicated(model_pool(m, disk->pool))
		       ? model_volume(m, disk->pool, disk->volume)
		       : NULL;
}

void model__swap_replica_roles(struct model_apply *a, Gantry__Volume *v)
{
	const Gantry__Host *was = model_host(a->m, v->host);
	Gantry__ReplicaSet *set = model__replica_set(v);
	Gantry__ReplicaStatus *former = set->primary;
	bool diskless = set->diskless;
	const char *stale = *former->fault ? "its disk has failed"
			    : !was || was->state != HOST(ONLINE)
				    ? "its host was not online when the domain started on the other one"
			    : v->replica->torn ? "the domain did not stop cleanly there"
					       : NULL;
	char *host = v->host;

	v->host = v->replica->host;
	v->replica->host = host;
	set->primary = set->secondary;
	set->secondary = former;
	set->diskless = false;
	set->repair = false; /* a running one would now overwrite the replica that it was to keep */
	if (diskless) {
		v->replica->partial = former->lost;
		model__replica_status_reset(a, former); /* its map lacks what was written since */
	}
	if (stale)
		model__set_secondary_state(a, v, SECONDARY(OLD), stale);
	v->replica->intact = stale && !diskless;
	LOG_VOLUME_EVENT(a, INFO, v, "replica-switched", "%s/%s is written on %s now, and replicated to %s", v->pool,
			 v->name, v->host, v->replica->host);
}

void model__replicas_make_primary(struct model_apply *a, const Gantry__DomainSpec *spec, const char *host,
				  uint64_t generation)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		Gantry__Volume *v = disk_volume_in_replicated_pool(a->m, spec->disks[i]);

		if (!v)
			continue;
		v->unwritten = false;
		if (!v->replica)
			continue;
		if (!model_str_equal(v->host, host) && model_volume_is_on_host(v, host) && !MUTANT(replica_sides_stay))
			model__swap_replica_roles(a, v);
		v->replica->torn = false;
		v->replica->generation = generation;
		v->replica->index = a->index;
		model__mark_host_dirty(a);
	}
}

void model__mark_replicas_if_unclean_stop(struct model_apply *a, const Gantry__DomainSpec *spec, bool properly)
{
	for (size_t i = 0; i < spec->n_disks && !properly; i++) {
		Gantry__Volume *v = disk_volume_in_replicated_pool(a->m, spec->disks[i]);

		if (!v || !v->replica)
			continue;
		v->replica->torn = true;
		model__mark_host_dirty(a);
	}
}

/* ---- hosts ------------------------------------------------------------------------------------ */

void model__replicas_on_quorum_recovery(struct model_apply *a)
{
	for (size_t i = 0; i < a->s->n_volumes; i++) {
		Gantry__Volume *v = a->s->volumes[i];
		const Gantry__Host *first = v->replica ? model_host(a->m, v->host) : NULL,
				   *second = v->replica ? model_host(a->m, v->replica->host) : NULL;
		bool given_up = (first && first->given_up) || (second && second->given_up);

		/* A worker has no log: it may have gone on alone by a command that only the lost hosts had. */
		if (!v->replica || sync_replica_set(v)->diskless || !(given_up || (first && first->worker)))
			continue;
		if (given_up)
			v->replica->id = model__new_replica_id(a, v, v->replica->host);
		model__set_secondary_state(a, v, v->replica->state == SECONDARY(NEW) ? SECONDARY(NEW) : SECONDARY(OLD),
					   "the cluster was recovered without one of its hosts");
		model__abort_migrations_to_secondary(a, v);
	}
}

static bool secondary_lacks_snapshot(const struct model *m, const Gantry__Volume *v, const Gantry__Snapshot *s)
{
	const Gantry__Task *task = model_task(m, s->task_id);
	uint64_t complete_ms = task && task->kind == KIND(SNAPSHOT_CREATE) ? task->ended_ms : s->created_ms;

	return v->replica->state == SECONDARY(OLD) && !v->replica->intact && complete_ms >= v->replica->since_ms;
}

void model__on_replica_promoted(struct model_apply *a, const Gantry__Volume *v, const char *host)
{
	for (size_t i = 0; i < a->s->n_domains; i++)
		if (derived_disk_of_volume(a->s->domains[i]->spec, v))
			model__on_disks_rolled_back(a, a->s->domains[i]);
	for (size_t i = 0; i < a->s->n_snapshots && !model_str_equal(v->host, host); i++) {
		Gantry__Snapshot *s = a->s->snapshots[i];
		Gantry__Domain *d = model_domain_by_uuid(a->m, s->domain_uuid);
		const Gantry__Disk *disk = derived_disk_of_volume(s->spec, v);

		if (!disk || disk->readonly || s->state != SNAP(READY) || !secondary_lacks_snapshot(a->m, v, s))
			continue;
		s->state = SNAP(INCOMPLETE);
		KEEP_WHY(s, WHY(a, DISK_OF_SNAPSHOT_LOST, disk->vdev, v->pool, v->name, v->host));
		if (model_str_equal(d->half_reverted, s->name))
			pb_set_string(&d->half_reverted, NULL);
	}
}

void model__replicas_drop_host(struct model_apply *a, const char *host)
{
	for (size_t i = a->s->n_former_replicas; i-- > 0;)
		if (model_str_equal(a->s->former_replicas[i]->host, host))
			PB_REMOVE(a->s, former_replicas, i);
	for (size_t i = 0; i < a->s->n_volumes; i++) {
		Gantry__Volume *v = a->s->volumes[i];

		if (!v->replica || (!model_str_equal(v->host, host) && !model_str_equal(v->replica->host, host)))
			continue;
		if (model_str_equal(v->host, host)) {
			Gantry__ReplicaSet *set = model__replica_set(v);

			if (v->replica->state == SECONDARY(OLD))
				model__on_replica_promoted(a, v, v->replica->host);
			gantry__replica_status__free_unpacked(set->primary, NULL);
			set->primary = pb_clone(set->secondary);
			set->diskless = false;
			pb_set_string(&v->host, v->replica->host);
			if (v->replica->state == SECONDARY(OLD))
				LOG_VOLUME_EVENT(
					a, WARNING, v, "replica-old-used",
					"%s/%s has the old content of its replica on %s now, because %s is removed",
					v->pool, v->name, v->host, host);
		}
		gantry__volume_replica__free_unpacked(v->replica, NULL);
		v->replica = NULL;
		model__replicas_changed(a, v);
	}
}

int model__check_host_has_no_last_replica(struct model_apply *a, const char *host, bool lost)
{
	MODEL_EACH (i, a->m, MODEL_SET_VOLUMES) {
		const Gantry__Volume *v = a->s->volumes[i];
		const Gantry__ReplicaSet *set = sync_replica_set(v);

		if (v->replica && model_str_equal(v->replica->host, host) && *set->primary->fault &&
		    (!lost || set->diskless))
			return model__refuse(
				a, set->diskless ? STATUS(CONSTRAINT) : STATUS(NEEDS_FORCE),
				"host '%s' has the last replica of volume '%s/%s', as that on %s has failed: %s", host,
				v->pool, v->name, v->host,
				set->diskless ? "stop its domain first" : "'host delete --yes' discards it");
	}
	return 0;
}

size_t model_count_host_replicas(const struct model *m, const char *host, struct buf *ret_domains)
{
	size_t domains = 0, volumes = 0;

	for (size_t i = 0; i < m->state->n_volumes; i++) {
		const Gantry__Volume *v = m->state->volumes[i];

		volumes += v->replica && (model_str_equal(v->host, host) || model_str_equal(v->replica->host, host));
	}
	for (size_t i = 0; volumes && i < m->state->n_domains; i++) {
		const Gantry__Domain *d = m->state->domains[i];
		bool has = false;

		for (size_t k = 0; k < d->spec->n_disks; k++) {
			const Gantry__Volume *v = disk_volume_in_replicated_pool(m, d->spec->disks[k]);

			has |= v && v->replica &&
			       (model_str_equal(v->host, host) || model_str_equal(v->replica->host, host));
		}
		if (has && domains++ < MAX_NAMES_SHOWN)
			buf_printf(ret_domains, "%s%s", domains > 1 ? ", " : "", d->spec->name);
	}
	if (domains > MAX_NAMES_SHOWN)
		buf_printf(ret_domains, " and %zu more", domains - MAX_NAMES_SHOWN);
	return volumes;
}

/* ---- the work of agents -------------------------------------------------------------------------- */

/* A goal and its volume, which the model does not contain. */
struct replica_goal {
	Gantry__VolumeGoal goal; /* first: model_borrowed_goals_free() frees it */
	Gantry__Volume volume;
};

static void add_replica_volume_goal(Gantry__AgentGoals *goals, const char *pool, const char *name, const char *host,
				    uint64_t id, const Gantry__Volume *created)
{
	struct replica_goal *g = mem_alloc(sizeof(*g));

	gantry__volume_goal__init(&g->goal);
	gantry__volume__init(&g->volume);
	g->goal.volume = &g->volume;
	g->volume.pool = (char *)pool;
	g->volume.name = (char *)name;
	g->volume.host = (char *)host;
	g->volume.task_id = id;
	g->volume.format = created ? created->format : GANTRY__DISK_FORMAT__DISK_FORMAT_RAW;
	g->volume.state = created ? VOL(CREATING) : VOL(DELETING);
	g->volume.size_bytes = created ? created->size_bytes : 0;
	if (!created) {
		/* The agent repeats it until it succeeds. A domain that ran there may have left its lease: it has
		 * another replica now. */
		g->volume.unwanted = true;
		g->volume.dead_holder = (char *)host;
	}
	PB_APPEND(goals, volumes, &g->goal);
}

static void add_replica_delete_goal(Gantry__AgentGoals *goals, const Gantry__FormerReplica *left)
{
	Gantry__Volume *v;

	add_replica_volume_goal(goals, left->pool, left->volume, left->host, left->id, NULL);
	v = goals->volumes[goals->n_volumes - 1]->volume;
	if (left->qcow2)
		v->format = GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
	v->half = left->half_of != 0;
	v->half_of = left->half_of;
}

void model__add_replica_goals(const struct model *m, Gantry__AgentGoals *goals, const char *host)
{
	for (size_t i = 0; i < m->state->n_former_replicas; i++) {
		const Gantry__FormerReplica *left = m->state->former_replicas[i];

		if (model_str_equal(left->host, host) && !left->kept && !left->detached)
			add_replica_delete_goal(goals, left);
	}
	MODEL_EACH (i, m, MODEL_SET_VOLUMES) {
		Gantry__Volume *v = m->state->volumes[i];
		const Gantry__VolumeReplica *replica = v->replica;

		if (replica && replica->state == SECONDARY(NEW) && model_str_equal(replica->host, host) &&
		    v->size_bytes)
			add_replica_volume_goal(goals, v->pool, v->name, host, replica->id, v);
		if (v->state != VOL(CREATING) && v->state != VOL(DELETING) &&
		    (model_str_equal(v->host, host) || (replica && model_str_equal(replica->host, host))) &&
		    pool_is_replicated(model_pool(m, v->pool)))
			PB_APPEND(goals, replicas, v);
	}
}

static bool is_new_replica(const Gantry__Volume *v, const char *host, uint64_t id)
{
	return v && v->replica && v->replica->id == id && v->replica->state == SECONDARY(NEW) &&
	       model_str_equal(v->replica->host, host);
}

bool model__is_pending_replica_task(const struct model *m, const char *pool, const char *name, const char *host,
				    uint64_t id)
{
	const Gantry__FormerReplica *left = find_leftover_replica(m, pool, name, host);

	return (left && left->id == id) || is_new_replica(model_volume(m, pool, name), host, id);
}

static void on_replica_created(struct model_apply *a, Gantry__Volume *v, const Gantry__CmdVolumeReport *c)
{
	if (c->ok) {
		model__set_secondary_state(
			a, v, v->unwritten || MUTANT(new_replica_current) ? SECONDARY(CURRENT) : SECONDARY(OLD),
			v->unwritten ? NULL : "it is new");
		on_replica_state_changed(a, v);
		return;
	}
	LOG_VOLUME_EVENT(a, ERROR, v, "replica-failed", "%s could not create its replica of %s/%s: %s", c->host,
			 v->pool, v->name, c->reason);
	if (c->partial)
		model__add_former_replica(a, v->pool, v->name, v->format, c->host)->half_of = c->task_id;
	gantry__volume_replica__free_unpacked(v->replica, NULL);
	v->replica = NULL;
	model__mark_host_dirty(a);
	on_replica_sync_stuck(a, v, c->reason);
}

int model__replica_report(struct model_apply *a, const Gantry__CmdVolumeReport *c)
{
	Gantry__Volume *v = model_volume(a->m, c->pool, c->name);

	if (is_new_replica(v, c->host, c->task_id)) {
		on_replica_created(a, v, c);
		return 0;
	}
	for (size_t i = 0; i < a->s->n_former_replicas && c->ok; i++) {
		if (a->s->former_replicas[i]->id != c->task_id)
			continue;
		PB_REMOVE(a->s, former_replicas, i);
		model__mark_host_dirty(a);
		break;
	}
	return 0;
}

Gantry__CmdSecondaryState *model__replica_report_cmd(const struct model *m, const char *host,
						     const Gantry__SecondaryReport *reported)
{
	const Gantry__Volume *v = model_volume(m, reported->pool, reported->volume);
	Gantry__CmdSecondaryState *c;

	if (!v || !v->replica || !model_str_equal(v->host, host) || !reported->index ||
	    v->replica->index != reported->index || v->replica->state == SECONDARY(NEW))
		return NULL;
	c = PB_NEW(Gantry__CmdSecondaryState, gantry__cmd_secondary_state__init);
	pb_set_string(&c->pool, v->pool);
	pb_set_string(&c->volume, v->name);
	pb_set_string(&c->host, host);
	pb_set_string(&c->reason, reported->reason);
	c->state = reported->state;
	c->stuck = reported->stuck;
	c->index = reported->index;
	return c;
}

/* ---- The secondary replica of a volume goes to another host.
 *
 * A domain can only migrate to the host of its secondary replicas. For any other host they go there first, and the
 * migration waits in the queue until they are CURRENT. It also waits for a replica that is already there, but OLD.
 *
 * Until the new replica is complete only one host has the present content. So the former one is kept
 * (FormerReplica.kept): it becomes the secondary replica again if the migration does not begin, and it is what remains
 * if that host is lost for good.
 */

/* ---- the former replica ------------------------------------------------------------------------ */

static Gantry__FormerReplica *find_retained_old_replica(const struct model *m, const Gantry__Volume *v)
{
	for (size_t i = 0; i < m->state->n_former_replicas; i++) {
		Gantry__FormerReplica *left = m->state->former_replicas[i];

		if (left->kept && model_str_equal(left->pool, v->pool) && model_str_equal(left->volume, v->name))
			return left;
	}
	return NULL;
}

/* Lets the host of the volume's former replica delete it. */
static void drop_former_replica(struct model_apply *a, const Gantry__Volume *v)
{
	Gantry__FormerReplica *left = find_retained_old_replica(a->m, v);

	if (!left)
		return;
	left->kept = false;
	model__mark_host_dirty(a);
}

/* Returns false if no former replica was kept. */
static bool reinstate_former_replica(struct model_apply *a, Gantry__Volume *v)
{
	const Gantry__FormerReplica *left = find_retained_old_replica(a->m, v);
	const Gantry__Host *h = left ? model_host(a->m, left->host) : NULL;

	if (!h || sync_replica_set(v)->diskless)
		return false;
	replace_secondary_replica(a, v, h->name);
	return true;
}

void model__revert_incomplete_replicas(struct model_apply *a, const char *host)
{
	for (size_t i = 0; i < a->s->n_volumes; i++) {
		Gantry__Volume *v = a->s->volumes[i];

		if (!model_str_equal(v->host, host))
			continue;
		if ((!v->replica || v->replica->partial) && !reinstate_former_replica(a, v))
			model__drop_secondary_replica(a, v);
	}
}

/* ---- may it go there? ----------------------------------------------------------------------- */

/* Returns why the host's pool cannot take a replica of the volume, or NULL. */
static const char *replica_no_space_reason(const struct model *m, const Gantry__Volume *v, const Gantry__Host *h)
{
	const Gantry__FormerReplica *left = find_leftover_replica(m, v->pool, v->name, h->name);

	if (left && !left->kept)
		return "its former replica is still being deleted there";
	return pb_strings_contain(h->full_pools, h->n_full_pools, v->pool) ? "the pool is nearly full there" : NULL;
}

static bool volume_has_replica_on_host(const Gantry__Volume *v, const char *host)
{
	return v->replica && model_str_equal(v->replica->host, host);
}

static const char *replica_move_blocker(const struct model *m, const Gantry__Volume *v, const Gantry__Host *h)
{
	const Gantry__Host *from = model_host(m, v->host);

	if (v->state != VOL(READY) || v->move_task)
		return "another task works on the volume";
	if (*sync_replica_set(v)->primary->fault)
		return "the replica on the domain's host has failed";
	if (volume_has_replica_on_host(v, h->name) && *sync_replica_set(v)->secondary->fault)
		return "its replica there has failed";
	if (from && model_is_host_going_down(from))
		return "the domain's host is going down and cannot wait for it";
	return volume_has_replica_on_host(v, h->name) ? NULL : replica_no_space_reason(m, v, h);
}

/* Returns the volume of a disk if its pool is not shared, otherwise NULL. */
static Gantry__Volume *local_volume_of_disk(const struct model *m, const Gantry__Disk *disk)
{
	const Gantry__Pool *p = *disk->volume ? model_pool(m, disk->pool) : NULL;

	return p && !p->shared ? model_volume(m, disk->pool, disk->volume) : NULL;
}

static Gantry__Volume *local_replicated_volume_of_disk(const struct model *m, const Gantry__Disk *disk)
{
	Gantry__Volume *v = local_volume_of_disk(m, disk);

	return v && pool_is_replicated(model_pool(m, v->pool)) ? v : NULL;
}

const Gantry__Volume *model__find_unmovable_volume(const struct model *m, const Gantry__DomainSpec *spec,
						   const Gantry__Host *h, char *buf, size_t size)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Volume *v = local_volume_of_disk(m, spec->disks[i]);
		const char *why;

		if (!v || model_volume_is_on_host(v, h->name))
			continue;
		if (!pool_is_replicated(model_pool(m, v->pool))) {
			model__describe_volume_location(v, h->name, buf, size);
			return v;
		}
		why = replica_move_blocker(m, v, h);
		if (!why)
			continue;
		snprintf(buf, size, "it needs a current replica of volume %s/%s, but %s", v->pool, v->name, why);
		return v;
	}
	return NULL;
}

const char *model_secondary_replica_host(const struct model *m, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Volume *v = local_volume_of_disk(m, spec->disks[i]);

		if (v && v->replica)
			return v->replica->host;
	}
	return NULL;
}

/* ---- the migration --------------------------------------------------------------------------- */

void model__replicas_move_to_target(struct model_apply *a, const Gantry__Domain *d, const Gantry__Task *task)
{
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		Gantry__Volume *v = local_replicated_volume_of_disk(a->m, d->spec->disks[i]);

		if (!v)
			continue;
		if (!volume_has_replica_on_host(v, task->destination))
			replace_secondary_replica(a, v, task->destination);
		v->replica->awaited = true;
		model__mark_host_dirty(a);
	}
}

static bool are_replicas_in_sync(const struct model *m, const Gantry__Domain *d, const char *host)
{
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		const Gantry__Volume *v = local_replicated_volume_of_disk(m, d->spec->disks[i]);

		if (v && !model_volume_is_on_host(v, host))
			return false;
	}
	return true;
}

/* goes_back: to the former replicas. */
static void end_migration_replica_wait(struct model_apply *a, const Gantry__Domain *d, bool goes_back)
{
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		Gantry__Volume *v = local_replicated_volume_of_disk(a->m, d->spec->disks[i]);

		if (!v || (v->replica && !v->replica->awaited) || (goes_back && reinstate_former_replica(a, v)) ||
		    !v->replica)
			continue;
		v->replica->awaited = false;
		on_replica_state_changed(a, v);
		model__mark_host_dirty(a);
	}
}

bool model__are_replicas_on_target(struct model_apply *a, Gantry__Task *task)
{
	const Gantry__Domain *d = model_domain_by_uuid(a->m, task->domain_uuid);

	if (!d || are_replicas_in_sync(a->m, d, task->destination))
		return true;
	KEEP_WHY(task, WHY(a, REPLICAS_AWAITED, task->destination));
	return false;
}

void model__end_migration_replica_wait(struct model_apply *a, const Gantry__Task *task)
{
	const Gantry__Domain *d = model_domain_by_uuid(a->m, task->domain_uuid);
	const Gantry__Host *source = model_host(a->m, task->source);

	/* If the source has failed, a complete new replica may be the newest one that is left. */
	if (d)
		end_migration_replica_wait(a, d,
					   source && source->state == HOST(ONLINE) &&
						   !are_replicas_in_sync(a->m, d, task->destination));
}

/* The secondary replica has another state. */
static void on_replica_state_changed(struct model_apply *a, const Gantry__Volume *v)
{
	if (v->replica->awaited)
		a->migrations_changed = true;
	else if (v->replica->state == SECONDARY(CURRENT))
		drop_former_replica(a, v);
}

/* The secondary replica will not become current: a migration that waits for it fails. */
static void on_replica_sync_stuck(struct model_apply *a, const Gantry__Volume *v, const char *reason)
{
	for (size_t i = 0; i < a->s->n_domains; i++) {
		Gantry__Task *task = model_domain_migration(a->m, a->s->domains[i]);
		const struct why *why;

		if (!task || !model__migration_is_queued(task) || !derived_disk_of_volume(a->s->domains[i]->spec, v))
			continue;
		why = WHY(a, REPLICA_STUCK, v->pool, v->name, task->destination,
			  *reason ? reason : "it receives nothing");
		model__log_event(a, ERROR, "domain", task->domain_name, "migration-failed",
				 "task %" PRIu64 ", migration from %s to %s aborted: %s", task->id, task->source,
				 task->destination, why->text);
		model__task_end(a, task, TASK(FAILED), why);
	}
}
