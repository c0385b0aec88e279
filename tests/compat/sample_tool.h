/* The formats of stored data. A process handles one sample in its working directory, so it frees nothing, and ends at
 * the first error. */
#pragma once

#include <jansson.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"

struct sample_format {
	const char *name;
	/* Returns the content, as the product's own reader finds it. Keys may be added, but never changed. */
	json_t *(*read)(void);
	void (*write)(void); /* NULL: sample_cluster.py has taken the files from a cluster */
};
/* Each ends with a row without a name. */
extern const struct sample_format samples_cluster[], samples_host[], samples_storage[];

extern struct err sample_error;
/* Calls a function whose last parameter is a struct err, and returns its result unless that is an error. */
#define MUST(function, ...) sample_require(function(__VA_ARGS__, &sample_error), #function)
int sample_require(int rc, const char *what);

/* Returns the file's content, which is also terminated like a text. */
struct buf sample_read_file(const char *path);
/* Returns data that compress well, and differ from page to page. */
struct buf sample_pattern(size_t len);
json_t *sample_digest(const void *data, size_t len);
/* Returns the fields of a stored message, and a digest that also covers its bytes and secrets. */
json_t *sample_message(const void *message);
