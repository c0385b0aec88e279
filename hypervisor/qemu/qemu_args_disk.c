/* Disks: a -blockdev for the storage, one for the format, and a -device for the guest. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "lib/cluster/ceph_place.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "proto/model.pb-c.h"
#include "hypervisor/qemu/cloud_init_seed.h"
#include "hypervisor/qemu/qemu_args_internal.h"
#include "hypervisor/qemu/qemu_fill.h"
#include "lib/spec/vdev.h"

#define NFS_SCHEME "nfs://"
#define IDE_PORTS_Q35 6
#define IDE_PORTS_PC 4
#define SCSI_TARGETS 256
#define QUEUES_MAX 64 /* of a disk */

enum bus { BUS_VIRTIO, BUS_SCSI, BUS_IDE };

bool qemu_args__is_nfs(const char *uri)
{
	return !strncmp(uri, NFS_SCHEME, strlen(NFS_SCHEME));
}

static int disk_fail(struct qemu_args *a, const Gantry__Disk *disk, const char *why)
{
	return err_set_status(a->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA, "domain '%s': disk %s: %s",
			      a->spec->name, disk->vdev, why);
}

bool qemu_args__has_medium(const Gantry__Disk *disk)
{
	return !disk->empty && disk->format != GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY;
}

/* virtio-blk needs a medium, so that paravirtual CD-ROM drives use virtio-scsi. */
static enum bus bus_of(const Gantry__DomainSpec *spec, const Gantry__Disk *disk, const struct vdev *vdev)
{
	bool hvm = spec->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM;

	if (hvm && vdev->family == VDEV_HD)
		return BUS_IDE;
	if (disk->cdrom || (hvm && vdev->family == VDEV_SD))
		return BUS_SCSI;
	return BUS_VIRTIO;
}

/* Sets the number of queues explicitly: by default it depends on the vCPUs at the start, which may differ between both
 * sides of a migration. */
static uint32_t queues_of(const Gantry__DomainSpec *spec)
{
	return spec->max_vcpus < QUEUES_MAX ? spec->max_vcpus : QUEUES_MAX;
}

/* Returns the disk's place among the virtio disks, which gives its name (vda, vdb, ...), and their number. */
static size_t virtio_place(const Gantry__DomainSpec *spec, const struct vdev *mine, size_t *ret_total)
{
	size_t before = 0, total = 0;
	struct vdev vdev;

	for (size_t i = 0; i < spec->n_disks; i++) {
		if (vdev_parse(spec->disks[i]->vdev, &vdev) < 0 || bus_of(spec, spec->disks[i], &vdev) != BUS_VIRTIO)
			continue;
		total++;
		before += vdev_compare(&vdev, mine) < 0;
	}
	*ret_total = total;
	return before;
}

bool qemu_args__disk_is_virtio(const Gantry__DomainSpec *spec, const Gantry__Disk *disk)
{
	struct vdev vdev;

	return vdev_parse(disk->vdev, &vdev) == 0 && bus_of(spec, disk, &vdev) == BUS_VIRTIO;
}

bool qemu_args__disks_have_slots(const Gantry__DomainSpec *spec)
{
	unsigned taken = 0;
	struct vdev vdev;

	for (size_t i = 0; i < spec->n_disks; i++) {
		if (vdev_parse(spec->disks[i]->vdev, &vdev) < 0 || bus_of(spec, spec->disks[i], &vdev) != BUS_VIRTIO)
			continue;
		if (vdev.partition != 0 || vdev.disk >= QEMU_DISK_SLOTS || (taken & (1u << vdev.disk)))
			return false;
		taken |= 1u << vdev.disk;
	}
	return true;
}

static const char *format_driver(Gantry__DiskFormat format)
{
	switch (format) {
	case GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2:
		return "qcow2";
	case GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW:
		return "qcow";
	case GANTRY__DISK_FORMAT__DISK_FORMAT_VHD:
		return "vpc";
	case GANTRY__DISK_FORMAT__DISK_FORMAT_QED:
		return "qed";
	default:
		return "raw";
	}
}

/* Splits nfs://HOST/PATH for QEMU's nfs driver. libnfs has no locks: the volume's lease protects it. */
static json_t *nfs_node(const char *uri)
{
	const char *host = uri + strlen(NFS_SCHEME), *path = strchr(host, '/');
	size_t len;

	if (!path || path == host || !path[1])
		return NULL;
	len = (size_t)(path - host);
	if (*host == '[' && host[len - 1] == ']') {
		host++;
		len -= 2;
	}
	return json_pack("{s:s, s:{s:s, s:s%}, s:s}", "driver", "nfs", "server", "type", "inet", "host", host, len,
			 "path", path);
}

/* librados reads the monitors and the key in `conf`; qemu_plug.c has the key for a QEMU that cannot. */
static json_t *rbd_node(const char *uri)
{
	struct ceph_address at;

	return ceph_address_parse(uri, &at)
		       ? json_pack("{s:s, s:s%, s:s%, s:s%, s:s}", "driver", "rbd", "pool", at.pool, at.pool_len,
				   "image", at.image, at.image_len, "user", at.user, at.user_len, "conf", at.conf)
		       : NULL;
}

static json_t *file_node(const char *path)
{
	bool device = !strncmp(path, "/dev/", 5) && strncmp(path, "/dev/shm/", 9);

	return json_pack("{s:s, s:s}", "driver", device ? "host_device" : "file", "filename", path);
}

/* A server on this host. Requests wait for as long as it is away. */
static json_t *socket_node(const char *path)
{
	return json_pack("{s:s, s:{s:s, s:s}, s:I}", "driver", "nbd", "server", "type", "unix", "path", path,
			 "reconnect-delay", (json_int_t)UINT32_MAX);
}

json_t *qemu_args__file_node(const struct qemu_args *a, const char *uri)
{
	json_t *node = qemu_args__is_nfs(uri) ? nfs_node(uri) : *uri == '/' ? file_node(uri) : rbd_node(uri);

	if (!strncmp(uri, QEMU_SOCKET_URI, strlen(QEMU_SOCKET_URI)))
		node = socket_node(uri + strlen(QEMU_SOCKET_URI));

	/* QEMU accesses the server as the user that it had at its start. */
	if (node && a->plugged && a->host->uid != 0 && qemu_args__is_nfs(uri)) {
		json_object_set_new(node, "user", json_integer(0));
		json_object_set_new(node, "group", json_integer(0));
	}
	return node;
}

static void set_common(json_t *node, const Gantry__Disk *disk)
{
	json_object_set_new(node, "read-only", json_boolean(disk->readonly || disk->cdrom));
	json_object_set_new(node, "discard", json_string(disk->discard ? "unmap" : "ignore"));
	/* Bypasses the host's page cache: the next host has to read what this one wrote. */
	json_object_set_new(node, "cache", json_pack("{s:b, s:b}", "direct", 1, "no-flush", 0));
}

json_t *qemu_args__format_node(const Gantry__Disk *disk)
{
	json_t *node = json_pack("{s:s, s:s+, s:s++}", "driver", format_driver(disk->format), "node-name", "disk-",
				 disk->vdev, "file", "disk-", disk->vdev, "-file");

	set_common(node, disk);
	return node;
}

int qemu_args__blockdevs(struct qemu_args *a, size_t i)
{
	const Gantry__Disk *disk = a->spec->disks[i];
	const struct qemu_args_disk *from = &a->host->disks[i];
	json_t *below = qemu_args__file_node(a, from->uri), *above;

	if (!below)
		return disk_fail(a, disk, "its target is neither an absolute path nor nfs://ADDRESS/PATH");
	json_object_set_new(below, "node-name", json_sprintf("disk-%s-file", disk->vdev));
	/* aio=native needs no thread for each request. It is not for files with holes: the whole guest would block
	 * while the kernel allocates space. */
	if (from->linux_aio || !strcmp(json_string_value(json_object_get(below, "driver")), "host_device"))
		json_object_set_new(below, "aio", json_string("native"));
	else if (from->io_uring && json_object_get(below, "filename"))
		json_object_set_new(below, "aio", json_string("io_uring"));
	set_common(below, disk);
	above = qemu_args__format_node(disk);
	if (from->filled) {
		_cleanup_free_ char *name = qemu_fill_name(disk);

		qemu_args__add_json(a, "-blockdev", qemu_fill_node(disk, from->filled));
		json_object_set_new(above, "backing", json_string(name));
	}
	qemu_args__add_json(a, "-blockdev", below);
	qemu_args__add_json(a, "-blockdev", above);
	return 0;
}

static int put_ide(struct qemu_args *a, const Gantry__Disk *disk, const struct vdev *vdev, json_t *device)
{
	char bus[16];

	if (vdev->disk >= (a->q35 ? IDE_PORTS_Q35 : IDE_PORTS_PC))
		return disk_fail(a, disk,
				 a->q35 ? "the machine has only hda to hdf; use xvd names"
					: "the machine has only hda to hdd; use xvd names");
	snprintf(bus, sizeof(bus), "ide.%u", a->q35 ? vdev->disk : vdev->disk / 2);
	json_object_set_new(device, "bus", json_string(bus));
	json_object_set_new(device, "unit", json_integer(a->q35 ? 0 : vdev->disk % 2));
	return 0;
}

static int put_on_bus(struct qemu_args *a, const Gantry__Disk *disk, const struct vdev *vdev, enum bus bus,
		      json_t *device)
{
	size_t place, total;

	switch (bus) {
	case BUS_IDE:
		json_object_set_new(device, "driver", json_string(disk->cdrom ? "ide-cd" : "ide-hd"));
		return put_ide(a, disk, vdev, device);
	case BUS_SCSI:
		json_object_set_new(device, "driver", json_string(disk->cdrom ? "scsi-cd" : "scsi-hd"));
		json_object_set_new(device, "bus", json_string("scsi.0"));
		if (vdev->disk >= SCSI_TARGETS)
			return disk_fail(a, disk, "the SCSI bus has only 256 places");
		json_object_set_new(device, "scsi-id", json_integer(vdev->disk));
		/* A partition's name has its own unit beside the whole disk's, so that sda and sda1 do not collide. */
		json_object_set_new(device, "lun", json_integer(vdev->partition));
		return 0;
	case BUS_VIRTIO:
		break;
	}
	json_object_set_new(device, "driver", json_string("virtio-blk-pci"));
	if (qemu_args__disks_have_slots(a->spec)) {
		qemu_args__put_slot(a, device, QEMU_SLOT_DISKS + vdev->disk);
		return 0;
	}
	place = virtio_place(a->spec, vdev, &total);
	return qemu_args__put_pci(a, device, QEMU_SLOT_DISKS, QEMU_DISK_SLOTS, place, total);
}

/* The firmware tries disks and CD-ROM drives in the order of their names. */
static size_t boot_place(const Gantry__DomainSpec *spec, size_t i, const struct vdev *mine)
{
	struct vdev vdev;
	size_t before = 0;

	for (size_t k = 0; k < spec->n_disks; k++)
		if (spec->disks[k]->cdrom == spec->disks[i]->cdrom && vdev_parse(spec->disks[k]->vdev, &vdev) == 0)
			before += vdev_compare(&vdev, mine) < 0;
	return before;
}

static void add_queues(struct qemu_args *a, size_t i, json_t *device)
{
	_cleanup_free_ char *id = str_printf("io-%s", a->spec->disks[i]->vdev);

	json_object_set_new(device, "num-queues", json_integer(queues_of(a->spec)));
	if (a->host->disks[i].thread) {
		qemu_args__add_json(a, "-object", json_pack("{s:s, s:s}", "qom-type", "iothread", "id", id));
		json_object_set_new(device, "iothread", json_string(id));
	} else if (a->host->disks[i].emulated) {
		/* An ioeventfd saves KVM an exit to QEMU. An emulated vCPU is in QEMU, and can submit by itself. */
		json_object_set_new(device, "ioeventfd", json_false());
	}
}

int qemu_args__disk(struct qemu_args *a, size_t i)
{
	const Gantry__Disk *disk = a->spec->disks[i];
	const char *uri = a->host->disks ? a->host->disks[i].uri : NULL;
	bool medium = qemu_args__has_medium(disk);
	struct vdev vdev;
	char id[32];
	json_t *device;
	int rc, bootindex;

	if (vdev_parse(disk->vdev, &vdev) < 0)
		return disk_fail(a, disk, "is not a disk name");
	if (medium && !uri)
		return disk_fail(a, disk, "its target was not resolved");
	if (!medium && !disk->cdrom)
		return disk_fail(a, disk, "only a CD-ROM drive can be empty");
	if (medium && (rc = qemu_args__blockdevs(a, i)) < 0)
		return rc;
	snprintf(id, sizeof(id), "vdev-%s", disk->vdev);
	device = json_pack("{s:s}", "id", id);
	rc = put_on_bus(a, disk, &vdev, bus_of(a->spec, disk, &vdev), device);
	if (rc < 0) {
		json_decref(device);
		return rc;
	}
	if (medium) {
		snprintf(id, sizeof(id), "disk-%s", disk->vdev);
		json_object_set_new(device, "drive", json_string(id));
	}
	/* If storage is unreachable or full, the guest is paused: I/O errors could damage its file systems. CD-ROMs are
	 * only read, and report errors to the guest. */
	if (!disk->cdrom) {
		json_object_set_new(device, "rerror", json_string("stop"));
		json_object_set_new(device, "werror", json_string("stop"));
	}
	if (qemu_args__disk_is_virtio(a->spec, disk))
		add_queues(a, i, device);
	if (!disk->cdrom)
		json_object_set_new(device, "serial", json_string(disk->vdev));
	bootindex = qemu_args__bootindex(a->spec, disk->cdrom ? 'd' : 'c', boot_place(a->spec, i, &vdev));
	if (bootindex >= 0 && !a->plugged)
		json_object_set_new(device, "bootindex", json_integer(bootindex));
	qemu_args__add_json(a, "-device", device);
	return 0;
}

static bool needs_scsi(const Gantry__DomainSpec *spec)
{
	struct vdev vdev;

	for (size_t i = 0; i < spec->n_disks; i++)
		if (vdev_parse(spec->disks[i]->vdev, &vdev) == 0 && bus_of(spec, spec->disks[i], &vdev) == BUS_SCSI)
			return true;
	return false;
}

/* Adds the disk with cloud-init's data after all others, whose names do not change. It is not a CD-ROM: guests detect
 * those late, maybe after cloud-init has looked for its data. */
static void add_seed(struct qemu_args *a)
{
	_cleanup_free_ char *image = str_printf("%s/" CLOUD_INIT_IMAGE, a->host->run_dir);
	json_t *device = json_pack("{s:s, s:s, s:s, s:i, s:s}", "driver", "virtio-blk-pci", "id", "vdev-cloud-init",
				   "drive", "cloud-init", "num-queues", 1, "serial", "cloud-init");

	qemu_args__add_json(a, "-blockdev",
			    json_pack("{s:s, s:s, s:s, s:b}", "driver", "file", "filename", image, "node-name",
				      "cloud-init", "read-only", 1));
	qemu_args__put_slot(a, device, QEMU_SLOT_SEED);
	qemu_args__add_json(a, "-device", device);
}

int qemu_args__disks(struct qemu_args *a)
{
	int rc = 0;

	if (needs_scsi(a->spec)) {
		json_t *scsi = json_pack("{s:s, s:s, s:i}", "driver", "virtio-scsi-pci", "id", "scsi", "num_queues",
					 (int)queues_of(a->spec));

		qemu_args__put_pci(a, scsi, QEMU_SLOT_SCSI, 1, 0, 1);
		qemu_args__add_json(a, "-device", scsi);
	}
	for (size_t i = 0; rc == 0 && i < a->spec->n_disks; i++)
		rc = qemu_args__disk(a, i);
	if (rc == 0 && a->spec->cloud_init)
		add_seed(a);
	return rc;
}
