/* Writes whole buffers to file descriptors. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Writes len bytes, and continues after short writes and signals. Blocks, even if the descriptor is non-blocking.
 * Returns 0, an error of write(2) such as -ENOSPC or -EPIPE, or -EIO if the file accepts no data. After an error errno
 * is set, too, and a part of the data may have been written. */
int write_all(int fd, const void *data, size_t len);
/* As write_all(), at an offset in bytes. The file position does not change. -ESPIPE: the file is not seekable. */
int write_all_at(int fd, const void *data, size_t len, uint64_t offset);
