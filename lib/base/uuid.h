/* The UUID format that the cluster uses: 36 characters, lower case. */
#pragma once

#include <stdint.h>
#include <stdio.h>
#include <string.h>

#define UUID_CHARS 36

static inline bool uuid_is_valid(const char *text)
{
	for (int i = 0; i < 36; i++) {
		bool dash = i == 8 || i == 13 || i == 18 || i == 23;

		if (dash ? text[i] != '-' : !text[i] || !strchr("0123456789abcdef", text[i]))
			return false;
	}
	return !text[36];
}

/* Makes a UUID of random bytes (RFC 4122: version 4, variant 1). */
static inline void uuid_make(const uint8_t random[16], char ret[UUID_CHARS + 1])
{
	for (int i = 0; i < 16; i++) {
		uint8_t b = i == 6 ? (random[i] & 0x0f) | 0x40 : i == 8 ? (random[i] & 0x3f) | 0x80 : random[i];

		ret += snprintf(ret, 4, i == 4 || i == 6 || i == 8 || i == 10 ? "-%02x" : "%02x", b);
	}
}
