/* Where the body of a request for new domains differs from its command. */
#pragma once

#include <jansson.h>

#include "lib/base/err.h"
#include "proto/ctl.pb-c.h"

/* Replaces `config`, the text of an xl.cfg, by `spec`, and appends its warnings to the array. m: has the hosts.
 * -EINVAL: the text has the line and column. */
int domain_config_xlcfg_to_spec(const Gantry__CtlModel *m, json_t *body, json_t *warnings, struct err *err);
/* Completes partial HA policies, and splits each clone into its specification and its CloneOptions. target: of the
 * route; other bodies than those with new domains stay. -EINVAL: a clone has disks. */
int domain_config_adapt_body(const char *target, json_t *body, struct err *err);
/* Returns whether a specification in the body, which may be NULL, has a #cloud-config. */
bool domain_config_has_user_data(const char *target, const json_t *body);
/* Checks the YAML of each of these. -EINVAL: the text has the line of the error. */
int domain_config_check_user_data(const char *target, const json_t *body, struct err *err);
