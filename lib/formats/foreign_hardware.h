/* Gives a domain the hardware that its machine had, or the closest one with a note at this line. Internal to the
 * readers. */
#pragma once

#include "lib/formats/foreign_reader.h"
#include "lib/cluster/guest/smbios.h"

#define FOREIGN_Q35 "pc-q35-7.2"
#define FOREIGN_I440FX "pc-i440fx-7.2"

/* Sets the machine type, once the firmware and r->was are known. */
void foreign__set_machine(struct foreign_reader *r, const char *machine);
/* Sets the cores of a socket, once the vCPUs are known. 0: not given. */
void foreign__set_cores(struct foreign_reader *r, uint64_t cores);
/* Appends c, d or n to the boot order, unless it is there. */
void foreign__add_boot_device(struct foreign_reader *r, char kind);
/* Appends a paragraph to the domain's notes. */
void foreign__add_description(struct foreign_reader *r, long line, const char *text);
/* Returns false, without a note, if SMBIOS has no such field or cannot have this text. */
bool foreign__add_smbios(struct foreign_reader *r, enum smbios_table table, const char *name, const char *value);
/* Borrowed from the domain. */
Gantry__Display *foreign__add_display(struct foreign_reader *r);

/* Adds a disk or an empty CD-ROM drive, once the machine type is known. controller: "ide", "sata", "virtio", one of
 * disk_scsi_controllers[], the name of one that does not exist here, or "" for any. number: its place, if that is free.
 * Returns NULL if no place is left: with a note for a drive, with r->err for a disk. Borrowed from the domain. */
Gantry__Disk *foreign__add_disk(struct foreign_reader *r, long line, const char *controller, unsigned number,
				bool cdrom);
/* Sets the disk's file. -EINVAL: another disk has it. */
int foreign__set_disk_file(struct foreign_reader *r, long line, Gantry__Disk *disk, const char *file);
/* Either text may be "". */
void foreign__set_disk_identity(struct foreign_reader *r, long line, Gantry__Disk *disk, const char *serial,
				const char *wwn);
/* key: as for disk_limits_set_option(). 0: none. */
void foreign__set_disk_limit(Gantry__Disk *disk, const char *key, uint64_t value);

/* model: in any platform's words; "": the domain's default. mac: may be "", or lack colons. Borrowed from the domain.
 */
Gantry__Nic *foreign__add_nic(struct foreign_reader *r, long line, const char *model, const char *mac,
			      const char *network);
void foreign__set_nic_rate(Gantry__Nic *nic, uint64_t bytes_per_s);
/* Notes that the guest may call its NICs differently, if it has any. */
void foreign__note_nic_names(struct foreign_reader *r);
/* Notes what changes for every guest of a platform that is not based on QEMU. */
void foreign__note_other_emulator(struct foreign_reader *r, const char *platform);

/* Drops what the buses of the disks do not support, and applies r->was. */
void foreign__finish_hardware(struct foreign_reader *r);
