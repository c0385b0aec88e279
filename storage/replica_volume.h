/* Volumes of replicated pools (lib/cluster/sync_replica.h). Once such a volume exists, only gantry-replica opens its
 * image; everybody else uses the sockets of that process. It needs no lease, as each host has its own image. */
#pragma once

#include "lib/base/buf.h"
#include "storage/volume.h"

/* Returns the path of a socket. kind: "control", "disk" or "nvram". Owner: caller. */
char *replica_volume_socket(const char *pool, const char *volume, const char *kind);
/* Returns that socket as a URI for QEMU and qemu-img. Owner: caller. */
char *replica_volume_uri(const char *pool, const char *volume, const char *kind);

/* Activates the volume's file or device and gives it at least `bytes`; what is added reads as zeros. creates: also if
 * it is missing. cb is called once, later, and gets -ENODATA if it is missing, -ENOSPC, or the errors of
 * pool_fs_open(). */
void replica_volume_reserve(uv_loop_t *loop, const Gantry__Pool *pool, const Gantry__Volume *volume, uint64_t bytes,
			    bool creates, volume_cb cb, void *data);

/* ---- Firmware stores in the NVRAM slots, by their file names (lib/cluster/firmware_store.h). These block. */
/* Appends the FIRMWARE_STORE_BYTES of a store. -ENOENT: no slot has it; -EIO: gantry-replica fails, or does not reply
 * within a minute. */
int replica_volume_read_store(const char *socket, const char *name, struct buf *ret, struct err *err);
/* Writes a store of at most FIRMWARE_STORE_BYTES durably; len 0 deletes it. Stores of other domains count as deleted.
 * -ENOSPC: no slot is free; -EIO: as above. */
int replica_volume_write_store(const char *socket, const char *name, const void *content, size_t len, struct err *err);
struct pool_fs;
/* Fills the first slot of the new image `file`: as in the volume that it is a copy of, or by moving the pool's file of
 * Volume.firmware_of there. from: the pool of Volume.copy_of. Fails like replica_volume_read_store(), or with -ENOSPC
 * or the errno of write(2). */
int replica_volume_import_store(struct pool_fs *fs, const Gantry__Pool *pool, const Gantry__Pool *from,
				const Gantry__Volume *volume, const char *file, struct err *err);
