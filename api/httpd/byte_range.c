#include "api/httpd/byte_range.h"

#include <string.h>

#include "lib/base/buf.h"

static bool skip_string_prefix(const char **p, const char *prefix)
{
	bool there = strncmp(*p, prefix, strlen(prefix)) == 0;

	*p += there ? strlen(prefix) : 0;
	return there;
}

static bool parse_byte_range_offset(const char **p, uint64_t *ret)
{
	return str_parse_number(p, ret) && *ret < INT64_MAX;
}

bool byte_range_parse_http_range(const char *text, uint64_t *ret_first, uint64_t *ret_end)
{
	uint64_t first, last = UINT64_MAX - 1;

	if (!skip_string_prefix(&text, "bytes=") || !parse_byte_range_offset(&text, &first) ||
	    !skip_string_prefix(&text, "-") || (*text && !parse_byte_range_offset(&text, &last)) || *text ||
	    last < first)
		return false;
	*ret_first = first;
	*ret_end = last + 1;
	return true;
}

bool byte_range_parse_content_range(const char *text, uint64_t len, uint64_t *ret_first)
{
	uint64_t first, last, size;

	if (!skip_string_prefix(&text, "bytes ") || !parse_byte_range_offset(&text, &first) ||
	    !skip_string_prefix(&text, "-") || !parse_byte_range_offset(&text, &last) ||
	    !skip_string_prefix(&text, "/") ||
	    !(skip_string_prefix(&text, "*") || parse_byte_range_offset(&text, &size)) || *text || last < first ||
	    last - first + 1 != len)
		return false;
	*ret_first = first;
	return true;
}
