/* The disk of an OVF or .vmx package: an image, one that is compressed with gzip, or a vmdk descriptor with its extent.
 */
#pragma once

#include "clusterctl/import/import_machine.h"

/* Sets the disk's size and format, and for a descriptor its file. Before, they are what the description suggests.
 * -EINVAL, -ENOTSUP: the disk is damaged, split or a snapshot. Also fails like ova_find_file(). */
int package_disk_probe(struct ova_package *p, struct import_disk *disk, struct err *err);
/* Writes the image to the empty file fd. -EINVAL: it is damaged, or far larger than the disk. Also fails like
 * ova_find_file() or ova_extract_file(). */
int package_disk_extract(struct ova_package *p, const struct import_disk *disk, int fd, struct err *err);
