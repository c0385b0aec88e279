/* The envelope of ESXi's answers, their faults, and the list of machines. */
#include <errno.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "proto/model.pb-c.h"
#include "lib/formats/vsphere_internal.h"

const char *const vsphere_summary_properties[] = {"name",
						  "config.guestId",
						  "config.hardware.numCPU",
						  "config.hardware.memoryMB",
						  "runtime.powerState",
						  "summary.storage",
						  "snapshot",
						  NULL};

/* ---- elements ---- */

const xmlNode *vsphere__element_at_path(const xmlNode *node, const char *path)
{
	_cleanup_free_ char *names = str_dup(path);
	char *rest = names;

	while (rest && *rest)
		node = xmlfile__child(node, strsep(&rest, "/"));
	return node;
}

char *vsphere__xml_text(const xmlNode *node, const char *path)
{
	char *text = xmlfile__text(vsphere__element_at_path(node, path));

	for (unsigned char *p = (unsigned char *)text; *p; p++)
		if (p[0] == 0xc2 && p[1] >= 0x80 && p[1] < 0xa0) /* U+0080 to U+009F */
			p[0] = p[1] = '?';
		else if (*p < ' ' || *p == 0x7f)
			*p = '?';
	return text;
}

bool vsphere__xml_text_equals(const xmlNode *node, const char *path, const char *text)
{
	return xmlfile__text_is(vsphere__element_at_path(node, path), text);
}

uint64_t vsphere__xml_number(const xmlNode *node, const char *path)
{
	uint64_t n;

	return xmlfile__text_number(vsphere__element_at_path(node, path), 0, UINT64_MAX, &n) ? n : 0;
}

const xmlNode *vsphere__find_property(const xmlNode *object, const char *name)
{
	XMLFILE_EACH (set, object, "propSet")
		if (vsphere__xml_text_equals(set, "name", name))
			return xmlfile__child(set, "val");
	return NULL;
}

/* ---- the envelope ---- */

static const xmlNode *first_xml_element(const xmlNode *node)
{
	return node ? xmlFirstElementChild((xmlNode *)node) : NULL;
}

static int fail_with_soap_fault(const xmlNode *fault, const char *text, struct err *err)
{
	const char *type = xmlfile__attribute(fault, "type");

	if (strcmp(type, "NotAuthenticated") == 0)
		return err_set_status(err, EKEYEXPIRED, STATUS(PERMISSION), "the session has ended");
	if (strcmp(type, "InvalidLogin") == 0 || strcmp(type, "NoPermission") == 0)
		return err_set_status(err, EACCES, STATUS(PERMISSION), "%.300s", *text ? text : type);
	return err_set_status(err, EREMOTEIO, STATUS(FAILED), "%.300s", *text ? text : "it gives no reason");
}

static int check_vsphere_soap_body(const xmlNode *body, struct err *err)
{
	_cleanup_free_ char *text = vsphere__xml_text(body, "faultstring");
	/* Without a session, ESXi answers RetrievePropertiesEx with a fault for each property. */
	const xmlNode *missing = vsphere__element_at_path(body, "returnval/objects/missingSet/fault/fault");

	if (!body)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "the answer is empty");
	if (xmlfile__is_element(body, "Fault"))
		return fail_with_soap_fault(first_xml_element(xmlfile__child(body, "detail")), text, err);
	return strcmp(xmlfile__attribute(missing, "type"), "NotAuthenticated") == 0
		       ? fail_with_soap_fault(missing, "", err)
		       : 0;
}

int vsphere__parse_response(const char *text, size_t len, xmlDoc **ret_doc, const xmlNode **ret_value, struct err *err)
{
	xmlDoc *doc;
	int rc = xmlfile__parse_document("the answer", text, len, "Envelope", "a SOAP envelope", &doc, err);

	if (rc < 0)
		return rc;
	const xmlNode *body = first_xml_element(xmlfile__child(xmlDocGetRootElement(doc), "Body"));
	rc = check_vsphere_soap_body(body, err);
	if (rc < 0) {
		xmlFreeDoc(doc);
		return rc;
	}
	*ret_doc = doc;
	*ret_value = xmlfile__child(body, "returnval");
	return 0;
}

int vsphere_extract_soap_value(const char *text, size_t len, const char *path, char **ret, struct err *err)
{
	const xmlNode *value;
	xmlDoc *doc;
	int rc = vsphere__parse_response(text, len, &doc, &value, err);

	if (rc < 0)
		return rc;
	*ret = vsphere__xml_text(value, path);
	xmlFreeDoc(doc);
	return 0;
}

int vsphere_check_response(const char *text, size_t len, struct err *err)
{
	_cleanup_free_ char *unused = NULL;

	return vsphere_extract_soap_value(text, len, "", &unused, err);
}

/* ---- the list ---- */

void vsphere__vm_summary_read(const xmlNode *object, struct vsphere_summary *ret)
{
	const xmlNode *power = vsphere__find_property(object, "runtime.powerState");
	uint64_t memory_mib = vsphere__xml_number(vsphere__find_property(object, "config.hardware.memoryMB"), "");

	*ret = (struct vsphere_summary){
		.id = vsphere__xml_text(object, "obj"),
		.name = vsphere__xml_text(vsphere__find_property(object, "name"), ""),
		.guest = vsphere__xml_text(vsphere__find_property(object, "config.guestId"), ""),
		.power = vsphere__xml_text_equals(power, "", "poweredOff")  ? VSPHERE_OFF
			 : vsphere__xml_text_equals(power, "", "poweredOn") ? VSPHERE_ON
			 : vsphere__xml_text_equals(power, "", "suspended") ? VSPHERE_SUSPENDED
									    : VSPHERE_UNKNOWN,
		.vcpus = vsphere__xml_number(vsphere__find_property(object, "config.hardware.numCPU"), ""),
		.memory_bytes = memory_mib <= LIMIT_DOMAIN_MEMORY_BYTES >> 20 ? memory_mib << 20 : 0,
		.storage_bytes = vsphere__xml_number(vsphere__find_property(object, "summary.storage"), "committed"),
		.has_snapshot = xmlfile__child(vsphere__find_property(object, "snapshot"), "currentSnapshot") != NULL};
}

void vsphere__vm_summary_clear(struct vsphere_summary *s)
{
	free(s->id);
	free(s->name);
	free(s->guest);
}

int vsphere_vm_list_read(const char *text, size_t len, struct vsphere_list *list, char **ret_token, struct err *err)
{
	const xmlNode *value;
	xmlDoc *doc;
	int rc = vsphere__parse_response(text, len, &doc, &value, err);

	if (rc < 0)
		return rc;
	XMLFILE_EACH (object, value, "objects") {
		if (list->n == LIMIT_ESXI_MACHINES) {
			rc = err_set_status(err, EINVAL, STATUS(BAD_DATA), "the host lists more than %d machines",
					    LIMIT_ESXI_MACHINES);
			break;
		}
		list->machines =
			mem_realloc(list->machines, mem_round_up_array_capacity(list->n + 1) * sizeof(*list->machines));
		vsphere__vm_summary_read(object, &list->machines[list->n++]);
	}
	if (rc == 0)
		*ret_token = vsphere__xml_text(value, "token");
	xmlFreeDoc(doc);
	return rc;
}

void vsphere_vm_list_clear(struct vsphere_list *list)
{
	for (size_t i = 0; i < list->n; i++)
		vsphere__vm_summary_clear(&list->machines[i]);
	free(list->machines);
	*list = (struct vsphere_list){0};
}

bool vsphere_vm_has_autostart(const char *text, size_t len, const char *id)
{
	const xmlNode *value;
	bool starts = false;
	xmlDoc *doc;

	if (vsphere__parse_response(text, len, &doc, &value, NULL) < 0)
		return false;
	const xmlNode *config = vsphere__find_property(xmlfile__child(value, "objects"), "config");
	XMLFILE_EACH (entry, config, "powerInfo")
		starts |= vsphere__xml_text_equals(entry, "key", id) &&
			  vsphere__xml_text_equals(config, "defaults/enabled", "true") &&
			  (vsphere__xml_text_equals(entry, "startAction", "powerOn") ||
			   vsphere__xml_text_equals(entry, "startAction", "PowerOn"));
	xmlFreeDoc(doc);
	return starts;
}
