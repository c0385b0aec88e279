/* The options of `ha set`. */
#pragma once

#include "clusterctl/command.h"
#include "proto/model.pb-c.h"

/* Changes the policy by the command's options. *ret_changed: at least one was given. -EINVAL, naming the option. */
int ha_policy_apply_options(const struct invocation *inv, Gantry__HaPolicy *p, bool *ret_changed, struct err *err);
