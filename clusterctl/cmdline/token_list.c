#include "clusterctl/cmdline/token_list.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

bool token_list_next(const char **list, struct token *ret)
{
	size_t len = strcspn(*list, " ");

	if (len == 0)
		return false;
	snprintf(ret->text, sizeof(ret->text), "%.*s", (int)len, *list);
	*list += len + strspn(*list + len, " ");
	return true;
}

bool token_list_matches(const char *list, const char *text)
{
	for (struct token pattern; token_list_next(&list, &pattern);)
		if (fnmatch(pattern.text, text, 0) == 0)
			return true;
	return false;
}
