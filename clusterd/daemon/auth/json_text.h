/* Reads texts from JSON that others have sent, in which any member may be missing or of another type. */
#pragma once

#include <jansson.h>
#include <string.h>

/* Returns the member, or "" if it is not a text. Borrowed. object may be NULL. */
static inline const char *get_json_string_field(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key)) ?: "";
}

/* Returns whether get_json_string_field() equals the text. */
static inline bool is_json_string_field_equal(const json_t *object, const char *key, const char *text)
{
	return strcmp(get_json_string_field(object, key), text) == 0;
}
