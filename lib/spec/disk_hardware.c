#include "lib/spec/disk_hardware.h"

#include <errno.h>
#include <string.h>

#include "lib/base/limits.h"
#include "lib/spec/vdev.h"

#define SECTOR_BYTES 512u
#define IDE_PORTS 4
#define SATA_PORTS 6

const char *const disk_scsi_controllers[] = {"virtio-scsi", "lsi53c895a", "megasas", "mptsas1068", "pvscsi", NULL};
/* The targets that a guest's driver scans on each of them. */
static const unsigned scsi_targets[] = {256, 7, 64, 8, 64};

static bool is_disk_serial(const char *text)
{
	for (; *text; text++)
		if (*text < ' ' || *text > '~' || *text == ',')
			return false;
	return true;
}

static bool is_disk_wwn(const char *text)
{
	return !*text || (strspn(text, "0123456789abcdefABCDEF") == DISK_WWN_CHARS && !text[DISK_WWN_CHARS]);
}

const struct text_form form_disk_serial = {is_disk_serial, "printable ASCII without commas"},
		       form_disk_wwn = {is_disk_wwn, "16 hexadecimal digits"};

/* virtio-blk needs a medium, so that paravirtual CD-ROM drives use SCSI. */
enum disk_bus disk_hardware_bus(const Gantry__DomainSpec *spec, const Gantry__Disk *disk)
{
	struct vdev vdev;
	bool emulated = spec->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM && vdev_parse(disk->vdev, &vdev) == 0;

	if (emulated && vdev.family == VDEV_HD)
		return disk->sata || !*spec->machine || strstr(spec->machine, "q35") ? DISK_BUS_SATA : DISK_BUS_IDE;
	return disk->cdrom || (emulated && vdev.family == VDEV_SD) ? DISK_BUS_SCSI : DISK_BUS_VIRTIO;
}

bool disk_hardware_has_bus(const Gantry__DomainSpec *spec, enum disk_bus bus)
{
	for (size_t i = 0; i < spec->n_disks; i++)
		if (disk_hardware_bus(spec, spec->disks[i]) == bus)
			return true;
	return false;
}

static size_t scsi_controller_index(const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; disk_scsi_controllers[i]; i++)
		if (strcmp(disk_scsi_controllers[i], spec->scsi_controller) == 0)
			return i;
	return 0;
}

bool disk_hardware_has_virtio_scsi(const Gantry__DomainSpec *spec)
{
	return scsi_controller_index(spec) == 0;
}

const char *disk_hardware_serial(const Gantry__Disk *disk)
{
	return *disk->serial ? disk->serial : disk->vdev;
}

int disk_hardware_check_address(const Gantry__DomainSpec *spec, const Gantry__Disk *disk, struct err *err)
{
	enum disk_bus bus = disk_hardware_bus(spec, disk);
	unsigned targets = scsi_targets[scsi_controller_index(spec)];
	struct vdev vdev;

	if (vdev_parse(disk->vdev, &vdev) < 0)
		return err_set(err, EINVAL, "is not a disk name");
	if ((bus == DISK_BUS_IDE && vdev.disk >= IDE_PORTS) || (bus == DISK_BUS_SATA && vdev.disk >= SATA_PORTS))
		return err_set(err, EINVAL, "the machine has only hda to %s; use xvd names",
			       bus == DISK_BUS_IDE ? "hdd" : "hdf");
	if ((bus == DISK_BUS_IDE || bus == DISK_BUS_SATA) && disk->readonly && !disk->cdrom)
		return err_set(err, EINVAL, "IDE and SATA have no read-only disks; use an xvd or sd name");
	if (bus == DISK_BUS_SCSI && vdev.disk >= targets)
		return err_set(err, EINVAL, "the SCSI bus has only %u places", targets);
	return 0;
}

static bool is_block_size(uint32_t bytes)
{
	return bytes >= SECTOR_BYTES && bytes <= LIMIT_DISK_BLOCK_BYTES && (bytes & (bytes - 1)) == 0;
}

int disk_hardware_check(const Gantry__DomainSpec *spec, const Gantry__Disk *disk, struct err *err)
{
	enum disk_bus bus = disk_hardware_bus(spec, disk);
	uint32_t logical = disk->logical_block_size ?: SECTOR_BYTES, physical = disk->physical_block_size ?: logical;

	if (!is_block_size(logical) || !is_block_size(physical) || physical < logical)
		return err_set(err, EINVAL,
			       "block sizes are powers of two from %u to %d, and the physical one is not the smaller",
			       SECTOR_BYTES, LIMIT_DISK_BLOCK_BYTES);
	if (disk->cdrom && (disk->logical_block_size || disk->physical_block_size || disk->ssd))
		return err_set(err, EINVAL, "a CD-ROM drive has neither block sizes nor ssd");
	if (logical != SECTOR_BYTES && (bus == DISK_BUS_IDE || bus == DISK_BUS_SATA))
		return err_set(err, EINVAL, "logical-block-size needs an xvd or sd name");
	if (bus == DISK_BUS_VIRTIO && (*disk->wwn || disk->ssd))
		return err_set(err, EINVAL, "wwn and ssd need an hd or sd name, and type = \"hvm\"");
	if (disk->sata && bus != DISK_BUS_SATA)
		return err_set(err, EINVAL, "sata needs an hd name, and type = \"hvm\"");
	return 0;
}
