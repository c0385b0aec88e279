/* A hash of a domain's configuration, like an ETag. A client sends the tag of the version that it has read with its
 * change, so that it does not overwrite a change by somebody else. Pure. */
#pragma once

#include <stddef.h>

#include "proto/model.pb-c.h"

#define DOMAIN_TAG_CHARS 17

/* The tag of any other object, from its serialized form. */
void etag_of_bytes(const void *data, size_t len, char ret[DOMAIN_TAG_CHARS]);

/* The tag of the specification for the next start, the HA policy and the labels. Passwords are left out, so that users
 * who may not see them get the same tag. */
void domain_etag(const Gantry__Domain *d, char ret[DOMAIN_TAG_CHARS]);
