/* The image of one replica (lib/cluster/sync_replica.h) and the file with its map. Everything here blocks.
 *
 * The superblock names the volume and has a generation, which grows within a second of each write. Three witnesses
 * outside of the image know a generation that it has reached: the header of the map, the cluster's log, and for a
 * secondary its primary. An image that names another volume or has a lower generation was replaced or rolled back, and
 * is not used.
 *
 * Offsets are logical: the NVRAM slots come first, then the data area. So they stay the same when the trailer moves. */
#pragma once

#include <pthread.h>

#include "lib/base/err.h"
#include "storage/replica/core.h"
#include "storage/replica/replica_control.h"

/* In this host's byte order. Within one sector, so that it is written atomically. */
struct map_header {
	char magic[32];
	uint8_t identity[16];
	uint64_t size, pair, replica, generation, block;
};

struct image {
	const struct replica_config *config;
	int fd, map_fd; /* fd: -1 unless the image is attached */
	uint64_t size;	/* logical, a multiple of PART_BYTES */
	uint32_t block; /* unit of offsets and lengths */
	uint8_t *bits;	/* the map as it was read */
	struct map_header header;
	pthread_mutex_t trailer_lock; /* also of size and header, for the thread pool */
};

/* Returns the logical size of an image whose data area has this capacity. */
uint64_t image_logical_size(uint64_t capacity_bytes);
/* Locks the map, for which it waits at most REPLICA_LOCK_S. config: borrowed for good. -EBUSY: the map stays locked;
 * otherwise the errno of open(2). */
int image_lock(struct image *m, const struct replica_config *config, struct err *err);
/* Opens the image and checks its superblock; writes the first one if no witness knows a generation. A map that belongs
 * to another pair or replica gets every part. -ENODATA: the image is not the replica any more; -ENOSPC: it is too
 * small; otherwise the errno of open(2), read(2), write(2) or fsync(2). */
int image_attach(struct image *m, struct err *err);
/* Moves the trailer for a larger logical size. -ENOSPC: the image is too small, and unchanged; -EIO: the move was
 * interrupted, and only image_attach() of another process can complete it. */
int image_grow(struct image *m, uint64_t size, struct err *err);
/* Checks the superblock, and raises its generation to this one. -ENOENT: that is done, but the image's path leads to
 * another file or to none. Also fails like image_attach(). */
int image_update_superblock(struct image *m, uint64_t generation, struct err *err);
/* Records that the image once had this generation. If it has a lower one, image_update_superblock() fails from now on,
 * and so does image_attach() of the next process. */
void image_expect_generation(struct image *m, uint64_t generation);

/* Returns memory for the data of a request. Owner: caller (free). */
void *image_alloc_buffer(size_t len);
/* Carries out a request within the slots or the data area. A read gets memory if its data are NULL; one for a
 * comparison that finds only zeros ends without data. Fails with the errno of read(2), write(2) or fallocate(2). */
int image_execute(struct image *m, struct request *r);
/* Makes `len` bytes of the map durable, from this byte on. Fails with the errno of write(2) or fdatasync(2). */
int image_write_map(const struct image *m, uint8_t *bits, size_t from, size_t len);
