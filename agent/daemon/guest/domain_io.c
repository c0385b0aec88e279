#include "agent/daemon/guest/domain_io.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/log.h"

#define IO_AGAIN_MS 10000
#define IO_NO_SPACE_RETRY_MS 3000 /* somebody frees space, and no event tells */
#define IO_STEADY_MS 1000

struct io {
	char *error; /* NULL: none */
	Gantry__StallCause cause;
	int disk;		      /* index in the spec; -1: not known */
	uint64_t again_ms, steady_ms; /* when it may be resumed, when it counts as running again */
};

DOMAIN_PART_DATA(struct io, io_of, domain_io)

const char *domain_io_error_message(const struct domain *d)
{
	return io_of(d)->error;
}

static void record_disk_io_error(struct domain *d, int disk, Gantry__StallCause cause, const char *text)
{
	struct io *io = io_of(d);

	if (!io->error || strcmp(io->error, text) != 0)
		log_error("domain %s is paused: %s", d->name, text);
	str_set(&io->error, text);
	io->disk = disk;
	io->cause = cause;
	io->again_ms = host_now_ms(d->host) + IO_AGAIN_MS;
	io->steady_ms = 0;
	host_schedule_reconcile(d->host);
}

static bool is_block_node_of_disk(const char *node, const char *vdev)
{
	size_t len = strlen(vdev);

	/* With its end: the disk's file, or the filter of a job. */
	return strncmp(node, "disk-", 5) == 0 && strncmp(node + 5, vdev, len) == 0 &&
	       (node[5 + len] == '\0' || node[5 + len] == '-');
}

int domain_io_find_disk_by_block_node(const struct domain *d, const char *node)
{
	for (size_t i = 0; node && d->spec && i < d->spec->n_disks; i++)
		if (is_block_node_of_disk(node, d->spec->disks[i]->vdev))
			return (int)i;
	return -1;
}

char *domain_io_disk_full_message(const Gantry__Disk *disk, bool can_grow)
{
	if (can_grow)
		return str_printf("volume '%s/%s' (%s) has to grow", disk->pool, disk->volume, disk->vdev);
	return disk->pool[0] != '\0'
		       ? str_printf("pool '%s' is full, and volume '%s/%s' (%s) needs space: delete volumes there or "
				    "enlarge the pool; the guest then continues by itself",
				    disk->pool, disk->pool, disk->volume, disk->vdev)
		       : str_printf("no space left for disk %s (%s): free some; the guest then continues by itself",
				    disk->path, disk->vdev);
}

static void on_block_io_error(struct domain *d, json_t *event_data)
{
	const char *node = json_string_value(json_object_get(event_data, "node-name"));
	const char *action = json_string_value(json_object_get(event_data, "action"));
	const char *operation = json_string_value(json_object_get(event_data, "operation"));
	const char *reason = json_string_value(json_object_get(event_data, "reason"));
	_cleanup_free_ char *text = NULL;
	int disk = domain_io_find_disk_by_block_node(d, node);

	if (!action || strcmp(action, "stop") != 0)
		return;
	if (disk < 0) {
		domain_io_record_missed_error(d);
		return;
	}
	const Gantry__Disk *on = d->spec->disks[disk];
	if (json_is_true(json_object_get(event_data, "nospace"))) {
		text = domain_io_disk_full_message(on, storage_disk_device_bytes(d->host->storage, on) != 0);
		record_disk_io_error(d, disk, STALL(NO_SPACE), text);
		io_of(d)->again_ms = host_now_ms(d->host) + IO_NO_SPACE_RETRY_MS;
		return;
	}
	text = str_printf("storage error: %s of %s %s%s%s (%s): %s", operation ? operation : "use",
			  on->pool[0] != '\0' ? "volume" : "disk", on->pool[0] != '\0' ? on->pool : on->path,
			  on->pool[0] != '\0' ? "/" : "", on->pool[0] != '\0' ? on->volume : "", on->vdev,
			  reason ? reason : "no reason given");
	record_disk_io_error(d, disk, STALL(STORAGE_ERROR), text);
}

void domain_io_record_missed_error(struct domain *d)
{
	if (!domain_io_error_message(d))
		record_disk_io_error(d, -1, STALL(STORAGE_ERROR), "storage error on an unknown disk");
}

static bool is_pool_healthy(const struct domain *d, const char *pool)
{
	Gantry__PoolReport *const *pools;
	size_t n = storage_pool_reports(d->host->storage, &pools);

	for (size_t i = 0; i < n; i++)
		if (strcmp(pools[i]->name, pool) == 0)
			return pools[i]->ok;
	return pool[0] == '\0';
}

static bool is_storage_healthy(const struct domain *d)
{
	int disk = io_of(d)->disk;

	for (size_t i = 0; i < d->spec->n_disks; i++)
		if ((disk < 0 || (size_t)disk == i) && !is_pool_healthy(d, d->spec->disks[i]->pool))
			return false;
	return true;
}

bool domain_io_error_allows_resume(struct domain *d)
{
	struct io *io = io_of(d);

	if (!io->error)
		return true;
	if (!is_storage_healthy(d)) {
		io->again_ms = 0;
		return false;
	}
	return host_now_ms(d->host) >= io->again_ms;
}

void domain_io_wait_for_space(struct domain *d, const char *text)
{
	if (!domain_io_error_message(d))
		return;
	record_disk_io_error(d, io_of(d)->disk, STALL(NO_SPACE), text);
	io_of(d)->again_ms = UINT64_MAX;
}

void domain_io_allow_resume_now(struct domain *d)
{
	io_of(d)->again_ms = 0;
	host_schedule_reconcile(d->host);
}

void domain_io_on_guest_resumed(struct domain *d)
{
	struct io *io = io_of(d);

	if (!io->error)
		return;
	io->again_ms = host_now_ms(d->host) + IO_AGAIN_MS;
	io->steady_ms = host_now_ms(d->host) + IO_STEADY_MS;
}

static void clear_io_error_state(struct domain *d)
{
	struct io *io = io_of(d);

	free(io->error);
	*io = (struct io){0};
}

/* Forgets an error that is over. */
static void reconcile_disk_io_error(struct domain *d)
{
	struct io *io = io_of(d);

	if (!io->error || d->life.actual != ACTUAL_RUNNING)
		return;
	/* A user, or the end of a migration, has resumed the guest. */
	if (io->steady_ms == 0)
		domain_io_on_guest_resumed(d);
	if (host_now_ms(d->host) < io->steady_ms)
		return;
	log_notice("domain %s: its storage answers again, the guest continues", d->name);
	clear_io_error_state(d);
}

static Gantry__StallCause io_stall_cause(const struct domain *d)
{
	return io_of(d)->cause;
}

const struct domain_part domain_io_part = {
	.size = sizeof(struct io),
	.events = (const struct qemu_event[]){{"BLOCK_IO_ERROR", on_block_io_error}, {0}},
	.reconcile = reconcile_disk_io_error,
	.reason = domain_io_error_message,
	.stall_cause = io_stall_cause,
	.forget = clear_io_error_state,
};
