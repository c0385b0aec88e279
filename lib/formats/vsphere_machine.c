/* The properties of a VirtualMachine of ESXi -> DomainSpec, and where its disks are. */
#include <arpa/inet.h>
#include <errno.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "proto/model.pb-c.h"
#include "lib/pb/pb.h"
#include "lib/formats/foreign_text.h"
#include "lib/formats/vsphere_internal.h"

#define DISKS_MAX 26 /* of xmlfile__add_disk_to_spec() */
#define DNS_MAX 4
/* A pciSlotNumber has the function of its bridge above these bits; systemd adds it to the slot. */
#define SLOT_BITS 10
#define SLOT_NUMBER_MAX (8u << SLOT_BITS)

const char *const vsphere_machine_properties[] = {"name",
						  "config.guestId",
						  "config.uuid",
						  "config.firmware",
						  "config.bootOptions",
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
	struct xmlfile_reader r;
	struct vsphere_machine *m;
	const xmlNode *object;
	bool tpm, drive;
};

static int fail_invalid_vsphere_vm(struct reader *v, const char *why)
{
	return err_set_status(v->r.err, EINVAL, STATUS(BAD_DATA), "%.100s: %s", v->m->summary.name, why);
}

static void add_vsphere_warning(struct reader *v, const xmlNode *device, const char *text)
{
	_cleanup_free_ char *label = vsphere__xml_text(device, "deviceInfo/label");

	if (v->m->notes.n < LIMIT_XLCFG_WARNINGS)
		xlcfg_warnings_add(&v->m->notes,
				   str_printf("%s: %s%s%s", v->r.spec->name, label, *label ? ": " : "", text));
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

static void add_vsphere_disks_to_spec(struct reader *v)
{
	const xmlNode *options = vsphere__find_property(v->object, "config.bootOptions");
	uint64_t boot = 0;

	VSPHERE_EACH (entry, options, "bootOrder")
		if (boot == 0 && strstr(xmlfile__attribute(entry, "type"), "Disk"))
			boot = vsphere__xml_number(entry, "deviceKey");
	if (v->m->n_disks > 0)
		qsort_r(v->m->disks, v->m->n_disks, sizeof(*v->m->disks), compare_vsphere_disks, &boot);
	for (size_t i = 0; i < v->m->n_disks; i++)
		pb_set_string(&xmlfile__add_disk_to_spec(&v->r)->path, v->m->disks[i].label);
	if (v->drive && !xmlfile__add_cdrom_to_spec(&v->r, v->object))
		add_vsphere_warning(v, NULL, "the CD-ROM drive is not imported: there is no slot left");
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
	VSPHERE_EACH (route, routes, "ipRoute")
		if (!routed && vsphere__xml_text_equals(route, "network", "0.0.0.0") &&
		    vsphere__xml_number(route, "gateway/device") == index)
			routed = append_vsphere_ipv4(&out, "", route, "gateway/ipAddress");
	buf_printf(&out, ",%u", (unsigned)length);
	VSPHERE_EACH (server, dns, "ipAddress")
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

	VSPHERE_EACH (nic, nics, "GuestNicInfo") {
		const xmlNode *config = xmlfile__child(nic, "ipConfig");
		VSPHERE_EACH (address, config, "ipAddress")
			if (!text && vsphere__xml_number(nic, "deviceConfigId") == key)
				text = format_vsphere_nic_ip_config(address, nic, stack, index);
		index++;
	}
	return text;
}

static int parse_vsphere_nic(struct reader *v, const xmlNode *device, const char *type)
{
	static const char *const models[][2] = {
		{"VirtualVmxnet3", "vmxnet3"}, {"VirtualE1000e", "e1000e"}, {"VirtualPCNet32", "pcnet"}};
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
	Gantry__Nic *nic = PB_NEW(Gantry__Nic, gantry__nic__init);
	pb_set_string(&nic->model, "e1000");
	for (size_t i = 0; i < ARRAY_SIZE(models); i++)
		if (strcmp(type, models[i][0]) == 0)
			pb_set_string(&nic->model, models[i][1]);
	pb_set_string(&nic->bridge, *network ? network : "none");
	xmlfile__import_nic_mac(nic, mac);
	PB_APPEND(v->r.spec, nics, nic);
	v->m->nics = mem_realloc(v->m->nics, (n + 1) * sizeof(*v->m->nics));
	v->m->nics[n] = (struct vsphere_nic){
		.slot = slot < SLOT_NUMBER_MAX ? (unsigned)(slot % (1u << SLOT_BITS) + (slot >> SLOT_BITS)) : 0,
		.address = vsphere_nic_static_ip(v, vsphere__xml_number(device, "key"))};
	if (vsphere__xml_text_equals(device, "connectable/startConnected", "false"))
		add_vsphere_warning(v, device, "it is disconnected on ESXi, but will be connected here");
	return 0;
}

/* ---- the machine ---- */

static int parse_vsphere_device(struct reader *v, const xmlNode *device)
{
	static const char *const lost[] = {"VirtualPCIPassthrough", "VirtualSCSIPassthrough", "VirtualUSB",
					   "VirtualSerialPort",	    "VirtualParallelPort",    "VirtualSoundCard",
					   "VirtualHdAudioCard",    "VirtualNVDIMM"};
	const char *type = xmlfile__attribute(device, "type");

	if (strcmp(type, "VirtualDisk") == 0)
		return parse_vsphere_disk(v, device);
	if (xmlfile__child(device, "macAddress") || xmlfile__child(device, "addressType"))
		return parse_vsphere_nic(v, device, type);
	v->tpm |= strcmp(type, "VirtualTPM") == 0;
	v->drive |= strcmp(type, "VirtualCdrom") == 0;
	for (size_t i = 0; i < ARRAY_SIZE(lost); i++)
		if (strcmp(type, lost[i]) == 0)
			add_vsphere_warning(v, device, "the device is not imported");
	return 0;
}

/* libxml2 limits the depth. */
static void parse_vsphere_snapshots(struct vsphere_machine *m, const xmlNode *parent, const char *list)
{
	VSPHERE_EACH (tree, parent, list) {
		_cleanup_free_ char *id = vsphere__xml_text(tree, "snapshot");
		pb_string_append(&m->snapshots, &m->n_snapshots, id);
		parse_vsphere_snapshots(m, tree, "childSnapshotList");
	}
}

static void parse_vsphere_firmware_and_os(struct reader *v)
{
	const xmlNode *options = vsphere__find_property(v->object, "config.bootOptions");
	struct guest_os_import was = {.windows = strncmp(v->m->summary.guest, "win", 3) == 0,
				      .secure_boot = vsphere__xml_text_equals(options, "efiSecureBootEnabled", "true"),
				      .tpm = v->tpm};

	v->r.spec->nested_hvm =
		vsphere__xml_text_equals(vsphere__find_property(v->object, "config.nestedHVEnabled"), "", "true");
	if (vsphere__xml_text_equals(vsphere__find_property(v->object, "config.firmware"), "", "efi")) {
		pb_set_string(&v->r.spec->firmware, "uefi");
		add_vsphere_warning(
			v, NULL,
			"the boot entries of UEFI are not imported: the guest starts from EFI/BOOT/BOOTX64.EFI");
	}
	const char *warning = guest_os_apply_import_defaults(v->r.spec, &was);
	if (warning)
		add_vsphere_warning(v, NULL, warning);
}

static int parse_vsphere_vm(struct reader *v)
{
	const xmlNode *devices = vsphere__find_property(v->object, "config.hardware.device"),
		      *snapshots = vsphere__find_property(v->object, "snapshot");
	const struct vsphere_summary *s = &v->m->summary;
	_cleanup_free_ char *name = foreign_text_to_domain_name(s->name),
			    *uuid = vsphere__xml_text(vsphere__find_property(v->object, "config.uuid"), "");
	int rc = 0;

	if (s->vcpus == 0 || s->vcpus > LIMIT_DOMAIN_VCPUS || s->memory_bytes == 0 || s->power == VSPHERE_UNKNOWN)
		return fail_invalid_vsphere_vm(
			v, "the host reports no valid CPUs, memory or power state: is the machine inaccessible?");
	pb_set_string(&v->r.spec->name, name);
	pb_set_string(&v->r.spec->uuid, uuid);
	v->r.spec->vcpus = (uint32_t)s->vcpus;
	v->r.spec->memory_bytes = s->memory_bytes;
	xmlfile__import_cpu_cores(
		&v->r, vsphere__xml_number(vsphere__find_property(v->object, "config.hardware.numCoresPerSocket"), ""));
	VSPHERE_EACH (device, devices, "VirtualDevice")
		rc = rc ?: parse_vsphere_device(v, device);
	if (rc < 0)
		return rc;
	add_vsphere_disks_to_spec(v);
	parse_vsphere_firmware_and_os(v);
	v->m->snapshot = vsphere__xml_text(snapshots, "currentSnapshot");
	parse_vsphere_snapshots(v->m, snapshots, "rootSnapshotList");
	return 0;
}

int vsphere_parse_vm_config(const char *text, size_t len, struct vsphere_machine *m, struct err *err)
{
	struct reader v = {.r = {.name = "the answer", .err = err}, .m = m};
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
