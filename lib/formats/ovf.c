#include "lib/formats/ovf.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/spec/boot_disk.h"
#include "lib/formats/foreign_text.h"
#include "lib/formats/xmlfile_reader.h"

#define MIB (1024ull * 1024)

/* CIM_ResourceAllocationSettingData.ResourceType */
enum resource {
	CPU = 3,
	MEMORY = 4,
	IDE = 5,
	SCSI = 6,
	NIC = 10,
	CD = 15,
	DVD = 16,
	DISK = 17,
	STORAGE = 20,
	USB = 23,
	GRAPHICS = 24,
};

/* A disk's <Item>, and where it is plugged in. */
struct disk_position {
	const xmlNode *item;
	size_t controller, line; /* which of the hardware's elements; 0: none is said */
	uint64_t address;	 /* there */
};

struct ovf {
	uint64_t cores; /* of a socket; 0: not given */
	bool tpm;
	struct xmlfile_reader r;
	const xmlNode *envelope;
	const char *configuration; /* the chosen deployment; "": there is only one */
	struct disk_position places[LIMIT_DOMAIN_DISKS];
	const xmlNode *used[LIMIT_DOMAIN_DISKS]; /* of the <DiskSection> */
	size_t n_places, n_used;
};

/* Returns the element of a section with this value of an attribute. */
static const xmlNode *find_ovf_element(const struct ovf *o, const char *section, const char *element,
				       const char *attribute, const char *value)
{
	const xmlNode *parent = xmlfile__child(o->envelope, section);

	for (const xmlNode *c = parent ? parent->children : NULL; c; c = c->next)
		if (xmlfile__is_element(c, element) && strcmp(xmlfile__attribute(c, attribute), value) == 0)
			return c;
	return NULL;
}

static bool ovf_child_as_number(const xmlNode *item, const char *element, uint64_t *ret)
{
	_cleanup_free_ char *text = xmlfile__text(xmlfile__child(item, element));

	return xmlfile__parse_number(text, ret);
}

/* ---- sizes ---- */

/* "byte * 2^20"; older ones have words. 0: unknown. */
static uint64_t parse_ovf_allocation_unit(const char *text)
{
	static const struct {
		const char *name;
		unsigned power;
	} units[] = {{"kilobytes", 10}, {"kb", 10}, {"megabytes", 20}, {"mb", 20}, {"gigabytes", 30}, {"gb", 30}};
	const char *power = strstr(text, "2^");
	uint64_t n;

	if (power)
		return xmlfile__parse_number(power + 2, &n) && n < 50 ? 1ull << n : 0;
	for (size_t i = 0; i < ARRAY_SIZE(units); i++)
		if (strcasecmp(text, units[i].name) == 0)
			return 1ull << units[i].power;
	return text[0] == '\0' ? MIB : strcasecmp(text, "byte") == 0;
}

static int parse_ovf_memory(struct ovf *o, const xmlNode *item)
{
	_cleanup_free_ char *unit = xmlfile__text(xmlfile__child(item, "AllocationUnits"));
	uint64_t value, bytes;

	if (!ovf_child_as_number(item, "VirtualQuantity", &value) ||
	    __builtin_mul_overflow(value, parse_ovf_allocation_unit(unit), &bytes) || bytes == 0 ||
	    bytes > LIMIT_DOMAIN_MEMORY_BYTES)
		return xmlfile__fail(&o->r, item, "<Item>: invalid memory size (unit '%.40s')", unit);
	o->r.spec->memory_bytes = (bytes + MIB - 1) / MIB * MIB;
	return 0;
}

static int parse_ovf_cpus(struct ovf *o, const xmlNode *item)
{
	uint64_t n;

	if (!ovf_child_as_number(item, "VirtualQuantity", &n) || n == 0 || n > LIMIT_DOMAIN_VCPUS)
		return xmlfile__fail(&o->r, item, "<Item>: the number of CPUs must be from 1 to %d",
				     LIMIT_DOMAIN_VCPUS);
	o->r.spec->vcpus = (uint32_t)n;
	return 0;
}

/* ---- disks ---- */

/* Returns the name of a file beside the envelope. Other addresses are refused: a file must not make us read elsewhere.
 */
static int ovf_referenced_file_name(struct ovf *o, const xmlNode *file, char **ret)
{
	_cleanup_free_ char *name = foreign_text_percent_decode(xmlfile__attribute(file, "href"));
	const char *compression = xmlfile__attribute(file, "compression");

	if (name[0] == '\0' || name[0] == '.' || strpbrk(name, "/\\:\n"))
		return xmlfile__fail(&o->r, file,
				     "<File>: '%.100s' is not in the directory of the OVF file; move it there", name);
	if (xmlfile__attribute(file, "chunkSize")[0] != '\0' ||
	    (compression[0] != '\0' && strcmp(compression, "identity") != 0))
		return xmlfile__fail(&o->r, file,
				     "<File>: %.100s is compressed or split; export the VM again without that", name);
	*ret = TAKE_PTR(name);
	return 0;
}

/* Resolves the <HostResource> of an <Item>, such as "ovf:/disk/vmdisk1", to a file; NULL if it has none. */
static int resolve_ovf_disk_file(struct ovf *o, const xmlNode *item, char **ret)
{
	_cleanup_free_ char *place = xmlfile__text(xmlfile__child(item, "HostResource"));
	const char *disk = strstr(place, "/disk/"), *file = strstr(place, "/file/");
	const xmlNode *found = NULL;

	if (disk) {
		found = find_ovf_element(o, "DiskSection", "Disk", "diskId", disk + 6);
		if (!found)
			return xmlfile__fail(&o->r, item, "<Item>: there is no disk '%.60s' in <DiskSection>",
					     disk + 6);
		if (o->n_used < LIMIT_DOMAIN_DISKS)
			o->used[o->n_used++] = found;
		if (xmlfile__attribute(found, "parentRef")[0] != '\0')
			return xmlfile__fail(&o->r, found,
					     "<Disk>: '%.60s' depends on another disk; export the VM without snapshots",
					     disk + 6);
		if (xmlfile__attribute(found, "fileRef")[0] == '\0')
			return 0;
		file = xmlfile__attribute(found, "fileRef");
	} else if (file) {
		file += 6;
	} else {
		return 0;
	}
	found = find_ovf_element(o, "References", "File", "id", file);
	if (!found)
		return xmlfile__fail(&o->r, item, "<Item>: there is no file '%.60s' in <References>", file);
	return ovf_referenced_file_name(o, found, ret);
}

static int parse_ovf_disk(struct ovf *o, const xmlNode *item)
{
	_cleanup_free_ char *file = NULL;
	int rc = resolve_ovf_disk_file(o, item, &file);

	if (rc < 0)
		return rc;
	if (!file) {
		xmlfile__warn(&o->r, item, "an empty disk is not imported: add one with 'vol create' and 'vol attach'");
		o->r.skipped++;
		return 0;
	}
	for (size_t i = 0; i < o->r.spec->n_disks; i++)
		if (strcmp(o->r.spec->disks[i]->path, file) == 0)
			return xmlfile__fail(&o->r, item, "<Item>: two disks use the same file, %.100s", file);
	Gantry__Disk *disk = xmlfile__add_disk_to_spec(&o->r);
	if (!disk)
		return xmlfile__fail(&o->r, item, "<Item>: the machine has more than 26 disks");
	pb_set_string(&disk->path, file);
	return 0;
}

static int collect_ovf_disk_item(struct ovf *o, const xmlNode *hardware, const xmlNode *item)
{
	_cleanup_free_ char *parent = xmlfile__text(xmlfile__child(item, "Parent"));
	struct disk_position *place = &o->places[o->n_places];
	size_t line = 0;

	if (o->n_places == LIMIT_DOMAIN_DISKS)
		return xmlfile__fail(&o->r, item, "<Item>: the machine has more than %d disks", LIMIT_DOMAIN_DISKS);
	*place = (struct disk_position){.item = item, .line = o->n_places++};
	if (!ovf_child_as_number(item, "AddressOnParent", &place->address))
		place->address = 0;
	for (const xmlNode *c = hardware->children; c && parent[0] != '\0'; c = c->next) {
		_cleanup_free_ char *id = xmlfile__text(xmlfile__child(c, "InstanceID"));
		line++;
		if (strcmp(id, parent) == 0)
			place->controller = line;
	}
	return 0;
}

static int compare_ovf_disk_positions(const void *a, const void *b)
{
	const struct disk_position *x = a, *y = b;

	if (x->controller != y->controller)
		return x->controller < y->controller ? -1 : 1;
	if (x->address != y->address)
		return x->address < y->address ? -1 : 1;
	return x->line < y->line ? -1 : 1;
}

/* Returns whether VMware boots from the disk of this <Item>. */
static bool is_ovf_boot_disk(const xmlNode *system, const xmlNode *item)
{
	const xmlNode *order = xmlfile__child(system, "BootOrderSection");
	_cleanup_free_ char *id = xmlfile__text(xmlfile__child(item, "InstanceID"));

	while (order && (!xmlfile__is_element(order, "BootOrderSection") ||
			 strcmp(xmlfile__attribute(order, "type"), "disk") != 0))
		order = order->next;
	return order && strcmp(xmlfile__attribute(order, "instanceId"), id) == 0;
}

/* Reads the disks in the order of their controllers and addresses, not of the lines. */
static int parse_ovf_disks(struct ovf *o, const xmlNode *system)
{
	const xmlNode *section = xmlfile__child(o->envelope, "DiskSection");
	size_t boot = SIZE_MAX;
	int rc = 0;

	qsort(o->places, o->n_places, sizeof(*o->places), compare_ovf_disk_positions);
	for (size_t i = 0; i < o->n_places && rc == 0; i++) {
		size_t before = o->r.spec->n_disks;
		rc = parse_ovf_disk(o, o->places[i].item);
		if (boot == SIZE_MAX && o->r.spec->n_disks > before && is_ovf_boot_disk(system, o->places[i].item))
			boot = before;
	}
	if (rc == 0 && boot != SIZE_MAX)
		boot_disk_move_to_first(o->r.spec, boot);
	for (const xmlNode *c = section ? section->children : NULL; c && rc == 0; c = c->next) {
		size_t i = 0;
		while (i < o->n_used && o->used[i] != c)
			i++;
		if (i == o->n_used && xmlfile__is_element(c, "Disk"))
			xmlfile__warn(&o->r, c, "the disk '%.60s' is not attached, and is not imported",
				      xmlfile__attribute(c, "diskId"));
	}
	return rc;
}

/* Adds the CD-ROM drive after all disks. */
static int parse_ovf_cdrom(struct ovf *o, const xmlNode *item)
{
	_cleanup_free_ char *file = NULL;
	int rc = resolve_ovf_disk_file(o, item, &file);

	if (rc == 0 && xmlfile__add_cdrom_to_spec(&o->r, item) && file)
		xmlfile__warn(&o->r, item, "the image %.100s is not imported: the CD-ROM drive is empty", file);
	return rc;
}

/* ---- NICs ---- */

static int parse_ovf_nic(struct ovf *o, const xmlNode *item)
{
	static const char *const models[][2] = {{"e1000e", "e1000e"}, {"e1000", "e1000"},   {"vmxnet3", "vmxnet3"},
						{"pcnet", "pcnet"},   {"virtio", "virtio"}, {"vmxnet", "e1000"}};
	_cleanup_free_ char *kind = xmlfile__text(xmlfile__child(item, "ResourceSubType")),
			    *network = xmlfile__text(xmlfile__child(item, "Connection")),
			    *mac = xmlfile__text(xmlfile__child(item, "Address"));
	Gantry__Nic *nic = PB_NEW(Gantry__Nic, gantry__nic__init);
	const char *model = NULL;

	for (char *p = kind; *p != '\0'; p++)
		*p = (char)tolower((unsigned char)*p);
	for (size_t i = 0; !model && i < ARRAY_SIZE(models); i++)
		if (strncmp(kind, models[i][0], strlen(models[i][0])) == 0)
			model = models[i][1];
	if (!model && kind[0] != '\0')
		xmlfile__warn(&o->r, item, "a NIC of type '%.40s' becomes an e1000", kind);
	pb_set_string(&nic->model, model ? model : "e1000");
	pb_set_string(&nic->bridge, network);
	xmlfile__import_nic_mac(nic, mac);
	PB_APPEND(o->r.spec, nics, nic);
	return 0;
}

/* ---- the machine ---- */

/* Chooses the default deployment, or the first if none is marked. */
static void choose_ovf_deployment_option(struct ovf *o)
{
	const xmlNode *section = xmlfile__child(o->envelope, "DeploymentOptionSection"),
		      *chosen = xmlfile__child(section, "Configuration");

	for (const xmlNode *c = chosen; c; c = c->next)
		if (xmlfile__is_element(c, "Configuration") && strcmp(xmlfile__attribute(c, "default"), "true") == 0)
			chosen = c;
	o->configuration = xmlfile__attribute(chosen, "id");
	if (chosen)
		xmlfile__warn(&o->r, chosen, "the deployment option '%.60s' is used", o->configuration);
}

static bool is_ovf_item_in_deployment(const struct ovf *o, const xmlNode *item)
{
	_cleanup_free_ char *list = str_dup(xmlfile__attribute(item, "configuration"));
	char *rest = list;

	if (list[0] == '\0')
		return true;
	for (char *name = strsep(&rest, " "); name; name = strsep(&rest, " "))
		if (strcmp(name, o->configuration) == 0)
			return true;
	return false;
}

static int parse_ovf_hardware_item(struct ovf *o, const xmlNode *hardware, const xmlNode *item, uint64_t type,
				   bool cdroms)
{
	if (cdroms)
		return type == CD || type == DVD ? parse_ovf_cdrom(o, item) : 0;
	switch (type) {
	case CPU:
		ovf_child_as_number(item, "CoresPerSocket", &o->cores);
		return parse_ovf_cpus(o, item);
	case MEMORY:
		return parse_ovf_memory(o, item);
	case NIC:
		return parse_ovf_nic(o, item);
	case DISK:
		return collect_ovf_disk_item(o, hardware, item);
	case IDE: /* every domain has these */
	case SCSI:
	case STORAGE:
	case USB:
	case GRAPHICS:
	case CD: /* later */
	case DVD:
		return 0;
	default:
		break;
	}
	_cleanup_free_ char *name = xmlfile__text(xmlfile__child(item, "ElementName")),
			    *kind = xmlfile__text(xmlfile__child(item, "ResourceSubType"));
	if (strcmp(kind, "vmware.vtpm") == 0)
		o->tpm = true;
	else
		xmlfile__warn(&o->r, item, "'%.60s' (resource %u) is not imported", name, (unsigned)type);
	return 0;
}

static int parse_ovf_hardware_items(struct ovf *o, const xmlNode *hardware, bool cdroms)
{
	int rc = 0;

	for (const xmlNode *c = hardware->children; c && rc == 0; c = c->next) {
		uint64_t type;
		if ((!xmlfile__is_element(c, "Item") && !xmlfile__is_element(c, "StorageItem") &&
		     !xmlfile__is_element(c, "EthernetPortItem")) ||
		    !is_ovf_item_in_deployment(o, c))
			continue;
		rc = ovf_child_as_number(c, "ResourceType", &type)
			     ? parse_ovf_hardware_item(o, hardware, c, type, cdroms)
			     : xmlfile__fail(&o->r, c, "<Item>: ResourceType is missing");
	}
	return rc;
}

static bool has_ovf_vmware_setting(const xmlNode *hardware, const char *key, const char *value)
{
	for (const xmlNode *c = hardware->children; c; c = c->next)
		if (xmlfile__is_element(c, "Config") && strcmp(xmlfile__attribute(c, "key"), key) == 0 &&
		    strcmp(xmlfile__attribute(c, "value"), value) == 0)
			return true;
	return false;
}

/* The section names the system in an attribute (VMware), or in its texts. "darwin" is no Windows. */
static bool is_ovf_guest_windows(const xmlNode *system)
{
	const xmlNode *section = xmlfile__child(system, "OperatingSystemSection");
	_cleanup_free_ char *text = xmlfile__text(section);

	return strncmp(xmlfile__attribute(section, "osType"), "win", 3) == 0 || strstr(text, "Windows");
}

/* VMware has settings for these, VirtualBox elements in its own section. */
static void parse_ovf_firmware_cores_and_os(struct ovf *o, const xmlNode *system, const xmlNode *hardware)
{
	const xmlNode *own = xmlfile__child(xmlfile__child(system, "Machine"), "Hardware");
	const char *tpm = xmlfile__attribute(xmlfile__child(own, "TrustedPlatformModule"), "type");

	if (has_ovf_vmware_setting(hardware, "firmware", "efi") ||
	    strncmp(xmlfile__attribute(xmlfile__child(own, "Firmware"), "type"), "EFI", 3) == 0)
		pb_set_string(&o->r.spec->firmware, "uefi");
	xmlfile__import_cpu_cores(&o->r, o->cores);
	o->r.spec->nested_hvm = has_ovf_vmware_setting(hardware, "nestedHVEnabled", "true");
	xmlfile__import_guest_os(
		&o->r, system,
		&(struct guest_os_import){
			.windows = is_ovf_guest_windows(system),
			.secure_boot = has_ovf_vmware_setting(hardware, "bootOptions.efiSecureBootEnabled", "true"),
			.tpm = o->tpm || tpm[0] == 'v'});
}

static void warn_of_ovf_bios_disk_order(struct ovf *o, const xmlNode *hardware)
{
	for (const xmlNode *c = hardware->children; c; c = c->next)
		if (xmlfile__is_element(c, "ExtraConfig") &&
		    strcasecmp(xmlfile__attribute(c, "key"), "bios.hddOrder") == 0)
			xmlfile__warn(
				&o->r, c,
				"its BIOS tries the disks in the order %.60s; here the VM boots from the first one",
				xmlfile__attribute(c, "value"));
}

static int parse_ovf_virtual_system(struct ovf *o, const xmlNode *system)
{
	const xmlNode *hardware = xmlfile__child(system, "VirtualHardwareSection");
	_cleanup_free_ char *given_name = xmlfile__text(xmlfile__child(system, "Name")),
			    *name = foreign_text_to_domain_name(
				    given_name[0] != '\0' ? given_name : xmlfile__attribute(system, "id"));

	if (!hardware)
		return xmlfile__fail(&o->r, system, "the machine has no <VirtualHardwareSection>");
	pb_set_string(&o->r.spec->name, name);
	choose_ovf_deployment_option(o);
	int rc = parse_ovf_hardware_items(o, hardware, false);
	if (rc == 0)
		rc = parse_ovf_disks(o, system);
	if (rc == 0)
		rc = parse_ovf_hardware_items(o, hardware, true);
	if (rc == 0 && (o->r.spec->memory_bytes == 0 || o->r.spec->vcpus == 0))
		rc = xmlfile__fail(&o->r, hardware, "the machine has no %s",
				   o->r.spec->vcpus == 0 ? "processors" : "memory");
	warn_of_ovf_bios_disk_order(o, hardware);
	parse_ovf_firmware_cores_and_os(o, system, hardware);
	if (xmlfile__child(xmlfile__child(system, "ProductSection"), "Property"))
		xmlfile__warn(&o->r, system, "<ProductSection>: the guest does not get its properties");
	return rc;
}

int ovf_parse_descriptor(const char *name, const char *text, size_t len, Gantry__DomainSpec **ret,
			 struct xlcfg_warnings *warnings, struct err *err)
{
	struct ovf o = {.r = {.name = name, .warnings = warnings, .err = err}};
	xmlDoc *doc;
	int rc = xmlfile__parse_document(name, text, len, "Envelope", "an OVF envelope", &doc, err);

	if (rc < 0)
		return rc;
	o.envelope = xmlDocGetRootElement(doc);
	const xmlNode *system = xmlfile__child(o.envelope, "VirtualSystem");
	o.r.spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	rc = system ? parse_ovf_virtual_system(&o, system)
		    : xmlfile__fail(&o.r, o.envelope, "there is no <VirtualSystem>%s",
				    xmlfile__child(o.envelope, "VirtualSystemCollection")
					    ? ", but a collection of them: export its VMs one by one"
					    : "");
	xmlFreeDoc(doc);
	if (rc == 0)
		*ret = o.r.spec;
	else
		gantry__domain_spec__free_unpacked(o.r.spec, NULL);
	return rc;
}
