/* Reasons for the states of domains, hosts and tasks. The cluster's state contains codes with arguments (Reason in
 * proto/common.proto), and this module has their words, so every release can change them. Pure.
 * docs/internals/reasons.md */
#pragma once

#include "proto/model.pb-c.h"

/* Appends a code and copies of its arguments, which end with NULL. */
void reason_append_code(Gantry__Reason *why, Gantry__ReasonCode code, const char *const *args);
/* Returns the words of a reason: "this; that". Owner: caller. */
char *reason_codes_to_message(const Gantry__Reason *why);
/* Sets the reason's text in a copy of an object of the state, if the object has a reason with codes. */
void reason_render_into_object(void *object);
