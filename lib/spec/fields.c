#include "lib/spec/fields.h"

#include <errno.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/spec/disk_hardware.h"
#include "proto/model.pb-c.h"
#include "lib/pb/pb.h"

#define MIB (1024ull * 1024)
#define INTERFACE_CHARS 15 /* IFNAMSIZ of Linux, without the end */
#define BAD_DATA EINVAL, GANTRY__STATUS__STATUS_BAD_DATA

static const char *const accels[] = {"auto", "kvm", "tcg", NULL};
/* Words in the order of their enumerations; "" is the default, which has no word. */
static const char *const types[] = {"hvm", "pv", "pvh", NULL};
static const char *const actions[] = {"",	  "destroy",	      "restart",	  "rename-restart",
				      "preserve", "coredump-destroy", "coredump-restart", "soft-reset",
				      NULL};
static const char *const systems[] = {"other", "windows", NULL};
static const char *const genids[] = {"generate", "none", NULL};
static const char *const host_stops[] = {"", "migrate", "save", "shutdown", NULL};
static const char *const overrides[] = {"default", "0", "1", NULL};
static const char *const page_sizes[] = {"0", "2M", "1G", "1", NULL}; /* 1: the usual ones, 2M */

#define HVM FIELD_HVM
#define COMPOSED FIELD_COMPOSED
#define ON FIELD_ON
#define FIELD(field) offsetof(Gantry__DomainSpec, field)
#define RANGE(least, most) .min = (least), .max = (most)
#define TEXT(chars, form_) .max = (chars), .form = &(form_)
#define PATH TEXT(LIMIT_PATH_CHARS, form_path)

const struct spec_field spec_fields[] = {
	{"name", FIELD(name), "name of the domain", TEXT(LIMIT_NAME_CHARS, form_line)},
	{"uuid", FIELD(uuid), "unique ID of the domain", TEXT(36, form_uuid)},
	{"gantry_notes", FIELD(notes), "notes for people", TEXT(LIMIT_DOMAIN_NOTES_BYTES, form_lines)},
	{"gantry_protected", FIELD(protected_), "refuse to delete the domain and to detach its disks"},
	{"type", FIELD(type), "hvm: a full PC; pv and pvh: a paravirtual guest", COMPOSED, .choices = types},
	{"os", FIELD(os), "the guest's operating system; windows sets what it needs", COMPOSED, .choices = systems},
	{"memory", FIELD(memory_bytes), "memory at boot", RANGE(0, LIMIT_DOMAIN_MEMORY_BYTES / MIB)},
	{"maxmem", FIELD(max_memory_bytes), "most memory while the guest runs",
	 RANGE(0, LIMIT_DOMAIN_MEMORY_BYTES / MIB)},
	{"vcpus", FIELD(vcpus), "vCPUs at boot", RANGE(0, LIMIT_DOMAIN_VCPUS)},
	{"maxvcpus", FIELD(max_vcpus), "most vCPUs while the guest runs", RANGE(0, LIMIT_DOMAIN_VCPUS)},
	{"sockets", FIELD(sockets), "CPU sockets that the guest sees", RANGE(0, LIMIT_DOMAIN_VCPUS)},
	{"cores", FIELD(cores), "cores of each socket", RANGE(0, LIMIT_DOMAIN_VCPUS)},
	{"threads", FIELD(threads), "threads of each core", RANGE(0, LIMIT_DOMAIN_VCPUS)},
	{"cpus", FIELD(cpus), "host CPUs that the vCPUs are pinned to", COMPOSED,
	 TEXT(LIMIT_CPU_MASK_CHARS, form_cpu_set)},
	{"cpus_soft", FIELD(cpus_soft), "host CPUs that the vCPUs prefer", COMPOSED,
	 TEXT(LIMIT_CPU_MASK_CHARS, form_cpu_set)},
	{"cpu_weight", FIELD(cpu_weight), "share of CPU time on a busy host; default: 256", RANGE(1, 65535)},
	{"cap", FIELD(cap_percent), "limit of CPU time in percent of one CPU; 0: none",
	 RANGE(0, 100 * LIMIT_DOMAIN_VCPUS)},
	{"kernel", FIELD(kernel), "kernel to boot, a path on the hosts", PATH},
	{"ramdisk", FIELD(ramdisk), "initial RAM disk of the kernel, a path on the hosts", PATH},
	{"cmdline", FIELD(cmdline), "command line of the kernel", COMPOSED, TEXT(LIMIT_KERNEL_CMDLINE_CHARS, form_any)},
	{"bootloader", FIELD(bootloader), "pygrub: read the kernel from the first disk at each start",
	 TEXT(LIMIT_PATH_CHARS, form_line)},
	{"bootloader_args", FIELD(bootloader_args), "options of pygrub: --entry, --kernel, --ramdisk, --args, --offset",
	 COMPOSED, TEXT(LIMIT_KERNEL_CMDLINE_CHARS, form_line)},
	{"boot", FIELD(boot_order), "boot order: c disk, d CD-ROM, n network", HVM | COMPOSED, TEXT(3, form_token)},
	{"firmware", FIELD(firmware), "bios, uefi or a path on the hosts", HVM | COMPOSED,
	 TEXT(LIMIT_PATH_CHARS, form_firmware)},
	{"gantry_uefi_vars", FIELD(uefi_vars), "initial UEFI variables, a path on the hosts", HVM, PATH},
	{"secure_boot", FIELD(secure_boot), "the UEFI firmware starts only signed programs", HVM},
	{"gantry_enroll_keys", FIELD(enroll_keys), "add Microsoft's keys also to the variables of gantry_uefi_vars",
	 HVM},
	{"tpm", FIELD(tpm), "a TPM 2.0; needs UEFI", HVM},
	{"acpi", FIELD(no_acpi), "no ACPI", HVM | ON},
	{"hpet", FIELD(no_hpet), "no HPET timer", HVM | ON},
	{"viridian", FIELD(viridian), "Hyper-V enlightenments for Windows guests; KVM only", HVM | COMPOSED},
	{"gantry_hv_crash", FIELD(no_hv_crash),
	 "with viridian: a blue screen is no crash, and Windows writes its own dump", HVM | ON},
	{"ms_vm_genid", FIELD(no_vm_genid), "no VM generation ID", .choices = genids},
	{"vga", FIELD(vga), "graphics card: std, cirrus, qxl, virtio or none", HVM | COMPOSED,
	 TEXT(LIMIT_KEYWORD_CHARS, form_vga)},
	{"disk", FIELD(disks), "disks and CD-ROM drives", COMPOSED},
	{"gantry_scsi_controller", FIELD(scsi_controller), "controller of the sd disks; default: virtio-scsi", HVM,
	 .max = LIMIT_KEYWORD_CHARS, .choices = disk_scsi_controllers},
	{"smbios", FIELD(smbios), "texts of the SMBIOS tables, such as system_serial_number=A1", HVM | COMPOSED,
	 TEXT(LIMIT_SMBIOS_CHARS, form_smbios)},
	{"share", FIELD(shares), "directories of the host that the guest mounts with virtiofs", COMPOSED},
	{"vif", FIELD(nics), "NICs", COMPOSED},
	{"pci", FIELD(pci), "PCI devices of the host: names of the cluster's devices, or addresses", COMPOSED,
	 TEXT(LIMIT_KEYWORD_CHARS, form_pci)},
	{"usbdev", FIELD(usb), "USB devices of the host: names of the cluster's devices, or addresses", COMPOSED,
	 TEXT(LIMIT_KEYWORD_CHARS, form_usb)},
	{"gantry_device_host", FIELD(device_host), "the host that addresses in pci and usbdev refer to",
	 TEXT(LIMIT_HOST_NAME_CHARS, form_line)},
	{"vfb", FIELD(displays), "display, shown over VNC", COMPOSED},
	{"videoram", FIELD(video_memory_mib), "video memory in MiB", RANGE(0, 4096)},
	{"on_poweroff", FIELD(on_poweroff), "action when the guest shuts down", .choices = actions},
	{"on_reboot", FIELD(on_reboot), "action when the guest reboots", .choices = actions},
	{"on_crash", FIELD(on_crash), "action when the guest crashes", .choices = actions},
	{"on_watchdog", FIELD(on_watchdog), "action when the guest's watchdog fires", .choices = actions},
	{"on_soft_reset", FIELD(on_soft_reset), "action on a soft reset of the guest", .choices = actions},
	{"gantry_on_host_stop", FIELD(on_host_stop), "action when the host shuts down; default: as set for the cluster",
	 .choices = host_stops},
	{"localtime", FIELD(localtime), "hardware clock in local time instead of UTC"},
	{"rtc_timeoffset", FIELD(rtc_offset_s), "offset of the hardware clock in seconds",
	 RANGE(-2000000000, 2000000000)},
	{"gantry_clock_sync", FIELD(no_clock_sync), "do not set the guest's clock after it has stood still", ON},
	{"nomigrate", FIELD(nomigrate), "never migrate the domain"},
	{"gantry_machine", FIELD(machine), "QEMU's machine type, with its version",
	 TEXT(LIMIT_KEYWORD_CHARS, form_token)},
	{"gantry_accel", FIELD(accel), "QEMU's accelerator: auto, kvm or tcg", .max = LIMIT_KEYWORD_CHARS,
	 .choices = accels},
	{"gantry_cpu", FIELD(cpu_model), "QEMU's CPU model; default: as chosen for the cluster",
	 TEXT(LIMIT_CPU_MODEL_CHARS, form_cpu)},
	{"nestedhvm", FIELD(nested_hvm), "let the guest run guests of its own", HVM},
	{"gantry_autostart", FIELD(autostart), "start the domain again when its host is back, even without HA"},
	{"gantry_hugepages", FIELD(huge_pages), "size of the huge pages that back the memory", .choices = page_sizes},
	{"gantry_mem_merge", FIELD(no_mem_merge), "do not merge memory pages with those of other domains (KSM)", ON},
	{"gantry_live_update", FIELD(live_update),
	 "shared memory, which live updates need; default: as set for the cluster", .choices = overrides},
	{"gantry_free_page_reporting", FIELD(no_free_page_reporting), "do not return freed memory to the host", ON},
	{"gantry_io_threads", FIELD(io_threads),
	 "give each virtio disk a thread; its disks cannot be copied while it runs"},
	{"gantry_isolated", FIELD(isolated), "connect its NICs to nothing"},
	{"gantry_cloud_init", FIELD(cloud_init), "data for the guest's cloud-init", COMPOSED},
	{NULL},
};

/* Texts that are a part of a key, or have none. */
#define PART(Type, type, field, key, chars, form)                                                                      \
	{                                                                                                              \
		&gantry__##type##__descriptor,                                                                         \
		{                                                                                                      \
			key, offsetof(Gantry__##Type, field), TEXT(chars, form)                                        \
		}                                                                                                      \
	}
static const struct {
	const ProtobufCMessageDescriptor *of;
	struct spec_field field;
} parts[] = {
	PART(DomainSpec, domain_spec, uefi_vars_of, "gantry_uefi_vars", 36, form_uuid),
	PART(DomainSpec, domain_spec, vm_genid, "ms_vm_genid", 36, form_uuid),
	PART(Disk, disk, vdev, "disk: vdev", LIMIT_KEYWORD_CHARS, form_token),
	PART(Disk, disk, pool, "disk: pool", LIMIT_NAME_CHARS, form_line),
	PART(Disk, disk, volume, "disk: volume", LIMIT_NAME_CHARS, form_line),
	PART(Disk, disk, path, "disk: target", LIMIT_PATH_CHARS, form_line),
	PART(Disk, disk, backend, "disk: backend", LIMIT_KEYWORD_CHARS, form_line),
	PART(Disk, disk, backendtype, "disk: backendtype", LIMIT_KEYWORD_CHARS, form_token),
	PART(Disk, disk, script, "disk: script", LIMIT_PATH_CHARS, form_script),
	PART(Disk, disk, serial, "disk: serial", LIMIT_DISK_SERIAL_CHARS, form_disk_serial),
	PART(Disk, disk, wwn, "disk: wwn", DISK_WWN_CHARS, form_disk_wwn),
	PART(Share, share, tag, "share: tag", LIMIT_SHARE_TAG_CHARS, form_token),
	PART(Share, share, path, "share: path", LIMIT_PATH_CHARS, form_path),
	PART(Nic, nic, mac, "vif: mac", 17, form_mac),
	PART(Nic, nic, bridge, "vif: bridge", INTERFACE_CHARS, form_interface),
	PART(Nic, nic, model, "vif: model", LIMIT_KEYWORD_CHARS, form_token),
	PART(Nic, nic, ip, "vif: ip", LIMIT_NIC_ADDRESSES_CHARS, form_addresses),
	PART(Nic, nic, ifname, "vif: vifname", INTERFACE_CHARS, form_interface),
	PART(Nic, nic, script, "vif: script", LIMIT_PATH_CHARS, form_script),
	PART(Nic, nic, vlan, "vif: vlan", LIMIT_NAME_CHARS, form_vlan),
	PART(Nic, nic, backend, "vif: backend", LIMIT_KEYWORD_CHARS, form_line),
	PART(Nic, nic, gatewaydev, "vif: gatewaydev", INTERFACE_CHARS, form_interface),
	PART(Display, display, vnc_listen, "vnclisten", LIMIT_KEYWORD_CHARS, form_listen),
	PART(Display, display, vnc_password, "vncpasswd", LIMIT_KEYWORD_CHARS, form_line),
	PART(Display, display, keymap, "keymap", LIMIT_KEYWORD_CHARS, form_token),
};

const struct spec_field *spec_field_at_offset(const ProtobufCMessageDescriptor *of, size_t offset)
{
	for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
		if (parts[i].of == of && parts[i].field.offset == offset)
			return &parts[i].field;
	for (const struct spec_field *f = spec_fields; of == &gantry__domain_spec__descriptor && f->key; f++)
		if (f->offset == offset)
			return f;
	return NULL;
}

const struct spec_field *spec_field_by_xlcfg_key(const char *key)
{
	for (const struct spec_field *f = spec_fields; f->key; f++)
		if (strcmp(f->key, key) == 0)
			return f;
	return NULL;
}

static const ProtobufCFieldDescriptor *spec_field_descriptor(const struct spec_field *f)
{
	const ProtobufCFieldDescriptor *d = gantry__domain_spec__descriptor.fields;

	while (d->offset != f->offset)
		d++;
	return d;
}

ProtobufCType spec_field_type(const struct spec_field *f)
{
	return spec_field_descriptor(f)->type;
}

bool spec_field_get_number(const Gantry__DomainSpec *spec, const struct spec_field *f, int64_t *ret)
{
	const void *at = (const char *)spec + f->offset;

	switch (spec_field_type(f)) {
	case PROTOBUF_C_TYPE_BOOL:
		*ret = !*(const protobuf_c_boolean *)at != !(f->flags & FIELD_ON);
		return true;
	case PROTOBUF_C_TYPE_UINT64:
		*ret = (int64_t)(*(const uint64_t *)at / MIB);
		return true;
	case PROTOBUF_C_TYPE_UINT32:
		*ret = *(const uint32_t *)at;
		return true;
	case PROTOBUF_C_TYPE_SINT32:
	case PROTOBUF_C_TYPE_ENUM:
		*ret = *(const int32_t *)at;
		return true;
	default:
		return false;
	}
}

void spec_field_set_number(Gantry__DomainSpec *spec, const struct spec_field *f, int64_t value)
{
	void *at = (char *)spec + f->offset;

	if (spec_field_type(f) == PROTOBUF_C_TYPE_UINT64)
		*(uint64_t *)at = (uint64_t)value * MIB;
	else
		*(int32_t *)at = (int32_t)(f->flags & FIELD_ON ? !value : value);
}

/* ---- the check ----------------------------------------------------------------------- */

char *spec_format_allowed_values(const char *const *choices)
{
	struct buf all = {0};

	for (choices += !**choices; *choices; choices++)
		buf_printf(&all, "%s%s", !all.len ? "" : choices[1] ? ", " : " or ", *choices);
	char *text = str_dup(buf_str(&all));
	buf_free(&all);
	return text;
}

static bool is_in_string_list(const char *text, const char *const *choices)
{
	while (*choices && strcmp(*choices, text) != 0)
		choices++;
	return *choices;
}

static int check_spec_text_field(const struct spec_field *f, const char *text, struct err *err)
{
	_cleanup_free_ char *choices = f->choices ? spec_format_allowed_values(f->choices) : NULL;

	if (strlen(text) > (size_t)f->max)
		return err_set_status(err, BAD_DATA, "%s: has %zu characters, the limit is %lld", f->key, strlen(text),
				      (long long)f->max);
	if (choices ? *text && !is_in_string_list(text, f->choices) : !f->form->is(text))
		return err_set_status(err, BAD_DATA, "%s: '%.60s' is not %s", f->key, text,
				      choices ? choices : f->form->description);
	return 0;
}

static int check_spec_field(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *f, struct err *err)
{
	const struct spec_field *field = spec_field_at_offset(message->descriptor, f->offset);
	const char *at = (const char *)message + f->offset;
	bool repeated = f->label == PROTOBUF_C_LABEL_REPEATED;
	size_t n = repeated ? *(const size_t *)((const char *)message + f->quantifier_offset) : 1;
	int rc = 0;

	if (f->type == PROTOBUF_C_TYPE_ENUM && !protobuf_c_enum_descriptor_get_value(f->descriptor, *(const int *)at))
		return err_set_status(err, BAD_DATA, "%s: %d is not a valid value", f->name, *(const int *)at);
	if (f->type != PROTOBUF_C_TYPE_STRING)
		return 0;
	if (!field || (!field->form && !field->choices))
		return err_set_status(err, BAD_DATA, "%s: has no rule for what it may be", f->name);
	for (size_t i = 0; rc == 0 && i < n; i++)
		rc = check_spec_text_field(field, repeated ? (*(char *const *const *)at)[i] : *(char *const *)at, err);
	return rc;
}

int spec_fields_check_texts_and_enums(const ProtobufCMessage *message, struct err *err)
{
	int rc = 0;

	if (message->n_unknown_fields > 0)
		return err_set_status(err, BAD_DATA, "%s: has a field that this release does not know",
				      message->descriptor->short_name);
	for (unsigned i = 0; rc == 0 && i < message->descriptor->n_fields; i++)
		rc = check_spec_field(message, &message->descriptor->fields[i], err);
	return rc;
}
