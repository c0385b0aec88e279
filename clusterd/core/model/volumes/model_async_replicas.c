/* The asynchronous replica of a domain whose disks are on one host (`clusterctl replication`). The domain's host
 * sends a round now and then, and reports its moment. The other host always has one complete moment, at least as new as
 * AsyncReplica.time_ms.
 *
 * The volumes stay on their host until a domain is placed on the host of the replica, or an administrator says so. Both
 * need the confirmation that the first host is dead. Then the two hosts change sides (promote_replica), and what the
 * dead one has is a replica without a moment, from which nothing starts. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/async_replicas.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/firmware_store.h"
#include "lib/cluster/async_replica.h"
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
		err_set(why, EINVAL, "its disk %s is no volume of a pool: 'clusterctl vol import' makes one of it",
			disk->vdev);
	else if (p->shared || pool_is_replicated(p))
		err_set(why, EINVAL,
			"its disk %s is in pool '%s', which %s: an asynchronous replica needs all disks in local "
			"pools, or they would be of different moments",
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
		err_set(why, EINVAL, "it writes to no disk");
	return home;
}

static bool is_replica_of_volume(const Gantry__ReplicatedVolume *c, const Gantry__Volume *v)
{
	return model_str_equal(c->pool, v->pool) && model_str_equal(c->name, v->name) && c->format == v->format &&
	       c->size_bytes == v->size_bytes;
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

/* Lets the host of the replica delete its volume i. */
static void drop_replica_volume(struct model_apply *a, Gantry__AsyncReplica *replica, size_t i)
{
	const Gantry__ReplicatedVolume *c = replica->volumes[i];

	/* If its creation has failed, a file of that name is somebody else's. */
	if (c->made || c->task_id) {
		Gantry__FormerReplica *left = PB_NEW(Gantry__FormerReplica, gantry__former_replica__init);

		pb_set_string(&left->pool, c->pool);
		pb_set_string(&left->volume, c->name);
		pb_set_string(&left->host, replica->host);
		left->qcow2 = c->format == GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
		left->half_of = c->task_id;
		left->id = a->s->next_task_id++;
		PB_APPEND(a->s, former_replicas, left);
	}
	PB_REMOVE(replica, volumes, i);
}

static void drop_replica_volumes(struct model_apply *a, Gantry__AsyncReplica *replica)
{
	while (replica->n_volumes)
		drop_replica_volume(a, replica, replica->n_volumes - 1);
}

/* What the host has is no moment of the domain any more. */
static void reset_async_replica(struct model_apply *a, Gantry__AsyncReplica *replica)
{
	replica->id = a->s->next_task_id++;
	replica->time_ms = replica->sent_bytes = replica->read_bytes = 0;
	pb_set_string(&replica->reason, NULL);
	model__mark_host_dirty(a);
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
	c = PB_NEW(Gantry__ReplicatedVolume, gantry__replicated_volume__init);
	pb_set_string(&c->pool, v->pool);
	pb_set_string(&c->name, v->name);
	c->format = v->format;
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
		drop_replica_volumes(a, replica);
		pb_set_string(&replica->host, replica->from);
	}
	pb_set_string(&replica->from, home);
	for (size_t i = 0; i < d->spec->n_disks; i++)
		if (derived_is_disk_writable(d->spec->disks[i]))
			PB_APPEND(&next, volumes,
				  take_or_create_replica_volume(
					  a, replica, replicable_volume_of_disk(a->m, d->spec->disks[i], NULL)));
	drop_replica_volumes(a, replica);
	free(replica->volumes);
	replica->volumes = next.volumes;
	replica->n_volumes = next.n_volumes;
	reset_async_replica(a, replica);
}

void model__async_replica_delete(struct model_apply *a, Gantry__Domain *d)
{
	if (!d->replica)
		return;
	drop_replica_volumes(a, d->replica);
	gantry__async_replica__free_unpacked(TAKE_PTR(d->replica), NULL);
	model__mark_host_dirty(a);
}

static void clear_promoted_replica(struct model_apply *a, Gantry__Domain *d)
{
	if (!d->promoted_replica)
		return;
	gantry__async_replica__free_unpacked(TAKE_PTR(d->promoted_replica), NULL);
	model__mark_host_dirty(a);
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

void model__async_replica_volume_gone(struct model_apply *a, const Gantry__Volume *v)
{
	for (size_t i = 0; i < a->s->n_domains; i++) {
		Gantry__Domain *d = a->s->domains[i];
		int k = replica_volume_index(d->replica, v);

		if (replica_volume_index(d->promoted_replica, v) >= 0)
			clear_promoted_replica(a, d);
		if (k < 0)
			continue;
		drop_replica_volume(a, d->replica, (size_t)k);
		reset_async_replica(a, d->replica);
	}
}

/* ---- failover ------------------------------------------------------------------------ */

static bool is_host_in_state(const struct model *m, const char *host, Gantry__HostState state)
{
	const Gantry__Host *h = model_host(m, host);

	return h && h->state == state;
}

/* Returns why not even an administrator can make the replica the domain's disks, or NULL. */
static const char *replica_unusable_reason(const struct model *m, const Gantry__Domain *d)
{
	const Gantry__Task *task = model_domain_task(m, d);

	if (!d->replica->time_ms)
		return "is not complete";
	if (!async_replica_matches_disks(m, d))
		return "has other disks than the domain has now";
	if (*d->host || !is_host_in_state(m, d->replica->from, HOST(DEAD)))
		return "is used only when the host of the disks is confirmed dead";
	if (model_saved_image_of_domain(m, d))
		return "does not match the saved memory ('clusterctl image delete' discards that)";
	if (task && (task->on_disks || task->kind == KIND(RESTORE)))
		return "is not used while a task waits for the disks ('clusterctl task cancel' ends it)";
	for (size_t i = 0; i < d->replica->n_volumes; i++) {
		const Gantry__Volume *v = model_volume(m, d->replica->volumes[i]->pool, d->replica->volumes[i]->name);

		if (v->state != VOL(READY) || v->move_task)
			return "is not used while a task waits for the disks ('clusterctl task list')";
	}
	return NULL;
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

	return d && d->goal != GOAL(STOPPED) && !replica_unusable_reason(m, d) && async_replica_can_fail_over(d, 0);
}

bool model__replica_failover_blocker(const struct model *m, const Gantry__DomainSpec *spec, const char *host, char *buf,
				     size_t size)
{
	const Gantry__Domain *d = domain_replicated_to_host(m, spec, host);
	_cleanup_free_ char *lacks = NULL, *limit = NULL, *rule = NULL;

	if (!d || model__may_fail_over_to_replica(m, spec, host))
		return false;
	if (replica_unusable_reason(m, d)) {
		snprintf(buf, size, "the disks are on %s, and its replica of them %s", d->replica->from,
			 replica_unusable_reason(m, d));
		return true;
	}
	lacks = units_format_ms(async_replica_lag_ms(d, 0));
	limit = units_format_seconds(d->replica->rpo_s);
	rule = async_replica_can_fail_over(d, 0) ? str_dup("")
	       : d->replica->rpo_s		 ? str_printf(", more than --rpo %s", limit)
						 : str_dup(", and no --rpo allows a loss");
	snprintf(buf, size,
		 "its replica of the disks lacks the last %s%s: wait for %s, or 'clusterctl replication promote %s'",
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

static void promote_replica(struct model_apply *a, Gantry__Domain *d, const char *allowed)
{
	Gantry__AsyncReplica *replica = d->replica;
	_cleanup_free_ char *lost = units_format_ms(async_replica_lag_ms(d, 0));
	unsigned second = (unsigned)(replica->time_ms / 1000 % 86400);
	char *dead = replica->from;

	model__log_event(
		a, WARNING, "domain", d->spec->name, "replica-promoted",
		"%s continues from its replica on %s, of %02u:%02u:%02u UTC: what it wrote in the last %s on %s "
		"is lost, as %s",
		d->spec->name, replica->host, second / 3600, second / 60 % 60, second % 60, lost, dead, allowed);
	mark_snapshots_lost(a, d);
	pb_set_string(&d->half_reverted, NULL);
	for (size_t i = 0; i < replica->n_volumes; i++)
		pb_set_string(&model_volume(a->m, replica->volumes[i]->pool, replica->volumes[i]->name)->host,
			      replica->host);
	clear_promoted_replica(a, d);
	d->promoted_replica = pb_clone(replica);
	replica->from = replica->host;
	replica->host = dead;
	reset_async_replica(a, replica);
}

void model__replica_on_domain_transition(struct model_apply *a, Gantry__Domain *d, Gantry__DomainState to,
					 const char *host)
{
	if (to == DOM(RUNNING) || to == DOM(PAUSED))
		clear_promoted_replica(a, d);
	if (!d->replica || model_str_equal(host, d->host))
		return;
	if (!*host && !d->disks_only)
		d->replica->ended_ms = a->cmd->time_ms;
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

int model__async_replica_check_delete(struct model_apply *a, const Gantry__Domain *d, const char *remedy)
{
	if (!d->replica || !d->replica->time_ms || is_host_in_state(a->m, d->replica->from, HOST(ONLINE)))
		return 0;
	return model__refuse(a, STATUS(NEEDS_FORCE),
			     "domain '%s': %s is not online, so the replica on %s may be all that is left of its "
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
		return model__refuse(a, STATUS(BAD_DATA),
				     "domain '%s': the times of a replica are from %d s to %d days", d->spec->name,
				     ASYNC_REPLICA_EVERY_S_MIN, ASYNC_REPLICA_S_MAX / 86400);
	if (c->rpo_s && c->rpo_s <= c->every_s)
		return model__refuse(a, STATUS(BAD_DATA),
				     "domain '%s': --rpo has to be longer than --every, because a replica gets older "
				     "than that before the next round is complete",
				     d->spec->name);
	return 0;
}

static int check_replication_host(struct model_apply *a, const Gantry__Domain *d, const char *host, const char *home)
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
	return model__async_replica_check_delete(a, d, "and another host would get an empty one");
}

/* A volume that could not be created gets another try. */
static void retry_replica_volume_creation(struct model_apply *a, Gantry__AsyncReplica *replica)
{
	for (size_t i = 0; i < replica->n_volumes; i++)
		if (!replica->volumes[i]->made && !replica->volumes[i]->task_id)
			replica->volumes[i]->task_id = a->s->next_task_id++;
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
	rc = check_replication_period_and_rpo(a, d, c) ?: check_replication_host(a, d, c->host, home);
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
	retry_replica_volume_creation(a, d->replica);
	model__log_event(a, INFO, "domain", d->spec->name, "replication-set",
			 "%s is replicated to %s every %s; a failover may lose %s", d->spec->name, c->host, every,
			 c->rpo_s ? rpo : "nothing, so only an administrator uses it");
	return 0;
}

int model__replication_delete(struct model_apply *a, const Gantry__CmdReplicationDelete *c)
{
	Gantry__Domain *d;
	int rc = find_replication_domain(a, c->domain, true, &d);

	if (!rc && !c->force)
		rc = model__async_replica_check_delete(a, d, "'replication delete --force' deletes it");
	if (rc)
		return rc;
	model__log_event(a, INFO, "domain", d->spec->name, "replication-ended",
			 "%s is no longer replicated; %s deletes its replica", d->spec->name, d->replica->host);
	model__async_replica_delete(a, d);
	return 0;
}

int model__replication_promote(struct model_apply *a, const Gantry__CmdReplicationPromote *c)
{
	Gantry__Domain *d;
	int rc = find_replication_domain(a, c->domain, true, &d);

	if (rc)
		return rc;
	if (replica_unusable_reason(a->m, d))
		return model__refuse(a, STATUS(CONSTRAINT), "domain '%s' has its disks on %s, and the replica on %s %s",
				     d->spec->name, d->replica->from, d->replica->host,
				     replica_unusable_reason(a->m, d));
	if (!is_host_in_state(a->m, d->replica->host, HOST(ONLINE)))
		return model__refuse(a, STATUS(RETRY),
				     "domain '%s': its replica is on %s, which is not online: start it", d->spec->name,
				     d->replica->host);
	promote_replica(a, d, "an administrator has accepted");
	return 0;
}

/* ---- reports of the domain's host --------------------------------------------------------- */

static void on_replicated_disks_changed(struct model_apply *a, Gantry__Domain *d)
{
	struct err why;
	const char *home = find_host_of_domain_disks(a->m, d->spec, &why);

	if (!home) {
		model__log_event(a, ERROR, "domain", d->spec->name, "replication-ended",
				 "%s is no longer replicated: %s", d->spec->name, why.text);
		model__async_replica_delete(a, d);
		return;
	}
	update_replica_volume_list(a, d, home);
	model__log_event(
		a, WARNING, "domain", d->spec->name, "replica-renewed",
		"the disks of %s have changed: it has no complete replica until the next round to %s has ended",
		d->spec->name, d->replica->host);
}

static void on_replication_failed(struct model_apply *a, Gantry__Domain *d, const char *reason)
{
	if (!*d->replica->reason)
		model__log_event(a, ERROR, "domain", d->spec->name, "replica-failed",
				 "%s could not be replicated to %s: %s", d->spec->name, d->replica->host, reason);
	pb_set_string(&d->replica->reason, reason);
}

int model__replication_report(struct model_apply *a, const Gantry__CmdReplicationReport *c)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, c->uuid);
	Gantry__AsyncReplica *replica = d ? d->replica : NULL;

	if (!replica || replica->id != c->id || !*c->host || !model_str_equal(d->host, c->host))
		return model__refuse(a, STATUS(RETRY), "domain '%s': %s does not send this replica (any more)", c->uuid,
				     c->host);
	if (!async_replica_matches_disks(a->m, d)) {
		on_replicated_disks_changed(a, d);
	} else if (*c->reason) {
		on_replication_failed(a, d, c->reason);
	} else if (c->time_ms) {
		if (!replica->time_ms || *replica->reason)
			model__log_event(a, INFO, "domain", d->spec->name, "replica-complete",
					 "%s has a %s replica on %s%s", d->spec->name,
					 replica->time_ms ? "new" : "complete", replica->host,
					 replica->time_ms ? " again" : "");
		replica->time_ms = c->time_ms;
		replica->sent_bytes = c->sent_bytes;
		replica->read_bytes = c->read_bytes;
		pb_set_string(&replica->reason, NULL);
	}
	return 0;
}

/* ---- hosts ------------------------------------------------------------------------------------ */

int model__replicas_check_host_removal(struct model_apply *a, const char *host)
{
	int rc = 0;

	for (size_t i = 0; !rc && i < a->s->n_domains; i++)
		if (a->s->domains[i]->replica && model_str_equal(a->s->domains[i]->replica->from, host))
			rc = model__async_replica_check_delete(a, a->s->domains[i],
							       "'replication delete --force' deletes it");
	/* The force of a host's removal does not help. */
	return rc ? (int)(a->result->status = STATUS(CONSTRAINT)) : 0;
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
	g->uuid = d->spec->uuid;
	g->name = d->spec->name;
	g->volumes = replica->volumes;
	g->n_volumes = replica->n_volumes;
	g->port = replica->port;
	g->peer = role == ROLE(SEND) ? replica->host : replica->from;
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
	if (receives && made && d->replica->n_volumes)
		add_replication_goal(goals, d, ROLE(RECEIVE))->complete = d->replica->time_ms != 0;
	if (made && model_str_equal(d->replica->from, host) && other && other->state == HOST(ONLINE))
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

	v->task_id = 0;
	v->made = c->ok;
	if (c->ok)
		return 0;
	model__log_event(
		a, ERROR, "domain", d->spec->name, "replica-failed",
		"%s could not create its replica of %s/%s: %s; 'clusterctl replication set %s --to %s' tries again",
		c->host, v->pool, v->name, c->reason, d->spec->name, c->host);
	pb_set_string(&d->replica->reason, c->reason);
	return 0;
}

Gantry__CmdReplicationReport *model__async_replica_report_cmd(const struct model *m, const Gantry__Domain *d,
							      const Gantry__DomainReport *reported)
{
	const Gantry__CmdReplicationReport *round = reported->replication_round;
	Gantry__CmdReplicationReport *c;

	if (!d->replica)
		return NULL;
	if (!async_replica_matches_disks(m, d))
		c = PB_NEW(Gantry__CmdReplicationReport, gantry__cmd_replication_report__init);
	else if (round && round->id == d->replica->id &&
		 (*round->reason ? !model_str_equal(round->reason, d->replica->reason)
				 : round->time_ms && round->time_ms != d->replica->time_ms))
		c = pb_clone(round);
	else
		return NULL;
	c->id = d->replica->id;
	pb_set_string(&c->uuid, d->spec->uuid);
	pb_set_string(&c->host, d->host);
	return c;
}
