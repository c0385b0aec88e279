#include "lib/formats/xmlfile_reader.h"

#include <ctype.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <libxml/parser.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "proto/model.pb-c.h"
#include "lib/pb/pb.h"
#include "lib/spec/xlcfg_lex.h"

#define SATA_DISKS 6

/* Reports a syntax error with libxml2's text. */
static int fail_xml_syntax(const char *name, xmlParserCtxt *parser, struct err *err)
{
	const xmlError *e = xmlCtxtGetLastError(parser);
	_cleanup_free_ char *text = str_dup(e && e->message ? e->message : "no document");

	text[strcspn(text, "\n")] = '\0';
	return err_set_status(err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA, "%s:%d: not valid XML: %.200s", name,
			      e ? e->line : 1, text);
}

static int check_xml_text_before_parse(const char *name, const char *text, size_t len, struct err *err)
{
	if (len > LIMIT_XLCFG_BYTES)
		return err_set_status(err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
				      "%s: the file has %zu bytes, the limit is %u", name, len, LIMIT_XLCFG_BYTES);
	for (size_t i = 0, n; i < len; i += n)
		if ((n = xlcfg__utf8_char_length(text + i, text + len)) == 0)
			return err_set_status(err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
					      "%s: byte %zu is not UTF-8; save the file as UTF-8", name, i + 1);
	return 0;
}

int xmlfile__parse_document(const char *name, const char *text, size_t len, const char *root, const char *what,
			    xmlDoc **ret, struct err *err)
{
	int rc = check_xml_text_before_parse(name, text, len, err);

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

const xmlNode *xmlfile__child(const xmlNode *node, const char *name)
{
	for (const xmlNode *c = node ? node->children : NULL; c; c = c->next)
		if (xmlfile__is_element(c, name))
			return c;
	return NULL;
}

const char *xmlfile__attribute(const xmlNode *node, const char *name)
{
	const xmlAttr *a = node ? xmlHasProp(node, (const xmlChar *)name) : NULL;

	return a && a->children && a->children->content ? (const char *)a->children->content : "";
}

char *xmlfile__text(const xmlNode *node)
{
	xmlChar *content = node ? xmlNodeGetContent(node) : NULL;
	const char *p = content ? (const char *)content : "";

	p += strspn(p, " \t\r\n");
	size_t len = strlen(p);
	while (len > 0 && strchr(" \t\r\n", p[len - 1]))
		len--;
	char *text = str_printf("%.*s", (int)len, p);
	xmlFree(content);
	return text;
}

bool xmlfile__parse_number(const char *text, uint64_t *ret)
{
	char *end;

	if (*text < '0' || *text > '9')
		return false;
	errno = 0;
	unsigned long long value = strtoull(text, &end, 10);
	if (errno != 0 || *end != '\0')
		return false;
	*ret = value;
	return true;
}

void xmlfile__warn(struct xmlfile_reader *r, const xmlNode *node, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	xlcfg_warnings_add_at_line(r->warnings, r->name, xmlGetLineNo(node), fmt, args);
	va_end(args);
}

int xmlfile__fail(struct xmlfile_reader *r, const xmlNode *node, const char *fmt, ...)
{
	char text[ERR_TEXT_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	return err_set_status(r->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA, "%s:%ld: %s", r->name,
			      xmlGetLineNo(node), text);
}

Gantry__Disk *xmlfile__add_disk_to_spec(struct xmlfile_reader *r)
{
	size_t n = r->spec->n_disks + r->skipped;
	_cleanup_free_ char *vdev = str_printf("%s%c", n < SATA_DISKS ? "hd" : "xvd", 'a' + (char)(n % 26));

	if (n >= 26)
		return NULL;
	Gantry__Disk *disk = PB_NEW(Gantry__Disk, gantry__disk__init);
	pb_set_string(&disk->vdev, vdev);
	PB_APPEND(r->spec, disks, disk);
	return disk;
}

bool xmlfile__add_cdrom_to_spec(struct xmlfile_reader *r, const xmlNode *node)
{
	Gantry__Disk *disk = r->spec->n_disks + r->skipped < SATA_DISKS ? xmlfile__add_disk_to_spec(r) : NULL;

	if (!disk) {
		xmlfile__warn(r, node, "the CD-ROM drive is not imported: there is no slot left after %zu disks",
			      r->spec->n_disks);
		return false;
	}
	disk->cdrom = disk->readonly = disk->empty = true;
	disk->format = GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY;
	return true;
}

void xmlfile__import_nic_mac(Gantry__Nic *nic, const char *text)
{
	_cleanup_free_ char *mac = str_dup(text);

	for (char *p = mac; *p != '\0'; p++)
		*p = (char)tolower((unsigned char)*p);
	if (strlen(mac) == 17 && strspn(mac, "0123456789abcdef:") == 17)
		pb_set_string(&nic->mac, mac);
}

void xmlfile__import_guest_os(struct xmlfile_reader *r, const xmlNode *node, const struct guest_os_import *was)
{
	const char *warning = guest_os_apply_import_defaults(r->spec, was);

	if (warning)
		xmlfile__warn(r, node, "%s", warning);
}

void xmlfile__import_cpu_cores(struct xmlfile_reader *r, uint64_t cores)
{
	uint32_t most = r->spec->max_vcpus ?: r->spec->vcpus;

	if (cores > 1 && cores <= most && most % cores == 0)
		r->spec->sockets = most / (uint32_t)cores;
}
