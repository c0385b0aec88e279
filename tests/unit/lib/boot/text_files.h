/* A file system that is a text, "PATH\nCONTENT\fPATH\nCONTENT", in which a directory is a file of names; and an image
 * that is a struct buf. */
#pragma once

#include <string.h>

#include "lib/base/buf.h"
#include "lib/boot/boot_menu.h"

#define TEXT_FILES(text) (&(struct boot_files){read_text_file, read_text_file, (void *)(text)})

static inline char *read_text_file(void *text, const char *path)
{
	const size_t len = strlen(path);

	for (const char *file = text; *file; file += strcspn(file, "\f"), file += *file == '\f')
		if (strncmp(file, path, len) == 0 && file[len] == '\n')
			return str_printf("%.*s", (int)strcspn(file + len + 1, "\f"), file + len + 1);
	return NULL;
}

static inline int read_buffer(void *data, void *buffer, size_t len, uint64_t offset, struct err *err)
{
	const struct buf *image = data;

	if (offset < image->len)
		memcpy(buffer, image->data + offset, len < image->len - offset ? len : image->len - offset);
	return 0;
}
