#include "clusterctl/text_wrap.h"

#include <string.h>

#define MAX_INDENT_DIVISOR 2 /* an indentation takes at most this part of the line */

size_t text_count_chars(const char *text, size_t len)
{
	size_t n = 0;

	for (size_t i = 0; i < len; i++)
		n += ((unsigned char)text[i] & 0xc0) != 0x80;
	return n;
}

/* Returns the column where the text of a line begins; wrapped lines are indented to it. */
static size_t hanging_indent(const char *line, size_t len, size_t width)
{
	size_t indent = strspn(line, " "), at = indent;

	while (at + 1 < len && !(line[at] == ' ' && line[at + 1] == ' '))
		at++;
	if (at + 1 < len) {
		at += strspn(line + at, " ");
		at = text_count_chars(line, at);
	}
	return at + 1 < len && at < width / MAX_INDENT_DIVISOR ? at : indent < width / MAX_INDENT_DIVISOR ? indent : 0;
}

/* Returns the end of the last word that fits into `capacity` characters; at least one word. */
static size_t find_line_break(const char *text, size_t len, size_t width)
{
	size_t end = 0, at = strspn(text, " ");

	while (at < len) {
		while (at < len && text[at] != ' ')
			at++;
		if (end > 0 && text_count_chars(text, at) > width)
			return end;
		end = at;
		while (at < len && text[at] == ' ')
			at++;
	}
	return end;
}

static void wrap_line(struct buf *out, const char *line, size_t len, size_t width)
{
	size_t hang = width > 0 ? hanging_indent(line, len, width) : 0, indent = 0;

	while (width > 0 && text_count_chars(line, len) > width - indent) {
		size_t end = find_line_break(line, len, width - indent);
		if (end == 0 || end >= len)
			break;
		buf_printf(out, "%*s%.*s\n", (int)indent, "", (int)end, line);
		line += end;
		len -= end;
		size_t blanks = strspn(line, " ");
		line += blanks < len ? blanks : len;
		len -= blanks < len ? blanks : len;
		indent = hang;
	}
	buf_printf(out, "%*s%.*s", len > 0 ? (int)indent : 0, "", (int)len, line);
}

void text_wrap(struct buf *out, const char *text, size_t width)
{
	for (;;) {
		size_t len = strcspn(text, "\n");
		wrap_line(out, text, len, width);
		if (text[len] == '\0')
			return;
		buf_append(out, "\n", 1);
		text += len + 1;
	}
}

static bool is_prose_line(const char *line)
{
	const char *end = strchr(line, '\n'), *blanks = strstr(line, "  ");

	return line[0] != ' ' && line[0] != '\n' && line[0] != '\0' && (!blanks || (end && blanks > end));
}

void text_unwrap_paragraphs(struct buf *out, const char *text)
{
	while (*text != '\0') {
		size_t len = strcspn(text, "\n");
		bool joins = text[len] == '\n' && is_prose_line(text) && is_prose_line(text + len + 1);
		buf_append(out, text, len);
		if (text[len] == '\0')
			return;
		buf_append(out, joins ? " " : "\n", 1);
		text += len + 1;
	}
}

/* Returns the length of the printable UTF-8 character at p, or 0. */
static size_t printable_char_length(const unsigned char *p)
{
	/* Smaller ones are overlong, or C1 controls. */
	static const uint32_t smallest[] = {[2] = 0xa0, [3] = 0x800, [4] = 0x10000};
	size_t len = *p >= 0xf0 ? 4 : *p >= 0xe0 ? 3 : 2;
	uint32_t c = *p & (0xffu >> len);

	if (*p < 0xc0)
		return *p >= ' ' && *p < 0x7f;
	for (size_t i = 1; i < len; i++) {
		if ((p[i] & 0xc0) != 0x80)
			return 0;
		c = c << 6 | (p[i] & 0x3f);
	}
	bool reorders = (c >= 0x2028 && c <= 0x202e) || (c >= 0x2066 && c <= 0x2069);
	return c < smallest[len] || c > 0x10ffff || (c >= 0xd800 && c <= 0xdfff) || reorders ? 0 : len;
}

char *text_escape_controls(const char *text, bool keep_newlines)
{
	struct buf out = {0};

	for (const unsigned char *p = (const unsigned char *)text; *p;) {
		size_t len = *p == '\n' ? keep_newlines : printable_char_length(p);

		if (len)
			buf_append(&out, p, len);
		else
			buf_printf(&out, "\\x%02x", *p);
		p += len ?: 1;
	}
	return (char *)buf_str(&out);
}
