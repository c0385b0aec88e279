/* <vbox:Machine>, the section of an OVF in which VirtualBox has what OVF cannot express. Internal to the reader of OVF.
 */
#pragma once

#include "lib/formats/xmlfile_reader.h"

/* Reads all but the disks, CPUs and memory, for which OVF's own items count, and notes the rest. Call it before the
 * disks are added. Returns whether the machine's clock is in local time. */
bool ovf__read_virtualbox(struct foreign_reader *r, const xmlNode *machine);
