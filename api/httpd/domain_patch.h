/* PATCH of a domain: what a client sends, put over what there is, becomes one command. Pure. */
#pragma once

#include <jansson.h>

#include "lib/base/err.h"
#include "proto/ctl.pb-c.h"

/* The parts of a domain that PATCH changes, as GET shows them. New references. */
json_t *domain_patch_spec_to_json(const Gantry__Domain *d);
json_t *domain_patch_ha_policy_to_json(const Gantry__Domain *d);
/* Applies a JSON merge patch (RFC 7396). Takes target over; new reference. */
json_t *patch_merge_json(json_t *target, const json_t *patch);
/* Makes the command that changes a domain. patch: an object with any of spec and policy (merge patches, RFC 7396) and
 * labels (the complete list). clusterd refuses the command if d has changed in the meantime. Owner of *ret: caller.
 * -EINVAL: the result would not be a valid domain. -ERANGE: a number does not fit its field. */
int domain_patch_to_command(const Gantry__Domain *d, const json_t *patch, Gantry__CtlMessage **ret, struct err *err);
