/* What VMware's three descriptions of a machine have in common: .vmx, OVF and the API of ESXi. Internal to their
 * readers. */
#pragma once

#include "lib/formats/foreign_settings.h"

/* For the keys of a .vmx file, which the other two have as "extra configuration". */
extern const struct irrelevant vmware__irrelevant[];

/* Reads the firmware, Secure Boot, nested virtualization and SMBIOS. */
void vmware__read_settings(struct foreign_reader *r, struct foreign_settings *s);
/* Translates the type of a SCSI controller for foreign__add_disk(), once r->was is known. May return `type`. */
const char *vmware__scsi_controller(const struct foreign_reader *r, const char *type);
/* Sets the UUID, and the serial number that VMware derives from it. Returns false unless the text has 32 digits. */
bool vmware__set_uuid(struct foreign_reader *r, const char *text);
