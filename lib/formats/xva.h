/* ova.xml, the description of a machine of XenServer or XCP-ng (XVA) -> DomainSpec. Pure. It has the objects of the
 * database that `xe vm-export` wrote, as XML-RPC: https://xapi-project.github.io/new-docs/xen-api/topics/importexport/
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"
#include "lib/formats/foreign_extras.h"
#include "proto/domain.pb-c.h"
#include "lib/spec/xlcfg_warnings.h"

/* Reads the ova.xml of an XVA archive, and fails like ovf_parse_descriptor(). The path of a disk is its ID, "Ref:4",
 * which is also the name of its directory in the archive. ret_extras may be NULL. Owner of *ret: caller. */
int xva_parse_ova_xml(const char *name, const char *text, size_t len, Gantry__DomainSpec **ret,
		      struct foreign_extras *ret_extras, struct xlcfg_warnings *warnings, struct err *err);
