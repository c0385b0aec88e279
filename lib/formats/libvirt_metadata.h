/* The <metadata> of exported domains: what libvirt's XML cannot express, as the JSON difference between the
 * specification and what its XML is read as. Edits of the rest of the XML keep their effect. Internal to the reader and
 * writer of libvirt's XML. */
#pragma once

#include "lib/formats/xmlfile_reader.h"

#define LIBVIRT_NAMESPACE "urn:gantry:domain:1"
#define LIBVIRT_ELEMENT "rest"

/* Returns the differences as JSON text, or NULL if there are none. Owner: caller. */
char *libvirt__spec_diff_json(const Gantry__DomainSpec *want, const Gantry__DomainSpec *have);
/* Applies the differences that the domain's <metadata> has to the specification. -EINVAL: they are invalid; -ERANGE: a
 * number in them is out of range. */
int libvirt__apply_metadata_to_spec(struct foreign_reader *r, const xmlNode *domain);
