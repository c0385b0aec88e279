#include "hypervisor/qemu/qemu_backup.h"

#include <inttypes.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "proto/model.pb-c.h"
#include "lib/cluster/derived.h"

/* Names of nodes. domain_io.c finds the disk of an I/O error by the name of the filter. */
#define DISK "disk-"
#define FILTER "-backup" /* disk-xvda-backup */
#define SCRATCH "scratch-"
#define BACKUP_PREFIX "backup-" /* also the ID of the export, and how the names of bitmaps begin */

#define FDSET_FIRST 2000000 /* above those of qemu_plug.c */
/* What one bit of a bitmap stands for: two chunks of a repository. Bits are costly in a migration
 * (engine_converge.c). */
#define BITMAP_GRANULARITY (2 << 20)

/* The name of a bitmap: backup-REPOSITORY-TIME_MS-SIZE. The size is that of the disk: after a resize nobody knows which
 * blocks of the new part were written. */
struct bitmap {
	const char *name;
	size_t repository_len; /* with MOMENT */
	uint64_t time_ms, size;
};

static void add_qmp_command(json_t *list, const char *command, json_t *args)
{
	json_t *one = json_pack("{s:s}", "execute", command);

	if (args)
		json_object_set_new(one, "arguments", args);
	json_array_append_new(list, one);
}

static json_t *qmp_arg_with_disk_name(const char *key, const char *before, const Gantry__Disk *disk, const char *after)
{
	return json_pack("{s:s++}", key, before, disk->vdev, after);
}

static json_t *find_qemu_block_node(json_t *nodes, const char *before, const Gantry__Disk *disk, const char *after)
{
	_cleanup_free_ char *name = str_printf("%s%s%s", before, disk->vdev, after);
	json_t *node;
	size_t i;

	json_array_foreach (nodes, i, node) {
		const char *its = json_string_value(json_object_get(node, "node-name"));
		if (its && strcmp(its, name) == 0)
			return node;
	}
	return NULL;
}

/* ---- bitmaps ---- */

static bool parse_bitmap_name_number(const char *name, const char **end, uint64_t *ret)
{
	const char *digits = *end;

	while (digits > name && digits[-1] >= '0' && digits[-1] <= '9')
		digits--;
	if (digits <= name || digits[-1] != '-')
		return false;
	*end = digits - 1;
	return str_parse_number(&digits, ret);
}

static bool parse_dirty_bitmap_name(json_t *bitmap, struct bitmap *ret)
{
	const char *name = json_string_value(json_object_get(bitmap, "name")), *end;

	if (!name || strncmp(name, BACKUP_PREFIX, strlen(BACKUP_PREFIX)) != 0)
		return false;
	end = name + strlen(name);
	ret->name = name;
	if (!parse_bitmap_name_number(name, &end, &ret->size) || !parse_bitmap_name_number(name, &end, &ret->time_ms))
		return false;
	ret->repository_len = (size_t)(end - name);
	return true;
}

static bool is_bitmap_of_repo(const struct bitmap *b, const char *repository)
{
	return b->repository_len == strlen(BACKUP_PREFIX) + strlen(repository) &&
	       strncmp(b->name + strlen(BACKUP_PREFIX), repository, strlen(repository)) == 0;
}

static json_t *dirty_bitmaps_of_disk(json_t *nodes, const Gantry__Disk *disk)
{
	return json_object_get(find_qemu_block_node(nodes, DISK, disk, ""), "dirty-bitmaps");
}

uint64_t qemu_backup_disk_size(const Gantry__DomainSpec *spec, size_t i, json_t *nodes)
{
	json_t *image = json_object_get(find_qemu_block_node(nodes, DISK, spec->disks[i], ""), "image");

	return (uint64_t)json_integer_value(json_object_get(image, "virtual-size"));
}

static uint64_t bitmap_bits_of_node(json_t *node)
{
	json_t *size = json_object_get(json_object_get(node, "image"), "virtual-size"), *one;
	uint64_t bits = 0;
	size_t i;

	json_array_foreach (json_object_get(node, "dirty-bitmaps"), i, one) {
		uint64_t each = (uint64_t)json_integer_value(json_object_get(one, "granularity"));
		if (json_object_get(one, "name") && each > 0)
			bits += (uint64_t)json_integer_value(size) / each + 1;
	}
	return bits;
}

uint64_t qemu_backup_total_bitmap_bits(json_t *nodes)
{
	uint64_t sum = 0;

	for (size_t i = 0; i < json_array_size(nodes); i++)
		sum += bitmap_bits_of_node(json_array_get(nodes, i));
	return sum;
}

size_t qemu_backup_count_nodes_with_bitmaps(json_t *nodes)
{
	size_t sum = 0;

	for (size_t i = 0; i < json_array_size(nodes); i++)
		sum += bitmap_bits_of_node(json_array_get(nodes, i)) > 0;
	return sum;
}

uint64_t qemu_backup_bitmap_start_time(const Gantry__DomainSpec *spec, const char *repository, json_t *nodes)
{
	uint64_t newest = 0;
	struct bitmap b;
	json_t *one;
	size_t k;

	for (size_t i = 0; i < spec->n_disks; i++)
		json_array_foreach (dirty_bitmaps_of_disk(nodes, spec->disks[i]), k, one)
			if (parse_dirty_bitmap_name(one, &b) && is_bitmap_of_repo(&b, repository) && b.time_ms > newest)
				newest = b.time_ms;
	return newest;
}

char *qemu_backup_find_base_bitmap(const Gantry__DomainSpec *spec, size_t i, const char *repository, uint64_t base_ms,
				   json_t *nodes)
{
	struct bitmap b;
	json_t *one;
	size_t k;

	json_array_foreach (dirty_bitmaps_of_disk(nodes, spec->disks[i]), k, one)
		if (parse_dirty_bitmap_name(one, &b) && is_bitmap_of_repo(&b, repository) && b.time_ms == base_ms &&
		    b.size == qemu_backup_disk_size(spec, i, nodes))
			return str_dup(b.name);
	return NULL;
}

/* ---- a run ---- */

int qemu_backup_scratch_fdset_id(size_t i)
{
	return FDSET_FIRST + (int)i;
}

json_t *qemu_backup_cbw_filter_commands(const Gantry__DomainSpec *spec, size_t i)
{
	const Gantry__Disk *disk = spec->disks[i];
	json_t *list = json_array(), *scratch = qmp_arg_with_disk_name("node-name", SCRATCH, disk, ""),
	       *filter = qmp_arg_with_disk_name("node-name", DISK, disk, FILTER);

	/* Nothing of it is needed after a power failure. */
	json_object_update_new(scratch, json_pack("{s:s, s:o, s:s, s:{s:b}}", "driver", "file", "filename",
						  json_sprintf("/dev/fdset/%d", qemu_backup_scratch_fdset_id(i)),
						  "discard", "unmap", "cache", "no-flush", 1));
	add_qmp_command(list, "blockdev-add", scratch);
	add_qmp_command(list, "remove-fd", json_pack("{s:i}", "fdset-id", qemu_backup_scratch_fdset_id(i)));
	/* unmap: what the guest discards is discarded, and copied before. */
	json_object_update_new(filter, qmp_arg_with_disk_name("file", DISK, disk, ""));
	json_object_update_new(filter, qmp_arg_with_disk_name("target", SCRATCH, disk, ""));
	json_object_update_new(filter, json_pack("{s:s, s:s, s:b, s:s, s:i}", "driver", "copy-before-write", "discard",
						 disk->discard ? "unmap" : "ignore", "read-only", disk->readonly,
						 "on-cbw-error", "break-snapshot", "cbw-timeout", QEMU_BACKUP_WAIT_S));
	add_qmp_command(list, "blockdev-add", filter);
	return list;
}

static json_t *qom_set_drive_args(const Gantry__Disk *disk, const char *after)
{
	json_t *args = qmp_arg_with_disk_name("path", "/machine/peripheral/vdev-", disk, "");

	json_object_set_new(args, "property", json_string("drive"));
	json_object_update_new(args, qmp_arg_with_disk_name("value", DISK, disk, after));
	return args;
}

static void add_qmp_transaction_action(json_t *actions, const char *type, json_t *data)
{
	json_array_append_new(actions, json_pack("{s:s, s:o}", "type", type, "data", data));
}

static json_t *dirty_bitmap_qmp_args(const Gantry__Disk *disk, const char *key, const char *name)
{
	json_t *data = qmp_arg_with_disk_name("node", DISK, disk, "");

	json_object_set_new(data, key, json_string(name));
	return data;
}

json_t *qemu_backup_point_in_time_commands(const Gantry__DomainSpec *spec, const struct qemu_backup *now, bool runs,
					   json_t *nodes)
{
	json_t *list = json_array(), *actions = json_array(), *one;
	struct bitmap b;
	size_t k;

	if (runs)
		add_qmp_command(list, "stop", NULL);
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Disk *disk = spec->disks[i];
		if (!derived_is_disk_backed_up(disk))
			continue;
		_cleanup_free_ char *name = str_printf(BACKUP_PREFIX "%s-%" PRIu64 "-%" PRIu64, now->repository,
						       now->time_ms, qemu_backup_disk_size(spec, i, nodes));
		add_qmp_command(list, "qom-set", qom_set_drive_args(disk, FILTER));
		json_t *bitmap = dirty_bitmap_qmp_args(disk, "name", name);
		json_object_set_new(bitmap, "granularity", json_integer(BITMAP_GRANULARITY));
		add_qmp_transaction_action(actions, "block-dirty-bitmap-add", bitmap);
		json_array_foreach (dirty_bitmaps_of_disk(nodes, disk), k, one)
			if (parse_dirty_bitmap_name(one, &b) && is_bitmap_of_repo(&b, now->repository))
				add_qmp_transaction_action(actions, "block-dirty-bitmap-disable",
							   dirty_bitmap_qmp_args(disk, "name", b.name));
	}
	add_qmp_command(list, "transaction", json_pack("{s:o}", "actions", actions));
	if (runs)
		add_qmp_command(list, "cont", NULL);
	return list;
}

json_t *qemu_backup_nbd_server_commands(void)
{
	json_t *list = json_array();

	add_qmp_command(list, "nbd-server-start",
			json_pack("{s:{s:s, s:{s:s}}}", "addr", "type", "fd", "data", "str", QEMU_BACKUP_SOCKET));
	return list;
}

json_t *qemu_backup_nbd_export_commands(const Gantry__DomainSpec *spec, size_t i, const char *base)
{
	const Gantry__Disk *disk = spec->disks[i];
	json_t *list = json_array(), *node = qmp_arg_with_disk_name("node-name", BACKUP_PREFIX, disk, ""),
	       *export = qmp_arg_with_disk_name("node-name", BACKUP_PREFIX, disk, "");

	json_object_set_new(node, "driver", json_string("snapshot-access"));
	json_object_update_new(node, qmp_arg_with_disk_name("file", DISK, disk, FILTER));
	add_qmp_command(list, "blockdev-add", node);
	json_object_update_new(export, qmp_arg_with_disk_name("id", BACKUP_PREFIX, disk, ""));
	json_object_update_new(export, json_pack("{s:s, s:s}", "type", "nbd", "name", disk->vdev));
	if (base)
		json_object_set_new(export, "bitmaps", json_pack("[o]", dirty_bitmap_qmp_args(disk, "name", base)));
	add_qmp_command(list, "block-export-add", export);
	return list;
}

uint64_t qemu_backup_guest_io_count(json_t *devices)
{
	static const char *const kinds[] = {"rd_operations", "wr_operations", "flush_operations"};
	uint64_t sum = 0;
	json_t *one;
	size_t i;

	json_array_foreach (devices, i, one)
		for (size_t k = 0; k < sizeof(kinds) / sizeof(*kinds); k++)
			sum += (uint64_t)json_integer_value(json_object_get(json_object_get(one, "stats"), kinds[k]));
	return sum;
}

/* ---- the end of a run ---- */

/* A repository has one bitmap of the disk, but during a run two. */
static void add_bitmap_commit_or_rollback(const Gantry__Disk *disk, json_t *nodes, const struct qemu_backup *run,
					  bool good, json_t *list)
{
	json_t *bitmaps = dirty_bitmaps_of_disk(nodes, disk), *one, *other;
	struct bitmap new, old;
	size_t i, k;

	json_array_foreach (bitmaps, i, one) {
		bool alone = true;
		if (!parse_dirty_bitmap_name(one, &new))
			continue;
		json_array_foreach (bitmaps, k, other) {
			if (!parse_dirty_bitmap_name(other, &old) || old.repository_len != new.repository_len ||
			    strncmp(old.name, new.name, new.repository_len) != 0 || i == k)
				continue;
			alone = false;
			if (old.time_ms >= new.time_ms)
				continue;
			if (good) {
				add_qmp_command(list, "block-dirty-bitmap-remove",
						dirty_bitmap_qmp_args(disk, "name", old.name));
				continue;
			}
			/* It records again before it gets what was recorded meanwhile. */
			json_t *actions = json_array(), *merge = dirty_bitmap_qmp_args(disk, "target", old.name);
			json_object_set_new(merge, "bitmaps", json_pack("[s]", new.name));
			add_qmp_transaction_action(actions, "block-dirty-bitmap-enable",
						   dirty_bitmap_qmp_args(disk, "name", old.name));
			add_qmp_transaction_action(actions, "block-dirty-bitmap-merge", merge);
			add_qmp_transaction_action(actions, "block-dirty-bitmap-remove",
						   dirty_bitmap_qmp_args(disk, "name", new.name));
			add_qmp_command(list, "transaction", json_pack("{s:o}", "actions", actions));
		}
		if (alone && !good && run && is_bitmap_of_repo(&new, run->repository) && new.time_ms == run->time_ms)
			add_qmp_command(list, "block-dirty-bitmap-remove",
					dirty_bitmap_qmp_args(disk, "name", new.name));
	}
}

/* Whether the guest's device uses the filter. */
static bool is_backup_filter_attached(json_t *devices, const Gantry__Disk *disk)
{
	return find_qemu_block_node(devices, DISK, disk, FILTER) != NULL;
}

json_t *qemu_backup_cleanup_commands(const Gantry__DomainSpec *spec, json_t *nodes, json_t *devices,
				     const struct qemu_backup *run, bool good, bool clients)
{
	json_t *list = json_array();
	bool filters = false;

	for (size_t i = 0; i < spec->n_disks; i++) {
		json_t *args = qmp_arg_with_disk_name("id", BACKUP_PREFIX, spec->disks[i], "");
		json_object_set_new(args, "mode", json_string("hard"));
		if (find_qemu_block_node(nodes, BACKUP_PREFIX, spec->disks[i], ""))
			add_qmp_command(list, "block-export-del", args);
		else
			json_decref(args);
		filters |= find_qemu_block_node(nodes, DISK, spec->disks[i], FILTER) != NULL;
	}
	if (clients)
		return list;
	/* Nobody else has an NBD server while there is a filter. */
	if (filters)
		add_qmp_command(list, "nbd-server-stop", NULL);
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Disk *disk = spec->disks[i];
		if (find_qemu_block_node(nodes, DISK, disk, FILTER)) {
			add_qmp_command(list, "blockdev-del",
					qmp_arg_with_disk_name("node-name", BACKUP_PREFIX, disk, ""));
			/* Only a device that still has the filter gets its node back. */
			if (is_backup_filter_attached(devices, disk))
				add_qmp_command(list, "qom-set", qom_set_drive_args(disk, ""));
			add_qmp_command(list, "blockdev-del", qmp_arg_with_disk_name("node-name", DISK, disk, FILTER));
		}
		if (find_qemu_block_node(nodes, SCRATCH, disk, ""))
			add_qmp_command(list, "blockdev-del", qmp_arg_with_disk_name("node-name", SCRATCH, disk, ""));
		add_bitmap_commit_or_rollback(disk, nodes, run, good, list);
	}
	return list;
}

json_t *qemu_backup_remove_bitmaps_commands(const Gantry__DomainSpec *spec, json_t *nodes)
{
	json_t *list = json_array(), *one;
	struct bitmap b;
	size_t k;

	for (size_t i = 0; i < spec->n_disks; i++)
		json_array_foreach (dirty_bitmaps_of_disk(nodes, spec->disks[i]), k, one)
			if (parse_dirty_bitmap_name(one, &b))
				add_qmp_command(list, "block-dirty-bitmap-remove",
						dirty_bitmap_qmp_args(spec->disks[i], "name", b.name));
	return list;
}
