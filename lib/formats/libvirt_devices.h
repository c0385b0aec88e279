/* Everything below <devices> of libvirt's XML. Internal to its reader. */
#pragma once

#include "lib/formats/xmlfile_reader.h"

/* libvirt's names of disk_scsi_controllers[]. */
extern const char *const libvirt__scsi_models[];

/* Reads the <devices> element into the specification. -EINVAL: a device is invalid. */
int libvirt__read_devices(struct foreign_reader *r, const xmlNode *devices);
