/* libvirt's domain XML <-> DomainSpec. The reader fetches nothing and expands no entities; it refuses documents with a
 * DTD or of more than LIMIT_XLCFG_BYTES. What has no counterpart here gives a warning. Pure. Owner of results: caller.
 */
#pragma once

#include <stddef.h>

#include "lib/spec/xlcfg.h"

/* Reads libvirt's domain XML. name: for messages. spec_fill_defaults() has to complete the result. -EINVAL with status
 * 65: the document is invalid; -ERANGE: a number in its metadata is out of range. Owner of *ret: caller. */
int libvirt_xml_read(const char *name, const char *text, size_t len, Gantry__DomainSpec **ret,
		     struct xlcfg_warnings *warnings, struct err *err);
/* Writes a complete specification as XML that virsh accepts. What libvirt's XML cannot express goes into <metadata>, so
 * that libvirt_xml_read() returns the same specification. */
char *libvirt_xml_write(const Gantry__DomainSpec *spec);
