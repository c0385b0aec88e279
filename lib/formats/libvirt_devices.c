/* <devices> of libvirt's XML: disks, NICs, the display. */
#include "lib/formats/foreign_hardware.h"
#include "lib/formats/foreign_text.h"
#include "lib/formats/libvirt_devices.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/network_kind.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/spec/boot_disk.h"
#include "lib/spec/disk_hardware.h"
#include "lib/spec/vdev.h"

#define SCSI_CONTROLLERS 16

const char *const libvirt__scsi_models[] = {"virtio-scsi", "lsilogic", "lsisas1078", "lsisas1068", "vmpvscsi"};

struct devices {
	struct foreign_reader *r;
	const char *scsi[SCSI_CONTROLLERS]; /* the models, by their index */
	char boot[64];			    /* [i]: the kind of device (c, d, n) that is tried at place i */
	size_t boot_disk;		    /* the boot disk so far, its place in the order and its bus (NULL: none) */
	uint64_t boot_order;
	const char *boot_bus;
	bool nic_has_slot;
};

/* Records <boot order='N'/> of a device, and returns N; UINT64_MAX if there is none. */
static uint64_t record_libvirt_boot_order(struct devices *all, const xmlNode *device, char kind)
{
	uint64_t order = UINT64_MAX;

	if (xmlfile__attribute_number(xmlfile__child(device, "boot"), "order", 0, sizeof(all->boot) - 1, &order))
		all->boot[order] = kind;
	return order;
}

/* ---- disks ---- */

/* Translates the name of a disk: vda on virtio becomes xvda; on sata and ide hda; on scsi and usb sda. */
static char *translate_libvirt_disk_name(const xmlNode *target)
{
	const char *dev = xmlfile__attribute(target, "dev"), *bus = xmlfile__attribute(target, "bus"), *family = "xvd",
		   *letters = dev;
	struct vdev vdev;

	letters += strncmp(dev, "xvd", 3) == 0 ? 3 : strlen(dev) >= 2 ? 2 : 0;
	if (strcmp(bus, "ide") == 0 || strcmp(bus, "sata") == 0)
		family = "hd";
	else if (strcmp(bus, "scsi") == 0 || strcmp(bus, "usb") == 0)
		family = "sd";
	else if (bus[0] == '\0' && vdev_parse(dev, &vdev) == 0)
		return str_dup(dev);
	return str_printf("%s%s", family, letters);
}

/* Reads the disk's source. Returns 1 if the drive is empty. */
static int parse_libvirt_disk_source(struct foreign_reader *r, const xmlNode *source, const char *type, Gantry__Disk *d)
{
	const char *file = xmlfile__attribute(source, "file"), *dev = xmlfile__attribute(source, "dev");
	const char *protocol = xmlfile__attribute(source, "protocol");

	if (strcmp(type, "volume") == 0) {
		pb_set_string(&d->pool, xmlfile__attribute(source, "pool"));
		pb_set_string(&d->volume, xmlfile__attribute(source, "volume"));
		return d->pool[0] == '\0' || d->volume[0] == '\0';
	}
	if (strcmp(type, "network") == 0) {
		return xmlfile__fail(r, source,
				     "<disk>: hosts cannot access '%.20s:%.80s'; put the image into a pool, and name "
				     "the volume here",
				     protocol, xmlfile__attribute(source, "name"));
	}
	pb_set_string(&d->path, file[0] != '\0' ? file : dev);
	return d->path[0] == '\0';
}

static int parse_libvirt_disk_format(struct foreign_reader *r, const xmlNode *driver, Gantry__Disk *d)
{
	static const char *const formats[] = {"raw", "qcow2", "qcow", "vpc", "qed"}; /* in the order of DiskFormat */
	const char *type = xmlfile__attribute(driver, "type");

	for (size_t i = 0; i < ARRAY_SIZE(formats); i++)
		if (strcmp(formats[i], type) == 0)
			d->format = (Gantry__DiskFormat)i;
	if (type[0] != '\0' && d->format == GANTRY__DISK_FORMAT__DISK_FORMAT_RAW && strcmp(type, "raw") != 0 &&
	    strcmp(type, "aio") != 0)
		return xmlfile__fail(r, driver, "<disk>: unknown format '%.20s'; convert the image to qcow2", type);
	d->discard = xmlfile__attribute_is(driver, "discard", "unmap");
	return 0;
}

/* libvirt boots from the disk with the lowest <boot order>, else from the first one of the bus that it lists first. */
static void record_libvirt_boot_disk(struct devices *all, const char *bus, uint64_t order)
{
	const Gantry__DomainSpec *spec = all->r->spec;
	size_t i = spec->n_disks - 1;
	struct vdev mine, first;

	if (all->boot_bus && order == all->boot_order &&
	    (strcmp(bus, all->boot_bus) != 0 || vdev_parse(spec->disks[i]->vdev, &mine) < 0 ||
	     vdev_parse(spec->disks[all->boot_disk]->vdev, &first) < 0 || vdev_compare_disk_order(&mine, &first) >= 0))
		return;
	if (all->boot_bus && order > all->boot_order)
		return;
	all->boot_disk = i;
	all->boot_order = order;
	all->boot_bus = bus;
}

static void parse_libvirt_scsi_controller(struct devices *all, const xmlNode *node)
{
	uint64_t index = 0;

	if (!xmlfile__attribute_is(node, "type", "scsi"))
		return;
	const char *model = xmlfile__attribute(node, "model");
	xmlfile__attribute_number(node, "index", 0, SCSI_CONTROLLERS - 1, &index);
	all->scsi[index] = strstr(model, "virtio")		   ? "virtio-scsi"
			   : !*model || strcmp(model, "auto") == 0 ? "lsi53c895a"
								   : model;
	for (size_t i = 0; disk_scsi_controllers[i]; i++)
		if (strcmp(model, libvirt__scsi_models[i]) == 0)
			all->scsi[index] = disk_scsi_controllers[i];
}

static const char *libvirt_controller_of(const struct devices *all, const xmlNode *disk, const struct vdev *vdev)
{
	const char *bus = xmlfile__attribute(xmlfile__child(disk, "target"), "bus");
	uint64_t index = 0;

	xmlfile__attribute_number(xmlfile__child(disk, "address"), "controller", 0, SCSI_CONTROLLERS - 1, &index);
	if (*bus ? strcmp(bus, "scsi") == 0 : vdev->family == VDEV_SD)
		return all->scsi[index] ?: "virtio-scsi";
	if (!*bus)
		return vdev->family == VDEV_HD ? "ide" : "virtio";
	return strcmp(bus, "xen") == 0 ? "virtio" : bus;
}

/* A paravirtual guest, and a disk that stands for a partition, keep their names. */
static Gantry__Disk *add_libvirt_disk(struct devices *all, const xmlNode *node, bool cdrom)
{
	_cleanup_free_ char *name = translate_libvirt_disk_name(xmlfile__child(node, "target"));
	struct vdev vdev;

	if (all->r->spec->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM && vdev_parse(name, &vdev) == 0 &&
	    vdev.partition == 0)
		return foreign__add_disk(all->r, xmlGetLineNo(node), libvirt_controller_of(all, node, &vdev), vdev.disk,
					 cdrom);
	Gantry__Disk *disk = foreign__add_disk(all->r, xmlGetLineNo(node), "virtio", 0, cdrom);
	if (disk)
		pb_set_string(&disk->vdev, name);
	return disk;
}

static void parse_libvirt_iotune(const xmlNode *iotune, Gantry__Disk *d)
{
	static const char *const limits[][2] = {{"total_bytes", "bps"},	      {"read_bytes", "read-bps"},
						{"write_bytes", "write-bps"}, {"total_iops", "iops"},
						{"read_iops", "read-iops"},   {"write_iops", "write-iops"}};
	uint64_t value;

	for (size_t i = 0; i < 2 * ARRAY_SIZE(limits); i++) {
		_cleanup_free_ char *theirs = str_printf("%s_sec%s", limits[i / 2][0], i % 2 ? "_max" : ""),
				    *ours = str_printf("%s%s", limits[i / 2][1], i % 2 ? "-burst" : "");

		if (xmlfile__text_number(xmlfile__child(iotune, theirs), 0, LIMIT_DISK_RATE, &value))
			foreign__set_disk_limit(d, ours, value);
	}
}

static void parse_libvirt_disk_identity(struct foreign_reader *r, const xmlNode *node, Gantry__Disk *d)
{
	const xmlNode *sizes = xmlfile__child(node, "blockio"), *at = xmlfile__child(node, "address");
	_cleanup_free_ char *serial = xmlfile__text(xmlfile__child(node, "serial")),
			    *wwn = xmlfile__text(xmlfile__child(node, "wwn"));
	/* Without a serial number, /dev/disk/by-id has this name for a SCSI disk. */
	_cleanup_free_ char *drive =
		str_printf("drive-scsi%s-%s-%s-%s", xmlfile__attribute(at, "controller"), xmlfile__attribute(at, "bus"),
			   xmlfile__attribute(at, "target"), xmlfile__attribute(at, "unit"));
	uint64_t bytes;

	foreign__set_disk_identity(r, xmlGetLineNo(node), d,
				   !*serial && at && !d->cdrom && d->vdev[0] == 's' ? drive : serial, wwn);
	if (xmlfile__attribute_number(sizes, "logical_block_size", 0, LIMIT_DISK_BLOCK_BYTES, &bytes))
		d->logical_block_size = (uint32_t)bytes;
	if (xmlfile__attribute_number(sizes, "physical_block_size", 0, LIMIT_DISK_BLOCK_BYTES, &bytes))
		d->physical_block_size = (uint32_t)bytes;
	d->ssd = xmlfile__attribute_is(xmlfile__child(node, "target"), "rotation_rate", "1");
}

static int parse_libvirt_disk(struct devices *all, const xmlNode *node)
{
	struct foreign_reader *r = all->r;
	bool cdrom = xmlfile__attribute_is(node, "device", "cdrom"),
	     floppy = xmlfile__attribute_is(node, "device", "floppy");
	Gantry__Disk *d = floppy ? NULL : add_libvirt_disk(all, node, cdrom);

	if (floppy)
		xmlfile__warn(r, node, "<disk device='floppy'> is ignored");
	if (!d) {
		xmlfile__skip(node);
		return cdrom || floppy ? 0 : -EINVAL;
	}
	d->readonly = xmlfile__child(node, "readonly") || cdrom;
	d->format = GANTRY__DISK_FORMAT__DISK_FORMAT_RAW;
	int rc = parse_libvirt_disk_source(r, xmlfile__child(node, "source"), xmlfile__attribute(node, "type"), d);
	d->empty = rc == 1;
	rc = rc < 0 ? rc : parse_libvirt_disk_format(r, xmlfile__child(node, "driver"), d);
	if (d->empty)
		d->format = GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY;
	uint64_t order = record_libvirt_boot_order(all, node, cdrom ? 'd' : 'c');
	if (!cdrom)
		record_libvirt_boot_disk(all, xmlfile__attribute(xmlfile__child(node, "target"), "bus"), order);
	if (xmlfile__child(node, "shareable"))
		xmlfile__warn(r, node, "<disk> %s: <shareable> is ignored: a disk can only have one writer", d->vdev);
	parse_libvirt_disk_identity(r, node, d);
	parse_libvirt_iotune(xmlfile__child(node, "iotune"), d);
	return rc;
}

/* ---- NICs ---- */

static void parse_libvirt_vlan(struct foreign_reader *r, const xmlNode *vlan, Gantry__Nic *n)
{
	bool trunk = strcmp(xmlfile__attribute(vlan, "trunk"), "yes") == 0;
	struct buf out = {0};

	for (const xmlNode *c = vlan ? vlan->children : NULL; c; c = c->next) {
		uint64_t id;
		if (!xmlfile__is_element(c, "tag"))
			continue;
		if (!xmlfile__parse_number(xmlfile__attribute(c, "id"), &id) || id == 0 || id > 4094)
			xmlfile__warn(r, c, "<vlan>: tag '%.10s' is ignored", xmlfile__attribute(c, "id"));
		else
			buf_printf(&out, "%s%u%s", out.len > 0 ? "/" : "", (unsigned)id, trunk ? "" : "p");
	}
	pb_set_string(&n->vlan, buf_str(&out));
	buf_free(&out);
}

static void parse_libvirt_nic_addresses(const xmlNode *node, Gantry__Nic *n)
{
	struct buf list = {0};

	XMLFILE_EACH (ip, node, "ip")
		buf_printf(&list, "%s%s", list.len ? " " : "", xmlfile__attribute(ip, "address"));
	pb_set_string(&n->ip, buf_str(&list));
	buf_free(&list);
}

static void parse_libvirt_interface(struct devices *all, const xmlNode *node)
{
	struct foreign_reader *r = all->r;
	const xmlNode *source = xmlfile__child(node, "source");
	const char *type = xmlfile__attribute(node, "type"),
		   *target = xmlfile__attribute(xmlfile__child(node, "target"), "dev");
	/* The bridge of a libvirt network exists only there. */
	Gantry__Nic *n =
		foreign__add_nic(r, xmlGetLineNo(node), xmlfile__attribute(xmlfile__child(node, "model"), "type"),
				 xmlfile__attribute(xmlfile__child(node, "mac"), "address"),
				 strcmp(type, "network") == 0 ? "" : xmlfile__attribute(source, "bridge"));
	uint64_t number;

	/* Names that libvirt generates are dropped. */
	if (strncmp(target, "vnet", 4) != 0 && strncmp(target, "macvtap", 7) != 0)
		pb_set_string(&n->ifname, target);
	if (xmlfile__attribute_number(xmlfile__child(node, "mtu"), "size", 68, UINT16_MAX, &number))
		n->mtu = (uint32_t)number;
	/* xl limits what the guest sends. */
	if (xmlfile__attribute_number(xmlfile__child(xmlfile__child(node, "bandwidth"), "outbound"), "average", 0,
				      UINT32_MAX, &number))
		foreign__set_nic_rate(n, number * 1000);
	n->link_down = xmlfile__attribute_is(xmlfile__child(node, "link"), "state", "down");
	parse_libvirt_nic_addresses(node, n);
	parse_libvirt_vlan(r, xmlfile__child(node, "vlan"), n);
	if (n->bridge[0] == '\0' && (source || strcmp(type, "ethernet") != 0)) {
		xmlfile__warn(r, node,
			      "<interface type='%.20s'>: '%.40s' is ignored: the NIC uses the host's default bridge",
			      type,
			      source && source->properties
				      ? xmlfile__attribute(source, (const char *)source->properties->name)
				      : type);
		xmlfile__skip(source);
	}
	if (n->vlan[0] != '\0' && vlan_parse_untagged(n->vlan) == 0)
		xmlfile__warn(r, node, "<interface>: <vlan> is not applied: a NIC is in one VLAN, without tags");
	all->nic_has_slot |= xmlfile__child(node, "address") != NULL;
	record_libvirt_boot_order(all, node, 'n');
}

/* ---- the display, and the rest ---- */

static void parse_libvirt_graphics(struct foreign_reader *r, const xmlNode *node)
{
	const char *type = xmlfile__attribute(node, "type"), *listen = xmlfile__attribute(node, "listen"),
		   *address = xmlfile__attribute(xmlfile__child(node, "listen"), "address");
	bool vnc = strcmp(type, "vnc") == 0;
	uint64_t port = 5900;

	if (!vnc || r->spec->n_displays > 0) {
		xmlfile__warn(r, node, "<graphics type='%.20s'>: the domain gets %s", type,
			      vnc ? "only one display" : "VNC");
		xmlfile__skip(node);
	}
	if (r->spec->n_displays > 0)
		return;
	Gantry__Display *d = foreign__add_display(r);
	d->vnc_unused = !vnc || xmlfile__attribute_is(node, "autoport", "yes") ||
			!xmlfile__attribute_number(node, "port", 5900, UINT16_MAX, &port);
	d->vnc_display = (uint32_t)port - 5900;
	listen = *listen ? listen : address;
	if (form_listen.is(listen))
		pb_set_string(&d->vnc_listen, listen);
	else
		xmlfile__warn(r, node, "<graphics>: the display does not listen on '%.60s': use 'clusterctl vnc'",
			      listen);
	pb_set_string(&d->vnc_password, xmlfile__attribute(node, "passwd"));
	pb_set_string(&d->keymap, xmlfile__attribute(node, "keymap"));
}

static void parse_libvirt_video(struct foreign_reader *r, const xmlNode *model)
{
	static const char *const models[][2] = {{"vga", "std"},	      {"cirrus", "cirrus"}, {"qxl", "qxl"},
						{"virtio", "virtio"}, {"none", "none"},	    {"bochs", "std"},
						{"xen", ""}};
	const char *type = xmlfile__attribute(model, "type");
	uint64_t vram;

	for (size_t i = 0; i < ARRAY_SIZE(models); i++) {
		if (strcmp(models[i][0], type) != 0)
			continue;
		pb_set_string(&r->spec->vga, models[i][1]);
		if (strcmp(type, "vga") == 0 && xmlfile__attribute_number(model, "vram", 1024, 4096 * 1024, &vram))
			r->spec->video_memory_mib = (uint32_t)(vram / 1024);
		return;
	}
	if (model)
		xmlfile__warn(r, model, "<video>: '%.20s' is not supported: the guest gets a standard VGA", type);
}

static void parse_libvirt_standard_devices(struct foreign_reader *r, const xmlNode *devices)
{
	const xmlNode *watchdog = xmlfile__child(devices, "watchdog");

	if (xmlfile__attribute_is(watchdog, "action", "reset"))
		r->spec->on_watchdog = GANTRY__LIFECYCLE_ACTION__LIFECYCLE_RESTART;
	else if (xmlfile__attribute_is(watchdog, "action", "poweroff"))
		r->spec->on_watchdog = GANTRY__LIFECYCLE_ACTION__LIFECYCLE_DESTROY;
	r->was.tpm = xmlfile__child(devices, "tpm");
	/* Every domain has this channel. */
	XMLFILE_EACH (channel, devices, "channel")
		if (xmlfile__attribute_is(xmlfile__child(channel, "target"), "name", "org.qemu.guest_agent.0"))
			xmlfile__skip(channel);
}

static void note_unread_of_libvirt_devices(struct foreign_reader *r, const xmlNode *devices)
{
	for (xmlNode *c = xmlFirstElementChild((xmlNode *)devices); c; c = xmlNextElementSibling(c)) {
		_cleanup_free_ char *path = str_printf("devices/%s", c->name), *subject = str_printf("<%s>", c->name);

		if (foreign_text_list_has("disk interface graphics video", (const char *)c->name))
			xmlfile__note_unread(r, c, path, subject);
	}
}

int libvirt__read_devices(struct foreign_reader *r, const xmlNode *devices)
{
	struct devices all = {.r = r};
	int rc = 0;

	XMLFILE_EACH (controller, devices, "controller")
		parse_libvirt_scsi_controller(&all, controller);
	XMLFILE_EACH (disk, devices, "disk")
		rc = rc ?: parse_libvirt_disk(&all, disk);
	if (rc < 0)
		return rc;
	XMLFILE_EACH (nic, devices, "interface")
		parse_libvirt_interface(&all, nic);
	XMLFILE_EACH (graphics, devices, "graphics")
		parse_libvirt_graphics(r, graphics);
	parse_libvirt_video(r, xmlfile__child(xmlfile__child(devices, "video"), "model"));
	parse_libvirt_standard_devices(r, devices);
	note_unread_of_libvirt_devices(r, devices);
	if (all.nic_has_slot)
		foreign__note_nic_names(r);
	if (all.boot_bus && boot_disk_of_spec(r->spec) != r->spec->disks[all.boot_disk])
		boot_disk_move_to_first(r->spec, all.boot_disk);
	/* The boot order of single devices takes precedence over <os>. */
	if (!mem_is_zero(all.boot, sizeof(all.boot)))
		pb_set_string(&r->spec->boot_order, NULL);
	for (size_t i = 0; i < sizeof(all.boot); i++)
		foreign__add_boot_device(r, all.boot[i]);
	return 0;
}
