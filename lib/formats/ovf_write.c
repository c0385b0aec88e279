/* DomainSpec -> OVF's envelope, as VirtualBox and VMware take it. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <libxml/tree.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/formats/ovf.h"

#define OVF "http://schemas.dmtf.org/ovf/envelope/1"
#define CIM "http://schemas.dmtf.org/wbem/wscim/1/cim-schema/2/"
#define VMX "vmx-10" /* the first version with UEFI */
#define OTHER_64_BIT "102"
/* InstanceIDs. ID_IDE is the first of two channels. */
enum { ID_CPU = 1, ID_MEMORY, ID_IDE, ID_DISKS = 10, ID_NICS = 20 };

struct writer {
	xmlNode *envelope;
	xmlNs *plain, *ovf, *rasd, *vssd, *vmw; /* plain: OVF's elements; its attributes need a prefix */
};

static xmlNode *add_ovf_element(xmlNode *parent, xmlNs *ns, const char *name, const char *text)
{
	return xmlNewTextChild(parent, ns, (const xmlChar *)name, (const xmlChar *)text);
}

static void set_ovf_attribute(xmlNode *node, xmlNs *ns, const char *name, const char *value)
{
	xmlNewNsProp(node, ns, (const xmlChar *)name, (const xmlChar *)value);
}

static void set_ovf_number_attribute(xmlNode *node, xmlNs *ns, const char *name, uint64_t value)
{
	char text[24];

	snprintf(text, sizeof(text), "%" PRIu64, value);
	set_ovf_attribute(node, ns, name, text);
}

/* Adds a section with the <Info> that is required. */
static xmlNode *add_ovf_section(struct writer *w, xmlNode *parent, const char *name, const char *info)
{
	xmlNode *section = add_ovf_element(parent, w->plain, name, NULL);

	add_ovf_element(section, w->plain, "Info", info);
	return section;
}

/* What it is, by its ResourceType; "" leaves an element out. They come in the order of their names, as the schema wants
 * it. */
struct item {
	unsigned type, id;
	const char *name, *address, *on_parent, *units, *connection, *host_resource, *parent, *kind, *quantity;
};

static void add_ovf_hardware_item(struct writer *w, xmlNode *hardware, const struct item *i)
{
	char type[12], id[12];
	const char *const fields[][2] = {{"Address", i->address},
					 {"AddressOnParent", i->on_parent},
					 {"AllocationUnits", i->units},
					 {"AutomaticAllocation", i->connection ? "true" : NULL},
					 {"Connection", i->connection},
					 {"ElementName", i->name},
					 {"HostResource", i->host_resource},
					 {"InstanceID", id},
					 {"Parent", i->parent},
					 {"ResourceSubType", i->kind},
					 {"ResourceType", type},
					 {"VirtualQuantity", i->quantity}};
	xmlNode *item = add_ovf_element(hardware, w->plain, "Item", NULL);

	snprintf(type, sizeof(type), "%u", i->type);
	snprintf(id, sizeof(id), "%u", i->id);
	for (size_t k = 0; k < ARRAY_SIZE(fields); k++)
		if (fields[k][1])
			add_ovf_element(item, w->rasd, fields[k][0], fields[k][1]);
}

static const char *ovf_network_name_of_nic(const Gantry__Nic *nic)
{
	return nic->bridge[0] != '\0' ? nic->bridge : "default";
}

static void add_ovf_disk_references(struct writer *w, const struct ovf_file *disks, size_t n)
{
	xmlNode *references = add_ovf_element(w->envelope, w->ovf, "References", NULL);
	xmlNode *section = add_ovf_section(w, w->envelope, "DiskSection", "The disks of the machine");

	for (size_t i = 0; i < n; i++) {
		_cleanup_free_ char *file_id = str_printf("file%zu", i + 1), *disk_id = str_printf("vmdisk%zu", i + 1);
		xmlNode *file = add_ovf_element(references, w->plain, "File", NULL),
			*disk = add_ovf_element(section, w->plain, "Disk", NULL);
		set_ovf_attribute(file, w->ovf, "href", disks[i].name);
		set_ovf_attribute(file, w->ovf, "id", file_id);
		set_ovf_number_attribute(file, w->ovf, "size", disks[i].file_bytes);
		set_ovf_number_attribute(disk, w->ovf, "capacity", disks[i].disk_bytes);
		set_ovf_attribute(disk, w->ovf, "capacityAllocationUnits", "byte");
		set_ovf_attribute(disk, w->ovf, "diskId", disk_id);
		set_ovf_attribute(disk, w->ovf, "fileRef", file_id);
		set_ovf_attribute(disk, w->ovf, "format",
				  "http://www.vmware.com/interfaces/specifications/vmdk.html#streamOptimized");
	}
}

static void add_ovf_networks(struct writer *w, const Gantry__DomainSpec *spec)
{
	xmlNode *section = add_ovf_section(w, w->envelope, "NetworkSection", "The networks of the machine");

	for (size_t i = 0; i < spec->n_nics; i++) {
		size_t k = 0;
		while (strcmp(ovf_network_name_of_nic(spec->nics[k]), ovf_network_name_of_nic(spec->nics[i])) != 0)
			k++;
		if (k < i)
			continue;
		xmlNode *network = add_ovf_element(section, w->plain, "Network", NULL);
		set_ovf_attribute(network, w->ovf, "name", ovf_network_name_of_nic(spec->nics[i]));
		add_ovf_element(network, w->plain, "Description", ovf_network_name_of_nic(spec->nics[i]));
	}
}

/* Uses IDE disks and Intel NICs, which both platforms and all guests support. */
static void add_ovf_devices(struct writer *w, xmlNode *hardware, const Gantry__DomainSpec *spec, size_t n_disks)
{
	static const char *const numbers[] = {"0", "1"}, *const channels[] = {"3", "4"};

	for (unsigned i = 0; i < 2; i++)
		add_ovf_hardware_item(
			w, hardware,
			&(struct item){
				.type = 5, .id = ID_IDE + i, .name = "IDE", .address = numbers[i], .kind = "PIIX4"});
	for (unsigned i = 0; i < n_disks; i++) {
		_cleanup_free_ char *place = str_printf("ovf:/disk/vmdisk%u", i + 1),
				    *name = str_printf("disk%u", i + 1);
		add_ovf_hardware_item(w, hardware,
				      &(struct item){.type = 17,
						     .id = ID_DISKS + i,
						     .name = name,
						     .on_parent = numbers[i % 2],
						     .host_resource = place,
						     .parent = channels[i / 2]});
	}
	for (unsigned i = 0; i < spec->n_nics; i++) {
		_cleanup_free_ char *name = str_printf("NIC%u", i + 1);
		add_ovf_hardware_item(w, hardware,
				      &(struct item){.type = 10,
						     .id = ID_NICS + i,
						     .name = name,
						     .connection = ovf_network_name_of_nic(spec->nics[i]),
						     .kind = "E1000"});
	}
}

static void add_ovf_virtual_system(struct writer *w, const Gantry__DomainSpec *spec, size_t n_disks)
{
	_cleanup_free_ char *cpus = str_printf("%u", spec->vcpus),
			    *memory = str_printf("%" PRIu64, spec->memory_bytes >> 20);
	xmlNode *machine = add_ovf_section(w, w->envelope, "VirtualSystem", "A machine");

	set_ovf_attribute(machine, w->ovf, "id", spec->name);
	add_ovf_element(machine, w->plain, "Name", spec->name);
	set_ovf_attribute(add_ovf_section(w, machine, "OperatingSystemSection", "Its guest"), w->ovf, "id",
			  OTHER_64_BIT);
	xmlNode *hardware = add_ovf_section(w, machine, "VirtualHardwareSection", "Its hardware"),
		*system = add_ovf_element(hardware, w->plain, "System", NULL);
	add_ovf_element(system, w->vssd, "ElementName", "Virtual Hardware Family");
	add_ovf_element(system, w->vssd, "InstanceID", "0");
	add_ovf_element(system, w->vssd, "VirtualSystemIdentifier", spec->name);
	add_ovf_element(system, w->vssd, "VirtualSystemType", VMX);
	add_ovf_hardware_item(
		w, hardware,
		&(struct item){
			.type = 3, .id = ID_CPU, .name = "processors", .units = "hertz * 10^6", .quantity = cpus});
	add_ovf_hardware_item(
		w, hardware,
		&(struct item){
			.type = 4, .id = ID_MEMORY, .name = "memory", .units = "byte * 2^20", .quantity = memory});
	add_ovf_devices(w, hardware, spec, n_disks);
	if (strcmp(spec->firmware, "uefi") == 0) {
		xmlNode *config = add_ovf_element(hardware, w->vmw, "Config", NULL);
		set_ovf_attribute(config, w->ovf, "required", "false");
		set_ovf_attribute(config, w->vmw, "key", "firmware");
		set_ovf_attribute(config, w->vmw, "value", "efi");
	}
}

char *ovf_write_descriptor(const Gantry__DomainSpec *spec, const struct ovf_file *disks, size_t n_disks)
{
	xmlDoc *doc = xmlNewDoc((const xmlChar *)"1.0");
	struct writer w = {.envelope = xmlNewDocNode(doc, NULL, (const xmlChar *)"Envelope", NULL)};
	xmlChar *text = NULL;
	int len = 0;

	xmlDocSetRootElement(doc, w.envelope);
	w.plain = xmlNewNs(w.envelope, (const xmlChar *)OVF, NULL);
	w.ovf = xmlNewNs(w.envelope, (const xmlChar *)OVF, (const xmlChar *)"ovf");
	w.rasd =
		xmlNewNs(w.envelope, (const xmlChar *)CIM "CIM_ResourceAllocationSettingData", (const xmlChar *)"rasd");
	w.vssd = xmlNewNs(w.envelope, (const xmlChar *)CIM "CIM_VirtualSystemSettingData", (const xmlChar *)"vssd");
	w.vmw = xmlNewNs(w.envelope, (const xmlChar *)"http://www.vmware.com/schema/ovf", (const xmlChar *)"vmw");
	xmlSetNs(w.envelope, w.plain);
	add_ovf_disk_references(&w, disks, n_disks);
	add_ovf_networks(&w, spec);
	add_ovf_virtual_system(&w, spec, n_disks);
	xmlDocDumpFormatMemoryEnc(doc, &text, &len, "UTF-8", 1);
	char *copy = str_printf("%.*s", len, (const char *)text);
	xmlFree(text);
	xmlFreeDoc(doc);
	return copy;
}
