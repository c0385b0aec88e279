#include "agent/daemon/guest/domain_growth.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "agent/core/disk_growth.h"
#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/domain/domain_call.h"
#include "agent/daemon/guest/domain_io.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/log.h"

#define POLL_MS 10000
#define FULL_AGAIN_MS 2000 /* somebody deletes a volume, or adds a disk to the pool */

struct growing_disk {
	struct growing_disk *next;
	char *vdev;
	struct disk_growth growth;
	uint64_t device_bytes; /* size before the current or last extension */
	uint64_t since_ms;     /* start of the extension in progress; 0: none */
	bool stuck;	       /* the guest is paused until there is space on the disk */
	bool full;	       /* the pool had no capacity */
	char *error;	       /* why the extension that it needs has failed */
};

struct growth {
	struct growing_disk *disks;
	uint64_t check_ms; /* when to check next */
};

DOMAIN_PART_DATA(struct growth, growth_of, domain_growth)

/* An extension refers to the domain by uuid, because the domain may be gone when the pool answers. */
struct extension {
	struct host *host;
	char *uuid, *vdev;
};

static struct growing_disk *get_thin_disk_growth_state(struct domain *d, const char *vdev)
{
	struct growth *growth = growth_of(d);
	struct growing_disk *g = growth->disks;

	while (g && strcmp(g->vdev, vdev) != 0)
		g = g->next;
	if (g)
		return g;
	g = mem_alloc(sizeof(*g));
	g->vdev = str_dup(vdev);
	g->next = growth->disks;
	growth->disks = g;
	return g;
}

static const Gantry__Disk *disk_of_block_node(const struct domain *d, const char *node)
{
	int i = domain_io_find_disk_by_block_node(d, node);

	return i < 0 ? NULL : d->spec->disks[i];
}

void domain_growth_recheck_thin_disks(struct domain *d)
{
	growth_of(d)->check_ms = 0;
	host_schedule_reconcile(d->host);
}

/* ---- an extension ---- */

static void wait_for_disk_space(struct domain *d, const Gantry__Disk *disk, bool full)
{
	_cleanup_free_ char *text = domain_io_disk_full_message(disk, !full);

	domain_io_wait_for_space(d, text);
}

static void on_disk_extend_succeeded(struct domain *d, struct growing_disk *g, const Gantry__Disk *disk)
{
	uint64_t now = host_now_ms(d->host), bytes = storage_disk_device_bytes(d->host->storage, disk);

	disk_growth_record_extend_time(&g->growth, now - g->since_ms);
	g->full = false;
	str_set(&g->error, NULL);
	/* The image has its largest possible size: nothing more is requested before the next check, which may find a
	 * snapshot. */
	if (bytes <= g->device_bytes)
		return;
	log_info("domain %s: volume '%s/%s' has %" PRIu64 " MiB now, after %" PRIu64 " ms", d->name, disk->pool,
		 disk->volume, bytes >> 20, now - g->since_ms);
	if (g->stuck)
		domain_io_allow_resume_now(d);
	g->stuck = false;
	domain_growth_recheck_thin_disks(d);
}

static void on_disk_extend_failed(struct domain *d, struct growing_disk *g, const Gantry__Disk *disk, int rc,
				  const struct err *err)
{
	free(g->error);
	g->error = str_printf("volume '%s/%s' cannot grow: %s", disk->pool, disk->volume, err->text);
	g->full = rc == -ENOSPC;
	if (g->stuck)
		wait_for_disk_space(d, disk, g->full);
	if (g->stuck)
		growth_of(d)->check_ms = host_now_ms(d->host) + FULL_AGAIN_MS;
}

static void on_disk_extend_done(void *data, int rc, const struct err *err)
{
	struct extension *e = data;
	struct domain *d = host_find_domain(e->host, e->uuid);
	_cleanup_free_ char *node = str_printf("disk-%s", e->vdev);
	const Gantry__Disk *disk = d ? disk_of_block_node(d, node) : NULL;
	struct growing_disk *g = disk ? get_thin_disk_growth_state(d, e->vdev) : NULL;

	if (g && g->since_ms != 0) {
		if (rc == 0)
			on_disk_extend_succeeded(d, g, disk);
		else
			on_disk_extend_failed(d, g, disk, rc, err);
		g->since_ms = 0;
	}
	free(e->uuid);
	free(e->vdev);
	free(e);
}

static void extend_thin_disk(struct domain *d, struct growing_disk *g, const Gantry__Disk *disk, uint64_t bytes)
{
	struct extension *e = mem_alloc(sizeof(*e));
	struct err err;
	int rc;

	*e = (struct extension){.host = d->host, .uuid = str_dup(d->uuid), .vdev = str_dup(g->vdev)};
	g->since_ms = host_now_ms(d->host);
	rc = storage_disk_extend_device(d->host->storage, disk, bytes, g->stuck, on_disk_extend_done, e, &err);
	if (rc < 0)
		on_disk_extend_done(e, rc, &err);
}

/* ---- a check ---- */

static void extend_thin_disk_if_needed(struct domain *d, const Gantry__Disk *disk, uint64_t end_bytes)
{
	struct disk_capacity capacity = {.device_bytes = storage_disk_device_bytes(d->host->storage, disk)};
	struct growing_disk *g;
	struct disk_plan plan;

	if (capacity.device_bytes == 0)
		return;
	g = get_thin_disk_growth_state(d, disk->vdev);
	capacity.end_bytes = g->stuck ? capacity.device_bytes : end_bytes;
	capacity.scarce = g->full;
	plan = disk_growth_plan_extension(&g->growth, &capacity, host_now_ms(d->host));
	if (g->since_ms != 0)
		return;
	if (plan.grow_to != 0) {
		g->device_bytes = capacity.device_bytes;
		extend_thin_disk(d, g, disk, plan.grow_to);
		return;
	}
	str_set(&g->error, NULL);
	domain_qmp_execute(d, "block-set-write-threshold",
			   json_pack("{s:s++, s:I}", "node-name", "disk-", disk->vdev, "-file", "write-threshold",
				     (json_int_t)plan.report_at),
			   domain_log_qmp_failure);
}

static void on_disk_growth_blockstats(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	json_t *one;
	size_t i;

	if (rc < 0 || !domain_has_qemu(d))
		return;
	json_array_foreach (ret, i, one) {
		const Gantry__Disk *disk = disk_of_block_node(d, json_string_value(json_object_get(one, "node-name")));
		json_t *file = one, *below;

		/* The file is below the image, and that may be below the filter of a job. */
		while ((below = json_object_get(file, "parent")))
			file = below;
		file = json_object_get(file, "stats");
		if (disk)
			extend_thin_disk_if_needed(
				d, disk, (uint64_t)json_integer_value(json_object_get(file, "wr_highest_offset")));
	}
}

static bool has_growable_disks(const struct domain *d)
{
	for (size_t i = 0; i < d->spec->n_disks; i++)
		if (storage_disk_device_bytes(d->host->storage, d->spec->disks[i]) != 0)
			return true;
	return false;
}

/* A disk that was detached, or has moved to another kind of pool, does not count. */
static const char *find_growth_error(const struct domain *d)
{
	for (const struct growing_disk *g = growth_of(d)->disks; g; g = g->next)
		for (size_t i = 0; g->error && i < d->spec->n_disks; i++)
			if (strcmp(d->spec->disks[i]->vdev, g->vdev) == 0 &&
			    storage_disk_device_bytes(d->host->storage, d->spec->disks[i]) != 0)
				return g->error;
	return NULL;
}

static void reconcile_disk_growth(struct domain *d)
{
	enum actual_state actual = d->life.actual;
	uint64_t now = host_now_ms(d->host);

	if (now < growth_of(d)->check_ms || !domain_qmp(d) ||
	    (actual != ACTUAL_RUNNING && actual != ACTUAL_PAUSED && actual != ACTUAL_OUTGOING &&
	     actual != ACTUAL_OUTGOING_HELD))
		return;
	growth_of(d)->check_ms = now + POLL_MS;
	domain_condition_set(d, CONDITION(DOMAIN_DISK_GROWTH_FAILING), find_growth_error(d));
	if (has_growable_disks(d))
		domain_qmp_execute(d, "query-blockstats", NULL, on_disk_growth_blockstats);
}

/* A guest that is paused for lack of space waits for an extension, and continues at once after it. */
static void grow_disk_on_io_error(struct domain *d, json_t *event_data)
{
	const Gantry__Disk *disk = disk_of_block_node(d, json_string_value(json_object_get(event_data, "node-name")));
	struct growing_disk *g;

	if (!disk || !json_is_true(json_object_get(event_data, "nospace")) ||
	    storage_disk_device_bytes(d->host->storage, disk) == 0)
		return;
	g = get_thin_disk_growth_state(d, disk->vdev);
	g->stuck = true;
	wait_for_disk_space(d, disk, g->full);
	domain_growth_recheck_thin_disks(d);
}

static void on_block_write_threshold(struct domain *d, json_t *event_data)
{
	domain_growth_recheck_thin_disks(d);
}

static void clear_disk_growth_state(struct domain *d)
{
	struct growing_disk *next;

	for (struct growing_disk *g = growth_of(d)->disks; g; g = next) {
		next = g->next;
		free(g->vdev);
		free(g->error);
		free(g);
	}
}

const struct domain_part domain_growth_part = {
	.size = sizeof(struct growth),
	.events = (const struct qemu_event[]){{"BLOCK_IO_ERROR", grow_disk_on_io_error},
					      {"BLOCK_WRITE_THRESHOLD", on_block_write_threshold},
					      {0}},
	.reconcile = reconcile_disk_growth,
	.forget = clear_disk_growth_state};
