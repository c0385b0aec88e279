/* Lists the devices of this host, takes them from it for domains, and gives them back. All functions block, some for
 * seconds: call them in the thread pool, one at a time. */
#pragma once

#include <stdint.h>

#include "lib/cluster/device_kind.h"
#include "lib/base/err.h"

/* The kernel, or a test's imitation of it. */
struct device_tree {
	const char *root; /* of /sys, /dev, /proc and /run; "" on a host */
	/* Writes to an attribute in sysfs; returns 0 or a negative errno. NULL: the file is written. */
	int (*write)(const char *path, const char *text);
	int (*run)(const char *const *argv, struct err *err);
};

/* Who gets a device. */
struct device_owner {
	const char *uuid;
	uint32_t uid; /* of its QEMU */
	const Gantry__HeldDevice *held;
};

/* Returns the devices that might be of use to a domain, at most LIMIT_HOST_DEVICES, in `devices` of otherwise empty
 * facts. Owner: caller. */
Gantry__HostFacts *host_devices_scan(const struct device_tree *t);
/* Prepares a device, so that the owner's QEMU can open it: binds its IOMMU group to vfio-pci, or creates the mediated
 * device. It may be repeated. -EPERM: the host needs it; -EBUSY: another domain has it; -ENODEV: another device has its
 * address; -EINVAL: it has no address; -ENOTSUP: vfio-pci does not accept it; otherwise the errno of the write(2) to
 * sysfs or to the record. After a failure, host_devices_release_all_except() undoes what was done. */
int host_devices_acquire(const struct device_tree *t, const struct device_owner *owner, struct err *err);
/* Gives back all devices that were taken, except these: resets them, and binds them to the drivers that they had. QEMU
 * must have closed them. Goes on after a failure; returns the first one: the errno of the write(2) to sysfs, or -ENODEV
 * if a virtual function no longer belongs to its NIC. A device that failed stays on record. */
int host_devices_release_all_except(const struct device_tree *t, const struct device_owner *but, size_t n,
				    struct err *err);
/* Lets the owner open its USB device again after that was unplugged and has come back. */
void host_devices_track_usb_replug(const struct device_tree *t, const struct device_owner *owner);
/* Checks that the NIC has virtual functions. It does not block. -ENODEV: there is no such NIC with SR-IOV; -EAGAIN: it
 * has none yet. */
int host_devices_check_sriov_nic(const struct device_tree *t, const char *nic, struct err *err);
/* Creates virtual functions of the interface, unless it has some. Fails with the errno of the write(2) to sysfs. */
int host_devices_create_vfs(const struct device_tree *t, const char *nic, struct err *err);
