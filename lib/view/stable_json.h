/* The output of -o json and -o yaml: only keys that are listed in docs/admin/json.md, which programs can rely on. The
 * messages behind it change with each release. Pure. */
#pragma once

#include <jansson.h>
#include <protobuf-c/protobuf-c.h>

enum stable_kind {
	STABLE_DOMAIN,
	STABLE_HOST,
	STABLE_LINK,
	STABLE_TASK,
	STABLE_CLONE,
	STABLE_SELFTEST_STEP,
	STABLE_BACKUPS,
	STABLE_ASYNC_REPLICA,
	STABLE_RUN,
	STABLE_CONDITION,
	STABLE_PROGRESS,
	STABLE_FIGURES,
	STABLE_PREDICTION,
	STABLE_EVENT,
	STABLE_ACTOR,
	STABLE_VOLUME,
	STABLE_POOL,
	STABLE_POOL_HOST,
	STABLE_NETWORK,
	STABLE_NETWORK_HOST,
	STABLE_NETWORK_MEMBER,
	STABLE_USER,
	STABLE_KINDS
};

struct stable_key {
	const char *key;
	const char *from;	/* path in the message, such as "spec.vcpus"; NULL: the same as the key */
	enum stable_kind inner; /* kind of an object or of a list of objects; 0: a value */
};

struct stable_object {
	const char *title;	    /* as in docs/admin/json.md */
	struct stable_key keys[40]; /* ends with an entry without a key */
};

extern const struct stable_object stable_objects[STABLE_KINDS];

/* Returns all keys of this kind, with null for missing values. Takes `whole` over; NULL and null return null. Owner:
 * caller. */
json_t *stable_json_apply_api_schema(enum stable_kind kind, json_t *whole);
/* The same, but reads the values that `computed` lacks from the message. For long lists: it converts only the fields
 * that are shown. */
json_t *stable_json_api_object_from_pb(enum stable_kind kind, json_t *computed, const ProtobufCMessage *message);
