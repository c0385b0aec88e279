/* The parts of qemu_args_build(), a file for each topic. */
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
	struct err *err;
	bool q35;
	bool plugged;  /* added to a running guest, whose boot order is fixed */
	bool bad_text; /* a text cannot be represented in JSON */
	char **v;
	size_t n;
};

void qemu_args__add(struct qemu_args *a, const char *option, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
/* Adds an option as JSON (-device, -blockdev, -netdev), in which paths need no escaping. Takes object over. */
void qemu_args__add_json(struct qemu_args *a, const char *option, json_t *object);
/* Checks at the end that all texts could be represented in JSON. */
int qemu_args__check_texts(const struct qemu_args *a);
/* Puts a PCI device on the root bus: item `place` of `total` in `slots` slots from `first` on. Devices share slots only
 * if there are too many. */
int qemu_args__put_pci(struct qemu_args *a, json_t *device, int first, int slots, size_t place, size_t total);
/* Doubles commas, for QEMU's key=value options. Owner: caller. */
char *qemu_args__escape(const char *text);
/* Checks the word before such options, where commas cannot be escaped: letters, digits and the characters in `more`.
 * key: its name in xl.cfg. New domains are checked earlier (lib/spec/fields.h), those of older releases were not. */
int qemu_args__check_word(struct qemu_args *a, const char *key, const char *word, const char *more);
/* Returns the place of a device in the boot order, or -1: kind c (disk), d (CD-ROM), n (NIC), item i of n of its kind.
 */
int qemu_args__bootindex(const Gantry__DomainSpec *spec, char kind, size_t i);
/* Returns the block node for a path, device or nfs://..., or NULL if it is something else. Owner: caller. */
json_t *qemu_args__file_node(const struct qemu_args *a, const char *uri);
bool qemu_args__is_nfs(const char *uri);

/* Adds QEMU_UEFI_NODE, and the node below it. */
int qemu_args__uefi_vars(struct qemu_args *a, const char *uri);
/* Adds the firmware with its variables, Secure Boot and the TPM. */
int qemu_args__uefi(struct qemu_args *a);

/* Disks and NICs can be added and removed while the guest runs. Each has its own slot, given by its name or number, so
 * that both sides of a migration agree. On q35 they are on a bus behind a bridge: PCIe needs a port for each slot, and
 * each port makes the pause of a migration longer (1 ms; a dozen of them 13 ms). */
void qemu_args__put_slot(struct qemu_args *a, json_t *device, unsigned slot);
/* Adds a disk or NIC with its nodes. */
int qemu_args__disk(struct qemu_args *a, size_t i);
int qemu_args__nic(struct qemu_args *a, size_t i);
/* Returns the node of the disk's format, on top of the one of its file. Owner: caller. */
json_t *qemu_args__format_node(const Gantry__Disk *disk);
/* Adds only the block nodes of disk i, which has to have a medium. */
int qemu_args__blockdevs(struct qemu_args *a, size_t i);
bool qemu_args__has_medium(const Gantry__Disk *disk);
/* Returns whether all disks (NICs) have their own slots. Otherwise they share slots of the root bus by their order, and
 * cannot be changed while the guest runs. */
bool qemu_args__disks_have_slots(const Gantry__DomainSpec *spec);
bool qemu_args__nics_have_slots(const Gantry__DomainSpec *spec);
bool qemu_args__disk_is_virtio(const Gantry__DomainSpec *spec, const Gantry__Disk *disk);
int qemu_args__disks(struct qemu_args *a);
int qemu_args__shares(struct qemu_args *a);
int qemu_args__nics(struct qemu_args *a);
int qemu_args__display(struct qemu_args *a);

/* Adds the devices of the host, and their ports. These are further functions in the slots of other devices, because the
 * root bus has no free slot. */
int qemu_args__devices(struct qemu_args *a);
bool qemu_args__has_ports_in(const struct qemu_args *a, int slot);
int qemu_args__device(struct qemu_args *a, const Gantry__HeldDevice *held);
/* Owner: caller. */
char *qemu_args__device_id(const Gantry__HeldDevice *held, size_t function);
