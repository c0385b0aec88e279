#include "lib/base/buf.h"

#include <assert.h>
#include <stdarg.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { BUF_MIN_CAP = 64 };

static void *abort_if_out_of_memory(void *p)
{
	if (!p)
		abort();
	return p;
}

void *mem_alloc(size_t size)
{
	return abort_if_out_of_memory(calloc(1, size ? size : 1));
}

void *mem_realloc(void *p, size_t size)
{
	return abort_if_out_of_memory(realloc(p, size ? size : 1));
}

size_t mem_round_up_array_capacity(size_t n)
{
	size_t capacity = 1;

	while (capacity < n)
		capacity *= 2;
	return capacity;
}

void *mem_dup(const void *p, size_t size)
{
	void *copy = abort_if_out_of_memory(malloc(size ? size : 1));

	if (size)
		memcpy(copy, p, size);
	return copy;
}

bool mem_is_zero(const void *p, size_t size)
{
	const uint8_t *bytes = p;

	return !size || (!bytes[0] && !memcmp(bytes, bytes + 1, size - 1));
}

char *str_dup(const char *s)
{
	return s ? mem_dup(s, strlen(s) + 1) : NULL;
}

void str_set(char **field, const char *text)
{
	char *copy = text ? str_dup(text) : NULL;

	free(*field);
	*field = copy;
}

char *str_printf(const char *fmt, ...)
{
	va_list args;
	char *text;
	int n;

	assert(fmt);
	va_start(args, fmt);
	n = vsnprintf(NULL, 0, fmt, args);
	va_end(args);
	assert(n >= 0);
	text = abort_if_out_of_memory(malloc((size_t)n + 1));
	va_start(args, fmt);
	vsnprintf(text, (size_t)n + 1, fmt, args);
	va_end(args);
	return text;
}

uint32_t str_hash(const char *s)
{
	uint32_t hash = 2166136261u;

	for (; *s; s++)
		hash = (hash ^ (uint8_t)*s) * 16777619u;
	return hash;
}

bool str_parse_number(const char **p, uint64_t *ret)
{
	uint64_t value = 0;

	if (**p < '0' || **p > '9')
		return false;
	for (; **p >= '0' && **p <= '9'; (*p)++)
		if (ckd_mul(&value, value, 10) || ckd_add(&value, value, (uint64_t)(**p - '0')))
			return false;
	*ret = value;
	return true;
}

void *buf_reserve(struct buf *b, size_t len)
{
	size_t cap = b->cap ? b->cap : BUF_MIN_CAP;

	assert(len <= SIZE_MAX / 4 && b->len <= SIZE_MAX / 4);
	while (cap < b->len + len)
		cap *= 2;
	if (cap != b->cap) {
		b->data = mem_realloc(b->data, cap);
		b->cap = cap;
	}
	return b->data + b->len;
}

void buf_append(struct buf *b, const void *data, size_t len)
{
	if (!len)
		return;
	memcpy(buf_reserve(b, len), data, len);
	b->len += len;
}

void buf_printf(struct buf *b, const char *fmt, ...)
{
	va_list args;
	int n;

	assert(fmt);
	va_start(args, fmt);
	n = vsnprintf(NULL, 0, fmt, args);
	va_end(args);
	assert(n >= 0);
	va_start(args, fmt);
	vsnprintf(buf_reserve(b, (size_t)n + 1), (size_t)n + 1, fmt, args);
	va_end(args);
	b->len += (size_t)n;
}

void buf_consume(struct buf *b, size_t len)
{
	assert(len <= b->len);
	b->len -= len;
	if (b->len && len)
		memmove(b->data, b->data + len, b->len);
}

void buf_free(struct buf *b)
{
	free(b->data);
	*b = (struct buf){0};
}

const char *buf_str(struct buf *b)
{
	*(char *)buf_reserve(b, 1) = '\0';
	return (const char *)b->data;
}

bool str_is_typo_of(const char *a, const char *b)
{
	size_t n_a = strlen(a), n_b = strlen(b), i = 0;

	while (a[i] != '\0' && a[i] == b[i])
		i++;
	if (n_a == n_b) {
		if (a[i] == '\0')
			return false;
		if (strcmp(a + i + 1, b + i + 1) == 0)
			return true;
		return a[i] == b[i + 1] && a[i + 1] == b[i] && strcmp(a + i + 2, b + i + 2) == 0;
	}
	if (n_a + 1 == n_b)
		return strcmp(a + i, b + i + 1) == 0;
	if (n_b + 1 == n_a)
		return strcmp(a + i + 1, b + i) == 0;
	return false;
}
