/* What the readers of ESXi's answers share. Nodes that are passed in may be NULL. */
#pragma once

#include "lib/formats/vsphere.h"
#include "lib/formats/xmlfile_reader.h"

/* Parses an answer and checks it as vsphere_check_response() does. *ret_value: its <returnval>, or NULL. Fails like
 * vsphere_check_response(). Owner of *ret_doc: caller (xmlFreeDoc). */
int vsphere__parse_response(const char *text, size_t len, xmlDoc **ret_doc, const xmlNode **ret_value, struct err *err);
/* Returns the first element at a path such as "backing/fileName", or NULL. */
const xmlNode *vsphere__element_at_path(const xmlNode *node, const char *path);
/* Returns that element's text, with '?' for control characters, or "". Owner: caller. */
char *vsphere__xml_text(const xmlNode *node, const char *path);
bool vsphere__xml_text_equals(const xmlNode *node, const char *path, const char *text);
/* Returns 0 if the element is missing or no number. */
uint64_t vsphere__xml_number(const xmlNode *node, const char *path);
/* Returns the value of a property of <objects>, or NULL. */
const xmlNode *vsphere__find_property(const xmlNode *object, const char *name);
void vsphere__vm_summary_read(const xmlNode *object, struct vsphere_summary *ret);
void vsphere__vm_summary_clear(struct vsphere_summary *s);
