/* A growing byte buffer. Owner: whoever declares it; always call buf_free(). It aborts if memory runs out (the daemons
 * use a small, bounded heap). */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct buf {
	uint8_t *data;
	size_t len, cap;
};

void buf_append(struct buf *b, const void *data, size_t len);
void buf_printf(struct buf *b, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Reserves len more bytes and returns their start; the caller adds to b->len. */
void *buf_reserve(struct buf *b, size_t len);
/* Removes the first len bytes. */
void buf_consume(struct buf *b, size_t len);
void buf_free(struct buf *b);
/* Returns the contents as a C string; valid until the next change. */
const char *buf_str(struct buf *b);

/* The malloc family, aborting if memory runs out. */
void *mem_alloc(size_t size); /* zeroed */
void *mem_realloc(void *p, size_t size);
/* Reserves space for an array that grows by one to n elements; usually returns immediately. */
size_t mem_round_up_array_capacity(size_t n);
void *mem_dup(const void *p, size_t size);
bool mem_is_zero(const void *p, size_t size);
/* Returns a copy, or NULL for NULL. Owner: caller. */
char *str_dup(const char *s);
/* Replaces an owned text by a copy of another one (NULL: none). */
void str_set(char **field, const char *text);
char *str_printf(const char *fmt, ...) __attribute__((format(printf, 1, 2)));
/* Parses the digits at *p and moves it behind them. Returns false and leaves *ret unchanged if there are none or too
 * many. */
bool str_parse_number(const char **p, uint64_t *ret);
/* Calculates FNV-1a, which is the same on every host, to hash names and places. It is not safe against chosen texts. */
uint32_t str_hash(const char *s);
/* Returns whether one word may be a misspelling of the other: one letter added, missing or wrong, or two swapped. */
bool str_is_typo_of(const char *a, const char *b);
