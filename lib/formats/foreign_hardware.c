#include "lib/formats/foreign_hardware.h"

#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "lib/base/cleanup.h"
#include "lib/cluster/firmware_store.h"
#include "lib/formats/foreign_text.h"
#include "lib/pb/pb.h"
#include "lib/spec/boot_disk.h"
#include "lib/spec/disk_hardware.h"
#include "lib/spec/disk_limits.h"

#define RATE_INTERVAL_US 50000u /* xl's; the others have none */
#define MAC_DIGITS 12

/* ---- the machine ---- */

void foreign__set_machine(struct foreign_reader *r, const char *machine)
{
	if (r->was.secure_boot && firmware_has_nvram_store(r->spec) && !strstr(machine, "q35"))
		foreign__note(r, 0, "the chipset changes from i440fx to q35, which Secure Boot needs");
	else
		pb_set_string(&r->spec->machine, machine);
}

void foreign__set_cores(struct foreign_reader *r, uint64_t cores)
{
	uint32_t most = r->spec->max_vcpus ?: r->spec->vcpus;

	if (cores > 1 && cores <= most && most % cores == 0)
		r->spec->sockets = most / (uint32_t)cores;
	else if (cores > 1)
		foreign__note(r, 0, "%" PRIu64 " cores in a socket do not fit %u vCPUs, and are not imported", cores,
			      most);
}

void foreign__add_boot_device(struct foreign_reader *r, char kind)
{
	_cleanup_free_ char *order = str_printf("%s%c", r->spec->boot_order, kind);

	if (!strchr(r->spec->boot_order, kind))
		pb_set_string(&r->spec->boot_order, order);
}

static bool is_text_of_form(const char *text, const struct text_form *form, size_t max)
{
	return strlen(text) <= max && foreign_text_utf8_length(text, strlen(text)) == strlen(text) && form->is(text);
}

void foreign__add_description(struct foreign_reader *r, long line, const char *text)
{
	_cleanup_free_ char *all = str_printf("%s%s%s", r->spec->notes, *r->spec->notes && *text ? "\n" : "", text);

	for (char *p = all; (p = strchr(p, '\r'));)
		*p = ' ';
	if (is_text_of_form(all, &form_lines, LIMIT_DOMAIN_NOTES_BYTES))
		pb_set_string(&r->spec->notes, all);
	else
		foreign__note(r, line,
			      "the description is not imported: it has more than %d bytes, or control characters",
			      LIMIT_DOMAIN_NOTES_BYTES);
}

bool foreign__add_smbios(struct foreign_reader *r, enum smbios_table table, const char *name, const char *value)
{
	const struct smbios_field *f = smbios_fields;

	while (f->key && (f->table != table || strcmp(f->name, name) != 0))
		f++;
	_cleanup_free_ char *item = f->key ? str_printf("%s=%s", f->key, value) : NULL;
	if (!item || !is_text_of_form(item, &form_smbios, LIMIT_SMBIOS_CHARS) ||
	    r->spec->n_smbios == LIMIT_SMBIOS_STRINGS)
		return false;
	if (*value)
		pb_string_append(&r->spec->smbios, &r->spec->n_smbios, item);
	return true;
}

Gantry__Display *foreign__add_display(struct foreign_reader *r)
{
	Gantry__Display *display = PB_NEW(Gantry__Display, gantry__display__init);

	display->vnc = display->vnc_unused = true;
	PB_APPEND(r->spec, displays, display);
	return display;
}

/* ---- disks ---- */

/* A domain has one SCSI controller, and Debian's UEFI firmware boots only from virtio-scsi. */
static bool claim_scsi_controller(Gantry__DomainSpec *spec, const char *controller)
{
	const char *model = strcmp(controller, "virtio-scsi") == 0 ? "" : controller;
	const char *const *known = disk_scsi_controllers;

	while (*known && strcmp(*known, controller) != 0)
		known++;
	if (!*known || (*model && firmware_has_nvram_store(spec)))
		return false;
	if (!disk_hardware_has_bus(spec, DISK_BUS_SCSI))
		pb_set_string(&spec->scsi_controller, model);
	return strcmp(spec->scsi_controller, model) == 0;
}

static bool place_disk(Gantry__DomainSpec *spec, Gantry__Disk *disk, const char *controller, unsigned number)
{
	bool ide = strcmp(controller, "ide") == 0, sata = strcmp(controller, "sata") == 0,
	     virtio = strcmp(controller, "virtio") == 0, i440fx = strstr(spec->machine, "i440fx");

	if (ide ? !i440fx : !sata && !virtio && !claim_scsi_controller(spec, controller))
		return false;
	disk->sata = sata && i440fx && spec->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM;
	_cleanup_free_ char *vdev = boot_disk_find_unused_vdev(spec,
							       ide || sata ? "hd"
							       : virtio	   ? "xvd"
									   : "sd",
							       number);
	pb_set_string(&disk->vdev, vdev);
	return disk_hardware_check_address(spec, disk, NULL) == 0 ||
	       (number > 0 && place_disk(spec, disk, controller, 0));
}

static void note_other_controller(struct foreign_reader *r, long line, const Gantry__Disk *disk, const char *was,
				  const char *now)
{
	if (!disk->cdrom)
		foreign__note(r, line, "disk %s moves from the controller %.40s to %s: " FOREIGN_NEEDS_DRIVER,
			      disk->vdev, was, now);
}

Gantry__Disk *foreign__add_disk(struct foreign_reader *r, long line, const char *controller, unsigned number,
				bool cdrom)
{
	/* Most guests have a driver for SATA. */
	const char *const choices[] = {*controller ? controller : "sata", "sata", cdrom ? NULL : "virtio", NULL};
	Gantry__Disk *disk = PB_NEW(Gantry__Disk, gantry__disk__init);

	disk->cdrom = disk->readonly = disk->empty = cdrom;
	disk->format = cdrom ? GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY : GANTRY__DISK_FORMAT__DISK_FORMAT_RAW;
	for (size_t i = 0; choices[i] && r->spec->n_disks < LIMIT_DOMAIN_DISKS; i++) {
		if (!place_disk(r->spec, disk, choices[i], number))
			continue;
		if (strcmp(choices[0], choices[i]) != 0)
			note_other_controller(r, line, disk, choices[0], choices[i]);
		PB_APPEND(r->spec, disks, disk);
		return disk;
	}
	gantry__disk__free_unpacked(disk, NULL);
	if (cdrom)
		foreign__note(r, line, "the CD-ROM drive is not imported: there is no slot left after %zu disks",
			      r->spec->n_disks);
	else
		foreign__fail(r, line, "the machine has more than %d disks", LIMIT_DOMAIN_DISKS);
	return NULL;
}

int foreign__set_disk_file(struct foreign_reader *r, long line, Gantry__Disk *disk, const char *file)
{
	for (size_t i = 0; i < r->spec->n_disks; i++)
		if (strcmp(r->spec->disks[i]->path, file) == 0)
			return foreign__fail(r, line, "two disks use the same file, %.100s", file);
	pb_set_string(&disk->path, file);
	return 0;
}

void foreign__set_disk_identity(struct foreign_reader *r, long line, Gantry__Disk *disk, const char *serial,
				const char *wwn)
{
	wwn += strncasecmp(wwn, "0x", 2) == 0 ? 2 : 0;
	if (is_text_of_form(serial, &form_disk_serial, LIMIT_DISK_SERIAL_CHARS))
		pb_set_string(&disk->serial, serial);
	else
		foreign__note(r, line,
			      "disk %s: the serial number '%.60s' is not imported: it may have %d characters of %s",
			      disk->vdev, serial, LIMIT_DISK_SERIAL_CHARS, form_disk_serial.description);
	if (form_disk_wwn.is(wwn))
		pb_set_string(&disk->wwn, wwn);
	else
		foreign__note(r, line, "disk %s: the WWN '%.60s' is invalid, and is not imported", disk->vdev, wwn);
}

void foreign__set_disk_limit(Gantry__Disk *disk, const char *key, uint64_t value)
{
	_cleanup_free_ char *text = str_printf("%" PRIu64, value);

	(void)disk_limits_set_option(&disk->limits, key, text, NULL);
}

/* QEMU has no read-only disks on IDE or SATA, and the boot disk may have pushed another one off its bus. */
static void fit_disk_to_its_bus(struct foreign_reader *r, Gantry__Disk *disk)
{
	enum disk_bus bus = disk_hardware_bus(r->spec, disk);
	const char *was = bus == DISK_BUS_IDE ? "ide" : bus == DISK_BUS_SATA ? "sata" : "scsi";
	struct err why;

	if (disk_hardware_check_address(r->spec, disk, NULL) < 0 &&
	    place_disk(r->spec, disk, "virtio", disk != boot_disk_of_spec(r->spec)))
		note_other_controller(r, 0, disk, was, "virtio");
	if (disk_hardware_check(r->spec, disk, &why) < 0) {
		foreign__note(r, 0, "disk %s: its block sizes, WWN and rotation rate are not imported: %s", disk->vdev,
			      why.text);
		disk->logical_block_size = disk->physical_block_size = 0;
		disk->ssd = false;
		pb_set_string(&disk->wwn, NULL);
	}
	if (disk_limits_check(disk, &why) < 0) {
		foreign__note(r, 0, "disk %s: its limits are not imported: %s", disk->vdev, why.text);
		gantry__disk_limits__free_unpacked(TAKE_PTR(disk->limits), NULL);
	}
}

/* ---- NICs ---- */

static const char *nic_model_of(const char *theirs)
{
	/* By the beginning of their names. */
	static const char *const models[][2] = {
		{"e1000e"},	  {"e1000"},	{"vmxnet3"}, {"pcnet"},	   {"virtio"},		{"netfront"},
		{"rtl8139"},	  {"ne2k_pci"}, {"tulip"},   {"i82559er"}, {"vlance", "pcnet"}, {"Am79C97", "pcnet"},
		{"8254", "e1000"}};

	for (size_t i = 0; i < ARRAY_SIZE(models); i++)
		if (strncasecmp(theirs, models[i][0], strlen(models[i][0])) == 0)
			return models[i][1] ?: models[i][0];
	return *theirs ? NULL : "";
}

static bool set_nic_mac(Gantry__Nic *nic, const char *text)
{
	char digits[MAC_DIGITS + 2] = "";

	for (size_t n = 0; *text && n <= MAC_DIGITS; text++)
		if (*text != ':' && *text != '-')
			digits[n++] = *text;
	if (strspn(foreign_text_to_lower(digits), "0123456789abcdef") != MAC_DIGITS || digits[MAC_DIGITS] ||
	    strchr("13579bdf", digits[1]))
		return false;
	_cleanup_free_ char *mac = str_printf("%.2s:%.2s:%.2s:%.2s:%.2s:%.2s", digits, digits + 2, digits + 4,
					      digits + 6, digits + 8, digits + 10);
	pb_set_string(&nic->mac, mac);
	return true;
}

Gantry__Nic *foreign__add_nic(struct foreign_reader *r, long line, const char *model, const char *mac,
			      const char *network)
{
	Gantry__Nic *nic = PB_NEW(Gantry__Nic, gantry__nic__init);

	PB_APPEND(r->spec, nics, nic);
	pb_set_string(&nic->bridge, network);
	pb_set_string(&nic->model, nic_model_of(model) ?: "e1000");
	if (!nic_model_of(model))
		foreign__note(r, line, "NIC %zu: its type '%.40s' becomes an e1000", r->spec->n_nics, model);
	if (*mac && !set_nic_mac(nic, mac))
		foreign__note(r, line, "NIC %zu: '%.40s' is not a unicast MAC address, so it gets a new one",
			      r->spec->n_nics, mac);
	return nic;
}

void foreign__set_nic_rate(Gantry__Nic *nic, uint64_t bytes_per_s)
{
	nic->rate_bytes_per_interval = bytes_per_s / (1000000 / RATE_INTERVAL_US);
	nic->rate_interval_us = nic->rate_bytes_per_interval ? RATE_INTERVAL_US : 0;
}

void foreign__note_nic_names(struct foreign_reader *r)
{
	if (r->spec->n_nics > 0)
		foreign__note(r, 0,
			      "the NICs get other PCI slots, so names such as ens18 change: let the guest match them "
			      "by MAC address");
}

void foreign__note_other_emulator(struct foreign_reader *r, const char *platform)
{
	foreign__note(r, 0,
		      "the chipset, graphics card and disk models of %s become QEMU's: the guest must not mount disks "
		      "by device name or /dev/disk/by-id",
		      platform);
	foreign__note_nic_names(r);
	if (firmware_has_nvram_store(r->spec))
		foreign__note(r, 0,
			      "the boot entries of UEFI (nvram) are not imported: the guest starts from "
			      "EFI/BOOT/BOOTX64.EFI");
}

void foreign__finish_hardware(struct foreign_reader *r)
{
	for (size_t i = 0; i < r->spec->n_disks; i++)
		fit_disk_to_its_bus(r, r->spec->disks[i]);
	const char *warning = guest_os_apply_import_defaults(r->spec, &r->was);
	if (warning)
		foreign__note(r, 0, "%s", warning);
	if (r->was.tpm && r->was.secure_boot && !r->spec->secure_boot) /* that warning was about the TPM */
		foreign__note(r, 0, "Secure Boot is not imported: it needs UEFI and a q35 machine");
}
