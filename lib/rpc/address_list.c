#include "lib/rpc/address_list.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"

char *address_list_new(const char *first, char *const *more, size_t n)
{
	struct buf list = {0};
	char *text;

	buf_printf(&list, "%s", first);
	for (size_t i = 0; i < n; i++)
		if (*more[i] && !address_list_contains(buf_str(&list), more[i]))
			buf_printf(&list, "%s%s", list.len ? "," : "", more[i]);
	text = str_dup(buf_str(&list));
	buf_free(&list);
	return text;
}

char *address_list_next(const char **list)
{
	const char *first = *list + strspn(*list, ",");
	size_t len = strcspn(first, ",");

	*list = first + len;
	return len ? str_printf("%.*s", (int)len, first) : NULL;
}

bool address_list_contains(const char *list, const char *address)
{
	bool found = false;

	for (char *one; !found && (one = address_list_next(&list)); free(one))
		found = strcmp(one, address) == 0;
	return found;
}

bool address_list_has_several(const char *list)
{
	return strchr(list, ',') != NULL;
}
