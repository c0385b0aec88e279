/* The parts of qemu_args_build() that hot-plugging and block jobs use as well. Errors of all functions: -EINVAL if QEMU
 * cannot do what the specification requires, with the text in a->err. */
#pragma once

#include <jansson.h>

#include "hypervisor/qemu/qemu_args.h"

/* PCI slots of the root bus: fixed, so that both sides of a migration agree and a guest keeps its names. Slot 1 has
 * i440fx' own bridge, or on q35 the one to the bus below; 0x1f of q35's root bus is its own. */
#define QEMU_SLOT_BRIDGE 0x1
#define QEMU_SLOT_VGA 0x2
#define QEMU_SLOT_BALLOON 0x3
#define QEMU_SLOT_SCSI 0x4
#define QEMU_SLOT_USB 0x5
#define QEMU_SLOT_SERIAL 0x6
#define QEMU_SLOT_WATCHDOG 0x7
#define QEMU_SLOT_DEVICES 0x1 /* to 0x7 on the bus of the disks: devices of the host that come while the guest runs */
#define QEMU_SLOT_NICS 0x8    /* to 0xf */
#define QEMU_NIC_SLOTS 8
#define QEMU_SLOT_DISKS 0x10 /* to 0x1e */
#define QEMU_DISK_SLOTS 15
#define QEMU_SLOT_SEED 0x1f /* on the bus of the disks: cloud-init's data */
#define QEMU_SLOT_FUNCTIONS 8

struct qemu_args {
	const Gantry__DomainSpec *spec;
	const struct qemu_args_host *host;
	const Gantry__RunRecord *run; /* NULL for a hot-plug */
	struct err *err;
	bool q35;
	bool plugged;  /* added to a running guest, whose boot order is fixed */
	bool bad_text; /* a text cannot be represented in JSON */
	char **v;
	size_t n;
};

/* Checks at the end that all texts could be represented in JSON. */
int qemu_args__check_utf8(const struct qemu_args *a);

/* Adds QEMU_UEFI_NODE, and the node below it. */
int qemu_args__add_uefi_vars(struct qemu_args *a, const char *uri);

/* Adds a disk or NIC with its nodes. */
int qemu_args__add_disk(struct qemu_args *a, size_t i);
int qemu_args__add_nic(struct qemu_args *a, size_t i);
/* Returns the node of the disk's format, on top of the one of its file. Owner: caller. */
json_t *qemu_args__build_format_node(const Gantry__Disk *disk);
/* Adds only the block nodes of disk i, which has to have a medium. */
int qemu_args__add_blockdevs(struct qemu_args *a, size_t i);
bool qemu_args__has_medium(const Gantry__Disk *disk);
/* Returns whether all disks (NICs) have their own slots. Otherwise they share slots of the root bus by their order, and
 * cannot be changed while the guest runs. */
bool qemu_args__disks_fit_pci_slots(const Gantry__DomainSpec *spec);
bool qemu_args__nics_fit_pci_slots(const Gantry__DomainSpec *spec);
bool qemu_args__disk_is_virtio(const Gantry__DomainSpec *spec, const Gantry__Disk *disk);

int qemu_args__add_hostdev(struct qemu_args *a, const Gantry__HeldDevice *held);
/* Returns QEMU's id for a function of a host device. Owner: caller. */
char *qemu_args__hostdev_id(const Gantry__HeldDevice *held, size_t function);
