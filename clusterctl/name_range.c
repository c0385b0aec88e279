#include "clusterctl/name_range.h"

#include <errno.h>
#include <inttypes.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "proto/model.pb-c.h"
#include "lib/pb/pb.h"

#define DIGITS_MAX 9

/* Returns the digits up to `end`; their number in *ret_len. */
static bool read_name_range_number(const char *text, char end, uint32_t *ret, int *ret_len)
{
	size_t n = strspn(text, "0123456789");

	*ret = (uint32_t)strtoul(text, NULL, 10);
	*ret_len = (int)n;
	return n > 0 && n <= DIGITS_MAX && text[n] == end;
}

int name_range_expand(const char *text, char ***ret, size_t *ret_n, struct err *err)
{
	const char *open = strchr(text, '[');
	uint32_t from, to;
	int width, width_to;

	*ret = NULL;
	*ret_n = 0;
	if (!open) {
		pb_string_append(ret, ret_n, text);
		return 0;
	}
	if (!read_name_range_number(open + 1, '-', &from, &width) ||
	    !read_name_range_number(open + 2 + width, ']', &to, &width_to) || from > to || strchr(open + 1, '['))
		return err_set_status(err, EINVAL, STATUS(USAGE), "invalid range '%.60s': use a form like web[1-20]",
				      text);
	if (to - from >= LIMIT_CLONES)
		return err_set_status(err, EINVAL, STATUS(USAGE),
				      "'%.60s' stands for %" PRIu32 " names, but a range has at most %d", text,
				      to - from + 1, LIMIT_CLONES);
	/* In 01 to 20 all numbers have the width of the first. */
	width = open[1] == '0' ? width : 0;
	for (uint32_t i = from; i <= to; i++) {
		char *name =
			str_printf("%.*s%0*" PRIu32 "%s", (int)(open - text), text, width, i, strchr(open, ']') + 1);

		pb_string_append(ret, ret_n, name);
		free(name);
	}
	return 0;
}
