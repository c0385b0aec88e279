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
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/rpc/backup_program.h"
#include "lib/pb/pb.h"

#define AGAIN_MS 1000
#define ROLE(x) GANTRY__REPLICATION_ROLE__REPLICATION_ROLE_##x

/* One try goes from activate_replica_volumes() over extend_replica_volumes() to start_replica_receiver(). A domain has
 * one receiver at a time. */
struct replica_receiver {
	struct replica_receiver *next;
	struct agent *agent;
	Gantry__ReplicationGoal *goal;
	Gantry__DomainSpec *spec; /* of the try: only the volumes, as disks */
	size_t at;		  /* extend_replica_volumes(): the next disk */
	struct backup_program *program;
	bool busy;     /* in a try, so this may not be freed */
	bool unwanted; /* its goal is gone */
	bool finished;
	char *error; /* why the last try has failed; NULL: none has */
	uint64_t again_ms;
};

static char *replica_directory_name(const Gantry__ReplicationGoal *goal)
{
	return str_printf("%s.%" PRIu64, goal->uuid, goal->id);
}

static void finish_replica_receive_attempt(void *data, int rc, const struct err *err)
{
	struct replica_receiver *r = data;

	r->busy = false;
	r->finished = rc == 0 && r->goal->role == ROLE(FINISH);
	r->again_ms = host_now_ms(&r->agent->host) + AGAIN_MS;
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
	const struct replica_receiver *r = data;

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
	if (firmware && firmware_nvram_size_is_valid(firmware->len) && *r->goal->firmware_pool) {
		rc = storage_file_put(r->agent->host.storage, r->goal->firmware_pool, name, firmware->data,
				      firmware->len, finish_replica_receive_attempt, r, &why);
		if (rc == 0)
			return;
		err = &why;
	}
	finish_replica_receive_attempt(r, rc, err);
}

static int add_volume_to_replication_job(const struct replica_receiver *r, const Gantry__Disk *disk,
					 Gantry__RoundJob *job, struct err *err)
{
	Gantry__RoundVolume *v = PB_NEW(Gantry__RoundVolume, gantry__round_volume__init);

	PB_APPEND(job, volumes, v);
	v->name = str_printf("%s/%s", disk->pool, disk->volume);
	v->format = disk->format;
	return storage_disk_uri(r->agent->host.storage, disk, &v->path, err);
}

static int start_replica_receiver(struct replica_receiver *r, struct err *err)
{
	static const struct backup_program_callbacks callbacks = {.on_step = on_replica_receiver_progress,
								  .on_end = on_replica_receiver_exit};
	Gantry__BackupJob job = GANTRY__BACKUP_JOB__INIT;
	_cleanup_free_ char *name = replica_directory_name(r->goal);
	int rc = 0;

	job.verb = r->goal->role == ROLE(FINISH) ? GANTRY__BACKUP_VERB__BACKUP_VERB_FINISH
						 : GANTRY__BACKUP_VERB__BACKUP_VERB_RECEIVE;
	job.round = domain_replication_new_job(&r->agent->host, r->goal);
	job.round->directory = str_printf(PATH_ASYNC_REPLICA "/%s", name);
	job.round->complete = r->goal->complete;
	for (size_t i = 0; rc == 0 && i < r->spec->n_disks; i++)
		rc = add_volume_to_replication_job(r, r->spec->disks[i], job.round, err);
	if (rc == 0)
		rc = backup_program_start(r->agent->host.loop, &job, &callbacks, r, &r->program, err);
	gantry__round_job__free_unpacked(job.round, NULL);
	return rc;
}

/* ---- a try ---- */

/* Nobody would let a qcow2 image on a logical volume grow while a round is written, so it gets all that it can need. */
static void extend_replica_volumes(void *data, int rc, const struct err *err)
{
	struct replica_receiver *r = data;
	struct err why;

	if (rc < 0 || r->unwanted) {
		finish_replica_receive_attempt(r, rc, err);
		return;
	}
	while (r->at < r->goal->n_volumes && r->goal->volumes[r->at]->format != GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2)
		r->at++;
	if (r->at < r->goal->n_volumes) {
		size_t i = r->at++;

		rc = storage_disk_extend_device(r->agent->host.storage, r->spec->disks[i],
						volume_qcow2_max_bytes(r->goal->volumes[i]->size_bytes, 0), false,
						extend_replica_volumes, r, &why);
	} else {
		rc = start_replica_receiver(r, &why);
	}
	if (rc < 0)
		finish_replica_receive_attempt(r, rc, &why);
}

static void add_replica_disk_to_spec(Gantry__DomainSpec *spec, const char *pool, const char *volume,
				     Gantry__DiskFormat format)
{
	Gantry__Disk *disk = PB_NEW(Gantry__Disk, gantry__disk__init);

	pb_set_string(&disk->pool, pool);
	pb_set_string(&disk->volume, volume);
	pb_set_string(&disk->vdev, volume);
	disk->format = format;
	PB_APPEND(spec, disks, disk);
}

static void activate_replica_volumes(struct replica_receiver *r)
{
	struct err err;
	int rc;

	gantry__domain_spec__free_unpacked(r->spec, NULL);
	r->spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	for (size_t i = 0; i < r->goal->n_volumes; i++)
		add_replica_disk_to_spec(r->spec, r->goal->volumes[i]->pool, r->goal->volumes[i]->name,
					 r->goal->volumes[i]->format);
	r->busy = true;
	r->at = 0;
	rc = storage_activate_volumes(r->agent->host.storage, r->spec, extend_replica_volumes, r, &err);
	if (rc < 0)
		finish_replica_receive_attempt(r, rc, &err);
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

static void remove_replica_directory(int above, const char *name)
{
	DIR *directory = fdopendir(openat(above, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));

	for (const struct dirent *e; directory && (e = readdir(directory));)
		unlinkat(dirfd(directory), e->d_name, 0);
	if (directory)
		closedir(directory);
	if (unlinkat(above, name, AT_REMOVEDIR) < 0)
		log_warning(PATH_ASYNC_REPLICA "/%s: %s", name, strerror(errno));
}

static void prune_replica_directories(const struct agent *a)
{
	DIR *all = opendir(PATH_ASYNC_REPLICA);

	for (const struct dirent *e; all && (e = readdir(all));)
		if (e->d_name[0] != '.' && !is_replica_directory_needed(a, e->d_name))
			remove_replica_directory(dirfd(all), e->d_name);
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
	bool any = false;

	for (struct replica_receiver **p = &a->receivers, *r; (r = *p);) {
		const Gantry__ReplicationGoal *goal = domain_replication_goal(&a->host, r->goal->uuid, r->goal->role);

		if (!r->unwanted && (!goal || goal->id != r->goal->id || strcmp(goal->peer, r->goal->peer) != 0)) {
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
		gantry__domain_spec__free_unpacked(r->spec, NULL);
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
		a->receivers = r;
	}
}

void replica_receivers_update(struct agent *a)
{
	bool gone;

	if (!a->host.goals)
		return;
	gone = stop_unwanted_replica_receivers(a);
	add_missing_replica_receivers(a);
	if (gone || !a->receivers_pruned)
		prune_replica_directories(a);
	a->receivers_pruned = true;
	for (struct replica_receiver *r = a->receivers; r; r = r->next) {
		const struct domain *d = host_find_domain(&a->host, r->goal->uuid);

		/* A QEMU is either one from before the failover, which is being ended, or has the finished disks. */
		if (!r->busy && !r->finished && !domain_has_qemu(d) && host_now_ms(&a->host) >= r->again_ms)
			activate_replica_volumes(r);
	}
}

const char *replica_receivers_not_ready_reason(const struct agent *a, const char *uuid)
{
	const struct replica_receiver *r = find_replica_receiver(a, uuid);

	if (!domain_replication_goal(&a->host, uuid, ROLE(FINISH)) || (r && r->finished && !r->unwanted))
		return NULL;
	return r && r->error ? r->error : "the last round of its replica is being written to its disks";
}

static const char *replica_status_reason(const struct domain *d)
{
	return d->qemu ? NULL : replica_receivers_not_ready_reason(agent_containing_host(d->host), d->uuid);
}

const struct domain_part replica_receivers_part = {.reason = replica_status_reason};
