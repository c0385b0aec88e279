/* Converts texts in the files of other platforms. Pure. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Decodes bytes in hexadecimal: with the escape '%', "a%20b" -> "a b"; %00 stays as it is. Owner: caller. */
char *foreign_text_unescape(const char *text, char escape);
/* Returns the number of bytes before the first one that is 0 or not UTF-8. */
size_t foreign_text_utf8_length(const char *text, size_t len);
/* Returns a copy if the text is UTF-8, and else converts it from Latin-1. Owner: caller. */
char *foreign_text_to_utf8(const char *text);
/* Returns false, and leaves *ret alone, unless the text is a number from min to max. */
bool foreign_text_to_number(const char *text, uint64_t min, uint64_t max, uint64_t *ret);
/* Returns whether the item is in a list that blanks separate. */
bool foreign_text_list_has(const char *list, const char *item);
/* Returns a valid name for a domain: close to `given`, or to the file's if that is "". Owner: caller. */
char *foreign_text_name_of_machine(const char *given, const char *file);
/* Returns a valid name for a domain that is close to the text, such as "Windows Server 2019". Owner: caller. */
char *foreign_text_to_domain_name(const char *text);
/* Changes the ASCII letters of the text to lower case, and returns it. */
char *foreign_text_to_lower(char *text);
