/* FNV-1a with 64 bits (http://www.isthe.com/chongo/tech/comp/fnv/), to notice that data have changed. The result is the
 * same on every host. It is not safe against chosen input. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#define FNV_BASIS UINT64_C(0xcbf29ce484222325)

/* Mixes a byte, or a whole number in one step, into the hash. */
static inline uint64_t fnv_add(uint64_t hash, uint64_t value)
{
	return (hash ^ value) * UINT64_C(0x100000001b3);
}

static inline uint64_t fnv_add_bytes(uint64_t hash, const void *data, size_t len)
{
	for (size_t i = 0; i < len; i++)
		hash = fnv_add(hash, ((const uint8_t *)data)[i]);
	return hash;
}

/* Includes the terminator, so that "a", "bc" differs from "ab", "c". */
static inline uint64_t fnv_add_string(uint64_t hash, const char *text)
{
	return fnv_add_bytes(hash, text, strlen(text) + 1);
}
