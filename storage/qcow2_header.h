/* Reads the header and counters of a qcow2 image (QEMU's docs/interop/qcow2.txt). */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Reads the first bytes of an image. False: it is not qcow2. Pure. */
bool qcow2_parse_sizes(const void *head, size_t len, uint64_t *ret_size_bytes, uint64_t *ret_snapshots);
/* Returns the name of the backing file as the image has it; NULL: none, or not a qcow2 image. path may be a device, and
 * is read with direct I/O. Blocks. Owner: caller. */
char *qcow2_read_backing_file_name(const char *path);
/* Visits the backing chain of the image at an absolute path. name: as QEMU opens the file; real: without links. An
 * earlier QEMU could write the header, so only files in the image's own directory count, and no devices. Blocks. */
void qcow2_visit_backing_files_in_directory(const char *path,
					    void (*visit)(void *data, const char *name, const char *real), void *data);
/* Finds the end of an image by its reference counts. Nobody may write the image meanwhile. fd: may be a device, opened
 * for direct I/O. Blocks. False: unknown. */
bool qcow2_find_end_offset(int fd, uint64_t *ret_bytes);
