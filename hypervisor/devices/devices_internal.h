/* Shared by the files of this directory. Paths are those on a host; the functions put the tree's root before them. */
#pragma once

#include <limits.h>

#include "hypervisor/devices/host_devices.h"

#define PCI_DEVICES "/sys/bus/pci/devices"
#define USB_DEVICES "/sys/bus/usb/devices"
#define MDEV_DEVICES "/sys/bus/mdev/devices"
#define VFIO_DRIVER "vfio-pci"
#define PRINTF(at) __attribute__((format(printf, at, at + 1)))

/* A short text, returned by value. */
struct sysfs_value {
	char text[DEVICE_TEXT_BYTES];
};
struct names {
	char **v;
	size_t n;
};
void name_list_free(struct names *names);
#define _cleanup_names_ __attribute__((cleanup(name_list_free)))

/* ---- device_sysfs.c */
/* Returns the path that fmt gives, below the tree's root. Owner: caller. */
char *sysfs__path(const struct device_tree *t, const char *fmt, ...) PRINTF(2);
bool sysfs__exists(const struct device_tree *t, const char *fmt, ...) PRINTF(2);
/* Returns the first line of a file, or "". Devices choose some of these texts: only printable ASCII is kept. */
struct sysfs_value sysfs__read(const struct device_tree *t, const char *fmt, ...) PRINTF(2);
/* Returns the last part of a symbolic link's target, or "". */
struct sysfs_value sysfs__link_basename(const struct device_tree *t, const char *fmt, ...) PRINTF(2);
/* Returns the sorted entries of a directory, without those that begin with a dot. */
struct names sysfs__list(const struct device_tree *t, const char *fmt, ...) PRINTF(2);
/* Writes text to the file whose path fmt gives. Fails with the errno of open(2) or write(2). */
int sysfs__write(const struct device_tree *t, const char *text, struct err *err, const char *fmt, ...) PRINTF(4);

/* ---- device_use.c */
/* What the host itself uses. */
struct host_uses {
	struct names paths; /* below /sys/devices */
	struct names whys;
};
/* Finds the devices that the host itself uses. exclusive: also asks the kernel whether anything claims a disk, which
 * disturbs a mount at the same moment. */
struct host_uses host_uses__find_busy_devices(const struct device_tree *t, bool exclusive);
/* Returns why the host needs the device with this link in sysfs, or NULL. */
const char *host_uses__device_busy_reason(const struct device_tree *t, const struct host_uses *uses, const char *bus,
					  const char *address);
void host_uses__free_busy_devices(struct host_uses *uses);

/* ---- device_scan.c */
Gantry__HostFacts *device__scan_host_devices(const struct device_tree *t, bool exclusive);
/* Returns whether the PCI device is a bridge to another bus, which keeps its driver. */
bool device__is_pci_bridge(const struct device_tree *t, const char *address);
/* Returns "VENDOR:PRODUCT" of a USB device. */
struct sysfs_value device__usb_vendor_product_id(const struct device_tree *t, const char *address);
