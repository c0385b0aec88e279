/* The rule for names of volumes, shared by the cluster's model, agents and clusterctl. Pure. */
#pragma once

#include <ctype.h>
#include <string.h>

#include "lib/base/limits.h"

/* For messages: "invalid volume name %s: use " VOLUME_NAME_RULE. */
#define VOLUME_NAME_RULE "letters, digits, '.', '_' and '-', not starting with '.' or '-'"
/* In an agent's report: a file that the cluster does not know has the name of a new volume. */
#define VOLUME_NAME_TAKEN "is in the pool already"

/* The name becomes part of a file name, which QEMU and qemu-img read as an address: a colon would end the name of a
 * protocol. */
static inline bool volume_name_allows_char(char c)
{
	return isalnum((unsigned char)c) || (c && strchr("._-", c));
}

/* Replaces the characters that names of domains may have, and those of volumes may not. Returns name. */
static inline char *volume_name_sanitize(char *name)
{
	for (char *c = name; *c; c++)
		if (!volume_name_allows_char(*c))
			*c = '_';
	return name;
}

static inline bool volume_name_is_valid(const char *name)
{
	size_t len = strlen(name);

	if (!len || len > LIMIT_NAME_CHARS || *name == '.' || *name == '-')
		return false;
	for (size_t i = 0; i < len; i++)
		if (!volume_name_allows_char(name[i]))
			return false;
	return true;
}
