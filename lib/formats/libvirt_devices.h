/* Everything below <devices> of libvirt's XML. Internal to its reader. */
#pragma once

#include "lib/formats/xmlfile_reader.h"

/* Reads the <devices> element into the specification. -EINVAL: a device is invalid. */
int libvirt__read_devices(struct xmlfile_reader *r, const xmlNode *devices);
