/* The types of those answers that are neither a message nor an object of stable_json.h. Pure. */
#pragma once

#include <jansson.h>

/* Returns the JSON Schema of a type, as a new reference. A type is "string", "integer", "number", "boolean" or the name
 * of a schema; "[T]" is a list of T, "{T}" an object whose values are T, "a|b" one of these strings, and "T?" is T or
 * null. */
json_t *response_schema_of_type(const char *type);
/* Adds the schemas of the named shapes. `schemas` already has those that they extend. */
void response_schemas_add_to_openapi(json_t *schemas);
