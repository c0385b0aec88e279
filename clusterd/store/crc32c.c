#include "clusterd/store/crc32c.h"

#include <string.h>

#define REFLECTED_POLYNOMIAL 0x82f63b78u

#ifdef __x86_64__
__attribute__((target("sse4.2"))) static uint32_t crc32c_update_sse42(uint32_t crc, const uint8_t *data, size_t len)
{
	for (uint64_t block; len > 0; data += sizeof(block), len -= sizeof(block)) {
		memcpy(&block, data, sizeof(block));
		crc = (uint32_t)__builtin_ia32_crc32di(crc, block);
	}
	return crc;
}
#endif

uint32_t crc32c_update(uint32_t crc, const void *data, size_t len)
{
	size_t at = 0;

#ifdef __x86_64__
	if (__builtin_cpu_supports("sse4.2")) {
		at = len - len % sizeof(uint64_t);
		crc = crc32c_update_sse42(crc, data, at);
	}
#endif
	for (; at < len; at++) {
		crc ^= ((const uint8_t *)data)[at];
		for (int bit = 0; bit < 8; bit++)
			crc = crc >> 1 ^ (crc & 1 ? REFLECTED_POLYNOMIAL : 0);
	}
	return crc;
}
