#include "lib/spec/spec.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "lib/cluster/firmware_store.h"
#include "lib/cluster/huge_pages.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/uuid.h"
#include "lib/cluster/guest/guest_cpu.h"
#include "lib/spec/disk_hardware.h"
#include "proto/model.pb-c.h"
#include "lib/pb/pb.h"
#include "lib/spec/cloud_init.h"
#include "lib/spec/cpu_topology.h"
#include "lib/spec/disk_limits.h"
#include "lib/spec/fields.h"
#include "lib/spec/hotplug_script.h"
#include "lib/spec/shares.h"
#include "lib/spec/vdev.h"

#define MIB (1024ull * 1024)
#define RANDOM_UUID_BYTES 16
#define RANDOM_MAC_BYTES 3
#define SPEC_DEFAULT_MACHINE "pc-q35-7.2"
#define MEMORY_MIN_MIB 16
#define MTU_MIN 68
#define VNC_PORT_FIRST 5900

static_assert(RANDOM_UUID_BYTES + LIMIT_DOMAIN_NICS * RANDOM_MAC_BYTES <= 64, "the caller's random bytes suffice");

static void generate_missing_domain_uuid(Gantry__DomainSpec *spec, const uint8_t random[64])
{
	char text[UUID_CHARS + 1];

	if (spec->uuid[0] != '\0')
		return;
	uuid_make(random, text);
	pb_set_string(&spec->uuid, text);
}

bool spec_has_mac(const Gantry__DomainSpec *spec, const char *mac)
{
	for (size_t i = 0; spec && i < spec->n_nics; i++)
		if (strcasecmp(spec->nics[i]->mac, mac) == 0)
			return true;
	return false;
}

/* Generates MAC addresses: Xen's prefix and three random octets, changed until the address is unique in the domain. */
static void generate_missing_macs(Gantry__DomainSpec *spec, const uint8_t random[64])
{
	for (size_t i = 0; i < spec->n_nics && i < LIMIT_DOMAIN_NICS; i++) {
		const uint8_t *octets = random + RANDOM_UUID_BYTES + i * RANDOM_MAC_BYTES;
		uint8_t last = octets[2];
		char mac[18];

		if (spec->nics[i]->mac[0] != '\0')
			continue;
		do
			snprintf(mac, sizeof(mac), SPEC_MAC_PREFIX ":%02x:%02x:%02x", octets[0], octets[1], last++);
		while (spec_has_mac(spec, mac));
		pb_set_string(&spec->nics[i]->mac, mac);
	}
}

/* on_crash and on_watchdog stay at their defaults: these depend on whether the domain is highly available. */
static void set_default_lifecycle_actions(Gantry__DomainSpec *spec)
{
	if (spec->on_poweroff == GANTRY__LIFECYCLE_ACTION__LIFECYCLE_DEFAULT)
		spec->on_poweroff = GANTRY__LIFECYCLE_ACTION__LIFECYCLE_DESTROY;
	if (spec->on_reboot == GANTRY__LIFECYCLE_ACTION__LIFECYCLE_DEFAULT)
		spec->on_reboot = GANTRY__LIFECYCLE_ACTION__LIFECYCLE_RESTART;
	if (spec->on_soft_reset == GANTRY__LIFECYCLE_ACTION__LIFECYCLE_DEFAULT)
		spec->on_soft_reset = GANTRY__LIFECYCLE_ACTION__LIFECYCLE_SOFT_RESET;
}

const char *spec_nic_model(const Gantry__DomainSpec *spec, const Gantry__Nic *nic)
{
	if (nic->model[0] != '\0')
		return nic->model;
	return spec->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM ? "e1000e" : "virtio";
}

uint32_t spec_nic_queues_at_boot(const Gantry__DomainSpec *spec)
{
	uint32_t vcpus = spec->max_vcpus > spec->vcpus ? spec->max_vcpus : spec->vcpus;

	return vcpus < LIMIT_NIC_QUEUES ? vcpus : LIMIT_NIC_QUEUES;
}

void spec_default_hvm_nic_models(Gantry__DomainSpec *spec, const char *model)
{
	for (size_t i = 0; i < spec->n_nics; i++)
		if (spec->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM && spec->nics[i]->model[0] == '\0' &&
		    !spec->nics[i]->ioemu)
			pb_set_string(&spec->nics[i]->model, model);
}

void spec_fill_defaults(Gantry__DomainSpec *spec, const uint8_t random[64])
{
	if (random) {
		generate_missing_domain_uuid(spec, random);
		generate_missing_macs(spec, random);
	}
	if (spec->machine[0] == '\0')
		pb_set_string(&spec->machine, SPEC_DEFAULT_MACHINE);
	if (spec->boot_order[0] == '\0')
		pb_set_string(&spec->boot_order, "cd");
	if (spec->vcpus == 0)
		spec->vcpus = 1;
	if (spec->max_vcpus == 0)
		spec->max_vcpus = spec->vcpus;
	if (spec->max_memory_bytes == 0)
		spec->max_memory_bytes = spec->memory_bytes;
	if (spec->cpu_weight == 0)
		spec->cpu_weight = SPEC_DEFAULT_WEIGHT;
	set_default_lifecycle_actions(spec);
	cloud_init_fill_defaults(spec);
}

void spec_clear_identity(Gantry__DomainSpec *spec)
{
	pb_set_string(&spec->uuid, NULL);
	for (size_t i = 0; i < spec->n_nics; i++) {
		pb_set_string(&spec->nics[i]->mac, NULL);
		pb_set_string(&spec->nics[i]->ip, NULL);
		pb_set_string(&spec->nics[i]->ifname, NULL);
	}
}

struct check {
	const Gantry__DomainSpec *spec;
	struct spec_error_location place; /* item: the one that is being checked */
	struct err *err;
};

/* Each text begins with the key of xl.cfg. */
static int fail_invalid_spec(struct check *c, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
static int fail_invalid_spec(struct check *c, const char *fmt, ...)
{
	char text[ERR_TEXT_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	snprintf(c->place.key, sizeof(c->place.key), "%.*s", (int)strcspn(text, " :"), text);
	return err_set_status(c->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA, "%s", text);
}

bool spec_name_is_valid(const char *p)
{
	static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.+-";

	return *p != '\0' && *p != '.' && *p != '-' && p[strspn(p, allowed)] == '\0' && strlen(p) <= LIMIT_NAME_CHARS;
}

static int check_spec_domain_name(struct check *c)
{
	const Gantry__DomainSpec *spec = c->spec;

	if (spec->name[0] == '\0')
		return fail_invalid_spec(c, "name: is missing");
	if (!spec_name_is_valid(spec->name))
		return fail_invalid_spec(
			c,
			"name: may have letters, digits and _ . + -, must not begin with . or -, and may have at "
			"most %d characters",
			LIMIT_NAME_CHARS);
	if (spec->name[strspn(spec->name, "0123456789")] == '\0')
		return fail_invalid_spec(c, "name: is a number, which would be read as a domain ID; add a letter");
	if (uuid_is_valid(spec->name))
		return fail_invalid_spec(c, "name: looks like a uuid, and would be read as one");
	return 0;
}

static int check_spec_name_and_uuid(struct check *c)
{
	const Gantry__DomainSpec *spec = c->spec;

	if (check_spec_domain_name(c) < 0)
		return -EINVAL;
	if (!uuid_is_valid(spec->uuid))
		return fail_invalid_spec(c, "uuid: '%.60s' is not of the form 01234567-89ab-cdef-0123-456789abcdef",
					 spec->uuid);
	return 0;
}

static int check_spec_huge_pages(struct check *c)
{
	const Gantry__DomainSpec *spec = c->spec;
	uint64_t page = huge_page_bytes(spec->huge_pages);

	if (page == 0)
		return fail_invalid_spec(c, "gantry_hugepages: must be 2M or 1G");
	if (spec->memory_bytes % page != 0)
		return fail_invalid_spec(c,
					 "memory: %" PRIu64 " MiB are no whole number of huge pages of %" PRIu64 " MiB",
					 (uint64_t)(spec->memory_bytes / MIB), (uint64_t)(page / MIB));
	if (spec->max_memory_bytes && spec->max_memory_bytes != spec->memory_bytes)
		return fail_invalid_spec(c, "maxmem: must equal memory with huge pages: a balloon cannot free them");
	return 0;
}

static int check_spec_memory_and_vcpus(struct check *c)
{
	const Gantry__DomainSpec *spec = c->spec;

	if (spec->memory_bytes == 0)
		return fail_invalid_spec(c, "memory: is missing; add a line like memory = 1024 (MiB)");
	if (spec->memory_bytes < MIB || spec->memory_bytes % MIB != 0)
		return fail_invalid_spec(c, "memory: %" PRIu64 " bytes is not a whole number of MiB",
					 spec->memory_bytes);
	if (spec->memory_bytes < MEMORY_MIN_MIB * MIB)
		return fail_invalid_spec(
			c, "memory: %" PRIu64 " MiB are too little for any guest: at least %d; for 4 GiB write 4096",
			(uint64_t)(spec->memory_bytes / MIB), MEMORY_MIN_MIB);
	if (spec->memory_bytes > LIMIT_DOMAIN_MEMORY_BYTES || spec->max_memory_bytes > LIMIT_DOMAIN_MEMORY_BYTES)
		return fail_invalid_spec(c, "memory: more than %llu MiB", LIMIT_DOMAIN_MEMORY_BYTES / MIB);
	/* 0: the maximum is the current value. */
	if (spec->max_memory_bytes && spec->max_memory_bytes < spec->memory_bytes)
		return fail_invalid_spec(c, "maxmem: %" PRIu64 " MiB are less than memory, %" PRIu64 " MiB",
					 (uint64_t)(spec->max_memory_bytes / MIB),
					 (uint64_t)(spec->memory_bytes / MIB));
	if (spec->huge_pages && check_spec_huge_pages(c) < 0)
		return -EINVAL;
	if (spec->vcpus == 0 || spec->vcpus > LIMIT_DOMAIN_VCPUS || spec->max_vcpus > LIMIT_DOMAIN_VCPUS)
		return fail_invalid_spec(c, "vcpus: must be between 1 and %d", LIMIT_DOMAIN_VCPUS);
	if (spec->max_vcpus && spec->max_vcpus < spec->vcpus)
		return fail_invalid_spec(c, "maxvcpus: %u is less than vcpus, %u", spec->max_vcpus, spec->vcpus);
	return 0;
}

/* Paths may have spaces, quotes, commas and UTF-8, but no line ends. */
static bool has_control_chars(const char *text)
{
	for (; *text != '\0'; text++)
		if ((unsigned char)*text < 0x20 || *text == 0x7f)
			return true;
	return false;
}

static int check_spec_boot_options(struct check *c)
{
	const Gantry__DomainSpec *spec = c->spec;
	const struct {
		const char *key, *path;
	} files[] = {{"kernel", spec->kernel}, {"ramdisk", spec->ramdisk}, {"gantry_uefi_vars", spec->uefi_vars}};

	for (size_t i = 0; i < ARRAY_SIZE(files); i++) {
		if (files[i].path[0] != '\0' && files[i].path[0] != '/')
			return fail_invalid_spec(c, "%s: '%.120s' is not an absolute path", files[i].key,
						 files[i].path);
		if (has_control_chars(files[i].path))
			return fail_invalid_spec(c, "%s: the path has a line break or another control character",
						 files[i].key);
	}
	if (guest_cpu_is_host(spec->cpu_model) && strcmp(spec->accel, "tcg") == 0)
		return fail_invalid_spec(
			c, "gantry_cpu: 'host' does not work with gantry_accel = \"tcg\": use 'max', or leave it out");
	if (spec->boot_order[strspn(spec->boot_order, "cdn")] != '\0')
		return fail_invalid_spec(c, "boot: '%.20s' must consist of the letters c, d and n", spec->boot_order);
	return 0;
}

static int check_spec_cpu_topology(struct check *c)
{
	struct cpu_topology layout;
	struct err why;

	return cpu_topology_from_spec(c->spec, &layout, &why) < 0 ? fail_invalid_spec(c, "%s", why.text) : 0;
}

static int check_spec_firmware(struct check *c)
{
	const Gantry__DomainSpec *spec = c->spec;

	if (spec->os != GANTRY__GUEST_OS__GUEST_OS_OTHER && spec->type != GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM)
		return fail_invalid_spec(c, "os: Windows needs type = \"hvm\"");
	if ((spec->secure_boot || spec->tpm) && !firmware_has_nvram_store(spec))
		return fail_invalid_spec(c, "%s: needs firmware = \"uefi\"", spec->tpm ? "tpm" : "secure_boot");
	if (spec->secure_boot && spec->machine[0] != '\0' && !strstr(spec->machine, "q35"))
		return fail_invalid_spec(c, "secure_boot: needs a q35 machine, and gantry_machine is '%.60s'",
					 spec->machine);
	if (spec->tpm && spec->no_acpi)
		return fail_invalid_spec(c, "tpm: the guest finds it by ACPI: remove acpi = 0");
	if (spec->tpm_key.len != 0 && !firmware_tpm_has_keys(spec))
		return fail_invalid_spec(c, "tpm: its key has %zu bytes instead of %d", spec->tpm_key.len,
					 FIRMWARE_TPM_KEY_BYTES);
	return 0;
}

static int check_hotplug_script_disk(struct check *c, const Gantry__Disk *disk)
{
	if (disk->pool[0] != '\0' || disk->cdrom)
		return fail_invalid_spec(c, "disk %s: a %s cannot have a script: remove script=", disk->vdev,
					 disk->cdrom ? "cdrom" : "volume of a pool");
	if (!hotplug_script_disk_target_is_safe(disk->path))
		return fail_invalid_spec(
			c,
			"disk %s: its script cannot be given '%.120s': a target may have letters, digits, spaces "
			"and " HOTPLUG_TARGET_PUNCTUATION ", and no part of it may begin with '-'",
			disk->vdev, disk->path);
	return 0;
}

static int check_spec_disk(struct check *c, const Gantry__Disk *disk)
{
	struct vdev vdev;

	if (vdev_parse(disk->vdev, &vdev) < 0)
		return fail_invalid_spec(c, "disk: vdev '%.60s' is not a disk name, such as xvda, sdb1 or hdc",
					 disk->vdev);
	if (disk->empty ? !disk->cdrom : disk->pool[0] == '\0' && disk->path[0] == '\0')
		return fail_invalid_spec(c, "disk %s: has no target; only a cdrom may be empty", disk->vdev);
	if ((disk->pool[0] == '\0') != (disk->volume[0] == '\0'))
		return fail_invalid_spec(c, "disk %s: needs both pool and volume", disk->vdev);
	if (disk->pool[0] != '\0' && (!spec_name_is_valid(disk->pool) || !spec_name_is_valid(disk->volume)))
		return fail_invalid_spec(c, "disk %s: '%.60s/%.60s' is not a volume name", disk->vdev, disk->pool,
					 disk->volume);
	if (has_control_chars(disk->path))
		return fail_invalid_spec(c, "disk %s: its target has a line break or another control character",
					 disk->vdev);
	if (disk->script[0] != '\0')
		return check_hotplug_script_disk(c, disk);
	if (disk->path[0] != '\0' && disk->path[0] != '/' && !strchr(disk->path, ':'))
		return fail_invalid_spec(c, "disk %s: '%.120s' is not an absolute path", disk->vdev, disk->path);
	if (disk->path[0] != '\0' && disk->path[0] != '/')
		return fail_invalid_spec(
			c,
			"disk %s: '%.120s' is not a file or device: use the host's device (/dev/...), name a "
			"script that provides one (script=), or put the image into a pool",
			disk->vdev, disk->path);
	return 0;
}

/* Refuses two disks with the same name, and two with the same target unless both are read-only. */
static int check_spec_duplicate_disk(struct check *c, const Gantry__Disk *a, const Gantry__Disk *b)
{
	struct vdev vdev_a, vdev_b;
	bool same_store;

	vdev_parse(a->vdev, &vdev_a);
	vdev_parse(b->vdev, &vdev_b);
	if (vdev_compare_disk_order(&vdev_a, &vdev_b) == 0)
		return fail_invalid_spec(c, "disk: two disks are called %s", a->vdev);
	same_store = a->pool[0] != '\0' ? !strcmp(a->pool, b->pool) && !strcmp(a->volume, b->volume)
					: a->path[0] != '\0' && !strcmp(a->path, b->path);
	if (same_store && (!a->readonly || !b->readonly))
		return fail_invalid_spec(c, "disk: %s and %s have the same target, and one of them is writable",
					 a->vdev, b->vdev);
	return 0;
}

static int check_spec_disks(struct check *c)
{
	const Gantry__DomainSpec *spec = c->spec;
	int rc = 0;

	if (spec->n_disks > LIMIT_DOMAIN_DISKS)
		return fail_invalid_spec(c, "disk: more than %d disks", LIMIT_DOMAIN_DISKS);
	for (size_t i = 0; rc == 0 && i < spec->n_disks; i++) {
		c->place.item = i;
		rc = check_spec_disk(c, spec->disks[i]);
		for (size_t j = 0; rc == 0 && j < i; j++)
			rc = check_spec_duplicate_disk(c, spec->disks[j], spec->disks[i]);
	}
	return rc;
}

static bool is_valid_mac(const char *p)
{
	for (int i = 0; i < 17; i++)
		if (i % 3 == 2 ? p[i] != ':' : p[i] == '\0' || !strchr("0123456789abcdef", p[i]))
			return false;
	return p[17] == '\0' && !strchr("13579bdf", p[1]);
}

/* Returns whether the text is a valid name of a bridge or tap, or empty. 15: IFNAMSIZ without the end. */
static bool is_valid_ifname_or_empty(const char *name)
{
	return strlen(name) <= 15 && !strpbrk(name, "/ ") && !has_control_chars(name);
}

static int check_spec_nics(struct check *c)
{
	const Gantry__DomainSpec *spec = c->spec;

	if (spec->n_nics > LIMIT_DOMAIN_NICS)
		return fail_invalid_spec(c, "vif: more than %d NICs", LIMIT_DOMAIN_NICS);
	for (size_t i = 0; i < spec->n_nics; i++) {
		const Gantry__Nic *nic = spec->nics[i];
		c->place.item = i;
		if (!is_valid_mac(nic->mac))
			return fail_invalid_spec(c, "vif: mac '%.40s' must have the form 00:16:3e:01:02:03", nic->mac);
		if (!is_valid_ifname_or_empty(nic->bridge) || !is_valid_ifname_or_empty(nic->ifname))
			return fail_invalid_spec(
				c,
				"vif: '%.60s' is not an interface name: Linux allows 15 characters, without '/', "
				"spaces and control characters",
				is_valid_ifname_or_empty(nic->bridge) ? nic->ifname : nic->bridge);
		for (size_t j = 0; j < i; j++) {
			if (strcmp(spec->nics[j]->mac, nic->mac) == 0)
				return fail_invalid_spec(c, "vif: two NICs have the mac %s", nic->mac);
			if (nic->ifname[0] != '\0' && strcmp(spec->nics[j]->ifname, nic->ifname) == 0)
				return fail_invalid_spec(c, "vif: two NICs have the vifname %s", nic->ifname);
		}
	}
	return 0;
}

static int check_spec_io_limits_and_shares(struct check *c)
{
	const Gantry__DomainSpec *spec = c->spec;
	struct err why;

	for (c->place.item = 0; c->place.item < spec->n_disks; c->place.item++)
		if (disk_limits_check(spec->disks[c->place.item], &why) < 0 ||
		    disk_hardware_check(spec, spec->disks[c->place.item], &why) < 0)
			return fail_invalid_spec(c, "disk %s: %s", spec->disks[c->place.item]->vdev, why.text);
	for (c->place.item = 0; c->place.item < spec->n_shares; c->place.item++)
		if (shares_validate_virtiofs_dir(spec, c->place.item, &why) < 0)
			return fail_invalid_spec(c, "%s", why.text);
	c->place.item = 0;
	return spec->nic_queues > LIMIT_NIC_QUEUES ? fail_invalid_spec(c, "vif: more than %d queues", LIMIT_NIC_QUEUES)
						   : 0;
}

static int check_spec_cloud_init(struct check *c)
{
	struct err why;

	return cloud_init_validate_config(c->spec, &why) < 0 ? fail_invalid_spec(c, "%s", why.text) : 0;
}

static int check_spec_number_ranges(struct check *c)
{
	const Gantry__DomainSpec *spec = c->spec;
	int64_t value;

	for (const struct spec_field *f = spec_fields; f->key; f++)
		if (f->max && spec_field_get_number(spec, f, &value) && value && (value < f->min || value > f->max))
			return fail_invalid_spec(c, "%s: %" PRId64 " must be between %" PRId64 " and %" PRId64, f->key,
						 value, f->min, f->max);
	for (size_t i = 0; i < spec->n_nics; i++)
		if (spec->nics[i]->mtu && (spec->nics[i]->mtu < MTU_MIN || spec->nics[i]->mtu > UINT16_MAX))
			return fail_invalid_spec(c, "vif: mtu %u must be a number from %d to %d", spec->nics[i]->mtu,
						 MTU_MIN, UINT16_MAX);
	for (size_t i = 0; i < spec->n_displays; i++)
		if (spec->displays[i]->vnc_display > UINT16_MAX - VNC_PORT_FIRST)
			return fail_invalid_spec(c, "vncdisplay: %u is more than %d", spec->displays[i]->vnc_display,
						 UINT16_MAX - VNC_PORT_FIRST);
	return 0;
}

int spec_validate_strings(const Gantry__DomainSpec *spec, struct err *err)
{
	int rc = spec_fields_check_texts_and_enums(&spec->base, err);

	for (size_t i = 0; rc == 0 && i < spec->n_disks; i++)
		rc = spec_fields_check_texts_and_enums(&spec->disks[i]->base, err);
	for (size_t i = 0; rc == 0 && i < spec->n_nics; i++)
		rc = spec_fields_check_texts_and_enums(&spec->nics[i]->base, err);
	for (size_t i = 0; rc == 0 && i < spec->n_displays; i++)
		rc = spec_fields_check_texts_and_enums(&spec->displays[i]->base, err);
	return rc;
}

static int check_spec_text_fields(struct check *c)
{
	struct err why;

	return spec_validate_strings(c->spec, &why) < 0 ? fail_invalid_spec(c, "%s", why.text) : 0;
}

static int check_spec_counts_and_size(struct check *c)
{
	const Gantry__DomainSpec *spec = c->spec;
	size_t size = protobuf_c_message_get_packed_size(&spec->base);

	if (spec->n_cpus > LIMIT_DOMAIN_VCPUS || spec->n_cpus_soft > LIMIT_DOMAIN_VCPUS)
		return fail_invalid_spec(c, "cpus: more than %d entries", LIMIT_DOMAIN_VCPUS);
	if (spec->n_displays > LIMIT_DOMAIN_DISPLAYS)
		return fail_invalid_spec(c, "vfb: more than %d displays", LIMIT_DOMAIN_DISPLAYS);
	if (spec->n_pci + spec->n_usb > LIMIT_DOMAIN_DEVICES)
		return fail_invalid_spec(c, "pci: more than %d devices, together with those of usbdev",
					 LIMIT_DOMAIN_DEVICES);
	if (spec->n_smbios > LIMIT_SMBIOS_STRINGS)
		return fail_invalid_spec(c, "smbios: more than %d entries", LIMIT_SMBIOS_STRINGS);
	if (spec->imported_uefi_vars.len > LIMIT_IMPORTED_UEFI_VARS_BYTES)
		return fail_invalid_spec(c, "firmware: its imported UEFI variables have more than %u bytes",
					 LIMIT_IMPORTED_UEFI_VARS_BYTES);
	if (size > LIMIT_SPEC_BYTES)
		return fail_invalid_spec(c, "specification: it has %zu bytes, the limit is %u", size, LIMIT_SPEC_BYTES);
	return 0;
}

int spec_check_with_error_location(const Gantry__DomainSpec *spec, struct spec_error_location *ret, struct err *err)
{
	static int (*const parts[])(struct check *) = {check_spec_name_and_uuid,
						       check_spec_memory_and_vcpus,
						       check_spec_boot_options,
						       check_spec_disks,
						       check_spec_nics,
						       check_spec_cloud_init,
						       check_spec_counts_and_size,
						       check_spec_text_fields,
						       check_spec_number_ranges,
						       check_spec_io_limits_and_shares,
						       check_spec_cpu_topology,
						       check_spec_firmware};
	struct check c = {.spec = spec, .err = err};
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < ARRAY_SIZE(parts); i++)
		rc = parts[i](&c);
	*ret = c.place;
	return rc;
}

int spec_check(const Gantry__DomainSpec *spec, struct err *err)
{
	struct spec_error_location place;
	struct err why = {0};

	if (spec_check_with_error_location(spec, &place, &why) == 0)
		return 0;
	return err_set_status(err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA, "domain '%.64s': %s", spec->name, why.text);
}
