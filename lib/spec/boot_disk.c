#include "lib/spec/boot_disk.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/spec/vdev.h"

#define HD_NAMES 6 /* places on SATA */

static const char *const families[] = {[VDEV_XVD] = "xvd", [VDEV_SD] = "sd", [VDEV_HD] = "hd"};

const Gantry__Disk *boot_disk_of_spec(const Gantry__DomainSpec *spec)
{
	const Gantry__Disk *first = NULL;
	struct vdev vdev, least = {0};

	for (size_t i = 0; i < spec->n_disks; i++) {
		if (spec->disks[i]->cdrom || vdev_parse(spec->disks[i]->vdev, &vdev) < 0 ||
		    (first && vdev_compare_disk_order(&vdev, &least) >= 0))
			continue;
		first = spec->disks[i];
		least = vdev;
	}
	return first;
}

size_t boot_disk_for_bootloader(const Gantry__DomainSpec *spec)
{
	size_t i = 0;

	while (i < spec->n_disks && spec->disks[i]->cdrom)
		i++;
	return i;
}

/* "sd", 27: "sdab". Owner: caller. */
static char *format_vdev_name(const char *family, unsigned number)
{
	if (number < 26)
		return str_printf("%s%c", family, 'a' + (char)number);
	return str_printf("%s%c%c", family, 'a' + (char)(number / 26 - 1), 'a' + (char)(number % 26));
}

static Gantry__Disk *find_disk_by_name(const Gantry__DomainSpec *spec, const char *vdev)
{
	for (size_t i = 0; i < spec->n_disks; i++)
		if (strcmp(spec->disks[i]->vdev, vdev) == 0)
			return spec->disks[i];
	return NULL;
}

char *boot_disk_find_unused_vdev(const Gantry__DomainSpec *spec, const char *family, unsigned number)
{
	unsigned end = strcmp(family, "hd") == 0 ? HD_NAMES : LIMIT_DOMAIN_DISKS;

	for (; number < end; number++) {
		char *vdev = format_vdev_name(family, number);
		if (!find_disk_by_name(spec, vdev))
			return vdev;
		free(vdev);
	}
	return NULL;
}

void boot_disk_move_to_first(Gantry__DomainSpec *spec, size_t i)
{
	Gantry__Disk *disk = spec->disks[i];
	struct vdev vdev;

	memmove(spec->disks + 1, spec->disks, i * sizeof(*spec->disks));
	spec->disks[0] = disk;
	if (boot_disk_of_spec(spec) == disk || vdev_parse(disk->vdev, &vdev) < 0 || vdev.family == VDEV_PLAIN ||
	    vdev.partition != 0)
		return;
	_cleanup_free_ char *first = format_vdev_name(families[vdev.family], 0), *old = str_dup(disk->vdev);
	Gantry__Disk *holder = find_disk_by_name(spec, first);
	if (holder)
		pb_set_string(&holder->vdev, old);
	pb_set_string(&disk->vdev, first);
	for (size_t k = 1; k < spec->n_disks; k++) {
		if (spec->disks[k]->cdrom || vdev_parse(spec->disks[k]->vdev, &vdev) < 0 || vdev.disk != 0 ||
		    vdev.partition != 0 || vdev.family == VDEV_PLAIN)
			continue;
		_cleanup_free_ char *next = boot_disk_find_unused_vdev(spec, families[vdev.family], 1);
		if (next)
			pb_set_string(&spec->disks[k]->vdev, next);
	}
}
