#include "lib/formats/foreign_text.h"

#include <ctype.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"

char *foreign_text_percent_decode(const char *text)
{
	static const char digits[] = "0123456789abcdef";
	char *out = mem_alloc(strlen(text) + 1), *to = out;

	while (*text != '\0') {
		const char *high =
			text[0] == '%' && text[1] != '\0' ? strchr(digits, tolower((unsigned char)text[1])) : NULL;
		const char *low = high && text[2] != '\0' ? strchr(digits, tolower((unsigned char)text[2])) : NULL;
		char c = low ? (char)((high - digits) << 4 | (low - digits)) : '\0';
		*to++ = c != '\0' ? c : *text;
		text += c != '\0' ? 3 : 1;
	}
	return out;
}

char *foreign_text_to_domain_name(const char *text)
{
	bool is_number = text[strspn(text, "0123456789")] == '\0';
	char *name =
		str_printf("%s%.*s", is_number || *text == '.' || *text == '-' ? "vm" : "", LIMIT_NAME_CHARS - 2, text);

	for (char *p = name; *p != '\0'; p++)
		if (!isalnum((unsigned char)*p) && !strchr("_.+-", *p))
			*p = '-';
	return name;
}

char *foreign_text_to_lower(char *text)
{
	for (char *p = text; *p != '\0'; p++)
		if (*p >= 'A' && *p <= 'Z')
			*p = (char)(*p - 'A' + 'a');
	return text;
}
