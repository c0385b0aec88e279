/* A disk that is to be backed up: an export of QEMU's NBD server on a unix socket. All functions block. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"
#include "proto/backup.pb-c.h"

struct nbd_handle;

/* Connects to the disk's NBD export. -EIO: libnbd has failed. Owner of *ret: caller. */
int disk_source_open_nbd(const Gantry__BackupSource *source, struct nbd_handle **ret, struct err *err);
void disk_source_close_nbd(struct nbd_handle *nbd);
/* Finds the size of the disk in bytes. -EIO: libnbd has failed. */
int disk_source_get_nbd_size(const Gantry__BackupSource *source, uint64_t *ret, struct err *err);
/* Reads len bytes at offset. -EIO: libnbd has failed. */
int disk_source_read_nbd(struct nbd_handle *nbd, void *into, size_t len, uint64_t offset, struct err *err);

#define CHUNK_DATA 1 /* may have something other than zeros */
#define CHUNK_DIRTY 2
/* Sets these flags for the chunks of a disk of `size` bytes. Without a bitmap, also if the server does not have the one
 * that the source names, all are dirty. -EIO: libnbd has failed; -EPROTO: the server reports no block status. */
int disk_source_map_data_and_dirty(const Gantry__BackupSource *source, uint64_t size, uint32_t chunk_bytes,
				   uint8_t *chunks, struct err *err);
