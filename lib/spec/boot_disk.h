/* The boot disk of an imported machine. Domains boot from the first disk by name, whatever bus it is on. Pure. */
#pragma once

#include <stddef.h>

#include "proto/domain.pb-c.h"

/* Makes spec->disks[i] the first disk, in the list and by name: it gets the first name of its family, and the disk that
 * had this name gets its old one. Disks of other families that would come before it get the next name. */
void boot_disk_move_to_first(Gantry__DomainSpec *spec, size_t i);
/* Returns the disk that the firmware tries first, or NULL. Borrowed from spec. */
const Gantry__Disk *boot_disk_of_spec(const Gantry__DomainSpec *spec);
/* Returns the index of the disk that a bootloader reads, or n_disks. As for pygrub, it is the first in the list. */
size_t boot_disk_for_bootloader(const Gantry__DomainSpec *spec);
/* Returns the first free name of the family from this number on, or NULL if there is none. Owner: caller. */
char *boot_disk_find_unused_vdev(const Gantry__DomainSpec *spec, const char *family, unsigned number);
