#include "lib/spec/guest_os.h"

#include <string.h>

#include "lib/cluster/firmware_store.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define IS(field) (f->offset == offsetof(Gantry__DomainSpec, field))

static bool is_windows_guest(const Gantry__DomainSpec *spec)
{
	return spec->os == GANTRY__GUEST_OS__GUEST_OS_WINDOWS && spec->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM;
}

bool guest_os_supports_secure_boot(const Gantry__DomainSpec *spec)
{
	return firmware_has_nvram_store(spec) && (spec->machine[0] == '\0' || strstr(spec->machine, "q35"));
}

static bool guest_can_have_tpm(const Gantry__DomainSpec *spec)
{
	return firmware_has_nvram_store(spec) && !spec->no_acpi;
}

bool guest_os_sets_flag(const Gantry__DomainSpec *spec, const struct spec_field *f)
{
	return is_windows_guest(spec) &&
	       (IS(viridian) || IS(localtime) || IS(no_hpet) ||
		(IS(secure_boot) && guest_os_supports_secure_boot(spec)) || (IS(tpm) && guest_can_have_tpm(spec)));
}

void guest_os_add_virtio_win_cdrom(Gantry__DomainSpec *spec)
{
	Gantry__Disk *drive;

	if (!is_windows_guest(spec) || spec->n_disks >= LIMIT_DOMAIN_DISKS)
		return;
	for (size_t i = 0; i < spec->n_disks; i++)
		if (strcmp(spec->disks[i]->vdev, GUEST_OS_DRIVER_CDROM) == 0)
			return;
	drive = PB_NEW(Gantry__Disk, gantry__disk__init);
	pb_set_string(&drive->vdev, GUEST_OS_DRIVER_CDROM);
	drive->cdrom = drive->empty = drive->readonly = true;
	drive->format = GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY;
	PB_APPEND(spec, disks, drive);
}

void guest_os_set_windows_defaults(Gantry__DomainSpec *spec)
{
	spec->os = GANTRY__GUEST_OS__GUEST_OS_WINDOWS;
	for (const struct spec_field *f = spec_fields; f->key; f++)
		if (guest_os_sets_flag(spec, f))
			spec_field_set_number(spec, f, !(f->flags & FIELD_ON));
	guest_os_add_virtio_win_cdrom(spec);
}

const char *guest_os_apply_import_defaults(Gantry__DomainSpec *spec, const struct guest_os_import *was)
{
	spec->secure_boot = was->secure_boot && guest_os_supports_secure_boot(spec);
	spec->tpm = was->tpm && guest_can_have_tpm(spec);
	if (was->windows) {
		/* Without a firmware, it would count as a new Windows and get UEFI. */
		if (spec->firmware[0] == '\0')
			pb_set_string(&spec->firmware, "bios");
		guest_os_set_windows_defaults(spec);
		spec->enroll_keys = spec->secure_boot && spec->uefi_vars[0] != '\0';
	}
	if (was->tpm && spec->tpm)
		return GUEST_OS_EMPTY_TPM;
	if (was->tpm)
		return "the TPM is not imported: it needs UEFI and ACPI";
	if (was->secure_boot && !spec->secure_boot)
		return "Secure Boot is not imported: it needs UEFI and a q35 machine";
	if (spec->secure_boot && !was->secure_boot)
		return GUEST_OS_NEW_SECURE_BOOT;
	return NULL;
}
