/* Everything below <devices> of libvirt's XML. Internal to its reader. */
#pragma once

#include "lib/formats/xmlfile_reader.h"

int libvirt__read_devices(struct xmlfile_reader *r, const xmlNode *devices);
