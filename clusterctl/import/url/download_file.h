/* A temporary file whose contents a foreign server decides. Zeros become holes, and its size is limited. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"

struct download_file {
	int fd;
	uint64_t bytes, max_bytes;
	/* Called all the time, also while nothing arrives. A negative result, with its text in `err`, ends the work. */
	int (*on_progress)(void *data, const char *note, uint64_t done_bytes, uint64_t total_bytes);
	void *data;
	struct err *err;
};

/* Checks that the file may get this size. -EFBIG: it is more than max_bytes. */
int download_file_check_size(const struct download_file *f, uint64_t bytes);
/* Fails like download_file_check_size(), or with the errno of write(2). */
int download_file_append(struct download_file *f, const void *data, size_t len);
/* Cuts or extends the file; call it with f->bytes at the end. Fails with the errno of ftruncate(2). */
int download_file_set_size(struct download_file *f, uint64_t bytes);
