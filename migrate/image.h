/* The container of a saved guest: one file that shows by itself whether it is complete. Pure: the caller provides the
 * functions that read and write.
 *
 *   "GANTRY-IMAGE", u32 version
 *   records, each with a head of 32 bytes (kind, coding, number, length, stored length, crc32c of what follows, crc32c
 *   of the head), then the bytes:
 *     HEAD  number 0: ImageHeader
 *     DATA  number 1, 2, ...: the guest, as QEMU's stream provides it, each at most LIMIT_IMAGE_RECORD_BYTES, plain or
 *           compressed by zstd
 *     END   ImageEnd: number of chunks and bytes, and the SHA-256 of all heads before it; nothing follows
 *
 * All numbers are big endian. The checksums find a damaged byte, the numbers a missing, repeated or moved record, and
 * the digest a record from another file. Errors name the byte and the chunk: -EBADMSG for damage, -ENOTSUP for a newer
 * version, -EINVAL for a file that is no image. docs/admin/saved-images.md is for users. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "lib/base/err.h"
#include "proto/image.pb-c.h"

#define IMAGE_VERSION 1

/* Writes all of the bytes, or returns a negative errno with err. */
typedef int (*image_write_fn)(void *data, const void *bytes, size_t len, struct err *err);
/* Reads at most max bytes; returns 0 at the end of the file, or a negative errno with err. */
typedef ssize_t (*image_read_fn)(void *data, void *into, size_t max, struct err *err);

struct image_writer;
/* Writes the header. compress: by zstd, where that saves space. -EFBIG: the specification is too large; otherwise the
 * errors of write(). Owner of *ret: caller. */
int image_writer_begin_save_file(const Gantry__ImageHeader *header, bool compress, image_write_fn write, void *data,
				 struct image_writer **ret, struct err *err);
/* Writes a chunk. 0 < len <= LIMIT_IMAGE_RECORD_BYTES. Fails with the errors of write(). */
int image_writer_add_vmstate_chunk(struct image_writer *w, const void *bytes, size_t len, struct err *err);
/* Writes the end. Without it the file is no valid image. Fails with the errors of write(). */
int image_writer_end_save_file(struct image_writer *w, struct err *err);
void image_writer_free(struct image_writer *w);

struct image_reader;
/* Reads and checks the header. -EINVAL: the file is no image; -ENOTSUP: it has a newer version; -EBADMSG: it is
 * damaged; otherwise the errors of read(). Owner of *ret: caller. */
int image_reader_open_save_file(image_read_fn read, void *data, struct image_reader **ret, struct err *err);
const Gantry__ImageHeader *image_reader_save_file_header(const struct image_reader *r);
/* Reads and checks the next chunk: 1, and *ret is valid until the next call. 0: the end of a valid image. -EBADMSG: it
 * is damaged; otherwise the errors of read(). After an error it must not be called again. */
int image_reader_next_vmstate_chunk(struct image_reader *r, const uint8_t **ret, size_t *ret_len, struct err *err);
/* What was read so far: chunks, and bytes of the guest's stream. */
uint64_t image_reader_vmstate_chunks_read(const struct image_reader *r);
uint64_t image_reader_vmstate_bytes_read(const struct image_reader *r);
void image_reader_free(struct image_reader *r);

/* Checks that the saved guest can continue in a domain with this specification and run, which has a CPU. of_snapshot:
 * the image is the memory of a snapshot. -EBADMSG: it cannot. */
int image_header_check_domain(const Gantry__ImageHeader *h, const Gantry__DomainSpec *spec,
			      const Gantry__RunRecord *run, bool of_snapshot, struct err *err);
