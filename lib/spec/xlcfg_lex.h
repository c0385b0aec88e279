/* The lexer of xl.cfg: identifiers, numbers, strings and punctuation, each with its position. Internal to the xl.cfg
 * reader. Pure. The caller owns a lexeme's text; a position borrows the source's name. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"

struct xlcfg_pos {
	const char *source;    /* the name of the file or argument */
	uint32_t line, column; /* column 0: not known */
};

enum xlcfg_token {
	XLCFG_END,
	XLCFG_NEWLINE, /* end of line or ';' */
	XLCFG_IDENT,
	XLCFG_STRING,
	XLCFG_NUMBER,
	XLCFG_ASSIGN,
	XLCFG_ADD, /* += */
	XLCFG_OPEN,
	XLCFG_CLOSE,
	XLCFG_COMMA,
};

struct xlcfg_lexer {
	const char *source, *at, *end, *line_start;
	uint32_t line;
};

struct xlcfg_lexeme {
	enum xlcfg_token token;
	struct xlcfg_pos pos;
	char *text;	/* IDENT, STRING (escapes resolved), NUMBER; else NULL */
	bool semicolon; /* of NEWLINE: it was a ';', which lists do not allow */
};

void xlcfg__lex_init(struct xlcfg_lexer *lexer, const char *source, const char *text, size_t len);
/* Reads the next lexeme. -EINVAL with source:line:column if there is no valid one. */
int xlcfg__lex_next(struct xlcfg_lexer *lexer, struct xlcfg_lexeme *ret, struct err *err);
/* Returns the length of the UTF-8 character at p in bytes, or 0 if it is invalid. */
size_t xlcfg__utf8_char_length(const char *p, const char *end);
/* Returns whether the current line looks like Python, as in files of xm. */
bool xlcfg__line_resembles_python(const struct xlcfg_lexer *lexer);
/* "source:line:column". Owner: caller. */
char *xlcfg__pos_to_string(const struct xlcfg_pos *pos);
/* Sets err to "source:line:column: text" with status 65; returns -EINVAL. */
int xlcfg__fail_at(const struct xlcfg_pos *pos, struct err *err, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
