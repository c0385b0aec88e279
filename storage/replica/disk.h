/* The image of a volume on this host, and the file with its map. Reads and writes use the kernel's asynchronous I/O
 * where they can, and everything else libuv's thread pool. */
#pragma once

#include <uv.h>

#include "lib/base/err.h"
#include "storage/replica/core.h"

struct disk;
/* Opens the image and locks the map, for which it waits at most wait_s seconds. A map that is missing, unusable or of
 * another pair of replicas is created with every part. -EBUSY: the map stays locked; -EINVAL: the image is empty;
 * otherwise the errno of open(2), write(2) or fsync(2). Owner of *ret: caller. */
int disk_open_replica(uv_loop_t *loop, const char *image, const char *map, const char *pair, unsigned wait_s,
		      struct disk **ret, struct err *err);
uint64_t disk_replica_size(const struct disk *d);
uint32_t disk_replica_block_bytes(const struct disk *d);	/* unit of offsets and lengths */
const uint8_t *disk_replica_dirty_bitmap(const struct disk *d); /* as read by disk_open_replica() */

/* Returns memory for the data of a request. Owner: caller (free). */
void *disk_alloc_io_buffer(size_t len);
/* Carries out a request. data: for reads, memory is allocated if it is NULL. A REQUEST_RESYNC that reads only zeros
 * ends without data. done() is called later. */
void disk_submit_replica_io(struct disk *d, struct request *r, void (*done)(void *data, struct request *r, int rc),
			    void *data);
void disk_write_replica_bitmap(struct disk *d, const uint8_t *map, size_t from, size_t len,
			       void (*done)(void *data, int rc), void *data);
