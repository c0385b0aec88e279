/* The asynchronous replica of a domain whose disks are on one host (`clusterctl replication`). The domain's host
 * sends a round now and then, and reports its moment. The other host always has one complete moment, at least as new as
 * AsyncReplica.time_ms.
 *
 * The volumes stay on their host until a domain is placed on the host of the replica, or an administrator says so. The
 * former needs the confirmation that the first host is dead, and the other host's measurement of the loss. Then the two
 * hosts change sides (promote_replica), and what the dead one has is a replica without a moment, from which nothing
 * starts. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "clusterd/core/model/cluster/cluster_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/async_replicas.h"
#include "clusterd/core/model/volumes/volume_event.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/firmware_store.h"
#include "lib/cluster/async_replica.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/pool_kind.h"
#include "lib/cluster/units.h"

#define SNAP(x) GANTRY__SNAPSHOT_STATE__SNAPSHOT_STATE_##x

/* ---- the volumes ----------------------------------------------------------------- */

/* Returns the volume of a disk, or NULL with the reason why it cannot be replicated. */
static Gantry__Volume *replicable_volume_of_disk(const struct model *m, const Gantry__Disk *disk, struct err *why)
{
	const Gantry__Pool *p = *disk->volume ? model_pool(m, disk->pool) : NULL;
	Gantry__Volume *v = p ? model_volume(m, disk->pool, disk->volume) : NULL;

	if (!v)
		err_set(why, EINVAL, "its disk %s is not a volume of a pool: import it with 'clusterctl vol import'",
			disk->vdev);
	else if (!pool_supports(p, POOL_ASYNC_REPLICAS))
		err_set(why, EINVAL,
			"its disk %s is in pool '%s', which %s: an asynchronous replica needs all disks in local "
			"pools, or they would be inconsistent after a failover",
			disk->vdev, p->name, p->shared ? "all hosts share" : "keeps two replicas itself");
	else if (*v->stands_on)
		err_set(why, EINVAL, "its disk %s depends on the volume '%s/%s': use a clone that was made with --full",
			disk->vdev, v->pool, v->stands_on);
	else if (v->fill_task)
		err_set(why, EINVAL, "its disk %s is still being restored: wait for it", disk->vdev);
	else
		return v;
	return NULL;
}

/* Returns the host of all disks that the domain writes, or NULL with the reason why they cannot be replicated. */
static const char *find_host_of_domain_disks(const struct model *m, const Gantry__DomainSpec *spec, struct err *why)
{
	const char *home = NULL;

	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Volume *v;

		if (!derived_is_disk_writable(spec->disks[i]))
			continue;
		v = replicable_volume_of_disk(m, spec->disks[i], why);
		if (!v)
			return NULL;
		if (home && !model_str_equal(home, v->host)) {
			err_set(why, EINVAL, "its disks are on two hosts, %s and %s", home, v->host);
			return NULL;
		}
		home = v->host;
	}
	if (!home)
		err_set(why, EINVAL, "it has no writable disk");
	return home;
}

static bool is_replica_of_volume(const Gantry__ReplicatedVolume *c, const Gantry__Volume *v)
{
	return model_str_equal(c->pool, v->pool) && model_str_equal(c->name, v->name) && c->format == v->format;
}

/* Returns whether the replica has exactly the volumes that the domain writes, from the host that has them now. */
static bool async_replica_matches_disks(const struct model *m, const Gantry__Domain *d)
{
	const char *home = find_host_of_domain_disks(m, d->spec, NULL);
	size_t n = 0;

	if (!home || !model_str_equal(home, d->replica->from))
		return false;
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		const Gantry__Disk *disk = d->spec->disks[i];

		if (derived_is_disk_writable(disk) &&
		    (n == d->replica->n_volumes ||
		     !is_replica_of_volume(d->replica->volumes[n++], replicable_volume_of_disk(m, disk, NULL))))
			return false;
	}
	return n == d->replica->n_volumes;
}

/* Lets the host of the replica delete its volume i. detached: not before the original is deleted, which may be lost
 * without anybody noticing. */
static void drop_replica_volume(struct model_apply *a, Gantry__AsyncReplica *replica, size_t i, bool detached)
{
	const Gantry__ReplicatedVolume *c = replica->volumes[i];

	/* If its creation has failed, a file of that name is somebody else's. */
	if (c->made || c->task_id) {
		Gantry__FormerReplica *left = model__add_former_replica(a, c->pool, c->name, c->format, replica->host);

		left->half_of = c->task_id;
		left->detached = detached && replica->time_ms && !c->empty;
	}
	PB_REMOVE(replica, volumes, i);
}

static void drop_replica_volumes(struct model_apply *a, Gantry__AsyncReplica *replica, bool detached)
{
	while (replica->n_volumes)
		drop_replica_volume(a, replica, replica->n_volumes - 1, detached);
}

/* Ends the wait of the replicas that a volume had before it was detached. deletes: otherwise their files stay. */
static void release_detached_replicas(struct model_apply *a, const Gantry__Volume *v, bool deletes)
{
	for (size_t i = a->s->n_former_replicas; i-- > 0;) {
		Gantry__FormerReplica *left = a->s->former_replicas[i];

		if (!left->detached || !model_str_equal(left->pool, v->pool) || !model_str_equal(left->volume, v->name))
			continue;
		left->detached = false;
		model__mark_host_dirty(a);
		if (deletes)
			continue;
		LOG_VOLUME_EVENT(a, WARNING, v, "replica-left",
				 "the replica of %s/%s stays on %s: 'clusterctl vol adopt' there makes a volume of it",
				 v->pool, v->name, left->host);
		PB_REMOVE(a->s, former_replicas, i);
	}
}

static void begin_replica_epoch(struct model_apply *a, Gantry__AsyncReplica *replica)
{
	replica->epoch = a->index;
	replica->loss_ms = 0;
	replica->lossless = false;
	model__mark_host_dirty(a);
}

static void set_replica_missing(struct model_apply *a, Gantry__Domain *d, const char *message)
{
	model__condition_set(a, d->spec->name, &d->conditions, &d->n_conditions, CONDITION(ASYNC_REPLICA_MISSING),
			     message);
}

static bool is_replica_missing(const Gantry__Domain *d)
{
	return condition_find(d->conditions, d->n_conditions, CONDITION(ASYNC_REPLICA_MISSING));
}

static size_t count_empty_volumes(const Gantry__AsyncReplica *replica)
{
	size_t n = 0;

	for (size_t i = 0; i < replica->n_volumes; i++)
		n += replica->volumes[i]->empty;
	return n;
}

/* What the host has is no moment of the domain any more. */
static void reset_async_replica(struct model_apply *a, Gantry__AsyncReplica *replica)
{
	replica->id = a->s->next_task_id++;
	replica->time_ms = replica->sent_bytes = replica->read_bytes = 0;
	replica->final_incarnation = 0;
	pb_set_string(&replica->reason, NULL);
	begin_replica_epoch(a, replica);
}

/* The volumes that stay keep their last round until the next one is complete. */
static void on_replica_volumes_changed(struct model_apply *a, Gantry__AsyncReplica *replica)
{
	if (count_empty_volumes(replica) == replica->n_volumes)
		reset_async_replica(a, replica);
	else
		begin_replica_epoch(a, replica);
}

/* Returns the position of the volume in the replica, or -1. replica may be NULL. */
static int replica_volume_index(const Gantry__AsyncReplica *replica, const Gantry__Volume *v)
{
	for (size_t i = 0; replica && i < replica->n_volumes; i++)
		if (model_str_equal(replica->volumes[i]->pool, v->pool) &&
		    model_str_equal(replica->volumes[i]->name, v->name))
			return (int)i;
	return -1;
}

/* replica may be NULL, or lack the volume. */
static void drop_volume_from_replica(struct model_apply *a, Gantry__AsyncReplica *replica, const Gantry__Volume *v,
				     bool detached)
{
	int k = replica_volume_index(replica, v);

	if (k < 0)
		return;
	drop_replica_volume(a, replica, (size_t)k, detached);
	on_replica_volumes_changed(a, replica);
}

/* A stopped domain keeps a detached volume in its replica, where the file would be in the way of a new one. */
static void drop_volume_from_former_users(struct model_apply *a, const Gantry__Volume *v)
{
	for (size_t i = 0; i < a->s->n_domains; i++) {
		Gantry__Domain *d = a->s->domains[i];

		if (!derived_disk_of_volume(d->spec, v))
			drop_volume_from_replica(a, d->replica, v, false);
	}
}

/* Takes the entry of the volume out of the list, or makes a new one. */
static Gantry__ReplicatedVolume *take_or_create_replica_volume(struct model_apply *a, Gantry__AsyncReplica *replica,
							       const Gantry__Volume *v)
{
	Gantry__ReplicatedVolume *c;

	for (size_t i = 0; i < replica->n_volumes; i++) {
		c = replica->volumes[i];
		if (!is_replica_of_volume(c, v))
			continue;
		pb_array_remove(&replica->volumes, &replica->n_volumes, i);
		return c;
	}
	drop_volume_from_former_users(a, v);
	release_detached_replicas(a, v, true);
	c = PB_NEW(Gantry__ReplicatedVolume, gantry__replicated_volume__init);
	pb_set_string(&c->pool, v->pool);
	pb_set_string(&c->name, v->name);
	c->format = v->format;
	c->empty = true;
	c->size_bytes = v->size_bytes;
	c->task_id = a->s->next_task_id++;
	return c;
}

/* Gives the replica the volumes that the domain has on `home`. Those that it has already are kept. */
static void update_replica_volume_list(struct model_apply *a, Gantry__Domain *d, const char *home)
{
	Gantry__AsyncReplica *replica = d->replica, next = GANTRY__ASYNC_REPLICA__INIT;

	/* The domain has migrated there with its disks. */
	if (model_str_equal(home, replica->host)) {
		drop_replica_volumes(a, replica, false);
		pb_set_string(&replica->host, replica->from);
		model__advance_config_revision(a);
	}
	pb_set_string(&replica->from, home);
	for (size_t i = 0; i < d->spec->n_disks; i++)
		if (derived_is_disk_writable(d->spec->disks[i]))
			PB_APPEND(&next, volumes,
				  take_or_create_replica_volume(
					  a, replica, replicable_volume_of_disk(a->m, d->spec->disks[i], NULL)));
	drop_replica_volumes(a, replica, true);
	free(replica->volumes);
	replica->volumes = next.volumes;
	replica->n_volumes = next.n_volumes;
	on_replica_volumes_changed(a, replica);
}

void model__async_replica_delete(struct model_apply *a, Gantry__Domain *d)
{
	if (!d->replica)
		return;
	drop_replica_volumes(a, d->replica, false);
	set_replica_missing(a, d, "");
	model__condition_set(a, d->spec->name, &d->conditions, &d->n_conditions, CONDITION(ASYNC_REPLICA_STALE), "");
	gantry__async_replica__free_unpacked(TAKE_PTR(d->replica), NULL);
	model__advance_config_revision(a);
	model__mark_host_dirty(a);
}

static void clear_promoted_replica(struct model_apply *a, Gantry__Domain *d)
{
	if (!d->promoted_replica)
		return;
	gantry__async_replica__free_unpacked(TAKE_PTR(d->promoted_replica), NULL);
	/* The former disks have kept their sizes for an undo. */
	for (size_t i = 0; d->replica && i < d->replica->n_volumes; i++) {
		Gantry__ReplicatedVolume *c = d->replica->volumes[i];
		const Gantry__Volume *v = model_volume(a->m, c->pool, c->name);

		if (!v || c->size_bytes >= v->size_bytes)
			continue;
		c->size_bytes = v->size_bytes;
		d->replica->epoch = a->index;
	}
	model__mark_host_dirty(a);
}

void model__async_replica_disks_replaced(struct model_apply *a, Gantry__Domain *d)
{
	const char *home = d->replica ? find_host_of_domain_disks(a->m, d->spec, NULL) : NULL;

	/* A promotion keeps its journal and the former disks until the domain runs. */
	if (!home || d->promoted_replica)
		return;
	if (model_str_equal(home, d->replica->host))
		drop_replica_volumes(a, d->replica, true);
	update_replica_volume_list(a, d, home);
}

void model__async_replica_volume_gone(struct model_apply *a, const Gantry__Volume *v)
{
	for (size_t i = 0; i < a->s->n_domains; i++) {
		Gantry__Domain *d = a->s->domains[i];

		if (replica_volume_index(d->promoted_replica, v) >= 0)
			clear_promoted_replica(a, d);
		drop_volume_from_replica(a, d->replica, v, true);
	}
	release_detached_replicas(a, v, v->state == VOL(DELETING));
}

void model__async_replica_volume_changed(struct model_apply *a, const Gantry__Volume *v, bool reverted)
{
	MODEL_EACH (i, a->m, MODEL_SET_REPLICATED) {
		Gantry__AsyncReplica *replica = a->s->domains[i]->replica;
		int k = replica_volume_index(replica, v);

		if (k < 0)
			continue;
		if (!a->s->domains[i]->promoted_replica && replica->volumes[k]->size_bytes < v->size_bytes)
			replica->volumes[k]->size_bytes = v->size_bytes;
		replica->epoch = a->index;
		model__mark_host_dirty(a);
		if (!reverted)
			continue;
		begin_replica_epoch(a, replica);
		replica->final_incarnation = model_host(a->m, replica->from)->incarnation;
	}
}

int model__check_volume_has_no_async_replica(struct model_apply *a, const Gantry__Volume *v)
{
	int rc = 0;

	MODEL_EACH (i, a->m, MODEL_SET_REPLICATED)
		if (!rc && replica_volume_index(a->s->domains[i]->replica, v) >= 0)
			rc = model__async_replica_check_delete(a, a->s->domains[i], "--force deletes this volume's");
	return rc;
}

/* ---- failover ------------------------------------------------------------------------ */

static bool is_host_in_state(const struct model *m, const char *host, Gantry__HostState state)
{
	const Gantry__Host *h = model_host(m, host);

	return h && h->state == state;
}

/* Returns the domain's volume that a promotion would replace by this one, or NULL. */
static Gantry__Volume *promotable_volume(const struct model *m, const Gantry__Domain *d,
					 const Gantry__ReplicatedVolume *c)
{
	Gantry__Volume *v = model_volume(m, c->pool, c->name);

	return v && !c->empty && derived_disk_of_volume(d->spec, v) ? v : NULL;
}

static bool replica_has_all_disks(const struct model *m, const Gantry__Domain *d)
{
	return async_replica_matches_disks(m, d) && !count_empty_volumes(d->replica);
}

static bool is_any_replicated_volume_busy(const struct model *m, const Gantry__Domain *d)
{
	for (size_t i = 0; i < d->replica->n_volumes; i++) {
		const Gantry__Volume *v = promotable_volume(m, d, d->replica->volumes[i]);

		if (v && (v->state != VOL(READY) || v->move_task))
			return true;
	}
	return false;
}

/* Returns why not even an administrator can make the replica the domain's disks, or NULL. */
static const char *replica_unusable_reason(const struct model *m, const Gantry__Domain *d)
{
	const Gantry__Task *task = model_domain_task(m, d);
	bool any = false;

	if (!d->replica->time_ms)
		return "is not complete";
	if (is_replica_missing(d))
		return "is lost (see 'clusterctl cluster verify')";
	if (*d->host)
		return "is used only when the domain is stopped, or its host is confirmed dead";
	if (model_saved_image_of_domain(m, d))
		return "does not match the saved memory ('clusterctl image delete' discards that)";
	if (task && (task->on_disks || task->kind == KIND(RESTORE) || task->restores))
		return "is not used while a task waits for the disks ('clusterctl task cancel' ends it)";
	if (is_any_replicated_volume_busy(m, d))
		return "is not used while a task waits for the disks ('clusterctl task list')";
	for (size_t i = 0; i < d->replica->n_volumes; i++)
		any |= promotable_volume(m, d, d->replica->volumes[i]) != NULL;
	return any ? NULL : "has other disks than the domain has now";
}

/* Returns why the cluster does not promote the replica by itself, whatever the RPO allows; or NULL. */
static const char *failover_blocker(const struct model *m, const Gantry__Domain *d)
{
	if (replica_unusable_reason(m, d))
		return replica_unusable_reason(m, d);
	if (!is_host_in_state(m, d->replica->from, HOST(DEAD)))
		return "is used when that host is confirmed dead, or by 'clusterctl replication promote'";
	if (!replica_has_all_disks(m, d))
		return "lacks some of them; 'clusterctl replication promote' uses the others";
	return d->replica->checked_epoch == d->replica->epoch ? NULL : "is being checked";
}

static const Gantry__Domain *domain_replicated_to_host(const struct model *m, const Gantry__DomainSpec *spec,
						       const char *host)
{
	const Gantry__Domain *d = model_domain_by_uuid(m, spec->uuid);

	return d && d->replica && model_str_equal(d->replica->host, host) ? d : NULL;
}

/* Only for a domain that waits to run: a backup of a stopped one is no reason to lose anything. */
bool model__may_fail_over_to_replica(const struct model *m, const Gantry__DomainSpec *spec, const char *host)
{
	const Gantry__Domain *d = domain_replicated_to_host(m, spec, host);

	return d && d->goal != GOAL(STOPPED) && !failover_blocker(m, d) && async_replica_can_fail_over(d, 0);
}

bool model__replica_failover_blocker(const struct model *m, const Gantry__DomainSpec *spec, const char *host, char *buf,
				     size_t size)
{
	const Gantry__Domain *d = domain_replicated_to_host(m, spec, host);
	_cleanup_free_ char *lacks = NULL, *limit = NULL, *rule = NULL;

	if (!d || model__may_fail_over_to_replica(m, spec, host))
		return false;
	if (failover_blocker(m, d)) {
		snprintf(buf, size, "the disks are on %s, and its replica of them %s", d->replica->from,
			 failover_blocker(m, d));
		return true;
	}
	lacks = async_replica_loss_text(d, 0);
	limit = units_format_seconds(d->replica->rpo_s);
	rule = async_replica_can_fail_over(d, 0) ? str_dup("")
	       : d->replica->rpo_s		 ? str_printf(", more than --rpo %s", limit)
						 : str_dup(", and no --rpo allows a loss");
	snprintf(buf, size, "its replica of the disks lacks %s%s: wait for %s, or 'clusterctl replication promote %s'",
		 lacks, rule, d->replica->from, spec->name);
	return true;
}

/* Snapshots are inside the volumes, and a replica has only their present content. */
static void mark_snapshots_lost(struct model_apply *a, const Gantry__Domain *d)
{
	const Gantry__Disk *disk = derived_first_writable_disk(d->spec);

	for (size_t i = 0; i < a->s->n_snapshots; i++) {
		Gantry__Snapshot *s = a->s->snapshots[i];

		if (!model_str_equal(s->domain_uuid, d->spec->uuid) || s->state != SNAP(READY))
			continue;
		s->state = SNAP(INCOMPLETE);
		KEEP_WHY(s, WHY(a, DISK_OF_SNAPSHOT_LOST, disk->vdev, disk->pool, disk->volume, d->replica->from));
	}
}

/* finishes: the new disks may lack a round that is still in the journal. */
static void exchange_replica_hosts(struct model_apply *a, Gantry__Domain *d, bool finishes)
{
	Gantry__AsyncReplica *replica = d->replica;
	char *former = replica->from;

	mark_snapshots_lost(a, d);
	model__remember_nvram_location(a, d);
	for (size_t i = replica->n_volumes; i-- > 0;)
		if (!promotable_volume(a->m, d, replica->volumes[i]))
			drop_replica_volume(a, replica, i, true);
	gantry__async_replica__free_unpacked(d->promoted_replica, NULL);
	d->promoted_replica = finishes ? pb_clone(replica) : NULL;
	for (size_t i = 0; i < replica->n_volumes; i++) {
		Gantry__ReplicatedVolume *c = replica->volumes[i];
		Gantry__Volume *v = model_volume(a->m, c->pool, c->name);
		uint64_t former_bytes = v->size_bytes;

		pb_set_string(&v->host, replica->host);
		v->size_bytes = c->size_bytes;
		c->size_bytes = former_bytes;
	}
	replica->from = replica->host;
	replica->host = former;
	set_replica_missing(a, d, "");
	reset_async_replica(a, replica);
}

static void promote_replica(struct model_apply *a, Gantry__Domain *d, const char *allowed)
{
	Gantry__AsyncReplica *replica = d->replica;
	_cleanup_free_ char *lost = async_replica_loss_text(d, 0);
	unsigned second = (unsigned)(replica->time_ms / 1000 % 86400);

	model__log_event(a, WARNING, "domain", d->spec->name, "replica-promoted",
			 "%s continues from its replica on %s, of %02u:%02u:%02u UTC, and loses %s on %s, as %s",
			 d->spec->name, replica->host, second / 3600, second / 60 % 60, second % 60, lost,
			 replica->from, allowed);
	model__on_disks_rolled_back(a, d);
	pb_set_string(&d->half_reverted, NULL);
	exchange_replica_hosts(a, d, true);
}

/* A guest that was destroyed or has crashed may have had a failing disk, which must not overwrite the replica. */
static void on_replicated_domain_ended(struct model_apply *a, Gantry__Domain *d, Gantry__DomainState to)
{
	const Gantry__Host *h = model_host(a->m, d->host);
	bool clean = to == DOM(STOPPED) && h->state == HOST(ONLINE) && !model_str_equal(d->stop_how, "destroy") &&
		     !d->promoted_replica;

	if (!MUTANT(loss_of_earlier_end))
		begin_replica_epoch(a, d->replica);
	d->replica->final_incarnation = clean ? h->incarnation : 0;
}

void model__outdate_replicas_of_other_domains(struct model_apply *a, const Gantry__Domain *writer)
{
	for (size_t k = 0; k < writer->spec->n_disks; k++) {
		const Gantry__Disk *disk = writer->spec->disks[k];
		const Gantry__Volume *v =
			derived_is_disk_writable(disk) ? replicable_volume_of_disk(a->m, disk, NULL) : NULL;

		if (!v)
			continue;
		MODEL_EACH (i, a->m, MODEL_SET_REPLICATED) {
			Gantry__Domain *d = a->s->domains[i];

			if (d != writer && !*d->host && replica_volume_index(d->replica, v) >= 0)
				begin_replica_epoch(a, d->replica);
		}
	}
}

void model__replica_on_domain_transition(struct model_apply *a, Gantry__Domain *d, Gantry__DomainState to,
					 const char *host)
{
	if (to == DOM(RUNNING) || to == DOM(PAUSED))
		clear_promoted_replica(a, d);
	if (!model_str_equal(host, d->host) && !d->disks_only)
		model__outdate_replicas_of_other_domains(a, d);
	if (!d->replica || model_str_equal(host, d->host))
		return;
	if (!*host && !d->disks_only)
		on_replicated_domain_ended(a, d, to);
	if (model__may_fail_over_to_replica(a->m, d->spec, host))
		promote_replica(a, d, "--rpo allows");
	model__mark_host_dirty(a);
}

/* ---- commands of users ----------------------------------------------------------------- */

static int find_replication_domain(struct model_apply *a, const char *name, bool with_replica, Gantry__Domain **ret)
{
	*ret = model_domain(a->m, name);
	if (!*ret)
		return model__refuse(a, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", name);
	if (with_replica && !(*ret)->replica)
		return model__refuse(a, STATUS(NO_SUCH),
				     "domain '%s' has no asynchronous replica; see 'clusterctl replication list'",
				     (*ret)->spec->name);
	return 0;
}

/* A host that is online may have lost its disk. Only a guest that runs shows that its volumes work. */
static bool are_original_disks_in_use(const struct model *m, const Gantry__Domain *d)
{
	return d->state == DOM(RUNNING) && !d->still && is_host_in_state(m, d->host, HOST(ONLINE));
}

/* After a promotion, until the domain has run, the former disks are unchanged. */
static bool has_former_disks(const Gantry__Domain *d)
{
	return d->replica && d->promoted_replica && model_str_equal(d->promoted_replica->from, d->replica->host);
}

int model__async_replica_check_move(struct model_apply *a, const Gantry__Domain *d, const Gantry__Volume *v)
{
	if (!has_former_disks(d) || replica_volume_index(d->promoted_replica, v) < 0)
		return 0;
	return model__refuse(
		a, STATUS(CONSTRAINT),
		"domain '%s' has not run from its promoted replica on %s yet, and a move would delete its "
		"former disks on %s: start it first, or give these up ('clusterctl replication delete %s')",
		d->spec->name, d->replica->from, d->replica->host, d->spec->name);
}

int model__async_replica_check_delete(struct model_apply *a, const Gantry__Domain *d, const char *remedy)
{
	if (has_former_disks(d))
		return model__refuse(
			a, STATUS(NEEDS_FORCE),
			"domain '%s' has not run from its promoted replica on %s yet, so the replica on %s, its "
			"former disks, may be all that is left: 'clusterctl replication promote %s --undo' keeps it, "
			"%s",
			d->spec->name, d->replica->from, d->replica->host, d->spec->name, remedy);
	if (!d->replica || !d->replica->time_ms || are_original_disks_in_use(a->m, d))
		return 0;
	return model__refuse(a, STATUS(NEEDS_FORCE),
			     "domain '%s' does not run on %s, so the replica on %s may be all that is left of its "
			     "disks: 'clusterctl replication promote %s' keeps it, %s",
			     d->spec->name, d->replica->from, d->replica->host, d->spec->name, remedy);
}

/* Returns a port that no other replica has, or 0. */
static uint32_t find_unused_replica_port(const struct model *m)
{
	bool taken[PORT_ASYNC_REPLICA_N] = {0};

	for (size_t i = 0; i < m->state->n_domains; i++)
		if (m->state->domains[i]->replica)
			taken[(m->state->domains[i]->replica->port - PORT_ASYNC_REPLICA) % PORT_ASYNC_REPLICA_N] = true;
	for (uint32_t i = 0; i < PORT_ASYNC_REPLICA_N; i++)
		if (!taken[i])
			return PORT_ASYNC_REPLICA + i;
	return 0;
}

static int check_replication_period_and_rpo(struct model_apply *a, const Gantry__Domain *d,
					    const Gantry__CmdReplicationSet *c)
{
	if (c->every_s < ASYNC_REPLICA_EVERY_S_MIN || c->every_s > ASYNC_REPLICA_S_MAX ||
	    c->rpo_s > ASYNC_REPLICA_S_MAX)
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s': --every and --rpo must be from %d s to %d days",
				     d->spec->name, ASYNC_REPLICA_EVERY_S_MIN, ASYNC_REPLICA_S_MAX / 86400);
	if (c->rpo_s && c->rpo_s <= c->every_s)
		return model__refuse(a, STATUS(BAD_DATA),
				     "domain '%s': --rpo has to be longer than --every, because a replica gets older "
				     "than that before the next round is complete",
				     d->spec->name);
	return 0;
}

static int check_replication_host(struct model_apply *a, const Gantry__Domain *d, const char *host, const char *home,
				  bool force)
{
	const Gantry__Host *h = model_host(a->m, host);

	if (!h)
		return model__refuse(a, STATUS(NO_SUCH), "domain '%s': no host '%s'; see 'clusterctl host list'",
				     d->spec->name, host);
	if (model_str_equal(host, home))
		return model__refuse(a, STATUS(CONSTRAINT), "domain '%s' has its disks on %s: choose another host",
				     d->spec->name, home);
	if (d->replica && model_str_equal(d->replica->host, host))
		return 0;
	for (size_t i = 0; i < d->spec->n_disks; i++)
		if (derived_is_disk_writable(d->spec->disks[i]) &&
		    pb_strings_contain(h->lost_pools, h->n_lost_pools, d->spec->disks[i]->pool))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "domain '%s': %s does not have pool '%s'; see 'clusterctl pool check %s'",
					     d->spec->name, host, d->spec->disks[i]->pool, d->spec->disks[i]->pool);
	if (!d->replica && !find_unused_replica_port(a->m))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s': a cluster has at most %d asynchronous replicas", d->spec->name,
				     PORT_ASYNC_REPLICA_N);
	return force ? 0 : model__async_replica_check_delete(a, d, "--yes deletes it");
}

Gantry__ReplicatedVolume *model_async_replica_find_failed_volume(const Gantry__Domain *d)
{
	for (size_t i = 0; d->replica && i < d->replica->n_volumes; i++)
		if (!d->replica->volumes[i]->made && !d->replica->volumes[i]->task_id)
			return d->replica->volumes[i];
	return NULL;
}

void model__async_replica_retry_creation(struct model_apply *a, Gantry__Domain *d)
{
	Gantry__ReplicatedVolume *failed;

	while ((failed = model_async_replica_find_failed_volume(d))) {
		failed->task_id = a->s->next_task_id++;
		model__mark_host_dirty(a);
	}
}

int model__replication_set(struct model_apply *a, const Gantry__CmdReplicationSet *c)
{
	_cleanup_free_ char *every = units_format_seconds(c->every_s), *rpo = units_format_seconds(c->rpo_s);
	Gantry__Domain *d;
	const char *home;
	struct err why;
	int rc = find_replication_domain(a, c->domain, false, &d);

	if (rc)
		return rc;
	home = find_host_of_domain_disks(a->m, d->spec, &why);
	if (!home || d->is_template)
		return model__refuse(a, STATUS(CONSTRAINT), "domain '%s' cannot be replicated: %s", d->spec->name,
				     d->is_template ? "it is a template, and never runs" : why.text);
	if (d->spec->io_threads || (d->next_spec && d->next_spec->io_threads))
		return model__refuse(
			a, STATUS(CONSTRAINT),
			"domain '%s' cannot be replicated with I/O threads: restart it with gantry_io_threads=0",
			d->spec->name);
	rc = check_replication_period_and_rpo(a, d, c) ?: check_replication_host(a, d, c->host, home, c->force);
	if (rc)
		return rc;
	if (!d->replica || !model_str_equal(d->replica->host, c->host)) {
		uint32_t port = d->replica ? d->replica->port : find_unused_replica_port(a->m);

		model__async_replica_delete(a, d);
		d->replica = PB_NEW(Gantry__AsyncReplica, gantry__async_replica__init);
		d->replica->port = port;
		pb_set_string(&d->replica->host, c->host);
		update_replica_volume_list(a, d, home);
	}
	d->replica->every_s = c->every_s;
	d->replica->rpo_s = c->rpo_s;
	model__async_replica_retry_creation(a, d);
	model__log_event(a, INFO, "domain", d->spec->name, "replication-set",
			 "%s is replicated to %s every %s; a failover may lose %s", d->spec->name, c->host, every,
			 c->rpo_s ? rpo : "nothing, so it needs a manual promotion");
	return 0;
}

int model__replication_delete(struct model_apply *a, const Gantry__CmdReplicationDelete *c)
{
	Gantry__Domain *d;
	int rc = find_replication_domain(a, c->domain, true, &d);

	if (!rc && !c->force)
		rc = model__async_replica_check_delete(a, d, "--yes deletes it");
	if (rc)
		return rc;
	model__log_event(a, INFO, "domain", d->spec->name, "replication-ended",
			 "%s is no longer replicated; %s deletes its replica", d->spec->name, d->replica->host);
	model__async_replica_delete(a, d);
	return 0;
}

static int undo_promotion(struct model_apply *a, Gantry__Domain *d, bool force)
{
	if (!has_former_disks(d) || *d->host || model_domain_task(a->m, d) || !replica_has_all_disks(a->m, d))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s': a promotion can be undone only while the domain is stopped, and has "
				     "not run or got other disks since",
				     d->spec->name);
	if (is_any_replicated_volume_busy(a->m, d))
		return model__refuse(a, STATUS(RETRY),
				     "domain '%s': a task works on its disks: wait for it ('clusterctl task list')",
				     d->spec->name);
	if (!force)
		return model__refuse(a, STATUS(NEEDS_FORCE),
				     "domain '%s' has not run from its promoted replica on %s yet: --yes gives that "
				     "up, and returns to the disks on %s",
				     d->spec->name, d->replica->from, d->replica->host);
	model__log_event(a, WARNING, "domain", d->spec->name, "replica-promoted", "%s has its former disks on %s again",
			 d->spec->name, d->replica->host);
	model__mark_backups_outdated(d);
	exchange_replica_hosts(a, d, false);
	return 0;
}

int model__replication_promote(struct model_apply *a, const Gantry__CmdReplicationPromote *c)
{
	Gantry__Domain *d;
	int rc = find_replication_domain(a, c->domain, true, &d);

	if (rc)
		return rc;
	if (c->undo)
		return undo_promotion(a, d, c->force);
	if (replica_unusable_reason(a->m, d))
		return model__refuse(a, STATUS(CONSTRAINT), "domain '%s' has its disks on %s, and the replica on %s %s",
				     d->spec->name, d->replica->from, d->replica->host,
				     replica_unusable_reason(a->m, d));
	if (!is_host_in_state(a->m, d->replica->host, HOST(ONLINE)))
		return model__refuse(a, STATUS(RETRY),
				     "domain '%s': its replica is on %s, which is not online: start it", d->spec->name,
				     d->replica->host);
	_cleanup_free_ char *loss = async_replica_loss_text(d, 0);
	const Gantry__Disk *missing = async_replica_find_missing_disk(d);
	if (!c->force)
		return model__refuse(a, STATUS(NEEDS_FORCE),
				     "domain '%s' would lose %s, and its disks on %s would be overwritten, with any "
				     "snapshots%s%s: --yes confirms that",
				     d->spec->name, loss, d->replica->from,
				     missing ? "; the replica lacks the disk " : "", missing ? missing->vdev : "");
	promote_replica(a, d, "an administrator has accepted");
	return 0;
}

/* ---- reports of the two hosts ----------------------------------------------------------- */

static void on_replication_failed(struct model_apply *a, Gantry__Domain *d, const char *reason)
{
	if (!*d->replica->reason)
		model__log_event(a, ERROR, "domain", d->spec->name, "replica-failed",
				 "%s could not be replicated to %s: %s", d->spec->name, d->replica->host, reason);
	pb_set_string(&d->replica->reason, reason);
}

static void on_replicated_disks_changed(struct model_apply *a, Gantry__Domain *d)
{
	struct err why;
	const char *home = find_host_of_domain_disks(a->m, d->spec, &why);

	/* A complete replica stays until an administrator deletes it, or rounds are possible again. */
	if (!home && d->replica->time_ms) {
		on_replication_failed(a, d, why.text);
		return;
	}
	if (!home) {
		model__log_event(a, ERROR, "domain", d->spec->name, "replication-ended",
				 "%s is no longer replicated: %s", d->spec->name, why.text);
		model__async_replica_delete(a, d);
		return;
	}
	update_replica_volume_list(a, d, home);
	model__log_event(
		a, WARNING, "domain", d->spec->name, "replica-renewed",
		"the disks of %s have changed: it does not fail over until the next replication to %s is complete",
		d->spec->name, d->replica->host);
}

static bool is_final_round_due(const struct model *m, const Gantry__Domain *d)
{
	const Gantry__AsyncReplica *replica = d->replica;

	return !*d->host && replica->final_incarnation && replica->checked_epoch == replica->epoch &&
	       !d->promoted_replica && replica->final_incarnation == model_host(m, replica->from)->incarnation &&
	       !*d->half_reverted && async_replica_matches_disks(m, d);
}

static void on_round_complete(struct model_apply *a, Gantry__Domain *d, const Gantry__CmdReplicationReport *c)
{
	Gantry__AsyncReplica *replica = d->replica;

	if (!replica->time_ms || *replica->reason)
		model__log_event(a, INFO, "domain", d->spec->name, "replica-complete", "%s has a %s replica on %s%s",
				 d->spec->name, replica->time_ms ? "new" : "complete", replica->host,
				 replica->time_ms ? " again" : "");
	replica->time_ms = c->time_ms;
	replica->sent_bytes = c->sent_bytes;
	replica->read_bytes = c->read_bytes;
	replica->lossless = !*d->host;
	set_replica_missing(a, d, "");
	pb_set_string(&replica->reason, NULL);
	for (size_t i = 0; i < replica->n_volumes; i++)
		replica->volumes[i]->empty = false;
}

static bool can_rebuild_replica(const struct model *m, const Gantry__Domain *d)
{
	return are_original_disks_in_use(m, d) && async_replica_matches_disks(m, d);
}

/* What is left of a lost replica stays until the originals are known to work. */
static void on_replica_checked(struct model_apply *a, Gantry__Domain *d, const Gantry__CmdReplicationReport *c)
{
	_cleanup_free_ char *text = str_printf("its replica on %s is lost: %s", c->host, c->reason);

	/* One that is being rebuilt is missing until its first round. */
	if (*c->reason || d->replica->time_ms)
		set_replica_missing(a, d, *c->reason ? text : "");
	d->replica->checked_epoch = *c->reason ? 0 : c->epoch;
	if (!*c->reason) {
		d->replica->loss_ms = d->replica->loss_ms ?: c->age_ms;
	} else if (can_rebuild_replica(a->m, d)) {
		drop_replica_volumes(a, d->replica, false);
		update_replica_volume_list(a, d, d->host);
	}
}

int model__replication_report(struct model_apply *a, const Gantry__CmdReplicationReport *c)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, c->uuid);
	Gantry__AsyncReplica *replica = d && d->replica && d->replica->epoch == c->epoch ? d->replica : NULL;
	bool sends = replica && (is_final_round_due(a->m, d) ? model_str_equal(replica->from, c->host)
							     : *c->host && model_str_equal(d->host, c->host));

	if (!sends && !(replica && model_str_equal(replica->host, c->host)))
		return model__refuse(a, STATUS(RETRY), "domain '%s': %s has no part in this replica (any more)",
				     c->uuid, c->host);
	if (!sends)
		on_replica_checked(a, d, c);
	else if (!async_replica_matches_disks(a->m, d))
		on_replicated_disks_changed(a, d);
	else if (*c->reason)
		on_replication_failed(a, d, c->reason);
	else if (c->time_ms)
		on_round_complete(a, d, c);
	if (sends && !*d->host)
		replica->final_incarnation = 0;
	return 0;
}

/* ---- hosts ------------------------------------------------------------------------------------ */

int model__replicas_check_host_removal(struct model_apply *a, const char *host, bool lost)
{
	bool dead = is_host_in_state(a->m, host, HOST(DEAD));

	MODEL_EACH (i, a->m, MODEL_SET_REPLICATED) {
		const Gantry__Domain *d = a->s->domains[i];

		if (!d->replica)
			continue;
		if (dead && model_str_equal(d->replica->host, host)) {
			if (!lost && model__async_replica_check_delete(a, d, "'host delete --yes' discards it"))
				return (int)a->result->status;
		} else if (model_str_equal(d->replica->host, host) || model_str_equal(d->replica->from, host)) {
			/* The --yes of a removal only confirms the loss of what a dead host has. */
			if (model__async_replica_check_delete(a, d, "'replication delete --yes' deletes it"))
				return (int)(a->result->status = STATUS(CONSTRAINT));
		}
	}
	return 0;
}

void model__async_replica_drop_host(struct model_apply *a, const char *host)
{
	for (size_t i = 0; i < a->s->n_domains; i++) {
		Gantry__Domain *d = a->s->domains[i];

		if (!d->replica ||
		    (!model_str_equal(d->replica->host, host) && !model_str_equal(d->replica->from, host)))
			continue;
		model__log_event(a, WARNING, "domain", d->spec->name, "replication-ended",
				 "%s is no longer replicated, because %s is removed", d->spec->name, host);
		model__async_replica_delete(a, d);
	}
}

/* ---- The work of agents on asynchronous replicas: their goals, and what their reports mean. */

#define ROLE(x) GANTRY__REPLICATION_ROLE__REPLICATION_ROLE_##x

/* A goal and its volume, which the model does not contain. */
struct volume_goal {
	Gantry__VolumeGoal goal; /* first: model_borrowed_goals_free() frees it */
	Gantry__Volume volume;
};

/* An earlier replica of that name has to be deleted first. */
static bool host_has_leftover_replica(const struct model *m, const Gantry__ReplicatedVolume *c, const char *host)
{
	for (size_t i = 0; i < m->state->n_former_replicas; i++) {
		const Gantry__FormerReplica *left = m->state->former_replicas[i];

		if (model_str_equal(left->pool, c->pool) && model_str_equal(left->volume, c->name) &&
		    model_str_equal(left->host, host))
			return true;
	}
	return false;
}

static void add_async_replica_volume_goal(Gantry__AgentGoals *goals, const Gantry__ReplicatedVolume *c, char *host)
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

static Gantry__ReplicationGoal *add_replication_goal(Gantry__AgentGoals *goals, const Gantry__Domain *d,
						     Gantry__ReplicationRole role)
{
	const Gantry__AsyncReplica *replica = role == ROLE(FINISH) ? d->promoted_replica : d->replica;
	Gantry__ReplicationGoal *g = PB_NEW(Gantry__ReplicationGoal, gantry__replication_goal__init);

	g->role = role;
	g->id = replica->id;
	g->epoch = replica->epoch;
	g->uuid = d->spec->uuid;
	g->name = d->spec->name;
	g->volumes = replica->volumes;
	g->n_volumes = replica->n_volumes;
	g->port = replica->port;
	g->peer = role == ROLE(SEND) || role == ROLE(SEND_FINAL) ? replica->host : replica->from;
	PB_APPEND(goals, replications, g);
	return g;
}

static void add_async_replica_goals(const struct model *m, Gantry__AgentGoals *goals, const Gantry__Domain *d,
				    const char *host)
{
	const Gantry__Host *other = model_host(m, d->replica->host);
	bool receives = model_str_equal(d->replica->host, host), made = true;

	for (size_t i = 0; i < d->replica->n_volumes; i++) {
		const Gantry__ReplicatedVolume *c = d->replica->volumes[i];

		made &= c->made;
		if (receives && c->task_id && !host_has_leftover_replica(m, c, host))
			add_async_replica_volume_goal(goals, c, d->replica->host);
	}
	if (receives && d->replica->n_volumes && (made || d->replica->time_ms))
		add_replication_goal(goals, d, ROLE(RECEIVE))->complete = d->replica->time_ms != 0;
	if (!made || !model_str_equal(d->replica->from, host) || !other || other->state != HOST(ONLINE))
		return;
	if (is_final_round_due(m, d))
		add_replication_goal(goals, d, ROLE(SEND_FINAL))->firmware_pool =
			(char *)firmware_nvram_pool_name(d->spec);
	/* A round would overwrite the former disks while the promotion can still be undone. */
	else if (d->replica->checked_epoch == d->replica->epoch && !d->promoted_replica)
		add_replication_goal(goals, d, ROLE(SEND))->every_s = d->replica->every_s;
}

void model__add_async_replication_goals(const struct model *m, Gantry__AgentGoals *goals, const char *host)
{
	MODEL_EACH (i, m, MODEL_SET_REPLICATED) {
		const Gantry__Domain *d = m->state->domains[i];

		if (d->promoted_replica && model_str_equal(d->promoted_replica->host, host))
			add_replication_goal(goals, d, ROLE(FINISH))->firmware_pool =
				(char *)firmware_nvram_pool_name(d->spec);
		if (d->replica && (model_str_equal(d->replica->host, host) || model_str_equal(d->replica->from, host)))
			add_async_replica_goals(m, goals, d, host);
	}
}

/* ---- reports ---- */

static Gantry__ReplicatedVolume *replica_volume_of_task(const Gantry__AsyncReplica *replica, uint64_t task_id)
{
	for (size_t i = 0; task_id && i < replica->n_volumes; i++)
		if (replica->volumes[i]->task_id == task_id)
			return replica->volumes[i];
	return NULL;
}

Gantry__Domain *model__find_domain_by_replica_task(const struct model *m, const char *host, uint64_t task_id)
{
	MODEL_EACH (i, m, MODEL_SET_REPLICATED) {
		Gantry__Domain *d = m->state->domains[i];

		if (d->replica && model_str_equal(d->replica->host, host) &&
		    replica_volume_of_task(d->replica, task_id))
			return d;
	}
	return NULL;
}

int model__async_replica_volume_report(struct model_apply *a, Gantry__Domain *d, const Gantry__CmdVolumeReport *c)
{
	Gantry__ReplicatedVolume *v = replica_volume_of_task(d->replica, c->task_id);

	if (!c->ok && c->partial)
		model__add_former_replica(a, v->pool, v->name, v->format, c->host)->half_of = c->task_id;
	v->task_id = 0;
	v->made = c->ok;
	d->replica->epoch = a->index;
	if (!c->ok)
		on_replication_failed(a, d, c->reason);
	else if (!model_async_replica_find_failed_volume(d))
		pb_set_string(&d->replica->reason, NULL);
	return 0;
}

Gantry__CmdReplicationReport *model__async_replica_report_cmd(const struct model *m, const Gantry__Domain *d,
							      const Gantry__DomainReport *reported)
{
	const Gantry__CmdReplicationReport *round = reported->replication_round;
	Gantry__CmdReplicationReport *c;
	struct err why;

	if (!d->replica || d->disks_only || d->state == DOM(STARTING))
		return NULL;
	if (!find_host_of_domain_disks(m, d->spec, &why) && d->replica->time_ms &&
	    model_str_equal(why.text, d->replica->reason))
		return NULL;
	if (!async_replica_matches_disks(m, d))
		c = PB_NEW(Gantry__CmdReplicationReport, gantry__cmd_replication_report__init);
	else if (round && round->epoch == d->replica->epoch &&
		 (*round->reason ? !model_str_equal(round->reason, d->replica->reason)
				 : round->time_ms && round->time_ms != d->replica->time_ms))
		c = pb_clone(round);
	else
		return NULL;
	c->epoch = d->replica->epoch;
	pb_set_string(&c->uuid, d->spec->uuid);
	pb_set_string(&c->host, d->host);
	return c;
}

bool model__replication_report_is_due(const struct model *m, const char *host, const Gantry__CmdReplicationReport *c)
{
	const Gantry__Domain *d = model_domain_by_uuid(m, c->uuid);

	if (!d || !d->replica || d->replica->epoch != c->epoch || model_str_equal(d->host, host))
		return false;
	if (!model_str_equal(d->replica->host, host))
		return model_str_equal(d->replica->from, host) && is_final_round_due(m, d);
	if (*c->reason)
		return !is_replica_missing(d) || d->replica->checked_epoch == c->epoch || can_rebuild_replica(m, d);
	return d->replica->checked_epoch != c->epoch;
}
