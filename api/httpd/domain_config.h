/* POST of a domain whose body has `config`, the text of an xl.cfg, in place of `spec`. */
#pragma once

#include <jansson.h>

#include "lib/base/err.h"
#include "proto/ctl.pb-c.h"

/* Replaces the xl.cfg in body by the complete specification, as 'clusterctl create' makes it of the same file, and
 * appends its warnings to the array. m: has the hosts. -EINVAL: the text has the line and column. Also fails like
 * pbjson_to_message() or domain_complete_and_check_spec(). */
int domain_config_xlcfg_to_spec(const Gantry__CtlModel *m, json_t *body, json_t *warnings, struct err *err);
