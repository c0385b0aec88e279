/* Uses an image (image.h) from the event loop. Reads and writes of the data area use the kernel's asynchronous I/O
 * where they can, and everything else libuv's thread pool. */
#pragma once

#include <uv.h>

#include "storage/replica/image.h"

struct disk;
/* image: borrowed for good; it need not be attached. */
struct disk *disk_new(uv_loop_t *loop, struct image *image);
/* Carries out a request as image_execute() does. done() is called later. */
void disk_submit_replica_io(struct disk *d, struct request *r, void (*done)(void *data, struct request *r, int rc),
			    void *data);
void disk_write_replica_bitmap(struct disk *d, const uint8_t *map, size_t from, size_t len,
			       void (*done)(void *data, int rc), void *data);

/* Begins image_update_superblock() unless that is running, with a new generation if anything was written. done()
 * gets its result. */
void disk_update_superblock(struct disk *d, void (*done)(int rc, const struct err *err));
/* Returns the generation that is durable. */
uint64_t disk_generation(const struct disk *d);
/* The next update uses at least the other side's generation, so that replicas at rest are identical files. */
void disk_follow_generation(struct disk *d, uint64_t generation);
