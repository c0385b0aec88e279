/* Converts texts in the files of other platforms. Pure. */
#pragma once

/* Decodes percent-encoding: "a%20b" -> "a b"; %00 stays as it is. Owner: caller. */
char *foreign_text_percent_decode(const char *text);
/* Returns a valid name for a domain that is close to the text, such as "Windows Server 2019". Owner: caller. */
char *foreign_text_to_domain_name(const char *text);
/* Changes the ASCII letters of the text to lower case, and returns it. */
char *foreign_text_to_lower(char *text);
