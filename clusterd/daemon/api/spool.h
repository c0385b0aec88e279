/* The files of uploads and exports, in one directory of this host. Operations run in the order of their calls, one at a
 * time, in the thread pool: a slow disk blocks neither the loop nor more than one thread.
 *
 * The directory is usually on the disk of the cluster's log. So a file reserves its capacity when it is created, and
 * LIMIT_SCRATCH_FREE_BYTES stay free. */
#pragma once

#include <stdint.h>
#include <uv.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"

#define SPOOL_SHA256_CHARS 64

struct spool;
struct spool_file;

struct spool_result {
	int rc;
	struct err err;
	uint64_t bytes;			     /* that the file has now */
	char path[96];			     /* create: at which the agent can open it (lib/cluster/image_location.h) */
	char sha256[SPOOL_SHA256_CHARS + 1]; /* write: of the file, if this has completed it; else "" */
	bool is_iso;			     /* with sha256: it is an ISO image */
	struct buf data;		     /* read */
};

/* Called once for each operation, from the loop. The result is borrowed. */
typedef void (*spool_cb)(void *data, const struct spool_result *result);

/* Deletes the files that an earlier process has left. directory has to stay valid. */
struct spool *spool_new(uv_loop_t *loop, const char *directory);
/* Frees the spool after its last operation, and then calls on_closed, which may be before this returns. Remove all
 * files first. */
void spool_close(struct spool *s, void (*on_closed)(void *data), void *data);

/* Creates an empty file that gets at most so many bytes. name: a UUID. Call spool_remove_file() also if this fails. cb
 * gets -ENOSPC if they do not fit, or the errno of open(2). */
struct spool_file *spool_create_file(struct spool *s, const char *name, uint64_t most_bytes, spool_cb cb, void *data);
/* Appends what the file does not have yet of these bytes, which are copied. -ERANGE: they would leave a gap. -EFBIG:
 * they go beyond most_bytes. -EBADF: the file is lost; otherwise the errno of write(2). */
void spool_write(struct spool_file *f, uint64_t offset, const void *bytes, size_t len, spool_cb cb, void *data);
/* Reads up to LIMIT_TRANSFER_PART_BYTES. cb gets the errno of read(2) if it fails. */
void spool_read(struct spool_file *f, uint64_t offset, spool_cb cb, void *data);
/* Another program has written the file: finds its size, and releases the rest of its capacity. */
void spool_update_file_size(struct spool_file *f, spool_cb cb, void *data);
/* Deletes and frees the file, after the operations that were called before. */
void spool_remove_file(struct spool_file *f);
