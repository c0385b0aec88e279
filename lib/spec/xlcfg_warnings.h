/* The warnings of a reader of domain files, a line each: "web.cfg:7:1: key 'vuart' has no effect on this platform". */
#pragma once

#include <stdarg.h>
#include <stddef.h>

struct xlcfg_warnings {
	char **lines;
	size_t n;
};
/* Takes the line over. */
void xlcfg_warnings_add(struct xlcfg_warnings *w, char *line);
/* Adds "NAME:LINE: ..." unless there are LIMIT_XLCFG_WARNINGS of them. w may be NULL. */
void xlcfg_warnings_add_at_line(struct xlcfg_warnings *w, const char *name, long line, const char *fmt, va_list args)
	__attribute__((format(printf, 4, 0)));
void xlcfg_warnings_free(struct xlcfg_warnings *w);
