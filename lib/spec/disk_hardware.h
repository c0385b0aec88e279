/* A disk as its guest sees it: its bus and controller, its serial number and its block sizes. Pure. */
#pragma once

#include "lib/base/err.h"
#include "lib/spec/spec_text.h"
#include "proto/domain.pb-c.h"

#define DISK_WWN_CHARS 16
#define DISK_VIRTIO_SERIAL_CHARS 20 /* the guest does not see the rest */

enum disk_bus { DISK_BUS_VIRTIO, DISK_BUS_SCSI, DISK_BUS_IDE, DISK_BUS_SATA };

/* The values of DomainSpec.scsi_controller, up to a NULL. All but the first are QEMU's names. */
extern const char *const disk_scsi_controllers[];
extern const struct text_form form_disk_serial, form_disk_wwn;

enum disk_bus disk_hardware_bus(const Gantry__DomainSpec *spec, const Gantry__Disk *disk);
/* Returns whether a disk or drive of the domain is on this bus. */
bool disk_hardware_has_bus(const Gantry__DomainSpec *spec, enum disk_bus bus);
bool disk_hardware_has_virtio_scsi(const Gantry__DomainSpec *spec);
/* Borrowed from the disk. */
const char *disk_hardware_serial(const Gantry__Disk *disk);
/* Checks that the disk's bus has a place for it. -EINVAL: the text does not name the disk. */
int disk_hardware_check_address(const Gantry__DomainSpec *spec, const Gantry__Disk *disk, struct err *err);
/* Checks that the disk's bus supports its settings. -EINVAL: the text does not name the disk. */
int disk_hardware_check(const Gantry__DomainSpec *spec, const Gantry__Disk *disk, struct err *err);
