/* The cluster's own settings over HTTPS. Pure. */
#pragma once

#include <jansson.h>

#include "proto/model.pb-c.h"

/* {"reserve-hosts": "1", ...}: as PATCH takes them back. Owner: caller. */
json_t *cluster_patch_current_settings_json(const Gantry__ClusterModel *m);
