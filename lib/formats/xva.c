#include "lib/formats/xva.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/formats/foreign_text.h"
#include "lib/spec/vdev.h"
#include "lib/formats/xmlfile_reader.h"

/* Of the archive's database: a machine, a disk's or NIC's place in it, a disk, a network. */
struct object {
	char *kind, *id;
	const xmlNode *fields; /* <value> */
};

struct xva {
	struct xmlfile_reader r;
	struct object *objects;
	size_t n_objects;
	uint64_t *bytes; /* of each disk of the spec */
};

/* ---- XML-RPC ---- */

/* The <value> of a member of a struct; NULL. value may be NULL. */
static const xmlNode *find_xva_field(const xmlNode *value, const char *name)
{
	const xmlNode *members = xmlfile__child(value, "struct");

	for (const xmlNode *c = members ? members->children : NULL; c; c = c->next) {
		_cleanup_free_ char *own =
			xmlfile__is_element(c, "member") ? xmlfile__text(xmlfile__child(c, "name")) : NULL;
		if (own && strcmp(own, name) == 0)
			return xmlfile__child(c, "value");
	}
	return NULL;
}

/* Returns a member's value as text, whatever its type, or "". Owner: caller. */
static char *xva_field_string(const xmlNode *value, const char *name)
{
	return xmlfile__text(find_xva_field(value, name));
}

static bool is_xva_field_true(const xmlNode *value, const char *name)
{
	_cleanup_free_ char *text = xva_field_string(value, name);

	return strcmp(text, "1") == 0 || strcmp(text, "true") == 0;
}

static uint64_t xva_field_number(const xmlNode *value, const char *name)
{
	_cleanup_free_ char *text = xva_field_string(value, name);
	uint64_t n;

	return xmlfile__parse_number(text, &n) ? n : 0;
}

/* The first <value> of a list; NULL. */
static const xmlNode *first_xva_list_value(const xmlNode *value)
{
	return xmlfile__child(xmlfile__child(xmlfile__child(value, "array"), "data"), "value");
}

/* ---- the database ---- */

static int parse_xva_objects(struct xva *x, const xmlNode *root)
{
	for (const xmlNode *c = first_xva_list_value(find_xva_field(root, "objects")); c; c = c->next) {
		if (!xmlfile__is_element(c, "value"))
			continue;
		x->objects = mem_realloc(x->objects, (x->n_objects + 1) * sizeof(*x->objects));
		x->objects[x->n_objects++] = (struct object){.kind = xva_field_string(c, "class"),
							     .id = xva_field_string(c, "id"),
							     .fields = find_xva_field(c, "snapshot")};
	}
	return x->n_objects
		       ? 0
		       : xmlfile__fail(&x->r, root, "it lists no objects, and is not an export of XenServer or XCP-ng");
}

static const struct object *find_xva_object(const struct xva *x, const char *kind, const char *id)
{
	for (size_t i = 0; i < x->n_objects; i++)
		if (strcasecmp(x->objects[i].kind, kind) == 0 && strcmp(x->objects[i].id, id) == 0)
			return &x->objects[i];
	return NULL;
}

/* Finds the machine among its snapshots, which have the same type. */
static int find_xva_vm(struct xva *x, const xmlNode *root, const struct object **ret)
{
	size_t snapshots = 0;

	*ret = NULL;
	for (size_t i = 0; i < x->n_objects; i++) {
		const struct object *o = &x->objects[i];
		if (strcmp(o->kind, "VM") != 0)
			continue;
		if (is_xva_field_true(o->fields, "is_a_snapshot"))
			snapshots++;
		else if (*ret)
			return xmlfile__fail(&x->r, o->fields, "it contains several VMs: export them one by one");
		else
			*ret = o;
	}
	if (!*ret)
		return xmlfile__fail(&x->r, root, "it contains no VM%s",
				     snapshots ? ", only a snapshot: create a VM from it, and export that" : "");
	if (snapshots > 0)
		xmlfile__warn(&x->r, (*ret)->fields, "snapshots are not imported");
	return 0;
}

/* ---- disks and NICs, in the order of their places ---- */

struct device_slot {
	const struct object *o;
	uint64_t no;
	size_t line; /* which of the objects */
};

static int compare_xva_device_slots(const void *a, const void *b)
{
	const struct device_slot *x = a, *y = b;

	if (x->no != y->no)
		return x->no < y->no ? -1 : 1;
	return x->line < y->line ? -1 : 1;
}

/* Returns the number of a place: "1" or, in older files, "xvdb". */
static uint64_t parse_xva_device_slot(const xmlNode *value, const char *name)
{
	_cleanup_free_ char *text = xva_field_string(value, name);
	struct vdev vdev;
	uint64_t n;

	if (xmlfile__parse_number(text, &n))
		return n;
	return vdev_parse(text, &vdev) == 0 ? vdev.disk : UINT64_MAX;
}

/* Owner: caller. */
static struct device_slot *list_xva_device_slots(const struct xva *x, const struct object *machine, const char *kind,
						 const char *number, size_t *ret_n)
{
	struct device_slot *places = mem_alloc((x->n_objects + 1) * sizeof(*places));

	*ret_n = 0;
	for (size_t i = 0; i < x->n_objects; i++) {
		const struct object *o = &x->objects[i];
		_cleanup_free_ char *owner = xva_field_string(o->fields, "VM");
		if (strcmp(o->kind, kind) == 0 && strcmp(owner, machine->id) == 0)
			places[(*ret_n)++] = (struct device_slot){o, parse_xva_device_slot(o->fields, number), i};
	}
	qsort(places, *ret_n, sizeof(*places), compare_xva_device_slots);
	return places;
}

static int parse_xva_disk_metadata(struct xva *x, const struct object *place)
{
	_cleanup_free_ char *id = xva_field_string(place->fields, "VDI"),
			    *mode = xva_field_string(place->fields, "mode");
	const struct object *disk = find_xva_object(x, "VDI", id);
	uint64_t bytes = disk ? xva_field_number(disk->fields, "virtual_size") : 0;

	if (bytes == 0)
		return xmlfile__fail(&x->r, place->fields,
				     "the disk '%.60s' is missing in the file: copy the file again", id);
	/* The ID becomes a part of file names. */
	if (strncmp(id, "Ref:", 4) != 0 || id[4 + strspn(id + 4, "0123456789")] != '\0' || id[4] == '\0')
		return xmlfile__fail(&x->r, place->fields, "'%.60s' is not a disk ID", id);
	for (size_t i = 0; i < x->r.spec->n_disks; i++)
		if (strcmp(x->r.spec->disks[i]->path, id) == 0)
			return xmlfile__fail(&x->r, place->fields, "two disks use the same image, %s", id);
	Gantry__Disk *new = xmlfile__add_disk_to_spec(&x->r);
	if (!new)
		return xmlfile__fail(&x->r, place->fields, "the machine has more than 26 disks");
	pb_set_string(&new->path, id);
	new->readonly = strcmp(mode, "RO") == 0;
	x->bytes = mem_realloc(x->bytes, x->r.spec->n_disks * sizeof(*x->bytes));
	x->bytes[x->r.spec->n_disks - 1] = bytes;
	return 0;
}

/* A paravirtualized machine names its boot disk; a PC boots from the first one. */
static void move_xva_boot_disk_first(const struct object *machine, struct device_slot *places, size_t n)
{
	_cleanup_free_ char *policy = xva_field_string(machine->fields, "HVM_boot_policy");
	size_t i = 0;

	while (i < n && !is_xva_field_true(places[i].o->fields, "bootable"))
		i++;
	if (policy[0] != '\0' || i == n)
		return;
	struct device_slot boot = places[i];
	memmove(places + 1, places, i * sizeof(*places));
	places[0] = boot;
}

static int parse_xva_disk_list(struct xva *x, const struct object *machine)
{
	size_t n, cdroms = 0;
	_cleanup_free_ struct device_slot *places = list_xva_device_slots(x, machine, "VBD", "userdevice", &n);
	int rc = 0;

	move_xva_boot_disk_first(machine, places, n);
	for (size_t i = 0; i < n && rc == 0; i++) {
		_cleanup_free_ char *type = xva_field_string(places[i].o->fields, "type");
		if (strcasecmp(type, "CD") != 0)
			rc = parse_xva_disk_metadata(x, places[i].o);
		else if (cdroms++ == 0 && !is_xva_field_true(places[i].o->fields, "empty"))
			xmlfile__warn(&x->r, places[i].o->fields, "the image in the CD-ROM drive is not imported");
	}
	if (rc == 0 && cdroms > 0)
		xmlfile__add_cdrom_to_spec(&x->r, machine->fields);
	return rc;
}

static void parse_xva_nics(struct xva *x, const struct object *machine)
{
	size_t n;
	_cleanup_free_ struct device_slot *places = list_xva_device_slots(x, machine, "VIF", "device", &n);

	for (size_t i = 0; i < n; i++) {
		_cleanup_free_ char *id = xva_field_string(places[i].o->fields, "network"),
				    *mac = xva_field_string(places[i].o->fields, "MAC");
		const struct object *network = find_xva_object(x, "network", id);
		_cleanup_free_ char *name = network ? xva_field_string(network->fields, "name_label") : str_dup("");
		Gantry__Nic *nic = PB_NEW(Gantry__Nic, gantry__nic__init);
		pb_set_string(&nic->model, "e1000");
		pb_set_string(&nic->bridge, name);
		xmlfile__import_nic_mac(nic, mac);
		PB_APPEND(x->r.spec, nics, nic);
	}
}

/* ---- the machine ---- */

static int parse_xva_memory_and_vcpus(struct xva *x, const xmlNode *vm)
{
	Gantry__DomainSpec *s = x->r.spec;
	uint64_t most = xva_field_number(vm, "memory_static_max"), now = xva_field_number(vm, "memory_dynamic_max"),
		 vcpus = xva_field_number(vm, "VCPUs_max"), begun = xva_field_number(vm, "VCPUs_at_startup");

	if (most == 0 || most > LIMIT_DOMAIN_MEMORY_BYTES)
		return xmlfile__fail(&x->r, vm, "memory_static_max is not a memory size");
	if (vcpus == 0 || vcpus > LIMIT_DOMAIN_VCPUS)
		return xmlfile__fail(&x->r, vm, "VCPUs_max must be a number from 1 to %d", LIMIT_DOMAIN_VCPUS);
	s->memory_bytes = now == 0 || now > most ? most : now;
	s->max_memory_bytes = most;
	s->vcpus = (uint32_t)(begun == 0 || begun > vcpus ? vcpus : begun);
	s->max_vcpus = (uint32_t)vcpus;
	return 0;
}

static void warn_of_unsupported_in_xva(struct xva *x, const xmlNode *vm)
{
	_cleanup_free_ char *policy = xva_field_string(vm, "HVM_boot_policy"),
			    *power = xva_field_string(vm, "power_state"),
			    *ha = xva_field_string(vm, "ha_restart_priority"),
			    *pci = xva_field_string(find_xva_field(vm, "other_config"), "pci");

	if (policy[0] == '\0')
		xmlfile__warn(&x->r, vm,
			      "the VM was paravirtualized; here it is a PC, and needs a boot loader at the beginning "
			      "of its first disk");
	if (strcmp(power, "Halted") != 0 && power[0] != '\0')
		xmlfile__warn(&x->r, vm, "the VM was %.20s: it boots as after a power failure", power);
	if (first_xva_list_value(find_xva_field(vm, "VGPUs")))
		xmlfile__warn(&x->r, vm, "the graphics card is not imported");
	if (pci[0] != '\0')
		xmlfile__warn(&x->r, vm, "passed-through devices are not imported");
	if (ha[0] != '\0')
		xmlfile__warn(&x->r, vm, "the HA restart priority is not imported: see 'clusterctl ha set'");
}

/* XenServer's templates for Linux set viridian, too. Only those for Windows set device_id to 0002. */
static void parse_xva_platform(struct xva *x, const xmlNode *vm)
{
	const xmlNode *platform = find_xva_field(vm, "platform");
	_cleanup_free_ char *template = xva_field_string(find_xva_field(vm, "other_config"), "base_template_name"),
			    *device = xva_field_string(platform, "device_id");

	xmlfile__import_cpu_cores(&x->r, xva_field_number(platform, "cores-per-socket"));
	x->r.spec->nested_hvm =
		is_xva_field_true(platform, "nested-virt") || is_xva_field_true(platform, "exp-nested-hvm");
	xmlfile__import_guest_os(
		&x->r, vm,
		&(struct guest_os_import){.windows = strstr(template, "Windows") || strcmp(device, "0002") == 0,
					  .secure_boot = is_xva_field_true(platform, "secureboot"),
					  .tpm = first_xva_list_value(find_xva_field(vm, "VTPMs"))});
}

static int parse_xva_vm(struct xva *x, const xmlNode *vm, const struct object *machine)
{
	_cleanup_free_ char *label = xva_field_string(vm, "name_label"), *name = foreign_text_to_domain_name(label),
			    *uuid = xva_field_string(vm, "uuid"),
			    *firmware = xva_field_string(find_xva_field(vm, "HVM_boot_params"), "firmware");
	int rc = parse_xva_memory_and_vcpus(x, vm);

	pb_set_string(&x->r.spec->name, name);
	if (strlen(uuid) == 36)
		pb_set_string(&x->r.spec->uuid, uuid);
	if (strcmp(firmware, "uefi") == 0)
		pb_set_string(&x->r.spec->firmware, "uefi");
	if (rc == 0)
		rc = parse_xva_disk_list(x, machine);
	if (rc == 0) {
		parse_xva_nics(x, machine);
		parse_xva_platform(x, vm);
		warn_of_unsupported_in_xva(x, vm);
	}
	return rc;
}

int xva_parse_ova_xml(const char *name, const char *text, size_t len, Gantry__DomainSpec **ret, uint64_t **ret_bytes,
		      struct xlcfg_warnings *warnings, struct err *err)
{
	struct xva x = {.r = {.name = name, .warnings = warnings, .err = err}};
	const struct object *machine;
	xmlDoc *doc;
	int rc = xmlfile__parse_document(name, text, len, "value", "a XenServer database", &doc, err);

	if (rc < 0)
		return rc;
	const xmlNode *root = xmlDocGetRootElement(doc);
	x.r.spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	rc = parse_xva_objects(&x, root);
	if (rc == 0)
		rc = find_xva_vm(&x, root, &machine);
	if (rc == 0)
		rc = parse_xva_vm(&x, machine->fields, machine);
	for (size_t i = 0; i < x.n_objects; i++) {
		free(x.objects[i].kind);
		free(x.objects[i].id);
	}
	free(x.objects);
	xmlFreeDoc(doc);
	if (rc == 0) {
		*ret = x.r.spec;
		*ret_bytes = x.bytes;
		return 0;
	}
	gantry__domain_spec__free_unpacked(x.r.spec, NULL);
	free(x.bytes);
	return rc;
}
