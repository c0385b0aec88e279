/* The properties of a VirtualMachine of ESXi -> DomainSpec, and where its disks are. */
#include <arpa/inet.h>
#include <errno.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/formats/foreign_hardware.h"
#include "lib/formats/vmware.h"
#include "lib/spec/boot_disk.h"
#include "proto/model.pb-c.h"
#include "lib/pb/pb.h"
#include "lib/formats/foreign_text.h"
#include "lib/formats/vsphere_internal.h"

#define DISKS_MAX 26 /* a letter for each */
#define DNS_MAX 4
/* A pciSlotNumber has the function of its bridge above these bits; systemd adds it to the slot. */
#define SLOT_BITS 10
#define SLOT_NUMBER_MAX (8u << SLOT_BITS)

const char *const vsphere_machine_properties[] = {"name",
						  "config.guestId",
						  "config.uuid",
						  "config.firmware",
						  "config.bootOptions",
						  "config.annotation",
						  "config.cpuAllocation",
						  "config.memoryAllocation",
						  "config.extraConfig",
						  "config.nestedHVEnabled",
						  "config.hardware.numCPU",
						  "config.hardware.numCoresPerSocket",
						  "config.hardware.memoryMB",
						  "config.hardware.device",
						  "runtime.powerState",
						  "summary.storage",
						  "snapshot",
						  "guest.net",
						  "guest.ipStack",
						  NULL};

struct reader {
	struct foreign_reader r;
	struct vsphere_machine *m;
	const xmlNode *object, *devices;
};

static const struct irrelevant irrelevant[] = {
	{"it is off or empty here, too", "*=@(|0|-1|false)"},
	{"it is the API's bookkeeping, or the state of this run",
	 "*/type @(guest.*|snapshot|summary.storage)/* "
	 "device/@(key|device|deviceInfo/*|addressType|externalId|diskObjectId|vDiskId/*|vDiskVersion|connectable/*)"},
	{"it is a fact of the old datastore or switch",
	 "device/backing/?(*/)@(datastore|*Id|thinProvisioned|eagerlyScrub|delta*|network|port/*) "
	 "device/virtualDiskFormat=native_512"},
	{"a note says that the chipset, the graphics card and the disk models change",
	 "device/@(controllerKey|unitNumber|busNumber|slotInfo/"
	 "*|scsiCtlrUnitNumber|hotAddRemove|id|filterEnable|ehciEnabled|*SizeInKB|use3dRenderer|useAutoDetect) "
	 "device/backing/@(hostPointingDevice|?(*/)uuid)"},
	{"it is the default here, too",
	 "*/share?(s)/@(shares=*|level=normal) */diskMode=?(independent_)persistent */sharing=sharingNone "
	 "device/@(sharedBus=noSharing|numDisplays=1) "
	 "config.bootOptions/@(bootRetryDelay=*|networkBootProtocol=ipv4) config.firmware=bios"},
	{"it is for VMware's own use", "device/@(wakeOnLanEnabled|uptCompatibilityEnabled) */overheadLimit"},
	{NULL},
};

static char *vsphere_path_step(const xmlNode *node)
{
	if (xmlfile__is_element(node, "propSet"))
		return vsphere__xml_text(node, "name");
	return xmlfile__is_element(node, "val") ? str_dup("") : NULL;
}

static int fail_invalid_vsphere_vm(struct reader *v, const char *why)
{
	return err_set_status(v->r.err, EINVAL, STATUS(BAD_DATA), "%.100s: %s", v->m->summary.name, why);
}

static const xmlNode *find_vsphere_device(const struct reader *v, uint64_t key)
{
	XMLFILE_EACH (device, v->devices, "VirtualDevice")
		if (vsphere__xml_number(device, "key") == key)
			return device;
	return NULL;
}

/* ---- disks ---- */

static const char *vsphere_disk_import_blocker(const xmlNode *backing)
{
	const char *type = xmlfile__attribute(backing, "type");

	if (strstr(type, "RawDisk"))
		return "it is a raw device mapping";
	if (!strstr(type, "FlatVer2") && !strstr(type, "SparseVer2") && !strstr(type, "SeSparse"))
		return "it is no vmdk file";
	if (xmlfile__child(backing, "keyId"))
		return "it is encrypted";
	if (vsphere__xml_text_equals(backing, "sharing", "sharingMultiWriter"))
		return "other machines may write to it (multi-writer)";
	return NULL;
}

static int parse_vsphere_disk(struct reader *v, const xmlNode *device)
{
	const xmlNode *backing = xmlfile__child(device, "backing"), *layers[LIMIT_ESXI_LAYERS];
	uint64_t kib = vsphere__xml_number(device, "capacityInKB"),
		 bytes = vsphere__xml_number(device, "capacityInBytes");
	struct vsphere_machine *m = v->m;
	size_t n = 0;

	if (m->n_disks == DISKS_MAX)
		return fail_invalid_vsphere_vm(v, "it has more than 26 disks");
	for (const xmlNode *b = backing; b; b = xmlfile__child(b, "parent")) {
		if (n == LIMIT_ESXI_LAYERS)
			return fail_invalid_vsphere_vm(v, "a disk has more than 32 snapshots: delete some");
		layers[n++] = b;
	}
	if (bytes == 0 && kib <= LIMIT_ESXI_DISK_BYTES >> 10)
		bytes = kib << 10;
	if (n == 0 || bytes == 0 || bytes > LIMIT_ESXI_DISK_BYTES || bytes % 512 != 0)
		return fail_invalid_vsphere_vm(v, "a disk has no file or no valid size");
	m->disks = mem_realloc(m->disks, (m->n_disks + 1) * sizeof(*m->disks));
	struct vsphere_disk *disk = &m->disks[m->n_disks++];
	*disk = (struct vsphere_disk){.label = vsphere__xml_text(device, "deviceInfo/label"),
				      .key = vsphere__xml_number(device, "key"),
				      .size_bytes = bytes,
				      .obstacle = vsphere_disk_import_blocker(backing)};
	while (n-- > 0) {
		_cleanup_free_ char *file = vsphere__xml_text(layers[n], "fileName");
		pb_string_append(&disk->layers, &disk->n_layers, file);
	}
	return disk->label[0] != '\0' ? 0 : fail_invalid_vsphere_vm(v, "a disk has no label");
}

/* The boot disk comes first. The keys of the others follow their controllers and units. */
static int compare_vsphere_disks(const void *a, const void *b, void *boot_key)
{
	uint64_t x = ((const struct vsphere_disk *)a)->key, y = ((const struct vsphere_disk *)b)->key,
		 boot = *(uint64_t *)boot_key;

	return x == y ? 0 : x == boot ? -1 : y == boot ? 1 : x < y ? -1 : 1;
}

static const char *vsphere_controller_of(const struct reader *v, const xmlNode *device)
{
	const char *type =
		xmlfile__attribute(find_vsphere_device(v, vsphere__xml_number(device, "controllerKey")), "type");

	return strstr(type, "IDE") ? "ide" : strstr(type, "AHCI") ? "sata" : vmware__scsi_controller(&v->r, type);
}

/* Returns the key of the boot disk, or 0. */
static uint64_t parse_vsphere_boot_order(struct reader *v)
{
	uint64_t boot = 0;

	XMLFILE_EACH (entry, vsphere__find_property(v->object, "config.bootOptions"), "bootOrder") {
		const char *type = xmlfile__attribute(entry, "type");
		uint64_t key = vsphere__xml_number(entry, "deviceKey");

		if (!strstr(type, "Floppy"))
			foreign__add_boot_device(&v->r, strstr(type, "Disk") ? 'c' : strstr(type, "Cdrom") ? 'd' : 'n');
		if (boot == 0 && strstr(type, "Disk"))
			boot = key;
	}
	return boot;
}

/* DISKS_MAX disks always find a place. */
static void add_vsphere_disks_to_spec(struct reader *v)
{
	uint64_t boot = parse_vsphere_boot_order(v);
	struct vsphere_machine *m = v->m;
	bool ide = false;

	if (m->n_disks == 0)
		return;
	qsort_r(m->disks, m->n_disks, sizeof(*m->disks), compare_vsphere_disks, &boot);
	for (size_t i = 0; i < m->n_disks; i++)
		ide |= strcmp(vsphere_controller_of(v, find_vsphere_device(v, m->disks[i].key)), "ide") == 0;
	if (ide)
		foreign__set_machine(&v->r, FOREIGN_I440FX);
	for (unsigned i = 0; i < m->n_disks; i++) {
		const xmlNode *device = find_vsphere_device(v, m->disks[i].key);
		Gantry__Disk *disk = foreign__add_disk(&v->r, 0, vsphere_controller_of(v, device), i, false);

		pb_set_string(&disk->path, m->disks[i].label);
		foreign__set_disk_limit(disk, "iops", vsphere__xml_number(device, "storageIOAllocation/limit"));
	}
	boot_disk_move_to_first(m->spec, 0);
}

/* ---- NICs ---- */

/* Appends the prefix and the element's text if that is an IPv4 address. */
static bool append_vsphere_ipv4(struct buf *out, const char *prefix, const xmlNode *node, const char *path)
{
	_cleanup_free_ char *text = vsphere__xml_text(node, path);
	struct in_addr address;

	if (inet_pton(AF_INET, text, &address) != 1)
		return false;
	buf_printf(out, "%s%s", prefix, text);
	return true;
}

/* index: of the NIC in guest.net, by which routes name it */
static char *format_vsphere_nic_ip_config(const xmlNode *address, const xmlNode *nic, const xmlNode *stack,
					  uint64_t index)
{
	const xmlNode *routes = xmlfile__child(stack, "ipRouteConfig"),
		      *dns = xmlfile__child(nic, "dnsConfig") ?: xmlfile__child(stack, "dnsConfig");
	uint64_t length = vsphere__xml_number(address, "prefixLength");
	struct buf out = {0};
	bool routed = false;
	unsigned n_dns = 0;

	if (!vsphere__xml_text_equals(address, "origin", "manual") || length > 32 ||
	    !append_vsphere_ipv4(&out, "", address, "ipAddress"))
		return NULL;
	buf_printf(&out, ",");
	XMLFILE_EACH (route, routes, "ipRoute")
		if (!routed && vsphere__xml_text_equals(route, "network", "0.0.0.0") &&
		    vsphere__xml_number(route, "gateway/device") == index)
			routed = append_vsphere_ipv4(&out, "", route, "gateway/ipAddress");
	buf_printf(&out, ",%u", (unsigned)length);
	XMLFILE_EACH (server, dns, "ipAddress")
		n_dns += n_dns < DNS_MAX && append_vsphere_ipv4(&out, ",", server, "");
	char *text = str_dup(buf_str(&out));
	buf_free(&out);
	return text;
}

static char *vsphere_nic_static_ip(const struct reader *v, uint64_t key)
{
	const xmlNode *nics = vsphere__find_property(v->object, "guest.net"),
		      *stack = xmlfile__child(vsphere__find_property(v->object, "guest.ipStack"), "GuestStackInfo");
	uint64_t index = 0;
	char *text = NULL;

	XMLFILE_EACH (nic, nics, "GuestNicInfo") {
		const xmlNode *config = xmlfile__child(nic, "ipConfig");
		XMLFILE_EACH (address, config, "ipAddress")
			if (!text && vsphere__xml_number(nic, "deviceConfigId") == key)
				text = format_vsphere_nic_ip_config(address, nic, stack, index);
		index++;
	}
	return text;
}

static int parse_vsphere_nic(struct reader *v, const xmlNode *device, const char *type)
{
	const xmlNode *backing = xmlfile__child(device, "backing");
	_cleanup_free_ char *mac = vsphere__xml_text(device, "macAddress"),
			    *network = vsphere__xml_text(backing, xmlfile__child(backing, "port") ? "port/portgroupKey"
								  : xmlfile__child(backing, "opaqueNetworkId")
									  ? "opaqueNetworkId"
									  : "deviceName");
	uint64_t slot = vsphere__xml_number(device, "slotInfo/pciSlotNumber");
	size_t n = v->r.spec->n_nics;

	if (n == LIMIT_DOMAIN_NICS)
		return fail_invalid_vsphere_vm(v, "it has too many NICs");
	Gantry__Nic *nic = foreign__add_nic(&v->r, 0, type + (strncmp(type, "Virtual", 7) == 0 ? 7 : 0), mac,
					    *network ? network : "none");
	v->m->nics = mem_realloc(v->m->nics, (n + 1) * sizeof(*v->m->nics));
	v->m->nics[n] = (struct vsphere_nic){
		.slot = slot < SLOT_NUMBER_MAX ? (unsigned)(slot % (1u << SLOT_BITS) + (slot >> SLOT_BITS)) : 0,
		.address = vsphere_nic_static_ip(v, vsphere__xml_number(device, "key"))};
	nic->link_down = vsphere__xml_text_equals(device, "connectable/startConnected", "false") &&
			 !vsphere__xml_text_equals(device, "connectable/connected", "true");
	if (nic->link_down)
		foreign__note(&v->r, 0, "NIC %zu is disconnected on ESXi, and stays so: see link= in gantry-xl.cfg(5)",
			      n + 1);
	return 0;
}

/* ---- the machine ---- */

/* Reads a device after the disks, and notes the rest of it. A controller matters only to its disks. */
static int finish_vsphere_device(struct reader *v, const xmlNode *device)
{
	static const char known[] =
		"VirtualDisk VirtualKeyboard VirtualPointingDevice VirtualMachineVideoCard VirtualMachineVMCIDevice";
	const char *type = xmlfile__attribute(device, "type");
	_cleanup_free_ char *label = vsphere__xml_text(device, "deviceInfo/label");
	int rc = 0;

	if (xmlfile__child(device, "macAddress") || xmlfile__child(device, "addressType")) {
		rc = parse_vsphere_nic(v, device, type);
	} else if (strcmp(type, "VirtualCdrom") == 0) {
		foreign__add_disk(&v->r, 0, "", (unsigned)v->r.spec->n_disks, true);
	} else if (strcmp(type, "VirtualTPM") == 0) {
		v->r.was.tpm = true;
		xmlfile__skip(device);
	} else if (!strstr(type, "Controller") && !foreign_text_list_has(known, type)) {
		foreign__note(&v->r, 0, "%.60s: the device is not imported", label);
		xmlfile__skip(device);
	}
	xmlfile__note_unread(&v->r, device, "device", label);
	return rc;
}

/* libxml2 limits the depth. */
static void parse_vsphere_snapshots(struct vsphere_machine *m, const xmlNode *parent, const char *list)
{
	XMLFILE_EACH (tree, parent, list) {
		_cleanup_free_ char *id = vsphere__xml_text(tree, "snapshot");
		pb_string_append(&m->snapshots, &m->n_snapshots, id);
		parse_vsphere_snapshots(m, tree, "childSnapshotList");
	}
}

static void parse_vsphere_settings(struct reader *v)
{
	const xmlNode *options = vsphere__find_property(v->object, "config.bootOptions");
	_cleanup_free_ char *annotation = xmlfile__text(vsphere__find_property(v->object, "config.annotation"));
	_cleanup_settings_ struct foreign_settings extra = {0};

	v->r.was.windows = strncmp(v->m->summary.guest, "win", 3) == 0;
	v->r.was.secure_boot = vsphere__xml_text_equals(options, "efiSecureBootEnabled", "true");
	v->r.spec->nested_hvm = xmlfile__text_is(vsphere__find_property(v->object, "config.nestedHVEnabled"), "true");
	if (xmlfile__text_is(vsphere__find_property(v->object, "config.firmware"), "efi"))
		pb_set_string(&v->r.spec->firmware, "uefi");
	foreign__add_description(&v->r, 0, annotation);
	XMLFILE_EACH (option, vsphere__find_property(v->object, "config.extraConfig"), "OptionValue") {
		_cleanup_free_ char *key = vsphere__xml_text(option, "key"),
				    *value = vsphere__xml_text(option, "value");

		settings__add(&extra, 0, key, value);
	}
	vmware__read_settings(&v->r, &extra);
	settings__note_unread(&v->r, vmware__irrelevant, &extra, NULL);
}

static int parse_vsphere_vm(struct reader *v)
{
	const xmlNode *snapshots = vsphere__find_property(v->object, "snapshot");
	const struct vsphere_summary *s = &v->m->summary;
	_cleanup_free_ char *name = foreign_text_to_domain_name(s->name),
			    *uuid = vsphere__xml_text(vsphere__find_property(v->object, "config.uuid"), "");
	int rc = 0;

	if (s->vcpus == 0 || s->vcpus > LIMIT_DOMAIN_VCPUS || s->memory_bytes == 0 || s->power == VSPHERE_UNKNOWN)
		return fail_invalid_vsphere_vm(
			v, "the host reports no valid CPUs, memory or power state: is the machine inaccessible?");
	pb_set_string(&v->r.spec->name, name);
	v->r.name = v->r.spec->name;
	v->devices = vsphere__find_property(v->object, "config.hardware.device");
	parse_vsphere_settings(v);
	vmware__set_uuid(&v->r, uuid);
	foreign__add_display(&v->r);
	v->r.spec->vcpus = (uint32_t)s->vcpus;
	v->r.spec->memory_bytes = s->memory_bytes;
	foreign__set_cores(
		&v->r, vsphere__xml_number(vsphere__find_property(v->object, "config.hardware.numCoresPerSocket"), ""));
	XMLFILE_EACH (device, v->devices, "VirtualDevice")
		if (rc == 0 && xmlfile__attribute_is(device, "type", "VirtualDisk"))
			rc = parse_vsphere_disk(v, device);
	add_vsphere_disks_to_spec(v);
	XMLFILE_EACH (device, v->devices, "VirtualDevice")
		rc = rc ?: finish_vsphere_device(v, device);
	if (rc < 0)
		return rc;
	xmlfile__note_unread(&v->r, v->object, "", NULL);
	foreign__note_other_emulator(&v->r, "VMware");
	foreign__finish_hardware(&v->r);
	v->m->snapshot = vsphere__xml_text(snapshots, "currentSnapshot");
	parse_vsphere_snapshots(v->m, snapshots, "rootSnapshotList");
	return 0;
}

int vsphere_parse_vm_config(const char *text, size_t len, struct vsphere_machine *m, struct err *err)
{
	struct reader v = {.r = {.warnings = &m->notes,
				 .err = err,
				 .no_lines = true,
				 .irrelevant = irrelevant,
				 .path_step = vsphere_path_step},
			   .m = m};
	const xmlNode *value;
	xmlDoc *doc;

	*m = (struct vsphere_machine){0};
	int rc = vsphere__parse_response(text, len, &doc, &value, err);
	if (rc < 0)
		return rc;
	v.object = xmlfile__child(value, "objects");
	v.r.spec = m->spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	vsphere__vm_summary_read(v.object, &m->summary);
	rc = parse_vsphere_vm(&v);
	xmlFreeDoc(doc);
	return rc;
}

void vsphere_vm_config_clear(struct vsphere_machine *m)
{
	for (size_t i = 0; i < m->n_disks; i++) {
		free(m->disks[i].label);
		pb_set_string_array(&m->disks[i].layers, &m->disks[i].n_layers, NULL, 0);
	}
	for (size_t i = 0; m->spec && i < m->spec->n_nics; i++)
		free(m->nics[i].address);
	if (m->spec)
		gantry__domain_spec__free_unpacked(m->spec, NULL);
	free(m->disks);
	free(m->nics);
	free(m->snapshot);
	pb_set_string_array(&m->snapshots, &m->n_snapshots, NULL, 0);
	xlcfg_warnings_free(&m->notes);
	vsphere__vm_summary_clear(&m->summary);
	*m = (struct vsphere_machine){0};
}
