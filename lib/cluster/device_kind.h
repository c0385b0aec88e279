/* Devices of the hosts for domains: how users name them, and which devices of a host a name stands for. Pure.
 *
 * A *match* says which devices have a name in the cluster: "pci:10de:2204", "usb:0529:0001,serial=A1",
 * "mdev:nvidia-259", each optionally with ",host=HOST" and ",address=ADDRESS".
 * An *item* of a domain's `pci` or `usb` is such a name, or an address on one host as xl has it: "0000:03:00.0",
 * "0000:03:00.*"; "hostbus=1,hostaddr=4", "046d:c52b". */
#pragma once

#include <stddef.h>

#include "lib/base/err.h"
#include "lib/base/limits.h"
#include "proto/model.pb-c.h"

#define DEVICE(x) GANTRY__DEVICE_KIND__DEVICE_KIND_##x
#define DEVICE_TEXT_BYTES (LIMIT_KEYWORD_CHARS + 1)
#define DEVICE_FUNCTIONS 8 /* in one slot of a guest */

/* HeldDevice.slot: the devices of a start get the PCI Express ports, from 0 on. A device that finds no free port later
 * gets one of the slots behind them, which are on the bus of the disks. */
#define DEVICE_PORTS LIMIT_DOMAIN_DEVICES
#define DEVICE_SLOTS (DEVICE_PORTS + 7)

/* Empty texts match everything. */
struct device_match {
	Gantry__DeviceKind kind;
	char id[DEVICE_TEXT_BYTES], mdev_type[DEVICE_TEXT_BYTES], serial[DEVICE_TEXT_BYTES];
	char host[DEVICE_TEXT_BYTES], address[DEVICE_TEXT_BYTES]; /* an address may end with '*' */
	char nic[DEVICE_TEXT_BYTES];				  /* only virtual functions of this interface */
	unsigned usb_bus, usb_number;				  /* 0: any */
};

/* Returns "pci", "usb" or "mdev". */
const char *device_kind_to_string(Gantry__DeviceKind kind);
/* Reads a match. -EINVAL: the text says what is expected. err may be NULL. */
int device_parse_match_rule(const char *text, struct device_match *ret, struct err *err);
/* Returns whether this device of this host is meant. */
bool device_matches_rule(const struct device_match *match, const char *host, const Gantry__HostDevice *device);
/* Returns the device of the cluster with this name, or NULL. */
const Gantry__Device *device_find_mapping_by_name(const Gantry__ClusterModel *s, const char *name);

/* Returns whether the text can be the name of a device: a letter, then letters, digits and . _ - */
bool device_name_is_valid(const char *text);
/* Reads an item of `pci` (kind PCI) or `usb` as xl takes it, with short addresses and options, and writes the form that
 * a specification has. *ret_ignored: the first option that has no effect here, or NULL; it points into the text.
 * -EINVAL. */
int device_passthrough_parse(Gantry__DeviceKind kind, const char *text, char ret[DEVICE_TEXT_BYTES],
			     const char **ret_ignored, struct err *err);
/* Returns whether the item has that form. */
bool device_passthrough_is_valid(Gantry__DeviceKind kind, const char *item);
/* Returns the match of an item that is an address. */
struct device_match device_address_to_match_rule(Gantry__DeviceKind kind, const char *item);
/* Returns whether any item of the specification is an address. */
bool device_spec_has_pci_usb_address(const Gantry__DomainSpec *spec);

/* Returns the virtual function that stands for the NIC with this MAC address, or NULL. */
const Gantry__HeldDevice *device_assigned_to_nic(const Gantry__DomainSpec *spec, const char *mac);
/* Empties spec->held. */
void device_clear_domain_assignments(Gantry__DomainSpec *spec);
/* Writes the UUID of a domain's mediated device. */
void device_mdev_uuid(const char *uuid, const Gantry__HeldDevice *held, char ret[DEVICE_TEXT_BYTES]);
/* Returns the device with this address (MDEV: the first type of this parent) among a host's, or NULL. */
const Gantry__HostDevice *device_find_by_address(const Gantry__HostFacts *facts, Gantry__DeviceKind kind,
						 const char *address);
/* Returns whether `held` keeps other domains from `device`, both of the host with these facts: it is that device, in
 * its IOMMU group, or the whole of which the other is a part. Instances of mediated devices are counted instead. */
bool device_conflicts_with_assigned(const Gantry__HostFacts *facts, const Gantry__HostDevice *device,
				    const Gantry__HeldDevice *held);
/* Returns whether `held` is an instance of this type of mediated device. */
bool device_is_mdev_instance(const Gantry__HostDevice *device, const Gantry__HeldDevice *held);
/* Returns the devices that a domain keeps from others: during a change those before or after it, whichever are more. */
const Gantry__DomainSpec *device_current_or_pending_spec(const Gantry__Domain *d);
