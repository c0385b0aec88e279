/* Helpers that the readers of XML share. They mark what they return as read (foreign_reader.h); those that test a value
 * do so only if the test succeeds. Nodes that are passed in may be NULL, except to xmlfile__is_element(). */
#pragma once

#include <stdint.h>
#include <libxml/tree.h>

#include "lib/formats/foreign_reader.h"

#define XMLFILE_EACH(child, parent, element)                                                                           \
	for (const xmlNode *child = xmlfile__child(parent, element); child; child = xmlfile__next(child, element))
#define xmlfile__warn(r, node, ...) foreign__note(r, xmlGetLineNo(node), __VA_ARGS__)
#define xmlfile__fail(r, node, ...) foreign__fail(r, xmlGetLineNo(node), __VA_ARGS__)

/* Parses a document. Fetches nothing and expands no entities; refuses a DTD, more than LIMIT_XLCFG_BYTES, and text that
 * is not UTF-8. name: for messages; root: the expected element; what: how errors call it, "a libvirt domain". -EINVAL:
 * the document is refused or malformed, or has another root. Owner of *ret: caller (xmlFreeDoc). */
int xmlfile__parse_document(const char *name, const char *text, size_t len, const char *root, const char *what,
			    xmlDoc **ret, struct err *err);

bool xmlfile__is_element(const xmlNode *node, const char *name);
/* Return the first child, or the next sibling, of this name; or NULL. Its attributes and content stay unread. */
const xmlNode *xmlfile__child(const xmlNode *node, const char *name);
const xmlNode *xmlfile__next(const xmlNode *node, const char *name);
/* Return an attribute's value, or "". The second one leaves it unread. Borrowed from the document. */
const char *xmlfile__attribute(const xmlNode *node, const char *name);
const char *xmlfile__peek_attribute(const xmlNode *node, const char *name);
bool xmlfile__attribute_was_read(const xmlNode *node, const char *name);
bool xmlfile__attribute_is(const xmlNode *node, const char *name, const char *value);
bool xmlfile__attribute_number(const xmlNode *node, const char *name, uint64_t min, uint64_t max, uint64_t *ret);
/* Return an element's text without leading and trailing blanks. The second one leaves it unread. Owner: caller. */
char *xmlfile__text(const xmlNode *node);
char *xmlfile__peek_text(const xmlNode *node);
bool xmlfile__text_is(const xmlNode *node, const char *value);
bool xmlfile__text_number(const xmlNode *node, uint64_t min, uint64_t max, uint64_t *ret);
/* Returns false if the text is not a number. */
bool xmlfile__parse_number(const char *text, uint64_t *ret);
/* Marks the element as read with all that it contains. The caller has a reason, or has given a note. */
void xmlfile__skip(const xmlNode *node);
/* Notes what is neither read nor irrelevant in the element, and then skips it. In r->irrelevant a path is `prefix` and
 * the elements and the attribute below this element, joined by '/'; an attribute "value" counts as its element's text.
 * subject: for the user; may be NULL. */
void xmlfile__note_unread(struct foreign_reader *r, const xmlNode *node, const char *prefix, const char *subject);
