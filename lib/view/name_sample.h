/* Counts objects, and keeps the names of the first few for a sentence. Pure. */
#pragma once

#include "lib/base/buf.h"

#define NAME_SAMPLE_MAX 3

struct name_sample {
	const char *names[NAME_SAMPLE_MAX]; /* borrowed */
	size_t count;
};

static inline void name_sample_add(struct name_sample *s, const char *name)
{
	if (s->count < NAME_SAMPLE_MAX)
		s->names[s->count] = name;
	s->count++;
}

/* Appends "a", "a and b", "a, b and c" or "a, b, c and 5 more". conjunction: "and" or "or". */
static inline void name_sample_append(struct buf *out, const struct name_sample *s, const char *conjunction)
{
	for (size_t i = 0; i < s->count && i < NAME_SAMPLE_MAX; i++) {
		if (i > 0 && i + 1 == s->count)
			buf_printf(out, " %s %s", conjunction, s->names[i]);
		else
			buf_printf(out, "%s%s", i > 0 ? ", " : "", s->names[i]);
	}
	if (s->count > NAME_SAMPLE_MAX)
		buf_printf(out, " %s %zu more", conjunction, s->count - NAME_SAMPLE_MAX);
}

/* Appends a clause of which they are the subject, after "; " unless it is the first; nothing if there are none. */
static inline void name_sample_append_clause(struct buf *out, const struct name_sample *s, const char *singular,
					     const char *plural)
{
	if (!s->count)
		return;
	buf_printf(out, "%s", out->len ? "; " : "");
	name_sample_append(out, s, "and");
	buf_printf(out, " %s", s->count == 1 ? singular : plural);
}
