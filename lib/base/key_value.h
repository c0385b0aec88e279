/* Lists of "KEY=VALUE", such as labels and the maps of networks. Pure. */
#pragma once

#include <string.h>

/* Returns the value of the first item with this key, or NULL. Borrowed. */
static inline const char *key_value_find(char *const *items, size_t n, const char *key)
{
	size_t len = strlen(key);

	for (size_t i = 0; i < n; i++)
		if (strncmp(items[i], key, len) == 0 && items[i][len] == '=')
			return items[i] + len + 1;
	return NULL;
}
