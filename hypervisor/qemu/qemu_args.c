#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "hypervisor/qemu/cloud_init_seed.h"
#include "hypervisor/qemu/guest_end.h"
#include "hypervisor/qemu/qemu_args_internal.h"
#include "hypervisor/qemu/qemu_log.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "lib/cluster/ceph_location.h"
#include "lib/cluster/device_kind.h"
#include "lib/cluster/firmware_store.h"
#include "lib/cluster/guest/guest_cpu.h"
#include "lib/cluster/huge_pages.h"
#include "lib/cluster/guest/run_record.h"
#include "lib/cluster/guest/tcg_quirks.h"
#include "lib/spec/cpu_topology.h"
#include "lib/spec/disk_hardware.h"
#include "lib/spec/hyperv.h"
#include "lib/cluster/guest/smbios.h"
#include "lib/spec/spec.h"
#include "lib/spec/vdev.h"
#include "proto/model.pb-c.h"

#define KIB UINT64_C(1024)
#define PLUG_BUS "plug"
#define QEMU_8_0 0x080000u /* uses /dev/userfaultfd */
#define QEMU_9_1 0x090100u /* has -run-with user=; 10.0 no longer has -runas */
#define SANDBOX "on,obsolete=deny,elevateprivileges=%s,spawn=deny,resourcecontrol=deny"
#define BOOT_KIND_STRIDE 100

void strv_free(char **v)
{
	for (char **p = v; p && *p; p++)
		free(*p);
	free(v);
}

static void push_qemu_arg(struct qemu_args *a, char *owned)
{
	a->v = mem_realloc(a->v, (a->n + 2) * sizeof(*a->v));
	a->v[a->n++] = owned;
	a->v[a->n] = NULL;
}

__attribute__((format(printf, 3, 4))) static void add(struct qemu_args *a, const char *option, const char *fmt, ...)
{
	char *value = NULL;
	va_list args;

	push_qemu_arg(a, str_dup(option));
	if (!fmt)
		return;
	va_start(args, fmt);
	if (vasprintf(&value, fmt, args) < 0)
		abort();
	va_end(args);
	push_qemu_arg(a, value);
}

/* Adds an option as JSON (-device, -blockdev, -netdev), in which paths need no escaping. Takes object over. */
static void add_qemu_json_arg(struct qemu_args *a, const char *option, json_t *object)
{
	char *text = json_dumps(object, JSON_COMPACT);

	if (text) {
		push_qemu_arg(a, str_dup(option));
		push_qemu_arg(a, text);
	}
	a->bad_text |= !text;
	json_decref(object);
}

int qemu_args__check_utf8(const struct qemu_args *a)
{
	if (!a->bad_text)
		return 0;
	return err_set_status(
		a->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
		"domain '%s': QEMU cannot use its configuration: a text is not UTF-8; see 'clusterctl edit %s'",
		a->spec->name, a->spec->name);
}

/* Doubles commas, for QEMU's key=value options. Owner: caller. */
static char *qemu_args_escape(const char *text)
{
	struct buf out = {0};

	for (; *text; text++)
		buf_append(&out, *text == ',' ? ",," : text, *text == ',' ? 2 : 1);
	buf_append(&out, "", 1);
	return (char *)out.data;
}

/* Returns what comes before the names of QEMU's sockets, escaped. Owner: caller. */
static char *socket_path_prefix(const struct qemu_args *a)
{
	_cleanup_free_ char *prefix = str_printf("%s/%s", a->host->run_dir, a->host->successor ?: "");

	return qemu_args_escape(prefix);
}

/* Checks the word before such options, where commas cannot be escaped: letters, digits and the characters in `more`.
 * key: its name in xl.cfg. */
static int check_qemu_option_value(struct qemu_args *a, const char *key, const char *value, const char *more)
{
	const char *p = value;

	while (isalnum((unsigned char)*p) || (*p != '\0' && strchr(more, *p)))
		p++;
	if (*p == '\0' && *value != '-')
		return 0;
	return err_set_status(a->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
			      "domain '%s': %s '%.60s' may only have letters, digits and %s, without options",
			      a->spec->name, key, value, more);
}

/* Puts a PCI device on the root bus: item `place` of `total` in `slots` slots from `first` on. Devices share slots only
 * if there are too many. */
static int assign_pci_address(struct qemu_args *a, json_t *device, int first, int slots, size_t place, size_t total)
{
	size_t per_slot = (total + (size_t)slots - 1) / (size_t)slots;
	char address[16];

	if (per_slot > QEMU_SLOT_FUNCTIONS)
		return err_set_status(a->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
				      "domain '%s': %zu devices of one kind; the limit is %d", a->spec->name, total,
				      slots * QEMU_SLOT_FUNCTIONS);
	snprintf(address, sizeof(address), "%x.%zx", (unsigned int)first + (unsigned int)(place / per_slot),
		 place % per_slot);
	json_object_set_new(device, "bus", json_string(a->q35 ? "pcie.0" : "pci.0"));
	json_object_set_new(device, "addr", json_string(address));
	if (per_slot > 1)
		json_object_set_new(device, "multifunction", json_true());
	return 0;
}

/* Disks and NICs can be added and removed while the guest runs. Each has its own slot, given by its name or number, so
 * that both sides of a migration agree. On q35 they are on a bus behind a bridge: PCIe needs a port for each slot, and
 * each port makes the pause of a migration longer (1 ms; a dozen of them 13 ms). */
static void assign_hotplug_slot(struct qemu_args *a, json_t *device, unsigned slot)
{
	const char *driver = json_string_value(json_object_get(device, "driver"));
	char address[16];

	snprintf(address, sizeof(address), "%x.0", slot);
	json_object_set_new(device, "bus", json_string(a->q35 ? PLUG_BUS : "pci.0"));
	json_object_set_new(device, "addr", json_string(address));
	/* A bridge has few I/O ports: they are reserved for devices that need them. */
	if (a->q35 && driver && !strncmp(driver, "virtio-", strlen("virtio-")))
		json_object_set_new(device, "disable-legacy", json_string("on"));
}

/* Returns the place of a device in the boot order, or -1: kind c (disk), d (CD-ROM), n (NIC), item i of n of its kind.
 */
static int qemu_args_bootindex(const Gantry__DomainSpec *spec, char kind, size_t i)
{
	const char *at = strchr(spec->boot_order, kind);

	return at && i < BOOT_KIND_STRIDE ? (int)(at - spec->boot_order) * BOOT_KIND_STRIDE + (int)i + 1 : -1;
}

/* QEMU has no offset for the clock, but an initial date. A migrated guest brings its clock with it. */
static void add_qemu_rtc_args(struct qemu_args *a)
{
	const Gantry__DomainSpec *spec = a->spec;
	time_t begin = (time_t)(a->host->now_s + spec->rtc_offset_s);
	char date[32] = "";
	struct tm tm;

	if (spec->rtc_offset_s != 0 && a->host->now_s != 0 &&
	    (spec->localtime ? localtime_r(&begin, &tm) : gmtime_r(&begin, &tm)))
		strftime(date, sizeof(date), "%Y-%m-%dT%H:%M:%S", &tm);
	add(a, "-rtc", "base=%s,driftfix=slew", date[0] ? date : spec->localtime ? "localtime" : "utc");
}

/* virtiofsd maps the guest's memory. */
static bool needs_memory_backend(const struct qemu_args *a)
{
	return a->run->shared_memory || a->spec->huge_pages || a->spec->n_shares;
}

/* x-ignore-shared of QEMU 10 leaves out only memory that QEMU has opened by a path. */
static json_t *build_shared_memory_backend(const struct qemu_args *a)
{
	uint64_t alignment = a->spec->huge_pages ? huge_page_bytes(a->spec->huge_pages) : QEMU_MEMORY_ALIGNMENT;

	return json_pack("{s:s, s:s, s:I, s:o, s:b, s:I, s:b}", "qom-type", "memory-backend-file", "id", QEMU_RAM_ID,
			 "size", (json_int_t)a->run->ram_bytes, "mem-path",
			 json_sprintf("/proc/self/fd/%d", QEMU_MEMORY_FD), "share", 1, "align", (json_int_t)alignment,
			 "x-use-canonical-path-for-ramblock-id", 0);
}

/* The backend has the name of the machine's ordinary memory, so that a migration treats them as the same block. */
static int add_qemu_memory_backend(struct qemu_args *a)
{
	const Gantry__DomainSpec *spec = a->spec;
	uint64_t bytes = a->run->ram_bytes, page = huge_page_bytes(spec->huge_pages);
	json_t *backend;

	if (!needs_memory_backend(a))
		return 0;
	if (spec->huge_pages &&
	    (page == 0 || tcg_needs_unaligned_ram(a->run->accel, QEMU_MAJOR(a->host->qemu_version)) ||
	     bytes % page != 0))
		return err_set_status(
			a->err, EINVAL, GANTRY__STATUS__STATUS_CONSTRAINT,
			"domain '%s': huge pages need KVM or QEMU 9 here, and memory that is a multiple of their size",
			spec->name);
	if (a->run->shared_memory) {
		add_qemu_json_arg(a, "-object", build_shared_memory_backend(a));
		return 0;
	}
	backend = json_pack("{s:s, s:s, s:I}", "qom-type", "memory-backend-memfd", "id", QEMU_RAM_ID, "size",
			    (json_int_t)bytes);
	if (spec->huge_pages)
		json_object_update_new(backend, json_pack("{s:b, s:I}", "hugetlb", 1, "hugetlbsize", (json_int_t)page));
	if (spec->n_shares)
		json_object_set_new(backend, "share", json_true());
	add_qemu_json_arg(a, "-object", backend);
	return 0;
}

static int add_qemu_vcpu_args(struct qemu_args *a)
{
	struct cpu_topology t;

	if (cpu_topology_from_spec(a->spec, &t, a->err) < 0)
		return err_prefix(a->err, -EINVAL, "domain '%s'", a->spec->name);
	if (tcg_needs_spare_vcpu(a->run->accel, a->spec))
		t.sockets = 2;
	add(a, "-smp", "cpus=%u,maxcpus=%u,sockets=%u,cores=%u,threads=%u", a->spec->vcpus,
	    t.sockets * t.cores * t.threads, t.sockets, t.cores, t.threads);
	return 0;
}

static int add_qemu_machine_args(struct qemu_args *a)
{
	const Gantry__DomainSpec *spec = a->spec;
	const char *machine = a->run->machine;
	bool kvm = !strcmp(a->run->accel, "kvm");
	_cleanup_free_ char *cpu = guest_cpu_to_qemu_option(a->run->cpu, kvm);
	_cleanup_free_ char *hyperv = hyperv_qemu_flags(a->run->hyperv);
	int rc = check_qemu_option_value(a, "gantry_machine", machine, "._-");

	/* Features may follow the model; they name nothing of the host. */
	if (rc == 0)
		rc = check_qemu_option_value(a, "gantry_cpu", cpu, "._-+=,:");
	if (rc < 0)
		return rc;
	add(a, "-machine", "%s,vmport=off,dump-guest-core=off%s%s%s%s%s", machine, spec->no_acpi ? ",acpi=off" : "",
	    spec->no_hpet ? ",hpet=off" : "",
	    firmware_has_nvram_store(spec) ? ",pflash0=uefi-code,pflash1=" QEMU_UEFI_NODE : "",
	    spec->no_mem_merge ? ",mem-merge=off" : "", needs_memory_backend(a) ? ",memory-backend=" QEMU_RAM_ID : "");
	add(a, "-accel", "%s", a->run->accel);
	add(a, "-cpu", "%s%s", cpu, hyperv);
	rc = add_qemu_vcpu_args(a);
	add(a, "-m", "%" PRIu64 "K", a->run->ram_bytes / KIB);
	add_qemu_rtc_args(a);
	/* QEMU handles a guest's reboot unless it ends the domain. A panic ends QEMU and is reported by an event. If
	 * the watchdog fires, or if a core or the whole guest is to be kept, QEMU pauses and the agent decides. */
	add(a, "-action", "reboot=%s,shutdown=%s,panic=%s,watchdog=pause",
	    guest_end_reboot_stops_domain(spec) ? "shutdown" : "reset",
	    guest_end_pauses_qemu(spec) ? "pause" : "poweroff", guest_end_pauses_qemu(spec) ? "pause" : "shutdown");
	return rc;
}

/* ---- Disks: a -blockdev for the storage, one for the format, and a -device for the guest. */

#define NFS_SCHEME "nfs://"
#define QUEUES_MAX 64 /* of a disk */

static bool is_nfs_uri(const char *uri)
{
	return !strncmp(uri, NFS_SCHEME, strlen(NFS_SCHEME));
}

static bool is_on_nfs_mount(const char *uri)
{
	return !strncmp(uri, PATH_NFS_MOUNTS "/", strlen(PATH_NFS_MOUNTS "/"));
}

static int set_disk_spec_error(struct qemu_args *a, const Gantry__Disk *disk, const char *why)
{
	return err_set_status(a->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA, "domain '%s': disk %s: %s",
			      a->spec->name, disk->vdev, why);
}

bool qemu_args__has_medium(const Gantry__Disk *disk)
{
	return !disk->empty && disk->format != GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY;
}

/* Sets the number of queues explicitly: by default it depends on the vCPUs at the start, which may differ between both
 * sides of a migration. */
static uint32_t virtio_queue_count(const Gantry__DomainSpec *spec)
{
	return spec->max_vcpus < QUEUES_MAX ? spec->max_vcpus : QUEUES_MAX;
}

/* Returns the disk's place among the virtio disks, which gives its name (vda, vdb, ...), and their number. */
static size_t virtio_disk_index(const Gantry__DomainSpec *spec, const struct vdev *mine, size_t *ret_total)
{
	size_t before = 0, total = 0;
	struct vdev vdev;

	for (size_t i = 0; i < spec->n_disks; i++) {
		if (vdev_parse(spec->disks[i]->vdev, &vdev) < 0 ||
		    disk_hardware_bus(spec, spec->disks[i]) != DISK_BUS_VIRTIO)
			continue;
		total++;
		before += vdev_compare_disk_order(&vdev, mine) < 0;
	}
	*ret_total = total;
	return before;
}

bool qemu_args__disk_is_virtio(const Gantry__DomainSpec *spec, const Gantry__Disk *disk)
{
	struct vdev vdev;

	return vdev_parse(disk->vdev, &vdev) == 0 && disk_hardware_bus(spec, disk) == DISK_BUS_VIRTIO;
}

bool qemu_args__disks_fit_pci_slots(const Gantry__DomainSpec *spec)
{
	unsigned taken = 0;
	struct vdev vdev;

	for (size_t i = 0; i < spec->n_disks; i++) {
		if (vdev_parse(spec->disks[i]->vdev, &vdev) < 0 ||
		    disk_hardware_bus(spec, spec->disks[i]) != DISK_BUS_VIRTIO)
			continue;
		if (vdev.partition != 0 || vdev.disk >= QEMU_DISK_SLOTS || (taken & (1u << vdev.disk)))
			return false;
		taken |= 1u << vdev.disk;
	}
	return true;
}

static const char *qemu_disk_format_driver(Gantry__DiskFormat format)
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
static json_t *build_nfs_blockdev(const char *uri)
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
static json_t *build_rbd_blockdev(const char *uri)
{
	struct ceph_address at;

	return ceph_address_parse_rbd_uri(uri, &at)
		       ? json_pack("{s:s, s:s%, s:s%, s:s%, s:s}", "driver", "rbd", "pool", at.pool, at.pool_len,
				   "image", at.image, at.image_len, "user", at.user, at.user_len, "conf", at.conf)
		       : NULL;
}

static json_t *build_file_blockdev(const char *path)
{
	bool device = !strncmp(path, "/dev/", 5) && strncmp(path, "/dev/shm/", 9);
	json_t *node = json_pack("{s:s, s:s}", "driver", device ? "host_device" : "file", "filename", path);

	/* The lease protects the volume, and the locks of a dead host would delay its failover. With aio=native a
	 * killed QEMU does not exit while the kernel may still send one of its writes. */
	if (is_on_nfs_mount(path)) {
		json_object_set_new(node, "locking", json_string("off"));
		json_object_set_new(node, "aio", json_string("native"));
	}
	return node;
}

/* A server on this host. Requests wait for as long as it is away, and a starting QEMU waits for its restart. A running
 * one does not wait when it adds the node, because its guest would stand still meanwhile. */
static json_t *build_nbd_socket_blockdev(const char *path, bool is_starting)
{
	return json_pack("{s:s, s:{s:s, s:s}, s:I, s:o*}", "driver", "nbd", "server", "type", "unix", "path", path,
			 "reconnect-delay", (json_int_t)UINT32_MAX, "open-timeout",
			 is_starting ? json_integer(QEMU_NBD_OPEN_TIMEOUT_S) : NULL);
}

/* Returns the block node for a path, device or nfs://..., or NULL if it is something else. Owner: caller. */
static json_t *build_protocol_blockdev(const struct qemu_args *a, const char *uri)
{
	json_t *node = is_nfs_uri(uri) ? build_nfs_blockdev(uri)
		       : *uri == '/'   ? build_file_blockdev(uri)
				       : build_rbd_blockdev(uri);

	if (!strncmp(uri, NBD_SOCKET_URI, strlen(NBD_SOCKET_URI)))
		node = build_nbd_socket_blockdev(uri + strlen(NBD_SOCKET_URI), a->run);

	/* QEMU accesses the server as the user that it had at its start. */
	if (node && a->plugged && a->host->uid != 0 && is_nfs_uri(uri)) {
		json_object_set_new(node, "user", json_integer(0));
		json_object_set_new(node, "group", json_integer(0));
	}
	return node;
}

static void set_common_blockdev_options(json_t *node, const Gantry__Disk *disk)
{
	json_object_set_new(node, "read-only", json_boolean(disk->readonly || disk->cdrom));
	json_object_set_new(node, "discard", json_string(disk->discard ? "unmap" : "ignore"));
	/* Bypasses the host's page cache: the next host has to read what this one wrote. */
	json_object_set_new(node, "cache", json_pack("{s:b, s:b}", "direct", 1, "no-flush", 0));
}

json_t *qemu_args__build_format_node(const Gantry__Disk *disk)
{
	json_t *node = json_pack("{s:s, s:s+, s:s++}", "driver", qemu_disk_format_driver(disk->format), "node-name",
				 "disk-", disk->vdev, "file", "disk-", disk->vdev, "-file");

	set_common_blockdev_options(node, disk);
	return node;
}

static const Gantry__Volume *find_overlay_volume(const struct qemu_args_disk *from, const char *pool, const char *name)
{
	for (size_t i = 0; i < from->n_overlays; i++)
		if (!strcmp(from->overlays[i]->pool, pool) && !strcmp(from->overlays[i]->name, name))
			return from->overlays[i];
	return NULL;
}

/* Names the backing volumes, which lie beside the disk's. By itself QEMU would open them with locks, with the
 * rights of its own user, and in an NFS pool with libnfs. */
static void set_backing_chain(const struct qemu_args *a, const Gantry__Disk *disk, const struct qemu_args_disk *from,
			      json_t *node)
{
	const Gantry__Volume *v = find_overlay_volume(from, disk->pool, disk->volume);
	const char *slash = strrchr(from->uri, '/');
	const Gantry__Disk readonly = {.readonly = true};

	for (size_t depth = 0; v && slash && depth < from->n_overlays; depth++) {
		const char *format = qemu_disk_format_driver(v->stands_on_format);
		_cleanup_free_ char *uri =
			str_printf("%.*s/%s.%s", (int)(slash - from->uri), from->uri, v->stands_on, format);
		json_t *file = build_protocol_blockdev(a, uri), *backing;

		set_common_blockdev_options(file, &readonly);
		backing = json_pack("{s:s, s:b, s:o}", "driver", format, "read-only", 1, "file", file);
		json_object_set_new(node, "backing", backing);
		node = backing;
		v = find_overlay_volume(from, disk->pool, v->stands_on);
	}
}

int qemu_args__add_blockdevs(struct qemu_args *a, size_t i)
{
	const Gantry__Disk *disk = a->spec->disks[i];
	const struct qemu_args_disk *from = &a->host->disks[i];
	json_t *below = build_protocol_blockdev(a, from->uri), *above;

	if (!below)
		return set_disk_spec_error(a, disk, "its target is neither an absolute path nor nfs://ADDRESS/PATH");
	json_object_set_new(below, "node-name", json_sprintf("disk-%s-file", disk->vdev));
	/* aio=native needs no thread for each request. It is not for local files: the whole guest would block
	 * while the kernel allocates space. */
	if (!strcmp(json_string_value(json_object_get(below, "driver")), "host_device"))
		json_object_set_new(below, "aio", json_string("native"));
	else if (from->io_uring && json_object_get(below, "filename"))
		json_object_set_new(below, "aio", json_string("io_uring"));
	set_common_blockdev_options(below, disk);
	above = qemu_args__build_format_node(disk);
	if (disk->format == GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2 && *from->uri == '/' &&
	    (a->plugged || is_on_nfs_mount(from->uri)))
		set_backing_chain(a, disk, from, above);
	if (from->filled) {
		_cleanup_free_ char *name = qemu_live_restore_node_name(disk);

		add_qemu_json_arg(a, "-blockdev", qemu_live_restore_blockdev(disk, from->filled));
		json_object_set_new(above, "backing", json_string(name));
	}
	add_qemu_json_arg(a, "-blockdev", below);
	add_qemu_json_arg(a, "-blockdev", above);
	return 0;
}

static int assign_disk_bus(struct qemu_args *a, const Gantry__Disk *disk, const struct vdev *vdev, json_t *device)
{
	enum disk_bus bus = disk_hardware_bus(a->spec, disk);
	unsigned units = bus == DISK_BUS_IDE ? 2 : 1;
	size_t place, total;
	struct err why;

	if (disk_hardware_check_address(a->spec, disk, &why) < 0)
		return set_disk_spec_error(a, disk, why.text);
	switch (bus) {
	case DISK_BUS_IDE:
	case DISK_BUS_SATA:
		json_object_set_new(device, "driver", json_string(disk->cdrom ? "ide-cd" : "ide-hd"));
		json_object_set_new(
			device, "bus",
			json_sprintf("%s.%u", bus == DISK_BUS_SATA && !a->q35 ? "sata" : "ide", vdev->disk / units));
		json_object_set_new(device, "unit", json_integer(vdev->disk % units));
		return 0;
	case DISK_BUS_SCSI:
		json_object_set_new(device, "driver", json_string(disk->cdrom ? "scsi-cd" : "scsi-hd"));
		json_object_set_new(device, "bus", json_string("scsi.0"));
		/* By default it is the serial number, which QEMU then cuts or refuses after 20 characters. */
		if (*disk->serial)
			json_object_set_new(device, "device_id", json_string(disk->serial));
		json_object_set_new(device, "scsi-id", json_integer(vdev->disk));
		/* A partition's name has its own unit beside the whole disk's, so that sda and sda1 do not collide. */
		json_object_set_new(device, "lun", json_integer(vdev->partition));
		return 0;
	case DISK_BUS_VIRTIO:
		break;
	}
	json_object_set_new(device, "driver", json_string("virtio-blk-pci"));
	if (qemu_args__disks_fit_pci_slots(a->spec)) {
		assign_hotplug_slot(a, device, QEMU_SLOT_DISKS + vdev->disk);
		return 0;
	}
	place = virtio_disk_index(a->spec, vdev, &total);
	return assign_pci_address(a, device, QEMU_SLOT_DISKS, QEMU_DISK_SLOTS, place, total);
}

/* The firmware tries disks and CD-ROM drives in the order of their names. */
static size_t disk_rank_in_boot_order(const Gantry__DomainSpec *spec, size_t i, const struct vdev *mine)
{
	struct vdev vdev;
	size_t before = 0;

	for (size_t k = 0; k < spec->n_disks; k++)
		if (spec->disks[k]->cdrom == spec->disks[i]->cdrom && vdev_parse(spec->disks[k]->vdev, &vdev) == 0)
			before += vdev_compare_disk_order(&vdev, mine) < 0;
	return before;
}

static void set_disk_queues_and_iothread(struct qemu_args *a, size_t i, json_t *device)
{
	_cleanup_free_ char *id = str_printf("io-%s", a->spec->disks[i]->vdev);

	json_object_set_new(device, "num-queues", json_integer(virtio_queue_count(a->spec)));
	if (a->host->disks[i].thread) {
		add_qemu_json_arg(a, "-object", json_pack("{s:s, s:s}", "qom-type", "iothread", "id", id));
		json_object_set_new(device, "iothread", json_string(id));
	}
}

static void set_disk_identity(const Gantry__Disk *disk, json_t *device)
{
	uint32_t physical = disk->physical_block_size ?: disk->logical_block_size;

	if (!disk->cdrom || *disk->serial)
		json_object_set_new(device, "serial", json_string(disk_hardware_serial(disk)));
	/* QEMU takes a negative number for its two's complement. */
	if (*disk->wwn)
		json_object_set_new(device, "wwn", json_integer((json_int_t)strtoull(disk->wwn, NULL, 16)));
	if (disk->logical_block_size)
		json_object_set_new(device, "logical_block_size", json_integer(disk->logical_block_size));
	if (physical)
		json_object_set_new(device, "physical_block_size", json_integer(physical));
	if (disk->ssd)
		json_object_set_new(device, "rotation_rate", json_integer(1));
}

int qemu_args__add_disk(struct qemu_args *a, size_t i)
{
	const Gantry__Disk *disk = a->spec->disks[i];
	const char *uri = a->host->disks ? a->host->disks[i].uri : NULL;
	bool medium = qemu_args__has_medium(disk);
	struct vdev vdev;
	char id[32];
	json_t *device;
	int rc, bootindex;

	if (vdev_parse(disk->vdev, &vdev) < 0)
		return set_disk_spec_error(a, disk, "is not a disk name");
	if (medium && !uri)
		return set_disk_spec_error(a, disk, "its target was not resolved");
	if (!medium && !disk->cdrom)
		return set_disk_spec_error(a, disk, "only a CD-ROM drive can be empty");
	if (medium && (rc = qemu_args__add_blockdevs(a, i)) < 0)
		return rc;
	snprintf(id, sizeof(id), "vdev-%s", disk->vdev);
	device = json_pack("{s:s}", "id", id);
	rc = assign_disk_bus(a, disk, &vdev, device);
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
		/* No pause brings back what a backup has lost. */
		json_object_set_new(device, "rerror", json_string(uri && a->host->disks[i].filled ? "report" : "stop"));
		json_object_set_new(device, "werror", json_string("stop"));
	}
	if (qemu_args__disk_is_virtio(a->spec, disk))
		set_disk_queues_and_iothread(a, i, device);
	set_disk_identity(disk, device);
	bootindex = qemu_args_bootindex(a->spec, disk->cdrom ? 'd' : 'c', disk_rank_in_boot_order(a->spec, i, &vdev));
	if (bootindex >= 0 && !a->plugged)
		json_object_set_new(device, "bootindex", json_integer(bootindex));
	add_qemu_json_arg(a, "-device", device);
	return 0;
}

/* They are functions of one slot. A q35 machine has SATA of its own. */
static void add_disk_controllers(struct qemu_args *a)
{
	const char *model = a->spec->scsi_controller;
	json_t *controllers[2];
	size_t n = 0;

	if (disk_hardware_has_bus(a->spec, DISK_BUS_SCSI))
		controllers[n++] = disk_hardware_has_virtio_scsi(a->spec)
					   ? json_pack("{s:s, s:s, s:i}", "driver", "virtio-scsi-pci", "id", "scsi",
						       "num_queues", (int)virtio_queue_count(a->spec))
					   : json_pack("{s:s, s:s}", "driver", model, "id", "scsi");
	if (!a->q35 && disk_hardware_has_bus(a->spec, DISK_BUS_SATA))
		controllers[n++] = json_pack("{s:s, s:s}", "driver", "ich9-ahci", "id", "sata");
	for (size_t i = 0; i < n; i++) {
		assign_pci_address(a, controllers[i], QEMU_SLOT_SCSI, 1, i, n);
		add_qemu_json_arg(a, "-device", controllers[i]);
	}
}

/* Adds the disk with cloud-init's data after all others, whose names do not change. It is not a CD-ROM: guests detect
 * those late, maybe after cloud-init has looked for its data. */
static void add_cloud_init_disk(struct qemu_args *a)
{
	_cleanup_free_ char *image = str_printf("%s/" CLOUD_INIT_IMAGE, a->host->run_dir);
	json_t *device = json_pack("{s:s, s:s, s:s, s:i, s:s}", "driver", "virtio-blk-pci", "id", "vdev-cloud-init",
				   "drive", "cloud-init", "num-queues", 1, "serial", "cloud-init");

	add_qemu_json_arg(a, "-blockdev",
			  json_pack("{s:s, s:s, s:s, s:b}", "driver", "file", "filename", image, "node-name",
				    "cloud-init", "read-only", 1));
	assign_hotplug_slot(a, device, QEMU_SLOT_SEED);
	add_qemu_json_arg(a, "-device", device);
}

static int add_qemu_disk_args(struct qemu_args *a)
{
	int rc = 0;

	add_disk_controllers(a);
	for (size_t i = 0; rc == 0 && i < a->spec->n_disks; i++)
		rc = qemu_args__add_disk(a, i);
	if (rc == 0 && a->spec->cloud_init)
		add_cloud_init_disk(a);
	return rc;
}

/* ---- NICs and the display. */

struct device_model {
	const char *value, *device;
};

/* Models of NICs in xl.cfg and QEMU. */
static const struct device_model nic_models[] = {
	{"virtio", "virtio-net-pci"},
	{"virtio-net", "virtio-net-pci"},
	{"virtio-net-pci", "virtio-net-pci"},
	{"netfront", "virtio-net-pci"},
	{"e1000", "e1000"},
	{"e1000e", "e1000e"},
	{"rtl8139", "rtl8139"},
	{"ne2k_pci", "ne2k_pci"},
	{"pcnet", "pcnet"},
	{"vmxnet3", "vmxnet3"},
	{"tulip", "tulip"},
	{"i82559er", "i82559er"},
};

static const struct device_model vga_models[] = {
	{"stdvga", "VGA"},  {"std", "VGA"},	      {"", "VGA"},    {"cirrus", "cirrus-vga"},
	{"qxl", "qxl-vga"}, {"virtio", "virtio-vga"}, {"none", NULL},
};

static const struct device_model *lookup_qemu_device_model(const struct device_model *table, size_t n,
							   const char *value)
{
	for (size_t i = 0; i < n; i++)
		if (!strcmp(table[i].value, value))
			return &table[i];
	return NULL;
}

static int set_unknown_spec_value_error(struct qemu_args *a, const char *what, const char *value, const char *remedy)
{
	return err_set_status(a->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
			      "domain '%s': %s '%s' is unknown: use %s", a->spec->name, what, value, remedy);
}

unsigned qemu_args_nic_number(const Gantry__DomainSpec *spec, size_t i)
{
	return spec->nics[i]->number ? spec->nics[i]->number - 1 : (unsigned)i;
}

json_t *qemu_link_down_args(const Gantry__DomainSpec *spec, size_t i)
{
	return json_pack("{s:o, s:b}", "name", json_sprintf("nic%u", qemu_args_nic_number(spec, i)), "up", 0);
}

bool qemu_args__nics_fit_pci_slots(const Gantry__DomainSpec *spec)
{
	unsigned taken = 0;

	for (size_t i = 0; i < spec->n_nics; i++) {
		unsigned number = qemu_args_nic_number(spec, i);

		if (number >= QEMU_NIC_SLOTS || (taken & (1u << number)))
			return false;
		taken |= 1u << number;
	}
	return true;
}

/* Whether it is a virtio NIC that was booted with queues. */
static bool is_virtio_nic_with_queues(const Gantry__DomainSpec *spec, size_t i)
{
	const struct device_model *model =
		lookup_qemu_device_model(nic_models, ARRAY_SIZE(nic_models), spec_nic_model(spec, spec->nics[i]));

	return model && !strcmp(model->device, "virtio-net-pci") && spec->nic_queues > 0 && !spec->isolated;
}

unsigned qemu_args_nic_queues(const Gantry__DomainSpec *spec, size_t i)
{
	return !is_virtio_nic_with_queues(spec, i)   ? 1
	       : spec->nic_queues < LIMIT_NIC_QUEUES ? spec->nic_queues
						     : LIMIT_NIC_QUEUES;
}

static json_t *build_qemu_tap_netdev(const struct qemu_args *a, size_t i, const char *id, json_t *device)
{
	json_t *tap = json_pack("{s:s, s:s, s:s, s:s, s:s}", "type", "tap", "id", id, "ifname", a->host->nics[i].ifname,
				"script", "no", "downscript", "no");
	int queues = (int)qemu_args_nic_queues(a->spec, i);

	if (!is_virtio_nic_with_queues(a->spec, i))
		return tap;
	/* QEMU offers this feature, but vhost-net of Linux 6.1 does not: a guest that uses it could not move there. */
	json_object_set_new(device, "queue_reset", json_false());
	if (a->host->nics[i].vhost)
		json_object_set_new(tap, "vhost", json_true());
	if (queues > 1) {
		/* An interrupt for each direction of each queue, for the control queue, and for the configuration. */
		json_object_update_new(device, json_pack("{s:b, s:i}", "mq", 1, "vectors", 2 * queues + 2));
		json_object_set_new(tap, "queues", json_integer(queues));
	}
	return tap;
}

int qemu_args__add_nic(struct qemu_args *a, size_t i)
{
	const Gantry__Nic *nic = a->spec->nics[i];
	const struct device_model *model =
		lookup_qemu_device_model(nic_models, ARRAY_SIZE(nic_models), spec_nic_model(a->spec, nic));
	const char *ifname = a->host->nics && !a->spec->isolated ? a->host->nics[i].ifname : NULL;
	int bootindex = qemu_args_bootindex(a->spec, 'n', i), rc = 0;
	unsigned number = qemu_args_nic_number(a->spec, i);
	char netdev[32], id[32];
	json_t *device;

	if (!model)
		return set_unknown_spec_value_error(a, "vif model", nic->model,
						    "virtio, e1000e, e1000, rtl8139, vmxnet3, pcnet or ne2k_pci");
	if (!ifname && !a->spec->isolated)
		return err_set(a->err, EINVAL, "domain '%s': vif %s has no tap", a->spec->name, nic->mac);
	snprintf(netdev, sizeof(netdev), "net%u", number);
	snprintf(id, sizeof(id), "nic%u", number);
	device =
		json_pack("{s:s, s:s, s:s, s:s}", "driver", model->device, "id", id, "netdev", netdev, "mac", nic->mac);
	if (qemu_args__nics_fit_pci_slots(a->spec))
		assign_hotplug_slot(a, device, QEMU_SLOT_NICS + number);
	else
		rc = assign_pci_address(a, device, QEMU_SLOT_NICS, QEMU_NIC_SLOTS, i, a->spec->n_nics);
	if (rc < 0) {
		json_decref(device);
		return rc;
	}
	if (bootindex >= 0 && !a->plugged)
		json_object_set_new(device, "bootindex", json_integer(bootindex));
	else if (bootindex < 0) /* no boot ROM: it is part of a migration, and its size differs between hosts */
		json_object_set_new(device, "romfile", json_string(""));
	if (nic->mtu && !strcmp(model->device, "virtio-net-pci"))
		json_object_set_new(device, "host_mtu", json_integer(nic->mtu));
	if (ifname)
		add_qemu_json_arg(a, "-netdev", build_qemu_tap_netdev(a, i, netdev, device));
	else /* a hub of QEMU with no other port */
		add_qemu_json_arg(a, "-netdev",
				  json_pack("{s:s, s:s, s:i}", "type", "hubport", "id", netdev, "hubid", (int)number));
	add_qemu_json_arg(a, "-device", device);
	return 0;
}

static int add_qemu_nic_args(struct qemu_args *a)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < a->spec->n_nics; i++)
		rc = device_assigned_to_nic(a->spec, a->spec->nics[i]->mac) ? 0 : qemu_args__add_nic(a, i);
	return rc;
}

static int add_qemu_vnc_args(struct qemu_args *a, const Gantry__Display *display)
{
	const char *listen = display->vnc_listen, *password = *display->vnc_password ? ",password=on" : "";
	_cleanup_free_ char *sockets = socket_path_prefix(a);
	bool ipv6 = strchr(listen, ':') != NULL;
	int rc = check_qemu_option_value(a, "vnclisten", listen, ".:-%");

	if (rc == 0)
		rc = check_qemu_option_value(a, "keymap", display->keymap, "-_");
	if (rc < 0)
		return rc;
	/* QEMU would take this word for a type of socket. */
	if (!strcmp(listen, "unix"))
		return set_unknown_spec_value_error(a, "vnclisten", listen, "an address");
	if (*listen && a->host->successor) /* its predecessor has the port */
		add(a, "-vnc", "none%s", password);
	else if (*listen)
		add(a, "-vnc", "%s%s%s:%u%s%s", ipv6 ? "[" : "", listen, ipv6 ? "]" : "", display->vnc_display,
		    display->vnc_unused ? ",to=99" : "", password);
	else
		add(a, "-vnc", "unix:%s" QEMU_VNC_SOCKET "%s", sockets, password);
	if (*display->keymap)
		add(a, "-k", "%s", display->keymap);
	return 0;
}

/* Adds a graphics card if there is a display or if one is configured. Without one, guests use their serial console. */
static int add_qemu_display_args(struct qemu_args *a)
{
	const Gantry__Display *display = NULL;
	const struct device_model *vga = lookup_qemu_device_model(vga_models, ARRAY_SIZE(vga_models), a->spec->vga);
	json_t *device;

	for (size_t i = 0; !display && i < a->spec->n_displays; i++)
		if (a->spec->displays[i]->vnc)
			display = a->spec->displays[i];
	if (!vga)
		return set_unknown_spec_value_error(a, "vga", a->spec->vga, "stdvga, cirrus, qxl, virtio or none");
	if (display && add_qemu_vnc_args(a, display) < 0)
		return -EINVAL;
	if (!vga->device || (!display && !*a->spec->vga))
		return 0;
	device = json_pack("{s:s, s:s}", "driver", vga->device, "id", "video");
	if (a->spec->video_memory_mib && !strcmp(vga->device, "VGA"))
		json_object_set_new(device, "vgamem_mb", json_integer(a->spec->video_memory_mib));
	assign_pci_address(a, device, QEMU_SLOT_VGA, 1, 0, 1);
	add_qemu_json_arg(a, "-device", device);
	/* A tablet: only absolute positions work on a remote display. */
	device = json_pack("{s:s, s:s}", "driver", "qemu-xhci", "id", "usb");
	assign_pci_address(a, device, QEMU_SLOT_USB, 1, 0, 1);
	add_qemu_json_arg(a, "-device", device);
	add_qemu_json_arg(a, "-device",
			  json_pack("{s:s, s:s, s:s}", "driver", "usb-tablet", "id", "tablet", "bus", "usb.0"));
	return 0;
}

/* ---- Devices of the host (DomainSpec.held). Each has a slot of its own, so that it can leave while the guest runs. */

#define PORTS_PER_SLOT (QEMU_SLOT_FUNCTIONS - 1)

static_assert(DEVICE_PORTS <= 2 * PORTS_PER_SLOT, "the ports are functions of two slots");
static_assert(QEMU_SLOT_DEVICES + DEVICE_SLOTS - DEVICE_PORTS <= QEMU_SLOT_NICS, "the other slots are free");

static bool slot_has_pcie_root_ports(const struct qemu_args *a, int slot)
{
	return (slot == QEMU_SLOT_WATCHDOG && a->spec->device_ports) ||
	       (slot == QEMU_SLOT_SERIAL && a->spec->device_ports > PORTS_PER_SLOT);
}

char *qemu_args__hostdev_id(const Gantry__HeldDevice *held, size_t function)
{
	return str_printf(QEMU_DEVICE_ID "%u-%zu", held->slot, function);
}

/* Drivers of graphics cards need a PCI Express port; the bus of the disks is conventional PCI. */
static void add_qemu_pci_hostdev_arg(struct qemu_args *a, const Gantry__HeldDevice *held, size_t function,
				     json_t *device)
{
	bool port = held->slot < DEVICE_PORTS;
	_cleanup_free_ char *id = qemu_args__hostdev_id(held, function);

	if (port)
		json_object_set_new(device, "bus", json_sprintf("port%u", held->slot));
	else
		assign_hotplug_slot(a, device, 0);
	json_object_set_new(device, "addr",
			    json_sprintf("%x.%zx", port ? 0 : QEMU_SLOT_DEVICES + held->slot - DEVICE_PORTS, function));
	json_object_set_new(device, "id", json_string(id));
	if (held->n_addresses > 1)
		json_object_set_new(device, "multifunction", json_true());
	add_qemu_json_arg(a, "-device", device);
}

/* QEMU opens the device at this port whenever one with this ID appears there. */
static void add_qemu_usb_hostdev_arg(struct qemu_args *a, const Gantry__HeldDevice *held)
{
	_cleanup_free_ char *controller = qemu_args__hostdev_id(held, 0), *id = qemu_args__hostdev_id(held, 1);
	const char *port = strchr(held->addresses[0], '-');
	unsigned vendor = 0, product = 0;

	sscanf(held->id, "%4x:%4x", &vendor, &product);
	add_qemu_pci_hostdev_arg(a, held, 0, json_pack("{s:s}", "driver", "qemu-xhci"));
	add_qemu_json_arg(a, "-device",
			  json_pack("{s:s, s:s, s:o, s:i, s:s, s:i, s:i}", "driver", "usb-host", "id", id, "bus",
				    json_sprintf("%s.0", controller), "hostbus", atoi(held->addresses[0]), "hostport",
				    port ? port + 1 : "0", "vendorid", (int)vendor, "productid", (int)product));
}

int qemu_args__add_hostdev(struct qemu_args *a, const Gantry__HeldDevice *held)
{
	char mdev[DEVICE_TEXT_BYTES];

	if (!a->q35 || !held->n_addresses || held->n_addresses > DEVICE_FUNCTIONS || held->slot >= DEVICE_SLOTS)
		return err_set(a->err, EINVAL, "domain '%s': device '%s' has no place in this machine", a->spec->name,
			       held->item);
	if (held->kind == DEVICE(USB)) {
		add_qemu_usb_hostdev_arg(a, held);
	} else if (held->kind == DEVICE(MDEV)) {
		device_mdev_uuid(a->spec->uuid, held, mdev);
		add_qemu_pci_hostdev_arg(a, held, 0,
					 json_pack("{s:s, s:o}", "driver", "vfio-pci", "sysfsdev",
						   json_sprintf("/sys/bus/mdev/devices/%s", mdev)));
	}
	/* A running guest looks at the slot when function 0 arrives. */
	for (size_t i = held->n_addresses; held->kind == DEVICE(PCI) && i-- > 0;)
		add_qemu_pci_hostdev_arg(a, held, i,
					 json_pack("{s:s, s:o}", "driver", "vfio-pci", "sysfsdev",
						   json_sprintf("/sys/bus/pci/devices/%s", held->addresses[i])));
	return 0;
}

/* Adds the devices of the host, and their ports. These are further functions in the slots of other devices, because the
 * root bus has no free slot. */
static int add_qemu_hostdev_args(struct qemu_args *a)
{
	int rc = 0;

	for (unsigned i = 0; a->q35 && i < a->spec->device_ports && i < DEVICE_PORTS; i++)
		add_qemu_json_arg(
			a, "-device",
			json_pack("{s:s, s:o, s:s, s:o, s:i}", "driver", "pcie-root-port", "id",
				  json_sprintf("port%u", i), "bus", "pcie.0", "addr",
				  json_sprintf("%x.%x", i < PORTS_PER_SLOT ? QEMU_SLOT_WATCHDOG : QEMU_SLOT_SERIAL,
					       i % PORTS_PER_SLOT + 1),
				  "chassis", (int)i + 1));
	for (size_t i = 0; rc == 0 && i < a->spec->n_held; i++)
		rc = qemu_args__add_hostdev(a, a->spec->held[i]);
	return rc;
}

/* ---- Shared directories: a virtiofs device for each, whose requests a virtiofsd answers. */

char *qemu_args_virtiofsd_file_path(const char *run_dir, size_t i, const char *ending)
{
	return str_printf("%s/share%zu%s", run_dir, i, ending);
}

/* They are further functions of the balloon's slot: not every machine has a slot left. */
static int add_qemu_virtiofs_args(struct qemu_args *a)
{
	if (a->spec->n_shares > LIMIT_DOMAIN_SHARES)
		return err_set(a->err, EINVAL, "domain '%s': more than %d shares", a->spec->name, LIMIT_DOMAIN_SHARES);
	for (size_t i = 0; i < a->spec->n_shares; i++) {
		_cleanup_free_ char *id = str_printf("share%zu", i),
				    *path = qemu_args_virtiofsd_file_path(a->host->run_dir, i, ".sock"),
				    *escaped = qemu_args_escape(path);
		json_t *device = json_pack("{s:s, s:s, s:s, s:s, s:i}", "driver", "vhost-user-fs-pci", "id", id,
					   "chardev", id, "tag", a->spec->shares[i]->tag, "queue-size", 1024);

		add(a, "-chardev", "socket,id=%s,path=%s", id, escaped);
		assign_pci_address(a, device, QEMU_SLOT_BALLOON, 1, i + 1, QEMU_SLOT_FUNCTIONS);
		add_qemu_json_arg(a, "-device", device);
	}
	return 0;
}

/* ---- UEFI: the firmware, its variables, Secure Boot and the TPM. */

/* As with disks: the next host must read what this one wrote. */
static json_t *build_firmware_blockdev(const struct qemu_args *a, const char *uri)
{
	json_t *node = build_protocol_blockdev(a, uri);

	if (node)
		json_object_set_new(node, "cache", json_pack("{s:b, s:b}", "direct", 1, "no-flush", 0));
	return node;
}

char *qemu_args_nvram_name_for_qemu_img(const char *uri)
{
	json_t *node = build_firmware_blockdev(&(struct qemu_args){0}, uri), *raw;

	if (!node)
		return NULL;
	/* QEMU writes only the variables, and gantry-firmware only what is behind them. */
	if (json_object_get(node, "filename"))
		json_object_set_new(node, "locking", json_string("off"));
	json_object_del(node, "aio");
	raw = json_pack("{s:s, s:o}", "driver", "raw", "file", node);
	_cleanup_free_ char *text = json_dumps(raw, JSON_COMPACT);
	json_decref(raw);
	return str_printf("json:%s", text);
}

int qemu_args__add_uefi_vars(struct qemu_args *a, const char *uri)
{
	json_t *file = build_firmware_blockdev(a, uri);

	if (!file)
		return err_set_status(a->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
				      "domain '%s': the path of its UEFI variable store is invalid: '%s'",
				      a->spec->name, uri);
	json_object_set_new(file, "node-name", json_string(QEMU_UEFI_NODE "-file"));
	add_qemu_json_arg(a, "-blockdev", file);
	/* A device, or a store with the state of a TPM, is larger than the flash chip. QEMU requires the same size. */
	add_qemu_json_arg(a, "-blockdev",
			  json_pack("{s:s, s:s, s:i, s:s}", "driver", "raw", "node-name", QEMU_UEFI_NODE, "size",
				    FIRMWARE_VARS_BYTES, "file", QEMU_UEFI_NODE "-file"));
	return 0;
}

/* Only the firmware's code in system management mode may write the variables. This build cannot wake from S3. */
static void add_qemu_secure_boot_args(struct qemu_args *a)
{
	add(a, "-machine", "smm=on");
	add(a, "-global", "driver=cfi.pflash01,property=secure,value=on");
	add(a, "-global", "ICH9-LPC.disable_s3=1");
}

static void add_qemu_tpm_args(struct qemu_args *a)
{
	add(a, "-chardev", "socket,id=swtpm,fd=%d", QEMU_TPM_FD);
	add(a, "-tpmdev", "emulator,id=tpm,chardev=swtpm");
	add_qemu_json_arg(a, "-device", json_pack("{s:s, s:s}", "driver", "tpm-crb", "tpmdev", "tpm"));
}

/* Adds the firmware with its variables, Secure Boot and the TPM.
 * Adds two flash chips, as on the board of a PC: the firmware and its variables. */
static int add_qemu_uefi_args(struct qemu_args *a)
{
	_cleanup_free_ char *shown = str_printf("%s/uefi-vars", a->host->run_dir);

	add_qemu_json_arg(a, "-blockdev",
			  json_pack("{s:s, s:s, s:s, s:b}", "driver", "file", "filename",
				    a->spec->secure_boot ? QEMU_UEFI_SECURE_CODE : QEMU_UEFI_CODE, "node-name",
				    "uefi-code", "read-only", 1));
	if (a->spec->secure_boot)
		add_qemu_secure_boot_args(a);
	if (a->spec->tpm)
		add_qemu_tpm_args(a);
	return qemu_args__add_uefi_vars(a, a->host->uefi_vars ? a->host->uefi_vars : shown);
}

/* ---- The whole command line */

static int add_firmware_and_kernel_args(struct qemu_args *a)
{
	const Gantry__DomainSpec *spec = a->spec;
	const char *fw = spec->firmware;

	int rc = firmware_has_nvram_store(spec) ? add_qemu_uefi_args(a) : 0;

	if (rc < 0)
		return rc;
	if (*fw == '/')
		add(a, "-bios", "%s", fw);
	else if (*fw && !firmware_has_nvram_store(spec) && strcmp(fw, "bios") && strcmp(fw, "seabios"))
		return err_set_status(a->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
				      "domain '%s': firmware '%s' is unknown: use bios, uefi or an absolute path",
				      spec->name, fw);
	_cleanup_free_ char *cmdline = spec_guest_kernel_cmdline(spec);
	struct qemu_args_kernel kernel = a->host->kernel;
	if (spec_is_direct_kernel_boot(spec))
		kernel = (struct qemu_args_kernel){spec->kernel, spec->ramdisk, cmdline};
	if (kernel.path)
		add(a, "-kernel", "%s", kernel.path);
	if (kernel.initrd && *kernel.initrd)
		add(a, "-initrd", "%s", kernel.initrd);
	if (kernel.cmdline && *kernel.cmdline)
		add(a, "-append", "%s", kernel.cmdline);
	return 0;
}

static void add_qmp_and_console_args(struct qemu_args *a)
{
	_cleanup_free_ char *run = qemu_args_escape(a->host->run_dir), *sockets = socket_path_prefix(a);

	/* Two monitors: the second one, out of band, still answers when the first is frozen by a stalled migration. */
	add(a, "-chardev", "socket,id=qmp,path=%sqmp.sock," QEMU_MONITOR_SOCKET_OPTIONS, sockets);
	add(a, "-mon", "chardev=qmp,mode=control");
	add(a, "-chardev", "socket,id=oob,path=%soob.sock," QEMU_MONITOR_SOCKET_OPTIONS, sockets);
	add(a, "-mon", "chardev=oob,mode=control");
	add(a, "-chardev",
	    "socket,id=console,path=%sconsole.sock,server=on,wait=off,logfile=%s/" QEMU_CONSOLE_FIFO ",logappend=on",
	    sockets, run);
	add(a, "-serial", "chardev:console");
	add(a, "-chardev", "socket,id=" QEMU_GUEST_AGENT_ID ",path=%sagent.sock,server=on,wait=off", sockets);
}

/* Adds a device that is alone in its slot, so that it always fits. */
static void add_qemu_device_at_pci_slot(struct qemu_args *a, int slot, json_t *device)
{
	assign_pci_address(a, device, slot, 1, 0, 1);
	if (slot_has_pcie_root_ports(a, slot))
		json_object_set_new(device, "multifunction", json_true());
	add_qemu_json_arg(a, "-device", device);
}

static void add_qemu_standard_devices(struct qemu_args *a)
{
	json_t *balloon =
		json_pack("{s:s, s:s, s:b}", "driver", "virtio-balloon-pci", "id", "balloon", "deflate-on-oom", 1);

	if (a->run->free_page_reporting)
		json_object_set_new(balloon, "free-page-reporting", json_true());
	if (a->spec->n_shares)
		json_object_set_new(balloon, "multifunction", json_true());
	if (a->q35)
		add_qemu_device_at_pci_slot(a, QEMU_SLOT_BRIDGE,
					    json_pack("{s:s, s:s}", "driver", "pcie-pci-bridge", "id", PLUG_BUS));
	add_qemu_device_at_pci_slot(a, QEMU_SLOT_BALLOON, balloon);
	add_qemu_json_arg(a, "-device", json_pack("{s:s}", "driver", "pvpanic"));
	/* When a guest arrives, QEMU writes this ID into its memory and notifies it. */
	if (*a->run->vm_genid)
		add_qemu_json_arg(a, "-device", json_pack("{s:s, s:s}", "driver", "vmgenid", "guid", a->run->vm_genid));
	/* With ioeventfd each of its 64 queues has a descriptor, which QEMU's main loop polls at every turn, and which
	 * is removed and added again whenever the guest is paused. The guest does not see the difference. */
	add_qemu_device_at_pci_slot(
		a, QEMU_SLOT_SERIAL,
		json_pack("{s:s, s:s, s:b}", "driver", "virtio-serial-pci", "id", "serial", "ioeventfd", 0));
	add_qemu_json_arg(a, "-device",
			  json_pack("{s:s, s:s, s:s, s:s, s:s}", "driver", "virtserialport", "id", QEMU_GUEST_AGENT_ID,
				    "bus", "serial.0", "chardev", QEMU_GUEST_AGENT_ID, "name",
				    "org.qemu.guest_agent.0"));
	/* The watchdog is inactive until the guest starts it. */
	add_qemu_device_at_pci_slot(a, QEMU_SLOT_WATCHDOG,
				    json_pack("{s:s, s:s}", "driver", "i6300esb", "id", "watchdog"));
}

/* Comes after the guest agent's port, whose number on the bus must not change. */
static void add_xenstore_virtio_port_args(struct qemu_args *a)
{
	_cleanup_free_ char *sockets = socket_path_prefix(a);

	if (!a->spec->xenstore_port)
		return;
	add(a, "-chardev", "socket,id=xenstore,path=%s" QEMU_XENSTORE_SOCKET ",server=on,wait=off", sockets);
	add_qemu_json_arg(a, "-device",
			  json_pack("{s:s, s:s, s:s, s:s, s:s}", "driver", "virtserialport", "id", "xenstore", "bus",
				    "serial.0", "chardev", "xenstore", "name", "org.gantry.xenstore.0"));
}

static void add_name_uuid_and_sandbox_args(struct qemu_args *a)
{
	_cleanup_free_ char *name = qemu_args_escape(a->spec->name);

	add(a, "-name", "guest=%s,process=qemu:%s,debug-threads=on", name, name);
	add(a, "-uuid", "%s", a->spec->uuid);
	add(a, "-S", NULL);
	add(a, "-no-user-config", NULL);
	add(a, "-nodefaults", NULL);
	/* To give up its privileges QEMU needs this permission. It cannot gain any, because it may not start programs.
	 */
	add(a, "-sandbox", SANDBOX, a->host->uid ? "allow" : "deny");
	if (a->host->uid)
		add(a, a->host->qemu_version < QEMU_9_1 ? "-runas" : "-run-with", "%s%" PRIu32 ":%" PRIu32,
		    a->host->qemu_version < QEMU_9_1 ? "" : "user=", a->host->uid, a->host->uid);
	add(a, "-msg", "timestamp=on");
	add(a, "-display", "none");
	if (a->host->incoming)
		add(a, "-incoming", "defer");
	/* Only root may open that device. QEMU opens it when the capability is first set, and keeps it open. */
	if (a->host->userfaultfd && a->host->qemu_version >= QEMU_8_0)
		add(a, "-global", "migration.x-postcopy-ram=on");
}

static void add_smbios_args(struct qemu_args *a)
{
	for (size_t i = 0; i < a->spec->n_smbios; i++) {
		const struct smbios_field *f = smbios_field_of(a->spec->smbios[i]);
		_cleanup_free_ char *value = f ? qemu_args_escape(a->spec->smbios[i] + strlen(f->key) + 1) : NULL;

		if (f)
			add(a, "-smbios", "type=%u,%s=%s", f->table, f->name, value);
	}
}

static int build_qemu_args(const Gantry__DomainSpec *spec, const Gantry__RunRecord *run,
			   const struct qemu_args_host *host, char ***ret, struct err *err)
{
	struct qemu_args a = {.spec = spec, .host = host, .err = err};
	int rc;

	a.run = run;
	a.q35 = !*spec->machine || strstr(spec->machine, "q35");
	if (spec->secure_boot || spec->tpm)
		add(&a, QEMU_FIRMWARE_PROGRAM, "%s", host->run_dir);
	if (host->profile)
		add(&a, QEMU_PROFILE_PROGRAM, "--profile=%s", host->profile);
	push_qemu_arg(&a, str_dup(host->binary));
	add_name_uuid_and_sandbox_args(&a);
	rc = add_qemu_machine_args(&a);
	if (rc == 0)
		rc = add_qemu_memory_backend(&a);
	if (rc == 0)
		rc = add_firmware_and_kernel_args(&a);
	add_smbios_args(&a);
	add_qmp_and_console_args(&a);
	add_qemu_standard_devices(&a);
	add_xenstore_virtio_port_args(&a);
	if (rc == 0)
		rc = add_qemu_display_args(&a);
	if (rc == 0)
		rc = add_qemu_disk_args(&a);
	if (rc == 0)
		rc = add_qemu_virtiofs_args(&a);
	if (rc == 0)
		rc = add_qemu_nic_args(&a);
	if (rc == 0)
		rc = add_qemu_hostdev_args(&a);
	if (rc == 0)
		rc = qemu_args__check_utf8(&a);
	if (rc < 0) {
		strv_free(a.v);
		return rc;
	}
	*ret = a.v;
	return 0;
}

/* Requests wait for a server that is started again. Those for the block status must never fail: the guest would read
 * garbage instead of an error (findings/qemu-stream-read-without-data.sh). */
#define RECONNECT_S (10 * 365 * 86400)

char *qemu_live_restore_node_name(const Gantry__Disk *disk)
{
	return str_printf("fill-%s", disk->vdev);
}

json_t *qemu_live_restore_blockdev(const Gantry__Disk *disk, const char *socket)
{
	_cleanup_free_ char *name = qemu_live_restore_node_name(disk);

	return json_pack("{s:s, s:s, s:{s:s, s:s}, s:b, s:i}", "driver", "nbd", "node-name", name, "server", "type",
			 "unix", "path", socket, "read-only", 1, "reconnect-delay", RECONNECT_S);
}

int qemu_args_build(const Gantry__DomainSpec *spec, const struct qemu_args_host *host, char ***ret, struct err *err)
{
	_cleanup_free_ char *version =
		str_printf("%u.%u", QEMU_MAJOR(host->qemu_version), host->qemu_version >> 8 & 0xff);
	Gantry__RunRecord *boot = host->run ? NULL : run_record_new(spec, host->accel, version, qemu_release(version));
	int rc = build_qemu_args(spec, host->run ?: boot, host, ret, err);

	if (boot)
		gantry__run_record__free_unpacked(boot, NULL);
	return rc;
}
