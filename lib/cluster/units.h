/* Sizes and times as users write and read them. Pure. */
#pragma once

#include <stdint.h>

#include "lib/base/err.h"

/* Reads a size in bytes: "10G", "512MiB", "4096". K, M, G, T are powers of 1024. `rate` allows "/s" at the end.
 * -EINVAL: the text names `what`. */
int units_parse_bytes(const char *what, const char *text, int rate, uint64_t *ret, struct err *err);
/* Reads an integer from min to max. -EINVAL: the text names `what`. */
int units_parse_number(const char *what, const char *text, uint64_t min, uint64_t max, uint64_t *ret, struct err *err);
/* Reads a time from min to max seconds: "90", "90s", "30m", "2h", "1d". -EINVAL: the text names `what`. */
int units_parse_seconds(const char *what, const char *text, uint64_t min, uint64_t max, uint64_t *ret, struct err *err);
/* Returns a time as units_parse_seconds() reads it: "90s", "30m", "24h", "7d". Owner: caller. */
char *units_format_seconds(uint64_t seconds);
/* Returns "2.1 GiB". Owner: caller. */
char *units_format_bytes(uint64_t bytes);
/* Returns "850 ms", "12.3 s", "4 min 5 s", "3 h 12 min", "5 d 3 h". Owner: caller. */
char *units_format_ms(uint64_t ms);
