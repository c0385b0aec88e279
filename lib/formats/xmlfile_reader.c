#include "lib/formats/xmlfile_reader.h"

#include <errno.h>
#include <string.h>
#include <libxml/parser.h>

#include "lib/base/cleanup.h"
#include "lib/formats/foreign_text.h"

/* In the _private field of elements and attributes, which libxml2 leaves to its user. */
enum mark { SEEN = 1, VALUE_READ = 2, SKIPPED = 4 };
#define MARKS(node) ((uintptr_t)(node)->_private)

/* Reports a syntax error with libxml2's text. */
static int fail_xml_syntax(const char *name, xmlParserCtxt *parser, struct err *err)
{
	const xmlError *e = xmlCtxtGetLastError(parser);
	_cleanup_free_ char *text = str_dup(e && e->message ? e->message : "no document");

	text[strcspn(text, "\n")] = '\0';
	return err_set_status(err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA, "%s:%d: not valid XML: %.200s", name,
			      e ? e->line : 1, text);
}

int xmlfile__parse_document(const char *name, const char *text, size_t len, const char *root, const char *what,
			    xmlDoc **ret, struct err *err)
{
	int rc = foreign__check_text(name, text, len, err);

	if (rc < 0)
		return rc;
	xmlParserCtxt *parser = xmlNewParserCtxt();
	if (!parser)
		abort();
	/* No options that expand entities, load DTDs or lift libxml2's limits. */
	xmlDoc *doc = xmlCtxtReadMemory(parser, text, (int)len, NULL, "UTF-8",
					XML_PARSE_NONET | XML_PARSE_NOERROR | XML_PARSE_NOWARNING);
	const xmlNode *found = doc ? xmlDocGetRootElement(doc) : NULL;
	if (!doc)
		rc = fail_xml_syntax(name, parser, err);
	else if (doc->intSubset || doc->extSubset)
		rc = err_set_status(err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
				    "%s: the document has a DTD, which is not supported; remove it", name);
	else if (!found || !xmlfile__is_element(found, root))
		rc = err_set_status(err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA, "%s: <%.40s> is not %s", name,
				    found ? (const char *)found->name : "", what);
	xmlFreeParserCtxt(parser);
	if (rc < 0)
		xmlFreeDoc(doc);
	else
		*ret = doc;
	return rc;
}

bool xmlfile__is_element(const xmlNode *node, const char *name)
{
	return node->type == XML_ELEMENT_NODE && strcmp((const char *)node->name, name) == 0;
}

static const xmlNode *mark_element(const xmlNode *node, enum mark mark)
{
	if (node)
		((xmlNode *)node)->_private = (void *)(MARKS(node) | SEEN | mark);
	return node;
}

static const xmlNode *find_element_from(const xmlNode *node, const char *name)
{
	while (node && !xmlfile__is_element(node, name))
		node = node->next;
	return mark_element(node, SEEN);
}

const xmlNode *xmlfile__child(const xmlNode *node, const char *name)
{
	return node ? find_element_from(mark_element(node, SEEN)->children, name) : NULL;
}

const xmlNode *xmlfile__next(const xmlNode *node, const char *name)
{
	return node ? find_element_from(node->next, name) : NULL;
}

static const char *attribute_value(const xmlAttr *a)
{
	return a && a->children && a->children->content ? (const char *)a->children->content : "";
}

const char *xmlfile__peek_attribute(const xmlNode *node, const char *name)
{
	return attribute_value(xmlHasProp(node, (const xmlChar *)name));
}

const char *xmlfile__attribute(const xmlNode *node, const char *name)
{
	xmlAttr *a = xmlHasProp(node, (const xmlChar *)name);

	if (a) {
		a->_private = (void *)VALUE_READ;
		mark_element(node, SEEN);
	}
	return attribute_value(a);
}

bool xmlfile__attribute_was_read(const xmlNode *node, const char *name)
{
	const xmlAttr *a = xmlHasProp(node, (const xmlChar *)name);

	return a && MARKS(a);
}

bool xmlfile__attribute_is(const xmlNode *node, const char *name, const char *value)
{
	return strcmp(xmlfile__peek_attribute(node, name), value) == 0 && xmlfile__attribute(node, name);
}

bool xmlfile__attribute_number(const xmlNode *node, const char *name, uint64_t min, uint64_t max, uint64_t *ret)
{
	return foreign_text_to_number(xmlfile__peek_attribute(node, name), min, max, ret) &&
	       xmlfile__attribute(node, name);
}

char *xmlfile__peek_text(const xmlNode *node)
{
	struct buf all = {0};

	for (const xmlNode *c = node ? node->children : NULL; c; c = c->next)
		if ((c->type == XML_TEXT_NODE || c->type == XML_CDATA_SECTION_NODE) && c->content)
			buf_printf(&all, "%s", (const char *)c->content);
	while (all.len > 0 && strchr(" \t\r\n", all.data[all.len - 1]))
		all.len--;
	const char *p = buf_str(&all);
	char *text = str_dup(p + strspn(p, " \t\r\n"));
	buf_free(&all);
	return text;
}

char *xmlfile__text(const xmlNode *node)
{
	return xmlfile__peek_text(mark_element(node, VALUE_READ));
}

bool xmlfile__text_is(const xmlNode *node, const char *value)
{
	_cleanup_free_ char *text = xmlfile__peek_text(node);

	return strcmp(text, value) == 0 && mark_element(node, VALUE_READ);
}

bool xmlfile__text_number(const xmlNode *node, uint64_t min, uint64_t max, uint64_t *ret)
{
	_cleanup_free_ char *text = xmlfile__peek_text(node);

	return foreign_text_to_number(text, min, max, ret) && mark_element(node, VALUE_READ);
}

bool xmlfile__parse_number(const char *text, uint64_t *ret)
{
	return foreign_text_to_number(text, 0, UINT64_MAX, ret);
}

void xmlfile__skip(const xmlNode *node)
{
	mark_element(node, SKIPPED);
}

/* ---- what was not read. libxml2 limits the depth. ---- */

/* Owner of the results of these three: caller. */
static char *join_path(const char *path, const char *step)
{
	return str_printf("%.*s%s%.*s", FOREIGN_PATH_CHARS, path, *path && *step ? "/" : "", FOREIGN_PATH_CHARS, step);
}

static char *path_of_attribute(const char *path, const xmlAttr *a)
{
	return join_path(path, strcmp((const char *)a->name, "value") == 0 ? "" : (const char *)a->name);
}

static char *path_of_element(const struct foreign_reader *r, const char *path, const xmlNode *node)
{
	_cleanup_free_ char *step = r->path_step(node);

	return join_path(path, step ?: (const char *)node->name);
}

/* Returns whether the reader or its table knows any part of the element. */
static bool mark_irrelevant(const struct foreign_reader *r, xmlNode *node, const char *path)
{
	if (MARKS(node) & SKIPPED)
		return true;
	_cleanup_free_ char *text = xmlfile__peek_text(node);
	if (!(MARKS(node) & VALUE_READ) && (*text || (!node->properties && !xmlFirstElementChild(node))) &&
	    foreign__is_irrelevant(r->irrelevant, path, text))
		mark_element(node, VALUE_READ);
	for (xmlAttr *a = node->properties; a; a = a->next) {
		_cleanup_free_ char *below = path_of_attribute(path, a);

		if (!MARKS(a) && foreign__is_irrelevant(r->irrelevant, below, attribute_value(a))) {
			a->_private = (void *)VALUE_READ;
			mark_element(node, SEEN);
		}
	}
	for (xmlNode *c = xmlFirstElementChild(node); c; c = xmlNextElementSibling(c)) {
		_cleanup_free_ char *below = path_of_element(r, path, c);

		if (mark_irrelevant(r, c, below))
			mark_element(node, SEEN);
	}
	return MARKS(node) != 0;
}

/* An element of which nothing is known is named once, without its parts. */
static void collect_unread(struct unread *u, xmlNode *node, const char *path)
{
	if (MARKS(node) & SKIPPED)
		return;
	_cleanup_free_ char *text = xmlfile__peek_text(node);
	bool whole = !MARKS(node) && (xmlFirstElementChild(node) || !node->properties);
	if (whole || (*text && !(MARKS(node) & VALUE_READ)))
		foreign__unread_add(u, xmlGetLineNo(node), path, text);
	if (whole)
		return;
	for (const xmlAttr *a = node->properties; a; a = a->next) {
		_cleanup_free_ char *below = path_of_attribute(path, a);

		if (!MARKS(a))
			foreign__unread_add(u, xmlGetLineNo(node), below, attribute_value(a));
	}
	for (xmlNode *c = xmlFirstElementChild(node); c; c = xmlNextElementSibling(c)) {
		_cleanup_free_ char *below = path_of_element(u->r, path, c);

		collect_unread(u, c, below);
	}
}

void xmlfile__note_unread(struct foreign_reader *r, const xmlNode *node, const char *prefix, const char *subject)
{
	struct unread u = {r, subject};

	if (!node || !r->warnings)
		return;
	mark_irrelevant(r, (xmlNode *)mark_element(node, SEEN), prefix);
	collect_unread(&u, (xmlNode *)node, "");
	foreign__unread_flush(&u);
	xmlfile__skip(node);
}
