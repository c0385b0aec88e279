#include "lib/spec/xlcfg_warnings.h"

#include <stdio.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "lib/base/limits.h"

void xlcfg_warnings_add(struct xlcfg_warnings *w, char *line)
{
	w->lines = mem_realloc(w->lines, (w->n + 1) * sizeof(*w->lines));
	w->lines[w->n++] = line;
}

void xlcfg_warnings_add_at_line(struct xlcfg_warnings *w, const char *name, long line, const char *fmt, va_list args)
{
	char text[ERR_TEXT_MAX];

	if (!w || w->n >= LIMIT_XLCFG_WARNINGS)
		return;
	vsnprintf(text, sizeof(text), fmt, args);
	xlcfg_warnings_add(w, str_printf("%s:%ld: %s", name, line, text));
}

void xlcfg_warnings_free(struct xlcfg_warnings *w)
{
	for (size_t i = 0; i < w->n; i++)
		free(w->lines[i]);
	free(w->lines);
	*w = (struct xlcfg_warnings){0};
}
