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
	const char *class_name;
} classes[] = {
	{0x0106, "SATA controller"},
	{0x0108, "NVMe controller"},
	{0x01, "storage controller"},
	{0x02, "NIC"},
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

static unsigned read_pci_class(const struct device_tree *t, const char *address)
{
	return (unsigned)strtoul(sysfs__read(t, PCI_DEVICES "/%s/class", address).text, NULL, 16) >> 8;
}

static const char *pci_class_to_string(unsigned class)
{
	for (size_t i = 0; i < ARRAY_SIZE(classes); i++)
		if (classes[i].code == (classes[i].code > 0xff ? class : class >> 8))
			return classes[i].class_name;
	return "device";
}

bool device__is_pci_bridge(const struct device_tree *t, const char *address)
{
	return read_pci_class(t, address) == CLASS_PCI_BRIDGE;
}

static struct sysfs_value format_vendor_product_id(struct sysfs_value vendor, struct sysfs_value product)
{
	struct sysfs_value id;

	snprintf(id.text, sizeof(id.text), "%04lx:%04lx", strtoul(vendor.text, NULL, 16) & 0xffff,
		 strtoul(product.text, NULL, 16) & 0xffff);
	return id;
}

static struct sysfs_value read_pci_vendor_device_id(const struct device_tree *t, const char *address)
{
	return format_vendor_product_id(sysfs__read(t, PCI_DEVICES "/%s/vendor", address),
					sysfs__read(t, PCI_DEVICES "/%s/device", address));
}

struct sysfs_value device__usb_vendor_product_id(const struct device_tree *t, const char *address)
{
	return format_vendor_product_id(sysfs__read(t, USB_DEVICES "/%s/idVendor", address),
					sysfs__read(t, USB_DEVICES "/%s/idProduct", address));
}

/* Returns NULL at the limit. */
static Gantry__HostDevice *add_scanned_host_device(Gantry__HostFacts *all, Gantry__DeviceKind kind, const char *address,
						   struct sysfs_value id)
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
static unsigned count_mdev_instances(const struct device_tree *t, const char *address, const char *type, bool ours)
{
	_cleanup_names_ struct names all =
		sysfs__list(t, PCI_DEVICES "/%s/mdev_supported_types/%s/devices", address, type);
	unsigned n = 0;

	for (size_t i = 0; i < all.n; i++)
		n += sysfs__exists(t, PATH_DEVICES "/%s", all.v[i]) == ours;
	return n;
}

/* Returns why this function must stay with the host, or NULL. */
static const char *pci_passthrough_blocker(const struct device_tree *t, const struct host_uses *uses,
					   const char *address)
{
	_cleanup_names_ struct names types = sysfs__list(t, PCI_DEVICES "/%s/mdev_supported_types", address);

	if (!pci_class_to_string(read_pci_class(t, address)))
		return "it is a part of the chipset";
	if (atoi(sysfs__read(t, PCI_DEVICES "/%s/sriov_numvfs", address).text) > 0)
		return "it has virtual functions";
	for (size_t i = 0; i < types.n; i++)
		if (count_mdev_instances(t, address, types.v[i], false) ||
		    count_mdev_instances(t, address, types.v[i], true))
			return "it has mediated devices";
	/* An administrator who does without the console binds the GPU to vfio-pci. */
	if (atoi(sysfs__read(t, PCI_DEVICES "/%s/boot_vga", address).text) &&
	    strcmp(sysfs__link_basename(t, PCI_DEVICES "/%s/driver", address).text, VFIO_DRIVER))
		return "it is the host's console";
	return host_uses__device_busy_reason(t, uses, PCI_DEVICES, address);
}

/* The IOMMU cannot keep the devices of a group apart, so none of them can stay with the host. Owner: caller. */
static char *iommu_group_passthrough_blocker(const struct device_tree *t, const struct host_uses *uses,
					     const Gantry__HostDevice *d)
{
	_cleanup_names_ struct names group = sysfs__list(t, PCI_DEVICES "/%s/iommu_group/devices", d->address);
	const char *why = pci_passthrough_blocker(t, uses, d->address);

	if (why || !*d->group)
		return str_dup(why ? why : NO_IOMMU);
	for (size_t i = 0; i < group.n; i++) {
		if (!strcmp(group.v[i], d->address) || device__is_pci_bridge(t, group.v[i]))
			continue;
		why = pci_passthrough_blocker(t, uses, group.v[i]);
		if (why)
			return str_printf("%s is in its IOMMU group, and %s", group.v[i], why);
	}
	return NULL;
}

static void add_scanned_pci_device(const struct device_tree *t, const struct host_uses *uses, const char *address,
				   Gantry__HostFacts *all)
{
	const char *class_name = pci_class_to_string(read_pci_class(t, address));
	Gantry__HostDevice *d =
		class_name ? add_scanned_host_device(all, DEVICE(PCI), address, read_pci_vendor_device_id(t, address))
			   : NULL;

	if (!d)
		return;
	_cleanup_names_ struct names nics = sysfs__list(t, PCI_DEVICES "/%s/physfn/net", address);
	_cleanup_free_ char *product = str_printf(
		"%s%s", class_name, sysfs__exists(t, PCI_DEVICES "/%s/physfn", address) ? ", virtual function" : "");

	pb_set_string(&d->product, product);
	pb_set_string(&d->driver, sysfs__link_basename(t, PCI_DEVICES "/%s/driver", address).text);
	pb_set_string(&d->group, sysfs__link_basename(t, PCI_DEVICES "/%s/iommu_group", address).text);
	pb_set_string(&d->nic, nics.n ? nics.v[0] : NULL);
	_cleanup_free_ char *obstacle = iommu_group_passthrough_blocker(t, uses, d);

	pb_set_string(&d->obstacle, obstacle);
}

static void scan_mdev_types(const struct device_tree *t, const char *address, Gantry__HostFacts *all)
{
	_cleanup_names_ struct names types = sysfs__list(t, PCI_DEVICES "/%s/mdev_supported_types", address);

	for (size_t i = 0; i < types.n; i++) {
		_cleanup_free_ char *directory =
			str_printf(PCI_DEVICES "/%s/mdev_supported_types/%s", address, types.v[i]);
		Gantry__HostDevice *d =
			add_scanned_host_device(all, DEVICE(MDEV), address, read_pci_vendor_device_id(t, address));

		if (!d)
			return;
		pb_set_string(&d->mdev_type, types.v[i]);
		pb_set_string(&d->product, sysfs__read(t, "%s/name", directory).text);
		pb_set_string(&d->driver, sysfs__link_basename(t, PCI_DEVICES "/%s/driver", address).text);
		d->instances = (uint32_t)strtoul(sysfs__read(t, "%s/available_instances", directory).text, NULL, 10) +
			       count_mdev_instances(t, address, types.v[i], true);
		if (!d->instances)
			pb_set_string(&d->obstacle, "its device has no capacity for this type");
	}
}

/* ---- USB ---- */

/* The directory also has root hubs ("usb1") and the interfaces of devices ("1-2:1.0"). */
static void add_scanned_usb_device(const struct device_tree *t, const struct host_uses *uses, const char *address,
				   Gantry__HostFacts *all)
{
	Gantry__HostDevice *d;

	if (address[strspn(address, "0123456789-.")] || !strchr(address, '-') ||
	    !strcmp(sysfs__read(t, USB_DEVICES "/%s/bDeviceClass", address).text, USB_CLASS_HUB))
		return;
	d = add_scanned_host_device(all, DEVICE(USB), address, device__usb_vendor_product_id(t, address));
	if (!d)
		return;
	d->usb_number = (uint32_t)atoi(sysfs__read(t, USB_DEVICES "/%s/devnum", address).text);
	pb_set_string(&d->serial, sysfs__read(t, USB_DEVICES "/%s/serial", address).text);
	pb_set_string(&d->product, sysfs__read(t, USB_DEVICES "/%s/product", address).text);
	pb_set_string(&d->driver, sysfs__link_basename(t, USB_DEVICES "/%s:1.0/driver", address).text);
	pb_set_string(&d->obstacle, host_uses__device_busy_reason(t, uses, USB_DEVICES, address));
}

Gantry__HostFacts *device__scan_host_devices(const struct device_tree *t, bool exclusive)
{
	_cleanup_names_ struct names pci = sysfs__list(t, PCI_DEVICES), usb = sysfs__list(t, USB_DEVICES);
	Gantry__HostFacts *all = PB_NEW(Gantry__HostFacts, gantry__host_facts__init);
	struct host_uses uses = host_uses__find_busy_devices(t, exclusive);

	for (size_t i = 0; i < pci.n; i++)
		add_scanned_pci_device(t, &uses, pci.v[i], all);
	for (size_t i = 0; i < usb.n; i++)
		add_scanned_usb_device(t, &uses, usb.v[i], all);
	for (size_t i = 0; i < pci.n; i++)
		scan_mdev_types(t, pci.v[i], all);
	host_uses__free_busy_devices(&uses);
	return all;
}

Gantry__HostFacts *host_devices_scan(const struct device_tree *t)
{
	return device__scan_host_devices(t, false);
}
