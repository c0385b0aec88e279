/* Writes an object for people, from the JSON that programs get. Its keys become labels, and their suffixes (_bytes,
 * _ms, _s) give the units. Empty and internal fields are left out. No text can control the terminal. */
#pragma once

#include <jansson.h>
#include <stdint.h>

#include "lib/base/buf.h"

/* Appends a line for each field. now_ms: the wall clock. */
void describe_object(struct buf *out, json_t *object, uint64_t now_ms);
/* Returns "2026-03-01 10:02 (5 min ago)", in the local time zone. Owner: caller. */
char *describe_time(uint64_t ms, uint64_t now_ms);
/* Adds a line to a field of an object for describe_object(). An empty line is left out. */
void describe_add_line(json_t *object, const char *label, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
