/* The .vmx file of a machine of ESXi, VMware Workstation or Fusion -> DomainSpec. Pure. */
#pragma once

#include <stddef.h>

#include "lib/base/err.h"
#include "lib/spec/xlcfg_warnings.h"
#include "proto/domain.pb-c.h"

/* Returns whether the text has a line that only such files have. */
bool vmx_is_format(const char *text);
/* Reads the file. The result is like that of ovf_parse_descriptor(). -EINVAL with status 65: the text is invalid. Owner
 * of *ret: caller. */
int vmx_read(const char *name, const char *text, size_t len, Gantry__DomainSpec **ret, struct xlcfg_warnings *warnings,
	     struct err *err);
