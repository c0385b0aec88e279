/* What `os = "windows"` stands for. It sets other fields when a domain is defined, so that the specification says all
 * that the guest gets, and a later release cannot change its hardware. Only the layout of the vCPUs is derived from the
 * field itself (cpu_topology.h). Pure. */
#pragma once

#include "lib/spec/fields.h"

/* The CD-ROM drive for the ISO image with the virtio drivers. Windows can read it without them. */
#define GUEST_OS_DRIVER_CDROM "hdd"

/* Returns whether its firmware and its machine allow Secure Boot. */
bool guest_os_supports_secure_boot(const Gantry__DomainSpec *spec);
/* Returns whether the domain's system sets this field to true, unless its file has the key. The firmware is known by
 * now: a Windows that boots from a BIOS gets neither Secure Boot nor a TPM. */
bool guest_os_sets_flag(const Gantry__DomainSpec *spec, const struct spec_field *f);
/* Adds an empty GUEST_OS_DRIVER_CDROM to a Windows domain that has no disk of this name. */
void guest_os_add_virtio_win_cdrom(Gantry__DomainSpec *spec);
/* Makes it a Windows domain with all that belongs to one. It keeps its firmware, and gets the drive after its disks. */
void guest_os_set_windows_defaults(Gantry__DomainSpec *spec);

/* What the file of another platform says about a machine. */
struct guest_os_import {
	bool windows, secure_boot, tpm;
};
/* The warnings that do not apply if the TPM or the UEFI variables come along. */
#define GUEST_OS_EMPTY_TPM "the contents of the TPM are not imported: BitLocker will ask for its recovery key"
#define GUEST_OS_NEW_SECURE_BOOT                                                                                       \
	"Windows gets Secure Boot, which it did not have: if it does not boot, set secure_boot=0"
/* Completes a specification whose firmware and disks are read. Returns a warning for the user, or NULL. */
const char *guest_os_apply_import_defaults(Gantry__DomainSpec *spec, const struct guest_os_import *was);
