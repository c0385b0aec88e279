/* Reads and prints the HA policies of domains. */
#pragma once

#include "lib/base/err.h"
#include "proto/model.pb-c.h"

/* Returns a copy of the domain's policy, or the defaults. Owner: caller (gantry__ha_policy__free_unpacked). */
Gantry__HaPolicy *ha_policy_of_domain(const Gantry__Domain *d);
/* Returns the name of each part of a policy, as in the options; NULL after the last one. */
const char *ha_policy_field_name(size_t i);
/* Sets item i of the policy from a text. -EINVAL: it is invalid; the error names `what`. */
int ha_policy_set_field(Gantry__HaPolicy *p, size_t i, const char *what, const char *text, struct err *err);
/* Returns the value in the form that ha_policy_set_field() accepts. Owner: caller. */
char *ha_policy_get_field(const Gantry__HaPolicy *p, size_t i);
/* Returns "running", "agent", "port 10.0.0.5:80" or "time 30 s". Owner: caller. */
char *ha_policy_readiness_check_text(const Gantry__HaPolicy *p);
/* Describes the whole policy in a sentence. Owner: caller. */
char *ha_policy_to_string(const Gantry__HaPolicy *p);
/* Parses whether a domain has HA: "yes" or "no". -EINVAL: it is neither; the error names `what`. */
int ha_policy_parse_enabled(const char *what, const char *text, bool *ret, struct err *err);
