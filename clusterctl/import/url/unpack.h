/* Unpacks downloaded images, one layer at a time. Only the first bytes of a file say whether it is packed: left to
 * itself, libarchive would also find an archive in the zeros at the beginning of a disk, or in a file at its end. */
#pragma once

#include "clusterctl/import/url/download_file.h"

#define UNPACK_LAYERS 3 /* a compressed image in a compressed archive */

/* Decompresses the file (xz, gzip, zstd, bzip2), or extracts the only image of an archive (tar, zip), into the empty
 * file `to`. Returns 1 if it has done so, and 0 for any other file, also for an OVA or XVA. -EBADMSG: the file is
 * damaged, or has no single image. Also fails like download_file_append(), or with the result of on_progress. */
int unpack_layer(int fd, struct download_file *to);
/* Returns the format of an image that qemu-img cannot detect: "vpc" for a VHD of fixed size, "raw" for a disk with a
 * partition table or an ISO image; otherwise NULL. */
const char *unpack_guess_plain_format(int fd);
