#include "lib/spec/xlcfg_warnings.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/spec/xlcfg_lex.h"

void xlcfg_warnings_add(struct xlcfg_warnings *w, char *line)
{
	const char *end = line + strlen(line);

	for (char *p = line; p < end;) {
		const unsigned char *c = (const unsigned char *)p;
		size_t n = xlcfg__utf8_char_length(p, end);

		if (n == 0 || c[0] < ' ' || c[0] == 0x7f || (c[0] == 0xc2 && c[1] < 0xa0))
			*p++ = '?';
		else
			p += n;
	}
	w->lines = mem_realloc(w->lines, mem_round_up_array_capacity(w->n + 1) * sizeof(*w->lines));
	w->lines[w->n++] = line;
}

void xlcfg_warnings_remove(struct xlcfg_warnings *w, const char *text)
{
	size_t kept = 0;

	for (size_t i = 0; i < w->n; i++)
		if (strstr(w->lines[i], text))
			free(w->lines[i]);
		else
			w->lines[kept++] = w->lines[i];
	w->n = kept;
}

void xlcfg_warnings_free(struct xlcfg_warnings *w)
{
	for (size_t i = 0; i < w->n; i++)
		free(w->lines[i]);
	free(w->lines);
	*w = (struct xlcfg_warnings){0};
}
