#include "agent/daemon/guest/domain_replication.h"

#include <string.h>

#include "agent/daemon/domain/job_slot.h"
#include "lib/cluster/derived.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"
#include "lib/rpc/address_list.h"

#define FAILED_AGAIN_MS 30000
#define SEND GANTRY__REPLICATION_ROLE__REPLICATION_ROLE_SEND

struct replication_cycles {
	bool begun;
	uint64_t epoch;			    /* of the replica that the rest is about */
	uint64_t began_ms, failed_ms;	    /* of the last round; failed_ms 0: it has not */
	Gantry__CmdReplicationReport *last; /* NULL: none has ended */
};
DOMAIN_PART_DATA(struct replication_cycles, rounds_of, domain_round)

const Gantry__ReplicationGoal *domain_replication_goal(const struct host *h, const char *uuid,
						       Gantry__ReplicationRole role)
{
	for (size_t i = 0; h->goals && i < h->goals->n_replications; i++)
		if (h->goals->replications[i]->role == role && strcmp(h->goals->replications[i]->uuid, uuid) == 0)
			return h->goals->replications[i];
	return NULL;
}

static char *replica_receiver_addresses(const struct host *h, const Gantry__ReplicationGoal *goal)
{
	if (goal->role == GANTRY__REPLICATION_ROLE__REPLICATION_ROLE_RECEIVE)
		return host_migration_addresses(h);
	for (size_t i = 0; i < h->goals->n_peers; i++) {
		const Gantry__PeerHost *peer = h->goals->peers[i];

		if (strcmp(peer->name, goal->peer) == 0)
			return HOST_MIGRATION_ADDRESSES(peer);
	}
	return str_dup("");
}

Gantry__RoundJob *domain_replication_new_job(const struct host *h, const Gantry__ReplicationGoal *goal)
{
	Gantry__RoundJob *job = PB_NEW(Gantry__RoundJob, gantry__round_job__init);

	job->id = goal->id;
	job->epoch = goal->epoch;
	job->moment_ms = clock_monotonic_ms();
	job->port = goal->port;
	pb_set_string(&job->peer, goal->peer);
	job->address = replica_receiver_addresses(h, goal);
	pb_set_string(&job->pki, PATH_CONFIG "/pki");
	return job;
}

/* The cluster notices in a moment if a disk was attached or detached. */
static bool replica_has_same_disks(const struct domain *d, const Gantry__ReplicationGoal *replica)
{
	size_t n = 0;

	for (size_t i = 0; i < d->spec->n_disks; i++) {
		const Gantry__Disk *disk = d->spec->disks[i];

		if (!derived_is_disk_writable(disk))
			continue;
		if (n == replica->n_volumes || strcmp(disk->pool, replica->volumes[n]->pool) != 0 ||
		    strcmp(disk->volume, replica->volumes[n]->name) != 0)
			return false;
		n++;
	}
	return n == replica->n_volumes;
}

/* QEMU cannot resize a disk below the filter of a round. */
static bool is_disk_resize_pending(const struct domain *d)
{
	for (size_t i = 0; i < d->host->goals->n_volumes; i++)
		if (derived_disk_of_volume(d->spec, d->host->goals->volumes[i]->volume))
			return true;
	return false;
}

/* Returns the replica if nothing else wants the domain's QEMU. */
static const Gantry__ReplicationGoal *replication_goal_if_no_other_job(const struct domain *d)
{
	const Gantry__DomainGoal *goal = d->life.goal;
	const Gantry__ReplicationGoal *replica = domain_replication_goal(d->host, d->uuid, SEND);

	if (!replica || !goal || goal->generation != d->life.generation ||
	    job_is_preempted(domain_job_get_requests(d), JOB_REPLICATION))
		return NULL;
	return replica_has_same_disks(d, replica) && !is_disk_resize_pending(d) ? replica : NULL;
}

bool domain_replication_can_continue(const struct domain *d, const Gantry__BackupJob *job)
{
	const Gantry__ReplicationGoal *replica = replication_goal_if_no_other_job(d);

	return replica && replica->epoch == job->round->epoch;
}

Gantry__BackupJob *domain_replication_begin_cycle(struct domain *d)
{
	const Gantry__ReplicationGoal *replica = replication_goal_if_no_other_job(d);
	struct replication_cycles *r = rounds_of(d);
	uint64_t now = host_now_ms(d->host);
	Gantry__BackupJob *job;

	if (!replica || (r->begun && r->epoch == replica->epoch && now - r->began_ms < replica->every_s * 1000ull &&
			 (!r->failed_ms || now - r->failed_ms < FAILED_AGAIN_MS)))
		return NULL;
	r->begun = true;
	r->epoch = replica->epoch;
	r->began_ms = now;
	r->failed_ms = 0;
	job = PB_NEW(Gantry__BackupJob, gantry__backup_job__init);
	job->verb = GANTRY__BACKUP_VERB__BACKUP_VERB_SEND;
	job->round = domain_replication_new_job(d->host, replica);
	job->backup = PB_NEW(Gantry__Backup, gantry__backup__init);
	pb_set_string(&job->backup->domain_uuid, d->uuid);
	return job;
}

static void clear_replication_state(struct domain *d)
{
	gantry__cmd_replication_report__free_unpacked(TAKE_PTR(rounds_of(d)->last), NULL);
}

void domain_replication_cycle_ended(struct domain *d, const Gantry__BackupJob *job, const Gantry__Backup *result,
				    const char *reason)
{
	struct replication_cycles *r = rounds_of(d);

	if (!result && !reason) {
		r->begun = false; /* the next one is due at once */
		return;
	}
	if (!result && (!r->last || strcmp(r->last->reason, reason) != 0))
		log_error("domain %s: it could not be replicated to %s: %s", d->name, job->round->peer, reason);
	clear_replication_state(d);
	r->last = PB_NEW(Gantry__CmdReplicationReport, gantry__cmd_replication_report__init);
	r->last->epoch = job->round->epoch;
	if (result) {
		r->last->time_ms = result->time_ms;
		r->last->read_bytes = result->read_bytes;
		r->last->sent_bytes = result->stored_bytes;
	} else {
		r->failed_ms = host_now_ms(d->host);
		pb_set_string(&r->last->reason, reason);
	}
	host_schedule_reconcile(d->host);
}

static void report_replication_status(const struct domain *d, Gantry__DomainReport *r)
{
	if (rounds_of(d)->last)
		r->replication_round = pb_clone(rounds_of(d)->last);
}

const struct domain_part domain_round_part = {.size = sizeof(struct replication_cycles),
					      .report = report_replication_status,
					      .forget = clear_replication_state};
