/* Where the body of a request for new domains differs from its command. */
#pragma once

#include <jansson.h>

#include "lib/base/err.h"
#include "proto/ctl.pb-c.h"

/* Replaces `config`, the text of an xl.cfg, by `spec`, and appends its warnings to the array. m: has the hosts.
 * -EINVAL: the text has the line and column. */
int domain_config_xlcfg_to_spec(const Gantry__CtlModel *m, json_t *body, json_t *warnings, struct err *err);
/* Completes partial HA policies, and splits each clone into its specification and its CloneOptions. target: of the
 * route; other bodies than those of domain_create and domain_clone stay. -EINVAL: a clone has disks. */
int domain_config_adapt_body(const char *target, json_t *body, struct err *err);
