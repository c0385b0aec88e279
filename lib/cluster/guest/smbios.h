/* The texts of a machine's SMBIOS tables (DomainSpec.smbios), "KEY=VALUE" with the keys of xl.cfg. Licences and
 * inventories identify a machine by them. Pure. */
#pragma once

/* The structure types of DMTF DSP0134. */
enum smbios_table { SMBIOS_BIOS = 0, SMBIOS_SYSTEM = 1, SMBIOS_BASEBOARD = 2, SMBIOS_ENCLOSURE = 3, SMBIOS_OEM = 11 };

struct smbios_field {
	const char *key;
	enum smbios_table table;
	const char *name; /* in QEMU, libvirt and Proxmox */
};

/* The last one has no key. */
extern const struct smbios_field smbios_fields[];

/* Returns the field that "KEY=VALUE" sets, or NULL. */
const struct smbios_field *smbios_field_of(const char *item);
