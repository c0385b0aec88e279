/* The files of a VirtualBox or VMware machine: an OVA, which is a tar archive, or an OVF with its disks beside it. Also
 * reads archives of XenServer (xva_disks.h). Nothing is extracted: a part is a range of a file. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <openssl/evp.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"

struct ova_part {
	char *name;
	int fd; /* the package's */
	uint64_t offset, size;
};

struct ova_package {
	char *path, *directory; /* directory; NULL for an archive */
	int fd;
	struct ova_part *parts;
	size_t n_parts;
};

/* The header of a file in a tar archive, with 512 bytes. */
bool ova_is_tar(const uint8_t *block, size_t len);
/* Opens an OVA or OVF. Fails with the errno of open(2) or read(2). -EINVAL with status 65 if the archive is damaged or
 * incomplete. Always call ova_close(). -EIO: libarchive cannot read it. */
int ova_open(const char *path, struct ova_package *p, struct err *err);
void ova_close(struct ova_package *p);
/* Finds the part of this name, which has no directory; -ENOENT: there is none; -EINVAL: it is no regular file. *ret
 * belongs to the package. */
int ova_find_file(struct ova_package *p, const char *name, const struct ova_part **ret, struct err *err);
/* Appends the contents of a part, at most 1 MiB, to out. -EINVAL: it is larger, or truncated; otherwise the errno of
 * pread(2). */
int ova_read_small_file(const struct ova_package *p, const struct ova_part *part, struct buf *out, struct err *err);
/* Reads the envelope; name: NULL, or receives its name (the package's). out: the caller frees it. -EINVAL: the package
 * has none. Also fails like ova_read_small_file(). */
int ova_read_envelope(struct ova_package *p, const char **ret_name, struct buf *out, struct err *err);
/* Verifies the checksums of all files in the manifest (.mf), if there is one. Calls before(data, name) before each
 * file. -EINVAL: a checksum is wrong, missing or of an unknown type. Also fails like ova_find_file() or
 * ova_file_digest().
 */
int ova_verify_checksums(struct ova_package *p, void (*before)(void *data, const char *name), void *data,
			 struct err *err);
/* Only opens those files. Fails like ova_verify_checksums(). */
int ova_find_manifest_files(struct ova_package *p, struct err *err);
#define OVA_DIGEST_CHARS (2 * EVP_MAX_MD_SIZE + 1)
/* Calculates the part's checksum as hexadecimal digits. path: the package's. ret: OVA_DIGEST_CHARS. -EINVAL: the part
 * is truncated; -EIO: OpenSSL has failed; otherwise the errno of pread(2). */
int ova_file_digest(const char *path, const struct ova_part *part, const EVP_MD *kind, char *ret, struct err *err);
/* Writes the part to fd at its current position. -EINVAL: the part is truncated; otherwise the errno of pread(2) or
 * write(2). */
int ova_extract_file(const struct ova_part *part, int fd, struct err *err);
/* Returns the size of the disk if these 32 bytes begin a vmdk or qcow2 image, else 0. */
uint64_t ova_image_header_size(const uint8_t *head);
/* Returns the size that a guest sees: from the header of a vmdk or qcow2, otherwise the size of the file. */
uint64_t ova_disk_virtual_size(const struct ova_part *part);
/* Calculates the SHA-256 of a file as hexadecimal digits. ret: 65 bytes. Fails like ova_file_digest(). */
int ova_file_sha256(const char *name, int fd, uint64_t size, char *ret, struct err *err);
