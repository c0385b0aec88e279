/* One cookie out of the many of a host: other servers on it have theirs, too. Pure. */
#pragma once

#include <stddef.h>

/* Reads one cookie of a header such as "a=1; b=2". False, with "": it is missing or too long. */
bool cookie_find(const char *header, const char *name, char *ret, size_t size);
