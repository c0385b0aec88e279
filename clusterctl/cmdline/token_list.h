/* Lists of short tokens that are separated by blanks, such as "vol create" or "on off". Pure. */
#pragma once

struct token {
	char text[64];
};

/* Copies the next token, truncated if it is too long, and moves *list behind it. Returns false at the end. */
bool token_list_next(const char **list, struct token *ret);
/* Returns whether one of the tokens, which are patterns of fnmatch(3), matches the text. */
bool token_list_matches(const char *list, const char *text);
