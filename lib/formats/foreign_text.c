#include "lib/base/cleanup.h"
#include "lib/formats/foreign_text.h"

#include <ctype.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "lib/spec/xlcfg_lex.h"

char *foreign_text_unescape(const char *text, char escape)
{
	static const char digits[] = "0123456789abcdef";
	char *out = mem_alloc(strlen(text) + 1), *to = out;

	while (*text != '\0') {
		const char *high =
			text[0] == escape && text[1] != '\0' ? strchr(digits, tolower((unsigned char)text[1])) : NULL;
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

size_t foreign_text_utf8_length(const char *text, size_t len)
{
	size_t i = 0, n;

	while (i < len && text[i] && (n = xlcfg__utf8_char_length(text + i, text + len)) > 0)
		i += n;
	return i;
}

char *foreign_text_to_utf8(const char *text)
{
	if (!text[foreign_text_utf8_length(text, strlen(text))])
		return str_dup(text);
	char *out = mem_alloc(2 * strlen(text) + 1), *to = out;
	for (const unsigned char *p = (const unsigned char *)text; *p; p++) {
		if (*p >= 0x80)
			*to++ = (char)(0xc0 | *p >> 6);
		*to++ = (char)(*p >= 0x80 ? *p & 0xbf : *p);
	}
	return out;
}

bool foreign_text_to_number(const char *text, uint64_t min, uint64_t max, uint64_t *ret)
{
	uint64_t n;

	if (!str_parse_number(&text, &n) || *text || n < min || n > max)
		return false;
	*ret = n;
	return true;
}

bool foreign_text_list_has(const char *list, const char *item)
{
	_cleanup_free_ char *all = str_printf(" %s ", list), *one = str_printf(" %s ", item);

	return strstr(all, one) != NULL;
}

char *foreign_text_name_of_machine(const char *given, const char *file)
{
	const char *slash = strrchr(file, '/'), *base = slash ? slash + 1 : file;
	_cleanup_free_ char *stem = str_printf("%.*s", (int)strcspn(base, "."), base);

	return foreign_text_to_domain_name(*given ? given : stem);
}
