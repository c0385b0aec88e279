/* <devices> of libvirt's XML: disks, NICs, the display. Devices that every domain has are skipped, all others
 * give a warning. */
#include "lib/formats/libvirt_devices.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/network_kind.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/spec/vdev.h"

#define RATE_INTERVAL_US 50000u /* xl's interval; libvirt has none */

/* Notes <boot order='N'/> of a device for the boot order. */
static void record_libvirt_boot_order(struct xmlfile_reader *r, const xmlNode *device, char kind)
{
	uint64_t order;

	if (xmlfile__parse_number(xmlfile__attribute(xmlfile__child(device, "boot"), "order"), &order) &&
	    order < sizeof(r->boot))
		r->boot[order] = kind;
}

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
static int parse_libvirt_disk_source(struct xmlfile_reader *r, const xmlNode *source, const char *type, Gantry__Disk *d)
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

static int parse_libvirt_disk_format(struct xmlfile_reader *r, const xmlNode *driver, Gantry__Disk *d)
{
	static const char *const formats[] = {"raw", "qcow2", "qcow", "vpc", "qed"}; /* in the order of DiskFormat */
	const char *type = xmlfile__attribute(driver, "type");

	for (size_t i = 0; i < ARRAY_SIZE(formats); i++)
		if (strcmp(formats[i], type) == 0)
			d->format = (Gantry__DiskFormat)i;
	if (type[0] != '\0' && d->format == GANTRY__DISK_FORMAT__DISK_FORMAT_RAW && strcmp(type, "raw") != 0 &&
	    strcmp(type, "aio") != 0)
		return xmlfile__fail(r, driver, "<disk>: unknown format '%.20s'; convert the image to qcow2", type);
	d->discard = strcmp(xmlfile__attribute(driver, "discard"), "unmap") == 0;
	return 0;
}

/* libvirt boots from the disk with the lowest <boot order>, else from the first one of the bus that it lists first. */
static void record_libvirt_boot_disk(struct xmlfile_reader *r, const xmlNode *node)
{
	const char *bus = xmlfile__attribute(xmlfile__child(node, "target"), "bus");
	size_t i = r->spec->n_disks - 1;
	struct vdev mine, first;
	uint64_t order;

	if (!xmlfile__parse_number(xmlfile__attribute(xmlfile__child(node, "boot"), "order"), &order))
		order = UINT64_MAX;
	if (r->boot_bus && order == r->boot_order &&
	    (strcmp(bus, r->boot_bus) != 0 || vdev_parse(r->spec->disks[i]->vdev, &mine) < 0 ||
	     vdev_parse(r->spec->disks[r->boot_disk]->vdev, &first) < 0 || vdev_compare_disk_order(&mine, &first) >= 0))
		return;
	if (r->boot_bus && order > r->boot_order)
		return;
	r->boot_disk = i;
	r->boot_order = order;
	r->boot_bus = bus;
}

static int parse_libvirt_disk(struct xmlfile_reader *r, const xmlNode *node)
{
	const xmlNode *target = xmlfile__child(node, "target");
	const char *device = xmlfile__attribute(node, "device"), *type = xmlfile__attribute(node, "type");

	if (strcmp(device, "floppy") == 0) {
		xmlfile__warn(r, node, "<disk device='floppy'> is ignored");
		return 0;
	}
	Gantry__Disk *d = PB_NEW(Gantry__Disk, gantry__disk__init);
	_cleanup_free_ char *vdev = translate_libvirt_disk_name(target);
	pb_set_string(&d->vdev, vdev);
	d->cdrom = strcmp(device, "cdrom") == 0;
	d->readonly = d->cdrom || xmlfile__child(node, "readonly");
	int rc = parse_libvirt_disk_source(r, xmlfile__child(node, "source"), type, d);
	d->empty = rc == 1;
	rc = rc < 0 ? rc : parse_libvirt_disk_format(r, xmlfile__child(node, "driver"), d);
	if (d->empty)
		d->format = GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY;
	PB_APPEND(r->spec, disks, d);
	record_libvirt_boot_order(r, node, d->cdrom ? 'd' : 'c');
	if (rc == 0 && !d->cdrom)
		record_libvirt_boot_disk(r, node);
	if (xmlfile__child(node, "shareable"))
		xmlfile__warn(r, node, "<disk> %s: <shareable> is ignored: a disk can only have one writer", vdev);
	if (xmlfile__child(node, "encryption") || xmlfile__child(node, "iotune"))
		xmlfile__warn(r, node, "<disk> %s: encryption and iotune are ignored", vdev);
	return rc;
}

static void parse_libvirt_nic_bandwidth(const xmlNode *bandwidth, Gantry__Nic *n)
{
	uint64_t kilobytes_s;

	/* xl limits what the guest sends. */
	if (!xmlfile__parse_number(xmlfile__attribute(xmlfile__child(bandwidth, "outbound"), "average"),
				   &kilobytes_s) ||
	    kilobytes_s == 0 || kilobytes_s > UINT32_MAX)
		return;
	n->rate_interval_us = RATE_INTERVAL_US;
	n->rate_bytes_per_interval = kilobytes_s * 1000 * RATE_INTERVAL_US / 1000000;
}

static void parse_libvirt_vlan(struct xmlfile_reader *r, const xmlNode *vlan, Gantry__Nic *n)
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

static int parse_libvirt_interface(struct xmlfile_reader *r, const xmlNode *node)
{
	const xmlNode *source = xmlfile__child(node, "source");
	const char *type = xmlfile__attribute(node, "type"),
		   *target = xmlfile__attribute(xmlfile__child(node, "target"), "dev");
	uint64_t mtu;

	Gantry__Nic *n = PB_NEW(Gantry__Nic, gantry__nic__init);
	_cleanup_free_ char *mac = str_dup(xmlfile__attribute(xmlfile__child(node, "mac"), "address"));
	for (char *p = mac; *p != '\0'; p++)
		if (*p >= 'A' && *p <= 'F')
			*p = (char)(*p - 'A' + 'a');
	pb_set_string(&n->mac, mac);
	/* The bridge of a libvirt network exists only there. */
	if (strcmp(type, "network") != 0)
		pb_set_string(&n->bridge, xmlfile__attribute(source, "bridge"));
	pb_set_string(&n->model, xmlfile__attribute(xmlfile__child(node, "model"), "type"));
	pb_set_string(&n->ip, xmlfile__attribute(xmlfile__child(node, "ip"), "address"));
	/* Names that libvirt generates are dropped. */
	if (strncmp(target, "vnet", 4) != 0 && strncmp(target, "macvtap", 7) != 0)
		pb_set_string(&n->ifname, target);
	if (xmlfile__parse_number(xmlfile__attribute(xmlfile__child(node, "mtu"), "size"), &mtu) && mtu >= 68 &&
	    mtu <= 65535)
		n->mtu = (uint32_t)mtu;
	parse_libvirt_nic_bandwidth(xmlfile__child(node, "bandwidth"), n);
	parse_libvirt_vlan(r, xmlfile__child(node, "vlan"), n);
	if (n->bridge[0] == '\0' && source)
		xmlfile__warn(r, node,
			      "<interface type='%.20s'>: '%.40s' is ignored: the NIC uses the host's default bridge",
			      type,
			      source->properties && source->properties->children
				      ? (const char *)source->properties->children->content
				      : "");
	if (n->vlan[0] != '\0' && vlan_parse_untagged(n->vlan) == 0)
		xmlfile__warn(r, node, "<interface>: <vlan> is not applied: a NIC is in one VLAN, without tags");
	if (xmlfile__child(node, "filterref"))
		xmlfile__warn(r, node, "<interface>: <filterref> is ignored");
	PB_APPEND(r->spec, nics, n);
	record_libvirt_boot_order(r, node, 'n');
	return 0;
}

static int parse_libvirt_graphics(struct xmlfile_reader *r, const xmlNode *node)
{
	const char *type = xmlfile__attribute(node, "type"), *listen = xmlfile__attribute(node, "listen");
	uint64_t port;

	if (strcmp(type, "vnc") != 0 && strcmp(type, "spice") != 0) {
		xmlfile__warn(r, node, "<graphics type='%.20s'> is ignored", type);
		return 0;
	}
	if (r->spec->n_displays > 0)
		return 0;
	if (type[0] == 's')
		xmlfile__warn(r, node, "<graphics type='spice'>: the domain gets VNC");
	Gantry__Display *d = PB_NEW(Gantry__Display, gantry__display__init);
	d->vnc = true;
	bool fixed = type[0] == 'v' && xmlfile__parse_number(xmlfile__attribute(node, "port"), &port) && port >= 5900 &&
		     port <= 65535;
	d->vnc_unused = !fixed || strcmp(xmlfile__attribute(node, "autoport"), "yes") == 0;
	d->vnc_display = fixed && !d->vnc_unused ? (uint32_t)port - 5900 : 0;
	pb_set_string(&d->vnc_listen,
		      listen[0] != '\0' ? listen : xmlfile__attribute(xmlfile__child(node, "listen"), "address"));
	pb_set_string(&d->vnc_password, xmlfile__attribute(node, "passwd"));
	pb_set_string(&d->keymap, xmlfile__attribute(node, "keymap"));
	PB_APPEND(r->spec, displays, d);
	return 0;
}

static int parse_libvirt_video(struct xmlfile_reader *r, const xmlNode *node)
{
	static const char *const models[][2] = {{"vga", "std"},	      {"cirrus", "cirrus"}, {"qxl", "qxl"},
						{"virtio", "virtio"}, {"none", "none"},	    {"bochs", "std"},
						{"xen", ""}};
	const xmlNode *model = xmlfile__child(node, "model");
	const char *type = xmlfile__attribute(model, "type");
	uint64_t vram;

	if (r->spec->vga[0] != '\0')
		return 0;
	for (size_t i = 0; i < ARRAY_SIZE(models); i++) {
		if (strcmp(models[i][0], type) != 0)
			continue;
		pb_set_string(&r->spec->vga, models[i][1]);
		if (strcmp(type, "vga") == 0 && xmlfile__parse_number(xmlfile__attribute(model, "vram"), &vram) &&
		    vram >= 1024 && vram <= 4096 * 1024)
			r->spec->video_memory_mib = (uint32_t)(vram / 1024);
		return 0;
	}
	xmlfile__warn(r, node, "<video>: '%.20s' is not supported: the guest gets a standard VGA", type);
	return 0;
}

int libvirt__read_devices(struct xmlfile_reader *r, const xmlNode *devices)
{
	static const struct {
		const char *element;
		int (*read)(struct xmlfile_reader *r, const xmlNode *node);
	} readers[] = {{"disk", parse_libvirt_disk},
		       {"interface", parse_libvirt_interface},
		       {"graphics", parse_libvirt_graphics},
		       {"video", parse_libvirt_video}};
	/* Every domain has these or an equivalent; the TPM is read with the firmware. */
	static const char *const there[] = {"emulator", "controller", "serial",	 "console", "input", "memballoon",
					    "panic",	"watchdog",   "channel", "audio",   "tpm"};
	int rc = 0;

	for (const xmlNode *c = devices ? devices->children : NULL; c && rc == 0; c = c->next) {
		bool known = c->type != XML_ELEMENT_NODE;
		for (size_t i = 0; !known && i < ARRAY_SIZE(readers); i++) {
			if (!xmlfile__is_element(c, readers[i].element))
				continue;
			rc = readers[i].read(r, c);
			known = true;
		}
		for (size_t i = 0; !known && i < ARRAY_SIZE(there); i++)
			known = xmlfile__is_element(c, there[i]);
		if (!known)
			xmlfile__warn(r, c, "<%s> is ignored", c->name);
	}
	return rc;
}
