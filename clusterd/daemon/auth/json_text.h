/* Reads texts from JSON that others have sent, in which any member may be missing or of another type. */
#pragma once

#include <jansson.h>
#include <stdbool.h>
#include <string.h>

/* Returns the member, or "" if it is not a text. Borrowed. object may be NULL. */
static inline const char *json_text(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key)) ?: "";
}

/* Returns whether json_text() equals the text. */
static inline bool json_text_is(const json_t *object, const char *key, const char *text)
{
	return strcmp(json_text(object, key), text) == 0;
}
