/* Helpers that the readers of XML files (libvirt, OVF, XVA) share. Internal to them. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <libxml/tree.h>

#include "lib/base/err.h"
#include "proto/domain.pb-c.h"
#include "lib/spec/guest_os.h"
#include "lib/spec/xlcfg_warnings.h"

/* Parses a document. Fetches nothing and expands no entities; refuses a DTD, more than LIMIT_XLCFG_BYTES, and text that
 * is not UTF-8. name: for messages; root: the expected element; what: how errors call it, "a libvirt domain". -EINVAL:
 * the document is refused or malformed, or has another root. Owner of *ret: caller (xmlFreeDoc). */
int xmlfile__parse_document(const char *name, const char *text, size_t len, const char *root, const char *what,
			    xmlDoc **ret, struct err *err);

struct xmlfile_reader {
	const char *name;
	Gantry__DomainSpec *spec;
	struct xlcfg_warnings *warnings; /* may be NULL */
	struct err *err;
	char boot[64];	  /* [i]: the kind of device (c, d, n) that is tried at place i */
	size_t boot_disk; /* libvirt's boot disk so far, its place in the order and its bus (NULL: none) */
	uint64_t boot_order;
	const char *boot_bus;
	size_t skipped; /* disks that are not imported; those after them keep their places */
};

bool xmlfile__is_element(const xmlNode *node, const char *name);
/* Returns the first child element of this name, or NULL. node may be NULL. */
const xmlNode *xmlfile__child(const xmlNode *node, const char *name);
/* Returns an attribute's value, or "". node may be NULL. Borrowed from the document. */
const char *xmlfile__attribute(const xmlNode *node, const char *name);
/* Returns an element's text without leading and trailing blanks. Owner: caller. */
char *xmlfile__text(const xmlNode *node);
/* Returns false if the text is not a number. */
bool xmlfile__parse_number(const char *text, uint64_t *ret);
void xmlfile__warn(struct xmlfile_reader *r, const xmlNode *node, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
/* Adds a disk to the domain: on SATA, for which every guest has a driver, or on virtio if SATA is full. Returns NULL if
 * the domain already has 26. Borrowed from the domain. */
Gantry__Disk *xmlfile__add_disk_to_spec(struct xmlfile_reader *r);
/* Adds an empty CD-ROM drive after all disks. Returns false, with a warning at this node, if there is no capacity. */
bool xmlfile__add_cdrom_to_spec(struct xmlfile_reader *r, const xmlNode *node);
/* Sets the MAC address in lower case, or leaves it empty if the text is not one. */
void xmlfile__import_nic_mac(Gantry__Nic *nic, const char *text);
/* Sets r->err to "name:line: text" with status 65; returns -EINVAL. */
int xmlfile__fail(struct xmlfile_reader *r, const xmlNode *node, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
/* Calls guest_os_apply_import_defaults(), and warns at this node. */
void xmlfile__import_guest_os(struct xmlfile_reader *r, const xmlNode *node, const struct guest_os_import *was);
/* Sets the cores of a socket, if they are several and fit the vCPUs. */
void xmlfile__import_cpu_cores(struct xmlfile_reader *r, uint64_t cores);
