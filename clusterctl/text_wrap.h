/* Wraps text for a terminal. Pure. */
#pragma once

#include <stddef.h>

#include "lib/base/buf.h"

/* Appends text, with lines broken at blanks so that none exceeds `width` characters, except for longer words. Continued
 * lines are indented to the beginning of the text: after the line's own indentation, or after the first two blanks in
 * it ("--name NAME  what it is"). width 0: no wrapping. */
void text_wrap(struct buf *out, const char *text, size_t width);
/* Appends text with the lines of each paragraph joined, to be wrapped again. Lines that are indented or contain two
 * successive blanks stay separate. */
void text_unwrap_paragraphs(struct buf *out, const char *text);
/* Returns the number of UTF-8 characters in the first len bytes. */
size_t text_count_chars(const char *text, size_t len);
/* Returns the text with \xNN for the bytes of all that could control a terminal or reorder a line, and of invalid
 * UTF-8. Owner: caller. */
char *text_escape_controls(const char *text, bool keep_newlines);
