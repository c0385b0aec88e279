#include "lib/formats/foreign_hardware.h"
#include "lib/formats/ovf.h"

#include <errno.h>
#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/formats/ovf_virtualbox.h"
#include "lib/formats/vmware.h"
#include "lib/pb/pb.h"
#include "lib/spec/boot_disk.h"
#include "lib/formats/foreign_text.h"
#include "lib/formats/xmlfile_reader.h"

#define MIB (1024ull * 1024)
#define SECTOR_BYTES 512
#define ITEMS_MAX 1024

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

static const struct irrelevant irrelevant[] = {
	{"it describes the file, or is a text for people",
	 "@(version|lang|buildId|schemaLocation) ?(*/)@(Info|Description|Caption|ElementName|required|msgid) Strings/* "
	 "@(NetworkSection|DeploymentOptionSection)/* */OperatingSystemSection/* "
	 "*/VirtualHardwareSection/@(System/*|id|transport) "
	 "*/ProductSection/@(class|instance|Product*|Vendor*|*Version|AppUrl|Category|Icon/*) "
	 "References/File/@(id|size|compression) "
	 "DiskSection/Disk/@(format|populatedSize|uuid|capacity)"},
	{"a domain lays out its own buses; a note says what that means for NICs",
	 "Item/@(InstanceID|Parent|Address|AddressOnParent|BusNumber|slotInfo.pciSlotNumber) Item/AllocationUnits"},
	{"it is the default here, too", "Item/@(AutomaticAllocation=true|Reservation=0|Limit=-1|*=false|*=)"},
	{"it is for VMware's tools and user interface",
	 "Item/@(connectable.allowGuestControl|wakeOnLanEnabled|uptCompatibilityEnabled)"},
	{"a note says that the graphics card changes, and every domain has USB",
	 "Item/@(videoRamSizeInKB|graphicsMemorySizeInKB|use3dRenderer|useAutoDetect|ehciEnabled) Item/numDisplays=1"},
	{NULL},
};

struct item {
	const xmlNode *node;
	uint64_t type, address;	       /* on its controller */
	const struct item *controller; /* NULL: none is said */
};

struct ovf {
	struct foreign_reader r;
	const xmlNode *envelope, *system;
	const char *configuration;    /* the chosen deployment; "": there is only one */
	struct item items[ITEMS_MAX]; /* of that deployment */
	size_t n_items;
};

static char *ovf_path_step(const xmlNode *node)
{
	const char *key = xmlfile__attribute(node, xmlfile__is_element(node, "ExtraDataItem") ? "name" : "key");

	return *key ? str_dup(key) : NULL;
}

/* Returns the element of a section with this value of an attribute. */
static const xmlNode *find_ovf_element(const struct ovf *o, const char *section, const char *element,
				       const char *attribute, const char *value)
{
	XMLFILE_EACH (c, xmlfile__child(o->envelope, section), element)
		if (xmlfile__attribute_is(c, attribute, value))
			return c;
	return NULL;
}

static bool ovf_child_as_number(const xmlNode *item, const char *element, uint64_t *ret)
{
	return xmlfile__text_number(xmlfile__child(item, element), 0, UINT64_MAX, ret);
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
	    ckd_mul(&bytes, value, parse_ovf_allocation_unit(unit)) || bytes == 0 || bytes > LIMIT_DOMAIN_MEMORY_BYTES)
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
	if (ovf_child_as_number(item, "CoresPerSocket", &n))
		foreign__set_cores(&o->r, n);
	return 0;
}

/* Returns the size of a <Disk>, or 0. "${size}" stands for the value of a property. */
static uint64_t parse_ovf_capacity(const struct ovf *o, const xmlNode *disk)
{
	const char *text = xmlfile__attribute(disk, "capacity"),
		   *unit = xmlfile__attribute(disk, "capacityAllocationUnits");
	uint64_t value, bytes;

	XMLFILE_EACH (product, o->system, "ProductSection") {
		XMLFILE_EACH (property, product, "Property") {
			_cleanup_free_ char *reference = str_printf("${%s}", xmlfile__attribute(property, "key"));

			if (strcmp(text, reference) == 0)
				text = xmlfile__attribute(property, "value");
		}
	}
	if (!xmlfile__parse_number(text, &value) ||
	    ckd_mul(&bytes, value, *unit ? parse_ovf_allocation_unit(unit) : 1) || bytes > LIMIT_ESXI_DISK_BYTES)
		return 0;
	return (bytes + SECTOR_BYTES - 1) / SECTOR_BYTES * SECTOR_BYTES;
}

/* ---- disks ---- */

/* Returns the name of a file beside the envelope. Other addresses are refused: a file must not make us read elsewhere.
 */
static int ovf_referenced_file_name(struct ovf *o, const xmlNode *file, char **ret)
{
	_cleanup_free_ char *name = foreign_text_unescape(xmlfile__attribute(file, "href"), '%');
	const char *compression = xmlfile__attribute(file, "compression");

	if (name[0] == '\0' || name[0] == '.' || strpbrk(name, "/\\:\n"))
		return xmlfile__fail(&o->r, file,
				     "<File>: '%.100s' is not in the directory of the OVF file; move it there", name);
	if (xmlfile__attribute(file, "chunkSize")[0] != '\0' ||
	    (compression[0] != '\0' && strcmp(compression, "identity") != 0 && strcmp(compression, "gzip") != 0))
		return xmlfile__fail(&o->r, file,
				     "<File>: %.100s is split, or compressed with another method than gzip: make one "
				     "plain file of it, and remove chunkSize and compression here",
				     name);
	*ret = TAKE_PTR(name);
	return 0;
}

/* Resolves the <HostResource> of an <Item>, such as "ovf:/disk/vmdisk1", to a file; NULL if it has none. */
static int resolve_ovf_disk_file(struct ovf *o, const xmlNode *item, char **ret, struct foreign_image *image)
{
	_cleanup_free_ char *place = xmlfile__text(xmlfile__child(item, "HostResource"));
	const char *disk = strstr(place, "/disk/"), *file = strstr(place, "/file/");
	const xmlNode *found = NULL;

	if (disk) {
		found = find_ovf_element(o, "DiskSection", "Disk", "diskId", disk + 6);
		if (!found)
			return xmlfile__fail(&o->r, item, "<Item>: there is no disk '%.60s' in <DiskSection>",
					     disk + 6);
		image->size_bytes = parse_ovf_capacity(o, found);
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
	image->gzip = xmlfile__attribute_is(found, "compression", "gzip");
	return ovf_referenced_file_name(o, found, ret);
}

/* Adds a disk or CD-ROM drive, as foreign__add_disk() does. */
static Gantry__Disk *add_ovf_drive(struct ovf *o, const struct item *drive)
{
	const struct item *c = drive->controller;
	_cleanup_free_ char *kind = xmlfile__text(xmlfile__child(c ? c->node : NULL, "ResourceSubType"));
	const char *controller = c && c->type == IDE	      ? "ide"
				 : strcasestr(kind, "ahci")   ? "sata"
				 : strcasestr(kind, "virtio") ? "virtio-scsi"
							      : vmware__scsi_controller(&o->r, kind);

	return foreign__add_disk(&o->r, xmlGetLineNo(drive->node), controller, (unsigned)o->r.spec->n_disks,
				 drive->type != DISK);
}

static int parse_ovf_disk(struct ovf *o, const struct item *item)
{
	struct foreign_image image = {0};
	_cleanup_free_ char *file = NULL;
	int rc = resolve_ovf_disk_file(o, item->node, &file, &image);

	if (rc < 0)
		return rc;
	if (!file && image.size_bytes == 0) {
		xmlfile__warn(&o->r, item->node,
			      "an empty disk without a valid capacity is not imported: add one with 'vol create' and "
			      "'vol attach'");
		return 0;
	}
	Gantry__Disk *disk = add_ovf_drive(o, item);
	if (!disk)
		return -EINVAL;
	image.disk = disk;
	image.empty = !file;
	o->r.extras.images[o->r.extras.n_images++] = image;
	if (!file)
		file = str_printf("(empty disk %zu)", o->r.spec->n_disks);
	return foreign__set_disk_file(&o->r, xmlGetLineNo(item->node), disk, file);
}

static int compare_ovf_disk_positions(const void *a, const void *b)
{
	const struct item *x = *(const struct item *const *)a, *y = *(const struct item *const *)b;

	if (x->controller != y->controller)
		return (uintptr_t)x->controller < (uintptr_t)y->controller ? -1 : 1;
	if (x->address != y->address)
		return x->address < y->address ? -1 : 1;
	return x < y ? -1 : 1;
}

/* Reads VMware's boot order, and returns the InstanceID of its first disk, or NULL. */
static const char *parse_ovf_boot_order(struct ovf *o)
{
	static const char *const types[] = {"disk", "cdrom", "net"};
	const char *disk = NULL;

	XMLFILE_EACH (entry, o->system, "BootOrderSection") {
		const char *id = xmlfile__attribute(entry, "instanceId");

		for (size_t i = 0; i < ARRAY_SIZE(types); i++)
			if (xmlfile__attribute_is(entry, "type", types[i]))
				foreign__add_boot_device(&o->r, "cdn"[i]);
		if (!disk && xmlfile__attribute_is(entry, "type", "disk"))
			disk = id;
	}
	return disk;
}

/* Reads the disks in the order of their controllers and addresses, not of the lines. */
static int parse_ovf_disks(struct ovf *o)
{
	const char *boot_id = parse_ovf_boot_order(o);
	const struct item *disks[ITEMS_MAX];
	size_t n = 0, boot = 0;
	bool ide = false;
	int rc = 0;

	for (const struct item *item = o->items; item < o->items + o->n_items; item++) {
		if (item->type != DISK)
			continue;
		disks[n++] = item;
		ide |= item->controller && item->controller->type == IDE;
	}
	if (ide)
		foreign__set_machine(&o->r, FOREIGN_I440FX);
	qsort(disks, n, sizeof(*disks), compare_ovf_disk_positions);
	for (size_t i = 0; i < n && rc == 0; i++) {
		if (boot_id && xmlfile__text_is(xmlfile__child(disks[i]->node, "InstanceID"), boot_id))
			boot = o->r.spec->n_disks;
		rc = parse_ovf_disk(o, disks[i]);
	}
	if (rc == 0 && boot < o->r.spec->n_disks)
		boot_disk_move_to_first(o->r.spec, boot);
	return rc;
}

static int parse_ovf_cdrom(struct ovf *o, const struct item *item)
{
	_cleanup_free_ char *file = NULL;
	int rc = resolve_ovf_disk_file(o, item->node, &file, &(struct foreign_image){0});

	if (rc == 0 && add_ovf_drive(o, item) && file)
		xmlfile__warn(&o->r, item->node, "the image %.100s is not imported: the CD-ROM drive is empty", file);
	return rc;
}

/* ---- NICs ---- */

/* i: which of the NICs. VirtualBox's own section may have added it already. */
static void parse_ovf_nic(struct ovf *o, const xmlNode *item, size_t i)
{
	_cleanup_free_ char *kind = xmlfile__text(xmlfile__child(item, "ResourceSubType")),
			    *network = xmlfile__text(xmlfile__child(item, "Connection")),
			    *mac = xmlfile__text(xmlfile__child(item, "Address"));

	if (i == o->r.spec->n_nics)
		foreign__add_nic(&o->r, xmlGetLineNo(item), *kind ? kind : "e1000", mac, network);
	else if (*network)
		pb_set_string(&o->r.spec->nics[i]->bridge, network);
	o->r.spec->nics[i]->link_down |= xmlfile__text_is(xmlfile__child(item, "AutomaticAllocation"), "false");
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

/* An item with a bound only says what an administrator may choose. */
static bool is_ovf_item_in_deployment(const struct ovf *o, const xmlNode *item)
{
	const char *list = xmlfile__attribute(item, "configuration");

	return (!*list || foreign_text_list_has(list, o->configuration)) &&
	       !foreign_text_list_has("min max", xmlfile__attribute(item, "bound"));
}

static int collect_ovf_items(struct ovf *o, const xmlNode *hardware)
{
	for (const xmlNode *c = hardware->children; c; c = c->next) {
		if (!xmlfile__is_element(c, "Item") && !xmlfile__is_element(c, "StorageItem") &&
		    !xmlfile__is_element(c, "EthernetPortItem"))
			continue;
		if (!is_ovf_item_in_deployment(o, c)) {
			xmlfile__skip(c);
			continue;
		}
		if (o->n_items == ITEMS_MAX)
			return xmlfile__fail(&o->r, c, "the machine has more than %d devices", ITEMS_MAX);
		struct item *item = &o->items[o->n_items++];
		item->node = c;
		ovf_child_as_number(c, "AddressOnParent", &item->address);
		if (!ovf_child_as_number(c, "ResourceType", &item->type))
			return xmlfile__fail(&o->r, c, "<Item>: ResourceType is missing");
		int rc = item->type == CPU ? parse_ovf_cpus(o, c) : item->type == MEMORY ? parse_ovf_memory(o, c) : 0;
		if (rc < 0)
			return rc;
	}
	for (size_t i = 0; i < o->n_items; i++) {
		_cleanup_free_ char *parent = xmlfile__text(xmlfile__child(o->items[i].node, "Parent"));

		for (size_t k = 0; *parent && k < o->n_items; k++)
			if (xmlfile__text_is(xmlfile__child(o->items[k].node, "InstanceID"), parent))
				o->items[i].controller = &o->items[k];
	}
	if (o->r.spec->memory_bytes == 0 || o->r.spec->vcpus == 0)
		return xmlfile__fail(&o->r, hardware, "the machine has no %s",
				     o->r.spec->vcpus == 0 ? "processors" : "memory");
	return 0;
}

/* Reads an item after the disks, and notes the rest of it. */
static int finish_ovf_item(struct ovf *o, const struct item *item, size_t *n_nics)
{
	_cleanup_free_ char *name = xmlfile__text(xmlfile__child(item->node, "ElementName")
							  ?: xmlfile__child(item->node, "Caption")),
			    *kind = xmlfile__text(xmlfile__child(item->node, "ResourceSubType"));
	int rc = 0;

	switch (item->type) {
	case NIC:
		parse_ovf_nic(o, item->node, (*n_nics)++);
		break;
	case CD:
	case DVD:
		rc = parse_ovf_cdrom(o, item);
		break;
	case CPU:
	case MEMORY:
	case DISK:
	case IDE: /* a controller matters only to its disks */
	case SCSI:
	case STORAGE:
	case USB: /* every domain has these */
	case GRAPHICS:
		break;
	default:
		if (strcmp(kind, "vmware.vtpm") == 0)
			o->r.was.tpm = true;
		else if (strcmp(kind, "vmware.vmci") != 0) /* a part of VMware's chipset */
			xmlfile__warn(&o->r, item->node, "'%.60s' (resource %u) is not imported", name,
				      (unsigned)item->type);
		xmlfile__skip(item->node);
	}
	xmlfile__note_unread(&o->r, item->node, "Item", *name ? name : "<Item>");
	return rc;
}

static void parse_ovf_vmware_settings(struct ovf *o, const xmlNode *hardware)
{
	_cleanup_settings_ struct foreign_settings s = {0};

	for (const xmlNode *c = hardware->children; c; c = c->next)
		if (xmlfile__is_element(c, "Config") || xmlfile__is_element(c, "ExtraConfig"))
			settings__add(&s, xmlGetLineNo(c), xmlfile__attribute(c, "key"),
				      xmlfile__attribute(c, "value"));
	vmware__read_settings(&o->r, &s);
	settings__note_unread(&o->r, vmware__irrelevant, &s, NULL);
}

/* The section names the system in an attribute (VMware), or in its texts. "darwin" is no Windows. */
static bool is_ovf_guest_windows(const xmlNode *section)
{
	_cleanup_free_ char *text = xmlfile__text(xmlfile__child(section, "Description")),
			    *type = xmlfile__text(xmlfile__child(section, "OSType"));

	return strncmp(xmlfile__attribute(section, "osType"), "win", 3) == 0 || strstr(text, "Windows") ||
	       strstr(type, "Windows");
}

static void note_unread_of_ovf(struct ovf *o)
{
	struct unread properties = {&o->r, "properties for the guest"};

	XMLFILE_EACH (product, o->system, "ProductSection") {
		XMLFILE_EACH (property, product, "Property") {
			foreign__unread_add(&properties, xmlGetLineNo(property), xmlfile__attribute(property, "key"),
					    "");
			xmlfile__skip(property);
		}
	}
	foreign__unread_flush(&properties);
	XMLFILE_EACH (disk, xmlfile__child(o->envelope, "DiskSection"), "Disk") {
		if (xmlfile__attribute_was_read(disk, "diskId"))
			continue;
		xmlfile__warn(&o->r, disk, "the disk '%.60s' is not attached, and is not imported",
			      xmlfile__attribute(disk, "diskId"));
		xmlfile__skip(disk);
	}
	xmlfile__child(o->envelope, "References"); /* it may be empty */
	xmlfile__note_unread(&o->r, o->envelope, "", NULL);
}

static int parse_ovf_virtual_system(struct ovf *o)
{
	const xmlNode *hardware = xmlfile__child(o->system, "VirtualHardwareSection"),
		      *vbox = xmlfile__child(o->system, "Machine");
	const char *id = xmlfile__attribute(o->system, "id");
	_cleanup_free_ char *given = xmlfile__text(xmlfile__child(o->system, "Name")),
			    *name = foreign_text_to_domain_name(*given ? given : id),
			    *annotation = xmlfile__text(
				    xmlfile__child(xmlfile__child(o->system, "AnnotationSection"), "Annotation"));
	size_t n_nics = 0;

	if (!hardware)
		return xmlfile__fail(&o->r, o->system, "the machine has no <VirtualHardwareSection>");
	pb_set_string(&o->r.spec->name, name);
	foreign__add_description(&o->r, 0, annotation);
	foreign__add_display(&o->r);
	o->r.was.windows = is_ovf_guest_windows(xmlfile__child(o->system, "OperatingSystemSection"));
	choose_ovf_deployment_option(o);
	parse_ovf_vmware_settings(o, hardware);
	int rc = collect_ovf_items(o, hardware);
	bool localtime = rc == 0 && vbox && ovf__read_virtualbox(&o->r, vbox);
	rc = rc ?: parse_ovf_disks(o);
	for (size_t i = 0; rc == 0 && i < o->n_items; i++)
		rc = finish_ovf_item(o, &o->items[i], &n_nics);
	if (rc < 0)
		return rc;
	note_unread_of_ovf(o);
	foreign__note_other_emulator(&o->r, vbox ? "VirtualBox" : "the old platform");
	foreign__finish_hardware(&o->r);
	if (vbox)
		o->r.spec->localtime = localtime;
	return 0;
}

int ovf_parse_descriptor(const char *name, const char *text, size_t len, Gantry__DomainSpec **ret,
			 struct foreign_extras *ret_extras, struct xlcfg_warnings *warnings, struct err *err)
{
	struct ovf o = {.r = {.name = name,
			      .warnings = warnings,
			      .err = err,
			      .irrelevant = irrelevant,
			      .path_step = ovf_path_step}};
	xmlDoc *doc;
	int rc = xmlfile__parse_document(name, text, len, "Envelope", "an OVF envelope", &doc, err);

	if (rc < 0)
		return rc;
	o.envelope = xmlDocGetRootElement(doc);
	o.system = xmlfile__child(o.envelope, "VirtualSystem");
	o.r.spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	rc = o.system ? parse_ovf_virtual_system(&o)
		      : xmlfile__fail(&o.r, o.envelope, "there is no <VirtualSystem>%s",
				      xmlfile__child(o.envelope, "VirtualSystemCollection")
					      ? ", but a collection of them: export its VMs one by one"
					      : "");
	xmlFreeDoc(doc);
	return foreign__return(&o.r, rc, ret, ret_extras);
}
