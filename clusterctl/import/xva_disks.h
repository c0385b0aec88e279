/* Reads the disks of machines that XenServer or XCP-ng exported as XVA: a tar archive with ova.xml, and each disk in
 * pieces, "Ref:4/00000000", "Ref:4/00000002". Pieces with only zeros are omitted. An empty piece has a number but no
 * data, so after a slow export the numbers run ahead of the places. Source: xapi's stream_vdi.ml. */
#pragma once

#include "clusterctl/import/ova_package.h"

bool xva_is_archive(const struct ova_package *p);
/* Returns the disk's size according to its pieces. disk: "Ref:4". -EINVAL: the archive is damaged. */
int xva_disk_bytes(const struct ova_package *p, const char *disk, uint64_t *ret, struct err *err);
/* Verifies the checksums of all disks (SHA-1, or XXH64 since XenServer 8). before: as in ova_verify_checksums().
 * -EINVAL: a checksum is wrong. Also fails like ova_file_digest(). */
int xva_verify_checksums(const struct ova_package *p, void (*before)(void *data, const char *name), void *data,
			 struct err *err);
/* Writes the disk to an empty file, with holes for omitted pieces. -EINVAL: the archive is damaged. Also fails like
 * ova_extract_file(). */
int xva_extract_disk(const struct ova_package *p, const char *disk, int fd, struct err *err);
