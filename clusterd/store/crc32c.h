/* CRC-32C (RFC 3720) without ISA-L, which clusterctl must not need: it writes the log of a restored cluster. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Continues `crc` over the data. Neither it nor the result is inverted. */
uint32_t crc32c_update(uint32_t crc, const void *data, size_t len);
