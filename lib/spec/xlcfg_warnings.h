/* The warnings of a reader of domain files, a line each: "web.cfg:7:1: key 'vuart' has no effect on this platform". */
#pragma once

#include <stdarg.h>
#include <stddef.h>

struct xlcfg_warnings {
	char **lines;
	size_t n;
};
/* Takes the line over. It quotes a stranger's file for terminals and JSON, so control characters and bytes that are
 * not UTF-8 become '?'. */
void xlcfg_warnings_add(struct xlcfg_warnings *w, char *line);
/* Removes the lines that contain the text. */
void xlcfg_warnings_remove(struct xlcfg_warnings *w, const char *text);
void xlcfg_warnings_free(struct xlcfg_warnings *w);
