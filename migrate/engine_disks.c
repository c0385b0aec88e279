/* Disks that migrate with the guest, from the source's own pools into one of the destination (Task.arrives_as).
 * Each has a data channel of its own, encrypted and checked like those of the memory, through which QEMU of the source
 * writes to the destination's disk, by NBD.
 *
 *   source: RESERVED -> jobs copy the existing data, and whatever the guest writes meanwhile goes to both disks -> all
 *   are equal -> the memory is copied -> the guest is paused: the jobs end, which flushes the copies and reports
 * whether that worked -> the leases are handed over destination: QEMU exports its empty disks, then waits for the
 * memory; after reading all of it, it ends the exports
 *
 * Between clusters the UEFI variables go along like a disk. They are in QEMU's stream, too, but QEMU writes them to
 * their file only when the guest continues, and a domain must be able to restart from COMMIT on.
 *
 * A failure before the end closes the channels, which pauses the jobs. The guest keeps its disks, and source_recovery.c
 * ends the jobs (docs/internals/agent.md, "Mirror jobs"). */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/firmware_store.h"
#include "migrate/engine_internal.h"
#include "hypervisor/qemu/qemu_args.h"
#include "lib/base/cleanup.h"
#include "lib/base/buf.h"

#define SOCKET_NAME "gantry-disks-"
#define DISK "disk-" /* hypervisor/qemu/qemu_args.c */
#define POLL_MS 500

/* Both sides have the same list in the same order. */
static bool disk_needs_storage_migration(const struct engine *en, size_t i)
{
	const Gantry__Disk *was = en->goal->spec->disks[i], *is = en->goal->task->arrives_as->disks[i];

	if (en->goal->task->remote)
		return derived_is_disk_writable(was);
	return strcmp(was->pool, is->pool) != 0 || strcmp(was->volume, is->volume) != 0;
}

static bool needs_uefi_vars_mirror(const struct engine *en)
{
	return en->goal->task->remote && firmware_has_nvram_store(en->goal->spec);
}

static bool is_nvram_pseudo_disk(const char *vdev)
{
	return strcmp(vdev, QEMU_UEFI_NODE) == 0;
}

/* Returns the next such disk, from the i-th on, and then the variables; NULL: there are no more. */
static const char *next_disk_to_migrate(const struct engine *en, size_t *i)
{
	const Gantry__DomainSpec *spec = en->goal->task->arrives_as;

	while (spec && *i < spec->n_disks)
		if (disk_needs_storage_migration(en, (*i)++))
			return spec->disks[*i - 1]->vdev;
	return spec && needs_uefi_vars_mirror(en) && (*i)++ == spec->n_disks ? QEMU_UEFI_NODE : NULL;
}

void engine_disks__count_disks_to_mirror(struct engine *en)
{
	size_t i = 0;

	while (en->n_disks < LIMIT_MIGRATION_DISKS && next_disk_to_migrate(en, &i))
		en->n_disks++;
}

static void on_disk_migration_qmp_reply(struct engine *en, int rc, json_t *ret, const struct err *err)
{
	if (rc < 0)
		engine__fail_migration(en, "a disk cannot be copied: %s", err->text);
}

static json_t *qmp_args_with_disk_name(const char *key, const char *prefix, const char *vdev)
{
	json_t *args = json_object();

	json_object_set_new(args, key, json_sprintf("%s%s", prefix, vdev));
	return args;
}

/* Names the block node that the guest uses. */
static json_t *disk_block_node_arg(const char *key, const char *vdev)
{
	return qmp_args_with_disk_name(key, is_nvram_pseudo_disk(vdev) ? "" : DISK, vdev);
}

/* ---- destination ---- */

void engine_disks__export_over_nbd(struct engine *en, engine_reply_cb fn)
{
	struct sockaddr_un address;
	struct err err = {0};
	const char *vdev;

	if (en->n_disks && engine_stream__socket_address(en, SOCKET_NAME, &address, &err) < 0) {
		engine__fail_migration(en, "%s", err.text);
		return;
	}
	if (en->n_disks)
		engine__send_qmp(
			en, "nbd-server-start",
			json_pack("{s:{s:s, s:{s:s}}}", "addr", "type", "unix", "data", "path", address.sun_path),
			on_disk_migration_qmp_reply);
	for (size_t i = 0; (vdev = next_disk_to_migrate(en, &i));) {
		json_t *args = disk_block_node_arg("node-name", vdev);

		json_object_update_new(args, json_pack("{s:s, s:s, s:s, s:b}", "id", vdev, "type", "nbd", "name", vdev,
						       "writable", 1));
		engine__send_qmp(en, "block-export-add", args, on_disk_migration_qmp_reply);
	}
	/* QEMU answers in the order of the requests. */
	engine__send_qmp(en, "query-status", NULL, fn);
}

int engine_disks__connect_nbd(struct engine *en, struct err *err)
{
	struct sockaddr_un address;
	int rc = en->n_disks ? engine_stream__socket_address(en, SOCKET_NAME, &address, err) : 0;

	for (unsigned i = 0; rc == 0 && i < en->n_disks; i++) {
		int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

		if (fd >= 0 && connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0) {
			rc = engine_stream__open_data_channel(&en->channels[LIMIT_MIGRATION_CHANNELS + i], fd, err);
			continue;
		}
		rc = err_set(err, errno, "QEMU does not export its disks: %s", strerror(errno));
		if (fd >= 0)
			close(fd);
	}
	if (en->n_disks)
		unlink(address.sun_path); /* no other client may connect */
	return rc;
}

/* Not earlier: QEMU's main loop waits for the first bytes of each multifd channel that it has accepted, and serves no
 * export meanwhile. */
void engine_disks__on_mirrors_ready(struct engine *en)
{
	struct err err = {0};

	if (!en->n_disks || en->disks_alike)
		return;
	en->disks_alike = true;
	if (engine_stream__connect_to_qemu(en, &err) < 0)
		engine__fail_migration(en, "%s", err.text);
}

/* ---- source ---- */

/* QEMU opens one after the other. */
static void on_disk_mirror_connected(uv_poll_t *poll, int status, int events)
{
	struct engine *en = poll->data;
	int fd = engine_stream__accept_from_qemu(en, en->n_disks);
	struct err err = {0};

	if (fd < 0)
		return;
	if (engine_stream__open_data_channel(&en->channels[LIMIT_MIGRATION_CHANNELS + en->n_plugged++], fd, &err) < 0)
		engine__fail_migration(en, "%s", err.text);
}

/* The variables are too small for a share of the bandwidth. */
static json_int_t disk_mirror_speed_limit(const struct engine *en, const char *vdev)
{
	unsigned shares = en->n_disks - needs_uefi_vars_mirror(en);

	return is_nvram_pseudo_disk(vdev) || !shares ? 0 : (json_int_t)(en->goal->bandwidth_bytes_per_s / shares);
}

static void start_disk_mirror(struct engine *en, const char *vdev, const char *path)
{
	json_t *node = qmp_args_with_disk_name("node-name", ENGINE_DISK_JOB, vdev),
	       *job = qmp_args_with_disk_name("job-id", ENGINE_DISK_JOB, vdev);

	/* Removes the job of a previous engine that ended before it. */
	engine__send_qmp(en, "blockdev-del", qmp_args_with_disk_name("node-name", ENGINE_DISK_JOB, vdev), NULL);
	/* unmap: blocks that the guest has never written take no space there either. */
	json_object_update_new(node, json_pack("{s:s, s:s, s:s, s:{s:s, s:s}}", "driver", "nbd", "discard", "unmap",
					       "export", vdev, "server", "type", "unix", "path", path));
	engine__send_qmp(en, "blockdev-add", node, on_disk_migration_qmp_reply);
	json_object_update_new(job, disk_block_node_arg("device", vdev));
	json_object_update_new(job, qmp_args_with_disk_name("target", ENGINE_DISK_JOB, vdev));
	/* The filter's name tells which disk an error belongs to (domain_io.c). */
	json_object_set_new(job, "filter-node-name", json_sprintf(DISK "%s-copied", vdev));
	/* All of QEMU waits for a write to the flash chip, so that must not wait for the network. */
	json_object_update_new(job, json_pack("{s:s, s:s, s:I}", "sync", "full", "copy-mode",
					      is_nvram_pseudo_disk(vdev) ? "background" : "write-blocking", "speed",
					      disk_mirror_speed_limit(en, vdev)));
	json_object_update_new(job, json_pack("{s:s, s:s, s:b}", "on-source-error", "stop", "on-target-error", "stop",
					      "auto-dismiss", 0));
	engine__send_qmp(en, "blockdev-mirror", job, on_disk_migration_qmp_reply);
}

static void start_disk_mirrors(struct engine *en, int rc, json_t *status, const struct err *status_err)
{
	struct err err = {0};
	const char *vdev;

	on_disk_migration_qmp_reply(en, rc, status, status_err);
	if (en->state != ENGINE_MIRRORING || !engine__record_run_state(en, status))
		return;
	en->qemu_touched = true;
	if (engine_stream__listen_for_qemu(en, SOCKET_NAME, on_disk_mirror_connected, &err) < 0) {
		engine__fail_migration(en, "%s", err.text);
		return;
	}
	for (size_t i = 0; en->state == ENGINE_MIRRORING && (vdev = next_disk_to_migrate(en, &i));)
		start_disk_mirror(en, vdev, en->listen_path);
	engine__report_migration(en);
}

void engine_disks__begin_mirrors(struct engine *en)
{
	engine__send_qmp(en, "query-status", NULL, start_disk_mirrors);
}

static struct block_job *find_mirror_job(const struct engine *en, const char *vdev)
{
	_cleanup_free_ char *id = str_printf(ENGINE_DISK_JOB "%s", vdev);

	return block_jobs_find(qemu_process_get_block_jobs(en->qemu), id);
}

static void fail_disk_migration(struct engine *en, const char *vdev, const char *why)
{
	engine__fail_migration(en, "disk %s cannot be copied to host '%s': %s", vdev, en->goal->peer_host, why);
}

void engine_disks__end_mirrors(struct engine *en)
{
	const char *vdev;

	en->disks_end = true;
	for (size_t i = 0; (vdev = next_disk_to_migrate(en, &i));) {
		struct block_job *job = find_mirror_job(en, vdev);

		if (!job || block_job_finish_mirror(qemu_process_get_block_jobs(en->qemu), job) < 0)
			fail_disk_migration(en, vdev, "its job cannot be finished");
	}
}

void engine_disks__set_mirror_speed(struct engine *en)
{
	const char *vdev;

	for (size_t i = 0; (vdev = next_disk_to_migrate(en, &i));) {
		json_t *args = qmp_args_with_disk_name("device", ENGINE_DISK_JOB, vdev);

		json_object_set_new(args, "speed", json_integer(disk_mirror_speed_limit(en, vdev)));
		engine__send_qmp(en, "block-job-set-speed", args, NULL);
	}
}

void engine_disks__poll_mirrors(struct engine *en)
{
	uint64_t all = 0, done = 0;
	const char *vdev;

	if (en->state != ENGINE_MIRRORING)
		return;
	block_jobs_poll(qemu_process_get_block_jobs(en->qemu), uv_now(en->loop), POLL_MS);
	for (size_t i = 0; (vdev = next_disk_to_migrate(en, &i));) {
		const struct block_job *job = find_mirror_job(en, vdev);

		all += job ? job->total_bytes : 0;
		done += job ? job->done_bytes : 0;
	}
	en->progress.total_bytes = all;
	en->progress.remaining_bytes = all - done;
	engine__set_progress_message(en, "its disks are copied first: %" PRIu64 " of %" PRIu64 " MiB", done >> 20,
				     all >> 20);
}

/* Returns why the job cannot complete, or NULL. */
static const char *mirror_job_error(const struct engine *en, const struct block_job *job)
{
	if (job->error && !job->finish_refused && job->state < BLOCK_JOB_ENDING)
		return job->read_failed ? "it cannot be read here"
					: "the connection is lost, or the pool there is full or has failed";
	return !job->error && job->state == BLOCK_JOB_CONCLUDED && !en->disks_end ? "the job was cancelled"
										  : job->error;
}

/* Returns whether all jobs are in this state. Fails the migration if one has failed. */
static bool all_mirror_jobs_in_state(struct engine *en, enum block_job_state state)
{
	const char *vdev;
	bool all = true;

	for (size_t i = 0; (vdev = next_disk_to_migrate(en, &i));) {
		const struct block_job *job = find_mirror_job(en, vdev);

		if (job && mirror_job_error(en, job)) {
			fail_disk_migration(en, vdev, mirror_job_error(en, job));
			return false;
		}
		all &= job && job->state == state;
	}
	return all;
}

bool engine_disks__advance_mirrors(struct engine *en)
{
	Gantry__MigrationDisksCopied copied = GANTRY__MIGRATION_DISKS_COPIED__INIT;
	const char *vdev;

	if (!en->n_disks || en->state < ENGINE_MIRRORING || en->state > ENGINE_COPYING ||
	    !all_mirror_jobs_in_state(en, en->disks_end ? BLOCK_JOB_CONCLUDED : BLOCK_JOB_READY))
		return false;
	if (en->state == ENGINE_MIRRORING) {
		engine__send_to_peer_host(en, GANTRY__MIGRATION_MESSAGE__BODY_DISKS_COPIED, &copied);
		engine_stream__close_listener(en);
		return true;
	}
	if (!en->disks_end)
		return false;
	for (size_t i = 0; (vdev = next_disk_to_migrate(en, &i));) {
		block_job_dismiss(qemu_process_get_block_jobs(en->qemu), find_mirror_job(en, vdev));
		engine__send_qmp(en, "blockdev-del", qmp_args_with_disk_name("node-name", ENGINE_DISK_JOB, vdev), NULL);
	}
	return en->state == ENGINE_COPYING;
}
