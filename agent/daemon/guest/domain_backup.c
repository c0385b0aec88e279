/* A backup of a running domain.
 *
 *   CHECK -> PREPARE -> FREEZE -> POINT_IN_TIME -> EXPORT -> READ -> CLEANUP -> ENDED
 *   after a failure anywhere before CLEANUP: CLEANUP -> ENDED
 *
 * The guest is paused in POINT_IN_TIME only, and runs again even if this agent dies in the middle: QEMU has the command
 * for that already. Its file systems are frozen from FREEZE until the end of POINT_IN_TIME; guest_agent.h sees to it
 * that they do not stay so. From then on QEMU copies what the guest overwrites to scratch files on the host's own disk,
 * which have no name and vanish with QEMU's last use of them. If they cannot grow, the backup fails and the guest goes
 * on.
 *
 * What is left of an earlier run is found in QEMU itself (qemu_backup.h), so that nothing is on record. */
#include "agent/daemon/guest/domain_backup.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/un.h>
#include <unistd.h>

#include "agent/core/backup_pace.h"
#include "agent/daemon/domain/domain_event.h"
#include "agent/daemon/domain/domain_firmware.h"
#include "agent/daemon/domain/domain_launch.h"
#include "agent/daemon/domain/firmware_moment.h"
#include "agent/daemon/domain/job_slot.h"
#include "agent/daemon/domain/offline/disk_server.h"
#include "agent/daemon/guest/domain_io.h"
#include "agent/daemon/guest/domain_live_restore.h"
#include "agent/daemon/guest/domain_replication.h"
#include "agent/daemon/guest/guest_agent.h"
#include "hypervisor/qemu/qemu_args.h"
#include "hypervisor/qemu/qemu_backup.h"
#include "hypervisor/qemu/qemu_plug.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/clock.h"
#include "lib/base/fault.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/base/subprocess.h"
#include "lib/base/unix_clients.h"
#include "lib/cluster/firmware_store.h"
#include "lib/pb/pb.h"
#include "lib/rpc/backup_program.h"
#include "lib/spec/spec.h"
#include "lib/cluster/derived.h"
#include "storage/image_sandbox.h"
#include "storage/volume.h"

enum backup_phase {
	BACKUP_OPEN,	      /* of a stopped domain: a program opens the disks and serves them */
	BACKUP_CHECK,	      /* what does QEMU know since the last backup? */
	BACKUP_PREPARE,	      /* scratch files and filters, one disk after the other */
	BACKUP_FREEZE,	      /* the guest agent flushes and freezes the file systems */
	BACKUP_POINT_IN_TIME, /* the moment */
	BACKUP_EXPORT,
	BACKUP_READ, /* gantry-backup works */
	BACKUP_CLEANUP,
	BACKUP_ENDED,
};

struct domain_backup {
	struct domain *domain; /* NULL: it has forgotten this backup, which only waits for gantry-backup */
	enum job_kind kind;    /* JOB_BACKUP, JOB_REPLICATION or JOB_CLEANUP */
	enum backup_phase phase;
	uint64_t task_id; /* 0: a round, or only removes what an earlier agent left */
	Gantry__BackupJob *job;
	struct qemu_backup moment;
	json_t *nodes; /* of CHECK */
	size_t at;     /* PREPARE, EXPORT: the next disk */
	uint64_t began_ms, paused_ms, again_ms, check_ms, tidy_ms;
	struct backup_program *program;
	struct backup_pace pace;   /* READ */
	struct subprocess *server; /* OPEN to CLEANUP */
	bool on_disks, closing;
	bool firmware_read; /* FREEZE: the firmware store was read before the moment */
	bool again;	    /* it has changed since: the backup begins anew after CLEANUP */
	uint64_t done_bytes, total_bytes;
	Gantry__Backup *result; /* NULL: it failed */
	struct err err;
};

/* Whether it is a round of an asynchronous replica (domain_replication.h). */
static inline bool backup_is_replication(const struct domain_backup *b)
{
	return b->job && b->job->round;
}

static void backup_start_helper(struct domain *d);

/* ---- the input of gantry-backup ---- */

static const Gantry__Repository *backup_target_repository(const struct domain *d, const char *name)
{
	const Gantry__AgentGoals *goals = d->host->goals;

	for (size_t i = 0; i < goals->n_repositories; i++)
		if (strcmp(goals->repositories[i]->name, name) == 0)
			return goals->repositories[i];
	return NULL;
}

static Gantry__BackupJob *build_backup_job(const struct domain *d, const Gantry__DomainGoal *goal,
					   const Gantry__Repository *repository)
{
	const Gantry__AgentGoals *goals = d->host->goals;
	Gantry__BackupJob *job = PB_NEW(Gantry__BackupJob, gantry__backup_job__init);
	Gantry__Backup *backup = PB_NEW(Gantry__Backup, gantry__backup__init);
	_cleanup_free_ char *run =
		str_printf("%s task %" PRIu64 " %s", goals->cluster_uuid, goal->backup->id, d->host->conf.name);

	job->verb = GANTRY__BACKUP_VERB__BACKUP_VERB_CREATE;
	job->repository = pb_clone(repository);
	job->backup = backup;
	job->bandwidth_bytes_per_s = goal->backup->bandwidth_bytes_per_s;
	pb_set_string(&job->run, run);
	pb_set_string(&backup->domain_uuid, d->uuid);
	pb_set_string(&backup->domain_name, goal->spec->name);
	pb_set_string(&backup->cluster_uuid, goals->cluster_uuid);
	backup->cluster_restore_ms = goals->cluster_restore_ms;
	pb_set_string(&backup->cluster_name, goals->cluster_name);
	pb_set_string(&backup->host, d->host->conf.name);
	pb_set_string(&backup->plan, goal->backup->plan);
	backup->sequence = goal->backup->id;
	backup->spec = pb_clone(goal->spec);
	backup->policy = goal->ha && goal->policy ? pb_clone(goal->policy) : NULL;
	pb_set_string_array(&backup->labels, &backup->n_labels, goal->labels, goal->n_labels);
	return job;
}

#define FREEZE_MS 10000
#define CLOCK_STEP_MS 1000 /* by which a backup may be dated ahead, to follow the one before */
#define CLEANUP_RETRY_MS 50

struct backup_part {
	bool checked; /* for what an earlier agent left in this QEMU */
	bool leaves;  /* a migration has begun. If it fails, no bitmap is trusted any more */
};
DOMAIN_PART_DATA(struct backup_part, part_of, domain_backup)

bool domain_backup_pauses_guest(const struct domain *d)
{
	return d->backup && d->backup->phase == BACKUP_POINT_IN_TIME;
}

bool host_has_active_backup(const struct host *h)
{
	for (const struct domain *d = h->domains; d; d = d->next)
		if (d->backup && d->backup->phase != BACKUP_ENDED && !backup_is_replication(d->backup))
			return true;
	return false;
}

static void backup_free(struct domain_backup *b)
{
	if (b->job)
		gantry__backup_job__free_unpacked(b->job, NULL);
	if (b->result)
		gantry__backup__free_unpacked(b->result, NULL);
	json_decref(b->nodes);
	free(b);
}

static void clear_domain_backup_state(struct domain *d)
{
	struct domain_backup *b = d->backup;

	if (!b)
		return;
	domain_job_end(d, b->kind);
	d->backup = NULL;
	b->domain = NULL;
	if (b->program)
		backup_program_stop(b->program);
	else
		backup_free(b);
}

static void backup_set_phase(struct domain *d, enum backup_phase phase)
{
	d->backup->phase = phase;
	d->backup->at = 0;
	d->backup->again_ms = 0;
	host_schedule_reconcile(d->host);
}

/* Does nothing from CLEANUP on. The guest goes on, whatever has failed. */
static void backup_fail(struct domain *d, const char *reason)
{
	struct domain_backup *b = d->backup;

	if (b->phase >= BACKUP_CLEANUP)
		return;
	err_set(&b->err, EIO, "%s", reason);
	if (backup_is_replication(b))
		domain_replication_cycle_ended(d, b->job, NULL,
					       domain_replication_can_continue(d, b->job) ? reason : NULL);
	else
		log_error("domain %s: task %" PRIu64 ": its backup failed: %s", d->name, b->task_id, reason);
	guest_agent_thaw(d);
	if (b->program)
		backup_program_stop(b->program);
	backup_set_phase(d, BACKUP_CLEANUP);
}

/* ---- QMP ---- */

/* The guest runs again. */
static void backup_on_guest_resumed(struct domain *d)
{
	struct domain_backup *b = d->backup;

	guest_agent_thaw(d);
	if (!backup_is_replication(b))
		log_notice("domain %s: task %" PRIu64 ": the moment of its backup took %" PRIu64 " ms%s", d->name,
			   b->task_id, host_now_ms(d->host) - b->paused_ms,
			   b->job->backup->guest_frozen ? ", with frozen file systems" : "");
	fault_point("backup.switched");
	backup_set_phase(d, BACKUP_EXPORT);
}

static void backup_on_qmp_reply(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;

	if (rc == 0 && d->backup->phase == BACKUP_POINT_IN_TIME && !domain_job_has_pending_call(d, d->backup->kind))
		backup_on_guest_resumed(d);
	if (rc == 0)
		return;
	if (d->backup->phase == BACKUP_CLEANUP)
		log_debug("domain %s: %s", d->name, err->text);
	else
		backup_fail(d, err->text);
}

/* Sends all commands at once; QEMU carries them out in this order. commands: taken over. */
static void backup_send_qmp(struct domain *d, json_t *commands)
{
	json_t *one;
	size_t i;
	int rc = 0;

	json_array_foreach (commands, i, one) {
		if (rc == 0)
			rc = domain_job_send_qmp(d, d->backup->kind, json_string_value(json_object_get(one, "execute")),
						 json_incref(json_object_get(one, "arguments")), backup_on_qmp_reply);
	}
	json_decref(commands);
	/* With many disks the end of a long list waits for the next look. */
	if (rc < 0 && d->backup->phase != BACKUP_CLEANUP)
		backup_fail(d, "QEMU does not answer");
}

static void backup_pass_fd_to_qemu(struct domain *d, const char *command, json_t *args, int fd)
{
	if (domain_job_send_qmp_fd(d, d->backup->kind, command, args, fd, backup_on_qmp_reply) < 0)
		backup_fail(d, "QEMU does not answer");
}

/* ---- CHECK ---- */

static void backup_on_block_nodes_reply(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;

	if (d->backup->phase != BACKUP_CHECK)
		return;
	if (rc < 0) {
		backup_fail(d, err->text);
		return;
	}
	/* The clock was set back. Bitmaps are ordered by time, so begin without them rather than keep the wrong date.
	 */
	if (qemu_backup_bitmap_start_time(d->spec, d->backup->moment.repository, ret) >
	    clock_wall_ms() + CLOCK_STEP_MS) {
		backup_send_qmp(d, qemu_backup_remove_bitmaps_commands(d->spec, ret));
		return;
	}
	d->backup->nodes = json_incref(ret);
	backup_set_phase(d, BACKUP_PREPARE);
}

/* Neither this nor query-blockstats reads the images. */
static void backup_send_qmp_query(struct domain *d, const char *command, json_t *args, qmp_reply_cb cb)
{
	if (domain_job_send_qmp(d, d->backup->kind, command, args, cb) < 0)
		d->backup->again_ms = host_now_ms(d->host) + CLEANUP_RETRY_MS;
}

static void backup_query_block_nodes(struct domain *d, qmp_reply_cb cb)
{
	backup_send_qmp_query(d, "query-named-block-nodes", json_pack("{s:b}", "flat", 1), cb);
}

/* ---- PREPARE ---- */

static bool backup_require_scratch_space(struct domain *d)
{
	struct statvfs fs;

	if (statvfs(PATH_SCRATCH, &fs) < 0 || (uint64_t)fs.f_bavail * fs.f_frsize >= LIMIT_SCRATCH_FREE_BYTES)
		return true;
	_cleanup_free_ char *why =
		str_printf("less than %u MiB are free below " PATH_SCRATCH " of host '%s', where QEMU keeps what the "
			   "guest overwrites during a backup; free some space there",
			   (unsigned)(LIMIT_SCRATCH_FREE_BYTES >> 20), d->host->conf.name);
	backup_fail(d, why);
	return false;
}

static int backup_open_scratch_file(const struct domain *d, const Gantry__Disk *disk, uint64_t size, struct err *err)
{
	_cleanup_free_ char *path = str_printf(PATH_SCRATCH "/%s-%s", d->uuid, disk->vdev);
	int rc, fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);

	if (fd >= 0 && unlink(path) == 0 && ftruncate(fd, (off_t)size) == 0)
		return fd;
	rc = err_set(err, errno, "scratch file %s: %s", path, strerror(errno));
	if (fd >= 0)
		close(fd);
	return rc;
}

static void backup_prepare_disk(struct domain *d, size_t i)
{
	uint64_t size = qemu_backup_disk_size(d->spec, i, d->backup->nodes);
	struct err err;

	if (size == 0) {
		_cleanup_free_ char *why = str_printf("QEMU does not have disk %s", d->spec->disks[i]->vdev);
		backup_fail(d, why);
		return;
	}
	_cleanup_close_ int fd = backup_open_scratch_file(d, d->spec->disks[i], size, &err);
	if (fd < 0) {
		backup_fail(d, err.text);
		return;
	}
	backup_pass_fd_to_qemu(d, "add-fd", json_pack("{s:i}", "fdset-id", qemu_backup_scratch_fdset_id(i)), fd);
	if (d->backup->phase == BACKUP_PREPARE)
		backup_send_qmp(d, qemu_backup_cbw_filter_commands(d->spec, i));
}

/* Returns the next disk that backups have, from i on, or n_disks. */
static size_t backup_next_disk(const struct domain *d, size_t i)
{
	while (i < d->spec->n_disks && !derived_is_disk_backed_up(d->spec->disks[i]))
		i++;
	return i;
}

static void backup_prepare_next_disk(struct domain *d)
{
	struct domain_backup *b = d->backup;
	size_t i = backup_next_disk(d, b->at);

	if (i == d->spec->n_disks && b->at == 0) {
		backup_fail(d, "the domain has no disk that could be copied");
	} else if (i == d->spec->n_disks) {
		backup_set_phase(d, BACKUP_FREEZE);
	} else {
		b->at = i + 1;
		backup_prepare_disk(d, i);
	}
}

/* ---- the firmware store, of the same moment as the disks (firmware_moment.h) ---- */

static void backup_on_nvram_changed(struct domain *d)
{
	d->backup->again = ++d->backup_tries < NVRAM_COPY_TRIES;
	if (!d->backup->again)
		d->backup_tries = 0;
	backup_fail(d, d->backup->again ? "the guest has just changed its UEFI variables or its TPM; the "
					  "backup begins again"
					: NVRAM_COPY_FAILED);
}

static void on_backup_nvram_read(void *data, int rc, const struct buf *content, const struct err *err)
{
	struct domain *d = domain_call_end_async(data);
	struct domain_backup *b = d ? d->backup : NULL;

	if (!b || (b->phase != BACKUP_FREEZE && b->phase != BACKUP_READ))
		return;
	struct err missing;
	if (domain_firmware_check_missing(d, rc, &missing) < 0) {
		backup_fail(d, missing.text);
		return;
	}
	/* A domain that has never run has no store. */
	if (rc < 0 && rc != -ENOENT) {
		backup_fail(d, err->text);
		return;
	}
	ProtobufCBinaryData *kept = &b->job->backup->firmware;
	if (b->firmware_read && !firmware_nvram_copy_is_consistent(kept->data, kept->len, content)) {
		backup_on_nvram_changed(d);
		return;
	}
	pb_set_bytes(kept, content->data, content->len);
	b->firmware_read = true;
	if (b->phase == BACKUP_READ) {
		d->backup_tries = 0;
		backup_start_helper(d);
	}
}

static void backup_read_nvram(struct domain *d)
{
	struct domain_call *call = domain_call_new_async(d, d->backup->kind, NULL);
	struct err err;

	if (domain_call_end_if_start_failed(call, domain_firmware_read_nvram(d, on_backup_nvram_read, call, &err)) < 0)
		backup_fail(d, err.text);
}

/* Reads the firmware store just before the moment. Returns false until that is done. */
static bool backup_preread_nvram(struct domain *d)
{
	if (!firmware_has_nvram_store(d->spec) || d->backup->firmware_read)
		return true;
	backup_read_nvram(d);
	return false;
}

/* Reads the firmware store after the moment, and starts gantry-backup. */
static void backup_start_transfer(struct domain *d)
{
	backup_set_phase(d, BACKUP_READ);
	if (firmware_has_nvram_store(d->spec))
		backup_read_nvram(d);
	else
		backup_start_helper(d);
}

/* ---- FREEZE and POINT_IN_TIME ---- */

static void backup_take_point_in_time(struct domain *d)
{
	struct domain_backup *b = d->backup;
	uint64_t base_ms = qemu_backup_bitmap_start_time(d->spec, b->moment.repository, b->nodes);

	backup_set_phase(d, BACKUP_POINT_IN_TIME);
	b->paused_ms = host_now_ms(d->host);
	/* Later than the one before, even if the clock was set back. */
	b->moment.time_ms = clock_wall_ms() > base_ms ? clock_wall_ms() : base_ms + 1;
	b->job->backup->time_ms = b->moment.time_ms;
	b->job->base_ms = b->job->backup->base_ms = base_ms;
	backup_send_qmp(
		d, qemu_backup_point_in_time_commands(d->spec, &b->moment, d->life.actual == ACTUAL_RUNNING, b->nodes));
}

static void backup_freeze_guest_fs(struct domain *d)
{
	struct domain_backup *b = d->backup;
	enum guest_freeze freeze;

	if (b->paused_ms == 0) {
		b->paused_ms = host_now_ms(d->host);
		/* A failover is like a power cut in any case. */
		if (d->life.actual == ACTUAL_RUNNING && !backup_is_replication(b))
			guest_agent_freeze(d);
	}
	freeze = guest_agent_freeze_state(d);
	if (freeze == GUEST_FREEZE_REQUESTED && host_now_ms(d->host) - b->paused_ms < FREEZE_MS)
		return;
	if (!backup_preread_nvram(d))
		return;
	b->job->backup->guest_frozen = freeze == GUEST_FREEZE_DONE;
	fault_point("backup.frozen");
	backup_take_point_in_time(d);
}

/* ---- EXPORT ---- */

/* Only root can connect: QEMU gets the socket, which it could not create itself. */
static int backup_create_nbd_socket(const struct domain *d, const char *path, struct err *err)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

	snprintf(address.sun_path, sizeof(address.sun_path), "%s", path);
	if (unlink(path) < 0 && errno != ENOENT)
		log_warning("%s: %s", path, strerror(errno));
	/* The mode of the descriptor becomes that of the file. */
	if (fd >= 0 && fchmod(fd, 0600) == 0 && bind(fd, (struct sockaddr *)&address, sizeof(address)) == 0)
		return fd;
	err_set(err, errno, "socket %s: %s", path, strerror(errno));
	if (fd >= 0)
		close(fd);
	return -1;
}

static char *backup_nbd_socket_path(const struct domain *d)
{
	return str_printf(PATH_DOMAINS "/%s/backup.sock", d->uuid);
}

static void backup_start_nbd_server(struct domain *d)
{
	_cleanup_free_ char *path = backup_nbd_socket_path(d);
	struct err err;
	_cleanup_close_ int fd = backup_create_nbd_socket(d, path, &err);

	if (fd < 0) {
		backup_fail(d, err.text);
		return;
	}
	backup_pass_fd_to_qemu(d, "getfd", json_pack("{s:s}", "fdname", QEMU_BACKUP_SOCKET), fd);
	if (d->backup->phase == BACKUP_EXPORT)
		backup_send_qmp(d, qemu_backup_nbd_server_commands());
}

/* gantry-backup will read disk i there. base: see qemu_backup_nbd_export_commands() */
static void backup_add_disk(struct domain *d, size_t i, uint64_t size, const char *socket, const char *base)
{
	const Gantry__Disk *disk = d->spec->disks[i];
	Gantry__BackupDisk *to = PB_NEW(Gantry__BackupDisk, gantry__backup_disk__init);
	Gantry__BackupSource *from = PB_NEW(Gantry__BackupSource, gantry__backup_source__init);

	pb_set_string(&to->vdev, disk->vdev);
	pb_set_string(&to->pool, disk->pool);
	pb_set_string(&to->volume, disk->volume);
	to->format = disk->format;
	to->size_bytes = size;
	pb_set_string(&from->socket, socket);
	pb_set_string(&from->export, disk->vdev);
	pb_set_string(&from->dirty_bitmap, base ? base : "");
	PB_APPEND(d->backup->job->backup, disks, to);
	PB_APPEND(d->backup->job, sources, from);
}

static void backup_add_nbd_export(struct domain *d, size_t i)
{
	const struct domain_backup *b = d->backup;
	_cleanup_free_ char *path = backup_nbd_socket_path(d),
			    *base = qemu_backup_find_base_bitmap(d->spec, i, b->moment.repository, b->job->base_ms,
								 b->nodes);

	if (backup_is_replication(b) && d->spec->disks[i]->readonly)
		return;
	backup_add_disk(d, i, qemu_backup_disk_size(d->spec, i, b->nodes), path, base);
	backup_send_qmp(d, qemu_backup_nbd_export_commands(d->spec, i, base));
}

static void backup_export_disks_over_nbd(struct domain *d)
{
	struct domain_backup *b = d->backup;
	size_t i = backup_next_disk(d, b->at);

	if (b->at == 0)
		backup_start_nbd_server(d);
	if (b->phase != BACKUP_EXPORT)
		return;
	if (i == d->spec->n_disks) {
		backup_start_transfer(d);
	} else {
		b->at = i + 1;
		backup_add_nbd_export(d, i);
	}
}

/* ---- READ ---- */

static void backup_on_progress(void *data, const Gantry__BackupStep *step)
{
	struct domain_backup *b = data;

	b->done_bytes = step->done_bytes;
	b->total_bytes = step->total_bytes;
}

static void backup_on_blockstats(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	struct domain_backup *b = d->backup;
	uint64_t now_ms = host_now_ms(d->host);
	uint32_t rest_ms = 0;

	if (b->phase != BACKUP_READ)
		return;
	if (rc == 0 && b->program)
		rest_ms = backup_pace_next_pause_ms(&b->pace, qemu_backup_guest_io_count(ret), now_ms);
	if (rest_ms)
		backup_program_throttle(b->program, rest_ms);
	b->check_ms = now_ms + (rest_ms ? rest_ms : BACKUP_PACE_WORK_MS);
}

/* A round of an asynchronous replica never rests: it has to keep its interval. */
static void backup_poll_guest_io(struct domain *d)
{
	struct domain_backup *b = d->backup;

	if (backup_require_scratch_space(d) && b->total_bytes && !backup_is_replication(b) &&
	    host_now_ms(d->host) >= b->check_ms)
		backup_send_qmp_query(d, "query-blockstats", NULL, backup_on_blockstats);
}

static void backup_on_helper_exit(void *data, int rc, const Gantry__BackupStep *last, const struct err *err)
{
	struct domain_backup *b = data;
	struct domain *d = b->domain;

	b->program = NULL;
	if (!d) {
		backup_free(b);
		return;
	}
	host_schedule_reconcile(d->host);
	if (b->phase != BACKUP_READ)
		return;
	if (rc < 0 || !last->backup) {
		backup_fail(d, rc < 0 ? err->text : "gantry-backup does not say what it has written");
		return;
	}
	b->result = pb_clone(last->backup);
	for (size_t i = 0; i < b->result->n_disks; i++)
		pb_set_bytes(&b->result->disks[i]->index, NULL, 0);
	pb_set_bytes(&b->result->firmware, NULL, 0);
	if (backup_is_replication(b))
		domain_replication_cycle_ended(d, b->job, b->result, NULL);
	else
		log_notice("domain %s: task %" PRIu64 ": its backup is complete: %" PRIu64 " MiB read, %" PRIu64
			   " MiB stored",
			   d->name, b->task_id, b->result->read_bytes >> 20, b->result->stored_bytes >> 20);
	fault_point("backup.complete");
	backup_set_phase(d, BACKUP_CLEANUP);
}

static void backup_start_helper(struct domain *d)
{
	static const struct backup_program_callbacks callbacks = {.on_step = backup_on_progress,
								  .on_end = backup_on_helper_exit};
	struct domain_backup *b = d->backup;
	struct err err;

	if (backup_program_start(d->host->loop, b->job, &callbacks, b, &b->program, &err) < 0)
		backup_fail(d, err.text);
}

/* ---- CLEANUP ---- */

static void backup_on_leftover_block_nodes(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;

	json_decref(d->backup->nodes);
	d->backup->nodes = rc == 0 ? json_incref(ret) : NULL;
}

static void backup_clean_up_block_nodes(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	struct domain_backup *b = d->backup;
	json_t *commands;
	bool clients;

	b->again_ms = host_now_ms(d->host) + CLEANUP_RETRY_MS;
	if (rc < 0 || !b->nodes)
		return;
	_cleanup_free_ char *path = backup_nbd_socket_path(d);
	unlink(path); /* nobody connects any more */
	clients = unix_clients_exist(path);
	commands = part_of(d)->leaves
			   ? qemu_backup_remove_bitmaps_commands(d->spec, b->nodes)
			   : qemu_backup_cleanup_commands(d->spec, b->nodes, ret, b->moment.time_ms ? &b->moment : NULL,
							  b->result != NULL, clients);
	if (json_array_size(commands) > 0 || clients) {
		b->tidy_ms = b->tidy_ms ? b->tidy_ms : host_now_ms(d->host);
		backup_send_qmp(d, commands);
		return;
	}
	json_decref(commands);
	if (part_of(d)->leaves) {
		part_of(d)->leaves = false;
		return;
	}
	part_of(d)->checked = true;
	backup_set_phase(d, BACKUP_ENDED);
	/* No earlier agent has left anything, or the next pass begins anew. */
	if ((!b->job && b->tidy_ms == 0) || (b->again && !b->program))
		clear_domain_backup_state(d);
}

static void backup_query_leftovers(struct domain *d)
{
	if (!block_jobs_ensure_queried(qemu_process_get_block_jobs(d->qemu)))
		return;
	/* A live restore has excluded backups since QEMU started, and no other job may touch its block graph. */
	if (d->backup->kind == JOB_CLEANUP && domain_live_restore_is_active(d)) {
		part_of(d)->checked = true;
		backup_set_phase(d, BACKUP_ENDED);
		clear_domain_backup_state(d);
		return;
	}
	backup_query_block_nodes(d, backup_on_leftover_block_nodes);
	backup_send_qmp_query(d, "query-blockstats", NULL, backup_clean_up_block_nodes);
}

/* ---- beginning ---- */

/* job: taken over; NULL: the caller fails. */
static void backup_new(struct domain *d, uint64_t task_id, Gantry__BackupJob *job)
{
	struct domain_backup *b = d->backup = mem_alloc(sizeof(*b));
	struct err err;

	*b = (struct domain_backup){
		.domain = d, .task_id = task_id, .job = job, .began_ms = host_now_ms(d->host), .phase = BACKUP_CHECK};
	b->kind = backup_is_replication(b) ? JOB_REPLICATION : JOB_BACKUP;
	domain_job_begin(d, b->kind);
	if (!job)
		return;
	b->moment.repository = job->round ? DOMAIN_ROUND_BITMAPS : job->repository->id;
	if (path_make_dirs(PATH_SCRATCH, 0700, &err) < 0)
		backup_fail(d, err.text);
	else
		backup_require_scratch_space(d);
}

/* Fails at once if this host cannot make the backup; see its phase. */
static void backup_begin(struct domain *d, const Gantry__DomainGoal *goal)
{
	const Gantry__Repository *repository = backup_target_repository(d, goal->backup->repository);
	Gantry__BackupJob *job = repository ? build_backup_job(d, goal, repository) : NULL;
	_cleanup_free_ char *why = str_printf("this host does not know repository '%s'", goal->backup->repository);

	if (job)
		log_notice("domain %s: task %" PRIu64 " writes a backup to repository '%s'", d->name, goal->backup->id,
			   job->repository->name);
	backup_new(d, goal->backup->id, job);
	if (!job)
		backup_fail(d, why);
}

static void backup_begin_replication(struct domain *d)
{
	Gantry__BackupJob *job = domain_replication_begin_cycle(d);

	if (job)
		backup_new(d, 0, job);
}

/* A QEMU that was found may have the filters of a backup whose agent is gone; one whose migration has failed has
 * bitmaps. */
static void backup_begin_leftover_cleanup(struct domain *d, const Gantry__Task *task)
{
	struct domain_backup *b = d->backup = mem_alloc(sizeof(*b));

	b->domain = d;
	b->kind = JOB_CLEANUP;
	b->task_id = task ? task->id : 0;
	err_set(&b->err, EINTR, "the agent of host '%s' was restarted during the backup", d->host->conf.name);
	backup_set_phase(d, BACKUP_CLEANUP);
}

/* Whether the backups of other domains leave so much of the host's limit. Users can begin more than the limit was
 * divided by. */
static bool backup_fits_host_bandwidth(const struct domain *d, uint64_t wanted)
{
	uint64_t most = d->host->goals->backup_bandwidth_bytes_per_s, used = 0;

	for (const struct domain *other = d->host->domains; other; other = other->next) {
		const struct domain_backup *b = other != d ? other->backup : NULL;
		if (b && b->job && b->phase > BACKUP_OPEN && b->phase < BACKUP_CLEANUP)
			used += b->job->bandwidth_bytes_per_s;
	}
	return most == 0 || used == 0 || used + wanted <= most;
}

/* ---- a stopped domain ---- */

/* A backup of a domain that runs nowhere: OPEN -> READ -> CLEANUP -> ENDED. This host has its leases and volumes, as
 * for a start, but another program than QEMU has the disks open, and only reads. */

static char *offline_server_path(const struct domain *d, const char *end)
{
	return str_printf(OFFLINE_BACKUP_DIR_PREFIX "%s%s", d->uuid, end);
}

static void on_offline_nbd_server_exit(void *data, const struct subprocess_result *result)
{
	struct domain *d = domain_call_end_async(data);
	struct err err;

	d->backup->server = NULL;
	host_schedule_reconcile(d->host);
	if (subprocess_check_exit(result, "qemu-storage-daemon", &err) == 0)
		err_set(&err, EIO, "qemu-storage-daemon has ended");
	backup_fail(d, err.text);
}

static void start_offline_backup_nbd_server(struct domain *d)
{
	_cleanup_free_ char *directory = offline_server_path(d, "");
	_cleanup_free_ char *socket = offline_server_path(d, "/sock"), *pid = offline_server_path(d, "/pid");
	struct domain_call *call = domain_call_new_async(d, JOB_NONE, NULL); /* the leases stay until it has ended */
	_cleanup_free_ char *address = str_printf("addr.type=unix,addr.path=%s", socket);
	struct disk_server w = disk_server_new(address);
	struct err err;
	int rc = path_make_dirs(directory, 0700, &err);

	backup_set_phase(d, BACKUP_OPEN);
	unlink(socket);
	unlink(pid);
	image_sandbox_allow_server(&w.sandbox, directory);
	for (size_t i = backup_next_disk(d, 0); rc == 0 && i < d->spec->n_disks; i = backup_next_disk(d, i + 1))
		rc = disk_server_add_disk(&w, d, i, &err);
	/* Written when all disks are served. */
	disk_server_add_option(&w, "--pidfile", pid);
	if (rc == 0)
		rc = image_sandbox_run(&w.sandbox, d->host->loop,
				       &(struct subprocess_options){.argv = (const char *const *)w.argv},
				       on_offline_nbd_server_exit, call, &d->backup->server, &err);
	disk_server_free(&w);
	if (domain_call_end_if_start_failed(call, rc) < 0)
		backup_fail(d, err.text);
}

bool domain_backup_begin_if_offline(struct domain *d)
{
	const Gantry__DomainGoal *goal = d->life.goal;

	if (!goal || goal->generation != d->life.generation || !goal->backup || !goal->backup->on_disks)
		return false;
	clear_domain_backup_state(d);
	backup_begin(d, goal);
	d->backup->on_disks = true;
	if (d->backup->phase < BACKUP_CLEANUP)
		start_offline_backup_nbd_server(d);
	return true;
}

static void back_up_offline_disks(struct domain *d)
{
	_cleanup_free_ char *socket = offline_server_path(d, "/sock"), *pid = offline_server_path(d, "/pid");

	if (access(pid, F_OK) < 0)
		return;
	d->backup->job->backup->time_ms = clock_wall_ms();
	/* gantry-backup finds out the sizes. */
	for (size_t i = backup_next_disk(d, 0); i < d->spec->n_disks; i = backup_next_disk(d, i + 1))
		backup_add_disk(d, i, 0, socket, NULL);
	backup_start_transfer(d);
}

static void close_offline_backup_disks(struct domain *d)
{
	_cleanup_free_ char *socket = offline_server_path(d, "/sock"), *pid = offline_server_path(d, "/pid");

	if (!d->backup->server) {
		_cleanup_free_ char *directory = offline_server_path(d, "");

		unlink(socket);
		unlink(pid);
		rmdir(directory);
		backup_set_phase(d, BACKUP_ENDED);
	} else if (!d->backup->closing) {
		d->backup->closing = true;
		subprocess_cancel(d->backup->server);
	}
}

/* The cluster knows how the backup has ended. */
static void finish_offline_backup(struct domain *d, const Gantry__DomainGoal *goal)
{
	if (goal->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED) {
		domain_terminate(d, END_STOPPED, "its backup has ended");
	} else if (!goal->backup || goal->backup->id != d->backup->task_id) {
		clear_domain_backup_state(d);
		domain_launch(d);
	}
}

/* Once per pass, while the domain starts or has to end. */
static void backup_reconcile_offline(struct domain *d)
{
	const Gantry__DomainGoal *goal = d->life.goal;
	struct domain_backup *b = d->backup;
	bool starts = d->life.actual == ACTUAL_STARTING && goal && goal->generation == d->life.generation;

	if (!starts || !goal->backup || goal->backup->id != b->task_id || goal->backup->cancel_requested)
		backup_fail(d, "it was cancelled");
	if (b->phase == BACKUP_OPEN && backup_fits_host_bandwidth(d, b->job->bandwidth_bytes_per_s))
		back_up_offline_disks(d);
	else if (b->phase == BACKUP_CLEANUP)
		close_offline_backup_disks(d);
	else if (b->phase == BACKUP_ENDED && starts)
		finish_offline_backup(d, goal);
}

/* ---- once per pass ---- */

static void backup_advance_phase(struct domain *d)
{
	switch (d->backup->phase) {
	case BACKUP_CHECK:
		if (d->spec->io_threads)
			backup_fail(d, SPEC_IOTHREADS_BLOCKER);
		else
			backup_query_block_nodes(d, backup_on_block_nodes_reply);
		break;
	case BACKUP_PREPARE:
		backup_prepare_next_disk(d);
		break;
	case BACKUP_FREEZE:
		backup_freeze_guest_fs(d);
		break;
	case BACKUP_EXPORT:
		backup_export_disks_over_nbd(d);
		break;
	case BACKUP_READ:
		backup_poll_guest_io(d);
		break;
	case BACKUP_CLEANUP:
		backup_query_leftovers(d);
		break;
	default:
		break;
	}
}

static void reconcile_domain_backup(struct domain *d)
{
	const Gantry__DomainGoal *goal = d->life.goal;
	const Gantry__Task *task = goal && goal->generation == d->life.generation ? goal->backup : NULL;
	bool wanted = task && !task->cancel_requested, admitted;
	struct domain_backup *b = d->backup;

	if (b && b->on_disks) {
		backup_reconcile_offline(d);
		return;
	}
	if (b && b->phase < BACKUP_CLEANUP &&
	    (backup_is_replication(b) ? !domain_replication_can_continue(d, b->job)
				      : !wanted || task->id != b->task_id))
		backup_fail(d, "it was cancelled");
	if (b && b->phase == BACKUP_ENDED && !b->program && (!task || task->id != b->task_id)) {
		clear_domain_backup_state(d);
		b = NULL;
	}
	if (d->life.actual == ACTUAL_OUTGOING || d->life.actual == ACTUAL_OUTGOING_HELD)
		part_of(d)->leaves = true;
	else if (!domain_job_is_active(d, JOB_MIGRATION) && !domain_job_is_active(d, JOB_CLEANUP))
		part_of(d)->leaves = false; /* it has ended without a rollback */
	admitted = !b && wanted && domain_job_may_begin(d, JOB_BACKUP, domain_io_error_message(d));
	if ((d->life.actual != ACTUAL_RUNNING && d->life.actual != ACTUAL_PAUSED) || domain_has_inactive_disks(d) ||
	    !d->qmp_ready || !domain_qmp(d))
		return;
	if (b && !domain_job_has_pending_call(d, b->kind) && host_now_ms(d->host) >= b->again_ms)
		backup_advance_phase(d);
	else if (!b && domain_job_is_active(d, JOB_CLEANUP))
		backup_begin_leftover_cleanup(d, d->life.run.adopted && !part_of(d)->checked ? task : NULL);
	else if (admitted && backup_fits_host_bandwidth(d, task->bandwidth_bytes_per_s))
		backup_begin(d, goal);
	else if (!b && domain_job_may_begin(d, JOB_REPLICATION, domain_io_error_message(d)))
		backup_begin_replication(d);
}

/* ---- reports ---- */

static const char *backup_status_reason(const struct domain *d)
{
	return d->backup && d->backup->on_disks ? "its disks are being backed up" : NULL;
}

static void report_backup_status(const struct domain *d, Gantry__DomainReport *r)
{
	const struct domain_backup *b = d->backup;

	if (!b || b->phase != BACKUP_ENDED || b->task_id == 0)
		return;
	r->backup_task = b->task_id;
	if (b->result)
		r->backup = pb_clone(b->result);
	else
		pb_set_string(&r->backup_error, b->err.text);
}

void domain_backup_report_progress(const struct domain *d, Gantry__DomainReport *r)
{
	const struct domain_backup *b = d->backup;
	Gantry__MigrationProgress *p;

	if (!b || b->phase != BACKUP_READ || backup_is_replication(b))
		return;
	p = r->backup_progress = PB_NEW(Gantry__MigrationProgress, gantry__migration_progress__init);
	p->task_id = b->task_id;
	p->total_bytes = b->total_bytes;
	p->transferred_bytes = b->done_bytes;
	p->remaining_bytes = b->total_bytes > b->done_bytes ? b->total_bytes - b->done_bytes : 0;
	p->elapsed_ms = host_now_ms(d->host) - b->began_ms;
	p->throughput_bytes_per_s = p->elapsed_ms ? b->done_bytes * 1000 / p->elapsed_ms : 0;
	pb_set_string(&p->note, "copies");
}

const struct domain_part domain_backup_part = {.size = sizeof(struct backup_part),
					       .reconcile = reconcile_domain_backup,
					       .reason = backup_status_reason,
					       .report = report_backup_status,
					       .forget = clear_domain_backup_state};
