/* Lists the devices of the host, and why a domain cannot get some of them. The kernel's Documentation/ABI describes the
 * files: sysfs-bus-pci, sysfs-bus-usb, sysfs-bus-vfio-mdev. */
#include <stdio.h>
#include <string.h>

#include "hypervisor/devices/devices_internal.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"

#define CLASS_PCI_BRIDGE 0x0604
#define USB_CLASS_HUB "09"
#define NO_IOMMU "the host has no IOMMU: switch it on in the firmware, and boot with intel_iommu=on"

/* PCI classes by their first one or two bytes; the first match counts. NULL: a part of the processor or chipset. */
static const struct {
	unsigned code;
	const char *word;
} classes[] = {
	{0x0106, "SATA controller"},
	{0x0108, "NVMe controller"},
	{0x01, "storage controller"},
	{0x02, "network card"},
	{0x03, "graphics card"},
	{0x0403, "sound card"},
	{0x04, "multimedia device"},
	{0x05, NULL},
	{0x06, NULL},
	{0x07, "communication device"},
	{0x0805, "card reader"},
	{0x08, NULL},
	{0x0c03, "USB controller"},
	{0x0c04, "Fibre Channel adapter"},
	{0x0c05, NULL},
	{0x0c07, NULL},
	{0x1101, NULL},
	{0x12, "accelerator"},
	{0x13, NULL},
};

static unsigned class_of(const struct device_tree *t, const char *address)
{
	return (unsigned)strtoul(tree__read(t, PCI_DEVICES "/%s/class", address).text, NULL, 16) >> 8;
}

static const char *class_word(unsigned class)
{
	for (size_t i = 0; i < ARRAY_SIZE(classes); i++)
		if (classes[i].code == (classes[i].code > 0xff ? class : class >> 8))
			return classes[i].word;
	return "device";
}

bool device__is_bridge(const struct device_tree *t, const char *address)
{
	return class_of(t, address) == CLASS_PCI_BRIDGE;
}

static struct word id_of(struct word vendor, struct word product)
{
	struct word id;

	snprintf(id.text, sizeof(id.text), "%04lx:%04lx", strtoul(vendor.text, NULL, 16) & 0xffff,
		 strtoul(product.text, NULL, 16) & 0xffff);
	return id;
}

static struct word pci_id(const struct device_tree *t, const char *address)
{
	return id_of(tree__read(t, PCI_DEVICES "/%s/vendor", address),
		     tree__read(t, PCI_DEVICES "/%s/device", address));
}

struct word device__usb_id(const struct device_tree *t, const char *address)
{
	return id_of(tree__read(t, USB_DEVICES "/%s/idVendor", address),
		     tree__read(t, USB_DEVICES "/%s/idProduct", address));
}

/* Returns NULL at the limit. */
static Gantry__HostDevice *add(Gantry__HostFacts *all, Gantry__DeviceKind kind, const char *address, struct word id)
{
	Gantry__HostDevice *d;

	if (all->n_devices >= LIMIT_HOST_DEVICES)
		return NULL;
	d = PB_NEW(Gantry__HostDevice, gantry__host_device__init);
	d->kind = kind;
	pb_set_string(&d->address, address);
	pb_set_string(&d->id, id.text);
	PB_APPEND(all, devices, d);
	return d;
}

/* ---- PCI ---- */

/* Counts the mediated devices of a type that are not Gantry's, or those that are. */
static unsigned count_instances(const struct device_tree *t, const char *address, const char *type, bool ours)
{
	_cleanup_names_ struct names all =
		tree__list(t, PCI_DEVICES "/%s/mdev_supported_types/%s/devices", address, type);
	unsigned n = 0;

	for (size_t i = 0; i < all.n; i++)
		n += tree__has(t, PATH_DEVICES "/%s", all.v[i]) == ours;
	return n;
}

/* Returns why this function must stay with the host, or NULL. */
static const char *own_obstacle(const struct device_tree *t, const struct host_uses *uses, const char *address)
{
	_cleanup_names_ struct names types = tree__list(t, PCI_DEVICES "/%s/mdev_supported_types", address);

	if (!class_word(class_of(t, address)))
		return "it is a part of the chipset";
	if (atoi(tree__read(t, PCI_DEVICES "/%s/sriov_numvfs", address).text) > 0)
		return "it has virtual functions";
	for (size_t i = 0; i < types.n; i++)
		if (count_instances(t, address, types.v[i], false) || count_instances(t, address, types.v[i], true))
			return "it has mediated devices";
	/* An administrator who does without the console binds the card to vfio-pci. */
	if (atoi(tree__read(t, PCI_DEVICES "/%s/boot_vga", address).text) &&
	    strcmp(tree__link(t, PCI_DEVICES "/%s/driver", address).text, VFIO_DRIVER))
		return "it is the host's console";
	return host_uses__of(t, uses, PCI_DEVICES, address);
}

/* The IOMMU cannot keep the devices of a group apart, so none of them can stay with the host. Owner: caller. */
static char *obstacle_of(const struct device_tree *t, const struct host_uses *uses, const Gantry__HostDevice *d)
{
	_cleanup_names_ struct names group = tree__list(t, PCI_DEVICES "/%s/iommu_group/devices", d->address);
	const char *why = own_obstacle(t, uses, d->address);

	if (why || !*d->group)
		return str_dup(why ? why : NO_IOMMU);
	for (size_t i = 0; i < group.n; i++) {
		if (!strcmp(group.v[i], d->address) || device__is_bridge(t, group.v[i]))
			continue;
		why = own_obstacle(t, uses, group.v[i]);
		if (why)
			return str_printf("%s is in its IOMMU group, and %s", group.v[i], why);
	}
	return NULL;
}

static void add_pci(const struct device_tree *t, const struct host_uses *uses, const char *address,
		    Gantry__HostFacts *all)
{
	const char *word = class_word(class_of(t, address));
	Gantry__HostDevice *d = word ? add(all, DEVICE(PCI), address, pci_id(t, address)) : NULL;

	if (!d)
		return;
	_cleanup_names_ struct names cards = tree__list(t, PCI_DEVICES "/%s/physfn/net", address);
	_cleanup_free_ char *product =
		str_printf("%s%s", word, tree__has(t, PCI_DEVICES "/%s/physfn", address) ? ", virtual function" : "");

	pb_set_string(&d->product, product);
	pb_set_string(&d->driver, tree__link(t, PCI_DEVICES "/%s/driver", address).text);
	pb_set_string(&d->group, tree__link(t, PCI_DEVICES "/%s/iommu_group", address).text);
	pb_set_string(&d->card, cards.n ? cards.v[0] : NULL);
	_cleanup_free_ char *obstacle = obstacle_of(t, uses, d);

	pb_set_string(&d->obstacle, obstacle);
}

static void add_mdev_types(const struct device_tree *t, const char *address, Gantry__HostFacts *all)
{
	_cleanup_names_ struct names types = tree__list(t, PCI_DEVICES "/%s/mdev_supported_types", address);

	for (size_t i = 0; i < types.n; i++) {
		_cleanup_free_ char *folder =
			str_printf(PCI_DEVICES "/%s/mdev_supported_types/%s", address, types.v[i]);
		Gantry__HostDevice *d = add(all, DEVICE(MDEV), address, pci_id(t, address));

		if (!d)
			return;
		pb_set_string(&d->mdev_type, types.v[i]);
		pb_set_string(&d->product, tree__read(t, "%s/name", folder).text);
		pb_set_string(&d->driver, tree__link(t, PCI_DEVICES "/%s/driver", address).text);
		d->instances = (uint32_t)strtoul(tree__read(t, "%s/available_instances", folder).text, NULL, 10) +
			       count_instances(t, address, types.v[i], true);
		if (!d->instances)
			pb_set_string(&d->obstacle, "its card has no room for this type");
	}
}

/* ---- USB ---- */

/* The folder also has root hubs ("usb1") and the interfaces of devices ("1-2:1.0"). */
static void add_usb(const struct device_tree *t, const struct host_uses *uses, const char *address,
		    Gantry__HostFacts *all)
{
	Gantry__HostDevice *d;

	if (address[strspn(address, "0123456789-.")] || !strchr(address, '-') ||
	    !strcmp(tree__read(t, USB_DEVICES "/%s/bDeviceClass", address).text, USB_CLASS_HUB))
		return;
	d = add(all, DEVICE(USB), address, device__usb_id(t, address));
	if (!d)
		return;
	d->usb_number = (uint32_t)atoi(tree__read(t, USB_DEVICES "/%s/devnum", address).text);
	pb_set_string(&d->serial, tree__read(t, USB_DEVICES "/%s/serial", address).text);
	pb_set_string(&d->product, tree__read(t, USB_DEVICES "/%s/product", address).text);
	pb_set_string(&d->driver, tree__link(t, USB_DEVICES "/%s:1.0/driver", address).text);
	pb_set_string(&d->obstacle, host_uses__of(t, uses, USB_DEVICES, address));
}

Gantry__HostFacts *device__scan(const struct device_tree *t, bool exclusive)
{
	_cleanup_names_ struct names pci = tree__list(t, PCI_DEVICES), usb = tree__list(t, USB_DEVICES);
	Gantry__HostFacts *all = PB_NEW(Gantry__HostFacts, gantry__host_facts__init);
	struct host_uses uses = host_uses__find(t, exclusive);

	for (size_t i = 0; i < pci.n; i++)
		add_pci(t, &uses, pci.v[i], all);
	for (size_t i = 0; i < usb.n; i++)
		add_usb(t, &uses, usb.v[i], all);
	for (size_t i = 0; i < pci.n; i++)
		add_mdev_types(t, pci.v[i], all);
	host_uses__free(&uses);
	return all;
}

Gantry__HostFacts *host_devices_scan(const struct device_tree *t)
{
	return device__scan(t, false);
}
