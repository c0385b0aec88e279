#include "api/httpd/byte_range.h"

#include <string.h>

#include "lib/base/buf.h"

static bool take(const char **p, const char *word)
{
	bool there = strncmp(*p, word, strlen(word)) == 0;

	*p += there ? strlen(word) : 0;
	return there;
}

static bool take_offset(const char **p, uint64_t *ret)
{
	return str_take_number(p, ret) && *ret < INT64_MAX;
}

bool byte_range_wanted(const char *text, uint64_t *ret_first, uint64_t *ret_end)
{
	uint64_t first, last = UINT64_MAX - 1;

	if (!take(&text, "bytes=") || !take_offset(&text, &first) || !take(&text, "-") ||
	    (*text && !take_offset(&text, &last)) || *text || last < first)
		return false;
	*ret_first = first;
	*ret_end = last + 1;
	return true;
}

bool byte_range_sent(const char *text, uint64_t len, uint64_t *ret_first)
{
	uint64_t first, last, size;

	if (!take(&text, "bytes ") || !take_offset(&text, &first) || !take(&text, "-") || !take_offset(&text, &last) ||
	    !take(&text, "/") || !(take(&text, "*") || take_offset(&text, &size)) || *text || last < first ||
	    last - first + 1 != len)
		return false;
	*ret_first = first;
	return true;
}
