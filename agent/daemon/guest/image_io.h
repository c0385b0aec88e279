/* The file of a saved image, on a thread of its own: written from a socket of QEMU, read into one, or deleted. The loop
 * never waits for a pool. One step at a time; each calls back once, from the loop, unless image_io_free() comes first:
 * then there is no callback and the thread ends by itself (one that hangs on a dead mount stays, and does no harm).
 * Memory: some 20 MiB, whatever the guest's size.
 *
 *   writing: image_io_create_save_file, image_io_write_save_file, image_io_finish_save_file. The file gets its name
 * only when it is complete, durable and read back; a failure leaves no file. reading: image_io_open_save_file,
 * image_io_stream_out_save_file. deleting: image_io_remove_save_file. */
#pragma once

#include <uv.h>

#include "lib/base/err.h"
#include "proto/image.pb-c.h"
#include "proto/model.pb-c.h"

struct image_io;
typedef void (*image_io_cb)(void *data, int rc, const struct err *err);

/* Creates the reader or writer of a saved image. pool: that of image->pool; NULL if image->path is a file of this host.
 * Neither is kept. */
struct image_io *image_io_new_for_save_file(uv_loop_t *loop, const Gantry__SavedImage *image, const Gantry__Pool *pool,
					    image_io_cb cb, void *data);
void image_io_create_save_file(struct image_io *io, const Gantry__ImageHeader *header);
/* Writes until QEMU closes its end. fd: taken over. */
void image_io_write_save_file(struct image_io *io, int fd);
void image_io_finish_save_file(struct image_io *io);
/* Reads and checks the header. */
void image_io_open_save_file(struct image_io *io);
const Gantry__ImageHeader *image_io_save_file_header(const struct image_io *io);
/* Checks each chunk, then writes it to fd (taken over; -1: nowhere). 0 only if the whole file is valid. -EPIPE: QEMU
 * read no more. */
void image_io_stream_save_file_to_fd(struct image_io *io, int fd);
/* A missing file is success. After a failed save, a file that it has not written stays. */
void image_io_remove_save_file(struct image_io *io);
/* Makes the current step fail soon, with -ECANCELED. */
void image_io_cancel(struct image_io *io);
/* Bytes and chunks of guest memory that were moved or checked so far, also during a step. */
uint64_t image_io_bytes_done(const struct image_io *io);
uint64_t image_io_chunks_done(const struct image_io *io);
/* Size of the file, once it is open or finished. */
uint64_t image_io_save_file_size(const struct image_io *io);
/* Stops the work, abandons an incomplete image, and frees io, which may be NULL. */
void image_io_free(struct image_io *io);
