#include "api/httpd/cookie.h"

#include <string.h>

bool cookie_find(const char *header, const char *name, char *ret, size_t size)
{
	size_t name_len = strlen(name);

	*ret = '\0';
	for (const char *at = header + strspn(header, "; "); *at; at += strspn(at, "; ")) {
		size_t len = strcspn(at, ";");

		if (len > name_len && strncmp(at, name, name_len) == 0 && at[name_len] == '=') {
			len = strcspn(at + name_len + 1, "; ");
			if (len >= size)
				return false;
			memcpy(ret, at + name_len + 1, len);
			ret[len] = '\0';
			return true;
		}
		at += len;
	}
	return false;
}
