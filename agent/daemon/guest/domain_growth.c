#include "agent/daemon/guest/domain_growth.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "agent/core/disk_growth.h"
#include "agent/daemon/domain/domain_call.h"
#include "agent/daemon/guest/domain_io.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/log.h"

#define LOOK_EVERY_MS 10000
#define FULL_AGAIN_MS 2000 /* somebody deletes a volume, or adds a disk to the pool */

struct growing_disk {
	struct growing_disk *next;
	char *vdev;
	struct disk_growth growth;
	uint64_t device_bytes; /* size before the current or last extension */
	uint64_t since_ms;     /* start of the extension in progress; 0: none */
	bool stuck;	       /* the guest is paused until there is room on the disk */
	bool full;	       /* the pool had no room */
};

struct growth {
	struct growing_disk *disks;
	uint64_t look_ms; /* when to check next */
};

DOMAIN_PART_DATA(struct growth, growth_of, domain_growth)

/* An extension refers to the domain by uuid, because the domain may be gone when the pool answers. */
struct extension {
	struct host *host;
	char *uuid, *vdev;
};

static struct growing_disk *growing(struct domain *d, const char *vdev)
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

static const Gantry__Disk *disk_of_node(const struct domain *d, const char *node)
{
	int i = domain_io_disk(d, node);

	return i < 0 ? NULL : d->spec->disks[i];
}

void domain_growth_look(struct domain *d)
{
	growth_of(d)->look_ms = 0;
	host_wake(d->host);
}

/* ---- an extension ---- */

static void await_room(struct domain *d, const Gantry__Disk *disk, bool full)
{
	_cleanup_free_ char *text =
		full ? domain_io_full_text(disk)
		     : str_printf("volume '%s/%s' (%s) has to grow", disk->pool, disk->volume, disk->vdev);

	domain_io_awaits_room(d, text);
}

static void extended(struct domain *d, struct growing_disk *g, const Gantry__Disk *disk)
{
	uint64_t now = host_now_ms(d->host), bytes = storage_disk_device_bytes(d->host->storage, disk);

	disk_growth_took(&g->growth, now - g->since_ms);
	g->full = false;
	/* The image has its largest possible size: nothing more is requested before the next check, which may find a
	 * snapshot. */
	if (bytes <= g->device_bytes)
		return;
	log_info("domain %s: volume '%s/%s' has %" PRIu64 " MiB now, after %" PRIu64 " ms", d->name, disk->pool,
		 disk->volume, bytes >> 20, now - g->since_ms);
	if (g->stuck)
		domain_io_room_made(d);
	g->stuck = false;
	domain_growth_look(d);
}

static void not_extended(struct domain *d, struct growing_disk *g, const Gantry__Disk *disk, int rc,
			 const struct err *err)
{
	if (!g->full)
		log_error("domain %s: volume '%s/%s' cannot grow: %s", d->name, disk->pool, disk->volume, err->text);
	g->full = rc == -ENOSPC;
	if (g->stuck)
		await_room(d, disk, g->full);
	if (g->stuck)
		growth_of(d)->look_ms = host_now_ms(d->host) + FULL_AGAIN_MS;
}

static void on_extended(void *data, int rc, const struct err *err)
{
	struct extension *e = data;
	struct domain *d = host_find_domain(e->host, e->uuid);
	_cleanup_free_ char *node = str_printf("disk-%s", e->vdev);
	const Gantry__Disk *disk = d ? disk_of_node(d, node) : NULL;
	struct growing_disk *g = disk ? growing(d, e->vdev) : NULL;

	if (g && g->since_ms != 0) {
		if (rc == 0)
			extended(d, g, disk);
		else
			not_extended(d, g, disk, rc, err);
		g->since_ms = 0;
	}
	free(e->uuid);
	free(e->vdev);
	free(e);
}

static void extend(struct domain *d, struct growing_disk *g, const Gantry__Disk *disk, uint64_t bytes)
{
	struct extension *e = mem_alloc(sizeof(*e));
	struct err err;
	int rc;

	*e = (struct extension){.host = d->host, .uuid = str_dup(d->uuid), .vdev = str_dup(g->vdev)};
	g->since_ms = host_now_ms(d->host);
	rc = storage_disk_make_room(d->host->storage, disk, bytes, g->stuck, on_extended, e, &err);
	if (rc < 0)
		on_extended(e, rc, &err);
}

/* ---- a check ---- */

static void look_at(struct domain *d, const Gantry__Disk *disk, uint64_t end_bytes)
{
	struct disk_room room = {.device_bytes = storage_disk_device_bytes(d->host->storage, disk)};
	struct growing_disk *g;
	struct disk_plan plan;

	if (room.device_bytes == 0)
		return;
	g = growing(d, disk->vdev);
	room.end_bytes = g->stuck ? room.device_bytes : end_bytes;
	room.scarce = g->full;
	plan = disk_growth_look(&g->growth, &room, host_now_ms(d->host));
	if (g->since_ms != 0)
		return;
	if (plan.grow_to != 0) {
		g->device_bytes = room.device_bytes;
		extend(d, g, disk, plan.grow_to);
		return;
	}
	domain_ask(d, "block-set-write-threshold",
		   json_pack("{s:s++, s:I}", "node-name", "disk-", disk->vdev, "-file", "write-threshold",
			     (json_int_t)plan.tell_at),
		   domain_minor_done);
}

static void on_stats(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	json_t *one;
	size_t i;

	if (rc < 0 || !domain_has_qemu(d))
		return;
	json_array_foreach (ret, i, one) {
		const Gantry__Disk *disk = disk_of_node(d, json_string_value(json_object_get(one, "node-name")));
		json_t *file = one, *below;

		/* The file is below the image, and that may be below the filter of a job. */
		while ((below = json_object_get(file, "parent")))
			file = below;
		file = json_object_get(file, "stats");
		if (disk)
			look_at(d, disk, (uint64_t)json_integer_value(json_object_get(file, "wr_highest_offset")));
	}
}

static bool grows(const struct domain *d)
{
	for (size_t i = 0; i < d->spec->n_disks; i++)
		if (storage_disk_device_bytes(d->host->storage, d->spec->disks[i]) != 0)
			return true;
	return false;
}

static void tend(struct domain *d)
{
	enum actual_state actual = d->life.actual;
	uint64_t now = host_now_ms(d->host);

	if (now < growth_of(d)->look_ms || !domain_qmp(d) ||
	    (actual != ACTUAL_RUNNING && actual != ACTUAL_PAUSED && actual != ACTUAL_OUTGOING &&
	     actual != ACTUAL_OUTGOING_HELD))
		return;
	growth_of(d)->look_ms = now + LOOK_EVERY_MS;
	if (grows(d))
		domain_ask(d, "query-blockstats", NULL, on_stats);
}

/* A guest that is paused for lack of space waits for an extension, and continues at once after it. */
static void on_error(struct domain *d, json_t *event_data)
{
	const Gantry__Disk *disk = disk_of_node(d, json_string_value(json_object_get(event_data, "node-name")));
	struct growing_disk *g;

	if (!disk || !json_is_true(json_object_get(event_data, "nospace")) ||
	    storage_disk_device_bytes(d->host->storage, disk) == 0)
		return;
	g = growing(d, disk->vdev);
	g->stuck = true;
	await_room(d, disk, g->full);
	domain_growth_look(d);
}

static void on_mark(struct domain *d, json_t *event_data)
{
	domain_growth_look(d);
}

static void forget(struct domain *d)
{
	struct growing_disk *next;

	for (struct growing_disk *g = growth_of(d)->disks; g; g = next) {
		next = g->next;
		free(g->vdev);
		free(g);
	}
}

const struct domain_part domain_growth_part = {
	.size = sizeof(struct growth),
	.events = (const struct qemu_event[]){{"BLOCK_IO_ERROR", on_error}, {"BLOCK_WRITE_THRESHOLD", on_mark}, {0}},
	.tend = tend,
	.forget = forget};
