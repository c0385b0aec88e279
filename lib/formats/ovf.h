/* OVF's envelope (DMTF DSP0243), as VirtualBox and VMware write it <-> DomainSpec. Pure. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"
#include "lib/formats/foreign_extras.h"
#include "proto/domain.pb-c.h"
#include "lib/spec/xlcfg_warnings.h"

/* Reads an OVF envelope. name: for messages. The path of each disk is the name of a file beside the envelope, without a
 * directory; no two disks share a file. The bridge of a NIC is the name of the other platform's network. What is
 * not imported gives a warning. spec_fill_defaults() has to complete the result. -EINVAL with status 65: the text is
 * invalid. ret_extras may be NULL. Owner of *ret: caller. */
int ovf_parse_descriptor(const char *name, const char *text, size_t len, Gantry__DomainSpec **ret,
			 struct foreign_extras *ret_extras, struct xlcfg_warnings *warnings, struct err *err);

/* A disk's image beside the envelope, a stream-optimized vmdk. */
struct ovf_file {
	char *name;
	uint64_t file_bytes, disk_bytes; /* disk_bytes: what the guest sees */
};

/* Writes the envelope of a machine with up to LIMIT_OVA_DISKS disks. What OVF cannot express is left out. Owner:
 * caller.
 */
char *ovf_write_descriptor(const Gantry__DomainSpec *spec, const struct ovf_file *disks, size_t n_disks);
