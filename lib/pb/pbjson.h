/* Converts protobuf messages to JSON with their descriptors: field names as in the .proto, enums in lower case without
 * their common prefix ("running"), empty fields omitted unless `all`. bytes fields and FenceParam.value with
 * secret=true are never printed. Pure except for jansson. */
#pragma once

#include <jansson.h>
#include <protobuf-c/protobuf-c.h>

#include "lib/base/err.h"

/* Returns a new reference; owner: caller. */
json_t *pbjson_from_message(const ProtobufCMessage *message, bool all);
/* Returns one field, such as "spec.uuid", as pbjson_from_message(message, true) has it, or NULL if it is not there.
 * Owner: caller. */
json_t *pbjson_from_field_path(const ProtobufCMessage *message, const char *path);
/* Parses JSON (the agent's notes about domains, specification files). -EINVAL: an unknown name, or a value of the wrong
 * type; -ERANGE: a number does not fit its field. Owner: caller. */
int pbjson_to_message(const json_t *json, const ProtobufCMessageDescriptor *descriptor, ProtobufCMessage **ret,
		      struct err *err);
/* Returns "running" for DOMAIN_STATE_RUNNING. Never NULL. Static storage per (descriptor, value) or the .proto name. */
const char *pbjson_enum_to_string(const ProtobufCEnumDescriptor *descriptor, int value);
