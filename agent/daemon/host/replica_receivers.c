#include "agent/daemon/host/replica_receivers.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "agent/daemon/guest/domain_replication.h"
#include "lib/cluster/firmware_store.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/cluster/pool_kind.h"
#include "lib/rpc/backup_program.h"
#include "lib/pb/pb.h"
#include "storage/replica_volume.h"

#define AGAIN_MS 1000
#define ROLE(x) GANTRY__REPLICATION_ROLE__REPLICATION_ROLE_##x

#define FINAL_TRIES 3
#define LOST_AGAIN_MS 10000

/* The work on a domain's volumes that needs no QEMU: RECEIVE, FINISH or SEND_FINAL. One try goes from
 * reserve_next_volume() to start_replica_receiver(). A domain has one of these at a time. */
struct replica_receiver {
	struct replica_receiver *next;
	struct agent *agent;
	Gantry__ReplicationGoal *goal;
	size_t at; /* reserve_next_volume(): the next one */
	unsigned tries;
	Gantry__CmdReplicationReport *report; /* NULL: none */
	struct backup_program *program;
	bool busy;     /* in a try, so this may not be freed */
	bool unwanted; /* its goal is gone */
	bool finished;
	char *addresses; /* of this host, when the goal appeared */
	char *error;	 /* why the last try has failed; NULL: none has */
	uint64_t again_ms;
};

static char *replica_directory_name(const Gantry__ReplicationGoal *goal)
{
	return str_printf("%s.%" PRIu64, goal->uuid, goal->id);
}

static Gantry__CmdReplicationReport *new_replica_report(struct replica_receiver *r, const char *reason)
{
	gantry__cmd_replication_report__free_unpacked(r->report, NULL);
	r->report = PB_NEW(Gantry__CmdReplicationReport, gantry__cmd_replication_report__init);
	r->report->epoch = r->goal->epoch;
	pb_set_string(&r->report->uuid, r->goal->uuid);
	pb_set_string(&r->report->reason, reason);
	host_schedule_reconcile(&r->agent->host);
	return r->report;
}

static void finish_replica_receive_attempt(void *data, int rc, const struct err *err)
{
	struct replica_receiver *r = data;

	r->busy = false;
	if (rc < 0 && (r->goal->role == ROLE(SEND_FINAL) ? ++r->tries == FINAL_TRIES : rc == -ENODATA))
		new_replica_report(r, err->text);
	r->finished = (rc == 0 && r->goal->role != ROLE(RECEIVE)) || r->tries == FINAL_TRIES;
	r->again_ms = host_now_ms(&r->agent->host) + (r->report && *r->report->reason ? LOST_AGAIN_MS : AGAIN_MS);
	host_schedule_reconcile(&r->agent->host);
	if (rc == 0 || r->unwanted)
		return;
	_cleanup_free_ char *text =
		str_printf("its replica on %s cannot be used: %s", r->agent->host.conf.name, err->text);
	if (!r->error || strcmp(r->error, text) != 0)
		log_error("domain %s: %s", r->goal->name, text);
	str_set(&r->error, text);
}

/* ---- gantry-backup ---- */

static void on_replica_receiver_progress(void *data, const Gantry__BackupStep *step)
{
	struct replica_receiver *r = data;

	if (step->ready || (step->lost && step->n_damage))
		new_replica_report(r, step->ready ? NULL : step->damage[0])->age_ms = step->age_ms;
	if (step->n_damage > 0)
		log_warning("domain %s: a round from %s was not received: %s", r->goal->name, r->goal->peer,
			    step->damage[0]);
}

static void on_replica_receiver_exit(void *data, int rc, const Gantry__BackupStep *last, const struct err *err)
{
	struct replica_receiver *r = data;
	const ProtobufCBinaryData *firmware = rc == 0 && last->backup ? &last->backup->firmware : NULL;
	_cleanup_free_ char *name = str_printf("%s" FIRMWARE_STORE_END, r->goal->uuid);
	struct err why;

	r->program = NULL;
	if (firmware && r->goal->role == ROLE(SEND_FINAL)) {
		new_replica_report(r, NULL)->time_ms = last->backup->time_ms;
		r->report->read_bytes = last->backup->read_bytes;
		r->report->sent_bytes = last->backup->stored_bytes;
	} else if (firmware && firmware_nvram_size_is_valid(firmware->len) && *r->goal->firmware_pool) {
		rc = storage_file_put(r->agent->host.storage, &(struct storage_file){r->goal->firmware_pool, name},
				      firmware->data, firmware->len, finish_replica_receive_attempt, r, &why);
		if (rc == 0)
			return;
		err = &why;
	}
	finish_replica_receive_attempt(r, rc, err);
}

/* Borrows from the goal. */
static Gantry__Volume volume_of_replica(const struct replica_receiver *r, size_t i)
{
	Gantry__Volume v = GANTRY__VOLUME__INIT;

	v.pool = r->goal->volumes[i]->pool;
	v.name = r->goal->volumes[i]->name;
	v.format = r->goal->volumes[i]->format;
	v.size_bytes = r->goal->volumes[i]->size_bytes;
	return v;
}

static void add_volume_to_job(const struct replica_receiver *r, size_t i, Gantry__BackupJob *job)
{
	Gantry__RoundVolume *to = PB_NEW(Gantry__RoundVolume, gantry__round_volume__init);
	const Gantry__Volume v = volume_of_replica(r, i);

	to->name = str_printf("%s/%s", v.pool, v.name);
	to->path = volume_uri(storage_find_pool(r->agent->host.storage, v.pool), &v);
	to->format = v.format;
	to->size_bytes = v.size_bytes;
	if (!job->backup) {
		PB_APPEND(job->round, volumes, to);
		return;
	}
	PB_APPEND(job, sources, PB_NEW(Gantry__BackupSource, gantry__backup_source__init));
	PB_APPEND(job->backup, disks, PB_NEW(Gantry__BackupDisk, gantry__backup_disk__init));
	job->sources[i]->volume = to;
	pb_set_string(&job->backup->disks[i]->pool, v.pool);
	pb_set_string(&job->backup->disks[i]->volume, v.name);
}

static Gantry__BackupJob *new_replica_job(const struct replica_receiver *r, const struct buf *firmware)
{
	Gantry__BackupJob *job = PB_NEW(Gantry__BackupJob, gantry__backup_job__init);
	_cleanup_free_ char *name = replica_directory_name(r->goal);

	job->verb = r->goal->role == ROLE(FINISH) ? GANTRY__BACKUP_VERB__BACKUP_VERB_FINISH
						  : GANTRY__BACKUP_VERB__BACKUP_VERB_RECEIVE;
	job->round = domain_replication_new_job(&r->agent->host, r->goal);
	job->round->directory = str_printf(PATH_ASYNC_REPLICA "/%s", name);
	job->round->complete = r->goal->complete;
	pb_set_string(&job->round->boot, r->agent->boot);
	if (r->goal->role == ROLE(SEND_FINAL)) {
		job->verb = GANTRY__BACKUP_VERB__BACKUP_VERB_SEND;
		job->backup = PB_NEW(Gantry__Backup, gantry__backup__init);
		job->backup->time_ms = clock_wall_ms();
		pb_set_string(&job->backup->domain_uuid, r->goal->uuid);
		pb_set_bytes(&job->backup->firmware, firmware->data, firmware->len);
	}
	for (size_t i = 0; i < r->goal->n_volumes; i++)
		add_volume_to_job(r, i, job);
	return job;
}

static void start_replica_receiver(void *data, int rc, const struct buf *firmware, const struct err *err)
{
	static const struct backup_program_callbacks callbacks = {.on_step = on_replica_receiver_progress,
								  .on_end = on_replica_receiver_exit};
	struct replica_receiver *r = data;
	Gantry__BackupJob *job;
	struct err why;

	if (rc < 0 || r->unwanted) {
		finish_replica_receive_attempt(r, rc, err);
		return;
	}
	job = new_replica_job(r, firmware);
	rc = backup_program_start(r->agent->host.loop, job, &callbacks, r, &r->program, &why);
	gantry__backup_job__free_unpacked(job, NULL);
	if (rc < 0)
		finish_replica_receive_attempt(r, rc, &why);
}

/* ---- a try ---- */

/* Nobody would let a logical volume grow while a round is written, so it gets all that it can need. */
static uint64_t bytes_to_reserve(const struct replica_receiver *r, const Gantry__Pool *pool, const Gantry__Volume *v)
{
	if (!pool_kind_is_block(pool) || r->goal->role == ROLE(SEND_FINAL))
		return 0;
	return v->format == GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2 ? volume_qcow2_max_bytes(v->size_bytes, 0)
								   : v->size_bytes;
}

static void reserve_next_volume(void *data, int rc, const struct err *err)
{
	struct replica_receiver *r = data;
	struct host *h = &r->agent->host;
	_cleanup_free_ char *store = str_printf("%s" FIRMWARE_STORE_END, r->goal->uuid);
	struct err why;

	if (rc == 0 && !r->unwanted && r->at < r->goal->n_volumes) {
		const Gantry__Volume v = volume_of_replica(r, r->at++);
		const Gantry__Pool *pool = storage_find_pool(h->storage, v.pool);

		if (pool)
			replica_volume_reserve(h->loop, pool, &v, bytes_to_reserve(r, pool, &v), false,
					       reserve_next_volume, r);
		else
			finish_replica_receive_attempt(r, err_set(&why, ENOENT, "no pool '%s'", v.pool), &why);
	} else if (rc < 0 || r->goal->role != ROLE(SEND_FINAL) || !*r->goal->firmware_pool) {
		start_replica_receiver(r, rc, &(struct buf){0}, err);
	} else if ((rc = storage_file_read(h->storage, &(struct storage_file){r->goal->firmware_pool, store},
					   start_replica_receiver, r, &why)) < 0) {
		finish_replica_receive_attempt(r, rc, &why);
	}
}

static void activate_replica_volumes(struct replica_receiver *r)
{
	r->busy = true;
	r->at = 0;
	reserve_next_volume(r, 0, NULL);
}

/* ---- directories that no replica needs ---- */

static bool is_replica_directory_needed(const struct agent *a, const char *name)
{
	for (const struct replica_receiver *r = a->receivers; r; r = r->next) {
		_cleanup_free_ char *its = replica_directory_name(r->goal);

		if (strcmp(its, name) == 0)
			return true;
	}
	return false;
}

static bool remove_replica_directory(int above, const char *name)
{
	DIR *directory = fdopendir(openat(above, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));

	for (const struct dirent *e; directory && (e = readdir(directory));)
		unlinkat(dirfd(directory), e->d_name, 0);
	if (directory)
		closedir(directory);
	if (unlinkat(above, name, AT_REMOVEDIR) == 0 || errno == ENOTDIR)
		return true;
	log_warning(PATH_ASYNC_REPLICA "/%s: %s", name, strerror(errno));
	return false;
}

static void prune_replica_directories(struct agent *a)
{
	DIR *all = opendir(PATH_ASYNC_REPLICA);

	a->receivers_prune_ms = UINT64_MAX;
	for (const struct dirent *e; all && (e = readdir(all));)
		if (e->d_name[0] != '.' && !is_replica_directory_needed(a, e->d_name) &&
		    !remove_replica_directory(dirfd(all), e->d_name))
			a->receivers_prune_ms = host_now_ms(&a->host) + LOST_AGAIN_MS;
	if (all)
		closedir(all);
}

/* ---- once per pass ---- */

static struct replica_receiver *find_replica_receiver(const struct agent *a, const char *uuid)
{
	struct replica_receiver *r = a->receivers;

	while (r && strcmp(r->goal->uuid, uuid) != 0)
		r = r->next;
	return r;
}

/* Returns whether one has gone. */
static bool stop_unwanted_replica_receivers(struct agent *a)
{
	_cleanup_free_ char *addresses = a->receivers ? host_migration_addresses(&a->host) : NULL;
	bool any = false;

	for (struct replica_receiver **p = &a->receivers, *r; (r = *p);) {
		const Gantry__ReplicationGoal *goal = domain_replication_goal(&a->host, r->goal->uuid, r->goal->role);
		bool listens_elsewhere = r->goal->role == ROLE(RECEIVE) && strcmp(r->addresses, addresses) != 0;

		if (!r->unwanted && (!goal || listens_elsewhere || goal->epoch != r->goal->epoch ||
				     strcmp(goal->peer, r->goal->peer) != 0)) {
			r->unwanted = true;
			if (r->program)
				backup_program_stop(r->program);
		}
		if (!r->unwanted)
			r->goal->complete = goal->complete;
		if (!r->unwanted || r->busy) {
			p = &r->next;
			continue;
		}
		*p = r->next;
		gantry__replication_goal__free_unpacked(r->goal, NULL);
		gantry__cmd_replication_report__free_unpacked(r->report, NULL);
		free(r->addresses);
		free(r->error);
		free(r);
		any = true;
	}
	return any;
}

static void add_missing_replica_receivers(struct agent *a)
{
	for (size_t i = 0; i < a->host.goals->n_replications; i++) {
		const Gantry__ReplicationGoal *goal = a->host.goals->replications[i];
		struct replica_receiver *r;

		if (goal->role == ROLE(SEND) || find_replica_receiver(a, goal->uuid))
			continue;
		r = mem_alloc(sizeof(*r));
		*r = (struct replica_receiver){.next = a->receivers, .agent = a, .goal = pb_clone(goal)};
		r->addresses = host_migration_addresses(&a->host);
		a->receivers = r;
	}
}

static bool are_replica_volumes_created(const Gantry__ReplicationGoal *goal)
{
	for (size_t i = 0; i < goal->n_volumes; i++)
		if (!goal->volumes[i]->made)
			return false;
	return true;
}

void replica_receivers_update(struct agent *a)
{
	bool gone;

	if (!a->host.goals)
		return;
	gone = stop_unwanted_replica_receivers(a);
	add_missing_replica_receivers(a);
	if (gone || host_now_ms(&a->host) >= a->receivers_prune_ms)
		prune_replica_directories(a);
	for (struct replica_receiver *r = a->receivers; r; r = r->next) {
		const struct domain *d = host_find_domain(&a->host, r->goal->uuid);

		/* A QEMU is either one from before the failover, which is being ended, or has the finished disks. */
		if (!r->busy && !r->finished && are_replica_volumes_created(r->goal) && !domain_has_qemu(d) &&
		    host_now_ms(&a->host) >= r->again_ms)
			activate_replica_volumes(r);
	}
}

const char *replica_receivers_not_ready_reason(const struct agent *a, const char *uuid)
{
	const struct replica_receiver *r = find_replica_receiver(a, uuid);

	if (r && r->busy && r->unwanted)
		return "its replication is being interrupted";
	if (!domain_replication_goal(&a->host, uuid, ROLE(FINISH)) || (r && r->finished && !r->unwanted))
		return NULL;
	return r && r->error ? r->error : "the last round of its replica is being written to its disks";
}

int replica_receivers_check_volume(const struct agent *a, const char *pool, const char *name, struct err *err)
{
	for (size_t i = 0; i < a->host.goals->n_replications; i++) {
		const Gantry__ReplicationGoal *goal = a->host.goals->replications[i];
		const struct replica_receiver *r = find_replica_receiver(a, goal->uuid);

		for (size_t k = 0; goal->role == ROLE(FINISH) && k < goal->n_volumes; k++) {
			if (strcmp(goal->volumes[k]->pool, pool) != 0 || strcmp(goal->volumes[k]->name, name) != 0 ||
			    !replica_receivers_not_ready_reason(a, goal->uuid))
				continue;
			return r && r->error && !r->busy && !r->unwanted && r->goal->role == ROLE(FINISH)
				       ? err_set(err, EIO,
						 "volume '%s/%s' is a promoted replica that is not complete: %s", pool,
						 name, r->error)
				       : -EAGAIN;
		}
	}
	return 0;
}

void replica_receivers_report(const struct agent *a, Gantry__AgentReport *report)
{
	for (const struct replica_receiver *r = a->receivers; r; r = r->next)
		if (r->report && !r->unwanted)
			PB_APPEND(report, replications, pb_clone(r->report));
}

static const char *replica_status_reason(const struct domain *d)
{
	return d->qemu ? NULL : replica_receivers_not_ready_reason(agent_containing_host(d->host), d->uuid);
}

const struct domain_part replica_receivers_part = {.reason = replica_status_reason};
