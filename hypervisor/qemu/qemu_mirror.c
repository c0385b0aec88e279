#include "hypervisor/qemu/qemu_mirror.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "hypervisor/qemu/qemu_args_internal.h"

#define DISK "disk-"
#define COPY "copy-"
#define NULL_NODE "none-"

static json_t *qmp_arg_with_disk_name(const char *key, const char *prefix, const Gantry__Disk *disk, const char *suffix)
{
	_cleanup_free_ char *name = str_printf("%s%s%s", prefix, disk->vdev, suffix);

	return json_pack("{s:s}", key, name);
}

/* Renames disk-xvda-file to copy-xvda-file. */
static void rename_block_node_for_mirror(json_t *node, const char *key)
{
	const char *name = json_string_value(json_object_get(node, key));

	if (name && strncmp(name, DISK, strlen(DISK)) == 0)
		json_object_set_new(node, key, json_sprintf(COPY "%s", name + strlen(DISK)));
}

int qemu_mirror_plan_start(const Gantry__DomainSpec *spec, size_t i, const struct qemu_args_host *host, uint64_t speed,
			   struct qemu_steps *ret, struct err *err)
{
	const Gantry__Disk *disk = spec->disks[i];
	Gantry__Disk open = *disk, *disks[] = {&open};
	Gantry__DomainSpec one = *spec;
	const struct qemu_args_host place = {.disks = &host->disks[i], .uid = host->uid};
	int rc;

	/* Blocks that the guest never wrote, or discarded, take no space in the copy. */
	open.readonly = false;
	open.discard = true;
	one.disks = disks;
	one.n_disks = 1;
	rc = qemu_plug_plan_add_blockdevs(&one, 0, &place, ret, err);
	if (rc < 0)
		return rc;
	for (size_t k = 0; k < ret->n; k++) {
		if (strcmp(ret->v[k].command, "blockdev-add") != 0)
			continue;
		rename_block_node_for_mirror(ret->v[k].args, "node-name");
		rename_block_node_for_mirror(ret->v[k].args, "file");
	}
	/* write-blocking: the guest's writes go to both places, so that the copy always completes. domain_io.c finds
	 * the disk of an I/O error by the name of the filter. stop: the job ends only in a pause of the guest
	 * (docs/internals/agent.md, "Mirror jobs"). */
	json_t *job = json_pack("{s:s, s:s, s:s, s:s, s:s, s:b, s:I}", "job-id", QEMU_MIRROR_JOB, "sync", "full",
				"copy-mode", "write-blocking", "on-source-error", "stop", "on-target-error", "stop",
				"auto-dismiss", 0, "speed", (json_int_t)speed);
	json_object_set_new(job, "device", json_sprintf(DISK "%s", disk->vdev));
	json_object_set_new(job, "target", json_sprintf(COPY "%s", disk->vdev));
	json_object_set_new(job, "filter-node-name", json_sprintf(DISK "%s-copied", disk->vdev));
	qemu_steps_add_command(ret, QEMU_STEP_REQUIRED, "blockdev-mirror", job);
	return 0;
}

static void add_blockdev_del_steps(const char *prefix, const Gantry__Disk *disk, struct qemu_steps *ret)
{
	qemu_steps_add_command(ret, QEMU_STEP_CLOSE_NODE, "blockdev-del",
			       qmp_arg_with_disk_name("node-name", prefix, disk, ""));
	qemu_steps_add_command(ret, QEMU_STEP_CLOSE_NODE, "blockdev-del",
			       qmp_arg_with_disk_name("node-name", prefix, disk, "-file"));
}

void qemu_mirror_plan_close_target(const Gantry__Disk *disk, struct qemu_steps *ret)
{
	add_blockdev_del_steps(COPY, disk, ret);
}

json_t *qemu_mirror_get_drive_args(const Gantry__Disk *disk)
{
	json_t *args = qmp_arg_with_disk_name("path", "/machine/peripheral/vdev-", disk, "");

	json_object_set_new(args, "property", json_string("drive"));
	return args;
}

bool qemu_mirror_is_disk_block_node(const Gantry__Disk *disk, const char *node)
{
	return strncmp(node, DISK, strlen(DISK)) == 0 && strcmp(node + strlen(DISK), disk->vdev) == 0;
}

static json_t *qom_set_drive_args(const Gantry__Disk *disk, const char *prefix)
{
	json_t *args = qemu_mirror_get_drive_args(disk);

	json_object_set_new(args, "value", json_sprintf("%s%s", prefix, disk->vdev));
	return args;
}

/* Moves the flash chip to another file in the same way. Repeating it is harmless. */
static int add_uefi_vars_pivot_steps(const Gantry__DomainSpec *spec, const struct qemu_args_host *host,
				     struct qemu_steps *ret, struct err *err)
{
	static const char *const path = "/machine/system.flash1";
	int rc;

	qemu_steps_add_command(ret, QEMU_STEP_OPTIONAL, "blockdev-add",
			       json_pack("{s:s, s:s}", "driver", "null-co", "node-name", NULL_NODE "uefi"));
	qemu_steps_add_command(
		ret, QEMU_STEP_REQUIRED, "qom-set",
		json_pack("{s:s, s:s, s:s}", "path", path, "property", "drive", "value", NULL_NODE "uefi"));
	qemu_steps_add_command(ret, QEMU_STEP_CLOSE_NODE, "blockdev-del",
			       json_pack("{s:s}", "node-name", QEMU_UEFI_NODE));
	qemu_steps_add_command(ret, QEMU_STEP_CLOSE_NODE, "blockdev-del",
			       json_pack("{s:s}", "node-name", QEMU_UEFI_NODE "-file"));
	rc = qemu_plug_plan_add_uefi_vars(spec, host, ret, err);
	if (rc < 0)
		return rc;
	qemu_steps_add_command(
		ret, QEMU_STEP_REQUIRED, "qom-set",
		json_pack("{s:s, s:s, s:s}", "path", path, "property", "drive", "value", QEMU_UEFI_NODE));
	qemu_steps_add_command(ret, QEMU_STEP_OPTIONAL, "blockdev-del",
			       json_pack("{s:s}", "node-name", NULL_NODE "uefi"));
	return 0;
}

int qemu_mirror_plan_pivot(const Gantry__DomainSpec *spec, size_t i, const struct qemu_args_host *host,
			   enum qemu_drive_state drive, struct qemu_steps *ret, struct err *err)
{
	const Gantry__Disk *disk = spec->disks[i];
	json_t *nothing = qmp_arg_with_disk_name("node-name", NULL_NODE, disk, "");
	int rc = host->uefi_vars ? add_uefi_vars_pivot_steps(spec, host, ret, err) : 0;

	if (rc < 0) {
		json_decref(nothing);
		return rc;
	}
	/* The names are free only when the old nodes are unused, so the device gets an empty node in between. */
	json_object_set_new(nothing, "driver", json_string("null-co"));
	if (drive != QEMU_DRIVE_ATTACHED) {
		json_decref(nothing);
	} else {
		qemu_steps_add_command(ret, QEMU_STEP_REQUIRED, "blockdev-add", nothing);
		qemu_steps_add_command(ret, QEMU_STEP_REQUIRED, "qom-set", qom_set_drive_args(disk, NULL_NODE));
	}
	add_blockdev_del_steps(DISK, disk, ret);
	rc = qemu_plug_plan_add_blockdevs(spec, i, host, ret, err);
	if (rc < 0)
		return rc;
	if (drive != QEMU_DRIVE_UNPLUGGED)
		qemu_steps_add_command(ret, QEMU_STEP_REQUIRED, "qom-set", qom_set_drive_args(disk, DISK));
	qemu_steps_add_command(ret, QEMU_STEP_OPTIONAL, "blockdev-del",
			       qmp_arg_with_disk_name("node-name", NULL_NODE, disk, ""));
	return 0;
}
